/* The arguments and the output of `ringlet push`. features/push/ does the work.
 *
 * The store is open only during a round of passes. The application therefore becomes its owner and
 * writes at full speed, whichever program has started first. The target stays connected. */
#include <getopt.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/checksum.h"
#include "base/json.h"
#include "cli/core/command.h"
#include "cli/core/wait.h"
#include "features/backup/backup.h"
#include "features/push/request.h"
#include "model/sql/text/pushed.h"
#include "node/client.h"

enum { SLEEP_SLICE_MS = 100, LINE_LEN_MAX = 1 << 24 };

/* A table on the command line. */
struct table_job {
    const char *name;
    struct push_options options;
    uint64_t error_hash; /* of the error that was reported last; 0 after a success */
};

struct job {
    const struct cli_options *options;
    struct push_request request;
    const char *source;
    int64_t every_us; /* 0 for a single pass */
    bool forgets, shows_status;
    struct table_job *tables;
    size_t table_count;
    struct push_target *target;
    struct node_session *device;
    struct base_buf line;
};

/* The device. */

static int open_device(struct job *job, struct base_err *err)
{
    char dir[PATH_MAX], store[PATH_MAX + 8];
    struct node_config config = {.dir = dir};
    snprintf(dir, sizeof dir, "%s%s", job->source,
             cli_is_database_file(job->source) ? BACKUP_STORE_SUFFIX : "");
    snprintf(store, sizeof store, "%s/store", dir);
    if (access(store, F_OK) != 0) /* node_open() would create it */
        return base_err_errno(err, "open data directory", dir);

    BASE_TRY(cli_open_session(job->options, &config, cli_is_interrupted, &job->device, err));
    return job->shows_status ? BASE_OK : node_prepare_write(job->device, err);
}

/* Returns the table with this name in SQL, or else with the CQL name KEYSPACE.TABLE, or NULL. A
 * name that several keyspaces have refers to the default keyspace. */
static const struct model_table *find_table(const struct model_schema *schema, const char *name)
{
    const struct model_table *found = NULL;
    size_t count = 0;
    for (size_t i = 0; i < schema->table_count; i++) {
        const struct model_table *table = schema->tables_by_id[i];
        if (!base_slice_equal_nocase(push_get_sql_name(table), base_slice_str(name)))
            continue;
        if (base_slice_equal(table->keyspace, BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE)))
            return table;
        found = count++ ? NULL : table;
    }

    return found ? found : model_schema_resolve_table(schema, base_slice_str(name), "", NULL);
}

/* Passes. */

static void show_progress(void *ctx, const struct push_report *report)
{
    const struct table_job *table = ctx;
    fprintf(stderr, "%s: %llu rows sent\033[K\r", table->name,
            (unsigned long long)report->sent_rows);
}

static int run_pass(struct job *job, struct table_job *table_job, struct push_report *report,
                    struct base_err *err)
{
    if (!job->device)
        BASE_TRY(open_device(job, err));

    struct model_schema *schema = node_schema(node_session_node(job->device));
    const struct model_table *table = find_table(schema, table_job->name);
    int rc;
    if (!table) {
        rc = base_err_set(err, BASE_E_NOTFOUND,
                          "no such Ringlet table in %s; specify its name in SQL, or KEYSPACE.TABLE",
                          job->source);
    } else if (job->forgets) {
        rc = push_forget(job->device, table, err);
    } else {
        const struct node_cql_name name = push_get_target_name(table);
        rc = push_run(job->device, table, job->target, base_slice_str(name.text),
                      &table_job->options, report, err);
    }
    model_schema_release(schema);
    return rc;
}

/* A named value in the output. */
struct member {
    const char *name;
    uint64_t number;
    struct base_slice text; /* replaces `number` unless its data is NULL */
};

/* Prints the members as one JSON object, or else as a line of names and values. */
static int print_record(struct job *job, struct base_slice table, const struct member *members,
                        size_t count)
{
    struct base_json_writer json;
    struct base_buf *line = &job->line;
    base_buf_reset(line);
    base_json_writer_init(&json, line);
    if (job->options->json) {
        base_json_open_object(&json, NULL);
        base_json_string(&json, "table", table);
    } else {
        base_buf_addf(line, "%.*s:", BASE_SLICE_ARG(table));
    }

    for (const struct member *m = members; m < members + count; m++) {
        if (job->options->json && m->text.data)
            base_json_string(&json, m->name, m->text);
        else if (job->options->json)
            base_json_u64(&json, m->name, m->number);
        else if (!m->text.data)
            base_buf_addf(line, "%s %s %llu", m > members ? "," : "", m->name,
                          (unsigned long long)m->number);
        else if (m->text.len)
            base_buf_addf(line, "%s %s %.*s", m > members ? "," : "", m->name,
                          BASE_SLICE_ARG(m->text));
    }

    if (job->options->json)
        base_json_close_object(&json);
    BASE_TRY(job->options->json ? base_json_finish(&json) : base_buf_end(line));
    printf("%.*s\n", BASE_SLICE_ARG(*line));
    (void)!fflush(stdout);
    return BASE_OK;
}

/* Makes a pass and reports it. Returns false if it has failed or has set rows aside. Sets
 * *was_cut_short if it has failed after some progress. */
static bool push_table(struct job *job, struct table_job *table, bool *was_cut_short)
{
    struct base_err err = {0};
    struct push_report report = {0};
    const int rc = run_pass(job, table, &report, &err);
    if (table->options.on_progress)
        fputs("\033[K", stderr);

    /* These options apply once. A pass that has got as far as sending rows has acted on them. */
    if (rc == BASE_OK || report.sent_rows)
        table->options.retries_rejected = table->options.discards_rejected = false;
    table->options.is_confirmed &= !report.has_made_contact;
    table->options.adopts &= !report.has_made_contact;
    table->options.resends &= !report.has_made_contact;
    *was_cut_short |= rc != BASE_OK && report.sent_rows;

    const struct member members[] = {{"sent", report.sent_rows, {0}},
                                     {"rejected", report.rejected_rows, {0}},
                                     {"expired", report.expired_rows, {0}},
                                     {"freed", report.freed_rows, {0}}};
    if (report.sent_rows || report.rejected_rows || report.expired_rows || report.freed_rows ||
        (rc == BASE_OK && !job->forgets && (!job->every_us || table->error_hash)))
        (void)print_record(job, base_slice_str(table->name), members, BASE_COUNT(members));
    if (report.rejected_rows)
        fprintf(stderr, "ringlet: %s: rows were set aside; --status shows the reasons\n",
                table->name);
    for (size_t i = 0; i < report.warning_count; i++)
        fprintf(stderr, "ringlet: %s: warning: %s\n", table->name, report.warnings[i]);

    const char *message = base_err_message(&err, rc);
    const uint64_t hash = rc == BASE_OK ? 0 : base_checksum(message, strlen(message));
    if (hash && hash != table->error_hash && !(job->every_us && cli_interrupted))
        fprintf(stderr, "ringlet: %s: %s\n", table->name, message);
    table->error_hash = hash;
    return rc == BASE_OK && !report.rejected_rows;
}

static int run_rounds(struct job *job)
{
    for (;;) {
        bool has_failed = false, was_cut_short = false;
        for (size_t i = 0; i < job->table_count; i++)
            has_failed |= cli_interrupted || !push_table(job, &job->tables[i], &was_cut_short);
        node_session_free(job->device);
        job->device = NULL;
        if (!job->every_us)
            return has_failed ? CLI_FAILED : CLI_OK;

        /* A link that keeps dropping would otherwise carry one connection's data per interval. */
        const uint64_t end_us = cli_now_ns() / 1000 + (was_cut_short ? 0 : (uint64_t)job->every_us);
        for (uint64_t now_us; !cli_interrupted && (now_us = cli_now_ns() / 1000) < end_us;) {
            const uint64_t left_ms = (end_us - now_us) / 1000 + 1;
            poll(NULL, 0, left_ms < SLEEP_SLICE_MS ? (int)left_ms : SLEEP_SLICE_MS);
        }
        if (cli_interrupted)
            return CLI_OK;
    }
}

/* The status. */

/* Returns a slice that struct member treats as text, even if it is empty. */
static struct base_slice as_text(struct base_slice text)
{
    return text.len ? text : BASE_SLICE_LIT("");
}

static int print_status(void *job, const struct push_status *s)
{
    char time[PUSH_TIME_SIZE];
    const struct member members[] = {
        {"target", 0, as_text(s->target)},
        {"is_copying", s->is_copying, {0}},
        {"backlog_rows", s->backlog_rows, {0}},
        {"backlog_bytes", s->backlog_bytes, {0}},
        {"backlog_limit", s->backlog_limit_bytes, {0}},
        {"rejected_rows", s->rejected_rows, {0}},
        {"sent_rows", s->sent_rows, {0}},
        {"expired_rows", s->expired_rows, {0}},
        {"last_success", 0, push_format_time(s->last_success_us, time)},
        {"last_error", 0, as_text(s->last_error)}};
    return print_record(job, push_get_sql_name(s->table), members, BASE_COUNT(members));
}

static int print_reject(void *job, const struct push_reject *reject)
{
    BASE_AUTO_BUF(key, LINE_LEN_MAX);
    BASE_TRY(push_put_reject_key(reject, &key));

    const struct member members[] = {{"rejected_key", 0, base_buf_view(&key)},
                                     {"reason", 0, as_text(reject->reason)}};
    return print_record(job, push_get_sql_name(reject->table), members, BASE_COUNT(members));
}

static int show_status(struct job *job, struct base_err *err)
{
    BASE_TRY(open_device(job, err));
    BASE_TRY(push_list_tables(job->device, print_status, job, err));
    return push_list_rejects(job->device, print_reject, job, err);
}

/* The command. */

/* Parses the options, and leaves `optind` at the first other word. */
static int parse_options(struct job *job, const struct cli_command *command, int count,
                         char **words)
{
    static const struct option options[] = {
        {"keep", required_argument, NULL, 'o'},
        {"consistency", required_argument, NULL, 'o'},
        {"backlog-limit", required_argument, NULL, 'o'},
        {"retry-rejected", no_argument, NULL, 'o'},
        {"discard-rejected", no_argument, NULL, 'o'},
        {"resend", no_argument, NULL, 'o'},
        {"adopt", no_argument, NULL, 'o'},
        {"yes", no_argument, NULL, 'o'},
        {"password-file", required_argument, NULL, 'o'},
        {"every", required_argument, NULL, 'e'},
        {"forget", no_argument, NULL, 'f'},
        {"status", no_argument, NULL, 's'},
        {NULL, 0, NULL, 0},
    };
    static const char *const sql_names[] = {
        "keep",   "consistency", "backlog_limit", "retry_rejected", "discard_rejected",
        "resend", "adopt",       "yes",           "secret_file"};

    int option, index, option_count = 0;
    optind = 0;
    for (; (option = getopt_long(count, words, "", options, &index)) != -1; option_count++) {
        struct base_err err = {0};
        if (option == '?')
            return cli_reject_option(command, words);
        if (option == 'e' && !push_parse_duration(optarg, &job->every_us))
            return cli_usage(command,
                             "--every must be a positive duration with a unit, such as 30s");
        if (option == 'o' &&
            push_request_set_option(&job->request, base_slice_str(sql_names[index]), optarg,
                                    &err) != BASE_OK)
            return cli_usage(command, "%s", err.text);
        job->forgets |= option == 'f';
        job->shows_status |= option == 's';
    }

    const int left = count - optind;
    if ((job->forgets || job->shows_status) && option_count > 1)
        return cli_usage(command, "--forget and --status cannot be used with other options");
    if (job->shows_status ? left != 1 : left < (job->forgets ? 2 : 3))
        return cli_usage(command,
                         "expected SOURCE URL TABLE…, SOURCE --forget TABLE… or SOURCE --status");
    return CLI_OK;
}

int cli_push(const struct cli_options *options, const struct cli_command *command, int argc,
             char **argv)
{
    struct base_err err = {0};
    struct job job = {
        .options = options, .request = push_request_get_default(), .line.len_max = LINE_LEN_MAX};
    struct push_target_config *target = &job.request.target;
    char **words = argv - 1; /* getopt_long() skips the first element */

    /* $RINGLET_SECRET_FILE holds a cluster's secret, which must not be sent as a password. */
    target->password_file = options->has_secret_file_argument ? options->secret_file : NULL;
    target->requires_tls = options->ssl;
    target->ca = options->cacert;
    target->certificate = options->cert;
    target->key = options->key;
    target->compare_tables = sql_compare_pushed_tables;
    target->is_interrupted = cli_is_interrupted;
    BASE_TRY(parse_options(&job, command, argc + 1, words));

    job.source = words[optind++];
    if (node_is_url(base_slice_str(job.source)))
        return cli_usage(command, "SOURCE must be an SQLite database or a data directory");
    target->url = job.forgets || job.shows_status ? NULL : words[optind++];
    if (target->url && push_target_new(target, &job.target, &err) != BASE_OK)
        return cli_usage(command, "%s", err.text);

    job.table_count = (size_t)(argc + 1 - optind);
    job.tables = calloc(job.table_count + 1, sizeof *job.tables);
    for (size_t i = 0; job.tables && i < job.table_count; i++) {
        job.tables[i] = (struct table_job){words[(size_t)optind + i], job.request.options, 0};
        job.tables[i].options.on_progress = isatty(STDERR_FILENO) ? show_progress : NULL;
        job.tables[i].options.ctx = &job.tables[i];
    }

    /* A second signal ends a wait for the resolver, which cannot be interrupted. */
    cli_catch_signal(SIGINT, (int)SA_RESETHAND);
    cli_catch_signal(SIGTERM, (int)SA_RESETHAND);
    cli_limit_time(options, "the push to finish", "the next push continues where this one stopped");
    int exit_code;
    if (job.tables && !job.shows_status)
        exit_code = run_rounds(&job);
    else
        exit_code =
            (job.tables ? show_status(&job, &err) : base_err_no_memory(&err, NULL)) == BASE_OK
                ? CLI_OK
                : cli_fail(&err);

    node_session_free(job.device);
    push_target_free(job.target);
    base_buf_fini(&job.line);
    free(job.tables);
    return exit_code;
}
