/* Divides memory_limit among the caches, memtables and buffers (docs/design/storage.md#memory).
 *
 * The budget is the limit less a reserve for code, stacks and the allocator's free lists. Each
 * consumer gets a share of it, up to the size beyond which it gains nothing, and the block cache
 * gets the rest. To add a consumer, give it a field in struct node_settings and a row in `shares`.
 */
#include <inttypes.h>
#include <stdio.h>

#include "node/config/option.h"
#include "node/config/settings.h"

#define AUTO UINT64_MAX
#define RESERVE_BYTES (16 * MIB)
#define RESERVE_DIVISOR 8
/* A configuration is refused if it leaves the derived sizes less than their shares of this. */
#define BUDGET_MIN (32 * MIB)
#define DEFAULT_LIMIT_DIVISOR 4
/* The default limit is a guess, and a process may share the machine. The memtables and the caches
 * therefore grow beyond these sizes only within a limit that was set. */
#define DEFAULT_CACHE_MAX (512 * MIB)
#define DEFAULT_SIZE_MAX (64 * MIB) /* of the row cache, and of a standalone store's memtables */
#define DEFAULT_MEMBER_MEMTABLES_MAX (256 * MIB)
#define GRANULE (256 * KIB)

/* The memory that is set aside for 16 bytes of a consumer's size. */
enum cost {
    COST_QUEUE = 8, /* the queues are not all full at once */
    COST_PLAIN = 16,
    COST_BLOCK_CACHE = 17, /* includes the cache of dead ranges */
    COST_TRANSACTION = 32, /* includes the copy for the commit log, or the cache of a spill */
};

struct share {
    size_t offset; /* of the size in struct node_settings */
    /* The relative shares of a standalone store and of a cluster member. With 0, the consumer gets
     * `size_max` and is not counted. */
    unsigned weights[2];
    enum cost cost;
    uint64_t size_max;
};

#define FIELD(name) offsetof(struct node_settings, name)
static const struct share shares[] = {
    {FIELD(memtable_space), {28, 25}, COST_PLAIN, 16 * GIB},
    {FIELD(background_memory), {25, 17}, COST_PLAIN, 1 * GIB},
    {FIELD(caches[LSM_CACHE_ROW].size_max), {3, 2}, COST_PLAIN, AUTO},
    /* A cluster has one limit on transactions, which its clients rely on. */
    {FIELD(transaction_size_max), {16, 0}, COST_TRANSACTION, 64 * MIB},
    {FIELD(prepared_statements_size), {0, 1}, COST_PLAIN, 10 * MIB},
    /* The hints that wait for the disk may take half as much again. */
    {FIELD(native_transport_max_request_data), {0, 9}, COST_QUEUE * 3 / 2, 128 * MIB},
    {FIELD(native_response_data_max), {0, 6}, COST_QUEUE, 256 * MIB},
    {FIELD(native_read_data_max), {0, 4}, COST_QUEUE, 128 * MIB},
    {FIELD(internode_inbound_size), {0, 9}, COST_QUEUE, 64 * MIB},
    {FIELD(internode_queue_size), {0, 3}, COST_QUEUE, 16 * MIB},
    {FIELD(audit.queue_size_max), {0, 2}, COST_QUEUE, 256 * MIB},
    /* The block cache is last, because it takes the rest. */
    {FIELD(file_cache_size), {28, 22}, COST_BLOCK_CACHE, AUTO},
};
#define SHARES_END (shares + BASE_COUNT(shares))

static uint64_t *get_size(struct node_settings *settings, const struct share *share)
{
    return (uint64_t *)(void *)((char *)settings + share->offset);
}

static uint64_t min_of(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* Returns the size of a consumer for which `memory` bytes are set aside. */
static uint64_t fit_size(const struct share *share, uint64_t memory)
{
    return min_of(memory * COST_PLAIN / share->cost / GRANULE * GRANULE, share->size_max);
}

/* Returns CONFIG with the sizes that were set, and the limit that would give a budget of `needed`
 * bytes. */
static int report_conflict(struct node_settings *settings, bool in_cluster, uint64_t needed,
                           struct base_err *err)
{
    char list[NODEI_OPTION_TEXT_SIZE] = "", value[32];
    for (const struct share *share = shares; share < SHARES_END; share++) {
        if (!share->weights[in_cluster] || *get_size(settings, share) == AUTO)
            continue;
        const struct nodei_option *o = nodei_find_option_of(settings, get_size(settings, share));
        const size_t len = strlen(list);
        nodei_option_print(settings, o, value, sizeof value);
        snprintf(list + len, sizeof list - len, "%s%s = %s", len ? ", " : "", o->name, value);
    }
    const uint64_t enough = (needed + RESERVE_BYTES) * RESERVE_DIVISOR / (RESERVE_DIVISOR - 1);
    return base_err_set(err, BASE_E_CONFIG,
                        "memory_limit = %" PRIu64 "MiB is too small; raise it to %" PRIu64
                        "MiB, or lower or remove %s",
                        settings->memory_limit >> 20, (enough >> 20) + 1, list);
}

int nodei_settings_divide_memory(struct node_settings *settings, bool in_cluster,
                                 uint64_t available, struct base_err *err)
{
    const bool is_default = settings->memory_limit == AUTO;
    if (is_default) {
        const uint64_t part = available / DEFAULT_LIMIT_DIVISOR / MIB * MIB;
        settings->memory_limit = part > NODEI_MEMORY_LIMIT_MIN ? part : NODEI_MEMORY_LIMIT_MIN;
    }
    settings->background_memory = settings->internode_inbound_size = AUTO; /* not options */
    const uint64_t budget =
        settings->memory_limit - settings->memory_limit / RESERVE_DIVISOR - RESERVE_BYTES;

    /* A size that was set comes out of a limit that was set, and adds to the default limit. */
    uint64_t taken = 0, total_weight = 0, free_weight = 0;
    for (const struct share *share = shares; share < SHARES_END; share++) {
        const unsigned weight = share->weights[in_cluster];
        total_weight += weight;
        if (is_default || *get_size(settings, share) == AUTO)
            free_weight += weight;
        else if (weight)
            taken += *get_size(settings, share) * share->cost / COST_PLAIN;
    }
    const uint64_t needed = taken + BUDGET_MIN * free_weight / total_weight;
    if (needed > budget)
        return report_conflict(settings, in_cluster, needed, err);

    const struct share *const cache = SHARES_END - 1;
    uint64_t left = budget - taken;
    const uint64_t per_weight = left / free_weight;
    for (const struct share *share = shares; share < cache; share++) {
        const unsigned weight = share->weights[in_cluster];
        uint64_t *size = get_size(settings, share);
        if (*size != AUTO)
            continue;
        *size = weight ? fit_size(share, per_weight * weight) : share->size_max;
        if (is_default && size == &settings->memtable_space)
            *size = min_of(*size, in_cluster ? DEFAULT_MEMBER_MEMTABLES_MAX : DEFAULT_SIZE_MAX);
        if (is_default && size == &settings->caches[LSM_CACHE_ROW].size_max)
            *size = min_of(*size, DEFAULT_SIZE_MAX);
        left -= weight ? *size * share->cost / COST_PLAIN : 0;
    }
    /* Filters may outgrow the block cache into the memory that nothing else uses. */
    settings->filter_memory = fit_size(cache, left);
    if (settings->file_cache_size == AUTO)
        settings->file_cache_size =
            min_of(settings->filter_memory, is_default ? DEFAULT_CACHE_MAX : AUTO);
    else
        settings->filter_memory += settings->file_cache_size;
    return BASE_OK;
}
