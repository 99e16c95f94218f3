/* Measures SQL statements, and describes those that are slow or scan (slow_log.h). */
#include "vtab/connection/slow_log.h"

#include <inttypes.h>

#include "model/sql/text/token.h"
#include "vtab/schema/table.h"
#include "vtab/sqlite/slow_line.h"
#include "vtab/sqlite/statement.h"

/* A statement scans if it passes this many rows and tombstones of a whole table, or this many
 * tombstones under any plan. */
enum { SCAN_ITEMS_MIN = 100, SCAN_TOMBSTONES_MIN = 1000 };
#define SCAN_INTERVAL_NS UINT64_C(60000000000) /* between the lines of one prepared scan */

static uint64_t get_timeout(const struct vtabi_site *site)
{
    return site && site->node ? node_get_slow_timeout(site->node) : 0;
}

/* Implements vtabi_slow_line.is_name for a table and its columns. */
static bool is_name(const void *ctx, struct base_slice token)
{
    const struct vtabi_table *table = ctx;
    for (int i = 0; i < table->column_count; i++)
        if (sql_may_be_name(token, table->declared[i].name))
            return true;
    return sql_may_be_name(token, base_slice_str(table->name));
}

static void log_statement(const struct vtabi_usage *usage, const struct vtabi_table *table,
                          const char *plan, enum node_slow_kind kind, uint64_t elapsed_ns)
{
    const struct vtabi_site *site = table->site;
    char bytes[NODE_SLOW_LINE_MAX];
    struct base_buf line = base_buf_fixed(bytes, sizeof bytes - sizeof " ...");
    uint64_t omitted;

    if (!table->binding || node_is_forked(site->node) ||
        !node_admit_slow_line(site->node, kind, &omitted))
        return;

    const struct model_table *schema = table->binding->table;
    base_buf_addf(
        &line, "%s statement: %" PRIu64 " ms, table %.*s.%.*s, plan [%s], %" PRIu64 " rows, ",
        kind == NODE_SLOW_SQL ? "slow" : "scanning", elapsed_ns / 1000000,
        BASE_SLICE_ARG(schema->keyspace), BASE_SLICE_ARG(schema->name), plan, usage->rows);
    if (usage->has_uncounted_tombstones)
        base_buf_add_str(&line, "tombstones unknown");
    else
        base_buf_addf(&line, "%" PRIu64 " tombstones", usage->tombstones);

    vtabi_write_slow_line(
        site->session,
        &(struct vtabi_slow_line){.heading = base_buf_view(&line),
                                  .text = vtabi_find_caller(table->host->db, table->name),
                                  .is_name = is_name,
                                  .ctx = table,
                                  .omitted = omitted,
                                  .has_failed = usage->has_failed,
                                  .may_wait = !usage->has_failed});
}

void vtabi_usage_begin(struct vtabi_usage *usage, const struct vtabi_site *site)
{
    usage->began_ns = node_get_monotonic_ns(get_timeout(site) >= VTABI_COARSE_TIMEOUT_MIN_NS);
}

void vtabi_usage_end(struct vtabi_usage *usage, const struct vtabi_table *table, const char *plan,
                     uint64_t *quiet_until_ns)
{
    const uint64_t timeout_ns = get_timeout(table->site), began_ns = usage->began_ns;
    usage->began_ns = 0;
    if (!began_ns || !timeout_ns)
        return;

    const uint64_t now_ns = node_get_monotonic_ns(timeout_ns >= VTABI_COARSE_TIMEOUT_MIN_NS);
    const uint64_t elapsed_ns = now_ns > began_ns ? now_ns - began_ns : 0;
    const bool has_scanned =
        usage->tombstones >= SCAN_TOMBSTONES_MIN ||
        (usage->is_full_scan && usage->rows + usage->tombstones >= SCAN_ITEMS_MIN);

    if (elapsed_ns > timeout_ns) {
        log_statement(usage, table, plan, NODE_SLOW_SQL, elapsed_ns);
    } else if (has_scanned && now_ns >= *quiet_until_ns) {
        *quiet_until_ns = now_ns + SCAN_INTERVAL_NS;
        log_statement(usage, table, plan, NODE_SLOW_SCAN, elapsed_ns);
    }
}
