/* Table option descriptors (model/schema/schema.h). Each entry describes one option completely; code
 * that reads, writes, copies, prints or sets options iterates over this list. */
#include "model/schema/schema.h"

#define LIT(text) BASE_SLICE_LIT(text)
#define MAP(items)                                                                                 \
    {                                                                                              \
        items, BASE_COUNT(items)                                                                   \
    }
#define AT(member) offsetof(struct base_table_options, member)

static const struct base_option caching[] = {{LIT("keys"), LIT("ALL")},
                                             {LIT("rows_per_partition"), LIT("NONE")}};
static const struct base_option compaction[] = {{LIT("class"), LIT("SizeTieredCompactionStrategy")},
                                                {LIT("max_threshold"), LIT("32")},
                                                {LIT("min_threshold"), LIT("4")}};
static const struct base_option compression[] = {{LIT("chunk_length_in_kb"), LIT("16")},
                                                 {LIT("class"), LIT("LZ4Compressor")}};

/* The entries are in the order that DESCRIBE prints them. Each starts with the name, the kind, the
 * member's offset and `stored`. That fourth field is the option's 1-based position in the catalog
 * encoding or, for a BOOL, its bit in the flags byte (docs/formats/catalog.md). */
const struct base_table_option base_table_option_list[] = {
    {"additional_write_policy", BASE_OPTION_TEXT, AT(additional_write_policy), 10,
     .text = LIT("99p")},
    {"allow_auto_snapshot", BASE_OPTION_BOOL, AT(allow_auto_snapshot), 0x02, .number = true,
     .in_schema = BASE_OPTION_UNLESS_DEFAULT},
    {"bloom_filter_fp_chance", BASE_OPTION_DOUBLE, AT(bloom_filter_fp_chance), 4, .number = 0.01},
    {"caching", BASE_OPTION_MAP, AT(caching), 13, .map = MAP(caching)},
    {"cdc", BASE_OPTION_BOOL, AT(cdc), 0x01, .in_schema = BASE_OPTION_UNLESS_DEFAULT},
    {"comment", BASE_OPTION_TEXT, AT(comment), 1, .text = LIT("")},
    {"compaction", BASE_OPTION_MAP, AT(compaction), 14, .map = MAP(compaction),
     .package = "org.apache.cassandra.db.compaction"},
    {"compression", BASE_OPTION_MAP, AT(compression), 15, .map = MAP(compression),
     .package = "org.apache.cassandra.io.compress"},
    {"memtable", BASE_OPTION_TEXT, AT(memtable), 12, .text = LIT("default"),
     .in_schema = BASE_OPTION_UNLESS_DEFAULT},
    {"crc_check_chance", BASE_OPTION_DOUBLE, AT(crc_check_chance), 5, .number = 1},
    {"default_time_to_live", BASE_OPTION_I32, AT(default_time_to_live_s), 2, .max = 630720000},
    {"extensions", BASE_OPTION_MAP, AT(extensions), 16, .map = {NULL, 0}},
    {"gc_grace_seconds", BASE_OPTION_I32, AT(gc_grace_s), 3, .number = 864000, .max = INT32_MAX},
    {"incremental_backups", BASE_OPTION_BOOL, AT(incremental_backups), 0x04, .number = true,
     .in_schema = BASE_OPTION_UNLESS_DEFAULT},
    {"max_index_interval", BASE_OPTION_I32, AT(max_index_interval), 8, .number = 2048, .min = 1,
     .max = INT32_MAX},
    {"memtable_flush_period_in_ms", BASE_OPTION_I32, AT(memtable_flush_period_ms), 6,
     .max = INT32_MAX},
    {"min_index_interval", BASE_OPTION_I32, AT(min_index_interval), 7, .number = 128, .min = 1,
     .max = INT32_MAX},
    {"read_repair", BASE_OPTION_TEXT, AT(read_repair), 11, .text = LIT("BLOCKING")},
    {"transactional_mode", BASE_OPTION_BOOL, AT(transactional), 0x10, .off = "off", .on = "full",
     .in_schema = BASE_OPTION_UNLESS_DEFAULT},
    {"speculative_retry", BASE_OPTION_TEXT, AT(speculative_retry), 9, .text = LIT("99p")},
};
const size_t base_table_option_count = BASE_COUNT(base_table_option_list);

void base_table_options_default(struct base_table_options *options)
{
    *options = (struct base_table_options){0};
    for (size_t i = 0; i < base_table_option_count; i++) {
        const struct base_table_option *option = &base_table_option_list[i];
        union base_table_option_ref at = base_table_option_get_ref(options, option);
        switch (option->kind) {
        case BASE_OPTION_I32:
            *at.i32 = (int32_t)option->number;
            break;
        case BASE_OPTION_DOUBLE:
            *at.number = option->number;
            break;
        case BASE_OPTION_BOOL:
            *at.flag = option->number != 0;
            break;
        case BASE_OPTION_TEXT:
            *at.text = option->text;
            break;
        case BASE_OPTION_MAP:
            *at.map = option->map;
            break;
        }
    }
}

bool base_table_option_equal(const struct base_table_option *option,
                             const struct base_table_options *a, const struct base_table_options *b)
{
    union base_table_option_ref x = base_table_option_get_ref(a, option),
                                y = base_table_option_get_ref(b, option);
    switch (option->kind) {
    case BASE_OPTION_I32:
        return *x.i32 == *y.i32;
    case BASE_OPTION_DOUBLE:
        return *x.number == *y.number;
    case BASE_OPTION_BOOL:
        return *x.flag == *y.flag;
    case BASE_OPTION_TEXT:
        return base_slice_equal(*x.text, *y.text);
    case BASE_OPTION_MAP:
        return base_options_equal(x.map, y.map);
    }
    return false;
}
