/* Table option descriptors (model/schema/schema.h). Each entry describes one option completely;
 * code that reads, writes, copies, prints or sets options iterates over this list. */
#include "model/schema/table_options.h"

#define LIT(text) BASE_SLICE_LIT(text)
#define MAP(items)                                                                                 \
    {                                                                                              \
        items, BASE_COUNT(items)                                                                   \
    }
#define AT(member) offsetof(struct model_table_options, member)

static const struct model_option caching[] = {{LIT("keys"), LIT("ALL")},
                                              {LIT("rows_per_partition"), LIT("NONE")}};
static const struct model_option compaction[] = {
    {LIT("class"), LIT("SizeTieredCompactionStrategy")},
    {LIT("max_threshold"), LIT("32")},
    {LIT("min_threshold"), LIT("4")}};
static const struct model_option compression[] = {{LIT("chunk_length_in_kb"), LIT("16")},
                                                  {LIT("class"), LIT("LZ4Compressor")}};

/* The entries are in the order that DESCRIBE prints them. Each starts with the name, the kind, the
 * member's offset and `stored`. That fourth field is the option's 1-based position in the catalog
 * encoding or, for a BOOL, its bit in the flags byte (docs/formats/catalog.md). The bit 0x08 is
 * taken by OPTION_COMPACT in codec_private.h, and 0x20 by OPTION_COMMENT_STATEMENT. */
const struct model_table_option model_table_option_list[] = {
    {"additional_write_policy", MODEL_OPTION_TEXT, AT(additional_write_policy), 10,
     .text = LIT("99p")},
    {"allow_auto_snapshot", MODEL_OPTION_BOOL, AT(allow_auto_snapshot), 0x02, .number = true,
     .in_schema = MODEL_OPTION_UNLESS_DEFAULT},
    {"bloom_filter_fp_chance", MODEL_OPTION_DOUBLE, AT(bloom_filter_fp_chance), 4, .number = 0.01},
    {"caching", MODEL_OPTION_MAP, AT(caching), 13, .map = MAP(caching)},
    {"cdc", MODEL_OPTION_BOOL, AT(cdc), 0x01, .in_schema = MODEL_OPTION_UNLESS_DEFAULT},
    {"comment", MODEL_OPTION_TEXT, AT(comment), 1, .text = LIT("")},
    {"compaction", MODEL_OPTION_MAP, AT(compaction), 14, .map = MAP(compaction),
     .package = "org.apache.cassandra.db.compaction"},
    {"compression", MODEL_OPTION_MAP, AT(compression), 15, .map = MAP(compression),
     .package = "org.apache.cassandra.io.compress"},
    {"memtable", MODEL_OPTION_TEXT, AT(memtable), 12, .text = LIT("default"),
     .in_schema = MODEL_OPTION_UNLESS_DEFAULT},
    {"crc_check_chance", MODEL_OPTION_DOUBLE, AT(crc_check_chance), 5, .number = 1},
    {"default_time_to_live", MODEL_OPTION_I32, AT(default_time_to_live_s), 2, .max = 630720000},
    {"extensions", MODEL_OPTION_MAP, AT(extensions), 16, .map = {NULL, 0}},
    {"gc_grace_seconds", MODEL_OPTION_I32, AT(gc_grace_s), 3, .number = 864000, .max = INT32_MAX},
    {"incremental_backups", MODEL_OPTION_BOOL, AT(incremental_backups), 0x04, .number = true,
     .in_schema = MODEL_OPTION_UNLESS_DEFAULT},
    {"max_index_interval", MODEL_OPTION_I32, AT(max_index_interval), 8, .number = 2048, .min = 1,
     .max = INT32_MAX},
    {"memtable_flush_period_in_ms", MODEL_OPTION_I32, AT(memtable_flush_period_ms), 6,
     .max = INT32_MAX},
    {"min_index_interval", MODEL_OPTION_I32, AT(min_index_interval), 7, .number = 128, .min = 1,
     .max = INT32_MAX},
    {"read_repair", MODEL_OPTION_TEXT, AT(read_repair), 11, .text = LIT("BLOCKING")},
    {"transactional_mode", MODEL_OPTION_BOOL, AT(transactional), 0x10, .off = "off", .on = "full",
     .in_schema = MODEL_OPTION_UNLESS_DEFAULT},
    {"speculative_retry", MODEL_OPTION_TEXT, AT(speculative_retry), 9, .text = LIT("99p")},
};
const size_t model_table_option_count = BASE_COUNT(model_table_option_list);

void model_table_options_default(struct model_table_options *options)
{
    *options = (struct model_table_options){0};
    for (size_t i = 0; i < model_table_option_count; i++) {
        const struct model_table_option *option = &model_table_option_list[i];
        union model_table_option_ref at = model_table_option_get_ref(options, option);
        switch (option->kind) {
        case MODEL_OPTION_I32:
            *at.i32 = (int32_t)option->number;
            break;
        case MODEL_OPTION_DOUBLE:
            *at.number = option->number;
            break;
        case MODEL_OPTION_BOOL:
            *at.flag = option->number != 0;
            break;
        case MODEL_OPTION_TEXT:
            *at.text = option->text;
            break;
        case MODEL_OPTION_MAP:
            *at.map = option->map;
            break;
        }
    }
}

bool model_table_option_equal(const struct model_table_option *option,
                              const struct model_table_options *a,
                              const struct model_table_options *b)
{
    union model_table_option_ref x = model_table_option_get_ref(a, option),
                                 y = model_table_option_get_ref(b, option);
    switch (option->kind) {
    case MODEL_OPTION_I32:
        return *x.i32 == *y.i32;
    case MODEL_OPTION_DOUBLE:
        return *x.number == *y.number;
    case MODEL_OPTION_BOOL:
        return *x.flag == *y.flag;
    case MODEL_OPTION_TEXT:
        return base_slice_equal(*x.text, *y.text);
    case MODEL_OPTION_MAP:
        return model_options_equal(x.map, y.map);
    }
    return false;
}
