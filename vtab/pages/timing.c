/* Times the statements on a replicated database for the slow-query log (docs/design/sql.md).
 *
 * The file's lock times a transaction, which outside BEGIN is one statement. Only SQLite's profile
 * callback can time the statements within a transaction. The application may replace that callback
 * at any time, so the lock leaves a transaction to it only after it has reported a statement. */
#include <inttypes.h>

#include "model/sql/text/token.h"
#include "node/client.h"
#include "vtab/pages/pages_private.h"
#include "vtab/sqlite/peek.h"
#include "vtab/sqlite/slow_line.h"
#include "vtab/sqlite/statement.h"

/* Selects all objects of the schema and the columns of its tables, for vtabi_peek_names(). */
#define ALL_NAMES                                                                                  \
    "1 UNION ALL SELECT c.name FROM sqlite_schema s, pragma_table_xinfo(s.name) c WHERE "          \
    "s.rootpage"

static uint64_t get_timeout(const struct vtabi_file *file)
{
    return file->client && !node_is_forked(file->config.node)
               ? node_get_slow_timeout(file->config.node)
               : 0;
}

static bool is_slow(const struct vtabi_file *file, uint64_t elapsed_ns)
{
    return elapsed_ns && get_timeout(file) && elapsed_ns > get_timeout(file);
}

static uint64_t get_now(const struct vtabi_file *file)
{
    return node_get_monotonic_ns(get_timeout(file) >= VTABI_COARSE_TIMEOUT_MIN_NS);
}

/* Implements vtabi_slow_line.is_name for the output of vtabi_peek_names(). */
static bool is_name(const void *ctx, struct base_slice token)
{
    const struct base_buf *names = ctx;
    for (size_t at = 0; at < names->len; at += strlen((char *)names->data + at) + 1)
        if (sql_may_be_name(token, base_slice_str((char *)names->data + at)))
            return true;
    return false;
}

static void log_statement(struct vtabi_file *file, struct base_slice text, const char *scope,
                          uint64_t elapsed_ns)
{
    BASE_AUTO_BUF(names, VTABI_BUF_MAX);
    struct vtabi_slow_line line = {.text = text, .is_name = is_name, .ctx = &names};
    struct node_session *session;
    if (!text.len || !node_admit_slow_line(file->config.node, NODE_SLOW_SQL, &line.omitted) ||
        node_session_new(file->config.node, &session, NULL) != BASE_OK)
        return;

    /* After a failure of the cluster, another request would only make the application wait. */
    line.has_failed = file->error_count != file->timed_error_count;
    line.may_wait = !line.has_failed || file->error.code == BASE_E_BUSY;
    if (file->lock && line.may_wait && memchr(text.data, '"', text.len))
        (void)!vtabi_peek_names(file->handle, ALL_NAMES, &names, NULL);

    char heading[160];
    snprintf(heading, sizeof heading, "slow statement: %" PRIu64 " ms, database %s%s",
             elapsed_ns / 1000000, file->config.keyspace, scope);
    line.heading = base_slice_str(heading);
    vtabi_write_slow_line(session, &line);

    node_session_free(session);
}

void vtabi_timing_begin(struct vtabi_file *file)
{
    file->began_ns = get_now(file);
    file->timed_error_count = file->error_count;
    file->is_profiled = false;
}

void vtabi_timing_end(struct vtabi_file *file)
{
    const uint64_t now_ns = get_now(file), elapsed_ns = now_ns - file->began_ns;
    if (!file->is_profiled && now_ns > file->began_ns && is_slow(file, elapsed_ns))
        log_statement(file, vtabi_find_caller(*file->db, ""), ", whole transaction", elapsed_ns);
}

/* The file is looked up each time, because sqlite3_deserialize() can close it. SQLite reads the
 * wall clock, so its difference may be negative. */
static void on_profile(void *db, const char *text, sqlite3_uint64 elapsed_ns)
{
    struct vtabi_file *file = vtabi_file_find(db, NULL);
    if (!file || (!file->lock && !file->is_profiled))
        return;

    if (elapsed_ns <= INT64_MAX && is_slow(file, elapsed_ns))
        log_statement(file, base_slice_str(text), "", elapsed_ns);
    file->timed_error_count = file->error_count;
    file->is_profiled = file->lock != SQLITE_LOCK_NONE;
}

void vtabi_profile_statements(sqlite3 *db)
{
    if (sqlite3_api->profile) /* SQLITE_OMIT_DEPRECATED removes it */
        sqlite3_profile(db, on_profile, db);
}
