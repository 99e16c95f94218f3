/* Query tracing for TRACING and SHOW SESSION. Reads a session and its events from system_traces and
 * prints them as a table. */
#include "cli/shell/shell_private.h"
#include "cli/text/format.h"
#include "model/row/multicell.h"
#include "model/type/type.h"

#include <time.h>
#include <unistd.h>

enum { WAIT_MS_MAX = 10000 };

/* A row of system_traces.sessions. The session is complete once its duration has been written. */
struct session {
    char id[37];
    bool found, complete;
    char client[64], coordinator[64];
    struct base_slice request;
    int32_t duration_us;
    int64_t started_ms;
};

static void format_inet(struct base_slice value, char out[64])
{
    BASE_AUTO_BUF(text, 256);
    out[0] = 0;
    if (model_value_to_text(model_type_scalar(MODEL_TYPE_INET), value, &text, NULL) == BASE_OK)
        snprintf(out, 64, "%.*s", BASE_SLICE_ARG(base_buf_view(&text)));
}

static int load_session(struct cli_shell *shell, struct base_arena *arena, struct session *s,
                        struct base_err *err)
{
    struct base_reader rows;
    struct cql_value cells[5];
    BASE_TRY(cli_shell_select(shell, arena, 5, &rows, err,
                              "SELECT client, coordinator, duration, request, started_at FROM "
                              "system_traces.sessions WHERE session_id = %s",
                              s->id));
    s->found = cql_next_row(&rows, cells, 5);
    if (!s->found)
        return BASE_OK;
    format_inet(cells[0].bytes, s->client);
    format_inet(cells[1].bytes, s->coordinator);
    s->complete = cells[2].bytes.len == 4;
    s->duration_us = s->complete ? (int32_t)base_get_be32(cells[2].bytes.data) : 0;
    s->request = cells[3].bytes;
    s->started_ms = cells[4].bytes.len == 8 ? (int64_t)base_get_be64(cells[4].bytes.data) : 0;
    return BASE_OK;
}

/* Formats Unix microseconds as local time, in the format of Python's datetime. */
static void format_time(int64_t us, char out[48])
{
    time_t s = (time_t)(us / 1000000);
    struct tm tm;
    localtime_r(&s, &tm);
    size_t n = strftime(out, 48, "%Y-%m-%d %H:%M:%S", &tm);
    snprintf(out + n, 48 - n, ".%06d", (int)(us % 1000000));
}

/* Returns the time of a timeuuid in Unix microseconds. */
static int64_t timeuuid_to_us(struct base_slice uuid)
{
    return uuid.len == 16 ? model_list_position_ticks(*(const struct base_uuid *)uuid.data) / 10
                          : 0;
}

static void add_row(struct cli_table *table, struct base_slice activity, int64_t us,
                    const char *source, const char *elapsed, const char *client)
{
    char when[48];
    format_time(us, when);
    cli_table_add_name(table, activity, CLI_YELLOW);
    cli_table_add_name(table, base_slice_str(when), CLI_YELLOW);
    cli_table_add_name(table, base_slice_str(source), CLI_YELLOW);
    cli_table_add_name(table, base_slice_str(elapsed), CLI_GREEN);
    cli_table_add_name(table, base_slice_str(client), CLI_YELLOW);
}

/* Adds a table row for each event of the session, and sets `*count` to the number of events. */
static int add_events(struct cli_shell *shell, struct base_arena *arena, struct cli_table *table,
                      const struct session *s, size_t *count, struct base_err *err)
{
    struct base_reader rows;
    struct cql_value cells[5];

    BASE_TRY(cli_shell_select(shell, arena, 5, &rows, err,
                              "SELECT activity, event_id, source, source_elapsed, thread FROM "
                              "system_traces.events WHERE session_id = %s",
                              s->id));

    for (*count = 0; cql_next_row(&rows, cells, 5); ++*count) {
        char source[64], elapsed[16] = "--";
        struct base_buf activity;
        base_buf_init_in_arena(&activity, arena, 1 << 20);
        format_inet(cells[2].bytes, source);
        if (cells[3].bytes.len == 4)
            snprintf(elapsed, sizeof elapsed, "%d", (int32_t)base_get_be32(cells[3].bytes.data));

        BASE_TRY(base_buf_printf(&activity, "%.*s [%.*s]", BASE_SLICE_ARG(cells[0].bytes),
                                 BASE_SLICE_ARG(cells[4].bytes)));
        add_row(table, base_buf_view(&activity), timeuuid_to_us(cells[1].bytes), source, elapsed,
                s->client);
    }
    return BASE_OK;
}

static int show_trace(struct cli_shell *shell, struct base_arena *arena, const struct session *s,
                      struct base_err *err)
{
    static const char *const names[] = {"activity", "timestamp", "source", "source_elapsed",
                                        "client"};
    struct cli_table table;
    char elapsed[16];
    size_t events = 0;

    cli_table_init(&table, BASE_COUNT(names), shell->colours);
    for (size_t i = 0; i < BASE_COUNT(names); i++)
        cli_table_add_name(&table, base_slice_str(names[i]), CLI_MAGENTA);

    add_row(&table, s->request, s->started_ms * 1000, s->coordinator, "0", s->client);
    int rc = add_events(shell, arena, &table, s, &events, err);
    snprintf(elapsed, sizeof elapsed, "%d", s->duration_us);
    if (s->complete)
        add_row(&table, BASE_SLICE_LIT("Request complete"), s->started_ms * 1000 + s->duration_us,
                s->coordinator, elapsed, s->client);

    rc = rc == BASE_OK ? table.rc : rc;
    if (rc == BASE_OK && events == 0) {
        cli_shell_fail(shell, "No rows for session %s found.", s->id);
    } else if (rc == BASE_OK) {
        fprintf(shell->out, "\n%sTracing session: %s%s\n\n", shell->colours ? CLI_MAGENTA : "",
                shell->colours ? CLI_PLAIN : "", s->id);
        cli_table_print(&table, shell->out, true, shell->tty);
        putc('\n', shell->out);
    }

    cli_table_fini(&table);
    return rc == BASE_OK || base_err_text(err)[0] ? rc
                                                  : base_err_set(err, rc, "the trace is too large");
}

void cli_shell_show_trace(struct cli_shell *shell, struct base_uuid id, bool wait)
{
    BASE_AUTO_ARENA(arena);
    struct base_err err = {0};
    struct session s = {0};

    base_uuid_print(id, s.id);
    int rc = load_session(shell, &arena, &s, &err);

    for (int waited = 0, pause = 2;
         rc == BASE_OK && wait && !s.complete && waited < WAIT_MS_MAX && !cli_interrupted;
         pause = pause * 2 < WAIT_MS_MAX - waited ? pause * 2 : WAIT_MS_MAX - waited) {
        usleep((unsigned)pause * 1000);
        waited += pause;
        base_arena_reset(&arena);
        rc = load_session(shell, &arena, &s, &err);
    }

    if (rc == BASE_OK && !s.found)
        cli_shell_fail(shell, "Session %s wasn't found.", s.id);
    else if (rc == BASE_OK && wait && !s.complete && !cli_interrupted)
        fprintf(
            shell->out,
            "Statement trace did not complete within %d seconds; trace data may be incomplete.\n",
            WAIT_MS_MAX / 1000);

    if (rc == BASE_OK && s.found)
        rc = show_trace(shell, &arena, &s, &err);
    if (rc != BASE_OK)
        cli_shell_fail(shell, "Unable to fetch query trace: %s", err.text);
}
