/* Client reports (client_reports.h). docs/formats/messages.md has their format.
 *
 * Invariants:
 *  1. No request waits for a report. A timer sends it, and at most one is in flight.
 *  2. A report holds what has been counted since the previous one. It is sent to another member
 *     only if the first has certainly not applied it, so nothing is counted twice.
 *  3. The last report delays the end of a client by at most CLOSE_WAIT_NS. */
#include "replication/metadata/client_reports.h"

#include "base/clock.h"
#include "replication/core/request_counts.h"
#include "replication/metadata/metadata_private.h"

#include <stdio.h>

#define BUSY_INTERVAL_NS UINT64_C(250000000)
#define IDLE_INTERVAL_NS UINT64_C(20000000000)
#define CALL_TIMEOUT_NS UINT64_C(2000000000)
#define CLOSE_WAIT_NS UINT64_C(500000000)

enum { CLIENTS_MAX = 4096, LINES_SIZE_MAX = 64 << 10, SIZES_LEN_MAX = 1 << 20 };

/* The reported members of struct repl_stats, in the order of the message. */
#define AT(member) offsetof(struct repl_stats, member)
static const size_t counters[] = {AT(reads),
                                  AT(range_reads),
                                  AT(writes),
                                  AT(batches),
                                  AT(conditional_writes),
                                  AT(overloaded),
                                  AT(read_unavailables),
                                  AT(read_timeouts),
                                  AT(read_failures),
                                  AT(write_unavailables),
                                  AT(write_timeouts),
                                  AT(write_failures)};
static const size_t histograms[] = {AT(read_latency), AT(range_latency), AT(write_latency),
                                    AT(conditional_latency)};

struct repli_client_reports {
    /* The sender's state. */
    struct repli_timer timer;
    struct repli_call call, sizes_call;
    struct repl_stats reported, sent; /* the totals before and after the report in flight */
    struct base_buf lines;            /* encoded as in a report */
    size_t sent_lines_len;            /* the bytes of `lines` that are in flight */
    size_t member;                    /* the receiver's index, modulo the number of members */
    size_t failures;                  /* members that have failed in a row */
    bool has_news;                    /* something may have happened since the last report */
    uint64_t close_deadline_ns;

    /* The receiver's state, an array of struct repl_client whose expired entries are reused. */
    struct base_buf clients;
    struct repl_stats received; /* the sum of all reports */
};

static void *get_stat(struct repl_stats *stats, size_t offset)
{
    return (char *)stats + offset;
}

/* Sending. */

/* Encodes the difference between the current totals and the reported ones, and sets r->sent. */
static int put_report(struct repl *repl, struct base_buf *out)
{
    struct repli_client_reports *r = repl->client_reports;
    r->sent = repl->stats;
    r->sent_lines_len = r->lines.len;

    base_buf_add_u8(out, repl->draining);
    base_buf_add_bytes(out, base_slice_str(repl->config.process));
    base_buf_add_bytes(out, base_slice_str(repl->config.release));

    /* A counter falls when a request is repeated. If it was reported, the repetition is not. */
    for (size_t i = 0; i < BASE_COUNT(counters); i++) {
        uint64_t *now = get_stat(&r->sent, counters[i]), *old = get_stat(&r->reported, counters[i]);
        *now = *now > *old ? *now : *old;
        base_buf_add_varint(out, *now - *old);
    }
    if (r->sent.write_latency.counts[0] < r->reported.write_latency.counts[0])
        r->sent.write_latency.counts[0] = r->reported.write_latency.counts[0];

    for (size_t i = 0; i < BASE_COUNT(histograms); i++) {
        const struct base_histogram *old = get_stat(&r->reported, histograms[i]);
        struct base_histogram added = *(struct base_histogram *)get_stat(&r->sent, histograms[i]);
        added.sum -= old->sum;
        for (size_t k = 0; k < BASE_HISTOGRAM_BUCKETS; k++)
            added.counts[k] -= old->counts[k];

        uint8_t bytes[2 * sizeof added];
        struct base_buf encoded = base_buf_fixed(bytes, sizeof bytes);
        base_buf_record(out, base_histogram_encode(&added, &encoded));
        base_buf_add_bytes(out, base_buf_view(&encoded));
    }

    base_buf_add_slice(out, base_buf_view(&r->lines));
    return base_buf_end(out);
}

/* Returns the member that was used last, or else the next one that is alive. */
static struct repli_peer choose_member(struct repl *repl)
{
    struct repli_client_reports *r = repl->client_reports;
    const size_t count = repl->ring->member_count;

    for (size_t i = 0; i < count; i++, r->member++)
        if (repl_is_alive(repl, repl->ring->members[r->member % count].host_id))
            break;
    return repli_member_peer(repl, r->member % count);
}

static void send_report(struct repl *repl, struct repli_timer *timer)
{
    struct repli_client_reports *r = BASE_CONTAINER(timer, struct repli_client_reports, timer);
    struct base_buf body;

    /* The outcomes of the requests in flight need another report. */
    r->has_news = repl->client_requests > 0 && !repl->draining;
    base_buf_init(&body, 2 * LINES_SIZE_MAX);
    if (put_report(repl, &body) == BASE_OK)
        repli_call_start(repl, &r->call, choose_member(repl), REPL_LANE_GOSSIP,
                         REPL_VERB_CLIENT_REPORT, base_buf_view(&body), CALL_TIMEOUT_NS);
    else
        repli_timer_arm_after(repl, timer, BUSY_INTERVAL_NS);
    base_buf_fini(&body);
}

static void schedule_report(struct repl *repl)
{
    struct repli_client_reports *r = repl->client_reports;
    if (r->has_news)
        repli_timer_arm_after(repl, &r->timer, repl->draining ? 0 : BUSY_INTERVAL_NS);
    else if (!repl->draining)
        repli_timer_arm_after(repl, &r->timer, IDLE_INTERVAL_NS);
}

static void on_report_done(struct repl *repl, struct repli_call *call, int rc,
                           const struct base_message *reply)
{
    struct repli_client_reports *r = BASE_CONTAINER(call, struct repli_client_reports, call);
    r->member += rc != BASE_OK;

    if (rc == BASE_OK || rc == BASE_E_TIMEOUT) { /* invariant 2 */
        r->reported = r->sent;
        r->lines.len -= r->sent_lines_len;
        if (r->lines.len)
            memmove(r->lines.data, r->lines.data + r->sent_lines_len, r->lines.len);
    } else if (++r->failures < repl->ring->member_count) {
        send_report(repl, &r->timer); /* the member is down */
        return;
    }

    if (rc == BASE_OK && reply->body.len >= sizeof(uint64_t))
        repl->ports.set_slow_timeout(repl->ports.ctx, base_get_le64(reply->body.data));
    r->failures = 0;
    schedule_report(repl);
}

/* Makes sure that a report is sent soon. The timer is armed only on a client that has started to
 * report and has no report in flight. */
static void note_news(struct repl *repl)
{
    struct repli_client_reports *r = repl->client_reports;
    if (r->has_news && !repl->draining)
        return;

    r->has_news = true;
    if (repli_timer_is_armed(&r->timer))
        schedule_report(repl);
}

void repli_client_reports_begin(struct repl *repl, struct base_uuid contact_id)
{
    struct repli_client_reports *r = repl->client_reports;
    const int contact = ring_member_find(repl->ring, contact_id);
    r->member = contact < 0 ? 0 : (size_t)contact;
    r->timer.fired = send_report;
    r->call.done = on_report_done;
    if (repl->config.release)
        send_report(repl, &r->timer);
}

void repl_report_statement(struct repl *repl, struct base_slice line)
{
    struct base_buf *lines = &repl->client_reports->lines;
    const size_t start = lines->len;

    repli_event_begin(repl);
    base_buf_add_bytes(lines, line);
    if (base_buf_end_or_undo(lines, start) == BASE_OK)
        note_news(repl);

    /* The line may be for the audit log, and the process may exit without closing. */
    if (repli_timer_is_armed(&repl->client_reports->timer))
        repli_timer_arm_after(repl, &repl->client_reports->timer, 0);
    repli_event_end(repl);
}

void repl_adjust_write_failures(struct repl *repl, int rc, int change)
{
    struct repl_stats *stats = &repl->stats;

    repli_event_begin(repl);
    if (change > 0) {
        repl_count_write(repl, rc, false, 0);
    } else if (rc == BASE_E_TIMEOUT) {
        stats->write_timeouts -= stats->write_timeouts > 0;
    } else if (stats->write_unavailables > 0) {
        stats->write_unavailables--;
        stats->writes--;
        stats->write_latency.count--;
        stats->write_latency.counts[0]--;
    }
    note_news(repl);
    repli_event_end(repl);
}

/* Receiving. */

const struct repl_client *repl_next_client(const struct repl *repl, size_t *position)
{
    const struct base_buf *all = &repl->client_reports->clients;
    while (*position < all->len / sizeof(struct repl_client)) {
        const struct repl_client *client = (const struct repl_client *)all->data + (*position)++;
        if (client->expires_ns > repli_now(repl))
            return client;
    }
    return NULL;
}

const struct repl_stats *repl_get_client_stats(const struct repl *repl)
{
    return &repl->client_reports->received;
}

/* Updates or adds the client's entry. A client beyond CLIENTS_MAX is not listed. */
static void record_client(struct repl *repl, struct repl_client client)
{
    struct base_buf *all = &repl->client_reports->clients;
    struct repl_client *clients = (struct repl_client *)all->data, *slot = NULL;

    for (size_t i = 0; i < all->len / sizeof client; i++) {
        if (base_uuid_equal(clients[i].id, client.id)) {
            slot = &clients[i];
            client.request_count += slot->request_count;
            break;
        }
        if (!slot && clients[i].expires_ns <= repli_now(repl))
            slot = &clients[i];
    }

    if (slot)
        *slot = client;
    else
        (void)!base_buf_put(all, &client, sizeof client);
}

/* Adds a report's numbers to `stats`. Returns false, with `stats` partly changed, if they are
 * malformed. */
static bool add_stats(struct base_reader *in, struct repl_stats *stats)
{
    struct base_slice encoded;
    for (uint64_t i = 0, added; i < BASE_COUNT(counters); i++) {
        if (!base_get_varint(in, &added))
            return false;
        *(uint64_t *)get_stat(stats, counters[i]) += added;
    }

    for (size_t i = 0; i < BASE_COUNT(histograms); i++)
        if (!base_get_bytes(in, &encoded) ||
            !base_histogram_add_encoded(get_stat(stats, histograms[i]), encoded))
            return false;
    return true;
}

static uint64_t count_requests(const struct repl_stats *stats)
{
    return stats->reads + stats->range_reads + stats->writes + stats->conditional_writes;
}

static void handle_report(struct repl *repl, struct repl_inbound *request)
{
    struct base_reader in = base_reader(request->message.body), numbers;
    struct repl_stats total = repl->stats;
    struct base_slice process, release, line;
    uint8_t is_last, reply[sizeof(uint64_t)];

    if (!base_get_u8(&in, &is_last) || !base_get_bytes(&in, &process) ||
        !base_get_bytes(&in, &release) || (numbers = in, !add_stats(&in, &total))) {
        repli_refuse(repl, request, BASE_E_CORRUPT, "malformed client report");
        return;
    }

    struct repl_client client = {
        .id = request->message.sender,
        .request_count = count_requests(&total) - count_requests(&repl->stats),
        .expires_ns = is_last ? 0 : repli_now(repl) + 3 * IDLE_INTERVAL_NS};
    snprintf(client.process, sizeof client.process, "%.*s", BASE_SLICE_ARG(process));
    snprintf(client.release, sizeof client.release, "%.*s", BASE_SLICE_ARG(release));
    record_client(repl, client);
    repl->stats = total;
    (void)add_stats(&numbers, &repl->client_reports->received);

    while (repl->ports.log_statement && base_get_bytes(&in, &line))
        repl->ports.log_statement(repl->ports.ctx, client.process, line);

    base_put_le64(reply, repl->config.slow_timeout_ns);
    repli_reply(repl, request, base_slice(reply, sizeof reply));
}

/* Size reports, which travel in the other direction. */

static void on_sizes(struct repl *repl, struct repli_call *call, int rc,
                     const struct base_message *reply)
{
    (void)call;
    repl->ports.set_sizes(repl->ports.ctx, rc,
                          rc == BASE_OK ? reply->body : (struct base_slice){0});
}

/* Returns this node's report, which the caller frees. */
static struct base_buf make_sizes(struct repl *repl)
{
    struct base_buf report;
    base_buf_init(&report, SIZES_LEN_MAX);
    if (repl->ports.put_sizes)
        repl->ports.put_sizes(repl->ports.ctx, &report);
    return report;
}

void repl_request_sizes(struct repl *repl)
{
    struct repli_call *call = &repl->client_reports->sizes_call;
    repli_event_begin(repl);

    /* A client that is not ready gets an empty report. */
    if (repl->client_reports->call.done) {
        repli_call_cancel(repl, call);
        call->done = on_sizes;
        repli_call_start(repl, call, choose_member(repl), REPL_LANE_GOSSIP, REPL_VERB_SIZES,
                         (struct base_slice){0}, CALL_TIMEOUT_NS);
    } else {
        struct base_buf report = make_sizes(repl);
        repl->ports.set_sizes(repl->ports.ctx, BASE_OK, base_buf_view(&report));
        base_buf_fini(&report);
    }
    repli_event_end(repl);
}

static void handle_request(struct repl *repl, struct repl_inbound *request)
{
    if (request->message.verb == REPL_VERB_CLIENT_REPORT) {
        handle_report(repl, request);
        return;
    }

    struct base_buf report = make_sizes(repl);
    repli_reply(repl, request, base_buf_view(&report));
    base_buf_fini(&report);
}

/* Lifecycle. */

static int reports_open(struct repl *repl, struct base_err *err)
{
    struct repli_client_reports *r = repl->client_reports = calloc(1, sizeof *r);
    if (!r)
        return base_err_no_memory(err, "cluster");

    base_buf_init(&r->lines, LINES_SIZE_MAX);
    base_buf_init(&r->clients, CLIENTS_MAX * sizeof(struct repl_client));
    return BASE_OK;
}

static void reports_drain(struct repl *repl)
{
    repl->client_reports->close_deadline_ns = repli_now(repl) + CLOSE_WAIT_NS;
    note_news(repl);
}

/* This runs outside events, where repli_now() does not advance. */
static bool reports_are_idle(const struct repl *repl)
{
    const struct repli_client_reports *r = repl->client_reports;
    return (!r->call.pending && !repli_timer_is_armed(&r->timer)) ||
           base_clock_mono(repl->ports.clock).ns >= r->close_deadline_ns;
}

static void reports_close(struct repl *repl)
{
    struct repli_client_reports *r = repl->client_reports;
    if (!r)
        return;

    repli_call_cancel(repl, &r->call);
    repli_call_cancel(repl, &r->sizes_call);
    repli_timer_disarm(repl, &r->timer);
    base_buf_fini(&r->lines);
    base_buf_fini(&r->clients);
    free(r);
}

const struct repli_subsystem repli_client_reports_subsystem = {
    .open = reports_open,
    .drain = reports_drain,
    .is_idle = reports_are_idle,
    .close = reports_close,
    .handle = handle_request,
    .on_request = note_news,
};
