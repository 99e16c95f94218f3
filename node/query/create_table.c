/* CREATE VIRTUAL TABLE ... USING ringlet(...). Creates the table, or verifies that the existing
 * table matches the definition.
 *
 * For the comparison, the definition is analyzed like a CREATE TABLE, so no second parser of
 * definitions is needed. Columns must match in every respect. An omitted option expresses no
 * preference, so the analysis gives it the existing table's value (cql_context.compares_only). */
#include <stdio.h>

#include "base/log.h"
#include "base/type/type.h"
#include "cql/cql.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/query/administer.h"
#include "node/session/ddl.h"

static int report_difference(struct base_err *err, const struct base_table *table, const char *fmt,
                             ...) BASE_PRINTF(3, 4);
static int report_difference(struct base_err *err, const struct base_table *table, const char *fmt,
                             ...)
{
    char what[512];
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(what, sizeof what, fmt, ap);
    va_end(ap);
    return base_err_set(err, BASE_E_EXISTS,
                        "table %.*s.%.*s exists with a different definition: %s",
                        BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name), what);
}

/* Columns. */

static int report_type_difference(const struct base_table *table,
                                  const struct base_column *existing,
                                  const struct base_column *wanted, struct base_err *err)
{
    struct base_buf a, b;
    base_buf_init(&a, 65536);
    base_buf_init(&b, 65536);
    bool printed = base_type_print(existing->type, &a) == BASE_OK &&
                   base_type_print(wanted->type, &b) == BASE_OK;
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

static void describe_column_kind(const struct base_column *column, char *text, size_t size)
{
    switch (column->kind) {
    case BASE_COLUMN_PARTITION_KEY:
        snprintf(text, size, "partition key column %u", column->position + 1);
        break;
    case BASE_COLUMN_CLUSTERING:
        snprintf(text, size, "clustering column %u %s", column->position + 1,
                 column->descending ? "DESC" : "ASC");
        break;
    case BASE_COLUMN_STATIC:
        snprintf(text, size, "a static column");
        break;
    case BASE_COLUMN_REGULAR:
        snprintf(text, size, "a regular column");
        break;
    }
}

static int compare_column(const struct base_table *table, const struct base_column *existing,
                          const struct base_column *wanted, struct base_err *err)
{
    char a[64], b[64];
    if (!base_type_equal(existing->type, wanted->type))
        return report_type_difference(table, existing, wanted, err);
    describe_column_kind(existing, a, sizeof a);
    describe_column_kind(wanted, b, sizeof b);
    if (strcmp(a, b) != 0)
        return report_difference(err, table, "column %.*s is %s, not %s",
                                 BASE_SLICE_ARG(existing->name), a, b);
    return BASE_OK;
}

static int compare_columns(const struct base_table *table, const struct base_table *wanted,
                           struct base_err *err)
{
    for (size_t i = 0; i < wanted->column_count; i++) {
        const struct base_column *existing = base_table_column(table, wanted->columns[i].name);
        if (!existing)
            return report_difference(err, table,
                                     "it has no column %.*s (attach with USING ringlet(%.*s.%.*s))",
                                     BASE_SLICE_ARG(wanted->columns[i].name),
                                     BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
        int rc = compare_column(table, existing, &wanted->columns[i], err);
        if (rc != BASE_OK)
            return rc;
    }
    for (size_t i = 0; i < table->column_count; i++)
        if (!base_table_column(wanted, table->columns[i].name))
            return report_difference(
                err, table, "it also has a column %.*s (attach with USING ringlet(%.*s.%.*s))",
                BASE_SLICE_ARG(table->columns[i].name), BASE_SLICE_ARG(table->keyspace),
                BASE_SLICE_ARG(table->name));
    return BASE_OK;
}

/* Options. */

/* Returns whether the `caching` option of an existing table can stem from the definition `wanted`.
 * Older releases stored the values as they were written, and stored an omitted `keys` as ALL. */
static bool is_caching_compatible(const struct base_table_options *existing,
                                  const struct base_table_options *wanted)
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
static bool is_compaction_compatible(const struct base_options *existing,
                                     const struct base_options *wanted)
{
    for (size_t i = 0; i < wanted->count; i++) {
        const struct base_option *wants = &wanted->items[i];
        if (i == existing->count || !base_slice_equal(existing->items[i].key, wants->key) ||
            !base_slice_equal_nocase(respell_boolean(existing->items[i].value),
                                     respell_boolean(wants->value)))
            return false;
    }
    return existing->count == wanted->count;
}

/* Returns the name of the first option that differs between `existing` and `wanted`, or NULL. */
static const char *find_differing_option(const struct base_table_options *existing,
                                         const struct base_table_options *wanted)
{
    for (size_t i = 0; i < base_table_option_count; i++) {
        const struct base_table_option *row = &base_table_option_list[i];
        if (strcmp(row->name, "caching") == 0 && is_caching_compatible(existing, wanted))
            continue;
        if (strcmp(row->name, "compaction") == 0 &&
            is_compaction_compatible(&existing->compaction, &wanted->compaction))
            continue;
        if (!base_table_option_equal(row, wanted, existing))
            return row->name;
    }
    return NULL;
}

/* Create or attach. */

struct definition {
    struct base_slice keyspace, name, columns, with;
    bool attached; /* the table already existed */
};

/* Returns EXISTS if the table `existing` differs from the definition. */
static int check_matches_definition(struct node_session *session, struct base_arena *arena,
                                    const struct base_schema *schema,
                                    const struct base_table *existing, const struct definition *d,
                                    struct base_err *err)
{
    struct cql_context context = nodei_cql_context(session->node, session->keyspace, schema);
    struct cql_ddl ddl = {0};
    context.compares_only = true;
    int rc =
        cql_analyze_table(arena, d->keyspace, d->name, d->columns, d->with, &context, &ddl, err);
    if (rc == BASE_OK)
        rc = compare_columns(existing, ddl.change.table_new, err);
    if (rc == BASE_OK) {
        const char *option =
            find_differing_option(&existing->options, &ddl.change.table_new->options);
        if (option)
            rc = report_difference(err, existing, "option %s has a different value", option);
    }
    return rc;
}

/* Implements nodei_ddl_fn. Builds the CREATE TABLE change, or compares an existing table with the
 * definition in `ctx`. */
static int analyze_create_or_attach(struct node_session *session, struct base_arena *arena,
                                    const struct base_schema *schema, void *ctx,
                                    struct base_change *change, bool *nothing, struct base_err *err)
{
    struct definition *d = ctx;
    const struct base_table *existing = base_schema_table(schema, d->keyspace, d->name);
    *nothing = d->attached = existing != NULL;
    if (existing)
        return check_matches_definition(session, arena, schema, existing, d, err);
    struct cql_context context = nodei_cql_context(session->node, session->keyspace, schema);
    struct cql_ddl ddl = {0};
    int rc =
        cql_analyze_table(arena, d->keyspace, d->name, d->columns, d->with, &context, &ddl, err);
    *change = ddl.change;
    for (size_t i = 0; rc == BASE_OK && i < ddl.warning_count; i++)
        base_logf(session->node->log, BASE_LOG_WARN, "table %.*s.%.*s: %s",
                  BASE_SLICE_ARG(d->keyspace), BASE_SLICE_ARG(d->name), ddl.warnings[i]);
    BASE_ASSERT(rc != BASE_OK || (!ddl.nothing && change->kind == BASE_CHANGE_TABLE_CREATE));
    return rc;
}

int node_create_table(struct node_session *session, struct base_slice keyspace,
                      struct base_slice name, struct base_slice definitions, struct base_slice with,
                      bool *attached, struct base_err *err)
{
    struct definition d = {keyspace.len ? keyspace : base_slice_str(session->keyspace), name,
                           definitions, with, false};
    *attached = false;
    int rc = nodei_begin_request(session, err);
    if (rc == BASE_OK)
        rc = nodei_run_ddl(session, analyze_create_or_attach, &d, err);
    *attached = rc == BASE_OK && d.attached;
    return rc;
}
