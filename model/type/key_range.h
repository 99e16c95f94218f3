/* Key ranges of a fixed size, over full keys (model/type/key.h: a pkey followed by a ckey).
 *
 * A bound is a big-endian number that holds the first MODEL_KEY_BOUND_LEN bytes of a key, padded
 * with zeros. Keys that agree in all those bytes share a bound, so a range may include more keys
 * than it was made from, but never fewer. No function allocates or fails. */
#ifndef MODEL_TYPE_KEY_RANGE_H
#define MODEL_TYPE_KEY_RANGE_H

#include "model/type/key.h"

enum { MODEL_KEY_BOUND_LEN = 256 };

struct model_key_bound {
    uint8_t bytes[MODEL_KEY_BOUND_LEN]; /* the first 8 are the token */
};
struct model_key_range {
    struct model_key_bound first, last; /* both inclusive */
};

static inline int64_t model_key_bound_get_token(const struct model_key_bound *bound)
{
    return model_token_get(bound->bytes);
}

/* Returns a negative number, zero or a positive number, like memcmp. */
static inline int model_key_bound_compare(const struct model_key_bound *a,
                                          const struct model_key_bound *b)
{
    return memcmp(a->bytes, b->bytes, sizeof a->bytes);
}

/* Returns the bound of the key that consists of `head` followed by `tail`. */
static inline struct model_key_bound model_key_bound_make(struct base_slice head,
                                                          struct base_slice tail)
{
    struct model_key_bound bound = {{0}};
    for (size_t i = 0; i < MODEL_KEY_BOUND_LEN && i < head.len + tail.len; i++)
        bound.bytes[i] = i < head.len ? head.data[i] : tail.data[i - head.len];
    return bound;
}

/* Returns the bound that consists of `token` followed by `padding` bytes. */
static inline struct model_key_bound model_key_bound_pad_token(int64_t token, uint8_t padding)
{
    struct model_key_bound bound;
    memset(bound.bytes, padding, sizeof bound.bytes);
    model_token_put(bound.bytes, token);
    return bound;
}

/* Returns the least bound of a token. */
static inline struct model_key_bound model_key_bound_begin_token(int64_t token)
{
    return model_key_bound_pad_token(token, 0);
}

/* Returns the greatest bound of a token. */
static inline struct model_key_bound model_key_bound_end_token(int64_t token)
{
    return model_key_bound_pad_token(token, UINT8_MAX);
}

/* Returns the following bound. The greatest one wraps around. */
static inline struct model_key_bound model_key_bound_increment(const struct model_key_bound *bound)
{
    struct model_key_bound next = *bound;
    for (size_t i = MODEL_KEY_BOUND_LEN; i-- > 0;)
        if (++next.bytes[i] != 0)
            break;
    return next;
}

/* Returns the preceding bound. The least one wraps around. */
static inline struct model_key_bound model_key_bound_decrement(const struct model_key_bound *bound)
{
    struct model_key_bound previous = *bound;
    for (size_t i = MODEL_KEY_BOUND_LEN; i-- > 0;)
        if (previous.bytes[i]-- != 0)
            break;
    return previous;
}

/* Returns the range of all keys whose tokens lie in [first, last]. */
static inline struct model_key_range model_key_range_from_tokens(int64_t first, int64_t last)
{
    return (struct model_key_range){model_key_bound_begin_token(first),
                                    model_key_bound_end_token(last)};
}

/* Returns whether `a` ends before `b` begins, with at least one bound between them. */
static inline bool model_key_range_leaves_gap(const struct model_key_range *a,
                                              const struct model_key_range *b)
{
    if (model_key_bound_compare(&a->last, &b->first) >= 0)
        return false;
    const struct model_key_bound next = model_key_bound_increment(&a->last);
    return model_key_bound_compare(&next, &b->first) < 0;
}

/* Returns whether two ranges overlap or are adjacent. */
static inline bool model_key_range_touches(const struct model_key_range *a,
                                           const struct model_key_range *b)
{
    return !model_key_range_leaves_gap(a, b) && !model_key_range_leaves_gap(b, a);
}

/* Widens *range so that it covers `other`. */
static inline void model_key_range_extend(struct model_key_range *range,
                                          const struct model_key_range *other)
{
    if (model_key_bound_compare(&other->first, &range->first) < 0)
        range->first = other->first;
    if (model_key_bound_compare(&other->last, &range->last) > 0)
        range->last = other->last;
}

#endif
