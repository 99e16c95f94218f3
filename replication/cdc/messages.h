/* The requests for a table's change logs, and their responses (docs/formats/messages.md, CHANGES).
 * The same bytes travel in a direct call, between processes and between nodes. The decoders
 * validate untrusted input, and the slices that they return borrow from it. The encoders append to
 * `out`, and fail with NOMEM or LIMIT. All functions are pure. */
#ifndef REPLICATION_CDC_MESSAGES_H
#define REPLICATION_CDC_MESSAGES_H

#include "base/bytes.h"

#define REPL_LOG_PAGE_BYTES_MAX (UINT64_C(2) << 20)
#define REPL_LOG_WINDOW_NS_MAX (UINT64_C(60) * 1000000000)

/* The comments name the fields of the request besides `table_id`, and then the response. */
enum repl_log_verb {
    REPL_LOG_MEMBERS = 1, /* none → repl_log_cluster, its members, and replica sets */
    REPL_LOG_LIST,        /* none → a repl_log_info for each log */
    REPL_LOG_READ,        /* log_id, position, size_max, flags → the next repl_log_changes */
    REPL_LOG_RECENT_IDS,  /* log_id, position, window_ns → repl_log_recent_ids, oldest first */
    REPL_LOG_TRIM,        /* log_id, position, window_ns → empty */
    REPL_LOG_EXPORT, /* log_id, position, size_max → the next position as le64, and a piece */
    REPL_LOG_ADOPT,  /* piece → empty */
};
enum {
    /* Include the bytes of the first change even if they exceed `size_max`. */
    REPL_LOG_READ_LARGE = 1,
    /* Fail with STALE if the position is above the floor but no change has it, which means that the
     * log has been restored from an older copy. */
    REPL_LOG_READ_VERIFY = 2,
};
struct repl_log_request {
    enum repl_log_verb verb;
    uint8_t flags;
    struct base_uuid table_id, log_id;
    uint64_t position;
    uint64_t size_max;  /* approximate bytes; at most REPL_LOG_PAGE_BYTES_MAX */
    uint64_t window_ns; /* at most REPL_LOG_WINDOW_NS_MAX */
    struct base_slice piece;
};
BASE_MUST int repl_log_request_put(struct base_buf *out, const struct repl_log_request *request);
BASE_MUST bool repl_log_request_get(struct base_slice bytes, struct repl_log_request *request);

/* The head of a MEMBERS response. `member_count` members follow it, and then the replica set of
 * each token range as a varint count and that many varint indexes of members. */
struct repl_log_cluster {
    uint64_t former_member_count; /* as in struct ring_state */
    uint64_t member_count;
};
BASE_MUST int repl_log_cluster_put(struct base_buf *out, const struct repl_log_cluster *cluster);
BASE_MUST bool repl_log_cluster_get(struct base_reader *in, struct repl_log_cluster *cluster);

enum repl_log_member_state {
    REPL_LOG_MEMBER_ACTIVE,
    REPL_LOG_MEMBER_LEAVING, /* its logs may have writes of any range */
    REPL_LOG_MEMBER_GONE,    /* removed, but still listed in replica sets; it is not asked */
};
struct repl_log_member {
    struct base_uuid host_id;
    enum repl_log_member_state state;
    struct base_slice address; /* empty for a standalone store */
};
BASE_MUST int repl_log_member_put(struct base_buf *out, const struct repl_log_member *member);
BASE_MUST bool repl_log_member_get(struct base_reader *in, struct repl_log_member *member);

/* The fields are those of struct lsm_change_log. */
struct repl_log_info {
    struct base_uuid id;
    uint64_t floor, end, truncated_epoch, raised_epoch;
    bool is_adopted, is_incomplete;
};
BASE_MUST int repl_log_info_put(struct base_buf *out, const struct repl_log_info *info);
BASE_MUST bool repl_log_info_get(struct base_reader *in, struct repl_log_info *info);

enum repl_log_change_kind { REPL_LOG_MUTATION, REPL_LOG_TRUNCATE, REPL_LOG_SCHEMA };
/* The fields are those of struct lsm_change, with its ID. */
struct repl_log_change {
    enum repl_log_change_kind kind;
    struct base_uuid id;
    uint64_t position, truncated_epoch, epoch;
    bool is_omitted; /* `bytes` is empty, because it would not have fitted in the response */
    struct base_slice bytes;
};
BASE_MUST int repl_log_change_put(struct base_buf *out, const struct repl_log_change *change);
BASE_MUST bool repl_log_change_get(struct base_reader *in, struct repl_log_change *change);

struct repl_log_recent_id {
    uint64_t position;
    struct base_uuid id;
};
BASE_MUST int repl_log_recent_id_put(struct base_buf *out, const struct repl_log_recent_id *recent);
BASE_MUST bool repl_log_recent_id_get(struct base_reader *in, struct repl_log_recent_id *recent);

#endif
