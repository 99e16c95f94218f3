/* Prints SSTables and their index files for `ringlet inspect` and `ringlet sstable dump`
 * (docs/formats/sstable.md, docs/formats/index.md). */
#include <inttypes.h>
#include <stdio.h>

#include "admin/offline/offline_private.h"
#include "base/compress.h"
#include "lsm/inspect/inspect.h"
#include "model/schema/schema.h"
#include "model/type/key.h"
#include "node/os/os.h"

struct sstable_printer {
    struct admini_inspect *in;
    bool is_index;     /* the file is a secondary index */
    uint32_t index_id; /* an index file stores it in place of the level */
    char where[48];    /* location of the current block, for error reports */
};

/* Statistics. */

size_t admini_sstable_list_statistics(const struct lsm_sstable_info *info, char ids[3][37],
                                      struct admini_statistic out[ADMINI_STATISTICS_MAX])
{
    base_uuid_print(info->table_id, ids[0]);
    base_uuid_print(info->host_id, ids[1]);
    base_uuid_print(info->pending_repair, ids[2]);
    const char *compressor = base_compressor_name((enum base_compressor)info->compressor);
    const struct admini_statistic members[] = {
        {"table", "Table", ADMINI_TEXT, 0, 0, info->table_name},
        {"table_id", "Table id", ADMINI_TEXT, 0, 0, ids[0]},
        {"originating_host_id", "Originating host id", ADMINI_TEXT, 0, 0, ids[1]},
        {"format_version", "Format version", ADMINI_U64, info->format_version, 0, NULL},
        {"id", "Id", ADMINI_U64, info->id, 0, NULL},
        {"level", "SSTable Level", ADMINI_U64, info->level, 0, NULL},
        {"file_size", "File size", ADMINI_U64, info->file_size, 0, NULL},
        {"data_size_uncompressed", "Data size uncompressed", ADMINI_U64,
         info->data_bytes_uncompressed, 0, NULL},
        {"compressor", "Compressor", ADMINI_TEXT, 0, 0, compressor ? compressor : "unknown"},
        {"blocks", "Blocks", ADMINI_U64, info->block_count, 0, NULL},
        {"columnar_blocks", "Columnar blocks", ADMINI_U64, info->columnar_block_count, 0, NULL},
        {"index_size", "Index size", ADMINI_U64, info->index_bytes, 0, NULL},
        {"bloom_filter_size", "Bloom filter size", ADMINI_U64, info->filter_bytes, 0, NULL},
        {"partitions", "Partitions", ADMINI_U64, info->partition_count, 0, NULL},
        {"rows", "Rows", ADMINI_U64, info->row_count, 0, NULL},
        {"cells", "Cells", ADMINI_U64, info->cell_count, 0, NULL},
        {"tombstones", "Tombstones", ADMINI_U64, info->tombstone_count, 0, NULL},
        {"range_tombstone_bounds", "Range tombstone bounds", ADMINI_U64, info->marker_count, 0,
         NULL},
        {"partition_size_max", "Largest partition", ADMINI_U64, info->partition_size_max, 0, NULL},
        {"first_token", "First token", ADMINI_I64, 0, info->token_min, NULL},
        {"last_token", "Last token", ADMINI_I64, 0, info->token_max, NULL},
        {"minimum_timestamp", "Minimum timestamp", ADMINI_I64, 0, info->ts_min, NULL},
        {"maximum_timestamp", "Maximum timestamp", ADMINI_I64, 0, info->ts_max, NULL},
        {"minimum_local_deletion_time", "SSTable min local deletion time", ADMINI_I64, 0,
         info->local_s_min, NULL},
        {"maximum_local_deletion_time", "SSTable max local deletion time", ADMINI_I64, 0,
         info->local_s_max, NULL},
        {"ttl_max", "TTL max", ADMINI_I64, 0, info->ttl_max, NULL},
        {"commitlog_from", "Commit log from", ADMINI_U64, info->commitlog_from, 0, NULL},
        {"commitlog_upto", "Commit log upto", ADMINI_U64, info->commitlog_upto, 0, NULL},
        {"repaired_at_ms", "Repaired at", ADMINI_I64, 0, info->repaired_at_ms, NULL},
        {"pending_repair", "Pending repair", ADMINI_TEXT, 0, 0, ids[2]},
    };
    memcpy(out, members, sizeof members);
    return BASE_COUNT(members);
}

static int print_info(void *ctx, const struct lsm_sstable_info *info, bool is_index)
{
    struct sstable_printer *s = ctx;
    struct admini_line *line = &s->in->rows.line;
    struct admini_statistic statistics[ADMINI_STATISTICS_MAX];
    char ids[3][37];
    size_t n = admini_sstable_list_statistics(info, ids, statistics);
    admini_rows_set_table(&s->in->rows, info->table_id);
    s->is_index = is_index;
    s->index_id = info->level;
    admini_line_begin(line, is_index ? "index" : "sstable");
    for (size_t i = 0; i < n; i++) {
        const struct admini_statistic *statistic = &statistics[i];
        if (statistic->kind == ADMINI_U64)
            admini_line_u64(line, statistic->key, statistic->u64);
        else if (statistic->kind == ADMINI_I64)
            admini_line_i64(line, statistic->key, statistic->i64);
        else
            admini_line_str(line, statistic->key, statistic->text);
    }
    return admini_line_end(line, s->in->err);
}

static int print_section(void *ctx, const struct lsm_sstable_section *section)
{
    struct sstable_printer *s = ctx;
    struct admini_line *line = &s->in->rows.line;
    admini_line_begin(line, "section");
    admini_line_str(line, "name", section->name);
    admini_line_u64(line, "offset", section->offset);
    admini_line_u64(line, "size", section->len);
    if (section->levels)
        admini_line_u64(line, "levels", section->levels);
    if (section->probes) {
        admini_line_u64(line, "probes", section->probes);
        admini_line_u64(line, "percent_set", (uint64_t)(section->fill * 100 + 0.5));
    }
    return admini_line_end(line, s->in->err);
}

static int print_block(void *ctx, const struct lsm_sstable_block *block)
{
    struct sstable_printer *s = ctx;
    struct admini_line *line = &s->in->rows.line;
    snprintf(s->where, sizeof s->where, "data block at offset %" PRIu64, block->offset);
    admini_line_begin(line, block->level ? "index_block" : "block");
    admini_line_u64(line, "offset", block->offset);
    admini_line_u64(line, "size", block->len);
    admini_line_u64(line, "uncompressed", block->size);
    if (block->level)
        admini_line_u64(line, "level", block->level);
    admini_line_u64(line, block->level ? "children" : "partitions", block->keys);
    if (!block->level)
        admini_line_u64(line, "rows", block->rows);
    if (block->is_columnar)
        admini_line_flag(line, "columnar");
    return admini_line_end(line, s->in->err);
}

static int report_corruption(void *ctx, const struct base_err *fault)
{
    struct sstable_printer *s = ctx;
    return admini_inspect_report_corruption(s->in, NULL, base_err_text(fault));
}

/* Rows. */

/* Returns the type of the index's terms, or NULL if it is unknown or a term holds two values (an
 * index on map entries). */
static const struct model_type *get_term_type(const struct sstable_printer *s)
{
    const struct model_table *table = s->in->rows.table;
    for (size_t i = 0; table && i < table->index_count; i++) {
        const struct model_index *index = &table->indexes[i];
        const struct model_column *column = model_table_column_by_id(table, index->column);
        if (index->id != s->index_id || !column)
            continue;
        const struct model_type *type = column->type;
        switch (index->target) {
        case MODEL_INDEX_VALUE:
        case MODEL_INDEX_FULL:
            return type;
        case MODEL_INDEX_KEYS:
            return type->params[0];
        case MODEL_INDEX_VALUES:
            return type->params[type->kind == MODEL_TYPE_MAP ? 1 : 0];
        case MODEL_INDEX_ENTRIES:
            return NULL;
        }
    }
    return NULL;
}

/* Prints one entry of an index file. The current partition key is the indexed value (the term), and
 * `ckey` encodes the key of the row that has it. */
static int print_index_entry(struct sstable_printer *s, struct base_slice ckey)
{
    struct admini_rows *rows = &s->in->rows;
    const struct model_type *type = get_term_type(s);
    struct lsm_row_key row_key;
    struct base_buf term, value;
    bool empty;
    uint8_t position;
    if (!lsm_index_get_row_key(ckey, &row_key))
        return base_err_set(s->in->err, BASE_E_CORRUPT, "malformed row key");
    base_buf_init(&term, MODEL_PKEY_LEN_MAX);
    base_buf_init(&value, MODEL_PKEY_LEN_MAX);
    int rc = model_pkey_decode(rows->partition.pkey, &term, s->in->err);
    struct base_reader reader = base_reader(base_buf_view(&term));
    admini_line_begin(&rows->line, "entry");
    if (rc == BASE_OK && type &&
        model_ckey_get(type, false, &reader, &value, &empty, &position, NULL) == BASE_OK)
        admini_line_value(&rows->line, "term", type, base_buf_view(&value));
    else /* the type is unknown, or a long term was truncated */
        admini_line_hex(&rows->line, "term", base_buf_view(&term));
    if (row_key.pkey.len)
        admini_rows_put_key(rows, row_key.pkey);
    else
        admini_line_i64(&rows->line, "token", row_key.token);
    if (row_key.ckey.len)
        admini_rows_put_clustering(rows, row_key.ckey, (struct base_slice){0});
    base_buf_fini(&term);
    base_buf_fini(&value);
    return rc == BASE_OK ? admini_line_end(&rows->line, s->in->err) : rc;
}

static int print_partition(void *ctx, const struct model_partition *partition, bool continued)
{
    struct sstable_printer *s = ctx;
    if (s->is_index || continued) { /* a continued partition's header is already printed */
        s->in->rows.partition = *partition;
        return BASE_OK;
    }
    return admini_inspect_report_if_corrupt(
        s->in, admini_rows_begin_partition(&s->in->rows, partition, s->in->err), s->where);
}

static int print_item(void *ctx, const struct model_item *item)
{
    struct sstable_printer *s = ctx;
    int rc = s->is_index ? print_index_entry(s, item->ckey)
                         : admini_rows_print_item(&s->in->rows, item, s->in->err);
    return admini_inspect_report_if_corrupt(s->in, rc, s->where);
}

int admini_inspect_sstable(struct admini_inspect *in)
{
    struct sstable_printer s = {.in = in};
    const struct lsm_sstable_visitor visitor = {.info = print_info,
                                                .section = print_section,
                                                .block = print_block,
                                                .partition = print_partition,
                                                .item = print_item,
                                                .fault = report_corruption,
                                                .ctx = &s};
    return lsm_sstable_visit(node_posix_fs(), in->path, &visitor, in->err);
}

/* `ringlet sstable dump`, which prints only the data. */

struct dump {
    struct admini_rows rows;
    struct base_err *err;
};

static int dump_info(void *ctx, const struct lsm_sstable_info *info, bool is_index)
{
    struct dump *d = ctx;
    admini_rows_set_table(&d->rows, info->table_id);
    return is_index
               ? base_err_set(d->err, BASE_E_INVALID,
                              "an index file contains no rows; use `ringlet inspect` to view it")
               : BASE_OK;
}

static int dump_partition(void *ctx, const struct model_partition *partition, bool continued)
{
    struct dump *d = ctx;
    if (!continued)
        return admini_rows_begin_partition(&d->rows, partition, d->err);
    d->rows.partition = *partition;
    return BASE_OK;
}

static int dump_item(void *ctx, const struct model_item *item)
{
    struct dump *d = ctx;
    return admini_rows_print_item(&d->rows, item, d->err);
}

int admini_sstable_dump(const char *path, const struct model_schema *schema,
                        const struct admini_printer *printer, struct base_err *err)
{
    struct dump d = {.err = err};
    const struct lsm_sstable_visitor visitor = {
        .info = dump_info, .partition = dump_partition, .item = dump_item, .ctx = &d};
    admini_rows_init(&d.rows, schema, printer, true);
    int rc = lsm_sstable_visit(node_posix_fs(), path, &visitor, err);
    admini_rows_fini(&d.rows);
    return rc;
}
