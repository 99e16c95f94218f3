/* The vector index of a memtable (lsm/memtable/sketches.h).
 *
 * A sketch describes a vector's offset from a centre: its length, and the signs of
 * its components after a pseudorandom rotation. The fraction of signs in which two offsets differ
 * estimates their angle divided by pi (Charikar, "Similarity estimation techniques from rounding
 * algorithms", 2002). Under the cosine metric, vectors are normalized first. A poor centre only
 * loosens the bounds.
 *
 * The errors of different vectors are not independent. If the data are clustered or have drifted
 * from the centre, many offsets have nearly the same signs, and a bound that is wrong for one of
 * them is wrong for all. A search would then lose all its results instead of a few. The margins are
 * therefore wide, a second bound removes most of the candidates that this admits (Gao and Long,
 * "RaBitQ", 2024), and a search that finds a bound to be wrong widens the others.
 *
 * Invariants:
 *  1. A list has no sketches until its first chunk is full. It then adopts the centre of another
 *     shard, so that a query is rarely sketched twice, or else takes the mean of that chunk.
 *  2. A writer publishes a vector by raising `count`, and never changes what it has published. */
#include "lsm/memtable/sketches.h"

#include <math.h>

#include "model/row/index_terms.h"
#include "model/row/rank.h"

enum { FIRST_CHUNK_VECTORS = 32, CHUNK_VECTORS_MAX = 512, BITS_MIN = 128, ANGLE_STEPS = BITS_MIN };
enum { PREFETCH_BYTES = 1024 };
/* The two bounds allow for about this many standard deviations at the default effort. */
#define FIRST_MARGIN 3.3
#define SECOND_MARGIN 2.8

typedef float lanes __attribute__((vector_size(16), aligned(4), may_alias));

struct sketch {
    double length;
    uint64_t signs[];
};
struct lsmi_sketch_chunk {
    struct lsmi_sketch_chunk *next;
    size_t first, capacity; /* it has room for the list's vectors from number `first` on */
    uint8_t *sketches;
    struct lsmi_mt_vector vectors[];
};

/* Sketches. */

static size_t count_bits(uint32_t dimensions)
{
    size_t bits = BITS_MIN;
    while (bits < dimensions)
        bits *= 2;
    return bits;
}

static size_t get_sketch_size(size_t bits)
{
    return sizeof(struct sketch) + bits / 8;
}

static struct sketch *get_sketch(const struct lsmi_sketch_chunk *chunk, size_t bits, size_t at)
{
    return (void *)(chunk->sketches + at * get_sketch_size(bits));
}

/* Flips pseudorandom signs and applies the Walsh-Hadamard transform. `count` is a power of two. */
static void rotate(lanes *x, size_t count, uint64_t seed)
{
    static const lanes low[] = {{1, 1, 1, 1}, {-1, 1, 1, 1}, {1, -1, 1, 1}, {-1, -1, 1, 1}},
                       high[] = {{1, 1, 1, 1}, {1, 1, -1, 1}, {1, 1, 1, -1}, {1, 1, -1, -1}};
    for (size_t i = 0; i < count; i++) {
        seed = seed * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
        lanes v = x[i] * low[seed >> 62] * high[seed >> 60 & 3];
        v = (lanes){v[1], v[0], v[3], v[2]} + v * (lanes){1, -1, 1, -1};
        x[i] = (lanes){v[2], v[3], v[0], v[1]} + v * (lanes){1, 1, -1, -1};
    }
    for (size_t step = 1; step < count; step *= 2) {
        for (size_t i = 0; i < count; i = (i + step + 1) & ~step) {
            const lanes a = x[i], b = x[i + step];
            x[i] = a + b;
            x[i + step] = a - b;
        }
    }
}

static double compute_dot_product(const float *x, const float *y, uint32_t dimensions)
{
    double sum = 0;
    for (uint32_t i = 0; i < dimensions; i++)
        sum += (double)x[i] * y[i];
    return sum;
}

/* Returns the factor that normalizes a usable vector if the metric requires that, or else 1. */
static double compute_scale(const struct model_vector_index *def, const float *x)
{
    return def->metric == MODEL_METRIC_COSINE ? 1 / sqrt(compute_dot_product(x, x, def->dimensions))
                                              : 1;
}

/* Sketches the offset of `x` from `centre`, or from the origin if that is NULL. `x` has room for
 * count_bits() floats and is overwritten. The offset is normalized so that no float overflows. */
static void make_sketch(const struct model_vector_index *def, float *x, const float *centre,
                        struct sketch *out)
{
    const size_t bits = count_bits(def->dimensions);
    const double scale = compute_scale(def, x);

    double square = 0;
    for (uint32_t i = 0; i < def->dimensions; i++) {
        const double offset = x[i] * scale - (centre ? centre[i] : 0);
        square += offset * offset;
    }
    out->length = sqrt(square);

    const double inverse = square > 0 ? 1 / out->length : 0;
    for (uint32_t i = 0; i < def->dimensions; i++)
        x[i] = (float)((x[i] * scale - (centre ? centre[i] : 0)) * inverse);
    memset(x + def->dimensions, 0, (bits - def->dimensions) * sizeof *x);
    rotate((lanes *)x, bits / 4, 1);
    rotate((lanes *)x, bits / 4, 2);

    for (size_t word = 0; word < bits / 64; word++) {
        uint64_t signs = 0;
        for (size_t i = 0; i < 64; i++)
            signs = signs * 2 + (*x++ > 0);
        out->signs[word] = signs;
    }
}

/* Adding vectors. */

static struct lsmi_mt_sketches *get_list(struct lsmi_mt_shard *shard, size_t index)
{
    return &shard->indexes->by_position[index].sketches;
}

static bool decode(const struct model_vector_index *def, const uint8_t *value, float *x)
{
    return model_nearest_decode(def->metric, def->dimensions,
                                base_slice(value, def->dimensions * sizeof *x), x);
}

static int add_chunk(struct lsmi_mt_sketches *list, struct base_arena *arena, size_t bits)
{
    const size_t first = list->count, wanted = first + FIRST_CHUNK_VECTORS,
                 capacity = wanted < CHUNK_VECTORS_MAX ? wanted : CHUNK_VECTORS_MAX;
    struct lsmi_sketch_chunk *chunk = base_arena_alloc(
        arena, sizeof *chunk + capacity * (sizeof *chunk->vectors + get_sketch_size(bits)));
    if (!chunk)
        return BASE_E_NOMEM;
    *chunk = (struct lsmi_sketch_chunk){NULL, first, capacity, (void *)(chunk->vectors + capacity)};

    if (list->last)
        list->last->next = chunk;
    else
        list->first = chunk;
    list->last = chunk;
    return BASE_OK;
}

/* Returns the centre for a list whose first chunk is full, or NULL if memory runs out. `x` is
 * working space. */
static const float *choose_centre(struct lsmi_memtable *mt, struct lsmi_mt_shard *shard,
                                  size_t index, float *x)
{
    const struct model_vector_index *def = model_indexer_get_vector(mt->indexer, index);
    const struct lsmi_sketch_chunk *chunk = get_list(shard, index)->first;
    for (unsigned i = 0; i < mt->shard_count; i++)
        if (get_list(&mt->shards[i], index)->count >= FIRST_CHUNK_VECTORS)
            return get_list(&mt->shards[i], index)->centre;
    float *centre = base_arena_zalloc(&shard->arena, def->dimensions * sizeof *centre);
    for (size_t i = 0; centre && i < chunk->capacity && decode(def, chunk->vectors[i].value, x);
         i++) {
        const double scale = compute_scale(def, x);
        for (uint32_t k = 0; k < def->dimensions; k++)
            centre[k] = (float)(centre[k] + (x[k] * scale - centre[k]) / (double)(i + 1));
    }
    return centre;
}

static int add_vector(struct lsmi_memtable *mt, struct lsmi_mt_shard *shard, size_t index,
                      struct lsmi_mt_vector vector)
{
    const struct model_vector_index *def = model_indexer_get_vector(mt->indexer, index);
    struct lsmi_mt_sketches *list = get_list(shard, index);
    const size_t bits = count_bits(def->dimensions), count = list->count;

    base_buf_reset(&shard->indexes->scratch);
    BASE_TRY(base_buf_reserve(&shard->indexes->scratch, bits * sizeof(float)));
    float *x = (void *)shard->indexes->scratch.data;
    if (!decode(def, vector.value, x))
        return BASE_OK;

    if (!list->last || count == list->last->first + list->last->capacity)
        BASE_TRY(add_chunk(list, &shard->arena, bits));
    const size_t at = count - list->last->first;
    list->last->vectors[at] = vector;

    if (list->centre) {
        make_sketch(def, x, list->centre, get_sketch(list->last, bits, at));
    } else if (count + 1 == FIRST_CHUNK_VECTORS) {
        if (!(list->centre = choose_centre(mt, shard, index, x)))
            return BASE_E_NOMEM;
        for (size_t i = 0; i <= count && decode(def, list->first->vectors[i].value, x); i++)
            make_sketch(def, x, list->centre, get_sketch(list->first, bits, i));
    }

    atomic_store_explicit(&list->count, count + 1, memory_order_release);
    return BASE_OK;
}

int lsmi_mt_sketches_add(struct lsmi_memtable *mt, struct lsmi_mt_shard *shard,
                         const struct lsmi_mt_partition *partition, const struct lsmi_mt_row *row,
                         struct base_slice written)
{
    for (size_t i = 0, count = model_indexer_count(mt->indexer); i < count; i++) {
        const struct model_vector_index *def = model_indexer_get_vector(mt->indexer, i);
        struct base_slice value;
        if (!def)
            continue;
        BASE_TRY(model_rank_get_vector(def->column, written, &value));
        if (value.len)
            BASE_TRY(model_rank_get_vector(def->column,
                                           base_slice(row->head->bytes, row->head->len), &value));
        if (value.len == def->dimensions * sizeof(float))
            BASE_TRY(add_vector(mt, shard, i, (struct lsmi_mt_vector){partition, row, value.data}));
    }
    return BASE_OK;
}

/* Searching. A score is the distance, or its square under the Euclidean metric. For an offset of
 * length r at the angle a to the query's, it is constant + r * (quadratic * r - linear * cos a). */

struct search {
    const struct lsmi_sketch_query *query;
    const struct model_vector_index *def;
    size_t bits;
    double cosines[ANGLE_STEPS + 1]; /* upper bounds, by the fraction of signs that differ */
    struct sketch *sketch;           /* of the query, with `centre` */
    const float *centre;
    double constant, linear, quadratic;
    float *rotated;       /* the query's offset after the rotation, whose length is `bits` */
    double cosine_margin; /* that refine_score() allows for */
    double slack;         /* by which a score may exceed the limit; see visit_vector() */
};

/* If a fraction p of the signs differ, the square root of their number has a standard deviation
 * of about (1 - p) / 2. That is less than for a binomial count, because the axes are orthogonal. */
static void bound_cosines(struct search *s)
{
    const double extra = log(s->query->nearest->effort), margin = FIRST_MARGIN + extra;
    s->cosine_margin = (SECOND_MARGIN + extra) * sqrt((M_PI / 2 - 1) / (double)s->bits);

    for (size_t i = 0; i <= ANGLE_STEPS; i++) {
        const double p = (double)i / ANGLE_STEPS;
        const double root = sqrt(p * (double)s->bits) - margin * fmax(1 - p, 0.5) / 2;
        s->cosines[i] = root > 0 ? cos(M_PI * root * root / (double)s->bits) : 1;
    }
}

static void sketch_query(struct search *s, const float *centre)
{
    const float *query = s->query->nearest->query;
    const bool is_dot = s->def->metric == MODEL_METRIC_DOT_PRODUCT;
    memcpy(s->rotated, query, s->def->dimensions * sizeof *query);
    make_sketch(s->def, s->rotated, is_dot ? NULL : centre, s->sketch);
    const double length = s->sketch->length;
    s->centre = centre;
    s->quadratic = is_dot ? 0 : s->def->metric == MODEL_METRIC_COSINE ? 0.5 : 1;
    s->linear = is_dot ? length : 2 * s->quadratic * length;
    s->constant = is_dot ? -compute_dot_product(query, centre, s->def->dimensions)
                         : s->quadratic * length * length;
    s->constant -= fabs(s->constant) * 1e-12; /* rounding must not exclude a tie */
}

/* Stores lower bounds on the scores of a chunk's vectors, and returns the position of the least. */
__attribute__((always_inline)) static inline size_t
bound_scores_inline(const struct search *s, const struct lsmi_sketch_chunk *chunk, size_t count,
                    float *scores)
{
    const int shift = __builtin_ctzll(s->bits / ANGLE_STEPS);
    const uint64_t *signs = s->sketch->signs;
    float least = INFINITY;
    size_t best = 0;

    for (size_t i = 0; i < count; i++) {
        const struct sketch *sketch = get_sketch(chunk, s->bits, i);
        const double r = sketch->length;
        int differing = 0;
        __builtin_prefetch((const void *)((uintptr_t)sketch + PREFETCH_BYTES));
        for (size_t k = 0; k < s->bits / 64; k += 2)
            differing += __builtin_popcountll(sketch->signs[k] ^ signs[k]) +
                         __builtin_popcountll(sketch->signs[k + 1] ^ signs[k + 1]);

        const double cosine = s->cosines[differing >> shift];
        scores[i] = (float)(s->constant + r * (s->quadratic * r - s->linear * cosine));
        if (BASE_UNLIKELY(scores[i] < least))
            least = scores[best = i];
    }

    return best;
}

#ifdef __x86_64__
__attribute__((target("popcnt"))) static size_t
bound_scores_popcnt(const struct search *s, const struct lsmi_sketch_chunk *chunk, size_t count,
                    float *scores)
{
    return bound_scores_inline(s, chunk, count, scores);
}
#endif

static size_t bound_scores(const struct search *s, const struct lsmi_sketch_chunk *chunk,
                           size_t count, float *scores)
{
#ifdef __x86_64__
    if (__builtin_cpu_supports("popcnt"))
        return bound_scores_popcnt(s, chunk, count, scores);
#endif
    return bound_scores_inline(s, chunk, count, scores);
}

/* Returns a second lower bound on a score. It compares the vector's signs with the components of
 * the query rather than with their signs, which is slower but has a smaller error. */
static double refine_score(const struct search *s, const struct sketch *sketch)
{
    static const lanes signs[] = {
        {-1, -1, -1, -1}, {-1, -1, -1, 1}, {-1, -1, 1, -1}, {-1, -1, 1, 1},
        {-1, 1, -1, -1},  {-1, 1, -1, 1},  {-1, 1, 1, -1},  {-1, 1, 1, 1},
        {1, -1, -1, -1},  {1, -1, -1, 1},  {1, -1, 1, -1},  {1, -1, 1, 1},
        {1, 1, -1, -1},   {1, 1, -1, 1},   {1, 1, 1, -1},   {1, 1, 1, 1}};
    const lanes *x = (const lanes *)s->rotated;
    lanes sum = {0};
    for (size_t word = 0; word < s->bits / 64; word++) {
        uint64_t rest = sketch->signs[word];
        for (int i = 0; i < 4; i++, x += 4, rest <<= 16)
            sum += (x[0] * signs[rest >> 60] + x[1] * signs[rest >> 56 & 15]) +
                   (x[2] * signs[rest >> 52 & 15] + x[3] * signs[rest >> 48 & 15]);
    }

    /* If the two offsets had the same direction, the sum would be about bits^1.5 * sqrt(2 / pi). */
    const double bits = (double)s->bits, r = sketch->length;
    const double cosine =
        (sum[0] + sum[1] + sum[2] + sum[3]) / (bits * sqrt(bits * 2 / M_PI)) + s->cosine_margin;
    return s->constant + r * (s->quadratic * r - s->linear * cosine);
}

static double get_score(const struct search *s, double distance)
{
    return s->def->metric == MODEL_METRIC_EUCLIDEAN ? distance * distance : distance;
}

static float get_score_limit(const struct search *s)
{
    return (float)(get_score(s, *s->query->limit) + s->slack);
}

/* Visits a vector whose score has the lower bound `bound`. If the vector may be among the results
 * and proves the bound wrong, similar vectors have a similar error, so the slack grows to cover
 * it. */
static int visit_vector(struct search *s, const struct lsmi_mt_vector *vector, double bound)
{
    const struct base_slice value = base_slice(vector->value, s->def->dimensions * sizeof(float));
    const double limit = *s->query->limit;
    double distance;
    BASE_TRY(s->query->visit(s->query->ctx, vector));

    if ((*s->query->limit < limit || limit == INFINITY) &&
        model_nearest_measure(s->query->nearest, value, &distance))
        s->slack = fmax(s->slack, 2 * (bound - get_score(s, distance)));
    return BASE_OK;
}

/* Visits those of the chunk's vectors [from, to) whose bounds are within the limit, and replaces
 * their scores with NaN. A score of -INFINITY means that the vector has no sketch. */
static int visit_vectors(struct search *s, const struct lsmi_sketch_chunk *chunk, size_t from,
                         size_t to, float *scores)
{
    float limit = get_score_limit(s);
    for (size_t i = from; i < to; i++) {
        if (BASE_LIKELY(!(scores[i] <= limit)))
            continue;
        if (scores[i] > -INFINITY)
            scores[i] = fmaxf(scores[i], (float)refine_score(s, get_sketch(chunk, s->bits, i)));
        if (scores[i] > limit)
            continue;

        BASE_TRY(visit_vector(s, &chunk->vectors[i], scores[i]));
        scores[i] = NAN;
        limit = get_score_limit(s);
    }
    return BASE_OK;
}

/* Makes a pass over a list's first `count` vectors. The first pass computes their scores and visits
 * the best of each chunk, so that the second begins with nearly the final limit. Further passes
 * follow only if the slack has grown. */
static int search_list(struct search *s, const struct lsmi_mt_sketches *list, size_t count,
                       bool is_first_pass, float *scores)
{
    const struct lsmi_sketch_chunk *chunk = NULL;
    if (is_first_pass && count < FIRST_CHUNK_VECTORS) {
        for (size_t i = 0; i < count; i++)
            scores[i] = -INFINITY;
        return BASE_OK;
    }
    if (count >= FIRST_CHUNK_VECTORS && s->centre != list->centre)
        sketch_query(s, list->centre);
    for (size_t used; count > 0; count -= used, scores += used) {
        chunk = chunk ? chunk->next : list->first;
        used = count < chunk->capacity ? count : chunk->capacity;
        const size_t at = is_first_pass ? bound_scores(s, chunk, used, scores) : 0;
        BASE_TRY(visit_vectors(s, chunk, at, is_first_pass ? at + 1 : used, scores));
    }
    return BASE_OK;
}

int lsmi_mt_sketches_search(struct lsmi_memtable *mt, size_t index,
                            const struct lsmi_sketch_query *query)
{
    struct search s = {.query = query,
                       .def = model_indexer_get_vector(mt->indexer, index),
                       .bits = count_bits(query->nearest->dimensions)};
    size_t starts[LSMI_SHARDS_MAX + 1] = {0};
    for (unsigned i = 0; i < mt->shard_count; i++)
        starts[i + 1] = starts[i] + get_list(&mt->shards[i], index)->count;
    s.sketch = malloc(get_sketch_size(s.bits) + (s.bits + starts[mt->shard_count]) * sizeof(float));
    if (!s.sketch)
        return BASE_E_NOMEM;
    s.rotated = (void *)(s.sketch->signs + s.bits / 64);
    bound_cosines(&s);
    int rc = BASE_OK;

    double slack = 0;
    for (int pass = 0; rc == BASE_OK && (pass < 2 || s.slack > slack); pass++) {
        slack = s.slack;
        for (unsigned i = 0; rc == BASE_OK && i < mt->shard_count; i++)
            rc = search_list(&s, get_list(&mt->shards[i], index), starts[i + 1] - starts[i],
                             pass == 0, s.rotated + s.bits + starts[i]);
    }

    free(s.sketch);
    return rc;
}
