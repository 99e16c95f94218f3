/* Overload control for the requests of sessions (ticket.h). */
#include "node/backend/ticket.h"

#include <stdio.h>

#include "base/checksum.h"
#include "node/cluster/cluster.h"
#include "node/core/core.h"

static struct nodei_ticket *ticket_of(const struct repl_ticket *inner)
{
    return BASE_CONTAINER((uintptr_t)inner, struct nodei_ticket, inner);
}

static void start(struct repl_ticket *inner)
{
    ticket_of(inner)->proceed(ticket_of(inner), false);
}

static void refuse(struct repl_ticket *inner)
{
    struct nodei_ticket *ticket = ticket_of(inner);

    *ticket->outcome = (struct repl_outcome){0};
    ticket->outcome->rc = base_err_set(&ticket->outcome->err, BASE_E_OVERLOADED,
                                       "the cluster is overloaded, and the request was not "
                                       "started; retry later");
    ticket->proceed(ticket, true);
}

static void describe(const struct repl_ticket *inner, struct repl_shed *out)
{
    snprintf(out->client, sizeof out->client, "this process");
    repl_shed_set_table(ticket_of(inner)->cluster->repl, ticket_of(inner)->table_id, out);
}

void nodei_ticket_init(struct nodei_ticket *ticket, const struct node_session *session,
                       const struct base_uuid *table_id, enum nodei_ticket_kind kind,
                       struct repl_outcome *outcome,
                       void (*proceed)(struct nodei_ticket *ticket, bool is_refused))
{
    static const struct repl_ticket_ops ops = {start, refuse, describe};
    *ticket = (struct nodei_ticket){
        .cluster = session->node->cluster, .outcome = outcome, .proceed = proceed};
    if (!table_id || session->policy.timeout_ms)
        return;

    ticket->table_id = *table_id;
    ticket->inner =
        (struct repl_ticket){.ops = &ops,
                             .class = 5 * base_checksum(table_id, sizeof *table_id) + kind,
                             .connection = (uintptr_t)session,
                             .is_scan = kind == NODEI_TICKET_SCAN};
}

void nodei_ticket_submit(struct nodei_ticket *ticket)
{
    if (ticket->inner.ops)
        repl_ticket_submit(ticket->cluster->repl, &ticket->inner);
    else
        ticket->proceed(ticket, false);
}

void nodei_ticket_end(struct nodei_ticket *ticket, bool has_run)
{
    if (!ticket->inner.ops)
        return;

    repl_ticket_cancel(ticket->cluster->repl, &ticket->inner);
    repl_permit_release(ticket->cluster->repl, &ticket->inner.permit, has_run);
}
