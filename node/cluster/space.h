/* A member's budget of disk space (docs/design/ordinary-tables.md#a-full-disk). It sizes the
 * reserve (node/os/reserve.h), tells replication/ how much may still be written, and reclaims space
 * when the disk is full. */
#ifndef NODE_CLUSTER_SPACE_H
#define NODE_CLUSTER_SPACE_H

#include "node/cluster/service.h"

/* These implement `has_space`, `note_refusal` and `check_feed` of the store port, on the loop
 * thread. */
bool nodei_space_suffices(struct repl_store *store, size_t bytes, bool may_use_reserve);
void nodei_space_note_refusal(struct repl_store *store, size_t bytes);
BASE_MUST int nodei_space_check_feed(struct repl_store *store, struct base_uuid table_id,
                                     struct base_err *err);
/* Counts `bytes` that were given to the store, and measures the disk if that is due. It may block,
 * and any thread may call it. */
void nodei_space_note_write(struct nodei_stages *work, size_t bytes);

/* Returns true if the disk is nearly full, or was so recently. nodei_space_reclaim() should then be
 * called once a second, by one thread at a time. It may block, but waits for no flush. */
bool nodei_space_is_short(const struct nodei_stages *work);
void nodei_space_reclaim(struct nodei_stages *work);

#endif
