/* The histogram (histogram.h). Each upper bound is the previous one times 1.2, rounded, and at
 * least 1 greater. SSTables store bucket numbers, so the bounds must never change. */
#include "base/container/histogram.h"

static const uint64_t bounds[BASE_HISTOGRAM_BUCKETS - 1] = {
    1,          2,          3,          4,          5,          6,          7,          8,
    10,         12,         14,         17,         20,         24,         29,         35,
    42,         50,         60,         72,         86,         103,        124,        149,
    179,        215,        258,        310,        372,        446,        535,        642,
    770,        924,        1109,       1331,       1597,       1916,       2299,       2759,
    3311,       3973,       4768,       5722,       6866,       8239,       9887,       11864,
    14237,      17084,      20501,      24601,      29521,      35425,      42510,      51012,
    61214,      73457,      88148,      105778,     126934,     152321,     182785,     219342,
    263210,     315852,     379022,     454826,     545791,     654949,     785939,     943127,
    1131752,    1358102,    1629722,    1955666,    2346799,    2816159,    3379391,    4055269,
    4866323,    5839588,    7007506,    8409007,    10090808,   12108970,   14530764,   17436917,
    20924300,   25109160,   30130992,   36157190,   43388628,   52066354,   62479625,   74975550,
    89970660,   107964792,  129557750,  155469300,  186563160,  223875792,  268650950,  322381140,
    386857368,  464228842,  557074610,  668489532,  802187438,  962624926,  1155149911, 1386179893,
    1663415872, 1996099046, 2395318855, 2874382626, 3449259151, 4139110981, 4966933177,
};

uint64_t base_histogram_bound(size_t bucket)
{
    BASE_ASSERT(bucket < BASE_HISTOGRAM_BUCKETS);
    return bucket < BASE_COUNT(bounds) ? bounds[bucket] : UINT64_MAX;
}

/* Returns the first bucket whose bound is at least `value`, or else the last bucket. */
static size_t find_bucket(uint64_t value)
{
    size_t lo = 0, hi = BASE_COUNT(bounds);
    while (lo < hi) {
        size_t mid = (lo + hi) / 2;
        if (bounds[mid] < value)
            lo = mid + 1;
        else
            hi = mid;
    }
    return lo;
}

void base_histogram_add_many(struct base_histogram *h, uint64_t value, uint64_t times)
{
    const size_t at = h->recent;
    if (value > base_histogram_bound(at) || (at > 0 && value <= bounds[at - 1]))
        h->recent = find_bucket(value);
    h->counts[h->recent] += times;
    h->count += times;
    h->sum += value * times;
    h->max = value > h->max ? value : h->max;
}

uint64_t base_histogram_percentile(const struct base_histogram *h, double p)
{
    BASE_ASSERT(p >= 0 && p <= 1);
    if (h->count == 0)
        return 0;
    const double wanted = (double)h->count * p;
    uint64_t seen = 0;
    for (size_t i = 0; i < BASE_COUNT(bounds); i++) {
        seen += h->counts[i];
        if (seen > 0 && (double)seen >= wanted)
            return bounds[i] < h->max ? bounds[i] : h->max;
    }
    return h->max;
}

static void put_pair(struct base_buf *out, uint64_t first, uint64_t second)
{
    base_buf_add_varint(out, first);
    base_buf_add_varint(out, second);
}

int base_histogram_encode(const struct base_histogram *h, struct base_buf *out)
{
    put_pair(out, h->max, h->sum);
    for (size_t i = 0; i < BASE_HISTOGRAM_BUCKETS; i++)
        if (h->counts[i])
            put_pair(out, i, h->counts[i]);
    return base_buf_end(out);
}

bool base_histogram_add_encoded(struct base_histogram *h, struct base_slice encoded)
{
    struct base_reader in = base_reader(encoded);
    struct base_histogram total = *h;
    uint64_t max, sum, bucket, count;
    if (!base_get_varint(&in, &max) || !base_get_varint(&in, &sum))
        return false;
    while (base_reader_left(&in)) {
        if (!base_get_varint(&in, &bucket) || !base_get_varint(&in, &count) ||
            bucket >= BASE_HISTOGRAM_BUCKETS)
            return false;
        total.counts[bucket] += count;
        total.count += count;
    }
    total.sum += sum;
    total.max = max > total.max ? max : total.max;
    *h = total;
    return true;
}
