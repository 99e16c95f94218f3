/* Finds the columns that an INSERT names (vtab/sqlite/inserts.h), and remembers them for its other
 * rows and executions.
 *
 * SQLite does not report that a statement begins. One that can write several rows runs under a
 * savepoint or a transaction of its own, so its lists are "pinned" until the table hears of one.
 * Any other row searches the connection's statements for the running one, and compares its text. */
#include "vtab/write/write.h"

#include "model/sql/text/token.h"
#include "vtab/sqlite/inserts.h"

/* A list is a byte of enum vtabi_insert_flag, and an enum vtabi_naming for each user column. */
static size_t get_list_len(const struct vtabi_table *table)
{
    return 1 + (size_t)table->column_count;
}

static void add_list(void *ctx, const struct vtabi_write_head *insert)
{
    struct vtabi_table *table = ctx;
    struct base_buf *lists = &table->writer->columns.lists;
    uint8_t flags = (sql_token_is(insert->policy, "abort") ? VTABI_INSERT_OR_ABORT : 0) |
                    (insert->source == VTABI_SOURCE_POSITION ? VTABI_INSERT_BY_POSITION : 0);
    if (!insert->policy.len)
        flags |= VTABI_INSERT_PLAIN;
    if (insert->source == VTABI_SOURCE_SELECT &&
        (vtabi_lists_column(insert, BASE_SLICE_LIT("ringlet_ttl")) ||
         (table->hidden[VTABI_TTL][1] >= 0 && vtabi_lists_column(insert, BASE_SLICE_LIT("ttl")))))
        flags |= VTABI_INSERT_SELECTS_TTL;

    const size_t start = lists->len;
    base_buf_add_u8(lists, flags);
    for (int i = 0; i < table->column_count; i++) {
        const bool is_named =
            flags & VTABI_INSERT_BY_POSITION
                ? !table->declared[i].is_hidden
                : vtabi_lists_column(insert,
                                     vtabi_column_name(table, table->first_user_column + i));
        base_buf_add_u8(lists, is_named ? VTABI_NAMED : VTABI_OMITTED);
        if (!is_named && table->declared[i].default_value.kind != SQL_DEFAULT_NONE &&
            start < lists->len)
            lists->data[start] |= VTABI_INSERT_OMITS_DEFAULT;
    }
}

/* Returns the next statement that is writing rows. One that has returned a row has finished. */
static sqlite3_stmt *next_write(sqlite3 *db, sqlite3_stmt *statement)
{
    while ((statement = sqlite3_next_stmt(db, statement)))
        if (sqlite3_stmt_busy(statement) && !sqlite3_stmt_readonly(statement) &&
            !sqlite3_data_count(statement))
            break;
    return statement;
}

static int get_status(sqlite3_stmt *statement, int counter)
{
    return sqlite3_stmt_status(statement, counter, 0);
}

/* Returns true if the lists are those of `caller`. The triggers of a statement are the same while
 * it is not prepared again. SQLite adds to VM_STEP when a step returns, which tells a statement
 * that runs again from a new one at the same address. */
static bool is_known(const struct vtabi_column_lists *c, sqlite3_stmt *caller)
{
    const char *sql = sqlite3_sql(caller);
    if (c->is_pinned && caller == c->statement)
        return true;
    return sql && c->text.len && strncmp(sql, (const char *)c->text.data, c->text.len) == 0 &&
           (c->is_direct || (caller == c->statement &&
                             get_status(caller, SQLITE_STMTSTATUS_VM_STEP) > c->step_count &&
                             get_status(caller, SQLITE_STMTSTATUS_REPREPARE) == c->prepare_count));
}

/* Replaces the lists with those of `first` and of the older writes, any of which may be calling. */
static int learn(struct vtabi_table *table, sqlite3_stmt *first, bool is_alone)
{
    struct vtabi_column_lists *c = &table->writer->columns;
    struct vtabi_insert_search search = {table->schema, table->name, .visit = add_list,
                                         .ctx = table};
    base_buf_reset(&c->lists);
    base_buf_reset(&c->text);
    c->is_pinned = false;
    for (sqlite3_stmt *s = first; s; s = is_alone ? NULL : next_write(table->host->db, s))
        BASE_TRY(vtabi_find_inserts(s, &search));
    BASE_TRY(base_buf_end(&c->lists));

    c->is_direct = is_alone && search.is_direct;
    if (search.has_unreadable)
        base_buf_reset(&c->lists);
    if (!is_alone || !sqlite3_sql(first))
        return BASE_OK;
    c->prepare_count = get_status(first, SQLITE_STMTSTATUS_REPREPARE);
    return base_buf_put(&c->text, sqlite3_sql(first), search.text_len);
}

/* Makes the lists those of the calling statement. */
static int find_lists(struct vtabi_write *w)
{
    struct vtabi_column_lists *c = &w->writer->columns;
    sqlite3 *db = w->table->host->db;

    /* The values are registers of the calling statement, so no other one has their address. */
    const bool is_same_call = w->argv[0] == c->first_value;
    const bool is_current = c->epoch == w->binding->schema->epoch;
    if (c->is_pinned && is_same_call && is_current)
        return BASE_OK;
    sqlite3_stmt *caller = is_same_call && c->text.len ? sqlite3_next_stmt(db, NULL) : NULL;
    while (caller && caller != c->statement)
        caller = sqlite3_next_stmt(db, caller);
    const bool is_alone = (caller && sqlite3_stmt_busy(caller)) ||
                          ((caller = next_write(db, NULL)) && !next_write(db, caller));
    if (!is_alone || !is_current || !is_known(c, caller))
        BASE_TRY(learn(w->table, caller, is_alone));

    c->statement = caller;
    c->epoch = w->binding->schema->epoch;
    c->first_value = w->argv[0];
    c->has_results = !is_alone || sqlite3_column_count(caller) > 0;
    if (is_alone && !c->is_direct) {
        c->step_count = get_status(caller, SQLITE_STMTSTATUS_VM_STEP);
        c->is_pinned = true;
    } else if (is_alone && c->unpinned_count++ == 1) { /* most statements have no second row */
        const struct vtabi_write_facts *facts = vtabi_write_get_statement(w);
        c->is_pinned = facts->is_insert && !facts->is_single_row_insert;
    }
    return BASE_OK;
}

/* Returns true if SQLite has passed something that an omitted column cannot have. */
static bool is_supplied(const struct vtabi_write *w, int index)
{
    sqlite3_value *value = w->argv[w->table->first_user_column + index];
    return sqlite3_value_type(value) != SQLITE_NULL || sqlite3_value_frombind(value);
}

/* Builds c->merged from the lists that fit the row's values and its conflict mode. */
static int merge_lists(const struct vtabi_write *w)
{
    struct vtabi_column_lists *c = &w->writer->columns;
    const int count = w->table->column_count;
    base_buf_reset(&c->merged);
    BASE_TRY(base_buf_reserve(&c->merged, get_list_len(w->table)));
    uint8_t *merged = memset(c->merged.data, 0, get_list_len(w->table));

    for (size_t at = 0; at < c->lists.len; at += get_list_len(w->table)) {
        const uint8_t *list = c->lists.data + at;
        bool fits = (w->conflict == SQLITE_ABORT) ==
                    !!(list[0] & (VTABI_INSERT_PLAIN | VTABI_INSERT_OR_ABORT));
        for (int i = 0; fits && i < count; i++)
            fits = list[1 + i] == VTABI_NAMED || !is_supplied(w, i);
        for (int i = 0; fits && i <= count; i++)
            merged[i] |= list[i];
    }
    for (int i = 0; i < count; i++)
        if (!merged[1 + i])
            merged[1 + i] = is_supplied(w, i) ? VTABI_NAMED : VTABI_IN_DOUBT;
    return BASE_OK;
}

int vtabi_find_named_columns(struct vtabi_write *w)
{
    const struct vtabi_column_lists *c = &w->writer->columns;
    BASE_TRY(find_lists(w));
    const bool is_single = c->lists.len == get_list_len(w->table);
    if (!is_single)
        BASE_TRY(merge_lists(w));

    const uint8_t *list = is_single ? c->lists.data : c->merged.data;
    w->insert_flags = list[0];
    w->naming = list + 1;
    w->may_be_in_doubt = !is_single;
    return BASE_OK;
}
