/* Erasure: removes cells from a table without leaving tombstones (lsm_erase in lsm/fence.h).
 *
 * The cells are named by tombstones that exist only in memory. The table's job for requests merges
 * them into each SSTable that overlaps them, and purges them from the output.
 *
 * Invariant: these tombstones reach no memtable, commit log or SSTable. They therefore cannot hide
 * a later write, and no backup or stream can carry them to another replica. */
#include "lsm/store_private.h"

#include "base/assert_locked.h"
#include "model/row/mutation.h"
#include "model/type/key.h"

static struct lsmi_table_job *get_request_job(struct lsm_table *table)
{
    return &table->compactions[LSMI_FOR_REQUESTS].job;
}

/* Loads the mutations of `group` into a new erasure. The caller releases its overlay. */
static int load_tombstones(struct base_slice group, struct lsmi_erasure *out, struct base_err *err)
{
    *out = (struct lsmi_erasure){.request = {.kind = LSM_TASK_REQUIRED_COMPACTION},
                                 .tombstones = lsm_overlay_new(),
                                 .cmd = MODEL_READ_INIT,
                                 .first = INT64_MAX,
                                 .last = INT64_MIN};
    if (!out->tombstones)
        return base_err_no_memory(err, "erase rows");

    for (struct base_reader in = base_reader(group); base_reader_left(&in) > 0;) {
        const uint8_t *start = in.next;
        struct model_mutation m;
        if (!model_mutation_decode(&in, &m))
            return base_err_set(err, BASE_E_CORRUPT, "erase rows: malformed mutation");
        BASE_TRY(
            lsm_overlay_apply(out->tombstones, base_slice(start, (size_t)(in.next - start)), err));

        const int64_t token = model_token_get(m.pkey.data);
        out->first = token < out->first ? token : out->first;
        out->last = token > out->last ? token : out->last;
    }
    return BASE_OK;
}

/* Hands the erasure to the job for requests, which takes over its overlay on success. */
static int submit(struct lsm_table *table, const struct lsmi_erasure *erasure, struct base_err *err)
{
    struct lsmi_table_job *job = get_request_job(table);

    pthread_mutex_lock(&table->lock);
    const bool is_busy = job->request != NULL;
    if (!is_busy) {
        table->erasure = *erasure;
        table->erasure.cmd.table_id = table->id;
        table->erasure.cmd.slices = model_slices_all;
        job->request = &table->erasure.request;
    }
    pthread_mutex_unlock(&table->lock);
    if (is_busy)
        return base_err_set(err, BASE_E_BUSY, "erase rows: the SSTables are being rewritten");

    lsmi_table_job_schedule(job);
    return BASE_OK;
}

int lsm_erase(struct lsm_store *store, struct base_uuid table_id, struct base_slice group,
              struct base_err *err)
{
    struct lsm_table *table;
    struct lsmi_erasure erasure;
    BASE_TRY(lsmi_table_acquire_writable(store, table_id, "erase rows", &table, err));

    int rc = load_tombstones(group, &erasure, err);
    if (rc == BASE_OK)
        rc = lsm_flush(store, table, NULL, err);
    if (rc == BASE_OK)
        rc = submit(table, &erasure, err);

    if (rc != BASE_OK)
        lsm_overlay_release(erasure.tombstones);
    lsmi_table_release(table);
    return rc;
}

bool lsmi_is_erasing(const struct lsm_table *table, int64_t first, int64_t last)
{
    return table->erasure.tombstones && table->erasure.first <= last &&
           table->erasure.last >= first;
}

void lsmi_end_erasure(struct lsm_table *table)
{
    BASE_ASSERT_LOCKED(&table->lock);
    get_request_job(table)->request = NULL;
    lsm_overlay_release(table->erasure.tombstones);
    table->erasure.tombstones = NULL;
}
