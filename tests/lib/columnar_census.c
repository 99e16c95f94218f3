#include "tests/lib/columnar_census.h"

#include <stdatomic.h>
#include <stdio.h>

#include "model/columnar/columnar.h"

int __real_model_columnar_parse(struct base_slice bytes, struct model_columnar **out);
int __wrap_model_columnar_parse(struct base_slice bytes, struct model_columnar **out);

static atomic_uint seen;

static unsigned get_traits(const struct model_columnar *b)
{
    unsigned traits = b->summary.expires_s != INT64_MAX ? CENSUS_TTLS : 0;
    traits |= b->summary.flags & MODEL_COLUMNAR_HAS_TOMBSTONES ? CENSUS_TOMBSTONES : 0;
    for (const struct model_columnar_column *c = b->columns; c < b->columns + b->column_count;
         c++) {
        const uint64_t form = model_numbers_get(c->forms, 0);
        if (b->row_count > 1 && c->values.len_max > 0) /* otherwise the encoding is trivial */
            traits |= 1u << (c->values.encoding - MODEL_STRINGS_PLAIN);
        if (form == MODEL_COLUMNAR_ENCODED)
            traits |= CENSUS_COLLECTIONS;
        else if (form & MODEL_CELL_COUNTER)
            traits |= CENSUS_COUNTERS;
    }
    return traits;
}

int __wrap_model_columnar_parse(struct base_slice bytes, struct model_columnar **out)
{
    const int rc = __real_model_columnar_parse(bytes, out);
    if (rc == BASE_OK)
        atomic_fetch_or(&seen, get_traits(*out));
    return rc;
}

bool columnar_census_has(unsigned traits)
{
    static const char *const names[] = {"plain values",   "dictionaries", "fixed values",
                                        "decimal values", "TTLs",         "tombstones",
                                        "collections",    "counters"};
    const unsigned missing = traits & ~atomic_load(&seen);
    for (size_t i = 0; i < BASE_COUNT(names); i++)
        if (missing >> i & 1)
            fprintf(stderr, "FAILED: no columnar block with %s was read\n", names[i]);
    return missing == 0;
}
