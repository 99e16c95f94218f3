/* INSERT, UPDATE and DELETE (xUpdate). Each call writes one row as one mutation, or as two if the
 * row's key changes. The three statements share this file, because an UPDATE of the key is a DELETE
 * and an INSERT, and uses the steps of both.
 *
 * ringlet_key is the hidden column that holds a row's encoded partition key and clustering key. A
 * row "moves" when an UPDATE changes its primary key.
 *
 * 1. Everything is converted and built before anything is written, so a row that fails has no
 *    effect. This is necessary because SQLite opens no savepoint around single-row statements.
 * 2. INSERT writes the row marker, the columns that it names, and the defaults of a new row. UPDATE
 *    writes only the cells that SET names, with the expiry time of the row that the scan found. An
 *    UPDATE that sets ttl reads the row again and writes all of it. So does an UPDATE of the key,
 *    which also deletes the old row (docs/design/sql.md).
 * 3. UPDATE ... FROM is recognized by the new key argument, which a plain UPDATE leaves unchanged.
 *    It needs the help of vtab/sqlite/update_from.h, and a savepoint of our own, because SQLite
 *    opens none for it. If SQLite knows a user column as the primary key, a plain UPDATE of that
 *    column looks the same, and the same treatment does it no harm.
 * 4. Each row takes its own timestamp, in order, so that the last of two writes to one key wins.
 *    Consecutive deletions in one partition may share a timestamp and a mutation instead
 *    (node/buffer/deletion_runs.h). */
#include "vtab/write/write.h"

#include <limits.h>

#include "base/consistency.h"
#include "model/row/cell_times.h"
#include "model/row/mutation.h"
#include "model/type/key.h"
#include "node/buffer/deletion_runs.h"
#include "node/conditional/dependencies.h"
#include "vtab/connection/txn.h"
#include "vtab/sqlite/names.h"

#define STATEMENT_SAVEPOINT (INT_MAX - 1) /* above all of SQLite's levels */

/* Consistency levels. */

static bool is_serial(int consistency)
{
    return consistency == BASE_CL_SERIAL || consistency == BASE_CL_LOCAL_SERIAL;
}

/* Returns true for INSERT OR ABORT, OR IGNORE, OR FAIL and OR ROLLBACK, and for a plain INSERT if
 * the primary key has ON CONFLICT ABORT. The session extension too needs the error, to report a
 * conflict. */
static bool is_conditional_insert(const struct vtabi_write *w)
{
    return w->insert && w->conflict != SQLITE_REPLACE &&
           (w->conflict != SQLITE_ABORT || w->table->rejects_duplicates || w->is_from_changeset ||
            w->insert_flags & VTABI_INSERT_OR_ABORT);
}

/* Sets the write's consistency level from the value of the hidden column. */
static int set_explicit_consistency(struct vtabi_write *w, sqlite3_value *value)
{
    const char *text = (const char *)sqlite3_value_text(value);
    int code = text ? base_consistency_parse(base_slice_str(text)) : -1;
    if (code < 0 || (is_serial(code) && !is_conditional_insert(w)))
        return base_err_set(w->err, BASE_E_INVALID,
                            "%s.consistency: '%s' is not a valid consistency level for writes",
                            w->table->name, text ? text : "");
    w->consistency = code;
    return BASE_OK;
}

/* Chooses the write's consistency level. In order of precedence, it is the hidden column's value,
 * the level of the scan that found the row (except for INSERT), or the connection's default. */
static int set_consistency(struct vtabi_write *w)
{
    int scan = w->insert ? -1 : w->table->scan_consistency;
    w->consistency = scan >= 0 ? scan : w->table->host->consistency;
    w->local_serial = w->table->host->serial_consistency == BASE_CL_LOCAL_SERIAL;
    sqlite3_value *value = vtabi_get_hidden_value(w, VTABI_CONSISTENCY);
    if (value && sqlite3_value_type(value) != SQLITE_NULL)
        BASE_TRY(set_explicit_consistency(w, value));

    /* A serial level chooses the Paxos quorum, and the row is committed to the same quorum. */
    if (is_serial(w->consistency) && is_conditional_insert(w)) {
        w->local_serial = w->consistency == BASE_CL_LOCAL_SERIAL;
        w->consistency = w->local_serial ? BASE_CL_LOCAL_QUORUM : BASE_CL_QUORUM;
    }
    return BASE_OK;
}

/* Mutations. */

/* Appends a mutation for the row and static row that have been built. */
static int put_mutation(struct vtabi_write *w, struct base_slice pkey, struct base_slice ckey)
{
    struct vtabi_writer *b = w->writer;
    if (b->static_row.len == 0)
        return model_mutation_put_row(&b->mutation, w->schema->id, pkey, ckey,
                                      base_buf_view(&b->row));
    struct model_mutation_row_part part = {ckey, base_buf_view(&b->row)};
    return model_mutation_put(&b->mutation, w->schema->id, pkey, MODEL_DELETION_NONE,
                              base_buf_view(&b->static_row), NULL, 0, &part, b->row.len ? 1 : 0);
}

/* Submits the `count` mutations that have been built. The first write of an autocommit statement
 * shares its buffer with the session to avoid a copy. Other writes are copied into the transaction,
 * so the buffer is reused. */
static int submit_mutations(struct vtabi_write *w, size_t count)
{
    struct node_session *session = w->table->site->session;
    const bool is_first = !w->table->wrote && sqlite3_get_autocommit(w->table->host->db);
    w->table->wrote = true;
    struct model_write spec = {.mutations = base_buf_view(&w->writer->mutation),
                               .mutation_count = count,
                               .consistency = w->consistency,
                               .local_serial = w->local_serial,
                               .logged = count > 1};
    if (is_first)
        spec.bytes = base_buf_share(&w->writer->mutation);

    unsigned flags = w->dependencies | (w->has_writetime ? NODE_WRITE_GIVEN_TIMESTAMP : 0);
    /* A conditional write would not keep the timestamp that the statement has chosen. */
    if (w->has_writetime || vtabi_table_is_blind(w->table))
        flags |= NODE_WRITE_BLIND;
    if (!w->insert && !model_table_has_counters(w->schema))
        flags |= NODE_WRITE_FOUND_ROW;

    int rc = node_write_rows(session, w->schema, &spec, flags, w->err);
    base_shared_release(spec.bytes);
    return rc;
}

/* INSERT. */

/* Returns a constraint error if the row exists. */
static int check_absent(struct vtabi_write *w, struct base_slice pkey, struct base_slice ckey)
{
    struct model_live_row live;
    bool found = false;
    int rc = vtabi_probe(w, pkey, ckey, 0, &live, &found);
    vtabi_close_probe(w);
    if (rc == BASE_OK && found)
        return vtabi_refuse_duplicate_key(w);
    return rc;
}

/* Writes the mutation of a conditional INSERT. */
static int submit_if_absent(struct vtabi_write *w)
{
    struct vtabi_table *table = w->table;
    const struct model_write spec = {.mutations = base_buf_view(&w->writer->mutation),
                                     .mutation_count = 1,
                                     .consistency = w->consistency,
                                     .local_serial = w->local_serial};
    unsigned flags;
    BASE_TRY(vtabi_txn_prepare_conditional_insert(table, w->conflict, &flags, w->err));
    table->wrote = true;
    int rc = node_insert_if_absent(table->site->session, w->schema, &spec, flags, w->err);
    if (rc != BASE_E_CONDITION)
        return rc;
    if (w->insert_flags & VTABI_INSERT_OR_ABORT && w->insert_flags & VTABI_INSERT_PLAIN &&
        !table->rejects_duplicates)
        return base_err_set(
            w->err, BASE_E_INVALID,
            "%s: the row exists, and SQLite does not report which INSERT of a trigger is running, "
            "of which only some have OR ABORT; write OR FAIL or OR ROLLBACK instead",
            table->name);
    return vtabi_refuse_duplicate_key(w);
}

/* Returns true if the INSERT writes only the static row: the table has static columns, and all
 * clustering and regular columns are NULL. */
static bool is_static_insert(struct vtabi_write *w)
{
    if (!w->binding->has_static)
        return false;
    for (size_t i = 0; i < w->schema->clustering_count; i++)
        if (!vtabi_is_new_value_null(w, w->binding->clustering[i]))
            return false;
    for (int i = 0; i < w->binding->cell_count; i++)
        if (vtabi_write_get_column(w, w->binding->cells[i])->kind == MODEL_COLUMN_REGULAR &&
            !vtabi_is_new_value_null(w, w->binding->cells[i]))
            return false;
    return true;
}

/* Returns true if an INSERT of the static row has only NULLs, one of which it gives to a clustering
 * column. That is a forgotten value rather than a wish to erase the static ones. */
static bool is_all_null(struct vtabi_write *w)
{
    for (int i = 0; i < w->binding->cell_count; i++)
        if (!vtabi_is_new_value_null(w, w->binding->cells[i]))
            return false;
    return w->naming[w->binding->clustering[0] - w->table->first_user_column] != VTABI_OMITTED;
}

/* Returns INVALID if INSERT OR REPLACE would erase the value of a column that was added after the
 * connection declared the table. Even `REPLACE ... SELECT *` cannot supply such a value. */
static int check_replaceable(struct vtabi_write *w)
{
    struct model_live_row live;
    struct model_row head;
    struct model_cell cell;
    bool found;

    int rc = vtabi_probe(w, base_buf_view(&w->writer->pkey), base_buf_view(&w->writer->ckey), 0,
                         &live, &found);
    if (found && model_row_decode(live.row, &head))
        for (struct model_cells it = model_cells_begin(&head);
             rc == BASE_OK && model_cells_next(&it, &cell) > 0;) {
            const struct model_column *c = model_table_column_by_id(w->schema, cell.column);
            if (c && w->binding->declared_by_id[c->id] < 0 && !model_sql_is_hidden_column(c) &&
                !(cell.flags & (MODEL_CELL_DEAD | MODEL_CELL_COMPLEX_DELETION)))
                rc = base_err_set(w->err, BASE_E_INVALID,
                                  "%s: INSERT OR REPLACE would erase the column %.*s, which was "
                                  "added after this connection opened the table; open the database "
                                  "again",
                                  w->table->name, BASE_SLICE_ARG(c->name));
        }

    vtabi_close_probe(w);
    return rc;
}

/* Returns the extent of a row that an INSERT writes, or an UPDATE under a new key. */
static enum vtabi_extent get_new_row_extent(const struct vtabi_write *w)
{
    return w->conflict == SQLITE_REPLACE ? VTABI_REPLACING_ROW : VTABI_WHOLE_ROW;
}

/* Gives the cells of the new `row` their own times, if writetime is the ringlet_row_image of
 * another table. `ckey` is empty for the static row. */
static int apply_cell_times(struct vtabi_write *w, struct base_slice ckey, struct base_buf *row)
{
    struct model_sql_value times;
    vtabi_value_get(vtabi_get_hidden_value(w, VTABI_WRITETIME), &times);
    if (times.kind != MODEL_SQL_BLOB || !(row->len || w->binding->has_static))
        return BASE_OK;
    if (!model_cell_times_check(times.bytes) || w->conflict != SQLITE_REPLACE ||
        vtabi_get_hidden_value(w, VTABI_TTL) ||
        !vtabi_site_can(w->table->site, VTABI_SET_CELL_TIMES))
        return base_err_set(
            w->err, BASE_E_INVALID,
            "%s.writetime: must be microseconds since 1970 or, in a REPLACE without "
            "ttl and not over plain CQL, the ringlet_row_image of a table that "
            "the transaction does not write",
            w->table->name);

    struct base_buf *result = &w->writer->value;
    struct model_live_row live;
    struct base_slice stored = {0};
    bool found;
    int rc = vtabi_probe(w, base_buf_view(&w->writer->pkey), ckey, 0, &live, &found);
    if (found)
        stored = ckey.len ? live.row : live.static_row;

    base_buf_reset(result);
    if (rc == BASE_OK)
        rc = model_cell_times_apply(w->schema, times.bytes, base_buf_view(row), stored,
                                    vtabi_write_get_now_s(w), result);
    vtabi_close_probe(w);
    BASE_TRY(rc);

    base_buf_reset(row);
    return base_buf_put_slice(row, base_buf_view(result));
}

static int insert(struct vtabi_write *w)
{
    struct vtabi_writer *b = w->writer;
    bool wrote = true, wrote_static;
    bool is_static = is_static_insert(w);

    const int hex_key = w->table->hex_key_column;
    if (sqlite3_value_type(w->argv[w->table->row_key_column]) != SQLITE_NULL ||
        (hex_key >= 0 && sqlite3_value_type(w->argv[hex_key]) != SQLITE_NULL))
        return base_err_set(
            w->err, BASE_E_INVALID,
            "%s: cannot insert into ringlet_key: it is derived from the primary key",
            w->table->name);

    BASE_TRY(vtabi_check_assignable(w));
    BASE_TRY(vtabi_check_counter_insert(w));
    BASE_TRY(vtabi_check_not_null(w));

    BASE_TRY(set_consistency(w));
    BASE_TRY(vtabi_set_write_times(w));

    base_buf_reset(&b->row);
    base_buf_reset(&b->originals);
    BASE_TRY(vtabi_build_key(w, is_static));

    w->needs_absence = is_conditional_insert(w);
    BASE_TRY(vtabi_choose_static_defaults(w));
    BASE_TRY(vtabi_build_static_row(w, &wrote_static));
    if (!is_static)
        BASE_TRY(vtabi_build_row(w, get_new_row_extent(w), &wrote));

    BASE_TRY(vtabi_check_constraints(w));
    if (w->binding->has_undeclared && get_new_row_extent(w) == VTABI_REPLACING_ROW && !is_static)
        BASE_TRY(check_replaceable(w));
    if (is_static && (!wrote_static || is_all_null(w)))
        return vtabi_refuse_missing_key(
            w, base_err_set(w->err, BASE_E_INVALID,
                            "%s: INSERT requires the clustering columns or a static column",
                            w->table->name));

    if (w->has_writetime) {
        BASE_TRY(apply_cell_times(w, (struct base_slice){0}, &b->static_row));
        if (b->row.len)
            BASE_TRY(apply_cell_times(w, base_buf_view(&b->ckey), &b->row));
    }

    if (w->needs_absence && w->has_writetime)
        return base_err_set(w->err, BASE_E_INVALID,
                            "%s: a conditional INSERT chooses its own write time: remove writetime "
                            "or %s",
                            w->table->name,
                            w->table->rejects_duplicates ? "use INSERT OR REPLACE"
                                                         : "the OR clause");

    BASE_TRY(vtabi_check_built_row(w, !w->needs_absence && w->conflict != SQLITE_REPLACE));
    BASE_TRY(put_mutation(w, base_buf_view(&b->pkey), base_buf_view(&b->ckey)));
    if (w->needs_absence)
        return submit_if_absent(w);
    return vtabi_has_conditional_defaults(w) ? vtabi_upsert_row(w) : submit_mutations(w, 1);
}

/* Returns true if the table's key is an INTEGER PRIMARY KEY, which the writer holds in `pk`. */
static bool has_integer_key(const struct vtabi_write *w)
{
    const int index = w->table->sql_key_column - w->table->first_user_column;
    return index >= 0 && w->table->declared[index].is_integer &&
           w->schema->columns[0].type->kind == MODEL_TYPE_BIGINT &&
           w->writer->pk.len == sizeof(int64_t);
}

/* Turns an error `rc` that OR IGNORE would suppress into a real error if the INSERT has a RETURNING
 * clause. SQLite evaluates RETURNING even for a row that a virtual table has ignored, which would
 * wrongly report the row as inserted. */
static int refuse_ignored_returning(struct vtabi_write *w, int rc)
{
    if (!w->sqlite_rc || w->conflict != SQLITE_IGNORE ||
        vtabi_write_get_statement(w)->returning.len == 0)
        return rc;
    w->sqlite_rc = SQLITE_ERROR;
    return base_err_wrap(w->err, rc,
                         "INSERT OR IGNORE cannot skip a row, because SQLite would still return it "
                         "(remove RETURNING and check changes())");
}

/* DELETE. */

static int delete_row(struct vtabi_write *w, sqlite3_value *key_argument)
{
    struct base_slice pkey, ckey;
    if (model_table_has_counters(w->schema))
        return base_err_set(w->err, BASE_E_INVALID,
                            "%s: cannot delete counters, because later increments would give wrong "
                            "totals: set them to 0, or use ringlet_cql('DELETE …') for keys that "
                            "will never be used again",
                            w->table->name);

    BASE_TRY(vtabi_split_key(w, key_argument, &pkey, &ckey));
    BASE_TRY(set_consistency(w));
    w->ts = node_table_timestamp(w->table->site->node, w->schema->id);
    if (ckey.len)
        BASE_TRY(vtabi_build_row_deletion(w));
    else
        BASE_TRY(vtabi_build_static_deletion(w));
    BASE_TRY(put_mutation(w, pkey, ckey));
    BASE_TRY(submit_mutations(w, 1));

    /* The buffer is empty if the session has taken it. The next row then begins the run. */
    if (ckey.len && w->schema->clustering_count && !w->schema->options.cdc)
        node_begin_deletion_run(w->table->site->session, base_buf_view(&w->writer->mutation));
    return BASE_OK;
}

/* Deletes a row by adding it to the transaction's run of deletions, whose first row has passed the
 * checks of xUpdate. Returns false, having deleted nothing, if that is not possible. */
static bool extend_deletion_run(struct vtabi_table *table, sqlite3_value *key_argument)
{
    struct base_buf *key = &table->writer->old_key;
    if (!table->wrote || !table->site->session || table->hex_key_column < 0 ||
        table->dropped_column_read)
        return false;

    base_buf_reset(key);
    return vtabi_value_decode_hex(key_argument, key) == BASE_OK &&
           node_extend_deletion_run(table->site->session, table->binding->table,
                                    base_buf_view(key));
}

/* UPDATE. */

/* Returns true if the statement assigns a primary key column. */
static bool assigns_key_column(const struct vtabi_write *w)
{
    for (size_t i = 0; i < w->schema->partition_key_count; i++)
        if (vtabi_is_assigned(w, w->binding->partition[i]))
            return true;
    for (size_t i = 0; i < w->schema->clustering_count; i++)
        if (vtabi_is_assigned(w, w->binding->clustering[i]))
            return true;
    return false;
}

/* Returns true if the clustering key does not preserve the values as written: 1.50 and 1.5 have the
 * same key. Every write must then repeat the original values, or the row would lose them. */
static bool has_lossy_clustering(const struct model_table *schema)
{
    for (size_t i = 0; i < schema->clustering_count; i++)
        if (model_key_contains_decimal(schema->columns[schema->partition_key_count + i].type))
            return true;
    return false;
}

/* Returns INVALID if the row cannot move to the new key in the writer without losing something. */
static int check_movable(const struct vtabi_write *w, struct base_slice old_pkey)
{
    const char *reason = NULL;
    if (model_table_has_counters(w->schema))
        reason = "cannot change the key of a row with counters";
    else if (w->has_writetime)
        reason = "an UPDATE of the primary key cannot set writetime";
    else if (w->old->live.static_row.len &&
             !base_slice_equal(base_buf_view(&w->writer->pkey), old_pkey))
        reason = "cannot move the row to another partition, because its static values belong to "
                 "the partition";
    if (!reason)
        return BASE_OK;
    return base_err_set(w->err, BASE_E_INVALID, "%s: %s; INSERT the new row and DELETE the old one",
                        w->table->name, reason);
}

/* Records the new key in the writer as one to which UPDATE OR REPLACE has moved a row. */
static int remember_replaced(struct vtabi_write *w)
{
    struct base_buf *key = &w->writer->value;
    bool is_new;
    base_buf_reset(key);
    BASE_TRY(base_buf_put_slice(key, base_buf_view(&w->writer->pkey)));
    BASE_TRY(base_buf_put_slice(key, base_buf_view(&w->writer->ckey)));
    return vtabi_key_set_add(&w->table->replaced_keys, base_buf_view(key), &is_new);
}

/* Returns INVALID if this UPDATE OR REPLACE has already moved another row to `key`, replacing the
 * row that it is now about to update. SQLite computed the new values from the replaced row, so
 * applying them would mix the two rows. */
static int check_not_replaced(struct vtabi_write *w, struct base_slice key)
{
    bool is_new = true;
    if (w->table->replaced_keys.count)
        BASE_TRY(vtabi_key_set_add(&w->table->replaced_keys, key, &is_new));
    if (is_new)
        return BASE_OK;
    return base_err_set(w->err, BASE_E_INVALID,
                        "%s: UPDATE OR REPLACE moves a row onto one that it has yet to "
                        "update: change the keys one at a time",
                        w->table->name);
}

/* Makes the write depend on every column of w->old. A standalone store does so for any row. */
static int depend_on_old_row(struct vtabi_write *w)
{
    struct vtabi_site *site = w->table->site;
    BASE_ASSERT(w->old); /* README.md, invariant 2 */
    w->dependencies |= NODE_WRITE_WHOLE_ROW;
    if (node_txn_get_protection(site->session, w->schema) != NODE_PROTECT_VALUES)
        return BASE_OK;
    return node_txn_note_values(site->session, w->schema, &w->old->live, NULL, w->err);
}

/* Executes an UPDATE that changes the primary key, by writing a complete new row and deleting the
 * old one. */
static int move_row(struct vtabi_write *w, struct base_slice old_pkey, struct base_slice old_ckey)
{
    struct vtabi_writer *b = w->writer;
    bool wrote;

    /* The commit must fail if another client has inserted the new key in the meantime. */
    if (w->conflict != SQLITE_REPLACE &&
        (w->table->rejects_duplicates || !vtabi_table_is_blind(w->table)))
        w->dependencies = NODE_WRITE_NEW_ROW;
    BASE_TRY(check_movable(w, old_pkey));
    BASE_TRY(depend_on_old_row(w));

    BASE_TRY(vtabi_build_static_row(w, &wrote));
    BASE_TRY(vtabi_build_row(w, get_new_row_extent(w), &wrote));
    BASE_TRY(vtabi_check_constraints(w));
    BASE_TRY(put_mutation(w, base_buf_view(&b->pkey), base_buf_view(&b->ckey)));

    vtabi_close_probe(w); /* the old row is no longer needed */
    if (w->conflict == SQLITE_REPLACE)
        BASE_TRY(remember_replaced(w));
    else
        BASE_TRY(check_absent(w, base_buf_view(&b->pkey), base_buf_view(&b->ckey)));

    BASE_TRY(vtabi_build_row_deletion(w));
    BASE_ASSERT(b->mutation.len); /* the new row has not been submitted (README.md, invariant 1) */
    BASE_TRY(put_mutation(w, old_pkey, old_ckey));
    return submit_mutations(w, 2);
}

/* Executes an UPDATE that keeps the primary key. */
static int update_in_place(struct vtabi_write *w, struct base_slice pkey, struct base_slice ckey,
                           enum vtabi_extent extent)
{
    bool wrote_static = false, wrote = false;

    /* An empty clustering key stands for a partition that has only static values. */
    if (!ckey.len)
        w->expires_s = w->static_expires_s;
    if (w->has_ttl || extent == VTABI_WHOLE_ROW)
        BASE_TRY(depend_on_old_row(w));

    BASE_TRY(vtabi_build_static_row(w, &wrote_static));
    BASE_TRY(vtabi_build_row(w, extent, &wrote));

    if (wrote && !ckey.len)
        return base_err_set(w->err, BASE_E_INVALID,
                            "%s: cannot set regular columns of a row that has only static values",
                            w->table->name);
    if (w->has_writetime && (w->has_ttl || !(wrote || wrote_static)))
        return base_err_set(w->err, BASE_E_INVALID,
                            "%s: an UPDATE can set writetime only for the values that it changes, "
                            "and not together with ttl; use INSERT",
                            w->table->name);

    BASE_TRY(vtabi_check_constraints(w));

    if (wrote_static && !wrote && ckey.len)
        BASE_TRY(node_txn_guard_by_row(w->table->site->session, w->schema, pkey, ckey, w->err));
    if (wrote || wrote_static) {
        BASE_TRY(put_mutation(w, pkey, ckey));
        BASE_TRY(submit_mutations(w, 1));
    }
    return BASE_OK;
}

/* Returns INVALID if the statement changes the key of a row that has only static values. */
static int check_static_row_keeps_key(struct vtabi_write *w, struct base_slice pkey)
{
    int rc = vtabi_build_key(w, true);
    bool moves = !base_slice_equal(base_buf_view(&w->writer->pkey), pkey);
    for (size_t i = 0; i < w->schema->clustering_count; i++)
        moves |= sqlite3_value_type(w->argv[w->binding->clustering[i]]) != SQLITE_NULL;
    if (rc != BASE_OK || !moves)
        return rc;
    return base_err_set(w->err, BASE_E_INVALID,
                        "%s: cannot change the key of a row that has only static values; INSERT "
                        "the new row instead",
                        w->table->name);
}

/* Executes an UPDATE of w->old, which has this key. */
static int update_old_row(struct vtabi_write *w, struct base_slice pkey, struct base_slice ckey)
{
    struct vtabi_writer *b = w->writer;
    struct model_row head;
    BASE_ASSERT(w->old);

    BASE_TRY(vtabi_set_write_times(w));
    if (!ckey.len) {
        BASE_TRY(check_static_row_keeps_key(w, pkey));
        return update_in_place(w, pkey, ckey, VTABI_ASSIGNED_COLUMNS);
    }

    BASE_TRY(vtabi_build_key(w, false));
    if (!base_slice_equal(base_buf_view(&b->pkey), pkey) ||
        !base_slice_equal(base_buf_view(&b->ckey), ckey))
        return move_row(w, pkey, ckey);

    /* A row has the scale of its latest write, so a decimal key that goes from 1.5 to 1.50 needs a
     * write even if nothing else changes. */
    const bool changes_scale = model_row_decode(w->old->live.row, &head) &&
                               !base_slice_equal(head.originals, base_buf_view(&b->originals));
    if (changes_scale && !vtabi_site_can(w->table->site, VTABI_RESCALE_KEYS))
        return base_err_set(w->err, BASE_E_INVALID,
                            "%s: Cassandra cannot change only the scale of a decimal key; assign "
                            "the key as it is stored",
                            w->table->name);

    const bool is_whole = (w->has_ttl || changes_scale) && !model_table_has_counters(w->schema);
    return update_in_place(w, pkey, ckey, is_whole ? VTABI_WHOLE_ROW : VTABI_ASSIGNED_COLUMNS);
}

/* Returns the current time, or the last second of the row that the scan found if it has expired
 * since. The statement still updates such a row, as it would have a moment earlier. */
static int64_t get_last_live_s(struct vtabi_write *w, struct base_slice ckey)
{
    if (model_table_has_counters(w->schema))
        return 0;
    const int64_t expires_s =
        (int64_t)base_get_be64(w->state.data + (ckey.len ? 0 : sizeof(int64_t)));
    const int64_t now_s = vtabi_write_get_now_s(w);
    return expires_s == MODEL_EXPIRY_UNKNOWN || expires_s > now_s ? now_s : expires_s - 1;
}

/* Executes an UPDATE that must first read the existing row, either to write all of it again or to
 * preserve its original clustering values. */
static int update_after_read(struct vtabi_write *w, struct base_slice pkey, struct base_slice ckey)
{
    struct vtabi_row old;
    bool found;
    BASE_TRY(vtabi_row_init(&old, w->binding));
    int rc = vtabi_probe(w, pkey, ckey, get_last_live_s(w, ckey), &old.live, &found);
    w->old = &old;

    /* A vanished row is skipped, unless the write was to renew it or depends on the read. */
    if (rc == BASE_OK && found)
        rc = update_old_row(w, pkey, ckey);
    else if (rc == BASE_OK && (w->has_ttl || w->table->site->probe_cmd.prefers_own_writes))
        rc = base_err_set(w->err, BASE_E_CONFLICT,
                          "%s: a row was deleted or has expired since the statement read it; run "
                          "the statement again",
                          w->table->name);

    vtabi_close_probe(w);
    w->old = NULL;
    vtabi_row_fini(&old);
    return rc;
}

/* Splits ringlet_row_image into w->state and w->image. Returns INVALID if it is malformed. */
static int split_row_image(struct vtabi_write *w)
{
    /* MODEL_EXPIRY_NEVER for the row, and MODEL_EXPIRY_UNKNOWN for its static values */
    static const uint8_t default_state[2 * sizeof(int64_t)] = {0x7f, 0xff, 0xff, 0xff,
                                                               0xff, 0xff, 0xff, 0xff};

    sqlite3_value *value = w->argv[w->table->row_image_column];
    const bool has_counters = model_table_has_counters(w->schema);
    if (sqlite3_value_nochange(value) && !has_counters) {
        w->state = base_slice(default_state, sizeof default_state);
        return BASE_OK;
    }

    const size_t state_len = (has_counters ? (size_t)w->binding->cell_count : 2) * sizeof(int64_t);
    const uint8_t *data = sqlite3_value_blob(value);
    const size_t len = (size_t)sqlite3_value_bytes(value);
    bool is_valid = len == state_len ||
                    len == state_len + (size_t)w->table->row_image_column * VTABI_IMAGE_ENTRY_LEN;
    for (size_t at = 0; is_valid && !has_counters && at < state_len; at += sizeof(int64_t)) {
        const uint64_t expires_s = base_get_be64(data + at);
        is_valid = expires_s <= MODEL_EXPIRES_MAX || expires_s == MODEL_EXPIRY_NEVER;
    }

    if (!is_valid)
        return base_err_set(w->err, BASE_E_INVALID, "%s: cannot update ringlet_row_image",
                            w->table->name);

    w->state = base_slice(data, state_len);
    w->image = base_slice(len ? data + state_len : NULL, len - state_len);
    return BASE_OK;
}

/* Returns true if the statement gives ringlet_key or ringlet_key_hex another value than `key`. */
static bool changes_hidden_key(struct vtabi_write *w, struct base_slice key)
{
    sqlite3_value *bytes = w->argv[w->table->row_key_column];
    const int hex_key = w->table->hex_key_column;
    if (!sqlite3_value_nochange(bytes) &&
        (sqlite3_value_type(bytes) != SQLITE_BLOB ||
         (size_t)sqlite3_value_bytes(bytes) != key.len ||
         memcmp(sqlite3_value_blob(bytes), key.data, key.len) != 0))
        return true;
    if (hex_key < 0 || sqlite3_value_nochange(w->argv[hex_key]))
        return false;
    base_buf_reset(&w->writer->value);
    return vtabi_value_decode_hex(w->argv[hex_key], &w->writer->value) != BASE_OK ||
           !base_slice_equal(base_buf_view(&w->writer->value), key);
}

/* Prepares one row of an UPDATE ... FROM, and opens the statement's savepoint at the first row.
 * SQLite passes a row once for each row that it joins with. Incrementing its counters or changing
 * its key twice would be wrong, so in those cases *is_repeated is set if the row has been passed
 * before. */
static int prepare_update_from(struct vtabi_write *w, struct base_slice key, bool *is_repeated)
{
    struct vtabi_table *table = w->table;
    bool is_new = true;
    if (changes_hidden_key(w, base_buf_view(&w->writer->old_key)))
        return base_err_set(w->err, BASE_E_INVALID,
                            "%s: cannot update ringlet_key: it is derived from the primary key; "
                            "set the primary key columns instead",
                            table->name);
    if (!table->in_update_from) {
        vtabi_key_set_clear(&table->updated_keys);
        BASE_TRY(node_txn_savepoint(table->site->session, STATEMENT_SAVEPOINT, w->err));
        table->in_update_from = true;
    }
    if (model_table_has_counters(w->schema) || assigns_key_column(w))
        BASE_TRY(vtabi_key_set_add(&table->updated_keys, key, &is_new));
    *is_repeated = !is_new;
    return BASE_OK;
}

static int update_row(struct vtabi_write *w, sqlite3_value *old_key, sqlite3_value *new_key)
{
    struct base_slice pkey, ckey;
    bool is_repeated = false;

    BASE_TRY(vtabi_split_key(w, old_key, &pkey, &ckey));
    w->old_pkey = pkey;
    BASE_TRY(split_row_image(w));

    if (w->conflict == SQLITE_REPLACE)
        BASE_TRY(vtabi_prepare_defaults(w));

    /* SQLite marks no column as unchanged in an UPDATE ... FROM (point 3 above). */
    if (!sqlite3_value_nochange(new_key) ||
        !sqlite3_value_nochange(w->argv[w->table->row_key_column]))
        BASE_TRY(prepare_update_from(w, base_slice(pkey.data, pkey.len + ckey.len), &is_repeated));

    if (!is_repeated)
        BASE_TRY(check_not_replaced(w, base_slice(pkey.data, pkey.len + ckey.len)));
    BASE_TRY(vtabi_check_assignable(w));
    if (!is_repeated)
        BASE_TRY(vtabi_check_not_null(w));

    BASE_TRY(set_consistency(w));
    base_buf_reset(&w->writer->originals);
    if (is_repeated)
        return BASE_OK;

    /* Most updates write only the assigned cells, and so need not read the row again. */
    w->has_ttl = vtabi_get_hidden_value(w, VTABI_TTL) != NULL;
    if (w->has_ttl || assigns_key_column(w) || has_lossy_clustering(w->schema))
        return update_after_read(w, pkey, ckey);
    BASE_TRY(vtabi_set_write_times(w));
    return update_in_place(w, pkey, ckey, VTABI_ASSIGNED_COLUMNS);
}

/* Undoes the earlier rows of an UPDATE ... FROM that has failed, unless its conflict clause keeps
 * them. */
static void undo_update_from(const struct vtabi_write *w)
{
    const bool keeps_earlier_rows =
        w->sqlite_rc && (w->conflict == SQLITE_IGNORE || w->conflict == SQLITE_FAIL);
    if (w->table->in_update_from && !keeps_earlier_rows)
        node_txn_rollback_to(w->table->site->session, STATEMENT_SAVEPOINT);
}

/* xUpdate. */

/* Returns true if an UPDATE in a cluster computes a counter as max(n - 1, 0) does, which reads it
 * no more often than an increment. */
static bool has_guarded_assignment(struct vtabi_write *w)
{
    if (w->insert || !model_table_has_counters(w->schema) ||
        node_txn_get_protection(w->table->site->session, NULL) == NODE_PROTECT_SNAPSHOT ||
        !vtabi_write_get_statement(w)->is_direct)
        return false;

    const struct base_slice text = vtabi_find_caller(w->table->host->db, w->table->name);
    for (int i = 0; i < w->binding->cell_count; i++)
        if (vtabi_may_transform(text, vtabi_column_name(w->table, w->binding->cells[i])))
            return true;
    return false;
}

/* Returns INVALID if a write of counters may depend on their values, which no commit can check. */
static int check_no_counter_read(struct vtabi_write *w)
{
    if (BASE_LIKELY(w->table->counter_reads <= 0 && !has_guarded_assignment(w)) ||
        vtabi_table_is_blind(w->table))
        return BASE_OK;
    return base_err_set(w->err, BASE_E_INVALID,
                        "%s: in a cluster, a write to counters cannot depend on their values, "
                        "because concurrent writes would go unnoticed; use an INT column, read the "
                        "counters after the last write, or accept the race with last_write_wins=1",
                        w->table->name);
}

/* Returns INVALID if a DELETE or an UPDATE may depend on the NULL of a dropped column, as in
 * `WHERE x IS NULL`. An UPDATE ... FROM is exempt, because it reads every column. */
static int check_no_dropped_column_read(const struct vtabi_write *w)
{
    const struct base_slice *name = w->table->dropped_column_read;
    if (BASE_LIKELY(!name) || w->insert ||
        (w->argv && !sqlite3_value_nochange(w->argv[w->table->row_key_column])))
        return BASE_OK;
    return base_err_set(w->err, BASE_E_INVALID,
                        "%s.%.*s: the column was dropped; remove it from the statement",
                        w->table->name, BASE_SLICE_ARG(*name));
}

int vtabi_update(sqlite3_vtab *vtab, int argc, sqlite3_value **argv, sqlite3_int64 *rowid)
{
    struct vtabi_table *table = (struct vtabi_table *)vtab;
    struct base_err err;
    const struct vtabi_deferred_rows *deferred = &table->writer->deferred;

    /* A function of the INSERT that has deferred these rows is writing. */
    if (deferred->spec.mutation_count && (argc == 1 || argv[2] != deferred->first_value))
        vtabi_end_statement_rows(table, false);
    if (argc == 1 && extend_deletion_run(table, argv[0]))
        return SQLITE_OK;

    /* SQLite stores this as last_insert_rowid() after an INSERT. Only an INTEGER PRIMARY KEY
     * replaces the old value. */
    *rowid = sqlite3_last_insert_rowid(table->host->db);
    base_err_clear(&err);
    int rc = vtabi_table_bind(table, &err);
    if (rc == BASE_OK && !table->wrote)
        rc = vtabi_txn_check_cluster_alias(table, &err);
    if (rc != BASE_OK)
        return vtabi_report_status(vtab, rc, &err);

    /* argv has the old key, which is NULL for an INSERT. Except for a DELETE, the new key and the
     * values of all columns follow. */
    struct vtabi_write w = {
        .table = table,
        .binding = table->binding,
        .schema = table->binding->table,
        .writer = table->writer,
        .argv = argc > 1 ? argv + 2 : NULL,
        .insert = argc > 1 && sqlite3_value_type(argv[0]) == SQLITE_NULL,
        .conflict = argc > 1 ? sqlite3_vtab_on_conflict(table->host->db) : SQLITE_ABORT,
        .err = &err,
    };

    if ((rc = check_no_dropped_column_read(&w)) != BASE_OK ||
        (argc > 1 && (rc = check_no_counter_read(&w)) != BASE_OK) ||
        (w.insert && (rc = vtabi_check_insert(&w)) != BASE_OK))
        return vtabi_report_status(vtab, rc, &err);
    base_buf_reset(&w.writer->mutation);
    if (table->site->defers_inserts)
        table->site->has_nested_write |= !w.insert || !vtabi_table_classify_write(table).is_insert;

    if (argc == 1)
        rc = delete_row(&w, argv[0]);
    else if (w.insert && (rc = vtabi_prepare_defaults(&w)) == BASE_OK)
        rc = refuse_ignored_returning(&w, insert(&w));
    else if (!w.insert && (rc = update_row(&w, argv[0], argv[1])) != BASE_OK)
        undo_update_from(&w);
    if (rc == BASE_OK && w.insert && has_integer_key(&w))
        *rowid = (int64_t)base_get_be64(w.writer->pk.data);

    table->site->has_updated = true;
    if (rc == BASE_OK)
        return SQLITE_OK;

    /* An earlier row whose key exists would have failed first. */
    if (table->site->defers_inserts && !table->site->has_nested_write && rc != BASE_E_CONDITION &&
        node_txn_has_duplicate(table->site->session))
        rc = vtabi_refuse_duplicate_key(&w);
    int sqlite_rc = vtabi_report_status(vtab, rc, &err);

    /* A conflict clause would apply to the code of a STRICT table, which ignores that clause. */
    if (!w.sqlite_rc && w.has_bad_value)
        return vtabi_note_code(w.conflict == SQLITE_ABORT || w.conflict == SQLITE_REPLACE
                                   ? SQLITE_CONSTRAINT_DATATYPE
                                   : SQLITE_MISMATCH);
    return w.sqlite_rc ? w.sqlite_rc : sqlite_rc;
}
