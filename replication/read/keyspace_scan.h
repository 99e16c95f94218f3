/* Keyspace scan. Reads all rows in a token range of a keyspace, table by table and page by page,
 * for callers that stream or compare them. */
#ifndef REPLICATION_READ_KEYSPACE_SCAN_H
#define REPLICATION_READ_KEYSPACE_SCAN_H

#include "model/row/read.h"
#include "replication/core/core.h"

/* The state of a scan. The caller allocates it and zeroes it before its first use. */
struct repli_keyspace_scan {
    /* Parameters. They are set before the scan starts and must stay valid until it is closed. */
    struct repl *repl;
    struct base_slice keyspace;
    int64_t after, upto;            /* the token range (after, upto] */
    const struct base_uuid *tables; /* the tables to scan, or NULL for all */
    size_t table_count;
    /* The number of failures without progress after which the scan gives up, or 0 for no limit. */
    unsigned tries_max;
    /* Called before each read of a table starts. Must set `read.consistency`, any other options of
     * `read`, and `cmd.size_bytes_max`. */
    void (*prepare)(struct repli_keyspace_scan *scan);
    /* Called with a page in `read.page`. The caller continues, in the callback or later, with
     * repli_keyspace_scan_next(), repli_keyspace_scan_retry() or repli_keyspace_scan_close(). */
    void (*page)(struct repli_keyspace_scan *scan);
    /* Called with BASE_OK when the scan is complete, or with an error when it has given up;
     * `read.outcome` then has the cause. The callback may close the scan. */
    void (*ended)(struct repli_keyspace_scan *scan, int rc);
    /* Optional. Called with the error when a retry is due, instead of that retry. The scan then
     * waits for repli_keyspace_scan_run() or repli_keyspace_scan_skip(). */
    void (*paused)(struct repli_keyspace_scan *scan, int rc);
    /* Optional. If set, a failure does not end the scan unless it is UNAVAILABLE. The scan reports
     * the tokens (after, upto] of `table` that it leaves out, with the error, and continues. */
    void (*skipped)(struct repli_keyspace_scan *scan, const struct model_table *table,
                    int64_t after, int64_t upto, int rc, const char *text);
    /* Valid between the calls of `prepare` and `ended`. */
    struct model_read cmd;
    struct repl_read read;
    const struct model_table *table; /* kept alive by `schema` */
    /* Private state. */
    struct model_schema *schema;
    struct base_uuid table_id; /* tables with smaller ids are finished */
    bool in_table;             /* the table `table_id` is not finished */
    int64_t table_after;       /* that table is finished up to this token */
    /* While unreadable tokens are being located: the number of tokens that the next read covers,
     * or else 0, and how often tokens of this table have been skipped. */
    uint64_t span;
    unsigned skips;
    bool is_open; /* `read` is open */
    struct repli_timer timer;
    uint64_t retry_ns; /* the next backoff delay, or 0 for the initial one */
    unsigned tries;    /* failures since `table_after` last advanced */
    int failure;       /* the error of the last attempt */
};
/* Starts a new scan at the first table, or resumes a paused one where it failed. Callbacks may run
 * before this returns. */
void repli_keyspace_scan_run(struct repli_keyspace_scan *scan);
/* Gives a scan that is not running other `tables`, and makes it begin again. If `after` exceeds
 * scan->after, there must be one table, and the scan begins after that token. The backoff stays. */
void repli_keyspace_scan_reset(struct repli_keyspace_scan *scan, const struct base_uuid *tables,
                               size_t table_count, int64_t after);
/* Makes the read a streaming read. Call it from `prepare`. `has_most_rows` says that the local
 * store probably lacks little. The read then compares it with the sources if possible, and writes
 * the differences itself, so that repli_keyspace_scan_prepare_write() yields no mutations. */
void repli_keyspace_scan_prepare_copy(struct repli_keyspace_scan *scan, bool has_most_rows);
/* Prepares `op` to apply the current page, with its tombstones, to the local store as streamed
 * data. The mutations replace the contents of `group`, and op->mutation_count may be 0. The caller
 * sets op->done and op->ctx. Returns CORRUPT if the page is malformed. */
BASE_MUST int repli_keyspace_scan_prepare_write(const struct repli_keyspace_scan *scan,
                                                struct base_buf *group, struct repl_store_op *op,
                                                struct base_err *err);
/* Accepts the current page and requests the next one. */
void repli_keyspace_scan_next(struct repli_keyspace_scan *scan);
/* Reports that the current page could not be processed, or that reading the next one failed. The
 * scan repeats from that point after a backoff, unless `tries_max` is reached. */
void repli_keyspace_scan_retry(struct repli_keyspace_scan *scan, int rc, const char *text);
/* Resumes a paused scan after the token `upto` of the table in which it failed. */
void repli_keyspace_scan_skip(struct repli_keyspace_scan *scan, int64_t upto);
/* Cancels the scan and releases its resources. May be called at any time, even if it never
 * started. */
void repli_keyspace_scan_close(struct repli_keyspace_scan *scan);

#endif
