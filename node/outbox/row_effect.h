/* The effects of a commit on the single rows of a table in a standalone store.
 *
 * A partition or range deletion becomes a deletion of each row that it removes. A write that meets
 * data which is at least as new becomes the difference that it makes. A write that neither finds a
 * row nor makes one has no effect. Only `is_new` considers expiry.
 *
 * The functions run before the commit is written, while it holds its locks. They return CORRUPT,
 * NOMEM, the errors of a read, and those of `emit`. */
#ifndef NODE_OUTBOX_ROW_EFFECT_H
#define NODE_OUTBOX_ROW_EFFECT_H

#include "base/arena.h"

struct model_source;
struct model_table;
struct node_session;
struct nodei_effects;

/* Receives an effect as an encoded row, which is valid during the call. `ckey` is empty for the
 * static row. If a row has two effects, the deletion comes first. */
typedef int nodei_effect_fn(struct nodei_effects *effects, struct base_slice pkey,
                            struct base_slice ckey, struct base_slice row, struct base_err *err);

struct nodei_effects {
    struct node_session *session;
    const struct model_table *table;
    nodei_effect_fn *emit;
    int64_t bound_us; /* no stored data is newer */
    /* During `emit`: the effect only adds values with a write time that their row already has, as
     * the filling of a new column does. */
    bool is_backfill;
    bool is_new; /* During `emit`: the effect inserts a row that the table does not have. */
    /* The rest is private. */
    struct base_arena arena; /* holds the versions of one row */
    struct base_buf start;   /* where the rest of the open range deletion begins */
};
void nodei_effects_init(struct nodei_effects *effects, struct node_session *session,
                        const struct model_table *table, nodei_effect_fn *emit);
void nodei_effects_fini(struct nodei_effects *effects);

/* These emit the effects of a whole commit, so only one of them may be called, once. The first
 * skips the mutations of other tables. The second reads a merged source that has its tombstones. */
BASE_MUST int nodei_effects_add_group(struct nodei_effects *effects, struct base_slice mutations,
                                      struct base_err *err);
BASE_MUST int nodei_effects_add_source(struct nodei_effects *effects, struct model_source *written,
                                       struct base_err *err);

#endif
