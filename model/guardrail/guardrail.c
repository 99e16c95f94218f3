/* The table of guardrails and the formatting of their messages (guardrail.h). */
#include "model/guardrail/guardrail.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/c_locale.h"
#include "base/consistency.h"

_Static_assert(MODEL_GUARD_COUNT <= 32, "a set of guardrails is a 32-bit mask");

/* In a message, $s stands for the subject, $v for the value, $t for the violated threshold, and $l
 * for "warning" or "failure". */
static const struct {
    const char *name;
    const char *warning, *failure; /* a NULL `failure` selects `warning` */
} guardrail_texts[MODEL_GUARD_COUNT] = {
    [MODEL_GUARD_KEYSPACES] =
        {"keyspaces",
         "Creating keyspace $s, current number of keyspaces $v exceeds warning threshold of $t.",
         "Cannot have more than $t keyspaces, aborting the creation of keyspace $s"},
    [MODEL_GUARD_TABLES] =
        {"tables",
         "Creating table $s, current number of tables $v exceeds warning threshold of $t.",
         "Cannot have more than $t tables, aborting the creation of table $s"},
    [MODEL_GUARD_COLUMNS_PER_TABLE] =
        {"columns_per_table",
         "The table $s has $v columns, this exceeds the warning threshold of $t.",
         "Tables cannot have more than $t columns, but $v provided for table $s"},
    [MODEL_GUARD_INDEXES_PER_TABLE] =
        {"secondary_indexes_per_table",
         "Creating secondary index $s, current number of indexes $v "
         "exceeds warning threshold of $t.",
         "Tables cannot have more than $t secondary indexes, aborting "
         "the creation of secondary index $s"},
    [MODEL_GUARD_VIEWS_PER_TABLE] = {"materialized_views_per_table",
                                     "Creating materialized view $s, current number of views $v "
                                     "exceeds warning threshold of $t.",
                                     "Tables cannot have more than $t materialized views, aborting "
                                     "the creation of materialized view $s"},
    [MODEL_GUARD_COLUMN_VALUE_SIZE] =
        {"column_value_size",
         "Value of column '$s' has size $v, this exceeds the $l threshold of $t.", NULL},
    [MODEL_GUARD_COLLECTION_SIZE] =
        {"collection_size",
         "Detected collection $s of size $v, this exceeds the $l threshold of $t.", NULL},
    [MODEL_GUARD_ITEMS_PER_COLLECTION] =
        {"items_per_collection",
         "Detected collection $s with $v items, this exceeds the $l threshold of $t.", NULL},
    [MODEL_GUARD_PARTITION_SIZE] =
        {"partition_size",
         "Partition $s has size $v, this exceeds the $l threshold of $t. "
         "Too large partitions can cause performance problems.",
         NULL},
    [MODEL_GUARD_PARTITION_KEYS_IN_SELECT] =
        {"partition_keys_in_select",
         "Query with partition keys in IN clause on table $s, with number of partition keys $v "
         "exceeds warning threshold of $t.",
         "Aborting query with partition keys in IN clause on table $s, number of partition keys $v "
         "exceeds fail threshold of $t."},
    [MODEL_GUARD_IN_CARTESIAN_PRODUCT] =
        {"in_select_cartesian_product",
         "The cartesian product of the IN restrictions on $s produces $v values, this exceeds "
         "warning threshold of $t.",
         "Aborting query because the cartesian product of the IN restrictions on $s produces $v "
         "values, this exceeds fail threshold of $t."},
    [MODEL_GUARD_PAGE_SIZE] =
        {"page_size", "Query for table $s with page size $v exceeds warning threshold of $t.",
         "Aborting query for table $s, page size $v exceeds fail threshold of $t."},
    [MODEL_GUARD_LOCAL_DISK_USAGE] =
        {"local_data_disk_usage", "Local data disk usage $v%($s) exceeds warning threshold of $t%",
         "Local data disk usage $v%($s) exceeds failure threshold of $t%, will stop accepting "
         "writes"},
    [MODEL_GUARD_ALLOW_FILTERING] =
        {"allow_filtering",
         "Querying with ALLOW FILTERING is not allowed. ALLOW FILTERING can potentially visit all "
         "the data in the table and have unpredictable performance.",
         NULL},
    [MODEL_GUARD_READ_CONSISTENCY] = {"read_consistency_levels",
                                      "Provided values $v are not recommended for read consistency "
                                      "levels (warned values are: $t)",
                                      "Provided values $v are not allowed for read consistency "
                                      "levels (disallowed values are: $t)"},
    [MODEL_GUARD_WRITE_CONSISTENCY] = {"write_consistency_levels",
                                       "Provided values $v are not recommended for write "
                                       "consistency levels (warned values are: $t)",
                                       "Provided values $v are not allowed for write consistency "
                                       "levels (disallowed values are: $t)"},
    [MODEL_GUARD_REPLICA_DISK_USAGE] =
        {"replica_disk_usage", "Replica disk usage exceeds warning threshold",
         "Write request failed because disk usage exceeds failure threshold"},
};

static uint64_t get_off_value(enum model_guardrail id)
{
    return id < MODEL_GUARD_FIRST_MASK ? MODEL_GUARD_OFF : 0;
}

void model_guardrails_init(struct model_guardrails *guardrails)
{
    for (enum model_guardrail id = 0; id < MODEL_GUARD_COUNT; id++)
        guardrails->of[id].warn = guardrails->of[id].fail = get_off_value(id);
}

bool model_guardrail_is_on(const struct model_guardrails *guardrails, enum model_guardrail id)
{
    return guardrails->of[id].warn != get_off_value(id) ||
           guardrails->of[id].fail != get_off_value(id);
}

const char *model_guardrail_get_name(enum model_guardrail id)
{
    BASE_ASSERT(id < MODEL_GUARD_COUNT);
    return guardrail_texts[id].name;
}

/* Messages. */

BASE_PRINTF(2, 3) static void append(struct model_violation *v, const char *fmt, ...)
{
    const size_t len = strlen(v->text);
    va_list args;
    va_start(args, fmt);
    base_vformat(v->text + len, sizeof v->text - len, fmt, args);
    va_end(args);
}

/* Appends a value or a threshold. A mask is printed as consistency levels: "[ONE, ALL]". */
static void append_number(struct model_violation *v, uint64_t number)
{
    if (v->id < MODEL_GUARD_FIRST_MASK) {
        append(v, "%" PRIu64, number);
        return;
    }
    const char *separator = "";
    append(v, "[");
    for (int level = 0; base_consistency_name(level); level++) {
        if (number >> level & 1) {
            append(v, "%s%s", separator, base_consistency_name(level));
            separator = ", ";
        }
    }
    append(v, "]");
}

/* Sets v->text from the message for v->id and v->level. */
static void format_message(struct model_violation *v, struct base_slice subject, uint64_t value,
                           uint64_t threshold)
{
    const bool fails = v->level == MODEL_GUARD_FAILS;
    const char *at = fails && guardrail_texts[v->id].failure ? guardrail_texts[v->id].failure
                                                             : guardrail_texts[v->id].warning;
    snprintf(v->text, sizeof v->text, "Guardrail %s violated: ", guardrail_texts[v->id].name);
    for (const char *dollar; (dollar = strchr(at, '$')); at = dollar + 2) {
        append(v, "%.*s", (int)(dollar - at), at);
        if (dollar[1] == 's')
            append(v, "%.*s", BASE_SLICE_ARG(subject));
        else if (dollar[1] == 'l')
            append(v, "%s", fails ? "failure" : "warning");
        else
            append_number(v, dollar[1] == 'v' ? value : threshold);
    }
    append(v, "%s", at);
}

bool model_guardrail_find_violation(const struct model_guardrails *guardrails,
                                    enum model_guardrail id, uint64_t value,
                                    struct base_slice subject, struct model_violation *out)
{
    out->id = id;
    out->level = model_guardrail_check(guardrails, id, value);
    if (out->level == MODEL_GUARD_PASSES)
        return false;
    const uint64_t threshold =
        out->level == MODEL_GUARD_FAILS ? guardrails->of[id].fail : guardrails->of[id].warn;
    format_message(out, subject, id < MODEL_GUARD_FIRST_MASK ? value : value & threshold,
                   threshold);
    return true;
}

void model_guardrail_describe_replica_disk(enum model_guard_level level,
                                           struct model_violation *out)
{
    BASE_ASSERT(level != MODEL_GUARD_PASSES);
    out->id = MODEL_GUARD_REPLICA_DISK_USAGE;
    out->level = level;
    format_message(out, BASE_SLICE_LIT(""), 0, 0);
}
