/* K-means clustering (lsm/vector/kmeans.h). Each round of Lloyd's algorithm uses a new sample. */
#include "lsm/vector/kmeans.h"

#include "base/arena.h"

/* The number of points for each cluster in each round. The first round chooses the seeds. */
static const uint8_t round_sizes[] = {1, 8, 12, 16, 24};

struct cluster {
    size_t size;       /* the points of this round */
    double square_sum; /* their squared distances from the centroid */
    /* Half the expected squared error of the centroid, which is deducted from squared distances. In
     * many dimensions, the centroids of the largest samples would otherwise attract all points. */
    double noise;
    double offset, error; /* the constant term of a score, and the error of the code */
};

struct lsmi_kmeans {
    struct lsmi_quantizer *quantizer;
    size_t count, round, round_left;
    struct cluster *clusters;
    float *centroids, *means; /* of the previous round and of this one */
    float *center;
    uint8_t *codes; /* of the centroids, relative to `center` */
    double *scores;
    uint32_t *contenders;
};

struct lsmi_kmeans *lsmi_kmeans_new(struct lsmi_quantizer *q, size_t capacity,
                                    struct base_arena *arena)
{
    const size_t point_size = q->width * sizeof(float);
    struct lsmi_kmeans *k = base_arena_alloc(arena, sizeof *k);
    if (!k)
        return NULL;
    k->quantizer = q;
    k->clusters = base_arena_alloc(arena, capacity * sizeof *k->clusters);
    k->centroids = base_arena_alloc(arena, capacity * point_size);
    k->means = base_arena_alloc(arena, capacity * point_size);
    k->center = base_arena_alloc(arena, point_size);
    k->codes = base_arena_alloc(arena, capacity * q->code_size);
    k->scores = base_arena_alloc(arena, capacity * sizeof *k->scores);
    k->contenders = base_arena_alloc(arena, capacity * sizeof *k->contenders);
    const bool has_points = k->centroids && k->means && k->center;
    return has_points && k->clusters && k->codes && k->scores && k->contenders ? k : NULL;
}

void lsmi_kmeans_begin(struct lsmi_kmeans *k, size_t count)
{
    k->count = k->round_left = count;
    k->round = 0;
    memset(k->clusters, 0, count * sizeof *k->clusters);
}

bool lsmi_kmeans_is_trained(const struct lsmi_kmeans *k)
{
    return k->round == BASE_COUNT(round_sizes);
}

/* Makes the means the new centroids, and drops the clusters that received no point. */
static void end_round(struct lsmi_kmeans *k)
{
    struct lsmi_quantizer *q = k->quantizer;
    size_t kept = 0;
    for (size_t i = 0; i < k->count; i++) {
        const double size = (double)k->clusters[i].size;
        if (size == 0)
            continue;
        /* A seed is as far from the true mean as any other point, which doubles the squares. */
        const double variance = k->clusters[i].square_sum / size / (k->round == 1 ? 2 : 1);
        memcpy(k->centroids + kept * q->width, k->means + i * q->width, q->width * sizeof(float));
        k->clusters[kept++] = (struct cluster){.noise = fmax(variance, 0) / size / 2};
    }
    k->count = kept;

    lsmi_quantizer_find_center(q, k->centroids, kept, k->center);
    for (size_t i = 0; i < kept; i++) {
        struct lsmi_code *code = (struct lsmi_code *)(k->codes + i * q->code_size);
        const double length = lsmi_quantizer_subtract(q, k->centroids + i * q->width, k->center);
        lsmi_quantizer_encode(q, code);
        k->clusters[i].offset = (length * length - k->clusters[i].noise) / 2;
        k->clusters[i].error = code->error;
    }

    if (++k->round < BASE_COUNT(round_sizes))
        k->round_left = kept * round_sizes[k->round];
}

void lsmi_kmeans_train(struct lsmi_kmeans *k, const float *point)
{
    double distance = 0;
    const size_t i = k->round ? lsmi_kmeans_assign(k, point, &distance) : k->round_left - 1;
    struct cluster *cluster = &k->clusters[i];
    cluster->square_sum += distance * distance - cluster->noise;
    lsmi_quantizer_update_mean(k->quantizer, k->means + i * k->quantizer->width, point,
                               ++cluster->size);
    if (--k->round_left == 0)
        end_round(k);
}

size_t lsmi_kmeans_assign(struct lsmi_kmeans *k, const float *point, double *distance)
{
    struct lsmi_quantizer *q = k->quantizer;
    const double reach = *distance = lsmi_quantizer_subtract(q, point, k->center);
    double *scores = k->scores, upper = INFINITY, least = INFINITY;
    size_t nearest = 0, contender_count = 0;
    lsmi_quantizer_multiply(q, k->codes, k->count, scores);

    /* A score is half the squared distance, less a term that all clusters have in common. */
    for (size_t i = 0, count = k->count; i < count; i++) {
        const double score = k->clusters[i].offset - scores[i];
        const double margin = k->clusters[i].error * reach;
        if (BASE_LIKELY(score - margin > upper))
            continue;
        k->contenders[contender_count++] = (uint32_t)i;
        scores[i] = score - margin;
        upper = score + margin < upper ? score + margin : upper;
    }

    /* Exact distances are computed only for the clusters that the estimates cannot rule out. */
    for (size_t at = 0; at < contender_count; at++) {
        const size_t i = k->contenders[at];
        if (scores[i] > upper)
            continue;
        const double length = lsmi_quantizer_subtract(q, point, k->centroids + i * q->width);
        const double square = length * length - k->clusters[i].noise;
        if (square < least) {
            least = square;
            nearest = i;
            *distance = length;
        }
    }
    return nearest;
}
