/* Tests the shared-memory channel between two processes. Without these tests, a message could be
 * truncated, a process could wait forever for a peer that has exited, or a peer could make it read
 * beyond the shared buffer. */
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "node/ipc/channel.h"
#include "tests/lib/ck.h"

static struct base_err err;
static struct nodei_channel ours;
static int memory, sockets[2];

/* Forks a child that runs `other` as the server of a new channel. This process is the client. */
static pid_t start(int (*other)(struct nodei_channel *channel))
{
    struct nodei_channel answers;
    ck_assert_int_eq(nodei_channel_create_server(&answers, &memory, &err), 0);
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, sockets), 0);
    pid_t child = fork();
    if (child == 0) {
        close(sockets[0]);
        answers.socket = sockets[1];
        _exit(other(&answers));
    }
    close(sockets[1]);
    nodei_channel_fini(&answers);
    ck_assert_int_eq(nodei_channel_open_client(&ours, memory, &err), 0);
    ours.socket = sockets[0];
    return child;
}

static int end(pid_t child)
{
    int status;
    nodei_channel_fini(&ours);
    close(memory);
    waitpid(child, &status, 0);
    return status;
}

static int echo(struct nodei_channel *channel)
{
    struct base_buf message;
    base_buf_init(&message, 64u << 20);
    for (;;) {
        base_buf_reset(&message);
        if (nodei_channel_receive(channel, &message, NULL, &err) != BASE_OK)
            return err.code == BASE_E_CLOSED ? 0 : 1;
        struct base_slice all = base_buf_view(&message);
        if (nodei_channel_send(channel, &all, 1, NULL, &err) != BASE_OK)
            return 2;
    }
}

TEST_GROUP(.timeout_s = 120);

TEST(messages_of_all_sizes_come_back)
{
    static const size_t sizes[] = {0,      1,       100,     262144 - 64, 262144,  262145,
                                   524288, 3000007, 1 << 20, 7,           20 << 20};
    pid_t child = start(echo);
    struct base_buf answer;
    uint8_t *bytes = malloc(20 << 20);
    for (size_t i = 0; i < 20 << 20; i++)
        bytes[i] = (uint8_t)(i * 2654435761u >> 24);
    base_buf_init(&answer, 64u << 20);
    for (size_t i = 0; i < BASE_COUNT(sizes); i++) {
        const size_t cut = sizes[i] / 3;
        const struct base_slice parts[] = {{bytes, cut}, {NULL, 0}, {bytes + cut, sizes[i] - cut}};
        base_buf_reset(&answer);
        ck_assert_int_eq(nodei_channel_send(&ours, parts, 3, NULL, &err), 0);
        ck_assert_int_eq(nodei_channel_receive(&ours, &answer, NULL, &err), 0);
        ck_assert(base_slice_equal(base_buf_view(&answer), base_slice(bytes, sizes[i])));
    }
    base_buf_fini(&answer);
    free(bytes);
    nodei_channel_hang_up(&ours);
    ck_assert_int_eq(end(child), 0);
}

static int leave_at_once(struct nodei_channel *channel)
{
    struct base_buf message;
    base_buf_init(&message, 1000);
    return nodei_channel_receive(channel, &message, NULL, &err);
}

TEST(peer_exit_is_detected)
{
    struct base_buf answer;
    const struct base_slice request = BASE_SLICE_LIT("are you there?");
    pid_t child = start(leave_at_once);
    base_buf_init(&answer, 1000);
    ck_assert_int_eq(nodei_channel_send(&ours, &request, 1, NULL, &err), 0);
    ck_assert_int_eq(nodei_channel_receive(&ours, &answer, NULL, &err), BASE_E_CLOSED);
    ck_assert_int_eq(end(child), 0);
}

/* A hang-up fails the next request, but a request that was already accepted gets its response. */
TEST(accepted_request_survives_hang_up)
{
    struct base_buf answer;
    const struct base_slice request = BASE_SLICE_LIT("write this");
    pid_t child = start(echo);
    base_buf_init(&answer, 1000);
    kill(child, SIGSTOP);
    ck_assert_int_eq(nodei_channel_send(&ours, &request, 1, NULL, &err), 0);
    nodei_channel_hang_up(&ours);
    kill(child, SIGCONT);
    ck_assert_int_eq(nodei_channel_receive(&ours, &answer, NULL, &err), 0);
    ck_assert_int_eq(nodei_channel_send(&ours, &request, 1, NULL, &err), BASE_E_CLOSED);
    base_buf_fini(&answer);
    ck_assert_int_eq(end(child), 0);
}

static void *answer_until_the_end(void *ctx)
{
    return (void *)(intptr_t)echo(ctx);
}

/* A hang-up must wake the peer even if it arrives just as the peer goes to sleep. */
TEST(nobody_sleeps_through_a_hang_up)
{
    for (unsigned i = 0; i < 20000; i++) {
        struct nodei_channel answers;
        pthread_t thread;
        void *rc;
        ck_assert_int_eq(nodei_channel_create_server(&answers, &memory, &err), 0);
        answers.spins = 4; /* makes it sleep almost immediately */
        ck_assert_int_eq(pthread_create(&thread, NULL, answer_until_the_end, &answers), 0);
        for (volatile unsigned j = 0; j < i * 7 % 40000; j++)
            ;
        nodei_channel_hang_up(&answers);
        ck_assert_int_eq(pthread_join(thread, &rc), 0);
        ck_assert_ptr_null(rc);
        nodei_channel_fini(&answers);
        close(memory);
    }
}

static int say_nothing(struct nodei_channel *channel)
{
    (void)channel;
    pause();
    return 0;
}

static bool twice(void *ctx)
{
    return ++*(int *)ctx < 2;
}

TEST(wait_policy_interrupts_receive)
{
    struct base_buf answer;
    int asked = 0;
    const struct nodei_wait_policy wait_policy = {twice, &asked};
    const struct base_slice request = BASE_SLICE_LIT("?");
    pid_t child = start(say_nothing);
    base_buf_init(&answer, 1000);
    ck_assert_int_eq(nodei_channel_send(&ours, &request, 1, &wait_policy, &err), 0);
    ck_assert_int_eq(nodei_channel_receive(&ours, &answer, &wait_policy, &err), BASE_E_INTERRUPTED);
    kill(child, SIGKILL);
    (void)end(child);
}

/* Whatever the peer writes to the shared memory causes at worst an error that ends this channel. */
TEST(corrupt_memory_is_an_error)
{
    struct base_buf answer;
    struct stat st;
    for (unsigned at = 0; at < 64; at += 4) {
        pid_t child = start(echo);
        int asked = 0;
        const struct nodei_wait_policy wait_policy = {twice, &asked};
        const struct base_slice request = BASE_SLICE_LIT("hello");
        ck_assert_int_eq(fstat(memory, &st), 0);
        uint8_t *bytes =
            mmap(NULL, (size_t)st.st_size, PROT_READ | PROT_WRITE, MAP_SHARED, memory, 0);
        ck_assert_ptr_ne(bytes, MAP_FAILED);
        base_buf_init(&answer, 1 << 20);
        int rc = nodei_channel_send(&ours, &request, 1, &wait_policy, &err);
        usleep(2000);
        memset(bytes + at, 0xff, 4);
        if (rc == BASE_OK)
            rc = nodei_channel_receive(&ours, &answer, &wait_policy, &err);
        ck_assert(rc != BASE_OK || answer.len <= 1 << 20);
        base_buf_fini(&answer);
        munmap(bytes, (size_t)st.st_size);
        ck_assert(ftruncate(memory, 0) != 0 && errno == EPERM); /* The memory is sealed. */
        kill(child, SIGKILL);
        (void)end(child);
    }
}
