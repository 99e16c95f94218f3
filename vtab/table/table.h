/* The state that reads, writes and functions share. The main structures are:
 *  - host: an SQLite connection that has loaded the extension, with its defaults and its links.
 *  - link: a data directory or cluster as this connection uses it, with the node, a session and the
 *    transaction.
 *  - table: a connected virtual table.
 *  - binding: the mapping from a table's declared columns to one schema snapshot. A cursor holds a
 *    reference to the binding it started with, so a schema change never frees memory that it uses.
 *  - cursor: one scan.
 *
 * All of them belong to one connection, whose mutex serializes access to them.
 *
 * A declared index is a column's position in the table as it is declared to SQLite. User columns
 * are those of the CQL table; the others are hidden. The hidden column ringlet_key holds a row's
 * encoded partition key and clustering key, and is the primary key that SQLite sees, unless the
 * definition has a key of one column that can take its place. A table in the definition form lists
 * its columns in CREATE VIRTUAL TABLE, whereas one in the attach form only names an existing CQL
 * table. */
#ifndef VTAB_TABLE_TABLE_H
#define VTAB_TABLE_TABLE_H

#include <sqlite3ext.h>
#include <unistd.h>

#include "base/arena.h"
#include "model/row/read.h"
#include "model/schema/sql_definition.h"
#include "model/sql/column.h"
#include "model/type/key.h"
#include "model/type/type.h"
#include "node/client.h"
#include "node/serial/isolation.h"
#include "vtab/definition/definition.h"
#include "vtab/sqlite/boundary.h"
#include "vtab/sqlite/collation.h"
#include "vtab/sqlite/commit_order.h"
#include "vtab/sqlite/grouping.h"
#include "vtab/sqlite/statement.h"
#include "vtab/sqlite/update_from.h"
#include "vtab/sqlite/value.h"
#include "vtab/table/slow_log.h"

struct cursor;

SQLITE_EXTENSION_INIT3

/* The most rows that a scan of a whole table may visit without allow_filtering. It bounds a scan
 * that has a LIMIT. */
#define VTABI_SCAN_ROWS_MAX 10000u

/* Ends the message of an error that a copy of the database file without its store would cause. */
#define VTABI_COPY_ADVICE                                                                          \
    "if this database is a copy, make it with ringlet_backup(), because SQLite's own commands "    \
    "omit the rows"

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

/* The most trusted source that has named a link on this connection. */
enum vtabi_origin {
    VTABI_ORIGIN_DEFINITION, /* a stored table definition, or the name of the database file */
    VTABI_ORIGIN_CREATE,     /* a CREATE VIRTUAL TABLE statement of the application */
    VTABI_ORIGIN_FUNCTION,   /* ringlet_open or ringlet_connect */
};

struct vtabi_link {
    struct vtabi_link *next;
    struct vtabi_host *host;
    char *dir;                      /* the canonical path, or the URL of `location` */
    struct node_location *location; /* the cluster; NULL if the link is a directory */
    enum vtabi_origin origin;
    char *options[VTABI_CONNECT_OPTIONS]; /* from the last ringlet_connect; NULL if not given */
    bool temporary;                       /* for ":memory:"; deleted when the connection closes */
    pid_t creator;     /* if `temporary`: the process that created `dir`, and removes it */
    struct node *node; /* NULL while the link is closed */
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
    /* The transaction that all tables of the link share (txn.c): the number of tables that take
     * part, how many of them have had xSync in the current attempt to commit, and the number of
     * that attempt. */
    unsigned joined_count, synced_count, sync_round;
    int savepoint_count;     /* the session has SQLite's savepoints below this level */
    bool has_updated;        /* xUpdate has been called in this transaction */
    bool has_cql_write;      /* ringlet_cql may have buffered a write in it */
    bool has_guarded_insert; /* it is explicit, and COMMIT must test an inserted key again */
    /* In the transaction, a copy has failed; a table has been dropped after that. */
    bool has_failed_copy, must_roll_back;
    /* In the transaction, a table has been dropped; a cluster has refused a RENAME after that. */
    bool has_dropped, has_refused_rebuild;
    bool has_stored; /* its COMMIT has stored rows or deleted a table */
    /* Reads of transactional tables (txn.c). */
    enum node_read_scope
        /* how long the reads that the session has recorded for validation must be kept */
        recorded_scope;
    bool is_looking_up_rows; /* a cursor is opening a read by whole primary key */
    /* stands for the link in the transaction of ringlet_enlist (txn.c); NULL until it is needed */
    struct vtabi_table *participant;
    enum node_isolation isolation; /* of the reads while it is joined; NONE until the first */
    struct vtabi_owned_changes *owned_changes; /* DDL that has yet to reach the store (owned.c) */
    struct vtabi_drop *drops;   /* the tables of a mirror that COMMIT deletes (drops.h) */
    struct base_buf copied_ids; /* array of struct base_uuid: those that it has ever copied */
    bool is_recovered;          /* vtabi_owned_recover() has run */
};

/* What only some kinds of store can do. */
enum vtabi_capability {
    /* Only a standalone store has these. */
    VTABI_OWN_TABLES,    /* a table can be created, renamed and dropped with its definition */
    VTABI_ALTER_LOCALLY, /* a schema change waits for no other node */

    /* A server behind cassandra:// lacks the rest. */
    VTABI_FILTER_ROWS,       /* a read evaluates any filter as the cursor does */
    VTABI_RANK_ROWS,         /* a read returns all the first rows in the order of an index */
    VTABI_REPORT_TRUNCATION, /* a read fails if the client has missed a TRUNCATE */
    VTABI_RESCALE_KEYS,      /* a write can change only the scale of a decimal key */
    VTABI_EDIT_DEFINITIONS,  /* the schema keeps the order of columns, and an editable definition */
    VTABI_DROP_ATOMICALLY,   /* one schema change can drop several tables */
    VTABI_PREPARE_CQL,       /* CQL is prepared in this process */
};

/* Returns true if the open link has the capability. Do not keep the result beyond a statement: a
 * store ceases to be standalone when a member of a cluster takes over its directory. */
static inline bool vtabi_link_can(const struct vtabi_link *link, enum vtabi_capability capability)
{
    if (capability <= VTABI_ALTER_LOCALLY)
        return node_is_standalone(link->node);
    return !node_is_foreign(link->node);
}

/* What the executions of a plan have found out. It only saves time, so it may be forgotten. */
struct vtabi_plan_history {
    uint64_t plan_id;
    bool is_text_searched;
    unsigned constructs; /* if so, the result of vtabi_find_constructs() */
    /* SQLite stops after the first row for min() and max(), but does not tell the planner. The
     * cursor records whether an execution has stopped there, and whether a later one read on. */
    bool has_stopped_at_first_row, has_read_past_first_row;
    enum node_isolation write_isolation; /* what vtabi_txn_choose_locks() has found, or NONE */
    bool has_builtin_aggregate;          /* the plan's min() or max() is known to be SQLite's own */
    bool is_k_as_written, has_no_stored_sql; /* results of vtab/read/search_text.c */
    /* What vtabi_check_comparisons() has found in the statement's text. */
    enum { VTABI_TEXT_UNCHECKED, VTABI_TEXT_SAFE, VTABI_TEXT_NEEDS_VALUES } comparisons;
    uint64_t quiet_until_ns; /* see vtabi_usage_end() */
};

struct vtabi_host {
    sqlite3 *db;
    struct vtabi_host *next; /* in the process's list (host.c) */
    unsigned refs;           /* held by modules, functions and tables */
    struct vtabi_link *links;
    struct vtabi_table *tables;      /* all connected tables, linked by `next` */
    struct vtabi_link *default_link; /* set by ringlet_open or ringlet_connect, or NULL */
    /* The keyspace of that link which the connection mirrors (mirror.h), or empty. The other
     * two members identify the schema that it last copied; the hash is 0 if that failed. */
    char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1];
    uint64_t mirrored_epoch, mirrored_hash;
    struct vtabi_partitioned *partitioned; /* NULL unless the main database is replicated */
    bool is_in_vfs;          /* a method of a file is running, so the connection must run no SQL */
    bool confined;           /* by vtab_confine: SQL can reach only the default link */
    bool is_restricted;      /* see vtabi_restrict() */
    bool is_listing_tables;  /* prevents recursion in access.c */
    bool has_stale_plans;    /* a prepared statement may have a plan that cannot run */
    bool has_failed_rebuild; /* a CREATE or a copy has failed since the last successful CREATE */
    /* The connection's default consistency levels (BASE_CL_*). */
    int consistency, serial_consistency;
    bool unlogged; /* transactions are written as unlogged batches; set by ringlet_batch() */
    /* detects the end of the explicit transaction that last read without writing */
    struct vtabi_txn_sentinel sentinel;
    bool is_sentinel_for_statement;     /* it was set for a write statement outside BEGIN instead */
    struct vtabi_write_barrier barrier; /* syncs the stores before SQLite commits a file */
    /* the link that a write to the internal table ringlet_enlist is adding to the transaction */
    struct vtabi_link *enlisting_link;
    bool last_write_wins;         /* set by ringlet_last_write_wins() */
    bool allows_filtering;        /* set by ringlet_allow_filtering() */
    uint64_t random_id;           /* identifies the connection in the tables that it owns */
    int encoding;                 /* SQLITE_UTF8 or SQLITE_UTF16; 0 until it is needed */
    uint64_t uuid_ticks;          /* timestamp of the last timeuuid, in 100 ns units */
    int64_t interrupt_checked_us; /* time of the last check for an interrupt */
    uint64_t filter_count;        /* xFilter calls on all tables */
    uint64_t plan_count;          /* xBestIndex calls on all tables */
    struct vtabi_plan_history histories[251]; /* a cache, indexed by the remainder of a plan's id */
    struct cursor *cursors;                   /* the open cursors of all tables */
    struct vtabi_write_cache writes;
    struct vtabi_grouping grouping; /* whether GROUP BY and DISTINCT can do without sorting */
};

struct vtabi_binding {
    unsigned refs;
    struct model_schema *schema;     /* the snapshot; the binding holds a reference */
    const struct model_table *table; /* the CQL table in `schema` */
    /* by declared index, up to the last user column; NULL if it is hidden or was dropped */
    const struct model_column **columns;
    const struct model_type **sql_types; /* column id → SQL type (model/sql/time.h) */
    int *partition;                      /* declared index of each partition key column */
    int *clustering;                     /* declared index of each clustering column */
    int *declared_by_id;                 /* column id → declared index, or -1 */
    uint32_t id_count;                   /* length of `declared_by_id` */
    int *cells; /* declared indices of static and regular columns, ascending by column id */
    int cell_count;
    bool is_strict;                /* see vtabi_is_strict() */
    bool has_static;               /* one of the declared columns is static */
    bool has_unusable_constraints; /* vtabi_load_constraints() fails, and so do writes */
    bool has_undeclared;           /* the CQL table has a regular column that is not declared */
    /* Identifies the primary key's columns, types and order; never 0. Plans depend on these. */
    uint64_t key_layout;
    struct admin_replicas
        *replicas;           /* for EXPLAIN QUERY PLAN; NULL if not fetched or unavailable */
    bool replicas_requested; /* fetching `replicas` has been tried */
};

/* Returns the check for the new values and the operands of a column that has this format. SQLite
 * compares a column of numbers correctly, so that needs no strict one. */
static inline model_sql_check *vtabi_get_value_check(const struct vtabi_binding *binding,
                                                     enum vtabi_format format)
{
    return binding->is_strict && format != VTABI_FORMAT_NUMBER ? model_sql_check_strictly
                                                               : model_sql_check_value;
}

/* Scratch buffers for building a write. They are reused to avoid allocation. `pk` is the serialized
 * partition key, `pkey` the token and that key in comparable form, and `ckey` the clustering key.
 * `originals` holds the clustering values as written if `ckey` does not preserve them, as for the
 * decimal 1.50. */
struct vtabi_writer {
    struct base_buf value, pk, pkey, ckey, originals, row, static_row, mutation;
    struct base_buf old_key;            /* ringlet_key of the row to change */
    struct vtabi_write_facts statement; /* see vtabi_write_get_statement() */
};

/* The hidden columns, which let SQL access query options and row metadata. Each has a unique long
 * name (ringlet_ttl). It also has a short name (ttl), unless a column of the table has that name or
 * the definition specifies short_names='no'. */
enum vtabi_hidden_column {
    VTABI_ALLOW_FILTERING,
    VTABI_CONSISTENCY,
    VTABI_TTL,
    VTABI_WRITETIME,
    /* Only a table with a vector of floats has the following kinds. */
    VTABI_K,
    VTABI_EFFORT,
    VTABI_DISTANCE,
    VTABI_HIDDEN_KINDS
};
enum { VTABI_HIDDEN_NAMES = 2 };

struct vtabi_table {
    sqlite3_vtab base; /* must be first */
    struct vtabi_host *host;
    struct vtabi_table *next;
    struct vtabi_link *link; /* resolved at first use */
    bool may_use_link;       /* vtabi_check_access has passed */
    bool is_direct_only;     /* declared SQLITE_VTAB_DIRECTONLY; `link` is then never NULL */
    /* The link for which the table was declared SQLITE_VTAB_INNOCUOUS, which lets an untrusted
     * schema's views and triggers use it, or NULL. */
    const struct vtabi_link *innocuous_link;
    struct vtabi_binding *binding;
    char *schema, *name;                /* the SQLite database and table names */
    struct base_arena arena;            /* holds the parsed definition */
    struct base_arena constraint_arena; /* in the attach form, holds the stored definition */
    /* The definition, until vtabi_store_definition() has tried to store it; otherwise empty. */
    struct base_slice definition_to_store;
    struct base_slice definition_declared; /* the stored text that declared an attached table */
    struct base_slice keyspace, cql_name;
    /* the option node='…', which is a directory or a cluster's URL; empty if absent */
    struct base_slice node_spec;
    /* An owned table belongs to its definition (owned.c), and is found by `id`. */
    bool is_owned;
    bool has_other_key; /* it found a table by name whose primary key is not the definition's */
    struct base_uuid id;
    bool is_anonymous; /* it lists columns, and names neither a keyspace nor a table */
    bool is_mirrored;  /* it is in a database that mirrors a keyspace (mirror.h) */
    bool is_temporary; /* in temp, and kept in the temporary store by default */
    bool is_renamable; /* the definition names the CQL table, so RENAME is allowed */
    bool attached;     /* attach form; a shadow table records the columns */
    /* It takes its constraints from the stored definition, as the attach form always does. */
    bool follows_stored;
    bool is_new;           /* this connection has run its CREATE, and committed no write to it */
    bool was_altered;      /* SQLite was given the columns of an altered table */
    bool is_outdated;      /* the table has been altered since SQLite was given its columns */
    bool long_names_only;  /* short_names='no' */
    bool allows_filtering; /* allow_filtering=1 */
    /* last_write_wins=1 is in the arguments; or in them or the stored definition */
    bool declares_last_write_wins, last_write_wins;
    bool rejects_duplicates;                /* the primary key has ON CONFLICT ABORT */
    struct vtabi_usage write_usage;         /* of the current transaction (vtab/module.c) */
    const char *removed_constraint;         /* that of the arguments (struct vtabi_definition) */
    bool has_not_null;                      /* some column is NOT NULL */
    struct vtabi_declared_column *declared; /* the user columns with their types and collations */
    int column_count;                       /* number of user columns */
    int first_user_column;                  /* declared index of the first user column */
    /* declared index of the hidden column that tells an UPDATE what the scan read: the row's state
     * (vtabi_row_put_state()), followed in UPDATE ... FROM by its image
     * (vtab/sqlite/update_from.h) */
    int row_image_column;
    /* declared index of the user column that SQLite knows as the primary key, or -1 */
    int sql_key_column;
    /* declared index of ringlet_key_hex, which is the primary key in all other tables, or -1 */
    int hex_key_column;
    int row_key_column;                                 /* declared index of ringlet_key */
    int hidden[VTABI_HIDDEN_KINDS][VTABI_HIDDEN_NAMES]; /* declared indexes; -1 if absent */
    struct base_slice allow_filtering_name;             /* "allow_filtering" or its long name */
    /* The table takes part in its link's transaction, and has been written in it. */
    bool joined, wrote;
    bool has_warned;     /* that its writes are dated ahead of the clock */
    bool may_write;      /* the read-only check passed for the current transaction */
    unsigned sync_round; /* the link's `sync_round` at this table's last xSync, or 0 */
    /* An INSERT reads the connection's statements only if they may have changed. The
     * flag is cleared by xBegin and xSavepoint, one of which precedes every INSERT ... SELECT. The
     * number is the host's `plan_count` when no changeset was being applied to the table. */
    bool may_default_ttl;
    uint64_t plan_count_without_changeset;
    int scan_consistency; /* level of the latest scan, which the writes that follow it inherit */
    /* The name of a dropped column that the latest statement has read as NULL, or else NULL. */
    const struct base_slice *dropped_column_read;
    /* Whether an UPDATE ... FROM has started writing since the latest scan, and the rows it has
     * updated. */
    bool in_update_from;
    struct vtabi_key_set updated_keys;
    /* keys to which UPDATE OR REPLACE has moved rows since that scan */
    struct vtabi_key_set replaced_keys;
    /* What UPDATE has added to each static counter since the latest scan, by partition. */
    struct vtabi_key_set static_increments;
    struct vtabi_writer writer;
    struct cursor *spare_cursor;  /* a closed cursor, reused to avoid allocation */
    struct cursor *newest_cursor; /* the most recently opened cursor, while it is open */
};

/* host.c: connections and links. */

/* Returns a new host with one reference, or NULL if memory is exhausted. */
struct vtabi_host *vtabi_host_new(sqlite3 *db);
/* Returns the host of a connection that the caller is using, or NULL. It runs no SQL. */
struct vtabi_host *vtabi_host_find(const sqlite3 *db);
void vtabi_host_acquire(struct vtabi_host *host);
/* Drops a reference. The last one closes all links and frees the host. */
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
/* Finds or adds the link for the table's `node=` option, or for the default if it has none. It
 * neither opens the link nor checks access to it. */
BASE_MUST int vtabi_host_resolve_table_link(const struct vtabi_table *table,
                                            struct vtabi_link **out, struct base_err *err);
/* Returns a closed read of the link's session for node_read_open() to reuse, or NULL. */
struct node_read *vtabi_link_take_read(struct vtabi_link *link);
/* Closes `read`, which may be NULL, and keeps it for reuse or frees it. */
void vtabi_link_release_read(struct vtabi_link *link, struct node_read *read);
/* Opens the link's node; `create` allows a directory that does not exist yet. The caller must have
 * checked access. Returns CLOSED in the child of a fork that cannot use the node. */
BASE_MUST int vtabi_link_open(struct vtabi_link *link, const struct node_option *options,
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
/* Returns a new version 1 UUID for `time_ms`, in milliseconds since 1970, or for the present if that
 * is NULL. A connection's UUIDs for the present ascend. */
struct base_uuid vtabi_make_timeuuid(struct vtabi_host *host, const int64_t *time_ms);
/* Returns true if the connection stores and compares text as UTF-8. */
bool vtabi_host_is_utf8(struct vtabi_host *host);
/* Returns true if the connection of `host`, a struct vtabi_host, was interrupted. */
bool vtabi_host_is_interrupted(void *host);
/* Closes the node of every link except the temporary one, and clears the default link. Returns BUSY
 * if a cursor or a transaction is using any link. */
BASE_MUST int vtabi_host_close(struct vtabi_host *host, struct base_err *err);
/* Checks access to the connection's default link and opens it. `create` is as for
 * vtabi_link_open. */
BASE_MUST int vtabi_host_open_default_link(struct vtabi_host *host, bool create,
                                           struct vtabi_link **out, struct base_err *err);
/* Returns `rc`. If it is NOTFOUND, or INVALID as when CQL is prepared for a missing table, and the
 * open `link` is an empty store that the user did not choose, appends the advice to call
 * ringlet_connect. */
BASE_MUST int vtabi_suggest_connect(const struct vtabi_link *link, int rc, struct base_err *err);

/* access.c: what table definitions may reach. */

#define VTABI_ALLOW_LIST "~/.config/ringlet/allowed_hosts"

/* Which SQL may use a link through a table. */
enum vtabi_access {
    VTABI_ACCESS_NONE,
    VTABI_ACCESS_DIRECT, /* for the application's statements, but not for views and triggers */
    VTABI_ACCESS_FULL,
};
/* Tests whether the link is the directory beside the database file. A symbolic link at that path
 * does not qualify, because it points to some other directory. */
bool vtabi_is_own_directory(const struct vtabi_link *link, const char *schema);
/* Returns the access that the tables of `schema` have to the link. It may read the allow-list. */
enum vtabi_access vtabi_get_access(const struct vtabi_link *link, const char *schema);
/* Returns UNAUTHORIZED with a message that explains how to grant access to the link. */
BASE_MUST int vtabi_refuse_access(const struct vtabi_link *link, struct base_err *err);
/* Returns UNAUTHORIZED unless rows of `table` may be read and written through the link. It runs
 * SQL, so it must not be called from xCreate or xConnect. */
BASE_MUST int vtabi_check_access(const struct vtabi_table *table, const struct vtabi_link *link,
                                 struct base_err *err);
/* Returns UNAUTHORIZED if the current call of the SQL function `name` may come from something that
 * is stored in a database instead of from the application. */
BASE_MUST int vtabi_check_caller(sqlite3 *db, const char *name, struct base_err *err);
/* Takes the administrative functions from the connection permanently. Its SQL then reaches only the
 * default link, and in a cluster only the main database's keyspace. */
void vtabi_restrict(struct vtabi_host *host);
/* Returns UNAUTHORIZED if the connection is restricted. `what` is the feature that it tries. */
BASE_MUST int vtabi_check_admin(const struct vtabi_host *host, const char *what,
                                struct base_err *err);
/* Returns the credentials that were given for the link's cluster. The strings are borrowed. */
struct node_credentials vtabi_get_credentials(const struct vtabi_link *link);
/* Makes SQLite connect the tables again if one of them should lose SQLITE_VTAB_DIRECTONLY or gain
 * SQLITE_VTAB_INNOCUOUS, which only xConnect can declare. Does nothing within a transaction. */
void vtabi_reconnect_tables(struct vtabi_host *host);

/* define.c: declarations. */

/* Returns true if the column, which may be NULL, is the table's whole primary key and can identify
 * its rows in xUpdate. */
bool vtabi_can_be_sql_key(const struct model_table *schema, const struct model_column *column);
/* Returns true if SQLite compares and returns values of `type` correctly under this declaration. */
bool vtabi_is_declared_as(const struct vtabi_declared_column *declared,
                          const struct model_type *type);
/* Returns EXISTS, with the difference, unless a new definition may use `found`, an existing table
 * in `schema`. The definition's columns must have been translated for that snapshot. */
BASE_MUST int vtabi_check_definition(const struct vtabi_table *table,
                                     const struct vtabi_definition *definition,
                                     const struct model_schema *schema,
                                     const struct model_table *found, struct base_err *err);
/* Returns CONFLICT, and sets table->is_outdated, if `found` has other columns than the table has
 * declared, because it has been altered, or restored from a backup that precedes an alteration. */
BASE_MUST int vtabi_check_declared_columns(struct vtabi_table *table,
                                           const struct model_table *found, struct base_err *err);
/* Gives the table the constraints that the CQL table of `binding` stores, if it is in the attach
 * form or that table has been altered. After an error, which is INVALID or NOMEM, it has none.
 * Otherwise only verifies that no declared CHECK has been lost. It also returns INVALID if either
 * definition has a removed constraint. */
BASE_MUST int vtabi_load_constraints(struct vtabi_table *table, const struct vtabi_binding *binding,
                                     struct base_err *err);
/* Stores table->definition_to_store if the CQL table has no definition and the connection may
 * write, and returns true if it has done so. The link must be open. The function does nothing while
 * the link has a transaction or a scan, and only logs failures. */
bool vtabi_store_definition(struct vtabi_table *table);
/* Does the same for all tables of the database `schema` that use the link. */
void vtabi_store_definitions(const struct vtabi_link *link, const char *schema);
/* Creates the vector indexes that a new definition declares, unless its CQL table has them. Returns
 * EXISTS if one of them has another metric, or the error of CREATE INDEX. */
BASE_MUST int vtabi_create_declared_indexes(const struct vtabi_table *table, struct base_err *err);
/* Returns the CQL statement that creates such an index for a column of `found`, or NULL if memory is
 * exhausted. The caller frees it with sqlite3_free(). */
char *vtabi_format_vector_index(const struct model_table *found,
                                const struct vtabi_declared_column *declared);
/* Returns the kind of the column with this declared index, or VTABI_HIDDEN_KINDS if it has none. */
enum vtabi_hidden_column vtabi_get_hidden_kind(const struct vtabi_table *table, int column);
/* Returns true for a hidden column that says how to read, and restricts no rows. */
bool vtabi_is_option_column(const struct vtabi_table *table, int column);
/* Returns the declared index of the column with this name in SQL, or -1. Both names of a hidden
 * column yield the first. Whatever may name ringlet_key or a NAME_blob yields the former. */
int vtabi_find_column(const struct vtabi_table *table, struct base_slice name);
/* Declares table->declared and the hidden columns to SQLite, and sets the table's column
 * indexes. Sets the `written_name` of columns that need an alias in SQL. */
BASE_MUST int vtabi_declare_table(struct vtabi_table *table, struct base_err *err);

/* define.c: the shadow table NAME_columns, which records the declared columns of a table in the
 * attach form. For a table that has none, these functions do nothing. They return EXISTS if another
 * object has the name that the shadow table needs. */

struct vtabi_shadow {
    struct vtabi_declared_column *columns; /* in the table's arena */
    int count;                             /* 0 if there is no shadow table */
    bool lacks_collations;                 /* written by release 0.2.0; BINARY is assumed */
    bool has_definition;                   /* some column was declared by a stored definition */
};
/* Returns the declarations of the columns of `found`, in the table's arena, and sets its
 * `column_count`. Returns NULL if memory is exhausted. The `recorded` columns of the definition or
 * the shadow table come first. If the table `may_be_replaced` since its definition was checked, the
 * listed types take precedence, so that binding reports any difference. */
struct vtabi_declared_column *
vtabi_list_columns(struct vtabi_table *table, const struct model_schema *schema,
                   const struct model_table *found, struct vtabi_definition definition,
                   const struct vtabi_shadow *recorded, bool may_be_replaced);
BASE_MUST int vtabi_shadow_create(const struct vtabi_table *table, struct base_err *err);
BASE_MUST int vtabi_shadow_read(struct vtabi_table *table, struct vtabi_shadow *out,
                                struct base_err *err);
/* Renames the shadow table to match `name`, the new name of the virtual table. */
BASE_MUST int vtabi_shadow_rename(const struct vtabi_table *table, const char *name,
                                  struct base_err *err);
BASE_MUST int vtabi_shadow_drop(const struct vtabi_table *table, struct base_err *err);

/* host.c: read-only connections. The link need not be open. */

#define VTABI_PATH_SIZE 4096
#define VTABI_STORE_SUFFIX "-ringlet" /* of the data directory beside a database file */
/* Returns READONLY if the connection may not change the link's store or cluster. */
BASE_MUST int vtabi_check_writable(const struct vtabi_link *link, struct base_err *err);
/* Works like vtabi_check_writable(), but ignores PRAGMA query_only. Use it for statements to which
 * SQLite applies that pragma itself. */
BASE_MUST int vtabi_check_files_writable(const struct vtabi_link *link, struct base_err *err);

/* binding.c. */

/* Returns true if the virtual table finds `found` by its ID rather than by its name. */
bool vtabi_table_is_found_by_id(const struct vtabi_table *table, const struct model_table *found);
/* Looks the table up in the node's current schema, and refreshes the schema from the cluster before
 * it returns NOTFOUND. The caller releases *schema in any case. */
BASE_MUST int vtabi_table_look_up(const struct vtabi_table *table, struct model_schema **schema,
                                  const struct model_table **found, struct base_err *err);
/* Opens the table's link and binds the table to the current schema. Returns CLOSED after a fork,
 * NOTFOUND if the CQL table does not exist, STALE if it no longer matches the declaration, or the
 * error from opening the link. */
BASE_MUST int vtabi_table_bind(struct vtabi_table *table, struct base_err *err);
/* Binds the table for xBestIndex, as vtabi_table_bind() does. If the cluster cannot be opened, the
 * rest of the statement gets the same error without waiting again. */
BASE_MUST int vtabi_table_bind_for_plan(struct vtabi_table *table, struct base_err *err);
/* Returns what the running statement writes to the table. */
static inline struct vtabi_write_facts vtabi_table_classify_write(const struct vtabi_table *table)
{
    return vtabi_classify_write(table->host->db, &table->host->writes, table->name);
}
/* Returns the connected table of this name, or NULL. */
struct vtabi_table *vtabi_table_find(struct vtabi_host *host, const char *schema, const char *name);
struct vtabi_binding *vtabi_binding_acquire(struct vtabi_binding *binding);
void vtabi_binding_release(struct vtabi_binding *binding);
/* Returns the type by which the values of a column of the binding are converted to and from SQL. */
static inline const struct model_type *vtabi_get_sql_type(const struct vtabi_binding *binding,
                                                          const struct model_column *column)
{
    return binding->sql_types[column->id];
}
/* Returns the declaration of a column of the table's current binding, which must be declared. */
const struct vtabi_declared_column *vtabi_get_declaration(const struct vtabi_table *table,
                                                          const struct model_column *column);
/* Returns the SQL name of the user column with this declared index, without the table's name. */
struct base_slice vtabi_column_name(const struct vtabi_table *table, int column);

/* owned.c: the CQL tables that belong to a definition, and are created, renamed and dropped with it
 * (docs/decisions/0057). */

/* Returns a version 4 UUID, such as the ID of a new table. */
struct base_uuid vtabi_make_random_uuid(void);
/* Creates the CQL table for a definition that names neither a keyspace nor a table, in the
 * standalone store of the table's open link, or adopts a matching table that no definition owns.
 * Sets table->is_owned and table->id, unless a database without a file merely attaches that table.
 * Returns EXISTS if any other table has the name. */
BASE_MUST int vtabi_owned_create(struct vtabi_table *table,
                                 const struct vtabi_definition *definition, struct base_err *err);
/* Returns the CQL table of an owned virtual table in `schema`, a snapshot of the open link, or
 * NULL. It is found by its ID, except that a copy or a restored table is found by its name. */
const struct model_table *vtabi_owned_find(const struct vtabi_table *table,
                                           const struct vtabi_link *link,
                                           const struct model_schema *schema);
/* Returns NOTFOUND, with the possible reasons why a standalone store lacks the owned table. */
BASE_MUST int vtabi_owned_fail_not_found(const struct vtabi_table *table, struct base_err *err);
/* Prepares for a definition without a keyspace that cannot own its table, as in a cluster. Returns
 * EXISTS if the CQL table of that name was left by a definition that was renamed or dropped. */
BASE_MUST int vtabi_owned_prepare_attach(const struct vtabi_table *table, struct base_err *err);
/* Records that the DROP of such a definition leaves its CQL table, so that a later CREATE does not
 * bring the rows back. */
BASE_MUST int vtabi_owned_detach(const struct vtabi_table *table, struct base_err *err);
/* Undoes vtabi_owned_create() in the store after a later step of xCreate has failed. */
void vtabi_owned_cancel_create(struct vtabi_table *table);
/* Records the new name of an owned table, or its removal if `name` is NULL. `link` is the table's
 * open link if that is a standalone store, which is then changed when the transaction commits. If
 * it is NULL, a later connection changes the store. */
BASE_MUST int vtabi_owned_change(struct vtabi_table *table, struct vtabi_link *link,
                                 const char *name, struct base_err *err);
/* Sets table->is_owned and table->id if the store of the table's open link has a table that belongs
 * to the definition although the registry does not say so. */
BASE_MUST int vtabi_owned_find_lost_record(struct vtabi_table *table, struct base_err *err);
/* Completes the committed changes of the database `schema` that have not reached the store of the
 * open link, as after a crash. Within a transaction or on a read-only connection, it only makes
 * vtabi_owned_check_cql() refuse the affected names. Failures are only logged, because SQL finds
 * its tables by ID in any case. */
void vtabi_owned_recover(struct vtabi_link *link, const char *schema);

/* Reads the registries that the transaction is about to commit. Call it from the last xSync. */
BASE_MUST int vtabi_owned_prepare_commit(struct vtabi_link *link, struct base_err *err);
/* Marks the tables that those registries drop, so that they accept no write that the drop would
 * delete. Call it after the transaction's own writes have been applied. */
BASE_MUST int vtabi_owned_mark_drops(struct vtabi_link *link, struct base_err *err);
/* Removes the mark of a DROP that did not commit from a bound table. Call it from xBegin. */
BASE_MUST int vtabi_owned_cancel_drop(struct vtabi_table *table, struct base_err *err);
/* Changes the store according to the outcome. Call it from the last xCommit or xRollback. It runs
 * no SQL, and only logs failures. */
void vtabi_owned_end_transaction(struct vtabi_link *link, bool is_committed);
/* Returns INVALID if the CQL text contains a name that the open transaction has dropped or
 * reassigned. Until COMMIT, that name would mean different tables in CQL and in SQL. */
BASE_MUST int vtabi_owned_check_cql(struct vtabi_link *link, struct base_slice text,
                                    struct base_err *err);
/* Applies vtabi_owned_check_cql() to the name of a table that finds its CQL table by name. Writes
 * through it could otherwise go to a table that the commit deletes. */
BASE_MUST int vtabi_owned_check_alias(const struct vtabi_table *table, struct base_err *err);
/* Frees the link's state. The store is not changed. */
void vtabi_owned_free(struct vtabi_link *link);

/* txn.c. */

/* Adds the table to its link's transaction, starting one if necessary. Does nothing if the table
 * has already joined. */
BASE_MUST int vtabi_txn_join(struct vtabi_table *table, struct base_err *err);
/* Adds the open link to SQLite's transaction independently of its tables, so that it receives xSync
 * and xCommit. This locks the main database, unless that is replicated, and resets changes(). */
BASE_MUST int vtabi_txn_enlist(struct vtabi_link *link, struct base_err *err);
/* Removes the table from its link's transaction. When the last table leaves, the transaction ends,
 * and any writes that were not applied are discarded. */
void vtabi_txn_leave(struct vtabi_table *table);
/* Prepares the link's transaction for a read or write of a transactional table, and sets which
 * reads the session records for validation. It is the callback for
 * node_session_on_transactional_access(). `link` is a struct vtabi_link. */
BASE_MUST int vtabi_txn_prepare_access(void *link, bool writes, struct base_err *err);
/* The callbacks for node_session_set_tracker(), whose context is a struct vtabi_link. */
extern const struct node_tracker vtabi_txn_tracker;
/* Returns true if a cluster does not check the writes to the table, because the last one wins. */
static inline bool vtabi_table_is_blind(const struct vtabi_table *table)
{
    return (table->last_write_wins || table->host->last_write_wins) &&
           !table->binding->table->options.transactional;
}
/* Takes the exclusive locks that SQLite needs to commit its files, so that no reader can make it
 * fail later. Returns BUSY after the busy timeout. */
BASE_MUST int vtabi_txn_lock_files(struct vtabi_host *host, struct base_err *err);
/* Notes that a CREATE of the table, or a statement that copies rows from or to it, has failed.
 * SQLite's own tables would not have failed, so a script may go on to drop the original. */
void vtabi_txn_note_failed_copy(const struct vtabi_table *table);
/* Returns `sqlite_rc`, the result of a read or write of the table, and notes a failed copy. */
int vtabi_txn_note_result(const struct vtabi_table *table, int sqlite_rc);
/* Notes a DROP. If a copy has failed in the transaction, COMMIT will fail. */
void vtabi_txn_note_drop(struct vtabi_host *host);
/* Discards the reads that an autocommit SELECT has recorded. Call it when the statement ends. */
void vtabi_txn_end_statement(struct vtabi_link *link);
/* Returns true if the current SQL transaction has read a transactional table of the link. */
bool vtabi_txn_has_reads(struct vtabi_link *link);
/* Discards the reads of a read-only transaction if it has ended since they were made. */
void vtabi_txn_discard_ended_reads(struct vtabi_host *host);
/* Calls node_session_hold_snapshot() for a cursor of the link. */
BASE_MUST int vtabi_txn_hold_snapshot(struct vtabi_link *link, const struct model_table *schema,
                                      struct node_snapshot_hold *out, struct base_err *err);
/* Calls node_session_advance_snapshot() after a read of a change feed. */
BASE_MUST int vtabi_txn_advance_snapshot(struct vtabi_link *link, struct base_err *err);
/* Decides what a write statement outside BEGIN locks, if a cursor of `table` is about to make its
 * first read. `is_by_key` says whether that reads one partition. `history` is that of its plan. */
void vtabi_txn_choose_locks(const struct vtabi_table *table, bool is_by_key,
                            struct vtabi_plan_history *history);
/* Returns CONFLICT if the transaction has read the CQL table of table->binding, which another has
 * replaced. Its writes to the new one could not be validated. */
BASE_MUST int vtabi_txn_check_unread(const struct vtabi_table *table, struct base_err *err);
/* Returns INVALID if the open transaction has written the same CQL table through another URL of the
 * same cluster. Each URL has its own link, which buffers its own writes, so this table would not
 * see them. The table must be bound. */
BASE_MUST int vtabi_txn_check_cluster_alias(const struct vtabi_table *table, struct base_err *err);
/* Call it before dropping the table. SQLite sends no xSync or xCommit to a dropped table. If this
 * is the link's only table in the transaction, the reads and ringlet_cql writes that the session
 * holds would never be committed, so the link joins the transaction through ringlet_enlist. */
BASE_MUST int vtabi_txn_prepare_drop(const struct vtabi_table *table, struct base_err *err);
/* Prepares for a write by ringlet_cql. Inside BEGIN, and in a statement that writes a replicated
 * database, the write is deferred until the commit. */
BASE_MUST int vtabi_txn_prepare_cql_write(struct vtabi_link *link, struct base_err *err);
/* Call this after a CQL statement that may have written. If the link will get no xSync, but the
 * surrounding statement or transaction may change a database file, it syncs the store. */
BASE_MUST int vtabi_txn_finish_cql_write(struct vtabi_link *link, struct base_err *err);
/* Chooses how a conditional INSERT into the bound table is protected from concurrent ones. Returns
 * INVALID if the transaction cannot have the protection that the definition requires. Under
 * last-write-wins, only ON CONFLICT ABORT is protected. */
BASE_MUST int vtabi_txn_prepare_conditional_insert(const struct vtabi_table *table, unsigned *flags,
                                                   struct base_err *err);
/* Call it before the first write to a table that the current transaction has created. SQLite sends
 * such a table no xBegin, and no xRollbackTo until it has been told of a savepoint, which this
 * function brings about. Returns an SQLite result code. */
int vtabi_txn_begin_created(sqlite3_vtab *vtab);
/* Registers ringlet_enlist, an internal table through which a link joins the SQL transaction when
 * none of its tables is written. Returns an SQLite result code. */
int vtabi_txn_register_enlist_table(struct vtabi_host *host);
/* The transaction methods of the module, from xBegin to xRollbackTo. They return SQLite result
 * codes. */
int vtabi_txn_begin(sqlite3_vtab *vtab);
int vtabi_txn_sync(sqlite3_vtab *vtab);
int vtabi_txn_commit(sqlite3_vtab *vtab);
int vtabi_txn_rollback(sqlite3_vtab *vtab);
int vtabi_txn_savepoint(sqlite3_vtab *vtab, int level);
int vtabi_txn_release(sqlite3_vtab *vtab, int level);
int vtabi_txn_rollback_to(sqlite3_vtab *vtab, int level);

#endif
