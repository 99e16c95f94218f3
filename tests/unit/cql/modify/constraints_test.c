/* Column constraints. Without these cases, a term could accept the wrong values, a kind of
 * statement could bypass it, or a pattern could stall the node. */
#include "model/schema/constraint.h"
#include "tests/lib/ck.h"
#include "tests/unit/cql/modify/modify_run.h"

static void create(const char *columns)
{
    char text[512];
    snprintf(text, sizeof text, "CREATE TABLE x (%s)", columns);
    must(text);
    modify_world_fini(&world);
    modify_world_init(&world, schema);
}

static void create_column(const char *definition)
{
    char text[256];
    snprintf(text, sizeof text, "k int PRIMARY KEY, v %s", definition);
    create(text);
}

static void expect_with(const char *text, const struct cql_value *values, size_t count, int code)
{
    ck_assert_msg(execute(text, values, count) == code, "%s: %s", text, err.text);
    ck_assert_int_eq(world.written.len > 0, code == BASE_OK);
    ck_assert_msg(code == BASE_OK || strstr(err.text, "onstraint"), "%s: %s", text, err.text);
}

static void expect(const char *text, int code)
{
    expect_with(text, NULL, 0, code);
}

static const struct {
    const char *definition, *valid, *invalid;
} terms[] = {
    {"int CHECK v > -1", "0", "-1"},
    {"int CHECK v >= 0 AND v < 9", "0", "9"},
    {"int CHECK v <= 3", "3", "blob_as_int(0x)"},
    {"int CHECK v != 3", "4", "null"},
    {"decimal CHECK v = 1.5", "1.50", "1.51"},
    {"double CHECK v >= 0", "-0.0", "-1e-300"},
    {"double CHECK v > 0", "Infinity", "NaN"},
    {"float CHECK v >= 0", "Infinity", "NaN"},
    {"double CHECK v <= Infinity", "-Infinity", "NaN"},
    {"double CHECK v != 1", "NaN", "1"},
    {"date CHECK v < '2020-01-01'", "'1960-01-01'", "'2020-01-01'"},
    {"text CHECK LENGTH() = 2", "'😀'", "'é'"},
    {"text CHECK CHAR_LENGTH() = 2", "'😀é'", "'😀'"},
    {"text CHECK OCTET_LENGTH() = 2", "'é'", "'éa'"},
    {"blob CHECK LENGTH() = 2", "0x8080", "0xf0"},
    {"text CHECK JSON", "'[1] '", "'{} x'"},
    {"text CHECK JSON()", "'null'", "''"},
    {"text CHECK NOT_NULL()", "''", "null"},
    {"text CHECK REGEXP() = 'a|ab'", "'ab'", "'ab\n'"},
    {"text CHECK REGEXP() != '\\d*'", "'1a'", "''"},
    {"text CHECK REGEXP() = '.'", "'😀'", "'\r'"},
    {"text CHECK REGEXP() = '\\p{Alpha}[\\P{Digit}]'", "'aé'", "'éa'"},
    {"text CHECK REGEXP() = '\\u00e9\\0101\\p{IsGreek}\\Q[[\\E'", "'éAα[['", "'éAa[['"},
    {"text CHECK REGEXP() = '(?i)aé'", "'Aé'", "'AÉ'"},
    {"text CHECK REGEXP() = '(?i)[a-z]+'", "'sK'", "'ſ'"},
    {"text CHECK REGEXP() = '(?<n>(?i)\\x61\\Qb\\E)c'", "'ABc'", "'ABC'"},
    {"text CHECK REGEXP() = '.+'", "'\v\f'", "'\u2028'"},
    {"text CHECK REGEXP() = '(?sx)a $.*'", "'a\r\n'", "'a\f'"},
    {"text CHECK REGEXP() = '(?ms)a$.^.'", "'a\rb'", "'a\r\n'"},
    {"text CHECK REGEXP_FIND() = 'a.b$'", "'xa\nb'", "'axb\n'"},
};

TEST_GROUP(.setup = begin, .teardown = end);

TEST_LOOP(each_term, 0, sizeof terms / sizeof *terms)
{
    char text[128];
    create_column(terms[_i].definition);
    snprintf(text, sizeof text, "INSERT INTO x (k, v) VALUES (1, %s)", terms[_i].valid);
    expect(text, BASE_OK);
    snprintf(text, sizeof text, "INSERT INTO x (k, v) VALUES (1, %s)", terms[_i].invalid);
    expect(text, BASE_E_INVALID);
}

TEST(keys_and_statics)
{
    create("a int, k int CHECK k > 0, c text CHECK LENGTH() < 2, s int static CHECK s < 5, "
           "l list<int>, v int CHECK v > 0, PRIMARY KEY ((a, k), c)");
    expect("UPDATE x SET s = 4, v = 1 WHERE a = 0 AND k = 1 AND c = 'a'", BASE_OK);
    expect("UPDATE x SET s = 5 WHERE a = 0 AND k = 1", BASE_E_INVALID);
    expect("UPDATE x SET s = 4 WHERE a = 0 AND k IN (0, 1)", BASE_E_INVALID);
    expect("UPDATE x SET l = [1, 2], v = 0 WHERE a = 0 AND k = 1 AND c = 'a'", BASE_E_INVALID);
    expect("INSERT INTO x (a, k, c) VALUES (0, 1, 'ab')", BASE_E_INVALID);
    expect("INSERT INTO x JSON '{\"a\": 0, \"k\": 1, \"c\": \"\"}'", BASE_E_INVALID);
    expect("INSERT INTO x JSON '{\"a\": 0, \"k\": 1, \"c\": \"\"}' DEFAULT UNSET", BASE_OK);
    expect("DELETE v FROM x WHERE a = 0 AND k = 0 AND c = 'ab'", BASE_OK);
    expect("BEGIN BATCH DELETE FROM t WHERE k = 1; UPDATE x SET s = 5 WHERE a = 0 AND k = 1; "
           "APPLY BATCH",
           BASE_E_INVALID);
}

TEST(not_null)
{
    const struct cql_value unset = {.state = CQL_VALUE_UNSET};
    create("k int, c int, s int static NOT NULL, v int NOT NULL, w int, PRIMARY KEY (k, c)");
    expect("INSERT INTO x (k, c, s, v) VALUES (1, 1, 1, 1)", BASE_OK);
    expect("INSERT INTO x (k, s) VALUES (1, 1)", BASE_OK);
    expect_with("INSERT INTO x (k, c, s, v) VALUES (1, 1, 1, ?)", &unset, 1, BASE_E_INVALID);
    expect_with("INSERT INTO x (k, c, s, v) VALUES (1, 1, ?, 1)", &unset, 1, BASE_E_INVALID);
    expect("UPDATE x SET s = 1, w = 1 WHERE k = 1 AND c = 1", BASE_E_INVALID);
    expect("DELETE v FROM x WHERE k = 1 AND c = 1", BASE_E_INVALID);
    expect("DELETE w FROM x WHERE k = 1 AND c = 1", BASE_OK);
}

TEST(a_batch_shares_the_limit_on_matching)
{
    static uint8_t text[8000];
    const struct cql_value value = {CQL_VALUE_SET, {text, sizeof text}};
    memset(text, 'a', sizeof text);
    create_column("text CHECK REGEXP_FIND() != 'a+[xy]'"); /* The cost is quadratic. */
    expect_with("UPDATE x SET v = ? WHERE k = 1", &value, 1, BASE_OK);
    expect_with("BEGIN BATCH UPDATE x SET v = ? WHERE k = 1; UPDATE x SET v = ? WHERE k = 2; "
                "APPLY BATCH",
                (struct cql_value[]){value, value}, 2, BASE_E_LIMIT);
}

TEST(malformed_encodings)
{
    const struct base_slice encodings[] = {BASE_SLICE_LIT("\7"),        BASE_SLICE_LIT("\10\0\0"),
                                           BASE_SLICE_LIT("\0\6\0011"), BASE_SLICE_LIT("\0\0\0021"),
                                           BASE_SLICE_LIT("\0\0\0"),    BASE_SLICE_LIT("\7\1\0")};
    struct model_column column =
        *model_table_column(model_schema_table(schema, S("lab"), S("p")), S("v"));
    for (size_t i = 0; i < sizeof encodings / sizeof *encodings; i++) {
        column.check = encodings[i];
        ck_assert_int_eq(model_check_validate(&column, NULL), BASE_E_INVALID);
    }
}
