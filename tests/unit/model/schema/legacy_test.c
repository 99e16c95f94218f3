/* Tests the marks that earlier releases leave on a table (docs/formats/catalog.md). Without these
 * tests, a write could be lost behind a conversion, or an old mark could block a
 * table permanently. tests/proc/upgrade_test has the cases for legacy tables. */
#include "model/schema/legacy.h"

#include <stdio.h>

#include "base/hex.h"
#include "model/schema/table_changes.h"
#include "tests/lib/ck.h"
#include "tests/lib/make_table.h"

#define ZERO "0000000000000000"
#define ONE "0100000000000000"
#define LAST "ffffffffffffff7f"
#define FROZEN ZERO ZERO ZERO LAST LAST

static struct base_arena arena;
static struct base_err err;

/* Gives the table a mark, which consists of its ID and `numbers`. */
static void set_mark(struct model_table *table, const char *numbers)
{
    char text[113];
    base_hex_print(base_slice(table->id.bytes, sizeof table->id), text);
    snprintf(text + 32, sizeof text - 32, "%s", numbers);
    ck_assert_int_eq(
        model_options_set(&arena, &table->options.extensions, BASE_SLICE_LIT(MODEL_LEGACY_MARK_KEY),
                          base_slice_str(base_arena_strdup(&arena, base_slice_str(text)))),
        BASE_OK);
}

TEST(only_a_frozen_table_needs_the_upgrade)
{
    base_arena_init(&arena);
    struct model_table *table = make_table(&arena, "lab", "t", "p k int");
    set_mark(table, ONE ZERO ONE ONE ZERO);
    ck_assert(!model_table_is_frozen(table));

    set_mark(table, FROZEN);
    struct model_schema *schema = make_schema_of(&arena, table);
    const struct model_table *stored = model_schema_table_by_id(schema, table->id);
    ck_assert(stored->needs_upgrade);
    ck_fails(model_legacy_refuse_write(stored, &err), BASE_E_INVALID, err);
    ck_assert_ptr_nonnull(strstr(err.text, "copy its rows to an ordinary table"));

    table->id.bytes[0] ^= 1; /* a copy */
    ck_assert(!model_table_is_frozen(table));
    model_schema_release(schema);
    base_arena_fini(&arena);
}
