/* K-means clustering (lsm/vector/kmeans.h). Each round of Lloyd's algorithm uses a new sample. */
#include "lsm/vector/kmeans.h"

#include "base/arena.h"

/* The number of points for each cluster in each round. The first round chooses the seeds. */
static const uint8_t round_sizes[] = {1, 8, 12, 16, 24};

struct cluster {
    size_t size;       /* the points of this round */
    double square_sum; /* their squared distances from the centroid */
    /* The expected squared error of the centroid, which is deducted from squared distances. In many
     * dimensions, the centroids of the largest samples would otherwise attract all points. */
    double noise;
};

struct lsmi_kmeans {
    struct lsmi_quantizer *q;
    size_t count, round, round_left;
    struct cluster *clusters;
    float *centroids, *means; /* of the previous round and of this one */
    float *center;
    uint8_t *codes; /* of the centroids, relative to `center` */
    double *bounds;
};

struct lsmi_kmeans *lsmi_kmeans_new(struct lsmi_quantizer *q, size_t capacity,
                                    struct base_arena *arena)
{
    const size_t point_size = q->width * sizeof(float);
    struct lsmi_kmeans *k = base_arena_alloc(arena, sizeof *k);
    if (!k)
        return NULL;
    k->q = q;
    k->clusters = base_arena_alloc(arena, capacity * sizeof *k->clusters);
    k->centroids = base_arena_alloc(arena, capacity * point_size);
    k->means = base_arena_alloc(arena, capacity * point_size);
    k->center = base_arena_alloc(arena, point_size);
    k->codes = base_arena_alloc(arena, capacity * q->code_size);
    k->bounds = base_arena_alloc(arena, capacity * sizeof *k->bounds);
    return k->clusters && k->centroids && k->means && k->center && k->codes && k->bounds ? k : NULL;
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
    struct lsmi_quantizer *q = k->q;
    size_t kept = 0;
    for (size_t i = 0; i < k->count; i++) {
        const double size = (double)k->clusters[i].size;
        if (size == 0)
            continue;
        /* A seed is as far from the true mean as any other point, which doubles the squares. */
        const double variance = k->clusters[i].square_sum / size / (k->round == 1 ? 2 : 1);
        memcpy(k->centroids + kept * q->width, k->means + i * q->width, q->width * sizeof(float));
        k->clusters[kept++] = (struct cluster){.noise = fmax(variance, 0) / size};
    }
    k->count = kept;
    lsmi_quantizer_find_center(q, k->centroids, kept, k->center);
    for (size_t i = 0; i < kept; i++) {
        lsmi_quantizer_subtract(q, k->centroids + i * q->width, k->center);
        lsmi_quantizer_encode(q, (struct lsmi_code *)(k->codes + i * q->code_size));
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
    lsmi_quantizer_update_mean(k->q, k->means + i * k->q->width, point, ++cluster->size);
    if (--k->round_left == 0)
        end_round(k);
}

size_t lsmi_kmeans_assign(struct lsmi_kmeans *k, const float *point, double *distance)
{
    struct lsmi_quantizer *q = k->q;
    double *restrict bounds = k->bounds, upper = INFINITY, least = INFINITY;
    size_t nearest = 0;
    *distance = lsmi_quantizer_subtract(q, point, k->center);
    lsmi_quantizer_multiply(q, k->codes, k->count, bounds);
    for (size_t i = 0; i < k->count; i++) {
        const struct lsmi_code *code = lsmi_code_at(q, k->codes, i);
        const double square = lsmi_code_get_square(q, code, bounds[i]) - k->clusters[i].noise;
        const double margin = 2 * lsmi_code_get_deviation(q, code, q->length);
        bounds[i] = square - margin;
        upper = square + margin < upper ? square + margin : upper;
    }
    for (size_t i = 0; i < k->count; i++) {
        if (bounds[i] > upper)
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
