/* Topology changes that a node proposes on its own initiative. Wraps a ring change in a metadata
 * log proposal. */
#include "replication/metadata/join_private.h"
#include "replication/metadata/metadata_private.h"

#define CHANGE_SIZE_MAX ((size_t)4 << 20)

static void on_change_done(struct repl_change *change)
{
    struct repli_topology_proposal *t = change->ctx;
    t->pending = false;
    t->done(t->repl, t, &change->outcome);
}

void repli_topology_propose(struct repl *repl, struct repli_topology_proposal *t,
                            const struct ring_change *change_to_propose)
{
    BASE_ASSERT(t->done && !t->pending);
    t->repl = repl;
    t->pending = true;

    if (!t->bytes.len_max)
        base_buf_init(&t->bytes, CHANGE_SIZE_MAX);
    base_buf_reset(&t->bytes);
    int rc = ring_change_encode(change_to_propose, &t->bytes);

    t->log_change = (struct model_change){.kind = MODEL_CHANGE_TOPOLOGY,
                                          .expected_epoch = repl_epoch(repl),
                                          .topology = base_buf_view(&t->bytes)};
    t->change = (struct repl_change){.change = &t->log_change, .done = on_change_done, .ctx = t};

    if (rc == BASE_OK) {
        repli_change_submit(repl, &t->change);
        return;
    }
    t->change.outcome.rc = base_err_explain(&t->change.outcome.err, rc, "membership change");
    on_change_done(&t->change);
}

void repli_topology_alter_keyspace(struct repl *repl, struct repli_topology_proposal *t,
                                   const struct model_keyspace *keyspace)
{
    BASE_ASSERT(t->done && !t->pending);
    t->repl = repl;
    t->pending = true;

    /* The change is read only while it is submitted, because nobody awaits schema agreement. */
    t->log_change = (struct model_change){.kind = MODEL_CHANGE_KEYSPACE_ALTER,
                                          .expected_epoch = repl_epoch(repl),
                                          .keyspace = keyspace->name,
                                          .keyspace_new = keyspace};
    t->change = (struct repl_change){.change = &t->log_change, .done = on_change_done, .ctx = t};
    repli_change_submit(repl, &t->change);
}

void repli_topology_close(struct repl *repl, struct repli_topology_proposal *t)
{
    if (t->pending)
        repli_change_cancel(repl, &t->change);
    t->pending = false;
    base_buf_fini(&t->bytes);
}
