/* `ringlet backup`: its arguments, and the subcommands list, verify and prune. */
#include <getopt.h>
#include <limits.h>
#include <stdio.h>

#include "backup/repository/write.h"
#include "cli/backup/backup_private.h"

enum { JSON_SIZE_MAX = 256 << 20, KEEP_MAX = 1000000, AGE_MAX = 1000000000 };

/* Subcommands. */

void cli_backup_put_summary(struct base_json_writer *json, const struct backup_summary *b)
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
    base_json_u64(json, "nodes", b->node_count);
    base_json_u64(json, "members", b->member_count);
    base_json_u64(json, "total_bytes", b->size_bytes);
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
    }
}

static int list_backups(const struct cli_backup_request *request, struct backup_objects *dest,
                        struct base_json_writer *json, struct base_err *err)
{
    struct base_arena arena;
    struct backup_summary *all;
    size_t count, bad_count = 0;
    base_arena_init(&arena);
    int rc = backup_list(dest, &arena, &all, &count, err);
    if (rc == BASE_OK) {
        base_json_open_array(json, "backups");
        for (size_t i = 0; i < count; i++) {
            base_json_open_object(json, NULL);
            cli_backup_put_summary(json, &all[i]);
            base_json_close_object(json);
            bad_count += all[i].error != NULL;
        }
        base_json_close_array(json);
        if (!request->options->json)
            print_table(all, count);
    }
    if (bad_count > 0)
        rc = base_err_set(err, BASE_E_CORRUPT, "unusable manifests: %zu of %zu", bad_count, count);
    base_arena_fini(&arena);
    return rc;
}

/* Where the callbacks of verify and prune report to. */
struct output {
    const struct cli_backup_request *request;
    struct base_json_writer *json; /* an open array */
};

static void report_problem(void *ctx, const char *id, const char *text)
{
    const struct output *out = ctx;
    if (!out->request->options->json) {
        cli_backup_print_notice("%s", text);
        return;
    }
    base_json_open_object(out->json, NULL);
    base_json_str(out->json, "id", id);
    base_json_str(out->json, "error", text);
    base_json_close_object(out->json);
}

static int verify_backups(const struct cli_backup_request *request, struct backup_objects *dest,
                          struct base_json_writer *json, struct base_err *err)
{
    char size[16];
    struct cli_progress progress;
    struct output out = {request, json};
    struct backup_verify verify = {.report = report_problem, .ctx = &out, .meter = &progress.meter};
    base_json_open_array(json, "problems");
    struct backup_lock *lock;
    int rc = cli_backup_lock_for_reading(dest, &lock, err);
    cli_progress_begin(&progress, "verifying", 0, request->bytes_per_s);
    if (rc == BASE_OK)
        rc = backup_verify(dest, request->id_count ? request->ids[0] : NULL, &verify, err);
    cli_progress_end(&progress);
    backup_lock_release(lock);
    base_json_close_array(json);
    if (rc != BASE_OK)
        return rc;
    base_json_u64(json, "backups", verify.backup_count);
    base_json_u64(json, "damaged", verify.bad_count);
    base_json_u64(json, "read_bytes", verify.read_bytes);
    if (verify.bad_count > 0)
        return base_err_set(err, BASE_E_CORRUPT,
                            "damaged backups: %zu of %zu; run `ringlet backup create --full`, so "
                            "that new backups do not reuse the damaged files",
                            verify.bad_count, verify.backup_count);
    if (!request->options->json)
        printf("verified %zu backup%s (%s)\n", verify.backup_count,
               verify.backup_count == 1 ? "" : "s",
               cli_backup_format_size(verify.read_bytes, size));
    return BASE_OK;
}

static void report_removal(void *ctx, const struct backup_summary *backup)
{
    const struct output *out = ctx;
    base_json_str(out->json, NULL, backup->id);
    if (!out->request->options->json)
        printf("%s backup %s\n", out->request->is_dry_run ? "would remove" : "removed", backup->id);
}

static int prune_backups(const struct cli_backup_request *request, struct backup_objects *dest,
                         struct base_json_writer *json, struct base_err *err)
{
    char size[16];
    struct cli_progress progress;
    struct output out = {request, json};
    struct backup_prune prune = {.keep = request->keep,
                                 .older_than_s = request->older_than_s,
                                 .ids = request->ids,
                                 .id_count = request->id_count,
                                 .is_forced = request->is_forced,
                                 .is_dry_run = request->is_dry_run,
                                 .report = report_removal,
                                 .ctx = &out,
                                 .meter = &progress.meter};
    base_json_open_array(json, "removed");
    cli_progress_begin(&progress, "removing", 0, 0);
    const int rc = backup_prune(dest, &prune, err);
    cli_progress_end(&progress);
    base_json_close_array(json);
    if (rc != BASE_OK)
        return rc;
    base_json_u64(json, "kept", prune.kept_count);
    base_json_u64(json, "freed_bytes", prune.freed_bytes);
    base_json_bool(json, "dry_run", prune.is_dry_run);
    if (!request->options->json)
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
    /* NULL for create, which opens the destination only when the source has proved usable. */
    int (*run)(const struct cli_backup_request *request, struct backup_objects *dest,
               struct base_json_writer *json, struct base_err *err);
} subcommands[] = {
    {"create", "Ft", 2, 2, NULL},
    {"list", "", 1, 1, list_backups},
    {"verify", "t", 1, 2, verify_backups},
    {"prune", "konf", 1, INT_MAX, prune_backups},
};

/* Arguments. */

static int parse_age(const struct cli_command *command, const char *text, int64_t *age_s)
{
    static const char units[] = "smhdw";
    static const int64_t unit_s[] = {1, 60, 3600, 86400, 7 * 86400};
    char *end;
    const long long value = strtoll(text, &end, 10);
    const char *unit = end[0] && !end[1] ? strchr(units, end[0]) : NULL;
    if (!unit || value < 1 || value > AGE_MAX)
        return cli_usage(command,
                         "--older-than must be a positive number followed by s, m, h, d or w, such "
                         "as 30d, not \"%s\"",
                         text);
    *age_s = value * unit_s[unit - units];
    return CLI_OK;
}

/* Parses the arguments that follow the subcommand's name, argv[0]. */
static int parse_arguments(const struct cli_command *command, const struct subcommand *subcommand,
                           int argc, char **argv, struct cli_backup_request *out)
{
    static const struct option long_options[] = {
        {"full", no_argument, NULL, 'F'},
        {"throttle", required_argument, NULL, 't'},
        {"keep", required_argument, NULL, 'k'},
        {"older-than", required_argument, NULL, 'o'},
        {"dry-run", no_argument, NULL, 'n'},
        {"force", no_argument, NULL, 'f'},
        {NULL, 0, NULL, 0},
    };
    int rc = CLI_OK;
    optind = 0;
    for (int code, index;
         rc == CLI_OK && (code = getopt_long(argc, argv, "", long_options, &index)) != -1;) {
        if (code == '?')
            rc = cli_reject_option(command, argv);
        else if (!strchr(subcommand->options, code))
            rc = cli_usage(command, "%s has no option --%s", command->name,
                           long_options[index].name);
        else if (code == 't')
            rc = cli_backup_parse_throttle(command, optarg, &out->bytes_per_s);
        else if (code == 'k')
            rc = cli_parse_number(command, "--keep", optarg, 1, KEEP_MAX, &out->keep);
        else if (code == 'o')
            rc = parse_age(command, optarg, &out->older_than_s);
        out->is_full |= code == 'F';
        out->is_dry_run |= code == 'n';
        out->is_forced |= code == 'f';
    }
    if (rc != CLI_OK)
        return rc;
    if (argc - optind < subcommand->operand_count_min)
        return cli_usage(command, "missing argument");
    if (argc - optind > subcommand->operand_count_max)
        return cli_usage(command, "too many arguments");
    if (!subcommand->run)
        out->source = argv[optind++];
    out->dest = argv[optind++];
    out->ids = (const char *const *)argv + optind;
    out->id_count = (size_t)(argc - optind);
    return CLI_OK;
}

/* Runs the subcommand. With --json it prints one object, which has "error" after a failure. */
static int run_subcommand(const struct subcommand *subcommand,
                          const struct cli_backup_request *request)
{
    struct base_err err = {0};
    struct backup_objects *dest = NULL;
    struct base_json_writer json;
    struct base_buf text;
    base_buf_init(&text, JSON_SIZE_MAX);
    base_json_writer_init(&json, &text);
    base_json_open_object(&json, NULL);
    cli_backup_catch_signals(request->options);
    int rc = subcommand->run ? backup_objects_open(request->dest, false, cli_backup_check_cancelled,
                                                   &dest, &err)
                             : cli_backup_create(request, &json, &err);
    if (dest)
        rc = subcommand->run(request, dest, &json, &err);
    backup_objects_close(dest);
    if (rc != BASE_OK)
        base_json_str(&json, "error", base_err_message(&err, rc));
    base_json_close_object(&json);
    if (request->options->json) {
        const int print_rc = cli_backup_print_json(&json, rc == BASE_OK ? &err : NULL);
        rc = rc == BASE_OK ? print_rc : rc;
    }
    base_buf_fini(&text);
    return rc == BASE_OK ? CLI_OK : cli_fail(&err);
}

int cli_backup(const struct cli_options *options, const struct cli_command *command, int argc,
               char **argv)
{
    struct cli_backup_request request = {.options = options};
    for (size_t i = 0; argc > 0 && i < BASE_COUNT(subcommands); i++) {
        if (strcmp(argv[0], subcommands[i].name) != 0)
            continue;
        const int rc = parse_arguments(command, &subcommands[i], argc, argv, &request);
        return rc == CLI_OK ? run_subcommand(&subcommands[i], &request) : rc;
    }
    return cli_usage(command, "expected create, list, verify or prune");
}
