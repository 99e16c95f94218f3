/* Keyspace scan (keyspace_scan.h). A read that fails is restarted where it stopped, with
 * exponential backoff.
 *
 * Invariant: a scan is waiting for its read, for its timer, or for the caller to process a page. */
#include "replication/read/keyspace_scan.h"

#include "base/log.h"
#include "base/type/key.h"
#include "replication/replication.h"

#define RETRY_NS UINT64_C(200000000)
#define RETRY_MAX_NS UINT64_C(5000000000)
#define WARN_AFTER_TRIES 6u /* failures before a warning is logged (a few seconds) */

static void start_next_read(struct repli_keyspace_scan *walk);

static void end_read(struct repli_keyspace_scan *walk)
{
    if (walk->is_open)
        repl_read_close(walk->repl, &walk->read);
    walk->is_open = false;
    if (walk->schema)
        base_schema_release(walk->schema);
    walk->schema = NULL;
    walk->table = NULL;
}

void repli_keyspace_scan_close(struct repli_keyspace_scan *walk)
{
    end_read(walk);
    if (walk->repl)
        repli_timer_disarm(walk->repl, &walk->timer);
}

static void retry_fired(struct repl *repl, struct repli_timer *timer)
{
    struct repli_keyspace_scan *walk = BASE_CONTAINER(timer, struct repli_keyspace_scan, timer);
    (void)repl;
    if (walk->paused)
        walk->paused(walk, walk->failure);
    else
        start_next_read(walk);
}

void repli_keyspace_scan_resume(struct repli_keyspace_scan *walk)
{
    start_next_read(walk);
}

void repli_keyspace_scan_skip(struct repli_keyspace_scan *walk, int64_t upto)
{
    walk->retry_ns = 0;
    walk->tries = 0;
    walk->table_after = upto;
    walk->in_table = upto < walk->upto;
    start_next_read(walk);
}

void repli_keyspace_scan_retry(struct repli_keyspace_scan *walk, int rc, const char *text)
{
    base_trace(walk->repl->ports.log, "scan of keyspace %.*s: %s: %s",
               BASE_SLICE_ARG(walk->keyspace), base_err_words(rc), text);
    end_read(walk);
    walk->failure = rc;
    /* BUSY does not count as an attempt, because a healing replica will eventually succeed or fail
     * with another error. */
    walk->tries += rc != BASE_E_BUSY;
    if (rc != BASE_E_BUSY && walk->tries == WARN_AFTER_TRIES && walk->tries_max == 0)
        base_logf(walk->repl->ports.log, BASE_LOG_WARN,
                  "cannot fetch keyspace %.*s from its replicas, retrying: %s",
                  BASE_SLICE_ARG(walk->keyspace), text);
    if (rc != BASE_E_BUSY && walk->tries == walk->tries_max) {
        walk->ended(walk, rc);
        return;
    }
    uint64_t wait = walk->retry_ns ? walk->retry_ns : RETRY_NS;
    walk->timer.fired = retry_fired;
    repli_timer_arm_after(walk->repl, &walk->timer, wait);
    walk->retry_ns = wait * 2 < RETRY_MAX_NS ? wait * 2 : RETRY_MAX_NS;
}

static void page_done(struct repl_read *read)
{
    struct repli_keyspace_scan *walk = read->ctx;
    if (read->outcome.rc == BASE_OK)
        walk->page(walk);
    else
        repli_keyspace_scan_retry(walk, read->outcome.rc, read->outcome.err.text);
}

static bool is_wanted(const struct repli_keyspace_scan *walk, struct base_uuid id)
{
    size_t i = 0;
    while (i < walk->table_count && !base_uuid_equal(walk->tables[i], id))
        i++;
    return !walk->tables || i < walk->table_count;
}

/* Returns the wanted table with the smallest id greater than `table_id`, or NULL if there is
 * none. */
static const struct base_table *next_table(const struct repli_keyspace_scan *walk)
{
    const struct base_schema *schema = walk->repl->schema;
    for (size_t i = 0; i < schema->table_count; i++) {
        const struct base_table *table = schema->tables_by_id[i];
        if (base_slice_equal(table->keyspace, walk->keyspace) && is_wanted(walk, table->id) &&
            memcmp(table->id.b, walk->table_id.b, sizeof table->id.b) > 0)
            return table;
    }
    return NULL;
}

/* Starts a read of the rest of the current table, or of the next table. Ends the scan if none is
 * left. */
static void start_next_read(struct repli_keyspace_scan *walk)
{
    struct repl *repl = walk->repl;
    const struct base_table *table =
        walk->in_table ? base_schema_table_by_id(repl->schema, walk->table_id) : NULL;
    if (!table) {
        table = next_table(walk);
        walk->table_after = walk->after;
    }
    walk->in_table = table;
    if (!table) {
        walk->ended(walk, BASE_OK);
        return;
    }
    walk->schema = base_schema_acquire(repl->schema);
    walk->table = table;
    walk->table_id = table->id;
    walk->cmd = BASE_READ_INIT;
    walk->cmd.table_id = table->id;
    walk->cmd.token_after = walk->table_after;
    walk->cmd.token_upto = walk->upto;
    walk->cmd.slices = base_slices_all;
    walk->cmd.now_s = repli_now_s(repl);
    walk->read =
        (struct repl_read){.cmd = &walk->cmd, .table = table, .done = page_done, .ctx = walk};
    walk->prepare(walk);
    walk->is_open = true;
    repl_read_start(repl, &walk->read);
}

void repli_keyspace_scan_start(struct repli_keyspace_scan *walk)
{
    walk->table_id = (struct base_uuid){{0}};
    walk->in_table = false;
    start_next_read(walk);
}

void repli_keyspace_scan_next(struct repli_keyspace_scan *walk)
{
    walk->retry_ns = 0;
    walk->tries = 0;
    if (walk->read.more) {
        /* The page's last partition may continue, so a retry must include its token. */
        walk->table_after = base_token_get(walk->read.end_pkey.data) - 1;
        repl_read_next(walk->repl, &walk->read);
    } else {
        end_read(walk);
        walk->in_table = false;
        start_next_read(walk);
    }
}
