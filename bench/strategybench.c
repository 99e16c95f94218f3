/* strategybench loads one table under a compaction strategy through the store's interface, and
 * prints its write, read and space amplification and the peak memory of the process.
 *
 * Usage: strategybench [-n ROWS] [-s SENSORS] [-r READS] [-d DIR] [-o] [-k] [-f FP_CHANCE]
 *                      STRATEGY [OPTION=VALUE]...
 *
 * STRATEGY is SizeTiered, Leveled, TimeWindow or Unified, and the options are those of CQL's
 * `compaction` map. The rows are readings in time order, one per sensor every 30 minutes. With -o
 * they are single-row partitions, each overwritten four times on average in random order. With -k
 * the final major compaction, which measures the space amplification, is skipped.
 *
 * Point reads run twice. The first run has the default cache, and counts block reads and CPU time.
 * The second has no cache, so that every SSTable that a read touches shows up as a file read. */
#include <stdio.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/fs.h"
#include "lsm/lsm.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/schema/schema.h"
#include "model/type/key.h"
#include "model/type/type.h"
#include "node/os/os.h"

enum { GROUP = 1000, INTERVAL_S = 1800, WRITES_PER_KEY = 4, OPTIONS_MAX = 16 };
#define START_S INT64_C(1700000000)

static uint64_t rows = 50000000, sensors = 100000, reads = 200000;
static bool overwrites;
static struct lsm_store *store;
static struct lsm_table *table;
static struct base_err err;

static void must(int rc)
{
    if (rc != BASE_OK) {
        fprintf(stderr, "strategybench: %s\n", base_err_message(&err, rc));
        exit(1);
    }
}

/* A file system that counts the reads of the main thread, and the files that each query reads. */

static _Thread_local uint64_t query_number, block_reads, files_read;

struct counted_file {
    struct base_file file, *inner;
    uint64_t last_query;
};

static int read_counted(struct base_file *f, uint64_t offset, void *buf, size_t len, size_t *got,
                        struct base_err *cause)
{
    struct counted_file *counted = BASE_CONTAINER(f, struct counted_file, file);
    if (query_number) {
        block_reads++;
        files_read += counted->last_query != query_number;
        counted->last_query = query_number;
    }
    return base_file_read(counted->inner, offset, buf, len, got, cause);
}

static int size_counted(struct base_file *f, uint64_t *size, struct base_err *cause)
{
    return base_file_size(BASE_CONTAINER(f, struct counted_file, file)->inner, size, cause);
}

static void close_counted(struct base_file *f)
{
    struct counted_file *counted = BASE_CONTAINER(f, struct counted_file, file);
    base_file_close(counted->inner);
    free(counted);
}

static int open_counted(struct base_fs *fs, const char *path, int flags, struct base_file **out,
                        struct base_err *cause)
{
    static const struct base_file_ops ops = {
        .read = read_counted, .size = size_counted, .close = close_counted};
    (void)fs;
    int rc = base_fs_open(node_posix_fs(), path, flags, out, cause);
    if (rc != BASE_OK || flags != BASE_OPEN_READ || !strstr(path, ".sst"))
        return rc;
    struct counted_file *counted = malloc(sizeof *counted);
    must(counted ? BASE_OK : BASE_E_NOMEM);
    *counted = (struct counted_file){{&ops}, *out, 0};
    *out = &counted->file;
    return BASE_OK;
}

/* The workload. */

static uint64_t mix(uint64_t x)
{
    x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9) + 1;
    x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
    return x ^ x >> 31;
}

/* Encodes the key of write number `i`. */
static void build_key(uint64_t i, struct base_buf *pkey, struct base_buf *ckey)
{
    uint8_t bytes[8];
    bool is_exact = true;
    base_buf_reset(pkey);
    base_buf_reset(ckey);
    base_put_be64(bytes, overwrites ? mix(i) % (rows / WRITES_PER_KEY + 1) : i % sensors);
    must(model_pkey_put(base_slice(bytes, 8), pkey));
    base_put_be64(bytes, ((uint64_t)START_S + i / sensors * INTERVAL_S) * 1000);
    if (!overwrites)
        must(model_ckey_put(model_type_scalar(MODEL_TYPE_TIMESTAMP), false, base_slice(bytes, 8),
                            ckey, &is_exact, &err));
    must(model_ckey_end(MODEL_KEY_AT, ckey));
}

static void load(struct base_uuid table_id, uint64_t *disk_peak)
{
    struct base_buf group, pkey, ckey, row, *bufs[] = {&group, &pkey, &ckey, &row};
    for (size_t i = 0; i < BASE_COUNT(bufs); i++)
        base_buf_init(bufs[i], 1 << 24);
    for (uint64_t i = 0; i < rows;) {
        size_t count = 0;
        base_buf_reset(&group);
        for (; count < GROUP && i < rows; count++, i++) {
            const uint64_t values[] = {mix(~i), mix(i) % 1000};
            struct model_row_builder b;
            build_key(i, &pkey, &ckey);
            base_buf_reset(&row);
            must(model_row_begin(
                &b, &row, START_S * 1000000 + (int64_t)(i * INTERVAL_S * 1000000 / sensors)));
            must(model_row_put_liveness(&b, 0, 0));
            for (uint32_t k = 0; k < BASE_COUNT(values); k++)
                must(model_row_put_value(&b, k + 1, base_slice(&values[k], 8)));
            model_row_end(&b);
            must(model_mutation_put_row(&group, table_id, base_buf_view(&pkey),
                                        base_buf_view(&ckey), base_buf_view(&row)));
        }
        must(lsm_write(store, base_buf_view(&group), count, LSM_DURABLE_LOG, UINT64_C(600000000000),
                       &err));
        struct lsm_table_stats stats;
        lsm_table_get_stats(table, &stats);
        *disk_peak = stats.disk_bytes > *disk_peak ? stats.disk_bytes : *disk_peak;
    }
    for (size_t i = 0; i < BASE_COUNT(bufs); i++)
        base_buf_fini(bufs[i]);
    must(lsm_flush(store, table, NULL, &err));
    must(lsm_quiesce(store, &err));
}

/* Reads `count` random rows, and returns how many of these reads read at most one file. */
static uint64_t read_rows(uint64_t count)
{
    static uint64_t queries;
    struct base_buf pkey, ckey;
    struct model_source *source = NULL;
    uint64_t single = 0;
    base_buf_init(&pkey, 100);
    base_buf_init(&ckey, 100);
    block_reads = files_read = 0;
    for (uint64_t i = 0; i < count; i++) {
        const uint64_t files_before = files_read;
        struct model_partition partition;
        struct model_item item;
        query_number = ++queries;
        build_key(mix(query_number + rows) % rows, &pkey, &ckey);
        const struct model_range range = {base_buf_view(&ckey), base_buf_view(&ckey)};
        struct model_read cmd = MODEL_READ_INIT;
        cmd.pkey = base_buf_view(&pkey);
        cmd.slices = (struct model_slices){&range, 1};
        cmd.now_s = START_S;
        must(lsm_read(table, &cmd, false, NULL, 0, source, &source, &err));
        must(source->ops->partition(source, &partition, &err));
        must(source->ops->next(source, &item, &err));
        if (item.kind != MODEL_ITEM_ROW)
            must(base_err_set(&err, BASE_E_NOTFOUND, "a row that was written is missing"));
        single += files_read - files_before <= 1;
    }
    query_number = 0;
    if (source)
        source->ops->close(source);
    base_buf_fini(&pkey);
    base_buf_fini(&ckey);
    return single;
}

/* Reporting. */

static double get_cpu_s(void)
{
    struct rusage usage;
    getrusage(RUSAGE_SELF, &usage);
    return (double)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
           (double)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6;
}

static double get_peak_memory_mib(void)
{
    struct rusage usage;
    getrusage(RUSAGE_SELF, &usage);
    return (double)usage.ru_maxrss / 1024;
}

static void open_store(const struct lsm_options *options, const struct lsm_table_desc *desc)
{
    must(lsm_open(options, &store, &err));
    must(lsm_table_open(store, desc, &table, &err));
    must(lsm_replay(store, &err));
}

static void run(struct lsm_options *options, const struct lsm_table_desc *desc, bool compacts)
{
    const double mib = 1 << 20;
    struct lsm_stats loaded, compacted;
    uint64_t disk_peak = 0;
    open_store(options, desc);
    load(desc->id, &disk_peak);
    lsm_get_stats(store, &loaded);
    printf("load: %llu rows, %.1f s CPU, %llu flushes, %llu compactions\n",
           (unsigned long long)rows, get_cpu_s(), (unsigned long long)loaded.flushes,
           (unsigned long long)loaded.compactions);
    printf("write amplification: %.2f (SSTable bytes written per byte flushed)\n",
           1 + (double)loaded.compacted_bytes_written / (double)loaded.flushed_bytes);
    printf("on disk: %llu SSTables, %.0f MiB (at most %.0f MiB between compactions)\n",
           (unsigned long long)loaded.sstable_count, (double)loaded.disk_bytes / mib,
           (double)(disk_peak > loaded.disk_bytes ? disk_peak : loaded.disk_bytes) / mib);
    printf("peak memory of the load: %.0f MiB\n", get_peak_memory_mib());

    (void)read_rows(reads); /* warms the cache */
    double cpu_s = get_cpu_s();
    (void)read_rows(reads);
    printf("point read: %.2f block reads, %.1f us CPU\n", (double)block_reads / (double)reads,
           (get_cpu_s() - cpu_s) * 1e6 / (double)reads);
    printf("peak memory with reads: %.0f MiB\n", get_peak_memory_mib());

    must(lsm_close(store, 0, &err));
    options->cache_size_max = 0;
    open_store(options, desc);
    const uint64_t count = reads / 10 + 1;
    (void)read_rows(count); /* loads the Bloom filters */
    const uint64_t single = read_rows(count);
    printf("point read: %.2f SSTables, %.1f %% of the reads touch one\n",
           (double)files_read / (double)count, 100 * (double)single / (double)count);

    if (compacts) {
        must(lsm_compact(store, table, NULL, &err));
        lsm_get_stats(store, &compacted);
        printf("space amplification: %.2f (%.0f MiB after a major compaction)\n",
               (double)loaded.disk_bytes / (double)compacted.disk_bytes,
               (double)compacted.disk_bytes / mib);
    }
    must(lsm_close(store, 0, &err));
}

/* Parses the strategy's name and its options. */
static struct model_compaction parse_strategy(int argc, char **argv)
{
    struct model_option items[OPTIONS_MAX];
    struct model_compaction compaction;
    char class[64];
    snprintf(class, sizeof class, "%sCompactionStrategy", argv[0]);
    items[0] = (struct model_option){BASE_SLICE_LIT("class"), base_slice_str(class)};
    for (int i = 1; i < argc; i++) {
        const size_t len = strcspn(argv[i], "=");
        items[i] = (struct model_option){base_slice(argv[i], len),
                                         base_slice_str(argv[i] + len + (argv[i][len] == '='))};
    }
    must(model_compaction_parse(&(struct model_options){items, (size_t)argc}, &compaction, &err));
    return compaction;
}

int main(int argc, char **argv)
{
    struct lsm_table_desc desc = lsm_table_desc((struct base_uuid){{1}}, "bench.readings");
    const char *parent = "/tmp";
    bool compacts = true, is_valid = true;
    for (int option; (option = getopt(argc, argv, "n:s:r:d:f:ok")) != -1;) {
        uint64_t *number = option == 'n' ? &rows : option == 's' ? &sensors : &reads;
        if (strchr("nsr", option))
            is_valid &= (*number = strtoull(optarg, NULL, 10)) > 0;
        parent = option == 'd' ? optarg : parent;
        desc.bloom_fp_chance = option == 'f' ? strtod(optarg, NULL) : desc.bloom_fp_chance;
        overwrites |= option == 'o';
        compacts &= option != 'k';
        is_valid &= option != '?';
    }
    if (!is_valid || optind == argc || argc - optind > OPTIONS_MAX) {
        fprintf(stderr, "usage: strategybench [-n ROWS] [-s SENSORS] [-r READS] [-d DIR] [-o] [-k] "
                        "[-f FP_CHANCE] SizeTiered|Leveled|TimeWindow|Unified [OPTION=VALUE]...\n");
        return 2;
    }
    desc.compaction = parse_strategy(argc - optind, argv + optind);

    char dir[4000], command[4100];
    struct base_fs_ops ops = *node_posix_fs()->ops;
    struct base_fs fs = {&ops};
    struct lsm_options options;
    ops.open = open_counted;
    snprintf(dir, sizeof dir, "%.3000s/strategybench-%d", parent, (int)getpid());
    lsm_options_init(&options);
    options.dir = dir;
    options.fs = &fs;
    options.clock = node_real_clock();
    options.random = node_real_random();
    options.compaction_rate_bytes_s = 0;
    must(node_executor_open(&options.executor, &err));
    run(&options, &desc, compacts);
    node_executor_close(options.executor);
    snprintf(command, sizeof command, "rm -rf '%s'", dir);
    return system(command) == 0 ? 0 : 1;
}
