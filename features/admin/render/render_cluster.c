/* Formats the results of the cluster commands as text, with nodetool's columns. As in nodetool,
 * column widths adapt to the values. */
#include <stdio.h>

#include "base/c_locale.h"
#include "base/json.h"
#include "features/admin/render/render.h"

/* The status and ring commands. */

struct widths {
    size_t address, rack, load;
};

static size_t max_size(size_t a, size_t b)
{
    return a > b ? a : b;
}

/* Returns the column widths that fit the headings and all of `nodes`. */
static struct widths measure_columns(struct admini_renderer *l, struct base_slice nodes)
{
    struct widths w = {sizeof "Address" - 1, sizeof "Rack" - 1, sizeof "Load" - 1};
    ADMINI_FOREACH (l, node, nodes) {
        struct base_slice rack = base_json_member(node.value, "rack");
        const struct admini_text address = admini_get_address(node.value, "address");
        const struct admini_text load = admini_get_size(node.value, "load_bytes");
        w.address = max_size(w.address, strlen(address.text));
        w.load = max_size(w.load, strlen(load.text));
        w.rack = max_size(w.rack, rack.len > 2 ? rack.len - 2 : 0);
    }
    return w;
}

/* Formats the node's ownership as a percentage, or as "?" if it is null or missing. */
static struct admini_text format_ownership(struct base_slice node, int decimals)
{
    struct admini_text out = {"?"};
    struct base_slice owns = base_json_member(node, "owns");
    if (owns.len && owns.data[0] != 'n')
        base_format(out.text, sizeof out.text, "%.*f%%", decimals,
                    100 * admini_get_number(node, "owns"));
    return out;
}

/* Calls `each` once per data centre, in order of first appearance in `nodes`. */
static void each_datacenter(struct admini_renderer *l, struct base_slice nodes, void *ctx,
                            void (*each)(struct admini_renderer *l, struct base_slice dc,
                                         void *ctx))
{
    ADMINI_FOREACH (l, node, nodes) {
        struct base_slice dc = base_json_member(node.value, "datacenter");
        bool first = true;
        struct base_json_walk before = admini_begin_walk(nodes);
        while (first && admini_next_member(l, &before) && before.value.data != node.value.data)
            first = !base_slice_equal(dc, base_json_member(before.value, "datacenter"));
        if (first)
            each(l, dc, ctx);
    }
}

static void put_title(struct admini_renderer *l, struct base_slice dc)
{
    size_t start = l->out->len;
    admini_put(l, "Datacenter: ");
    admini_put_scalar(l, dc);
    size_t len = l->rc == BASE_OK ? l->out->len - start : 0;
    admini_put(l, "\n");
    for (size_t i = 0; i < len; i++)
        admini_put(l, "=");
    admini_put(l, "\n");
}

/* The data from which the status and ring tables are printed. */
struct table {
    struct base_slice json, nodes; /* the whole result, and its "nodes" array */
    struct widths widths;
    bool effective;          /* ownership includes replication, which needs a wider column */
    struct base_slice *rows; /* ring command only: the elements of `nodes`, by index */
    size_t row_count;
};

static void put_status_row(struct admini_renderer *l, const struct table *t, struct base_slice node)
{
    const struct admini_text address = admini_get_address(node, "address");
    const struct admini_text load = admini_get_size(node, "load_bytes");
    const struct admini_text owns = format_ownership(node, 1);
    admini_put_members(l, node, "{code}");
    admini_put(l, "  %-*s  %-*s  %-6.0f  %-*s  ", (int)t->widths.address, address.text,
               (int)t->widths.load, load.text, admini_get_number(node, "tokens"),
               t->effective ? 16 : 6, owns.text);
    admini_put_members(l, node, "{host_id:36}  {rack}\n");
}

static void put_status_datacenter(struct admini_renderer *l, struct base_slice dc, void *ctx)
{
    const struct table *t = ctx;
    put_title(l, dc);
    admini_put(l,
               "Status=Up/Down\n|/ State=Normal/Leaving/Joining/Moving\n--  %-*s  %-*s  Tokens  "
               "%-*s  %-36s  Rack\n",
               (int)t->widths.address, "Address", (int)t->widths.load, "Load",
               t->effective ? 16 : 6, t->effective ? "Owns (effective)" : "Owns", "Host ID");
    ADMINI_FOREACH (l, node, t->nodes)
        if (base_slice_equal(base_json_member(node.value, "datacenter"), dc))
            put_status_row(l, t, node.value);
    admini_put(l, "\n");
}

static struct table make_table(struct admini_renderer *l, struct base_slice json)
{
    struct table t = {.json = json, .nodes = base_json_member(json, "nodes")};
    if (t.nodes.len == 0 && l->rc == BASE_OK)
        l->rc =
            base_err_set(l->err, BASE_E_INVALID, "invalid response: the list of nodes is missing");
    t.widths = measure_columns(l, t.nodes);
    t.effective =
        base_slice_equal(base_json_member(json, "ownership"), BASE_SLICE_LIT("\"effective\""));
    return t;
}

/* Prints a note for each member that is excluded from repair. */
static void put_excluded_members(struct admini_renderer *l, struct base_slice nodes)
{
    ADMINI_FOREACH (l, node, nodes) {
        if (!admini_is_true(node.value, "left_out"))
            continue;
        admini_put_members(l, node.value,
                           "Note: {address:address} is excluded from repair; all its rows will be "
                           "streamed again when it returns\n");
    }
}

/* Prints a note for each member that is leaving but down, and so cannot stream its data. */
static void put_down_leaving_members(struct admini_renderer *l, struct base_slice nodes)
{
    ADMINI_FOREACH (l, node, nodes) {
        if (!base_slice_equal(base_json_member(node.value, "code"), BASE_SLICE_LIT("\"DL\"")))
            continue;
        admini_put_members(l, node.value,
                           "Note: {address:address} is leaving but is down; ranges with fewer than "
                           "two other replicas are waiting for it. If it is permanently lost, run "
                           "`removenode {address:address}`\n");
    }
}

/* Prints a warning for each member whose clock is skewed. */
static void put_clock_warnings(struct admini_renderer *l, struct base_slice nodes)
{
    ADMINI_FOREACH (l, node, nodes) {
        double ahead = admini_get_number(node.value, "clock_offset_seconds");
        if (!admini_is_true(node.value, "clock_wrong"))
            continue;
        const struct admini_text address = admini_get_address(node.value, "address");
        admini_put(l, "Note: the clock of %s is %.3f s %s the cluster's\n", address.text,
                   ahead < 0 ? -ahead : ahead, ahead < 0 ? "behind" : "ahead of");
    }
}

/* Prints each health problem that a member reports, with its cause and remedy. */
static void put_degraded(struct admini_renderer *l, struct base_slice nodes)
{
    ADMINI_FOREACH (l, node, nodes) {
        struct base_slice states = base_json_member(node.value, "degraded");
        if (states.len == 0)
            continue;
        ADMINI_FOREACH (l, state, states) {
            admini_put_members(l, node.value, "Degraded: {address:address}: ");
            admini_put_members(l, state.value, "{state}: {cause}. {remedy}\n");
        }
    }
}

static void put_ownership_note(struct admini_renderer *l, struct base_slice json)
{
    if (base_slice_equal(base_json_member(json, "ownership"), BASE_SLICE_LIT("\"unknown\"")))
        admini_put(l, "Note: effective ownership is not shown because the keyspaces have different "
                      "replication settings; specify a keyspace\n");
}

/* Prints a note for each member that is down and thereby prevents repair and the purging of
 * tombstones. */
static void put_repair_blockers(struct admini_renderer *l, struct base_slice json)
{
    ADMINI_FOREACH (l, member, base_json_member(json, "repair_waits_for")) {
        admini_put_members(
            l, member.value,
            "Note: tombstones are kept until {address:address}, down for {down_seconds:#} s, has "
            "been repaired. If it will stay down, run `repair --without {address:address}`; if it "
            "is permanently lost, run `removenode` or start a node with --replace\n");
    }
}

/* Prints how far each data centre is behind, and asks for a repair where hints do not suffice. */
static void put_lags(struct admini_renderer *l, struct base_slice json)
{
    const struct base_slice dcs = base_json_member(json, "datacenters");
    if (dcs.len == 0)
        return;

    ADMINI_FOREACH (l, dc, dcs) {
        admini_put_members(l, dc.value, "Lag: {name} is {lag_seconds:#} s behind\n");
        if (base_slice_equal(base_json_member(dc.value, "needs_repair"), BASE_SLICE_LIT("true")))
            admini_put_members(l, dc.value,
                               "Warning: {name} has missed writes that no hint holds. Run `ringlet "
                               "repair` without a keyspace on each of its nodes\n");
    }
}

static void put_warnings(struct admini_renderer *l, struct base_slice json)
{
    ADMINI_FOREACH (l, warning, base_json_member(json, "warnings"))
        admini_put_members(l, warning.value, "Warning: {message}\n");
}

void admini_show_status(struct admini_renderer *l, struct base_slice json)
{
    struct table t = make_table(l, json);
    each_datacenter(l, t.nodes, &t, put_status_datacenter);
    put_degraded(l, t.nodes);
    put_ownership_note(l, json);
    put_clock_warnings(l, t.nodes);
    put_excluded_members(l, t.nodes);
    put_down_leaving_members(l, t.nodes);
    put_repair_blockers(l, json);
    put_lags(l, json);
    put_warnings(l, json);
}

static void put_ring_row(struct admini_renderer *l, const struct table *t, struct base_slice node,
                         struct base_slice token)
{
    const struct admini_text address = admini_get_address(node, "address");
    const struct admini_text load = admini_get_size(node, "load_bytes");
    const struct admini_text owns = format_ownership(node, 2);
    admini_put(l, "%-*s  ", (int)t->widths.address, address.text);
    admini_put_column(l, t->widths.rack, base_json_member(node, "rack"));
    admini_put_members(l, node, "  {status:6}  {state:7}");
    admini_put(l, "  %-*s  %-*s  %.*s\n", (int)t->widths.load, load.text, t->effective ? 16 : 8,
               owns.text, BASE_SLICE_ARG(token));
}

static void put_ring_datacenter(struct admini_renderer *l, struct base_slice dc, void *ctx)
{
    const struct table *t = ctx;
    struct base_slice ring = base_json_member(t->json, "ring"), last = {0};
    struct base_json_walk entry;
    int indent = (int)(t->widths.address + t->widths.rack + t->widths.load) + 6 + 7 +
                 (t->effective ? 16 : 8) + 12;

    put_title(l, dc);
    admini_put(l, "%-*s  %-*s  Status  %-7s  %-*s  %-*s  Token\n", (int)t->widths.address,
               "Address", (int)t->widths.rack, "Rack", "State", (int)t->widths.load, "Load",
               t->effective ? 16 : 8, t->effective ? "Owns (effective)" : "Owns");

    /* The first pass prints the last token, where the first range begins. The second prints the
     * rows. */
    for (int pass = 0; pass < 2; pass++) {
        base_json_walk_begin(&entry, ring);
        while (ring.len && admini_next_member(l, &entry)) {
            if (!base_slice_equal(base_json_member(entry.value, "datacenter"), dc))
                continue;
            if (pass == 0)
                last = base_json_member(entry.value, "token");
            double node_index = admini_get_number(entry.value, "node");
            if (pass == 1 && node_index >= 0 && node_index < (double)t->row_count)
                put_ring_row(l, t, t->rows[(size_t)node_index],
                             base_json_member(entry.value, "token"));
        }
        if (pass == 0 && last.len)
            admini_put(l, "%*s%.*s\n", indent, "", BASE_SLICE_ARG(last));
    }
    admini_put(l, "\n");
}

void admini_show_ring(struct admini_renderer *l, struct base_slice json)
{
    struct table t = make_table(l, json);
    size_t count = 0;
    ADMINI_FOREACH (l, node, t.nodes)
        count++;
    t.rows = calloc(count + 1, sizeof *t.rows);
    if (!t.rows) {
        l->rc = BASE_E_NOMEM;
        return;
    }
    ADMINI_FOREACH (l, node, t.nodes)
        t.rows[t.row_count++] = node.value;
    each_datacenter(l, t.nodes, &t, put_ring_datacenter);
    put_ownership_note(l, json);
    free(t.rows);
}

/* The describecluster, gossipinfo and getendpoints commands. */

/* Prints each member of `groups`, which is an array of addresses, as "key: [a, b, c]". */
static void put_address_groups(struct admini_renderer *l, struct base_slice groups)
{
    ADMINI_FOREACH (l, group, groups) {
        size_t count = 0;
        admini_put_key(l, "\t\t", &group);
        admini_put(l, ": [");
        ADMINI_FOREACH (l, walk, group.value)
            admini_put(l, "%s%s", count++ ? ", " : "", admini_format_address(walk.value).text);
        admini_put(l, "]\n");
    }
}

static void put_replications(struct admini_renderer *l, struct base_slice keyspaces)
{
    ADMINI_FOREACH (l, keyspace, keyspaces) {
        const char *before = " {";
        admini_put_key(l, "\t", &keyspace);
        admini_put_members(l, keyspace.value, " -> Replication class: {class}");
        ADMINI_FOREACH (l, option, keyspace.value) {
            if (admini_is_key(&option, "class"))
                continue;
            admini_put_key(l, before, &option);
            admini_put(l, "=");
            admini_put_scalar(l, option.value);
            before = ", ";
        }
        admini_put(l, "%s}\n", before[0] == ' ' ? " {" : "");
    }
}

/* Prints the cluster's messaging version. During an upgrade, also prints the members at each
 * version and the features that are waiting. */
static void put_messaging_versions(struct admini_renderer *l, struct base_slice json)
{
    struct base_slice versions = base_json_member(json, "messages_versions");
    size_t count = 0;
    admini_put_members(l, json, "\tMessages version: {messages_version}\n");
    ADMINI_FOREACH (l, walk, versions)
        count++;
    if (count > 1)
        put_address_groups(l, versions);
    ADMINI_FOREACH (l, walk, base_json_member(json, "features_waiting")) {
        admini_put_members(
            l, walk.value,
            "\tWaiting until all members are upgraded: {name} (lacking: {lacking})\n");
    }
}

void admini_show_describecluster(struct admini_renderer *l, struct base_slice json)
{
    admini_put(l, "Cluster Information:\n");
    admini_put_members(l, json, "\tName: {name}\n\tSnitch: {snitch}\n");
    admini_put(l, "\tDynamicEndPointSnitch: %s\n",
               admini_is_true(json, "dynamic_snitch") ? "enabled" : "disabled");
    admini_put_members(l, json, "\tPartitioner: {partitioner}\n\tEpoch: {epoch}\n");

    put_messaging_versions(l, json);
    admini_put(l, "\tSchema versions:\n");
    put_address_groups(l, base_json_member(json, "schema_versions"));

    admini_put_members(
        l, json,
        "\nStats for all nodes:\n\tLive: {live:#}\n\tJoining: {joining:#}\n\tMoving: 0\n\tLeaving: "
        "{leaving:#}\n\tUnreachable: {unreachable:#}\n\nData Centers:\n");
    ADMINI_FOREACH (l, walk, base_json_member(json, "datacenters")) {
        admini_put_key(l, "\t", &walk);
        admini_put_members(l, walk.value, " #Nodes: {nodes:#} #Down: {down:#}\n");
    }

    admini_put(l, "\nKeyspaces:\n");
    put_replications(l, base_json_member(json, "keyspaces"));
}

void admini_show_gossipinfo(struct admini_renderer *l, struct base_slice json)
{
    ADMINI_FOREACH (l, node, json) {
        admini_put_members(
            l, node.value,
            "/{address:address}\n  generation:{generation}\n  heartbeat:{heartbeat}\n"
            "  STATUS:{status}\n  LOAD:{load_bytes}\n  SCHEMA:{schema}\n"
            "  EPOCH:{epoch}\n  DC:{datacenter}\n  RACK:{rack}\n  HOST_ID:{host_id}\n"
            "  TOKENS:{tokens}\n  ALIVE:{alive}\n  PHI:{phi}\n"
            "  LATENCY_MS:{latency_ms}\n  MESSAGES_VERSION:{messages_version}\n"
            "  CLOCK_OFFSET_SECONDS:{clock_offset_seconds}\n"
            "  HINTS:{hint_count}\n  HINTS_BYTES:{hints_bytes}\n");
    }
}

void admini_show_getendpoints(struct admini_renderer *l, struct base_slice json)
{
    ADMINI_FOREACH (l, walk, base_json_member(json, "endpoints"))
        admini_put(l, "%s\n", admini_format_address(walk.value).text);
}

/* The tpstats, netstats and proxyhistograms commands. */

void admini_show_tpstats(struct admini_renderer *l, struct base_slice json)
{
    admini_put(l, "%-30s %10s %10s %14s %17s %8s %12s\n", "Pool Name", "Active", "Pending",
               "Completed", "All time blocked", "Threads", "Max threads");
    ADMINI_FOREACH (l, walk, base_json_member(json, "pools")) {
        admini_put_members(l, walk.value,
                           "{name:30} {active:#10} {pending:#10} {completed:#14} {blocked:#17} "
                           "{threads:#8} {max_threads:#12}\n");
    }
    admini_put(l, "\n%-30s %10s\n", "Messages dropped", "Count");
    ADMINI_FOREACH (l, walk, base_json_member(json, "dropped"))
        admini_put(l, "%-30.*s %10.*s\n", BASE_SLICE_ARG(walk.key.text),
                   BASE_SLICE_ARG(walk.value));
}

/* Prints a stream session as nodetool does, but with the table name instead of file names. */
static void show_stream(struct admini_renderer *l, struct base_slice stream)
{
    bool in = base_slice_equal(base_json_member(stream, "direction"), BASE_SLICE_LIT("\"in\""));
    double files = admini_get_number(stream, "files"),
           files_done = admini_get_number(stream, "files_done"),
           bytes = admini_get_number(stream, "bytes"),
           bytes_done = admini_get_number(stream, "bytes_done");
    struct base_slice table = base_json_member(stream, "table");
    const struct admini_text address = admini_get_address(stream, "peer");
    bytes = bytes < bytes_done ? bytes_done : bytes; /* the total is an estimate */
    admini_put(l,
               "    /%s\n        %s %.0f files, %.0f bytes total. Already %s %.0f files (%.2f%%), "
               "%.0f bytes total (%.2f%%): %.*s\n",
               address.text, in ? "Receiving" : "Sending", files, bytes, in ? "received" : "sent",
               files_done, files > 0 ? 100 * files_done / files : 100, bytes_done,
               bytes > 0 ? 100 * bytes_done / bytes : 100, (int)(table.len > 2 ? table.len - 2 : 0),
               (const char *)table.data + 1);
}

void admini_show_netstats(struct admini_renderer *l, struct base_slice json)
{
    struct base_slice repair = base_json_member(json, "read_repair");
    admini_put_members(l, json, "Mode: {mode}\n");

    struct base_slice streams = base_json_member(json, "streams");
    if (admini_get_number(streams, "ranges_left") > 0)
        admini_put_members(l, streams,
                           "Receiving {ranges_left:#} range{ranges_left:s}; {ranges_received:#} "
                           "already received, {bytes_received:size}\n");
    else if (admini_get_number(streams, "ranges_moving") > 0)
        admini_put_members(
            l, streams, "Streaming {ranges_moving:#} range{ranges_moving:s} between other nodes\n");
    else
        admini_put(l, "Not sending any streams.\n");
    ADMINI_FOREACH (l, walk, base_json_member(streams, "files"))
        show_stream(l, walk.value);

    admini_put_members(
        l, repair,
        "Read Repair Statistics:\nMismatches: {attempted:#}\nRepaired (blocking): {blocking:#}\n");

    admini_put(l, "%-24s %10s %10s %14s %10s\n", "Pool Name", "Active", "Pending", "Completed",
               "Dropped");
    ADMINI_FOREACH (l, walk, base_json_member(json, "pools")) {
        admini_put_members(l, walk.value,
                           "{name:24}        n/a {pending:#10} {completed:#14} {dropped:#10}\n");
    }

    admini_put_members(l, json,
                       "Sent: {bytes_sent:size}, {frames_sent:#} messages in {posts_sent:#} "
                       "requests; received: {bytes_received:size}, {frames_received:#} messages\n");
    ADMINI_FOREACH (l, walk, base_json_member(json, "peers")) {
        const struct admini_text address = admini_get_address(walk.value, "address");
        admini_put(l, "/%-23s %10s %10.0f %14.0f %10.0f\n", address.text,
                   admini_is_true(walk.value, "connected") ? "connected" : "-",
                   admini_get_number(walk.value, "pending"),
                   admini_get_number(walk.value, "completed"),
                   admini_get_number(walk.value, "dropped"));
    }
}

void admini_show_proxyhistograms(struct admini_renderer *l, struct base_slice json)
{
    static const char *const columns[][2] = {{"read", "Read Latency"},
                                             {"write", "Write Latency"},
                                             {"range", "Range Latency"},
                                             {"cas_write", "CAS Write Latency"}};
    static const char *const rows[][2] = {{"50%", "50%"}, {"75%", "75%"},    {"95%", "95%"},
                                          {"98%", "98%"}, {"99%", "99%"},    {"Min", "min"},
                                          {"Max", "max"}, {"Count", "count"}};

    admini_put(l, "proxy histograms\n%-10s", "Percentile");
    for (size_t i = 0; i < BASE_COUNT(columns); i++)
        admini_put(l, " %18s", columns[i][1]);
    admini_put(l, "\n%-10s", "");
    for (size_t i = 0; i < BASE_COUNT(columns); i++)
        admini_put(l, " %18s", "(micros)");
    admini_put(l, "\n");

    for (size_t r = 0; r < BASE_COUNT(rows); r++) {
        admini_put(l, "%-10s", rows[r][0]);
        for (size_t i = 0; i < BASE_COUNT(columns); i++)
            admini_put(l, r < 7 ? " %18.2f" : " %18.0f",
                       admini_get_number(base_json_member(json, columns[i][0]), rows[r][1]));
        admini_put(l, "\n");
    }
}

/* Membership and streaming commands. */

void admini_show_result(struct admini_renderer *l, struct base_slice json)
{
    admini_put_members(l, json, "{result}\n");
}

void admini_show_streamthroughput(struct admini_renderer *l, struct base_slice json)
{
    double rate = admini_get_number(json, "stream_bytes_per_second");
    admini_put(l, "Current stream throughput: %s%s\n",
               rate > 0 ? admini_format_size(rate).text : "unlimited", rate > 0 ? "/s" : "");
}

/* Hinted handoff and drain commands. */

void admini_show_handoff(struct admini_renderer *l, struct base_slice json)
{
    admini_put(l, "Hinted handoff is %s\n",
               !admini_is_true(json, "running") ? "not running"
               : admini_is_true(json, "paused") ? "paused"
                                                : "running");
    const double hints = admini_get_number(json, "hints");
    if (hints > 0)
        admini_put(l, "%.0f %s pending (%s)\n", hints, hints == 1 ? "hint is" : "hints are",
                   admini_get_size(json, "hints_bytes").text);
}

void admini_show_listpendinghints(struct admini_renderer *l, struct base_slice json)
{
    bool any = false;
    ADMINI_FOREACH (l, walk, json) {
        if (!any)
            admini_put(l, "%-36s %-16s %-10s %-14s %-6s %11s %12s\n", "Host ID", "Address", "Rack",
                       "DC", "Status", "Total hints", "Total bytes");
        any = true;
        const struct admini_text address = admini_get_address(walk.value, "address");
        admini_put_members(l, walk.value, "{host_id:36}");
        admini_put(l, " %-16s ", address.text);
        admini_put_members(l, walk.value,
                           "{rack:11}{datacenter:15}{status:6} {hints:#11} {hints_bytes:#12}\n");
    }
    if (!any)
        admini_put(l, "This node does not have any pending hints\n");
}

void admini_show_drain(struct admini_renderer *l, struct base_slice json)
{
    admini_put(l, admini_is_true(json, "idle")
                      ? "drained: clients are rejected and memtables have been flushed\n"
                      : "drained, but some requests did not finish: clients are rejected and "
                        "memtables have been flushed\n");
}

void admini_show_truncatehints(struct admini_renderer *l, struct base_slice json)
{
    admini_put_members(l, json, "hints for {hosts:#} host{hosts:s} are being removed\n");
}
