/* Tests the lexer, the grammar and script splitting. Without these tests a statement could be
 * misparsed, an error could report the wrong position, hostile input could overflow the host's
 * stack or take minutes to parse, or a script could be split inside a string. */
#include "cql/core/ast.h"
#include "cql/cql.h"

#include <stdio.h>

#include "tests/lib/ck.h"
#include "tests/unit/cql/parse/script.h"

static struct cql_statement *parse(const char *text)
{
    struct cql_statement *statement;
    int rc = cql_parse(&arena, S(text), &statement, &err);
    ck_assert_msg(rc == BASE_OK, "%s\n%s", text, err.text);
    return statement;
}

static void syntax(const char *text, const char *part)
{
    struct cql_statement *statement;
    int rc = cql_parse(&arena, S(text), &statement, &err);
    ck_assert_msg(rc == BASE_E_SYNTAX, "%s\ngave %s: %s", text, base_err_describe(rc), err.text);
    ck_assert_msg(strstr(err.text, part), "%s\ngave: %s\nwithout: %s", text, err.text, part);
    ck_assert_ptr_null(statement);
}

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 60);

TEST(statements_of_every_kind)
{
    static const struct {
        const char *text;
        enum cql_statement_kind kind;
    } cases[] = {
        {"CREATE KEYSPACE a WITH replication = {'class': 'x'};", CQL_CREATE_KEYSPACE},
        {"create schema if not exists a with durable_writes = false and replication = {}",
         CQL_CREATE_KEYSPACE},
        {"ALTER KEYSPACE a WITH durable_writes = true", CQL_ALTER_KEYSPACE},
        {"DROP KEYSPACE IF EXISTS a", CQL_DROP_KEYSPACE},
        {"CREATE TABLE a.b (k int PRIMARY KEY)", CQL_CREATE_TABLE},
        {"CREATE COLUMNFAMILY b (k int, c text, s text STATIC, PRIMARY KEY ((k), c)) WITH "
         "CLUSTERING ORDER BY (c DESC) "
         "AND comment = 'x'",
         CQL_CREATE_TABLE},
        {"ALTER TABLE b ADD x int", CQL_ALTER_TABLE},
        {"ALTER TABLE IF EXISTS b ADD IF NOT EXISTS x int, y text static", CQL_ALTER_TABLE},
        {"ALTER TABLE b ADD (x int, y map<text, frozen<list<int>>>)", CQL_ALTER_TABLE},
        {"ALTER TABLE b DROP x", CQL_ALTER_TABLE},
        {"ALTER TABLE b DROP IF EXISTS (x, y) USING TIMESTAMP 17", CQL_ALTER_TABLE},
        {"ALTER TABLE b RENAME IF EXISTS x TO y AND z TO w", CQL_ALTER_TABLE},
        {"ALTER TABLE b WITH comment = 'x' AND gc_grace_seconds = 5", CQL_ALTER_TABLE},
        {"DROP TABLE IF EXISTS a.b", CQL_DROP_TABLE},
        {"CREATE TYPE IF NOT EXISTS t (a int, b frozen<u>)", CQL_CREATE_TYPE},
        {"CREATE TABLE t (k int MASKED WITH DEFAULT CHECK k > -1 PRIMARY KEY)", CQL_CREATE_TABLE},
        {"ALTER TABLE t ADD check text NOT NULL CHECK JSON AND LENGTH() < 3", CQL_ALTER_TABLE},
        {"ALTER TABLE t ALTER v MASKED WITH system.mask_inner(1, null)", CQL_ALTER_TABLE},
        {"ALTER TABLE t ALTER masked DROP MASKED", CQL_ALTER_TABLE},
        {"COMMENT ON COLUMN column.comment IS NULL", CQL_COMMENT},
        {"SECURITY LABEL FOR for ON FIELD security.field.label IS 'x'", CQL_SECURITY_LABEL},
        {"ALTER TYPE t ADD c text", CQL_ALTER_TYPE},
        {"ALTER TYPE t RENAME c TO d AND e TO f", CQL_ALTER_TYPE},
        {"DROP TYPE t", CQL_DROP_TYPE},
        {"TRUNCATE b", CQL_TRUNCATE},
        {"TRUNCATE TABLE a.b", CQL_TRUNCATE},
        {"USE a", CQL_USE},
        {" ; -- first\n USE /* here */ \"A b\" // last", CQL_USE},
    };
    for (size_t i = 0; i < BASE_COUNT(cases); i++)
        ck_assert_msg(cql_statement_kind(parse(cases[i].text)) == cases[i].kind, "%s",
                      cases[i].text);
    ck_assert(base_slice_equal(cql_use_keyspace(parse("USE \"A b\"")), S("A b")));
    ck_assert(base_slice_equal(cql_use_keyspace(parse("USE MyKs")), S("myks")));
}

TEST(names_and_strings_lose_their_quotes)
{
    struct cql_statement *s =
        parse("CREATE TABLE \"Ks\".\"a\"\"b\" (Sensor TEXT, \"Day\" date, PRIMARY KEY (sensor)) "
              "WITH comment = 'it''s' AND x = $$it's $ fine$$ AND y = '' AND z = $$$$");
    ck_assert(base_slice_equal(s->target.keyspace, S("Ks")));
    ck_assert(base_slice_equal(s->target.name, S("a\"b")));
    ck_assert(base_slice_equal(s->columns->name, S("sensor")));
    ck_assert(base_slice_equal(s->columns->next->name, S("Day")));
    ck_assert(base_slice_equal(s->properties->value->text, S("it's")));
    ck_assert(base_slice_equal(s->properties->next->value->text, S("it's $ fine")));
    ck_assert_uint_eq(s->properties->next->next->value->text.len, 0);
    ck_assert_uint_eq(s->properties->next->next->next->value->text.len, 0);
}

TEST(literals)
{
    static const struct {
        const char *text;
        enum cql_term_kind kind;
    } cases[] = {
        {"12", CQL_TERM_INTEGER},
        {"-12", CQL_TERM_INTEGER},
        {"1.5", CQL_TERM_FLOAT},
        {"1.", CQL_TERM_FLOAT},
        {"-1e10", CQL_TERM_FLOAT},
        {"1.5E-3", CQL_TERM_FLOAT},
        {"true", CQL_TERM_BOOLEAN},
        {"FALSE", CQL_TERM_BOOLEAN},
        {"1h30m", CQL_TERM_DURATION},
        {"-2mo3d", CQL_TERM_DURATION},
        {"P1Y2M3DT4H", CQL_TERM_DURATION},
        {"PT5S", CQL_TERM_DURATION},
        {"P3W", CQL_TERM_DURATION},
        {"P0001-02-03T04:05:06", CQL_TERM_DURATION},
        {"0xCAFE", CQL_TERM_BLOB},
        {"0x", CQL_TERM_BLOB},
        {"123e4567-e89b-12d3-a456-426614174000", CQL_TERM_UUID},
        {"abcdefab-e89b-12d3-a456-426614174000", CQL_TERM_UUID},
        {"always", CQL_TERM_WORD},
        {"ttl", CQL_TERM_WORD},
        {"{}", CQL_TERM_MAP},
        {"{'a': 1, 'b' : {'c': 2}}", CQL_TERM_MAP},
    };
    char text[128];
    for (size_t i = 0; i < BASE_COUNT(cases); i++) {
        snprintf(text, sizeof text, "ALTER TABLE t WITH x = %s", cases[i].text);
        const struct cql_term *value = parse(text)->properties->value;
        ck_assert_msg(value->kind == cases[i].kind, "%s", cases[i].text);
        if (value->kind != CQL_TERM_MAP)
            ck_assert(base_slice_equal(value->text, S(cases[i].text)));
    }
}

TEST(unreserved_words_are_names)
{
    static const char *const words[] = {"key",   "static", "type",   "timestamp",  "text", "list",
                                        "map",   "frozen", "int",    "uuid",       "ttl",  "json",
                                        "count", "values", "exists", "clustering", "ann"};
    char text[256];
    for (size_t i = 0; i < BASE_COUNT(words); i++) {
        snprintf(text, sizeof text, "CREATE TABLE %s.%s (%s int, c text static, PRIMARY KEY (%s))",
                 words[i], words[i], words[i], words[i]);
        struct cql_statement *s = parse(text);
        ck_assert(base_slice_equal(s->target.keyspace, S(words[i])));
        ck_assert(base_slice_equal(s->target.name, S(words[i])));
        ck_assert(base_slice_equal(s->columns->name, S(words[i])));
        ck_assert(s->columns->next->is_static);
    }
    static const char *const reserved[] = {"table", "select", "from",  "where", "primary",
                                           "set",   "order",  "token", "nan"};
    for (size_t i = 0; i < BASE_COUNT(reserved); i++) {
        snprintf(text, sizeof text, "USE %s", reserved[i]);
        syntax(text, "line 1:4 no viable alternative at input");
        snprintf(text, sizeof text, "USE \"%s\"", reserved[i]);
        ck_assert(base_slice_equal(cql_use_keyspace(parse(text)), S(reserved[i])));
    }
}

TEST(errors_say_where_and_what_was_expected)
{
    syntax("CREATE TABEL x (a int)",
           "line 1:7 no viable alternative at input 'TABEL': expected AGGREGATE, CUSTOM");
    syntax("SELECT a b FROM t", "line 1:9 no viable alternative at input 'b': expected '+', '-', "
                                "'*', '/', '%', AS, '.', '(', ',', '[', FROM");
    syntax("CREATE TABLE x\n  (a int primary)",
           "line 2:16 no viable alternative at input ')': expected KEY");
    syntax("CREATE TABLE x (a int", "line 1:21 no viable alternative at input '<EOF>'");
    syntax("USE \xc3\xa4", "line 1:4 ");
    syntax("ALTER TABLE t WITH comment = '\xc3\xa4\xc3\xb6' x", "line 1:34 ");
    syntax("USE a b", "line 1:6 no viable alternative at input 'b': expected end of input");
    syntax("USE 'a", "line 1:4 unterminated string");
    syntax("USE \"a", "line 1:4 unterminated quoted name");
    syntax("USE \"\"", "line 1:4 empty quoted name");
    syntax("USE a /* b", "line 1:6 unterminated comment");
    syntax("USE a; USE b", "line 1:7 ");
    syntax("", "no viable alternative at input '<EOF>'");
    syntax("ALTER TABLE t WITH a = 1 AND a = 2", "Multiple definitions for property 'a'");
    syntax("CREATE TABLE t (a varchar(20) PRIMARY KEY)",
           "line 1:18 CQL types do not accept a length: use varchar");
    syntax("USE \xff", "UTF-8");
    struct cql_statement *s;
    ck_assert_int_eq(cql_parse(&arena, base_slice("USE a\0b", 7), &s, &err), BASE_E_SYNTAX);
}

TEST(hostile_text_is_refused_soon)
{
    ck_assert_int_eq(parse_many("ALTER TABLE t WITH a = ", "{1:", 300000, ""), BASE_E_LIMIT);
    ck_assert_int_eq(parse_many("CREATE TABLE t (a ", "list<", 200000, ""), BASE_E_LIMIT);
    ck_assert_int_eq(parse_many("", "((((((", 100000, ""), BASE_E_SYNTAX);
    ck_assert_int_eq(parse_many("USE a /*", "*******", 100000, ""), BASE_E_SYNTAX);
    ck_assert_int_eq(parse_many("USE '", "''", 400000, ""), BASE_E_SYNTAX);
    /* This parses, and is rejected later by analysis. */
    ck_assert_int_eq(parse_many("CREATE TABLE t (k int PRIMARY KEY", ", c int", 100000, ")"),
                     BASE_OK);
    ck_assert_int_eq(parse_many("ALTER TABLE t WITH a = 1", " AND a = 1", 90000, ""),
                     BASE_E_SYNTAX);
}

TEST(any_damage_to_a_statement_is_harmless)
{
    static const char text[] =
        "CREATE TABLE a.\"B\" (k int, c frozen<map<text, tuple<int, uuid>>> /*x*/, PRIMARY KEY "
        "((k), c)) "
        "WITH CLUSTERING ORDER BY (c DESC) AND x = {'a': 1.5e3, $$b$$: 0xff} AND y = 1h -- end";
    char copy[sizeof text];
    struct cql_statement *s;
    for (size_t i = 0; i < sizeof text - 1; i++) {
        int rc = cql_parse(&arena, base_slice(text, i), &s, NULL);
        ck_assert(rc == BASE_OK || rc == BASE_E_SYNTAX);
        for (unsigned c = 0; c < 256; c += 3) {
            memcpy(copy, text, sizeof text);
            copy[i] = (char)c;
            rc = cql_parse(&arena, base_slice(copy, sizeof text - 1), &s, NULL);
            ck_assert(rc == BASE_OK || rc == BASE_E_SYNTAX || rc == BASE_E_INVALID);
        }
        base_arena_reset(&arena);
    }
}

/* Applications store arbitrary input, including NULs. */
TEST(a_string_may_hold_any_character)
{
    static const char text[] = "ALTER TABLE t WITH comment = 'a\0b' -- c\n AND x = $$\0$$ /*\0*/";
    struct cql_statement *s;
    ck_assert_int_eq(cql_parse(&arena, base_slice(text, sizeof text - 1), &s, NULL), BASE_OK);
    ck_assert(base_slice_equal(s->properties->value->text, base_slice("a\0b", 3)));
    ck_assert(base_slice_equal(s->properties->next->value->text, base_slice("\0", 1)));
    ck_assert_int_eq(cql_parse(&arena, base_slice("USE \0a", 6), &s, NULL), BASE_E_SYNTAX);
}

TEST(scripts_are_split)
{
    static const char script[] =
        "USE a; -- one; two\n CREATE TABLE \"x;y\" (a int /* ; */) WITH c = 'p;q' AND d = $$;$$;\n"
        "  USE b ";
    static const char *const parts[] = {
        "USE a;",
        " -- one; two\n CREATE TABLE \"x;y\" (a int /* ; */) WITH c = 'p;q' AND d = $$;$$;",
        "\n  USE b "};
    struct base_slice rest = S(script);
    for (size_t i = 0; i < BASE_COUNT(parts); i++) {
        size_t len = cql_split(rest);
        ck_assert_msg(base_slice_equal(base_slice(rest.data, len), S(parts[i])), "part %zu: %.*s",
                      i, (int)len, (const char *)rest.data);
        rest = base_slice(rest.data + len, rest.len - len);
    }
    ck_assert_uint_eq(cql_split(rest), 0);
    ck_assert_uint_eq(cql_split(S(" -- only this\n ; ;")), 0);
    ck_assert_uint_eq(cql_split(S("")), 0);
    static const char transaction[] = "BEGIN TRANSACTION UPDATE t SET commit = apply.transaction; "
                                      "commit transaction;";
    rest = S(transaction);
    ck_assert_uint_eq(cql_split(rest), rest.len);
    rest = S("BEGIN BATCH INSERT INTO transaction (commit) VALUES (1); APPLY BATCH; USE a");
    ck_assert_uint_eq(cql_split(rest), rest.len - 6);
    ck_assert_uint_eq(cql_split(S("USE 'a; b")), 9); /* the parser reports the error later */
    ck_assert_uint_eq(cql_split(S("USE a")), 5);
}

/* Overload control limits each group as a whole. If a client could spread one kind of work over
 * many groups, it would escape the limit. */
TEST(summaries_group_statements_by_table_and_kind)
{
    static const char *const groups[][3] = {
        {"SELECT count(*) FROM t", "SELECT a FROM k.t WHERE token(p) > 1",
         "SELECT * FROM t WHERE v > 1 ALLOW FILTERING"},
        {"SELECT * FROM t WHERE p = 1", "SELECT a FROM t WHERE p = ? AND c > 1 LIMIT 1"},
        {"SELECT * FROM t WHERE p IN (?)", "SELECT * FROM t WHERE p IN (?, ?, ?)"},
        {"SELECT * FROM t WHERE indexed = 1"},
        {"SELECT * FROM u WHERE p = 1"},
        {"SELECT * FROM other.t WHERE p = 1"},
        {"UPDATE t SET v = 1 WHERE p = 1", "UPDATE t USING TTL 5 SET w = 'IF' WHERE p = 2"},
        {"UPDATE t SET v = 1 WHERE p = 1 IF v = 0", "UPDATE t SET w = 1 WHERE p = 1 IF EXISTS"},
    };

    for (size_t i = 0; i < BASE_COUNT(groups); i++) {
        for (size_t k = 0; k < BASE_COUNT(groups[i]) && groups[i][k]; k++) {
            const struct cql_summary summary = cql_summarize(S(groups[i][k]), S("k"));
            ck_assert_int_eq(summary.is_scan, i == 0);
            for (size_t j = 0; j < BASE_COUNT(groups); j++)
                ck_assert_msg((summary.hash == cql_summarize(S(groups[j][0]), S("k")).hash) ==
                                  (i == j),
                              "%s; %s", groups[i][k], groups[j][0]);
        }
    }
    ck_assert_uint_eq(cql_summarize(S("CREATE TABLE t (p int PRIMARY KEY)"), S("k")).hash, 0);

    char commented[5000];
    snprintf(commented, sizeof commented, "/* %4000d */ %s", 0, groups[1][0]);
    ck_assert_uint_eq(cql_summarize(S(commented), S("k")).hash,
                      cql_summarize(S(groups[1][0]), S("k")).hash);
}
