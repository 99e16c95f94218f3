/* The head of a replicated database (docs/formats/database.md). Clients
 * (features/pages/protocol/) and the leader (replication/leader/) share this format.
 *
 * Every struct here consists of words and names, and is stored as it lies in the memory of a
 * little-endian machine. All functions are pure. */
#ifndef MODEL_DATABASE_HEAD_H
#define MODEL_DATABASE_HEAD_H

#include "base/bytes.h"

/* The rows of the head. Three registers precede the log. */
enum model_db_slot {
    MODEL_DB_SLOT_STATE,
    MODEL_DB_SLOT_WAITLIST,
    MODEL_DB_SLOT_HISTORY,
    MODEL_DB_SLOT_LOG
};

enum {
    MODEL_DB_FORMAT_VERSION = 1,
    MODEL_DB_QUEUE_MAX = 256,
    MODEL_DB_COMMIT_BYTES_MAX = 512 << 10, /* of a row of the log */
    MODEL_DB_LOG_COMMITS_MAX = 1024,       /* the number of slots from MODEL_DB_SLOT_LOG on */
    MODEL_DB_NAME_SIZE = 48,               /* of a client's name, with its NUL */
};
/* Counters stay below this, so that arithmetic on them cannot overflow. */
#define MODEL_DB_COUNTER_MAX (UINT64_C(1) << 62)

/* The key of an immutable object. Chunks are numbered from 1, and are below 2^63. */
struct model_db_ref {
    uint64_t chunk; /* the partition; 0 in a reference to nothing */
    uint64_t checksum;
};

/* Names a checkpoint. Zeros stand for the empty database that precedes the first commit. */
struct model_db_link {
    uint64_t sequence;
    struct model_db_ref record;
};

/* Registers. Each begins with a version that every swap increments. One that does not exist reads
 * as zeros. */

/* A writer's place in the queue. */
struct model_db_ticket {
    uint64_t connection; /* random */
    uint64_t serial;     /* counts the tickets of that connection */
    char client[MODEL_DB_NAME_SIZE];
};

/* Only the tickets in use are stored. */
struct model_db_queue {
    uint64_t count;
    struct model_db_ticket tickets[MODEL_DB_QUEUE_MAX];
};

/* Names a commit. The commits after `base` are in the log, from its first slot on. */
struct model_db_tip {
    uint64_t sequence, commit_id;
    struct model_db_link base;
};

struct model_db_state {
    uint64_t version;
    uint64_t database_id; /* random, and not 0 */
    struct model_db_tip tip;
    uint64_t last_chunk; /* the greatest that has been reserved */
    uint64_t renewed_ms; /* the holder's clock at its latest renewal, or 0 before the first */
    uint64_t admitted;   /* the number of tickets that have ever moved from the waitlist */
    struct model_db_queue queue;
};

/* A writer without a leader appends its ticket to the waitlist, so that it does not fail the
 * holder's next swap of the state. That swap admits the ticket to the state's queue.
 *
 * The writers are those of the state's queue, followed by the tickets that it has not admitted.
 * The first of them holds the turn, which is the database's write lock. */
struct model_db_waitlist {
    uint64_t version; /* also the number of tickets ever, of which `queue` has the latest */
    struct model_db_queue queue;
};

struct model_db_history {
    uint64_t version;
    uint64_t retention_s;
    uint64_t seen_sequence, seen_ms; /* a checkpoint, and a time of the servers after it */
    uint64_t horizon;                /* the checkpoint before which snapshots have expired */
    uint64_t due_ms;                 /* when the horizon can next advance, or 0 if unknown */
    /* What remains to be deleted before the horizon: a list of objects, and a range of chunks. If
     * the list is lost, anything in the chunks before garbage.chunk may be garbage. */
    struct model_db_ref garbage;
    uint64_t sweep_from, sweep_to;
    uint64_t purged; /* a checkpoint up to which the horizon advances without delay */
};

static inline bool model_db_is_deleting(const struct model_db_history *history)
{
    return history->garbage.chunk || history->sweep_from < history->sweep_to;
}

static inline unsigned model_db_count_logged(const struct model_db_tip *tip)
{
    return (unsigned)(tip->sequence - tip->base.sequence);
}

enum { MODEL_DB_REGISTER_BYTES_MAX = sizeof(struct model_db_state) + 2 * sizeof(uint64_t) };

/* Encodes `value`, which is the struct of the slot, into `out`. The encoding is canonical, and it
 * is empty for version 0. */
struct base_slice model_db_register_encode(enum model_db_slot slot, const void *value,
                                           uint8_t out[MODEL_DB_REGISTER_BYTES_MAX]);
/* Returns CORRUPT or VERSION, after which *value is undefined. */
BASE_MUST int model_db_register_decode(enum model_db_slot slot, struct base_slice in, void *value);

/* The queue of writers. */

/* Returns true if the two registers can be from the same moment. The next function requires it. */
bool model_db_queues_agree(const struct model_db_state *state,
                           const struct model_db_waitlist *waitlist);
/* Sets *next to `state` with the whole waitlist admitted, and without the tickets that the
 * connection of `ticket` had before it. */
void model_db_draft_state(const struct model_db_state *state,
                          const struct model_db_waitlist *waitlist, struct model_db_ticket ticket,
                          struct model_db_state *next);

static inline bool model_db_is_same_ticket(const struct model_db_ticket *a,
                                           const struct model_db_ticket *b)
{
    return a->connection == b->connection && a->serial == b->serial;
}

#endif
