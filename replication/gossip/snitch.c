/* The snitch, which orders replicas by proximity and latency (Cassandra: a topology snitch wrapped
 * in DynamicEndpointSnitch).
 *
 * Replicas are ordered by class: this node, the same rack, the same data centre, then the rest.
 * Within a class they keep the caller's order. That is ring order, so equivalent replicas share the
 * load by token and each caches its own share. If the replica at any position is slower, by more
 * than the badness threshold, than the one that would be there in latency order, the replicas are
 * sorted by latency instead.
 *
 * A member's score is a moving average of its latencies, so one timeout is enough to demote it.
 * Latencies below FLOOR_NS count as equal. A member that has not been queried for RETRY_NS gets the
 * default score of its class once, so a demoted member is probed with a single request and not a
 * burst. A member without samples also has the default score. A remote data centre is therefore
 * tried only when all near replicas are slow.
 *
 * Invariants:
 *  1. entries[i] belongs to repl->ring->members[i].
 *  2. Sorting does not allocate. */
#include "base/log.h"
#include "replication/core/core.h"
#include "replication/gossip/gossip.h"
#include "ring/members.h"

#define FLOOR_NS UINT64_C(1000000)
#define REMOTE_DC_SCORE_NS UINT64_C(50000000) /* default score for a remote data centre */
#define RETRY_NS UINT64_C(30000000000)
#define WEIGHT 4            /* a new sample has a weight of 1/4 */
#define LATENCY_SORT_MAX 64 /* more replicas than this are sorted by class only */
#define RECENT_COUNT_MAX 4096
#define RECENT_NS UINT64_C(60000000000)
#define RECENT_COUNT_MIN 20 /* samples needed for a percentile */
#define CLASSES 4

struct entry {
    struct base_uuid host_id;
    uint64_t average_ns;  /* 0 if there are no samples */
    uint64_t retry_at_ns; /* when it gets the default score once */
    uint8_t class;        /* see class_of() */
};

struct repli_snitch {
    struct entry *entries;
    uint16_t scratch[RING_MEMBERS_MAX]; /* for sorting */
    size_t count;
    struct base_histogram recent; /* latencies of all peers; halved periodically */
    uint64_t halve_at_ns;
};

/* Returns 0 for this node, 1 for the same rack, 2 for the same data centre, and 3 otherwise. */
static uint8_t class_of(const struct repl *repl, const struct ring_member *member)
{
    if (repli_is_self(repl, member->host_id))
        return 0;
    if (!base_slice_equal(member->dc, repl->config.dc))
        return 3;
    return base_slice_equal(member->rack, repl->config.rack) ? 1 : 2;
}

/* Rebuilds the entries for the current members and keeps their averages. Returns false, and changes
 * nothing, if memory runs out. */
static bool rebuild_entries(struct repl *repl, struct repli_snitch *snitch)
{
    const struct ring_state *ring = repl->ring;
    struct entry *entries = calloc(ring->member_count + 1, sizeof *entries);
    if (!entries)
        return false;

    /* Both lists are sorted by host id. */
    for (size_t i = 0, old = 0; i < ring->member_count; i++) {
        struct base_uuid host_id = ring->members[i].host_id;
        while (old < snitch->count &&
               memcmp(snitch->entries[old].host_id.bytes, host_id.bytes, sizeof host_id.bytes) < 0)
            old++;
        if (old < snitch->count && base_uuid_equal(snitch->entries[old].host_id, host_id))
            entries[i] = snitch->entries[old];
        entries[i].host_id = host_id;
        entries[i].class = class_of(repl, &ring->members[i]);
    }

    free(snitch->entries);
    snitch->entries = entries;
    snitch->count = ring->member_count;
    return true;
}

static int snitch_open(struct repl *repl, struct base_err *err)
{
    struct repli_snitch *snitch = calloc(1, sizeof *snitch);
    repl->snitch = snitch;
    if (!snitch || !rebuild_entries(repl, snitch))
        return base_err_no_memory(err, "snitch");
    return BASE_OK;
}

static void snitch_close(struct repl *repl)
{
    if (!repl->snitch)
        return;
    free(repl->snitch->entries);
    free(repl->snitch);
    repl->snitch = NULL;
}

/* Returns whether the entries match the ring's members and their classes. */
static bool matches_ring(const struct repl *repl)
{
    const struct repli_snitch *snitch = repl->snitch;
    if (snitch->count != repl->ring->member_count)
        return false;
    for (size_t i = 0; i < snitch->count; i++)
        if (!base_uuid_equal(snitch->entries[i].host_id, repl->ring->members[i].host_id) ||
            snitch->entries[i].class != class_of(repl, &repl->ring->members[i]))
            return false;
    return true;
}

void repli_snitch_on_epoch(struct repl *repl)
{
    if (!matches_ring(repl) && !rebuild_entries(repl, repl->snitch))
        base_logf(repl->ports.log, BASE_LOG_WARN,
                  "snitch: out of memory; replicas are not sorted until the next change");
}

/* Returns the member's entry, or NULL if the entries are outdated because the last rebuild ran out
 * of memory. */
static struct entry *entry_at(const struct repl *repl, size_t member)
{
    const struct repli_snitch *snitch = repl->snitch;
    if (member >= snitch->count ||
        !base_uuid_equal(snitch->entries[member].host_id, repl->ring->members[member].host_id))
        return NULL;
    return &snitch->entries[member];
}

static struct entry *entry_of(const struct repl *repl, struct base_uuid host_id)
{
    int member = ring_member_find(repl->ring, host_id);
    return member < 0 ? NULL : entry_at(repl, (size_t)member);
}

/* Latency samples. */

/* Adds a sample to the histogram. Halves all counts first if it is full or RECENT_NS have passed,
 * so that old samples fade. */
static void add_to_histogram(struct repl *repl, struct repli_snitch *snitch, uint64_t latency_ns)
{
    struct base_histogram *h = &snitch->recent;
    if (h->count >= RECENT_COUNT_MAX || repli_now(repl) >= snitch->halve_at_ns) {
        h->count = 0;
        for (size_t i = 0; i < BASE_HISTOGRAM_BUCKETS; i++)
            h->count += h->counts[i] /= 2;
        h->max = h->count ? h->max : 0;
        snitch->halve_at_ns = repli_now(repl) + RECENT_NS;
    }
    base_histogram_add(h, latency_ns / 1000);
}

static void update_average(struct repl *repl, struct entry *entry, uint64_t latency_ns)
{
    int64_t difference = (int64_t)latency_ns - (int64_t)entry->average_ns;
    entry->average_ns = entry->average_ns
                            ? (uint64_t)((int64_t)entry->average_ns + difference / WEIGHT)
                            : latency_ns;
    entry->average_ns += entry->average_ns == 0; /* 0 is reserved for "no samples" */
    entry->retry_at_ns = repli_now(repl) + RETRY_NS;
}

void repli_snitch_observe(struct repl *repl, struct base_uuid host_id, uint64_t latency_ns)
{
    struct entry *entry = entry_of(repl, host_id);
    if (!entry)
        return;
    update_average(repl, entry, latency_ns);
    if (entry->class != 0)
        add_to_histogram(repl, repl->snitch, latency_ns);
}

/* Records a read that was abandoned after `elapsed_ns` because another replica responded first. Its
 * real latency is unknown but greater, so the sample may only raise the member's average. It always
 * enters the histogram, from which the threshold for speculative retry is taken. Abandoned reads
 * are the slowest ones: omitting them would lower the threshold, which would abandon more reads and
 * lower it further. */
void repli_snitch_observe_at_least(struct repl *repl, struct base_uuid host_id, uint64_t elapsed_ns)
{
    struct entry *entry = entry_of(repl, host_id);
    if (!entry)
        return;
    if (elapsed_ns > entry->average_ns)
        update_average(repl, entry, elapsed_ns);
    if (entry->class != 0)
        add_to_histogram(repl, repl->snitch, elapsed_ns);
}

double repli_snitch_latency_ms(const struct repl *repl, struct base_uuid host_id)
{
    const struct entry *entry = entry_of(repl, host_id);
    return entry ? (double)entry->average_ns / 1e6 : 0;
}

uint64_t repli_snitch_percentile_ns(const struct repl *repl, double fraction)
{
    const struct base_histogram *recent = &repl->snitch->recent;
    return recent->count < RECENT_COUNT_MIN ? 0
                                            : base_histogram_percentile(recent, fraction) * 1000;
}

/* Sorting. */

/* Returns the member's score; lower is better. Once per RETRY_NS without a sample, the score is
 * capped at the default of its class, so that the member is tried again. */
static uint64_t score_ns(const struct repl *repl, struct entry *entry)
{
    uint64_t default_ns = entry->class == 3 ? REMOTE_DC_SCORE_NS : FLOOR_NS;
    if (entry->average_ns == 0)
        return default_ns;
    if (repli_now(repl) >= entry->retry_at_ns) {
        entry->retry_at_ns = repli_now(repl) + RETRY_NS;
        return entry->average_ns < default_ns ? entry->average_ns : default_ns;
    }
    return entry->average_ns > FLOOR_NS ? entry->average_ns : FLOOR_NS;
}

static void sort_by_class(const struct repl *repl, uint16_t *members, size_t count)
{
    struct repli_snitch *snitch = repl->snitch;
    size_t n = 0;
    for (uint8_t class = 0; class < CLASSES; class ++)
        for (size_t i = 0; i < count; i++)
            if (snitch->entries[members[i]].class == class)
                snitch->scratch[n++] = members[i];
    BASE_ASSERT(n == count);
    memcpy(members, snitch->scratch, count * sizeof *members);
}

/* Sorts `scores` stably in ascending order, and permutes `members` (may be NULL) in the same
 * way. */
static void sort_by_score(uint64_t *scores, uint16_t *members, size_t count)
{
    for (size_t i = 1; i < count; i++) {
        uint64_t score = scores[i];
        uint16_t member = members ? members[i] : 0;
        size_t at = i;
        for (; at > 0 && scores[at - 1] > score; at--) {
            scores[at] = scores[at - 1];
            if (members)
                members[at] = members[at - 1];
        }
        scores[at] = score;
        if (members)
            members[at] = member;
    }
}

void repli_snitch_sort(struct repl *repl, uint16_t *members, size_t count)
{
    uint64_t scores[LATENCY_SORT_MAX], sorted[LATENCY_SORT_MAX];

    if (count < 2)
        return;
    BASE_ASSERT(count <= repl->ring->member_count);
    for (size_t i = 0; i < count; i++)
        if (!entry_at(repl, members[i]))
            return;

    sort_by_class(repl, members, count);
    if (count > LATENCY_SORT_MAX)
        return;

    /* Keep the order by location unless a member scores much worse than the one that an order by
     * latency would put in its place. */
    for (size_t i = 0; i < count; i++)
        sorted[i] = scores[i] = score_ns(repl, &repl->snitch->entries[members[i]]);
    sort_by_score(sorted, NULL, count);
    double threshold = 1 + repl->config.dynamic_snitch_badness;
    bool exceeds_threshold = false;
    for (size_t i = 0; i < count && !exceeds_threshold; i++)
        exceeds_threshold = (double)scores[i] > (double)sorted[i] * threshold;

    if (exceeds_threshold)
        sort_by_score(scores, members, count);
}

const struct repli_subsystem repli_snitch_subsystem = {
    .open = snitch_open,
    .close = snitch_close,
    .on_epoch = repli_snitch_on_epoch,
};
