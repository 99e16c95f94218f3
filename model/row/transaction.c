/* Helpers shared by the users of transactions (model/row/transaction.h). */
#include "model/row/transaction.h"

#include <stdlib.h>

#include "model/row/merge.h"

void model_transaction_close_rows(struct model_transaction *t)
{
    for (size_t i = 0; i < t->read_count; i++) {
        model_source_close(t->reads[i].rows);
        t->reads[i].rows = NULL;
    }
}

int model_transaction_compare_partitions(const void *a, const void *b)
{
    const struct model_transaction_partition *x = a, *y = b;
    int c = memcmp(x->table_id.bytes, y->table_id.bytes, sizeof x->table_id.bytes);
    return c ? c : base_slice_compare(x->pkey, y->pkey);
}

size_t model_transaction_sort_partitions(struct model_transaction_partition *all, size_t count)
{
    size_t kept = 0;
    if (count)
        qsort(all, count, sizeof *all, model_transaction_compare_partitions);
    for (size_t i = 0; i < count; i++)
        if (kept == 0 || model_transaction_compare_partitions(&all[i], &all[kept - 1]) != 0)
            all[kept++] = all[i];
    return kept;
}

bool model_transaction_contains(const struct model_transaction_partition *all, size_t count,
                                struct model_transaction_partition partition)
{
    return count &&
           bsearch(&partition, all, count, sizeof *all, model_transaction_compare_partitions);
}
