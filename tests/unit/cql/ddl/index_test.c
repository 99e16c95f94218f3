/* Tests the analysis of CREATE INDEX and DROP INDEX. Without these tests an index could be created
 * on an unsupported column, two indexes could share a name, an indexed column could be dropped, or
 * DESCRIBE could print the wrong definition. */
#include "cql/core/ast.h"
#include "cql/cql.h"
#include "model/text/analyzer.h"

#include <stdio.h>

#include "tests/lib/ck.h"
#include "tests/unit/cql/parse/script.h"

static struct cql_statement statement;

static int execute(void)
{
    struct cql_context at = context();
    base_err_clear(&err);
    return finish(cql_analyze_ddl(&arena, &statement, &at, &ddl, &err));
}

static int create(const char *name, const char *on, const char *column,
                  enum cql_index_target target)
{
    statement = (struct cql_statement){.kind = CQL_CREATE_INDEX, .target = {{0}, S(on)}};
    statement.index =
        (struct cql_index_def){.name = S(name), .column = S(column), .target = target};
    return execute();
}

static int drop(const char *name, bool conditional)
{
    statement = (struct cql_statement){
        .kind = CQL_DROP_INDEX, .target = {{0}, S(name)}, .conditional = conditional};
    return execute();
}

#define FAILS(call, code_, part)                                                                   \
    do {                                                                                           \
        int rc_ = (call);                                                                          \
        ck_assert_msg(rc_ == (code_), "gave %d %s", rc_, err.text);                                \
        ck_assert_msg(strstr(err.text, part), "gave: %s", err.text);                               \
    } while (0)

static void tables(void)
{
    lab();
    must("CREATE TYPE pair (a int, b text)");
    must("CREATE TABLE t (k int, k2 int, c text, s int static, v int, l list<int>, st set<text>, m "
         "map<text, int>, "
         "f frozen<map<text, int>>, u pair, fu frozen<pair>, d duration, ld list<duration>, td "
         "tuple<int, duration>, \"V x\" int, "
         "vec vector<float, 3>, PRIMARY KEY ((k, k2), c))");
    must("CREATE TABLE one (k int PRIMARY KEY, v int)");
}

static const struct model_index *find(const char *name)
{
    return model_keyspace_find_index(model_schema_keyspace(schema, S("lab")), S(name), NULL);
}

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 60);

TEST(every_kind_of_column)
{
    static const struct {
        const char *column;
        enum cql_index_target target;
        enum model_index_target want;
        const char *name, *text;
    } cases[] = {
        {"k", CQL_INDEX_PLAIN, MODEL_INDEX_VALUE, "t_k_idx", "(k)"},
        {"c", CQL_INDEX_PLAIN, MODEL_INDEX_VALUE, "t_c_idx", "(c)"},
        {"s", CQL_INDEX_PLAIN, MODEL_INDEX_VALUE, "t_s_idx", "(s)"},
        {"v", CQL_INDEX_PLAIN, MODEL_INDEX_VALUE, "t_v_idx", "(v)"},
        {"l", CQL_INDEX_PLAIN, MODEL_INDEX_VALUES, "t_l_idx", "(values(l))"},
        {"st", CQL_INDEX_VALUES, MODEL_INDEX_VALUES, "t_st_idx", "(values(st))"},
        {"m", CQL_INDEX_PLAIN, MODEL_INDEX_VALUES, "t_m_idx", "(values(m))"},
        {"m", CQL_INDEX_KEYS, MODEL_INDEX_KEYS, "t_m_idx_1", "(keys(m))"},
        {"m", CQL_INDEX_ENTRIES, MODEL_INDEX_ENTRIES, "t_m_idx_2", "(entries(m))"},
        {"f", CQL_INDEX_FULL, MODEL_INDEX_FULL, "t_f_idx", "(full(f))"},
        {"fu", CQL_INDEX_PLAIN, MODEL_INDEX_VALUE, "t_fu_idx", "(fu)"},
        {"V x", CQL_INDEX_PLAIN, MODEL_INDEX_VALUE, "t_Vx_idx", "(\"V x\")"},
    };
    tables();
    for (size_t i = 0; i < BASE_COUNT(cases); i++) {
        ck_assert_msg(create("", "t", cases[i].column, cases[i].target) == BASE_OK, "%s: %s",
                      cases[i].column, err.text);
        const struct model_index *index = find(cases[i].name);
        ck_assert_msg(index != NULL, "%s", cases[i].name);
        ck_assert_uint_eq(index->id, i + 1);
        ck_assert_int_eq(index->target, cases[i].want);
        struct base_buf out;
        base_buf_init(&out, 4096);
        ck_assert_int_eq(cql_describe_index(table("t"), index, &out), BASE_OK);
        ck_assert_int_eq(base_buf_put_u8(&out, 0), BASE_OK);
        const char *name = cases[i].name;
        char want[256];
        bool quoted = strchr(name, 'V');
        snprintf(want, sizeof want, "CREATE INDEX %s%s%s ON lab.t %s;", quoted ? "\"" : "", name,
                 quoted ? "\"" : "", cases[i].text);
        ck_assert_str_eq((char *)out.data, want);
        base_buf_fini(&out);
    }
    ck_assert_int_eq(create("", "one", "v", CQL_INDEX_PLAIN), BASE_OK);
    ck_assert_ptr_nonnull(find("one_v_idx"));
}

TEST(what_cannot_be_indexed)
{
    tables();
    FAILS(create("", "one", "k", CQL_INDEX_PLAIN), BASE_E_INVALID,
          "Cannot create secondary index on the only partition key column k");
    FAILS(create("", "t", "nope", CQL_INDEX_PLAIN), BASE_E_INVALID, "Column 'nope' doesn't exist");
    FAILS(create("", "nope", "v", CQL_INDEX_PLAIN), BASE_E_NOTFOUND, "Table 'nope' doesn't exist");
    FAILS(create("", "t", "d", CQL_INDEX_PLAIN), BASE_E_INVALID,
          "not supported on duration columns");
    FAILS(create("", "t", "ld", CQL_INDEX_PLAIN), BASE_E_INVALID,
          "collections containing durations");
    FAILS(create("", "t", "td", CQL_INDEX_PLAIN), BASE_E_INVALID, "tuples containing durations");
    FAILS(create("", "t", "u", CQL_INDEX_PLAIN), BASE_E_INVALID,
          "Cannot create index on non-frozen UDT column u");
    FAILS(create("", "t", "f", CQL_INDEX_PLAIN), BASE_E_INVALID,
          "Cannot create values() index on frozen column f. Frozen");
    FAILS(create("", "t", "f", CQL_INDEX_KEYS), BASE_E_INVALID,
          "Cannot create keys() index on frozen column f. Frozen");
    FAILS(create("", "t", "m", CQL_INDEX_FULL), BASE_E_INVALID,
          "full() indexes can only be created on frozen collections");
    FAILS(create("", "t", "v", CQL_INDEX_FULL), BASE_E_INVALID,
          "full() indexes can only be created on frozen collections");
    FAILS(create("", "t", "v", CQL_INDEX_KEYS), BASE_E_INVALID,
          "Cannot create keys() index on v. Non-collection columns only support simple indexes");
    FAILS(create("", "t", "l", CQL_INDEX_ENTRIES), BASE_E_INVALID,
          "Cannot create index on entries of column l with non-map type");
    FAILS(create("", "t", "st", CQL_INDEX_KEYS), BASE_E_INVALID,
          "Cannot create index on keys of column st with non-map type");
    FAILS(create("a-b", "t", "v", CQL_INDEX_PLAIN), BASE_E_CONFIG, "Illegal index name a-b");
    ck_assert_uint_eq(table("t")->index_count, 0);
}

TEST(names_and_duplicates)
{
    tables();
    ck_assert_int_eq(create("i", "t", "v", CQL_INDEX_PLAIN), BASE_OK);
    FAILS(create("i", "one", "v", CQL_INDEX_PLAIN), BASE_E_INVALID, "Index 'i' already exists");
    FAILS(create("j", "t", "v", CQL_INDEX_PLAIN), BASE_E_INVALID,
          "Index j is a duplicate of existing index i");
    statement.conditional = true;
    ck_assert_int_eq(execute(), BASE_OK);
    ck_assert(ddl.nothing);
    FAILS(drop("j", false), BASE_E_INVALID, "Index 'lab.j' doesn't exist");
    ck_assert_int_eq(drop("j", true), BASE_OK);
    ck_assert(ddl.nothing);
    ck_assert_int_eq(create("h", "t", "c", CQL_INDEX_PLAIN), BASE_OK);
    ck_assert_int_eq(create("z", "t", "s", CQL_INDEX_PLAIN), BASE_OK);
    ck_assert_int_eq(drop("i", false), BASE_OK);
    ck_assert_uint_eq(table("t")->index_count, 2);
    ck_assert_int_eq(create("j", "t", "v", CQL_INDEX_PLAIN), BASE_OK);
    ck_assert_uint_eq(find("j")->id, 4); /* id 1 is not reused */
    statement = (struct cql_statement){
        .kind = CQL_DROP_INDEX, .target = {S("nokeyspace"), S("x")}, .conditional = true};
    ck_assert_int_eq(execute(), BASE_OK);
}

TEST(classes_and_options)
{
    static const struct {
        const char *class, *kept, *text;
        bool custom;
        int rc;
    } cases[] = {
        {"sai", "sai", "", false, BASE_OK},
        {"StorageAttachedIndex", "StorageAttachedIndex", "", true, BASE_OK},
        {"org.apache.cassandra.index.sai.StorageAttachedIndex",
         "org.apache.cassandra.index.sai.StorageAttachedIndex", "", true, BASE_OK},
        {"legacy_local_table", "", "", false, BASE_OK},
        {"", "", "CUSTOM index requires specifying the index class", true, BASE_E_CONFIG},
        {"my.Index", "", "Unable to find custom indexer class 'my.Index'", true, BASE_E_CONFIG},
    };
    tables();
    for (size_t i = 0; i < BASE_COUNT(cases); i++) {
        statement = (struct cql_statement){.kind = CQL_CREATE_INDEX, .target = {{0}, S("t")}};
        statement.index = (struct cql_index_def){.name = S("i"),
                                                 .column = S("v"),
                                                 .custom = cases[i].custom,
                                                 .using_class = S(cases[i].class)};
        int rc = execute();
        ck_assert_msg(rc == cases[i].rc, "%s: %s", cases[i].class, err.text);
        if (rc != BASE_OK) {
            ck_assert_msg(strstr(err.text, cases[i].text), "%s", err.text);
            continue;
        }
        ck_assert(base_slice_equal(find("i")->index_class, S(cases[i].kept)));
        ck_assert_int_eq(drop("i", false), BASE_OK);
    }
    struct cql_term value = {.kind = CQL_TERM_STRING, .text = S("false")};
    struct cql_term key = {.kind = CQL_TERM_STRING, .text = S("case_sensitive"), .next = &value};
    struct cql_term map = {.kind = CQL_TERM_MAP, .items = &key, .item_count = 2};
    struct cql_property options = {.name = S("options"), .value = &map};
    statement = (struct cql_statement){
        .kind = CQL_CREATE_INDEX, .target = {{0}, S("t")}, .properties = &options};
    statement.index = (struct cql_index_def){
        .column = S("v"), .custom = true, .using_class = S("StorageAttachedIndex")};
    FAILS(execute(), BASE_E_INVALID, "CQL type int cannot be analyzed");
    statement.index.column = S("st");
    ck_assert_msg(execute() == BASE_OK, "%s", err.text);
    ck_assert_int_eq(find("t_st_idx")->analysis, MODEL_ANALYSIS_LOWER_CASE);
    key.text = S("colour");
    statement.index.column = S("c");
    FAILS(execute(), BASE_E_CONFIG, "[colour] are not understood");
    statement.index = (struct cql_index_def){.column = S("c")};
    FAILS(execute(), BASE_E_INVALID, "Cannot specify options for a non-CUSTOM index");
}

TEST(indexed_column_cannot_be_dropped_or_renamed)
{
    tables();
    ck_assert_int_eq(create("i", "t", "v", CQL_INDEX_PLAIN), BASE_OK);
    ck_assert_int_eq(create("j", "t", "c", CQL_INDEX_PLAIN), BASE_OK);
    refuses("ALTER TABLE t DROP v", BASE_E_INVALID,
            "Cannot drop column v because it has dependent secondary indexes (i)");
    refuses("ALTER TABLE t RENAME c TO cc", BASE_E_INVALID,
            "Cannot rename column c because it has dependent secondary indexes (j)");
    must("ALTER TABLE t ADD w int");
    ck_assert_uint_eq(table("t")->index_count, 2); /* other changes preserve the indexes */
    ck_assert_int_eq(drop("i", false), BASE_OK);
    must("ALTER TABLE t DROP v");
    must("DROP TABLE t");
    ck_assert_ptr_null(find("j"));
}

TEST(vector_indexes)
{
    static const char *const cases[][2] = {
        {"(c) USING 'sai'", "primary key"},
        {"(i) USING 'sai'", "float elements"},
        {"(one) USING 'sai'", "single-dimension"},
        {"(v) USING 'sai' WITH OPTIONS = {'similarity_function': ''}", "was not recognized"},
        {"(v) USING 'sai' WITH OPTIONS = {'ascii': 'true'}", "cannot be analyzed"},
        {"(n) USING 'sai' WITH OPTIONS = {'optimize_for': 'recall'}", "cannot have vector options"},
    };
    const char *definition = "CREATE CUSTOM INDEX i ON lab.p (v) USING 'sai' WITH OPTIONS = "
                             "{'similarity_function': 'Dot_producT'};";
    lab();
    must("CREATE TABLE p (k int, c vector<float, 2>, n int, i vector<int, 2>, v vector<float, 2>, "
         "one vector<float, 1>, PRIMARY KEY (k, c))");
    for (size_t i = 0; i < BASE_COUNT(cases); i++) {
        char text[128];
        snprintf(text, sizeof text, "CREATE INDEX ON p %s", cases[i][0]);
        refuses(text, BASE_E_INVALID, cases[i][1]);
    }
    must(definition);
    refuses("CREATE INDEX IF NOT EXISTS ON p (v) USING 'sai'", BASE_E_INVALID, "other options");
    struct base_buf out;
    base_buf_init_in_arena(&out, &arena, 4096);
    ck_assert_int_eq(cql_describe_index(table("p"), find("i"), &out), BASE_OK);
    ck_assert(base_slice_equal(base_buf_view(&out), S(definition)));
}

#define SASI "USING 'org.apache.cassandra.index.sasi.SASIIndex'"
#define ANALYZER "'analyzer_class': 'org.apache.cassandra.index.sasi.analyzer."

TEST(sasi_definitions)
{
    static const char *const cases[][3] = {
        {"j", "", "partition key"},
        {"s", "", "collections"},
        {"v", "'mode': 'SUFFIX'", "Incorrect index mode: SUFFIX"},
        {"v", "'mode': 'SPARSE'", "Incorrect index mode: SPARSE"},
        {"v", "'analyzed': 'true'", "StandardAnalyzer is not supported"},
        {"v", "'analyzer_class': 'my.Own'", "my.Own is not supported"},
        {"n", ANALYZER "DelimiterAnalyzer'", "only to text"},
        {"v", ANALYZER "DelimiterAnalyzer', 'delimiter': ''", "one character"},
        {"v", ANALYZER "NonTokenizingAnalyzer', 'case_sensitive': 'a', 'normalize_lowercase': 'b'",
         "remove one"},
    };
    tables();
    must("CREATE TABLE p (k int, j int, n int, v text, s set<int>, PRIMARY KEY ((k, j)))");
    for (size_t i = 0; i < BASE_COUNT(cases); i++) {
        char text[512];
        snprintf(text, sizeof text, "CREATE INDEX ON p (%s) " SASI " WITH OPTIONS = {%s}",
                 cases[i][0], cases[i][1]);
        refuses(text, BASE_E_CONFIG, cases[i][2]);
    }
    must("CREATE INDEX ON p (v) USING 'sai'");
    must("CREATE INDEX ON p (v) " SASI);
    refuses("CREATE INDEX ON p (v) " SASI, BASE_E_INVALID, "duplicate");
    must("CREATE INDEX i ON p (v) " SASI " WITH OPTIONS = {'case_sensitive': 'false'}");
    ck_assert_int_eq(find("i")->analysis, 0); /* the option belongs to another analyzer */
}

TEST(unusual_definitions_that_cassandra_accepts)
{
    tables();
    must("CREATE KEYSPACE whole WITH replication = {'class': 'SimpleStrategy', "
         "'replication_factor': '1/0'}");
    must("CREATE TABLE p (k int PRIMARY KEY, v vector<float, 2>) WITH compaction = {'class': "
         "'UnifiedCompactionStrategy', 'unsafe_aggressive_sstable_expiration': true}");
    must("CREATE INDEX i ON p (v)");
    ck_assert_int_eq(find("i")->metric, 0);
}
