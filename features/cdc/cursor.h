/* The state of a consumer, and its text form (README.md, "Cursors"). All functions are pure. */
#ifndef FEATURES_CDC_CURSOR_H
#define FEATURES_CDC_CURSOR_H

#include "base/bytes.h"

#define CDCI_CURSOR_LOGS_MAX 16384

struct cdci_cursor_log {
    uint64_t key;      /* cdci_cursor_get_key() of the log's ID */
    uint64_t position; /* of the last change that was delivered or skipped, or the log's floor */
    bool is_finished;  /* the log was adopted and has been read to its end, so it may disappear */
};

/* A zeroed struct is the cursor of a consumer that has read nothing. */
struct cdci_cursor {
    uint64_t first_read_ns; /* wall-clock time of the consumer's first pass, or 0 before it */
    /* The epochs of the last TRUNCATE and the last schema change, and a hash of that change's
     * definition. They are meaningful only once a change has been delivered or skipped. */
    bool has_delivered;
    uint64_t truncated_epoch, schema_epoch;
    uint64_t definition_hash; /* 32 bits */
    /* If not 0, changes up to this position may have been skipped instead of delivered. */
    uint64_t skipped_position;
    /* Every unread write that was acknowledged at QUORUM was captured in at least `quorum` logs, of
     * which up to `lost_log_count` no longer exist. */
    uint64_t quorum, lost_log_count;
    /* If not 0: once all logs have been read up to here, or to their ends, no unread write is from
     * before the last loss, move or rise of the quorum, and both fields above are reset. */
    uint64_t recovery_position;
    /* The cluster's count of former members minus the adopted logs, modulo 2^64, when losses were
     * last added. */
    uint64_t unlisted_count;
    uint64_t raised_epoch; /* the greatest of any log that `quorum` has accounted for */
    /* A 32-bit hash of the members and their ranges at the last pass. With `has_moved`, an unread
     * write may be from before they last changed. It is reset together with `quorum`. */
    uint64_t placement_hash;
    bool has_moved;
    /* The change of which only `partial_events` events have been delivered, unless that is 0. */
    struct base_uuid partial_id;
    uint64_t partial_events;
    struct cdci_cursor_log *logs; /* owned; strictly ascending by key */
    size_t log_count, log_cap;
};

/* Log IDs are random, so half of an ID identifies a log and keeps cursors short. */
static inline uint64_t cdci_cursor_get_key(struct base_uuid log_id)
{
    return base_get_le64(log_id.bytes);
}
/* Frees the cursor's memory and zeroes it. */
void cdci_cursor_fini(struct cdci_cursor *cursor);
/* Returns the entry of a log, or NULL. */
struct cdci_cursor_log *cdci_cursor_find(const struct cdci_cursor *cursor, uint64_t key);
/* Adds an entry for a log that has none. Returns NOMEM or LIMIT. */
BASE_MUST int cdci_cursor_add(struct cdci_cursor *cursor, struct cdci_cursor_log log);
/* Overwrites `to`, reusing its memory. Returns NOMEM and leaves `to` unchanged on failure. */
BASE_MUST int cdci_cursor_copy(struct cdci_cursor *to, const struct cdci_cursor *from);

/* Appends the cursor in base64url. Returns NOMEM or LIMIT. */
BASE_MUST int cdci_cursor_encode(const struct cdci_cursor *cursor, struct base_uuid table_id,
                                 struct base_buf *out);
/* Decodes untrusted text into *out, which the caller frees. Empty text gives a zeroed cursor.
 * Returns INVALID or NOMEM. */
BASE_MUST int cdci_cursor_decode(struct base_slice text, struct base_uuid table_id,
                                 struct cdci_cursor *out, struct base_err *err);

#endif
