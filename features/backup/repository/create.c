/* Creating a backup (repository.h).
 *
 * 1. The manifest is stored last, and only while the lock has kept prune out.
 * 2. A file's checksum sidecar is stored after the file. A file is reused only if both exist, so an
 *    interrupted run loses no more than the files that it was sending.
 * 3. A file that has a sidecar is only ever replaced by the same contents, so a source that has
 *    been corrupted cannot spoil the earlier backups that share the file. An encrypted file has no
 *    checksum, and relies on the next rule.
 * 4. An SSTable is verified as it is sent, so a corrupt one fails before its object exists. */
#include <ctype.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <time.h>
#include <xxhash.h>

#include "base/assert_locked.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/container/compare.h"
#include "features/backup/repository/backup_private.h"
#include "lsm/inspect/checksums.h"
#include "node/os/host.h"
#include "node/os/latch.h"
#include "ring/members.h"

#define ID_TIME_FORMAT "%Y%m%d-%H%M%S-"
enum { WORKER_NICENESS = 10, READ_SIZE_MAX = 1 << 20 };

/* Describing the backup. */

int64_t backupi_get_id_time_ms(const char *id)
{
    struct tm tm = {0};
    unsigned ms;
    const char *rest = strptime(id, ID_TIME_FORMAT, &tm);
    const bool has_time = rest && isdigit((unsigned char)*rest) && sscanf(rest, "%3u", &ms) == 1;
    return has_time ? (int64_t)timegm(&tm) * 1000 + ms : 0;
}

/* Raises the milliseconds at `ctx` above the time in the ID of a manifest. */
static int follow_manifest(void *ctx, const struct backup_object_info *info)
{
    int64_t *id_ms = ctx;
    char id[BACKUP_ID_SIZE];
    if (backupi_parse_manifest_key(info->key, id) && backupi_get_id_time_ms(id) >= *id_ms)
        *id_ms = backupi_get_id_time_ms(id) + 1;
    return BASE_OK;
}

static int keep_last_id(void *last_id, const struct backup_object_info *info)
{
    char id[BACKUP_ID_SIZE];
    if (backupi_parse_manifest_key(info->key, id) && strcmp(id, last_id) > 0)
        strcpy(last_id, id);
    return BASE_OK;
}

int backup_check_keys(struct backup_objects *store, struct base_err *err)
{
    char id[BACKUP_ID_SIZE] = "";
    struct backup_set *last;
    BASE_TRY(store->ops->list(store, BACKUPI_MANIFESTS_PREFIX, keep_last_id, id, err));

    /* A corrupt manifest must not prevent further backups. */
    const int rc = backup_load(store, id, &last, NULL);
    const bool differs = rc == BASE_E_CONDITION || (rc == BASE_OK && last->key_id && !store->keys);
    backup_free(last);
    if (!differs)
        return BASE_OK;
    return base_err_set(err, BASE_E_CONFIG,
                        "backup %s in the destination is %s; give the same --recipient for all "
                        "backups there, or use another directory or prefix",
                        id, store->keys ? "not encrypted to this key" : "encrypted");
}

int backup_new(struct backup_objects *store, const char *source, struct backup_set **out,
               struct base_err *err)
{
    int64_t id_ms = base_clock_wall(node_real_clock()).us / 1000;
    *out = NULL;
    if (store)
        BASE_TRY(store->ops->list(store, BACKUPI_MANIFESTS_PREFIX, follow_manifest, &id_ms, err));

    const time_t id_s = (time_t)(id_ms / 1000);
    struct tm tm;
    struct backup_set *b = calloc(1, sizeof *b);
    if (b) {
        base_arena_init(&b->arena);
        b->source = base_arena_strdup(&b->arena, base_slice_str(source));
    }
    if (!b || !b->source) {
        backup_free(b);
        return base_err_no_memory(err, "begin a backup");
    }

    const size_t len = strftime(b->id, sizeof b->id, ID_TIME_FORMAT, gmtime_r(&id_s, &tm));
    snprintf(b->id + len, sizeof b->id - len, "%03d%05x", (int)(id_ms % 1000),
             (unsigned)(base_random_u64(node_real_random()) & 0xfffff));
    b->key_id = store && store->keys ? store->keys->id : NULL;
    *out = b;
    return BASE_OK;
}

/* Copies of a data directory have the same host ID, so its path is part of its identity. */
static uint64_t identify_source(const struct backup_set *b, struct base_uuid host_id)
{
    if (b->ring && b->source[0] != '/')
        return base_checksum(&b->ring->cluster_id, sizeof b->ring->cluster_id);
    return base_checksum_seeded(b->source, strlen(b->source),
                                base_checksum(&host_id, sizeof host_id));
}

/* The time is the median of the nodes' clocks, so that a wrong one does not date the backup. This
 * machine's clock breaks a tie, and overrules a single node. */
void backup_set_time(struct backup_set *b, int64_t end_us, int64_t duration_us)
{
    int64_t low_us = INT64_MAX, high_us = INT64_MIN; /* of the one or two clocks in the middle */

    for (size_t i = 0; i < b->node_count; i++) {
        const int64_t us = b->nodes[i].taken_us;
        size_t earlier_count = 0, later_count = 0;
        for (size_t k = 0; k < b->node_count; k++) {
            earlier_count += b->nodes[k].taken_us < us;
            later_count += b->nodes[k].taken_us > us;
        }
        if (earlier_count <= b->node_count / 2 && later_count <= b->node_count / 2) {
            low_us = us < low_us ? us : low_us;
            high_us = us > high_us ? us : high_us;
        }
    }

    b->taken_us = end_us;
    if (b->node_count > 1 && end_us < low_us + duration_us)
        b->taken_us = low_us + duration_us;
    else if (b->node_count > 1 && end_us > high_us + duration_us)
        b->taken_us = high_us + duration_us;
}

int backup_add_node(struct backup_set *backup, const char *name, struct base_slice description,
                    struct base_err *err)
{
    struct backup_node node = {.name = base_arena_strdup(&backup->arena, base_slice_str(name))};
    const int rc = backupi_checkpoint_decode(description, backup, &node, err);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "read the checkpoint of %s", name);

    if (!backup->nodes) {
        backup->nodes = base_arena_alloc(&backup->arena, backup->member_count * sizeof node);
        backup->source_id = identify_source(backup, node.host_id);
    }
    if (!backup->nodes || !node.name)
        return base_err_no_memory(err, name);

    if (backup->node_count == backup->member_count || backup_find_node(backup, node.host_id))
        return base_err_set(err, BASE_E_STALE, "%s is not the expected member of the cluster",
                            name);

    backup->nodes[backup->node_count++] = node;
    return BASE_OK;
}

/* Copying. */

struct transfer {
    size_t node;
    struct backup_file *file;
    bool has_sidecar; /* file->checksum is already known */
};

/* A node is dropped from the backup if one of its files cannot be read. */
struct node_state {
    atomic_bool is_dropped;
    struct base_err cause; /* if it is dropped */
    uint64_t reused_bytes;
};

/* The state of backup_write(). While the workers run, the members up to `transfer_capacity` are
 * constant. A worker owns the transfer that it takes, and sets the checksum of that file. */
struct copier {
    struct backup_objects *store;
    struct backup_set *backup;
    struct backup_copy *copy;
    struct node_state *nodes;
    struct transfer *transfers;
    size_t transfer_count, transfer_capacity;
    atomic_size_t next_transfer;
    struct node_latch running; /* counts the workers that have not finished */

    /* Protects the members below, and `is_dropped` and `cause` of the nodes. The two atomic flags
     * may be read without it. */
    pthread_mutex_t mutex;
    atomic_bool has_failed;
    struct backup_set remaining; /* a shallow copy of the backup without the dropped nodes */
    struct base_err err;
};

/* One thread of a copier. Only that thread changes the members below `thread`. */
struct worker {
    struct copier *copier;
    size_t index;
    pthread_t thread;
    const struct transfer *transfer;
    XXH3_state_t *hash;
    struct lsm_verifier *verifier; /* NULL unless the file is an SSTable or an index file */
    uint64_t offset;
    bool has_source_error;
};

/* Finds the files of a node that must be sent, and adds their size to *bytes. */
static int plan_node(struct copier *c, size_t index, uint64_t *bytes, struct base_err *err)
{
    const struct backup_node *node = &c->backup->nodes[index];
    char key[BACKUPI_KEY_SIZE], host_id[37];
    struct backupi_listing stored;
    base_uuid_print(node->host_id, host_id);
    snprintf(key, sizeof key, BACKUPI_FILES_PREFIX "%s/", host_id);

    /* A file is reused only if an earlier backup has stored both its object and its sidecar. */
    int rc = backupi_listing_read(&stored, c->store, key, err);
    for (size_t i = 0; rc == BASE_OK && i < node->file_count; i++) {
        struct backup_file *file = &node->files[i];
        backupi_get_file_key(c->backup, node, file, key);
        const struct backup_object_info *object = backupi_listing_find(&stored, key);
        const bool has_sidecar =
            backupi_listing_find_sidecar(&stored, key, &file->checksum) != NULL;
        const uint64_t size_bytes =
            c->store->keys ? backupi_get_sealed_size(file->size_bytes) : file->size_bytes;

        if (has_sidecar && object && object->size_bytes == size_bytes && !c->copy->is_full) {
            c->nodes[index].reused_bytes += file->size_bytes;
        } else if (base_array_reserve((void **)&c->transfers, &c->transfer_capacity,
                                      c->transfer_count + 1, sizeof *c->transfers) == BASE_OK) {
            c->transfers[c->transfer_count++] = (struct transfer){index, file, has_sidecar};
            *bytes += file->size_bytes;
        } else {
            rc = base_err_no_memory(err, "plan the backup");
        }
    }

    backupi_listing_fini(&stored);
    return rc;
}

/* Sending the largest files first lets the workers finish together, and mixes the nodes. */
static int compare_transfers(const void *a, const void *b)
{
    const struct transfer *x = a, *y = b;
    return base_compare_u64(&y->file->size_bytes, &x->file->size_bytes);
}

static int read_at(void *worker, uint64_t offset, void *buf, size_t len, struct base_err *err)
{
    const struct worker *w = worker;
    struct copier *c = w->copier;
    const struct transfer *t = w->transfer;
    if (c->has_failed || c->nodes[t->node].is_dropped)
        return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
    return c->copy->read(c->copy->ctx, w->index, &c->backup->nodes[t->node], t->file, offset, buf,
                         len, err);
}

static int read_piece(struct worker *w, void *buf, size_t len, struct base_err *err)
{
    struct copier *c = w->copier;
    const struct transfer *t = w->transfer;
    int rc = read_at(w, w->offset, buf, len, err);
    if (rc == BASE_OK && w->verifier)
        rc = lsm_verifier_feed(w->verifier, base_slice(buf, len), err);
    if (rc == BASE_OK) {
        XXH3_64bits_update(w->hash, buf, len);
        w->offset += len;
    }
    if (rc == BASE_OK && w->offset == t->file->size_bytes && t->has_sidecar && !c->store->keys &&
        XXH3_64bits_digest(w->hash) != t->file->checksum)
        rc = base_err_set(err, BASE_E_CORRUPT,
                          "it has changed since an earlier backup; check the source with `ringlet "
                          "verify` and rewrite the file with `ringlet scrub`");
    w->has_source_error = rc != BASE_OK && rc != BASE_E_INTERRUPTED;
    return rc == BASE_OK ? c->copy->meter->advance(c->copy->meter, len, err) : rc;
}

static int read_source(void *worker, void *buf, size_t len, struct base_err *err)
{
    for (size_t at = 0; at < len; at += READ_SIZE_MAX)
        BASE_TRY(read_piece(worker, (uint8_t *)buf + at,
                            len - at < READ_SIZE_MAX ? len - at : READ_SIZE_MAX, err));
    return BASE_OK;
}

static int send_file(struct worker *w, const struct transfer *t, struct base_err *err)
{
    struct copier *c = w->copier;
    const struct backup_node *node = &c->backup->nodes[t->node];
    const struct backup_object_input input = {t->file->size_bytes, read_source, w};
    char key[BACKUPI_KEY_SIZE];
    backupi_get_file_key(c->backup, node, t->file, key);

    w->transfer = t;
    w->offset = 0;
    w->verifier = NULL;
    XXH3_64bits_reset(w->hash);

    int rc = BASE_OK;
    if (lsm_verifier_accepts_path(base_slice_str(t->file->path)))
        rc = lsm_verifier_open(t->file->size_bytes, read_at, w, &w->verifier, err);
    w->has_source_error = rc != BASE_OK && rc != BASE_E_INTERRUPTED;
    if (rc == BASE_OK)
        rc = backupi_put_sealed(c->store, key, &input, err);
    lsm_verifier_close(w->verifier);
    if (w->has_source_error)
        return base_err_wrap(err, rc, "read %s of %s", t->file->path, node->name);

    /* The sidecar is an empty object whose key records the file's checksum. */
    t->file->checksum = c->store->keys ? 0 : XXH3_64bits_digest(w->hash);
    if (rc == BASE_OK && t->file->tag && !t->has_sidecar) {
        const size_t len = strlen(key);
        snprintf(key + len, sizeof key - len, ".%016" PRIx64, t->file->checksum);
        rc = backup_objects_put_bytes(c->store, key, BASE_SLICE_LIT(""), err);
    }
    return rc;
}

/* Checks that the nodes suffice to store the backup. The error has no remedy for a follower, which
 * retries by itself. */
static int check_coverage(const struct backup_set *backup, const struct backup_copy *copy,
                          struct base_err *err)
{
    if (copy->complete_id && backup_covers_any_keyspace(backup))
        return BASE_OK;

    const int rc = backup_check_coverage(backup, NULL, NULL, err);
    if (rc != BASE_E_UNAVAILABLE || backup->node_count == 0 || backup->is_followed)
        return rc;
    return base_err_set(err, rc, "%s; make these nodes available and repeat it",
                        base_err_text(err));
}

/* Drops a node, and returns whether the backup can do without it. Otherwise it adds the reason to
 * `cause`. */
static bool drop_node(struct copier *c, size_t index, struct base_err *cause)
{
    BASE_ASSERT_LOCKED(&c->mutex);

    struct base_err coverage = {0};
    BASE_ASSERT(!c->nodes[index].is_dropped && !c->has_failed);
    if (c->remaining.node_count == 1)
        return false;

    base_err_copy(&c->nodes[index].cause, cause);
    c->nodes[index].is_dropped = true;
    c->remaining.node_count = 0;
    for (size_t i = 0; i < c->backup->node_count; i++)
        if (!c->nodes[i].is_dropped)
            c->remaining.nodes[c->remaining.node_count++] = c->backup->nodes[i];

    const int rc = check_coverage(&c->remaining, c->copy, &coverage);
    if (rc != BASE_OK)
        base_err_set(cause, rc, "%s; %s", base_err_text(cause), coverage.text);
    return rc == BASE_OK;
}

static void *run_worker(void *ctx)
{
    struct worker *w = ctx;
    struct copier *c = w->copier;
    if (!c->copy->is_urgent)
        node_thread_lower_priority(WORKER_NICENESS); /* the source may run on this machine */

    for (size_t i; !c->has_failed && (i = c->next_transfer++) < c->transfer_count;) {
        const struct transfer *t = &c->transfers[i];
        struct base_err err = {0};
        if (c->nodes[t->node].is_dropped || send_file(w, t, &err) == BASE_OK)
            continue;

        pthread_mutex_lock(&c->mutex);
        if (!c->has_failed && !c->nodes[t->node].is_dropped &&
            !(w->has_source_error && drop_node(c, t->node, &err))) {
            c->err = err;
            c->has_failed = true;
        }
        pthread_mutex_unlock(&c->mutex);
    }

    node_latch_count_down(&c->running, 1);
    return NULL;
}

/* Copying to a directory keeps a CPU busy for each worker. One CPU is left free, because a lower
 * priority alone still lets the workers delay the source's writers by milliseconds. */
static size_t choose_worker_count(const struct backup_objects *store)
{
    const size_t cpu_count = node_count_cpus();
    if (store->is_remote || cpu_count > BACKUP_WORKERS)
        return BACKUP_WORKERS;
    return cpu_count > 1 ? cpu_count - 1 : 1;
}

/* Fewer workers suffice if there are no resources for all of them. */
static int run_workers(struct copier *c, struct base_err *err)
{
    struct worker workers[BACKUP_WORKERS];
    const size_t wanted_count = choose_worker_count(c->store);
    size_t count = 0;
    int rc = BASE_OK;

    node_latch_init(&c->running, wanted_count);
    while (rc == BASE_OK && count < wanted_count) {
        struct worker *w = &workers[count];
        *w = (struct worker){.copier = c, .index = count, .hash = XXH3_createState()};
        rc = w->hash ? node_thread_start(&w->thread, "ringlet-backup", BACKUPI_STACK_SIZE,
                                         run_worker, w, err)
                     : base_err_no_memory(err, "copy the files");
        if (rc == BASE_OK)
            count++;
        else
            XXH3_freeState(w->hash);
    }
    node_latch_count_down(&c->running, wanted_count - count);

    /* The wait ends at least once a second, so that `tick` runs regularly. */
    for (bool is_done = count == 0; !is_done;) {
        is_done = node_latch_wait(&c->running, UINT64_C(1000000000));
        c->copy->tick(c->copy->ctx);
    }

    for (size_t i = 0; i < count; i++) {
        pthread_join(workers[i].thread, NULL);
        XXH3_freeState(workers[i].hash);
    }
    node_latch_fini(&c->running);

    if (count == 0)
        return rc;
    base_err_copy(err, &c->err);
    return !c->has_failed ? BASE_OK : c->err.code ? c->err.code : BASE_E_IO;
}

/* Reports the dropped nodes, removes them from the backup, and computes the totals. */
static void finish_copy(struct copier *c)
{
    struct backup_set *b = c->backup;
    c->copy->reused_bytes = 0;
    for (size_t i = 0; i < b->node_count; i++) {
        if (c->nodes[i].is_dropped)
            c->copy->drop(c->copy->ctx, &b->nodes[i], &c->nodes[i].cause);
        else
            c->copy->reused_bytes += c->nodes[i].reused_bytes;
    }
    b->nodes = c->remaining.nodes;
    b->node_count = c->remaining.node_count;
    c->copy->sent_bytes = backup_get_size(b) - c->copy->reused_bytes;
}

static int copy_files(struct copier *c, struct base_err *err)
{
    struct backup_set *b = c->backup;
    uint64_t bytes = 0;
    struct backup_node *nodes = base_arena_alloc(&b->arena, b->node_count * sizeof *nodes);
    c->nodes = base_arena_zalloc(&b->arena, b->node_count * sizeof *c->nodes);
    if (!nodes || !c->nodes)
        return base_err_no_memory(err, "plan the backup");

    c->remaining = *b;
    c->remaining.nodes = memcpy(nodes, b->nodes, b->node_count * sizeof *nodes);
    for (size_t i = 0; i < b->node_count; i++)
        BASE_TRY(plan_node(c, i, &bytes, err));
    if (c->transfer_count > 0)
        qsort(c->transfers, c->transfer_count, sizeof *c->transfers, compare_transfers);

    c->copy->meter->expect(c->copy->meter, bytes);
    BASE_TRY(run_workers(c, err));
    finish_copy(c);
    return BASE_OK;
}

/* Sets b->complete_id if the backup is partial. `id` is that of struct backup_copy. */
static int mark_if_partial(struct backup_objects *store, struct backup_set *b, const char *id,
                           struct base_err *err)
{
    struct backup_summary *all = NULL;
    size_t count = 0;
    if (!id || backup_check_coverage(b, NULL, NULL, NULL) == BASE_OK)
        return BASE_OK;

    if (!id[0])
        BASE_TRY(backup_list(store, &b->arena, &all, &count, err));
    for (size_t i = 0; i < count; i++)
        if (all[i].source_id == b->source_id && !all[i].lacking)
            id = all[i].id;

    b->complete_id = base_arena_strdup(&b->arena, base_slice_str(id));
    return b->complete_id ? BASE_OK : base_err_no_memory(err, "describe the backup");
}

static int write_manifest(struct backup_objects *store, struct backup_lock *lock,
                          const struct backup_set *backup, struct base_err *err)
{
    char key[BACKUPI_KEY_SIZE];
    backupi_get_manifest_key(backup->id, key);
    BASE_TRY(backupi_lock_check(lock, err));
    BASE_TRY(backupi_put_manifest(store, NULL, backup, err));

    /* The process may have been suspended in between. */
    const int rc = backupi_lock_check(lock, err);
    if (rc != BASE_OK)
        (void)store->ops->remove(store, key, NULL);
    return rc;
}

int backup_write(struct backup_objects *store, struct backup_lock *lock, struct backup_set *backup,
                 struct backup_copy *copy, struct base_err *err)
{
    struct copier c = {.store = store, .backup = backup, .copy = copy};
    BASE_TRY(check_coverage(backup, copy, err));
    pthread_mutex_init(&c.mutex, NULL);

    int rc = copy_files(&c, err);
    if (rc == BASE_OK)
        rc = mark_if_partial(store, backup, copy->complete_id, err);
    if (rc == BASE_OK && copy->check)
        rc = copy->check(copy->ctx, store, err);
    if (rc == BASE_OK)
        rc = write_manifest(store, lock, backup, err);

    free(c.transfers);
    pthread_mutex_destroy(&c.mutex);
    return rc;
}
