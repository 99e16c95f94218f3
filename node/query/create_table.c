/* Creates the table of an SQL definition, or compares an existing table with it (create_table.h).
 *
 * For the comparison, the definition is analyzed like a CREATE TABLE, so no second parser of
 * definitions is needed. An omitted option expresses no preference, so the analysis gives it the
 * existing table's value (cql_context.compares_only). */
#include "node/query/create_table.h"
#include "base/c_locale.h"
#include "node/query/alter_table.h"

#include <stdio.h>

#include "base/log.h"
#include "cql/cql.h"
#include "model/schema/constraint.h"
#include "model/schema/hidden.h"
#include "model/schema/sql_definition.h"
#include "model/schema/table_changes.h"
#include "model/schema/table_options.h"
#include "model/type/type.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/core/parts.h"
#include "node/query/administer.h"
#include "node/query/guardrails.h"
#include "node/query/keyspace.h"
#include "node/query/owned_tables.h"
#include "node/session/ddl.h"

#define STATEMENT_SIZE_MAX (64u << 20)

BASE_PRINTF(3, 4)
static int report_difference(struct base_err *err, const struct model_table *table, const char *fmt,
                             ...)
{
    char what[512];
    va_list ap;
    va_start(ap, fmt);
    base_vformat(what, sizeof what, fmt, ap);
    va_end(ap);
    return base_err_set(err, BASE_E_EXISTS,
                        "table %.*s.%.*s exists with a different definition: %s",
                        BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name), what);
}

/* Columns. */

static int report_type_difference(const struct model_table *table,
                                  const struct model_column *existing,
                                  const struct model_column *wanted, struct base_err *err)
{
    struct base_buf a, b;
    base_buf_init(&a, 65536);
    base_buf_init(&b, 65536);
    bool printed = model_type_print(existing->type, &a) == BASE_OK &&
                   model_type_print(wanted->type, &b) == BASE_OK;
    int rc = printed ? report_difference(err, table, "column %.*s is %.*s, not %.*s",
                                         BASE_SLICE_ARG(existing->name),
                                         BASE_SLICE_ARG(base_buf_view(&a)),
                                         BASE_SLICE_ARG(base_buf_view(&b)))
                     : report_difference(err, table, "column %.*s has a different type",
                                         BASE_SLICE_ARG(existing->name));
    base_buf_fini(&a);
    base_buf_fini(&b);
    return rc;
}

static void describe_column_kind(const struct model_column *column, char *text, size_t size)
{
    switch (column->kind) {
    case MODEL_COLUMN_PARTITION_KEY:
        snprintf(text, size, "partition key column %u", column->position + 1);
        break;
    case MODEL_COLUMN_CLUSTERING:
        snprintf(text, size, "clustering column %u %s", column->position + 1,
                 column->descending ? "DESC" : "ASC");
        break;
    case MODEL_COLUMN_STATIC:
        snprintf(text, size, "a static column");
        break;
    case MODEL_COLUMN_REGULAR:
        snprintf(text, size, "a regular column");
        break;
    }
}

static int compare_column(const struct model_table *table, const struct model_column *existing,
                          const struct model_column *wanted, struct base_err *err)
{
    char a[64], b[64];
    if (!model_type_equal(existing->type, wanted->type))
        return report_type_difference(table, existing, wanted, err);
    describe_column_kind(existing, a, sizeof a);
    describe_column_kind(wanted, b, sizeof b);
    if (strcmp(a, b) != 0)
        return report_difference(err, table, "column %.*s is %s, not %s",
                                 BASE_SLICE_ARG(existing->name), a, b);
    return BASE_OK;
}

/* Returns true if the encoded constraint `whole` has every term of `part`, in any order. */
static bool has_terms(struct base_slice whole, struct base_slice part, bool ignores_not_null)
{
    struct model_check_term a, b;
    bool found = true;
    for (struct base_reader in = base_reader(part); found && model_check_get_term(&in, &a);) {
        found = ignores_not_null && a.subject == MODEL_CHECK_NOT_NULL;
        for (struct base_reader all = base_reader(whole); !found && model_check_get_term(&all, &b);)
            found = model_check_term_equal(&a, &b);
    }
    return found;
}

/* The NOT NULL of an SQL definition is not in its CQL text, so that of the table always matches. */
static int compare_checks(const struct model_table *table, const struct model_column *existing,
                          const struct model_column *wanted, struct base_err *err)
{
    if (has_terms(existing->check, wanted->check, false) &&
        has_terms(wanted->check, existing->check, true))
        return BASE_OK;
    struct base_buf text;
    base_buf_init(&text, STATEMENT_SIZE_MAX);
    base_buf_add_str(&text, wanted->check.len ? "CHECK " : "DROP CHECK");
    model_check_print(wanted, existing->name, &text);
    const int rc =
        report_difference(err, table,
                          "column %.*s has %s CHECK; to change it, run the CQL statement ALTER "
                          "TABLE … ALTER %.*s %.*s",
                          BASE_SLICE_ARG(existing->name), existing->check.len ? "another" : "no",
                          BASE_SLICE_ARG(existing->name), BASE_SLICE_ARG(base_buf_view(&text)));
    base_buf_fini(&text);
    return rc;
}

static int compare_columns(const struct model_table *table, const struct model_table *wanted,
                           unsigned ignored, struct base_err *err)
{
    const bool ignores_names = ignored & NODE_IGNORE_COLUMN_NAMES;
    const size_t key_count = table->partition_key_count + table->clustering_count;
    if (ignores_names && key_count != wanted->partition_key_count + wanted->clustering_count)
        return report_difference(err, table, "it has another primary key");

    for (size_t i = 0; i < wanted->column_count; i++) {
        const struct model_column *existing =
            ignores_names && i < key_count ? &table->columns[i]
                                           : model_table_column(table, wanted->columns[i].name);
        if (!existing && ignores_names)
            continue;
        if (!existing)
            return report_difference(err, table,
                                     "it has no column %.*s (attach with USING ringlet(%.*s.%.*s))",
                                     BASE_SLICE_ARG(wanted->columns[i].name),
                                     BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
        BASE_TRY(compare_column(table, existing, &wanted->columns[i], err));
        if (wanted->columns[i].check.len || !(ignored & NODE_IGNORE_OMITTED_CHECKS))
            BASE_TRY(compare_checks(table, existing, &wanted->columns[i], err));
    }

    for (size_t i = 0; !ignores_names && i < table->column_count; i++)
        if (!model_table_column(wanted, table->columns[i].name))
            return report_difference(
                err, table, "it also has a column %.*s (attach with USING ringlet(%.*s.%.*s))",
                BASE_SLICE_ARG(table->columns[i].name), BASE_SLICE_ARG(table->keyspace),
                BASE_SLICE_ARG(table->name));
    return BASE_OK;
}

/* Options. */

/* Returns whether the `caching` option of an existing table can stem from the definition `wanted`.
 * Older releases stored the values as they were written, and stored an omitted `keys` as ALL. */
static bool is_caching_compatible(const struct model_table_options *existing,
                                  const struct model_table_options *wanted)
{
    struct cql_storage has, wants;
    cql_table_storage(existing, &has);
    cql_table_storage(wanted, &wants);
    return has.cached_rows == wants.cached_rows && (has.caches_keys || !wants.caches_keys);
}

/* Returns the current spelling of a boolean that older releases accepted, or else `value`. */
static struct base_slice respell_boolean(struct base_slice value)
{
    if (base_slice_equal_nocase(value, BASE_SLICE_LIT("yes")) ||
        base_slice_equal(value, BASE_SLICE_LIT("1")))
        return BASE_SLICE_LIT("true");
    if (base_slice_equal_nocase(value, BASE_SLICE_LIT("no")) ||
        base_slice_equal(value, BASE_SLICE_LIT("0")))
        return BASE_SLICE_LIT("false");
    return value;
}

/* Returns whether two `compaction` maps differ at most in spellings that older releases accepted,
 * such as 'hours' for 'HOURS' and 'yes' for 'true'. */
static bool is_compaction_compatible(const struct model_options *existing,
                                     const struct model_options *wanted)
{
    for (size_t i = 0; i < wanted->count; i++) {
        const struct model_option *wants = &wanted->items[i];
        if (i == existing->count || !base_slice_equal(existing->items[i].key, wants->key) ||
            !base_slice_equal_nocase(respell_boolean(existing->items[i].value),
                                     respell_boolean(wants->value)))
            return false;
    }
    return existing->count == wanted->count;
}

/* Returns the name of the first option that differs between `existing` and `wanted`, or NULL. */
static const char *find_differing_option(const struct model_table_options *existing,
                                         const struct model_table_options *wanted)
{
    for (size_t i = 0; i < model_table_option_count; i++) {
        const struct model_table_option *row = &model_table_option_list[i];
        if (strcmp(row->name, "caching") == 0 && is_caching_compatible(existing, wanted))
            continue;
        if (strcmp(row->name, "compaction") == 0 &&
            is_compaction_compatible(&existing->compaction, &wanted->compaction))
            continue;
        if (!model_table_option_equal(row, wanted, existing))
            return row->name;
    }
    return NULL;
}

int node_compare_table(struct node_session *session, const struct model_schema *schema,
                       const struct model_table *table, const struct node_definition *definition,
                       unsigned ignored, struct base_err *err)
{
    struct cql_context context = node_cql_context(session->node, session->keyspace, schema);
    struct cql_ddl ddl = {0};
    struct base_arena arena;
    base_arena_init(&arena);
    context.compares_only = true;
    int rc = cql_analyze_table(&arena, table->keyspace, table->name, definition->columns,
                               definition->with, &context, &ddl, err);
    if (rc == BASE_OK)
        rc = compare_columns(table, ddl.change.table_new, ignored, err);
    if (rc == BASE_OK && !(ignored & NODE_IGNORE_OPTIONS)) {
        const char *option = find_differing_option(&table->options, &ddl.change.table_new->options);
        if (option)
            rc = report_difference(err, table, "option %s has a different value", option);
    }
    base_arena_fini(&arena);
    return rc;
}

/* Creating. */

/* Returns a copy of `table` in `arena` that stores `sql`, or NULL if memory is exhausted. */
static struct model_table *add_definition(struct base_arena *arena, const struct model_table *table,
                                          struct base_slice sql)
{
    struct model_table *copy = base_arena_alloc(arena, sizeof *copy);
    if (!copy)
        return NULL;
    *copy = *table;

    /* The other entries refer to an earlier definition. */
    const char *const keys[] = {MODEL_SQL_DEFINITION_KEY, MODEL_SQL_DROPPED_KEY,
                                MODEL_SQL_HISTORY_KEY};
    for (size_t i = 0; i < BASE_COUNT(keys); i++)
        if (model_options_set(arena, &copy->options.extensions, base_slice_str(keys[i]),
                              i ? BASE_SLICE_LIT("") : sql) != BASE_OK)
            return NULL;
    return copy;
}

/* Records the parts of the definition that CQL cannot express in the table's extensions. */
static int add_sql_extensions(struct base_arena *arena, struct model_table *table,
                              const struct node_definition *d)
{
    struct model_options *all = &table->options.extensions;
    BASE_TRY(model_options_set(arena, all, BASE_SLICE_LIT(MODEL_SQL_TIMES_KEY),
                               BASE_SLICE_LIT(MODEL_SQL_STRICT)));
    if (d->is_hidden)
        BASE_TRY(model_options_set(arena, all, BASE_SLICE_LIT(MODEL_SQL_HIDDEN_KEY),
                                   BASE_SLICE_LIT("1")));
    if (!d->sql_name)
        return BASE_OK;

    BASE_TRY(node_set_sql_name(arena, table, d->sql_name));
    return model_options_set(arena, all, BASE_SLICE_LIT(NODE_SQL_OPTIONS_KEY),
                             base_slice_str(d->sql_options));
}

struct creation {
    const struct node_definition *definition;
    bool exists;
};

/* Implements node_ddl_fn for the creation at `ctx`. */
static int analyze_create(struct node_session *session, struct base_arena *arena,
                          const struct model_schema *schema, void *ctx, struct model_change *change,
                          bool *nothing, struct base_err *err)
{
    struct creation *creation = ctx;
    const struct node_definition *d = creation->definition;
    *nothing = creation->exists = model_schema_table(schema, d->keyspace, d->name) != NULL;
    if (*nothing)
        return node_await_agreement(session->node, schema, err);
    if (d->refusal)
        return base_err_set(err, BASE_E_INVALID, "%s", d->refusal);

    struct cql_context context = node_cql_context(session->node, session->keyspace, schema);
    struct cql_ddl ddl = {0};
    const int rc =
        cql_analyze_table(arena, d->keyspace, d->name, d->columns, d->with, &context, &ddl, err);
    *change = ddl.change;
    BASE_TRY(rc);
    BASE_ASSERT(!ddl.nothing && change->kind == MODEL_CHANGE_TABLE_CREATE);
    BASE_TRY(nodei_check_masks(session->node, schema, change->table_new, err));
    for (size_t i = 0; i < ddl.warning_count; i++)
        base_logf(session->node->log, BASE_LOG_WARN, "table %.*s.%.*s: %s",
                  BASE_SLICE_ARG(d->keyspace), BASE_SLICE_ARG(d->name), ddl.warnings[i]);

    struct model_table *table = add_definition(arena, change->table_new, d->sql);
    change->table_new = table;
    if (!table || add_sql_extensions(arena, table, d) != BASE_OK)
        return base_err_no_memory(err, NULL);

    if (!model_uuid_is_zero(d->id))
        table->id = d->id;
    if (d->owning_db &&
        node_set_owning_db(arena, table, d->owning_db, d->is_uncommitted) != BASE_OK)
        return base_err_no_memory(err, NULL);
    return BASE_OK;
}

int node_create_table(struct node_session *session, const struct node_definition *definition,
                      bool *exists, struct base_err *err)
{
    struct creation creation = {definition, false};
    int rc = node_begin_request(session, err);
    if (rc == BASE_OK)
        rc = node_run_ddl(session, analyze_create, &creation, err);
    *exists = rc == BASE_OK && creation.exists;
    return rc;
}

/* Storing the definition of an existing table. */

int node_store_definition(struct node_session *session, const struct model_table *table,
                          struct base_slice sql, struct base_err *err)
{
    if (table->view || model_table_get_sql_definition(table).len)
        return BASE_OK;

    /* The other entries refer to an earlier definition. */
    const struct node_alteration alteration = {
        .table = table,
        .entries = {{BASE_SLICE_LIT(MODEL_SQL_DEFINITION_KEY), sql},
                    {.key = BASE_SLICE_LIT(MODEL_SQL_DROPPED_KEY)},
                    {.key = BASE_SLICE_LIT(MODEL_SQL_HISTORY_KEY)}},
        .entry_count = 3};
    BASE_TRY(node_begin_request(session, err));

    /* After a conflict, the definition that another client has stored prevails. */
    const int rc = node_alter_table(session, &alteration, err);
    struct model_schema *schema = node_schema(session->node);
    const struct model_table *now = model_schema_table_by_id(schema, table->id);
    const bool is_settled =
        rc == BASE_E_CONFLICT && (!now || model_table_get_sql_definition(now).len);
    model_schema_release(schema);
    return is_settled ? BASE_OK : rc;
}
