/* The shell's .dump (dump.h).
 *
 * The shell prints no rows of a virtual table, and restores its definition by writing
 * sqlite_schema. Just before the dump's COMMIT, this file therefore appends statements that replace
 * each such row with a real CREATE, and fill the table. The database never changes, so a dump
 * without the extension is not affected. */
#include "vtab/backup/dump.h"

#include <math.h>
#include <stdio.h>

#include "base/c_locale.h"
#include "base/consistency.h"
#include "cql/auth/permission.h"
#include "cql/cql.h"
#include "cql/ddl/describe.h"
#include "model/row/cell_times.h"
#include "model/schema/outbox.h"
#include "model/sql/text/token.h"
#include "vtab/backup/instant.h"
#include "vtab/schema/mirror.h"
#include "vtab/sqlite/peek.h"

#define HEX "0123456789abcdef"
#define NEW_TRANSACTION "COMMIT;\nBEGIN TRANSACTION;"

struct dump {
    struct vtabi_host *host;
    const char *query; /* the shell's, for the name, type and text of the selected tables */
    bool is_data_only;
    struct vtabi_site *site;
    struct model_schema *schema;
    sqlite3_stmt *print;
    struct base_buf dumped_ids; /* array of struct base_uuid */
    char loss[512];             /* the message of the first loss, or empty */
    struct base_err *err;
};

/* Adds a line to the dump, and frees `line`, a result of sqlite3_mprintf(). */
static int print(struct dump *d, char *line)
{
    if (!line)
        return base_err_no_memory(d->err, NULL);
    sqlite3_bind_text(d->print, 1, line, -1, sqlite3_free);
    sqlite3_step(d->print);
    return sqlite3_reset(d->print) == SQLITE_OK ? BASE_OK
                                                : vtabi_convert_error(d->host->db, d->err);
}

/* The shell ignores any error of ours, so the user learns of it here and in the replay. */
static int report_loss(struct dump *d, const char *name, const char *cause)
{
    char text[sizeof d->loss];
    snprintf(text, sizeof text,
             "the dump lacks the rows of %.200s, because %.200s; use ringlet_backup()", name,
             cause);
    fprintf(stderr, "ringlet: %s\n", text);
    if (!d->loss[0])
        memcpy(d->loss, text, sizeof text);
    return BASE_OK;
}

/* What a dump cannot hold. */

/* Returns false unless all parts of an encoded row expire at `expires_s`. */
static bool expires_at(struct base_slice row, int64_t expires_s)
{
    struct model_row head;
    struct model_cell cell;
    const int64_t stored_s = expires_s == MODEL_EXPIRY_NEVER ? 0 : expires_s;
    if (!row.len || !model_row_decode(row, &head))
        return true;

    bool is_equal = !(head.flags & MODEL_ROW_LIVENESS) || (int64_t)head.expires_s == stored_s;
    for (struct model_cells it = model_cells_begin(&head); model_cells_next(&it, &cell) > 0;)
        is_equal &= !model_cell_is_live(&cell) || (int64_t)cell.local_s == stored_s;
    return is_equal;
}

/* Sets *cause if INSERT and one expiry for each row cannot restore the rows. */
static int examine_rows(struct dump *d, const struct model_table *table, const char **cause)
{
    struct model_read command = MODEL_READ_INIT;
    struct node_read *read = NULL;
    struct model_live_row row;
    command.table_id = table->id;
    command.slices = model_slices_all;
    BASE_AUTO_BUF(times, VTABI_BUF_MAX);

    int rc = node_read_open(d->site->session, table, &command, BASE_CL_ONE, &read, d->err);
    while (rc == BASE_OK && !*cause && (rc = node_read_next(read, &row, d->err)) == BASE_OK &&
           row.pkey.len) {
        int64_t expires_s, writetime_us;
        base_buf_reset(&times);
        if (!model_row_get_times(row.row, &expires_s, &writetime_us) ||
            model_cell_times_encode(table, &row, &times, NULL) != BASE_OK)
            *cause = "SQL cannot show one of its values, such as NaN";
        else if (!expires_at(row.row, expires_s) ||
                 !expires_at(row.static_row, MODEL_EXPIRY_NEVER) ||
                 (row.static_row.len && row.ckey.len && expires_s != MODEL_EXPIRY_NEVER))
            *cause = "parts of a row have their own expiry";
    }
    node_read_free(read);
    return rc;
}

/* The statements. */

/* Prints the calls that create the types of a table. With `is_whole`, they also create its
 * keyspace, the table and its indexes. */
static int print_cql(struct dump *d, const struct model_table *table, bool is_whole)
{
    BASE_AUTO_BUF(script, VTABI_BUF_MAX);
    if (!base_slice_equal(table->keyspace, BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE)))
        BASE_TRY(cql_describe_keyspace_script(model_schema_keyspace(d->schema, table->keyspace),
                                              &script));
    BASE_TRY(cql_describe_table_script(d->schema, table, &script));

    struct base_slice rest = base_buf_view(&script);
    for (size_t len; (len = cql_split(rest)); rest = base_slice(rest.data + len, rest.len - len)) {
        struct base_slice words = rest;
        const struct base_slice first = sql_next_token(&words);
        if (is_whole || sql_token_is(sql_next_token(&words), "type"))
            BASE_TRY(print(d, sqlite3_mprintf("SELECT ringlet_cql(%.*Q);",
                                              (int)(rest.data + len - first.data), first.data)));
    }
    return BASE_OK;
}

/* The replay may have loaded the row that the shell has inserted, so it loads the schema again. */
static int print_definition(struct dump *d, const struct vtabi_table *table, const char *sql)
{
    const struct model_table *found = table->binding->table;
    BASE_TRY(print(d, sqlite3_mprintf("PRAGMA writable_schema=ON;\nDELETE FROM sqlite_schema WHERE "
                                      "rowid = (SELECT max(rowid) FROM sqlite_schema WHERE name = "
                                      "%Q AND type = 'table');\nPRAGMA writable_schema=RESET;",
                                      table->name)));
    if (table->attached)
        BASE_TRY(print(d, sqlite3_mprintf("DROP TABLE IF EXISTS \"%w_columns\";", table->name)));
    BASE_TRY(print_cql(d, found, !table->is_owned));

    /* The text in the file lacks what other clients have changed. */
    char *arguments = table->is_owned ? vtabi_get_arguments(d->site->node, d->schema, found) : NULL;
    char *line = arguments && arguments[0]
                     ? sqlite3_mprintf("CREATE VIRTUAL TABLE \"%w\" USING ringlet(%s);",
                                       table->name, arguments)
                     : sqlite3_mprintf("%s;", sql);
    sqlite3_free(arguments);
    return print(d, line);
}

/* SQLite's quote() would end a text at a NUL, and the shell drops a CR before a line feed. */
static void put_value(sqlite3_stmt *row, int column, sqlite3_str *out)
{
    const int type = sqlite3_column_type(row, column);
    if (type == SQLITE_NULL || type == SQLITE_INTEGER) {
        sqlite3_str_appendf(out, type == SQLITE_NULL ? "NULL" : "%lld",
                            sqlite3_column_int64(row, column));
    } else if (type == SQLITE_FLOAT) {
        const double number = sqlite3_column_double(row, column);
        char text[40];
        base_format(text, sizeof text, "%.17g", number);
        sqlite3_str_appendf(out, "%s%s",
                            !isinf(number) ? text
                            : number < 0   ? "-9e999"
                                           : "9e999",
                            strpbrk(text, ".ei") ? "" : ".0");
    } else {
        const uint8_t *bytes = type == SQLITE_BLOB ? sqlite3_column_blob(row, column)
                                                   : sqlite3_column_text(row, column);
        sqlite3_str_appendall(out, type == SQLITE_BLOB ? "X'" : "'");
        for (int i = 0, len = sqlite3_column_bytes(row, column); bytes && i < len; i++)
            if (type == SQLITE_BLOB)
                sqlite3_str_append(out, (char[]){HEX[bytes[i] >> 4], HEX[bytes[i] & 15]}, 2);
            else if (bytes[i] == '\0' || bytes[i] == '\r')
                sqlite3_str_appendf(out, "'||char(%d)||'", bytes[i]);
            else
                sqlite3_str_appendchar(out, 1 + (bytes[i] == '\''), (char)bytes[i]);
        sqlite3_str_appendall(out, "'");
    }
}

/* Prints an INSERT for the current row, whose last column is its TTL. The row keeps the time at
 * which it expires. One whose time has passed by the replay lives for a second. */
static int print_row(struct dump *d, const struct vtabi_table *table, const char *columns,
                     sqlite3_stmt *row)
{
    const sqlite3_int64 ttl_s = sqlite3_column_int64(row, table->column_count);
    const bool has_ttl = ttl_s || table->binding->table->options.default_time_to_live_s;
    sqlite3_str *line = sqlite3_str_new(NULL);
    sqlite3_str_appendf(line, "INSERT INTO \"%w\"(%s%s) VALUES(", table->name, columns,
                        has_ttl ? ",ringlet_ttl" : "");

    for (int i = 0; i < table->column_count; i++) {
        sqlite3_str_appendall(line, i ? "," : "");
        put_value(row, i, line);
    }
    if (has_ttl)
        sqlite3_str_appendf(line, ttl_s ? ",max(1,%lld-unixepoch())" : ",0",
                            node_now_s(d->site->node) + ttl_s);
    sqlite3_str_appendall(line, ");");
    return print(d, sqlite3_str_finish(line));
}

static int print_rows(struct dump *d, const struct vtabi_table *table)
{
    sqlite3_stmt *row = NULL;
    char *columns = NULL;
    for (int i = 0; i < table->column_count && (columns || !i); i++)
        columns = sqlite3_mprintf("%z%s\"%.*w\"", columns, i ? "," : "",
                                  BASE_SLICE_ARG(sql_get_column_name(&table->declared[i])));

    int rc = columns
                 ? vtabi_prepare(d->host->db, &row, d->err,
                                 "SELECT %s, ringlet_ttl FROM main.\"%w\" WHERE \"%.*w\" = 1",
                                 columns, table->name, BASE_SLICE_ARG(table->allow_filtering_name))
                 : base_err_no_memory(d->err, NULL);
    while (rc == BASE_OK && sqlite3_step(row) == SQLITE_ROW)
        rc = print_row(d, table, columns, row);
    sqlite3_free(columns);
    return vtabi_finalize(d->host->db, row, rc, d->err);
}

/* The tables. */

static bool is_dumped(const struct dump *d, struct base_uuid id)
{
    return d->dumped_ids.len && memmem(d->dumped_ids.data, d->dumped_ids.len, &id, sizeof id);
}

/* A view, or a second definition of a table, is restored as it is without the extension. */
static int dump_table(struct dump *d, struct vtabi_table *table, const char *sql)
{
    const char *cause = NULL;
    if (table->node_spec.len)
        return report_loss(d, table->name, "they are in another store or a cluster");
    if (vtabi_table_bind(table, NULL) != BASE_OK)
        return report_loss(d, table->name, "it cannot be read");

    const struct model_table *found = table->binding->table,
                             *whole = model_schema_table_by_id(d->schema, found->id);
    if (found->view || is_dumped(d, found->id))
        return BASE_OK;
    base_buf_add(&d->dumped_ids, &found->id, sizeof found->id);

    if (!whole || table->binding->has_undeclared || table->binding->has_unusable_constraints)
        cause = "its definition is out of date";
    else if (model_table_get_outbox(d->schema, whole))
        cause = "it is pushed";
    else
        BASE_TRY(examine_rows(d, found, &cause));
    if (cause)
        return report_loss(d, table->name, cause);
    if (d->is_data_only)
        return print_rows(d, table);

    /* Counters need a transaction of their own. */
    BASE_TRY(print_definition(d, table, sql));
    if (model_table_has_counters(found))
        BASE_TRY(print(d, sqlite3_mprintf(NEW_TRANSACTION)));
    for (size_t i = 0; i < whole->view_count; i++)
        BASE_TRY(print_cql(d, whole->views[i], true));
    BASE_TRY(print_rows(d, table));
    return model_table_has_counters(found) ? print(d, sqlite3_mprintf(NEW_TRANSACTION)) : BASE_OK;
}

/* Dumps the selected tables that own their CQL tables, or else the others. */
static int dump_tables(struct dump *d, bool is_owned)
{
    sqlite3_stmt *row;
    int rc = vtabi_prepare(d->host->db, &row, d->err, "%s", d->query);
    while (rc == BASE_OK && sqlite3_step(row) == SQLITE_ROW) {
        struct vtabi_table *table =
            vtabi_table_find(d->host, "main", (const char *)sqlite3_column_text(row, 0));
        if (table && table->is_owned == is_owned)
            rc = dump_table(d, table, (const char *)sqlite3_column_text(row, 2));
    }
    return vtabi_finalize(d->host->db, row, rc, d->err);
}

/* The store beside the file may also have tables that only CQL knows. */
static int report_undefined(struct dump *d)
{
    for (size_t i = 0; i < d->schema->table_count; i++) {
        const struct model_table *table = d->schema->tables_by_id[i];
        if (table->view || is_dumped(d, table->id) || cql_keyspace_is_system(table->keyspace))
            continue;

        char name[2 * MODEL_NAME_LEN_MAX + 2];
        bool is_empty = false;
        snprintf(name, sizeof name, "%.*s.%.*s", BASE_SLICE_ARG(table->keyspace),
                 BASE_SLICE_ARG(table->name));
        BASE_TRY(node_test_table_empty(d->site->node, table, &is_empty, d->err));
        BASE_TRY(is_empty ? print_cql(d, table, true)
                          : report_loss(d, name, "the database has no definition of it"));
    }
    return BASE_OK;
}

static int dump_store(struct dump *d)
{
    BASE_TRY(vtabi_exec(d->host->db, d->err, "PRAGMA main.table_list")); /* connects the tables */
    BASE_TRY(dump_tables(d, true));
    BASE_TRY(dump_tables(d, false));

    const bool is_whole = !d->is_data_only && strstr(d->query, "WHERE (true)");
    return is_whole && vtabi_is_own_directory(d->site, "main") ? report_undefined(d) : BASE_OK;
}

/* Returns the site of an embedded store that exists, or NULL. */
static struct vtabi_site *open_store(struct vtabi_host *host)
{
    struct vtabi_site *site;
    return (host->default_site ? !host->default_site->location
                               : host->sites || vtabi_get_path(host->db, "main")) &&
                   vtabi_host_open_default_site(host, false, &site, NULL) == BASE_OK &&
                   vtabi_site_can(site, VTABI_OWN_TABLES)
               ? site
               : NULL;
}

static void finish_dump(struct vtabi_host *host, const char *query, bool is_data_only)
{
    struct base_err err = {0};
    struct dump d = {host, query, is_data_only, open_store(host), .err = &err};
    if (!d.site || vtabi_prepare(host->db, &d.print, NULL, "SELECT shell_putsnl(?)") != BASE_OK)
        return;

    d.schema = node_schema(d.site->node);
    base_buf_init(&d.dumped_ids, VTABI_BUF_MAX);
    const int rc = dump_store(&d);
    if (rc != BASE_OK)
        report_loss(&d, "some partitioned tables", base_err_message(&err, rc));
    if (d.loss[0])
        (void)!print(&d, sqlite3_mprintf("SELECT * FROM \"%w\";", d.loss));

    base_buf_fini(&d.dumped_ids);
    model_schema_release(d.schema);
    sqlite3_finalize(d.print);
}

/* Takes the transaction's snapshots of the file and the store, between two commits if it can. */
static void take_snapshots(struct vtabi_host *host)
{
    sqlite3 *db = host->db, *gate = NULL;
    sqlite3_stmt *list = NULL;
    const char *path = vtabi_get_path(db, "main");
    if (!path || !open_store(host))
        return;

    /* Preparing the pragma connects the tables, and keeps no snapshot. */
    (void)!vtabi_prepare(db, &list, NULL, "PRAGMA main.table_list");
    sqlite3_finalize(list);
    if (sqlite3_txn_state(db, "main") == SQLITE_TXN_NONE &&
        vtabi_open_private(path, &gate, NULL) == BASE_OK &&
        vtabi_pragma_contains(gate, "main", "journal_mode", 0, "wal"))
        (void)!vtabi_exec(gate, NULL, "BEGIN IMMEDIATE");

    const struct vtabi_table *table = host->tables;
    while (table && (table->node_spec.len || strcmp(table->schema, "main") != 0))
        table = table->next;
    if (table)
        (void)!vtabi_exec(db, NULL,
                          "SELECT (SELECT 1 FROM main.sqlite_master), (SELECT 1 FROM main.\"%w\" "
                          "WHERE \"%.*w\" = 1)",
                          table->name, BASE_SLICE_ARG(table->allow_filtering_name));
    sqlite3_close(gate);
}

/* Follows the statements of a dump. The shell has one thread, and runs one dump at a time. */
static void follow_shell(void *db, const char *sql, sqlite3_uint64 elapsed_ns)
{
    static enum { IDLE, HAS_SAVEPOINT, HAS_BEGUN, HAS_SCHEMA, FINISHING } state;
    static char *query;
    (void)elapsed_ns;

    if (state == IDLE || state == HAS_SAVEPOINT) {
        const bool begins = state == HAS_SAVEPOINT && strcmp(sql, "PRAGMA writable_schema=ON") == 0;
        state = begins ? HAS_BEGUN : strcmp(sql, "SAVEPOINT dump;") == 0 ? HAS_SAVEPOINT : IDLE;
        if (begins)
            take_snapshots(vtabi_host_find(db));
    } else if (!query && sqlite3_strglob("SELECT name, type, sql FROM sqlite_*", sql) == 0) {
        query = sqlite3_mprintf("%s", sql);
    } else if (state == HAS_BEGUN && sqlite3_strglob("SELECT sql FROM sqlite_*", sql) == 0) {
        state = HAS_SCHEMA;
    } else if (state != FINISHING && strcmp(sql, "PRAGMA writable_schema=OFF;") == 0) {
        const bool is_data_only = state != HAS_SCHEMA;
        state = FINISHING;
        if (query)
            finish_dump(vtabi_host_find(db), query, is_data_only);
        sqlite3_free(query);
        query = NULL;
        state = IDLE;
    }
}

/* The list of collations is short, which spares other programs that of the functions. */
void vtabi_watch_dumps(sqlite3 *db)
{
    if (sqlite3_api->profile && vtabi_pragma_contains(db, "main", "collation_list", 1, "uint") &&
        vtabi_pragma_contains(db, "main", "function_list", 0, "shell_putsnl"))
        sqlite3_profile(db, follow_shell, db);
}
