/* The slow-query log: its threshold, its limits and its destination (docs/design/sql.md). This
 * header is part of node/client.h. All functions are thread-safe, and none can fail: a line that
 * cannot be written is dropped. */
#ifndef NODE_CORE_SLOW_LOG_H
#define NODE_CORE_SLOW_LOG_H

#include "base/bytes.h"

struct node;

#define NODE_SLOW_LOG_FILE "slow.log"                           /* in the data directory */
enum { NODE_SLOW_LINE_MAX = 880, NODE_PROCESS_NAME_SIZE = 80 }; /* bytes */

/* Each kind of line has its own limit, so that frequent scans cannot hide a slow statement. */
enum node_slow_kind {
    NODE_SLOW_CQL,
    NODE_SLOW_SQL,
    NODE_SLOW_SCAN,
    NODE_SLOW_RELAYED,
    NODE_SLOW_KINDS
};

/* Returns slow_query_log_timeout in nanoseconds, or 0 if the log is disabled. It is the value of
 * the directory's owner, or of the member that receives this client's reports, if that is known. */
uint64_t node_get_slow_timeout(const struct node *node);

/* Counts a line, and returns true if it is within the limit of 50 in 5 seconds. It then sets
 * *omitted to the number of lines of this kind that were refused since the previous one. */
bool node_admit_slow_line(struct node *node, enum node_slow_kind kind, uint64_t *omitted);

/* Writes the line of an SQL statement to the node's log or, if it has none, to NODE_SLOW_LOG_FILE.
 * `client` and `line` may hold any bytes. The limit of NODE_SLOW_RELAYED applies unless `client` is
 * NULL, which stands for this process. */
void node_write_slow_line(struct node *node, const char *client, struct base_slice line);

/* Stores HOST:PID, the name of a local process in the log and in clientstats. */
void node_name_process(int pid, char name[NODE_PROCESS_NAME_SIZE]);

#endif
