/* Lifetime and output of a native protocol connection. Responses are buffered during a loop
 * iteration and written at its end.
 *
 * Invariants:
 *  1. An output buffer is borrowed from the listener's pool only while it has content.
 *  2. One loop iteration writes at most about WRITE_SIZE bytes of a connection's responses.
 *  3. A client that does not read its responses is not read from (receive.c). It is disconnected if
 *     the pending output is not written by its deadline, even if a little of it keeps being read.
 *  4. Events are unsolicited, so a connection is ended once EVENT_BYTES_MAX bytes of them are
 *     unwritten. The driver then reconnects and refreshes its metadata. No event is dropped
 *     silently.
 *  5. A connection's memory remains valid until its last request has ended (`refs`), even after the
 *     socket is closed. */
#include "base/c_locale.h"
#include "node/relay/relay.h"
#include "server/native/native_private.h"

#include <stdio.h>

enum {
    POOLED_BUFFER_MAX = 64 << 10,
    COMPACT_THRESHOLD = 1 << 20,
    WRITE_SIZE = 1 << 20,
    EVENT_BYTES_MAX = 1 << 20
};
#define OUT_LEN_MAX (1u << 30)

/* Lifetime. */

static bool can_accept(const struct serveri_native *native,
                       const struct serveri_native_address *address)
{
    const struct node_settings *s = &native->node->settings;
    if (s->native_connections_max && native->conn_count >= s->native_connections_max)
        return false;
    return !s->native_connections_per_address_max ||
           address->connections < s->native_connections_per_address_max;
}

static struct serveri_native_conn *new_conn(struct serveri_native *native,
                                            const struct net_stream_peer *peer)
{
    struct serveri_native_address *address =
        native->closed ? NULL : serveri_limits_acquire_address(&native->limits, peer->address);
    if (!address)
        return NULL;
    struct serveri_native_conn *conn = can_accept(native, address) ? calloc(1, sizeof *conn) : NULL;
    if (conn)
        conn->address = address;
    else
        serveri_limits_release_address(&native->limits, address);
    return conn;
}

struct net_stream *serveri_conn_accept(void *ctx, const struct net_stream_peer *peer)
{
    struct serveri_native *native = ctx;
    const uint64_t count_max = native->node->settings.native_connections_max;
    struct net_pending *victim =
        net_pending_choose_victim(&native->pending, count_max && native->conn_count >= count_max);
    if (victim) {
        native->stats.connections_refused++;
        serveri_conn_close(BASE_CONTAINER(victim, struct serveri_native_conn, pending));
    }

    struct serveri_native_conn *conn = new_conn(native, peer);
    if (!conn) {
        native->stats.connections_refused++;
        return NULL;
    }

    size_t frame_max = native->node->settings.native_frame_size_max;
    conn->native = native;
    conn->refs = 1;
    conn->stream.ready = serveri_conn_handle_io;
    conn->port = peer->port;
    conn->opened_ns = net_loop_now(native->loop).ns;
    TAILQ_INIT(&conn->queued);
    TAILQ_INIT(&conn->held);

    node_client_init_on_loop(&conn->client, native->node);
    conn->reader.may_read = serveri_conn_may_read;
    conn->client.reader = &conn->reader;
    snprintf(conn->client.address, sizeof conn->client.address, "%s", peer->address);

    cql_wire_in_init(&conn->in, false, (uint32_t)frame_max);
    conn->in.skip_oversized = conn->in.stops_at_size = true;
    serveri_conn_update_message_limit(conn);
    cql_wire_out_init(&conn->out, false, OUT_LEN_MAX);
    base_buf_init(&conn->unread, frame_max + SERVERI_RELAYED_SIZE_MAX + SERVERI_UNREAD_SLACK);
    LIST_INSERT_HEAD(&native->conns, conn, link);
    net_pending_put(&native->pending, &conn->pending, peer->address, conn->stage);
    native->conn_count++;
    conn->address->connections++;
    native->stats.connections_total++;

    if (!native->sweep.armed)
        net_loop_arm(native->loop, &native->sweep, 1);
    return &conn->stream;
}

void serveri_conn_release(struct serveri_native_conn *conn)
{
    struct serveri_native *native = conn->native;
    BASE_ASSERT(conn->refs > 0);
    if (--conn->refs > 0)
        return;
    BASE_ASSERT(conn->is_closed && LIST_EMPTY(&conn->requests) && !conn->login);
    BASE_ASSERT(conn->use.admitted == 0);
    serveri_limits_release_address(&native->limits, conn->address);
    auth_principal_release(conn->client.principal);
    free(conn->known_prepared.keys);
    free(conn->driver_name);
    free(conn->driver_version);
    free(conn);
    native->closed_conn_count--;
    serveri_native_free_if_done(native);
}

/* Charges the output to the response pool, including written bytes that are still buffered. */
static void charge_output(struct serveri_native_conn *conn)
{
    const struct cql_wire_out *out = &conn->out;
    serveri_limits_charge(conn, SERVERI_POOL_RESPONSES, &conn->output_charged_bytes,
                          out->bytes.len + out->scratch.len + out->spill.len);
}

/* Zeroes the connection's input buffers. */
static void wipe_input(struct serveri_native_conn *conn)
{
    const struct base_buf *bufs[] = {&conn->unread, &conn->in.assembly, &conn->in.plain};
    for (size_t i = 0; i < BASE_COUNT(bufs); i++)
        if (bufs[i]->data)
            explicit_bzero(bufs[i]->data, bufs[i]->cap);
}

void serveri_conn_close(struct serveri_native_conn *conn)
{
    struct serveri_native *native = conn->native;

    if (conn->is_closed)
        return;

    serveri_limits_dequeue(conn);
    conn->is_closed = true;
    net_stream_close(&conn->stream);
    if (conn->is_dirty)
        TAILQ_REMOVE(&native->dirty, conn, dirty_link);
    conn->is_dirty = false;

    LIST_REMOVE(conn, link);
    net_pending_remove(&native->pending, &conn->pending);
    native->conn_count--;
    conn->address->connections--;
    native->closed_conn_count++;

    serveri_limits_charge(conn, SERVERI_POOL_RESPONSES, &conn->output_charged_bytes, 0);
    serveri_limits_charge(conn, SERVERI_POOL_REQUESTS, &conn->input_charged_bytes, 0);
    if (conn->reserved)
        serveri_limits_count_admitted(conn, -1);
    conn->reserved = 0;

    if (conn->stage != SERVERI_NATIVE_READY) /* the input may contain credentials */
        wipe_input(conn);
    cql_wire_in_fini(&conn->in);
    cql_wire_out_fini(&conn->out);
    base_buf_fini(&conn->unread);

    if (conn->login)
        conn->login->is_abandoned = true;
    node_relay_on_disconnect(native->node, (uintptr_t)conn);
    serveri_queue_abandon(conn);
    serveri_requests_abandon(conn);
    serveri_conn_release(conn);
}

/* Responses. */

void serveri_conn_schedule_flush(struct serveri_native_conn *conn)
{
    struct serveri_native *native = conn->native;
    if (conn->is_closed)
        return;
    charge_output(conn);
    if (conn->is_dirty)
        return;
    conn->is_dirty = true;
    TAILQ_INSERT_TAIL(&native->dirty, conn, dirty_link);
    net_loop_schedule_hook(native->loop, &native->flush);
}

void serveri_conn_close_after_flush(struct serveri_native_conn *conn)
{
    conn->closing = true;
    serveri_conn_schedule_flush(conn);
}

void serveri_conn_ensure_output_buffer(struct serveri_native_conn *conn)
{
    struct serveri_native *native = conn->native;
    if (conn->out.bytes.data || native->spare_out_count == 0)
        return;
    conn->out.bytes = native->spare_out[--native->spare_out_count];
    conn->out.bytes.len_max = OUT_LEN_MAX;
}

/* Returns the fully written output buffer to the listener's pool if it is small and the pool is not
 * full. Then frees the connection's remaining output buffers, unless requests are in progress and
 * the output buffer is small. */
static void return_out_buffer(struct serveri_native_conn *conn)
{
    struct serveri_native *native = conn->native;
    struct base_buf *buf = &conn->out.bytes;
    base_buf_reset(buf);
    if (buf->data && buf->cap <= POOLED_BUFFER_MAX &&
        native->spare_out_count < BASE_COUNT(native->spare_out)) {
        native->spare_out[native->spare_out_count++] = *buf;
        base_buf_init(buf, OUT_LEN_MAX);
    }
    if (LIST_EMPTY(&conn->requests) || buf->cap > POOLED_BUFFER_MAX)
        cql_wire_out_release(&conn->out);
}

void serveri_conn_respond(struct serveri_native_conn *conn, enum cql_opcode opcode, int16_t stream,
                          struct base_slice body)
{
    if (conn->is_closed)
        return;
    serveri_conn_ensure_output_buffer(conn);
    int rc = cql_wire_begin(&conn->out, opcode, stream, 0);
    if (rc == BASE_OK)
        rc = cql_wire_finish(&conn->out, base_buf_put_slice(&conn->out.bytes, body));
    if (rc != BASE_OK)
        serveri_conn_close_after_flush(conn);
    serveri_conn_schedule_flush(conn);
}

void serveri_conn_respond_error(struct serveri_native_conn *conn, int16_t stream,
                                const struct cql_error *error)
{
    if (conn->is_closed)
        return;
    serveri_conn_ensure_output_buffer(conn);
    conn->native->stats.errors++;
    const bool is_legacy = conn->out.version && conn->out.version < CQL_WIRE_VERSION_MIN;
    int rc = is_legacy
                 ? cql_wire_put_legacy_error(&conn->out.bytes, conn->out.version, stream, error)
                 : cql_wire_begin(&conn->out, CQL_OPCODE_ERROR, stream, 0);
    if (rc == BASE_OK && !is_legacy)
        rc = cql_wire_finish(&conn->out, cql_put_error(&conn->out.bytes, conn->out.version, error));
    if (rc != BASE_OK)
        serveri_conn_close_after_flush(conn);
    serveri_conn_schedule_flush(conn);
}

void serveri_conn_respond_errorf(struct serveri_native_conn *conn, int16_t stream,
                                 enum cql_error_number code, const char *fmt, ...)
{
    char text[512];
    va_list args;
    va_start(args, fmt);
    base_vformat(text, sizeof text, fmt, args);
    va_end(args);
    /* A driver's search for a common protocol version is not worth a record. */
    if (conn->version && (code == CQL_ERROR_PROTOCOL || code == CQL_ERROR_INVALID))
        serveri_audit_rejection(conn, text);
    const struct cql_error error = {.code = (int32_t)code, .message = base_slice_str(text)};
    serveri_conn_respond_error(conn, stream, &error);
}

void serveri_conn_push_event(struct serveri_native_conn *conn, struct base_slice event)
{
    if (conn->event_bytes > EVENT_BYTES_MAX) {
        conn->native->stats.connections_timed_out++;
        serveri_conn_close_after_flush(conn);
        return;
    }
    conn->event_bytes += CQL_WIRE_HEADER_LEN + event.len;
    serveri_conn_respond(conn, CQL_OPCODE_EVENT, -1, event);
}

/* Writing. */

/* Removes the written bytes from the front of the buffer once they are its larger part, and shrinks
 * the buffer if little remains. No message is being built, so offsets may change. */
static void compact_output(struct serveri_native_conn *conn)
{
    struct base_buf *buf = &conn->out.bytes, smaller;
    if (conn->sent < COMPACT_THRESHOLD || conn->sent < buf->len / 2)
        return;
    struct base_slice rest = base_slice(buf->data + conn->sent, buf->len - conn->sent);
    base_buf_init(&smaller, buf->len_max);
    if (rest.len < buf->cap / 4 && base_buf_put_slice(&smaller, rest) == BASE_OK) {
        base_buf_fini(buf);
        *buf = smaller;
    } else {
        memmove(buf->data, rest.data, rest.len);
        buf->len = rest.len;
    }
    conn->sent = 0;
}

/* Sets a deadline for the `left` unwritten bytes. A new deadline is set only after all bytes that
 * the previous one covered have been written. */
static void set_write_deadline(struct serveri_native_conn *conn, size_t left)
{
    const struct serveri_native *native = conn->native;
    if (left > 0 && conn->write_deadline_ns == 0)
        serveri_conn_record_transfer(conn, SERVERI_POOL_RESPONSES, SIZE_MAX);

    if (left == 0) {
        conn->write_deadline_ns = 0;
    } else if (conn->write_deadline_ns == 0 || conn->written_total >= conn->write_deadline_total) {
        conn->write_deadline_total = conn->written_total + left;
        conn->write_deadline_ns =
            net_loop_now(native->loop).ns + serveri_native_transfer_timeout(native, left);
    }
}

void serveri_conn_update_events(struct serveri_native_conn *conn)
{
    bool reads = !conn->closing && !conn->waits && !conn->is_paused,
         writes = conn->out.bytes.len > conn->sent;
    if (net_stream_set_interest(&conn->stream,
                                (reads ? NET_READABLE : 0) | (writes ? NET_WRITABLE : 0),
                                NULL) != BASE_OK)
        serveri_conn_close(conn);
}

/* Writes about WRITE_SIZE bytes at most. Returns false if the connection is broken. */
static bool write_some(struct serveri_native_conn *conn)
{
    struct base_buf *buf = &conn->out.bytes;
    size_t written = 0;
    while (conn->sent < buf->len && written < WRITE_SIZE) {
        const struct base_slice rest = {buf->data + conn->sent, buf->len - conn->sent};
        ssize_t n = net_stream_write(&conn->stream, rest);
        if (n <= 0)
            return n == 0;
        conn->sent += (size_t)n;
        written += (size_t)n;
        conn->written_total += (size_t)n;
        if (conn->write_deadline_ns)
            serveri_conn_record_transfer(conn, SERVERI_POOL_RESPONSES, (size_t)n);
        conn->written_ns = net_loop_now(conn->native->loop).ns;
    }
    return true;
}

void serveri_conn_flush(struct serveri_native_conn *conn)
{
    struct base_buf *buf = &conn->out.bytes;

    if (conn->is_closed)
        return;

    bool ok = cql_wire_flush(&conn->out) == BASE_OK && write_some(conn);
    size_t left = buf->len - conn->sent;
    if (!ok || (left == 0 && conn->closing && serveri_conn_is_idle(conn) && !conn->login)) {
        serveri_conn_close(conn);
        return;
    }

    if (left == 0) {
        conn->sent = conn->event_bytes = 0;
        return_out_buffer(conn);
    } else {
        compact_output(conn);
    }

    set_write_deadline(conn, left);
    charge_output(conn);
    serveri_queue_resume(conn);
    if (conn->is_paused)
        serveri_limits_recheck(conn);
    serveri_conn_update_events(conn);
}
