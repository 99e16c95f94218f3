/* The scans of a transaction (scans.h). */
#include "node/checked/scans.h"

#include "model/page/command.h"
#include "model/type/key.h"
#include "node/checked/read_record_private.h"

#define SCANS_MAX 1024 /* bounds the tests of each written row */

/* Copies what selects the rows of `cmd` to `arena`. */
static int copy_command(const struct model_read *cmd, struct base_arena *arena,
                        struct model_read *out)
{
    struct model_filter *filters =
        base_arena_alloc(arena, (cmd->filter_count + 1) * sizeof *filters);
    struct base_buf slices;
    if (!filters)
        return BASE_E_NOMEM;

    *out = MODEL_READ_INIT;
    out->token_after = cmd->token_after;
    out->token_upto = cmd->token_upto;
    out->reversed = cmd->reversed;
    out->row_limit = cmd->row_limit;
    out->filters = filters;
    out->filter_count = cmd->filter_count;
    for (size_t i = 0; i < cmd->filter_count; i++) {
        filters[i] = cmd->filters[i];
        BASE_TRY(base_arena_copy(arena, filters[i].operand, &filters[i].operand));
        BASE_TRY(base_arena_copy(arena, filters[i].element, &filters[i].element));
    }

    base_buf_init_in_arena(&slices, arena, SIZE_MAX / 2);
    model_slices_put(&cmd->slices, &slices);
    BASE_TRY(base_buf_end(&slices));
    struct base_reader in = base_reader(base_buf_view(&slices));
    return model_slices_get(&in, arena, &out->slices);
}

int nodei_add_scan(struct nodei_record *record, const struct model_read *cmd,
                   const struct nodei_columns *columns, uint64_t number, struct nodei_scan **out)
{
    *out = NULL;
    if (cmd->rank || cmd->row_keys.len || cmd->start_pkey.len ||
        cmd->partition_row_limit != UINT64_MAX || cmd->size_bytes_max != UINT64_MAX ||
        record->scan_count == SCANS_MAX)
        return BASE_OK;

    struct nodei_scan *scan = base_arena_zalloc(&record->arena, sizeof *scan);
    BASE_TRY(scan ? copy_command(cmd, &record->arena, &scan->cmd) : BASE_E_NOMEM);
    scan->number = number;
    base_buf_init_in_arena(&scan->pkey, &record->arena, SIZE_MAX / 2);
    base_buf_init_in_arena(&scan->ckey, &record->arena, SIZE_MAX / 2);

    struct nodei_scan_group *group = record->scans;
    while (group && !(group->columns == columns && base_uuid_equal(group->table_id, cmd->table_id)))
        group = group->next;
    if (!group) {
        if (!(group = base_arena_alloc(&record->arena, sizeof *group)))
            return BASE_E_NOMEM;
        *group =
            (struct nodei_scan_group){record->scans, cmd->table_id, columns, NULL, &group->first};
        record->scans = group;
    }

    *out = *group->end = scan;
    group->end = &scan->next;
    record->scan_count++;
    return BASE_OK;
}

int nodei_advance_scan(struct nodei_scan *scan, const struct model_live_row *row)
{
    if (!row->pkey.len) {
        if (scan->progress == SCAN_PARTIAL && scan->row_count < scan->cmd.row_limit)
            scan->progress = SCAN_COMPLETE;
        return BASE_OK;
    }

    scan->row_count++;
    base_buf_reset(&scan->pkey);
    base_buf_reset(&scan->ckey);
    BASE_TRY(base_buf_put_slice(&scan->pkey, row->pkey));
    return base_buf_put_slice(&scan->ckey, row->ckey);
}

static bool has_passed(const struct nodei_scan *scan, const struct model_live_row *row)
{
    const int64_t token = model_token_get(row->pkey.data);
    if (token <= scan->cmd.token_after || token > scan->cmd.token_upto ||
        !model_slices_contain(&scan->cmd.slices, row->ckey))
        return false;
    if (scan->progress != SCAN_PARTIAL)
        return scan->progress == SCAN_COMPLETE;

    const int order = base_slice_compare(row->pkey, base_buf_view(&scan->pkey));
    if (order != 0 || !scan->ckey.len)
        return order < 0;
    return (base_slice_compare(row->ckey, base_buf_view(&scan->ckey)) < 0) != scan->cmd.reversed;
}

/* A source of one row, to which model_rows applies the filters of a scan. */
struct single_row {
    struct model_source source;
    struct model_live_row rest; /* a key is emptied once it has been returned */
};

static int get_partition(struct model_source *source, struct model_partition *out,
                         struct base_err *err)
{
    struct model_live_row *rest = &BASE_CONTAINER(source, struct single_row, source)->rest;
    (void)err;
    *out = (struct model_partition){rest->pkey, MODEL_DELETION_NONE, rest->static_row};
    rest->pkey.len = 0;
    return BASE_OK;
}

static int get_item(struct model_source *source, struct model_item *out, struct base_err *err)
{
    struct model_live_row *rest = &BASE_CONTAINER(source, struct single_row, source)->rest;
    (void)err;
    *out = (struct model_item){.kind = rest->ckey.len ? MODEL_ITEM_ROW : MODEL_ITEM_END,
                               .ckey = rest->ckey,
                               .row = rest->row};
    rest->ckey.len = 0;
    return BASE_OK;
}

static void close_source(struct model_source *source)
{
    (void)source;
}

int nodei_test_scans(const struct nodei_scan *scan, uint64_t end, const struct model_table *table,
                     const struct model_live_row *row, bool *is_missed, struct base_err *err)
{
    static const struct model_source_ops ops = {
        .partition = get_partition, .next = get_item, .close = close_source};
    int rc = BASE_OK;

    for (*is_missed = false; rc == BASE_OK && !*is_missed && scan && scan->number < end;
         scan = scan->next) {
        struct single_row single = {{&ops}, *row};
        struct model_live_row found;
        struct model_rows rows;
        if (!has_passed(scan, row))
            continue;

        model_rows_open(&rows, &scan->cmd, table, &single.source);
        rc = model_rows_next(&rows, &found, err);
        *is_missed = rc == BASE_OK && found.pkey.len && found.ckey.len;
        model_rows_close(&rows);
    }
    return rc;
}
