/* The audit log, which records who sent which statement, command or login to this node, and the
 * outcome. docs/reference/access.md describes the records, and docs/design/access.md the design.
 *
 * A server calls auth_audit_admit() before it starts a request, and records the request when the
 * outcome is known. Records are redacted, filtered and queued in memory, and a thread writes them.
 *
 * Any thread may call these functions. None of them waits for the disk or keeps a pointer to its
 * arguments, unless its comment says so. */
#ifndef FEATURES_AUTH_AUDIT_AUDIT_H
#define FEATURES_AUTH_AUDIT_AUDIT_H

#include "base/bytes.h"
#include "node/cluster/service.h"

struct base_clock;
struct base_fs;
struct base_json_writer;
struct base_log;
struct base_random;
struct model_table;
struct cql_access;
struct cql_statement;
struct node;
struct auth_audit;

extern const struct node_service auth_audit_service;
/* Returns the node's audit log, or NULL if the node is not a member of a cluster. */
struct auth_audit *auth_audit_get(const struct node *node);

/* Recording. These functions accept NULL for `audit`, which stands for a disabled log. */

bool auth_audit_is_enabled(const struct auth_audit *audit);
/* Returns OVERLOADED if a new request must be refused, because `block` is set and the queue is full
 * or the disk is failing. The log counts the refusal, so the caller need not record it. */
BASE_MUST int auth_audit_admit(struct auth_audit *audit, struct base_err *err);

/* The sender of a request. The strings are untrusted. */
struct auth_audit_client {
    const char *via;     /* "native", "http" or "internode" */
    const char *address; /* numeric and without a port; for "internode", the client's HOST:PID */
    uint16_t port;       /* 0 if it is unknown */
    const char *role;    /* NULL if the client has not logged in as a role */
    bool has_secret;     /* it presented the node's token or the cluster secret */
};
/* Cassandra's name for the clients of a node that has no authenticator. */
#define AUTH_AUDIT_ANONYMOUS "anonymous"

/* The outcome of a request whose client disconnected before it had any effect. */
#define AUTH_AUDIT_CANCELLED BASE_E_INTERRUPTED

/* One CQL statement, or one access of a relayed request. Bound values are never recorded. */
struct auth_audit_statement {
    struct base_slice text;     /* any bytes; empty if the text is unknown */
    struct base_slice keyspace; /* the keyspace of unqualified names; may be empty */
    /* The syntax tree of `text`. If it is NULL, the log parses the text, unless that is long. */
    const struct cql_statement *tree;
    const struct cql_access *access; /* if not NULL, it takes the place of `tree` */
};
/* A request that executes or prepares one CQL statement, or that executes a BATCH message. */
struct auth_audit_request {
    struct auth_audit_client client;
    bool is_prepare;
    struct auth_audit_statement statement; /* unused in a BATCH */
    /* Only a BATCH has this function, which returns its statement `index`. */
    struct auth_audit_statement (*get_statement)(const void *ctx, size_t index);
    size_t statement_count;
    const void *ctx;
};
/* Records a request that ended with `rc`. `err` may be NULL. */
void auth_audit_record_request(struct auth_audit *audit, const struct auth_audit_request *request,
                               int rc, const struct base_err *err);
/* Records a request that was rejected before its statement could be read. `cause` must not quote a
 * statement or a password. */
void auth_audit_record_rejection(struct auth_audit *audit, const struct auth_audit_client *client,
                                 int rc, const char *cause);

/* Records a login, which failed for `cause` unless that is NULL. `cause` must not contain text from
 * the client. The role's name is withheld unless `role_exists` is set, because a user may have
 * typed the password in its place. */
void authi_audit_record_login(struct auth_audit *audit, const struct auth_audit_client *client,
                              bool role_exists, const char *cause);

/* Records that a client begins to read or to trim the change logs of a table, or with an error in
 * `rc` that it may not. */
void auth_audit_record_change_logs(struct auth_audit *audit, const struct auth_audit_client *client,
                                   const struct model_table *table, bool trims, int rc,
                                   const struct base_err *err);

/* Records an untrusted line of an SQL client if it is a claim (node/session/claims.h), and
 * otherwise passes it to node_write_slow_line(). */
void auth_log_client_line(struct node *node, const struct auth_audit_client *client,
                          struct base_slice line);

enum authi_audit_command_kind {
    AUTH_AUDIT_NODETOOL, /* an administrative command with its arguments */
    AUTH_AUDIT_BACKUP,   /* one of a backup; only failures and one start a minute are recorded */
    AUTH_AUDIT_SQL       /* SQL statements, which may use any table in any way */
};
struct auth_audit_command {
    struct auth_audit_client client;
    enum authi_audit_command_kind kind;
    struct base_slice text;
};
/* A command may run for hours, or stop the node or the log, so its start is recorded too. */
void auth_audit_record_command_start(struct auth_audit *audit,
                                     const struct auth_audit_command *command);
/* Records a command that ended, or was refused, with `rc`. `err` may be NULL. */
void auth_audit_record_command_end(struct auth_audit *audit,
                                   const struct auth_audit_command *command, int rc,
                                   const struct base_err *err);

/* The slow-query log (slow_queries.c). It does not depend on the audit log being enabled. */

/* Returns the nanoseconds since the monotonic time `began_ns` if `tree`, which may be NULL, is a
 * SELECT that has exceeded slow_query_log_timeout. Returns 0 otherwise. */
uint64_t auth_get_slow_query_time(const struct node *node, const struct cql_statement *tree,
                                  uint64_t began_ns);
/* Writes such a request, which ended with `rc`, to the node's log. */
void auth_log_slow_query(struct node *node, const struct auth_audit_request *request,
                         uint64_t elapsed_ns, int rc);

/* Administration. */

/* The environment of a log. The ports must outlive it, and the strings are copied. */
struct authi_audit_config {
    struct base_fs *fs;
    struct base_clock *clock;
    struct base_random *random;
    struct base_log *log;     /* for failures of the disk; may be NULL */
    const char *dir;          /* without symbolic links; created when the log is enabled */
    const char *node;         /* the node's address, for the records */
    struct base_uuid host_id; /* distinguishes the files of nodes that share `dir` */
    const struct node_audit_options *options; /* reported until the log is enabled */
};
/* Returns a disabled log, which has no thread and no files, or NULL if out of memory. */
struct auth_audit *authi_audit_new(const struct authi_audit_config *config);
/* Disables the log, writes the queue and frees the log. It waits for the disk. If the disk fails,
 * the number of lost records is logged as an error. No other call may be in progress. */
void authi_audit_free(struct auth_audit *audit);

/* Enables the log, or changes the options of an enabled one. options->enabled and options->dir are
 * ignored. The first call waits for the disk, and fails if no file can be created for a reason
 * other than a lack of space. */
BASE_MUST int auth_audit_enable(struct auth_audit *audit, const struct node_audit_options *options,
                                struct base_err *err);
/* Stops recording. The queued records are still written. */
void auth_audit_disable(struct auth_audit *audit);
/* Copies the current options, with the directory that is in use, to *out. */
void auth_audit_get_options(struct auth_audit *audit, struct node_audit_options *out);
/* Writes the options as a JSON object. */
void auth_audit_put_options(struct base_json_writer *w, const struct node_audit_options *options);

struct auth_audit_stats {
    uint64_t written, dropped; /* records since the start */
    uint64_t refused;          /* requests since the start */
    uint64_t queued_bytes;
    /* Why records are not being written or not being accepted, or "" if the log is healthy. */
    char trouble[300];
};
void auth_audit_get_stats(struct auth_audit *audit, struct auth_audit_stats *out);

#endif
