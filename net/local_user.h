/* Identification of the user at the other end of a TCP connection within this machine. */
#ifndef NET_LOCAL_USER_H
#define NET_LOCAL_USER_H

#include <stdbool.h>
#include <sys/types.h>

#include "base/err.h"

/* Asks the kernel which user created the socket at the other end of `fd`. It does not block.
 * Returns NOTFOUND if no process of this network namespace has that socket open, or IO. */
BASE_MUST int net_get_local_user(int fd, uid_t *user, struct base_err *err);

/* Returns true if `users` names the user, or `groups` names one of its groups in the system's user
 * database. Both are lists of names and numbers, separated by commas. It may block. */
bool net_is_user_listed(uid_t user, const char *users, const char *groups);

#endif
