/* The request history, a circular buffer of samples. It keeps histograms rather than percentiles,
 * because the percentiles of several members cannot be combined. */
#include "server/http/history.h"

#include "base/json.h"
#include "replication/replication.h"

static void take_sample(struct serveri_history_sample *sample, const struct repl_stats *stats,
                        struct base_mono_ns now)
{
    sample->time = now;
    sample->reads = (uint32_t)(stats->read_latency.count + stats->range_latency.count);
    sample->writes = (uint32_t)(stats->write_latency.count + stats->conditional_latency.count);
    for (size_t i = 0; i < BASE_HISTOGRAM_BUCKETS; i++)
        sample->latencies[i] =
            (uint32_t)(stats->read_latency.counts[i] + stats->range_latency.counts[i] +
                       stats->write_latency.counts[i] + stats->conditional_latency.counts[i]);
}

void serveri_history_add(struct serveri_history *history, const struct repl_stats *stats,
                         struct base_mono_ns now)
{
    take_sample(&history->samples[history->count++ % SERVERI_HISTORY_SAMPLES], stats, now);
}

static void put_interval(struct base_json_writer *w, const struct serveri_history_sample *start,
                         const struct serveri_history_sample *end, struct base_mono_ns now)
{
    base_json_open_object(w, NULL);
    base_json_u64(w, "age_ms", (now.ns - end->time.ns) / 1000000);
    base_json_u64(w, "duration_ms", (end->time.ns - start->time.ns) / 1000000);
    base_json_u64(w, "reads", end->reads - start->reads);
    base_json_u64(w, "writes", end->writes - start->writes);

    base_json_open_array(w, "buckets");
    for (size_t i = 0; i < BASE_HISTOGRAM_BUCKETS; i++) {
        if (end->latencies[i] == start->latencies[i])
            continue;
        base_json_open_array(w, NULL);
        if (i + 1 < BASE_HISTOGRAM_BUCKETS)
            base_json_u64(w, NULL, base_histogram_bound(i));
        else
            base_json_null(w, NULL);
        base_json_u64(w, NULL, end->latencies[i] - start->latencies[i]);
        base_json_close_array(w);
    }
    base_json_close_array(w);

    base_json_close_object(w);
}

int serveri_history_write(const struct serveri_history *history, const struct repl_stats *stats,
                          struct base_mono_ns now, struct base_buf *out)
{
    const uint64_t size = SERVERI_HISTORY_SAMPLES;
    const uint64_t oldest = history->count > size ? history->count - size : 0;
    struct base_json_writer w;
    base_json_writer_init(&w, out);
    base_json_open_array(&w, NULL);
    for (uint64_t i = oldest; i + 1 < history->count; i++)
        put_interval(&w, &history->samples[i % size], &history->samples[(i + 1) % size], now);

    if (stats && history->count) {
        struct serveri_history_sample present;
        take_sample(&present, stats, now);
        put_interval(&w, &history->samples[(history->count - 1) % size], &present, now);
    }
    base_json_close_array(&w);
    return base_json_finish(&w);
}
