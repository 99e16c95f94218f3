/* A table's change feed as users see it: a sequence of events, each with a cursor. This is the
 * interface of `ringlet_changes` and `ringlet cdc`, and the module's public header. Only
 * the session's thread may use a feed, and the session must outlive it.
 *
 * A table is named KEYSPACE.TABLE, or TABLE in the session's keyspace, by the rules of
 * model_schema_resolve_table(). The functions return NOTFOUND if there is no such table, INVALID if
 * it captures no changes, and the errors of features/cdc/merge.h. */
#ifndef FEATURES_CDC_CDC_H
#define FEATURES_CDC_CDC_H

#include "model/change/event.h"

struct base_arena;
struct cdc_events;
struct model_schema;
struct model_type;
struct node_session;

/* Opens the feed after `cursor`, or at the oldest retained change if that is empty. */
BASE_MUST int cdc_events_open(struct node_session *session, struct base_slice table,
                              struct base_slice cursor, struct cdc_events **out,
                              struct base_err *err);
/* Advances to the next event, which is valid until the next call. Sets *event to NULL after all
 * changes that were applied before the pass began; the next call then begins another pass. The call
 * may be repeated after UNAVAILABLE, TIMEOUT and INTERRUPTED. */
BASE_MUST int cdc_events_next(struct cdc_events *feed, const struct model_event **event,
                              struct base_err *err);
/* Sets *types to the SQL types (model/sql/time.h) of a table's columns, indexed by column id and
 * allocated in `arena`. Returns NOMEM on failure. */
typedef int cdc_list_types_fn(struct base_arena *arena, const struct model_schema *schema,
                              const struct model_table *table, const struct model_type ***types);
/* Makes the keys and cells of events show times as SQL does. The envelope always follows CQL. */
void cdc_events_use_sql_types(struct cdc_events *feed, cdc_list_types_fn *list_types);
/* These append a form of the current event, and the cursor that resumes after it. */
BASE_MUST int cdc_events_format(struct cdc_events *feed, enum model_event_form form,
                                struct base_buf *out, struct base_err *err);
BASE_MUST int cdc_events_put_cursor(struct cdc_events *feed, struct base_buf *out,
                                    struct base_err *err);
void cdc_events_close(struct cdc_events *feed); /* accepts NULL */

/* Appends a cursor that precedes every write that begins after the call has returned. */
BASE_MUST int cdc_events_put_current_cursor(struct node_session *session, struct base_slice table,
                                            struct base_buf *out, struct base_err *err);
/* Appends a cursor that is followed by the same events as `cursor`. If there are none, it also
 * records the nodes that have been lost or added since, so that later losses do not add to
 * these. */
BASE_MUST int cdc_events_put_renewed_cursor(struct node_session *session, struct base_slice table,
                                            struct base_slice cursor, struct base_buf *out,
                                            struct base_err *err);
/* Releases the changes up to `cursor` on all nodes, like cdci_trim_logs(). Returns READONLY if the
 * session may not write. */
BASE_MUST int cdc_events_trim(struct node_session *session, struct base_slice table,
                              struct base_slice cursor, struct base_err *err);

#endif
