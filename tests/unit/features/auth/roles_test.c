/* Tests CREATE, ALTER, DROP and LIST of roles, and authentication. Without these tests, a password
 * could be ignored or stay valid after a change, and the default superuser could be usable from the
 * network or reappear after its removal. */
#include "features/auth/auth.h"
#include "features/auth/auth_private.h"
#include "lsm/lsm.h"
#include "model/row/mutation.h"
#include "model/type/key.h"
#include "node/client.h"
#include "node/cluster/cluster.h"
#include "node/os/os.h"
#include "replication/replication.h"
#include "tests/lib/ck.h"
#include "tests/unit/node/cluster/loop_client.h"

#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

/* The bcrypt hash of "ringlet" at the minimum cost. */
#define HASH_OF_RINGLET "$2a$04$abcdefghijklmnopqrstuuHoTJxgCf8blGfiONdixcCqfX7KabJKq"

static struct loop_client su; /* has all permissions without logging in */
static struct auth_principal *principals[32];
static size_t principal_count;

static void setup(void)
{
    daemons_setup();
    daemon_open(0, "authenticator", "PasswordAuthenticator", "roles_validity", "200ms", NULL);
    daemons_settle(1);
    loop_client_init(&su, 0);
}

static void teardown(void)
{
    daemons_teardown();
    while (principal_count)
        auth_principal_release(principals[--principal_count]);
}

static struct auth_principal *log_in(int daemon, const char *user, const char *password)
{
    ck_assert_uint_lt(principal_count, BASE_COUNT(principals));
    int rc = loop_login(daemon, user, password, true, &principals[principal_count]);
    ck_assert_msg(rc == BASE_OK, "%s: %s", user, fixture.err.text);
    return principals[principal_count++];
}

/* Returns a client that is logged in with the given role. */
static struct loop_client client_of(const char *role, const char *password)
{
    struct loop_client c;
    loop_client_init(&c, 0);
    c.client.principal = log_in(0, role, password);
    return c;
}

static void logs_in(const char *user, const char *password, bool superuser)
{
    ck_assert_int_eq(auth_principal_get_rights(log_in(0, user, password)),
                     superuser ? AUTH_RIGHTS_SUPERUSER : AUTH_RIGHTS_ORDINARY);
}

static void does_not(const char *user, const char *password, const char *why)
{
    struct auth_principal *principal;
    ck_assert_int_eq(loop_login(0, user, password, true, &principal), BASE_E_UNAUTHORIZED);
    ck_assert_ptr_null(principal);
    SAYS(why);
}

#define WRONG "and/or password are incorrect"

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 120);

TEST(default_superuser)
{
    ck_assert(node_auth_is_required(daemons[0].node));
    su = client_of("cassandra", "cassandra"); /* This login outlasts the change of the password. */
    does_not("cassandra", "other", "Provided username cassandra " WRONG);
    does_not("cassandra", "", WRONG);
    does_not("nobody", "cassandra", "Provided username nobody " WRONG);
    /* The default password is rejected from addresses other than loopback. */
    ck_assert_int_eq(loop_login(0, "cassandra", "cassandra", false, NULL), BASE_E_UNAUTHORIZED);
    SAYS(WRONG);
    ck_assert_str_eq(loop_run(&su, "LIST ROLES"), "cassandra|true|true|{}|ALL\n");
    loop_run(&su, "ALTER ROLE cassandra WITH PASSWORD = 'better'");
    does_not("cassandra", "cassandra", WRONG);
    logs_in("cassandra", "better", true);
    OK(loop_login(0, "cassandra", "better", false, NULL)); /* now accepted from any address */
    ck_assert_str_eq(loop_run(&su, "SELECT role, can_login, is_superuser FROM system_auth.roles"),
                     "cassandra|true|true\n");
    loop_run(&su, "CREATE ROLE app");
    ck_assert_ptr_nonnull(
        strstr(loop_run(&su, "SELECT salted_hash FROM system_auth.roles"), "$2a$10$"));
}

/* Altering other attributes of the default superuser leaves its password unchanged. */
TEST(default_superuser_altered)
{
    loop_run(&su, "CREATE ROLE dba WITH PASSWORD = 'x' AND LOGIN = true AND SUPERUSER = true");
    struct loop_client dba = client_of("dba", "x");
    loop_run(&dba, "ALTER ROLE cassandra WITH SUPERUSER = false");
    logs_in("cassandra", "cassandra", false);
    ck_assert_int_eq(loop_login(0, "cassandra", "cassandra", false, NULL), BASE_E_UNAUTHORIZED);
    loop_run(&dba, "ALTER ROLE cassandra WITH LOGIN = false");
    does_not("cassandra", "cassandra", "cassandra is not permitted to log in");
    loop_run(&dba, "DROP ROLE cassandra");
    does_not("cassandra", "cassandra", WRONG);
    ck_assert_str_eq(loop_run(&dba, "LIST ROLES"), "dba|true|true|{}|ALL\n");
    ck_assert_int_eq(loop_try(&dba, "DROP ROLE cassandra"), BASE_E_INVALID);
    SAYS("cassandra doesn't exist");
    loop_run(&dba, "CREATE ROLE cassandra WITH PASSWORD = 'again' AND LOGIN = true");
    logs_in("cassandra", "again", false);
}

TEST(statements)
{
    loop_run(&su, "CREATE ROLE alice WITH PASSWORD = 'secret' AND LOGIN = true");
    loop_run(&su, "CREATE USER bob WITH PASSWORD 'geheim' SUPERUSER");
    loop_run(&su, "CREATE ROLE staff");
    logs_in("alice", "secret", false);
    logs_in("bob", "geheim", true);
    does_not("staff", "", WRONG);
    ck_assert_str_eq(loop_run(&su, "LIST ROLES"),
                     "alice|false|true|{}|ALL\nbob|true|true|{}|ALL\ncassandra|true|true|{}|ALL\n"
                     "staff|false|false|{}|ALL\n");
    ck_assert_str_eq(loop_run(&su, "LIST USERS"),
                     "alice|false|ALL\nbob|true|ALL\ncassandra|true|ALL\n");
    ck_assert_str_eq(loop_run(&su, "LIST ROLES OF alice"), "alice|false|true|{}|ALL\n");
    loop_run(&su, "ALTER USER alice WITH PASSWORD 'new one' NOSUPERUSER");
    does_not("alice", "secret", WRONG);
    logs_in("alice", "new one", false);
    loop_run(&su, "ALTER ROLE alice WITH LOGIN = false");
    does_not("alice", "new one", "alice is not permitted to log in");
    loop_run(&su, "ALTER ROLE alice WITH LOGIN = true AND SUPERUSER = true");
    logs_in("alice", "new one", true); /* the password is unchanged */
    loop_run(&su, "DROP ROLE alice");
    does_not("alice", "new one", WRONG);
    loop_run(&su, "DROP USER IF EXISTS alice");
    loop_run(&su, "ALTER ROLE IF EXISTS alice WITH LOGIN = true");
    loop_run(&su, "CREATE ROLE IF NOT EXISTS bob WITH PASSWORD = 'other'");
    logs_in("bob", "geheim", true);
    ck_assert_str_eq(loop_run(&su, "LIST USERS"), "bob|true|ALL\ncassandra|true|ALL\n");
}

static struct authi_hash hashes[8];
static char hash_order[BASE_COUNT(hashes) + 1];
static atomic_size_t hashes_done;

static void note_hash(struct authi_hash *hash)
{
    hash_order[hashes_done] = (char)(hash->matches ? '0' + (hash - hashes) : '?');
    hashes_done++;
}

/* Queues the hashes of two addresses, which have seemingly waited for three seconds. */
static void queue_hashes(void *node, struct repl *repl)
{
    (void)repl;
    for (size_t i = 0; i < BASE_COUNT(hashes); i++) {
        hashes[i] = (struct authi_hash){.password = "ringlet",
                                        .stored = HASH_OF_RINGLET,
                                        .client = i < 6 ? "crowd" : "other",
                                        .done = note_hash};
        authi_hash_start(node, &hashes[i]);
        hashes[i].queued_ns -= UINT64_C(3000000000);
    }
}

/* The newest clients are still waiting. If the oldest came first, all would give up in turn. */
TEST(a_standing_queue_serves_all_logins_newest_first)
{
    struct node *node = daemons[0].node;
    OK(node_run_on_loop(node, queue_hashes, node, &fixture.err));
    UNTIL(hashes_done == BASE_COUNT(hashes), "a hash was lost");
    ck_assert_str_eq(hash_order, "07654321");
}

TEST(hashed_passwords)
{
    loop_run(&su, "CREATE ROLE h WITH HASHED PASSWORD = '" HASH_OF_RINGLET "' AND LOGIN = true");
    logs_in("h", "ringlet", false);
    does_not("h", "Ringlet", WRONG);
    ck_assert(authi_hash_is_valid(BASE_SLICE_LIT(HASH_OF_RINGLET)));
    static const char *const bad[] = {
        "",
        "x",
        "$1$abc$def",
        "$2a$10$short",
        "$2a$99$abcdefghijklmnopqrstuuO1qZ2Yx3Wv4Ut5Sr6Qp7On8Ml9Kj0Iabc",
        "$2x$10$abcdefghijklmnopqrstuuO1qZ2Yx3Wv4Ut5Sr6Qp7On8Ml9Kj0Iabc",
        "$2a$17$abcdefghijklmnopqrstuuHoTJxgCf8blGfiONdixcCqfX7KabJKq"};
    for (size_t i = 0; i < BASE_COUNT(bad); i++)
        ck_assert(!authi_hash_is_valid(base_slice_str(bad[i])));
    ck_assert_int_eq(loop_try(&su, "CREATE ROLE i WITH HASHED PASSWORD = 'plain'"), BASE_E_INVALID);
    SAYS("Invalid hashed password value");
    /* A hash with an excessive cost, written directly to the table, must neither authenticate a
     * client nor delay other logins. */
    loop_run(&su,
             "INSERT INTO system_auth.roles (role, can_login, salted_hash) VALUES ('odd', true, "
             "'$2a$31$abcdefghijklmnopqrstuuHoTJxgCf8blGfiONdixcCqfX7KabJKq')");
    does_not("odd", "ringlet", WRONG);
}

TEST(refusals)
{
    static const struct {
        const char *text;
        int rc;
        const char *says;
    } cases[] = {
        {"CREATE ROLE cassandra", BASE_E_INVALID, "cassandra already exists"},
        {"ALTER ROLE nobody WITH LOGIN = true", BASE_E_INVALID, "Role nobody doesn't exist"},
        {"DROP ROLE nobody", BASE_E_INVALID, "nobody doesn't exist"},
        {"DROP ROLE cassandra", BASE_E_INVALID, "Cannot DROP primary role for current login"},
        {"ALTER ROLE cassandra WITH SUPERUSER = false", BASE_E_UNAUTHORIZED,
         "your own superuser status"},
        {"LIST ROLES OF nobody", BASE_E_INVALID, "<role nobody> doesn't exist"},
        {"CREATE ROLE a WITH PASSWORD = 'x' AND HASHED PASSWORD = '" HASH_OF_RINGLET "'",
         BASE_E_SYNTAX, "mutually exclusive"},
        {"CREATE ROLE a WITH PASSWORD = 'x' AND PASSWORD = 'y'", BASE_E_SYNTAX,
         "Multiple definitions for property 'password'"},
        {"CREATE ROLE a WITH PASSWORD = ''", BASE_E_INVALID, "it is empty"},
        {"ALTER USER cassandra WITH PASSWORD ''", BASE_E_INVALID, "it is empty"},
        {"CREATE ROLE a WITH OPTIONS = {'a': 'b'}", BASE_E_INVALID, "OPTIONS"},
        {"CREATE ROLE a WITH ACCESS TO DATACENTERS {'dc1'}", BASE_E_INVALID,
         "ACCESS TO DATACENTERS"},
    };
    su = client_of("cassandra", "cassandra");
    for (size_t i = 0; i < BASE_COUNT(cases); i++) {
        ck_assert_msg(loop_try(&su, cases[i].text) == cases[i].rc, "%s: %s", cases[i].text,
                      fixture.err.text);
        SAYS(cases[i].says);
    }
    loop_run(&su, "CREATE ROLE a WITH ACCESS TO ALL DATACENTERS");
}

/* An ordinary role may change only its own password, and cannot bypass this rule through the
 * system_auth tables. */
TEST(ordinary_role_is_restricted)
{
    loop_run(&su, "CREATE ROLE eve WITH PASSWORD = 'e' AND LOGIN = true");
    loop_run(&su, "CREATE KEYSPACE lab WITH replication = {'class': 'SimpleStrategy', "
                  "'replication_factor': 1}");
    loop_run(&su, "CREATE TABLE lab.t (k int PRIMARY KEY, v int)");
    struct loop_client eve = client_of("eve", "e");
    static const char *const refused[] = {
        "CREATE ROLE x",
        "CREATE ROLE x WITH SUPERUSER = true",
        "ALTER ROLE eve WITH SUPERUSER = true",
        "ALTER ROLE eve WITH LOGIN = false",
        "ALTER ROLE cassandra WITH PASSWORD = 'mine'",
        "DROP ROLE cassandra",
        "LIST ROLES OF cassandra",
        "SELECT * FROM system_auth.roles",
        "INSERT INTO system_auth.roles (role, is_superuser) VALUES ('eve', true)",
        "UPDATE system_auth.roles SET is_superuser = true WHERE role = 'eve'",
        "DELETE FROM system_auth.roles WHERE role = 'cassandra'",
        "BEGIN BATCH INSERT INTO lab.t (k, v) VALUES (1, 1); INSERT INTO system_auth.roles (role, "
        "is_superuser) VALUES ('eve', true); "
        "APPLY BATCH",
        "TRUNCATE system_auth.roles",
        "CREATE INDEX ON system_auth.roles (salted_hash)",
        ("CREATE MATERIALIZED VIEW system_auth.v AS SELECT * FROM system_auth.roles WHERE role IS "
         "NOT NULL AND salted_hash IS NOT NULL PRIMARY KEY (salted_hash, role)"),
        "ALTER KEYSPACE system_auth WITH durable_writes = false",
    };
    for (size_t i = 0; i < BASE_COUNT(refused); i++)
        ck_assert_msg(loop_try(&eve, refused[i]) == BASE_E_UNAUTHORIZED, "%s: %s", refused[i],
                      fixture.err.text);
    ck_assert_int_eq(loop_try(&eve, "CREATE MATERIALIZED VIEW lab.v AS SELECT * FROM "
                                    "system_auth.roles WHERE role IS NOT NULL AND salted_hash IS "
                                    "NOT NULL PRIMARY KEY (salted_hash, role)"),
                     BASE_E_INVALID);
    loop_run(&eve, "USE system_auth");
    ck_assert_int_eq(loop_try(&eve, "TRUNCATE roles"), BASE_E_UNAUTHORIZED);
    loop_run(&eve, "INSERT INTO lab.t (k, v) VALUES (1, 1)");
    ck_assert_str_eq(loop_run(&eve, "LIST ROLES"), "eve|false|true|{}|ALL\n");
    loop_run(&eve, "ALTER ROLE eve WITH PASSWORD = 'mine'");
    logs_in("eve", "mine", false);
    does_not("eve", "e", WRONG);
    logs_in("cassandra", "cassandra", true);
}

/* A demoted superuser loses its permissions on connections that were already open. */
TEST(demotion_affects_open_connections)
{
    loop_run(&su, "CREATE ROLE dba WITH PASSWORD = 'x' AND LOGIN = true AND SUPERUSER = true");
    struct loop_client dba = client_of("dba", "x");
    loop_run(&dba, "CREATE ROLE a");
    loop_run(&su, "ALTER ROLE dba WITH SUPERUSER = false");
    ck_assert_int_eq(loop_try(&dba, "CREATE ROLE b"), BASE_E_UNAUTHORIZED);
    ck_assert_int_eq(loop_try(&dba, "SELECT * FROM system_auth.roles"), BASE_E_UNAUTHORIZED);
    loop_run(&dba, "ALTER ROLE dba WITH PASSWORD = 'y'");
    loop_run(&su, "DROP ROLE dba");
    ck_assert_int_eq(loop_try(&dba, "DROP ROLE a"), BASE_E_UNAUTHORIZED);
    ck_assert_int_eq(loop_try(&dba, "SELECT * FROM system.local"), BASE_E_UNAUTHORIZED);
    SAYS("the login of role dba has ended");
}

/* ALTER ROLE writes only the columns that it changes. Otherwise a password change could write back
 * permissions that were revoked while it ran. */
TEST(alter_writes_only_its_changes)
{
    static const char query[] =
        "SELECT WRITETIME(can_login), WRITETIME(is_superuser) FROM system_auth.roles";
    char before[64];
    loop_run(&su, "CREATE ROLE dba WITH LOGIN = true AND SUPERUSER = true");
    snprintf(before, sizeof before, "%s", loop_run(&su, query));
    loop_run(&su, "ALTER ROLE dba WITH PASSWORD = 'y' AND LOGIN = true");
    ck_assert_str_eq(loop_run(&su, query), before);
}

TEST(role_without_password)
{
    static const char *const passwords[] = {"cassandra", "", AUTHI_DEFAULT_HASH};
    loop_run(&su, "DROP ROLE cassandra");
    loop_run(&su, "CREATE ROLE cassandra WITH LOGIN = true");
    loop_run(&su, "ALTER ROLE cassandra WITH SUPERUSER = true");
    loop_run(&su, "CREATE USER app");
    loop_run(&su, "INSERT INTO system_auth.roles (role, can_login, salted_hash) VALUES ('odd', "
                  "true, '" AUTHI_DEFAULT_HASH "')");
    for (size_t i = 0; i < BASE_COUNT(passwords); i++) {
        does_not("cassandra", passwords[i], WRONG);
        does_not("app", passwords[i], WRONG);
        does_not("odd", passwords[i], WRONG);
    }
}

#define BYTES_24 "abcdefghijklmnopqrstuvwx"
#define BYTES_72 BYTES_24 BYTES_24 BYTES_24

TEST(long_passwords)
{
    loop_run(&su, "CREATE USER a WITH PASSWORD '" BYTES_72 "'");
    logs_in("a", BYTES_72, false);
    ck_assert_int_eq(loop_try(&su, "ALTER USER a WITH PASSWORD '" BYTES_72 "y'"), BASE_E_INVALID);
    SAYS("longer than 72 bytes");
    ck_assert_int_eq(loop_try(&su, "CREATE USER b WITH PASSWORD '" BYTES_72 "y'"), BASE_E_INVALID);
    /* Earlier releases accepted longer passwords, and bcrypt hashed their first 72 bytes. */
    loop_run(&su, "CREATE USER old WITH HASHED PASSWORD "
                  "'$2a$04$abcdefghijklmnopqrstuuLpEa.ezfjkZmCdmYujIOcXRPkUOfX6a'");
    logs_in("old", BYTES_72 BYTES_24, false);
    does_not("old", BYTES_24 BYTES_24, WRONG);
}

/* A change made by another node takes effect after roles_validity. A direct UPDATE of the table
 * simulates that change. */
TEST(cached_role_expires)
{
    loop_run(&su, "CREATE ROLE v WITH PASSWORD = 'v' AND LOGIN = true");
    const struct auth_principal *v = log_in(0, "v", "v");
    loop_run(&su, "UPDATE system_auth.roles SET is_superuser = true WHERE role = 'v'");
    UNTIL(auth_principal_get_rights(v) == AUTH_RIGHTS_SUPERUSER, "no promotion");
    logs_in("v", "v", true);
}

/* Returns the number of password computations. One is counted only after it has delivered its
 * result, so this waits until none is pending. */
static uint64_t count_computations(void)
{
    struct node_lane_stats stats;
    UNTIL((node_executor_get_stats(daemons[0].node->executor, BASE_LANE_AUTH, &stats),
           stats.pending == 0),
          "a password computation does not end");
    return stats.completed;
}

/* Every login attempt costs one bcrypt computation, whether or not the role exists. An assertion in
 * features/auth/password.c checks that the full computation runs for an unknown role. */
TEST(every_login_costs_one_bcrypt)
{
    static const char *const users[] = {"known", "unknown", "cassandra", ""};
    loop_run(&su, "CREATE ROLE known WITH PASSWORD = 'k' AND LOGIN = true");
    for (size_t i = 0; i < BASE_COUNT(users); i++) {
        const uint64_t before = count_computations();
        does_not(users[i], "wrong", WRONG);
        ck_assert_uint_eq(count_computations() - before, 1);
    }
}

/* Stores in `ctx` the host id of the replica of the default superuser's row that a quorum read
 * queries last. Leaves `ctx` unchanged while the range is still being streamed. */
static void find_last_replica(void *ctx, struct repl *repl)
{
    const struct model_keyspace *keyspace =
        model_schema_keyspace(repl_schema(repl), BASE_SLICE_LIT("system_auth"));
    const struct ring_placement *placement = repl_placement(repl, keyspace->name);
    const struct ring_range *range =
        ring_placement_find(placement, model_token(BASE_SLICE_LIT("cassandra")));
    if (range->read.count == 3 && !range->move)
        *(struct base_uuid *)ctx = placement->state->members[range->read.members[2]].host_id;
}

/* Writes the default superuser's row, with a password hash, directly to the store of one node. */
static void store_role(struct node *node, int64_t ts_us)
{
    struct model_schema *schema = node_schema(node);
    const struct model_table *table =
        model_schema_table(schema, BASE_SLICE_LIT("system_auth"), BASE_SLICE_LIT("roles"));
    struct base_buf pkey, row, mutation;
    struct model_row_builder builder;
    const uint8_t ckey = MODEL_KEY_AT;
    base_buf_init(&pkey, 100);
    base_buf_init(&row, 1000);
    base_buf_init(&mutation, 2000);
    OK(model_pkey_put(BASE_SLICE_LIT("cassandra"), &pkey));
    OK(model_row_begin(&builder, &row, ts_us));
    OK(model_row_put_liveness(&builder, 0, 0));
    for (size_t i = 0; i < table->column_count; i++) {
        const struct model_column *column = &table->columns[table->columns_by_id[i]];
        if (base_slice_equal(column->name, BASE_SLICE_LIT("salted_hash")))
            OK(model_row_put_value(&builder, column->id, BASE_SLICE_LIT(HASH_OF_RINGLET)));
        else if (column->type->kind == MODEL_TYPE_BOOLEAN)
            OK(model_row_put_value(&builder, column->id, BASE_SLICE_LIT("\1")));
    }
    model_row_end(&builder);
    OK(model_mutation_put_row(&mutation, table->id, base_buf_view(&pkey), base_slice(&ckey, 1),
                              base_buf_view(&row)));
    OK(lsm_write(node->store, base_buf_view(&mutation), 1, LSM_DURABLE_LOG, UINT64_C(60000000000),
                 &fixture.err));
    base_buf_fini(&pkey);
    base_buf_fini(&row);
    base_buf_fini(&mutation);
    model_schema_release(schema);
}

/* Earlier releases accepted any timestamp in system_auth. */
TEST(stored_future_timestamps)
{
    loop_run(&su, "CREATE ROLE other");
    store_role(daemons[0].node, INT64_MAX - 1);
    loop_run(&su, "ALTER ROLE cassandra WITH SUPERUSER = false");
    logs_in("cassandra", "ringlet", false);
    ck_assert_int_eq(loop_try(&su, "DROP ROLE cassandra"), BASE_E_INVALID);
    SAYS("TRUNCATE the table");
    loop_run(&su, "TRUNCATE system_auth.roles");
    loop_run(&su, "ALTER ROLE cassandra WITH PASSWORD = 'new'");
    logs_in("cassandra", "new", true);
}

/* Only one of three replicas has the changed default password. The absence of the row on the other
 * two must not make the default password valid again. */
TEST(default_password_does_not_return)
{
    static const struct base_uuid none;
    struct base_uuid last = none;
    daemon_open(1, "authenticator", "PasswordAuthenticator", NULL);
    daemon_open(2, "authenticator", "PasswordAuthenticator", NULL);
    daemons_settle(3);
    loop_run(&su, "ALTER KEYSPACE system_auth WITH replication = {'class': 'SimpleStrategy', "
                  "'replication_factor': 3}");
    while (base_uuid_equal(last, none)) {
        OK(node_run_on_loop(daemons[0].node, find_last_replica, &last, &fixture.err));
        usleep(1000);
    }
    for (int i = 0; i < 3; i++)
        if (base_uuid_equal(daemons[i].node->identity.host_id, last))
            store_role(daemons[i].node, node_timestamp(daemons[i].node));
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(loop_login(i, "cassandra", "cassandra", true, NULL), BASE_E_UNAUTHORIZED);
        ck_assert_int_eq(loop_login(i, "cassandra", "ringlet", true, NULL), BASE_OK);
    }
}

/* The default superuser exists even before the system_auth tables do, as in a new cluster. */
TEST(default_superuser_without_tables)
{
    daemon_close(0);
    daemon_open(1, "seeds", with_port("127.0.0.2:@"), "start_native_transport", "false", NULL);
    ck_assert_int_eq(auth_principal_get_rights(log_in(1, "cassandra", "cassandra")),
                     AUTH_RIGHTS_SUPERUSER);
    struct loop_client c;
    loop_client_init(&c, 1);
    ck_assert_str_eq(loop_run(&c, "LIST ROLES"), "cassandra|true|true|{}|ALL\n");
    ck_assert_int_ne(loop_try(&c, "CREATE ROLE a"), BASE_OK);
}

struct many {
    struct auth_login logins[64];
    _Atomic int done;
};

static void one_done(struct auth_login *login)
{
    ((struct many *)login->ctx)->done++;
}

static void start_many(void *ctx, struct repl *repl)
{
    struct many *many = ctx;
    (void)repl;
    for (size_t i = 0; i < BASE_COUNT(many->logins); i++)
        auth_login_start(daemons[0].node, &many->logins[i]);
}

/* Every pending login completes when the node shuts down. */
TEST(shutdown_completes_pending_logins)
{
    static struct many many;
    many.done = 0;
    for (size_t i = 0; i < BASE_COUNT(many.logins); i++)
        many.logins[i] = (struct auth_login){
            .user = "cassandra", .password = "x", .done = one_done, .ctx = &many};
    OK(node_run_on_loop(daemons[0].node, start_many, &many, &fixture.err));
    daemon_close(0);
    ck_assert_int_eq(many.done, (int)BASE_COUNT(many.logins));
}
