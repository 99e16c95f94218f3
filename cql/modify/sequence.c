/* Lets a write of a transaction build on the earlier ones. An operation that reads its column, such
 * as `v = v + 1` or `l[0] = 1`, receives the stored row with the cells of the earlier statements
 * applied to it.
 *
 * Deletions of whole rows, ranges and partitions are not applied. As in Cassandra, they remove only
 * the data that the transaction does not write. */
#include "base/checksum.h"
#include "base/container/arena_array.h"
#include "cql/modify/modify_private.h"

/* The cells that one statement has written to one row. */
struct written_row {
    const struct model_table *table;
    struct base_slice pkey, ckey, row;
    struct base_hash_entry by_key;
};

static uint64_t hash_key(struct base_slice pkey, struct base_slice ckey)
{
    return base_checksum_seeded(ckey.data, ckey.len, base_checksum(pkey.data, pkey.len));
}

int cqli_sequence_record(struct cqli_update *u, struct base_slice pkey, struct base_slice ckey,
                         struct base_slice row)
{
    struct written_row *written = base_arena_alloc(u->eval.arena, sizeof *written);
    if (!written)
        return cqli_eval_no_memory(&u->eval);
    *written =
        (struct written_row){.table = u->modify->table, .pkey = pkey, .ckey = ckey, .row = row};
    base_hash_insert(&u->run->written_rows, &written->by_key, hash_key(pkey, ckey));
    return BASE_OK;
}

/* Replaces the live *row with a copy of its cells that has the oldest possible timestamp. The
 * commit will raise the transaction's writes above the stored ones, whatever their clock was. */
static int backdate_cells(struct base_arena *arena, struct base_slice *row)
{
    struct model_row_builder builder;
    struct base_buf out;
    struct model_cells it;
    struct model_cell cell;
    int more = 0;
    if (!model_cells_open(*row, &it))
        return BASE_E_CORRUPT;

    base_buf_init_in_arena(&out, arena, CQLI_WRITE_LEN_MAX);
    BASE_TRY(model_row_begin(&builder, &out, MODEL_TS_UNKNOWN));
    while ((more = model_cells_next(&it, &cell)) > 0) {
        cell.ts = MODEL_TS_UNKNOWN;
        if (!(cell.flags & MODEL_CELL_COMPLEX_DELETION))
            BASE_TRY(model_row_put_cell(&builder, &cell));
    }

    model_row_end(&builder);
    *row = base_buf_view(&out);
    return more < 0 ? BASE_E_CORRUPT : BASE_OK;
}

/* Replaces *row with the live cells that result from merging the `count` written `versions` over
 * it. The array has room for one more. */
static int merge_over(struct cqli_update *u, struct base_slice *versions, size_t count,
                      struct base_slice *row)
{
    const struct model_purge purge = {.now_s = u->now_s, .live_only = true};
    struct base_buf merged, live;
    base_buf_init(&merged, CQLI_WRITE_LEN_MAX);
    base_buf_init_in_arena(&live, u->eval.arena, CQLI_WRITE_LEN_MAX);
    int rc = row->len ? backdate_cells(u->eval.arena, row) : BASE_OK;
    versions[count] = *row;
    if (rc == BASE_OK)
        rc = model_row_merge(versions, count + (row->len > 0), MODEL_DELETION_NONE, &merged);
    if (rc == BASE_OK && merged.len)
        rc = model_row_purge(base_buf_view(&merged), &purge, &live, NULL, NULL);
    base_buf_fini(&merged);
    *row = base_buf_view(&live);
    return rc;
}

int cqli_sequence_apply(struct cqli_update *u, struct base_slice pkey, struct base_slice ckey,
                        struct base_slice *row)
{
    struct base_slice *versions = NULL;
    size_t count = 0, cap = 0;
    BASE_HASH_FOREACH_MATCH (struct written_row, written, &u->run->written_rows,
                             hash_key(pkey, ckey), by_key) {
        if (written->table != u->modify->table || !base_slice_equal(written->pkey, pkey) ||
            !base_slice_equal(written->ckey, ckey))
            continue;
        if (base_arena_array_reserve(u->eval.arena, (void **)&versions, &cap, count + 2,
                                     sizeof *versions) != BASE_OK)
            return cqli_eval_no_memory(&u->eval);
        versions[count++] = written->row;
    }
    return cqli_check_alloc(u->eval.err, count ? merge_over(u, versions, count, row) : BASE_OK);
}
