/* Request handlers. They execute the requests of other processes on an internal session of this
 * process.
 *
 * Invariants:
 *  1. A request comes from another process, so it is validated like a message from a peer.
 *  2. Each request is short, except the commit of a spill. Pages are bounded and the client
 *     requests each one separately, so a long scan does not block other clients. */
#include "node/ipc/ipc_private.h"

#include "base/consistency.h"
#include "lsm/lsm.h"
#include "model/page/command.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/schema/change.h"
#include "model/schema/tombstone_gc.h"
#include "node/backend/backends.h"
#include "node/backend/remote_txn.h"
#include "node/client.h"
#include "node/core/parts.h"
#include "node/core/sizes.h"
#include "node/prepared/owner.h"
#include "node/query/query.h"
#include "node/session/estimates.h"
#include "node/session/session.h"
#include "node/system/system.h"

enum { REJECTED_ROWS_MAX = 10000, ADMIN_ARGS_MAX = 64, GROUP_BYTES_MAX = 2 << 20 };

int nodei_handler_init(struct nodei_handler *handler, struct node *node, struct base_err *err)
{
    *handler = (struct nodei_handler){.node = node, .backend = node->backend, .socket = -1};
    base_arena_init(&handler->arena);
    return node_session_internal_new(node, &handler->session, err);
}

void nodei_handler_fini(struct nodei_handler *handler)
{
    nodei_stream_fini(&handler->stream);
    if (handler->session) {
        nodei_write_call_free(handler->session->backend.write_call);
        node_session_internal_free(handler->session);
    }
    base_arena_fini(&handler->arena);
}

/* Paged reads. */

/* A page request that is being answered. */
struct page {
    const struct model_table *table;
    struct model_command command;
    int consistency;
    bool is_counted;
    struct node_stream *started; /* its read if that is already open, or NULL */
    struct model_page_writer writer;
    uint64_t tombstones; /* that the reads have passed */
};

/* Adds the rows of `source` to the page. If the command has `by_index` set, only rows that match
 * its filters are added. Sets *stopped if too many rejected or dead rows ended the page early. */
static int add_rows(struct page *p, const struct model_read *cmd, struct model_source *source,
                    bool *stopped, struct base_err *err)
{
    const struct model_command *c = &p->command;
    struct model_filtered filtered;
    *stopped = false;
    if (!c->by_index && !c->cmd.live_only)
        return model_page_add(&p->writer, source, c->after_pkey, c->rows_before, err);

    int rc = model_filtered_init(&filtered, cmd, p->table, source, REJECTED_ROWS_MAX, err);
    if (rc == BASE_OK)
        rc = model_page_add(&p->writer, &filtered.source, c->after_pkey, c->rows_before, err);

    *stopped = rc == BASE_OK && filtered.stopped && !p->writer.ended;
    if (*stopped) {
        const struct model_page_end end = {.more = true,
                                           .pkey = base_buf_view(&filtered.pkey),
                                           .ckey = base_buf_view(&filtered.ckey)};
        rc = model_page_finish(&p->writer, &end, err);
    }

    model_filtered_fini(&filtered);
    return rc;
}

/* Executes `cmd` on a system table or through the backend, and adds its rows to the page. */
static int add_read_to_page(struct nodei_handler *handler, struct page *p, struct model_read *cmd,
                            bool *stopped, struct base_err *err)
{
    struct model_source *system = NULL;
    int rc;
    if (nodei_is_system_table(p->table)) {
        BASE_TRY(nodei_open_system_source(handler->node, NULL, p->table, cmd, &system, err));
        rc = add_rows(p, cmd, system, stopped, err);
        system->ops->close(system);
        return rc;
    }

    struct node_stream *stream = p->started ? p->started : &handler->stream;
    stream->raw = model_read_needs_tombstones(cmd);
    if (!p->started)
        BASE_TRY(
            handler->backend->read(handler->session, p->table, cmd, p->consistency, stream, err));

    rc = add_rows(p, cmd, stream->source, stopped, err);
    p->tombstones +=
        stream->pages ? stream->pages->dead.tombstones : lsm_read_count_tombstones(stream->source);
    handler->backend->release_stream(stream);
    return rc;
}

/* Appends one page to `out`. A page that continues an earlier one takes up to two reads: the rest
 * of the partition in which that page ended, and the partitions after it. */
static int read_page(struct nodei_handler *handler, struct page *p, struct base_buf *out,
                     struct base_err *err)
{
    const struct model_command *c = &p->command;
    struct model_read partition, range = c->cmd;
    bool has_partition = false, has_range = true, stopped = false;
    int rc = BASE_OK;
    if (c->after_pkey.len &&
        model_page_continue(&c->cmd, c->after_pkey, c->after_ckey, &handler->arena, &partition,
                            &has_partition, &range, &has_range) != BASE_OK)
        return base_err_no_memory(err, "read");

    model_page_begin(&p->writer, c->cmd.reversed, c->cmd.now_s,
                     c->cmd.now_s - model_gc_get_grace_s(&p->table->options), &c->limits, out);
    if (c->is_projected)
        model_page_project(&p->writer, c->cmd.columns, c->cmd.column_count);
    model_page_allow_blocks(&p->writer, c->blocks);
    model_page_allow_spans(&p->writer, &c->cmd, p->table);

    if (has_partition)
        rc = add_read_to_page(handler, p, &partition, &stopped, err);
    if (rc == BASE_OK && has_range && !stopped && !p->writer.ended)
        rc = add_read_to_page(handler, p, &range, &stopped, err);
    if (rc == BASE_OK && !stopped)
        rc = model_page_finish(&p->writer, NULL, err);

    if (rc != BASE_OK)
        model_page_abandon(&p->writer);
    else if (p->is_counted)
        rc = base_err_explain(err, base_buf_put_le64(out, p->tombstones), "read");
    return rc;
}

/* Validates the filters, which the request carries in the command's `index`, and makes them the
 * filters of its read. */
static int check_filters(struct page *p, struct base_err *err)
{
    for (size_t i = 0; i < p->command.index_count; i++)
        BASE_TRY(model_filter_check(&p->command.index[i], p->table, err));
    p->command.cmd.filters = p->command.index;
    p->command.cmd.filter_count = p->command.index_count;
    model_command_bind_rank(&p->command, p->table);
    if (p->command.by_index) /* for the store's choice of an index */
        p->command.cmd.row_limit = p->command.limits.rows_max;
    return BASE_OK;
}

/* Decodes and validates the rest of a page request. p->table is borrowed from `schema`. */
static int parse_page(struct nodei_handler *handler, const struct model_schema *schema,
                      struct base_reader *in, struct page *p, struct base_err *err)
{
    uint8_t consistency = 0;
    if (!base_get_u8(in, &consistency))
        return base_err_set(err, BASE_E_CORRUPT, "read: truncated request");
    p->consistency = consistency;
    BASE_TRY(model_command_decode(base_slice(in->next, base_reader_left(in)), &handler->arena,
                                  &p->command, err));

    p->table = model_schema_table_by_id(schema, p->command.cmd.table_id);
    if (!p->table)
        p->table = model_schema_table_by_id(node_system_schema(), p->command.cmd.table_id);
    if (!p->table)
        return base_err_set(err, BASE_E_STALE, "the table no longer exists");

    BASE_TRY(nodei_check_consistency(p->consistency, false, err));
    return check_filters(p, err);
}

static int handle_page(struct nodei_handler *handler, bool is_counted, struct base_reader *in,
                       struct base_buf *out, struct base_err *err)
{
    struct page p = {.is_counted = is_counted};
    struct model_schema *schema = node_schema(handler->node);
    int rc = parse_page(handler, schema, in, &p, err);
    if (rc == BASE_OK)
        rc = read_page(handler, &p, out, err);
    model_schema_release(schema);
    return rc;
}

struct grouped_page {
    struct page page;
    struct model_read cmd; /* of `stream` */
    struct node_stream stream;
};

/* Parses the next request of a group. A member of a cluster also starts its read. */
static int begin_grouped_page(struct nodei_handler *handler, const struct model_schema *schema,
                              struct base_reader *in, struct grouped_page *g, struct base_err *err)
{
    struct page *p = &g->page;
    struct base_slice request;
    if (!base_get_bytes(in, &request) || !request.len)
        return base_err_set(err, BASE_E_CORRUPT, "read: truncated request");

    struct base_reader rest = base_reader(request);
    const uint8_t type = *rest.next++;
    p->is_counted = type == NODEI_REQUEST_COUNTED_PAGE;
    if (!p->is_counted && type != NODEI_REQUEST_PAGE)
        return base_err_set(err, BASE_E_CORRUPT, "read: a group contains request type %u", type);
    BASE_TRY(parse_page(handler, schema, &rest, p, err));
    if (handler->backend != &nodei_backend_cluster || p->command.after_pkey.len ||
        nodei_is_system_table(p->table))
        return BASE_OK;

    g->cmd = p->command.cmd;
    g->stream.raw = model_read_needs_tombstones(&g->cmd);
    p->started = &g->stream;
    handler->session->open_reads++;
    return handler->backend->read(handler->session, p->table, &g->cmd, p->consistency, &g->stream,
                                  err);
}

/* Only an error of the first page is reported. The client requests the missing ones singly. */
static int handle_pages(struct nodei_handler *handler, struct base_reader *in, struct base_buf *out,
                        struct base_err *err)
{
    struct model_schema *schema = node_schema(handler->node);
    struct grouped_page *all[NODE_GROUPED_READS_MAX];
    size_t count = 0, answered = 0, len = out->len;
    int rc = BASE_OK;

    node_read_group_begin(handler->session);
    while (rc == BASE_OK && count < BASE_COUNT(all) && base_reader_left(in) &&
           (all[count] = base_arena_zalloc(&handler->arena, sizeof **all)))
        rc = begin_grouped_page(handler, schema, in, all[count++], err);
    node_read_group_end(handler->session);

    while (rc == BASE_OK && answered < count && len < GROUP_BYTES_MAX &&
           base_buf_put_le32(out, 0) == BASE_OK &&
           (rc = read_page(handler, &all[answered]->page, out, err)) == BASE_OK) {
        base_put_le32(out->data + len, (uint32_t)(out->len - len - sizeof(uint32_t)));
        len = out->len;
        answered++;
    }
    out->len = len;

    while (count)
        nodei_stream_fini(&all[--count]->stream);
    handler->session->open_reads = 0;
    model_schema_release(schema);
    return answered ? BASE_OK : rc;
}

/* Writes. */

/* Validates the encoding and the number of the mutations, and sets *table to the table of the first
 * one. */
static int check_mutations(const struct model_schema *schema, const struct model_write *spec,
                           const struct model_table **table, struct base_err *err)
{
    struct base_reader in = base_reader(spec->mutations);
    struct model_mutation m;
    size_t count = 0;
    *table = NULL;
    for (; base_reader_left(&in); count++) {
        if (!model_mutation_decode(&in, &m) || !model_mutation_check(&m))
            return base_err_set(err, BASE_E_CORRUPT, "write: malformed mutations");
        if (count == 0)
            *table = model_schema_table_by_id(schema, m.table_id);
    }
    if (count == 0 || count != spec->mutation_count)
        return base_err_set(err, BASE_E_CORRUPT, "write: mutation count mismatch");
    return *table ? BASE_OK : base_err_set(err, BASE_E_NOTFOUND, "the target table was dropped");
}

static int handle_write(struct nodei_handler *handler, uint8_t type, struct base_reader *in,
                        struct base_buf *out, struct base_err *err)
{
    struct model_write spec = {0};
    const struct model_table *table = NULL;
    uint8_t consistency, flags;
    uint64_t count;
    struct base_slice given = {0};
    if ((type == NODEI_REQUEST_WRITE_MIXED && !base_get_bytes(in, &given)) ||
        !base_get_u8(in, &consistency) || !base_get_u8(in, &flags) ||
        !base_get_varint(in, &count) || !base_get_bytes(in, &spec.condition))
        return base_err_set(err, BASE_E_CORRUPT, "write: truncated request");

    spec.consistency = consistency;
    spec.logged = flags & NODEI_WRITE_LOGGED;
    spec.keeps_timestamps = flags & NODEI_WRITE_KEEPS_TIMESTAMPS;
    spec.local_serial = flags & NODEI_WRITE_LOCAL_SERIAL;
    spec.reports_busy = flags & NODEI_WRITE_REPORTS_BUSY;
    spec.mutation_count = (size_t)count;
    spec.mutations = base_slice(in->next, base_reader_left(in));
    BASE_TRY(nodei_check_consistency(spec.consistency, true, err));

    struct model_schema *schema = node_schema(handler->node);
    int rc = check_mutations(schema, &spec, &table, err);
    if (rc == BASE_OK && model_table_has_counters(table))
        spec.keeps_timestamps = type == NODEI_REQUEST_WRITE_SHARDS;

    const struct node_write_request write = {table, &spec, .current = out,
                                             .durable = flags & NODEI_WRITE_DURABLE,
                                             .order = {flags, given}};
    if (rc == BASE_OK)
        rc = handler->backend->write(handler->session, &write, err);
    model_schema_release(schema);
    return rc;
}

/* Schema. */

static int handle_get_schema(struct nodei_handler *handler, struct base_buf *out,
                             struct base_err *err)
{
    struct model_schema *schema = node_schema(handler->node);
    int rc = model_schema_encode(schema, out);
    model_schema_release(schema);
    return base_err_explain(err, rc, "schema");
}

static int handle_schema_change(struct nodei_handler *handler, struct base_reader *in,
                                struct base_err *err)
{
    struct model_change change;
    BASE_TRY(model_change_decode(&handler->arena, base_slice(in->next, base_reader_left(in)),
                                 &change, err));
    return handler->backend->change(handler->node, &change, err);
}

/* NODEI_REQUEST_AVAILABLE: a client process asks the owner of the data directory whether enough
 * replicas are alive for a write that the client is about to buffer
 * (node/session/write_checks.h). */

static int handle_transaction(struct nodei_handler *handler, struct base_reader *in,
                              struct base_buf *out, struct base_err *err)
{
    struct nodei_served_txn served = {.out = out, .start = out->len};
    struct model_schema *schema = node_schema(handler->node);
    struct model_transaction spec;
    int rc = nodei_decode_txn(in, schema, &handler->arena, &served, &spec, err);

    node_session_on_interrupt(handler->session, nodei_handler_is_cancelled, handler);
    if (rc == BASE_OK)
        rc = handler->backend->transact(handler->session, &spec, err);
    node_session_on_interrupt(handler->session, NULL, NULL);

    model_schema_release(schema);
    return rc == BASE_OK ? nodei_end_txn_response(&served, &spec, err) : rc;
}

enum { TOKEN_LEN = 8 }; /* a partition key begins with its token */

static int handle_available(struct nodei_handler *handler, struct base_reader *in,
                            struct base_buf *out, struct base_err *err)
{
    uint8_t consistency, all_partitions;
    struct base_uuid table_id;
    if (!base_get_u8(in, &consistency) || !base_get_u8(in, &all_partitions) ||
        !base_get_uuid(in, &table_id) || base_reader_left(in) < TOKEN_LEN)
        return base_err_set(err, BASE_E_CORRUPT, "availability check: the request is truncated");
    if (consistency != BASE_CL_SERIAL)
        BASE_TRY(nodei_check_consistency(consistency, true, err));

    struct node_availability found = {.all_partitions = all_partitions != 0};
    struct model_schema *schema = node_schema(handler->node);
    const struct model_table *table = model_schema_table_by_id(schema, table_id);
    int rc = BASE_OK;
    if (table && handler->backend->check_available)
        rc = handler->backend->check_available(handler->session, table,
                                               base_slice(in->next, base_reader_left(in)),
                                               consistency, &found, err);
    model_schema_release(schema);
    if (rc == BASE_OK && (base_buf_put_u8(out, found.all_partitions) != BASE_OK ||
                          base_buf_put_varint(out, found.cluster_size_max) != BASE_OK))
        rc = base_err_no_memory(err, "availability check");
    return rc;
}

/* NODEI_REQUEST_CHANGE_LOGS: the owner's side of node_backend.call_logs. The request
 * has a count (varint), and a host ID and a request (varint length, bytes) for each call. The
 * response has a code (u8) and a response or error message (varint length, bytes) for each. */

enum { CALLS_MAX = 1 << 16 };

static int handle_log_calls(struct nodei_handler *handler, struct base_reader *in,
                            struct base_buf *out, struct base_err *err)
{
    uint64_t count;
    if (!base_get_varint(in, &count) || count > CALLS_MAX)
        return base_err_set(err, BASE_E_CORRUPT, "change logs: the request is malformed");

    struct node_log_call *calls = base_arena_alloc(&handler->arena, (count + 1) * sizeof *calls);
    struct base_buf *responses = base_arena_alloc(&handler->arena, (count + 1) * sizeof *responses);
    if (!calls || !responses)
        return base_err_no_memory(err, "change logs");

    bool is_valid = true;
    for (size_t i = 0; is_valid && i < count; i++) {
        is_valid = base_get_uuid(in, &calls[i].host_id) && base_get_bytes(in, &calls[i].request);
        base_buf_init(&responses[i], SIZE_MAX / 2);
        calls[i].response = &responses[i];
    }
    if (!is_valid || base_reader_left(in))
        return base_err_set(err, BASE_E_CORRUPT, "change logs: the request is malformed");

    int rc = handler->backend->call_logs(handler->session, calls, count, err);
    for (size_t i = 0; i < count; i++) {
        if (rc == BASE_OK && (base_buf_put_u8(out, (uint8_t)calls[i].rc) != BASE_OK ||
                              base_buf_put_bytes(out, base_buf_view(&responses[i])) != BASE_OK))
            rc = base_err_no_memory(err, "change logs");
        base_buf_fini(&responses[i]);
    }
    return rc;
}

/* Administration. */

/* Reads a NUL-terminated string, as admin_run() expects. Returns false if it is malformed. */
static bool get_text(struct base_reader *in, const char **out)
{
    struct base_slice text;
    if (!base_get_bytes(in, &text) || text.len == 0 || text.data[text.len - 1] != 0)
        return false;
    *out = (const char *)text.data;
    return strlen(*out) + 1 == text.len;
}

/* Returns true if the client has stopped waiting, or if this process stops serving clients. */
static bool is_admin_abandoned(void *ctx)
{
    const struct nodei_handler *handler = ctx;
    return nodei_handler_is_cancelled(ctx) || (handler->closing && atomic_load(handler->closing));
}

static int handle_admin(struct nodei_handler *handler, struct base_reader *in, struct base_buf *out,
                        struct base_err *err)
{
    const char *command, *args[ADMIN_ARGS_MAX];
    size_t count = 0;
    bool ok = get_text(in, &command);
    while (ok && base_reader_left(in) && (ok = count < ADMIN_ARGS_MAX))
        ok = get_text(in, &args[count++]);
    if (!ok)
        return base_err_set(err, BASE_E_CORRUPT, "malformed command arguments");
    (void)!nodei_check_prepared(handler->node, NULL); /* a command must work without the file */
    node_session_on_interrupt(handler->session, is_admin_abandoned, handler);
    struct node *node = handler->session->node;
    const int rc =
        node->features->run_admin(node, handler->session, command, args, count, out, err);
    node_session_on_interrupt(handler->session, NULL, NULL);
    return rc;
}

/* NODEI_REQUEST_SIZES. A member computes its report on the event loop, and leaves it in the
 * node. */
static int handle_sizes(struct nodei_handler *handler, struct base_buf *out, struct base_err *err)
{
    struct node *node = handler->node;
    if (!node->cluster) {
        BASE_TRY(nodei_store_enter(handler->session, err));
        nodei_put_store_sizes(node, NULL, NULL, out);
        node_leave_store(handler->session);
        return BASE_OK;
    }

    node_refresh_estimates(handler->session, 0);
    pthread_mutex_lock(&node->schema_mutex);
    const int rc = base_buf_put_slice(out, base_buf_view(&node->sizes));
    pthread_mutex_unlock(&node->schema_mutex);
    return rc;
}

/* Dispatch. */

static int handle_slow_statement(struct nodei_handler *handler, const struct base_reader *in)
{
    char client[NODE_PROCESS_NAME_SIZE];
    node_name_process(handler->session->client_pid, client);
    node_write_slow_line(handler->node, client, base_slice(in->next, base_reader_left(in)));
    return BASE_OK;
}

static int handle_settle(struct nodei_handler *handler, struct base_reader *in,
                         struct base_err *err)
{
    uint64_t id;
    uint8_t verdict;
    if (!base_get_u64le(in, &id) || !base_get_u8(in, &verdict))
        return base_err_set(err, BASE_E_CORRUPT, "settle: truncated request");
    return handler->backend->settle ? handler->backend->settle(handler->session, id, verdict, err)
                                    : BASE_OK;
}

int nodei_dispatch_request(struct nodei_handler *handler, struct base_reader *in,
                           struct base_buf *out, struct base_err *err)
{
    uint8_t spec = 0;
    if (!base_get_u8(in, &spec))
        return base_err_set(err, BASE_E_CORRUPT, "empty request");

    if (handler->socket >= 0 && spec != NODEI_REQUEST_SCHEMA && spec != NODEI_REQUEST_ADMIN &&
        spec != NODEI_REQUEST_SIZES)
        handler->session->client_requests++;

    switch (spec) {
    case NODEI_REQUEST_SCHEMA:
        return handle_get_schema(handler, out, err);
    case NODEI_REQUEST_PAGE:
    case NODEI_REQUEST_COUNTED_PAGE:
        return handle_page(handler, spec == NODEI_REQUEST_COUNTED_PAGE, in, out, err);
    case NODEI_REQUEST_PAGES:
        return handle_pages(handler, in, out, err);
    case NODEI_REQUEST_WRITE:
    case NODEI_REQUEST_WRITE_SHARDS:
    case NODEI_REQUEST_WRITE_MIXED:
        return handle_write(handler, spec, in, out, err);
    case NODEI_REQUEST_SCHEMA_CHANGE:
        return handle_schema_change(handler, in, err);
    case NODEI_REQUEST_ADMIN:
        return handle_admin(handler, in, out, err);
    case NODEI_REQUEST_TRANSACTION:
        return handle_transaction(handler, in, out, err);
    case NODEI_REQUEST_AVAILABLE:
        return handle_available(handler, in, out, err);
    case NODEI_REQUEST_COMMIT_SPILL:
        return nodei_handle_commit_spill(handler, in, err);
    case NODEI_REQUEST_CHANGE_LOGS:
        return handle_log_calls(handler, in, out, err);
    case NODEI_REQUEST_SETTLE:
        return handle_settle(handler, in, err);
    case NODEI_REQUEST_SYNC:
        return handler->backend->sync(handler->session, base_reader_left(in) && *in->next, err);
    case NODEI_REQUEST_SLOW_STATEMENT:
        return handle_slow_statement(handler, in);
    case NODEI_REQUEST_SIZES:
        return handle_sizes(handler, out, err);
    case NODEI_REQUEST_TIMESTAMP:
        nodei_timestamps_renew(handler->node);
        return BASE_OK;
    default:
        /* After VERSION, an old client would try again without its read set. */
        if (spec && spec < NODEI_REQUEST_SYNC)
            return base_err_set(err, BASE_E_CONFIG, NODEI_OLD_CLIENT_ERROR);
        return base_err_set(err, BASE_E_VERSION, "unknown request type %u", spec);
    }
}

int nodei_handle_request(struct nodei_handler *handler, struct base_slice request,
                         struct base_buf *out)
{
    struct base_err err;
    base_err_clear(&err);
    base_buf_reset(out);
    BASE_TRY(base_buf_put_u8(out, BASE_OK));

    struct node_session *session = handler->session;

    struct base_reader in = base_reader(request);
    int rc;
    if (request.len && request.data[0] == NODEI_REQUEST_IN_TXN) { /* It encloses another request. */
        in.next++;
        rc = nodei_handle_in_txn(handler, &in, out, &err);
    } else {
        rc = nodei_dispatch_request(handler, &in, out, &err);
    }

    session->txn.has_given_timestamps = false;
    base_arena_reset(&handler->arena);
    if (rc == BASE_OK)
        return BASE_OK;
    /* Replace the OK byte at the start of `out` with the error code and message. Any partial body
     * is dropped, except that a failed condition keeps its body, the current values. */
    size_t text_len = strlen(err.text);
    uint8_t head[1 + BASE_VARINT_LEN_MAX];
    head[0] = (uint8_t)rc;
    size_t head_len = (size_t)(base_put_varint(head + 1, text_len) - head);
    size_t body_len = rc == BASE_E_CONDITION ? out->len - 1 : 0;
    BASE_TRY(base_buf_reserve(out, head_len + text_len));
    memmove(out->data + head_len + text_len, out->data + 1, body_len);
    memcpy(out->data, head, head_len);
    memcpy(out->data + head_len, err.text, text_len);
    out->len = head_len + text_len + body_len;
    return BASE_OK;
}

int nodei_handle_locally(struct node *node, const struct base_slice *parts, size_t count,
                         struct base_buf *response, struct base_err *err)
{
    struct nodei_handler handler;
    struct base_buf request;
    base_buf_init(&request, SIZE_MAX / 2);
    int rc = nodei_handler_init(&handler, node, err);
    const bool has_message = rc != BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < count; i++)
        rc = base_buf_put_slice(&request, parts[i]);
    if (rc == BASE_OK)
        rc = nodei_handle_request(&handler, base_buf_view(&request), response);
    nodei_handler_fini(&handler);
    base_buf_fini(&request);
    return rc == BASE_OK || has_message ? rc : base_err_set(err, rc, "%s", base_err_describe(rc));
}
