/* The parser of commit numbers and times (point.h). */
#include "features/pages/point.h"

#include <stdlib.h>
#include <time.h>

#define DAY_S 86400

/* Consumes a part of *text that matches the format of strptime(), or else changes nothing. */
static bool accept_part(const char **text, const char *format, struct tm *fields)
{
    struct tm parsed = *fields;
    const char *rest = strptime(*text, format, &parsed);
    if (rest) {
        *text = rest;
        *fields = parsed;
    }
    return rest != NULL;
}

/* Returns the local zone's offset from UTC at an instant, in seconds. */
static long get_offset(time_t instant)
{
    struct tm fields;
    tzset();
    return localtime_r(&instant, &fields) ? fields.tm_gmtoff : 0;
}

/* Converts a local time to UTC, unless a change of the zone's offset skips or repeats it. */
static int convert_local_time(time_t *seconds, struct base_err *err)
{
    const long before = get_offset(*seconds - DAY_S), after = get_offset(*seconds + DAY_S);
    const bool is_before = get_offset(*seconds - before) == before;
    if (before != after && is_before == (get_offset(*seconds - after) == after))
        return base_err_set(err, BASE_E_INVALID,
                            "that time %s in the local zone; add an offset, such as +01:00",
                            is_before ? "occurs twice" : "does not exist");

    *seconds -= is_before ? before : after;
    return BASE_OK;
}

static int parse_time(const char *text, uint64_t *time_us, struct base_err *err)
{
    struct tm fields = {0};
    uint64_t fraction_us = 0;
    const bool has_date = accept_part(&text, "%F", &fields);
    const bool has_time = accept_part(&text, "T%R", &fields) || accept_part(&text, "%R", &fields);
    if (has_time && accept_part(&text, ":%S", &fields) && accept_part(&text, ".", &fields))
        for (uint64_t unit = 100000; *text >= '0' && *text <= '9'; unit /= 10)
            fraction_us += unit * (uint64_t)(*text++ - '0');
    const bool has_zone = accept_part(&text, " UTC", &fields) || accept_part(&text, " %z", &fields);

    /* timegm() turns 30 February into March. */
    const time_t now = time(NULL), offset = has_zone ? fields.tm_gmtoff : get_offset(now);
    const int day = fields.tm_mday;
    time_t seconds = timegm(&fields);
    if (!has_date)
        seconds = (now + offset) / DAY_S * DAY_S + (seconds % DAY_S + DAY_S) % DAY_S;
    if (*text || (has_date ? fields.tm_mday != day : !has_time))
        return base_err_set(err, BASE_E_INVALID,
                            "a time must look like 14:02, 14:02:30 or 2026-03-01 14:02:30 +01:00");

    if (has_zone)
        seconds -= offset;
    else
        BASE_TRY(convert_local_time(&seconds, err));
    *time_us = seconds > 0 ? (uint64_t)seconds * 1000000 + fraction_us : 0;
    return BASE_OK;
}

int pages_parse_point(const char *commit, const char *at, struct pages_point *out,
                      struct base_err *err)
{
    *out = (struct pages_point){.sequence = commit ? strtoull(commit, NULL, 10) : 0};
    if (!commit == !at)
        return base_err_set(err, BASE_E_INVALID, "specify either a commit or a time");
    if (at)
        return parse_time(at, &out->time_us, err);
    if (!out->sequence || commit[strspn(commit, "0123456789")])
        return base_err_set(err, BASE_E_INVALID, "a commit must be a positive number");
    return BASE_OK;
}
