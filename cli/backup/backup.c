/* `ringlet backup`: the arguments and the output of its subcommands. */
#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <stdio.h>

#include "cli/backup/backup_private.h"
#include "cli/backup/database.h"
#include "cli/core/http.h"
#include "features/admin/admin.h"
#include "features/pages/backup_check.h"

#define SECOND_NS UINT64_C(1000000000)
enum { KEEP_MAX = 1000000, AGE_MAX = 1000000000, DAY_S = 86400, BRIEF_LOGIN_TIMEOUT_S = 3 };

struct request {
    struct cli_backup_job job;
    const char *source, *dest;
    bool is_full, skips_check;
    struct cli_key_files keys;
    int64_t interval_s, base_interval_s;
    struct backup_retention retention;
    struct base_err elsewhere; /* is set if the database file has tables with node= */
    struct backup_prune prune; /* its `ids` also serve verify */
};

/* Subcommands. */

/* Adds the members that describe a backup to the open object of `json`. */
static void put_summary(struct base_json_writer *json, const struct backup_summary *b)
{
    char time[32];
    base_json_str(json, "id", b->id);
    if (b->error) {
        base_json_str(json, "error", b->error);
        return;
    }
    base_json_str(json, "source", b->source);
    base_json_str(json, "cluster_name", b->cluster_name);
    base_json_str(json, "taken_at", cli_backup_format_time(b->taken_us, time));
    if (b->incomplete && b->incomplete[0])
        base_json_str(json, "incomplete", b->incomplete);
    base_json_u64(json, "nodes", b->node_count);
    base_json_u64(json, "members", b->member_count);
    base_json_u64(json, "total_bytes", b->size_bytes);
    if (b->lacking)
        base_json_bool(json, "partial", true);
    if (b->is_encrypted)
        base_json_bool(json, "encrypted", true);

    if (b->point_count > 0) {
        base_json_u64(json, "points", b->point_count);
        base_json_str(json, "last_point_id", b->last_point.id);
        base_json_str(json, "last_point_at", backup_format_instant(b->last_point.taken_us, time));
        if (b->is_last_point_partial)
            base_json_bool(json, "last_point_partial", true);
    }
}

static void report_warning(void *job, const char *text)
{
    cli_backup_print_notice("warning: %s", text);
    base_json_str(&((struct cli_backup_job *)job)->json, NULL, text);
}

static int log_in(void *job, const char *url, bool is_brief, char *token, struct base_err *err)
{
    struct cli_options options = *((struct cli_backup_job *)job)->options;
    if (is_brief)
        options.timeout_s = BRIEF_LOGIN_TIMEOUT_S;
    return cli_log_in(&options, url, token, err);
}

static void log_out(void *job, const char *url, const char *token)
{
    cli_log_out(((struct cli_backup_job *)job)->options, url, token);
}

/* Opens a source's directory. Returns INVALID for that of a member of a larger cluster. */
static int open_directory(const struct cli_store *store, const struct cli_options *options,
                          struct node_session **out, struct base_err *err)
{
    const char *dir = store->dir;
    char path[PATH_MAX + 16];
    if (options->username)
        return base_err_set(err, BASE_E_INVALID, CLI_NO_ROLE_IN_DIRECTORY);
    snprintf(path, sizeof path, "%s/store", dir);
    if (access(path, F_OK) != 0) /* opening would create it */
        return errno == ENOENT
                   ? base_err_set(err, BASE_E_NOTFOUND, "%s is not a data directory", dir)
                   : base_err_errno(err, "open", path);
    const size_t member_count = admin_count_members(dir);
    if (member_count > 1)
        return base_err_set(err, BASE_E_INVALID,
                            "%s belongs to one of the %zu members of a cluster; back up the whole "
                            "cluster with `ringlet backup create http://HOST:PORT DEST`",
                            dir, member_count);
    return cli_store_open(store, options, out, err);
}

static void print_creation(const struct backup_source *source)
{
    const struct backup_summary b = backup_summarize(source->backup);
    char total[16], sent[16], reused[16];
    cli_progress_end();

    printf("created %sbackup %s of ", b.lacking ? "partial " : "", b.id);
    if (b.member_count > 1)
        printf("%zu of the %zu nodes of ", b.node_count, b.member_count);
    printf("%s: %s, of which %s were sent and %s reused\n", b.source,
           cli_backup_format_size(b.size_bytes, total),
           cli_backup_format_size(source->copy.sent_bytes, sent),
           cli_backup_format_size(source->copy.reused_bytes, reused));
    fflush(stdout);
}

static void report_creation(struct cli_backup_job *job, const struct backup_source *source)
{
    const struct backup_summary b = backup_summarize(source->backup);
    put_summary(&job->json, &b);
    base_json_u64(&job->json, "sent_bytes", source->copy.sent_bytes);
    base_json_u64(&job->json, "reused_bytes", source->copy.reused_bytes);
    base_json_open_array(&job->json, "missing_nodes");
    for (size_t i = 0; i < source->member_count; i++)
        if (source->members[i].is_left_out)
            base_json_str(&job->json, NULL, source->members[i].name);
    base_json_close_array(&job->json);

    if (!job->options->json)
        print_creation(source);
}

static int save_source(struct request *r, struct backup_source *source, struct base_err *err)
{
    struct cli_backup_job *job = &r->job;
    BASE_TRY(backup_source_open(source, err));

    base_json_open_array(&job->json, "warnings");
    /* Naming the directory is the way to save a file that also has tables elsewhere. */
    if (r->elsewhere.code)
        report_warning(job, r->elsewhere.text);

    int rc = cli_backup_open(job, r->dest, &r->keys, true, err);
    if (rc == BASE_OK)
        rc = cli_backup_lock(job, BACKUP_LOCK_CREATE, err);
    if (rc == BASE_OK)
        rc = backup_check_keys(job->dest, err);
    if (rc == BASE_OK)
        rc = backup_source_save(source, job->dest, job->lock, r->is_full, err);

    cli_progress_end();
    backup_lock_release(job->lock); /* prune need not wait while the source closes */
    job->lock = NULL;

    base_json_close_array(&job->json);
    BASE_TRY(rc);
    report_creation(job, source);

    const struct backup_set *backup = source->backup;
    if (source->database && source->database->rc != BASE_OK)
        return base_err_set(err, source->database->rc,
                            "backup %s has the partitioned tables, but not the database file: %s",
                            backup->id, source->database->err.text);
    if (backup->complete_id && backup_check_coverage(backup, NULL, NULL, err) != BASE_OK)
        return base_err_set(err, BASE_E_UNAVAILABLE,
                            "%s; make these nodes available and repeat it. The partial backup %s "
                            "has the keyspaces whose nodes suffice",
                            base_err_text(err), backup->id);
    if (!backup->incomplete && source->check)
        return base_err_set(
            err, BASE_E_IO,
            "backup %s was saved, but its databases could not be checked; set TMPDIR to a "
            "directory with room for them, and run `ringlet backup verify`",
            backup->id);
    if (!backup->incomplete || !backup->incomplete[0])
        return BASE_OK;
    return base_err_set(err, BASE_E_CORRUPT,
                        BACKUP_INCOMPLETE_FORMAT
                        ", because the source has lost pages; all that "
                        "exists was saved. Run `ringlet db salvage`, and back up again",
                        backup->id, backup->incomplete);
}

static void print_warning(void *job, const char *text)
{
    (void)job;
    cli_backup_print_notice("warning: %s", text);
}

/* A signal ends the service with success. */
static int follow_source(struct request *r, struct backup_source *source, struct base_err *err)
{
    const struct backup_follow follow = {(uint64_t)r->interval_s * SECOND_NS,
                                         (uint64_t)r->base_interval_s * SECOND_NS, r->retention,
                                         cli_backup_print_notice, print_creation};
    source->check = NULL;
    source->warn = print_warning;
    BASE_TRY(cli_backup_open(&r->job, r->dest, &r->keys, true, err));

    const int rc = backup_source_follow(source, r->job.dest, &follow, err);
    cli_progress_end();
    return rc == BASE_E_INTERRUPTED ? BASE_OK : rc;
}

/* Opens the database file beside a directory, if there is one. A file that has no partitioned table
 * gets an empty store. One that cannot be read does not prevent the backup of its store. */
static int open_file(struct request *r, const struct cli_store *store, struct cli_saved_file *file,
                     struct backup_source *source, struct base_err *err)
{
    struct backup_database *port = &file->port;
    bool has_tables = true;
    if (!cli_get_file_of_store(store->dir, file->path) || access(file->path, F_OK) != 0 ||
        !cli_is_database_file(file->path))
        return BASE_OK;

    source->database = port;
    if ((port->rc = cli_saved_file_open(file, store->dir, &port->err)) != BASE_OK)
        return BASE_OK;
    const int rc = vtab_check_one_store(file->instant.db, &has_tables, &r->elsewhere);
    if (rc == BASE_E_CONFIG && store->is_database)
        return base_err_set(err, rc, "%s", r->elsewhere.text);
    if (rc != BASE_E_CONFIG)
        base_err_clear(&r->elsewhere);

    const bool needs_store =
        (rc == BASE_OK || rc == BASE_E_CONFIG) && !has_tables && access(store->dir, F_OK) != 0;
    return needs_store ? vtab_instant_open(&file->instant, true, err) : BASE_OK;
}

static int run_on_source(struct request *r, bool follows, struct base_err *err)
{
    const struct cli_options *o = r->job.options;
    const struct net_tls_config tls = {.certificate = o->cert, .key = o->key, .ca = o->cacert};
    struct cli_store store;
    struct backup_source source = {
        .dir = store.dir,
        .location = &store.location,
        .tls = &tls,
        .secret_file = o->secret_file,
        .log_in = o->username ? log_in : NULL,
        .log_out = o->username ? log_out : NULL,
        .check_cancelled = cli_backup_check_cancelled,
        .meter = &cli_progress_meter,
        .begin_phase = cli_progress_begin,
        .warn = report_warning,
        .check = r->skips_check || r->keys.recipient ? NULL : pages_check_backup,
        .ctx = &r->job};

    BASE_TRY(cli_store_parse(r->source, &store, err));
    if (!node_is_url(base_slice_str(r->dest)) && strncmp(r->dest, "s3:", 3) != 0) {
        BASE_TRY(backup_check_directory_name(r->dest, r->dest, err));
        BASE_TRY(backup_check_path(r->dest, err));
        BASE_TRY(cli_check_not_file(r->dest, err));
    }

    if (follows && !store.is_cluster)
        return base_err_set(err, BASE_E_INVALID,
                            "only a running node or cluster can be followed; give its http:// URL, "
                            "or schedule `ringlet backup create` for an embedded store");
    struct cli_saved_file file = {0};
    int rc = store.is_cluster ? BASE_OK : open_file(r, &store, &file, &source, err);
    if (rc == BASE_OK && !store.is_cluster)
        rc = open_directory(&store, o, &source.session, err);
    if (rc == BASE_OK)
        rc = follows ? follow_source(r, &source, err) : save_source(r, &source, err);

    backup_source_close(&source);
    cli_saved_file_close(&file);
    node_session_free(source.session);
    return rc;
}

static int create_backup(struct request *r, struct base_err *err)
{
    return run_on_source(r, false, err);
}

static int follow_cluster(struct request *r, struct base_err *err)
{
    return run_on_source(r, true, err);
}

static int generate_keys(struct request *r, struct base_err *err)
{
    BASE_TRY(backup_keys_generate(r->dest, err));
    printf("%s.pub and %s.sign are for the backup job.\n"
           "%s.key decrypts the backups. Move it off this machine; without it, nothing can be "
           "restored.\n",
           r->dest, r->dest, r->dest);
    return BASE_OK;
}

static void print_table(const struct backup_summary *all, size_t count)
{
    static const char format[] = "%-24s  %-20s  %5s  %10s  %s\n";
    char time[32], nodes[48], size[16];
    printf(format, "ID", "Taken", "Nodes", "Size", "Source");
    for (const struct backup_summary *b = all; b < all + count; b++) {
        snprintf(nodes, sizeof nodes, "%zu/%zu", b->node_count, b->member_count);
        if (b->error)
            printf("%-24s  unusable: %s\n", b->id, b->error);
        else
            printf(format, b->id, cli_backup_format_time(b->taken_us, time), nodes,
                   cli_backup_format_size(b->size_bytes, size), b->source);
        if (b->incomplete && b->incomplete[0])
            printf("%-24s  incomplete database: %s\n", "", b->incomplete);
        if (b->lacking)
            printf("  it is partial; `ringlet backup verify` shows what it lacks\n");
        if (b->point_count > 0)
            printf("  and %zu point%s up to %s (%s)\n", b->point_count,
                   b->point_count == 1 ? "" : "s",
                   backup_format_instant(b->last_point.taken_us, time), b->last_point.id);
        if (b->is_last_point_partial)
            printf("  the last point is partial; `ringlet backup verify` shows what it lacks\n");
    }
}

static int list_backups(struct request *r, struct base_err *err)
{
    struct base_json_writer *json = &r->job.json;
    BASE_AUTO_ARENA(arena);
    struct backup_summary *all;
    size_t count, bad_count = 0;

    BASE_TRY(backup_list(r->job.dest, &arena, &all, &count, err));
    BASE_TRY(backup_count_points(r->job.dest, all, count, err));

    base_json_open_array(json, "backups");
    for (size_t i = 0; i < count; i++) {
        base_json_open_object(json, NULL);
        put_summary(json, &all[i]);
        base_json_close_object(json);
        bad_count += all[i].error != NULL;
    }
    base_json_close_array(json);
    if (!r->job.options->json)
        print_table(all, count);

    if (bad_count > 0)
        return base_err_set(err, BASE_E_CORRUPT, "unusable manifests: %zu of %zu", bad_count,
                            count);
    return BASE_OK;
}

static void report_problem(void *ctx, const char *id, const char *text)
{
    struct request *r = ctx;
    if (!r->job.options->json) {
        cli_backup_print_notice("%s", text);
        return;
    }
    base_json_open_object(&r->job.json, NULL);
    base_json_str(&r->job.json, "id", id);
    base_json_str(&r->job.json, "error", text);
    base_json_close_object(&r->job.json);
}

static int verify_backups(struct request *r, struct base_err *err)
{
    struct base_json_writer *json = &r->job.json;
    char size[16];
    struct backup_verify verify = {
        .report = report_problem,
        .warn = cli_backup_print_notice,
        .assess = backup_restore_assess,
        .check = r->job.dest->keys && !r->keys.identity ? NULL : pages_check_backup,
        .ctx = r,
        .meter = &cli_progress_meter};

    base_json_open_array(json, "problems");
    int rc = cli_backup_lock_for_reading(&r->job, err);
    cli_progress_begin("verifying", 0);
    if (rc == BASE_OK)
        rc = backup_verify(r->job.dest, r->prune.id_count ? r->prune.ids[0] : NULL, &verify, err);
    cli_progress_end();
    base_json_close_array(json);

    BASE_TRY(rc);

    base_json_u64(json, "backups", verify.backup_count);
    base_json_u64(json, "damaged", verify.bad_count);
    base_json_u64(json, "unrestorable", verify.unrestorable_count);
    base_json_u64(json, "partial", verify.partial_count);
    base_json_u64(json, "read_bytes", verify.read_bytes);
    if (verify.partial_count > 0)
        cli_backup_print_notice("warning: partial backups: %zu of %zu", verify.partial_count,
                                verify.backup_count);
    if (verify.unrestorable_count > 0)
        cli_backup_print_notice("unrestorable backups: %zu of %zu, such as %s",
                                verify.unrestorable_count, verify.backup_count,
                                verify.unrestorable.text);
    else if (verify.bad_count > 0)
        cli_backup_print_notice("the damaged backups can still be restored from other replicas");

    if (verify.bad_count > 0)
        return base_err_set(err, BASE_E_CORRUPT,
                            "damaged backups: %zu of %zu; run `ringlet backup create --full`, so "
                            "that new backups do not reuse the damaged files, and restart any "
                            "`backup follow`, which then makes a new base in about a minute",
                            verify.bad_count, verify.backup_count);
    if (verify.incomplete_count > 0)
        return base_err_set(
            err, BASE_E_CORRUPT,
            "backups with an incomplete database: %zu of %zu; such a database needs "
            "`ringlet db salvage` at the source, and after a restore",
            verify.incomplete_count, verify.backup_count);
    if (verify.is_newest_partial)
        return base_err_set(err, BASE_E_UNAVAILABLE,
                            "the %s backup or point is partial; make the missing nodes available, "
                            "and back up again",
                            r->prune.id_count ? "given" : "newest");

    if (!r->job.options->json)
        printf("verified %zu backup%s (%s)\n", verify.backup_count,
               verify.backup_count == 1 ? "" : "s",
               cli_backup_format_size(verify.read_bytes, size));
    return BASE_OK;
}

static void report_removal(void *ctx, const struct backup_summary *backup)
{
    struct request *r = ctx;
    base_json_str(&r->job.json, NULL, backup->id);
    if (!r->job.options->json)
        printf("%s backup %s%s\n", r->prune.is_dry_run ? "would remove" : "removed", backup->id,
               backup->point_count > 0 ? " and its points" : "");
}

static int prune_backups(struct request *r, struct base_err *err)
{
    struct base_json_writer *json = &r->job.json;
    char size[16];
    struct backup_prune prune = r->prune;
    prune.check = pages_check_backup;
    prune.report = report_removal;
    prune.ctx = r;
    prune.meter = &cli_progress_meter;

    base_json_open_array(json, "removed");
    cli_progress_begin("removing", 0);
    const int rc = backup_prune(r->job.dest, &prune, err);
    cli_progress_end();
    base_json_close_array(json);

    BASE_TRY(rc);

    base_json_u64(json, "kept", prune.kept_count);
    base_json_u64(json, "freed_bytes", prune.freed_bytes);
    base_json_bool(json, "dry_run", prune.is_dry_run);

    if (!r->job.options->json)
        printf(prune.is_dry_run ? "would keep %zu backup%s and free %s\n"
                                : "kept %zu backup%s and freed %s\n",
               prune.kept_count, prune.kept_count == 1 ? "" : "s",
               cli_backup_format_size(prune.freed_bytes, size));
    return BASE_OK;
}

static const struct subcommand {
    const char *name;
    const char *options; /* the values of its entries in `long_options` */
    int operand_count_min, operand_count_max;
    int (*run)(struct request *r, struct base_err *err);
} subcommands[] = {
    {"create", "FstrS", 2, 2, create_backup}, {"follow", "trSIBPHD", 2, 2, follow_cluster},
    {"keygen", "", 1, 1, generate_keys},      {"list", "ri", 1, 1, list_backups},
    {"verify", "tri", 1, 2, verify_backups},  {"prune", "konfr", 1, INT_MAX, prune_backups},
};

/* Arguments. */

static int parse_age(const struct cli_command *command, const char *option, const char *text,
                     int64_t *age_s)
{
    static const char units[] = "smhdw";
    static const int64_t unit_s[] = {1, 60, 3600, 86400, 7 * 86400};
    char *end;
    const long long value = strtoll(text, &end, 10);
    const char *unit = end[0] && !end[1] ? strchr(units, end[0]) : NULL;
    if (!unit || value < 1 || value > AGE_MAX)
        return cli_usage(command,
                         "--%s must be a positive number followed by s, m, h, d or w, such "
                         "as 30d, not \"%s\"",
                         option, text);
    *age_s = value * unit_s[unit - units];
    return CLI_OK;
}

static int parse_option(const struct cli_command *command, const struct option *option,
                        struct request *out)
{
    static const char age_codes[] = "oIBPHD";
    int64_t *const ages_s[] = {&out->prune.older_than_s, &out->interval_s,
                               &out->base_interval_s,    &out->retention.points_s,
                               &out->retention.hourly_s, &out->retention.daily_s};
    const int code = option->val;
    const char *age = strchr(age_codes, code);
    if (age)
        return parse_age(command, option->name, optarg, ages_s[age - age_codes]);
    if (code == 't')
        return cli_backup_parse_throttle(command, optarg);
    if (code == 'k')
        return cli_parse_number(command, "--keep", optarg, 1, KEEP_MAX, &out->prune.keep);

    out->keys.recipient = code == 'r' ? optarg : out->keys.recipient;
    out->keys.identity = code == 'i' ? optarg : out->keys.identity;
    out->keys.signing_key = code == 'S' ? optarg : out->keys.signing_key;
    out->is_full |= code == 'F';
    out->skips_check |= code == 's';
    out->prune.is_dry_run |= code == 'n';
    out->prune.is_forced |= code == 'f';
    return CLI_OK;
}

/* Parses the arguments that follow the subcommand's name, argv[0]. */
static int parse_arguments(const struct cli_command *command, const struct subcommand *subcommand,
                           int argc, char **argv, struct request *out)
{
    static const struct option long_options[] = {
        {"full", no_argument, NULL, 'F'},
        {"skip-check", no_argument, NULL, 's'},
        {"throttle", required_argument, NULL, 't'},
        {"keep", required_argument, NULL, 'k'},
        {"older-than", required_argument, NULL, 'o'},
        {"dry-run", no_argument, NULL, 'n'},
        {"force", no_argument, NULL, 'f'},
        {"recipient", required_argument, NULL, 'r'},
        {"signing-key", required_argument, NULL, 'S'},
        {"identity", required_argument, NULL, 'i'},
        {"interval", required_argument, NULL, 'I'},
        {"base-interval", required_argument, NULL, 'B'},
        {"keep-points", required_argument, NULL, 'P'},
        {"keep-hourly", required_argument, NULL, 'H'},
        {"keep-daily", required_argument, NULL, 'D'},
        {NULL, 0, NULL, 0},
    };

    optind = 0;
    for (int code, index; (code = getopt_long(argc, argv, "", long_options, &index)) != -1;) {
        if (code == '?')
            return cli_reject_option(command, argv);
        if (!strchr(subcommand->options, code))
            return cli_usage(command, "%s has no option --%s", command->name,
                             long_options[index].name);
        BASE_TRY(parse_option(command, &long_options[index], out));
    }

    if (argc - optind < subcommand->operand_count_min)
        return cli_usage(command, "missing argument");
    if (argc - optind > subcommand->operand_count_max)
        return cli_usage(command, "too many arguments");

    if (out->keys.signing_key && !out->keys.recipient)
        return cli_usage(command, "--signing-key requires --recipient");
    if (out->interval_s > BACKUP_INTERVAL_MAX_S || out->base_interval_s > DAY_S)
        return cli_usage(command, "--interval may be 10m at most, and --base-interval 1d");

    if (subcommand->operand_count_min == 2)
        out->source = argv[optind++];
    out->dest = argv[optind++];
    out->prune.ids = (const char *const *)argv + optind;
    out->prune.id_count = (size_t)(argc - optind);
    return CLI_OK;
}

int cli_backup(const struct cli_options *options, const struct cli_command *command, int argc,
               char **argv)
{
    struct request r = {
        .interval_s = 5, .base_interval_s = 15 * 60, .retention = {DAY_S, 3 * DAY_S, 30 * DAY_S}};
    struct base_err err = {0};
    for (size_t i = 0; argc > 0 && i < BASE_COUNT(subcommands); i++) {
        if (strcmp(argv[0], subcommands[i].name) != 0)
            continue;
        BASE_TRY(parse_arguments(command, &subcommands[i], argc, argv, &r));
        cli_backup_begin(&r.job, options);
        int rc = BASE_OK;

        /* create opens the destination only when the source has proved usable. */
        if (!r.source && subcommands[i].run != generate_keys)
            rc = cli_backup_open(&r.job, r.dest, &r.keys, false, &err);
        return cli_backup_end(&r.job, rc == BASE_OK ? subcommands[i].run(&r, &err) : rc, &err);
    }
    return cli_usage(command, "expected create, follow, keygen, list, verify or prune");
}
