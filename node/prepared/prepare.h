/* Transactions of a standalone store that an SQLite database file decides (README.md). This is the
 * side of the writer, and of other connections to that file. */
#ifndef NODE_PREPARED_PREPARE_H
#define NODE_PREPARED_PREPARE_H

#include "base/bytes.h"

struct base_file;
struct node;
struct node_session;

/* A file has committed a transaction if its registry has this text, with the ID, as a `node`. */
#define NODE_DECISION_FORMAT "commit %llu"

/* What a caller knows about a prepared transaction. The numbers are sent to the owner. */
enum node_verdict_of_file {
    NODE_FILE_UNREAD,    /* the owner must read the file */
    NODE_FILE_COMMITTED, /* the file has durably committed it */
    NODE_FILE_LACKS,     /* the writer has given up, and the file's latest state lacks it */
    NODE_FILE_CANCELLED, /* the file will never commit it */
    NODE_FILE_PENDING,   /* the writer is still preparing it, and has added schema changes */
};

/* A writer's right to prepare a transaction. It is zero while there is none. */
struct node_preparation {
    struct base_file *slot;
    uint64_t id;
};

/* Waits until no other writer of the store has that right. Returns BUSY after several seconds. */
BASE_MUST int node_prepare_begin(struct node_session *session, struct node_preparation *out,
                                 struct base_err *err);
/* Validates the session's transaction, and makes it durable but not visible. `file` identifies the
 * deciding database as it would an owning one. `changes` has encoded schema changes, each with its
 * length as a varint, that precede the rows. An owner that cannot prepare commits the rows instead,
 * which leaves node_txn_has_writes() false. The errors are those of node_txn_apply(). */
BASE_MUST int node_prepare(struct node_session *session, const struct node_preparation *preparation,
                           const char *file, struct base_slice changes, struct base_err *err);
/* Completes or discards the transaction, and gives up the right. After a failure, the next use of
 * the store tries again. Only the cancellation keeps the right if it fails. */
BASE_MUST int node_prepare_end(struct node_session *session, struct node_preparation *preparation,
                               enum node_verdict_of_file verdict, struct base_err *err);

/* Returns false if the store has no prepared transaction. It reads only memory. */
bool node_may_have_prepared(const struct node *node);

/* The last transaction of a store that was prepared, if it has not been committed there. */
struct node_prepared {
    uint64_t id;       /* 0 if there is none */
    bool is_discarded; /* its file lacked it, or was missing */
    bool has_writer;
    struct base_buf file;
};
/* The caller frees out->file. An unreadable transaction counts as none. */
void node_find_prepared(struct node *node, struct node_prepared *out);
/* Has the owner act on the verdict, unless it no longer has the transaction `id`. */
BASE_MUST int node_settle(struct node_session *session, uint64_t id,
                          enum node_verdict_of_file verdict, struct base_err *err);

/* The routines of the SQLite that the process uses. Without them, libsqlite3 is loaded if a file
 * must be read. They must stay valid. */
struct sqlite3;
struct node_sqlite {
    int (*open)(const char *path, struct sqlite3 **db, int flags, const char *vfs);
    int (*exec)(struct sqlite3 *db, const char *sql, int (*row)(void *, int, char **, char **),
                void *arg, char **message);
    int (*close)(struct sqlite3 *db);
};
void node_use_sqlite(const struct node_sqlite *routines);

#endif
