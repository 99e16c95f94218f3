/* Chooses the next compaction of one of a table's compaction jobs. compaction_schedule.c runs it.
 *
 * The job for requests chooses in this order: a salvage; the next step of a major compaction or
 * cleanup; and the next SSTable of a requested rewrite. The other jobs choose expired SSTables,
 * which are dropped without a merge; the strategy's plan; a tombstone compaction; and the division
 * of an SSTable that is too large. Only SSTables of the same group (unrepaired, pending or
 * repaired) are merged.
 *
 * Invariants:
 *  1. An SSTable is the input of at most one job, which has set its LSMI_CLAIM_INPUT.
 *  2. A request marks the SSTables that the table has when it starts. Other jobs leave them alone,
 *     and a compaction that was already running passes the marks on to its outputs. The request is
 *     complete when no intact SSTable has its mark. It therefore ends even if writes continue.
 *  3. A compaction is limited to a fraction of the store, and is planned to fit into the free
 *     space. If none fits, the smallest is tried anyway, because its output may be much smaller
 *     than its inputs. A compaction that runs out of space is followed by a smaller one. */
#include "base/assert_locked.h"
#include "base/clock.h"
#include "base/fs.h"
#include "lsm/sstable/format.h"
#include "lsm/store_private.h"
#include "model/row/index_terms.h"

enum {
    FILES_PER_STORE = 32, /* the store's size divided by that of its largest files */
    /* A compaction may read this many of those. That suffices for a shard of four runs, whose files
     * can be slightly above the limit. */
    FILES_PER_COMPACTION = 5,
};
#define COMPACTION_BYTES_MAX (UINT64_C(16) << 30) /* limits the work that an interruption loses */
#define VECTOR_FILE_SIZE_MAX (UINT64_C(1) << 30)

static uint64_t get_store_share(const struct lsm_store *store, uint64_t added_bytes)
{
    const uint64_t share = (store->sstable_bytes + added_bytes) / FILES_PER_STORE;
    return share > store->options.file_size_min ? share : store->options.file_size_min;
}

static bool has_vector_index(const struct model_indexer *indexer)
{
    for (size_t i = 0; indexer && i < model_indexer_count(indexer); i++)
        if (model_indexer_get_vector(indexer, i))
            return true;
    return false;
}

uint64_t lsmi_get_file_size_limit(const struct lsm_store *store, const struct lsm_table_desc *desc,
                                  uint64_t added_bytes)
{
    const uint64_t share = get_store_share(store, added_bytes);
    struct base_fs *fs = store->options.fs;
    if (!has_vector_index(desc->indexer) || !fs->ops->get_free_space)
        return share;

    /* A vector search probes every file, so the table gets those of a store that has filled four
     * fifths of the disk. */
    const uint64_t free_bytes = fs->ops->get_free_space(fs, store->dir);
    const uint64_t full =
        (store->sstable_bytes / FILES_PER_STORE + free_bytes / FILES_PER_STORE) / 5 * 4;
    const uint64_t wanted = full < VECTOR_FILE_SIZE_MAX ? full : VECTOR_FILE_SIZE_MAX;
    return wanted > share ? wanted : share;
}

uint64_t lsmi_get_compaction_size_limit(const struct lsm_store *store)
{
    return FILES_PER_COMPACTION * get_store_share(store, 0);
}

/* Planning. */

/* The planner's view of one version of a table. */
struct planning {
    struct lsm_table *table;
    const struct lsmi_version *version;
    const struct lsm_table_desc *desc;
    uint64_t file_size, input_bytes_max; /* limits for one SSTable and one compaction */
    double density_max;                  /* the job ignores the SSTables of larger runs */
    uint8_t *groups;                     /* of each SSTable; UINT8_MAX if it is corrupt */
    struct lsmi_candidate *files;
    int64_t *scratch;
    struct lsmi_plan plan;
};

/* Returns false if memory runs out. The caller calls end_planning() in either case. */
static bool begin_planning(struct planning *p, struct lsm_table *table,
                           const struct lsmi_version *version, const struct lsmi_desc *desc)
{
    const size_t n = version->sstable_count + 1;
    const uint64_t file_size = lsmi_get_file_size_limit(table->store, &desc->desc, 0),
                   limit = FILES_PER_COMPACTION * file_size;
    *p = (struct planning){.table = table,
                           .version = version,
                           .desc = &desc->desc,
                           .file_size = file_size,
                           .input_bytes_max =
                               limit < COMPACTION_BYTES_MAX ? limit : COMPACTION_BYTES_MAX,
                           .density_max = INFINITY,
                           .groups = malloc(n),
                           .files = malloc(n * sizeof *p->files),
                           .scratch = malloc(n * sizeof *p->scratch)};
    if (!p->groups || !p->files || !p->scratch)
        return false;

    lsmi_get_repair_groups(table, version, p->groups);
    for (size_t i = 0; i < version->sstable_count; i++) {
        const struct lsm_sstable_info *info = &version->sstables[i]->info;
        if (lsmi_sstable_health(version->sstables[i]) != LSMI_INTACT)
            p->groups[i] = UINT8_MAX;

        /* A partition cannot be divided, so large ones raise the limit. */
        if (info->token_min == info->token_max &&
            info->file_size > p->input_bytes_max / FILES_PER_COMPACTION)
            p->input_bytes_max = info->file_size * FILES_PER_COMPACTION;
    }
    return true;
}

static void end_planning(struct planning *p)
{
    free(p->groups);
    free(p->files);
    free(p->scratch);
}

/* Returns whether the SSTable is free for the request with this mark or, if `mark` is 0, for an
 * automatic compaction. */
static bool is_available(const struct lsm_sstable *sst, unsigned mark)
{
    const unsigned claims = sst->claims;
    return mark ? (claims & (mark | LSMI_CLAIM_INPUT)) == mark : !claims;
}

/* Returns a plan without inputs for the SSTables of one group. It uses p->files from `first` on. */
static struct lsmi_plan new_plan(const struct planning *p, unsigned group, unsigned mark,
                                 size_t first, uint64_t space)
{
    const struct lsm_options *options = &p->table->store->options;
    struct lsmi_plan plan = {
        .options = &p->desc->compaction,
        .files = p->files + first,
        .scratch = p->scratch,
        .now_s = base_clock_wall_s(options->clock),
        /* A memtable is flushed at half of the limit, and shrinks to about a quarter on disk. */
        .flush_size = options->memtable_size_max / 8,
        .space = space,
        .row_bytes_max = options->memtable_size_max,
        .file_size = p->file_size,
    };

    for (size_t i = 0; i < p->version->sstable_count; i++) {
        struct lsm_sstable *sst = p->version->sstables[i];
        if (p->groups[i] == group)
            plan.files[plan.count++] =
                (struct lsmi_candidate){.info = &sst->info,
                                        .sstable = sst,
                                        .is_busy = !is_available(sst, mark) ||
                                                   lsmi_get_density(&sst->info) > p->density_max};
    }
    return plan;
}

typedef void planner_fn(struct lsmi_plan *plan);

/* Sets p->plan to the compaction of the first group that has one within `space` bytes. Returns the
 * number of compactions that are due. */
static uint64_t plan_groups(struct planning *p, planner_fn *planner, unsigned mark, uint64_t space)
{
    uint64_t pending = 0;
    size_t used = 0;
    p->plan = (struct lsmi_plan){0};

    for (unsigned group = 0; group < LSMI_GROUP_COUNT; group++) {
        struct lsmi_plan plan = new_plan(p, group, mark, used, space);
        planner(&plan);
        if (p->plan.input_count == 0)
            p->plan = plan;
        used += plan.count;
        pending += plan.pending;
    }
    return pending;
}

/* Plans the next compaction within the limit and the free space or, if there is none, about the
 * smallest one. A major compaction purges most if it merges whole shards, so it ignores the free
 * space until it has run out of it. From then on, it plans nothing that does not fit. */
static void plan_within_space(struct planning *p, const struct lsmi_compact *c, planner_fn *planner,
                              unsigned mark)
{
    const uint64_t learned = c->space.input_bytes_max;
    uint64_t space = p->input_bytes_max;
    if ((!mark || learned) && lsmi_get_usable_space(c) < space)
        space = lsmi_get_usable_space(c);
    if (learned && learned < space)
        space = learned;

    while (plan_groups(p, planner, mark, space) > 0 && p->plan.input_count == 0 &&
           space < p->version->sstable_bytes && !(mark && learned))
        space = 2 * space + 4096;
}

/* Sets p->plan to the rewrite of one SSTable. Leaves it without inputs if the SSTable is NULL, has
 * just been found corrupt, or is not available. */
static void plan_single(struct planning *p, const struct lsm_sstable *sst, unsigned mark)
{
    p->plan = (struct lsmi_plan){0};
    for (unsigned group = 0; sst && group < LSMI_GROUP_COUNT; group++) {
        struct lsmi_plan plan = new_plan(p, group, mark, 0, UINT64_MAX);
        for (size_t i = 0; i < plan.count; i++) {
            if (plan.files[i].sstable != sst || plan.files[i].is_busy)
                continue;
            lsmi_plan_add(&plan, &plan.files[i]);
            lsmi_plan_rewrite(&plan);
            p->plan = plan;
            return;
        }
    }
}

/* Requests. */

/* Gives all SSTables of the table the mark of a request, or takes it from them. */
static void set_marks(struct lsm_table *table, unsigned mark, bool is_set)
{
    BASE_ASSERT_LOCKED(&table->lock);

    for (size_t i = 0; i < table->version->sstable_count; i++) {
        if (is_set)
            table->version->sstables[i]->claims |= mark;
        else
            table->version->sstables[i]->claims &= ~mark;
    }
}

/* Returns the `major_id` for a major compaction of the version. It is that of the previous one if
 * that was interrupted, so that its finished shards are recognized. */
static uint64_t find_major_id(const struct lsmi_version *version)
{
    uint64_t major_id = 0, id_min = UINT64_MAX;
    for (size_t i = 0; i < version->sstable_count; i++) {
        const struct lsm_sstable *sst = version->sstables[i];
        major_id = sst->info.major_id > major_id ? sst->info.major_id : major_id;
        if (sst->info.id < id_min && lsmi_sstable_health(sst) == LSMI_INTACT)
            id_min = sst->info.id;
    }
    return id_min < major_id ? major_id : lsmi_version_get_id_limit(version);
}

void lsmi_update_requests(struct lsmi_compact *c)
{
    BASE_ASSERT_LOCKED(&c->job.table->lock);

    struct lsm_table *table = c->job.table;
    struct lsmi_maintenance *m = &table->maintenance;
    struct lsmi_request *rewrite = c->job.request;

    if (m->major && m->major <= c->job.done) { /* it has ended or was stopped */
        set_marks(table, LSMI_CLAIM_MAJOR, false);
        m->major = 0;
    }

    /* A new request replaces one that has run out of space, because it may have more to delete. */
    if (c->job.requested > c->job.done &&
        (!m->major || (c->job.requested > m->major && c->space.failed_bytes))) {
        set_marks(table, LSMI_CLAIM_MAJOR, true);
        m->major = c->job.requested;
        m->major_id = find_major_id(table->version);
        m->major_bytes = table->version->sstable_bytes;
        m->next_kinds = 0;
        c->space = (struct lsmi_space_limit){0};
    }

    if (!rewrite || !rewrite->end_id)
        set_marks(table, LSMI_CLAIM_REWRITE, rewrite != NULL);
    if (rewrite && !rewrite->end_id) {
        rewrite->end_id = lsmi_version_get_id_limit(table->version);
        rewrite->total_bytes = table->version->sstable_bytes;
    }
}

/* Returns the size of the intact SSTables that have the mark. Sets *next to the available one with
 * the oldest data, or NULL. Once that has lost its deleted rows, the tombstones in newer SSTables
 * can be purged in the same pass. Those that do not fit on the disk come last. */
static uint64_t find_marked(const struct lsmi_version *version, const struct lsmi_compact *c,
                            struct lsm_sstable **next)
{
    const unsigned mark = c->mark;
    int64_t best = INT64_MAX;
    uint64_t bytes = 0;
    *next = NULL;
    for (size_t i = 0; i < version->sstable_count; i++) {
        struct lsm_sstable *sst = version->sstables[i];
        if (!(sst->claims & mark) || lsmi_sstable_health(sst) != LSMI_INTACT)
            continue;

        bytes += sst->info.file_size;
        const int64_t rank =
            sst->info.file_size <= lsmi_get_usable_space(c) ? sst->info.ts_min : INT64_MAX;
        if (is_available(sst, mark) && (!*next || rank < best)) {
            *next = sst;
            best = rank;
        }
    }
    return bytes;
}

/* Returns whether an automatic compaction has an input with the mark. */
static bool has_marked_input(const struct lsmi_version *version, unsigned mark)
{
    for (size_t i = 0; i < version->sstable_count; i++)
        if ((version->sstables[i]->claims & mark) && !is_available(version->sstables[i], mark))
            return true;
    return false;
}

/* Plans the next step of the running major compaction or cleanup. Returns false if none is left. */
static bool plan_major(struct planning *p, struct lsmi_compact *c)
{
    struct lsmi_maintenance *m = &p->table->maintenance;
    struct lsm_sstable *oldest;
    pthread_mutex_lock(&p->table->lock);
    c->kind = lsmi_get_major_kind(m->major_kinds);
    c->merges_shards = m->major_kinds & LSMI_MERGING_KINDS;
    pthread_mutex_unlock(&p->table->lock);

    c->mark = LSMI_CLAIM_MAJOR;
    c->request_bytes = m->major_bytes;
    c->remaining_bytes = find_marked(p->version, c, &oldest);
    if (c->merges_shards && has_marked_input(p->version, c->mark))
        return true; /* the outputs of that compaction belong to some shard */

    if (c->merges_shards && oldest)
        plan_within_space(p, c, lsmi_plan_major, c->mark);
    else if (c->merges_shards) /* a merge writes only a limited number of windows */
        plan_within_space(p, c, lsmi_plan_window_split, c->mark = 0);
    if (p->plan.input_count == 0)
        plan_single(p, oldest, c->mark);
    return c->remaining_bytes > 0 || p->plan.input_count > 0;
}

/* Reports the major compaction as complete to those that wait for it. */
static void finish_major(struct lsmi_compact *c)
{
    struct lsm_table *table = c->job.table;
    struct lsmi_maintenance *m = &table->maintenance;
    if (c->space.input_bytes_max)
        atomic_fetch_add(&table->batched_major_compactions, 1);

    pthread_mutex_lock(&table->lock);
    if (m->major > c->job.done)
        c->job.done = m->major;
    m->major_kinds = m->next_kinds;
    c->job.fraction = 0;
    c->job.again = true;
    pthread_mutex_unlock(&table->lock);
}

/* Plans the next SSTable of the requested rewrite. Returns false if there is no such request, or if
 * it is complete, which it then reports to the waiting thread. */
static bool plan_rewrite(struct planning *p, struct lsmi_compact *c)
{
    struct lsm_sstable *oldest;
    c->mark = LSMI_CLAIM_REWRITE;
    c->remaining_bytes = find_marked(p->version, c, &oldest);

    pthread_mutex_lock(&p->table->lock);
    struct lsmi_request *request = c->job.request;
    const bool has_started = request && request->end_id;
    if (has_started) {
        request->is_done = c->remaining_bytes == 0;
        c->kind = request->kind;
        c->only_outdated = request->only_outdated;
        c->request_bytes = request->total_bytes;
        c->shadowed = request->shadowed > c->shadowed ? request->shadowed : c->shadowed;
        c->is_erasure = request == &p->table->erasure.request;
    }
    if (c->is_erasure && request->is_done)
        lsmi_end_erasure(p->table);
    pthread_mutex_unlock(&p->table->lock);

    plan_single(p, has_started ? oldest : NULL, c->mark);
    return has_started && c->remaining_bytes > 0;
}

/* Plans the next step of a request. If it must wait for another job, sets job.is_blocked. */
static void plan_request(struct planning *p, struct lsmi_compact *c)
{
    const bool has_major = p->table->maintenance.major != 0;
    const bool has_work = has_major ? plan_major(p, c) : plan_rewrite(p, c);
    if (has_major && !has_work)
        finish_major(c);
    c->job.is_blocked = has_work && p->plan.input_count == 0;
}

/* Returns whether a rewrite might store rows of the SSTable in columnar blocks. */
static bool may_become_columnar(struct lsm_store *store, const struct lsm_sstable_info *info)
{
    return store->options.columnar != MODEL_COLUMNAR_NEVER && !info->is_columnar_validated &&
           info->row_count >= MODEL_CUTTER_ROWS_MIN && info->row_count != info->partition_count;
}

static bool is_outdated(struct lsm_store *store, const struct lsm_sstable *sst,
                        const struct lsm_table_desc *desc)
{
    const struct lsm_sstable_info *info = &sst->info;
    return may_become_columnar(store, info) || info->format_version != LSMI_SST_VERSION ||
           !info->expiry.is_known || !sst->top_partitions.len ||
           info->compressor != desc->compressor;
}

bool lsmi_is_compaction_needed(const struct lsmi_compact *c)
{
    const struct lsm_table *table = c->job.table;
    if (c->is_erasure)
        return lsmi_is_erasing(table, c->inputs[0]->info.token_min, c->inputs[0]->info.token_max);
    if (c->mark != LSMI_CLAIM_MAJOR)
        return !c->only_outdated || is_outdated(table->store, c->inputs[0], &c->desc->desc);

    for (size_t i = 0; i < c->input_count; i++)
        if ((c->merges_shards && c->inputs[i]->info.major_id != table->maintenance.major_id) ||
            lsmi_needs_cleanup(c->inputs[i], c->owned))
            return true;
    return false;
}

/* Automatic compactions. */

/* Returns an SSTable from before the store was opened that fits into `space` bytes, and of which
 * two would be too large for one compaction, or NULL. Releases up to 0.7.0 wrote such files. */
static struct lsm_sstable *find_oversized(const struct planning *p, uint64_t space)
{
    const uint64_t own =
        FILES_PER_COMPACTION * lsmi_get_file_size(&p->desc->compaction, p->file_size);
    const uint64_t limit = (own > p->input_bytes_max ? own : p->input_bytes_max) / 2;
    for (size_t i = 0; i < p->version->sstable_count; i++) {
        struct lsm_sstable *sst = p->version->sstables[i];
        if (sst->info.id < p->table->store->first_new_id && p->groups[i] != UINT8_MAX &&
            !sst->claims && sst->info.file_size <= space &&
            sst->info.file_size > limit + sst->info.partition_size_max)
            return sst;
    }
    return NULL;
}

/* Plans the most urgent automatic compaction. `tombstones` is the SSTable that is due for a
 * tombstone compaction, or NULL. */
static void plan_automatic(struct planning *p, struct lsmi_compact *c,
                           struct lsm_sstable *tombstones)
{
    struct lsmi_table_job *requests = &p->table->compactions[LSMI_FOR_REQUESTS].job;
    c->kind = LSM_TASK_COMPACTION;
    plan_within_space(p, c, lsmi_plan_next, 0);
    if (p->plan.input_count > 0 && p->plan.input_bytes <= p->input_bytes_max)
        return;

    struct lsm_sstable *oversized = find_oversized(p, lsmi_get_usable_space(c));
    if (oversized)
        plan_single(p, oversized, 0);
    if (p->plan.input_count > 0 || !tombstones)
        return;

    if (c->shadowed != MODEL_OVERLAPPING_NONE &&
        p->desc->compaction.unchecked_tombstone_compaction) {
        /* With these options, the table wants the space of deleted data back at any cost. That data
         * is in other SSTables, which no strategy would choose for some small tombstones. */
        pthread_mutex_lock(&p->table->lock);
        if (requests->requested == requests->done && p->version == p->table->version)
            lsmi_request_major(p->table, LSM_TASK_TOMBSTONE_COMPACTION);
        pthread_mutex_unlock(&p->table->lock);
        lsmi_table_job_schedule(requests);
    } else {
        c->kind = LSM_TASK_TOMBSTONE_COMPACTION;
        plan_single(p, tombstones, 0);
    }
}

/* The choice. */

/* Sets the first c->input_count elements of c->inputs, without references. */
static void choose(struct planning *p, struct lsmi_compact *c)
{
    if (c->job.has_short_items)
        p->density_max = (double)lsmi_get_small_merge_limit(p->table->store);

    c->shadowed = (enum model_overlapping)p->desc->compaction.provide_overlapping_tombstones;
    if (c == &p->table->compactions[LSMI_FOR_REQUESTS]) {
        plan_request(p, c);
    } else if (lsmi_may_compact_automatically(p->table)) {
        const struct lsmi_expiry_work work =
            lsmi_expiry_find_work(p->table, p->version, p->desc, c->inputs);
        c->input_count = work.expired_count;
        c->drops_unread = work.expired_count > 0;
        if (!c->drops_unread)
            plan_automatic(p, c, work.rewrite);
    }

    for (size_t i = 0; i < p->plan.count; i++)
        if (p->plan.files[i].is_input)
            c->inputs[c->input_count++] = p->plan.files[i].sstable;
    c->layout = p->plan.layout;
    c->extent = p->plan.extent;
}

struct lsm_sstable *lsmi_find_sstable_to_salvage(const struct lsmi_version *version)
{
    for (size_t i = 0; i < version->sstable_count; i++) {
        enum lsmi_health health = lsmi_sstable_health(version->sstables[i]);
        if (health == LSMI_SUSPECT || health == LSMI_SALVAGE_PERMITTED)
            return version->sstables[i];
    }
    return NULL;
}

/* Takes references to the chosen inputs and claims them (invariant 1). If another job has been
 * faster, leaves the compaction without inputs and makes the job choose again. */
static void claim_inputs(struct lsmi_compact *c)
{
    struct lsm_table *table = c->job.table;
    qsort(c->inputs, c->input_count, sizeof *c->inputs, lsmi_compare_sstable_ids);

    pthread_mutex_lock(&table->lock);
    for (size_t i = 0; i < c->input_count; i++) {
        if (c->inputs[i]->claims & LSMI_CLAIM_INPUT) {
            c->input_count = 0;
            c->job.is_blocked = true;
        }
    }

    for (size_t i = 0; i < c->input_count; i++) {
        lsmi_sst_acquire(c->inputs[i])->claims |= LSMI_CLAIM_INPUT;
        c->input_bytes += c->inputs[i]->info.file_size;
    }
    pthread_mutex_unlock(&table->lock);
}

int lsmi_choose_compaction(struct lsmi_compact *c, const struct lsmi_version *version,
                           struct base_err *err)
{
    struct lsm_table *table = c->job.table;
    struct planning p;
    const bool ok = begin_planning(&p, table, version, c->desc) &&
                    (c->inputs = malloc((version->sstable_count + 1) * sizeof *c->inputs));

    if (ok && c == &table->compactions[LSMI_FOR_REQUESTS] &&
        (c->inputs[0] = lsmi_find_sstable_to_salvage(version))) {
        c->input_count = 1;
        c->is_salvage = true;
        c->kind = LSM_TASK_REQUIRED_COMPACTION;
        c->layout.level = c->inputs[0]->info.level;
        c->layout.size_max = lsmi_get_file_size(&p.desc->compaction, p.file_size);
    } else if (ok) {
        choose(&p, c);
    }
    end_planning(&p);

    if (!ok)
        return base_err_no_memory(err, "compaction");
    claim_inputs(c);
    return BASE_OK;
}

struct lsmi_due_compactions lsmi_find_due_compactions(struct lsm_table *table)
{
    struct lsmi_version *version = lsmi_version_acquire(table);
    struct lsmi_desc *desc = lsmi_desc_acquire(table);
    const struct lsmi_expiry_work work = lsmi_expiry_find_work(table, version, &desc->desc, NULL);
    struct lsmi_due_compactions due = {.has_salvage = lsmi_find_sstable_to_salvage(version),
                                       .has_automatic = work.expired_count > 0 || work.rewrite};
    struct planning p;

    if (!begin_planning(&p, table, version, desc)) {
        due.has_automatic = true;
    } else if (lsmi_may_compact_automatically(table)) {
        due.merge_count = plan_groups(&p, lsmi_plan_next, 0, UINT64_MAX);
        due.has_automatic |= due.merge_count > 0 || find_oversized(&p, UINT64_MAX);
    }

    end_planning(&p);
    lsmi_desc_release(desc);
    lsmi_version_release(version);
    return due;
}
