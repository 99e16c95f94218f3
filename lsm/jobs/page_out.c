/* Bounds the memory of retired memtables (docs/design/transactions.md#snapshots). A memtable is
 * retired when a flush, a truncation or a drop removes it from its table. It then never changes and
 * no longer counts against the writers' limit, but snapshots and open sources may pin it for hours.
 *
 * Beyond a budget, a background job pages the oldest ones out to unnamed temporary files
 * (base/pager.h). Their addresses stay valid, so their readers are not involved. */
#include "base/assert_locked.h"
#include "base/log.h"
#include "base/pager.h"
#include "lsm/memtable/memtable.h"
#include "lsm/read/snapshot.h"
#include "lsm/spill/temp_file.h"
#include "lsm/store_private.h"

enum {
    BUDGET_DIVISOR = 4, /* the budget is this fraction of the memtables' limit */
    CHUNK_SIZE_MIN = 16 << 10,
    /* Each chunk costs up to two mappings, of which Linux allows a process 65,530 by default. */
    CHUNKS_MAX = 16384,
};

/* A retired memtable. It holds no reference, and is freed together with the memtable. */
struct lsmi_retired {
    struct lsm_store *store;
    struct lsmi_memtable *memtable;
    bool is_resident; /* it is in store->retired; under store->retired_lock */
    TAILQ_ENTRY(lsmi_retired) link;
    struct base_slice *chunks; /* NULL until the first attempt to page it out */
    size_t chunk_count;
};

static void remove_resident(struct lsmi_retired *r)
{
    pthread_mutex_lock(&r->store->retired_lock);
    if (r->is_resident)
        TAILQ_REMOVE(&r->store->retired, r, link);
    r->is_resident = false;
    pthread_mutex_unlock(&r->store->retired_lock);
}

static void free_retired(void *ctx)
{
    struct lsmi_retired *r = ctx;

    remove_resident(r);
    if (r->chunks)
        atomic_load(&r->store->pager)->discard(r->chunks, r->chunk_count);
    atomic_fetch_sub(&r->store->paged_chunks, r->chunk_count);

    free(r->chunks);
    free(r);
}

/* Returns the oldest resident memtable if they exceed the budget, and otherwise NULL. The newest is
 * not counted, because its own flush and short reads still pin it. */
static struct lsmi_retired *find_excess(struct lsm_store *store)
{
    BASE_ASSERT_LOCKED(&store->retired_lock);

    struct lsmi_retired *r;
    uint64_t size = 0;

    TAILQ_FOREACH (r, &store->retired, link)
        size += TAILQ_NEXT(r, link) ? lsmi_memtable_size(r->memtable) : 0;
    return size > store->options.memtable_size_max / BUDGET_DIVISOR ? TAILQ_FIRST(&store->retired)
                                                                    : NULL;
}

static size_t list_chunks(const struct lsmi_memtable *mt, struct base_slice *out)
{
    size_t count = 0;
    for (unsigned i = 0; i < mt->shard_count; i++)
        count +=
            base_arena_list_chunks(&mt->shards[i].arena, CHUNK_SIZE_MIN, out ? out + count : NULL);
    return count;
}

static int page_out(struct lsmi_retired *r, struct base_err *err)
{
    struct lsm_store *store = r->store;
    struct lsmi_temp_file *temp;

    if (!r->chunks) {
        const size_t count = list_chunks(r->memtable, NULL);
        if (count == 0)
            return BASE_OK;
        if (atomic_load(&store->paged_chunks) + count > CHUNKS_MAX)
            return base_err_set(err, BASE_E_LIMIT, "too many have been moved already");
        if (!(r->chunks = malloc(count * sizeof *r->chunks)))
            return base_err_no_memory(err, NULL);
        r->chunk_count = list_chunks(r->memtable, r->chunks);
        atomic_fetch_add(&store->paged_chunks, count);
    }

    BASE_TRY(lsmi_temp_file_create(store->options.fs, store->options.random, store->sstable_dir,
                                   &temp, err));
    const int rc = atomic_load(&store->pager)->page_out(temp->file, r->chunks, r->chunk_count, err);
    lsmi_temp_file_release(temp);
    return rc;
}

/* Pages out one memtable. After a failure, the next retirement starts the job again. */
static enum base_step run_page_out_job(struct base_job *job)
{
    struct lsm_store *store = BASE_CONTAINER(job, struct lsm_store, page_out_job.base);
    struct base_err err = {0};

    pthread_mutex_lock(&store->retired_lock);
    struct lsmi_retired *r = lsmi_is_stopping(store) ? NULL : find_excess(store);
    const bool is_acquired = r && lsmi_memtable_try_acquire(r->memtable);
    if (!r) /* under the lock, so that no retirement is missed */
        atomic_store(&store->page_out_job.is_posted, false);
    pthread_mutex_unlock(&store->retired_lock);
    if (!r) {
        lsmi_job_done(store);
        return BASE_STEP_DONE;
    }
    if (!is_acquired) /* it is being freed */
        return BASE_STEP_AGAIN;

    const int rc = page_out(r, &err);
    if (rc == BASE_OK)
        remove_resident(r);
    lsmi_memtable_release(r->memtable);
    if (rc == BASE_OK)
        return BASE_STEP_AGAIN;

    base_logf(store->options.log, BASE_LOG_WARN,
              "cannot move a memtable that old reads still use out of memory: %s; end the "
              "transactions and statements that have been open longest",
              err.text);
    lsmi_store_job_end(job);
    return BASE_STEP_DONE;
}

void lsmi_memtable_retire(struct lsm_store *store, struct lsmi_memtable *mt, bool is_active)
{
    BASE_ASSERT_WRITE_LOCKED(&store->switch_lock);

    const uint64_t size = lsmi_memtable_size(mt);
    mt->size_total = NULL;
    atomic_fetch_sub(&store->memtable_bytes, size);
    if (!is_active)
        atomic_fetch_sub(&store->flushing_bytes, size);

    struct lsmi_retired *r = atomic_load(&store->pager) ? malloc(sizeof *r) : NULL;
    if (!r)
        return;
    *r = (struct lsmi_retired){.store = store, .memtable = mt, .is_resident = true};
    mt->on_free = free_retired;
    mt->on_free_ctx = r;

    pthread_mutex_lock(&store->retired_lock);
    TAILQ_INSERT_TAIL(&store->retired, r, link);
    const bool posts = find_excess(store) && !lsmi_is_stopping(store) &&
                       !atomic_exchange(&store->page_out_job.is_posted, true);
    pthread_mutex_unlock(&store->retired_lock);
    if (posts)
        lsmi_job_post(store, &store->page_out_job.base);
}

void lsm_set_pager(struct lsm_store *store, const struct base_pager *pager)
{
    lsmi_store_job_init(&store->page_out_job, store, "page out memtables", BASE_LANE_FLUSH,
                        run_page_out_job);
    atomic_store(&store->pager, pager);
}
