/* Guardrails that forbid destructive schema changes. */
#include "model/schema/guardrails.h"

#include "model/schema/change.h"
#include "model/schema/schema.h"

static bool removes_table_data(const struct model_schema *schema, const struct model_change *change)
{
    /* This also holds without parts, so that a restore can ask before it loads any row. */
    if (change->kind == MODEL_CHANGE_TABLES_REPLACE) {
        bool removes = change->part_count == 0;
        for (size_t i = 0; i < change->part_count; i++)
            removes |= removes_table_data(schema, &change->parts[i]);
        return removes;
    }
    if (change->kind != MODEL_CHANGE_TABLE_DROP && change->kind != MODEL_CHANGE_TABLE_TRUNCATE)
        return false;
    const struct model_table *table = model_schema_table_by_id(schema, change->table_id);
    return !table || !table->view;
}

int model_change_check_guardrails(const struct model_schema *schema,
                                  const struct model_change *change, unsigned forbidden,
                                  struct base_err *err)
{
    if ((forbidden & MODEL_FORBID_DROP_KEYSPACE) && change->kind == MODEL_CHANGE_KEYSPACE_DROP)
        return base_err_set(err, BASE_E_INVALID,
                            "Guardrail drop_keyspace_enabled violated: DROP KEYSPACE functionality "
                            "is not allowed");
    if ((forbidden & MODEL_FORBID_DROP_TRUNCATE_TABLE) && removes_table_data(schema, change))
        return base_err_set(err, BASE_E_INVALID,
                            "Guardrail drop_truncate_table_enabled violated: DROP and TRUNCATE "
                            "TABLE functionality is not allowed");
    return BASE_OK;
}

bool model_change_can_remove_data(const struct model_change *change)
{
    return change->kind == MODEL_CHANGE_KEYSPACE_DROP || change->kind == MODEL_CHANGE_TABLE_DROP ||
           change->kind == MODEL_CHANGE_TABLE_TRUNCATE ||
           change->kind == MODEL_CHANGE_TABLE_ALTER || change->kind == MODEL_CHANGE_TABLES_REPLACE;
}
