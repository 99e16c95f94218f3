/* Eponymous virtual tables that describe the connection's default node: ringlet_tables,
 * ringlet_metrics, ringlet_pushes, ringlet_push_rejects, ringlet_status, ringlet_ring and
 * ringlet_peers. The last three are built from the output of nodetool commands. xFilter
 * materializes all rows at once; there is one per table, metric, rejected row, member or token.
 *
 * Each such table is called a listing. A site is a data directory or cluster as one SQLite
 * connection uses it. */
#include "base/c_locale.h"
#include "model/schema/database.h"
#include "vtab/functions/functions.h"

#include <stdio.h>

#include "base/json.h"
#include "cql/cql.h"
#include "features/admin/admin.h"
#include "features/push/request.h"
#include "model/schema/system_keyspaces.h"
#include "vtab/schema/steps.h"

struct listing {
    struct vtabi_table_function function; /* must be first */
    /* Appends the cells of all rows to `rows`. It is NULL if the rows come from `command`. */
    int (*fill)(struct vtabi_site *site, struct base_buf *rows, struct base_err *err);
    const char *command, *array; /* see fill_from_command() */
    const char *const *keys;
};

/* A cursor over materialized rows. `scratch` holds the cells in sequence. Each is a u8 kind
 * followed by 8 bytes (INTEGER, REAL), by a varint length and the text (TEXT), or by nothing
 * (NULL). */
struct listing_cursor {
    struct vtabi_function_cursor base; /* must be first */
    struct base_reader rest;           /* the cells after the current row */
    struct model_sql_value row[16];    /* the current row */
};

static void put_text(struct base_buf *rows, struct base_slice text)
{
    base_buf_add_u8(rows, MODEL_SQL_TEXT);
    base_buf_add_bytes(rows, text);
}

static void put_real(struct base_buf *rows, double real)
{
    base_buf_add_u8(rows, MODEL_SQL_REAL);
    base_buf_add(rows, &real, sizeof real);
}

static bool get_cell(struct base_reader *reader, struct model_sql_value *out)
{
    uint8_t kind;
    struct base_slice raw;
    *out = (struct model_sql_value){0};
    if (!base_get_u8(reader, &kind))
        return false;
    out->kind = (enum model_sql_kind)kind;
    if (kind == MODEL_SQL_TEXT)
        return base_get_bytes(reader, &out->bytes);
    if (kind == MODEL_SQL_NULL)
        return true;
    if (!base_get_raw(reader, 8, &raw))
        return false;
    memcpy(kind == MODEL_SQL_REAL ? (void *)&out->real : (void *)&out->integer, raw.data, 8);
    return true;
}

/* ringlet_tables. */

/* Appends one cell with the columns' names, separated by commas. */
static void put_column_names(struct base_buf *rows, const struct model_column *columns, size_t n)
{
    BASE_AUTO_BUF(names, VTABI_BUF_MAX);
    for (size_t i = 0; i < n; i++)
        base_buf_addf(&names, "%s%.*s%s", i ? ", " : "", BASE_SLICE_ARG(columns[i].name),
                      columns[i].descending ? " DESC" : "");
    base_buf_record(rows, base_buf_end(&names));
    put_text(rows, base_buf_view(&names));
}

static void put_definition(struct base_buf *rows, const struct model_table *table)
{
    BASE_AUTO_BUF(text, VTABI_BUF_MAX);
    base_buf_record(rows, cql_describe_table(table, &text));
    put_text(rows, base_buf_view(&text));
}

static void put_integer(struct base_buf *rows, int64_t integer)
{
    base_buf_add_u8(rows, MODEL_SQL_INTEGER);
    base_buf_add(rows, &integer, sizeof integer);
}

/* Returns the sum of all numeric members named `a` or `b`, at any depth of the document. `b` may be
 * NULL. */
static int64_t sum_json_members(struct base_slice json, const char *a, const char *b)
{
    struct base_json_reader reader;
    struct base_json_token token;
    int64_t sum = 0;
    bool wanted = false;

    base_json_begin(&reader, json);
    while (base_json_next(&reader, &token, NULL) == BASE_OK && token.kind != BASE_JSON_END) {
        char number[24];
        if (wanted && token.kind == BASE_JSON_NUMBER && token.text.len < sizeof number) {
            memcpy(number, token.text.data, token.text.len);
            number[token.text.len] = 0;
            sum += strtoll(number, NULL, 10);
        }

        wanted =
            token.kind == BASE_JSON_KEY && (base_slice_equal(token.text, base_slice_str(a)) ||
                                            (b && base_slice_equal(token.text, base_slice_str(b))));
    }
    return sum;
}

/* Appends the store's estimates of the table's row count and bytes on disk. */
static void put_sizes(struct base_buf *rows, struct vtabi_site *site,
                      const struct model_table *table)
{
    BASE_AUTO_BUF(json, VTABI_BUF_MAX);
    char *name =
        sqlite3_mprintf("%.*s.%.*s", BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
    const char *arg = name;

    const int rc =
        name ? admin_run(site->node, NULL, "tablestats", &arg, 1, &json, NULL) : BASE_E_NOMEM;
    struct base_slice stats = base_buf_view(&json);
    if (rc == BASE_E_NOMEM)
        base_buf_record(rows, rc);

    if (rc == BASE_OK) {
        put_integer(rows, sum_json_members(stats, "number_of_rows_estimate", "memtable_row_count"));
        put_integer(rows, sum_json_members(stats, "space_used_live", NULL));
    } else { /* coordinator-only node, or table just dropped */
        base_buf_add_u8(rows, MODEL_SQL_NULL);
        base_buf_add_u8(rows, MODEL_SQL_NULL);
    }

    sqlite3_free(name);
}

/* Appends the row of ringlet_tables that describes `table`. */
static void put_table_row(struct base_buf *rows, struct vtabi_site *site,
                          const struct model_table *table)
{
    char id[37];
    size_t keys = table->partition_key_count;
    base_uuid_print(table->id, id);
    put_text(rows, table->keyspace);
    put_text(rows, table->name);
    put_column_names(rows, table->columns, keys);
    put_column_names(rows, table->columns + keys, table->clustering_count);
    put_column_names(rows, table->columns + keys + table->clustering_count,
                     table->column_count - keys - table->clustering_count);
    put_text(rows, base_slice_str(id));
    put_sizes(rows, site, table);
    put_definition(rows, table);

    struct base_err warning = {0};
    if (node_describe_floor(site->node, table, &warning))
        put_text(rows, base_slice_str(warning.text));
    else
        base_buf_add_u8(rows, MODEL_SQL_NULL);
}

static int fill_tables(struct vtabi_site *site, struct base_buf *rows, struct base_err *err)
{
    (void)err;
    struct model_schema *schema = node_schema(site->node);
    for (size_t k = 0; k < schema->keyspace_count; k++) {
        if (model_is_system_keyspace(schema->keyspaces[k].name))
            continue; /* Internal tables are hidden, like sqlite_schema. tablestats reports them. */
        for (size_t t = 0; t < schema->keyspaces[k].table_count; t++)
            if (!model_is_database_table(schema->keyspaces[k].tables[t]->name) &&
                !vtabi_steps_hide(site, schema->keyspaces[k].tables[t]))
                put_table_row(rows, site, schema->keyspaces[k].tables[t]);
    }
    model_schema_release(schema);
    return base_buf_end(rows);
}

/* ringlet_metrics. */

static int put_metric_row(void *rows, const char *name, const char *labels, double value)
{
    put_text(rows, base_slice_str(name));
    put_text(rows, base_slice_str(labels ? labels : ""));
    put_real(rows, value);
    return base_buf_end(rows);
}

static int fill_metrics(struct vtabi_site *site, struct base_buf *rows, struct base_err *err)
{
    (void)err;
    return admin_metrics(site->node, put_metric_row, rows);
}

/* ringlet_pushes, ringlet_push_rejects. */

static void put_text_or_null(struct base_buf *rows, struct base_slice text)
{
    if (text.len)
        put_text(rows, text);
    else
        base_buf_add_u8(rows, MODEL_SQL_NULL);
}

static int put_push_row(void *rows, const struct push_status *status)
{
    const uint64_t numbers[] = {status->is_copying,    status->backlog_rows,
                                status->backlog_bytes, status->backlog_limit_bytes,
                                status->rejected_rows, status->sent_rows,
                                status->expired_rows};
    char time[PUSH_TIME_SIZE];
    put_text(rows, status->table->keyspace);
    put_text(rows, push_get_sql_name(status->table));
    put_text_or_null(rows, status->target);
    for (size_t i = 0; i < BASE_COUNT(numbers); i++)
        put_integer(rows, (int64_t)numbers[i]);
    put_text_or_null(rows, push_format_time(status->last_success_us, time));
    put_text_or_null(rows, status->last_error);
    return base_buf_end(rows);
}

static int fill_pushes(struct vtabi_site *site, struct base_buf *rows, struct base_err *err)
{
    return push_list_tables(site->session, put_push_row, rows, err);
}

static int put_reject_row(void *rows, const struct push_reject *reject)
{
    BASE_AUTO_BUF(key, VTABI_BUF_MAX);
    base_buf_record(rows, push_put_reject_key(reject, &key));

    put_text(rows, reject->table->keyspace);
    put_text(rows, push_get_sql_name(reject->table));
    put_text(rows, base_buf_view(&key));
    put_text(rows, reject->reason);
    return base_buf_end(rows);
}

static int fill_rejects(struct vtabi_site *site, struct base_buf *rows, struct base_err *err)
{
    return push_list_rejects(site->session, put_reject_row, rows, err);
}

/* ringlet_status, ringlet_ring, ringlet_peers. */

/* The JSON keys from which each table's columns are read, in column order. */
static const char *const status_columns[] = {"datacenter", "rack",       "address", "status",
                                             "state",      "load_bytes", "tokens",  "owns",
                                             "host_id",    "epoch",      "self",    "degraded"};
static const char *const ring_columns[] = {"token", "address", "datacenter"};
static const char *const peer_columns[] = {"address",    "datacenter",   "rack",       "host_id",
                                           "alive",      "status",       "generation", "heartbeat",
                                           "phi",        "down_seconds", "epoch",      "load_bytes",
                                           "latency_ms", "hint_count",   "hints_bytes"};

/* Appends a JSON value as a cell. Integers become INTEGER, other numbers REAL, and true and false
 * 1 and 0. An array remains JSON text. */
static int put_json(struct base_buf *rows, struct base_slice value)
{
    struct base_json_reader reader;
    struct base_json_token token;
    char number[40] = "";

    base_json_begin(&reader, value);
    if (value.len == 0 || base_json_next(&reader, &token, NULL) != BASE_OK)
        return base_buf_put_u8(rows, MODEL_SQL_NULL);

    if (token.kind == BASE_JSON_TRUE || token.kind == BASE_JSON_FALSE) {
        put_integer(rows, token.kind == BASE_JSON_TRUE);
    } else if (token.kind == BASE_JSON_NUMBER) {
        snprintf(number, sizeof number, "%.*s", BASE_SLICE_ARG(token.text));
        if (strpbrk(number, ".eE"))
            put_real(rows, base_strtod(number, NULL));
        else
            put_integer(rows, strtoll(number, NULL, 10));
    } else if (token.kind == BASE_JSON_STRING) {
        BASE_AUTO_BUF(text, VTABI_BUF_MAX);
        base_buf_record(rows, base_json_unescape(&token, &text));
        put_text(rows, base_buf_view(&text));
    } else {
        put_text_or_null(rows, value.data[0] == '[' ? value : (struct base_slice){0});
    }
    return base_buf_end(rows);
}

/* Runs a nodetool command and appends a row for each element of its JSON result, or of the result's
 * member `array` if that is not NULL. */
static int fill_from_command(struct vtabi_site *site, const struct listing *listing,
                             struct base_buf *rows, struct base_err *err)
{
    struct base_json_walk walk;
    BASE_AUTO_BUF(json, VTABI_BUF_MAX);
    bool more = false;
    const char *command = listing->command;
    int rc = admin_execute(site->session, &command, 1, &json, err);
    struct base_slice response = base_buf_view(&json);
    base_json_walk_begin(&walk,
                         listing->array ? base_json_member(response, listing->array) : response);
    while (rc == BASE_OK && (rc = base_json_walk_next(&walk, &more, err)) == BASE_OK && more)
        for (int i = 0; rc == BASE_OK && i < listing->function.result_count; i++)
            rc = put_json(rows, base_json_member(walk.value, listing->keys[i]));
    return rc;
}

/* The functions. */

static int start_listing(void *cursor, int argc, sqlite3_value **argv, struct base_err *err)
{
    struct listing_cursor *c = cursor;
    const struct listing *listing = (const struct listing *)c->base.function;
    struct base_buf *rows = &c->base.scratch;
    struct vtabi_site *site;
    (void)argc, (void)argv;
    BASE_ASSERT((size_t)listing->function.result_count <= BASE_COUNT(c->row));
    BASE_TRY(vtabi_host_open_default_site(c->base.host, false, &site, err));
    const int rc = listing->fill ? listing->fill(site, rows, err)
                                 : fill_from_command(site, listing, rows, err);
    if (rows->len)
        c->rest = base_reader(base_buf_view(rows));
    if (rc == BASE_OK || base_err_code(err))
        return rc;
    return base_err_set(err, rc, "%s: %s",
                        listing->fill ? listing->function.name : listing->command,
                        base_err_describe(rc));
}

static int advance_cursor(void *cursor, struct base_err *err)
{
    struct listing_cursor *c = cursor;
    (void)err;
    for (int i = 0; i < c->base.function->result_count; i++)
        c->base.has_row = get_cell(&c->rest, &c->row[i]);
    return BASE_OK;
}

static int get_column(void *cursor, sqlite3_context *context, int column)
{
    vtabi_set_result(context, &((struct listing_cursor *)cursor)->row[column]);
    return SQLITE_OK;
}

/* The members of struct vtabi_table_function that are the same in all listings. */
#define COMMON_MEMBERS                                                                             \
    .allows_stored_sql = true, .estimated_cost = 1000, .estimated_rows = 100,                      \
    .cursor_size = sizeof(struct listing_cursor), .start = start_listing, .next = advance_cursor,  \
    .get_column = get_column

static const struct listing listings[] = {
    /** `ringlet_tables`: Lists the user tables. `warning` is NULL unless a wrong clock has put the
     * table's write times ahead. */
    {{"ringlet_tables",
      "keyspace TEXT, name TEXT, partition_key TEXT, clustering TEXT, columns TEXT, id TEXT, "
      "row_estimate INTEGER, disk_bytes INTEGER, definition TEXT, warning TEXT",
      10, COMMON_MEMBERS},
     .fill = fill_tables},
    /** `ringlet_metrics`: Lists the metrics. Those of the store are available only in the process
     * that owns it. */
    {{"ringlet_metrics", "name TEXT, labels TEXT, value REAL", 3, COMMON_MEMBERS},
     .fill = fill_metrics},
    /** `ringlet_pushes`: Lists the tables that are being pushed, with their backlogs.
     * `last_success` is in UTC by the cluster's clock, and `last_error` is NULL if the latest pass
     * succeeded. */
    {{"ringlet_pushes",
      "keyspace_name TEXT, table_name TEXT, target TEXT, is_copying INTEGER, backlog_rows INTEGER, "
      "backlog_bytes INTEGER, backlog_limit INTEGER, rejected_rows INTEGER, sent_rows INTEGER, "
      "expired_rows INTEGER, last_success TEXT, last_error TEXT",
      12, COMMON_MEMBERS},
     .fill = fill_pushes},
    /** `ringlet_push_rejects`: Lists the rows that a push has set aside. `key` is a JSON object. */
    {{"ringlet_push_rejects", "keyspace_name TEXT, table_name TEXT, key TEXT, reason TEXT", 4,
      COMMON_MEMBERS},
     .fill = fill_rejects},
    /** `ringlet_status`: Lists the members, with nodetool's Status, State and Owns. `degraded` is
     * NULL, or a JSON array of states, causes and remedies. A standalone node lists only itself. */
    {{"ringlet_status",
      "datacenter TEXT, rack TEXT, address TEXT, status TEXT, state TEXT, load_bytes INTEGER, "
      "tokens INTEGER, owns REAL, host_id TEXT, epoch INTEGER, self INTEGER, degraded TEXT",
      BASE_COUNT(status_columns), COMMON_MEMBERS},
     .command = "status",
     .array = "nodes",
     .keys = status_columns},
    /** `ringlet_ring`: Lists the tokens. */
    {{"ringlet_ring", "token INTEGER, address TEXT, datacenter TEXT", BASE_COUNT(ring_columns),
      COMMON_MEMBERS},
     .command = "ring",
     .array = "ring",
     .keys = ring_columns},
    /** `ringlet_peers`: Lists the gossip state of each member and the hints stored for it. */
    {{"ringlet_peers",
      "address TEXT, datacenter TEXT, rack TEXT, host_id TEXT, alive INTEGER, state TEXT, "
      "generation INTEGER, heartbeat INTEGER, phi REAL, down_seconds INTEGER, epoch INTEGER, "
      "load_bytes INTEGER, latency_ms REAL, hint_count INTEGER, hints_bytes INTEGER",
      BASE_COUNT(peer_columns), COMMON_MEMBERS},
     .command = "gossipinfo",
     .keys = peer_columns},
};

int vtabi_eponymous_register(struct vtabi_host *host)
{
    for (size_t i = 0; i < BASE_COUNT(listings); i++)
        BASE_TRY(vtabi_table_function_register(host, &listings[i].function));
    return SQLITE_OK;
}
