/* Parameter and result types of the public API (node/client.h). */
#ifndef NODE_CORE_TYPES_H
#define NODE_CORE_TYPES_H

#include <math.h>

#include "base/row/mutation.h"
#include "node/core/location.h"

struct base_log;
struct nodei_service;

struct node_option {
    const char *name;  /* as spelled in cassandra.yaml */
    const char *value; /* with units: "64MiB", "10ms" */
};

/* What a client presents to a cluster. The fields are paths; NULL means that none was given. */
struct node_credentials {
    /* The cluster secret, or for cassandra:// the password. Without it, the internode protocol uses
     * the token that a node of this user registered for the endpoint. */
    const char *secret_file;
    const char *ca;                /* PEM; NULL selects the system's authorities */
    const char *certificate, *key; /* PEM, for mutual TLS */
    /* Whether $RINGLET_PASSWORD may be sent if there is no secret_file. */
    bool uses_environment;
};

struct node_config {
    const char *dir; /* the data directory; created with mode 0700 if missing */
    /* These override the defaults and dir/ringlet.yaml. */
    const struct node_option *options;
    size_t option_count;
    struct base_log *log; /* may be NULL; must outlive the node */
    /* Receives the reason before opening waits for more than a moment. For callers without a log;
     * may be NULL. It must not call back into the node. */
    void (*report_wait)(const char *reason);
    bool temporary; /* remove the directory at the last release (":memory:") */
    /* The caller will not write: nothing in the directory is created or changed, and no write
     * permission is needed. node_prepare_write lifts this (docs/decisions/0041). */
    bool read_only;
    /* The application did not name the directory, which may have come from anywhere. The last
     * component of `dir` must then not be a symbolic link, so the caller must not resolve it. The
     * node does not apply the options in dir/ringlet.yaml that could make it listen, connect, use
     * other paths or take much memory. If there are any, it can read the directory and attach to
     * its owner, but returns CONFIG instead of becoming the owner. A node that is already open in
     * this process keeps the trust that it was opened with. */
    bool untrusted;
    /* The file whose owner and group a new directory gets when root creates it; may be NULL. */
    const char *owner_file;
    /* If not NULL, the node is a client of this cluster: it stores nothing and ignores `dir`.
     * Callers share a client only if both the location and the credentials are equal. */
    const struct node_location *location;
    struct node_credentials credentials;
    /* The services that the node runs besides its own if it is a cluster member, as a static,
     * NULL-terminated list. With NULL a member serves only its peers. A node that is already open
     * in this process keeps the services that it was opened with. */
    const struct nodei_service *const *services;
};

/* Options of node_query_run(). `page_size` is in rows; CQL_PAGE_SIZE_NONE disables paging.
 * `paging_state` is empty, or comes from the previous result. */
struct node_query_options {
    int consistency, serial_consistency;
    int32_t page_size;
    struct base_slice paging_state;
};

enum { NODE_SCAN_JOBS_MAX = 64 };
/* The strings are CQL, and need to be valid only during node_scan_open(). */
struct node_scan_options {
    struct base_slice table;     /* KEYSPACE.TABLE */
    struct base_slice selected;  /* "*", "count(*) AS n"; aggregates are per token range */
    struct base_slice condition; /* "state = 3 AND …", or empty */
    unsigned jobs;               /* ranges read in parallel: 1 to NODE_SCAN_JOBS_MAX */
    uint64_t rows_per_second, bytes_per_second; /* result rate of all jobs; 0: no limit */
    int consistency;
};

/* An asynchronous write to a cluster, which needs no session. Any number may be in flight. The
 * caller keeps this struct and the mutation bytes valid until `done` is called. `done` runs on the
 * cluster thread and must not block, but may start another write. */
struct node_async_write {
    struct base_write what;
    void (*done)(struct node_async_write *write);
    int rc; /* the result, as for node_write() */
    struct base_err err;
    uint64_t space[192]; /* reserved for the node */
};

struct node_daemon_config {
    struct node_config node;
    const char *config_file; /* a YAML file, or NULL */
    const char *listen;      /* e.g. "127.0.0.1:7000"; NULL: the configured address */
    const char *program;     /* the ringlet executable; NULL disables POST /api/v1/sql */
};

/* The effective value of an option, as reported by node_config_list_options(). */
struct node_option_info {
    const char *name, *value;
    const char *usual;  /* the default value */
    const char *source; /* origin of the value: "default", a file, "command line" */
    const char *what;   /* one-line description */
};
/* The description of a nodetool command. */
struct node_admin_command {
    const char *name, *arguments; /* `arguments` as in a usage line, or "" */
    const char *summary;          /* one line */
    const char *help;             /* further lines, or "" */
};

/* The context of a conditional insert in its SQL transaction (node_insert_if_absent()). */
enum node_insert_scope {
    NODE_INSERT_ONLY_ROW,       /* the only write of an autocommit statement */
    NODE_INSERT_IN_STATEMENT,   /* one of several writes of an autocommit statement */
    NODE_INSERT_IN_TRANSACTION, /* inside BEGIN ... COMMIT */
};

/* Which reads of transactional tables must observe the same moment (node_txn_set_read_scope). While
 * the session's transaction is open, all of them must. */
enum node_read_scope {
    NODE_READS_SEPARATE,    /* none: each partition is read at its own moment */
    NODE_READS_STATEMENT,   /* the first NODE_STATEMENT_READS_MAX reads of an autocommit SELECT */
    NODE_READS_TRANSACTION, /* all reads since node_txn_discard_reads */
    /* The same, but the caller may have missed the end of a transaction. The recorded reads are
     * therefore discarded once they have caused an error, which is always the retryable
     * CONFLICT. */
    NODE_READS_UNKNOWN_START,
};
enum { NODE_STATEMENT_READS_MAX = 16 };

#endif
