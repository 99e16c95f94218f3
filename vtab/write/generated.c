/* The values that an INSERT omits and the extension generates: INTEGER PRIMARY KEYs
 * (docs/decisions/0110), and the results of DEFAULT expressions. */
#include "vtab/write/write.h"

#include "vtab/table/expressions.h"
#include "vtab/table/sequence.h"

/* Each retry takes a key that was unused a moment earlier, so only a rival can make it fail. */
#define ATTEMPTS_MAX 100

/* Keys. */

/* Runs `insert` with generated keys until it meets no existing row. */
static int insert_with_new_key(struct vtabi_write *w, struct node_sequence *sequence,
                               int (*insert)(struct vtabi_write *w))
{
    const int column = w->table->sql_key_column;
    BASE_TRY(vtabi_check_no_returned_key(w));

    for (int attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
        int rc = attempt ? node_sequence_take_unused(sequence, &w->generated_key, w->err)
                         : node_sequence_take(sequence, &w->generated_key, w->err);
        if (rc != BASE_OK)
            return vtabi_wrap_write_error(w, column, rc);

        rc = insert(w);
        if (w->sqlite_rc != SQLITE_CONSTRAINT_PRIMARYKEY) {
            if (w->sqlite_rc || rc == BASE_E_INVALID) /* a refused row should leave no gap */
                node_sequence_put_back(sequence, w->generated_key);
            return rc;
        }

        w->sqlite_rc = 0;
        base_err_clear(w->err);
        base_buf_reset(&w->writer->mutation);
    }
    return vtabi_wrap_write_error(
        w, column,
        base_err_set(w->err, BASE_E_CONFLICT,
                     "other connections keep inserting the generated keys; try again"));
}

int vtabi_insert_with_key(struct vtabi_write *w, int (*insert)(struct vtabi_write *w),
                          sqlite3_int64 *rowid)
{
    struct node_sequence sequence;
    if (!vtabi_get_sequence(w->table, &sequence))
        return insert(w);

    BASE_TRY(vtabi_is_new_value_null(w, w->table->sql_key_column)
                 ? insert_with_new_key(w, &sequence, insert)
                 : insert(w));

    if (w->writer->pk.len == sizeof(int64_t))
        *rowid = (int64_t)base_get_be64(w->writer->pk.data);
    return BASE_OK;
}

int vtabi_retire_key(const struct vtabi_write *w, struct base_slice pkey)
{
    struct node_sequence sequence;
    if (w->generated_key || !vtabi_get_sequence(w->table, &sequence) || !sequence.never_reuses)
        return BASE_OK;

    const int rc = node_sequence_retire(&sequence, pkey, w->err);
    return rc == BASE_OK ? rc : vtabi_wrap_write_error(w, w->table->sql_key_column, rc);
}

/* DEFAULT expressions. */

static bool needs_expression(struct vtabi_write *w, int index)
{
    const int column = w->table->first_user_column + index;
    return w->table->declared[index].default_value.kind == VTABI_DEFAULT_EXPRESSION &&
           vtabi_write_get_column(w, column) && vtabi_takes_default(w, column) &&
           vtabi_is_assigned(w, column) && vtabi_is_new_value_null(w, column);
}

/* Replaces the arguments that need an expression by the columns of its result, in order. */
static int replace_arguments(struct vtabi_write *w, sqlite3_stmt *query)
{
    const size_t size = ((size_t)w->table->row_key_column + 1) * sizeof *w->argv;
    sqlite3_value **argv = sqlite3_malloc64(size);
    if (!argv)
        return base_err_no_memory(w->err, NULL);
    w->given_argv = w->argv;
    w->argv = memcpy(argv, w->argv, size);

    for (int i = 0, next = 0; i < w->table->column_count; i++) {
        if (!needs_expression(w, i))
            continue;
        sqlite3_value *value = sqlite3_value_dup(sqlite3_column_value(query, next++));
        if (!value)
            return base_err_no_memory(w->err, NULL);
        argv[w->table->first_user_column + i] = value;
    }
    return BASE_OK;
}

/* One statement computes all defaults of the row, so that they agree on the time. */
int vtabi_compute_defaults(struct vtabi_write *w)
{
    char *sql = NULL;
    for (int i = 0; i < w->table->column_count; i++)
        if (needs_expression(w, i) &&
            !(sql =
                  sqlite3_mprintf("%z%s %.*s", sql, sql ? "," : "SELECT",
                                  BASE_SLICE_ARG(w->table->declared[i].default_value.expression))))
            return base_err_no_memory(w->err, NULL);
    if (!sql)
        return BASE_OK;

    struct vtabi_evaluator *evaluator;
    sqlite3_stmt *query = NULL;
    int rc = vtabi_get_evaluator(w->table, w->binding, &evaluator, w->err);
    if (rc == BASE_OK)
        rc = vtabi_prepare(evaluator->db, &query, w->err, "%s", sql);
    sqlite3_free(sql);
    if (rc == BASE_OK && sqlite3_step(query) == SQLITE_ROW)
        rc = replace_arguments(w, query);

    if (query && (rc = vtabi_finalize(evaluator->db, query, rc, w->err)) == BASE_OK)
        return rc;
    vtabi_discard_evaluator(w->binding); /* the application may yet register a missing function */
    return base_err_wrap(w->err, rc, "%s: DEFAULT", w->table->name);
}

void vtabi_free_defaults(struct vtabi_write *w)
{
    if (BASE_LIKELY(!w->given_argv))
        return;

    for (int i = 0; i <= w->table->row_key_column; i++)
        if (w->argv[i] != w->given_argv[i])
            sqlite3_value_free(w->argv[i]);
    sqlite3_free(w->argv);
}
