/* ringlet_alter's CREATE INDEX and DROP INDEX.
 *
 * A table stores its SQL indexes as they were declared. Each is served by a CQL index, which all
 * SQL indexes of that column share, and which is dropped with the last of them. An index of release
 * 0.5.0 may have further terms and a condition, which have no effect. */
#include "vtab/schema/alter.h"

#include <stdio.h>

#include "model/schema/sql_definition.h"
#include "node/query/owned_tables.h"
#include "vtab/schema/owned.h"

/* Finding indexes. */

static const struct sql_index *find_sql_index(const struct vtabi_alter *a)
{
    const struct sql_index *index = a->indexes;
    while (index && !base_slice_equal_nocase(index->name, a->statement.index.name))
        index = index->next;
    return index;
}

static const struct model_index *find_cql_index(const struct vtabi_alter *a)
{
    for (size_t i = 0; i < a->found->index_count; i++)
        if (base_slice_equal_nocase(a->found->indexes[i].name, a->statement.index.name))
            return &a->found->indexes[i];
    return NULL;
}

/* Returns a table of the open table's store or cluster that may have the statement's index, or NULL
 * if none has. */
static const struct model_table *find_possible_holder(const struct vtabi_alter *a)
{
    const struct base_slice name = a->statement.index.name;
    for (size_t t = 0; t < a->schema->table_count; t++) {
        const struct model_table *table = a->schema->tables_by_id[t];
        bool is_found = sql_indexes_may_list(
            model_options_get(&table->options.extensions, MODEL_SQL_INDEXES_KEY), name);
        for (size_t i = 0; i < table->index_count; i++)
            is_found |= base_slice_equal_nocase(table->indexes[i].name, name);
        if (is_found)
            return table;
    }
    return NULL;
}

/* Moves the table that is named after `holder`, if any, to the front of the list at *at. */
static void move_to_front(struct vtabi_table_name **at, const struct model_table *holder)
{
    struct vtabi_table_name **from = at, *moved;
    while (*from && (strcmp((*from)->schema, (*at)->schema) != 0 ||
                     !node_may_be_named_after(holder->name, (*from)->name)))
        from = &(*from)->next;
    if (!(moved = *from))
        return;

    *from = moved->next;
    moved->next = *at;
    *at = moved;
}

/* Connecting every table would be slow, so the first of each database is used to search the schema
 * of its store or cluster. */
int vtabi_alter_find_index(struct vtabi_alter *a, const char *schema,
                           const struct vtabi_table_name **out)
{
    struct vtabi_table_name *name;
    const char *searched = NULL;
    bool may_exist = true;
    BASE_TRY(vtabi_alter_list_tables(a, schema, NULL, &name));

    for (; (*out = name) != NULL; name = name->next) {
        if (!may_exist && name->schema == searched && name->has_usual_site)
            continue;

        /* A table that does not exist or may not be used has no index, but one that cannot be
         * reached may have. */
        const int rc = vtabi_alter_open(a, name);
        if (rc == BASE_OK && a->table && (find_sql_index(a) || find_cql_index(a)))
            return BASE_OK;
        if (rc != BASE_E_NOTFOUND && rc != BASE_E_UNAUTHORIZED && rc != BASE_E_INVALID &&
            rc != BASE_E_STALE)
            BASE_TRY(rc);

        if (rc == BASE_OK && a->table && name->has_usual_site && name->schema != searched) {
            const struct model_table *holder = find_possible_holder(a);
            searched = name->schema;
            if ((may_exist = holder != NULL))
                move_to_front(&name->next, holder);
        }
    }
    return BASE_OK;
}

struct base_slice vtabi_alter_find_dependent_index(const struct vtabi_alter *a,
                                                   const struct model_column *column)
{
    const struct model_table *table = a->found;
    for (const struct sql_index *index = a->indexes; index; index = index->next)
        if (sql_index_uses_column(index, column->name))
            return index->name;

    /* An index that distance_metric= has declared is a part of its column. */
    for (const struct model_index *i = table->indexes; i < table->indexes + table->index_count; i++)
        if (i->column == column->id && !model_sql_is_own_index(i) &&
            !vtabi_get_declaration(a->table, column)->metric)
            return i->name;
    return (struct base_slice){0};
}

/* Statements. */

/* Stores the list of indexes without `removed` and with `added`. Either may be NULL. */
static int store_indexes(struct vtabi_alter *a, const struct sql_index *removed,
                         const struct sql_index *added)
{
    struct base_buf list;
    base_buf_init_in_arena(&list, &a->arena, VTABI_BUF_MAX);
    for (const struct sql_index *index = a->indexes; index; index = index->next)
        if (index != removed)
            sql_index_put(index, &list);
    if (added)
        sql_index_put(added, &list);
    return vtabi_alter_set_entry(a, MODEL_SQL_INDEXES_KEY, &list);
}

/* Returns INVALID unless a CQL index of `column` does all that the statement asks for. */
static int check_index(const struct vtabi_alter *a, const struct model_column *column)
{
    const struct sql_index *index = &a->statement.index;
    const char *reason;

    if (!index->is_plain)
        reason = "an index of a partitioned table has one column, and no expression, COLLATE, DESC "
                 "or WHERE; index a single column";
    else if (!column)
        return base_err_set(a->err, BASE_E_INVALID, "no such column: %.*s",
                            BASE_SLICE_ARG(index->columns[0]));
    else if (column->type->kind == MODEL_TYPE_VECTOR || model_type_is_multicell(column->type))
        reason =
            "a vector or a collection needs an index of its own kind; create it with ringlet_cql";
    else if (model_table_has_counters(a->found) ||
             !model_index_is_valid_target(a->found, column, MODEL_INDEX_VALUE))
        reason = "the whole partition key, a duration and a counter table cannot be indexed; omit "
                 "the index";
    else
        return BASE_OK;

    return base_err_set(a->err, BASE_E_INVALID,
                        "cannot create index %.*s: %s, or use an ordinary table",
                        BASE_SLICE_ARG(index->name), reason);
}

int vtabi_alter_create_index(struct vtabi_alter *a)
{
    const struct model_table *table = a->found;
    const struct sql_index *index = &a->statement.index;
    const struct model_column *column = sql_find_column(table, index->columns[0]);
    if (find_sql_index(a) && a->statement.is_conditional)
        return BASE_OK;
    if (find_sql_index(a))
        return base_err_set(a->err, BASE_E_EXISTS, "index %.*s already exists",
                            BASE_SLICE_ARG(index->name));
    BASE_TRY(check_index(a, column));
    BASE_TRY(store_indexes(a, NULL, index));

    for (size_t i = 0; i < table->index_count; i++)
        if (table->indexes[i].column == column->id && !table->indexes[i].analysis)
            return BASE_OK;

    char stem[MODEL_SHORT_NAME_LEN_MAX];
    snprintf(stem, sizeof stem, MODEL_SQL_INDEX_PREFIX "%.32s", index->name.data);
    const struct node_cql_name name = node_make_provisional_name(stem, vtabi_make_random_uuid());
    char *text = sqlite3_mprintf("CREATE INDEX %s ON \"%.*w\".\"%.*w\" (\"%.*w\")", name.text,
                                 BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name),
                                 BASE_SLICE_ARG(column->name));
    return vtabi_alter_take_text(a, text, &a->change.create_index);
}

/* Returns the CQL index that exists only to serve `index`, or NULL. */
static const struct model_index *find_unshared_index(const struct vtabi_alter *a,
                                                     const struct sql_index *index)
{
    const struct model_table *table = a->found;
    const struct model_column *column = sql_find_column(table, index->columns[0]);
    for (const struct sql_index *other = a->indexes; other; other = other->next)
        if (other != index && sql_find_column(table, other->columns[0]) == column)
            return NULL;

    for (size_t i = 0; column && i < table->index_count; i++)
        if (table->indexes[i].column == column->id && model_sql_is_own_index(&table->indexes[i]))
            return &table->indexes[i];
    return NULL;
}

int vtabi_alter_drop_index(struct vtabi_alter *a)
{
    const struct sql_index *index = find_sql_index(a);
    const struct model_index *cql = index ? find_unshared_index(a, index) : find_cql_index(a);
    if (!index && !cql && !a->statement.is_conditional)
        return base_err_set(a->err, BASE_E_INVALID, "no such index: %.*s",
                            BASE_SLICE_ARG(a->statement.index.name));

    a->change.dropped_index_id = cql ? cql->id : 0;
    return store_indexes(a, index, NULL);
}
