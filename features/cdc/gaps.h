/* The rules that decide whether a cursor may continue (README.md, "Gaps"). All functions are
 * pure. */
#ifndef FEATURES_CDC_GAPS_H
#define FEATURES_CDC_GAPS_H

#include "features/cdc/cursor.h"
#include "features/cdc/survey.h"

#define CDCI_GAP_TRIMMED "they were trimmed, or discarded when cdc_total_space or the disk was full"

/* Resets the cursor to that of a new consumer, whose positions are the floors of the logs. With
 * `skips_history`, the consumer does not need the existing changes, so their replication does not
 * matter. Returns NOMEM, LIMIT, or the errors of cdci_gaps_check_reachable(). */
BASE_MUST int cdci_gaps_start(struct cdci_cursor *cursor, const struct cdci_survey *survey,
                              bool skips_history, uint64_t now_ns, struct base_err *err);
/* Checks the cursor against a survey, and updates it: afterwards it has an entry for every log that
 * was listed. `now_ns` is the wall-clock time. Returns STALE if writes may have been lost, NOMEM,
 * LIMIT, or the errors of cdci_gaps_check_reachable(). */
BASE_MUST int cdci_gaps_reconcile(struct cdci_cursor *cursor, const struct cdci_survey *survey,
                                  uint64_t now_ns, struct base_err *err);
/* Returns UNAVAILABLE or CORRUPT if an unread write may be only in logs that are unreachable or
 * lost. Call it whenever another member has become unreachable. */
BASE_MUST int cdci_gaps_check_reachable(const struct cdci_cursor *cursor,
                                        const struct cdci_survey *survey, struct base_err *err);
/* Forgets losses, moves and smaller quorums that no unread write can be affected by. Call it after
 * the cursor has advanced in the logs of the survey that it was reconciled with. */
void cdci_gaps_note_progress(struct cdci_cursor *cursor, const struct cdci_survey *survey);
/* Sets `err` to the message for a gap with the given cause, and returns STALE. */
int cdci_gaps_report(const char *cause, struct base_err *err);

#endif
