/* Coexistence with the migrations of release 0.5.0 (old_migration.h). */
#include "model/row/old_migration.h"

#include "base/hex.h"
#include "model/row/mutation.h"
#include "model/schema/change.h"
#include "model/schema/table_changes.h"

enum { HOLDER_AT = 16, LEASE_END_AT = 32, MARK_LEN = 56 };
#define LEASE_MAX_US 30000000 /* a lease that seems longer is due to a step of the clock */

/* Returns the end of the lease, or 0 if the table is not marked. A mark begins with the ID of its
 * table, so it does not apply to a copy. */
static int64_t get_lease_end_us(const struct model_table *table)
{
    if (!table)
        return 0;

    const struct base_slice text =
        model_options_get(&table->options.extensions, MODEL_OLD_MIGRATION_KEY);
    uint8_t mark[MARK_LEN];
    if (text.len != 2 * MARK_LEN || !base_hex_parse(text.data, mark, MARK_LEN) ||
        memcmp(mark, table->id.bytes, sizeof table->id) != 0 || !base_get_le64(mark + HOLDER_AT))
        return 0;
    return (int64_t)(base_get_le64(mark + LEASE_END_AT) & INT64_MAX);
}

/* Returns `refusal` if the table's lease is running. */
static int check_lease(const struct model_table *table, int64_t now_us, int refusal,
                       struct base_err *err)
{
    const int64_t end_us = get_lease_end_us(table);
    if (end_us <= now_us || end_us > now_us + LEASE_MAX_US)
        return BASE_OK;
    return base_err_set(err, refusal,
                        "a client of release 0.5.0 is migrating table %.*s.%.*s; retry later",
                        BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
}

bool model_has_old_migration(const struct model_table *table)
{
    return get_lease_end_us(table) != 0;
}

int model_refuse_old_migration(const struct model_change *change, struct base_err *err)
{
    for (size_t i = 0; i < change->part_count; i++)
        BASE_TRY(model_refuse_old_migration(&change->parts[i], err));

    if (model_has_old_migration(change->table_new))
        return base_err_set(err, BASE_E_INVALID, MODEL_OLD_MIGRATION_REFUSAL);
    return BASE_OK;
}

int model_yield_to_old_migration(const struct model_schema *schema, struct base_slice mutations,
                                 int64_t now_us, struct base_err *err)
{
    struct base_reader in = base_reader(mutations);
    for (struct model_mutation m; base_reader_left(&in) && model_mutation_decode(&in, &m);)
        BASE_TRY(check_lease(model_schema_table_by_id(schema, m.table_id), now_us,
                             BASE_E_OVERLOADED, err));
    return BASE_OK;
}

int model_end_old_migration(struct base_arena *arena, struct model_change *change, int64_t now_us,
                            struct base_err *err)
{
    if (!model_has_old_migration(change->table_new))
        return BASE_OK;
    BASE_TRY(check_lease(change->table_new, now_us, BASE_E_BUSY, err));

    struct model_table *copy = base_arena_alloc(arena, sizeof *copy);
    if (!copy)
        return base_err_no_memory(err, NULL);
    *copy = *change->table_new;
    change->table_new = copy;
    return model_options_set(arena, &copy->options.extensions,
                             BASE_SLICE_LIT(MODEL_OLD_MIGRATION_KEY), BASE_SLICE_LIT(""));
}
