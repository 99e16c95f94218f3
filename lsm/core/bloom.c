/* Blocked Bloom filter (lsm/core/bloom.h).
 *
 * The token is mixed into a 64-bit hash that selects a line by multiplication instead of division.
 * Each probe remixes the hash to select one of the line's 512 bits. Keys are spread unevenly over
 * the lines, which makes the filter less accurate than an unblocked one. bits_per_key() compensates
 * for this, and tests/unit/lsm/core/bloom_test.c measures the result. */
#include "lsm/core/bloom.h"

#include <math.h>

#define TOKENS_MAX ((size_t)1 << 20)  /* at most 8 MiB of buffered tokens */
#define LINES_MAX ((uint64_t)1 << 26) /* 4 GiB of filter */
/* A new filter has at most 1 GiB, because a frame holds less than 2 GiB. More keys only raise its
 * rate of false positives. */
#define NEW_LINES_MAX (LINES_MAX / 4)
#define LINE_BITS 512
/* The line count of a filter that is sized from a hint is a multiple of this number, so that
 * fold_filter() has many divisors to choose from. */
#define FOLD_MULTIPLE 360

bool lsmi_bloom_parse(struct base_slice section, struct lsmi_bloom *out)
{
    *out = (struct lsmi_bloom){0};
    if (section.len < LSMI_BLOOM_HEADER + LSMI_BLOOM_LINE ||
        (section.len - LSMI_BLOOM_HEADER) % LSMI_BLOOM_LINE)
        return false;
    uint64_t lines = (section.len - LSMI_BLOOM_HEADER) / LSMI_BLOOM_LINE;
    uint64_t head = base_get_le64(section.data);
    if (lines > LINES_MAX || head == 0 || head > LSMI_BLOOM_PROBES_MAX)
        return false;
    *out = (struct lsmi_bloom){section.data + LSMI_BLOOM_HEADER, (uint32_t)lines, (uint32_t)head};
    return true;
}

/* Building. */

static void add_token(uint8_t *section, uint32_t line_count, int64_t token)
{
    struct lsmi_bloom bloom = {section + LSMI_BLOOM_HEADER, line_count, section[0]};
    uint64_t h = lsmi_bloom_hash(token);
    uint8_t *line = section + (lsmi_bloom_get_line(&bloom, h) - section);
    for (uint32_t i = 0; i < bloom.probes; i++) {
        h *= LSMI_BLOOM_MIX;
        uint64_t bit = h >> 55;
        line[bit >> 3] = (uint8_t)(line[bit >> 3] | 1u << (bit & 7));
    }
}

/* Returns the bits per key that a blocked filter needs for this false positive rate. */
static double bits_per_key(double fp_chance)
{
    double ideal = -log2(fp_chance) * 1.442695;
    /* The quadratic term compensates for lines that get more than their share of keys, which matter
     * more at low false positive rates. */
    return ideal * 0.985 + ideal * ideal * 0.009;
}

void lsmi_bloom_builder_init(struct lsmi_bloom_builder *b, double fp_chance, uint64_t count_hint)
{
    double smallest = 1e-6; /* a lower rate is not worth the extra probes */
    *b = (struct lsmi_bloom_builder){.fp_chance = fp_chance > smallest ? fp_chance : smallest,
                                     .hint = count_hint};
}

void lsmi_bloom_builder_fini(struct lsmi_bloom_builder *b)
{
    free(b->tokens);
    free(b->section);
    *b = (struct lsmi_bloom_builder){.fp_chance = 1};
}

static uint32_t count_lines(const struct lsmi_bloom_builder *b)
{
    return (uint32_t)((b->section_len - LSMI_BLOOM_HEADER) / LSMI_BLOOM_LINE);
}

/* Returns the number of lines for `count` keys, which is a multiple of `multiple`. */
static uint64_t count_lines_needed(const struct lsmi_bloom_builder *b, uint64_t count,
                                   uint64_t multiple)
{
    double wanted = ceil(bits_per_key(b->fp_chance) * (double)count / LINE_BITS / (double)multiple);
    if (b->size_max)
        wanted = fmin(wanted, (double)(b->size_max / LSMI_BLOOM_LINE / multiple));
    return multiple * (uint64_t)fmax(1, fmin(wanted, (double)(NEW_LINES_MAX / multiple)));
}

/* Shrinks a filter whose hint was several times too large, as it is when a compaction divides its
 * output. A hash selects a line by scaling, so merging each `factor` neighbouring lines gives the
 * filter that the smaller size would have produced. */
static void fold_filter(struct lsmi_bloom_builder *b)
{
    const uint64_t lines = count_lines(b);
    uint64_t factor = lines / count_lines_needed(b, b->count, 1);
    while (factor > 1 && lines % factor != 0)
        factor--;
    if (factor < 2)
        return;
    uint8_t *bytes = b->section + LSMI_BLOOM_HEADER;
    for (uint64_t line = 0; line < lines; line++) {
        uint8_t *to = bytes + line / factor * LSMI_BLOOM_LINE;
        for (size_t i = 0; i < LSMI_BLOOM_LINE; i++)
            to[i] = (uint8_t)((line % factor ? to[i] : 0) | bytes[line * LSMI_BLOOM_LINE + i]);
    }
    b->section_len = LSMI_BLOOM_HEADER + lines / factor * LSMI_BLOOM_LINE;
}

/* Allocates a filter with this many lines and adds the buffered tokens to it. */
static int allocate_filter(struct lsmi_bloom_builder *b, uint64_t lines)
{
    double probes = round(-log2(b->fp_chance));
    b->section_len = LSMI_BLOOM_HEADER + lines * LSMI_BLOOM_LINE;
    b->section = calloc(1, b->section_len + LSMI_BLOOM_SLACK);
    if (!b->section)
        return BASE_E_NOMEM;
    const double probes_max = LSMI_BLOOM_PROBES_MAX;
    b->section[0] = (uint8_t)(probes < 1 ? 1 : probes > probes_max ? probes_max : probes);
    for (uint64_t i = 0; i < b->count; i++)
        add_token(b->section, (uint32_t)lines, b->tokens[i]);
    free(b->tokens);
    b->tokens = NULL;
    return BASE_OK;
}

int lsmi_bloom_builder_add(struct lsmi_bloom_builder *b, int64_t token)
{
    if (b->fp_chance >= 1)
        return BASE_OK;
    if (!b->section && b->count == TOKENS_MAX) {
        uint64_t count = b->hint > 2 * TOKENS_MAX ? b->hint : 2 * TOKENS_MAX;
        BASE_TRY(allocate_filter(b, count_lines_needed(b, count, FOLD_MULTIPLE)));
    }
    if (b->section) {
        add_token(b->section, count_lines(b), token);
        b->count++;
        return BASE_OK;
    }
    BASE_TRY(
        base_array_reserve((void **)&b->tokens, &b->token_cap, b->count + 1, sizeof *b->tokens));
    b->tokens[b->count++] = token;
    return BASE_OK;
}

int lsmi_bloom_builder_finish(struct lsmi_bloom_builder *b, struct base_slice *section)
{
    *section = (struct base_slice){0};
    if (b->fp_chance >= 1 || b->count == 0)
        return BASE_OK;
    if (b->section)
        fold_filter(b);
    if (!b->section)
        BASE_TRY(allocate_filter(b, count_lines_needed(b, b->count, 1)));
    *section = base_slice(b->section, b->section_len);
    return BASE_OK;
}
