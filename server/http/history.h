/* The recent history of the requests that this node has coordinated, from which the dashboard draws
 * its charts when it opens. The history has a fixed size of about 120 KiB, is kept only in memory,
 * and contains nothing that /metrics does not show. It is not thread-safe. */
#ifndef SERVER_HTTP_HISTORY_H
#define SERVER_HTTP_HISTORY_H

#include "base/clock.h"
#include "base/container/histogram.h"

struct repl_stats;

enum { SERVERI_HISTORY_INTERVAL_S = 5, SERVERI_HISTORY_SAMPLES = 121 }; /* ten minutes */

/* The counts since startup, modulo 2^32. Only differences between samples are reported. */
struct serveri_history_counts {
    uint32_t reads, writes;
    uint32_t latencies[BASE_HISTOGRAM_BUCKETS]; /* of reads and writes together */
};

struct serveri_history_sample {
    struct base_mono_ns time;
    struct serveri_history_counts all, reported;
};

/* A zeroed history is empty. */
struct serveri_history {
    uint64_t count; /* the number of samples ever added */
    struct serveri_history_sample samples[SERVERI_HISTORY_SAMPLES];
};

/* Adds a sample, which replaces the oldest if the history is full. `reported` is the part of
 * `stats` that SQL clients have reported. */
void serveri_history_add(struct serveri_history *history, const struct repl_stats *stats,
                         const struct repl_stats *reported, struct base_mono_ns now);
/* Appends the intervals between the samples to `out` as a JSON array, oldest first. Each has
 * "age_ms" (since its end, so that clocks need not agree), "duration_ms", "reads", "writes", and
 * "buckets" in the format of proxyhistograms. If SQL clients have reported some of the requests,
 * "own" has the last three members again without those. Unless `stats` is NULL, a last interval of
 * any length leads from the newest sample to those current counts. Fails with NOMEM or LIMIT. */
BASE_MUST int serveri_history_write(const struct serveri_history *history,
                                    const struct repl_stats *stats,
                                    const struct repl_stats *reported, struct base_mono_ns now,
                                    struct base_buf *out);

#endif
