/* Prints SSTables and their index files for `ringlet inspect` and `ringlet sstable dump`
 * (docs/formats/sstable.md, docs/formats/index.md). */
#include <inttypes.h>
#include <stdio.h>

#include "base/compress.h"
#include "features/admin/offline/offline_private.h"
#include "lsm/inspect/inspect.h"
#include "model/schema/index_options.h"
#include "model/schema/table.h"
#include "model/type/key.h"
#include "node/os/host.h"

struct sstable_printer {
    struct admini_inspect *in;
    bool is_index;     /* the file is a secondary index */
    uint32_t index_id; /* an index file stores it in place of the level */
    char where[48];    /* location of the current block, for error reports */
};

/* Statistics. */

void admini_sstable_put_statistics(struct admini_line *line, const struct lsm_sstable_info *info,
                                   bool uses_labels)
{
    char ids[3][37], number[32];
    base_uuid_print(info->table_id, ids[0]);
    base_uuid_print(info->host_id, ids[1]);
    base_uuid_print(info->pending_repair, ids[2]);
    const char *compressor = base_compressor_name((enum base_compressor)info->compressor);

    const struct statistic {
        const char *key, *label; /* the name in structured output, and the one in plain text */
        uint64_t u64;            /* each statistic sets one of these three */
        int64_t i64;
        const char *text;
    } members[] = {
        {"table", "Table", .text = info->table_name},
        {"table_id", "Table id", .text = ids[0]},
        {"originating_host_id", "Originating host id", .text = ids[1]},
        {"format_version", "Format version", .u64 = info->format_version},
        {"id", "Id", .u64 = info->id},
        {"level", "SSTable Level", .u64 = info->level},
        {"file_size", "File size", .u64 = info->file_size},
        {"data_size_uncompressed", "Data size uncompressed", .u64 = info->data_bytes_uncompressed},
        {"compressor", "Compressor", .text = compressor ? compressor : "unknown"},
        {"blocks", "Blocks", .u64 = info->block_count},
        {"columnar_blocks", "Columnar blocks", .u64 = info->columnar_block_count},
        {"index_size", "Index size", .u64 = info->index_bytes},
        {"bloom_filter_size", "Bloom filter size", .u64 = info->filter_bytes},
        {"partitions", "Partitions", .u64 = info->partition_count},
        {"rows", "Rows", .u64 = info->row_count},
        {"cells", "Cells", .u64 = info->cell_count},
        {"tombstones", "Tombstones", .u64 = info->tombstone_count},
        {"range_tombstone_bounds", "Range tombstone bounds", .u64 = info->marker_count},
        {"partition_size_max", "Largest partition", .u64 = info->partition_size_max},
        {"first_token", "First token", .i64 = info->token_min},
        {"last_token", "Last token", .i64 = info->token_max},
        {"minimum_timestamp", "Minimum timestamp", .i64 = info->ts_min},
        {"maximum_timestamp", "Maximum timestamp", .i64 = info->ts_max},
        {"minimum_local_deletion_time", "SSTable min local deletion time",
         .i64 = info->local_s_min},
        {"maximum_local_deletion_time", "SSTable max local deletion time",
         .i64 = info->local_s_max},
        {"ttl_max", "TTL max", .i64 = info->ttl_max},
        {"commitlog_from", "Commit log from", .u64 = info->commitlog_from},
        {"commitlog_upto", "Commit log upto", .u64 = info->commitlog_upto},
        {"repaired_at_ms", "Repaired at", .i64 = info->repaired_at_ms},
        {"pending_repair", "Pending repair", .text = ids[2]},
    };

    for (const struct statistic *m = members; m < members + BASE_COUNT(members); m++) {
        if (m->i64)
            snprintf(number, sizeof number, "%" PRId64, m->i64);
        else
            snprintf(number, sizeof number, "%" PRIu64, m->u64);
        if (uses_labels)
            admini_line_printf(line, "%s: %s\n", m->label, m->text ? m->text : number);
        else if (m->text)
            admini_line_str(line, m->key, m->text);
        else
            admini_line_scalar(line, m->key, number);
    }
}

static int print_info(void *ctx, const struct lsm_sstable_info *info, bool is_index)
{
    struct sstable_printer *s = ctx;
    struct admini_line *line = &s->in->rows.line;
    admini_rows_set_table(&s->in->rows, info->table_id);
    s->is_index = is_index;
    s->index_id = info->level;
    admini_line_begin(line, is_index ? "index" : "sstable");
    admini_sstable_put_statistics(line, info, false);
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

        if (index->target == MODEL_INDEX_ENTRIES)
            return NULL;
        return model_index_get_term_type(column->type, index->target);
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
    BASE_AUTO_BUF(term, MODEL_PKEY_LEN_MAX);
    BASE_AUTO_BUF(value, MODEL_PKEY_LEN_MAX);
    bool empty;
    uint8_t position;
    if (!lsm_index_get_row_key(ckey, &row_key))
        return base_err_set(s->in->err, BASE_E_CORRUPT, "malformed row key");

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

static int dump_info(void *ctx, const struct lsm_sstable_info *info, bool is_index)
{
    struct sstable_printer *s = ctx;
    admini_rows_set_table(&s->in->rows, info->table_id);
    return is_index
               ? base_err_set(s->in->err, BASE_E_INVALID,
                              "an index file contains no rows; use `ringlet inspect` to view it")
               : BASE_OK;
}

int admini_sstable_dump(struct admini_inspect *in)
{
    struct sstable_printer s = {.in = in};
    const struct lsm_sstable_visitor visitor = {
        .info = dump_info, .partition = print_partition, .item = print_item, .ctx = &s};
    in->stops_at_corruption = true;
    return lsm_sstable_visit(node_posix_fs(), in->path, &visitor, in->err);
}
