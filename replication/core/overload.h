/* Overload control: a node starts only the requests that it can finish in time, and refuses the
 * others before they have had any effect (docs/design/overload.md).
 *
 * A request that asks to start has a ticket, and one that is running has a permit. Requests that
 * cost about the same, such as the writes to one table, form a class. Each class has a
 * concurrency limit, which follows its measured latency as the window of FAST TCP does. Tickets
 * beyond that limit, or beyond the limit of all classes together, wait in a fair queue, which sheds
 * them by their age as CoDel does.
 *
 * Only the first step of a client's request may take a ticket. A conditional write may take a
 * second one for its partition, before it has sent any message. Whatever completes work that has
 * begun must bypass this module, for example a Paxos ACCEPT, a hint or a view update.
 *
 * All functions run on the event loop's thread, inside or outside an event, and never block. */
#ifndef REPLICATION_CORE_OVERLOAD_H
#define REPLICATION_CORE_OVERLOAD_H

#include <sys/queue.h>

#include "base/bytes.h"

struct repl;
struct repl_ticket;

/* The right of one request to run. A zeroed permit is empty. Nothing points to a permit, so its
 * owner may move it by assignment. */
struct repl_permit {
    struct repli_request_class *class;
    uint64_t started_ns; /* monotonic */
    uint8_t senders[2];  /* hashes of its client and of its connection */
    /* The owner may set this to the fraction of some budget that the request has needed. If it is
     * usually 0.01, for example, the class runs at most 100 requests at once. */
    double share;
};

/* The requests of one client and one table that this node has refused recently. */
struct repl_shed {
    char client[64];  /* usually an IP address */
    char table[272];  /* KEYSPACE.TABLE, or empty if it is unknown */
    uint64_t count;   /* requests since the entry was created */
    uint64_t last_ns; /* monotonic time of the latest refusal */
};

struct repl_ticket_ops {
    /* Starts the request. The caller now owns ticket->permit, and may free the ticket. */
    void (*start)(struct repl_ticket *ticket);
    /* Fails the request with OVERLOADED and REPL_SHED_TEXT, and may free the ticket. It must not
     * submit or cancel another ticket. */
    void (*refuse)(struct repl_ticket *ticket);
    /* Sets out->client and out->table, which are empty. It is called for a sample of refusals. */
    void (*describe)(const struct repl_ticket *ticket, struct repl_shed *out);
};
#define REPL_SHED_TEXT                                                                             \
    "Server is in overloaded state: the request was not started; retry later, or send fewer"

/* A request that asks to start. The caller zeroes it and sets the members before `permit`. */
struct repl_ticket {
    const struct repl_ticket_ops *ops;
    /* Any numbers that identify the request's class, its client, the client's connection, and its
     * statement. A class serves its clients in turn, and so on down to the statements. */
    uint64_t class, client, connection, statement;
    bool is_scan; /* its client expects it to be slow, so it may wait three times as long */
    /* The requests of its class take turns, as the conditional writes of one partition do. A second
     * one adds only delay, so the limit may fall to 1 and is never exceeded. */
    bool is_serial;
    uint64_t arrived_ns; /* monotonic time from which its wait counts, or 0 for now */
    struct repl_permit permit;
    struct repli_ticket_queue *queue; /* NULL unless it is waiting */
    TAILQ_ENTRY(repl_ticket) link;
};

/* Calls `start` and returns true if the request need not wait. Otherwise nothing refers to the
 * ticket afterwards, so it may be a local variable. */
bool repl_ticket_try_start(struct repl *repl, struct repl_ticket *ticket);
/* Queues the ticket, which must stay in place until it is started, refused or cancelled. It waits
 * for about one second at most. If memory is exhausted, it is refused during this call. */
void repl_ticket_enqueue(struct repl *repl, struct repl_ticket *ticket);
/* Starts the request at once, or else queues its ticket. */
void repl_ticket_submit(struct repl *repl, struct repl_ticket *ticket);
/* Removes a waiting ticket without a callback. Does nothing if the ticket is not waiting. */
void repl_ticket_cancel(struct repl *repl, struct repl_ticket *ticket);

/* Ends a request, whatever its outcome, and empties its permit. If `has_run` is set, its latency
 * adjusts the limit of its class. Does nothing with an empty permit. Every permit must be released
 * before repl_close() returns. */
void repl_permit_release(struct repl *repl, struct repl_permit *permit, bool has_run);

/* Returns whether load noticeably delays the calls of this node to its peers. */
bool repl_is_loaded(const struct repl *repl);

/* Sets out->table to the name of a table, unless it has been dropped. */
void repl_shed_set_table(const struct repl *repl, struct base_uuid table_id, struct repl_shed *out);

/* Copies the entries that have had a refusal in the last 30 seconds to `out`, the largest count
 * first, and returns their number. The node keeps only the largest REPL_SHED_MAX. */
enum { REPL_SHED_MAX = 8 };
size_t repl_list_shed(const struct repl *repl, struct repl_shed out[REPL_SHED_MAX]);

#endif
