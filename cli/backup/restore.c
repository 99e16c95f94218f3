/* The arguments and the output of `ringlet restore`. features/backup/target/ does the work. */
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>

#include "cli/backup/backup_private.h"
#include "cli/backup/database.h"
#include "cql/auth/permission.h"
#include "features/admin/admin.h"
#include "features/pages/backup_check.h"
#include "features/pages/point.h"
#include "model/schema/database.h"
#include "model/schema/schema.h"
#include "node/query/keyspace.h"

struct restore {
    struct cli_backup_job job; /* its JSON is in the array `warnings` while the restore runs */
    const char *dest_name, *target_name, *backup_id, *time;
    struct cli_key_files keys;
    struct backup_target_request request;
    struct backup_target_result result;
    struct cli_store target;
    struct base_arena arena;
    bool has_consent; /* --yes */
};

/* The callbacks of struct backup_target. */

static void report_warning(void *restore, const char *text)
{
    struct restore *r = restore;
    base_json_str(&r->job.json, NULL, text);
    /* The JSON is printed only at the end, which is too late for a warning of a loss. */
    cli_backup_print_notice("warning: %s", text);
}

static int confirm(void *restore, struct base_err *err)
{
    const struct restore *r = restore;
    cli_progress_end();
    return r->has_consent ? BASE_OK : cli_confirm("", err);
}

static int open_store(void *restore, const char *staged_dir, struct node_session **out,
                      struct base_err *err)
{
    const struct restore *r = restore;
    struct cli_store staged;
    const struct cli_store *store = staged_dir ? &staged : &r->target;
    if (staged_dir)
        BASE_TRY(cli_store_parse(staged_dir, &staged, err));
    BASE_TRY(cli_store_open(store, r->job.options, out, err));

    const struct node_claim claim = {NODE_CLAIM_RESTORE_BACKUP,
                                     .text = base_slice_str(r->request.backup->id)};
    node_send_claim(node_session_node(*out), &claim);
    return BASE_OK;
}

/* The command. */

/* Together with --at, --backup only names the source. */
static int choose_backup(struct restore *r, struct backup_set **out, struct base_err *err)
{
    struct pages_point at = {.time_us = BACKUP_NEWEST};
    if (r->time)
        BASE_TRY(pages_parse_point(NULL, r->time, &at, err));
    if (r->backup_id)
        BASE_TRY(backup_load(r->job.dest, r->backup_id, out, err));
    if (r->backup_id && !r->time)
        return BASE_OK;

    struct backup_set *named = *out;
    const int rc = backup_load_at(r->job.dest, (int64_t)at.time_us, named, out, err);
    backup_free(named);
    return rc;
}

static const char *format_time(const struct restore *r, char text[32])
{
    const struct backup_set *b = r->request.backup;
    return b->base || r->time ? backup_format_instant(b->taken_us, text)
                              : cli_backup_format_time(b->taken_us, text);
}

static int restore_store(struct restore *r, bool omits_pages, struct base_err *err)
{
    const struct backup_target target = {.name = r->target.is_cluster ? r->target.location.url
                                                                      : r->target.dir,
                                         .is_cluster = r->target.is_cluster,
                                         .omits_pages = omits_pages,
                                         .open = open_store,
                                         .get_topology = admin_get_topology,
                                         .check_cancelled = cli_backup_check_cancelled,
                                         .meter = &cli_progress_meter,
                                         .begin_phase = cli_progress_begin,
                                         .warn = report_warning,
                                         .notify = cli_backup_print_notice,
                                         .confirm = confirm,
                                         .ctx = r};
    return backup_target_restore(&target, &r->request, &r->arena, &r->result, err);
}

/* Restores a store and the file beside it. The file is verified first, and appears last. */
static int restore_both(struct restore *r, const struct backup_file *file,
                        const struct cli_new_database *new, struct base_err *err)
{
    const struct backup_set *b = r->request.backup;
    cli_progress_begin("fetching", file->size_bytes);
    BASE_TRY(backup_fetch(r->job.dest, b, b->nodes, file, new->dir, &cli_progress_meter, err));
    (void)chmod(new->file, file->mode);

    BASE_TRY(restore_store(r, false, err));
    return cli_new_database_publish(new, err);
}

/* Sets *out to the keyspace that the arguments name, or else to the only one. */
static int choose_keyspace(const struct restore *r, const struct model_keyspace **out,
                           struct base_err *err)
{
    const struct backup_target_request *q = &r->request;
    const struct model_schema *schema = q->backup->schema;
    size_t count = 0;
    for (const struct model_keyspace *k = schema->keyspaces;
         k < schema->keyspaces + schema->keyspace_count; k++)
        if (k->table_count && !cql_keyspace_is_system(k->name) &&
            (!q->name_count || base_slice_equal(k->name, base_slice_str(q->names[0])))) {
            *out = k;
            count++;
        }

    if (count != 1 || q->name_count > 1 || q->new_name)
        return base_err_set(err, BASE_E_INVALID,
                            "a new database file takes one whole keyspace of the backup; name it "
                            "after the file, or restore to a directory such as %s",
                            r->target.dir);
    return backup_check_keyspace(q->backup, *out, NULL, NULL, err);
}

/* Turns a keyspace of a cluster into a file that owns its partitioned tables. */
static int restore_keyspace(struct restore *r, const struct cli_new_database *new,
                            struct base_err *err)
{
    struct backup_target_request *q = &r->request;
    const struct model_keyspace *keyspace = NULL;
    BASE_TRY(choose_keyspace(r, &keyspace, err));
    cli_progress_begin("fetching", 0);
    BASE_TRY(pages_export_backup(q->repository, q->backup, keyspace->name, new->file, q->work_dir,
                                 &cli_progress_meter, err));

    bool has_tables = false;
    for (size_t i = 0; i < keyspace->table_count; i++)
        has_tables |= !model_is_database_table(keyspace->tables[i]->name);
    if (has_tables) {
        char name[MODEL_NAME_LEN_MAX + 1];
        snprintf(name, sizeof name, "%.*s", BASE_SLICE_ARG(keyspace->name));
        q->names = (char *[]){name};
        q->name_count = 1;
        q->new_name = strcmp(name, NODE_DEFAULT_KEYSPACE) ? NODE_DEFAULT_KEYSPACE : NULL;
        BASE_TRY(cli_store_parse(new->store, &r->target, err));
        BASE_TRY(restore_store(r, true, err));
        BASE_TRY(cli_new_database_define(new, err));
    }
    return cli_new_database_publish(new, err);
}

static int run_restore(struct restore *r, struct base_err *err)
{
    struct backup_target_request *q = &r->request;

    BASE_TRY(cli_store_parse(r->target_name, &r->target, err));
    BASE_TRY(cli_backup_open(&r->job, r->dest_name, &r->keys, false, err));
    q->repository = r->job.dest;

    BASE_TRY(cli_backup_lock_for_reading(&r->job, err));
    BASE_TRY(choose_backup(r, &q->backup, err));

    char path[PATH_MAX];
    const struct backup_file *file = q->name_count ? NULL : backup_find_database(q->backup);
    const bool lacks_file = !r->target.is_cluster && cli_get_file_of_store(r->target.dir, path) &&
                            access(path, F_OK) != 0;
    if (lacks_file && (file || (q->backup->ring && r->target.is_database))) {
        struct cli_new_database new;
        int rc = cli_new_database_begin(&new, path, !file, err);
        if (rc == BASE_OK)
            rc = file ? restore_both(r, file, &new, err) : restore_keyspace(r, &new, err);
        cli_new_database_end(&new);
        return rc;
    }

    if (file && r->target.is_database)
        return base_err_set(err, BASE_E_EXISTS,
                            "%s exists, and a restore never replaces a database file; move it and "
                            "%s aside, or name only that directory to keep the ordinary tables",
                            r->target_name, r->target.dir);
    if (file)
        cli_backup_print_notice("this restores only the partitioned tables; to get the database "
                                "file too, restore to a new name such as app.db");
    return restore_store(r, false, err);
}

static void put_result(struct restore *r)
{
    struct base_json_writer *json = &r->job.json;
    char text[2 * MODEL_NAME_LEN_MAX + 2];

    base_json_str(json, "id", r->request.backup->id);
    base_json_str(json, "taken_at", format_time(r, text));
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
    printf(" from backup %s, taken at %s\n", r->request.backup->id, format_time(r, time));
}

static int parse_arguments(const struct cli_command *command, int argc, char **argv,
                           struct restore *r)
{
    static const struct option long_options[] = {
        {"backup", required_argument, NULL, 'b'},    {"as", required_argument, NULL, 'a'},
        {"overwrite", no_argument, NULL, 'o'},       {"yes", no_argument, NULL, 'y'},
        {"work-dir", required_argument, NULL, 'w'},  {"throttle", required_argument, NULL, 't'},
        {"keep-timestamps", no_argument, NULL, 'k'}, {"at", required_argument, NULL, 'T'},
        {"identity", required_argument, NULL, 'i'},  {NULL, 0, NULL, 0},
    };

    struct backup_target_request *out = &r->request;
    out->work_dir = backup_get_default_work_dir();

    optind = 0;
    for (int code; (code = getopt_long(argc, argv, "", long_options, NULL)) != -1;) {
        if (code == 'b')
            r->backup_id = optarg;
        else if (code == 'T')
            r->time = optarg;
        else if (code == 'i')
            r->keys.identity = optarg;
        else if (code == 'a')
            out->new_name = optarg;
        else if (code == 'o')
            out->may_overwrite = true;
        else if (code == 'y')
            r->has_consent = true;
        else if (code == 'k')
            out->keeps_timestamps = true;
        else if (code == 'w')
            out->work_dir = optarg;
        else if (code == 't')
            BASE_TRY(cli_backup_parse_throttle(command, optarg));
        else
            return cli_reject_option(command, argv);
    }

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
    struct restore r = {0};
    struct base_err err = {0};
    BASE_TRY(parse_arguments(command, argc + 1, argv - 1, &r));

    cli_backup_begin(&r.job, options);
    base_arena_init(&r.arena);

    base_json_open_array(&r.job.json, "warnings");
    cli_progress_begin("starting", 0);
    const int rc = run_restore(&r, &err);
    cli_progress_end();
    base_json_close_array(&r.job.json);

    if (rc == BASE_OK && options->json)
        put_result(&r);
    else if (rc == BASE_OK)
        print_result(&r);

    base_arena_fini(&r.arena);
    backup_free(r.request.backup);
    return cli_backup_end(&r.job, rc, &err);
}
