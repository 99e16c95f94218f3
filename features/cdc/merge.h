/* The merge of a table's change logs (docs/design/feeds.md). It reads the logs of all nodes and
 * removes the copies that several replicas have captured. It uses only a port (survey.h), so tests
 * can drive it without a node. Only one thread may use a merge. */
#ifndef FEATURES_CDC_MERGE_H
#define FEATURES_CDC_MERGE_H

#include "features/cdc/survey.h"

struct cdci_merge;

enum cdc_change_kind {
    CDC_CHANGE_END, /* no further change is available now */
    CDC_CHANGE_MUTATION,
    CDC_CHANGE_TRUNCATE,
    CDC_CHANGE_SCHEMA,
};
struct cdc_change {
    enum cdc_change_kind kind;
    struct base_uuid id; /* the same in every delivery */
    int64_t captured_us; /* when a replica captured the change, in microseconds since 1970 */
    uint64_t epoch;      /* TRUNCATE and SCHEMA: the metadata epoch of the change */
    /* The metadata epoch of the table's latest TRUNCATE, including this change, or 0. */
    uint64_t truncated_epoch;
    /* MUTATION: one validated mutation (model/row/mutation.h). SCHEMA: the new definition as
     * CQL. */
    struct base_slice bytes;
    /* How many events of this change precede the cursor at which the merge was opened. */
    uint64_t events_delivered;
};

/* Opens a merge after `cursor`, or at the oldest retained change if that is empty. Returns INVALID
 * if the cursor is malformed or belongs to another table. `port` must outlive the merge. */
BASE_MUST int cdci_merge_open(struct cdci_feed_port *port, struct base_uuid table_id,
                              struct base_slice cursor, struct cdci_merge **out,
                              struct base_err *err);
/* Fetches the next change, which is valid until the next call. A pass ends with CDC_CHANGE_END
 * once it has returned all changes that were applied before it began. The next call begins another
 * pass.
 *
 * Returns STALE if changes after the cursor are no longer retained, UNAVAILABLE if too many nodes
 * are unreachable, NOTFOUND if the table was dropped, and INTERRUPTED. The call may be repeated. */
BASE_MUST int cdci_merge_next(struct cdci_merge *merge, struct cdc_change *change,
                              struct base_err *err);
/* Moves a merge that has returned nothing yet past all changes that were applied before the call,
 * so that its cursor for UINT64_MAX stands for the present. Also skips the schema changes up to
 * `schema_epoch`, which the caller obtains before the call. The errors are those of
 * cdci_merge_next(). */
BASE_MUST int cdci_merge_skip_to_end(struct cdci_merge *merge, uint64_t schema_epoch,
                                     struct base_err *err);
/* Appends the cursor, as ASCII text without spaces or quotes, that resumes after the first
 * `events_delivered` events of the current change. UINT64_MAX means after the whole change. Fails
 * with NOMEM. */
BASE_MUST int cdci_merge_put_cursor(const struct cdci_merge *merge, uint64_t events_delivered,
                                    struct base_buf *out);
void cdci_merge_close(struct cdci_merge *merge); /* accepts NULL */

/* Trims every copy of every log up to the cursor's position in it. Returns UNAVAILABLE, naming the
 * nodes, if some could not be reached; the others have then released theirs, and the call may be
 * repeated. (trim.c) */
BASE_MUST int cdci_trim_logs(struct cdci_feed_port *port, struct base_uuid table_id,
                             struct base_slice cursor, struct base_err *err);

#endif
