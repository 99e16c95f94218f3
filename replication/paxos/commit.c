/* The commit phase of Paxos. A chosen mutation is applied as a plain write, including hinted
 * handoff. Once it is durable on a majority, the acceptors are notified that the round is done. */
#include <stdlib.h>

#include "base/consistency.h"
#include "model/row/mutation.h"
#include "replication/paxos/paxos_private.h"
#include "replication/write/write.h"

/* A replica may acknowledge a write and then fail before its sync. The other replicas may still
 * meet the client's consistency level, so the write is repeated up to this many times. */
#define LEVEL_WRITE_REPEATS 2u

/* The write of a chosen mutation. `hosts` lists the acceptors to notify when it succeeds. */
struct commit_write {
    struct repl_write write;
    struct repli_sync sync;
    struct repli_timer heartbeat; /* armed while a large value is being written */
    struct repl *repl;
    struct base_uuid table_id;
    struct base_slice pkey; /* points into the write's bytes */
    uint64_t ballot;
    size_t host_count;
    struct base_uuid hosts[];
};

static void on_heartbeat(struct repl *repl, struct repli_timer *timer)
{
    const struct commit_write *c = BASE_CONTAINER(timer, struct commit_write, heartbeat);
    for (size_t i = 0; i < c->host_count; i++)
        repli_paxos_send_heartbeat(repl, c->hosts[i], c->ballot, &c->table_id, c->pkey,
                                   REPLI_PAXOS_HEARTBEAT_NS);
    repli_timer_arm_after(repl, timer, REPLI_PAXOS_HEARTBEAT_NS / REPLI_PAXOS_HEARTBEAT_COUNT);
}

static void on_commit_synced(struct repl *repl, struct repli_sync *sync, int rc)
{
    struct commit_write *c = BASE_CONTAINER(sync, struct commit_write, sync);
    const struct repl_outcome *outcome = &c->write.outcome;

    /* Safeguard NO_BARRIER: DONE is sent only after a majority has synced the write, because a
     * power cut could otherwise undo the write after the value has been pruned. After a failure,
     * the acceptors recover the round themselves. */
    if (rc == BASE_OK && outcome->rc == BASE_OK && outcome->received >= outcome->required)
        for (size_t i = 0; i < c->host_count; i++)
            repli_paxos_notify_done(repl, c->hosts[i], c->ballot, &c->table_id, c->pkey, true);

    if (repl->paxos) /* It is closed before the writes and their barriers. */
        repl->paxos->commit_count--;
    repli_timer_disarm(repl, &c->heartbeat);
    base_shared_release(c->write.spec.bytes);
    free(c);
}

/* The barrier is lazy, because the partition's next proposal does not wait for DONE. */
static void on_commit_written(struct repl_write *write)
{
    struct commit_write *c = BASE_CONTAINER(write, struct commit_write, write);
    repli_sync_wait(c->repl, &c->sync, REPLI_SYNC_LAZY, on_commit_synced);
}

bool repli_paxos_commit(struct repl *repl, const struct repli_round *r)
{
    struct repli_value value;
    const bool is_decoded = repli_value_get(r->value_bytes, &value);
    BASE_ASSERT(is_decoded); /* validated before it was proposed */

    if (!value.has_changes) {
        repli_round_notify_acceptors(repl, r, r->ballot, true);
        return false;
    }

    struct commit_write *c = calloc(1, sizeof *c + r->vote_count * sizeof c->hosts[0]);
    if (!c)
        return false; /* The acceptors will recover the round. */
    c->repl = repl;
    c->table_id = value.table_id;
    c->pkey = value.pkey;
    c->ballot = r->ballot;

    /* The replicas that were asked to vote are notified once the value has been written. */
    for (size_t i = 0; i < r->vote_count; i++)
        if (r->votes[i].state != REPLI_VOTE_NOT_REQUESTED)
            c->hosts[c->host_count++] = r->votes[i].host_id;

    c->write.spec = (struct model_write){.mutations = value.mutation,
                                         .mutation_count = 1,
                                         .bytes = base_shared_acquire(r->value),
                                         .consistency = r->serial.local_only ? BASE_CL_LOCAL_QUORUM
                                                                             : BASE_CL_QUORUM};
    c->write.done = on_commit_written;
    repl->paxos->commit_count++;
    if (value.mutation.len > REPLI_SMALL_BYTES_MAX)
        repli_timer_start(repl, &c->heartbeat, on_heartbeat, 0);
    return repli_write_deliver_or_hint(repl, &c->write, 0, &c->sync);
}

/* The write at the client's consistency level. */

static void on_level_synced(struct repl *repl, struct repli_sync *sync, int rc)
{
    struct repli_level_write *w = BASE_CONTAINER(sync, struct repli_level_write, sync);
    if (rc != BASE_OK && w->repeats_left-- > 0)
        repli_write_start_committed(repl, &w->write, sync);
    else
        w->done(repl, w, w->write.outcome.rc == BASE_OK && rc == BASE_OK);
}

/* If the write needs no sync or has failed, the barrier is empty and succeeds at once. */
static void on_level_written(struct repl_write *write)
{
    struct repli_level_write *w = BASE_CONTAINER(write, struct repli_level_write, write);
    repli_sync_wait(w->repl, &w->sync, REPLI_SYNC_URGENT, on_level_synced);
}

bool repli_level_write_start(struct repl *repl, struct repli_level_write *w, bool must_sync)
{
    w->repl = repl;
    w->repeats_left = LEVEL_WRITE_REPEATS;
    w->write.done = on_level_written;
    return repli_write_start_committed(repl, &w->write, must_sync ? &w->sync : NULL);
}
