/* Analysis of CREATE TABLE, ALTER TABLE, DROP TABLE and TRUNCATE.
 *
 * Column ids come from a per-table counter. A dropped column that is added again gets its old id
 * back (see check_readded_column() for the exception). As in Cassandra, cells with timestamps up to
 * the time of the DROP stay deleted and newer cells become visible again (model/row/row.h). */

#include "base/checksum.h"
#include "base/container/hash_table.h"
#include "base/timestamp/timestamp.h"
#include "cql/core/message.h"
#include "cql/cql.h"
#include "cql/ddl/ddl_private.h"
#include "cql/function/mask.h"
#include "cql/parse/parse.h"
#include "model/schema/hidden.h"
#include "model/schema/sql_definition.h"
#include "model/schema/table_changes.h"
#include "model/type/key.h"

/* A table under construction. The arrays can hold every column that the statement may produce. */
struct draft {
    struct model_table table;
    size_t column_capacity, dropped_capacity;
    struct model_column *columns;
    struct model_dropped_column *dropped;
    /* The places in `columns` that each name has had, and the entries that are still unused. */
    struct base_hash_table by_name;
    struct place {
        struct base_hash_entry by_name;
        struct model_column *column;
    } * spare_places;
};

/* Must be called when a column is added, moved or renamed. */
static void index_column(struct draft *draft, struct model_column *column)
{
    draft->spare_places->column = column;
    base_hash_insert(&draft->by_name, &draft->spare_places++->by_name,
                     base_checksum(column->name.data, column->name.len));
}

static struct model_column *find_column(struct draft *draft, struct base_slice name)
{
    BASE_HASH_FOREACH_MATCH (struct place, place, &draft->by_name,
                             base_checksum(name.data, name.len), by_name)
        if (place->column < draft->columns + draft->table.column_count &&
            base_slice_equal(place->column->name, name))
            return place->column;
    return NULL;
}

/* Orders key columns by position, then static and regular columns by name, as model/schema/schema.h
 * requires. */
static int compare_columns(const void *a, const void *b)
{
    const struct model_column *x = a, *y = b;
    if (x->kind != y->kind)
        return x->kind < y->kind ? -1 : 1;
    if (model_column_is_key(x))
        return x->position < y->position ? -1 : x->position > y->position;
    return base_slice_compare(x->name, y->name);
}

/* Sorts the draft's columns, counts them by kind and attaches them to its table. */
static void finish_columns(struct draft *draft)
{
    struct model_table *t = &draft->table;
    qsort(draft->columns, t->column_count, sizeof *draft->columns, compare_columns);
    t->partition_key_count = t->clustering_count = t->static_count = 0;
    for (size_t i = 0; i < t->column_count; i++) {
        t->partition_key_count += draft->columns[i].kind == MODEL_COLUMN_PARTITION_KEY;
        t->clustering_count += draft->columns[i].kind == MODEL_COLUMN_CLUSTERING;
        t->static_count += draft->columns[i].kind == MODEL_COLUMN_STATIC;
    }
    t->columns = draft->columns;
    t->dropped = draft->dropped;
    t->columns_by_id = NULL;
}

static size_t count_columns(const struct cql_column_def *def)
{
    size_t n = 0;
    for (; def; def = def->next)
        n++;
    return n;
}

size_t cqli_count_names(const struct cql_name_item *item)
{
    size_t n = 0;
    for (; item; item = item->next)
        n++;
    return n;
}

static int too_many_columns_error(struct cqli_analysis *a)
{
    return base_err_set(a->err, BASE_E_LIMIT, "a table can have at most %d columns",
                        MODEL_COLUMNS_MAX);
}

/* Creates a draft from `old` (NULL for a new table) with capacity for the statement's columns. */
static int make_draft(struct cqli_analysis *a, const struct model_table *old, struct draft **out)
{
    struct draft *draft = base_arena_zalloc(a->arena, sizeof *draft);
    if (!draft)
        return cqli_no_memory(a);

    size_t added = count_columns(a->statement->columns),
           dropped = cqli_count_names(a->statement->names);
    if (added > MODEL_COLUMNS_MAX || dropped > MODEL_COLUMNS_MAX)
        return too_many_columns_error(a);

    if (old)
        draft->table = *old;
    draft->column_capacity = draft->table.column_count + added;
    draft->dropped_capacity = draft->table.dropped_count + dropped;
    draft->columns =
        base_arena_zalloc(a->arena, (draft->column_capacity + 1) * sizeof *draft->columns);
    draft->dropped =
        base_arena_zalloc(a->arena, (draft->dropped_capacity + 1) * sizeof *draft->dropped);
    draft->spare_places =
        base_arena_alloc(a->arena, (draft->column_capacity + dropped + 1) * sizeof(struct place));
    draft->by_name.arena = a->arena;
    if (!draft->columns || !draft->dropped || !draft->spare_places)
        return cqli_no_memory(a);

    for (size_t i = 0; i < draft->table.column_count; i++) {
        draft->columns[i] = old->columns[i];
        index_column(draft, &draft->columns[i]);
    }
    for (size_t i = 0; i < draft->table.dropped_count; i++)
        draft->dropped[i] = old->dropped[i];
    *out = draft;
    return BASE_OK;
}

/* Checks that `type` is allowed for a non-key column. */
static int check_value_type(struct cqli_analysis *a, const struct model_type *type)
{
    for (uint32_t i = 0; type->kind == MODEL_TYPE_UDT && !type->frozen && i < type->param_count;
         i++)
        if (model_type_is_multicell(type->params[i]))
            return base_err_set(a->err, BASE_E_INVALID,
                                "Non-frozen UDTs with nested non-frozen collections are not "
                                "supported: use frozen<%.*s>",
                                BASE_SLICE_ARG(type->name));
    return BASE_OK;
}

static int resolve_column(struct cqli_analysis *a, const struct model_keyspace *keyspace,
                          const struct cql_column_def *def, const struct model_type **type)
{
    int rc = cqli_resolve_type(a, keyspace, def->type, type);
    if (rc == BASE_OK)
        rc = check_value_type(a, *type);
    return rc == BASE_OK ? rc : base_err_wrap(a->err, rc, "column %.*s", BASE_SLICE_ARG(def->name));
}

static void add_column(struct draft *draft, const struct cql_column_def *def,
                       const struct model_type *type, uint32_t id)
{
    BASE_ASSERT(draft->table.column_count < draft->column_capacity);
    draft->columns[draft->table.column_count++] =
        (struct model_column){.id = id,
                              .kind = def->is_static ? MODEL_COLUMN_STATIC : MODEL_COLUMN_REGULAR,
                              .name = def->name,
                              .type = type};
    index_column(draft, &draft->columns[draft->table.column_count - 1]);
}

/* Replaces the mask of `column` by that of `def`. */
static int set_mask(struct cqli_analysis *a, const struct cql_column_def *def,
                    struct model_column *column)
{
    column->mask = (struct base_slice){0};
    const struct cqli_prepare p = {
        .arena = a->arena, .statement = a->statement, .context = a->context, .err = a->err};
    return def->mask ? cqli_mask_prepare(&p, a->out->change.keyspace, def->mask, column) : BASE_OK;
}

/* Sets the constraints and the mask of a new column, whose kind must be final. */
static int set_attributes(struct cqli_analysis *a, struct draft *draft,
                          const struct cql_column_def *def)
{
    struct model_column *column = find_column(draft, def->name);
    BASE_TRY(cqli_analyze_check(a, def, column));
    return set_mask(a, def, column);
}

/* CREATE TABLE. */

/* Makes column `name` the key column of the given `kind` and `position`, after checking that it may
 * be one. */
static int set_key_column(struct cqli_analysis *a, struct draft *draft, struct base_slice name,
                          enum model_column_kind kind, uint32_t position)
{
    struct base_slice table = draft->table.name;
    struct model_column *column = find_column(draft, name);
    if (!column)
        return base_err_set(a->err, BASE_E_INVALID,
                            "Unknown column '%.*s' referenced in PRIMARY KEY for table '%.*s'",
                            BASE_SLICE_ARG(name), BASE_SLICE_ARG(table));
    if (model_column_is_key(column))
        return base_err_set(a->err, BASE_E_INVALID,
                            "Duplicate column '%.*s' in PRIMARY KEY clause for table '%.*s'",
                            BASE_SLICE_ARG(name), BASE_SLICE_ARG(table));

    if (column->kind == MODEL_COLUMN_STATIC)
        return base_err_set(a->err, BASE_E_INVALID,
                            "Static column '%.*s' cannot be part of the PRIMARY KEY",
                            BASE_SLICE_ARG(name));
    if (column->type->kind == MODEL_TYPE_COUNTER)
        return base_err_set(a->err, BASE_E_INVALID,
                            "counter type is not supported for PRIMARY KEY column '%.*s'",
                            BASE_SLICE_ARG(name));

    int rc = model_type_check_key(column->type, a->err);
    if (rc != BASE_OK)
        return base_err_wrap(a->err, rc, "PRIMARY KEY column '%.*s'", BASE_SLICE_ARG(name));

    column->kind = kind;
    column->position = position;
    return BASE_OK;
}

static int set_key_columns(struct cqli_analysis *a, struct draft *draft,
                           const struct cql_name_item *item, enum model_column_kind kind)
{
    uint32_t position = 0;
    for (; item; item = item->next)
        BASE_TRY(set_key_column(a, draft, item->name, kind, position++));
    return BASE_OK;
}

/* Applies the statement's PRIMARY KEY, which must be declared exactly once, on a column or as a
 * clause. */
static int set_primary_key(struct cqli_analysis *a, struct draft *draft)
{
    const struct cql_statement *s = a->statement;
    unsigned count = s->primary_key_count;
    for (const struct cql_column_def *def = s->columns; def; def = def->next)
        count += def->is_primary_key;
    if (count != 1)
        return base_err_set(a->err, BASE_E_INVALID,
                            "%s PRIMARY KEY specified for table '%.*s' (exactly one required)%s",
                            count ? "Multiple" : "No", BASE_SLICE_ARG(draft->table.name),
                            count ? "" : "; add PRIMARY KEY (column) after the last column");
    if (cqli_count_names(s->partition_key) + cqli_count_names(s->clustering) > MODEL_COLUMNS_MAX)
        return too_many_columns_error(a);
    for (const struct cql_column_def *def = s->columns; def; def = def->next)
        if (def->is_primary_key)
            return set_key_column(a, draft, def->name, MODEL_COLUMN_PARTITION_KEY, 0);
    BASE_TRY(set_key_columns(a, draft, s->partition_key, MODEL_COLUMN_PARTITION_KEY));
    return set_key_columns(a, draft, s->clustering, MODEL_COLUMN_CLUSTERING);
}

static bool has_name(const struct cql_name_item *items, struct base_slice name)
{
    for (; items; items = items->next)
        if (base_slice_equal(items->name, name))
            return true;
    return false;
}

/* Returns the error for a CLUSTERING ORDER BY item found where clustering column `key` was
 * expected. `key` is NULL if no clustering column remains. */
static int clustering_order_error(struct cqli_analysis *a, const struct draft *draft,
                                  const struct cql_name_item *item, const struct cql_name_item *key)
{
    const struct cql_statement *s = a->statement;
    struct base_slice name = item->name;

    if (!has_name(s->clustering, name))
        return base_err_set(a->err, BASE_E_INVALID,
                            "Only clustering key columns can be defined in CLUSTERING ORDER "
                            "directive: [%.*s] are not clustering columns",
                            BASE_SLICE_ARG(name));
    if (!has_name(key, name))
        return base_err_set(a->err, BASE_E_INVALID,
                            "Duplicate column '%.*s' in CLUSTERING ORDER BY clause for table "
                            "'%.*s'",
                            BASE_SLICE_ARG(name), BASE_SLICE_ARG(draft->table.name));
    if (!has_name(s->clustering_order, key->name))
        return base_err_set(a->err, BASE_E_INVALID, "Missing CLUSTERING ORDER for column %.*s",
                            BASE_SLICE_ARG(key->name));
    return base_err_set(a->err, BASE_E_INVALID,
                        "The order of columns in the CLUSTERING ORDER directive must match that of "
                        "the clustering columns (%.*s must appear before %.*s)",
                        BASE_SLICE_ARG(key->name), BASE_SLICE_ARG(name));
}

/* Applies CLUSTERING ORDER BY, which must name a prefix of the clustering columns. The remaining
 * columns are ascending. */
static int set_clustering_order(struct cqli_analysis *a, struct draft *draft)
{
    const struct cql_name_item *item = a->statement->clustering_order,
                               *key = a->statement->clustering;
    for (; item; item = item->next, key = key->next) {
        if (!key || !base_slice_equal(item->name, key->name))
            return clustering_order_error(a, draft, item, key);
        find_column(draft, key->name)->descending = item->descending;
    }
    return BASE_OK;
}

static int check_static(struct cqli_analysis *a, const struct model_table *table)
{
    return table->static_count && !table->clustering_count
               ? base_err_set(a->err, BASE_E_INVALID,
                              "Static columns are only useful (and thus allowed) if the table has "
                              "at least one "
                              "clustering column")
               : BASE_OK;
}

/* Enforces the restrictions of WITH COMPACT STORAGE, which allows only the tables that Thrift
 * clients could create. */
static int check_compact(struct cqli_analysis *a, const struct model_table *table)
{
    size_t keys = table->partition_key_count + table->clustering_count,
           values = table->column_count - keys;

    if (table->static_count)
        return base_err_set(a->err, BASE_E_INVALID,
                            "Static columns are not supported in COMPACT STORAGE tables");
    for (size_t i = keys; i < table->column_count; i++)
        if (model_type_is_multicell(table->columns[i].type))
            return base_err_set(
                a->err, BASE_E_INVALID,
                "Non-frozen collections and UDTs are not supported with COMPACT STORAGE");

    if (table->clustering_count == 0 && values == 0)
        return base_err_set(a->err, BASE_E_INVALID,
                            "No definition found that is not part of the PRIMARY KEY");
    if (table->clustering_count && values > 1)
        return base_err_set(a->err, BASE_E_INVALID,
                            "COMPACT STORAGE with composite PRIMARY KEY allows no more than one "
                            "column not part of the PRIMARY KEY (got %zu)",
                            values);
    return BASE_OK;
}

/* Checks that either all or none of the non-key columns are counters, and that a counter table is
 * not transactional and has no default TTL. */
static int check_counters(struct cqli_analysis *a, const struct model_table *table)
{
    const size_t keys = table->partition_key_count + table->clustering_count;
    size_t counters = 0;
    for (size_t i = keys; i < table->column_count; i++)
        counters += table->columns[i].type->kind == MODEL_TYPE_COUNTER;
    if (counters && counters != table->column_count - keys)
        return base_err_set(a->err, BASE_E_INVALID,
                            "Cannot mix counter and non counter columns in the same table");
    if (counters && table->options.transactional)
        return base_err_set(a->err, BASE_E_INVALID,
                            "A table with counters cannot have transactional_mode = 'full'");
    if (counters && table->options.default_time_to_live_s)
        return base_err_set(a->err, BASE_E_INVALID,
                            "Cannot set default_time_to_live on a table with counters");
    return BASE_OK;
}

static int create_columns(struct cqli_analysis *a, const struct model_keyspace *keyspace,
                          struct draft *draft)
{
    for (const struct cql_column_def *def = a->statement->columns; def; def = def->next) {
        const struct model_type *type;
        if (find_column(draft, def->name))
            return base_err_set(a->err, BASE_E_INVALID,
                                "Duplicate column '%.*s' declaration for table '%.*s'",
                                BASE_SLICE_ARG(def->name), BASE_SLICE_ARG(draft->table.name));
        BASE_TRY(resolve_column(a, keyspace, def, &type));
        add_column(draft, def, type, draft->table.next_column_id++);
    }
    BASE_TRY(set_primary_key(a, draft));
    BASE_TRY(set_clustering_order(a, draft));
    for (const struct cql_column_def *def = a->statement->columns; def; def = def->next)
        BASE_TRY(set_attributes(a, draft, def));
    finish_columns(draft);
    return check_static(a, &draft->table);
}

/* Analyzes CREATE TABLE. `compared` is the existing table if the context has `compares_only` set,
 * and NULL otherwise. */
static int create_table(struct cqli_analysis *a, const struct model_keyspace *keyspace,
                        const struct model_table *compared)
{
    struct base_slice name = a->statement->target.name;
    struct draft *draft;
    BASE_TRY(cqli_check_target_name(a, "Table"));
    BASE_TRY(make_draft(a, NULL, &draft));

    draft->table.id = a->context->new_id;
    draft->table.keyspace = keyspace->name;
    draft->table.name = name;
    draft->table.next_column_id = draft->table.next_index_id = 1;
    draft->table.truncated_us = INT64_MIN;

    /* CREATE TABLE LIKE copies its columns from the source table. */
    if (a->statement->from.name.data) {
        BASE_TRY(cqli_copy_definition(a, keyspace, &draft->table));
        cqli_set_table_change(a, MODEL_CHANGE_TABLE_CREATE, &draft->table);
        return check_counters(a, &draft->table);
    }

    if (compared)
        draft->table.options = compared->options;
    else
        model_table_options_default(&draft->table.options);
    draft->table.options.compact = a->statement->compact_storage;

    BASE_TRY(create_columns(a, keyspace, draft));
    if (a->statement->compact_storage)
        BASE_TRY(check_compact(a, &draft->table));
    BASE_TRY(cqli_apply_table_options(a, a->statement->properties, &draft->table.options,
                                      &draft->table.id));

    /* A table with a given ID must differ from the one that had it before, whose hints, batches and
     * streams may still arrive, and to which devices have pushed. It counts as truncated at the
     * epoch of its creation, and at a time that precedes all writes. */
    if (!base_uuid_equal(draft->table.id, a->context->new_id) && a->context->now_us > 0) {
        draft->table.truncated_us += a->context->now_us;
        draft->table.truncated_epoch = a->context->schema->epoch + 1;
    }

    cqli_set_table_change(a, MODEL_CHANGE_TABLE_CREATE, &draft->table);
    /* The comparison reports a misplaced counter. */
    return compared ? BASE_OK : check_counters(a, &draft->table);
}

/* ALTER TABLE. */

static int column_not_found_error(struct cqli_analysis *a, const struct draft *draft,
                                  struct base_slice name)
{
    return base_err_set(a->err, BASE_E_INVALID, "Column %.*s was not found in table '%.*s.%.*s'",
                        BASE_SLICE_ARG(name), BASE_SLICE_ARG(draft->table.keyspace),
                        BASE_SLICE_ARG(draft->table.name));
}

/* Returns true if a drop at `time_us` would hide what clients with a correct clock write now. */
static bool is_in_future(const struct cql_context *context, int64_t time_us)
{
    return context->date_write &&
           base_timestamp_is_ahead(
               time_us, context->date_write(context->date_write_arg, NULL, context->now_us));
}

/* Checks a new column against the last dropped column of the same name, if there is one. Sets *id
 * to the old id if it is to be reused, or to 0 if the column needs a new id. */
static int check_readded_column(struct cqli_analysis *a, const struct draft *draft,
                                const struct cql_column_def *def, const struct model_type *type,
                                uint32_t *id)
{
    const struct model_dropped_column *last = model_table_find_last_drop(&draft->table, def->name);
    *id = 0;
    if (!last)
        return BASE_OK;

    if (type->kind == MODEL_TYPE_COUNTER && last->type->kind == MODEL_TYPE_COUNTER)
        return base_err_set(a->err, BASE_E_INVALID,
                            "Cannot re-add previously dropped counter column %.*s",
                            BASE_SLICE_ARG(def->name)); /* Other nodes may still increment it. */
    bool same = model_type_can_read(type, last->type);
    if (same && last->is_static == def->is_static) {
        /* A multi-cell column reuses the id only if the type is identical, because the lookup of
         * its elements depends on their type. A drop time applies only to the old id. */
        if ((!model_type_is_multicell(type) || model_type_equal(type, last->type)) &&
            !is_in_future(a->context, last->dropped_us))
            *id = last->id;
        return BASE_OK;
    }

    /* The column is incompatible with the dropped one, in its type or in being static. */
    char is[CQLI_TYPE_TEXT_SIZE], was[CQLI_TYPE_TEXT_SIZE];
    if (!same)
        return base_err_set(a->err, BASE_E_INVALID,
                            "Cannot add a column '%.*s' of type %s, incompatible with previously "
                            "dropped column '%.*s' of type %s",
                            BASE_SLICE_ARG(def->name), cqli_format_type(type, is),
                            BASE_SLICE_ARG(def->name), cqli_format_type(last->type, was));
    return base_err_set(a->err, BASE_E_INVALID,
                        "Cannot re-add previously dropped column '%.*s' of kind %s, incompatible "
                        "with previous kind %s",
                        BASE_SLICE_ARG(def->name), def->is_static ? "STATIC" : "REGULAR",
                        last->is_static ? "STATIC" : "REGULAR");
}

/* Checks that an added column is a counter if and only if the table is a counter table. */
static int check_counter_matches_table(struct cqli_analysis *a, const struct model_table *old,
                                       const struct cql_column_def *def,
                                       const struct model_type *type)
{
    const bool is = type->kind == MODEL_TYPE_COUNTER, was = model_table_has_counters(old);
    return is == was ? BASE_OK
                     : base_err_set(a->err, BASE_E_CONFIG,
                                    "%.*s.%.*s: Cannot have a %scounter column (\"%.*s\") in a "
                                    "%scounter table",
                                    BASE_SLICE_ARG(old->keyspace), BASE_SLICE_ARG(old->name),
                                    is ? "" : "non ", BASE_SLICE_ARG(def->name), was ? "" : "non ");
}

static int alter_add_columns(struct cqli_analysis *a, const struct model_keyspace *keyspace,
                             const struct model_table *old, struct draft *draft)
{
    for (const struct cql_column_def *def = a->statement->columns; def; def = def->next) {
        const struct model_type *type;
        uint32_t id;
        if (find_column(draft, def->name)) {
            if (a->statement->alter_conditional)
                continue;
            return base_err_set(a->err, BASE_E_INVALID, "Column with name '%.*s' already exists",
                                BASE_SLICE_ARG(def->name));
        }

        BASE_TRY(resolve_column(a, keyspace, def, &type));
        BASE_TRY(check_readded_column(a, draft, def, type, &id));
        BASE_TRY(check_counter_matches_table(a, old, def, type));

        if (draft->table.next_column_id == UINT32_MAX ||
            draft->table.column_count >= MODEL_COLUMNS_MAX)
            return too_many_columns_error(a);
        add_column(draft, def, type, id ? id : draft->table.next_column_id++);
        BASE_TRY(set_attributes(a, draft, def));
    }
    return BASE_OK;
}

/* Returns INVALID if an index depends on `column`, which prevents dropping or renaming it. */
static int check_not_indexed(struct cqli_analysis *a, const struct draft *draft,
                             const struct model_column *column, const char *action)
{
    char names[512] = "";
    for (size_t i = 0; i < draft->table.index_count; i++)
        if (draft->table.indexes[i].column == column->id)
            cqli_append_name(names, sizeof names, draft->table.indexes[i].name);
    if (!names[0])
        return BASE_OK;
    return base_err_set(a->err, BASE_E_INVALID,
                        "Cannot %s column %.*s because it has dependent secondary indexes (%s)",
                        action, BASE_SLICE_ARG(column->name), names);
}

/* Records a dropped column, replacing any earlier record with the same id. */
static void record_dropped_column(struct draft *draft, const struct model_column *column,
                                  int64_t time_us)
{
    size_t at = 0;
    while (at < draft->table.dropped_count && draft->dropped[at].id != column->id)
        at++;
    BASE_ASSERT(at < draft->dropped_capacity);
    const bool was_masked =
        column->mask.len || (at < draft->table.dropped_count && draft->dropped[at].was_masked);
    draft->table.dropped_count += at == draft->table.dropped_count;
    draft->dropped[at] =
        (struct model_dropped_column){.id = column->id,
                                      .name = column->name,
                                      .type = column->type,
                                      .is_static = column->kind == MODEL_COLUMN_STATIC,
                                      .dropped_us = time_us,
                                      .was_masked = was_masked};
}

/* Returns the time to record for a change that removes data from the table. */
static int64_t date_removal(const struct cql_context *context, const struct model_table *table)
{
    return context->date_write
               ? context->date_write(context->date_write_arg, &table->id, context->now_us)
               : context->now_us;
}

/* Records that the table's SQL definition, if it has one, no longer describes a column `name`. */
static int record_dropped_name(struct cqli_analysis *a, struct model_table *table,
                               struct base_slice name)
{
    if (!model_table_get_sql_definition(table).len || model_table_has_dropped_name(table, name))
        return BASE_OK;

    struct model_options *extensions = &table->options.extensions;
    struct base_buf names;
    base_buf_init_in_arena(&names, a->arena, SIZE_MAX / 4);
    base_buf_add_slice(&names, model_options_get(extensions, MODEL_SQL_DROPPED_KEY));
    model_sql_put_item(name, &names);
    return base_buf_end(&names) == BASE_OK &&
                   model_options_set(a->arena, extensions, BASE_SLICE_LIT(MODEL_SQL_DROPPED_KEY),
                                     base_buf_view(&names)) == BASE_OK
               ? BASE_OK
               : cqli_no_memory(a);
}

static int alter_drop_columns(struct cqli_analysis *a, struct draft *draft)
{
    int64_t time_us = date_removal(a->context, &draft->table);
    if (a->statement->timestamp.len && !cqli_slice_to_i64(a->statement->timestamp, &time_us))
        return base_err_set(a->err, BASE_E_INVALID, "TIMESTAMP %.*s is out of range",
                            BASE_SLICE_ARG(a->statement->timestamp));

    for (const struct cql_name_item *item = a->statement->names; item; item = item->next) {
        struct model_column *column = find_column(draft, item->name);
        if (!column) {
            if (a->statement->alter_conditional)
                continue;
            return column_not_found_error(a, draft, item->name);
        }

        if (model_column_is_key(column))
            return base_err_set(a->err, BASE_E_INVALID, "Cannot drop PRIMARY KEY column %.*s",
                                BASE_SLICE_ARG(item->name));
        BASE_TRY(check_not_indexed(a, draft, column, "drop"));
        if (column->type->kind == MODEL_TYPE_UDT && !column->type->frozen)
            return base_err_set(a->err, BASE_E_INVALID,
                                "Cannot drop non-frozen column %.*s of user type %.*s",
                                BASE_SLICE_ARG(item->name), BASE_SLICE_ARG(column->type->name));
        if (draft->table.view_count)
            return base_err_set(
                a->err, BASE_E_INVALID,
                "Cannot drop column %.*s on base table %.*s with materialized views",
                BASE_SLICE_ARG(item->name), BASE_SLICE_ARG(draft->table.name));

        BASE_TRY(record_dropped_name(a, &draft->table, column->name));
        record_dropped_column(draft, column, time_us);
        *column = draft->columns[--draft->table.column_count];
        index_column(draft, column);
    }
    return BASE_OK;
}

static int alter_rename_columns(struct cqli_analysis *a, struct draft *draft)
{
    for (const struct cql_name_item *item = a->statement->names; item; item = item->next) {
        struct model_column *column = find_column(draft, item->name);
        if (!column) {
            if (a->statement->alter_conditional)
                continue;
            return cqli_undefined_column_error(a->err, &draft->table, item->name);
        }

        if (!model_column_is_key(column))
            return base_err_set(a->err, BASE_E_INVALID, "Cannot rename non PRIMARY KEY column %.*s",
                                BASE_SLICE_ARG(item->name));
        if (find_column(draft, item->other))
            return base_err_set(a->err, BASE_E_INVALID,
                                "Cannot rename column %.*s to %.*s in table '%.*s.%.*s'; another "
                                "column with that name already exists",
                                BASE_SLICE_ARG(item->name), BASE_SLICE_ARG(item->other),
                                BASE_SLICE_ARG(draft->table.keyspace),
                                BASE_SLICE_ARG(draft->table.name));

        BASE_TRY(check_not_indexed(a, draft, column, "rename"));
        column->name = item->other;
        index_column(draft, column);
    }
    return BASE_OK;
}

static int alter_column_attribute(struct cqli_analysis *a, struct draft *draft)
{
    const struct cql_column_def *def = a->statement->columns;
    struct model_column *column = find_column(draft, def->name);
    if (!column)
        return a->statement->alter_conditional ? BASE_OK
                                               : column_not_found_error(a, draft, def->name);
    return a->statement->alter == CQL_ALTER_CHECK ? cqli_analyze_check(a, def, column)
                                                  : set_mask(a, def, column);
}

/* Sets *same if the ALTER leaves the table unchanged. Such a statement produces no schema change
 * and no notification. */
static int detect_unchanged(struct cqli_analysis *a, const struct model_table *old, bool *same)
{
    struct model_change was = a->out->change;
    BASE_AUTO_BUF(before, SIZE_MAX / 4);
    BASE_AUTO_BUF(after, SIZE_MAX / 4);
    was.table_new = old;
    int rc = model_change_encode(&was, &before);
    if (rc == BASE_OK)
        rc = model_change_encode(&a->out->change, &after);
    *same = rc == BASE_OK && base_slice_equal(base_buf_view(&before), base_buf_view(&after));
    return rc == BASE_OK ? BASE_OK : cqli_no_memory(a);
}

static int alter_table(struct cqli_analysis *a, const struct model_keyspace *keyspace,
                       const struct model_table *old)
{
    struct draft *draft;
    BASE_TRY(make_draft(a, old, &draft));

    if (old->options.compact && a->statement->alter == CQL_ALTER_ADD)
        return base_err_set(a->err, BASE_E_INVALID,
                            "Cannot add new column to a COMPACT STORAGE table");
    if (old->options.compact && old->clustering_count && a->statement->alter == CQL_ALTER_DROP)
        return base_err_set(a->err, BASE_E_INVALID,
                            "Cannot drop the value column of a COMPACT STORAGE table");

    switch (a->statement->alter) {
    case CQL_ALTER_ADD:
        BASE_TRY(alter_add_columns(a, keyspace, old, draft));
        break;
    case CQL_ALTER_DROP:
        BASE_TRY(alter_drop_columns(a, draft));
        break;
    case CQL_ALTER_RENAME:
        BASE_TRY(alter_rename_columns(a, draft));
        break;

    case CQL_ALTER_WITH:
        BASE_TRY(
            cqli_apply_table_options(a, a->statement->properties, &draft->table.options, NULL));
        if (old->view_count && draft->table.options.gc_grace_s == 0)
            return base_err_set(
                a->err, BASE_E_INVALID,
                "Cannot alter gc_grace_seconds of the base table of a materialized view to 0, "
                "since this value is used to TTL undelivered updates. Setting gc_grace_seconds too "
                "low might cause undelivered updates to expire before being replayed.");
        break;

    case CQL_ALTER_CHECK:
    case CQL_ALTER_MASK:
        BASE_TRY(alter_column_attribute(a, draft));
        break;

    case CQL_ALTER_COLUMN_TYPE:
        return base_err_set(a->err, BASE_E_INVALID, "Altering column types is no longer supported");
    case CQL_ALTER_NONE:
        return base_err_set(a->err, BASE_E_SYNTAX, "ALTER TABLE takes ADD, DROP, RENAME and WITH");
    }

    finish_columns(draft);
    cqli_set_table_change(a, MODEL_CHANGE_TABLE_ALTER, &draft->table);

    /* The rules for a whole table must still hold after the change. */
    BASE_TRY(check_static(a, &draft->table));
    BASE_TRY(check_counters(a, &draft->table));
    return detect_unchanged(a, old, &a->out->nothing);
}

/* Entry point. */

static int table_not_found_error(struct cqli_analysis *a, struct base_slice keyspace)
{
    return base_err_set(a->err, BASE_E_NOTFOUND, "Table '%.*s.%.*s' doesn't exist",
                        BASE_SLICE_ARG(keyspace), BASE_SLICE_ARG(a->statement->target.name));
}

/* Reports that TRUNCATE, DROP TABLE or ALTER TABLE names a materialized view. */
static int not_a_table_error(struct cqli_analysis *a)
{
    if (a->statement->kind == CQL_TRUNCATE)
        return base_err_set(
            a->err, BASE_E_INVALID,
            "Cannot TRUNCATE materialized view directly; must truncate base table instead");
    return base_err_set(a->err, BASE_E_INVALID, "Cannot use %s on a materialized view%s",
                        cqli_statement_name(a->statement->kind),
                        a->statement->kind == CQL_DROP_TABLE
                            ? ". Please use DROP MATERIALIZED VIEW instead."
                            : "; use ALTER MATERIALIZED VIEW instead");
}

static int drop_or_truncate_table(struct cqli_analysis *a, const struct model_table *old)
{
    struct model_change *change = &a->out->change;
    const bool drop = a->statement->kind == CQL_DROP_TABLE;
    if (drop && old->view_count)
        return base_err_set(a->err, BASE_E_INVALID,
                            "Cannot drop a table when materialized views still depend on it "
                            "(%.*s%s)",
                            BASE_SLICE_ARG(old->views[0]->name), old->view_count > 1 ? ", …" : "");

    change->kind = drop ? MODEL_CHANGE_TABLE_DROP : MODEL_CHANGE_TABLE_TRUNCATE;
    change->table_id = old->id;

    /* Replicas distinguish truncations by this time, so it increases even if a clock is behind. */
    change->time_us = date_removal(a->context, old);
    if (change->time_us <= old->truncated_us && old->truncated_us != INT64_MAX)
        change->time_us = old->truncated_us + 1;
    return BASE_OK;
}

int cqli_analyze_table(struct cqli_analysis *a)
{
    const struct cql_statement *s = a->statement;
    const bool create = s->kind == CQL_CREATE_TABLE, truncate = s->kind == CQL_TRUNCATE;

    const struct model_keyspace *keyspace;
    int rc = cqli_resolve_target_keyspace(a, &keyspace);
    if (rc == BASE_E_NOTFOUND && s->conditional && !create) {
        a->out->nothing = true;
        return BASE_OK;
    }
    if (rc == BASE_E_NOTFOUND && truncate)
        return base_err_set(a->err, rc, "keyspace %.*s does not exist",
                            BASE_SLICE_ARG(a->out->change.keyspace));
    if (rc == BASE_E_NOTFOUND && s->kind == CQL_DROP_TABLE)
        return table_not_found_error(a, a->out->change.keyspace);
    BASE_TRY(rc);

    const struct model_table *old =
        model_schema_table(a->context->schema, keyspace->name, s->target.name);
    if (create && old && model_table_is_hidden(old) && !a->context->compares_only)
        return base_err_set(a->err, BASE_E_INVALID,
                            "An SQL transaction is creating table %.*s; try again, or run DROP "
                            "TABLE if its client has gone",
                            BASE_SLICE_ARG(old->name));

    /* IF EXISTS and IF NOT EXISTS may leave nothing to do. */
    a->out->change.name = s->target.name;
    a->out->nothing = s->conditional && (create ? old != NULL : old == NULL);
    if (a->out->nothing)
        return BASE_OK;

    if (create && old && !a->context->compares_only)
        return base_err_set(a->err, BASE_E_EXISTS,
                            "Cannot add already existing table \"%.*s\" to keyspace \"%.*s\"",
                            BASE_SLICE_ARG(old->name), BASE_SLICE_ARG(old->keyspace));
    if (create)
        return create_table(a, keyspace, old);

    if (!old)
        return truncate ? base_err_set(a->err, BASE_E_NOTFOUND, "table %.*s does not exist",
                                       BASE_SLICE_ARG(s->target.name))
                        : table_not_found_error(a, keyspace->name);
    if (old->view)
        return not_a_table_error(a);
    return s->kind == CQL_ALTER_TABLE ? alter_table(a, keyspace, old)
                                      : drop_or_truncate_table(a, old);
}
