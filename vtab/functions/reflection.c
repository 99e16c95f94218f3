/* The table-valued functions ringlet_columns, ringlet_definition and ringlet_as_ordinary, which describe a table as it
 * is now. PRAGMA table_info cannot show a virtual table's constraints, and sqlite_schema lacks the
 * changes that CQL or another database file has made. */
#include "model/schema/legacy.h"
#include "vtab/definition/convert.h"
#include "vtab/functions/alter.h"
#include "vtab/sqlite/token.h"

struct element_cursor {
    struct vtabi_function_cursor base; /* must be first */
    struct vtabi_alter alter;
    struct vtabi_definition definition;
    const struct vtabi_element *element; /* the current row */
};

static int start_listing(void *cursor, int argc, sqlite3_value **argv, struct base_err *err)
{
    struct element_cursor *c = cursor;
    struct vtabi_alter *a = &c->alter;
    BASE_TRY(vtabi_alter_open_argument(a, &c->base, argc, argv, err));
    if (!a->table)
        return BASE_OK;

    /* A table that stores no definition may have one in this database file. */
    BASE_TRY(vtabi_definition_parse_stored(&a->arena, a->found, &c->definition, err));
    if (!c->definition.column_count && a->table->definition_declared.len)
        BASE_TRY(vtabi_definition_parse_columns(&a->arena, a->table->definition_declared,
                                                &c->definition, err));
    BASE_TRY(vtabi_definition_complete(&a->arena, a->schema, a->found, &c->definition, err));
    BASE_TRY(vtabi_definition_spell_floats(&a->arena, a->found, &c->definition, err));

    c->definition.allows_filtering = a->table->allows_filtering;
    c->definition.long_names_only = a->table->long_names_only;
    c->definition.last_write_wins |= a->table->last_write_wins;
    return vtabi_definition_update_options(&a->arena, a->found, &c->definition, err);
}

static int advance_listing(void *cursor, struct base_err *err)
{
    struct element_cursor *c = cursor;
    (void)err;

    do
        c->element = c->element ? c->element->next : c->definition.elements;
    while (c->element && c->element->kind != VTABI_ELEMENT_COLUMN &&
           c->base.function == &vtabi_columns_function);

    /* ringlet_as_ordinary has one row. */
    c->base.has_row = c->element && (c->base.function != &vtabi_as_ordinary_function ||
                                     c->element == c->definition.elements);
    return BASE_OK;
}

static void stop_listing(void *cursor)
{
    struct element_cursor *c = cursor;
    if (c->alter.host)
        vtabi_alter_fini(&c->alter);
}

/* Returns the literal or the expression in parentheses that follows `keyword` in the definition of
 * a column, or an empty slice. */
static struct base_slice find_operand(struct base_slice text, const char *keyword)
{
    const uint8_t *start = NULL;
    struct base_slice previous = {0}, token = vtabi_next_token(&text), next;

    for (int depth = 0; (next = vtabi_next_token(&text)).len; previous = token, token = next) {
        /* The first token is the column's name, and MASKED WITH DEFAULT has no operand. */
        if (!depth && previous.len && vtabi_token_is(token, keyword) &&
            !vtabi_token_is(previous, "with"))
            start = next.data;

        depth += vtabi_token_is(next, "(") - vtabi_token_is(next, ")");
        if (start && !depth && (!text.len || text.data[0] == ' ' || strchr(")'", next.data[0])))
            return base_slice(start, (size_t)(next.data + next.len - start));
    }
    return (struct base_slice){0};
}

static int get_column_property(void *cursor, sqlite3_context *context, int index)
{
    const struct element_cursor *c = cursor;
    const struct vtabi_declared_column *listed = &c->definition.declared[c->base.rowid];
    const struct model_column *column = vtabi_find_listed_column(c->alter.found, listed);
    const struct base_slice text = c->element->text,
                            texts[] = {vtabi_get_sql_name(listed), listed->source_type,
                                       find_operand(text, "default"), find_operand(text, "as"),
                                       text};
    const int numbers[] = {listed->is_not_null, (int)listed->key_position,
                           column && column->kind == MODEL_COLUMN_PARTITION_KEY,
                           column && column->descending};

    if ((size_t)index >= BASE_COUNT(texts))
        sqlite3_result_int(context, numbers[(size_t)index - BASE_COUNT(texts)]);
    else if (texts[index].len)
        vtabi_set_text_result(context, MODEL_SQL_TEXT, texts[index]);
    return SQLITE_OK;
}

static int get_element_property(void *cursor, sqlite3_context *context, int index)
{
    static const char *const kinds[] = {[VTABI_ELEMENT_OPTION] = "option",
                                        [VTABI_ELEMENT_COLUMN] = "column",
                                        [VTABI_ELEMENT_CONSTRAINT] = "constraint"};
    const struct vtabi_element *element = ((struct element_cursor *)cursor)->element;

    vtabi_set_text_result(context, MODEL_SQL_TEXT,
                          index ? element->text : base_slice_str(kinds[element->kind]));
    return SQLITE_OK;
}

static int get_ordinary_property(void *cursor, sqlite3_context *context, int index)
{
    struct element_cursor *c = cursor;
    struct base_buf text;
    base_buf_init_in_arena(&text, &c->alter.arena, VTABI_BUF_MAX);
    if (index == 0)
        vtabi_definition_convert(&c->definition, c->alter.found, true, &text);
    else if (c->definition.has_autoincrement)
        base_buf_add_slice(&text, model_options_get(&c->alter.found->options.extensions,
                                                    MODEL_LEGACY_SEQUENCE_KEY));

    if (text.len)
        vtabi_set_text_result(context, MODEL_SQL_TEXT, base_buf_view(&text));
    return base_buf_end(&text) == BASE_OK ? SQLITE_OK : SQLITE_NOMEM;
}

#define ARGUMENTS ", \"table\" HIDDEN, schema HIDDEN"
#define SHARED_MEMBERS                                                                             \
    .argument_count = 2, .estimated_cost = 100, .estimated_rows = 10,                              \
    .cursor_size = sizeof(struct element_cursor), .start = start_listing, .next = advance_listing, \
    .stop = stop_listing

/** `ringlet_columns(table [, schema])`: Lists the columns of a Ringlet table in order: `name`, the
 * declared `type`, the SQL text of the `default`, of the `generated` expression and of the whole
 * column (`sql`), `not_null`, the position in the primary `key` (from 1, or 0), and whether it is
 * in the `partition` key or `descending`. */
const struct vtabi_table_function vtabi_columns_function = {
    .name = "ringlet_columns",
    .allows_restricted = true,
    .columns =
        "name TEXT, type TEXT, \"default\" TEXT, generated TEXT, sql TEXT, not_null INTEGER, "
        "key INTEGER, \"partition\" INTEGER, descending INTEGER" ARGUMENTS,
    .result_count = 9,
    .get_column = get_column_property,
    SHARED_MEMBERS,
};

/** `ringlet_definition(table [, schema])`: Lists the arguments of a CREATE VIRTUAL TABLE that makes
 * a table like this one, without its indexes and its location. The result has the columns `kind`
 * (`column`, `constraint` or `option`) and `sql`. */
const struct vtabi_table_function vtabi_definition_function = {
    .name = "ringlet_definition",
    .allows_restricted = true,
    .columns = "kind TEXT, sql TEXT" ARGUMENTS,
    .result_count = 2,
    .get_column = get_element_property,
    SHARED_MEMBERS,
};

/** `ringlet_as_ordinary(table [, schema])`: Returns one row, whose `sql` has the columns and
 * constraints for a CREATE TABLE that makes an ordinary table like this one. `last_key` is the
 * greatest key that the AUTOINCREMENT of release 0.5.0 has reserved, as text, or NULL. */
const struct vtabi_table_function vtabi_as_ordinary_function = {
    .name = "ringlet_as_ordinary",
    .allows_restricted = true,
    .columns = "sql TEXT, last_key TEXT" ARGUMENTS,
    .result_count = 2,
    .get_column = get_ordinary_property,
    SHARED_MEMBERS,
};
