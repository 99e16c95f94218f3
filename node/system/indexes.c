/* The system tables that describe secondary indexes: system."IndexInfo" and system_views.sai_*.
 *
 * All indexes have the same implementation, so the sai_* tables list plain indexes too. The columns
 * min_term and max_term stay null because they would show stored values to a role that may not read
 * the table, or that may read the column only masked. */
#include <inttypes.h>

#include "lsm/index/admin.h"
#include "lsm/lsm.h"
#include "model/schema/index_options.h"
#include "model/schema/sasi.h"
#include "model/text/analyzer.h"
#include "model/type/type.h"
#include "node/system/system.h"

/* The index whose rows are being added. */
struct listed_index {
    struct nodei_fill *fill;
    const struct model_table *table;
    const struct model_index *index;
    const struct model_column *column;
};

static struct listed_index list_index(struct nodei_fill *fill, const struct model_table *table,
                                      const struct model_index *index)
{
    return (struct listed_index){fill, table, index,
                                 model_table_column_by_id(table, index->column)};
}

/* Sets the columns that all sai_* tables have. */
static void put_names(const struct listed_index *listed)
{
    nodei_fill_table_name(listed->fill, listed->table);
    nodei_fill_put(listed->fill, "index_name", listed->index->name);
    nodei_fill_put(listed->fill, "column_name", listed->column->name);
}

/* One row per index. */

/* Calls `put` with the build state of each index of the table. */
static void
for_each_index(struct nodei_fill *fill, const struct model_table *table, struct lsm_table *stored,
               void (*put)(const struct listed_index *listed, const struct lsm_index_stats *stats))
{
    if (table->index_count == 0 || fill->rc != BASE_OK)
        return;
    struct lsm_index_stats *stats = calloc(table->index_count, sizeof *stats);
    if (!stats) {
        fill->rc = base_err_no_memory(fill->err, "list the indexes");
        return;
    }
    /* During a schema change, the store may have other indexes than `table`. */
    const size_t count = lsm_table_get_index_stats(stored, stats, table->index_count);
    for (size_t k = 0; k < table->index_count; k++) {
        const struct listed_index listed = list_index(fill, table, &table->indexes[k]);
        for (size_t i = 0; i < count && i < table->index_count; i++)
            if (stats[i].id == listed.index->id)
                put(&listed, &stats[i]);
    }
    free(stats);
}

/* Despite its name, the column table_name of IndexInfo holds the keyspace. */
static void put_index_info(const struct listed_index *listed, const struct lsm_index_stats *stats)
{
    if (!stats->is_built)
        return;
    nodei_fill_put(listed->fill, "table_name", listed->table->keyspace);
    nodei_fill_put(listed->fill, "index_name", listed->index->name);
    nodei_fill_finish_row(listed->fill);
}

/* Returns whether Cassandra treats the index's terms as strings of bytes rather than as numbers. */
static bool has_string_terms(const struct listed_index *listed)
{
    const struct model_type *type =
        model_index_get_term_type(listed->column->type, listed->index->target);
    return type->kind == MODEL_TYPE_TEXT || type->kind == MODEL_TYPE_ASCII ||
           type->kind == MODEL_TYPE_BOOLEAN ||
           (!model_type_is_scalar(type) && !listed->index->metric);
}

static const char *format_bool(bool value)
{
    return value ? "true" : "false";
}

static void put_column_index(const struct listed_index *listed, const struct lsm_index_stats *stats)
{
    struct nodei_fill *fill = listed->fill;
    const unsigned analysis = listed->index->analysis;

    put_names(listed);
    if (analysis || listed->index->named_options)
        nodei_fill_printf(
            fill, "analyzer", "NonTokenizingAnalyzer{caseSensitive=%s, normalized=%s, ascii=%s}",
            format_bool(!(analysis & (MODEL_ANALYSIS_LOWER_CASE | MODEL_ANALYSIS_CASE_FOLD))),
            format_bool(analysis & MODEL_ANALYSIS_NORMALIZE),
            format_bool(analysis & MODEL_ANALYSIS_ASCII));
    else if (model_sasi_get(listed->index).delimiter.len)
        nodei_fill_text(fill, "analyzer", "DelimiterAnalyzer");
    else
        nodei_fill_text(fill, "analyzer", "NoOpAnalyzer");

    nodei_fill_bool(fill, "is_building", stats->is_building);
    nodei_fill_bool(fill, "is_queryable", stats->is_built);
    nodei_fill_bool(fill, "is_string", has_string_terms(listed));
    nodei_fill_finish_row(fill);
}

static void put_table_index_info(struct nodei_fill *fill, const struct model_table *table,
                                 struct lsm_table *stored)
{
    for_each_index(fill, table, stored, put_index_info);
}

static void put_column_indexes(struct nodei_fill *fill, const struct model_table *table,
                               struct lsm_table *stored)
{
    for_each_index(fill, table, stored, put_column_index);
}

/* One row per index file. */

/* Sets the columns that sai_sstable_indexes and sai_sstable_index_segments have in common. */
static void put_file(const struct listed_index *listed, const struct lsm_index_file *file)
{
    put_names(listed);
    nodei_fill_text(listed->fill, "sstable_name", file->sstable_path);
    nodei_fill_count(listed->fill, "cell_count", file->entry_count);
    nodei_fill_printf(listed->fill, "start_token", "%" PRId64, file->token_min);
    nodei_fill_printf(listed->fill, "end_token", "%" PRId64, file->token_max);
}

static void put_sstable_index(void *ctx, const struct lsm_index_file *file)
{
    const struct listed_index *listed = ctx;
    put_file(listed, file);
    nodei_fill_printf(listed->fill, "format_version", "%" PRIu32, file->format_version);
    nodei_fill_count(listed->fill, "per_column_disk_size", file->size_bytes);
    nodei_fill_count(listed->fill, "per_table_disk_size", 0); /* indexes share no files */
    nodei_fill_finish_row(listed->fill);
}

/* An index file is always one segment. */
static void put_segment(void *ctx, const struct lsm_index_file *file)
{
    const struct listed_index *listed = ctx;
    put_file(listed, file);
    nodei_fill_count(listed->fill, "segment_row_id_offset", 0);
    nodei_fill_finish_row(listed->fill);
}

static void for_each_file(struct nodei_fill *fill, const struct model_table *table,
                          struct lsm_table *stored,
                          void (*put)(void *ctx, const struct lsm_index_file *file))
{
    for (size_t i = 0; i < table->index_count; i++) {
        struct listed_index listed = list_index(fill, table, &table->indexes[i]);
        lsm_index_list_files(stored, listed.index->id, put, &listed);
    }
}

static void put_sstable_indexes(struct nodei_fill *fill, const struct model_table *table,
                                struct lsm_table *stored)
{
    for_each_file(fill, table, stored, put_sstable_index);
}

static void put_segments(struct nodei_fill *fill, const struct model_table *table,
                         struct lsm_table *stored)
{
    for_each_file(fill, table, stored, put_segment);
}

/* Table definitions. */

const struct nodei_system_table nodei_index_tables[] = {
    {"system", "IndexInfo",
     "table_name text, index_name text, value blob, PRIMARY KEY (table_name, index_name)",
     "built column indexes", .put_stored = put_table_index_info},
    {"system_views", "sai_column_indexes",
     "keyspace_name text, index_name text, analyzer text, column_name text, is_building boolean, "
     "is_queryable boolean, is_string boolean, table_name text, PRIMARY KEY (keyspace_name, "
     "index_name)",
     "Storage-attached column index metadata", .put_stored = put_column_indexes},
    {"system_views", "sai_sstable_index_segments",
     "keyspace_name text, index_name text, sstable_name text, segment_row_id_offset bigint, "
     "cell_count bigint, column_name text, component_metadata frozen<map<text, frozen<map<text, "
     "text>>>>, end_token text, max_sstable_row_id bigint, max_term text, min_sstable_row_id "
     "bigint, min_term text, start_token text, table_name text, PRIMARY KEY (keyspace_name, "
     "index_name, sstable_name, segment_row_id_offset)",
     "SSTable index segment metadata", .put_stored = put_segments},
    {"system_views", "sai_sstable_indexes",
     "keyspace_name text, index_name text, sstable_name text, cell_count bigint, column_name text, "
     "end_token text, format_version text, max_row_id bigint, min_row_id bigint, "
     "per_column_disk_size bigint, per_table_disk_size bigint, start_token text, table_name text, "
     "PRIMARY KEY (keyspace_name, index_name, sstable_name)",
     "SSTable index metadata", .put_stored = put_sstable_indexes},
    {0},
};
