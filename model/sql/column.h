/* The rules that the columns of SQL tables add to the conversions of model/type/type.h. They refuse
 * values that CQL accepts but that would not mean what a SQLite user intends
 * (docs/reference/sql.md). All functions are pure and thread-safe. */
#ifndef MODEL_SQL_COLUMN_H
#define MODEL_SQL_COLUMN_H

#include "model/type/type.h"

#define MODEL_DAY_MS INT64_C(86400000)
/* The first days of the years 0 and 10000, counted from 1970. Years between them have four
 * digits. */
#define MODEL_YEAR_0_DAY INT64_C(-719528)
#define MODEL_YEAR_10000_DAY INT64_C(2932897)
#define MODEL_DATE_OF_1970 (INT64_C(1) << 31) /* the stored form of the date 1970-01-01 */
/* A number of smaller magnitude may be seconds or a Julian day as well as milliseconds. As
 * milliseconds it lies in March 1973, and as seconds in the year 5138. */
#define MODEL_AMBIGUOUS_TIME_END 1e11

/* Returns true and sets *number if the value is an INTEGER, a REAL or the text of a number, which
 * includes 'Infinity' and 'NaN'. */
bool model_sql_get_number(const struct model_sql_value *in, double *number);
/* Checks a value that is written to, or compared with, a column of a scalar type. Returns INVALID,
 * with the remedy in the message, for NaN and for a time given as a number whose unit is in
 * doubt. */
BASE_MUST int model_sql_check_value(const struct model_type *type, const struct model_sql_value *in,
                                    struct base_err *err);
/* Does the same for a strict table. It also refuses every number, or its text, as a time, and as a
 * decimal or varint a REAL that is so great that SQLite may have rounded its whole part. */
BASE_MUST int model_sql_check_strictly(const struct model_type *type,
                                       const struct model_sql_value *in, struct base_err *err);
/* Checks a value that model_sql_convert() has accepted for a key column. Returns INVALID if the
 * type would drop digits of it, and so make it one key with others. */
BASE_MUST int model_sql_check_key(const struct model_type *type, const struct model_sql_value *in,
                                  struct base_err *err);
/* model_sql_check_value() or model_sql_check_strictly(). */
typedef int model_sql_check(const struct model_type *type, const struct model_sql_value *in,
                            struct base_err *err);

/* Works like model_value_from_sql(), but applies model_sql_check_value() to the value or to each of
 * its elements. It also refuses a number that a float would turn into zero, and an INTEGER that a
 * float would round. `type` may be an SQL type (time.h). */
BASE_MUST int model_sql_to_column(const struct model_type *type, const struct model_sql_value *in,
                                  struct base_buf *out, struct base_err *err);
/* Works like model_sql_to_column(), but applies `check`. */
BASE_MUST int model_sql_convert(const struct model_type *type, const struct model_sql_value *in,
                                model_sql_check *check, struct base_buf *out, struct base_err *err);
/* Works like model_value_to_json(), but writes an infinity as 9e999 or -9e999 instead of null. */
BASE_MUST int model_sql_put_result_json(const struct model_type *type, struct base_slice value,
                                        struct base_buf *out, struct base_err *err);

/* Returns true if `type` is or contains the scalar `kind`. The elements of a vector of scalars and
 * the fields of a user-defined type do not count. */
bool model_sql_type_has(const struct model_type *type, enum model_type_kind kind);
/* Returns static text to append to an error about two types that should be equal. It is empty
 * unless they may both have been declared as FLOAT, by different releases. */
const char *model_sql_explain_floats(const struct model_type *a, const struct model_type *b);

#endif
