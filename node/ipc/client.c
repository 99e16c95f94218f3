/* Session backend for a process that does not own the data directory. It forwards reads, writes and
 * schema changes to the owner. While no owner is reachable, a process that only reads sends its
 * requests to a secondary instance, a private read-only node on the directory's files
 * (secondary.c).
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
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "lsm/spill/spill.h"
#include "model/page/command.h"
#include "model/row/read.h"
#include "net/fork.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/core/pool.h"
#include "node/ipc/channel.h"
#include "node/ipc/ipc_private.h"
#include "node/os/os.h"
#include "node/session/pages.h"
#include "node/session/session.h"
#include "node/session/spill.h"
#include "node/session/write_checks.h"

/* A thread that hits the connection limit polls for a free connection every 2 ms, for 10 s. */
enum { CONN_POLL_US = 2000, CONN_POLLS_MAX = 5000 };
#define HANDSHAKE_TIMEOUT_S 5

struct conn { /* a connection to the owner */
    struct nodei_pool_entry pooled;
    struct nodei_channel channel;
    uint64_t owner_generation;
};

/* The state of a node that is a client of the owner. */
struct nodei_attachment {
    struct nodei_pool pool;            /* the connections to the owner */
    _Atomic uint64_t owner_generation; /* incremented at each change of owner (invariant 2) */
    struct nodei_secondary *secondary;
};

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
    char text[NODEI_HANDSHAKE_TEXT_MAX];
    fds[0] = fds[1] = -1;
    /* without a timeout, a suspended owner would block this process */
    const struct timeval timeout = {.tv_sec = HANDSHAKE_TIMEOUT_S};
    (void)setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    (void)setsockopt(socket, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    /* An owner that refuses the connection may have sent its reason and hung up already. */
    if (sendmsg(socket, &message, MSG_NOSIGNAL) < 0 && errno != EPIPE)
        return base_err_set(err, BASE_E_UNAVAILABLE,
                            "the process that owns the data directory has disconnected");
    struct iovec in = {&handshake, sizeof handshake};
    message = (struct msghdr){.msg_iov = &in,
                              .msg_iovlen = 1,
                              .msg_control = control.bytes,
                              .msg_controllen = sizeof control.bytes};
    if (recvmsg(socket, &message, MSG_CMSG_CLOEXEC | MSG_WAITALL) != sizeof handshake ||
        handshake.magic != NODEI_HANDSHAKE_MAGIC || handshake.text_len > sizeof text - 1)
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
    void *at = mmap(first ? NULL : node->shared_state, sizeof(struct nodei_shared_state),
                    PROT_READ | PROT_WRITE, first ? MAP_SHARED : MAP_SHARED | MAP_FIXED, fd, 0);
    if (at == MAP_FAILED) {
        close(fd);
        return base_err_set(err, BASE_E_NOMEM, "shared memory: %s", strerror(errno));
    }
    if (!first)
        close(node->shared_state_fd);
    if (first)
        node->shared_state = at;
    node->shared_state_fd = fd;
    int64_t last_us = atomic_load(&node->shared_state->last_us);
    while (last_us < known_us &&
           !atomic_compare_exchange_weak(&node->shared_state->last_us, &last_us, known_us))
        ;
    return BASE_OK;
}

/* Connects to the owner's socket and stores the descriptor in *out. Returns UNAVAILABLE if no owner
 * listens, and UNAUTHORIZED if this user is not served. */
static int connect_owner(const struct node *node, int *out, struct base_err *err)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    char path[NODEI_PATH_LEN_MAX];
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
                          "cannot connect to %s: %s", path, strerror(errno));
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

/* Opens a connection to the directory's current owner. The caller must hold node->owner_lock if the
 * node has not mapped the shared state yet. */
static int open_conn(struct node *node, struct conn **out, struct base_err *err)
{
    struct conn *conn = calloc(1, sizeof *conn);
    int socket, fds[2] = {-1, -1};
    *out = NULL;
    if (!conn)
        return base_err_no_memory(err, "connect to the process that owns the data directory");
    if (atomic_load(&node->attachment->pool.count) >=
        NODEI_IPC_CONNECTIONS_MAX) { /* the owner would reject it */
        free(conn);
        return base_err_set(
            err, BASE_E_LIMIT,
            "too many concurrent requests to the process that owns the data directory (limit %u)",
            NODEI_IPC_CONNECTIONS_MAX);
    }
    conn->owner_generation = atomic_load(&node->attachment->owner_generation);
    int rc = connect_owner(node, &socket, err);
    if (rc == BASE_OK)
        rc = do_handshake(node, socket, NODEI_ATTACH_AS_CLIENT, fds, err);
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
    if (rc == BASE_OK) {
        conn->channel.socket = socket;
        nodei_pool_add(&node->attachment->pool, &conn->pooled);
        *out = conn;
        return rc;
    }
    if (conn->channel.area)
        nodei_channel_fini(&conn->channel);
    if (socket >= 0)
        close(socket);
    free(conn);
    return rc;
}

static void free_conn(struct nodei_attachment *a, struct conn *conn)
{
    if (!conn)
        return;
    nodei_pool_remove(&a->pool, &conn->pooled);
    nodei_channel_fini(&conn->channel);
    free(conn);
}

static struct conn *take_conn(struct nodei_attachment *a)
{
    struct nodei_pool_entry *one = nodei_pool_take(&a->pool, NULL, NULL);
    return one ? BASE_CONTAINER(one, struct conn, pooled) : NULL;
}

static void release_conn(struct nodei_attachment *a, struct conn *conn)
{
    if (conn->owner_generation != atomic_load(&a->owner_generation) ||
        !nodei_pool_put(&a->pool, &conn->pooled))
        free_conn(a, conn);
}

/* Requests. */

/* Wait policy that continues until the session is interrupted. */
static bool is_uninterrupted(void *ctx)
{
    return !nodei_interrupted(ctx);
}

/* A request in flight. */
struct call {
    struct node *node;
    struct node_session *session; /* checked for interrupts; may be NULL */
    const struct base_slice *parts;
    size_t count;
    bool is_non_idempotent; /* must not be resent if the owner exits while it has the request */
    struct conn *conn;
    bool uses_secondary; /* handled by the secondary instance */
};

static struct nodei_wait_policy wait_policy_of(const struct call *call)
{
    return (struct nodei_wait_policy){call->session ? is_uninterrupted : NULL, call->session};
}

/* Takes an idle connection or opens a new one. Returns LIMIT if the connection limit of this
 * process or of the owner is still reached after 10 s. */
static int acquire_conn(struct call *call, struct base_err *err)
{
    struct nodei_attachment *a = call->node->attachment;
    for (unsigned polls = 0;; polls++) {
        call->conn = take_conn(a);
        if (call->conn)
            return BASE_OK;
        int rc = open_conn(call->node, &call->conn, err);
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

/* Sends the request, finding a new owner if necessary. On success, call->conn is NULL if the
 * request is to be handled in this process, as the new owner or by the secondary instance. */
static int begin_call(struct call *call, struct base_err *err)
{
    struct node *node = call->node;
    struct nodei_attachment *a = node->attachment;
    const struct nodei_wait_policy policy = wait_policy_of(call);
    if (!a)
        return base_err_no_memory(err,
                                  "send a request to the process that owns the data directory");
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
            int rc = find_owner(node, owner_generation, err);
            if (rc != BASE_OK)
                return rc;
            continue;
        }
        int rc = acquire_conn(call, err);
        if (rc == BASE_OK &&
            (call->conn->owner_generation != owner_generation ||
             (call->is_non_idempotent && nodei_channel_is_closed(&call->conn->channel)))) {
            free_conn(a, call->conn); /* its owner exited while it was idle */
            call->conn = NULL;
            continue;
        }
        if (rc == BASE_OK)
            rc = nodei_channel_send(&call->conn->channel, call->parts, call->count, &policy, err);
        if (rc == BASE_OK)
            return rc;
        free_conn(call->node->attachment, call->conn);
        call->conn = NULL;
        if (rc != BASE_E_CLOSED && rc != BASE_E_UNAVAILABLE && rc != BASE_E_UNAUTHORIZED)
            return rc;
        rc = find_owner(node, owner_generation, err);
        if (rc != BASE_OK)
            return rc;
    }
}

/* Replaces the contents of `response` with the response. Returns CLOSED if the owner exited before
 * responding. */
static int end_call(struct call *call, struct base_buf *response, struct base_err *err)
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
        release_conn(call->node->attachment, call->conn);
    else
        free_conn(call->node->attachment, call->conn);
    call->conn = NULL;
    return rc;
}

/* Parses a response. Sets *body and returns the owner's result code, with its message in *err. */
static int parse_response(const struct base_buf *response, struct base_slice *body,
                          struct base_err *err)
{
    struct base_reader in = base_reader(base_buf_view(response));
    struct base_slice text = {0};
    uint8_t rc;
    if (!base_get_u8(&in, &rc) || (rc != BASE_OK && !base_get_bytes(&in, &text)))
        return base_err_set(err, BASE_E_CORRUPT,
                            "malformed response from the process that owns the data directory");
    *body = base_slice(in.p, base_reader_left(&in));
    if (rc == BASE_E_VERSION)
        return base_err_set(err, rc,
                            "%.*s (if the process that owns the data directory runs a release "
                            "before 0.3.0, restart it with a later one)",
                            BASE_SLICE_ARG(text));
    return rc == BASE_OK ? BASE_OK : base_err_set(err, rc, "%.*s", BASE_SLICE_ARG(text));
}

static int report_unknown_outcome(const struct node *node, struct base_err *err)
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
    struct call call = {.node = node,
                        .session = session,
                        .parts = parts,
                        .count = count,
                        .is_non_idempotent = !can_resend};
    unsigned attempts = 0;
    int rc;
    do {
        attempts++;
        call.is_non_idempotent |= session && session->reads.is_guarded; /* avoids a dead owner */
        rc = begin_call(&call, err);
        if (rc == BASE_OK)
            rc = end_call(&call, response, err);
    } while (rc == BASE_E_CLOSED && can_resend);
    if (rc == BASE_E_CLOSED)
        return report_unknown_outcome(node, err);
    if (rc == BASE_OK)
        rc = parse_response(response, body, err);
    /* If the first attempt of a commit took effect, the second conflicts with it. */
    return rc == BASE_E_CONFLICT && attempts > 1 ? report_unknown_outcome(node, err) : rc;
}

/* Executes a request that consists only of its type byte. */
static int call_without_body(struct node *node, enum nodei_ipc_request what,
                             struct base_buf *response, struct base_slice *body,
                             struct base_err *err)
{
    const uint8_t byte = (uint8_t)what;
    const struct base_slice part = {&byte, 1};
    return nodei_call_owner(node, NULL, &part, 1, true, response, body, err);
}

/* Operations of struct nodei_remote_owner_ops. */

static int read_schema(struct node *node, struct base_err *err)
{
    struct base_buf response;
    struct base_slice body;
    struct model_schema *schema;
    base_buf_init(&response, SIZE_MAX / 2);
    int rc = call_without_body(node, NODEI_REQUEST_SCHEMA, &response, &body, err);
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
    struct base_err err = {0};
    if (atomic_load(&node->reads_files) && node->attachment &&
        nodei_secondary_get_epoch(node->attachment->secondary) == atomic_load(&node->schema_epoch))
        return;
    (void)read_schema(node, &err); /* on failure, keep the old schema until the next call */
}

/* Asks the owner to raise the timestamp limit, the bound on disk that must stay above all issued
 * write timestamps. */
static void renew_timestamps(struct node *node)
{
    struct base_buf response;
    struct base_slice body;
    struct base_err err = {0};
    /* a read-only process never stores the timestamps that it issues */
    if (atomic_load(&node->is_reader))
        return;
    base_buf_init(&response, SIZE_MAX / 2);
    /* on failure, the next caller retries */
    (void)call_without_body(node, NODEI_REQUEST_TIMESTAMP, &response, &body, &err);
    base_buf_fini(&response);
}

static int admin_at_owner(struct node *node, struct node_session *caller, const char *command,
                          const char *const *args, size_t arg_count, struct base_buf *json,
                          struct base_err *err)
{
    struct base_buf request, response;
    struct base_slice body;
    base_buf_init(&request, 1u << 20);
    base_buf_init(&response, SIZE_MAX / 2);
    int rc = base_buf_put_u8(&request, NODEI_REQUEST_ADMIN);
    if (rc == BASE_OK)
        rc = base_buf_put_bytes(&request, base_slice(command, strlen(command) + 1));
    for (size_t i = 0; rc == BASE_OK && i < arg_count; i++)
        rc = base_buf_put_bytes(&request, base_slice(args[i], strlen(args[i]) + 1));
    struct base_slice part = base_buf_view(&request);
    rc = rc == BASE_OK ? nodei_call_owner(node, caller, &part, 1, false, &response, &body, err)
                       : base_err_set(err, rc, "%s: %s", command, base_err_describe(rc));
    if (rc == BASE_OK && base_buf_put_slice(json, body) != BASE_OK)
        rc = base_err_no_memory(err, command);
    base_buf_fini(&request);
    base_buf_fini(&response);
    return rc;
}

static const struct nodei_remote_owner_ops remote_owner = {refresh_schema, renew_timestamps,
                                                           admin_at_owner};

static struct nodei_attachment *attachment_new(void)
{
    struct nodei_attachment *a = calloc(1, sizeof *a);
    if (!a || !(a->secondary = nodei_secondary_new())) {
        free(a);
        return NULL;
    }
    pthread_mutex_init(&a->pool.mutex, NULL);
    return a;
}

int nodei_attach(struct node *node, struct base_err *err)
{
    struct conn *conn;
    if (!node->attachment)
        node->attachment = attachment_new();
    if (!node->attachment)
        return base_err_no_memory(err, "attach");
    atomic_fetch_add(&node->attachment->owner_generation, 1);
    int rc = open_conn(node, &conn, err);
    if (rc != BASE_OK)
        return rc;
    release_conn(node->attachment, conn);
    nodei_detach_from_files(node);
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

void nodei_detach_from_files(struct node *node)
{
    if (atomic_exchange(&node->reads_files, false) && node->attachment)
        nodei_secondary_unload(node->attachment->secondary);
}

int nodei_attach_schema(struct node *node, struct base_err *err)
{
    pthread_mutex_lock(&node->schema_mutex);
    bool known = node->schema != NULL;
    pthread_mutex_unlock(&node->schema_mutex);
    return known ? BASE_OK : read_schema(node, err);
}

int nodei_ipc_request_takeover(struct node *node, struct base_err *err)
{
    int socket, fds[2] = {-1, -1};
    int rc = connect_owner(node, &socket, err);
    if (rc != BASE_OK)
        return rc;
    rc = do_handshake(node, socket, NODEI_ATTACH_TAKE_OVER, fds, err);
    for (int i = 0; i < 2; i++)
        if (fds[i] >= 0)
            close(fds[i]);
    close(socket);
    return rc;
}

int nodei_ipc_become_client(struct node *node)
{
    if (!node->attachment)
        node->attachment = attachment_new();
    if (!node->attachment)
        return BASE_E_NOMEM;
    atomic_store(&node->remote_owner, &remote_owner);
    node->backend = &nodei_backend_attached;
    return BASE_OK;
}

void nodei_ipc_attach_child(struct node *node)
{
    if (nodei_ipc_become_client(node) != BASE_OK)
        node->backend = &nodei_backend_attached; /* its requests then fail with NOMEM */
}

void nodei_detach(struct node *node)
{
    struct nodei_attachment *a = node->attachment;
    if (!a)
        return;
    for (struct conn *conn; (conn = take_conn(a)) != NULL;)
        free_conn(a, conn);
    nodei_secondary_free(a->secondary);
    pthread_mutex_destroy(&a->pool.mutex);
    free(a);
    node->attachment = NULL;
    atomic_store(&node->remote_owner, NULL);
}

/* Operations of struct nodei_backend. */

/* Implements nodei_backend.wait. Returns at once, because each request finds an owner itself. */
static int wait_ready(struct node *node, const struct node_session *session, struct base_err *err)
{
    (void)node, (void)session, (void)err;
    return BASE_OK;
}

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

/* Implements nodei_backend.commit_spill. If the owner exits meanwhile, the next one gets the
 * request, unless the spill has guards, which the rows of a successful attempt would violate. */
static int commit_spill_at_owner(struct node_session *session, struct lsm_spill *spill,
                                 struct base_err *err)
{
    struct node *node = session->node;
    uint8_t request[1 + BASE_VARINT_LEN_MAX] = {NODEI_REQUEST_COMMIT_SPILL};
    struct base_buf commit, response;
    struct base_slice body;
    size_t run_count = 0;
    if (spill)
        lsm_spill_get_runs(spill, &run_count);
    base_buf_init(&commit, SIZE_MAX / 2);
    base_buf_init(&response, SIZE_MAX / 2);
    int rc = node_enable_writes(node, err);
    if (rc == BASE_OK)
        rc = nodei_put_commit_head(session, &commit, err);
    const struct base_slice parts[] = {
        base_buf_view(&commit),
        {request, (size_t)(base_put_varint(request + 1, run_count) - request)}};
    struct call call = {.node = node,
                        .session = session,
                        .parts = parts,
                        .count = BASE_COUNT(parts),
                        .is_non_idempotent =
                            spill && (nodei_spill_has_guards(spill) || session->reads.is_guarded)};
    while (rc == BASE_OK && (rc = begin_call(&call, err)) == BASE_OK && call.conn) {
        rc = nodei_send_spill(session, &call.conn->channel, spill, &response, err);
        free_conn(node->attachment, call.conn);
        call.conn = NULL;
        if (rc == BASE_E_CLOSED && !call.is_non_idempotent) {
            rc = BASE_OK;
            continue;
        }
        if (rc == BASE_E_CLOSED)
            rc = report_unknown_outcome(node, err);
        else if (rc == BASE_OK && (rc = parse_response(&response, &body, err)) == BASE_E_VERSION)
            rc = nodei_report_size_exceeded(node, err,
                                            "the process that owns the data directory is "
                                            "a member of a cluster");
        base_buf_fini(&commit);
        base_buf_fini(&response);
        return rc;
    }
    base_buf_fini(&commit);
    base_buf_fini(&response);
    /* Without a connection, this process has become the owner. */
    return rc == BASE_OK ? base_err_set(err, BASE_E_CLOSED, "ownership of the store has changed")
                         : rc;
}

static int change_at_owner(struct node *node, const struct model_change *change,
                           struct base_err *err)
{
    const uint8_t what = NODEI_REQUEST_SCHEMA_CHANGE;
    struct base_buf request, response;
    struct base_slice body;
    base_buf_init(&request, SIZE_MAX / 2);
    base_buf_init(&response, SIZE_MAX / 2);
    int rc = model_change_encode(change, &request);
    const struct base_slice parts[] = {{&what, 1}, base_buf_view(&request)};
    rc = rc == BASE_OK
             ? nodei_call_owner(node, NULL, parts, BASE_COUNT(parts), false, &response, &body, err)
             : base_err_set(err, rc, "schema change: %s", base_err_describe(rc));
    base_buf_fini(&request);
    base_buf_fini(&response);
    return rc;
}

/* Paged reads. */

struct owner_pages {
    struct nodei_pages pages;
    struct node_session *session;
    struct model_command command;
    struct base_buf request;
    struct base_slice part; /* the entire request */
    int consistency;
    /* Double buffering: the owner produces the next page while the current one is read. */
    struct base_buf responses[2];
    int at;           /* Index of the response that is being read. */
    struct call call; /* in flight if `requested` is set */
    bool requested;
    struct base_buf after; /* the position after which the next page starts */
    uint32_t *columns;     /* storage for the columns of a projected command */
    size_t column_cap;
};

static struct owner_pages *owner_pages_of(struct nodei_pages *pages)
{
    return BASE_CONTAINER(pages, struct owner_pages, pages);
}

/* Sends the request for the next page without waiting, unless take_page() has already sent it as a
 * prefetch. */
static int request_page(struct nodei_pages *pages, struct base_err *err)
{
    struct owner_pages *p = owner_pages_of(pages);
    if (p->requested)
        return BASE_OK;
    base_buf_reset(&p->request);
    int rc = base_buf_put_u8(&p->request, NODEI_REQUEST_PROJECTED_PAGE);
    if (rc == BASE_OK)
        rc = base_buf_put_u8(&p->request, (uint8_t)p->consistency);
    if (rc == BASE_OK)
        rc = model_command_encode(&p->command, &p->request);
    if (rc != BASE_OK)
        return base_err_set(err, rc, "read: %s", base_err_describe(rc));
    p->part = base_buf_view(&p->request);
    p->call = (struct call){
        .node = p->session->node, .session = p->session, .parts = &p->part, .count = 1};
    rc = begin_call(&p->call, err);
    p->requested = rc == BASE_OK;
    return rc;
}

/* Advances the command so that the next page starts after `end`. */
static int advance_command(struct owner_pages *p, const struct model_page_end *end,
                           struct base_err *err)
{
    base_buf_reset(&p->after);
    int rc = base_buf_put_slice(&p->after, end->pkey);
    if (rc == BASE_OK)
        rc = base_buf_put_slice(&p->after, end->ckey);
    if (rc != BASE_OK)
        return base_err_set(err, rc, "read: %s", base_err_describe(rc));
    p->command.after_pkey = base_slice(p->after.data, end->pkey.len);
    p->command.after_ckey = base_slice(p->after.data + end->pkey.len, end->ckey.len);
    p->command.rows_before = end->partition_rows;
    return BASE_OK;
}

/* Receives the requested page, asking again if the owner has exited. From the second page on, it
 * prefetches the next one. */
static int take_page(struct nodei_pages *pages, struct base_slice *page, bool *more,
                     struct base_err *err)
{
    struct owner_pages *p = owner_pages_of(pages);
    struct base_buf *response = &p->responses[p->at ^= 1];
    struct model_page_end end;
    bool first = !p->command.after_pkey.len;
    int rc = end_call(&p->call, response, err);
    p->requested = false;
    while (rc == BASE_E_CLOSED) {
        rc = request_page(pages, err);
        if (rc == BASE_OK)
            rc = end_call(&p->call, response, err);
        p->requested = false;
    }
    if (rc == BASE_OK)
        rc = parse_response(response, page, err);
    if (rc != BASE_OK)
        return rc;
    rc = model_page_validate(*page, p->command.cmd.reversed,
                             p->command.blocks != MODEL_PAGE_BLOCKS_NONE, &end);
    if (rc == BASE_E_NOMEM)
        return base_err_no_memory(err, "read");
    if (rc != BASE_OK)
        return base_err_set(err, rc,
                            "malformed result page from the process that owns the data directory");
    *more = end.more;
    if (end.more)
        rc = advance_command(p, &end, err);
    return rc == BASE_OK && end.more && !first ? request_page(pages, err) : rc;
}

/* Ends the read. If a page has been requested, receives and discards it, because a connection can
 * be reused only after its response has been read. The wait is short because pages are bounded. */
static void close_pages(struct nodei_pages *pages)
{
    struct owner_pages *p = owner_pages_of(pages);
    struct base_err err = {0};
    if (p->requested)
        (void)end_call(&p->call, &p->responses[0], &err);
    p->requested = false;
}

static void free_pages(struct nodei_pages *pages)
{
    struct owner_pages *p = owner_pages_of(pages);
    BASE_ASSERT(!p->requested);
    base_buf_fini(&p->request);
    base_buf_fini(&p->responses[0]);
    base_buf_fini(&p->responses[1]);
    base_buf_fini(&p->after);
    free(p->columns);
    free(p);
}

static const struct nodei_pages_ops pages_ops = {request_page, take_page, close_pages, free_pages};

static struct owner_pages *pages_new(struct node_session *session)
{
    struct owner_pages *p = calloc(1, sizeof *p);
    if (!p)
        return NULL;
    nodei_pages_init(&p->pages, &pages_ops);
    p->session = session;
    struct base_buf *const bufs[] = {&p->request, &p->responses[0], &p->responses[1], &p->after};
    for (size_t i = 0; i < BASE_COUNT(bufs); i++)
        base_buf_init(bufs[i], SIZE_MAX / 2);
    return p;
}

/* Asks the owner for only the values that the command needs, unless those are all. The
 * filters' columns are included, because this process applies the filters again. */
static void project_command(struct owner_pages *p, const struct model_table *table)
{
    struct model_read *cmd = &p->command.cmd;
    p->command.is_projected = cmd->omits_values && cmd->columns &&
                              base_array_reserve((void **)&p->columns, &p->column_cap,
                                                 cmd->column_count + cmd->filter_count + 1,
                                                 sizeof *p->columns) == BASE_OK &&
                              model_read_project(cmd, table, p->columns);
}

/* Implements nodei_pages_open_fn. Sends the request for the first page of `cmd` to the owner. */
static int open_pages(struct node_session *session, const struct model_table *table,
                      const struct model_read *cmd, int consistency, struct nodei_stream *stream,
                      struct base_err *err)
{
    struct owner_pages *p = stream->pages ? owner_pages_of(stream->pages) : pages_new(session);
    /* The transaction's buffered writes are merged into the pages in this process, and can change
     * which rows match a filter or fall within a limit. The owner therefore applies the
     * statement's limits only if there are none, and the filters only if `no_index` is not set. */
    const bool filtered = cmd->filter_count > 0, has_buffered_writes = session->txn.count > 0;
    if (!p)
        return base_err_no_memory(err, "read");
    stream->pages = &p->pages;
    p->consistency = consistency;
    p->command = (struct model_command){
        .cmd = *cmd,
        .limits = {.rows_max =
                       !filtered && !has_buffered_writes && cmd->row_limit < NODEI_IPC_PAGE_ROWS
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
    if (!has_buffered_writes && !stream->raw) /* a projected page must not be merged */
        project_command(p, table);
    p->command.blocks = model_command_choose_blocks(&p->command, table);
    int rc = request_page(&p->pages, err);
    if (rc == BASE_OK)
        nodei_pages_begin(&p->pages, cmd->reversed);
    return rc;
}

static int open_read(struct node_session *session, const struct model_table *table,
                     struct model_read *cmd, int consistency, struct nodei_stream *stream,
                     struct base_err *err)
{
    return nodei_pages_read(session, table, cmd, consistency, stream, open_pages, err);
}

const struct nodei_backend nodei_backend_attached = {
    .reads_ahead = 4,
    .wait = wait_ready,
    .check_table = check_table,
    .check_available = nodei_check_available_at_owner,
    .availability_ttl_ns = NODEI_LOCAL_AVAILABILITY_TTL_NS,
    .write = nodei_write_at_owner,
    .transact = nodei_transact_at_owner,
    .commit_spill = commit_spill_at_owner,
    .read = open_read,
    .release_stream = nodei_pages_release_stream,
    .change = change_at_owner,
    .call_logs = nodei_call_logs_at_owner,
};
