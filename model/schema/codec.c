/* Serialization of schema changes and snapshots. docs/formats/catalog.md specifies the format.
 * The file is over 800 lines because the encoder and the decoder must change together.
 *
 * The input comes from disk or a peer and is untrusted. Every count is checked against the
 * remaining bytes before allocating, types nest no deeper than MODEL_TYPE_DEPTH_MAX, and a snapshot
 * must pass modeli_schema_build(). Outside its definition a user type is encoded by name only, so
 * the encoding cannot grow beyond what was declared. */
#include "model/schema/index_options.h"
#include "model/schema/mask.h"
#include "model/schema/sasi.h"
#include "model/schema/schema_private.h"
#include "model/type/type.h"

/* Table formats. The encoder uses the oldest format that can represent the data, so that older
 * versions can read it; for example, FORMAT_INDEXED is used only if a table has or had an index. A
 * snapshot's version byte is its format. A change's is twice the format, minus one if it has no
 * proposal id. */
enum format {
    FORMAT_PLAIN = 1,
    FORMAT_INDEXED = 2,
    FORMAT_VIEWS = 3,
    FORMAT_VIEW_CONDITIONS = 4, /* model_view_has_extended_conditions */
    FORMAT_TRUNCATED_EPOCH = 5,
    FORMAT_INDEX_OPTIONS = 6,
    FORMAT_VECTOR_INDEXES = 7,
    FORMAT_ATTRIBUTES = 8, /* model_change_has_attributes */
    FORMAT_LATEST = FORMAT_ATTRIBUTES,
};
enum { TYPE_FROZEN = 0x01 };
enum { KEYSPACE_DURABLE = 0x01, KEYSPACE_GROWS = 0x02, KEYSPACE_HAS_ID = 0x04 };
enum { COLUMN_DESCENDING = 0x01 };
enum { DROPPED_STATIC = 0x01, DROPPED_MASKED = 0x02 };
enum { CONDITION_NEGATED = 0x80 };
/* The flags byte of the table options follows the option at position OPTION_FLAGS_AFTER. COMPACT
 * STORAGE has a flag but is not a named option. */
enum { OPTION_FLAGS_AFTER = 8, OPTION_COMPACT = 0x08 };

/* Returns the option at 1-based position `slot` of the encoding, or NULL past the last one. */
static const struct model_table_option *find_option_at(unsigned slot)
{
    for (size_t i = 0; i < model_table_option_count; i++)
        if (model_table_option_list[i].kind != MODEL_OPTION_BOOL &&
            model_table_option_list[i].stored == slot)
            return &model_table_option_list[i];
    return NULL;
}

/* Encoding. */

static void put_uuid(struct base_buf *out, struct base_uuid id)
{
    base_buf_add(out, id.b, sizeof id.b);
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
static void put_fields(struct base_buf *out, const struct model_type *type, enum format format)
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
    unsigned flags = o->compact ? OPTION_COMPACT : 0;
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
    for (unsigned slot = 1; (option = find_option_at(slot)); slot++) {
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

static void put_indexes(struct base_buf *out, const struct model_table *table, enum format format)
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
    return table->label.len > 0 || model_mask_was_dropped(table, NULL);
}

static bool type_has_annotations(const struct model_type *type)
{
    for (size_t i = 0; type->annotations && i <= type->param_count; i++)
        if (model_annotation_is_set(type->annotations[i]))
            return true;
    return false;
}

/* Returns the oldest format that can represent the table. */
static enum format format_of_table(const struct model_table *table)
{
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

/* Returns the oldest format that can represent the keyspaces and their contents. */
static enum format format_of_keyspaces(const struct model_keyspace *keyspaces, size_t count)
{
    enum format format = FORMAT_PLAIN;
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

/* Returns the oldest format that can represent the change. Its parts have their own formats. */
static enum format format_of_change(const struct model_change *c)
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

bool model_change_has_attributes(const struct model_change *change)
{
    return format_of_change(change) >= FORMAT_ATTRIBUTES;
}

/* Encodes a view definition, or a single 0 byte if `view` is NULL. */
static void put_view(struct base_buf *out, const struct model_view *view, enum format format)
{
    base_buf_add_u8(out, view != NULL);
    if (!view)
        return;
    put_uuid(out, view->table_id);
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

static void put_table(struct base_buf *out, const struct model_table *table, enum format format)
{
    put_uuid(out, table->id);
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
                                 enum format format)
{
    const bool has_id = !model_uuid_is_zero(ks->id);
    base_buf_add_u8(out,
                    (uint8_t)((ks->durable_writes ? KEYSPACE_DURABLE : 0u) |
                              (ks->grows ? KEYSPACE_GROWS : 0u) | (has_id ? KEYSPACE_HAS_ID : 0u)));
    if (has_id)
        put_uuid(out, ks->id);
    put_options(out, &ks->replication);
    if (format >= FORMAT_ATTRIBUTES)
        put_annotation(out, ks->annotation);
}

static void put_parts(struct base_buf *out, const struct model_change *change)
{
    struct base_buf part;
    base_buf_init(&part, SIZE_MAX / 2);
    if (change->part_count > MODEL_CHANGE_PARTS_MAX)
        base_buf_record(out, BASE_E_LIMIT);
    base_buf_add_varint(out, change->part_count);
    for (size_t i = 0; !out->failure && i < change->part_count; i++) {
        base_buf_reset(&part);
        base_buf_record(out, model_change_encode(&change->parts[i], &part));
        base_buf_add_bytes(out, base_buf_view(&part));
    }
    base_buf_fini(&part);
}

int model_change_encode(const struct model_change *change, struct base_buf *out)
{
    size_t start = out->len;
    bool has_proposal_id = !model_uuid_is_zero(change->proposal);
    enum format format = format_of_change(change);
    base_buf_add_u8(out, (uint8_t)(2 * (unsigned)format - !has_proposal_id));
    if (has_proposal_id)
        put_uuid(out, change->proposal);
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
        put_uuid(out, change->table_id);
        base_buf_add_varint(out, base_zigzag(change->time_us));
        break;
    case MODEL_CHANGE_TABLE_DROP:
        put_uuid(out, change->table_id);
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
    enum format format = format_of_keyspaces(schema->keyspaces, schema->keyspace_count);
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

/* Decoder state. A failed read yields zero, and `rc` keeps the first error. */

struct decoder {
    struct base_reader in;
    struct base_arena *arena;
    enum format format;
    int rc;
};

/* Records `rc` unless there is an earlier error, and exhausts the input. */
static void fail(struct decoder *d, int rc)
{
    if (d->rc == BASE_OK)
        d->rc = rc;
    base_reader_fail(&d->in);
}

/* Fails with CORRUPT unless `is_valid`. Returns whether there has been no error so far. */
static bool require(struct decoder *d, bool is_valid)
{
    if (!is_valid)
        fail(d, BASE_E_CORRUPT);
    return d->rc == BASE_OK;
}

/* Returns a zeroed array in the arena, or fails with NOMEM and returns NULL. */
static void *allocate(struct decoder *d, size_t count, size_t item_size)
{
    void *items = base_arena_zalloc(d->arena, (count ? count : 1) * item_size);
    if (!items)
        fail(d, BASE_E_NOMEM);
    return items;
}

static uint8_t get_u8(struct decoder *d)
{
    uint8_t v;
    require(d, base_get_u8(&d->in, &v));
    return v;
}

static uint64_t get_varint(struct decoder *d)
{
    uint64_t v;
    require(d, base_get_varint(&d->in, &v));
    return v;
}

static uint32_t get_u32(struct decoder *d)
{
    uint64_t v = get_varint(d);
    require(d, v <= UINT32_MAX);
    return (uint32_t)v;
}

static int32_t get_i32(struct decoder *d)
{
    int64_t v = base_unzigzag(get_varint(d));
    require(d, v >= INT32_MIN && v <= INT32_MAX);
    return (int32_t)v;
}

static double get_double(struct decoder *d)
{
    uint64_t bits;
    double v;
    require(d, base_get_u64le(&d->in, &bits));
    memcpy(&v, &bits, sizeof v);
    return v;
}

static struct base_uuid get_uuid(struct decoder *d)
{
    struct base_uuid id = {{0}};
    struct base_slice s;
    if (require(d, base_get_raw(&d->in, sizeof id.b, &s)))
        memcpy(id.b, s.data, sizeof id.b);
    return id;
}

/* Reads a byte string and copies it into the arena. */
static struct base_slice get_bytes(struct decoder *d)
{
    struct base_slice s, out = {0};
    if (require(d, base_get_bytes(&d->in, &s)) && base_arena_copy(d->arena, s, &out) != BASE_OK)
        fail(d, BASE_E_NOMEM);
    return out;
}

/* Reads an element count and allocates a zeroed array for it. Each element takes at least
 * `size_min` encoded bytes, which bounds the count. Returns NULL on failure. */
static void *get_array(struct decoder *d, size_t size_min, size_t item_size, size_t *count)
{
    uint64_t n = get_varint(d);
    const bool fits = n <= base_reader_left(&d->in) / size_min;
    void *items = require(d, fits) ? allocate(d, (size_t)n, item_size) : NULL;
    *count = items ? (size_t)n : 0;
    return items;
}

static struct model_options get_options(struct decoder *d)
{
    size_t count;
    struct model_option *items = get_array(d, 2, sizeof *items, &count);
    for (size_t i = 0; i < count && d->rc == BASE_OK; i++) {
        items[i].key = get_bytes(d);
        items[i].value = get_bytes(d);
    }
    return (struct model_options){items, count};
}

static void get_annotation(struct decoder *d, struct model_annotation *annotation)
{
    annotation->comment = get_bytes(d);
    annotation->label = get_bytes(d);
}

/* Decodes a type. Never returns NULL: on failure it sets d->rc and returns a placeholder. */
static const struct model_type *get_type(struct decoder *d, int depth)
{
    const struct model_type *placeholder = model_type_scalar(MODEL_TYPE_BLOB);
    uint8_t kind = get_u8(d);
    const struct model_type *scalar = model_type_scalar((enum model_type_kind)kind);
    if (d->rc == BASE_OK && scalar)
        return scalar;
    uint8_t flags = get_u8(d);
    if (!require(d, depth > 0 && flags <= TYPE_FROZEN))
        return placeholder;
    struct model_type *type = allocate(d, 1, sizeof *type);
    if (!type)
        return placeholder;
    *type = (struct model_type){.kind = (enum model_type_kind)kind, .frozen = flags & TYPE_FROZEN};
    if (kind == MODEL_TYPE_UDT) {
        type->keyspace = get_bytes(d);
        type->name = get_bytes(d);
        return type;
    }
    size_t count = kind == MODEL_TYPE_MAP ? 2 : 1;
    if (kind == MODEL_TYPE_VECTOR)
        type->dimension = get_u32(d);
    else if (kind == MODEL_TYPE_TUPLE)
        count = get_u32(d);
    else
        require(d, model_type_is_collection(type));
    if (!require(d, count <= base_reader_left(&d->in)))
        return placeholder;
    const struct model_type **params = allocate(d, count, sizeof *params);
    if (!params)
        return placeholder;
    for (size_t i = 0; i < count; i++)
        params[i] = get_type(d, depth - 1);
    type->params = params;
    type->param_count = (uint32_t)count;
    return type;
}

/* Decodes the definition of the user type `keyspace`.`name`. */
static const struct model_type *get_fields(struct decoder *d, struct base_slice keyspace,
                                           struct base_slice name)
{
    size_t count;
    struct base_slice *names = get_array(d, 2, sizeof *names, &count);
    const struct model_type **params = allocate(d, count, sizeof *params);
    struct model_type *type = allocate(d, 1, sizeof *type);
    if (!require(d, count <= UINT32_MAX))
        return model_type_scalar(MODEL_TYPE_BLOB);
    for (size_t i = 0; i < count && d->rc == BASE_OK; i++) {
        names[i] = get_bytes(d);
        params[i] = get_type(d, MODEL_TYPE_DEPTH_MAX);
    }
    *type = (struct model_type){.kind = MODEL_TYPE_UDT,
                                .param_count = (uint32_t)count,
                                .params = params,
                                .keyspace = keyspace,
                                .name = name,
                                .field_names = names};
    if (d->format >= FORMAT_ATTRIBUTES) {
        struct model_annotation *annotations = allocate(d, count + 1, sizeof *annotations);
        for (size_t i = 0; i <= count && d->rc == BASE_OK; i++)
            get_annotation(d, &annotations[i]);
        type->annotations = annotations;
    }
    return type;
}

static void get_option_flags(struct decoder *d, struct model_table_options *o)
{
    uint8_t flags = get_u8(d);
    o->compact = flags & OPTION_COMPACT;
    for (size_t i = 0; i < model_table_option_count; i++) {
        const struct model_table_option *option = &model_table_option_list[i];
        if (option->kind == MODEL_OPTION_BOOL)
            *model_table_option_get_ref(o, option).flag = flags & option->stored;
    }
}

static void get_table_options(struct decoder *d, struct model_table_options *o)
{
    const struct model_table_option *option;
    for (unsigned slot = 1; (option = find_option_at(slot)); slot++) {
        union model_table_option_ref at = model_table_option_get_ref(o, option);
        if (option->kind == MODEL_OPTION_I32)
            *at.i32 = get_i32(d);
        else if (option->kind == MODEL_OPTION_DOUBLE)
            *at.number = get_double(d);
        else if (option->kind == MODEL_OPTION_TEXT)
            *at.text = get_bytes(d);
        else
            *at.map = get_options(d);
        if (slot == OPTION_FLAGS_AFTER)
            get_option_flags(d, o);
    }
}

static void get_indexes(struct decoder *d, struct model_table *table)
{
    table->next_index_id = get_u32(d);
    struct model_index *indexes = get_array(d, 5, sizeof *indexes, &table->index_count);
    for (size_t i = 0; i < table->index_count && d->rc == BASE_OK; i++) {
        indexes[i].id = get_u32(d);
        indexes[i].name = get_bytes(d);
        indexes[i].column = get_u32(d);
        indexes[i].target = (enum model_index_target)get_u8(d);
        indexes[i].index_class = get_bytes(d);
        if (d->format >= FORMAT_INDEX_OPTIONS) {
            indexes[i].named_options = get_u8(d);
            indexes[i].analysis = get_u8(d);
        }
        if (d->format >= FORMAT_VECTOR_INDEXES) {
            indexes[i].metric = get_u8(d);
            const uint64_t spelling = get_varint(d);
            require(d, spelling <= UINT16_MAX);
            indexes[i].metric_spelling = (uint16_t)spelling;
        }
        if (d->format >= FORMAT_ATTRIBUTES)
            indexes[i].sasi_options = get_options(d);
        require(d, indexes[i].target <= MODEL_INDEX_FULL);
    }
    table->indexes = indexes;
}

static const struct model_view *get_view(struct decoder *d)
{
    uint8_t is_view = get_u8(d);
    if (!require(d, is_view <= 1) || !is_view)
        return NULL;
    struct model_view *view = allocate(d, 1, sizeof *view);
    if (!view)
        return NULL;
    view->table_id = get_uuid(d);
    view->all_columns = get_u8(d) != 0;
    struct model_view_condition *conditions =
        get_array(d, 3, sizeof *conditions, &view->condition_count);
    for (size_t i = 0; i < view->condition_count && d->rc == BASE_OK; i++) {
        bool extended = d->format >= FORMAT_VIEW_CONDITIONS;
        conditions[i].column = get_u32(d);
        conditions[i].extra_column_count = extended ? get_u32(d) : 0;
        const uint8_t test = get_u8(d);
        conditions[i].test = (enum model_view_operator)(test & ~CONDITION_NEGATED);
        conditions[i].is_negated = test & CONDITION_NEGATED;
        conditions[i].value = get_bytes(d);
        require(d, d->format >= FORMAT_ATTRIBUTES
                       ? conditions[i].test <= MODEL_VIEW_LIKE
                       : test <= (extended ? MODEL_VIEW_CONTAINS_KEY : MODEL_VIEW_IN));
    }
    view->conditions = conditions;
    return view;
}

static const struct model_table *get_table(struct decoder *d)
{
    static const struct model_table placeholder;
    struct model_table *table = allocate(d, 1, sizeof *table);
    if (!table)
        return &placeholder;
    table->id = get_uuid(d);
    table->keyspace = get_bytes(d);
    table->name = get_bytes(d);
    table->next_column_id = get_u32(d);
    table->truncated_us = base_unzigzag(get_varint(d));
    table->partition_key_count = get_u32(d);
    table->clustering_count = get_u32(d);
    table->static_count = get_u32(d);
    struct model_column *columns = get_array(d, 4, sizeof *columns, &table->column_count);
    for (size_t i = 0; i < table->column_count && d->rc == BASE_OK; i++) {
        columns[i].id = get_u32(d);
        columns[i].descending = get_u8(d) & COLUMN_DESCENDING;
        columns[i].name = get_bytes(d);
        columns[i].type = get_type(d, MODEL_TYPE_DEPTH_MAX);
        if (d->format >= FORMAT_ATTRIBUTES) {
            columns[i].check = get_bytes(d);
            columns[i].mask = get_bytes(d);
            get_annotation(d, &columns[i].annotation);
        }
        modeli_column_set_kind(table, &columns[i], i);
    }
    table->columns = columns;
    struct model_dropped_column *dropped = get_array(d, 5, sizeof *dropped, &table->dropped_count);
    for (size_t i = 0; i < table->dropped_count; i++) {
        dropped[i].id = get_u32(d);
        const uint8_t flags = get_u8(d);
        dropped[i].is_static = flags & DROPPED_STATIC;
        dropped[i].was_masked = flags & DROPPED_MASKED;
        require(d,
                flags <= (DROPPED_STATIC | (d->format >= FORMAT_ATTRIBUTES ? DROPPED_MASKED : 0)));
        dropped[i].dropped_us = base_unzigzag(get_varint(d));
        dropped[i].name = get_bytes(d);
        dropped[i].type = get_type(d, MODEL_TYPE_DEPTH_MAX);
    }
    table->dropped = dropped;
    get_table_options(d, &table->options);
    table->next_index_id = 1;
    if (d->format >= FORMAT_INDEXED)
        get_indexes(d, table);
    if (d->format >= FORMAT_VIEWS)
        table->view = get_view(d);
    if (d->format >= FORMAT_TRUNCATED_EPOCH)
        table->truncated_epoch = get_varint(d);
    if (d->format >= FORMAT_ATTRIBUTES)
        table->label = get_bytes(d);
    return table;
}

/* Checks that all input was consumed, and reports the decoder's error in `err`. `what` names the
 * decoded object. */
static int end_decoding(struct decoder *d, const char *what, struct base_slice bytes,
                        struct base_err *err)
{
    require(d, base_reader_left(&d->in) == 0);
    if (d->rc == BASE_E_CORRUPT)
        return base_err_set(err, d->rc, "cannot decode %s of %zu bytes", what, bytes.len);
    return base_err_explain(err, d->rc, what);
}

static void get_keyspace_options(struct decoder *d, struct model_keyspace *ks)
{
    const uint8_t flags = get_u8(d);
    ks->durable_writes = flags & KEYSPACE_DURABLE;
    ks->grows = flags & KEYSPACE_GROWS;
    if (flags & KEYSPACE_HAS_ID)
        ks->id = get_uuid(d);
    ks->replication = get_options(d);
    if (d->format >= FORMAT_ATTRIBUTES)
        get_annotation(d, &ks->annotation);
}

static int decode_change(struct base_arena *arena, struct base_slice bytes, bool is_part,
                         struct model_change *out, struct base_err *err);

static void get_parts(struct decoder *d, struct model_change *c)
{
    const uint64_t count = get_varint(d);
    if (!require(d, count <= MODEL_CHANGE_PARTS_MAX && count <= base_reader_left(&d->in)))
        return;
    struct model_change *parts = allocate(d, (size_t)count, sizeof *parts);
    for (size_t i = 0; d->rc == BASE_OK && i < count; i++) {
        const struct base_slice bytes = get_bytes(d);
        if (d->rc == BASE_OK)
            d->rc = decode_change(d->arena, bytes, true, &parts[i], NULL);
    }
    c->parts = parts;
    c->part_count = (size_t)count;
}

static void get_change_body(struct decoder *d, struct model_change *c)
{
    switch (c->kind) {
    case MODEL_CHANGE_KEYSPACE_CREATE:
    case MODEL_CHANGE_KEYSPACE_ALTER: {
        struct model_keyspace *ks = allocate(d, 1, sizeof *ks);
        if (!ks)
            return;
        ks->name = c->keyspace;
        get_keyspace_options(d, ks);
        c->keyspace_new = ks;
        return;
    }
    case MODEL_CHANGE_TYPE_CREATE:
    case MODEL_CHANGE_TYPE_ALTER:
        c->type_new = get_fields(d, c->keyspace, c->name);
        return;
    case MODEL_CHANGE_TABLE_CREATE:
    case MODEL_CHANGE_TABLE_ALTER:
        c->table_new = get_table(d);
        return;
    case MODEL_CHANGE_TABLE_TRUNCATE:
        c->table_id = get_uuid(d);
        c->time_us = base_unzigzag(get_varint(d));
        return;
    case MODEL_CHANGE_TABLE_DROP:
        c->table_id = get_uuid(d);
        return;
    case MODEL_CHANGE_TOPOLOGY:
        c->topology = get_bytes(d);
        return;
    case MODEL_CHANGE_TABLES_REPLACE:
        get_parts(d, c);
        return;
    case MODEL_CHANGE_KEYSPACE_DROP:
    case MODEL_CHANGE_TYPE_DROP:
        return;
    }
    fail(d, c->kind > MODEL_CHANGE_TABLES_REPLACE ? BASE_E_VERSION : BASE_E_CORRUPT);
}

static int decode_change(struct base_arena *arena, struct base_slice bytes, bool is_part,
                         struct model_change *out, struct base_err *err)
{
    struct decoder d = {.in = base_reader(bytes), .arena = arena};
    *out = (struct model_change){0};
    uint8_t version = get_u8(&d);
    if (d.rc == BASE_OK && (version == 0 || version > 2 * FORMAT_LATEST))
        return base_err_set(err, BASE_E_VERSION,
                            "schema change: unsupported format version %u (supported: 1 to %d)",
                            (unsigned)version, 2 * FORMAT_LATEST);
    d.format = (enum format)((version + 1) / 2);
    struct model_change c = {0};
    if (version && version % 2 == 0) {
        c.proposal = get_uuid(&d);
        require(&d, !model_uuid_is_zero(c.proposal)); /* a zero proposal id must be omitted */
    }
    c.kind = (enum model_change_kind)get_u8(&d);
    c.expected_epoch = get_varint(&d);
    c.keyspace = get_bytes(&d);
    c.name = get_bytes(&d);
    const bool may_be_part =
        c.kind == MODEL_CHANGE_TABLE_ALTER || c.kind == MODEL_CHANGE_TABLE_DROP;
    if (require(&d, !is_part || may_be_part))
        get_change_body(&d, &c);
    if (d.rc == BASE_OK && d.format != format_of_change(&c))
        d.rc = BASE_E_CORRUPT; /* the format must be the oldest that fits */
    if (d.rc == BASE_E_VERSION)
        return base_err_set(
            err, d.rc,
            "change of kind %d was written by a later version of Ringlet; upgrade this node",
            (int)c.kind);
    BASE_TRY(end_decoding(&d, "schema change", bytes, err));
    *out = c;
    return BASE_OK;
}

int model_change_decode(struct base_arena *arena, struct base_slice bytes, struct model_change *out,
                        struct base_err *err)
{
    return decode_change(arena, bytes, false, out, err);
}

static void get_keyspace(struct decoder *d, struct model_keyspace *ks)
{
    ks->name = get_bytes(d);
    get_keyspace_options(d, ks);
    struct model_user_type *types = get_array(d, 2, sizeof *types, &ks->type_count);
    for (size_t i = 0; i < ks->type_count; i++) {
        types[i].keyspace = ks->name;
        types[i].name = get_bytes(d);
        types[i].type = get_fields(d, ks->name, types[i].name);
    }
    ks->types = types;
    const struct model_table **tables = get_array(d, 64, sizeof *tables, &ks->table_count);
    for (size_t i = 0; i < ks->table_count; i++)
        tables[i] = get_table(d);
    ks->tables = tables;
}

int model_schema_decode(struct base_slice bytes, struct model_schema **out, struct base_err *err)
{
    struct base_arena scratch;
    base_arena_init(&scratch);
    struct decoder d = {.in = base_reader(bytes), .arena = &scratch};
    struct modeli_draft draft = {0};
    *out = NULL;
    uint8_t version = get_u8(&d);
    if (d.rc == BASE_OK && (version < FORMAT_PLAIN || version > FORMAT_LATEST))
        return base_err_set(err, BASE_E_VERSION,
                            "schema: unsupported format version %u (supported: %d to %d)",
                            (unsigned)version, FORMAT_PLAIN, FORMAT_LATEST);
    d.format = (enum format)version;
    draft.epoch = get_varint(&d);
    struct model_keyspace *keyspaces = get_array(&d, 5, sizeof *keyspaces, &draft.keyspace_count);
    for (size_t i = 0; i < draft.keyspace_count; i++)
        get_keyspace(&d, &keyspaces[i]);
    draft.keyspaces = keyspaces;
    if (d.rc == BASE_OK && d.format != format_of_keyspaces(keyspaces, draft.keyspace_count))
        d.rc = BASE_E_CORRUPT; /* the format must be the oldest that fits */
    int rc = end_decoding(&d, "schema", bytes, err);
    if (rc == BASE_OK) {
        rc = modeli_schema_build(&draft, out, err);
        if (rc == BASE_E_INVALID || rc == BASE_E_LIMIT)
            rc = base_err_wrap(err, BASE_E_CORRUPT, "stored schema");
    }
    base_arena_fini(&scratch);
    return rc;
}
