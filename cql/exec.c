/* Statement dispatch for cql/exec.h. Passes each kind of statement to cql/select, cql/modify or
 * cql/transaction. The other statements go to the admin port, a callback supplied by the node,
 * which uses cql/ddl for schema changes. */
#include "cql/exec.h"

#include "base/budget.h"
#include "cql/auth/requirements.h"
#include "cql/core/context.h"
#include "cql/function/function.h"
#include "cql/modify/modify.h"
#include "cql/select/select.h"
#include "cql/transaction/transaction.h"

/* Preparation. */

static int prepare_by_kind(struct cqli_prepare *p, struct cql_prepared *out)
{
    switch (p->statement->kind) {
    case CQL_SELECT:
    case CQL_INSERT:
    case CQL_UPDATE:
    case CQL_DELETE: {
        BASE_TRY(cqli_prepare_table(p, &p->statement->target, &p->table));
        out->table = p->table;
        return p->statement->kind == CQL_SELECT ? cqli_select_prepare(p, out)
                                                : cqli_modify_prepare(p, out);
    }
    case CQL_BATCH:
        return cqli_batch_prepare(p, out);
    case CQL_TRANSACTION:
        return cqli_transaction_prepare(p, out);
    case CQL_UNSUPPORTED:
        if (p->statement->absent)
            return BASE_OK;
        return base_err_set(p->err, BASE_E_INVALID, "%s is not supported: %s",
                            p->statement->refused, p->statement->unsupported_reason);
    default:
        return BASE_OK; /* The statement is validated when it is executed. */
    }
}

int cql_prepare(struct base_arena *arena, const struct cql_statement *statement,
                const struct cql_context *context, struct cql_prepared **out_io,
                struct base_err *err)
{
    struct cqli_prepare p = {.arena = arena,
                             .statement = statement,
                             .context = context,
                             .calls = &cqli_native_calls,
                             .err = err,
                             .bind_count = statement->bind_count};
    struct cql_prepared *out = base_arena_zalloc(arena, sizeof *out);
    *out_io = NULL;
    p.binds = base_arena_zalloc(arena, (p.bind_count + 1) * sizeof *p.binds);
    if (!out || !p.binds)
        return base_account_explain(arena->account, cqli_prepare_no_memory(&p), err);

    out->kind = statement->kind;
    out->statement = statement;
    out->schema = context->schema;
    out->system = context->system;
    BASE_TRY(base_account_explain(arena->account, prepare_by_kind(&p, out), err));

    out->binds = p.binds;
    out->bind_count = p.bind_count;

    /* A bind marker that has no type by now stands where the statement takes no value. */
    for (size_t i = 0; i < p.bind_count; i++) {
        if (!p.binds[i].type)
            return base_err_set(err, BASE_E_INVALID, "Bind variables are not allowed %s",
                                statement->kind == CQL_CREATE_VIEW
                                    ? "in CREATE MATERIALIZED VIEW statements"
                                    : "here");
    }

    *out_io = out;
    return BASE_OK;
}

enum cql_statement_kind cql_prepared_kind(const struct cql_prepared *p)
{
    return p->kind;
}

const struct cql_statement *cql_prepared_statement(const struct cql_prepared *p)
{
    return p->statement;
}

size_t cql_prepared_binds(const struct cql_prepared *p, const struct cql_column_spec **specs)
{
    *specs = p->binds;
    return p->bind_count;
}

size_t cql_prepared_pk_binds(const struct cql_prepared *p, const uint16_t **indexes)
{
    *indexes = p->pk_binds;
    return p->pk_bind_count;
}

size_t cql_prepared_columns(const struct cql_prepared *p, const struct cql_column_spec **specs)
{
    *specs = p->columns;
    return p->column_count;
}

const struct model_table *cql_prepared_table(const struct cql_prepared *p)
{
    return p->table;
}

/* Execution. */

/* Copies the outcome of a finished admin operation (schema change, role statement, USE or TRUNCATE)
 * into the execution. */
static void copy_admin_outcome(struct cql_exec *exec, struct cql_admin *admin)
{
    exec->rc = admin->rc;
    exec->err = admin->err;
    exec->outcome = admin->outcome;
    for (size_t i = 0; i < admin->warning_count; i++)
        cqli_warn(exec, "%s", admin->warnings[i]);
}

static void on_admin_ready(struct cql_admin *admin)
{
    struct cql_exec *exec = admin->ctx;
    copy_admin_outcome(exec, admin);
    cqli_exec_finish(exec);
}

/* Passes the statement to the admin port. Returns PENDING if on_admin_ready() will finish the
 * execution later. */
static enum cql_progress start_admin_statement(struct cql_exec *exec)
{
    base_account_excuse(exec->arena->account);
    struct cql_admin *admin = base_arena_zalloc(exec->arena, sizeof *admin);
    if (!admin) {
        exec->rc = base_err_no_memory(&exec->err, NULL);
        return CQL_DONE;
    }
    *admin = (struct cql_admin){.statement = exec->prepared->statement,
                                .arena = exec->arena,
                                .keyspace = exec->keyspace,
                                .ready = on_admin_ready,
                                .result = &exec->result,
                                .ctx = exec};
    if (exec->ports->ops->admin(exec->ports, admin) == CQL_PENDING)
        return CQL_PENDING;
    copy_admin_outcome(exec, admin);
    return CQL_DONE;
}

static int check_value_count(struct cql_exec *exec)
{
    const struct cql_prepared *p = exec->prepared;
    if (exec->value_count != p->bind_count)
        return base_err_set(&exec->err, BASE_E_INVALID,
                            "Invalid amount of bind variables: expected %zu, got %zu",
                            p->bind_count, exec->value_count);
    return BASE_OK;
}

/* The statements of a native protocol batch. */
struct batch {
    enum cql_batch_kind kind;
    const struct cql_batch_item *items;
    size_t count;
};

/* Starts an authorized execution. `batch` is used only if exec->prepared is NULL. */
static enum cql_progress dispatch(struct cql_exec *exec, const struct batch *batch)
{
    base_account_begin_turn(exec->arena->account);
    if (!exec->prepared)
        return cqli_batch_start(exec, batch->kind, batch->items, batch->count);

    exec->rc = check_value_count(exec);
    if (exec->rc != BASE_OK)
        return CQL_DONE;

    if (exec->prepared->executor)
        return exec->prepared->executor->start(exec);

    switch (exec->prepared->kind) {
    case CQL_SELECT:
        return cqli_select_start(exec);
    case CQL_INSERT:
    case CQL_UPDATE:
    case CQL_DELETE:
    case CQL_BATCH:
        return cqli_modify_start(exec);
    case CQL_TRANSACTION:
        return cqli_transaction_start(exec);
    default:
        return start_admin_statement(exec);
    }
}

/* Authorization. Every execution passes through authorize_and_dispatch(). */

static bool reads_own_trace(const struct cql_exec *exec)
{
    struct base_uuid id;
    return exec->prepared && exec->ports->ops->owns_trace && cqli_get_selected_trace(exec, &id) &&
           exec->ports->ops->owns_trace(exec->ports, id);
}

static int authorize_statement(struct cql_exec *exec, const struct cql_prepared *prepared)
{
    const struct cql_action action = {prepared, .keyspace = exec->keyspace};
    return exec->ports->ops->authorize(exec->ports, &action, &exec->err);
}

static int authorize(struct cql_exec *exec, const struct batch *batch)
{
    if (!exec->ports->ops->authorize || reads_own_trace(exec))
        return BASE_OK;
    if (exec->prepared)
        return authorize_statement(exec, exec->prepared);
    for (size_t i = 0; i < batch->count; i++)
        if (i == 0 || batch->items[i].prepared != batch->items[i - 1].prepared)
            BASE_TRY(authorize_statement(exec, batch->items[i].prepared));
    return BASE_OK;
}

/* A denied execution that waits until the client's permissions have been read again. */
struct second_check {
    struct cql_refresh refresh;
    struct cql_exec *exec;
    struct batch batch;
};

static void on_permissions_refreshed(struct cql_refresh *refresh)
{
    const struct second_check *check = BASE_CONTAINER(refresh, struct second_check, refresh);
    struct cql_exec *exec = check->exec;
    exec->awaits_permissions = false;
    base_err_clear(&exec->err);
    exec->rc = authorize(exec, &check->batch);
    if (exec->rc != BASE_OK || dispatch(exec, &check->batch) == CQL_DONE)
        cqli_exec_finish(exec);
}

static enum cql_progress authorize_and_dispatch(struct cql_exec *exec, const struct batch *batch)
{
    struct cql_ports *ports = exec->ports;
    exec->rc = authorize(exec, batch);
    if (BASE_LIKELY(exec->rc == BASE_OK)) {
        if (dispatch(exec, batch) == CQL_PENDING)
            return CQL_PENDING;
        exec->rc = base_account_explain(exec->arena->account, exec->rc, &exec->err);
        return CQL_DONE;
    }

    struct second_check *check =
        ports->ops->refresh_permissions ? base_arena_alloc(exec->arena, sizeof *check) : NULL;
    if (!check)
        return CQL_DONE;
    *check = (struct second_check){{exec->arena, on_permissions_refreshed}, exec, *batch};
    const enum cql_progress progress = ports->ops->refresh_permissions(ports, &check->refresh);
    exec->awaits_permissions = progress == CQL_PENDING;
    return progress;
}

enum cql_progress cql_exec_start(struct cql_exec *exec)
{
    static const struct batch none;
    BASE_ASSERT(exec->prepared);
    return authorize_and_dispatch(exec, &none);
}

enum cql_progress cql_exec_start_batch(struct cql_exec *exec, enum cql_batch_kind kind,
                                       const struct cql_batch_item *items, size_t count)
{
    const struct batch batch = {kind, items, count};
    BASE_ASSERT(!exec->prepared);
    return authorize_and_dispatch(exec, &batch);
}

bool cql_exec_cancel(struct cql_exec *exec)
{
    if (exec->awaits_permissions)
        return false;
    if (!exec->prepared)
        return cqli_modify_cancel(exec);
    if (exec->prepared->executor)
        return exec->prepared->executor->cancel(exec);

    switch (exec->prepared->kind) {
    case CQL_SELECT:
        return cqli_select_cancel(exec);
    case CQL_INSERT:
    case CQL_UPDATE:
    case CQL_DELETE:
    case CQL_BATCH:
        return cqli_modify_cancel(exec);
    default: /* the port uses the execution's memory until it calls `ready` */
        return false;
    }
}
