/* Tests text analysis. Indexes store its results, so without these tests a change could make
 * existing indexes miss rows. The expected values are Cassandra 5.0.9's unless noted. */
#include "model/text/analyzer.h"
#include "tests/lib/ck.h"

enum {
    LOWER = MODEL_ANALYSIS_LOWER_CASE,
    NFC = MODEL_ANALYSIS_NORMALIZE,
    ASCII = MODEL_ANALYSIS_ASCII,
    ALL = MODEL_ANALYSIS_ALL,
};

static const struct {
    unsigned analysis;
    const char *text, *expected;
} cases[] = {
    {ALL, "", ""},
    {ALL, "@AZ[ `az{", "@az[ `az{"},
    {NFC | ASCII, "Oslo", "Oslo"},
    {0, "Åre", "Åre"},
    {LOWER, "ÅRE ДОМ ẞ", "åre дом ß"},
    {LOWER | MODEL_ANALYSIS_CASE_FOLD, "Éß ı ﬁ ΑΣ \u212a \u13a0\uab70",
     "éss i fi ασ k \u13a0\u13a0"},
    {LOWER, "İ", "i\u0307"},
    {LOWER, "ΟΔΟΣ ΣΑΣΑ Σ ΑΣ'Α", "οδος σασα σ ασ'α"},
    {LOWER, "E\u0301", "e\u0301"},
    {NFC, "E\u0301", "É"},
    {NFC, "e\u0302\u0323", "ệ"},
    {NFC, "\u0958", "\u0915\u093c"},
    {NFC, "\u1100\u1161\u11a8", "\uac01"},
    {NFC, "\uac00\u11a7", "\uac00\u11a7"},
    {ASCII, "Æsir Łódź Straße Þór ǿ Việt", "AEsir Lodz Strasse THor o Viet"},
    {ASCII, "ﬁ x² Ａ ⑳ “it’s” –", "fi x2 A 20 \"it's\" -"},
    {ASCII, "e\u0301 й ά ™ \u00a0 ½", "e\u0301 й ά ™ \u00a0 ½"},
    {ALL, "CAFE\u0301", "cafe"},
    {ALL, "É\xff", "É\xff"}, /* Cassandra has no invalid UTF-8 */
};

TEST_LOOP(text_is_analyzed, 0, BASE_COUNT(cases))
{
    struct base_buf out;
    base_buf_init(&out, 256);
    ck_assert_int_eq(base_buf_put_u8(&out, 'X'), BASE_OK); /* earlier contents are kept */
    ck_assert_int_eq(model_analyze_text(cases[_i].analysis, base_slice_str(cases[_i].text), &out),
                     BASE_OK);
    ck_assert_int_eq(base_buf_put_u8(&out, 0), BASE_OK);
    ck_assert_int_eq(out.data[0], 'X');
    ck_assert_str_eq((const char *)out.data + 1, cases[_i].expected);
    base_buf_fini(&out);
}

TEST(full_output_is_an_error)
{
    struct base_buf out;
    base_buf_init(&out, 2);
    ck_assert_int_eq(model_analyze_text(ALL, BASE_SLICE_LIT("abc"), &out), BASE_E_LIMIT);
    ck_assert_int_eq(model_analyze_text(ALL, BASE_SLICE_LIT("äöü"), &out), BASE_E_LIMIT);
    base_buf_fini(&out);
}

/* Marks are ordered only within groups of 30. */
TEST(long_runs_of_marks_are_split)
{
    struct base_buf text, out;
    base_buf_init(&text, 256);
    base_buf_init(&out, 256);
    for (int i = 0; i < 30; i++)
        ck_assert_int_eq(base_buf_put(&text, "\u0301", 2), BASE_OK);
    ck_assert_int_eq(base_buf_put(&text, "\u0323", 2), BASE_OK);
    ck_assert_int_eq(model_analyze_text(NFC, base_buf_view(&text), &out), BASE_OK);
    ck_assert(base_slice_equal(base_buf_view(&text), base_buf_view(&out)));
    base_buf_fini(&text);
    base_buf_fini(&out);
}
