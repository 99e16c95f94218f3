/* Records what the columnar blocks that a test program has read contained, so that the program can
 * fail if it did not cover a part of the format. Including this file turns the census on. */
#ifndef TESTS_LIB_COLUMNAR_CENSUS_H
#define TESTS_LIB_COLUMNAR_CENSUS_H

#include <stdbool.h>

#include "tests/lib/wrap.h"

TEST_WRAP(model_columnar_parse);

enum census_trait {
    /* Encodings of the values of a column, in the order of enum model_strings_encoding. */
    CENSUS_PLAIN = 0x01,
    CENSUS_DICTIONARY = 0x02,
    CENSUS_FIXED = 0x04,
    CENSUS_DECIMAL = 0x08,
    CENSUS_TTLS = 0x10,
    CENSUS_TOMBSTONES = 0x20,
    CENSUS_COLLECTIONS = 0x40,
    CENSUS_COUNTERS = 0x80,
    CENSUS_ALL = 0xff,
};

/* Returns whether each of `traits` has occurred. Prints those that have not to stderr. */
bool columnar_census_has(unsigned traits);

#endif
