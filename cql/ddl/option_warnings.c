/* Client warnings for the table options that are validated, stored and shown, but have no effect. A
 * default value causes no warning, so the output of DESCRIBE can be executed without any. */

#include "cql/core/ast.h"
#include "cql/ddl/ddl_private.h"
#include "model/schema/sql_definition.h"
#include "model/schema/table_options.h"
#include "model/schema/tombstone_gc.h"

static const char *const ignored_options[] = {
    "additional_write_policy", "crc_check_chance", "incremental_backups",
    "max_index_interval",      "memtable",         "min_index_interval",
};

/* The size of a comma-separated list. It has space for all names that this file adds. */
enum { NAMES_SIZE = 320 };

static bool has_default_value(const char *name, const struct model_table_options *options)
{
    struct model_table_options defaults;
    model_table_options_default(&defaults);
    const struct model_table_option *option = model_table_option_list;
    while (strcmp(option->name, name) != 0)
        option++;
    return model_table_option_equal(option, options, &defaults);
}

static void check_compression(struct cqli_analysis *a, const struct model_options *map,
                              char names[NAMES_SIZE])
{
    const struct base_slice chunk_length = model_options_get(map, "chunk_length_in_kb");
    int64_t kb;
    if (chunk_length.data && cqli_slice_to_i64(chunk_length, &kb) && kb > CQLI_CHUNK_KB_MAX)
        cqli_ddl_warn(a, "chunk_length_in_kb has no effect above %d: blocks will have %d KiB",
                      CQLI_CHUNK_KB_MAX, CQLI_CHUNK_KB_MAX);
    if (model_options_get(map, "min_compress_ratio").data) /* 0 is not stored */
        cqli_append_name(names, NAMES_SIZE, BASE_SLICE_LIT("min_compress_ratio"));
    if (model_options_get(map, "lz4_high_compressor_level").data &&
        !base_slice_equal(model_options_get(map, "lz4_compressor_type"), BASE_SLICE_LIT("high")))
        cqli_ddl_warn(a, "lz4_high_compressor_level has no effect unless lz4_compressor_type is "
                         "'high'");
}

void cqli_warn_of_ignored_options(struct cqli_analysis *a, const struct cql_property *properties,
                                  const struct model_table_options *options)
{
    const struct model_options *extensions = &options->extensions;
    size_t known_extensions = model_options_get(extensions, MODEL_TOMBSTONE_GC_KEY).data ? 1 : 0;
    for (size_t i = 0; i < extensions->count; i++)
        known_extensions += model_is_sql_extension(extensions->items[i].key);

    char names[NAMES_SIZE] = "";
    for (const struct cql_property *p = properties; p; p = p->next) {
        for (size_t i = 0; i < BASE_COUNT(ignored_options); i++)
            if (base_slice_equal(p->name, base_slice_str(ignored_options[i])) &&
                !has_default_value(ignored_options[i], options))
                cqli_append_name(names, sizeof names, p->name);
        if (base_slice_equal(p->name, BASE_SLICE_LIT("compression")))
            check_compression(a, &options->compression, names);
        if (base_slice_equal(p->name, BASE_SLICE_LIT("extensions")) &&
            extensions->count > known_extensions)
            cqli_append_name(names, sizeof names, p->name);
    }

    if (names[0])
        cqli_ddl_warn(a,
                      !strchr(names, ',') ? "The table option %s is stored but has no effect"
                                          : "The table options %s are stored but have no effect",
                      names);
}

void cqli_ignore_fast_path(struct cqli_analysis *a, const struct cql_term *value)
{
    if (!base_slice_equal_nocase(value->text, BASE_SLICE_LIT("simple")) &&
        !base_slice_equal_nocase(value->text, BASE_SLICE_LIT("keyspace")))
        cqli_ddl_warn(a, "The option fast_path has no effect and is not stored");
}
