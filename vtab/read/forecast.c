/* Predicts the arguments of a cursor's next xFilter calls, which SQLite does not reveal. The first
 * of these methods that applies is used:
 *
 * 1. The arguments equal columns in the current row of another cursor, the source. The rows that
 *    the source has received but not yet returned then supply the next ones.
 * 2. The previous execution of the plan made the same lookup, and its successors are known.
 * 3. An integer advances in regular steps, as the rowid of an ordinary table does. */
#include "vtab/read/lookups.h"

#include "base/checksum.h"

#define LIST_BYTES_MAX ((size_t)256 << 10)
#define VALUE_BYTES_MAX 1024 /* a longer value counts as NULL */
#define DENSE_STEP_MAX 3     /* steps up to this size are gaps in consecutive integers */

void vtabi_forecast_init(struct vtabi_forecast *f)
{
    *f = (struct vtabi_forecast){0};
    base_buf_init(&f->current, LIST_BYTES_MAX);
    f->previous = f->log = f->coming = f->current;
}

static struct vtabi_lookup_log *find_log(struct vtabi_forecaster *forecaster, uint64_t plan_id)
{
    for (size_t i = 0; i < BASE_COUNT(forecaster->logs); i++)
        if (forecaster->logs[i].plan_id == plan_id)
            return &forecaster->logs[i];
    return NULL;
}

void vtabi_forecast_fini(struct vtabi_forecast *f, struct vtabi_host *host)
{
    struct vtabi_forecaster *forecaster = host->forecaster;
    base_buf_fini(&f->current);
    base_buf_fini(&f->previous);
    base_buf_fini(&f->coming);
    if (!f->varying || !forecaster) {
        base_buf_fini(&f->log);
        return;
    }

    struct vtabi_lookup_log *log = find_log(forecaster, f->plan_id);
    if (!log)
        log = &forecaster->logs[forecaster->next_log++ % BASE_COUNT(forecaster->logs)];
    base_buf_fini(&log->tuples);
    *log = (struct vtabi_lookup_log){f->plan_id, f->varying, f->log};
}

/* Tuples. An argument is encoded as its kind and its bytes in memory. */

static void add_value(struct base_buf *tuple, const struct model_sql_value *value)
{
    enum model_sql_kind kind = value->kind == MODEL_SQL_JSON ? MODEL_SQL_TEXT : value->kind;
    struct base_slice bytes = {0};
    if (kind == MODEL_SQL_INTEGER)
        bytes = base_slice(&value->integer, sizeof value->integer);
    else if (kind == MODEL_SQL_REAL)
        bytes = base_slice(&value->real, sizeof value->real);
    else if (kind != MODEL_SQL_NULL && value->bytes.len <= VALUE_BYTES_MAX)
        bytes = value->bytes;
    else
        kind = MODEL_SQL_NULL;

    base_buf_add_u8(tuple, (uint8_t)kind);
    base_buf_add_bytes(tuple, bytes);
}

/* Decodes the next argument, which is NULL at the end, and returns its encoding. */
static struct base_slice take_value(struct base_reader *tuple, struct model_sql_value *value)
{
    const uint8_t *start = tuple->next;
    uint8_t kind;
    *value = (struct model_sql_value){0};
    if (!base_get_u8(tuple, &kind) || !base_get_bytes(tuple, &value->bytes))
        return (struct base_slice){0};

    value->kind = kind;
    if (value->bytes.len == sizeof(int64_t)) {
        memcpy(&value->integer, value->bytes.data, sizeof value->integer);
        memcpy(&value->real, value->bytes.data, sizeof value->real);
    }
    return base_slice(start, (size_t)(tuple->next - start));
}

/* Returns the arguments of a whole tuple that are in f->mask. They are stored in f->previous, which
 * serves as a scratch buffer outside vtabi_forecast_observe(). */
static struct base_slice apply_mask(struct vtabi_forecast *f, struct base_slice tuple)
{
    struct base_reader in = base_reader(tuple);
    base_buf_reset(&f->previous);
    for (int i = 0; i < f->argc; i++) {
        const struct base_slice encoded = take_value(&in, &(struct model_sql_value){0});
        if (f->mask >> i & 1)
            base_buf_add_slice(&f->previous, encoded);
    }
    return base_buf_view(&f->previous);
}

void vtabi_forecast_observe(struct vtabi_forecast *f, uint64_t plan_id, int argc,
                            sqlite3_value **argv)
{
    if (f->plan_id != plan_id) /* each arm of an OR has its own plan */
        f->current.len = f->log.len = f->coming.len = f->position = f->source_plan_id = f->varying =
            0;
    f->plan_id = plan_id;
    f->argc = argc;
    f->previous_step = f->step;
    f->step = 0;

    const struct base_buf older = f->previous;
    f->previous = f->current;
    f->current = older;
    base_buf_reset(&f->current);

    struct base_reader in = base_reader(base_buf_view(&f->previous));
    for (int i = 0; i < argc; i++) {
        struct model_sql_value value, old;
        const struct base_slice encoded = take_value(&in, &old);
        const size_t at = f->current.len;
        vtabi_value_get(argv[i], &value);
        add_value(&f->current, &value);
        if (!encoded.len ||
            base_slice_equal(encoded, base_slice(f->current.data + at, f->current.len - at)))
            continue;

        f->varying |= 1u << i;
        if (!f->step && value.kind == MODEL_SQL_INTEGER && old.kind == MODEL_SQL_INTEGER) {
            f->step = (int64_t)((uint64_t)value.integer - (uint64_t)old.integer);
            f->step_argument = i;
        }
    }
    base_buf_add_bytes(&f->log, base_buf_view(&f->current));
}

/* Sets *tuple to that at offset *at of the list, and advances *at. Returns false at the end. */
static bool take_tuple(struct vtabi_forecast *f, const struct base_buf *list, size_t *at,
                       struct base_slice *tuple)
{
    if (*at >= list->len)
        return false;

    struct base_reader in = base_reader(base_slice(list->data + *at, list->len - *at));
    const bool is_whole = base_get_bytes(&in, tuple);
    *at = (size_t)(in.next - list->data);
    f->work++;
    return is_whole;
}

bool vtabi_forecast_seek(struct vtabi_forecast *f)
{
    struct base_slice current = apply_mask(f, base_buf_view(&f->current)), tuple;
    for (size_t at = f->position; take_tuple(f, &f->coming, &at, &tuple);)
        if (base_slice_equal(tuple, current)) {
            f->position = at;
            return true;
        }
    return false;
}

/* Method 1: the rows of a source. */

struct source {
    struct vtabi_forecast *forecast;
    struct cursor *cursor;
    int columns[VTABI_LOOKUP_ARGUMENTS_MAX]; /* the declared index for each argument in the mask */
    struct vtabi_row row;
    size_t rows_left;
    uint16_t seen[4096]; /* a cache of hashes, which removes most duplicates */
};

static void add_column(struct source *s, struct vtabi_row *row, int column)
{
    const struct vtabi_table *table = s->cursor->table;
    struct model_sql_value value;
    if (vtabi_row_get_sql_value(row, row->binding->columns[column],
                                table->declared[column - table->first_user_column].format, &value,
                                NULL) != BASE_OK)
        value.kind = MODEL_SQL_NULL;
    add_value(&s->forecast->previous, &value);
}

/* Sets the mask to the variable arguments of `c` that equal a column of s->cursor. Returns a score
 * that is 0 for none, and in which the first arguments, which are the key, weigh most. */
static uint32_t match_columns(struct source *s, const struct cursor *c)
{
    struct vtabi_forecast *f = s->forecast;
    struct cursor *o = s->cursor;
    const struct vtabi_table *table = o->table;
    const uint32_t variable = f->varying ? f->varying : ~(uint32_t)c->plan.literal_arguments;
    uint32_t score = f->mask = 0;
    if (!vtabi_cursor_may_drive(o, c))
        return 0;

    for (int column = table->first_user_column + table->column_count;
         column-- > table->first_user_column;) {
        if (!vtabi_is_column_used(o->plan.columns_used, column))
            continue;
        base_buf_reset(&f->previous);
        add_column(s, &o->row, column);

        struct base_reader in = base_reader(base_buf_view(&f->current));
        for (int i = 0; i < f->argc; i++) {
            struct model_sql_value value;
            if (!base_slice_equal(take_value(&in, &value), base_buf_view(&f->previous)) ||
                value.kind == MODEL_SQL_NULL || !((variable & ~f->mask) >> i & 1))
                continue;
            s->columns[i] = column;
            f->mask |= 1u << i;
            score |= UINT32_C(1) << 31 >> i;
        }
    }
    return score;
}

/* Implements node_peek_fn. Adds the tuple of a row, unless a constant filter rejects the row. */
static bool add_row(void *ctx, const struct model_live_row *live)
{
    struct source *s = ctx;
    struct vtabi_forecast *f = s->forecast;
    const struct cursor *o = s->cursor;
    bool match = true;
    s->row.live = *live;
    vtabi_row_invalidate(&s->row);
    f->work++;

    const uint32_t varying = vtabi_lookups_get_varying(o);
    for (size_t i = 0; match && i < o->plan.filter_count; i++)
        if (!varying || !((uint64_t)varying >> o->filters->first_argument >> i & 1))
            (void)!vtabi_filters_match(&o->filters->all[i], 1, &s->row, &match, NULL);
    if (!match)
        return true;

    base_buf_reset(&f->previous);
    for (int i = 0; i < f->argc; i++)
        if (f->mask >> i & 1)
            add_column(s, &s->row, s->columns[i]);

    const uint64_t hash = base_checksum(f->previous.data, f->previous.len);
    uint16_t *seen = &s->seen[hash % BASE_COUNT(s->seen)];
    if (*seen != hash >> 48)
        base_buf_add_bytes(&f->coming, base_buf_view(&f->previous));
    *seen = (uint16_t)(hash >> 48);
    return --s->rows_left > 0;
}

/* Among equally good sources the innermost comes first, because its rows have passed more
 * filters. */
static void predict_from_source(struct vtabi_forecast *f, struct cursor *c, size_t rows_max)
{
    struct cursor *const cursors = c->table->host->cursors;
    struct source s = {.forecast = f, .rows_left = rows_max};
    uint32_t best = 1;
    for (s.cursor = cursors; s.cursor; s.cursor = s.cursor->next_open) {
        const uint32_t score = match_columns(&s, c);
        best = score > best ? score : best;
    }

    f->source_plan_id = 0;
    for (s.cursor = cursors; s.cursor && !f->coming.len; s.cursor = s.cursor->next_open) {
        if (match_columns(&s, c) != best || vtabi_row_init(&s.row, s.cursor->binding) != BASE_OK)
            continue;
        f->source_plan_id = s.cursor->plan.id;
        vtabi_lookups_peek(s.cursor, add_row, &s);
        vtabi_row_fini(&s.row);
    }
    f->is_from_source = f->coming.len > 0;
}

/* Methods 2 and 3. */

static void predict_from_log(struct vtabi_forecast *f, const struct vtabi_lookup_log *log)
{
    struct base_slice tuple;
    f->mask = log->varying;
    for (size_t at = 0; take_tuple(f, &log->tuples, &at, &tuple);)
        base_buf_add_bytes(&f->coming, apply_mask(f, tuple));

    if (!vtabi_forecast_seek(f))
        base_buf_reset(&f->coming);
}

static void predict_from_step(struct vtabi_forecast *f)
{
    const bool is_dense = f->step >= -DENSE_STEP_MAX && f->step <= DENSE_STEP_MAX;
    if (!f->step || (!is_dense && f->step != f->previous_step))
        return;
    const bool has_gaps = f->previous_step && f->step != f->previous_step;
    const int64_t step = has_gaps ? (f->step > 0) - (f->step < 0) : f->step;

    struct model_sql_value value;
    f->mask = 1u << f->step_argument;
    struct base_reader in = base_reader(apply_mask(f, base_buf_view(&f->current)));
    (void)take_value(&in, &value);

    for (unsigned i = 0; i < NODE_GROUPED_READS_MAX; i++) {
        value.integer = (int64_t)((uint64_t)value.integer + (uint64_t)step);
        base_buf_reset(&f->previous);
        add_value(&f->previous, &value);
        base_buf_add_bytes(&f->coming, base_buf_view(&f->previous));
    }
}

void vtabi_forecast_renew(struct vtabi_forecast *f, struct cursor *c, size_t rows_max)
{
    struct vtabi_host *host = c->table->host;
    base_buf_reset(&f->coming);
    f->position = 0;
    f->is_from_source = false;
    if (!host->forecaster && !(host->forecaster = calloc(1, sizeof *host->forecaster)))
        return;

    const struct vtabi_lookup_log *log = find_log(host->forecaster, f->plan_id);
    if (log && f->prefers_history)
        predict_from_log(f, log);
    if (!f->coming.len)
        predict_from_source(f, c, rows_max);
    if (!f->coming.len && log && !f->prefers_history)
        predict_from_log(f, log);
    if (!f->coming.len && !f->source_plan_id)
        predict_from_step(f);
}

/* Returns a new SQLite value that equals `value`, or NULL. */
static sqlite3_value *create_value(struct vtabi_forecaster *forecaster,
                                   const struct model_sql_value *value)
{
    if (!forecaster->db)
        sqlite3_open_v2(":memory:", &forecaster->db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX,
                        NULL);
    if (!forecaster->echo &&
        sqlite3_prepare_v2(forecaster->db, "SELECT ?", -1, &forecaster->echo, NULL) != SQLITE_OK)
        return NULL;

    sqlite3_reset(forecaster->echo);
    if (vtabi_bind_value(forecaster->echo, 1, value) != SQLITE_OK ||
        sqlite3_step(forecaster->echo) != SQLITE_ROW)
        return NULL;
    return sqlite3_value_dup(sqlite3_column_value(forecaster->echo, 0));
}

bool vtabi_forecast_next(struct vtabi_forecast *f, struct vtabi_host *host, size_t *at,
                         sqlite3_value **argv)
{
    struct base_slice tuple;
    if (!take_tuple(f, &f->coming, at, &tuple))
        return false;

    struct base_reader in = base_reader(tuple);
    for (int i = 0; i < f->argc; i++) {
        struct model_sql_value value;
        if (!(f->mask >> i & 1))
            continue;
        (void)take_value(&in, &value);
        sqlite3_value_free(host->forecaster->values[i]);
        if (!(argv[i] = host->forecaster->values[i] = create_value(host->forecaster, &value)))
            return false;
    }
    return true;
}
