/* Fetching and verifying the files of a restore (restore.h).
 *
 * A copy takes every file. Any other restore first takes each store's manifest, which gives it the
 * SSTables that it needs. It also reads these through, so that damage which a file had before the
 * backup is found before the target is changed. */
#include <stdatomic.h>

#include "base/container/compare.h"
#include "features/backup/restore/restore_private.h"
#include "lsm/inspect/inspect.h"
#include "lsm/lsm.h"

#define STORE_PREFIX "store/"
#define SSTABLE_PREFIX STORE_PREFIX "sst/"
#define MANIFEST_PREFIX STORE_PREFIX "MANIFEST-"

struct job {
    size_t node;
    const struct backup_file *file;
};

struct fetcher {
    struct backup_restore *restore;
    struct job *jobs;
    size_t job_count, job_capacity;
    atomic_size_t next_job;
    struct backup_meter meter; /* the restore's meter, which also stops after a failure */
    atomic_int rc;             /* the first failure, whose thread sets *err */
    struct base_err *err;
};

static bool has_prefix(const struct backup_file *file, const char *prefix)
{
    return strncmp(file->path, prefix, strlen(prefix)) == 0;
}

/* Choosing the files. */

static int add_job(struct fetcher *f, size_t node, const struct backup_file *file)
{
    if (base_array_reserve((void **)&f->jobs, &f->job_capacity, f->job_count + 1,
                           sizeof *f->jobs) != BASE_OK)
        return base_err_no_memory(f->err, "list the files to restore");
    f->jobs[f->job_count++] = (struct job){node, file};
    return BASE_OK;
}

/* The numbers of the needed SSTables of one store. */
struct needed {
    const struct backup_restore *restore;
    uint64_t *numbers;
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

        if (base_array_reserve((void **)&needed->numbers, &needed->capacity, needed->count + 1,
                               sizeof *needed->numbers) != BASE_OK)
            return BASE_E_NOMEM;
        needed->numbers[needed->count++] = edit.number;
    }
    return BASE_OK;
}

/* Opening the store validates the rest of the manifest. */
static int ignore_head(void *ctx, const struct lsm_records_head *head)
{
    (void)ctx, (void)head;
    return BASE_OK;
}

static int ignore_gap(void *ctx, uint64_t offset, uint64_t len, bool is_corrupt)
{
    (void)ctx, (void)offset, (void)len, (void)is_corrupt;
    return BASE_OK;
}

static bool is_needed_sstable(const struct needed *needed, const struct backup_file *file)
{
    char *suffix;
    if (needed->count == 0 || !has_prefix(file, SSTABLE_PREFIX))
        return false;
    const uint64_t number = strtoull(file->path + strlen(SSTABLE_PREFIX), &suffix, 10);
    return strcmp(suffix, ".sst") == 0 &&
           bsearch(&number, needed->numbers, needed->count, sizeof number, base_compare_u64);
}

/* Adds the needed SSTables of a node, whose manifest has been fetched. */
static int add_sstables(struct fetcher *f, size_t index)
{
    const struct backup_node *node = &f->restore->input.backup->nodes[index];
    struct needed needed = {.restore = f->restore};
    const struct lsm_records_visitor visitor = {ignore_head, note_edits, ignore_gap, &needed};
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
        qsort(needed.numbers, needed.count, sizeof *needed.numbers, base_compare_u64);
    for (size_t i = 0; rc == BASE_OK && i < node->file_count; i++)
        if (is_needed_sstable(&needed, &node->files[i]))
            rc = add_job(f, index, &node->files[i]);
    free(needed.numbers);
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

static int run_job(struct fetcher *f, const struct job *job, struct base_err *err)
{
    const struct backup_restore *r = f->restore;
    const struct backup_node *node = &r->input.backup->nodes[job->node];
    const char *dir = r->nodes[job->node].dir;
    char path[NODE_PATH_LEN_MAX];
    BASE_TRY(backup_fetch(r->input.store, r->input.backup, node, job->file, dir, &f->meter, err));
    if (r->target[0] || !has_prefix(job->file, SSTABLE_PREFIX))
        return BASE_OK;
    int rc = verify_sstable(f, backupi_join_path(path, dir, job->file->path), err);
    return rc == BASE_OK ? rc
                         : base_err_wrap(err, rc, "backup %s: file %s of %s", r->input.backup->id,
                                         job->file->path, node->name);
}

static void *run_worker(void *fetcher)
{
    struct fetcher *f = fetcher;
    for (size_t i; f->rc == BASE_OK && (i = f->next_job++) < f->job_count;) {
        struct base_err err = {0};
        const int rc = run_job(f, &f->jobs[i], &err);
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
    meter->expect(meter, total_bytes);
    if (f->job_count > 1)
        qsort(f->jobs, f->job_count, sizeof *f->jobs, compare_sizes);

    f->next_job = 0;
    backupi_run_workers("ringlet-fetch", run_worker, f);
    f->job_count = 0;
    return f->rc;
}

int backup_restore_fetch(struct backup_restore *r, struct base_err *err)
{
    const struct backup_set *backup = r->input.backup;
    const bool is_copy = r->target[0];
    struct fetcher f = {.restore = r, .meter = {.advance = advance}, .err = err};
    int rc = BASE_OK;

    for (size_t n = 0; n < backup->node_count; n++)
        for (size_t i = 0; rc == BASE_OK && i < backup->nodes[n].file_count; i++) {
            const struct backup_file *file = &backup->nodes[n].files[i];
            if (is_copy || !has_prefix(file, SSTABLE_PREFIX))
                rc = add_job(&f, n, file);
        }
    if (rc == BASE_OK)
        rc = run_jobs(&f);

    /* A node's manifest, which has now been fetched, shows which SSTables are needed. */
    for (size_t n = 0; rc == BASE_OK && !is_copy && n < backup->node_count; n++)
        rc = add_sstables(&f, n);
    if (rc == BASE_OK && !is_copy)
        rc = run_jobs(&f);
    free(f.jobs);
    return rc;
}

int backup_restore_find_newest_write(const struct backup_restore *r, int64_t *out,
                                     struct base_err *err)
{
    const struct backup_node *node = r->input.backup->nodes;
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
