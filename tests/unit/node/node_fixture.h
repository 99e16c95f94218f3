/* Shared fixture for tests of a whole node. It provides a data directory, a node, a session, and
 * helpers that write and read the table lab.readings (sensor text, ts int, celsius int, PRIMARY KEY
 * (sensor, ts)) without going through SQL. */
#ifndef TESTS_UNIT_NODE_FIXTURE_H
#define TESTS_UNIT_NODE_FIXTURE_H

#include <stdio.h>
#include <unistd.h>

#include "model/type/key.h"
#include "node/core/core.h"
#include "tests/lib/ck.h"

/* Returns all features except the servers for clients. */
const struct node_features *fixture_features(void);

#define OK(expr)                                                                                   \
    do {                                                                                           \
        int rc_ = (expr);                                                                          \
        ck_assert_msg(rc_ == 0, "%s: %d %s", #expr, rc_, fixture.err.text);                        \
    } while (0)
#define FAILS(code, expr)                                                                          \
    do {                                                                                           \
        fixture.err = (struct base_err){0};                                                        \
        int rc_ = (expr);                                                                          \
        ck_assert_msg(rc_ == (code), "%s: %d %s, not %d", #expr, rc_, fixture.err.text, (code));   \
    } while (0)
#define SAYS(part)                                                                                 \
    ck_assert_msg(strstr(fixture.err.text, part), "\"%s\" does not say \"%s\"", fixture.err.text,  \
                  part)

/* Polls until `condition` holds. Fails the test with the given message after about two minutes. */
#define UNTIL(condition, ...)                                                                      \
    for (int tries_ = 0; !(condition); tries_++) {                                                 \
        ck_assert_msg(tries_ < 24000, __VA_ARGS__);                                                \
        usleep(5000);                                                                              \
    }
/* Options with timeouts long enough for requests to succeed even on a very slow machine. */
#define FIXTURE_TIMEOUTS                                                                           \
    {"write_request_timeout", "60s"}, {"read_request_timeout", "60s"},                             \
        {"range_request_timeout", "60s"}, {"cas_contention_timeout", "60s"},                       \
    {                                                                                              \
        "metadata_request_timeout", "60s"                                                          \
    }

struct fixture {
    char dir[64];
    struct node *node;
    struct node_session *session;
    struct model_schema *schema;
    const struct model_table *table; /* lab.readings */
    struct node_read *read;
    struct base_err err;
};
extern struct fixture fixture;

/* Returns a port that is free on 127.0.0.1 to 127.0.0.4. The port is chosen per process, because
 * tests run in parallel, and every call in a process returns the same one. */
int fixture_port(void);
void fixture_make_dir(void);
void fixture_remove_dir(void);
void fixture_open(void);  /* Opens the node and a session. */
void fixture_close(void); /* Closes both, and releases the read and the schema. */
void fixture_setup(void); /* Creates the directory, node, session, keyspace and table. */
void fixture_teardown(void);
/* Executes a CQL statement that must succeed. Returns the text of its result, which is valid until
 * the next call. */
const char *fixture_cql(const char *text);
int fixture_try_cql(const char *text);
void fixture_find_table(void); /* Refreshes fixture.schema and fixture.table. */

/* Writes a row with the current timestamp, or deletes the row if `celsius` is negative. */
int fixture_write(struct node_session *session, const char *sensor, int ts, int celsius);
/* Deletes the rows with from <= ts <= upto, or the whole partition. */
void fixture_delete_range(struct node_session *session, const char *sensor, int from, int upto);
void fixture_delete_partition(struct node_session *session, const char *sensor);
/* Returns the row's celsius value, or -1 if the row does not exist. */
int fixture_get(struct node_session *session, const char *sensor, int ts);
int fixture_count(struct node_session *session); /* Counts the rows of the whole table. */

/* Applies one unconditional mutation. */
int fixture_apply(struct node_session *session, const struct model_table *table,
                  struct base_slice mutation, int consistency, struct base_err *err);

#endif
