/* Conversions between SQLite's values, result codes and messages and Ringlet's, and helpers that
 * run SQL on the host connection. */
#ifndef VTAB_SQLITE_VALUE_H
#define VTAB_SQLITE_VALUE_H

#include <sqlite3ext.h>

#include "model/type/type.h"
#include "vtab/sqlite/versions.h"

struct model_schema;
struct model_table;

#define VTABI_BUF_MAX ((size_t)1 << 30) /* SQLite's own limit on a value is below this */

/* A function that returns JSON needs this flag, which the headers before SQLite 3.45 lack. */
#ifndef SQLITE_RESULT_SUBTYPE
#define SQLITE_RESULT_SUBTYPE 0x001000000
#endif

/* Converts an SQLite value. Text and blobs in `out` are borrowed from `in`. */
void vtabi_value_get(sqlite3_value *in, struct model_sql_value *out);
/* Handles the most common cases of vtabi_value_get() followed by model_value_from_sql(): ASCII text
 * for a textual type, and a number that already is a double, a bigint or an int. *out borrows from
 * `in` or `scratch`. Returns false in all other cases, including NULL and errors. */
bool vtabi_value_serialize_quick(sqlite3_value *in, const struct model_type *type,
                                 uint8_t scratch[sizeof(uint64_t)], struct base_slice *out);
/* Returns the text to which SQLite converts the value, borrowed from `in`. It is empty for NULL. */
struct base_slice vtabi_value_get_text(sqlite3_value *in);
/* Like vtabi_value_get(), but first applies NUMERIC affinity: text that is a number becomes that
 * number, also in `in`, and a REAL without a fraction becomes an INTEGER. */
void vtabi_value_get_numeric(sqlite3_value *in, struct model_sql_value *out);
/* Sets the result to the text that SQLite's hex() returns for the bytes. */
void vtabi_set_hex_result(sqlite3_context *context, struct base_slice bytes);
/* Appends the key for which hex() returns `in`. Returns INVALID if there is none or if it is
 * shorter than a token, or NOMEM or LIMIT. After a failure the contents of `out` are unchanged. */
BASE_MUST int vtabi_value_decode_hex(sqlite3_value *in, struct base_buf *out);
/* Binds a copy of the value to a parameter, and returns an SQLite result code. */
int vtabi_bind_value(sqlite3_stmt *statement, int position, const struct model_sql_value *value);
/* Sets the result of a function or an xColumn call to a copy of the value. */
void vtabi_set_result(sqlite3_context *context, const struct model_sql_value *value);
/* Does the same for text, whose `kind` is MODEL_SQL_TEXT or MODEL_SQL_JSON. */
static inline void vtabi_set_text_result(sqlite3_context *context, enum model_sql_kind kind,
                                         struct base_slice text)
{
    vtabi_set_result(context, &(struct model_sql_value){.kind = kind, .bytes = text});
}
/* Ringlet's own extended result codes. Applications know their values (docs/guarantees.md). */
enum {
    VTABI_ERROR_UNAVAILABLE = SQLITE_ERROR | 100 << 8,     /* nothing was written */
    VTABI_ERROR_UNKNOWN_OUTCOME = SQLITE_ERROR | 101 << 8, /* the write may take effect */
};
/* Returns the SQLite result code for a BASE_E_* code. */
int vtabi_sqlite_code(int code);
/* Records the extended result code of an error that this thread is about to give SQLite, and
 * returns it. */
int vtabi_note_code(int sqlite_code);
/* Returns the code that this thread has recorded last, or 0, and forgets it. */
int vtabi_take_noted_code(void);
/* Sets the virtual table's error message, unless `code` is BASE_OK, and returns SQLite's result
 * code. */
int vtabi_report_status(sqlite3_vtab *vtab, int code, const struct base_err *err);
/* Makes an SQL function call fail with the error's message and the matching SQLite result code. */
void vtabi_fail_function(sqlite3_context *context, int code, const struct base_err *err);
/* Works like model_value_from_sql() for an SQL type (model/sql/time.h). It accepts the keys that
 * only CQL could have written, which model_sql_to_column() would refuse. */
BASE_MUST int vtabi_serialize_key(const struct model_type *type, const struct model_sql_value *in,
                                  struct base_buf *out, struct base_err *err);
/* Computes the token of a partition key from one value for each of its columns. `types` holds their
 * SQL types by column id. In a NUMERIC column, -0.0 stands for 0.0. */
BASE_MUST int vtabi_compute_token(const struct model_schema *schema,
                                  const struct model_table *table,
                                  const struct model_type *const *types, int argc,
                                  sqlite3_value **argv, int64_t *token, struct base_err *err);
/* Returns a NUL-terminated copy to be freed with sqlite3_free, or NULL if memory runs out. */
char *vtabi_strdup(struct base_slice text);

/* Returns the connection's current error, keeping the codes on which applications act. */
int vtabi_convert_error(sqlite3 *db, struct base_err *err);
/* These run or prepare SQL that is formatted as by sqlite3_mprintf. They return BASE_OK or a
 * BASE_E_* code. The caller finalizes a prepared statement. */
BASE_MUST int vtabi_exec(sqlite3 *db, struct base_err *err, const char *format, ...);
BASE_MUST int vtabi_prepare(sqlite3 *db, sqlite3_stmt **out, struct base_err *err,
                            const char *format, ...);
/* Finalizes a statement and returns `rc` or, if that is BASE_OK, the error of its last step. */
BASE_MUST int vtabi_finalize(sqlite3 *db, sqlite3_stmt *statement, int rc, struct base_err *err);

/* Works like sqlite3_db_filename(), but returns NULL for a database that is not a local file. */
const char *vtabi_get_path(sqlite3 *db, const char *schema);
/* Only a replicated database returns SQLITE_OK for this file control. The number is arbitrary. */
enum { VTABI_FCNTL_IS_REPLICATED = 0x52696e67 };
/* Reads PRAGMA schema_version, which locks the database. */
BASE_MUST int vtabi_get_schema_cookie(sqlite3 *db, const char *schema, int *out,
                                      struct base_err *err);

/* The settings that keep statements from writing sqlite_schema. */
struct vtabi_protection {
    int is_defensive, is_writable;
};
/* Allows such writes, and returns the settings for vtabi_protect_schema() to restore. */
struct vtabi_protection vtabi_unprotect_schema(sqlite3 *db);
void vtabi_protect_schema(sqlite3 *db, struct vtabi_protection protection);

#endif
