/* The rows of a replicated database's two tables (model/schema/database.h). In each table, both key
 * columns have the same integer type. All functions are pure. */
#ifndef MODEL_DATABASE_ROWS_H
#define MODEL_DATABASE_ROWS_H

#include "model/type/key.h"
#include "model/type/type.h"

struct model_table;

/* Each table has exactly these columns, in this order. */
enum {
    MODEL_DB_COLUMN_PARTITION,
    MODEL_DB_COLUMN_ROW,
    MODEL_DB_COLUMN_DATA,
    MODEL_DB_COLUMN_COUNT
};

/* Returns true if the table has those columns, with keys of type `key_kind`. The other functions
 * require that. */
bool model_db_has_shape(const struct model_table *table, enum model_type_kind key_kind);

struct model_db_key {
    uint8_t bytes[32];
};
/* Encodes a clustering key that ends with `position`, or a partition key if that is 0. The result
 * points into *key. */
struct base_slice model_db_encode_key(const struct model_table *table, uint64_t number,
                                      enum model_key_byte position, struct model_db_key *key);
/* Decodes the clustering key and the data of a live row. *data borrows from `bytes`, and is empty
 * if the row has none. Returns false if the row is malformed. */
bool model_db_decode_row(const struct model_table *table, struct base_slice ckey,
                         struct base_slice bytes, uint64_t *number, struct base_slice *data);

#endif
