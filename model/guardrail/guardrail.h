/* Guardrails: limits with a warning and a failure threshold (Cassandra: db.guardrails.Guardrails,
 * whose names and messages are used). See docs/decisions/0074-guardrails.md.
 *
 * This directory only compares values with thresholds and describes violations. The node decides
 * who is exempt, and logs and counts the violations. All functions are thread-safe.
 *
 * To add a guardrail, add it to the enum and to the table in guardrail.c, add its options to
 * node/config/option_table.c, and call cqli_guard() where the value is known. */
#ifndef MODEL_GUARDRAIL_GUARDRAIL_H
#define MODEL_GUARDRAIL_GUARDRAIL_H

#include "base/bytes.h"

enum base_guardrail {
    /* These limit a number. It violates a threshold if it is greater. Sizes are in bytes. */
    BASE_GUARD_KEYSPACES,
    BASE_GUARD_TABLES,
    BASE_GUARD_COLUMNS_PER_TABLE,
    BASE_GUARD_INDEXES_PER_TABLE,
    BASE_GUARD_VIEWS_PER_TABLE,
    BASE_GUARD_COLUMN_VALUE_SIZE,
    BASE_GUARD_COLLECTION_SIZE,
    BASE_GUARD_ITEMS_PER_COLLECTION,
    BASE_GUARD_PARTITION_SIZE,
    BASE_GUARD_PARTITION_KEYS_IN_SELECT,
    BASE_GUARD_IN_CARTESIAN_PRODUCT,
    BASE_GUARD_PAGE_SIZE,
    BASE_GUARD_LOCAL_DISK_USAGE, /* in percent */
    /* For these, the value and the thresholds are bit masks. The value violates a threshold if they
     * have a bit in common. */
    BASE_GUARD_FIRST_MASK,
    BASE_GUARD_ALLOW_FILTERING = BASE_GUARD_FIRST_MASK, /* the only bit is 1 */
    BASE_GUARD_READ_CONSISTENCY,                        /* a bit for each enum base_consistency */
    BASE_GUARD_WRITE_CONSISTENCY,
    /* This has no thresholds. Its level is the highest BASE_GUARD_LOCAL_DISK_USAGE level among the
     * replicas of a write. */
    BASE_GUARD_REPLICA_DISK_USAGE,
    BASE_GUARD_COUNT
};

enum base_guard_level { BASE_GUARD_PASSES, BASE_GUARD_WARNS, BASE_GUARD_FAILS };

/* A threshold for a number is off if it is BASE_GUARD_OFF, and one for a mask if it is 0. */
#define BASE_GUARD_OFF UINT64_MAX
struct base_guardrails {
    struct {
        uint64_t warn, fail;
    } of[BASE_GUARD_COUNT];
};
/* Turns all thresholds off. */
void base_guardrails_init(struct base_guardrails *guardrails);
/* Returns true if at least one of the guardrail's thresholds is on. */
bool base_guardrail_is_on(const struct base_guardrails *guardrails, enum base_guardrail id);
/* Returns the name that messages and metrics use, such as "page_size". */
const char *base_guardrail_get_name(enum base_guardrail id);

/* Returns the more severe of the thresholds that `value` violates. */
static inline enum base_guard_level base_guardrail_check(const struct base_guardrails *guardrails,
                                                         enum base_guardrail id, uint64_t value)
{
    const uint64_t warn = guardrails->of[id].warn, fail = guardrails->of[id].fail;
    const bool is_mask = id >= BASE_GUARD_FIRST_MASK;
    if (is_mask ? (value & fail) != 0 : value > fail)
        return BASE_GUARD_FAILS;
    return (is_mask ? (value & warn) != 0 : value > warn) ? BASE_GUARD_WARNS : BASE_GUARD_PASSES;
}

/* Returns the greatest number that violates neither threshold. */
static inline uint64_t base_guardrail_get_max(const struct base_guardrails *guardrails,
                                              enum base_guardrail id)
{
    const uint64_t warn = guardrails->of[id].warn, fail = guardrails->of[id].fail;
    return warn < fail ? warn : fail;
}

struct base_violation {
    enum base_guardrail id;
    enum base_guard_level level; /* WARNS or FAILS */
    char text[480];              /* "Guardrail NAME violated: ...", truncated to fit */
};
/* Checks `value`. If it violates a threshold, fills *out and returns true. `subject` names what was
 * measured, such as a table or a column, and must not contain user data because it is logged. */
BASE_MUST bool base_guardrail_find_violation(const struct base_guardrails *guardrails,
                                             enum base_guardrail id, uint64_t value,
                                             struct base_slice subject, struct base_violation *out);
/* Describes a write to a replica whose disk usage is at `level`, which is WARNS or FAILS. */
void base_guardrail_describe_replica_disk(enum base_guard_level level, struct base_violation *out);

/* Returns what a cell contributes to the size of a collection. Like Cassandra, this counts 20 bytes
 * for the timestamp, the TTL and the expiry time. A frozen collection is one cell without a
 * path. */
static inline uint64_t base_guardrail_cell_size(size_t path_len, size_t value_len)
{
    return 20 + (uint64_t)path_len + value_len;
}

#endif
