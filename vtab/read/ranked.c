/* Returns the rows of a scan in the order of an indexed column, through a ranking
 * (model/row/ranking.h). If the rows that SQLite wants do not fit into its memory, the table is
 * read once more and sorted in a temporary SQLite database. */
#include "vtab/read/cursor.h"

#include "model/row/ranking.h"
#include "model/schema/schema.h"
#include "vtab/sqlite/statement.h"

#define RANKING_BYTES_MAX ((size_t)8 << 20)
/* SQLite may discard rows by terms that the cursor does not know. Spare rows make it unlikely that
 * a second round is needed, which can conflict with writes. */
enum { SPARE_TIES = 32, ROWS_FOR_UNKNOWN_TERMS = 256 };

struct vtabi_ranked {
    struct model_order orders[VTABI_PLAN_ORDERS_MAX];
    struct model_ranking ranking;
    bool is_full;            /* the ranking has run out of its memory */
    sqlite3 *db;             /* the temporary database, or NULL */
    sqlite3_stmt *statement; /* inserts the rows there, and then selects them */
};

void vtabi_ranked_free(struct vtabi_ranked *r)
{
    model_ranking_fini(&r->ranking);
    sqlite3_finalize(r->statement);
    sqlite3_close(r->db);
    sqlite3_free(r);
}

/* Returns true if a filter may stand for a row value, as v <= ? does for (v, k) < (?, ?). */
static bool may_have_row_value(const struct vtabi_plan *plan)
{
    for (size_t i = 0; plan->order_count > 1 && i < plan->filter_count; i++)
        if (plan->filters[i].column == plan->orders[0].column &&
            plan->filters[i].op == (plan->orders[0].descending ? 'l' : 'g'))
            return true;
    return false;
}

enum vtabi_match vtabi_match_extreme_of_plan(const struct cursor *c)
{
    const struct vtabi_plan *plan = &c->plan;
    const struct model_column *column = c->binding->columns[plan->orders[0].column];
    if (!column || plan->omitted_count < 0)
        return VTABI_MATCH_NONE;
    const struct base_slice alias = vtabi_get_declaration(get_table(c), column)->written_name;
    return vtabi_match_aggregate(get_table(c)->host->db, plan->may_be_minimum ? "min" : "max",
                                 alias.len ? alias : column->name, get_table(c)->name,
                                 plan->omitted_count);
}

/* Returns true if the first row in the plan's order certainly decides the statement's result. */
static bool needs_only_extreme(const struct cursor *c)
{
    for (size_t i = 0; i < c->plan.filter_count; i++)
        if (c->filters[i].ignored)
            return false;
    return vtabi_match_extreme_of_plan(c) == VTABI_MATCH_CALLER;
}

/* Returns the number of rows that SQLite will probably take. */
static uint64_t estimate_wanted_rows(const struct cursor *c)
{
    struct vtabi_host *host = get_table(c)->host;
    bool may_filter;
    if (c->plan.limit)
        return c->expected_rows < UINT32_MAX && may_have_row_value(&c->plan)
                   ? 2 * c->expected_rows + SPARE_TIES
                   : c->expected_rows;
    if (vtabi_plan_get_history(host, &c->plan)->has_read_past_first_row ||
        !vtabi_may_stop_early(host->db, &may_filter))
        return UINT64_MAX;
    return may_filter ? ROWS_FOR_UNKNOWN_TERMS : 1;
}

int vtabi_ranked_open(struct cursor *c, struct base_err *err)
{
    const bool is_extreme = needs_only_extreme(c);
    if (c->plan.may_be_minimum && !is_extreme)
        return BASE_OK;
    struct vtabi_ranked *r = sqlite3_malloc64(sizeof *r);
    if (!r)
        return base_err_no_memory(err, NULL);
    *r = (struct vtabi_ranked){0};
    struct model_ranking_config config = {.table = c->binding->table,
                                          .orders = r->orders,
                                          .omits_nulls = is_extreme,
                                          .wanted = is_extreme ? 1 : estimate_wanted_rows(c),
                                          .bytes_max = RANKING_BYTES_MAX};
    for (size_t i = 0; i < c->plan.order_count; i++) {
        const struct model_column *column = c->binding->columns[c->plan.orders[i].column];
        if (column) /* a column that was dropped after planning is NULL in all rows */
            r->orders[config.order_count++] =
                (struct model_order){column->id, c->plan.orders[i].descending};
    }
    if (!config.order_count) {
        sqlite3_free(r);
        return BASE_OK;
    }
    for (size_t i = 0; i < c->plan.filter_count; i++)
        config.omits_nulls |=
            c->filters[i].column == c->plan.orders[0].column && !c->filters[i].ignored;
    model_ranking_init(&r->ranking, &config);
    c->ranked = r;
    c->expected_rows = UINT64_MAX;
    c->cmd.takes_batches = c->accepts_batches = false;
    return BASE_OK;
}

/* Converts the result of a call on the temporary database. */
static int check_sorter(int sqlite_rc, struct base_err *err)
{
    if (sqlite_rc == SQLITE_OK || sqlite_rc == SQLITE_ROW || sqlite_rc == SQLITE_DONE)
        return BASE_OK;
    if (sqlite_rc == SQLITE_NOMEM)
        return base_err_no_memory(err, "sort rows");
    return base_err_set(
        err, sqlite_rc == SQLITE_FULL ? BASE_E_NOSPACE : BASE_E_IO,
        "sort rows in a temporary file: %s; check SQLITE_TMPDIR, or use a smaller LIMIT",
        sqlite3_errstr(sqlite_rc));
}

static int prepare_in_sorter(struct vtabi_ranked *r, const char *sql, struct base_err *err)
{
    sqlite3_finalize(r->statement);
    return check_sorter(sqlite3_prepare_v2(r->db, sql, -1, &r->statement, NULL), err);
}

/* Adds a message to a failure of the ranking. */
static int check_ranking(int rc, struct base_err *err)
{
    if (rc != BASE_E_CONFLICT)
        return base_err_explain(err, rc, "sort rows");
    return base_err_set(err, rc,
                        "a write during the statement has changed the order of the rows that it "
                        "has read; run it again, or order by +column to read all rows at once");
}

static int add_to_sorter(struct vtabi_ranked *r, const struct model_live_row *row,
                         struct base_err *err)
{
    struct base_slice key;
    bool is_due;
    BASE_TRY(check_ranking(model_ranking_get_key(&r->ranking, row, &key, &is_due), err));
    if (!is_due)
        return BASE_OK;
    const struct base_slice parts[] = {key, row->pkey, row->static_row, row->ckey, row->row};
    for (size_t i = 0; i < BASE_COUNT(parts); i++)
        BASE_TRY(check_sorter(sqlite3_bind_blob64(r->statement, (int)i + 1, parts[i].data,
                                                  parts[i].len, SQLITE_STATIC),
                              err));
    sqlite3_step(r->statement);
    return check_sorter(sqlite3_reset(r->statement), err);
}

/* Reads c->cmd from its start, and passes the rows to the temporary database if there is one, and
 * otherwise to the ranking. */
static int read_rows(struct cursor *c, struct base_err *err)
{
    struct vtabi_ranked *r = c->ranked;
    struct model_live_row *row = &c->row.live;
    vtabi_cursor_rewind(c);
    for (uint64_t count = 0;; count++) {
        bool match;
        BASE_TRY(vtabi_cursor_read_row(c, row, err));
        if (!row->pkey.len)
            return BASE_OK;
        if (count == c->visited_rows_max)
            return vtabi_fail_missing_key(get_table(c), c->binding, &c->plan, err);
        BASE_TRY(vtabi_filters_match(c->filters, c->plan.filter_count, &c->row, &match, err));
        if (r->db) {
            BASE_TRY(match ? add_to_sorter(r, row, err) : BASE_OK);
            continue;
        }
        const int rc = model_ranking_add(&r->ranking, row, match);
        r->is_full = rc == BASE_E_LIMIT;
        if (rc != BASE_OK)
            return r->is_full ? BASE_OK : check_ranking(rc, err);
    }
}

static int fill_sorter(struct cursor *c, struct base_err *err)
{
    static const char setup[] =
        "PRAGMA journal_mode = OFF; BEGIN; CREATE TABLE t(rank, pkey, static, ckey, cells)";
    struct vtabi_ranked *r = c->ranked;
    model_top_clear(&r->ranking.top);
    c->cmd.rank = NULL;
    BASE_TRY(check_sorter(
        sqlite3_open_v2("", &r->db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX, NULL), err));
    BASE_TRY(check_sorter(sqlite3_exec(r->db, setup, NULL, NULL, NULL), err));
    BASE_TRY(prepare_in_sorter(r, "INSERT INTO t VALUES (?, ?, ?, ?, ?)", err));
    BASE_TRY(read_rows(c, err));
    return prepare_in_sorter(r, "SELECT pkey, static, ckey, cells FROM t ORDER BY rank", err);
}

static int take_from_sorter(struct vtabi_ranked *r, struct model_live_row *row,
                            struct base_err *err)
{
    struct base_slice *const parts[] = {&row->pkey, &row->static_row, &row->ckey, &row->row};
    const int sqlite_rc = sqlite3_step(r->statement);
    *row = (struct model_live_row){0};
    for (size_t i = 0; sqlite_rc == SQLITE_ROW && i < BASE_COUNT(parts); i++) {
        parts[i]->data = sqlite3_column_blob(r->statement, (int)i);
        parts[i]->len = (size_t)sqlite3_column_bytes(r->statement, (int)i);
    }
    return check_sorter(sqlite_rc, err);
}

int vtabi_ranked_next(struct cursor *c, struct base_err *err)
{
    struct vtabi_ranked *r = c->ranked;
    if (c->plan.may_be_minimum && c->visited_rows) {
        c->row.live = (struct model_live_row){0};
        return BASE_OK;
    }
    while (!r->db && !model_ranking_next(&r->ranking, &c->row.live)) {
        if (c->visited_rows)
            vtabi_plan_get_history(get_table(c)->host, &c->plan)->has_read_past_first_row = true;
        if (model_ranking_begin_round(&r->ranking, &c->cmd.rank) != BASE_OK)
            return base_err_no_memory(err, "sort rows");
        BASE_TRY(read_rows(c, err));
        if (r->is_full)
            BASE_TRY(fill_sorter(c, err));
        else
            model_ranking_end_round(&r->ranking);
    }
    vtabi_row_invalidate(&c->row);
    return r->db ? take_from_sorter(r, &c->row.live, err) : BASE_OK;
}
