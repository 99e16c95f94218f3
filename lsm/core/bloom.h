/* Blocked Bloom filter over partitions (Putze, Sanders, Singler, "Cache-, Hash- and Space-Efficient
 * Bloom Filters", 2007). A lookup touches one cache line. The filter hashes the token, which is
 * already a 64-bit hash of the partition key, so it cannot distinguish keys with the same token.
 *
 * The filter section (docs/formats/sstable.md) holds the number of probes (u8), 7 zero bytes and
 * then lines of 64 bytes. */
#ifndef LSM_CORE_BLOOM_H
#define LSM_CORE_BLOOM_H

#include "base/bytes.h"

enum { LSMI_BLOOM_LINE = 64, LSMI_BLOOM_HEADER = 8, LSMI_BLOOM_PROBES_MAX = 30 };

/* A filter that borrows the bytes of a filter section. */
struct lsmi_bloom {
    const uint8_t *lines;
    uint32_t line_count, probes;
};
/* Initializes *out to refer to `section`. Returns false if the section is malformed. */
BASE_MUST bool lsmi_bloom_parse(struct base_slice section, struct lsmi_bloom *out);

#define LSMI_BLOOM_MIX 0x9e3779b97f4a7c15u /* turns a hash into that of the next probe */

/* Returns the hash of a token, which serves for any filter. The tokens of a node or an SSTable come
 * from a few ranges of the ring and so have similar high bits, but every bit of the hash varies. */
static inline uint64_t lsmi_bloom_hash(int64_t token)
{
    uint64_t h = (uint64_t)token;
    h = (h ^ h >> 32) * 0xd6e8feb86659fd93u;
    h = (h ^ h >> 32) * 0xd6e8feb86659fd93u;
    return h ^ h >> 32;
}
/* Returns the 64-byte line that a hash selects. */
static inline const uint8_t *lsmi_bloom_get_line(const struct lsmi_bloom *bloom, uint64_t hash)
{
    return bloom->lines + ((hash & UINT32_MAX) * bloom->line_count >> 32) * LSMI_BLOOM_LINE;
}
/* Returns false if the token with this hash is certainly absent. */
static inline bool lsmi_bloom_test(const struct lsmi_bloom *bloom, uint64_t hash)
{
    const uint8_t *line = lsmi_bloom_get_line(bloom, hash);
    for (uint32_t left = bloom->probes; left; left--) {
        hash *= LSMI_BLOOM_MIX;
        if (!(base_get_le64(line + (hash >> 61) * 8) >> (hash >> 55 & 63) & 1))
            return false;
    }
    return true;
}
static inline bool lsmi_bloom_may_contain(const struct lsmi_bloom *bloom, int64_t token)
{
    return lsmi_bloom_test(bloom, lsmi_bloom_hash(token));
}

/* Filter builder. It buffers tokens in order to size the filter exactly. When there are too many to
 * buffer, it switches to a filter sized from `hint`. If fp_chance >= 1, there is no filter and the
 * section is empty. */
struct lsmi_bloom_builder {
    double fp_chance; /* target false positive rate */
    uint64_t hint;    /* upper estimate of the number of tokens */
    uint64_t count;   /* tokens added so far */
    int64_t *tokens;  /* buffered until `section` is allocated */
    size_t token_cap;
    uint8_t *section;
    size_t section_len;
    /* If the caller sets this, a filter that would have more bytes gives up accuracy instead. */
    uint64_t size_max;
};
/* The builder's `section` is followed by this many spare bytes, so it can be framed in place. */
enum { LSMI_BLOOM_SLACK = 16 };
void lsmi_bloom_builder_init(struct lsmi_bloom_builder *b, double fp_chance, uint64_t count_hint);
void lsmi_bloom_builder_fini(struct lsmi_bloom_builder *b);
/* Fails with NOMEM. */
BASE_MUST int lsmi_bloom_builder_add(struct lsmi_bloom_builder *b, int64_t token);
/* Returns the filter section, which is borrowed from the builder. Fails with NOMEM. */
BASE_MUST int lsmi_bloom_builder_finish(struct lsmi_bloom_builder *b, struct base_slice *section);

#endif
