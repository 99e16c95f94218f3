/* Redaction of secrets. Without it a password in a mistyped statement would reach traces, errors or
 * the history, or harmless statements would disappear from them. */
#include "base/redact/redact.h"

#include "base/arena.h"
#include "base/err.h"
#include "tests/lib/ck.h"

/* In each case '|' marks the first byte that must be hidden. */
static const char *const cases[] = {
    "CREATE ROLE r WITH PASSWORD |= 'x' AND LOGIN = true",
    "create role if not exists \"R-1\" with login = true and hashed password|='x'",
    "ALTER USER 'a@b.c' WITH PASSWORD |'x' SUPERUSER",
    "ALTER ROLE r WITH PASSWORD |= $$x$$",
    "ALTER ROLE r WITH PASSWORD |= 'x",
    "ALTER USER r WITH PASSWORD |true",
    "ALTER ROLE r WITH |PASWORD = x",
    "ALTER USER r |IDENTIFIED BY x",
    "GRANT SELECT ON k.t TO r IDENTIFIED BY |'x'",
    "grant all on *.* to 'r'@'%' identified\nwith |plugin as 'x'",
    "GRANT r TO s IDENTIFIED VIA |plugin USING 'x'",
    "SELECT ringlet_cql('GRANT r TO s IDENTIFIED BY |''x''')",
    "ALTER ROLE r |'x'",
    "ALTER ROLE r WITH |OPTIONS = {'pin': 'x'}",
    "ALTER ROLE r |/* x */ WITH LOGIN = true",
    "ALTER ROLE |'r WITH PASSWORD = x'",
    "ALTER ROLE WITH PASSWORD |= 'x'",
    "ALTR ROLE r WITH PASSWORD |x",
    "ALTER /**/ ROLE r WITH LOGIN = true AND PASSWORD = |x",
    "-- ALTER ROLE r WITH PASSWORD |= 'x'\nSELECT 1",
    "ALTER ROLE r WITH LOGIN = true; ALTER ROLE s WITH |PASWORD = 'x'",
    "SELECT ringlet_cql('ALTER ROLE r WITH PASSWORD |= ''x''')",
    "LOGIN r |'x'",
    " lgoin r |x",
    "LOGN 'r' |'x'",
    "UPDATE system_auth.roles SET salted_hash = |textAsBlob(0x24) WHERE role = 'r'",
    "INSERT INTO roles (role, salted_hash) VALUES (|'r', 'x')",
    "INSERT INTO roles JSON '{\"salted_hash|\": \"x\"}'",
    "INSERT INTO roles VALUES ('r', '|$2a$10$x')",
    "INSERT INTO users (id, password) VALUES (1, |'x')",
    "SELECT ringlet_connect('cassandra://r:|x@y@host')",
    "",
    "LOGIN r",
    "LIST ROLES OF 'r'",
    "DROP ROLE 'r'",
    "CREATE ROLE r WITH LOGIN = true AND ACCESS TO ALL DATACENTERS;",
    "CREATE TABLE users (role text PRIMARY KEY, user text, password text)",
    "UPDATE users SET password = ? WHERE id = :id",
    "SELECT password FROM users",
    "SELECT identified FROM t WHERE a = 'x'",
    "SELECT * FROM t WHERE a = 'passwords cost $2'",
    "SELECT ringlet_connect('cassandra://r@host:9042', 'secret_file=a@b')",
};

TEST_LOOP(a_statement_is_cut_at_its_first_secret, 0, BASE_COUNT(cases))
{
    struct base_arena arena;
    char text[256], expected[256];
    const char *c = cases[_i];
    const int len = (int)strcspn(c, "|");
    snprintf(text, sizeof text, "%.*s%s", len, c, c[len] ? c + len + 1 : "");
    snprintf(expected, sizeof expected, "%.*s%s", len, c, c[len] ? BASE_REDACTED : "");
    base_arena_init(&arena);
    ck_assert_str_eq(base_redact_statement(&arena, base_slice_str(text)), expected);
    ck_assert_int_eq(base_has_secret(base_slice_str(text)), c[len] != 0);
    base_arena_fini(&arena);
}

TEST(errors_of_other_parsers_quote_nothing)
{
    static const char *const messages[][2] = {
        {"near \"hunter2\": syntax error", "near " BASE_REDACTED},
        {"no such column: hunter2", "no such column: " BASE_REDACTED},
        {"line 1:5 mismatched input 'hunter2'", "line 1:5 mismatched input " BASE_REDACTED},
        {"incomplete input", "incomplete input"},
    };
    for (size_t i = 0; i < BASE_COUNT(messages); i++) {
        struct base_err err;
        base_err_set(&err, BASE_E_SYNTAX, "%s", messages[i][0]);
        base_redact_error(&err, BASE_SLICE_LIT("SELECT hunter2"));
        ck_assert_str_eq(err.text, messages[i][0]);
        base_redact_error(&err, BASE_SLICE_LIT("ALTER USER r WITH PASSWORD hunter2"));
        ck_assert_ptr_eq(strstr(err.text, messages[i][1]), err.text);
        ck_assert_ptr_null(strstr(err.text, "hunter2"));
    }
}

TEST(no_error_holds_a_hash)
{
    struct base_err err;
    base_err_set(&err, BASE_E_INVALID, "'%s' costs $2, as does $%s", "$2a$10$a./9", "$2b$04$Z");
    ck_assert_str_eq(err.text, "'$2a$10$****' costs $2, as does $$2b$04$*");
    base_err_wrap(&err, BASE_E_INVALID, "row %s", "$2y$12$b/8");
    ck_assert_str_eq(err.text, "row $2y$12$***: '$2a$10$****' costs $2, as does $$2b$04$*");
}

TEST(a_url_loses_its_credentials)
{
    char out[32];
    ck_assert_str_eq(base_redact_url("http://u:p@/w@h:1/x", out, 32), "http://*******@h:1/x");
    ck_assert_str_eq(base_redact_url("http://token@h", out, 10), "http://**");
    ck_assert_str_eq(base_redact_url("http://h:1/x", out, 32), "http://h:1/x");
    ck_assert_str_eq(base_redact_url("/a@b", out, 32), "/a@b");
}
