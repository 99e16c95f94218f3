/* Schema validation and snapshot construction. Checks what a change has made new in a draft, and
 * copies it into a layer on top of the previous snapshot's. When the layers have doubled in size,
 * the whole draft is copied instead, which frees the definitions that were replaced.
 *
 * Snapshots from changes and from decoded bytes are both built here, so the invariants are checked
 * in one place. Scalar types and the rules for key types come from model/type/type.h.
 *
 * 1. Names are valid, and every array is strictly sorted (key columns by position).
 * 2. Column ids are unique among a table's live and dropped columns, and below next_column_id.
 * 3. Each user type is one object per keyspace and layer, plus one frozen variant. Types form an
 *    acyclic graph no deeper than MODEL_TYPE_DEPTH_MAX and are copied once each, so size and
 *    recursion stay bounded however they are nested. */
#include "base/container/compare.h"
#include "model/schema/change.h"
#include "model/schema/legacy.h"
#include "model/schema/mask.h"
#include "model/schema/schema_private.h"
#include "model/schema/table_options.h"
#include "model/type/key.h"

/* The size of a fully expanded type. It is limited because user types share their components: a few
 * definitions could expand to billions of nodes, and a tree traversal would not finish. */
struct type_size {
    unsigned height; /* nesting depth */
    uint32_t nodes;
};
enum { TYPE_NODES_MAX = 65536 };

/* The state of one user type while its keyspace is copied. */
struct udt {
    bool in_progress; /* the type is being copied, so another reference to it is a cycle */
    struct type_size type_size;       /* height is 0 until the type is copied */
    const struct model_type *view[2]; /* plain, frozen */
};

struct build {
    struct model_schema *schema;
    struct base_arena *arena;          /* of the snapshot's layer */
    const struct model_schema *base;   /* the snapshot below that layer, or NULL */
    const struct model_change *change; /* since `base` */
    const struct model_table **by_id;  /* schema->tables_by_id, if there is a base */
    const struct model_keyspace *from; /* the keyspace being copied */
    const struct model_keyspace *old;  /* its version in `base` if that may be shared, or NULL */
    struct udt *udts;                  /* parallel to from->types; allocated in scratch */
    struct base_arena scratch;
    struct base_err *err;
};

static int no_memory(struct build *b)
{
    return base_err_no_memory(b->err, "schema");
}

static int copy_slice(struct build *b, struct base_slice s, struct base_slice *out)
{
    int rc = base_arena_copy(b->arena, s, out);
    return rc == BASE_OK ? rc : no_memory(b);
}

/* Replaces *s by a copy in the snapshot's arena. */
static int own_slice(struct build *b, struct base_slice *s)
{
    const struct base_slice from = *s;
    *s = (struct base_slice){0};
    return from.len ? copy_slice(b, from, s) : BASE_OK;
}

static int own_annotation(struct build *b, struct model_annotation *annotation)
{
    BASE_TRY(own_slice(b, &annotation->comment));
    return own_slice(b, &annotation->label);
}

static void *alloc_array(struct build *b, size_t count, size_t size)
{
    /* The counts come from existing arrays, so the product cannot overflow. The size is never 0. */
    return base_arena_zalloc(b->arena, count ? count * size : size);
}

/* Allocates an array that no later snapshot shares. */
static void *alloc_own_array(struct build *b, size_t count, size_t size)
{
    return base_arena_alloc(&b->schema->arena, count ? count * size : size);
}

static int copy_options(struct build *b, const struct model_options *from, struct model_options *to)
{
    *to = (struct model_options){0};
    struct model_option *items = alloc_array(b, from->count, sizeof *items);
    if (!items)
        return no_memory(b);
    for (size_t i = 0; i < from->count; i++) {
        if (i && base_slice_compare(from->items[i - 1].key, from->items[i].key) >= 0)
            return base_err_set(b->err, BASE_E_INVALID, "option %.*s is duplicated or out of order",
                                BASE_SLICE_ARG(from->items[i].key));
        BASE_TRY(copy_slice(b, from->items[i].key, &items[i].key));
        BASE_TRY(copy_slice(b, from->items[i].value, &items[i].value));
    }
    *to = (struct model_options){items, from->count};
    return BASE_OK;
}

/* Types. */

/* Options for copy_type(). */
struct type_mode {
    bool frozen;    /* inside frozen<>, a tuple or a vector: everything below is frozen */
    bool expand;    /* replace user types with tuples, leaving no reference by name */
    unsigned depth; /* remaining nesting levels */
};

static int copy_type(struct build *b, const struct model_type *from, struct type_mode mode,
                     const struct model_type **out, struct type_size *type_size);

static int report_too_deep(struct build *b)
{
    return base_err_set(b->err, BASE_E_LIMIT, "types cannot be nested more than %d levels deep",
                        MODEL_TYPE_DEPTH_MAX);
}

/* Checks that `param` may be nested in `outer`. Counters and multi-cell types may not. */
static int check_param(struct build *b, const struct model_type *outer,
                       const struct model_type *param)
{
    if (param->kind == MODEL_TYPE_COUNTER)
        return base_err_set(b->err, BASE_E_INVALID, "counters are not allowed inside other types");
    if (!model_type_is_multicell(param))
        return BASE_OK;
    if (outer->kind == MODEL_TYPE_UDT && param->kind != MODEL_TYPE_UDT)
        return BASE_OK; /* allowed in Cassandra; see check_column_type() */
    return base_err_set(b->err, BASE_E_INVALID,
                        "non-frozen %s are not allowed inside other types: use frozen<>",
                        param->kind == MODEL_TYPE_UDT ? "user types" : "collections");
}

/* Copies the element or field types of `from` into `to`, and sets `*type_size` to the size of the
 * result. */
static int copy_params(struct build *b, const struct model_type *from, struct type_mode mode,
                       struct model_type *to, struct type_size *type_size)
{
    const struct model_type **params = alloc_array(b, from->param_count, sizeof *params);
    if (!params)
        return no_memory(b);

    *type_size = (struct type_size){.nodes = 1};
    mode.depth--;
    for (uint32_t i = 0; i < from->param_count; i++) {
        struct type_size inner;
        BASE_TRY(copy_type(b, from->params[i], mode, &params[i], &inner));
        BASE_TRY(check_param(b, to, params[i]));
        type_size->height = inner.height > type_size->height ? inner.height : type_size->height;
        type_size->nodes += inner.nodes;
        if (type_size->nodes > TYPE_NODES_MAX)
            return base_err_set(b->err, BASE_E_LIMIT, "type has too many components (limit %d)",
                                TYPE_NODES_MAX);
    }

    type_size->height++;
    to->params = params;
    to->param_count = from->param_count;
    return BASE_OK;
}

static int copy_type_annotations(struct build *b, const struct model_type *from,
                                 struct model_type *to)
{
    if (!from->annotations)
        return BASE_OK;
    struct model_annotation *all = alloc_array(b, (size_t)from->param_count + 1, sizeof *all);
    if (!all)
        return no_memory(b);
    for (size_t i = 0; i <= from->param_count; i++) {
        all[i] = from->annotations[i];
        BASE_TRY(own_annotation(b, &all[i]));
    }
    to->annotations = all;
    return BASE_OK;
}

/* Returns the plain or frozen copy of the keyspace's user type `index`, creating it on first
 * use. */
static int copy_udt(struct build *b, size_t index, struct type_mode mode,
                    const struct model_type **out, struct type_size *type_size)
{
    const struct model_user_type *user = &b->from->types[index];
    const struct model_type *from = user->type;
    struct udt *udt = &b->udts[index];

    if (udt->type_size.height > mode.depth)
        return report_too_deep(b);
    if (udt->in_progress)
        return base_err_set(b->err, BASE_E_INVALID, "type %.*s.%.*s would contain itself",
                            BASE_SLICE_ARG(user->keyspace), BASE_SLICE_ARG(user->name));

    if (!udt->view[mode.frozen]) {
        struct model_type *to = base_arena_zalloc(b->arena, sizeof *to);
        struct base_slice *names = alloc_array(b, from->param_count, sizeof *names);
        if (!to || !names)
            return no_memory(b);
        *to = (struct model_type){
            .kind = MODEL_TYPE_UDT, .frozen = mode.frozen, .field_names = names};
        BASE_TRY(copy_slice(b, user->keyspace, &to->keyspace));
        BASE_TRY(copy_slice(b, user->name, &to->name));
        for (uint32_t i = 0; i < from->param_count; i++)
            BASE_TRY(copy_slice(b, from->field_names[i], &names[i]));
        BASE_TRY(copy_type_annotations(b, from, to));
        udt->in_progress = true;
        BASE_TRY(copy_params(b, from, mode, to, type_size));
        udt->in_progress = false;
        udt->view[mode.frozen] = to;
        udt->type_size = *type_size;
    }

    *out = udt->view[mode.frozen];
    *type_size = udt->type_size;
    return BASE_OK;
}

/* Converts a user type to a tuple of its field types. The recursion is bounded because user types
 * are copied, and their depth checked, before any table. */
static int expand_udt(struct build *b, size_t index, struct type_mode mode,
                      const struct model_type **out, struct type_size *type_size)
{
    struct model_type *to = base_arena_zalloc(b->arena, sizeof *to);
    if (!to)
        return no_memory(b);
    *to = (struct model_type){.kind = MODEL_TYPE_TUPLE, .frozen = true};
    mode.frozen = true;
    *out = to;
    return copy_params(b, b->from->types[index].type, mode, to, type_size);
}

/* Resolves a reference to a user type by name, within the keyspace being copied. */
static int resolve_user_type(struct build *b, const struct model_type *from, struct type_mode mode,
                             const struct model_type **out, struct type_size *type_size)
{
    bool found = false;
    size_t i = 0;
    if (base_slice_equal(from->keyspace, b->from->name))
        i = modeli_type_lower_bound(b->from->types, b->from->type_count, from->name, &found);
    if (!found)
        return base_err_set(b->err, BASE_E_INVALID, "unknown type %.*s.%.*s",
                            BASE_SLICE_ARG(from->keyspace), BASE_SLICE_ARG(from->name));
    mode.frozen = mode.frozen || from->frozen;
    return mode.expand ? expand_udt(b, i, mode, out, type_size)
                       : copy_udt(b, i, mode, out, type_size);
}

static int copy_type(struct build *b, const struct model_type *from, struct type_mode mode,
                     const struct model_type **out, struct type_size *type_size)
{
    *out = NULL;
    *type_size = (struct type_size){1, 1};
    if (mode.depth == 0)
        return report_too_deep(b);

    if (from->kind == MODEL_TYPE_UDT)
        return resolve_user_type(b, from, mode, out, type_size);

    const bool always_frozen = from->kind == MODEL_TYPE_VECTOR || from->kind == MODEL_TYPE_TUPLE;
    if (!always_frozen && !model_type_is_collection(from)) {
        *out = model_type_scalar(from->kind);
        return *out ? BASE_OK
                    : base_err_set(b->err, BASE_E_INVALID, "unknown type kind 0x%02x",
                                   (unsigned)from->kind);
    }

    const uint32_t expected = from->kind == MODEL_TYPE_MAP ? 2 : 1;
    const bool has_params =
        from->kind == MODEL_TYPE_TUPLE ? from->param_count > 0 : from->param_count == expected;
    const bool has_dimension = from->dimension && from->dimension <= MODEL_VECTOR_DIMENSION_MAX;
    if (!has_params || (from->kind == MODEL_TYPE_VECTOR && !has_dimension))
        return base_err_set(b->err, BASE_E_INVALID, "invalid parameters for type kind 0x%02x",
                            (unsigned)from->kind);

    struct model_type *to = base_arena_zalloc(b->arena, sizeof *to);
    if (!to)
        return no_memory(b);
    mode.frozen = mode.frozen || from->frozen || always_frozen;
    *to = (struct model_type){
        .kind = from->kind, .frozen = mode.frozen, .dimension = from->dimension};
    *out = to;
    return copy_params(b, from, mode, to, type_size);
}

static const struct type_mode mode_plain = {.depth = MODEL_TYPE_DEPTH_MAX};

/* Checks that `names` has no duplicates, and sorts it as a side effect. The error message has the
 * duplicate between `prefix` and `suffix`. */
static int check_unique(struct build *b, struct base_slice *names, size_t count, const char *prefix,
                        const char *suffix)
{
    qsort(names, count, sizeof *names, base_compare_slices);
    for (size_t i = 1; i < count; i++)
        if (base_slice_equal(names[i - 1], names[i]))
            return base_err_set(b->err, BASE_E_INVALID, "%s%.*s%s", prefix,
                                BASE_SLICE_ARG(names[i]), suffix);
    return BASE_OK;
}

static int check_fields(struct build *b, const struct model_user_type *user)
{
    const struct model_type *type = user->type;
    if (type->kind != MODEL_TYPE_UDT || type->frozen || type->param_count == 0)
        return base_err_set(b->err, BASE_E_INVALID, "a user type must have at least one field");
    struct base_slice *names = base_arena_alloc(&b->scratch, type->param_count * sizeof *names);
    if (!names)
        return no_memory(b);
    for (uint32_t i = 0; i < type->param_count; i++) {
        names[i] = type->field_names[i];
        if (names[i].len == 0 || names[i].len > MODEL_COLUMN_NAME_LEN_MAX)
            return base_err_set(b->err, BASE_E_INVALID, "field %u: name must be 1 to %d bytes long",
                                (unsigned)i, MODEL_COLUMN_NAME_LEN_MAX);
    }
    return check_unique(b, names, type->param_count, "duplicate field ", "");
}

static bool is_shared_type(const struct build *b, const struct model_user_type *user)
{
    return b->old &&
           (b->change->kind != MODEL_CHANGE_TYPE_CREATE || user->type != b->change->type_new);
}

/* Validates and copies the keyspace's user types. */
static int build_types(struct build *b, const struct model_keyspace *from,
                       struct model_keyspace *to)
{
    struct model_user_type *types = alloc_own_array(b, from->type_count, sizeof *types);
    b->udts =
        base_arena_zalloc(&b->scratch, (from->type_count ? from->type_count : 1) * sizeof *b->udts);
    if (!types || !b->udts)
        return no_memory(b);

    /* All definitions are checked before any is copied, because one type can refer to another. */
    for (size_t i = 0; i < from->type_count; i++) {
        const struct model_user_type *user = &from->types[i];
        int rc = BASE_OK;
        if (is_shared_type(b, user))
            continue;
        if (user->name.len == 0 || user->name.len > MODEL_COLUMN_NAME_LEN_MAX ||
            !base_slice_equal(user->keyspace, from->name) ||
            (i && base_slice_compare(from->types[i - 1].name, user->name) >= 0))
            rc = base_err_set(b->err, BASE_E_INVALID,
                              "invalid name, wrong keyspace, duplicate or out of order");
        if (rc == BASE_OK)
            rc = check_fields(b, user);
        if (rc != BASE_OK)
            return base_err_wrap(b->err, rc, "type %.*s", BASE_SLICE_ARG(user->name));
    }

    for (size_t i = 0; i < from->type_count; i++) {
        struct type_size type_size;
        types[i] = from->types[i];
        if (is_shared_type(b, &types[i]))
            continue;
        int rc = copy_udt(b, i, mode_plain, &types[i].type, &type_size);
        if (rc != BASE_OK)
            return base_err_wrap(b->err, rc, "type %.*s", BASE_SLICE_ARG(from->types[i].name));
        types[i].keyspace = types[i].type->keyspace;
        types[i].name = types[i].type->name;
    }
    to->types = types;
    return BASE_OK;
}

/* Tables. */

/* Checks that a key column has a valid key type, and that a non-frozen user type contains no
 * non-frozen collection. */
static int check_column_type(struct build *b, const struct model_column *column)
{
    if (model_column_is_key(column))
        return model_type_check_key(column->type, b->err);
    if (column->type->kind != MODEL_TYPE_UDT || column->type->frozen)
        return BASE_OK;
    for (uint32_t i = 0; i < column->type->param_count; i++)
        if (model_type_is_multicell(column->type->params[i]))
            return base_err_set(b->err, BASE_E_INVALID,
                                "a non-frozen user type with a non-frozen collection inside is not "
                                "supported: use frozen<%.*s>",
                                BASE_SLICE_ARG(column->type->name));
    return BASE_OK;
}

void modeli_column_set_kind(const struct model_table *table, struct model_column *column, size_t i)
{
    size_t pk = table->partition_key_count, ck = table->clustering_count;
    if (i < pk) {
        column->kind = MODEL_COLUMN_PARTITION_KEY;
        column->position = (uint32_t)i;
    } else if (i - pk < ck) {
        column->kind = MODEL_COLUMN_CLUSTERING;
        column->position = (uint32_t)(i - pk);
    } else {
        column->kind =
            i - pk - ck < table->static_count ? MODEL_COLUMN_STATIC : MODEL_COLUMN_REGULAR;
    }
}

/* Returns true if column i has the kind, position and name order that its index requires. */
static bool is_column_in_order(const struct model_table *table, size_t i)
{
    const struct model_column *column = &table->columns[i];
    struct model_column expected = {0};
    modeli_column_set_kind(table, &expected, i);
    if (column->kind != expected.kind || column->position != expected.position)
        return false;
    if (column->descending && column->kind != MODEL_COLUMN_CLUSTERING)
        return false;
    return model_column_is_key(column) || column[-1].kind != column->kind ||
           base_slice_compare(column[-1].name, column->name) < 0;
}

/* Copies the constraints, mask and annotation of `column`, whose type is already resolved. */
static int build_column_attributes(struct build *b, struct model_table *table,
                                   struct model_column *column)
{
    if (table->view) {
        column->check = (struct base_slice){0};
        column->annotation = (struct model_annotation){0};
    }
    table->has_checks |= column->check.len > 0;
    BASE_TRY(own_slice(b, &column->check));
    struct model_mask mask;
    if (column->mask.len && !model_mask_decode(column, &mask))
        return base_err_set(b->err, BASE_E_INVALID, "invalid mask");
    table->has_masks |= column->mask.len > 0;
    BASE_TRY(own_slice(b, &column->mask));
    return own_annotation(b, &column->annotation);
}

/* Validates column `i` of the table `from`, and copies it to `out` for the table `to`. */
static int build_column(struct build *b, const struct model_table *from, size_t i,
                        struct model_table *to, struct model_column *out)
{
    const struct model_column *column = &from->columns[i];
    if (column->name.len == 0 || column->name.len > MODEL_COLUMN_NAME_LEN_MAX ||
        !is_column_in_order(from, i))
        return base_err_set(b->err, BASE_E_INVALID, "invalid name or out of order");

    struct type_size type_size;
    *out = *column;
    BASE_TRY(copy_slice(b, column->name, &out->name));
    BASE_TRY(copy_type(b, column->type, mode_plain, &out->type, &type_size));
    BASE_TRY(check_column_type(b, out));
    return build_column_attributes(b, to, out);
}

static int build_columns(struct build *b, const struct model_table *from, struct model_table *to)
{
    size_t keys = from->partition_key_count + from->clustering_count;

    if (from->column_count > MODEL_COLUMNS_MAX)
        return base_err_set(b->err, BASE_E_LIMIT, "too many columns in table: %zu (limit %d)",
                            from->column_count, MODEL_COLUMNS_MAX);
    if (from->partition_key_count == 0 || from->partition_key_count > from->column_count ||
        from->clustering_count > from->column_count || from->static_count > from->column_count ||
        keys + from->static_count > from->column_count)
        return base_err_set(b->err, BASE_E_INVALID,
                            "missing partition key or inconsistent column counts");
    if (from->static_count && from->clustering_count == 0)
        return base_err_set(
            b->err, BASE_E_INVALID,
            "static columns are only useful (and thus allowed) if the table has at least "
            "one clustering column");

    struct model_column *columns = alloc_array(b, from->column_count, sizeof *columns);
    if (!columns)
        return no_memory(b);
    for (size_t i = 0; i < from->column_count; i++) {
        const int rc = build_column(b, from, i, to, &columns[i]);
        if (rc != BASE_OK)
            return base_err_wrap(b->err, rc, "column %.*s", BASE_SLICE_ARG(from->columns[i].name));
    }
    to->columns = columns;
    return BASE_OK;
}

static int build_dropped_columns(struct build *b, const struct model_table *from,
                                 struct model_table *to)
{
    struct model_dropped_column *dropped = alloc_array(b, from->dropped_count, sizeof *dropped);
    if (!dropped)
        return no_memory(b);

    for (size_t i = 0; i < from->dropped_count; i++) {
        struct type_mode mode = mode_plain;
        struct type_size type_size;
        mode.expand = true;
        dropped[i] = from->dropped[i];
        int rc = copy_slice(b, from->dropped[i].name, &dropped[i].name);
        if (rc == BASE_OK)
            rc = copy_type(b, from->dropped[i].type, mode, &dropped[i].type, &type_size);
        if (rc != BASE_OK)
            return base_err_wrap(b->err, rc, "dropped column %.*s",
                                 BASE_SLICE_ARG(from->dropped[i].name));
    }
    to->dropped = dropped;
    return BASE_OK;
}

/* Builds table->drop_filters, sorted by id. A live column may share the id of a dropped one only if
 * it is the same column added again. */
static int build_drop_filters(struct build *b, struct model_table *table)
{
    struct model_drop_filter *drop_filters =
        alloc_array(b, table->dropped_count, sizeof *drop_filters);
    if (!drop_filters)
        return no_memory(b);

    for (size_t i = 0; i < table->dropped_count; i++) {
        const struct model_dropped_column *d = &table->dropped[i];
        const struct model_column *readded = model_table_column_by_id(table, d->id);
        size_t at = i;
        if (readded && (!base_slice_equal(readded->name, d->name) ||
                        (readded->kind == MODEL_COLUMN_STATIC) != d->is_static))
            return base_err_set(b->err, BASE_E_INVALID,
                                "column id %u is used for both %.*s and %.*s", (unsigned)d->id,
                                BASE_SLICE_ARG(readded->name), BASE_SLICE_ARG(d->name));

        for (; at > 0 && drop_filters[at - 1].id > d->id; at--)
            drop_filters[at] = drop_filters[at - 1];
        drop_filters[at] = (struct model_drop_filter){d->id, readded != NULL, d->dropped_us};
    }
    table->drop_filters = drop_filters;
    return BASE_OK;
}

/* Checks that ids are unique among the live columns and among the dropped ones, and builds
 * columns_by_id. */
static int build_column_ids(struct build *b, struct model_table *table)
{
    size_t total = table->column_count + table->dropped_count, n = 0;
    uint64_t *ids = base_arena_alloc(&b->scratch, total * sizeof *ids);
    uint16_t *by_id = alloc_array(b, table->column_count, sizeof *by_id);
    if (!ids || !by_id)
        return no_memory(b);

    /* A sort key has the id in its high half and the column's index, or UINT32_MAX if it is
     * dropped, in its low half. */
    for (size_t i = 0; i < table->column_count; i++)
        ids[i] = (uint64_t)table->columns[i].id << 32 | i;
    for (size_t i = 0; i < table->dropped_count; i++)
        ids[table->column_count + i] = (uint64_t)table->dropped[i].id << 32 | UINT32_MAX;

    qsort(ids, total, sizeof *ids, base_compare_u64);
    for (size_t i = 0; i < total; i++) {
        uint32_t id = (uint32_t)(ids[i] >> 32), index = (uint32_t)ids[i];
        bool is_duplicate = i && ids[i - 1] >> 32 == id &&
                            (index != UINT32_MAX || (uint32_t)ids[i - 1] == UINT32_MAX);
        if (id == 0 || id >= table->next_column_id || is_duplicate)
            return base_err_set(b->err, BASE_E_INVALID,
                                "column id %u is duplicated or out of range", (unsigned)id);
        if (index != UINT32_MAX)
            by_id[n++] = (uint16_t)index;
    }

    BASE_ASSERT(n == table->column_count);
    table->columns_by_id = by_id;
    return build_drop_filters(b, table);
}

static int build_indexes(struct build *b, const struct model_table *from, struct model_table *to)
{
    struct model_index *indexes = alloc_array(b, from->index_count, sizeof *indexes);
    if (!indexes)
        return no_memory(b);
    for (size_t i = 0; i < from->index_count; i++) {
        indexes[i] = from->indexes[i];
        BASE_TRY(copy_slice(b, from->indexes[i].name, &indexes[i].name));
        BASE_TRY(copy_slice(b, from->indexes[i].index_class, &indexes[i].index_class));
        BASE_TRY(copy_options(b, &from->indexes[i].sasi_options, &indexes[i].sasi_options));
    }
    to->indexes = indexes;
    /* The value is 0 in tables created before indexes were supported. */
    to->next_index_id = from->next_index_id ? from->next_index_id : 1;
    return modeli_indexes_check(to, b->err);
}

static int check_column_names(struct build *b, const struct model_table *table)
{
    struct base_slice *names = base_arena_alloc(&b->scratch, table->column_count * sizeof *names);
    if (!names)
        return no_memory(b);
    for (size_t i = 0; i < table->column_count; i++)
        names[i] = table->columns[i].name;
    return check_unique(b, names, table->column_count, "duplicate column ", "");
}

static int build_table_options(struct build *b, const struct model_table_options *from,
                               struct model_table_options *to)
{
    *to = *from;
    for (size_t i = 0; i < model_table_option_count; i++) {
        const struct model_table_option *option = &model_table_option_list[i];
        union model_table_option_ref old = model_table_option_get_ref(from, option),
                                     at = model_table_option_get_ref(to, option);
        if (option->kind == MODEL_OPTION_TEXT)
            BASE_TRY(copy_slice(b, *old.text, at.text));
        else if (option->kind == MODEL_OPTION_MAP)
            BASE_TRY(copy_options(b, old.map, at.map));
    }
    return BASE_OK;
}

static int build_view(struct build *b, const struct model_view *from, const struct model_view **out)
{
    struct model_view *to = base_arena_alloc(b->arena, sizeof *to);
    struct model_view_condition *conditions =
        alloc_array(b, from->condition_count, sizeof *conditions);
    if (!to || !conditions)
        return no_memory(b);
    for (size_t i = 0; i < from->condition_count; i++) {
        conditions[i] = from->conditions[i];
        BASE_TRY(copy_slice(b, from->conditions[i].value, &conditions[i].value));
    }
    *to = *from;
    to->conditions = conditions;
    *out = to;
    return BASE_OK;
}

static int build_table(struct build *b, const struct model_table *from, struct model_table *to)
{
    *to = *from;
    to->columns_by_id = NULL;
    to->drop_filters = NULL;
    to->views = NULL;
    to->view_count = 0;
    to->has_checks = to->has_masks = false;
    to->keyspace_id = b->from->id;
    to->needs_upgrade =
        model_legacy_check_table(from, NULL) != BASE_OK || model_table_is_frozen(from);

    if (!model_name_valid(from->name) || !base_slice_equal(from->keyspace, b->from->name) ||
        model_uuid_is_zero(from->id))
        return base_err_set(b->err, BASE_E_INVALID, "invalid name, wrong keyspace or missing id");

    BASE_TRY(copy_slice(b, from->keyspace, &to->keyspace));
    BASE_TRY(copy_slice(b, from->name, &to->name));
    BASE_TRY(own_slice(b, &to->label));

    BASE_TRY(build_columns(b, from, to));
    BASE_TRY(build_dropped_columns(b, from, to));
    BASE_TRY(build_column_ids(b, to));
    BASE_TRY(build_indexes(b, from, to));
    BASE_TRY(check_column_names(b, to));

    BASE_TRY(modeli_checks_compile(b->arena, to, b->err));
    BASE_TRY(build_table_options(b, &from->options, &to->options));
    return from->view ? build_view(b, from->view, &to->view) : BASE_OK;
}

/* Keyspaces and the snapshot. */

/* Checks that index names are unique within the keyspace. */
static int check_index_names(struct build *b, const struct model_keyspace *keyspace)
{
    size_t count = 0, n = 0;
    for (size_t i = 0; i < keyspace->table_count; i++)
        count += keyspace->tables[i]->index_count;
    struct base_slice *names = base_arena_alloc(&b->scratch, (count + 1) * sizeof *names);
    if (!names)
        return no_memory(b);
    for (size_t i = 0; i < keyspace->table_count; i++)
        for (size_t k = 0; k < keyspace->tables[i]->index_count; k++)
            names[n++] = keyspace->tables[i]->indexes[k].name;
    return check_unique(b, names, count, "Index '", "' already exists");
}

/* Adds a new table to b->by_id, in place of its old version if there is one. */
static void put_by_id(struct build *b, const struct model_table *table)
{
    size_t *count = &b->schema->table_count, low = 0;
    for (size_t high = *count; low < high;) {
        const size_t mid = low + (high - low) / 2;
        if (memcmp(&b->by_id[mid]->id, &table->id, sizeof table->id) < 0)
            low = mid + 1;
        else
            high = mid;
    }

    if (low == *count || !base_uuid_equal(b->by_id[low]->id, table->id)) {
        BASE_ASSERT(*count <= b->base->table_count); /* a change creates at most one table */
        memmove(b->by_id + low + 1, b->by_id + low, ((*count)++ - low) * sizeof *b->by_id);
    }
    b->by_id[low] = table;
}

/* Returns true if b->old has this very table. Calls must be in the order of names, and share
 * *at. */
static bool is_shared_table(const struct build *b, const struct model_table *table, size_t *at)
{
    for (; b->old && *at < b->old->table_count; ++*at) {
        if (b->old->tables[*at] == table) {
            ++*at;
            return true;
        }
        if (base_slice_compare(b->old->tables[*at]->name, table->name) > 0)
            break;
    }
    return false;
}

static int build_tables(struct build *b, const struct model_keyspace *from,
                        struct model_keyspace *to)
{
    const struct model_table **tables = alloc_own_array(b, from->table_count, sizeof *tables);
    size_t old_at = 0, view_count = 0, index_count = 0;
    if (!tables)
        return no_memory(b);
    to->tables = tables;

    for (size_t i = 0; i < from->table_count; i++) {
        const struct model_table *table = tables[i] = from->tables[i];
        view_count += table->view != NULL;
        if (is_shared_table(b, table, &old_at))
            continue;
        if (i && base_slice_compare(from->tables[i - 1]->name, table->name) >= 0)
            return base_err_set(b->err, BASE_E_INVALID,
                                "table %.*s.%.*s is duplicated or out of order",
                                BASE_SLICE_ARG(from->name), BASE_SLICE_ARG(table->name));

        struct model_table *copy = base_arena_alloc(b->arena, sizeof *copy);
        const int rc = copy ? build_table(b, table, copy) : no_memory(b);
        if (rc != BASE_OK)
            return base_err_wrap(b->err, rc, "table %.*s.%.*s", BASE_SLICE_ARG(table->keyspace),
                                 BASE_SLICE_ARG(table->name));
        tables[i] = copy;
        index_count += copy->index_count;
        if (b->base)
            put_by_id(b, copy);
    }

    for (size_t i = 0; view_count && i < from->table_count; i++)
        if (tables[i] != from->tables[i])
            BASE_TRY(modeli_views_attach(b->arena, to, (struct model_table *)(uintptr_t)tables[i],
                                         b->err));
    b->schema->view_count += view_count;
    return index_count ? check_index_names(b, to) : BASE_OK;
}

static int build_keyspace(struct build *b, const struct model_keyspace *from,
                          struct model_keyspace *to)
{
    int rc = BASE_OK;
    b->from = from;
    *to = *from;

    if (!b->old) {
        if (!model_short_name_valid(from->name))
            return base_err_set(b->err, BASE_E_INVALID, "invalid keyspace name %.*s",
                                BASE_SLICE_ARG(from->name));
        rc = copy_slice(b, from->name, &to->name);
        if (rc == BASE_OK)
            rc = copy_options(b, &from->replication, &to->replication);
        if (rc == BASE_OK)
            rc = own_annotation(b, &to->annotation);
    }

    if (rc == BASE_OK)
        rc = build_types(b, from, to);
    if (rc != BASE_OK)
        return base_err_wrap(b->err, rc, "keyspace %.*s", BASE_SLICE_ARG(from->name));
    return build_tables(b, from, to);
}

/* Sets b->old for a keyspace of the draft. A change of the keyspace itself or of one of its types
 * may affect all its tables. */
static void find_old_keyspace(struct build *b, const struct model_keyspace *from)
{
    const enum model_change_kind kind = b->base ? b->change->kind : MODEL_CHANGE_TOPOLOGY;
    const bool is_renewed = kind == MODEL_CHANGE_KEYSPACE_CREATE ||
                            kind == MODEL_CHANGE_KEYSPACE_ALTER || kind == MODEL_CHANGE_TYPE_ALTER;
    b->old = !b->base || (is_renewed && base_slice_equal(from->name, b->change->keyspace))
                 ? NULL
                 : model_schema_keyspace(b->base, from->name);
}

static int compare_table_ids(const void *a, const void *b)
{
    const struct model_table *x = *(const struct model_table *const *)a,
                             *y = *(const struct model_table *const *)b;
    return memcmp(x->id.bytes, y->id.bytes, sizeof x->id.bytes);
}

/* Builds schema->tables_by_id and checks that table ids are unique. */
static int build_table_ids(struct build *b, struct model_schema *schema)
{
    size_t count = 0, n = 0;
    for (size_t i = 0; i < schema->keyspace_count; i++)
        count += schema->keyspaces[i].table_count;
    if (b->base && schema->table_count == count) /* no new table has taken the id of another */
        return BASE_OK;

    const struct model_table **tables = alloc_own_array(b, count, sizeof *tables);
    if (!tables)
        return no_memory(b);
    for (size_t i = 0; i < schema->keyspace_count; i++)
        for (size_t k = 0; k < schema->keyspaces[i].table_count; k++)
            tables[n++] = schema->keyspaces[i].tables[k];

    qsort(tables, count, sizeof *tables, compare_table_ids);
    for (size_t i = 1; i < count; i++)
        if (base_uuid_equal(tables[i - 1]->id, tables[i]->id))
            return base_err_set(
                b->err, BASE_E_INVALID, "tables %.*s.%.*s and %.*s.%.*s have the same id",
                BASE_SLICE_ARG(tables[i - 1]->keyspace), BASE_SLICE_ARG(tables[i - 1]->name),
                BASE_SLICE_ARG(tables[i]->keyspace), BASE_SLICE_ARG(tables[i]->name));

    schema->tables_by_id = tables;
    schema->table_count = count;
    return BASE_OK;
}

/* Gives the snapshot its layer. If that lies on the layers of draft->base, it also takes the tables
 * that the change has not dropped. */
static int begin_layer(struct build *b, const struct modeli_draft *draft)
{
    struct modeli_layer *below = draft->base ? draft->base->layer : NULL;
    struct modeli_layer *layer = b->schema->layer = calloc(1, sizeof *layer);
    if (!layer)
        return no_memory(b);
    layer->refs = 1;
    b->arena = &layer->arena;
    if (!below || below->total_bytes > 2 * below->bottom_bytes)
        return BASE_OK;

    layer->below = modeli_layer_acquire(below);
    const struct model_change *change = b->change = draft->change;
    b->base = draft->base;
    b->schema->tables_by_id = b->by_id =
        alloc_own_array(b, b->base->table_count + 1, sizeof *b->by_id);
    if (!b->by_id)
        return no_memory(b);

    for (size_t i = 0; i < b->base->table_count; i++) {
        const struct model_table *table = b->base->tables_by_id[i];
        if (!(change->kind == MODEL_CHANGE_TABLE_DROP &&
              base_uuid_equal(table->id, change->table_id)) &&
            !(change->kind == MODEL_CHANGE_KEYSPACE_DROP &&
              base_slice_equal(table->keyspace, change->keyspace)))
            b->by_id[b->schema->table_count++] = table;
    }
    return BASE_OK;
}

static int build_schema(struct build *b, const struct modeli_draft *draft)
{
    struct model_schema *schema = b->schema;
    struct model_keyspace *keyspaces = alloc_own_array(b, draft->keyspace_count, sizeof *keyspaces);
    if (!keyspaces)
        return no_memory(b);
    schema->epoch = draft->epoch;
    schema->keyspaces = keyspaces;
    schema->keyspace_count = draft->keyspace_count;
    BASE_TRY(begin_layer(b, draft));

    for (size_t i = 0; i < draft->keyspace_count; i++) {
        const struct model_keyspace *from = &draft->keyspaces[i];
        if (i && base_slice_compare(draft->keyspaces[i - 1].name, from->name) >= 0)
            return base_err_set(b->err, BASE_E_INVALID,
                                "keyspace %.*s is duplicated or out of order",
                                BASE_SLICE_ARG(from->name));
        find_old_keyspace(b, from);
        BASE_TRY(build_keyspace(b, from, &keyspaces[i]));
    }

    struct modeli_layer *layer = schema->layer;
    const size_t bytes = sizeof *layer + layer->arena.size_bytes;
    layer->total_bytes = bytes + (layer->below ? layer->below->total_bytes : 0);
    layer->bottom_bytes = layer->below ? layer->below->bottom_bytes : bytes;
    return build_table_ids(b, schema);
}

int modeli_schema_build(const struct modeli_draft *draft, struct model_schema **out,
                        struct base_err *err)
{
    struct build b = {.schema = model_schema_new(), .err = err};
    const int rc = b.schema ? build_schema(&b, draft) : no_memory(&b);
    base_arena_fini(&b.scratch);
    if (rc != BASE_OK)
        model_schema_release(b.schema);
    *out = rc == BASE_OK ? b.schema : NULL;
    return rc;
}
