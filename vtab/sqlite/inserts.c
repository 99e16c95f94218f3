/* Follows a write through the triggers that it can fire (inserts.h). */
#include "vtab/sqlite/inserts.h"

#include "model/sql/text/token.h"
#include "vtab/sqlite/peek.h"
#include "vtab/sqlite/value.h"

SQLITE_EXTENSION_INIT3

struct walk {
    sqlite3 *db;
    struct vtabi_insert_search *search;
    struct vtabi_stored_sql *stored;
};

static bool is_target(const struct vtabi_write_head *head, const struct vtabi_insert_search *search)
{
    return head->event == VTABI_EVENT_INSERT &&
           sql_may_be_name(head->target, base_slice_str(search->table)) &&
           (!head->schema.len || sql_may_be_name(head->schema, base_slice_str(search->schema)));
}

/* Advances past the event of a CREATE TRIGGER. Its word is reserved, so it cannot be the name. */
static enum vtabi_event read_event(struct base_slice *text)
{
    enum vtabi_event event = VTABI_EVENT_NONE;
    for (struct base_slice token; !event && (token = sql_next_token(text)).len;)
        event = sql_token_is(token, "replace") ? event : vtabi_parse_event(token);
    return event;
}

/* Returns false if `clause`, which follows a trigger's UPDATE, lists only columns that are absent
 * from the write before its WHERE. */
static bool may_assign(struct base_slice body, struct base_slice clause)
{
    if (!sql_token_is(sql_next_token(&clause), "of"))
        return true;
    do {
        const struct base_slice name = sql_strip_quotes(sql_next_token(&clause));
        int depth = 0;
        for (struct base_slice text = body, token;
             (token = sql_next_token(&text)).len && (depth || !sql_token_is(token, "where"));) {
            depth += sql_token_is(token, "(") - sql_token_is(token, ")");
            if (base_slice_equal_nocase(sql_strip_quotes(token), name))
                return true;
        }
    } while (sql_token_is(sql_next_token(&clause), ","));
    return false;
}

/* Returns true if the action of a foreign key can change the table of a trigger. */
static bool has_cascade(sqlite3 *db, const struct vtabi_stored_sql *trigger)
{
    sqlite3_stmt *query = NULL;
    int is_enforced = 0;
    sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_FKEY, -1, &is_enforced);
    const bool may_cascade =
        is_enforced && (vtabi_prepare(db, &query, NULL,
                                      "SELECT 1 FROM pragma_foreign_key_list('%.*q') WHERE "
                                      "on_update NOT IN ('NO ACTION', 'RESTRICT') OR "
                                      "on_delete NOT IN ('NO ACTION', 'RESTRICT')",
                                      BASE_SLICE_ARG(trigger->name)) != BASE_OK ||
                        sqlite3_step(query) != SQLITE_DONE);
    sqlite3_finalize(query);
    return may_cascade;
}

/* Returns true if the write, whose remaining text is `body`, can fire the trigger. */
static bool can_fire(sqlite3 *db, const struct vtabi_write_head *head, struct base_slice body,
                     const struct vtabi_stored_sql *trigger)
{
    struct base_slice clause = trigger->sql;
    const enum vtabi_event event = read_event(&clause);
    const bool is_same_table = sql_may_be_name(head->target, trigger->name);
    if (is_same_table && event == head->event &&
        (event != VTABI_EVENT_UPDATE || may_assign(body, clause)))
        return true;
    if (event == VTABI_EVENT_INSERT)
        return false;

    /* An upsert updates rows, and REPLACE, which may be the table's policy, deletes them. */
    if (is_same_table && head->event == VTABI_EVENT_INSERT && event == VTABI_EVENT_UPDATE &&
        sql_skip_past(&body, "update"))
        return true;
    if (is_same_table && event == VTABI_EVENT_DELETE &&
        vtabi_pragma_contains(db, "main", "recursive_triggers", 0, "1"))
        return true;
    return has_cascade(db, trigger);
}

/* Visits the write that `text` consists of, or the triggers that it fires. An outer OR clause
 * replaces those in the triggers. */
static void follow_write(struct walk *walk, struct base_slice text, struct base_slice outer_policy)
{
    struct vtabi_write_head head = vtabi_parse_write_head(&text);
    if (outer_policy.len)
        head.policy = outer_policy;
    if (is_target(&head, walk->search))
        walk->search->visit(walk->search->ctx, &head);

    /* Any other statement, such as DROP TABLE, reaches triggers only through foreign keys. */
    for (struct vtabi_stored_sql *s = walk->stored; s; s = s->next) {
        if (!s->is_trigger || s->is_searched || !can_fire(walk->db, &head, text, s))
            continue;

        /* Each step ends with a semicolon. The first follows BEGIN, which may also be a name. */
        s->is_searched = true;
        struct base_slice rest = s->sql, step = {0};
        for (struct base_slice last = {0}, token; (token = sql_next_token(&rest)).len;
             last = token) {
            if (!step.data && sql_is_one_of(last, "begin ;") && vtabi_parse_event(token))
                step = token;
            if (step.data && sql_token_is(token, ";")) {
                follow_write(walk, base_slice(step.data, (size_t)(token.data - step.data)),
                             head.policy);
                step.data = NULL;
            }
        }
    }
}

int vtabi_find_inserts(sqlite3_stmt *statement, struct vtabi_insert_search *search)
{
    const char *sql = sqlite3_sql(statement);
    const struct base_slice text = base_slice_str(sql ? sql : "");
    struct base_slice body = text;
    const struct vtabi_write_head head = vtabi_parse_write_head(&body);

    search->is_direct = is_target(&head, search);
    if (search->is_direct) {
        (void)sql_next_token(&body); /* without it, a longer name or a list might follow */
        search->text_len = text.len - body.len;
        search->visit(search->ctx, &head);
        return BASE_OK;
    }

    struct walk walk = {.db = sqlite3_db_handle(statement), .search = search};
    const int rc = vtabi_list_stored_sql(walk.db, &walk.stored, &search->has_unreadable);
    search->text_len = text.len + 1;
    if (rc == BASE_OK)
        follow_write(&walk, text, (struct base_slice){0});
    vtabi_free_stored_sql(walk.stored);
    return rc;
}
