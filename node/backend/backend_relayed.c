/* The client's side of relayed requests (relay.h). Every call blocks until its response arrives.
 * Only the later pages of a long read are in flight between calls.
 *
 * Invariants:
 *  1. A read that has been opened waits in session->backend.read_group. The first page that is
 *     needed is fetched together with those of the other waiting reads.
 *  2. No read waits while the session writes, so no first page shows a write that followed
 *     the opening of its read.
 *  3. From its second page on, a read without a limit requests one page ahead of its consumer. A
 *     segment of a scan (segments.h) does so from the start. Each such request has a connection of
 *     its own. If it cannot be sent, the page is requested when it is needed. */
#include "node/backend/relay.h"

#include "base/consistency.h"
#include "model/row/mutation.h"
#include "model/schema/mask.h"
#include "model/type/key.h"
#include "node/backend/backends.h"
#include "node/backend/remote_txn.h"
#include "node/backend/segments.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/session/outcome.h"
#include "node/session/write_checks.h"

/* These sizes are those of backend_cluster.c. */
enum {
    PAGE_ROWS = NODEI_FIRST_PAGE_ROWS,
    LONG_PAGE_ROWS = 32000,
    SMALL_PAGE_BYTES = 64 << 10,
    LARGE_READS_MAX = 16
};

enum { FRAME_HEAD_LEN_MAX = 128 }; /* what the native protocol adds to the body of a request */

#define MALFORMED "the node's response is malformed"

static int report_malformed(struct base_err *err)
{
    return base_err_set(err, BASE_E_CORRUPT, MALFORMED);
}

/* Reads. */

struct relayed_pages {
    /* responses[0] is the read's part of a response, and is empty until that has arrived. */
    struct nodei_remote_read read;
    const struct model_table *table;
    struct model_read needs; /* the reader's command */
    uint8_t head[2];         /* the consistency level and the replica */
    bool is_waiting;         /* invariant 1 */
    bool fetches_ahead;      /* invariant 3 */
    void *sent;              /* the request for the next page, if that is in flight */
};

static struct relayed_pages *relayed_pages_of(struct node_pages *pages)
{
    return BASE_CONTAINER(pages, struct relayed_pages, read.pages);
}

struct result {
    uint8_t flags;
    uint64_t newest_us, tombstones;
};

/* Consumes the result of one read. */
static bool get_result(struct base_reader *in, struct result *out, struct base_slice *page)
{
    out->newest_us = INT64_MAX;
    return base_get_u8(in, &out->flags) &&
           (!(out->flags & NODE_RELAY_HAS_NEWEST) || base_get_varint(in, &out->newest_us)) &&
           base_get_varint(in, &out->tombstones) && base_get_bytes(in, page);
}

/* Appends the request for the next page of `p`. */
static int put_request(const struct relayed_pages *p, struct base_buf *scratch,
                       struct base_buf *out)
{
    base_buf_reset(scratch);
    BASE_TRY(model_command_encode(&p->read.command, scratch));
    base_buf_add(out, p->head, sizeof p->head);
    base_buf_add_bytes(out, base_buf_view(scratch));
    return base_buf_end(out);
}

/* Sends one request for the next pages of `count` reads, unless it is in flight already, and sets
 * their results. If `waits` is false, only sends the request, which must be for one read. */
static int fetch_pages(struct relayed_pages *const *all, size_t count, bool waits,
                       struct base_err *err)
{
    struct node_session *session = all[0]->read.session;
    struct base_buf request, response;
    int rc = BASE_OK;
    base_buf_init(&request, SIZE_MAX / 2);
    base_buf_init(&response, SIZE_MAX / 2);

    for (size_t i = 0; rc == BASE_OK && i < count; i++)
        rc = base_err_explain(err, put_request(all[i], &response, &request), "read");

    const struct base_slice body = base_buf_view(&request);
    struct node_relay_call call = {.kind = NODE_RELAY_READ,
                                   .parts = &body,
                                   .part_count = 1,
                                   .keyspace = all[0]->table->keyspace,
                                   .pkey = all[0]->read.command.cmd.pkey,
                                   .consistency = all[0]->head[0],
                                   .sent = all[0]->sent,
                                   .only_sends = !waits,
                                   .response = count > 1 || !waits ? &response
                                                                   : &all[0]->read.responses[0]};
    struct node_backoff retries = {0};
    while (rc == BASE_OK &&
           (rc = session->node->backend->relay(session, &call, err)) == BASE_E_OVERLOADED &&
           waits && node_await_retry(session, &retries)) {
        base_err_clear(err);
        rc = BASE_OK;
    }
    all[0]->sent = call.sent;

    struct base_reader in = base_reader(base_buf_view(&response));
    for (size_t i = 0; rc == BASE_OK && count > 1 && i < count; i++) {
        const uint8_t *start = in.next;
        struct base_slice page;
        if (!get_result(&in, &(struct result){0}, &page))
            rc = report_malformed(err);
        else if (page.len)
            rc = base_buf_put(&all[i]->read.responses[0], start, (size_t)(in.next - start));
    }

    base_buf_fini(&request);
    base_buf_fini(&response);
    return rc;
}

/* Fetches the first pages of the oldest waiting reads. Returns the error of the whole request. A
 * read that gets no page here requests it alone, and so meets its own error. */
static int fetch_waiting(struct node_session *session, struct base_err *err)
{
    struct nodei_read_group *group = &session->backend.read_group;
    struct relayed_pages *all[NODE_GROUPED_READS_MAX] = {0};
    size_t count = 0;

    for (; group->first && count < BASE_COUNT(all); group->first = group->first->next_in_group) {
        struct relayed_pages *p = all[count++] = relayed_pages_of(group->first);
        p->is_waiting = false;
        if (count > LARGE_READS_MAX && p->read.command.limits.bytes_max > SMALL_PAGE_BYTES)
            p->read.command.limits.bytes_max = SMALL_PAGE_BYTES;
    }
    if (!group->first)
        group->last = NULL;

    const int rc = fetch_pages(all, count, true, err);
    for (size_t i = 0; i < count; i++) {
        nodei_group_note_result(group, all[i]->table->id,
                                all[i]->read.responses[0].len &&
                                    all[i]->read.responses[0].len < SMALL_PAGE_BYTES);
        all[i]->read.command.limits.bytes_max = all[i]->needs.size_bytes_max;
    }
    return rc;
}

/* Establishes invariant 2. */
static void fetch_all_waiting(struct node_session *session)
{
    while (session->backend.read_group.first)
        (void)fetch_waiting(session, NULL);
}

int nodei_check_unmasked(struct node *node, const struct model_table *table,
                         const struct model_read *cmd, struct base_err *err)
{
    struct model_schema *schema = node_schema(node);
    const struct model_table *now = model_schema_table_by_id(schema, table->id);
    const struct model_column *masked =
        now ? model_read_find_masked(cmd, table, model_mask_get_owner(schema, now)) : NULL;

    const int rc =
        !masked ? BASE_OK
                : base_err_set(err, BASE_E_UNAUTHORIZED,
                               "column %.*s is masked, and the role has no UNMASK permission on "
                               "table %.*s.%.*s; leave the column out of the statement",
                               BASE_SLICE_ARG(masked->name), BASE_SLICE_ARG(table->keyspace),
                               BASE_SLICE_ARG(table->name));
    model_schema_release(schema);
    return rc;
}

/* Advances the command so that the next page starts after `end`. That page has no rank limit. */
static int advance_command(struct relayed_pages *p, const struct model_page_end *end,
                           struct base_err *err)
{
    BASE_TRY(nodei_remote_read_advance(&p->read, end, err));
    p->read.command.rank.count = 0;

    if (p->read.command.limits.rows_max < PAGE_ROWS / 2)
        p->read.command.limits.rows_max *= 2;
    else if (p->read.command.limits.rows_max < LONG_PAGE_ROWS &&
             (p->read.command.blocks || nodei_read_is_unlimited(&p->needs)))
        p->read.command.limits.rows_max = LONG_PAGE_ROWS;

    if (p->fetches_ahead)
        (void)fetch_pages(&p, 1, false, NULL);
    p->fetches_ahead = nodei_read_is_unlimited(&p->needs);
    return BASE_OK;
}

static int request_next(struct node_pages *pages, struct base_err *err)
{
    (void)err;
    base_buf_reset(&relayed_pages_of(pages)->read.responses[0]);
    return BASE_OK;
}

static int take_page(struct node_pages *pages, struct base_slice *page, bool *more,
                     struct base_err *err)
{
    struct relayed_pages *p = relayed_pages_of(pages);
    while (p->is_waiting) {
        /* Other errors of a request with several reads may concern only one of them. */
        const bool is_alone =
            p->read.session->backend.read_group.first == pages && !pages->next_in_group;
        const int rc = fetch_waiting(p->read.session, err);
        if (rc != BASE_OK && (is_alone || rc == BASE_E_INTERRUPTED || rc == BASE_E_UNAVAILABLE ||
                              rc == BASE_E_TIMEOUT))
            return rc;
        base_err_clear(err);
    }
    if (!p->read.responses[0].len)
        BASE_TRY(fetch_pages(&p, 1, true, err));

    struct base_reader in = base_reader(base_buf_view(&p->read.responses[0]));
    struct model_page_end end;
    struct result result;
    if (!get_result(&in, &result, page))
        return report_malformed(err);

    BASE_TRY(nodei_remote_read_validate(&p->read, *page, MALFORMED, &end, err));
    if (result.flags & ~NODE_RELAY_HAS_NEWEST)
        BASE_TRY(nodei_check_unmasked(p->read.session->node, p->table, &p->needs, err));

    pages->dead.tombstones += result.tombstones;
    if ((int64_t)result.newest_us > pages->omitted_us)
        pages->omitted_us = (int64_t)result.newest_us;
    *more = end.more;
    return end.more ? advance_command(p, &end, err) : BASE_OK;
}

static void close_pages(struct node_pages *pages)
{
    struct relayed_pages *p = relayed_pages_of(pages);
    struct nodei_read_group *group = &p->read.session->backend.read_group;

    if (p->sent)
        p->read.session->node->backend->abandon_relayed(p->read.session, p->sent);
    p->sent = NULL;

    nodei_remote_read_trim(&p->read, SMALL_PAGE_BYTES);
    if (!p->is_waiting)
        return;

    struct node_pages **link = &group->first, *previous = NULL;
    for (; *link != pages; link = &previous->next_in_group)
        previous = *link;
    if (!(*link = pages->next_in_group))
        group->last = previous;
    p->is_waiting = false;
}

static const struct node_pages_ops pages_ops = {request_next, take_page, close_pages,
                                                nodei_remote_read_free};

static struct node_pages *open_segment(struct node_pages *pages, const struct model_read *cmd)
{
    const struct relayed_pages *whole = relayed_pages_of(pages);
    struct relayed_pages *p = nodei_remote_read_new(whole->read.session, &pages_ops, sizeof *p);
    if (!p)
        return NULL;

    p->table = whole->table;
    p->needs = whole->needs;
    memcpy(p->head, whole->head, sizeof p->head);
    p->read.command = whole->read.command;
    p->read.command.cmd = *cmd;
    p->read.command.after_pkey = p->read.command.after_ckey = (struct base_slice){0};
    p->read.command.limits.rows_max = NODEI_SEGMENT_PAGE_ROWS;
    p->read.command.blocks = model_command_choose_blocks(&p->read.command, p->table);
    p->fetches_ahead = true;

    node_pages_begin(&p->read.pages, false);
    (void)fetch_pages(&p, 1, false, NULL);
    return &p->read.pages;
}

/* Implements node_pages_open_fn. The reader enforces the limits and the filters of `cmd`; here they
 * only determine how much is fetched. */
static int open_pages(struct node_session *session, const struct model_table *table,
                      const struct model_read *cmd, int consistency, struct node_stream *stream,
                      struct base_err *err)
{
    struct relayed_pages *p = stream->pages ? relayed_pages_of(stream->pages)
                                            : nodei_remote_read_new(session, &pages_ops, sizeof *p);
    if (!p)
        return base_err_no_memory(err, "read");
    stream->pages = &p->read.pages;

    const bool has_writes = stream->txn && stream->txn->count;
    const bool is_limited = cmd->row_limit && cmd->row_limit < PAGE_ROWS &&
                            !(cmd->filter_count && (cmd->pkey.len || cmd->no_index));
    const bool limits_partitions = !has_writes && !cmd->filter_count && cmd->partition_row_limit;
    p->table = table;
    p->needs = *cmd;
    p->head[0] = (uint8_t)consistency;
    p->head[1] = (uint8_t)session->policy.replica;
    p->read.command = (struct model_command){
        .cmd = *cmd,
        .digest = stream->raw && cmd->pkey.len,
        .limits = {.rows_max = is_limited ? cmd->row_limit : PAGE_ROWS,
                   .partition_rows_max = limits_partitions ? cmd->partition_row_limit : UINT64_MAX,
                   .bytes_max = cmd->size_bytes_max},
        .by_index = cmd->filter_count && !cmd->no_index,
        .index = cmd->filters,
        .index_count = cmd->filter_count};
    if (cmd->rank && !cmd->no_index)
        p->read.command.rank = *cmd->rank;

    /* A projected page must not be merged. node_pages_read() sets `no_index` if it will be. */
    nodei_remote_read_project(&p->read, table,
                              !cmd->times && !(has_writes && cmd->no_index) &&
                                  (cmd->omits_values || !stream->raw));

    base_buf_reset(&p->read.responses[0]);
    p->read.pages.cmd = nodei_read_is_unlimited(cmd) ? &p->read.command.cmd : NULL;
    p->read.pages.open_segment = open_segment;
    p->read.pages.segments_max = 6; /* each needs a connection */
    p->fetches_ahead = false;
    p->is_waiting = true;
    nodei_group_add(&session->backend.read_group, &p->read.pages);
    node_pages_begin(&p->read.pages, cmd->reversed);
    return BASE_OK;
}

int node_relay_read(struct node_session *session, const struct model_table *table,
                    struct model_read *cmd, int consistency, struct node_stream *stream,
                    struct base_err *err)
{
    return node_pages_read(session, table, cmd, consistency, stream, open_pages, err);
}

/* Writes. */

/* Sends a request that concerns the partition `pkey` of the table `table_id`, and perhaps
 * others. */
static int relay_for_partition(struct node_session *session, struct base_uuid table_id,
                               struct base_slice pkey, struct node_relay_call *call,
                               struct base_err *err)
{
    fetch_all_waiting(session);

    struct model_schema *schema = node_schema(session->node);
    const struct model_table *table = model_schema_table_by_id(schema, table_id);
    if (table) {
        call->keyspace = table->keyspace;
        call->pkey = pkey;
    }

    const int rc = session->node->backend->relay(session, call, err);
    model_schema_release(schema);
    return rc;
}

int node_relay_write(struct node_session *session, const struct node_write_request *write,
                     struct base_err *err)
{
    const struct model_write *spec = write->spec;
    uint8_t head[2 + BASE_VARINT_LEN_MAX] = {
        (uint8_t)spec->consistency,
        (uint8_t)((spec->logged ? NODE_RELAY_LOGGED : 0) |
                  (spec->local_serial ? NODE_RELAY_LOCAL_SERIAL : 0) |
                  (spec->reports_busy ? NODE_RELAY_REPORTS_BUSY : 0) |
                  (spec->is_synced || session->policy.is_synced ? NODE_RELAY_SYNCED : 0))};
    const struct base_slice parts[] = {
        {head, (size_t)(base_put_varint(head + 2, spec->condition.len) - head)},
        spec->condition,
        spec->mutations};

    /* The node adds up counters even in a copy, and dates a transactional write again. */
    const bool is_once = spec->condition.len ||
                         (write->table ? model_table_has_counters(write->table) ||
                                             write->table->options.transactional
                                       : session->txn.counts || session->txn.tally.transactional);
    struct base_buf response;
    struct node_relay_call call = {.kind = NODE_RELAY_WRITE,
                                   .parts = parts,
                                   .part_count = BASE_COUNT(parts),
                                   .consistency = spec->consistency,
                                   .effect = is_once ? NODE_RELAY_ONCE : NODE_RELAY_IDEMPOTENT,
                                   .response = &response};
    struct base_reader in = base_reader(spec->mutations);
    struct model_mutation first;
    if (!model_mutation_decode(&in, &first))
        return BASE_OK;

    base_buf_init(&response, SIZE_MAX / 2);
    int rc = relay_for_partition(session, first.table_id, first.pkey, &call, err);
    if (rc == BASE_E_CONDITION && write->current &&
        base_buf_put_slice(write->current, base_buf_view(&response)) != BASE_OK)
        rc = base_err_no_memory(err, "nothing was written: the current values of the condition");

    base_buf_fini(&response);
    return rc;
}

/* Implements nodei_txn_send_fn. A hold exists only on the node that has granted it. */
static int send_transaction(struct node_session *session, const struct nodei_txn_request *request,
                            struct base_buf *response, struct base_slice *body,
                            struct base_err *err)
{
    const struct model_transaction *t = request->spec;
    const struct model_transaction_partition first =
        t && t->partition_count ? *t->partitions : (struct model_transaction_partition){0};
    struct node_relay_call call = {
        .kind = NODE_RELAY_TRANSACT,
        .parts = request->parts,
        .part_count = BASE_COUNT(request->parts),
        .consistency = t && t->local_serial ? BASE_CL_LOCAL_SERIAL : BASE_CL_SERIAL,
        .effect = request->has_mutations ? NODE_RELAY_ONCE : NODE_RELAY_HARMLESS,
        .wait_ns = t ? t->wait_ns : 0,
        .coordinator = request->hold ? session->backend.holding_coordinator : 0,
        .response = response};
    const uint64_t began_ns = base_clock_mono(session->node->clock).ns;

    /* The node would close the connection on a larger frame, and leave the outcome unknown. */
    size_t len = FRAME_HEAD_LEN_MAX;
    for (size_t i = 0; i < call.part_count; i++)
        len += call.parts[i].len;
    if (session->checks.cluster_size_max && len > session->checks.cluster_size_max)
        return nodei_report_cluster_size_exceeded(session->checks.cluster_size_max, err);

    /* BUSY means that nothing was proposed, so a longer wait can continue with another request. */
    int rc;
    do
        rc = relay_for_partition(session, first.table_id, first.pkey, &call, err);
    while (rc == BASE_E_BUSY && call.wait_ns > NODE_RELAY_WAIT_NS_MAX &&
           base_clock_mono(session->node->clock).ns - began_ns < call.wait_ns);

    session->backend.holding_coordinator = call.coordinator;
    *body = base_buf_view(response);
    return rc;
}

int node_relay_transact(struct node_session *session, struct model_transaction *spec,
                        struct base_err *err)
{
    return nodei_transact_remotely(session, spec, send_transaction, err);
}

int node_relay_check_available(struct node_session *session, const struct model_table *table,
                               struct base_slice pkey, int consistency,
                               struct node_availability *out, struct base_err *err)
{
    uint8_t head[2] = {(uint8_t)consistency, out->all_partitions}, token[8];
    const struct base_slice parts[] = {
        {head, sizeof head}, {table->id.bytes, sizeof table->id.bytes}, {token, sizeof token}};
    struct base_buf response;
    struct node_relay_call call = {.kind = NODE_RELAY_AVAILABLE,
                                   .parts = parts,
                                   .part_count = BASE_COUNT(parts),
                                   .keyspace = table->keyspace,
                                   .pkey = pkey,
                                   .consistency = consistency,
                                   .response = &response};

    base_put_le64(token, (uint64_t)model_token_get(pkey.data));
    base_buf_init(&response, SIZE_MAX / 2);
    int rc = session->node->backend->relay(session, &call, err);

    struct base_reader in = base_reader(base_buf_view(&response));
    if (rc == BASE_OK &&
        !(base_get_u8(&in, &head[1]) && base_get_u64le(&in, &out->cluster_size_max)))
        rc = report_malformed(err);
    out->all_partitions = rc == BASE_OK && head[1];

    base_buf_fini(&response);
    return rc;
}

/* Leaders. */

int node_relay_call_leader(struct node_session *session, const struct node_leader_call *call,
                           struct base_err *err)
{
    uint8_t head[sizeof call->head->id + 1 + sizeof(uint64_t)];
    memcpy(head, &call->head->id, sizeof call->head->id);
    head[sizeof call->head->id] = (uint8_t)(session->policy.replica - 1);

    /* The node must give up on a silent leader first, or the client would blame the node. */
    base_put_le64(head + sizeof call->head->id + 1, session->policy.timeout_ms * UINT64_C(750000));

    const struct base_slice parts[] = {{head, sizeof head}, call->request};
    struct node_relay_call relayed = {.kind = NODE_RELAY_LEADER,
                                      .epoch = call->epoch,
                                      .parts = parts,
                                      .part_count = BASE_COUNT(parts),
                                      .keyspace = call->head->keyspace,
                                      .pkey = call->pkey,
                                      .consistency = BASE_CL_QUORUM,
                                      .effect = NODE_RELAY_IDEMPOTENT,
                                      .response = call->reply};
    return session->node->backend->relay(session, &relayed, err);
}
