/* Adds SSTables to the store without the commit log and the memtables (lsm/lsm.h), in two ways:
 *  - An import is the receiving side of SSTable streaming. Blocks from another node are written to
 *    local SSTables, one for each source SSTable. The sender is not trusted:
 *    lsm/sstable/block_import.c derives a block's contents from its bytes. Pages of merged rows
 *    become one sorted run. Both go through lsm/output/, and get their indexes as a flush does.
 *  - A load commits a spilled transaction, with one sorted run for each of its tables.
 *
 * Crash safety: one manifest edit adds all the files. Before it they are unreferenced, and the next
 * open removes them. A failed edit may still be durable, so after one the files are kept unless a
 * later edit has superseded it. */
#include "base/assert_locked.h"
#include "base/fs.h"
#include "base/log.h"
#include "base/scoped.h"
#include "lsm/cdc/load.h"
#include "lsm/commitlog/commitlog.h"
#include "lsm/compaction/chain.h"
#include "lsm/core/shipping.h"
#include "lsm/prepared.h"
#include "lsm/spill/spill.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/runs.h"
#include "lsm/sstable/sink.h"
#include "lsm/store_private.h"
#include "model/page/page.h"
#include "model/type/key.h"

/* The size of the data is not known in advance. A Bloom filter is made for this many partitions and
 * shrunk afterwards, and an output ends when it has as many. */
#define OUTPUT_PARTITIONS_MAX (UINT64_C(4) << 20)
#define FILE_BYTES_MAX (UINT64_C(1) << 30)

struct lsmi_import {
    struct base_hash_entry link; /* its hash is the import's number */
    struct lsm_table *table;     /* holds a reference */
    struct lsm_token_range *tokens;
    size_t token_count;
    struct lsmi_desc *desc;
    struct lsmi_output *output; /* NULL between outputs */
    /* Its `pkey` and `partition_count` serve pages too. */
    struct lsmi_run_importer in;
    /* Blocks: the writer of the output, and the sender's description of its file. */
    struct lsmi_sst_writer *writer;
    uint64_t file;
    /* Pages: the deletion of the last partition, and a range tombstone marker that has not been
     * written yet if `marker_key` is not empty. */
    struct model_deletion deletion;
    struct model_item marker;
    struct base_buf marker_key;
    /* `failed`: an error occurred, so the import can only be closed. `may_be_committed`: the
     * manifest may reference the files, so they must not be removed. */
    bool failed, may_be_committed;
    struct lsm_sstable **sstables; /* the finished files */
    size_t count, cap;
};

static void import_free(struct lsmi_import *import)
{
    lsmi_output_close(import->output);
    lsmi_desc_release(import->desc);
    base_buf_fini(&import->marker_key);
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
    import->desc = lsmi_desc_acquire(table);
    base_buf_init(&import->marker_key, MODEL_CKEY_LEN_MAX);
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

/* Writes the marker that was held back, if there is one and it has an effect. */
static int write_marker(struct lsmi_import *import, struct base_err *err)
{
    struct model_item *marker = &import->marker;
    if (!import->marker_key.len)
        return BASE_OK;

    struct lsmi_sink *sink = lsmi_output_get_sink(import->output);
    marker->ckey = base_buf_view(&import->marker_key);
    import->marker_key.len = 0;
    return model_deletion_equal(marker->before, marker->after) ? BASE_OK
                                                               : sink->item(sink, marker, err);
}

/* Finishes the current output, if there is one, and takes its SSTables. */
static int end_output(struct lsmi_import *import, struct base_err *err)
{
    if (!import->output)
        return BASE_OK;

    struct lsmi_sink *sink = lsmi_output_get_sink(import->output);
    BASE_TRY(write_marker(import, err));
    for (bool is_done = false; !is_done;)
        BASE_TRY(sink->finish(sink, LSMI_STEP_BYTES, &is_done, err));

    size_t count;
    struct lsm_sstable *const *sstables = lsmi_output_get_sstables(import->output, &count);
    if (base_array_reserve((void **)&import->sstables, &import->cap, import->count + count,
                           sizeof(struct lsm_sstable *)) != BASE_OK) {
        lsmi_output_discard(import->output);
        return base_err_no_memory(err, "import");
    }

    for (size_t i = 0; i < count; i++)
        import->sstables[import->count++] = lsmi_sst_acquire(sstables[i]);
    lsmi_output_close(import->output);
    import->output = NULL;
    return BASE_OK;
}

/* Ends the current output and starts another. */
static int begin_output(struct lsmi_import *import, struct lsmi_layout layout, struct base_err *err)
{
    BASE_TRY(end_output(import, err));
    lsmi_run_importer_fini(&import->in);
    lsmi_run_importer_init(&import->in, import->tokens, import->token_count);

    struct lsmi_output_config config = lsmi_output_config_init(import->table, &import->desc->desc);
    config.layout = layout;
    config.partition_count = OUTPUT_PARTITIONS_MAX;
    config.index_memory_max /= 2; /* several imports run at once */
    return lsmi_output_open(&config, &import->output, err);
}

/* Starts an SSTable with the properties of the sender's `file`. */
static int begin_file(struct lsmi_import *import, uint64_t file, struct base_err *err)
{
    const uint32_t level = (uint32_t)(file % (1u << LSMI_RUN_WINDOW_SHIFT)) >> LSMI_RUN_LEVEL_SHIFT;
    const struct lsmi_layout layout = {.level = level % LSM_LEVEL_COUNT,
                                       .window_length = (int64_t)(file >> LSMI_RUN_WINDOW_SHIFT)};
    BASE_TRY(begin_output(import, layout, err));
    BASE_TRY(lsmi_output_open_writer(import->output, &import->writer, &import->in.terms, err));

    if (file >> LSMI_RUN_VALIDATED_SHIFT & 1)
        lsmi_sst_writer_trust_blocks(import->writer);
    import->file = file;
    return BASE_OK;
}

/* Writes the runs of blocks in `piece`, starting a new SSTable whenever the sender's file changes
 * or the local one is full. */
static int import_piece(struct lsmi_import *import, struct base_slice piece, struct base_err *err)
{
    struct base_reader in = base_reader(piece);
    while (base_reader_left(&in)) {
        struct lsmi_run run;
        BASE_TRY(lsmi_run_decode(&in, &run, err));
        if (!import->output || run.file != import->file ||
            (!import->in.continues && (import->in.partition_count >= OUTPUT_PARTITIONS_MAX ||
                                       lsmi_sst_writer_get_size(import->writer) >= FILE_BYTES_MAX)))
            BASE_TRY(begin_file(import, run.file, err));
        BASE_TRY(lsmi_run_import(&import->in, &run, import->writer, err));
    }
    return BASE_OK;
}

/* Pages. */

/* Begins a partition of a page, unless it continues that of the previous page. A static row that
 * has changed between the two is ignored, like any write behind the position of the read. A new
 * deletion has removed rows from the page, so it needs another SSTable. */
static int import_partition(struct lsmi_import *import, struct model_partition partition,
                            struct base_err *err)
{
    const bool continues = base_slice_equal(partition.pkey, base_buf_view(&import->in.pkey));
    if (continues && model_deletion_equal(partition.deletion, import->deletion))
        return BASE_OK;

    BASE_TRY(write_marker(import, err));
    if (!import->output || continues || import->in.partition_count >= OUTPUT_PARTITIONS_MAX) {
        /* The rows are merged, so those of a leveled table belong in its last level. */
        const struct model_compaction *options = &import->desc->desc.compaction;
        struct lsmi_layout layout = lsmi_plan_flush(
            options, 0, lsmi_get_file_size_limit(import->table->store, &import->desc->desc, 0));
        if (options->strategy == MODEL_STRATEGY_LEVELED) {
            layout.level = LSM_LEVEL_COUNT - 1;
            if ((uint64_t)options->sstable_size < layout.size_max)
                layout.size_max = (uint64_t)options->sstable_size;
        }
        BASE_TRY(begin_output(import, layout, err));
    }

    /* The sink needs the key beyond the end of the page. */
    if (base_buf_set(&import->in.pkey, partition.pkey) != BASE_OK)
        return base_err_no_memory(err, "import");
    partition.pkey = base_buf_view(&import->in.pkey);
    import->deletion = partition.deletion;
    import->in.partition_count++;

    struct lsmi_sink *sink = lsmi_output_get_sink(import->output);
    return sink->partition(sink, &partition, err);
}

/* Adds an item of a page. A page closes the range tombstone at its end, and the next one reopens it
 * at the same key, so a marker is held back until it can be joined with its successor. */
static int import_item(struct lsmi_import *import, const struct model_item *item,
                       struct base_err *err)
{
    struct lsmi_sink *sink = lsmi_output_get_sink(import->output);
    if (item->kind == MODEL_ITEM_MARKER &&
        base_slice_equal(item->ckey, base_buf_view(&import->marker_key))) {
        import->marker.after = item->after;
        return BASE_OK;
    }

    BASE_TRY(write_marker(import, err));
    if (item->kind != MODEL_ITEM_MARKER)
        return sink->item(sink, item, err);
    import->marker = *item;
    return base_err_explain(err, base_buf_put_slice(&import->marker_key, item->ckey), "import");
}

static int import_page(struct lsmi_import *import, struct base_slice page, int64_t upto,
                       struct base_err *err)
{
    struct model_page_end end;
    struct model_partition partition;
    struct model_item item;
    struct model_source *rows;
    if (!model_page_check(page, false, &end))
        return base_err_set(err, BASE_E_CORRUPT, "malformed page");
    BASE_TRY(model_page_open_source(page, false, NULL, &rows, err));

    int rc = BASE_OK;
    while (rc == BASE_OK && (rc = rows->ops->partition(rows, &partition, err)) == BASE_OK &&
           partition.pkey.len && model_token_get(partition.pkey.data) <= upto) {
        rc = import_partition(import, partition, err);
        while (rc == BASE_OK && (rc = rows->ops->next(rows, &item, err)) == BASE_OK &&
               item.kind != MODEL_ITEM_END)
            rc = import_item(import, &item, err);
    }
    rows->ops->close(rows);

    for (bool was_busy = import->output; rc == BASE_OK && was_busy;)
        rc = lsmi_sink_catch_up(lsmi_output_get_sink(import->output), LSMI_STEP_BYTES, &was_busy,
                                err);
    return rc;
}

/* Adds a page up to the token *upto, or a piece if `upto` is NULL. */
static int add_data(struct lsm_store *store, uint64_t number, struct base_slice data,
                    const int64_t *upto, struct base_err *err)
{
    struct lsmi_import *import = get_import(store, number, err);
    if (!import)
        return BASE_E_NOTFOUND;
    int rc = import->failed
                 ? base_err_set(err, BASE_E_INVALID, "cannot continue after an earlier error")
             : upto ? import_page(import, data, *upto, err)
                    : import_piece(import, data, err);
    import->failed |= rc != BASE_OK;
    lsmi_space_note_job_error(store, rc, err);
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "import");
}

int lsm_import_add_piece(struct lsm_store *store, uint64_t number, struct base_slice piece,
                         struct base_err *err)
{
    return add_data(store, number, piece, NULL, err);
}

int lsm_import_add_page(struct lsm_store *store, uint64_t number, struct base_slice page,
                        int64_t upto, struct base_err *err)
{
    return add_data(store, number, page, &upto, err);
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
 * which the caller releases. */
static int commit_locked(struct lsmi_import *import, struct lsmi_version **old,
                         struct base_err *err)
{
    BASE_ASSERT_LOCKED(&import->table->store->manifest_lock);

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
                 : end_output(import, err);
    import->failed |= rc != BASE_OK;

    if (rc == BASE_OK && import->count) {
        pthread_mutex_lock(&store->manifest_lock);
        rc = lsm_table_check_epoch(import->table, epoch, err);
        if (rc == BASE_OK)
            rc = lsmi_table_check_suspended(import->table, err);
        if (rc == BASE_OK)
            rc = commit_locked(import, &old, err);
        for (size_t i = 0; rc == BASE_OK && i < import->count; i++)
            lsmi_index_prune(import->table, import->sstables[i]);
        pthread_mutex_unlock(&store->manifest_lock);
        lsmi_version_release(old);
    }

    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "import");

    base_trace(store->options.log, "imported %zu SSTables", import->count);
    if (import->count) {
        lsmi_space_note_success(store, false);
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
    struct lsm_table *table;             /* holds a reference */
    struct lsmi_output *output;          /* NULL until it is written */
    struct lsm_sstable *const *sstables; /* those of `output`, in the order of their keys */
    size_t count;                        /* 0 if no data remained */
    struct lsmi_version *version; /* the table's next version; once installed, the previous one */
    struct lsmi_load_changes *changes; /* NULL if the table captures none */
};

struct lsm_load {
    struct lsm_store *store;
    struct lsm_spill *spill;
    bool may_be_committed; /* the manifest may reference the files, so they must not be removed */
    struct lsmi_chains *scan; /* serves lsm_load_read() */
    size_t table_count;
    struct load_table tables[];
};

/* Releases what has been written for a table, and removes its files unless they were committed. */
static void discard_load_files(const struct lsm_load *load, struct load_table *t)
{
    if (t->output && !load->may_be_committed)
        lsmi_output_discard(t->output);
    lsmi_load_changes_free(t->changes);
    lsmi_output_close(t->output);
    *t = (struct load_table){.table = t->table};
}

void lsm_load_close(struct lsm_load *load)
{
    if (!load)
        return;
    lsmi_chains_free(load->scan);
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

static int open_load(struct lsm_store *store, struct lsm_spill *spill, bool omits_dropped,
                     struct lsm_load **out, struct base_err *err)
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
        const int rc = include_table(load, runs[i].table_id, omits_dropped ? NULL : err);
        if (rc != BASE_OK && !omits_dropped) {
            lsm_load_close(load);
            return rc;
        }
    }

    *out = load;
    return BASE_OK;
}

int lsm_load_open(struct lsm_store *store, struct lsm_spill *spill, struct lsm_load **out,
                  struct base_err *err)
{
    return open_load(store, spill, false, out, err);
}

int lsm_load_open_remaining(struct lsm_store *store, struct lsm_spill *spill, struct lsm_load **out,
                            struct base_err *err)
{
    return open_load(store, spill, true, out, err);
}

int lsm_load_link(struct lsm_load *load, const char *prefix, uint64_t *count, struct base_err *err)
{
    BASE_SCOPED(char, from, 2 * LSMI_PATH_MAX, err);
    char *to = from + LSMI_PATH_MAX;

    *count = 0;
    for (const struct load_table *t = load->tables; t < load->tables + load->table_count; t++)
        for (size_t i = 0; i < t->count; i++) {
            lsmi_sstable_path(load->store, t->sstables[i]->info.id, from);
            snprintf(to, LSMI_PATH_MAX, "%s%llu", prefix, (unsigned long long)(*count)++);
            BASE_TRY(base_fs_link(load->store->options.fs, from, to, err));
        }
    return BASE_OK;
}

/* Writes the changes of a table that captures them, from its new SSTables. With `as_effects`, they
 * are the effects that these have on the stored data. */
static int capture_changes(struct lsm_load *load, struct load_table *t, bool as_effects,
                           const struct lsm_wait *wait, struct base_err *err)
{
    struct model_source *rows;
    struct model_partition partition;
    struct model_item item;
    uint64_t count = 0;
    lsmi_load_changes_free(t->changes);
    BASE_TRY(lsmi_changes_open_load(t->table, t->sstables[0]->info.id, &t->changes, err));
    if (!t->changes)
        return BASE_OK;
    t->changes->rewrite = as_effects ? lsmi_changes_put_effect : NULL;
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

/* Merges the table's runs into new SSTables, and builds the indexes that the table has now. This
 * replaces the result of an earlier call. */
static int write_load_table(struct lsm_load *load, struct load_table *t,
                            const struct lsm_wait *wait, struct base_err *err)
{
    struct lsmi_desc *desc = lsmi_desc_acquire(t->table);
    struct lsmi_output_config config = lsmi_output_config_init(t->table, &desc->desc);
    size_t run_count;
    const struct lsm_spill_run *runs = lsm_spill_get_runs(load->spill, &run_count);
    uint64_t size = 0;
    for (size_t i = 0; i < run_count; i++) {
        size += runs[i].size;
        if (base_uuid_equal(runs[i].table_id, t->table->id))
            config.partition_count += runs[i].sstable->info.partition_count;
    }

    config.layout.size_max = lsmi_get_file_size(
        &desc->desc.compaction, lsmi_get_file_size_limit(load->store, &desc->desc, size));
    discard_load_files(load, t);

    int rc = lsmi_output_open(&config, &t->output, err);
    if (rc == BASE_OK)
        rc = lsmi_spill_write_table(load->spill, t->table->id, lsmi_output_get_sink(t->output),
                                    wait, err);
    if (rc == BASE_OK)
        t->sstables = lsmi_output_get_sstables(t->output, &t->count);
    if (rc == BASE_OK && t->count)
        rc = capture_changes(load, t, false, wait, err);

    if (rc != BASE_OK) {
        base_err_wrap(err, rc, "write the rows of %s", desc->desc.name);
        discard_load_files(load, t);
    }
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
    if (!t || !t->count)
        return BASE_OK;

    size_t chain_count;
    lsmi_chains_free(load->scan);
    if (!(load->scan = lsmi_chains_new(t->sstables, t->count)))
        return base_err_no_memory(err, "load");

    *out = *lsmi_chains_get_sources(load->scan, &chain_count);
    BASE_ASSERT(chain_count == 1);
    return BASE_OK;
}

int lsm_changes_order_load(struct lsm_load *load, int64_t now_us, const struct lsm_wait *wait,
                           struct base_err *err)
{
    for (size_t i = 0; i < load->table_count; i++) {
        struct load_table *t = &load->tables[i];
        if (t->changes && lsmi_changes_note_load(t->table, t->sstables, t->count, now_us))
            BASE_TRY(capture_changes(load, t, true, wait, err));
    }
    return BASE_OK;
}

/* Checks that the tables accept writes, and builds the manifest edit and their next versions, so
 * that nothing can fail after the edit. */
static int prepare_load_commit(struct lsm_load *load, struct base_buf *edit, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&load->store->manifest_lock);
    BASE_ASSERT_LOCKED(&load->store->changes.io_lock);
    BASE_ASSERT_WRITE_LOCKED(&load->store->write_gate);

    uint64_t change_bytes = 0;
    BASE_TRY(lsmi_log_check_usable(load->store->log, err));

    for (size_t i = 0; i < load->table_count; i++) {
        struct load_table *t = &load->tables[i];
        if (t->table->dropped)
            return report_dropped(err);
        BASE_TRY(lsm_table_check_epoch(t->table, UINT64_MAX, err));
        BASE_TRY(lsmi_table_check_suspended(t->table, err));

        if (!t->count)
            continue;
        t->version = build_next_version(t->table->version, t->sstables, t->count);
        for (size_t k = 0; k < t->count; k++)
            lsmi_edit_add_file(edit, &t->sstables[k]->info);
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
        if (!t->count)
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
        for (size_t k = 0; k < load->tables[i].count; k++)
            lsmi_index_prune(load->tables[i].table, load->tables[i].sstables[k]);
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
