/* A raw native protocol client for tests. It can send arbitrary messages, including ones that no
 * driver would send. Every wait for a message has a timeout. */
#ifndef TESTS_UNIT_SERVER_NATIVE_NATIVE_CLIENT_H
#define TESTS_UNIT_SERVER_NATIVE_NATIVE_CLIENT_H

#include "base/arena.h"
#include "cql/wire/wire.h"
#include "tests/unit/node/system/system_cluster.h"

#define S(text) base_slice_str(text)

struct client {
    int fd;
    int16_t stream; /* of the latest request */
    struct cql_wire_in in;
    struct cql_wire_out out;
    struct base_buf unread;
    struct base_arena arena; /* decoded messages; reset by client_call() */
    struct cql_message message;
    struct cql_prefix prefix;
    struct cql_error error;
    struct cql_result_info result;
    struct cql_event event;
};

/* Returns the bytes of requests and responses that the daemon's listener holds for its clients. */
size_t native_bytes_held(int daemon);
uint16_t native_port(int daemon); /* Returns the daemon's CQL port. */
void client_connect(struct client *c, int daemon, uint8_t version); /* Connects, without STARTUP. */
/* Like client_connect(), but binds to the loopback address `from` unless it is NULL. */
void client_connect_from(struct client *c, int daemon, uint8_t version, const char *from);
/* Connects, sends STARTUP and expects READY. */
void client_open(struct client *c, int daemon, uint8_t version);
void client_open_with(struct client *c, int daemon, uint8_t version, const char *compression);
void client_close(struct client *c);
/* Sends a message with the given body. */
void client_send(struct client *c, enum cql_opcode opcode, int16_t stream, uint8_t flags,
                 struct base_slice body);
void client_flush(struct client *c); /* Sends what the caller has written to `out`. */
/* Sends bytes without encoding them. A broken connection does not fail the test. */
void client_send_raw(struct client *c, const void *bytes, size_t len);
/* Receives and decodes the next message, which may be an event. Fails the test if none arrives. */
void client_receive(struct client *c);
bool client_receive_or_end(struct client *c);   /* Returns false if the server closed. */
void client_expect_end(struct client *c);       /* Skips messages until the server closes. */
bool client_is_quiet(struct client *c, int ms); /* Returns true if nothing arrives in `ms`. */

/* Sends a request on a new stream and receives its response, skipping any events. */
void client_call(struct client *c, enum cql_opcode opcode, struct base_slice body);
/* Sends STARTUP and leaves the response in `message`. */
void client_startup(struct client *c, const char *compression);
/* Executes a query at consistency ONE and expects a RESULT. */
void client_query(struct client *c, const char *text);
void client_query_full(struct client *c, const struct cql_query *query); /* Accepts any response. */
void client_fails(struct client *c, const char *text, int code, const char *part);
/* Checks that the latest message is an error with this code whose text contains `part`. */
void client_expect_error(struct client *c, int code, const char *part);
/* Prepares a statement. `result.prepared` is in the arena and valid until the next call. */
void client_prepare(struct client *c, const char *text);
/* Accepts any response. */
void client_execute(struct client *c, const struct cql_execute *execute);
size_t client_rows(const struct client *c);
/* Returns whether the response is Overloaded, as it may be for a request that has waited a
 * second. */
bool client_was_shed(const struct client *c);
/* Returns the value of an int column in the first row. */
int32_t client_int(const struct client *c, size_t column);

/* Starts one daemon and creates the table lab.t (k int, c int, v text, PRIMARY KEY (k, c)) through
 * `c`, which is then closed. */
void client_tables(struct client *c);

#endif
