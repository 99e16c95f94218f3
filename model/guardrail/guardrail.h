/* Guardrails: limits with a warning and a failure threshold (Cassandra: db.guardrails.Guardrails,
 * whose names and messages are used). See docs/design/access.md.
 *
 * This directory only compares values with thresholds and describes violations. The node decides
 * who is exempt, and logs and counts the violations. All functions are thread-safe.
 *
 * To add a guardrail, add it to the enum and to the table in guardrail.c, add its options to
 * node/config/option_table.c, and call cqli_guard() where the value is known. */
#ifndef MODEL_GUARDRAIL_GUARDRAIL_H
#define MODEL_GUARDRAIL_GUARDRAIL_H

#include "base/bytes.h"

enum model_guardrail {
    /* These limit a number. It violates a threshold if it is greater. Sizes are in bytes. */
    MODEL_GUARD_KEYSPACES,
    MODEL_GUARD_TABLES,
    MODEL_GUARD_COLUMNS_PER_TABLE,
    MODEL_GUARD_INDEXES_PER_TABLE,
    MODEL_GUARD_VIEWS_PER_TABLE,
    MODEL_GUARD_COLUMN_VALUE_SIZE,
    MODEL_GUARD_COLLECTION_SIZE,
    MODEL_GUARD_ITEMS_PER_COLLECTION,
    MODEL_GUARD_PARTITION_SIZE,
    MODEL_GUARD_PARTITION_KEYS_IN_SELECT,
    MODEL_GUARD_IN_CARTESIAN_PRODUCT,
    MODEL_GUARD_PAGE_SIZE,
    MODEL_GUARD_LOCAL_DISK_USAGE, /* in percent */
    /* For these, the value and the thresholds are bit masks. The value violates a threshold if they
     * have a bit in common. */
    MODEL_GUARD_FIRST_MASK,
    MODEL_GUARD_ALLOW_FILTERING = MODEL_GUARD_FIRST_MASK, /* the only bit is 1 */
    MODEL_GUARD_READ_CONSISTENCY,                         /* a bit for each enum base_consistency */
    MODEL_GUARD_WRITE_CONSISTENCY,
    /* This has no thresholds. Its level is the highest MODEL_GUARD_LOCAL_DISK_USAGE level among the
     * replicas of a write. */
    MODEL_GUARD_REPLICA_DISK_USAGE,
    MODEL_GUARD_COUNT
};

enum model_guard_level { MODEL_GUARD_PASSES, MODEL_GUARD_WARNS, MODEL_GUARD_FAILS };

/* A threshold for a number is off if it is MODEL_GUARD_OFF, and one for a mask if it is 0. */
#define MODEL_GUARD_OFF UINT64_MAX
struct model_guardrails {
    struct {
        uint64_t warn, fail;
    } of[MODEL_GUARD_COUNT];
};
/* Turns all thresholds off. */
void model_guardrails_init(struct model_guardrails *guardrails);
/* Returns true if at least one of the guardrail's thresholds is on. */
bool model_guardrail_is_on(const struct model_guardrails *guardrails, enum model_guardrail id);
/* Returns the name that messages and metrics use, such as "page_size". */
const char *model_guardrail_get_name(enum model_guardrail id);

/* Returns the more severe of the thresholds that `value` violates. */
static inline enum model_guard_level
model_guardrail_check(const struct model_guardrails *guardrails, enum model_guardrail id,
                      uint64_t value)
{
    const uint64_t warn = guardrails->of[id].warn, fail = guardrails->of[id].fail;
    const bool is_mask = id >= MODEL_GUARD_FIRST_MASK;
    if (is_mask ? (value & fail) != 0 : value > fail)
        return MODEL_GUARD_FAILS;
    return (is_mask ? (value & warn) != 0 : value > warn) ? MODEL_GUARD_WARNS : MODEL_GUARD_PASSES;
}

/* Returns the greatest number that violates neither threshold. */
static inline uint64_t model_guardrail_get_max(const struct model_guardrails *guardrails,
                                               enum model_guardrail id)
{
    const uint64_t warn = guardrails->of[id].warn, fail = guardrails->of[id].fail;
    return warn < fail ? warn : fail;
}

struct model_violation {
    enum model_guardrail id;
    enum model_guard_level level; /* WARNS or FAILS */
    char text[480];               /* "Guardrail NAME violated: ...", truncated to fit */
};
/* Checks `value`. If it violates a threshold, fills *out and returns true. `subject` names what was
 * measured, such as a table or a column, and must not contain user data because it is logged. */
BASE_MUST bool model_guardrail_find_violation(const struct model_guardrails *guardrails,
                                              enum model_guardrail id, uint64_t value,
                                              struct base_slice subject,
                                              struct model_violation *out);
/* Describes a write to a replica whose disk usage is at `level`, which is WARNS or FAILS. */
void model_guardrail_describe_replica_disk(enum model_guard_level level,
                                           struct model_violation *out);

/* Returns what a cell contributes to the size of a collection. Like Cassandra, this counts 20 bytes
 * for the timestamp, the TTL and the expiry time. A frozen collection is one cell without a
 * path. */
static inline uint64_t model_guardrail_cell_size(size_t path_len, size_t value_len)
{
    return 20 + (uint64_t)path_len + value_len;
}

#endif
