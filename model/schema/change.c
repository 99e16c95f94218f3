/* Applies schema changes (DDL), as a pure function from a snapshot and a change to the next
 * snapshot.
 *
 * Each change edits a shallow draft of the old snapshot. modeli_schema_build() then validates the
 * draft and resolves user types again, so only the rules about transitions are checked here:
 *
 * 1. A change based on another epoch is always rejected with STALE. If two nodes change the same
 *    object concurrently, one of them gets an error.
 * 2. An altered table keeps its id, its primary key (except for names), and the id, kind and type
 *    of every column. A removed column is recorded as dropped. Stored rows depend on all of this.
 *    Likewise, index ids are never reused. An ALTER under an unused name renames the table that has
 *    its id (docs/design/schema.md). A cluster makes such a change only within TABLES_REPLACE.
 * 3. Materialized views inherit column renames, masks and truncation from their base table, and
 *    SELECT * views inherit new columns. Neither a table with views nor its columns can be dropped.
 *    Only the options of a view can be altered.
 * 4. An altered user type keeps the types and order of its fields. Fields may be renamed or
 *    appended. */
#include "model/schema/change.h"
#include "model/schema/schema_private.h"
#include "model/type/type.h"

struct apply {
    const struct model_change *change; /* or the current part of a TABLES_REPLACE */
    bool has_parts;
    struct base_arena scratch; /* holds the draft's arrays */
    struct model_keyspace *keyspaces;
    size_t keyspace_count;
    struct model_keyspace *keyspace; /* the keyspace named by the change, or NULL */
    struct base_err *err;
};

#define NAME_FMT "%.*s.%.*s"
#define NAME_ARG(a) BASE_SLICE_ARG((a)->change->keyspace), BASE_SLICE_ARG((a)->change->name)

static int no_memory(struct apply *a)
{
    return base_err_no_memory(a->err, "schema");
}

/* edit_array() returns a copy of `count` items of `size` bytes, with a gap at index `at`
 * (EDIT_INSERT), without that item (EDIT_REMOVE) or unchanged. It returns NULL if out of memory. */
enum edit { EDIT_NONE, EDIT_INSERT, EDIT_REMOVE };
static void *edit_array(struct apply *a, const void *items, size_t count, size_t size, size_t at,
                        enum edit edit)
{
    uint8_t *out = base_arena_alloc(&a->scratch, (count + 1) * size);
    if (!out)
        return NULL;
    const uint8_t *in = items;
    if (at)
        memcpy(out, in, at * size);
    size_t from = edit == EDIT_REMOVE ? at + 1 : at, to = edit == EDIT_INSERT ? at + 1 : at;
    BASE_ASSERT(from <= count);
    if (count > from)
        memcpy(out + to * size, in + from * size, (count - from) * size);
    return out;
}

/* Keyspaces. */

static int apply_keyspace(struct apply *a)
{
    const struct model_change *c = a->change;
    if (c->kind == MODEL_CHANGE_KEYSPACE_DROP) {
        size_t at = (size_t)(a->keyspace - a->keyspaces);
        memmove(a->keyspace, a->keyspace + 1, (a->keyspace_count - at - 1) * sizeof *a->keyspace);
        a->keyspace_count--;
        return BASE_OK;
    }

    if (!c->keyspace_new || !base_slice_equal(c->keyspace_new->name, c->keyspace))
        return base_err_set(a->err, BASE_E_INVALID,
                            "schema change contains no definition of keyspace %.*s",
                            BASE_SLICE_ARG(c->keyspace));

    if (c->kind == MODEL_CHANGE_KEYSPACE_CREATE) {
        bool found;
        size_t at =
            modeli_keyspace_lower_bound(a->keyspaces, a->keyspace_count, c->keyspace, &found);
        BASE_ASSERT(!found);
        a->keyspaces =
            edit_array(a, a->keyspaces, a->keyspace_count, sizeof *a->keyspaces, at, EDIT_INSERT);
        if (!a->keyspaces)
            return no_memory(a);
        a->keyspace = &a->keyspaces[at];
        a->keyspace_count++;
        *a->keyspace = (struct model_keyspace){.name = c->keyspace};
    }

    a->keyspace->replication = c->keyspace_new->replication;
    a->keyspace->durable_writes = c->keyspace_new->durable_writes;
    a->keyspace->grows = c->keyspace_new->grows;
    a->keyspace->annotation = c->keyspace_new->annotation;
    if (model_uuid_is_zero(a->keyspace->id))
        a->keyspace->id = c->keyspace_new->id;
    return BASE_OK;
}

/* Types. */

/* Returns true if `type` refers to the user type `name`. Does not descend into other user types,
 * which the caller checks separately. */
static bool uses_user_type(const struct model_type *type, struct base_slice name)
{
    if (type->kind == MODEL_TYPE_UDT)
        return base_slice_equal(type->name, name);
    for (uint32_t i = 0; i < type->param_count; i++)
        if (uses_user_type(type->params[i], name))
            return true;
    return false;
}

/* Returns INVALID if a table or another user type uses the type to be dropped, which is at `index`
 * in the keyspace. */
static int check_type_unused(struct apply *a, size_t index)
{
    const struct model_keyspace *ks = a->keyspace;
    struct base_slice name = a->change->name;

    for (size_t i = 0; i < ks->table_count; i++)
        for (size_t k = 0; k < ks->tables[i]->column_count; k++)
            if (uses_user_type(ks->tables[i]->columns[k].type, name))
                return base_err_set(a->err, BASE_E_INVALID,
                                    "Cannot drop user type '" NAME_FMT
                                    "' as it is still used by table " NAME_FMT " (column %.*s)",
                                    NAME_ARG(a), BASE_SLICE_ARG(ks->name),
                                    BASE_SLICE_ARG(ks->tables[i]->name),
                                    BASE_SLICE_ARG(ks->tables[i]->columns[k].name));

    for (size_t i = 0; i < ks->type_count; i++)
        for (uint32_t k = 0; i != index && k < ks->types[i].type->param_count; k++)
            if (uses_user_type(ks->types[i].type->params[k], name))
                return base_err_set(a->err, BASE_E_INVALID,
                                    "Cannot drop user type '" NAME_FMT
                                    "' as it is still used by user type %.*s",
                                    NAME_ARG(a), BASE_SLICE_ARG(ks->types[i].name));
    return BASE_OK;
}

/* Returns true if two types are declared identically. User types are compared by name only, because
 * changes to their fields are validated separately. */
static bool is_same_type(const struct model_type *a, const struct model_type *b)
{
    if (a->kind != b->kind || a->frozen != b->frozen)
        return false;
    if (a->kind == MODEL_TYPE_UDT)
        return base_slice_equal(a->keyspace, b->keyspace) && base_slice_equal(a->name, b->name);
    if (a->param_count != b->param_count || a->dimension != b->dimension)
        return false;
    for (uint32_t i = 0; i < a->param_count; i++)
        if (!is_same_type(a->params[i], b->params[i]))
            return false;
    return true;
}

/* Enforces rule 4 of the file comment. */
static int check_type_altered(struct apply *a, const struct model_type *from,
                              const struct model_type *to)
{
    bool is_compatible = to->param_count >= from->param_count;
    for (uint32_t i = 0; is_compatible && i < from->param_count; i++)
        is_compatible = is_same_type(from->params[i], to->params[i]);
    return is_compatible
               ? BASE_OK
               : base_err_set(a->err, BASE_E_INVALID,
                              "cannot alter type " NAME_FMT ": fields can only be added or renamed",
                              NAME_ARG(a));
}

static int apply_type(struct apply *a)
{
    const struct model_change *c = a->change;
    struct model_keyspace *ks = a->keyspace;
    bool found, create = c->kind == MODEL_CHANGE_TYPE_CREATE,
                drop = c->kind == MODEL_CHANGE_TYPE_DROP;

    size_t at = modeli_type_lower_bound(ks->types, ks->type_count, c->name, &found);
    if (create && found)
        return base_err_set(a->err, BASE_E_EXISTS,
                            "A user type with name '" NAME_FMT "' already exists", NAME_ARG(a));
    if (!create && !found)
        return base_err_set(a->err, BASE_E_NOTFOUND, "Type '" NAME_FMT "' doesn't exist",
                            NAME_ARG(a));
    if (!drop && (!c->type_new || c->type_new->kind != MODEL_TYPE_UDT ||
                  !base_slice_equal(c->type_new->keyspace, c->keyspace) ||
                  !base_slice_equal(c->type_new->name, c->name)))
        return base_err_set(a->err, BASE_E_INVALID,
                            "schema change contains no definition of type " NAME_FMT "",
                            NAME_ARG(a));

    if (!create)
        BASE_TRY(drop ? check_type_unused(a, at)
                      : check_type_altered(a, ks->types[at].type, c->type_new));

    const enum edit edit = create ? EDIT_INSERT : drop ? EDIT_REMOVE : EDIT_NONE;
    struct model_user_type *types =
        edit_array(a, ks->types, ks->type_count, sizeof *types, at, edit);
    if (!types)
        return no_memory(a);
    if (!drop)
        types[at] = (struct model_user_type){c->keyspace, c->name, c->type_new};
    ks->types = types;
    ks->type_count = ks->type_count + create - drop;
    return BASE_OK;
}

/* Tables. */

/* Returns true if `column` adds a dropped column of `from` again, compatibly and with its old
 * id. */
static bool is_readded_column(const struct model_table *from, const struct model_column *column)
{
    const struct model_dropped_column *dropped_column = model_table_find_dropped(from, column->id);
    return dropped_column && base_slice_equal(dropped_column->name, column->name) &&
           dropped_column->is_static == (column->kind == MODEL_COLUMN_STATIC) &&
           model_type_is_multicell(dropped_column->type) == model_type_is_multicell(column->type);
}

/* Enforces rule 2 of the file comment. */
static int check_table_altered(struct apply *a, const struct model_table *from,
                               const struct model_table *to)
{
    const char *message = NULL;

    if (!base_uuid_equal(from->id, to->id))
        return base_err_set(a->err, BASE_E_STALE,
                            "table " NAME_FMT " was dropped and recreated concurrently",
                            NAME_ARG(a));

    if (from->partition_key_count != to->partition_key_count ||
        from->clustering_count != to->clustering_count)
        message = "cannot change the primary key columns";
    else if (to->next_column_id < from->next_column_id)
        message = "cannot reuse column ids";

    for (size_t i = 0; !message && i < from->dropped_count; i++)
        if (!model_table_find_dropped(to, from->dropped[i].id))
            message = "cannot remove the record of a dropped column";

    /* Every old column must either be unchanged or be recorded as dropped. */
    for (size_t i = 0, next = 0; !message && i < from->column_count; i++) {
        /* `to` has no index yet, but most columns follow the same column as before. */
        const struct model_column *x = &from->columns[i],
                                  *y = next < to->column_count && to->columns[next].id == x->id
                                           ? &to->columns[next]
                                           : model_table_column_by_id(to, x->id);
        next = y ? (size_t)(y - to->columns) + 1 : next;
        if (!y && from->view_count)
            message = "cannot drop a column from a table that has materialized views";
        else if (!y && (x->kind == MODEL_COLUMN_STATIC || x->kind == MODEL_COLUMN_REGULAR))
            message = model_table_find_dropped(to, x->id)
                          ? NULL
                          : "a column was removed without being recorded as dropped";
        else if (!y || y->kind != x->kind || y->position != x->position ||
                 y->descending != x->descending || !is_same_type(x->type, y->type))
            message = "cannot change the position or type of a column";
    }

    for (size_t i = 0; !message && i < to->column_count; i++)
        if (to->columns[i].id < from->next_column_id &&
            !model_table_column_by_id(from, to->columns[i].id) &&
            !is_readded_column(from, &to->columns[i]))
            message = "a new column requires a new id";

    if (!message)
        message = modeli_indexes_validate_alter(from, to);
    return message ? base_err_set(a->err, BASE_E_INVALID, "table " NAME_FMT ": %s", NAME_ARG(a),
                                  message)
                   : BASE_OK;
}

/* Sets *out to the table after a TRUNCATE or ALTER. The truncation time never decreases. */
static int make_updated_table(struct apply *a, const struct model_table *old,
                              const struct model_table **out)
{
    const struct model_change *c = a->change;
    bool truncate = c->kind == MODEL_CHANGE_TABLE_TRUNCATE;
    struct model_table *table = base_arena_alloc(&a->scratch, sizeof *table);
    if (!table)
        return no_memory(a);
    *table = truncate ? *old : *c->table_new;
    table->view = old->view;
    int64_t truncated_us = truncate ? c->time_us : c->table_new->truncated_us;
    table->truncated_us = truncated_us > old->truncated_us ? truncated_us : old->truncated_us;
    table->truncated_epoch =
        truncate && c->records_epoch ? c->expected_epoch + 1 : old->truncated_epoch;
    *out = table;
    return BASE_OK;
}

/* Checks that the change is valid for the existing table `old`, which is NULL if there is none. */
static int check_table_change(struct apply *a, const struct model_table *old)
{
    const struct model_change *c = a->change;
    bool has_definition =
        c->kind == MODEL_CHANGE_TABLE_CREATE || c->kind == MODEL_CHANGE_TABLE_ALTER;

    if (c->kind == MODEL_CHANGE_TABLE_CREATE && old)
        return base_err_set(a->err, BASE_E_EXISTS,
                            "Cannot add already existing table \"%.*s\" to keyspace \"%.*s\"",
                            BASE_SLICE_ARG(c->name), BASE_SLICE_ARG(c->keyspace));
    if (c->kind != MODEL_CHANGE_TABLE_CREATE && !old)
        return base_err_set(a->err, BASE_E_NOTFOUND, "Table '" NAME_FMT "' doesn't exist",
                            NAME_ARG(a));

    if (has_definition &&
        (!c->table_new || !base_slice_equal(c->table_new->keyspace, c->keyspace) ||
         !base_slice_equal(c->table_new->name, c->name)))
        return base_err_set(a->err, BASE_E_INVALID,
                            "schema change contains no definition of table " NAME_FMT "",
                            NAME_ARG(a));
    if (!has_definition && !base_uuid_equal(c->table_id, old->id))
        return base_err_set(a->err, BASE_E_STALE,
                            "table " NAME_FMT " was dropped and recreated concurrently",
                            NAME_ARG(a));

    /* Earlier parts may have dropped the views. If one remains, building the snapshot fails. */
    if (c->kind == MODEL_CHANGE_TABLE_DROP && old->view_count && !a->has_parts)
        return base_err_set(a->err, BASE_E_INVALID,
                            "Cannot drop a table when materialized views still depend on it "
                            "(%.*s%s)",
                            BASE_SLICE_ARG(old->views[0]->name), old->view_count > 1 ? ", …" : "");
    return c->kind == MODEL_CHANGE_TABLE_ALTER ? check_table_altered(a, old, c->table_new)
                                               : BASE_OK;
}

/* Propagates an ALTER or TRUNCATE of a base table to its views in `tables`. */
static int update_views(struct apply *a, const struct model_table *old,
                        const struct model_table *updated, const struct model_table **tables,
                        size_t count)
{
    for (size_t i = 0; old->view_count && i < count; i++) {
        if (!tables[i]->view || !base_uuid_equal(tables[i]->view->table_id, old->id))
            continue;
        struct model_table *view;
        if (modeli_view_update_from_base(&a->scratch, tables[i], updated, &view) != BASE_OK)
            return no_memory(a);
        if (updated->truncated_us > old->truncated_us)
            view->truncated_us = updated->truncated_us;
        if (updated->truncated_epoch > old->truncated_epoch)
            view->truncated_epoch = updated->truncated_epoch;
        tables[i] = view;
    }
    return BASE_OK;
}

/* Moves the table that an ALTER renames, if there is one, to the position of its new name. *at is
 * the lower bound of that name, and becomes the table's position. Sets *found. */
static int move_renamed_table(struct apply *a, size_t *at, bool *found)
{
    struct model_keyspace *ks = a->keyspace;

    size_t from = 0;
    while (from < ks->table_count &&
           !base_uuid_equal(ks->tables[from]->id, a->change->table_new->id))
        from++;
    if (from == ks->table_count)
        return BASE_OK;

    const size_t size = sizeof *ks->tables;
    *at -= from < *at;
    const void *others = edit_array(a, ks->tables, ks->table_count, size, from, EDIT_REMOVE);
    const struct model_table **tables =
        others ? edit_array(a, others, ks->table_count - 1, size, *at, EDIT_INSERT) : NULL;
    if (!tables)
        return no_memory(a);
    tables[*at] = ks->tables[from];
    ks->tables = tables;
    *found = true;
    return BASE_OK;
}

/* Replaces the base table of `view` by a copy, so that it is linked to its views again. */
static int renew_base_table(struct apply *a, const struct model_view *view,
                            const struct model_table **tables)
{
    for (size_t i = 0; view && i < a->keyspace->table_count; i++) {
        if (!base_uuid_equal(tables[i]->id, view->table_id))
            continue;
        struct model_table *copy = base_arena_alloc(&a->scratch, sizeof *copy);
        if (!copy)
            return no_memory(a);
        *copy = *tables[i];
        tables[i] = copy;
    }
    return BASE_OK;
}

static int apply_table(struct apply *a)
{
    const struct model_change *c = a->change;
    struct model_keyspace *ks = a->keyspace;
    bool found, create = c->kind == MODEL_CHANGE_TABLE_CREATE,
                drop = c->kind == MODEL_CHANGE_TABLE_DROP;

    size_t at = modeli_table_lower_bound(ks->tables, ks->table_count, c->name, &found);
    if (!found && c->kind == MODEL_CHANGE_TABLE_ALTER && c->table_new)
        BASE_TRY(move_renamed_table(a, &at, &found));
    const struct model_table *old = found ? ks->tables[at] : NULL;
    BASE_TRY(check_table_change(a, old));

    const enum edit edit = create ? EDIT_INSERT : drop ? EDIT_REMOVE : EDIT_NONE;
    const struct model_table **tables =
        edit_array(a, ks->tables, ks->table_count, sizeof *tables, at, edit);
    if (!tables)
        return no_memory(a);
    ks->tables = tables;
    ks->table_count = ks->table_count + create - drop;

    if (create)
        tables[at] = c->table_new;
    BASE_TRY(renew_base_table(a, (create ? c->table_new : old)->view, tables));
    if (create || drop)
        return BASE_OK;
    BASE_TRY(make_updated_table(a, old, &tables[at]));
    return update_views(a, old, tables[at], tables, ks->table_count);
}

bool model_schema_truncated_since(const struct model_schema *schema, uint64_t epoch)
{
    for (size_t i = 0; epoch < schema->epoch && i < schema->table_count; i++)
        if (schema->tables_by_id[i]->truncated_epoch > epoch)
            return true;
    return false;
}

/* Entry point. */

/* Applies the change to the draft, according to its kind. */
static int apply_kind(struct apply *a)
{
    const struct model_change *c = a->change;
    bool found;

    const size_t at =
        modeli_keyspace_lower_bound(a->keyspaces, a->keyspace_count, c->keyspace, &found);
    a->keyspace = found ? &a->keyspaces[at] : NULL;

    if (c->kind == MODEL_CHANGE_TOPOLOGY)
        return BASE_OK;
    if (c->kind == MODEL_CHANGE_KEYSPACE_CREATE && a->keyspace)
        return base_err_set(a->err, BASE_E_EXISTS, "Cannot add existing keyspace \"%.*s\"",
                            BASE_SLICE_ARG(c->keyspace));
    if (c->kind != MODEL_CHANGE_KEYSPACE_CREATE && !a->keyspace)
        return base_err_set(a->err, BASE_E_NOTFOUND, "Keyspace '%.*s' doesn't exist",
                            BASE_SLICE_ARG(c->keyspace));

    switch (c->kind) {
    case MODEL_CHANGE_KEYSPACE_CREATE:
    case MODEL_CHANGE_KEYSPACE_ALTER:
    case MODEL_CHANGE_KEYSPACE_DROP:
        return apply_keyspace(a);
    case MODEL_CHANGE_TYPE_CREATE:
    case MODEL_CHANGE_TYPE_ALTER:
    case MODEL_CHANGE_TYPE_DROP:
        return apply_type(a);
    case MODEL_CHANGE_TABLE_CREATE:
    case MODEL_CHANGE_TABLE_ALTER:
    case MODEL_CHANGE_TABLE_DROP:
    case MODEL_CHANGE_TABLE_TRUNCATE:
        return apply_table(a);
    case MODEL_CHANGE_TOPOLOGY:
    case MODEL_CHANGE_TABLES_REPLACE:
        break;
    }
    return base_err_set(a->err, BASE_E_INVALID, "unknown kind of schema change: %d", (int)c->kind);
}

int model_schema_apply(const struct model_schema *schema, const struct model_change *change,
                       struct model_schema **out, struct base_err *err)
{
    *out = NULL;
    if (change->expected_epoch != schema->epoch)
        return base_err_set(
            err, BASE_E_STALE,
            "the schema was changed concurrently: expected epoch %llu, current epoch is %llu",
            (unsigned long long)change->expected_epoch, (unsigned long long)schema->epoch);

    struct apply a = {.change = change, .keyspace_count = schema->keyspace_count, .err = err};
    base_arena_init(&a.scratch);
    a.has_parts = change->kind == MODEL_CHANGE_TABLES_REPLACE;
    a.keyspaces =
        edit_array(&a, schema->keyspaces, a.keyspace_count, sizeof *a.keyspaces, 0, EDIT_NONE);

    int rc = a.keyspaces ? BASE_OK : no_memory(&a);
    for (size_t i = 0; rc == BASE_OK && i < (a.has_parts ? change->part_count : 1); i++) {
        a.change = a.has_parts ? &change->parts[i] : change;
        rc = apply_kind(&a);
    }

    if (rc == BASE_OK) {
        struct modeli_draft draft = {schema->epoch + 1, a.keyspaces, a.keyspace_count,
                                     a.has_parts ? NULL : schema, change};
        rc = modeli_schema_build(&draft, out, err);
    }

    base_arena_fini(&a.scratch);
    return rc;
}
