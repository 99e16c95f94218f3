/* Fetches a size report (node/core/sizes.h). A Ringlet node sends its own. For any other server it
 * is derived from system.size_estimates, which knows neither rows nor indexes. */
#include <math.h>
#include <stdlib.h>

#include "base/consistency.h"
#include "features/driver/driver_private.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "node/core/sizes.h"

#define SELECT_ESTIMATES                                                                           \
    "SELECT keyspace_name, table_name, range_start, range_end, partitions_count, "                 \
    "mean_partition_size FROM system.size_estimates"
enum { KEYSPACE, TABLE, RANGE_START, RANGE_END, PARTITIONS, MEAN_SIZE, COLUMN_COUNT };

enum { RANGES_MAX = 5000, ASSUMED_CELL_SIZE = 12 };

/* The totals over the token ranges that the server lists for one table. */
struct sample {
    const struct model_table *table; /* NULL if the schema lacks it */
    double share, partitions, bytes;
};

static uint64_t parse_token(struct base_slice token)
{
    char text[24] = {0};
    if (token.len && token.len < sizeof text)
        memcpy(text, token.data, token.len);
    return (uint64_t)strtoll(text, NULL, 10);
}

static double get_count(struct base_slice value)
{
    return value.len == 8 ? (double)base_get_be64(value.data) : 0;
}

static void put_sample(const struct sample *s, struct base_buf *report)
{
    if (!s->table)
        return;

    double rows = s->partitions;
    if (s->table->clustering_count)
        rows = fmax(rows, s->bytes / ASSUMED_CELL_SIZE / (double)s->table->column_count);
    node_put_size(report, s->table, NULL, rows / s->share, s->partitions / s->share);
}

/* Sets the node's report from the result of SELECT_ESTIMATES, in which a table's rows adjoin. */
static void convert_estimates(struct node *node, struct base_reader rows)
{
    struct model_schema *schema = node_schema(node);
    struct cql_value cells[COLUMN_COUNT];
    struct sample s = {0};
    BASE_AUTO_BUF(report, NODE_SIZES_LEN_MAX);

    while (cql_next_row(&rows, cells, COLUMN_COUNT)) {
        const struct model_table *table =
            model_schema_table(schema, cells[KEYSPACE].bytes, cells[TABLE].bytes);
        if (table != s.table) {
            put_sample(&s, &report);
            s = (struct sample){.table = table};
        }

        /* Equal bounds stand for the whole ring. */
        const uint64_t width =
            parse_token(cells[RANGE_END].bytes) - parse_token(cells[RANGE_START].bytes);
        s.share += width ? (double)width * 0x1p-64 : 1;
        s.partitions += get_count(cells[PARTITIONS].bytes);
        s.bytes += get_count(cells[PARTITIONS].bytes) * get_count(cells[MEAN_SIZE].bytes);
    }
    put_sample(&s, &report);

    node_set_sizes(node, base_buf_view(&report));
    model_schema_release(schema);
}

bool driveri_has_ringlet_node(const struct node *node)
{
    struct driveri_client *f = node->foreign;
    bool found = false;
    pthread_mutex_lock(&f->pool.mutex);
    for (size_t i = 0; i < f->cluster.host_count; i++)
        found |= f->cluster.hosts[i].syncs_on_request;
    pthread_mutex_unlock(&f->pool.mutex);
    return found;
}

void driveri_request_sizes(struct node_session *session)
{
    struct node *node = node_session_node(session);
    const struct cql_query query = {
        .text =
            base_slice_str(driveri_has_ringlet_node(node) ? NODE_RELAY_SIZES : SELECT_ESTIMATES),
        .options = {.consistency = BASE_CL_ONE, .has_page_size = true, .page_size = RANGES_MAX}};
    struct driver_reply reply = {0};
    struct base_err err = {0};
    BASE_AUTO_ARENA(arena);
    struct cql_value report;

    const int rc = driveri_run_on_schema_host(node->foreign, &query, session, &arena, &reply, &err);

    struct base_reader rows = base_reader(reply.result.rows);
    if (rc == BASE_OK && reply.result.column_count == COLUMN_COUNT)
        convert_estimates(node, rows);
    else if (rc == BASE_OK && reply.result.column_count == 1 && cql_next_row(&rows, &report, 1))
        node_set_sizes(node, report.bytes);
}
