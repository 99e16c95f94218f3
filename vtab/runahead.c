/* Runahead execution, which predicts the lookups that a running statement will make on a table.
 * Processors use the same technique while they wait for memory, and programs while they wait for
 * disks.
 *
 * A lookup is the partition and clustering range that one xFilter call requests.
 *
 * The statement's text is executed a second time from within xFilter. In that run the table returns
 * no rows and records each lookup. This code neither reads the query plan nor parses SQL, so
 * everything outside the table (joins, subqueries, functions, ORDER BY) behaves as in the real
 * statement.
 *
 * 1. Only a statement that is safe to run twice qualifies: it must be read-only, and its functions
 *    must be built into SQLite or declared deterministic.
 * 2. SQLite does not report which running statement is the caller. It is taken to be the one whose
 *    runahead makes the current lookup at the same position in its sequence.
 * 3. A runahead is stopped by returning SQLITE_INTERRUPT from xFilter. For a read-only statement
 *    this has no side effects: the connection's transaction and its other cursors remain.
 * 4. A runahead may need rows of other Ringlet tables. Those are really read, and are predicted by
 *    a nested runahead, up to DEPTH_MAX levels. */
#include "vtab/prefetch.h"

#include <stdio.h>

enum {
    DEPTH_MAX = 2,
    STATEMENTS_MAX = 3, /* running statements to try, newest first */
    CURSORS_MAX = 3,    /* cursors with the same plan to try in one statement */
    LOOKUPS_SIZE_MAX = 8 << 20,
};

void vtabi_lookup_from_request(const struct vtabi_request *request, struct vtabi_lookup *out)
{
    *out = (struct vtabi_lookup){0};
    if (request->part_count != 1 || (!request->whole_partitions && request->range_count != 1))
        return;
    out->pkey = base_slice(request->keys.data + request->parts[0].at, request->parts[0].pkey_len);
    if (!request->whole_partitions)
        out->range = request->ranges[0];
}

struct vtabi_lookup vtabi_lookup_at(const struct vtabi_lookups *lookups, size_t i)
{
    BASE_ASSERT(i < lookups->count);
    const struct vtabi_lookup_span *span = &lookups->spans[i];
    const uint8_t *at = lookups->bytes.data + span->at;
    return (struct vtabi_lookup){
        {at, span->pkey_len},
        {{at + span->pkey_len, span->lo_len}, {at + span->pkey_len + span->lo_len, span->hi_len}}};
}

int vtabi_lookup_compare(const struct vtabi_lookup *a, const struct vtabi_lookup *b)
{
    int c = base_slice_compare(a->pkey, b->pkey);
    if (c == 0)
        c = base_slice_compare(a->range.lo, b->range.lo);
    return c ? c : base_slice_compare(a->range.hi, b->range.hi);
}

void vtabi_lookups_fini(struct vtabi_lookups *lookups)
{
    base_buf_fini(&lookups->bytes);
    free(lookups->spans);
    *lookups = (struct vtabi_lookups){0};
}

bool vtabi_runahead_is_target(struct vtabi_runahead *runahead, const struct vtabi_table *table,
                              int idx_num, const char *idx_str, bool first, unsigned *ordinal)
{
    if (runahead->table != table || runahead->idx_num != idx_num ||
        strcmp(runahead->idx_str, idx_str) != 0)
        return false;
    if (first)
        *ordinal = runahead->seen++;
    return runahead->ordinal == *ordinal;
}

int vtabi_runahead_count_other(struct vtabi_runahead *runahead)
{
    return runahead->other_lookups_left-- ? SQLITE_OK : SQLITE_INTERRUPT;
}

int vtabi_runahead_record(struct vtabi_runahead *runahead, const struct vtabi_request *request)
{
    struct vtabi_lookups *lookups = runahead->lookups;
    struct vtabi_lookup lookup;
    void *spans = lookups->spans;
    if (runahead->skip) {
        runahead->skip--;
        return SQLITE_OK;
    }
    vtabi_lookup_from_request(request, &lookup);
    int rc = base_array_reserve(&spans, &lookups->cap, lookups->count + 1, sizeof *lookups->spans);
    lookups->spans = spans;
    size_t at = lookups->bytes.len;
    const struct base_slice parts[] = {lookup.pkey, lookup.range.lo, lookup.range.hi};
    for (size_t i = 0; rc == BASE_OK && i < BASE_COUNT(parts); i++)
        rc = base_buf_put_slice(&lookups->bytes, parts[i]);
    if (rc == BASE_OK)
        lookups->spans[lookups->count++] = (struct vtabi_lookup_span){
            at, lookup.pkey.len, lookup.range.lo.len, lookup.range.hi.len};
    return rc == BASE_OK && lookups->count < runahead->wanted ? SQLITE_OK : SQLITE_INTERRUPT;
}

/* Returns true if extra calls of the function are harmless: it is deterministic, or built in and
 * not DIRECTONLY. `function_text` is the function as EXPLAIN prints it. */
static bool is_function_repeatable(sqlite3 *db, const char *function_text)
{
    static const char text[] =
        "SELECT min((builtin AND NOT flags & %d) OR (flags & %d) <> 0) FROM pragma_function_list "
        "WHERE name = '%.*q'";
    sqlite3_stmt *query = NULL;
    int len = (int)strcspn(function_text, "(");
    char *sql = sqlite3_mprintf(text, SQLITE_DIRECTONLY, SQLITE_DETERMINISTIC, len, function_text);
    bool repeatable = sql && sqlite3_prepare_v2(db, sql, -1, &query, NULL) == SQLITE_OK &&
                      sqlite3_step(query) == SQLITE_ROW && sqlite3_column_int(query, 0);
    sqlite3_finalize(query);
    sqlite3_free(sql);
    return repeatable;
}

/* Returns true if every function in the statement's bytecode is repeatable. */
static bool is_statement_repeatable(sqlite3 *db, const char *sql)
{
    sqlite3_stmt *program = NULL;
    char seen[64] = "";
    char *explain = sqlite3_mprintf("EXPLAIN %s", sql);
    bool is_safe = explain && sqlite3_prepare_v2(db, explain, -1, &program, NULL) == SQLITE_OK;
    int rc = SQLITE_ROW;
    while (is_safe && (rc = sqlite3_step(program)) == SQLITE_ROW) {
        const char *operation = (const char *)sqlite3_column_text(program, 1);
        const char *function_text = (const char *)sqlite3_column_text(program, 5);
        bool calls = operation && (strstr(operation, "Func") || strncmp(operation, "Agg", 3) == 0);
        if (!calls || !function_text || strcmp(function_text, seen) == 0)
            continue;
        is_safe = is_function_repeatable(db, function_text);
        snprintf(seen, sizeof seen, "%s", function_text);
    }
    sqlite3_finalize(program);
    sqlite3_free(explain);
    return is_safe && rc == SQLITE_DONE;
}

/* Runs one statement until it ends or enough lookups are recorded. Returns false if it is not safe
 * to repeat, cannot be prepared, or is not the caller because its first recorded lookup differs
 * from `current_lookup`. */
static bool record_lookups(struct vtabi_runahead *runahead, const char *sql,
                           const struct vtabi_lookup *current_lookup, bool *ended)
{
    struct vtabi_host *host = runahead->table->host;
    struct vtabi_lookups *lookups = runahead->lookups;
    int rc = SQLITE_ROW;
    lookups->count = 0;
    base_buf_reset(&lookups->bytes);
    if (!is_statement_repeatable(host->db, sql) ||
        sqlite3_prepare_v2(host->db, sql, -1, &runahead->statement, NULL) != SQLITE_OK)
        return false;
    host->runahead = runahead;
    while (rc == SQLITE_ROW)
        rc = sqlite3_step(runahead->statement);
    host->runahead = runahead->outer;
    sqlite3_finalize(runahead->statement);
    *ended = rc == SQLITE_DONE;
    if (lookups->count == 0)
        return false;
    const struct vtabi_lookup first = vtabi_lookup_at(lookups, 0);
    return vtabi_lookup_compare(&first, current_lookup) == 0;
}

/* Returns true if the statement is running, read-only and not an EXPLAIN. */
static bool is_candidate(sqlite3_stmt *statement)
{
    return sqlite3_stmt_busy(statement) && sqlite3_stmt_readonly(statement) &&
           !sqlite3_stmt_isexplain(statement);
}

/* Returns the number of full-scan and automatic-index steps that the statement has taken so far. */
static uint64_t count_scan_steps(sqlite3_stmt *statement)
{
    return (uint64_t)sqlite3_stmt_status(statement, SQLITE_STMTSTATUS_FULLSCAN_STEP, 0) +
           (uint64_t)sqlite3_stmt_status(statement, SQLITE_STMTSTATUS_AUTOINDEX, 0);
}

bool vtabi_run_ahead(const struct vtabi_table *table, int idx_num, const char *idx_str,
                     uint64_t skip, const struct vtabi_lookup *current_lookup, size_t wanted,
                     uint64_t steps_max, struct vtabi_lookups *out, bool *ended, bool *too_early)
{
    struct vtabi_host *host = table->host;
    struct vtabi_runahead *outer = host->runahead;
    struct vtabi_runahead runahead = {.outer = outer,
                                      .depth = outer ? outer->depth + 1 : 1,
                                      .table = table,
                                      .idx_num = idx_num,
                                      .idx_str = idx_str,
                                      .wanted = wanted,
                                      .lookups = out};
    bool found = false;
    *too_early = false;
    if (runahead.depth > DEPTH_MAX)
        return false;
    out->bytes.len_max = LOOKUPS_SIZE_MAX;
    sqlite3_stmt *next = outer ? outer->statement : sqlite3_next_stmt(host->db, NULL);
    for (int tried = 0; next && !found && tried < STATEMENTS_MAX;
         next = outer ? NULL : sqlite3_next_stmt(host->db, next)) {
        if (!is_candidate(next))
            continue;
        tried++;
        if (count_scan_steps(next) > steps_max) {
            *too_early = true;
            continue;
        }
        /* Substitute the bound parameter values into the text. */
        char *bound = sqlite3_bind_parameter_count(next) ? sqlite3_expanded_sql(next) : NULL;
        for (unsigned i = 0; !found && i < CURSORS_MAX; i++) {
            runahead.seen = 0;
            runahead.ordinal = i;
            runahead.skip = skip;
            runahead.other_lookups_left = skip + wanted;
            found =
                record_lookups(&runahead, bound ? bound : sqlite3_sql(next), current_lookup, ended);
            if (runahead.seen <= i)
                break;
        }
        sqlite3_free(bound);
    }
    return found;
}
