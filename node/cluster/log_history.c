/* Rebuilds the history of the metadata log, that is, the hashes of its most recent entries, from
 * the entries in the catalog (log_history.h). */
#include "node/cluster/log_history.h"

#include "catalog/catalog.h"
#include "replication/core/ports.h"
#include "ring/members.h"

int nodei_log_history_load(struct cat_catalog *catalog, struct ring_state *ring,
                           struct base_err *err)
{
    if (ring->history_count || ring->member_count == 0)
        return BASE_OK;
    uint32_t *history = base_arena_alloc(&ring->arena, RING_HISTORY_MAX * sizeof *history);
    if (!history)
        return base_err_no_memory(err, "metadata");
    struct base_buf entry;
    size_t count = 0;
    int rc = BASE_OK;
    base_buf_init(&entry, REPL_ENTRY_SIZE_MAX);
    while (count < RING_HISTORY_MAX && count < ring->epoch &&
           (rc = cat_log_get(catalog, ring->epoch - count, &entry, NULL)) == BASE_OK) {
        history[RING_HISTORY_MAX - ++count] = ring_hash_entry(base_buf_view(&entry));
        base_buf_reset(&entry);
    }
    base_buf_fini(&entry);
    ring->history = history + RING_HISTORY_MAX - count;
    ring->history_count = count;
    return rc == BASE_E_NOMEM ? base_err_no_memory(err, "metadata") : BASE_OK;
}
