/* NODEI_REQUEST_COMMIT_SPILL: a client process commits a transaction that it has spilled to
 * temporary files (node/buffer/spill.h).
 *
 * The files have no names, so the client passes their descriptors. After the request it sends one
 * message for each run on the connection's socket: a byte, and the descriptor.
 * If the run shares its file with others, the byte has the bit IS_PART, and three le64 follow: the
 * run's offset and size, and the index of the file's first run, which alone has the descriptor.
 * Anything further on the socket, including its end, asks the owner to abandon the commit. The
 * client still waits for the response, so that it knows the outcome, and then discards the
 * connection. */
#include <errno.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/fs.h"
#include "lsm/spill/spill.h"
#include "node/buffer/spill.h"
#include "node/client.h"
#include "node/ipc/channel.h"
#include "node/ipc/ipc_private.h"
#include "node/os/os.h"

enum { IS_PART = 0x80, PART_SIZE = 24 };

/* A message, initially of one byte and one descriptor. */
struct run_message {
    struct msghdr header;
    struct iovec part;
    uint8_t bytes[1 + PART_SIZE];
    _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))];
};

static void init_message(struct run_message *m)
{
    memset(m, 0, sizeof *m);
    m->part = (struct iovec){m->bytes, 1};
    m->header = (struct msghdr){.msg_iov = &m->part,
                                .msg_iovlen = 1,
                                .msg_control = m->control,
                                .msg_controllen = CMSG_LEN(sizeof(int))};
}

/* The owner's side. */

/* Receives a message, and sets *fd to its descriptor or -1. Returns false if it is truncated. */
static bool receive_message(int socket, struct run_message *m, int *fd)
{
    ssize_t len;
    *fd = -1;
    init_message(m);
    do
        len = recvmsg(socket, &m->header, MSG_CMSG_CLOEXEC);
    while (len < 0 && errno == EINTR);
    const struct cmsghdr *head = len == 1 ? CMSG_FIRSTHDR(&m->header) : NULL;
    if (head && head->cmsg_type == SCM_RIGHTS && head->cmsg_len == CMSG_LEN(sizeof *fd))
        memcpy(fd, CMSG_DATA(head), sizeof *fd);
    return len == 1 && (!(m->bytes[0] & IS_PART) ||
                        recv(socket, m->bytes + 1, PART_SIZE, MSG_WAITALL) == PART_SIZE);
}

static int receive_run(int socket, struct lsm_spill *spill, bool keeps_timestamps,
                       struct base_err *err)
{
    struct run_message m;
    struct base_file *file = NULL;
    size_t count;
    int fd;

    const struct lsm_spill_run *runs = lsm_spill_get_runs(spill, &count);
    const bool is_complete = receive_message(socket, &m, &fd), is_part = m.bytes[0] & IS_PART;
    const uint64_t offset = base_get_le64(m.bytes + 1), first = base_get_le64(m.bytes + 17);
    uint64_t size = base_get_le64(m.bytes + 9);

    if (fd < 0 && !(is_part && first < count))
        return base_err_set(err, BASE_E_LIMIT,
                            "process %ld, which owns the data directory, did not receive the "
                            "transaction's temporary files; check its limit on open files",
                            (long)getpid());

    int rc = fd < 0 ? BASE_OK : nodei_file_from_descriptor(fd, "a temporary file", &file, err);
    if (rc == BASE_OK && (!is_complete || m.bytes[0] & ~IS_PART))
        rc = base_err_set(err, BASE_E_CORRUPT, "commit: malformed request");
    if (rc == BASE_OK && !is_part)
        rc = base_file_size(file, &size, err);

    if (rc == BASE_OK)
        return lsm_spill_add_run(spill, file ? file : runs[first].file, offset, size,
                                 keeps_timestamps, err);
    base_file_close(file);
    return rc;
}

bool nodei_handler_is_cancelled(void *handler)
{
    struct pollfd socket = {.fd = ((struct nodei_handler *)handler)->socket, .events = POLLIN};
    return poll(&socket, 1, 0) > 0;
}

int nodei_handle_commit_spill(struct nodei_handler *handler, struct base_reader *in,
                              struct base_err *err)
{
    uint64_t run_count;
    if (!base_get_varint(in, &run_count))
        return base_err_set(err, BASE_E_CORRUPT, "commit: truncated request");
    if (!handler->backend->commit_spill)
        return base_err_set(err, BASE_E_VERSION, "a member of a cluster cannot commit a spill");
    if (run_count == 0)
        return BASE_OK;

    uint8_t order_flags;
    if (!base_get_u8(in, &order_flags))
        return base_err_set(err, BASE_E_CONFIG, NODEI_OLD_CLIENT_ERROR);

    struct lsm_spill *spill = nodei_spill_new(handler->node);
    int rc = spill ? BASE_OK : base_err_no_memory(err, "commit");
    for (uint64_t i = 0; rc == BASE_OK && i < run_count; i++)
        rc = receive_run(handler->socket, spill, i < base_reader_left(in) && in->next[i], err);
    node_session_on_interrupt(handler->session, nodei_handler_is_cancelled, handler);
    if (rc == BASE_OK)
        rc = handler->backend->commit_spill(handler->session, spill, order_flags, err);
    node_session_on_interrupt(handler->session, NULL, NULL);
    lsm_spill_release(spill);
    return rc;
}

/* The client's side. */

static bool send_run(int socket, const struct lsm_spill_run *runs, size_t index)
{
    const struct lsm_spill_run *run = &runs[index];
    const int fd = nodei_file_get_descriptor(run->file);
    struct run_message m;
    uint64_t file_size;
    size_t first = 0;
    ssize_t len;
    init_message(&m);

    /* Several runs can share a file. Its descriptor is sent only with the first of them. */
    while (runs[first].file != run->file)
        first++;
    if (base_file_size(run->file, &file_size, NULL) != BASE_OK || run->size != file_size) {
        m.bytes[0] |= IS_PART;
        base_put_le64(m.bytes + 1, run->offset);
        base_put_le64(m.bytes + 9, run->size);
        base_put_le64(m.bytes + 17, first);
        m.part.iov_len = sizeof m.bytes;
    }

    if (first < index)
        m.header.msg_controllen = 0;
    struct cmsghdr *head = (struct cmsghdr *)(void *)m.control;
    head->cmsg_level = SOL_SOCKET;
    head->cmsg_type = SCM_RIGHTS;
    head->cmsg_len = CMSG_LEN(sizeof fd);
    memcpy(CMSG_DATA(head), &fd, sizeof fd);

    do
        len = sendmsg(socket, &m.header, MSG_NOSIGNAL);
    while (len < 0 && errno == EINTR);
    return len == (ssize_t)m.part.iov_len;
}

struct commit_wait {
    struct node_session *session;
    int socket;
    bool is_cancelled;
};

/* Passes an interrupt on to the owner, and keeps waiting for the response. */
static bool forward_interrupt(void *ctx)
{
    struct commit_wait *wait = ctx;
    if (!wait->is_cancelled && nodei_interrupted(wait->session))
        wait->is_cancelled = send(wait->socket, "", 1, MSG_NOSIGNAL | MSG_DONTWAIT) == 1;
    return true;
}

int nodei_send_spill(struct node_session *session, struct nodei_channel *channel,
                     const struct lsm_spill *spill, struct base_buf *response, struct base_err *err)
{
    struct commit_wait wait = {.session = session, .socket = channel->socket};
    const struct nodei_wait_policy policy = {forward_interrupt, &wait};
    size_t count = 0;
    const struct lsm_spill_run *runs = spill ? lsm_spill_get_runs(spill, &count) : NULL;
    /* If a run cannot be sent, the owner has exited or will report that the run is missing. */
    for (size_t i = 0; i < count && send_run(channel->socket, runs, i); i++)
        continue;
    base_buf_reset(response);
    return nodei_channel_receive(channel, response, &policy, err);
}
