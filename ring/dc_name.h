/* The names that a new data centre cannot have. */
#ifndef RING_DC_NAME_H
#define RING_DC_NAME_H

#include "base/bytes.h"

/* Returns true if `dc` has another meaning as a key of a replication map. The ring itself accepts
 * such a name, because the metadata log of an earlier release may contain it. */
static inline bool ring_dc_is_reserved(struct base_slice dc)
{
    return base_slice_equal(dc, BASE_SLICE_LIT("class")) ||
           base_slice_equal(dc, BASE_SLICE_LIT("replication_factor"));
}

#endif
