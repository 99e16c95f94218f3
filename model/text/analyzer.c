/* Text analysis with utf8proc (model/text/analyzer.h).
 *
 * Indexes store the analyzed text as their terms, so the results of these functions are a stored
 * format: after a change, existing indexes would miss rows until they are rebuilt. "Text analysis"
 * in docs/reference/cql.md lists the differences from Cassandra. */
#include "model/text/analyzer.h"

#include <utf8proc.h>

#include "base/json.h"

enum {
    CAPITAL_I_WITH_DOT = 0x130,
    DOTLESS_I = 0x131,
    COMBINING_DOT_ABOVE = 0x307,
    CAPITAL_SIGMA = 0x3a3,
    FINAL_SIGMA = 0x3c2,
    HANGUL_O_YAE = 0x11a7,
    MARKS_MAX = 30, /* consecutive combining marks, as in Unicode's Stream-Safe Text Format */
    FOLDED_LEN_MAX = 8,
};

/* Removes the first code point from the non-empty `text` and returns it. Returns -1 and removes
 * nothing if the text does not start with valid UTF-8. */
static int32_t take_code_point(struct base_slice *text)
{
    int32_t c = text->data[0];
    const utf8proc_ssize_t len =
        c < 0x80 ? 1 : utf8proc_iterate(text->data, (utf8proc_ssize_t)text->len, &c);
    if (len < 0)
        return -1;
    *text = base_slice(text->data + len, text->len - (size_t)len);
    return c;
}

static int put_code_point(int32_t c, struct base_buf *out)
{
    uint8_t bytes[4];
    return base_buf_put(out, bytes, (size_t)utf8proc_encode_char(c, bytes));
}

static bool is_mark(int32_t c)
{
    const utf8proc_category_t category = utf8proc_category(c);
    return category == UTF8PROC_CATEGORY_MN || category == UTF8PROC_CATEGORY_MC ||
           category == UTF8PROC_CATEGORY_ME;
}

/* Lower case. */

static bool is_cased(int32_t c)
{
    const utf8proc_category_t category = utf8proc_category(c);
    return category == UTF8PROC_CATEGORY_LU || category == UTF8PROC_CATEGORY_LL ||
           category == UTF8PROC_CATEGORY_LT;
}

/* Returns whether `c` can stand between two letters of one word. */
static bool is_inside_word(int32_t c)
{
    return is_mark(c) || c == '\'' || c == '.' || c == '-' || c == '_' || (c >= '0' && c <= '9');
}

/* Returns whether the word that continues in `rest` has another cased letter. */
static bool has_cased_letter_ahead(struct base_slice rest)
{
    while (rest.len) {
        const int32_t c = take_code_point(&rest);
        if (!is_inside_word(c))
            return is_cased(c);
    }
    return false;
}

/* Applies Unicode's full lower case mapping. It differs from the simple mapping of utf8proc for
 * U+0130 and for a sigma that ends a word. */
static int put_lower_case(struct base_slice text, struct base_buf *out)
{
    for (bool follows_cased = false; text.len;) {
        const int32_t c = take_code_point(&text);
        const bool is_final = c == CAPITAL_SIGMA && follows_cased && !has_cased_letter_ahead(text);
        BASE_TRY(put_code_point(is_final ? FINAL_SIGMA : utf8proc_tolower(c), out));
        if (c == CAPITAL_I_WITH_DOT)
            BASE_TRY(put_code_point(COMBINING_DOT_ABOVE, out));
        if (!is_inside_word(c))
            follows_cased = is_cased(c);
    }
    return BASE_OK;
}

/* Like put_lower_case(), but every sigma gets the same form. No letter then depends on its
 * neighbors, so a part of a text still matches the text after both are analyzed. */
static int put_uniform_lower_case(struct base_slice text, struct base_buf *out)
{
    while (text.len) {
        const int32_t c = take_code_point(&text);
        BASE_TRY(put_code_point(utf8proc_tolower(c == FINAL_SIGMA ? CAPITAL_SIGMA : c), out));
        if (c == CAPITAL_I_WITH_DOT)
            BASE_TRY(put_code_point(COMBINING_DOT_ABOVE, out));
    }
    return BASE_OK;
}

/* Makes texts equal that have the same upper case. Unicode's full case folding does this for every
 * letter but the dotless i. */
static int put_case_folded(struct base_slice text, struct base_buf *out)
{
    while (text.len) {
        int32_t parts[FOLDED_LEN_MAX];
        const int32_t c = take_code_point(&text);
        const utf8proc_ssize_t count = utf8proc_decompose_char(
            c == DOTLESS_I ? 'i' : c, parts, BASE_COUNT(parts), UTF8PROC_CASEFOLD, NULL);
        for (utf8proc_ssize_t i = 0; i < count && i < FOLDED_LEN_MAX; i++)
            BASE_TRY(put_code_point(parts[i], out));
    }
    return BASE_OK;
}

/* Normalization form C. */

/* Returns the length of the next piece of the non-empty `text` that is normalized on its own. A
 * piece ends after MARKS_MAX consecutive marks, which bounds the work of ordering them. It also
 * ends before U+11A7, which combines with nothing but which utf8proc 2.8 drops after a syllable. */
static size_t measure_piece(struct base_slice text)
{
    struct base_slice rest = text;
    for (unsigned marks = 0; rest.len;) {
        const size_t len = text.len - rest.len;
        const int32_t c = take_code_point(&rest);
        marks = is_mark(c) ? marks + 1 : 0;
        if (marks > MARKS_MAX || (c == HANGUL_O_YAE && len))
            return len;
    }
    return text.len;
}

static int put_normalized(struct base_slice text, struct base_buf *out)
{
    int rc = BASE_OK;
    while (rc == BASE_OK && text.len) {
        const size_t piece_len = measure_piece(text);
        uint8_t *normalized;
        const utf8proc_ssize_t len = utf8proc_map(text.data, (utf8proc_ssize_t)piece_len,
                                                  &normalized, UTF8PROC_STABLE | UTF8PROC_COMPOSE);
        if (len < 0)
            return BASE_E_NOMEM; /* the text is valid UTF-8 */
        rc = base_buf_put(out, normalized, (size_t)len);
        free(normalized);
        text = base_slice(text.data + piece_len, text.len - piece_len);
    }
    return rc;
}

/* ASCII folding. */

/* The ranges in which a character is replaced by its compatibility decomposition without marks.
 * Other characters that decompose to ASCII, such as U+2122 TRADE MARK SIGN and the no-break space,
 * are not folded by Cassandra either. */
static const struct {
    int32_t first, last;
} decomposed_ranges[] = {
    {0x00b2, 0x00b3}, {0x00b9, 0x00b9}, /* superscript digits */
    {0x00c0, 0x024f}, {0x1e00, 0x1eff}, /* Latin letters */
    {0x203c, 0x203c}, {0x2047, 0x2049}, /* double punctuation */
    {0x2070, 0x2094},                   /* superscripts and subscripts */
    {0x2460, 0x24ea},                   /* enclosed letters and numbers */
    {0xfb00, 0xfb06},                   /* ligatures */
    {0xff01, 0xff5e},                   /* full-width forms */
};

/* Characters that Unicode does not decompose: typographic punctuation, and the letters of
 * present-day Latin alphabets. A capital letter is folded like its lower case, to capitals. */
static const struct {
    const char *ascii;
    const uint_least16_t *characters;
} undecomposed[] = {
    {"a", u"əⱥ"},      {"ae", u"æ"},      {"b", u"ƀɓƃ"},   {"c", u"ƈȼ"},      {"d", u"ðđɖɗƌ"},
    {"e", u"ǝɛɇ"},     {"f", u"ƒ"},       {"g", u"ǥɠ"},    {"h", u"ħ"},       {"i", u"ıɨ"},
    {"j", u"ȷɉ"},      {"k", u"ƙ"},       {"l", u"łŀƚɫⱡ"}, {"n", u"ŋŉɲƞ"},    {"o", u"øɔɵ"},
    {"oe", u"œ"},      {"ou", u"ȣ"},      {"p", u"ƥᵽ"},    {"q", u"ĸɋ"},      {"r", u"ɍɽ"},
    {"ss", u"ß"},      {"t", u"ŧƭʈⱦ"},    {"th", u"þ"},    {"u", u"ʉ"},       {"v", u"ʋʌ"},
    {"w", u"ⱳ"},       {"y", u"ƴɏ"},      {"z", u"ƶȥ"},    {"-", u"‐‑‒–—⁻₋"}, {"/", u"⁄"},
    {"'", u"‘’‚‛‹›′"}, {"\"", u"“”„«»″"},
};

/* Appends the replacement of `c` from the table to the string `folded`, if there is one. */
static bool append_undecomposed(int32_t c, char *folded)
{
    const int32_t lower = utf8proc_tolower(c);
    for (size_t i = 0; i < BASE_COUNT(undecomposed); i++) {
        for (const uint_least16_t *entry = undecomposed[i].characters; *entry; entry++) {
            if (*entry != lower)
                continue;
            char *end = folded + strlen(folded);
            for (const char *ascii = undecomposed[i].ascii; *ascii; ascii++)
                *end++ = (char)(c == lower ? *ascii : *ascii - 'a' + 'A');
            return true;
        }
    }
    return false;
}

static bool is_decomposed(int32_t c)
{
    for (size_t i = 0; i < BASE_COUNT(decomposed_ranges); i++)
        if (c >= decomposed_ranges[i].first && c <= decomposed_ranges[i].last)
            return true;
    return false;
}

/* Writes the ASCII equivalent of `c` to the zeroed `folded`. Returns false if there is none. */
static bool fold_code_point(int32_t c, char folded[FOLDED_LEN_MAX + 1])
{
    int32_t parts[FOLDED_LEN_MAX / 2]; /* each yields at most two characters */
    if (append_undecomposed(c, folded))
        return true;
    if (!is_decomposed(c))
        return false;

    const utf8proc_ssize_t count =
        utf8proc_decompose_char(c, parts, BASE_COUNT(parts),
                                UTF8PROC_DECOMPOSE | UTF8PROC_COMPAT | UTF8PROC_STRIPMARK, NULL);
    if (count < 1 || (size_t)count > BASE_COUNT(parts))
        return false;

    for (utf8proc_ssize_t i = 0; i < count; i++) {
        if (parts[i] < 0x80)
            folded[strlen(folded)] = (char)parts[i];
        else if (!append_undecomposed(parts[i], folded))
            return false;
    }
    return true;
}

static int put_folded(struct base_slice text, struct base_buf *out)
{
    while (text.len) {
        char folded[FOLDED_LEN_MAX + 1] = "";
        const int32_t c = take_code_point(&text);
        BASE_TRY(c >= 0x80 && fold_code_point(c, folded) ? base_buf_put(out, folded, strlen(folded))
                                                         : put_code_point(c, out));
    }
    return BASE_OK;
}

/* The whole analysis. */

/* Analyzes ASCII text, which only the two case steps can change. */
static int put_ascii(unsigned analysis, struct base_slice text, struct base_buf *out)
{
    const size_t start = out->len;
    const int rc = base_buf_put_slice(out, text);
    for (size_t i = start;
         analysis & (MODEL_ANALYSIS_LOWER_CASE | MODEL_ANALYSIS_CASE_FOLD) && i < out->len; i++)
        out->data[i] = base_to_lower(out->data[i]);
    return rc;
}

int model_analyze_text(unsigned analysis, struct base_slice text, struct base_buf *out)
{
    /* Step i belongs to the bit 1 << i of enum model_analysis. */
    int (*const steps[])(struct base_slice, struct base_buf *) = {
        put_lower_case, put_normalized, put_folded,
        analysis & MODEL_ANALYSIS_LOWER_CASE ? put_case_folded : put_uniform_lower_case};

    BASE_ASSERT(analysis <= MODEL_ANALYSIS_ALL);
    if (base_ascii_valid(text))
        return put_ascii(analysis, text, out);
    if (!analysis || !base_utf8_valid(text))
        return base_buf_put_slice(out, text);

    struct base_buf results[BASE_COUNT(steps)];
    int rc = BASE_OK;
    for (unsigned i = 0; i < BASE_COUNT(steps); i++) {
        base_buf_init(&results[i], SIZE_MAX);
        if (rc != BASE_OK || !(analysis >> i & 1))
            continue;
        const bool is_last = analysis >> i == 1;
        rc = steps[i](text, is_last ? out : &results[i]);
        text = base_buf_view(&results[i]);
    }

    for (size_t i = 0; i < BASE_COUNT(steps); i++)
        base_buf_fini(&results[i]);
    return rc;
}

bool model_take_token(struct base_slice *text, struct base_slice delimiter,
                      struct base_slice *token)
{
    while (text->len) {
        const uint8_t *end = memmem(text->data, text->len, delimiter.data, delimiter.len);
        *token = base_slice(text->data, end ? (size_t)(end - text->data) : text->len);
        const size_t taken = token->len + (end ? delimiter.len : 0);
        *text = base_slice(text->data + taken, text->len - taken);
        if (token->len)
            return true;
    }
    return false;
}
