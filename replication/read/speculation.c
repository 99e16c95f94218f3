/* Speculative retry. Computes from the table option speculative_retry when a read contacts one more
 * replica. As in Cassandra, the option is a percentile, a duration, or the MIN or MAX of two. */
#include "base/c_locale.h"
#include "replication/gossip/gossip.h"
#include "replication/read/read_private.h"

#include <stdlib.h>

/* Converts a percentile or a duration to nanoseconds. Returns UINT64_MAX (never) for any other
 * text. */
static uint64_t parse_delay(const struct repl *repl, const char *text, uint64_t timeout_ns)
{
    char *end; /* "99.9percentile" or "50ms", case-insensitive */
    const double number = base_strtod(text, &end);
    const struct base_slice unit = base_slice_str(end);
    if (end == text || !(number >= 0))
        return UINT64_MAX;
    if (base_slice_equal_nocase(unit, BASE_SLICE_LIT("ms")))
        return number < 1e9 ? repli_stretch_for_load(repl, (uint64_t)(number * 1e6), timeout_ns / 2)
                            : UINT64_MAX;
    if (!base_slice_equal_nocase(unit, BASE_SLICE_LIT("p")) &&
        !base_slice_equal_nocase(unit, BASE_SLICE_LIT("percentile")))
        return UINT64_MAX;
    uint64_t ns = number < 100 ? repli_snitch_percentile_ns(repl, number / 100) : UINT64_MAX;
    return ns ? ns : repli_slow_threshold_ns(repl, timeout_ns); /* no latency samples yet */
}

uint64_t repli_get_speculation_delay_ns(const struct repl *repl, struct base_slice option,
                                        uint64_t timeout_ns)
{
    char text[64];

    if (option.len == 0)
        option = BASE_SLICE_LIT("99p");
    if (option.len >= sizeof text)
        return UINT64_MAX;
    memcpy(text, option.data, option.len);
    text[option.len] = 0;

    if (base_slice_equal_nocase(option, BASE_SLICE_LIT("ALWAYS")))
        return 0;

    /* MIN(a,b) and MAX(a,b) combine two delays. */
    bool is_min =
        option.len > 4 && base_slice_equal_nocase(base_slice(text, 4), BASE_SLICE_LIT("MIN("));
    bool is_max =
        option.len > 4 && base_slice_equal_nocase(base_slice(text, 4), BASE_SLICE_LIT("MAX("));
    char *comma = strchr(text, ','), *close = strchr(text, ')');
    if (!(is_min || is_max) || !comma || !close || close < comma)
        return parse_delay(repl, text, timeout_ns); /* NONE, NEVER and unknown values mean never */

    *comma = *close = 0;
    uint64_t a = parse_delay(repl, text + 4, timeout_ns),
             b = parse_delay(repl, comma + 1, timeout_ns);
    return is_min ? (a < b ? a : b) : (a > b ? a : b);
}
