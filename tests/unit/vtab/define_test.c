/* Tests the parsing of virtual table definitions, which needs no SQLite connection. Without these
 * tests, a comma inside MAP<TEXT,TEXT>, a quote or a comment could cut off a column. */
#include "tests/lib/ck.h"
#include "vtab/schema/table.h"

static struct base_arena arena;
static struct base_err err;

static void set_up(void)
{
    base_arena_init(&arena);
}
static void tear_down(void)
{
    base_arena_fini(&arena);
}

#define ck_slice(slice, text)                                                                      \
    ck_assert_msg(base_slice_equal(slice, base_slice_str(text)), "%.*s, expected %s",              \
                  BASE_SLICE_ARG(slice), text)

static int parse(struct sql_definition *d, int argc, const char *const *args)
{
    const char *argv[20] = {"ringlet", "main", "Readings"};
    BASE_ASSERT(argc <= 17);
    for (int i = 0; i < argc; i++)
        argv[3 + i] = args[i];
    base_err_clear(&err);
    return sql_definition_parse(&arena, 3 + argc, argv, d, &err);
}
#define PARSE(d, ...)                                                                              \
    parse(d, (int)BASE_COUNT(((const char *[]){__VA_ARGS__})), (const char *[]){__VA_ARGS__})

TEST_GROUP(.setup = set_up, .teardown = tear_down);

TEST(test_definition)
{
    struct sql_definition d;
    /* SQLite splits the arguments at commas, even inside <>. */
    ck_assert_int_eq(PARSE(&d, "keyspace='lab'", "sensor TEXT", "tags MAP<TEXT", "TEXT>",
                           "note text /* a, b */", "PRIMARY KEY ((sensor, day), ts)",
                           "with='CLUSTERING ORDER BY (ts DESC) AND comment = ''x,y'''",
                           "node='/data/dir'"),
                     BASE_OK);
    ck_slice(d.keyspace, "lab");
    ck_slice(d.table, "readings");
    ck_slice(d.with, "CLUSTERING ORDER BY (ts DESC) AND comment = 'x,y'");
    ck_slice(d.node_spec, "/data/dir");
    ck_slice(d.columns, "\"sensor\" TEXT , \"tags\" MAP< TEXT, TEXT> , \"note\" text , PRIMARY KEY "
                        "((\"sensor\", \"day\"), \"ts\")");
    ck_assert(!d.attach && !d.names_table);
}

TEST(test_attach)
{
    struct sql_definition d;
    ck_assert_int_eq(PARSE(&d, "Lab.Readings", "node='x'"), BASE_OK);
    ck_slice(d.keyspace, "lab");
    ck_slice(d.table, "readings");
    ck_assert(d.attach && d.names_table);
    ck_assert_int_eq(PARSE(&d, "\"Lab\" . \"My \"\"Table\"\"\""), BASE_OK);
    ck_slice(d.keyspace, "Lab");
    ck_slice(d.table, "My \"Table\"");
    ck_assert_int_eq(PARSE(&d, "readings", "keyspace=\"Lab\""), BASE_OK);
    ck_slice(d.keyspace, "Lab");
    ck_assert_int_eq(PARSE(&d, "keyspace='lab'"), BASE_OK);
    ck_assert(d.attach);
    ck_slice(d.table, "readings");
}

TEST(test_refused)
{
    struct sql_definition d;
    ck_fails(PARSE(&d, "colour='red'"), BASE_E_INVALID, err);
    ck_fails(PARSE(&d, "lab.r", "node=''"), BASE_E_INVALID, err);
    ck_fails(PARSE(&d, "lab.r", "a TEXT"), BASE_E_SYNTAX, err);
    ck_assert_int_ne(PARSE(&d, "a TEXT", "''", "'"), BASE_OK);
}

TEST(test_columns_from_text)
{
    struct sql_definition d;
    ck_ok(PARSE(&d, "Id INT PRIMARY KEY", "\"My Col\" frozen<list<int>>", "s double STATIC",
                "place my_type", "primary_colour blob", "d decimal"),
          err);
    const struct sql_declared_column *columns = d.declared;
    const int count = d.column_count;
    ck_assert(d.omits_keyspace);
    static const char *const expected[][2] = {
        {"id", "INTEGER"}, {"My Col", "TEXT"},         {"s", "REAL"},
        {"place", "TEXT"}, {"primary_colour", "BLOB"}, {"d", "TEXT"}};
    ck_assert_int_eq(count, (int)BASE_COUNT(expected));
    for (int i = 0; i < count; i++) {
        ck_slice(columns[i].name, expected[i][0]);
        ck_assert_str_eq(columns[i].sql_type, expected[i][1]);
    }
}
