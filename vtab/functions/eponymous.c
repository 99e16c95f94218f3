/* Eponymous virtual tables that describe the connection's default node: ringlet_tables,
 * ringlet_metrics, ringlet_status, ringlet_ring and ringlet_peers. The last three are built from
 * the output of nodetool commands. xFilter materializes all rows at once; there is one per table,
 * metric, member or token.
 *
 * Each such table is called a listing. A link is a data directory or cluster as one SQLite
 * connection uses it. */
#include "vtab/functions/functions.h"

#include <stdio.h>
#include <unistd.h>

#include "admin/admin.h"
#include "base/json.h"
#include "cql/cql.h"

struct listing {
    const char *name, *declaration;
    int column_count;
    /* Appends the cells of all rows to `rows` and adds the number of rows to *count. */
    BASE_MUST int (*fill)(struct vtabi_link *link, struct base_buf *rows, size_t *count,
                          struct base_err *err);
};
struct listing_table {
    sqlite3_vtab base; /* must be first */
    struct vtabi_host *host;
    const struct listing *listing;
};
/* A cursor over materialized rows. `rows` holds the cells in sequence. Each is a u8 kind followed
 * by 8 bytes (INTEGER, REAL), by a varint length and the text (TEXT), or by nothing (NULL). */
struct listing_cursor {
    sqlite3_vtab_cursor base; /* must be first */
    struct base_buf rows;
    size_t count, row;
    size_t at; /* offset of the current row in `rows` */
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
    struct base_buf names;
    base_buf_init(&names, VTABI_BUF_MAX);
    for (size_t i = 0; i < n; i++)
        base_buf_addf(&names, "%s%.*s%s", i ? ", " : "", BASE_SLICE_ARG(columns[i].name),
                      columns[i].descending ? " DESC" : "");
    base_buf_record(rows, base_buf_end(&names));
    put_text(rows, base_buf_view(&names));
    base_buf_fini(&names);
}

static void put_definition(struct base_buf *rows, const struct model_table *table)
{
    struct base_buf text;
    base_buf_init(&text, VTABI_BUF_MAX);
    base_buf_record(rows, cql_describe_table(table, &text));
    put_text(rows, base_buf_view(&text));
    base_buf_fini(&text);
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
static void put_sizes(struct base_buf *rows, struct vtabi_link *link,
                      const struct model_table *table)
{
    struct base_buf json;
    const char *arg = NULL;
    base_buf_init(&json, VTABI_BUF_MAX);
    int rc = base_buf_printf(&json, "%.*s.%.*s%c", BASE_SLICE_ARG(table->keyspace),
                             BASE_SLICE_ARG(table->name), 0);
    char *name = rc == BASE_OK ? vtabi_strdup(base_slice_str((const char *)json.data)) : NULL;
    base_buf_reset(&json);
    arg = name;
    rc = name ? admin_run(link->node, NULL, "tablestats", &arg, 1, &json, NULL) : BASE_E_NOMEM;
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
    base_buf_fini(&json);
}

/* Appends the row of ringlet_tables that describes `table`. */
static void put_table_row(struct base_buf *rows, struct vtabi_link *link,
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
    put_sizes(rows, link, table);
    put_definition(rows, table);
}

static int fill_tables(struct vtabi_link *link, struct base_buf *rows, size_t *count,
                       struct base_err *err)
{
    struct model_schema *schema = node_schema(link->node);
    for (size_t k = 0; k < schema->keyspace_count; k++) {
        struct base_slice name = schema->keyspaces[k].name;
        if (name.len > 7 && memcmp(name.data, "system_", 7) == 0)
            continue; /* Internal tables are hidden, like sqlite_schema. tablestats reports them. */
        for (size_t t = 0; t < schema->keyspaces[k].table_count; t++) {
            put_table_row(rows, link, schema->keyspaces[k].tables[t]);
            (*count)++;
        }
    }
    model_schema_release(schema);
    const int rc = base_buf_end(rows);
    return rc == BASE_OK ? rc : base_err_set(err, rc, "ringlet_tables: %s", base_err_describe(rc));
}

/* ringlet_metrics. */

struct metrics {
    struct base_buf *rows;
    size_t *count;
};

static int put_metric_row(void *ctx, const char *name, const char *labels, double value)
{
    struct metrics *m = ctx;
    put_text(m->rows, base_slice_str(name));
    put_text(m->rows, base_slice_str(labels ? labels : ""));
    put_real(m->rows, value);
    (*m->count)++;
    return base_buf_end(m->rows);
}

static int fill_metrics(struct vtabi_link *link, struct base_buf *rows, size_t *count,
                        struct base_err *err)
{
    struct metrics m = {rows, count};
    int rc = admin_metrics(link->node, put_metric_row, &m);
    return rc == BASE_OK ? rc : base_err_set(err, rc, "ringlet_metrics: %s", base_err_describe(rc));
}

/* ringlet_status, ringlet_ring, ringlet_peers. */

/* The JSON keys from which each table's columns are read, in column order. */
static const char *const status_columns[] = {"datacenter", "rack",       "address", "status",
                                             "state",      "load_bytes", "tokens",  "owns",
                                             "host_id",    "epoch",      "self"};
static const char *const ring_columns[] = {"token", "address", "datacenter"};
static const char *const peer_columns[] = {"address",    "datacenter",   "rack",       "host_id",
                                           "alive",      "status",       "generation", "heartbeat",
                                           "phi",        "down_seconds", "epoch",      "load_bytes",
                                           "latency_ms", "hint_count",   "hints_bytes"};

/* Appends a JSON scalar as a cell. Integers become INTEGER, other numbers REAL, and true and false
 * 1 and 0. */
static int put_json(struct base_buf *rows, struct base_slice value)
{
    struct base_json_reader reader;
    struct base_json_token token;
    struct base_buf text;
    char number[40] = "";
    base_json_begin(&reader, value);
    if (value.len == 0 || base_json_next(&reader, &token, NULL) != BASE_OK)
        return base_buf_put_u8(rows, MODEL_SQL_NULL);
    if (token.kind == BASE_JSON_TRUE || token.kind == BASE_JSON_FALSE) {
        put_integer(rows, token.kind == BASE_JSON_TRUE);
    } else if (token.kind == BASE_JSON_NUMBER) {
        snprintf(number, sizeof number, "%.*s", BASE_SLICE_ARG(token.text));
        if (strpbrk(number, ".eE"))
            put_real(rows, strtod(number, NULL));
        else
            put_integer(rows, strtoll(number, NULL, 10));
    } else if (token.kind == BASE_JSON_STRING) {
        base_buf_init(&text, VTABI_BUF_MAX);
        base_buf_record(rows, base_json_unescape(&token, &text));
        put_text(rows, base_buf_view(&text));
        base_buf_fini(&text);
    } else {
        base_buf_add_u8(rows, MODEL_SQL_NULL);
    }
    return base_buf_end(rows);
}

/* Runs a nodetool command and appends a row for each element of its JSON result, or of the result's
 * member `array` if that is not NULL. */
static int fill_from_command(struct vtabi_link *link, const char *command, const char *array,
                             const char *const *columns, size_t column_count, struct base_buf *rows,
                             size_t *count, struct base_err *err)
{
    struct base_json_walk walk;
    struct base_buf json;
    bool more = false;
    base_buf_init(&json, VTABI_BUF_MAX);
    int rc = admin_run(link->node, NULL, command, NULL, 0, &json, err);
    struct base_slice response = base_buf_view(&json);
    base_json_walk_begin(&walk, array ? base_json_member(response, array) : response);
    if (rc == BASE_OK)
        rc = base_json_walk_next(&walk, &more, err);
    for (; rc == BASE_OK && more; rc = base_json_walk_next(&walk, &more, err)) {
        for (size_t i = 0; rc == BASE_OK && i < column_count; i++)
            rc = put_json(rows, base_json_member(walk.value, columns[i]));
        if (rc != BASE_OK)
            break;
        (*count)++;
    }
    base_buf_fini(&json);
    return rc == BASE_OK || base_err_code(err)
               ? rc
               : base_err_set(err, rc, "%s: %s", command, base_err_describe(rc));
}

static int fill_status(struct vtabi_link *link, struct base_buf *rows, size_t *count,
                       struct base_err *err)
{
    return fill_from_command(link, "status", "nodes", status_columns, BASE_COUNT(status_columns),
                             rows, count, err);
}

static int fill_ring(struct vtabi_link *link, struct base_buf *rows, size_t *count,
                     struct base_err *err)
{
    return fill_from_command(link, "ring", "ring", ring_columns, BASE_COUNT(ring_columns), rows,
                             count, err);
}

static int fill_peers(struct vtabi_link *link, struct base_buf *rows, size_t *count,
                      struct base_err *err)
{
    return fill_from_command(link, "gossipinfo", NULL, peer_columns, BASE_COUNT(peer_columns), rows,
                             count, err);
}

/* The module. */

static const struct listing listings[] = {
    {"ringlet_tables",
     "CREATE TABLE x(keyspace TEXT, name TEXT, partition_key TEXT, clustering TEXT, columns TEXT, "
     "id TEXT, "
     "row_estimate INTEGER, disk_bytes INTEGER, definition TEXT)",
     9, fill_tables},
    {"ringlet_metrics", "CREATE TABLE x(name TEXT, labels TEXT, value REAL)", 3, fill_metrics},
    {"ringlet_status",
     "CREATE TABLE x(datacenter TEXT, rack TEXT, address TEXT, status TEXT, state TEXT, load_bytes "
     "INTEGER, tokens INTEGER, "
     "owns REAL, host_id TEXT, epoch INTEGER, self INTEGER)",
     BASE_COUNT(status_columns), fill_status},
    {"ringlet_ring", "CREATE TABLE x(token INTEGER, address TEXT, datacenter TEXT)",
     BASE_COUNT(ring_columns), fill_ring},
    {"ringlet_peers",
     "CREATE TABLE x(address TEXT, datacenter TEXT, rack TEXT, host_id TEXT, alive INTEGER, state "
     "TEXT, generation INTEGER, "
     "heartbeat INTEGER, phi REAL, down_seconds INTEGER, epoch INTEGER, load_bytes INTEGER, "
     "latency_ms REAL, hint_count INTEGER, "
     "hints_bytes INTEGER)",
     BASE_COUNT(peer_columns), fill_peers},
};
/* The client data of a listing's module. It holds a reference to the host. */
struct listing_aux {
    struct vtabi_host *host;
    const struct listing *listing;
};

static void aux_free(void *arg)
{
    struct listing_aux *aux = arg;
    vtabi_host_release(aux->host);
    sqlite3_free(aux);
}

static int listing_connect(sqlite3 *db, void *arg, int argc, const char *const *argv,
                           sqlite3_vtab **out, char **message)
{
    const struct listing_aux *aux = arg;
    (void)argc;
    (void)argv;
    (void)message;
    int rc = sqlite3_declare_vtab(db, aux->listing->declaration);
    struct listing_table *table = rc == SQLITE_OK ? sqlite3_malloc64(sizeof *table) : NULL;
    if (!table)
        return rc == SQLITE_OK ? SQLITE_NOMEM : rc;
    *table = (struct listing_table){.host = aux->host, .listing = aux->listing};
    vtabi_host_acquire(table->host);
    *out = &table->base;
    return SQLITE_OK;
}

static int listing_disconnect(sqlite3_vtab *vtab)
{
    struct listing_table *table = (struct listing_table *)vtab;
    vtabi_host_release(table->host);
    sqlite3_free(table);
    return SQLITE_OK;
}

static int listing_best_index(sqlite3_vtab *vtab, sqlite3_index_info *info)
{
    (void)vtab;
    info->estimatedCost = 1000;
    info->estimatedRows = 100;
    return SQLITE_OK;
}

static int listing_open(sqlite3_vtab *vtab, sqlite3_vtab_cursor **out)
{
    struct listing_cursor *c = sqlite3_malloc64(sizeof *c);
    (void)vtab;
    if (!c)
        return SQLITE_NOMEM;
    *c = (struct listing_cursor){.row = 0};
    base_buf_init(&c->rows, VTABI_BUF_MAX);
    *out = &c->base;
    return SQLITE_OK;
}

static int listing_close(sqlite3_vtab_cursor *cursor)
{
    struct listing_cursor *c = (struct listing_cursor *)cursor;
    base_buf_fini(&c->rows);
    sqlite3_free(c);
    return SQLITE_OK;
}

static int listing_filter(sqlite3_vtab_cursor *cursor, int idx_num, const char *idx_str, int argc,
                          sqlite3_value **argv)
{
    struct listing_cursor *c = (struct listing_cursor *)cursor;
    struct listing_table *table = (struct listing_table *)cursor->pVtab;
    struct base_err err = {0};
    struct vtabi_link *link;
    (void)idx_num;
    (void)idx_str;
    (void)argc;
    (void)argv;
    base_buf_reset(&c->rows);
    c->count = c->row = c->at = 0;
    int rc = vtabi_host_open_default_link(table->host, false, &link, &err);
    if (rc == BASE_OK)
        rc = table->listing->fill(link, &c->rows, &c->count, &err);
    return vtabi_report_status(&table->base, rc, &err);
}

static int listing_next(sqlite3_vtab_cursor *cursor)
{
    struct listing_cursor *c = (struct listing_cursor *)cursor;
    const struct listing *listing = ((struct listing_table *)cursor->pVtab)->listing;
    struct base_reader reader = base_reader(base_slice(c->rows.data + c->at, c->rows.len - c->at));
    struct model_sql_value value;
    for (int i = 0; i < listing->column_count; i++)
        if (!get_cell(&reader, &value))
            break;
    c->at = c->rows.len - base_reader_left(&reader);
    c->row++;
    return SQLITE_OK;
}

static int listing_eof(sqlite3_vtab_cursor *cursor)
{
    struct listing_cursor *c = (struct listing_cursor *)cursor;
    return c->row >= c->count;
}

static int listing_column(sqlite3_vtab_cursor *cursor, sqlite3_context *context, int column)
{
    struct listing_cursor *c = (struct listing_cursor *)cursor;
    struct base_reader reader = base_reader(base_slice(c->rows.data + c->at, c->rows.len - c->at));
    struct model_sql_value value = {.kind = MODEL_SQL_NULL};
    for (int i = 0; i <= column; i++)
        if (!get_cell(&reader, &value))
            return SQLITE_OK;
    vtabi_set_result(context, &value);
    return SQLITE_OK;
}

static int listing_rowid(sqlite3_vtab_cursor *cursor, sqlite3_int64 *rowid)
{
    *rowid = (sqlite3_int64)((struct listing_cursor *)cursor)->row;
    return SQLITE_OK;
}

static const sqlite3_module listing_module = {
    .xConnect = listing_connect,
    .xBestIndex = listing_best_index,
    .xDisconnect = listing_disconnect,
    .xOpen = listing_open,
    .xClose = listing_close,
    .xFilter = listing_filter,
    .xNext = listing_next,
    .xEof = listing_eof,
    .xColumn = listing_column,
    .xRowid = listing_rowid,
};

int vtabi_eponymous_register(struct vtabi_host *host)
{
    for (size_t i = 0; i < BASE_COUNT(listings); i++) {
        struct listing_aux *aux = sqlite3_malloc64(sizeof *aux);
        if (!aux)
            return SQLITE_NOMEM;
        *aux = (struct listing_aux){host, &listings[i]};
        vtabi_host_acquire(host);
        BASE_TRY(
            sqlite3_create_module_v2(host->db, listings[i].name, &listing_module, aux, aux_free));
    }
    return SQLITE_OK;
}
