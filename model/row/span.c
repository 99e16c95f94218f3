/* Merging lists of entries into spans, and reading their cells (span.h).
 *
 * A span is made from a window: all unread entries whose tokens are less than a bound. The bound
 * does not exceed the token of any input's first unlisted partition, so the window has every
 * version of its partitions. Each entry gets a sort key, which is its token with the lowest bits
 * replaced by its slot in the window. Entries whose keys agree in the other bits form a group, and
 * only these are compared in full. */
#include "model/row/span.h"

#include "model/row/lookahead.h"
#include "model/row/simple.h"
#include "model/schema/table.h"

#define ROW_LEN_MAX ((size_t)1 << 30)
/* The low bits of a sort key are twice the slot, plus 1 if the entry is permanent. */
#define LOW_BITS ((uint64_t)4 * MODEL_SPAN_ROWS_MAX - 1)
#define SENTINEL UINT64_MAX /* greater than every sort key, because no slot is that high */

enum { PREFETCH_ROWS = 6 };

struct input {
    struct model_lookahead lookahead;
    uint32_t count; /* its entries in the window */
};

struct model_span_merger {
    struct model_purge purge;
    struct base_buf merged, purged;
    struct base_arena arena; /* the rows that had to be rewritten for the current span */
    uint64_t keys[3][MODEL_SPAN_ROWS_MAX + 2]; /* two sorted runs and their merge */
    struct model_entry *slots[MODEL_SPAN_ROWS_MAX], *rows[MODEL_SPAN_ROWS_MAX];
    struct base_slice versions[MODEL_SPAN_ROWS_MAX];
    uint32_t dead_count; /* of the current span */
    size_t input_count;
    struct input inputs[];
};

struct model_span_merger *model_span_merger_new(size_t input_count, const struct model_purge *purge)
{
    struct model_span_merger *m = malloc(sizeof *m + input_count * sizeof *m->inputs);
    if (!m)
        return NULL;
    m->purge = *purge;
    m->input_count = input_count;
    base_buf_init(&m->merged, ROW_LEN_MAX);
    base_buf_init(&m->purged, ROW_LEN_MAX);
    base_arena_init(&m->arena);
    return m;
}

void model_span_merger_free(struct model_span_merger *m)
{
    base_buf_fini(&m->merged);
    base_buf_fini(&m->purged);
    base_arena_fini(&m->arena);
    free(m);
}

struct model_lookahead *model_span_merger_get_input(struct model_span_merger *m, size_t i)
{
    return &m->inputs[i].lookahead;
}

/* The window. */

/* Sets *bound to the least token of an unlisted partition, after raising it as far as possible. An
 * input is filled only when it limits the bound, so files that begin later take no memory. */
static int fill_inputs(struct model_span_merger *m, uint32_t count, uint64_t *bound,
                       struct base_err *err)
{
    for (;;) {
        struct model_lookahead *least = NULL;
        *bound = UINT64_MAX;
        for (size_t i = 0; i < m->input_count; i++) {
            struct model_lookahead *a = &m->inputs[i].lookahead;
            if (a->head.pkey.len && base_get_be64(a->head.pkey.data) < *bound) {
                *bound = base_get_be64(a->head.pkey.data);
                least = a;
            }
        }
        if (!least || !model_lookahead_can_fill(least))
            return BASE_OK;
        BASE_TRY(model_lookahead_fill(least, count, err));
    }
}

static uint32_t count_entries_below(const struct model_lookahead *a, uint64_t bound)
{
    uint32_t lo = a->at, count = a->whole_count - lo;
    for (; count > 1; count -= count / 2) /* branchless: the comparison only selects an addend */
        lo += count / 2 & -(uint32_t)(a->list.items[lo + count / 2 - 1].token < bound);
    return lo - a->at + (count && a->list.items[lo].token < bound);
}

/* Lowers the bound until the window has at most `count_max` entries, and returns their number. */
static uint32_t choose_window(struct model_span_merger *m, uint64_t bound, uint32_t count_max)
{
    for (;;) {
        uint64_t first = bound, total = 0;
        for (struct input *in = m->inputs; in < m->inputs + m->input_count; in++) {
            const struct model_lookahead *a = &in->lookahead;
            in->count = count_entries_below(a, bound);
            total += in->count;
            if (in->count && a->list.items[a->at].token < first)
                first = a->list.items[a->at].token;
        }
        if (total <= count_max)
            return (uint32_t)total;
        if (first == bound) /* only keys that are out of order lead here */
            return 0;
        bound = first + (bound - first) / total * (count_max - count_max / 8);
    }
}

/* Merges two runs, each of which has 0 before it and SENTINEL after it. Tokens interleave at
 * random, so the loop has no branches. It works from both ends, which the CPU does in parallel. */
__attribute__((noinline)) static void merge_runs(const uint64_t *a, size_t a_count,
                                                 const uint64_t *b, size_t b_count, uint64_t *out)
{
    /* Of the first `lo` keys, `i` are from `a`. Of the first `hi` keys, `k` are. */
    for (size_t lo = 0, hi = a_count + b_count, i = 0, k = a_count; lo < hi; lo++, hi--) {
        const uint64_t x = a[i], y = b[lo - i], x_last = *(a + k - 1), y_last = *(b + (hi - k) - 1);
        out[lo] = x < y ? x : y;
        i += x < y;
        out[hi - 1] = y_last < x_last ? x_last : y_last;
        k -= y_last < x_last;
    }
}

static struct input *find_shortest_input(struct model_span_merger *m)
{
    struct input *shortest = NULL;
    for (struct input *in = m->inputs; in < m->inputs + m->input_count; in++)
        if (in->count && (!shortest || in->count < shortest->count))
            shortest = in;
    return shortest;
}

/* Consumes the window and returns its keys in order, or NULL if an input's tokens descend. Short
 * runs are merged first. */
__attribute__((noinline)) static const uint64_t *sort_window(struct model_span_merger *m)
{
    uint64_t *sorted = m->keys[0] + 1, *run = m->keys[1] + 1, *spare = m->keys[2] + 1;
    size_t total = 0;
    sorted[-1] = run[-1] = spare[-1] = 0;

    for (struct input *in; (in = find_shortest_input(m)) != NULL; in->count = 0) {
        struct model_entry *entries = in->lookahead.list.items + in->lookahead.at;
        uint64_t *keys = total ? run : sorted, previous = 0;
        const size_t count = in->count;
        for (size_t i = 0; i < count; i++) {
            if (BASE_UNLIKELY(entries[i].token < previous))
                return NULL;
            previous = entries[i].token;
            keys[i] = (previous & ~LOW_BITS) + 2 * (total + i) + entries[i].is_permanent;
            m->slots[total + i] = &entries[i];
        }

        if (total) {
            uint64_t *out = spare;
            sorted[total] = run[count] = SENTINEL;
            merge_runs(sorted, total, run, count, out);
            spare = sorted;
            sorted = out;
        }

        total += count;
        model_lookahead_consume(&in->lookahead, in->count);
    }
    sorted[total] = ~sorted[total - 1]; /* ends the last group */
    return sorted;
}

/* Rows. */

static inline struct base_slice get_row(const struct model_entry *entry)
{
    return base_slice(entry->row, entry->row_len);
}

/* Returns whether the headers of a row's versions show that their merge is live, and that
 * reconcile_cells() can read it. */
static bool is_evidently_live(const struct model_purge *purge, struct model_entry *const *versions,
                              size_t count)
{
    int64_t live_ts = MODEL_TS_NONE, deleted_ts = MODEL_TS_NONE;
    unsigned flags = 0;

    for (size_t i = 0; i < count; i++) {
        struct model_entry *entry = versions[i];
        struct model_row row;
        if (entry->is_permanent) {
            flags |= MODEL_ROW_LIVENESS;
            continue;
        }
        if (!model_row_decode(get_row(entry), &row) || (row.flags & MODEL_ROW_ORIGINALS) ||
            ((row.flags & MODEL_ROW_LIVENESS_TTL) && row.expires_s <= purge->now_s))
            return false;

        entry->cell_at = entry->row_len - (uint32_t)row.cells.len;
        flags |= row.flags;
        live_ts = model_row_liveness_ts(&row) > live_ts ? row.row_ts : live_ts;
        deleted_ts = row.deletion.ts > deleted_ts ? row.deletion.ts : deleted_ts;
    }

    if (flags & MODEL_ROW_DELETION) /* INSERT OR REPLACE writes one just before its row */
        return live_ts > deleted_ts;
    return (flags & MODEL_ROW_LIVENESS) ||
           (!(flags & MODEL_ROW_MORTAL) && purge->drop_filter_count == 0);
}

/* Links the versions of a row to the first if they are evidently live, and returns whether so.
 * If tombstones are kept, only a single version that needs no purging qualifies. */
static inline bool link_if_live(const struct model_purge *purge,
                                struct model_entry *const *versions, size_t count)
{
    if (!purge->live_only)
        return count == 1 && model_simple_is_intact(get_row(versions[0]), purge);

    /* Versions without TTLs and deletions in their headers cannot end a permanent row. */
    bool has_permanent = false;
    uint8_t flags = MODEL_ROW_LIVENESS;
    for (size_t i = 0; i < count; i++) {
        has_permanent |= versions[i]->is_permanent;
        flags |= versions[i]->is_permanent ? 0 : *versions[i]->row;
    }
    if (!(has_permanent && model_entry_flags_are_permanent(flags)) &&
        !is_evidently_live(purge, versions, count))
        return false;
    for (size_t i = 1; i < count; i++)
        versions[i - 1]->other = versions[i];
    return true;
}

/* Reconciles and purges the versions of a row. If the result belongs in the span, versions[0]
 * becomes it. */
static int rewrite_row(struct model_span_merger *m, struct model_entry *const *versions,
                       size_t count, struct model_deletion covering, bool *is_kept)
{
    struct base_slice row = get_row(versions[0]);
    bool is_changed = false, is_live = false;

    base_buf_reset(&m->merged);
    base_buf_reset(&m->purged);
    if (count > 1 || !model_deletion_is_none(covering)) {
        for (size_t i = 0; i < count; i++)
            m->versions[i] = get_row(versions[i]);
        BASE_TRY(model_row_merge(m->versions, count, covering, &m->merged));
        row = base_buf_view(&m->merged);
    }

    if (row.len)
        BASE_TRY(model_row_purge(row, &m->purge, &m->purged, &is_changed, &is_live));
    if (is_changed)
        row = base_buf_view(&m->purged);
    *is_kept = is_live || (!m->purge.live_only && row.len);
    if (!*is_kept)
        return BASE_OK;

    m->dead_count += !is_live;
    BASE_TRY(base_arena_copy(&m->arena, row, &row));
    versions[0]->row = row.data;
    versions[0]->row_len = (uint32_t)row.len;
    versions[0]->cell_at = 0;
    versions[0]->is_permanent = false;
    return BASE_OK;
}

static inline int compare_partitions(const struct model_entry *a, const struct model_entry *b)
{
    if (a->token != b->token)
        return a->token < b->token ? -1 : 1;
    if (a->key == b->key)
        return 0;
    return base_slice_compare(base_slice(a->key, a->key_len), base_slice(b->key, b->key_len));
}

static inline int compare_rows(const struct model_entry *a, const struct model_entry *b)
{
    if (a + 1 == b && a->key == b->key) /* they are neighbours in one source */
        return -1;
    if (a->ckey_len == 1 && b->ckey_len == 1) /* the table has no clustering columns */
        return 0;
    return base_slice_compare(base_slice(a->ckey, a->ckey_len), base_slice(b->ckey, b->ckey_len));
}

static inline bool is_same_row(const struct model_entry *a, const struct model_entry *b)
{
    const size_t len = a->key_len, word = sizeof(uint64_t);
    if (a->token != b->token || len != b->key_len || compare_rows(a, b) != 0)
        return false;
    if (len < word || len > 2 * word)
        return memcmp(a->key, b->key, len) == 0;
    return base_get_le64(a->key) == base_get_le64(b->key) &&
           base_get_le64(a->key + len - word) == base_get_le64(b->key + len - word);
}

/* Sorts a few entries by insertion. Returns whether they are all equal. */
static inline bool sort_entries(struct model_entry **entries, size_t count,
                                int (*compare)(const struct model_entry *,
                                               const struct model_entry *))
{
    bool are_equal = true;
    for (size_t i = 1; i < count; i++) {
        struct model_entry *entry = entries[i];
        size_t at = i;
        int order = 0;
        for (; at > 0 && (order = compare(entries[at - 1], entry)) > 0; at--)
            entries[at] = entries[at - 1];
        entries[at] = entry;
        are_equal &= at == i && order == 0;
    }
    return are_equal;
}

/* Stores what remains of the entries of one partition at *out, and advances that pointer. It
 * may point into the same array, but not after `entries`. */
static int resolve_partition(struct model_span_merger *m, struct model_entry **entries,
                             size_t count, struct model_entry ***out)
{
    struct model_deletion covering = MODEL_DELETION_NONE, deletion;
    struct model_entry *tombstone = NULL;
    const bool is_one_row = sort_entries(entries, count, compare_rows);

    /* The partition's deletions sort first, because they have no clustering key. */
    for (; count && entries[0]->ckey_len == 0; entries++, count--) {
        memcpy(&deletion, entries[0]->row, sizeof deletion);
        covering = model_deletion_max(covering, deletion);
        if (model_deletion_equal(covering, deletion))
            tombstone = entries[0];
    }
    if (tombstone && !m->purge.live_only &&
        (covering.local_s >= m->purge.gc_before_s || covering.ts >= m->purge.purgeable_ts)) {
        *(*out)++ = tombstone;
        m->dead_count++;
    }

    for (size_t n; count; entries += n, count -= n) {
        n = is_one_row ? count : 1;
        while (n < count && compare_rows(entries[0], entries[n]) == 0)
            n++;
        bool is_kept = model_deletion_is_none(covering) && link_if_live(&m->purge, entries, n);
        if (!is_kept)
            BASE_TRY(rewrite_row(m, entries, n, covering, &is_kept));
        if (is_kept)
            *(*out)++ = entries[0];
    }
    return BASE_OK;
}

/* Replaces the *count entries of a group with their live rows, and updates *count. */
__attribute__((noinline)) static int resolve_group(struct model_span_merger *m,
                                                   struct model_entry **group, size_t *count)
{
    struct model_entry **out = group;
    const bool is_one_partition = sort_entries(group, *count, compare_partitions);
    for (size_t begin = 0, end; begin < *count; begin = end) {
        end = is_one_partition ? *count : begin + 1;
        while (end < *count && compare_partitions(group[begin], group[end]) == 0)
            end++;
        BASE_TRY(resolve_partition(m, group + begin, end - begin, &out));
    }
    *count = (size_t)(out - group);
    return BASE_OK;
}

/* Returns whether purging may change a permanent row. */
static inline bool may_lose_cells(const struct model_span_merger *m,
                                  const struct model_entry *entry)
{
    return m->purge.drop_filter_count || (*entry->row & MODEL_ROW_MORTAL);
}

/* If one input has the whole window, and its rows need no attention, consumes them into m->rows. */
static bool take_window_as_is(struct model_span_merger *m, uint32_t total)
{
    struct input *in = find_shortest_input(m);
    struct model_entry *entries = in->lookahead.list.items + in->lookahead.at;
    if (in->count < total)
        return false;

    for (uint32_t i = 0; i < total; i++) {
        if (!entries[i].is_permanent || (i && entries[i].token < entries[i - 1].token) ||
            (!m->purge.live_only && may_lose_cells(m, &entries[i])))
            return false;
        m->rows[i] = &entries[i];
    }
    model_lookahead_consume(&in->lookahead, total);
    return true;
}

/* Sets m->rows[0, total) to the live rows of the sorted window, with NULLs between them. Entries
 * that need attention are listed first, without branches, so that they can be prefetched. */
static int resolve_window(struct model_span_merger *m, const uint64_t *keys, size_t total)
{
    uint16_t listed[MODEL_SPAN_ROWS_MAX];
    size_t listed_count = 0;
    const bool purges_cells = !m->purge.live_only;

    for (size_t i = 0; i < total; i++) {
        m->rows[i] = m->slots[(keys[i] & LOW_BITS) / 2];
        listed[listed_count] = (uint16_t)i;
        listed_count += (size_t)((keys[i] ^ keys[i + 1]) <= LOW_BITS) | (~keys[i] & 1) |
                        (purges_cells && may_lose_cells(m, m->rows[i]));
    }

    for (size_t k = 0; k < listed_count && listed[k] + 1u < total; k++) {
        __builtin_prefetch(m->rows[listed[k]]->key);
        __builtin_prefetch(m->rows[listed[k]]->row);
        __builtin_prefetch(m->rows[listed[k] + 1]->key);
    }

    for (size_t k = 0, end = 0; k < listed_count; k++) {
        const size_t begin = listed[k];
        if (begin < end)
            continue;
        for (end = begin + 1; (keys[begin] ^ keys[end]) <= LOW_BITS;)
            end++;

        struct model_entry **group = m->rows + begin;
        size_t count = end - begin;
        if (count <= 2 && group[0]->ckey_len && (count == 1 || is_same_row(group[0], group[1])) &&
            link_if_live(&m->purge, group, count)) {
            if (count == 2)
                group[1] = NULL;
            continue;
        }

        BASE_TRY(resolve_group(m, group, &count));
        while (begin + count < end)
            group[count++] = NULL;
    }
    return BASE_OK;
}

int model_span_merger_next(struct model_span_merger *m, uint32_t rows_max, struct model_span *out,
                           struct base_err *err)
{
    uint64_t bound;
    *out = (struct model_span){0};
    BASE_TRY(fill_inputs(m, rows_max, &bound, err));

    const uint32_t total = choose_window(m, bound, rows_max);
    if (total == 0)
        return BASE_OK;

    if (take_window_as_is(m, total)) {
        *out = (struct model_span){m->rows, total, total, 0, &m->purge};
        return BASE_OK;
    }

    const uint64_t *key = sort_window(m);
    if (!key)
        return base_err_set(err, BASE_E_CORRUPT, "merge: partitions are out of order");

    base_arena_reset(&m->arena);
    m->dead_count = 0;
    BASE_TRY(base_err_explain(err, resolve_window(m, key, total), "merge: cannot read row"));

    /* Close the gaps that merged and dead rows have left. */
    uint32_t count = 0;
    for (size_t i = 0; i < total; i++) {
        struct model_entry *row = m->rows[i];
        m->rows[count] = row;
        count += row != NULL;
    }
    *out = (struct model_span){m->rows, count, total, m->dead_count, &m->purge};
    return BASE_OK;
}

/* Cells. */

/* Returns the position after a varint, or `end` if the varint is long or close to it. */
static inline const uint8_t *skip_varint(const uint8_t *p, const uint8_t *end)
{
    const uint64_t stops = end - p >= 8 ? ~base_get_le64(p) & UINT64_C(0x8080808080808080) : 0;
    return stops ? p + (unsigned)__builtin_ctzll(stops) / 8 + 1 : end;
}

/* Positions `it` at or before the first cell of `column`, by skipping cells of the common kinds
 * without decoding them. Returns false if the row is corrupt. */
__attribute__((always_inline)) static inline bool
approach_column(struct model_entry *entry, uint32_t column, struct model_cells *it)
{
    const uint8_t *p = entry->row + MODEL_ROW_HEAD_LEN, *const end = entry->row + entry->row_len;
    uint32_t passed = 0;

    /* An earlier call may have left a position before this column. */
    if (entry->cell_at && entry->cell_column < column) {
        p = entry->row + entry->cell_at;
        passed = entry->cell_column;
    } else if (!entry->is_permanent) {
        struct model_row row;
        if (!model_row_decode(get_row(entry), &row))
            return false;
        p = end - row.cells.len;
    }

    while (end - p >= 3 && passed + p[0] < column) {
        const uint8_t *len = p + 2;
        if (BASE_UNLIKELY(p[1])) {
            if (p[1] & MODEL_CELL_OWN_TS)
                len = skip_varint(len, end);
            if (p[1] & MODEL_CELL_EXPIRING)
                len = skip_varint(skip_varint(len, end), end);
            if (len == end || (p[1] & ~(MODEL_CELL_OWN_TS | MODEL_CELL_EXPIRING)))
                break;
        }
        if (BASE_UNLIKELY((p[0] | *len) >= 0x80 || *len >= end - len))
            break;
        passed += p[0];
        p = len + 1 + *len;
    }

    entry->cell_at = (uint32_t)(p - entry->row);
    entry->cell_column = passed;
    *it = (struct model_cells){{p, end}, (int64_t)base_get_le64(entry->row + 1), passed};
    return true;
}

/* Finds a version's cell in a column. Returns 1, 0 if there is none, or -1 for a corrupt row. */
static inline int find_cell(struct model_entry *entry, uint32_t column, struct model_cell *cell)
{
    struct model_cells it;
    while (approach_column(entry, column, &it)) {
        const int more = base_reader_left(&it.reader) ? model_cells_next(&it, cell) : 0;
        if (more <= 0 || cell->column >= column)
            return more > 0 ? cell->column == column : more;
        entry->cell_at = (uint32_t)(it.reader.next - entry->row);
        entry->cell_column = it.column;
    }
    return -1;
}

/* Sets *value to that of the cell that wins among a row's versions, or to null if that cell is
 * deleted, has expired or is not newer than `hidden_ts`. */
__attribute__((noinline)) static int reconcile_cells(struct model_entry *entry, uint32_t column,
                                                     int64_t now_s, int64_t hidden_ts,
                                                     struct base_slice *value)
{
    struct model_cell cells[2], *winner = NULL;

    for (; entry; entry = entry->other) {
        struct model_cell *cell = &cells[winner == cells];
        const int found = find_cell(entry, column, cell);
        if (found < 0)
            return BASE_E_CORRUPT;
        struct model_row row;
        if ((*entry->row & MODEL_ROW_DELETION) && model_row_decode(get_row(entry), &row) &&
            row.deletion.ts > hidden_ts)
            hidden_ts = row.deletion.ts;
        if (found && (!winner || model_cell_compare(cell, winner) < 0))
            winner = cell;
    }

    if (!winner || !model_cell_is_live(winner) || winner->ts <= hidden_ts ||
        ((winner->flags & MODEL_CELL_EXPIRING) && winner->local_s <= now_s))
        *value = (struct base_slice){0};
    else
        *value = winner->value.len ? winner->value : BASE_SLICE_LIT("");
    return BASE_OK;
}

/* Reads a cell of a permanent row if it and the cells that must be passed are plain and short.
 * Returns false otherwise. Such a cell has one byte each for its column delta, flags and length. */
static inline bool get_plain_cell(struct model_entry *entry, uint32_t column,
                                  struct base_slice *value)
{
    const uint8_t *row = entry->row;
    const size_t end = entry->row_len;
    size_t at = MODEL_ROW_HEAD_LEN;
    uint32_t passed = 0;

    if (entry->cell_at && entry->cell_column < column) {
        at = entry->cell_at;
        passed = entry->cell_column;
    }

    while (at + sizeof(uint32_t) <= end) {
        const uint32_t head = base_get_le32(row + at);
        const size_t len = row[at + 2];
        if (head & 0x80ff80)
            break;
        passed += head & 0xff;
        at += 3 + len;

        if (passed < column)
            continue;
        if (passed > column || at > end)
            break;
        *value = base_slice(row + at - len, len);
        entry->cell_at = (uint32_t)at;
        entry->cell_column = column;
        return true;
    }
    return false;
}

int model_span_get_cells(const struct model_span *span, uint32_t column, const uint16_t *selected,
                         uint32_t count, struct base_slice *values)
{
    const struct model_purge *purge = span->purge;
    int64_t hidden_ts = MODEL_TS_NONE;

    for (size_t i = 0; i < purge->drop_filter_count; i++) {
        const struct model_drop_filter *filter = &purge->drop_filters[i];
        if (filter->id == column)
            hidden_ts = filter->is_readded ? filter->ts_max : INT64_MAX;
    }

    for (const uint16_t *i = selected; i < selected + count; i++) {
        struct model_entry *entry = span->rows[*i];
        struct model_cells it;
        if (*i + 2u * PREFETCH_ROWS < span->count) {
            const uint8_t *ahead = span->rows[*i + PREFETCH_ROWS]->row;
            __builtin_prefetch(span->rows[*i + 2 * PREFETCH_ROWS]);
            __builtin_prefetch(ahead);
            __builtin_prefetch((const void *)((uintptr_t)ahead + 64));
        }

        /* A plain cell has the timestamp of its row, so it is live if that has one version. */
        const bool is_single = !entry->other && hidden_ts == MODEL_TS_NONE;
        if (BASE_LIKELY(is_single && entry->is_permanent &&
                        get_plain_cell(entry, column, &values[*i])))
            continue;
        if (!is_single || !approach_column(entry, column, &it) ||
            !model_cells_next_plain(&it, &values[*i]) || it.column != column)
            BASE_TRY(reconcile_cells(entry, column, purge->now_s, hidden_ts, &values[*i]));
    }
    return BASE_OK;
}
