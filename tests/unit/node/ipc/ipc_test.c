/* Tests several processes that share one data directory through its owner. Without these tests, a
 * second process could miss the first one's writes, lose acknowledged writes, or keep the owner
 * busy forever.
 *
 * The second process is a child that is forked before the directory is opened. It executes
 * one-letter commands from the test and returns a number for each. */
#include <errno.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>

#include "base/consistency.h"
#include "features/admin/admin.h"
#include "model/row/read.h"
#include "node/client.h"
#include "node/ipc/ipc_private.h"
#include "node/os/os.h"
#include "node/serial/isolation.h"
#include "tests/lib/ck.h"
#include "tests/unit/node/node_fixture.h"

static int ask_fd, answer_fd;
static pid_t other;

/* The other process. */

static int open_here(void)
{
    fixture_open();
    fixture_find_table();
    return node_session_node(fixture.session)->remote_owner != NULL;
}

static int count_slices(bool reversed)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct model_live_row row = {0};
    int n = 0;
    cmd.table_id = fixture.table->id;
    cmd.slices = model_slices_all;
    cmd.reversed = reversed;
    OK(node_read_open(fixture.session, fixture.table, &cmd, BASE_CL_ONE, &fixture.read,
                      &fixture.err));
    for (;;) {
        OK(node_read_next(fixture.read, &row, &fixture.err));
        if (!row.pkey.len)
            break;
        n += row.ckey.len > 0;
    }
    node_read_close(fixture.read);
    return n;
}

static int in_transaction(void)
{
    int seen;
    OK(node_txn_begin(fixture.session, &fixture.err));
    OK(fixture_write(fixture.session, "txn", 1, 7));
    OK(node_txn_savepoint(fixture.session, 1, &fixture.err));
    OK(fixture_write(fixture.session, "txn", 2, 8));
    fixture_delete_range(fixture.session, "s1", 0, 4);
    seen = fixture_get(fixture.session, "txn", 1) == 7 &&
           fixture_get(fixture.session, "txn", 2) == 8 &&
           fixture_get(fixture.session, "s1", 3) == -1;
    node_txn_rollback_to(fixture.session, 1);
    seen = seen && fixture_get(fixture.session, "txn", 2) == -1 &&
           fixture_get(fixture.session, "s1", 3) == 3;
    OK(node_txn_apply(fixture.session, &fixture.err));
    node_txn_end(fixture.session);
    return seen;
}

static enum node_isolation lock_partition(void *ctx)
{
    (void)ctx;
    return NODE_ISOLATION_LOCK_PARTITION;
}

/* Increments a row under a lock, as an UPDATE does. Returns true if the commit has ended the
 * transaction, so that no further request is needed. */
static int increment_under_lock(void)
{
    static const struct node_tracker tracker = {.choose_isolation = lock_partition};
    node_session_set_tracker(fixture.session, &tracker, NULL);

    OK(node_txn_begin(fixture.session, &fixture.err));
    OK(fixture_write(fixture.session, "s1", 5, fixture_get(fixture.session, "s1", 5) + 1));
    const bool had_snapshot = node_session_has_snapshot(fixture.session);
    OK(node_txn_apply(fixture.session, &fixture.err));
    return had_snapshot && !node_session_has_snapshot(fixture.session);
}

/* insert_contested() tries to insert this many keys with IF NOT EXISTS and returns the number of
 * inserts that were applied. It reopens the directory often, so that ownership changes. */
enum { CONTESTED = 1000 };
static int insert_contested(void)
{
    char text[120];
    int won = 0;
    for (int i = 0; i < CONTESTED; i++) {
        snprintf(text, sizeof text,
                 "INSERT INTO lab.readings (sensor, ts) VALUES ('one', %d) IF NOT EXISTS", i);
        won += strstr(fixture_cql(text), "true") != NULL;
        if (i % 7 == 0) {
            fixture_close();
            fixture_open();
        }
    }
    return won;
}

/* move_money() transfers money among three accounts and reads their total after each transfer. It
 * returns MONEY if every total was correct, and -1 otherwise. */
enum { TRANSFERS = 150, MONEY = 300 };
static int move_money(int step)
{
    char text[500];
    for (int i = 0; i < TRANSFERS; i++) {
        int from = i * step % 3, to = (from + 1) % 3, sum = 0;
        snprintf(
            text, sizeof text,
            "BEGIN TRANSACTION LET a = (SELECT balance FROM lab.acc WHERE id = %d); IF a.balance "
            ">= 7 THEN UPDATE lab.acc SET balance -= 7 WHERE id = %d; UPDATE lab.acc SET balance "
            "+= 7 WHERE id = %d; END IF COMMIT TRANSACTION",
            from, from, to);
        fixture_cql(text);
        const char *all =
            fixture_cql("BEGIN TRANSACTION SELECT balance FROM lab.acc WHERE id IN (0, "
                        "1, 2); COMMIT TRANSACTION");
        for (const char *at = all; (at = strstr(at, "\"balance\": ")); at++)
            sum += atoi(at + strlen("\"balance\": "));
        if (sum != MONEY)
            return -1;
    }
    return MONEY;
}

static void *open_slowly(void *ctx)
{
    (void)open_here();
    atomic_store((atomic_bool *)ctx, true);
    return NULL;
}

/* Forks children while another thread opens the directory. The children outlive this process.
 * Returns when all of them have run their fork handlers. */
static int fork_while_opening(void)
{
    atomic_bool opened = false;
    pthread_t thread;
    int starting[2];
    char byte;
    if (pipe(starting) != 0 || pthread_create(&thread, NULL, open_slowly, &opened) != 0)
        return -1;
    for (int i = 0; i < 200 && !atomic_load(&opened); i++) {
        if (fork() == 0) {
            close(starting[1]);
            sleep(5);
            _exit(0);
        }
        usleep(200);
    }
    close(starting[1]);
    return read(starting[0], &byte, 1) == 0 ? pthread_join(thread, NULL) : -1;
}

static int act(char what)
{
    struct base_buf json;
    switch (what) {
    case 'o':
        return open_here();
    case 'c':
        return fixture_count(fixture.session);
    case 'r':
        return count_slices(true);
    case 'w':
        return fixture_write(fixture.session, "other", 1, 11);
    case 'W': /* many acknowledged writes */
        for (int i = 0; i < 3000; i++)
            OK(fixture_write(fixture.session, "many", i, i));
        return 0;
    case 't':
        return in_transaction();
    case 'u':
        return increment_under_lock();
    case 'g':
        return fixture_get(fixture.session, "s1", 5);
    case 'd':
        return fixture_try_cql("ALTER TABLE lab.readings ADD wind int");
    case 'q':
        return strstr(fixture_cql("SELECT keyspace_name FROM system_schema.keyspaces "
                                  "WHERE keyspace_name = 'lab'"),
                      "lab") != NULL;
    case 'n':
        base_buf_init(&json, 1 << 20);
        OK(admin_run(fixture.node, NULL, "info", NULL, 0, &json, &fixture.err));
        OK(base_buf_put_u8(&json, 0));
        return strstr((char *)json.data, fixture.dir) != NULL;
    case 's':
        fixture_find_table();
        return model_table_column(fixture.table, BASE_SLICE_LIT("wind")) != NULL;
    case 'y':
        return nodei_ipc_request_takeover(fixture.node, &fixture.err);
    case 'i':
        return insert_contested();
    case 'm':
        return move_money(2);
    case 'f':
        return fork_while_opening();
    case 'x':
        fixture_close();
        return 0;
    default:
        return -99;
    }
}

static void serve(int in, int out)
{
    for (char what; read(in, &what, 1) == 1;) {
        int answer = act(what);
        if (write(out, &answer, sizeof answer) != sizeof answer)
            break;
    }
    _exit(0);
}

static int ask(char what)
{
    int answer = -98;
    ck_assert_int_eq(write(ask_fd, &what, 1), 1);
    ck_assert_int_eq(read(answer_fd, &answer, sizeof answer), sizeof answer);
    return answer;
}

static void start_other(void)
{
    int in[2], out[2];
    ck_assert(pipe(in) == 0 && pipe(out) == 0);
    other = fork();
    if (other == 0) {
        close(in[1]);
        close(out[0]);
        serve(in[0], out[1]);
    }
    close(in[0]);
    close(out[1]);
    ask_fd = in[1];
    answer_fd = out[0];
}

static void setup(void)
{
    fixture_make_dir();
    start_other();
}

static void end_other(void)
{
    if (other <= 0)
        return;
    close(ask_fd);
    close(answer_fd);
    kill(other, SIGKILL);
    waitpid(other, NULL, 0);
    other = 0;
}

static void teardown(void)
{
    end_other();
    fixture_remove_dir();
}

/* Opens the directory as its owner and creates a table with ten rows. */
static void own(void)
{
    fixture_open();
    fixture_cql("CREATE KEYSPACE lab WITH replication = {'class': 'SimpleStrategy', "
                "'replication_factor': 1}");
    fixture_cql("CREATE TABLE lab.readings (sensor text, ts int, celsius int, "
                "PRIMARY KEY (sensor, ts))");
    fixture_find_table();
    for (int i = 0; i < 10; i++)
        OK(fixture_write(fixture.session, "s1", i, i));
}

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 300);

TEST(the_second_does_what_the_owner_can)
{
    own();
    ck_assert_int_eq(ask('o'), 1);
    ck_assert_int_eq(ask('c'), 10);
    ck_assert_int_eq(ask('w'), 0);
    ck_assert_int_eq(fixture_get(fixture.session, "other", 1), 11);
    OK(fixture_write(fixture.session, "s1", 5, 55));
    ck_assert_int_eq(ask('g'), 55);
    ck_assert_int_eq(ask('t'), 1);
    ck_assert_int_eq(fixture_get(fixture.session, "txn", 1), 7);
    ck_assert_int_eq(fixture_get(fixture.session, "txn", 2), -1);
    ck_assert_int_eq(ask('q'), 1);
    ck_assert_int_eq(ask('n'), 1);
    fixture_close();
}

TEST(a_commit_releases_its_locks_without_another_request)
{
    own();
    ck_assert_int_eq(ask('o'), 1);
    ck_assert_int_eq(ask('u'), 1);

    ck_assert_int_eq(fixture_get(fixture.session, "s1", 5), 6);
    OK(fixture_write(fixture.session, "s1", 5, 55)); /* a remaining lock would make this BUSY */
    fixture_close();
}

/* Tests paged reads, forward and reversed, over data with tombstones. */
TEST(long_reads_come_in_pages)
{
    own();
    for (int i = 0; i < 12000; i++)
        OK(fixture_write(fixture.session, i % 3 ? "wide" : "wider", i, i));
    fixture_delete_range(fixture.session, "wide", 4000, 4999);
    int all = fixture_count(fixture.session);
    ck_assert_int_gt(all, 11000);
    ck_assert_int_eq(ask('o'), 1);
    ck_assert_int_eq(ask('c'), all);
    ck_assert_int_eq(ask('r'), all);
    fixture_close();
}

TEST(schema_change_reaches_all_processes)
{
    own();
    ck_assert_int_eq(ask('o'), 1);
    ck_assert_int_eq(ask('d'), 0);
    fixture_find_table();
    ck_assert_ptr_nonnull(model_table_column(fixture.table, BASE_SLICE_LIT("wind")));
    FAILS(BASE_E_INVALID, fixture_try_cql("ALTER TABLE lab.readings ADD wind int"));
    ck_assert_int_eq(ask('d'), BASE_E_INVALID); /* both processes see the column */
    fixture_close();
}

/* When the owner closes the directory, the other process takes over without an error. The former
 * owner then attaches to it. */
TEST(attached_process_takes_over)
{
    own();
    ck_assert_int_eq(ask('o'), 1);
    ck_assert_int_eq(ask('c'), 10);
    fixture_close();
    ck_assert_int_eq(ask('c'), 10);
    ck_assert_int_eq(ask('w'), 0);
    ck_assert_int_eq(open_here(), 1);
    ck_assert_int_eq(fixture_get(fixture.session, "other", 1), 11);
    end_other(); /* killed */
    ck_assert_int_eq(fixture_get(fixture.session, "other", 1), 11);
    OK(fixture_write(fixture.session, "s1", 20, 20));
    ck_assert_ptr_null(fixture.node->remote_owner);
    fixture_close();
}

TEST(what_a_killed_owner_acknowledged_is_there)
{
    own();
    fixture_close();
    ck_assert_int_eq(ask('o'), 0); /* the other process is the owner */
    ck_assert_int_eq(open_here(), 1);
    ck_assert_int_eq(ask('W'), 0);
    end_other();
    ck_assert_int_eq(fixture_count(fixture.session), 3010);
    fixture_close();
}

/* An attached process must switch to the shared memory of a new owner that it has not seen
 * before. */
TEST(attached_process_follows_new_owner)
{
    own();
    ck_assert_int_eq(ask('o'), 1);
    ck_assert_int_eq(ask('c'), 10);
    fixture_close();
    fixture_open(); /* before the other process notices */
    ck_assert_ptr_null(fixture.node->remote_owner);
    OK(fixture_try_cql("ALTER TABLE lab.readings ADD wind int"));
    ck_assert_int_eq(ask('s'), 1);
    OK(fixture_try_cql("ALTER TABLE lab.readings DROP wind"));
    ck_assert_int_eq(ask('s'), 0);
    fixture_close();
}

/* A non-idempotent request must not be sent to an owner that exited while this process was idle. */
TEST(an_owner_that_went_while_we_were_idle_is_no_error)
{
    own();
    fixture_close();
    ck_assert_int_eq(ask('o'), 0); /* the other process is the owner */
    ck_assert_int_eq(open_here(), 1);
    ck_assert_int_eq(fixture_count(fixture.session), 10);
    end_other();
    start_other(); /* the new child also sends requests, and becomes the owner */
    ck_assert_int_eq(ask('c'), 10);
    OK(fixture_try_cql("INSERT INTO lab.readings (sensor, ts) VALUES ('once', 1) IF NOT EXISTS"));
    end_other();
    start_other();
    ck_assert_int_eq(ask('c'), 11);
    OK(fixture_try_cql("ALTER TABLE lab.readings ADD wind int"));
    ck_assert_ptr_nonnull(fixture.node->remote_owner);
    fixture_close();
}

TEST(exactly_one_wins_while_owners_come_and_go)
{
    int others;
    own();
    ck_assert_int_eq(ask('o'), 1);
    ck_assert_int_eq(write(ask_fd, "i", 1), 1);
    int ours = insert_contested();
    ck_assert_int_eq(read(answer_fd, &others, sizeof others), sizeof others);
    ck_assert_int_eq(ours + others, CONTESTED);
    fixture_close();
}

TEST(money_moves_between_processes)
{
    int others;
    own();
    fixture_cql("CREATE TABLE lab.acc (id int PRIMARY KEY, balance int) WITH transactional_mode = "
                "'full'");
    fixture_cql("INSERT INTO lab.acc (id, balance) VALUES (0, 300)");
    fixture_cql("INSERT INTO lab.acc (id, balance) VALUES (1, 0)");
    fixture_cql("INSERT INTO lab.acc (id, balance) VALUES (2, 0)");
    ck_assert_int_eq(ask('o'), 1);
    ck_assert_int_eq(write(ask_fd, "m", 1), 1);
    ck_assert_int_eq(move_money(1), MONEY);
    ck_assert_int_eq(read(answer_fd, &others, sizeof others), sizeof others);
    ck_assert_int_eq(others, MONEY);
    fixture_close();
}

/* The node gives up ownership and later regains it. Its sessions then hold stale references to the
 * first instance of the store. */
TEST(ownership_is_yielded_and_regained)
{
    struct model_read cmd = MODEL_READ_INIT;
    own();
    ck_assert_int_eq(ask('o'), 1);
    cmd.table_id = fixture.table->id;
    cmd.slices = model_slices_all;
    OK(node_read_open(fixture.session, fixture.table, &cmd, BASE_CL_ONE, &fixture.read,
                      &fixture.err));
    ck_assert_int_eq(ask('y'), BASE_E_BUSY); /* a read is in progress */
    node_read_close(fixture.read);
    ck_assert_int_eq(ask('y'), 0);
    while (!atomic_load(&fixture.node->remote_owner))
        usleep(1000);
    ck_assert_int_eq(ask('w'), 0); /* the other process is the owner */
    ck_assert_int_eq(fixture_get(fixture.session, "other", 1), 11);
    ck_assert_int_eq(ask('x'), 0);
    ck_assert_int_eq(fixture_get(fixture.session, "other", 1), 11);
    OK(fixture_write(fixture.session, "s1", 5, 55));
    ck_assert_int_eq(fixture_get(fixture.session, "s1", 5), 55);
    ck_assert_ptr_null(fixture.node->remote_owner);
    fixture_close();
}

TEST(a_child_does_not_keep_the_directory)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    bool is_locked;
    own();
    fixture_close();
    ck_assert_int_eq(ask('f'), 0);
    end_other();
    OK(nodei_dirlock_test(fixture.dir, &is_locked, &fixture.err));
    ck_assert(!is_locked);
    const int client = socket(AF_UNIX, SOCK_STREAM, 0);
    snprintf(address.sun_path, sizeof address.sun_path, "%s/" NODEI_IPC_SOCKET, fixture.dir);
    ck_assert_int_eq(connect(client, (const struct sockaddr *)&address, sizeof address), -1);
    ck_assert_int_eq(errno, ECONNREFUSED);
    close(client);
    ck_assert_int_eq(open_here(), 0);
    fixture_close();
}

/* File descriptor limits. */

static void limit_descriptors(int count)
{
    struct rlimit limit;
    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &limit), 0);
    limit.rlim_cur = (rlim_t)count;
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &limit), 0);
}

/* A process that lacks the descriptors to become the owner reports an error, and succeeds once it
 * has enough. It never acquires ownership partially. */
TEST(failed_takeover_can_be_retried)
{
    int rc = -1, refused = 0;
    own();
    fixture_close();
    ck_assert_int_eq(ask('o'), 0); /* the other process is the owner */
    ck_assert_int_eq(open_here(), 1);
    end_other();
    for (int count = 4; rc != BASE_OK; count++) {
        limit_descriptors(count);
        rc = fixture_write(fixture.session, "s1", 30, 30);
        refused += rc != BASE_OK;
        ck_assert_int_lt(count, 200);
    }
    ck_assert_int_gt(refused, 5);
    limit_descriptors(1000);
    ck_assert_int_eq(fixture_count(fixture.session), 11);
    fixture_close();
}

/* An owner without a free descriptor cannot accept connections. Clients wait, and the owner sleeps
 * instead of spinning. */
TEST(a_full_owner_does_not_spin)
{
    int answer;
    own();
    for (int fd; (fd = dup(ask_fd)) >= 0;)
        if (fd == 200)
            limit_descriptors(201);
    ck_assert_int_eq(write(ask_fd, "o", 1), 1);
    clock_t start = clock();
    sleep(1);
    ck_assert_int_lt((int)((clock() - start) * 1000 / CLOCKS_PER_SEC), 400);
    limit_descriptors(1000);
    ck_assert_int_eq(read(answer_fd, &answer, sizeof answer), sizeof answer);
    ck_assert_int_eq(answer, 1);
    fixture_close();
}

/* Handshakes. */

static int connect_raw(void)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_STREAM, 0);
    snprintf(address.sun_path, sizeof address.sun_path, "%s/socket", fixture.dir);
    ck_assert_int_eq(connect(fd, (struct sockaddr *)&address, sizeof address), 0);
    return fd;
}

static int raw_clients[199];

static void *leave_later(void *ctx)
{
    usleep(300000);
    for (size_t i = 0; i < BASE_COUNT(raw_clients); i++)
        close(raw_clients[i]);
    return ctx;
}

/* If a process has more concurrent requests than channels to the owner, the requests wait for a
 * channel. */
TEST(requests_wait_for_a_free_channel)
{
    const struct nodei_handshake greeting = {NODEI_HANDSHAKE_MAGIC, NODEI_IPC_VERSION, 0, 0, 0};
    struct nodei_handshake answer;
    struct model_read cmd = MODEL_READ_INIT;
    pthread_t thread;
    own();
    fixture_close();
    ck_assert_int_eq(ask('o'), 0);
    ck_assert_int_eq(open_here(), 1);
    for (size_t i = 0; i < BASE_COUNT(raw_clients); i++) {
        raw_clients[i] = connect_raw();
        ck_assert_int_eq(write(raw_clients[i], &greeting, sizeof greeting), sizeof greeting);
        ck_assert_int_eq(recv(raw_clients[i], &answer, sizeof answer, MSG_WAITALL), sizeof answer);
        ck_assert_uint_eq(answer.rc, 0);
    }
    ck_assert_int_eq(pthread_create(&thread, NULL, leave_later, NULL), 0);
    cmd.table_id = fixture.table->id;
    cmd.slices = model_slices_all;
    OK(node_read_open(fixture.session, fixture.table, &cmd, BASE_CL_ONE, &fixture.read,
                      &fixture.err)); /* holds the only channel until its first row is fetched */
    ck_assert_int_eq(fixture_get(fixture.session, "s1", 5), 5);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    node_read_close(fixture.read);
    fixture_close();
}

TEST(options_must_agree)
{
    struct node *node;
    own();
    fixture_close();
    ck_assert_int_eq(ask('o'), 0);
    const struct node_option given = {"memtable_space", "17MiB"};
    const struct node_config config = {
        .features = fixture_features(), .dir = fixture.dir, .options = &given, .option_count = 1};
    FAILS(BASE_E_CONFIG, node_open(&config, &node, &fixture.err));
    SAYS("memtable_heap_space");
}

TEST(bad_handshakes_do_not_affect_others)
{
    char text[1000] = "";
    int silent[20];
    own();
    struct nodei_handshake greeting = {NODEI_HANDSHAKE_MAGIC, NODEI_IPC_VERSION + 1, 0, 0, 0};
    int fd = connect_raw();
    ck_assert_int_eq(write(fd, &greeting, sizeof greeting), sizeof greeting);
    ck_assert_int_eq(recv(fd, &greeting, sizeof greeting, MSG_WAITALL), sizeof greeting);
    ck_assert_int_eq((int)greeting.rc, BASE_E_VERSION);
    ck_assert_int_eq(recv(fd, text, greeting.text_len, MSG_WAITALL), greeting.text_len);
    ck_assert_ptr_nonnull(strstr(text, "uses a different library version"));
    close(fd);
    for (int i = 0; i < 20; i++) /* these clients never send anything */
        silent[i] = connect_raw();
    fd = connect_raw();
    memset(text, 'x', sizeof text);
    ck_assert_int_eq(write(fd, text, sizeof text), sizeof text);
    ck_assert_int_eq(ask('o'), 1);
    ck_assert_int_eq(ask('c'), 10);
    close(fd);
    for (int i = 0; i < 20; i++)
        close(silent[i]);
    fixture_close(); /* must not wait for the silent clients */
}

/* A request is untrusted input from another process. */
TEST(malformed_requests_are_refused)
{
    struct nodei_handler answerer;
    struct base_buf answer;
    uint8_t request[40];
    unsigned seed = 7;
    own();
    OK(nodei_handler_init(&answerer, fixture.node, &fixture.err));
    base_buf_init(&answer, 1 << 24);
    for (int i = 0; i < 20000; i++) {
        size_t len = (size_t)(rand_r(&seed) % (int)sizeof request);
        for (size_t j = 0; j < len; j++)
            request[j] = (uint8_t)rand_r(&seed);
        if (len)
            request[0] = (uint8_t)(i % 2 ? NODEI_REQUEST_PAGE
                                         : i % 9); /* ADMIN is skipped: it could have an effect */
        if (len > 2 && i % 4 == 1) {
            request[0] = NODEI_REQUEST_PAGES;
            request[1] = (uint8_t)(request[1] % len); /* the length of its first request */
        }
        if (len && request[0] == NODEI_REQUEST_ADMIN)
            continue;
        ck_assert_int_eq(nodei_handle_request(&answerer, base_slice(request, len), &answer), 0);
        ck_assert_uint_ge(answer.len, 1);
    }
    ck_assert_int_eq(fixture_count(fixture.session), 10);
    base_buf_fini(&answer);
    nodei_handler_fini(&answerer);
    fixture_close();
}

/* Requests 2 and 10 were the reads of release 0.3.0, and 14 was the commit of release 0.4.0. */
TEST(old_client_is_told_to_restart)
{
    static const uint8_t requests[][2] = {{2}, {10}, {14}, {NODEI_REQUEST_COMMIT_SPILL, 1}};
    struct base_buf response;
    own();
    base_buf_init(&response, 1 << 16);

    for (size_t i = 0; i < BASE_COUNT(requests); i++) {
        const struct base_slice request = {requests[i], sizeof requests[i]};
        OK(nodei_handle_locally(fixture.node, &request, 1, &response, &fixture.err));
        ck_assert_int_eq(response.data[0], BASE_E_CONFIG);
        ck_assert_ptr_nonnull(memmem(response.data, response.len, "before 0.7.0", 12));
    }
    base_buf_fini(&response);
    fixture_close();
}

TEST(old_owner_is_refused)
{
    own();
    fixture.node->shared_state->slow_timeout = 0;

    struct node *client = calloc(1, sizeof *client);
    client->dir = fixture.node->dir;
    client->shared_state = &client->own_shared_state;
    ck_fails(nodei_attach(client, &fixture.err), BASE_E_VERSION, fixture.err);
    ck_assert_ptr_nonnull(strstr(fixture.err.text, "before 0.7.0"));
    nodei_detach(client);
    free(client);
    fixture_close();
}

/* A forked child can keep using the open node and session, but a read that was in progress
 * fails. */
TEST(forked_child_keeps_its_session)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct model_live_row row;
    int status;
    own();
    cmd.table_id = fixture.table->id;
    cmd.slices = model_slices_all;
    OK(node_read_open(fixture.session, fixture.table, &cmd, BASE_CL_ONE, &fixture.read,
                      &fixture.err));
    OK(node_read_next(fixture.read, &row, &fixture.err));
    pid_t child = fork();
    if (child == 0) {
        struct base_err err;
        bool ok = node_read_next(fixture.read, &row, &err) == BASE_E_CLOSED;
        node_read_close(fixture.read);
        ok = ok && fixture_count(fixture.session) == 10 &&
             fixture_write(fixture.session, "child", 1, 1) == BASE_OK;
        fixture_close();
        _exit(ok ? 0 : 1);
    }
    waitpid(child, &status, 0);
    ck_assert_int_eq(status, 0);
    for (int i = 1; i < 10; i++)
        OK(node_read_next(fixture.read, &row, &fixture.err));
    ck_assert_uint_gt(row.pkey.len, 0);
    node_read_close(fixture.read);
    ck_assert_int_eq(fixture_get(fixture.session, "child", 1), 1);
    fixture_close();
}
