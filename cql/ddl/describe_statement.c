/* Server-side DESCRIBE (Cassandra's DescribeStatement). Builds the result rows from one schema
 * snapshot and the system schema.
 *
 * 1. Executing the statements in order on an empty node recreates the schema. A keyspace comes
 *    first, then its types (each after the types it uses), then its tables, each followed by its
 *    indexes. Otherwise objects are sorted by name, ignoring case, as in Cassandra.
 * 2. Objects that no statement can create (virtual tables) are printed as comments.
 * 3. Names are quoted where CQL requires it, because cqlsh prints them verbatim. */
#include <stdlib.h>

#include "cql/auth/permission.h"
#include "cql/cql.h"
#include "cql/ddl/ddl_private.h"
#include "cql/ddl/describe.h"
#include "cql/exec.h"
#include "model/schema/hidden.h"
#include "model/type/type.h"

struct describe {
    struct base_arena *arena;
    const struct cql_statement *statement;
    const struct cql_context *context;
    struct base_err *err;
    struct cql_result *out;
    struct base_buf text;      /* scratch buffer for the current cell */
    bool has_create_statement; /* the result has a create_statement column */
};

/* Returns INVALID with the message that `name` was not found in `keyspace`. `what` precedes the
 * name, as in "Table ", and `keyspace_prefix` precedes the keyspace. Either may be empty. */
static int not_found_error(struct describe *d, const char *what, struct base_slice name,
                           const char *keyspace_prefix, struct base_slice keyspace)
{
    return base_err_set(d->err, BASE_E_INVALID, "%s'%.*s' not found in %s'%.*s'", what,
                        BASE_SLICE_ARG(name), keyspace_prefix, BASE_SLICE_ARG(keyspace));
}

/* Cells. */

/* Moves d->text into the next cell. `rc` is the status of the call that filled d->text. */
static int put_cell(struct describe *d, int rc)
{
    const struct cql_value cell = {CQL_VALUE_SET, base_buf_view(&d->text)};
    if (rc == BASE_OK)
        rc = cqli_put_value(&d->out->rows, &cell);
    base_buf_reset(&d->text);
    return base_err_explain(d->err, rc, "DESCRIBE");
}

/* Starts a row by writing its keyspace_name, type and name cells. */
static int begin_row(struct describe *d, struct base_slice keyspace, const char *type,
                     struct base_slice name)
{
    BASE_ASSERT(d->text.len == 0);
    d->out->row_count++;
    BASE_TRY(put_cell(d, cql_put_identifier(keyspace, &d->text)));
    BASE_TRY(put_cell(d, base_buf_put_str(&d->text, type)));
    return put_cell(d, cql_put_identifier(name, &d->text));
}

/* Sorting in Cassandra's order. */

/* A schema object with the name by which it is sorted. */
struct named {
    struct base_slice name;
    const void *object;
};

/* Compares names like Java's CASE_INSENSITIVE_ORDER does for ASCII, and breaks ties bytewise. */
static int compare_named(const void *a, const void *b)
{
    struct base_slice x = ((const struct named *)a)->name, y = ((const struct named *)b)->name;
    for (size_t i = 0; i < x.len && i < y.len; i++) {
        const int order = base_to_lower(x.data[i]) - base_to_lower(y.data[i]);
        if (order)
            return order;
    }
    if (x.len != y.len)
        return x.len < y.len ? -1 : 1;
    return x.len ? memcmp(x.data, y.data, x.len) : 0;
}

static struct named *new_list(struct describe *d, size_t count)
{
    return base_arena_zalloc(d->arena, (count + 1) * sizeof(struct named));
}

/* Returns the sorted keyspaces of the schema and the system schema, or NULL if out of memory. If
 * both contain a name, the schema's keyspace is used. */
static struct named *sorted_keyspaces(struct describe *d, size_t *count)
{
    const struct model_schema *const schemas[] = {d->context->schema, d->context->system};
    size_t capacity = schemas[0]->keyspace_count + (schemas[1] ? schemas[1]->keyspace_count : 0),
           n = 0;
    struct named *list = new_list(d, capacity);
    for (size_t s = 0; list && s < BASE_COUNT(schemas); s++)
        for (size_t i = 0; schemas[s] && i < schemas[s]->keyspace_count; i++) {
            const struct model_keyspace *keyspace = &schemas[s]->keyspaces[i];
            if (s == 0 || !model_schema_keyspace(schemas[0], keyspace->name))
                list[n++] = (struct named){keyspace->name, keyspace};
        }
    if (list)
        qsort(list, n, sizeof *list, compare_named);
    *count = n;
    return list;
}

/* Lookup. */

static const struct model_keyspace *lookup_keyspace(struct describe *d, struct base_slice name)
{
    const struct model_keyspace *keyspace = model_schema_keyspace(d->context->schema, name);
    return keyspace || !d->context->system ? keyspace
                                           : model_schema_keyspace(d->context->system, name);
}

static bool is_system(struct describe *d, const struct model_keyspace *keyspace)
{
    return cql_keyspace_is_replicated_system(keyspace->name) ||
           (d->context->system && model_schema_keyspace(d->context->system, keyspace->name));
}

static int find_keyspace(struct describe *d, struct base_slice name,
                         const struct model_keyspace **out)
{
    *out = lookup_keyspace(d, name);
    return *out ? BASE_OK
                : base_err_set(d->err, BASE_E_INVALID, "'%.*s' not found in keyspaces",
                               BASE_SLICE_ARG(name));
}

/* Finds the keyspace `named`, or the session's keyspace if no name is given. */
static int resolve_keyspace(struct describe *d, struct base_slice named,
                            const struct model_keyspace **out)
{
    struct base_slice name = named.data ? named : d->context->keyspace;
    *out = NULL;
    if (name.len == 0)
        return base_err_set(d->err, BASE_E_INVALID,
                            "No keyspace specified and no current keyspace");
    return find_keyspace(d, name, out);
}

/* Schema objects. */

static int put_index(struct describe *d, const struct model_table *table,
                     const struct model_index *index)
{
    BASE_TRY(begin_row(d, table->keyspace, "index", index->name));
    return put_cell(d, cql_describe_index(table, index, &d->text));
}

static int put_view(struct describe *d, const struct model_table *view)
{
    BASE_TRY(begin_row(d, view->keyspace, "materialized_view", view->name));
    const struct model_table *table =
        model_schema_table_by_id(d->context->schema, view->view->table_id);
    return put_cell(
        d, cqli_describe_view(view, table, d->statement->describe.with_internals, &d->text));
}

/* Writes the row of a table and, unless this is a listing, the rows of its indexes and views. */
static int put_table(struct describe *d, const struct model_table *table)
{
    BASE_TRY(begin_row(d, table->keyspace, "table", table->name));
    if (!d->has_create_statement)
        return BASE_OK;

    BASE_TRY(
        put_cell(d, cqli_describe_table(table, cql_keyspace_is_virtual(table->keyspace),
                                        d->statement->describe.with_internals, false, &d->text)));

    /* The indexes are listed in the order of their names. */
    struct named *list = new_list(d, table->index_count);
    if (!list)
        return base_err_no_memory(d->err, NULL);
    for (size_t i = 0; i < table->index_count; i++)
        list[i] = (struct named){table->indexes[i].name, &table->indexes[i]};
    qsort(list, table->index_count, sizeof *list, compare_named);
    for (size_t i = 0; i < table->index_count; i++)
        BASE_TRY(put_index(d, table, list[i].object));

    for (size_t i = 0; i < table->view_count; i++)
        BASE_TRY(put_view(d, table->views[i]));
    return BASE_OK;
}

static int put_type(struct describe *d, const struct model_user_type *type)
{
    BASE_TRY(begin_row(d, type->keyspace, "type", type->name));
    if (!d->has_create_statement)
        return BASE_OK;
    return put_cell(d, cql_describe_type(type, &d->text));
}

/* The user-defined types of a keyspace, with a flag for each one that has been printed. */
struct types {
    const struct model_keyspace *keyspace;
    bool *done;
};

static int put_type_with_dependencies(struct describe *d, struct types *types,
                                      const struct model_user_type *type);

/* Writes the user-defined types that `type` depends on. The recursion is bounded because types nest
 * at most MODEL_TYPE_DEPTH_MAX levels deep. */
static int put_type_dependencies(struct describe *d, struct types *types,
                                 const struct model_type *type)
{
    for (uint32_t i = 0; i < type->param_count; i++) {
        const struct model_type *part = type->params[i];
        const struct model_user_type *user = NULL;
        for (size_t k = 0; part->kind == MODEL_TYPE_UDT && !user && k < types->keyspace->type_count;
             k++)
            if (base_slice_equal(types->keyspace->types[k].name, part->name))
                user = &types->keyspace->types[k];
        BASE_TRY(user ? put_type_with_dependencies(d, types, user)
                      : put_type_dependencies(d, types, part));
    }
    return BASE_OK;
}

static int put_type_with_dependencies(struct describe *d, struct types *types,
                                      const struct model_user_type *type)
{
    size_t at = (size_t)(type - types->keyspace->types);
    if (types->done[at])
        return BASE_OK;
    types->done[at] = true;
    BASE_TRY(put_type_dependencies(d, types, type->type));
    return put_type(d, type);
}

static int put_types(struct describe *d, const struct model_keyspace *keyspace)
{
    struct named *list = new_list(d, keyspace->type_count);
    struct types types = {.keyspace = keyspace};
    types.done = base_arena_zalloc(d->arena, keyspace->type_count + 1);
    if (!list || !types.done)
        return base_err_no_memory(d->err, NULL);
    for (size_t i = 0; i < keyspace->type_count; i++)
        list[i] = (struct named){keyspace->types[i].name, &keyspace->types[i]};
    qsort(list, keyspace->type_count, sizeof *list, compare_named);
    for (size_t i = 0; i < keyspace->type_count; i++)
        BASE_TRY(d->has_create_statement ? put_type_with_dependencies(d, &types, list[i].object)
                                         : put_type(d, list[i].object));
    return BASE_OK;
}

static int put_tables(struct describe *d, const struct model_keyspace *keyspace)
{
    struct named *list = new_list(d, keyspace->table_count);
    if (!list)
        return base_err_no_memory(d->err, NULL);
    for (size_t i = 0; i < keyspace->table_count; i++)
        list[i] = (struct named){keyspace->tables[i]->name, keyspace->tables[i]};
    qsort(list, keyspace->table_count, sizeof *list, compare_named);
    for (size_t i = 0; i < keyspace->table_count; i++)
        /* A view is printed with its base table. */
        if (!((const struct model_table *)list[i].object)->view &&
            !model_table_is_hidden(list[i].object))
            BASE_TRY(put_table(d, list[i].object));
    return BASE_OK;
}

static int put_keyspace(struct describe *d, const struct model_keyspace *keyspace)
{
    BASE_TRY(begin_row(d, keyspace->name, "keyspace", keyspace->name));
    if (!d->has_create_statement)
        return BASE_OK;
    BASE_TRY(put_cell(d, cql_keyspace_is_virtual(keyspace->name)
                             ? cqli_describe_virtual_keyspace(keyspace, &d->text)
                             : cql_describe_keyspace(keyspace, &d->text)));
    if (d->statement->describe.only)
        return BASE_OK;
    BASE_TRY(put_types(d, keyspace));
    return put_tables(d, keyspace);
}

/* Statements. */

/* Calls `put` for every keyspace. System keyspaces are included only if `all` is set. */
static int describe_keyspaces(struct describe *d, bool all,
                              int (*put)(struct describe *d, const struct model_keyspace *keyspace))
{
    size_t count;
    const struct named *list = sorted_keyspaces(d, &count);
    if (!list)
        return base_err_no_memory(d->err, NULL);
    for (size_t i = 0; i < count; i++)
        if (all || !is_system(d, list[i].object))
            BASE_TRY(put(d, list[i].object));
    return BASE_OK;
}

/* Calls `put` for the session's keyspace, or for every keyspace if the session has none. */
static int describe_list(struct describe *d,
                         int (*put)(struct describe *d, const struct model_keyspace *keyspace))
{
    const struct model_keyspace *keyspace;
    if (!d->context->keyspace.len)
        return describe_keyspaces(d, true, put);
    BASE_TRY(find_keyspace(d, d->context->keyspace, &keyspace));
    return put(d, keyspace);
}

/* Lists nothing, because user-defined functions and aggregates are not supported. */
static int put_nothing(struct describe *d, const struct model_keyspace *keyspace)
{
    (void)d, (void)keyspace;
    return BASE_OK;
}

static const struct model_table *find_table(const struct model_keyspace *keyspace,
                                            struct base_slice name)
{
    for (size_t i = 0; i < keyspace->table_count; i++)
        if (base_slice_equal(keyspace->tables[i]->name, name))
            return keyspace->tables[i];
    return NULL;
}

static int describe_type(struct describe *d, const struct model_keyspace *keyspace,
                         struct base_slice name)
{
    for (size_t i = 0; i < keyspace->type_count; i++)
        if (base_slice_equal(keyspace->types[i].name, name))
            return put_type(d, &keyspace->types[i]);
    return not_found_error(d, "User defined type ", name, "", keyspace->name);
}

/* Describes one named table, index, type, view, function or aggregate. */
static int describe_named_object(struct describe *d)
{
    const struct cql_name *target = &d->statement->target;
    struct base_slice name = target->name;
    const struct model_keyspace *keyspace;
    const struct model_table *table;
    const struct model_index *index;
    BASE_TRY(resolve_keyspace(d, target->keyspace, &keyspace));

    switch (d->statement->describe.what) {
    case CQL_DESCRIBE_TABLE:
        table = find_table(keyspace, name);
        return table && !table->view
                   ? put_table(d, table)
                   : not_found_error(d, "Table ", name, "keyspace ", keyspace->name);
    case CQL_DESCRIBE_INDEX:
        index = model_keyspace_find_index(keyspace, name, &table);
        return index ? put_index(d, table, index)
                     : not_found_error(d, "Table for existing index ", name, "", keyspace->name);
    case CQL_DESCRIBE_TYPE:
        return describe_type(d, keyspace, name);
    case CQL_DESCRIBE_VIEW:
        table = find_table(keyspace, name);
        return table && table->view
                   ? put_view(d, table)
                   : not_found_error(d, "Materialized view ", name, "", keyspace->name);
    case CQL_DESCRIBE_FUNCTION:
        return not_found_error(d, "User defined function ", name, "", keyspace->name);
    case CQL_DESCRIBE_AGGREGATE:
        return not_found_error(d, "User defined aggregate ", name, "", keyspace->name);
    default:
        return base_err_set(d->err, BASE_E_INTERNAL, "unknown DESCRIBE target");
    }
}

/* Handles DESCRIBE <name>. The name is looked up as a keyspace, then as a table, view or index. */
static int describe_any(struct describe *d)
{
    const struct cql_name *target = &d->statement->target;
    const struct model_keyspace *keyspace =
        target->keyspace.data ? NULL : lookup_keyspace(d, target->name);
    struct base_slice keyspace_name =
        target->keyspace.data ? target->keyspace : d->context->keyspace;
    if (keyspace)
        return put_keyspace(d, keyspace);
    BASE_TRY(find_keyspace(d, keyspace_name.len ? keyspace_name : target->name, &keyspace));
    const struct model_table *table = find_table(keyspace, target->name);
    if (table)
        return table->view ? put_view(d, table) : put_table(d, table);
    const struct model_index *index = model_keyspace_find_index(keyspace, target->name, &table);
    return index ? put_index(d, table, index)
                 : not_found_error(d, "", target->name, "keyspace ", keyspace->name);
}

static int describe_keyspace(struct describe *d)
{
    const struct model_keyspace *keyspace;
    BASE_TRY(resolve_keyspace(d, d->statement->target.name, &keyspace));
    return put_keyspace(d, keyspace);
}

static int describe_cluster(struct describe *d,
                            const struct cql_describe_cluster_info *cluster_info)
{
    struct base_slice snitch = base_slice_str(cluster_info->snitch);
    base_slice_take_prefix(&snitch, "org.apache.cassandra.locator.");
    d->out->row_count++;
    BASE_TRY(put_cell(d, base_buf_put_str(&d->text, cluster_info->cluster_name)));
    BASE_TRY(put_cell(d, base_buf_put_str(&d->text, "Murmur3Partitioner")));
    return put_cell(d, base_buf_put_slice(&d->text, snitch));
}

static int describe(struct describe *d, const struct cql_describe_cluster_info *cluster_info)
{
    switch (d->statement->describe.what) {
    case CQL_DESCRIBE_CLUSTER:
        return describe_cluster(d, cluster_info);
    case CQL_DESCRIBE_SCHEMA:
        return describe_keyspaces(d, false, put_keyspace);
    case CQL_DESCRIBE_FULL_SCHEMA:
    case CQL_DESCRIBE_KEYSPACES:
        return describe_keyspaces(d, true, put_keyspace);
    case CQL_DESCRIBE_KEYSPACE:
        return describe_keyspace(d);
    case CQL_DESCRIBE_TABLES:
        return describe_list(d, put_tables);
    case CQL_DESCRIBE_TYPES:
        return describe_list(d, put_types);
    case CQL_DESCRIBE_FUNCTIONS:
    case CQL_DESCRIBE_AGGREGATES:
        return describe_list(d, put_nothing);
    case CQL_DESCRIBE_ANY:
        return describe_any(d);
    default:
        return describe_named_object(d);
    }
}

/* Allocates the result's column descriptions in the arena and sets the `has_create_statement`
 * flag. */
static int make_columns(struct describe *d)
{
    static const char *const element[] = {"keyspace_name", "type", "name", "create_statement"};
    static const char *const cluster[] = {"cluster", "partitioner", "snitch"};

    enum cql_describe_target what = d->statement->describe.what;
    const char *const *names = what == CQL_DESCRIBE_CLUSTER ? cluster : element;
    d->has_create_statement = what != CQL_DESCRIBE_CLUSTER && what != CQL_DESCRIBE_KEYSPACES &&
                              what != CQL_DESCRIBE_TABLES && what != CQL_DESCRIBE_TYPES &&
                              what != CQL_DESCRIBE_FUNCTIONS && what != CQL_DESCRIBE_AGGREGATES;
    size_t count = d->has_create_statement ? 4 : 3;

    struct cql_column_spec *specs = base_arena_zalloc(d->arena, count * sizeof *specs);
    if (!specs)
        return base_err_no_memory(d->err, NULL);
    for (size_t i = 0; i < count; i++)
        specs[i] =
            (struct cql_column_spec){BASE_SLICE_LIT("system"), BASE_SLICE_LIT("describe"),
                                     base_slice_str(names[i]), model_type_scalar(MODEL_TYPE_TEXT)};

    d->out->kind = CQL_RESULT_ROWS;
    d->out->columns = specs;
    d->out->column_count = count;
    return BASE_OK;
}

int cql_execute_describe(struct base_arena *arena, const struct cql_statement *statement,
                         const struct cql_context *context,
                         const struct cql_describe_cluster_info *cluster_info,
                         struct cql_result *out, struct base_err *err)
{
    struct describe d = {
        .arena = arena, .statement = statement, .context = context, .err = err, .out = out};
    BASE_ASSERT(statement->kind == CQL_DESCRIBE && context->schema);
    base_buf_init(&d.text, 1 << 24);
    int rc = make_columns(&d);
    if (rc == BASE_OK)
        rc = describe(&d, cluster_info);
    if (rc != BASE_OK) {
        base_buf_reset(&out->rows);
        out->row_count = 0;
    }
    base_buf_fini(&d.text);
    return rc;
}
