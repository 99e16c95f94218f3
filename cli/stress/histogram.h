/* Log-linear latency histogram, like HdrHistogram. Values are in nanoseconds. Each power of two has
 * 128 buckets, so the relative error is at most 1/128. */
#ifndef CLI_STRESS_HISTOGRAM_H
#define CLI_STRESS_HISTOGRAM_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

/* The buckets cover values up to 2^51 ns (26 days). */
enum { CLI_HISTOGRAM_SUB_BUCKETS = 128, CLI_HISTOGRAM_BUCKETS = 46 * CLI_HISTOGRAM_SUB_BUCKETS };

struct cli_histogram {
    uint64_t count, sum, min, max;
    uint64_t buckets[CLI_HISTOGRAM_BUCKETS];
};

void cli_histogram_record(struct cli_histogram *h, uint64_t value);
/* Merges `from` into `into`. */
void cli_histogram_merge(struct cli_histogram *into, const struct cli_histogram *from);
/* Returns the smallest bucket upper bound that at least `percent` (0..100) of the values do not
 * exceed, capped at the maximum. Returns 0 if the histogram is empty. */
uint64_t cli_histogram_percentile(const struct cli_histogram *h, double percent);
/* Returns the mean, or 0 if the histogram is empty. */
double cli_histogram_mean(const struct cli_histogram *h);
/* Writes the percentile distribution in milliseconds, in the .hgrm format that HdrHistogram's
 * plotter reads. Returns false on a write error. */
bool cli_histogram_write(const struct cli_histogram *h, FILE *out);

#endif
