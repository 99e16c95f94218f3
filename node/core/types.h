/* Parameter and result types of the public API (node/client.h). */
#ifndef NODE_CORE_TYPES_H
#define NODE_CORE_TYPES_H

#include <math.h>

#include "model/row/mutation.h"
#include "node/config/config.h"

/* Options of node_query_run(). `page_size` is in rows; CQL_PAGE_SIZE_NONE disables paging.
 * `paging_state` is empty, or comes from the previous result. */
struct node_query_options {
    int consistency, serial_consistency;
    int32_t page_size;
    struct base_slice paging_state;
    /* A remote client chose `page_size`, so the page_size guardrail applies to it. Otherwise the
     * size is lowered to what the guardrail permits. */
    bool is_page_size_exact;
    /* Only the last page may be empty, as for a driver. The query may then time out among
     * tombstones. */
    bool refuses_empty_pages;
    size_t result_bytes_max; /* the limit on the encoded rows of a page, or 0 for 1 GiB */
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
    struct model_write spec;
    void (*done)(struct node_async_write *write);
    int rc; /* the result, as for node_write() */
    struct base_err err;
    uint64_t space[192]; /* reserved for the node */
};

/* The task under which `ringlet help` lists a command, in the order of that list. */
enum node_command_group {
    NODE_GROUP_NONE, /* a subcommand, which the help of its parent command lists */
    NODE_GROUP_START,
    NODE_GROUP_QUERY,
    NODE_GROUP_NODE,
    NODE_GROUP_RING,
    NODE_GROUP_MEMBERSHIP,
    NODE_GROUP_REPAIR,
    NODE_GROUP_MAINTENANCE,
    NODE_GROUP_MONITORING,
    NODE_GROUP_OFFLINE,
    NODE_GROUP_COUNT
};
/* One flag in the help of a command. */
struct node_command_flag {
    const char *syntax; /* every spelling and the value, such as "-f, --file FILE" */
    const char *text;   /* the effect, with the unit and the default; no final period */
};
/* Builds node_command_help.flags from {syntax, text} pairs. Use it only at file scope. */
#define NODE_COMMAND_FLAGS(...) ((const struct node_command_flag[]){__VA_ARGS__, {NULL, NULL}})
/* The help of a command, from which `ringlet help`, the man page and the dashboard are generated.
 * The texts are not wrapped. */
struct node_command_help {
    const char *name;      /* a subcommand has two words, such as "cluster create" */
    const char *arguments; /* as in a usage line, or "" if the command takes none */
    enum node_command_group group;
    const char *summary;                   /* one imperative line without a final period */
    const char *description;               /* full sentences; a newline separates paragraphs */
    const struct node_command_flag *flags; /* NULL, or an array that ends with a NULL syntax */
    const char *examples;                  /* shell commands, separated by newlines */
};

/* The context of a conditional insert in its SQL transaction (node_insert_if_absent()). */
enum node_insert_flag {
    NODE_INSERT_ONLY_ROW = 1,    /* it is the only write of an autocommit statement */
    NODE_INSERT_AFTER_BEGIN = 2, /* the transaction is explicit */
    NODE_INSERT_BLIND = 4,       /* in a cluster, it may overwrite a concurrent insert */
    /* An existing row fails the whole transaction, and nothing can observe when that happens. A
     * cluster may then leave the test to the commit. */
    NODE_INSERT_DEFERRABLE = 8,
};

/* How a transaction's protocol keeps a write from relying on an outdated read. From
 * NODE_PROTECT_RECORD on, the reader sets model_read.prefers_own_writes. */
enum node_protection {
    NODE_PROTECT_NOTHING,  /* the reader has no part in it */
    NODE_PROTECT_SNAPSHOT, /* the read sees a snapshot of the store, and may take locks */
    NODE_PROTECT_RECORD,   /* the session records the rows, and the commit checks them */
    NODE_PROTECT_VALUES,   /* the reader passes the values it uses to node_txn_note_values() */
};

/* Specifies which of a session's reads of transactional tables must together form one consistent
 * snapshot (node_txn_set_read_scope). While the session's transaction is open, all of them must. */
enum node_read_scope {
    NODE_READS_SEPARATE,    /* none: each partition is read at its own moment */
    NODE_READS_STATEMENT,   /* the first NODE_STATEMENT_READS_MAX reads of an autocommit SELECT */
    NODE_READS_TRANSACTION, /* all reads since node_txn_discard_reads */
    /* Like NODE_READS_TRANSACTION, for a caller that cannot always tell when a transaction has
     * ended. The recorded reads may then belong to an earlier transaction and fail validation again
     * and again. They are therefore discarded once they have caused an error, which is always the
     * retryable CONFLICT. */
    NODE_READS_UNKNOWN_START,
};
enum { NODE_STATEMENT_READS_MAX = 16 };

/* How a read protects the writes that may depend on it (docs/design/transactions.md#plain-cql). */
enum node_tracking {
    NODE_TRACK_NONE,     /* no write of the same transaction can follow */
    NODE_TRACK_RECORDED, /* the commit fails if it writes a row that has changed since the read */
    NODE_TRACK_LOCKED,   /* the read also waits for other writers, and keeps them waiting */
};
/* How a read of a standalone store takes part in a transaction (node/serial/isolation.h). */
enum node_isolation {
    NODE_ISOLATION_NONE,        /* it sees the present state */
    NODE_ISOLATION_STATEMENT,   /* it sees the snapshot, which ends with the last hold */
    NODE_ISOLATION_TRANSACTION, /* the snapshot lasts until node_txn_discard_reads() */
    /* Likewise, but the caller may have missed the end of the previous transaction. Each read
     * therefore moves the snapshot to the present, or fails with CONFLICT. */
    NODE_ISOLATION_UNSURE,
    NODE_ISOLATION_LOCK_PARTITION, /* it locks its partition until the transaction ends */
    NODE_ISOLATION_LOCK_TABLES,    /* it locks its table, and more reads may follow */
};
/* The callbacks of node_session_set_tracker(). They run on the session's thread. */
struct model_read;
struct model_table;
struct node_tracker {
    /* Is called before each read of a standalone store. */
    enum node_isolation (*choose_isolation)(void *ctx);
    /* Is called before a read of the checked or the conditional protocol. The latter takes no
     * locks. */
    enum node_tracking (*choose_tracking)(void *ctx, const struct model_table *table);
    /* Returns how long the session may wait for a lock. */
    uint64_t (*get_busy_timeout_ns)(void *ctx);
    /* Returns true if those two protocols are to protect the table's writes from lost updates. */
    bool (*is_protected)(void *ctx, const struct model_table *table);
    /* Returns true if checked commits are to use LOCAL_SERIAL. */
    bool (*is_local_serial)(void *ctx);
    /* Is called before the read `cmd` of a cluster's transactional table, and should call
     * node_txn_set_read_scope(). A `cmd` of NULL announces a write, for which it may open the
     * session's transaction. If it returns an error, the access fails. May be NULL. */
    int (*prepare_access)(void *ctx, const struct model_read *cmd, struct base_err *err);
};

/* Properties of a write of SQL, for node_write_rows(). */
enum node_write_flag {
    NODE_WRITE_GIVEN_TIMESTAMP = 1, /* the application chose its timestamp */
    NODE_WRITE_BLIND = 2,           /* in a cluster, the last write wins */
    NODE_WRITE_WHOLE_ROW = 4, /* its last mutation depends on its row, whichever columns it has */
    NODE_WRITE_NEW_ROW = 8,   /* the row of its first mutation must still be absent at the commit */
    /* In a standalone store, the commit returns CONFLICT unless the table is still empty. The
     * transaction must write no other table. */
    NODE_WRITE_EMPTY_TABLE = 16,
    NODE_WRITE_FOUND_ROW = 32, /* it changes a row that the statement has read */
};

/* The default keyspace. A standalone store creates it, with one replica, when a schema change first
 * needs it. In a cluster that change fails with an error that shows how to create it. */
#define NODE_DEFAULT_KEYSPACE "public"

/* The largest result of node_max_grouped_reads(). It is a power of two. */
#define NODE_GROUPED_READS_MAX 128u

#endif
