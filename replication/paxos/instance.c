/* Paxos instances: the acceptor's in-memory state for each partition with a recent proposal. An
 * instance keeps the highest promised ballot, so that lower ones are rejected (invariant 1 of
 * acceptor.c). It also queues the reads that must wait while a value is "undecided", that is,
 * accepted but not yet written to the table here (invariant 6). */
#include <stdlib.h>

#include "model/schema/database.h"
#include "model/type/key.h"
#include "replication/gossip/gossip.h"
#include "replication/gossip/rollback.h"
#include "replication/paxos/paxos_private.h"
#include "replication/replication.h"
#include "replication/write/write.h"
#include "ring/members.h"

#define INSTANCES_MAX 65536u

static uint64_t hash_key(const struct base_uuid *table_id, struct base_slice pkey)
{
    return base_get_be64(pkey.data) ^ base_get_le64(table_id->bytes);
}

struct repli_promise_slot *repli_instance_get_slot(const struct repl *repl,
                                                   const struct repli_instance *i)
{
    uint64_t mixed = (base_get_be64(i->pkey) ^ base_get_le64(i->table_id.bytes + 8)) *
                     UINT64_C(0x9e3779b97f4a7c15);
    return &repl->paxos->promises[mixed >> 48];
}

struct repli_instance *repli_instance_find(const struct repl *repl,
                                           const struct base_uuid *table_id, struct base_slice pkey)
{
    const uint64_t hash = hash_key(table_id, pkey);
    BASE_HASH_FOREACH_MATCH (struct repli_instance, i, &repl->paxos->instances, hash, by_key)
        if (base_uuid_equal(i->table_id, *table_id) &&
            base_slice_equal(repli_instance_pkey(i), pkey))
            return i;
    return NULL;
}

struct repli_instance *repli_instance_find_or_create(struct repl *repl,
                                                     const struct base_uuid *table_id,
                                                     struct base_slice pkey)
{
    struct repli_paxos *subsystem = repl->paxos;
    struct repli_instance *i = repli_instance_find(repl, table_id, pkey);
    if (i)
        return i;
    i = subsystem->instances.count < INSTANCES_MAX ? calloc(1, sizeof *i + pkey.len) : NULL;
    if (!i)
        return NULL;

    const struct model_table *table = model_schema_table_by_id(repl->schema, *table_id);
    i->is_head = table && base_slice_equal(table->name, BASE_SLICE_LIT(MODEL_DATABASE_HEAD));
    i->table_id = *table_id;
    i->pkey_len = pkey.len;
    memcpy(i->pkey, pkey.data, pkey.len);
    i->promised = repli_instance_get_slot(repl, i)->promised;
    STAILQ_INIT(&i->waiting_accepts);
    i->timer.fired = repli_instance_on_timer;
    base_hash_insert(&subsystem->instances, &i->by_key, hash_key(table_id, pkey));
    return i;
}

void repli_instance_set_state(struct repl *repl, struct repli_instance *i,
                              enum repli_value_state state)
{
    static const char *const names[] = {"absent", "undecided", "written", "pruned"};
    REPLI_PAXOS_TRACE(repl, i->table_id, model_token_get(i->pkey), i->accepted, "value: %s -> %s",
                      names[i->state], names[state]);

    if (i->state != REPLI_VALUE_UNDECIDED && state == REPLI_VALUE_UNDECIDED) {
        LIST_INSERT_HEAD(&repl->paxos->undecided, i, undecided_link);
        i->undecided_ns = repli_now(repl);
        repl->undecided++;
    } else if (i->state == REPLI_VALUE_UNDECIDED && state != REPLI_VALUE_UNDECIDED) {
        BASE_ASSERT(repl->undecided > 0);
        LIST_REMOVE(i, undecided_link);
        repl->undecided--;
    }
    i->state = state;
}

void repli_instance_free(struct repl *repl, struct repli_instance *i)
{
    base_hash_remove(&repl->paxos->instances, &i->by_key);
    if (i->state == REPLI_VALUE_UNDECIDED)
        repli_instance_set_state(repl, i, REPLI_VALUE_NONE);
    repli_instance_stop_catch_up(repl, i);
    repli_timer_disarm(repl, &i->timer);
    base_shared_release(i->value);
    free(i);
}

void repli_instance_free_if_idle(struct repl *repl, struct repli_instance *i)
{
    if (i->accepted || i->busy || i->waiting_prepares || i->reads || i->recovering || i->catch_up ||
        i->is_done_unrecorded || i->lease_until_ns > repli_now(repl) ||
        i->done_until_ns > repli_now(repl) || i->leader_until_ns > repli_now(repl) ||
        i->followed_until_ns > repli_now(repl))
        return;
    uint64_t *promise = &repli_instance_get_slot(repl, i)->promised;
    if (*promise < i->promised)
        *promise = i->promised;
    repli_instance_free(repl, i);
}

bool repli_instance_is_locally_replicated(struct repl *repl, const struct repli_instance *i)
{
    const struct model_table *table = model_schema_table_by_id(repl->schema, i->table_id);
    return table && repli_owns(repl, model_schema_keyspace(repl->schema, table->keyspace),
                               model_token_get(i->pkey));
}

bool repli_instance_predates_ring_change(const struct repl *repl, const struct repli_instance *i)
{
    return i->accepted && (i->epoch < repl->ring->placement_epoch || i->first_accepted_ns == 0);
}

void repli_paxos_resume_reads(struct repl *repl, struct repli_paxos_waiter **list)
{
    struct repli_paxos_waiter *reads = *list;
    *list = NULL;
    for (struct repli_paxos_waiter *next; reads; reads = next) {
        next = reads->next;
        reads->resume(repl, reads);
    }
}

uint64_t repli_instance_get_leader_until(const struct repl *repl, const struct repli_instance *i)
{
    const uint64_t unknown_ns = i->is_head ? repl->paxos->unknown_leases_until_ns : 0;
    return unknown_ns > i->leader_until_ns ? unknown_ns : i->leader_until_ns;
}

void repli_instance_arm_timer(struct repl *repl, struct repli_instance *i)
{
    uint64_t due = i->accepted && !i->recovering ? i->recover_at_ns : UINT64_MAX;
    if (i->lease_until_ns > repli_now(repl) && i->lease_until_ns < due)
        due = i->lease_until_ns;
    if (i->waiting_prepares && repli_instance_is_part(i) && i->fresh_until_ns > repli_now(repl) &&
        i->fresh_until_ns < due)
        due = i->fresh_until_ns;
    if (i->done_until_ns > repli_now(repl) && i->done_until_ns < due)
        due = i->done_until_ns;
    const uint64_t leader_until_ns = repli_instance_get_leader_until(repl, i);
    if (leader_until_ns > repli_now(repl) && leader_until_ns < due)
        due = leader_until_ns;
    if (i->followed_until_ns > repli_now(repl) && i->followed_until_ns < due)
        due = i->followed_until_ns;

    if (i->waiting_prepares && !i->recheck_ns && repli_rollback_is_checking(repl))
        i->recheck_ns = repli_now(repl) + REPLI_CATCH_UP_POLL_NS;
    if (i->recheck_ns && i->recheck_ns < due)
        due = i->recheck_ns;

    if (due == UINT64_MAX)
        repli_timer_disarm(repl, &i->timer);
    else
        repli_timer_arm(repl, &i->timer, due);
}

void repli_paxos_record_accept_latency(struct repl *repl, uint64_t latency_ns)
{
    uint64_t *longest_ns = &repl->paxos->accept_latency_ns;
    *longest_ns -= *longest_ns / 16;
    if (*longest_ns < latency_ns)
        *longest_ns = latency_ns < REPLI_PAXOS_RECOVER_NS ? latency_ns : REPLI_PAXOS_RECOVER_NS;
}

/* Returns the recovery delay plus a jitter that differs between replicas, so that their recovery
 * rounds do not compete. A running coordinator needs several syncs to finish, and a recovery would
 * take the next proposer's lease, so a slow disk or a load lengthens the delay. */
static uint64_t get_recovery_delay_ns(const struct repl *repl, const struct repli_instance *i)
{
    uint64_t mixed =
        (base_get_le64(repl->config.host_id.bytes) ^ i->accepted) * UINT64_C(0x9e3779b97f4a7c15);

    /* A distant coordinator needs two more round trips to send DONE. No read waits meanwhile. */
    return i->recovery_delay_ns + mixed % i->recovery_delay_ns +
           4 * repl->paxos->accept_latency_ns +
           repli_stretch_for_load(repl, 0, REPLI_PAXOS_RECOVER_MAX_NS / 4) +
           (i->state == REPLI_VALUE_WRITTEN ? i->distant_lease_ns : 0);
}

void repli_instance_schedule_recovery(struct repl *repl, struct repli_instance *i,
                                      uint64_t after_ns)
{
    const uint64_t max_ns = repli_paxos_scale(repl, REPLI_PAXOS_RECOVER_MAX_NS);
    i->recovery_delay_ns = after_ns < max_ns ? after_ns : max_ns;
    i->recover_at_ns = repli_now(repl) + get_recovery_delay_ns(repl, i);
}

bool repli_instance_accept(struct repl *repl, struct repli_instance *i, uint64_t ballot,
                           struct base_shared *shared, struct base_slice bytes,
                           const struct repli_value *value)
{
    BASE_ASSERT(ballot >= i->accepted); /* invariant 1 of acceptor.c */

    struct base_shared *value_buffer = repli_retain_bytes(shared, &bytes);
    if (!value_buffer)
        return false;

    const bool is_repeated = i->accepted && base_slice_equal(i->value_bytes, bytes);
    if (!is_repeated) {
        i->first_accepted_ns = repli_now(repl);
        repl->paxos->busy_until_ns = repli_now(repl) + REPLI_PAXOS_RECOVER_NS;
        i->epoch = repl_epoch(repl);
        i->progress = REPLI_AWAITS_QUORUM;
        i->write_rc = BASE_OK;
    }

    const bool is_written = !value->has_changes || (is_repeated && i->state == REPLI_VALUE_WRITTEN);
    base_shared_release(i->value);
    i->value = value_buffer;
    i->value_bytes = bytes;
    i->mutation_len = value->mutation.len;
    i->is_in_series = i->accepted != 0;
    i->accepted = ballot;
    if (i->promised < ballot)
        i->promised = ballot;
    i->is_overdue = false;

    /* A large transaction gets more time before it is resolved. A part has only the number of
     * partitions, but the length of the lease also reflects their bytes (choose_leases()). */
    const uint64_t by_count =
        value->partition_count ? repli_paxos_get_allowance_ns(value->partition_count) : 0;
    const uint64_t by_lease =
        value->partition_count && i->beating != ballot && i->lease_ns > REPLI_PAXOS_PAUSE_NS
            ? (i->lease_ns - REPLI_PAXOS_RECOVER_NS) / 2
            : 0;
    i->allowance_ns = repli_paxos_scale(repl, by_count > by_lease ? by_count : by_lease);
    i->fresh_until_ns =
        repli_now(repl) + repli_paxos_scale(repl, REPLI_PAXOS_RECOVER_NS) + i->allowance_ns;

    repli_instance_set_state(repl, i, is_written ? REPLI_VALUE_WRITTEN : REPLI_VALUE_UNDECIDED);

    /* Between data centres, a recovery may need longer than the initial delay. */
    repli_instance_schedule_recovery(repl, i,
                                     is_repeated && repl->has_several_dcs
                                         ? i->recovery_delay_ns
                                         : repli_paxos_scale(repl, REPLI_PAXOS_RECOVER_NS));
    i->recover_at_ns += i->allowance_ns;

    if (is_written)
        repli_paxos_resume_reads(repl, &i->reads);

    repli_instance_arm_timer(repl, i);
    return true;
}
