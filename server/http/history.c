/* The request history, a circular buffer of samples. It keeps histograms rather than percentiles,
 * because the percentiles of several members cannot be combined. */
#include "server/http/history.h"

#include "base/json.h"
#include "replication/replication.h"

static struct serveri_history_counts get_counts(const struct repl_stats *stats)
{
    struct serveri_history_counts counts = {
        .reads = (uint32_t)(stats->read_latency.count + stats->range_latency.count),
        .writes = (uint32_t)(stats->write_latency.count + stats->conditional_latency.count)};
    for (size_t i = 0; i < BASE_HISTOGRAM_BUCKETS; i++)
        counts.latencies[i] =
            (uint32_t)(stats->read_latency.counts[i] + stats->range_latency.counts[i] +
                       stats->write_latency.counts[i] + stats->conditional_latency.counts[i]);
    return counts;
}

static struct serveri_history_counts subtract(struct serveri_history_counts a,
                                              const struct serveri_history_counts *b)
{
    a.reads -= b->reads;
    a.writes -= b->writes;
    for (size_t i = 0; i < BASE_HISTOGRAM_BUCKETS; i++)
        a.latencies[i] -= b->latencies[i];
    return a;
}

void serveri_history_add(struct serveri_history *history, const struct repl_stats *stats,
                         const struct repl_stats *reported, struct base_mono_ns now)
{
    history->samples[history->count++ % SERVERI_HISTORY_SAMPLES] =
        (struct serveri_history_sample){now, get_counts(stats), get_counts(reported)};
}

static void put_counts(struct base_json_writer *w, struct serveri_history_counts counts)
{
    base_json_u64(w, "reads", counts.reads);
    base_json_u64(w, "writes", counts.writes);

    base_json_open_array(w, "buckets");
    for (size_t i = 0; i < BASE_HISTOGRAM_BUCKETS; i++) {
        if (!counts.latencies[i])
            continue;
        base_json_open_array(w, NULL);
        if (i + 1 < BASE_HISTOGRAM_BUCKETS)
            base_json_u64(w, NULL, base_histogram_bound(i));
        else
            base_json_null(w, NULL);
        base_json_u64(w, NULL, counts.latencies[i]);
        base_json_close_array(w);
    }
    base_json_close_array(w);
}

static void put_interval(struct base_json_writer *w, const struct serveri_history_sample *start,
                         const struct serveri_history_sample *end, struct base_mono_ns now)
{
    const struct serveri_history_counts all = subtract(end->all, &start->all),
                                        reported = subtract(end->reported, &start->reported);
    base_json_open_object(w, NULL);
    base_json_u64(w, "age_ms", (now.ns - end->time.ns) / 1000000);
    base_json_u64(w, "duration_ms", (end->time.ns - start->time.ns) / 1000000);
    put_counts(w, all);

    if (reported.reads || reported.writes) {
        base_json_open_object(w, "own");
        put_counts(w, subtract(all, &reported));
        base_json_close_object(w);
    }
    base_json_close_object(w);
}

int serveri_history_write(const struct serveri_history *history, const struct repl_stats *stats,
                          const struct repl_stats *reported, struct base_mono_ns now,
                          struct base_buf *out)
{
    const uint64_t size = SERVERI_HISTORY_SAMPLES;
    const uint64_t oldest = history->count > size ? history->count - size : 0;
    struct base_json_writer w;
    base_json_writer_init(&w, out);
    base_json_open_array(&w, NULL);
    for (uint64_t i = oldest; i + 1 < history->count; i++)
        put_interval(&w, &history->samples[i % size], &history->samples[(i + 1) % size], now);

    if (stats && history->count) {
        struct serveri_history_sample present = {now, get_counts(stats), get_counts(reported)};
        put_interval(&w, &history->samples[(history->count - 1) % size], &present, now);
    }
    base_json_close_array(&w);
    return base_json_finish(&w);
}
