/* The virtual table module that all table-valued functions share (struct vtabi_table_function). */
#include "vtab/connection/txn.h"
#include "vtab/functions/functions.h"
#include "vtab/plan/cost.h"

/* SQLite honours `omit` only for this many constraints, of which those of the WHERE clause come
 * first. It evaluates a later argument again and compares it with its hidden column, so a NULL or a
 * random value there would silently reject every row. */
enum { OMITTED_CONSTRAINTS_MAX = 16 };

struct function_table {
    sqlite3_vtab base; /* must be first */
    /* SQLite keeps the module's registration, and thus the host, until it disconnects the table. */
    struct vtabi_host *host;
    const struct vtabi_table_function *function;
};

struct vtabi_registration *vtabi_registration_new(struct vtabi_host *host, const void *function)
{
    struct vtabi_registration *registration = sqlite3_malloc64(sizeof *registration);
    if (registration) {
        *registration = (struct vtabi_registration){.host = host, .function = function};
        vtabi_host_acquire(host);
    }
    return registration;
}

void vtabi_registration_free(void *arg)
{
    struct vtabi_registration *registration = arg;
    if (registration->state)
        registration->free_state(registration->state);
    vtabi_host_release(registration->host);
    sqlite3_free(registration);
}

static int declare_columns(sqlite3 *db, const struct vtabi_table_function *function)
{
    sqlite3_str *text = sqlite3_str_new(db);
    sqlite3_str_appendf(text, "CREATE TABLE x(%s", function->columns);
    for (int i = 1; i <= function->numbered_count; i++)
        sqlite3_str_appendf(text, ", v%d HIDDEN", i);
    sqlite3_str_appendall(text, ")");
    char *sql = sqlite3_str_finish(text);
    const int rc = sql ? sqlite3_declare_vtab(db, sql) : SQLITE_NOMEM;
    sqlite3_free(sql);
    return rc;
}

static int connect_table(sqlite3 *db, void *arg, int argc, const char *const *argv,
                         sqlite3_vtab **out, char **message)
{
    const struct vtabi_registration *registration = arg;
    const struct vtabi_table_function *function = registration->function;
    (void)argc, (void)argv, (void)message;
    BASE_TRY(declare_columns(db, function));
    if (!function->allows_stored_sql) /* untrusted views must not query a cluster */
        BASE_TRY(sqlite3_vtab_config(db, SQLITE_VTAB_DIRECTONLY));
    struct function_table *table = sqlite3_malloc64(sizeof *table);
    if (!table)
        return SQLITE_NOMEM;
    *table = (struct function_table){.host = registration->host, .function = function};
    *out = &table->base;
    return SQLITE_OK;
}

static int disconnect_table(sqlite3_vtab *vtab)
{
    sqlite3_free(vtab);
    return SQLITE_OK;
}

static int refuse_argument(sqlite3_vtab *vtab, const struct vtabi_table_function *function)
{
    struct base_err err = {0};
    base_err_set(&err, BASE_E_INVALID,
                 "%s: SQLite supports at most %d arguments and conditions on its columns together: "
                 "%sapply the conditions outside a MATERIALIZED common table expression",
                 function->name, OMITTED_CONSTRAINTS_MAX,
                 function->numbered_count ? "use ringlet_cql for more values, or " : "");
    return vtabi_report_status(vtab, err.code, &err);
}

/* Implements xBestIndex. A plan is accepted only if all arguments are usable. xFilter receives
 * their values in column order, and idxNum has a bit for each argument that is skipped. */
static int choose_plan(sqlite3_vtab *vtab, sqlite3_index_info *info)
{
    const struct vtabi_table_function *function = ((struct function_table *)vtab)->function;
    struct sqlite3_index_constraint_usage *usages[VTABI_ARGUMENTS_MAX] = {0};

    if (function->plan_order)
        BASE_TRY(function->plan_order(vtab, info));

    for (int i = 0; i < info->nConstraint; i++) {
        const struct sqlite3_index_constraint *c = &info->aConstraint[i];
        if (c->iColumn < function->result_count || c->op != SQLITE_INDEX_CONSTRAINT_EQ)
            continue;
        if (!c->usable)
            return SQLITE_CONSTRAINT;
        if (i >= OMITTED_CONSTRAINTS_MAX)
            return refuse_argument(vtab, function);
        usages[c->iColumn - function->result_count] = &info->aConstraintUsage[i];
    }

    /* A call that lacks the first argument must not fail, because SQLite also makes it for each
     * operand of an OR, without the arguments. The plan is therefore merely too expensive, and
     * xFilter reports the error. */
    if (function->argument_count && !usages[0]) {
        info->estimatedCost = VTABI_COST_WITHOUT_ARGUMENT;
        return SQLITE_OK;
    }

    for (int i = 0, count = 0; i < function->argument_count; i++) {
        if (usages[i])
            *usages[i] = (struct sqlite3_index_constraint_usage){.argvIndex = ++count, .omit = 1};
        else if (function->numbered_count)
            break;
        else
            info->idxNum |= 1 << i;
    }

    info->estimatedCost = function->estimated_cost;
    info->estimatedRows = function->estimated_rows;
    return SQLITE_OK;
}

static int take_hold(struct vtabi_site *site, const struct model_table *table,
                     struct vtabi_function_hold *out, struct base_err *err)
{
    BASE_TRY(vtabi_txn_hold_snapshot(site, table, &out->snapshot, err));
    out->site = site;
    site->cursor_count++;
    return BASE_OK;
}

static void release_hold(struct vtabi_function_hold hold)
{
    if (!hold.site)
        return;

    node_session_release_snapshot(hold.site->session, hold.snapshot);
    hold.site->cursor_count--;
}

int vtabi_function_cursor_hold_snapshot(struct vtabi_function_cursor *c,
                                        const struct model_table *table, struct base_err *err)
{
    return take_hold(c->site, table, &c->hold, err);
}

static int open_cursor(sqlite3_vtab *vtab, sqlite3_vtab_cursor **out)
{
    const struct function_table *table = (struct function_table *)vtab;
    const struct vtabi_table_function *function = table->function;
    struct base_err err = {0};
    if (!function->allows_stored_sql)
        BASE_TRY(vtabi_report_status(
            vtab, vtabi_check_caller(table->host->db, function->name, &err), &err));
    struct vtabi_function_cursor *c = sqlite3_malloc64(function->cursor_size);
    if (!c)
        return SQLITE_NOMEM;
    memset(c, 0, function->cursor_size);

    /* In a correlated subquery, SQLite closes the previous cursor before this one starts. A failure
     * to open the site is reported then. */
    struct vtabi_site *site;
    if (function->holds_snapshot &&
        vtabi_host_open_default_site(table->host, false, &site, &err) == BASE_OK &&
        take_hold(site, NULL, &c->hold, &err) != BASE_OK) {
        sqlite3_free(c);
        return SQLITE_NOMEM;
    }

    c->host = table->host;
    c->function = function;
    base_buf_init(&c->scratch, VTABI_BUF_MAX);
    *out = &c->base;
    return SQLITE_OK;
}

int vtabi_function_cursor_open_site(struct vtabi_function_cursor *c, bool create,
                                    struct base_err *err)
{
    struct vtabi_site *site;
    BASE_ASSERT(!c->site);
    BASE_TRY(vtabi_host_open_default_site(c->host, create, &site, err));
    c->site = site;
    site->cursor_count++;
    return BASE_OK;
}

/* Restores the state that the cursor had when it was opened. */
static void reset_cursor(struct vtabi_function_cursor *c)
{
    if (c->function->stop)
        c->function->stop(c);
    memset(c + 1, 0, c->function->cursor_size - sizeof *c);
    if (c->site) {
        BASE_ASSERT(c->site->cursor_count > 0);
        c->site->cursor_count--;
    }
    for (int i = 0; i < c->function->argument_count; i++)
        sqlite3_value_free(c->arguments[i]);
    base_buf_reset(&c->scratch);
    *c = (struct vtabi_function_cursor){
        .base = c->base, .host = c->host, .function = c->function, .scratch = c->scratch};
}

static int close_cursor(sqlite3_vtab_cursor *cursor)
{
    struct vtabi_function_cursor *c = (struct vtabi_function_cursor *)cursor;
    const struct vtabi_function_hold hold = c->hold;
    reset_cursor(c);
    release_hold(hold);
    base_buf_fini(&c->scratch);
    sqlite3_free(c);
    return SQLITE_OK;
}

static int start_scan(sqlite3_vtab_cursor *cursor, int skipped, const char *idx_str, int argc,
                      sqlite3_value **argv)
{
    struct vtabi_function_cursor *c = (struct vtabi_function_cursor *)cursor;
    struct base_err err = {0};
    const struct vtabi_function_hold previous = c->hold;
    int rc = BASE_OK;
    (void)idx_str;

    reset_cursor(c);
    for (int i = 0, at = 0; rc == BASE_OK && at < argc; i++) {
        if (!(skipped & 1) && !(c->arguments[i] = sqlite3_value_dup(argv[at++])))
            rc = base_err_no_memory(&err, NULL);
        skipped >>= 1;
    }
    if (rc == BASE_OK && !c->function->allows_restricted)
        rc = vtabi_check_admin(c->host, c->function->name, &err);
    if (rc == BASE_OK)
        rc = c->function->start(c, argc, argv, &err);
    release_hold(previous);

    BASE_TRY(vtabi_report_status(cursor->pVtab, rc, &err));
    return vtabi_report_status(cursor->pVtab, c->function->next(c, &err), &err);
}

static int advance_cursor(sqlite3_vtab_cursor *cursor)
{
    struct vtabi_function_cursor *c = (struct vtabi_function_cursor *)cursor;
    struct base_err err;
    base_err_clear(&err);
    c->rowid++;
    return vtabi_report_status(cursor->pVtab, c->function->next(c, &err), &err);
}

static int is_at_end(sqlite3_vtab_cursor *cursor)
{
    return !((struct vtabi_function_cursor *)cursor)->has_row;
}

static int get_column(sqlite3_vtab_cursor *cursor, sqlite3_context *context, int column)
{
    struct vtabi_function_cursor *c = (struct vtabi_function_cursor *)cursor;
    const int argument = column - c->function->result_count;
    if (argument < 0)
        return c->function->get_column(c, context, column);
    if (c->arguments[argument])
        sqlite3_result_value(context, c->arguments[argument]);
    return SQLITE_OK;
}

static int get_rowid(sqlite3_vtab_cursor *cursor, sqlite3_int64 *rowid)
{
    *rowid = ((struct vtabi_function_cursor *)cursor)->rowid;
    return SQLITE_OK;
}

int vtabi_table_function_register(struct vtabi_host *host,
                                  const struct vtabi_table_function *function)
{
    static const sqlite3_module module = {
        .xConnect = connect_table,
        .xBestIndex = choose_plan,
        .xDisconnect = disconnect_table,
        .xOpen = open_cursor,
        .xClose = close_cursor,
        .xFilter = start_scan,
        .xNext = advance_cursor,
        .xEof = is_at_end,
        .xColumn = get_column,
        .xRowid = get_rowid,
    };

    BASE_ASSERT(function->argument_count <= VTABI_ARGUMENTS_MAX);
    struct vtabi_registration *registration = vtabi_registration_new(host, function);
    if (!registration)
        return SQLITE_NOMEM;
    return sqlite3_create_module_v2(host->db, function->name, &module, registration,
                                    vtabi_registration_free);
}
