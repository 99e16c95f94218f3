/* The commit phase of Paxos. A chosen mutation is applied as an ordinary write, including hinted
 * handoff. Once a majority has written it, the acceptors are notified that the round is done. */
#include <stdlib.h>

#include "base/consistency.h"
#include "model/row/mutation.h"
#include "replication/paxos/paxos_private.h"
#include "replication/write/write.h"

/* The write of a chosen mutation. `hosts` lists the acceptors to notify when it succeeds. */
struct commit_write {
    struct repl_write write;
    struct repl *repl;
    struct base_shared *bytes;
    struct base_uuid table_id;
    struct base_slice pkey; /* points into `bytes` */
    uint64_t ballot;
    size_t host_count;
    struct base_uuid hosts[];
};

static void on_commit_written(struct repl_write *write)
{
    struct commit_write *c = BASE_CONTAINER(write, struct commit_write, write);
    /* If the write failed, the acceptors recover the round themselves. */
    if (write->outcome.rc == BASE_OK && write->outcome.received >= write->outcome.required)
        for (size_t i = 0; i < c->host_count; i++)
            repli_paxos_notify_done(c->repl, c->hosts[i], c->ballot, &c->table_id, c->pkey, true);
    base_shared_release(c->bytes);
    free(c);
}

void repli_paxos_commit(struct repl *repl, uint64_t ballot, struct base_shared *bytes,
                        struct base_slice mutation, bool local, const struct base_uuid *hosts,
                        size_t host_count)
{
    struct commit_write *c = calloc(1, sizeof *c + host_count * sizeof c->hosts[0]);
    struct base_reader in = base_reader(mutation);
    struct model_mutation m;
    bool is_decoded = model_mutation_decode(&in, &m);
    BASE_ASSERT(is_decoded);               /* validated before it was proposed */
    mutation.len -= base_reader_left(&in); /* strip the proposal id */
    if (!c)
        return; /* The acceptors will recover the round. */
    c->repl = repl;
    c->bytes = base_shared_acquire(bytes);
    c->table_id = m.table_id;
    c->pkey = m.pkey;
    c->ballot = ballot;
    c->host_count = host_count;
    memcpy(c->hosts, hosts, host_count * sizeof c->hosts[0]);
    c->write.spec =
        (struct model_write){.mutations = mutation,
                             .mutation_count = 1,
                             .bytes = bytes,
                             .consistency = local ? BASE_CL_LOCAL_QUORUM : BASE_CL_QUORUM};
    c->write.done = on_commit_written;
    repli_write_deliver_or_hint(repl, &c->write);
}
