/* Receiving side of SSTable streaming (lsm.h). Blocks from another node are written to local
 * SSTables, one for each source SSTable. The sender is not trusted: lsm/sstable/block_import.c
 * derives a block's contents from its bytes.
 *
 * Crash safety: one manifest edit adds all the files. Before it they are unreferenced, and the next
 * open removes them. A failed edit may still be durable, so after one the files are kept whatever
 * happens to the import. */
#include "base/log.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/runs.h"
#include "lsm/store_private.h"

struct lsmi_import {
    struct lsmi_import *next;
    uint64_t number;
    struct lsm_table *table; /* holds a reference */
    struct lsm_token_range *tokens;
    size_t token_count;
    struct lsmi_sst_writer *writer; /* NULL between files */
    uint64_t id, file;              /* the current file's local id and its number at the sender */
    struct lsmi_run_importer in;    /* validates the blocks of the current file */
    /* `failed`: an error occurred, so the import can only be closed. `may_be_committed`: the
     * manifest may reference the files, so they must not be removed. */
    bool failed, may_be_committed;
    struct lsm_sstable **sstables; /* the finished files */
    size_t count, cap;
};

static void import_free(struct lsmi_import *import)
{
    lsmi_sst_writer_abort(import->writer);
    lsmi_run_importer_fini(&import->in);
    for (size_t i = 0; i < import->count; i++) {
        if (!import->may_be_committed)
            lsmi_sst_mark_removed(import->sstables[i]);
        lsmi_sst_release(import->sstables[i]);
    }
    lsmi_table_release(import->table);
    free(import->sstables);
    free(import->tokens);
    free(import);
}

int lsm_import_open(struct lsm_store *store, struct base_uuid table_id,
                    const struct lsm_token_range *tokens, size_t count, uint64_t *number,
                    struct base_err *err)
{
    struct lsm_table *table = lsmi_table_acquire(store, table_id);
    *number = 0;
    if (!table)
        return base_err_set(err, BASE_E_NOTFOUND, "import: no such table on this node");
    struct lsmi_import *import = calloc(1, sizeof *import);
    if (import)
        import->tokens = malloc((count + 1) * sizeof *tokens);
    if (!import || !import->tokens) {
        free(import);
        lsmi_table_release(table);
        return base_err_no_memory(err, "import");
    }
    memcpy(import->tokens, tokens, count * sizeof *tokens);
    import->token_count = count;
    import->table = table;
    lsmi_run_importer_init(&import->in, import->tokens, count);
    pthread_mutex_lock(&store->transfers_lock);
    *number = import->number = ++store->last_transfer_number;
    import->next = store->imports;
    store->imports = import;
    pthread_mutex_unlock(&store->transfers_lock);
    return BASE_OK;
}

/* Returns the list link that points to the import, or to NULL if there is none. The caller holds
 * transfers_lock. */
static struct lsmi_import **find_link(struct lsm_store *store, uint64_t number)
{
    struct lsmi_import **at = &store->imports;
    while (*at && (*at)->number != number)
        at = &(*at)->next;
    return at;
}

/* Returns the open import with this number, or NULL with NOTFOUND in `err`. It takes no reference,
 * because calls for one import never overlap. */
static struct lsmi_import *get_import(struct lsm_store *store, uint64_t number,
                                      struct base_err *err)
{
    pthread_mutex_lock(&store->transfers_lock);
    struct lsmi_import *import = *find_link(store, number);
    pthread_mutex_unlock(&store->transfers_lock);
    if (!import)
        base_err_set(err, BASE_E_NOTFOUND, "import %llu does not exist",
                     (unsigned long long)number);
    return import;
}

/* Files. */

/* Starts a local SSTable for the sender's file number `file`. */
static int begin_file(struct lsmi_import *import, uint64_t file, struct base_err *err)
{
    struct lsm_table *table = import->table;
    struct lsmi_desc *desc = lsmi_desc_acquire(table);
    char path[LSMI_PATH_MAX];
    struct lsmi_sst_params params = lsmi_sstable_params(table, &desc->desc, path);
    params.streams = true;
    import->id = params.id;
    int rc = lsmi_sst_writer_open(&params, &import->writer, err);
    lsmi_desc_release(desc);
    lsmi_run_importer_fini(&import->in);
    lsmi_run_importer_init(&import->in, import->tokens, import->token_count);
    import->file = file;
    return rc;
}

/* Finishes and opens the SSTable being written, if any. */
static int end_file(struct lsmi_import *import, struct base_err *err)
{
    struct lsm_store *store = import->table->store;
    struct lsm_sstable_info info;
    if (!import->writer)
        return BASE_OK;
    if (lsmi_sst_writer_is_empty(import->writer)) { /* all data was outside the token ranges */
        lsmi_sst_writer_abort(import->writer);
        import->writer = NULL;
        return BASE_OK;
    }
    int rc = base_array_reserve((void **)&import->sstables, &import->cap, import->count + 1,
                                sizeof(struct lsm_sstable *));
    if (rc != BASE_OK)
        return base_err_no_memory(err, "import");
    rc = lsmi_sst_writer_finish(import->writer, &info, err);
    if (rc != BASE_OK)
        return rc;
    import->writer = NULL;
    rc = lsmi_sstable_open(store, import->id, NULL, &import->sstables[import->count], err);
    import->count += rc == BASE_OK;
    return rc;
}

/* Writes the runs of blocks in `piece`, starting a new SSTable whenever the sender's file
 * changes. */
static int import_piece(struct lsmi_import *import, struct base_slice piece, struct base_err *err)
{
    struct base_reader in = base_reader(piece);
    int rc = BASE_OK;
    while (rc == BASE_OK && base_reader_left(&in)) {
        struct lsmi_run run;
        rc = lsmi_run_decode(&in, &run, err);
        if (rc == BASE_OK && import->writer && run.file != import->file)
            rc = end_file(import, err);
        if (rc == BASE_OK && !import->writer)
            rc = begin_file(import, run.file, err);
        if (rc == BASE_OK)
            rc = lsmi_run_import(&import->in, &run, import->writer, err);
    }
    return rc;
}

int lsm_import_add_piece(struct lsm_store *store, uint64_t number, struct base_slice piece,
                         struct base_err *err)
{
    struct lsmi_import *import = get_import(store, number, err);
    if (!import)
        return BASE_E_NOTFOUND;
    int rc = import->failed
                 ? base_err_set(err, BASE_E_INVALID, "cannot continue after an earlier error")
                 : import_piece(import, piece, err);
    import->failed |= rc != BASE_OK;
    lsmi_space_note_job_error(store, rc, err);
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "import");
}

/* Committing. */

static int build_edit(const struct lsmi_import *import, struct base_buf *edit)
{
    int rc = BASE_OK;
    for (size_t i = 0; i < import->count && rc == BASE_OK; i++)
        rc = lsmi_edit_add_file(edit, lsmi_sst_info(import->sstables[i]));
    return rc;
}

static int compare_ids(const void *a, const void *b)
{
    uint64_t x = lsmi_sst_info(*(struct lsm_sstable *const *)a)->id,
             y = lsmi_sst_info(*(struct lsm_sstable *const *)b)->id;
    return (x > y) - (x < y);
}

/* Returns a copy of the version with the imported SSTables added, or NULL if memory runs out. The
 * caller holds switch_lock. */
static struct lsmi_version *build_next_version(const struct lsmi_version *version,
                                               const struct lsmi_import *import)
{
    size_t n = version->sstable_count;
    struct lsm_sstable **sstables = malloc((n + import->count) * sizeof *sstables);
    if (!sstables)
        return NULL;
    if (n)
        memcpy(sstables, version->sstables, n * sizeof *sstables);
    memcpy(sstables + n, import->sstables, import->count * sizeof *sstables);
    n += import->count;
    qsort(sstables, n, sizeof *sstables, compare_ids);
    struct lsmi_version *next =
        lsmi_version_new(version->memtables, version->memtable_count, sstables, n);
    free(sstables);
    return next;
}

/* Commits the imported SSTables and installs the new version. Sets *old to the previous version,
 * which the caller releases. The caller holds manifest_lock. */
static int commit_locked(struct lsmi_import *import, struct lsmi_version **old,
                         struct base_err *err)
{
    struct lsm_table *table = import->table;
    struct lsm_store *store = table->store;
    struct base_buf edit;
    if (table->dropped)
        return base_err_set(err, BASE_E_NOTFOUND, "the table was dropped");
    base_buf_init(&edit, (size_t)1 << 24);
    int rc = BASE_OK;
    if (!lsmi_manifest_find(&store->manifest, lsmi_sst_info(import->sstables[0])->id)) {
        rc = build_edit(import, &edit);
        import->may_be_committed |= rc == BASE_OK;
        rc = rc == BASE_OK ? lsmi_manifest_commit(&store->manifest, base_buf_view(&edit), err)
                           : base_err_no_memory(err, "import");
    } /* else an earlier attempt committed the edit but could not allocate the version */
    base_buf_fini(&edit);
    if (rc != BASE_OK)
        return rc;
    lsmi_lock_exclusive(store);
    struct lsmi_version *next = build_next_version(table->version, import);
    if (next) {
        pthread_mutex_lock(&table->lock);
        *old = lsmi_version_swap(table, next);
        pthread_mutex_unlock(&table->lock);
    }
    lsmi_unlock_exclusive(store);
    return next ? BASE_OK : base_err_no_memory(err, "import");
}

int lsm_import_commit(struct lsm_store *store, uint64_t number, uint64_t epoch,
                      struct base_err *err)
{
    struct lsmi_import *import = get_import(store, number, err);
    struct lsmi_version *old = NULL;
    if (!import)
        return BASE_E_NOTFOUND;
    int rc = import->failed
                 ? base_err_set(err, BASE_E_INVALID, "cannot commit after an earlier error")
                 : end_file(import, err);
    import->failed |= rc != BASE_OK;
    if (rc == BASE_OK && import->count) {
        pthread_mutex_lock(&store->manifest_lock);
        rc = lsm_table_check_epoch(import->table, epoch, err);
        if (rc == BASE_OK)
            rc = lsmi_table_check_suspended(import->table, err);
        if (rc == BASE_OK)
            rc = commit_locked(import, &old, err);
        pthread_mutex_unlock(&store->manifest_lock);
        lsmi_version_release(old);
    }
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "import");
    lsmi_space_note_success(store, false);
    base_trace(store->options.log, "imported %zu SSTables", import->count);
    struct lsm_table *table = import->table;
    if (import->count) {
        lsmi_compact_schedule(table);
        lsmi_index_schedule_build(table);
    }
    lsm_import_close(store, number);
    return BASE_OK;
}

void lsm_import_close(struct lsm_store *store, uint64_t number)
{
    pthread_mutex_lock(&store->transfers_lock);
    struct lsmi_import **at = find_link(store, number), *import = *at;
    if (import)
        *at = import->next;
    pthread_mutex_unlock(&store->transfers_lock);
    if (import)
        import_free(import);
}

void lsmi_imports_close(struct lsm_store *store)
{
    while (store->imports)
        lsm_import_close(store, store->imports->number);
}
