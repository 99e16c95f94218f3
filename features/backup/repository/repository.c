/* Reading a repository: its keys, manifests and files (repository.h). */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/checksum.h"
#include "features/backup/repository/backup_private.h"
#include "model/schema/schema.h"
#include "node/os/host.h"
#include "ring/members.h"

#define MANIFEST_SUFFIX ".json"
enum { LISTING_COUNT_MAX = 20 * 1000 * 1000, WRITEBACK_SIZE = 4 << 20 };

/* Keys. */

bool backupi_is_valid_id(const char *text)
{
    const size_t len =
        strspn(text, "-0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz");
    return len > 0 && len < BACKUP_ID_SIZE && !text[len];
}

int backupi_report_missing(const char *id, struct base_err *err)
{
    return base_err_set(err, BASE_E_NOTFOUND,
                        "backup %.64s does not exist; see `ringlet backup list`", id);
}

/* Returns whether a valid ID is that of a point, and if so sets `base_id`. */
static bool parse_point_id(const char *id, char base_id[BACKUP_ID_SIZE])
{
    const char *infix = strstr(id, BACKUPI_POINT_INFIX),
               *digits = infix ? infix + strlen(BACKUPI_POINT_INFIX) : "";
    if (strspn(digits, "0123456789") != 10 || digits[10])
        return false;
    snprintf(base_id, BACKUP_ID_SIZE, "%.*s", (int)(infix - id), id);
    return true;
}

void backupi_get_manifest_key(const char *id, char key[BACKUPI_KEY_SIZE])
{
    char base_id[BACKUP_ID_SIZE];
    if (parse_point_id(id, base_id))
        snprintf(key, BACKUPI_KEY_SIZE, BACKUPI_POINTS_PREFIX "%s/%.47s" MANIFEST_SUFFIX, base_id,
                 id);
    else
        snprintf(key, BACKUPI_KEY_SIZE, BACKUPI_MANIFESTS_PREFIX "%.47s" MANIFEST_SUFFIX, id);
}

bool backupi_parse_manifest_key(const char *key, char id[BACKUP_ID_SIZE])
{
    char expected[BACKUPI_KEY_SIZE];
    const char *name = strrchr(key, '/') + 1;
    snprintf(id, BACKUP_ID_SIZE, "%.*s", (int)strcspn(name, "."), name);
    backupi_get_manifest_key(id, expected);
    return backupi_is_valid_id(id) && strcmp(key, expected) == 0;
}

bool backupi_parse_point_key(const char *key, char id[BACKUP_ID_SIZE], char base_id[BACKUP_ID_SIZE])
{
    return backupi_parse_manifest_key(key, id) && parse_point_id(id, base_id);
}

void backupi_get_log_key(struct base_uuid host_id, const char *path, char key[BACKUPI_KEY_SIZE])
{
    char host[37];
    base_uuid_print(host_id, host);
    snprintf(key, BACKUPI_KEY_SIZE, BACKUP_LOGS_PREFIX "%s/%s", host,
             path + strlen(BACKUP_LOGS_PREFIX));
}

void backupi_get_file_key(const struct backup_set *backup, const struct backup_node *node,
                          const struct backup_file *file, char key[BACKUPI_KEY_SIZE])
{
    const char *tag = file->tag ? file->tag : backup->base ? backup->base->id : backup->id;
    char host_id[37];
    base_uuid_print(node->host_id, host_id);

    if (base_slice_starts_with(base_slice_str(file->path), BACKUP_LOGS_PREFIX))
        backupi_get_log_key(node->host_id, file->path, key);
    else
        snprintf(key, BACKUPI_KEY_SIZE, BACKUPI_FILES_PREFIX "%s/%s.%" PRIu64 ".%s%s%s", host_id,
                 file->path, file->size_bytes, tag, backup->key_id ? "-" : "",
                 backup->key_id ? backup->key_id : "");
}

bool backupi_is_file_key(const char *key)
{
    const char *host_id = strchr(key, '/') + 1;
    const size_t len = strcspn(host_id, "/");
    struct base_uuid id;
    return host_id[len] && base_uuid_parse(base_slice(host_id, len), &id);
}

/* Listings. */

static int add_object(void *ctx, const struct backup_object_info *info)
{
    struct backupi_listing *l = ctx;
    if (l->count == LISTING_COUNT_MAX)
        return BASE_E_LIMIT;
    const char *key = base_arena_strdup(&l->arena, base_slice_str(info->key));
    if (!key || base_array_reserve((void **)&l->objects, &l->capacity, l->count + 1,
                                   sizeof *l->objects) != BASE_OK)
        return BASE_E_NOMEM;
    l->objects[l->count++] = (struct backup_object_info){key, info->size_bytes, info->modified_s};
    return BASE_OK;
}

static int compare_keys(const void *a, const void *b)
{
    return strcmp(((const struct backup_object_info *)a)->key,
                  ((const struct backup_object_info *)b)->key);
}

static int extend_listing(struct backupi_listing *listing, struct backup_objects *store,
                          const char *prefix, struct base_err *err)
{
    struct base_err cause = {0};
    const int rc = store->ops->list(store, prefix, add_object, listing, &cause);
    if (rc != BASE_OK)
        return base_err_set(err, rc, "list the objects in %s: %s", prefix,
                            base_err_message(&cause, rc));
    if (listing->count > 0)
        qsort(listing->objects, listing->count, sizeof *listing->objects, compare_keys);
    return BASE_OK;
}

int backupi_listing_read(struct backupi_listing *listing, struct backup_objects *store,
                         const char *prefix, struct base_err *err)
{
    *listing = (struct backupi_listing){0};
    base_arena_init(&listing->arena);
    return extend_listing(listing, store, prefix, err);
}

/* A follower may be running. The points come first, so that the listing has all their logs. */
int backupi_listing_read_contents(struct backupi_listing *listing, struct backup_objects *store,
                                  struct base_err *err)
{
    BASE_TRY(backupi_listing_read(listing, store, BACKUPI_POINTS_PREFIX, err));
    BASE_TRY(extend_listing(listing, store, BACKUP_LOGS_PREFIX, err));
    return extend_listing(listing, store, BACKUPI_FILES_PREFIX, err);
}

void backupi_listing_fini(struct backupi_listing *listing)
{
    free(listing->objects);
    base_arena_fini(&listing->arena);
}

const struct backup_object_info *backupi_listing_find_prefix(const struct backupi_listing *listing,
                                                             const char *prefix)
{
    size_t low = 0;
    for (size_t high = listing->count; low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (strcmp(listing->objects[middle].key, prefix) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low < listing->count && strncmp(listing->objects[low].key, prefix, strlen(prefix)) == 0
               ? &listing->objects[low]
               : NULL;
}

const struct backup_object_info *backupi_listing_find(const struct backupi_listing *listing,
                                                      const char *key)
{
    const struct backup_object_info *object = backupi_listing_find_prefix(listing, key);
    return object && strcmp(object->key, key) == 0 ? object : NULL;
}

const struct backup_object_info *backupi_listing_find_sidecar(const struct backupi_listing *listing,
                                                              const char *key, uint64_t *checksum)
{
    char prefix[BACKUPI_KEY_SIZE + 1];
    snprintf(prefix, sizeof prefix, "%s.", key);
    const struct backup_object_info *sidecar = backupi_listing_find_prefix(listing, prefix);
    const char *digits = sidecar ? sidecar->key + strlen(prefix) : "";
    if (strspn(digits, "0123456789abcdef") != 16 || digits[16])
        return NULL;
    *checksum = strtoull(digits, NULL, 16);
    return sidecar;
}

/* Manifests. */

void backup_free(struct backup_set *backup)
{
    if (!backup)
        return;
    model_schema_release(backup->schema);
    ring_state_release(backup->ring);
    base_arena_fini(&backup->arena);
    backup_free(backup->base);
    free(backup);
}

const struct backup_node *backup_find_node(const struct backup_set *backup,
                                           struct base_uuid host_id)
{
    for (size_t i = 0; i < backup->node_count; i++)
        if (base_uuid_equal(backup->nodes[i].host_id, host_id))
            return &backup->nodes[i];
    return NULL;
}

const struct backup_file *backup_find_database(const struct backup_set *backup)
{
    for (size_t i = 0; i < backup->nodes->file_count; i++)
        if (strcmp(backup->nodes->files[i].path, BACKUP_DATABASE_PATH) == 0)
            return &backup->nodes->files[i];
    return NULL;
}

uint64_t backup_get_size(const struct backup_set *backup)
{
    uint64_t size = 0;
    for (size_t i = 0; i < backup->node_count; i++)
        for (size_t k = 0; k < backup->nodes[i].file_count; k++)
            size += backup->nodes[i].files[k].size_bytes;
    return size;
}

static int append_to_manifest(void *text, struct base_slice bytes, struct base_err *err)
{
    const int rc = base_buf_put_slice(text, bytes);
    return rc == BASE_E_LIMIT ? base_err_set(err, BASE_E_CORRUPT, "it is too large")
           : rc != BASE_OK    ? base_err_no_memory(err, NULL)
                              : BASE_OK;
}

int backup_load(struct backup_objects *store, const char *id, struct backup_set **out,
                struct base_err *err)
{
    char key[BACKUPI_KEY_SIZE], base_id[BACKUP_ID_SIZE];
    BASE_AUTO_BUF(text, BACKUPI_MANIFEST_SIZE_MAX);
    struct backup_set *backup = calloc(1, sizeof *backup);
    *out = NULL;
    if (!backup)
        return base_err_no_memory(err, "read a manifest");

    base_arena_init(&backup->arena);
    snprintf(backup->id, sizeof backup->id, "%s", id);

    backupi_get_manifest_key(id, key);
    int rc = backupi_is_valid_id(id) ? store->ops->get(store, key, append_to_manifest, &text, err)
                                     : BASE_E_NOTFOUND;
    if (rc == BASE_OK && parse_point_id(id, base_id) &&
        (rc = backup_load(store, base_id, &backup->base, err)) == BASE_E_NOTFOUND)
        rc = base_err_set(err, BASE_E_CORRUPT, "the manifest of its base is missing");
    if (rc == BASE_OK)
        rc = text.len > 0 ? backupi_manifest_decode(base_buf_view(&text), store->keys, backup, err)
                          : base_err_set(err, BASE_E_CORRUPT, "it is empty");

    if (rc == BASE_OK) {
        *out = backup;
        return BASE_OK;
    }

    backup_free(backup);
    if (rc == BASE_E_NOTFOUND)
        return backupi_report_missing(id, err);
    return base_err_wrap(err, rc, "read the manifest %s", key);
}

/* Ends a listing with EXISTS at the first object that `create` has written. */
static int stop_at_own_object(void *ctx, const struct backup_object_info *info)
{
    char id[BACKUP_ID_SIZE];
    const char *key = info->key;
    (void)ctx;
    if (base_slice_starts_with(base_slice_str(key), BACKUPI_MANIFESTS_PREFIX))
        return backupi_parse_manifest_key(key, id) ? BASE_E_EXISTS : BASE_OK;
    if (base_slice_starts_with(base_slice_str(key), BACKUPI_FILES_PREFIX))
        return backupi_is_file_key(key) ? BASE_E_EXISTS : BASE_OK;
    return base_slice_starts_with(base_slice_str(key), BACKUPI_LOCKS_PREFIX "create.")
               ? BASE_E_EXISTS
               : BASE_OK;
}

int backup_check_repository(struct backup_objects *store, struct base_err *err)
{
    static const char *const prefixes[] = {BACKUPI_MANIFESTS_PREFIX, BACKUPI_FILES_PREFIX,
                                           BACKUPI_LOCKS_PREFIX};
    struct base_err cause = {0};
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < BASE_COUNT(prefixes); i++)
        rc = store->ops->list(store, prefixes[i], stop_at_own_object, NULL, &cause);
    if (rc == BASE_E_EXISTS)
        return BASE_OK;
    if (rc == BASE_OK)
        return base_err_set(err, BASE_E_NOTFOUND,
                            "the destination has no backups; name the directory or "
                            "prefix that was given to `ringlet backup create`");
    base_err_copy(err, &cause);
    return rc;
}

struct backup_summary backup_summarize(const struct backup_set *backup)
{
    struct backup_summary summary = {.source = backup->source,
                                     .cluster_name = backup->cluster_name,
                                     .incomplete = backup->incomplete,
                                     .source_id = backup->source_id,
                                     .size_bytes = backup_get_size(backup),
                                     .taken_us = backup->taken_us,
                                     .member_count = backup->member_count,
                                     .node_count = backup->node_count,
                                     .is_followed = backup->is_followed,
                                     .lacking = backup->complete_id != NULL,
                                     .is_encrypted = backup->key_id != NULL};
    memcpy(summary.id, backup->id, sizeof summary.id);

    for (size_t i = 0; i < backup->schema->keyspace_count; i++) {
        const struct model_keyspace *k = &backup->schema->keyspaces[i];
        if (backup_lacks_keyspace(backup, k))
            summary.lacking = base_checksum_seeded(k->name.data, k->name.len, summary.lacking) | 1;
    }
    return summary;
}

/* Fills a zeroed summary that has its ID. An unusable manifest is not an error. */
static int summarize(struct backup_objects *store, struct base_arena *arena,
                     struct backup_summary *s, struct base_err *err)
{
    struct backup_set *b;
    struct base_err cause = {0};
    const int rc = backup_load(store, s->id, &b, &cause);
    if (rc == BASE_E_CORRUPT || rc == BASE_E_VERSION || rc == BASE_E_CONDITION) {
        s->is_lost = rc == BASE_E_CORRUPT;
        s->error = base_arena_strdup(arena, base_slice_str(cause.text));
        return s->error ? BASE_OK : base_err_no_memory(err, "list the backups");
    }
    if (rc != BASE_OK) {
        base_err_copy(err, &cause);
        return rc;
    }
    *s = backup_summarize(b);
    s->source = base_arena_strdup(arena, base_slice_str(b->source));
    s->cluster_name = base_arena_strdup(arena, base_slice_str(b->cluster_name));
    const bool has_list =
        !b->incomplete || (s->incomplete = base_arena_strdup(arena, base_slice_str(b->incomplete)));
    backup_free(b);
    return s->source && s->cluster_name && has_list ? BASE_OK
                                                    : base_err_no_memory(err, "list the backups");
}

int backup_list(struct backup_objects *store, struct base_arena *arena, struct backup_summary **out,
                size_t *count, struct base_err *err)
{
    struct backupi_listing listing;
    *out = NULL;
    *count = 0;

    int rc = backupi_listing_read(&listing, store, BACKUPI_MANIFESTS_PREFIX, err);
    if (rc == BASE_OK && !(*out = base_arena_zalloc(arena, (listing.count + 1) * sizeof **out)))
        rc = base_err_no_memory(err, "list the backups");

    for (size_t i = 0; rc == BASE_OK && i < listing.count; i++) {
        struct backup_summary *summary = &(*out)[*count];
        if (!backupi_parse_manifest_key(listing.objects[i].key, summary->id))
            continue;
        rc = summarize(store, arena, summary, err);
        summary->stored_s = listing.objects[i].modified_s;
        *count += rc == BASE_OK;
        if (rc == BASE_E_NOTFOUND) /* it was pruned after the listing */
            rc = BASE_OK;
    }

    backupi_listing_fini(&listing);
    return rc;
}

/* Files. */

struct fetch {
    const struct backup_file *file;
    struct backup_meter *meter;
    XXH3_state_t *hash;
    uint64_t done_bytes, written_back_bytes;
    int fd; /* -1 if the file is only checked */
    char path[NODE_PATH_LEN_MAX];
    bool has_local_error;
};

static int create_local_file(struct fetch *f, const char *dir, struct base_err *err)
{
    if (snprintf(f->path, sizeof f->path, "%s/%s", dir, f->file->path) >= (int)sizeof f->path)
        return base_err_set(err, BASE_E_LIMIT, "the path %.100s... is too long", dir);
    for (char *slash = f->path + strlen(dir); (slash = strchr(slash + 1, '/')) != NULL;) {
        *slash = 0;
        if (mkdir(f->path, 0700) != 0 && errno != EEXIST)
            return base_err_errno(err, "create directory", f->path);
        *slash = '/';
    }
    f->fd = open(f->path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    return f->fd < 0 ? base_err_errno(err, "create", f->path) : BASE_OK;
}

static int receive_bytes(void *ctx, struct base_slice bytes, struct base_err *err)
{
    struct fetch *f = ctx;
    int rc = BASE_OK;
    if (bytes.len > f->file->size_bytes - f->done_bytes)
        return base_err_set(err, BASE_E_CORRUPT, "it is larger than %" PRIu64 " bytes",
                            f->file->size_bytes);

    XXH3_64bits_update(f->hash, bytes.data, bytes.len);
    f->done_bytes += bytes.len;

    if (f->fd >= 0 && !backupi_write_fully(f->fd, bytes))
        rc = base_err_errno(err, "write", f->path);
    if (f->fd >= 0 && f->done_bytes - f->written_back_bytes >= WRITEBACK_SIZE) {
        (void)sync_file_range(f->fd, (off_t)f->written_back_bytes, WRITEBACK_SIZE,
                              SYNC_FILE_RANGE_WRITE);
        f->written_back_bytes += WRITEBACK_SIZE;
    }

    if (rc == BASE_OK && f->meter)
        rc = f->meter->advance(f->meter, bytes.len, err);
    f->has_local_error = rc != BASE_OK;
    return rc;
}

static int receive_object(struct backup_objects *store, const char *key, struct fetch *f,
                          struct base_err *err)
{
    XXH3_64bits_reset(f->hash);
    const int rc = store->keys
                       ? backupi_get_sealed(store, key, f->file->size_bytes, receive_bytes, f, err)
                       : store->ops->get(store, key, receive_bytes, f, err);
    if (rc == BASE_E_NOTFOUND && !f->has_local_error)
        return base_err_set(err, BASE_E_CORRUPT, "it is missing");
    if (rc == BASE_OK && f->done_bytes != f->file->size_bytes)
        return base_err_set(err, BASE_E_CORRUPT, "it has %" PRIu64 " of %" PRIu64 " bytes",
                            f->done_bytes, f->file->size_bytes);
    if (rc == BASE_OK && !store->keys && XXH3_64bits_digest(f->hash) != f->file->checksum)
        return base_err_set(err, BASE_E_CORRUPT, "checksum mismatch");
    return rc;
}

int backup_fetch(struct backup_objects *store, const struct backup_set *backup,
                 const struct backup_node *node, const struct backup_file *file, const char *dir,
                 struct backup_meter *meter, struct base_err *err)
{
    if (backup->key_id && (!store->keys || (dir && !store->keys->can_decrypt)))
        return base_err_set(err, BASE_E_CONFIG, "backup %s is encrypted; give %s", backup->id,
                            dir ? "its secret key with --identity"
                                : "its public key with --recipient");

    char key[BACKUPI_KEY_SIZE];
    struct fetch f = {.file = file, .meter = meter, .hash = XXH3_createState(), .fd = -1};
    backupi_get_file_key(backup, node, file, key);
    int rc = !f.hash ? base_err_no_memory(err, file->path)
             : dir   ? create_local_file(&f, dir, err)
                     : BASE_OK;
    if (rc == BASE_OK && (rc = receive_object(store, key, &f, err)) != BASE_OK &&
        !f.has_local_error)
        base_err_wrap(err, rc, "backup %s: file %s of %s (object %s)", backup->id, file->path,
                      node->name, key);
    if (f.fd >= 0 && close(f.fd) != 0 && rc == BASE_OK)
        rc = base_err_errno(err, "write", f.path);
    if (f.fd >= 0 && rc != BASE_OK)
        unlink(f.path);
    XXH3_freeState(f.hash);
    return rc;
}
