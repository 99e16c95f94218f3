/* The queue of the audit log, and the thread that writes it.
 *
 * Invariants:
 *  1. `mutex` is never held during I/O, so a caller that records never waits for the disk.
 *  2. A line leaves the queue only when it has been written. After a failure the writer retries the
 *     same lines every RETRY_MS.
 *  3. The queue is full from the time that it reaches max_queue_weight until the writer has emptied
 *     half of it. Records are dropped meanwhile, except that with `block` the requests that are
 *     already running have RESERVE_SIZE more bytes.
 *  4. Every dropped record and refused request is counted in `gap`. The writer queues a record of
 *     the gap as soon as the queue is not full and the disk works. */
#include <inttypes.h>
#include <stdatomic.h>
#include <time.h>

#include "base/assert_locked.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/fs.h"
#include "base/log.h"
#include "features/auth/audit/audit_private.h"
#include "features/auth/audit/files.h"
#include "node/core/parts.h"
#include "node/os/latch.h"

enum {
    CHUNK_SIZE = 64 << 10,
    RESERVE_SIZE = 64 << 20,
    STACK_SIZE = 1 << 20,
    GATHER_MS = 2, /* the pause after a write, during which recording needs no wakeup call */
    RETRY_MS = 250,
    SYNC_MS = 1000,
    IDLE_MS = 3600 * 1000,
    STALLED_MS = 10 * 1000
};

/* Consecutive lines of the queue. */
struct chunk {
    struct chunk *next;
    size_t written, len, capacity; /* bytes of `data` */
    uint8_t data[];
};

struct auth_audit {
    atomic_bool is_enabled; /* changed under `mutex` */
    struct base_clock *clock;
    struct base_random *random;
    struct base_log *log;
    char node[128];

    pthread_mutex_t start_mutex; /* held while the writer is started, which waits for the disk */
    bool has_writer;
    pthread_t writer;
    /* Once the writer has started, only it uses these two. */
    struct authi_audit_files files;
    uint64_t sync_due_ms; /* 0 unless lines await a sync */

    pthread_mutex_t mutex; /* protects the fields below */
    pthread_cond_t wakeup;
    struct node_audit_options options;
    struct base_buf line;      /* for formatting */
    struct chunk *head, *tail; /* callers append to `tail`, also while the writer reads it */
    uint64_t queued_bytes, queued_count;
    bool is_full, is_writer_idle, is_closing;
    struct base_err failure; /* of the latest write or sync; clear if that succeeded */
    uint64_t io_began_ms;    /* 0 unless the writer is waiting for the disk */
    struct authi_audit_gap gap;
    uint64_t written, dropped, refused;
    /* The hashes of recent summaries. One that is displaced is merely recorded again. */
    uint64_t summaries[2048][8];
};

/* The writer paces itself by real time, because its condition variable does. */
static uint64_t get_real_ms(void)
{
    return base_clock_mono(node_real_clock()).ns / 1000000 + 1;
}

/* Queueing. */

static struct authi_audit_gap *open_gap(struct auth_audit *audit)
{
    BASE_ASSERT_LOCKED(&audit->mutex);
    if (!audit->gap.since_us)
        audit->gap.since_us = base_clock_wall(audit->clock).us;
    return &audit->gap;
}

/* Formats the record and adds it to the queue, regardless of the limit. Returns false if out of
 * memory. */
static bool push(struct auth_audit *audit, const struct authi_audit_record *record)
{
    BASE_ASSERT_LOCKED(&audit->mutex);

    struct base_buf *line = &audit->line;
    base_buf_reset(line);
    if (authi_audit_record_format(record, base_clock_wall(audit->clock).us, audit->node, line) !=
        BASE_OK)
        return false;

    struct chunk *tail = audit->tail;
    if (!tail || tail->capacity - tail->len < line->len) {
        const size_t capacity = line->len > CHUNK_SIZE / 4 ? line->len : CHUNK_SIZE;
        if (!(tail = malloc(sizeof *tail + capacity)))
            return false;
        *tail = (struct chunk){.capacity = capacity};
        if (audit->tail)
            audit->tail->next = tail;
        else
            audit->head = tail;
        audit->tail = tail;
    }

    memcpy(tail->data + tail->len, line->data, line->len);
    tail->len += line->len;
    audit->queued_bytes += line->len;
    audit->queued_count++;
    audit->is_full |= audit->queued_bytes >= audit->options.queue_size_max;
    return true;
}

static void push_or_drop(struct auth_audit *audit, const struct authi_audit_record *record)
{
    BASE_ASSERT_LOCKED(&audit->mutex);

    const struct auth_audit_client *client = record->client;
    const bool is_anonymous = client && !client->role && !client->has_secret;
    const bool may_use_reserve = !is_anonymous && !record->is_expendable &&
                                 (audit->options.block || record->is_unfiltered) &&
                                 audit->queued_bytes < audit->options.queue_size_max + RESERVE_SIZE;
    if ((audit->is_full && !may_use_reserve) || !push(audit, record)) {
        open_gap(audit)->dropped++;
        audit->dropped++;
    }
    const bool is_urgent =
        audit->queued_bytes >= audit->options.queue_size_max / 4 && !audit->failure.code;
    if (audit->is_writer_idle || is_urgent)
        pthread_cond_signal(&audit->wakeup);
    audit->is_writer_idle = false;
}

/* Returns a record about the log itself. */
static struct authi_audit_record make_own_record(const char *type)
{
    return (struct authi_audit_record){
        .category = NODE_AUDIT_OTHER, .type = type, .is_unfiltered = true};
}

static void push_gap(struct auth_audit *audit)
{
    BASE_ASSERT_LOCKED(&audit->mutex);

    struct authi_audit_record record = make_own_record("AUDIT_GAP");
    record.category = NODE_AUDIT_ERROR;
    record.gap = &audit->gap;
    if (audit->gap.since_us && push(audit, &record))
        audit->gap = (struct authi_audit_gap){0};
}

/* The writer. */

static void begin_io(struct auth_audit *audit)
{
    BASE_ASSERT_LOCKED(&audit->mutex);
    audit->io_began_ms = get_real_ms();
    pthread_mutex_unlock(&audit->mutex);
}

/* Logs a change between failure and success, and locks the mutex again. */
static void end_io(struct auth_audit *audit, int rc, const struct base_err *err)
{
    if (rc != BASE_OK && !audit->failure.code) /* only this thread changes `failure` */
        base_log_of(BASE_LOG_OF_node, audit->log, BASE_LOG_ERROR, "cannot write the audit log: %s",
                    base_err_message(err, rc));
    else if (rc == BASE_OK && audit->failure.code)
        base_log_of(BASE_LOG_OF_node, audit->log, BASE_LOG_INFO,
                    "the audit log is being written again");
    pthread_mutex_lock(&audit->mutex);
    audit->io_began_ms = 0;
    if (rc == BASE_OK)
        base_err_clear(&audit->failure);
    else
        base_err_set(&audit->failure, rc, "%s", base_err_message(err, rc));
}

static struct authi_audit_rotation get_rotation(const struct auth_audit *audit,
                                                const struct node_audit_options *options)
{
    return (struct authi_audit_rotation){.now_s = base_clock_wall_s(audit->clock),
                                         .cycle_s = INT64_C(60) *
                                                    node_roll_cycle_minutes[options->roll_cycle],
                                         .size_max = options->log_size_max};
}

/* After a failure, the record of the gap gives the writer something to retry. */
static void sync_files(struct auth_audit *audit)
{
    BASE_ASSERT_LOCKED(&audit->mutex);

    struct base_err err = {0};
    begin_io(audit);
    const int rc = authi_audit_files_sync(&audit->files, &err);
    if (rc == BASE_OK) /* a sync does not show that writes succeed again */
        err = audit->failure;
    end_io(audit, rc != BASE_OK ? rc : err.code, &err);
    audit->sync_due_ms = 0;
    if (rc != BASE_OK) {
        open_gap(audit)->has_failed_sync = true;
        push_gap(audit);
    }
}

static uint64_t count_lines(struct base_slice lines)
{
    uint64_t count = 0;
    for (const uint8_t *at = lines.data, *end = at + lines.len; at < end; count++)
        at = (const uint8_t *)memchr(at, '\n', (size_t)(end - at)) + 1;
    return count;
}

/* Writes lines from the first chunk, or sets audit->failure. */
static void write_lines(struct auth_audit *audit)
{
    BASE_ASSERT_LOCKED(&audit->mutex);

    struct chunk *chunk = audit->head;
    struct base_slice lines = base_slice(chunk->data + chunk->written, chunk->len - chunk->written);
    const struct authi_audit_rotation rotation = get_rotation(audit, &audit->options);
    struct base_err err = {0};

    if (authi_audit_files_needs_sync(&audit->files, &rotation, lines))
        sync_files(audit);

    begin_io(audit);
    const int rc = authi_audit_files_append(&audit->files, &rotation, lines, &lines.len, &err);
    const uint64_t count = count_lines(lines);
    end_io(audit, rc, &err);
    if (rc != BASE_OK)
        return;

    if (!audit->sync_due_ms)
        audit->sync_due_ms = get_real_ms() + SYNC_MS;

    BASE_ASSERT(count <= audit->queued_count);
    audit->written += count;
    audit->queued_count -= count;
    audit->queued_bytes -= lines.len;
    audit->is_full &= audit->queued_bytes > audit->options.queue_size_max / 2;

    chunk->written += lines.len;
    if (chunk->written == chunk->len) {
        if (!(audit->head = chunk->next))
            audit->tail = NULL;
        free(chunk);
    }
}

static void wait_until(struct auth_audit *audit, uint64_t ms)
{
    BASE_ASSERT_LOCKED(&audit->mutex);
    const struct timespec until = {(time_t)(ms / 1000), (long)(ms % 1000) * 1000000};
    if (!audit->is_closing)
        pthread_cond_timedwait(&audit->wakeup, &audit->mutex, &until);
}

static void *run_writer(void *ctx)
{
    struct auth_audit *audit = ctx;
    pthread_mutex_lock(&audit->mutex);

    for (bool is_last_try = false; !is_last_try || (audit->head && !audit->failure.code);) {
        is_last_try = audit->is_closing;
        const bool has_lines = audit->head != NULL;
        if (has_lines)
            write_lines(audit);
        if (audit->sync_due_ms && get_real_ms() >= audit->sync_due_ms)
            sync_files(audit);
        if (!audit->is_full && (!audit->failure.code || !audit->head))
            push_gap(audit);

        if (audit->failure.code) {
            wait_until(audit, get_real_ms() + RETRY_MS);
        } else if (!has_lines && !audit->head) {
            audit->is_writer_idle = true;
            wait_until(audit, audit->sync_due_ms ? audit->sync_due_ms : get_real_ms() + IDLE_MS);
            audit->is_writer_idle = false;
        } else if (audit->head == audit->tail &&
                   audit->queued_bytes < audit->options.queue_size_max / 4) {
            wait_until(audit, get_real_ms() + GATHER_MS);
        }
    }

    sync_files(audit);
    pthread_mutex_unlock(&audit->mutex);
    return NULL;
}

/* Recording. */

bool auth_audit_is_enabled(const struct auth_audit *audit)
{
    return audit && atomic_load_explicit(&audit->is_enabled, memory_order_relaxed);
}

int auth_audit_admit(struct auth_audit *audit, struct base_err *err)
{
    if (!auth_audit_is_enabled(audit))
        return BASE_OK;
    pthread_mutex_lock(&audit->mutex);
    const int failure = audit->failure.code;
    const bool refuses = audit->options.block && (audit->is_full || failure);
    if (refuses) {
        open_gap(audit)->refused++;
        audit->refused++;
    }
    pthread_mutex_unlock(&audit->mutex);
    if (!refuses)
        return BASE_OK;
    return base_err_set(err, BASE_E_OVERLOADED,
                        "the request was refused because this node cannot write its audit log "
                        "(%s); try again later or use another node",
                        failure ? base_err_describe(failure) : "the queue is full");
}

bool authi_audit_wants(struct auth_audit *audit, const struct authi_audit_record *record)
{
    if (!auth_audit_is_enabled(audit))
        return false;
    pthread_mutex_lock(&audit->mutex);
    const bool passes = authi_audit_record_passes(record, &audit->options);
    pthread_mutex_unlock(&audit->mutex);
    return passes;
}

/* Returns true if an equal summary has been seen in this minute, and otherwise remembers this
 * one. */
static bool is_repeated(struct auth_audit *audit, const struct authi_audit_record *record)
{
    BASE_ASSERT_LOCKED(&audit->mutex);

    const struct auth_audit_client *client = record->client;
    const struct base_slice parts[] = {base_slice_str(record->type), record->keyspace,
                                       base_slice_str(client->role ? client->role : ""),
                                       base_slice_str(client->address)};
    uint64_t hash = (uint64_t)base_clock_wall(audit->clock).us / 60000000;
    for (size_t i = 0; i < BASE_COUNT(parts); i++)
        hash = base_checksum_seeded(parts[i].data, parts[i].len, hash);

    uint64_t *bucket = audit->summaries[hash % BASE_COUNT(audit->summaries)];
    for (size_t i = 0; i < BASE_COUNT(*audit->summaries); i++)
        if (bucket[i] == hash)
            return true;

    memmove(bucket + 1, bucket, sizeof *audit->summaries - sizeof hash);
    bucket[0] = hash;
    return false;
}

void authi_audit_append(struct auth_audit *audit, const struct authi_audit_record *record)
{
    pthread_mutex_lock(&audit->mutex);
    if (!record->is_summary || !is_repeated(audit, record))
        push_or_drop(audit, record);
    pthread_mutex_unlock(&audit->mutex);
}

void authi_audit_make_batch_id(struct auth_audit *audit, char out[37])
{
    base_uuid_print(node_uuid_v4(audit->random), out);
}

/* Administration. */

struct auth_audit *authi_audit_new(const struct authi_audit_config *config)
{
    struct auth_audit *audit = calloc(1, sizeof *audit);
    if (!audit)
        return NULL;

    audit->clock = config->clock;
    audit->random = config->random;
    audit->log = config->log;
    snprintf(audit->node, sizeof audit->node, "%s", config->node);

    audit->options = *config->options;
    audit->options.enabled = false;
    snprintf(audit->options.dir, sizeof audit->options.dir, "%s", config->dir);
    authi_audit_files_init(&audit->files, config->fs, config->dir, config->host_id);
    base_buf_init(&audit->line, AUTHI_AUDIT_LINE_MAX);

    pthread_mutex_init(&audit->start_mutex, NULL);
    pthread_mutex_init(&audit->mutex, NULL);
    node_cond_init(&audit->wakeup);
    return audit;
}

/* A full disk does not prevent the start, so that the operator can use the node to free space. */
static int start_writer(struct auth_audit *audit, const struct node_audit_options *options,
                        struct base_err *err)
{
    const struct authi_audit_rotation rotation = get_rotation(audit, options);
    int rc = authi_audit_files_begin(&audit->files, &rotation, err);
    if (rc != BASE_OK && rc != BASE_E_NOSPACE)
        return base_err_wrap(err, rc, "cannot create the audit log (see audit_logs_dir)");
    base_err_clear(err);
    rc = node_thread_start(&audit->writer, "ringlet-audit", STACK_SIZE, run_writer, audit, err);
    audit->has_writer = rc == BASE_OK;
    return rc;
}

int auth_audit_enable(struct auth_audit *audit, const struct node_audit_options *options,
                      struct base_err *err)
{
    pthread_mutex_lock(&audit->start_mutex);
    const int rc = audit->has_writer ? BASE_OK : start_writer(audit, options, err);
    pthread_mutex_unlock(&audit->start_mutex);
    BASE_TRY(rc);

    struct node_audit_options changed = *options;
    struct authi_audit_record record = make_own_record("AUDIT_ENABLED");
    record.options = &changed;
    changed.enabled = true;

    pthread_mutex_lock(&audit->mutex);
    memcpy(changed.dir, audit->options.dir, sizeof changed.dir);
    audit->options = changed;
    audit->is_full = audit->queued_bytes >= changed.queue_size_max;
    push_or_drop(audit, &record);
    atomic_store(&audit->is_enabled, true);
    pthread_mutex_unlock(&audit->mutex);
    return BASE_OK;
}

static void disable(struct auth_audit *audit, const char *reason)
{
    struct authi_audit_record record = make_own_record("AUDIT_DISABLED");
    record.message = reason;
    pthread_mutex_lock(&audit->mutex);
    if (atomic_exchange(&audit->is_enabled, false))
        push_or_drop(audit, &record);
    audit->options.enabled = false;
    pthread_mutex_unlock(&audit->mutex);
}

void auth_audit_disable(struct auth_audit *audit)
{
    disable(audit, "disableauditlog was run");
}

void authi_audit_free(struct auth_audit *audit)
{
    if (!audit)
        return;

    disable(audit, "the node is stopping");
    pthread_mutex_lock(&audit->mutex);
    audit->is_closing = true;
    pthread_cond_signal(&audit->wakeup);
    pthread_mutex_unlock(&audit->mutex);
    if (audit->has_writer)
        pthread_join(audit->writer, NULL);
    base_file_close(audit->files.file);

    if (audit->queued_count || audit->gap.dropped)
        base_log_of(BASE_LOG_OF_node, audit->log, BASE_LOG_ERROR,
                    "%" PRIu64 " audit records were lost: %s",
                    audit->queued_count + audit->gap.dropped, audit->failure.text);

    for (struct chunk *chunk = audit->head, *next; chunk; chunk = next) {
        next = chunk->next;
        free(chunk);
    }
    base_buf_fini(&audit->line);
    pthread_cond_destroy(&audit->wakeup);
    pthread_mutex_destroy(&audit->mutex);
    pthread_mutex_destroy(&audit->start_mutex);
    free(audit);
}

void auth_audit_get_options(struct auth_audit *audit, struct node_audit_options *out)
{
    pthread_mutex_lock(&audit->mutex);
    *out = audit->options;
    pthread_mutex_unlock(&audit->mutex);
}

void auth_audit_get_stats(struct auth_audit *audit, struct auth_audit_stats *out)
{
    pthread_mutex_lock(&audit->mutex);
    *out = (struct auth_audit_stats){.written = audit->written,
                                     .dropped = audit->dropped,
                                     .refused = audit->refused,
                                     .queued_bytes = audit->queued_bytes};

    const bool is_stalled = audit->io_began_ms && get_real_ms() - audit->io_began_ms > STALLED_MS;
    const bool is_failing = audit->failure.code != BASE_OK, is_enabled = audit->options.enabled;
    const char *effect = is_enabled && audit->options.block && (is_failing || audit->is_full)
                             ? "requests are refused"
                         : is_enabled && audit->is_full ? "audit records are dropped"
                                                        : "audit records wait in memory";

    if (is_failing || is_stalled || audit->is_full)
        snprintf(out->trouble, sizeof out->trouble, "%s: %.250s", effect,
                 is_failing   ? audit->failure.text
                 : is_stalled ? "the disk of the audit log does not respond"
                              : "the queue of the audit log has reached max_queue_weight");
    pthread_mutex_unlock(&audit->mutex);
}
