/* The merge of a table's change logs. It implements changes.h on top of a port (survey.h), so tests
 * can drive it without a node. The functions have the contracts of those in changes.h. */
#ifndef CDC_MERGE_H
#define CDC_MERGE_H

#include "cdc/changes.h"
#include "cdc/survey.h"

struct cdci_merge;

/* `port` must outlive the merge. */
BASE_MUST int cdci_merge_open(struct cdci_feed_port *port, struct base_uuid table_id,
                              struct base_slice cursor, struct cdci_merge **out,
                              struct base_err *err);
BASE_MUST int cdci_merge_next(struct cdci_merge *merge, struct cdc_change *change,
                              struct base_err *err);
/* Also skips the schema changes up to `schema_epoch`, which the caller obtains before the call. */
BASE_MUST int cdci_merge_skip_to_end(struct cdci_merge *merge, uint64_t schema_epoch,
                                     struct base_err *err);
BASE_MUST int cdci_merge_put_cursor(const struct cdci_merge *merge, uint64_t events_delivered,
                                    struct base_buf *out);
void cdci_merge_close(struct cdci_merge *merge);

/* Trims every copy of every log up to the cursor's position in it. (trim.c) */
BASE_MUST int cdci_trim_logs(struct cdci_feed_port *port, struct base_uuid table_id,
                             struct base_slice cursor, struct base_err *err);

#endif
