/* The values that a transaction has read from a cluster (read_values.h), in a hash table of rows.
 *
 * Invariants:
 *  1. A column keeps the value of its first read, and has none that the transaction wrote itself.
 *  2. Beyond SIZE_BYTES_MAX only the IDs of the columns are kept. A write that may depend on such a
 *     column fails, unless its value was noted in time. */
#include "node/conditional/read_values.h"

#include "base/checksum.h"
#include "base/container/hash_table.h"
#include "model/row/condition.h"
#include "model/row/multicell.h"
#include "model/row/read.h"
#include "node/buffer/buffer.h"
#include "node/client.h"
#include "node/conditional/dependencies.h"
#include "node/core/core.h"
#include "node/session/session.h"

#define SIZE_BYTES_MAX ((size_t)32 << 20)

struct noted_value {
    struct noted_value *next;
    uint32_t column;
    struct model_condition_operand operand;
};

struct noted_row {
    struct base_hash_entry in_table;
    struct base_uuid table_id;
    struct base_slice pkey, ckey; /* `ckey` is empty for the static row */
    struct noted_value *values;
    uint32_t next_column_id; /* of the table, when the row was first read */
    bool exists;             /* the committed row was seen */
    bool is_absent;          /* it was looked up in vain, and `values` has nothing */
    bool is_guard;
    struct noted_row *next_guard; /* the static row begins the list of its partition's guards */
    uint32_t live_column;         /* a column in which it had a value, or 0 */
    uint64_t list_number;         /* of the last list of conditions that included it */
};

struct unnoted_column {
    struct unnoted_column *next;
    struct base_uuid table_id;
    uint32_t column;
};

/* A table that a guard has scanned. */
struct scanned_table {
    struct scanned_table *next;
    struct base_uuid table_id;
    bool is_searched_again; /* so that the rows of a write may be ones that the scan has missed */
};

struct nodei_read_values {
    struct base_arena arena;
    size_t size_bytes;
    struct base_hash_table rows; /* of struct noted_row, in `arena` */
    struct unnoted_column *unnoted;
    uint64_t list_number;
    struct scanned_table *scanned;
    size_t guarded_count;                 /* of the partitions that have guards */
    bool has_first_rows, has_whole_range; /* see enum node_search */
};

/* Returns true if the encoded row determines the whole value of the column. */
static bool replaces_column(struct base_slice encoded, uint32_t column)
{
    struct model_row row;
    struct model_cell cell;
    if (!encoded.len || !model_row_decode(encoded, &row))
        return false;
    struct model_cells it = model_cells_begin(&row);
    while (model_cells_next(&it, &cell) > 0)
        if (cell.column == column)
            return true;
    return !model_deletion_is_none(row.deletion);
}

int nodei_find_own_write(struct node_session *session, const struct model_read *cmd,
                         uint32_t column, struct nodei_own_write *out, struct base_err *err)
{
    struct model_source *own;
    struct model_partition partition = {.deletion = MODEL_DELETION_NONE};
    struct model_item item = {.kind = MODEL_ITEM_END};
    *out = (struct nodei_own_write){0};

    BASE_TRY(nodei_txn_open_source(session, cmd, &own, err));
    if (!own)
        return BASE_OK;

    int rc = own->ops->partition(own, &partition, err);
    if (rc == BASE_OK && partition.pkey.len && (rc = own->ops->next(own, &item, err)) == BASE_OK) {
        const struct base_slice row = !cmd->slices.count            ? partition.static_row
                                      : item.kind == MODEL_ITEM_ROW ? item.row
                                                                    : (struct base_slice){0};
        const bool is_deleted = !model_deletion_is_none(partition.deletion) ||
                                (item.kind != MODEL_ITEM_END && item.kind != MODEL_ITEM_ROW);
        out->has_row = is_deleted || row.len;
        out->has_column = is_deleted || replaces_column(row, column);
    }

    own->ops->close(own);
    return rc;
}

/* The table. */

static uint64_t hash_row(struct base_uuid table_id, struct base_slice pkey, struct base_slice ckey)
{
    return base_checksum_seeded(ckey.data, ckey.len, nodei_hash_partition(table_id, pkey));
}

static struct noted_row *find_row(const struct nodei_read_values *all, struct base_uuid table_id,
                                  struct base_slice pkey, struct base_slice ckey)
{
    if (!all || !all->rows.count)
        return NULL;
    const uint64_t hash = hash_row(table_id, pkey, ckey);
    BASE_HASH_FOREACH_MATCH (struct noted_row, row, &all->rows, hash, in_table)
        if (base_uuid_equal(row->table_id, table_id) && base_slice_equal(row->pkey, pkey) &&
            base_slice_equal(row->ckey, ckey))
            return row;
    return NULL;
}

static bool has_value(const struct noted_row *row, uint32_t column)
{
    const struct noted_value *value = row ? row->values : NULL;
    while (value && value->column != column)
        value = value->next;
    return value != NULL;
}

/* Returns true if the column, or any if that is 0, was read from the table but not noted. */
static bool is_unnoted(const struct nodei_read_values *all, struct base_uuid table_id,
                       uint32_t column)
{
    const struct unnoted_column *at = all->unnoted;
    while (at && !(base_uuid_equal(at->table_id, table_id) && (!column || at->column == column)))
        at = at->next;
    return at != NULL;
}

/* Returns a new row without values, or NULL if memory runs out. */
static struct noted_row *add_row(struct nodei_read_values *all, struct base_uuid table_id,
                                 struct base_slice pkey, struct base_slice ckey)
{
    struct noted_row *row = base_arena_zalloc(&all->arena, sizeof *row);
    if (!row || base_arena_copy(&all->arena, pkey, &row->pkey) != BASE_OK ||
        base_arena_copy(&all->arena, ckey, &row->ckey) != BASE_OK)
        return NULL;
    row->table_id = table_id;
    base_hash_insert(&all->rows, &row->in_table, hash_row(table_id, pkey, ckey));
    all->size_bytes += sizeof *row + pkey.len + ckey.len;
    return row;
}

/* Noting. */

static int note_overflow(struct nodei_read_values *all, struct base_uuid table_id, uint32_t column,
                         struct base_err *err)
{
    if (is_unnoted(all, table_id, column))
        return BASE_OK;
    struct unnoted_column *added = base_arena_alloc(&all->arena, sizeof *added);
    if (!added)
        return base_err_no_memory(err, "read");
    *added = (struct unnoted_column){all->unnoted, table_id, column};
    all->unnoted = added;
    return BASE_OK;
}

/* Returns the first column that has a value in an encoded live row, or 0. */
static uint32_t find_live_column(struct base_slice encoded)
{
    struct model_cells it;
    struct model_cell cell;
    if (!model_cells_open(encoded, &it))
        return 0;
    return model_cells_next(&it, &cell) > 0 ? cell.column : 0;
}

static int add_value(struct nodei_read_values *all, struct noted_row *row,
                     const struct model_column *column, const struct model_live_row *live,
                     struct base_err *err)
{
    struct noted_value *value = base_arena_zalloc(&all->arena, sizeof *value);
    struct base_buf scratch;
    if (!value)
        return base_err_no_memory(err, "read");

    struct model_condition_operand *operand = &value->operand;
    base_buf_init(&scratch, SIZE_MAX / 2);
    int rc = BASE_OK;
    if (live->values)
        *operand = (struct model_condition_operand){.value = live->values[column->id],
                                                    .is_null = !live->values[column->id].data};
    else
        rc = model_row_get_column(row->ckey.len ? live->row : live->static_row, column->id,
                                  column->type, &scratch, &operand->value, &operand->is_null, err);
    if (rc == BASE_OK && base_arena_copy(&all->arena, operand->value, &operand->value) != BASE_OK)
        rc = base_err_no_memory(err, "read");
    base_buf_fini(&scratch);
    BASE_TRY(rc);

    value->column = column->id;
    value->next = row->values;
    row->values = value;
    all->size_bytes += sizeof *value + operand->value.len;
    return BASE_OK;
}

/* Notes that the committed row was seen as `live`. */
static void note_existence(struct noted_row *row, const struct model_live_row *live)
{
    row->exists = !row->is_absent;
    row->live_column = row->live_column ? row->live_column : find_live_column(live->row);
}

/* Sets *own to what the transaction has written to a row, or to the static row if `ckey` is
 * empty. */
static int find_own_write_to(struct node_session *session, const struct model_table *table,
                             struct base_slice pkey, struct base_slice ckey, uint32_t column,
                             struct nodei_own_write *own, struct base_err *err)
{
    const struct model_range range = {ckey, ckey};
    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = table->id;
    cmd.pkey = pkey;
    cmd.slices = (struct model_slices){&range, ckey.len > 0};
    return nodei_find_own_write(session, &cmd, column, own, err);
}

/* Returns the noted row, which may be new, or NULL if memory runs out. */
static struct noted_row *get_row(struct nodei_read_values *all, const struct model_table *table,
                                 struct base_slice pkey, struct base_slice ckey)
{
    struct noted_row *row = find_row(all, table->id, pkey, ckey);
    if (!row && (row = add_row(all, table->id, pkey, ckey)))
        row->next_column_id = table->next_column_id;
    return row;
}

/* Notes one column of `live`, or only the existence of the row if `column` is NULL. */
static int note_column(struct node_session *session, const struct nodei_txn *txn,
                       const struct model_table *table, const struct model_live_row *live,
                       const struct model_column *column, struct base_err *err)
{
    struct nodei_read_values *all = session->conditional.values;
    const bool is_static = column && column->kind == MODEL_COLUMN_STATIC;
    const struct base_slice ckey = is_static ? (struct base_slice){0} : live->ckey;
    const uint32_t id = column ? column->id : 0;
    if (!is_static && !ckey.len)
        return BASE_OK; /* the partition has only static values */

    if (all->size_bytes > SIZE_BYTES_MAX)
        return note_overflow(all, table->id, id, err);
    struct noted_row *row = find_row(all, table->id, live->pkey, ckey);
    if (has_value(row, id))
        return BASE_OK;

    struct nodei_own_write own = {0};
    if (txn)
        BASE_TRY(find_own_write_to(session, table, live->pkey, ckey, id, &own, err));
    if (own.has_column)
        return BASE_OK;

    if (!(row = get_row(all, table, live->pkey, ckey)))
        return base_err_no_memory(err, "read");
    if (!is_static && !own.has_row && live->row.len)
        note_existence(row, live);
    return column && !row->is_absent ? add_value(all, row, column, live, err) : BASE_OK;
}

static int begin_noting(struct node_session *session, struct base_err *err)
{
    struct nodei_read_values *all = session->conditional.values;
    if (all)
        return BASE_OK;
    if (!(all = session->conditional.values = calloc(1, sizeof *all)))
        return base_err_no_memory(err, "read");

    base_arena_init(&all->arena);
    all->rows.arena = &all->arena;
    return BASE_OK;
}

int nodei_note_values(struct node_session *session, const struct nodei_txn *txn,
                      const struct model_table *table, const struct model_live_row *row,
                      const struct model_column *column, struct base_err *err)
{
    if (column && column->kind != MODEL_COLUMN_REGULAR && column->kind != MODEL_COLUMN_STATIC)
        return BASE_OK;
    BASE_TRY(begin_noting(session, err));
    BASE_TRY(note_column(session, txn, table, row, column, err));
    for (size_t i = table->partition_key_count + table->clustering_count;
         !column && i < table->column_count; i++)
        BASE_TRY(note_column(session, txn, table, row, &table->columns[i], err));
    return BASE_OK;
}

int node_txn_note_values(struct node_session *session, const struct model_table *table,
                         const struct model_live_row *row, const struct model_column *column,
                         struct base_err *err)
{
    return nodei_note_values(session, &session->txn, table, row, column, err);
}

static int add_guard(struct nodei_read_values *all, const struct model_table *table,
                     struct noted_row *row, struct base_err *err)
{
    struct noted_row *head = get_row(all, table, row->pkey, (struct base_slice){0});
    if (!head)
        return base_err_no_memory(err, "read");
    if (row->is_guard)
        return BASE_OK;

    all->guarded_count += !head->next_guard;
    row->is_guard = true;
    row->next_guard = head->next_guard;
    head->next_guard = row;
    return BASE_OK;
}

int node_txn_guard_by_row(struct node_session *session, const struct model_table *table,
                          struct base_slice pkey, struct base_slice ckey, struct base_err *err)
{
    struct noted_row *row = find_row(session->conditional.values, table->id, pkey, ckey);
    return row && row->values ? add_guard(session->conditional.values, table, row, err) : BASE_OK;
}

int node_txn_note_lookup(struct node_session *session, const struct model_table *table,
                         const struct model_live_row *live, bool is_guard, struct base_err *err)
{
    struct nodei_own_write own;
    BASE_TRY(begin_noting(session, err));
    struct nodei_read_values *all = session->conditional.values;
    if (all->size_bytes > SIZE_BYTES_MAX) {
        all->has_whole_range |= is_guard;
        return BASE_OK;
    }

    BASE_TRY(find_own_write_to(session, table, live->pkey, live->ckey, 0, &own, err));
    if (own.has_row)
        return BASE_OK;

    struct noted_row *row = get_row(all, table, live->pkey, live->ckey);
    if (!row)
        return base_err_no_memory(err, "read");
    if (live->row.len)
        note_existence(row, live);
    else
        row->is_absent = !row->exists && !row->values;
    return is_guard ? add_guard(all, table, row, err) : BASE_OK;
}

static struct scanned_table *find_scanned(const struct nodei_read_values *all,
                                          struct base_uuid table_id)
{
    struct scanned_table *at = all->scanned;
    while (at && !base_uuid_equal(at->table_id, table_id))
        at = at->next;
    return at;
}

int node_txn_note_search(struct node_session *session, struct base_uuid table_id,
                         enum node_search kind, struct base_err *err)
{
    BASE_TRY(begin_noting(session, err));
    struct nodei_read_values *all = session->conditional.values;
    struct scanned_table *scanned = find_scanned(all, table_id);
    all->has_first_rows |= kind == NODE_SEARCH_FIRST_ROWS;
    all->has_whole_range |= kind == NODE_SEARCH_WHOLE_RANGE;
    if (scanned)
        scanned->is_searched_again = true;
    if (scanned || kind != NODE_SEARCH_SCAN)
        return BASE_OK;

    if (!(scanned = base_arena_alloc(&all->arena, sizeof *scanned)))
        return base_err_no_memory(err, "read");
    *scanned = (struct scanned_table){all->scanned, table_id, .is_searched_again = false};
    all->scanned = scanned;
    return BASE_OK;
}

bool nodei_has_noted_values(const struct node_session *session, struct base_uuid table_id)
{
    const struct nodei_read_values *all = session->conditional.values;
    if (all)
        BASE_HASH_FOREACH (struct noted_row, row, &all->rows, in_table)
            if (base_uuid_equal(row->table_id, table_id))
                return true;
    return false;
}

void nodei_forget_values(struct node_session *session)
{
    if (session->conditional.values)
        base_arena_fini(&session->conditional.values->arena);
    free(session->conditional.values);
    session->conditional.values = NULL;
}

/* Preconditions. */

/* The parts of a mutation of SQL: its static row, and at most one other row. */
enum { STATIC_PART, ROW_PART, PART_COUNT };
struct part {
    struct base_slice written; /* the encoded row, or empty */
    struct noted_row *noted;   /* NULL if nothing is noted, or if `written` is empty */
};

static void split_mutation(const struct nodei_read_values *all, const struct model_mutation *m,
                           struct part parts[PART_COUNT])
{
    struct base_reader rows = m->rows;
    struct base_slice ckeys[PART_COUNT] = {0};
    parts[STATIC_PART].written = m->static_row;
    if (!m->row_count ||
        !model_mutation_next_row(&rows, &ckeys[ROW_PART], &parts[ROW_PART].written))
        parts[ROW_PART].written = (struct base_slice){0};
    for (size_t i = 0; i < PART_COUNT; i++)
        parts[i].noted =
            parts[i].written.len ? find_row(all, m->table_id, m->pkey, ckeys[i]) : NULL;
}

static int report_overflow(struct base_err *err)
{
    return base_err_set(err, BASE_E_INVALID,
                        "the transaction has read more than %zu MiB from the cluster, and cannot "
                        "verify that this row is unchanged; read the other rows before BEGIN, or "
                        "accept lost updates with SELECT ringlet_last_write_wins(1)",
                        SIZE_BYTES_MAX >> 20);
}

/* Sets *is_computed if the part assigns a noted column. */
static int test_assignments(const struct nodei_read_values *all, struct base_uuid table_id,
                            const struct part *part, bool *is_computed, struct base_err *err)
{
    struct model_row row;
    struct model_cell cell;
    if (!part->written.len || !model_row_decode(part->written, &row))
        return BASE_OK;

    /* INSERT OR REPLACE also assigns the columns for which it has no cell. */
    *is_computed |= row.flags & MODEL_ROW_LIVENESS && row.flags & MODEL_ROW_DELETION &&
                    part->noted && part->noted->values;
    for (struct model_cells it = model_cells_begin(&row); model_cells_next(&it, &cell) > 0;) {
        if (has_value(part->noted, cell.column))
            *is_computed = true;
        else if (is_unnoted(all, table_id, cell.column))
            return report_overflow(err);
    }
    return BASE_OK;
}

int nodei_test_dependence(struct node_session *session, const struct model_mutation *m,
                          unsigned flags, struct nodei_dependence *out, struct base_err *err)
{
    const struct nodei_read_values *all = session->conditional.values;
    struct part parts[PART_COUNT];
    *out = (struct nodei_dependence){0};
    if (!all)
        return BASE_OK;

    split_mutation(all, m, parts);
    const struct noted_row *row = parts[ROW_PART].noted;
    const struct noted_row *head = find_row(all, m->table_id, m->pkey, (struct base_slice){0});
    const struct scanned_table *scanned = find_scanned(all, m->table_id);
    const bool has_guards = head && head->next_guard;
    *out = (struct nodei_dependence){
        .has_values =
            has_guards || (head && head->values) || (row && (row->values || row->is_absent)),
        .is_computed = flags & NODE_WRITE_WHOLE_ROW && row && (row->values || row->exists),
        .is_unprotected = all->has_whole_range ||
                          (all->has_first_rows && !(row && row->is_guard && row->exists)) ||
                          all->guarded_count > has_guards ||
                          (flags & NODE_WRITE_FOUND_ROW && scanned && scanned->is_searched_again)};

    for (const struct unnoted_column *at = all->unnoted; at; at = at->next)
        if (flags & NODE_WRITE_FOUND_ROW && base_uuid_equal(at->table_id, m->table_id) &&
            !has_value(row, at->column) && !has_value(head, at->column))
            return report_overflow(err);
    for (size_t i = 0; i < PART_COUNT; i++)
        BASE_TRY(test_assignments(all, m->table_id, &parts[i], &out->is_computed, err));
    return BASE_OK;
}

void nodei_begin_conditions(struct node_session *session)
{
    if (session->conditional.values)
        session->conditional.values->list_number++;
}

static int put_condition(const struct noted_row *row, uint32_t column, enum model_condition_op op,
                         struct model_condition_operand operand, struct base_buf *out)
{
    return model_condition_put_column(out, row->ckey, column, op, MODEL_CONDITION_WHOLE,
                                      (struct base_slice){0}, 0, &operand, 1);
}

static int put_row_conditions(const struct noted_row *row, struct base_buf *out, size_t *count)
{
    bool needs_existence = row->exists;
    int rc = BASE_OK;
    if (row->is_absent) {
        ++*count;
        return model_condition_put_row(out, MODEL_CONDITION_NOT_EXISTS, row->ckey);
    }

    for (const struct noted_value *at = row->values; rc == BASE_OK && at; at = at->next, ++*count) {
        rc = put_condition(row, at->column, MODEL_CONDITION_EQ, at->operand, out);
        needs_existence &= at->operand.is_null;
    }
    if (rc != BASE_OK || !needs_existence)
        return rc;
    ++*count;
    /* CQL cannot combine IF EXISTS with conditions on columns. */
    if (row->live_column)
        return put_condition(row, row->live_column, MODEL_CONDITION_NE,
                             (struct model_condition_operand){.is_null = true}, out);
    return model_condition_put_row(out, MODEL_CONDITION_EXISTS, row->ckey);
}

static int put_new_conditions(const struct nodei_read_values *all, const struct model_table *table,
                              struct noted_row *row, struct base_buf *out, size_t *count)
{
    if (row->list_number == all->list_number)
        return BASE_OK;
    if (row->next_column_id != table->next_column_id)
        return BASE_E_CONDITION;

    row->list_number = all->list_number;
    return put_row_conditions(row, out, count);
}

int nodei_put_noted_conditions(struct node_session *session, const struct model_table *table,
                               const struct model_mutation *m, struct base_slice ckey,
                               bool is_found, struct base_buf *out, size_t *count)
{
    const struct nodei_read_values *all = session->conditional.values;
    struct noted_row *row = ckey.len ? find_row(all, m->table_id, m->pkey, ckey) : NULL;
    if (row)
        BASE_TRY(put_new_conditions(all, table, row, out, count));
    if (!is_found || (row && (row->exists || row->is_absent)))
        return BASE_OK;

    ++*count;
    return model_condition_put_row(out, MODEL_CONDITION_EXISTS, ckey);
}

int nodei_put_absence(struct node_session *session, const struct model_mutation *m,
                      struct base_slice ckey, struct base_buf *out)
{
    const struct noted_row *row = find_row(session->conditional.values, m->table_id, m->pkey, ckey);
    return row && row->exists ? BASE_E_CONDITION
                              : model_condition_put_row(out, MODEL_CONDITION_NOT_EXISTS, ckey);
}

int nodei_put_guards(struct node_session *session, const struct model_table *table,
                     const struct model_mutation *m, struct base_buf *out, size_t *count)
{
    const struct nodei_read_values *all = session->conditional.values;
    for (struct noted_row *row = find_row(all, m->table_id, m->pkey, (struct base_slice){0}); row;
         row = row->next_guard)
        BASE_TRY(put_new_conditions(all, table, row, out, count));
    return BASE_OK;
}

void nodei_forget_written_values(struct node_session *session, struct base_slice mutations)
{
    struct base_reader in = base_reader(mutations);
    struct model_mutation m;
    struct part parts[PART_COUNT];
    while (base_reader_left(&in) && model_mutation_decode(&in, &m)) {
        split_mutation(session->conditional.values, &m, parts);
        for (size_t i = 0; i < PART_COUNT; i++)
            if (parts[i].noted) {
                parts[i].noted->values = NULL;
                parts[i].noted->exists = parts[i].noted->is_absent = false;
                parts[i].noted->live_column = 0;
            }
    }
}
