/* CQL native protocol client (client.h).
 *
 * 1. The socket is non-blocking. Blocking calls wait in poll() for at most 100 ms at a time, so
 *    that Ctrl-C is noticed.
 * 2. Each call has its own stream id, so a late response to an abandoned call is harmless.
 * 3. Until the protocol version is negotiated, responses of any version are accepted, because an
 *    older node responds in its own version. */
#include "features/driver/client/client.h"
#include "base/arena.h"
#include "base/c_locale.h"
#include "config.h"
#include "cql/wire/extensions.h"
#include "features/driver/client/server_error.h"
#include "net/fork.h"
#include "net/lookup.h"
#include "net/tls_client.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

enum { RECEIVE_SIZE = 64 * 1024, BUFFER_SIZE_MAX = 512 << 20, POLL_SLICE_MS = 100 };

static int64_t now_ms(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

bool driver_is_flagged(void *flag)
{
    return *(volatile sig_atomic_t *)flag != 0;
}

/* Socket I/O. */

enum { WAIT_MAX = 4, LOGIN_TIMEOUT_MS_MIN = 30000 };

/* Waits until one of `fds` is ready. Fails with TIMEOUT at `until_ms`, or with INTERRUPTED. */
static int wait_any(const struct driver_connection *c, struct pollfd *fds, size_t count,
                    int64_t until_ms, struct base_err *err)
{
    for (;;) {
        int64_t left = until_ms - now_ms();
        if (c->config.interrupted && c->config.interrupted(c->config.interrupted_ctx))
            return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
        if (left <= 0)
            return base_err_set(err, BASE_E_TIMEOUT, "timed out waiting for a response from %s:%u",
                                c->config.host, c->config.port);
        int n = poll(fds, count, left < POLL_SLICE_MS ? (int)left : POLL_SLICE_MS);
        if (n > 0)
            return BASE_OK;
        if (n < 0 && errno != EINTR)
            return base_err_set(err, BASE_E_IO, "poll: %s", base_strerror(errno));
    }
}

static int wait_for(struct driver_connection *c, int fd, short events, int64_t until_ms,
                    struct base_err *err)
{
    struct pollfd p = {.fd = fd, .events = events};
    return wait_any(c, &p, 1, until_ms, err);
}

int driver_wait(struct driver_connection *const *cql, size_t count, int timeout_ms, size_t *first,
                struct base_err *err)
{
    struct pollfd fds[WAIT_MAX];
    BASE_ASSERT(count > 0 && count <= WAIT_MAX);
    for (*first = 0; *first < count; ++*first) {
        if (cql[*first]->received.len > cql[*first]->read_at)
            return BASE_OK; /* input is already buffered */
        fds[*first] = (struct pollfd){.fd = cql[*first]->fd, .events = POLLIN};
    }
    int rc = wait_any(cql[0], fds, count, now_ms() + timeout_ms, err);
    for (*first = 0; rc == BASE_OK && !fds[*first].revents;)
        ++*first;
    *first = rc == BASE_OK ? *first : 0;
    return rc;
}

static int connect_one(struct driver_connection *c, const struct addrinfo *address,
                       int64_t until_ms, struct base_err *err)
{
    int error_code = 0, one = 1;
    socklen_t len = sizeof error_code;
    int fd = net_socket(address->ai_family, SOCK_STREAM | SOCK_NONBLOCK);
    if (fd < 0)
        return base_err_set(err, BASE_E_IO, "socket: %s", base_strerror(errno));

    int rc = BASE_OK;
    if (connect(fd, address->ai_addr, address->ai_addrlen) != 0) {
        error_code = errno;
        if (error_code == EINPROGRESS) {
            rc = wait_for(c, fd, POLLOUT, until_ms, err);
            if (rc == BASE_OK && getsockopt(fd, SOL_SOCKET, SO_ERROR, &error_code, &len) != 0)
                error_code = errno;
        }
        if (rc == BASE_OK && error_code)
            rc = base_err_set(err, BASE_E_UNAVAILABLE, "connect to %s:%u: %s", c->config.host,
                              c->config.port, base_strerror(error_code));
    }

    if (rc != BASE_OK) {
        close(fd);
        return rc;
    }
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    net_socket_keep_alive(fd);
    c->fd = fd;
    return BASE_OK;
}

int driver_write(struct driver_connection *c, struct base_err *err)
{
    int rc = cql_wire_flush(&c->out);
    if (rc != BASE_OK)
        return base_err_set(err, rc, "the request is too large");

    while (c->sent_at < c->out.bytes.len) {
        const uint8_t *data = c->out.bytes.data + c->sent_at;
        size_t size = c->out.bytes.len - c->sent_at;
        ssize_t n = c->tls ? net_tls_client_write(c->tls, data, size)
                           : send(c->fd, data, size, MSG_NOSIGNAL);
        if (n >= 0) {
            c->sent_at += (size_t)n;
            continue;
        }

        if (errno == EINTR)
            continue;
        if (errno == EAGAIN || errno == EWOULDBLOCK) { /* keep only the unsent bytes */
            memmove(c->out.bytes.data, c->out.bytes.data + c->sent_at,
                    c->out.bytes.len - c->sent_at);
            c->out.bytes.len -= c->sent_at;
            c->sent_at = 0;
            return BASE_E_BUSY;
        }
        return base_err_set(err, BASE_E_CLOSED, "send to %s:%u: %s", c->config.host, c->config.port,
                            base_strerror(errno));
    }

    base_buf_reset(&c->out.bytes);
    c->sent_at = 0;
    return BASE_OK;
}

/* Makes space in c->received and performs one read. Returns BUSY if no data is available. */
static int read_once(struct driver_connection *c, struct base_err *err)
{
    size_t left = c->received.len - c->read_at;
    size_t required_size =
        c->wanted > left && c->wanted - left > RECEIVE_SIZE ? c->wanted - left : RECEIVE_SIZE;

    /* Consumed bytes are discarded if that makes space without much copying. */
    if (left == 0) {
        c->received.len = c->read_at = 0;
    } else if (c->received.cap - c->received.len < required_size && c->read_at >= left) {
        memmove(c->received.data, c->received.data + c->read_at, left);
        c->received.len = left;
        c->read_at = 0;
    }

    int rc = base_buf_reserve(&c->received, required_size);
    if (rc != BASE_OK)
        return base_err_set(err, rc, "cannot allocate %zu bytes for a response", required_size);
    uint8_t *dest = c->received.data + c->received.len;
    size_t size = c->received.cap - c->received.len;
    ssize_t n;
    do
        n = c->tls ? net_tls_client_read(c->tls, dest, size) : recv(c->fd, dest, size, 0);
    while (n < 0 && errno == EINTR);

    if (n > 0) {
        c->received.len += (size_t)n;
        return BASE_OK;
    }
    if (n == 0)
        return base_err_set(err, BASE_E_CLOSED, "%s:%u closed the connection", c->config.host,
                            c->config.port);
    if (errno == EAGAIN || errno == EWOULDBLOCK)
        return BASE_E_BUSY;
    if (c->tls && errno == EACCES) {
        c->denial = DRIVER_DENIAL_CLIENT_CERTIFICATE;
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "%s:%u: TLS: the server requires a trusted client certificate",
                            c->config.host, c->config.port);
    }
    return base_err_set(err, BASE_E_CLOSED, "receive from %s:%u: %s", c->config.host,
                        c->config.port, base_strerror(errno));
}

int driver_read(struct driver_connection *c, struct base_err *err)
{
    int rc = read_once(c, err), more = rc;
    while (c->tls && more == BASE_OK) /* buffered TLS data does not make the socket readable */
        more = read_once(c, err);
    return rc;
}

enum cql_wire_step driver_next_message(struct driver_connection *c, struct cql_message *message,
                                       struct base_err *err)
{
    size_t used = 0;
    struct base_slice rest =
        base_slice(c->received.data + c->read_at, c->received.len - c->read_at);
    if (rest.len == 0 && c->in.assembly.len == c->in.assembly_at) {
        c->wanted = 0;
        return CQL_WIRE_MORE;
    }
    enum cql_wire_step step = cql_wire_next(&c->in, rest, &used, &c->wanted, message, err);
    BASE_ASSERT(used <= rest.len);
    c->read_at += used;
    return step;
}

/* Blocking calls. */

/* The time until `until_ms` starts again whenever the socket has taken more bytes. */
static int send_all(struct driver_connection *c, int64_t until_ms, struct base_err *err)
{
    const int64_t timeout_ms = until_ms - now_ms();
    int rc;
    while ((rc = driver_write(c, err)) == BASE_E_BUSY)
        BASE_TRY(wait_for(c, c->fd, POLLOUT, now_ms() + timeout_ms, err));
    return rc;
}

/* Waits for a response on a stream from `first_stream` up to that of the last request. Skips events
 * and responses to abandoned calls. */
static int receive(struct driver_connection *c, int first_stream, int64_t until_ms,
                   struct cql_message *message, struct base_err *err)
{
    for (;;) {
        enum cql_wire_step step = driver_next_message(c, message, err);
        if (step == CQL_WIRE_BAD)
            return base_err_wrap(err, BASE_E_INVALID, "%s:%u", c->config.host, c->config.port);
        if (step == CQL_WIRE_MESSAGE) {
            if (message->is_response && message->stream >= first_stream &&
                message->stream <= c->stream)
                return BASE_OK;
            if (now_ms() <= until_ms)
                continue;
            return base_err_set(err, BASE_E_TIMEOUT,
                                "timed out: %s:%u sent only unsolicited messages", c->config.host,
                                c->config.port);
        }

        const int rc = driver_read(c, err);
        BASE_TRY(rc == BASE_E_BUSY ? wait_for(c, c->fd, POLLIN, until_ms, err) : rc);
    }
}

static int begin_request(struct driver_connection *c, enum cql_opcode opcode, uint8_t flags,
                         struct base_err *err)
{
    c->stream = (int16_t)(c->stream >= DRIVER_CALL_STREAM_MAX ? 1 : c->stream + 1);
    struct cql_wire_pair pairs[2];
    size_t count = 0;
    if (c->can_sync && c->requests_sync)
        pairs[count++] = (struct cql_wire_pair){BASE_SLICE_LIT(CQL_SYNC_KEY), BASE_SLICE_LIT("")};
    if (c->can_sync && c->is_copying)
        pairs[count++] = (struct cql_wire_pair){BASE_SLICE_LIT(CQL_COPY_KEY), BASE_SLICE_LIT("")};

    int rc =
        cql_wire_begin(&c->out, opcode, c->stream, count ? flags | CQL_FLAG_CUSTOM_PAYLOAD : flags);
    if (rc == BASE_OK && count)
        rc = cql_put_prefix(&c->out.bytes,
                            &(struct cql_prefix){.payload = pairs, .payload_count = count});
    return rc == BASE_OK ? rc : base_err_set(err, rc, "cannot allocate memory for a request");
}

/* Finishes and sends the request being built. `rc` is the result of encoding its body; on an error
 * the request is discarded. */
static int send_request(struct driver_connection *c, int rc, int64_t until_ms, struct base_err *err)
{
    rc = cql_wire_finish(&c->out, rc);
    if (rc != BASE_OK)
        return base_err_set(err, rc, "the request is too large");
    return send_all(c, until_ms, err);
}

static int send_and_receive(struct driver_connection *c, int rc, int timeout_ms,
                            struct cql_message *message, struct base_err *err)
{
    int64_t until_ms = now_ms() + timeout_ms;
    rc = send_request(c, rc, until_ms, err);
    return rc == BASE_OK ? receive(c, c->stream, until_ms, message, err) : rc;
}

/* Rejects a result that decodes but that no correct server sends (README.md, invariant 4). */
static int check_result(const struct driver_connection *c, const struct cql_result_info *result,
                        bool may_skip_metadata, struct base_err *err)
{
    const char *problem = NULL;
    if (result->kind == CQL_RESULT_ROWS && result->row_count && !result->column_count)
        problem = "rows without columns";
    else if (result->kind == CQL_RESULT_ROWS && result->no_metadata && !may_skip_metadata)
        problem = "rows without their metadata";
    else if (result->prepared.bind_count && !result->prepared.binds)
        problem = "bind markers without their metadata";
    return problem ? base_err_set(err, BASE_E_INVALID, "%s:%u sent a malformed result: %s",
                                  c->config.host, c->config.port, problem)
                   : BASE_OK;
}

static int decode_reply(struct driver_connection *c, struct base_arena *arena,
                        struct cql_message *message, bool may_skip_metadata,
                        struct driver_reply *reply, struct base_err *err)
{
    int rc = base_arena_copy(arena, message->body, &message->body);
    if (rc != BASE_OK)
        return base_err_set(err, rc, "cannot allocate memory for a response");
    BASE_TRY(cql_get_prefix(message, arena, &reply->prefix, err));
    switch (message->opcode) {
    case CQL_OPCODE_ERROR:
        reply->is_error = true;
        return cql_get_error(arena, c->version, message->body, &reply->error, err);
    case CQL_OPCODE_RESULT:
        rc = cql_get_result(arena, c->version, message->body, &reply->result, err);
        return rc == BASE_OK ? check_result(c, &reply->result, may_skip_metadata, err) : rc;
    default:
        return base_err_set(err, BASE_E_INVALID, "%s:%u sent an unexpected response (opcode %u)",
                            c->config.host, c->config.port, message->opcode);
    }
}

int driver_decode_reply(struct driver_connection *c, struct base_arena *arena,
                        struct cql_message *message, struct driver_reply *reply,
                        struct base_err *err)
{
    return decode_reply(c, arena, message, false, reply, err);
}

/* Sends the request being built and decodes its response. `rc` is the result of encoding its
 * body. */
static int complete_call(struct driver_connection *c, struct base_arena *arena, int rc,
                         struct driver_reply *reply, struct base_err *err)
{
    struct cql_message message;
    memset(reply, 0, sizeof *reply);
    rc = send_and_receive(c, rc, c->config.request_timeout_ms, &message, err);
    return rc == BASE_OK ? driver_decode_reply(c, arena, &message, reply, err) : rc;
}

int driver_query(struct driver_connection *c, struct base_arena *arena,
                 const struct cql_query *query, bool tracing, struct driver_reply *reply,
                 struct base_err *err)
{
    BASE_TRY(begin_request(c, CQL_OPCODE_QUERY, tracing ? CQL_FLAG_TRACING : 0, err));
    return complete_call(c, arena, cql_put_query(&c->out.bytes, c->version, query), reply, err);
}

int driver_prepare(struct driver_connection *c, struct base_arena *arena, struct base_slice text,
                   struct driver_reply *reply, struct base_err *err)
{
    struct cql_prepare_request request = {.text = text};
    BASE_TRY(begin_request(c, CQL_OPCODE_PREPARE, 0, err));
    BASE_TRY(
        complete_call(c, arena, cql_put_prepare(&c->out.bytes, c->version, &request), reply, err));
    if (!reply->is_error && reply->result.kind != CQL_RESULT_PREPARED)
        return base_err_set(err, BASE_E_INVALID,
                            "%s:%u responded to PREPARE with an unexpected result of kind %d",
                            c->config.host, c->config.port, (int)reply->result.kind);
    return BASE_OK;
}

int driver_execute_begin(struct driver_connection *c, const struct cql_execute *execute,
                         struct base_err *err)
{
    BASE_TRY(begin_request(c, CQL_OPCODE_EXECUTE, 0, err));
    return send_request(c, cql_put_execute(&c->out.bytes, c->version, execute),
                        now_ms() + c->config.request_timeout_ms, err);
}

int driver_query_begin(struct driver_connection *c, const struct cql_query *query,
                       struct base_err *err)
{
    BASE_TRY(begin_request(c, CQL_OPCODE_QUERY, 0, err));
    return send_request(c, cql_put_query(&c->out.bytes, c->version, query),
                        now_ms() + c->config.request_timeout_ms, err);
}

int driver_execute_end(struct driver_connection *c, struct base_arena *arena,
                       struct driver_reply *reply, struct base_err *err)
{
    struct cql_message message;
    memset(reply, 0, sizeof *reply);
    BASE_TRY(receive(c, c->stream, now_ms() + c->config.request_timeout_ms, &message, err));
    return decode_reply(c, arena, &message, true, reply, err);
}

int driver_batch(struct driver_connection *c, struct base_arena *arena,
                 const struct cql_batch_request *batch, struct driver_reply *reply,
                 struct base_err *err)
{
    BASE_TRY(begin_request(c, CQL_OPCODE_BATCH, 0, err));
    return complete_call(c, arena, cql_put_batch(&c->out.bytes, c->version, batch), reply, err);
}

int driver_batches(struct driver_connection *c, struct base_arena *arena,
                   const struct cql_batch_request *batches, size_t count,
                   struct driver_reply *replies, struct base_err *err)
{
    const int64_t until_ms = now_ms() + c->config.request_timeout_ms;
    BASE_ASSERT(count < DRIVER_CALL_STREAM_MAX / 2);
    if ((size_t)c->stream + count > DRIVER_CALL_STREAM_MAX) /* The streams must be consecutive. */
        c->stream = 0;
    const int first_stream = c->stream + 1;

    for (size_t i = 0; i < count; i++) {
        BASE_TRY(begin_request(c, CQL_OPCODE_BATCH, 0, err));
        if (cql_put_batch(&c->out.bytes, c->version, &batches[i]) != BASE_OK ||
            cql_wire_end(&c->out) != BASE_OK)
            return base_err_set(err, BASE_E_LIMIT, "the request is too large");
    }
    BASE_TRY(send_all(c, until_ms, err));

    /* A batch counts as failed if the server answers another one twice in its place. */
    for (size_t i = 0; i < count; i++)
        replies[i] = (struct driver_reply){.is_error = true};
    for (size_t i = 0; i < count; i++) {
        struct cql_message message;
        BASE_TRY(receive(c, first_stream, until_ms, &message, err));
        struct driver_reply *reply = &replies[message.stream - first_stream];
        *reply = (struct driver_reply){0};
        BASE_TRY(driver_decode_reply(c, arena, &message, reply, err));
    }
    return BASE_OK;
}

int driver_simple_query(struct driver_connection *c, struct base_arena *arena, const char *text,
                        struct driver_reply *reply, struct base_err *err)
{
    struct cql_query query = {
        .text = base_slice_str(text),
        .options = {.consistency = 1, .serial_consistency = CQL_SERIAL_DEFAULT}};
    BASE_TRY(driver_query(c, arena, &query, false, reply, err));
    if (reply->is_error)
        return base_err_set(err, BASE_E_INVALID, "%.*s", BASE_SLICE_ARG(reply->error.message));
    return BASE_OK;
}

/* Connection setup. */

/* Resets the codec and the buffers for a new connection attempt with `version`. */
static void wire_init(struct driver_connection *c, uint8_t version)
{
    cql_wire_in_init(&c->in, true, CQL_WIRE_FRAME_SIZE_MAX_DEFAULT * 16);
    cql_wire_out_init(&c->out, true, BUFFER_SIZE_MAX);
    base_buf_init(&c->received, BUFFER_SIZE_MAX);
    c->out.version = version;
    c->read_at = c->wanted = c->sent_at = 0;
    c->version = version;
    c->compressed = false;
    c->stream = 0;
}

void driver_close(struct driver_connection *c)
{
    if (c->fd < 0)
        return;
    net_tls_client_close(c->tls);
    c->tls = NULL;
    close(c->fd);
    c->fd = -1;
    cql_wire_in_fini(&c->in);
    cql_wire_out_fini(&c->out);
    base_buf_fini(&c->received);
}

/* Returns the error for a response that does not continue the handshake. */
static int fail_handshake(struct driver_connection *c, struct base_arena *arena,
                          const struct cql_message *message, struct base_err *err)
{
    struct cql_error error;
    if (message->opcode != CQL_OPCODE_ERROR)
        return base_err_set(err, BASE_E_INVALID,
                            "%s:%u sent an unexpected response during the handshake (opcode %u)",
                            c->config.host, c->config.port, message->opcode);
    BASE_TRY(cql_get_error(arena, message->version, message->body, &error, err));
    if (error.code == CQL_ERROR_UNAUTHORIZED)
        c->denial = DRIVER_DENIAL_LOCAL_USER;
    int rc = error.code == CQL_ERROR_CREDENTIALS || error.code == CQL_ERROR_UNAUTHORIZED
                 ? driver_translate_error(&error, NULL)
             : error.code == CQL_ERROR_PROTOCOL ? BASE_E_VERSION
                                                : BASE_E_INVALID;
    if (rc == BASE_E_UNAVAILABLE)
        c->denial = DRIVER_DENIAL_OUTAGE;
    return base_err_set(err, rc, "%s:%u: %.*s", c->config.host, c->config.port,
                        BASE_SLICE_ARG(error.message));
}

/* Sends OPTIONS to find out whether the node supports our protocol version and LZ4. A node that
 * does not support the version responds with an error in its own version. */
static int request_options(struct driver_connection *c, struct base_arena *arena, bool *lz4,
                           struct base_err *err)
{
    struct cql_message message = {0};
    BASE_TRY(begin_request(c, CQL_OPCODE_OPTIONS, 0, err));
    const int rc = send_and_receive(c, BASE_OK, c->config.connect_timeout_ms, &message, err);

    if (rc == BASE_E_INVALID && message.version && message.version < CQL_WIRE_VERSION_MIN)
        return base_err_set(err, BASE_E_VERSION,
                            "%s:%u is too old: it supports native protocol versions up to %u, but "
                            "version %d is required (Apache Cassandra 2.1 or later)",
                            c->config.host, c->config.port, message.version, CQL_WIRE_VERSION_MIN);
    if (rc == BASE_E_TIMEOUT || rc == BASE_E_CLOSED || rc == BASE_E_INVALID)
        return base_err_set(
            err, rc, "%s (check whether %u is the server's CQL port; the server might %s TLS)",
            base_err_text(err), c->config.port, c->config.ssl ? "not use" : "require");
    BASE_TRY(rc);

    if (message.opcode != CQL_OPCODE_SUPPORTED)
        return fail_handshake(c, arena, &message, err);
    struct cql_wire_entry *entries;
    size_t count;
    struct base_reader r = base_reader(message.body);
    if (!cql_wire_get_multimap(&r, arena, &entries, &count))
        return base_err_set(err, BASE_E_INVALID, "%s:%u sent a malformed SUPPORTED message",
                            c->config.host, c->config.port);

    for (size_t i = 0; i < count && c->version >= 4; i++) /* Version 3 has no custom payloads. */
        c->can_sync |= base_slice_equal(entries[i].key, BASE_SLICE_LIT(CQL_SYNC_KEY));
    for (size_t i = 0; i < count && c->config.relays; i++)
        c->can_relay |= base_slice_equal(entries[i].key, BASE_SLICE_LIT(CQL_RELAY_KEY));

    *lz4 = false;
    for (size_t i = 0; i < count; i++)
        for (size_t v = 0; base_slice_equal(entries[i].key, BASE_SLICE_LIT("COMPRESSION")) &&
                           v < entries[i].value_count;
             v++)
            *lz4 = *lz4 || base_slice_equal_nocase(entries[i].values[v], BASE_SLICE_LIT("lz4"));
    return BASE_OK;
}

/* Authenticates with SASL PLAIN. */
static int authenticate(struct driver_connection *c, struct base_arena *arena, struct base_err *err)
{
    struct cql_message message;
    struct base_buf token;
    if (!c->config.user)
        return base_err_set(err, BASE_E_UNAUTHORIZED, "%s:%u requires a user name and password",
                            c->config.host, c->config.port);

    base_buf_init_in_arena(&token, arena, 4096);
    base_buf_add_str(&token, c->can_relay ? c->config.ticket : "");
    base_buf_add_u8(&token, 0);
    base_buf_add_str(&token, c->config.user);
    base_buf_add_u8(&token, 0);
    base_buf_add_str(&token, c->config.password ? c->config.password : "");
    const int rc = base_buf_end(&token);
    if (rc != BASE_OK)
        return base_err_set(err, rc, "the user name or the password is too long");

    const struct base_slice view = base_buf_view(&token);
    BASE_TRY(begin_request(c, CQL_OPCODE_AUTH_RESPONSE, 0, err));
    /* The node has just responded, but may have a queue of passwords to hash, as when many workers
     * start together. Another attempt would only lengthen that queue. A ticket needs no hash, so a
     * node that is slow to accept one probably cannot read the role from its peers. */
    int timeout_ms = c->config.connect_timeout_ms;
    if (timeout_ms < LOGIN_TIMEOUT_MS_MIN && !(c->config.is_urgent && c->config.ticket[0]))
        timeout_ms = LOGIN_TIMEOUT_MS_MIN;
    BASE_TRY(
        send_and_receive(c, cql_wire_put_bytes(&c->out.bytes, &view), timeout_ms, &message, err));
    if (message.opcode != CQL_OPCODE_AUTH_SUCCESS)
        return fail_handshake(c, arena, &message, err);

    if (c->can_relay && message.body.len == 4 + CQL_TICKET_LEN)
        memcpy(c->config.ticket, message.body.data + 4, CQL_TICKET_LEN);
    return BASE_OK;
}

/* Sends STARTUP, switches to the negotiated framing and compression, and authenticates if the node
 * requires it. */
static int send_startup(struct driver_connection *c, struct base_arena *arena, bool lz4,
                        struct base_err *err)
{
    struct cql_message message;
    struct cql_wire_pair pairs[5] = {
        {BASE_SLICE_LIT("CQL_VERSION"),
         base_slice_str(c->config.cql_version ? c->config.cql_version : "3.0.0")},
        {BASE_SLICE_LIT("DRIVER_NAME"), BASE_SLICE_LIT(CQL_OWN_DRIVER_NAME)},
        {BASE_SLICE_LIT("DRIVER_VERSION"), BASE_SLICE_LIT(PACKAGE_VERSION)}};
    size_t count = 3;
    if (lz4)
        pairs[count++] =
            (struct cql_wire_pair){BASE_SLICE_LIT("COMPRESSION"), BASE_SLICE_LIT("lz4")};
    if (c->can_relay)
        pairs[count++] = (struct cql_wire_pair){BASE_SLICE_LIT(CQL_RELAY_KEY), BASE_SLICE_LIT("1")};

    BASE_TRY(begin_request(c, CQL_OPCODE_STARTUP, 0, err));
    c->in.version = c->version;
    if (lz4 && c->version < 5) /* the response to STARTUP may already be compressed */
        c->in.compression = CQL_WIRE_LZ4;
    BASE_TRY(send_and_receive(c, cql_wire_put_string_map(&c->out.bytes, pairs, count),
                              c->config.connect_timeout_ms, &message, err));
    if (message.opcode != CQL_OPCODE_READY && message.opcode != CQL_OPCODE_AUTHENTICATE)
        return fail_handshake(c, arena, &message, err);

    c->in.segments = c->out.segments = c->version >= 5;
    c->in.compression = c->out.compression = lz4 ? CQL_WIRE_LZ4 : CQL_WIRE_PLAIN;
    c->compressed = lz4;
    return message.opcode == CQL_OPCODE_READY ? BASE_OK : authenticate(c, arena, err);
}

static int start_tls(struct driver_connection *c, int64_t until_ms, struct base_err *err)
{
    int rc = net_tls_client_open(c->fd, c->config.host, &c->config.tls, &c->tls, err);
    const bool is_configured = rc == BASE_OK;
    while (rc == BASE_OK && (rc = net_tls_client_handshake(c->tls, err)) == BASE_E_BUSY)
        rc = wait_for(c, c->fd, net_tls_client_wants_write(c->tls) ? POLLOUT : POLLIN, until_ms,
                      err);
    if (rc == BASE_E_UNAUTHORIZED) {
        c->denial = DRIVER_DENIAL_CLIENT_CERTIFICATE;
    } else if (rc == BASE_E_CONFIG && is_configured) {
        c->denial = DRIVER_DENIAL_SERVER_CERTIFICATE;
        rc = BASE_E_UNAUTHORIZED;
    }
    return rc == BASE_OK     ? rc
           : rc == BASE_E_IO ? base_err_wrap(err, rc, "%s:%u (check that the server uses TLS)",
                                             c->config.host, c->config.port)
                             : base_err_wrap(err, rc, "%s:%u", c->config.host, c->config.port);
}

/* Connects and performs the handshake with one protocol version. Returns VERSION if the node
 * rejects it. */
static int try_version(struct driver_connection *c, const struct addrinfo *address, uint8_t version,
                       struct base_err *err)
{
    BASE_AUTO_ARENA(arena);
    bool lz4 = false;
    int64_t until_ms = now_ms() + c->config.connect_timeout_ms;
    BASE_TRY(connect_one(c, address, until_ms, err));

    wire_init(c, version);
    int rc = BASE_OK;
    if (c->config.ssl)
        rc = start_tls(c, until_ms, err);
    if (rc == BASE_OK)
        rc = request_options(c, &arena, &lz4, err);
    if (rc == BASE_OK)
        rc = send_startup(c, &arena, lz4 && c->config.lz4, err);

    if (rc != BASE_OK)
        driver_close(c);
    return rc;
}

static int try_address(struct driver_connection *c, const struct driver_config *config,
                       const struct addrinfo *address, struct base_err *err)
{
    int version = config->version ? config->version : CQL_WIRE_VERSION_MAX, rc;
    *c = (struct driver_connection){.config = *config, .fd = -1};
    do
        rc = try_version(c, address, (uint8_t)version, err);
    while (rc == BASE_E_VERSION && !config->version && --version >= CQL_WIRE_VERSION_MIN);
    return rc;
}

/* Tries each address in turn, because a name may stand for several nodes. The error of a node that
 * has responded says more than that of an address at which nothing listens. */
static int try_addresses(struct driver_connection *c, const struct driver_config *config,
                         const struct addrinfo *address, struct base_err *err)
{
    enum driver_denial denial = DRIVER_DENIAL_LOGIN;
    int rc = BASE_E_UNAVAILABLE;
    for (; address && rc != BASE_OK && rc != BASE_E_INTERRUPTED; address = address->ai_next) {
        struct base_err failure = {0};
        const int one = try_address(c, config, address, &failure);
        if (one == BASE_OK || one == BASE_E_INTERRUPTED || rc == BASE_E_TIMEOUT ||
            (rc == BASE_E_UNAVAILABLE && denial != DRIVER_DENIAL_OUTAGE)) {
            rc = one;
            denial = c->denial;
            base_err_copy(err, &failure);
        }
    }
    c->denial = denial;
    return rc;
}

static int await_lookup(const struct driver_config *config, struct net_lookup *lookup,
                        struct base_err *err)
{
    const int64_t until_ms =
        config->has_fallback ? now_ms() + config->connect_timeout_ms : INT64_MAX;
    int error;
    while (!net_lookup_wait(lookup, POLL_SLICE_MS)) {
        if (config->interrupted && config->interrupted(config->interrupted_ctx))
            return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
        if (now_ms() >= until_ms)
            return base_err_set(err, BASE_E_UNAVAILABLE, "%s: timed out resolving the name",
                                config->host);
    }

    BASE_USE_C_LOCALE();
    return net_lookup_get_addresses(lookup, &error)
               ? BASE_OK
               : base_err_set(err, BASE_E_UNAVAILABLE, "%s: %s", config->host, gai_strerror(error));
}

int driver_open(struct driver_connection *c, const struct driver_config *config,
                struct base_err *err)
{
    *c = (struct driver_connection){.config = *config, .fd = -1};
    struct net_lookup *lookup = net_lookup_begin(config->host, config->port);
    if (!lookup)
        return base_err_no_memory(err, config->host);

    int rc = await_lookup(config, lookup, err);
    if (rc == BASE_OK)
        rc = try_addresses(c, config, net_lookup_get_addresses(lookup, NULL), err);
    net_lookup_end(lookup);
    return rc;
}
