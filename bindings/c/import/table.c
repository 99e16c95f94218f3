/* Matches the columns of a frame with those of its table, and creates a table that is missing. */
#include "bindings/c/import/load.h"

#include <stdio.h>

#include "base/checksum.h"
#include "base/json.h"
#include "cql/ddl/describe.h"
#include "model/schema/sql_definition.h"
#include "model/schema/table_changes.h"
#include "model/sql/column.h"
#include "model/sql/text/definition.h"
#include "model/sql/text/token.h"
#include "model/type/key.h"
#include "node/query/create_table.h"

#define STATEMENT_SIZE_MAX (16u << 20)

static int fail_column(struct capi_load *load, struct base_slice name, const char *problem)
{
    return base_err_set(load->err, BASE_E_INVALID, "column %.*s %s", BASE_SLICE_ARG(name), problem);
}

/* Returns the column of the frame with this name, or NULL. Case is ignored unless that would be
 * ambiguous, in the frame or in the table. */
static const struct capi_source *find_field(const struct capi_load *load, struct base_slice name)
{
    const struct capi_source *similar = NULL;
    size_t count = 0;
    for (uint32_t i = 0; i < load->frame.child_count; i++) {
        const struct capi_source *field = &load->frame.children[i];
        if (field == load->ttl || field == load->writetime ||
            !base_slice_equal_nocase(field->name, name))
            continue;
        if (base_slice_equal(field->name, name))
            return field;
        similar = count++ ? NULL : field;
    }
    for (size_t i = 0; similar && load->table && i < load->table->column_count; i++)
        count += base_slice_equal_nocase(load->table->columns[i].name, name);
    return count <= 2 ? similar : NULL;
}

static const struct capi_target *find_target(const struct capi_load *load,
                                             const struct capi_source *field)
{
    for (size_t i = 0; i < load->target_count; i++)
        if (load->targets[i].field == field)
            return &load->targets[i];
    return NULL;
}

static bool is_used(const struct capi_load *load, const struct capi_source *field)
{
    return find_target(load, field) || field == load->ttl || field == load->writetime;
}

/* Sets *out to the column that an option names, or to NULL if `name` is NULL. */
static int require_field(struct capi_load *load, const char *name, const struct capi_source **out)
{
    *out = name ? find_field(load, base_slice_str(name)) : NULL;
    return *out || !name ? BASE_OK : fail_column(load, base_slice_str(name), "is not in the frame");
}

static const char *get_key_name(const struct ringlet_import_options *options, size_t i)
{
    return i < options->partition_key_count
               ? options->partition_key[i]
               : options->clustering_key[i - options->partition_key_count];
}

/* Inferring types. */

/* Implements model_type_resolver. A type that the keyspace lacks has no fields yet. */
static const struct model_type *resolve_user_type(void *ctx, struct base_slice keyspace,
                                                  struct base_slice name)
{
    struct capi_load *load = ctx;
    const struct model_user_type *known = model_schema_type(load->schema, load->keyspace, name);
    (void)keyspace;
    return known ? known->type
                 : model_type_copy(&load->arena,
                                   &(struct model_type){.kind = MODEL_TYPE_UDT, .name = name});
}

/* Recognizes the structs that stand for durations and tuples. */
static enum model_type_kind infer_kind(const struct capi_source *field)
{
    static const char *const parts[] = {"months", "days", "nanoseconds"};
    bool is_duration = field->child_count == BASE_COUNT(parts), is_tuple = true;
    if (field->format.family != CAPI_STRUCT)
        return field->format.inferred;
    for (uint32_t i = 0; i < field->child_count; i++) {
        const struct base_slice name = field->children[i].name;
        char numbered[16];
        snprintf(numbered, sizeof numbered, "f%u", i + 1);
        is_duration = is_duration && base_slice_equal(name, base_slice_str(parts[i]));
        is_tuple = is_tuple && (!name.len || base_slice_equal(name, base_slice_str(numbered)));
    }
    return is_duration ? MODEL_TYPE_DURATION : is_tuple ? MODEL_TYPE_TUPLE : MODEL_TYPE_UDT;
}

/* Adds item `i` of a list in parentheses: a name and, unless that is NULL, a type. */
static void add_item(struct base_buf *out, size_t i, struct base_slice name,
                     const struct model_type *type)
{
    base_buf_add_str(out, i ? ", " : " (");
    base_buf_record(out, model_put_quoted(out, name));
    base_buf_add_u8(out, ' ');
    if (type)
        base_buf_record(out, model_type_print(type, out));
}

static void add_primary_key(const struct capi_load *load, struct base_buf *out)
{
    base_buf_add_str(out, "PRIMARY KEY (");
    for (size_t i = 0; i < load->key_count; i++) {
        add_item(out, i, load->targets[i].column.name, NULL);
        base_buf_add_str(out, i + 1 == load->partition_key_count ? ")" : "");
    }
    base_buf_add_str(out, ")");
}

/* Names a user type after its fields, so that equal structs share one and others do not collide. */
static int name_user_type(struct capi_load *load, struct model_type *type)
{
    struct base_buf text;
    base_buf_init_in_arena(&text, &load->arena, STATEMENT_SIZE_MAX);
    for (uint32_t i = 0; i < type->param_count; i++)
        add_item(&text, i, type->field_names[i], type->params[i]);
    const unsigned long long hash = base_checksum(text.data, text.len);
    text.len = 0;
    base_buf_addf(&text, "struct_%012llx", hash >> 16);
    type->name = base_buf_view(&text);
    return base_buf_end(&text);
}

/* Sets *out to the type for a field. `hint` is the type that its parent's metadata gives it, or
 * NULL. Without one a type is frozen, because only that distinguishes an empty value from NULL. */
static int infer_type(struct capi_load *load, const struct capi_source *field,
                      const struct model_type *hint, const struct model_type **out)
{
    if (!hint && field->cql_type.len)
        BASE_TRY(model_type_parse(&load->arena, field->cql_type,
                                  &(struct model_type_resolver){resolve_user_type, load}, &hint,
                                  load->err));
    if (field->dictionary)
        return infer_type(load, field->dictionary, hint, out);

    struct model_type type =
        hint ? *hint : (struct model_type){.kind = infer_kind(field), .frozen = true};
    if ((*out = model_type_scalar(type.kind == MODEL_TYPE_COUNTER ? MODEL_TYPE_BIGINT : type.kind)))
        return BASE_OK;

    if (!hint && type.kind == MODEL_TYPE_VECTOR)
        type.dimension = (uint32_t)field->format.width;
    if (type.kind == MODEL_TYPE_MAP && field->child_count)
        field = field->children;
    if (type.param_count &&
        (type.kind == MODEL_TYPE_UDT || type.param_count != field->child_count)) {
        *out = hint;
        return BASE_OK;
    }

    if (field->child_count == 0)
        return base_err_set(load->err, BASE_E_INVALID,
                            "its type is unknown, because it has only nulls or empty values: cast "
                            "it, or create the table first");

    const struct model_type **params =
        base_arena_alloc(&load->arena, field->child_count * sizeof *params);
    struct base_slice *names = base_arena_alloc(&load->arena, field->child_count * sizeof *names);
    if (!params || !names)
        return BASE_E_NOMEM;

    for (uint32_t i = 0; i < field->child_count; i++) {
        names[i] = field->children[i].name;
        BASE_TRY(infer_type(load, &field->children[i], type.param_count ? type.params[i] : NULL,
                            &params[i]));
        if (!(params[i] = model_type_freeze(&load->arena, params[i])))
            return BASE_E_NOMEM;
    }

    type.params = params;
    type.param_count = field->child_count;
    if (type.kind == MODEL_TYPE_UDT) {
        type.keyspace = load->keyspace;
        type.field_names = names;
        BASE_TRY(hint ? BASE_OK : name_user_type(load, &type));
    }
    return (*out = model_type_copy(&load->arena, &type)) ? BASE_OK : BASE_E_NOMEM;
}

/* Gives a type the formats of a field and its children. They borrow from the frame's schema. */
static void copy_formats(const struct capi_source *field, struct capi_type *type)
{
    while (field->dictionary)
        field = field->dictionary;
    capi_type_set_format(type, field->format.code);

    if (type->cql->kind == MODEL_TYPE_MAP && field->child_count)
        field = field->children;
    for (uint32_t i = 0; i < field->child_count && i < type->cql->param_count; i++)
        if (type->cql->kind != MODEL_TYPE_UDT ||
            base_slice_equal(field->children[i].name, type->cql->field_names[i]))
            copy_formats(&field->children[i], &type->children[i]);
}

/* Planning. */

/* Returns true if the table options sort this column in descending order. The keys are encoded
 * before the table exists, and capi_bind_table() verifies the result. */
static bool is_descending(const char *with, struct base_slice name)
{
    struct base_slice text = base_slice_str(with ? with : ""), previous = {0}, token;
    for (; (token = sql_next_token(&text)).len; previous = token)
        if (previous.len && sql_token_is(token, "desc") &&
            base_slice_equal_nocase(sql_strip_quotes(previous), name))
            return true;
    return false;
}

/* Returns true if a new column keeps the microseconds of its field, given the type that has been
 * inferred. */
static bool keeps_microseconds(const struct capi_source *field, const struct model_type *inferred)
{
    const bool has_hint = field->cql_type.len > 0;
    while (field->dictionary)
        field = field->dictionary;
    return field->format.inferred == MODEL_TYPE_TIMESTAMP && field->format.unit_ns <= 1000 &&
           (!has_hint || inferred->kind == MODEL_TYPE_BIGINT);
}

static int add_new_target(struct capi_load *load, const struct capi_source *field)
{
    const size_t i = load->target_count;
    struct model_column column = {.name = field->name, .kind = MODEL_COLUMN_REGULAR};
    if (is_used(load, field))
        return fail_column(load, field->name, "appears twice in the primary key");
    for (size_t k = 0; k < i; k++)
        if (base_slice_equal_nocase(load->targets[k].column.name, field->name))
            return fail_column(load, field->name,
                               "differs from another only in case: rename one of them");
    int rc = infer_type(load, field, NULL, &column.type);
    if (rc == BASE_OK && i < load->key_count) {
        const bool is_clustering = i >= load->partition_key_count;
        column.kind = is_clustering ? MODEL_COLUMN_CLUSTERING : MODEL_COLUMN_PARTITION_KEY;
        column.position = (uint32_t)(is_clustering ? i - load->partition_key_count : i);
        column.descending = is_clustering && is_descending(load->options->with, column.name);
        column.type = model_type_freeze(&load->arena, column.type);
        rc = column.type ? model_type_check_key(column.type, load->err) : BASE_E_NOMEM;
    }
    if (rc != BASE_OK)
        return base_err_wrap(load->err, rc, "column %.*s", BASE_SLICE_ARG(field->name));

    struct capi_type *type = &load->types[i];
    const bool has_us = keeps_microseconds(field, column.type);
    BASE_TRY(capi_type_init(type, &load->arena, has_us ? &model_sql_datetime_us : column.type));
    column.type = model_sql_get_cql_type(type->cql);
    copy_formats(field, type);
    if (field->dictionary)
        BASE_TRY(
            capi_type_add_dictionary(type, &load->arena, field->format.code, field->is_ordered));

    /* A field's own values fit its type, unless they exceed the precision of a decimal. */
    const bool may_widen =
        type->children || type->dictionary || type->format.family == CAPI_DECIMAL;
    load->targets[load->target_count++] = (struct capi_target){
        .column = column,
        .field = field,
        .arrow_type = has_us || (may_widen && !capi_type_is_default(type)) ? type : NULL};
    return BASE_OK;
}

static int plan_new_table(struct capi_load *load)
{
    const struct capi_source *field;
    if (load->partition_key_count == 0)
        return base_err_set(load->err, BASE_E_NOTFOUND,
                            "the table does not exist: give a partition_key to create it, use its "
                            "CQL name, or pass connection= in Python to use a SQL name");
    if (!(load->types =
              base_arena_alloc(&load->arena, (load->frame.child_count + 1) * sizeof *load->types)))
        return BASE_E_NOMEM;

    for (size_t i = 0; i < load->key_count; i++) {
        BASE_TRY(require_field(load, get_key_name(load->options, i), &field));
        BASE_TRY(add_new_target(load, field));
    }
    for (uint32_t i = 0; i < load->frame.child_count; i++)
        if (!is_used(load, &load->frame.children[i]))
            BASE_TRY(add_new_target(load, &load->frame.children[i]));
    return BASE_OK;
}

/* Adds a target for a column of the table, if the frame or the SQL definition gives it a value, or
 * if a new row would need one. */
static int add_target(struct capi_load *load, const struct model_column *column,
                      const struct sql_definition *definition, struct sql_current_time *now)
{
    const struct sql_declared_column *declared = sql_definition_find_column(
        definition, column->name, sql_get_key_position(load->table, column));
    struct capi_target target = {*column, find_field(load, column->name),
                                 .is_not_null = (declared && declared->is_not_null) ||
                                                model_check_is_not_null(column),
                                 .constrained = column->check.len ? column : NULL};
    struct capi_type *type = &load->types[column - load->table->columns];

    target.refuses_nan = declared && (declared->is_not_null || declared->key_position);
    target.is_finite =
        declared && declared->format == SQL_FORMAT_BLOB && column->type->kind == MODEL_TYPE_VECTOR;

    if (target.field)
        BASE_TRY(
            capi_check_zone(type, column->name, capi_get_zone(&target.field->format), load->err));
    if (target.field && !capi_type_is_default(type))
        target.arrow_type = type;

    const enum sql_default_kind kind =
        declared && !target.field ? declared->default_value.kind : SQL_DEFAULT_NONE;
    if (kind != SQL_DEFAULT_NONE && !sql_default_varies_by_row(kind)) {
        struct model_sql_value sql;
        struct base_buf value;
        base_buf_init_in_arena(&value, &load->arena, STATEMENT_SIZE_MAX);
        sql_default_evaluate(&declared->default_value, node_wall_us() / 1000000, now, &sql);
        BASE_TRY(model_sql_to_column(type->cql, &sql, &value, load->err));
        target.default_value = base_buf_view(&value);
        if (target.constrained)
            BASE_TRY(model_check_value(load->table, column, target.default_value, NULL, load->err));
    } else if (!target.field) {
        if (model_column_is_key(column))
            return fail_column(
                load, column->name,
                "is in the primary key, but not in the frame; add it, or rename a column");
        if (model_check_is_not_null(column))
            return fail_column(load, column->name, "is NOT NULL, but is not in the frame; add it");
        if (!(target.lacks_default = target.is_not_null || kind != SQL_DEFAULT_NONE))
            return BASE_OK;
    }

    load->has_statics |= column->kind == MODEL_COLUMN_STATIC;
    load->targets[load->target_count++] = target;
    return BASE_OK;
}

/* Returns true unless the `count` names of an option contradict these columns of the key. */
static bool is_same_key(const char *const *names, size_t count, const struct model_column *columns,
                        size_t column_count)
{
    bool is_same = count == 0 || count == column_count;
    for (size_t i = 0; is_same && i < count; i++)
        is_same = base_slice_equal_nocase(base_slice_str(names[i]), columns[i].name);
    return is_same;
}

static bool has_keyword(const char *with, const char *keyword)
{
    struct base_slice text = base_slice_str(with);
    return sql_skip_past(&text, keyword);
}

/* Fails unless load->table already has the options that the caller has given. */
static int check_options(struct capi_load *load)
{
    const struct model_table *table = load->table;
    const char *given = load->options->with;
    struct base_buf columns, with;

    if (!given || !given[0])
        return BASE_OK;
    if (!table->options.compact && has_keyword(given, "compact") && has_keyword(given, "storage"))
        return base_err_set(load->err, BASE_E_EXISTS,
                            "the existing table lacks COMPACT STORAGE: omit that option");

    base_buf_init_in_arena(&columns, &load->arena, STATEMENT_SIZE_MAX);
    base_buf_init_in_arena(&with, &load->arena, STATEMENT_SIZE_MAX);
    for (size_t i = 0; i < table->column_count; i++) {
        base_buf_record(&columns, model_put_quoted(&columns, table->columns[i].name));
        base_buf_add_u8(&columns, ' ');
        base_buf_record(&columns, model_type_print(table->columns[i].type, &columns));
        base_buf_add_str(&columns,
                         table->columns[i].kind == MODEL_COLUMN_STATIC ? " STATIC, " : ", ");
    }
    add_primary_key(load, &columns);

    /* Unlike other options, the order would take its default if it were omitted. */
    if (table->clustering_count && !has_keyword(given, "clustering")) {
        base_buf_add_str(&with, "CLUSTERING ORDER BY");
        for (size_t i = 0; i < table->clustering_count; i++) {
            const struct model_column *column = &table->columns[table->partition_key_count + i];
            add_item(&with, i, column->name, NULL);
            base_buf_add_str(&with, column->descending ? "DESC" : "ASC");
        }
        base_buf_add_str(&with, ") AND ");
    }
    base_buf_add_str(&with, given);
    BASE_TRY(base_buf_end(&columns));
    BASE_TRY(base_buf_end(&with));

    const struct node_definition definition = {.columns = base_buf_view(&columns),
                                               .with = base_buf_view(&with)};
    const int rc = node_compare_table(load->op.session, load->schema, table, &definition,
                                      NODE_IGNORE_OMITTED_CHECKS, load->err);
    if (rc == BASE_OK)
        return BASE_OK;
    return base_err_wrap(load->err, rc,
                         "options cannot change an existing table (omit them, or use ALTER TABLE)");
}

static int plan_append(struct capi_load *load)
{
    const struct model_table *table = load->table;
    const struct ringlet_import_options *options = load->options;
    struct sql_definition definition;
    struct sql_current_time now = {0};

    if (table->view)
        return base_err_set(load->err, BASE_E_INVALID,
                            "it is a materialized view: write to its base table");

    if (!is_same_key(options->partition_key, options->partition_key_count, table->columns,
                     table->partition_key_count) ||
        !is_same_key(options->clustering_key, options->clustering_key_count,
                     table->columns + table->partition_key_count, table->clustering_count))
        return base_err_set(load->err, BASE_E_EXISTS,
                            "the table exists with another primary key: omit partition_key and "
                            "clustering_key to append to it");

    load->partition_key_count = table->partition_key_count;
    load->key_count = table->partition_key_count + table->clustering_count;
    if (model_table_has_counters(table))
        return fail_column(load, table->columns[table->column_count - 1].name,
                           "is a counter, which cannot be assigned: add to it with UPDATE, or "
                           "write to a new table");

    BASE_TRY(sql_definition_parse_stored(&load->arena, table, &definition, load->err));
    load->rejects_duplicates = definition.rejects_duplicates;
    BASE_TRY(capi_read_types(&load->arena, load->schema, table, &load->types));

    for (size_t i = 0; i < table->column_count; i++)
        BASE_TRY(add_target(load, &table->columns[i], &definition, &now));
    for (uint32_t i = 0; i < load->frame.child_count; i++)
        if (!is_used(load, &load->frame.children[i]))
            return fail_column(
                load, load->frame.children[i].name,
                "is not in the table: drop it from the frame, or add it with ALTER TABLE");

    return check_options(load);
}

int capi_plan_load(struct capi_load *load)
{
    const struct capi_source *frame = &load->frame;
    if (frame->child_count > MODEL_COLUMNS_MAX + 2)
        return base_err_set(load->err, BASE_E_LIMIT, "a table has at most %d columns",
                            MODEL_COLUMNS_MAX);
    for (uint32_t i = 0; i < frame->child_count; i++)
        if (find_field(load, frame->children[i].name) != &frame->children[i])
            return fail_column(load, frame->children[i].name, "appears twice in the frame");
    BASE_TRY(require_field(load, load->options->ttl_column, &load->ttl));
    BASE_TRY(require_field(load, load->options->writetime_column, &load->writetime));
    load->partition_key_count = load->options->partition_key_count;
    load->key_count = load->partition_key_count + load->options->clustering_key_count;
    const size_t count = load->table ? load->table->column_count : frame->child_count + 1;
    if (!(load->targets = base_arena_alloc(&load->arena, count * sizeof *load->targets)))
        return BASE_E_NOMEM;
    return load->table ? plan_append(load) : plan_new_table(load);
}

/* Creating the table. */

static struct base_buf begin_statement(struct capi_load *load, const char *what,
                                       struct base_slice name)
{
    struct base_buf text;
    base_buf_init_in_arena(&text, &load->arena, STATEMENT_SIZE_MAX);
    base_buf_addf(&text, "%s ", what);
    base_buf_record(&text, model_put_quoted(&text, load->keyspace));
    base_buf_add_u8(&text, '.');
    base_buf_record(&text, model_put_quoted(&text, name));
    return text;
}

static int execute(struct capi_load *load, struct base_buf *text)
{
    struct base_buf result;
    base_buf_init_in_arena(&result, &load->arena, STATEMENT_SIZE_MAX);
    BASE_TRY(base_buf_end(text));
    return node_cql(load->op.session, base_buf_view(text), &result, load->err);
}

static int create_user_types(struct capi_load *load, const struct model_type *type)
{
    for (uint32_t i = 0; i < type->param_count; i++)
        BASE_TRY(create_user_types(load, type->params[i]));
    if (type->kind != MODEL_TYPE_UDT || model_schema_type(load->schema, load->keyspace, type->name))
        return BASE_OK;
    struct base_buf text = begin_statement(load, "CREATE TYPE IF NOT EXISTS", type->name);
    for (uint32_t i = 0; i < type->param_count; i++)
        add_item(&text, i, type->field_names[i], type->params[i]);
    base_buf_add_u8(&text, ')');
    return execute(load, &text);
}

/* Appends the option `extensions` with the Arrow types. `table` is the one that load->types was
 * read from, or NULL for a new one. */
static void add_types_option(struct capi_load *load, const struct model_table *table,
                             struct model_options extensions, struct base_buf *out)
{
    struct base_buf json;
    struct base_json_writer w;
    base_buf_init_in_arena(&json, &load->arena, STATEMENT_SIZE_MAX);
    base_json_writer_init(&w, &json);
    base_json_open_object(&w, NULL);
    for (size_t i = 0; i < (table ? table->column_count : load->target_count); i++)
        capi_write_type(&w, &load->arena,
                        table ? table->columns[i].name : load->targets[i].column.name,
                        i < load->key_count ? i + 1 : 0, &load->types[i]);
    base_json_close_object(&w);
    base_buf_record(out, base_json_finish(&w));

    base_buf_record(out, model_options_set(&load->arena, &extensions,
                                           BASE_SLICE_LIT(MODEL_SQL_ARROW_TYPES_KEY),
                                           base_buf_view(&json)));
    if (!table)
        base_buf_record(out, model_options_set(&load->arena, &extensions,
                                               BASE_SLICE_LIT(MODEL_SQL_TIMES_KEY),
                                               BASE_SLICE_LIT(MODEL_SQL_STRICT)));
    base_buf_add_str(out, " WITH extensions = ");
    base_buf_record(out, cql_describe_map(&extensions, out));
}

/* Stores the Arrow types with load->table. The other entries of SQL stay even if the statement
 * omits them, which it does so as not to undo a concurrent change. */
static int alter_types(struct capi_load *load, const struct model_table *planned)
{
    const struct model_options *all = &load->table->options.extensions;
    struct model_options others = {0};
    for (size_t i = 0; i < all->count; i++)
        if (!model_is_sql_extension(all->items[i].key))
            BASE_TRY(
                model_options_set(&load->arena, &others, all->items[i].key, all->items[i].value));

    struct base_buf text = begin_statement(load, "ALTER TABLE", load->name);
    add_types_option(load, planned, others, &text);
    const int rc = execute(load, &text);
    return rc == BASE_OK ? rc : base_err_wrap(load->err, rc, "widen the Arrow types of the table");
}

/* Creates the table with the frame's order of columns, unless another writer has done so. */
static int create_table(struct capi_load *load)
{
    const char *with = load->options->with ? load->options->with : "";
    struct base_buf text = begin_statement(load, "CREATE TABLE", load->name);
    for (size_t i = 0, count = 0; i < load->frame.child_count; i++) {
        const struct capi_target *target = find_target(load, &load->frame.children[i]);
        const struct model_column *column = target ? &target->column : NULL;
        const int rc = column ? create_user_types(load, column->type) : BASE_OK;
        if (rc != BASE_OK)
            return base_err_wrap(load->err, rc, "column %.*s", BASE_SLICE_ARG(column->name));
        if (column)
            add_item(&text, count++, column->name, column->type);
    }
    base_buf_add_str(&text, ", ");
    add_primary_key(load, &text);
    base_buf_add_u8(&text, ')');

    /* An option cannot be given twice, so the types may have to follow in an ALTER TABLE. */
    load->has_changed_types = has_keyword(with, "extensions");
    if (!load->has_changed_types)
        add_types_option(load, NULL, (struct model_options){0}, &text);
    if (with[0])
        base_buf_addf(&text, " %s %s", load->has_changed_types ? "WITH" : "AND", with);

    const int rc = execute(load, &text);
    load->has_created = rc == BASE_OK;
    if (rc != BASE_E_EXISTS)
        return rc;
    base_err_clear(load->err);
    return BASE_OK;
}

/* Replaces the column of a target by that of `table`, if its staged values are valid there. */
static bool rebind(struct capi_load *load, const struct model_table *table,
                   struct model_column *old)
{
    const struct model_column *column = model_table_column(table, old->name);
    if (!column || column->kind != old->kind || column->position != old->position ||
        column->descending != old->descending)
        return false;
    const struct model_type *a = model_type_freeze(&load->arena, column->type),
                            *b = model_type_freeze(&load->arena, old->type);
    *old = *column;
    return a && b && model_type_equal(a, b);
}

/* Moves the targets to the current schema. `has_changed` says that the load has just changed it. */
static int refresh_table(struct capi_load *load, bool has_changed)
{
    const struct model_table *old = load->table;
    BASE_TRY(node_refresh_schema(load->op.session, has_changed, load->err));
    struct model_schema *schema = node_schema(load->op.node);
    const struct model_table *table = model_schema_table(schema, load->keyspace, load->name);

    bool is_same = table &&
                   table->partition_key_count + table->clustering_count == load->key_count &&
                   (!old || base_uuid_equal(old->id, table->id)) &&
                   base_slice_equal(model_table_get_sql_definition(table),
                                    old ? model_table_get_sql_definition(old) : BASE_SLICE_LIT(""));
    for (size_t i = 0; is_same && i < table->column_count; i++) {
        const struct model_column *column = &table->columns[i];
        const struct model_column *constrained = old ? model_table_column(old, column->name) : NULL;
        is_same = !column->check.len ||
                  (constrained && base_slice_equal(column->check, constrained->check));
    }
    for (size_t i = 0; is_same && i < load->target_count; i++)
        is_same = rebind(load, table, &load->targets[i].column);

    model_schema_release(load->schema);
    load->schema = schema;
    load->table = table;
    if (!is_same)
        return base_err_set(
            load->err, BASE_E_STALE,
            "the table was created, altered or dropped while the frame was read: write it again");
    return BASE_OK;
}

int capi_bind_table(struct capi_load *load)
{
    const struct model_table *planned = load->table;
    if (!planned)
        BASE_TRY(create_table(load));
    if (load->must_create && !load->has_created)
        return base_err_set(
            load->err, BASE_E_EXISTS,
            "another writer has created the table; write the frame again to replace it");

    /* The Arrow types borrow from the schema in which they were read. */
    load->planned_schema = model_schema_acquire(load->schema);
    BASE_TRY(refresh_table(load, !planned));
    if (!planned && !load->has_created) {
        BASE_TRY(check_options(load));
    } else if (load->has_changed_types) {
        BASE_TRY(alter_types(load, planned));
        BASE_TRY(refresh_table(load, true));
    }

    if (load->writetime && (load->rejects_duplicates || load->table->options.transactional))
        return fail_column(
            load, load->writetime->name,
            "cannot set write times, because the table is transactional or has ON CONFLICT ABORT");
    return BASE_OK;
}
