/* Returns the rows of a scan in the order of an indexed column or of a distance, through a ranking
 * (model/row/ranking.h). If the rows that SQLite wants do not fit into its memory, the table is
 * read once more and sorted in a temporary SQLite database. */
#include "vtab/search/search.h"

#include "base/checksum.h"
#include "model/row/ranking.h"
#include "model/type/key.h"
#include "vtab/sqlite/statement.h"

#define RANKING_BYTES_MAX ((size_t)8 << 20)
/* SQLite may discard rows by terms that the cursor does not know. Spare rows make it unlikely that
 * a second round is needed, which can conflict with writes. */
enum { SPARE_TIES = 32, ROWS_FOR_UNKNOWN_TERMS = 256, SPARE_ROWS = 16, UNTRIED_ROWS = 512 };

/* An index lookup is sampled up to SAMPLE_ROWS. A probe of the order is PROBE_GROWTH times as long
 * as the result. The lookup must have BLIND_GAIN times its rows, or KNOWN_GAIN times once matches
 * have been found among the first rows. */
enum { SAMPLE_ROWS = 64, PROBE_GROWTH = 4, BLIND_GAIN = 16, KNOWN_GAIN = 4 };

/* The virtual table through which the temporary database reads the rows, in its first step. */
struct input_table {
    sqlite3_vtab base;          /* must be first */
    sqlite3_vtab_cursor cursor; /* the table is scanned only once */
    struct cursor *source;
    int rc; /* of the last read, which `err` describes */
    struct base_err *err;
};

struct vtabi_ranked {
    struct model_order orders[VTABI_PLAN_ORDERS_MAX];
    struct model_ranking ranking;
    bool is_full;            /* the ranking has run out of its memory */
    sqlite3 *db;             /* the temporary database, or NULL */
    sqlite3_stmt *statement; /* selects the rows there in order */
    uint64_t read_count;     /* rows that the current read has yielded */
    int64_t last_token;      /* of the last of these rows */
    /* The sorter's current input, or empty at the end: a sort key, the parts of its row, and their
     * 32-bit lengths. No sort key is a prefix of another, so records sort like their keys. */
    struct base_buf record;
    struct input_table input;
};

void vtabi_ranked_stop(struct cursor *c)
{
    struct vtabi_ranked *r = c->ranked;
    c->reader->stop(c);
    c->ranked = NULL;
    if (!r)
        return;

    model_ranking_fini(&r->ranking);
    sqlite3_finalize(r->statement);
    sqlite3_close(r->db);
    base_buf_fini(&r->record);
    sqlite3_free(r);
}

void vtabi_ranked_rewind(struct vtabi_ranked *r)
{
    r->ranking.next = 0;
    sqlite3_reset(r->statement);
}

void vtabi_ranked_peek(const struct vtabi_ranked *r, node_peek_fn *visit, void *ctx)
{
    for (size_t i = r->ranking.next; i < r->ranking.top.count; i++) {
        const struct model_live_row *row = &r->ranking.top.entries[i]->row;
        if (row->pkey.len && !visit(ctx, row))
            return;
    }
}

bool vtabi_ranked_is_approximate(const struct vtabi_ranked *r)
{
    return !r->db && !r->ranking.is_complete && r->ranking.limit.count &&
           model_order_is_approximate(&r->ranking.limit.order);
}

bool vtabi_ranked_may_have_missed(const struct vtabi_ranked *r)
{
    return r->ranking.has_skipped || vtabi_ranked_is_approximate(r);
}

/* Returns true if a filter may stand for a row value, as v <= ? does for (v, k) < (?, ?). */
static bool may_have_row_value(const struct vtabi_plan *plan)
{
    for (size_t i = 0; plan->order_count > 1 && i < plan->filter_count; i++)
        if (plan->filters[i].column == plan->orders[0].column &&
            plan->filters[i].op == (plan->orders[0].descending ? VTABI_OP_LE : VTABI_OP_GE))
            return true;
    return false;
}

enum vtabi_match vtabi_match_extreme_of_plan(const struct cursor *c)
{
    const struct vtabi_plan *plan = &c->plan;
    const struct model_column *column = c->binding->columns[plan->orders[0].column];
    struct vtabi_host *host = c->table->host;
    struct vtabi_plan_history history = *vtabi_plan_get_history(host, plan);
    if (!column || plan->exact_count < 0 || history.extreme == VTABI_EXTREME_NOT)
        return VTABI_MATCH_NONE;
    if (history.extreme == VTABI_EXTREME_ONLY)
        return VTABI_MATCH_CALLER;

    const struct base_slice alias = vtabi_get_declaration(c->table, column)->written_name;
    const char *function = plan->may_be_minimum ? "min" : "max";
    enum vtabi_match match = vtabi_match_aggregate(
        host->db, function, alias.len ? alias : column->name, c->table->name, plan->exact_count);

    /* An application's function may need every row. A statement keeps the function with which it
     * was compiled, so one check holds for the life of the plan. */
    if (match != VTABI_MATCH_NONE && !vtabi_is_builtin_extreme(host->db, plan->may_be_minimum))
        match = VTABI_MATCH_NONE;

    /* A doubt may pass with the other statements, but the check costs more than most lookups. */
    if (match != VTABI_MATCH_SOME || !plan->is_full_scan)
        history.extreme = match == VTABI_MATCH_CALLER ? VTABI_EXTREME_ONLY : VTABI_EXTREME_NOT;
    *vtabi_plan_get_history(host, plan) = history;
    return match;
}

bool vtabi_needs_only_extreme(const struct cursor *c)
{
    for (size_t i = 0; i < c->plan.filter_count; i++)
        if (c->filters->all[i].ignored)
            return false;
    return vtabi_match_extreme_of_plan(c) == VTABI_MATCH_CALLER;
}

/* Returns true if another connection can move a row within the order between two rounds. */
static bool may_rows_move(const struct cursor *c)
{
    for (size_t i = 0; !c->route.has_snapshot && i < c->plan.order_count; i++) {
        const struct model_column *column = c->binding->columns[c->plan.orders[i].column];
        if (column && !model_column_is_key(column))
            return true;
    }
    return false;
}

/* Returns the size of the first round for a LIMIT that only the text shows. */
static uint64_t guess_wanted_rows(const struct cursor *c)
{
    const struct vtabi_plan *plan = &c->plan;
    const struct vtabi_limit_guess guess = vtabi_guess_limit(c->table->host->db, c->table->name);
    const bool may_filter =
        get_history(c)->has_read_past_first_row ||
        guess.condition_count > plan->filter_count + plan->has_allow_filtering + plan->consistency;
    if (!guess.rows)
        return UINT64_MAX;
    if (!may_rows_move(c))
        return (may_filter ? PROBE_GROWTH : 1) * guess.rows + guess.rows / 2 + SPARE_ROWS;

    /* A second round could fail, so all rows are read at once if it is likely. Otherwise the margin
     * is wide until an execution has shown how many rows lack a partner in the join. */
    const uint64_t taken = get_history(c)->taken_rows;
    const uint64_t rows = 2 * (taken > guess.rows ? taken : guess.rows) + SPARE_ROWS;
    if (may_filter || rows > MODEL_RANK_COUNT_MAX)
        return UINT64_MAX;
    return taken || rows > UNTRIED_ROWS ? rows : UNTRIED_ROWS;
}

/* Returns the number of rows that SQLite will probably take. */
static uint64_t estimate_wanted_rows(const struct cursor *c)
{
    struct vtabi_host *host = c->table->host;
    bool may_filter;
    if (c->search)
        return c->limit.expected_rows;
    if (c->plan.limit)
        return c->limit.expected_rows < UINT32_MAX && may_have_row_value(&c->plan)
                   ? 2 * c->limit.expected_rows + SPARE_TIES
                   : c->limit.expected_rows;

    if (c->plan.guesses_limit) {
        if (c->execution.filter_calls == 1 || !get_history(c)->guessed_rows)
            get_history(c)->guessed_rows = guess_wanted_rows(c);
        return get_history(c)->guessed_rows;
    }

    if (get_history(c)->has_read_past_first_row || !vtabi_may_stop_early(host->db, &may_filter))
        return UINT64_MAX;
    return may_filter ? ROWS_FOR_UNKNOWN_TERMS : 1;
}

/* Returns true if an index serves a filter on another column than that of the order. */
static bool has_other_lookup(const struct cursor *c)
{
    const struct model_column *column = c->binding->columns[c->plan.orders[0].column];
    for (size_t i = 0; column && !c->plan.is_search && i < c->cmd.filter_count; i++)
        if (c->cmd.filters[i].column != column->id)
            return true;
    return false;
}

int vtabi_ranked_open(struct cursor *c, const struct model_nearest *nearest, struct base_err *err)
{
    const bool is_extreme = !nearest && vtabi_needs_only_extreme(c);
    if (c->plan.may_be_minimum && !is_extreme)
        return BASE_OK;

    struct vtabi_ranked *r = sqlite3_malloc64(sizeof *r);
    if (!r)
        return base_err_no_memory(err, NULL);
    *r = (struct vtabi_ranked){0};

    /* Where the method can vary between executions, ties must not, or OFFSET would repeat rows. */
    const bool may_vary = !is_extreme && (c->plan.guesses_limit || has_other_lookup(c));
    struct model_ranking_config config = {.table = c->binding->table,
                                          .orders = r->orders,
                                          .omits_nulls = is_extreme,
                                          .orders_ties = nearest || may_vary,
                                          .skips_inserted =
                                              c->plan.guesses_limit && !may_rows_move(c),
                                          .wanted = is_extreme ? 1 : estimate_wanted_rows(c),
                                          .bytes_max = RANKING_BYTES_MAX};
    for (size_t i = 0; i < c->plan.order_count; i++) {
        const struct model_column *column = c->binding->columns[c->plan.orders[i].column];
        if (column) /* a column that was dropped after planning is NULL in all rows */
            r->orders[config.order_count++] = (struct model_order){
                .column = column->id, .descending = c->plan.orders[i].descending};
    }

    if (!config.order_count) {
        sqlite3_free(r);
        return BASE_OK;
    }

    for (size_t i = 0; i < c->plan.filter_count; i++)
        config.omits_nulls |=
            c->filters->all[i].column == c->plan.orders[0].column && !c->filters->all[i].ignored;
    r->orders[0].nearest = nearest;

    model_ranking_init(&r->ranking, &config);
    base_buf_init(&r->record, INT32_MAX);
    c->ranked = r;
    c->limit.expected_rows = UINT64_MAX;
    c->cmd.takes_batches = c->run.accepts_batches = false;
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

/* Adds a message to a failure of the ranking. */
static int check_ranking(const struct cursor *c, int rc, struct base_err *err)
{
    if (rc != BASE_E_CONFLICT)
        return base_err_explain(err, rc, "sort rows");
    if (c->search)
        return base_err_set(err, rc,
                            "a write during the search has changed the order of the rows that it "
                            "has read; run it again");
    return base_err_set(err, rc,
                        "a write during the statement has changed the order of the rows that it "
                        "has read; run it again, or order by +column to read all rows at once");
}

static void rewind_read(struct cursor *c)
{
    c->reader->stop(c);
    c->ranked->read_count = 0;
}

/* Sets c->row to the next row of c->cmd, and *match to whether it passes the filters. */
static int read_row(struct cursor *c, bool *match, struct base_err *err)
{
    *match = false;
    BASE_TRY(c->reader->fetch(c, err));
    if (!c->row.live.pkey.len)
        return BASE_OK;
    if (c->ranked->read_count++ == c->run.visited_rows_max)
        return vtabi_fail_missing_key(c->table, c->binding, &c->plan, err);
    *match = true;
    if (!c->plan.filter_count)
        return BASE_OK;
    return vtabi_filters_match(c->filters->all, c->plan.filter_count, &c->row, match, err);
}

/* Reads c->cmd from its start, and passes the rows to the ranking until that is full or
 * `rows_max` have been read. */
static int read_round(struct cursor *c, uint64_t rows_max, struct base_err *err)
{
    struct vtabi_ranked *r = c->ranked;
    rewind_read(c);
    r->is_full = false;
    model_top_clear(&r->ranking.top);
    while (r->read_count < rows_max) {
        bool match;
        BASE_TRY(read_row(c, &match, err));
        if (!c->row.live.pkey.len)
            return BASE_OK;

        r->last_token = model_token_get(c->row.live.pkey.data);
        const int rc = model_ranking_add(&r->ranking, &c->row.live, match);
        r->is_full = rc == BASE_E_LIMIT;
        if (rc != BASE_OK)
            return r->is_full ? BASE_OK : check_ranking(c, rc, err);
    }
    return BASE_OK;
}

/* Over cassandra://, a search that returns too few rows may have missed others
 * (features/driver/nearest.c). Such a round is read again without its limit. */
static int complete_round(struct cursor *c, struct base_err *err)
{
    struct model_top *top = &c->ranked->ranking.top;
    if (c->ranked->is_full || top->count == top->count_max || !c->cmd.rank ||
        !model_order_is_approximate(&c->cmd.rank->order) ||
        vtabi_site_can(c->site, VTABI_RANK_ROWS))
        return BASE_OK;
    c->cmd.rank = NULL;
    return read_round(c, UINT64_MAX, err);
}

/* An order beside a lookup in another index. A rare value is best looked up and sorted, whereas a
 * common one is usually among the first rows in the order. Each attempt replaces the rows of the
 * previous one, so those of a round still come from a single read. */

bool vtabi_ranked_is_small_lookup(const struct cursor *c)
{
    return has_other_lookup(c) && get_history(c)->match_count < SAMPLE_ROWS * KNOWN_GAIN;
}

/* Reads the rows of the lookup, up to `rows_max`, and notes how many it has in all. They arrive in
 * the order of their tokens, so the last token shows which share of them has been read. */
static int look_up(struct cursor *c, uint64_t rows_max, bool *is_done, struct base_err *err)
{
    struct vtabi_ranked *r = c->ranked;
    c->cmd.rank = model_ranking_set_limit(&r->ranking, 0);
    if (!c->plan.limit && get_history(c)->extreme != VTABI_EXTREME_ONLY)
        r->ranking.top.count_max = UINT64_MAX; /* no second round can then be needed */

    c->cmd.row_limit = rows_max;
    const int rc = read_round(c, rows_max, err);
    c->cmd.row_limit = UINT64_MAX;

    *is_done = r->read_count < rows_max || r->is_full;
    const double share = *is_done ? 1 : (double)r->last_token / 0x1p64 + 0.5 + 0x1p-32;
    get_history(c)->match_count = (uint64_t)((double)r->read_count / share);
    return rc;
}

/* Reads the first `count` rows in the order, and leaves the lookup's filters to the cursor, because
 * replicas cannot filter by one cell and rank by another (replication/read/by_rank.c). It stops at
 * `rows_max`, which only a store that ignores the limit can reach. */
static int probe_order(struct cursor *c, uint32_t count, uint64_t rows_max, struct base_err *err)
{
    struct model_filter bounds[2 * VTABI_PLAN_FILTERS_MAX];
    const struct model_read lookup = c->cmd;
    c->cmd.filters = bounds;
    c->cmd.filter_count = 0;
    for (size_t i = 0; i < lookup.filter_count; i++)
        if (lookup.filters[i].column == c->ranked->orders[0].column)
            bounds[c->cmd.filter_count++] = lookup.filters[i];

    c->cmd.rank = model_ranking_set_limit(&c->ranked->ranking, count);
    const int rc = read_round(c, rows_max, err);
    c->reader->stop(c);
    c->cmd = lookup;
    return rc;
}

/* Probes the order, beginning with `count` rows, while that costs much less than the lookup. */
static int probe_while_cheap(struct cursor *c, uint64_t count, bool *is_done, struct base_err *err)
{
    struct vtabi_ranked *r = c->ranked;
    const uint64_t matches = get_history(c)->match_count, wanted = r->ranking.config.wanted;

    for (uint64_t found = 0; !*is_done && count <= MODEL_RANK_COUNT_MAX &&
                             count * (found ? KNOWN_GAIN : BLIND_GAIN) <= matches;) {
        const uint64_t rows_max = count + matches / KNOWN_GAIN;
        BASE_TRY(probe_order(c, (uint32_t)count, rows_max, err));
        if (r->is_full || r->read_count == rows_max)
            break;

        found = model_ranking_count_accepted(&r->ranking);
        *is_done = found >= wanted || r->ranking.top.count < count;
        count = found ? count * 3 * (wanted + 1) / (2 * found) : count * 2 * PROBE_GROWTH;
    }
    return BASE_OK;
}

static int read_round_with_lookup(struct cursor *c, struct base_err *err)
{
    const uint64_t count = (uint64_t)PROBE_GROWTH * c->ranked->ranking.limit.count + SPARE_ROWS;
    bool is_done = false;

    /* In a cluster's transaction, the other rows of a probe could fail the COMMIT. */
    if (!c->cmd.rank || c->run.uses_lookups ||
        (!c->route.has_snapshot &&
         (!sqlite3_get_autocommit(c->table->host->db) || c->site->joined_count ||
          c->binding->table->options.transactional)))
        return look_up(c, UINT64_MAX, &is_done, err);

    uint64_t hash = 0;
    for (size_t i = 0; i < c->cmd.filter_count; i++)
        hash = 31 * hash +
               base_checksum(c->cmd.filters[i].operand.data, c->cmd.filters[i].operand.len);

    /* A sample is wasted if the lookup exceeds it but is too small for a probe. */
    const uint64_t last = get_history(c)->match_count;
    if (hash != get_history(c)->operand_hash && (last < SAMPLE_ROWS || last >= count * BLIND_GAIN))
        BASE_TRY(look_up(c, SAMPLE_ROWS, &is_done, err));
    get_history(c)->operand_hash = hash;

    BASE_TRY(probe_while_cheap(c, count, &is_done, err));
    return is_done ? BASE_OK : look_up(c, UINT64_MAX, &is_done, err);
}

/* The sorter's input is a virtual table, so that the rows are not stored before they are sorted. */

/* Replaces the record with that of the next row that has yet to be returned. */
static int read_record(struct cursor *c, struct base_err *err)
{
    struct vtabi_ranked *r = c->ranked;
    const struct model_live_row *row = &c->row.live;
    struct base_slice key = {0};

    base_buf_reset(&r->record);
    for (bool is_due = false; !is_due;) {
        BASE_TRY(read_row(c, &is_due, err));
        if (!row->pkey.len)
            return BASE_OK;
        if (is_due)
            BASE_TRY(check_ranking(c, model_ranking_get_key(&r->ranking, row, &key, &is_due), err));
    }

    const uint32_t lens[] = {(uint32_t)row->pkey.len, (uint32_t)row->ckey.len,
                             (uint32_t)row->static_row.len, (uint32_t)row->row.len};
    const struct base_slice parts[] = {key, row->pkey, row->ckey, row->static_row, row->row};
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < BASE_COUNT(parts); i++)
        rc = base_buf_put_slice(&r->record, parts[i]);
    return check_ranking(c, rc == BASE_OK ? base_buf_put(&r->record, lens, sizeof lens) : rc, err);
}

static int input_connect(sqlite3 *db, void *source, int argc, const char *const *argv,
                         sqlite3_vtab **out, char **message)
{
    (void)argc, (void)argv, (void)message;
    *out = &((struct cursor *)source)->ranked->input.base;
    return sqlite3_declare_vtab(db, "CREATE TABLE input(prefix, record)");
}

static int input_best_index(sqlite3_vtab *table, sqlite3_index_info *info)
{
    (void)table, (void)info;
    return SQLITE_OK;
}

static int input_disconnect(sqlite3_vtab *table)
{
    (void)table;
    return SQLITE_OK;
}

static int input_open(sqlite3_vtab *table, sqlite3_vtab_cursor **out)
{
    *out = &((struct input_table *)table)->cursor;
    return SQLITE_OK;
}

static int input_close(sqlite3_vtab_cursor *cursor)
{
    (void)cursor;
    return SQLITE_OK;
}

static struct cursor *get_source(sqlite3_vtab_cursor *cursor)
{
    return ((struct input_table *)cursor->pVtab)->source;
}

static int input_next(sqlite3_vtab_cursor *cursor)
{
    struct input_table *input = (struct input_table *)cursor->pVtab;
    input->rc = read_record(input->source, input->err);
    return input->rc == BASE_OK ? SQLITE_OK : SQLITE_ERROR;
}

static int input_filter(sqlite3_vtab_cursor *cursor, int idx_num, const char *idx_str, int argc,
                        sqlite3_value **argv)
{
    (void)idx_num, (void)idx_str, (void)argc, (void)argv;
    rewind_read(get_source(cursor));
    return input_next(cursor);
}

static int input_eof(sqlite3_vtab_cursor *cursor)
{
    return get_source(cursor)->ranked->record.len == 0;
}

/* The prefix is the first 63 bits of the record. SQLite compares integers faster than blobs. */
static int input_column(sqlite3_vtab_cursor *cursor, sqlite3_context *context, int column)
{
    const struct base_buf *record = &get_source(cursor)->ranked->record;
    if (column == 0)
        sqlite3_result_int64(context, (int64_t)(base_get_be64(record->data) >> 1));
    else
        sqlite3_result_blob64(context, record->data, record->len, SQLITE_TRANSIENT);
    return SQLITE_OK;
}

static int open_sorter(struct cursor *c, struct base_err *err)
{
    static const sqlite3_module module = {.xConnect = input_connect,
                                          .xBestIndex = input_best_index,
                                          .xDisconnect = input_disconnect,
                                          .xOpen = input_open,
                                          .xClose = input_close,
                                          .xFilter = input_filter,
                                          .xNext = input_next,
                                          .xEof = input_eof,
                                          .xColumn = input_column};
    static const char query[] = "SELECT record FROM input ORDER BY prefix, record";

    struct vtabi_ranked *r = c->ranked;
    model_top_clear(&r->ranking.top);
    c->cmd.rank = NULL;
    r->input.source = c;

    BASE_TRY(check_sorter(
        sqlite3_open_v2("", &r->db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX, NULL), err));
    BASE_TRY(check_sorter(sqlite3_create_module(r->db, "input", &module, c), err));
    return check_sorter(sqlite3_prepare_v2(r->db, query, -1, &r->statement, NULL), err);
}

/* The first call reads the whole input. */
static int take_from_sorter(struct vtabi_ranked *r, struct model_live_row *row,
                            struct base_err *err)
{
    struct base_slice *const parts[] = {&row->pkey, &row->ckey, &row->static_row, &row->row};

    r->input.err = err;
    const int sqlite_rc = sqlite3_step(r->statement);
    *row = (struct model_live_row){0};
    BASE_TRY(r->input.rc);
    if (sqlite_rc != SQLITE_ROW)
        return check_sorter(sqlite_rc, err);

    const uint8_t *record = sqlite3_column_blob(r->statement, 0);
    size_t left = (size_t)sqlite3_column_bytes(r->statement, 0);
    uint32_t lens[BASE_COUNT(parts)];
    if (!record || left < sizeof lens)
        return check_sorter(record ? SQLITE_CORRUPT : SQLITE_NOMEM, err);
    left -= sizeof lens;
    memcpy(lens, record + left, sizeof lens);

    for (size_t i = BASE_COUNT(parts); i-- > 0;) {
        if (lens[i] > left)
            return check_sorter(SQLITE_CORRUPT, err);
        left -= lens[i];
        *parts[i] = base_slice(lens[i] ? record + left : NULL, lens[i]);
    }
    return BASE_OK;
}

int vtabi_ranked_next(struct cursor *c, struct base_err *err)
{
    struct vtabi_ranked *r = c->ranked;
    if (c->plan.may_be_minimum && c->run.visited_rows) {
        c->row.live = (struct model_live_row){0};
        return BASE_OK;
    }

    if (c->plan.guesses_limit && get_history(c)->taken_rows <= c->run.visited_rows)
        get_history(c)->taken_rows = c->run.visited_rows + 1;

    while (!r->db && !model_ranking_next(&r->ranking, &c->row.live)) {
        if (c->run.visited_rows)
            get_history(c)->has_read_past_first_row = true;
        if (model_ranking_begin_round(&r->ranking, &c->cmd.rank) != BASE_OK)
            return base_err_no_memory(err, "sort rows");

        if (has_other_lookup(c))
            BASE_TRY(read_round_with_lookup(c, err));
        else
            BASE_TRY(read_round(c, UINT64_MAX, err));
        BASE_TRY(complete_round(c, err));
        if (r->is_full)
            BASE_TRY(open_sorter(c, err));
        else
            model_ranking_end_round(&r->ranking);
    }

    const int rc = r->db ? take_from_sorter(r, &c->row.live, err) : BASE_OK;
    vtabi_row_invalidate(&c->row);
    return rc;
}
