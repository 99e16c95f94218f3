/* The SQL types of times (docs/design/sql.md). The SQL type of a column is the type by which its
 * values are converted to and from SQL. It is the CQL type, except for the times of a table that
 * SQL or a frame has created, which have one of the instances below.
 *
 * The field `time_form` separates them from the CQL types, to which model_type_copy() reduces them.
 * Their values sort and are encoded like those of their `kind`, but only model_sql_to_column() and
 * the functions of this header convert them correctly. Those accept any type, are pure and are
 * thread-safe. */
#ifndef MODEL_SQL_TIME_H
#define MODEL_SQL_TIME_H

#include "model/type/type.h"

/* A timestamp as SQLite's datetime() spells it, followed by three digits if it has a fraction. */
extern const struct model_type model_sql_datetime;
/* The same with six digits. It is stored as a bigint of microseconds since 1970. */
extern const struct model_type model_sql_datetime_us;
/* A time as SQLite's time() spells it, followed by the fewest of 0, 3, 6 or 9 digits. */
extern const struct model_type model_sql_time;
/* The same, except that a fraction has at least six digits. */
extern const struct model_type model_sql_time_us;

/* Return true for DATETIME(6) and for TIME(6). `type` may be NULL, as that of a declared column is
 * if it names a user type. */
static inline bool model_sql_is_datetime_us(const struct model_type *type)
{
    return type && type->time_form == MODEL_FORM_SQL_US && type->kind == MODEL_TYPE_TIMESTAMP;
}
static inline bool model_sql_is_time_us(const struct model_type *type)
{
    return type && type->time_form == MODEL_FORM_SQL_US && type->kind == MODEL_TYPE_TIME;
}

/* Returns the CQL type that stores the values of an SQL type. */
const struct model_type *model_sql_get_cql_type(const struct model_type *type);
/* Works like model_value_to_sql() for an SQL type. */
BASE_MUST int model_sql_from_column(const struct model_type *type, struct base_slice value,
                                    struct model_sql_value *out, struct base_buf *scratch,
                                    struct base_err *err);
/* Works like model_operand_from_sql() for an SQL type. A number counts milliseconds, even if the
 * type has microseconds. */
BASE_MUST int model_sql_locate(const struct model_type *type, const struct model_sql_value *in,
                               enum model_operand *operand, struct base_buf *out,
                               struct base_err *err);
/* Returns the nanoseconds by which a valid timestamp exceeds its millisecond. */
int64_t modeli_get_excess_ns(const struct model_sql_value *in);
/* Replaces `bytes`, the serialized timestamp to which `in` was converted, by its microseconds.
 * Returns false, and changes nothing, if they overflow. */
BASE_MUST bool modeli_refine_timestamp(const struct model_sql_value *in, uint8_t bytes[8]);

#endif
