/* Checkpoints (checkpoint.h).
 *
 * A checkpoint is first pending: a snapshot of the store and a copy of the catalog, both in memory.
 * Once written, it is only a directory, whose modification time is the start of its lease. It
 * therefore survives a change of the directory's owner, and a crash leaves nothing that the sweep
 * does not remove. A mark is pending in the same way, but has neither a snapshot nor files. */
#include "features/backup/local/checkpoint.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "base/assert_locked.h"
#include "base/fs.h"
#include "base/health/degraded.h"
#include "base/json.h"
#include "base/log.h"
#include "base/scoped.h"
#include "features/backup/local/shared.h"
#include "lsm/core/shipping.h"
#include "lsm/core/snapshot.h"
#include "lsm/fence.h"
#include "model/schema/schema.h"
#include "node/cluster/service.h"
#include "node/core/gains.h"
#include "replication/replication.h"
#include "ring/members.h"

#define HOLD_NS UINT64_C(1000000000) /* half of the default write timeout */
/* A leaky bucket limits the holds to one part in HOLD_SHARE of the time: each hold adds its length,
 * and takes HOLD_SHARE times as long to drain. A hold is refused while the bucket has more than
 * HOLD_BURST_NS, which leaves a backup enough attempts to find out that a node hangs. Backups are
 * asked to wait until it has HOLD_MARGIN_NS less, so that two can run at once. */
#define HOLD_SHARE 10
#define HOLD_BURST_NS (3 * HOLD_NS)
#define HOLD_MARGIN_NS (HOLD_NS / 4)
#define PENDING_NS UINT64_C(60000000000) /* after which a pending checkpoint is abandoned */
#define SHIPPING_LEASE_NS UINT64_C(3600000000000)

/* A pending checkpoint. node->backups->mutex protects it while it is in the list, and the thread
 * that takes it out owns it. Only one in the list can hold writes. */
struct backup_checkpoint {
    struct backup_checkpoint *next;
    char id[BACKUPI_CHECKPOINT_ID_LEN_MAX + 1];
    enum backup_checkpoint_kind kind;
    struct model_schema *schema;
    struct ring_state *ring;   /* NULL in a standalone store */
    struct lsm_log_cursor log; /* all records before it are included; only a mark has the check */
    struct lsm_snapshot *snapshot;
    struct base_buf catalog; /* from cat_export(), or for a mark from node_gains_load() */
    int64_t taken_us;        /* above all timestamps that the node had issued */
    uint64_t expires_ns;     /* monotonic */
    bool holds_writes;
};

/* Paths. */

/* Validates the ID and writes the checkpoint's path, leaving space for the names inside it. */
static int get_path(const struct node *node, const char *id, char path[NODE_PATH_LEN_MAX],
                    struct base_err *err)
{
    const size_t len =
        strspn(id, "-0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz");
    if (len == 0 || len > BACKUPI_CHECKPOINT_ID_LEN_MAX || id[len])
        return base_err_set(err, BASE_E_SYNTAX,
                            "invalid checkpoint ID: use 1 to %d letters, digits and hyphens",
                            BACKUPI_CHECKPOINT_ID_LEN_MAX);
    if (snprintf(path, NODE_PATH_LEN_MAX, "%s/" BACKUP_CHECKPOINTS_DIR "/%s", node->dir, id) >=
        NODE_PATH_LEN_MAX - 128)
        return base_err_set(err, BASE_E_LIMIT, "the path of the data directory is too long");
    return BASE_OK;
}

static int report_missing(const char *id, struct base_err *err)
{
    return base_err_set(err, BASE_E_NOTFOUND,
                        "checkpoint %s has expired or the node has restarted; repeat the backup",
                        id);
}

/* Pending checkpoints. The caller holds node->backups->mutex. */

static struct backup_checkpoint **find_pending(struct node *node, const char *id)
{
    BASE_ASSERT_LOCKED(&node->backups->mutex);

    struct backup_checkpoint **at = &node->backups->pending;
    while (*at && strcmp((*at)->id, id) != 0)
        at = &(*at)->next;
    return at;
}

/* Ends the checkpoint's hold, and returns whether writes were held until now. */
static bool resume_writes(struct node *node, struct backup_checkpoint *c)
{
    const bool was_held = c->holds_writes && lsm_resume_writes(node->store);
    if (c->holds_writes) {
        _Atomic uint64_t *drained_ns = &BACKUPI_LOCAL(node)->holds_drained_ns;
        const uint64_t began_ns = c->expires_ns - PENDING_NS,
                       held_ns = was_held ? base_clock_mono(node->clock).ns - began_ns : HOLD_NS;
        *drained_ns = (*drained_ns > began_ns ? *drained_ns : began_ns) + HOLD_SHARE * held_ns;
    }

    c->holds_writes = false;
    return was_held;
}

/* Removes *at from the list and returns it. *at may be NULL. */
static struct backup_checkpoint *take_pending(struct node *node, struct backup_checkpoint **at)
{
    struct backup_checkpoint *c = *at;
    if (c) {
        resume_writes(node, c);
        *at = c->next;
    }
    return c;
}

static void free_checkpoint(struct backup_checkpoint *c)
{
    if (!c)
        return;
    BASE_ASSERT(!c->holds_writes);
    lsm_snapshot_close(c->snapshot);
    base_buf_fini(&c->catalog);
    model_schema_release(c->schema);
    ring_state_release(c->ring);
    free(c);
}

/* Abandons the pending checkpoints that expire by `now_ns`, and returns whether any remain. */
static bool expire_pending(struct node *node, uint64_t now_ns)
{
    pthread_mutex_lock(&node->backups->mutex);
    for (struct backup_checkpoint **at = &node->backups->pending; *at;) {
        if ((*at)->expires_ns <= now_ns)
            free_checkpoint(take_pending(node, at));
        else
            at = &(*at)->next;
    }
    const bool has_more = node->backups->pending != NULL;
    pthread_mutex_unlock(&node->backups->mutex);
    return has_more;
}

void backup_checkpoints_abandon(struct node *node)
{
    if (!node->backups)
        return;
    expire_pending(node, UINT64_MAX);

    pthread_mutex_lock(&node->backups->snapshots_mutex);
    node->backups->has_released_store = true;
    pthread_mutex_unlock(&node->backups->snapshots_mutex);
}

/* The sweep, which periodically removes what has expired. */

struct directory_sweep {
    struct node *node;
    char root[NODE_PATH_LEN_MAX];
    size_t remaining;
};

static int sweep_directory(void *ctx, const char *name)
{
    struct directory_sweep *s = ctx;
    struct base_err err = {0};
    char path[NODE_PATH_LEN_MAX];
    struct stat st;
    if (lstat(backupi_join_path(path, s->root, name), &st) != 0)
        return 0;
    const int64_t age_s = base_clock_wall_s(node_real_clock()) - st.st_mtime;
    if (llabs(age_s) <= BACKUPI_CHECKPOINT_LEASE_S)
        s->remaining++;
    else if (node_owner_fs_remove_tree(&s->node->owner_fs, path, &err) != BASE_OK)
        base_logf(s->node->log, BASE_LOG_WARN, "remove an expired checkpoint: %s", err.text);
    return 0;
}

/* Removes the directories whose leases have expired, and returns the number of the others. */
static size_t sweep_directories(struct node *node)
{
    struct directory_sweep s = {.node = node};
    (void)!base_fs_list(node->fs, backupi_join_path(s.root, node->dir, BACKUP_CHECKPOINTS_DIR),
                        sweep_directory, &s, NULL); /* the directory need not exist */
    return s.remaining;
}

bool backupi_checkpoints_sweep(struct node *node)
{
    const bool has_pending = expire_pending(node, base_clock_mono(node->clock).ns);

    pthread_mutex_lock(&node->backups->snapshots_mutex);
    const bool is_shipping =
        !node->backups->has_released_store &&
        lsm_shipping_expire(node->store, SHIPPING_LEASE_NS / BACKUPI_SWEEP_PERIOD_NS);
    pthread_mutex_unlock(&node->backups->snapshots_mutex);

    return sweep_directories(node) > 0 || has_pending || is_shipping;
}

/* Beginning. */

static void hold_writes(void *ctx, struct repl *repl)
{
    (void)repl;
    lsm_hold_writes(((struct node *)ctx)->store, HOLD_NS);
}

static void get_degraded_states(void *states, struct repl *repl)
{
    struct base_degraded report;
    repl_get_degraded(repl, &report);
    *(uint64_t *)states = report.states;
}

/* Checks that this member may count towards the quorum of a backup. */
static int check_member(struct node *node, struct base_err *err)
{
    uint64_t states = 0;
    BASE_TRY(node_cluster_check_ready(node, err));
    BASE_TRY(node_run_on_loop(node, get_degraded_states, &states, err));

    if (base_degraded_has(states, BASE_DEGRADED_ROLLED_BACK))
        return base_err_set(err, BASE_E_CORRUPT,
                            "the node runs on an old copy of its data directory; start all members "
                            "and run `ringlet repair -full` on it");
    return BASE_OK;
}

uint64_t backup_get_hold_delay_ns(struct node *node)
{
    const uint64_t drained_ns = BACKUPI_LOCAL(node)->holds_drained_ns,
                   limit_ns = base_clock_mono(node->clock).ns +
                              HOLD_SHARE * (HOLD_BURST_NS - HOLD_MARGIN_NS);
    return drained_ns > limit_ns ? drained_ns - limit_ns : 0;
}

/* Checks that the checkpoint may be added, given the number of those that are written. */
static int admit(struct node *node, const struct backup_checkpoint *c, bool holds_writes,
                 size_t count, struct base_err *err)
{
    const uint64_t now_ns = base_clock_mono(node->clock).ns;
    if (*find_pending(node, c->id))
        return base_err_set(err, BASE_E_EXISTS, "checkpoint %s already exists", c->id);
    for (struct backup_checkpoint *other = node->backups->pending; other; other = other->next) {
        count++;
        if (now_ns > other->expires_ns - PENDING_NS + HOLD_NS)
            resume_writes(node, other);
        if (holds_writes && other->holds_writes)
            return base_err_set(err, BASE_E_BUSY, "another backup is beginning; try again");
    }

    if (holds_writes && backup_get_hold_delay_ns(node) > HOLD_SHARE * HOLD_MARGIN_NS)
        return base_err_set(
            err, BASE_E_BUSY,
            "backups may hold writes for only a tenth of the time; try again in ten seconds");
    if (count >= BACKUPI_CHECKPOINTS_MAX)
        return base_err_set(err, BASE_E_LIMIT,
                            "%zu backups are running, or were killed in the last %d minutes; wait, "
                            "or remove their directories from %s/" BACKUP_CHECKPOINTS_DIR,
                            count, BACKUPI_CHECKPOINT_LEASE_S / 60, node->dir);
    return BASE_OK;
}

/* A mark opens a snapshot too, because that shows whether every table is complete. */
static int pin_store(struct lsm_store *store, struct backup_checkpoint *c, struct base_err *err)
{
    c->log.position = lsm_get_log_end(store);
    BASE_TRY(lsm_snapshot_open(store, NULL, 0, &c->snapshot, err));
    BASE_TRY(lsm_snapshot_check_complete(c->snapshot, err));
    if (c->kind == BACKUP_CHECKPOINT_FILES)
        return BASE_OK;

    lsm_snapshot_close(c->snapshot);
    c->snapshot = NULL;
    return lsm_shipping_mark(store, &c->log, err);
}

/* Starts shipping if necessary, and loads the gains since its start. Earlier ones do not matter,
 * because a log continues only a later base. */
static int pin_gains(struct node *node, struct base_buf *gains, struct base_err *err)
{
    if (lsm_is_shipping(node->store))
        return node_gains_load(node->catalog, gains, err);
    BASE_TRY(cat_local_put(node->catalog, NODE_GAINS_KEY, BASE_SLICE_LIT(""), err));
    return lsm_shipping_start(node->store, err);
}

/* Pins the catalog and the store. ddl_mutex makes them agree. */
static int pin_state(struct node *node, struct backup_checkpoint *c, bool holds_writes,
                     struct base_err *err)
{
    BASE_ASSERT_LOCKED(&node->ddl_mutex);
    BASE_ASSERT_LOCKED(&node->backups->mutex);

    BASE_TRY(cat_schema_load(node->catalog, &c->schema, err));
    BASE_TRY(node_ring_load(node, &c->ring, err));
    BASE_TRY(c->kind == BACKUP_CHECKPOINT_FILES ? cat_export(node->catalog, &c->catalog, err)
                                                : pin_gains(node, &c->catalog, err));

    if (holds_writes && node->cluster)
        BASE_TRY(node_run_on_loop(node, hold_writes, node, err));
    else if (holds_writes)
        hold_writes(node, NULL);
    c->holds_writes = holds_writes;
    c->expires_ns = base_clock_mono(node->clock).ns + PENDING_NS;

    const int rc = pin_store(node->store, c, err);
    if (rc != BASE_OK)
        resume_writes(node, c);
    const int64_t last_us = atomic_load(&node->shared_state->last_us),
                  now_us = base_clock_wall(node_real_clock()).us;
    c->taken_us = now_us > last_us ? now_us : last_us + 1;
    return rc;
}

int backup_checkpoint_begin(struct node *node, const char *id, enum backup_checkpoint_kind kind,
                            bool holds_writes, uint64_t *epoch, struct base_err *err)
{
    struct node_backups *b = node->backups;
    char path[NODE_PATH_LEN_MAX];
    BASE_TRY(get_path(node, id, path, err));
    if (node->cluster)
        BASE_TRY(check_member(node, err));
    if (access(path, F_OK) == 0)
        return base_err_set(err, BASE_E_EXISTS, "checkpoint %s already exists", id);

    const size_t written_count = kind == BACKUP_CHECKPOINT_FILES ? sweep_directories(node) : 0;
    /* Other nodes may already be holding their writes, so a hold does not wait. */
    if ((holds_writes ? pthread_mutex_trylock(&node->ddl_mutex)
                      : pthread_mutex_lock(&node->ddl_mutex)) != 0)
        return base_err_set(err, BASE_E_BUSY, "a schema change is in progress; try again");

    struct backup_checkpoint *c = calloc(1, sizeof *c);
    if (!c) {
        pthread_mutex_unlock(&node->ddl_mutex);
        return base_err_no_memory(err, "begin a checkpoint");
    }
    snprintf(c->id, sizeof c->id, "%s", id);
    c->kind = kind;
    base_buf_init(&c->catalog, SIZE_MAX);

    *epoch = atomic_load(&node->schema_epoch);
    pthread_mutex_lock(&b->mutex);
    int rc = admit(node, c, holds_writes, written_count, err);
    if (rc == BASE_OK)
        rc = pin_state(node, c, holds_writes, err);
    if (rc == BASE_OK) {
        c->next = b->pending;
        b->pending = c;
    }
    pthread_mutex_unlock(&b->mutex);
    pthread_mutex_unlock(&node->ddl_mutex);

    if (rc == BASE_OK)
        backupi_schedule_sweep(node);
    else
        free_checkpoint(c);
    return rc;
}

int backup_checkpoint_resume(struct node *node, const char *id, struct base_err *err)
{
    pthread_mutex_lock(&node->backups->mutex);
    struct backup_checkpoint *c = *find_pending(node, id);
    const int rc = !c                       ? report_missing(id, err)
                   : resume_writes(node, c) ? BASE_OK
                                            : base_err_set(err, BASE_E_TIMEOUT,
                                                           "writes were no longer held; repeat the "
                                                           "checkpoint");
    pthread_mutex_unlock(&node->backups->mutex);
    return rc;
}

/* Writing. */

/* The files of a checkpoint, as they are added to its description. */
struct file_list {
    const char *dir;
    struct base_json_writer *json;
    struct base_err *err;
};

/* A file that never changes gets its modification time as a tag. Its name alone does not identify
 * its contents, because copies of a data directory assign the same SSTable IDs. */
static int list_file(const struct file_list *list, const char *name)
{
    char path[NODE_PATH_LEN_MAX], tag[40];
    struct stat st;
    if (lstat(backupi_join_path(path, list->dir, name), &st) != 0)
        return base_err_set(list->err, base_err_from_errno(errno), "cannot examine %s", path);
    base_json_open_object(list->json, NULL);
    base_json_str(list->json, "path", name);
    base_json_u64(list->json, "size", (uint64_t)st.st_size);
    if (strncmp(name, "store/sst/", strlen("store/sst/")) == 0) {
        snprintf(tag, sizeof tag, "%llx%08lx", (unsigned long long)st.st_mtim.tv_sec,
                 (unsigned long)st.st_mtim.tv_nsec);
        base_json_str(list->json, "tag", tag);
    }
    base_json_close_object(list->json);
    return BASE_OK;
}

static int list_store_file(void *list, const char *name)
{
    char path[NODE_PATH_LEN_MAX];
    return list_file(list, backupi_join_path(path, "store", name));
}

/* Writes the members of the description that do not concern files. */
static int describe_state(const struct node *node, const struct backup_checkpoint *c,
                          struct base_json_writer *json)
{
    char host_id[37];
    uint8_t check[8];
    base_uuid_print(node->identity.host_id, host_id);
    base_put_be64(check, c->log.check);

    base_json_str(json, "cluster_name", node->identity.cluster_name);
    base_json_str(json, "host_id", host_id);
    base_json_i64(json, "taken_us", c->taken_us);
    base_json_u64(json, "epoch", c->schema->epoch);
    base_json_u64(json, "members", c->ring ? c->ring->member_count : 1);
    base_json_u64(json, "log_position", c->log.position);
    base_json_hex(json, "log_check", base_slice(check, sizeof check));
    if (c->kind == BACKUP_CHECKPOINT_MARK)
        base_json_hex(json, "gains", base_buf_view(&c->catalog));

    BASE_AUTO_BUF(bytes, SIZE_MAX);
    int rc = model_schema_encode(c->schema, &bytes);
    base_json_hex(json, "schema", base_buf_view(&bytes));
    base_buf_reset(&bytes);
    if (rc == BASE_OK && c->ring && (rc = ring_state_encode(c->ring, &bytes)) == BASE_OK)
        base_json_hex(json, "ring", base_buf_view(&bytes));
    return rc;
}

static int write_catalog(const struct backup_checkpoint *c, const char *dir, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    struct cat_catalog *catalog;
    BASE_TRY(cat_open_lmdb(backupi_join_path(path, dir, "catalog"), &catalog, err));
    int rc = cat_import(catalog, base_buf_view(&c->catalog), err);
    if (rc == BASE_OK)
        rc = cat_local_put_i64(catalog, NODE_TIMESTAMP_FLOOR_KEY, c->taken_us, err);
    if (rc == BASE_OK)
        rc = cat_local_put_i64(catalog, BACKUP_FOLLOWING_KEY, 0, err);
    cat_close(catalog);
    return rc;
}

static int write_directory(struct node *node, const struct backup_checkpoint *c, const char *dir,
                           struct base_json_writer *json, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    BASE_TRY(
        base_fs_mkdir(node->fs, backupi_join_path(path, node->dir, BACKUP_CHECKPOINTS_DIR), err));
    BASE_TRY(base_fs_mkdir(node->fs, dir, err));
    BASE_TRY(base_fs_mkdir(node->fs, backupi_join_path(path, dir, "store"), err));

    BASE_TRY(write_catalog(c, dir, err));

    base_json_str(json, "directory", dir);
    base_json_open_array(json, "files");
    struct file_list list = {dir, json, err};
    const struct lsm_snapshot_target target = {.dir = path, .visit = list_store_file, .ctx = &list};
    BASE_TRY(lsm_snapshot_save_store(c->snapshot, &target, err));
    BASE_TRY(list_file(&list, "catalog/data.mdb"));
    BASE_TRY(backupi_create_lock_file(node->fs, dir, err));
    BASE_TRY(list_file(&list, "LOCK"));

    base_json_close_array(json);
    return BASE_OK;
}

int backup_checkpoint_write(struct node *node, const char *id, struct base_json_writer *json,
                            struct base_err *err)
{
    BASE_SCOPED(char, dir, NODE_PATH_LEN_MAX, err);
    BASE_TRY(get_path(node, id, dir, err));
    pthread_mutex_lock(&node->backups->mutex);
    struct backup_checkpoint *c = take_pending(node, find_pending(node, id));
    pthread_mutex_unlock(&node->backups->mutex);
    if (!c)
        return report_missing(id, err);

    base_json_open_object(json, NULL);
    int rc = base_err_explain(err, describe_state(node, c, json), "describe the checkpoint");
    if (rc == BASE_OK && c->kind == BACKUP_CHECKPOINT_FILES)
        rc = write_directory(node, c, dir, json, err);
    if (rc == BASE_OK)
        base_json_close_object(json);

    free_checkpoint(c);
    if (rc != BASE_OK)
        (void)!node_owner_fs_remove_tree(&node->owner_fs, dir,
                                         NULL); /* otherwise its lease expires */
    backupi_schedule_sweep(node);
    return rc;
}

/* Reading. */

int backup_checkpoint_read(struct node *node, const char *id, const char *name, uint64_t offset,
                           size_t len, struct base_buf *out, struct base_err *err)
{
    char dir[NODE_PATH_LEN_MAX], path[NODE_PATH_LEN_MAX];
    int fd, rc;
    BASE_TRY(get_path(node, id, dir, err));
    if (!name[0] || name[0] == '/' || strlen(name) > 100 || strstr(name, ".."))
        return base_err_set(err, BASE_E_SYNTAX, "invalid path of a file in a checkpoint");

    if (base_buf_reserve(out, len) != BASE_OK)
        return base_err_no_memory(err, "read a checkpoint");
    if ((rc = node_open_file(backupi_join_path(path, dir, name), O_RDONLY, &fd, err)) != BASE_OK)
        return rc == BASE_E_NOTFOUND && access(dir, F_OK) != 0 ? report_missing(id, err) : rc;

    for (ssize_t n; len > 0 && (n = pread(fd, out->data + out->len, len, (off_t)offset)) != 0;) {
        if (n < 0) {
            rc = base_err_errno(err, "read", path);
            break;
        }
        out->len += (size_t)n;
        offset += (size_t)n;
        len -= (size_t)n;
    }
    close(fd);
    return rc;
}

int backup_checkpoint_read_log(struct node *node, uint64_t position, uint64_t check, uint64_t upto,
                               uint64_t needed, bool knows_gains, struct base_buf *out,
                               struct base_err *err)
{
    struct lsm_log_cursor cursor = {position, check};
    BASE_TRY(node_cluster_check_ready(node, err));

    /* A follower of release 0.7.0 ignores gains, and would assume that the base and the log have
     * all rows of a gained range. Ending the log makes it take a new base. */
    if (!knows_gains && (node_gains_load(node->catalog, out, NULL) != BASE_OK || out->len > 0)) {
        base_buf_reset(out);
        return lsm_shipping_stop(node->store, err);
    }

    const int rc = lsm_shipping_read(node->store, &cursor, upto, needed, out, err);
    if (rc == BASE_E_STALE || rc == BASE_E_LIMIT) {
        base_buf_reset(out);
        base_err_clear(err);
        return BASE_OK;
    }
    BASE_TRY(rc);

    base_buf_add_le64(out, cursor.position);
    base_buf_add_le64(out, cursor.check);
    return base_err_explain(err, base_buf_end(out), "read the commit log");
}

/* Renewing and ending. */

int backup_checkpoint_renew(struct node *node, const char *id, struct base_err *err)
{
    char dir[NODE_PATH_LEN_MAX];
    BASE_TRY(get_path(node, id, dir, err));
    if (utimensat(AT_FDCWD, dir, NULL, AT_SYMLINK_NOFOLLOW) == 0)
        return BASE_OK;
    return errno == ENOENT ? report_missing(id, err)
                           : base_err_set(err, base_err_from_errno(errno),
                                          "cannot set the modification time of %s", dir);
}

int backup_checkpoint_end(struct node *node, const char *id, struct base_err *err)
{
    char dir[NODE_PATH_LEN_MAX];
    BASE_TRY(get_path(node, id, dir, err));
    pthread_mutex_lock(&node->backups->mutex);
    free_checkpoint(take_pending(node, find_pending(node, id)));
    pthread_mutex_unlock(&node->backups->mutex);
    return node_owner_fs_remove_tree(&node->owner_fs, dir, err);
}

int backup_set_last_backup_s(struct node *node, int64_t time_s, struct base_err *err)
{
    BASE_TRY(cat_local_put_i64(node->catalog, BACKUPI_LAST_BACKUP_KEY, time_s, err));
    atomic_store(&node->backups->last_backup_s, time_s);
    return BASE_OK;
}

int64_t backup_get_last_backup_s(struct node *node)
{
    return node->backups ? atomic_load(&node->backups->last_backup_s) : 0;
}
