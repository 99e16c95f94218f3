/* The intersection of two iterators over row keys (lsm/index/index.h).
 *
 * Each iterator covers all memtables and SSTables. Intersecting the indexes of single SSTables
 * would miss a row whose columns were written at different times.
 *
 * A row key may stand for a whole partition or token, in which case it sorts before the keys that
 * it contains. If one side's key contains the other's, the narrower key is returned. */
#include "lsm/index/index.h"

#include "lsm/core/index_key.h"

/* After skipping this many keys, the intersection returns one that matches only one side. The
 * caller can then count the wasted work and stop, as with LSMI_INDEX_SCAN_MISSES_MAX. */
enum { MISSES_MAX = 256 };

struct side {
    struct lsmi_row_keys *row_keys;
    struct lsm_row_key key;
    bool has_key;
};

struct intersection {
    struct lsmi_row_keys row_keys;
    struct side sides[2];
    struct lsm_row_key last; /* the last key returned, in `last_bytes` */
    struct base_buf last_bytes;
};

static bool contains(const struct lsm_row_key *wide, const struct lsm_row_key *key)
{
    return wide->token == key->token &&
           (!wide->pkey.len || (base_slice_equal(wide->pkey, key->pkey) &&
                                (!wide->ckey.len || base_slice_equal(wide->ckey, key->ckey))));
}

static bool precedes(const struct lsm_row_key *a, const struct lsm_row_key *b)
{
    if (a->token != b->token)
        return a->token < b->token;
    const int order = base_slice_compare(a->pkey, b->pkey);
    return order ? order < 0 : base_slice_compare(a->ckey, b->ckey) < 0;
}

static int next(struct lsmi_row_keys *row_keys, struct lsm_row_key *out, bool *end,
                struct base_err *err)
{
    struct intersection *x = BASE_CONTAINER(row_keys, struct intersection, row_keys);
    struct side *a = &x->sides[0], *b = &x->sides[1];
    for (unsigned misses = 0;; misses++) {
        for (struct side *side = a; side <= b; side++) {
            *end = false;
            const int rc = side->has_key
                               ? BASE_OK
                               : side->row_keys->next(side->row_keys, &side->key, end, err);
            if (rc != BASE_OK || *end)
                return rc;
            side->has_key = true;
        }

        struct side *first = precedes(&b->key, &a->key) ? b : a, *second = first == a ? b : a;
        const bool matches = contains(&first->key, &second->key);
        struct side *consumed = matches ? second : first;
        consumed->has_key = false;

        if ((matches || misses >= MISSES_MAX) && precedes(&x->last, &consumed->key)) {
            if (lsmi_row_key_copy(&consumed->key, &x->last_bytes, &x->last) != BASE_OK)
                return base_err_no_memory(err, "read by index");
            *out = x->last;
            return BASE_OK;
        }
    }
}

static void close_row_keys(struct lsmi_row_keys *row_keys)
{
    struct intersection *x = BASE_CONTAINER(row_keys, struct intersection, row_keys);
    for (size_t i = 0; i < BASE_COUNT(x->sides); i++)
        x->sides[i].row_keys->close(x->sides[i].row_keys);
    base_buf_fini(&x->last_bytes);
    free(x);
}

int lsmi_row_keys_intersect(struct lsmi_row_keys **row_keys, struct lsmi_row_keys *other,
                            struct base_err *err)
{
    struct intersection *x = malloc(sizeof *x);
    if (!x) {
        other->close(other);
        return base_err_no_memory(err, "read by index");
    }
    *x = (struct intersection){.row_keys = {next, close_row_keys},
                               .sides = {{.row_keys = *row_keys}, {.row_keys = other}},
                               .last.token = INT64_MIN};
    base_buf_init(&x->last_bytes, (size_t)1 << 20);
    *row_keys = &x->row_keys;
    return BASE_OK;
}
