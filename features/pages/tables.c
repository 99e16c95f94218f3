/* The definitions of a replicated database's tables (tables.h). */
#include "features/pages/tables.h"

#include <stdio.h>

#include "base/checksum.h"
#include "features/admin/admin.h"
#include "model/schema/database.h"
#include "model/schema/schema.h"
#include "model/type/type.h"
#include "node/client.h"

/* Tombstones are much smaller than the
 * objects that they delete, so only the timed flush and the tombstone options make the two meet in
 * an idle table. A deleted object that reappears is only garbage, so tombstones need not outlast
 * hints. The upper limit on speculation keeps a silent replica from delaying a read. */
static const char options[] =
    "speculative_retry = 'MIN(99p,50ms)' AND bloom_filter_fp_chance = 0.01 AND "
    "gc_grace_seconds = 10800 AND memtable_flush_period_in_ms = 3600000 AND "
    "compression = {'class': 'LZ4Compressor', 'chunk_length_in_kb': 4} AND "
    "compaction = {'class': 'SizeTieredCompactionStrategy', 'provide_overlapping_tombstones': "
    "'ROW', "
    "'unchecked_tombstone_compaction': 'true'}";

/* The head is created last, so a database that has a head has both tables. */
enum { OBJECTS, HEAD, TABLE_COUNT };

static const struct definition {
    const char *name, *columns;
    enum model_type_kind key_kind;
} definitions[TABLE_COUNT] = {
    [OBJECTS] = {MODEL_DATABASE_OBJECTS,
                 "chunk bigint, checksum bigint, data blob, PRIMARY KEY (chunk, checksum)",
                 MODEL_TYPE_BIGINT},
    [HEAD] = {MODEL_DATABASE_HEAD, "id int, slot int, data blob, PRIMARY KEY (id, slot)",
              MODEL_TYPE_INT},
};

/* Returns CONFIG, with a message that does not name the table, if the table is unusable. */
static int check_table(const struct model_table *table, const struct definition *definition,
                       struct base_err *err)
{
    if (!model_db_has_shape(table, definition->key_kind))
        return base_err_set(err, BASE_E_CONFIG,
                            "the replicated database needs a plain table (%s) of this name; undo "
                            "the changes to the table, or use another keyspace",
                            definition->columns);

    if (table->options.default_time_to_live_s)
        return base_err_set(err, BASE_E_CONFIG,
                            "the database's pages would expire; ALTER the table WITH "
                            "default_time_to_live = 0");

    /* Without read repair, a read of a quorum could miss a commit that an earlier one has seen. */
    if (definition == &definitions[HEAD] &&
        base_slice_equal_nocase(table->options.read_repair, BASE_SLICE_LIT("NONE")))
        return base_err_set(err, BASE_E_CONFIG,
                            "readers could miss commits; ALTER the table WITH read_repair = "
                            "'BLOCKING'");

    if (backup_get_mark(table).len)
        return base_err_set(err, BASE_E_CONFIG,
                            "a restore or copy has not finished; wait for it, or run it again");
    return BASE_OK;
}

int pages_tables_look_up(const struct model_schema *schema, struct base_slice keyspace,
                         struct pages_tables *out, struct base_err *err)
{
    const struct model_table *found[TABLE_COUNT] = {0};
    for (size_t i = 0; i < TABLE_COUNT; i++) {
        const char *name = definitions[i].name;
        found[i] = model_schema_table(schema, keyspace, base_slice_str(name));
        if (found[i] && check_table(found[i], &definitions[i], err) != BASE_OK)
            return base_err_wrap(err, BASE_E_CONFIG, "%.*s.%s", BASE_SLICE_ARG(keyspace), name);
    }

    if (found[HEAD] && !found[OBJECTS])
        return base_err_set(err, BASE_E_CONFIG,
                            "%.*s." MODEL_DATABASE_OBJECTS
                            " is missing; restore the keyspace, or drop "
                            "%.*s." MODEL_DATABASE_HEAD " to begin an empty database",
                            BASE_SLICE_ARG(keyspace), BASE_SLICE_ARG(keyspace));

    out->head = found[HEAD];
    out->objects = found[HEAD] ? found[OBJECTS] : NULL;
    return BASE_OK;
}

int pages_tables_find(struct node_session *session, const char *keyspace,
                      struct pages_tables *tables, struct base_err *err)
{
    struct node *node = node_session_node(session);
    if (tables->schema && tables->schema->epoch == node_schema_epoch(node))
        return BASE_OK;

    struct model_schema *schema = node_schema(node);
    const int rc = pages_tables_look_up(schema, base_slice_str(keyspace), tables, err);
    model_schema_release(rc == BASE_OK ? tables->schema : schema);
    if (rc == BASE_OK)
        tables->schema = schema;
    return rc;
}

/* Over cassandra://, an ID is derived from the name, and `truncated_us` covers the server's ID. */
static uint64_t identify(const struct model_table *table)
{
    return base_checksum(&table->id, sizeof table->id) ^ (uint64_t)table->truncated_us;
}

uint64_t pages_tables_get_restore_time(const struct pages_tables *tables)
{
    const struct base_slice digits =
        model_options_get(&tables->objects->options.extensions, MODEL_DATABASE_RESTORED_KEY);
    uint64_t time_us = 0;
    for (size_t i = 0; i < digits.len; i++)
        time_us = 10 * time_us + (uint8_t)(digits.data[i] - '0');
    return time_us;
}

uint64_t pages_tables_identify(const struct pages_tables *tables)
{
    return tables->head ? identify(tables->head) + 3 * identify(tables->objects) : 0;
}

int pages_tables_create(struct node_session *session, const char *keyspace, struct base_err *err)
{
    BASE_TRY(admin_create_keyspace(session, keyspace, err));

    for (const struct definition *d = definitions; d < definitions + TABLE_COUNT; d++) {
        char text[1024], summary[4096];
        struct base_buf result = base_buf_fixed(summary, sizeof summary);
        snprintf(text, sizeof text, "CREATE TABLE IF NOT EXISTS \"%s\".%s (%s) WITH %s", keyspace,
                 d->name, d->columns, options);
        BASE_TRY(node_cql(session, base_slice_str(text), &result, err));
    }

    return node_refresh_schema(session, true, err);
}
