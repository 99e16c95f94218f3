/* What a role may ask for in a read, and what it receives.
 *
 * Invariants:
 *  1. Without UNMASK, no masked value decides which rows are returned or in what order. A masked
 *     key column therefore makes the whole table unreadable.
 *  2. A client receives only live cells of existing columns, as of about the node's present time.
 *  3. Removing masked cells changes neither whether a row is live nor when it expires. */
#include "cql/auth/masks.h"
#include "model/schema/mask.h"
#include "node/relay/relay_private.h"

/* Commands. */

static int check_rank(const struct model_rank_limit *rank, struct base_err *err)
{
    const struct model_column *column = model_table_column_by_id(rank->table, rank->order.column);
    const struct model_nearest *nearest = rank->order.nearest;
    if (!column)
        return base_err_set(err, BASE_E_STALE, "the column that orders the rows was dropped");

    const struct model_type *type = column->type;
    const bool is_valid = !nearest ? model_rank_supports(column)
                                   : type->kind == MODEL_TYPE_VECTOR &&
                                         type->params[0]->kind == MODEL_TYPE_FLOAT &&
                                         type->dimension == nearest->dimensions;
    return is_valid ? BASE_OK : nodei_relay_reject(err);
}

int nodei_relay_admit_read(struct nodei_relayed *r, const struct model_table *table,
                           struct model_command *command)
{
    const struct model_read given = command->cmd;
    model_command_bind_rank(command, table);
    for (size_t i = 0; i < command->index_count; i++)
        BASE_TRY(model_filter_check(&command->index[i], table, r->err));
    if (command->cmd.rank)
        BASE_TRY(check_rank(command->cmd.rank, r->err));

    command->cmd = (struct model_read){.table_id = table->id,
                                       .epoch = r->context.schema->epoch,
                                       .pkey = given.pkey,
                                       .token_after = given.token_after,
                                       .token_upto = given.token_upto,
                                       .start_pkey = given.start_pkey,
                                       .slices = given.slices,
                                       .reversed = given.reversed,
                                       .columns = given.columns,
                                       .column_count = given.column_count,
                                       .omits_values = given.omits_values,
                                       .filters = command->index,
                                       .filter_count = command->index_count,
                                       .row_keys = given.row_keys,
                                       .row_limit = UINT64_MAX,
                                       .partition_row_limit = UINT64_MAX,
                                       .size_bytes_max = UINT64_MAX,
                                       .now_s = given.now_s,
                                       .rank = command->cmd.rank};

    /* A command that names no columns gets those that are visible. */
    struct model_read needs = command->cmd;
    needs.columns = given.columns ? given.columns : &(uint32_t){0};
    const struct model_table *owner = model_mask_get_owner(r->context.schema, table);
    const struct model_column *masked = model_read_find_masked(&needs, table, owner);
    return nodei_relay_require(r,
                               (struct cql_access){CQL_PERMISSION_SELECT, table, .masked = masked});
}

/* An earlier time would reveal expired cells. At a later one, read repair would delete live
 * ones. */
int64_t nodei_relay_clamp_time(const struct cql_exec *exec, int64_t wanted_s)
{
    const int64_t now_s = exec->ports->ops->now_us(exec->ports) / 1000000;
    if (wanted_s < now_s - CQL_WRITE_AHEAD_MAX_S)
        return now_s - CQL_WRITE_AHEAD_MAX_S;
    return wanted_s < now_s ? wanted_s : now_s;
}

/* Rows. */

enum visibility { VISIBLE, MASKED, DROPPED };

static enum visibility get_visibility(const struct nodei_visible *v, const struct model_cell *cell)
{
    const struct model_column *column = model_table_column_by_id(v->owner, cell->column);
    if (!column)
        return cell->column == MODEL_COLUMN_VIEW_LIVENESS ? VISIBLE : DROPPED;
    return v->is_masked && column->mask.len ? MASKED : VISIBLE;
}

static int64_t get_expiry(const struct model_cell *cell)
{
    return cell->flags & MODEL_CELL_EXPIRING ? cell->local_s : INT64_MAX;
}

/* Returns a cell without a value or a path in place of the masked cell that lives longest, if that
 * outlives all visible parts of the row (invariant 3). Otherwise its column is 0. */
static struct model_cell find_placeholder(const struct nodei_visible *v,
                                          const struct model_row *row)
{
    struct model_cell cell, found = {0};
    int64_t expires_s = !(row->flags & MODEL_ROW_LIVENESS) ? INT64_MIN
                        : row->ttl                         ? row->expires_s
                                                           : INT64_MAX;

    for (enum visibility wanted = VISIBLE; wanted <= MASKED; wanted++)
        for (struct model_cells it = model_cells_begin(row); model_cells_next(&it, &cell) > 0;) {
            if (get_visibility(v, &cell) != wanted || get_expiry(&cell) <= expires_s)
                continue;
            expires_s = get_expiry(&cell);
            if (wanted == MASKED)
                found = (struct model_cell){cell.column, cell.flags & MODEL_CELL_EXPIRING, cell.ts,
                                            cell.ttl, .local_s = cell.local_s};
        }
    return found;
}

int nodei_visible_put_row(const struct nodei_visible *v, struct base_slice encoded,
                          struct base_buf *out)
{
    struct model_row_builder b;
    struct model_row row;
    struct model_cell cell;
    if (!model_row_decode(encoded, &row))
        return BASE_E_CORRUPT;

    struct model_cell placeholder = find_placeholder(v, &row);
    BASE_TRY(model_row_begin_like(&b, out, &row));
    for (struct model_cells it = model_cells_begin(&row); model_cells_next(&it, &cell) > 0;) {
        if (get_visibility(v, &cell) == VISIBLE) {
            BASE_TRY(model_row_put_cell(&b, &cell));
        } else if (cell.column == placeholder.column) {
            BASE_TRY(model_row_put_cell(&b, &placeholder));
            placeholder.column = 0;
        }
    }
    model_row_end(&b);
    return BASE_OK;
}

/* Replaces *row, unless it is empty, by its visible part in `space`. */
static int restrict_row(const struct nodei_visible *v, struct base_slice *row,
                        struct base_buf *space, struct base_err *err)
{
    base_buf_reset(space);
    const int rc = row->len ? nodei_visible_put_row(v, *row, space) : BASE_OK;
    *row = base_buf_view(space);
    return base_err_explain(err, rc, "read");
}

static int next_partition(struct model_source *source, struct model_partition *out,
                          struct base_err *err)
{
    struct nodei_visible *v = BASE_CONTAINER(source, struct nodei_visible, source);
    BASE_TRY(v->live->ops->partition(v->live, out, err));
    return out->pkey.len ? restrict_row(v, &out->static_row, &v->static_row, err) : BASE_OK;
}

static int next_item(struct model_source *source, struct model_item *out, struct base_err *err)
{
    struct nodei_visible *v = BASE_CONTAINER(source, struct nodei_visible, source);
    do {
        BASE_TRY(v->live->ops->next(v->live, out, err));
        if (out->kind != MODEL_ITEM_ROW)
            break;
        BASE_TRY(restrict_row(v, &out->row, &v->row, err));
    } while (!out->row.len);
    return BASE_OK;
}

static void close_source(struct model_source *source)
{
    struct nodei_visible *v = BASE_CONTAINER(source, struct nodei_visible, source);
    v->live->ops->close(v->live);
    base_buf_fini(&v->static_row);
    base_buf_fini(&v->row);
}

void nodei_visible_init(struct nodei_visible *v, const struct cql_exec *exec,
                        const struct model_table *table)
{
    static const struct model_source_ops ops = {
        .partition = next_partition, .next = next_item, .close = close_source};
    const struct model_table *owner = model_mask_get_owner(exec->prepared->schema, table);

    *v = (struct nodei_visible){.source.ops = &ops,
                                .owner = owner,
                                .is_masked = owner->has_masks && cqli_sees_masks(exec, owner)};
    base_buf_init(&v->static_row, SIZE_MAX / 2);
    base_buf_init(&v->row, SIZE_MAX / 2);
}

struct model_source *nodei_visible_open(struct nodei_visible *v, struct model_source *live)
{
    v->live = live;
    return v->is_masked || v->owner->dropped_count ? &v->source : live;
}
