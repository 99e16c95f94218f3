/* `ringlet inspect` for the catalog file (docs/formats/catalog.md). Prints the node's identity, the
 * metadata log, the schema as CQL, the members and the local state. */
#include <stdio.h>

#include "cql/cql.h"
#include "features/admin/offline/offline_private.h"
#include "lsm/catalog/catalog.h"
#include "lsm/catalog/lmdb_file.h"
#include "node/os/host.h"
#include "ring/members.h"

struct catalog_file {
    struct admini_inspect *in;
    struct cat_catalog *catalog; /* the same file, for values that the catalog module decodes */
};

static int print_file_header(void *ctx, const struct cat_file_meta *head)
{
    struct catalog_file *c = ctx;
    struct admini_line *line = &c->in->rows.line;
    admini_line_begin(line, "catalog");
    admini_line_u64(line, "lmdb_version", head->version);
    admini_line_u64(line, "page_size", head->page_size);
    admini_line_u64(line, "pages", head->last_page + 1);
    admini_line_u64(line, "transaction", head->transaction);
    admini_line_u64(line, "entries", head->entries);
    return admini_line_end(line, c->in->err);
}

static int print_identity(struct catalog_file *c)
{
    struct admini_line *line = &c->in->rows.line;
    struct cat_identity identity;
    BASE_TRY(cat_identity_get(c->catalog, &identity, c->in->err));
    admini_line_begin(line, "identity");
    admini_line_uuid(line, "host_id", identity.host_id);
    admini_line_str(line, "cluster_name", identity.cluster_name);
    admini_line_u64(line, "starts", identity.generation);
    admini_line_u64(line, "directory_format", identity.format_version);
    return admini_line_end(line, c->in->err);
}

/* CQL. */

/* Adds `cql` to the line, modifying the buffer. In text mode, each newline and the indentation
 * after it become one space. */
static void put_cql(struct admini_line *line, struct base_buf *cql)
{
    size_t to = 0;
    for (size_t from = 0; from < cql->len && !line->is_json; from++) {
        bool is_break = cql->data[from] == '\n';
        cql->data[to++] = is_break ? ' ' : cql->data[from];
        while (is_break && from + 1 < cql->len && cql->data[from + 1] == ' ')
            from++;
    }
    cql->len = line->is_json ? cql->len : to;
    while (cql->len && (cql->data[cql->len - 1] == '\n' || cql->data[cql->len - 1] == ' '))
        cql->len--;
    admini_line_text(line, "cql", base_buf_view(cql));
}

/* Prints and empties `cql`. `rc` is the result of formatting it; a failure is returned instead. */
static int print_cql(struct admini_inspect *in, int rc, struct base_buf *cql)
{
    if (rc != BASE_OK)
        return base_err_explain(in->err, rc, "cannot format a definition as CQL");
    admini_line_begin(&in->rows.line, "schema");
    put_cql(&in->rows.line, cql);
    base_buf_reset(cql);
    return admini_line_end(&in->rows.line, in->err);
}

static int print_schema(struct admini_inspect *in, const struct model_schema *schema)
{
    int rc = BASE_OK;
    BASE_AUTO_BUF(cql, 1u << 30);

    for (size_t k = 0; k < schema->keyspace_count && rc == BASE_OK; k++) {
        const struct model_keyspace *keyspace = &schema->keyspaces[k];
        rc = print_cql(in, cql_describe_keyspace(keyspace, &cql), &cql);
        for (size_t i = 0; i < keyspace->type_count && rc == BASE_OK; i++)
            rc = print_cql(in, cql_describe_type(&keyspace->types[i], &cql), &cql);
        for (size_t t = 0; t < keyspace->table_count && rc == BASE_OK; t++) {
            const struct model_table *table = keyspace->tables[t];
            rc = print_cql(in, cql_describe_table(table, &cql), &cql);
            for (size_t i = 0; i < table->index_count && rc == BASE_OK; i++)
                rc = print_cql(in, cql_describe_index(table, &table->indexes[i], &cql), &cql);
        }
    }

    return rc;
}

/* Members. */

static void put_location(struct admini_line *line, struct base_slice address, struct base_slice dc,
                         struct base_slice rack, size_t token_count)
{
    admini_line_text(line, "address", address);
    admini_line_text(line, "dc", dc);
    admini_line_text(line, "rack", rack);
    if (token_count)
        admini_line_u64(line, "tokens", token_count);
}

static int print_ring(struct admini_inspect *in, struct base_slice value)
{
    static const char *const states[] = {[RING_MEMBER_JOINING] = "joining",
                                         [RING_MEMBER_NORMAL] = "normal",
                                         [RING_MEMBER_LEAVING] = "leaving"};
    struct admini_line *line = &in->rows.line;
    struct ring_state *ring;
    BASE_TRY(ring_state_decode(value, &ring, in->err));

    admini_line_begin(line, "ring");
    admini_line_u64(line, "epoch", ring->epoch);
    admini_line_uuid(line, "cluster_id", ring->cluster_id);
    admini_line_text(line, "cluster_name", ring->cluster_name);
    admini_line_u64(line, "members", ring->member_count);
    int rc = admini_line_end(line, in->err);

    for (size_t i = 0; i < ring->member_count && rc == BASE_OK; i++) {
        const struct ring_member *m = &ring->members[i];
        admini_line_begin(line, "member");
        admini_line_uuid(line, "host_id", m->host_id);
        admini_line_str(line, "state", states[m->state]);
        if (m->voter)
            admini_line_flag(line, "voter");
        put_location(line, m->address, m->dc, m->rack, m->token_count);
        rc = admini_line_end(line, in->err);
    }

    for (size_t g = 0; g < ring->moves_count && rc == BASE_OK; g++) {
        const struct ring_moves *moves = &ring->moves[g];
        admini_line_begin(line, "moves");
        admini_line_text(line, "keyspace", moves->keyspaces[0]);
        admini_line_u64(line, "keyspaces", moves->keyspace_count);
        admini_line_u64(line, "ranges", moves->count);
        rc = admini_line_end(line, in->err);
    }

    ring_state_release(ring);
    return rc;
}

/* The metadata log. */

/* Decodes a topology change and adds its fields to the current line. */
static int put_topology(struct admini_inspect *in, struct base_arena *arena,
                        struct base_slice bytes)
{
    static const char *const kinds[] = {
        [RING_CHANGE_FORM] = "form",
        [RING_CHANGE_JOIN] = "join",
        [RING_CHANGE_LEAVE] = "leave",
        [RING_CHANGE_ADDRESS] = "new_address",
        [RING_CHANGE_REPLACE] = "replace",
        [RING_CHANGE_READY] = "has_rows",
        [RING_CHANGE_FINALIZED] = "settled",
        [RING_CHANGE_REMOVE] = "remove",
        [RING_CHANGE_REPAIRED] = "repaired",
        [RING_CHANGE_SHORT_GRACE_REPAIRED] = "repaired short grace",
        [RING_CHANGE_VOTER] = "votes",
        [RING_CHANGE_RECOVER] = "recover",
        [RING_CHANGE_EXCLUDE] = "left_out",
        [RING_CHANGE_REBUILD] = "rebuild",
    };

    struct admini_line *line = &in->rows.line;
    struct ring_change change;
    BASE_TRY(ring_change_decode(arena, bytes, &change, in->err));
    admini_line_str(line, "member", kinds[change.kind]);
    admini_line_uuid(line, "host_id", change.host_id);

    if (change.address.len)
        put_location(line, change.address, change.dc, change.rack, change.token_count);
    if (change.kind == RING_CHANGE_REPLACE || change.kind == RING_CHANGE_VOTER)
        admini_line_uuid(line, "replaces", change.other);
    if (change.span_count)
        admini_line_u64(line, "ranges", change.span_count);
    if (change.repaired_s)
        admini_line_time_us(line, "time", change.repaired_s * 1000000);
    return BASE_OK;
}

static int put_change(struct admini_inspect *in, struct base_arena *arena,
                      const struct model_change *change)
{
    static const char *const kinds[] = {
        [MODEL_CHANGE_KEYSPACE_CREATE] = "create_keyspace",
        [MODEL_CHANGE_KEYSPACE_ALTER] = "alter_keyspace",
        [MODEL_CHANGE_KEYSPACE_DROP] = "drop_keyspace",
        [MODEL_CHANGE_TYPE_CREATE] = "create_type",
        [MODEL_CHANGE_TYPE_ALTER] = "alter_type",
        [MODEL_CHANGE_TYPE_DROP] = "drop_type",
        [MODEL_CHANGE_TABLE_CREATE] = "create_table",
        [MODEL_CHANGE_TABLE_ALTER] = "alter_table",
        [MODEL_CHANGE_TABLE_DROP] = "drop_table",
        [MODEL_CHANGE_TABLE_TRUNCATE] = "truncate",
        [MODEL_CHANGE_TOPOLOGY] = "topology",
        [MODEL_CHANGE_TABLES_REPLACE] = "replace_tables",
    };

    struct admini_line *line = &in->rows.line;
    admini_line_str(line, "change", kinds[change->kind]);
    if (!base_uuid_equal(change->proposal, (struct base_uuid){{0}}))
        admini_line_uuid(line, "proposal", change->proposal);

    if (change->kind == MODEL_CHANGE_TOPOLOGY)
        return put_topology(in, arena, change->topology);
    if (change->kind == MODEL_CHANGE_TABLES_REPLACE) {
        admini_line_u64(line, "parts", change->part_count);
        return BASE_OK;
    }

    admini_line_text(line, "keyspace", change->keyspace);
    if (change->name.len)
        admini_line_text(line, "name", change->name);
    if (change->kind == MODEL_CHANGE_TABLE_DROP || change->kind == MODEL_CHANGE_TABLE_TRUNCATE)
        admini_line_uuid(line, "table_id", change->table_id);
    if (change->kind == MODEL_CHANGE_TABLE_TRUNCATE)
        admini_line_time_us(line, "time", change->time_us);

    if (!change->table_new && !change->keyspace_new)
        return BASE_OK;
    BASE_AUTO_BUF(cql, 1u << 30);
    int rc = change->table_new ? cql_describe_table(change->table_new, &cql)
                               : cql_describe_keyspace(change->keyspace_new, &cql);
    if (rc == BASE_OK)
        put_cql(line, &cql);
    return rc == BASE_OK ? rc : base_err_set(in->err, rc, "%s", base_err_describe(rc));
}

static int print_log_entry(struct admini_inspect *in, uint64_t epoch, struct base_slice value)
{
    BASE_AUTO_ARENA(arena);
    struct model_change change;
    int rc = model_change_decode(&arena, value, &change, in->err);
    admini_line_begin(&in->rows.line, "log_entry");
    admini_line_u64(&in->rows.line, "epoch", epoch);
    BASE_TRY(rc);
    BASE_TRY(put_change(in, &arena, &change));
    return admini_line_end(&in->rows.line, in->err);
}

/* Key-value pairs. */

/* Prints a value that has no decoder here: as an integer if it has 4 or 8 bytes, otherwise as
 * hex. */
static int print_raw_pair(struct admini_inspect *in, struct base_slice key, struct base_slice value)
{
    struct admini_line *line = &in->rows.line;
    admini_line_begin(line, base_slice_starts_with(key, "local/") ? "local" : "entry");
    admini_line_text(line, "key", key);
    if (value.len == 8)
        admini_line_i64(line, "value", (int64_t)base_get_le64(value.data));
    else if (value.len == 4)
        admini_line_u64(line, "value", base_get_le32(value.data));
    else
        admini_line_hex(line, "value", value);
    return admini_line_end(line, in->err);
}

/* Prints one key-value pair of the catalog, decoded according to its key. Reports a corrupt value
 * and continues. */
static int print_pair(void *ctx, struct base_slice key, struct base_slice value)
{
    struct catalog_file *c = ctx;
    struct admini_inspect *in = c->in;
    char where[64];
    int rc;
    snprintf(where, sizeof where, "key %.*s", key.len < 40 ? (int)key.len : 40,
             (const char *)key.data);

    if (base_slice_starts_with(key, "log/") && key.len == 12) {
        uint64_t epoch = base_get_be64(key.data + 4);
        snprintf(where, sizeof where, "key log/%llu", (unsigned long long)epoch);
        rc = print_log_entry(in, epoch, value);
    } else if (base_slice_equal(key, BASE_SLICE_LIT("identity"))) {
        rc = print_identity(c);
    } else if (base_slice_equal(key, BASE_SLICE_LIT("ring"))) {
        rc = print_ring(in, value);
    } else if (base_slice_equal(key, BASE_SLICE_LIT("schema"))) {
        struct model_schema *schema;
        rc = model_schema_decode(value, &schema, in->err);
        if (rc == BASE_OK) {
            rc = print_schema(in, schema);
            model_schema_release(schema);
        }
    } else {
        rc = print_raw_pair(in, key, value);
    }

    return admini_inspect_report_if_corrupt(in, rc, where);
}

static int report_corruption(void *ctx, const struct base_err *fault)
{
    struct catalog_file *c = ctx;
    return admini_inspect_report_corruption(c->in, NULL, base_err_text(fault));
}

int admini_inspect_catalog(struct admini_inspect *in)
{
    struct catalog_file c = {.in = in};
    const struct cat_file_visitor visitor = {print_file_header, print_pair, report_corruption, &c};
    int rc = cat_open_file(node_posix_fs(), in->path, &c.catalog, in->err);
    if (rc == BASE_OK)
        rc = cat_file_visit(node_posix_fs(), in->path, (struct base_slice){0}, &visitor, in->err);
    cat_close(c.catalog);
    return rc;
}
