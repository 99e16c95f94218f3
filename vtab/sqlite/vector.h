/* Vectors of floats as SQL values. A vector is a JSON array, or a BLOB of little-endian 32-bit
 * floats as in sqlite-vec and numpy. */
#ifndef VTAB_SQLITE_VECTOR_H
#define VTAB_SQLITE_VECTOR_H

#include <sqlite3ext.h>

#include "model/type/type.h"

/* Sets *out to the BLOB of a serialized vector. It borrows from `scratch`, whose contents are
 * replaced. Fails with NOMEM. */
BASE_MUST int vtabi_vector_to_blob(struct base_slice value, struct base_buf *scratch,
                                   struct model_sql_value *out, struct base_err *err);
/* Registers the distance and conversion functions. Returns an SQLite result code. */
int vtabi_vector_functions_register(sqlite3 *db);

#endif
