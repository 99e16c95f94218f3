/* Formats the results of admin_run() as text in nodetool's layout. The only input is the JSON
 * document, because the command-line program receives it over HTTP. Unknown statistics are printed
 * under their JSON key, so that an older program can show the result of a newer node. */
#include <math.h>
#include <stdio.h>

#include "base/c_locale.h"
#include "base/json.h"
#include "features/admin/render/render.h"

struct label {
    const char *key, *text;
};
static const struct label stats_labels[] = {
    {"read_count", "Read Count"},
    {"write_count", "Write Count"},
    {"sstable_count", "SSTable count"},
    {"sstables_in_each_level", "SSTables in each level"},
    {"space_used_live", "Space used (live)"},
    {"space_used_total", "Space used (total)"},
    {"sstable_compression_ratio", "SSTable Compression Ratio"},
    {"number_of_partitions_estimate", "Number of partitions (estimate)"},
    {"number_of_rows_estimate", "Number of rows (estimate)"},
    {"fenced_ranges", "Fenced token ranges"},
    {"tombstone_count", "Tombstone count"},
    {"memtable_row_count", "Memtable row count"},
    {"memtable_data_size", "Memtable data size"},
    {"memtable_switch_count", "Memtable switch count"},
    {"local_read_count", "Local read count"},
    {"local_write_count", "Local write count"},
    {"local_read_write_ratio", "Local read/write ratio"},
    {"pending_compactions", "Pending compactions"},
    {"compacted_bytes", "Compacted bytes"},
    {"bloom_filter_checks", "Bloom filter checks"},
    {"bloom_filter_false_positives", "Bloom filter false positives"},
    {"bloom_filter_false_ratio", "Bloom filter false ratio"},
    {"compacted_partition_maximum_bytes", "Compacted partition maximum bytes"},
    {"compacted_partition_mean_bytes", "Compacted partition mean bytes"},
    {"secondary_indexes_built", "Secondary indexes built"},
    {"space_used_by_secondary_indexes", "Space used by secondary indexes"},
    {"top_partitions", "Top partitions"},
};

void admini_put(struct admini_renderer *l, const char *fmt, ...)
{
    char line[1024];
    va_list ap;
    va_start(ap, fmt);
    base_vformat(line, sizeof line, fmt, ap);
    va_end(ap);
    if (l->rc == BASE_OK)
        l->rc = base_buf_put_str(l->out, line);
}

struct base_json_walk admini_begin_walk(struct base_slice json)
{
    struct base_json_walk walk;
    base_json_walk_begin(&walk, json);
    return walk;
}

bool admini_next_member(struct admini_renderer *l, struct base_json_walk *walk)
{
    bool more = false;
    if (l->rc == BASE_OK)
        l->rc = base_json_walk_next(walk, &more, l->err);
    return more;
}

bool admini_is_key(const struct base_json_walk *walk, const char *name)
{
    return base_slice_equal(walk->key.text, base_slice_str(name));
}

void admini_put_scalar(struct admini_renderer *l, struct base_slice value)
{
    struct base_json_reader reader;
    struct base_json_token token;
    if (value.len == 0) /* an older node does not report this value */
        value = BASE_SLICE_LIT("null");
    base_json_begin(&reader, value);
    if (l->rc == BASE_OK)
        l->rc = base_json_next(&reader, &token, l->err);
    if (l->rc != BASE_OK)
        return;
    l->rc = token.kind == BASE_JSON_STRING ? base_json_unescape(&token, l->out)
            : token.kind == BASE_JSON_NULL ? base_buf_put_u8(l->out, '?')
                                           : base_buf_put_slice(l->out, value);
}

void admini_put_column(struct admini_renderer *l, size_t width, struct base_slice value)
{
    size_t start = l->out->len;
    admini_put_scalar(l, value);
    if (l->rc != BASE_OK || width == 0)
        return;
    for (size_t n = base_utf8_count(base_slice(l->out->data + start, l->out->len - start));
         n < width; n++)
        admini_put(l, " ");
}

/* Appends the text of the placeholder {key:format}. */
static void put_member(struct admini_renderer *l, struct base_slice object, const char *key,
                       const char *format)
{
    if (format[0] == '#')
        admini_put(l, "%*.0f", atoi(format + 1), admini_get_number(object, key));
    else if (strcmp(format, "s") == 0)
        admini_put(l, "%s", admini_get_number(object, key) == 1 ? "" : "s");
    else if (strcmp(format, "size") == 0)
        admini_put(l, "%s", admini_get_size(object, key).text);
    else if (strcmp(format, "address") == 0)
        admini_put(l, "%s", admini_get_address(object, key).text);
    else
        admini_put_column(l, strtoul(format, NULL, 10), base_json_member(object, key));
}

void admini_put_members(struct admini_renderer *l, struct base_slice object, const char *pattern)
{
    for (const char *open; (open = strchr(pattern, '{'));) {
        char key[32], format[8] = "";
        const char *close = strchr(open, '}');
        const int fields = sscanf(open, "{%31[^:}]:%7[^}]", key, format);
        BASE_ASSERT(close && fields >= 1);
        admini_put(l, "%.*s", (int)(open - pattern), pattern);
        put_member(l, object, key, format);
        pattern = close + 1;
    }
    admini_put(l, "%s", pattern);
}

void admini_put_key(struct admini_renderer *l, const char *prefix,
                    const struct base_json_walk *walk)
{
    admini_put(l, "%s", prefix);
    if (l->rc == BASE_OK)
        l->rc = base_json_unescape(&walk->key, l->out);
}

struct admini_text admini_format_address(struct base_slice json_string)
{
    struct admini_text out;
    const int len = json_string.len >= 2 ? (int)json_string.len - 2 : 0;
    snprintf(out.text, sizeof out.text, "%.*s", len, len ? (const char *)json_string.data + 1 : "");
    char *port = strrchr(out.text, ':');
    if (port && strcmp(port, ":7000") == 0)
        *port = 0;
    return out;
}

struct admini_text admini_get_address(struct base_slice object, const char *key)
{
    return admini_format_address(base_json_member(object, key));
}

static double parse_number(struct base_slice value)
{
    char text[40] = "";
    if (value.len && value.len < sizeof text)
        memcpy(text, value.data, value.len);
    return base_strtod(text, NULL);
}

double admini_get_number(struct base_slice object, const char *key)
{
    return parse_number(base_json_member(object, key));
}

struct admini_text admini_get_size(struct base_slice object, const char *key)
{
    return admini_format_size(admini_get_number(object, key));
}

/* Formats a size as a number of bytes followed by `suffix`, or with a unit if the renderer uses
 * units. */
static struct admini_text format_bytes(const struct admini_renderer *l, double bytes,
                                       const char *suffix)
{
    struct admini_text out;
    snprintf(out.text, sizeof out.text, "%.0f%s", bytes, suffix);
    return l->uses_units ? admini_format_size(bytes) : out;
}

bool admini_is_true(struct base_slice object, const char *key)
{
    return base_slice_equal(base_json_member(object, key), BASE_SLICE_LIT("true"));
}

/* The tablestats command. */

static bool is_size(const struct base_json_walk *m)
{
    static const char *const keys[] = {"space_used_live",
                                       "space_used_total",
                                       "memtable_data_size",
                                       "compacted_bytes",
                                       "compacted_partition_maximum_bytes",
                                       "compacted_partition_mean_bytes",
                                       "space_used_by_secondary_indexes"};
    for (size_t i = 0; i < BASE_COUNT(keys); i++)
        if (admini_is_key(m, keys[i]))
            return true;
    return false;
}

/* Prints the JSON member `m` as one "label: value" line. */
static void put_stat(struct admini_renderer *l, const char *indent, const struct base_json_walk *m)
{
    const char *text = NULL;
    for (size_t i = 0; i < BASE_COUNT(stats_labels); i++)
        if (admini_is_key(m, stats_labels[i].key))
            text = stats_labels[i].text;
    if (text)
        admini_put(l, "%s%s: ", indent, text);
    else
        admini_put(l, "%s%.*s: ", indent, BASE_SLICE_ARG(m->key.text));
    if (l->uses_units && is_size(m))
        admini_put(l, "%s", admini_format_size(parse_number(m->value)).text);
    else
        admini_put_scalar(l, m->value);
    admini_put(l, "\n");
}

static void put_indexes(struct admini_renderer *l, struct base_slice indexes)
{
    ADMINI_FOREACH (l, index, indexes) {
        admini_put_key(l, "\t\tSecondary index ", &index);
        admini_put(l, ": %s, %s, %.0f entries\n",
                   admini_is_true(index.value, "built") ? "built" : "being built",
                   format_bytes(l, admini_get_number(index.value, "space_used"), " bytes").text,
                   admini_get_number(index.value, "entries"));
    }
}

/* Prints a list of top partitions. Unlike nodetool, it puts the key last, because it may be long.
 * A string inside a collection may have control characters, which must not reach the terminal. */
static void put_top_partitions(struct admini_renderer *l, struct base_slice list, bool has_sizes)
{
    bool is_first = true;
    ADMINI_FOREACH (l, partition, list) {
        const double value = parse_number(partition.value);
        if (is_first)
            admini_put(l, "\t\tTop partitions by %s:\n", has_sizes ? "size" : "tombstone count");
        is_first = false;
        if (has_sizes)
            admini_put(l, "\t\t  %12s  ", format_bytes(l, value, "").text);
        else
            admini_put(l, "\t\t  %12.0f  ", value);

        const size_t start = l->out->len;
        admini_put_key(l, "", &partition);
        for (uint8_t *at = l->out->data + start; at < l->out->data + l->out->len; at++)
            if (*at < 0x20)
                *at = '?';
        admini_put(l, "\n");
    }
}

static void put_tables(struct admini_renderer *l, struct base_slice tables)
{
    ADMINI_FOREACH (l, table, tables) {
        admini_put_key(l, "\t\tTable: ", &table);
        admini_put(l, "\n");
        ADMINI_FOREACH (l, stat, table.value) {
            const bool has_sizes = admini_is_key(&stat, "top_size_partitions");
            if (admini_is_key(&stat, "secondary_indexes"))
                put_indexes(l, stat.value);
            else if (has_sizes || admini_is_key(&stat, "top_tombstone_partitions"))
                put_top_partitions(l, stat.value, has_sizes);
            else if (!admini_is_key(&stat, "top_partitions_last_update"))
                put_stat(l, "\t\t", &stat);
        }
        admini_put(l, "\n");
    }
}

void admini_show_tablestats(struct admini_renderer *l, struct base_slice json)
{
    ADMINI_FOREACH (l, keyspace, json) {
        if (admini_is_key(&keyspace, "total_number_of_tables")) {
            admini_put(l, "Total number of tables: %.*s\n", BASE_SLICE_ARG(keyspace.value));
            continue;
        }
        admini_put(l, "----------------\n");
        admini_put_key(l, "Keyspace: ", &keyspace);
        admini_put(l, "\n");
        ADMINI_FOREACH (l, stat, keyspace.value) {
            if (admini_is_key(&stat, "tables"))
                put_tables(l, stat.value);
            else
                put_stat(l, "\t", &stat);
        }
    }
    admini_put(l, "----------------\n");
}

/* Sizes. */

struct admini_text admini_format_size(double bytes)
{
    static const char *const units[] = {"bytes", "KiB", "MiB", "GiB", "TiB"};
    size_t unit = 0;
    while (bytes >= 1024 && unit + 1 < BASE_COUNT(units)) {
        bytes /= 1024;
        unit++;
    }
    struct admini_text out;
    base_format(out.text, sizeof out.text, unit ? "%.2f %s" : "%.0f %s", bytes, units[unit]);
    return out;
}

/* The commands for flushes and compactions, and version. */

static void render_maintenance(struct admini_renderer *l, const char *done, struct base_slice json)
{
    admini_put(l, "%s %.0f table%s: %.0f SSTable%s before, %.0f now\n", done,
               ADMINI_COUNT_ARG(json, "tables"), ADMINI_COUNT_ARG(json, "sstables_before"),
               admini_get_number(json, "sstables_after"));
}

void admini_show_flush(struct admini_renderer *l, struct base_slice json)
{
    render_maintenance(l, "flushed", json);
}

void admini_show_cleanup(struct admini_renderer *l, struct base_slice json)
{
    render_maintenance(l, "cleaned", json);
}

void admini_show_compact(struct admini_renderer *l, struct base_slice json)
{
    render_maintenance(l, "compacted", json);
    if (admini_is_true(json, "lacked_space"))
        admini_put(l,
                   "warning: the disk is too full to merge all SSTables at once; free some space "
                   "and run compact again\n");
}

void admini_show_rebuild_index(struct admini_renderer *l, struct base_slice json)
{
    const double indexes = admini_get_number(json, "indexes");
    admini_put(l, "rebuilt %.0f %s of %.0f SSTable%s: %s\n", indexes,
               indexes == 1 ? "index" : "indexes", ADMINI_COUNT_ARG(json, "sstables"),
               admini_get_size(json, "bytes").text);
}

void admini_show_rewrite(struct admini_renderer *l, struct base_slice json)
{
    admini_put_members(
        l, json,
        "processed {tables:#} table{tables:s}: {bytes_before:size} in {sstables_before:#} "
        "SSTable{sstables_before:s} before, {bytes_after:size} in {sstables_after:#} now\n");
}

void admini_show_autocompaction(struct admini_renderer *l, struct base_slice json)
{
    const struct base_slice tables = base_json_member(json, "tables");
    if (!tables.len) {
        admini_put_members(l, json, "{status}\n");
        return;
    }
    admini_put(l, "%-24s %-32s %s\n", "Keyspace", "Table", "Status");
    ADMINI_FOREACH (l, table, tables) {
        admini_put_members(l, table.value, "{keyspace:24} {table:32}");
        admini_put(l, " %s\n", admini_is_true(table.value, "running") ? "running" : "not running");
    }
}

void admini_show_compactionthroughput(struct admini_renderer *l, struct base_slice json)
{
    admini_put(l, "Current compaction throughput: %.10g MiB/s\n",
               admini_get_number(json, "compaction_bytes_per_second") / (1 << 20));
}

/* Prints the tasks with the same columns as nodetool. */
void admini_show_compactionstats(struct admini_renderer *l, struct base_slice json)
{
    struct base_json_walk task;
    admini_put_members(l, json,
                       "concurrent compactors {concurrent_tasks:#10}\ncompactions completed "
                       "{compactions_completed:#10}\n");
    admini_put(l, "data compacted %23s\n",
               format_bytes(l, admini_get_number(json, "data_compacted"), " bytes").text);

    base_json_walk_begin(&task, base_json_member(json, "tasks"));
    for (bool first = true; admini_next_member(l, &task); first = false) {
        double completed = admini_get_number(task.value, "completed"),
               total = admini_get_number(task.value, "total");
        if (first)
            admini_put(l, "%-22s %-20s %-20s %14s %14s %-6s %s\n", "compaction type", "keyspace",
                       "table", "completed", "total", "unit", "progress");
        admini_put_members(l, task.value, "{kind:22} {keyspace:20} {table:20}");
        admini_put(l, " %14s %14s %-6s %.2f%%\n", format_bytes(l, completed, "").text,
                   format_bytes(l, total, "").text, "bytes",
                   total > 0 ? 100 * completed / total : 0);
    }
}

void admini_show_version(struct admini_renderer *l, struct base_slice json)
{
    admini_put_members(l, json, "ReleaseVersion: {release_version}\n");
}
