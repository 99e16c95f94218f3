/* Statistics of the reads and writes of a store, like Cassandra's TableMetrics. All functions but
 * init and fini are thread-safe, and their locks are leaves. */
#ifndef LSM_ACTIVITY_ACTIVITY_H
#define LSM_ACTIVITY_ACTIVITY_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/container/meter.h"

/* Latencies (latencies.c). */

/* The histograms of a table since it was opened. Except for scans, the counts are estimates,
 * because most operations are not measured. */
struct lsm_latencies {
    struct base_meter read_ns;               /* reads of one partition, from opening to end */
    struct base_histogram sstables_per_read; /* of the same reads, plus one */
    struct base_meter scan_ns;               /* reads of a token range */
    struct base_meter write_ns;              /* applying a mutation to the memtable */
    /* Live rows and tombstones of both kinds of reads, plus one. Their maxima are exact. */
    struct base_histogram rows_per_read, tombstones_per_read;
};
struct lsmi_timings {
    pthread_mutex_t lock;
    struct lsm_latencies latencies;
    _Atomic uint64_t rows_max, tombstones_max; /* of any read so far; they change under `lock` */
};
/* What one read has done. */
struct lsmi_read_activity {
    bool is_scan;
    uint64_t weight; /* see lsmi_timing_weight(); the times and `sstables` are unset if it is 0 */
    uint64_t began_ns, ended_ns, sstables, rows, tombstones;
};
void lsmi_timings_init(struct lsmi_timings *timings);
void lsmi_timings_fini(struct lsmi_timings *timings);

/* A table's first LSMI_TIMED_FIRST reads and writes are all measured, and later one in
 * LSMI_TIMING_INTERVAL. That is a prime, so that it does not keep step with a periodic workload. */
enum { LSMI_TIMED_FIRST = 1000, LSMI_TIMING_INTERVAL = 127 };
/* Returns the number of operations that a measurement of operation `number` (from 0) stands for, or
 * 0 if it is not to be measured. */
static inline unsigned lsmi_timing_weight(uint64_t number)
{
    return number < LSMI_TIMED_FIRST ? 1 : number % LSMI_TIMING_INTERVAL ? 0 : LSMI_TIMING_INTERVAL;
}
/* Records a read. It takes the lock only if the read was measured or exceeds a maximum. */
void lsmi_timings_add_read(struct lsmi_timings *timings, const struct lsmi_read_activity *read);
void lsmi_timings_add_write(struct lsmi_timings *timings, uint64_t now_ns, uint64_t ns,
                            uint64_t weight);
void lsmi_timings_get(struct lsmi_timings *timings, struct lsm_latencies *out);

/* The most active partitions (top_partitions.c). */

enum lsm_access { LSM_ACCESS_READ, LSM_ACCESS_WRITE, LSM_ACCESS_KINDS };
enum { LSM_SAMPLE_CAPACITY_MAX = 1024, LSM_SAMPLE_PKEY_LEN_MAX = 272 };
struct lsm_sampled_partition {
    int64_t token;
    /* The partition was accessed between `count - error` and `count` times. */
    uint64_t count, error;
    struct base_uuid table_id;
    size_t pkey_len; /* may exceed the size of `pkey`, which then has only the first bytes */
    uint8_t pkey[LSM_SAMPLE_PKEY_LEN_MAX];
};
/* One sampling. The caller sets the inputs and zeroes the rest. */
struct lsm_sample {
    const struct base_uuid *tables; /* the tables to sample; borrowed */
    size_t table_count;             /* 0 selects all tables */
    size_t capacity; /* partitions tracked for each kind of access; 1 to LSM_SAMPLE_CAPACITY_MAX */
    /* By enum lsm_access: an array of `capacity` items, or NULL to ignore that kind. When the
     * sampling has ended, its first `counts[kind]` items are valid, the most frequent first. */
    struct lsm_sampled_partition *partitions[LSM_ACCESS_KINDS];
    size_t counts[LSM_ACCESS_KINDS];
};

/* Runs at most one sampling at a time. */
struct lsm_sampler {
    pthread_mutex_t lock;
    _Atomic(struct lsm_sample *) sample; /* NULL while none is running; changes under `lock` */
};
void lsmi_sampler_init(struct lsm_sampler *sampler);
void lsmi_sampler_fini(struct lsm_sampler *sampler); /* no sampling may be running */
/* Starts to record accesses in `sample`. Returns BUSY if another sampling is running. Otherwise the
 * caller must not touch `sample` before it has called lsm_sampler_end(). */
BASE_MUST int lsm_sampler_begin(struct lsm_sampler *sampler, struct lsm_sample *sample);
/* Returns false once the sampling has been cancelled. */
bool lsm_sampler_is_running(struct lsm_sampler *sampler, const struct lsm_sample *sample);
/* Stops recording for the running sampling, and returns false if there is none. */
bool lsm_sampler_cancel(struct lsm_sampler *sampler);
/* Ends the sampling, whether or not it has been cancelled, and sorts its results. */
void lsm_sampler_end(struct lsm_sampler *sampler, struct lsm_sample *sample);

void lsmi_sampler_record(struct lsm_sampler *sampler, enum lsm_access kind,
                         struct base_uuid table_id, struct base_slice pkey);
/* Reports an access to the partition `pkey`, which must not be empty. */
static inline void lsmi_sampler_note(struct lsm_sampler *sampler, enum lsm_access kind,
                                     const struct base_uuid *table_id, struct base_slice pkey)
{
    if (BASE_UNLIKELY(atomic_load_explicit(&sampler->sample, memory_order_relaxed) != NULL))
        lsmi_sampler_record(sampler, kind, *table_id, pkey);
}

#endif
