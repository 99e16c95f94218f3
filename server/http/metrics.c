/* GET /metrics, in the Prometheus text exposition format. With the option `cassandra_metric_names`,
 * metrics that Cassandra also has are exported a second time, under the names that the Prometheus
 * JMX exporter's example configuration for Cassandra gives them. Existing dashboards and alerts
 * then keep working. */
#include <stdio.h>

#include "features/admin/admin.h"
#include "net/net.h"
#include "server/http/http_private.h"

enum { RESPONSE_SIZE_MAX = 64 << 20 };

/* The response being built. The samples of a metric family are consecutive and follow its HELP and
 * TYPE lines; `family` is the current one. */
struct exposition {
    struct base_buf text;
    char family[128];
};

static bool ends_with(const char *name, size_t len, const char *end)
{
    size_t n = strlen(end);
    return len > n && memcmp(name + len - n, end, n) == 0;
}

/* Appends one sample, preceded by HELP and TYPE lines if it starts a new family. The type is
 * inferred from the suffix of the name. */
static int put_metric(void *ctx, const char *name, const char *labels, double value)
{
    static const char *const histogram_suffixes[] = {"_seconds_bucket", "_seconds_sum",
                                                     "_seconds_count"};
    struct exposition *e = ctx;
    size_t len = strlen(name), family = len;

    for (size_t i = 0; i < sizeof histogram_suffixes / sizeof histogram_suffixes[0]; i++)
        if (ends_with(name, len, histogram_suffixes[i]))
            family = len - strlen(histogram_suffixes[i]) + strlen("_seconds");

    if (strlen(e->family) != family || memcmp(e->family, name, family) != 0) {
        snprintf(e->family, sizeof e->family, "%.*s", (int)family, name);
        const char *help = admin_metric_help(e->family);
        BASE_TRY(base_buf_printf(&e->text, "# HELP %s %s\n# TYPE %s %s\n", e->family,
                                 help ? help : "", e->family,
                                 family != len                    ? "histogram"
                                 : ends_with(name, len, "_total") ? "counter"
                                                                  : "gauge"));
    }

    return labels && labels[0] ? base_buf_printf(&e->text, "%s{%s} %.17g\n", name, labels, value)
                               : base_buf_printf(&e->text, "%s %.17g\n", name, value);
}

/* Cassandra's metric names. The table is sorted by `ringlet_name` for bsearch(). `translated` is a
 * sentinel that is compared by address. */

static const char translated[] = "";

static const struct name {
    const char *ringlet_name,
        *cassandra_name; /* without the prefixes "ringlet_" and "cassandra_" */
    const char *labels;  /* NULL: unchanged; translated: translated by translate_labels() */
    double factor;
} names[] = {
    {"block_cache_bytes", "cache_size", "cache=\"ChunkCache\"", 1},
    {"block_cache_capacity_bytes", "cache_capacity", "cache=\"ChunkCache\"", 1},
    {"block_cache_entries", "cache_entries", "cache=\"ChunkCache\"", 1},
    {"block_cache_hits_total", "cache_hits", "cache=\"ChunkCache\"", 1},
    {"block_cache_misses_total", "cache_misses", "cache=\"ChunkCache\"", 1},
    {"cache_bytes", "cache_size", translated, 1},
    {"cache_capacity_bytes", "cache_capacity", translated, 1},
    {"cache_entries", "cache_entries", translated, 1},
    {"cache_hits_total", "cache_hits", translated, 1},
    {"cache_misses_total", "cache_misses", translated, 1},
    {"commitlog_bytes", "commitlog_totalcommitlogsize", NULL, 1},
    {"commitlog_records_total", "commitlog_completedtasks", NULL, 1},
    {"compaction_read_bytes_total", "compaction_bytescompacted", NULL, 1},
    {"compactions_total", "compaction_totalcompactionscompleted", NULL, 1},
    {"disk_bytes", "storage_load", NULL, 1},
    {"hints_created_total", "storage_totalhints", NULL, 1},
    {"native_connections", "client_connectednativeclients", NULL, 1},
    {"native_overloaded_total", "client_requestdiscarded", NULL, 1},
    {"native_requests_total", "client_requestdispatched", NULL, 1},
    {"prepared_statements", "cql_preparedstatementscount", NULL, 1},
    {"prepared_statements_evicted_total", "cql_preparedstatementsevicted", NULL, 1},
    {"read_repairs_total", "readrepair_repairedblocking", NULL, 1},
    {"request_failures_total", "clientrequest_failures", translated, 1},
    {"request_latency_seconds_count", "clientrequest_latency", translated, 1},
    {"request_latency_seconds_sum", "clientrequest_totallatency", translated, 1e6},
    {"request_timeouts_total", "clientrequest_timeouts", translated, 1},
    {"request_unavailables_total", "clientrequest_unavailables", translated, 1},
    {"stage_completed_total", "threadpools_completedtasks", translated, 1},
    {"stage_pending", "threadpools_pendingtasks", translated, 1},
    {"table_bloom_filter_false_positives_total", "table_bloomfilterfalsepositives", NULL, 1},
    {"table_compactions_pending", "table_pendingcompactions", NULL, 1},
    {"table_disk_bytes", "table_livediskspaceused", NULL, 1},
    {"table_memtable_bytes", "table_allmemtableslivedatasize", NULL, 1},
    {"table_memtable_switches_total", "table_memtableswitchcount", NULL, 1},
    {"table_reads_total", "table_readlatency", NULL, 1},
    {"table_sstables", "table_livesstablecount", NULL, 1},
    {"table_writes_total", "table_writelatency", NULL, 1},
};

static int compare_metric_names(const void *ringlet_name, const void *name)
{
    return strcmp(ringlet_name, ((const struct name *)name)->ringlet_name);
}

/* Translates a label such as type="read" to Cassandra's labels. Returns NULL if there is no
 * equivalent. */
static const char *translate_labels(const char *labels)
{
    static const char *const all[][2] = {
        {"\"read\"", "clientrequest=\"Read\""},
        {"\"range\"", "clientrequest=\"RangeSlice\""},
        {"\"write\"", "clientrequest=\"Write\""},
        {"\"conditional\"", "clientrequest=\"CASWrite\""},
        {"\"key\"", "cache=\"KeyCache\""},
        {"\"row\"", "cache=\"RowCache\""},
        {"\"counter\"", "cache=\"CounterCache\""},
        {"\"MutationStage\"", "threadpools=\"MutationStage\",path=\"request\""},
        {"\"ReadStage\"", "threadpools=\"ReadStage\",path=\"request\""},
    };
    const char *value = strchr(labels, '"');
    for (size_t i = 0; i < BASE_COUNT(all); i++)
        if (value && strcmp(value, all[i][0]) == 0)
            return all[i][1];
    return NULL;
}

/* Appends one sample under Cassandra's name and labels, or nothing if Cassandra has no such
 * metric. */
static int put_cassandra_metric(void *ctx, const char *ringlet_name, const char *labels,
                                double value)
{
    struct exposition *e = ctx;
    const struct name *name = bsearch(ringlet_name + strlen("ringlet_"), names, BASE_COUNT(names),
                                      sizeof names[0], compare_metric_names);
    if (name && name->labels)
        labels = name->labels == translated ? translate_labels(labels) : name->labels;
    if (!name || !labels) /* Cassandra has no equivalent */
        return BASE_OK;
    if (strcmp(e->family, name->cassandra_name) != 0) {
        snprintf(e->family, sizeof e->family, "%s", name->cassandra_name);
        BASE_TRY(base_buf_printf(&e->text, "# HELP cassandra_%s %s\n# TYPE cassandra_%s untyped\n",
                                 name->cassandra_name, ringlet_name, name->cassandra_name));
    }
    return base_buf_printf(&e->text,
                           labels[0] ? "cassandra_%s{%s} %.17g\n" : "cassandra_%s%s %.17g\n",
                           name->cassandra_name, labels, name->factor * value);
}

void serveri_http_metrics(struct serveri_call *call)
{
    struct exposition e = {.family = ""};
    base_buf_init(&e.text, RESPONSE_SIZE_MAX);
    int rc = admin_metrics(call->node, put_metric, &e);
    if (rc == BASE_OK && call->node->settings.cassandra_metric_names)
        rc = admin_metrics(call->node, put_cassandra_metric, &e);
    if (rc == BASE_OK) {
        net_http_respond(call->request, 200, "text/plain; version=0.0.4", base_buf_view(&e.text));
    } else {
        base_err_explain(&call->err, rc, "metrics");
        net_http_respond_error(call->request, &call->err);
    }
    base_buf_fini(&e.text);
}
