/* Non-blocking CQL ports on the cluster's event loop. Reads and writes go to the coordinator
 * (replication/), and schema changes to the metadata log. A native protocol request runs on this
 * thread from start to finish, except for work that waits for the disk.
 *
 * Invariants:
 *  1. An operation's `ready` callback is called from the loop, never from inside the call that
 *     started the operation. `in_call` distinguishes the two cases. */
#include "node/query/async.h"
#include "base/c_locale.h"
#include "base/log.h"
#include "cql/cql.h"
#include "model/row/mutation.h"
#include "node/backend/backends.h"
#include "node/client.h"
#include "node/cluster/cluster.h"
#include "node/query/administer.h"
#include "node/query/guardrails.h"
#include "node/query/query.h"
#include "node/query/statements.h"
#include "node/system/system.h"
#include "replication/replication.h"

#include <stdarg.h>
#include <stdio.h>

#define CHANGE_TRIES_MAX 20 /* retries of a schema change that loses to concurrent ones */

static struct node_client *client_of(struct cql_ports *ports)
{
    return BASE_CONTAINER(ports, struct node_client, ports);
}

/* Stores the host of `address` (HOST:PORT) in `out`. Returns false if it is not numeric. */
static bool set_failed_address(struct base_slice address, struct cql_failed_replica *out)
{
    char host[NET_HOST_SIZE];
    uint16_t port;
    if (!nodei_split_address(address, host, &port))
        return false;
    out->address_len = nodei_parse_inet(host, out->address);
    return out->address_len > 0;
}

/* Fills `out` with the internode address of a failed replica and the reason. Returns false if the
 * member has left or has no numeric address. */
static bool describe_failed_replica(const struct repl *repl,
                                    const struct repl_replica_failure *failed,
                                    struct cql_failed_replica *out)
{
    const struct ring_state *ring = repl_ring(repl);
    *out = (struct cql_failed_replica){
        .reason = failed->rc == BASE_E_STALE     ? CQL_FAILED_INCOMPATIBLE_SCHEMA
                  : failed->rc == BASE_E_CORRUPT ? CQL_FAILED_CORRUPT
                                                 : CQL_FAILED_UNKNOWN};
    const int member = ring_member_find(ring, failed->host_id);
    return member >= 0 && set_failed_address(ring->members[member].address, out);
}

uint64_t nodei_client_get_monotonic_ns(struct cql_ports *ports)
{
    return base_clock_mono(client_of(ports)->node->clock).ns;
}

int nodei_client_check_table(struct cql_ports *ports, const struct model_table *table,
                             uint64_t epoch, struct base_err *err)
{
    return node_check_table_intact(client_of(ports)->node, table, epoch, err);
}

void nodei_report_tombstones(struct cql_ports *ports, const char *text, struct cql_outcome *failure)
{
    struct node *node = client_of(ports)->node;
    struct nodei_tombstone_reports *reports =
        failure ? &node->tombstone_failures : &node->tombstone_warnings;
    const uint64_t second = 1 + base_clock_mono(node->clock).ns / 1000000000u;
    atomic_fetch_add_explicit(&reports->count, 1, memory_order_relaxed);
    if (atomic_exchange_explicit(&reports->logged_second, second, memory_order_relaxed) != second)
        base_logf(node->log, failure ? BASE_LOG_ERROR : BASE_LOG_WARN, "%s", text);
    if (!failure || !node->cluster)
        return;
    failure->failed[0].reason = CQL_FAILED_TOO_MANY_TOMBSTONES;
    failure->failed_count =
        set_failed_address(base_slice_str(nodei_cluster_address(node)), &failure->failed[0]);
}

struct cql_outcome nodei_loop_convert_outcome(const struct node *node, const struct repl_outcome *o,
                                              bool is_write)
{
    struct cql_outcome out = {.required = o->required,
                              .received = o->received,
                              .alive = o->alive,
                              .failures = o->failures,
                              .write_type = (int)o->write_type,
                              .data_present = o->data_present,
                              .is_write = is_write,
                              .consistency = o->consistency};
    for (unsigned i = 0; i < o->failures && i < REPL_FAILED_MAX; i++) {
        out.has_rolled_back_replica |= !is_write && o->failed[i].rc == BASE_E_CONDITION;
        out.failed_count += describe_failed_replica(node->cluster->repl, &o->failed[i],
                                                    &out.failed[out.failed_count]);
    }
    for (unsigned i = 0; o->rc == BASE_E_NOSPACE && i < out.failed_count; i++)
        out.failed[i].reason = CQL_FAILED_NO_SPACE;
    return out;
}

/* Writes. */

struct loop_write {
    struct repl_write repl;
    struct node_client *client;
    struct cql_write *write;
    bool in_call, completed;
};

/* Copies the coordinator's outcome to the CQL write. Frees `w` unless loop_write() is running. */
static void write_done(struct repl_write *repl)
{
    struct loop_write *w = BASE_CONTAINER(repl, struct loop_write, repl);
    struct cql_write *write = w->write;
    BASE_ASSERT(!w->completed);
    w->completed = true;

    /* Report a write to a dropped table as INVALID. STALE is left as it is, because the executor
     * then resolves the statement against the new schema, where the name may refer to a new
     * table. */
    if (repl->outcome.rc != BASE_E_STALE)
        nodei_write_check_dropped(w->client->node, repl);
    if (repl->outcome.rc == BASE_E_CONDITION &&
        base_buf_put_slice(&write->current, repl->current) != BASE_OK)
        repl->outcome.rc = base_err_set(&repl->outcome.err, BASE_E_NOMEM,
                                        "nothing was written; out of memory while returning the "
                                        "current values for the condition");

    write->outcome = nodei_loop_convert_outcome(w->client->node, &repl->outcome, true);
    write->rc = nodei_copy_error(&repl->outcome, &write->err);
    if (w->in_call)
        return;
    free(w);
    write->ready(write);
}

/* Adds the replicas of each written partition to the trace. */
static void trace_write(struct node_client *client, const struct cql_write *write)
{
    struct base_reader in = base_reader(write->spec.mutations);
    struct model_mutation m;
    for (size_t i = 0;
         client->trace && i < write->spec.mutation_count && model_mutation_decode(&in, &m); i++) {
        const struct model_table *table =
            model_schema_table_by_id(repl_schema(client->node->cluster->repl), m.table_id);
        if (table)
            nodei_trace_replicas(client, table, m.pkey, true);
    }
}

static enum cql_progress loop_write(struct cql_ports *ports, struct cql_write *write)
{
    trace_write(client_of(ports), write);
    struct loop_write *w = calloc(1, sizeof *w);
    if (!w) {
        write->rc = base_err_no_memory(&write->err, "write");
        return CQL_DONE;
    }

    w->client = client_of(ports);
    w->write = write;
    w->repl = (struct repl_write){.spec = write->spec, .done = write_done};
    w->repl.spec.is_synced |= w->client->is_synced;

    /* The callback can run before the call returns. It then leaves freeing `w` to this function. */
    w->in_call = true;
    uint64_t observer = nodei_trace_install_observer(w->client);
    nodei_write_start(w->client->node->cluster, &w->repl);
    repl_trace_observer_set(w->client->node->cluster->repl, observer);
    w->in_call = false;

    if (!w->completed)
        return CQL_PENDING;
    free(w);
    return CQL_DONE;
}

/* Transactions. */

struct loop_transaction {
    struct repl_transaction inner;
    struct node_client *client;
    struct cql_transaction *transaction;
    bool in_call, completed;
};

/* Copies the outcome to the CQL transaction. Frees `t` unless loop_transact() is running. */
static void transaction_done(struct repl_transaction *inner)
{
    struct loop_transaction *t = BASE_CONTAINER(inner, struct loop_transaction, inner);
    struct cql_transaction *transaction = t->transaction;
    BASE_ASSERT(!t->completed);
    t->completed = true;
    nodei_transaction_check_dropped(t->client->node, inner);
    transaction->outcome = nodei_loop_convert_outcome(t->client->node, &inner->outcome, true);
    transaction->rc = nodei_copy_error(&inner->outcome, &transaction->err);
    if (t->in_call)
        return;
    free(t);
    transaction->ready(transaction);
}

static enum cql_progress loop_transact(struct cql_ports *ports, struct cql_transaction *transaction)
{
    struct node_client *client = client_of(ports);
    struct loop_transaction *t = calloc(1, sizeof *t);
    if (!t) {
        transaction->rc = base_err_no_memory(&transaction->err, "transaction");
        return CQL_DONE;
    }

    *t = (struct loop_transaction){.inner = {.spec = &transaction->spec, .done = transaction_done},
                                   .client = client,
                                   .transaction = transaction,
                                   .in_call = true};

    uint64_t observer = nodei_trace_install_observer(client);
    repl_transaction_start(client->node->cluster->repl, &t->inner);
    repl_trace_observer_set(client->node->cluster->repl, observer);
    t->in_call = false;

    if (!t->completed)
        return CQL_PENDING;
    free(t);
    return CQL_DONE;
}

/* Schema changes. */

struct loop_change {
    struct node_change change;
    struct node_client *client;
    struct cql_admin *admin;
    struct base_arena arena;
    struct model_schema *schema; /* the snapshot that the current attempt was analyzed against */
    struct cql_ddl ddl;
    int tries; /* retries so far */
    bool in_call, completed;
};

/* Takes the change that the caller has built, unless another has come first. */
static int adopt_change(struct loop_change *c)
{
    c->ddl = (struct cql_ddl){.change = *c->admin->change};
    if (c->ddl.change.expected_epoch == c->schema->epoch)
        return BASE_OK;
    return base_err_set(&c->admin->err, BASE_E_STALE, "another schema change came first");
}

/* Analyzes the statement against the current schema and submits the change. If there is nothing
 * to change, a client still waits for schema agreement. Returns false if nothing was submitted. */
static bool submit_change(struct loop_change *c)
{
    struct cql_admin *admin = c->admin;
    struct node *node = c->client->node;

    model_schema_release(c->schema);
    base_arena_reset(&c->arena);
    c->schema = node_schema(node);
    struct cql_context context = node_cql_context(node, "", c->schema);
    /* Use the keyspace from the start of the request, regardless of a later USE. */
    context.keyspace = admin->keyspace;
    context.internal = c->client->internal;

    const struct cql_action request = {.prepared = admin->request};
    admin->rc = admin->change ? nodei_client_authorize(&c->client->ports, &request, &admin->err)
                              : node->cluster->authorizer->begin_change(c->client, admin->statement,
                                                                        &context, &admin->err);
    if (admin->rc == BASE_OK && admin->change)
        admin->rc = adopt_change(c);
    else if (admin->rc == BASE_OK)
        admin->rc = nodei_admin_analyze(node, admin, &context, &c->arena, &c->ddl, &admin->err);
    if (admin->rc == BASE_OK)
        admin->rc = nodei_guard_change(c->client, c->schema, &c->ddl, admin, &admin->err);
    if (admin->rc != BASE_OK || (c->ddl.nothing && c->client->internal))
        return false;
    if (c->ddl.nothing)
        c->ddl.change = (struct model_change){.expected_epoch = c->schema->epoch};

    c->completed = false;
    c->in_call = true;
    node_change_start(node, &c->change, &c->ddl.change);
    c->in_call = false;
    return true;
}

/* Handles the outcome of a submitted change. Returns false if it must be retried. */
static bool handle_change_outcome(struct loop_change *c)
{
    struct cql_admin *admin = c->admin;
    const struct repl_outcome *outcome = &c->change.repl.outcome;
    if (outcome->rc == BASE_E_STALE && c->tries++ < CHANGE_TRIES_MAX)
        return false;
    admin->outcome = nodei_loop_convert_outcome(c->client->node, outcome, true);
    admin->rc = nodei_copy_error(outcome, &admin->err);
    if (admin->rc == BASE_OK && !c->ddl.nothing)
        admin->rc = nodei_admin_set_change_result(admin, &c->ddl.change, &admin->err);
    return true;
}

/* Submits the change, with retries. Returns true if it has finished and false if it is pending. */
static bool run_change(struct loop_change *c)
{
    while (submit_change(c)) {
        if (!c->completed)
            return false;
        if (handle_change_outcome(c))
            return true;
    }
    return true;
}

/* Passes a change that has taken effect to the authorizer, and frees `c`. Returns PENDING if the
 * authorizer will call admin->ready. */
static enum cql_progress end_change(struct loop_change *c)
{
    const struct node_authorizer *authorizer = c->client->node->cluster->authorizer;
    const enum cql_progress progress =
        c->admin->rc == BASE_OK && !c->ddl.nothing
            ? authorizer->end_change(c->client, c->admin, &c->ddl.change)
            : CQL_DONE;
    model_schema_release(c->schema);
    base_arena_fini(&c->arena);
    free(c);
    return progress;
}

/* Retries the change or reports its result. If the change completed inside the call that started
 * it, run_change() does that instead. */
static void change_done(struct node_change *change)
{
    struct loop_change *c = BASE_CONTAINER(change, struct loop_change, change);
    c->completed = true;
    if (c->in_call || (!handle_change_outcome(c) && !run_change(c)))
        return;
    struct cql_admin *admin = c->admin;
    if (end_change(c) == CQL_DONE)
        admin->ready(admin);
}

static enum cql_progress change_schema(struct node_client *client, struct cql_admin *admin)
{
    struct loop_change *c = calloc(1, sizeof *c);
    if (!c) {
        admin->rc = base_err_no_memory(&admin->err, "schema change");
        return CQL_DONE;
    }
    base_arena_init(&c->arena);
    c->client = client;
    c->admin = admin;
    c->change.done = change_done;
    return run_change(c) ? end_change(c) : CQL_PENDING;
}

static enum cql_progress loop_admin(struct cql_ports *ports, struct cql_admin *admin)
{
    struct node_client *client = client_of(ports);
    switch (cql_statement_kind(admin->statement)) {
    case CQL_USE:
        admin->rc = nodei_admin_use(client->node, admin, client->keyspace, &admin->err);
        return CQL_DONE;
    case CQL_DESCRIBE:
        admin->rc = nodei_admin_describe(client->node, admin, &admin->err);
        return CQL_DONE;
    default:
        return cql_is_role_statement(cql_statement_kind(admin->statement))
                   ? client->node->cluster->authorizer->administer(client, admin)
                   : change_schema(client, admin);
    }
}

/* Authorization. */

int nodei_client_authorize(struct cql_ports *ports, const struct cql_action *action,
                           struct base_err *err)
{
    const struct node_client *client = client_of(ports);
    return client->principal ? client->node->cluster->authorizer->authorize(client, action, err)
                             : BASE_OK;
}

static enum cql_progress loop_refresh_permissions(struct cql_ports *ports,
                                                  struct cql_refresh *refresh)
{
    struct node_client *client = client_of(ports);
    return client->node->cluster->authorizer->refresh_permissions(client, refresh);
}

/* Clock, RNG and tracing. */

int64_t nodei_client_timestamp(struct cql_ports *ports)
{
    return node_timestamp(client_of(ports)->node);
}

int64_t nodei_client_date_write(struct cql_ports *ports, const struct base_uuid *table_id,
                                int64_t issued_us)
{
    return node_date_write(client_of(ports)->node, table_id, issued_us);
}

int64_t nodei_client_now_us(struct cql_ports *ports)
{
    return base_clock_wall(client_of(ports)->node->clock).us;
}

void nodei_client_random(struct cql_ports *ports, void *out, size_t len)
{
    struct base_random *random = client_of(ports)->node->random;
    random->ops->fill(random, out, (unsigned)len);
}

static void loop_trace(struct cql_ports *ports, const char *fmt, ...)
{
    char text[512];
    va_list args;
    va_start(args, fmt);
    base_vformat(text, sizeof text, fmt, args);
    va_end(args);
    nodei_trace_event(client_of(ports), text);
}

static const struct cql_port_ops loop_ops = {.timestamp = nodei_client_timestamp,
                                             .date_write = nodei_client_date_write,
                                             .now_us = nodei_client_now_us,
                                             .get_monotonic_ns = nodei_client_get_monotonic_ns,
                                             .random = nodei_client_random,
                                             .authorize = nodei_client_authorize,
                                             .owns_trace = nodei_client_owns_trace,
                                             .refresh_permissions = loop_refresh_permissions,
                                             .read_next = nodei_loop_read_next,
                                             .read_yield = nodei_loop_read_yield,
                                             .read_close = nodei_loop_read_close,
                                             .check_table = nodei_client_check_table,
                                             .write = loop_write,
                                             .transact = loop_transact,
                                             .admin = loop_admin,
                                             .report_tombstones = nodei_report_tombstones,
                                             .report_violation = nodei_report_violation,
                                             .get_disk_level = nodei_get_disk_level,
                                             .trace = loop_trace};

void node_client_init_on_loop(struct node_client *client, struct node *node)
{
    BASE_ASSERT(node->cluster);
    *client = (struct node_client){.ports = {&loop_ops, &node->cql_limits}, .node = node};
}
