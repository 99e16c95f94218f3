/* Recognizes legacy and frozen tables (legacy.h). */
#include "model/schema/legacy.h"

#include <stdio.h>

#include "base/hex.h"

#define NAME_OF(table) BASE_SLICE_ARG((table)->keyspace), BASE_SLICE_ARG((table)->name)

/* The numbers that begin a constraint, and the state of one whose first build has not committed. */
enum { TAG, STATE, NUMBER_COUNT = 4, STATE_PENDING = 1 };

/* Removes the first byte of *text and returns it, or returns 0 at the end. */
static uint8_t take_byte(struct base_slice *text)
{
    if (!text->len)
        return 0;
    text->len--;
    return *text->data++;
}

bool model_legacy_take_unique(const struct model_table *table, struct base_slice *list,
                              struct model_legacy_unique *out)
{
    while (list->len) {
        uint32_t numbers[NUMBER_COUNT] = {0};
        for (size_t i = 0; i < NUMBER_COUNT; i++)
            for (uint8_t digit; (digit = take_byte(list)) >= '0';)
                numbers[i] = numbers[i] * 10 + (uint32_t)(digit - '0');

        *out = (struct model_legacy_unique){table->id, BASE_SLICE_LIT("")};
        uint8_t *id_end = out->values_id.bytes + sizeof table->id - sizeof(uint32_t);
        base_put_be32(id_end, base_get_be32(id_end) ^ numbers[TAG]);

        for (struct base_slice name; model_sql_take_item(list, &name);) {
            if (!out->name.len)
                out->name = name;
            if (take_byte(list) != ' ')
                break;
        }
        if (numbers[STATE] != STATE_PENDING)
            return true;
    }
    return false;
}

int model_legacy_check_table(const struct model_table *table, struct base_err *err)
{
    if (!table)
        return BASE_OK;

    char constraint[128] = "a generated column or a general CHECK";
    struct base_slice list = model_options_get(&table->options.extensions, MODEL_SQL_UNIQUE_KEY);
    struct model_legacy_unique unique;
    if (model_legacy_take_unique(table, &list, &unique))
        snprintf(constraint, sizeof constraint, "a UNIQUE constraint (%.*s)",
                 BASE_SLICE_ARG(unique.name));
    else if (!model_sql_has_prefix(model_table_get_sql_definition(table), "/* computed */ "))
        return BASE_OK;

    return base_err_set(err, BASE_E_CONFIG,
                        "table %.*s.%.*s has %s, which only release 0.5.0 enforces; convert it "
                        "with `ringlet upgrade`",
                        NAME_OF(table), constraint);
}

int model_legacy_check_schema(const struct model_schema *schema, struct base_err *err)
{
    for (size_t i = 0; i < schema->table_count; i++)
        BASE_TRY(model_legacy_check_table(schema->tables_by_id[i], err));
    return BASE_OK;
}

/* A constraint that names a dropped or renamed column would stop holding for release 0.5.0. */
static int check_columns_kept(const struct model_table *old, const struct model_table *table,
                              struct base_err *err)
{
    size_t kept = 0;
    for (size_t i = 0; i < table->column_count; i++)
        kept += model_table_column(old, table->columns[i].name) != NULL;
    if (kept < old->column_count)
        return model_legacy_refuse_write(old, err);
    return BASE_OK;
}

int model_legacy_check_change(const struct model_schema *schema, const struct model_change *change,
                              struct base_err *err)
{
    for (size_t i = 0; i < change->part_count; i++)
        BASE_TRY(model_legacy_check_change(schema, &change->parts[i], err));

    const struct model_table *table = change->table_new;
    if (model_legacy_check_table(table, NULL) == BASE_OK)
        return BASE_OK;

    const struct model_table *old = model_schema_table_by_id(schema, table->id);
    if (model_legacy_check_table(old, NULL) != BASE_OK)
        return check_columns_kept(old, table, err);
    return base_err_set(err, BASE_E_INVALID,
                        "partitioned table %.*s.%.*s cannot have UNIQUE, a generated column or a "
                        "general CHECK after release 0.5.0; use an ordinary table",
                        NAME_OF(table));
}

int model_legacy_refuse_write(const struct model_table *table, struct base_err *err)
{
    if (model_legacy_check_table(table, err) != BASE_OK)
        return base_err_wrap(err, BASE_E_INVALID, "cannot write");
    return base_err_set(err, BASE_E_INVALID,
                        "table %.*s.%.*s is becoming an ordinary table; if `ringlet upgrade` was "
                        "interrupted, run it again",
                        NAME_OF(table));
}

/* Release 0.5.0 reads the mark as the trace of a migration at the last epoch that there can be. Its
 * coordinators, replicas and owners refuse every write that began before that epoch. */
struct model_frozen_mark model_make_frozen_mark(const struct model_table *table)
{
    struct model_frozen_mark mark;
    base_hex_print(base_slice(table->id.bytes, sizeof table->id), mark.text);
    sprintf(mark.text + 2 * sizeof table->id, "%048dffffffffffffff7fffffffffffffff7f", 0);
    return mark;
}

bool model_table_is_frozen(const struct model_table *table)
{
    const struct base_slice found =
        model_options_get(&table->options.extensions, MODEL_LEGACY_FROZEN_KEY);
    return found.len && base_slice_equal(found, base_slice_str(model_make_frozen_mark(table).text));
}
