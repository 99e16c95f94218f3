/* Guardrails that forbid destructive schema changes. */
#include "model/schema/guardrails.h"

static bool removes_table_data(const struct base_schema *schema, const struct base_change *change)
{
    /* This also holds without parts, so that a restore can ask before it loads any row. */
    if (change->kind == BASE_CHANGE_TABLES_REPLACE)
        return true;
    if (change->kind != BASE_CHANGE_TABLE_DROP && change->kind != BASE_CHANGE_TABLE_TRUNCATE)
        return false;
    const struct base_table *table = base_schema_table_by_id(schema, change->table_id);
    return !table || !table->view;
}

int base_change_check_guardrails(const struct base_schema *schema, const struct base_change *change,
                                 unsigned forbidden, struct base_err *err)
{
    if ((forbidden & BASE_FORBID_DROP_KEYSPACE) && change->kind == BASE_CHANGE_KEYSPACE_DROP)
        return base_err_set(err, BASE_E_INVALID,
                            "Guardrail drop_keyspace_enabled violated: DROP KEYSPACE functionality "
                            "is not allowed");
    if ((forbidden & BASE_FORBID_DROP_TRUNCATE_TABLE) && removes_table_data(schema, change))
        return base_err_set(err, BASE_E_INVALID,
                            "Guardrail drop_truncate_table_enabled violated: DROP and TRUNCATE "
                            "TABLE functionality is not allowed");
    return BASE_OK;
}
