/* Internals of the LMDB catalog that are shared with lmdb_file.c and with tests. */
#ifndef LSM_CATALOG_LMDB_CATALOG_H
#define LSM_CATALOG_LMDB_CATALOG_H

#include <stddef.h>

#include "base/bytes.h"

struct cat_catalog;

/* Verifies the checksum at the start of a stored value and sets *value to the bytes after it.
 * Returns false if the value is corrupt. */
BASE_MUST bool cati_value_verify(struct base_slice key, struct base_slice stored,
                                 struct base_slice *value);

/* Opens a catalog like cat_open_lmdb(), with the given initial and maximum map sizes in bytes.
 * Tests use a small map to make it grow. */
BASE_MUST int cati_open_lmdb(const char *dir, size_t map_size, size_t map_size_max,
                             struct cat_catalog **out, struct base_err *err);

#endif
