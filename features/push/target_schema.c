/* Finds or creates the target's table, and matches its columns with the device's.
 *
 * Only the tables that are pushed to are read from the cluster, and they are kept while its schema
 * version stays the same, even across connections. Names of keyspaces and tables consist of
 * letters, digits and underscores, so they need no escaping. */
#include <stdio.h>

#include "base/c_locale.h"
#include "base/consistency.h"
#include "cql/cql.h"
#include "cql/ddl/describe.h"
#include "features/backup/backup.h"
#include "features/push/batch.h"
#include "features/push/target_private.h"
#include "model/schema/constraint.h"
#include "model/schema/sql_definition.h"
#include "model/sql/column.h"
#include "node/query/keyspace.h"

#define TEXT_LEN_MAX ((size_t)16 << 20)

static struct base_slice get_keyspace(const struct push_target *t)
{
    return t->keyspace[0] ? base_slice_str(t->keyspace) : t->from->keyspace;
}

/* Statements. */

/* Returns a buffer in the target's arena that begins with the formatted text. */
static BASE_PRINTF(2, 3) struct base_buf format(struct push_target *t, const char *fmt, ...)
{
    struct base_buf text;
    char line[1024];
    va_list args;
    va_start(args, fmt);
    base_vformat(line, sizeof line, fmt, args);
    va_end(args);

    base_buf_init_in_arena(&text, &t->arena, TEXT_LEN_MAX);
    base_buf_add_str(&text, line);
    return text;
}

/* Executes the first statement of `text`. Comments and labels may follow it, and are omitted. */
static int execute(struct push_target *t, struct base_buf text, int consistency,
                   struct driver_reply *reply, struct base_err *err)
{
    BASE_TRY(base_err_explain(err, base_buf_end(&text), "build a statement"));
    const struct cql_query query = {.text = base_slice(text.data, cql_split(base_buf_view(&text))),
                                    .options = {.consistency = (uint16_t)consistency,
                                                .serial_consistency = CQL_SERIAL_DEFAULT}};
    return driver_pipeline_query(&t->pipeline, &t->arena, &query, reply, err);
}

/* The values in the last column of a result. */
struct values {
    struct base_slice *items;
    size_t count;
};

static int select_values(struct push_target *t, struct base_buf text, struct values *out,
                         struct base_err *err)
{
    struct driver_reply reply;
    struct cql_value cells[4];
    BASE_TRY(execute(t, text, BASE_CL_ONE, &reply, err));

    const size_t width = reply.result.column_count, count = reply.result.row_count;
    struct base_reader rows = base_reader(reply.result.rows);
    *out = (struct values){base_arena_zalloc(&t->arena, (count + 1) * sizeof *out->items), 0};
    if (!out->items)
        return base_err_no_memory(err, NULL);
    while (out->count < count && width <= BASE_COUNT(cells) && cql_next_row(&rows, cells, width))
        out->items[out->count++] = cells[width - 1].bytes;
    return BASE_OK;
}

int pushi_target_test_write(struct push_target *t, struct base_err *err)
{
    struct driver_reply reply;
    struct base_buf text = format(t, "DELETE FROM \"%.*s\".\"%s\" USING TIMESTAMP %lld",
                                  BASE_SLICE_ARG(get_keyspace(t)), t->name,
                                  (long long)driver_pipeline_get_time_us(&t->pipeline));
    for (size_t i = 0; i < t->to->partition_key_count; i++) {
        base_buf_add_str(&text, i ? " AND " : " WHERE ");
        base_buf_record(&text, cql_put_identifier(t->to->columns[i].name, &text));
        base_buf_add_str(&text, " IN ()");
    }
    return execute(t, text, t->consistency, &reply, err);
}

int pushi_target_check_truncation(struct push_target *t, struct base_err *err)
{
    struct values found;
    struct base_buf text = format(t, "SELECT truncated_at[");
    base_buf_record(&text,
                    model_value_to_text(model_type_scalar(MODEL_TYPE_UUID),
                                        base_slice(&t->to->id, sizeof t->to->id), &text, NULL));
    base_buf_add_str(&text, "] FROM system.local");
    BASE_TRY(select_values(t, text, &found, err));

    /* The record has a position in the commit log, and then the time in milliseconds. */
    const struct base_slice record = found.items[0];
    const int64_t truncated_ms =
        record.len >= 8 ? (int64_t)base_get_be64(record.data + record.len - 8) : 0;
    const int64_t now_ms = driver_pipeline_get_time_us(&t->pipeline) / 1000;
    const int64_t since_ms = t->receipt.issuer ? 0 : t->receipt.sequence;
    t->response.is_lost = since_ms && truncated_ms > since_ms;
    if (!t->receipt.issuer && (!since_ms || t->response.is_lost))
        t->response.receipt.sequence = now_ms > truncated_ms ? now_ms : truncated_ms;
    return BASE_OK;
}

/* Reading the table. */

/* Adds the keyspace's types to t->schema. A type that uses a later one waits for the next round. */
static int load_types(struct push_target *t, struct base_err *err)
{
    const struct base_slice keyspace = get_keyspace(t);
    struct values names, description;
    BASE_TRY(select_values(
        t,
        format(t, "SELECT type_name FROM system_schema.types WHERE keyspace_name = '%.*s'",
               BASE_SLICE_ARG(keyspace)),
        &names, err));

    for (bool has_added = true; has_added;) {
        has_added = false;
        for (size_t i = 0; i < names.count; i++) {
            if (model_schema_type(t->schema, keyspace, names.items[i]))
                continue;
            struct base_buf text = format(t, "DESCRIBE TYPE \"%.*s\".", BASE_SLICE_ARG(keyspace));
            base_buf_record(&text, cql_put_identifier(names.items[i], &text));
            BASE_TRY(select_values(t, text, &description, err));
            if (driver_schema_add_object(&t->schema, keyspace, t->table_id, description.items[0],
                                         NULL) == BASE_OK)
                has_added |= model_schema_type(t->schema, keyspace, names.items[i]) != NULL;
        }
    }
    return BASE_OK;
}

/* Adds the table to t->schema, if the cluster has it. */
static int load_table(struct push_target *t, struct base_err *err)
{
    const struct base_slice keyspace = get_keyspace(t);
    struct values ids, description;
    struct base_uuid id;
    BASE_TRY(
        select_values(t,
                      format(t,
                             "SELECT id FROM system_schema.tables WHERE keyspace_name = '%.*s' "
                             "AND table_name = '%s'",
                             BASE_SLICE_ARG(keyspace), t->name),
                      &ids, err));
    if (ids.items[0].len != sizeof id.bytes)
        return BASE_OK;
    memcpy(id.bytes, ids.items[0].data, sizeof id.bytes);

    BASE_TRY(select_values(
        t, format(t, "DESCRIBE TABLE \"%.*s\".\"%s\"", BASE_SLICE_ARG(keyspace), t->name),
        &description, err));
    const struct base_buf stand_in =
        format(t,
               "CREATE KEYSPACE IF NOT EXISTS \"%.*s\" WITH replication = "
               "{'class': 'SimpleStrategy', 'replication_factor': 1}",
               BASE_SLICE_ARG(keyspace));
    BASE_TRY(driver_schema_add_object(&t->schema, keyspace, id, base_buf_view(&stand_in), err));
    if (driver_schema_add_object(&t->schema, keyspace, id, description.items[0], NULL) == BASE_OK)
        return BASE_OK;

    BASE_TRY(load_types(t, err));
    return driver_schema_add_object(&t->schema, keyspace, id, description.items[0], err);
}

/* Sets *out to the cluster's present table, or to NULL if there is none. */
static int get_table(struct push_target *t, const struct model_table **out, struct base_err *err)
{
    BASE_TRY(driver_pipeline_sync(&t->pipeline, err));
    if (!t->schema || !base_uuid_equal(t->schema_version, t->pipeline.schema_version)) {
        model_schema_release(t->schema);
        t->schema_version = t->pipeline.schema_version;
        if (!(t->schema = model_schema_new()))
            return base_err_no_memory(err, NULL);
    }

    if (!model_schema_table(t->schema, get_keyspace(t), base_slice_str(t->name)))
        BASE_TRY(load_table(t, err));
    *out = model_schema_table(t->schema, get_keyspace(t), base_slice_str(t->name));
    return BASE_OK;
}

/* Creating the table. Other devices may be doing the same. */

static int create_object(struct push_target *t, struct base_buf text, struct base_err *err)
{
    struct driver_reply reply;
    t->pipeline.is_copying = true;
    const int rc = execute(t, text, BASE_CL_ONE, &reply, err);
    t->pipeline.is_copying = false;
    return rc == BASE_E_EXISTS ? BASE_OK : rc;
}

/* Creates a missing keyspace with the default replication for the cluster's members. */
static int create_keyspace(struct push_target *t, struct base_err *err)
{
    struct model_keyspace keyspace = {.name = get_keyspace(t), .durable_writes = true};
    struct values found, local, peers;
    BASE_TRY(select_values(
        t,
        format(t, "SELECT keyspace_name FROM system_schema.keyspaces WHERE keyspace_name = '%.*s'",
               BASE_SLICE_ARG(keyspace.name)),
        &found, err));
    if (found.count)
        return BASE_OK;

    BASE_TRY(select_values(t, format(t, "SELECT data_center FROM system.local"), &local, err));
    BASE_TRY(select_values(t, format(t, "SELECT data_center FROM system.peers_v2"), &peers, err));
    struct backup_topology topology = {
        .dcs = base_arena_alloc(&t->arena, (peers.count + 1) * sizeof *topology.dcs),
        .local_dc = local.items[0]};
    peers.items[peers.count] = local.items[0];
    for (size_t i = 0; topology.dcs && i <= peers.count; i++)
        if (peers.items[i].len)
            backup_topology_add(&topology, peers.items[i], false);
    if (!topology.dcs ||
        backup_replication_get_default(&topology, &t->arena, &keyspace.replication))
        return base_err_no_memory(err, NULL);

    struct base_buf text = format(t, " ");
    base_buf_record(&text, cql_describe_keyspace(&keyspace, &text));
    return create_object(t, text, err);
}

/* Creates the user-defined types in `type`. The protocol has no code for a type that exists, so
 * INVALID is ignored. CREATE TABLE fails if one is still missing. */
static int create_types(struct push_target *t, const struct model_type *type, struct base_err *err)
{
    for (uint32_t i = 0; i < type->param_count; i++)
        BASE_TRY(create_types(t, type->params[i], err));
    if (type->kind != MODEL_TYPE_UDT)
        return BASE_OK;

    const struct model_user_type definition = {get_keyspace(t), type->name, type};
    struct base_buf text = format(t, " ");
    base_buf_record(&text, cql_describe_type(&definition, &text));
    const int rc = create_object(t, text, err);
    return rc == BASE_E_INVALID && driver_pipeline_is_open(&t->pipeline) ? BASE_OK : rc;
}

/* Returns true for the entries of `extensions` that tell SQL how to present the table's columns.
 * The others describe the device's store or database file. */
static bool is_portable_extension(struct base_slice key)
{
    static const char *const keys[] = {MODEL_SQL_DEFINITION_KEY, MODEL_SQL_ARROW_TYPES_KEY,
                                       MODEL_SQL_DROPPED_KEY,    MODEL_SQL_RENAMED_KEY,
                                       MODEL_SQL_TIMES_KEY,      NODE_SQL_NAME_KEY};
    for (size_t i = 0; i < BASE_COUNT(keys); i++)
        if (base_slice_equal(key, base_slice_str(keys[i])))
            return true;
    return false;
}

static int create_table(struct push_target *t, bool has_checks, struct base_err *err)
{
    const struct model_options *all = &t->from->options.extensions;
    struct model_table table = *t->from;
    struct model_option *kept = base_arena_alloc(&t->arena, (all->count + 1) * sizeof *kept);
    struct model_column *columns =
        base_arena_alloc(&t->arena, table.column_count * sizeof *columns);
    if (!kept || !columns)
        return base_err_no_memory(err, NULL);

    table.keyspace = get_keyspace(t);
    table.name = base_slice_str(t->name);
    table.columns = columns;
    table.options.cdc = false;
    table.options.extensions = (struct model_options){kept, 0};
    for (size_t i = 0; i < all->count; i++)
        if (is_portable_extension(all->items[i].key))
            kept[table.options.extensions.count++] = all->items[i];
    for (size_t i = 0; i < table.column_count; i++) {
        columns[i] = t->from->columns[i];
        columns[i].check.len *= has_checks;
    }

    struct base_buf text = format(t, " ");
    base_buf_record(&text, driver_pipeline_describe_table(&t->pipeline, &table, &text));
    return create_object(t, text, err);
}

static int create_objects(struct push_target *t, struct base_err *err)
{
    BASE_TRY(create_keyspace(t, err));
    for (size_t i = 0; i < t->from->column_count; i++)
        BASE_TRY(create_types(t, t->from->columns[i].type, err));

    /* Apache Cassandra 5 has no syntax for constraints. */
    const int rc = create_table(t, true, err);
    return rc == BASE_E_SYNTAX && t->from->has_checks ? create_table(t, false, err) : rc;
}

/* Matching the columns. */

/* Returns the column's definition as ALTER TABLE takes it. */
static struct base_buf describe_column(struct push_target *t, const struct model_column *column)
{
    struct base_buf text = format(t, "%s", "");
    base_buf_record(&text, cql_put_identifier(column->name, &text));
    base_buf_add_str(&text, " ");
    base_buf_record(&text, model_type_print(column->type, &text));
    base_buf_add_str(&text, column->kind == MODEL_COLUMN_STATIC ? " STATIC" : "");
    return text;
}

static int match_column(struct push_target *t, const struct model_column *column,
                        const struct model_table *to, uint32_t *id, struct base_err *err)
{
    const struct model_column *found = model_table_column(to, column->name);
    const bool is_in_place = found && found->kind == column->kind &&
                             found->position == column->position &&
                             found->descending == column->descending;
    *id = is_in_place && backup_load_is_same_type(column->type, found->type, false) ? found->id : 0;
    if (*id || model_sql_has_prefix(column->name, MODEL_SQL_PENDING_PREFIX))
        return BASE_OK; /* A pending column has no committed values. */

    const struct base_buf wanted = describe_column(t, column);
    if (model_sql_has_prefix(column->name, MODEL_SQL_ORPHAN_PREFIX))
        return base_err_set(err, BASE_E_BUSY,
                            "a schema change of the device has not finished with column %.*s; if "
                            "it was interrupted, rename or drop that column",
                            BASE_SLICE_ARG(column->name));
    if (!is_in_place && (model_column_is_key(column) || (found && model_column_is_key(found))))
        return base_err_set(err, BASE_E_INVALID,
                            "its primary key or clustering order differs from the device's at "
                            "column %.*s; rename it in the cluster if only its name differs, or "
                            "else push to another keyspace",
                            BASE_SLICE_ARG(column->name));
    if (!found)
        return base_err_set(
            err, BASE_E_INVALID,
            "it lacks a column; if that was renamed or dropped there, do the same on the "
            "device, or else run ALTER TABLE \"%.*s\".\"%s\" ADD %.*s there",
            BASE_SLICE_ARG(to->keyspace), t->name, BASE_SLICE_ARG(wanted));

    const struct base_buf actual = describe_column(t, found);
    return base_err_set(err, BASE_E_INVALID,
                        "its column `%.*s` differs from the device's `%.*s`; give both the same "
                        "type, with the same fields in any user-defined type%s",
                        BASE_SLICE_ARG(actual), BASE_SLICE_ARG(wanted),
                        model_sql_explain_floats(column->type, found->type));
}

static int match_table(struct push_target *t, const struct model_table *to, struct base_err *err)
{
    const char *refusal = push_table_get_refusal(to);
    if (refusal)
        return base_err_set(err, BASE_E_INVALID, "it cannot receive pushed rows: %s", refusal);
    if (base_array_reserve((void **)&t->column_ids, &t->column_capacity, t->from->column_count,
                           sizeof *t->column_ids) != BASE_OK)
        return base_err_no_memory(err, NULL);

    for (size_t i = 0; i < t->from->column_count; i++)
        BASE_TRY(match_column(t, &t->from->columns[i], to, &t->column_ids[i], err));
    for (const struct model_column *c = to->columns; c < to->columns + to->column_count; c++)
        if ((model_column_is_key(c) || model_check_is_not_null(c)) &&
            !model_table_column(t->from, c->name))
            return base_err_set(err, BASE_E_INVALID,
                                "its column %.*s is in the primary key or NOT NULL, but the "
                                "device's table lacks it",
                                BASE_SLICE_ARG(c->name));

    if (t->compare_tables)
        BASE_TRY(t->compare_tables(t->from, to, &t->rejects_duplicates, err));
    t->to = to;
    return BASE_OK;
}

int pushi_target_find_table(struct push_target *t, bool may_create, struct base_err *err)
{
    const struct model_table *to;
    struct base_err cause = {0};
    t->to = NULL;
    BASE_TRY(get_table(t, &to, err));

    int rc = BASE_OK;
    if (!to && may_create && (rc = create_objects(t, &cause)) != BASE_E_INTERRUPTED)
        BASE_TRY(get_table(t, &to, err)); /* A failure does not matter if the table exists now. */

    if (to)
        rc = match_table(t, to, err);
    else if (rc == BASE_OK)
        rc = base_err_set(err, BASE_E_NOTFOUND,
                          "it does not exist; create it there, or pass --resend");
    else
        base_err_set(err, rc, "it does not exist, and cannot be created: %s", cause.text);
    return rc == BASE_OK ? rc
                         : base_err_wrap(err, rc, "the cluster's table %.*s.%s",
                                         BASE_SLICE_ARG(get_keyspace(t)), t->name);
}
