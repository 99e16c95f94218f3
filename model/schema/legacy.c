/* Recognizes legacy and frozen tables (legacy.h). */
#include "model/schema/legacy.h"

#include <stdio.h>

#include "base/hex.h"

#define NAME_OF(table) BASE_SLICE_ARG((table)->keyspace), BASE_SLICE_ARG((table)->name)

/* The numbers that begin a constraint, and the state of one whose first build has not committed. */
enum { STATE = 1, NUMBER_COUNT = 4, STATE_PENDING = 1 };
/* The layout of a mark, after its hexadecimal digits have been decoded. */
enum { EPOCH_AT = 48, MARK_LEN = 56 };

/* Removes the first byte of *text and returns it, or returns 0 at the end. */
static uint8_t take_byte(struct base_slice *text)
{
    if (!text->len)
        return 0;
    text->len--;
    return *text->data++;
}

/* Returns true if `list`, a table's MODEL_SQL_UNIQUE_KEY, has a constraint that took effect. *name
 * is then that of its index, or else of its first column. */
static bool find_unique(struct base_slice list, struct base_slice *name)
{
    while (list.len) {
        uint32_t numbers[NUMBER_COUNT] = {0};
        for (size_t i = 0; i < NUMBER_COUNT; i++)
            for (uint8_t digit; (digit = take_byte(&list)) >= '0';)
                numbers[i] = numbers[i] * 10 + (uint32_t)(digit - '0');

        *name = BASE_SLICE_LIT("");
        for (struct base_slice item; model_sql_take_item(&list, &item);) {
            if (!name->len)
                *name = item;
            if (take_byte(&list) != ' ')
                break;
        }
        if (numbers[STATE] != STATE_PENDING)
            return true;
    }
    return false;
}

/* Decodes the table's mark. Returns false if it has none, or one that was copied from another
 * table. `table` may be NULL. */
static bool get_mark(const struct model_table *table, uint8_t mark[MARK_LEN])
{
    if (!table)
        return false;

    const struct base_slice text =
        model_options_get(&table->options.extensions, MODEL_LEGACY_MARK_KEY);
    return text.len == 2 * MARK_LEN && base_hex_parse(text.data, mark, MARK_LEN) &&
           memcmp(mark, table->id.bytes, sizeof table->id) == 0;
}

bool model_table_is_frozen(const struct model_table *table)
{
    uint8_t mark[MARK_LEN];
    return get_mark(table, mark) && base_get_le64(mark + EPOCH_AT) == INT64_MAX;
}

int model_legacy_check_table(const struct model_table *table, struct base_err *err)
{
    if (!table)
        return BASE_OK;

    char constraint[128] = "a generated column or a general CHECK";
    struct base_slice name;
    if (find_unique(model_options_get(&table->options.extensions, MODEL_SQL_UNIQUE_KEY), &name))
        snprintf(constraint, sizeof constraint, "a UNIQUE constraint (%.*s)", BASE_SLICE_ARG(name));
    else if (!model_sql_has_prefix(model_table_get_sql_definition(table), "/* computed */ "))
        return BASE_OK;

    return base_err_set(err, BASE_E_INVALID,
                        "table %.*s.%.*s is read-only, because a partitioned table can no longer "
                        "have %s; " MODEL_LEGACY_REMEDY,
                        NAME_OF(table), constraint);
}

int model_legacy_refuse_write(const struct model_table *table, struct base_err *err)
{
    BASE_TRY(model_legacy_check_table(table, err));
    return base_err_set(err, BASE_E_INVALID,
                        "table %.*s.%.*s is read-only, because its conversion was "
                        "interrupted; " MODEL_LEGACY_REMEDY,
                        NAME_OF(table));
}
