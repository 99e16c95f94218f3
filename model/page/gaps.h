/* The gaps of a page: the stretches of a partition between its live rows
 * (docs/design/reads.md#agreed-ranges).
 *
 * A coordinator describes a gap of a page that a quorum stores. A replica that finds the same hash
 * in its own data agrees, and leaves the gap out of later pages. It then lists its omissions, which
 * is a sequence of ranges in reading order. Each is a near and a far position (model/type/key.h),
 * as varint length and bytes. No function keeps any state. */
#ifndef MODEL_PAGE_GAPS_H
#define MODEL_PAGE_GAPS_H

#include "model/page/page.h"
#include "model/row/read.h"

struct model_gap {
    /* The bounds in reading order, as in a slice: an empty one is the end of the partition. */
    struct base_buf near, far;
    uint64_t item_count; /* dead rows and range tombstone markers */
    uint64_t hash;       /* of the dead rows and range tombstones; never 0 */
};
void model_gap_init(struct model_gap *gap);
void model_gap_fini(struct model_gap *gap);
/* Sets *out to the first of the gaps that have the most items. `page` is valid, ends at `end`, and
 * answers `cmd`, which has one partition and one slice. It resumes after `after_ckey`, unless that
 * is empty, and lacks the ranges in `omissions`.
 *
 * A gap with items does not extend to an end of the partition, because most new rows arrive there.
 * Fails with CORRUPT or NOMEM. */
BASE_MUST int model_gap_find_largest(struct base_slice page, const struct model_page_end *end,
                                     const struct model_read *cmd, struct base_slice after_ckey,
                                     struct base_slice omissions, struct model_gap *out);

/* Returns whether `omissions` consists of whole ranges of valid positions. */
bool model_omissions_are_valid(struct base_slice omissions);
/* Returns those of the valid omissions that begin before `end`. */
struct base_slice model_omissions_take(struct base_slice omissions,
                                       const struct model_page_end *end, bool reversed);
/* Returns the first position at which only one of two valid lists omits rows, or an empty slice if
 * they are equal. The result points into one of them. */
struct base_slice model_omissions_find_difference(struct base_slice a, struct base_slice b,
                                                  bool reversed);
/* Changes the digest of a page so that it covers the page's omissions too. */
void model_omissions_add_to_digest(struct base_slice omissions,
                                   uint8_t digest[MODEL_PAGE_DIGEST_LEN]);

#endif
