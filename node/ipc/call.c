/* A client's connections to the owner, and the sending of requests on them (call.h).
 *
 * Most requests are idempotent, because a page request contains its position and mutations carry
 * their timestamps. If the owner exits, the next requester finds the new owner or becomes it
 * (node/ownership.c) and resends the request, unnoticed by the statement. Conditional writes,
 * counter writes, schema changes and admin commands that were in flight return UNKNOWN instead.
 *
 * Invariants:
 *  1. A channel is either idle in the pool or held by one requester, which returns it only after
 *     receiving the response.
 *  2. `owner_generation` is incremented at each change of owner. A channel to an earlier owner is
 *     discarded.
 *  3. Lock order: node->owner_lock (held while finding an owner), then the pool's mutex (held
 *     briefly). */
#include <errno.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/c_locale.h"
#include "base/scoped.h"
#include "base/timestamp/timestamp.h"
#include "net/fork.h"
#include "node/ipc/call.h"
#include "node/os/os.h"

/* A thread that hits the connection limit polls for a free connection every 2 ms, for 10 s. */
enum { CONN_POLL_US = 2000, CONN_POLLS_MAX = 5000 };
#define HANDSHAKE_TIMEOUT_S 5

/* Performs the client's handshake. When attaching as a client, receives the descriptors of the
 * channel's memory in fds[0] and of the shared state in fds[1]. The caller closes them. */

static int do_handshake(const struct node *node, int socket, enum nodei_attach_mode attach_mode,
                        int fds[2], struct base_err *err)
{
    struct nodei_handshake handshake = {.magic = NODEI_HANDSHAKE_MAGIC,
                                        .version = NODEI_IPC_VERSION,
                                        .attach_mode = attach_mode,
                                        .text_len = (uint32_t)node->options_given.len};
    struct iovec out[2] = {{&handshake, sizeof handshake},
                           {(void *)node->options_given.data, node->options_given.len}};
    struct msghdr message = {.msg_iov = out, .msg_iovlen = 2};
    union {
        char bytes[CMSG_SPACE(2 * sizeof(int))];
        struct cmsghdr align;
    } control;
    fds[0] = fds[1] = -1;

    /* without a timeout, a suspended owner would block this process */
    const struct timeval timeout = {.tv_sec = HANDSHAKE_TIMEOUT_S};
    (void)setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    (void)setsockopt(socket, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);

    /* An owner that refuses the connection may have sent its reason and hung up already. */
    if (sendmsg(socket, &message, MSG_NOSIGNAL) < 0 && errno != EPIPE)
        return base_err_set(err, BASE_E_UNAVAILABLE,
                            "the process that owns the data directory has disconnected");

    /* The response carries the descriptors of the shared memory as ancillary data. */
    struct iovec in = {&handshake, sizeof handshake};
    message = (struct msghdr){.msg_iov = &in,
                              .msg_iovlen = 1,
                              .msg_control = control.bytes,
                              .msg_controllen = sizeof control.bytes};
    if (recvmsg(socket, &message, MSG_CMSG_CLOEXEC | MSG_WAITALL) != sizeof handshake ||
        handshake.magic != NODEI_HANDSHAKE_MAGIC || handshake.text_len >= NODEI_HANDSHAKE_TEXT_MAX)
        return base_err_set(err, BASE_E_UNAVAILABLE,
                            "the process that owns the data directory has disconnected");

    struct cmsghdr *head = CMSG_FIRSTHDR(&message);
    if (head && head->cmsg_type == SCM_RIGHTS && head->cmsg_len == CMSG_LEN(2 * sizeof(int)))
        memcpy(fds, CMSG_DATA(head), 2 * sizeof(int));

    if (handshake.rc == BASE_OK)
        return fds[0] >= 0 || attach_mode == NODEI_ATTACH_TAKE_OVER
                   ? BASE_OK
                   : base_err_set(
                         err, BASE_E_UNAVAILABLE,
                         "the process that owns the data directory did not provide shared memory");

    /* The owner has refused, and its error message follows the handshake. */
    BASE_SCOPED(char, text, handshake.text_len + 1, err);
    ssize_t n = recv(socket, text, handshake.text_len, MSG_WAITALL);
    text[n > 0 ? n : 0] = 0;
    return base_err_set(err, (int)(handshake.rc & 0xff), "%s", text);
}

static bool is_same_file(int a, int b)
{
    struct stat of_a, of_b;
    return fstat(a, &of_a) == 0 && fstat(b, &of_b) == 0 && of_a.st_dev == of_b.st_dev &&
           of_a.st_ino == of_b.st_ino;
}

/* Returns VERSION if the owner's shared state in `fd` shows a release before 0.6.0. The handshake
 * does not distinguish those, and nothing distinguishes 0.6.0 from 0.7.0, which have the same
 * protocol. The state outlives its creator for as long as a process uses it. */
static int check_owner_release(int fd, struct base_err *err)
{
    uint64_t value;
    const off_t offset = offsetof(struct nodei_shared_state, slow_timeout);
    if (pread(fd, &value, sizeof value, offset) == sizeof value && value)
        return BASE_OK;

    return base_err_set(err, BASE_E_VERSION,
                        "a release before 0.7.0 has opened the data directory; stop all "
                        "processes that use it, and start them with this release");
}

/* Maps the owner's shared state (the timestamp counter and the schema epoch) from `fd`, and takes
 * ownership of `fd`.
 *
 * Usually this happens once, because a client that becomes the owner keeps using the memory that it
 * has mapped. An owner that was never a client creates new memory, however. The new memory then
 * replaces the old at the same address, because other threads may be accessing it. In both cases
 * the timestamp counter is raised to the last value that this process knew, so that its timestamps
 * do not go backwards. */
static int map_shared_state(struct node *node, int fd, struct base_err *err)
{
    const bool first = node->shared_state == &node->own_shared_state;
    if (!first && (!atomic_load(&node->remote_owner) || is_same_file(fd, node->shared_state_fd))) {
        close(fd);
        return BASE_OK;
    }

    const int64_t known_us = atomic_load(&node->shared_state->last_us);
    void *at = mmap(first ? NULL : node->shared_state, sizeof *node->shared_state,
                    PROT_READ | PROT_WRITE, first ? MAP_SHARED : MAP_SHARED | MAP_FIXED, fd, 0);
    if (at == MAP_FAILED) {
        close(fd);
        return base_err_set(err, BASE_E_NOMEM, "shared memory: %s", base_strerror(errno));
    }

    if (!first)
        close(node->shared_state_fd);
    if (first)
        node->shared_state = at;
    node->shared_state_fd = fd;

    int64_t last_us = atomic_load(&node->shared_state->last_us);
    if (base_timestamp_is_ahead(known_us, last_us))
        atomic_store(&node->shared_state->uses_floors, 1);
    base_timestamp_raise(&node->shared_state->last_us, known_us);
    return BASE_OK;
}

/* Connects to the owner's socket and stores the descriptor in *out. Returns UNAVAILABLE if no owner
 * listens, and UNAUTHORIZED if this user is not served. */
static int connect_owner(const struct node *node, int *out, struct base_err *err)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    char path[NODE_PATH_LEN_MAX];
    int entry;
    *out = -1;

    snprintf(path, sizeof path, "%s/" NODEI_IPC_SOCKET, node->dir);
    int rc = nodei_open_socket(path, &entry, err);
    /* The socket is missing or is not usable. Report that there is no owner, because the next owner
     * replaces whatever has that name. */
    if (rc != BASE_OK)
        return base_err_wrap(err, rc == BASE_E_UNAUTHORIZED ? rc : BASE_E_UNAVAILABLE,
                             "cannot connect to %s", path);

    /* Connecting by name would follow a symbolic link to the socket of another program. */
    snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d", entry);
    *out = net_socket(AF_UNIX, SOCK_STREAM);
    struct ucred server;
    socklen_t len = sizeof server;
    if (*out < 0 || connect(*out, (const struct sockaddr *)&address, sizeof address) != 0)
        rc = base_err_set(err, errno == EACCES ? BASE_E_UNAUTHORIZED : BASE_E_UNAVAILABLE,
                          "cannot connect to %s: %s", path, base_strerror(errno));
    else if (getsockopt(*out, SOL_SOCKET, SO_PEERCRED, &server, &len) == 0 &&
             !nodei_ipc_is_user_allowed(node, server.uid, geteuid()))
        rc = base_err_set(err, BASE_E_UNAUTHORIZED,
                          "the process that owns %s runs as user %ld and does not serve this user",
                          node->dir, (long)server.uid);

    if (rc != BASE_OK && *out >= 0) {
        close(*out);
        *out = -1;
    }
    close(entry);
    return rc;
}

int nodei_conn_open(struct node *node, struct nodei_conn **out, struct base_err *err)
{
    int socket, fds[2] = {-1, -1};
    *out = NULL;
    /* The owner would reject the connection. */
    if (atomic_load(&node->attachment->conn_count) >= NODEI_IPC_CONNECTIONS_MAX)
        return base_err_set(
            err, BASE_E_LIMIT,
            "too many concurrent requests to the process that owns the data directory (limit %u)",
            NODEI_IPC_CONNECTIONS_MAX);

    struct nodei_conn *conn = calloc(1, sizeof *conn);
    if (!conn)
        return base_err_no_memory(err, "connect to the process that owns the data directory");
    conn->owner_generation = atomic_load(&node->attachment->owner_generation);

    int rc = connect_owner(node, &socket, err);
    if (rc == BASE_OK)
        rc = do_handshake(node, socket, NODEI_ATTACH_AS_CLIENT, fds, err);
    if (rc == BASE_OK)
        rc = check_owner_release(fds[1], err);
    if (rc == BASE_OK) {
        rc = nodei_channel_open_client(&conn->channel, fds[0], err);
        net_block_forks(); /* a child inherits the mapping; this also excludes other threads */
        int map_rc = map_shared_state(node, fds[1], err);
        net_unblock_forks();
        fds[1] = -1;
        rc = rc == BASE_OK ? map_rc : rc;
    }

    for (int i = 0; i < 2; i++)
        if (fds[i] >= 0)
            close(fds[i]);
    conn->channel.socket = socket;

    if (rc == BASE_OK) {
        atomic_fetch_add(&node->attachment->conn_count, 1);
        *out = conn;
        return rc;
    }
    nodei_channel_fini(&conn->channel);
    free(conn);
    return rc;
}

void nodei_conn_free(struct nodei_attachment *a, struct nodei_conn *conn)
{
    if (!conn)
        return;
    atomic_fetch_sub(&a->conn_count, 1);
    nodei_channel_fini(&conn->channel);
    free(conn);
}

struct nodei_conn *nodei_conn_take(struct nodei_attachment *a)
{
    struct node_pool_entry *one = node_pool_take(&a->pool, NULL, NULL);
    return one ? BASE_CONTAINER(one, struct nodei_conn, pooled) : NULL;
}

void nodei_conn_release(struct nodei_attachment *a, struct nodei_conn *conn)
{
    if (conn->owner_generation != atomic_load(&a->owner_generation) ||
        !node_pool_put(&a->pool, &conn->pooled))
        nodei_conn_free(a, conn);
}

/* Requests. */

/* Wait policy that continues until the session is interrupted. */
static bool is_uninterrupted(void *ctx)
{
    return !nodei_interrupted(ctx);
}

static struct nodei_wait_policy wait_policy_of(const struct nodei_ipc_call *call)
{
    return (struct nodei_wait_policy){call->session ? is_uninterrupted : NULL, call->session};
}

/* Takes an idle connection or opens a new one. Returns LIMIT if the connection limit of this
 * process or of the owner is still reached after 10 s. */
static int acquire_conn(struct nodei_ipc_call *call, struct base_err *err)
{
    struct nodei_attachment *a = call->node->attachment;
    for (unsigned polls = 0;; polls++) {
        call->conn = call->needs_new_conn && polls == 0 ? NULL : nodei_conn_take(a);
        if (call->conn)
            return BASE_OK;
        int rc = nodei_conn_open(call->node, &call->conn, err);
        if (rc != BASE_E_LIMIT || polls == CONN_POLLS_MAX)
            return rc;
        if (call->session && nodei_interrupted(call->session))
            return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
        usleep(CONN_POLL_US);
    }
}

/* Attaches to a new owner or becomes the owner (node/ownership.c), unless another thread has
 * already replaced the owner of generation `lost_generation`. */
static int find_owner(struct node *node, uint64_t lost_generation, struct base_err *err)
{
    int rc = BASE_OK;
    pthread_rwlock_wrlock(&node->owner_lock);
    if (atomic_load(&node->remote_owner) &&
        atomic_load(&node->attachment->owner_generation) == lost_generation)
        rc = node->lifecycle->replace_owner(node, err);
    pthread_rwlock_unlock(&node->owner_lock);
    return rc;
}

int nodei_call_begin(struct nodei_ipc_call *call, struct base_err *err)
{
    struct node *node = call->node;
    struct nodei_attachment *a = node->attachment;
    const struct nodei_wait_policy policy = wait_policy_of(call);
    if (!a)
        return base_err_no_memory(err,
                                  "send a request to the process that owns the data directory");

    call->uses_secondary =
        atomic_load(&node->is_reader) && nodei_secondary_has_snapshot(a->secondary, call->parts[0]);
    if (call->uses_secondary)
        return BASE_OK;

    for (bool searched = false;; searched = true) {
        call->uses_secondary = false;
        if (!atomic_load_explicit(&node->remote_owner, memory_order_acquire))
            return BASE_OK;

        uint64_t owner_generation = atomic_load(&a->owner_generation);
        if (atomic_load(&node->reads_files)) {
            call->uses_secondary = true;
            if (searched || nodei_secondary_get_epoch(a->secondary) != NODEI_EPOCH_UNKNOWN)
                return BASE_OK;
            /* The secondary instance is not loaded, or the catalog has changed since it was. Only
             * an owner changes the catalog, so look for one before reading the files again. */
            BASE_TRY(find_owner(node, owner_generation, err));
            continue;
        }

        int rc = acquire_conn(call, err);
        if (rc == BASE_OK &&
            (call->conn->owner_generation != owner_generation ||
             (call->is_non_idempotent && nodei_channel_is_closed(&call->conn->channel)))) {
            nodei_conn_free(a, call->conn); /* its owner exited while it was idle */
            call->conn = NULL;
            continue;
        }

        if (rc == BASE_OK)
            rc = nodei_channel_send(&call->conn->channel, call->parts, call->count, &policy, err);
        if (rc == BASE_OK)
            return rc;

        nodei_conn_free(call->node->attachment, call->conn);
        call->conn = NULL;
        if (rc != BASE_E_CLOSED && rc != BASE_E_UNAVAILABLE && rc != BASE_E_UNAUTHORIZED)
            return rc;
        BASE_TRY(find_owner(node, owner_generation, err));
    }
}

int nodei_call_end(struct nodei_ipc_call *call, struct base_buf *response, struct base_err *err)
{
    const struct nodei_wait_policy policy = wait_policy_of(call);
    base_buf_reset(response);
    if (call->uses_secondary)
        return nodei_secondary_handle(call->node->attachment->secondary, call->node, call->parts,
                                      call->count, response, err);
    if (!call->conn) /* this process has become the owner */
        return nodei_handle_locally(call->node, call->parts, call->count, response, err);
    int rc = nodei_channel_receive(&call->conn->channel, response, &policy, err);
    if (rc == BASE_OK)
        nodei_conn_release(call->node->attachment, call->conn);
    else
        nodei_conn_free(call->node->attachment, call->conn);
    call->conn = NULL;
    return rc;
}

int nodei_parse_response(const struct base_buf *response, struct base_slice *body,
                         struct base_err *err)
{
    struct base_reader in = base_reader(base_buf_view(response));
    struct base_slice text = {0};
    uint8_t rc;
    if (!base_get_u8(&in, &rc) || (rc != BASE_OK && !base_get_bytes(&in, &text)))
        return base_err_set(err, BASE_E_CORRUPT,
                            "malformed response from the process that owns the data directory");
    *body = base_slice(in.next, base_reader_left(&in));
    if (rc == BASE_E_VERSION)
        return base_err_set(err, rc,
                            "%.*s (if the process that owns the data directory runs an earlier "
                            "release, restart it with this one)",
                            BASE_SLICE_ARG(text));
    return rc == BASE_OK ? BASE_OK : base_err_set(err, rc, "%.*s", BASE_SLICE_ARG(text));
}

int nodei_report_unknown_outcome(const struct node *node, struct base_err *err)
{
    return base_err_set(err, BASE_E_UNKNOWN,
                        "the process that owns %s ended during the request; the request may or "
                        "may not have taken effect",
                        node->dir);
}

int nodei_call_owner(struct node *node, struct node_session *session,
                     const struct base_slice *parts, size_t count, bool can_resend,
                     struct base_buf *response, struct base_slice *body, struct base_err *err)
{
    struct nodei_ipc_call call = {.node = node,
                                  .session = session,
                                  .parts = parts,
                                  .count = count,
                                  .is_non_idempotent = !can_resend};

    int rc;
    bool has_yielded; /* this process became the owner, and gave way before it ran the request */
    do {
        rc = nodei_call_begin(&call, err);
        const bool is_local = !call.conn && !call.uses_secondary;
        if (rc == BASE_OK)
            rc = nodei_call_end(&call, response, err);
        has_yielded = rc == BASE_OK && is_local && response->data[0] == BASE_E_CLOSED &&
                      atomic_load(&node->remote_owner);
    } while (has_yielded || (rc == BASE_E_CLOSED && can_resend));

    if (rc == BASE_E_CLOSED)
        return nodei_report_unknown_outcome(node, err);
    return rc == BASE_OK ? nodei_parse_response(response, body, err) : rc;
}

int nodei_ipc_request_takeover(struct node *node, struct base_err *err)
{
    int socket, fds[2] = {-1, -1};
    BASE_TRY(connect_owner(node, &socket, err));
    int rc = do_handshake(node, socket, NODEI_ATTACH_TAKE_OVER, fds, err);
    for (int i = 0; i < 2; i++)
        if (fds[i] >= 0)
            close(fds[i]);
    close(socket);
    return rc;
}
