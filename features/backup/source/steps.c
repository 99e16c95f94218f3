/* `ringlet backup create`: takes checkpoints of one instant on all nodes, and copies them
 * (docs/design/backups.md). A checkpoint has the ID of its backup. The marks of a follower are
 * taken by the same steps, which README.md lists. */
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/c_locale.h"
#include "base/clock.h"
#include "base/json.h"
#include "features/backup/local/checkpoint.h"
#include "features/backup/source/source_private.h"
#include "features/backup/target/target.h"
#include "model/schema/schema.h"
#include "node/os/testing.h"

#define MILLISECOND_NS UINT64_C(1000000)
#define RENEW_NS (60000 * MILLISECOND_NS)
enum {
    ATTEMPTS_MAX = 10,
    BUSY_COUNT_MAX = 5, /* a follower leaves out a node that is busy or behind this often */
    BACKOFF_FIRST_MS = 50,
    BACKOFF_MAX_MS = 4000,
    HOLD_TIMEOUT_MS = 900, /* less than the time for which the other nodes hold their writes */
    HOLD_TIMEOUTS_MAX = 3, /* a node that is too slow this often is left out */
    HOLD_DELAY_MAX_MS = 15000,
    PROBE_TIMEOUT_MS = 5000,
    FLUSH_TIMEOUT_MS = 60 * 1000,
    WRITE_TIMEOUT_MS = 300 * 1000, /* half of a checkpoint's lease */
};

/* Returns the number of members that are not left out. */
static size_t count_present(const struct backup_source *s)
{
    size_t count = 0;
    for (size_t i = 0; i < s->member_count; i++)
        count += !s->members[i].is_left_out;
    return count;
}

static int run_step(struct backup_source *s, const char *step, const char *flag,
                    uint32_t timeout_ms, struct base_err *err)
{
    const struct backupi_command command = {
        .name = "checkpoint",
        .args = {step, s->backup->id, flag},
        .timeout_ms = s->takes_marks && timeout_ms > BACKUPI_MARK_TIMEOUT_MS
                          ? BACKUPI_MARK_TIMEOUT_MS
                          : timeout_ms};
    return backupi_source_run(s, &command, err);
}

/* Taking the checkpoints. */

/* Leaves out the members that do not respond promptly, before they can make others hold their
 * writes in vain. Ending the checkpoint serves as the probe: it opens the connection, tests the
 * credential, and cleans up after a failed attempt. */
static int probe_members(struct backup_source *s, struct base_err *err)
{
    BASE_TRY(run_step(s, "end", NULL, PROBE_TIMEOUT_MS, err));
    if (s->is_followed && backupi_source_authenticate(s))
        BASE_TRY(run_step(s, "end", NULL, PROBE_TIMEOUT_MS, err));

    for (size_t i = 0; i < s->member_count; i++) {
        struct backup_member *m = &s->members[i];
        if (m->is_left_out)
            continue;
        if (m->rc == BASE_E_READONLY)
            base_err_set(&m->err, m->rc,
                         "this user may not write to it; run the command as the user who owns it");
        else if (m->rc == BASE_OK && m->timeout_count >= HOLD_TIMEOUTS_MAX)
            m->rc = base_err_set(&m->err, BASE_E_TIMEOUT,
                                 "it took over %d ms to begin a checkpoint, %d times",
                                 HOLD_TIMEOUT_MS, HOLD_TIMEOUTS_MAX);
        else if (m->rc == BASE_OK && s->is_followed && m->busy_count >= BUSY_COUNT_MAX)
            m->rc = base_err_set(&m->err, BASE_E_BUSY,
                                 "it has not yet applied a change of the schema or the members, or "
                                 "other backups keep holding its writes");
        m->is_left_out = m->rc != BASE_OK;
    }
    return BASE_OK;
}

/* Leaves out the members whose step has failed permanently. Returns BUSY if another attempt is
 * worth making. NOTFOUND, UNKNOWN and CLOSED mean that a node restarted, or a directory changed
 * owner. */
static int check_step(struct backup_source *s, bool retries_timeouts, struct base_err *err)
{
    int rc = BASE_OK;
    for (size_t i = 0; i < s->member_count; i++) {
        struct backup_member *m = &s->members[i];
        if (m->is_left_out || m->rc == BASE_OK)
            continue;
        if (m->rc == BASE_E_BUSY || m->rc == BASE_E_NOTFOUND || m->rc == BASE_E_UNKNOWN ||
            m->rc == BASE_E_CLOSED || (m->rc == BASE_E_TIMEOUT && retries_timeouts))
            rc = base_err_set(err, BASE_E_BUSY, "%s: %s", m->name, m->err.text);
        else
            m->is_left_out = true;
    }
    return rc;
}

/* Returns a number in the member's last response, or 0 if it has none or is left out. */
static uint64_t get_number(const struct backup_member *m, const char *key)
{
    return m->is_left_out ? 0 : base_json_get_u64(base_buf_view(&m->response), key, 0);
}

/* Waits until all probed members would accept a hold. Each limits the share of the time for which
 * it holds writes, and an attempt that one refuses would still count against the others' limits. */
static int wait_for_hold_limits(struct backup_source *s, struct base_err *err)
{
    uint64_t delay_ms = 0;
    for (size_t i = 0; i < s->member_count; i++) {
        const uint64_t ms = get_number(&s->members[i], "hold_delay_ms");
        delay_ms = ms > delay_ms && ms <= HOLD_DELAY_MAX_MS ? ms : delay_ms;
    }
    return backup_sleep(delay_ms * MILLISECOND_NS, s->check_cancelled, err);
}

/* Sets the outcome of the members whose checkpoints lack a change of the metadata to BUSY. */
static void compare_epochs(struct backup_source *s)
{
    const struct backup_member *newest = s->members;
    for (const struct backup_member *m = s->members; m < s->members + s->member_count; m++)
        newest = get_number(m, "epoch") > get_number(newest, "epoch") ? m : newest;

    for (struct backup_member *m = s->members; m < s->members + s->member_count; m++)
        if (!m->is_left_out && m->rc == BASE_OK &&
            get_number(m, "epoch") < get_number(newest, "epoch"))
            m->rc = base_err_set(&m->err, BASE_E_BUSY, "it and %s have different metadata epochs",
                                 newest->name);
}

/* Runs a step of the database file, if there is one. Returns BUSY if it has missed the instant. */
static int run_file_step(struct backup_source *s, enum backup_database_step step, const char *path,
                         struct base_err *err)
{
    struct backup_database *d = s->database;
    if (!d || d->rc != BASE_OK)
        return BASE_OK;

    const int rc = d->run_step(d, step, path, &d->err);
    if (rc != BASE_OK)
        (void)d->run_step(d, BACKUP_DATABASE_SAVE, NULL, NULL);
    if (rc == BASE_E_STALE)
        return base_err_set(err, BASE_E_BUSY, "%s", d->err.text);
    d->rc = rc;
    return BASE_OK;
}

/* Adds the database file to the checkpoint's directory, with which it is read and removed. */
static int add_database(struct backup_source *s, struct base_err *err)
{
    struct backup_node *node = s->backup->nodes;
    char path[2 * PATH_MAX];
    struct stat st;
    snprintf(path, sizeof path, "%s/" BACKUP_CHECKPOINTS_DIR "/%s/" BACKUP_DATABASE_PATH,
             node->name, s->backup->id);
    BASE_TRY(run_file_step(s, BACKUP_DATABASE_SAVE, path, err));
    if (s->database->rc != BASE_OK)
        return BASE_OK;
    if (stat(path, &st) != 0)
        return base_err_errno(err, "examine", path);

    struct backup_file *files =
        base_arena_alloc(&s->backup->arena, (node->file_count + 1) * sizeof *files);
    if (!files)
        return base_err_no_memory(err, NULL);
    node->files = memcpy(files, node->files, node->file_count * sizeof *files);
    files[node->file_count++] = (struct backup_file){
        BACKUP_DATABASE_PATH, .size_bytes = (uint64_t)st.st_size, .mode = st.st_mode & 0777};
    return BASE_OK;
}

/* Makes one attempt, and returns BUSY if another may succeed. Writes may then still be held. */
static int try_checkpoints(struct backup_source *s, struct base_err *err)
{
    BASE_ASSERT(s->backup->node_count == 0);
    const bool holds = count_present(s) > 1; /* one node's checkpoint is of one instant anyway */
    if (holds)
        BASE_TRY(wait_for_hold_limits(s, err));

    BASE_TRY(run_file_step(s, BACKUP_DATABASE_BEGIN, NULL, err));
    const uint64_t began_ns = base_clock_mono(node_real_clock()).ns;
    int rc = run_step(s, s->takes_marks ? "mark" : "begin", holds ? "--hold" : NULL,
                      holds ? HOLD_TIMEOUT_MS : WRITE_TIMEOUT_MS, err);
    const int64_t end_us = base_clock_wall(node_real_clock()).us,
                  duration_us = (int64_t)(base_clock_mono(node_real_clock()).ns - began_ns) / 1000;

    compare_epochs(s);
    for (size_t i = 0; i < s->member_count; i++) {
        struct backup_member *m = &s->members[i];
        m->timeout_count += m->rc == BASE_E_TIMEOUT;
        m->busy_count += m->rc == BASE_E_BUSY;
        m->has_begun = m->has_begun || !m->is_left_out;
    }
    BASE_TRY(rc);

    BASE_TRY(run_file_step(s, BACKUP_DATABASE_END, NULL, err));
    BASE_TRY(check_step(s, holds, err));
    if (holds) {
        BASE_TRY(run_step(s, "resume", NULL, PROBE_TIMEOUT_MS, err));
        BASE_TRY(check_step(s, true, err));
    }

    s->renewed_ns = base_clock_mono(node_real_clock()).ns;
    BASE_TRY(run_step(s, "write", NULL, WRITE_TIMEOUT_MS, err));
    BASE_TRY(check_step(s, false, err));

    for (size_t i = 0; rc == BASE_OK && i < s->member_count; i++) {
        const struct backup_member *m = &s->members[i];
        if (!m->is_left_out)
            rc = backup_add_node(s->backup, m->name, base_buf_view(&m->response), err);
    }
    backup_set_time(s->backup, end_us, duration_us);
    if (rc == BASE_OK && s->database && s->backup->node_count)
        rc = add_database(s, err);
    return rc == BASE_E_STALE ? BASE_E_BUSY : rc;
}

/* Replaces s->backup with one that has a new ID. */
static int begin_backup(struct backup_source *s, struct backup_objects *dest, struct base_err *err)
{
    backup_free(s->backup);
    BASE_TRY(backup_new(dest, s->session ? s->members[0].name : s->location->url, &s->backup, err));
    s->backup->is_followed = s->is_followed;
    return BASE_OK;
}

/* Sets s->backup to the descriptions of the checkpoints or marks, and retries with a backoff. For
 * marks, `dest` is NULL. Checkpoints must be ended by the caller, also after a failure. */
static int take_checkpoints(struct backup_source *s, struct backup_objects *dest,
                            struct base_err *err)
{
    BASE_ASSERT(s->takes_marks == !dest);
    BASE_TRY(begin_backup(s, dest, err));
    BASE_TRY(probe_members(s, err));

    /* Flushing only makes the next backup smaller, so its failures do not matter. */
    if (!s->takes_marks) {
        BASE_TRY(run_step(s, "flush", NULL, FLUSH_TIMEOUT_MS, err));
        BASE_TRY(probe_members(s, err));
    }

    uint64_t backoff_ms = BACKOFF_FIRST_MS;
    int rc;
    for (int attempt = 1; (rc = try_checkpoints(s, err)) == BASE_E_BUSY; attempt++) {
        BASE_TRY(probe_members(s, err));
        if (attempt == ATTEMPTS_MAX)
            return base_err_wrap(err, rc, "take checkpoints (%d attempts)", attempt);
        BASE_TRY(backup_sleep(backoff_ms * MILLISECOND_NS, s->check_cancelled, err));
        BASE_TRY(begin_backup(s, dest, err));
        if (!s->takes_marks)
            backoff_ms = 2 * backoff_ms < BACKOFF_MAX_MS ? 2 * backoff_ms : BACKOFF_MAX_MS;
    }

    if (rc == BASE_OK && count_present(s) == 0)
        rc = base_err_set(
            err, s->members[0].rc == BASE_E_UNAUTHORIZED ? BASE_E_UNAUTHORIZED : BASE_E_UNAVAILABLE,
            "cannot back up %s: %s", s->members[0].name, s->members[0].err.text);
    return rc;
}

int backupi_source_mark(struct backup_source *s, struct base_err *err)
{
    s->takes_marks = true;
    return take_checkpoints(s, NULL, err);
}

/* Reporting and ending. */

static void warn_of_member(struct backup_source *s, const struct backup_member *m)
{
    char text[2 * BASE_ERR_TEXT_SIZE];
    base_format(text, sizeof text, "%s is not in the backup: %s", m->name, m->err.text);
    s->warn(s->ctx, text);
}

void backupi_source_record(struct backup_source *s, int64_t taken_us, unsigned interval_s)
{
    char seconds[24], interval[16];
    snprintf(interval, sizeof interval, "%u", interval_s);
    snprintf(seconds, sizeof seconds, "%lld", (long long)(taken_us / 1000000));

    /* Before the first base, all members are left out, but must still learn of the follower. */
    const struct backupi_command record = {
        .name = "checkpoint",
        .args = {"record", seconds, interval_s ? interval : NULL},
        .timeout_ms = s->takes_marks ? BACKUPI_MARK_TIMEOUT_MS : 2 * PROBE_TIMEOUT_MS,
        .ignores_cancellation = true,
        .is_for_left_out = count_present(s) == 0};
    (void)!backupi_source_run(s, &record, NULL);
}

static void end_checkpoints(struct backup_source *s, bool is_backed_up)
{
    const struct backupi_command end = {.name = "checkpoint",
                                        .args = {"end", s->backup->id},
                                        .timeout_ms = 2 * PROBE_TIMEOUT_MS,
                                        .ignores_cancellation = true};
    /* A member that was left out because of a corrupt file or a full disk still responds. Its
     * checkpoint would pin disk space and count toward its limit until the lease ends. */
    const struct backupi_command discard = {.name = "checkpoint",
                                            .args = {"end", s->backup->id},
                                            .timeout_ms = PROBE_TIMEOUT_MS,
                                            .ignores_cancellation = true,
                                            .is_for_left_out = true};

    char text[2 * BASE_ERR_TEXT_SIZE];

    /* A partial backup does not count, and neither does a base that is older than the points. */
    if (is_backed_up && !s->backup->complete_id && !s->has_point)
        backupi_source_record(s, s->backup->taken_us, 0);
    if (backupi_source_run(s, &end, NULL) != BASE_OK ||
        backupi_source_run(s, &discard, NULL) != BASE_OK)
        return;

    for (size_t i = 0; is_backed_up && i < s->member_count; i++) {
        const struct backup_member *m = &s->members[i];
        if (m->is_left_out || m->rc == BASE_OK)
            continue;
        snprintf(text, sizeof text, "%.100s may keep its checkpoint for ten more minutes: %s",
                 m->name, m->err.text);
        s->warn(s->ctx, text);
    }
}

/* Copying. */

/* A failure needs no handling here, because reading from that node will fail too. */
static void renew_checkpoints(void *ctx)
{
    struct backup_source *s = ctx;
    if (base_clock_mono(node_real_clock()).ns - s->renewed_ns < RENEW_NS)
        return;
    s->renewed_ns = base_clock_mono(node_real_clock()).ns;
    (void)run_step(s, "renew", NULL, PROBE_TIMEOUT_MS, NULL);
}

static void drop_member(void *ctx, const struct backup_node *node, const struct base_err *cause)
{
    struct backup_source *s = ctx;
    struct backup_member *m = backupi_source_find(s, node->name);
    m->is_left_out = true;
    base_err_copy(&m->err, cause);
    warn_of_member(s, m);
}

static int check_backup(void *ctx, struct backup_objects *dest, struct base_err *err)
{
    struct backup_source *s = ctx;
    struct base_err cause = {0};
    s->begin_phase("checking", 0);
    const int rc = s->check(dest, s->backup, s->meter, &cause);
    BASE_TRY(s->check_cancelled(err));

    if (rc != BASE_OK) {
        base_err_set(&cause, rc, "cannot %s", cause.text);
        s->warn(s->ctx, cause.text);
    }
    return BASE_OK;
}

int backup_source_save(struct backup_source *s, struct backup_objects *dest,
                       struct backup_lock *lock, bool is_full, struct base_err *err)
{
    BASE_ASSERT(s->member_count > 0);
    s->copy = (struct backup_copy){.read = backupi_source_read,
                                   .tick = renew_checkpoints,
                                   .drop = drop_member,
                                   .check = s->check ? check_backup : NULL,
                                   .ctx = s,
                                   .meter = s->meter,
                                   .complete_id = s->has_point ? NULL : s->complete_id,
                                   .is_full = is_full,
                                   .is_urgent = s->is_urgent};

    int rc = take_checkpoints(s, dest, err);
    if (rc == BASE_OK) {
        for (size_t i = 0; i < s->member_count; i++)
            if (s->members[i].is_left_out)
                warn_of_member(s, &s->members[i]);
        if (s->session)
            backup_warn_of_uncommitted(s->dir, s->backup, s->warn, s->ctx);
        node_pause_point("backup-checkpointed");
        s->begin_phase("copying", 0);
        rc = backup_write(dest, lock, s->backup, &s->copy, err);
    }

    if (rc == BASE_OK) /* the backup exists, so only the warnings matter */
        (void)!backup_check_coverage(s->backup, s->warn, s->ctx, NULL);
    for (size_t i = 0; rc == BASE_OK && i < s->backup->schema->table_count; i++)
        backup_warn_if_incomplete(s->backup->schema->tables_by_id[i], s->warn, s->ctx);

    if (s->backup)
        end_checkpoints(s, rc == BASE_OK);
    return rc;
}
