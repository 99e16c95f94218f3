/* The replica side of writes (Cassandra: MutationVerbHandler). Validates the mutations, applies
 * them as one group and replies. Handles WRITE, REPAIR and HINTED, and also WRITE_BATCH, whose
 * group includes the batchlog entry (batchlog.c). WRITE_CHECK and WRITE_OWED precede and complete a
 * logged batch (batch_check.c).
 *
 * Invariants:
 *  1. An inbound request is released exactly once, by the reply that follows its store operation.
 *  2. A write is acknowledged only when the store has it with its keyspace's durability. A hint or
 *     a repair is always logged, because its sender then deletes a hint or purges tombstones.
 *  3. A write that was planned before an ownership change is rejected, because the new replicas
 *     would miss it.
 *  4. A late message (a hint or a repair) for a dropped table succeeds, because there is nothing
 *     left to write. */
#include "replication/write/write_private.h"

#include <stdlib.h>

#include "model/row/mutation.h"
#include "model/schema/schema.h"
#include "model/type/key.h"
#include "replication/core/space.h"
#include "replication/replication.h"
#include "replication/write/write.h"
#include "ring/members.h"

#define FREE_OPS_MAX 256u
#define OP_COST 1536u

struct repli_replica_op {
    struct repl_store_op store_op;
    struct repl_inbound *in;
    /* The group to write if it differs from the message body: either the mutations that are not
     * obsolete, or a batch together with its batchlog entry. */
    struct base_buf group_copy;
    struct repli_batchlog_entry *batchlog_entry; /* the batchlog entry, or NULL */
    bool spans_tables;                           /* the group spans several tables */
    size_t admitted; /* admission cost, which is released after the reply */
    struct repli_replica_op *next;
};

static struct repli_replica_op *op_new(struct repl *repl)
{
    struct repli_writes *subsystem = repl->writes;
    struct repli_replica_op *op = subsystem->free_replica_ops;
    if (op) {
        subsystem->free_replica_ops = op->next;
        subsystem->free_replica_op_count--;
    } else {
        op = malloc(sizeof *op);
        if (!op)
            return NULL;
    }
    base_buf_init(&op->group_copy, SIZE_MAX);
    op->batchlog_entry = NULL;
    return op;
}

static void op_free(struct repl *repl, struct repli_replica_op *op)
{
    struct repli_writes *subsystem = repl->writes;
    base_buf_fini(&op->group_copy);
    if (subsystem->free_replica_op_count < FREE_OPS_MAX) {
        op->next = subsystem->free_replica_ops;
        subsystem->free_replica_ops = op;
        subsystem->free_replica_op_count++;
    } else {
        free(op);
    }
}

void repli_replica_write_close(struct repl *repl)
{
    struct repli_writes *subsystem = repl->writes;
    for (struct repli_replica_op *op; (op = subsystem->free_replica_ops) != NULL;) {
        subsystem->free_replica_ops = op->next;
        free(op);
    }
    subsystem->free_replica_op_count = 0;
}

/* Returns true if the message is a hint or a repair, not a coordinator's original write. */
static bool is_hint_or_repair(const struct repl_inbound *in)
{
    return in->message.verb == REPL_VERB_HINTED || in->message.verb == REPL_VERB_REPAIR;
}

static void finish_write(struct repl_store_op *store_op)
{
    struct repli_replica_op *op = BASE_CONTAINER(store_op, struct repli_replica_op, store_op);
    struct repl *repl = store_op->repl;
    struct repl_inbound *in = op->in;
    int rc = op->store_op.rc;
    if (op->batchlog_entry)
        repli_batchlog_on_written(repl, op->batchlog_entry, rc);
    /* NOTFOUND means that a table was dropped during the write and none of the group was written.
     * If the group includes other tables, it must fail so that the sender retries them. */
    if (rc == BASE_OK || (rc == BASE_E_NOTFOUND && is_hint_or_repair(in) && !op->spans_tables))
        repli_reply(repl, in, (struct base_slice){0});
    else
        repli_refuse(repl, in, rc, op->store_op.err.text);
    repli_release_admission(repl, op->admitted);
    op_free(repl, op);
}

bool repli_owns(struct repl *repl, const struct model_keyspace *keyspace, int64_t token)
{
    const struct ring_placement *placement = repl_placement(repl, keyspace->name);
    if (!placement)
        /* Assume ownership. Otherwise running out of memory would reject a valid write as STALE. */
        return true;
    const struct ring_range *range = ring_placement_find(placement, token);
    for (uint16_t i = 0; i < range->write.count; i++)
        if (repli_is_self(repl, placement->state->members[range->write.members[i]].host_id))
            return true;
    return false;
}

struct validation {
    size_t count;      /* mutations to apply */
    bool skipped;      /* some mutations are obsolete and will be skipped */
    bool spans_tables; /* the mutations span several tables */
    bool durable;      /* some keyspace has durable_writes */
};

/* Returns whether a mutation from a hint or repair must be skipped, because its table was dropped
 * (`table` is NULL) or was truncated after the mutation was accepted. `is_older_epoch` means that
 * the message is from an earlier epoch than this node's.
 *
 * A TRUNCATE normally records its epoch, and the store then discards older mutations itself. One
 * that ran while some member had an older version records none, and the store does not know of it
 * after a restart. Only that kind is checked here. */
static bool is_obsolete(const struct model_table *table, const struct model_mutation *m,
                        bool is_older_epoch)
{
    return !table || (is_older_epoch && !table->truncated_epoch && repli_is_truncated(table, m));
}

/* Validates all mutations of a message and summarizes them in *out. Returns an error if the message
 * must be rejected. */
static int validate_mutations(struct repl *repl, const struct repl_inbound *in,
                              struct base_slice body, struct validation *out, struct base_err *err)
{
    struct base_reader reader = base_reader(body);
    bool is_older_epoch = in->message.epoch < repl_epoch(repl),
         is_hint_or_repair_message = is_hint_or_repair(in);

    *out = (struct validation){0};
    BASE_TRY(repli_write_check_allowed(repl, false, err));
    BASE_TRY(repli_check_purge_horizon(repl, in->message.epoch, err));

    /* Safeguard NO_PLACEMENT_EPOCH: A write that was planned before the replicas changed is
     * refused, because a new replica may already have copied from this one. */
    if (in->message.epoch < repl->ring->placement_epoch)
        return base_err_set(err, BASE_E_STALE,
                            "range ownership changed after the request was planned");

    const struct model_table *table = NULL;
    const struct model_keyspace *keyspace = NULL;
    if (body.len == 0)
        return base_err_set(err, BASE_E_CORRUPT, "the message has no mutations");

    while (base_reader_left(&reader) > 0) {
        struct model_mutation m;
        if (!model_mutation_decode(&reader, &m) || !model_mutation_check(&m))
            return base_err_set(err, BASE_E_CORRUPT, "the message contains malformed mutations");

        if (!table || !base_uuid_equal(table->id, m.table_id)) {
            out->spans_tables |= out->count > 0;
            table = model_schema_table_by_id(repl->schema, m.table_id);
            keyspace = table ? model_schema_keyspace(repl->schema, table->keyspace) : NULL;
        }

        if (!table && !is_hint_or_repair_message)
            return base_err_set(err, BASE_E_NOTFOUND, "the table was dropped");
        if (is_hint_or_repair_message && is_obsolete(table, &m, is_older_epoch)) {
            out->skipped = true;
            continue;
        }
        if (is_older_epoch && !repli_owns(repl, keyspace, model_token_get(m.pkey.data)))
            return base_err_set(err, BASE_E_STALE,
                                "this node is no longer a replica of the partition");

        out->durable |= keyspace->durable_writes;
        out->count++;
    }
    return BASE_OK;
}

/* Copies the mutations of `body` that are not obsolete to `out`. */
static int copy_valid_mutations(struct repl *repl, struct base_slice body, bool is_older_epoch,
                                struct base_buf *out)
{
    struct base_reader reader = base_reader(body);
    while (base_reader_left(&reader) > 0) {
        const uint8_t *start = reader.next;
        struct model_mutation m;
        if (!model_mutation_decode(&reader, &m))
            return BASE_E_CORRUPT;
        if (!is_obsolete(model_schema_table_by_id(repl->schema, m.table_id), &m, is_older_epoch))
            BASE_TRY(base_buf_put(out, start, (size_t)(reader.next - start)));
    }
    return BASE_OK;
}

/* Submits the mutations to the store. If `head` is not NULL, also stores a batchlog entry with that
 * header. */
static void submit_write(struct repl *repl, struct repl_inbound *in, struct base_slice body,
                         const struct validation *validation, const uint8_t *head)
{
    size_t cost = (head ? 2 : 1) * body.len + OP_COST;

    if (!repli_admit(repl, cost)) {
        repli_refuse(repl, in, BASE_E_OVERLOADED, "too many requests are in flight on this node");
        return;
    }

    struct repli_replica_op *op = op_new(repl);
    int rc = op ? BASE_OK : BASE_E_NOMEM;
    if (rc == BASE_OK && validation->skipped)
        rc =
            copy_valid_mutations(repl, body, in->message.epoch < repl_epoch(repl), &op->group_copy);
    else if (rc == BASE_OK && head)
        rc = repli_batchlog_record(repl, head, in->message.epoch, validation->count, body,
                                   &op->group_copy, &op->batchlog_entry);
    if (op && op->group_copy.len)
        body = base_buf_view(&op->group_copy);

    if (rc != BASE_OK) {
        if (op)
            op_free(repl, op);
        repli_release_admission(repl, cost);
        repli_refuse(repl, in, rc, base_err_describe(rc));
        return;
    }

    op->in = in;
    op->admitted = cost;
    op->spans_tables = validation->spans_tables;

    repli_store_op_init(&op->store_op, REPL_STORE_WRITE, finish_write);
    op->store_op.group = body;
    op->store_op.is_repair = in->message.verb == REPL_VERB_REPAIR;
    op->store_op.is_owed = in->message.verb == REPL_VERB_WRITE_OWED;
    op->store_op.accepted_epoch = in->message.epoch;
    op->store_op.mutation_count = validation->count + (op->batchlog_entry != NULL);
    op->store_op.durability = validation->durable || op->batchlog_entry || is_hint_or_repair(in)
                                  ? REPL_DURABLE_LOG
                                  : REPL_DURABLE_MEMORY;
    op->store_op.timeout_ns = in->deadline_ns - repli_now(repl);

    if (repli_store_submit(repl, &op->store_op) == REPL_DONE)
        finish_write(&op->store_op);
}

void repli_replica_write(struct repl *repl, struct repl_inbound *in, struct base_slice body,
                         const uint8_t *head)
{
    struct base_err err;
    base_err_clear(&err);
    struct validation validation;
    const bool is_check = in->message.verb == REPL_VERB_WRITE_CHECK;
    int rc = validate_mutations(repl, in, body, &validation, &err);
    if (rc == BASE_OK && is_check)
        rc = repli_check_soft_limits(repl, body, &err);

    if (rc != BASE_OK || validation.count == 0 || is_check)
        repli_respond(repl, in, rc, (struct base_slice){0}, err.text);
    else
        submit_write(repl, in, body, &validation, head);
}

/* Handles WRITE_BATCH. A duplicate applies its mutations again, which is harmless, but creates no
 * second entry. If the original is still being written, the duplicate is dropped and the original
 * gets the reply. */
static void handle_batch(struct repl *repl, struct repl_inbound *in)
{
    struct base_slice body = in->message.body;
    const uint8_t *head = body.data;
    if (body.len < REPLI_BATCH_HEADER_LEN) {
        /* It is rejected like any empty message. */
        repli_replica_write(repl, in, (struct base_slice){0}, NULL);
        return;
    }
    enum repli_batchlog_entry_state state = repli_batchlog_get_state(repl, head);
    body = base_slice(head + REPLI_BATCH_HEADER_LEN, body.len - REPLI_BATCH_HEADER_LEN);
    if (state == REPLI_BATCHLOG_WRITING)
        repli_drop(repl, in);
    else
        repli_replica_write(repl, in, body, state == REPLI_BATCHLOG_ABSENT ? head : NULL);
}

void repli_writes_handle(struct repl *repl, struct repl_inbound *in)
{
    if (!is_hint_or_repair(in) && in->message.verb != REPL_VERB_CUSTODY)
        repl->served_ns = repli_now(repl);

    if (in->message.verb == REPL_VERB_WRITE_BATCH)
        handle_batch(repl, in);
    else if (in->message.verb == REPL_VERB_CUSTODY)
        repli_custody_handle(repl, in);
    else
        repli_replica_write(repl, in, in->message.body, NULL);
}
