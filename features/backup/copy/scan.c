/* Scans that are throttled, adapt to their server, and resume after failures (README.md, Scans). */
#include <unistd.h>

#include "features/backup/copy/copy_private.h"
#include "model/type/key.h"
#include "node/client.h"
#include "node/core/parts.h"
#include "node/os/host.h"
#include "node/session/sync.h"

enum {
    PAGE_ROWS = 5000,
    ONE_ROW_LEVEL = 6, /* Higher levels narrow the token range instead of the page. */
    LEVEL_MAX = 14,
    GROWTH_PAGES = 8, /* The level falls after this many pages, doubled for each setback. */
    SETBACKS_MAX = 7,
    RETRY_US = 500000,
    BURST_US = 20000, /* The throttle lets a scan be this far ahead of its schedule or behind. */
};

bool backupi_copy_should_retry(const struct backup_copy_job *job, int rc, int64_t *since_us,
                               struct base_err *err)
{
    const bool is_transient = rc == BASE_E_TIMEOUT || rc == BASE_E_UNAVAILABLE ||
                              rc == BASE_E_OVERLOADED || rc == BASE_E_CLOSED ||
                              rc == BASE_E_UNKNOWN;
    if (!is_transient || !job->retry_s || !node_is_url(base_slice_str(job->from.name)) ||
        job->is_interrupted(job->ctx))
        return false;

    if (!*since_us) {
        *since_us = node_get_uptime_us();
        job->notify("%s; retrying for up to %u s\n", base_err_text(err), job->retry_s);
    }
    if ((node_get_uptime_us() - *since_us) / 1000000 >= job->retry_s) {
        base_err_wrap(err, rc,
                      "gave up after %u s (--retry-for); the same command resumes the copy",
                      job->retry_s);
        return false;
    }

    base_err_clear(err);
    usleep(RETRY_US);
    return true;
}

/* Reserves the time for one row in the schedule that all workers share, and waits for it. */
static void throttle(struct backup_table_copy *copy)
{
    const struct backup_copy_job *job = copy->job;
    const int64_t earliest_ns = (node_get_uptime_us() - BURST_US) * 1000;
    int64_t due_ns = copy->due_ns;
    if (due_ns < earliest_ns)
        atomic_compare_exchange_strong(&copy->due_ns, &due_ns, earliest_ns);

    due_ns = atomic_fetch_add(&copy->due_ns, 1000000000 / job->rows_per_s);
    while (due_ns / 1000 > node_get_uptime_us() + BURST_US && !job->is_interrupted(job->ctx))
        usleep(BURST_US);
}

/* Opens a read for as much of the remaining range as the level allows. */
static int open_read(struct backupi_scan *s, struct base_err *err)
{
    const struct backup_copy_job *job = s->copy->job;
    const struct model_table *table = s->is_source ? s->copy->source : s->copy->target;
    node_read_close(s->read);
    s->cmd = MODEL_READ_INIT;
    s->cmd.table_id = table->id;
    s->cmd.slices = model_slices_all;
    s->cmd.times = true;
    s->cmd.now_s = s->is_source ? node_now_s(job->from.node) : 0; /* Rows expire during a pass. */
    s->cmd.token_after = s->token_after;
    s->cmd.token_upto = s->token_upto;

    /* A throttled page lasts about a second, because the TTLs in the next one age meanwhile. */
    s->page_rows = s->level < ONE_ROW_LEVEL ? (unsigned)PAGE_ROWS >> 2 * s->level : 1;
    if (job->rows_per_s && job->rows_per_s / job->jobs < s->page_rows)
        s->page_rows = job->rows_per_s / job->jobs + 1;
    node_session_policy(s->session)->page_rows = s->page_rows;

    if (s->level > ONE_ROW_LEVEL) {
        const int64_t width =
            (int64_t)(UINT64_MAX / BACKUP_COPY_PARTS >> 2 * (s->level - ONE_ROW_LEVEL));
        if (s->token_upto - s->token_after > width)
            s->cmd.token_upto = s->token_after + width;
    }

    s->state = BACKUPI_SCAN_SKIPPING;
    return node_read_open(s->session, table, &s->cmd, s->consistency, &s->read, err);
}

/* Raises the level and returns true if a read has failed with `rc`, but the server is alive and may
 * serve a smaller request. TIMEOUT also stands for a replica's refusal of a read with too many
 * tombstones or bytes. */
static bool shrink(struct backupi_scan *s, int rc)
{
    if (rc != BASE_E_TIMEOUT || s->level == LEVEL_MAX || !s->copy->job->retry_s ||
        !node_is_foreign(node_session_node(s->session)))
        return false;

    struct base_buf key = {.len_max = 1024};
    rc = node_cql(s->session, BASE_SLICE_LIT("SELECT key FROM system.local"), &key, NULL);
    base_buf_fini(&key);
    if (rc != BASE_OK)
        return false;

    s->level++;
    s->setbacks += s->has_grown && s->setbacks < SETBACKS_MAX;
    s->has_grown = false;
    s->served_rows = 0;
    return true;
}

/* Records that all tokens up to `token` have been read, and lowers the level if that is due. */
static void advance(struct backupi_scan *s, int64_t token)
{
    s->token_after = token;
    if (!s->level || s->served_rows < (uint64_t)s->page_rows * GROWTH_PAGES << s->setbacks)
        return;

    s->level--;
    s->setbacks -= s->has_grown && s->setbacks;
    s->has_grown = true;
    s->served_rows = 0;
    s->state = BACKUPI_SCAN_CLOSED;
}

/* Returns true, and records the position, unless an earlier read has returned the row. */
static bool accept_row(struct backupi_scan *s, const struct model_live_row *row)
{
    BASE_ASSERT(s->state != BACKUPI_SCAN_CLOSED);
    const int order = base_slice_compare(row->pkey, base_buf_view(&s->pkey));
    if (s->state == BACKUPI_SCAN_SKIPPING &&
        (order ? order : base_slice_compare(row->ckey, base_buf_view(&s->ckey))) <= 0)
        return false;

    s->state = BACKUPI_SCAN_READING;
    s->served_rows++;
    base_buf_reset(&s->ckey);
    base_buf_add_slice(&s->ckey, row->ckey);
    if (order) {
        const int64_t token = model_token_get(row->pkey.data);
        base_buf_reset(&s->pkey);
        base_buf_add_slice(&s->pkey, row->pkey);
        if (token > s->token_after && token <= s->token_upto)
            advance(s, token - 1); /* Other partitions may have the same token. */
    }
    return true;
}

void backupi_scan_begin(struct backupi_scan *s, int64_t after, int64_t upto, int consistency)
{
    s->token_after = after;
    s->token_upto = upto;
    s->consistency = consistency;
    s->state = BACKUPI_SCAN_CLOSED;
    base_buf_init(&s->pkey, SIZE_MAX / 2);
    base_buf_init(&s->ckey, SIZE_MAX / 2);
}

int backupi_scan_next(struct backupi_scan *s, struct model_live_row *row, struct base_err *err)
{
    const struct backup_copy_job *job = s->copy->job;
    int64_t failing_since_us = 0;

    while (s->token_after < s->token_upto) {
        int rc = s->state == BACKUPI_SCAN_CLOSED ? open_read(s, err) : BASE_OK;
        if (rc == BASE_OK)
            rc = node_read_next(s->read, row, err);

        if (rc != BASE_OK) {
            /* The TTLs in a page that the other scan has prefetched are outdated by now. */
            s->state = s->other->state = BACKUPI_SCAN_CLOSED;
            if (!shrink(s, rc) &&
                !(s->is_source && backupi_copy_should_retry(job, rc, &failing_since_us, err)))
                return rc;
            base_err_clear(err);
        } else if (!row->pkey.len) {
            failing_since_us = 0;
            s->state = BACKUPI_SCAN_CLOSED;
            s->served_rows += s->page_rows;
            advance(s, s->cmd.token_upto);
        } else if (accept_row(s, row)) {
            if (s->is_source && job->rows_per_s)
                throttle(s->copy);
            return base_buf_end(&s->pkey) || base_buf_end(&s->ckey) ? base_err_no_memory(err, "key")
                                                                    : BASE_OK;
        }
    }

    *row = (struct model_live_row){0};
    return BASE_OK;
}

void backupi_scan_end(struct backupi_scan *s)
{
    node_read_close(s->read);
    base_buf_fini(&s->pkey);
    base_buf_fini(&s->ckey);
}
