/* Measures SQL statements, and describes those that are slow or scan (slow_log.h). The text of a
 * statement is redacted here, so no value leaves the process. */
#include "vtab/connection/slow_log.h"

#include <ctype.h>
#include <inttypes.h>

#include "sql/token.h"
#include "vtab/schema/table.h"
#include "vtab/sqlite/statement.h"

/* A statement scans if it passes this many rows and tombstones of a whole table, or this many
 * tombstones under any plan. */
enum { SCAN_ITEMS_MIN = 100, SCAN_TOMBSTONES_MIN = 1000 };
#define SCAN_INTERVAL_NS UINT64_C(60000000000) /* between the lines of one prepared scan */
#define COARSE_TIMEOUT_MIN_NS UINT64_C(100000000)

static uint64_t get_timeout(const struct vtabi_link *link)
{
    return link && link->node ? node_get_slow_timeout(link->node) : 0;
}

/* Returns true if a token may be a value. SQLite takes a name in double quotes for a string if no
 * column has it, so only the names of the table and its columns are known to be harmless. */
static bool may_be_value(const struct vtabi_table *table, struct base_slice token)
{
    if (token.data[0] != '"')
        return token.data[0] == '\'' || isdigit(token.data[0]) || sql_token_is(token, "true") ||
               sql_token_is(token, "false");

    for (int i = 0; i < table->column_count; i++)
        if (sql_may_be_name(token, table->declared[i].name))
            return false;
    return !sql_may_be_name(token, base_slice_str(table->name));
}

/* Appends `text` without its comments, and with a question mark for each literal. Returns false if
 * it has stopped early. It does so when `out` is full, and at a parenthesis whose contents do not
 * follow SQL's rules: the arguments of a virtual table, or the suffix of a parameter `$name(…)`. */
static bool put_redacted(struct base_buf *out, const struct vtabi_table *table,
                         struct base_slice text)
{
    bool in_number = false, in_parameter = false, is_definition = false;

    for (struct base_slice token, last = {0}; (token = sql_next_token(&text)).len; last = token) {
        const bool follows_space = last.len && last.data + last.len < token.data;
        const uint8_t first = token.data[0];

        /* The tokenizer splits a number at its point and at the sign of its exponent. */
        if (in_number && !follows_space &&
            (first == '.' || isalnum(first) ||
             (strchr("+-", first) && strchr("eE", token.data[-1]))))
            continue;
        if (first == '(' && (is_definition || (in_parameter && !follows_space)))
            return false;

        in_number = isdigit(first);
        in_parameter =
            strchr("$@:#", first) || (in_parameter && !follows_space && sql_is_word_byte(first));
        is_definition |= sql_token_is(token, "virtual") && sql_token_is(last, "create");

        base_buf_add(out, " ", follows_space);
        base_buf_add_slice(out, may_be_value(table, token) ? BASE_SLICE_LIT("?") : token);
        if (base_buf_end(out) != BASE_OK)
            return false;
    }
    return true;
}

static void log_statement(const struct vtabi_usage *usage, const struct vtabi_table *table,
                          const char *plan, enum node_slow_kind kind, uint64_t elapsed_ns)
{
    const struct vtabi_link *link = table->link;
    char bytes[NODE_SLOW_LINE_MAX];
    struct base_buf line = base_buf_fixed(bytes, sizeof bytes - sizeof " ...");
    uint64_t omitted;

    if (!table->binding || node_is_forked(link->node) ||
        !node_admit_slow_line(link->node, kind, &omitted))
        return;

    const struct model_table *schema = table->binding->table;
    base_buf_addf(
        &line, "%s statement: %" PRIu64 " ms, table %.*s.%.*s, plan [%s], %" PRIu64 " rows, ",
        kind == NODE_SLOW_SQL ? "slow" : "scanning", elapsed_ns / 1000000,
        BASE_SLICE_ARG(schema->keyspace), BASE_SLICE_ARG(schema->name), plan, usage->rows);
    if (usage->has_uncounted_tombstones)
        base_buf_add_str(&line, "tombstones unknown");
    else
        base_buf_addf(&line, "%" PRIu64 " tombstones", usage->tombstones);
    if (omitted)
        base_buf_addf(&line, ", %" PRIu64 " earlier statements were not logged", omitted);
    base_buf_add_str(&line, usage->has_failed ? ", failed: " : ": ");

    const bool is_whole =
        put_redacted(&line, table, vtabi_find_caller(table->host->db, table->name));
    strcpy(bytes + line.len, is_whole ? "" : " ...");

    sqlite3_log(SQLITE_NOTICE, "ringlet: %s", bytes);
    node_log_statement(link->session, base_slice_str(bytes), !usage->has_failed);
}

void vtabi_usage_begin(struct vtabi_usage *usage, const struct vtabi_link *link)
{
    usage->began_ns = node_get_monotonic_ns(get_timeout(link) >= COARSE_TIMEOUT_MIN_NS);
}

void vtabi_usage_end(struct vtabi_usage *usage, const struct vtabi_table *table, const char *plan,
                     uint64_t *quiet_until_ns)
{
    const uint64_t timeout_ns = get_timeout(table->link), began_ns = usage->began_ns;
    usage->began_ns = 0;
    if (!began_ns || !timeout_ns)
        return;

    const uint64_t now_ns = node_get_monotonic_ns(timeout_ns >= COARSE_TIMEOUT_MIN_NS);
    const uint64_t elapsed_ns = now_ns > began_ns ? now_ns - began_ns : 0;
    const bool has_scanned =
        usage->tombstones >= SCAN_TOMBSTONES_MIN ||
        (usage->is_full_scan && usage->rows + usage->tombstones >= SCAN_ITEMS_MIN);

    if (elapsed_ns > timeout_ns) {
        log_statement(usage, table, plan, NODE_SLOW_SQL, elapsed_ns);
    } else if (has_scanned && now_ns >= *quiet_until_ns) {
        *quiet_until_ns = now_ns + SCAN_INTERVAL_NS;
        log_statement(usage, table, plan, NODE_SLOW_SCAN, elapsed_ns);
    }
}
