/* Shared-memory request/response channel (channel.h).
 *
 * `turn` counts handovers in units of STEP. The client may write when the count is even, and the
 * server when it is odd. The side that has the turn writes the next chunk of its message and hands
 * over. If more chunks follow, the receiver hands the turn back without writing anything.
 *
 * Invariants:
 *  1. All fields except `turn` and `sleeping` belong to the side that has the turn.
 *  2. A side sets `sleeping` before its last check of `turn`, and the other side reads `sleeping`
 *     after it has advanced `turn`, so no wake-up is lost. A hang-up also modifies `turn`, because
 *     that is the word that FUTEX_WAIT compares.
 *  3. The server leaves in one atomic step, and only while it is not its turn. A request is
 *     therefore either accepted, and then answered even after a hang-up, or the client learns that
 *     it was not accepted. */
#include "node/ipc/channel.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/c_locale.h"
#include "node/client.h"

#define AREA_MAGIC UINT32_C(0x52474331) /* "1CGR" */
/* Flags in the low bits of `turn`. HUNG_UP means that either side has hung up, and SERVER_LEFT that
 * the server has stopped serving the channel (invariant 3). */
enum { HUNG_UP = 1, SERVER_LEFT = 2, TURN_STEP = 4 };
#define AREA_SIZE ((size_t)256 << 10)
#define POLICY_CHECK_INTERVAL_NS 20000000L /* interval between checks of the wait policy */
#define SPIN_NS 20000                      /* time spent spinning before sleeping */
/* After SPIN_TRIES unsuccessful spins in a row, the next SPIN_BACKOFF_WAITS waits sleep
 * immediately. */
enum { SPIN_TRIES = 4, SPIN_BACKOFF_WAITS = 64 };

struct nodei_channel_memory {
    uint32_t magic;
    _Atomic uint32_t turn;
    _Atomic uint32_t sleeping[2]; /* [0]: client, [1]: server */
    uint32_t len;                 /* bytes in this chunk */
    uint32_t more;                /* another chunk follows */
    _Alignas(64) uint8_t bytes[];
};
#define CHUNK_LEN_MAX (AREA_SIZE - sizeof(struct nodei_channel_memory))

/* Setup. */

int nodei_report_errno(struct base_err *err, const char *what)
{
    int errnum = errno;
    return base_err_set(err, base_err_from_errno(errnum), "%s: %s", what, base_strerror(errnum));
}

int nodei_create_shared_memory(size_t size, int *fd, void **at, struct base_err *err)
{
    *fd = memfd_create("ringlet", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (*fd < 0)
        return nodei_report_errno(err, "shared memory");
    /* Allocate the pages now, because an allocation failure at first use would raise a signal. */
    if (fallocate(*fd, 0, 0, (off_t)size) == 0 &&
        fcntl(*fd, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) == 0 &&
        (*at = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, *fd, 0)) != MAP_FAILED)
        return BASE_OK;
    const int rc = nodei_report_errno(err, "shared memory");
    close(*fd);
    *fd = -1;
    return rc;
}

int nodei_channel_create_server(struct nodei_channel *channel, int *fd, struct base_err *err)
{
    *channel = (struct nodei_channel){.is_server = true, .turn = TURN_STEP, .socket = -1};
    void *at = NULL;
    BASE_TRY(nodei_create_shared_memory(AREA_SIZE, fd, &at, err));
    channel->area = at;
    channel->area->magic = AREA_MAGIC;
    return BASE_OK;
}

int nodei_channel_open_client(struct nodei_channel *channel, int fd, struct base_err *err)
{
    struct stat st;
    *channel = (struct nodei_channel){.socket = -1};
    if (fstat(fd, &st) != 0 || st.st_size != (off_t)AREA_SIZE)
        return base_err_set(err, BASE_E_CORRUPT, "shared memory: unexpected size");
    void *at = mmap(NULL, AREA_SIZE, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (at == MAP_FAILED)
        return nodei_report_errno(err, "shared memory");
    channel->area = at;
    if (channel->area->magic != AREA_MAGIC) {
        nodei_channel_fini(channel);
        return base_err_set(err, BASE_E_CORRUPT, "shared memory: invalid magic number");
    }
    return BASE_OK;
}

void nodei_channel_fini(struct nodei_channel *channel)
{
    if (channel->area)
        munmap(channel->area, AREA_SIZE);
    if (channel->socket >= 0)
        close(channel->socket);
    *channel = (struct nodei_channel){.socket = -1};
}

/* Waiting. */

/* Wakes the other side. The futex is shared between processes, so it cannot be FUTEX_PRIVATE. */
static void wake(_Atomic uint32_t *word)
{
    syscall(SYS_futex, word, FUTEX_WAKE, 1, NULL, NULL, 0);
}

static void sleep_on(_Atomic uint32_t *word, uint32_t value, const struct timespec *timeout)
{
    syscall(SYS_futex, word, FUTEX_WAIT, value, timeout, NULL, 0);
}

void nodei_channel_hang_up(struct nodei_channel *channel)
{
    atomic_fetch_or(&channel->area->turn, HUNG_UP);
    wake(&channel->area->turn);
}

static inline void cpu_relax(void)
{
#if defined __x86_64__ || defined __i386__
    __builtin_ia32_pause();
#elif defined __aarch64__
    __asm__ volatile("yield");
#endif
}

/* Returns the turn counter without its flags. */
static uint32_t strip_turn_flags(uint32_t turn)
{
    return turn & ~(uint32_t)(HUNG_UP | SERVER_LEFT);
}

static bool has_turn(const struct nodei_channel *channel)
{
    return strip_turn_flags(atomic_load_explicit(&channel->area->turn, memory_order_acquire)) ==
           channel->turn;
}

/* Spins briefly and returns true if this side has the turn. Backs off after repeated failures,
 * because spinning wastes CPU time on a busy machine. */
static bool spin_for_turn(struct nodei_channel *channel)
{
    if (has_turn(channel))
        return true;
    if (channel->spins >= SPIN_TRIES) {
        channel->spins = channel->spins == SPIN_TRIES + SPIN_BACKOFF_WAITS ? 0 : channel->spins + 1;
        return false;
    }
    for (const uint64_t end_ns = node_get_monotonic_ns(false) + SPIN_NS;
         node_get_monotonic_ns(false) < end_ns;)
        for (int i = 0; i < 32; i++) {
            if (has_turn(channel)) {
                channel->spins = 0;
                return true;
            }
            cpu_relax();
        }
    channel->spins++;
    return false;
}

/* Returns true if the other process has closed its end of the socket. After the handshake, only
 * the commit of a spill sends data on the socket (spill.c), and never to a client. */
static bool has_peer_exited(const struct nodei_channel *channel)
{
    uint8_t byte;
    return channel->socket >= 0 && recv(channel->socket, &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 0;
}

bool nodei_channel_is_closed(const struct nodei_channel *channel)
{
    return (atomic_load(&channel->area->turn) & HUNG_UP) || has_peer_exited(channel);
}

static int report_disconnect(struct base_err *err)
{
    return base_err_set(err, BASE_E_CLOSED, "the other process has disconnected");
}

/* Waits until this side has the turn. Returns CLOSED if the other side has disconnected or the
 * counter is invalid, and INTERRUPTED if the policy ends the wait. */
static int wait_turn(struct nodei_channel *channel, const struct nodei_wait_policy *policy,
                     struct base_err *err)
{
    static const struct timespec slice = {.tv_nsec = POLICY_CHECK_INTERVAL_NS};
    struct nodei_channel_memory *area = channel->area;
    if (BASE_LIKELY(spin_for_turn(channel)))
        return BASE_OK;

    _Atomic uint32_t *sleeping = &area->sleeping[channel->is_server];
    int rc = BASE_OK;
    for (;;) {
        atomic_store(sleeping, 1);
        uint32_t turn = atomic_load(&area->turn);
        if (strip_turn_flags(turn) == channel->turn)
            break;
        if (strip_turn_flags(turn) + TURN_STEP != channel->turn) {
            rc = report_disconnect(err);
            break;
        }
        if (channel->is_server && (turn & HUNG_UP)) {
            if (!atomic_compare_exchange_strong(&area->turn, &turn, turn | SERVER_LEFT))
                continue;
            rc = report_disconnect(err);
            break;
        }

        if (!channel->is_server && has_peer_exited(channel)) {
            rc = has_turn(channel)
                     ? BASE_OK
                     : report_disconnect(err); /* it may have responded before exiting */
            break;
        }

        sleep_on(&area->turn, turn, channel->is_server && !policy ? NULL : &slice);
        if (has_turn(channel))
            break;
        if (policy && policy->keep_waiting && !policy->keep_waiting(policy->ctx)) {
            rc = base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
            break;
        }
    }

    atomic_store(sleeping, 0);
    return rc;
}

/* Passes the turn to the other side. Returns CLOSED if the server has left. */
static int hand_over(struct nodei_channel *channel, struct base_err *err)
{
    struct nodei_channel_memory *area = channel->area;
    if (atomic_fetch_add(&area->turn, TURN_STEP) & SERVER_LEFT)
        return report_disconnect(err);
    channel->turn += 2 * TURN_STEP;
    if (atomic_load(&area->sleeping[!channel->is_server]))
        wake(&area->turn);
    return BASE_OK;
}

/* Messages. */

/* Copies up to CHUNK_LEN_MAX bytes from offset `at` of the concatenated `parts`. Returns the number
 * of bytes copied. */
static size_t copy_parts(uint8_t *out, const struct base_slice *parts, size_t count, size_t at)
{
    size_t len = 0;
    for (size_t i = 0; i < count && len < CHUNK_LEN_MAX; i++) {
        if (at >= parts[i].len) {
            at -= parts[i].len;
            continue;
        }
        size_t n =
            parts[i].len - at < CHUNK_LEN_MAX - len ? parts[i].len - at : CHUNK_LEN_MAX - len;
        memcpy(out + len, parts[i].data + at, n);
        len += n;
        at = 0;
    }
    return len;
}

int nodei_channel_send(struct nodei_channel *channel, const struct base_slice *parts, size_t count,
                       const struct nodei_wait_policy *policy, struct base_err *err)
{
    struct nodei_channel_memory *area = channel->area;
    size_t total_len = 0, sent = 0;
    for (size_t i = 0; i < count; i++)
        total_len += parts[i].len;

    /* After a hang-up the server still answers a request that it finds, and leaves only when there
     * is none. A client that kept sending could therefore keep it from ever leaving. */
    if (!channel->is_server && (atomic_load(&area->turn) & HUNG_UP))
        return report_disconnect(err);

    for (;;) {
        size_t len = copy_parts(area->bytes, parts, count, sent);
        sent += len;
        area->len = (uint32_t)len;
        area->more = sent < total_len;
        BASE_TRY(hand_over(channel, err));
        if (sent == total_len)
            return BASE_OK;
        BASE_TRY(wait_turn(channel, policy, err));
    }
}

int nodei_channel_receive(struct nodei_channel *channel, struct base_buf *out,
                          const struct nodei_wait_policy *policy, struct base_err *err)
{
    struct nodei_channel_memory *area = channel->area;
    for (;;) {
        BASE_TRY(wait_turn(channel, policy, err));
        size_t len = area->len;
        bool more = area->more;
        if (len > CHUNK_LEN_MAX)
            return base_err_set(err, BASE_E_CORRUPT,
                                "message is larger than the shared memory buffer");
        int rc = base_buf_put(out, area->bytes, len);
        if (rc != BASE_OK)
            return base_err_explain(err, rc, "cannot receive a message");
        if (!more)
            return BASE_OK;
        area->len = area->more = 0;
        BASE_TRY(hand_over(channel, err));
    }
}
