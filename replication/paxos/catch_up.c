/* Catching up: what an acceptor does before it forgets a value that it has not written
 * (invariant 3 of acceptor.c, docs/consensus/README.md).
 *
 * A later ACCEPT or DONE proves that the value, if it was chosen, is durable on a majority or is
 * repeated by the later value. It does not say whether the value was chosen. The acceptor therefore
 * reads the rows that the value would change from a majority, and writes what it finds.
 *
 * Invariants:
 *  1. A catch-up serves only the ACCEPT and the DONE that had arrived before its read began.
 *  2. Its writes precede the replacement or deletion of the value in the commit log. */
#include <stdlib.h>

#include "base/consistency.h"
#include "model/row/mutation.h"
#include "model/row/overwrite/overwrite.h"
#include "model/type/key.h"
#include "replication/paxos/paxos_private.h"
#include "replication/read/read.h"
#include "replication/replication.h"
#include "ring/members.h"

/* The value's own write is usually about to complete, which makes the read unnecessary. */
#define DELAY_NS UINT64_C(5000000)

/* The phases follow each other in this order, and a catch-up may end in any of them. In the last
 * two, it writes each page before it reads the next. */
enum phase {
    PHASE_DELAYED,            /* it waits for DELAY_NS */
    PHASE_FETCHING_ROWS,      /* it reads the rows that the value changes */
    PHASE_FETCHING_PARTITION, /* it reads the whole partition; see write_page() */
};

struct repli_catch_up {
    struct repl *repl;
    enum phase phase;
    struct repli_instance *instance; /* is not freed while it has a catch-up */
    struct repli_timer timer;        /* starts the read of each page */

    /* When the read began: the ballots of the value, of the first waiting ACCEPT and of the last
     * DONE, or 0. */
    uint64_t accepted, waiting, done;
    struct base_shared *value;   /* holds the keys of `cmd` */
    struct model_schema *schema; /* holds the table of `read` */
    struct base_arena arena;
    struct model_read cmd;
    struct repl_read read;
    struct repl_store_op write;
    struct base_buf group;
};

void repli_instance_stop_catch_up(struct repl *repl, struct repli_instance *i)
{
    struct repli_catch_up *c = i->catch_up;
    if (!c)
        return;

    i->catch_up = NULL;
    repli_timer_disarm(repl, &c->timer);
    repl_read_close(repl, &c->read);
    base_shared_release(c->value);
    model_schema_release(c->schema);
    base_arena_fini(&c->arena);
    base_buf_fini(&c->group);
    free(c);
}

/* Frees the catch-up, and continues the requests that it serves. After a failure the value stays,
 * and its next recovery round sends DONE again. */
static void finish_catch_up(struct repli_catch_up *c, int rc)
{
    struct repl *repl = c->repl;
    struct repli_instance *i = c->instance;
    const bool is_same_value = i->accepted == c->accepted;
    const uint64_t waiting = is_same_value ? c->waiting : 0, done = is_same_value ? c->done : 0;
    REPLI_PAXOS_TRACE(repl, i->table_id, model_token_get(i->pkey), c->accepted, "catch-up ends: %s",
                      base_err_describe(rc));
    repli_instance_stop_catch_up(repl, i);
    if (repl->closing)
        return;

    /* Safeguard NO_CATCH_UP_BEFORE_PRUNING: The value is deleted only if the catch-up has
     * succeeded, and began after the later DONE had arrived. */
    if (rc == BASE_OK && i->accepted && i->accepted < done)
        repli_instance_drop_value(repl, i);
    else if (rc == BASE_OK && i->accepted && i->accepted < i->done)
        (void)repli_instance_catch_up(repl, i); /* invariant 1 */

    repli_instance_resume_accepts(repl, i, waiting, rc);
    repli_scheduler_serve(repl, i, false);
}

static void read_next_page(struct repl *repl, struct repli_timer *timer)
{
    repl_read_next(repl, &BASE_CONTAINER(timer, struct repli_catch_up, timer)->read);
}

static void read_whole_partition(struct repl *repl, struct repli_timer *timer)
{
    struct repli_catch_up *c = BASE_CONTAINER(timer, struct repli_catch_up, timer);
    repl_read_close(repl, &c->read);
    c->cmd.slices = model_slices_all;
    repl_read_start(repl, &c->read);
}

static void on_page_written(struct repl_store_op *op)
{
    struct repli_catch_up *c = BASE_CONTAINER(op, struct repli_catch_up, write);
    if (op->rc == BASE_OK && c->read.more)
        repli_timer_start(c->repl, &c->timer, read_next_page, 0);
    else
        finish_catch_up(c, op->rc);
}

static void write_page(struct repl_read *read)
{
    struct repli_catch_up *c = BASE_CONTAINER(read, struct repli_catch_up, read);
    size_t count = 0;
    base_buf_reset(&c->group);
    c->write = (struct repl_store_op){
        .rc = read->outcome.rc, .is_repair = true, .accepted_epoch = c->schema->epoch};
    if (c->write.rc == BASE_OK)
        c->write.rc = repli_read_put_missing_rows(read, &c->group, &count);

    /* The rows may be a part of a later write. A table without read repair promises that no replica
     * keeps such a part, so the whole partition is copied. */
    if (count && c->phase == PHASE_FETCHING_ROWS && !repli_has_read_repair(read->table)) {
        c->phase = PHASE_FETCHING_PARTITION;
        repli_timer_start(c->repl, &c->timer, read_whole_partition, 0);
    } else if (count) {
        repli_store_write(c->repl, &c->write, &c->group, count, REPL_DURABLE_LOG, on_page_written);
    } else {
        on_page_written(&c->write);
    }
}

/* Returns whether the value may be durable on a majority that does not include this replica. */
static bool may_lack_write(struct repl *repl, const struct repli_instance *i)
{
    if (i->state != REPLI_VALUE_UNDECIDED || !repli_instance_is_locally_replicated(repl, i))
        return false;

    const struct ring_placement *placement =
        repl_placement(repl, model_schema_table_by_id(repl->schema, i->table_id)->keyspace);
    return !placement || ring_placement_find(placement, model_token_get(i->pkey))->write.count > 1;
}

/* Builds the read of the rows that the accepted value changes. */
static int build_read(struct repl *repl, struct repli_catch_up *c, bool is_next_local)
{
    const struct repli_instance *i = c->instance;
    struct base_reader in = base_reader(i->value_bytes);
    struct model_mutation m;
    struct repli_value value;
    const bool is_decoded =
        repli_value_get(i->value_bytes, &value) && model_mutation_decode(&in, &m);
    BASE_ASSERT(is_decoded); /* validated before it was accepted */

    const bool is_local = (value.is_local || is_next_local) &&
                          repli_paxos_has_local_replica(repl, m.table_id, m.pkey);
    c->value = base_shared_acquire(i->value);
    c->schema = model_schema_acquire(repl->schema);
    c->read = (struct repl_read){.cmd = &c->cmd,
                                 .table = model_schema_table_by_id(c->schema, m.table_id),
                                 .consistency = is_local ? BASE_CL_LOCAL_QUORUM : BASE_CL_QUORUM,
                                 .is_catch_up = true,
                                 .done = write_page};

    /* Every page has the partition's deletion, so the rows under it need not be read. */
    m.deletion = MODEL_DELETION_NONE;
    c->cmd = repli_internal_read(repl, m.table_id);
    c->cmd.pkey = m.pkey;
    return model_overwrite_find_slices(&m, 1, &c->arena, &c->cmd.slices);
}

static void begin_read(struct repl *repl, struct repli_timer *timer)
{
    struct repli_catch_up *c = BASE_CONTAINER(timer, struct repli_catch_up, timer);
    const struct repli_instance *i = c->instance;
    bool is_next_local;
    BASE_ASSERT(c->phase == PHASE_DELAYED && i->catch_up == c);

    c->phase = PHASE_FETCHING_ROWS;
    c->accepted = i->accepted;
    c->waiting = repli_instance_get_waiting_ballot(i, &is_next_local);
    c->done = i->done;

    const bool is_needed = (c->waiting || c->done > c->accepted) && may_lack_write(repl, i);
    const int rc = is_needed ? build_read(repl, c, is_next_local) : BASE_OK;
    if (!is_needed || rc != BASE_OK) {
        finish_catch_up(c, rc);
        return;
    }

    REPLI_PAXOS_TRACE(repl, i->table_id, model_token_get(i->pkey), c->accepted, "catch-up: %s",
                      "the value is superseded but not written");
    repl_read_start(repl, &c->read);
}

bool repli_instance_catch_up(struct repl *repl, struct repli_instance *i)
{
    if (!i->catch_up && (i->catch_up = malloc(sizeof *i->catch_up)) != NULL) {
        *i->catch_up = (struct repli_catch_up){.repl = repl, .instance = i};
        base_arena_init(&i->catch_up->arena);
        base_buf_init(&i->catch_up->group, SIZE_MAX / 2);
        repli_timer_start(repl, &i->catch_up->timer, begin_read, DELAY_NS);
    }
    return i->catch_up != NULL;
}
