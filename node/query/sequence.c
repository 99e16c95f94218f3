/* Generated keys (sequence.h). A sequence consists of a counter (node/core/key_counters.h) and of
 * a mark in the table's schema, which is the greatest key that has been reserved.
 *
 * Invariants:
 *  1. In a cluster, a counter issues only keys that it has reserved by raising the mark. The
 *     metadata log orders these changes, so no two blocks overlap.
 *  2. A standalone store reserves keys only for AUTOINCREMENT. It raises the counter's `end` before
 *     the mark, so a mark at or above `end` comes from elsewhere, and the counter skips to it.
 *  3. `last` moves to a new block before `end` does, and is read after it. */
#include "node/query/sequence.h"

#include "model/row/read.h"
#include "model/schema/sql_definition.h"
#include "model/type/key.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/core/key_counters.h"
#include "node/query/owned_tables.h"
#include "node/session/ddl.h"

/* Each reservation is a schema change, so blocks grow with the demand. */
enum { BLOCK_MIN = 1000, BLOCK_MAX = 1000000, BLOCK_GROWTH = 10 };
#define RESERVATION_ATTEMPTS 3

/* Opens a session that has the caller's interrupt callback, but not its transaction. */
static int open_helper(const struct node_sequence *s, struct node_session **out,
                       struct base_err *err)
{
    BASE_TRY(node_session_new(s->session->node, out, err));
    node_session_on_interrupt(*out, s->session->interrupted, s->session->interrupt_ctx);
    return BASE_OK;
}

/* Sets *greatest to the greatest committed key in the partition `pkey`, or in the whole table if
 * that is empty. It is 0 if there is none. */
static int read_greatest(const struct node_sequence *s, struct base_slice pkey, int64_t *greatest,
                         struct base_err *err)
{
    struct node_session *helper;
    struct node_read *read = NULL;
    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = s->table->id;
    cmd.epoch = node_schema_epoch(s->session->node);
    cmd.pkey = pkey;
    cmd.slices = model_slices_all;
    cmd.columns = &s->table->columns[0].id;
    cmd.column_count = 1;
    cmd.omits_values = true;
    BASE_TRY(open_helper(s, &helper, err));

    *greatest = 0;
    int rc = node_read_open(helper, s->table, &cmd, s->consistency, &read, err);
    for (struct model_live_row row;
         rc == BASE_OK && (rc = node_read_next(read, &row, err)) == BASE_OK && row.pkey.len;) {
        const int64_t key = nodei_decode_key(row.pkey);
        *greatest = key > *greatest ? key : *greatest;
    }

    node_read_free(read);
    node_session_free(helper);
    return rc;
}

/* Finds the table's counter, and rebuilds it if necessary. `mark` is that of s->table. */
static int load_counter(const struct node_sequence *s, int64_t mark, struct nodei_key_counter **out,
                        struct base_err *err)
{
    struct node *node = s->session->node;
    const bool is_standalone = node_is_standalone(node);
    BASE_TRY(nodei_key_counter_find(node, s->table->id, out, err));

    /* A cluster scans the table only before its first block. */
    const int64_t end = (*out)->end;
    if (is_standalone ? end > mark : end || mark)
        return BASE_OK;

    int64_t greatest = 0;
    if (!end)
        BASE_TRY(read_greatest(s, (struct base_slice){0}, &greatest, err));
    nodei_raise(&(*out)->last, greatest > mark ? greatest : mark);
    if (is_standalone)
        nodei_key_counter_complete(*out, mark + 1);
    return BASE_OK;
}

/* Reserving keys. */

/* The keys above `after`, up to and including `upto`. */
struct reservation {
    struct base_uuid table_id;
    int64_t floor, size; /* the request: `size` keys above both `floor` and the mark */
    bool is_shared;      /* instead, any mark of at least floor + size will do */
    int64_t after, upto;
};

/* Implements node_ddl_fn for the reservation at `ctx`. */
static int analyze_reservation(struct node_session *session, struct base_arena *arena,
                               const struct model_schema *schema, void *ctx,
                               struct model_change *change, bool *nothing, struct base_err *err)
{
    struct reservation *r = ctx;
    const struct model_table *table = model_schema_table_by_id(schema, r->table_id);
    (void)session;
    if (!table)
        return base_err_set(err, BASE_E_CONFLICT, "the table was dropped meanwhile; try again");

    const int64_t mark = model_table_get_sequence_mark(table);
    r->after = r->is_shared || r->floor > mark ? r->floor : mark;
    r->upto = r->after < NODEI_KEY_MAX - r->size ? r->after + r->size : NODEI_KEY_MAX;
    if ((*nothing = r->upto <= mark))
        return BASE_OK;

    struct base_buf text;
    base_buf_init_in_arena(&text, arena, SIZE_MAX / 2);
    struct model_table *copy = node_begin_alter(arena, schema, table, change);
    return copy && base_buf_printf(&text, "%lld", (long long)r->upto) == BASE_OK &&
                   node_set_extension(arena, &copy->options.extensions,
                                      BASE_SLICE_LIT(MODEL_SQL_SEQUENCE_KEY),
                                      base_buf_view(&text)) == BASE_OK
               ? BASE_OK
               : base_err_no_memory(err, NULL);
}

/* Raises the mark above `floor`, by at least `size_min`, and gives the new block to the counter. */
static int reserve(const struct node_sequence *s, struct nodei_key_counter *counter, int64_t floor,
                   int64_t size_min, struct base_err *err)
{
    const bool is_standalone = node_is_standalone(s->session->node);
    int64_t size = BLOCK_GROWTH * (is_standalone ? floor : counter->block_size);
    size = size < BLOCK_MIN ? BLOCK_MIN : size > BLOCK_MAX ? BLOCK_MAX : size;
    struct reservation r = {.table_id = s->table->id,
                            .floor = floor,
                            .size = size > size_min ? size : size_min,
                            .is_shared = is_standalone};
    if (is_standalone)
        nodei_raise(&counter->end, floor + r.size + 1);

    struct node_session *helper;
    BASE_TRY(open_helper(s, &helper, err));

    /* A change with an unknown outcome can be repeated, because an unused block is only a gap. */
    int rc = BASE_E_BUSY;
    for (int i = 0; rc == BASE_E_BUSY && i < RESERVATION_ATTEMPTS; i++) {
        base_err_clear(err);
        rc = node_run_ddl(helper, analyze_reservation, &r, err);
        rc = rc == BASE_E_TIMEOUT || rc == BASE_E_UNKNOWN ? BASE_E_BUSY : rc;
    }
    node_session_free(helper);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "the row was not written, because no keys could be reserved");

    if (!is_standalone) {
        counter->block_size = size;
        nodei_raise(&counter->last, r.after);
        nodei_raise(&counter->end, r.upto + 1);
    }
    return BASE_OK;
}

/* Taking keys. */

/* Takes the next key above `floor`. */
static int take_above(const struct node_sequence *s, int64_t floor, int64_t *key,
                      struct base_err *err)
{
    if (node_is_foreign(s->session->node))
        return base_err_set(err, BASE_E_INVALID,
                            "keys cannot be generated over cassandra://; supply a value, or "
                            "connect to a Ringlet cluster with http://");

    struct nodei_key_counter *counter;
    const int64_t mark = model_table_get_sequence_mark(s->table);
    const bool is_standalone = node_is_standalone(s->session->node);
    BASE_TRY(load_counter(s, mark, &counter, err));
    nodei_raise(&counter->last, floor < NODEI_KEY_MAX ? floor : NODEI_KEY_MAX);

    for (;;) {
        const int64_t end = counter->end;
        int64_t last = counter->last;
        if (last >= NODEI_KEY_MAX)
            return base_err_set(err, BASE_E_LIMIT,
                                "no key below 2^53 is left to generate; supply a value, or copy "
                                "the rows to a new table with smaller keys");

        *key = last + 1;
        if (!is_standalone && *key >= end)
            BASE_TRY(reserve(s, counter, last, 0, err));
        else if (atomic_compare_exchange_weak(&counter->last, &last, *key))
            break;
    }

    return is_standalone && s->never_reuses && *key > mark ? reserve(s, counter, *key - 1, 0, err)
                                                           : BASE_OK;
}

int node_sequence_take(const struct node_sequence *sequence, int64_t *key, struct base_err *err)
{
    return take_above(sequence, 0, key, err);
}

/* Sets *exists if a committed row has the key. */
static int test_key(const struct node_sequence *s, int64_t key, bool *exists, struct base_err *err)
{
    uint8_t pk[sizeof key], bytes[64];
    struct base_buf pkey = {.data = bytes, .cap = sizeof bytes, .len_max = sizeof bytes};
    base_put_be64(pk, (uint64_t)key);
    BASE_TRY(model_pkey_put(base_slice(pk, sizeof pk), &pkey));

    int64_t found;
    BASE_TRY(read_greatest(s, base_buf_view(&pkey), &found, err));
    *exists = found != 0;
    return BASE_OK;
}

int node_sequence_take_unused(const struct node_sequence *sequence, int64_t *key,
                              struct base_err *err)
{
    for (int64_t floor = 0;;) {
        bool exists;
        BASE_TRY(take_above(sequence, floor, key, err));
        BASE_TRY(test_key(sequence, *key, &exists, err));
        if (!exists)
            return BASE_OK;

        for (int64_t step = 1; exists; step *= 2) {
            floor = *key + step - 1;
            BASE_TRY(test_key(sequence, floor + 1, &exists, err));
        }
    }
}

void node_sequence_put_back(const struct node_sequence *sequence, int64_t key)
{
    struct nodei_key_counter *counter;
    if (nodei_key_counter_find(sequence->session->node, sequence->table->id, &counter, NULL) ==
        BASE_OK)
        atomic_compare_exchange_strong(&counter->last, &key, key - 1);
}

int node_sequence_retire(const struct node_sequence *sequence, struct base_slice pkey,
                         struct base_err *err)
{
    const int64_t key = nodei_decode_key(pkey),
                  mark = model_table_get_sequence_mark(sequence->table);
    if (key <= mark || node_is_foreign(sequence->session->node))
        return BASE_OK;

    /* Chosen keys may be far apart, as timestamps are, so the block grows with the key. */
    struct nodei_key_counter *counter;
    BASE_TRY(load_counter(sequence, mark, &counter, err));
    return reserve(sequence, counter, key, key / BLOCK_MIN, err);
}

int node_merge_sequence_mark(struct base_arena *arena, const struct model_table *source,
                             const struct model_table *target, struct model_options *extensions)
{
    if (model_table_get_sequence_mark(source) <= model_table_get_sequence_mark(target))
        return BASE_OK;
    return node_set_extension(
        arena, extensions, BASE_SLICE_LIT(MODEL_SQL_SEQUENCE_KEY),
        model_options_get(&source->options.extensions, MODEL_SQL_SEQUENCE_KEY));
}
