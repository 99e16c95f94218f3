/* Keyspace scan (keyspace_scan.h). A read that fails is restarted where it stopped, with
 * exponential backoff.
 *
 * Some failures belong to the data and recur: a corrupt partition, or one that exceeds a limit. A
 * scan that may skip data locates them by halving the tokens that it reads. It skips one token the
 * first time and twice as many each further time, so it also crosses a wide range in few steps.
 *
 * Invariants:
 *  1. A scan is waiting for its read, for its timer, or for the caller to process a page.
 *  2. Only a page that advances the point of restart counts as progress. A scan with `tries_max`
 *     therefore ends, even if each retry reads some pages before it fails again. */
#include "replication/read/keyspace_scan.h"

#include "base/log.h"
#include "model/page/page.h"
#include "model/row/merge.h"
#include "model/schema/schema.h"
#include "model/type/key.h"
#include "replication/read/read.h"
#include "replication/read/read_private.h"
#include "replication/replication.h"
#include "ring/members.h"

#define RETRY_NS UINT64_C(200000000)
#define RETRY_MAX_NS UINT64_C(5000000000)
/* Each page wastes the read-ahead of every SSTable, so pages are large. Comparisons run at a higher
 * rate, and use smaller ones within one data centre, which delay clients less. */
#define COPY_PAGE_BYTES ((uint64_t)1 << 20)
#define COMPARED_PAGE_BYTES ((uint64_t)256 << 10)
#define TIMEOUT_DOUBLINGS_MAX 3u
#define WARN_AFTER_TRIES 6u /* failures before a warning is logged (a few seconds) */

static void end_read(struct repli_keyspace_scan *scan)
{
    if (scan->is_open)
        repl_read_close(scan->repl, &scan->read);
    scan->is_open = false;
    model_schema_release(scan->schema);
    scan->schema = NULL;
    scan->table = NULL;
}

void repli_keyspace_scan_close(struct repli_keyspace_scan *scan)
{
    end_read(scan);
    if (scan->repl)
        repli_timer_disarm(scan->repl, &scan->timer);
}

static void on_retry_timer(struct repl *repl, struct repli_timer *timer)
{
    struct repli_keyspace_scan *scan = BASE_CONTAINER(timer, struct repli_keyspace_scan, timer);
    (void)repl;
    if (scan->paused)
        scan->paused(scan, scan->failure);
    else
        repli_keyspace_scan_run(scan);
}

/* Records that the current table is finished up to the token `upto`. */
static void advance(struct repli_keyspace_scan *scan, int64_t upto)
{
    scan->retry_ns = 0;
    scan->tries = 0;
    scan->table_after = upto;
    scan->in_table = upto < scan->upto;
}

void repli_keyspace_scan_skip(struct repli_keyspace_scan *scan, int64_t upto)
{
    advance(scan, upto);
    repli_keyspace_scan_run(scan);
}

static void on_step_timer(struct repl *repl, struct repli_timer *timer)
{
    (void)repl;
    repli_keyspace_scan_run(BASE_CONTAINER(timer, struct repli_keyspace_scan, timer));
}

/* Starts the next read from a timer, so that reads that complete at once cause no recursion. */
static void schedule_read(struct repli_keyspace_scan *scan)
{
    end_read(scan);
    repli_timer_start(scan->repl, &scan->timer, on_step_timer, 0);
}

static void skip_tokens(struct repli_keyspace_scan *scan, int64_t upto, int rc, const char *text)
{
    scan->skipped(scan, scan->table, scan->table_after, upto, rc, text);
    advance(scan, upto);
}

/* Handles a failure of a scan that may skip data. Returns false if the read is to be retried. */
static bool evade_failure(struct repli_keyspace_scan *scan, int rc, const char *text)
{
    const uint64_t span = (uint64_t)scan->cmd.token_upto - (uint64_t)scan->table_after;
    if (rc != BASE_E_CORRUPT && rc != BASE_E_LIMIT) {
        if (rc == BASE_E_BUSY || rc == BASE_E_UNAVAILABLE || scan->tries + 1 < scan->tries_max)
            return false;
        skip_tokens(scan, scan->upto, rc, text);
    } else if (scan->skips < 64 && span > UINT64_C(1) << scan->skips) {
        scan->span = span / 2;
    } else {
        skip_tokens(scan, scan->cmd.token_upto, rc, text);
        scan->span = span <= UINT64_MAX / 2 ? 2 * span : 0;
        scan->skips++;
    }
    schedule_read(scan);
    return true;
}

void repli_keyspace_scan_retry(struct repli_keyspace_scan *scan, int rc, const char *text)
{
    base_trace(scan->repl->ports.log, "scan of keyspace %.*s: %s: %s",
               BASE_SLICE_ARG(scan->keyspace), base_err_describe(rc), text);

    if (scan->skipped && evade_failure(scan, rc, text))
        return;

    end_read(scan);
    scan->failure = rc;
    /* BUSY does not count as an attempt, because a replica that is restoring lost data will
     * eventually succeed or fail with another error. */
    scan->tries += rc != BASE_E_BUSY;
    if (rc != BASE_E_BUSY && scan->tries == WARN_AFTER_TRIES && scan->tries_max == 0)
        base_logf(scan->repl->ports.log, BASE_LOG_WARN,
                  "cannot fetch keyspace %.*s from its replicas, retrying: %s",
                  BASE_SLICE_ARG(scan->keyspace), text);

    if (rc != BASE_E_BUSY && scan->tries == scan->tries_max) {
        scan->ended(scan, rc);
        return;
    }

    uint64_t wait = scan->retry_ns ? scan->retry_ns : RETRY_NS;
    repli_timer_start(scan->repl, &scan->timer, on_retry_timer, wait);
    scan->retry_ns = wait * 2 < RETRY_MAX_NS ? wait * 2 : RETRY_MAX_NS;
}

static void on_page_done(struct repl_read *read)
{
    struct repli_keyspace_scan *scan = read->ctx;
    if (read->outcome.rc == BASE_OK)
        scan->page(scan);
    else
        repli_keyspace_scan_retry(scan, read->outcome.rc, read->outcome.err.text);
}

static bool is_table_selected(const struct repli_keyspace_scan *scan, struct base_uuid id)
{
    return !scan->tables || base_uuids_contain(scan->tables, scan->table_count, id);
}

/* Returns the wanted table with the smallest id greater than `table_id`, or NULL if there is
 * none. */
static const struct model_table *next_table(const struct repli_keyspace_scan *scan)
{
    const struct model_schema *schema = scan->repl->schema;
    for (size_t i = 0; i < schema->table_count; i++) {
        const struct model_table *table = schema->tables_by_id[i];
        if (base_slice_equal(table->keyspace, scan->keyspace) &&
            is_table_selected(scan, table->id) &&
            memcmp(table->id.bytes, scan->table_id.bytes, sizeof table->id.bytes) > 0)
            return table;
    }
    return NULL;
}

/* Starts a read of the rest of the current table, or of the next table. Ends the scan if none is
 * left. */
void repli_keyspace_scan_run(struct repli_keyspace_scan *scan)
{
    struct repl *repl = scan->repl;
    const struct model_table *table =
        scan->in_table ? model_schema_table_by_id(repl->schema, scan->table_id) : NULL;

    if (!table) {
        table = next_table(scan);
        scan->table_after = scan->after;
        scan->span = scan->skips = 0;
    }
    scan->in_table = table;
    if (!table) {
        scan->ended(scan, BASE_OK);
        return;
    }

    scan->schema = model_schema_acquire(repl->schema);
    scan->table = table;
    scan->table_id = table->id;

    scan->cmd = MODEL_READ_INIT;
    scan->cmd.table_id = table->id;
    scan->cmd.token_after = scan->table_after;
    scan->cmd.token_upto = scan->upto;
    if (scan->span && scan->span < (uint64_t)scan->upto - (uint64_t)scan->table_after)
        scan->cmd.token_upto = (int64_t)((uint64_t)scan->table_after + scan->span);
    scan->cmd.slices = model_slices_all;
    scan->cmd.now_s = repli_now_s(repl);

    scan->read =
        (struct repl_read){.cmd = &scan->cmd, .table = table, .done = on_page_done, .ctx = scan};
    if (scan->tries > 1 && scan->failure == BASE_E_TIMEOUT) /* a large row may need longer */
        scan->read.timeout_ns =
            repl->config.range_timeout_ns
            << (scan->tries <= TIMEOUT_DOUBLINGS_MAX ? scan->tries - 1 : TIMEOUT_DOUBLINGS_MAX);

    scan->prepare(scan);
    scan->is_open = true;
    repl_read_start(repl, &scan->read);
}

void repli_keyspace_scan_reset(struct repli_keyspace_scan *scan, const struct base_uuid *tables,
                               size_t table_count, int64_t after)
{
    scan->tables = tables;
    scan->table_count = table_count;
    scan->in_table = after > scan->after;
    scan->table_id = scan->in_table ? tables[0] : (struct base_uuid){{0}};
    scan->table_after = after;
}

void repli_keyspace_scan_prepare_copy(struct repli_keyspace_scan *scan, bool has_most_rows)
{
    struct repl *repl = scan->repl;
    const struct ring_placement *placement = repl_placement(repl, scan->keyspace);
    const bool is_small = has_most_rows && placement && placement->dc_count <= 1;
    scan->read.copies = true;
    scan->cmd.size_bytes_max =
        repli_limit_copy_page(repl, is_small ? COMPARED_PAGE_BYTES : COPY_PAGE_BYTES);

    /* A comparison needs readable local rows. */
    const bool may_be_unreadable =
        repl_is_rolled_back(repl) ||
        (scan->retry_ns && (scan->failure == BASE_E_CORRUPT || scan->failure == BASE_E_BUSY));
    scan->read.is_repair =
        has_most_rows && !may_be_unreadable && !model_keyspace_is_diagnostic(scan->keyspace);
}

int repli_keyspace_scan_prepare_write(const struct repli_keyspace_scan *scan,
                                      struct base_buf *group, struct repl_store_op *op,
                                      struct base_err *err)
{
    size_t count = 0;
    struct model_page_end end;

    base_buf_reset(group);
    *op = (struct repl_store_op){.kind = REPL_STORE_WRITE};
    if (scan->read.is_repair)
        return BASE_OK;
    if (!model_page_check(scan->read.page, false, &end))
        return base_err_set(err, BASE_E_CORRUPT, "malformed page");

    /* The mutations are what read repair would send to a replica that has no rows. */
    BASE_TRY(
        repli_diff_page(scan->table->id, false, scan->read.page, NULL, NULL, group, &count, err));

    *op = (struct repl_store_op){
        .kind = REPL_STORE_WRITE,
        .group = base_buf_view(group),
        .mutation_count = count,
        .durability = REPL_DURABLE_LOG, /* even without durable_writes: the source drops its copy */
        .accepted_epoch = scan->schema->epoch,
        .is_streamed = true,
        .timeout_ns = scan->repl->config.range_timeout_ns,
    };
    return BASE_OK;
}

void repli_keyspace_scan_next(struct repli_keyspace_scan *scan)
{
    if (scan->read.more) {
        /* The page's last partition may continue, so a retry must include its token. */
        const int64_t upto = model_token_get(scan->read.end_pkey.data) - 1;
        if (upto > scan->table_after)
            advance(scan, upto);
        repl_read_next(scan->repl, &scan->read);
        return;
    }
    advance(scan, scan->cmd.token_upto);
    if (scan->in_table) { /* the unreadable tokens are not among those that were just read */
        scan->span = scan->span <= UINT64_MAX / 2 ? 2 * scan->span : 0;
        schedule_read(scan);
    } else {
        end_read(scan);
        repli_keyspace_scan_run(scan);
    }
}
