/* nodetool repair, rebuild and repair_admin. The jobs themselves are in replication/repair/. This
 * file parses the arguments, starts a job and waits for it to finish. */
#include <errno.h>
#include <stdlib.h>

#include "features/admin/admin_private.h"
#include "features/admin/render/render.h"
#include "node/cluster/service.h"
#include "node/os/latch.h"
#include "replication/repair/rebuild.h"
#include "replication/replication.h"
#include "ring/members.h"

enum {
    TABLES_MAX = 14,
    /* Both limits follow from the HTTP API's limit on arguments. */ DCS_MAX = 7
};

/* The state of one repair command. `repair` points into the arrays here, and `self` is this node's
 * host id. */
struct repair_call {
    struct repl_repair repair;
    struct base_uuid tables[TABLES_MAX], self;
    struct base_slice dcs[DCS_MAX];
    const char *excluded_host; /* member to exclude from repair, or NULL */
    bool force;                /* exclude it even if writes at a quorum are lost */
    bool local_dc;             /* -local was given */
    /* storage for the name of this node's data centre, for -local */
    char own_dc[RING_NAME_LEN_MAX];
    struct node_latch done; /* the event loop counts it down when the repair has ended */
};

/* Argument parsing. */

/* Parses argument `i`, which is the value of the option before it, as a decimal integer. */
static int parse_number(struct admini_call *call, size_t i, int64_t *out)
{
    char *end = "";
    errno = 0;
    const char *text = i < call->arg_count ? call->args[i] : "";
    *out = strtoll(text, &end, 10);
    return *text && !*end && !errno
               ? BASE_OK
               : base_err_set(call->err, BASE_E_SYNTAX, "option %s requires a number, not \"%s\"",
                              call->args[i - 1], text);
}

static int add_table(struct admini_call *call, struct repair_call *r, const char *name)
{
    const struct model_table *table =
        admini_find_table(call, r->repair.keyspace, base_slice_str(name));
    if (!table)
        return BASE_E_NOTFOUND;
    if (r->repair.table_count == TABLES_MAX)
        return base_err_set(call->err, BASE_E_LIMIT,
                            "too many tables (limit %d); specify only the keyspace", TABLES_MAX);
    r->tables[r->repair.table_count++] = table->id;
    r->repair.tables = r->tables;
    return BASE_OK;
}

/* Adds the data centre that argument `at` names. Each -dc option names one. */
static int add_dc(struct admini_call *call, struct repair_call *r, size_t at)
{
    if (at >= call->arg_count)
        return base_err_set(call->err, BASE_E_SYNTAX, "option -dc requires a data centre name");
    if (r->repair.dc_count == DCS_MAX)
        return base_err_set(call->err, BASE_E_LIMIT, "too many data centres (limit %d)", DCS_MAX);
    r->dcs[r->repair.dc_count++] = base_slice_str(call->args[at]);
    r->repair.dcs = r->dcs;
    return BASE_OK;
}

static int parse_arguments(struct admini_call *call, struct repair_call *r)
{
    for (size_t i = 0; i < call->arg_count; i++) {
        const char *arg = call->args[i];
        if (admini_is_option(arg, "-pr", "--partitioner-range"))
            r->repair.primary = true;
        else if (admini_is_option(arg, "-full", "--full"))
            r->repair.full = true;
        else if (admini_is_option(arg, "-seq", "--sequential"))
            ; /* ranges are always repaired sequentially */
        else if (admini_is_option(arg, "-dc", "--in-dc"))
            BASE_TRY(add_dc(call, r, ++i));
        else if (admini_is_option(arg, "-local", "--in-local-dc"))
            r->local_dc = true;
        else if (admini_is_option(arg, "-st", "--start-token"))
            BASE_TRY(parse_number(call, ++i, &r->repair.after));
        else if (admini_is_option(arg, "-et", "--end-token"))
            BASE_TRY(parse_number(call, ++i, &r->repair.upto));
        else if (strcmp(arg, "--without") == 0)
            r->excluded_host = ++i < call->arg_count ? call->args[i] : "";
        else if (strcmp(arg, "--force") == 0)
            r->force = true;
        else if (arg[0] == '-')
            return base_err_set(
                call->err, BASE_E_SYNTAX,
                "unknown option %s; valid options: -pr, -full, -seq, -dc DC, -local, "
                "-st TOKEN, -et TOKEN, --without HOST, --force",
                arg);
        else if (r->repair.keyspace.len)
            BASE_TRY(add_table(call, r, arg));
        else if (admini_find_keyspace(call, base_slice_str(arg)))
            r->repair.keyspace = base_slice_str(arg);
        else
            return BASE_E_NOTFOUND;
    }

    if (r->repair.after >= r->repair.upto)
        return base_err_set(call->err, BASE_E_SYNTAX,
                            "empty token range: -st must be less than -et");
    return BASE_OK;
}

/* The repair command. */

static void repaired(struct repl_repair *repair)
{
    node_latch_count_down(&((struct repair_call *)repair->ctx)->done, 1);
}

static void start_repair(void *ctx, struct repl *repl)
{
    struct repair_call *r = ctx;
    const struct ring_state *ring = repl_ring(repl);
    int self = ring_member_find(ring, r->self);
    if (r->local_dc && self >= 0) { /* copy the name, because the ring may change */
        struct base_slice dc = ring->members[self].dc;
        memcpy(r->own_dc, dc.data, dc.len);
        r->dcs[0] = base_slice(r->own_dc, dc.len);
        r->repair.dcs = r->dcs;
        r->repair.dc_count = 1;
    }
    repl_repair_start(repl, &r->repair);
}

/* Runs `start` on the event loop and blocks until the job that it starts has ended. `kind` names
 * the job in errors. */
static int run_job(struct admini_call *call, struct repair_call *r, const char *kind,
                   void (*start)(void *ctx, struct repl *repl))
{
    const struct repl_repair *repair = &r->repair;
    r->repair.done = repaired;
    r->repair.ctx = r;

    node_latch_init(&r->done, 1);
    const int start_rc = node_run_on_loop(call->node, start, r, call->err);
    if (start_rc == BASE_OK) /* Stopping the node ends all jobs. */
        node_latch_wait(&r->done, NODE_LATCH_FOREVER);
    node_latch_fini(&r->done);
    BASE_TRY(start_rc);

    if (repair->outcome.rc != BASE_OK && repair->ranges == 0)
        return base_err_set(call->err, repair->outcome.rc, "%s", repair->outcome.err.text);
    if (repair->outcome.rc != BASE_OK)
        return base_err_set(call->err, repair->outcome.rc,
                            "%s stopped after %llu of %llu ranges: %s", kind,
                            (unsigned long long)repair->ranges_done,
                            (unsigned long long)repair->ranges, repair->outcome.err.text);
    return BASE_OK;
}

int admini_repair(struct admini_call *call)
{
    struct repair_call r = {.repair = {.after = INT64_MIN, .upto = INT64_MAX},
                            .self = call->node->identity.host_id};
    BASE_TRY(parse_arguments(call, &r));
    if (r.force && !r.excluded_host)
        return base_err_set(call->err, BASE_E_SYNTAX, "option --force requires --without HOST");
    if (r.excluded_host)
        BASE_TRY(admini_exclude_from_repair(call, r.excluded_host, r.force));
    BASE_TRY(run_job(call, &r, "repair", start_repair));
    const struct repl_repair *repair = &r.repair;
    admini_put_u64(call, "ranges", repair->ranges);
    admini_put_u64(call, "compared_bytes", repair->bytes_compared);
    admini_put_u64(call, "differences", repair->repaired);
    admini_put_u64(call, "resumed_ranges", repair->full ? repair->ranges_resumed : 0);
    return BASE_OK;
}

void admini_show_repair(struct admini_renderer *l, struct base_slice json)
{
    admini_put_members(l, json,
                       "repaired {ranges:#} range{ranges:s}: {compared_bytes:size} compared, "
                       "{differences:#} difference{differences:s} repaired\n");
    if (admini_get_number(json, "resumed_ranges") > 0)
        admini_put_members(l, json,
                           "resumed an interrupted repair after {resumed_ranges:#} of the ranges; "
                           "repeat it if a node has lost files since the first attempt\n");
}

/* The rebuild command. */

static int parse_rebuild_arguments(struct admini_call *call, struct repair_call *r)
{
    for (size_t i = 0; i < call->arg_count; i++) {
        const char *arg = call->args[i];
        if (admini_is_option(arg, "-ks", "--keyspace") && i + 1 < call->arg_count) {
            r->repair.keyspace = base_slice_str(call->args[++i]);
            if (!admini_find_keyspace(call, r->repair.keyspace))
                return BASE_E_NOTFOUND;
        } else if (arg[0] == '-' || r->repair.dc_count) {
            return base_err_set(
                call->err, BASE_E_SYNTAX,
                "unexpected argument \"%s\": expected -ks KEYSPACE or one data centre", arg);
        } else {
            r->dcs[r->repair.dc_count++] = base_slice_str(arg);
        }
    }
    return BASE_OK;
}

static void start_rebuild(void *ctx, struct repl *repl)
{
    repl_rebuild_start(repl, &((struct repair_call *)ctx)->repair);
}

int admini_rebuild(struct admini_call *call)
{
    struct repair_call r = {.repair = {.after = INT64_MIN, .upto = INT64_MAX, .dcs = r.dcs}};
    BASE_TRY(parse_rebuild_arguments(call, &r));
    BASE_TRY(run_job(call, &r, "rebuild", start_rebuild));
    admini_put_u64(call, "ranges", r.repair.ranges);
    admini_put_u64(call, "received_bytes", r.repair.bytes_compared);
    return BASE_OK;
}

void admini_show_rebuild(struct admini_renderer *l, struct base_slice json)
{
    admini_put_members(l, json,
                       "rebuilt {ranges:#} range{ranges:s}: {received_bytes:size} received\n");
}

/* The repair_admin command. */

static void put_repairs(void *ctx, struct repl *repl)
{
    struct admini_call *call = ctx;
    base_json_open_array(&call->json, NULL);
    for (const struct repl_repair *r = NULL; (r = repl_repair_next(repl, r)) != NULL;) {
        base_json_open_object(&call->json, NULL);
        admini_put_u64(call, "id", r->number);
        admini_put_slice(call, "keyspace", r->keyspace);
        admini_put_u64(call, "ranges", r->ranges);
        admini_put_u64(call, "ranges_done", r->ranges_done);
        admini_put_u64(call, "ranges_failed", r->ranges_failed);
        admini_put_u64(call, "compared_bytes", r->bytes_compared);
        admini_put_u64(call, "differences", r->repaired);
        base_json_close_object(&call->json);
    }
    base_json_close_array(&call->json);
}

struct cancel {
    uint64_t number;
    bool found;
};

static void cancel(void *ctx, struct repl *repl)
{
    struct cancel *c = ctx;
    c->found = repl_repair_stop(repl, c->number);
}

int admini_repair_admin(struct admini_call *call)
{
    const char *what = call->arg_count ? call->args[0] : "list";
    int64_t number = 0;
    if (strcmp(what, "cancel") == 0) {
        BASE_TRY(parse_number(call, 1, &number));
        struct cancel c = {.number = (uint64_t)number};
        BASE_TRY(node_run_on_loop(call->node, cancel, &c, call->err));
        if (!c.found)
            return base_err_set(call->err, BASE_E_NOTFOUND, "there is no repair %lld in progress",
                                (long long)number);
    } else if (strcmp(what, "list") != 0) {
        return base_err_set(call->err, BASE_E_SYNTAX, "usage: repair_admin [list | cancel ID]");
    }
    return node_run_on_loop(call->node, put_repairs, call, call->err);
}

void admini_show_repair_admin(struct admini_renderer *l, struct base_slice json)
{
    struct base_json_walk r = admini_begin_walk(json);
    for (bool first = true; admini_next_member(l, &r); first = false) {
        double ranges = admini_get_number(r.value, "ranges");
        if (first)
            admini_put(l, "%-6s %-20s %10s %10s %14s %12s %s\n", "id", "keyspace", "ranges",
                       "failed", "compared", "differences", "progress");
        struct base_slice keyspace = base_json_member(r.value, "keyspace");
        admini_put(l, "%-6.0f ", admini_get_number(r.value, "id"));
        admini_put_column(l, 20, keyspace.len > 2 ? keyspace : BASE_SLICE_LIT("\"(all)\""));
        admini_put(l, " %10.0f %10.0f %14s %12.0f %.1f%%\n", ranges,
                   admini_get_number(r.value, "ranges_failed"),
                   admini_get_size(r.value, "compared_bytes").text,
                   admini_get_number(r.value, "differences"),
                   ranges > 0 ? 100 * admini_get_number(r.value, "ranges_done") / ranges : 100);
    }
}
