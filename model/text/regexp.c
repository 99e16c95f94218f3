/* Regular expressions. PCRE2's own match limit restarts at each position of a search and ignores
 * the bytes that a repetition scans, so a callout before each item of the pattern counts the cost
 * instead. */
#include "model/text/regexp.h"

#include <stdlib.h>

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

enum { STEP_WORK = 16, HEAP_KIB_MAX = 32 * 1024, ITEM_BYTES_PER_WORK = 32 };

struct model_regexp {
    pcre2_code *code;
    const char *pattern; /* in PCRE2's syntax */
    bool has_backreferences;
};

/* Translation from Java's syntax. */

/* Skips `prefix` and returns true if the text at *p begins with it. */
static bool skip(const char **p, const char *prefix)
{
    const bool found = strncmp(*p, prefix, strlen(prefix)) == 0;
    *p += found ? strlen(prefix) : 0;
    return found;
}

/* Translates the start of a property, after its brace. Java's POSIX classes cover only ASCII. */
static void translate_property(const char **p, bool is_negated, bool in_class, struct base_buf *out)
{
    static const char *const posix[] = {"Alnum}", "Alpha}", "ASCII}", "Blank}", "Cntrl}",
                                        "Digit}", "Graph}", "Lower}", "Print}", "Punct}",
                                        "Space}", "Upper}", "XDigit}"};
    for (size_t i = 0; i < sizeof posix / sizeof *posix; i++) {
        if (!skip(p, posix[i]))
            continue;
        base_buf_addf(out, "%s[:%s", in_class ? "" : "[", is_negated ? "^" : "");
        for (const char *c = posix[i]; *c != '}'; c++)
            base_buf_add_u8(out, (uint8_t)(*c | 0x20));
        base_buf_add_str(out, in_class ? ":]" : ":]]");
        return;
    }
    skip(p, "Is");
    base_buf_add_str(out, is_negated ? "\\P{" : "\\p{");
}

/* Translates the escape sequence at `p`, and returns the position after it. */
static const char *translate_escape(const char *p, bool in_class, struct base_buf *out)
{
    const char *start = p, kind = p[1];
    if (skip(&p, "\\p{") || skip(&p, "\\P{")) {
        translate_property(&p, kind == 'P', in_class, out);
        return p;
    }
    p += kind ? 2 : 1;
    if (kind == 'u' && strspn(p, "0123456789abcdefABCDEF") >= 4) {
        base_buf_addf(out, "\\x{%.4s}", p);
        return p + 4;
    }
    if (kind == '0' && strspn(p, "01234567") >= 3 && *p <= '3') {
        base_buf_addf(out, "\\o{%.3s}", p);
        return p + 3;
    }
    while (kind == 'Q' && *p && !skip(&p, "\\E"))
        p++;
    base_buf_add(out, start, (size_t)(p - start));
    return p;
}

/* Appends the pattern in PCRE2's syntax. Returns NULL, or the reason for refusing a construct to
 * which PCRE2 would give another meaning. */
static const char *translate(const char *p, bool is_search, struct base_buf *out)
{
    for (bool in_class = false; *p;) {
        const char *start = p;
        if (*p == '\\') {
            p = translate_escape(p, in_class, out);
            continue;
        }
        if (in_class) {
            if (!is_search && (*p == '[' || skip(&p, "&&")))
                return "nested and intersected classes are not supported; use | or a lookahead";
            in_class = *p++ != ']';
        } else if (skip(&p, "[")) {
            skip(&p, "^");
            skip(&p, "]");
            in_class = true;
        } else if (skip(&p, "(*")) {
            return "* has nothing to repeat";
        } else if (skip(&p, "(?")) {
            if (p[strspn(p, "imsx-")] == 'U')
                return "the flag U is not supported; use a property such as \\p{L}";
        } else {
            p++;
        }
        base_buf_add(out, start, (size_t)(p - start));
    }
    return NULL;
}

/* Compilation. */

static void *allocate_in_arena(size_t size, void *arena)
{
    return base_arena_alloc_aligned(arena, size, 16);
}

static void leave_in_arena(void *memory, void *arena)
{
    (void)memory;
    (void)arena;
}

int model_regexp_compile(struct base_arena *arena, struct base_slice pattern, bool is_search,
                         const struct model_regexp **out, struct base_err *err)
{
    *out = NULL;
    struct model_regexp *regexp = base_arena_zalloc(arena, sizeof *regexp);
    const char *source = base_arena_strdup(arena, pattern);
    pcre2_general_context *memory =
        pcre2_general_context_create(allocate_in_arena, leave_in_arena, arena);
    pcre2_compile_context *context = memory ? pcre2_compile_context_create(memory) : NULL;
    if (!regexp || !source || !context)
        return base_err_no_memory(err, NULL);

    struct base_buf text;
    base_buf_init_in_arena(&text, arena, 2 * pattern.len + 64);
    const char *reason =
        strlen(source) < pattern.len ? "write NUL as \\x00" : translate(source, is_search, &text);
    if (reason)
        return base_err_set(err, BASE_E_INVALID, "invalid regular expression: %s", reason);
    base_buf_add_u8(&text, 0);
    BASE_TRY(base_err_explain(err, base_buf_end(&text), "regular expression"));
    regexp->pattern = (const char *)text.data;

    const uint32_t options =
        PCRE2_UTF | PCRE2_NEVER_BACKSLASH_C | PCRE2_AUTO_CALLOUT |
        (is_search ? PCRE2_DOTALL | PCRE2_DOLLAR_ENDONLY : PCRE2_ANCHORED | PCRE2_ENDANCHORED);
    int error;
    size_t offset;
    pcre2_set_newline(context, is_search ? PCRE2_NEWLINE_LF : PCRE2_NEWLINE_ANY);
    regexp->code = pcre2_compile(text.data, text.len - 1, options, &error, &offset, context);
    if (!regexp->code) {
        uint8_t message[256];
        pcre2_get_error_message(error, message, sizeof message);
        return base_err_set(err, error == PCRE2_ERROR_HEAP_FAILED ? BASE_E_NOMEM : BASE_E_INVALID,
                            "invalid regular expression: %s", (const char *)message);
    }
    uint32_t backreference_max = 0;
    pcre2_pattern_info(regexp->code, PCRE2_INFO_BACKREFMAX, &backreference_max);
    regexp->has_backreferences = backreference_max > 0;
    *out = regexp;
    return BASE_OK;
}

/* Matching. */

struct meter {
    const struct model_regexp *regexp;
    uint64_t work;
    size_t position;    /* in the text, before the previous item */
    uint64_t byte_work; /* the previous item's cost per byte; a long class is searched linearly */
};

/* Returns how many bytes the next item may scan and then fail, which no later callout would see.
 * That concerns backreferences and repetitions with a minimum count. */
static size_t estimate_failed_scan(const struct model_regexp *regexp, const pcre2_callout_block *at)
{
    const size_t left = at->subject_length - at->current_position;
    const char *item = regexp->pattern + at->pattern_position;
    size_t count = 0;
    if (regexp->has_backreferences &&
        ((item[0] == '\\' && strchr("123456789gk", item[1])) || strncmp(item, "(?P=", 4) == 0))
        return left;
    for (size_t i = 1; i < at->next_item_length && item[i - 1] && count < left; i++)
        if (item[i] == '{')
            count += strtoul(item + i + 1, NULL, 10) & UINT16_MAX;
    return count < left ? count : left;
}

static int count_step(pcre2_callout_block *at, void *ctx)
{
    struct meter *meter = ctx;
    const size_t from = meter->position, to = at->current_position;
    meter->work += STEP_WORK + at->next_item_length + at->capture_top;
    meter->work += to > from ? (to - from) * meter->byte_work : from - to;
    meter->position = to;
    meter->byte_work = 1 + at->next_item_length / ITEM_BYTES_PER_WORK;
    meter->work += estimate_failed_scan(meter->regexp, at) * meter->byte_work;
    return meter->work > MODEL_REGEXP_WORK_MAX ? PCRE2_ERROR_MATCHLIMIT : 0;
}

int model_regexp_match(const struct model_regexp *regexp, struct base_slice text, uint64_t *work,
                       bool *matches)
{
    struct meter meter = {regexp, *work + text.len, 0, 1};
    pcre2_match_context *context = pcre2_match_context_create(NULL);
    pcre2_match_data *data = pcre2_match_data_create(1, NULL);
    int result = PCRE2_ERROR_NOMEMORY;
    if (context && data) {
        pcre2_set_callout(context, count_step, &meter);
        pcre2_set_heap_limit(context, HEAP_KIB_MAX);
        result = pcre2_match(regexp->code, text.len ? text.data : (const uint8_t *)"", text.len, 0,
                             0, data, context);
    }
    pcre2_match_data_free(data);
    pcre2_match_context_free(context);
    *work = meter.work;
    *matches = result >= 0;
    if (result >= PCRE2_ERROR_NOMATCH)
        return BASE_OK;
    if (result >= PCRE2_ERROR_UTF8_ERR21)
        return BASE_E_INVALID;
    return result == PCRE2_ERROR_NOMEMORY ? BASE_E_NOMEM : BASE_E_LIMIT;
}
