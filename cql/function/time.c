/* Time functions: now, the current_* family, conversions between timestamp, date and timeuuid, and
 * floor.
 *
 * 1. The statement's time is eval->now_us. now() instead reads the node's strictly increasing
 *    clock, so that its timeuuids ascend.
 * 2. Days are in UTC. A timeuuid counts 100 ns intervals since 1582-10-15. */
#include "cql/function/function.h"

#include "model/type/arith.h"

#define DAY_MS 86400000LL
#define DAY_NS 86400000000000LL

/* Time encodings. */

static int64_t floor_div(int64_t a, int64_t b)
{
    int64_t q = a / b;
    return q - (a % b < 0);
}

int64_t cqli_time_to_ms(const struct model_type *type, struct base_slice value)
{
    switch (type->kind) {
    case MODEL_TYPE_DATE:
        return ((int64_t)base_get_be32(value.data) - 0x80000000LL) * DAY_MS;
    case MODEL_TYPE_TIMEUUID:
        return floor_div((int64_t)base_uuid_get_time(value.data) - BASE_UUID_UNIX_EPOCH, 10000);
    default:
        return (int64_t)base_get_be64(value.data);
    }
}

bool cqli_time_ms_to_date(int64_t ms, uint8_t out[4])
{
    int64_t day = floor_div(ms, DAY_MS) + 0x80000000LL;
    base_put_be32(out, (uint32_t)day);
    return day >= 0 && day <= UINT32_MAX;
}

/* Serializes `ms` as a value of type `kind`. A date stores the day that contains `ms`. Other types
 * store the number as it is, so for the type time the caller passes nanoseconds. */
static int serialize_time(enum model_type_kind kind, int64_t ms, struct cqli_eval *eval,
                          struct cql_value *out)
{
    uint8_t bytes[8];
    base_put_be64(bytes, (uint64_t)ms);
    if (kind != MODEL_TYPE_DATE)
        return cqli_eval_copy(eval, bytes, 8, out);
    if (!cqli_time_ms_to_date(ms, bytes))
        return base_err_set(eval->err, BASE_E_INVALID,
                            "timestamp %lld is out of range for type date", (long long)ms);
    return cqli_eval_copy(eval, bytes, 4, out);
}

/* Current time. */

static int run_now(const struct cqli_expr *call, const struct cql_value *args,
                   struct cqli_eval *eval, struct cql_value *out)
{
    uint8_t id[16];
    (void)call, (void)args;
    const int64_t now_us =
        cql_date_write(eval->ports, NULL, eval->ports->ops->timestamp(eval->ports));
    base_uuid_set_time(id, (uint64_t)(now_us * 10 + BASE_UUID_UNIX_EPOCH));
    eval->ports->ops->random(eval->ports, id + 8, 8);
    id[8] = (uint8_t)((id[8] & 0x3F) | 0x80);
    id[10] |= 0x01; /* set the multicast bit, which no real MAC address has */
    return cqli_eval_copy(eval, id, 16, out);
}

/* Implements current_timestamp, current_date and current_time. */
static int run_current(const struct cqli_expr *call, const struct cql_value *args,
                       struct cqli_eval *eval, struct cql_value *out)
{
    (void)args;
    int64_t now_us = eval->now_us;
    if (call->type->kind != MODEL_TYPE_TIME)
        return serialize_time(call->type->kind, floor_div(now_us, 1000), eval, out);
    return serialize_time(MODEL_TYPE_TIME,
                          (now_us - floor_div(now_us, DAY_MS * 1000) * DAY_MS * 1000) * 1000, eval,
                          out);
}

/* Conversions. */

int cqli_time_convert(const struct cqli_expr *call, const struct cql_value *args,
                      struct cqli_eval *eval, struct cql_value *out)
{
    return serialize_time(call->type->kind, cqli_time_to_ms(call->items[0]->type, args[0].bytes),
                          eval, out);
}

/* Implements min_timeuuid and max_timeuuid, the least and greatest timeuuid of a millisecond. These
 * are range bounds, not real identifiers. The last 8 bytes compare as signed bytes. */
static int run_bound_uuid(const struct cqli_expr *call, const struct cql_value *args,
                          struct cqli_eval *eval, struct cql_value *out)
{
    uint8_t id[16];
    const bool max = call->function->op;
    int64_t ms = cqli_time_to_ms(call->items[0]->type, args[0].bytes);
    if (ms < -BASE_UUID_UNIX_EPOCH / 10000 ||
        ms > (1LL << 60) / 10000 - BASE_UUID_UNIX_EPOCH / 10000 - 1)
        return base_err_set(eval->err, BASE_E_INVALID,
                            "timestamp %lld is out of range for type timeuuid", (long long)ms);
    base_uuid_set_time(id, (uint64_t)(ms * 10000 + BASE_UUID_UNIX_EPOCH + (max ? 9999 : 0)));
    memset(id + 8, max ? 0x7F : 0x80, 8);
    return cqli_eval_copy(eval, id, 16, out);
}

/* Floor. */

/* Sets *out to the greatest start + n * duration that is not after `ms`. Returns false if that is
 * out of range. */
static bool floor_by(int64_t ms, const struct model_duration *duration, int64_t start, int64_t *out)
{
    int64_t at = 0;
    if (duration->months == 0) {
        __int128 step = (__int128)duration->days * DAY_MS + duration->ns / 1000000;
        *out = step == 0 ? ms : (int64_t)((__int128)ms - ((__int128)ms - start) % step);
        return true;
    }

    /* Months vary in length. Estimate n with the longest possible step, which never overshoots, and
     * advance from there. */
    __int128 longest = (__int128)duration->months * 31 * DAY_MS +
                       (__int128)duration->days * DAY_MS + duration->ns / 1000000;
    int64_t n = (int64_t)(((__int128)ms - start) / longest);
    if (!model_timestamp_add(start, duration, n, out) || *out > ms)
        return false;

    for (;;) {
        /* Skip as many longest steps as fit in the remainder, but at least one. */
        int64_t more = (int64_t)(((__int128)ms - *out) / longest);
        n += more ? more : 1;
        if (!model_timestamp_add(start, duration, n, &at) || at > ms)
            return true;
        *out = at;
    }
}

/* Decodes `arg` into `duration`, and checks that it is not negative and not too precise for `type`,
 * the type being rounded. */
static int decode_floor_step(const struct model_type *type, struct model_duration *duration,
                             const struct cql_value *arg, struct cqli_eval *eval)
{
    struct base_buf text;
    const bool date = type->kind == MODEL_TYPE_DATE;

    if (!model_duration_decode(arg->bytes, duration))
        return base_err_set(eval->err, BASE_E_CORRUPT, "malformed duration");
    if (duration->months < 0 || duration->days < 0 || duration->ns < 0)
        return base_err_set(eval->err, BASE_E_INVALID,
                            "Negative durations are not supported by the floor function");

    if (date ? !duration->ns : type->kind == MODEL_TYPE_TIME || duration->ns % 1000000 == 0)
        return BASE_OK;
    base_buf_init_in_arena(&text, eval->arena, 256);
    BASE_TRY(
        model_value_to_text(model_type_scalar(MODEL_TYPE_DURATION), arg->bytes, &text, eval->err));
    return base_err_set(eval->err, BASE_E_INVALID,
                        "The floor %scannot be computed for the %.*s duration as precision is "
                        "below 1 %s",
                        date ? "on date values " : "", (int)text.len, (const char *)text.data,
                        date ? "day" : "millisecond");
}

static int run_floor(const struct cqli_expr *call, const struct cql_value *args,
                     struct cqli_eval *eval, struct cql_value *out)
{
    const struct model_type *type = call->items[0]->type;
    struct model_duration duration;
    int64_t ms = cqli_time_to_ms(type, args[0].bytes),
            start = call->item_count > 2 ? cqli_time_to_ms(call->items[2]->type, args[2].bytes) : 0;
    BASE_TRY(decode_floor_step(type, &duration, &args[1], eval));
    if (start > ms)
        return base_err_set(eval->err, BASE_E_INVALID,
                            "The floor function starting time is greater than the provided time");
    if (!floor_by(ms, &duration, start, &ms))
        return base_err_set(eval->err, BASE_E_INVALID, "the result of floor() is out of range");
    return serialize_time(call->type->kind, ms, eval, out);
}

static int run_floor_time(const struct cqli_expr *call, const struct cql_value *args,
                          struct cqli_eval *eval, struct cql_value *out)
{
    struct model_duration duration;
    int64_t ns = (int64_t)base_get_be64(args[0].bytes.data);
    BASE_TRY(decode_floor_step(call->items[0]->type, &duration, &args[1], eval));
    if (duration.months || duration.days || duration.ns > DAY_NS)
        return base_err_set(
            eval->err, BASE_E_INVALID,
            "For time values, the floor can only be computed for durations smaller that a day");
    return serialize_time(MODEL_TYPE_TIME, duration.ns ? ns - ns % duration.ns : ns, eval, out);
}

/* Function table. */

#define OLD CQLI_FN_LEGACY_NAME
#define TS MODEL_TYPE_TIMESTAMP
#define DATE MODEL_TYPE_DATE
#define UUID MODEL_TYPE_TIMEUUID
#define DUR MODEL_TYPE_DURATION
static const struct cqli_function functions[] = {
    /** `now()`, `current_timeuuid()`: Returns a new timeuuid. The values increase on each node. */
    {"now", CQLI_FN_IMPURE, run_now, UUID, 0, {0}, 0},
    {"current_timeuuid", CQLI_FN_IMPURE | OLD, run_now, UUID, 0, {0}, 0},
    /** `current_timestamp()`, `current_date()`, `current_time()`: Returns the statement's time. */
    {"current_timestamp", CQLI_FN_IMPURE | OLD, run_current, TS, 0, {0}, 0},
    {"current_date", CQLI_FN_IMPURE | OLD, run_current, DATE, 0, {0}, 0},
    {"current_time", CQLI_FN_IMPURE | OLD, run_current, MODEL_TYPE_TIME, 0, {0}, 0},
    /** `min_timeuuid(timestamp)`, `max_timeuuid(timestamp)`: Returns the least or greatest timeuuid
     * of a millisecond. */
    {"min_timeuuid", OLD, run_bound_uuid, UUID, 1, {TS}, 0},
    {"max_timeuuid", OLD, run_bound_uuid, UUID, 1, {TS}, 1},
    /** `to_date(t)`, `to_timestamp(t)`, `to_unix_timestamp(t)`: Converts a timeuuid, timestamp or
     * date to a date, a timestamp or milliseconds since 1970. */
    {"to_date", OLD, cqli_time_convert, DATE, 1, {UUID}, 0},
    {"to_date", OLD, cqli_time_convert, DATE, 1, {TS}, 0},
    {"to_timestamp", OLD, cqli_time_convert, TS, 1, {UUID}, 0},
    {"to_timestamp", OLD, cqli_time_convert, TS, 1, {DATE}, 0},
    {"to_unix_timestamp", OLD, cqli_time_convert, MODEL_TYPE_BIGINT, 1, {UUID}, 0},
    {"to_unix_timestamp", OLD, cqli_time_convert, MODEL_TYPE_BIGINT, 1, {TS}, 0},
    {"to_unix_timestamp", OLD, cqli_time_convert, MODEL_TYPE_BIGINT, 1, {DATE}, 0},
    /** `floor(t, duration [, start])`: Rounds a timeuuid, timestamp, date or time down to a
     * multiple of the duration. It counts from `start` (by default 1970), which must not be after
     * t. A time of day takes no `start`. */
    {"floor", 0, run_floor, TS, 2, {UUID, DUR}, 0},
    {"floor", 0, run_floor, TS, 3, {UUID, DUR, TS}, 0},
    {"floor", 0, run_floor, TS, 2, {TS, DUR}, 0},
    {"floor", 0, run_floor, TS, 3, {TS, DUR, TS}, 0},
    {"floor", 0, run_floor, DATE, 2, {DATE, DUR}, 0},
    {"floor", 0, run_floor, DATE, 3, {DATE, DUR, DATE}, 0},
    {"floor", 0, run_floor_time, MODEL_TYPE_TIME, 2, {MODEL_TYPE_TIME, DUR}, 0},
};
const struct cqli_signatures cqli_functions_time = {functions, BASE_COUNT(functions)};
