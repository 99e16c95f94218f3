/* Tests the notifications that a node sends to systemd. Without these tests, a Type=notify unit
 * might never count as started, or a node could crash or block when nothing listens on the
 * socket. */
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "node/os/os.h"
#include "tests/lib/ck.h"

/* Creates a notification socket as systemd does. `name` has the format of $NOTIFY_SOCKET. */
static int listen_at(const char *name)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    snprintf(address.sun_path, sizeof address.sun_path, "%s", name);
    if (name[0] == '@')
        address.sun_path[0] = 0;
    const socklen_t len = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(name));
    const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&address, len), 0);
    return fd;
}

static void check_hears(const char *name)
{
    char text[64] = "";
    const int fd = listen_at(name);
    ck_assert_int_eq(setenv("NOTIFY_SOCKET", name, 1), 0);
    nodei_notify_supervisor("READY=1");
    ck_assert_int_eq(recv(fd, text, sizeof text, 0), 7);
    ck_assert_mem_eq(text, "READY=1", 7);
    close(fd);
}

TEST(a_datagram_in_a_file_or_an_abstract_name)
{
    char name[64];
    snprintf(name, sizeof name, "/tmp/ringlet-notify-%ld", (long)getpid());
    check_hears(name);
    unlink(name);
    snprintf(name, sizeof name, "@ringlet-notify-%ld", (long)getpid());
    check_hears(name);
}

TEST(nobody_listens)
{
    char name[300];
    memset(name, 'x', sizeof name - 1);
    name[0] = '/';
    name[sizeof name - 1] = 0;
    const char *const names[] = {"", "/nowhere/notify", "relative", name};
    unsetenv("NOTIFY_SOCKET");
    nodei_notify_supervisor("READY=1");
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        ck_assert_int_eq(setenv("NOTIFY_SOCKET", names[i], 1), 0);
        nodei_notify_supervisor("READY=1");
    }
}

TEST(one_that_does_not_read_is_not_waited_for)
{
    char name[64];
    snprintf(name, sizeof name, "@ringlet-notify-full-%ld", (long)getpid());
    const int fd = listen_at(name);
    ck_assert_int_eq(setenv("NOTIFY_SOCKET", name, 1), 0);
    for (int i = 0; i < 10000; i++) /* more than the socket's queue holds */
        nodei_notify_supervisor("STATUS=joining");
    close(fd);
}
