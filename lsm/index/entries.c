/* The entries of an index in the order of their keys, in either direction: a merge of the trees of
 * all memtable shards and of all components (lsm/index/index.h). */
#include "lsm/index/index.h"

#include "lsm/sstable/cursor.h"
#include "lsm/sstable/format.h"
#include "model/row/index_terms.h"

#define KEY_BYTES_MAX ((size_t)4 << 20)

/* One shard of a memtable, or one component. */
struct input {
    struct base_slice key; /* the current entry; empty at the end */
    struct lsmi_memtable *memtable;
    unsigned shard;
    size_t index; /* position of the index in the memtable's own indexer */
    struct lsm_sstable *sst;
    struct lsmi_sst_cursor *cursor; /* over the component; its `target` holds `key` */
    /* The current term's part of the cursor's block, of which only the unread rows are left. */
    struct lsmi_block_partition term;
    uint32_t next_term; /* position in the block; one more than that if descending */
};

struct lsmi_entries {
    const struct lsmi_lookup_config *config;
    uint32_t index_id;
    bool descending;
    struct base_slice end;
    struct base_buf last, item;
    size_t count;
    struct input inputs[];
};

static int advance_component(struct lsmi_entries *e, struct input *in, struct base_err *err)
{
    struct lsmi_sst_cursor *c = in->cursor;
    struct model_item item;
    in->key = (struct base_slice){0};

    while (in->term.row_begin == in->term.row_end) {
        bool moved;
        if (in->next_term != (e->descending ? 0 : c->data->keys.count)) {
            lsmi_block_get_partition(c->data, e->descending ? --in->next_term : in->next_term++,
                                     &in->term);
            continue;
        }

        BASE_TRY(lsmi_cursor_move(c, e->descending ? -1 : 1, &moved, err));
        if (!moved)
            return BASE_OK;
        in->next_term = e->descending ? c->data->keys.count : 0;
    }

    BASE_TRY(lsmi_block_copy_pkey(c->data, in->next_term - !e->descending, &c->target));
    BASE_TRY(lsmi_block_begin_items(c->data, &in->term, &e->item));
    lsmi_block_get_item(c->data, e->descending ? --in->term.row_end : in->term.row_begin++,
                        e->item.data, in->term.ckey_prefix.len, &item);
    BASE_TRY(base_buf_put_slice(&c->target, item.ckey));
    in->key = base_buf_view(&c->target);
    return BASE_OK;
}

static int seek_component(struct lsmi_entries *e, struct input *in, struct base_slice start,
                          struct base_err *err)
{
    bool is_equal;
    BASE_TRY(lsmi_cursor_seek(in->cursor, start, err));
    in->next_term = lsmi_block_find_partition(in->cursor->data, start, &is_equal);
    in->term = (struct lsmi_block_partition){0};
    return advance_component(e, in, err);
}

/* Moves the input to its first entry beyond `start`, or to its next entry if `start` is empty. */
static int move_input(struct lsmi_entries *e, struct input *in, struct base_slice start,
                      struct base_err *err)
{
    if (in->memtable) {
        in->key = lsmi_mt_index_get_neighbour(in->memtable, in->shard, in->index,
                                              start.len ? start : in->key, e->descending);
        return BASE_OK;
    }
    const int rc = start.len ? seek_component(e, in, start, err) : advance_component(e, in, err);
    if (rc == BASE_E_CORRUPT)
        e->config->on_corrupt(e->config->ctx, in->sst, in->cursor->sst);
    return rc;
}

static int add_memtable(struct lsmi_entries *e, struct lsmi_memtable *mt, uint32_t index_id,
                        bool *lists_all_nulls)
{
    size_t index = 0;
    if (lsmi_memtable_size(mt) == 0)
        return BASE_OK;
    if (!lsmi_indexer_has_index(mt->indexer, index_id))
        return BASE_E_NOTFOUND;
    while (model_indexer_id(mt->indexer, index) != index_id)
        index++;
    for (unsigned shard = 0; shard < mt->shard_count; shard++)
        e->inputs[e->count++] = (struct input){.memtable = mt, .shard = shard, .index = index};
    *lists_all_nulls &= lsmi_mt_index_lists_all_nulls(mt, index);
    return BASE_OK;
}

static int add_sstable(struct lsmi_entries *e, struct lsm_sstable *sst, uint32_t index_id,
                       bool *lists_all_nulls)
{
    struct lsm_sstable *component = lsmi_component_find(sst, index_id);
    struct lsmi_sst_cursor *cursor;
    int rc = BASE_OK;
    if (!component)
        return BASE_E_NOTFOUND;
    *lists_all_nulls &= lsmi_component_lists_all_nulls(component);
    if (component->root->keys.count && (rc = lsmi_cursor_new(&cursor)) == BASE_OK) {
        lsmi_cursor_attach(cursor, component, false);
        e->inputs[e->count++] = (struct input){.sst = sst, .cursor = cursor};
    }
    lsmi_sst_release(component);
    return rc;
}

int lsmi_entries_open(const struct lsmi_lookup_config *config, uint32_t index_id, bool descending,
                      struct lsmi_entries **out, bool *lists_all_nulls)
{
    const size_t count = config->memtable_count * LSMI_SHARDS_MAX + config->sstable_count;
    struct lsmi_entries *e = *out = malloc(sizeof *e + count * sizeof *e->inputs);
    if (!e)
        return BASE_E_NOMEM;
    *e = (struct lsmi_entries){.config = config, .index_id = index_id, .descending = descending};
    base_buf_init(&e->last, KEY_BYTES_MAX);
    base_buf_init(&e->item, KEY_BYTES_MAX);
    *lists_all_nulls = true;
    for (size_t i = 0; i < config->memtable_count; i++)
        BASE_TRY(add_memtable(e, config->memtables[i], index_id, lists_all_nulls));
    for (size_t i = 0; i < config->sstable_count; i++)
        if (lsmi_lookup_covers(config->cmd, config->sstables[i]))
            BASE_TRY(add_sstable(e, config->sstables[i], index_id, lists_all_nulls));
    return BASE_OK;
}

int lsmi_entries_seek(struct lsmi_entries *e, struct model_range terms, struct base_err *err)
{
    if (!terms.hi.len)
        terms.hi = BASE_SLICE_LIT("\xff\xff\xff\xff\xff\xff\xff\xff");
    e->end = e->descending ? terms.lo : terms.hi;
    base_buf_reset(&e->last);

    const struct base_slice start = e->descending ? terms.hi : terms.lo;
    for (size_t i = 0, at = 0, prefetched = 0; i < e->count; i++) {
        while (e->inputs[i].sst && e->inputs[i].sst != e->config->sstables[at])
            at++;
        if (e->inputs[i].sst && at >= prefetched)
            prefetched = lsmi_lookup_prefetch(e->config, e->index_id, at, start, 0);
        BASE_TRY(move_input(e, &e->inputs[i], start, err));
    }
    return BASE_OK;
}

int lsmi_entries_next(struct lsmi_entries *e, struct base_slice *key, struct base_err *err)
{
    struct base_slice first = e->end;
    *key = (struct base_slice){0};
    for (struct input *in = e->inputs; in < e->inputs + e->count; in++) {
        if (in->key.len && base_slice_equal(in->key, base_buf_view(&e->last)))
            BASE_TRY(move_input(e, in, (struct base_slice){0}, err));
        if (in->key.len && (base_slice_compare(in->key, first) < 0) != e->descending)
            *key = first = in->key;
    }
    return base_buf_set(&e->last, *key);
}

void lsmi_entries_close(struct lsmi_entries *e)
{
    if (!e)
        return;
    for (size_t i = 0; i < e->count; i++)
        lsmi_cursor_free(e->inputs[i].cursor);
    base_buf_fini(&e->last);
    base_buf_fini(&e->item);
    free(e);
}
