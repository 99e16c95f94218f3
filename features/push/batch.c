/* Encoding and decoding of batches (batch.h, docs/formats/push_batch.md).
 *
 * Each row has one key, which joins its partition key and its clustering key. A columnar block can
 * therefore hold the rows of many small partitions as well as those of a large one.
 *
 * The decoder checks only the structure and the sizes. cql/modify/rows.c validates the rows. */
#include "features/push/batch.h"

#include "base/compress.h"
#include "base/json.h"
#include "cql/auth/permission.h"
#include "model/columnar/columnar.h"
#include "model/schema/database.h"
#include "model/schema/legacy.h"
#include "model/schema/sql_definition.h"
#include "model/type/key.h"

#include <stdio.h>

enum {
    VERSION_1 = 1,
    RECORD_ROW = 0,
    RECORD_BLOCK = 1,
    ROW_COST = 64, /* counts towards a batch's size for each row, besides its key and its bytes */
    OWN_BLOCK_ROWS_MIN = 16, /* a partition with fewer rows shares a block with its neighbours */
    COLUMN_ID_MAX = 65535,
    DEFINITION_LEN_MAX = 1 << 20,
};
#define BODY_LEN_MAX ((size_t)1 << 30)
/* Stands for the ckey of a static row. A columnar block requires the last byte. */
static const uint8_t static_ckey[] = {MODEL_KEY_STATIC, MODEL_KEY_AT};

/* Tables. */

uint32_t push_table_find_replacing_column(const struct model_table *table)
{
    uint32_t id = 0;
    for (size_t i = 0; i < table->dropped_count; i++) {
        /* SQL renames a column before it drops it. */
        char prefix[sizeof MODEL_SQL_ORPHAN_PREFIX + 16];
        struct base_slice name = table->dropped[i].name;
        snprintf(prefix, sizeof prefix, MODEL_SQL_ORPHAN_PREFIX "%u_", table->dropped[i].id);
        if (model_sql_has_prefix(name, prefix))
            name = base_slice(name.data + strlen(prefix), name.len - strlen(prefix));

        const struct model_column *column = model_table_column(table, name);
        if (column && column->id > id)
            id = column->id;
    }
    return id;
}

const char *push_table_get_refusal(const struct model_table *table)
{
    if (cql_keyspace_is_system(table->keyspace))
        return "it is a system table";
    if (model_is_database_table(table->name))
        return "it holds the pages of ordinary tables; copy those with VACUUM INTO";
    if (table->needs_upgrade)
        return MODEL_LEGACY_REMEDY;
    if (table->view)
        return "it is a materialized view; push its base table";
    if (model_table_has_counters(table))
        return "it has counters, and an increment cannot be repeated safely";
    if (table->options.transactional)
        return "it is transactional, so its commits and not write times order its writes";
    return NULL;
}

/* Adds the fields of the user types in `type`, which its name does not show. */
static void add_fields(const struct model_type *type, struct base_buf *out)
{
    for (size_t i = 0; i < type->param_count && !out->failure; i++) {
        if (type->kind == MODEL_TYPE_UDT) {
            base_buf_add_u8(out, ' ');
            base_buf_record(out, model_put_quoted(out, type->field_names[i]));
            base_buf_add_u8(out, ' ');
            base_buf_record(out, model_type_print_in_schema(type->params[i], out));
        }
        add_fields(type->params[i], out);
    }
    if (type->kind == MODEL_TYPE_UDT)
        base_buf_add_u8(out, ';');
}

/* Replaces the contents of `out` with the text that must be equal on both sides for a column. */
static int print_definition(const struct model_column *column, struct base_buf *out)
{
    base_buf_reset(out);
    base_buf_record(out, model_type_print_in_schema(column->type, out));
    add_fields(column->type, out);
    base_buf_add_str(out, column->kind == MODEL_COLUMN_PARTITION_KEY ? " KEY"
                          : column->kind == MODEL_COLUMN_STATIC      ? " STATIC"
                          : column->kind == MODEL_COLUMN_REGULAR     ? ""
                          : column->descending                       ? " DESC"
                                                                     : " ASC");
    return base_buf_end(out);
}

/* Encoding. */

struct encoder {
    struct base_arena arena;
    struct model_item *rows; /* `ckey` is the joined key */
    size_t count, cap;
    size_t size; /* of the rows, as in push_batch.size */
    struct base_buf scratch, body;
};

/* Lists a row of the partition whose serialized key is in e->scratch. */
static int list_row(struct encoder *e, struct base_slice ckey, struct base_slice row)
{
    uint8_t *key = base_arena_alloc(&e->arena, BASE_VARINT_LEN_MAX + e->scratch.len + ckey.len);
    BASE_TRY(key ? base_array_reserve((void **)&e->rows, &e->cap, e->count + 1, sizeof *e->rows)
                 : BASE_E_NOMEM);

    uint8_t *end = base_put_bytes(key, base_buf_view(&e->scratch));
    memcpy(end, ckey.data, ckey.len);
    e->rows[e->count++] = (struct model_item){
        .kind = MODEL_ITEM_ROW, .ckey = {key, (size_t)(end - key) + ckey.len}, .row = row};
    return BASE_OK;
}

static int list_rows(struct encoder *e, struct base_slice mutations, size_t count)
{
    struct base_reader in = base_reader(mutations);
    for (size_t i = 0; i < count; i++) {
        struct model_mutation m;
        struct base_slice ckey, row;
        if (!model_mutation_decode(&in, &m))
            return BASE_E_CORRUPT;
        if (m.range_count || !model_deletion_is_none(m.deletion))
            return BASE_E_INVALID;

        base_buf_reset(&e->scratch);
        BASE_TRY(model_pkey_decode(m.pkey, &e->scratch, NULL));
        if (m.static_row.len)
            BASE_TRY(list_row(e, base_slice(static_ckey, sizeof static_ckey), m.static_row));
        for (uint64_t k = 0; k < m.row_count; k++)
            BASE_TRY(model_mutation_next_row(&m.rows, &ckey, &row) ? list_row(e, ckey, row)
                                                                   : BASE_E_CORRUPT);
    }
    return BASE_OK;
}

static int compare_keys(const void *a, const void *b)
{
    return base_slice_compare(((const struct model_item *)a)->ckey,
                              ((const struct model_item *)b)->ckey);
}

/* Sorts the rows, and merges the versions of each. */
static int merge_rows(struct encoder *e)
{
    struct base_slice *versions = base_arena_alloc(&e->arena, (e->count + 1) * sizeof *versions);
    size_t kept = 0;
    if (!versions)
        return BASE_E_NOMEM;
    if (e->count)
        qsort(e->rows, e->count, sizeof *e->rows, compare_keys);

    for (size_t i = 0, n; i < e->count; i += n) {
        struct model_item item = e->rows[i];
        for (n = 0; i + n < e->count && base_slice_equal(item.ckey, e->rows[i + n].ckey); n++)
            versions[n] = e->rows[i + n].row;
        if (n > 1) {
            base_buf_reset(&e->scratch);
            BASE_TRY(model_row_merge(versions, n, MODEL_DELETION_NONE, &e->scratch));
            BASE_TRY(base_arena_copy(&e->arena, base_buf_view(&e->scratch), &item.row));
        }
        e->rows[kept++] = item;
        e->size += ROW_COST + item.ckey.len + item.row.len;
    }
    e->count = kept;
    return BASE_OK;
}

/* Returns true if the rows `first` to `last` exist and are of one partition. */
static bool share_partition(const struct encoder *e, size_t first, size_t last)
{
    const struct base_slice key = e->rows[first].ckey;
    struct base_reader in = base_reader(key);
    struct base_slice pk;
    if (last >= e->count || !base_get_bytes(&in, &pk))
        return false;

    const size_t len = (size_t)(in.next - key.data);
    return e->rows[last].ckey.len > len && memcmp(e->rows[last].ckey.data, key.data, len) == 0;
}

/* Returns the end of the block that begins at row `first`. The keys, times and values of a large
 * partition compress better by themselves. */
static size_t find_block_end(const struct encoder *e, size_t first)
{
    const bool is_large = share_partition(e, first, first + OWN_BLOCK_ROWS_MIN - 1);
    size_t end = first + 1;
    while (end < e->count && end - first < MODEL_COLUMNAR_ROWS_MAX &&
           (is_large ? share_partition(e, first, end)
                     : !share_partition(e, end, end + OWN_BLOCK_ROWS_MIN - 1)))
        end++;
    return end;
}

/* Adds the rows as a columnar block, or one by one if that is shorter. */
static int add_rows(struct encoder *e, const struct model_item *rows, size_t count)
{
    size_t len = 0;
    for (size_t i = 0; i < count; i++)
        len += rows[i].ckey.len + rows[i].row.len;
    base_buf_reset(&e->scratch);
    BASE_TRY(model_columnar_build(rows, count, len, &e->scratch));

    if (e->scratch.len) {
        base_buf_add_u8(&e->body, RECORD_BLOCK);
        base_buf_add_bytes(&e->body, base_buf_view(&e->scratch));
    }
    for (size_t i = 0; i < count && !e->scratch.len; i++) {
        base_buf_add_u8(&e->body, RECORD_ROW);
        base_buf_add_bytes(&e->body, rows[i].ckey);
        base_buf_add_bytes(&e->body, rows[i].row);
    }
    return base_buf_end(&e->body);
}

static int put_batch(struct encoder *e, const struct model_table *table, struct base_buf *out)
{
    base_buf_add_varint(&e->body, table->column_count);
    for (size_t i = 0; i < table->column_count; i++) {
        base_buf_record(&e->body, print_definition(&table->columns[i], &e->scratch));
        base_buf_add_varint(&e->body, table->columns[i].id);
        base_buf_add_bytes(&e->body, table->columns[i].name);
        base_buf_add_bytes(&e->body, base_buf_view(&e->scratch));
    }
    BASE_TRY(base_buf_end(&e->body));

    for (size_t first = 0, end; first < e->count; first = end) {
        end = find_block_end(e, first);
        BASE_TRY(add_rows(e, e->rows + first, end - first));
    }

    const size_t start = out->len;
    base_buf_add_u8(out, VERSION_1);
    base_buf_add_bytes(out, table->keyspace);
    base_buf_add_bytes(out, table->name);
    base_buf_add_varint(out, e->size > e->body.len ? e->size : e->body.len);
    base_buf_add_varint(out, e->body.len);
    base_buf_record(out, base_compress(BASE_COMPRESS_ZSTD, 0, base_buf_view(&e->body), out));
    return base_buf_end_or_undo(out, start);
}

int push_batch_encode(const struct model_table *table, struct base_slice mutations, size_t count,
                      struct base_buf *out, struct base_err *err)
{
    struct encoder e = {0};
    base_arena_init(&e.arena);
    base_buf_init(&e.scratch, BODY_LEN_MAX);
    base_buf_init(&e.body, BODY_LEN_MAX);

    int rc = list_rows(&e, mutations, count);
    if (rc == BASE_OK)
        rc = merge_rows(&e);
    if (rc == BASE_OK)
        rc = put_batch(&e, table, out);

    free(e.rows);
    base_buf_fini(&e.scratch);
    base_buf_fini(&e.body);
    base_arena_fini(&e.arena);
    return base_err_explain(err, rc, "encode a batch of rows");
}

/* Decoding. */

struct decoder {
    const struct model_table *table;
    struct base_reader in;
    struct base_buf scratch;
    uint64_t size_left;
    const struct model_column **columns; /* by the client's ID */
    size_t column_count, column_cap;
    int (*visit)(void *ctx, const struct cql_row *row);
    void *ctx;
    struct base_err *err;
};

static int report_malformed(struct base_err *err)
{
    return base_err_set(err, BASE_E_INVALID, "the pushed batch is malformed");
}

static int report_mismatch(struct decoder *d, struct base_slice name, struct base_slice definition)
{
    return base_err_set(d->err, BASE_E_INVALID,
                        "table %.*s.%.*s does not match the pushed rows (%.*s %.*s); give both "
                        "tables the same primary key, and their columns the same types",
                        BASE_SLICE_ARG(d->table->keyspace), BASE_SLICE_ARG(d->table->name),
                        BASE_SLICE_ARG(name), BASE_SLICE_ARG(definition));
}

/* Finds the table's column for the client's column number `index`, and records it under `id`. */
static int match_column(struct decoder *d, size_t index, size_t id, struct base_slice name,
                        struct base_slice definition)
{
    const struct model_table *table = d->table;
    const struct model_column *column = model_table_column(table, name);
    const bool is_key = index < table->partition_key_count + table->clustering_count;
    if (column)
        BASE_TRY(base_err_explain(d->err, print_definition(column, &d->scratch), "column type"));
    if (!column || !base_slice_equal(definition, base_buf_view(&d->scratch)) ||
        (is_key && column != &table->columns[index]))
        return report_mismatch(d, name, definition);

    if (base_array_reserve((void **)&d->columns, &d->column_cap, id + 1, sizeof *d->columns))
        return base_err_no_memory(d->err, NULL);
    while (d->column_count <= id)
        d->columns[d->column_count++] = NULL;
    d->columns[id] = column;
    return BASE_OK;
}

static int read_columns(struct decoder *d)
{
    const struct model_table *table = d->table;
    bool is_listed[MODEL_COLUMNS_MAX] = {0};
    uint64_t count, id;
    if (!base_get_varint(&d->in, &count) || table->column_count > MODEL_COLUMNS_MAX)
        return report_malformed(d->err);
    if (count < table->partition_key_count + table->clustering_count)
        return report_mismatch(d, BASE_SLICE_LIT("primary"), BASE_SLICE_LIT("key"));

    for (size_t i = 0; i < count; i++) {
        struct base_slice name, definition;
        if (!base_get_varint(&d->in, &id) || id > COLUMN_ID_MAX || !base_get_bytes(&d->in, &name) ||
            !base_get_bytes(&d->in, &definition) || !base_utf8_valid(name) ||
            !base_utf8_valid(definition))
            return report_malformed(d->err);
        BASE_TRY(match_column(d, i, id, name, definition));

        /* Two IDs for one column could give a row the same cell twice. */
        bool *listed = &is_listed[d->columns[id] - table->columns];
        if (*listed)
            return report_malformed(d->err);
        *listed = true;
    }
    return BASE_OK;
}

static int visit_row(struct decoder *d, struct base_slice key, struct base_slice encoded)
{
    struct cql_row row = {.row = encoded, .columns = d->columns, .column_count = d->column_count};
    struct base_reader in = base_reader(key);
    const size_t size = ROW_COST + key.len + encoded.len;
    if (size > d->size_left || !base_get_bytes(&in, &row.pk) || !base_reader_left(&in))
        return report_malformed(d->err);
    d->size_left -= size;

    row.ckey = base_slice(in.next, base_reader_left(&in));
    if (base_slice_equal(row.ckey, base_slice(static_ckey, sizeof static_ckey)))
        row.ckey = (struct base_slice){0};
    return d->visit(d->ctx, &row);
}

static int visit_block(struct decoder *d, const struct model_columnar *block)
{
    const size_t key_size = model_columnar_get_ckey_capacity(block);
    if (block->column_count > d->table->column_count)
        return report_malformed(d->err);
    uint8_t *space = malloc(key_size + block->row_len_max);
    if (!space)
        return base_err_no_memory(d->err, NULL);

    int rc = BASE_OK;
    memcpy(space, block->ckey_prefix.data, block->ckey_prefix.len);
    for (uint32_t i = 0; rc == BASE_OK && i < block->row_count; i++)
        rc = visit_row(d, model_columnar_get_ckey(block, i, space),
                       model_columnar_get_row(block, i, space + key_size));
    free(space);
    return rc;
}

static int read_record(struct decoder *d)
{
    struct base_slice first, row;
    struct model_columnar *block;
    uint8_t tag;
    if (!base_get_u8(&d->in, &tag) || tag > RECORD_BLOCK || !base_get_bytes(&d->in, &first))
        return report_malformed(d->err);
    if (tag == RECORD_ROW)
        return base_get_bytes(&d->in, &row) ? visit_row(d, first, row) : report_malformed(d->err);

    int rc = model_columnar_parse(first, &block);
    if (rc != BASE_OK)
        return rc == BASE_E_NOMEM ? base_err_no_memory(d->err, NULL) : report_malformed(d->err);
    rc = visit_block(d, block);
    free(block);
    return rc;
}

/* Implements cql_rows.read. */
static int read_body(struct cql_rows *rows, const struct model_table *table,
                     int (*visit)(void *ctx, const struct cql_row *row), void *ctx,
                     struct base_err *err)
{
    const struct push_batch *batch = BASE_CONTAINER(rows, struct push_batch, rows);
    if ((rows->is_row_fault = batch->size > batch->size_max))
        return base_err_set(err, BASE_E_INVALID,
                            "the rows have %llu bytes, but the node accepts %llu in one request "
                            "(native_transport_max_frame_size)",
                            (unsigned long long)batch->size, (unsigned long long)batch->size_max);

    uint8_t *body = malloc(batch->body_len);
    if (!body)
        return base_err_no_memory(err, "pushed batch");
    struct decoder d = {.table = table,
                        .in = base_reader(base_slice(body, batch->body_len)),
                        .size_left = batch->size,
                        .visit = visit,
                        .ctx = ctx,
                        .err = err};
    base_buf_init(&d.scratch, DEFINITION_LEN_MAX);

    int rc = base_decompress(BASE_COMPRESS_ZSTD, batch->compressed, body, batch->body_len);
    rc = rc == BASE_OK ? read_columns(&d) : report_malformed(err);
    while (rc == BASE_OK && base_reader_left(&d.in))
        rc = read_record(&d);

    base_buf_fini(&d.scratch);
    free(d.columns);
    free(body);
    return rc;
}

int push_batch_open(struct base_slice bytes, size_t size_max, struct push_batch *out,
                    struct base_err *err)
{
    struct base_reader in = base_reader(bytes);
    uint8_t version;
    *out = (struct push_batch){.size_max = size_max, .rows.read = read_body};
    if (base_get_u8(&in, &version) && version != VERSION_1)
        return base_err_set(err, BASE_E_INVALID,
                            "the pushed batch has the unknown version %u; upgrade the cluster",
                            version);

    if (!base_get_bytes(&in, &out->keyspace) || !model_name_valid(out->keyspace) ||
        !base_get_bytes(&in, &out->name) || !model_name_valid(out->name) ||
        !base_get_varint(&in, &out->size) || !base_get_varint(&in, &out->body_len) ||
        !out->body_len || out->body_len > out->size)
        return report_malformed(err);
    out->compressed = base_slice(in.next, base_reader_left(&in));
    return BASE_OK;
}
