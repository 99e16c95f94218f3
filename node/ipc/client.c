/* Session backend for a process that does not own the data directory. It forwards reads, writes and
 * schema changes to the owner. While no owner is reachable, a process that only reads sends its
 * requests to a secondary instance, a private read-only node on the directory's files
 * (secondary.c). The file is not split, because its static functions fill one struct node_backend
 * and share the calls to the owner. */
#include "node/client.h"
#include "lsm/spill/spill.h"
#include "model/row/read.h"
#include "model/schema/change.h"
#include "node/backend/backends.h"
#include "node/backend/remote_txn.h"
#include "node/core/sizes.h"
#include "node/ipc/call.h"
#include "node/serial/conflict/conflict.h"
#include "node/session/session.h"
#include "node/session/write_checks.h"

/* Sends a request as nodei_call_owner() does, and discards the response body. The call cannot be
 * interrupted. */
static int call_for_status(struct node *node, const struct base_slice *parts, size_t count,
                           bool can_resend, struct base_err *err)
{
    struct base_buf response;
    struct base_slice body;

    base_buf_init(&response, SIZE_MAX / 2);
    const int rc = nodei_call_owner(node, NULL, parts, count, can_resend, &response, &body, err);
    base_buf_fini(&response);
    return rc;
}

/* Operations of struct node_remote_owner_ops. */

static int read_schema(struct node *node, struct base_err *err)
{
    const struct base_slice request = {&(uint8_t){NODEI_REQUEST_SCHEMA}, 1};
    struct base_buf response;
    struct base_slice body;
    struct model_schema *schema;
    base_buf_init(&response, SIZE_MAX / 2);
    int rc = nodei_call_owner(node, NULL, &request, 1, true, &response, &body, err);
    if (rc == BASE_OK)
        rc = model_schema_decode(body, &schema, err);
    if (rc == BASE_OK)
        nodei_schema_follow(node, schema);
    base_buf_fini(&response);
    return rc;
}

/* Fetches the current schema, unless the secondary instance is in use and has the node's schema
 * epoch. */
static void refresh_schema(struct node *node)
{
    if (atomic_load(&node->reads_files) && node->attachment &&
        nodei_secondary_get_epoch(node->attachment->secondary) == atomic_load(&node->schema_epoch))
        return;
    (void)read_schema(node, NULL); /* on failure, keep the old schema until the next call */
}

/* Asks the owner to raise the timestamp limit, the bound on disk that must stay above all issued
 * write timestamps. */
static void renew_timestamps(struct node *node)
{
    const struct base_slice request = {&(uint8_t){NODEI_REQUEST_TIMESTAMP}, 1};
    /* a read-only process never stores the timestamps that it issues */
    if (atomic_load(&node->is_reader))
        return;
    /* on failure, the next caller retries */
    (void)call_for_status(node, &request, 1, true, NULL);
}

static int admin_at_owner(struct node *node, struct node_session *caller, const char *command,
                          const char *const *args, size_t arg_count, struct base_buf *json,
                          struct base_err *err)
{
    struct base_buf request, response;
    struct base_slice body;
    base_buf_init(&request, 1u << 20);
    base_buf_init(&response, SIZE_MAX / 2);

    base_buf_add_u8(&request, NODEI_REQUEST_ADMIN);
    base_buf_add_bytes(&request, base_slice(command, strlen(command) + 1));
    for (size_t i = 0; i < arg_count; i++)
        base_buf_add_bytes(&request, base_slice(args[i], strlen(args[i]) + 1));
    int rc = base_buf_end(&request);

    struct base_slice part = base_buf_view(&request);
    rc = rc == BASE_OK ? nodei_call_owner(node, caller, &part, 1, false, &response, &body, err)
                       : base_err_set(err, rc, "%s: %s", command, base_err_describe(rc));
    if (rc == BASE_OK && base_buf_put_slice(json, body) != BASE_OK)
        rc = base_err_no_memory(err, command);

    base_buf_fini(&request);
    base_buf_fini(&response);
    return rc;
}

static const struct node_remote_owner_ops remote_owner = {refresh_schema, renew_timestamps,
                                                          admin_at_owner};

/* Creates node->attachment unless it exists. Returns false if memory is exhausted. */
static bool ensure_attachment(struct node *node)
{
    if (node->attachment)
        return true;
    struct nodei_attachment *a = calloc(1, sizeof *a);
    if (!a || !(a->secondary = nodei_secondary_new())) {
        free(a);
        return false;
    }
    pthread_mutex_init(&a->pool.mutex, NULL);
    node_random(&a->client_id, sizeof a->client_id);
    a->client_id |= 1;
    node->attachment = a;
    return true;
}

int nodei_attach(struct node *node, struct base_err *err)
{
    struct nodei_conn *conn;
    if (!ensure_attachment(node))
        return base_err_no_memory(err, "attach");
    atomic_fetch_add(&node->attachment->owner_generation, 1);
    BASE_TRY(nodei_conn_open(node, &conn, err));
    nodei_conn_release(node->attachment, conn);
    nodei_detach_from_files(node, true);
    return nodei_ipc_become_client(node);
}

int nodei_attach_to_files(struct node *node, struct base_err *err)
{
    if (nodei_ipc_become_client(node) != BASE_OK)
        return base_err_no_memory(err, "attach");
    atomic_fetch_add(&node->attachment->owner_generation, 1);
    atomic_store(&node->reads_files, true);
    return nodei_secondary_refresh(node->attachment->secondary, node, err);
}

void nodei_detach_from_files(struct node *node, bool keeps_snapshots)
{
    if (atomic_exchange(&node->reads_files, false) && node->attachment)
        nodei_secondary_unload(node->attachment->secondary);
    if (!keeps_snapshots && node->attachment)
        nodei_secondary_end_txn(node->attachment->secondary, 0);
}

int nodei_attach_schema(struct node *node, struct base_err *err)
{
    pthread_mutex_lock(&node->schema_mutex);
    bool known = node->schema != NULL;
    pthread_mutex_unlock(&node->schema_mutex);
    return known ? BASE_OK : read_schema(node, err);
}

int nodei_ipc_become_client(struct node *node)
{
    if (!ensure_attachment(node))
        return BASE_E_NOMEM;
    atomic_store(&node->remote_owner, &remote_owner);
    node->backend = &nodei_backend_attached;
    return BASE_OK;
}

void nodei_detach(struct node *node)
{
    struct nodei_attachment *a = node->attachment;
    if (!a)
        return;
    for (struct nodei_conn *conn; (conn = nodei_conn_take(a)) != NULL;)
        nodei_conn_free(a, conn);
    nodei_secondary_free(a->secondary);
    pthread_mutex_destroy(&a->pool.mutex);
    free(a);
    node->attachment = NULL;
    atomic_store(&node->remote_owner, NULL);
}

/* Operations of struct node_backend. */

/* Sets *durable to the durable_writes of the table's keyspace. Returns NOTFOUND if the table was
 * dropped. */
static int check_table(struct node_session *session, const struct model_table *table, bool *durable,
                       struct base_err *err)
{
    struct model_schema *schema = node_schema(session->node);
    const struct model_table *now = model_schema_table_by_id(schema, table->id);
    const struct model_keyspace *keyspace =
        now ? model_schema_keyspace(schema, now->keyspace) : NULL;
    *durable = keyspace && keyspace->durable_writes;
    model_schema_release(schema);
    return keyspace ? BASE_OK
                    : base_err_set(err, BASE_E_NOTFOUND, "table %.*s.%.*s was dropped",
                                   BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
}

/* Describes a request that writes, and is validated against the session's reads. */
static struct nodei_txn_call describe_write(struct node_session *session,
                                            const struct base_slice *parts, size_t count,
                                            struct base_buf *response)
{
    return (struct nodei_txn_call){.session = session,
                                   .state = session->serial.txn_state,
                                   .parts = parts,
                                   .count = count,
                                   .send = nodei_send_plainly,
                                   .response = response};
}

/* Returns how the owner is to order a write. */
static struct nodei_order describe_order(const struct node_session *session,
                                         const struct node_write_request *write)
{
    const struct base_slice given = write->order.given;
    const bool keeps_all =
        given.len == write->spec->mutation_count && !memchr(given.data, 0, given.len);

    if (!node_is_standalone(session->node) || keeps_all)
        return (struct nodei_order){.flags = write->order.flags & NODEI_ORDER_NEEDS_EMPTY};
    return write->order;
}

/* Implements node_backend.write. */
static int write_at_owner(struct node_session *session, const struct node_write_request *write,
                          struct base_err *err)
{
    const struct model_table *table = write->table;
    const struct model_write *what = write->spec;
    const struct nodei_order order = describe_order(session, write);
    uint8_t type[1 + BASE_VARINT_LEN_MAX], head[2 + 2 * BASE_VARINT_LEN_MAX], *p = head;
    struct base_buf response;
    struct base_slice body = {0};
    const bool has_shards = what->keeps_timestamps && table && model_table_has_counters(table);

    type[0] = has_shards        ? NODEI_REQUEST_WRITE_SHARDS
              : order.given.len ? NODEI_REQUEST_WRITE_MIXED
                                : NODEI_REQUEST_WRITE;
    const uint8_t *type_end =
        order.given.len ? base_put_varint(type + 1, order.given.len) : type + 1;
    *p++ = (uint8_t)what->consistency;
    *p++ = (uint8_t)((what->logged ? NODEI_WRITE_LOGGED : 0) |
                     (write->durable ? NODEI_WRITE_DURABLE : 0) |
                     (what->keeps_timestamps ? NODEI_WRITE_KEEPS_TIMESTAMPS : 0) |
                     (what->local_serial ? NODEI_WRITE_LOCAL_SERIAL : 0) |
                     (what->reports_busy ? NODEI_WRITE_REPORTS_BUSY : 0) | order.flags);
    p = base_put_varint(p, what->mutation_count);
    p = base_put_varint(p, what->condition.len);
    const struct base_slice parts[] = {{type, (size_t)(type_end - type)},
                                       order.given,
                                       {head, (size_t)(p - head)},
                                       what->condition,
                                       what->mutations};
    const struct nodei_txn_call call = describe_write(session, parts, BASE_COUNT(parts), &response);

    base_buf_init(&response, SIZE_MAX / 2);
    int rc = node_enable_writes(session->node, err);
    if (rc == BASE_OK)
        rc = nodei_call_in_txn(&call, &body, err);

    /* If the owner has exited, the next one must know that it gets the write for the second time.
     * If it then refuses the write, the first attempt may still have taken effect. */
    const bool can_resend = !what->condition.len && !nodei_is_counter_write(session, table, what);
    if (rc == BASE_E_UNKNOWN && can_resend) {
        struct nodei_txn_call again = call;
        again.can_resend = true;
        head[1] |= order.flags & NODEI_ORDER_BY_CLOCK ? NODEI_ORDER_RESENT : 0;
        base_err_clear(err);
        rc = nodei_call_in_txn(&again, &body, err);
        if (rc == BASE_E_CONFLICT || rc == BASE_E_BUSY)
            rc = nodei_report_unknown_outcome(session->node, err);
    }

    if (rc == BASE_E_CONDITION && write->current &&
        base_buf_put_slice(write->current, body) != BASE_OK)
        rc = base_err_set(err, BASE_E_NOMEM,
                          "nothing was written; out of memory while returning the current values "
                          "for the condition");
    base_buf_fini(&response);
    return rc;
}

struct spill_request {
    struct lsm_spill *spill; /* may be NULL */
    uint8_t order_flags;     /* is one of the parts that are sent */
};

/* Implements nodei_txn_call.send for the struct spill_request in `ctx`. If the owner exits
 * meanwhile, the next one gets the request, unless the commit depends on reads. */
static int send_spill(const struct nodei_txn_call *in_txn, const struct base_slice *parts,
                      size_t count, struct base_slice *body, struct base_err *err)
{
    struct node_session *session = in_txn->session;
    struct spill_request *load = in_txn->ctx;
    struct nodei_ipc_call call = {.node = session->node,
                                  .session = session,
                                  .parts = parts,
                                  .count = count,
                                  .needs_new_conn = true};
    int rc;
    do {
        BASE_TRY(nodei_call_begin(&call, err));
        if (!call.conn) /* Without a connection, this process has become the owner. */
            return base_err_set(err, BASE_E_CLOSED, "ownership of the store has changed");

        rc = nodei_send_spill(session, &call.conn->channel, load->spill, in_txn->response, err);
        nodei_conn_free(session->node->attachment, call.conn);
        if (rc == BASE_E_CLOSED && load->spill)
            load->order_flags |= NODEI_ORDER_RESENT;
    } while (rc == BASE_E_CLOSED && !in_txn->state);

    if (rc == BASE_E_CLOSED)
        return nodei_report_unknown_outcome(session->node, err);
    if (rc == BASE_OK)
        rc = nodei_parse_response(in_txn->response, body, err);
    return rc == BASE_E_BUSY && load->order_flags & NODEI_ORDER_RESENT
               ? nodei_report_unknown_outcome(session->node, err)
               : rc;
}

/* Implements node_backend.commit_spill. */
static int commit_spill_at_owner(struct node_session *session, struct lsm_spill *spill,
                                 uint8_t order_flags, struct base_err *err)
{
    struct spill_request load = {spill, order_flags};
    struct node *node = session->node;
    uint8_t request[1 + BASE_VARINT_LEN_MAX] = {NODEI_REQUEST_COMMIT_SPILL};
    struct base_buf given, response;
    struct base_slice body;
    size_t run_count = 0;
    const struct lsm_spill_run *runs = spill ? lsm_spill_get_runs(spill, &run_count) : NULL;
    base_buf_init(&response, SIZE_MAX / 2);
    base_buf_init(&given, SIZE_MAX / 2);

    int rc = node_enable_writes(node, err);
    for (size_t i = 0; rc == BASE_OK && i < run_count; i++)
        rc = base_err_explain(err, base_buf_put_u8(&given, runs[i].keeps_timestamps), "commit");

    const struct base_slice parts[] = {
        {request, (size_t)(base_put_varint(request + 1, run_count) - request)},
        {&load.order_flags, 1},
        base_buf_view(&given)};
    struct nodei_txn_call call = describe_write(session, parts, BASE_COUNT(parts), &response);
    call.state = spill ? call.state : NULL;
    call.is_costly = true;
    call.send = send_spill;
    call.ctx = &load;
    if (rc == BASE_OK)
        rc = nodei_call_in_txn(&call, &body, err);
    if (rc == BASE_E_VERSION && !node_is_standalone(node))
        rc = nodei_report_size_exceeded(
            node, err, "the process that owns the data directory is a member of a cluster");

    base_buf_fini(&given);
    base_buf_fini(&response);
    return rc;
}

static int change_at_owner(struct node *node, const struct model_change *change,
                           struct base_err *err)
{
    const uint8_t what = NODEI_REQUEST_SCHEMA_CHANGE;
    struct base_buf request;
    base_buf_init(&request, SIZE_MAX / 2);
    int rc = model_change_encode(change, &request);
    const struct base_slice parts[] = {{&what, 1}, base_buf_view(&request)};
    rc = rc == BASE_OK ? call_for_status(node, parts, BASE_COUNT(parts), false, err)
                       : base_err_explain(err, rc, "schema change");
    base_buf_fini(&request);
    return rc;
}

/* Transactions. */

/* Implements nodei_txn_send_fn. */
static int send_transaction(struct node_session *session, const struct nodei_txn_request *request,
                            struct base_buf *response, struct base_slice *body,
                            struct base_err *err)
{
    struct base_slice parts[1 + BASE_COUNT(request->parts)] = {
        {&(uint8_t){NODEI_REQUEST_TRANSACTION}, 1}};
    memcpy(parts + 1, request->parts, sizeof request->parts);
    if (!request->spec)
        return call_for_status(session->node, parts, BASE_COUNT(parts), false, err);

    struct nodei_txn_call call = describe_write(session, parts, BASE_COUNT(parts), response);
    call.can_resend = !request->has_mutations;
    return nodei_call_in_txn(&call, body, err);
}

static int transact_at_owner(struct node_session *session, struct model_transaction *t,
                             struct base_err *err)
{
    return nodei_transact_remotely(session, t, send_transaction, err);
}

static int sync_at_owner(struct node_session *session, bool flushes, struct base_err *err)
{
    const uint8_t request[] = {NODEI_REQUEST_SYNC, flushes};
    const struct base_slice part = {request, sizeof request};

    return call_for_status(session->node, &part, 1, true, err);
}

static int settle_at_owner(struct node_session *session, uint64_t id, uint8_t verdict,
                           struct base_err *err)
{
    uint8_t request[] = {NODEI_REQUEST_SETTLE, [1 + sizeof id] = verdict};
    base_put_le64(request + 1, id);
    const struct base_slice part = {request, sizeof request};

    return call_for_status(session->node, &part, 1, true, err);
}

/* Availability. */

static int check_available_at_owner(struct node_session *session, const struct model_table *table,
                                    struct base_slice pkey, int consistency,
                                    struct node_availability *out, struct base_err *err)
{
    const uint8_t head[] = {NODEI_REQUEST_AVAILABLE, (uint8_t)consistency, out->all_partitions};
    const struct base_slice parts[] = {
        {head, sizeof head}, {table->id.bytes, sizeof table->id.bytes}, pkey};
    struct base_buf response;
    struct base_slice body = {0};
    uint8_t all_partitions;

    base_buf_init(&response, SIZE_MAX / 2);
    int rc = nodei_call_owner(session->node, session, parts, BASE_COUNT(parts), true, &response,
                              &body, err);

    struct base_reader in = base_reader(body);
    if (rc == BASE_OK && base_get_u8(&in, &all_partitions) &&
        base_get_varint(&in, &out->cluster_size_max)) {
        out->all_partitions = all_partitions != 0;
    } else if (rc == BASE_OK) {
        rc = base_err_set(err, BASE_E_CORRUPT,
                          "availability check: the owner's response is truncated");
    }

    base_buf_fini(&response);
    return rc;
}

/* Change logs. */

static int put_calls(const struct node_log_call *calls, size_t count, struct base_buf *out)
{
    base_buf_add_u8(out, NODEI_REQUEST_CHANGE_LOGS);
    base_buf_add_varint(out, count);
    for (size_t i = 0; i < count; i++) {
        base_buf_add(out, calls[i].host_id.bytes, sizeof calls[i].host_id.bytes);
        base_buf_add_bytes(out, calls[i].request);
    }
    return base_buf_end(out);
}

static int get_results(struct base_slice body, struct node_log_call *calls, size_t count,
                       struct base_err *err)
{
    struct base_reader in = base_reader(body);
    for (size_t i = 0; i < count; i++) {
        struct base_slice response;
        uint8_t code;
        if (!base_get_u8(&in, &code) || !base_get_bytes(&in, &response))
            return base_err_set(err, BASE_E_CORRUPT, "the owner's response is truncated");
        calls[i].rc = code;
        if (base_buf_set(calls[i].response, response) != BASE_OK)
            return base_err_no_memory(err, NULL);
    }
    return BASE_OK;
}

static int call_logs_at_owner(struct node_session *session, struct node_log_call *calls,
                              size_t count, struct base_err *err)
{
    struct base_buf request, response;
    struct base_slice body = {0};
    base_buf_init(&request, SIZE_MAX / 2);
    base_buf_init(&response, SIZE_MAX / 2);
    int rc = put_calls(calls, count, &request) == BASE_OK ? BASE_OK : base_err_no_memory(err, NULL);
    const struct base_slice part = base_buf_view(&request);
    if (rc == BASE_OK)
        rc = nodei_call_owner(session->node, session, &part, 1, true, &response, &body, err);
    if (rc == BASE_OK)
        rc = get_results(body, calls, count, err);
    base_buf_fini(&request);
    base_buf_fini(&response);
    return rc;
}

/* Paged reads. */

/* Larger pages gain more from READS_AHEAD concurrent requests than from sharing one. */
enum { READS_AHEAD = 4, SMALL_PAGE_BYTES = 8192 };

struct owner_pages {
    /* The owner produces the next page for one response while the other is read. */
    struct nodei_remote_read read;
    uint8_t head[NODEI_TXN_HEAD_MAX];
    struct base_slice parts[2]; /* the head, if there is one, and `request` */
    bool uses_snapshot;         /* the read is part of the session's transaction */
    bool is_counted;            /* `request` is a NODEI_REQUEST_COUNTED_PAGE */
    bool is_received;           /* the next page is `received`, in the other response */
    struct base_slice received;
    int consistency;
    int at;                     /* Index of the response that is being read. */
    struct nodei_ipc_call call; /* in flight if `requested` is set */
    bool requested;
    bool is_grouped; /* the read was opened in a group, and its first page has not been taken */
};

static struct owner_pages *owner_pages_of(struct node_pages *pages)
{
    return BASE_CONTAINER(pages, struct owner_pages, read.pages);
}

static int encode_request(struct owner_pages *p, struct base_err *err)
{
    p->is_counted = p->read.command.cmd.live_only && p->read.session->node->attachment;

    base_buf_reset(&p->read.request);
    base_buf_add_u8(&p->read.request,
                    p->is_counted ? NODEI_REQUEST_COUNTED_PAGE : NODEI_REQUEST_PAGE);
    base_buf_add_u8(&p->read.request, (uint8_t)p->consistency);
    const int rc = model_command_encode(&p->read.command, &p->read.request);

    p->parts[1] = base_buf_view(&p->read.request);
    return base_err_explain(err, rc, "read");
}

/* Sends the encoded request with the session's read set, so that the owner can move the snapshot or
 * replace a lost one, and waits for the page. */
static int fetch_page(struct owner_pages *p, struct base_buf *response, struct base_slice *page,
                      struct base_err *err)
{
    const struct nodei_txn_call call = {
        .session = p->read.session,
        .state = p->uses_snapshot ? p->read.session->serial.txn_state : NULL,
        .parts = &p->parts[1],
        .count = 1,
        .can_resend = true,
        .send = nodei_send_plainly,
        .response = response};
    return nodei_call_in_txn(&call, page, err);
}

/* Sends `request` in the read's snapshot, without the read set and without waiting. */
static int begin_call(struct owner_pages *p, struct base_slice request, struct base_err *err)
{
    p->parts[0] = (struct base_slice){0};
    p->parts[1] = request;
    if (p->uses_snapshot && p->read.session->serial.txn_state) {
        struct nodei_txn_state state = *p->read.session->serial.txn_state;
        state.flags = NODEI_TXN_OMITS_READS;
        state.validated_len = state.reads.len = 0;
        p->parts[0] = nodei_put_txn_head(p->read.session, &state, 0, p->head);
    }

    p->call = (struct nodei_ipc_call){
        .node = p->read.session->node, .session = p->read.session, .parts = p->parts, .count = 2};
    return nodei_call_begin(&p->call, err);
}

/* Sends the request for the next page without waiting, unless it has been sent already. */
static int request_page(struct node_pages *pages, struct base_err *err)
{
    struct owner_pages *p = owner_pages_of(pages);
    if (p->requested || p->is_received)
        return BASE_OK;

    BASE_TRY(encode_request(p, err));
    BASE_TRY(begin_call(p, base_buf_view(&p->read.request), err));
    p->requested = true;
    return BASE_OK;
}

/* Fetches the first pages of a list of reads with one request, as far as it succeeds. */
static int fetch_group(struct owner_pages *first, struct base_buf *request,
                       struct base_buf *response)
{
    base_buf_add_u8(request, NODEI_REQUEST_PAGES);
    for (struct node_pages *at = &first->read.pages;
         at && owner_pages_of(at)->uses_snapshot == first->uses_snapshot; at = at->next_in_group) {
        BASE_TRY(encode_request(owner_pages_of(at), NULL));
        base_buf_add_bytes(request, base_buf_view(&owner_pages_of(at)->read.request));
    }

    struct base_slice body, page;
    BASE_TRY(base_buf_end(request));
    BASE_TRY(begin_call(first, base_buf_view(request), NULL));
    BASE_TRY(nodei_call_end(&first->call, response, NULL));
    BASE_TRY(nodei_parse_response(response, &body, NULL));

    struct base_reader in = base_reader(body);
    for (struct node_pages *at = &first->read.pages;
         at && base_get_raw(&in, sizeof(uint32_t), &page) &&
         base_get_raw(&in, base_get_le32(page.data), &page);
         at = at->next_in_group) {
        struct owner_pages *p = owner_pages_of(at);
        BASE_TRY(base_buf_set(&p->read.responses[p->at ^ 1], page));
        p->received = base_buf_view(&p->read.responses[p->at ^ 1]);
        p->is_received = true;
    }
    return BASE_OK;
}

/* Implements node_backend.submit_reads. A read that gets no page here requests it alone, and so
 * meets any error itself. */
static void submit_reads(struct node_session *session)
{
    struct nodei_read_group *group = &session->backend.read_group;
    struct node_pages *at = group->first;
    if (!at)
        return;
    group->first = group->last = NULL;

    const bool were_large = !group->small_count && base_uuid_equal(group->table_id, at->table->id);
    if (session->node->attachment && !(were_large && session->open_reads <= READS_AHEAD)) {
        struct base_buf request, response;
        base_buf_init(&request, SIZE_MAX / 2);
        base_buf_init(&response, SIZE_MAX / 2);
        (void)fetch_group(owner_pages_of(at), &request, &response);
        base_buf_fini(&request);
        base_buf_fini(&response);
    }

    for (int i = 0; at && i < READS_AHEAD && request_page(at, NULL) == BASE_OK; i++)
        at = at->next_in_group;
}

/* Receives the requested page, asking again if the owner has changed. From the second page on, it
 * prefetches the next one. */
static int receive_page(struct node_pages *pages, struct base_slice *page, bool *more,
                        struct base_err *err)
{
    struct owner_pages *p = owner_pages_of(pages);
    struct base_buf *response = &p->read.responses[p->at ^= 1];
    struct model_page_end end;
    bool first = !p->read.command.after_pkey.len;

    if (p->is_grouped) {
        submit_reads(p->read.session);
        BASE_TRY(request_page(pages, err));
    }

    int rc = BASE_OK;
    if (p->is_received)
        *page = p->received;
    else if ((rc = nodei_call_end(&p->call, response, err)) == BASE_OK)
        rc = nodei_parse_response(response, page, err);
    p->requested = p->is_received = false;

    if (rc == BASE_E_CLOSED || (p->parts[0].len && rc == BASE_E_CONFLICT)) {
        base_err_clear(err);
        rc = fetch_page(p, response, page, err);
    }
    BASE_TRY(rc);

    if (p->is_counted && page->len >= sizeof(uint64_t)) {
        page->len -= sizeof(uint64_t);
        pages->dead.tombstones += base_get_le64(page->data + page->len);
    }

    BASE_TRY(nodei_remote_read_validate(
        &p->read, *page, "malformed result page from the process that owns the data directory",
        &end, err));
    if (p->is_grouped)
        nodei_group_note_result(&p->read.session->backend.read_group, p->read.command.cmd.table_id,
                                page->len <= SMALL_PAGE_BYTES);
    p->is_grouped = false;

    if (!(*more = end.more))
        return BASE_OK;

    if (!p->read.command.rank.count) {
        BASE_TRY(nodei_remote_read_advance(&p->read, &end, err));
        p->read.command.rows_before = end.partition_rows;
        if (p->read.command.by_index)
            p->read.command.limits.rows_max = NODEI_IPC_PAGE_ROWS;
    }
    return first ? BASE_OK : request_page(pages, err);
}

/* Receives a page. Starts again without the rank limit if the result does not fit into one page
 * (model_command_set_rank()). */
static int take_page(struct node_pages *pages, struct base_slice *page, bool *more,
                     struct base_err *err)
{
    struct model_command *command = &owner_pages_of(pages)->read.command;
    const int rc = receive_page(pages, page, more, err);
    if (rc != BASE_OK || !command->rank.count || !*more)
        return rc;

    command->rank.count = 0;
    command->limits.bytes_max = NODEI_IPC_PAGE_BYTES;
    BASE_TRY(request_page(pages, err));
    return receive_page(pages, page, more, err);
}

/* Ends the read. If a page has been requested, receives and discards it, because a connection can
 * be reused only after its response has been read. The wait is short because pages are bounded. */
static void close_pages(struct node_pages *pages)
{
    struct owner_pages *p = owner_pages_of(pages);
    submit_reads(p->read.session);
    if (p->requested)
        (void)nodei_call_end(&p->call, &p->read.responses[0], NULL);
    p->requested = p->is_received = false;
    nodei_remote_read_trim(&p->read, 2 * NODEI_IPC_PAGE_BYTES);
}

static const struct node_pages_ops pages_ops = {request_page, take_page, close_pages,
                                                nodei_remote_read_free};

/* Implements node_pages_open_fn. Sends the request for the first page of `cmd` to the owner. */
static int open_pages(struct node_session *session, const struct model_table *table,
                      const struct model_read *cmd, int consistency, struct node_stream *stream,
                      struct base_err *err)
{
    struct owner_pages *p = stream->pages ? owner_pages_of(stream->pages)
                                          : nodei_remote_read_new(session, &pages_ops, sizeof *p);
    /* The transaction's buffered writes are merged into the pages in this process, and can change
     * which rows match a filter or fall within a limit. The owner therefore applies the
     * statement's limits only if there are none, and the filters only if `no_index` is not set. */
    const bool filtered = cmd->filter_count > 0,
               has_buffered_writes = stream->txn && stream->txn->count;
    if (!p)
        return base_err_no_memory(err, "read");

    stream->pages = &p->read.pages;
    p->consistency = consistency;
    p->read.command = (struct model_command){
        .cmd = *cmd,
        .limits = {.rows_max = !(filtered && cmd->no_index) && !has_buffered_writes &&
                                       cmd->row_limit < NODEI_IPC_PAGE_ROWS
                                   ? cmd->row_limit
                                   : NODEI_IPC_PAGE_ROWS,
                   .partition_rows_max =
                       has_buffered_writes || filtered ? UINT64_MAX : cmd->partition_row_limit,
                   .bytes_max = NODEI_IPC_PAGE_BYTES,
                   .count_static_only = model_page_counts_static_only(cmd)},
        .by_index = filtered && !cmd->no_index,
        .index = cmd->filters,
        .index_count = cmd->no_index ? 0 : cmd->filter_count,
    };

    if (cmd->rank && !cmd->no_index)
        model_command_set_rank(&p->read.command, cmd->rank->count);
    /* A projected page must not be merged. node_pages_read() sets `no_index` if it will be. */
    nodei_remote_read_project(&p->read, table,
                              cmd->omits_values && !(has_buffered_writes && cmd->no_index) &&
                                  !stream->raw);

    /* A request that moves the snapshot is answered before any other is sent. So is one to a node,
     * because the read needs a snapshot if that node has died. */
    p->uses_snapshot = session->serial.txn_state && !stream->ignores_snapshot;
    const bool follows_in_group = session->backend.read_group.is_open && session->open_reads;
    if (p->uses_snapshot ? session->serial.txn_state->flags != 0
                         : !node_is_standalone(session->node) && !follows_in_group) {
        BASE_TRY(encode_request(p, err));
        BASE_TRY(fetch_page(p, &p->read.responses[p->at ^ 1], &p->received, err));
        p->is_received = true;
    }

    p->is_grouped = session->backend.read_group.is_open && !p->is_received;
    if (p->is_grouped)
        nodei_group_add(&session->backend.read_group, &p->read.pages);
    else
        BASE_TRY(request_page(&p->read.pages, err));
    node_pages_begin(&p->read.pages, cmd->reversed);
    return BASE_OK;
}

static int read_from_owner(struct node_session *session, const struct model_table *table,
                           struct model_read *cmd, int consistency, struct node_stream *stream,
                           struct base_err *err)
{
    return node_pages_read(session, table, cmd, consistency, stream, open_pages, err);
}

/* The owner of a standalone store has no log, so this process writes the file itself. */
static bool relay_to_owner(struct node_session *session, struct base_slice line, bool may_wait)
{
    const struct base_slice parts[] = {{&(uint8_t){NODEI_REQUEST_SLOW_STATEMENT}, 1}, line};
    if (!may_wait || node_is_standalone(session->node))
        return false;

    return call_for_status(session->node, parts, 2, true, NULL) == BASE_OK;
}

static void request_sizes(struct node_session *session)
{
    const struct base_slice request = {&(uint8_t){NODEI_REQUEST_SIZES}, 1};
    struct base_buf response;
    struct base_slice report;
    struct base_err err = {0};

    base_buf_init(&response, 2 * NODE_SIZES_LEN_MAX);
    if (nodei_call_owner(session->node, session, &request, 1, true, &response, &report, &err) ==
        BASE_OK)
        node_set_sizes(session->node, report);
    base_buf_fini(&response);
}

const struct node_backend nodei_backend_attached = {
    .reads_ahead = READS_AHEAD,
    .check_table = check_table,
    .check_available = check_available_at_owner,
    .availability_ttl_ns = NODEI_LOCAL_AVAILABILITY_TTL_NS,
    .write = write_at_owner,
    .transact = transact_at_owner,
    .commit_spill = commit_spill_at_owner,
    .update_txn = nodei_update_txn_at_owner,
    .settle = settle_at_owner,
    .sync = sync_at_owner,
    .read = read_from_owner,
    .submit_reads = submit_reads,
    .release_stream = node_pages_release_stream,
    .change = change_at_owner,
    .call_logs = call_logs_at_owner,
    .request_sizes = request_sizes,
    .relay_statement = relay_to_owner,
};
