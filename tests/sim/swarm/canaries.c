/* Canaries that replace functions of Paxos, reads and the store (canaries.h). */
#include "tests/sim/swarm/canaries.h"

#include "lsm/store_private.h"
#include "model/view/view.h"
#include "replication/core/pieces.h"
#include "replication/gossip/rollback.h"
#include "replication/paxos/paxos_private.h"
#include "replication/read/read_private.h"
#include "replication/replication.h"
#include "replication/write/batchlog_private.h"
#include "replication/write/hints_private.h"

static enum canary {
    NONE,
    REPLACED,     /* the next value replaces one that the acceptor has not written */
    PRUNED,       /* the acceptor drops such a value when a later round is done */
    MERGED,       /* a round that writes nothing trusts the merge of differing rows */
    OLD_VOTES,    /* the promises of a rolled-back node count like any others */
    OLD_ROWS,     /* so do its responses to reads */
    UNCHECKED,    /* a starting node serves reads before it has checked for a rollback */
    ONE_PIECE,    /* a replica refuses a write whose view updates exceed one piece */
    SLOW_DISCARD, /* a discard waits until the files are rewritten */
    ONE_WRITER,   /* all writes share the thread that waits for back-pressure */
    ONE_QUEUE,    /* refused hints stay in front of those of other tables */
    RESENT,       /* a batch whose hint finds no space is replayed in full every few seconds */
    WHOLE,        /* only a message that exceeds the limit on messages travels in pieces */
    UNCOVERED,    /* a survey ignores the future replicas of a moving range */
    UNLIMITED,    /* every request starts at once, whatever the load */
    CANARIES
} canary;

bool sw_enable_canary(const char *name)
{
    static const char *const names[CANARIES] = {
        "none",      "replaced",  "pruned",    "merged",       "old_votes",
        "old_rows",  "unchecked", "one_piece", "slow_discard", "one_writer",
        "one_queue", "resent",    "whole",     "uncovered",    "unlimited"};
    for (enum canary n = 0; n < CANARIES; n++) {
        if (strcmp(names[n], name) == 0) {
            canary = n;
            return true;
        }
    }
    return false;
}

#define DECLARE_WRAPPER(name) __typeof__(name) __real_##name, __wrap_##name
DECLARE_WRAPPER(lsm_table_discard);
DECLARE_WRAPPER(lsm_write_is_throttled);
DECLARE_WRAPPER(repli_instance_catch_up);
DECLARE_WRAPPER(repli_round_has_equal_rows);
DECLARE_WRAPPER(repli_rollback_is_suspected);
DECLARE_WRAPPER(repli_rollback_is_checking);
DECLARE_WRAPPER(repl_is_rolled_back);
DECLARE_WRAPPER(repl_ticket_submit);
DECLARE_WRAPPER(repli_hint_move);
DECLARE_WRAPPER(repli_batchlog_schedule_replay);
DECLARE_WRAPPER(repli_write_find_undelivered);
DECLARE_WRAPPER(model_view_update);
DECLARE_WRAPPER(repli_move_wants_replica);

int __wrap_lsm_table_discard(struct lsm_table *table, const struct lsm_token_range *tokens,
                             size_t count, struct base_err *err)
{
    BASE_TRY(__real_lsm_table_discard(table, tokens, count, err));
    return canary == SLOW_DISCARD ? lsm_cleanup(table->store, table, NULL, err) : BASE_OK;
}

bool __wrap_lsm_write_is_throttled(struct lsm_store *store, struct base_slice group)
{
    return canary == ONE_WRITER || __real_lsm_write_is_throttled(store, group);
}

void __wrap_repl_ticket_submit(struct repl *repl, struct repl_ticket *ticket)
{
    if (canary == UNLIMITED)
        ticket->ops->start(ticket);
    else
        __real_repl_ticket_submit(repl, ticket);
}

/* Ringlet 0.7.0 restarted the reads that waited for a pruned value, so the canary spares them. */
bool __wrap_repli_instance_catch_up(struct repl *repl, struct repli_instance *i)
{
    bool is_local;
    const uint64_t waiting = repli_instance_get_waiting_ballot(i, &is_local);
    if (canary == REPLACED && waiting)
        repli_instance_resume_accepts(repl, i, waiting, BASE_OK);
    else if (canary == PRUNED && i->done > i->accepted && !waiting && !i->reads)
        repli_instance_drop_value(repl, i);
    else
        return __real_repli_instance_catch_up(repl, i);
    return true;
}

bool __wrap_repli_round_has_equal_rows(const struct repli_round *r)
{
    return canary == MERGED || __real_repli_round_has_equal_rows(r);
}

bool __wrap_repli_rollback_is_suspected(const struct repl *repl)
{
    return canary != OLD_VOTES && __real_repli_rollback_is_suspected(repl);
}

bool __wrap_repli_rollback_is_checking(const struct repl *repl)
{
    return canary != UNCHECKED && __real_repli_rollback_is_checking(repl);
}

bool __wrap_repl_is_rolled_back(const struct repl *repl)
{
    return canary != OLD_ROWS && __real_repl_is_rolled_back(repl);
}

int __wrap_model_view_update(struct model_view_writer *w, struct base_slice mutations,
                             struct model_source *before, struct base_err *err)
{
    BASE_TRY(__real_model_view_update(w, mutations, before, err));
    return canary == ONE_PIECE && w->cursor && w->cursor->ckey.len
               ? base_err_set(err, BASE_E_LIMIT, "a single write changes too many view rows")
               : BASE_OK;
}

int __wrap_repli_hint_move(struct repl *repl, const struct repli_hint *hint,
                           struct base_uuid table_id, bool is_misplaced)
{
    return canary == ONE_QUEUE ? BASE_E_LIMIT
                               : __real_repli_hint_move(repl, hint, table_id, is_misplaced);
}

void __wrap_repli_batchlog_schedule_replay(struct repl *repl, struct repli_batchlog_entry *entry)
{
    if (canary == RESENT)
        entry->retry.digest = entry->retry_ns = 0;
    __real_repli_batchlog_schedule_replay(repl, entry);
}

const struct repli_write_unit *__wrap_repli_write_find_undelivered(const struct repli_write_op *op)
{
    for (const struct repli_write_unit *u = op->units; canary == RESENT && u; u = u->next)
        for (uint16_t i = 0; i < u->slot_count; i++)
            if (u->slots[i].hint == REPLI_HINT_NO_SPACE)
                return u;
    return __real_repli_write_find_undelivered(op);
}

DECLARE_WRAPPER(repli_needs_pieces);

bool __wrap_repli_needs_pieces(struct repl *repl, struct base_uuid peer, unsigned verb,
                               struct base_slice body)
{
    return (canary != WHOLE || body.len > repl->config.message_size_max) &&
           __real_repli_needs_pieces(repl, peer, verb, body);
}

/* Fetches are not affected, because they call this function from its own file. */
bool __wrap_repli_move_wants_replica(const struct repli_fetch *plan, const struct ring_state *ring,
                                     uint16_t member, repli_get_replica_state_fn *get_state,
                                     const void *ctx)
{
    return canary != UNCOVERED &&
           __real_repli_move_wants_replica(plan, ring, member, get_state, ctx);
}
