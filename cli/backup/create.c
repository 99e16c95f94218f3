/* `ringlet backup create`: takes checkpoints of one instant on all nodes, and copies them
 * (docs/decisions/0065). A checkpoint has the ID of its backup. */
#include <stdio.h>

#include "backup/local/copy.h"
#include "backup/repository/write.h"
#include "cli/backup/source.h"
#include "cli/core/wait.h"

#define MILLISECOND_NS UINT64_C(1000000)
#define RENEW_NS (60000 * MILLISECOND_NS)
enum {
    ATTEMPTS_MAX = 10,
    BACKOFF_FIRST_MS = 50,
    BACKOFF_MAX_MS = 4000,
    HOLD_TIMEOUT_MS = 900, /* less than the time for which the other nodes hold their writes */
    HOLD_TIMEOUTS_MAX = 3, /* a node that is too slow this often is left out */
    PROBE_TIMEOUT_MS = 5000,
    FLUSH_TIMEOUT_MS = 60 * 1000,
    WRITE_TIMEOUT_MS = 300 * 1000, /* half of a checkpoint's lease */
};

struct job {
    const struct cli_store *store;
    struct cli_source *source;
    struct backup_objects *dest;
    struct cli_member *members;
    size_t member_count;
    struct backup_set *backup;
    uint64_t renewed_ns;
    struct base_json_writer *warnings; /* an open array */
};

static size_t count_present(const struct job *job)
{
    size_t count = 0;
    for (size_t i = 0; i < job->member_count; i++)
        count += !job->members[i].is_left_out;
    return count;
}

static int run_step(struct job *job, const char *step, const char *flag, uint32_t timeout_ms,
                    struct base_err *err)
{
    const struct cli_source_command command = {
        .name = "checkpoint", .args = {step, job->backup->id, flag}, .timeout_ms = timeout_ms};
    return cli_source_run(job->source, &command, err);
}

/* Taking the checkpoints. */

/* Leaves out the members that do not respond promptly, before they can make others hold their
 * writes in vain. Ending the checkpoint serves as the probe: it opens the connection, tests the
 * credential and the release, and cleans up after a failed attempt. */
static int probe_members(struct job *job, struct base_err *err)
{
    BASE_TRY(run_step(job, "end", NULL, PROBE_TIMEOUT_MS, err));
    for (size_t i = 0; i < job->member_count; i++) {
        struct cli_member *m = &job->members[i];
        if (m->is_left_out)
            continue;
        if (m->rc == BASE_E_NOTFOUND)
            base_err_set(&m->err, BASE_E_VERSION, "it runs a release without backups; upgrade it");
        else if (m->rc == BASE_E_READONLY)
            base_err_set(&m->err, m->rc,
                         "this user may not write to it; run the command as the user who owns it");
        else if (m->rc == BASE_OK && m->timeout_count >= HOLD_TIMEOUTS_MAX)
            m->rc = base_err_set(&m->err, BASE_E_TIMEOUT,
                                 "it took over %d ms to begin a checkpoint, %d times",
                                 HOLD_TIMEOUT_MS, HOLD_TIMEOUTS_MAX);
        m->is_left_out = m->rc != BASE_OK;
    }
    return BASE_OK;
}

/* Leaves out the members whose step has failed permanently. Returns BUSY if another attempt is
 * worth making. NOTFOUND, UNKNOWN and CLOSED mean that a node restarted, or a directory changed
 * owner. */
static int check_step(struct job *job, bool retries_timeouts, struct base_err *err)
{
    int rc = BASE_OK;
    for (size_t i = 0; i < job->member_count; i++) {
        struct cli_member *m = &job->members[i];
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

static int check_epochs(const struct job *job, struct base_err *err)
{
    const struct cli_member *first = NULL;
    for (size_t i = 0; i < job->member_count; i++) {
        const struct cli_member *m = &job->members[i];
        if (m->is_left_out)
            continue;
        first = first ? first : m;
        if (!base_slice_equal(base_json_member(base_buf_view(&m->response), "epoch"),
                              base_json_member(base_buf_view(&first->response), "epoch")))
            return base_err_set(err, BASE_E_BUSY, "%s and %s have different metadata epochs",
                                first->name, m->name);
    }
    return BASE_OK;
}

/* Makes one attempt, and returns BUSY if another may succeed. Writes may then still be held. */
static int try_checkpoints(struct job *job, struct base_err *err)
{
    const bool holds = count_present(job) > 1;
    int rc = holds ? run_step(job, "begin", "--hold", HOLD_TIMEOUT_MS, err)
                   : run_step(job, "begin", NULL, WRITE_TIMEOUT_MS, err);
    for (size_t i = 0; i < job->member_count; i++) {
        struct cli_member *m = &job->members[i];
        m->timeout_count += m->rc == BASE_E_TIMEOUT;
        m->has_begun = m->has_begun || !m->is_left_out;
    }
    if (rc == BASE_OK && (rc = check_step(job, holds, err)) == BASE_OK)
        rc = check_epochs(job, err);
    if (rc == BASE_OK && holds &&
        (rc = run_step(job, "resume", NULL, PROBE_TIMEOUT_MS, err)) == BASE_OK)
        rc = check_step(job, true, err);
    job->renewed_ns = cli_now_ns();
    if (rc == BASE_OK && (rc = run_step(job, "write", NULL, WRITE_TIMEOUT_MS, err)) == BASE_OK)
        rc = check_step(job, false, err);
    for (size_t i = 0; rc == BASE_OK && i < job->member_count; i++) {
        const struct cli_member *m = &job->members[i];
        if (!m->is_left_out)
            rc = backup_add_node(job->backup, m->name, base_buf_view(&m->response), err);
    }
    return rc == BASE_E_STALE ? BASE_E_BUSY : rc;
}

/* Replaces job->backup with one that has a new ID. */
static int begin_backup(struct job *job, struct base_err *err)
{
    backup_free(job->backup);
    return backup_new(job->dest, cli_source_get_name(job->source), &job->backup, err);
}

static int take_checkpoints(struct job *job, struct base_err *err)
{
    /* Flushing only makes the next backup smaller, so its failures do not matter. */
    static const struct cli_source_command flush = {.name = "flush",
                                                    .timeout_ms = FLUSH_TIMEOUT_MS};
    BASE_TRY(begin_backup(job, err));
    BASE_TRY(probe_members(job, err));
    BASE_TRY(cli_source_run(job->source, &flush, err));
    BASE_TRY(probe_members(job, err));
    uint64_t backoff_ms = BACKOFF_FIRST_MS;
    int rc = BASE_OK;
    for (int attempt = 1; rc == BASE_OK; attempt++) {
        if ((rc = try_checkpoints(job, err)) != BASE_E_BUSY)
            break;
        if (attempt == ATTEMPTS_MAX)
            return base_err_wrap(err, rc, "take checkpoints (%d attempts)", attempt);
        rc = probe_members(job, err);
        if (rc == BASE_OK)
            rc = cli_backup_sleep(backoff_ms * MILLISECOND_NS, err);
        if (rc == BASE_OK)
            rc = begin_backup(job, err);
        backoff_ms = 2 * backoff_ms < BACKOFF_MAX_MS ? 2 * backoff_ms : BACKOFF_MAX_MS;
    }
    if (rc == BASE_OK && count_present(job) == 0)
        rc = base_err_set(err, BASE_E_UNAVAILABLE, "cannot back up %s: %s", job->members[0].name,
                          job->members[0].err.text);
    return rc;
}

/* Warnings. */

static void warn(void *job, const char *text)
{
    cli_backup_print_notice("warning: %s", text);
    base_json_str(((struct job *)job)->warnings, NULL, text);
}

static void warn_of_member(struct job *job, const struct cli_member *m)
{
    char text[2 * BASE_ERR_TEXT_SIZE];
    snprintf(text, sizeof text, "%.100s is not in the backup: %s", m->name, m->err.text);
    warn(job, text);
}

/* Tells the members the time of the backup, which their own clocks might misstate. Returns false if
 * one has refused the step, as release 0.3.0 does. */
static bool record_time(struct job *job)
{
    char seconds[24];
    snprintf(seconds, sizeof seconds, "%lld", (long long)(job->backup->taken_us / 1000000));
    const struct cli_source_command record = {.name = "checkpoint",
                                              .args = {"record", seconds},
                                              .timeout_ms = 2 * PROBE_TIMEOUT_MS,
                                              .ignores_cancellation = true};
    bool is_recorded = cli_source_run(job->source, &record, NULL) == BASE_OK;
    for (const struct cli_member *m = job->members; m < job->members + job->member_count; m++)
        is_recorded &= m->is_left_out || (m->rc != BASE_E_SYNTAX && m->rc != BASE_E_INVALID);
    return is_recorded;
}

static void end_checkpoints(struct job *job, bool is_backed_up)
{
    const struct cli_source_command end = {
        .name = "checkpoint",
        .args = {"end", job->backup->id, is_backed_up && !record_time(job) ? "--backed-up" : NULL},
        .timeout_ms = 2 * PROBE_TIMEOUT_MS,
        .ignores_cancellation = true};
    /* A member that was left out because of a corrupt file or a full disk still responds. Its
     * checkpoint would pin disk space and count toward its limit until the lease ends. */
    const struct cli_source_command discard = {.name = "checkpoint",
                                               .args = {"end", job->backup->id},
                                               .timeout_ms = PROBE_TIMEOUT_MS,
                                               .ignores_cancellation = true,
                                               .is_for_left_out = true};
    char text[2 * BASE_ERR_TEXT_SIZE];
    if (cli_source_run(job->source, &end, NULL) != BASE_OK ||
        cli_source_run(job->source, &discard, NULL) != BASE_OK)
        return;
    for (size_t i = 0; is_backed_up && i < job->member_count; i++) {
        const struct cli_member *m = &job->members[i];
        if (m->is_left_out || m->rc == BASE_OK)
            continue;
        snprintf(text, sizeof text, "%.100s may keep its checkpoint for ten more minutes: %s",
                 m->name, m->err.text);
        warn(job, text);
    }
}

/* Copying. */

static int read_file(void *ctx, size_t worker, const struct backup_node *node,
                     const struct backup_file *file, uint64_t offset, void *buf, size_t len,
                     struct base_err *err)
{
    const struct job *job = ctx;
    return cli_source_read(job->source, worker, node->name, job->backup->id, file, offset, buf, len,
                           err);
}

/* A failure needs no handling here, because reading from that node will fail too. */
static void renew_checkpoints(void *ctx)
{
    struct job *job = ctx;
    if (cli_now_ns() - job->renewed_ns < RENEW_NS)
        return;
    job->renewed_ns = cli_now_ns();
    (void)run_step(job, "renew", NULL, PROBE_TIMEOUT_MS, NULL);
}

static void drop_member(void *ctx, const struct backup_node *node, const struct base_err *cause)
{
    struct job *job = ctx;
    for (struct cli_member *m = job->members; m < job->members + job->member_count; m++) {
        if (strcmp(m->name, node->name) == 0) {
            m->is_left_out = true;
            base_err_copy(&m->err, cause);
            warn_of_member(job, m);
        }
    }
}

static int write_backup(struct job *job, const struct cli_backup_request *request,
                        struct backup_copy *copy, struct base_err *err)
{
    struct backup_lock *lock = NULL;
    struct cli_progress progress;
    int rc = backup_objects_open(request->dest, true, cli_backup_check_cancelled, &job->dest, err);
    if (rc == BASE_OK)
        rc = cli_backup_lock(job->dest, BACKUP_LOCK_CREATE, &lock, err);
    if (rc == BASE_OK)
        rc = take_checkpoints(job, err);
    if (rc == BASE_OK) {
        for (size_t i = 0; i < job->member_count; i++)
            if (job->members[i].is_left_out)
                warn_of_member(job, &job->members[i]);
        if (!job->store->is_cluster)
            backup_warn_of_uncommitted(job->store->dir, job->backup, warn, job);
        cli_progress_begin(&progress, "copying", 0, request->bytes_per_s);
        copy->meter = &progress.meter;
        rc = backup_write(job->dest, lock, job->backup, copy, err);
        copy->meter = NULL;
        cli_progress_end(&progress);
    }
    if (rc == BASE_OK) /* the backup exists, so only the warnings matter */
        (void)!backup_check_coverage(job->backup, warn, job, NULL);
    for (size_t i = 0; rc == BASE_OK && i < job->backup->schema->table_count; i++)
        if (!job->backup->schema->tables_by_id[i]->view)
            backup_warn_if_incomplete(job->backup->schema->tables_by_id[i], warn, job);
    if (job->backup)
        end_checkpoints(job, rc == BASE_OK);
    backup_lock_release(lock);
    backup_objects_close(job->dest);
    return rc;
}

/* The command. */

static void put_result(struct base_json_writer *json, const struct job *job,
                       const struct backup_copy *copy)
{
    const struct backup_set *b = job->backup;
    const struct backup_summary summary = backup_summarize(b);
    cli_backup_put_summary(json, &summary);
    base_json_u64(json, "sent_bytes", copy->sent_bytes);
    base_json_u64(json, "reused_bytes", copy->reused_bytes);
    base_json_open_array(json, "missing_nodes");
    for (size_t i = 0; i < job->member_count; i++)
        if (job->members[i].is_left_out)
            base_json_str(json, NULL, job->members[i].name);
    base_json_close_array(json);
}

static void print_result(const struct backup_set *b, const struct backup_copy *copy)
{
    char total[16], sent[16], reused[16];
    printf("created backup %s of ", b->id);
    if (b->member_count > 1)
        printf("%zu of the %zu nodes of ", b->node_count, b->member_count);
    printf("%s: %s, of which %s were sent and %s reused\n", b->source,
           cli_backup_format_size(backup_get_size(b), total),
           cli_backup_format_size(copy->sent_bytes, sent),
           cli_backup_format_size(copy->reused_bytes, reused));
}

int cli_backup_create(const struct cli_backup_request *request, struct base_json_writer *json,
                      struct base_err *err)
{
    struct cli_store store;
    struct job job = {.store = &store, .warnings = json};
    struct backup_copy copy = {.read = read_file,
                               .tick = renew_checkpoints,
                               .drop = drop_member,
                               .ctx = &job,
                               .is_full = request->is_full};
    BASE_TRY(cli_store_parse(request->source, &store, err));
    if (!node_is_url(base_slice_str(request->dest)) && strncmp(request->dest, "s3:", 3) != 0) {
        BASE_TRY(backup_check_directory_name(request->dest, request->dest, err));
        BASE_TRY(backup_check_path(request->dest, err));
    }
    BASE_TRY(cli_source_open(&store, request->options, &job.source, err));
    job.members = cli_source_get_members(job.source, &job.member_count);
    base_json_open_array(json, "warnings");
    if (store.is_database)
        warn(&job, "the backup has only Ringlet's tables, not the SQLite database file; name the "
                   "-ringlet directory to avoid this warning, or copy both with ringlet_backup()");
    int rc = write_backup(&job, request, &copy, err);
    base_json_close_array(json);
    if (rc == BASE_OK && request->options->json)
        put_result(json, &job, &copy);
    else if (rc == BASE_OK)
        print_result(job.backup, &copy);
    backup_free(job.backup);
    cli_source_close(job.source);
    return rc;
}
