/* The list of a table's UNIQUE constraints, its rules, and the claims tables (unique.h).
 *
 * The list names the columns, because DESCRIBE and CREATE TABLE do not preserve their IDs. */
#include "model/schema/unique.h"

#include <inttypes.h>
#include <stdio.h>

#include "model/schema/schema_private.h"
#include "model/type/type.h"

/* The list. */

/* Consumes a decimal number of at most `max`, and the character `end`. */
static bool get_number(struct base_reader *in, char end, uint64_t max, uint64_t *out)
{
    uint8_t c = 0;
    for (*out = 0; base_get_u8(in, &c) && c >= '0' && c <= '9' && *out <= UINT64_MAX / 16;)
        *out = *out * 10 + (uint64_t)(c - '0');
    return c == end && *out <= max;
}

static bool get_name(struct base_reader *in, struct base_slice *out)
{
    uint64_t len;
    return get_number(in, ':', UINT32_MAX, &len) && base_get_raw(in, (size_t)len, out);
}

bool model_uniques_next(const struct model_table *table, struct base_reader *in,
                        struct model_unique *out)
{
    struct base_reader at = *in;
    uint64_t tag, state, replaces;
    if (!get_number(&at, ' ', UINT32_MAX, &tag) || tag == 0 ||
        !get_number(&at, ' ', MODEL_UNIQUE_SUSPENDED, &state) ||
        !get_number(&at, ' ', UINT64_MAX, &out->built_epoch) ||
        !get_number(&at, ' ', 1, &replaces) || !get_name(&at, &out->name))
        return false;
    out->tag = (uint32_t)tag;
    out->state = (enum model_unique_state)state;
    out->replaces = replaces;
    out->column_count = 0;

    uint8_t c = 0;
    for (struct base_slice name; base_get_u8(&at, &c) && c == ' ';)
        if (out->column_count == MODEL_UNIQUE_COLUMNS_MAX || !get_name(&at, &name) ||
            !(out->columns[out->column_count++] = model_table_column(table, name)))
            return false;
    if (c != ';' || out->column_count == 0)
        return false;

    *in = at;
    return true;
}

void model_unique_add(struct base_buf *out, const struct model_unique *unique)
{
    base_buf_addf(out, "%" PRIu32 " %d %" PRIu64 " %d", unique->tag, (int)unique->state,
                  unique->built_epoch, unique->replaces);
    for (size_t i = 0; i <= unique->column_count; i++) {
        const struct base_slice name = i ? unique->columns[i - 1]->name : unique->name;
        base_buf_addf(out, " %zu:", name.len);
        base_buf_add_slice(out, name);
    }
    base_buf_add_u8(out, ';');
}

bool model_unique_find(const struct model_table *table, uint32_t tag, struct model_unique *out)
{
    for (struct base_reader in = model_uniques_begin(table); model_uniques_next(table, &in, out);)
        if (out->tag == tag)
            return true;
    return false;
}

bool model_table_has_uniques_in(const struct model_table *table, enum model_unique_state state)
{
    struct model_unique u;
    for (struct base_reader in = model_uniques_begin(table); model_uniques_next(table, &in, &u);)
        if (u.state == state)
            return true;
    return false;
}

bool model_table_covers_uniques(const struct model_table *table, struct base_reader list)
{
    struct model_unique wanted, u;
    while (model_uniques_next(table, &list, &wanted)) {
        bool is_found = wanted.state == MODEL_UNIQUE_PENDING;
        for (struct base_reader in = model_uniques_begin(table);
             !is_found && model_uniques_next(table, &in, &u);)
            is_found = u.state != MODEL_UNIQUE_PENDING && u.column_count == wanted.column_count &&
                       memcmp(u.columns, wanted.columns, u.column_count * sizeof *u.columns) == 0;
        if (!is_found)
            return false;
    }
    return base_reader_left(&list) == 0;
}

bool model_unique_has_column(const struct model_unique *unique, uint32_t column)
{
    for (size_t i = 0; i < unique->column_count; i++)
        if (unique->columns[i]->id == column)
            return true;
    return false;
}

bool model_unique_is_in_key(const struct model_unique *unique)
{
    for (size_t i = 0; i < unique->column_count; i++)
        if (!model_column_is_key(unique->columns[i]))
            return false;
    return true;
}

/* Rules. */

/* Returns why the table cannot have the constraint, or NULL. */
static const char *validate(const struct model_table *table, const struct model_unique *unique)
{
    bool is_of_partition = true;
    for (size_t i = 0; i < unique->column_count; i++) {
        const struct model_column *column = unique->columns[i];
        if (column->type->kind >= MODEL_TYPE_LIST || column->type->kind == MODEL_TYPE_DURATION)
            return "a collection, tuple, user-defined type, vector or duration; store it as text";
        if (column->kind == MODEL_COLUMN_STATIC)
            return "a static column; keep the value in a table with one row for each partition";
        is_of_partition &= column->kind == MODEL_COLUMN_PARTITION_KEY;
    }

    if (is_of_partition && table->static_count)
        return "only partition key columns of a table with static columns; add another column";
    return table->view || model_table_has_counters(table)
               ? "a counter table or a materialized view; remove the constraint"
               : NULL;
}

int modeli_uniques_check(const struct model_keyspace *keyspace, const struct model_table *table,
                         size_t *count, struct base_err *err)
{
    struct model_unique u;
    struct base_reader in = model_uniques_begin(table);
    for (; model_uniques_next(table, &in, &u); ++*count) {
        /* Without the commit log, a crash could keep a row and lose its claim. */
        const char *problem = keyspace->durable_writes
                                  ? validate(table, &u)
                                  : "a keyspace with durable_writes = false; set it to true";
        if (problem)
            return base_err_set(err, BASE_E_INVALID, "UNIQUE is not supported on %s", problem);
    }

    return base_reader_left(&in)
               ? base_err_set(err, BASE_E_INVALID,
                              "the extension " MODEL_SQL_UNIQUE_KEY
                              " is malformed, or names a column that does not exist")
               : BASE_OK;
}

/* Appends the entry that `unique`, a constraint of `old`, has in the altered `table`. */
static int add_followed(const struct model_table *table, struct model_unique unique,
                        struct base_buf *out, struct base_err *err)
{
    for (size_t i = 0; i < unique.column_count; i++) {
        const struct model_column *column = unique.columns[i];
        if (!(unique.columns[i] = model_table_column_by_id(table, column->id)))
            return base_err_set(err, BASE_E_INVALID,
                                "cannot drop UNIQUE column %.*s; drop its index first, or rebuild "
                                "the table without the constraint",
                                BASE_SLICE_ARG(column->name));
    }

    model_unique_add(out, &unique);
    return BASE_OK;
}

int modeli_uniques_follow(struct base_arena *arena, const struct model_table *old,
                          struct model_table *table, uint64_t epoch, struct base_err *err)
{
    struct model_options *extensions = &table->options.extensions;
    struct base_reader in = model_uniques_begin(table);
    struct model_unique u, known;
    struct base_buf list;
    if (!base_reader_left(&in))
        return BASE_OK;

    base_buf_init_in_arena(&list, arena, SIZE_MAX / 2);
    while (model_uniques_next(old, &in, &u) || model_uniques_next(table, &in, &u)) {
        const enum model_unique_state state = u.state;
        if (model_unique_find(old, u.tag, &known))
            u = known;
        else if (state == MODEL_UNIQUE_ENFORCED)
            return base_err_set(err, BASE_E_INVALID,
                                "a new UNIQUE constraint must be built; use ringlet_alter('CREATE "
                                "UNIQUE INDEX …') in SQL");

        if (state == MODEL_UNIQUE_ENFORCED && u.state != state)
            u.built_epoch = epoch;
        u.state = state;
        BASE_TRY(add_followed(table, u, &list, err));
    }
    base_buf_add(&list, in.next, base_reader_left(&in)); /* for modeli_uniques_check() to refuse */

    struct model_option *items = base_arena_alloc(arena, extensions->count * sizeof *items);
    if (base_buf_end(&list) != BASE_OK || !items)
        return base_err_no_memory(err, "schema");
    for (size_t i = 0; i < extensions->count; i++) {
        items[i] = extensions->items[i];
        if (base_slice_equal(items[i].key, BASE_SLICE_LIT(MODEL_SQL_UNIQUE_KEY)))
            items[i].value = base_buf_view(&list);
    }
    extensions->items = items;
    return BASE_OK;
}

/* Claims tables. */

static struct base_uuid derive_id(struct base_uuid id, uint32_t tag)
{
    uint8_t *last = id.bytes + sizeof id.bytes - sizeof tag;
    base_put_be32(last, base_get_be32(last) ^ tag);
    return id;
}

const struct model_table *model_unique_get_claims(const struct model_schema *schema,
                                                  const struct model_table *table, uint32_t tag)
{
    return model_schema_table_by_id(schema, derive_id(table->id, tag));
}

const struct model_table *modeli_claims_derive(struct base_arena *arena,
                                               const struct model_table *base, uint32_t tag)
{
    static const uint16_t columns_by_id[] = {0, 1};
    struct {
        struct model_table table;
        struct model_column columns[2];
        char name[MODEL_NAME_LEN_MAX + 1];
    } *claims = base_arena_zalloc(arena, sizeof *claims);
    if (!claims)
        return NULL;

    const struct model_type *blob = model_type_scalar(MODEL_TYPE_BLOB);
    claims->columns[0] = (struct model_column){
        .id = 1, .kind = MODEL_COLUMN_PARTITION_KEY, .name = BASE_SLICE_LIT("value"), .type = blob};
    claims->columns[1] = (struct model_column){.id = MODEL_CLAIMANT_COLUMN,
                                               .kind = MODEL_COLUMN_REGULAR,
                                               .name = BASE_SLICE_LIT("claimant"),
                                               .type = blob};
    snprintf(claims->name, sizeof claims->name, "%.*s$unique_%" PRIx32,
             base->name.len > 200 ? 200 : (int)base->name.len, (const char *)base->name.data, tag);

    claims->table = (struct model_table){.id = derive_id(base->id, tag),
                                         .keyspace = base->keyspace,
                                         .name = base_slice_str(claims->name),
                                         .columns = claims->columns,
                                         .column_count = BASE_COUNT(claims->columns),
                                         .partition_key_count = 1,
                                         .next_column_id = MODEL_CLAIMANT_COLUMN + 1,
                                         .next_index_id = 1,
                                         .truncated_us = base->truncated_us,
                                         .truncated_epoch = base->truncated_epoch,
                                         .columns_by_id = columns_by_id,
                                         .keyspace_id = base->keyspace_id};
    model_table_options_default(&claims->table.options);
    claims->table.options.gc_grace_s = base->options.gc_grace_s;
    claims->table.options.transactional = base->options.transactional;
    claims->table.options.allow_auto_snapshot = claims->table.options.incremental_backups = false;
    return &claims->table;
}

size_t model_keyspace_count_stored(const struct model_keyspace *keyspace)
{
    size_t count = keyspace->table_count;
    while (keyspace->tables[count]) /* modeli_schema_build() ends the array with NULL */
        count++;
    return count;
}
