/* Tests the analysis of CREATE, ALTER and DROP MATERIALIZED VIEW, and how changes to the base table
 * affect its views. Without these tests a view could omit a key column of the base table, so that
 * rows overwrite each other, or have a different schema after a restart. Cassandra's behavior is
 * covered by tests/drivers/cql/views.cql. */
#include "cql/cql.h"
#include "tests/lib/ck.h"
#include "tests/unit/cql/parse/script.h"

#define BY_A                                                                                       \
    "CREATE MATERIALIZED VIEW by_a AS SELECT * FROM t WHERE a IS NOT NULL AND k IS NOT NULL AND "  \
    "c IS "                                                                                        \
    "NOT NULL PRIMARY KEY (a, c, k)"
#define BY_C                                                                                       \
    "CREATE MATERIALIZED VIEW by_c AS SELECT k, c, b FROM t WHERE k IN (1, 2) AND c >= 'it''s' "   \
    "PRIMARY "                                                                                     \
    "KEY (c, k) WITH CLUSTERING ORDER BY (k DESC)"

static void tables(void)
{
    lab();
    must("CREATE TABLE t (k int, c text, a int, b text, l list<int>, PRIMARY KEY (k, c))");
    must(BY_A);
    must(BY_C);
}

/* Checks the view's columns against text such as "a c k | b l": the key columns, then the others. A
 * trailing "-" means descending order. */
static void columns(const char *name, const char *expected)
{
    const struct model_table *t = table(name);
    char text[256] = "";
    size_t n = 0;
    for (size_t i = 0; i < t->column_count; i++) {
        const struct model_column *column = &t->columns[i], *own;
        n += (size_t)snprintf(text + n, sizeof text - n, "%s%.*s%s",
                              i == t->partition_key_count + t->clustering_count ? " | "
                              : i                                               ? " "
                                                                                : "",
                              BASE_SLICE_ARG(column->name), column->descending ? "-" : "");
        own = model_table_column_by_id(table("t"), column->id);
        ck_assert(own && base_slice_equal(own->name, column->name));
    }
    ck_assert_str_eq(text, expected);
}

TEST_GROUP(.setup = setup, .teardown = teardown);

TEST(definitions)
{
    tables();
    columns("by_a", "a c k | b l");
    columns("by_c", "c k- | b");
    ck_assert_uint_eq(table("t")->view_count, 2);
    ck_assert_uint_eq(schema->view_count, 2);
    const struct model_column *moving = model_view_extra_key_column(table("by_a"), table("t"));
    ck_assert(moving && base_slice_equal(moving->name, S("a")));
    ck_assert(!model_view_extra_key_column(table("by_c"), table("t")));
    refuses(BY_A, BASE_E_EXISTS, "by_a");
    refuses("CREATE MATERIALIZED VIEW v AS SELECT * FROM t WHERE k IS NOT NULL PRIMARY KEY (k)",
            BASE_E_INVALID, "without primary key columns c");
    refuses(
        "CREATE MATERIALIZED VIEW v AS SELECT k AS x, c FROM t WHERE k IS NOT NULL AND c IS NOT "
        "NULL PRIMARY KEY (k, c)",
        BASE_E_INVALID, "Cannot use aliases");
    refuses(
        "CREATE MATERIALIZED VIEW v AS SELECT k, c, ttl(a) FROM t WHERE k IS NOT NULL AND c IS NOT "
        "NULL PRIMARY KEY (k, c)",
        BASE_E_INVALID, "Can only select columns by name");
    refuses(
        "CREATE MATERIALIZED VIEW v AS SELECT * FROM t WHERE k = ? AND c IS NOT NULL PRIMARY KEY "
        "(k, c)",
        BASE_E_INVALID, "Bind variables");
    refuses(
        "CREATE MATERIALIZED VIEW v AS SELECT * FROM t WHERE k = 1 AND c = to_json(now()) PRIMARY "
        "KEY (k, c)",
        BASE_E_INVALID, "non-deterministic");
    refuses("CREATE MATERIALIZED VIEW v AS SELECT * FROM t WHERE token(k) > 1 AND c IS NOT NULL "
            "PRIMARY "
            "KEY (k, c)",
            BASE_E_INVALID, "Cannot use token relation");
    refuses("CREATE MATERIALIZED VIEW v AS SELECT * FROM t WHERE k = null AND c IS NOT NULL "
            "PRIMARY KEY "
            "(k, c)",
            BASE_E_INVALID, "null value");
}

TEST(views_follow_base_table_changes)
{
    tables();
    must("ALTER TABLE t ADD aa int");
    must("ALTER TABLE t RENAME k TO kk");
    columns("by_a", "a c kk | aa b l");
    columns("by_c", "c kk- | b");
    refuses("ALTER TABLE t DROP b", BASE_E_INVALID, "with materialized views");
    refuses("DROP TABLE t", BASE_E_INVALID, "still depend on it");
    must("ALTER MATERIALIZED VIEW by_a WITH comment = 'x'");
    ck_assert(base_slice_equal(table("by_a")->options.comment, S("x")));
    now_us = 5000;
    must("TRUNCATE t");
    ck_assert_int_eq(table("by_a")->truncated_us, 5000);
    must("DROP MATERIALIZED VIEW by_a");
    must("DROP MATERIALIZED VIEW by_c");
    must("DROP TABLE t");
}

static void is_encoded(struct base_slice bytes)
{
    struct model_schema *again;
    struct base_buf twice;
    base_buf_init(&twice, 1 << 20);
    ck_ok(model_schema_decode(bytes, &again, &err), err);
    ck_assert_int_eq(model_schema_encode(again, &twice), BASE_OK);
    ck_assert(base_slice_equal(bytes, base_buf_view(&twice)));
    ck_assert_uint_eq(again->view_count, schema->view_count);
    model_schema_release(again);
    base_buf_fini(&twice);
}

/* Views survive the encoding of a schema snapshot and of a change, and a round trip through
 * DESCRIBE. A snapshot that is truncated at any byte is rejected. */
TEST(views_round_trip)
{
    struct base_buf bytes, text;
    struct model_change change;
    base_buf_init(&bytes, 1 << 20), base_buf_init(&text, 1 << 20);
    tables();
    ck_assert_int_eq(model_schema_encode(schema, &bytes), BASE_OK);
    is_encoded(base_buf_view(&bytes));
    for (size_t len = 0; len < bytes.len; len++) {
        struct model_schema *cut;
        ck_assert_int_ne(model_schema_decode(base_slice(bytes.data, len), &cut, &err), BASE_OK);
    }
    ck_assert_int_eq(cql_describe_view(table("by_c"), table("t"), &text), BASE_OK);
    ck_assert_int_eq(base_buf_put_u8(&text, 0), BASE_OK);
    ck_assert_ptr_nonnull(strstr((const char *)text.data, "WHERE k IN (1, 2) AND c >= 'it''s'\n"));
    const struct model_view *was = table("by_c")->view;
    char conditions[64];
    ck_assert_uint_eq(was->condition_count, 2);
    snprintf(conditions, sizeof conditions, "%.*s", BASE_SLICE_ARG(was->conditions[1].value));
    must("DROP MATERIALIZED VIEW by_c");
    must((const char *)text.data);
    columns("by_c", "c k- | b");
    ck_assert(base_slice_equal(table("by_c")->view->conditions[1].value, S(conditions)));
    base_buf_reset(&bytes);
    struct model_change made = {.kind = MODEL_CHANGE_TABLE_CREATE,
                                .keyspace = S("lab"),
                                .name = S("by_c"),
                                .table_new = table("by_c")};
    ck_assert_int_eq(model_change_encode(&made, &bytes), BASE_OK);
    ck_ok(model_change_decode(&arena, base_buf_view(&bytes), &change, &err), err);
    ck_assert(change.table_new->view && change.table_new->view->condition_count == 2);
    base_buf_fini(&bytes), base_buf_fini(&text);
}

/* Drops the view and creates it again from its DESCRIBE text, which must contain `part`. */
static void recreate_from_description(const char *name, const char *part)
{
    struct base_buf text;
    char drop[64];
    base_buf_init(&text, 1 << 20);
    ck_assert_int_eq(cql_describe_view(table(name), table("t"), &text), BASE_OK);
    ck_assert_int_eq(base_buf_put_u8(&text, 0), BASE_OK);
    ck_assert_msg(strstr((const char *)text.data, part), "%s", text.data);
    snprintf(drop, sizeof drop, "DROP MATERIALIZED VIEW %s", name);
    must(drop);
    must((const char *)text.data);
    base_buf_fini(&text);
}

TEST(clustering_order_is_inherited)
{
    lab();
    must("CREATE TABLE t (k int, c int, d int, PRIMARY KEY (k, c, d)) "
         "WITH CLUSTERING ORDER BY (c DESC, d DESC)");
    must("CREATE MATERIALIZED VIEW inherits AS SELECT * FROM t WHERE k IS NOT NULL AND "
         "c IS NOT NULL AND d IS NOT NULL PRIMARY KEY (d, c, k)");
    columns("inherits", "d c- k");
    /* Views that were created before the order was inherited are stored like this one. */
    must("CREATE MATERIALIZED VIEW ascends AS SELECT * FROM t WHERE k IS NOT NULL AND "
         "c IS NOT NULL AND d IS NOT NULL PRIMARY KEY (d, c, k) "
         "WITH CLUSTERING ORDER BY (c ASC, k ASC)");
    must("ALTER TABLE t ADD a int");
    must("ALTER MATERIALIZED VIEW ascends WITH comment = 'x'");
    columns("ascends", "d c k | a");
    recreate_from_description("ascends", "CLUSTERING ORDER BY (c ASC, k ASC)");
    columns("ascends", "d c k | a");
}

static const struct {
    const char *where, *described;
    bool extended;
} clauses[] = {
    {"(c, d) > (1, 'x')", "(c, d) > (1, 'x')", true},
    {"(c, d) IN ((1, 'x'), (2, ''))", "(c, d) IN ((1, 'x'), (2, ''))", true},
    {"(c, d) IN ()", "(c, d) IN ()", true},
    {"k CONTAINS 'x' AND k CONTAINS KEY 1", "k CONTAINS 'x' AND k CONTAINS KEY 1", true},
    {"(c, d) = (1, 'x')", "c = 1 AND d = 'x'", false},
    {"(c) IN ((1), (2))", "c IN (1, 2)", false},
    {"c >= abs(-1) + 1", "c >= 2", false},
    {"c > blob_as_int(0x)", "c > blob_as_int(0x)", false},
};

/* A schema keeps the format that older programs read unless a relation needs the newer one. */
TEST_LOOP(where_clause_round_trips, 0, BASE_COUNT(clauses))
{
    char statement[512];
    struct base_buf bytes;
    lab();
    must("CREATE TABLE t (k frozen<map<int, text>>, c int, d text, PRIMARY KEY (k, c, d))");
    snprintf(statement, sizeof statement,
             "CREATE MATERIALIZED VIEW v AS SELECT * FROM t WHERE k IS NOT NULL AND "
             "c IS NOT NULL AND d IS NOT NULL AND %s PRIMARY KEY (d, c, k)",
             clauses[_i].where);
    must(statement);
    recreate_from_description("v", clauses[_i].described);
    ck_assert(model_view_has_extended_conditions(table("v")->view) == clauses[_i].extended);
    base_buf_init(&bytes, 1 << 20);
    ck_assert_int_eq(model_schema_encode(schema, &bytes), BASE_OK);
    ck_assert_uint_eq(bytes.data[0], clauses[_i].extended ? 4 : 3);
    is_encoded(base_buf_view(&bytes));
    base_buf_fini(&bytes);
}

/* Conditions as a corrupt schema or a faulty peer could hold them. Column ids: k 1, c 2, d 3. */
static const struct model_view_condition malformed[] = {
    {.column = 2, .test = MODEL_VIEW_NOT_NULL, .is_negated = true},
    {.column = 2, .test = MODEL_VIEW_LIKE, .value = BASE_SLICE_LIT("wxyz")},
    {.column = 1, .extra_column_count = 1, .test = MODEL_VIEW_IN},
    {.column = 3, .extra_column_count = 1, .test = MODEL_VIEW_IN},
    {.column = 2, .extra_column_count = UINT32_MAX, .test = MODEL_VIEW_IN},
    {.column = 2, .extra_column_count = 1, .test = MODEL_VIEW_NOT_NULL},
    {.column = 2,
     .extra_column_count = 1,
     .test = MODEL_VIEW_LT,
     .value = BASE_SLICE_LIT("\4wxyz")},
    {.column = 2,
     .extra_column_count = 1,
     .test = MODEL_VIEW_IN,
     .value = BASE_SLICE_LIT("\1x\1x")},
    {.column = 2, .test = MODEL_VIEW_CONTAINS, .value = BASE_SLICE_LIT("wxyz")},
    {.column = 1, .test = MODEL_VIEW_CONTAINS_KEY, .value = BASE_SLICE_LIT("wxyz")},
    {.column = 1, .test = MODEL_VIEW_CONTAINS, .value = BASE_SLICE_LIT("x")},
};

TEST_LOOP(malformed_conditions_are_refused, 0, BASE_COUNT(malformed))
{
    struct model_schema *after;
    lab();
    must("CREATE TABLE t (k frozen<set<int>>, c int, d int, PRIMARY KEY (k, c, d))");
    must("CREATE MATERIALIZED VIEW v AS SELECT * FROM t WHERE k IS NOT NULL AND "
         "c IS NOT NULL AND d IS NOT NULL PRIMARY KEY (d, c, k)");
    const struct model_view view = {
        .table_id = table("t")->id, .conditions = &malformed[_i], .condition_count = 1};
    struct model_table copy = *table("v");
    copy.name = S("w");
    copy.id.bytes[0] ^= 0x80;
    copy.view = &view;
    const struct model_change change = {.kind = MODEL_CHANGE_TABLE_CREATE,
                                        .expected_epoch = schema->epoch,
                                        .keyspace = S("lab"),
                                        .name = copy.name,
                                        .table_id = copy.id,
                                        .table_new = &copy};
    ck_assert_int_eq(model_schema_apply(schema, &change, &after, &err), BASE_E_INVALID);
    ck_assert_msg(strstr(err.text, "a condition does not match"), "%s", err.text);
}
