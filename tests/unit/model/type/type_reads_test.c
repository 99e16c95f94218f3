/* Tests which types a dropped column may be re-added with. Without this test, its old values could
 * be misread, or a schema that Cassandra accepts could be rejected. The expected results come from
 * running every pair within each table below on Apache Cassandra 5.0.9. */

#include "base/arena.h"
#include "model/type/type.h"
#include "tests/lib/ck.h"

struct pair_row {
    const char *then, *now; /* dropped type; other types it may be re-added with */
};
static const struct pair_row plain[] = {
    {"ascii", "text blob"},
    {"text", "blob"},
    {"blob", ""},
    {"tinyint", "blob"},
    {"smallint", "blob"},
    {"int", ""},
    {"bigint", "timestamp"},
    {"varint", "blob"},
    {"decimal", "blob"},
    {"float", ""},
    {"double", ""},
    {"boolean", ""},
    {"uuid", ""},
    {"timeuuid", "uuid"},
    {"timestamp", "bigint"},
    {"date", "blob"},
    {"time", "blob"},
    {"inet", "blob"},
    {"duration", "blob"},
    {"list<int>", ""},
    {"list<bigint>", ""},
    {"list<blob>", ""},
    {"set<int>", ""},
    {"set<text>", "set<blob>"},
    {"set<blob>", ""},
    {"map<int,int>", ""},
    {"map<int,blob>", ""},
    {"map<text,text>", "map<blob,text>"},
    {"map<blob,text>", ""},
    {"frozen<list<int>>", ""},
    {"frozen<list<blob>>", ""},
    {"frozen<list<text>>", "frozen<list<blob>>"},
    {"frozen<set<int>>", ""},
    {"frozen<set<blob>>", ""},
    {"frozen<map<int,int>>", ""},
    {"frozen<map<int,blob>>", ""},
    {"tuple<int>",
     "blob tuple<int,int> tuple<blob> frozen<tuple<int,text>> tuple<int,blob> tuple<varint>"},
    {"tuple<int,int>", "blob tuple<int,blob>"},
    {"tuple<blob>", "blob"},
    {"frozen<tuple<int,text>>", "blob tuple<int,blob>"},
    {"tuple<int,blob>", "blob"},
    {"vector<int,2>", ""},
    {"vector<bigint,2>", ""},
    {"vector<int,3>", ""},
    {"vector<float,2>", ""},
    {"list<frozen<list<int>>>", ""},
    {"list<frozen<list<blob>>>", ""},
    {"list<text>", "list<blob>"},
    {"frozen<list<varint>>", "frozen<list<blob>>"},
    {"frozen<set<varint>>", ""},
    {"map<int,varint>", "map<int,blob>"},
    {"vector<varint,2>", "blob"},
    {"vector<text,2>", "blob"},
    {"vector<blob,2>", "blob"},
    {"tuple<text>", "blob tuple<blob>"},
    {"tuple<varint>", "blob tuple<blob>"},
    {"set<varint>", ""},
    {"list<varint>", "list<blob>"},
    {"frozen<map<varint,int>>", ""},
};
static const struct pair_row nested[] = {
    {"tuple<ascii>", "tuple<text> tuple<blob> blob"},
    {"tuple<text>", "tuple<blob> blob"},
    {"tuple<blob>", "blob"},
    {"tuple<tinyint>", "tuple<blob> blob"},
    {"tuple<smallint>", "tuple<blob> blob"},
    {"tuple<int>", "tuple<blob> tuple<varint> tuple<date> blob"},
    {"tuple<bigint>", "tuple<blob> tuple<varint> tuple<timestamp> tuple<time> blob"},
    {"tuple<varint>", "tuple<blob> blob"},
    {"tuple<decimal>", "tuple<blob> blob"},
    {"tuple<float>", "tuple<blob> blob"},
    {"tuple<double>", "tuple<blob> blob"},
    {"tuple<boolean>", "tuple<blob> blob"},
    {"tuple<uuid>", "tuple<blob> blob"},
    {"tuple<timeuuid>", "tuple<blob> tuple<uuid> blob"},
    {"tuple<timestamp>", "tuple<blob> tuple<bigint> tuple<varint> blob"},
    {"tuple<date>", "tuple<blob> blob"},
    {"tuple<time>", "tuple<blob> blob"},
    {"tuple<inet>", "tuple<blob> blob"},
    {"tuple<duration>", "tuple<blob> blob"},
    {"tuple<frozen<list<int>>>", "tuple<blob> tuple<frozen<list<varint>>> blob"},
    {"tuple<frozen<set<text>>>", "tuple<blob> blob"},
    {"tuple<vector<int,2>>", "tuple<blob> blob"},
    {"tuple<tuple<int>>", "tuple<blob> blob"},
    {"tuple<frozen<list<varint>>>", "tuple<blob> blob"},
    {"tuple<frozen<map<int,int>>>", "tuple<blob> tuple<frozen<map<int,varint>>> blob"},
    {"tuple<frozen<map<int,varint>>>", "tuple<blob> blob"},
    {"frozen<set<text>>", "frozen<set<blob>>"},
    {"frozen<set<blob>>", ""},
    {"frozen<map<text,int>>", "frozen<map<blob,int>>"},
    {"frozen<map<blob,int>>", ""},
    {"frozen<map<text,varint>>", ""},
    {"frozen<list<tuple<int>>>", "frozen<list<tuple<varint>>>"},
    {"frozen<list<tuple<varint>>>", ""},
    {"list<frozen<tuple<int>>>", "list<frozen<tuple<varint>>>"},
    {"list<frozen<tuple<varint>>>", ""},
    {"frozen<list<bigint>>", "frozen<list<timestamp>>"},
    {"frozen<list<timestamp>>", "frozen<list<bigint>>"},
    {"list<bigint>", "list<timestamp>"},
    {"list<timestamp>", "list<bigint>"},
    {"list<uuid>", ""},
    {"list<timeuuid>", "list<uuid>"},
    {"set<uuid>", ""},
    {"set<timeuuid>", ""},
    {"set<frozen<tuple<text>>>", "set<frozen<tuple<blob>>> set<frozen<tuple<text,int>>>"},
    {"set<frozen<tuple<blob>>>", ""},
    {"set<frozen<tuple<text,int>>>", ""},
    {"frozen<list<uuid>>", ""},
    {"frozen<list<timeuuid>>", "frozen<list<uuid>>"},
    {"frozen<list<int>>", ""},
    {"frozen<list<varint>>", ""},
    {"blob", ""},
    {"duration", "blob"},
    {"frozen<map<int,int>>", ""},
    {"frozen<map<int,varint>>", ""},
};

static bool has_word(const char *words, const char *word)
{
    size_t len = strlen(word);
    for (const char *at = words; (at = strstr(at, word)); at += len)
        if ((at == words || at[-1] == ' ') && (at[len] == ' ' || at[len] == 0))
            return true;
    return false;
}

static const struct model_type *parse(struct base_arena *arena, const char *text)
{
    const struct model_type *type;
    struct base_err err = {0};
    int rc = model_type_parse(arena, base_slice_str(text), NULL, &type, &err);
    ck_assert_msg(rc == BASE_OK, "%s: %s", text, err.text);
    return type;
}

static void check_pairs(const struct pair_row *rows, size_t count)
{
    struct base_arena arena;
    base_arena_init(&arena);
    for (size_t i = 0; i < count; i++)
        for (size_t k = 0; k < count; k++) {
            bool may = i == k || has_word(rows[i].now, rows[k].then);
            ck_assert_msg(model_type_can_read(parse(&arena, rows[k].then),
                                              parse(&arena, rows[i].then)) == may,
                          "%s as %s: %s", rows[i].then, rows[k].then, may ? "yes" : "no");
        }
    base_arena_fini(&arena);
}

TEST(type_compatibility_matches_cassandra)
{
    check_pairs(plain, BASE_COUNT(plain));
    check_pairs(nested, BASE_COUNT(nested));
}
