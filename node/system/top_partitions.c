/* system.top_partitions, and the report behind it (top_partitions.h).
 *
 * Invariant: every role may read this system table, so each row is authorized like a SELECT of the
 * table that it describes. */
#include "node/system/top_partitions.h"

#include "base/json.h"
#include "cql/auth/requirements.h"
#include "cql/function/partition_key.h"
#include "model/schema/schema.h"
#include "node/core/core.h"
#include "node/system/system.h"

enum { KEY_TEXT_LEN_MAX = 16 << 20, RESPONSE_SIZE_MAX = 64 << 20 };

const struct node_top_names node_top_names[] = {
    [LSM_TOP_SIZES] = {"SIZES", "top_size_partitions"},
    [LSM_TOP_TOMBSTONES] = {"TOMBSTONES", "top_tombstone_partitions"}};

/* The report. */

/* Authorizes a read of `table` that reveals the column `masked`, which may be NULL. */
static int authorize_read(struct cql_ports *client, const struct model_schema *schema,
                          const struct model_table *table, const struct model_column *masked)
{
    /* Unlike a lone access, a batch has the schema in which a view's base table is found. */
    const struct cql_access read = {CQL_PERMISSION_SELECT, table, .masked = masked};
    const struct cql_prepared batch = {.kind = CQL_BATCH, .schema = schema, .accesses = &read};
    return client ? client->ops->authorize(client, &(struct cql_action){.prepared = &batch}, NULL)
                  : BASE_OK;
}

int node_get_top_partitions(struct cql_ports *client, const struct model_schema *schema,
                            const struct model_table *table, struct lsm_table *stored,
                            struct base_arena *arena, struct lsm_top_partitions *out)
{
    BASE_TRY(authorize_read(client, schema, table, NULL));
    bool is_masked = false;
    for (size_t i = 0; i < table->partition_key_count; i++)
        is_masked |= table->columns[i].mask.len &&
                     authorize_read(client, schema, table, &table->columns[i]) != BASE_OK;

    BASE_TRY(lsm_table_get_top_partitions(stored, arena, out));
    for (size_t kind = 0; kind < LSM_TOP_KINDS; kind++)
        for (size_t i = 0; i < out->counts[kind]; i++) {
            struct base_slice *key = &out->lists[kind][i].key;
            struct base_buf text;
            base_buf_init_in_arena(&text, arena, KEY_TEXT_LEN_MAX);
            BASE_TRY(key->len ? cql_put_partition_key(table, *key, is_masked, &text)
                              : base_buf_put_str(&text, "(unknown; run ringlet upgradesstables)"));
            if (is_masked)
                BASE_TRY(base_buf_printf(&text, " /* masked, no. %zu */", i + 1));
            *key = base_buf_view(&text);
        }
    return BASE_OK;
}

/* The system table. */

/* Adds a row for each list that is not empty. */
static void put_rows(struct nodei_fill *fill, const struct model_table *table,
                     const struct lsm_top_partitions *top)
{
    for (size_t kind = 0; kind < LSM_TOP_KINDS; kind++) {
        for (size_t i = 0; i < top->counts[kind]; i++) {
            const struct lsm_top_partition *p = &top->lists[kind][i];
            BASE_AUTO_BUF(tuple, 2 * KEY_TEXT_LEN_MAX);
            base_buf_record(&tuple, base_buf_put_be32(&tuple, (uint32_t)p->key.len));
            base_buf_add_slice(&tuple, p->key);
            base_buf_record(&tuple, base_buf_put_be32(&tuple, sizeof p->value));
            base_buf_record(&tuple, base_buf_put_be64(&tuple, p->value));
            nodei_fill_note_failure(fill, base_buf_end(&tuple));
            nodei_fill_add_element(fill, base_buf_view(&tuple));
        }
        if (top->counts[kind] == 0)
            continue;

        nodei_fill_collection(fill, "top");
        nodei_fill_table_name(fill, table);
        nodei_fill_text(fill, "top_type", node_top_names[kind].type);
        if (top->updated_s)
            nodei_fill_count(fill, "last_update", (uint64_t)top->updated_s * 1000);
        nodei_fill_finish_row(fill);
    }
}

static void put_local_rows(struct nodei_fill *fill, const struct model_table *table,
                           struct lsm_table *stored)
{
    BASE_AUTO_ARENA(arena);
    struct lsm_top_partitions top;
    table = model_schema_table_by_id(fill->schema, table->id); /* the snapshots may differ */
    if (!table || !nodei_fill_may_select_partition(fill, table->keyspace))
        return;

    const int rc = node_get_top_partitions(fill->client, fill->schema, table, stored, &arena, &top);
    if (rc == BASE_OK)
        put_rows(fill, table, &top);
    else if (rc != BASE_E_UNAUTHORIZED)
        nodei_fill_note_failure(fill, rc);
}

/* Advances to the next member of an object, and sets *key to its unescaped key, in `arena`. Returns
 * false at the end and after a failure. */
static bool next_member(struct nodei_fill *fill, struct base_json_walk *walk,
                        struct base_arena *arena, struct base_slice *key)
{
    bool has_more = false;
    struct base_buf text;
    base_buf_init_in_arena(&text, arena, KEY_TEXT_LEN_MAX);
    nodei_fill_note_failure(fill, base_json_walk_next(walk, &has_more, NULL));
    if (has_more)
        nodei_fill_note_failure(fill, base_json_unescape(&walk->key, &text));
    *key = base_buf_view(&text);
    return has_more && fill->rc == BASE_OK;
}

/* Adds the rows of a table, given its object in the result of tablestats. */
static void put_reported_rows(struct nodei_fill *fill, const struct model_table *table,
                              struct base_slice stats, struct base_arena *arena)
{
    struct lsm_top_partitions top = {
        .updated_s = (int64_t)(base_json_get_u64(stats, NODE_TOP_UPDATED_MEMBER, 0) / 1000)};
    for (size_t kind = 0; kind < LSM_TOP_KINDS; kind++) {
        const struct base_slice list = base_json_member(stats, node_top_names[kind].member);
        struct base_json_walk walk;
        base_json_walk_begin(&walk, list);
        for (struct lsm_top_partition *p = top.lists[kind];
             list.len && top.counts[kind] < LSM_TOP_COUNT &&
             next_member(fill, &walk, arena, &p->key);
             p++, top.counts[kind]++)
            p->value = strtoull((const char *)walk.value.data, NULL, 10); /* `stats` ends with } */
    }
    put_rows(fill, table, &top);
}

/* A connection over http:// has no store, so it requests tablestats from the first node of its URL.
 * It has that node's token or the cluster secret, and therefore all rights. */
static void fill_from_member(struct nodei_fill *fill)
{
    BASE_AUTO_ARENA(arena);
    BASE_AUTO_BUF(json, RESPONSE_SIZE_MAX);
    struct node_session *session;
    if ((fill->rc = node_session_internal_new(fill->node, &session, fill->err)) != BASE_OK)
        return;
    fill->rc = fill->node->features->execute_admin(session, (const char *[]){"tablestats"}, 1,
                                                   &json, fill->err);
    node_session_internal_free(session);

    struct base_json_walk keyspaces, tables;
    struct base_slice keyspace, name;
    base_json_walk_begin(&keyspaces, base_buf_view(&json));
    while (next_member(fill, &keyspaces, &arena, &keyspace)) {
        base_json_walk_begin(&tables, base_json_member(keyspaces.value, "tables"));
        while (keyspaces.first.kind == BASE_JSON_OBJECT &&
               next_member(fill, &tables, &arena, &name))
            put_reported_rows(fill, &(struct model_table){.keyspace = keyspace, .name = name},
                              tables.value, &arena);
    }
}

const struct nodei_system_table nodei_top_partition_tables[] = {
    {"system", "top_partitions",
     "keyspace_name text, table_name text, top_type text, last_update timestamp, top "
     "frozen<list<tuple<text, bigint>>>, PRIMARY KEY (keyspace_name, table_name, top_type)",
     "Stores the top partitions", .put_stored = put_local_rows, .fetch = fill_from_member},
    {0},
};
