/* The client's side of a node's HTTP API (docs/reference/tools.md). The program, SQL connections,
 * backups and nodes that forward a command share it. Any thread may call these functions. */
#ifndef NET_API_CLIENT_H
#define NET_API_CLIENT_H

#include "base/arena.h"
#include "net/net.h"

enum { NET_API_ARGUMENTS_LEN_MAX = 4095, NET_API_ORIGIN_SIZE = NET_ADDRESS_SIZE + 10 }; /* bytes */

/* A request to run a nodetool command. */
struct net_api_command {
    const char *name;
    struct base_slice arguments; /* from net_api_join_arguments() */
    struct base_slice member;    /* the address or host ID to forward the command to, or empty */
    struct base_slice host_id;   /* unless it is empty, any other node refuses the request */
    bool changes_state;
};

/* Returns how long a client waits for a command. One that changes state has practically no limit,
 * because a repair or a compaction may take days. */
uint32_t net_api_get_timeout_ms(bool changes_state);
/* Joins the arguments of a command to one list in `arena`, "a,b", in which a backslash escapes a
 * comma or a backslash. Returns LIMIT or NOMEM, or SYNTAX if the only argument is empty: the node
 * would take that for no argument, which makes many commands apply to everything. */
BASE_MUST int net_api_join_arguments(const char *const *args, size_t arg_count,
                                     struct base_arena *arena, struct base_slice *out,
                                     struct base_err *err);
/* Formats the beginning of a node's URLs, such as "https://[::1]:7000". */
void net_api_format_origin(bool uses_tls, const char *host, uint16_t port,
                           char out[NET_API_ORIGIN_SIZE]);
/* Appends the path and the query of a command to `url`, and a NUL. Returns LIMIT or NOMEM, also if
 * an earlier base_buf_add() to `url` has failed. */
BASE_MUST int net_api_put_path(struct base_buf *url, const struct net_api_command *command,
                               struct base_err *err);

/* Does the same as net_http_fetch(), and calls `is_cancelled`, unless it is NULL, every
 * NET_API_POLL_MS. If that returns true, the connection is closed and the result is INTERRUPTED. */
enum { NET_API_POLL_MS = 50 };
BASE_MUST int net_api_fetch(struct net_http_call *call, bool (*is_cancelled)(void *ctx), void *ctx,
                            struct base_err *err);
/* Returns BASE_OK if a finished call has received status 200. Otherwise returns the error of the
 * transfer, or the node's error with the code that is nearest to its status. */
BASE_MUST int net_api_get_outcome(const struct net_http_call *call, struct base_err *err);

#endif
