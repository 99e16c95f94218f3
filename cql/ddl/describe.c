/* Formats schema objects as CQL CREATE statements. Parsing the output yields the same schema, which
 * a test verifies, so names and strings are quoted wherever necessary. */
#include "cql/ddl/describe.h"
#include "cql/cql.h"
#include "cql/ddl/ddl_private.h"
#include "cql/parse/parse.h"
#include "model/schema/index_options.h"
#include "model/schema/sql_definition.h"
#include "model/type/type.h"

/* An output buffer with a sticky error. Nothing is written after the first failure. */
struct writer {
    struct base_buf *out;
    int rc;
    bool has_option; /* the WITH clause has been started */
};

static void put_slice(struct writer *w, struct base_slice s)
{
    if (w->rc == BASE_OK)
        w->rc = base_buf_put_slice(w->out, s);
}

static void put_text(struct writer *w, const char *text)
{
    put_slice(w, base_slice_str(text));
}

static void put_name(struct writer *w, struct base_slice name)
{
    if (w->rc == BASE_OK)
        w->rc = cql_put_identifier(name, w->out);
}

static void put_qualified(struct writer *w, struct base_slice keyspace, struct base_slice name)
{
    put_name(w, keyspace);
    put_text(w, ".");
    put_name(w, name);
}

static void put_type(struct writer *w, const struct model_type *type)
{
    if (w->rc == BASE_OK)
        w->rc = model_type_print_in_schema(type, w->out);
}

static void put_string(struct writer *w, struct base_slice s)
{
    if (w->rc == BASE_OK)
        w->rc = cqli_put_quoted(s, '\'', w->out);
}

static void put_i64(struct writer *w, int64_t v)
{
    if (w->rc == BASE_OK)
        w->rc = base_buf_printf(w->out, "%lld", (long long)v);
}

static void put_double(struct writer *w, double v)
{
    uint8_t bytes[8];
    uint64_t bits;
    memcpy(&bits, &v, sizeof bits);
    base_put_be64(bytes, bits);
    if (w->rc == BASE_OK) /* printf would depend on the host process's locale. */
        w->rc = model_value_to_text(model_type_scalar(MODEL_TYPE_DOUBLE),
                                    base_slice(bytes, sizeof bytes), w->out, NULL);
}

/* Writes an option map. If `package` is not NULL, it is prepended to the value of the "class"
 * option, as Cassandra prints it. */
static void put_map(struct writer *w, const struct model_options *options, const char *package)
{
    put_text(w, "{");
    for (size_t i = 0; i < options->count; i++) {
        put_text(w, i ? ", " : "");
        put_string(w, options->items[i].key);
        put_text(w, ": ");
        if (package && base_slice_equal(options->items[i].key, BASE_SLICE_LIT("class"))) {
            put_text(w, "'");
            put_text(w, package);
            put_text(w, ".");
            put_slice(w, options->items[i].value); /* a known class name, which needs no escaping */
            put_text(w, "'");
        } else {
            put_string(w, options->items[i].value);
        }
    }
    put_text(w, "}");
}

/* Returns the writer's status. On failure, truncates the output to its initial length `start`. */
static int finish_output(const struct writer *w, size_t start)
{
    if (w->rc != BASE_OK)
        w->out->len = start;
    return w->rc;
}

int cql_describe_map(const struct model_options *options, struct base_buf *out)
{
    size_t start = out->len;
    struct writer w = {.out = out};
    put_map(&w, options, NULL);
    return finish_output(&w, start);
}

int cql_describe_keyspace(const struct model_keyspace *keyspace, struct base_buf *out)
{
    size_t start = out->len;
    struct writer w = {.out = out};
    put_text(&w, "CREATE KEYSPACE ");
    put_name(&w, keyspace->name);
    put_text(&w, " WITH replication = ");
    put_map(&w, &keyspace->replication, NULL);
    put_text(&w, "  AND durable_writes = "); /* Cassandra prints two spaces here. */
    put_text(&w, keyspace->durable_writes ? "true" : "false");
    put_text(&w, ";");
    return finish_output(&w, start);
}

int cql_describe_type(const struct model_user_type *type, struct base_buf *out)
{
    size_t start = out->len;
    struct writer w = {.out = out};
    put_text(&w, "CREATE TYPE ");
    put_qualified(&w, type->keyspace, type->name);
    put_text(&w, " (");
    for (uint32_t i = 0; i < type->type->param_count; i++) {
        put_text(&w, i ? ",\n    " : "\n    ");
        put_name(&w, type->type->field_names[i]);
        put_text(&w, " ");
        put_type(&w, type->type->params[i]);
    }
    put_text(&w, "\n);");
    return finish_output(&w, start);
}

static void put_names(struct writer *w, const struct model_column *columns, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        put_text(w, i ? ", " : "");
        put_name(w, columns[i].name);
    }
}

static void put_column(struct writer *w, struct base_slice name, const struct model_type *type,
                       bool is_static)
{
    put_name(w, name);
    put_text(w, " ");
    put_type(w, type);
    put_text(w, is_static ? " static" : "");
}

/* Returns the dropped column named `name` that has the smallest id greater than `after`, or NULL.
 * For one name, id order is the order in which the columns were dropped. */
static const struct model_dropped_column *find_next_drop(const struct model_table *t,
                                                         struct base_slice name, uint32_t after)
{
    const struct model_dropped_column *next = NULL;
    for (size_t i = 0; i < t->dropped_count; i++) {
        const struct model_dropped_column *drop = &t->dropped[i];
        if (drop->id > after && base_slice_equal(drop->name, name) &&
            (!next || drop->id < next->id))
            next = drop;
    }
    return next;
}

static void put_primary_key(struct writer *w, const struct model_table *t)
{
    put_text(w, "PRIMARY KEY (");
    put_text(w, t->partition_key_count > 1 ? "(" : "");
    put_names(w, t->columns, t->partition_key_count);
    put_text(w, t->partition_key_count > 1 ? ")" : "");
    put_text(w, t->clustering_count ? ", " : "");
    put_names(w, t->columns + t->partition_key_count, t->clustering_count);
    put_text(w, ")");
}

/* Writes the column definitions and the primary key. As in Cassandra, multi-cell columns come last
 * among the static and among the regular columns. With `internals`, a dropped column appears with
 * its first definition, and the statements written by put_drops() drop it and add it again. */
static void put_columns(struct writer *w, const struct model_table *t, bool internals)
{
    bool has_single_key = t->partition_key_count == 1 && t->clustering_count == 0;
    const char *separator = "\n    ";
    for (int pass = 0; pass < 2 * (MODEL_COLUMN_REGULAR + 1); pass++)
        for (size_t i = 0; i < t->column_count; i++) {
            const struct model_column *column = &t->columns[i];
            if ((int)column->kind != pass / 2 ||
                model_type_is_multicell(column->type) != (pass % 2 == 1) ||
                (internals && find_next_drop(t, column->name, 0)))
                continue;
            put_text(w, separator);
            put_column(w, column->name, column->type, column->kind == MODEL_COLUMN_STATIC);
            put_text(w, has_single_key && i == 0 ? " PRIMARY KEY" : "");
            separator = ",\n    ";
        }
    for (size_t i = 0; internals && i < t->dropped_count; i++) {
        const struct model_dropped_column *drop = &t->dropped[i];
        if (find_next_drop(t, drop->name, 0) != drop)
            continue;
        put_text(w, separator);
        put_column(w, drop->name, drop->type, drop->is_static);
    }
    if (has_single_key)
        return;
    put_text(w, ",\n    ");
    put_primary_key(w, t);
}

/* Writes the dropped column with this id, if it is the first definition of its name. */
static void put_first_definition(struct writer *w, const struct model_table *t, uint32_t id)
{
    const struct model_dropped_column *drop = t->dropped;
    while (drop->id != id)
        drop++;
    if (find_next_drop(t, drop->name, 0) != drop)
        return;
    put_column(w, drop->name, drop->type, drop->is_static);
    put_text(w, ",\n    ");
}

/* Writes the columns in the order of their ids. `internals` works as in put_columns(). */
static void put_columns_as_declared(struct writer *w, const struct model_table *t, bool internals)
{
    size_t dropped = internals ? 0 : t->dropped_count;
    put_text(w, "\n    ");
    for (size_t i = 0; i < t->column_count; i++) {
        const struct model_column *column = &t->columns[t->columns_by_id[i]];
        while (dropped < t->dropped_count && t->drop_filters[dropped].id <= column->id)
            put_first_definition(w, t, t->drop_filters[dropped++].id);
        if (internals && find_next_drop(t, column->name, 0))
            continue;
        put_column(w, column->name, column->type, column->kind == MODEL_COLUMN_STATIC);
        put_text(w, ",\n    ");
    }
    while (dropped < t->dropped_count)
        put_first_definition(w, t, t->drop_filters[dropped++].id);
    put_primary_key(w, t);
}

static void put_alter_add(struct writer *w, const struct model_table *t, struct base_slice name,
                          const struct model_type *type, bool is_static)
{
    put_text(w, "\nALTER TABLE ");
    put_qualified(w, t->keyspace, t->name);
    put_text(w, " ADD ");
    put_column(w, name, type, is_static);
    put_text(w, ";");
}

/* Writes the ALTER TABLE statements that replay the history of each dropped column name, in
 * order. */
static void put_drops(struct writer *w, const struct model_table *t)
{
    for (size_t i = 0; i < t->dropped_count; i++) {
        struct base_slice name = t->dropped[i].name;
        const struct model_dropped_column *drop = find_next_drop(t, name, 0), *next;
        const struct model_column *current = model_table_column(t, name);
        if (drop != &t->dropped[i])
            continue;
        for (; drop; drop = next) {
            put_text(w, "\nALTER TABLE ");
            put_qualified(w, t->keyspace, t->name);
            put_text(w, " DROP ");
            put_name(w, name);
            put_text(w, " USING TIMESTAMP ");
            put_i64(w, drop->dropped_us);
            put_text(w, ";");
            next = find_next_drop(t, name, drop->id);
            if (next)
                put_alter_add(w, t, name, next->type, next->is_static);
        }
        if (current)
            put_alter_add(w, t, name, current->type, current->kind == MODEL_COLUMN_STATIC);
    }
}

/* Writes WITH before the first option and AND before each later one. */
static void put_with(struct writer *w)
{
    put_text(w, w->has_option ? "\n    AND " : " WITH ");
    w->has_option = true;
}

static void put_option(struct writer *w, const char *name)
{
    put_with(w);
    put_text(w, name);
    put_text(w, " = ");
}

static void put_id(struct writer *w, const struct model_table *table)
{
    struct base_slice id = base_slice(table->id.b, sizeof table->id.b);
    put_option(w, "ID");
    if (w->rc == BASE_OK)
        w->rc = model_value_to_text(model_type_scalar(MODEL_TYPE_UUID), id, w->out, NULL);
}

/* Writes the table options. A view omits default_time_to_live because its rows expire with those of
 * the base table. */
static void put_table_options(struct writer *w, const struct model_table_options *o, bool is_view)
{
    for (size_t i = 0; i < model_table_option_count; i++) {
        const struct model_table_option *row = &model_table_option_list[i];
        if (is_view && row->offset == offsetof(struct model_table_options, default_time_to_live_s))
            continue;
        union model_table_option_ref at = model_table_option_get_ref(o, row);
        if (row->on && !*at.flag) /* Cassandra 5 lacks this option, so it is omitted when off. */
            continue;
        put_option(w, row->name);
        switch (row->kind) {
        case MODEL_OPTION_I32:
            put_i64(w, *at.i32);
            break;
        case MODEL_OPTION_DOUBLE:
            put_double(w, *at.number);
            break;
        case MODEL_OPTION_BOOL:
            if (row->on)
                put_string(w, base_slice_str(row->on));
            else
                put_text(w, *at.flag ? "true" : "false");
            break;
        case MODEL_OPTION_TEXT:
            put_string(w, *at.text);
            break;
        case MODEL_OPTION_MAP:
            put_map(w, at.map, row->package);
            break;
        }
    }
}

static void put_clustering_order(struct writer *w, const struct model_table *t)
{
    put_with(w);
    put_text(w, "CLUSTERING ORDER BY (");
    for (size_t i = 0; i < t->clustering_count; i++) {
        const struct model_column *column = &t->columns[t->partition_key_count + i];
        put_text(w, i ? ", " : "");
        put_name(w, column->name);
        put_text(w, column->descending ? " DESC" : " ASC");
    }
    put_text(w, ")");
}

static int describe_table(const struct model_table *table, bool is_virtual, bool internals,
                          bool as_declared, struct base_buf *out)
{
    size_t start = out->len;
    struct writer w = {.out = out};
    if (is_virtual) {
        put_text(&w, "/*\nWarning: Table ");
        put_qualified(&w, table->keyspace, table->name);
        put_text(
            &w,
            " is a virtual table and cannot be recreated with CQL.\nStructure, for reference:\n");
    }
    put_text(&w, is_virtual ? "VIRTUAL TABLE " : "CREATE TABLE ");
    put_qualified(&w, table->keyspace, table->name);
    put_text(&w, " (");
    /* A cassandra:// client learns from this text in which order SQL sees the columns. */
    if (as_declared || (table->columns_by_id && model_table_get_sql_definition(table).len))
        put_columns_as_declared(&w, table, internals);
    else
        put_columns(&w, table, internals);
    put_text(&w, "\n)");
    if (internals && !(as_declared && model_table_has_counters(table)))
        put_id(&w, table); /* see cql_describe_table_script() */
    if (table->options.compact) {
        put_with(&w);
        put_text(&w, "COMPACT STORAGE");
    }
    if (table->clustering_count)
        put_clustering_order(&w, table);
    if (is_virtual) {
        put_option(&w, "comment");
        put_string(&w, table->options.comment);
    } else {
        put_table_options(&w, &table->options, false);
    }
    put_text(&w, is_virtual ? ";\n*/" : ";");
    if (internals)
        put_drops(&w, table);
    return finish_output(&w, start);
}

int cqli_describe_table(const struct model_table *table, bool is_virtual, bool internals,
                        struct base_buf *out)
{
    return describe_table(table, is_virtual, internals, false, out);
}

int cql_describe_table_as_declared(const struct model_table *table, struct base_buf *out)
{
    return describe_table(table, false, false, true, out);
}

int cql_describe_table(const struct model_table *table, struct base_buf *out)
{
    return cqli_describe_table(table, false, false, out);
}

/* Writes a value as a CQL literal. */
static void put_literal(struct writer *w, const struct model_type *type, struct base_slice value)
{
    struct base_buf text;
    if (w->rc != BASE_OK)
        return;
    bool is_scalar = model_type_scalar(type->kind);
    if (value.len == 0 && is_scalar && type->kind != MODEL_TYPE_TEXT &&
        type->kind != MODEL_TYPE_ASCII && type->kind != MODEL_TYPE_BLOB) {
        put_text(w, "blob_as_"); /* The empty value of other types has no literal. */
        w->rc = w->rc == BASE_OK ? model_type_print(type, w->out) : w->rc;
        put_text(w, "(0x)");
        return;
    }
    base_buf_init(&text, w->out->len_max);
    w->rc = model_value_to_text(type, value, &text, NULL);
    if (is_scalar && model_type_traits[type->kind]->literals & MODEL_LITERAL_STRING)
        put_string(w, base_buf_view(&text));
    else
        put_slice(w, base_buf_view(&text));
    base_buf_fini(&text);
}

/* Writes the sequence of values of an IN or multi-column relation on `width` columns. */
static void put_operands(struct writer *w, const struct model_column *columns, size_t width,
                         struct base_slice operands)
{
    struct base_reader in = base_reader(operands);
    struct base_slice value;
    for (size_t i = 0; base_reader_left(&in) && base_get_bytes(&in, &value); i++) {
        put_text(w, i ? ", " : "");
        put_text(w, width > 1 && i % width == 0 ? "(" : "");
        put_literal(w, columns[i % width].type, value);
        put_text(w, width > 1 && i % width == width - 1 ? ")" : "");
    }
}

static void put_condition(struct writer *w, const struct model_table *table,
                          const struct model_view_condition *c)
{
    static const char *const tests[] = {[MODEL_VIEW_NOT_NULL] = " IS NOT NULL",
                                        [MODEL_VIEW_EQ] = " = ",
                                        [MODEL_VIEW_LT] = " < ",
                                        [MODEL_VIEW_LE] = " <= ",
                                        [MODEL_VIEW_GT] = " > ",
                                        [MODEL_VIEW_GE] = " >= ",
                                        [MODEL_VIEW_IN] = " IN (",
                                        [MODEL_VIEW_CONTAINS] = " CONTAINS ",
                                        [MODEL_VIEW_CONTAINS_KEY] = " CONTAINS KEY "};
    const struct model_column *column = model_table_column_by_id(table, c->column);
    BASE_ASSERT(column); /* guaranteed by schema validation */
    const struct model_type *type = column->type;
    size_t width = 1 + (size_t)c->extra_column_count;
    put_text(w, width > 1 ? "(" : "");
    put_names(w, column, width);
    put_text(w, width > 1 ? ")" : "");
    put_text(w, tests[c->test]);
    if (c->test == MODEL_VIEW_IN || width > 1)
        put_operands(w, column, width, c->value);
    else if (c->test == MODEL_VIEW_CONTAINS)
        put_literal(w, type->params[type->kind == MODEL_TYPE_MAP ? 1 : 0], c->value);
    else if (c->test == MODEL_VIEW_CONTAINS_KEY)
        put_literal(w, type->params[0], c->value);
    else if (c->test != MODEL_VIEW_NOT_NULL)
        put_literal(w, type, c->value);
    put_text(w, c->test == MODEL_VIEW_IN ? ")" : "");
}

static void put_where(struct writer *w, const struct model_table *view,
                      const struct model_table *table)
{
    for (size_t i = 0; i < view->view->condition_count; i++) {
        put_text(w, i ? " AND " : "");
        put_condition(w, table, &view->view->conditions[i]);
    }
}

int cql_describe_view_where(const struct model_table *view, const struct model_table *table,
                            struct base_buf *out)
{
    size_t start = out->len;
    struct writer w = {.out = out};
    put_where(&w, view, table);
    return finish_output(&w, start);
}

int cqli_describe_view(const struct model_table *view, const struct model_table *table,
                       bool internals, struct base_buf *out)
{
    size_t start = out->len;
    struct writer w = {.out = out};
    put_text(&w, "CREATE MATERIALIZED VIEW ");
    put_qualified(&w, view->keyspace, view->name);
    put_text(&w, " AS\n    SELECT ");
    if (view->view->all_columns)
        put_text(&w, "*");
    else
        put_names(&w, view->columns, view->column_count);
    put_text(&w, "\n    FROM ");
    put_qualified(&w, table->keyspace, table->name);
    put_text(&w, "\n    WHERE ");
    put_where(&w, view, table);
    put_text(&w, "\n    ");
    put_primary_key(&w, view);
    put_text(&w, "\n");
    if (internals)
        put_id(&w, view);
    if (view->clustering_count)
        put_clustering_order(&w, view);
    put_table_options(&w, &view->options, true);
    put_text(&w, ";");
    return finish_output(&w, start);
}

int cql_describe_view(const struct model_table *view, const struct model_table *table,
                      struct base_buf *out)
{
    return cqli_describe_view(view, table, false, out);
}

int cqli_describe_virtual_keyspace(const struct model_keyspace *keyspace, struct base_buf *out)
{
    size_t start = out->len;
    struct writer w = {.out = out};
    put_text(&w, "/*\nWarning: Keyspace ");
    put_name(&w, keyspace->name);
    put_text(&w, " is a virtual keyspace and cannot be recreated with CQL.\nStructure, for "
                 "reference:\nVIRTUAL KEYSPACE ");
    put_name(&w, keyspace->name);
    put_text(&w, ";\n*/");
    return finish_output(&w, start);
}

static void put_index_options(struct writer *w, const struct model_index *index)
{
    struct model_option items[MODEL_INDEX_OPTION_COUNT];
    struct model_options options = {items, 0};
    for (size_t i = 0; i < MODEL_INDEX_OPTION_COUNT; i++) {
        const char *value = model_index_get_option(index, &model_index_options[i]);
        if (value)
            items[options.count++] = (struct model_option){
                base_slice_str(model_index_options[i].name), base_slice_str(value)};
    }
    if (options.count) {
        put_text(w, " WITH OPTIONS = ");
        put_map(w, &options, NULL);
    }
}

int cql_describe_index(const struct model_table *table, const struct model_index *index,
                       struct base_buf *out)
{
    static const char *const targets[] = {[MODEL_INDEX_VALUES] = "values(",
                                          [MODEL_INDEX_KEYS] = "keys(",
                                          [MODEL_INDEX_ENTRIES] = "entries(",
                                          [MODEL_INDEX_FULL] = "full("};
    size_t start = out->len;
    struct writer w = {.out = out};
    const struct model_column *column = model_table_column_by_id(table, index->column);
    BASE_ASSERT(column);
    put_text(&w, index->index_class.len ? "CREATE CUSTOM INDEX " : "CREATE INDEX ");
    put_name(&w, index->name);
    put_text(&w, " ON ");
    put_qualified(&w, table->keyspace, table->name);
    put_text(&w, " (");
    if (index->target != MODEL_INDEX_VALUE)
        put_text(&w, targets[index->target]);
    put_name(&w, column->name);
    put_text(&w, index->target != MODEL_INDEX_VALUE ? "))" : ")");
    if (index->index_class.len) {
        put_text(&w, " USING ");
        put_string(&w, index->index_class);
        put_index_options(&w, index);
    }
    put_text(&w, ";");
    return finish_output(&w, start);
}

/* Scripts for snapshots. */

/* Completes the CREATE statement that begins at `start` and has been written with the result `rc`:
 * inserts IF NOT EXISTS after `keyword`, and ends the line. */
static void finish_create(struct writer *w, size_t start, const char *keyword, int rc)
{
    static const char clause[] = " IF NOT EXISTS";
    const size_t clause_len = sizeof clause - 1, len = strlen(keyword);
    if (w->rc == BASE_OK)
        w->rc = rc;
    put_text(w, "\n");
    put_text(w, clause); /* makes room */
    if (w->rc != BASE_OK)
        return;
    uint8_t *at = w->out->data + start, *end = w->out->data + w->out->len - clause_len;
    while (memcmp(at, keyword, len) != 0)
        at++;
    at += len;
    memmove(at + clause_len, at, (size_t)(end - at));
    memcpy(at, clause, clause_len);
}

/* Writes the user-defined types in `type`, each after those that it uses. `is_written` has a flag
 * for each type of the keyspace. */
static void put_used_types(struct writer *w, const struct model_keyspace *keyspace,
                           const struct model_type *type, bool *is_written)
{
    const struct model_user_type *user = NULL;
    for (size_t i = 0; type->kind == MODEL_TYPE_UDT && i < keyspace->type_count; i++) {
        if (!base_slice_equal(keyspace->types[i].name, type->name))
            continue;
        if (is_written[i])
            return;
        is_written[i] = true;
        user = &keyspace->types[i];
    }
    for (uint32_t i = 0; i < type->param_count; i++)
        put_used_types(w, keyspace, type->params[i], is_written);
    const size_t start = w->out->len;
    if (user)
        finish_create(w, start, "TYPE", cql_describe_type(user, w->out));
}

int cql_describe_table_script(const struct model_schema *schema, const struct model_table *table,
                              struct base_buf *out)
{
    const struct model_keyspace *keyspace = model_schema_keyspace(schema, table->keyspace);
    const size_t script_start = out->len;
    struct writer w = {.out = out};
    bool *is_written = calloc(keyspace->type_count + 1, sizeof *is_written);
    if (!is_written)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < table->column_count; i++)
        put_used_types(&w, keyspace, table->columns[i].type, is_written);
    free(is_written);
    size_t start = out->len;
    if (table->view)
        finish_create(&w, start, "VIEW",
                      cqli_describe_view(table,
                                         model_schema_table_by_id(schema, table->view->table_id),
                                         true, out));
    else
        finish_create(&w, start, "TABLE", describe_table(table, false, true, true, out));
    for (size_t i = 0; i < table->index_count; i++) {
        start = out->len;
        finish_create(&w, start, "INDEX", cql_describe_index(table, &table->indexes[i], out));
    }
    return finish_output(&w, script_start);
}

int cql_describe_keyspace_script(const struct model_keyspace *keyspace, struct base_buf *out)
{
    const size_t start = out->len;
    struct writer w = {.out = out};
    finish_create(&w, start, "KEYSPACE", cql_describe_keyspace(keyspace, out));
    return finish_output(&w, start);
}
