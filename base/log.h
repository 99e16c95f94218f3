/* Logging. Each event is one line, sent to a sink that the application installs. By default nothing
 * is logged, so the library is silent when embedded in a host process. Thread-safe.
 *
 * Each logger has its own level, which may change at any time. Loggers correspond to source
 * directories. The makefile assigns one to each file (BASE_LOG_MODULE), so calls do not name it. A
 * disabled message costs a load and a branch, and its arguments are not evaluated. */
#ifndef BASE_LOG_H
#define BASE_LOG_H

#include <math.h>

#include "base/bytes.h"

/* ERROR is for problems that an operator must fix, WARN for those to investigate, and INFO for
 * events of interest. DEBUG is for unusual or rare events, and TRACE for each decision in a
 * request, round or job. */
enum base_log_level {
    BASE_LOG_ERROR,
    BASE_LOG_WARN,
    BASE_LOG_INFO,
    BASE_LOG_DEBUG,
    BASE_LOG_TRACE
};

/* The directories that log, each with the parent logger whose level it inherits. To add a logger,
 * list its path here with _ in place of /, and without a leading features/.
 *
 * Logger names appear in configuration files, so a name must keep controlling code that moves. A
 * directory that was split off has its former directory as its parent. */
#define BASE_LOGGERS(X)                                                                            \
    X(lsm, root)                                                                                   \
    X(lsm_cdc, lsm)                                                                                \
    X(lsm_compaction, lsm)                                                                         \
    X(lsm_index, lsm)                                                                              \
    X(net, root)                                                                                   \
    X(net_internode, net)                                                                          \
    X(node, root)                                                                                  \
    X(backup, node)                                                                                \
    X(backup_local, backup)                                                                        \
    X(cdc, node)                                                                                   \
    X(node_cluster, node)                                                                          \
    X(node_config, node_core)                                                                      \
    X(node_core, node)                                                                             \
    X(cassandra, node)                                                                             \
    X(node_ipc, node)                                                                              \
    X(node_query, node)                                                                            \
    X(node_system, node)                                                                           \
    X(replication, root)                                                                           \
    X(replication_gossip, replication)                                                             \
    X(replication_metadata, replication)                                                           \
    X(replication_paxos, replication)                                                              \
    X(replication_read, replication)                                                               \
    X(replication_repair, replication)                                                             \
    X(replication_streaming, replication)                                                          \
    X(replication_view, replication_write)                                                         \
    X(replication_write, replication)                                                              \
    X(server, node)                                                                                \
    X(server_native, server)

enum base_logger {
    BASE_LOG_OF_root, /* "ROOT", the default logger */
#define X(logger_id, parent) BASE_LOG_OF_##logger_id,
    BASE_LOGGERS(X)
#undef X
        BASE_LOGGER_COUNT,
    /* The directories of the store share a logger. */
    BASE_LOG_OF_lsm_jobs = BASE_LOG_OF_lsm,
    BASE_LOG_OF_lsm_read = BASE_LOG_OF_lsm,
    BASE_LOG_OF_lsm_transfer = BASE_LOG_OF_lsm,
    BASE_LOG_OF_driver = BASE_LOG_OF_cassandra,
};
#ifndef BASE_LOG_MODULE
#define BASE_LOG_MODULE root
#endif

/* A log sink. Each node or store has its own; there is no process-wide state. */
struct base_log {
    /* Receives one line, truncated to 1,000 bytes. Must be thread-safe. */
    void (*write)(struct base_log *log, enum base_log_level level, const char *text);
    _Atomic signed char levels[BASE_LOGGER_COUNT]; /* effective levels; -1 means off */
    _Atomic signed char
        explicit_levels[BASE_LOGGER_COUNT]; /* explicit levels; the rest are inherited */
    _Atomic unsigned changes;               /* counts level changes, to detect concurrent ones */
};

void base_log_init(struct base_log *log, enum base_log_level level,
                   void (*write)(struct base_log *log, enum base_log_level level,
                                 const char *text));

/* Sets the level of a logger, like nodetool setlogginglevel. `logger_id` is a name such as "ROOT",
 * "lsm" or "lsm.compaction", or just a subdirectory ("compaction"). `level`
 * is ALL, TRACE, DEBUG, INFO, WARN, ERROR or OFF, in any case. An empty level makes the logger
 * inherit from its parent, and resets ROOT to INFO. Fails with NOTFOUND or INVALID, listing the
 * valid names. */
BASE_MUST int base_log_set(struct base_log *log, struct base_slice logger_id,
                           struct base_slice level, struct base_err *err);
/* Applies a comma-separated list of logger=level settings, which may be empty. */
BASE_MUST int base_log_set_all(struct base_log *log, const char *levels, struct base_err *err);
void base_log_reset(struct base_log *log); /* resets all loggers to INFO */
/* Returns the name of the level explicitly set for logger `i`, or NULL if it inherits its level.
 * Writes the logger's name to `name`. `i` must be less than BASE_LOGGER_COUNT. */
const char *base_log_explicit_level(const struct base_log *log, size_t i, char name[32]);

static inline bool base_log_is_on(const struct base_log *log, enum base_logger logger_id,
                                  enum base_log_level level)
{
    return log && (int)level <= __atomic_load_n((const signed char *)&log->levels[logger_id],
                                                __ATOMIC_RELAXED);
}
/* Writes a message without checking the level. DEBUG and TRACE messages are prefixed with the
 * logger's name. */
void base_log_write(struct base_log *log, enum base_logger logger_id, enum base_log_level level,
                    const char *fmt, ...) BASE_PRINTF(4, 5);

/* Logs to the logger `logger_id` instead of the file's own. */
#define base_log_of(logger_id, log, level, ...)                                                    \
    do {                                                                                           \
        struct base_log *base_log_ = (log);                                                        \
        if (BASE_UNLIKELY(base_log_is_on(base_log_, logger_id, level)))                            \
            base_log_write(base_log_, logger_id, level, __VA_ARGS__);                              \
    } while (0)
#define BASE_LOG_ID_(module) BASE_LOG_OF_##module
#define BASE_LOG_ID(module) BASE_LOG_ID_(module)
/* Logs to the file's own logger. `log` may be NULL. */
#define base_logf(log, level, ...)                                                                 \
    base_log_of(BASE_LOG_ID(BASE_LOG_MODULE), log, level, __VA_ARGS__)
#define base_trace(log, ...) base_logf(log, BASE_LOG_TRACE, __VA_ARGS__)

#endif
