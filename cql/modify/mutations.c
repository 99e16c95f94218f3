/* Mutation collector. Combines the rows and tombstones of several statements into one mutation per
 * partition and table, so that a batch's changes to one partition become visible together.
 *
 * Invariants:
 *  1. Each partition of a statement has one entry.
 *  2. Rows that were added in order and without duplicates (the common case) are encoded as they
 *     are. Otherwise they are sorted, and versions of one row are combined by the shared row merge
 *     (model/row/row.h). */
#include "base/budget.h"
#include "cql/modify/modify_private.h"
#include "model/row/mutation.h"
#include "model/schema/table.h"

#include <stdlib.h>

int cqli_mutations_append_partition(struct cqli_mutations *collector,
                                    const struct model_table *table, struct base_slice pkey,
                                    struct cqli_partition **out)
{
    struct cqli_partition *p = *out = base_arena_alloc(collector->arena, sizeof *p);
    if (!p)
        return base_err_no_memory(collector->err, NULL);
    *p = (struct cqli_partition){.table = table, .pkey = pkey, .deletion = MODEL_DELETION_NONE};
    if (collector->last)
        collector->last->next = p;
    else
        collector->first = p;
    collector->last = p;
    return BASE_OK;
}

int cqli_mutations_find_or_add_partition(struct cqli_mutations *collector,
                                         const struct model_table *table, struct base_slice pkey,
                                         struct cqli_partition **out)
{
    BASE_ASSERT(pkey.len >= 8);
    /* The key starts with its token, which is already a hash, so the byte order does not matter. */
    const uint64_t hash = base_get_le64(pkey.data);
    BASE_HASH_FOREACH_MATCH (struct cqli_partition, p, &collector->partitions, hash, by_pkey) {
        if (p->table == table && base_slice_equal(p->pkey, pkey)) {
            *out = p;
            return BASE_OK;
        }
    }
    BASE_TRY(cqli_mutations_append_partition(collector, table, pkey, out));
    base_hash_insert(&collector->partitions, &(*out)->by_pkey, hash);
    return BASE_OK;
}

/* Allocates a part, and charges the `encoded_len` bytes that it will take in the write. */
static void *alloc_part(struct cqli_mutations *collector, size_t size, size_t encoded_len)
{
    return base_account_charge(collector->arena->account, encoded_len) == BASE_OK
               ? base_arena_alloc(collector->arena, size)
               : NULL;
}

static struct cqli_row_part *new_row(struct cqli_mutations *collector, struct base_slice ckey,
                                     struct base_slice row)
{
    struct cqli_row_part *part = alloc_part(collector, sizeof *part, ckey.len + row.len);
    if (part)
        *part = (struct cqli_row_part){ckey, row, NULL};
    return part;
}

int cqli_mutations_add_row(struct cqli_mutations *collector, struct cqli_partition *to,
                           struct base_slice ckey, struct base_slice row)
{
    if (row.len == 0)
        return BASE_OK;
    struct cqli_row_part *part = new_row(collector, ckey, row);
    if (!part)
        return base_err_no_memory(collector->err, NULL);
    if (!to->last_row) {
        to->rows = part;
    } else {
        to->unsorted = to->unsorted || base_slice_compare(to->last_row->ckey, ckey) >= 0;
        to->last_row->next = part;
    }
    to->last_row = part;
    to->row_count++;
    return BASE_OK;
}

int cqli_mutations_add_static_row(struct cqli_mutations *collector, struct cqli_partition *to,
                                  struct base_slice row)
{
    if (row.len == 0)
        return BASE_OK;
    struct cqli_row_part *part = new_row(collector, (struct base_slice){0}, row);
    if (!part)
        return base_err_no_memory(collector->err, NULL);
    part->next = to->static_rows;
    to->static_rows = part;
    to->static_count++;
    return BASE_OK;
}

int cqli_mutations_add_range_tombstone(struct cqli_mutations *collector, struct cqli_partition *to,
                                       struct base_slice lo, struct base_slice hi,
                                       struct model_deletion deletion)
{
    struct cqli_range_part *part = alloc_part(collector, sizeof *part, lo.len + hi.len);
    if (!part)
        return base_err_no_memory(collector->err, NULL);
    *part = (struct cqli_range_part){{lo, hi, deletion}, to->ranges};
    to->ranges = part;
    to->range_count++;
    return BASE_OK;
}

void cqli_mutations_clear(struct cqli_mutations *collector)
{
    for (struct cqli_partition *p = collector->first; p; p = p->next) {
        p->rows = p->last_row = p->static_rows = NULL;
        p->ranges = NULL;
        p->row_count = p->static_count = p->range_count = 0;
        p->deletion = MODEL_DELETION_NONE;
    }
}

/* Encoding. */

static int copy_rows_to_array(struct cqli_mutations *collector, struct cqli_row_part *from,
                              size_t count, struct model_mutation_row_part **out)
{
    *out = base_arena_alloc(collector->arena, (count + 1) * sizeof **out);
    if (!*out)
        return BASE_E_NOMEM;
    for (size_t i = 0; from; from = from->next)
        (*out)[i++] = (struct model_mutation_row_part){from->ckey, from->row};
    return BASE_OK;
}

static int put_partition(struct cqli_mutations *collector, struct cqli_partition *p,
                         struct base_buf *out)
{
    if (p->row_count == 1 && !p->static_rows && !p->ranges && model_deletion_is_none(p->deletion))
        return model_mutation_put_row(out, p->table->id, p->pkey, p->rows->ckey, p->rows->row);

    struct model_mutation_row_part *rows = NULL, *statics = NULL;
    struct model_range_deletion *ranges =
        base_arena_alloc(collector->arena, (p->range_count + 1) * sizeof *ranges);
    struct base_slice static_row = p->static_rows ? p->static_rows->row : (struct base_slice){0};
    size_t count = p->row_count, i = 0;
    if (!ranges)
        return BASE_E_NOMEM;

    BASE_TRY(copy_rows_to_array(collector, p->rows, count, &rows));
    if (p->unsorted) {
        qsort(rows, count, sizeof *rows, model_mutation_compare_row_parts);
        BASE_TRY(model_mutation_merge_rows(rows, &count, collector->arena));
    }
    if (p->static_count > 1) {
        size_t static_count = p->static_count;
        BASE_TRY(copy_rows_to_array(collector, p->static_rows, static_count, &statics));
        BASE_TRY(model_mutation_merge_rows(statics, &static_count, collector->arena));
        static_row = statics[0].row;
    }

    for (const struct cqli_range_part *range = p->ranges; range; range = range->next)
        ranges[i++] = range->range;
    return model_mutation_put(out, p->table->id, p->pkey, p->deletion, static_row, ranges,
                              p->range_count, rows, count);
}

static bool is_empty(const struct cqli_partition *p)
{
    return !p->rows && !p->static_rows && !p->ranges && model_deletion_is_none(p->deletion);
}

int cqli_mutations_encode(struct cqli_mutations *collector, struct base_buf *out, size_t *count)
{
    *count = 0;
    for (struct cqli_partition *p = collector->first; p; p = p->next) {
        if (is_empty(p) && !collector->keep_empty)
            continue;
        BASE_TRY(cqli_check_alloc(collector->err, put_partition(collector, p, out)));
        ++*count;
    }
    return BASE_OK;
}
