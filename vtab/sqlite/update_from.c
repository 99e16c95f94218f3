/* Row images and key sets for UPDATE ... FROM (update_from.h). A row image records the values that
 * a scan returned for one row, and a key set the rows that a statement has updated. Both compare
 * 128-bit digests, so their size does not depend on the size of the values. */
#include "vtab/sqlite/update_from.h"

#include "model/type/type.h"

/* Hashes the data and replaces the digest's first byte with `tag` + 1. That byte is never zero,
 * which distinguishes a digest from an empty entry or slot. */
static void make_digest(uint8_t tag, const void *data, size_t len, uint8_t out[BASE_DIGEST_LEN])
{
    base_digest(data, len, out);
    out[0] = (uint8_t)(tag + 1);
}

void vtabi_image_put_entry(const struct model_sql_value *value,
                           uint8_t entry[VTABI_IMAGE_ENTRY_LEN])
{
    /* The subtype of JSON does not survive SQLite's temporary table. */
    const enum model_sql_kind kind = value->kind == MODEL_SQL_JSON ? MODEL_SQL_TEXT : value->kind;
    struct base_slice bytes = BASE_SLICE_LIT("");
    if (kind == MODEL_SQL_INTEGER)
        bytes = base_slice(&value->integer, sizeof value->integer);
    else if (kind == MODEL_SQL_REAL)
        bytes = base_slice(&value->real, sizeof value->real);
    else if (kind != MODEL_SQL_NULL)
        bytes = value->bytes;
    make_digest((uint8_t)kind, bytes.data, bytes.len, entry);
}

bool vtabi_image_matches(struct base_slice image, int column, const struct model_sql_value *value)
{
    uint8_t entry[VTABI_IMAGE_ENTRY_LEN];
    const size_t at = (size_t)column * sizeof entry;
    if (image.len < at + sizeof entry)
        return false;
    vtabi_image_put_entry(value, entry);
    return memcmp(image.data + at, entry, sizeof entry) == 0;
}

/* Returns the slot that holds the digest, or the free slot where it belongs. */
static struct vtabi_key_slot *find_slot(const struct vtabi_key_set *set, const uint8_t *digest)
{
    size_t i = (size_t)base_get_le64(digest + 8) % set->cap;
    while (set->slots[i].digest[0] && memcmp(set->slots[i].digest, digest, BASE_DIGEST_LEN) != 0)
        i = (i + 1) % set->cap;
    return &set->slots[i];
}

static int grow_set(struct vtabi_key_set *set)
{
    struct vtabi_key_set grown = {.count = set->count, .cap = set->cap ? 2 * set->cap : 16};
    grown.slots = calloc(grown.cap, sizeof *grown.slots);
    if (!grown.slots)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < set->cap; i++)
        if (set->slots[i].digest[0])
            *find_slot(&grown, set->slots[i].digest) = set->slots[i];
    free(set->slots);
    *set = grown;
    return BASE_OK;
}

/* Returns the slot of a key and column, which is added if necessary. Returns NULL if memory is
 * exhausted. */
static struct vtabi_key_slot *find_or_add_slot(struct vtabi_key_set *set, struct base_slice key,
                                               int column)
{
    uint8_t digest[BASE_DIGEST_LEN];
    if (2 * set->count >= set->cap && grow_set(set) != BASE_OK)
        return NULL;
    make_digest(0, key.data, key.len, digest);
    digest[1] ^= (uint8_t)column; /* SQLite allows at most 32,767 columns */
    digest[2] ^= (uint8_t)(column >> 8);
    struct vtabi_key_slot *slot = find_slot(set, digest);
    set->count += slot->digest[0] == 0;
    memcpy(slot->digest, digest, sizeof digest);
    return slot;
}

int vtabi_key_set_add(struct vtabi_key_set *set, struct base_slice key, bool *is_new)
{
    const size_t count = set->count;
    const struct vtabi_key_slot *slot = find_or_add_slot(set, key, 0);
    *is_new = set->count > count;
    return slot ? BASE_OK : BASE_E_NOMEM;
}

uint64_t *vtabi_key_set_get_value(struct vtabi_key_set *set, struct base_slice key, int column)
{
    struct vtabi_key_slot *slot = find_or_add_slot(set, key, column);
    return slot ? &slot->value : NULL;
}

void vtabi_key_set_clear(struct vtabi_key_set *set)
{
    free(set->slots);
    *set = (struct vtabi_key_set){0};
}
