/* Tests permissions under CassandraAuthorizer. Without these tests, a statement could need no
 * permission, a grant could outlive its object or be lost, and a role could make itself a
 * superuser. tests/authorization compares the rules for each statement with Cassandra's. */
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

#include "cql/auth/requirements.h"
#include "cql/cql.h"
#include "features/auth/auth.h"
#include "features/auth/auth_private.h"
#include "model/type/key.h"
#include "node/client.h"
#include "node/core/core.h"
#include "tests/lib/ck.h"
#include "tests/unit/node/cluster/loop_client.h"

/* A login with the password "ringlet", at the minimum cost of bcrypt. */
#define WITH_LOGIN                                                                                 \
    " WITH LOGIN = true AND HASHED PASSWORD = "                                                    \
    "'$2a$04$abcdefghijklmnopqrstuuHoTJxgCf8blGfiONdixcCqfX7KabJKq'"
#define REPLICATION " WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}"
#define COLUMNS " (k int PRIMARY KEY, v int)"
#define ALL_GRANTS "SELECT role, resource, permissions FROM system_auth.role_permissions"

static struct loop_client su; /* has all permissions without logging in */
static struct loop_client ann;
static struct auth_principal *principals[16];
static size_t principal_count;

static struct loop_client log_in(const char *role, const char *password)
{
    struct loop_client c;
    ck_assert_uint_lt(principal_count, BASE_COUNT(principals));
    OK(loop_login(0, role, password, true, &principals[principal_count]));
    loop_client_init(&c, 0);
    c.client.principal = principals[principal_count++];
    return c;
}

/* Nothing expires during a test, so only this node's own invalidation makes a change visible. */
static void setup(void)
{
    daemons_setup();
    daemon_open(0, "authenticator", "PasswordAuthenticator", "authorizer", "CassandraAuthorizer",
                "roles_validity", "1h", "permissions_validity", "1h", NULL);
    daemons_settle(1);
    loop_client_init(&su, 0);
    loop_run(&su, "CREATE KEYSPACE lab" REPLICATION);
    loop_run(&su, "CREATE TABLE lab.t" COLUMNS " WITH transactional_mode = 'full'");
    loop_run(&su, "CREATE ROLE ann" WITH_LOGIN);
    ann = log_in("ann", "ringlet");
}

static void teardown(void)
{
    daemons_teardown();
    while (principal_count)
        auth_principal_release(principals[--principal_count]);
}

static void fails(struct loop_client *c, const char *text, int rc, const char *why)
{
    ck_assert_msg(loop_try(c, text) == rc, "%s: %s", text, fixture.err.text);
    SAYS(why);
}

static void is_denied(struct loop_client *c, const char *text, const char *why)
{
    fails(c, text, BASE_E_UNAUTHORIZED, why);
}

static int count_check(void *ctx, const struct cql_requirement *requirement, struct base_err *err)
{
    (void)requirement, (void)err;
    ++*(int *)ctx;
    return BASE_OK;
}

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 120);

TEST(every_statement_declares_a_requirement)
{
    struct model_schema *schema = node_schema(daemons[0].node);
    const struct cql_statement statement = {0};
    struct cql_prepared p = {
        .statement = &statement, .schema = schema, .table = schema->tables_by_id[0]};
    for (int kind = 0; kind <= CQL_STATEMENT_KIND_COUNT; kind++) {
        int count = 0;
        p.kind = (enum cql_statement_kind)kind;
        const struct cql_action action = {&p, .keyspace = BASE_SLICE_LIT("lab")};
        const int rc = cql_check_requirements(&action, count_check, &count, NULL);
        ck_assert_msg(kind < CQL_STATEMENT_KIND_COUNT ? rc == BASE_OK && count > 0
                                                      : rc == BASE_E_UNAUTHORIZED,
                      "statement kind %d", kind);
    }
    model_schema_release(schema);
}

TEST(limited_permission_covers_only_own_keys)
{
    loop_run(&su, "CREATE ROLE '7'" WITH_LOGIN);
    loop_run(&su, "GRANT MODIFY ON lab.t TO '7' WHERE k = CURRENT_ROLE");
    struct loop_client seven = log_in("7", "ringlet");
    loop_run(&seven, "INSERT INTO lab.t (k, v) VALUES (7, 1)");
    is_denied(&seven, "INSERT INTO lab.t (k, v) VALUES (8, 1)", "only on those whose k is 7");
    is_denied(&ann, "INSERT INTO lab.t (k, v) VALUES (7, 1)", "no MODIFY permission");
}

TEST(grant_and_revoke)
{
    static const char *const resources[] = {"lab.t", "ALL TABLES IN KEYSPACE lab", "KEYSPACE lab",
                                            "ALL KEYSPACES"};
    char text[128];
    loop_run(&ann, "SELECT * FROM system.local");
    for (size_t i = 0; i < BASE_COUNT(resources); i++) {
        is_denied(&ann, "SELECT * FROM lab.t",
                  "User ann has no SELECT permission on <table lab.t> or any of its parents");
        snprintf(text, sizeof text, "GRANT SELECT ON %s TO ann", resources[i]);
        loop_run(&su, text);
        ck_assert_str_eq(su.warning, "");
        loop_run(&ann, "SELECT * FROM lab.t");
        is_denied(&ann, "INSERT INTO lab.t (k) VALUES (1)", "no MODIFY permission");
        snprintf(text, sizeof text, "REVOKE SELECT ON %s FROM ann", resources[i]);
        loop_run(&su, text);
    }
    ck_assert_str_eq(loop_run(&su, ALL_GRANTS), "");
    loop_run(&su, "GRANT SELECT, MODIFY, DROP ON lab.t TO ann");
    loop_run(&su, "GRANT SELECT, ALTER ON lab.t TO ann");
    ck_assert_str_eq(su.warning, "Role 'ann' was already granted SELECT on <table lab.t>");
    loop_run(&su, "REVOKE DROP, AUTHORIZE ON lab.t FROM ann");
    ck_assert_str_eq(su.warning, "Role 'ann' was not granted AUTHORIZE on <table lab.t>");
    ck_assert_str_eq(loop_run(&su, ALL_GRANTS), "ann|data/lab/t|{'ALTER', 'MODIFY', 'SELECT'}\n");
    fails(&su, "GRANT SELECT ON t TO ann", BASE_E_INVALID, "No keyspace");
    fails(&su, "GRANT SELECT ON lab.none TO ann", BASE_E_INVALID, "<table lab.none> doesn't exist");
    fails(&su, "GRANT SELECT ON lab.t TO ''", BASE_E_INVALID, "doesn't exist");
    is_denied(&ann, "SELECT * FROM system_views.settings", "no SELECT permission");
    loop_run(&su, "GRANT SELECT ON system_views.settings TO ann");
    loop_run(&ann, "SELECT * FROM system_views.settings");
}

TEST(compound_statements)
{
    loop_run(&su, "CREATE TABLE lab.u" COLUMNS " WITH transactional_mode = 'full'");
    loop_run(&su, "GRANT MODIFY ON lab.t TO ann");
    is_denied(
        &ann,
        "BEGIN BATCH DELETE FROM lab.t WHERE k = 1; DELETE FROM lab.u WHERE k = 1; APPLY BATCH",
        "MODIFY permission on <table lab.u>");
    is_denied(&ann, "BEGIN BATCH DELETE FROM lab.t WHERE k = 1 IF EXISTS; APPLY BATCH",
              "SELECT permission on <table lab.t>");
    static const char copy[] = "BEGIN TRANSACTION LET r = (SELECT v FROM lab.u WHERE k = 1); "
                               "UPDATE lab.t SET v = r.v WHERE k = 1; COMMIT TRANSACTION";
    is_denied(&ann, copy, "SELECT permission on <table lab.u>");
    is_denied(&ann, "BEGIN TRANSACTION SELECT v FROM lab.t WHERE k = 1; COMMIT TRANSACTION",
              "SELECT permission on <table lab.t>");
    loop_run(&su, "GRANT SELECT ON lab.u TO ann");
    loop_run(&ann, copy);
    loop_run(&su, "REVOKE MODIFY ON lab.t FROM ann");
    is_denied(&ann, copy, "MODIFY permission on <table lab.t>");
}

TEST(inheritance)
{
    loop_run(&su, "CREATE ROLE staff");
    loop_run(&su, "CREATE ROLE readers");
    loop_run(&su, "GRANT readers TO staff");
    loop_run(&su, "GRANT staff TO ann");
    loop_run(&su, "GRANT SELECT ON KEYSPACE lab TO readers");
    loop_run(&ann, "SELECT * FROM lab.t");
    fails(&su, "GRANT ann TO readers", BASE_E_INVALID, "ann is a member of readers");
    fails(&su, "REVOKE readers FROM ann", BASE_E_INVALID, "ann is not a member of readers");
    ck_assert_str_eq(loop_run(&ann, "LIST ROLES OF ann NORECURSIVE"),
                     "ann|false|true|{}|ALL\nstaff|false|false|{}|ALL\n");
    ck_assert_str_eq(loop_run(&ann, "LIST ALL ON lab.t OF ann"),
                     "readers|readers|<keyspace lab>|SELECT\n");
    ck_assert_str_eq(loop_run(&ann, "LIST ALL ON lab.t OF ann NORECURSIVE"), "");
    is_denied(&ann, "LIST ALL", "everyone's permissions");
    loop_run(&su, "ALTER ROLE readers WITH SUPERUSER = true");
    loop_run(&ann, "SELECT * FROM system_auth.roles");
    is_denied(&ann, "ALTER ROLE readers WITH SUPERUSER = false", "a role granted to you");
    ck_assert_str_eq(loop_run(&su, "LIST USERS"), "ann|true|ALL\ncassandra|true|ALL\n");
    loop_run(&su, "DROP ROLE readers");
    is_denied(&ann, "SELECT * FROM lab.t", "no SELECT permission");
    ck_assert_str_eq(loop_run(&su, ALL_GRANTS), "");
    ck_assert_str_eq(
        loop_run(&su,
                 "SELECT member_of, member_of_ids FROM system_auth.roles WHERE role = 'staff'"),
        "|\n");
}

static void get_read_count(void *count, struct repl *repl)
{
    *(uint64_t *)count = repl_get_stats(repl)->read_latency.count;
}

/* Each read may cross to another data centre, so a login reads its role only once. */
TEST(login_reads_role_and_grants)
{
    uint64_t before, after;
    loop_run(&su, "CREATE ROLE bob" WITH_LOGIN);
    loop_run(&su, "GRANT SELECT ON lab.t TO bob");

    OK(node_run_on_loop(daemons[0].node, get_read_count, &before, NULL));
    struct loop_client bob = log_in("bob", "ringlet");
    OK(node_run_on_loop(daemons[0].node, get_read_count, &after, NULL));
    ck_assert_uint_eq(after - before, 2);
    loop_run(&bob, "SELECT * FROM lab.t");
}

/* Makes `member` a member of `role`, which must have an ID, without the checks of GRANT. */
static void store_membership(const char *role, const char *member)
{
    char text[256];
    snprintf(text, sizeof text, "SELECT id FROM system_auth.roles WHERE role = '%s'", role);
    const char *id = loop_run(&su, text);
    snprintf(text, sizeof text,
             "UPDATE system_auth.roles SET member_of = member_of + {'%s'}, member_of_ids = "
             "member_of_ids + {%s} WHERE role = '%s'",
             role, id, member);
    loop_run(&su, text);
}

/* Concurrent grants can form a cycle, or a chain that is too long. */
TEST(cycles_and_limits)
{
    char text[64], role[16], member[16] = "r0";
    loop_run(&su, "CREATE ROLE r0");
    loop_run(&su, "GRANT r0 TO ann");
    store_membership("ann", "r0");
    loop_run(&su, "GRANT SELECT ON lab.t TO r0");
    loop_run(&ann, "SELECT * FROM lab.t");
    for (int i = 1; i <= AUTHI_INHERITANCE_DEPTH_MAX; i++) {
        snprintf(role, sizeof role, "r%d", i);
        snprintf(text, sizeof text, "CREATE ROLE %s", role);
        loop_run(&su, text);
        store_membership(role, member);
        memcpy(member, role, sizeof member);
    }
    loop_run(&su, "GRANT MODIFY ON lab.t TO ann");
    fails(&ann, "SELECT * FROM lab.t", BASE_E_UNAVAILABLE,
          "permissions of role ann cannot be read");
    loop_run(&ann, "SELECT * FROM system.local");
    loop_run(&su, "REVOKE r32 FROM r31");
    loop_run(&su, "REVOKE MODIFY ON lab.t FROM ann");
    loop_run(&ann, "SELECT * FROM lab.t");
    loop_run(&su, "CREATE ROLE deeper");
    fails(&su, "GRANT ann TO deeper", BASE_E_INVALID, "more than 32 levels");
}

TEST(creators)
{
    loop_run(&su, "GRANT CREATE ON ALL KEYSPACES TO ann");
    loop_run(&su, "GRANT CREATE ON ALL ROLES TO ann");
    loop_run(&ann, "CREATE KEYSPACE IF NOT EXISTS lab" REPLICATION);
    loop_run(&ann, "CREATE TABLE IF NOT EXISTS lab.t" COLUMNS);
    loop_run(&ann, "CREATE ROLE IF NOT EXISTS cassandra");
    ck_assert_str_eq(loop_run(&su, ALL_GRANTS), "ann|data|{'CREATE'}\nann|roles|{'CREATE'}\n");
    loop_run(&ann, "CREATE TABLE lab.mine" COLUMNS);
    loop_run(&ann, "SELECT * FROM lab.mine");
    loop_run(&ann, "DROP TABLE lab.mine");
    loop_run(&ann, "CREATE KEYSPACE mine" REPLICATION);
    loop_run(&ann, "ALTER KEYSPACE mine WITH durable_writes = false");
    loop_run(&ann, "CREATE TABLE mine.t" COLUMNS);
    loop_run(&ann, "CREATE ROLE helper");
    loop_run(&ann, "GRANT SELECT ON mine.t TO helper");
    loop_run(&ann, "ALTER ROLE helper WITH LOGIN = true");
    loop_run(&ann, "DROP KEYSPACE mine");
    loop_run(&ann, "DROP ROLE helper");
    ck_assert_str_eq(loop_run(&su, ALL_GRANTS), "ann|data|{'CREATE'}\nann|roles|{'CREATE'}\n");
    /* The default superuser has no row until it needs an ID, and keeps its login and password. */
    struct loop_client admin = log_in("cassandra", "cassandra");
    loop_run(&admin, "CREATE ROLE other");
    ck_assert_str_eq(loop_run(&admin, "LIST DROP OF cassandra"),
                     "cassandra|cassandra|<role other>|DROP\n");
    log_in("cassandra", "cassandra");
    /* Its row outlasts a DROP, but its ID must not. */
    loop_run(&su, "GRANT other TO cassandra");
    loop_run(&su, "DROP ROLE cassandra");
    loop_run(&su, "CREATE ROLE cassandra" WITH_LOGIN);
    admin = log_in("cassandra", "ringlet");
    is_denied(&admin, "DROP ROLE other", "sufficient privileges");
    ck_assert_str_eq(loop_run(&admin, "LIST ROLES"), "cassandra|false|true|{}|ALL\n");
}

TEST(authorizer_needs_authenticator)
{
    struct node_settings *settings = &daemons[0].node->settings;
    OK(auth_service.check(daemons[0].node->cluster, &fixture.err));
    settings->authenticator = 0;
    ck_assert_int_eq(auth_service.check(daemons[0].node->cluster, &fixture.err), BASE_E_CONFIG);
    SAYS("PasswordAuthenticator");
}

/* daemon_cql() acts as a holder of the cluster secret, whose DROP removes no grants. */
TEST(grants_do_not_apply_to_later_objects)
{
    loop_run(&su, "CREATE ROLE staff");
    loop_run(&su, "GRANT staff TO ann");
    loop_run(&su, "GRANT DROP ON ROLE staff TO ann");
    loop_run(&su, "GRANT SELECT ON lab.t TO ann");
    loop_run(&su, "GRANT MODIFY ON KEYSPACE lab TO ann");
    loop_run(&su, "GRANT ALTER ON ALL TABLES IN KEYSPACE lab TO ann");
    loop_run(&su, "GRANT DROP ON ALL KEYSPACES TO staff");
    loop_run(&ann, "SELECT * FROM lab.t");
    daemon_cql(0, "DROP KEYSPACE lab");
    daemon_cql(0, "CREATE KEYSPACE lab" REPLICATION);
    daemon_cql(0, "CREATE TABLE lab.t" COLUMNS);
    daemon_cql(0, "DELETE FROM system_auth.roles WHERE role = 'staff'");
    daemon_cql(0, "INSERT INTO system_auth.roles (role, can_login, is_superuser) VALUES ('staff', "
                  "false, false)");
    for (int has_ids = 0; has_ids < 2; has_ids++) {
        is_denied(&ann, "SELECT * FROM lab.t", "no SELECT permission");
        is_denied(&ann, "TRUNCATE lab.t", "no MODIFY permission");
        is_denied(&ann, "ALTER TABLE lab.t ADD w int", "no ALTER permission");
        is_denied(&ann, "DROP TABLE lab.t", "no DROP permission");
        is_denied(&ann, "DROP ROLE staff", "sufficient privileges");
        ck_assert_str_eq(loop_run(&su, "LIST ALL OF ann"), "");
        loop_run(&su, "GRANT ALL ON KEYSPACE lab TO staff");
    }
    loop_run(&su, "GRANT SELECT ON KEYSPACE lab TO ann"); /* This must not revive MODIFY. */
    is_denied(&ann, "TRUNCATE lab.t", "no MODIFY permission");
    daemon_cql(0, "DELETE FROM system_auth.roles WHERE role = 'ann'");
    loop_run(&su, "CREATE ROLE ann" WITH_LOGIN);
    ann = log_in("ann", "ringlet");
    is_denied(&ann, "SELECT * FROM lab.t", "no SELECT permission");
    loop_run(&su, "DROP ROLE staff"); /* Any DROP removes what the others have left. */
    ck_assert_str_eq(loop_run(&su, ALL_GRANTS), "");
}

TEST(no_escalation)
{
    loop_run(&su, "CREATE ROLE dba WITH SUPERUSER = true");
    loop_run(&su, "CREATE ROLE deputy");
    loop_run(&su, "GRANT dba TO deputy");
    loop_run(&su, "GRANT CREATE, AUTHORIZE ON KEYSPACE lab TO ann");
    is_denied(&ann, "GRANT SELECT ON lab.t TO ann", "no SELECT permission");
    is_denied(&ann, "CREATE TABLE lab.u" COLUMNS " WITH ID = 5a1c395e-b41f-11e5-9f22-ba0be0483c18",
              "WITH ID");
    loop_run(&su, "GRANT ALL ON ALL KEYSPACES TO ann");
    loop_run(&su, "GRANT ALL ON ALL ROLES TO ann");
    static const char *const denied[][2] = {
        {"SELECT * FROM system_auth.roles", "no SELECT permission"},
        {"UPDATE system_auth.roles SET is_superuser = true WHERE role = 'ann'",
         "no MODIFY permission"},
        {"TRUNCATE system_auth.roles", "no MODIFY permission"},
        {"ALTER KEYSPACE system_auth WITH durable_writes = false", "no ALTER permission"},
        {"GRANT SELECT ON system_auth.roles TO ann", "no AUTHORIZE permission"},
        {"CREATE ROLE x WITH SUPERUSER = true", "Only superusers"},
        {"ALTER ROLE deputy WITH SUPERUSER = true", "Only superusers"},
        {"ALTER ROLE ann WITH SUPERUSER = true", "your own superuser status"},
        {"ALTER ROLE cassandra WITH PASSWORD = 'mine'", "Only superusers"},
        {"ALTER ROLE deputy" WITH_LOGIN, "Only superusers"},
        {"DROP ROLE deputy", "Only superusers"},
        {"GRANT dba TO ann", "Only superusers"},
        {"GRANT deputy TO ann", "Only superusers"},
        {"CREATE ROLE x WITH HASHED PASSWORD = "
         "'$2a$16$abcdefghijklmnopqrstuuHoTJxgCf8blGfiONdixcCqfX7KabJKq'",
         "cost above"},
    };
    for (size_t i = 0; i < BASE_COUNT(denied); i++)
        is_denied(&ann, denied[i][0], denied[i][1]);
    is_denied(&su, "GRANT ALTER ON KEYSPACE system_auth TO ann", "only SELECT");
    loop_run(&su, "GRANT SELECT ON system_auth.role_permissions TO ann");
    loop_run(&ann, ALL_GRANTS);
}

TEST(stored_future_timestamps)
{
    char text[256];
    const long long future_us = (long long)node_timestamp(daemons[0].node) + 50000000;
    loop_run(&su, "GRANT ALTER ON lab.t TO ann");
    snprintf(text, sizeof text,
             "UPDATE system_auth.role_permissions USING TIMESTAMP %lld SET permissions = {'ALTER', "
             "'MODIFY'} WHERE role = 'ann' AND resource = 'data/lab/t'",
             future_us);
    loop_run(&su, text);
    loop_run(&su, "GRANT SELECT ON lab.t TO ann");
    loop_run(&su, "REVOKE MODIFY ON lab.t FROM ann");
    ck_assert_str_eq(loop_run(&su, ALL_GRANTS), "ann|data/lab/t|{'ALTER', 'SELECT'}\n");
    loop_run(&su, "REVOKE ALL ON lab.t FROM ann");
    ck_assert_str_eq(loop_run(&su, ALL_GRANTS), "");
    loop_run(&su, "GRANT DROP ON lab.t TO ann");
    ck_assert_str_eq(loop_run(&su, ALL_GRANTS), "ann|data/lab/t|{'DROP'}\n");
}

static atomic_bool stops;

/* Returns NULL unless a decision was wrong. */
static void *decide_repeatedly(void *ctx)
{
    while (!stops) {
        if (auth_authorize(ann.client.principal, CQL_PERMISSION_SELECT, ctx, NULL) != BASE_OK ||
            auth_authorize(ann.client.principal, CQL_PERMISSION_DROP, ctx, NULL) == BASE_OK)
            return ctx;
        usleep(10);
    }
    return NULL;
}

TEST(other_threads_decide_while_grants_change)
{
    loop_run(&su, "GRANT SELECT ON lab.t TO ann");
    loop_run(&ann, "SELECT * FROM lab.t");
    struct model_schema *schema = node_schema(daemons[0].node);
    struct cql_resource table = cql_resource_of_table(
        model_schema_table(schema, BASE_SLICE_LIT("lab"), BASE_SLICE_LIT("t")));
    pthread_t thread;
    void *failure;
    stops = false;
    ck_assert_int_eq(pthread_create(&thread, NULL, decide_repeatedly, &table), 0);
    for (int i = 0; i < 20; i++)
        loop_run(&su, i % 2 ? "REVOKE MODIFY ON lab.t FROM ann" : "GRANT MODIFY ON lab.t TO ann");
    stops = true;
    ck_assert_int_eq(pthread_join(thread, &failure), 0);
    ck_assert_ptr_null(failure);
    model_schema_release(schema);
}
