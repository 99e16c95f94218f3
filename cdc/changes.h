/* The change feed of a table (docs/decisions/0066). A reader merges the change logs of all nodes
 * and removes the copies that several replicas have captured. vtab/ and cli/ may include this
 * header. Only the session's thread may use a reader. */
#ifndef CDC_CHANGES_H
#define CDC_CHANGES_H

#include "base/bytes.h"

struct base_err;
struct model_schema;
struct model_table;
struct cdc_changes;
struct node_session;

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
    /* How many events of this change precede the cursor at which the reader was opened. */
    uint64_t events_delivered;
};

/* Sets *out to the schema in which to look up a table for the functions below. With `is_forced`, it
 * includes the latest changes of other clients. The caller releases it. It is NULL after a
 * failure. */
BASE_MUST int cdc_changes_find_schema(struct node_session *session, bool is_forced,
                                      struct model_schema **out, struct base_err *err);
/* Opens a reader after `cursor`, or at the oldest retained change if that is empty. Returns INVALID
 * if the table captures no changes, or if the cursor is malformed or belongs to another table. */
BASE_MUST int cdc_changes_open(struct node_session *session, struct model_schema *schema,
                               const struct model_table *table, struct base_slice cursor,
                               struct cdc_changes **out, struct base_err *err);
/* Fetches the next change, which is valid until the next call. A pass ends with CDC_CHANGE_END
 * once it has returned all changes that were applied before it began. The next call begins another
 * pass. 
 *
 * Returns STALE if changes after the cursor are no longer retained, UNAVAILABLE if too many nodes
 * are unreachable, NOTFOUND if the table was dropped, and INTERRUPTED. The call may be repeated. */
BASE_MUST int cdc_changes_next(struct cdc_changes *reader, struct cdc_change *change,
                               struct base_err *err);
/* Returns a schema that knows the columns of every change that the reader has returned. The reader
 * holds it until its next call. */
struct model_schema *cdc_changes_get_schema(const struct cdc_changes *reader);
/* Moves a reader that has returned nothing yet past all changes that were applied before the call,
 * so that its cursor for UINT64_MAX stands for the present. The errors are those of
 * cdc_changes_next(). */
BASE_MUST int cdc_changes_skip_to_end(struct cdc_changes *reader, struct base_err *err);
/* Appends the cursor, as ASCII text without spaces or quotes, that resumes after the first
 * `events_delivered` events of the current change. UINT64_MAX means after the whole change. Fails
 * with NOMEM. */
BASE_MUST int cdc_changes_put_cursor(struct cdc_changes *reader, uint64_t events_delivered,
                                     struct base_buf *out);
void cdc_changes_close(struct cdc_changes *reader); /* accepts NULL */

/* Releases the changes up to `cursor` on all nodes. Returns UNAVAILABLE, naming the nodes, if some
 * could not be reached; the others have then released theirs, and the call may be repeated. */
BASE_MUST int cdc_changes_trim(struct node_session *session, struct model_schema *schema,
                               const struct model_table *table, struct base_slice cursor,
                               struct base_err *err);

#endif
