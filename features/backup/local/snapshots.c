/* The directories of snapshots (snapshots.h).
 *
 * Invariants:
 *  1. A directory under snapshots/ is complete. It is built in data/.scratch and renamed into
 *     place, and it is renamed back there before its files are removed.
 *  2. data/.scratch holds nothing of value while snapshots_mutex is free.
 *  3. Renaming data/.scratch to data/.ready commits the snapshots of several tables together. The
 *     entries of that directory are then moved into place, after a crash by the next owner.
 *
 * An entry of those two directories is named KEYSPACE.TABLE-ID.TAG. So that this fits in a file
 * name, TABLE is cut to STAGED_TABLE_LEN_MAX characters. */
#include "features/backup/local/snapshots.h"

#include <stdio.h>

#include "base/assert_locked.h"
#include "base/container/listing.h"
#include "base/fs.h"
#include "base/hex.h"
#include "base/json.h"
#include "base/log.h"
#include "base/scoped.h"
#include "features/backup/local/snapshot_files.h"
#include "lsm/core/snapshot.h"
#include "model/schema/schema.h"
#include "node/core/parts.h"
#include "ring/members.h"

#define DATA_DIR "data"
#define SCRATCH_DIR DATA_DIR "/.scratch"
#define READY_DIR DATA_DIR "/.ready"
#define SNAPSHOTS_DIR "snapshots"
enum { ENTRY_NAME_SIZE = 256, PATH_LEVELS = 5 };
enum { STAGED_TABLE_LEN_MAX = MODEL_SHORT_NAME_LEN_MAX + 1 };

/* Names. */

static bool is_valid_tag(const char *tag)
{
    for (const char *at = tag; *at; at++)
        if (*at == '/' || (unsigned char)*at < ' ' || *at == 0x7f)
            return false;
    return tag[0] && strcmp(tag, ".") != 0 && strcmp(tag, "..") != 0 &&
           strlen(tag) <= NODE_TAG_LEN_MAX && base_utf8_valid(base_slice_str(tag));
}

static struct node_table_snapshot name_snapshot(const struct model_table *table, const char *tag)
{
    struct node_table_snapshot s = {0};
    snprintf(s.tag, sizeof s.tag, "%s", tag);
    snprintf(s.keyspace, sizeof s.keyspace, "%.*s", BASE_SLICE_ARG(table->keyspace));
    snprintf(s.table, sizeof s.table, "%.*s", BASE_SLICE_ARG(table->name));
    base_hex_print(base_slice(table->id.bytes, sizeof table->id.bytes), s.table_id);
    return s;
}

/* Sets the names of `s` from three components of its path. Returns false if one is malformed. */
static bool parse_names(struct base_slice keyspace, struct base_slice table_dir, const char *tag,
                        struct node_table_snapshot *s)
{
    if (table_dir.len <= NODE_TABLE_ID_DIGITS + 1)
        return false;
    const struct base_slice table = {table_dir.data, table_dir.len - NODE_TABLE_ID_DIGITS - 1};
    if (!model_name_valid(keyspace) || !model_name_valid(table) || table.data[table.len] != '-' ||
        !is_valid_tag(tag))
        return false;
    *s = (struct node_table_snapshot){0};
    memcpy(s->tag, tag, strlen(tag));
    memcpy(s->keyspace, keyspace.data, keyspace.len);
    memcpy(s->table, table.data, table.len);
    memcpy(s->table_id, table.data + table.len + 1, NODE_TABLE_ID_DIGITS);
    return strspn(s->table_id, "0123456789abcdef") == NODE_TABLE_ID_DIGITS;
}

/* Writes the first `levels` components of data/KEYSPACE/TABLE-ID/snapshots/TAG, below the data
 * directory. */
static const char *get_path_prefix(const struct node *node, const struct node_table_snapshot *s,
                                   size_t levels, char path[NODE_PATH_LEN_MAX])
{
    char table_dir[ENTRY_NAME_SIZE];
    snprintf(table_dir, sizeof table_dir, "%s-%s", s->table, s->table_id);
    const char *const names[PATH_LEVELS] = {DATA_DIR, s->keyspace, table_dir, SNAPSHOTS_DIR,
                                            s->tag};
    const char *prefix = node->dir;
    for (size_t i = 0; i < levels; i++)
        prefix = backupi_join_path(path, prefix, names[i]);
    return prefix;
}

const char *backup_snapshot_get_path(const struct node *node, const struct node_table_snapshot *s,
                                     char path[NODE_PATH_LEN_MAX])
{
    return get_path_prefix(node, s, PATH_LEVELS, path);
}

const char *backup_table_get_path(const struct node *node, const struct model_table *table,
                                  char path[NODE_PATH_LEN_MAX])
{
    const struct node_table_snapshot s = name_snapshot(table, "");
    return get_path_prefix(node, &s, PATH_LEVELS - 2, path);
}

/* Directories. */

/* Creates a directory, unless it exists, that the user who owns the data directory can use. */
static int make_directory(const struct node *node, const char *path, struct base_err *err)
{
    struct stat like;
    BASE_TRY(node_owner_fs_check(&node->owner_fs, err));
    if (stat(node->dir, &like) != 0)
        return base_err_errno(err, "examine", node->dir);
    return node_create_directory(path, &like, 0700 | (like.st_mode & 0077), err);
}

static int remove_scratch(const struct node *node, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    return node_owner_fs_remove_tree(&node->owner_fs,
                                     backupi_join_path(path, node->dir, SCRATCH_DIR), err);
}

static int make_scratch(const struct node *node, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    BASE_TRY(make_directory(node, backupi_join_path(path, node->dir, DATA_DIR), err));
    BASE_TRY(remove_scratch(node, err));
    return make_directory(node, backupi_join_path(path, node->dir, SCRATCH_DIR), err);
}

/* Listing. */

/* A file that the store does not share. */
struct own_file {
    ino_t inode;
    uint64_t size;
};

struct scan;
/* Receives the entry `name` of the directory `dir`. */
typedef int visit_fn(struct scan *scan, const char *dir, const char *name);

struct scan {
    const struct node *node;
    visit_fn *visit_table;            /* called for each directory data/KEYSPACE/TABLE-ID */
    const char *keyspace, *table_dir; /* the names of the directories that are being visited */
    struct node_table_snapshot current;
    struct node_snapshot_list list;
    struct own_file *files;
    size_t file_count, file_capacity;
    struct base_err *err;
};

/* Visits the entries of PARENT/NAME. If that is no directory, it has none. */
static int visit_directory(struct scan *scan, const char *parent, const char *name, visit_fn *visit)
{
    BASE_SCOPED(char, dir, NODE_PATH_LEN_MAX, scan->err);
    struct base_listing entries;
    struct stat st;
    if (lstat(backupi_join_path(dir, parent, name), &st) != 0 || !S_ISDIR(st.st_mode))
        return BASE_OK;
    int rc = base_listing_read(scan->node->fs, dir, &entries, scan->err);
    for (const char *entry; rc == BASE_OK && (entry = base_listing_next(&entries));)
        rc = visit(scan, dir, entry);
    base_listing_fini(&entries);
    return rc;
}

static int measure_file(struct scan *scan, const char *dir, const char *name)
{
    struct node_table_snapshot *s = &scan->current;
    char live_name[ENTRY_NAME_SIZE];
    BASE_SCOPED(char, path, NODE_PATH_LEN_MAX, scan->err);
    struct stat st, live;
    if (lstat(backupi_join_path(path, dir, name), &st) != 0)
        return BASE_OK;
    s->size_bytes += (uint64_t)st.st_size;
    snprintf(live_name, sizeof live_name, "store/sst/%.*s.sst", (int)strcspn(name, "-."), name);
    backupi_join_path(path, scan->node->dir, live_name);
    if (lstat(path, &live) == 0 && live.st_ino == st.st_ino)
        return BASE_OK;
    s->true_size_bytes += (uint64_t)st.st_size;
    if (base_array_reserve((void **)&scan->files, &scan->file_capacity, scan->file_count + 1,
                           sizeof *scan->files) != BASE_OK)
        return base_err_no_memory(scan->err, "list the snapshots");
    scan->files[scan->file_count++] = (struct own_file){st.st_ino, (uint64_t)st.st_size};
    return BASE_OK;
}

static int append_snapshot(struct node_snapshot_list *list, const struct node_table_snapshot *s,
                           struct base_err *err)
{
    if (base_array_reserve((void **)&list->items, &list->capacity, list->count + 1, sizeof *s) !=
        BASE_OK)
        return base_err_no_memory(err, "list the snapshots");
    list->items[list->count++] = *s;
    return BASE_OK;
}

/* Reads the times and sizes of scan->current, which is in the directory `parent`. A snapshot
 * without a readable manifest has no times, but is still listed, so that it can be removed. */
static int examine_snapshot(struct scan *scan, const char *parent)
{
    BASE_SCOPED(char, dir, NODE_PATH_LEN_MAX, scan->err);
    struct backupi_snapshot_manifest manifest;
    backupi_join_path(dir, parent, scan->current.tag);
    if (backupi_snapshot_read_manifest(scan->node->fs, dir, &manifest, NULL) == BASE_OK) {
        scan->current.created_ms = manifest.created_ms;
        scan->current.expires_ms = manifest.expires_ms;
    }
    base_buf_fini(&manifest.text);
    return visit_directory(scan, parent, scan->current.tag, measure_file);
}

static int scan_snapshot(struct scan *scan, const char *dir, const char *tag)
{
    if (!parse_names(base_slice_str(scan->keyspace), base_slice_str(scan->table_dir), tag,
                     &scan->current))
        return BASE_OK;
    BASE_TRY(examine_snapshot(scan, dir));
    return append_snapshot(&scan->list, &scan->current, scan->err);
}

static int scan_table(struct scan *scan, const char *dir, const char *name)
{
    BASE_SCOPED(char, path, NODE_PATH_LEN_MAX, scan->err);
    scan->table_dir = name;
    return visit_directory(scan, backupi_join_path(path, dir, name), SNAPSHOTS_DIR, scan_snapshot);
}

static int scan_keyspace(struct scan *scan, const char *dir, const char *name)
{
    scan->keyspace = name;
    return name[0] == '.' ? BASE_OK : visit_directory(scan, dir, name, scan->visit_table);
}

static int refuse_copied_file(struct scan *scan, const char *dir, const char *name)
{
    if (!backupi_is_snapshot_file_name(name))
        return BASE_OK;
    return base_err_set(scan->err, BASE_E_CONFIG,
                        "a node does not load the files of a snapshot when it starts; move "
                        "them out of the data directory, start the node, and run `ringlet "
                        "import`: %s/%s",
                        dir, name);
}

static int refuse_copied_files(struct scan *scan, const char *dir, const char *name)
{
    return visit_directory(scan, dir, name, refuse_copied_file);
}

int backup_snapshots_check_none_copied(const struct node *node, struct base_err *err)
{
    struct scan scan = {.node = node, .visit_table = refuse_copied_files, .err = err};
    /* A directory that cannot be listed is no reason to stay down. */
    if (visit_directory(&scan, node->dir, DATA_DIR, scan_keyspace) == BASE_E_CONFIG)
        return BASE_E_CONFIG;
    base_err_clear(err);
    return BASE_OK;
}

static int compare_snapshots(const void *a, const void *b)
{
    const struct node_table_snapshot *x = a, *y = b;
    int order = strcmp(x->tag, y->tag);
    order = order ? order : strcmp(x->keyspace, y->keyspace);
    order = order ? order : strcmp(x->table, y->table);
    return order ? order : strcmp(x->table_id, y->table_id);
}

static int compare_inodes(const void *a, const void *b)
{
    const struct own_file *x = a, *y = b;
    return (x->inode > y->inode) - (x->inode < y->inode);
}

/* Implements backup_snapshots_list() without locks. */
static int scan_snapshots(const struct node *node, struct node_snapshot_list *out,
                          uint64_t *true_size_bytes, struct base_err *err)
{
    struct scan scan = {.node = node, .visit_table = scan_table, .err = err};
    const int rc = visit_directory(&scan, node->dir, DATA_DIR, scan_keyspace);
    if (scan.list.count)
        qsort(scan.list.items, scan.list.count, sizeof *scan.list.items, compare_snapshots);
    if (scan.file_count)
        qsort(scan.files, scan.file_count, sizeof *scan.files, compare_inodes);
    *true_size_bytes = 0;
    for (size_t i = 0; i < scan.file_count; i++)
        if (i == 0 || scan.files[i].inode != scan.files[i - 1].inode)
            *true_size_bytes += scan.files[i].size;
    *out = scan.list;
    free(scan.files);
    return rc;
}

/* Replaces the list in memory with what is on disk. */
static int reload_list(struct node *node, uint64_t *true_size_bytes, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&node->backups->snapshots_mutex);

    struct node_backups *b = node->backups;
    struct node_snapshot_list list;
    const int rc = scan_snapshots(node, &list, true_size_bytes, err);
    if (rc != BASE_OK) {
        free(list.items);
        return rc;
    }
    pthread_mutex_lock(&b->list_mutex);
    free(b->snapshots.items);
    b->snapshots = list;
    pthread_mutex_unlock(&b->list_mutex);
    return BASE_OK;
}

int backup_snapshots_list(struct node *node, struct node_snapshot_list *out,
                          uint64_t *true_size_bytes, struct base_err *err)
{
    struct node_backups *b = node->backups;
    bool has_ttl = false;
    if (!b) /* the store is open read-only */
        return scan_snapshots(node, out, true_size_bytes, err);
    *out = (struct node_snapshot_list){0};
    pthread_mutex_lock(&b->snapshots_mutex);
    int rc = reload_list(node, true_size_bytes, err);
    for (size_t i = 0; rc == BASE_OK && i < b->snapshots.count; i++) {
        has_ttl |= b->snapshots.items[i].expires_ms != 0;
        rc = append_snapshot(out, &b->snapshots.items[i], err);
    }
    pthread_mutex_unlock(&b->snapshots_mutex);
    if (has_ttl) /* an operator may have copied the snapshot here */
        backupi_schedule_sweep(node);
    return rc;
}

/* Creating. */

/* Sets the table name of scan->current from the schema file of the snapshot in `dir`. */
static int read_table_name(struct scan *scan, const char *dir)
{
    struct backupi_snapshot_schema stored;
    const int rc = backupi_snapshot_read_schema(scan->node->fs, dir, &stored, scan->err);
    if (rc == BASE_OK)
        snprintf(scan->current.table, sizeof scan->current.table, "%.*s",
                 BASE_SLICE_ARG(stored.table->name));
    backupi_snapshot_schema_fini(&stored);
    return rc;
}

/* Durably moves one entry of READY_DIR into place, and adds it to the list in memory. */
static int publish_snapshot(struct scan *scan, const char *dir, const char *name)
{
    BASE_SCOPED(char, from, NODE_PATH_LEN_MAX, scan->err);
    BASE_SCOPED(char, to, NODE_PATH_LEN_MAX, scan->err);
    const struct node *node = scan->node;
    struct node_table_snapshot *s = &scan->current;
    const char *first = strchr(name, '.'), *second = first ? strchr(first + 1, '.') : NULL;
    if (!second || !parse_names(base_slice(name, (size_t)(first - name)),
                                base_slice(first + 1, (size_t)(second - first - 1)), second + 1, s))
        return BASE_OK;

    if (strlen(s->table) == STAGED_TABLE_LEN_MAX)
        BASE_TRY(read_table_name(scan, backupi_join_path(from, dir, name)));

    for (size_t levels = 2; levels < PATH_LEVELS; levels++)
        BASE_TRY(make_directory(node, get_path_prefix(node, s, levels, to), scan->err));
    for (size_t levels = 0; levels < PATH_LEVELS - 1; levels++)
        BASE_TRY(base_fs_sync_dir(node->fs, get_path_prefix(node, s, levels, to), scan->err));

    BASE_TRY(base_fs_rename(node->fs, backupi_join_path(from, dir, name),
                            backup_snapshot_get_path(node, s, to), scan->err));
    const char *parent = get_path_prefix(node, s, PATH_LEVELS - 1, to);
    BASE_TRY(base_fs_sync_dir(node->fs, parent, scan->err));

    BASE_TRY(examine_snapshot(scan, parent));
    pthread_mutex_lock(&node->backups->list_mutex);
    const int rc = append_snapshot(&node->backups->snapshots, s, scan->err);
    pthread_mutex_unlock(&node->backups->list_mutex);
    return rc;
}

/* Empties and removes READY_DIR, if it exists. */
static int publish_ready_snapshots(struct node *node, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&node->backups->snapshots_mutex);

    BASE_SCOPED(char, path, NODE_PATH_LEN_MAX, err);
    struct scan scan = {.node = node, .err = err};
    const int rc = visit_directory(&scan, node->dir, READY_DIR, publish_snapshot);
    free(scan.files);
    backupi_join_path(path, node->dir, READY_DIR);
    return rc == BASE_OK ? node_owner_fs_remove_tree(&node->owner_fs, path, err) : rc;
}

/* One table of a new snapshot. */
struct new_snapshot {
    const struct model_table *table;
    struct node_table_snapshot names;
};

static int stage_snapshot(const struct backupi_snapshot_origin *origin,
                          const struct new_snapshot *s, const char *scratch, struct base_err *err)
{
    BASE_SCOPED(char, path, NODE_PATH_LEN_MAX, err);
    struct stat st;
    if (lstat(backup_snapshot_get_path(origin->node, &s->names, path), &st) == 0)
        return base_err_set(err, BASE_E_EXISTS,
                            "Snapshot %s already exists for table %s.%s; choose another tag, or "
                            "remove it with clearsnapshot",
                            s->names.tag, s->names.keyspace, s->names.table);
    if (!path[0])
        return base_err_set(err, BASE_E_LIMIT, "the path of the data directory is too long");
    char name[ENTRY_NAME_SIZE];
    snprintf(name, sizeof name, "%.*s.%.*s-%s.%s", MODEL_SHORT_NAME_LEN_MAX, s->names.keyspace,
             STAGED_TABLE_LEN_MAX, s->names.table, s->names.table_id, s->names.tag);
    BASE_TRY(make_directory(origin->node, backupi_join_path(path, scratch, name), err));
    return backupi_snapshot_write_files(origin, s->table, path, err);
}

static int write_snapshots(const struct backupi_snapshot_origin *origin,
                           const struct new_snapshot *snapshots, size_t count,
                           struct base_err *warning, struct base_err *err)
{
    struct node *node = origin->node;
    BASE_SCOPED(char, scratch, NODE_PATH_LEN_MAX, err);
    BASE_SCOPED(char, ready, NODE_PATH_LEN_MAX, err);
    backupi_join_path(scratch, node->dir, SCRATCH_DIR);

    pthread_mutex_lock(&node->backups->snapshots_mutex);
    int rc = make_scratch(node, err);
    if (rc == BASE_OK)
        rc = publish_ready_snapshots(node, err); /* those that an earlier failure has left */
    for (size_t i = 0; rc == BASE_OK && i < count; i++)
        rc = stage_snapshot(origin, &snapshots[i], scratch, err);

    /* One rename commits the snapshots of all tables together. */
    if (rc == BASE_OK)
        rc = base_fs_sync_dir(node->fs, scratch, err);
    if (rc == BASE_OK)
        rc = base_fs_rename(node->fs, scratch, backupi_join_path(ready, node->dir, READY_DIR), err);
    if (rc == BASE_OK)
        rc = publish_ready_snapshots(node, err);
    else
        (void)!remove_scratch(node, NULL); /* otherwise the next snapshot or start does */
    pthread_mutex_unlock(&node->backups->snapshots_mutex);

    if (origin->expires_ms)
        backupi_schedule_sweep(node);
    if (rc == BASE_OK && lsm_snapshot_check_complete(origin->pinned, warning) != BASE_OK)
        base_logf(node->log, BASE_LOG_WARN, "a new snapshot may lack rows: %s",
                  base_err_text(warning));
    return rc;
}

static struct backupi_snapshot_origin make_origin(struct node *node, uint64_t ttl_ns)
{
    const int64_t now_ms = base_clock_wall(node->clock).us / 1000;
    return (struct backupi_snapshot_origin){.node = node,
                                            .created_ms = now_ms,
                                            .expires_ms =
                                                ttl_ns ? now_ms + (int64_t)(ttl_ns / 1000000) : 0};
}

/* Fixes the rows and the owned ranges of the snapshots. ddl_mutex makes them agree with the schema.
 * The caller calls unpin_tables() afterwards in any case. */
static int pin_tables(struct backupi_snapshot_origin *origin, const struct new_snapshot *snapshots,
                      size_t count, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&origin->node->ddl_mutex);

    struct node *node = origin->node;
    BASE_AUTO_FREE struct base_uuid *ids = calloc(count + 1, sizeof *ids);
    if (!ids)
        return base_err_no_memory(err, "take a snapshot");
    for (size_t i = 0; i < count; i++)
        ids[i] = snapshots[i].table->id;

    if (node->settings.is_cluster_member)
        BASE_TRY(node_ring_load(node, &origin->ring, err));
    return lsm_snapshot_open(node->store, ids, count, &origin->pinned, err);
}

static void unpin_tables(struct backupi_snapshot_origin *origin)
{
    lsm_snapshot_close(origin->pinned);
    ring_state_release(origin->ring);
}

int backup_snapshots_create(struct node *node, const struct backup_snapshot_request *request,
                            struct base_err *warning, struct base_err *err)
{
    if (!is_valid_tag(request->tag))
        return base_err_set(err, BASE_E_SYNTAX,
                            "invalid snapshot name: use 1 to %d bytes of text without a slash, "
                            "other than . and ..",
                            NODE_TAG_LEN_MAX);

    BASE_AUTO_FREE struct new_snapshot *snapshots =
        calloc(request->table_count + 1, sizeof *snapshots);
    if (!snapshots)
        return base_err_no_memory(err, "take a snapshot");

    int rc = BASE_OK;
    pthread_mutex_lock(&node->ddl_mutex);
    struct model_schema *schema = model_schema_acquire(node->schema);
    struct backupi_snapshot_origin origin = make_origin(node, request->ttl_ns);
    origin.schema = schema;
    origin.skips_memtables = request->skips_memtables;
    for (size_t i = 0; rc == BASE_OK && i < request->table_count; i++) {
        const struct model_table *table = model_schema_table_by_id(schema, request->table_ids[i]);
        if (table)
            snapshots[i] = (struct new_snapshot){table, name_snapshot(table, request->tag)};
        else
            rc = base_err_set(err, BASE_E_NOTFOUND, "a table has just been dropped; try again");
    }
    if (rc == BASE_OK)
        rc = pin_tables(&origin, snapshots, request->table_count, err);
    pthread_mutex_unlock(&node->ddl_mutex);

    if (rc == BASE_OK)
        rc = write_snapshots(&origin, snapshots, request->table_count, warning, err);

    unpin_tables(&origin);
    model_schema_release(schema);
    return rc;
}

/* Returns the names of a table's automatic snapshot. The number in the tag is the time, or the next
 * higher number that the table has not used. */
static struct node_table_snapshot name_auto_snapshot(const struct node *node,
                                                     const struct model_table *table,
                                                     bool is_dropped, int64_t ms)
{
    char tag[NODE_TAG_LEN_MAX + 1], path[NODE_PATH_LEN_MAX];
    for (struct stat st;; ms++) {
        snprintf(tag, sizeof tag, "%s-%lld-%.*s", is_dropped ? "dropped" : "truncated",
                 (long long)ms, BASE_SLICE_ARG(table->name));
        const struct node_table_snapshot s = name_snapshot(table, tag);
        if (lstat(backup_snapshot_get_path(node, &s, path), &st) != 0)
            return s;
    }
}

int backupi_snapshots_save_tables(struct node *node, const struct model_table *const *tables,
                                  size_t count, const struct model_schema *after,
                                  struct base_err *err)
{
    BASE_ASSERT_LOCKED(&node->ddl_mutex);

    BASE_SCOPED(char, path, NODE_PATH_LEN_MAX, err);
    struct base_err warning = {0};
    struct backupi_snapshot_origin origin = make_origin(node, node->settings.auto_snapshot_ttl_ns);
    BASE_AUTO_FREE struct new_snapshot *snapshots = calloc(count, sizeof *snapshots);
    if (!snapshots)
        return base_err_no_memory(err, NULL);

    origin.schema = node->schema;
    for (size_t i = 0; i < count; i++) {
        const bool is_dropped = !model_schema_table_by_id(after, tables[i]->id);
        snapshots[i] = (struct new_snapshot){
            tables[i], name_auto_snapshot(node, tables[i], is_dropped, origin.created_ms)};
    }

    int rc = pin_tables(&origin, snapshots, count, err);
    if (rc == BASE_OK)
        rc = write_snapshots(&origin, snapshots, count, &warning, err);
    for (size_t i = 0; rc == BASE_OK && i < count; i++)
        base_logf(node->log, BASE_LOG_INFO, "saved table %s.%s in the snapshot %s",
                  snapshots[i].names.keyspace, snapshots[i].names.table,
                  backup_snapshot_get_path(node, &snapshots[i].names, path));

    unpin_tables(&origin);
    return rc;
}

/* Removing. */

/* Removes the snapshot, and the directories above it that become empty. It creates nothing, so that
 * it works on a full disk. */
static int remove_snapshot(const struct node *node, const struct node_table_snapshot *s,
                           struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX], scratch[NODE_PATH_LEN_MAX];
    BASE_TRY(remove_scratch(node, err));
    BASE_TRY(base_fs_rename(node->fs, backup_snapshot_get_path(node, s, path),
                            backupi_join_path(scratch, node->dir, SCRATCH_DIR), err));
    BASE_TRY(base_fs_sync_dir(node->fs, get_path_prefix(node, s, PATH_LEVELS - 1, path), err));
    BASE_TRY(remove_scratch(node, err));
    for (size_t levels = PATH_LEVELS - 1; levels > 1; levels--)
        if (base_fs_rmdir(node->fs, get_path_prefix(node, s, levels, path), NULL) != BASE_OK)
            break;
    return BASE_OK;
}

int backup_snapshots_clear(struct node *node,
                           bool (*selects)(void *ctx, const struct node_table_snapshot *),
                           void *ctx, size_t *count, struct base_err *err)
{
    struct node_backups *b = node->backups;
    struct node_snapshot_list *list = &b->snapshots;
    uint64_t true_size_bytes;
    *count = 0;

    /* The list is traversed backwards, because a removal moves its last element. */
    pthread_mutex_lock(&b->snapshots_mutex);
    int rc = reload_list(node, &true_size_bytes, err);
    for (size_t i = list->count; rc == BASE_OK && i-- > 0;) {
        if (!selects(ctx, &list->items[i]) ||
            (rc = remove_snapshot(node, &list->items[i], err)) != BASE_OK)
            continue;

        ++*count;
        pthread_mutex_lock(&b->list_mutex);
        list->items[i] = list->items[--list->count];
        pthread_mutex_unlock(&b->list_mutex);
    }
    pthread_mutex_unlock(&b->snapshots_mutex);
    return rc;
}

static bool has_expired(void *now_ms, const struct node_table_snapshot *s)
{
    return s->expires_ms > 0 && s->expires_ms <= *(const int64_t *)now_ms;
}

bool backupi_snapshots_sweep(struct node *node)
{
    struct node_backups *b = node->backups;
    struct base_err err = {0};
    /* The store's clock shows 0 until the peers have confirmed the time. */
    int64_t now_ms = base_clock_wall(&node->store_clock).us / 1000;
    size_t ttl_count = 0, expired_count = 0, removed_count = 0;

    pthread_mutex_lock(&b->list_mutex);
    for (size_t i = 0; i < b->snapshots.count; i++) {
        ttl_count += b->snapshots.items[i].expires_ms != 0;
        expired_count += has_expired(&now_ms, &b->snapshots.items[i]);
    }
    pthread_mutex_unlock(&b->list_mutex);

    if (expired_count &&
        backup_snapshots_clear(node, has_expired, &now_ms, &removed_count, &err) != BASE_OK)
        base_logf(node->log, BASE_LOG_WARN, "cannot remove an expired snapshot: %s", err.text);
    if (removed_count)
        base_logf(node->log, BASE_LOG_INFO, "removed expired snapshots: %zu", removed_count);
    return ttl_count > 0;
}

void backupi_snapshots_recover(struct node *node)
{
    char root[NODE_PATH_LEN_MAX];
    struct base_err err = {0};
    struct stat st;
    uint64_t true_size_bytes;
    if (lstat(backupi_join_path(root, node->dir, DATA_DIR), &st) != 0)
        return;
    pthread_mutex_lock(&node->backups->snapshots_mutex);
    if (remove_scratch(node, &err) != BASE_OK || publish_ready_snapshots(node, &err) != BASE_OK)
        base_logf(node->log, BASE_LOG_WARN, "cannot finish an interrupted snapshot: %s", err.text);
    base_err_clear(&err);
    if (reload_list(node, &true_size_bytes, &err) != BASE_OK)
        base_logf(node->log, BASE_LOG_WARN, "cannot list the snapshots: %s", err.text);
    pthread_mutex_unlock(&node->backups->snapshots_mutex);
}
