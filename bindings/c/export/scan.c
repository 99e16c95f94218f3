/* ringlet_export(): a scan as an ArrowArrayStream.
 *
 * 1. A scan has its own session, and holds no lock between calls, so each call may come from
 *    another thread.
 * 2. Reading begins with the first get_next(), because consumers open streams just for the schema.
 * 3. A failure is permanent, so that a consumer cannot mistake a part of the rows for all.
 * 4. In a standalone store, all reads of a scan see one snapshot. */
#include <stdio.h>

#include "base/container/arena_array.h"
#include "base/json.h"
#include "bindings/c/export/records.h"
#include "bindings/c/store.h"
#include "model/schema/sql_definition.h"
#include "model/type/key.h"
#include "model/type/type.h"
#include "node/serial/isolation.h"

/* A record batch ends at either limit. Buffers grow to powers of two, which the rows nearly
 * fill. */
#define BATCH_ROWS_MAX (65536 - 64)
#define BATCH_BYTES_MAX ((size_t)16 << 20)
#define READS_PER_CHECK 256
#define STEPS_PER_CHECK 65536 /* a null test may reject that many rows */

struct scan {
    struct capi_operation op;
    struct model_schema *schema;
    struct base_arena arena;
    struct capi_plan plan;
    struct capi_records records;
    struct node_read *read;
    struct node_snapshot_hold hold;
    bool is_held;
    size_t step_count;         /* calls of advance() */
    size_t read_count;         /* reads that have been opened */
    struct model_live_row row; /* its pkey is empty unless a read is open */
    struct model_vectors vectors;
    size_t rows_left; /* of the batch in `vectors` */
    int failure;      /* an errno value */
    struct ringlet_error error;
};

/* Options. */

#define LITERAL_PREFIX "{\"literal\":"

/* Converts a JSON value to text, from which the column's type takes it without rounding. */
static int get_operand(struct base_arena *arena, const struct model_type *type,
                       const struct base_json_token *first, struct base_slice json,
                       struct model_sql_value *out, struct base_err *err)
{
    if (model_type_is_textual(type) && first->kind != BASE_JSON_STRING &&
        first->kind != BASE_JSON_NULL)
        return base_err_set(err, BASE_E_INVALID,
                            "text can only be compared with a string; convert the value, or use IN "
                            "with a flat list of strings");

    /* Unwrap {"literal": "…"}, which has passed that test. */
    struct base_json_reader reader;
    struct base_json_token inner;
    if (!type->param_count && model_sql_has_prefix(json, LITERAL_PREFIX)) {
        const size_t len = strlen(LITERAL_PREFIX);
        base_json_begin(&reader, base_slice(json.data + len, json.len - len));
        BASE_TRY(base_json_next(&reader, &inner, err));
        first = &inner;
    }

    struct base_buf text;
    *out = (struct model_sql_value){
        .kind = first->kind == BASE_JSON_NULL ? MODEL_SQL_NULL : MODEL_SQL_TEXT, .bytes = json};
    if (first->kind != BASE_JSON_STRING)
        return BASE_OK;
    base_buf_init_in_arena(&text, arena, INT32_MAX);
    BASE_TRY(base_json_unescape(first, &text));
    out->bytes = text.len ? base_buf_view(&text) : BASE_SLICE_LIT("");
    return BASE_OK;
}

static int parse_operands(struct base_arena *arena, const struct model_type *type, const char *json,
                          bool is_list, struct model_sql_value **operands, size_t *count,
                          struct base_err *err)
{
    struct base_json_reader reader;
    struct base_json_token token = {0};
    struct base_slice value;

    base_json_begin(&reader, base_slice_str(json));
    if (is_list &&
        (base_json_next(&reader, &token, err) != BASE_OK || token.kind != BASE_JSON_ARRAY))
        return base_err_set(err, BASE_E_INVALID, "IN requires a JSON array");

    for (size_t cap = 0;;) {
        BASE_TRY(base_json_next(&reader, &token, err));
        if (token.kind == BASE_JSON_END)
            return BASE_OK;
        if (token.kind == BASE_JSON_ARRAY_END)
            continue;

        BASE_TRY(base_json_value(&reader, &token, &value, err));
        BASE_TRY(base_arena_array_reserve(arena, (void **)operands, &cap, *count + 1,
                                          sizeof **operands));
        BASE_TRY(get_operand(arena, type, &token, value, &(*operands)[(*count)++], err));
    }
}

/* Returns INVALID if an operand in ISO 8601 has a local time and the column does not, or
 * conversely. */
static int check_operand_zone(const struct scan *s, const struct model_column *column,
                              struct base_slice text, struct base_err *err)
{
    enum { DATE_LEN = 10 };
    if (!s->records.types ||
        s->records.types[column - s->plan.table->columns].cql->kind != MODEL_TYPE_TIMESTAMP ||
        text.len < DATE_LEN || text.data[4] != '-')
        return BASE_OK;

    size_t at = DATE_LEN;
    while (at < text.len && !strchr("+-Z", text.data[at]))
        at++;
    char zone[16];
    snprintf(zone, sizeof zone, "%.*s", (int)(text.len - at), (const char *)text.data + at);

    const bool is_utc = strcmp(zone, "Z") == 0 || strcmp(zone, "+00:00") == 0;
    return capi_check_zone(&s->records.types[column - s->plan.table->columns], column->name,
                           is_utc ? "UTC" : zone, err);
}

static int add_filter(struct scan *s, const struct ringlet_filter *filter, struct base_err *err)
{
    static const char *const names[] = {
        [MODEL_FILTER_EQ] = "=",  [MODEL_FILTER_NE] = "!=",        [MODEL_FILTER_LT] = "<",
        [MODEL_FILTER_LE] = "<=", [MODEL_FILTER_GT] = ">",         [MODEL_FILTER_GE] = ">=",
        [MODEL_FILTER_IN] = "IN", [MODEL_FILTER_NOT_IN] = "NOT IN"};
    struct model_sql_value *operands = NULL;
    enum model_filter_op op = MODEL_FILTER_EQ;
    size_t count = 0;
    const struct base_slice word = base_slice_str(filter->op ? filter->op : "");
    const bool is_null = base_slice_equal_nocase(word, BASE_SLICE_LIT("IS NULL"));
    if (filter->column && (is_null || base_slice_equal_nocase(word, BASE_SLICE_LIT("IS NOT NULL"))))
        return capi_plan_add_null_test(&s->plan, base_slice_str(filter->column), is_null, err);

    if (!filter->column || !filter->op || !filter->value)
        return base_err_set(err, BASE_E_INVALID,
                            "a filter needs a column, an operator and a value");
    while (!names[op] || !base_slice_equal_nocase(base_slice_str(names[op]), word))
        if (++op == BASE_COUNT(names))
            return base_err_set(
                err, BASE_E_INVALID,
                "unknown operator %s; use =, !=, <, <=, >, >=, IN, NOT IN, IS NULL or IS NOT NULL",
                filter->op);

    const struct model_column *column;
    BASE_TRY(capi_plan_use_column(&s->plan, base_slice_str(filter->column), &column, err));
    const int rc = parse_operands(&s->arena, column->type, filter->value,
                                  !model_filter_is_comparison(op), &operands, &count, err);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "filter on column %s", filter->column);
    for (size_t i = 0; i < count; i++)
        BASE_TRY(check_operand_zone(s, column, operands[i].bytes, err));
    return capi_plan_add_condition(&s->plan, base_slice_str(filter->column), op, operands, count,
                                   err);
}

static int add_fields(struct scan *s, const struct ringlet_export_options *options,
                      struct base_err *err)
{
    const struct base_slice ttl = BASE_SLICE_LIT("ttl"), writetime = BASE_SLICE_LIT("writetime");
    const struct model_table *table = s->plan.table;
    const size_t count = options->column_count ? options->column_count : table->column_count;
    size_t field_count = count + !!options->ttl + !!options->writetime;
    for (size_t i = 0; !options->column_count && i < count; i++)
        field_count -= model_sql_is_hidden_column(&table->columns[i]);
    BASE_TRY(capi_records_init(&s->records, &s->plan, field_count));

    for (size_t i = 0; i < count; i++) {
        if (!options->column_count &&
            model_sql_is_hidden_column(&table->columns[table->columns_by_id[i]]))
            continue;
        const struct base_slice name = options->column_count
                                           ? base_slice_str(options->columns[i])
                                           : table->columns[table->columns_by_id[i]].name;
        const bool is_ttl = base_slice_equal(name, ttl);
        if ((is_ttl || base_slice_equal(name, writetime)) && !model_table_column(table, name))
            BASE_TRY(capi_records_add_time(&s->records, name, is_ttl, err));
        else
            BASE_TRY(capi_records_add_column(&s->records, name, err));
    }
    if (options->ttl)
        BASE_TRY(capi_records_add_time(&s->records, ttl, true, err));
    s->records.is_writetime_exact = options->writetime;
    return options->writetime ? capi_records_add_time(&s->records, writetime, false, err) : BASE_OK;
}

enum types { CQL_TYPES, REMEMBERED_TYPES, NUMBERS };

static int prepare(struct scan *s, const char *name, const struct ringlet_export_options *options,
                   enum types types, struct base_err *err)
{
    const struct model_table *table;
    s->schema = node_schema(s->op.node);
    BASE_TRY(capi_find_table(&s->op, s->schema, name, &table, NULL, err));
    BASE_TRY(capi_plan_init(&s->plan, &s->arena, table));
    s->plan.cmd.epoch = s->schema->epoch;
    if (types != CQL_TYPES)
        BASE_TRY(capi_read_types(&s->arena, s->schema, table, &s->records.types));

    /* Only text tells the partition 1.5 from the partition 1.50. */
    for (size_t i = 0; types == NUMBERS && i < table->column_count; i++)
        if (i >= table->partition_key_count || !model_key_contains_decimal(table->columns[i].type))
            BASE_TRY(capi_choose_numbers(&s->records.types[i], &s->arena));

    s->plan.types = s->records.types;
    BASE_TRY(add_fields(s, options, err));
    for (size_t i = 0; i < options->filter_count; i++)
        BASE_TRY(add_filter(s, &options->filters[i], err));
    model_vectors_init(&s->vectors, table);
    s->vectors.accepts_spans = node_is_standalone(s->op.node) && !table->static_count;
    return capi_plan_finish(&s->plan);
}

/* Reading. */

static bool has_ended(const struct scan *s)
{
    return !s->row.pkey.len && s->read_count == s->plan.pkey_count;
}

static int open_next_read(struct scan *s, struct base_err *err)
{
    struct model_read *cmd = &s->plan.cmd;
    if (s->read_count == 0) {
        BASE_TRY(node_session_hold_snapshot(s->op.session, s->plan.table, &s->hold, err));
        s->is_held = true;
        cmd->now_s = node_now_s(s->op.node);
    }

    cmd->pkey = s->plan.pkeys[s->read_count++];
    if (s->read_count % READS_PER_CHECK == 0)
        BASE_TRY(capi_check(&s->op, err));
    return node_read_open(s->op.session, s->plan.table, cmd, s->op.consistency, &s->read, err);
}

/* Appends the next row, fetches the next batch, or closes a read that has ended. */
static int advance(struct scan *s, struct base_err *err)
{
    if (++s->step_count % STEPS_PER_CHECK == 0)
        BASE_TRY(capi_check(&s->op, err));
    if (!s->row.pkey.len)
        BASE_TRY(open_next_read(s, err));
    BASE_TRY(node_read_next_or_batch(s->read, &s->row,
                                     s->plan.cmd.takes_batches ? &s->vectors : NULL, err));
    s->rows_left = s->vectors.count;
    if (!s->row.pkey.len)
        node_read_close(s->read);
    else if (!s->rows_left)
        return capi_records_append_row(&s->records, &s->row, err);
    return BASE_OK;
}

/* Appends rows of the current batch. Their partition's values and their null vectors can take far
 * more space than they do in the store. */
static int consume_batch(struct scan *s, struct base_err *err)
{
    const size_t row_size = s->row.pkey.len + s->row.static_row.len + s->records.null_size;
    const size_t first = s->vectors.count - s->rows_left;
    size_t count = BATCH_ROWS_MAX - s->records.root.length;
    if (count > s->rows_left)
        count = s->rows_left;
    if (count > BATCH_BYTES_MAX / row_size)
        count = BATCH_BYTES_MAX / row_size + 1;
    s->rows_left -= count;
    return capi_records_append_batch(&s->records, &s->row, &s->vectors, first, count, err);
}

static int read_record_batch(struct scan *s, struct ArrowArray *out, struct base_err *err)
{
    struct capi_builder *root = &s->records.root;
    BASE_TRY(capi_check(&s->op, err));
    BASE_TRY(capi_builder_begin(root));
    while (!has_ended(s) && root->length < BATCH_ROWS_MAX &&
           capi_builder_get_size(root) < BATCH_BYTES_MAX) {
        if (!s->rows_left)
            BASE_TRY(advance(s, err));
        if (s->rows_left)
            BASE_TRY(consume_batch(s, err));
    }
    /* Over cassandra://, an empty read can arrive before the news of the TRUNCATE that caused
     * it. */
    if (has_ended(s) && s->read_count > 1 && node_is_cql_only(s->op.node))
        BASE_TRY(node_refresh_schema(s->op.session, true, err));
    BASE_TRY(node_check_table_intact(s->op.node, s->plan.table, s->schema->epoch, err));
    return root->length ? capi_builder_end(root, out) : BASE_OK;
}

/* The stream. */

static int report(const struct scan *s, int rc, struct base_err *err, struct ringlet_error *error)
{
    if (rc != BASE_OK && s->plan.table)
        base_err_set(err, rc, "export %.*s: %s", BASE_SLICE_ARG(s->plan.table->name),
                     base_err_message(err, rc));
    return capi_report(rc, err, error);
}

/* Releases the files and memtables that the scan pins. */
static void free_read(struct scan *s)
{
    if (s->read && !capi_is_inherited(&s->op))
        node_read_free(s->read);
    if (s->is_held && !capi_is_inherited(&s->op))
        node_session_release_snapshot(s->op.session, s->hold);
    s->read = NULL;
    s->is_held = false;
}

static int get_schema(struct ArrowArrayStream *stream, struct ArrowSchema *out)
{
    struct scan *s = stream->private_data;
    struct base_err err = {0};
    const int rc = capi_builder_describe(&s->records.root, out, &err);
    return rc == BASE_OK ? 0 : report(s, rc, &err, &s->error);
}

static int get_next(struct ArrowArrayStream *stream, struct ArrowArray *out)
{
    struct scan *s = stream->private_data;
    struct base_err err = {0};
    *out = (struct ArrowArray){0};
    if (!s->failure && !has_ended(s))
        s->failure = report(s, read_record_batch(s, out, &err), &err, &s->error);
    if (s->failure || has_ended(s))
        free_read(s);
    return s->failure;
}

static const char *get_last_error(struct ArrowArrayStream *stream)
{
    const struct scan *s = stream->private_data;
    return s->error.message;
}

static void release(struct ArrowArrayStream *stream)
{
    struct scan *s = stream->private_data;
    free_read(s);
    model_vectors_fini(&s->vectors);
    capi_records_fini(&s->records);
    base_arena_fini(&s->arena);
    model_schema_release(s->schema);
    capi_end(&s->op);
    free(s);
    stream->release = NULL;
}

static int open_stream(struct ringlet_store *store, const char *table,
                       const struct ringlet_export_options *options, enum types types,
                       struct ArrowArrayStream *out, struct ringlet_error *error)
{
    static const struct ringlet_export_options defaults;
    struct base_err err = {0};
    struct scan *s = calloc(1, sizeof *s);
    *out = (struct ArrowArrayStream){0};
    if (!s)
        return capi_report(base_err_no_memory(&err, "export"), &err, error);
    *out = (struct ArrowArrayStream){get_schema, get_next, get_last_error, release, s};
    base_arena_init(&s->arena);
    int rc = capi_begin(store, &s->op, &err);
    if (rc == BASE_OK)
        rc = prepare(s, table, options ? options : &defaults, types, &err);
    const int failure = report(s, rc, &err, error);
    if (failure)
        release(out);
    return failure;
}

int ringlet_export(struct ringlet_store *store, const char *table,
                   const struct ringlet_export_options *options, struct ArrowArrayStream *out,
                   struct ringlet_error *error)
{
    return open_stream(store, table, options, REMEMBERED_TYPES, out, error);
}

int ringlet_export_numbers(struct ringlet_store *store, const char *table,
                           const struct ringlet_export_options *options,
                           struct ArrowArrayStream *out, struct ringlet_error *error)
{
    return open_stream(store, table, options, NUMBERS, out, error);
}

int ringlet_export_cql_types(struct ringlet_store *store, const char *table,
                             const struct ringlet_export_options *options,
                             struct ArrowArrayStream *out, struct ringlet_error *error)
{
    return open_stream(store, table, options, CQL_TYPES, out, error);
}
