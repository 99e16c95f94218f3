/* Decoding of schema changes and snapshots (docs/formats/catalog.md).
 *
 * The input comes from disk or a peer and is untrusted. Every count is checked against the
 * remaining bytes before allocating, types nest no deeper than MODEL_TYPE_DEPTH_MAX, and a snapshot
 * must pass modeli_schema_build(). */
#include "model/schema/change.h"
#include "model/schema/codec_private.h"
#include "model/schema/schema_private.h"
#include "model/type/type.h"

/* Decoder state. A failed read yields zero, and `rc` keeps the first error. */
struct decoder {
    struct base_reader in;
    struct base_arena *arena;
    enum modeli_format format;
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
    struct base_uuid id;
    require(d, base_get_uuid(&d->in, &id));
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
    o->has_comment_statement = flags & OPTION_COMMENT_STATEMENT;
    for (size_t i = 0; i < model_table_option_count; i++) {
        const struct model_table_option *option = &model_table_option_list[i];
        if (option->kind == MODEL_OPTION_BOOL)
            *model_table_option_get_ref(o, option).flag = flags & option->stored;
    }
}

static void get_table_options(struct decoder *d, struct model_table_options *o)
{
    const struct model_table_option *option;
    for (unsigned slot = 1; (option = modeli_find_option_at(slot)); slot++) {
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

    /* Each later format appends its fields to those of the earlier ones. */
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

    /* The version is twice the format if a proposal id follows, and one less otherwise. */
    uint8_t version = get_u8(&d);
    if (d.rc == BASE_OK && (version == 0 || version > 2 * FORMAT_LATEST))
        return base_err_set(err, BASE_E_VERSION,
                            "schema change: unsupported format version %u (supported: 1 to %d)",
                            (unsigned)version, 2 * FORMAT_LATEST);
    d.format = (enum modeli_format)((version + 1) / 2);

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

    if (d.rc == BASE_OK && d.format != modeli_format_of_change(&c))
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
    d.format = (enum modeli_format)version;

    draft.epoch = get_varint(&d);
    struct model_keyspace *keyspaces = get_array(&d, 5, sizeof *keyspaces, &draft.keyspace_count);
    for (size_t i = 0; i < draft.keyspace_count; i++)
        get_keyspace(&d, &keyspaces[i]);
    draft.keyspaces = keyspaces;
    if (d.rc == BASE_OK && d.format != modeli_format_of_keyspaces(keyspaces, draft.keyspace_count))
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
