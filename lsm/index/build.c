/* External merge sort that builds an SSTable's index components, one file per index
 * (lsm/index/index.h).
 *
 * Keys arrive in row order and must be written in term order. They are buffered in memory up to a
 * limit, beyond which they are sorted and spilled as a run in SSTable format. At the end, a
 * compaction merges the runs in steps. Memory use is thus bounded for any SSTable size, and each
 * key is written only once if all keys fit in memory.
 *
 * Invariants:
 *  1. A file receives a component's name only when it is complete and synced. Runs and unfinished
 *     files have other names, and are deleted when the store is next opened. Closing a build
 *     deletes its files unless lsmi_index_build_keep() was called.
 *  2. A component's contents depend only on the rows, so it can be rebuilt at any time. */
#include "lsm/index/index.h"

#include <stdio.h>

#include "base/fs.h"
#include "base/row/index_terms.h"
#include "lsm/compaction/compaction.h"
#include "lsm/core/index_key.h"
#include "lsm/sstable/sink.h"

enum { PATH_MAX_ = 4096, RUNS_MAX = 4096 };

/* A buffered index key: a term key followed by a row key. */
struct record {
    uint32_t term_len, key_len; /* lengths of the term key and of the whole key */
    uint8_t key[];
};
/* An element of the sort array. `prefix` holds the key's first 8 bytes, which decide most
 * comparisons. */
struct sorted {
    uint64_t prefix;
    const struct record *record;
};
/* Build state of one index. */
struct part {
    bool wanted; /* this build includes the index */
    uint32_t id;
    const struct record **records; /* the keys buffered since the last run was spilled */
    size_t count, cap;
    unsigned run_count;
    struct lsmi_compaction *merge; /* merge of the runs, while in progress */
    struct lsm_sstable **runs;     /* the `run_count` spilled runs, opened for the merge */
    bool in_place;                 /* the file has its final name */
};
struct lsmi_index_build {
    struct lsmi_sink sink;
    struct lsmi_index_config config;
    char *dir, *name; /* copies of the directory and of the table's name */
    struct part *parts;
    size_t part_count;
    struct base_arena arena; /* holds the records */
    struct base_buf scratch, key, pkey;
    bool key_terms_due; /* the partition key's terms have yet to be added */
    size_t at;          /* index of the part that is being finished */
    /* `finishing`: all rows have been added. `done`: all files are durable. `keep`: closing the
     * build leaves the files in place. */
    bool finishing, done, keep;
};

/* Collecting keys. */

struct adding {
    struct lsmi_index_build *build;
    struct base_slice ckey;
};

/* Buffers the index key for a term of the current row. `index` is the index's position in the
 * indexer. */
static int add_key(void *ctx, size_t index, struct base_slice term)
{
    struct adding *a = ctx;
    struct lsmi_index_build *b = a->build;
    struct part *part = &b->parts[index];
    if (!part->wanted)
        return BASE_OK;
    base_buf_reset(&b->key);
    int rc = lsmi_index_put_term(term, &b->key);
    size_t term_len = b->key.len;
    if (rc == BASE_OK)
        rc = lsmi_index_put_row_key(base_buf_view(&b->pkey), a->ckey, &b->key);
    if (rc != BASE_OK)
        return rc;
    rc = base_array_reserve((void **)&part->records, &part->cap, part->count + 1,
                            sizeof *part->records);
    if (rc != BASE_OK)
        return rc;
    struct record *record = base_arena_alloc(&b->arena, sizeof *record + b->key.len);
    if (!record)
        return BASE_E_NOMEM;
    *record = (struct record){(uint32_t)term_len, (uint32_t)b->key.len};
    memcpy(record->key, b->key.data, b->key.len);
    part->records[part->count++] = record;
    return BASE_OK;
}

static int add_failed(int rc, struct base_err *err)
{
    return rc == BASE_OK ? rc : base_err_set(err, rc, "index build: %s", base_err_words(rc));
}

static size_t memory_used(const struct lsmi_index_build *b)
{
    size_t used = b->arena.size_bytes;
    for (size_t i = 0; i < b->part_count; i++)
        used += b->parts[i].count * sizeof(struct sorted);
    return used;
}

/* Spills the buffered keys of every index as one sorted run each, and frees their memory. */
static int flush_runs(struct lsmi_index_build *b, struct base_err *err);

/* Adds the terms of the partition key, once the partition is known to contain data. */
static int add_key_terms(struct lsmi_index_build *b, const struct base_index_emit *emit)
{
    if (!b->key_terms_due)
        return BASE_OK;
    b->key_terms_due = false;
    return base_indexer_key_terms(b->config.indexer, base_buf_view(&b->pkey), emit);
}

int lsmi_index_build_partition(struct lsmi_index_build *b, const struct base_partition *p,
                               struct base_err *err)
{
    struct adding adding = {.build = b};
    struct base_index_emit emit = {add_key, &adding, &b->scratch};
    BASE_ASSERT(!b->finishing);
    base_buf_reset(&b->pkey);
    b->key_terms_due = base_indexer_has_key_terms(b->config.indexer);
    int rc = base_buf_put_slice(&b->pkey, p->pkey);
    if (rc == BASE_OK && p->static_row.len) {
        rc = add_key_terms(b, &emit);
        if (rc == BASE_OK)
            rc = base_indexer_static_terms(b->config.indexer, p->static_row, &emit);
    }
    if (rc == BASE_OK && memory_used(b) > b->config.memory_max)
        return flush_runs(b, err);
    return add_failed(rc, err);
}

int lsmi_index_build_item(struct lsmi_index_build *b, const struct base_item *item,
                          struct base_err *err)
{
    struct adding adding = {.build = b};
    struct base_index_emit emit = {add_key, &adding, &b->scratch};
    if (item->kind != BASE_ITEM_ROW)
        return BASE_OK;
    int rc = add_key_terms(b, &emit);
    adding.ckey = item->ckey;
    if (rc == BASE_OK)
        rc = base_indexer_row_terms(b->config.indexer, item->ckey, item->row, &emit);
    if (rc == BASE_OK && memory_used(b) > b->config.memory_max)
        return flush_runs(b, err);
    return add_failed(rc, err);
}

/* Writing files. */

static void run_path(const struct lsmi_index_build *b, const struct part *part, unsigned run,
                     char path[PATH_MAX_])
{
    snprintf(path, PATH_MAX_, "%s/%010llu.%u.run%u", b->dir, (unsigned long long)b->config.sst.id,
             part->id, run);
}

/* Returns the temporary name under which a component is written. */
static void new_path(const struct lsmi_index_build *b, const struct part *part,
                     char path[PATH_MAX_])
{
    snprintf(path, PATH_MAX_, "%s/%010llu.%u.new", b->dir, (unsigned long long)b->config.sst.id,
             part->id);
}

/* Returns the parameters for writing a run or a component. The `level` field stores the index
 * id. */
static struct lsmi_sst_params params_of(const struct lsmi_index_build *b, const struct part *part,
                                        const char *path, uint64_t terms)
{
    struct lsmi_sst_params params = b->config.sst;
    params.path = path;
    params.table_name = b->name;
    params.level = part->id;
    params.partition_count_hint = terms;
    params.commitlog_from = params.commitlog_upto = 0;
    params.direct = false;
    return params;
}

static int compare_records(const void *a, const void *b)
{
    const struct sorted *x = a, *y = b;
    if (x->prefix != y->prefix)
        return x->prefix < y->prefix ? -1 : 1;
    return base_slice_compare(base_slice(x->record->key, x->record->key_len),
                              base_slice(y->record->key, y->record->key_len));
}

/* Writes a row key as a component row, which has liveness information and no cells. */
static int write_row_key(struct lsmi_sst_writer *w, struct base_slice row_key, struct base_err *err)
{
    static const uint8_t row[BASE_ROW_HEAD_LEN] = {BASE_ROW_LIVENESS};
    struct base_item item = {.kind = BASE_ITEM_ROW, .ckey = row_key, .row = {row, sizeof row}};
    return lsmi_sst_writer_item(w, &item, err);
}

/* Writes sorted keys without duplicates: each term as a partition, and its row keys as rows. */
static int write_sorted(struct lsmi_sst_writer *w, const struct sorted *items, size_t count,
                        struct base_err *err)
{
    int rc = BASE_OK;
    const struct record *last = NULL;
    for (size_t i = 0; i < count && rc == BASE_OK; i++) {
        const struct record *r = items[i].record;
        if (last && compare_records(&items[i - 1], &items[i]) == 0)
            continue;
        if (!last || last->term_len != r->term_len || memcmp(last->key, r->key, r->term_len) != 0) {
            struct base_partition p = {.pkey = {r->key, r->term_len},
                                       .deletion = BASE_DELETION_NONE};
            rc = lsmi_sst_writer_partition(w, &p, err);
        }
        if (rc == BASE_OK)
            rc = write_row_key(w, base_slice(r->key + r->term_len, r->key_len - r->term_len), err);
        last = r;
    }
    return rc;
}

/* Sorts the buffered keys of one index, writes them to `path` and empties the buffer. */
static int write_part(struct lsmi_index_build *b, struct part *part, const char *path,
                      struct base_err *err)
{
    struct sorted *items = malloc((part->count + 1) * sizeof *items);
    if (!items)
        return base_err_no_memory(err, "index build");
    for (size_t i = 0; i < part->count; i++)
        items[i] = (struct sorted){base_get_be64(part->records[i]->key), part->records[i]};
    if (part->count)
        qsort(items, part->count, sizeof *items, compare_records);
    struct lsmi_sst_params params = params_of(b, part, path, part->count);
    struct lsmi_sst_writer *w;
    struct lsm_sstable_info info;
    int rc = lsmi_sst_writer_open(&params, &w, err);
    if (rc == BASE_OK) {
        rc = write_sorted(w, items, part->count, err);
        if (rc == BASE_OK)
            rc = lsmi_sst_writer_finish(w, &info, err);
        if (rc != BASE_OK)
            lsmi_sst_writer_abort(w);
    }
    free(items);
    part->count = 0;
    return rc;
}

static int flush_runs(struct lsmi_index_build *b, struct base_err *err)
{
    int rc = BASE_OK;
    for (size_t i = 0; i < b->part_count && rc == BASE_OK; i++) {
        struct part *part = &b->parts[i];
        if (part->count == 0)
            continue;
        if (part->run_count == RUNS_MAX)
            return base_err_set(err, BASE_E_LIMIT, "index build: too many sorted runs (limit %d)",
                                RUNS_MAX);
        char path[PATH_MAX_];
        run_path(b, part, part->run_count, path);
        rc = write_part(b, part, path, err);
        part->run_count += rc == BASE_OK;
    }
    base_arena_fini(&b->arena);
    return rc;
}

/* Finishing. */

/* Closes the merge and its runs, and deletes the run files. */
static void remove_runs(struct lsmi_index_build *b, struct part *part)
{
    char path[PATH_MAX_];
    if (part->merge)
        lsmi_compaction_close(part->merge);
    part->merge = NULL;
    for (unsigned i = 0; i < part->run_count; i++) {
        if (part->runs)
            lsmi_sst_release(part->runs[i]);
        run_path(b, part, i, path);
        /* On failure, the file is deleted when the store is next opened. */
        (void)!base_fs_remove(b->config.sst.fs, path, NULL);
    }
    part->run_count = 0;
    free(part->runs);
    part->runs = NULL;
}

/* Opens the index's runs and starts the compaction that merges them into the component. */
static int merge_open(struct lsmi_index_build *b, struct part *part, struct base_err *err)
{
    char path[PATH_MAX_];
    part->runs = calloc(part->run_count, sizeof(struct lsm_sstable *));
    int rc = part->runs ? BASE_OK : base_err_no_memory(err, "index build");
    for (unsigned i = 0; i < part->run_count && rc == BASE_OK; i++) {
        run_path(b, part, i, path);
        rc = lsmi_sst_open(b->config.sst.fs, path, NULL, &part->runs[i], err);
    }
    if (rc != BASE_OK)
        return rc;
    new_path(b, part, path);
    struct lsmi_compaction_config config = {
        .out = params_of(b, part, path, 0),
        .inputs = part->runs,
        .input_count = part->run_count,
        .now_s = INT64_MIN,
        .gc_before_s = INT64_MIN,
    };
    return lsmi_compaction_open(&config, &part->merge, err);
}

/* Performs one step of finishing an index. Sets *written when its file is complete under its
 * temporary name. */
static int finish_part(struct lsmi_index_build *b, struct part *part, size_t step_bytes,
                       bool *written, struct base_err *err)
{
    char path[PATH_MAX_];
    *written = false;
    if (part->run_count == 0) {
        new_path(b, part, path);
        *written = true;
        return write_part(b, part, path, err);
    }
    if (!part->merge) {
        int rc = merge_open(b, part, err);
        if (rc != BASE_OK)
            return rc;
    }
    struct lsm_sstable_info info;
    int rc = lsmi_compaction_step(part->merge, step_bytes, written, &info, err);
    if (rc == BASE_OK && *written)
        remove_runs(b, part);
    return rc;
}

static int rename_to_final(struct lsmi_index_build *b, struct part *part, struct base_err *err)
{
    char from[PATH_MAX_], to[PATH_MAX_];
    new_path(b, part, from);
    lsmi_index_path(b->dir, b->config.sst.id, part->id, to, sizeof to);
    int rc = base_fs_rename(b->config.sst.fs, from, to, err);
    part->in_place = rc == BASE_OK;
    return rc;
}

int lsmi_index_build_finish(struct lsmi_index_build *b, size_t step_bytes, bool *done,
                            struct base_err *err)
{
    int rc = BASE_OK;
    *done = false;
    if (!b->finishing) {
        bool runs = false;
        for (size_t i = 0; i < b->part_count; i++)
            runs |= b->parts[i].run_count > 0;
        if (runs && (rc = flush_runs(b, err)) != BASE_OK)
            return rc;
        b->finishing = true;
    }
    while (b->at < b->part_count && !b->parts[b->at].wanted)
        b->at++;
    if (b->at < b->part_count) {
        bool written;
        rc = finish_part(b, &b->parts[b->at], step_bytes, &written, err);
        if (rc == BASE_OK && written)
            rc = rename_to_final(b, &b->parts[b->at], err);
        b->at += rc == BASE_OK && written;
        return rc;
    }
    rc = base_fs_sync_dir(b->config.sst.fs, b->dir, err);
    *done = b->done = rc == BASE_OK;
    return rc;
}

/* Opening and closing. */

static int sink_partition(struct lsmi_sink *sink, const struct base_partition *partition,
                          struct base_err *err)
{
    return lsmi_index_build_partition(BASE_CONTAINER(sink, struct lsmi_index_build, sink),
                                      partition, err);
}

static int sink_item(struct lsmi_sink *sink, const struct base_item *item, struct base_err *err)
{
    return lsmi_index_build_item(BASE_CONTAINER(sink, struct lsmi_index_build, sink), item, err);
}

static int sink_finish(struct lsmi_sink *sink, size_t step_bytes, bool *done, struct base_err *err)
{
    return lsmi_index_build_finish(BASE_CONTAINER(sink, struct lsmi_index_build, sink), step_bytes,
                                   done, err);
}

struct lsmi_sink *lsmi_index_build_sink(struct lsmi_index_build *b)
{
    return &b->sink;
}

int lsmi_index_build_open(const struct lsmi_index_config *config, struct lsmi_index_build **out,
                          struct base_err *err)
{
    *out = NULL;
    struct lsmi_index_build *b = calloc(1, sizeof *b);
    if (!b)
        return base_err_no_memory(err, "index build");
    b->sink = (struct lsmi_sink){sink_partition, sink_item, sink_finish};
    b->config = *config;
    base_indexer_acquire(config->indexer);
    base_arena_init(&b->arena);
    base_buf_init(&b->scratch, (size_t)1 << 30);
    base_buf_init(&b->key, (size_t)1 << 20);
    base_buf_init(&b->pkey, (size_t)1 << 20);
    b->dir = strdup(config->dir);
    b->name = strdup(config->sst.table_name ? config->sst.table_name : "");
    b->parts = calloc(base_indexer_count(config->indexer), sizeof *b->parts);
    if (!b->dir || !b->name || !b->parts) {
        lsmi_index_build_close(b);
        return base_err_no_memory(err, "index build");
    }
    b->part_count = base_indexer_count(config->indexer);
    for (size_t i = 0; i < b->part_count; i++) {
        uint32_t id = base_indexer_id(config->indexer, i);
        b->parts[i] =
            (struct part){.id = id, .wanted = !config->wanted || config->wanted(config->ctx, id)};
    }
    *out = b;
    return BASE_OK;
}

int lsmi_index_build_attach(struct lsmi_index_build *b, struct lsm_sstable *sst,
                            struct lsmi_cache *cache, struct base_err *err)
{
    int rc = BASE_OK;
    BASE_ASSERT(b->done && lsmi_sst_info(sst)->id == b->config.sst.id);
    for (size_t i = 0; i < b->part_count && rc == BASE_OK; i++) {
        char path[PATH_MAX_];
        struct lsm_sstable *component;
        if (!b->parts[i].wanted)
            continue;
        lsmi_index_path(b->dir, b->config.sst.id, b->parts[i].id, path, sizeof path);
        rc = lsmi_sst_open(b->config.sst.fs, path, cache, &component, err);
        if (rc == BASE_OK)
            rc = lsmi_component_attach(sst, b->parts[i].id, component, err);
    }
    return rc;
}

void lsmi_index_build_keep(struct lsmi_index_build *b)
{
    BASE_ASSERT(b->done);
    b->keep = true;
}

/* Deletes the index's runs and, unless the build is kept, its component file. */
static void remove_files(struct lsmi_index_build *b, struct part *part)
{
    char path[PATH_MAX_];
    remove_runs(b, part);
    if (!part->wanted || b->keep)
        return;
    new_path(b, part, path);
    if (part->in_place)
        lsmi_index_path(b->dir, b->config.sst.id, part->id, path, sizeof path);
    if (part->in_place || b->finishing)
        (void)!base_fs_remove(b->config.sst.fs, path, NULL);
}

void lsmi_index_build_close(struct lsmi_index_build *b)
{
    if (!b)
        return;
    for (size_t i = 0; i < b->part_count; i++) {
        remove_files(b, &b->parts[i]);
        free(b->parts[i].records);
    }
    base_indexer_release(b->config.indexer);
    base_arena_fini(&b->arena);
    base_buf_fini(&b->scratch);
    base_buf_fini(&b->key);
    base_buf_fini(&b->pkey);
    free(b->parts);
    free(b->dir);
    free(b->name);
    free(b);
}
