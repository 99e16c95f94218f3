/* Parser of the `compaction` table option (model/schema/compaction.h). The table `options` lists
 * every option with its strategies, its syntax and its range. */
#include "model/schema/compaction.h"

#include <math.h>

#include "model/schema/table.h"
#include "model/type/kind.h"

#define MIB (INT64_C(1) << 20)
#define NUMBER_MAX 0x1p62 /* larger numbers are read as this one */

static const char *const strategy_names[MODEL_STRATEGY_COUNT] = {
    [MODEL_STRATEGY_SIZE_TIERED] = "SizeTieredCompactionStrategy",
    [MODEL_STRATEGY_LEVELED] = "LeveledCompactionStrategy",
    [MODEL_STRATEGY_TIME_WINDOW] = "TimeWindowCompactionStrategy",
    [MODEL_STRATEGY_UNIFIED] = "UnifiedCompactionStrategy",
};

/* Sets of strategies. */
enum {
    LEVELED = 1 << MODEL_STRATEGY_LEVELED,
    TIME_WINDOW = 1 << MODEL_STRATEGY_TIME_WINDOW,
    UNIFIED = 1 << MODEL_STRATEGY_UNIFIED,
    TIERED = 1 << MODEL_STRATEGY_SIZE_TIERED | LEVELED | TIME_WINDOW,
    ALL = TIERED | UNIFIED,
};

/* The syntax of a value, with the type of its member in struct model_compaction. */
enum syntax {
    BOOLEAN,      /* bool: true or false */
    FLAG,         /* bool: any text other than true means false */
    INTEGER,      /* int64_t */
    MEBIBYTES,    /* int64_t: an integer, stored in bytes */
    SIZE,         /* int64_t: a number with a unit, such as 1GB or 1.5 GiB */
    REAL,         /* double */
    FRACTION,     /* double: a number or a percentage */
    WORD,         /* int64_t: one of `words` */
    WORD_NO_CASE, /* int64_t: one of `words`, in any case */
    SCALING,      /* struct model_scaling */
};

struct word {
    const char *text;
    int64_t value;
};
struct option {
    const char *name;
    unsigned strategies;
    enum syntax syntax;
    size_t offset;
    double min, max;
    struct word words[5]; /* ends with a NULL text */
};

#define AT(member) .offset = offsetof(struct model_compaction, member)
static const struct option options[] = {
    {"enabled", ALL, BOOLEAN, AT(enabled)},
    {"log_all", ALL, BOOLEAN, AT(log_all)},
    {"tombstone_threshold", ALL, REAL, AT(tombstone_threshold), 0, INFINITY},
    {"tombstone_compaction_interval", ALL, INTEGER, AT(tombstone_compaction_interval_s), 0, 0x1p63},
    {"unchecked_tombstone_compaction", ALL, BOOLEAN, AT(unchecked_tombstone_compaction)},
    {"only_purge_repaired_tombstones", ALL, FLAG, AT(only_purge_repaired_tombstones)},
    {"provide_overlapping_tombstones", ALL, WORD_NO_CASE, AT(provide_overlapping_tombstones),
     .words = {{"NONE", MODEL_OVERLAPPING_NONE},
               {"ROW", MODEL_OVERLAPPING_ROW},
               {"CELL", MODEL_OVERLAPPING_CELL}}},
    {"expired_sstable_check_frequency_seconds", TIME_WINDOW, INTEGER,
     AT(expired_sstable_check_frequency_s), 0, 0x1p63},
    {"expired_sstable_check_frequency_seconds", UNIFIED, INTEGER,
     AT(expired_sstable_check_frequency_s), 1, 0x1p63},
    {"unsafe_aggressive_sstable_expiration", TIME_WINDOW | UNIFIED, BOOLEAN,
     AT(unsafe_aggressive_sstable_expiration)},
    {"min_threshold", TIERED, INTEGER, AT(min_threshold), INT32_MIN, INT32_MAX},
    {"max_threshold", TIERED, INTEGER, AT(max_threshold), INT32_MIN, INT32_MAX},
    {"bucket_low", TIERED, REAL, AT(bucket_low), -INFINITY, INFINITY},
    {"bucket_high", TIERED, REAL, AT(bucket_high), -INFINITY, INFINITY},
    {"min_sstable_size", TIERED, INTEGER, AT(min_sstable_size), 0, 0x1p63},
    {"sstable_size_in_mb", LEVELED, MEBIBYTES, AT(sstable_size), 1, INT32_MAX},
    {"fanout_size", LEVELED, INTEGER, AT(fanout_size), 1, INT32_MAX},
    {"single_sstable_uplevel", LEVELED, FLAG, AT(single_sstable_uplevel)},
    {"compaction_window_unit", TIME_WINDOW, WORD, AT(window_unit_s),
     .words = {{"MINUTES", 60}, {"HOURS", 3600}, {"DAYS", 86400}}},
    {"compaction_window_size", TIME_WINDOW, INTEGER, AT(window_size), 1, INT32_MAX},
    {"timestamp_resolution", TIME_WINDOW, WORD, AT(timestamps_per_s),
     .words = {{"MICROSECONDS", 1000000},
               {"MILLISECONDS", 1000},
               {"SECONDS", 1},
               {"NANOSECONDS", 1000000000}}},
    {"scaling_parameters", UNIFIED, SCALING, AT(scaling)},
    {"target_sstable_size", UNIFIED, SIZE, AT(target_sstable_size), MIB, INFINITY},
    {"min_sstable_size", UNIFIED, SIZE, AT(min_sstable_size), 0, INFINITY},
    {"flush_size_override", UNIFIED, SIZE, AT(flush_size_override), MIB, INFINITY},
    {"base_shard_count", UNIFIED, INTEGER, AT(base_shard_count), 1, INT32_MAX},
    {"max_sstables_to_compact", UNIFIED, INTEGER, AT(max_sstables_to_compact), INT32_MIN,
     INT32_MAX},
    {"sstable_growth", UNIFIED, FRACTION, AT(sstable_growth), 0, 1},
    {"overlap_inclusion_method", UNIFIED, WORD_NO_CASE, AT(overlap_inclusion_method),
     .words = {{"NONE", MODEL_INCLUSION_NONE},
               {"SINGLE", MODEL_INCLUSION_SINGLE},
               {"TRANSITIVE", MODEL_INCLUSION_TRANSITIVE}}},
};

struct model_compaction model_compaction_get_defaults(enum model_strategy strategy)
{
    return (struct model_compaction){
        .strategy = strategy,
        .enabled = true,
        .tombstone_threshold = 0.2,
        .tombstone_compaction_interval_s = 86400,
        .expired_sstable_check_frequency_s = 600,
        .min_threshold = 4,
        .max_threshold = 32,
        .bucket_low = 0.5,
        .bucket_high = 1.5,
        /* Cassandra's size-tiered default is 50 MiB. A flush here can be as small as 4 MiB, so that
         * value would rewrite the same rows with every third flush. */
        .min_sstable_size = (strategy == MODEL_STRATEGY_UNIFIED ? 100 : 8) * MIB,
        .sstable_size = 160 * MIB,
        .fanout_size = 10,
        .window_unit_s = 86400,
        .window_size = 1,
        .timestamps_per_s = 1000000,
        .scaling = {{2}, 1},
        .target_sstable_size = 1024 * MIB,
        .base_shard_count = 4,
        .sstable_growth = 0.333,
        .overlap_inclusion_method = MODEL_INCLUSION_TRANSITIVE,
    };
}

/* Numbers. */

static struct base_slice trim_spaces(struct base_slice text)
{
    while (text.len && text.data[0] == ' ')
        text = base_slice(text.data + 1, text.len - 1);
    while (text.len && text.data[text.len - 1] == ' ')
        text.len--;
    return text;
}

/* Removes the last character of *text if it is `suffix`, and returns whether it was. */
static bool take_suffix(struct base_slice *text, char suffix)
{
    bool found = text->len && text->data[text->len - 1] == (uint8_t)suffix;
    text->len -= found;
    return found;
}

static bool parse_integer(struct base_slice text, double *out)
{
    for (size_t i = text.len && (text.data[0] == '-' || text.data[0] == '+'); i < text.len; i++)
        if (text.data[i] < '0' || text.data[i] > '9')
            return false;
    return modeli_double_parse(text, out);
}

/* Parses a number, an optional decimal (M) or binary (Mi) prefix, and the letter B. */
static bool parse_size(struct base_slice text, double *out)
{
    if (!take_suffix(&text, 'B'))
        return false;
    double step = take_suffix(&text, 'i') ? 1024 : 1000, unit = 1;
    for (int i = 0; i < 6 && unit == 1; i++)
        if (take_suffix(&text, "KMGTPE"[i]))
            unit = pow(step, i + 1);
    if ((step == 1024 && unit == 1) || !modeli_double_parse(trim_spaces(text), out))
        return false;
    *out *= unit;
    return true;
}

static bool parse_fraction(struct base_slice text, double *out)
{
    text = trim_spaces(text);
    bool is_percentage = take_suffix(&text, '%');
    if (!modeli_double_parse(trim_spaces(text), out))
        return false;
    *out /= is_percentage ? 100 : 1;
    return true;
}

/* The set_* functions parse `text` into the option's member. On failure they return CONFIG and
 * leave the member unchanged. */

static int set_number(const struct option *option, struct base_slice text, void *member,
                      struct base_err *err)
{
    double value;

    if (option->syntax == SIZE && !parse_size(text, &value))
        return base_err_set(err, BASE_E_CONFIG,
                            "%.*s is not a valid size for %s: expected a value such as 100MiB",
                            BASE_SLICE_ARG(text), option->name);
    if (option->syntax != SIZE &&
        !(option->syntax == REAL       ? modeli_double_parse(trim_spaces(text), &value)
          : option->syntax == FRACTION ? parse_fraction(text, &value)
                                       : parse_integer(text, &value)))
        return base_err_set(err, BASE_E_CONFIG,
                            "Unable to parse value %.*s of compaction option %s: not a number",
                            BASE_SLICE_ARG(text), option->name);

    if (!(value >= option->min && value <= option->max))
        return base_err_set(err, BASE_E_CONFIG, "compaction option %s is out of range (got %.*s)",
                            option->name, BASE_SLICE_ARG(text));

    if (option->syntax == REAL || option->syntax == FRACTION)
        *(double *)member = value;
    else
        *(int64_t *)member =
            (int64_t)fmin(value, NUMBER_MAX) * (option->syntax == MEBIBYTES ? MIB : 1);
    return BASE_OK;
}

static int set_boolean(const struct option *option, struct base_slice text, bool is_stored,
                       bool *member, struct base_err *err)
{
    static const char *const words[] = {"false", "true", "no", "yes", "0", "1"};
    for (size_t i = 0; i < (is_stored && option->syntax == BOOLEAN ? BASE_COUNT(words) : 2); i++) {
        if (base_slice_equal_nocase(text, base_slice_str(words[i]))) {
            *member = i % 2;
            return BASE_OK;
        }
    }
    return option->syntax == FLAG
               ? BASE_OK
               : base_err_set(err, BASE_E_CONFIG,
                              "compaction option %s must be either 'true' or 'false' (got %.*s)",
                              option->name, BASE_SLICE_ARG(text));
}

static int set_word(const struct option *option, struct base_slice text, bool is_stored,
                    int64_t *member, struct base_err *err)
{
    char expected[80] = "";
    for (const struct word *word = option->words; word->text; word++) {
        if (is_stored || option->syntax == WORD_NO_CASE
                ? base_slice_equal_nocase(text, base_slice_str(word->text))
                : base_slice_equal(text, base_slice_str(word->text))) {
            *member = word->value;
            return BASE_OK;
        }
        strcat(strcat(expected, " "), word->text);
    }
    return base_err_set(err, BASE_E_CONFIG, "%.*s is not valid for %s: expected one of%s",
                        BASE_SLICE_ARG(text), option->name, expected);
}

/* Parses one level's scaling parameter, such as T4, L10, N or -2. */
static bool parse_scaling_parameter(struct base_slice text, int32_t *out)
{
    double value = 0;
    bool has_fanout = text.len > 1 && (text.data[0] == 'T' || text.data[0] == 'L');
    if (has_fanout &&
        (text.data[1] == '+' || !parse_integer(base_slice(text.data + 1, text.len - 1), &value) ||
         value < 2))
        return false;
    if (!has_fanout && !base_slice_equal(text, BASE_SLICE_LIT("N")) && !parse_integer(text, &value))
        return false;
    if (value < INT32_MIN || value > INT32_MAX)
        return false;
    *out = (int32_t)(!has_fanout ? value : text.data[0] == 'T' ? value - 2 : 2 - value);
    return true;
}

static int set_scaling(struct base_slice text, struct model_scaling *member, struct base_err *err)
{
    struct model_scaling scaling = {0};
    (void)take_suffix(&text, ',');

    for (size_t start = 0, end = 0; end <= text.len; end++) {
        if (end < text.len && text.data[end] != ',')
            continue;
        struct base_slice parameter = trim_spaces(base_slice(text.data + start, end - start));
        int32_t value;
        if (!parse_scaling_parameter(parameter, &value))
            return base_err_set(
                err, BASE_E_CONFIG,
                "Scaling parameter %.*s must be N, L<n> or T<n> with n >= 2, or an integer",
                BASE_SLICE_ARG(parameter));

        if (scaling.count < MODEL_SCALING_LEVELS_MAX)
            scaling.values[scaling.count++] = value;
        start = end + 1;
    }

    *member = scaling;
    return BASE_OK;
}

/* The map. */

/* Sets the member of `out` that the entry names. */
static int set_option(const struct model_option *entry, bool is_stored,
                      struct model_compaction *out, struct base_err *err)
{
    struct base_slice text = entry->value.data ? entry->value : BASE_SLICE_LIT("");
    if (base_slice_equal(entry->key, BASE_SLICE_LIT("class")))
        return BASE_OK;

    for (const struct option *option = options; option < options + BASE_COUNT(options); option++) {
        if (!(option->strategies & 1u << out->strategy) ||
            !base_slice_equal(entry->key, base_slice_str(option->name)))
            continue;

        void *member = (char *)out + option->offset;
        if (option->syntax == BOOLEAN || option->syntax == FLAG)
            return set_boolean(option, text, is_stored, member, err);
        if (option->syntax == WORD || option->syntax == WORD_NO_CASE)
            return set_word(option, text, is_stored, member, err);
        return option->syntax == SCALING ? set_scaling(text, member, err)
                                         : set_number(option, text, member, err);
    }

    return base_err_set(err, BASE_E_CONFIG, "Properties specified [%.*s] are not understood by %s",
                        BASE_SLICE_ARG(entry->key), strategy_names[out->strategy]);
}

/* Sets *out to the defaults of the map's class. If there is no such class, sets it to those of
 * size-tiered compaction and returns false. */
static bool set_defaults(const struct model_options *map, struct model_compaction *out)
{
    unsigned strategy = 0;
    while (strategy < MODEL_STRATEGY_COUNT &&
           !base_slice_equal(model_options_get(map, "class"),
                             base_slice_str(strategy_names[strategy])))
        strategy++;
    bool found = strategy < MODEL_STRATEGY_COUNT;
    *out = model_compaction_get_defaults(found ? strategy : MODEL_STRATEGY_SIZE_TIERED);
    return found;
}

/* Checks the conditions that involve two options. */
static int check_consistency(const struct model_options *map, const struct model_compaction *c,
                             struct base_err *err)
{
    if (c->bucket_high <= c->bucket_low)
        return base_err_set(err, BASE_E_CONFIG,
                            "compaction option bucket_high must be greater than bucket_low");

    if (c->min_threshold < 2)
        return base_err_set(err, BASE_E_CONFIG,
                            "Min compaction threshold cannot be less than 2 (got %lld)",
                            (long long)c->min_threshold);
    if (c->min_threshold > c->max_threshold)
        return base_err_set(err, BASE_E_CONFIG,
                            "Min compaction threshold (got %lld) cannot be greater than max "
                            "compaction threshold (got %lld)",
                            (long long)c->min_threshold, (long long)c->max_threshold);

    double size_limit = ceil((double)c->target_sstable_size * sqrt(0.5));
    if (c->strategy == MODEL_STRATEGY_UNIFIED && model_options_get(map, "min_sstable_size").data &&
        (double)c->min_sstable_size >= size_limit)
        return base_err_set(err, BASE_E_CONFIG,
                            "compaction option min_sstable_size must be less than %.0f bytes, "
                            "the smallest size that target_sstable_size aims for",
                            size_limit);
    return BASE_OK;
}

int model_compaction_parse(const struct model_options *map, struct model_compaction *out,
                           struct base_err *err)
{
    struct base_slice class = model_options_get(map, "class");
    if (!class.data)
        return base_err_set(err, BASE_E_CONFIG,
                            "Missing sub-option 'class' for the 'compaction' option.");
    if (!set_defaults(map, out))
        return base_err_set(err, BASE_E_CONFIG,
                            "Unable to find compaction strategy class '%.*s': the supported "
                            "classes are %s, %s, %s and %s",
                            BASE_SLICE_ARG(class), strategy_names[0], strategy_names[1],
                            strategy_names[2], strategy_names[3]);
    for (size_t i = 0; i < map->count; i++)
        BASE_TRY(set_option(&map->items[i], false, out, err));
    return check_consistency(map, out, err);
}

struct model_compaction model_compaction_parse_stored(const struct model_options *map)
{
    struct model_compaction compaction;
    (void)set_defaults(map, &compaction);
    for (size_t i = 0; i < map->count; i++)
        (void)!set_option(&map->items[i], true, &compaction, NULL);
    if (compaction.min_threshold < 2)
        compaction.min_threshold = 2;
    if (compaction.max_threshold < compaction.min_threshold)
        compaction.max_threshold = compaction.min_threshold;
    return compaction;
}
