/* The sampler of the most active partitions (activity.h). It uses the Space-Saving algorithm of
 * Metwally, Agrawal and El Abbadi (2005), as Cassandra does: when all counters are taken, a new
 * partition replaces the one with the lowest count, and inherits that count as its error. A
 * partition with more than 1/capacity of the accesses is therefore always among the results. */
#include "lsm/activity/activity.h"

#include "model/type/key.h"

void lsmi_sampler_init(struct lsm_sampler *sampler)
{
    pthread_mutex_init(&sampler->lock, NULL);
    atomic_init(&sampler->sample, NULL);
}

void lsmi_sampler_fini(struct lsm_sampler *sampler)
{
    BASE_ASSERT(atomic_load(&sampler->sample) == NULL);
    pthread_mutex_destroy(&sampler->lock);
}

int lsm_sampler_begin(struct lsm_sampler *sampler, struct lsm_sample *sample)
{
    BASE_ASSERT(sample->capacity >= 1 && sample->capacity <= LSM_SAMPLE_CAPACITY_MAX);
    struct lsm_sample *none = NULL;
    pthread_mutex_lock(&sampler->lock);
    const bool has_begun = atomic_compare_exchange_strong(&sampler->sample, &none, sample);
    pthread_mutex_unlock(&sampler->lock);
    return has_begun ? BASE_OK : BASE_E_BUSY;
}

bool lsm_sampler_is_running(struct lsm_sampler *sampler, const struct lsm_sample *sample)
{
    return atomic_load(&sampler->sample) == sample;
}

bool lsm_sampler_cancel(struct lsm_sampler *sampler)
{
    pthread_mutex_lock(&sampler->lock);
    const bool was_running = atomic_exchange(&sampler->sample, NULL) != NULL;
    pthread_mutex_unlock(&sampler->lock);
    return was_running;
}

static int compare_by_count(const void *a, const void *b)
{
    const struct lsm_sampled_partition *x = a, *y = b;
    if (x->count != y->count)
        return x->count > y->count ? -1 : 1;
    return (x->token > y->token) - (x->token < y->token);
}

void lsm_sampler_end(struct lsm_sampler *sampler, struct lsm_sample *sample)
{
    pthread_mutex_lock(&sampler->lock);
    if (lsm_sampler_is_running(sampler, sample))
        atomic_store(&sampler->sample, NULL);
    pthread_mutex_unlock(&sampler->lock);
    for (int kind = 0; kind < LSM_ACCESS_KINDS; kind++)
        if (sample->counts[kind])
            qsort(sample->partitions[kind], sample->counts[kind], sizeof **sample->partitions,
                  compare_by_count);
}

static bool includes_table(const struct lsm_sample *sample, struct base_uuid table_id)
{
    return sample->table_count == 0 ||
           base_uuids_contain(sample->tables, sample->table_count, table_id);
}

static void count_access(struct lsm_sample *sample, enum lsm_access kind, struct base_uuid table_id,
                         struct base_slice pkey)
{
    struct lsm_sampled_partition *all = sample->partitions[kind], *least = all;
    const int64_t token = model_token_get(pkey.data);
    const size_t kept_len = pkey.len < sizeof all->pkey ? pkey.len : sizeof all->pkey;

    for (struct lsm_sampled_partition *p = all; p < all + sample->counts[kind]; p++) {
        if (p->token == token && p->pkey_len == pkey.len &&
            base_uuid_equal(p->table_id, table_id) && memcmp(p->pkey, pkey.data, kept_len) == 0) {
            p->count++;
            return;
        }
        least = p->count < least->count ? p : least;
    }

    /* If the sample is full, the partition replaces the least counted one, whose count becomes its
     * error bound. */
    if (sample->counts[kind] < sample->capacity) {
        least = &all[sample->counts[kind]++];
        least->count = 0;
    }

    least->token = token;
    least->error = least->count++;
    least->table_id = table_id;
    least->pkey_len = pkey.len;
    memcpy(least->pkey, pkey.data, kept_len);
}

void lsmi_sampler_record(struct lsm_sampler *sampler, enum lsm_access kind,
                         struct base_uuid table_id, struct base_slice pkey)
{
    pthread_mutex_lock(&sampler->lock);
    struct lsm_sample *sample = atomic_load(&sampler->sample);
    if (sample && sample->partitions[kind] && includes_table(sample, table_id))
        count_access(sample, kind, table_id, pkey);
    pthread_mutex_unlock(&sampler->lock);
}
