/* Writing: xUpdate, and the rows and cells that it builds. */
#ifndef VTAB_WRITE_WRITE_H
#define VTAB_WRITE_WRITE_H

#include "vtab/read/read.h"

/* cells.c. */

/* The state of one xUpdate call. */
struct vtabi_write {
    struct vtabi_table *table;
    struct vtabi_binding *binding;
    const struct model_table *schema;
    struct vtabi_writer *writer; /* the table's scratch buffers */
    sqlite3_value **argv;        /* the new row's values by declared column; NULL for DELETE */
    /* xUpdate's own array if `argv` is a copy with the results of DEFAULT expressions, or NULL */
    sqlite3_value **given_argv;
    int64_t generated_key; /* the value of an INTEGER PRIMARY KEY that the INSERT omits, or 0 */
    bool insert;
    bool is_from_changeset;  /* it is an INSERT of sqlite3changeset_apply() */
    struct base_slice image; /* UPDATE ... FROM: the row as the statement read it, or empty */
    bool has_ttl;            /* an UPDATE assigns the hidden column */
    bool has_writetime;      /* the statement gives the hidden column a value */
    int conflict;            /* SQLite's conflict mode, such as SQLITE_REPLACE */
    int64_t ts;              /* the write timestamp, in microseconds */
    int64_t now_s;           /* the current time in seconds, or 0 until a cell needs it */
    /* the expiry times of the regular and the static values that are written */
    int64_t expires_s, static_expires_s;
    int consistency;
    bool local_serial;                      /* a conditional insert (LWT) uses LOCAL_SERIAL */
    struct vtabi_row *old;                  /* the existing row, if it was read */
    unsigned guards;                        /* NODE_WRITE_WHOLE_ROW and NODE_WRITE_NEW_ROW */
    struct base_slice old_pkey;             /* UPDATE: the partition of the row */
    struct base_slice state;                /* UPDATE: see vtabi_row_put_state() */
    struct vtabi_current_time current_time; /* for DEFAULT CURRENT_TIMESTAMP */
    /* The results of vtabi_compute_row() by column id, or NULL. A value without data is NULL. */
    const struct base_slice *derived_values;
    const bool *is_derived;
    struct base_err *err;
    int sqlite_rc; /* if not 0, overrides the SQLite result code derived from the error */
};

/* Returns the schema column for a declared index, or NULL if it was dropped. */
static inline const struct model_column *vtabi_write_get_column(const struct vtabi_write *w,
                                                                int column)
{
    return w->binding->columns[column];
}

/* Returns true if the statement gives the declared column a value. */
bool vtabi_is_assigned(const struct vtabi_write *w, int column);
/* Returns INVALID if the statement assigns a generated column or a hidden one that a vector adds,
 * or gives a dropped column a value. An INSERT may give any of them NULL. */
BASE_MUST int vtabi_check_assignable(const struct vtabi_write *w);
/* Returns true if the default of this user column would replace a NULL. */
bool vtabi_takes_default(const struct vtabi_write *w, int column);
/* Converts a value as SQLite would for the affinity of this user column. */
void vtabi_apply_affinity(const struct vtabi_write *w, int column, sqlite3_value *in,
                          struct model_sql_value *out);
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
/* Adds a serialized value of the column `c` to a row, with the write's timestamp and expiry time.
 * Returns INVALID if the latter is unknown. */
BASE_MUST int vtabi_put_value(struct vtabi_write *w, struct model_row_builder *row,
                              const struct model_column *c, struct base_slice value);
/* Works like vtabi_put_value(), but adds a tombstone if `value` has no data. */
BASE_MUST int vtabi_put_value_or_null(struct vtabi_write *w, struct model_row_builder *row,
                                      const struct model_column *c, struct base_slice value);
/* How much of a row a write contains. A whole row has a row marker (its primary key liveness), and
 * in an UPDATE also the unassigned values of w->old. */
enum vtabi_extent {
    VTABI_ASSIGNED_COLUMNS,
    VTABI_WHOLE_ROW,
    VTABI_REPLACING_ROW, /* a whole row, with a tombstone for the one that has its key */
};
/* These build w->writer->row or w->writer->static_row. They set *wrote, and leave the buffer empty
 * if there is nothing to write. They return INVALID if a value is invalid or its expiry time is
 * unknown. A whole row of a computed table needs its keys in the writer, and can fail like
 * vtabi_compute_row(). */
BASE_MUST int vtabi_build_row(struct vtabi_write *w, enum vtabi_extent extent, bool *wrote);
BASE_MUST int vtabi_build_static_row(struct vtabi_write *w, bool *wrote);
/* These build the tombstones for a row, and for a partition's static values. */
BASE_MUST int vtabi_build_row_deletion(struct vtabi_write *w);
BASE_MUST int vtabi_build_static_deletion(struct vtabi_write *w);

/* Checks an INSERT into a counter table. Returns INVALID if its conflict mode is not ABORT or if
 * all its counters are NULL. Other tables always pass. */
BASE_MUST int vtabi_check_counter_insert(struct vtabi_write *w);

/* write_times.c. */

/* Returns the value that the statement assigns to a hidden column, or NULL if it assigns none. In
 * an INSERT, SQL's NULL counts as none. If both names are assigned, the short one wins. */
sqlite3_value *vtabi_get_hidden_value(const struct vtabi_write *w, enum vtabi_hidden_column kind);
/* Sets the write's timestamp and expiry times. If w->has_ttl is set, w->old must be too. Returns
 * INVALID if the statement gives ttl or writetime a value that is not allowed. */
BASE_MUST int vtabi_set_write_times(struct vtabi_write *w);

/* generated.c. */

/* Returns the result of `insert`, which writes the row. If the row lacks its INTEGER PRIMARY KEY,
 * sets w->generated_key first, and repeats the call with another key while it reports a duplicate
 * primary key. On success, sets *rowid to such a key, whether it was generated or not. */
BASE_MUST int vtabi_insert_with_key(struct vtabi_write *w, int (*insert)(struct vtabi_write *w),
                                    sqlite3_int64 *rowid);
/* Keeps AUTOINCREMENT from generating the key of a row that is about to be written or deleted. */
BASE_MUST int vtabi_retire_key(const struct vtabi_write *w, struct base_slice pkey);
/* Replaces each NULL in w->argv that takes a DEFAULT expression by its result. The caller must call
 * vtabi_free_defaults() at the end of the write, even after an error. */
BASE_MUST int vtabi_compute_defaults(struct vtabi_write *w);
void vtabi_free_defaults(struct vtabi_write *w);

/* computed.c. */

/* Evaluates the expressions of a computed table on `live`, in which the column `added`, unless it
 * is NULL, is taken to have `added_value`. Sets w->derived_values, which includes that value and is
 * valid until the next call. Returns INVALID if an expression fails or its result does not fit its
 * column, and also sets w->sqlite_rc if the row violates a constraint. */
BASE_MUST int vtabi_compute_row(struct vtabi_write *w, const struct model_live_row *live,
                                const struct model_column *added, struct base_slice added_value);

/* backfill.c. */

/* Gives every row of the bound table the default or the derived value of a column that the
 * transaction has added. The table must be fenced. Returns INVALID, with SQLite's message, if a row
 * would violate a constraint or need a default that is not constant. It also does if the table is
 * computed, and a value expires before its row. */
BASE_MUST int vtabi_backfill(struct vtabi_table *table, uint32_t column_id, struct base_err *err);

/* insert_checks.c. */

/* Returns INVALID if a default would be missing from the INSERT's RETURNING clause. Sets
 * w->is_from_changeset. */
BASE_MUST int vtabi_check_insert(struct vtabi_write *w);
/* Returns INVALID if the RETURNING clause uses the key that is about to be generated. SQLite has
 * evaluated that clause already. */
BASE_MUST int vtabi_check_no_returned_key(const struct vtabi_write *w);

/* claims.c, for a table with UNIQUE constraints. The row's mutations must be in
 * w->writer->mutation: the one that writes or deletes it, and then the deletion of its old key if
 * it moves. */

/* Returns true if the write may take or release a claim. */
bool vtabi_affects_claims(const struct vtabi_write *w);
/* Submits the `count` mutations together with their claims. Returns CONDITION, and sets
 * w->sqlite_rc, if the row violates a constraint or if a conditional INSERT finds its key. */
BASE_MUST int vtabi_submit_with_claims(struct vtabi_write *w, size_t count);

/* update.c: implements xUpdate. */

/* Returns true for INSERT OR IGNORE, OR FAIL and OR ROLLBACK, and for a plain INSERT if the primary
 * key has ON CONFLICT ABORT or the table has a UNIQUE constraint or is computed. The session
 * extension too needs the error, to report a conflict. A generated key is always inserted
 * conditionally. */
bool vtabi_is_conditional_insert(const struct vtabi_write *w);
/* Returns the constraint error for a primary key that exists, with SQLite's message. */
int vtabi_fail_duplicate_key(struct vtabi_write *w);

int vtabi_update(sqlite3_vtab *vtab, int argc, sqlite3_value **argv, sqlite3_int64 *rowid);

#endif
