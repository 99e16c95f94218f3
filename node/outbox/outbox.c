/* The rows of an outbox, and the recording of commits in it (outbox.h). */
#include "node/outbox/outbox.h"

#include "base/assert_locked.h"
#include "lsm/lsm.h"
#include "lsm/spill/spill.h"
#include "model/row/mutation.h"
#include "model/type/key.h"
#include "node/buffer/spill.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/os/os.h"
#include "node/outbox/row_effect.h"
#include "node/serial/commit_order.h"

#define ENTRY_BYTES 4096 /* an entry ends with the first row that reaches this size */
/* A pass must write before it can free anything, so commits leave this much of the disk free, plus
 * the size of the backlog up to RESERVE_GROWTH_MAX. They test that once in SPACE_CHECK_BYTES. */
#define RESERVE_MIN (4 << 20)
#define RESERVE_GROWTH_MAX (64 << 20)
#define SPACE_CHECK_BYTES (64 << 10)
#define RUN_BYTES (8u << 20)      /* of the entries that a load keeps in memory */
#define GROUP_EXCESS (256u << 20) /* by which the entries of a group may outgrow the group */

struct node_clocks node_read_clocks(struct node *node)
{
    return (struct node_clocks){.wall_us = base_clock_wall(node->clock).us,
                                .boot = (int64_t)(nodei_get_boot_hash() & NODE_OUTBOX_NUMBER_MAX),
                                .uptime_us = node_get_uptime_us()};
}

/* Rows. */

void node_outbox_put_numbers(struct base_buf *out, const void *numbers, size_t size)
{
    const int64_t *all = numbers;
    for (size_t i = 0; i < size / sizeof *all; i++)
        base_buf_add_varint(out, base_zigzag(all[i]));
}

bool node_outbox_get_numbers(struct base_reader *in, void *numbers, size_t size)
{
    int64_t *all = numbers;
    for (size_t i = 0; i < size / sizeof *all; i++) {
        uint64_t encoded;
        if (!base_get_varint(in, &encoded) || encoded > base_zigzag(NODE_OUTBOX_NUMBER_MAX))
            return false;
        all[i] = base_unzigzag(encoded);
    }
    return true;
}

int node_outbox_report_corrupt(const struct model_table *outbox, struct base_err *err)
{
    return base_err_set(err, BASE_E_CORRUPT,
                        "the outbox %.*s.%.*s is corrupt; run `ringlet push --forget`, and then "
                        "push the table again",
                        BASE_SLICE_ARG(outbox->keyspace), BASE_SLICE_ARG(outbox->name));
}

static struct base_slice encode_position(int64_t position, enum model_key_byte end, uint8_t out[16])
{
    struct base_buf ckey = base_buf_fixed(out, 16);
    uint8_t value[8];
    bool is_exact = true;
    base_put_be64(value, (uint64_t)position);

    const int rc = model_ckey_put(model_type_scalar(MODEL_TYPE_BIGINT), false,
                                  base_slice(value, sizeof value), &ckey, &is_exact, NULL);
    BASE_ASSERT(rc == BASE_OK);
    base_buf_add_u8(&ckey, (uint8_t)end);
    return base_buf_view(&ckey);
}

void node_outbox_span_init(struct node_outbox_span *span, const struct model_table *outbox,
                           enum node_outbox_part part, int64_t from, int64_t to)
{
    struct base_buf pkey = base_buf_fixed(span->pkey, sizeof span->pkey);
    const uint8_t value[4] = {0, 0, 0, (uint8_t)part};
    const int rc = model_pkey_put(base_slice(value, sizeof value), &pkey);
    BASE_ASSERT(rc == BASE_OK);

    span->range.lo = encode_position(from, MODEL_KEY_BEFORE, span->bounds[0]);
    span->range.hi = encode_position(to, MODEL_KEY_BEFORE, span->bounds[1]);
    span->cmd = MODEL_READ_INIT;
    span->cmd.table_id = outbox->id;
    span->cmd.pkey = base_buf_view(&pkey);
    span->cmd.slices = (struct model_slices){&span->range, from < to};
}

int node_outbox_put_row(struct base_buf *out, const struct model_table *outbox,
                        enum node_outbox_part part, int64_t position, struct base_slice data,
                        int64_t ts_us)
{
    struct node_outbox_span span;
    uint8_t ckey[16];
    node_outbox_span_init(&span, outbox, part, 0, 0);

    struct model_row_builder builder;
    struct base_buf row;
    base_buf_init(&row, SIZE_MAX / 2);
    int rc = model_row_begin(&builder, &row, ts_us);
    if (rc == BASE_OK)
        rc = model_row_put_value(&builder, outbox->columns[2].id, data);

    if (rc == BASE_OK) {
        model_row_end(&builder);
        rc = model_mutation_put_row(out, outbox->id, span.cmd.pkey,
                                    encode_position(position, MODEL_KEY_AT, ckey),
                                    base_buf_view(&row));
    }
    base_buf_fini(&row);
    return rc;
}

bool node_outbox_decode_row(const struct model_table *outbox, struct base_slice ckey,
                            struct base_slice row, int64_t *position, struct base_slice *data)
{
    struct model_cells cells;
    if (!model_ckey_first_integer(outbox->columns[1].type, false, ckey, position) ||
        *position < 0 || *position > NODE_OUTBOX_NUMBER_MAX || !model_cells_open(row, &cells))
        return false;

    struct model_cell cell = {0};
    const bool has_cell = model_cells_next(&cells, &cell) > 0;
    *data = cell.value;
    return has_cell;
}

/* Recording. */

/* The entries that one commit adds to one outbox. */
struct recorder {
    struct nodei_effects effects; /* appends the mutations of rows to `entry` */
    const struct model_table *outbox;
    struct node_outbox_tail tail;
    struct node_outbox_gate gate;
    struct node_clocks clocks;
    int64_t ts_us;
    struct base_buf entry;
    struct base_buf *out; /* receives the mutations of the outbox */
    size_t *out_count;
    struct lsm_spill *spill; /* in a load, receives those mutations from time to time */
};

/* Reads the tail and the gate, each of which is left as it is if its row is absent. */
static int read_header(struct node_session *session, const struct model_table *outbox,
                       struct node_outbox_tail *tail, struct node_outbox_gate *gate,
                       struct base_err *err)
{
    struct node_outbox_span span;
    struct model_source *rows;
    node_outbox_span_init(&span, outbox, NODE_OUTBOX_HEADER, 0, NODE_OUTBOX_FIRST_FREE_ROW);
    BASE_TRY(nodei_read_stored(session, &span.cmd, false, &rows, err));

    struct model_partition partition;
    struct model_item item;
    int rc = rows->ops->partition(rows, &partition, err);
    while (rc == BASE_OK && partition.pkey.len &&
           (rc = rows->ops->next(rows, &item, err)) == BASE_OK && item.kind != MODEL_ITEM_END) {
        struct base_slice data = {0};
        int64_t position;
        const bool is_row = node_outbox_decode_row(outbox, item.ckey, item.row, &position, &data);
        struct base_reader in = base_reader(data);
        if (!is_row ||
            !(position == NODE_OUTBOX_TAIL ? node_outbox_get_numbers(&in, tail, sizeof *tail)
                                           : node_outbox_get_numbers(&in, gate, sizeof *gate)))
            rc = node_outbox_report_corrupt(outbox, err);
    }

    rows->ops->close(rows);
    return rc;
}

/* Writes r->entry as a row of the outbox, and empties it. */
static int put_row(struct recorder *r, enum node_outbox_part part, int64_t position,
                   struct base_err *err)
{
    int rc = base_buf_end(&r->entry);
    if (rc == BASE_OK)
        rc = node_outbox_put_row(r->out, r->outbox, part, position, base_buf_view(&r->entry),
                                 r->ts_us);
    if (rc == BASE_E_LIMIT)
        return base_err_set(
            err, rc,
            "a table that is being pushed records each deleted row, and this commit "
            "deletes too many; nothing was written: delete smaller ranges");

    base_buf_reset(&r->entry);
    ++*r->out_count;
    return base_err_explain(err, rc, "record the changes");
}

/* Moves the mutations in r->out to a run of the spill. */
static int write_run(struct recorder *r, struct base_err *err)
{
    struct base_reader in = base_reader(base_buf_view(r->out));
    for (struct model_mutation m; base_reader_left(&in) && model_mutation_decode(&in, &m);)
        BASE_TRY(lsm_spill_stage(r->spill, &m, true, err));

    base_buf_reset(r->out);
    if (nodei_interrupted(r->effects.session))
        return base_err_set(err, BASE_E_INTERRUPTED, "interrupted; nothing was written");
    return lsm_spill_flush(r->spill, UINT64_MAX, err);
}

static bool has_reserve(const struct recorder *r)
{
    const struct node *node = r->effects.session->node;
    const int64_t backlog = r->tail.end - r->gate.start;
    const int64_t reserve =
        RESERVE_MIN + (backlog < RESERVE_GROWTH_MAX ? backlog : RESERVE_GROWTH_MAX);
    return !node->fs->ops->get_free_space ||
           node->fs->ops->get_free_space(node->fs, node->dir) >= (uint64_t)reserve;
}

static int end_entry(struct recorder *r, struct base_err *err)
{
    const int64_t position = r->tail.end;
    const struct model_table *table = r->effects.table;
    r->tail.end += (int64_t)r->entry.len;
    if (r->tail.end > r->gate.ceiling)
        return base_err_set(
            err, BASE_E_NOSPACE,
            "the changes of %.*s.%.*s that are not yet pushed would exceed the "
            "backlog limit; nothing was written: run `ringlet push`, with --retry-rejected or "
            "--discard-rejected if rows are set aside, or raise the "
            "limit with its option --backlog-limit (see ringlet_pushes)",
            BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));

    if (position / SPACE_CHECK_BYTES != r->tail.end / SPACE_CHECK_BYTES && !has_reserve(r))
        return base_err_set(err, BASE_E_NOSPACE,
                            "the disk is nearly full, and the rest is needed to push %.*s.%.*s; "
                            "nothing was written: run `ringlet push --keep`, or free some space",
                            BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));

    BASE_TRY(put_row(r, NODE_OUTBOX_ENTRIES, position, err));
    return r->spill && r->out->len >= RUN_BYTES ? write_run(r, err) : BASE_OK;
}

/* Implements nodei_effects.emit. */
static int add_change(struct nodei_effects *effects, struct base_slice pkey, struct base_slice ckey,
                      struct base_slice row, struct base_err *err)
{
    struct recorder *r = BASE_CONTAINER(effects, struct recorder, effects);
    if (!r->entry.len)
        node_outbox_put_numbers(&r->entry, &r->clocks, sizeof r->clocks);

    const struct base_uuid id = effects->is_backfill ? (struct base_uuid){{0}}
                                : effects->is_new    ? NODE_OUTBOX_NEW_ROW_ID
                                                     : effects->table->id;
    base_buf_record(&r->entry, node_put_row_change(&r->entry, id, pkey, ckey, row));
    r->tail.row_count++;
    return r->entry.len >= ENTRY_BYTES ? end_entry(r, err)
                                       : base_err_explain(err, base_buf_end(&r->entry), "write");
}

/* Prepares to record changes of `table`. The caller has set the members from `out` on, and calls
 * end_recording() whatever the result. */
static int begin_recording(struct recorder *r, struct node_session *session,
                           const struct model_table *table, const struct model_table *outbox,
                           struct base_err *err)
{
    nodei_effects_init(&r->effects, session, table, add_change);
    base_buf_init(&r->entry, SIZE_MAX / 2);
    r->outbox = outbox;
    r->clocks = node_read_clocks(session->node);
    r->ts_us = node_table_timestamp(session->node, outbox->id);

    const int64_t bound_us = r->effects.bound_us;
    r->tail.bound_us = bound_us > NODE_OUTBOX_NUMBER_MAX    ? NODE_OUTBOX_NUMBER_MAX
                       : bound_us < -NODE_OUTBOX_NUMBER_MAX ? -NODE_OUTBOX_NUMBER_MAX
                                                            : bound_us;
    r->gate.ceiling = NODE_OUTBOX_LIMIT_DEFAULT;
    return read_header(session, outbox, &r->tail, &r->gate, err);
}

/* Completes the entries if `rc` is OK, and frees the recorder's memory. Returns the first error. */
static int end_recording(struct recorder *r, int rc, struct base_err *err)
{
    if (rc == BASE_OK && r->entry.len)
        rc = end_entry(r, err);
    if (rc == BASE_OK) {
        node_outbox_put_numbers(&r->entry, &r->tail, sizeof r->tail);
        rc = put_row(r, NODE_OUTBOX_HEADER, NODE_OUTBOX_TAIL, err);
    }
    if (rc == BASE_OK && r->spill)
        rc = write_run(r, err);

    nodei_effects_fini(&r->effects);
    base_buf_fini(&r->entry);
    return rc;
}

static bool writes_table(struct base_slice mutations, struct base_uuid table_id)
{
    struct base_reader in = base_reader(mutations);
    for (struct model_mutation m; base_reader_left(&in) && model_mutation_decode(&in, &m);)
        if (base_uuid_equal(m.table_id, table_id))
            return true;
    return false;
}

static bool loads_table(const struct lsm_spill *spill, struct base_uuid table_id)
{
    size_t count;
    const struct lsm_spill_run *runs = lsm_spill_get_runs(spill, &count);
    for (size_t i = 0; i < count; i++)
        if (base_uuid_equal(runs[i].table_id, table_id))
            return true;
    return false;
}

bool node_txn_writes_table(const struct node_session *session, struct base_uuid table_id)
{
    return writes_table(base_buf_view(&session->txn.buf), table_id) ||
           (session->txn.spill && loads_table(session->txn.spill, table_id));
}

int nodei_outbox_record_group(struct node_session *session, struct model_write *spec,
                              struct base_buf *storage, struct base_err *err)
{
    BASE_ASSERT(session->commit);

    const struct base_slice group = spec->mutations;
    struct model_schema *schema = node_schema(session->node);
    int rc = BASE_OK;
    storage->len_max = 3 * group.len + GROUP_EXCESS;

    for (size_t i = 0; rc == BASE_OK && i < schema->table_count; i++) {
        const struct model_table *table = schema->tables_by_id[i];
        const struct model_table *outbox = model_table_get_outbox(schema, table);
        if (!outbox || !writes_table(group, table->id) || writes_table(group, outbox->id))
            continue;

        struct recorder r = {.out = storage, .out_count = &spec->mutation_count};
        rc = begin_recording(&r, session, table, outbox, err);
        if (rc == BASE_OK && !storage->len)
            rc = base_err_explain(err, base_buf_put_slice(storage, group), "write");
        if (rc == BASE_OK)
            rc = nodei_effects_add_group(&r.effects, group, err);
        rc = end_recording(&r, rc, err);
        spec->mutations = base_buf_view(storage);
    }

    model_schema_release(schema);
    return rc;
}

int nodei_outbox_record_load(struct node_session *session, struct lsm_load *load,
                             struct lsm_spill *spill, struct base_err *err)
{
    BASE_ASSERT(session->commit);

    const struct lsm_wait wait = nodei_spill_make_wait(session);
    struct model_schema *schema = node_schema(session->node);
    struct base_buf mutations;
    size_t count = 0;
    int rc = BASE_OK;
    base_buf_init(&mutations, SIZE_MAX / 2);

    for (size_t i = 0; rc == BASE_OK && i < schema->table_count; i++) {
        const struct model_table *table = schema->tables_by_id[i];
        const struct model_table *outbox = model_table_get_outbox(schema, table);
        struct model_source *rows = NULL;
        if (!outbox || loads_table(spill, outbox->id) ||
            (rc = lsm_load_read(load, table->id, &rows, err)) != BASE_OK || !rows)
            continue;

        struct recorder r = {.out = &mutations, .out_count = &count, .spill = spill};
        rc = begin_recording(&r, session, table, outbox, err);
        if (rc == BASE_OK)
            rc = nodei_effects_add_source(&r.effects, rows, err);
        rc = end_recording(&r, rc, err);
        rows->ops->close(rows);

        if (rc == BASE_OK)
            rc = lsm_load_add_table(load, outbox->id, &wait, err);
        lsm_spill_rollback(spill, UINT64_MAX);
    }

    base_buf_fini(&mutations);
    model_schema_release(schema);
    return rc;
}

/* Schema changes. */

int node_outbox_report_unsent(const struct model_table *table, struct base_err *err)
{
    return base_err_set(
        err, BASE_E_INVALID,
        "%.*s.%.*s has changes that are not yet pushed, or are set aside (see "
        "ringlet_pushes); commit them and run `ringlet push` first, or discard them "
        "with its options --discard-rejected or --forget",
        BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
}

/* Returns true if `table` has lost its rows in `after`. */
static bool is_removed(const struct model_table *table, const struct model_schema *after)
{
    const struct model_table *next = model_schema_table_by_id(after, table->id);
    return !next || next->truncated_us != table->truncated_us;
}

static int check_settled(struct node *node, const struct model_table *table,
                         const struct model_table *outbox, struct base_err *err)
{
    struct node_outbox_tail tail = {0};
    struct node_outbox_gate gate = {.settled = -1};
    struct node_session *session;
    BASE_TRY(node_session_internal_new(node, &session, err));
    const int rc = read_header(session, outbox, &tail, &gate, err);
    node_session_internal_free(session);

    return rc != BASE_OK || tail.end == gate.settled ? rc : node_outbox_report_unsent(table, err);
}

int nodei_outbox_check_change(struct node *node, const struct model_schema *after,
                              struct base_err *err)
{
    BASE_ASSERT_LOCKED(&node->ddl_mutex);

    const struct model_schema *before = node->schema;
    for (size_t i = 0; i < before->table_count; i++) {
        const struct model_table *table = before->tables_by_id[i];
        const struct model_table *outbox = model_table_get_outbox(before, table);
        if (!outbox)
            continue;

        /* A table that keeps its link must keep its outbox. */
        const struct model_table *next = model_schema_table_by_id(after, table->id);
        if (next && model_options_get(&next->options.extensions, MODEL_OUTBOX_KEY).len &&
            (!model_table_get_outbox(after, next) || is_removed(outbox, after)))
            return model_outbox_refuse_change(outbox, err);
        if (!is_removed(table, after))
            continue;

        const struct model_table *heir = model_schema_table(after, table->keyspace, table->name);
        if (heir && !model_table_get_outbox(after, heir))
            return model_outbox_refuse_replacement(table, err);
        BASE_TRY(check_settled(node, table, outbox, err));
    }
    return BASE_OK;
}
