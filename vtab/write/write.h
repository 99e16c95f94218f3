/* Writing: xUpdate, and the rows and cells that it builds. */
#ifndef VTAB_WRITE_WRITE_H
#define VTAB_WRITE_WRITE_H

#include "vtab/read/read.h"
#include "vtab/sqlite/statement.h"

/* How an INSERT treats a column. The values of several possible INSERTs are combined by OR. */
enum vtabi_naming { VTABI_NAMED = 1, VTABI_OMITTED = 2, VTABI_IN_DOUBT = 3 };
enum vtabi_insert_flag {
    VTABI_INSERT_OR_ABORT = 1,
    VTABI_INSERT_BY_POSITION = 2, /* it has no list of columns */
    VTABI_INSERT_SELECTS_TTL = 4, /* INSERT INTO table(..., ttl, ...) SELECT ... */
    VTABI_INSERT_OMITS_DEFAULT = 8,
    VTABI_INSERT_PLAIN = 16, /* it has no OR clause */
};

/* The columns that the latest statement's INSERTs name (column_lists.c). */
struct vtabi_column_lists {
    struct base_buf lists, merged;
    struct base_buf text; /* a prefix of the statement's text that decides `lists`, or empty */
    uint64_t epoch;       /* of the schema */
    /* The statement and its first register. They are only compared, as they may have been freed. */
    const void *statement, *first_value;
    int step_count, prepare_count; /* the statement's counters, unless it is direct */
    bool is_direct;                /* it is itself the only INSERT */
    bool has_results;
    bool is_pinned;          /* it is still running */
    unsigned unpinned_count; /* of the rows since the last savepoint */
};

/* Rows that wait for the lookup which decides about their defaults (defaults.c). */
struct vtabi_deferred_rows {
    struct base_buf mutations, is_default; /* as node_upsert_rows() takes them */
    struct model_write spec;
    struct vtabi_binding *binding; /* a reference, or NULL */
    unsigned flags;                /* a set of enum node_insert_flag */
    const void *first_value;       /* identifies the statement */
};

/* Scratch buffers for building a write. They are reused to avoid allocation. `pk` is the serialized
 * partition key, `pkey` the token and that key in comparable form, and `ckey` the clustering key.
 * `originals` holds the clustering values as written if `ckey` does not preserve them, as for the
 * decimal 1.50. */
struct vtabi_writer {
    struct base_buf value, pk, pkey, ckey, originals, row, static_row, mutation;
    struct base_buf old_key;            /* ringlet_key of the row to change */
    struct vtabi_write_facts statement; /* see vtabi_write_get_statement() */
    struct vtabi_column_lists columns;
    struct vtabi_deferred_rows deferred;
};

/* The state of one xUpdate call. */
struct vtabi_write {
    struct vtabi_table *table;
    struct vtabi_binding *binding;
    const struct model_table *schema;
    struct vtabi_writer *writer; /* the table's scratch buffers */
    sqlite3_value **argv;        /* the new row's values by declared column; NULL for DELETE */
    bool insert;
    bool is_classified;     /* writer->statement describes this call */
    bool is_from_changeset; /* it is an INSERT of sqlite3changeset_apply() */
    unsigned insert_flags;  /* a set of enum vtabi_insert_flag */
    const uint8_t *naming;  /* INSERT: an enum vtabi_naming for each user column */
    bool may_be_in_doubt;   /* one may be VTABI_IN_DOUBT */
    bool needs_absence;     /* the INSERT fails or does nothing if the row exists */
    bool has_static_values; /* the partition is known to have some, so static defaults are unused */
    bool has_bad_value;     /* the error is that a column's type refuses a value */
    struct base_slice image; /* UPDATE ... FROM: the row as the statement read it, or empty */
    bool has_ttl;            /* an UPDATE assigns the hidden column */
    bool has_writetime;      /* the statement gives the hidden column a value */
    int conflict;            /* SQLite's conflict mode, such as SQLITE_REPLACE */
    int64_t ts;              /* the write timestamp, in microseconds */
    int64_t now_s;           /* the current time in seconds, or 0 until a cell needs it */
    /* the expiry times of the regular and the static values that are written */
    int64_t expires_s, static_expires_s;
    int consistency;
    bool local_serial;          /* a conditional insert (LWT) uses LOCAL_SERIAL */
    struct vtabi_row *old;      /* the existing row, if it was read */
    unsigned dependencies;      /* NODE_WRITE_WHOLE_ROW and NODE_WRITE_NEW_ROW */
    struct base_slice old_pkey; /* UPDATE: the partition of the row */
    struct base_slice state;    /* UPDATE: see vtabi_row_put_state() */
    /* The zeros among the new key's NUMERIC values, and a bit for each that is stored as -0.0. */
    unsigned zero_count, negative_zeros;
    struct sql_current_time current_time; /* for DEFAULT CURRENT_TIMESTAMP */
    struct base_err *err;
    int sqlite_rc; /* if not 0, overrides the SQLite result code derived from the error */
};

/* Returns the facts about the statement that writes the row. Most rows never need them. */
static inline const struct vtabi_write_facts *vtabi_write_get_statement(struct vtabi_write *w)
{
    if (!w->is_classified)
        w->writer->statement = vtabi_table_classify_write(w->table);
    w->is_classified = true;
    return &w->writer->statement;
}

/* Returns the schema column for a declared index, or NULL if it was dropped. */
static inline const struct model_column *vtabi_write_get_column(const struct vtabi_write *w,
                                                                int column)
{
    return w->binding->columns[column];
}

/* Returns true if the statement gives the declared column a value. */
bool vtabi_is_assigned(const struct vtabi_write *w, int column);
/* Returns INVALID if the statement assigns a hidden column that a vector adds,
 * or gives a dropped column a value. An INSERT may give any of them NULL. */
BASE_MUST int vtabi_check_assignable(const struct vtabi_write *w);
/* Returns true if the default of this user column would replace a NULL. */
bool vtabi_takes_default(struct vtabi_write *w, int column);
/* Chooses the UUIDs that the row's defaults need. Call it once for a row that may take defaults,
 * before the following functions. Returns INVALID if the row needs SQL_DEFAULT_EXPRESSION. */
BASE_MUST int vtabi_prepare_defaults(struct vtabi_write *w);
/* Returns the value to write to an assigned user column that has not been dropped. This is the
 * statement's value, except that an INSERT treats empty text for a non-text type as NULL, and that
 * the default replaces NULL if an INSERT omits it, or under OR REPLACE if it is NOT NULL. */
void vtabi_get_new_value(struct vtabi_write *w, int column, struct model_sql_value *out);
/* Returns true if that value is NULL. */
bool vtabi_is_new_value_null(struct vtabi_write *w, int column);
/* Appends a result of vtabi_get_new_value() other than NULL to the writer's `value`. Returns
 * INVALID if the column cannot hold it. */
BASE_MUST int vtabi_serialize_new_value(struct vtabi_write *w, int column,
                                        const struct model_sql_value *value);
/* Prefixes the error's text with "table.column: " and returns rc. */
int vtabi_wrap_write_error(const struct vtabi_write *w, int column, int rc);
/* Returns the write's current time in seconds. The clock is read at the first call. */
int64_t vtabi_write_get_now_s(struct vtabi_write *w);
/* How much of a row a write contains. A whole row has a row marker (its primary key liveness), and
 * in an UPDATE also the unassigned values of w->old. */
enum vtabi_extent {
    VTABI_ASSIGNED_COLUMNS,
    VTABI_WHOLE_ROW,
    VTABI_REPLACING_ROW, /* a whole row, with a tombstone for the one that has its key */
};
/* These build w->writer->row or w->writer->static_row. They set *wrote, and leave the buffer empty
 * if there is nothing to write. They return INVALID if a value is invalid or its expiry time is
 * unknown. */
BASE_MUST int vtabi_build_row(struct vtabi_write *w, enum vtabi_extent extent, bool *wrote);
BASE_MUST int vtabi_build_static_row(struct vtabi_write *w, bool *wrote);
/* These build the tombstones for a row, and for a partition's static values. */
BASE_MUST int vtabi_build_row_deletion(struct vtabi_write *w);
BASE_MUST int vtabi_build_static_deletion(struct vtabi_write *w);

/* Checks an INSERT into a counter table. Returns INVALID if its conflict mode is not ABORT or if
 * all its counters are NULL. Other tables always pass. */
BASE_MUST int vtabi_check_counter_insert(struct vtabi_write *w);

/* keys.c. */

/* Builds the new row's key, without a clustering key if `is_static` is set. NUMERIC has only one
 * zero, but CQL and releases up to 0.8.0 can store it as -0.0. The key takes the signs of such a
 * row, unless that would move an updated row, or else those of such a partition. The result is in
 * the writer, and w->consistency must be set. Returns INVALID if a value is NULL or unsuitable, or
 * the error of a read. */
BASE_MUST int vtabi_build_key(struct vtabi_write *w, bool is_static);
/* Splits the key of the row to change into the partition key and the clustering key, which are
 * contiguous in the writer's `old_key`. Returns INVALID if it is malformed. */
BASE_MUST int vtabi_split_key(struct vtabi_write *w, sqlite3_value *key_argument,
                              struct base_slice *pkey, struct base_slice *ckey);
/* Reads the live row with this key, or the partition's static row if `ckey` is empty, and sets
 * *found. Expiry is evaluated at `now_s`, or at the current time if that is 0. The caller must call
 * vtabi_close_probe() when it has finished with the row. */
BASE_MUST int vtabi_probe(struct vtabi_write *w, struct base_slice pkey, struct base_slice ckey,
                          int64_t now_s, struct model_live_row *live, bool *found);
/* Closes the read of vtabi_probe(), if it is open. */
void vtabi_close_probe(struct vtabi_write *w);

/* constraints.c. A violation sets w->sqlite_rc. */

/* Returns a constraint error, with SQLite's message, if the statement would write NULL to a NOT
 * NULL column. An INSERT without its integer key is left to vtabi_refuse_missing_key(),
 * because SQLite would generate that key even if it is NOT NULL. */
BASE_MUST int vtabi_check_not_null(struct vtabi_write *w);
/* Applies the constraints of the schema. The rows must have been built, so that OR IGNORE cannot
 * hide a value that its type refuses. */
BASE_MUST int vtabi_check_constraints(struct vtabi_write *w);
/* Returns `rc`, the error of a row that lacks a part of its key. INSERT OR IGNORE does not skip
 * such a row, which an ordinary table would store, under a generated key if it is an integer. */
BASE_MUST int vtabi_refuse_missing_key(struct vtabi_write *w, int rc);
/* Returns the constraint error for a primary key that exists, with SQLite's message. */
BASE_MUST int vtabi_refuse_duplicate_key(struct vtabi_write *w);

/* write_times.c. */

/* Returns the value that the statement assigns to a hidden column, or NULL if it assigns none. In
 * an INSERT, SQL's NULL counts as none. If both names are assigned, the short one wins. */
sqlite3_value *vtabi_get_hidden_value(const struct vtabi_write *w, enum vtabi_hidden_column kind);
/* Sets the write's timestamp and expiry times. If w->has_ttl is set, w->old must be too. Returns
 * INVALID if the statement gives ttl or writetime a value that is not allowed. */
BASE_MUST int vtabi_set_write_times(struct vtabi_write *w);

/* insert_checks.c. */

/* Calls vtabi_find_named_columns(), and sets w->is_from_changeset. Returns INVALID if the order of
 * the columns matters but is unknown. */
BASE_MUST int vtabi_check_insert(struct vtabi_write *w);
/* Returns INVALID if RETURNING would show something else than the built row will read as, or if the
 * row depends on a column that is VTABI_IN_DOUBT. `is_blind` says that it may merge into an
 * existing row. */
BASE_MUST int vtabi_check_built_row(struct vtabi_write *w, bool is_blind);

/* column_lists.c. */

/* Sets w->naming and w->insert_flags for an INSERT. Returns NOMEM on failure. */
BASE_MUST int vtabi_find_named_columns(struct vtabi_write *w);

/* defaults.c. */

/* Sets w->has_static_values if the INSERT, whose key has been built, omits a static column with a
 * default. Returns the error of a read. */
BASE_MUST int vtabi_choose_static_defaults(struct vtabi_write *w);
/* Returns true if the built row has defaults that must not replace the values of an existing
 * row. */
bool vtabi_has_conditional_defaults(const struct vtabi_write *w);
/* Writes the built mutation of such a row, or defers it. */
BASE_MUST int vtabi_upsert_row(struct vtabi_write *w);
/* Must be called whenever a statement may have ended: for each savepoint and the end of the
 * transaction. Unpins the column lists, and writes the deferred rows or, if `is_undone`, discards
 * them. SQLite would answer an error of xRelease by rolling back silently, so an error aborts the
 * session's transaction instead, and the next write or COMMIT reports it. */
void vtabi_end_statement_rows(struct vtabi_table *table, bool is_undone);

/* update.c: implements xUpdate. */

int vtabi_update(sqlite3_vtab *vtab, int argc, sqlite3_value **argv, sqlite3_int64 *rowid);

#endif
