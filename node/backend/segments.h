/* Segmented scans. A page can be requested only when the end of the previous one is known, so a
 * read has one page in flight. A scan that needs more than its first page is therefore continued as
 * reads of consecutive token ranges, its segments, several of which are fetched at once. Each is
 * sized to fit into one page. The consumer receives the pages of the segments in order.
 *
 * All functions run on the session's thread. */
#ifndef NODE_BACKEND_SEGMENTS_H
#define NODE_BACKEND_SEGMENTS_H

#include "node/backend/backend.h"

/* The row limit for the first page of a read without a limit; the row limit for the pages of a
 * segment, which exceeds REPL_LONG_PAGE_ROWS; and the most segments that a scan has in flight. */
enum { NODEI_FIRST_PAGE_ROWS = 5000, NODEI_SEGMENT_PAGE_ROWS = 96000, NODEI_SEGMENTS_MAX = 8 };

/* Returns true if `cmd` has no limit, so that its reader will probably consume all its pages. */
bool nodei_read_is_unlimited(const struct model_read *cmd);

/* Replaces the rest of the read `whole`, whose current page is not its last, by segments. This
 * invalidates that page. Returns NULL, and changes nothing, if the backend or the command does not
 * permit segments, or if memory is exhausted. */
struct nodei_segments *nodei_segments_new(struct node_pages *whole);

/* Works like node_pages_ops.take, but also requests the page. *page is valid until the next call.
 * The call may be repeated after INTERRUPTED. */
BASE_MUST int nodei_segments_take(struct nodei_segments *s, struct base_slice *page, bool *more,
                                  struct base_err *err);

/* Cancels the reads that are in flight and frees `s`, which may be NULL. */
void nodei_segments_free(struct nodei_segments *s);

#endif
