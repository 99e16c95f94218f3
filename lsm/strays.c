/* Rows that do not belong here any more: of tokens that others own now. They are left out when
 * their SSTables are merged, and a merge is asked for when there are some.
 *
 * Invariant: who comes to own tokens says so (lsm_table_own) before it takes a row of them; so the
 * tokens at hand once the inputs of a merge are chosen cover all rows in them that belong here. */
#include "lsm/store_private.h"

#include <stdlib.h>

#include "base/row/merge.h"
#include "base/row/read.h"

struct lsmi_owned *lsmi_owned_new(const struct lsm_tokens *tokens, size_t count)
{
    struct lsmi_owned *owned =
        count == LSM_TOKENS_ALL ? NULL : malloc(sizeof *owned + count * sizeof *tokens);
    if (!owned)
        return NULL;
    atomic_init(&owned->refs, 1);
    owned->count = count;
    if (count)
        memcpy(owned->tokens, tokens, count * sizeof *tokens);
    return owned;
}

struct lsmi_owned *lsmi_owned_acquire(struct lsm_table *table)
{
    pthread_mutex_lock(&table->lock);
    struct lsmi_owned *owned = table->owned;
    if (owned)
        atomic_fetch_add(&owned->refs, 1);
    pthread_mutex_unlock(&table->lock);
    return owned;
}

void lsmi_owned_release(struct lsmi_owned *owned)
{
    if (owned && atomic_fetch_sub(&owned->refs, 1) == 1)
        free(owned);
}

void lsm_table_own(struct lsm_table *table, const struct lsm_tokens *tokens, size_t count)
{
    struct lsmi_owned *owned = lsmi_owned_new(tokens, count);
    pthread_mutex_lock(&table->lock);
    struct lsmi_owned *old = table->owned;
    table->owned = owned;
    pthread_mutex_unlock(&table->lock);
    lsmi_owned_release(old);
}

/* Is anything in (after, upto]? */
static int look(struct lsm_table *table, int64_t after, int64_t upto, bool *found,
                struct base_err *err)
{
    struct base_read cmd = BASE_READ_INIT;
    struct base_source *source;
    struct base_partition partition;
    cmd.table_id = table->id;
    cmd.token_after = after;
    cmd.token_upto = upto;
    cmd.slices = base_slices_all;
    int rc = lsm_read(table, &cmd, true, NULL, 0, NULL, &source, err);
    if (rc == BASE_OK) {
        rc = source->ops->partition(source, &partition, err);
        source->ops->close(source);
    }
    /* A fenced range may hold rows. */
    *found = rc == BASE_E_CORRUPT || (rc == BASE_OK && partition.pkey.len > 0);
    return *found ? BASE_OK : rc;
}

static int has_strays(struct lsm_table *table, bool *found, struct base_err *err)
{
    struct lsmi_owned *owned = lsmi_owned_acquire(table);
    int64_t after = INT64_MIN;
    int rc = BASE_OK;
    *found = false;
    for (size_t i = 0; owned && rc == BASE_OK && !*found && i <= owned->count; i++) {
        int64_t upto = i < owned->count ? owned->tokens[i].after : INT64_MAX;
        if (after < upto)
            rc = look(table, after, upto, found, err);
        after = i < owned->count ? owned->tokens[i].upto : after;
    }
    lsmi_owned_release(owned);
    return rc;
}

/* Those in memory are flushed first: lsmi_flushed asks for the merge then. */
static int clean_soon(struct lsm_table *table, struct base_err *err)
{
    bool found;
    int rc = has_strays(table, &found, err);
    if (rc != BASE_OK || !found)
        return rc;
    struct lsm_table_stats stats;
    lsm_table_get_stats(table, &stats);
    pthread_mutex_lock(&table->lock);
    table->clean_after_flush = stats.memtable_rows > 0;
    table->compact.job.asked += stats.memtable_rows == 0;
    pthread_mutex_unlock(&table->lock);
    if (stats.memtable_rows > 0)
        return lsmi_table_switch(table, NULL, err);
    lsmi_compact_poke(table);
    return BASE_OK;
}

int lsm_clean_soon(struct lsm_store *store, struct base_err *err)
{
    size_t count;
    struct lsm_table **tables = lsmi_tables_snapshot(store, &count);
    int rc = BASE_OK;
    for (size_t i = 0; i < count; i++) {
        if (rc == BASE_OK)
            rc = clean_soon(tables[i], err);
        lsmi_table_release(tables[i]);
    }
    free(tables);
    return rc;
}

int lsm_cleanup(struct lsm_store *store, struct lsm_table *table, const struct lsm_wait *wait,
                struct base_err *err)
{
    bool found;
    int rc = has_strays(table, &found, err);
    if (rc != BASE_OK || !found)
        return rc;
    rc = lsm_flush(store, table, wait, err);
    return rc == BASE_OK ? lsm_compact(store, table, wait, err) : rc;
}
