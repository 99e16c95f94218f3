/* The merge of a table's change logs. It implements changes.h on top of a port (survey.h), so tests
 * can drive it without a node. The functions have the contracts of those in changes.h. */
#ifndef CDC_MERGE_H
#define CDC_MERGE_H

#include "cdc/changes.h"
#include "cdc/survey.h"

struct nodei_merge;

/* `port` must outlive the merge. */
BASE_MUST int nodei_merge_open(struct nodei_feed_port *port, struct base_uuid table_id,
                               struct base_slice cursor, struct nodei_merge **out,
                               struct base_err *err);
BASE_MUST int nodei_merge_next(struct nodei_merge *merge, struct node_change *change,
                               struct base_err *err);
/* Also skips the schema changes up to `schema_epoch`, which the caller obtains before the call. */
BASE_MUST int nodei_merge_skip_to_end(struct nodei_merge *merge, uint64_t schema_epoch,
                                      struct base_err *err);
BASE_MUST int nodei_merge_put_cursor(const struct nodei_merge *merge, uint64_t events_delivered,
                                     struct base_buf *out);
void nodei_merge_close(struct nodei_merge *merge);

/* Trims every copy of every log up to the cursor's position in it. (trim.c) */
BASE_MUST int nodei_trim_logs(struct nodei_feed_port *port, struct base_uuid table_id,
                              struct base_slice cursor, struct base_err *err);

#endif
