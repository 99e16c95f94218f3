/* The comparison of masks, constraints and transactional modes (protection.h). */
#include "features/backup/local/protection.h"

#include <strings.h>

#include "base/c_locale.h"
#include "model/schema/legacy.h"
#include "model/schema/mask.h"
#include "model/schema/sql_definition.h"

/* Returns the column of `from` whose values `to->columns[at]` holds, or NULL. A key column may have
 * been renamed. */
static const struct model_column *find_origin(const struct model_table *from,
                                              const struct model_table *to, size_t at)
{
    const struct model_column *column = model_table_column(from, to->columns[at].name);
    const bool is_key = model_column_is_key(&to->columns[at]) &&
                        at < from->partition_key_count + from->clustering_count;
    return !column && is_key ? &from->columns[at] : column;
}

static void add_change(const struct model_table *named, const struct model_column *column,
                       const char *change, struct base_buf *out)
{
    base_buf_addf(out, "%.*s.%.*s: the values of column %.*s %s\n", BASE_SLICE_ARG(named->keyspace),
                  BASE_SLICE_ARG(named->name), BASE_SLICE_ARG(column->name), change);
}

bool backup_may_declare_not_null(const struct model_table *table)
{
    const struct base_slice sql = model_table_get_sql_definition(table);
    for (size_t at = 0; at + 4 <= sql.len; at++)
        if (base_strncasecmp((const char *)sql.data + at, "null", 4) == 0)
            return true;
    return false;
}

void backup_add_lost_protection(const struct model_table *from, const struct model_table *to,
                                const struct model_table *named, bool defers_constraints,
                                struct base_buf *out)
{
    for (size_t i = 0; i < to->column_count; i++) {
        const struct model_column *column = &to->columns[i], *old = find_origin(from, to, i);

        /* A restore can bring back the values of a column that was masked when it was dropped. */
        const bool loses_mask =
            old ? old->mask.len && !base_slice_equal(old->mask, column->mask)
                : from == named && !column->mask.len && model_mask_was_dropped(from, &column->name);
        if (loses_mask)
            add_change(named, column, column->mask.len ? "get another mask" : "lose their mask",
                       out);

        const struct base_slice old_check = old ? old->check : (struct base_slice){0};
        if (base_slice_equal(old_check, column->check))
            continue;
        if (old_check.len && (column->check.len || !defers_constraints))
            add_change(named, column,
                       column->check.len ? "get other constraints" : "lose their constraints", out);
        if (column->check.len && to == named)
            add_change(named, column,
                       "may violate the target's constraints, and are not checked beforehand", out);
    }

    if (to == named && (backup_may_declare_not_null(from) || backup_may_declare_not_null(to)) &&
        !base_slice_equal(model_table_get_sql_definition(from), model_table_get_sql_definition(to)))
        base_buf_addf(out,
                      "%.*s.%.*s: the SQL definitions differ, so the rows may lose or violate NOT "
                      "NULL constraints, and are not checked beforehand\n",
                      BASE_SLICE_ARG(named->keyspace), BASE_SLICE_ARG(named->name));

    if (model_legacy_check_table(from, NULL) != BASE_OK && !to->needs_upgrade)
        base_buf_addf(out, "%.*s.%.*s: the rows lose UNIQUE, generated columns or general CHECKs\n",
                      BASE_SLICE_ARG(named->keyspace), BASE_SLICE_ARG(named->name));

    if (from->options.transactional && !to->options.transactional)
        base_buf_addf(out, "%.*s.%.*s: the rows lose transactional_mode = 'full'\n",
                      BASE_SLICE_ARG(named->keyspace), BASE_SLICE_ARG(named->name));
}
