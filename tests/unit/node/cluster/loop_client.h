/* A test client that executes statements on a daemon's event loop, as a native protocol connection
 * does, but without the wire protocol. */
#ifndef TESTS_UNIT_NODE_CLUSTER_LOOP_CLIENT_H
#define TESTS_UNIT_NODE_CLUSTER_LOOP_CLIENT_H

#include "node/cluster/cluster.h"
#include "node/query/query.h"
#include "tests/unit/node/system/system_cluster.h"

struct loop_client {
    struct node_client client;
    int daemon;
    char warning[256]; /* the first warning of the latest statement, or empty */
};
void loop_client_init(struct loop_client *c, int daemon);
/* Executes a statement. Returns its result code and sets fixture.err. */
int loop_try(struct loop_client *c, const char *text);
/* Executes a statement that must succeed. Returns its rows as text, one per line, with values
 * separated by '|' and nulls empty, or "" if there are none. The text is valid until the next
 * call. */
const char *loop_run(struct loop_client *c, const char *text);

/* Logs in, and returns the code and sets fixture.err. If `out` is not NULL, it receives the
 * principal or NULL, which the caller releases on the loop or after the node has closed. */
int loop_login(int daemon, const char *user, const char *password, bool from_loopback,
               struct auth_principal **out);

#endif
