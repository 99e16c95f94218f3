/* Substitutes for link(2), on file systems such as exFAT and SMB shares. */
#ifndef NODE_OS_LINK_FALLBACK_H
#define NODE_OS_LINK_FALLBACK_H

#include <stdbool.h>

#include "base/assert.h"

/* Returns true if link(2) fails with `errnum` where a rename or a copy would succeed. */
bool node_lacks_hard_links(int errnum);
/* Like link(2), these two create a name for a complete file, fail with EEXIST if it exists, and
 * return 0, or -1 with errno set. The first renames `from`, and the second syncs a copy of
 * `source`. */
BASE_MUST int node_rename_new(int from_dir, const char *from, int to_dir, const char *to);
BASE_MUST int node_copy_new(int source, int dir, const char *name);

#endif
