/* Fetching and verifying the files of a restore (restore.h).
 *
 * A copy takes every file. Any other restore first takes each store's manifest, which gives it the
 * SSTables that it needs. It also reads these through, so that damage which a file had before the
 * backup is found before the target is changed.
 *
 * If an SSTable is corrupt, the restore gives up that node's whole replica of the table, because
 * the file may have had the tombstones for rows in the other files. If any other file of the store
 * or a log is corrupt, it gives up the node. The remaining replicas must still intersect every
 * quorum (backup_check_survivors()). */
#include <stdatomic.h>
#include <stdio.h>

#include "base/assert_locked.h"
#include "base/container/compare.h"
#include "features/backup/restore/restore_private.h"
#include "lsm/inspect/inspect.h"
#include "lsm/lsm.h"
#include "model/schema/schema.h"

#define STORE_PREFIX "store/"
#define SSTABLE_PREFIX STORE_PREFIX "sst/"
#define MANIFEST_PREFIX STORE_PREFIX "MANIFEST-"

struct job {
    size_t node;
    const struct backup_file *file;
    struct backupi_staged_table *table; /* NULL if all tables of the node need the file */
};

/* While the workers run, each takes the next job. They change only the atomic members. */
struct fetcher {
    struct backup_restore *restore;
    struct job *jobs;
    size_t job_count, job_capacity;
    atomic_size_t next_job;
    struct backup_meter meter; /* the restore's meter, which also stops after a failure */
    atomic_int rc;             /* the first failure, whose thread sets *err */
    struct base_err *err;
    /* Protects the `is_lost` flags of the restore's nodes and tables, and serializes `warn`. */
    pthread_mutex_t mutex;
    bool is_dry_run; /* only the stores' manifests are fetched */
};

static bool has_prefix(const struct backup_file *file, const char *prefix)
{
    return strncmp(file->path, prefix, strlen(prefix)) == 0;
}

/* Choosing the files. */

static int add_job(struct fetcher *f, size_t node, const struct backup_file *file,
                   struct backupi_staged_table *table)
{
    if (base_array_reserve((void **)&f->jobs, &f->job_capacity, f->job_count + 1,
                           sizeof *f->jobs) != BASE_OK)
        return base_err_no_memory(f->err, "list the files to restore");
    f->jobs[f->job_count++] = (struct job){node, file, table};
    return BASE_OK;
}

struct needed_sstable {
    uint64_t number; /* It comes first, for base_compare_u64(). */
    struct backupi_staged_table *table;
};

/* The needed SSTables of one store. */
struct needed {
    const struct backup_restore *restore;
    struct needed_sstable *items;
    size_t count, capacity;
};

static int note_edits(void *ctx, uint64_t offset, const struct lsm_record *record)
{
    struct needed *needed = ctx;
    struct lsm_edit edit;
    (void)offset;
    for (struct base_reader in = base_reader(record->payload);
         base_reader_left(&in) > 0 && lsm_edit_next(&in, &edit);) {
        if (edit.kind != LSM_EDIT_ADD)
            continue;

        bool is_needed = backupi_restore_is_selected(needed->restore, edit.table);
        for (size_t i = 0; i < BASE_COUNT(backupi_internal_tables); i++)
            is_needed |= base_uuid_equal(edit.table, *backupi_internal_tables[i].id);
        if (!is_needed)
            continue;

        if (base_array_reserve((void **)&needed->items, &needed->capacity, needed->count + 1,
                               sizeof *needed->items) != BASE_OK)
            return BASE_E_NOMEM;
        needed->items[needed->count++] = (struct needed_sstable){
            edit.number, backupi_restore_find_table(needed->restore, edit.table)};
    }
    return BASE_OK;
}

static const struct needed_sstable *find_needed(const struct needed *needed,
                                                const struct backup_file *file)
{
    char *suffix;
    if (needed->count == 0 || !has_prefix(file, SSTABLE_PREFIX))
        return NULL;
    const uint64_t number = strtoull(file->path + strlen(SSTABLE_PREFIX), &suffix, 10);
    return strcmp(suffix, ".sst") != 0 ? NULL
                                       : bsearch(&number, needed->items, needed->count,
                                                 sizeof *needed->items, base_compare_u64);
}

/* Adds the needed SSTables of a node, whose manifest has been fetched. */
static int add_sstables(struct fetcher *f, size_t index)
{
    const struct backup_node *node = &f->restore->input.backup->nodes[index];
    struct needed needed = {.restore = f->restore};
    /* Opening the store validates the rest of the manifest. */
    const struct lsm_records_visitor visitor = {.record = note_edits, .ctx = &needed};
    char path[NODE_PATH_LEN_MAX];

    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < node->file_count; i++)
        if (has_prefix(&node->files[i], MANIFEST_PREFIX))
            rc = lsm_records_visit(
                node_posix_fs(),
                backupi_join_path(path, f->restore->nodes[index].dir, node->files[i].path),
                &visitor, f->err);
    if (rc != BASE_OK)
        base_err_set(f->err, rc, "read the list of SSTables of %s: %s", node->name,
                     base_err_message(f->err, rc));

    if (needed.count > 1)
        qsort(needed.items, needed.count, sizeof *needed.items, base_compare_u64);
    for (size_t i = 0; rc == BASE_OK && i < node->file_count; i++) {
        const struct needed_sstable *sst = find_needed(&needed, &node->files[i]);
        if (sst)
            rc = add_job(f, index, &node->files[i], sst->table);
    }
    free(needed.items);
    return rc;
}

/* Fetching. */

static int advance(struct backup_meter *meter, uint64_t bytes, struct base_err *err)
{
    struct fetcher *f = BASE_CONTAINER(meter, struct fetcher, meter);
    struct backup_meter *outer = f->restore->input.meter;
    return f->rc == BASE_OK ? outer->advance(outer, bytes, err) : BASE_E_INTERRUPTED;
}

static bool may_continue(void *fetcher, double fraction)
{
    (void)fraction;
    return advance(&((struct fetcher *)fetcher)->meter, 0, NULL) == BASE_OK;
}

static int verify_sstable(struct fetcher *f, const char *path, struct base_err *err)
{
    struct lsm_sstable *sst;
    BASE_TRY(lsm_sstable_open_file(node_posix_fs(), path, &sst, err));
    int rc = lsm_sstable_verify(sst, &(struct lsm_wait){may_continue, f}, err);
    lsm_sstable_close(sst);
    return rc;
}

/* Notes whether an SSTable of a copy may have data that has expired since the backup. */
static void check_expiry(const struct backup_restore *r, const char *path)
{
    struct lsm_sstable *sst;
    struct lsm_sstable_info info;
    if (lsm_sstable_open_file(node_posix_fs(), path, &sst, NULL) != BASE_OK)
        return;
    lsm_sstable_get_info(sst, &info);
    lsm_sstable_close(sst);

    struct backupi_staged_table *table = backupi_restore_find_table(r, info.table_id);
    if (table && info.ttl_max > 0 && info.local_s_max > r->input.backup->taken_us / 1000000 &&
        info.local_s_min <= base_clock_wall_s(node_real_clock()))
        table->may_have_expired = true;
}

/* Returns whether this is a dry run that cannot read which table an SSTable belongs to. */
static bool lacks_key(const struct fetcher *f)
{
    const struct backup_keys *keys = f->restore->input.store->keys;
    return f->is_dry_run && keys && !keys->can_decrypt;
}

static int run_job(struct fetcher *f, const struct job *job, struct base_err *err)
{
    const struct backup_restore *r = f->restore;
    const struct backup_node *node = &r->input.backup->nodes[job->node];
    const char *dir = r->nodes[job->node].dir;
    char path[NODE_PATH_LEN_MAX];
    if (job->file->is_damaged)
        return base_err_set(
            err, BASE_E_CORRUPT, "file %s of %s is damaged%s", job->file->path, node->name,
            lacks_key(f) ? " (--identity shows whether that affects all its tables)" : "");
    if (f->is_dry_run && (lacks_key(f) || !has_prefix(job->file, MANIFEST_PREFIX)))
        return BASE_OK;

    BASE_TRY(backup_fetch(r->input.store, r->input.backup, node, job->file, dir, &f->meter, err));
    if (r->is_copy && strstr(job->file->path, ".sst"))
        check_expiry(r, backupi_join_path(path, dir, job->file->path));
    if (r->is_copy || !has_prefix(job->file, SSTABLE_PREFIX))
        return BASE_OK;
    int rc = verify_sstable(f, backupi_join_path(path, dir, job->file->path), err);
    return rc == BASE_OK ? rc
                         : base_err_wrap(err, rc, "backup %s: file %s of %s", r->input.backup->id,
                                         job->file->path, node->name);
}

/* Gives up the replicas that need the file of a job, which has failed with `rc` and `err`. Returns
 * `rc` unless the other replicas suffice. */
static int give_up_replicas(struct fetcher *f, const struct job *job, int rc, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&f->mutex);

    struct backup_restore *r = f->restore;
    const struct backup_restore_input *in = &r->input;
    struct base_err lack = {0};
    r->nodes[job->node].is_lost |= !job->table;

    for (size_t i = 0; i < in->table_count; i++) {
        const struct model_table *t = in->tables[i];
        struct backupi_staged_table *staged = backupi_restore_find_table(r, t->id);
        if ((job->table && job->table != staged) || staged->is_lost[job->node])
            continue;

        staged->is_lost[job->node] = true;
        if (backup_check_survivors(in->backup, staged->is_lost,
                                   model_schema_keyspace(in->backup->schema, t->keyspace), in->warn,
                                   in->ctx, &lack) != BASE_OK)
            return base_err_set(err, rc, "%s; table %.*s.%.*s cannot be restored: %s",
                                base_err_text(err), BASE_SLICE_ARG(t->keyspace),
                                BASE_SLICE_ARG(t->name), lack.text);
    }

    base_err_set(err, rc,
                 "%s; using the other replicas, which have every write that was acknowledged at "
                 "QUORUM, but may lack writes and deletions at ONE",
                 base_err_text(err));
    if (in->warn)
        in->warn(in->ctx, base_err_text(err));
    return BASE_OK;
}

static void *run_worker(void *fetcher)
{
    struct fetcher *f = fetcher;
    for (size_t i; f->rc == BASE_OK && (i = f->next_job++) < f->job_count;) {
        struct base_err err = {0};
        int rc = run_job(f, &f->jobs[i], &err);
        if ((rc == BASE_E_CORRUPT || rc == BASE_E_IO) && f->restore->input.backup->node_count > 1 &&
            (f->is_dry_run || f->restore->input.warn)) {
            pthread_mutex_lock(&f->mutex);
            rc = give_up_replicas(f, &f->jobs[i], rc, &err);
            pthread_mutex_unlock(&f->mutex);
        }

        if (rc != BASE_OK && atomic_compare_exchange_strong(&f->rc, &(int){BASE_OK}, rc))
            base_err_copy(f->err, &err);
    }
    return NULL;
}

static int compare_sizes(const void *a, const void *b)
{
    return base_compare_u64(&((const struct job *)b)->file->size_bytes,
                            &((const struct job *)a)->file->size_bytes);
}

/* Runs and removes the jobs. The largest files come first, so that the workers end together. */
static int run_jobs(struct fetcher *f)
{
    struct backup_meter *meter = f->restore->input.meter;
    uint64_t total_bytes = 0;

    for (size_t i = 0; i < f->job_count; i++)
        total_bytes += f->jobs[i].file->size_bytes;
    if (!f->is_dry_run)
        meter->expect(meter, total_bytes);
    if (f->job_count > 1)
        qsort(f->jobs, f->job_count, sizeof *f->jobs, compare_sizes);

    f->next_job = 0;
    backupi_run_workers("ringlet-fetch", run_worker, f);
    f->job_count = 0;
    return f->rc;
}

static int fetch_files(struct backup_restore *r, bool is_dry_run, struct base_err *err)
{
    const struct backup_set *backup = r->input.backup;
    BASE_ASSERT(r->stage == BACKUPI_RESTORE_OPEN);
    struct fetcher f = {
        .restore = r, .meter = {.advance = advance}, .err = err, .is_dry_run = is_dry_run};
    pthread_mutex_init(&f.mutex, NULL);
    int rc = BASE_OK;

    for (size_t n = 0; n < backup->node_count; n++)
        for (size_t i = 0; rc == BASE_OK && i < backup->nodes[n].file_count; i++) {
            const struct backup_file *file = &backup->nodes[n].files[i];
            if ((r->is_copy && strcmp(file->path, BACKUP_DATABASE_PATH) != 0) ||
                (has_prefix(file, SSTABLE_PREFIX)
                     ? lacks_key(&f)
                     : has_prefix(file, STORE_PREFIX) || has_prefix(file, BACKUP_LOGS_PREFIX)))
                rc = add_job(&f, n, file, NULL);
        }
    if (rc == BASE_OK)
        rc = run_jobs(&f);

    /* A node's manifest, which has now been fetched, shows which SSTables are needed. */
    for (size_t n = 0; rc == BASE_OK && !r->is_copy && n < backup->node_count; n++)
        if (!r->nodes[n].is_lost && !lacks_key(&f))
            rc = add_sstables(&f, n);
    if (rc == BASE_OK && !r->is_copy)
        rc = run_jobs(&f);

    pthread_mutex_destroy(&f.mutex);
    free(f.jobs);
    return rc;
}

int backup_restore_fetch(struct backup_restore *r, struct base_err *err)
{
    BASE_TRY(fetch_files(r, false, err));
    r->stage = BACKUPI_RESTORE_FETCHED;
    return BASE_OK;
}

int backup_restore_assess(struct backup_objects *store, const struct backup_set *backup,
                          struct backup_meter *meter, struct base_err *err)
{
    const struct model_schema *schema = backup->schema;
    if (backup->node_count == 1)
        return base_err_set(err, BASE_E_CORRUPT, "it has no other replica");
    const struct model_table **tables = calloc(schema->table_count + 1, sizeof *tables);
    if (!tables)
        return base_err_no_memory(err, "assess the damage");

    char purpose[32];
    snprintf(purpose, sizeof purpose, "verify-%ld", (long)getpid());
    struct backup_restore_input input = {
        store, backup, tables, 0, meter, purpose, .work_dir = backup_get_default_work_dir()};
    for (size_t i = 0; i < schema->table_count; i++) {
        const struct model_table *t = schema->tables_by_id[i];
        if (!t->view && !model_keyspace_is_diagnostic(t->keyspace) &&
            !backup_lacks_keyspace(backup, model_schema_keyspace(schema, t->keyspace)))
            tables[input.table_count++] = t;
    }

    struct backup_restore *r;
    int rc = backup_restore_open(&input, &r, err);
    if (rc == BASE_OK)
        rc = fetch_files(r, true, err);
    backup_restore_close(r);
    free(tables);
    return rc;
}

int backup_restore_find_newest_write(const struct backup_restore *r, int64_t *out,
                                     struct base_err *err)
{
    const struct backup_node *node = r->input.backup->nodes;
    BASE_ASSERT(r->is_copy && r->stage != BACKUPI_RESTORE_OPEN);
    *out = INT64_MIN;

    for (const struct backup_file *file = node->files; file < node->files + node->file_count;
         file++) {
        char path[NODE_PATH_LEN_MAX];
        struct lsm_sstable *sst;
        struct lsm_sstable_info info;
        if (!has_prefix(file, SSTABLE_PREFIX) || !strstr(file->path, ".sst"))
            continue;

        backupi_join_path(path, r->nodes->dir, file->path);
        BASE_TRY(lsm_sstable_open_file(node_posix_fs(), path, &sst, err));
        lsm_sstable_get_info(sst, &info);
        lsm_sstable_close(sst);
        if (backupi_restore_is_selected(r, info.table_id) && info.ts_max > *out)
            *out = info.ts_max;
    }
    return BASE_OK;
}
