/* Tests a cluster of embedded members and a coordinator-only node in one process, running
 * replication/ on real event loops, loopback sockets and disks. Without these tests, that code
 * would be known to work only in the simulator. */
#include <arpa/inet.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/consistency.h"
#include "lsm/catalog/catalog.h"
#include "lsm/lsm.h"
#include "model/row/read.h"
#include "model/schema/schema.h"
#include "node/backend/segments.h"
#include "node/client.h"
#include "node/cluster/cluster.h"
#include "replication/replication.h"
#include "tests/lib/ck.h"
#include "tests/unit/node/node_fixture.h"

enum { MEMBERS = 3 };

static struct member {
    char dir[96], listen[64];
    struct node *node;
    struct node_session *session;
} members[MEMBERS + 1];

static int open_member(int i)
{
    struct member *m = &members[i];
    char seeds[64];
    snprintf(m->dir, sizeof m->dir, "%s/node%d", fixture.dir, i + 1);
    snprintf(m->listen, sizeof m->listen, "127.0.0.%d:%d", i + 1, fixture_port());
    snprintf(seeds, sizeof seeds, "127.0.0.1:%d", fixture_port());
    struct node_option options[] = {FIXTURE_TIMEOUTS, {"listen", m->listen},
                                    {"seeds", seeds}, {"cluster_name", "unit"},
                                    {"dc", "lab1"},   {"metadata_log_entries", "16"}};
    struct node_config config = {.features = fixture_features(),
                                 .dir = m->dir,
                                 .options = options,
                                 .option_count = BASE_COUNT(options)};
    int rc = node_open(&config, &m->node, &fixture.err);
    if (rc == BASE_OK)
        rc = node_session_new(m->node, &m->session, &fixture.err);
    return rc == BASE_OK ? node_wait_ready(m->session, &fixture.err) : rc;
}

static void close_member(int i)
{
    struct member *m = &members[i];
    node_session_free(m->session);
    if (m->node)
        node_release(m->node);
    m->session = NULL;
    m->node = NULL;
}

struct alive {
    size_t members, alive;
};

static void count_alive(void *ctx, struct repl *repl)
{
    struct alive *a = ctx;
    const struct ring_state *ring = repl_ring(repl);
    *a = (struct alive){.members = ring->member_count};
    for (size_t i = 0; i < ring->member_count; i++)
        a->alive += repl_is_alive(repl, ring->members[i].host_id);
}

static struct alive alive_for(int i)
{
    struct alive a;
    OK(node_run_on_loop(members[i].node, count_alive, &a, &fixture.err));
    return a;
}

static void wait_for(int i, size_t alive)
{
    UNTIL(alive_for(i).alive == alive, "node%d sees %zu of %zu members alive, not %zu", i + 1,
          alive_for(i).alive, alive_for(i).members, alive);
}

static void wait_for_epoch(int i, int like)
{
    UNTIL(node_schema_epoch(members[i].node) == node_schema_epoch(members[like].node),
          "node%d has an incomplete metadata log", i + 1);
}

static void run(int i, const char *text)
{
    struct base_buf result;
    base_buf_init(&result, 65536);
    OK(node_cql(members[i].session, base_slice_str(text), &result, &fixture.err));
    base_buf_fini(&result);
}

static void find_table(int i)
{
    if (fixture.schema)
        model_schema_release(fixture.schema);
    fixture.schema = node_schema(members[i].node);
    fixture.table =
        model_schema_table(fixture.schema, BASE_SLICE_LIT("lab"), BASE_SLICE_LIT("readings"));
    ck_assert_ptr_nonnull(fixture.table);
}

static void setup(void)
{
    char state[96];
    fixture_make_dir();
    snprintf(state, sizeof state, "%s/state", fixture.dir);
    setenv("XDG_STATE_HOME", state, 1);
    for (int i = 0; i < MEMBERS; i++)
        OK(open_member(i));
    for (int i = 0; i < MEMBERS; i++)
        wait_for(i, MEMBERS);
    run(0, "CREATE KEYSPACE lab WITH replication = {'class': 'SimpleStrategy', "
           "'replication_factor': 3}");
    run(1,
        "CREATE TABLE lab.readings (sensor text, ts int, celsius int, PRIMARY KEY (sensor, ts))");
    find_table(1);
}

static void teardown(void)
{
    for (int i = 0; i <= MEMBERS; i++)
        close_member(i);
    if (fixture.schema)
        model_schema_release(fixture.schema);
    fixture.schema = NULL;
    fixture_remove_dir();
}

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 60);

TEST(every_member_reads_what_any_wrote)
{
    for (int i = 0; i < 30; i++)
        OK(fixture_write(members[i % 3].session, i % 2 ? "s1" : "s2", i, 100 + i));
    for (int i = 0; i < 30; i++)
        ck_assert_int_eq(fixture_get(members[(i + 1) % 3].session, i % 2 ? "s1" : "s2", i),
                         100 + i);
    OK(fixture_write(members[0].session, "s1", 1, -1));
    fixture_delete_range(members[1].session, "s2", 0, 3);
    for (int i = 0; i < 3; i++)
        ck_assert_int_eq(fixture_get(members[i].session, "s1", 1), -1);
    ck_assert_int_eq(fixture_get(members[2].session, "s2", 2), -1);
    ck_assert_int_eq(fixture_get(members[2].session, "s2", 4), 104);
}

static atomic_int segments_to_shed;

__typeof__(repl_read_start) __real_repl_read_start, __wrap_repl_read_start;
void __wrap_repl_read_start(struct repl *repl, struct repl_read *read)
{
    if (read->page_rows_max != NODEI_SEGMENT_PAGE_ROWS || segments_to_shed == 0) {
        __real_repl_read_start(repl, read);
        return;
    }

    segments_to_shed--;
    read->outcome.rc = base_err_set(&read->outcome.err, BASE_E_OVERLOADED, REPL_SHED_TEXT);
    read->done(read);
}

TEST(a_long_scan_waits_while_its_segments_are_shed)
{
    enum { ROWS = NODEI_FIRST_PAGE_ROWS + 500 };
    struct node_session *session = members[0].session;
    char sensor[16];
    for (int i = 0; i < ROWS; i++) {
        snprintf(sensor, sizeof sensor, "s%d", i / 100);
        OK(node_txn_begin(session, &fixture.err));
        OK(fixture_write(session, sensor, i, i));
        if (i % 100 == 99) {
            OK(node_txn_apply(session, &fixture.err));
            node_txn_end(session);
        }
    }

    segments_to_shed = 6;
    ck_assert_int_eq(fixture_count(session), ROWS);
    ck_assert_int_eq(segments_to_shed, 0);
}

TEST(a_transaction_is_one_batch)
{
    struct node_session *session = members[0].session;
    char sensor[16];
    OK(node_txn_begin(session, &fixture.err));
    for (int i = 0; i < 20; i++) {
        snprintf(sensor, sizeof sensor, "t%d", i);
        OK(fixture_write(session, sensor, 1, i));
    }
    ck_assert_int_eq(fixture_get(session, "t7", 1), 7);
    ck_assert_int_eq(fixture_get(members[1].session, "t7", 1), -1);
    ck_assert_int_eq(fixture_count(session), 20);
    OK(node_txn_apply(session, &fixture.err));
    node_txn_end(session);
    for (int i = 0; i < 20; i++) {
        snprintf(sensor, sizeof sensor, "t%d", i);
        ck_assert_int_eq(fixture_get(members[2].session, sensor, 1), i);
    }
    OK(node_txn_begin(session, &fixture.err));
    OK(fixture_write(session, "t1", 1, 99));
    node_txn_end(session);
    ck_assert_int_eq(fixture_get(session, "t1", 1), 1);
}

/* Scans more rows than fit in one page across the ring, exercising paging and merging. */
TEST(the_whole_table_page_by_page)
{
    struct node_session *session = members[2].session;
    char sensor[16];
    OK(node_session_set_batch(session, true, &fixture.err));
    OK(node_txn_begin(session, &fixture.err));
    for (int i = 0; i < 12000; i++) {
        snprintf(sensor, sizeof sensor, "p%d", i % 40);
        OK(fixture_write(session, sensor, i / 40, i));
    }
    OK(node_txn_apply(session, &fixture.err));
    node_txn_end(session);
    ck_assert_int_eq(fixture_count(members[0].session), 12000);
    ck_assert_int_eq(fixture_count(members[1].session), 12000);
}

static int read_rows(struct node_read **read, struct node_session *session, int stop)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct model_live_row row;
    int n = 0;
    cmd.table_id = fixture.table->id;
    cmd.slices = model_slices_all;
    OK(node_read_open(session, fixture.table, &cmd, BASE_CL_QUORUM, read, &fixture.err));
    for (; n < stop; n++) {
        int rc = node_read_next(*read, &row, &fixture.err);
        if (rc == BASE_E_INTERRUPTED) {
            n = -1;
            break;
        }
        OK(rc);
        if (!row.pkey.len)
            break;
    }
    node_read_close(*read);
    return n;
}

static bool always(void *ctx)
{
    return ctx == NULL;
}

/* Reuses one read handle and closes it at every stage: before its page arrives, midway, at the end,
 * and after an interrupt. With a small last (or only) page the event loop finishes the read; with a
 * large one node_read_close() does. */
TEST(reads_end_at_any_time)
{
    static const int totals[] = {0, 10, 3000, 5200};
    struct node_session *session = members[0].session;
    struct node_read *read = NULL;
    int written = 0;
    for (size_t k = 0; k < BASE_COUNT(totals); k++) {
        int total = totals[k];
        OK(node_session_set_batch(members[1].session, true, &fixture.err));
        OK(node_txn_begin(members[1].session, &fixture.err));
        for (; written < total; written++)
            OK(fixture_write(members[1].session, written % 2 ? "odd" : "even", written, written));
        OK(node_txn_apply(members[1].session, &fixture.err));
        node_txn_end(members[1].session);
        for (int again = 0; again < 3; again++) {
            ck_assert_int_eq(read_rows(&read, session, 0), 0);
            ck_assert_int_eq(read_rows(&read, session, 1), total ? 1 : 0);
            ck_assert_int_eq(read_rows(&read, session, INT32_MAX), total);
        }
        node_session_on_interrupt(session, always, NULL);
        /* A slow response may be interrupted before its first row. */
        int n = read_rows(&read, session, INT32_MAX);
        ck_assert(n == -1 || (total < 256 && n == total));
        node_session_on_interrupt(session, NULL, NULL);
        ck_assert_int_eq(read_rows(&read, session, INT32_MAX), total);
    }
    node_read_free(read);
}

TEST(member_catches_up_after_restart)
{
    OK(fixture_write(members[0].session, "s1", 1, 20));
    close_member(2);
    OK(fixture_write(members[0].session, "s1", 2, 21));
    ck_assert_int_eq(fixture_get(members[1].session, "s1", 2), 21);
    run(0, "ALTER TABLE lab.readings ADD note text");
    OK(open_member(2));
    wait_for(0, MEMBERS);
    wait_for(2, MEMBERS);
    wait_for_epoch(2, 0);
    find_table(2);
    ck_assert_ptr_nonnull(model_table_column(fixture.table, BASE_SLICE_LIT("note")));
    ck_assert_int_eq(fixture_get(members[2].session, "s1", 2), 21);
}

static int try_count(int i, const char *table)
{
    struct base_buf result;
    char text[128];
    base_buf_init(&result, 65536);
    snprintf(text, sizeof text, "SELECT * FROM lab.%s", table);
    int rc = node_cql(members[i].session, base_slice_str(text), &result, &fixture.err);
    base_buf_fini(&result);
    return rc;
}

/* While a member is down, the metadata log is truncated past its epoch. On restart it installs a
 * snapshot of the metadata, and its store applies the creation, alteration, truncation and removal
 * of tables. */
TEST(member_catches_up_after_log_truncation)
{
    run(0, "CREATE TABLE lab.gone (k int PRIMARY KEY)");
    run(0, "CREATE TABLE lab.emptied (sensor text, ts int, celsius int, "
           "PRIMARY KEY (sensor, ts))");
    OK(fixture_write(members[0].session, "s1", 1, 20));
    wait_for_epoch(2, 0);
    struct base_uuid gone, truncated;
    find_table(2);
    gone = model_schema_table(fixture.schema, BASE_SLICE_LIT("lab"), BASE_SLICE_LIT("gone"))->id;
    truncated = fixture.table->id;
    ck_assert_ptr_nonnull(lsm_table_find(members[2].node->store, gone));
    run(0, "TRUNCATE lab.readings");
    close_member(2);
    run(0, "DROP TABLE lab.gone");
    run(0, "CREATE TABLE lab.late (sensor text, ts int, celsius int, PRIMARY KEY (sensor, ts))");
    run(0, "ALTER TABLE lab.emptied ADD note text");
    for (int i = 0; i < 20; i++) {
        char text[128];
        snprintf(text, sizeof text, "ALTER TABLE lab.late WITH comment = 'change %d'", i);
        run(i % 2, text);
    }
    OK(open_member(2));
    wait_for(0, MEMBERS);
    wait_for(2, MEMBERS);
    wait_for_epoch(2, 0);
    uint64_t first = 0;
    OK(cat_log_first(members[2].node->catalog, &first, &fixture.err));
    ck_assert_uint_eq(first, node_schema_epoch(members[2].node) + 1);
    OK(cat_log_first(members[0].node->catalog, &first, &fixture.err));
    ck_assert_uint_eq(first, node_schema_epoch(members[0].node) - 15);
    UNTIL(!lsm_table_find(members[2].node->store, gone), "a dropped table stays in the store");
    struct lsm_table_stats stats = {0};
    lsm_table_get_stats(lsm_table_find(members[2].node->store, truncated), &stats);
    ck_assert_uint_eq(stats.sstable_count + stats.memtable_rows, 0);
    find_table(2);
    ck_assert_int_eq(fixture_get(members[2].session, "s1", 1), -1);
    OK(try_count(2, "late"));
    /* The member works normally again, also after a restart. */
    run(2, "ALTER TABLE lab.late WITH comment = 'back'");
    close_member(2);
    OK(open_member(2));
    wait_for(2, MEMBERS);
    OK(fixture_write(members[2].session, "s1", 2, 21));
    ck_assert_int_eq(fixture_get(members[0].session, "s1", 2), 21);
}

TEST(minority_reports_unavailable)
{
    close_member(1);
    close_member(2);
    wait_for(0, 1);
    FAILS(BASE_E_UNAVAILABLE, fixture_write(members[0].session, "s1", 1, 20));
    SAYS("LOCAL_QUORUM");
    struct base_buf result;
    base_buf_init(&result, 65536);
    int rc =
        node_cql(members[0].session, BASE_SLICE_LIT("CREATE TABLE lab.more (a int PRIMARY KEY)"),
                 &result, &fixture.err);
    ck_assert_msg(rc == BASE_E_UNAVAILABLE || rc == BASE_E_UNKNOWN, "%d %s", rc, fixture.err.text);
    base_buf_fini(&result);
    fixture.err = (struct base_err){0};
    OK(open_member(1));
    wait_for(0, 2);
    OK(fixture_write(members[0].session, "s1", 1, 20));
}

static void *create_there(void *ctx)
{
    struct node_session *session = ctx;
    struct base_buf result;
    struct base_err err = {0};
    base_buf_init(&result, 65536);
    int rc = node_cql(session, BASE_SLICE_LIT("CREATE TABLE lab.same (a int PRIMARY KEY, b text)"),
                      &result, &err);
    base_buf_fini(&result);
    return (void *)(intptr_t)rc;
}

TEST(two_nodes_create_the_same_table)
{
    pthread_t threads[2];
    void *rc[2];
    for (int i = 0; i < 2; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, create_there, members[i].session), 0);
    for (int i = 0; i < 2; i++)
        pthread_join(threads[i], &rc[i]);
    int ok = ((intptr_t)rc[0] == BASE_OK) + ((intptr_t)rc[1] == BASE_OK);
    int exists = ((intptr_t)rc[0] == BASE_E_EXISTS) + ((intptr_t)rc[1] == BASE_E_EXISTS);
    ck_assert_msg(ok == 1 && exists == 1, "%d and %d", (int)(intptr_t)rc[0], (int)(intptr_t)rc[1]);
}

static void open_coordinator_only(void)
{
    struct member *coordinator_only = &members[MEMBERS];
    char contacts[64];
    snprintf(contacts, sizeof contacts, "127.0.0.2:%d", fixture_port());
    struct node_option options[] = {FIXTURE_TIMEOUTS};
    struct node_location location;
    OK(node_location_parse(base_slice_str(contacts), &location, &fixture.err));
    struct node_config config = {.features = fixture_features(),
                                 .location = &location,
                                 .options = options,
                                 .option_count = BASE_COUNT(options)};
    OK(node_open(&config, &coordinator_only->node, &fixture.err));
    OK(node_session_new(coordinator_only->node, &coordinator_only->session, &fixture.err));
    OK(node_wait_ready(coordinator_only->session, &fixture.err));
}

TEST(coordinator_only_node_serves_requests)
{
    struct member *coordinator_only = &members[MEMBERS];
    open_coordinator_only();
    find_table(MEMBERS);
    OK(fixture_write(coordinator_only->session, "g", 1, 5));
    ck_assert_int_eq(fixture_get(members[0].session, "g", 1), 5);
    OK(fixture_write(members[1].session, "g", 2, 6));
    ck_assert_int_eq(fixture_get(coordinator_only->session, "g", 2), 6);
    run(MEMBERS, "CREATE TABLE lab.of_guest (a int PRIMARY KEY)");
    UNTIL(node_schema_epoch(members[0].node) == node_schema_epoch(coordinator_only->node),
          "node1 does not learn of the coordinator-only node's table");
    struct model_schema *schema = node_schema(members[0].node);
    ck_assert_ptr_nonnull(
        model_schema_table(schema, BASE_SLICE_LIT("lab"), BASE_SLICE_LIT("of_guest")));
    model_schema_release(schema);
    OK(fixture_write(members[0].session, "g", 3, 7));
    ck_assert_int_eq(fixture_count(coordinator_only->session), 3);
}

struct counter {
    pthread_t thread;
    struct node_session *session;
    struct base_err err;
    int counted, doubts;
};
static atomic_bool counting, has_new_doubt;

static void *count(void *ctx)
{
    static const struct base_slice add =
        BASE_SLICE_LIT("UPDATE lab.pages SET hits = hits + 1 WHERE page = 'a'");
    struct counter *c = ctx;
    struct base_buf result;
    int rc = BASE_OK;
    base_buf_init(&result, 65536);
    while (counting && (rc == BASE_OK || rc == BASE_E_TIMEOUT)) {
        base_buf_reset(&result);
        rc = node_cql(c->session, add, &result, &c->err);
        c->counted += rc == BASE_OK;
        c->doubts += rc == BASE_E_TIMEOUT;
        if (rc == BASE_E_TIMEOUT)
            has_new_doubt = true;
    }
    base_buf_fini(&result);
    return NULL;
}

/* A member that shuts down cleanly must reject requests before it exits, so that they are retried
 * on other members. If it dropped them, the outcome of those increments would be unknown, and every
 * shutdown would cause a client error. A request can still fail if it races with the close of an
 * idle connection. One such race affects all threads, so the test counts the shutdowns. */
TEST(counter_updates_survive_rolling_restart)
{
    enum { STOPS = 12 };
    struct counter counters[8];
    struct base_buf result;
    int counted = 0, doubts = 0, stops_with_doubts = 0, hits;
    run(0, "CREATE TABLE lab.pages (page text PRIMARY KEY, hits counter)");
    open_coordinator_only();
    counting = true;
    for (size_t i = 0; i < BASE_COUNT(counters); i++) {
        counters[i] = (struct counter){0};
        OK(node_session_new(members[MEMBERS].node, &counters[i].session, &fixture.err));
        ck_assert_int_eq(pthread_create(&counters[i].thread, NULL, count, &counters[i]), 0);
    }
    for (int i = 0; i < STOPS; i++) {
        close_member(i % MEMBERS);
        OK(open_member(i % MEMBERS));
        for (int member = 0; member < MEMBERS; member++) /* The client may ask any of them. */
            wait_for(member, MEMBERS);
        stops_with_doubts += atomic_exchange(&has_new_doubt, false);
    }
    counting = false;
    for (size_t i = 0; i < BASE_COUNT(counters); i++) {
        pthread_join(counters[i].thread, NULL);
        node_session_free(counters[i].session);
        counted += counters[i].counted;
        doubts += counters[i].doubts;
        ck_assert_msg(counters[i].err.code == BASE_OK || counters[i].err.code == BASE_E_TIMEOUT,
                      "%s", counters[i].err.text);
    }
    ck_assert_msg(stops_with_doubts < STOPS / 2, "%d shutdowns left %d updates in doubt",
                  stops_with_doubts, doubts);
    base_buf_init(&result, 65536);
    OK(node_cql(members[0].session, BASE_SLICE_LIT("SELECT hits FROM lab.pages"), &result,
                &fixture.err));
    OK(base_buf_put_u8(&result, 0));
    const char *number = strpbrk((const char *)result.data, "0123456789");
    ck_assert_ptr_nonnull(number);
    hits = atoi(number);
    ck_assert_msg(counted <= hits && hits <= counted + doubts, "%d hits, %d counted, %d in doubt",
                  hits, counted, doubts);
    base_buf_fini(&result);
}

TEST(member_cannot_open_standalone)
{
    struct node *node;
    close_member(2);
    struct node_config config = {.features = fixture_features(), .dir = members[2].dir};
    FAILS(BASE_E_CONFIG, node_open(&config, &node, &fixture.err));
    SAYS("member of cluster");
}

/* The members of this test were opened without node_features.member_services. */
TEST(member_without_servers_rejects_http_clients)
{
    static const char request[] = "GET /healthz HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n";
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_port = htons((uint16_t)fixture_port()),
                                        .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    char status[sizeof "HTTP/1.1 404"] = "";
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_eq(connect(fd, (const struct sockaddr *)&address, sizeof address), 0);
    ck_assert(write(fd, request, strlen(request)) == (ssize_t)strlen(request));
    ck_assert(recv(fd, status, sizeof status - 1, MSG_WAITALL) > 0);
    ck_assert_str_eq(status, "HTTP/1.1 404");
    close(fd);
}
