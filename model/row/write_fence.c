/* Write fences (write_fence.h). */
#include "model/row/write_fence.h"

#include <stdio.h>

#include "base/hex.h"
#include "model/row/mutation.h"
#include "model/schema/change.h"
#include "model/schema/table_changes.h"

/* The entry is in hexadecimal, because DESCRIBE prints it as text. */
enum { FIELD_COUNT = 5, ID_LEN = sizeof(struct base_uuid), RAW_LEN = ID_LEN + 8 * FIELD_COUNT };

struct model_write_fence model_table_get_fence(const struct model_table *table)
{
    const struct base_slice text =
        table ? model_options_get(&table->options.extensions, MODEL_WRITE_FENCE_KEY)
              : (struct base_slice){0};
    uint8_t raw[RAW_LEN];
    if (text.len != 2 * RAW_LEN || !base_hex_parse(text.data, raw, RAW_LEN) ||
        memcmp(raw, table->id.bytes, ID_LEN) != 0)
        return (struct model_write_fence){0};

    const uint8_t *p = raw + ID_LEN;
    return (struct model_write_fence){base_get_le64(p), (enum model_fence_kind)p[8],
                                      (int64_t)(base_get_le64(p + 16) & INT64_MAX),
                                      base_get_le64(p + 24), base_get_le64(p + 32)};
}

int model_table_set_fence(struct base_arena *arena, struct model_table *table,
                          struct model_write_fence fence)
{
    const uint64_t fields[FIELD_COUNT] = {fence.holder, fence.kind, (uint64_t)fence.expires_us,
                                          fence.raised_epoch, fence.sealed_epoch};
    uint8_t raw[RAW_LEN];
    char *text = base_arena_alloc(arena, 2 * RAW_LEN + 1);
    if (!text)
        return BASE_E_NOMEM;

    memcpy(raw, table->id.bytes, ID_LEN);
    for (size_t i = 0; i < FIELD_COUNT; i++)
        base_put_le64(raw + ID_LEN + 8 * i, fields[i]);
    base_hex_print(base_slice(raw, RAW_LEN), text);
    return model_options_set(
        arena, &table->options.extensions, BASE_SLICE_LIT(MODEL_WRITE_FENCE_KEY),
        base_slice(text, fence.holder || fence.raised_epoch ? 2 * RAW_LEN : 0));
}

int64_t model_fence_get_remaining_us(struct model_write_fence fence, int64_t now_us)
{
    const int64_t remaining_us = fence.expires_us > now_us ? fence.expires_us - now_us : 0;
    return remaining_us > 3 * MODEL_WRITE_FENCE_LEASE_US ? 0 : remaining_us;
}

uint64_t model_schema_get_fence_bound(const struct model_schema *schema)
{
    uint64_t bound = 0;
    for (size_t i = 0; i < schema->table_count; i++) {
        const struct model_write_fence fence = model_table_get_fence(schema->tables_by_id[i]);
        if (fence.holder)
            return UINT64_MAX;
        bound = fence.raised_epoch > bound ? fence.raised_epoch : bound;
        bound = fence.sealed_epoch > bound ? fence.sealed_epoch : bound;
    }
    return bound;
}

bool model_schema_sealed_since(const struct model_schema *schema, uint64_t epoch)
{
    for (size_t i = 0; epoch < schema->epoch && i < schema->table_count; i++)
        if (model_table_get_fence(schema->tables_by_id[i]).sealed_epoch > epoch)
            return true;
    return false;
}

bool model_change_seals_fence(const struct model_change *change)
{
    const struct model_write_fence fence = model_table_get_fence(change->table_new);
    return fence.holder && fence.sealed_epoch == change->expected_epoch + 1;
}

int model_check_fence(const struct model_table *table, enum model_write_stage stage, uint64_t epoch,
                      struct base_err *err)
{
    const struct model_write_fence fence = model_table_get_fence(table);
    if (stage == MODEL_WRITE_ARRIVING && fence.holder)
        return base_err_set(err, BASE_E_OVERLOADED,
                            "another client is migrating table %.*s.%.*s; retry later",
                            BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));

    if (stage == MODEL_WRITE_ARRIVING ||
        (epoch >= fence.sealed_epoch &&
         (stage == MODEL_WRITE_IN_FLIGHT || epoch >= fence.raised_epoch)))
        return BASE_OK;
    if (epoch == MODEL_UNADMITTED_EPOCH)
        return base_err_set(err, BASE_E_CONFIG,
                            "a later release has migrated table %.*s.%.*s; restart this process "
                            "with that release",
                            BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
    return base_err_set(err, BASE_E_CONFLICT,
                        "a migration of table %.*s.%.*s has overtaken the write; run the statement "
                        "or the transaction again",
                        BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
}

int model_check_fences(const struct model_schema *schema, struct base_slice mutations,
                       enum model_write_stage stage, uint64_t epoch, struct base_err *err)
{
    struct base_reader in = base_reader(mutations);
    for (struct model_mutation m; base_reader_left(&in) && model_mutation_decode(&in, &m);)
        BASE_TRY(
            model_check_fence(model_schema_table_by_id(schema, m.table_id), stage, epoch, err));
    return BASE_OK;
}

int model_check_truncate_fence(const struct model_schema *schema, const struct model_change *change,
                               struct base_err *err)
{
    return change->kind == MODEL_CHANGE_TABLE_TRUNCATE
               ? model_check_fence(model_schema_table_by_id(schema, change->table_id),
                                   MODEL_WRITE_ARRIVING, 0, err)
               : BASE_OK;
}

int model_lift_fence(struct base_arena *arena, const struct model_schema *schema,
                     const struct model_table *table, bool may_drop, struct model_change *out)
{
    const enum model_fence_kind kind = model_table_get_fence(table).kind;
    struct model_table_changes changes;
    model_table_changes_init(&changes, arena, schema);
    if (kind == MODEL_FENCE_PRIVATE && may_drop) {
        BASE_TRY(model_table_changes_drop(&changes, table));
        return model_table_changes_end(&changes, out);
    }

    char orphan[MODEL_SHORT_NAME_LEN_MAX + 1];
    struct base_slice name = table->name;
    snprintf(orphan, sizeof orphan, "orphan_%.*s_%012llx", name.len < 28 ? (int)name.len : 28,
             (const char *)name.data, (unsigned long long)(base_get_be64(table->id.bytes) >> 16));
    if (kind != MODEL_FENCE_SHARED)
        BASE_TRY(base_arena_copy(arena, base_slice_str(orphan), &name));

    /* The new epochs stop the writes that the holder has already had admitted. */
    const struct model_write_fence lifted = {.raised_epoch = schema->epoch + 1,
                                             .sealed_epoch = schema->epoch + 1};
    struct model_table *draft = model_table_changes_alter(&changes, table, name);
    BASE_TRY(draft ? model_table_set_fence(arena, draft, lifted) : BASE_E_NOMEM);
    return model_table_changes_end(&changes, out);
}
