/* Inserts with defaults: node_upsert_rows(). A default must never replace a value that another
 * client writes at the same time.
 *
 * In a standalone store and in a transactional table, the commit validates the lookup. Over plain
 * CQL, a new row is inserted with IF NOT EXISTS. In a Ringlet cluster neither would suffice, since
 * a blind write may arrive after the check with an older timestamp. There the write stays blind,
 * and its defaults are backdated, so that any concurrent value wins. Only what the row had before,
 * tombstones and expired cells, must be older still. */
#include "node/session/upsert.h"

#include "base/consistency.h"
#include "model/row/overwrite/overwrite.h"
#include "node/buffer/buffer.h"
#include "node/checked/read_record.h"
#include "node/session/read.h"
#include "node/session/reuse.h"
#include "node/session/session.h"
#include "node/session/sql_writes.h"
#include "node/session/write_checks.h"

/* This covers a transaction that stays open for a long time, and the errors of clocks. An SSTable
 * with such a cell delays the purging of tombstones in older ones by as much. */
#define BACKDATE_US (INT64_C(3600) * 1000000)

struct upsert {
    struct node_session *session;
    const struct model_table *table;
    const struct model_write *spec;
    const uint8_t *is_default;
    unsigned flags;
    bool backdates;
    struct base_buf row, mutation;
};

struct lookup {
    struct nodei_target target;
    struct node_read *read;
    bool exists;
    int64_t newest_us; /* of the data and the tombstones that cover the row, if `backdates` */
};

static bool backdates(struct node_session *session, const struct model_table *table)
{
    return nodei_get_protocol(session) == &nodei_protocol_checked && !table->options.transactional;
}

unsigned node_max_grouped_upserts(struct node_session *session, const struct model_table *table)
{
    /* Invariant 4 of node/checked/checked_commit.c allows for only one write that is waiting. */
    if (node_session_is_batch_unlogged(session) && session->checked.record)
        return 1;
    return backdates(session, table) || node_may_reuse_reads(session, table)
               ? node_max_grouped_reads(session, table)
               : 1;
}

static int open_lookup(const struct upsert *u, struct lookup *l, struct base_err *err)
{
    const int level = u->spec->consistency == BASE_CL_ANY ? BASE_CL_ONE : u->spec->consistency;
    const bool is_validated = node_txn_get_protection(u->session, NULL) != NODE_PROTECT_VALUES;
    l->target.cmd.epoch = node_schema_epoch(u->session->node);
    l->target.cmd.prefers_own_writes = true;
    return nodei_read_open(u->session, u->table, &l->target.cmd, level,
                           u->backdates   ? NODEI_READ_RAW
                           : is_validated ? NODEI_READ_RECORDED
                                          : 0,
                           NULL, &l->read, err);
}

/* Reads a row together with its tombstones. */
static int read_raw(const struct upsert *u, struct lookup *l, struct base_err *err)
{
    struct model_source *source = l->read->stream.source;
    struct model_row_stats stats = MODEL_ROW_STATS_INIT;
    struct model_partition partition;
    BASE_TRY(source->ops->partition(source, &partition, err));
    l->newest_us = partition.pkey.len ? partition.deletion.ts : MODEL_TS_NONE;

    for (struct model_item item; partition.pkey.len;) {
        BASE_TRY(source->ops->next(source, &item, err));
        if (item.kind == MODEL_ITEM_END)
            break;
        if (item.kind == MODEL_ITEM_MARKER) {
            l->newest_us = item.after.ts > l->newest_us ? item.after.ts : l->newest_us;
            continue;
        }

        const struct model_purge purge = {.now_s = l->target.cmd.now_s,
                                          .live_only = true,
                                          .drop_filters = u->table->drop_filters,
                                          .drop_filter_count = u->table->dropped_count};
        BASE_AUTO_BUF(unused, SIZE_MAX / 2);
        bool is_changed;
        const int rc = model_row_stats(item.row, &stats)
                           ? model_row_purge(item.row, &purge, &unused, &is_changed, &l->exists)
                           : BASE_E_CORRUPT;
        BASE_TRY(base_err_explain(err, rc, "look up a row"));
    }

    const struct node_pages *pages = l->read->stream.pages;
    if (pages && pages->omitted_us > stats.ts_max)
        stats.ts_max = pages->omitted_us;
    l->newest_us = stats.ts_max > l->newest_us ? stats.ts_max : l->newest_us;
    return BASE_OK;
}

static int finish_lookup(const struct upsert *u, struct lookup *l, struct base_err *err)
{
    struct model_live_row row;
    if (u->backdates)
        return read_raw(u, l, err);
    BASE_TRY(node_read_next(l->read, &row, err));
    l->exists = row.pkey.len > 0;
    return BASE_OK;
}

/* Returns by how much the defaults of a new row with the timestamp `row_us` are backdated. A
 * collection also uses the microsecond before its elements. */
static int64_t choose_age_us(const struct upsert *u, const struct lookup *l, int64_t row_us)
{
    const int64_t limits_us[] = {l->newest_us, u->table->truncated_us,
                                 model_overwrite_find_drop_time(u->table, 0)};
    int64_t age_us = BACKDATE_US;
    for (size_t i = 0; i < BASE_COUNT(limits_us); i++)
        if (limits_us[i] > row_us - 2 - age_us)
            age_us = limits_us[i] >= row_us - 2 ? 0 : row_us - 2 - limits_us[i];
    return age_us;
}

/* Builds u->mutation from the target, without its defaults or with backdated ones. */
static int rewrite(struct upsert *u, const struct lookup *l)
{
    struct model_mutation m = l->target.mutation;
    struct model_mutation_row_part part;
    struct model_row_builder builder;
    struct model_row row;
    struct model_cell cell;
    if (!model_mutation_next_row(&m.rows, &part.ckey, &part.row) ||
        !model_row_decode(part.row, &row))
        return BASE_E_CORRUPT;

    const int64_t age_us = choose_age_us(u, l, row.row_ts);
    base_buf_reset(&u->row);
    BASE_TRY(model_row_begin_like(&builder, &u->row, &row));
    for (struct model_cells it = model_cells_begin(&row); model_cells_next(&it, &cell) > 0;) {
        cell.ts -= u->is_default[cell.column] ? age_us : 0;
        if (!l->exists || !u->is_default[cell.column])
            BASE_TRY(model_row_put_cell(&builder, &cell));
    }
    model_row_end(&builder);

    part.row = base_buf_view(&u->row);
    base_buf_reset(&u->mutation);
    return model_mutation_put(&u->mutation, m.table_id, m.pkey, MODEL_DELETION_NONE, m.static_row,
                              NULL, 0, &part, 1);
}

static int note_defaulted_row(struct node_session *session, const struct lookup *l)
{
    struct base_buf *keys = &session->checked.defaulted;
    if (!keys->data)
        base_buf_init(keys, SIZE_MAX / 2);
    base_buf_add_uuid(keys, l->target.mutation.table_id);
    base_buf_add_bytes(keys, l->target.mutation.pkey);
    base_buf_add_bytes(keys, l->target.row.lo);
    return base_buf_end(keys);
}

int nodei_check_defaulted_rows(struct node_session *session, struct base_err *err)
{
    struct base_reader in = base_reader(base_buf_view(&session->checked.defaulted));
    struct base_uuid table_id;
    for (struct base_slice pkey, ckey;
         base_get_uuid(&in, &table_id) && base_get_bytes(&in, &pkey) && base_get_bytes(&in, &ckey);)
        BASE_TRY(nodei_require_absent(session, table_id, pkey, ckey, err));
    base_buf_reset(&session->checked.defaulted);
    return BASE_OK;
}

/* Over plain CQL, inserts the only row of a statement at once, so that losing a race is no
 * error. */
static int try_insert_alone(const struct upsert *u, struct lookup *l, struct base_err *err)
{
    const struct node_write_request write = {u->table, u->spec, .txn = &u->session->txn};
    const int rc = nodei_try_insert_alone(u->session, &write, &l->target, u->flags, err);
    if (rc != BASE_E_CONDITION)
        return rc;
    base_err_clear(err);
    l->exists = true;
    return BASE_OK;
}

static int write_row(struct upsert *u, struct lookup *l, struct base_err *err)
{
    if (!l->exists && u->flags & NODE_INSERT_ONLY_ROW)
        BASE_TRY(try_insert_alone(u, l, err));
    if (l->target.is_written)
        return BASE_OK;
    u->session->conditional.has_upserts |= !l->exists;

    struct model_write spec = *u->spec;
    spec.mutation_count = 1;
    spec.mutations = l->target.bytes;
    if (l->exists || u->backdates) {
        BASE_TRY(base_err_explain(err, rewrite(u, l), "insert"));
        spec.mutations = base_buf_view(&u->mutation);
    }

    /* If the transaction has deleted the row, the commit finds it, and checks that deletion. */
    const bool is_noted = u->backdates && !l->exists &&
                          (l->newest_us == MODEL_TS_NONE ||
                           !nodei_may_have_written(u->session, l->target.mutation.pkey));
    BASE_TRY(node_write_rows(u->session, u->table, &spec,
                             l->exists || u->backdates ? 0 : NODE_WRITE_NEW_ROW, err));
    return is_noted ? base_err_explain(err, note_defaulted_row(u->session, l), "insert") : BASE_OK;
}

/* Looks up the rows of all mutations in one group. */
static int look_up(const struct upsert *u, struct lookup *lookups, struct base_err *err)
{
    const size_t count = u->spec->mutation_count;
    const int64_t now_s = node_now_s(u->session->node);
    int rc = nodei_txn_finish_chunk(u->session, err);

    if (count > 1)
        node_read_group_begin(u->session);
    for (size_t i = 0, at = 0; rc == BASE_OK && i < count; at += lookups[i++].target.bytes.len) {
        nodei_decode_target(u->spec->mutations, at, now_s, &lookups[i].target);
        rc = open_lookup(u, &lookups[i], err);
    }
    if (count > 1)
        node_read_group_end(u->session);

    for (size_t i = 0; i < count; i++) {
        if (rc == BASE_OK)
            rc = finish_lookup(u, &lookups[i], err);
        if (lookups[i].read)
            node_read_close(lookups[i].read);
    }
    return rc;
}

int node_upsert_rows(struct node_session *session, const struct model_table *table,
                     const struct model_write *spec, const uint8_t *is_default, unsigned flags,
                     struct base_err *err)
{
    struct upsert u = {session,    table, spec,
                       is_default, flags, .backdates = backdates(session, table)};
    struct lookup *lookups = calloc(spec->mutation_count, sizeof *lookups);
    if (!lookups)
        return base_err_no_memory(err, "insert");

    lookups[0].read = session->existence_read;
    int rc = look_up(&u, lookups, err);
    session->existence_read = lookups[0].read;
    for (size_t i = 1; i < spec->mutation_count; i++)
        node_read_free(lookups[i].read);
    if (rc == BASE_E_UNAUTHORIZED)
        base_err_wrap(err, rc, "an INSERT that omits a column with a DEFAULT must read the row");

    base_buf_init(&u.row, SIZE_MAX / 2);
    base_buf_init(&u.mutation, SIZE_MAX / 2);
    for (size_t i = 0; rc == BASE_OK && i < spec->mutation_count; i++)
        rc = write_row(&u, &lookups[i], err);

    base_buf_fini(&u.mutation);
    base_buf_fini(&u.row);
    free(lookups);
    return nodei_reject_write(session, rc, err);
}
