/* Declarations shared by the CQL ports that run on the event loop: async.c (writes, transactions,
 * schema changes) and async_read.c (reads). The ports (struct cql_port_ops) are the interface
 * through which the CQL executor reaches the data. */
#ifndef NODE_QUERY_ASYNC_H
#define NODE_QUERY_ASYNC_H

#include <unistd.h>

#include "cql/core/execution.h"

struct node;
struct repl_outcome;

/* Converts the coordinator's outcome to the form that is reported to clients. */
struct cql_outcome nodei_loop_convert_outcome(const struct node *node, const struct repl_outcome *o,
                                              bool is_write);

/* These implement read_next, read_yield and read_close of struct cql_port_ops. */
enum cql_progress nodei_loop_read_next(struct cql_ports *ports, struct cql_read *read);
enum cql_progress nodei_loop_read_yield(struct cql_ports *ports, struct cql_read *read);
void nodei_loop_read_close(struct cql_ports *ports, struct cql_read *read);

#endif
