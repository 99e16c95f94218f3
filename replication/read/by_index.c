/* Secondary index reads: filter pushdown, and the equivalent of Cassandra's replica filtering
 * protection.
 *
 * Choosing the filters. If only one replica is read, it evaluates all filters and chooses its own
 * index. If replicas are compared, they can evaluate only one filter on a non-key column, and all
 * must evaluate the same one. The reason is that a merged row may match two filters although each
 * replica's version matches only one. Bounds on one column count as one filter, because they test
 * the same cell. Filters on key columns are sent too, because a replica that
 * has any part of a row has its key. The exception is a clustering filter combined with a filter on
 * a static column, since a replica with the static row may have none of the rows. If several
 * filters have an index, one replica (preferably the local one) first reports the number of matches
 * for each (phase CHOOSE in fetch.c). Its response affects only how much is read.
 *
 * Digest mismatch (phase ROW_KEYS). If a merged row matches the filters, its winning cell is on one
 * of the replicas read, and the row matches there. It therefore appears in some page, so it is
 * enough to read the union of the pages' keys from all replicas. A replica whose page lacks a row
 * may still have an older or a deleted version of it. For a filter on the partition (a static
 * column or a partition key component), all rows of the partition are read, because the replicas
 * may have different rows. */
#include "model/row/index_terms.h"
#include "model/row/mutation.h"
#include "model/type/key.h"
#include "replication/read/read_private.h"

#define ROW_KEYS_BYTES_MAX ((size_t)4 << 20)

/* Choosing the filters. */

/* Returns how many lookups in indexes the command's filters allow. Adjacent bounds on a column are
 * one lookup. */
static size_t count_lookups(const struct model_table *table, const struct model_read *cmd)
{
    size_t n = 0;
    for (size_t i = 0; i < cmd->filter_count && !cmd->no_index; i++)
        n += model_index_can_narrow(table, cmd, &cmd->filters[i]) &&
             !(i && model_index_bounds_same_column(&cmd->filters[i - 1], &cmd->filters[i]));
    return n;
}

static bool reserve_filters(struct repli_fetch *f)
{
    return base_array_reserve((void **)&f->filters, &f->filter_cap, f->request.cmd.filter_count,
                              sizeof *f->filters) == BASE_OK;
}

/* Returns whether the replicas may evaluate `filter` in addition to `index_filter`, the filter
 * whose index is used. */
static bool can_push_with(const struct repli_fetch *f, const struct model_filter *index_filter,
                          const struct model_filter *filter)
{
    const struct model_column *column = model_table_column_by_id(f->table, filter->column),
                              *index_column =
                                  model_table_column_by_id(f->table, index_filter->column);
    if (filter == index_filter || !repli_fetch_compares(f) ||
        model_index_bounds_same_column(filter, index_filter))
        return true;
    return column && model_column_is_key(column) &&
           (index_column->kind != MODEL_COLUMN_STATIC ||
            column->kind == MODEL_COLUMN_PARTITION_KEY);
}

bool repli_can_push_all_filters(const struct model_table *table, const struct model_read *cmd,
                                unsigned required)
{
    bool is_one_filter = true;
    for (size_t i = 1; i < cmd->filter_count; i++)
        is_one_filter &= model_index_bounds_same_column(&cmd->filters[0], &cmd->filters[i]);
    return (is_one_filter || required == 1) && count_lookups(table, cmd) > 0;
}

int repli_select_replica_filters(struct repli_fetch *f)
{
    struct model_command *r = &f->request;
    const struct model_read *cmd = &r->cmd;

    r->by_index = r->count = false;
    r->index_count = 0;

    if (r->rank.count) { /* a row must not count on a replica if the coordinator filters it out */
        r->by_index = cmd->filter_count > 0;
        r->index = cmd->filters;
        r->index_count = cmd->filter_count;
        return BASE_OK;
    }

    if (!count_lookups(f->table, cmd))
        return BASE_OK;
    if (!reserve_filters(f))
        return BASE_E_NOMEM;

    const struct model_filter *index_filter = model_index_choose_filter(f->table, cmd);
    if (f->index_choice < cmd->filter_count &&
        model_index_can_narrow(f->table, cmd, &cmd->filters[f->index_choice]))
        index_filter = &cmd->filters[f->index_choice];

    for (size_t i = 0; i < cmd->filter_count; i++)
        if (can_push_with(f, index_filter, &cmd->filters[i]))
            f->filters[r->index_count++] = cmd->filters[i];
    r->by_index = true;
    r->index = f->filters;

    if (r->index_count < cmd->filter_count && r->limits.rows_max < REPLI_FILTERED_PAGE_ROWS)
        r->limits.rows_max = REPLI_FILTERED_PAGE_ROWS;
    return BASE_OK;
}

bool repli_uses_index(const struct repli_fetch *f)
{
    return count_lookups(f->table, &f->request.cmd) > 0;
}

bool repli_needs_index_choice(const struct repli_fetch *f)
{
    return f->index_choice == SIZE_MAX && repli_fetch_compares(f) && f->member_count &&
           !f->request.rank.count && f->request.cmd.filter_count > 1 &&
           count_lookups(f->table, &f->request.cmd) > 1;
}

int repli_index_choice_encode_request(struct repli_fetch *f)
{
    struct model_command request = f->request;
    const struct model_read *cmd = &f->request.cmd;
    if (!reserve_filters(f))
        return BASE_E_NOMEM;
    request.by_index = request.count = true;
    request.index = f->filters;
    request.index_count = 0;
    for (size_t i = 0; i < cmd->filter_count; i++)
        if (model_index_can_narrow(f->table, cmd, &cmd->filters[i]))
            f->filters[request.index_count++] = cmd->filters[i];
    base_buf_reset(&f->body);
    return model_command_encode(&request, &f->body);
}

void repli_index_choice_apply_counts(struct repli_fetch *f, const struct base_slice *response)
{
    const struct model_read *cmd = &f->request.cmd;
    struct base_reader in = base_reader(response ? *response : (struct base_slice){0});
    uint64_t least = UINT64_MAX, count;
    f->index_choice = (size_t)(model_index_choose_filter(f->table, cmd) - cmd->filters);
    for (size_t i = 0; i < cmd->filter_count; i++) {
        if (!model_index_can_narrow(f->table, cmd, &cmd->filters[i]))
            continue;
        if (!base_get_varint(&in, &count))
            break; /* use the counts received so far */
        if (count < least) {
            least = count;
            f->index_choice = i;
        }
    }
}

/* Collecting keys after a digest mismatch. */

struct row_key {
    /* offsets and lengths within key_collector.bytes */
    size_t pkey_at, pkey_len, ckey_at, ckey_len;
};
struct key_collector {
    struct base_buf bytes;
    struct row_key *row_keys;
    size_t count, cap;
};

/* Adds a key; an empty `ckey` selects the whole partition. *pkey_at is the offset of the copy of
 * `pkey` that the partition's keys share, or SIZE_MAX if there is none yet. */
static int add_row_key(struct key_collector *collector, struct base_slice pkey, size_t *pkey_at,
                       struct base_slice ckey)
{
    BASE_TRY(base_array_reserve((void **)&collector->row_keys, &collector->cap,
                                collector->count + 1, sizeof *collector->row_keys));
    if (*pkey_at == SIZE_MAX) {
        *pkey_at = collector->bytes.len;
        BASE_TRY(base_buf_put_slice(&collector->bytes, pkey));
    }
    collector->row_keys[collector->count++] =
        (struct row_key){*pkey_at, pkey.len, collector->bytes.len, ckey.len};
    return base_buf_put_slice(&collector->bytes, ckey);
}

/* Adds the keys of one partition's rows. */
static int add_partition_keys(struct key_collector *collector, struct model_source *source,
                              const struct model_partition *p)
{
    size_t pkey_at = SIZE_MAX;
    struct model_item item;
    do {
        BASE_TRY(source->ops->next(source, &item, NULL));
        if (item.kind == MODEL_ITEM_ROW)
            BASE_TRY(add_row_key(collector, p->pkey, &pkey_at, item.ckey));
    } while (item.kind != MODEL_ITEM_END);
    return BASE_OK;
}

/* Adds the keys of the data that the contact's page of unrepaired data lacks. The replica may have
 * that data in repaired files, so these keys are read again from all files. A partition's deletion
 * and static row are returned with any of its keys, so a key before all rows requests them. */
static int add_missing_keys(struct key_collector *collector, const struct repli_contact *c)
{
    static const uint8_t before[] = {MODEL_KEY_BEFORE};
    struct base_reader in = base_reader(base_buf_view(&c->repair));
    struct base_slice ckey, row;
    struct model_mutation m;

    for (size_t i = 0; i < c->repair_count; i++) {
        size_t pkey_at = SIZE_MAX;
        if (!model_mutation_decode(&in, &m))
            return BASE_E_CORRUPT;

        /* A range tombstone may cover any row, so it requests the whole partition. */
        if (m.range_count || !m.row_count)
            BASE_TRY(add_row_key(collector, m.pkey, &pkey_at,
                                 base_slice(before, m.range_count ? 0 : sizeof before)));
        while (m.row_count-- && model_mutation_next_row(&m.rows, &ckey, &row))
            BASE_TRY(add_row_key(collector, m.pkey, &pkey_at, ckey));
    }
    return BASE_OK;
}

/* Adds the keys in the contact's page up to `end`: those of its rows if `by_row` is set, and
 * otherwise those of its partitions. */
static int add_page_keys(struct key_collector *collector, const struct repli_fetch *f,
                         const struct repli_contact *c, const struct model_page_end *end,
                         bool by_row)
{
    struct model_source *source;
    struct model_partition p;
    BASE_TRY(model_page_open_source(base_buf_view(&c->page), f->request.cmd.reversed, end, &source,
                                    NULL));
    int rc = BASE_OK;
    while (rc == BASE_OK && (rc = source->ops->partition(source, &p, NULL)) == BASE_OK &&
           p.pkey.len) {
        size_t pkey_at = SIZE_MAX;
        if (by_row)
            rc = add_partition_keys(collector, source, &p);
        else
            rc = add_row_key(collector, p.pkey, &pkey_at, (struct base_slice){0});
    }
    source->ops->close(source);
    return rc;
}

static int compare_row_keys(const void *a, const void *b, void *ctx)
{
    const struct key_collector *collector = ctx;
    const struct row_key *x = a, *y = b;
    int c = base_slice_compare(base_slice(collector->bytes.data + x->pkey_at, x->pkey_len),
                               base_slice(collector->bytes.data + y->pkey_at, y->pkey_len));
    return c ? c
             : base_slice_compare(base_slice(collector->bytes.data + x->ckey_at, x->ckey_len),
                                  base_slice(collector->bytes.data + y->ckey_at, y->ckey_len));
}

/* Replaces `out` with the collected keys, sorted and without duplicates. */
static int put_row_keys(struct key_collector *collector, struct base_buf *out)
{
    if (collector->count)
        qsort_r(collector->row_keys, collector->count, sizeof *collector->row_keys,
                compare_row_keys, collector);
    base_buf_reset(out);
    for (size_t i = 0; i < collector->count; i++) {
        const struct row_key *p = &collector->row_keys[i];
        if (i && compare_row_keys(p - 1, p, collector) == 0)
            continue;
        base_buf_add_bytes(out, base_slice(collector->bytes.data + p->pkey_at, p->pkey_len));
        base_buf_add_bytes(out, base_slice(collector->bytes.data + p->ckey_at, p->ckey_len));
    }
    return base_buf_end(out);
}

int repli_collect_row_keys(struct repli_fetch *f)
{
    bool by_row = f->request.rank.count > 0;
    for (size_t i = 0; i < f->request.index_count; i++) {
        const struct model_column *column =
            model_table_column_by_id(f->table, f->request.index[i].column);
        by_row |= column &&
                  (column->kind == MODEL_COLUMN_REGULAR || column->kind == MODEL_COLUMN_CLUSTERING);
    }

    struct key_collector collector = {0};
    size_t n;
    struct model_page_end end = repli_find_smallest_page_end(f, &n);
    int rc = f->request.cmd.unrepaired_s ? repli_repair_merge(f, true, &f->err) : BASE_OK;

    base_buf_init(&collector.bytes, ROW_KEYS_BYTES_MAX);
    for (struct repli_contact *c = f->contacts; rc == BASE_OK && c; c = c->next)
        if (c->state == REPLI_CONTACT_RESPONDED && c->has_page)
            rc = f->request.cmd.unrepaired_s ? add_missing_keys(&collector, c)
                                             : add_page_keys(&collector, f, c, &end, by_row);
    if (rc == BASE_OK)
        rc = put_row_keys(&collector, &f->row_keys);

    f->row_keys_more = end.more;
    if (rc == BASE_OK)
        rc = repli_position_set(&f->row_keys_end, end.pkey, end.ckey);

    free(collector.row_keys);
    base_buf_fini(&collector.bytes);
    return rc;
}
