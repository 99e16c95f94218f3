/* K-means clustering of points that the caller supplies one at a time. Only the centroids are in
 * memory. A point is compared with their codes, and exactly only with those that may be nearest. */
#ifndef LSM_VECTOR_KMEANS_H
#define LSM_VECTOR_KMEANS_H

#include "lsm/vector/codes.h"

struct lsmi_kmeans;
/* Allocates the state for up to `capacity` clusters in the arena, at about nine bytes for each
 * cluster and dimension. Returns NULL if out of memory. All calls overwrite the residual of `q`. */
struct lsmi_kmeans *lsmi_kmeans_new(struct lsmi_quantizer *q, size_t capacity,
                                    struct base_arena *arena);
/* Starts to look for at most `count` clusters. */
void lsmi_kmeans_begin(struct lsmi_kmeans *k, size_t count);
/* Returns whether lsmi_kmeans_train() has had enough points, a few dozen for each cluster. */
bool lsmi_kmeans_is_trained(const struct lsmi_kmeans *k);
/* Learns from a randomly chosen point. */
void lsmi_kmeans_train(struct lsmi_kmeans *k, const float *point);
/* Returns the cluster of a point, and sets *distance to its distance from the centroid. */
size_t lsmi_kmeans_assign(struct lsmi_kmeans *k, const float *point, double *distance);

#endif
