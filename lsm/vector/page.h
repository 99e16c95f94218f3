/* The pages of a vector index (docs/formats/vector_index.md). A page holds a center and entries,
 * each of which is a code and a payload. In a list, an entry is a vector with its row key. In a
 * directory, it is the center of one of the lists just before the directory, with its radius. */
#ifndef LSM_VECTOR_PAGE_H
#define LSM_VECTOR_PAGE_H

#include "lsm/sstable/sstable.h"
#include "lsm/vector/codes.h"

enum { LSMI_PAGE_ENTRIES_MAX = 512 };

/* A page that is being filled. Its owner allocates the buffers. */
struct lsmi_page_draft {
    size_t count;
    float *points;
    struct base_buf payloads;
    uint32_t ends[LSMI_PAGE_ENTRIES_MAX]; /* of each payload */
};
/* Appends an entry, for which there must be room. Fails with NOMEM. */
BASE_MUST int lsmi_page_add(struct lsmi_page_draft *draft, const struct lsmi_quantizer *q,
                            const float *point, struct base_slice payload);
/* Encodes a draft, which must have entries, in place of the contents of `out`, and empties it. Sets
 * q->point to the center, and *radius to its distance from the farthest entry. Fails with NOMEM. */
BASE_MUST int lsmi_page_encode(struct lsmi_page_draft *draft, struct lsmi_quantizer *q,
                               struct base_buf *out, float *radius);
/* Appends an encoded page to a file. Pages are numbered from 0. */
BASE_MUST int lsmi_page_write(struct lsmi_sst_writer *w, uint32_t number, struct base_slice encoded,
                              struct base_err *err);

/* A page that has been read. Its floats may have any value. */
struct lsmi_page {
    uint32_t count; /* from 1 to LSMI_PAGE_ENTRIES_MAX */
    const lsmi_packed_float *center;
    const uint8_t *codes, *ends;
    struct base_slice payloads;
};
/* Reads a page, which is valid until the cursor moves. Fails as a read does, and with CORRUPT if
 * the page is missing, malformed, or for other parameters than those of `q`. */
BASE_MUST int lsmi_page_read(struct lsmi_sst_cursor *c, const struct lsmi_quantizer *q,
                             uint32_t number, struct lsmi_page *out, struct base_err *err);
/* Returns the payload of entry i, or an empty slice if it is malformed. */
struct base_slice lsmi_page_get_payload(const struct lsmi_page *page, size_t i);
/* Returns CORRUPT with a message about the cursor's current page. */
int lsmi_page_fail(const struct lsmi_sst_cursor *c, struct base_err *err);

#endif
