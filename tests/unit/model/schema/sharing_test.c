/* Tests that a snapshot shares what a change has left alone. Without these tests, N changes could
 * cost N times the whole schema, or a shared table could be outdated or point to freed memory. */
#include <stdio.h>

#include "model/schema/change.h"
#include "tests/lib/ck.h"
#include "tests/lib/make_table.h"

static size_t count_unshared(const struct model_schema *schema, const struct model_schema *other)
{
    struct model_schema_position at = {0};
    size_t count = 0;
    while (model_schema_next_unshared(schema, other, &at))
        count++;
    return count;
}

static struct model_table *make_numbered(struct base_arena *arena, unsigned number)
{
    char name[16];
    snprintf(name, sizeof name, "t%u", number);
    return make_table(arena, "lab", name, "p k int; r v text");
}

/* Checks that both orders of the tables are complete and searchable. */
static void check_lookups(const struct model_schema *schema, size_t count)
{
    ck_assert_uint_eq(schema->table_count, count);
    ck_assert_uint_eq(schema->keyspaces[0].table_count, count);
    for (size_t i = 0; i < count; i++) {
        const struct model_table *table = schema->keyspaces[0].tables[i];
        if (model_schema_table_by_id(schema, table->id) != table ||
            model_schema_table(schema, table->keyspace, table->name) != table)
            ck_abort_msg("table %zu of %zu is not found", i, count);
    }
}

TEST(a_change_builds_a_constant_number_of_tables_on_average)
{
    enum { COUNT = 500 };
    BASE_AUTO_ARENA(arena);
    struct model_schema *schema = make_schema_of(&arena, make_numbered(&arena, 0));
    size_t built = 0;

    /* The tables are created, then truncated, and then dropped. */
    for (unsigned i = 1; i < 3 * COUNT; i++) {
        const struct model_table *table = make_numbered(&arena, i % COUNT);
        struct model_change change = make_create_table(schema, table);
        if (i >= COUNT)
            change.kind = i < 2 * COUNT ? MODEL_CHANGE_TABLE_TRUNCATE : MODEL_CHANGE_TABLE_DROP;
        change.table_id = table->id;
        change.time_us = i;

        struct model_schema *after = make_applied(model_schema_acquire(schema), &change);
        built += count_unshared(after, schema);
        model_schema_release(schema);
        schema = after;

        check_lookups(schema, i < COUNT ? i + 1 : i < 2 * COUNT ? COUNT : 3 * COUNT - 1 - i);
        if (change.kind == MODEL_CHANGE_TABLE_TRUNCATE)
            ck_assert_int_eq(model_schema_table_by_id(schema, table->id)->truncated_us, i);
    }

    ck_assert_uint_lt(built, (size_t)20 * COUNT);
    model_schema_release(schema);
}

TEST(an_extract_keeps_its_table_but_lists_no_other)
{
    BASE_AUTO_ARENA(arena);
    struct model_schema *schema = make_schema_of(&arena, make_numbered(&arena, 0));
    for (unsigned i = 1; i < 20; i++) {
        const struct model_change change = make_create_table(schema, make_numbered(&arena, i));
        schema = make_applied(schema, &change);
    }

    const struct model_table *table = schema->tables_by_id[7];
    struct model_schema *extract = model_schema_extract(schema, table);
    ck_assert_uint_eq(extract->epoch, schema->epoch);
    model_schema_release(schema);

    check_lookups(extract, 1);
    ck_assert_ptr_eq(extract->tables_by_id[0], table);
    model_schema_release(extract);
}
