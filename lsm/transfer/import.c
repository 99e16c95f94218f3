/* Adds SSTables to the store without the commit log and the memtables (lsm/lsm.h), in two ways:
 *  - An import is the receiving side of SSTable streaming. Blocks from another node are written to
 *    local SSTables, one for each source SSTable. The sender is not trusted:
 *    lsm/sstable/block_import.c derives a block's contents from its bytes.
 *  - A load commits a spilled transaction, with one SSTable for each of its tables.
 *
 * Crash safety: one manifest edit adds all the files. Before it they are unreferenced, and the next
 * open removes them. A failed edit may still be durable, so after one the files are kept unless a
 * later edit has superseded it. */
#include "base/log.h"
#include "lsm/cdc/load.h"
#include "lsm/commitlog/commitlog.h"
#include "lsm/core/shipping.h"
#include "lsm/index/index.h"
#include "lsm/spill/spill.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/runs.h"
#include "lsm/sstable/sink.h"
#include "lsm/store_private.h"

struct lsmi_import {
    struct base_hash_entry link; /* its hash is the import's number */
    struct lsm_table *table;     /* holds a reference */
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
    if (!import || !(import->tokens = malloc((count + 1) * sizeof *tokens))) {
        free(import);
        lsmi_table_release(table);
        return base_err_no_memory(err, "import");
    }

    memcpy(import->tokens, tokens, count * sizeof *tokens);
    import->token_count = count;
    import->table = table;
    lsmi_run_importer_init(&import->in, import->tokens, count);

    pthread_mutex_lock(&store->transfers_lock);
    *number = ++store->last_transfer_number;
    base_hash_insert(&store->imports, &import->link, *number);
    pthread_mutex_unlock(&store->transfers_lock);
    return BASE_OK;
}

/* Returns the open import with this number, or NULL with NOTFOUND in `err`. It takes no reference,
 * because calls for one import never overlap. */
static struct lsmi_import *get_import(struct lsm_store *store, uint64_t number,
                                      struct base_err *err)
{
    pthread_mutex_lock(&store->transfers_lock);
    struct base_hash_entry *link = base_hash_find(&store->imports, number);
    pthread_mutex_unlock(&store->transfers_lock);
    if (!link)
        base_err_set(err, BASE_E_NOTFOUND, "import %llu does not exist",
                     (unsigned long long)number);
    return link ? BASE_CONTAINER(link, struct lsmi_import, link) : NULL;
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
    if (base_array_reserve((void **)&import->sstables, &import->cap, import->count + 1,
                           sizeof(struct lsm_sstable *)) != BASE_OK)
        return base_err_no_memory(err, "import");

    BASE_TRY(lsmi_sst_writer_finish(import->writer, &info, err));
    import->writer = NULL;
    const int rc =
        lsmi_sstable_open(store, import->id, NULL, &import->sstables[import->count], err);
    import->count += rc == BASE_OK;
    return rc;
}

/* Writes the runs of blocks in `piece`, starting a new SSTable whenever the sender's file
 * changes. */
static int import_piece(struct lsmi_import *import, struct base_slice piece, struct base_err *err)
{
    struct base_reader in = base_reader(piece);
    while (base_reader_left(&in)) {
        struct lsmi_run run;
        BASE_TRY(lsmi_run_decode(&in, &run, err));
        if (import->writer && run.file != import->file)
            BASE_TRY(end_file(import, err));
        if (!import->writer)
            BASE_TRY(begin_file(import, run.file, err));
        BASE_TRY(lsmi_run_import(&import->in, &run, import->writer, err));
    }
    return BASE_OK;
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

/* Returns a copy of the version with `count` SSTables added, or NULL if memory runs out. The
 * caller keeps the table's version from changing. */
static struct lsmi_version *build_next_version(const struct lsmi_version *version,
                                               struct lsm_sstable *const *added, size_t count)
{
    struct lsmi_version *next = lsmi_version_new(
        version, (struct lsmi_version_change){.added = added, .added_count = count});
    if (next)
        qsort(next->sstables, next->sstable_count, sizeof *next->sstables,
              lsmi_compare_sstable_ids);
    return next;
}

/* Commits the imported SSTables and installs the new version. Sets *old to the previous version,
 * which the caller releases. The caller holds manifest_lock. */
static int commit_locked(struct lsmi_import *import, struct lsmi_version **old,
                         struct base_err *err)
{
    struct lsm_table *table = import->table;
    struct lsm_store *store = table->store;
    struct base_buf edit = LSMI_EDIT_INIT;
    if (table->dropped)
        return base_err_set(err, BASE_E_NOTFOUND, "the table was dropped");

    if (!lsmi_manifest_find(&store->manifest, lsmi_sst_info(import->sstables[0])->id)) {
        for (size_t i = 0; i < import->count; i++)
            lsmi_edit_add_file(&edit, &import->sstables[i]->info);
        import->may_be_committed |= edit.failure == BASE_OK;
        BASE_TRY(lsmi_edit_commit(&edit, &store->manifest, "import", err));
    } /* else an earlier attempt committed the edit but could not allocate the version */

    lsmi_lock_exclusive(store);
    struct lsmi_version *next = build_next_version(table->version, import->sstables, import->count);
    if (next) {
        lsmi_change_begin(store, 1);
        pthread_mutex_lock(&table->lock);
        *old = lsmi_version_swap_changed(table, next);
        pthread_mutex_unlock(&table->lock);
        lsmi_change_end(store);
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
    if (import->count) {
        lsmi_compact_schedule(import->table);
        lsmi_index_schedule_build(import->table);
    }
    lsm_import_close(store, number);
    return BASE_OK;
}

void lsm_import_close(struct lsm_store *store, uint64_t number)
{
    pthread_mutex_lock(&store->transfers_lock);
    struct base_hash_entry *link = base_hash_find(&store->imports, number);
    if (link)
        base_hash_remove(&store->imports, link);
    pthread_mutex_unlock(&store->transfers_lock);
    if (link)
        import_free(BASE_CONTAINER(link, struct lsmi_import, link));
}

void lsmi_imports_close(struct lsm_store *store)
{
    BASE_HASH_FOREACH (struct lsmi_import, item, &store->imports, link)
        lsm_import_close(store, item->link.hash);
}

/* Loads. */

enum { ROWS_PER_POLL = 1024 }; /* rows that are read between checks for an interrupt */

struct load_table {
    struct lsm_table *table;      /* holds a reference */
    struct lsm_sstable *sstable;  /* NULL until it is written, and if no data remained */
    struct lsmi_version *version; /* the table's next version; once installed, the previous one */
    struct lsmi_load_changes *changes; /* NULL if the table captures none */
};

struct lsm_load {
    struct lsm_store *store;
    struct lsm_spill *spill;
    bool may_be_committed; /* the manifest may reference the files, so they must not be removed */
    struct model_read all; /* these two serve lsm_load_read() */
    struct lsmi_sst_source scan;
    size_t table_count;
    struct load_table tables[];
};

/* Releases what has been written for a table, and removes its files unless they were committed. */
static void discard_load_files(const struct lsm_load *load, struct load_table *t)
{
    if (t->sstable && !load->may_be_committed)
        lsmi_sst_mark_removed(t->sstable);
    lsmi_load_changes_free(t->changes);
    lsmi_sst_release(t->sstable);
    t->changes = NULL;
    t->sstable = NULL;
}

void lsm_load_close(struct lsm_load *load)
{
    if (!load)
        return;
    lsmi_sst_source_fini(&load->scan);
    for (size_t i = 0; i < load->table_count; i++) {
        struct load_table *t = &load->tables[i];
        lsmi_version_release(t->version);
        discard_load_files(load, t);
        lsmi_table_release(t->table);
    }
    atomic_fetch_sub(&load->store->open_reads, 1);
    free(load);
}

static struct load_table *find_load_table(struct lsm_load *load, struct base_uuid id)
{
    for (size_t i = 0; i < load->table_count; i++)
        if (base_uuid_equal(load->tables[i].table->id, id))
            return &load->tables[i];
    return NULL;
}

static int report_dropped(struct base_err *err)
{
    return base_err_set(err, BASE_E_NOTFOUND, "a table that the transaction wrote was dropped");
}

/* Adds a table to the load unless it has it. */
static int include_table(struct lsm_load *load, struct base_uuid id, struct base_err *err)
{
    if (find_load_table(load, id))
        return BASE_OK;

    struct lsm_table *table = lsmi_table_acquire(load->store, id);
    if (table)
        load->tables[load->table_count++].table = table;
    return table ? BASE_OK : report_dropped(err);
}

int lsm_load_open(struct lsm_store *store, struct lsm_spill *spill, struct lsm_load **out,
                  struct base_err *err)
{
    size_t run_count;
    const struct lsm_spill_run *runs = lsm_spill_get_runs(spill, &run_count);
    *out = NULL;
    if (store->options.read_only)
        return base_err_set(err, BASE_E_READONLY, "cannot write: the store is open read-only");

    struct lsm_load *load = calloc(1, sizeof *load + 2 * run_count * sizeof *load->tables);
    if (!load)
        return base_err_no_memory(err, "load");
    load->store = store;
    load->spill = spill;
    atomic_fetch_add(&store->open_reads, 1);

    for (size_t i = 0; i < run_count; i++) {
        const int rc = include_table(load, runs[i].table_id, err);
        if (rc != BASE_OK) {
            lsm_load_close(load);
            return rc;
        }
    }

    *out = load;
    return BASE_OK;
}

/* Passes the contents of a load's SSTable to its changes, and to its index build if it has one. */
struct capturing_sink {
    struct lsmi_sink sink;
    struct lsmi_load_changes *changes;
    struct lsmi_sink *index;
};

static int capture_partition(struct lsmi_sink *sink, const struct model_partition *partition,
                             struct base_err *err)
{
    const struct capturing_sink *s = BASE_CONTAINER(sink, struct capturing_sink, sink);
    const int rc = lsmi_load_changes_add_partition(s->changes, partition, err);
    return rc == BASE_OK && s->index ? s->index->partition(s->index, partition, err) : rc;
}

static int capture_item(struct lsmi_sink *sink, const struct model_item *item, struct base_err *err)
{
    const struct capturing_sink *s = BASE_CONTAINER(sink, struct capturing_sink, sink);
    const int rc = lsmi_load_changes_add_item(s->changes, item, err);
    return rc == BASE_OK && s->index ? s->index->item(s->index, item, err) : rc;
}

static int catch_up_index(struct lsmi_sink *sink, size_t step_bytes, bool *was_busy,
                          struct base_err *err)
{
    struct capturing_sink *c = BASE_CONTAINER(sink, struct capturing_sink, sink);
    return lsmi_sink_catch_up(c->index, step_bytes, was_busy, err);
}

static int finish_capture(struct lsmi_sink *sink, size_t step_bytes, bool *done,
                          struct base_err *err)
{
    const struct capturing_sink *s = BASE_CONTAINER(sink, struct capturing_sink, sink);
    *done = true;
    const int rc = s->index ? s->index->finish(s->index, step_bytes, done, err) : BASE_OK;
    return rc == BASE_OK && *done ? lsmi_load_changes_finish(s->changes, err) : rc;
}

/* Merges the table's runs into t->sstable, and builds the indexes that the table has now. This
 * replaces the result of an earlier call. */
static int write_load_table(struct lsm_load *load, struct load_table *t,
                            const struct lsm_wait *wait, struct base_err *err)
{
    struct lsm_store *store = load->store;
    struct lsmi_desc *desc = lsmi_desc_acquire(t->table);
    struct lsmi_index_build *index = NULL;
    char path[LSMI_PATH_MAX];
    struct lsmi_sst_params params = lsmi_sstable_params(t->table, &desc->desc, path);
    bool is_empty = true;
    int rc = BASE_OK;

    params.streams = true;
    discard_load_files(load, t);

    if (desc->desc.indexer) {
        const struct lsmi_index_config config = {.sst = params,
                                                 .dir = store->sstable_dir,
                                                 .indexer = desc->desc.indexer,
                                                 .memory_max = store->options.index_build_size_max};
        rc = lsmi_index_build_open(&config, &index, err);
    }

    if (rc == BASE_OK)
        rc = lsmi_changes_open_load(t->table, params.id, &t->changes, err);
    struct capturing_sink capturing = {
        {capture_partition, capture_item, finish_capture, catch_up_index},
        t->changes,
        index ? lsmi_index_build_sink(index) : NULL};

    if (rc == BASE_OK)
        rc = lsmi_spill_write_table(load->spill, &params,
                                    t->changes ? &capturing.sink : capturing.index, wait, &is_empty,
                                    err);
    if (rc == BASE_OK && !is_empty)
        rc = lsmi_sstable_open(store, params.id, index, &t->sstable, err);

    if (rc != BASE_OK)
        base_err_wrap(err, rc, "write the rows of %s", desc->desc.name);
    lsmi_index_build_close(index);
    lsmi_desc_release(desc);
    return rc;
}

int lsm_load_write(struct lsm_load *load, const struct lsm_wait *wait, struct base_err *err)
{
    for (size_t i = 0; i < load->table_count; i++)
        BASE_TRY(write_load_table(load, &load->tables[i], wait, err));
    return BASE_OK;
}

int lsm_load_add_table(struct lsm_load *load, struct base_uuid table_id,
                       const struct lsm_wait *wait, struct base_err *err)
{
    BASE_TRY(include_table(load, table_id, err));
    return write_load_table(load, find_load_table(load, table_id), wait, err);
}

int lsm_load_read(struct lsm_load *load, struct base_uuid table_id, struct model_source **out,
                  struct base_err *err)
{
    const struct load_table *t = find_load_table(load, table_id);
    *out = NULL;
    if (!t || !t->sstable)
        return BASE_OK;

    load->all = MODEL_READ_INIT;
    load->all.slices = model_slices_all;
    BASE_TRY(lsmi_sst_source_init_scan(&load->scan, t->sstable, &load->all, err));
    *out = &load->scan.source;
    return BASE_OK;
}

/* Writes the changes of a table again, as the effects that its SSTable has on the stored data. */
static int capture_effects(struct lsm_load *load, struct load_table *t, const struct lsm_wait *wait,
                           struct base_err *err)
{
    struct model_source *rows;
    struct model_partition partition;
    struct model_item item;
    uint64_t count = 0;
    lsmi_load_changes_free(t->changes);
    BASE_TRY(lsmi_changes_open_load(t->table, lsmi_sst_info(t->sstable)->id, &t->changes, err));
    if (!t->changes)
        return BASE_OK;
    t->changes->rewrite = lsmi_changes_put_effect;
    t->changes->table = t->table;
    BASE_TRY(lsm_load_read(load, t->table->id, &rows, err));

    int rc = BASE_OK;
    while (rc == BASE_OK && (rc = rows->ops->partition(rows, &partition, err)) == BASE_OK &&
           partition.pkey.len) {
        rc = lsmi_load_changes_add_partition(t->changes, &partition, err);
        do {
            if (rc == BASE_OK && count++ % ROWS_PER_POLL == 0)
                rc = lsmi_spill_check_interrupt(wait, err);
            if (rc == BASE_OK)
                rc = rows->ops->next(rows, &item, err);
        } while (rc == BASE_OK && item.kind != MODEL_ITEM_END &&
                 (rc = lsmi_load_changes_add_item(t->changes, &item, err)) == BASE_OK);
    }
    rows->ops->close(rows);
    return rc == BASE_OK ? lsmi_load_changes_finish(t->changes, err) : rc;
}

int lsm_changes_order_load(struct lsm_load *load, int64_t now_us, const struct lsm_wait *wait,
                           struct base_err *err)
{
    for (size_t i = 0; i < load->table_count; i++) {
        struct load_table *t = &load->tables[i];
        if (t->changes && t->sstable &&
            lsmi_changes_note_load(t->table, lsmi_sst_info(t->sstable), now_us))
            BASE_TRY(capture_effects(load, t, wait, err));
    }
    return BASE_OK;
}

/* Checks that the tables accept writes, and builds the manifest edit and their next versions, so
 * that nothing can fail after the edit. The caller holds manifest_lock, the lock of the change
 * logs and write_gate. */
static int prepare_load_commit(struct lsm_load *load, struct base_buf *edit, struct base_err *err)
{
    uint64_t change_bytes = 0;
    BASE_TRY(lsmi_log_check_usable(load->store->log, err));

    for (size_t i = 0; i < load->table_count; i++) {
        struct load_table *t = &load->tables[i];
        if (t->table->dropped)
            return report_dropped(err);
        BASE_TRY(lsm_table_check_epoch(t->table, UINT64_MAX, err));
        BASE_TRY(lsmi_table_check_suspended(t->table, err));

        if (!t->sstable)
            continue;
        t->version = build_next_version(t->table->version, &t->sstable, 1);
        lsmi_edit_add_file(edit, &t->sstable->info);
        if (base_buf_end(edit) != BASE_OK || !t->version)
            return base_err_no_memory(err, "load");
        BASE_TRY(lsmi_changes_prepare_load(t->table, t->changes, &change_bytes, err));
    }
    return BASE_OK;
}

/* Commits the edit. Unlike a background job, the caller gives up after a failure, so the edit must
 * not take effect later. The next edit after a failed one starts a new manifest from the state in
 * memory, and an edit that changes nothing therefore revokes it. */
static int commit_or_revoke(struct lsm_load *load, struct base_buf *edit, struct base_err *err)
{
    struct lsmi_manifest *manifest = &load->store->manifest;
    const int rc = lsmi_manifest_commit(manifest, base_buf_view(edit), err);
    base_buf_reset(edit);
    lsmi_edit_log_low(edit, manifest->log_low);
    load->may_be_committed =
        rc == BASE_OK || lsmi_edit_commit(edit, manifest, NULL, NULL) != BASE_OK;
    return rc == BASE_OK || !load->may_be_committed
               ? rc
               : base_err_wrap(err, rc, "the whole transaction may appear after a restart");
}

static void install_load_versions(struct lsm_load *load)
{
    pthread_rwlock_wrlock(&load->store->switch_lock);
    lsmi_change_begin(load->store, 1);
    for (size_t i = 0; i < load->table_count; i++) {
        struct load_table *t = &load->tables[i];
        if (!t->sstable)
            continue;
        pthread_mutex_lock(&t->table->lock);
        t->version = lsmi_version_swap_changed(t->table, t->version);
        pthread_mutex_unlock(&t->table->lock);
    }
    lsmi_change_end(load->store);
    pthread_rwlock_unlock(&load->store->switch_lock);
}

int lsm_load_commit(struct lsm_load *load, struct base_err *err)
{
    struct lsm_store *store = load->store;
    struct base_buf edit = LSMI_EDIT_INIT;

    /* Without this sync, a power loss could keep the load but lose an earlier transaction. */
    BASE_TRY(lsm_sync(store, err));
    BASE_TRY(lsm_shipping_stop(store, err));

    pthread_mutex_lock(&store->manifest_lock);
    pthread_mutex_lock(&store->changes.io_lock);
    pthread_rwlock_wrlock(&store->write_gate); /* excludes memtable switches, but not readers */
    int rc = prepare_load_commit(load, &edit, err);
    if (rc == BASE_OK && edit.len)
        rc = commit_or_revoke(load, &edit, err);
    if (rc == BASE_OK)
        install_load_versions(load);

    for (size_t i = 0; i < load->table_count; i++)
        lsmi_changes_end_load(load->tables[i].table, load->tables[i].changes,
                              rc == BASE_OK            ? LSMI_LOAD_COMMITTED
                              : load->may_be_committed ? LSMI_LOAD_UNKNOWN
                                                       : LSMI_LOAD_FAILED);
    pthread_rwlock_unlock(&store->write_gate);
    pthread_mutex_unlock(&store->changes.io_lock);

    for (size_t i = 0; rc == BASE_OK && i < load->table_count; i++)
        if (load->tables[i].sstable)
            lsmi_index_prune(load->tables[i].table, load->tables[i].sstable);
    pthread_mutex_unlock(&store->manifest_lock);
    base_buf_fini(&edit);
    BASE_TRY(rc);

    lsmi_space_note_success(store, true);
    for (size_t i = 0; i < load->table_count; i++) {
        lsmi_compact_schedule(load->tables[i].table);
        lsmi_index_schedule_build(load->tables[i].table);
    }
    return BASE_OK;
}
