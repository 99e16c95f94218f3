/* What ring/'s own files share: what may stand in a member, and how a snapshot's ring is made of
 * its members. */
#ifndef RING_RING_PRIVATE_H
#define RING_RING_PRIVATE_H

#include "base/bytes.h"

struct base_arena;
struct base_err;
struct base_schema;
struct ring_change;
struct ring_member;
struct ring_owner;
struct ring_set;
struct ring_state;

/* May a data centre or rack, a cluster, an address be called so? */
bool ringi_name_valid(struct base_slice name);
bool ringi_cluster_name_valid(struct base_slice name);
/* 1 to RING_TOKENS_MAX, ascending, none twice, none INT64_MIN. */
bool ringi_tokens_valid(const int64_t *tokens, size_t count);
bool ringi_uuid_is_zero(struct base_uuid id);
static inline bool ringi_time_valid(int64_t s) /* seconds since 1970 */
{
    return s >= 0 && s < (int64_t)1 << 40;
}
/* What is wrong with a member looked at alone, for people; NULL: nothing. */
const char *ringi_member_fault(const struct ring_member *member);

/* A deep copy. NOMEM. */
BASE_MUST int ringi_member_copy(struct base_arena *arena, const struct ring_member *from,
                                struct ring_member *out);
/* The ring of the members' tokens. False in *distinct: two have the same one. NOMEM. */
BASE_MUST int ringi_ring_make(struct ring_state *state, bool *distinct);
BASE_MUST bool ringi_get_uuid(struct base_reader *in, struct base_uuid *id);
/* A count and as many tokens, or an array of none: what they are is not looked at. CORRUPT,
 * NOMEM. */
BASE_MUST int ringi_get_tokens(struct base_reader *in, struct base_arena *arena,
                               const int64_t **tokens, size_t *count);
BASE_MUST int ringi_put_tokens(struct base_buf *out, const int64_t *tokens, size_t count);

/* A new group of those that live (recover.c). */

bool ringi_lost_valid(const struct ring_change *change);
BASE_MUST int ringi_put_lost(const struct ring_change *change, struct base_buf *out);
BASE_MUST int ringi_get_lost(struct base_reader *in, struct base_arena *arena,
                             struct ring_change *change);
BASE_MUST int ringi_may_recover(const struct ring_state *state, const struct ring_change *change,
                                struct base_err *err);
BASE_MUST int ringi_recover(const struct ring_state *state, const struct ring_change *change,
                            const struct base_schema *schema, struct ring_state **out,
                            struct base_err *err);

/* Ranges on their way (moves.c). */

/* Why the others cannot go on without it, for people; NULL: they can. */
const char *ringi_need_of(const struct ring_state *state, uint16_t member);
struct ringi_step { /* from one snapshot to the next */
    const struct ring_state *before;
    struct ring_state *next;          /* epoch, members and ring are there */
    const uint16_t *map;              /* the index in `next` of each member of `before` */
    const struct ring_change *change; /* NULL: of the schema */
    const struct base_schema *schema_before, *schema_after;
    bool places_change; /* a placement may be another one with the same replication */
};
/* The next snapshot's moves and fence. NOMEM. */
BASE_MUST int ringi_moves_make(struct ringi_step *step);

static inline bool ringi_leaves_out(unsigned kind)
{
    return kind == RING_CHANGE_LEAVE_OUT || kind == RING_CHANGE_REBUILD;
}

#endif
