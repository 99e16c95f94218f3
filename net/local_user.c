/* Identification of local users (local_user.h), with sock_diag(7). */
#include "net/local_user.h"

#include <errno.h>
#include <grp.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/tcp.h>
#include <pwd.h>

#include "base/c_locale.h"
#include "net/fork.h"
#include "net/net_private.h"

enum { ENTRY_SIZE_MAX = 1 << 20, GROUPS_MAX = 65536 };

/* Stores one end of a connection. The kernel treats a v4-mapped address like the IPv4 one. */
static void put_end(const union neti_address *end, __be32 address[4], __be16 *port)
{
    const bool is_v4 = end->any.sa_family == AF_INET;
    memcpy(address, is_v4 ? (const void *)&end->v4.sin_addr : &end->v6.sin6_addr, is_v4 ? 4 : 16);
    *port = is_v4 ? end->v4.sin_port : end->v6.sin6_port;
}

int net_get_local_user(int fd, uid_t *user, struct base_err *err)
{
    union neti_address own = {0}, peer = {0};
    if (getsockname(fd, &own.any, &(socklen_t){sizeof own}) != 0 ||
        getpeername(fd, &peer.any, &(socklen_t){sizeof peer}) != 0)
        return base_err_set(err, BASE_E_NOTFOUND, "%s", base_strerror(errno));

    struct {
        struct nlmsghdr header;
        struct inet_diag_req_v2 body;
    } request = {{sizeof request, SOCK_DIAG_BY_FAMILY, .nlmsg_flags = NLM_F_REQUEST},
                 {(uint8_t)peer.any.sa_family, IPPROTO_TCP,
                  .id.idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}}};
    put_end(&peer, request.body.id.idiag_src, &request.body.id.idiag_sport);
    put_end(&own, request.body.id.idiag_dst, &request.body.id.idiag_dport);

    /* The kernel has queued its response when send() returns. */
    struct {
        struct nlmsghdr header;
        struct inet_diag_msg body;
    } response = {0};
    net_block_forks();
    const int diag = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    const bool has_response = diag >= 0 && send(diag, &request, sizeof request, 0) > 0 &&
                              recv(diag, &response, sizeof response, MSG_DONTWAIT) > 0;
    const int errnum = errno;
    if (diag >= 0)
        close(diag);
    net_unblock_forks();
    if (!has_response)
        return base_err_set(err, BASE_E_IO, "NETLINK_SOCK_DIAG: %s", base_strerror(errnum));

    /* A closed socket has no inode, and appears to be root's. If the connection is gone, the kernel
     * reports any listener that has its port. */
    if (response.header.nlmsg_type != SOCK_DIAG_BY_FAMILY || !response.body.idiag_inode ||
        response.body.idiag_state == TCP_LISTEN)
        return base_err_set(err, BASE_E_NOTFOUND, "the kernel does not report its socket");
    *user = response.body.idiag_uid;
    return BASE_OK;
}

/* Returns true if `list` has the number `id`, or `name`, which may be NULL. */
static bool is_listed(const char *list, unsigned id, const char *name)
{
    for (size_t len; *(list += strspn(list, ", ")); list += len) {
        uint64_t number;
        const struct base_slice item = base_slice(list, len = strcspn(list, ","));
        if (base_parse_u64(item, UINT32_MAX, &number)
                ? number == id
                : name && base_slice_equal(item, base_slice_str(name)))
            return true;
    }
    return false;
}

bool net_is_user_listed(uid_t user, const char *users, const char *groups)
{
    struct {
        char entry[ENTRY_SIZE_MAX];
        gid_t groups[GROUPS_MAX];
    } *buffers = malloc(sizeof *buffers);
    struct passwd account, *known = NULL;
    if (!buffers)
        return false;

    getpwuid_r(user, &account, buffers->entry, ENTRY_SIZE_MAX, &known);
    bool is_found = is_listed(users, user, known ? account.pw_name : NULL);

    int count = GROUPS_MAX;
    if (is_found || !known || !groups[0] ||
        getgrouplist(account.pw_name, account.pw_gid, buffers->groups, &count) < 0)
        count = 0;
    for (int i = 0; i < count && !is_found; i++) {
        struct group group, *named = NULL;
        getgrgid_r(buffers->groups[i], &group, buffers->entry, ENTRY_SIZE_MAX, &named);
        is_found = is_listed(groups, buffers->groups[i], named ? group.gr_name : NULL);
    }

    free(buffers);
    return is_found;
}
