/* The slot: the file that holds a store's prepared transaction (docs/formats/data_directory.md). */
#ifndef NODE_PREPARED_SLOT_H
#define NODE_PREPARED_SLOT_H

#include "base/fs.h"
#include "node/prepared/prepare.h"

#define NODEI_SLOT_NAME "catalog/prepared"
/* How long a request waits for another's prepared transaction, and how often it looks. */
enum { NODEI_PREPARED_POLL_US = 200, NODEI_PREPARED_POLLS_MAX = 20000 };

enum nodei_slot_state { NODEI_SLOT_FREE, NODEI_SLOT_PREPARED, NODEI_SLOT_DISCARDED };

/* The first part of the slot, which the writer provides. The slices borrow from `bytes`. */
struct nodei_intent {
    uint8_t state; /* enum nodei_slot_state */
    uint64_t id;   /* 0 if the slot has no valid intent */
    struct base_slice file, changes;
    struct base_buf bytes;
};

/* `flags` is as for base_fs_open(). A forked child does not inherit the descriptor. */
BASE_MUST int nodei_slot_open(const struct node *node, int flags, struct base_file **out,
                              struct base_err *err);
/* The caller frees out->bytes, even after a failure. */
BASE_MUST int nodei_slot_read_intent(struct base_file *slot, struct nodei_intent *out,
                                     struct base_err *err);
/* Replaces the contents of the slot, which stays free. */
BASE_MUST int nodei_slot_write_intent(struct base_file *slot, uint64_t id, const char *file,
                                      struct base_slice changes, struct base_err *err);
/* Reads the second part, and leaves `out` empty if that is incomplete. */
BASE_MUST int nodei_slot_read_writes(struct base_file *slot, const struct nodei_intent *intent,
                                     struct base_buf *out, struct base_err *err);
/* Writes `head` and `rest` as the second part, and durably marks the slot as prepared. */
BASE_MUST int nodei_slot_prepare(struct base_file *slot, const struct nodei_intent *intent,
                                 struct base_slice head, struct base_slice rest,
                                 struct base_err *err);
/* Durably sets another state. A free slot loses its contents. */
BASE_MUST int nodei_slot_set_state(struct base_file *slot, enum nodei_slot_state state,
                                   struct base_err *err);

/* Locks a byte until the slot is closed. Byte 0 is the right to prepare, and the byte at a
 * transaction's ID shows that its writer lives. Returns BUSY if another has the lock. */
BASE_MUST int nodei_slot_lock(struct base_file *slot, uint64_t byte, struct base_err *err);
/* Returns false only if nobody else has locked the byte. */
bool nodei_slot_is_locked(struct base_file *slot, uint64_t byte);

/* Sets *is_committed to whether the intent's database file has committed it, and makes such a
 * commit durable. A missing file has not. Returns BUSY if the file is locked. (decision.c) */
BASE_MUST int nodei_read_decision(const struct node *node, const struct nodei_intent *intent,
                                  bool *is_committed, struct base_err *err);

#endif
