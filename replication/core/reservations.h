/* Memory reservations for the rows that requests read (docs/design/overload.md).
 *
 * There are two pools of `read_bytes_max` each. One covers the reads that the store is executing,
 * and the other the responses that coordinators hold. An attempt at a request first reserves what
 * it expects to read, and then charges each response. If a response does not fit, the owner
 * discards it and begins another attempt, which waits for the size that is now known.
 *
 * Up to REPLI_RESERVATION_MIN bytes need no reservation and never wait. */
#ifndef REPLICATION_CORE_RESERVATIONS_H
#define REPLICATION_CORE_RESERVATIONS_H

#include "replication/core/core.h"

#define REPLI_RESERVATION_MIN ((size_t)64 << 10)
/* The text of the OVERLOADED error of a request that has waited until its deadline. */
#define REPLI_NO_READ_MEMORY "too many large rows are being read for this node's memory_limit"

/* Returns the bytes of the largest row that `cmd` may meet on this node, or 0 if that is small or
 * unknown. */
size_t repli_estimate_row_size(const struct repl *repl, const struct model_read *cmd);
/* Like repli_estimate_row_size() for one replica's response. For a partition, it also uses the size
 * last passed to repli_note_response_size(), because this node need not be a replica. */
size_t repli_estimate_response_size(const struct repl *repl, const struct model_read *cmd);
void repli_note_response_size(struct repl *repl, const struct model_read *cmd, size_t bytes);

/* Begins an attempt that expects to read `bytes`, or as much as an earlier attempt has found.
 * Returns false if it must wait. The owner then frees all rows that it holds, and calls this
 * function again from `granted`. */
BASE_MUST bool repli_reserve(struct repl *repl, struct repl_reservation *r, size_t bytes);
/* Reserves `bytes` without waiting, for memory that the owner already uses. */
void repli_reserve_unconditionally(struct repl *repl, struct repl_reservation *r, size_t bytes);
/* Adds a response of `bytes` to the current attempt. Returns false and sets `is_short` if the owner
 * must discard the response. Always succeeds if `r` is NULL or not active. */
BASE_MUST bool repli_charge_response(struct repl *repl, struct repl_reservation *r, size_t bytes);
/* Returns the memory or ends the wait for it. The reservation may be used again. */
void repli_release_reservation(struct repl *repl, struct repl_reservation *r);

/* Ends the waits of store operations, by calling `granted` without granting anything. */
void repli_reservations_close(struct repl *repl);

/* Reports a pool whose waiters have not advanced for BASE_STALLED_NS. */
void repli_reservations_report_degraded(const struct repl *repl, struct base_degraded *report);

#endif
