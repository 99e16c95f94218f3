/* Paxos instances: the acceptor's in-memory state for each partition with a recent proposal. An
 * instance keeps the highest promised ballot, so that lower ones are rejected (invariant 1 of
 * acceptor.c). It also queues the reads that must wait while a value is "undecided", that is,
 * accepted but not yet written to the table here (invariant 6). */
#include <stdlib.h>

#include "model/schema/database.h"
#include "model/type/key.h"
#include "replication/gossip/gossip.h"
#include "replication/paxos/acceptor_private.h"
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
    i->timer.fired = repli_scheduler_on_timer;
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

static void free_instance(struct repl *repl, struct repli_instance *i)
{
    BASE_ASSERT(!i->busy && !i->standing && !i->progress.queue);
    base_hash_remove(&repl->paxos->instances, &i->by_key);
    if (i->state == REPLI_VALUE_UNDECIDED)
        repli_instance_set_state(repl, i, REPLI_VALUE_NONE);
    repli_instance_stop_catch_up(repl, i);
    repli_timer_disarm(repl, &i->timer);
    base_shared_release(i->value);
    free(i);
}

void repli_paxos_free_instances(struct repl *repl)
{
    struct repli_paxos *subsystem = repl->paxos;
    for (struct base_hash_entry *at = base_hash_next(&subsystem->instances, NULL); at;) {
        struct repli_instance *i = BASE_CONTAINER(at, struct repli_instance, by_key);
        while (i->progress.queue) {
            struct repli_paxos_request *request = i->progress.queue;
            i->progress.queue = request->next;
            repli_request_drop(repl, request);
        }
        for (struct repli_paxos_request *request; (request = STAILQ_FIRST(&i->waiting_accepts));) {
            STAILQ_REMOVE_HEAD(&i->waiting_accepts, accept_link);
            repli_request_drop(repl, request);
        }
        /* This may free other instances, so `at` advances afterwards. */
        repli_paxos_resume_reads(repl, &i->reads);
        at = base_hash_next(&subsystem->instances, at);
        free_instance(repl, i);
    }
    base_hash_fini(&subsystem->instances);
}

void repli_instance_free_if_idle(struct repl *repl, struct repli_instance *i)
{
    if (i->accepted || i->busy || i->progress.queue || i->reads || i->progress.is_recovering ||
        i->catch_up || i->is_done_unrecorded || repli_has_precedence(repl, i) ||
        i->progress.keep_until_ns > repli_now(repl) || i->lease.end_ns > repli_now(repl) ||
        i->progress.followed_until_ns > repli_now(repl))
        return;
    uint64_t *promise = &repli_instance_get_slot(repl, i)->promised;
    if (*promise < i->promised)
        *promise = i->promised;
    free_instance(repl, i);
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

uint64_t repli_instance_get_lease_end(const struct repl *repl, const struct repli_instance *i)
{
    const uint64_t unknown_ns = i->is_head ? repl->paxos->unknown_leases_until_ns : 0;
    return unknown_ns > i->lease.end_ns ? unknown_ns : i->lease.end_ns;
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
        i->epoch = repl_epoch(repl);
    }

    const bool is_written = !value->has_changes || (is_repeated && i->state == REPLI_VALUE_WRITTEN);
    base_shared_release(i->value);
    i->value = value_buffer;
    i->value_bytes = bytes;
    i->mutation = base_slice(bytes.data, value->mutation.len);
    i->is_part = value->transaction.len > 0;
    i->transaction = value->id;
    i->progress.is_in_series = i->accepted != 0;
    i->accepted = ballot;
    if (i->promised < ballot)
        i->promised = ballot;

    repli_instance_set_state(repl, i, is_written ? REPLI_VALUE_WRITTEN : REPLI_VALUE_UNDECIDED);
    repli_scheduler_on_accepted(repl, i, value, is_repeated);
    repli_scheduler_arm_timer(repl, i);
    return true;
}
