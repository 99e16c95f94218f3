/* Delta encoding of pages, after rsync (Tridgell and Mackerras, 1996). A coordinator that has one
 * replica's page, the basis, obtains another's at a cost proportional to their differences. The
 * formats are in docs/formats/messages.md. Any thread may call these functions. */
#ifndef MODEL_PAGE_DELTA_H
#define MODEL_PAGE_DELTA_H

#include "base/bytes.h"

/* The largest delta, and the largest page that one can stand for. */
#define MODEL_PAGE_DELTA_BYTES_MAX ((size_t)8 << 20)

/* The chunks of a basis. The owner zeroes the struct before its first use. */
struct model_page_basis {
    struct model_page_chunk *chunks; /* ascending by hash; they borrow from the page */
    size_t count, cap;
    struct base_buf signature; /* the hashes in that order, as le64 */
};
/* Replaces the basis by `page`, which must stay unchanged while deltas are applied. Fails with
 * NOMEM. */
BASE_MUST int model_page_basis_set(struct model_page_basis *basis, struct base_slice page);
/* Frees the memory, and leaves a basis without chunks. */
void model_page_basis_fini(struct model_page_basis *basis);

/* Replaces `page` by its delta against the basis with this untrusted signature. The page stays as
 * it is if it exceeds 8 MiB, if the delta would be no shorter, or if memory runs out. */
void model_page_encode_delta(struct base_buf *page, struct base_slice signature);
/* If the untrusted `response` is a delta, replaces it by the page, which the caller must still
 * validate. Fails with CORRUPT, LIMIT or NOMEM, and then leaves `response` unchanged. */
BASE_MUST int model_page_apply_delta(const struct model_page_basis *basis,
                                     struct base_buf *response);

#endif
