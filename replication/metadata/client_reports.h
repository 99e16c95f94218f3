/* Client reports. A coordinator-only node, such as an SQL client over http://, coordinates its own
 * requests, but nobody monitors it. It therefore sends its statistics and its slow statements to
 * one member, which adds them to its own (docs/design/sql.md).
 *
 * All functions run on the event loop's thread, and none waits. */
#ifndef REPLICATION_METADATA_CLIENT_REPORTS_H
#define REPLICATION_METADATA_CLIENT_REPORTS_H

#include "base/bytes.h"

struct repl;

/* A client that reports to this member. It has chosen the strings, which may hold any bytes. */
struct repl_client {
    struct base_uuid id;
    char process[80];       /* HOST:PID */
    char release[16];       /* such as "0.6.0" */
    uint64_t request_count; /* reported to this member */
    uint64_t expires_ns;    /* monotonic; the client counts as gone from then on */
};

/* Returns the next connected client, or NULL at the end. *position must be 0 for the first call.
 * The result is valid until the next event. */
const struct repl_client *repl_next_client(const struct repl *repl, size_t *position);
/* Returns the part of this member's statistics that clients have reported. */
const struct repl_stats *repl_get_client_stats(const struct repl *repl);

/* Copies a line of the slow-query log into the next report, which is sent at once unless one is
 * in flight. The line is dropped if 64 KiB of lines are already waiting. */
void repl_report_statement(struct repl *repl, struct base_slice line);

/* Has a size report or a failure passed to repl_ports.set_sizes. A member does so at once, from its
 * own store. A client asks the member to which it reports, and abandons any earlier request. */
void repl_request_sizes(struct repl *repl);

/* Adds `change` to the number of writes that have failed with `rc`, which is UNAVAILABLE or
 * TIMEOUT. It is 1 for a write that was refused before it reached the coordinator, and -1 for a
 * failed attempt that is being repeated. */
void repl_adjust_write_failures(struct repl *repl, int rc, int change);

#endif
