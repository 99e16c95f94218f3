/* Tests request tracing by reading sessions and events as drivers do. Without these tests, a driver
 * could wait for a trace that never arrives. */
#include "tests/lib/ck.h"
#include "tests/unit/node/cluster/loop_client.h"

#include <stdio.h>
#include <unistd.h>

#include "base/consistency.h"
#include "node/cluster/cluster.h"
#include "node/query/query.h"

static struct loop_client c;
static char id[37];

static void setup(void)
{
    daemons_setup();
    daemon_open(0, NULL);
    daemons_settle(1);
    loop_client_init(&c, 0);
    loop_run(&c, "CREATE KEYSPACE lab WITH replication = {'class': 'SimpleStrategy', "
                 "'replication_factor': 1}");
    loop_run(&c, "CREATE TABLE lab.t (k int PRIMARY KEY, v text)");
    snprintf(c.client.address, sizeof c.client.address, "192.0.2.77");
}

static void begin(void *ctx, struct repl *repl)
{
    struct base_uuid uuid;
    (void)repl;
    OK(node_trace_begin(&c.client, base_slice_str(ctx), &uuid, &fixture.err));
    base_uuid_print(uuid, id);
}

static void end(void *ctx, struct repl *repl)
{
    (void)ctx, (void)repl;
    node_trace_end(&c.client);
    ck_assert_ptr_null(c.client.trace);
}

static void on_loop(void (*fn)(void *ctx, struct repl *repl), const char *text)
{
    OK(node_run_on_loop(daemons[0].node, fn, (void *)(uintptr_t)text, &fixture.err));
}

/* Waits for the current trace's row in system_traces.sessions and returns it. */
static const char *session_row(void)
{
    char text[200];
    snprintf(text, sizeof text,
             "SELECT duration, command, client, coordinator, coordinator_port, request, parameters "
             "FROM system_traces.sessions WHERE session_id = %s",
             id);
    for (int tries = 0; tries < 12000; tries++) {
        const char *row = loop_run(&c, text);
        if (row[0])
            return row;
        usleep(10000);
    }
    ck_abort_msg("no session %s", id);
}

static const char *event_rows(const char *columns)
{
    char text[200];
    snprintf(text, sizeof text, "SELECT %s FROM system_traces.events WHERE session_id = %s",
             columns, id);
    return loop_run(&c, text);
}

TEST_GROUP(.setup = setup, .teardown = daemons_teardown, .timeout_s = 60);

TEST(a_write_and_a_read)
{
    static const char write[] = "INSERT INTO lab.t (k, v) VALUES (1, 'one')";
    on_loop(begin, write);
    ck_assert_int_eq(id[14], '1');
    loop_run(&c, write);
    on_loop(end, NULL);
    const char *row = session_row();
    ck_assert_ptr_nonnull(
        strstr(row, with_port("|QUERY|192.0.2.77|127.0.0.1|@|Execute CQL3 query|{'query': 'INSERT "
                              "INTO lab.t (k, v) VALUES (1, ''one'')'}")));
    ck_assert_int_ge(atoi(row), 1);
    const char *events = event_rows("activity, source, source_port, thread");
    ck_assert_ptr_nonnull(strstr(events, with_port("Token -4069959284402364209 of lab.t: replicas "
                                                   "/127.0.0.1:@|127.0.0.1|@|ringlet-loop\n")));
    ck_assert_ptr_nonnull(strstr(events, "Parsing INSERT INTO lab.t (k, v) VALUES (1, 'one')|"));
    ck_assert_ptr_null(strstr(events, "Request complete")); /* clients add this line */
    /* The dashboard builds its timeline from these replica request and response events. */
    const char *asked = strstr(events, with_port("WRITE asked of 127.0.0.1:@|"));
    ck_assert_ptr_nonnull(asked);
    ck_assert_ptr_nonnull(strstr(asked, with_port("WRITE answered by 127.0.0.1:@|")));
    static const char read[] = "SELECT * FROM lab.t WHERE k = 1";
    on_loop(begin, read);
    node_trace_describe(&c.client, "Execute CQL3 prepared query", BASE_CL_LOCAL_ONE, BASE_CL_SERIAL,
                        5000);
    loop_run(&c, read);
    on_loop(end, NULL);
    ck_assert_ptr_nonnull(strstr(
        session_row(),
        "|Execute CQL3 prepared query|{'consistency_level': 'LOCAL_ONE', 'page_size': '5000', "
        "'query': 'SELECT * FROM lab.t WHERE k = 1', 'serial_consistency_level': 'SERIAL'}"));
    ck_assert_ptr_nonnull(
        strstr(event_rows("activity"), "Executing a read of partitions of lab.t"));
    ck_assert_int_gt(atoi(loop_run(&c, "SELECT ttl(duration) FROM system_traces.sessions LIMIT 1")),
                     86000);
}

/* Events are stored in order, and their elapsed times never decrease. */
TEST(events_are_in_order)
{
    on_loop(begin, "many");
    for (int i = 0; i < 120; i++) {
        char text[32];
        snprintf(text, sizeof text, "event %03d", i);
        nodei_trace_event(&c.client, text);
    }
    on_loop(end, NULL);
    session_row();
    const char *events = event_rows("activity, source_elapsed");
    ck_assert_uint_eq(system_count(events), 101);
    int last = -1;
    ck_assert_int_eq(strncmp(events, "Parsing many|", 13), 0);
    events = strchr(events, '\n') + 1;
    for (int i = 0; i < 99; i++, events = strchr(events, '\n') + 1) {
        char text[32];
        snprintf(text, sizeof text, "event %03d|", i);
        ck_assert_int_eq(strncmp(events, text, strlen(text)), 0);
        ck_assert_int_ge(atoi(events + strlen(text)), last);
        last = atoi(events + strlen(text));
    }
    ck_assert_ptr_nonnull(strstr(events, "Further events were not recorded"));
}

/* The node shuts down while traces are being written. */
TEST(shutdown_while_writing_traces)
{
    for (int i = 0; i < 300; i++) {
        on_loop(begin, "x");
        on_loop(end, NULL);
    }
    daemon_close(0);
}

/* If the system_traces tables do not exist, a trace only produces a log message. */
TEST(without_the_tables)
{
    daemon_close(0);
    daemon_open(1, "seeds", with_port("127.0.0.2:@"), "start_native_transport", "false", NULL);
    loop_client_init(&c, 1);
    OK(node_run_on_loop(daemons[1].node, begin, (void *)(uintptr_t) "x", &fixture.err));
    nodei_trace_event(&c.client, "y");
    OK(node_run_on_loop(daemons[1].node, end, NULL, &fixture.err));
    ck_assert_uint_eq(
        nodei_system_keyspaces_get_state(daemons[1].node->cluster)->trace_writes_in_flight, 0);
}
