/* Per-logger levels and message formatting.
 *
 * `explicit_levels` holds the explicitly set levels, and `levels` the effective ones. A logger
 * without a level inherits its parent's (BASE_LOGGERS). Threads that set levels concurrently
 * each recompute `levels`, and repeat that until they see no further change. */
#include "base/log.h"

#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>

#include "base/c_locale.h"

enum { OFF = -1, INHERITED = -2 };

static const char *const logger_names[] = {"ROOT",
#define X(logger_id, parent) #logger_id,
                                           BASE_LOGGERS(X)
#undef X
};
static const enum base_logger parents[] = {BASE_LOG_OF_root,
#define X(logger_id, parent) BASE_LOG_OF_##parent,
                                           BASE_LOGGERS(X)
#undef X
};
static const struct {
    const char *name;
    signed char level;
} levels[] = {{"OFF", OFF},
              {"ERROR", BASE_LOG_ERROR},
              {"WARN", BASE_LOG_WARN},
              {"INFO", BASE_LOG_INFO},
              {"DEBUG", BASE_LOG_DEBUG},
              {"TRACE", BASE_LOG_TRACE},
              {"ALL", BASE_LOG_TRACE}};

/* Writes the logger's displayed name, such as "lsm.compaction". */
static void format_logger_name(size_t logger_id, char name[32])
{
    snprintf(name, 32, "%s", logger_names[logger_id]);
    for (char *at = name; (at = strchr(at, '_')) != NULL;)
        *at = '.';
}

/* Sets one logger's explicit level and recomputes the effective levels of all loggers. */
static void set_level(struct base_log *log, size_t logger_id, signed char level)
{
    atomic_store(&log->explicit_levels[logger_id], level);
    unsigned seen = atomic_fetch_add(&log->changes, 1) + 1;
    for (;;) {
        for (size_t i = 0; i < BASE_LOGGER_COUNT; i++) {
            size_t from = i;
            while (from && atomic_load(&log->explicit_levels[from]) == INHERITED)
                from = parents[from];
            atomic_store(&log->levels[i], atomic_load(&log->explicit_levels[from]));
        }
        unsigned now = atomic_load(&log->changes);
        if (now == seen)
            return;
        seen = now;
    }
}

void base_log_init(struct base_log *log, enum base_log_level level,
                   void (*write)(struct base_log *log, enum base_log_level level, const char *text))
{
    log->write = write;
    atomic_init(&log->changes, 0);
    for (size_t i = 0; i < BASE_LOGGER_COUNT; i++) {
        atomic_init(&log->explicit_levels[i], INHERITED);
        atomic_init(&log->levels[i], OFF);
    }
    set_level(log, 0, (signed char)level);
}

void base_log_reset(struct base_log *log)
{
    for (size_t i = BASE_LOGGER_COUNT; i-- > 0;)
        set_level(log, i, i ? INHERITED : BASE_LOG_INFO);
}

/* Returns whether `name` is `full_name`, or what follows its first dot: both "lsm.compaction" and
 * "compaction" match "lsm.compaction". */
static bool matches_name(struct base_slice name, const char *full_name)
{
    const char *dot = strchr(full_name, '.');
    return base_slice_equal_nocase(name, base_slice_str(full_name)) ||
           (dot && base_slice_equal_nocase(name, base_slice_str(dot + 1)));
}

/* Looks up a logger by its name. Fails with NOTFOUND, listing the valid names. */
static int find_logger(struct base_slice name, size_t *logger_id, struct base_err *err)
{
    char valid_names[512] = "", known[32];
    for (size_t i = 0; i < BASE_LOGGER_COUNT; i++) {
        format_logger_name(i, known);
        if (matches_name(name, known)) {
            *logger_id = i;
            return BASE_OK;
        }
        size_t at = strlen(valid_names);
        snprintf(valid_names + at, sizeof valid_names - at, "%s%s", i ? ", " : "", known);
    }

    return base_err_set(err, BASE_E_NOTFOUND, "unknown log module \"%.*s\"; expected one of: %s",
                        BASE_SLICE_ARG(name), valid_names);
}

int base_log_set(struct base_log *log, struct base_slice logger_id, struct base_slice level,
                 struct base_err *err)
{
    size_t at;
    BASE_TRY(find_logger(logger_id, &at, err));
    if (level.len == 0) {
        set_level(log, at, at ? INHERITED : BASE_LOG_INFO);
        return BASE_OK;
    }
    for (size_t i = 0; i < BASE_COUNT(levels); i++)
        if (base_slice_equal_nocase(level, base_slice_str(levels[i].name))) {
            set_level(log, at, levels[i].level);
            return BASE_OK;
        }
    return base_err_set(
        err, BASE_E_INVALID,
        "invalid log level \"%.*s\"; expected one of: ALL, TRACE, DEBUG, INFO, WARN, ERROR, OFF",
        BASE_SLICE_ARG(level));
}

int base_log_set_all(struct base_log *log, const char *text, struct base_err *err)
{
    while (*text) {
        size_t len = strcspn(text, ","), name = strcspn(text, "=,");
        if (name == len)
            return base_err_set(err, BASE_E_INVALID,
                                "invalid log level setting \"%.*s\"; expected module=LEVEL",
                                (int)len, text);
        BASE_TRY(base_log_set(log, base_slice(text, name),
                              base_slice(text + name + 1, len - name - 1), err));
        text += len + (text[len] == ',');
    }
    return BASE_OK;
}

const char *base_log_explicit_level(const struct base_log *log, size_t logger_id, char name[32])
{
    signed char explicit_levels =
        atomic_load(&((struct base_log *)(uintptr_t)log)->explicit_levels[logger_id]);
    format_logger_name(logger_id, name);
    for (size_t i = 0; i < BASE_COUNT(levels); i++)
        if (levels[i].level == explicit_levels)
            return levels[i].name;
    return NULL;
}

void base_log_write(struct base_log *log, enum base_logger logger_id, enum base_log_level level,
                    const char *fmt, ...)
{
    char text[1001], name[32];
    size_t len = 0;
    va_list ap;
    if (level >= BASE_LOG_DEBUG) {
        format_logger_name(logger_id, name);
        len = (size_t)snprintf(text, sizeof text, "%s: ", name);
    }
    va_start(ap, fmt);
    base_vformat(text + len, sizeof text - len, fmt, ap);
    va_end(ap);
    log->write(log, level, text);
}
