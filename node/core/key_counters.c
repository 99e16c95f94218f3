/* The counters for generated keys (key_counters.h), in a hash table with linear probing. A slot is
 * never emptied, but that of a dropped table is used again. */
#include "node/core/key_counters.h"

#include <fcntl.h>
#include <sys/mman.h>

#include "base/checksum.h"
#include "model/schema/sql_definition.h"
#include "model/schema/unique.h"
#include "model/type/type.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/os/os.h"

#define FILE_NAME "catalog/key_counters"
#define SLOT_COUNT 4096
#define ARRAY_SIZE (SLOT_COUNT * sizeof(struct nodei_key_counter))

int64_t nodei_decode_key(struct base_slice pkey)
{
    /* After the token, zeros are escaped, and two bytes end the key (docs/formats/keys.md). */
    uint64_t key = 0;
    size_t at = sizeof(int64_t);
    for (size_t i = 0; i < sizeof key && at < pkey.len; i++) {
        key = key << 8 | pkey.data[at];
        at += pkey.data[at] ? 1 : 2;
    }
    return at + 2 == pkey.len && key <= NODEI_KEY_MAX ? (int64_t)key : 0;
}

/* The hash table. */

/* Sets *out to the counters of the store if `is_shared` is set, and otherwise to those of this
 * process. `flags` is O_CREAT or 0. */
static int map_counters(struct node *node, bool is_shared, int flags,
                        struct nodei_key_counter **out, struct base_err *err)
{
    if (BASE_LIKELY((*out = atomic_load(&node->key_counters[is_shared])) != NULL))
        return BASE_OK;

    void *at = NULL;
    if (is_shared)
        BASE_TRY(nodei_map_file(node->dir, FILE_NAME, flags, ARRAY_SIZE, &at, err));
    else if ((at = mmap(NULL, ARRAY_SIZE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1,
                        0)) == MAP_FAILED)
        return base_err_no_memory(err, NULL);

    if (atomic_compare_exchange_strong(&node->key_counters[is_shared], out, at))
        *out = at;
    else
        munmap(at, ARRAY_SIZE);
    return BASE_OK;
}

static uint64_t hash_id(struct base_uuid id)
{
    return base_checksum(id.bytes, sizeof id.bytes) | UINT64_C(1) << 63;
}

static bool is_dropped(struct node *node, uint64_t hash)
{
    struct model_schema *schema = node_schema(node);
    bool is_found = false;
    for (size_t i = 0; !is_found && i < schema->table_count; i++)
        is_found = hash_id(schema->tables_by_id[i]->id) == hash;

    model_schema_release(schema);
    return !is_found;
}

/* Gives the slot to the table `hash`, unless another table has it. Returns true on success, also if
 * another process has done the same. */
static bool claim_slot(struct node *node, struct nodei_key_counter *slot, uint64_t hash)
{
    uint64_t old = atomic_load(&slot->table);
    if (old && old != hash) {
        if (!is_dropped(node, old))
            return false;
        if (atomic_load(&slot->table) == old)
            slot->end = slot->last = slot->block_size = 0;
    }
    return atomic_compare_exchange_strong(&slot->table, &old, hash) || old == hash;
}

int nodei_key_counter_find(struct node *node, struct base_uuid table_id,
                           struct nodei_key_counter **out, struct base_err *err)
{
    struct nodei_key_counter *slots;
    const uint64_t hash = hash_id(table_id);
    BASE_TRY(map_counters(node, node_is_standalone(node), O_CREAT, &slots, err));

    uint64_t found = hash;
    for (size_t i = 0; found && i < SLOT_COUNT; i++) {
        *out = &slots[(hash + i) % SLOT_COUNT];
        if ((found = atomic_load(&(*out)->table)) == hash)
            return BASE_OK;
    }

    for (size_t i = 0; i < SLOT_COUNT; i++)
        if (claim_slot(node, *out = &slots[(hash + i) % SLOT_COUNT], hash))
            return BASE_OK;
    return base_err_set(
        err, BASE_E_LIMIT,
        "at most %d tables can have generated keys; supply the key, or drop a table", SLOT_COUNT);
}

/* Following the writes. */

static bool may_generate_keys(const struct model_table *table)
{
    return table && table->partition_key_count + table->clustering_count == 1 &&
           table->columns[0].type->kind == MODEL_TYPE_BIGINT &&
           model_table_get_sql_definition(table).len;
}

void nodei_key_counters_note(struct node *node, const struct model_table *table,
                             struct base_slice mutations)
{
    struct model_schema *schema = NULL;
    struct base_reader in = base_reader(mutations);

    for (struct model_mutation m; base_reader_left(&in) && model_mutation_decode(&in, &m);) {
        if (!table || !base_uuid_equal(m.table_id, table->id)) {
            if (table && !model_table_is_claims(table) &&
                model_are_tables_related(m.table_id, table->id))
                continue;
            schema = schema ? schema : node_schema(node);
            table = model_schema_table_by_id(schema, m.table_id);
        }

        struct nodei_key_counter *counter;
        if (m.row_count && may_generate_keys(table) &&
            nodei_key_counter_find(node, m.table_id, &counter, NULL) == BASE_OK)
            nodei_raise(&counter->last, nodei_decode_key(m.pkey));
    }
    model_schema_release(schema);
}

/* Validity. The stamp of a counter identifies the boot in which it is in use, or is the generation
 * of the owner that has closed it. */

/* Returns the stamp of this boot, or 0 if that is unknown. */
static uint64_t get_boot_stamp(void)
{
    char id[NODE_BOOT_ID_SIZE];
    return node_read_boot_id(id) ? base_checksum(id, strlen(id)) : 0;
}

void nodei_key_counter_complete(struct nodei_key_counter *counter, int64_t end)
{
    counter->stamp = get_boot_stamp();
    nodei_raise(&counter->end, end);
}

void nodei_key_counters_open(struct node *node)
{
    struct nodei_key_counter *slots;
    if (map_counters(node, true, 0, &slots, NULL) != BASE_OK)
        return;

    const uint64_t boot = get_boot_stamp();
    for (struct nodei_key_counter *slot = slots; slot < slots + SLOT_COUNT; slot++) {
        if (!slot->table)
            continue;
        if ((uint64_t)slot->last > NODEI_KEY_MAX) /* the file is corrupt */
            slot->end = slot->last = 0;

        /* Stamping a counter that was never completed would only dirty its page. */
        if (!slot->end)
            continue;

        /* A member does not maintain the file. */
        if (node->settings.is_cluster_member || !slot->stamp ||
            (slot->stamp != boot && slot->stamp != node->identity.generation))
            slot->end = 0;
        slot->stamp = boot;
    }
}

void nodei_key_counters_close(struct node *node)
{
    struct nodei_key_counter *slots;
    if (map_counters(node, true, 0, &slots, NULL) != BASE_OK)
        return;

    for (struct nodei_key_counter *slot = slots; slot < slots + SLOT_COUNT; slot++)
        if (slot->end)
            slot->stamp = node->identity.generation;
}

void nodei_key_counters_free(struct node *node)
{
    for (size_t i = 0; i < BASE_COUNT(node->key_counters); i++)
        if (node->key_counters[i])
            munmap(node->key_counters[i], ARRAY_SIZE);
}
