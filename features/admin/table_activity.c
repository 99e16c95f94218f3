/* The nodetool commands tablehistograms and toppartitions, and their formatters. The store collects
 * the data (lsm/activity/activity.h). */
#include <stdio.h>
#include <time.h>

#include "base/clock.h"
#include "features/admin/admin_private.h"
#include "features/admin/render/render.h"
#include "lsm/activity/activity.h"
#include "lsm/lsm.h"
#include "model/schema/schema.h"
#include "model/type/key.h"
#include "model/type/type.h"
#include "node/client.h"
#include "node/cluster/service.h"

/* The tablehistograms command. */

static const struct {
    const char *label, *key;
    double quantile;
} points[] = {{"50%", "50%", 0.5},  {"75%", "75%", 0.75}, {"95%", "95%", 0.95},
              {"98%", "98%", 0.98}, {"99%", "99%", 0.99}, {"Min", "min", 0},
              {"Max", "max", 1}};

/* Writes the percentiles of `h`, each as (value - offset) / divisor. */
static void put_histogram(struct admini_call *call, const char *name,
                          const struct base_histogram *h, uint64_t offset, double divisor)
{
    base_json_open_object(&call->json, name);
    for (size_t i = 0; i < BASE_COUNT(points); i++) {
        const uint64_t value = base_histogram_percentile(h, points[i].quantile);
        admini_put_double(call, points[i].key,
                          value > offset ? (double)(value - offset) / divisor : 0);
    }
    admini_put_u64(call, "count", h->count);
    base_json_close_object(&call->json);
}

static void put_table_histograms(struct admini_call *call, const struct model_table *table,
                                 struct lsm_table *stored)
{
    struct lsm_latencies latencies;
    struct base_histogram partition_sizes, cell_counts;
    lsm_table_get_histograms(stored, &latencies, &partition_sizes, &cell_counts);
    base_json_open_object(&call->json, NULL);
    admini_put_slice(call, "keyspace", table->keyspace);
    admini_put_slice(call, "table", table->name);
    put_histogram(call, "read_latency_micros", &latencies.read_ns.values, 0, 1000);
    put_histogram(call, "write_latency_micros", &latencies.write_ns.values, 0, 1000);
    put_histogram(call, "sstables_per_read", &latencies.sstables_per_read, 1, 1);
    put_histogram(call, "partition_size_bytes", &partition_sizes, 0, 1);
    put_histogram(call, "cell_count", &cell_counts, 1, 1);
    base_json_close_object(&call->json);
}

int admini_tablehistograms(struct admini_call *call)
{
    struct admini_tables tables;
    BASE_TRY(admini_select_tables(call, call->args, call->arg_count, &tables));
    base_json_open_array(&call->json, "tables");
    for (size_t i = 0; i < tables.count; i++)
        put_table_histograms(call, tables.items[i].table, tables.items[i].stored);
    base_json_close_array(&call->json);
    return BASE_OK;
}

static void show_table_histograms(struct admini_renderer *l, struct base_slice table)
{
    static const struct {
        const char *key;
        int decimals;
    } columns[] = {{"read_latency_micros", 2},
                   {"write_latency_micros", 2},
                   {"sstables_per_read", 2},
                   {"partition_size_bytes", 0},
                   {"cell_count", 0}};

    admini_put_members(l, table, "{keyspace}/{table}");
    admini_put(l, " histograms\n%-10s%18s%18s%18s%18s%18s\n", "Percentile", "Read Latency",
               "Write Latency", "SSTables", "Partition Size", "Cell Count");
    admini_put(l, "%-10s%18s%18s%18s%18s\n", "", "(micros)", "(micros)", "", "(bytes)");

    for (size_t row = 0; row < BASE_COUNT(points); row++) {
        admini_put(l, "%-10s", points[row].label);
        for (size_t i = 0; i < BASE_COUNT(columns); i++)
            admini_put(l, "%18.*f", columns[i].decimals,
                       admini_get_number(base_json_member(table, columns[i].key), points[row].key));
        admini_put(l, "\n");
    }
    admini_put(l, "\n");
}

void admini_show_tablehistograms(struct admini_renderer *l, struct base_slice json)
{
    ADMINI_FOREACH (l, walk, base_json_member(json, "tables"))
        show_table_histograms(l, walk.value);
}

/* The toppartitions command. */

enum { DURATION_MS_MAX = 3600000, POLL_MS = 20, KEY_TEXT_SIZE_MAX = 64 << 10 };

static const struct {
    const char *name, *key;
} samplers[LSM_ACCESS_KINDS] = {
    [LSM_ACCESS_READ] = {"READS", "reads"}, [LSM_ACCESS_WRITE] = {"WRITES", "writes"}};

struct top_request {
    uint64_t capacity, top_count, duration_ms;
    unsigned kinds; /* a bit for each enum lsm_access */
    bool stops;
    const char *keyspace, *table; /* NULL selects all */
};

static bool is_number(const char *text)
{
    return text[0] && !text[strspn(text, "0123456789")];
}

static int parse_number(const char *what, const char *text, uint64_t max, uint64_t *out,
                        struct base_err *err)
{
    *out = is_number(text) ? strtoull(text, NULL, 10) : 0;
    if (*out >= 1 && *out <= max)
        return BASE_OK;
    return base_err_set(err, BASE_E_SYNTAX, "%s must be a number from 1 to %llu, not \"%s\"", what,
                        (unsigned long long)max, text);
}

static int parse_samplers(const char *list, unsigned *kinds, struct base_err *err)
{
    *kinds = 0;
    do {
        const struct base_slice name = base_slice(list, strcspn(list, ","));
        unsigned kind = 0;
        while (kind < LSM_ACCESS_KINDS &&
               !base_slice_equal_nocase(name, base_slice_str(samplers[kind].name)))
            kind++;
        if (kind == LSM_ACCESS_KINDS)
            return base_err_set(err, BASE_E_SYNTAX,
                                "unknown sampler \"%.*s\"; the samplers are READS and WRITES",
                                BASE_SLICE_ARG(name));
        *kinds |= 1u << kind;
        list += name.len;
    } while (*list++);
    return BASE_OK;
}

static int parse_top_request(const struct admini_call *call, struct top_request *r)
{
    const char *operands[3];
    size_t count = 0;
    *r = (struct top_request){.capacity = 256, .top_count = 10, .duration_ms = 10000, .kinds = ~0u};

    for (size_t i = 0; i < call->arg_count; i++) {
        const char *arg = call->args[i];
        const bool has_value = i + 1 < call->arg_count;
        if (admini_is_option(arg, "-t", "--stop"))
            r->stops = true;
        else if (has_value && admini_is_option(arg, "-a", "--samplers"))
            BASE_TRY(parse_samplers(call->args[++i], &r->kinds, call->err));
        else if (has_value && admini_is_option(arg, "-k", "--top-count"))
            BASE_TRY(parse_number(arg, call->args[++i], LSM_SAMPLE_CAPACITY_MAX, &r->top_count,
                                  call->err));
        else if (has_value && admini_is_option(arg, "-s", "--capacity"))
            BASE_TRY(parse_number(arg, call->args[++i], LSM_SAMPLE_CAPACITY_MAX, &r->capacity,
                                  call->err));
        else if (arg[0] != '-' && count < BASE_COUNT(operands))
            operands[count++] = arg;
        else
            return base_err_set(call->err, BASE_E_SYNTAX, "unexpected argument \"%s\"", arg);
    }

    if (count > 0 && (count == 3 || is_number(operands[count - 1])))
        BASE_TRY(parse_number("the duration in milliseconds", operands[--count], DURATION_MS_MAX,
                              &r->duration_ms, call->err));
    r->keyspace = count > 0 && strcmp(operands[0], "*") != 0 ? operands[0] : NULL;
    r->table = r->keyspace && count > 1 && strcmp(operands[1], "*") != 0 ? operands[1] : NULL;

    if (r->top_count > r->capacity)
        return base_err_set(call->err, BASE_E_SYNTAX,
                            "the number of partitions (-k) must not exceed the capacity (-s)");
    return BASE_OK;
}

/* Restricts the sample to the tables of the requested keyspace, or to the requested table. */
static int find_tables(struct admini_call *call, const struct top_request *r,
                       struct lsm_sample *sample)
{
    const char *names[] = {r->keyspace, r->table};
    struct admini_tables tables;
    BASE_TRY(admini_select_tables(call, names, r->table ? 2 : 1, &tables));
    if (tables.count == 0)
        return base_err_set(call->err, BASE_E_NOTFOUND, "keyspace %s has no tables", r->keyspace);
    struct base_uuid *ids = base_arena_alloc(&call->arena, tables.count * sizeof *ids);
    if (!ids)
        return base_err_no_memory(call->err, NULL);
    for (size_t i = 0; i < tables.count; i++)
        ids[i] = tables.items[i].table->id;
    sample->tables = ids;
    sample->table_count = tables.count;
    return BASE_OK;
}

/* Returns an error with the reason if the sampling must end early. The store cannot change owner
 * during a command, so a daemon that asks for the directory is such a reason.
 *
 * An owner that stops or gives up the directory also interrupts the commands of other processes.
 * The interrupt is therefore read before its possible causes, and reported if there is none. */
static int check_sampling_may_continue(struct admini_call *call)
{
    struct node *node = call->node;
    const bool is_interrupted = call->caller && node_interrupted(call->caller);
    if (atomic_load(&node->is_stopping))
        return base_err_set(
            call->err, BASE_E_STOPPED,
            "the process that owns the data directory is stopping; run the command again");
    if (!node->cluster && node_dirlock_is_daemon_waiting(node->dir))
        return base_err_set(call->err, BASE_E_INTERRUPTED,
                            "a node is taking over the data directory; run the command again");
    if (is_interrupted)
        return base_err_set(call->err, BASE_E_INTERRUPTED, "interrupted");
    return node->cluster ? node_cluster_check_ready(node, call->err) : BASE_OK;
}

/* Samples until the duration has passed, another command has stopped the sampling, or
 * check_sampling_may_continue() fails. Holds no table, so that DROP does not wait. */
static int run_sampling(struct admini_call *call, struct lsm_sample *sample, uint64_t duration_ms)
{
    struct node *node = call->node;
    struct lsm_sampler *sampler = lsm_get_sampler(node->store);
    if (lsm_sampler_begin(sampler, sample) != BASE_OK)
        return base_err_set(call->err, BASE_E_BUSY,
                            "another sampling is running; wait for it, or end it with --stop");

    /* The wait is divided into short sleeps, so that it can end early. */
    const uint64_t end_ns = base_clock_mono(node->clock).ns + duration_ms * 1000000;
    int rc = BASE_OK;
    for (uint64_t now_ns; rc == BASE_OK && (now_ns = base_clock_mono(node->clock).ns) < end_ns &&
                          lsm_sampler_is_running(sampler, sample);) {
        const uint64_t left_ns = end_ns - now_ns;
        nanosleep(&(struct timespec){.tv_nsec = left_ns < POLL_MS * 1000000 ? (long)left_ns
                                                                            : POLL_MS * 1000000},
                  NULL);
        rc = check_sampling_may_continue(call);
    }

    lsm_sampler_end(sampler, sample);
    return rc;
}

/* Appends the partition key as getendpoints takes it, with colons between its columns. */
static int put_key_text(struct base_arena *arena, const struct model_table *table,
                        struct base_slice pkey, struct base_buf *out)
{
    struct base_buf key;
    struct base_slice *values =
        base_arena_zalloc(arena, table->partition_key_count * sizeof *values);
    base_buf_init_in_arena(&key, arena, pkey.len);
    BASE_TRY(values ? model_pkey_decode(pkey, &key, NULL) : BASE_E_NOMEM);
    BASE_TRY(model_pk_split(base_buf_view(&key), values, table->partition_key_count, NULL));
    for (size_t i = 0; i < table->partition_key_count; i++) {
        BASE_TRY(base_buf_put_str(out, i ? ":" : ""));
        BASE_TRY(model_value_to_text(table->columns[i].type, values[i], out, NULL));
    }
    return BASE_OK;
}

/* Writes one result. A key that cannot be shown, because it is too long, is replaced by its
 * token. */
static void put_partition(struct admini_call *call, const struct model_table *table,
                          const struct lsm_sampled_partition *p)
{
    BASE_AUTO_BUF(text, KEY_TEXT_SIZE_MAX);

    base_json_open_object(&call->json, NULL);
    admini_put_slice(call, "keyspace", table->keyspace);
    admini_put_slice(call, "table", table->name);
    if (p->pkey_len <= sizeof p->pkey &&
        put_key_text(&call->arena, table, base_slice(p->pkey, p->pkey_len), &text) == BASE_OK) {
        admini_put_slice(call, "partition", base_buf_view(&text));
    } else {
        char token[40];
        snprintf(token, sizeof token, "(token %lld)", (long long)p->token);
        admini_put_str(call, "partition", token);
    }

    base_json_i64(&call->json, "token", p->token);
    admini_put_u64(call, "count", p->count);
    admini_put_u64(call, "error", p->error);
    base_json_close_object(&call->json);
}

/* Writes the most active partitions, except those of tables that have been dropped meanwhile. */
static void put_sample(struct admini_call *call, const struct lsm_sample *sample,
                       uint64_t top_count)
{
    struct model_schema *schema = node_schema(call->node);
    for (int kind = 0; kind < LSM_ACCESS_KINDS; kind++) {
        if (!sample->partitions[kind])
            continue;
        base_json_open_array(&call->json, samplers[kind].key);
        for (size_t i = 0, shown = 0; i < sample->counts[kind] && shown < top_count; i++) {
            const struct lsm_sampled_partition *p = &sample->partitions[kind][i];
            const struct model_table *table = model_schema_table_by_id(schema, p->table_id);
            if (table)
                put_partition(call, table, p);
            shown += table != NULL;
        }
        base_json_close_array(&call->json);
    }
    model_schema_release(schema);
}

int admini_toppartitions(struct admini_call *call)
{
    struct top_request r;
    BASE_TRY(parse_top_request(call, &r));
    if (r.stops) {
        admini_put_bool(call, "stopped", lsm_sampler_cancel(lsm_get_sampler(call->node->store)));
        return BASE_OK;
    }

    struct lsm_sample sample = {.capacity = (size_t)r.capacity};
    const size_t size = sample.capacity * sizeof **sample.partitions;
    if (r.keyspace)
        BASE_TRY(find_tables(call, &r, &sample));
    for (int kind = 0; kind < LSM_ACCESS_KINDS; kind++)
        if ((r.kinds >> kind & 1) &&
            !(sample.partitions[kind] = base_arena_zalloc(&call->arena, size)))
            return base_err_no_memory(call->err, NULL);

    BASE_TRY(run_sampling(call, &sample, r.duration_ms));
    put_sample(call, &sample, r.top_count);
    return BASE_OK;
}

/* Returns the length of a JSON string's text, with its escapes and without its quotes. */
static int get_text_len(struct base_slice object, const char *key)
{
    const size_t len = base_json_member(object, key).len;
    return len > 2 ? (int)len - 2 : 0;
}

/* Expands to the arguments for "%.*s". The escapes stay, so that a key cannot send control
 * characters to the terminal. */
#define TEXT_ARG(object, key)                                                                      \
    get_text_len(object, key),                                                                     \
        (get_text_len(object, key) ? (const char *)base_json_member(object, key).data + 1 : "")

static void show_partitions(struct admini_renderer *l, struct base_slice list)
{
    int name_width = 0, key_width = (int)strlen("Partition");
    ADMINI_FOREACH (l, walk, list) {
        const int name_len =
                      get_text_len(walk.value, "keyspace") + 1 + get_text_len(walk.value, "table"),
                  key_len = get_text_len(walk.value, "partition");
        name_width = name_len > name_width ? name_len : name_width;
        key_width = key_len > key_width ? key_len : key_width;
    }

    if (name_width == 0) {
        admini_put(l, "\tNothing recorded during sampling period...\n");
        return;
    }

    name_width = name_width < 5 ? 5 : name_width;
    admini_put(l, "\t%-*s %-*s %10s %10s\n", name_width, "Table", key_width, "Partition", "Count",
               "+/-");
    ADMINI_FOREACH (l, walk, list) {
        admini_put(l, "\t%.*s.%-*.*s ", TEXT_ARG(walk.value, "keyspace"),
                   name_width - get_text_len(walk.value, "keyspace") - 1,
                   TEXT_ARG(walk.value, "table"));
        admini_put(l, "%-*.*s", key_width, TEXT_ARG(walk.value, "partition"));
        admini_put_members(l, walk.value, " {count:#10} {error:#10}\n");
    }
}

void admini_show_toppartitions(struct admini_renderer *l, struct base_slice json)
{
    if (base_json_member(json, "stopped").len)
        admini_put(l, admini_is_true(json, "stopped") ? "The sampling has been stopped.\n"
                                                      : "No sampling is running.\n");
    for (int kind = 0; kind < LSM_ACCESS_KINDS; kind++) {
        const struct base_slice list = base_json_member(json, samplers[kind].key);
        if (!list.len)
            continue;
        admini_put(l, "Frequency of %s by partition:\n", samplers[kind].key);
        show_partitions(l, list);
        admini_put(l, "\n");
    }
}
