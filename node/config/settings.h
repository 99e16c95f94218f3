/* The functions that parse and combine a node's settings, which values.h declares. */
#ifndef NODE_CONFIG_SETTINGS_H
#define NODE_CONFIG_SETTINGS_H

#include "node/config/values.h"

void nodei_settings_init(struct node_settings *settings); /* sets every option to its default */
/* Returns OK if the option exists, and otherwise the same CONFIG error as node_settings_set(). */
BASE_MUST int nodei_settings_check_name(const char *name, struct base_err *err);
/* Returns true for an option of Cassandra that is not implemented (cassandra_yaml.c). Nested
 * options have dotted names. */
bool nodei_is_unimplemented_option(const char *name);
/* Records such an option in `settings` for the log. `value` is a scalar or one item of a list: ""
 * for YAML's null, and NULL for an alias. Returns CONFIG if the value requires a protection that
 * the node does not provide. */
BASE_MUST int nodei_check_unimplemented_option(struct node_settings *settings, const char *name,
                                               const char *value, struct base_err *err);
/* Logs the options that are recorded in `ignored` and `unenforced`. */
void nodei_log_unimplemented_options(struct base_log *log, const struct node_settings *settings);
/* Returns true if the option takes a list, which node_settings_set expects as "a,b". */
bool nodei_settings_takes_list(const char *name);
/* Returns the schema changes that the drop_*_enabled options forbid (model/schema/guardrails.h). */
unsigned nodei_settings_forbidden_changes(const struct node_settings *settings);
/* The largest numbers of threads in the worker pools. Each is at least 1. */
struct nodei_pool_sizes {
    unsigned reads, long_reads, compactors, flush_writers;
    unsigned compactions; /* the compactions and index builds that take turns on the compactors */
};
/* Returns the configured pool sizes, or the defaults for a machine with `cpu_count` CPUs. The
 * memory must have been divided. */
struct nodei_pool_sizes nodei_settings_get_pool_sizes(const struct node_settings *settings,
                                                      unsigned cpu_count);
/* Returns CONFIG if a guardrail's warning threshold is above its failure threshold. */
BASE_MUST int nodei_settings_check_guardrails(const struct node_settings *settings,
                                              struct base_err *err);
/* Replaces memory_limit and each size that is `auto` by a number of bytes (memory_limit.c).
 * `available` is the memory that the process may use, and `in_cluster` is true for members and
 * clients. Returns CONFIG if the sizes that were set do not fit into a limit that was set. */
BASE_MUST int nodei_settings_divide_memory(struct node_settings *settings, bool in_cluster,
                                           uint64_t available, struct base_err *err);
/* Derives rpc_address from listen_address if it was not set. Call it after setting all options. */
void nodei_settings_finish(struct node_settings *settings);
/* Applies every option of a YAML file. Returns NOTFOUND if the file does not exist. `settings` is
 * unchanged after an error. */
BASE_MUST int nodei_settings_load(struct node_settings *settings, const char *path,
                                  struct base_err *err);
/* Loads DIR/ringlet.yaml, if it exists, without following a symbolic link. If `untrusted` is set,
 * applies only the options that are safe (option_table.c), and notes another in
 * `rejected_option`. */
BASE_MUST int nodei_settings_load_directory(struct node_settings *settings, const char *dir,
                                            bool untrusted, struct base_err *err);
/* Like node_settings_set, for an option from an untrusted ringlet.yaml. */
BASE_MUST int nodei_settings_set_untrusted(struct node_settings *settings, const char *name,
                                           const char *value, struct base_err *err);
/* Compares two configurations. Returns CONFIG, naming the first option that differs, if `wanted`
 * does not match `open`. */
BASE_MUST int nodei_settings_check_equal(const struct node_settings *open,
                                         const struct node_settings *wanted, struct base_err *err);

/* The daemon's additions to node_open(). Its configuration file overrides the directory's
 * ringlet.yaml and is overridden by the options. A daemon is a cluster member regardless of the
 * configuration. `on_stage` receives each enum repl_stage on the event loop thread. */
struct nodei_daemon {
    const char *config_file; /* may be NULL */
    const char *listen;      /* NULL selects the configured address */
    const char *program;     /* see struct node_daemon_config */
    void (*on_stage)(void *ctx, int stage);
    void *ctx;
};
/* nodei_settings_resolve() computes a node's settings (resolve.c). It appends the caller's options
 * to `given` as NUL-terminated name=value strings. `sources` records the origin of each value for
 * `ringlet config`, and is NULL otherwise. */
struct nodei_sources;
BASE_MUST int nodei_settings_resolve(const struct node_config *config,
                                     const struct nodei_daemon *daemon,
                                     struct node_settings *settings, struct base_buf *given,
                                     struct nodei_sources *sources, struct base_err *err);

#endif
