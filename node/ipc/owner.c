/* IPC server of the process that owns a data directory. Each client connection on DIR/socket gets a
 * channel and a thread that serves it.
 *
 * With one thread per channel, a stopped, slow or greedy client delays only itself, and the kernel
 * shares out the CPUs. One more thread accepts connections and detects disconnects. All threads
 * sleep without a timeout while idle, unless the listener has to write heartbeats to the directory
 * lock. The listener also closes a node that has stayed suspended.
 *
 * Invariants:
 *  1. A client is in the list from accept() until its thread ends. Its channel exists from the
 *     handshake until then.
 *  2. Only processes of this user, of the directory's owner and of root are accepted.
 *  3. A forked child keeps none of these sockets (net/fork.h). Otherwise clients would not
 *     notice the exit of its parent. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/assert_locked.h"
#include "base/log.h"
#include "base/scoped.h"
#include "config.h"
#include "lsm/lsm.h"
#include "net/fork.h"
#include "node/client.h"
#include "node/cluster/cluster.h"
#include "node/core/core.h"
#include "node/ipc/channel.h"
#include "node/ipc/ipc_private.h"
#include "node/os/os.h"
#include "node/serial/conflict/conflict.h"

enum { STACK_SIZE = 512 * 1024, EVENTS = 16, REQUESTS_PER_RELEASE = 256 };
#define CLIENTS_MAX 1000u
#define HANDSHAKE_TIMEOUT_S 5
#define SUSPENSION_NS 250000000
#define OPEN_READS_POLL_US 10000
#define OPEN_READS_POLLS_MAX 200
#define ACCEPT_RETRY_US 10000 /* delay before retrying accept() when out of descriptors */
#define BUFFER_RETAINED_MAX ((size_t)1 << 20) /* larger buffers are freed after each request */

struct client_conn {
    struct nodei_ipc_server *sharing; /* the server that accepted the connection */
    LIST_ENTRY(client_conn) in_server;
    pid_t pid;
    struct nodei_handler handler;
    struct nodei_channel channel; /* has only its socket until the handshake has succeeded */
};

/* The server's state. `mutex` protects the list of clients, `timer` and `is_suspended`. */
struct nodei_ipc_server {
    struct node *node;
    /* The server that this one replaces, or NULL. If the process tries to release the directory but
     * remains the owner, the old listener thread opens the new server. A thread cannot join itself,
     * so the old server is kept here until nodei_ipc_close(). */
    struct nodei_ipc_server *previous;
    int listener, epoll, stop; /* `stop` is an eventfd */
    int timer;                 /* a timerfd that ends a suspension, or -1 */
    ino_t socket_inode; /* of DIR/socket; no other file can get it while `listener` is open */
    bool is_suspended;
    pthread_t thread;
    bool thread_started;
    atomic_bool closing;
    atomic_bool wanted; /* a daemon has asked to take over the directory */
    pthread_mutex_t mutex;
    pthread_cond_t client_removed; /* signaled when a client leaves the list */
    LIST_HEAD(, client_conn) clients;
    unsigned count;
};

/* Shared state. */

int nodei_ipc_create_shared_state(struct node *node, struct base_err *err)
{
    if (node->temporary || node->shared_state != &node->own_shared_state)
        /* a temporary node is not shared, and a former client keeps the memory that it has
         * mapped */
        return BASE_OK;
    int fd;
    void *at;
    BASE_TRY(nodei_create_shared_memory(sizeof *node->shared_state, &fd, &at, err));
    net_block_forks(); /* a child inherits both fields */
    node->shared_state = at;
    atomic_store(&node->shared_state->has_floors, 1);
    node->shared_state_fd = fd;
    net_unblock_forks();
    return BASE_OK;
}

/* Handshake. */

static bool read_all(int fd, void *to, size_t len)
{
    for (size_t at = 0; at < len;) {
        ssize_t n = recv(fd, (uint8_t *)to + at, len - at, 0);
        if (n <= 0 && !(n < 0 && errno == EINTR))
            return false;
        at += n > 0 ? (size_t)n : 0;
    }
    return true;
}

/* Checks that the client's options agree with the owner's settings. `options` is a sequence of
 * NUL-terminated name=value strings. */
static int check_options(const struct node *node, struct base_slice options, struct base_err *err)
{
    BASE_SCOPED(struct node_settings, wanted, 1, err);
    *wanted = node->settings;
    for (size_t at = 0; at < options.len;) {
        const char *name = (const char *)options.data + at;
        size_t len = strnlen(name, options.len - at);
        char copy[2048];
        if (len == options.len - at || len >= sizeof copy)
            return base_err_set(err, BASE_E_CORRUPT, "malformed options");
        memcpy(copy, name, len + 1);
        char *value = strchr(copy, '=');
        if (!value)
            return base_err_set(err, BASE_E_CORRUPT, "malformed options");
        *value++ = 0;
        BASE_TRY(node_settings_set(wanted, copy, value, err));
        at += len + 1;
    }
    return nodei_settings_check_equal(&node->settings, wanted, err);
}

/* Returns OK if the directory can be released, and BUSY if this process is a cluster node or reads
 * are still open after 2 s. The wait runs on the requesting client's thread, so it blocks no other
 * client. */
static int check_can_release(struct node *node, struct base_err *err)
{
    struct lsm_stats stats = {0};
    if (node->cluster)
        return base_err_set(err, BASE_E_BUSY,
                            "process %ld is serving the directory as a node at %s", (long)getpid(),
                            nodei_cluster_address(node));

    for (int i = 0; i < OPEN_READS_POLLS_MAX; i++) {
        pthread_rwlock_rdlock(&node->owner_lock);
        if (node->store)
            lsm_get_stats(node->store, &stats);
        pthread_rwlock_unlock(&node->owner_lock);
        if (stats.open_reads == 0)
            return BASE_OK;
        usleep(OPEN_READS_POLL_US);
    }

    return base_err_set(
        err, BASE_E_BUSY,
        "process %ld owns the directory and has open read statements; finish or reset them",
        (long)getpid());
}

/* Reads the client's handshake, and checks its version and its options or takeover request. */
static int receive_handshake(const struct client_conn *conn, enum nodei_attach_mode *attach_mode,
                             struct base_err *err)
{
    struct nodei_handshake handshake;
    BASE_SCOPED(uint8_t, text, NODEI_HANDSHAKE_TEXT_MAX, err);
    /* After UNAVAILABLE the client may simply retry. */
    if (!read_all(conn->channel.socket, &handshake, sizeof handshake))
        return base_err_set(err, BASE_E_UNAVAILABLE,
                            "the handshake timed out or the owner is closing");
    if (handshake.magic != NODEI_HANDSHAKE_MAGIC || handshake.text_len > NODEI_HANDSHAKE_TEXT_MAX ||
        !read_all(conn->channel.socket, text, handshake.text_len))
        return base_err_set(err, BASE_E_CORRUPT, "invalid handshake");

    if (handshake.version != NODEI_IPC_VERSION)
        return base_err_set(
            err, BASE_E_VERSION,
            "process %ld, which owns the directory, uses a different library version (%s; sharing "
            "protocol version %u, not %u); use the same version in all processes",
            (long)getpid(), PACKAGE_VERSION, NODEI_IPC_VERSION, handshake.version);

    *attach_mode = (enum nodei_attach_mode)handshake.attach_mode;
    if (*attach_mode == NODEI_ATTACH_TAKE_OVER)
        return check_can_release(conn->sharing->node, err);
    return check_options(conn->sharing->node, base_slice(text, handshake.text_len), err);
}

/* Sends the handshake response. On success it passes `fds`, the memory of the channel and of the
 * shared state, if there is a channel. */
static bool send_handshake(int socket, int rc, const struct base_err *err, const int fds[2])
{
    struct nodei_handshake handshake = {.magic = NODEI_HANDSHAKE_MAGIC,
                                        .version = NODEI_IPC_VERSION,
                                        .rc = (uint32_t)rc,
                                        .text_len = rc ? (uint32_t)strlen(base_err_text(err)) : 0};
    struct iovec parts[2] = {{&handshake, sizeof handshake},
                             {(void *)base_err_text(err), handshake.text_len}};
    union {
        char bytes[CMSG_SPACE(2 * sizeof(int))];
        struct cmsghdr align;
    } control = {{0}};
    struct msghdr message = {.msg_iov = parts, .msg_iovlen = rc ? 2 : 1};

    if (!rc && fds[0] >= 0) {
        message.msg_control = control.bytes;
        message.msg_controllen = sizeof control.bytes;
        struct cmsghdr *head = CMSG_FIRSTHDR(&message);
        head->cmsg_level = SOL_SOCKET;
        head->cmsg_type = SCM_RIGHTS;
        head->cmsg_len = CMSG_LEN(2 * sizeof(int));
        memcpy(CMSG_DATA(head), fds, 2 * sizeof(int));
    }

    return sendmsg(socket, &message, MSG_NOSIGNAL) ==
           (ssize_t)(sizeof handshake + handshake.text_len);
}

/* Wakes the listener thread, which releases the directory if that was requested and then exits. */
static void wake_listener(const struct nodei_ipc_server *sharing)
{
    const uint64_t one = 1;
    ssize_t n = write(sharing->stop, &one, sizeof one);
    BASE_ASSERT(n == sizeof one);
}

/* Performs the owner's handshake. Returns true if the client now has a channel to be served. If
 * `refusal_rc` is an error code, the client is rejected with it and with the text in *err. */
static bool do_handshake(struct client_conn *conn, int refusal_rc, struct base_err *err)
{
    struct nodei_ipc_server *sharing = conn->sharing;
    const struct timeval timeout = {.tv_sec = HANDSHAKE_TIMEOUT_S};
    int fds[2] = {-1, sharing->node->shared_state_fd};

    (void)setsockopt(conn->channel.socket, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    (void)setsockopt(conn->channel.socket, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);

    struct nodei_channel channel = {.socket = -1};
    enum nodei_attach_mode attach_mode = NODEI_ATTACH_AS_CLIENT;
    int rc = refusal_rc ? refusal_rc : receive_handshake(conn, &attach_mode, err);
    if (rc == BASE_OK && attach_mode == NODEI_ATTACH_AS_CLIENT &&
        /* reported as LIMIT, which the client retries */
        nodei_channel_create_server(&channel, &fds[0], err) != BASE_OK)
        rc = base_err_wrap(err, BASE_E_LIMIT, "process %ld, which owns the directory",
                           (long)getpid());

    bool sent = send_handshake(conn->channel.socket, rc, err, fds);
    if (rc == BASE_OK && attach_mode == NODEI_ATTACH_TAKE_OVER) {
        atomic_store(&sharing->wanted, true);
        wake_listener(sharing);
        return false;
    }

    if (fds[0] >= 0)
        close(fds[0]);
    if (rc != BASE_OK || !sent) {
        nodei_channel_fini(&channel);
        return false;
    }

    pthread_mutex_lock(&sharing->mutex);
    channel.socket = conn->channel.socket;
    conn->channel = channel;
    struct epoll_event event = {.events = EPOLLRDHUP | EPOLLONESHOT, .data.ptr = conn};
    bool watched = epoll_ctl(sharing->epoll, EPOLL_CTL_ADD, channel.socket, &event) == 0;
    /* Hang up if the client's exit could not be detected, or if disconnect_all() ran during the
     * handshake. The client may already have sent a request. The channel then either answers it or
     * reports to the client that it was not accepted. */
    if (!watched || sharing->closing)
        nodei_channel_hang_up(&conn->channel);
    pthread_mutex_unlock(&sharing->mutex);
    return true;
}

/* Serving requests. */

/* Releases the snapshots of the client's statements that have ended. Returns true if others
 * remain. */
static bool release_ended_snapshots(void *arg)
{
    struct nodei_handler *handler = arg;
    handler->may_have_snapshots =
        nodei_store_txns_reap(handler->node, atomic_load(&handler->client_id), false);
    return handler->may_have_snapshots;
}

/* Waits for the next request, and meanwhile looks for snapshots to release. */
static int receive_request(struct client_conn *conn, struct base_buf *request, struct base_err *err)
{
    const struct nodei_wait_policy policy = {release_ended_snapshots, &conn->handler};
    base_buf_reset(request);

    const int rc = conn->handler.may_have_snapshots
                       ? nodei_channel_receive(&conn->channel, request, &policy, err)
                       : BASE_E_INTERRUPTED;
    return rc == BASE_E_INTERRUPTED ? nodei_channel_receive(&conn->channel, request, NULL, err)
                                    : rc;
}

static void serve_requests(struct client_conn *conn)
{
    struct nodei_handler *handler = &conn->handler;
    struct base_buf request, response;
    struct base_err err = {0};
    base_buf_init(&request, (size_t)1 << 30);
    base_buf_init(&response, (size_t)2047 << 20); /* has room for the largest row */

    pthread_mutex_lock(&conn->sharing->mutex); /* other threads read handler->client_id */
    int rc = nodei_handler_init(handler, conn->sharing->node, &err);
    pthread_mutex_unlock(&conn->sharing->mutex);
    handler->socket = conn->channel.socket;
    handler->closing = &conn->sharing->closing;
    if (rc == BASE_OK)
        handler->session->client_pid = conn->pid;

    for (unsigned count = 1; rc == BASE_OK; count++) {
        if (count % REQUESTS_PER_RELEASE == 0 && handler->may_have_snapshots)
            (void)release_ended_snapshots(handler);
        rc = receive_request(conn, &request, &err);
        if (rc == BASE_OK)
            rc = nodei_handle_request(handler, base_buf_view(&request), &response);
        struct base_slice all = base_buf_view(&response);
        if (rc == BASE_OK)
            rc = nodei_channel_send(&conn->channel, &all, 1, NULL, &err);
        base_buf_free_if_large(&request, BUFFER_RETAINED_MAX);
        base_buf_free_if_large(&response, BUFFER_RETAINED_MAX);
    }

    nodei_handler_fini(handler);
    base_buf_fini(&request);
    base_buf_fini(&response);
}

static void remove_client(struct client_conn *conn)
{
    struct nodei_ipc_server *sharing = conn->sharing;
    pthread_mutex_lock(&sharing->mutex);
    BASE_ASSERT(sharing->count > 0);
    LIST_REMOVE(conn, in_server);
    sharing->count--;

    /* The transactions of a process end with its last connection. */
    const uint64_t client_id = atomic_load(&conn->handler.client_id);
    const struct client_conn *other = LIST_FIRST(&sharing->clients);
    while (other && atomic_load(&other->handler.client_id) != client_id)
        other = LIST_NEXT(other, in_server);
    (void)nodei_store_txns_reap(sharing->node, client_id, other == NULL);

    nodei_channel_fini(&conn->channel); /* closing the socket also removes it from the epoll set */
    pthread_cond_signal(&sharing->client_removed);
    pthread_mutex_unlock(&sharing->mutex);
    free(conn);
}

static void *run_client_thread(void *ctx)
{
    struct client_conn *conn = ctx;
    struct base_err err = {0};
    if (do_handshake(conn, BASE_OK, &err))
        serve_requests(conn);
    remove_client(conn);
    return NULL;
}

/* Accepting and disconnecting clients. */

bool nodei_ipc_is_user_allowed(const struct node *node, uid_t server, uid_t client)
{
    struct stat dir;
    return client == server || client == 0 || (stat(node->dir, &dir) == 0 && client == dir.st_uid);
}

static int check_client_limits(const struct nodei_ipc_server *sharing, pid_t pid,
                               struct base_err *err)
{
    unsigned process_count = 0;
    const struct client_conn *conn;
    LIST_FOREACH (conn, &sharing->clients, in_server)
        process_count += conn->pid == pid;
    if (process_count < NODEI_IPC_CONNECTIONS_MAX && sharing->count < CLIENTS_MAX)
        return BASE_OK;
    return base_err_set(err, BASE_E_LIMIT,
                        "too many connections to process %ld, which owns the directory: %u in "
                        "total, %u of them from process %ld (limits: %u in total, %u per process)",
                        (long)getpid(), sharing->count, process_count, (long)pid, CLIENTS_MAX,
                        NODEI_IPC_CONNECTIONS_MAX);
}

/* Accepts a connection and adds it to the list. Returns NULL on failure or for an unauthorized
 * user. If a connection limit is reached, it still returns the connection, and sets *refusal_rc to
 * LIMIT so that the caller can send the refusal. */
static struct client_conn *accept_client(struct nodei_ipc_server *sharing, int *refusal_rc,
                                         struct base_err *err)
{
    BASE_ASSERT_LOCKED(&sharing->mutex);

    struct ucred peer_cred = {.pid = 0};
    socklen_t len = sizeof peer_cred;
    int socket = net_accept(sharing->listener, NULL, NULL, 0);
    *refusal_rc = BASE_OK;
    if (socket < 0) { /* the connection stays pending, so epoll reports it again at once */
        if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM)
            usleep(ACCEPT_RETRY_US);
        return NULL;
    }

    struct client_conn *conn = calloc(1, sizeof *conn);
    if (!conn || getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer_cred, &len) != 0 ||
        !nodei_ipc_is_user_allowed(sharing->node, geteuid(), peer_cred.uid)) {
        close(socket);
        free(conn);
        return NULL;
    }

    *conn =
        (struct client_conn){.sharing = sharing, .pid = peer_cred.pid, .channel.socket = socket};
    node_forbid_suspension(sharing->node); /* a client keeps the shared state */
    *refusal_rc = sharing->is_suspended
                      ? base_err_set(err, BASE_E_UNAVAILABLE, "the owner is closing")
                      : check_client_limits(sharing, peer_cred.pid, err);
    LIST_INSERT_HEAD(&sharing->clients, conn, in_server);
    sharing->count++;
    return conn;
}

/* Accepts one connection and starts its thread, or rejects it. */
static void start_client(struct nodei_ipc_server *sharing)
{
    struct base_err err = {0};
    int rc;
    pthread_mutex_lock(&sharing->mutex);
    struct client_conn *conn = accept_client(sharing, &rc, &err);
    pthread_mutex_unlock(&sharing->mutex);
    if (!conn)
        return;

    pthread_t thread;
    if (rc == BASE_OK && (rc = node_thread_start(&thread, "ringlet-visit", STACK_SIZE,
                                                 run_client_thread, conn, &err)) != BASE_OK)
        base_err_wrap(&err, rc, "process %ld, which owns the directory", (long)getpid());
    if (rc == BASE_OK) {
        pthread_detach(thread);
        return;
    }

    (void)do_handshake(conn, rc, &err);
    remove_client(conn);
}

/* Hangs up the channel of a client that has disconnected, to wake its thread. `wanted` is the
 * client's struct client_conn. The thread may already have ended and freed it, so the pointer is
 * looked up in the list first. */
static void hang_up_client(struct nodei_ipc_server *sharing, const void *wanted)
{
    pthread_mutex_lock(&sharing->mutex);
    struct client_conn *conn;
    LIST_FOREACH (conn, &sharing->clients, in_server)
        if (conn == wanted && conn->channel.area)
            nodei_channel_hang_up(&conn->channel);
    pthread_mutex_unlock(&sharing->mutex);
}

/* Disconnects all clients, waits for their threads to finish, and closes the listening socket. */
static void disconnect_all(struct nodei_ipc_server *sharing)
{
    pthread_mutex_lock(&sharing->mutex);
    atomic_store(&sharing->closing, true);
    struct client_conn *conn;
    LIST_FOREACH (conn, &sharing->clients, in_server) {
        if (conn->channel.area)
            nodei_channel_hang_up(&conn->channel);
        /* Abort a handshake that is still being read. Only the reading direction is shut down, so
         * that a handshake that has already been read can be answered. */
        else
            (void)shutdown(conn->channel.socket, SHUT_RD);
    }

    while (sharing->count)
        pthread_cond_wait(&sharing->client_removed, &sharing->mutex);
    pthread_mutex_unlock(&sharing->mutex);

    if (sharing->listener >= 0)
        close(sharing->listener);
    sharing->listener = -1;
}

/* Releases the directory. This is the listener thread's last action; if the process remains the
 * owner, a new listener thread is started. */
static void release_directory(struct nodei_ipc_server *sharing)
{
    disconnect_all(sharing);
    sharing->node->lifecycle->yield(sharing->node);
}

/* Handles an expiry of the timer. Returns true if the node has been closed, and `sharing` freed.
 * The timer repeats, because it may expire before the registry has recorded the suspension. */
static bool end_suspension(struct nodei_ipc_server *sharing)
{
    uint64_t count;
    pthread_mutex_lock(&sharing->mutex);
    const bool has_expired = read(sharing->timer, &count, sizeof count) > 0;
    if (!sharing->is_suspended) { /* the node has been resumed, and has stayed open */
        (void)timerfd_settime(sharing->timer, 0, &(struct itimerspec){0}, NULL);
        nodei_dirlock_sign(sharing->node->lock_fd);
    }
    pthread_mutex_unlock(&sharing->mutex);

    return has_expired && nodei_close_if_suspended(sharing->node);
}

static void *run_listener(void *ctx)
{
    struct nodei_ipc_server *sharing = ctx;
    struct epoll_event events[EVENTS];
    const bool is_remote = nodei_dirlock_is_remote(sharing->node->dir);

    for (;;) {
        int n = epoll_wait(sharing->epoll, events, EVENTS,
                           is_remote ? NODEI_DIRLOCK_HEARTBEAT_MS / 2 : -1);
        if (is_remote && !nodei_dirlock_heartbeat(sharing->node->lock_fd))
            base_logf(sharing->node->log, BASE_LOG_ERROR,
                      "%s was taken over by a process on another kernel while this process was "
                      "suspended; terminate this process",
                      sharing->node->dir);

        for (int i = 0; i < n; i++) {
            if (events[i].data.ptr == &sharing->stop) {
                if (atomic_load(&sharing->wanted) && !atomic_load(&sharing->closing))
                    release_directory(sharing);
                return NULL;
            }
            if (events[i].data.ptr == &sharing->listener)
                start_client(sharing);
            else if (events[i].data.ptr != &sharing->timer)
                hang_up_client(sharing, events[i].data.ptr);
            else if (end_suspension(sharing))
                return NULL;
        }
    }
}

/* Opening and closing. */

/* Creates the listening socket. This process holds the directory's lock, so an existing socket is
 * stale and is removed. */
static int make_listener(struct nodei_ipc_server *sharing, struct base_err *err)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int dir;
    BASE_TRY(node_owner_fs_check(&sharing->node->owner_fs, err));
    BASE_TRY(node_open_directory(sharing->node->dir, O_RDONLY, &dir, err));

    /* The directory's own path may not fit into the 107 bytes of an address. */
    snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d/" NODEI_IPC_SOCKET, dir);
    (void)unlinkat(dir, NODEI_IPC_SOCKET, 0);

    sharing->listener = net_socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK);
    int rc = BASE_OK;
    struct stat st;
    if (sharing->listener < 0 ||
        bind(sharing->listener, (const struct sockaddr *)&address, sizeof address) != 0 ||
        listen(sharing->listener, 128) != 0)
        rc = nodei_report_errno(err, "listen on " NODEI_IPC_SOCKET);
    else
        nodei_grant_socket_to_dir_user(dir, NODEI_IPC_SOCKET);
    if (fstatat(dir, NODEI_IPC_SOCKET, &st, AT_SYMLINK_NOFOLLOW) == 0)
        sharing->socket_inode = st.st_ino;
    close(dir);
    return rc;
}

/* Calls epoll_ctl() for *fd. The address `fd` identifies the descriptor's events. */
static int update_epoll(const struct nodei_ipc_server *sharing, int operation, const int *fd,
                        uint32_t events)
{
    struct epoll_event event = {.events = events, .data.ptr = (void *)fd};
    return epoll_ctl(sharing->epoll, operation, *fd, &event);
}

static void server_free(struct nodei_ipc_server *sharing)
{
    if (sharing->thread_started && pthread_equal(sharing->thread, pthread_self())) {
        pthread_detach(sharing->thread); /* see end_suspension() */
    } else if (sharing->thread_started) {
        wake_listener(sharing);
        pthread_join(sharing->thread, NULL);
    }
    disconnect_all(sharing);
    const int fds[] = {sharing->epoll, sharing->stop, sharing->timer};
    for (size_t i = 0; i < BASE_COUNT(fds); i++)
        if (fds[i] >= 0)
            close(fds[i]);
    pthread_mutex_destroy(&sharing->mutex);
    pthread_cond_destroy(&sharing->client_removed);
    free(sharing);
}

static int server_new(struct node *node, struct nodei_ipc_server **out, struct base_err *err)
{
    struct nodei_ipc_server *sharing = calloc(1, sizeof *sharing);
    *out = NULL;
    if (!sharing)
        return base_err_no_memory(err, "share the directory");

    *sharing = (struct nodei_ipc_server){
        .node = node, .listener = -1, .epoll = -1, .stop = -1, .timer = -1};
    pthread_mutex_init(&sharing->mutex, NULL);
    pthread_cond_init(&sharing->client_removed, NULL);

    int rc = make_listener(sharing, err);
    if (rc == BASE_OK) {
        sharing->epoll = epoll_create1(EPOLL_CLOEXEC);
        sharing->stop = eventfd(0, EFD_CLOEXEC);
        if (sharing->epoll < 0 || sharing->stop < 0 ||
            update_epoll(sharing, EPOLL_CTL_ADD, &sharing->listener, 0) != 0 ||
            update_epoll(sharing, EPOLL_CTL_ADD, &sharing->stop, EPOLLIN) != 0)
            rc = nodei_report_errno(err, "epoll");
    }

    if (rc == BASE_OK) {
        rc = node_thread_start(&sharing->thread, "ringlet-share", STACK_SIZE, run_listener, sharing,
                               err);
        sharing->thread_started = rc == BASE_OK;
    }

    if (rc == BASE_OK)
        *out = sharing;
    else
        server_free(sharing);
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "share the directory");
}

int nodei_ipc_open(struct node *node, struct base_err *err)
{
    struct nodei_ipc_server *previous = node->sharing, *sharing;
    if (node->temporary)
        return BASE_OK;
    if (previous && !pthread_equal(previous->thread, pthread_self())) {
        nodei_ipc_close(node);
        previous = NULL;
    }
    BASE_TRY(server_new(node, &sharing, err));
    sharing->previous = previous;
    nodei_set_slow_timeout(node, node->settings.slow_query_log_timeout_ns);
    node->sharing = sharing;
    return BASE_OK;
}

void nodei_ipc_start_accepting(struct node *node)
{
    if (node->sharing) {
        int rc = update_epoll(node->sharing, EPOLL_CTL_MOD, &node->sharing->listener, EPOLLIN);
        BASE_ASSERT(rc == 0);
    }
}

void nodei_ipc_close(struct node *node)
{
    for (struct nodei_ipc_server *sharing; (sharing = node->sharing) != NULL;) {
        struct nodei_ipc_server *previous = sharing->previous;
        server_free(sharing);
        node->sharing = previous;
    }
}

bool nodei_ipc_suspend(struct node *node)
{
    static const struct itimerspec period = {{.tv_nsec = SUSPENSION_NS},
                                             {.tv_nsec = SUSPENSION_NS}};
    struct nodei_ipc_server *sharing = node->sharing;

    pthread_mutex_lock(&sharing->mutex);
    bool has_timer = sharing->timer >= 0;
    if (!has_timer) {
        sharing->timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
        has_timer = update_epoll(sharing, EPOLL_CTL_ADD, &sharing->timer, EPOLLIN) == 0;
    }

    const bool is_suspended = sharing->is_suspended =
        has_timer && atomic_load(&node->may_suspend) &&
        timerfd_settime(sharing->timer, 0, &period, NULL) == 0;
    pthread_mutex_unlock(&sharing->mutex);
    return is_suspended;
}

bool nodei_ipc_resume(struct node *node)
{
    BASE_ASSERT(node->lock_fd >= 0);

    struct nodei_ipc_server *sharing = node->sharing;
    char path[NODE_PATH_LEN_MAX];
    struct stat st;
    snprintf(path, sizeof path, "%s/" NODEI_IPC_SOCKET, node->dir);
    if (lstat(path, &st) != 0 || st.st_ino != sharing->socket_inode)
        return false;

    pthread_mutex_lock(&sharing->mutex);
    sharing->is_suspended = false;
    pthread_mutex_unlock(&sharing->mutex);
    return true;
}
