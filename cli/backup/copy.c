/* The arguments and the output of `ringlet copy`. features/backup/copy/ does the work. */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/consistency.h"
#include "cli/backup/copy.h"
#include "cli/core/command.h"
#include "cli/core/database.h"
#include "cli/core/wait.h"
#include "features/admin/admin.h"
#include "model/schema/database.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "node/query/keyspace.h"
#include "node/session/sync.h"

/* The arguments and the state that the job itself does not need. */
struct request {
    const struct cli_options *options;
    const char *from_secret, *to_secret;
    bool has_consent;    /* --yes */
    char *skipped[1024]; /* the arguments of --skip */
    /* The keyspace that a URL names, or empty, and a pointer to it for the job's list of names. */
    char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1], *keyspace_name;
};

/* Source and target. */

/* Returns an error unless `name` can be that of a data directory, which must hold a store if
 * `must_exist` is set. */
static int check_directory(const char *name, bool must_exist, struct base_err *err)
{
    char store[PATH_MAX];
    BASE_TRY(backup_check_directory_name(name, name, err));
    if (cli_is_database_file(name))
        return base_err_set(
            err, BASE_E_INVALID,
            "%s names a SQLite database file; specify its data directory, %s-ringlet, or export a "
            "whole database with SELECT ringlet_backup('FILE')",
            name, name);
    BASE_TRY(cli_check_not_file(name, err));

    snprintf(store, sizeof store, "%s/store", name);
    if (must_exist && access(store, F_OK) != 0 && errno != EACCES) /* opening would create it */
        return base_err_set(err, BASE_E_NOTFOUND, "%s: no such data directory", name);
    return BASE_OK;
}

/* Opens a cluster or data directory and waits until it is ready. A missing directory is created
 * unless `must_exist` is set. */
static int open_side(const struct request *request, struct backup_copy_side *side,
                     const char *secret, bool must_exist, struct base_err *err)
{
    struct node_location location;
    char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1];
    struct node_config config = {.dir = side->name,
                                 .credentials = {.secret_file = secret, .uses_environment = true}};
    if (node_is_url(base_slice_str(side->name))) {
        BASE_TRY(node_location_parse_with_keyspace(base_slice_str(side->name), &location, keyspace,
                                                   err));
        config.location = &location;
    } else {
        BASE_TRY(check_directory(side->name, must_exist, err));
    }
    BASE_TRY(cli_open_session(request->options, &config, cli_is_interrupted, &side->session, err));
    side->node = node_session_node(side->session);
    return BASE_OK;
}

/* Restricts the copy to the keyspace that the URL `name` has, if any. The source must be open. */
static int select_keyspace(struct backup_copy_job *job, const char *name, struct base_err *err)
{
    struct request *request = job->ctx;
    struct node_location location;
    char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1] = "";
    if (node_is_url(base_slice_str(name)))
        BASE_TRY(node_location_parse_with_keyspace(base_slice_str(name), &location, keyspace, err));
    if (!keyspace[0] || strcmp(keyspace, request->keyspace) == 0)
        return BASE_OK;

    struct model_schema *schema = node_schema(job->from.node);
    const bool exists = model_schema_keyspace(schema, base_slice_str(keyspace)) != NULL;
    model_schema_release(schema);
    if (!exists || request->keyspace[0])
        return base_err_set(err, BASE_E_INVALID,
                            "cannot copy to or from keyspace %s, because a copy keeps the name of "
                            "the source's keyspace; end the URL in that name, which is "
                            "/" NODE_DEFAULT_KEYSPACE " for a database file",
                            keyspace);
    if (job->names.count)
        return base_err_set(err, BASE_E_INVALID,
                            "specify either a keyspace in the URL, or keyspaces and tables");

    request->keyspace_name = strcpy(request->keyspace, keyspace);
    job->names = (struct backup_copy_names){&request->keyspace_name, 1};
    return BASE_OK;
}

static int open_state_file(const char *name)
{
    char path[CLI_STATE_PATH_MAX];
    return cli_prepare_state_file(name, path, NULL) == BASE_OK ? open(path, O_RDWR | O_CLOEXEC)
                                                               : -1;
}

/* The lock is a name in the abstract socket namespace, which all users share, which needs no
 * writable directory, and which the kernel releases when the process dies. */
static int take_lock(const char *name, int *fd, struct base_err *err)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    snprintf(address.sun_path + 1, sizeof address.sun_path - 1, "%s", name);
    *fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (*fd >= 0 && bind(*fd, (struct sockaddr *)&address, sizeof address) == 0)
        return BASE_OK;

    const int errnum = errno;
    if (*fd >= 0)
        close(*fd);
    return errnum == EADDRINUSE
               ? BASE_E_BUSY
               : base_err_set(err, BASE_E_IO, "cannot lock the table: %s", strerror(errnum));
}

/* Output. */

static BASE_PRINTF(1, 2) void print_notice(const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    vfprintf(stderr, fmt, args);
    va_end(args);
}

static int confirm(void *ctx, struct base_err *err)
{
    const struct request *request = ctx;
    return request->has_consent ? BASE_OK : cli_confirm("", err);
}

static void show_progress(const struct backup_table_copy *copy, double elapsed_s, bool is_last)
{
    fprintf(stderr, "\r%s: %s %u %%, %llu rows, %.0f rows/s \033[K", copy->name,
            copy->is_check ? "compared" : "copied", copy->parts_done * 100 / BACKUP_COPY_PARTS,
            (unsigned long long)copy->rows, (double)copy->rows / elapsed_s);
    if (is_last)
        fputs("\r\033[K", stderr);
}

static void print_table_result(const struct backup_copy_job *job,
                               const struct backup_table_copy *copy,
                               const struct backup_copy_pass *pass)
{
    const struct request *request = job->ctx;
    const double seconds = (double)(node_wall_us() - copy->now_us) / 1e6;
    const unsigned long long rows = copy->rows, changed = copy->changed, deleted = copy->deleted;
    const char *state = copy->different    ? "different"
                        : job->is_dry_run  ? "equal"
                        : job->skips_check ? "copied"
                                           : "copied, equal";

    if (job->follows && request->options->json)
        printf("{\"pass\": %u, \"table\": \"%s\", \"rows\": %llu, \"seconds\": %.3f, "
               "\"written\": %llu, \"deleted\": %llu, \"kept\": %llu}\n",
               pass->number, copy->name, rows, seconds, changed, deleted,
               (unsigned long long)copy->kept);
    else if (job->follows && (pass->number == 1 || copy->different))
        printf("%s: %llu row%s in %.1f s, %llu written, %llu deleted\n", copy->name, rows,
               rows == 1 ? "" : "s", seconds, changed, deleted);
    else if (!job->follows && request->options->json)
        printf("{\"table\": \"%s\", \"rows\": %llu, \"seconds\": %.3f, \"written\": %llu, "
               "\"different\": %u}\n",
               copy->name, rows, seconds, changed, copy->different);
    else if (!job->follows)
        printf("%s: %llu row%s in %.1f s, %s\n", copy->name, rows, rows == 1 ? "" : "s", seconds,
               state);
    (void)!fflush(stdout);

    if (copy->value_mismatches || copy->time_mismatches)
        fprintf(stderr, "%s: rows that differ: %llu in values, %llu only in write times or TTLs\n",
                copy->name, (unsigned long long)copy->value_mismatches,
                (unsigned long long)copy->time_mismatches);
}

static void print_follow_result(const struct backup_copy_job *job,
                                const struct backup_copy_pass *pass, bool equal)
{
    const struct request *request = job->ctx;
    const unsigned long long kept = pass->kept;
    const bool is_equal = equal && !kept && !pass->skipped;

    if (request->options->json)
        printf("{\"passes\": %u, \"equal\": %s, \"kept\": %llu}\n", pass->number,
               is_equal ? "true" : "false", kept);
    else if (is_equal)
        printf("equal after %u pass%s\n", pass->number, pass->number == 1 ? "" : "es");
    else if (!job->deletes || pass->skipped)
        printf("different after %u pass%s\n", pass->number, pass->number == 1 ? "" : "es");
    else if (equal)
        printf("after %u passes only %llu rows differ; their write times at the target are after "
               "the start of the copy, so they are kept\n",
               pass->number, kept);
    else
        printf(
            "after %u passes %llu rows still differ, because the target has writes or deletions "
            "that are dated after the start of the copy; unless other clients are writing to it, "
            "those write times are in the future, so " BACKUP_COPY_FUTURE_REMEDY "\n",
            pass->number, (unsigned long long)(pass->changed + pass->deleted) + kept);
}

/* Names the ordinary tables that the copy has left behind, in the database file beside a data
 * directory or in the keyspaces that it has copied as a whole. */
static void print_omissions(const struct backup_copy_job *job)
{
    char file[PATH_MAX];
    const size_t len = realpath(job->from.name, file) ? strlen(file) : 0,
                 suffix = strlen("-ringlet");
    if (len > suffix && strcmp(file + len - suffix, "-ringlet") == 0) {
        file[len - suffix] = '\0';
        if (access(file, F_OK) == 0 && cli_may_have_ordinary_tables(file))
            print_notice(
                "Any ordinary tables, views and triggers of %s were not copied. `ringlet db "
                "move` takes a whole database to a cluster.\n",
                file);
    }

    struct model_schema *schema = node_schema(job->from.node);
    for (size_t k = 0; job->skips_databases && k < schema->keyspace_count; k++) {
        const struct base_slice keyspace = schema->keyspaces[k].name;
        bool is_copied = !job->names.count;
        for (size_t i = 0; i < job->names.count; i++)
            is_copied |= base_slice_equal(base_slice_str(job->names.items[i]), keyspace);
        if (is_copied && model_schema_table(schema, keyspace, BASE_SLICE_LIT(MODEL_DATABASE_HEAD)))
            print_notice(
                "The ordinary tables of keyspace %.*s were not copied. Copy them with VACUUM "
                "INTO or SQLite's backup API.\n",
                BASE_SLICE_ARG(keyspace));
    }
    model_schema_release(schema);
}

/* The command. */

/* Opens both sides and copies. A dry run does not create the target. */
static int run(struct backup_copy_job *job, struct base_err *err)
{
    struct request *request = job->ctx;

    cli_wait_begin(request->options, "the source and the target to open", "nothing was copied");
    int rc = open_side(request, &job->from, request->from_secret, true, err);
    const bool lacks_target = job->is_dry_run && !node_is_url(base_slice_str(job->to.name)) &&
                              check_directory(job->to.name, true, NULL) == BASE_E_NOTFOUND;
    if (rc == BASE_OK && (rc = select_keyspace(job, job->from.name, err)) == BASE_OK)
        rc = select_keyspace(job, job->to.name, err);
    if (rc == BASE_OK && !lacks_target)
        rc = open_side(request, &job->to, request->to_secret, false, err);

    cli_wait_end();
    cli_limit_time(request->options, "the copy to finish",
                   "run the same command again to resume it");

    if (rc == BASE_OK && job->from.node == job->to.node)
        rc = base_err_set(err, BASE_E_INVALID, "the source and the target are the same");
    if (rc == BASE_OK)
        rc = backup_copy_run(job, err);
    if (rc == BASE_OK)
        print_omissions(job);
    if (rc == BASE_OK && !job->is_dry_run) /* The user may remove the source next. */
        rc = node_sync_cluster(job->to.session, err);
    if (rc == BASE_OK && !job->is_dry_run && node_is_foreign(job->to.node))
        fprintf(stderr, "CQL cannot make the target sync. Before you remove the source, run "
                        "`ringlet flush` or `nodetool flush` on the target's nodes.\n");

    if (rc == BASE_E_INTERRUPTED)
        fprintf(stderr, "Run the same command again to resume the copy.\n");

    node_session_free(job->from.session);
    node_session_free(job->to.session);
    return rc;
}

static int parse_arguments(struct backup_copy_job *job, const struct cli_command *command, int argc,
                           char **argv)
{
    struct request *request = job->ctx;
    static const struct option options[] = {
        {"jobs", required_argument, NULL, 'j'},
        {"consistency", required_argument, NULL, 'c'},
        {"from-secret", required_argument, NULL, 'f'},
        {"to-secret", required_argument, NULL, 't'},
        {"rate", required_argument, NULL, 'r'},
        {"retry-for", required_argument, NULL, 'w'},
        {"schema-only", no_argument, NULL, 'S'},
        {"follow", no_argument, NULL, 'F'},
        {"delete", no_argument, NULL, 'd'},
        {"dry-run", no_argument, NULL, 'D'},
        {"yes", no_argument, NULL, 'y'},
        {"keep-timestamps", no_argument, NULL, 'k'},
        {"no-check", no_argument, NULL, 'n'},
        {"partitioned-only", no_argument, NULL, 'p'},
        {"skip", required_argument, NULL, 's'},
        {"accept-ttl-loss", no_argument, NULL, 'u'},
        {"skip-unknown-ttls", no_argument, NULL, 'u'},
        {"roles", no_argument, NULL, 'R'},
        {NULL, 0, NULL, 0},
    };

    char **words = argv - 1; /* getopt_long() skips the first element */
    int option;
    optind = 0;
    while ((option = getopt_long(argc + 1, words, "j:", options, NULL)) != -1) {
        switch (option) {
        case 'j':
            job->jobs = (unsigned)strtoul(optarg, NULL, 10);
            if (job->jobs < 1 || job->jobs > BACKUP_COPY_JOBS_MAX)
                return cli_usage(command, "--jobs must be a number from 1 to %d",
                                 BACKUP_COPY_JOBS_MAX);
            break;
        case 'c':
            job->consistency = base_consistency_parse(base_slice_str(optarg));
            if (job->consistency < 0)
                return cli_usage(command, "unknown consistency level %s", optarg);
            break;
        case 'r':
            BASE_TRY(cli_parse_number(command, "--rate", optarg, 1, 1000000000, &job->rows_per_s));
            break;
        case 'w':
            BASE_TRY(cli_parse_number(command, "--retry-for", optarg, 0, 86400, &job->retry_s));
            break;
        case 'S':
            job->is_schema_only = true;
            break;
        case 'f':
            request->from_secret = optarg;
            break;
        case 't':
            request->to_secret = optarg;
            break;
        case 'F':
            job->follows = true;
            break;
        case 'd':
            job->deletes = job->follows = true;
            break;
        case 'D':
            job->is_dry_run = true;
            break;
        case 'y':
            request->has_consent = true;
            break;
        case 'k':
            job->accepts_future = true;
            break;
        case 'n':
            job->skips_check = true;
            break;
        case 's':
            if (job->skipped.count == BASE_COUNT(request->skipped))
                return cli_usage(command, "too many uses of --skip; name the tables to copy");
            request->skipped[job->skipped.count++] = optarg;
            job->skipped.items = request->skipped;
            break;
        case 'u':
            job->accepts_ttl_loss = true;
            break;
        case 'R':
            job->copies_roles = true;
            break;
        case 'p':
            job->skips_databases = true;
            break;
        default:
            return cli_reject_option(command, words);
        }
    }

    if ((job->skips_check || job->is_schema_only) && (job->follows || job->is_dry_run))
        return cli_usage(command,
                         "%s cannot be used with --follow, --delete or --dry-run, "
                         "which require the comparison",
                         job->skips_check ? "--no-check" : "--schema-only");
    job->follows &= !job->is_dry_run;
    if (argc + 1 - optind < 2)
        return cli_usage(command, "FROM and TO are required");
    job->from.name = words[optind];
    job->to.name = words[optind + 1];
    job->names = (struct backup_copy_names){words + optind + 2, (size_t)(argc + 1 - optind - 2)};
    return CLI_OK;
}

struct backup_copy_job cli_make_copy_job(void *ctx)
{
    return (struct backup_copy_job){.jobs = 4,
                                    .consistency = BASE_CL_LOCAL_QUORUM,
                                    .get_topology = admin_get_topology,
                                    .is_interrupted = cli_is_interrupted,
                                    .notify = print_notice,
                                    .lock = take_lock,
                                    .open_state_file = open_state_file,
                                    .on_progress = isatty(STDERR_FILENO) ? show_progress : NULL,
                                    .ctx = ctx};
}

int cli_check_source(const struct cli_options *options, const char *url, char *keyspace)
{
    struct base_err err = {0};
    struct request request = {.options = options};
    struct backup_copy_job job = cli_make_copy_job(&request);
    job.from.name = url;
    job.names = (struct backup_copy_names){&keyspace, keyspace != NULL};

    int rc = open_side(&request, &job.from, options->secret_file, true, &err);
    if (rc == BASE_OK && (rc = select_keyspace(&job, url, &err)) == BASE_OK)
        rc = backup_copy_review_source(&job, false, &err);
    node_session_free(job.from.session);
    if (rc != BASE_OK)
        return cli_fail(&err);
    puts("all tables and views can be copied");
    return CLI_OK;
}

int cli_copy(const struct cli_options *options, const struct cli_command *command, int argc,
             char **argv)
{
    struct base_err err = {0};
    struct request request = {.options = options};
    struct backup_copy_job job = cli_make_copy_job(&request);
    job.retry_s = 180;
    job.confirm = confirm;
    job.on_table_done = print_table_result;
    job.on_follow_done = print_follow_result;

    BASE_TRY(parse_arguments(&job, command, argc, argv));
    cli_catch_signal(SIGINT, 0);
    cli_catch_signal(SIGTERM, 0);

    if (run(&job, &err) != BASE_OK)
        return cli_fail(&err);

    if (job.different == 0 && job.deletes && !job.is_dry_run && access(job.from.name, F_OK) == 0)
        fprintf(stderr,
                "If you are switching over and have copied all of its tables, move %s aside, so "
                "that no program goes on using it.\n",
                job.from.name);

    if (job.different == 0)
        return job.lacks_views ? CLI_FAILED : CLI_OK;
    if (!job.deletes && !job.is_dry_run)
        fprintf(stderr,
                "The source and the target differ. The target has kept its own data; to "
                "discard that, use --delete.%s\n",
                job.follows ? "" : " If the source is being written, use --follow.");
    return CLI_FAILED;
}
