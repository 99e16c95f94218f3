/* Asks the members for their epochs and the cluster's time (repl_poll_members()). */
#include <stdlib.h>

#include "replication/core/core.h"
#include "replication/replication.h"
#include "ring/members.h"

struct poll_call {
    struct repli_call call;
    struct repl_poll *poll;
};

/* Ends one wait of the poll, and completes the poll if it needs no further response. */
static void advance(struct repl *repl, struct repl_poll *poll)
{
    struct poll_call *calls = poll->calls;
    if (--poll->pending && (poll->missing > 0 || !poll->time_us))
        return;

    for (size_t i = 0; calls && calls[i].poll; i++)
        repli_call_cancel(repl, &calls[i].call);
    free(calls);
    poll->done(poll);
}

static void on_response(struct repl *repl, struct repli_call *call, int rc,
                        const struct base_message *reply)
{
    struct repl_poll *poll = BASE_CONTAINER(call, struct poll_call, call)->poll;
    if (rc == BASE_OK) {
        poll->missing--;
        poll->epoch = reply->epoch > poll->epoch ? reply->epoch : poll->epoch;
        poll->time_us = reply->sent_us > 0 ? reply->sent_us : poll->time_us;
    }
    advance(repl, poll);
}

void repl_poll_members(struct repl *repl, struct repl_poll *poll)
{
    struct poll_call *next = poll->calls = calloc(repl->ring->member_count + 1, sizeof *next);
    repli_event_begin(repl);

    for (size_t i = 0; next && i < repl->ring->member_count; i++) {
        if (repl->ring->members[i].gone)
            continue;

        /* The body declines a schema lease. */
        *next = (struct poll_call){.call.done = on_response, .poll = poll};
        repli_call_start(repl, &next++->call, repli_member_peer(repl, i), REPL_LANE_GOSSIP,
                         REPL_VERB_LIVENESS, BASE_SLICE_LIT("\1"), poll->timeout_ns);
        poll->pending++;
    }

    poll->missing = poll->pending++ / 2 + 1;
    advance(repl, poll);
    repli_event_end(repl);
}
