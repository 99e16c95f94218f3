/* The `ringlet copy` command: parses the arguments, opens both sides and copies the tables one by
 * one.
 *
 * Progress is recorded in a file in the user's state directory, one line per completed part, so
 * that an interrupted run can resume. The file is deleted when the copy is complete. */
#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "backup/local/copy.h"
#include "base/checksum.h"
#include "base/consistency.h"
#include "cli/copy/copy.h"
#include "cli/copy/copy_private.h"
#include "cli/core/command.h"
#include "cli/core/wait.h"
#include "model/type/type.h"
#include "node/client.h"
#include "server/server.h"

#define PAUSE_US 200000 /* between two passes */

/* The arguments and the state of one run of the command. */
struct job {
    const struct cli_options *options;
    struct cli_side from, to;
    struct cli_names names;
    struct model_schema *initial_target_schema; /* the target's schema at the start of this run */
    const char *from_secret, *to_secret;
    unsigned jobs; /* number of worker threads */
    int consistency;
    bool skips_check, follows; /* The options --no-check and --follow. */
    bool accepts_future;       /* --keep-timestamps */
    /* The rows that this run wrote with recent timestamps, and the rows that it has found
     * different. */
    struct cli_written *written, *attempts;
    struct base_buf caveats; /* warnings about the current pass, not printed yet */
    int64_t began_us;
    char progress_path[CLI_STATE_PATH_MAX]; /* empty if there is no progress file */
    FILE *state;                            /* the progress file, or NULL */
    unsigned different;                     /* number of tables that differ */
};

static void handle_interrupt(int signal)
{
    (void)signal;
    cli_copy_interrupted = 1;
}

/* Source and target. */

/* Returns an error unless `name` can be that of a data directory, which must hold a store if
 * `must_exist` is set. */
static int check_directory(const char *name, bool must_exist, struct base_err *err)
{
    char store[PATH_MAX];
    const int rc = backup_check_directory_name(name, name, err);
    if (rc != BASE_OK)
        return rc;
    if (cli_is_database_file(name))
        return base_err_set(
            err, BASE_E_INVALID,
            "%s names a SQLite database file; specify its data directory, %s-ringlet", name, name);
    snprintf(store, sizeof store, "%s/store", name);
    if (must_exist && access(store, F_OK) != 0 && errno != EACCES) /* opening would create it */
        return base_err_set(err, BASE_E_NOTFOUND, "%s: no such data directory", name);
    return BASE_OK;
}

/* Opens a cluster or data directory and waits until it is ready. A missing directory is created
 * unless `must_exist` is set. */
static int open_side(const struct job *job, struct cli_side *side, const char *secret,
                     bool must_exist, struct base_err *err)
{
    struct node_location location;
    struct node_config config = {
        .dir = side->name,
        .features = &server_features,
        .credentials = {.secret_file = secret,
                        .ca = job->options->cacert,
                        .certificate = job->options->cert,
                        .key = job->options->key,
                        .uses_environment = true},
    };
    int rc;
    if (node_is_url(base_slice_str(side->name))) {
        rc = node_location_parse(base_slice_str(side->name), &location, err);
        config.location = &location;
    } else {
        rc = check_directory(side->name, must_exist, err);
    }
    if (rc == BASE_OK)
        rc = node_open(&config, &side->node, err);
    if (rc == BASE_OK)
        rc = node_session_new(side->node, &side->session, err);
    if (rc != BASE_OK)
        return rc;
    node_session_on_interrupt(side->session, cli_copy_is_interrupted, NULL);
    return node_wait_ready(side->session, err);
}

static void close_side(struct cli_side *side)
{
    node_session_free(side->session);
    node_release(side->node);
}

/* The progress file. */

/* Opens the progress file, whose name is derived from the source and the target. */
static int open_progress_file(struct job *job, struct base_err *err)
{
    char name[64];
    struct base_buf both;
    base_buf_init(&both, 1u << 20);
    int rc = base_buf_printf(&both, "%s %s", job->from.name, job->to.name);
    snprintf(name, sizeof name, "copy_%016llx",
             (unsigned long long)base_checksum(both.data, both.len));
    base_buf_fini(&both);
    if (rc == BASE_OK)
        rc = cli_prepare_state_file(name, job->progress_path, err);
    if (rc != BASE_OK) {
        job->progress_path[0] = 0;
        return rc;
    }
    job->state = fopen(job->progress_path, "a+e");
    return job->state ? BASE_OK : base_err_set(err, BASE_E_IO, "%s", strerror(errno));
}

/* Marks the parts (token ranges) of the table that an earlier run completed as done. */
static void read_progress_file(const struct job *job, struct cli_table_copy *copy)
{
    char line[256];
    size_t len = strlen(copy->name);
    if (!job->state ||
        !model_schema_table(job->initial_target_schema, copy->source->keyspace, copy->source->name))
        return; /* A newly created table is empty, whatever an earlier run recorded. */
    rewind(job->state);
    while (fgets(line, sizeof line, job->state)) {
        unsigned part = strncmp(line, copy->name, len) == 0 && line[len] == ' '
                            ? (unsigned)strtoul(line + len + 1, NULL, 10)
                            : CLI_COPY_PARTS;
        if (part < CLI_COPY_PARTS)
            copy->done[part] = true;
    }
    fseek(job->state, 0, SEEK_END);
}

/* Copying tables. */

/* The totals of one pass over all tables. */
struct pass {
    unsigned number;
    bool skipped; /* some parts were skipped because an earlier run completed them */
    /* The rows that were written, deleted, or left with a newer write of the target, and a checksum
     * of the rows that differed. */
    uint64_t changed, deleted, kept, sum;
    uint64_t first_attempts; /* changed rows whose timestamps were not raised (README.md) */
};

static const char *const caveat_texts[CLI_CAVEAT_COUNT] = {
    [CLI_CAVEAT_SOURCE_ELEMENTS] =
        "collection elements and UDT fields were copied without a TTL and with the latest write "
        "time of their row, because the source does not report their own (Cassandra 5.0 does)",
    [CLI_CAVEAT_TARGET_ELEMENTS] =
        "the TTLs and write times of collection elements and UDT fields were not compared, because "
        "the target does not report them (Cassandra 5.0 does)",
    [CLI_CAVEAT_KEY_ONLY] = "there is only a primary key, which was copied without a TTL because "
                            "CQL does not report the TTL of a row marker",
    [CLI_CAVEAT_ALL_EXPIRE] = "all values expire, and the copied row expires with the last of them "
                              "because CQL does not report the TTL of a row marker",
    [CLI_CAVEAT_MARKER_ASSUMED] =
        "the copy has a row marker, which keeps the row when its values are deleted, because CQL "
        "does not report whether the original has one",
    [CLI_CAVEAT_TARGET_MARKER] =
        "the TTL of the row marker was not compared, because CQL does not report it",
    [CLI_CAVEAT_LATER_WRITE_TIMES] =
        "the values are equal, but the target has later write times because it "
        "had newer data or tombstones",
    [CLI_CAVEAT_COMMIT_TIMES] =
        "the write times were not kept, because a transactional table ignores those that CQL "
        "sends (a directory or http:// keeps them)",
};

/* Adds a warning to job->caveats for each way in which rows could not be copied or compared
 * exactly. */
static int collect_caveats(struct job *job, const struct cli_table_copy *copy, struct base_err *err)
{
    for (int i = 0; i < CLI_CAVEAT_COUNT; i++) {
        const unsigned long long rows = copy->caveats[i];
        if (rows && base_buf_printf(&job->caveats, "warning: %s: in %llu row%s %s\n", copy->name,
                                    rows, rows == 1 ? "" : "s", caveat_texts[i]) != BASE_OK)
            return base_err_no_memory(err, "warnings");
    }
    return BASE_OK;
}

static void print_caveats(struct job *job)
{
    if (job->caveats.len)
        fwrite(job->caveats.data, 1, job->caveats.len, stderr);
    base_buf_reset(&job->caveats);
}

static void print_table_result(const struct job *job, const struct cli_table_copy *copy,
                               const struct pass *pass)
{
    const double seconds = (double)(node_wall_us() - copy->now_us) / 1e6;
    const unsigned long long rows = copy->rows, changed = copy->changed, deleted = copy->deleted;
    const char *state = job->skips_check   ? "copied"
                        : !copy->different ? "copied, equal"
                                           : "different";
    if (job->follows && job->options->json)
        printf("{\"pass\": %u, \"table\": \"%s\", \"rows\": %llu, \"seconds\": %.3f, "
               "\"written\": %llu, \"deleted\": %llu, \"kept\": %llu}\n",
               pass->number, copy->name, rows, seconds, changed, deleted,
               (unsigned long long)copy->kept);
    else if (job->follows && (pass->number == 1 || copy->different))
        printf("%s: %llu row%s in %.1f s, %llu written, %llu deleted\n", copy->name, rows,
               rows == 1 ? "" : "s", seconds, changed, deleted);
    else if (!job->follows && job->options->json)
        printf("{\"table\": \"%s\", \"rows\": %llu, \"seconds\": %.3f, \"different\": %u}\n",
               copy->name, rows, seconds, copy->different);
    else if (!job->follows)
        printf("%s: %llu row%s in %.1f s, %s\n", copy->name, rows, rows == 1 ? "" : "s", seconds,
               state);
    (void)!fflush(stdout);
    if (copy->value_mismatches || copy->time_mismatches)
        fprintf(stderr, "%s: rows that differ: %llu in values, %llu only in write times or TTLs\n",
                copy->name, (unsigned long long)copy->value_mismatches,
                (unsigned long long)copy->time_mismatches);
}

/* Compares both sides after the copy, unless --no-check or --follow was given. */
static int verify_table(const struct job *job, struct cli_table_copy *copy, struct base_err *err)
{
    copy->work = CLI_COPY_CHECK;
    copy->deletes = true;
    copy->state = NULL;
    memset(copy->done, 0, sizeof copy->done);
    return job->skips_check || job->follows ? BASE_OK : cli_copy_parts(copy, err);
}

/* Returns true if the target must be read before it is written. Counters and list elements are not
 * idempotent: writing them a second time adds them again. */
static bool needs_comparison(const struct job *job, const struct model_table *source)
{
    bool has_lists = false;
    for (size_t i = 0; i < source->column_count; i++) {
        const struct model_type *type = source->columns[i].type;
        has_lists |= type->kind == MODEL_TYPE_LIST && model_type_is_multicell(type);
    }
    return job->follows || has_lists || model_table_has_counters(source);
}

/* Copies one table, creates its indexes and views, verifies it, and adds its counts to `pass`. */
static int copy_table(struct job *job, const struct model_table *source, struct pass *pass,
                      struct base_err *err)
{
    char name[2 * MODEL_NAME_LEN_MAX + 2];
    struct cli_table_copy copy = {
        .from = &job->from,
        .to = &job->to,
        .source = source,
        .name = name,
        .jobs = job->jobs,
        .consistency = job->consistency,
        .accepts_future = job->accepts_future,
        .now_us = node_wall_us(),
        .work = needs_comparison(job, source) ? CLI_COPY_DIFFERENCES : CLI_COPY_ROWS,
        .written = job->written,
        .began_us = job->began_us,
        .deletes = job->follows,
        .attempts = pass->number > 1 ? job->attempts : NULL,
    };
    snprintf(name, sizeof name, "%.*s.%.*s", BASE_SLICE_ARG(source->keyspace),
             BASE_SLICE_ARG(source->name));
    struct model_schema *schema = node_schema(job->to.node);
    if (model_table_has_counters(source) &&
        !model_schema_table(schema, source->keyspace, source->name)) {
        model_schema_release(schema);
        if (pass->number == 1)
            fprintf(stderr, "skipping %s: %s does not support counter tables\n", name,
                    job->to.name);
        return BASE_OK;
    }
    int rc = cli_copy_find_target_table(schema, source, &copy.target, err);
    if (rc == BASE_OK && pass->number == 1) {
        cli_copy_check_column_order(&job->to, source, copy.target);
        cli_copy_definition(&job->to, source, copy.target);
        cli_copy_check_default_ttl(&job->to, source, copy.target);
        cli_copy_check_namesakes(schema, source);
        read_progress_file(job, &copy);
        copy.state = job->state;
    }
    for (unsigned i = 0; i < CLI_COPY_PARTS; i++)
        pass->skipped |= copy.done[i];
    if (rc == BASE_OK)
        rc = cli_copy_parts(&copy, err);
    if (rc == BASE_OK)
        cli_copy_indexes(&job->to, source);
    if (rc == BASE_OK)
        rc = verify_table(job, &copy, err);
    if (rc == BASE_OK)
        rc = collect_caveats(job, &copy, err);
    model_schema_release(schema);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "%s", name);
    print_table_result(job, &copy, pass);
    if (!job->follows)
        print_caveats(job);
    pass->first_attempts += copy.first_attempts;
    pass->changed += copy.changed;
    pass->deleted += copy.deleted;
    pass->kept += copy.kept;
    pass->sum += copy.sum;
    job->different += copy.different > 0;
    return BASE_OK;
}

/* Performs one pass: copies the schema and then every selected table. */
static int run_pass(struct job *job, struct pass *pass, struct base_err *err)
{
    struct model_schema *schema = node_schema(job->from.node);
    int rc = cli_copy_schema(&job->from, &job->to, &job->names, err);
    job->different = 0;
    base_buf_reset(&job->caveats);
    for (size_t k = 0; rc == BASE_OK && k < schema->keyspace_count; k++) {
        const struct model_keyspace *keyspace = &schema->keyspaces[k];
        for (size_t i = 0; rc == BASE_OK && i < keyspace->table_count; i++)
            if (cli_copy_is_table_selected(&job->names, keyspace->tables[i]))
                rc = copy_table(job, keyspace->tables[i], pass, err);
    }
    model_schema_release(schema);
    return rc;
}

/* The --follow mode. */

static void print_follow_result(const struct job *job, const struct pass *pass, bool equal)
{
    const unsigned long long kept = pass->kept;
    if (job->options->json)
        printf("{\"passes\": %u, \"equal\": %s, \"kept\": %llu}\n", pass->number,
               equal && !kept ? "true" : "false", kept);
    else if (equal && !kept)
        printf("equal after %u pass%s\n", pass->number, pass->number == 1 ? "" : "es");
    else if (equal)
        printf("after %u passes only %llu rows differ; they were written to the target after the "
               "copy began and are kept\n",
               pass->number, kept);
    else
        printf(
            "after %u passes %llu rows still differ because of concurrent writes to the target\n",
            pass->number, (unsigned long long)(pass->changed + pass->deleted) + kept);
}

/* Repeats passes until one finds nothing to write, or finds the same differences as the previous
 * pass although that pass raised the timestamps of all rows that it changed. */
static int follow_source(struct job *job, struct base_err *err)
{
    struct pass pass = {.number = 1}, last = {0};
    int rc;
    while ((rc = run_pass(job, &pass, err)) == BASE_OK) {
        const bool done = !pass.skipped && !pass.changed && !pass.deleted;
        if (done || (last.number > 1 && !last.first_attempts && pass.sum == last.sum)) {
            print_caveats(job);
            print_follow_result(job, &pass, done);
            job->different = !done || pass.kept;
            break;
        }
        last = pass;
        pass = (struct pass){.number = last.number + 1};
        usleep(PAUSE_US);
        if (cli_copy_interrupted)
            return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
    }
    return rc;
}

static int copy_once(struct job *job, struct base_err *err)
{
    struct pass pass = {.number = 1};
    return run_pass(job, &pass, err);
}

/* Opens both sides and copies. Keeps the progress file only if a failed run can be resumed. */
static int run(struct job *job, struct base_err *err)
{
    struct base_err ignored = {0};
    cli_wait_begin(job->options, "the source and the target to open", "nothing was copied");
    int rc = open_side(job, &job->from, job->from_secret, true, err);
    if (rc == BASE_OK)
        rc = open_side(job, &job->to, job->to_secret, false, err);
    cli_wait_end();
    cli_limit_time(job->options, "the copy to finish", "run the same command again to resume it");
    if (rc == BASE_OK && job->from.node == job->to.node)
        rc = base_err_set(err, BASE_E_INVALID, "the source and the target are the same");
    if (rc == BASE_OK && open_progress_file(job, &ignored) != BASE_OK)
        fprintf(stderr, "warning: the copy cannot be resumed if it is interrupted: %s\n",
                ignored.text);
    job->began_us = node_wall_us();
    if (rc == BASE_OK)
        rc = cli_written_new(job->began_us, &job->written, err);
    if (rc == BASE_OK)
        rc = cli_written_new(job->began_us, &job->attempts, err);
    base_buf_init(&job->caveats, 64u << 20);
    if (rc == BASE_OK) {
        job->initial_target_schema = node_schema(job->to.node);
        rc = job->follows ? follow_source(job, err) : copy_once(job, err);
        model_schema_release(job->initial_target_schema);
    }
    cli_written_free(job->written);
    cli_written_free(job->attempts);
    base_buf_fini(&job->caveats);
    bool can_resume = rc != BASE_OK && job->state && ftell(job->state) > 0;
    if (job->state)
        fclose(job->state);
    if (can_resume)
        fprintf(stderr, "Run the same command again to resume the copy.\n");
    else if (job->progress_path[0])
        unlink(job->progress_path);
    close_side(&job->from);
    close_side(&job->to);
    return rc;
}

static int parse_arguments(struct job *job, const struct cli_command *command, int argc,
                           char **argv)
{
    static const struct option options[] = {
        {"jobs", required_argument, NULL, 'j'},
        {"consistency", required_argument, NULL, 'c'},
        {"from-secret", required_argument, NULL, 'f'},
        {"to-secret", required_argument, NULL, 't'},
        {"follow", no_argument, NULL, 'F'},
        {"keep-timestamps", no_argument, NULL, 'k'},
        {"no-check", no_argument, NULL, 'n'},
        {NULL, 0, NULL, 0},
    };
    char **words = argv - 1; /* getopt_long() skips the first element */
    int option;
    optind = 0;
    while ((option = getopt_long(argc + 1, words, "j:", options, NULL)) != -1) {
        switch (option) {
        case 'j':
            job->jobs = (unsigned)strtoul(optarg, NULL, 10);
            if (job->jobs < 1 || job->jobs > CLI_COPY_JOBS_MAX)
                return cli_usage(command, "--jobs must be a number from 1 to %d",
                                 CLI_COPY_JOBS_MAX);
            break;
        case 'c':
            job->consistency = base_consistency_parse(base_slice_str(optarg));
            if (job->consistency < 0)
                return cli_usage(command, "unknown consistency level %s", optarg);
            break;
        case 'f':
            job->from_secret = optarg;
            break;
        case 't':
            job->to_secret = optarg;
            break;
        case 'F':
            job->follows = true;
            break;
        case 'k':
            job->accepts_future = true;
            break;
        case 'n':
            job->skips_check = true;
            break;
        default:
            return cli_reject_option(command, words);
        }
    }
    if (job->follows && job->skips_check)
        return cli_usage(command,
                         "--no-check cannot be used with --follow, which requires the comparison");
    if (argc + 1 - optind < 2)
        return cli_usage(command, "FROM and TO are required");
    job->from.name = words[optind];
    job->to.name = words[optind + 1];
    job->names = (struct cli_names){words + optind + 2, (size_t)(argc + 1 - optind - 2)};
    return CLI_OK;
}

int cli_copy(const struct cli_options *options, const struct cli_command *command, int argc,
             char **argv)
{
    struct base_err err = {0};
    struct job job = {.options = options, .jobs = 4, .consistency = BASE_CL_LOCAL_QUORUM};
    int code = parse_arguments(&job, command, argc, argv);
    if (code != CLI_OK)
        return code;
    struct sigaction action = {.sa_handler = handle_interrupt};
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    if (run(&job, &err) != BASE_OK)
        return cli_fail(&err);
    if (job.different == 0)
        return CLI_OK;
    if (!job.follows)
        fprintf(stderr, "The source and the target differ because of concurrent writes or an "
                        "error; run the copy again.\n");
    return CLI_FAILED;
}
