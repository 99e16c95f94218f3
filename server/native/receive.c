/* Input of a native protocol connection. Reads bytes, decodes messages and dispatches them.
 *
 * Invariants:
 *  1. An idle connection has no buffers. Input goes through the listener's shared receive buffer,
 *     and only the unconsumed rest is copied.
 *  2. One loop iteration reads at most RECEIVE_SIZE bytes from a connection. Overload control
 *     limits the time of the messages that it queues (queue.c). After any other message, the
 *     connection yields if the iteration has already taken ITERATION_NS.
 *  3. A message is processed only if there is capacity for it, and capacity for a long one is
 *     reserved before its bytes are collected (limits.c). Otherwise the message stays buffered and
 *     the socket is not read. A reservation is never enlarged: a message that turns out to need
 *     more gives it up and competes again.
 *  4. Until the client has logged in, messages are limited to UNAUTHENTICATED_MESSAGE_MAX. Input
 *     from that phase is wiped from every buffer in which it was received, decoded or stored. */
#include "replication/replication.h"
#include "server/native/native_private.h"

#define POLL_NS UINT64_C(500000)
#define ITERATION_NS UINT64_C(2000000)

enum {
    RECEIVE_SIZE = 64 << 10,
    OUT_HIGH = 1 << 20, /* Reading pauses at OUT_HIGH unwritten bytes and resumes below OUT_LOW. */
    OUT_LOW = 256 << 10,
    SPARE_BUFFER_MAX = 256 << 10,
    UNAUTHENTICATED_MESSAGE_MAX = 128 << 10,
};

void serveri_conn_update_message_limit(struct serveri_native_conn *conn)
{
    const struct serveri_native *native = conn->native;
    size_t most = native->node->settings.native_frame_size_max,
           capacity = native->limits.share[SERVERI_POOL_REQUESTS] - SERVERI_REQUEST_OVERHEAD;
    if (conn->sends_relayed && most < SERVERI_RELAYED_SIZE_MAX)
        most = SERVERI_RELAYED_SIZE_MAX;
    if (most > capacity)
        most = capacity;
    if (conn->stage != SERVERI_NATIVE_READY && most > UNAUTHENTICATED_MESSAGE_MAX)
        most = UNAUTHENTICATED_MESSAGE_MAX;
    conn->in.frame_size_max = (uint32_t)most;
}

/* Takes the protocol version from `m`. This happens for every message until the response to
 * STARTUP, because a client may send OPTIONS in one version and STARTUP in another. If the version
 * is unsupported, sends an error, ends the connection and returns false. */
static bool negotiate_version(struct serveri_native_conn *conn, const struct cql_message *m)
{
    bool known = m->version >= CQL_WIRE_VERSION_MIN && m->version <= CQL_WIRE_VERSION_MAX;

    /* A client of version 1 or 2 gets the error in its own version. */
    conn->out.version =
        m->version && m->version <= CQL_WIRE_VERSION_MAX ? m->version : CQL_WIRE_VERSION_MAX;
    if (known) {
        conn->version = m->version;
        return true;
    }

    if (m->version == CQL_WIRE_VERSION_MAX + 1 && !(m->flags & CQL_FLAG_USE_BETA))
        serveri_conn_respond_errorf(
            conn, m->stream, CQL_ERROR_PROTOCOL,
            "Beta version of the protocol used (%u/v%u-beta), but USE_BETA flag is unset",
            m->version, m->version);
    else
        serveri_conn_respond_errorf(
            conn, m->stream, CQL_ERROR_PROTOCOL,
            "Invalid or unsupported protocol version (%u); supported versions "
            "are (3/v3, 4/v4, 5/v5)",
            m->version);

    serveri_conn_close_after_flush(conn);
    return false;
}

/* Passes one decoded message to its handler. Returns true if the connection must then yield
 * (invariant 2). */
static bool dispatch_message(struct serveri_native_conn *conn, struct cql_message *m)
{
    struct serveri_native *native = conn->native;
    if (!conn->in.version && !negotiate_version(conn, m))
        return false;

    conn->requests_total++;
    if (!serveri_startup_handle(conn, m)) {
        if (serveri_queue_submit(conn, m))
            return false;
        serveri_request_handle(conn, m, conn->client.keyspace, &(struct repl_permit){0});
    }
    return base_clock_mono(native->node->clock).ns > net_loop_now(native->loop).ns + ITERATION_NS;
}

/* Responds to a framing error and ends the connection, whose input cannot be decoded any
 * further. */
static void reject_malformed(struct serveri_native_conn *conn, const struct cql_message *m,
                             const struct base_err *err)
{
    bool is_supported = m->version >= CQL_WIRE_VERSION_MIN && m->version <= CQL_WIRE_VERSION_MAX;
    if (!conn->in.version && m->version && !is_supported) {
        (void)negotiate_version(conn, m);
        return;
    }
    if (!conn->in.version)
        conn->out.version = is_supported ? m->version : CQL_WIRE_VERSION_MAX;
    serveri_conn_respond_errorf(conn, m->stream, CQL_ERROR_PROTOCOL, "%s", base_err_text(err));
    serveri_conn_close_after_flush(conn);
}

void serveri_conn_refuse_overloaded(struct serveri_native_conn *conn, int16_t stream)
{
    const struct serveri_native *native = conn->native;
    const size_t *all = native->limits.use.held, *own = conn->address->use.held;
    conn->native->stats.overloaded++;
    serveri_conn_respond_errorf(conn, stream, CQL_ERROR_OVERLOADED,
                                "Server is in overloaded state: %zu bytes of requests and %zu of "
                                "responses are in flight, %zu and %zu for this address",
                                all[SERVERI_POOL_REQUESTS], all[SERVERI_POOL_RESPONSES],
                                own[SERVERI_POOL_REQUESTS], own[SERVERI_POOL_RESPONSES]);
}

/* Rejects an oversized message, which the decoder then skips. If the handshake is not complete, the
 * connection is ended instead. */
static void reject_too_big(struct serveri_native_conn *conn, const struct cql_message *m,
                           const struct base_err *err)
{
    struct serveri_native *native = conn->native;
    if (conn->stage != SERVERI_NATIVE_READY) {
        reject_malformed(conn, m, err);
    } else if (conn->in.frame_size_max == native->node->settings.native_frame_size_max) {
        serveri_conn_respond_errorf(conn, m->stream, CQL_ERROR_INVALID, "%s", base_err_text(err));
    } else {
        native->stats.overloaded++;
        serveri_conn_respond_errorf(
            conn, m->stream, CQL_ERROR_OVERLOADED,
            "Server is in overloaded state: a message of this size is never "
            "accepted (%s); raise native_transport_max_request_data_in_flight or memory_limit",
            base_err_text(err));
    }
}

/* Admission. */

/* Returns the bytes to charge for the next message in `rest`. If its length is not known yet, the
 * bytes received so far stand in for it. */
static size_t bytes_needed(const struct serveri_native_conn *conn, struct base_slice rest)
{
    size_t incoming = cql_wire_next_message_size(&conn->in, rest);
    if (conn->reserved >= incoming + SERVERI_REQUEST_OVERHEAD)
        return conn->reserved; /* `rest` may also hold the start of the following message */
    return (incoming > rest.len ? incoming : rest.len) + SERVERI_REQUEST_OVERHEAD;
}

enum serveri_capacity serveri_conn_check_capacity(const struct serveri_native_conn *conn,
                                                  size_t need)
{
    if (conn->reserved > 0 && need <= conn->reserved)
        return SERVERI_CAPACITY_OK;

    const size_t unwritten_bytes = conn->out.bytes.len - conn->sent;
    bool waited = conn->waits || conn->is_paused;
    if (unwritten_bytes >= (waited ? OUT_LOW : OUT_HIGH))
        return SERVERI_CAPACITY_CONN_FULL;
    return serveri_limits_check(conn, need);
}

bool serveri_conn_is_output_blocked(const struct serveri_native_conn *conn)
{
    const size_t unwritten_bytes = conn->out.bytes.len - conn->sent;
    return unwritten_bytes >= OUT_HIGH || (unwritten_bytes && !serveri_limits_can_respond(conn, 1));
}

/* Notes the age of the socket's input when waiting messages have used up the memory. At full speed
 * that happens long before they have waited for a second, so their own age would show no overload.
 * A client that does not read its responses causes its own delay, which does not count. */
static void date_backlog(struct serveri_native_conn *conn)
{
    if (serveri_conn_is_output_blocked(conn)) {
        conn->backlog_ns = conn->backlog_bytes = 0;
    } else if (!conn->backlog_ns && !TAILQ_EMPTY(&conn->queued)) {
        conn->backlog_ns = net_loop_now(conn->native->loop).ns;
        conn->backlog_bytes = net_stream_count_arrived(&conn->stream);
    }
}

/* Accounts for `len` bytes that have been read. TLS makes them fewer than those that had arrived,
 * so an empty socket also ends the backlog. */
static void consume_backlog(struct serveri_native_conn *conn, size_t len)
{
    if (len > conn->backlog_bytes)
        conn->backlog_ns = conn->backlog_bytes = 0;
    else
        conn->backlog_bytes =
            net_stream_count_arrived(&conn->stream) ? conn->backlog_bytes - len : 0;
}

/* Returns true if the connection cannot continue, not even by rejecting its next message. That is
 * impossible for a message of which the decoder has already accepted a segment. */
static bool must_wait(const struct serveri_native_conn *conn, enum serveri_capacity capacity)
{
    const bool may_reject = conn->throws_on_overload && (!conn->in.partial || conn->in.discard);
    return capacity == SERVERI_CAPACITY_CONN_FULL ||
           (capacity == SERVERI_CAPACITY_SHARED_FULL && !may_reject);
}

/* Pauses the connection until there is capacity for `need` bytes. */
static void wait_for_capacity(struct serveri_native_conn *conn, enum serveri_capacity capacity,
                              size_t need)
{
    BASE_ASSERT(capacity != SERVERI_CAPACITY_OK && !conn->waits);
    conn->need = need;
    conn->has_turn = false;
    conn->native->stats.paused++;
    date_backlog(conn);
    if (capacity == SERVERI_CAPACITY_CONN_FULL)
        conn->is_paused = true;
    else
        serveri_limits_enqueue(conn);
}

/* Returns true if `unread` or the decoder's buffer may hold complete messages. */
static bool has_buffered_input(const struct serveri_native_conn *conn)
{
    return conn->unread.len > 0 ||
           (!conn->in.partial && conn->in.assembly_at < conn->in.assembly.len);
}

/* Pauses the connection until the next loop iteration (invariant 2). */
static void yield_to_others(struct serveri_native_conn *conn)
{
    conn->need = 0;
    serveri_limits_defer(conn);
    serveri_limits_resume_soon(conn->native);
}

/* Pauses the connection for a moment, after which it checks again what it was waiting for. */
static void poll_later(struct serveri_native_conn *conn)
{
    struct serveri_native *native = conn->native;
    conn->need = 0;
    serveri_limits_defer(conn);
    if (!native->resume_timer.armed)
        net_loop_arm(native->loop, &native->resume_timer, POLL_NS);
}

/* Returns true, and makes the connection wait, if this node must first confirm that it has not
 * missed a schema change (docs/design/membership.md#schema-leases). */
static bool wait_for_schema(struct serveri_native_conn *conn)
{
    struct serveri_native *native = conn->native;
    struct node_cluster *cluster = native->node->cluster;
    struct repl_schema_check check = {.since_ns = net_loop_now(native->loop).ns};
    if (BASE_LIKELY(check.since_ns < atomic_load(&cluster->schema_recheck_ns)) ||
        conn->stage != SERVERI_NATIVE_READY)
        return false;
    repl_check_schema(cluster->repl, &check);
    if (!check.pending) {
        atomic_store(&cluster->schema_recheck_ns, check.recheck_ns);
        return false;
    }
    poll_later(conn);
    return true;
}

static void resume_after_role(struct auth_role_wait *wait)
{
    struct serveri_native_conn *conn = BASE_CONTAINER(wait, struct serveri_native_conn, role_wait);
    if (!conn->is_closed)
        serveri_limits_recheck(conn);
    serveri_conn_release(conn);
}

/* Returns true, and makes the connection wait, if the cached rights of its role must be refreshed
 * first. They have to be current as of the last read from the socket, by which time all pending
 * messages had arrived. */
static bool wait_for_role(struct serveri_native_conn *conn)
{
    if (BASE_LIKELY(auth_principal_is_current(conn->client.principal, conn->read_ns)))
        return false;
    conn->need = 0;
    conn->is_paused = true;
    if (!conn->role_wait.is_waiting) {
        conn->refs++;
        conn->role_wait.done = resume_after_role;
        auth_principal_await(conn->client.principal, conn->read_ns, &conn->role_wait);
    }
    return true;
}

static void release_reservation(struct serveri_native_conn *conn)
{
    if (conn->reserved == 0)
        return;
    conn->reserved = 0;
    serveri_limits_count_admitted(conn, -1);
}

/* Reserves `need` bytes for a partly received message, or pauses the connection. */
static void reserve_capacity(struct serveri_native_conn *conn, size_t need)
{
    if (conn->reserved >= need)
        return;

    release_reservation(conn);
    enum serveri_capacity capacity = serveri_conn_check_capacity(conn, need);
    if (capacity != SERVERI_CAPACITY_OK) {
        wait_for_capacity(conn, capacity, need);
        return;
    }

    serveri_limits_count_admitted(conn, 1);
    conn->reserved = need;
}

/* Charges the buffered input or the reservation, whichever is larger, to the request pool. */
static void charge_input(struct serveri_native_conn *conn)
{
    size_t held = conn->unread.len + conn->in.assembly.len;
    serveri_limits_charge(conn, SERVERI_POOL_REQUESTS, &conn->input_charged_bytes,
                          held > conn->reserved ? held : conn->reserved);
}

/* Dispatches the complete messages in `bytes` while there is capacity. Returns the number of bytes
 * consumed. */
static size_t dispatch_messages(struct serveri_native_conn *conn, struct base_slice bytes)
{
    size_t at = 0;
    bool must_yield = false;
    while (!conn->is_closed && !conn->closing) {
        struct cql_message m;
        struct base_err err;
        base_err_clear(&err);
        size_t used, wanted;

        struct base_slice rest = base_slice(bytes.data + at, bytes.len - at);
        bool pending = rest.len > 0 || conn->in.assembly_at < conn->in.assembly.len;
        size_t need = bytes_needed(conn, rest);

        /* Stop before the next message if the connection has to wait or to yield. */
        if (need > conn->reserved)
            release_reservation(conn);
        enum serveri_capacity capacity =
            pending ? serveri_conn_check_capacity(conn, need) : SERVERI_CAPACITY_OK;
        if (must_wait(conn, capacity)) {
            wait_for_capacity(conn, capacity, need);
            break;
        }
        if (pending && must_yield) {
            yield_to_others(conn);
            break;
        }
        if (pending && conn->reserved && serveri_limits_is_overcommitted(conn)) {
            poll_later(conn);
            break;
        }
        if (pending && (wait_for_schema(conn) || wait_for_role(conn)))
            break;

        /* Under overload, reject anything longer than a heartbeat. */
        bool refuses = capacity == SERVERI_CAPACITY_SHARED_FULL;
        if (refuses)
            conn->in.frame_size_max = 1;

        enum cql_wire_step step = cql_wire_next(&conn->in, rest, &used, &wanted, &m, &err);
        serveri_conn_update_message_limit(conn);
        at += used;
        if (step == CQL_WIRE_MORE) {
            rest = base_slice(bytes.data + at, bytes.len - at);
            if (cql_wire_next_message_size(&conn->in, rest) > rest.len)
                reserve_capacity(conn, bytes_needed(conn, rest));
            if (wanted > 0 || conn->waits || conn->is_paused)
                break;
            continue; /* the decoder has stopped only to report the message's size */
        }

        conn->partial_since_ns = 0;
        serveri_conn_record_transfer(conn, SERVERI_POOL_REQUESTS, SIZE_MAX);

        if (step == CQL_WIRE_MESSAGE)
            must_yield = dispatch_message(conn, &m);
        else if (step == CQL_WIRE_TOO_BIG && refuses)
            serveri_conn_refuse_overloaded(conn, m.stream);
        else if (step == CQL_WIRE_TOO_BIG)
            reject_too_big(conn, &m, &err);
        else
            reject_malformed(conn, &m, &err);

        if (!conn->is_closed)
            release_reservation(conn);
    }
    return at;
}

/* Lends the listener's spare decoder buffers to the connection for one read if `lend` is true, and
 * takes them back otherwise. */
static void swap_decoder_buffers(struct serveri_native_conn *conn, bool lend)
{
    struct serveri_native *native = conn->native;
    struct base_buf *own[2] = {&conn->in.assembly, &conn->in.plain},
                    *lent[2] = {&native->spare_assembly, &native->spare_plain};

    for (int i = 0; i < 2; i++) {
        struct base_buf *from = lend ? lent[i] : own[i], *to = lend ? own[i] : lent[i];
        bool used =
            !lend && i == 0 && (conn->in.partial || conn->in.assembly_at < conn->in.assembly.len);
        if (used || !from->data || to->data || from->cap > SPARE_BUFFER_MAX)
            continue;

        size_t from_max = from->len_max, to_max = to->len_max;
        *to = *from;
        to->len = 0;
        to->len_max = to_max;
        base_buf_init(from, from_max);
    }

    if (lend)
        return;
    if (!conn->in.assembly.data) /* the buffer was returned */
        conn->in.assembly_at = 0;
    cql_wire_in_release(&conn->in);
}

/* Wipes the consumed part of `bytes` and its decoded copies, which may contain credentials. */
static void wipe_consumed(struct serveri_native_conn *conn, struct base_slice bytes, size_t used)
{
    const struct cql_wire_in *in = &conn->in;
    if (used)
        explicit_bzero((void *)(uintptr_t)bytes.data, used);
    if (conn->is_closed) /* closing wiped the other buffers */
        return;
    if (in->plain.data)
        explicit_bzero(in->plain.data, in->plain.cap);
    if (in->assembly.data && !in->partial)
        explicit_bzero(in->assembly.data,
                       in->assembly_at < in->assembly.len ? in->assembly_at : in->assembly.cap);
}

/* Preallocates the assembly buffer of an unauthenticated client, because growing it later would
 * leave copies of credentials behind. Returns false if out of memory. */
static bool preallocate_assembly(struct serveri_native_conn *conn)
{
    return !conn->in.segments || conn->in.assembly.len > 0 ||
           base_buf_reserve(&conn->in.assembly, 2 * UNAUTHENTICATED_MESSAGE_MAX) == BASE_OK;
}

/* Saves the unconsumed rest of `bytes` in `unread`. `bytes` lies in `unread` if `in_unread` is set,
 * and otherwise in the receive buffer. Returns false if out of memory. */
static bool save_unconsumed(struct serveri_native_conn *conn, struct base_slice bytes, size_t used,
                            bool in_unread)
{
    struct base_buf *unread = &conn->unread;
    struct base_slice rest = base_slice(bytes.data + used, bytes.len - used);

    if (rest.len == 0 || conn->closing) {
        base_buf_fini(unread);
        return true;
    }

    size_t expected = conn->in.segments ? 0 : cql_wire_next_message_size(&conn->in, rest);
    if (conn->stage != SERVERI_NATIVE_READY)
        expected = UNAUTHENTICATED_MESSAGE_MAX + RECEIVE_SIZE;
    else if (expected > conn->reserved)
        expected = 0; /* it has no reservation */

    if (!in_unread) {
        base_buf_reset(unread);
        if (expected > rest.len && base_buf_reserve(unread, expected) != BASE_OK)
            return false;
        return base_buf_put_slice(unread, rest) == BASE_OK;
    }

    memmove(unread->data, rest.data, rest.len);
    unread->len = rest.len;
    if (conn->stage != SERVERI_NATIVE_READY)
        explicit_bzero(unread->data + rest.len, used);
    return expected <= rest.len || base_buf_reserve(unread, expected - rest.len) == BASE_OK;
}

/* Processes as much of `bytes` as can be admitted and saves the rest. `bytes` lies in `unread` if
 * `in_unread` is set, and otherwise in the receive buffer. */
static void process_input(struct serveri_native_conn *conn, struct base_slice bytes, bool in_unread)
{
    bool may_hold_credentials = conn->stage != SERVERI_NATIVE_READY;

    swap_decoder_buffers(conn, true);
    bool ok = !may_hold_credentials || preallocate_assembly(conn);
    size_t used = ok ? dispatch_messages(conn, bytes) : 0;
    if (may_hold_credentials && !(conn->is_closed && in_unread))
        wipe_consumed(conn, bytes, used);

    if (conn->is_closed)
        return;

    swap_decoder_buffers(conn, false);
    ok = ok && save_unconsumed(conn, bytes, used, in_unread);
    if (may_hold_credentials && !in_unread && bytes.len)
        explicit_bzero(conn->native->receive.data, bytes.len);
    if (!ok) {
        serveri_conn_close(conn);
        return;
    }

    bool waits = conn->waits || conn->is_paused,
         partial = conn->unread.len > 0 || conn->in.partial || conn->in.discard;
    if (!partial || waits)
        conn->partial_since_ns = 0;
    else if (!conn->partial_since_ns)
        conn->partial_since_ns = net_loop_now(conn->native->loop).ns;
    if (!partial)
        release_reservation(conn);

    conn->has_turn &= conn->is_deferred;
    charge_input(conn);
    serveri_conn_update_events(conn);
}

/* Reads once from the socket and processes the input, or pauses the connection if there is no
 * capacity. */
static void receive(struct serveri_native_conn *conn)
{
    struct serveri_native *native = conn->native;
    size_t read_size = conn->reserved || serveri_limits_is_exempt(conn)
                           ? 0
                           : RECEIVE_SIZE + SERVERI_REQUEST_OVERHEAD;

    enum serveri_capacity capacity = serveri_conn_check_capacity(conn, read_size);
    if (must_wait(conn, capacity)) {
        wait_for_capacity(conn, capacity, RECEIVE_SIZE + SERVERI_REQUEST_OVERHEAD);
        serveri_conn_update_events(conn);
        return;
    }

    ssize_t n = net_stream_read(&conn->stream, native->receive.data, native->receive.cap);
    if (n <= 0) {
        if (n < 0)
            serveri_conn_close(conn);
        return;
    }

    conn->read_ns = net_loop_now(native->loop).ns;
    consume_backlog(conn, (size_t)n);
    struct base_slice bytes = base_slice(native->receive.data, (size_t)n);
    bool in_unread = conn->unread.len > 0;
    serveri_conn_record_transfer(conn, SERVERI_POOL_REQUESTS,
                                 in_unread || conn->in.partial ? bytes.len : SIZE_MAX);

    if (in_unread) {
        int rc = base_buf_put_slice(&conn->unread, bytes);
        if (conn->stage != SERVERI_NATIVE_READY)
            explicit_bzero(native->receive.data, (size_t)n);
        if (rc != BASE_OK) {
            serveri_conn_close(conn);
            return;
        }
        bytes = base_buf_view(&conn->unread);
    }

    process_input(conn, bytes, in_unread);
}

void serveri_conn_resume(struct serveri_native_conn *conn)
{
    BASE_ASSERT(!conn->is_closed && !conn->waits && !conn->is_paused);
    conn->refs++;
    conn->need = 0;
    if (conn->closing || !has_buffered_input(conn))
        serveri_conn_update_events(conn);
    else
        process_input(conn, base_buf_view(&conn->unread), true);
    serveri_conn_release(conn);
}

void serveri_conn_handle_io(struct net_stream *stream, int events)
{
    struct serveri_native_conn *conn = BASE_CONTAINER(stream, struct serveri_native_conn, stream);
    conn->refs++;
    if (events & NET_WRITABLE)
        serveri_conn_flush(conn);
    if (!conn->is_closed && !conn->closing && !conn->waits && !conn->is_paused &&
        (events & NET_READABLE))
        receive(conn);
    serveri_conn_release(conn);
}
