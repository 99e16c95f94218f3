/* Reads the keys of a partition ahead of conditional inserts (known_keys.h).
 *
 * Invariants:
 *  1. `keys` has every committed row that lay in `window` when that was read.
 *  2. Apart from the first two, a window is read only after the previous one has been useful, which
 *     bounds the waste by a multiple of the rows that are inserted. */
#include "node/conditional/known_keys.h"

#include "base/consistency.h"
#include "node/conditional/read_values.h"
#include "node/session/read.h"
#include "node/session/session.h"

enum {
    LOOKUPS_MIN = 4, /* in one partition, before its keys are read */
    KEYS_MAX = 500,  /* of a window */
    HITS_MIN = 16    /* make a window useful */
};

struct nodei_known_keys {
    struct base_arena arena; /* has the keys and the window */
    struct base_uuid table_id;
    uint64_t epoch;
    struct base_buf pkey, previous_ckey;
    size_t lookup_count, window_count, hit_count;

    bool has_window;
    struct model_range window;
    struct base_slice keys[KEYS_MAX]; /* ascending */
    size_t key_count;
};

static int compare_keys(const void *a, const void *b)
{
    return base_slice_compare(*(const struct base_slice *)a, *(const struct base_slice *)b);
}

/* Returns the state for the target's partition, or NULL if memory runs out. */
static struct nodei_known_keys *enter_partition(struct node_session *session,
                                                const struct nodei_target *target)
{
    struct nodei_known_keys *k = session->conditional.known_keys;
    if (!k) {
        if (!(k = session->conditional.known_keys = calloc(1, sizeof *k)))
            return NULL;
        base_arena_init(&k->arena);
        base_buf_init(&k->pkey, SIZE_MAX / 2);
        base_buf_init(&k->previous_ckey, SIZE_MAX / 2);
    }

    const uint64_t epoch = node_schema_epoch(session->node);
    if (k->epoch == epoch && base_uuid_equal(k->table_id, target->cmd.table_id) &&
        base_slice_equal(base_buf_view(&k->pkey), target->cmd.pkey))
        return k;

    k->epoch = epoch;
    k->table_id = target->cmd.table_id;
    k->lookup_count = k->window_count = 0;
    k->has_window = false;
    base_buf_reset(&k->pkey);
    return base_buf_put_slice(&k->pkey, target->cmd.pkey) == BASE_OK ? k : NULL;
}

static bool is_covered(const struct nodei_known_keys *k, struct base_slice ckey)
{
    return k->has_window && model_slices_contain(&(struct model_slices){&k->window, 1}, ckey);
}

static int collect_keys(struct nodei_known_keys *k, struct node_read *read, struct base_err *err)
{
    struct model_live_row row;
    for (k->key_count = 0; k->key_count<KEYS_MAX; k->key_count += row.ckey.len> 0) {
        BASE_TRY(node_read_next(read, &row, err));
        if (!row.pkey.len)
            break;
        if (base_arena_copy(&k->arena, row.ckey, &k->keys[k->key_count]) != BASE_OK)
            return base_err_no_memory(err, "read");
    }
    return BASE_OK;
}

/* Reads the start of the partition first. Later windows begin at the target, and extend in the
 * direction in which the inserts are moving. */
static int read_window(struct node_session *session, const struct node_write_request *write,
                       const struct nodei_target *target, struct nodei_known_keys *k,
                       struct base_err *err)
{
    static const uint32_t no_columns[1];
    const struct base_slice ckey = target->row.lo;
    struct model_read cmd = target->cmd;
    cmd.epoch = k->epoch;
    cmd.reversed =
        k->window_count && base_slice_compare(ckey, base_buf_view(&k->previous_ckey)) < 0;
    cmd.slices = (struct model_slices){&k->window, 1};
    cmd.columns = no_columns;
    cmd.row_limit = KEYS_MAX;

    base_arena_reset(&k->arena);
    k->has_window = false;
    k->hit_count = 0;
    k->window = (struct model_range){0};
    if (k->window_count++ &&
        base_arena_copy(&k->arena, ckey, cmd.reversed ? &k->window.hi : &k->window.lo) != BASE_OK)
        return base_err_no_memory(err, "read");

    const int consistency = write->spec->consistency;
    struct node_read *read = NULL;
    int rc = nodei_read_open(session, write->table, &cmd,
                             consistency == BASE_CL_ANY ? BASE_CL_ONE : consistency,
                             NODEI_READ_COMMITTED, NULL, &read, err);
    if (rc == BASE_OK)
        rc = collect_keys(k, read, err);
    node_read_free(read);
    BASE_TRY(rc);

    if (k->key_count == KEYS_MAX)
        *(cmd.reversed ? &k->window.lo : &k->window.hi) = k->keys[KEYS_MAX - 1];
    qsort(k->keys, k->key_count, sizeof *k->keys, compare_keys);
    k->has_window = true;
    return BASE_OK;
}

int nodei_check_probably_absent(struct node_session *session,
                                const struct node_write_request *write, struct nodei_target *target,
                                bool is_one_statement, struct base_err *err)
{
    const struct base_slice ckey = target->row.lo;
    if (!write->table->clustering_count || !ckey.len || write->table->options.transactional ||
        node_session_is_batch_unlogged(session))
        return nodei_check_absent(session, write, target, 0, err);

    struct nodei_known_keys *k = enter_partition(session, target);
    if (!k)
        return base_err_no_memory(err, "read");

    /* A window may fail where a lookup succeeds, as among many tombstones. */
    if (++k->lookup_count > LOOKUPS_MIN && !is_covered(k, ckey) &&
        (k->window_count < 2 || k->hit_count >= HITS_MIN))
        (void)read_window(session, write, target, k, &(struct base_err){0});
    base_buf_reset(&k->previous_ckey);
    BASE_TRY(base_err_explain(err, base_buf_put_slice(&k->previous_ckey, ckey), "read"));

    struct nodei_own_write own = {.has_row = true};
    if (is_covered(k, ckey))
        BASE_TRY(nodei_find_own_write(session, &target->cmd, 0, &own, err));
    const bool exists = !own.has_row && bsearch(&ckey, k->keys, k->key_count, sizeof *k->keys,
                                                compare_keys) != NULL;
    if (own.has_row || (exists && !is_one_statement))
        return nodei_check_absent(session, write, target, 0, err);

    k->hit_count++;
    return exists ? nodei_report_existing_row(err) : BASE_OK;
}

void nodei_forget_known_keys(struct node_session *session)
{
    struct nodei_known_keys *k = session->conditional.known_keys;
    if (!k)
        return;

    base_arena_fini(&k->arena);
    base_buf_fini(&k->pkey);
    base_buf_fini(&k->previous_ckey);
    free(k);
    session->conditional.known_keys = NULL;
}
