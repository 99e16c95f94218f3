/* Parallel copy of one table. The token ring is split into equal ranges (parts), which several
 * threads take in order. Each thread has its own sessions. */
#include <pthread.h>
#include <stdlib.h>

#include "features/backup/copy/copy_private.h"
#include "model/row/mutation.h"
#include "model/type/key.h"
#include "node/client.h"
#include "node/core/parts.h"
#include "node/os/latch.h"
#include "node/os/testing.h"
#include "node/serial/isolation.h"
#include "node/session/sync.h"

#define WRITE_BYTES ((size_t)256 << 10) /* flush above this many bytes */
#define WRITE_ROWS 1000                 /* or at this many mutations */
#define PROGRESS_INTERVAL_NS 100000000  /* interval between progress updates */

/* The state that the workers share. They change only the atomic members of `copy`. */
struct pool {
    struct backup_table_copy *copy;
    struct node_latch working; /* counts the threads that have not finished */

    pthread_mutex_t mutex; /* protects the members below, *err, and the session job->snapshot */
    unsigned next;         /* the next part to take */
    int rc;                /* the first error */
    struct base_err *err;
};

/* Copying. */

struct target_write {
    struct backupi_copy_worker *worker;
    size_t count; /* mutations in each write */
    struct base_err *err;
};

/* Writes mutations to the target for the struct target_write at `ctx`. */
static int write_mutations(void *ctx, struct base_slice mutations)
{
    const struct target_write *write = ctx;
    struct backupi_copy_worker *w = write->worker;
    const struct model_write spec = {.mutations = mutations,
                                     .mutation_count = write->count,
                                     .condition = base_buf_view(&w->condition),
                                     .consistency = w->copy->job->consistency,
                                     .keeps_timestamps =
                                         w->row.is_idempotent ||
                                         !(w->row.has_counters || w->row.is_conditional)};
    const int rc = node_write(w->to, w->copy->target, &spec, NULL, write->err);
    node_pause_point("copy-written");

    /* The first part of a large row has made the condition false. */
    base_buf_reset(&w->condition);

    /* A violated constraint has no error code of its own, and a server may hide its constraints. */
    if (rc == BASE_E_INVALID &&
        (w->copy->target->has_checks || node_is_foreign(node_session_node(w->to))))
        return base_err_set(write->err, rc,
                            "%s; if a constraint of the target refuses the row, remove it with "
                            "ALTER TABLE ... ALTER column DROP CHECK, repeat the copy, and add it "
                            "again",
                            base_err_text(write->err));
    return rc;
}

/* Writes the buffered mutations to the target, in parts if one has a large row. */
static int flush(struct backupi_copy_worker *w, struct base_err *err)
{
    const bool is_large = w->mutations.len > MODEL_SPLIT_BYTES;
    struct target_write write = {w, is_large ? 1 : w->count, err};
    struct base_reader in = base_reader(base_buf_view(&w->mutations));
    struct model_mutation m;
    int rc =
        w->count && !is_large ? write_mutations(&write, base_buf_view(&w->mutations)) : BASE_OK;
    for (size_t i = 0; is_large && rc == BASE_OK && i < w->count; i++) {
        const bool is_decoded = model_mutation_decode(&in, &m);
        BASE_ASSERT(is_decoded);
        rc = model_mutation_split(&m, MODEL_SPLIT_BYTES, write_mutations, &write, err);
    }
    base_buf_reset(&w->mutations);
    w->count = 0;
    if (rc != BASE_E_CONDITION)
        return rc;

    /* Another client has changed the row since it was read. The next pass or run compares it
     * again. */
    w->row.caveats[BACKUP_CAVEAT_LACKING]++;
    base_err_clear(err);
    return BASE_OK;
}

int backupi_copy_count_mutation(struct backupi_copy_worker *w, struct base_err *err)
{
    const struct backup_table_copy *copy = w->copy;
    if (w->row.written_us > w->accepted_us)
        w->accepted_us = copy->job->accepts_future
                             ? INT64_MAX
                             : node_cluster_timestamp(copy->job->to.node) + BACKUPI_CLOCK_SKEW_US;
    if (w->row.written_us > w->accepted_us)
        return base_err_set(err, BASE_E_INVALID,
                            "a row has a write time %lld s ahead of the target's clock, so UPDATE "
                            "and DELETE would not change it until then; copy it later, or accept "
                            "that with --keep-timestamps",
                            (long long)((w->row.written_us - w->accepted_us) / 1000000 + 2));
    w->count++;
    const bool is_full = w->count == WRITE_ROWS || w->mutations.len > WRITE_BYTES;
    return is_full || w->condition.len ? flush(w, err) : BASE_OK;
}

static int copy_differences(struct backupi_copy_worker *w, unsigned part, struct base_err *err)
{
    int64_t after, upto;
    model_token_get_subrange(part, BACKUP_COPY_PARTS, &after, &upto);
    const uint64_t before = w->different;
    BASE_TRY(backupi_copy_differences(w, after, upto, err));
    w->copy->different += w->different != before;
    return flush(w, err);
}

/* Worker threads. */

static int open_worker(struct pool *pool, struct backupi_copy_worker *w, struct base_err *err)
{
    const struct backup_table_copy *copy = w->copy;
    BASE_TRY(node_session_new(copy->job->from.node, &w->from, err));

    pthread_mutex_lock(&pool->mutex); /* only one thread at a time may use the job's session */
    const int rc = copy->is_check ? BASE_OK
                                  : node_session_share_snapshot(copy->job->snapshot, copy->source,
                                                                w->from, err);
    pthread_mutex_unlock(&pool->mutex);
    BASE_TRY(rc);

    /* A copy that finds nothing to write must not succeed either if the target may be dropped. */
    BASE_TRY(
        node_check_not_dropping(copy->job->to.node, copy->target, (struct base_slice){0}, err));
    BASE_TRY(node_session_new(copy->job->to.node, &w->to, err));
    w->source = (struct backupi_scan){w->copy, w->from, &w->target, .is_source = true};
    w->target = (struct backupi_scan){w->copy, w->to, &w->source, .is_source = false};
    node_session_set_synced(w->to, copy->job->is_synced);
    BASE_TRY(backupi_row_copy_init(&w->row, copy, err));
    node_session_on_interrupt(w->from, copy->job->is_interrupted, copy->job->ctx);
    node_session_on_interrupt(w->to, copy->job->is_interrupted, copy->job->ctx);
    return BASE_OK;
}

static void close_worker(struct backupi_copy_worker *w)
{
    for (int i = 0; i < BACKUP_CAVEAT_COUNT; i++)
        w->copy->caveats[i] += w->row.caveats[i];
    node_read_free(w->source.read);
    node_read_free(w->target.read);
    node_session_free(w->from);
    node_session_free(w->to);
    backupi_row_copy_fini(&w->row);
    base_buf_fini(&w->mutations);
    base_buf_fini(&w->scratch);
    base_buf_fini(&w->condition);
}

/* Takes the next part. Returns BACKUP_COPY_PARTS if none is left, or after an error or a
 * signal. */
static unsigned take_part(struct pool *pool)
{
    const struct backup_copy_job *job = pool->copy->job;
    pthread_mutex_lock(&pool->mutex);
    unsigned part =
        pool->rc != BASE_OK || job->is_interrupted(job->ctx) ? BACKUP_COPY_PARTS : pool->next;
    pool->next += part < BACKUP_COPY_PARTS;
    pthread_mutex_unlock(&pool->mutex);
    return part;
}

/* Counts a part as complete or, if `rc` is an error, saves the first such error. */
static void finish_part(struct pool *pool, int rc, const struct base_err *err)
{
    struct backup_table_copy *copy = pool->copy;
    pthread_mutex_lock(&pool->mutex);
    if (rc == BASE_OK) {
        BASE_ASSERT(copy->parts_done < pool->next);
        copy->parts_done++;
    } else if (pool->rc == BASE_OK) {
        pool->rc = rc;
        base_err_copy(pool->err, err);
    }
    pthread_mutex_unlock(&pool->mutex);
}

/* The main function of a worker thread, which processes parts until none is left. */
static void *work(void *ctx)
{
    struct pool *pool = ctx;
    struct backupi_copy_worker w = {.copy = pool->copy};
    struct base_err err = {0};
    unsigned part = 0;
    base_buf_init(&w.mutations, SIZE_MAX / 2);
    base_buf_init(&w.scratch, SIZE_MAX / 2);
    base_buf_init(&w.condition, SIZE_MAX / 2);

    int rc = open_worker(pool, &w, &err);
    if (rc != BASE_OK)
        finish_part(pool, rc, &err);
    while (rc == BASE_OK && (part = take_part(pool)) < BACKUP_COPY_PARTS) {
        rc = copy_differences(&w, part, &err);
        finish_part(pool, rc, &err);
    }

    close_worker(&w);
    node_latch_count_down(&pool->working, 1);
    return NULL;
}

/* Waits until all workers have finished, and meanwhile reports their progress. */
static void wait_for_workers(struct pool *pool)
{
    const struct backup_table_copy *copy = pool->copy;
    const int64_t began_us = node_wall_us();
    for (bool is_done = false; !is_done;) {
        is_done = node_latch_wait(&pool->working, PROGRESS_INTERVAL_NS);
        if (copy->job->on_progress)
            copy->job->on_progress(copy, (double)(node_wall_us() - began_us) / 1e6, is_done);
    }
}

int backupi_copy_parts(struct backup_table_copy *copy, struct base_err *err)
{
    struct pool pool = {.copy = copy, .mutex = PTHREAD_MUTEX_INITIALIZER, .err = err};
    pthread_t threads[BACKUP_COPY_JOBS_MAX];
    unsigned count = 0;
    BASE_ASSERT(copy->job->jobs <= BACKUP_COPY_JOBS_MAX);

    copy->rows = 0;
    copy->parts_done = 0;
    copy->different = 0;
    for (int i = 0; i < BACKUP_CAVEAT_COUNT; i++)
        copy->caveats[i] = 0;

    /* The copy proceeds with fewer threads if some cannot be started. */
    node_latch_init(&pool.working, copy->job->jobs);
    int errnum = 0;
    while (count < copy->job->jobs &&
           (errnum = pthread_create(&threads[count], NULL, work, &pool)) == 0)
        count++;
    node_latch_count_down(&pool.working, copy->job->jobs - count);

    wait_for_workers(&pool);
    for (unsigned i = 0; i < count; i++)
        pthread_join(threads[i], NULL);
    node_latch_fini(&pool.working);

    if (count == 0)
        return node_report_thread_failure("copy", errnum, err);
    if (pool.rc == BASE_OK && copy->job->is_interrupted(copy->job->ctx))
        return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
    return pool.rc;
}
