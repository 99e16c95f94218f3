/* Encoding of schema changes and snapshots (docs/formats/catalog.md). Outside its definition a user
 * type is encoded by name only, so the encoding cannot grow beyond what was declared. */
#include "model/schema/change.h"
#include "model/schema/codec_private.h"
#include "model/schema/index_options.h"
#include "model/schema/mask.h"
#include "model/schema/sasi.h"
#include "model/schema/sql_definition.h"
#include "model/type/type.h"

const struct model_table_option *modeli_find_option_at(unsigned slot)
{
    for (size_t i = 0; i < model_table_option_count; i++)
        if (model_table_option_list[i].kind != MODEL_OPTION_BOOL &&
            model_table_option_list[i].stored == slot)
            return &model_table_option_list[i];
    return NULL;
}

static void put_double(struct base_buf *out, double v)
{
    uint64_t bits;
    memcpy(&bits, &v, sizeof bits);
    base_buf_add_le64(out, bits);
}

static void put_options(struct base_buf *out, const struct model_options *options)
{
    base_buf_add_varint(out, options->count);
    for (size_t i = 0; i < options->count; i++) {
        base_buf_add_bytes(out, options->items[i].key);
        base_buf_add_bytes(out, options->items[i].value);
    }
}

static void put_annotation(struct base_buf *out, struct model_annotation annotation)
{
    base_buf_add_bytes(out, annotation.comment);
    base_buf_add_bytes(out, annotation.label);
}

static void put_type(struct base_buf *out, const struct model_type *type)
{
    base_buf_add_u8(out, (uint8_t)type->kind);
    if (model_type_scalar(type->kind))
        return;
    base_buf_add_u8(out, type->frozen ? TYPE_FROZEN : 0);
    if (type->kind == MODEL_TYPE_UDT) {
        base_buf_add_bytes(out, type->keyspace);
        base_buf_add_bytes(out, type->name);
        return;
    }
    if (type->kind == MODEL_TYPE_VECTOR)
        base_buf_add_varint(out, type->dimension);
    if (type->kind == MODEL_TYPE_TUPLE)
        base_buf_add_varint(out, type->param_count);
    for (uint32_t i = 0; i < type->param_count; i++)
        put_type(out, type->params[i]);
}

/* Encodes the definition of a user type, which is its list of fields. */
static void put_fields(struct base_buf *out, const struct model_type *type,
                       enum modeli_format format)
{
    base_buf_add_varint(out, type->param_count);
    for (uint32_t i = 0; i < type->param_count; i++) {
        base_buf_add_bytes(out, type->field_names[i]);
        put_type(out, type->params[i]);
    }
    for (size_t i = 0; format >= FORMAT_ATTRIBUTES && i <= type->param_count; i++)
        put_annotation(out,
                       type->annotations ? type->annotations[i] : (struct model_annotation){0});
}

static void put_option_flags(struct base_buf *out, const struct model_table_options *o)
{
    unsigned flags = (o->compact ? OPTION_COMPACT : 0u) |
                     (o->has_comment_statement ? OPTION_COMMENT_STATEMENT : 0u);
    for (size_t i = 0; i < model_table_option_count; i++) {
        const struct model_table_option *option = &model_table_option_list[i];
        if (option->kind == MODEL_OPTION_BOOL && *model_table_option_get_ref(o, option).flag)
            flags |= option->stored;
    }
    base_buf_add_u8(out, (uint8_t)flags);
}

static void put_table_options(struct base_buf *out, const struct model_table_options *o)
{
    const struct model_table_option *option;
    for (unsigned slot = 1; (option = modeli_find_option_at(slot)); slot++) {
        union model_table_option_ref at = model_table_option_get_ref(o, option);
        if (option->kind == MODEL_OPTION_I32)
            base_buf_add_varint(out, base_zigzag(*at.i32));
        else if (option->kind == MODEL_OPTION_DOUBLE)
            put_double(out, *at.number);
        else if (option->kind == MODEL_OPTION_TEXT)
            base_buf_add_bytes(out, *at.text);
        else
            put_options(out, at.map);
        if (slot == OPTION_FLAGS_AFTER)
            put_option_flags(out, o);
    }
}

static void put_indexes(struct base_buf *out, const struct model_table *table,
                        enum modeli_format format)
{
    base_buf_add_varint(out, table->next_index_id ? table->next_index_id : 1);
    base_buf_add_varint(out, table->index_count);

    for (size_t i = 0; i < table->index_count; i++) {
        base_buf_add_varint(out, table->indexes[i].id);
        base_buf_add_bytes(out, table->indexes[i].name);
        base_buf_add_varint(out, table->indexes[i].column);
        base_buf_add_u8(out, (uint8_t)table->indexes[i].target);
        base_buf_add_bytes(out, table->indexes[i].index_class);

        if (format >= FORMAT_INDEX_OPTIONS) {
            base_buf_add_u8(out, table->indexes[i].named_options);
            base_buf_add_u8(out, table->indexes[i].analysis);
        }
        if (format >= FORMAT_VECTOR_INDEXES) {
            base_buf_add_u8(out, table->indexes[i].metric);
            base_buf_add_varint(out, table->indexes[i].metric_spelling);
        }
        if (format >= FORMAT_ATTRIBUTES)
            put_options(out, &table->indexes[i].sasi_options);
    }
}

static bool table_has_attributes(const struct model_table *table)
{
    for (size_t i = 0; i < table->column_count; i++) {
        const struct model_column *column = &table->columns[i];
        if (column->check.len || column->mask.len || model_annotation_is_set(column->annotation))
            return true;
    }
    for (size_t i = 0; i < table->index_count; i++)
        if (model_index_is_sasi(&table->indexes[i]))
            return true;
    for (size_t i = 0; table->view && i < table->view->condition_count; i++)
        if (table->view->conditions[i].is_negated ||
            table->view->conditions[i].test == MODEL_VIEW_LIKE)
            return true;
    return table->label.len > 0 || table->options.has_comment_statement ||
           table->name.len > MODEL_SHORT_NAME_LEN_MAX || model_mask_was_dropped(table, NULL);
}

static bool type_has_annotations(const struct model_type *type)
{
    for (size_t i = 0; type->annotations && i <= type->param_count; i++)
        if (model_annotation_is_set(type->annotations[i]))
            return true;
    return false;
}

/* Returns the oldest format that can represent the table. */
static enum modeli_format format_of_table(const struct model_table *table)
{
    if (model_options_get(&table->options.extensions, MODEL_SQL_UNIQUE_KEY).len)
        return FORMAT_UNIQUE;
    if (table_has_attributes(table))
        return FORMAT_ATTRIBUTES;
    if (model_table_has_vector_index(table))
        return FORMAT_VECTOR_INDEXES;
    if (model_table_has_index_options(table))
        return FORMAT_INDEX_OPTIONS;
    if (table->truncated_epoch)
        return FORMAT_TRUNCATED_EPOCH;
    if (table->view)
        return model_view_has_extended_conditions(table->view) ? FORMAT_VIEW_CONDITIONS
                                                               : FORMAT_VIEWS;
    const bool had_index = table->next_index_id > 1;
    return had_index ? FORMAT_INDEXED : FORMAT_PLAIN;
}

enum modeli_format modeli_format_of_keyspaces(const struct model_keyspace *keyspaces, size_t count)
{
    enum modeli_format format = FORMAT_PLAIN;
    for (size_t i = 0; i < count; i++) {
        bool is_annotated = model_annotation_is_set(keyspaces[i].annotation);
        for (size_t k = 0; k < keyspaces[i].type_count; k++)
            is_annotated |= type_has_annotations(keyspaces[i].types[k].type);
        if (is_annotated && format < FORMAT_ATTRIBUTES)
            format = FORMAT_ATTRIBUTES;
        for (size_t k = 0; k < keyspaces[i].table_count; k++)
            if (format_of_table(keyspaces[i].tables[k]) > format)
                format = format_of_table(keyspaces[i].tables[k]);
    }
    return format;
}

enum modeli_format modeli_format_of_change(const struct model_change *c)
{
    switch (c->kind) {
    case MODEL_CHANGE_KEYSPACE_CREATE:
    case MODEL_CHANGE_KEYSPACE_ALTER:
        return model_annotation_is_set(c->keyspace_new->annotation) ? FORMAT_ATTRIBUTES
                                                                    : FORMAT_PLAIN;
    case MODEL_CHANGE_TYPE_CREATE:
    case MODEL_CHANGE_TYPE_ALTER:
        return type_has_annotations(c->type_new) ? FORMAT_ATTRIBUTES : FORMAT_PLAIN;
    case MODEL_CHANGE_TABLE_CREATE:
    case MODEL_CHANGE_TABLE_ALTER:
        return format_of_table(c->table_new);
    default:
        return FORMAT_PLAIN;
    }
}

/* Encodes a view definition, or a single 0 byte if `view` is NULL. */
static void put_view(struct base_buf *out, const struct model_view *view, enum modeli_format format)
{
    base_buf_add_u8(out, view != NULL);
    if (!view)
        return;
    base_buf_add_uuid(out, view->table_id);
    base_buf_add_u8(out, view->all_columns);
    base_buf_add_varint(out, view->condition_count);
    for (size_t i = 0; i < view->condition_count; i++) {
        base_buf_add_varint(out, view->conditions[i].column);
        if (format >= FORMAT_VIEW_CONDITIONS)
            base_buf_add_varint(out, view->conditions[i].extra_column_count);
        base_buf_add_u8(out, (uint8_t)(view->conditions[i].test |
                                       (view->conditions[i].is_negated ? CONDITION_NEGATED : 0)));
        base_buf_add_bytes(out, view->conditions[i].value);
    }
}

static void put_table(struct base_buf *out, const struct model_table *table,
                      enum modeli_format format)
{
    base_buf_add_uuid(out, table->id);
    base_buf_add_bytes(out, table->keyspace);
    base_buf_add_bytes(out, table->name);
    base_buf_add_varint(out, table->next_column_id);
    base_buf_add_varint(out, base_zigzag(table->truncated_us));
    base_buf_add_varint(out, table->partition_key_count);
    base_buf_add_varint(out, table->clustering_count);
    base_buf_add_varint(out, table->static_count);

    base_buf_add_varint(out, table->column_count);
    for (size_t i = 0; i < table->column_count; i++) {
        base_buf_add_varint(out, table->columns[i].id);
        base_buf_add_u8(out, table->columns[i].descending ? COLUMN_DESCENDING : 0u);
        base_buf_add_bytes(out, table->columns[i].name);
        put_type(out, table->columns[i].type);
        if (format >= FORMAT_ATTRIBUTES) {
            base_buf_add_bytes(out, table->columns[i].check);
            base_buf_add_bytes(out, table->columns[i].mask);
            put_annotation(out, table->columns[i].annotation);
        }
    }

    base_buf_add_varint(out, table->dropped_count);
    for (size_t i = 0; i < table->dropped_count; i++) {
        base_buf_add_varint(out, table->dropped[i].id);
        base_buf_add_u8(out, (uint8_t)((table->dropped[i].is_static ? DROPPED_STATIC : 0) |
                                       (table->dropped[i].was_masked ? DROPPED_MASKED : 0)));
        base_buf_add_varint(out, base_zigzag(table->dropped[i].dropped_us));
        base_buf_add_bytes(out, table->dropped[i].name);
        put_type(out, table->dropped[i].type);
    }

    put_table_options(out, &table->options);

    /* Each later format appends its fields to those of the earlier ones. */
    if (format >= FORMAT_INDEXED)
        put_indexes(out, table, format);
    if (format >= FORMAT_VIEWS)
        put_view(out, table->view, format);
    if (format >= FORMAT_TRUNCATED_EPOCH)
        base_buf_add_varint(out, table->truncated_epoch);
    if (format >= FORMAT_ATTRIBUTES)
        base_buf_add_bytes(out, table->label);
}

static void put_keyspace_options(struct base_buf *out, const struct model_keyspace *ks,
                                 enum modeli_format format)
{
    const bool has_id = !model_uuid_is_zero(ks->id);
    base_buf_add_u8(out,
                    (uint8_t)((ks->durable_writes ? KEYSPACE_DURABLE : 0u) |
                              (ks->grows ? KEYSPACE_GROWS : 0u) | (has_id ? KEYSPACE_HAS_ID : 0u)));
    if (has_id)
        base_buf_add_uuid(out, ks->id);
    put_options(out, &ks->replication);
    if (format >= FORMAT_ATTRIBUTES)
        put_annotation(out, ks->annotation);
}

static void put_parts(struct base_buf *out, const struct model_change *change)
{
    BASE_AUTO_BUF(part, SIZE_MAX / 2);
    if (change->part_count > MODEL_CHANGE_PARTS_MAX)
        base_buf_record(out, BASE_E_LIMIT);
    base_buf_add_varint(out, change->part_count);
    for (size_t i = 0; !out->failure && i < change->part_count; i++) {
        base_buf_reset(&part);
        base_buf_record(out, model_change_encode(&change->parts[i], &part));
        base_buf_add_bytes(out, base_buf_view(&part));
    }
}

int model_change_encode(const struct model_change *change, struct base_buf *out)
{
    size_t start = out->len;
    bool has_proposal_id = !model_uuid_is_zero(change->proposal);
    enum modeli_format format = modeli_format_of_change(change);

    /* The version is twice the format if a proposal id follows, and one less otherwise. */
    base_buf_add_u8(out, (uint8_t)(2 * (unsigned)format - !has_proposal_id));
    if (has_proposal_id)
        base_buf_add_uuid(out, change->proposal);

    base_buf_add_u8(out, (uint8_t)change->kind);
    base_buf_add_varint(out, change->expected_epoch);
    base_buf_add_bytes(out, change->keyspace);
    base_buf_add_bytes(out, change->name);

    switch (change->kind) {
    case MODEL_CHANGE_KEYSPACE_CREATE:
    case MODEL_CHANGE_KEYSPACE_ALTER:
        put_keyspace_options(out, change->keyspace_new, format);
        break;
    case MODEL_CHANGE_TYPE_CREATE:
    case MODEL_CHANGE_TYPE_ALTER:
        put_fields(out, change->type_new, format);
        break;
    case MODEL_CHANGE_TABLE_CREATE:
    case MODEL_CHANGE_TABLE_ALTER:
        put_table(out, change->table_new, format);
        break;
    case MODEL_CHANGE_TABLE_TRUNCATE:
        base_buf_add_uuid(out, change->table_id);
        base_buf_add_varint(out, base_zigzag(change->time_us));
        break;
    case MODEL_CHANGE_TABLE_DROP:
        base_buf_add_uuid(out, change->table_id);
        break;
    case MODEL_CHANGE_TOPOLOGY:
        base_buf_add_bytes(out, change->topology);
        break;
    case MODEL_CHANGE_TABLES_REPLACE:
        put_parts(out, change);
        break;
    case MODEL_CHANGE_KEYSPACE_DROP:
    case MODEL_CHANGE_TYPE_DROP:
        break;
    }
    return base_buf_end_or_undo(out, start);
}

int model_schema_encode(const struct model_schema *schema, struct base_buf *out)
{
    size_t start = out->len;
    enum modeli_format format =
        modeli_format_of_keyspaces(schema->keyspaces, schema->keyspace_count);

    base_buf_add_u8(out, (uint8_t)format);
    base_buf_add_varint(out, schema->epoch);
    base_buf_add_varint(out, schema->keyspace_count);

    for (size_t i = 0; i < schema->keyspace_count; i++) {
        const struct model_keyspace *ks = &schema->keyspaces[i];
        base_buf_add_bytes(out, ks->name);
        put_keyspace_options(out, ks, format);

        base_buf_add_varint(out, ks->type_count);
        for (size_t k = 0; k < ks->type_count; k++) {
            base_buf_add_bytes(out, ks->types[k].name);
            put_fields(out, ks->types[k].type, format);
        }

        base_buf_add_varint(out, ks->table_count);
        for (size_t k = 0; k < ks->table_count; k++)
            put_table(out, ks->tables[k], format);
    }
    return base_buf_end_or_undo(out, start);
}
