/* Parsing and reading of columnar blocks (columnar.h). columnar_build.c writes them. */
#include "model/columnar/columnar.h"

#include "model/type/key.h"

enum {
    NUMBERS_LEN_MIN = 3,
    /* the bytes of a row's or a cell's header: a column, flags, three times and a length */
    HEADER_LEN_MAX = 1 + 5 * BASE_VARINT_LEN_MAX,
};

/* Parsing. */

struct parser {
    struct base_reader in;
    struct model_numbers_pool pool;
    size_t row_count;
};

static bool parse_numbers(struct parser *p, const struct model_numbers **out)
{
    return (*out = model_numbers_pool_parse(&p->pool, &p->in, p->row_count)) != NULL;
}

static bool parse_times(struct parser *p, struct model_columnar_times *out)
{
    const struct model_numbers **vectors[] = {&out->ts, &out->ttl, &out->local_s};
    uint8_t mask;
    *out = (struct model_columnar_times){0};
    if (!base_get_u8(&p->in, &mask) || mask >> BASE_COUNT(vectors))
        return false;
    for (size_t k = 0; k < BASE_COUNT(vectors); k++)
        if (mask >> k & 1 && !parse_numbers(p, vectors[k]))
            return false;
    return true;
}

static bool parse_summary(struct base_reader *in, struct model_columnar_summary *out)
{
    uint64_t expires_s;
    if (!base_get_u8(in, &out->flags) ||
        out->flags & ~(MODEL_COLUMNAR_IRREGULAR | MODEL_COLUMNAR_HAS_TOMBSTONES) ||
        !base_get_zigzag(in, &out->ts_min) || !base_get_varint(in, &expires_s) ||
        expires_s > MODEL_EXPIRES_MAX + 1)
        return false;
    out->expires_s = expires_s ? (int64_t)expires_s - 1 : INT64_MAX;
    return true;
}

static bool are_forms_valid(const struct model_numbers *forms, size_t row_count)
{
    const uint64_t complex =
        MODEL_CELL_PATH | MODEL_CELL_PATH_ORIGINAL | MODEL_CELL_COMPLEX_DELETION;
    for (size_t i = 0; i < (forms->is_constant ? 1 : row_count); i++) {
        const uint64_t form = model_numbers_get(forms, i);
        if (form > MODEL_COLUMNAR_ENCODED || form & complex)
            return false;
    }
    return true;
}

/* Sets the head of a column, and returns true, if all its cells begin with the same few bytes. */
static bool find_head(struct model_columnar_column *column, uint32_t previous_id)
{
    const uint64_t form = column->forms->base, step = column->id - previous_id;
    const uint8_t encoding = column->values.encoding;
    column->head[0] = (uint8_t)step;
    column->head[1] = (uint8_t)form;
    column->head[2] = (uint8_t)column->values.len_max;
    column->head_len = encoding == MODEL_STRINGS_FIXED || encoding == MODEL_STRINGS_DECIMAL ? 3 : 2;
    return column->forms->is_constant && step < 0x80 && form < MODEL_COLUMNAR_ABSENT &&
           model_columnar_has_value(form) && !(form & (MODEL_CELL_OWN_TS | MODEL_CELL_EXPIRING));
}

/* Parses what follows the id of a column of `b`. */
static bool parse_column(struct parser *p, const struct model_columnar *b,
                         struct model_columnar_column *column)
{
    column->forms_at = (uint32_t)(p->in.next - b->bytes.data);
    if (!parse_numbers(p, &column->forms) || !are_forms_valid(column->forms, p->row_count))
        return false;
    column->times_at = (uint32_t)(p->in.next - b->bytes.data);
    if (!parse_times(p, &column->times))
        return false;
    column->values_at = (uint32_t)(p->in.next - b->bytes.data);
    if (!model_strings_parse(&p->in, p->row_count, &p->pool, &column->values))
        return false;
    column->end_at = (uint32_t)(p->in.next - b->bytes.data);
    return true;
}

static bool parse_vectors(struct parser *p, struct model_columnar *b)
{
    if (!parse_summary(&p->in, &b->summary) || !base_get_bytes(&p->in, &b->ckey_prefix) ||
        !model_strings_parse(&p->in, p->row_count, &p->pool, &b->ckeys) ||
        b->ckey_prefix.len + b->ckeys.len_max >= MODEL_CKEY_LEN_MAX ||
        !parse_numbers(p, &b->flags) || !parse_times(p, &b->times) ||
        !model_strings_parse(&p->in, p->row_count, &p->pool, &b->extras))
        return false;

    b->row_len_max = (size_t)HEADER_LEN_MAX + b->extras.len_max + MODEL_COLUMNAR_PADDING;
    b->is_uniform = true;
    for (size_t k = 0; k < b->column_count; k++) {
        struct model_columnar_column *column = &b->columns[k];
        uint64_t id;
        if (!base_get_varint(&p->in, &id) || id > UINT32_MAX || (k > 0 && id <= column[-1].id) ||
            !parse_column(p, b, column))
            return false;
        column->id = (uint32_t)id;
        b->is_uniform &= find_head(column, k > 0 ? column[-1].id : 0);
        b->row_len_max += (size_t)HEADER_LEN_MAX + column->values.len_max;
    }

    return base_reader_left(&p->in) == 0 && p->pool.next == p->pool.end;
}

int model_columnar_parse(struct base_slice bytes, struct model_columnar **out)
{
    struct base_slice counts;
    *out = NULL;
    if (bytes.len < MODEL_COLUMNAR_PADDING || bytes.len > UINT32_MAX)
        return BASE_E_CORRUPT;

    struct parser p = {.in =
                           base_reader(base_slice(bytes.data, bytes.len - MODEL_COLUMNAR_PADDING))};
    if (!base_get_raw(&p.in, 3 * sizeof(uint16_t), &counts))
        return BASE_E_CORRUPT;

    p.row_count = base_get_le16(counts.data);
    const size_t column_count = base_get_le16(counts.data + 2),
                 numbers_count = base_get_le16(counts.data + 4);
    if (p.row_count == 0 || p.row_count > MODEL_COLUMNAR_ROWS_MAX || column_count > numbers_count ||
        numbers_count > bytes.len / NUMBERS_LEN_MIN)
        return BASE_E_CORRUPT;

    /* One allocation holds the block, its columns and the descriptors of its vectors. */
    const size_t size = sizeof **out + column_count * sizeof(*out)->columns[0] +
                        numbers_count * sizeof *p.pool.next;
    struct model_columnar *b = malloc(size);
    if (!b)
        return BASE_E_NOMEM;

    b->bytes = bytes;
    b->row_count = (uint32_t)p.row_count;
    b->column_count = (uint32_t)column_count;
    b->size = size;
    b->marks = (struct model_columnar_marks){.valid_before_s = INT64_MIN, .dead_from_s = INT64_MAX};
    p.pool.next = (void *)(b->columns + column_count);
    p.pool.end = p.pool.next + numbers_count;

    if (!parse_vectors(&p, b)) {
        free(b);
        return BASE_E_CORRUPT;
    }
    *out = b;
    return BASE_OK;
}

/* Keys. */

/* Returns whether the strings are FIXED and fit into a word. */
static inline bool is_word(const struct model_strings *v)
{
    return v->encoding == MODEL_STRINGS_FIXED && v->len_max <= sizeof(uint64_t);
}

/* Writes string i, and up to MODEL_COLUMNAR_PADDING further bytes. Returns its end. */
static inline __attribute__((always_inline)) uint8_t *
write_string(uint8_t *p, const struct model_strings *v, uint32_t i)
{
    if (is_word(v) || v->encoding == MODEL_STRINGS_DECIMAL) {
        base_put_be64(p, is_word(v) ? model_strings_get_fixed_word(v, i)
                                    : model_strings_get_decimal_word(v, i));
        return p + v->len_max;
    }
    const struct base_slice s = model_strings_get(v, i, p);
    if (s.data != p)
        memcpy(p, s.data, s.len);
    return p + s.len;
}

struct base_slice model_columnar_get_ckey(const struct model_columnar *b, uint32_t i, uint8_t *out)
{
    uint8_t *p = write_string(out + b->ckey_prefix.len, &b->ckeys, i);
    *p++ = MODEL_KEY_AT;
    return (struct base_slice){out, (size_t)(p - out)};
}

/* Compares `stored`, followed by the position AT, with `rest`, as memcmp() does. */
static inline int compare_ckey(struct base_slice stored, struct base_slice rest)
{
    size_t k = 0;
    while (k < stored.len && k < rest.len && stored.data[k] == rest.data[k])
        k++;
    if (k == rest.len)
        return 1;
    const int order = (k < stored.len ? stored.data[k] : MODEL_KEY_AT) - rest.data[k];
    return order != 0 ? order : -(rest.len > k + 1);
}

/* Does the work of model_columnar_find_row() by comparing words. The keys have 1 to 8 bytes. They
 * are often evenly spaced, so the search probes an interpolated row and its neighbour before it
 * bisects. */
static uint32_t find_word(const struct model_strings *keys, uint32_t count, struct base_slice rest,
                          bool past)
{
    const size_t len = keys->len_max, unused_bits = 64 - 8 * len;

    uint64_t target = 0;
    for (size_t k = 0; k < len; k++)
        target = target << 8 | (k < rest.len ? rest.data[k] : 0);
    const bool skips_equal =
        rest.len > len && compare_ckey(base_slice(rest.data, len), rest) < (past ? 1 : 0);

    const uint64_t first = model_strings_get_fixed_word(keys, 0) >> unused_bits,
                   last = model_strings_get_fixed_word(keys, count - 1) >> unused_bits;
    if (target < first || target > last)
        return target < first ? 0 : count;

    const double share = first < last ? (double)(target - first) / (double)(last - first) : 0;
    uint32_t lo = 0, hi = count, middle = (uint32_t)(share * (count - 1) + 0.5);
    for (bool is_guess = true; lo < hi; is_guess = false) {
        const uint64_t key = model_strings_get_fixed_word(keys, middle) >> unused_bits;
        if (key < target || (key == target && skips_equal))
            lo = middle + 1;
        else
            hi = middle;
        middle = !is_guess ? (lo + hi) / 2 : lo > middle ? lo : hi - 1;
    }
    return lo;
}

uint32_t model_columnar_find_row(const struct model_columnar *b, struct base_slice ckey, bool past)
{
    uint8_t scratch[MODEL_STRINGS_SCRATCH_LEN];
    const size_t prefix_len = b->ckey_prefix.len;

    /* All keys share the prefix, so a key that differs there lies before or after the whole
     * block. */
    const int order = base_slice_compare(
        base_slice(ckey.data, ckey.len < prefix_len ? ckey.len : prefix_len), b->ckey_prefix);
    if (order != 0 || ckey.len == prefix_len)
        return order > 0 ? b->row_count : 0;

    const struct base_slice rest = {ckey.data + prefix_len, ckey.len - prefix_len};
    if (is_word(&b->ckeys) && b->ckeys.len_max > 0)
        return find_word(&b->ckeys, b->row_count, rest, past);

    uint32_t lo = 0, hi = b->row_count;
    while (lo < hi) {
        const uint32_t middle = (lo + hi) / 2;
        if (compare_ckey(model_strings_get(&b->ckeys, middle, scratch), rest) < (past ? 1 : 0))
            lo = middle + 1;
        else
            hi = middle;
    }
    return lo;
}

int model_columnar_check_order(const struct model_columnar *b, uint32_t begin, uint32_t end,
                               bool *ascend)
{
    const struct model_strings *keys = &b->ckeys;
    uint32_t i = begin + 1;

    if (is_word(keys) && keys->len_max > 0) {
        const size_t unused_bits = 64 - 8 * keys->len_max;
        uint64_t previous = model_strings_get_fixed_word(keys, begin) >> unused_bits, key;
        for (; i < end && (key = model_strings_get_fixed_word(keys, i) >> unused_bits) > previous;
             i++)
            previous = key;
    } else {
        uint8_t scratch[MODEL_STRINGS_SCRATCH_LEN];
        uint8_t *key = malloc(keys->len_max + 1 + MODEL_COLUMNAR_PADDING);
        if (!key)
            return BASE_E_NOMEM;
        for (; i < end; i++) {
            uint8_t *last = write_string(key, keys, i);
            *last = MODEL_KEY_AT;
            if (compare_ckey(model_strings_get(keys, i - 1, scratch),
                             base_slice(key, (size_t)(last + 1 - key))) >= 0)
                break;
        }
        free(key);
    }

    *ascend = i >= end;
    return BASE_OK;
}

/* Rows. */

static uint8_t *write_cell_times(uint8_t *p, const struct model_columnar_times *times, uint32_t i,
                                 uint64_t form, const struct model_item_times *row)
{
    const struct model_item_times t = model_columnar_get_cell_times(times, i, form, *row);
    if (form & MODEL_CELL_OWN_TS)
        p = base_put_varint(p, base_zigzag((int64_t)(row->ts - t.ts)));
    if (form & MODEL_CELL_EXPIRING)
        p = base_put_varint(p, t.ttl);
    if (form & (MODEL_CELL_EXPIRING | MODEL_CELL_DEAD))
        p = base_put_varint(p, t.local_s);
    return p;
}

/* Writes a row's cells in one column, after the column's number. Returns their end. */
static inline uint8_t *write_cells(uint8_t *p, const struct model_columnar_column *column,
                                   uint32_t i, uint64_t form, const struct model_item_times *row)
{
    const struct model_strings *values = &column->values;
    if (form == MODEL_COLUMNAR_ENCODED)
        return write_string(p, values, i);
    *p++ = (uint8_t)form;
    if (form & (MODEL_CELL_OWN_TS | MODEL_CELL_EXPIRING | MODEL_CELL_DEAD))
        p = write_cell_times(p, &column->times, i, form, row);
    if (!model_columnar_has_value(form))
        return p;
    if (values->encoding == MODEL_STRINGS_PLAIN || values->encoding == MODEL_STRINGS_DICTIONARY)
        return base_put_bytes(p, model_strings_get(values, i, NULL));
    *p = (uint8_t)values->len_max; /* a varint of one byte */
    return write_string(p + 1, values, i);
}

/* Writes all cells of row i of a block that is uniform. Returns their end. */
static uint8_t *write_uniform_cells(uint8_t *p, const struct model_columnar *b, uint32_t i)
{
    const struct model_columnar_column *const end = b->columns + b->column_count;
    for (const struct model_columnar_column *c = b->columns; c < end; c++) {
        memcpy(p, c->head, sizeof c->head);
        if (c->head_len == sizeof c->head)
            p = write_string(p + sizeof c->head, &c->values, i);
        else if (c->values.encoding == MODEL_STRINGS_PLAIN)
            p = base_put_bytes(p + c->head_len, model_strings_get_plain(&c->values, i));
        else
            p = base_put_bytes(p + c->head_len, model_strings_get_entry(&c->values, i));
    }
    return p;
}

struct base_slice model_columnar_get_row(const struct model_columnar *b, uint32_t i, uint8_t *out)
{
    const uint8_t flags = (uint8_t)model_numbers_get(b->flags, i);
    const struct model_item_times row =
        model_columnar_get_row_times(b, i, flags, model_numbers_get_or_zero(b->times.ts, i));

    uint8_t *p = out + MODEL_ROW_HEAD_LEN;
    out[0] = flags;
    base_put_le64(out + 1, row.ts);
    if (flags & MODEL_ROW_LIVENESS_TTL)
        p = base_put_varint(base_put_varint(p, row.ttl), row.local_s);
    if (flags & (MODEL_ROW_DELETION | MODEL_ROW_ORIGINALS | MODEL_ROW_LATER))
        p = write_string(p, &b->extras, i);

    if (b->is_uniform)
        return (struct base_slice){out, (size_t)(write_uniform_cells(p, b, i) - out)};

    uint32_t previous_id = 0;
    for (const struct model_columnar_column *c = b->columns; c < b->columns + b->column_count;
         c++) {
        const uint64_t form = model_numbers_get(c->forms, i);
        if (form == MODEL_COLUMNAR_ABSENT)
            continue;
        p = write_cells(base_put_varint(p, c->id - previous_id), c, i, form, &row);
        previous_id = c->id;
    }
    return (struct base_slice){out, (size_t)(p - out)};
}

/* Columns. */

const struct model_columnar_column *model_columnar_find_column(const struct model_columnar *b,
                                                               uint32_t id)
{
    for (size_t k = 0; k < b->column_count && b->columns[k].id <= id; k++)
        if (b->columns[k].id == id)
            return &b->columns[k];
    return NULL;
}

int model_columnar_decode_column(const struct model_columnar_column *column, uint32_t begin,
                                 uint32_t end, struct base_slice *out, struct base_buf *scratch)
{
    if (!column) {
        memset(out, 0, (end - begin) * sizeof *out);
        return BASE_OK;
    }

    const struct model_numbers *forms = column->forms;
    BASE_TRY(model_strings_decode(&column->values, begin, end, out, scratch));
    if (forms->is_constant && forms->base != MODEL_COLUMNAR_ENCODED &&
        model_columnar_has_value(forms->base))
        return BASE_OK;

    for (uint32_t i = begin; i < end; i++) {
        const uint64_t form = model_numbers_get(forms, i);
        if (form == MODEL_COLUMNAR_ENCODED)
            return BASE_E_CORRUPT;
        if (!model_columnar_has_value(form))
            out[i - begin] = form & MODEL_CELL_EMPTY ? BASE_SLICE_LIT("") : (struct base_slice){0};
    }
    return BASE_OK;
}

/* Summaries and verification. */

bool model_columnar_summarize(struct base_slice encoded, struct model_columnar_summary *s)
{
    struct model_row row;
    if (!model_row_decode(encoded, &row))
        return false;

    bool is_live = row.flags & MODEL_ROW_LIVENESS;
    int64_t ts_min = is_live ? row.row_ts : INT64_MAX;
    if (row.flags & MODEL_ROW_LIVENESS_TTL && row.expires_s < s->expires_s)
        s->expires_s = row.expires_s;

    for (struct model_cells it = model_cells_begin(&row); base_reader_left(&it.reader);) {
        struct model_cell cell;
        struct base_slice value;
        if (model_cells_next_plain(&it, &value)) {
            is_live = true;
            if (it.column == MODEL_COLUMN_VIEW_LIVENESS)
                s->flags |= MODEL_COLUMNAR_IRREGULAR;
            ts_min = row.row_ts < ts_min ? row.row_ts : ts_min;
            continue;
        }

        if (model_cells_next_slow(&it, &cell) <= 0)
            return false;
        if (!model_cell_is_live(&cell))
            s->flags |= MODEL_COLUMNAR_HAS_TOMBSTONES;
        else
            is_live = true;
        if (cell.column == MODEL_COLUMN_VIEW_LIVENESS)
            s->flags |= MODEL_COLUMNAR_IRREGULAR;
        ts_min = cell.ts < ts_min ? cell.ts : ts_min;
        if (cell.flags & MODEL_CELL_EXPIRING && cell.local_s < s->expires_s)
            s->expires_s = cell.local_s;
    }

    s->ts_min = ts_min < s->ts_min ? ts_min : s->ts_min;
    /* INSERT OR REPLACE writes a row deletion that is older than the rest of the row. */
    if (!is_live || ts_min <= row.deletion.ts ||
        row.flags & (MODEL_ROW_ORIGINALS | MODEL_ROW_LATER))
        s->flags |= MODEL_COLUMNAR_IRREGULAR;
    return true;
}

/* Returns whether no residual exceeds the stated greatest one, from which bounds are derived. */
static bool has_true_bounds(const struct model_numbers *v, size_t count)
{
    struct model_numbers residuals = *v;
    residuals.base = residuals.slope = 0;
    residuals.factor = 1;
    residuals.is_constant = residuals.width == 0;
    for (size_t i = 0; i < count; i++)
        if (model_numbers_get(&residuals, i) > v->greatest)
            return false;
    return true;
}

int model_columnar_verify(const struct model_columnar *b)
{
    struct model_columnar_summary summary = MODEL_COLUMNAR_SUMMARY_INIT;
    uint8_t *row = malloc(b->row_len_max);
    bool ok = true;
    if (!row)
        return BASE_E_NOMEM;

    for (uint32_t i = 0; ok && i < b->row_count; i++)
        ok = model_columnar_summarize(model_columnar_get_row(b, i, row), &summary);
    free(row);

    /* Predicates rely on the bounds of the numbers, so those must be true as well. */
    for (size_t k = 0; ok && k < b->column_count; k++) {
        const struct model_strings *values = &b->columns[k].values;
        ok = (values->encoding != MODEL_STRINGS_DECIMAL && values->lane_count != 1) ||
             has_true_bounds(values->numbers, b->row_count);
        if (ok && values->encoding == MODEL_STRINGS_DECIMAL)
            ok = has_true_bounds(&values->numbers[1], b->row_count);
    }

    return ok && summary.flags == b->summary.flags && summary.ts_min == b->summary.ts_min &&
                   summary.expires_s == b->summary.expires_s
               ? BASE_OK
               : BASE_E_CORRUPT;
}
