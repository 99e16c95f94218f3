/* Ringlet's C API, which reads and writes tables as Apache Arrow streams. It is exported by
 * ringlet.so, needs no SQLite, and shares open stores with the SQL connections of the process.
 *
 * A function that can fail returns 0 or an errno value, and describes the failure in *error unless
 * that is NULL. So do the callbacks of a stream, through get_last_error(). The values are:
 *
 *   EINVAL     The request or its data is invalid.       EINTR      It was interrupted.
 *   ENOENT     The store or the table does not exist.    EAGAIN     It may succeed later.
 *   EEXIST     The table or the row exists.              ETIMEDOUT  Its outcome is unknown.
 *   EACCES     It is not permitted.                      EBADF      The handle predates a fork().
 *   ENOMEM, ENOSPC and EIO have their usual meanings.
 *
 * Strings are UTF-8. Arguments are borrowed only for the call. In a struct of options, zero selects
 * the default, and a NULL struct selects all defaults.
 *
 * A store is thread-safe. A stream or a feed may be used by any one thread at a time, and may
 * outlive its store. Arrays may outlive their stream. A forked child may use its parent's stores,
 * but can only release its parent's streams and feeds.
 *
 * A table is named by its CQL name, [KEYSPACE.]TABLE (docs/dataframes.md). A part without double
 * quotes is read in lower case, and as written only if there is no such table. */
#ifndef RINGLET_H
#define RINGLET_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
#define RINGLET_API extern "C" __attribute__((visibility("default")))
#else
#define RINGLET_API __attribute__((visibility("default")))
#endif

/* These definitions are from https://arrow.apache.org/docs/format/CDataInterface.html. */
#ifndef ARROW_C_DATA_INTERFACE
#define ARROW_C_DATA_INTERFACE

#define ARROW_FLAG_DICTIONARY_ORDERED 1
#define ARROW_FLAG_NULLABLE 2
#define ARROW_FLAG_MAP_KEYS_SORTED 4

struct ArrowSchema {
    const char *format;
    const char *name;
    const char *metadata;
    int64_t flags;
    int64_t n_children;
    struct ArrowSchema **children;
    struct ArrowSchema *dictionary;
    void (*release)(struct ArrowSchema *);
    void *private_data;
};

struct ArrowArray {
    int64_t length;
    int64_t null_count;
    int64_t offset;
    int64_t n_buffers;
    int64_t n_children;
    const void **buffers;
    struct ArrowArray **children;
    struct ArrowArray *dictionary;
    void (*release)(struct ArrowArray *);
    void *private_data;
};
#endif

#ifndef ARROW_C_STREAM_INTERFACE
#define ARROW_C_STREAM_INTERFACE

struct ArrowArrayStream {
    int (*get_schema)(struct ArrowArrayStream *, struct ArrowSchema *out);
    int (*get_next)(struct ArrowArrayStream *, struct ArrowArray *out);
    const char *(*get_last_error)(struct ArrowArrayStream *);
    void (*release)(struct ArrowArrayStream *);
    void *private_data;
};
#endif

struct ringlet_error {
    char message[1024];
};

/* Stores. */

struct ringlet_store;

struct ringlet_open_options {
    const char *keyspace;    /* of unqualified table names; the default is "public" */
    const char *consistency; /* of reads and writes; the default is "LOCAL_QUORUM" */
    const char *secret_file, *ca, *certificate, *key; /* paths, as for ringlet_connect() in SQL */
    int read_only; /* refuses writes, and does not create a missing store */
    /* Makes SIGINT act like ringlet_interrupt(), if the process has a handler for that signal. The
     * handler still runs. This is for interpreters, which defer their own handling. */
    int stop_on_sigint;
};

/* Opens a store. `location` is the URL of a cluster, a data directory, or the path of a SQLite
 * database, which stands for the directory PATH-ringlet. The database file itself is never opened.
 * A path that does not exist is that of a database, unless it ends in "/" or "-ringlet". A URL
 * may end in /KEYSPACE instead of the option `keyspace`; only SQL reaches its ordinary tables. */
RINGLET_API int ringlet_open(const char *location, const struct ringlet_open_options *options,
                             struct ringlet_store **out, struct ringlet_error *error);
/* Releases the handle, which may be NULL. No other call may be using it. */
RINGLET_API void ringlet_close(struct ringlet_store *store);
/* Makes the streams, imports and feeds that have been started fail with EINTR. Later ones are not
 * affected. A signal handler may call this function. */
RINGLET_API void ringlet_interrupt(struct ringlet_store *store);
/* Returns the canonical path of the data directory, or the cluster's URL. The store owns it. */
RINGLET_API const char *ringlet_get_location(const struct ringlet_store *store);

enum { RINGLET_NAME_SIZE = 512 };
/* Sets `out` to the CQL name of an existing table, in the form "KEYSPACE"."TABLE". */
RINGLET_API int ringlet_find_table(struct ringlet_store *store, const char *table,
                                   char out[RINGLET_NAME_SIZE], struct ringlet_error *error);

/* The strings are valid only during the callback of ringlet_list_tables(). */
struct ringlet_table_info {
    const char *keyspace, *name; /* exact, without quotes */
    /* The arguments with which CREATE VIRTUAL TABLE takes over a table that a frame has created. It
     * is NULL for any other table. */
    const char *definition;
    int is_owned; /* nonzero if a database file owns the table, so that no other can take it over */
};
/* Calls `each` on the caller's thread for all tables and materialized views outside the system's
 * keyspaces, in the order of their names. */
RINGLET_API int ringlet_list_tables(struct ringlet_store *store,
                                    void (*each)(void *context, const struct ringlet_table_info *),
                                    void *context, struct ringlet_error *error);
/* Drops a table with its rows and indexes. Returns EINVAL if it has materialized views, or if a
 * database file owns it, in which case SQL's DROP TABLE must drop it. */
RINGLET_API int ringlet_drop_table(struct ringlet_store *store, const char *table,
                                   struct ringlet_error *error);

/* Reading. */

struct ringlet_filter {
    const char *column;
    /* "=", "!=", "<", "<=", ">", ">=", "IN", "NOT IN", "IS NULL" or "IS NOT NULL" */
    const char *op;
    /* JSON, as for CQL's fromJson(); an array of such values for IN and NOT IN. A null test ignores
     * it. A text column takes only strings. {"literal": "0x00"} is the string "0x00", except that
     * a text column refuses it, so a binding can pass its blobs, decimals and times that way. */
    const char *value;
};

struct ringlet_export_options {
    /* The default is all columns. "ttl" and "writetime" name SQL's hidden columns. */
    const char *const *columns;
    size_t column_count;
    const struct ringlet_filter *filters; /* a row must match all of them */
    size_t filter_count;
    int ttl, writetime; /* these append that column, and require a row's values to agree on it */
};

/* Starts a scan of the committed rows of `table`. The caller releases *out. A column has the Arrow
 * type of the frame that created it, or that of its DECIMAL(p,s). The stream fails with EINVAL at a
 * value that this type cannot hold. */
RINGLET_API int ringlet_export(struct ringlet_store *store, const char *table,
                               const struct ringlet_export_options *options,
                               struct ArrowArrayStream *out, struct ringlet_error *error);
/* Works like ringlet_export(), but returns numbers in place of text: decimal128(38, 0) for a
 * VARINT, and decimal128(38, 18) for a DECIMAL without a size, unless that is in the partition key.
 * */
RINGLET_API int ringlet_export_numbers(struct ringlet_store *store, const char *table,
                                       const struct ringlet_export_options *options,
                                       struct ArrowArrayStream *out, struct ringlet_error *error);
/* Works like ringlet_export(), but gives every column the default type for its CQL type. */
RINGLET_API int ringlet_export_cql_types(struct ringlet_store *store, const char *table,
                                         const struct ringlet_export_options *options,
                                         struct ArrowArrayStream *out, struct ringlet_error *error);

/* Writing. */

struct ringlet_import_options {
    /* The primary key. A new table needs it. If it is given for another table, it must match. */
    const char *const *partition_key;
    size_t partition_key_count;
    const char *const *clustering_key;
    size_t clustering_key_count;
    const char *with; /* CQL options, as after WITH; an existing table must already have them */
    /* The columns of the stream that hold each row's TTL in seconds and its write time in
     * microseconds. They are not stored as columns. */
    const char *ttl_column, *writetime_column;
    /* Is called now and then on the caller's thread, with the number of rows processed. A result
     * other than zero interrupts the import. */
    int (*progress)(void *context, uint64_t rows);
    void *context;
};

/* The outcome of an import, which is also set after a failure. The first `written` rows of the
 * stream are stored, the next `uncertain` rows may be, and the others are not. */
struct ringlet_import_result {
    uint64_t written, uncertain;
};

/* Writes the rows of `stream` to `table`, which it creates if necessary. It updates the rows that
 * exist, and inserts the others. The write is atomic in an embedded store. The function
 * always releases the stream. `result` may be NULL. */
RINGLET_API int ringlet_import(struct ringlet_store *store, const char *table,
                               struct ArrowArrayStream *stream,
                               const struct ringlet_import_options *options,
                               struct ringlet_import_result *result, struct ringlet_error *error);
/* Works like ringlet_import(), but fails with EEXIST unless it creates the table. */
RINGLET_API int ringlet_import_new(struct ringlet_store *store, const char *table,
                                   struct ArrowArrayStream *stream,
                                   const struct ringlet_import_options *options,
                                   struct ringlet_import_result *result,
                                   struct ringlet_error *error);

/* Change feeds (docs/cdc.md). */

struct ringlet_feed;

/* Opens the table's feed after `cursor`, or at the oldest retained change if that is NULL. */
RINGLET_API int ringlet_feed_open(struct ringlet_store *store, const char *table,
                                  const char *cursor, struct ringlet_feed **out,
                                  struct ringlet_error *error);
/* Sets *event to a JSON object that is valid until the next call, or to NULL if there is no new
 * event yet. Its members are the columns cursor, id, op, key, cells, writetime, ttl and event of
 * ringlet_changes, unless they are NULL. The call may be repeated after EAGAIN and ETIMEDOUT. */
RINGLET_API int ringlet_feed_next(struct ringlet_feed *feed, const char **event,
                                  struct ringlet_error *error);
RINGLET_API void ringlet_feed_close(struct ringlet_feed *feed); /* accepts NULL */

/* For the Python package. Given PyCapsule_New and PyCapsule_GetPointer, returns a new capsule that
 * owns a released stream, or NULL with an exception set. The caller holds the GIL. */
RINGLET_API void *ringlet_new_capsule(void *(*create)(void *, const char *, void (*)(void *)),
                                      void *(*get_pointer)(void *, const char *));

#endif
