/* The frame of relayed requests (relay.h), their permissions, and the requests that concern no
 * rows. */
#include "node/relay/relay_private.h"

#include "base/checksum.h"
#include "node/backend/remote_txn.h"

#include "base/consistency.h"
#include "cql/cql.h"
#include "model/schema/change.h"
#include "model/type/type.h"
#include "node/cluster/cluster.h"
#include "node/query/alter_table.h"
#include "node/session/session.h"
#include "replication/replication.h"

/* The result begins with the length of its only value and the head of the response. */
enum { BODY_AT = 4 + NODE_RELAY_HEAD_LEN };

void *nodei_relay_new_state(struct nodei_relayed *r, size_t size)
{
    if (!(r->state = base_arena_zalloc(r->arena, size)))
        (void)base_err_no_memory(r->err, NULL);
    return r->state;
}

int nodei_relay_reject(struct base_err *err)
{
    return base_err_set(err, BASE_E_CORRUPT, "the request is malformed");
}

int nodei_relay_find_table(struct nodei_relayed *r, struct base_uuid id,
                           const struct model_table **out)
{
    *out = model_schema_table_by_id(r->context.schema, id);
    if (*out)
        return BASE_OK;
    return base_err_set(r->err, BASE_E_STALE, "the table was dropped; run the statement again");
}

/* Permissions. */

int nodei_relay_require(struct nodei_relayed *r, struct cql_access access)
{
    for (const struct cql_access *a = r->prepared.accesses; a; a = a->next)
        if (a->table == access.table && a->permission == access.permission &&
            a->deletes == access.deletes && (a->masked || !access.masked))
            return BASE_OK;

    struct cql_access *copy = base_arena_alloc(r->arena, sizeof *copy);
    if (!copy)
        return base_err_no_memory(r->err, NULL);

    *copy = access;
    copy->next = r->prepared.accesses;
    r->prepared.accesses = copy;
    return BASE_OK;
}

/* Makes the request need the permissions of the statement `text`, unless that is NULL. An
 * alteration carries the statements that add its column or set its TTL, and that add its index. */
static int require_text(struct nodei_relayed *r, enum cql_statement_kind kind, const char *text)
{
    struct cql_prepared *part = base_arena_zalloc(r->arena, sizeof *part);
    struct cql_statement *statement;
    if (!text || !part)
        return text ? base_err_no_memory(r->err, NULL) : BASE_OK;

    BASE_TRY(cql_parse(r->arena, base_slice_str(text), &statement, r->err));
    if (statement->kind != kind || statement->bind_count ||
        (kind == CQL_ALTER_TABLE && statement->alter != CQL_ALTER_ADD &&
         statement->alter != CQL_ALTER_WITH))
        return nodei_relay_reject(r->err);

    *part = (struct cql_prepared){.kind = kind, .statement = statement};
    cqli_prepend_part(&r->prepared, part);
    return BASE_OK;
}

/* The schema and availability. Every role may ask, as it may read the system tables. */

static enum cql_progress get_schema(struct cql_exec *exec)
{
    struct nodei_relayed *r = nodei_relayed_of(exec);
    const struct base_uuid id = repl_ring(r->context.node->cluster->repl)->cluster_id;
    struct base_buf *out = &exec->result.rows;
    struct base_uuid known = {0};

    base_buf_add(out, id.bytes, sizeof id.bytes);
    if (!base_get_uuid(&r->in, &known) || model_uuid_is_zero(known) ||
        (base_uuid_equal(known, id) && r->epoch < r->context.schema->epoch))
        base_buf_record(out, model_schema_encode(r->context.schema, out));

    exec->rc = base_err_explain(&exec->err, base_buf_end(out), "return the schema");
    return CQL_DONE;
}

static enum cql_progress check_available(struct cql_exec *exec)
{
    struct nodei_relayed *r = nodei_relayed_of(exec);
    struct repl_availability *check = r->state;
    const uint64_t size_max = r->context.node->settings.transaction_size_max;

    if (check->keyspace.len)
        repl_check_available(r->context.node->cluster->repl, check);
    if (check->outcome.rc != BASE_OK) {
        exec->rc = base_err_set(&exec->err, BASE_E_UNAVAILABLE, "%s", check->outcome.err.text);
        return CQL_DONE;
    }

    base_buf_add_u8(&exec->result.rows, check->all_ranges);
    base_buf_add_le64(&exec->result.rows,
                      size_max < r->context.size_max ? size_max : r->context.size_max);
    exec->rc = base_err_explain(&exec->err, base_buf_end(&exec->result.rows), "respond");
    return CQL_DONE;
}

static int prepare_available(struct nodei_relayed *r)
{
    struct repl_availability *check = nodei_relay_new_state(r, sizeof *check);
    uint8_t consistency, all_partitions;
    struct base_uuid table_id;
    uint64_t token;
    if (!check)
        return BASE_E_NOMEM;
    if (!base_get_u8(&r->in, &consistency) || !base_get_u8(&r->in, &all_partitions) ||
        !base_get_uuid(&r->in, &table_id) || !base_get_u64le(&r->in, &token) ||
        base_reader_left(&r->in))
        return nodei_relay_reject(r->err);

    /* The write itself reports a table that has been dropped. */
    const struct model_table *table = model_schema_table_by_id(r->context.schema, table_id);
    *check = (struct repl_availability){.keyspace = table ? table->keyspace : BASE_SLICE_LIT(""),
                                        .token = (int64_t)token,
                                        .consistency = consistency,
                                        .check_all_ranges = all_partitions};
    r->executor.start = check_available;
    return consistency == BASE_CL_SERIAL ? BASE_OK
                                         : nodei_check_consistency(consistency, true, r->err);
}

/* Schema changes. The node derives the change itself, from the same schema as the client. */

struct change {
    struct cql_admin admin;
    struct node_alteration alteration; /* its `table` is NULL if tables are dropped */
    struct model_change built;
};

static void end_change(struct cql_admin *admin)
{
    struct cql_exec *exec = admin->ctx;
    exec->rc = admin->rc;
    exec->outcome = admin->outcome;
    base_err_copy(&exec->err, &admin->err);
}

static void on_change_ready(struct cql_admin *admin)
{
    end_change(admin);
    cqli_exec_finish(admin->ctx);
}

static enum cql_progress start_change(struct cql_exec *exec)
{
    struct nodei_relayed *r = nodei_relayed_of(exec);
    struct change *c = r->state;
    if (c->alteration.table)
        exec->rc = nodei_build_alteration(r->context.node, exec->arena, r->context.schema,
                                          &c->alteration, &c->built, &exec->err);
    if (exec->rc != BASE_OK)
        return CQL_DONE;

    c->admin = (struct cql_admin){.statement = r->prepared.statement,
                                  .change = &c->built,
                                  .request = &r->prepared,
                                  .arena = exec->arena,
                                  .ready = on_change_ready,
                                  .result = &exec->result,
                                  .ctx = exec};
    if (exec->ports->ops->admin(exec->ports, &c->admin) == CQL_PENDING)
        return CQL_PENDING;
    end_change(&c->admin);
    return CQL_DONE;
}

static enum cql_progress check_change(struct cql_exec *exec)
{
    struct nodei_relayed *r = nodei_relayed_of(exec);
    const struct change *c = r->state;
    exec->rc = nodei_check_guardrails(r->context.node, r->context.schema, &c->built, &exec->err);
    return CQL_DONE;
}

static int prepare_alteration(struct nodei_relayed *r, struct node_alteration *a)
{
    if (!nodei_decode_alteration(&r->in, r->context.schema, a))
        return nodei_relay_reject(r->err);

    BASE_TRY(require_text(r, CQL_ALTER_TABLE, a->add_column));
    BASE_TRY(require_text(r, CQL_CREATE_INDEX, a->create_index));
    const struct model_column *masked = a->column && a->column->mask.len ? a->column : NULL;
    return nodei_relay_require(
        r, (struct cql_access){CQL_PERMISSION_ALTER, a->table, .masked = masked});
}

static int prepare_removal(struct nodei_relayed *r, struct model_change *change)
{
    const size_t count = base_reader_left(&r->in) / sizeof(struct base_uuid);
    if (count > MODEL_CHANGE_PARTS_MAX)
        return nodei_relay_reject(r->err);
    BASE_TRY(nodei_build_removal(r->arena, r->context.schema, (const void *)r->in.next, count,
                                 change, r->err));

    const bool has_parts = change->kind == MODEL_CHANGE_TABLES_REPLACE;
    for (size_t i = 0; i < (has_parts ? change->part_count : 1); i++) {
        struct cql_access drop = {.permission = CQL_PERMISSION_DROP};
        BASE_TRY(nodei_relay_find_table(r, (has_parts ? &change->parts[i] : change)->table_id,
                                        &drop.table));
        BASE_TRY(nodei_relay_require(r, drop));
    }
    return r->prepared.accesses ? BASE_OK : nodei_relay_reject(r->err);
}

static int prepare_change(struct nodei_relayed *r, uint8_t kind)
{
    struct change *c = nodei_relay_new_state(r, sizeof *c);
    if (!c)
        return BASE_E_NOMEM;
    if (r->epoch != r->context.schema->epoch)
        return base_err_set(r->err, BASE_E_STALE, "another schema change came first");

    r->executor.start = kind == NODE_RELAY_CHECK_DROP ? check_change : start_change;
    return kind != NODE_RELAY_ALTER ? prepare_removal(r, &c->built)
                                    : prepare_alteration(r, &c->alteration);
}

/* The frame. */

bool node_relay_is_ahead(struct base_slice request, const struct model_schema *schema)
{
    return request.len >= NODE_RELAY_HEAD_LEN && request.data[0] != NODE_RELAY_GET_SCHEMA &&
           base_get_le64(request.data + 1) > schema->epoch;
}

bool node_relay_needs_loop(struct base_slice request)
{
    return request.len && request.data[0] == NODE_RELAY_LEADER;
}

bool node_relay_is_write(struct base_slice request)
{
    return request.len &&
           (request.data[0] == NODE_RELAY_WRITE || request.data[0] == NODE_RELAY_TRANSACT);
}

uint64_t node_relay_classify(struct base_slice request, struct base_uuid *table_id, bool *is_scan)
{
    struct base_reader in = base_reader(request);
    struct base_slice head, bytes;
    struct model_mutation first;
    if (!base_get_raw(&in, NODE_RELAY_HEAD_LEN, &head))
        return 0;
    if (head.data[0] == NODE_RELAY_TRANSACT)
        return nodei_classify_txn(&in, table_id);

    /* Two bytes precede both the command of a read and the condition of a write. */
    if (!base_get_raw(&in, 2, &bytes) || !base_get_bytes(&in, &bytes))
        return 0;
    if (head.data[0] == NODE_RELAY_READ) {
        *is_scan = model_command_is_scan(bytes);
        return model_command_classify(bytes, table_id);
    }
    if (head.data[0] != NODE_RELAY_WRITE || !model_mutation_decode(&in, &first))
        return 0;

    *table_id = first.table_id;
    return ~base_checksum(table_id, sizeof *table_id) + (bytes.len > 0);
}

static int prepare_body(struct nodei_relayed *r, uint8_t kind)
{
    switch (kind) {
    case NODE_RELAY_GET_SCHEMA:
        r->executor.start = get_schema;
        return base_reader_left(&r->in) == sizeof(struct base_uuid) ? BASE_OK
                                                                    : nodei_relay_reject(r->err);
    case NODE_RELAY_READ:
        return nodei_relay_prepare_reads(r);
    case NODE_RELAY_WRITE:
        return nodei_relay_prepare_write(r);
    case NODE_RELAY_TRANSACT:
        return nodei_relay_prepare_transaction(r);
    case NODE_RELAY_AVAILABLE:
        return prepare_available(r);
    case NODE_RELAY_LEADER:
        return nodei_relay_prepare_leader_call(r);
    case NODE_RELAY_ALTER:
    case NODE_RELAY_DROP:
    case NODE_RELAY_CHECK_DROP:
        return prepare_change(r, kind);
    default:
        return nodei_relay_reject(r->err);
    }
}

/* Implements cql_executor.start. Leaves room for the head, so that the body need not be moved. */
static enum cql_progress start_request(struct cql_exec *exec)
{
    static const uint8_t head[BODY_AT];
    if (base_buf_put(&exec->result.rows, head, sizeof head) == BASE_OK)
        return nodei_relayed_of(exec)->executor.start(exec);

    exec->rc = base_err_no_memory(&exec->err, NULL);
    return CQL_DONE;
}

/* Implements cql_executor.cancel. */
static bool cancel_request(struct cql_exec *exec)
{
    const struct nodei_relayed *r = nodei_relayed_of(exec);
    return r->executor.cancel && r->executor.cancel(exec);
}

int node_relay_prepare(struct base_arena *arena, const struct node_relay_context *context,
                       struct base_slice request, const struct cql_prepared **out,
                       struct base_err *err)
{
    /* The request is executed as a batch, which needs a login and whatever its contents need. */
    static const struct cql_statement whole = {.kind = CQL_BATCH};
    static const struct cql_executor executor = {start_request, cancel_request};
    struct nodei_relayed *r = base_arena_alloc(arena, sizeof *r);
    uint8_t kind;
    if (!r)
        return base_err_no_memory(err, NULL);

    *r = (struct nodei_relayed){.prepared = {.kind = CQL_BATCH,
                                             .statement = &whole,
                                             .schema = context->schema,
                                             .executor = &executor},
                                .context = *context,
                                .arena = arena,
                                .in = base_reader(request),
                                .err = err};
    *out = &r->prepared;
    if (!base_get_u8(&r->in, &kind) || !base_get_u64le(&r->in, &r->epoch))
        return nodei_relay_reject(err);
    return prepare_body(r, kind);
}

void node_relay_end(struct cql_exec *exec, uint64_t epoch)
{
    static const uint8_t head[BODY_AT];
    static const struct model_type blob = {.kind = MODEL_TYPE_BLOB};
    static const struct cql_column_spec column = {.type = &blob};
    struct base_buf *out = &exec->result.rows;
    const int rc = exec->rc;
    if (rc == BASE_E_UNAVAILABLE || rc == BASE_E_OVERLOADED || rc == BASE_E_CLOSED ||
        rc == BASE_E_UNAUTHORIZED)
        return;

    if (rc != BASE_OK && rc != BASE_E_CONDITION) {
        base_buf_reset(out);
        base_buf_add(out, head, sizeof head);
        base_buf_add_str(out, base_err_message(&exec->err, rc));
        if (base_buf_end(out) != BASE_OK)
            return;
    }

    base_put_be32(out->data, (uint32_t)(out->len - 4));
    out->data[4] = (uint8_t)rc;
    base_put_le64(out->data + 5, epoch);
    exec->rc = BASE_OK;
    exec->result.kind = CQL_RESULT_ROWS;
    exec->result.columns = &column;
    exec->result.column_count = exec->result.row_count = 1;
}
