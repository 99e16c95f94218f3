/* Read admission control: a memory budget and time slices for client reads (read_admission.h). A
 * `reader` is one client connection, and a `ticket` is one of its reads.
 *
 * Invariants:
 *  1. A client's reads are admitted in request order, and an admitted read never waits for memory
 *     again. This prevents a deadlock when an IN reads ahead: its later reads, whose pages are
 *     not consumed yet, cannot take the memory for which its current read is waiting.
 *  2. A read always fits if no memory is held, so a page may be larger than the whole budget. Such
 *     a page must not stall other clients, so a client that holds nothing may exceed the budget by
 *     EXEMPT_BYTES.
 *  3. `on_resume` is called only from the timer, never from within a call made by a read.
 *  4. A small read that its statement consumes at once is exempt from invariant 1. It then counts
 *     for a client of its own, so that a stream of them cannot starve the read that they pass.
 *     It passes only if its client takes responses, and if it need not wait for others' memory. */
#include "node/cluster/read_admission.h"

enum { SMALL_BYTES = 64 << 10, ROWS_PER_CLOCK_CHECK = 64 /* rows between two clock checks */ };
enum { EXEMPT_BYTES = 16 << 10 };
#define TIME_SLICE_NS UINT64_C(300000)

static void resume_reads(struct net_timer *timer);

void nodei_read_admission_init(struct nodei_read_admission *admission, struct net_loop *loop,
                               struct base_clock *clock, size_t bytes_max)
{
    *admission = (struct nodei_read_admission){.loop = loop,
                                               .clock = clock,
                                               .bytes_max = bytes_max,
                                               .resume_timer = {.fired = resume_reads}};
    TAILQ_INIT(&admission->waiting);
}

void nodei_read_admission_fini(struct nodei_read_admission *admission)
{
    BASE_ASSERT(!admission->waiting_count && admission->held == 0);
    if (admission->resume_timer.armed)
        net_loop_disarm(admission->loop, &admission->resume_timer);
}

void node_read_schedule_resume(struct nodei_read_admission *admission)
{
    if (admission->waiting_count && !admission->resume_timer.armed)
        net_loop_arm(admission->loop, &admission->resume_timer, 1);
}

/* Wait queues. */

/* Queues a read. One that has only yielded (`wanted` is 0) goes ahead of the client's reads that
 * await admission. */
static void enqueue_read(struct nodei_read_admission *admission, struct nodei_read_ticket *ticket,
                         size_t wanted)
{
    struct node_reader *reader = ticket->reader;
    BASE_ASSERT(!ticket->is_waiting);
    if (TAILQ_EMPTY(&reader->waiting)) {
        TAILQ_INIT(&reader->waiting); /* the caller has only zeroed it */
        TAILQ_INSERT_TAIL(&admission->waiting, reader, in_admission);
    }
    ticket->is_waiting = true;
    ticket->wanted = wanted;
    if (wanted)
        TAILQ_INSERT_TAIL(&reader->waiting, ticket, in_reader);
    else
        TAILQ_INSERT_HEAD(&reader->waiting, ticket, in_reader);
    admission->waiting_count++;
}

static void stop_waiting(struct nodei_read_admission *admission, struct nodei_read_ticket *ticket)
{
    struct node_reader *reader = ticket->reader;
    BASE_ASSERT(ticket->is_waiting && admission->waiting_count > 0);
    TAILQ_REMOVE(&reader->waiting, ticket, in_reader);
    ticket->is_waiting = false;
    admission->waiting_count--;
    if (TAILQ_EMPTY(&reader->waiting))
        TAILQ_REMOVE(&admission->waiting, reader, in_admission);
}

/* Memory budget. */

/* Returns true if `bytes` more fit within `max`, or if nothing is held (invariant 2). */
static bool fits(size_t held, size_t bytes, size_t max)
{
    return held == 0 || (held <= max && bytes <= max - held);
}

/* Returns true if the total budget, the client's share and the client's own buffer all allow
 * `bytes` more. */
static bool has_budget(const struct nodei_read_admission *admission, struct node_reader *reader,
                       size_t bytes)
{
    size_t max = admission->bytes_max + (bytes <= SMALL_BYTES ? admission->bytes_max / 4 : 0);
    const bool is_small = bytes <= admission->bytes_max / NODEI_SMALL_READS;
    const bool is_exempt = reader->held == 0 && bytes <= EXEMPT_BYTES;
    return (is_exempt || fits(admission->held, bytes, max)) &&
           (fits(reader->held, bytes, admission->bytes_max / 8) ||
            (is_small && fits(admission->held, bytes, admission->bytes_max / 2))) &&
           (!reader->may_read || reader->may_read(reader, bytes));
}

void nodei_read_set_reserved(struct nodei_read_admission *admission,
                             struct nodei_read_ticket *ticket, size_t bytes)
{
    bool is_shrinking = bytes < ticket->held;
    if (!ticket->reader)
        return;
    BASE_ASSERT(admission->held >= ticket->held && ticket->reader->held >= ticket->held);
    admission->held += bytes - ticket->held;
    ticket->reader->held += bytes - ticket->held;
    ticket->held = bytes;
    if (is_shrinking)
        node_read_schedule_resume(admission);
}

bool nodei_read_try_reserve(struct nodei_read_admission *admission,
                            struct nodei_read_ticket *ticket, size_t bytes)
{
    struct node_reader *reader = ticket->reader;
    if (!reader)
        return true;

    const struct nodei_read_ticket *first = TAILQ_FIRST(&reader->waiting);
    if (ticket->may_overtake && !ticket->is_admitted && bytes <= EXEMPT_BYTES && first &&
        (first->wanted == 0 || first->wanted > EXEMPT_BYTES) &&
        (!reader->may_read || reader->may_read(reader, bytes)) &&
        has_budget(admission, &admission->overtakers, bytes))
        reader = ticket->reader = &admission->overtakers; /* invariant 4 */

    if (!ticket->is_admitted &&
        (!TAILQ_EMPTY(&reader->waiting) || !has_budget(admission, reader, bytes))) {
        enqueue_read(admission, ticket, bytes);
        return false;
    }
    ticket->is_admitted = false;
    nodei_read_set_reserved(admission, ticket, bytes);
    return true;
}

bool nodei_read_try_extend(struct nodei_read_admission *admission, struct nodei_read_ticket *ticket,
                           size_t bytes)
{
    if (bytes <= ticket->held)
        return true;

    const size_t extra = bytes - ticket->held;
    if (admission->held + extra > admission->bytes_max / 4 ||
        ticket->reader->held + extra > admission->bytes_max / 16)
        return false;

    nodei_read_set_reserved(admission, ticket, bytes);
    return true;
}

void nodei_read_release(struct nodei_read_admission *admission, struct nodei_read_ticket *ticket)
{
    if (ticket->is_waiting)
        stop_waiting(admission, ticket);
    nodei_read_set_reserved(admission, ticket, 0);
}

/* Time slices. */

static bool is_time_slice_over(const struct nodei_read_admission *admission)
{
    const uint64_t iteration_ns = net_loop_now(admission->loop).ns,
                   began_ns =
                       admission->resumed_ns > iteration_ns ? admission->resumed_ns : iteration_ns;
    return base_clock_mono(admission->clock).ns - began_ns > TIME_SLICE_NS;
}

bool nodei_read_try_next_row(struct nodei_read_admission *admission,
                             struct nodei_read_ticket *ticket)
{
    struct node_reader *reader = ticket->reader;
    if (!reader || ++reader->row_count % ROWS_PER_CLOCK_CHECK != 0)
        return true;
    uint64_t iteration_ns = net_loop_now(admission->loop).ns;
    /* A client never yields at its first check in an iteration, so that it makes progress even
     * if other work has used up the time slice. */
    bool is_new_iteration = reader->iteration_ns != iteration_ns;
    reader->iteration_ns = iteration_ns;
    if (is_new_iteration || !is_time_slice_over(admission))
        return true;
    enqueue_read(admission, ticket, 0);
    node_read_schedule_resume(admission);
    return false;
}

bool nodei_read_try_next_page(struct nodei_read_admission *admission,
                              struct nodei_read_ticket *ticket)
{
    bool was_resumed = ticket->was_resumed;
    ticket->was_resumed = false;
    if (!ticket->reader || was_resumed || !is_time_slice_over(admission))
        return true;
    enqueue_read(admission, ticket, 0);
    node_read_schedule_resume(admission);
    return false;
}

/* Resumes the first waiting read of each client, round-robin, until the time slice ends or no
 * client's read fits. The slice begins here, because other work could use up every iteration's. */
static void resume_reads(struct net_timer *timer)
{
    struct nodei_read_admission *admission =
        BASE_CONTAINER(timer, struct nodei_read_admission, resume_timer);
    struct node_reader *first_blocked = NULL;

    admission->resumed_ns = base_clock_mono(admission->clock).ns;
    while (admission->waiting_count && TAILQ_FIRST(&admission->waiting) != first_blocked) {
        struct node_reader *reader = TAILQ_FIRST(&admission->waiting);
        struct nodei_read_ticket *ticket = TAILQ_FIRST(&reader->waiting);
        if (is_time_slice_over(admission)) {
            node_read_schedule_resume(admission);
            return;
        }

        TAILQ_REMOVE(&admission->waiting, reader, in_admission);
        TAILQ_INSERT_TAIL(&admission->waiting, reader, in_admission); /* move to the back */
        if (ticket->wanted && !has_budget(admission, reader, ticket->wanted)) {
            first_blocked = first_blocked ? first_blocked : reader;
            continue;
        }

        first_blocked = NULL;
        stop_waiting(admission, ticket);
        ticket->is_admitted = ticket->wanted > 0;
        ticket->was_resumed = true;
        ticket->on_resume(ticket);
    }
}
