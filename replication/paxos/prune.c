/* DONE notifications, which end Paxos rounds and prune the acceptors' state. A round is "done" once
 * its value is durable in the table on a majority. An acceptor then deletes its copy of the value
 * and records only the ballot. The same message releases the promise of a proposer that gives up.
 * Notifications for the same replica that arise together share one message:
 *
 * entries := (ballot le64, enum round_end u8, table id 16 bytes, pkey as bytes, [ms varint])* */
#include <stdlib.h>

#include "model/type/key.h"
#include "replication/paxos/paxos_private.h"
#include "replication/replication.h"
#include "ring/members.h"

/* How long an instance keeps its last done ballot in memory and reports it in promises. Replicas
 * receive DONE at different times, so another one may still report the value as accepted. The
 * cached ballot shows the proposer that this value needs no completion. */
#define DONE_CACHE_NS (UINT64_C(200) * 1000000u)
/* The caches expire at multiples of this, so that one wake-up frees many instances. */
#define DONE_CACHE_STEP_NS (UINT64_C(1) << 24)

enum { COVERED_MAX = 16 };

enum round_end {
    END_RELEASED, /* the promise is released */
    END_WRITTEN,  /* a majority has written the value */
    END_DROPPED,  /* the acceptor drops a value whose outcome is unknown; never sent to a peer */
    END_NOT_YET,  /* a heartbeat; only it and the next kind have a time */
    END_NONE_YET, /* a heartbeat for all partitions that have this ballot */
};
static const char *const end_names[] = {"released", "done", "dropped"};

struct repli_paxos_done_batch {
    struct repli_paxos_done_batch *next;
    struct base_uuid host_id;
    struct base_buf entries;
    uint64_t beating;      /* the ballot of its last heartbeat, or 0 */
    size_t beating_end_at; /* the offset of that entry's enum round_end */
    /* The ballots of its END_NONE_YET entries. Each costs the receiver a pass over its state. */
    uint64_t covered[COVERED_MAX];
    size_t covered_count;
};

static void free_batch(struct repli_paxos_done_batch *batch)
{
    base_buf_fini(&batch->entries);
    free(batch);
}

/* Delivers each batch to its member, which may be this node. */
static void send_all_batches(struct repl *repl, struct repli_timer *timer)
{
    struct repli_paxos_done_batch *batch = repl->paxos->batches;
    (void)timer;
    repl->paxos->batches = NULL;

    for (struct repli_paxos_done_batch *next; batch; batch = next) {
        const int member = ring_member_find(repl->ring, batch->host_id);
        if (repli_is_self(repl, batch->host_id))
            repli_paxos_end_rounds(repl, base_buf_view(&batch->entries), false);
        else if (member >= 0)
            repli_send_one_way(repl, repli_member_peer(repl, (size_t)member), REPL_LANE_POINT,
                               REPL_VERB_PAXOS_DONE, base_buf_view(&batch->entries));

        next = batch->next;
        free_batch(batch);
    }
}

/* Appends an entry to the member's batch, and arms the timer that sends the batches. */
static void queue_round_end(struct repl *repl, struct base_uuid host_id, uint64_t ballot,
                            const struct base_uuid *table_id, struct base_slice pkey,
                            enum round_end end, uint64_t ns)
{
    struct repli_paxos *subsystem = repl->paxos;
    struct repli_paxos_done_batch *batch = subsystem->batches;

    while (batch && !base_uuid_equal(batch->host_id, host_id))
        batch = batch->next;
    if (!batch) {
        batch = calloc(1, sizeof *batch);
        if (!batch)
            return; /* The precedence ends, and the acceptors recover the round themselves. */
        batch->host_id = host_id;
        base_buf_init(&batch->entries, SIZE_MAX / 2);
        batch->next = subsystem->batches;
        subsystem->batches = batch;
    }

    /* The heartbeats for each part of a large transaction would fill a slow link. */
    for (size_t i = 0; end == END_NOT_YET && i < batch->covered_count; i++)
        if (batch->covered[i] == ballot)
            return;
    if (end == END_NOT_YET && ballot == batch->beating && batch->covered_count < COVERED_MAX) {
        batch->covered[batch->covered_count++] = ballot;
        batch->entries.data[batch->beating_end_at] = END_NONE_YET;
    } else if (base_buf_reserve(&batch->entries, 8 + 1 + 16 + 2 * BASE_VARINT_LEN_MAX + pkey.len) ==
               BASE_OK) {
        batch->beating = end == END_NOT_YET ? ballot : 0;
        batch->beating_end_at = batch->entries.len + 8;

        uint8_t *p = batch->entries.data + batch->entries.len;
        base_put_le64(p, ballot);
        p[8] = (uint8_t)end;
        memcpy(p + 9, table_id->bytes, 16);
        p = base_put_bytes(p + 25, pkey);
        p = end == END_NOT_YET ? base_put_varint(p, ns / 1000000) : p;
        batch->entries.len = (size_t)(p - batch->entries.data);
    }

    /* Other proposers may be waiting. Rounds end in groups anyway, when their sync completes. */
    repli_timer_start(repl, &subsystem->notify_done, send_all_batches, 0);
}

void repli_paxos_notify_done(struct repl *repl, struct base_uuid host_id, uint64_t ballot,
                             const struct base_uuid *table_id, struct base_slice pkey, bool written)
{
    queue_round_end(repl, host_id, ballot, table_id, pkey, written ? END_WRITTEN : END_RELEASED, 0);
}

void repli_paxos_send_heartbeat(struct repl *repl, struct base_uuid host_id, uint64_t ballot,
                                const struct base_uuid *table_id, struct base_slice pkey,
                                uint64_t ns)
{
    if (repl_has_feature(repl, REPL_FEATURE_SLOW_LINKS))
        queue_round_end(repl, host_id, ballot, table_id, pkey, END_NOT_YET, ns);
}

void repli_instance_drop_value(struct repl *repl, struct repli_instance *i)
{
    queue_round_end(repl, repl->config.host_id, i->accepted, &i->table_id, repli_instance_pkey(i),
                    END_DROPPED, 0);
}

void repli_paxos_notify_close(struct repl *repl)
{
    struct repli_paxos *subsystem = repl->paxos;
    repli_timer_disarm(repl, &subsystem->notify_done);
    for (struct repli_paxos_done_batch *batch; (batch = subsystem->batches) != NULL;) {
        subsystem->batches = batch->next;
        free_batch(batch);
    }
}

/* Receiving notifications. */

/* One store write that ends a batch of rounds. */
struct prune_write {
    struct repl_store_op store_op;
    struct base_buf group,
        /* The entries whose accepted value `group` writes to the table first. They are processed
         * again once that write has completed. */
        deferred_entries;
    /* The instances whose done ballots the write records. Each is kept allocated, because a deep
     * PREPARE must find that ballot either in memory or in the table. */
    struct repli_instance **instances;
    size_t instance_count, instance_capacity;
    /* The write ends a round that began before range ownership last changed, and is counted in
     * `older_prune_writes`. */
    bool predates_ring_change;
};

static void prune_write_free(struct repl *repl, struct prune_write *prune_write)
{
    BASE_ASSERT(repl->paxos->older_prune_writes >= prune_write->predates_ring_change);
    repl->paxos->older_prune_writes -= prune_write->predates_ring_change;
    base_buf_fini(&prune_write->group);
    base_buf_fini(&prune_write->deferred_entries);
    free(prune_write->instances);
    free(prune_write);
}

/* Completes the write. If it failed, the instances' timers repeat it. */
static void finish_prune_write(struct repl_store_op *op)
{
    struct prune_write *prune_write = BASE_CONTAINER(op, struct prune_write, store_op);
    for (size_t n = 0; n < prune_write->instance_count; n++) {
        struct repli_instance *i = prune_write->instances[n];
        BASE_ASSERT(i->busy > 0);
        i->busy--;
        if (op->rc != BASE_OK) {
            i->is_done_unrecorded = true;
            i->progress.keep_until_ns = repli_now(op->repl) + DONE_CACHE_NS;
            repli_scheduler_arm_timer(op->repl, i);
        }
        repli_instance_free_if_idle(op->repl, i);
    }

    if (op->rc == BASE_OK && prune_write->deferred_entries.len && !op->repl->closing)
        repli_paxos_end_rounds(op->repl, base_buf_view(&prune_write->deferred_entries), true);
    prune_write_free(op->repl, prune_write);
}

/* Returns whether this node has accepted `ballot`, which is now done, but has not written its value
 * to the table.
 *
 * Safeguard NO_WRITE_BEFORE_PRUNING: The node must write such a value itself before it ends the
 * round and serves the waiting reads. Otherwise a majority read could miss the value: another
 * replica may have responded before it received the write, and this one would respond without it
 * too. */
static bool is_unwritten_here(struct repl *repl, const struct repli_instance *i, uint64_t ballot)
{
    return i && i->accepted == ballot && i->state == REPLI_VALUE_UNDECIDED &&
           repli_instance_is_locally_replicated(repl, i);
}

/* Adds the instance's accepted mutation to the write, and defers `entry` until that has
 * completed. */
static int add_missing_write(struct prune_write *prune_write, const struct repli_instance *i,
                             struct base_slice entry)
{
    BASE_ASSERT(i->state == REPLI_VALUE_UNDECIDED && i->mutation.len > 0);
    BASE_TRY(base_buf_put_slice(&prune_write->group, i->mutation));
    BASE_TRY(base_buf_put_slice(&prune_write->deferred_entries, entry));
    prune_write->store_op.mutation_count++;
    return BASE_OK;
}

/* Adds the record of a done round to the write. `i` may be NULL. */
static int add_done_record(struct prune_write *prune_write, struct repli_instance *i,
                           const struct base_uuid *table_id, struct base_slice pkey,
                           uint64_t ballot)
{
    BASE_TRY(base_array_reserve((void **)&prune_write->instances, &prune_write->instance_capacity,
                                prune_write->instance_count + 1, sizeof *prune_write->instances));
    BASE_TRY(repli_paxos_put_done_record(&prune_write->group, table_id, pkey, ballot));
    prune_write->store_op.mutation_count++;

    if (i) {
        prune_write->instances[prune_write->instance_count++] = i;
        i->busy++;
        i->is_done_unrecorded &= ballot < i->done;
    }
    return BASE_OK;
}

/* Applies one entry: adds the changes of the Paxos tables to the write, updates the instance, and
 * lets waiting PREPAREs proceed. */
static int end_round(struct repl *repl, struct prune_write *prune_write,
                     const struct base_uuid *table_id, struct base_slice pkey, uint64_t ballot,
                     enum round_end end)
{
    BASE_ASSERT(end <= END_DROPPED);
    const bool written = end == END_WRITTEN;
    struct repli_instance *i = repli_instance_find_or_create(repl, table_id, pkey);

    /* Safeguard NO_CATCH_UP_BEFORE_PRUNING: The DONE of a later ballot deletes an undecided value
     * only after a catch-up, because that value may have been chosen. */
    const bool must_catch_up =
        written && i && i->state == REPLI_VALUE_UNDECIDED && i->accepted < ballot;
    const bool prunes = end != END_RELEASED && !must_catch_up;
    REPLI_PAXOS_TRACE(repl, *table_id, model_token_get(pkey.data), ballot, "round ends: %s",
                      end_names[end]);

    /* Safeguard NO_DONE_RECORD: The ballot of every done round is stored, so that no proposer
     * completes an older value. A value that a done round has superseded is deleted together with
     * the record of that. */
    if (written || (prunes && i && i->done > ballot))
        BASE_TRY(add_done_record(prune_write, i, table_id, pkey, written ? ballot : i->done));
    if (prunes) {
        BASE_TRY(repli_paxos_put_dropped(&prune_write->group, table_id, pkey, ballot,
                                         repli_now_s(repl)));
        prune_write->store_op.mutation_count++;
    }

    if (!i)
        return BASE_OK;

    i->busy++;
    repli_scheduler_abandon(repl, i, ballot);
    if (written && i->done < ballot) {
        i->done = ballot;
        i->progress.keep_until_ns = (repli_now(repl) + DONE_CACHE_NS) | (DONE_CACHE_STEP_NS - 1);
    }

    if (must_catch_up)
        (void)repli_instance_catch_up(repl, i); /* Otherwise a recovery round repeats the DONE. */

    if (prunes && i->accepted && i->accepted <= ballot) {
        BASE_ASSERT(i->state == REPLI_VALUE_UNDECIDED || i->state == REPLI_VALUE_WRITTEN);
        if (!prune_write->predates_ring_change && repli_instance_predates_ring_change(repl, i)) {
            prune_write->predates_ring_change = true;
            repl->paxos->older_prune_writes++;
        }
        repli_instance_set_state(
            repl, i, i->state == REPLI_VALUE_WRITTEN ? REPLI_VALUE_PRUNED : REPLI_VALUE_NONE);
        base_shared_release(i->value);
        i->value = NULL;
        i->value_bytes = i->mutation = (struct base_slice){0};
        i->is_part = false;
        i->transaction = (struct base_uuid){0};
        i->accepted = 0;
        repli_paxos_resume_reads(repl, &i->reads);
    }

    i->busy--;
    repli_scheduler_serve(repl, i, false);
    return BASE_OK;
}

void repli_paxos_end_rounds(struct repl *repl, struct base_slice entries, bool have_written)
{
    struct base_reader in = base_reader(entries);
    struct prune_write *prune_write = calloc(1, sizeof *prune_write);
    if (!prune_write)
        return;

    base_buf_init(&prune_write->group, SIZE_MAX);
    base_buf_init(&prune_write->deferred_entries, SIZE_MAX);

    while (base_reader_left(&in) > 0) {
        const uint8_t *start = in.next;
        struct base_slice pkey;
        struct base_uuid table_id;
        uint64_t ballot, ms = 0;
        uint8_t end = END_RELEASED;
        const bool is_valid = base_get_u64le(&in, &ballot) && base_get_u8(&in, &end) &&
                              end <= END_NONE_YET && base_get_uuid(&in, &table_id) &&
                              base_get_bytes(&in, &pkey) && pkey.len > 0 &&
                              model_pkey_len(pkey) == pkey.len && ballot < INT64_MAX &&
                              (end < END_NOT_YET || base_get_varint(&in, &ms)) &&
                              ms <= REPLI_PAXOS_RECOVER_MAX_NS / 1000000;
        if (!is_valid)
            break;

        if (end >= END_NOT_YET) {
            struct repli_instance *used = repli_instance_find_or_create(repl, &table_id, pkey);
            if (used)
                repli_scheduler_on_heartbeat(repl, used, ballot, ms * 1000000, end == END_NONE_YET);
            continue;
        }

        const struct repli_instance *i = repli_instance_find(repl, &table_id, pkey);
        int rc =
            end == END_WRITTEN && !have_written && is_unwritten_here(repl, i, ballot)
                ? add_missing_write(prune_write, i, base_slice(start, (size_t)(in.next - start)))
                : end_round(repl, prune_write, &table_id, pkey, ballot, (enum round_end)end);
        if (rc != BASE_OK)
            break;
    }

    struct repl_store_op *op = &prune_write->store_op;
    if (op->mutation_count == 0)
        prune_write_free(repl, prune_write);
    else
        repli_store_write(repl, op, &prune_write->group, op->mutation_count, REPL_DURABLE_LOG,
                          finish_prune_write);
}
