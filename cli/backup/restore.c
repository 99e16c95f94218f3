/* The arguments and the output of `ringlet restore`. backup/target/ does the work. */
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>

#include "admin/admin.h"
#include "cli/backup/backup_private.h"

enum { JSON_SIZE_MAX = 64 << 20 };

struct restore {
    const struct cli_options *options;
    const char *dest_name, *target_name, *backup_id;
    uint64_t bytes_per_s;
    struct backup_target_request request;
    struct backup_target_result result;
    struct cli_store target;
    struct backup_lock *lock; /* NULL if DEST cannot be written */
    struct cli_progress progress;
    struct base_arena arena;
    struct base_json_writer json; /* in the array `warnings` while the restore runs */
};

/* The callbacks of struct backup_target. */

static void begin_phase(void *restore, const char *verb, uint64_t total_bytes)
{
    struct restore *r = restore;
    cli_progress_end(&r->progress);
    cli_progress_begin(&r->progress, verb, total_bytes, r->bytes_per_s);
}

static void report_warning(void *restore, const char *text)
{
    struct restore *r = restore;
    base_json_str(&r->json, NULL, text);
    if (!r->options->json)
        cli_backup_print_notice("warning: %s", text);
}

static int open_store(void *restore, const char *staged_dir, struct node_session **out,
                      struct base_err *err)
{
    const struct restore *r = restore;
    struct cli_store staged;
    const struct cli_store *store = staged_dir ? &staged : &r->target;
    if (staged_dir)
        BASE_TRY(cli_store_parse(staged_dir, &staged, err));
    return cli_store_open(store, r->options, out, err);
}

static int flush_store(struct node_session *session, struct base_err *err)
{
    struct base_buf result;
    base_buf_init(&result, JSON_SIZE_MAX);
    const int rc = admin_run(node_session_node(session), session, "flush", NULL, 0, &result, err);
    base_buf_fini(&result);
    return rc;
}

/* The command. */

static int run_restore(struct restore *r, struct base_err *err)
{
    struct backup_target_request *q = &r->request;
    BASE_TRY(cli_store_parse(r->target_name, &r->target, err));
    BASE_TRY(
        backup_objects_open(r->dest_name, false, cli_backup_check_cancelled, &q->repository, err));
    BASE_TRY(cli_backup_lock_for_reading(q->repository, &r->lock, err));
    BASE_TRY(r->backup_id ? backup_load(q->repository, r->backup_id, &q->backup, err)
                          : backup_load_newest(q->repository, &q->backup, err));
    const struct backup_target target = {.name = r->target.is_cluster ? r->target.location.url
                                                                      : r->target.dir,
                                         .is_cluster = r->target.is_cluster,
                                         .open = open_store,
                                         .flush = flush_store,
                                         .get_topology = admin_get_topology,
                                         .check_cancelled = cli_backup_check_cancelled,
                                         .meter = &r->progress.meter,
                                         .begin_phase = begin_phase,
                                         .warn = report_warning,
                                         .ctx = r};
    return backup_target_restore(&target, q, &r->arena, &r->result, err);
}

static void put_result(struct restore *r)
{
    struct base_json_writer *json = &r->json;
    char text[2 * MODEL_NAME_LEN_MAX + 2];
    base_json_str(json, "id", r->request.backup->id);
    base_json_str(json, "taken_at", cli_backup_format_time(r->request.backup->taken_us, text));
    base_json_str(json, "method", r->result.is_copy ? "copy" : "load");
    base_json_u64(json, "recovered_mutations", r->result.recovered_count);
    if (!r->result.is_copy)
        base_json_u64(json, "roles", r->result.role_count);
    base_json_open_array(json, "tables");
    for (size_t i = 0; i < r->result.table_count; i++) {
        const struct backup_target_table *t = &r->result.tables[i];
        snprintf(text, sizeof text, BACKUP_NAME_FMT, BACKUP_NAME_ARG(t));
        base_json_open_object(json, NULL);
        base_json_str(json, "name", text);
        if (!r->result.is_copy && t->state != BACKUP_TARGET_LOADED)
            base_json_u64(json, "rows", t->row_count);
        base_json_close_object(json);
    }
    base_json_close_array(json);
}

static void print_result(const struct restore *r)
{
    const size_t count = r->result.table_count;
    char time[32];
    printf("restored %zu table%s", count, count == 1 ? "" : "s");
    if (r->result.role_count > 0)
        printf(" and %" PRIu64 " role%s", r->result.role_count,
               r->result.role_count == 1 ? "" : "s");
    printf(" from backup %s, taken at %s\n", r->request.backup->id,
           cli_backup_format_time(r->request.backup->taken_us, time));
}

static int parse_arguments(const struct cli_command *command, int argc, char **argv,
                           struct restore *r)
{
    static const struct option long_options[] = {
        {"backup", required_argument, NULL, 'b'},
        {"as", required_argument, NULL, 'a'},
        {"overwrite", no_argument, NULL, 'o'},
        {"work-dir", required_argument, NULL, 'w'},
        {"throttle", required_argument, NULL, 't'},
        {"keep-timestamps", no_argument, NULL, 'k'},
        {NULL, 0, NULL, 0},
    };
    struct backup_target_request *out = &r->request;
    const char *temporary = getenv("TMPDIR");
    int rc = CLI_OK;
    out->work_dir = temporary && temporary[0] ? temporary : "/var/tmp";
    optind = 0;
    for (int code;
         rc == CLI_OK && (code = getopt_long(argc, argv, "", long_options, NULL)) != -1;) {
        if (code == 'b')
            r->backup_id = optarg;
        else if (code == 'a')
            out->new_name = optarg;
        else if (code == 'o')
            out->may_overwrite = true;
        else if (code == 'k')
            out->keeps_timestamps = true;
        else if (code == 'w')
            out->work_dir = optarg;
        else if (code == 't')
            rc = cli_backup_parse_throttle(command, optarg, &r->bytes_per_s);
        else
            rc = cli_reject_option(command, argv);
    }
    if (rc != CLI_OK)
        return rc;
    if (argc - optind < 2)
        return cli_usage(command, "missing argument");
    r->dest_name = argv[optind++];
    r->target_name = argv[optind++];
    out->names = argv + optind;
    out->name_count = (size_t)(argc - optind);
    if (out->new_name && out->name_count != 1)
        return cli_usage(command, "--as requires the name of exactly one table or keyspace");
    return CLI_OK;
}

int cli_restore(const struct cli_options *options, const struct cli_command *command, int argc,
                char **argv)
{
    struct restore r = {.options = options};
    struct base_err err = {0};
    struct base_buf text;
    int rc = parse_arguments(command, argc + 1, argv - 1, &r);
    if (rc != CLI_OK)
        return rc;
    cli_backup_catch_signals(options);
    base_arena_init(&r.arena);
    base_buf_init(&text, JSON_SIZE_MAX);
    base_json_writer_init(&r.json, &text);
    base_json_open_object(&r.json, NULL);
    base_json_open_array(&r.json, "warnings");
    cli_progress_begin(&r.progress, "starting", 0, 0);
    rc = run_restore(&r, &err);
    cli_progress_end(&r.progress);
    base_json_close_array(&r.json);
    if (rc == BASE_OK) {
        put_result(&r);
    } else {
        base_json_str(&r.json, "error", base_err_message(&err, rc));
    }
    base_json_close_object(&r.json);
    if (options->json) {
        const int print_rc = cli_backup_print_json(&r.json, rc == BASE_OK ? &err : NULL);
        rc = rc == BASE_OK ? print_rc : rc;
    } else if (rc == BASE_OK) {
        print_result(&r);
    }
    base_buf_fini(&text);
    base_arena_fini(&r.arena);
    backup_free(r.request.backup);
    backup_lock_release(r.lock);
    backup_objects_close(r.request.repository);
    return rc == BASE_OK ? CLI_OK : cli_fail(&err);
}
