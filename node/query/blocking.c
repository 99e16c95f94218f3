/* Blocking CQL ports that run in a session on the caller's thread, for ringlet_cql, ringlet_query
 * and POST /api/v1/cql. Every call returns CQL_DONE. Waits for the disk or for peers block here and
 * check for interrupts like the session's other requests. Writes join the session's transaction.
 *
 * Preparation recurses over terms, with about 1 KiB of stack for each level, which the caller's
 * thread may not have. Another thread therefore prepares a deeply nested statement. Execution needs
 * little stack, and must stay on the caller's thread because it calls back into the host. */
#include <semaphore.h>
#include <stdio.h>

#include "base/consistency.h"
#include "base/json.h"
#include "cql/cql.h"
#include "cql/exec.h"
#include "cql/wire/wire.h"
#include "model/sql/column.h"
#include "node/backend/backends.h"
#include "node/checked/read_validation.h"
#include "node/client.h"
#include "node/cluster/cluster.h"
#include "node/core/core.h"
#include "node/core/parts.h"
#include "node/os/os.h"
#include "node/query/administer.h"
#include "node/query/guardrails.h"
#include "node/query/query.h"
#include "node/query/statements.h"
#include "node/serial/isolation.h"
#include "node/session/ddl.h"
#include "node/session/read.h"
#include "node/session/session.h"
#include "node/session/sync.h"
#include "node/system/system.h"

#define RESULT_BYTES_MAX ((size_t)1 << 30)

enum { CALLER_TERM_DEPTH_MAX = 8, DEEP_STACK_SIZE = 1 << 20 };

struct node_query {
    struct node_client client;
    struct node_session *session;
    struct model_schema *schema;
    struct base_slice text;
    struct base_account account; /* of both arenas */
    struct base_arena arena;     /* holds the text, the syntax tree and `prepared` */
    struct cql_prepared *prepared;
    struct base_arena exec_arena; /* of the latest execution */
    struct cql_exec exec;
    bool executed;
    bool ignores_tombstones; /* see nodei_query_ignore_tombstones() */
    /* the statement could not be prepared here, and the foreign (cassandra://) cluster prepared
     * it */
    bool is_foreign;
    bool was_forwarded; /* the first page was forwarded to the backend, so later pages are too */
};

static struct node_session *session_of(struct cql_ports *ports)
{
    return BASE_CONTAINER(ports, struct node_query, client.ports)->session;
}

/* The preparation of a statement, or the analysis of a schema change if `admin` is set. */
struct analysis {
    struct node_session *session;
    const struct cql_statement *statement;
    struct cql_context context;
    struct base_arena *arena;
    struct cql_admin *admin;
    struct cql_ddl ddl;
    struct cql_prepared *prepared;
    int rc;
    struct base_err *err;
};

static void *run_analysis(void *ctx)
{
    struct analysis *a = ctx;
    a->rc = a->admin ? nodei_admin_analyze(a->session->node, a->admin, &a->context, a->arena,
                                           &a->ddl, a->err)
                     : cql_prepare(a->arena, a->statement, &a->context, &a->prepared, a->err);
    return NULL;
}

/* Runs the analysis on a stack that suffices for its statement. */
static int analyze(struct analysis *a)
{
    pthread_t thread;
    if (a->statement->term_depth <= CALLER_TERM_DEPTH_MAX) {
        run_analysis(a);
    } else {
        BASE_TRY(
            node_thread_start(&thread, "ringlet-deep", DEEP_STACK_SIZE, run_analysis, a, a->err));
        pthread_join(thread, NULL);
    }
    return a->rc;
}

/* Reads. */

struct session_read {
    struct node_read *read; /* of a stored table */
    struct model_rows rows; /* of a system table */
    bool system;
};

struct system_call {
    struct node *node;
    struct cql_ports *client;
    const struct model_table *table;
    const struct model_read *cmd;
    struct model_source *source;
    int rc;
    struct base_err *err;
};

static void read_system(void *ctx, struct repl *repl)
{
    struct system_call *call = ctx;
    call->rc = nodei_system_read(call->node, repl, call->client, call->table, call->cmd,
                                 &call->source, call->err);
}

int nodei_open_system_source(struct node *node, struct cql_ports *client,
                             const struct model_table *table, const struct model_read *cmd,
                             struct model_source **out, struct base_err *err)
{
    struct system_call call = {
        .node = node, .client = client, .table = table, .cmd = cmd, .err = err};
    int rc = BASE_OK;
    if (node->cluster && !nodei_system_is_fetched(node, table))
        rc = node_run_on_loop(node, read_system, &call, err);
    else
        read_system(&call, NULL);
    *out = call.source;
    return rc == BASE_OK ? call.rc : rc;
}

static int open_system(struct cql_ports *ports, struct session_read *r, struct cql_read *read)
{
    struct model_source *source;
    BASE_TRY(nodei_open_system_source(session_of(ports)->node, ports, read->table, read->cmd,
                                      &source, &read->err));
    model_rows_open(&r->rows, read->cmd, read->table, source);
    r->system = true;
    return BASE_OK;
}

static int session_read_open(struct cql_ports *ports, struct cql_read *read)
{
    struct node_session *session = session_of(ports);
    struct session_read *r = calloc(1, sizeof *r);
    if (!r)
        return base_err_no_memory(&read->err, "read");
    struct model_read cmd = *read->cmd;
    cmd.tombstones = read->tombstones;

    read->warning = nodei_system_get_warning(read->table);
    const unsigned flags = nodei_is_system_table(read->table) ? NODEI_READ_VIRTUAL : 0;
    int rc;
    if (flags && !atomic_load(&session->node->remote_owner))
        rc = open_system(ports, r, read);
    else
        rc = nodei_read_open(session, read->table, &cmd, read->consistency, flags, NULL, &r->read,
                             &read->err);

    if (rc == BASE_OK) {
        read->state = r;
        return BASE_OK;
    }
    node_read_free(r->read);
    free(r);
    return rc;
}

static enum cql_progress session_read_next(struct cql_ports *ports, struct cql_read *read)
{
    read->row = (struct model_live_row){0};
    read->rc = read->state ? BASE_OK : session_read_open(ports, read);
    if (read->rc != BASE_OK)
        return CQL_DONE;
    struct session_read *r = read->state;
    read->rc = r->system ? model_rows_next(&r->rows, &read->row, &read->err)
                         : node_read_next_or_batch(r->read, &read->row, read->vectors, &read->err);
    return CQL_DONE;
}

static void session_read_close(struct cql_ports *ports, struct cql_read *read)
{
    struct session_read *r = read->state;
    (void)ports;
    if (!r)
        return;
    read->state = NULL;
    if (r->system)
        model_rows_close(&r->rows);
    node_read_free(r->read);
    free(r);
}

/* Writes. */

static enum cql_progress session_write(struct cql_ports *ports, struct cql_write *write)
{
    struct node_session *session = session_of(ports);
    struct model_write spec = write->spec;
    /* A transaction keeps its first write by reference if spec.bytes is set, and then skips the
     * checks of node/session/write_checks.h. Clear it, so that the write is copied and checked. */
    if (session->txn.open)
        spec.bytes = NULL;
    session->txn.sets_writetime |= session->txn.open && write->has_using_timestamp;
    session->txn.has_given_timestamps |= session->txn.open;

    struct node_write_request request = {write->table, &spec, &session->txn, &write->current,
                                         .is_timestamp_given = write->has_using_timestamp};
    write->rc = nodei_write(session, &request, &write->err);
    return CQL_DONE;
}

static enum cql_progress session_transact(struct cql_ports *ports, struct cql_transaction *t)
{
    t->rc = nodei_transact(session_of(ports), &t->spec, &t->err);
    return CQL_DONE;
}

/* Schema changes and roles. */

/* Returns the keyspace of unqualified names, which may be empty. */
static const char *get_keyspace(const struct node_session *session)
{
    return !session->keyspace[0] && session->uses_default_keyspace ? NODE_DEFAULT_KEYSPACE
                                                                   : session->keyspace;
}

struct change_call {
    struct node_client *client;
    struct cql_admin *admin;
};

/* Implements node_ddl_fn for the CQL statement in `ctx`, a struct change_call. */
static int analyze_change(struct node_session *session, struct base_arena *arena,
                          const struct model_schema *schema, void *ctx, struct model_change *change,
                          bool *nothing, struct base_err *err)
{
    const struct change_call *call = ctx;
    struct cql_admin *admin = call->admin;
    struct analysis a = {session,
                         admin->statement,
                         node_cql_context(session->node, get_keyspace(session), schema),
                         arena,
                         admin,
                         .err = err};
    const int rc = analyze(&a);
    *change = a.ddl.change;
    BASE_TRY(rc);
    call->client->is_copying = node_session_policy(session)->is_copying;
    BASE_TRY(nodei_guard_change(call->client, schema, &a.ddl, admin, err));
    *nothing = a.ddl.nothing;
    return a.ddl.nothing ? node_await_agreement(session->node, schema, err)
                         : nodei_admin_set_change_result(admin, change, err);
}

/* A role statement that is handed to the loop's thread, where all of them run. */
struct roles_call {
    struct nodei_loop_call loop;
    struct node_client client;
    struct cql_admin *admin;
};

static void roles_ready(struct cql_admin *admin)
{
    struct roles_call *call = admin->ctx;
    sem_post(&call->loop.done);
}

static void roles_start(struct net_task *task)
{
    struct roles_call *call = BASE_CONTAINER(task, struct roles_call, loop.task);
    if (call->client.node->cluster->authorizer->administer(&call->client, call->admin) == CQL_DONE)
        sem_post(&call->loop.done);
}

/* Runs a role statement on the loop's thread and waits for it. */
static int run_role_statement(struct node_session *session, struct cql_admin *admin)
{
    struct node *node = session->node;
    if (!node->cluster)
        return base_err_set(
            &admin->err, BASE_E_INVALID,
            "role statements cannot run in the SQL console or in a process that has only opened a "
            "data directory: send them to a node with a CQL client, such as ringlet shell");

    BASE_TRY(nodei_cluster_wait(node, session, &admin->err));
    /* the statement may hash a password */
    BASE_TRY(node_executor_start(node->executor, BASE_LANE_AUTH, &admin->err));

    /* The caller's callback is replaced during the call, and restored afterwards. */
    struct roles_call call = {.loop.task.run = roles_start, .admin = admin};
    void (*ready)(struct cql_admin *) = admin->ready;
    void *ctx = admin->ctx;
    node_client_init_on_loop(&call.client, node);
    admin->ready = roles_ready;
    admin->ctx = &call;
    nodei_call_on_loop(node->cluster, &call.loop);
    admin->ready = ready;
    admin->ctx = ctx;
    return admin->rc;
}

static enum cql_progress session_admin(struct cql_ports *ports, struct cql_admin *admin)
{
    struct node_session *session = session_of(ports);
    struct change_call change = {BASE_CONTAINER(ports, struct node_client, ports), admin};

    switch (cql_statement_kind(admin->statement)) {
    case CQL_DROP_KEYSPACE:
    case CQL_DROP_TABLE:
    case CQL_ALTER_TABLE: /* the transaction may have copied what these destroy */
        admin->rc = node_session_lock_reads(session, &admin->err);
        if (admin->rc == BASE_OK)
            admin->rc = node_run_ddl(session, analyze_change, &change, &admin->err);
        break;

    case CQL_USE:
        admin->rc = nodei_admin_use(session->node, admin, session->keyspace, &admin->err);
        break;

    case CQL_DESCRIBE:
        admin->rc = nodei_admin_describe(session->node, admin, &admin->err);
        break;

    default:
        admin->rc = cql_is_role_statement(cql_statement_kind(admin->statement))
                        ? run_role_statement(session, admin)
                        : node_run_ddl(session, analyze_change, &change, &admin->err);
        if (admin->rc == BASE_OK && cql_statement_kind(admin->statement) == CQL_CREATE_INDEX &&
            admin->result->kind == CQL_RESULT_SCHEMA_CHANGE)
            admin->rc = node_await_indexes(session, admin->result->keyspace, admin->result->name,
                                           &admin->err);
    }
    return CQL_DONE;
}

/* Tracing. */

static void session_trace(struct cql_ports *ports, const char *fmt, ...)
{
    (void)ports, (void)fmt; /* sessions are not traced */
}

static const struct cql_port_ops session_ops = {.timestamp = nodei_client_timestamp,
                                                .date_write = nodei_client_date_write,
                                                .now_us = nodei_client_now_us,
                                                .get_monotonic_ns = nodei_client_get_monotonic_ns,
                                                .random = nodei_client_random,
                                                .authorize = nodei_client_authorize,
                                                .read_next = session_read_next,
                                                .read_close = session_read_close,
                                                .check_table = nodei_client_check_table,
                                                .write = session_write,
                                                .transact = session_transact,
                                                .admin = session_admin,
                                                .report_tombstones = nodei_report_tombstones,
                                                .report_violation = nodei_report_violation,
                                                .get_disk_level = nodei_get_disk_level,
                                                .trace = session_trace};

/* Queries. */

/* Parses and prepares the statement. If that fails and the backend is a foreign cluster
 * (cassandra://), has the cluster prepare it instead. */
static int prepare(struct node_query *query, struct base_slice text, struct base_err *err)
{
    struct node_session *session = query->session;
    struct cql_statement *statement;
    BASE_TRY(node_wait_ready(session, err));
    if (base_arena_copy(&query->arena, text, &query->text) != BASE_OK)
        return base_account_explain(&query->account, base_err_no_memory(err, NULL), err);
    query->schema = node_schema(session->node);
    const struct cql_context context =
        node_cql_context(session->node, get_keyspace(session), query->schema);
    const struct node_backend *backend = session->node->backend;
    int rc = cql_parse(&query->arena, query->text, &statement, err);
    struct analysis a = {session, statement, context, &query->arena, .err = err};
    if (rc == BASE_OK)
        rc = analyze(&a);
    query->prepared = a.prepared;
    if (rc == BASE_OK || rc == BASE_E_NOMEM || query->account.refusal || !backend->prepare)
        return rc;
    query->is_foreign = true;
    return backend->prepare(session, query->text, &query->arena, &query->prepared, err);
}

/* Refreshes the schema from the cluster, and returns true if it is newer than the one that the
 * query was prepared against. A statement that failed to prepare is then worth preparing again. */
static bool has_newer_schema(const struct node_query *query)
{
    struct node_session *session = query->session;
    return query->schema && !query->is_foreign &&
           node_refresh_schema(session, true, NULL) == BASE_OK &&
           node_schema_epoch(session->node) > query->schema->epoch;
}

int node_query_prepare(struct node_session *session, struct base_slice text,
                       struct node_query **out, struct base_err *err)
{
    struct node_query *query = calloc(1, sizeof *query);
    *out = NULL;
    if (!query)
        return base_err_no_memory(err, NULL);

    query->account.budget = &session->node->statement_budget;
    base_account_attach(&query->account, &query->arena);
    base_account_attach(&query->account, &query->exec_arena);
    query->client.ports = (struct cql_ports){&session_ops, &session->node->cql_limits};
    query->client.node = session->node;
    query->session = session;

    /* The statement may refer to a schema change that has arrived meanwhile. */
    int rc = prepare(query, text, err);
    if (rc != BASE_OK && has_newer_schema(query)) {
        model_schema_release(query->schema);
        query->schema = NULL;
        base_err_clear(err);
        rc = prepare(query, text, err);
    }

    if (rc == BASE_OK)
        *out = query;
    else
        node_query_free(query);
    return rc;
}

const struct cql_prepared *node_query_prepared(const struct node_query *query)
{
    return query->prepared;
}

void nodei_query_ignore_tombstones(struct node_query *query)
{
    query->ignores_tombstones = true;
}

int nodei_query_check_table(const struct node_query *query, bool is_end, struct base_err *err)
{
    struct node_session *session = query->session;
    const struct model_table *table =
        query->is_foreign ? NULL : cql_prepared_table(query->prepared);
    if (!table)
        return BASE_OK;
    if (node_is_foreign(session->node) && (query->was_forwarded || node_is_cql_only(session->node)))
        BASE_TRY(node_refresh_schema(session, is_end, err));
    return node_check_table_intact(session->node, table, query->schema->epoch, err);
}

/* Returns true if the statement is forwarded unchanged to the backend. USE runs locally, and so do
 * writes that a transaction buffers and reads that must see buffered writes. So do the reads that a
 * commit must check and the writes that depend on such reads, if it can. */
static bool should_forward(const struct node_query *query)
{
    struct node_session *session = query->session;
    const struct model_table *table = cql_prepared_table(query->prepared);
    enum cql_statement_kind kind = cql_prepared_kind(query->prepared);
    bool writes =
        kind == CQL_INSERT || kind == CQL_UPDATE || kind == CQL_DELETE || kind == CQL_BATCH;
    if (!session->node->backend->query || kind == CQL_USE || (session->txn.open && writes))
        return false;
    if (node_is_cql_only(session->node))
        return session->txn.count == 0;

    const struct nodei_checked_state *checked = &session->checked;
    if (kind != CQL_SELECT)
        return !writes || !(checked->record || checked->validated);
    return nodei_is_system_table(table) ||
           (!checked->records_all_reads &&
            nodei_reject_unvalidated_read(session, NULL, "", NULL) == BASE_OK);
}

static bool starts_with_keyword(struct base_slice text, const char *keyword)
{
    const size_t len = strlen(keyword);
    while (text.len && base_is_blank(text.data[0]))
        text = base_slice(text.data + 1, text.len - 1);
    return text.len > len &&
           base_slice_equal_nocase(base_slice(text.data, len), base_slice_str(keyword));
}

/* Tests whether the statement can change data, the schema or roles. A statement that only a foreign
 * cluster understands counts as a write unless its first word rules that out. */
static bool is_write(const struct node_query *query)
{
    if (query->is_foreign)
        return !starts_with_keyword(query->text, "SELECT") &&
               !starts_with_keyword(query->text, "LIST") &&
               !starts_with_keyword(query->text, "DESC");
    const enum cql_statement_kind kind = cql_prepared_kind(query->prepared);
    if (kind != CQL_TRANSACTION)
        return kind != CQL_SELECT && kind != CQL_USE && kind != CQL_DESCRIBE &&
               kind != CQL_LIST_ROLES && kind != CQL_LIST_PERMISSIONS;
    const struct cql_statement *part = cql_prepared_statement(query->prepared)->modify.statements;
    while (part && part->kind == CQL_SELECT)
        part = part->next;
    return part != NULL;
}

static int32_t choose_page_size(const struct node *node, const struct node_query_options *options)
{
    const uint64_t max = model_guardrail_get_max(&node->settings.guardrails, MODEL_GUARD_PAGE_SIZE);
    return !options->is_page_size_exact && options->page_size > 0 &&
                   (uint64_t)options->page_size > max
               ? (int32_t)max
               : options->page_size;
}

/* Frees the previous result and initializes query->exec for a new execution. */
static void init_execution(struct node_query *query, const struct cql_value *values,
                           size_t value_count, const struct node_query_options *options)
{
    struct cql_exec *exec = &query->exec;
    const struct node_session *session = query->session;
    /* Without USE, DESCRIBE TABLES lists all keyspaces unless the default one is in use. */
    const bool has_default =
        model_schema_keyspace(query->schema, BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE)) != NULL;

    if (query->executed)
        cql_result_fini(&exec->result);
    base_arena_reset(&query->exec_arena);
    base_account_credit(&query->account, query->account.held_bytes - query->arena.size_bytes -
                                             query->exec_arena.size_bytes);
    base_account_excuse(&query->account); /* unless the statement is executed here */
    query->account.turn_max_ns = 0;

    *exec = (struct cql_exec){
        .arena = &query->exec_arena,
        .prepared = query->prepared,
        .ports = &query->client.ports,
        .values = values,
        .value_count = value_count,
        .consistency = options->consistency,
        .serial_consistency = options->serial_consistency,
        .page_size = choose_page_size(session->node, options),
        .paging_state = options->paging_state,
        .accepts_empty_pages = !options->refuses_empty_pages,
        .ignores_tombstones = query->ignores_tombstones,
        .keyspace = base_slice_str(has_default ? get_keyspace(session) : session->keyspace),
    };

    cql_result_init(&exec->result,
                    options->result_bytes_max ? options->result_bytes_max : RESULT_BYTES_MAX);
    query->executed = true;
}

/* Returns the error of the execution, or sets *result. */
static int get_execution_result(struct node_query *query, const struct cql_result **result,
                                struct base_err *err)
{
    const struct cql_exec *exec = &query->exec;
    if (exec->rc != BASE_OK)
        return base_err_set(err, exec->rc, "%s", base_err_message(&exec->err, exec->rc));
    *result = &exec->result;
    return BASE_OK;
}

int node_query_run(struct node_query *query, const struct cql_value *values, size_t value_count,
                   const struct node_query_options *options, const struct cql_result **result,
                   struct base_err *err)
{
    struct cql_exec *exec = &query->exec;
    *result = NULL;
    BASE_TRY(node_begin_request(query->session, err));
    if (is_write(query))
        BASE_TRY(node_prepare_write(query->session, err));

    if (!options->paging_state.len || !query->executed)
        query->was_forwarded = query->is_foreign || should_forward(query);
    init_execution(query, values, value_count, options);

    const struct model_table *table =
        query->is_foreign ? NULL : cql_prepared_table(query->prepared);
    if (query->was_forwarded && (table || cql_prepared_kind(query->prepared) == CQL_TRANSACTION))
        BASE_TRY(
            nodei_reject_unvalidated_read(query->session, table, "CQL over cassandra://", err));

    if (query->is_foreign && query->session->txn.open &&
        cql_prepared_kind(query->prepared) != CQL_SELECT) {
        exec->rc = base_err_set(&exec->err, BASE_E_INVALID,
                                "this statement cannot run inside a transaction; commit first");
    } else if (query->was_forwarded) {
        query->session->backend.changes.count++;
        exec->rc = query->session->node->backend->query(query->session, query->text, exec);
        if (exec->rc == BASE_OK && options->paging_state.len)
            exec->rc = nodei_query_check_table(query, !exec->result.has_more, &exec->err);
    } else {
        struct node_snapshot_hold hold;
        BASE_TRY(node_session_hold_snapshot(query->session, table, &hold, err));
        enum cql_progress progress = cql_exec_start(exec);
        BASE_ASSERT(progress == CQL_DONE);
        node_session_release_snapshot(query->session, hold);
    }

    return get_execution_result(query, result, err);
}

/* Statements on behalf of a remote client. */

struct loop_run {
    struct nodei_loop_call loop;
    struct node_client client;
    struct node_reader reader;
    struct node_query *query;
    struct node_query_client *caller;
};

static void loop_run_end(struct cql_exec *exec)
{
    struct loop_run *run = exec->ctx;
    node_trace_end(&run->client);
    sem_post(&run->loop.done);
}

static void loop_run_start(struct net_task *task)
{
    struct loop_run *run = BASE_CONTAINER(task, struct loop_run, loop.task);
    struct cql_exec *exec = &run->query->exec;
    const struct node_query_client *caller = run->caller;

    node_client_init_on_loop(&run->client, run->query->session->node);
    snprintf(run->client.keyspace, sizeof run->client.keyspace, "%s",
             run->query->session->keyspace);
    run->client.principal = caller->principal;
    run->client.reader = &run->reader;

    exec->ports = &run->client.ports;
    exec->done = loop_run_end;
    exec->ctx = run;
    exec->rc = caller->traced ? node_trace_begin(&run->client, run->query->text,
                                                 &run->caller->trace_id, &exec->err)
                              : BASE_OK;
    node_trace_describe(&run->client, "Execute CQL3 query", exec->consistency,
                        exec->serial_consistency, exec->page_size);

    if (exec->rc != BASE_OK || cql_exec_start(exec) == CQL_DONE)
        loop_run_end(exec);
}

int node_query_run_for(struct node_query *query, struct node_query_client *caller,
                       const struct cql_value *values, size_t value_count,
                       const struct node_query_options *options, const struct cql_result **result,
                       struct base_err *err)
{
    struct node *node = query->session->node;
    struct loop_run run = {.loop.task.run = loop_run_start, .query = query, .caller = caller};
    *result = NULL;
    BASE_TRY(node_check_usable(node, err));
    if (!node->cluster)
        return base_err_set(err, BASE_E_CLOSED, "this node does not belong to a cluster");
    BASE_TRY(nodei_cluster_wait(node, query->session, err));
    init_execution(query, values, value_count, options);
    query->account.turn_max_ns = NODE_LOOP_TURN_MAX_NS;
    nodei_call_on_loop(node->cluster, &run.loop);
    return get_execution_result(query, result, err);
}

size_t node_query_get_warnings(const struct node_query *query, const char *const **texts)
{
    *texts = query->exec.warnings;
    return query->exec.warning_count;
}

void node_query_free(struct node_query *query)
{
    if (!query)
        return;
    if (query->executed)
        cql_result_fini(&query->exec.result);
    base_arena_fini(&query->exec_arena);
    base_arena_fini(&query->arena);
    base_account_close(&query->account);
    model_schema_release(query->schema);
    free(query);
}

/* Results as text. */

static const char *change_verb(const char *change)
{
    return strcmp(change, "CREATED") == 0   ? "created"
           : strcmp(change, "UPDATED") == 0 ? "altered"
                                            : "dropped";
}

static const char *target_noun(const char *target)
{
    return strcmp(target, "KEYSPACE") == 0 ? "keyspace"
           : strcmp(target, "TABLE") == 0  ? "table"
                                           : "type";
}

/* Appends a short description of what a statement without result rows did. */
static int put_summary(const struct node_query *query, struct base_buf *out, struct base_err *err)
{
    const struct cql_result *r = &query->exec.result;
    enum cql_statement_kind kind = cql_prepared_kind(query->prepared);
    int rc = BASE_OK;

    if (r->kind == CQL_RESULT_SCHEMA_CHANGE)
        rc = base_buf_printf(out, "%s %s %.*s%s%.*s", change_verb(r->change),
                             target_noun(r->target), BASE_SLICE_ARG(r->keyspace),
                             r->name.len ? "." : "", BASE_SLICE_ARG(r->name));
    else if (r->kind == CQL_RESULT_SET_KEYSPACE)
        rc = base_buf_printf(out, "using keyspace %.*s", BASE_SLICE_ARG(r->keyspace));
    else if (kind == CQL_TRUNCATE)
        rc = base_buf_printf(out, "truncated table %.*s.%.*s", BASE_SLICE_ARG(r->keyspace),
                             BASE_SLICE_ARG(r->name));
    else if (kind == CQL_INSERT || kind == CQL_UPDATE || kind == CQL_DELETE || kind == CQL_BATCH ||
             kind == CQL_TRANSACTION ||
             (cql_is_role_statement(kind) && kind != CQL_LIST_PERMISSIONS))
        rc = base_buf_printf(out, "done");
    else
        rc = base_buf_printf(out, kind == CQL_LIST_PERMISSIONS ? "[]" : "nothing to do");

    /* The warnings of ALTER KEYSPACE can announce a loss of data. */
    const bool shows_warnings = r->kind == CQL_RESULT_SCHEMA_CHANGE &&
                                (kind == CQL_ALTER_KEYSPACE || strcmp(r->target, "TABLE") == 0);
    for (size_t i = 0; rc == BASE_OK && shows_warnings && i < query->exec.warning_count; i++)
        rc = base_buf_printf(out, "; warning: %s", query->exec.warnings[i]);
    return rc == BASE_OK ? BASE_OK : base_err_set(err, rc, "%s", base_err_describe(rc));
}

static int put_json_key(struct base_buf *out, struct base_slice name, bool is_first)
{
    if (!is_first)
        BASE_TRY(base_buf_put_str(out, ", "));
    BASE_TRY(base_json_put_string(out, name));
    return base_buf_put_str(out, ": ");
}

int node_query_row_json(const struct cql_result *result, size_t *at, struct base_buf *out,
                        struct base_err *err)
{
    struct base_reader in = {result->rows.data + *at, result->rows.data + result->rows.len};
    int rc = base_buf_put_u8(out, '{');

    for (size_t i = 0; i < result->column_count && rc == BASE_OK; i++) {
        const struct cql_column_spec *column = &result->columns[i];
        struct cql_value value;
        if (!cql_next_row(&in, &value, 1))
            return base_err_set(err, BASE_E_CORRUPT, "truncated result row");

        rc = put_json_key(out, column->name, i == 0);
        if (rc == BASE_OK && value.state != CQL_VALUE_SET)
            rc = base_buf_put_str(out, "null");
        else if (rc == BASE_OK)
            BASE_TRY(model_sql_put_result_json(column->type, value.bytes, out, err));
    }

    if (rc == BASE_OK)
        rc = base_buf_put_u8(out, '}');
    *at = (size_t)(in.next - result->rows.data);
    return rc == BASE_OK ? BASE_OK : base_err_set(err, rc, "%s", base_err_describe(rc));
}

static int put_rows(const struct cql_result *result, struct base_buf *out, struct base_err *err)
{
    size_t at = 0;
    int rc = base_buf_put_u8(out, '[');
    for (uint32_t i = 0; i < result->row_count && rc == BASE_OK; i++) {
        if (i > 0)
            rc = base_buf_put(out, ",\n ", 3);
        if (rc == BASE_OK && (rc = node_query_row_json(result, &at, out, err)) != BASE_OK)
            return rc;
    }
    if (rc == BASE_OK)
        rc = base_buf_put_u8(out, ']');
    return rc == BASE_OK ? BASE_OK : base_err_set(err, rc, "%s", base_err_describe(rc));
}

int node_query_text(struct node_query *query, const struct cql_result *result, struct base_buf *out,
                    struct base_err *err)
{
    return result->kind == CQL_RESULT_ROWS ? put_rows(result, out, err)
                                           : put_summary(query, out, err);
}

int node_cql(struct node_session *session, struct base_slice text, struct base_buf *out,
             struct base_err *err)
{
    const struct node_query_options options = {.consistency = BASE_CL_LOCAL_QUORUM,
                                               .serial_consistency = BASE_CL_SERIAL};
    struct node_query *query;
    const struct cql_result *result;
    BASE_TRY(node_query_prepare(session, text, &query, err));
    int rc = node_query_run(query, NULL, 0, &options, &result, err);
    if (rc == BASE_OK)
        rc = node_query_text(query, result, out, err);
    node_query_free(query);
    return rc;
}
