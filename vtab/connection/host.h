/* The state of an SQLite connection. Its mutex serializes all access.
 *  - host: a connection that has loaded the extension, with its defaults and its sites.
 *  - site: a data directory or cluster as this connection uses it, with the node, a session and the
 *    transaction. */
#ifndef VTAB_CONNECTION_HOST_H
#define VTAB_CONNECTION_HOST_H

#include <sqlite3ext.h>
#include <stdatomic.h>
#include <unistd.h>

#include "node/client.h"
#include "node/prepared/prepare.h"
#include "node/serial/isolation.h"
#include "vtab/sqlite/boundary.h"
#include "vtab/sqlite/grouping.h"
#include "vtab/sqlite/row_counts.h"
#include "vtab/sqlite/statement.h"
#include "vtab/sqlite/value.h"
#include "vtab/sqlite/write_barrier.h"

SQLITE_EXTENSION_INIT3

/* Ends the message of an error that a copy of the database file without its store would cause. */
#define VTABI_COPY_ADVICE                                                                          \
    "if this database is a copy, make it with ringlet_backup(), because the rows are not in the "  \
    "file"

#define VTABI_NO_REBUILD                                                                           \
    "a cluster cannot rename or rebuild a partitioned table; use copy and switch "                 \
    "(docs/migrations.md)"

/* The options of ringlet_connect: secret_file=, cacert=, cert=, key= and password=. */
enum {
    VTABI_CONNECT_SECRET,
    VTABI_CONNECT_CA,
    VTABI_CONNECT_CERTIFICATE,
    VTABI_CONNECT_KEY,
    VTABI_CONNECT_PASSWORD,
    VTABI_CONNECT_OPTIONS
};

/* The most trusted source that has named a site on this connection. */
enum vtabi_origin {
    VTABI_ORIGIN_DEFINITION, /* a stored table definition, or the name of the database file */
    VTABI_ORIGIN_CREATE,     /* a CREATE VIRTUAL TABLE statement of the application */
    VTABI_ORIGIN_FUNCTION,   /* ringlet_open or ringlet_connect */
};

struct vtabi_site {
    struct vtabi_site *next;
    struct vtabi_host *host;
    char *dir;                      /* the canonical path, or the URL of `location` */
    struct node_location *location; /* the cluster; NULL if the site is a directory */
    enum vtabi_origin origin;
    char *options[VTABI_CONNECT_OPTIONS]; /* from the last ringlet_connect; NULL if not given */
    bool temporary;                       /* for ":memory:"; see memory.h */
    struct node *node;                    /* NULL while the site is closed */
    struct node_session *session;
    /* Why the planner could not open the cluster, and when. The rest of the statement gets this
     * error without waiting for the cluster again. The time is 0 once a statement has reported
     * it. */
    struct base_err open_error;
    int64_t open_failed_us;
    struct node_read *probe; /* xUpdate's single-row read; reused to avoid allocation */
    struct model_read probe_cmd;
    struct model_range probe_range;
    bool is_probe_open;    /* `probe` is open; it reads with `probe_cmd` and `probe_range` */
    unsigned cursor_count; /* cursors that hold a read of this session */
    struct node_read *spare_reads[NODE_GROUPED_READS_MAX]; /* left by closed cursors for reuse */
    unsigned spare_read_count;
    /* The transaction that all tables of the site share (txn.c): the number of tables that take
     * part, how many of them have had xSync in the current attempt to commit, and the number of
     * that attempt. */
    unsigned joined_count, synced_count, sync_round;
    int savepoint_count;         /* the session has SQLite's savepoints below this level */
    bool has_updated;            /* xUpdate has been called in this transaction */
    bool defers_inserts;         /* its only statement leaves the test of new keys to the commit */
    bool has_nested_write;       /* a function that this statement calls has written too */
    bool has_cql_write;          /* ringlet_cql may have buffered a write in it */
    bool has_conditional_insert; /* it is explicit, and COMMIT must test an inserted key again */
    /* In the transaction, a copy has failed; a table has been dropped after that. */
    bool has_failed_copy, must_roll_back;
    /* In the transaction, a table has been dropped; a cluster has refused a RENAME after that. */
    bool has_dropped, has_refused_rebuild;
    /* The names that it has dropped or renamed, and whether it had copied a dropped table
     * (vtab/schema/lifetime.c). */
    struct base_buf vacated_names;
    bool has_dropped_copy;
    bool has_stored; /* its COMMIT has stored rows or deleted a table */
    /* How long the session must keep its reads of transactional tables (txn.c). */
    enum node_read_scope recorded_scope;
    /* stands for the site in the transaction of ringlet_enlist (txn.c); NULL until it is needed */
    struct vtabi_table *participant;
    enum node_isolation isolation; /* of the reads while it is joined; NONE until the first */
    struct vtabi_owned_changes
        *owned_changes;       /* DDL that has yet to reach the store (vtab/schema/owned.c) */
    struct vtabi_drop *drops; /* the tables of a mirror that COMMIT deletes (vtab/schema/drops.h) */
    struct base_buf copied_ids; /* array of struct base_uuid: those that it has ever copied */
    bool is_recovered;          /* vtabi_owned_recover() has run */
    /* The atomic commit with a file (decision.h). The name is valid until the commit ends. */
    const char *deciding_schema;
    struct node_preparation preparation;
    bool has_followed;             /* it has looked for a transaction that was discarded */
    sqlite3_int64 changes_at_join; /* sqlite3_total_changes64() when its transaction began */
    struct vtabi_pragma_watch *syncing_watch; /* is to sync its store (pragmas.h), or NULL */
    struct vtabi_step *steps; /* its schema changes, newest first (vtab/schema/steps.h) */
    bool has_drafts;          /* some of them alter tables that the store still has unaltered */
};

/* What only some kinds of store can do. */
enum vtabi_capability {
    /* Only a standalone store has these. */
    VTABI_OWN_TABLES,    /* a table can be created, renamed and dropped with its definition */
    VTABI_ALTER_LOCALLY, /* a schema change waits for no other node */

    /* A server that gets only CQL lacks the rest, and any behind cassandra:// lacks the last. */
    VTABI_FILTER_ROWS,       /* a read evaluates any filter as the cursor does */
    VTABI_RANK_ROWS,         /* a read returns all the first rows in the order of an index */
    VTABI_REPORT_TRUNCATION, /* a read fails if the client has missed a TRUNCATE */
    VTABI_RESCALE_KEYS,      /* a write can change only the scale of a decimal key */
    VTABI_SET_CELL_TIMES,    /* a write can give the row marker and each cell their own times */
    VTABI_ORDER_COLUMNS,     /* a table without a definition keeps the order of its columns */
    VTABI_HIDE_TABLES,       /* a new table can be hidden until its transaction commits */
    VTABI_DROP_ATOMICALLY,   /* one schema change can drop several tables */
    VTABI_TRACK_SCHEMA,      /* the client can cheaply confirm its schema before a commit */
    VTABI_PREPARE_CQL,       /* CQL is prepared in this process */
};

/* Returns true if the open site has the capability. Do not keep the result beyond a statement: a
 * store ceases to be standalone when a member of a cluster takes over its directory. */
static inline bool vtabi_site_can(const struct vtabi_site *site, enum vtabi_capability capability)
{
    if (capability == VTABI_OWN_TABLES || capability == VTABI_ALTER_LOCALLY)
        return node_is_standalone(site->node);
    if (site->has_drafts && (capability == VTABI_FILTER_ROWS || capability == VTABI_RANK_ROWS))
        return false;
    return capability == VTABI_PREPARE_CQL ? !node_is_foreign(site->node)
                                           : !node_is_cql_only(site->node);
}

struct vtabi_host {
    sqlite3 *db;
    struct vtabi_host *next; /* in the process's list (host.c) */
    unsigned refs;           /* held by modules, functions and tables */
    struct vtabi_site *sites;
    struct vtabi_memory *memory;     /* its temporary store (memory.h) */
    struct vtabi_table *tables;      /* all connected tables, linked by `next` */
    struct vtabi_site *default_site; /* set by ringlet_open or ringlet_connect, or NULL */
    /* The keyspace of the main database if that is replicated, or else empty. */
    char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1];
    /* The keyspace of definitions in memory that name none, or NULL for the default keyspace. */
    const char *implied_keyspace;
    struct vtabi_partitioned *partitioned; /* NULL unless the main database is replicated */
    struct vtabi_alias *aliases;           /* see vtab/schema/aliases.h */
    const sqlite3_module *alias_module;    /* their methods */
    /* The keyspace's hash when SQLite first connected an alias for its current schema, if it
     * has. */
    uint64_t aliases_hash;
    bool has_connected_alias;
    bool has_triggers;  /* the replicated main database has some */
    bool is_in_vfs;     /* a method of a file is running, so the connection must run no SQL */
    bool confined;      /* by vtab_confine: SQL can reach only the default site */
    bool is_restricted; /* see vtabi_restrict() */
    bool permits_transient_tables; /* see vtab_permit_transient_tables() */
    bool is_listing_tables;        /* prevents recursion in access.c */
    bool has_stale_plans;          /* a prepared statement may have a plan that cannot run */
    bool has_failed_rebuild; /* a CREATE or a copy has failed since the last successful CREATE */
    /* The connection's default consistency levels (BASE_CL_*). */
    int consistency, serial_consistency;
    bool unlogged; /* transactions are written as unlogged batches; set by ringlet_batch() */
    /* detects the end of the explicit transaction that last read without writing */
    struct vtabi_txn_sentinel sentinel;
    bool is_sentinel_for_statement;     /* it was set for a write statement outside BEGIN instead */
    struct vtabi_write_barrier barrier; /* syncs the stores before SQLite commits a file */
    /* the site that a write to the internal table ringlet_enlist is adding to the transaction */
    struct vtabi_site *enlisting_site;
    bool last_write_wins;                 /* set by ringlet_last_write_wins() */
    bool allows_filtering;                /* set by ringlet_allow_filtering() */
    uint64_t random_id;                   /* identifies the connection in the tables that it owns */
    int encoding;                         /* SQLITE_UTF8 or SQLITE_UTF16; 0 until it is needed */
    uint64_t uuid_ticks;                  /* timestamp of the last timeuuid, in 100 ns units */
    int64_t interrupt_polled_us;          /* time of the last check for an interrupt */
    uint64_t filter_count;                /* xFilter calls on all tables */
    uint64_t plan_count;                  /* xBestIndex calls on all tables */
    struct vtabi_plan_history *histories; /* a cache that xBestIndex allocates, or NULL */
    struct cursor *cursors;               /* the open cursors of all tables */
    struct vtabi_forecaster *forecaster;  /* what predicts the lookups of joins, or NULL */
    uint64_t signs_of_change;             /* see vtabi_may_have_changed_files() */
    struct vtabi_write_cache writes;
    struct vtabi_grouping grouping; /* whether GROUP BY and DISTINCT can do without sorting */
    struct vtab_row_counts row_counts;
};

/* Adds to one of a host's `row_counts`. It has a single writer, so no locked instruction is
 * needed. */
static inline void vtabi_count_rows(_Atomic uint64_t *count, uint64_t rows)
{
    atomic_store_explicit(count, atomic_load_explicit(count, memory_order_relaxed) + rows,
                          memory_order_relaxed);
}

/* host.c: connections and sites. */

/* Returns a new host with one reference, or NULL if memory is exhausted. */
struct vtabi_host *vtabi_host_new(sqlite3 *db);
/* Returns the host of a connection that the caller is using, or NULL. It runs no SQL. */
struct vtabi_host *vtabi_host_find(const sqlite3 *db);
void vtabi_host_acquire(struct vtabi_host *host);
/* Drops a reference. The last one closes all sites and frees the host. */
void vtabi_host_release(void *host);
/* Returns the path of the database file that `schema` keeps its data beside: its own file, or that
 * of the main database if it has none. Returns NULL if neither is a file. */
const char *vtabi_host_get_database_file(const struct vtabi_host *host, const char *schema);
/* Calls `attempt` until it returns something other than BUSY, and returns that result. Returns BUSY
 * when the connection's busy timeout has passed, or INTERRUPTED. */
BASE_MUST int vtabi_host_retry_while_busy(struct vtabi_host *host,
                                          int (*attempt)(void *arg, struct base_err *err),
                                          void *arg, struct base_err *err);
/* Returns true if both paths name the same directory, however they are spelled. */
bool vtabi_is_same_directory(const char *a, const char *b);
/* Finds or adds the site for the table's `node=` option, or for the default if it has none. It
 * neither opens the site nor checks access to it. */
BASE_MUST int vtabi_host_resolve_table_site(const struct vtabi_table *table,
                                            struct vtabi_site **out, struct base_err *err);
/* Returns a closed read of the site's session for node_read_open() to reuse, or NULL. */
struct node_read *vtabi_site_take_read(struct vtabi_site *site);
/* Closes `read`, which may be NULL, and keeps it for reuse or frees it. */
void vtabi_site_release_read(struct vtabi_site *site, struct node_read *read);
/* Opens the site's node; `create` allows a directory that does not exist yet. The caller must have
 * checked access. Returns CLOSED in the child of a fork that cannot use the node. */
BASE_MUST int vtabi_site_open(struct vtabi_site *site, const struct node_option *options,
                              size_t option_count, bool create, struct base_err *err);
/* These implement ringlet_open and ringlet_connect. Each grants access to the directory or cluster
 * for the life of the connection, opens it and makes it the default. Returns BUSY if there is
 * another default already. */
BASE_MUST int vtabi_host_open(struct vtabi_host *host, const char *path,
                              const struct node_option *options, size_t option_count,
                              struct base_err *err);
BASE_MUST int vtabi_host_connect(struct vtabi_host *host, const struct node_location *location,
                                 const char *const options[VTABI_CONNECT_OPTIONS],
                                 struct base_err *err);
/* If `has_stale_plans` is set, makes SQLite prepare every statement again before its next run. That
 * could abort a running statement, so the calling statement must be about to fail or use no table,
 * and nothing is done while others run. */
void vtabi_host_expire_plans(struct vtabi_host *host);
/* Makes SQLite connect all tables and prepare all statements again, so that they use the current
 * CQL schema. Call it from an SQL function. Returns false if the tables keep their declarations,
 * which they do if a running statement uses a table. */
bool vtabi_host_reload_tables(struct vtabi_host *host);
/* Does the same from xBegin or xFilter, for a statement that is about to fail. Returns false, and
 * does nothing, if another statement is running. */
bool vtabi_host_reset_schema(struct vtabi_host *host);
/* Returns a new version 1 UUID for `time_ms`, in milliseconds since 1970, or for the present if
 * that is NULL. A connection's UUIDs for the present ascend. */
struct base_uuid vtabi_make_timeuuid(struct vtabi_host *host, const int64_t *time_ms);
/* Returns true if the connection stores and compares text as UTF-8. */
bool vtabi_host_is_utf8(struct vtabi_host *host);
/* Returns true if the connection of `host`, a struct vtabi_host, was interrupted. */
bool vtabi_host_is_interrupted(void *host);
/* Closes the node of every site except the temporary one, and clears the default site. Returns BUSY
 * if a cursor or a transaction is using any site. */
BASE_MUST int vtabi_host_close(struct vtabi_host *host, struct base_err *err);
/* Checks access to the connection's default site and opens it. `create` is as for
 * vtabi_site_open. */
BASE_MUST int vtabi_host_open_default_site(struct vtabi_host *host, bool create,
                                           struct vtabi_site **out, struct base_err *err);
/* Returns `rc`. If it is NOTFOUND, or INVALID as when CQL is prepared for a missing table, and the
 * open `site` is an empty store that the user did not choose, appends the advice to call
 * ringlet_connect. */
BASE_MUST int vtabi_suggest_connect(const struct vtabi_site *site, int rc, struct base_err *err);

/* host.c: read-only connections. The site need not be open. */

#define VTABI_PATH_SIZE 4096
#define VTABI_STORE_SUFFIX "-ringlet" /* of the data directory beside a database file */
/* Returns the attached database beside which the site's directory is, or else "main". */
const char *vtabi_site_get_schema(const struct vtabi_site *site);
/* Returns READONLY if the connection may not change the site's store or cluster. */
BASE_MUST int vtabi_check_writable(const struct vtabi_site *site, struct base_err *err);
/* Works like vtabi_check_writable(), but ignores PRAGMA query_only. Use it for statements to which
 * SQLite applies that pragma itself. */
BASE_MUST int vtabi_check_files_writable(const struct vtabi_site *site, struct base_err *err);

/* access.c: what table definitions may reach. */

#define VTABI_ALLOW_LIST "~/.config/ringlet/allowed_hosts"

/* Which SQL may use a site through a table. */
enum vtabi_access {
    VTABI_ACCESS_NONE,
    VTABI_ACCESS_DIRECT, /* for the application's statements, but not for views and triggers */
    VTABI_ACCESS_FULL,
};
/* Tests whether the site is the directory beside the database file. A symbolic link at that path
 * does not qualify, because it points to some other directory. */
bool vtabi_is_own_directory(const struct vtabi_site *site, const char *schema);
/* Returns the access that the tables of `schema` have to the site. It may read the allow-list. */
enum vtabi_access vtabi_get_access(const struct vtabi_site *site, const char *schema);
/* Returns UNAUTHORIZED with a message that explains how to grant access to the site. */
BASE_MUST int vtabi_refuse_access(const struct vtabi_site *site, struct base_err *err);
/* Returns UNAUTHORIZED unless rows of `table` may be read and written through the site. It runs
 * SQL, so it must not be called from xCreate or xConnect. */
BASE_MUST int vtabi_check_access(const struct vtabi_table *table, const struct vtabi_site *site,
                                 struct base_err *err);
/* Returns UNAUTHORIZED if the current call of the SQL function `name` may come from something that
 * is stored in a database instead of from the application. */
BASE_MUST int vtabi_check_caller(sqlite3 *db, const char *name, struct base_err *err);
/* Takes the administrative functions from the connection permanently. Its SQL then reaches only the
 * default site, and in a cluster only the main database's keyspace. */
void vtabi_restrict(struct vtabi_host *host);
/* Returns UNAUTHORIZED if the connection is restricted. `what` is the feature that it tries. */
BASE_MUST int vtabi_check_admin(const struct vtabi_host *host, const char *what,
                                struct base_err *err);
/* Returns the credentials that were given for the site's cluster. The strings are borrowed. */
struct node_credentials vtabi_get_credentials(const struct vtabi_site *site);
/* Makes SQLite connect the tables again if one of them should lose SQLITE_VTAB_DIRECTONLY or gain
 * SQLITE_VTAB_INNOCUOUS, which only xConnect can declare. Does nothing within a transaction. */
void vtabi_reconnect_tables(struct vtabi_host *host);

#endif
