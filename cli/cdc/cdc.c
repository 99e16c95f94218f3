/* Implements `ringlet cdc tail` and `ringlet cdc trim`.
 *
 * 1. An event is written with write(2) as soon as it is read, so no line waits in a buffer.
 * 2. The usual ways to end `tail` are successes: SIGINT, SIGTERM, and a reader that closes the
 *    pipe. */
#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "cli/core/command.h"
#include "cli/core/wait.h"
#include "features/cdc/cdc.h"
#include "node/client.h"
#include "node/query/keyspace.h"

enum { POLL_INTERVAL_MS = 100, RETRY_INTERVAL_MS = 500 };
#define LINE_LEN_MAX ((size_t)1 << 30)

struct job {
    const struct cli_options *options;
    const char *dir; /* --data, or NULL */
    struct base_slice table, cursor;
    bool stops_at_end; /* --no-follow */
    struct node_session *session;
    struct base_buf line;
    struct base_buf resume; /* without --json, the cursor of the last event that was printed */
};

/* Opening. */

static int open_directory(struct job *job, struct base_err *err)
{
    struct node_config config = {.dir = job->dir};
    BASE_TRY(cli_check_data_directory(job->dir, err));
    return cli_open_session(job->options, &config, cli_is_interrupted, &job->session, err);
}

static int open_cluster(struct job *job, struct base_err *err)
{
    struct node_location location;
    char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1];
    struct node_config config = {
        .location = &location,
        .credentials = {.secret_file = cli_get_client_secret_file(job->options),
                        .uses_environment = true}};
    BASE_AUTO_BUF(url, PATH_MAX);
    BASE_TRY(base_err_explain(err, cli_put_client_url(job->options, &url), "build the node's URL"));
    BASE_TRY(node_location_parse_with_keyspace(base_buf_view(&url), &location, keyspace, err));

    /* $RINGLET_SECRET_FILE holds a cluster secret, which must not be sent as a password. */
    if (location.protocol == NODE_PROTOCOL_NATIVE && !job->options->has_secret_file_argument)
        config.credentials.secret_file = job->options->password_file;
    BASE_TRY(cli_open_session(job->options, &config, cli_is_interrupted, &job->session, err));
    if (keyspace[0])
        node_session_use_keyspace(job->session, job->options->keyspace);
    return BASE_OK;
}

/* Following. */

/* Writes all of `text` to standard output. Returns INTERRUPTED if the command is to end. */
static int write_output(struct base_slice text, struct base_err *err)
{
    while (text.len) {
        const ssize_t count = write(STDOUT_FILENO, text.data, text.len);
        if (count < 0 && errno == EAGAIN)
            (void)poll(&(struct pollfd){.fd = STDOUT_FILENO, .events = POLLOUT}, 1, -1);
        else if (count < 0 && errno == EPIPE)
            cli_interrupted = true;
        else if (count < 0 && errno != EINTR)
            return base_err_errno(err, "write to", "standard output");
        else if (count > 0)
            text = base_slice(text.data + count, text.len - (size_t)count);
        if (text.len && cli_interrupted)
            return BASE_E_INTERRUPTED;
    }
    return BASE_OK;
}

static int print_event(struct job *job, struct cdc_events *feed, struct base_err *err)
{
    const bool is_json = job->options->json;
    base_buf_reset(&job->line);
    BASE_TRY(cdc_events_format(feed, is_json ? MODEL_EVENT_ENVELOPE : MODEL_EVENT_SUMMARY,
                               &job->line, err));
    if (base_buf_put_u8(&job->line, '\n') != BASE_OK)
        return base_err_no_memory(err, "print event");
    BASE_TRY(write_output(base_buf_view(&job->line), err));
    if (is_json)
        return BASE_OK;
    base_buf_reset(&job->resume);
    return cdc_events_put_cursor(feed, &job->resume, err);
}

/* Sleeps, unless a signal arrives or the reader of standard output goes away. */
static void pause_for(int interval_ms)
{
    if (!cli_interrupted && poll(&(struct pollfd){.fd = STDOUT_FILENO}, 1, interval_ms) > 0)
        cli_interrupted = true;
}

static bool is_transient(int rc)
{
    return rc == BASE_E_UNAVAILABLE || rc == BASE_E_TIMEOUT || rc == BASE_E_OVERLOADED ||
           rc == BASE_E_UNKNOWN;
}

static int print_events(struct job *job, struct cdc_events *feed, struct base_err *err)
{
    bool is_waiting = false;
    while (!cli_interrupted) {
        const struct model_event *event;
        int rc = cdc_events_next(feed, &event, err);
        if (is_transient(rc) && !job->stops_at_end) {
            if (!is_waiting)
                fprintf(stderr, "ringlet: %s; retrying\n", base_err_message(err, rc));
            is_waiting = true;
            pause_for(RETRY_INTERVAL_MS);
            continue;
        }

        if (rc == BASE_OK && is_waiting)
            fprintf(stderr, "ringlet: the change feed is available again\n");
        is_waiting = false;

        if (rc == BASE_OK && event)
            rc = print_event(job, feed, err);
        if (rc != BASE_OK || (!event && job->stops_at_end))
            return rc;
        if (!event)
            pause_for(POLL_INTERVAL_MS);
    }
    return BASE_OK;
}

static int tail_feed(struct job *job, struct base_err *err)
{
    struct cdc_events *feed = NULL;
    struct base_slice cursor = job->cursor;
    int rc = BASE_OK;
    if (base_slice_equal(cursor, BASE_SLICE_LIT("now"))) {
        rc = cdc_events_put_current_cursor(job->session, job->table, &job->resume, err);
        cursor = base_buf_view(&job->resume);
    }
    if (rc == BASE_OK)
        rc = cdc_events_open(job->session, job->table, cursor, &feed, err);
    if (rc == BASE_OK)
        rc = print_events(job, feed, err);
    cdc_events_close(feed);
    if (job->resume.len && !job->options->json)
        fprintf(stderr, "ringlet: to continue, use --from %.*s\n",
                BASE_SLICE_ARG(base_buf_view(&job->resume)));
    return rc;
}

static int run_tail(struct job *job, struct base_err *err)
{
    cli_catch_signal(SIGINT, (int)SA_RESETHAND);
    cli_catch_signal(SIGTERM, (int)SA_RESETHAND);
    signal(SIGPIPE, SIG_IGN);
    int rc = job->dir ? open_directory(job, err) : open_cluster(job, err);
    if (rc == BASE_OK)
        rc = tail_feed(job, err);
    return rc == BASE_E_INTERRUPTED && cli_interrupted ? BASE_OK : rc;
}

/* Trimming. */

static int run_trim(struct job *job, struct base_err *err)
{
    BASE_TRY(job->dir ? open_directory(job, err) : open_cluster(job, err));
    BASE_TRY(cdc_events_trim(job->session, job->table, job->cursor, err));
    if (job->options->json)
        puts("{\"trimmed\": true}");
    else
        printf("Released the changes of %.*s up to the cursor\n", BASE_SLICE_ARG(job->table));
    return BASE_OK;
}

/* The command line. */

/* Parses the arguments after argv[0], the name of the subcommand. */
static int parse_arguments(struct job *job, const struct cli_command *command, bool is_tail,
                           int argc, char **argv)
{
    static const struct option tail_options[] = {{"data", required_argument, NULL, 'd'},
                                                 {"from", required_argument, NULL, 'f'},
                                                 {"no-follow", no_argument, NULL, 'n'},
                                                 {NULL, 0, NULL, 0}};
    static const struct option trim_options[] = {{"data", required_argument, NULL, 'd'},
                                                 {NULL, 0, NULL, 0}};

    const int operand_count = is_tail ? 1 : 2;
    int option;
    optind = 0;
    while ((option = getopt_long(argc, argv, "", is_tail ? tail_options : trim_options, NULL)) !=
           -1) {
        if (option == 'd')
            job->dir = optarg;
        else if (option == 'f')
            job->cursor = base_slice_str(optarg);
        else if (option == 'n')
            job->stops_at_end = true;
        else
            return cli_reject_option(command, argv);
    }

    if (job->dir && !job->dir[0])
        return cli_usage(command, "option --data requires a value");
    if (job->dir && job->options->url)
        return cli_usage(command, "--data cannot be used with a URL");
    if (job->dir && job->options->username)
        return cli_usage(command, CLI_NO_ROLE_IN_DIRECTORY);
    if (argc - optind > operand_count)
        return cli_usage(command, "unexpected argument \"%s\"", argv[optind + operand_count]);
    if (argc - optind < operand_count)
        return cli_usage(command, "%s requires a table%s", command->name,
                         is_tail ? "" : " and a cursor");

    job->table = base_slice_str(argv[optind]);
    if (!is_tail)
        job->cursor = base_slice_str(argv[optind + 1]);
    return CLI_OK;
}

int cli_cdc(const struct cli_options *options, const struct cli_command *command, int argc,
            char **argv)
{
    struct job job = {.options = options};
    struct base_err err = {0};
    const bool is_tail = argc > 0 && strcmp(argv[0], "tail") == 0;
    if (argc > 0 && argv[0][0] == '-')
        return cli_unknown_option(command, argv[0]);
    if (!is_tail && (argc == 0 || strcmp(argv[0], "trim") != 0))
        return cli_usage(command, "cdc requires the subcommand tail or trim");
    BASE_TRY(parse_arguments(&job, command, is_tail, argc, argv));
    base_buf_init(&job.line, LINE_LEN_MAX);
    base_buf_init(&job.resume, LINE_LEN_MAX);
    const int rc = is_tail ? run_tail(&job, &err) : run_trim(&job, &err);
    node_session_free(job.session);
    base_buf_fini(&job.line);
    base_buf_fini(&job.resume);
    return rc == BASE_OK ? CLI_OK : cli_fail(&err);
}
