/* Formats schema objects as CQL CREATE statements. Parsing the output yields the same schema, which
 * a test verifies, so names and strings are quoted wherever necessary. */
#include "cql/ddl/describe.h"
#include "cql/cql.h"
#include "cql/ddl/ddl_private.h"
#include "model/schema/constraint.h"
#include "model/schema/index_options.h"
#include "model/schema/mask.h"
#include "model/schema/sql_definition.h"
#include "model/schema/table_options.h"
#include "model/type/type.h"

static void put_name(struct base_buf *out, struct base_slice name)
{
    base_buf_record(out, cql_put_identifier(name, out));
}

static void put_qualified(struct base_buf *out, struct base_slice keyspace, struct base_slice name)
{
    put_name(out, keyspace);
    base_buf_add_str(out, ".");
    put_name(out, name);
}

static void put_type(struct base_buf *out, const struct model_type *type)
{
    base_buf_record(out, model_type_print_in_schema(type, out));
}

static void put_string(struct base_buf *out, struct base_slice s)
{
    base_buf_record(out, model_put_in_quotes(out, '\'', s));
}

static void put_double(struct base_buf *out, double v)
{
    uint8_t bytes[8];
    uint64_t bits;
    memcpy(&bits, &v, sizeof bits);
    base_put_be64(bytes, bits);
    /* printf would depend on the host process's locale. */
    base_buf_record(out, model_value_to_text(model_type_scalar(MODEL_TYPE_DOUBLE),
                                             base_slice(bytes, sizeof bytes), out, NULL));
}

/* Writes an option map. If `package` is not NULL, it is prepended to the value of the "class"
 * option, as Cassandra prints it. */
static void put_map(struct base_buf *out, const struct model_options *options, const char *package)
{
    base_buf_add_str(out, "{");
    for (size_t i = 0; i < options->count; i++) {
        base_buf_add_str(out, i ? ", " : "");
        put_string(out, options->items[i].key);
        base_buf_add_str(out, ": ");
        if (package && base_slice_equal(options->items[i].key, BASE_SLICE_LIT("class"))) {
            /* The value is a known class name, which needs no escaping. */
            base_buf_addf(out, "'%s.%.*s'", package, BASE_SLICE_ARG(options->items[i].value));
        } else {
            put_string(out, options->items[i].value);
        }
    }
    base_buf_add_str(out, "}");
}

/* The object of a COMMENT ON or SECURITY LABEL statement. Unused names are empty. */
struct annotated {
    const char *kind;
    struct base_slice names[3];
};

/* Writes the statement that sets `text`, unless that is empty. */
static void put_annotation_text(struct base_buf *out, const char *verb, struct annotated object,
                                struct base_slice text)
{
    if (!text.len)
        return;
    base_buf_addf(out, "\n%s ON %s", verb, object.kind);
    for (size_t i = 0; i < BASE_COUNT(object.names) && object.names[i].len; i++) {
        base_buf_add_str(out, i ? "." : " ");
        put_name(out, object.names[i]);
    }
    base_buf_add_str(out, " IS ");
    put_string(out, text);
    base_buf_add_str(out, ";");
}

static void put_annotation(struct base_buf *out, struct annotated object,
                           struct model_annotation annotation)
{
    put_annotation_text(out, "COMMENT", object, annotation.comment);
    put_annotation_text(out, "SECURITY LABEL", object, annotation.label);
}

/* Returns the object of entry `i` of the type's annotations. */
static struct annotated get_annotated_in_type(const struct model_user_type *user, size_t i)
{
    return i ? (struct annotated){"FIELD",
                                  {user->keyspace, user->name, user->type->field_names[i - 1]}}
             : (struct annotated){"TYPE", {user->keyspace, user->name}};
}

/* As in Cassandra, all comments of a type precede its labels. */
static void put_type_annotations(struct base_buf *out, const struct model_user_type *user)
{
    const struct model_annotation *all = user->type->annotations;
    for (size_t i = 0; all && i <= user->type->param_count; i++)
        put_annotation_text(out, "COMMENT", get_annotated_in_type(user, i), all[i].comment);
    for (size_t i = 0; all && i <= user->type->param_count; i++)
        put_annotation_text(out, "SECURITY LABEL", get_annotated_in_type(user, i), all[i].label);
}

/* The table's own comment is among its options. It is repeated only if COMMENT ON has set it,
 * because Cassandra 5 cannot parse that statement. */
static void put_table_annotations(struct base_buf *out, const struct model_table *t)
{
    const struct annotated table = {"TABLE", {t->keyspace, t->name}};
    if (t->options.has_comment_statement)
        put_annotation_text(out, "COMMENT", table, t->options.comment);
    put_annotation_text(out, "SECURITY LABEL", table, t->label);
    for (size_t i = 0; i < t->column_count; i++)
        put_annotation(out,
                       (struct annotated){"COLUMN", {t->keyspace, t->name, t->columns[i].name}},
                       t->columns[i].annotation);
}

int cql_describe_map(const struct model_options *options, struct base_buf *out)
{
    size_t start = out->len;
    put_map(out, options, NULL);
    return base_buf_end_or_undo(out, start);
}

int cql_describe_keyspace(const struct model_keyspace *keyspace, struct base_buf *out)
{
    size_t start = out->len;
    base_buf_add_str(out, "CREATE KEYSPACE ");
    put_name(out, keyspace->name);
    base_buf_add_str(out, " WITH replication = ");
    put_map(out, &keyspace->replication, NULL);
    base_buf_add_str(out, "  AND durable_writes = "); /* Cassandra prints two spaces here. */
    base_buf_add_str(out, keyspace->durable_writes ? "true;" : "false;");
    put_annotation(out, (struct annotated){"KEYSPACE", {keyspace->name}}, keyspace->annotation);
    return base_buf_end_or_undo(out, start);
}

int cql_describe_type(const struct model_user_type *type, struct base_buf *out)
{
    size_t start = out->len;
    base_buf_add_str(out, "CREATE TYPE ");
    put_qualified(out, type->keyspace, type->name);
    base_buf_add_str(out, " (");
    for (uint32_t i = 0; i < type->type->param_count; i++) {
        base_buf_add_str(out, i ? ",\n    " : "\n    ");
        put_name(out, type->type->field_names[i]);
        base_buf_add_str(out, " ");
        put_type(out, type->type->params[i]);
    }
    base_buf_add_str(out, "\n);");
    put_type_annotations(out, type);
    return base_buf_end_or_undo(out, start);
}

static void put_names(struct base_buf *out, const struct model_column *columns, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        base_buf_add_str(out, i ? ", " : "");
        put_name(out, columns[i].name);
    }
}

static void put_column(struct base_buf *out, struct base_slice name, const struct model_type *type,
                       bool is_static)
{
    put_name(out, name);
    base_buf_add_str(out, " ");
    put_type(out, type);
    base_buf_add_str(out, is_static ? " static" : "");
}

static void put_check(struct base_buf *out, const struct model_column *column)
{
    if (!column->check.len)
        return;
    BASE_AUTO_BUF(name, 2 * column->name.len + 2);
    base_buf_record(out, cql_put_identifier(column->name, &name));
    base_buf_add_str(out, " CHECK ");
    model_check_print(column, base_buf_view(&name), out);
}

static void put_literal(struct base_buf *out, const struct model_type *type,
                        struct base_slice value);

static void put_mask(struct base_buf *out, const struct model_column *column)
{
    struct model_mask mask;
    if (!model_mask_decode(column, &mask))
        return;
    base_buf_addf(out, " MASKED WITH system.%.*s(", BASE_SLICE_ARG(mask.function));
    for (size_t i = 0; i < mask.count; i++) {
        base_buf_add_str(out, i ? ", " : "");
        if (mask.arguments[i].is_null)
            base_buf_add_str(out, "null");
        else
            put_literal(out, mask.arguments[i].type, mask.arguments[i].value);
    }
    base_buf_add_str(out, ")");
}

static void put_live_column(struct base_buf *out, const struct model_column *column)
{
    put_column(out, column->name, column->type, column->kind == MODEL_COLUMN_STATIC);
    put_mask(out, column);
    put_check(out, column);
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

static void put_primary_key(struct base_buf *out, const struct model_table *t)
{
    base_buf_add_str(out, "PRIMARY KEY (");
    base_buf_add_str(out, t->partition_key_count > 1 ? "(" : "");
    put_names(out, t->columns, t->partition_key_count);
    base_buf_add_str(out, t->partition_key_count > 1 ? ")" : "");
    base_buf_add_str(out, t->clustering_count ? ", " : "");
    put_names(out, t->columns + t->partition_key_count, t->clustering_count);
    base_buf_add_str(out, ")");
}

/* Writes the column definitions and the primary key. As in Cassandra, multi-cell columns come last
 * among the static and among the regular columns. With `internals`, a dropped column appears with
 * its first definition, and the statements written by put_drops() drop it and add it again. */
static void put_columns(struct base_buf *out, const struct model_table *t, bool internals)
{
    bool has_single_key = t->partition_key_count == 1 && t->clustering_count == 0;
    const char *separator = "\n    ";

    /* Each kind of column gets two passes: one for single-cell columns and one for the others. */
    for (int pass = 0; pass < 2 * (MODEL_COLUMN_REGULAR + 1); pass++)
        for (size_t i = 0; i < t->column_count; i++) {
            const struct model_column *column = &t->columns[i];
            if ((int)column->kind != pass / 2 ||
                model_type_is_multicell(column->type) != (pass % 2 == 1) ||
                (internals && find_next_drop(t, column->name, 0)))
                continue;
            base_buf_add_str(out, separator);
            put_live_column(out, column);
            base_buf_add_str(out, has_single_key && i == 0 ? " PRIMARY KEY" : "");
            separator = ",\n    ";
        }

    for (size_t i = 0; internals && i < t->dropped_count; i++) {
        const struct model_dropped_column *drop = &t->dropped[i];
        if (find_next_drop(t, drop->name, 0) != drop)
            continue;
        base_buf_add_str(out, separator);
        put_column(out, drop->name, drop->type, drop->is_static);
    }

    if (has_single_key)
        return;
    base_buf_add_str(out, ",\n    ");
    put_primary_key(out, t);
}

/* Writes the dropped column with this id, if it is the first definition of its name. */
static void put_first_definition(struct base_buf *out, const struct model_table *t, uint32_t id)
{
    const struct model_dropped_column *drop = t->dropped;
    while (drop->id != id)
        drop++;
    if (find_next_drop(t, drop->name, 0) != drop)
        return;
    put_column(out, drop->name, drop->type, drop->is_static);
    base_buf_add_str(out, ",\n    ");
}

/* Writes the columns in the order of their ids. `internals` works as in put_columns(). */
static void put_columns_as_declared(struct base_buf *out, const struct model_table *t,
                                    bool internals)
{
    size_t dropped = internals ? 0 : t->dropped_count;
    base_buf_add_str(out, "\n    ");
    for (size_t i = 0; i < t->column_count; i++) {
        const struct model_column *column = &t->columns[t->columns_by_id[i]];
        while (dropped < t->dropped_count && t->drop_filters[dropped].id <= column->id)
            put_first_definition(out, t, t->drop_filters[dropped++].id);
        if (internals && find_next_drop(t, column->name, 0))
            continue;
        put_live_column(out, column);
        base_buf_add_str(out, ",\n    ");
    }
    while (dropped < t->dropped_count)
        put_first_definition(out, t, t->drop_filters[dropped++].id);
    put_primary_key(out, t);
}

static void put_alter(struct base_buf *out, const struct model_table *t, const char *action)
{
    base_buf_add_str(out, "\nALTER TABLE ");
    put_qualified(out, t->keyspace, t->name);
    base_buf_addf(out, " %s ", action);
}

int cql_describe_check(const struct model_table *table, const struct model_column *column,
                       struct base_buf *out)
{
    size_t start = out->len;
    put_alter(out, table, "ALTER");
    put_name(out, column->name);
    put_check(out, column);
    return base_buf_end_or_undo(out, start);
}

/* Writes the ALTER TABLE statements that replay the history of each dropped column name, in
 * order. */
static void put_drops(struct base_buf *out, const struct model_table *t)
{
    for (size_t i = 0; i < t->dropped_count; i++) {
        struct base_slice name = t->dropped[i].name;
        const struct model_dropped_column *drop = find_next_drop(t, name, 0), *next;
        const struct model_column *current = model_table_column(t, name);
        if (drop != &t->dropped[i])
            continue;

        for (; drop; drop = next) {
            put_alter(out, t, "DROP");
            put_name(out, name);
            base_buf_addf(out, " USING TIMESTAMP %lld;", (long long)drop->dropped_us);
            next = find_next_drop(t, name, drop->id);
            if (next) {
                put_alter(out, t, "ADD");
                put_column(out, name, next->type, next->is_static);
                base_buf_add_str(out, ";");
            }
        }

        if (current) {
            put_alter(out, t, "ADD");
            put_live_column(out, current);
            base_buf_add_str(out, ";");
        }
    }
}

/* Writes WITH before the first option and AND before each later one, and sets *has_option. */
static void put_with(struct base_buf *out, bool *has_option)
{
    base_buf_add_str(out, *has_option ? "\n    AND " : " WITH ");
    *has_option = true;
}

static void put_option(struct base_buf *out, bool *has_option, const char *name)
{
    put_with(out, has_option);
    base_buf_addf(out, "%s = ", name);
}

static void put_id(struct base_buf *out, bool *has_option, const struct model_table *table)
{
    struct base_slice id = base_slice(table->id.bytes, sizeof table->id.bytes);
    put_option(out, has_option, "ID");
    base_buf_record(out, model_value_to_text(model_type_scalar(MODEL_TYPE_UUID), id, out, NULL));
}

/* Writes the table options. A view omits default_time_to_live because its rows expire with those of
 * the base table. `is_portable` omits the newer options while they have their defaults. Those that
 * are as in `old` are omitted too, unless that is NULL. */
static void put_options_since(struct base_buf *out, bool *has_option,
                              const struct model_table_options *o,
                              const struct model_table_options *old, bool is_view, bool is_portable)
{
    struct model_table_options defaults;
    model_table_options_default(&defaults);

    for (size_t i = 0; i < model_table_option_count; i++) {
        const struct model_table_option *row = &model_table_option_list[i];
        if (is_view && row->offset == offsetof(struct model_table_options, default_time_to_live_s))
            continue;
        union model_table_option_ref at = model_table_option_get_ref(o, row);
        /* Cassandra 5 lacks an option that has `on`, so it is omitted when off. */
        if (old ? model_table_option_equal(row, o, old) : row->on && !*at.flag)
            continue;
        if (is_portable && row->in_schema == MODEL_OPTION_UNLESS_DEFAULT &&
            model_table_option_equal(row, o, &defaults))
            continue;

        put_option(out, has_option, row->name);
        switch (row->kind) {
        case MODEL_OPTION_I32:
            base_buf_addf(out, "%d", *at.i32);
            break;
        case MODEL_OPTION_DOUBLE:
            put_double(out, *at.number);
            break;
        case MODEL_OPTION_BOOL:
            if (row->on)
                put_string(out, base_slice_str(*at.flag ? row->on : "off"));
            else
                base_buf_add_str(out, *at.flag ? "true" : "false");
            break;
        case MODEL_OPTION_TEXT:
            put_string(out, *at.text);
            break;
        case MODEL_OPTION_MAP:
            put_map(out, at.map, row->package);
            break;
        }
    }
}

static void put_table_options(struct base_buf *out, bool *has_option,
                              const struct model_table_options *o, bool is_view, bool is_portable)
{
    put_options_since(out, has_option, o, NULL, is_view, is_portable);
}

int cql_describe_changed_options(const struct model_table_options *old,
                                 const struct model_table_options *now, struct base_buf *out)
{
    size_t start = out->len;
    put_options_since(out, &(bool){false}, now, old, false, false);
    return base_buf_end_or_undo(out, start);
}

int cql_describe_column(const struct model_column *column, struct base_buf *out)
{
    size_t start = out->len;
    put_live_column(out, column);
    return base_buf_end_or_undo(out, start);
}

static void put_clustering_order(struct base_buf *out, bool *has_option,
                                 const struct model_table *t)
{
    put_with(out, has_option);
    base_buf_add_str(out, "CLUSTERING ORDER BY (");
    for (size_t i = 0; i < t->clustering_count; i++) {
        const struct model_column *column = &t->columns[t->partition_key_count + i];
        base_buf_add_str(out, i ? ", " : "");
        put_name(out, column->name);
        base_buf_add_str(out, column->descending ? " DESC" : " ASC");
    }
    base_buf_add_str(out, ")");
}

int cqli_describe_table(const struct model_table *table, bool is_virtual, bool internals,
                        bool as_declared, struct base_buf *out)
{
    size_t start = out->len;

    if (is_virtual) {
        base_buf_add_str(out, "/*\nWarning: Table ");
        put_qualified(out, table->keyspace, table->name);
        base_buf_add_str(
            out,
            " is a virtual table and cannot be recreated with CQL.\nStructure, for reference:\n");
    }

    base_buf_add_str(out, is_virtual ? "VIRTUAL TABLE " : "CREATE TABLE ");
    put_qualified(out, table->keyspace, table->name);
    base_buf_add_str(out, " (");
    /* A cassandra:// client learns from this text in which order SQL sees the columns. */
    if (as_declared || (table->columns_by_id && model_table_has_column_order(table)))
        put_columns_as_declared(out, table, internals);
    else
        put_columns(out, table, internals);
    base_buf_add_str(out, "\n)");

    bool has_option = false;
    if (internals && !(as_declared && model_table_has_counters(table)))
        put_id(out, &has_option, table); /* see cql_describe_table_script() */
    if (table->options.compact) {
        put_with(out, &has_option);
        base_buf_add_str(out, "COMPACT STORAGE");
    }
    if (table->clustering_count)
        put_clustering_order(out, &has_option, table);
    if (is_virtual) {
        put_option(out, &has_option, "comment");
        put_string(out, table->options.comment);
    } else {
        put_table_options(out, &has_option, &table->options, false, as_declared && !internals);
    }

    base_buf_add_str(out, is_virtual ? ";\n*/" : ";");
    if (internals)
        put_drops(out, table);
    put_table_annotations(out, table);
    return base_buf_end_or_undo(out, start);
}

int cql_describe_table_as_declared(const struct model_table *table, struct base_buf *out)
{
    return cqli_describe_table(table, false, false, true, out);
}

int cql_describe_table(const struct model_table *table, struct base_buf *out)
{
    return cqli_describe_table(table, false, false, false, out);
}

/* Writes a value as a CQL literal. */
static void put_literal(struct base_buf *out, const struct model_type *type,
                        struct base_slice value)
{
    bool is_scalar = model_type_scalar(type->kind);
    if (value.len == 0 && is_scalar && !model_type_is_string(type)) {
        base_buf_add_str(out, "blob_as_"); /* The empty value of other types has no literal. */
        base_buf_record(out, model_type_print(type, out));
        base_buf_add_str(out, "(0x)");
        return;
    }
    BASE_AUTO_BUF(text, out->len_max);
    base_buf_record(out, model_value_to_text(type, value, &text, NULL));
    if (is_scalar && model_type_traits[type->kind]->literals & MODEL_LITERAL_STRING)
        put_string(out, base_buf_view(&text));
    else
        base_buf_add_slice(out, base_buf_view(&text));
}

/* Writes the sequence of values of an IN or multi-column relation on `width` columns. */
static void put_operands(struct base_buf *out, const struct model_column *columns, size_t width,
                         struct base_slice operands)
{
    struct base_reader in = base_reader(operands);
    struct base_slice value;
    for (size_t i = 0; base_reader_left(&in) && base_get_bytes(&in, &value); i++) {
        base_buf_add_str(out, i ? ", " : "");
        base_buf_add_str(out, width > 1 && i % width == 0 ? "(" : "");
        put_literal(out, columns[i % width].type, value);
        base_buf_add_str(out, width > 1 && i % width == width - 1 ? ")" : "");
    }
}

static void put_condition(struct base_buf *out, const struct model_table *table,
                          const struct model_view_condition *c)
{
    static const char *const tests[] = {[MODEL_VIEW_NOT_NULL] = " IS NOT NULL",
                                        [MODEL_VIEW_EQ] = " = ",
                                        [MODEL_VIEW_LT] = " < ",
                                        [MODEL_VIEW_LE] = " <= ",
                                        [MODEL_VIEW_GT] = " > ",
                                        [MODEL_VIEW_GE] = " >= ",
                                        [MODEL_VIEW_IN] = " IN (",
                                        [MODEL_VIEW_LIKE] = " LIKE ",
                                        [MODEL_VIEW_CONTAINS] = " CONTAINS ",
                                        [MODEL_VIEW_CONTAINS_KEY] = " CONTAINS KEY "};
    const struct model_column *column = model_table_column_by_id(table, c->column);
    BASE_ASSERT(column); /* guaranteed by schema validation */
    const struct model_type *type = column->type;
    size_t width = 1 + (size_t)c->extra_column_count;

    base_buf_add_str(out, width > 1 ? "(" : "");
    put_names(out, column, width);
    base_buf_add_str(out, width > 1 ? ")" : "");

    if (c->is_negated && c->test == MODEL_VIEW_EQ)
        base_buf_add_str(out, " != ");
    else
        base_buf_addf(out, "%s%s", c->is_negated ? " NOT" : "", tests[c->test]);

    if (c->test == MODEL_VIEW_IN || width > 1)
        put_operands(out, column, width, c->value);
    else if (c->test == MODEL_VIEW_CONTAINS)
        put_literal(out, type->params[type->kind == MODEL_TYPE_MAP ? 1 : 0], c->value);
    else if (c->test == MODEL_VIEW_CONTAINS_KEY)
        put_literal(out, type->params[0], c->value);
    else if (c->test != MODEL_VIEW_NOT_NULL)
        put_literal(out, type, c->value);
    base_buf_add_str(out, c->test == MODEL_VIEW_IN ? ")" : "");
}

int cql_describe_view_where(const struct model_table *view, const struct model_table *table,
                            struct base_buf *out)
{
    size_t start = out->len;
    for (size_t i = 0; i < view->view->condition_count; i++) {
        base_buf_add_str(out, i ? " AND " : "");
        put_condition(out, table, &view->view->conditions[i]);
    }
    return base_buf_end_or_undo(out, start);
}

static int put_view(const struct model_table *view, const struct model_table *table, bool internals,
                    bool is_portable, struct base_buf *out)
{
    size_t start = out->len;

    base_buf_add_str(out, "CREATE MATERIALIZED VIEW ");
    put_qualified(out, view->keyspace, view->name);
    base_buf_add_str(out, " AS\n    SELECT ");
    if (view->view->all_columns)
        base_buf_add_str(out, "*");
    else
        put_names(out, view->columns, view->column_count);

    base_buf_add_str(out, "\n    FROM ");
    put_qualified(out, table->keyspace, table->name);
    base_buf_add_str(out, "\n    WHERE ");
    base_buf_record(out, cql_describe_view_where(view, table, out));
    base_buf_add_str(out, "\n    ");
    put_primary_key(out, view);
    base_buf_add_str(out, "\n");

    bool has_option = false;
    if (internals)
        put_id(out, &has_option, view);
    if (view->clustering_count)
        put_clustering_order(out, &has_option, view);
    put_table_options(out, &has_option, &view->options, true, is_portable);
    base_buf_add_str(out, ";");
    return base_buf_end_or_undo(out, start);
}

int cqli_describe_view(const struct model_table *view, const struct model_table *table,
                       bool internals, struct base_buf *out)
{
    return put_view(view, table, internals, false, out);
}

int cql_describe_portable_view(const struct model_table *view, const struct model_table *table,
                               struct base_buf *out)
{
    return put_view(view, table, false, true, out);
}

int cql_describe_view(const struct model_table *view, const struct model_table *table,
                      struct base_buf *out)
{
    return cqli_describe_view(view, table, false, out);
}

int cqli_describe_virtual_keyspace(const struct model_keyspace *keyspace, struct base_buf *out)
{
    size_t start = out->len;
    base_buf_add_str(out, "/*\nWarning: Keyspace ");
    put_name(out, keyspace->name);
    base_buf_add_str(out,
                     " is a virtual keyspace and cannot be recreated with CQL.\nStructure, for "
                     "reference:\nVIRTUAL KEYSPACE ");
    put_name(out, keyspace->name);
    base_buf_add_str(out, ";\n*/");
    return base_buf_end_or_undo(out, start);
}

static void put_index_options(struct base_buf *out, const struct model_index *index)
{
    struct model_option items[MODEL_INDEX_OPTION_COUNT + 1];
    char metric[MODEL_METRIC_NAME_LEN_MAX];
    struct model_options options = {items, 0};

    for (size_t i = 0; i < MODEL_INDEX_OPTION_COUNT; i++) {
        const char *value = model_index_get_option(index, &model_index_options[i]);
        if (value)
            items[options.count++] = (struct model_option){
                base_slice_str(model_index_options[i].name), base_slice_str(value)};
    }
    if (index->metric_spelling)
        items[options.count++] = (struct model_option){BASE_SLICE_LIT("similarity_function"),
                                                       model_index_spell_metric(index, metric)};
    if (index->sasi_options.count)
        options = index->sasi_options;

    if (options.count) {
        base_buf_add_str(out, " WITH OPTIONS = ");
        put_map(out, &options, NULL);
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
    const struct model_column *column = model_table_column_by_id(table, index->column);
    BASE_ASSERT(column);

    base_buf_add_str(out, index->index_class.len ? "CREATE CUSTOM INDEX " : "CREATE INDEX ");
    put_name(out, index->name);
    base_buf_add_str(out, " ON ");
    put_qualified(out, table->keyspace, table->name);
    base_buf_add_str(out, " (");
    if (index->target != MODEL_INDEX_VALUE)
        base_buf_add_str(out, targets[index->target]);
    put_name(out, column->name);
    base_buf_add_str(out, index->target != MODEL_INDEX_VALUE ? "))" : ")");

    if (index->index_class.len) {
        base_buf_add_str(out, " USING ");
        put_string(out, index->index_class);
        put_index_options(out, index);
    }
    base_buf_add_str(out, ";");
    return base_buf_end_or_undo(out, start);
}

/* Scripts for snapshots. */

/* Completes the CREATE statement that begins at `start` and has been written with the result `rc`:
 * inserts IF NOT EXISTS after `keyword`, and ends the line. */
static void finish_create(struct base_buf *out, size_t start, const char *keyword, int rc)
{
    static const char clause[] = " IF NOT EXISTS";
    const size_t clause_len = sizeof clause - 1, len = strlen(keyword);
    base_buf_record(out, rc);
    base_buf_add_str(out, "\n");
    base_buf_add_str(out, clause); /* makes room */
    if (out->failure)
        return;
    uint8_t *at = out->data + start, *end = out->data + out->len - clause_len;
    while (memcmp(at, keyword, len) != 0)
        at++;
    at += len;
    memmove(at + clause_len, at, (size_t)(end - at));
    memcpy(at, clause, clause_len);
}

/* Writes the user-defined types in `type`, each after those that it uses. `is_written` has a flag
 * for each type of the keyspace. */
static void put_used_types(struct base_buf *out, const struct model_keyspace *keyspace,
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
        put_used_types(out, keyspace, type->params[i], is_written);
    const size_t start = out->len;
    if (user)
        finish_create(out, start, "TYPE", cql_describe_type(user, out));
}

int cql_describe_table_script(const struct model_schema *schema, const struct model_table *table,
                              struct base_buf *out)
{
    const struct model_keyspace *keyspace = model_schema_keyspace(schema, table->keyspace);
    const size_t script_start = out->len;

    bool *is_written = calloc(keyspace->type_count + 1, sizeof *is_written);
    if (!is_written)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < table->column_count; i++)
        put_used_types(out, keyspace, table->columns[i].type, is_written);
    free(is_written);

    size_t start = out->len;
    if (table->view)
        finish_create(out, start, "VIEW",
                      cqli_describe_view(table,
                                         model_schema_table_by_id(schema, table->view->table_id),
                                         true, out));
    else
        finish_create(out, start, "TABLE", cqli_describe_table(table, false, true, true, out));

    for (size_t i = 0; i < table->index_count; i++) {
        start = out->len;
        finish_create(out, start, "INDEX", cql_describe_index(table, &table->indexes[i], out));
    }
    return base_buf_end_or_undo(out, script_start);
}

int cql_describe_keyspace_script(const struct model_keyspace *keyspace, struct base_buf *out)
{
    const size_t start = out->len;
    finish_create(out, start, "KEYSPACE", cql_describe_keyspace(keyspace, out));
    return base_buf_end_or_undo(out, start);
}
