/* Encoding and parsing of packed numbers (numbers.h). All arithmetic is modulo 2^64, so every
 * input has an encoding, and a poor choice of parameters costs only space. */
#include "model/columnar/numbers.h"

/* A wider residual could straddle the word that is read for it, so it takes a whole word. */
enum { WIDTH_MAX_UNALIGNED = 56 };

static uint32_t get_width(uint64_t greatest)
{
    const uint32_t bits = greatest ? 64 - (uint32_t)__builtin_clzll(greatest) : 0;
    return bits > WIDTH_MAX_UNALIGNED ? 64 : bits;
}

static uint64_t get_magnitude(uint64_t difference)
{
    return (int64_t)difference < 0 ? -difference : difference;
}

/* Returns the greatest common divisor of the numbers' signed differences from the first one, or 0
 * if all are equal. */
static uint64_t find_factor(const uint64_t *numbers, size_t count)
{
    uint64_t factor = 0;
    if (memcmp(numbers, numbers + 1, (count - 1) * sizeof *numbers) == 0)
        return 0;
    for (size_t i = 1; i < count && factor != 1; i++) {
        uint64_t rest = get_magnitude(numbers[i] - numbers[0]);
        while (rest != 0 && rest != factor) {
            const uint64_t remainder = factor % rest;
            factor = rest;
            rest = remainder;
        }
    }
    return factor;
}

/* The steps of a vector, less slope * i, lie in [least, least + greatest]. */
struct fit {
    uint64_t slope, least, greatest;
};

static struct fit fit_line(const uint64_t *steps, size_t count, int64_t slope)
{
    int64_t least = 0, greatest = 0; /* the first step is 0 */
    for (size_t i = 1; i < count; i++) {
        const int64_t rest = (int64_t)(steps[i] - (uint64_t)slope * i);
        least = rest < least ? rest : least;
        greatest = rest > greatest ? rest : greatest;
    }
    return (struct fit){(uint64_t)slope, (uint64_t)least, (uint64_t)greatest - (uint64_t)least};
}

/* Chooses between no slope and that of the line through the first and the last step. A slope makes
 * the vector's bounds unknown, so it is used only if it saves space. */
static struct fit choose_fit(const uint64_t *steps, size_t count)
{
    const struct fit level = fit_line(steps, count, 0);
    const int64_t rise = (int64_t)steps[count - 1], run = (int64_t)count - 1;
    const int64_t slope = rise / run + rise % run * 2 / run; /* rounded */
    if (slope == 0)
        return level;
    const struct fit sloped = fit_line(steps, count, slope);
    return get_width(sloped.greatest) < get_width(level.greatest) ? sloped : level;
}

/* Writes the residuals, and up to 8 further bytes. Returns the position after the residuals. */
static uint8_t *pack_residuals(uint8_t *p, const uint64_t *steps, size_t count, struct fit fit)
{
    const uint32_t width = get_width(fit.greatest);
    uint64_t pending = 0;
    uint32_t pending_bits = 0;
    for (size_t i = 0; width > 0 && i < count; i++) {
        pending |= (steps[i] - fit.slope * i - fit.least) << pending_bits;
        base_put_le64(p, pending);
        pending_bits += width;
        p += pending_bits / 8;
        pending = width == 64 ? 0 : pending >> (pending_bits & ~7u);
        pending_bits %= 8;
    }
    return p + (pending_bits > 0);
}

int model_numbers_put(struct base_buf *out, const uint64_t *numbers, size_t count)
{
    BASE_ASSERT(count >= 1 && count <= MODEL_COLUMNAR_ROWS_MAX);

    uint64_t steps[MODEL_COLUMNAR_ROWS_MAX]; /* differences from the first number, in factors */
    const uint64_t factor = find_factor(numbers, count);
    for (size_t i = 0; factor == 1 && i < count; i++)
        steps[i] = numbers[i] - numbers[0];
    for (size_t i = 0; factor > 1 && i < count; i++) {
        const uint64_t difference = numbers[i] - numbers[0];
        const uint64_t step = get_magnitude(difference) / factor;
        steps[i] = (int64_t)difference < 0 ? -step : step;
    }

    const struct fit fit = factor > 0 ? choose_fit(steps, count) : (struct fit){0};

    BASE_TRY(base_buf_reserve(out, 4 * BASE_VARINT_LEN_MAX + (count + 1) * sizeof *steps));
    uint8_t *p = out->data + out->len;
    p = base_put_varint(p, base_zigzag((int64_t)(numbers[0] + factor * fit.least)));
    p = base_put_varint(p, base_zigzag((int64_t)(factor * fit.slope)));
    p = base_put_varint(p, fit.greatest);
    if (fit.greatest > 0)
        p = pack_residuals(base_put_varint(p, factor), steps, count, fit);
    out->len = (size_t)(p - out->data);
    return BASE_OK;
}

bool model_numbers_parse(struct base_reader *in, size_t count, struct model_numbers *out)
{
    uint64_t base, slope, greatest, factor = 0;
    struct base_slice residuals;
    if (!base_get_varint(in, &base) || !base_get_varint(in, &slope) ||
        !base_get_varint(in, &greatest) || (greatest > 0 && !base_get_varint(in, &factor)))
        return false;
    const uint32_t width = get_width(greatest);
    *out = (struct model_numbers){.residuals = in->next,
                                  .base = (uint64_t)base_unzigzag(base),
                                  .slope = (uint64_t)base_unzigzag(slope),
                                  .factor = factor,
                                  .greatest = greatest,
                                  .mask = width == 64 ? UINT64_MAX : ((uint64_t)1 << width) - 1,
                                  .width = width,
                                  .is_constant = width == 0 && slope == 0};
    return base_get_raw(in, (count * width + 7) / 8, &residuals);
}

void model_numbers_fill_gaps(uint64_t *numbers, const bool *is_present, size_t count)
{
    size_t first = 0;
    if (!memchr(is_present, false, count))
        return;
    while (first < count && !is_present[first])
        first++;
    uint64_t last = first < count ? numbers[first] : 0;
    for (size_t i = 0; i < count; i++)
        last = numbers[i] = is_present[i] ? numbers[i] : last;
}
