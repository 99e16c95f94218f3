/* Counter contexts (Cassandra's CounterContext). A context has one shard per host, each with a
 * clock and a count (docs/formats/row.md).
 *
 * Merging takes the maximum per host, so it is commutative, associative and idempotent. */
#include "model/row/counter_add.h"
#include "model/row/row.h"

int model_counter_next_shard(struct base_reader *in, struct model_counter_shard *shard)
{
    if (base_reader_left(in) == 0)
        return 0;
    struct base_slice last = shard->host;
    const uint8_t *begin = in->next;
    if (!base_get_raw(in, 16, &shard->host) || !base_get_zigzag(in, &shard->clock) ||
        !base_get_zigzag(in, &shard->count))
        return -1;
    if (last.len && memcmp(last.data, shard->host.data, 16) >= 0)
        return -1;
    shard->encoded = base_slice(begin, (size_t)(in->next - begin));
    return 1;
}

int model_counter_merge(struct base_slice a, struct base_slice b, struct base_buf *out)
{
    size_t start = out->len;
    struct base_reader in_a = base_reader(a), in_b = base_reader(b);
    struct model_counter_shard sa = {0}, sb = {0};
    int more_a = model_counter_next_shard(&in_a, &sa),
        more_b = model_counter_next_shard(&in_b, &sb), rc = BASE_OK;

    /* Both lists are sorted by host. Of two shards of one host, the one with the later clock
     * wins. */
    while (rc == BASE_OK && more_a >= 0 && more_b >= 0 && more_a + more_b > 0) {
        int c = !more_a ? 1 : !more_b ? -1 : memcmp(sa.host.data, sb.host.data, 16);
        bool take_a = c < 0;
        if (c == 0)
            take_a = sa.clock != sb.clock ? sa.clock > sb.clock : sa.count >= sb.count;
        rc = base_buf_put_slice(out, take_a ? sa.encoded : sb.encoded);

        if (c <= 0)
            more_a = model_counter_next_shard(&in_a, &sa);
        if (c >= 0)
            more_b = model_counter_next_shard(&in_b, &sb);
    }

    if (rc == BASE_OK && (more_a < 0 || more_b < 0))
        rc = BASE_E_CORRUPT;
    if (rc != BASE_OK)
        out->len = start;
    return rc;
}

size_t model_counter_encode(const uint8_t host[16], int64_t clock, int64_t count,
                            uint8_t out[MODEL_COUNTER_SHARD_LEN_MAX])
{
    memcpy(out, host, 16);
    uint8_t *p = base_put_varint(out + 16, base_zigzag(clock));
    return (size_t)(base_put_varint(p, base_zigzag(count)) - out);
}

int model_counter_put(const uint8_t host[16], int64_t clock, int64_t count, struct base_buf *out)
{
    BASE_TRY(base_buf_reserve(out, MODEL_COUNTER_SHARD_LEN_MAX));
    out->len += model_counter_encode(host, clock, count, out->data + out->len);
    return BASE_OK;
}

bool model_counter_get_shard(struct base_slice context, const uint8_t host[16], int64_t *clock,
                             int64_t *count)
{
    struct base_reader in = base_reader(context);
    struct model_counter_shard shard = {0};
    int more;
    *clock = *count = 0;
    while ((more = model_counter_next_shard(&in, &shard)) > 0)
        if (memcmp(shard.host.data, host, 16) == 0) {
            *clock = shard.clock;
            *count = shard.count;
        }
    return more == 0;
}

bool model_counter_total(struct base_slice context, int64_t *total)
{
    struct base_reader in = base_reader(context);
    struct model_counter_shard shard = {0};
    uint64_t sum = 0;
    int more;
    while ((more = model_counter_next_shard(&in, &shard)) > 0)
        sum += (uint64_t)shard.count;
    *total = more == 0 ? (int64_t)sum : 0;
    return more == 0;
}
