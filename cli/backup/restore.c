/* `ringlet restore` (docs/decisions/0065): its arguments, the order of its steps, and its result.
 *
 * A whole single store that goes to a new directory is copied. Everything else is loaded through
 * the target's write path. In both cases nothing changes before all files have been verified. */
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>

#include "admin/admin.h"
#include "backup/local/load.h"
#include "cli/backup/backup.h"
#include "cli/backup/restore_private.h"
#include "model/row/merge.h"

enum { JSON_SIZE_MAX = 64 << 20 };

struct request {
    const struct cli_options *options;
    const char *dest, *target, *backup_id, *new_name, *work_dir;
    char *const *names;
    size_t name_count;
    uint64_t bytes_per_s;
    bool may_overwrite, keeps_timestamps;
};

struct restore {
    struct request request;
    struct cli_store target;
    struct backup_objects *dest;
    struct backup_lock *lock; /* NULL if DEST cannot be written */
    struct backup_set *backup;
    struct cli_restore_selection selection;
    struct backup_restore *files;
    struct node_session *session;
    struct cli_progress progress;
    struct base_arena arena;
    struct base_json_writer json; /* in the array `warnings` while the restore runs */
    bool is_copy;
    bool is_changed; /* the target has a part of the backup */
    struct backup_load_notes notes;
    uint64_t recovered_count, role_count;
};

/* Steps that both methods use. */

static void begin_phase(struct restore *r, const char *verb, uint64_t total_bytes,
                        uint64_t bytes_per_s)
{
    cli_progress_end(&r->progress);
    cli_progress_begin(&r->progress, verb, total_bytes, bytes_per_s);
}

static void report_warning(void *restore, const char *text)
{
    struct restore *r = restore;
    base_json_str(&r->json, NULL, text);
    if (!r->request.options->json)
        cli_backup_print_notice("warning: %s", text);
}

/* Fetches and verifies the files of the tables that lack their rows, and runs the recovery. */
static int fetch_files(struct restore *r, struct base_err *err)
{
    const struct cli_restore_selection *s = &r->selection;
    const struct model_table **tables =
        base_arena_alloc(&r->arena, (s->table_count + 2) * sizeof *tables);
    struct backup_restore_input input = {r->dest, r->backup, tables, 0, &r->progress.meter};
    if (!tables)
        return base_err_no_memory(err, "select the tables");
    for (size_t i = 0; i < s->table_count; i++)
        if (s->tables[i].state != CLI_RESTORE_LOADED)
            tables[input.table_count++] = s->tables[i].from;
    if (s->roles)
        tables[input.table_count++] = s->roles;
    if (s->grants)
        tables[input.table_count++] = s->grants;
    int rc = r->is_copy ? backup_restore_open_copy(&input, r->target.dir, &r->files, err)
                        : backup_restore_open(&input, r->request.work_dir,
                                              r->target.is_cluster ? r->target.location.url
                                                                   : r->target.dir,
                                              &r->files, err);
    begin_phase(r, "fetching", 0, r->request.bytes_per_s);
    if (rc == BASE_OK)
        rc = backup_restore_fetch(r->files, err);
    if (rc == BASE_E_NOSPACE && !r->is_copy)
        base_err_set(err, rc, "%s; choose a larger disk with --work-dir", base_err_text(err));
    return rc == BASE_OK ? backup_restore_recover(r->files, &r->recovered_count, err) : rc;
}

static bool count_rows(void *table, uint64_t rows, uint64_t bytes)
{
    (void)bytes;
    ((struct cli_restore_table *)table)->row_count = rows;
    return cli_backup_check_cancelled(NULL) == BASE_OK;
}

static void warn_of_timestamps(struct restore *r, const struct cli_restore_table *t)
{
    char text[256 + 2 * MODEL_NAME_LEN_MAX];
    snprintf(text, sizeof text,
             "write times in " CLI_RESTORE_NAME_FMT
             " were ahead of the clock and have been lowered "
             "to it, so that UPDATE and DELETE take effect; if they were intended, restore again "
             "with --keep-timestamps --overwrite",
             CLI_RESTORE_NAME_ARG(t));
    report_warning(r, text);
}

static int load_table(struct restore *r, struct cli_restore_table *t, struct base_err *err)
{
    struct model_schema *schema = node_schema(node_session_node(r->session));
    const struct model_table *to = cli_restore_find_table(schema, &r->selection, t);
    const bool lowers_timestamps = !r->is_copy && !r->request.keeps_timestamps;
    const struct backup_load load = {
        .from = t->from,
        .to = to,
        .latest_us = lowers_timestamps ? cli_restore_get_start_us(r->session, to) : 0,
        .notes = &r->notes,
        .progress = count_rows,
        .ctx = t};
    struct model_source *source = NULL;
    int rc = load.to
                 ? backup_restore_read(r->files, t->from,
                                       r->is_copy ? BACKUP_RESTORE_RECOVERED : BACKUP_RESTORE_ALL,
                                       &source, err)
                 : base_err_set(err, BASE_E_NOTFOUND,
                                "table " CLI_RESTORE_NAME_FMT " was dropped during the restore",
                                CLI_RESTORE_NAME_ARG(t));
    if (rc == BASE_OK) {
        t->loaded_id = load.to->id;
        t->loaded_truncated_us = load.to->truncated_us;
        r->notes.has_lowered_timestamps = false;
        rc = backup_load_source(r->session, &load, source, err);
        source->ops->close(source);
    }
    if (rc == BASE_OK && r->notes.has_lowered_timestamps)
        warn_of_timestamps(r, t);
    /* The store advises an application, which could write less or consume its feed. */
    if (rc == BASE_E_NOSPACE && load.to->options.cdc)
        base_err_set(err, rc,
                     "%s. If the change logs are full, trimming does not suffice, "
                     "because " CLI_RESTORE_NAME_FMT
                     " is loaded from its start: raise cdc_total_space or set cdc_block_writes to "
                     "false in the target's "
                     "ringlet.yaml, and restart the processes that use the target",
                     base_err_message(err, rc), CLI_RESTORE_NAME_ARG(t));
    model_schema_release(schema);
    return rc;
}

/* Makes the rows of a directory survive a power failure. A cluster relies on its replicas. */
static int flush_target(struct restore *r, struct base_err *err)
{
    struct base_buf result;
    base_buf_init(&result, JSON_SIZE_MAX);
    const int rc = r->target.is_cluster ? BASE_OK
                                        : admin_run(node_session_node(r->session), r->session,
                                                    "flush", NULL, 0, &result, err);
    base_buf_fini(&result);
    return rc;
}

static void close_target(struct restore *r)
{
    if (r->session)
        node_session_free(r->session);
    r->session = NULL;
}

/* Copying. */

static int open_copy(struct restore *r, struct base_err *err)
{
    struct cli_store staged;
    const int rc = cli_store_parse(backup_restore_get_staged_dir(r->files), &staged, err);
    return rc == BASE_OK ? cli_store_open(&staged, r->request.options, &r->session, err) : rc;
}

/* Refuses a copy whose rows later writes could not change. An embedded store continues after the
 * timestamps that it has assigned, but the clients of a node use their own clocks. */
static int check_copied_timestamps(struct restore *r, struct base_err *err)
{
    int64_t newest_us, now_us = node_wall_us();
    int rc = backup_restore_find_newest_write(r->files, &newest_us, err);
    if (rc != BASE_OK || newest_us <= now_us)
        return rc;
    const bool continues = !r->backup->ring && (rc = open_copy(r, err)) == BASE_OK &&
                           newest_us <= node_timestamp(node_session_node(r->session));
    close_target(r);
    if (continues)
        report_warning(r, "the backup has write times that are ahead of the clock; the embedded "
                          "store continues after them, but if you run a node on it, UPDATE and "
                          "DELETE by its clients will not change those rows; name the keyspaces to "
                          "load them with lowered write times");
    if (rc != BASE_OK || continues)
        return rc;
    return base_err_set(err, BASE_E_INVALID,
                        "the backup has write times up to %" PRId64 " s ahead of the clock, so "
                        "UPDATE and DELETE would not change those rows in a copy until then; name "
                        "the keyspaces to load them with lowered write times, or accept that with "
                        "--keep-timestamps",
                        (newest_us - now_us) / 1000000 + 1);
}

/* Writes the recovered mutations to the staged store. The store of a cluster's only node would
 * otherwise lack them for as long as it is used as an embedded store. */
static int complete_copy(struct restore *r, struct base_err *err)
{
    const struct model_table *roles = r->selection.roles;
    int rc = open_copy(r, err);
    for (size_t i = 0; rc == BASE_OK && i < r->selection.table_count; i++)
        rc = load_table(r, &r->selection.tables[i], err);
    if (rc == BASE_OK && roles)
        rc = load_table(r,
                        &(struct cli_restore_table){
                            .from = roles, .keyspace = roles->keyspace, .name = roles->name},
                        err);
    if (rc == BASE_OK)
        rc = flush_target(r, err);
    close_target(r);
    return rc;
}

static int restore_by_copy(struct restore *r, struct base_err *err)
{
    int rc = fetch_files(r, err);
    if (rc == BASE_OK && !r->request.keeps_timestamps)
        rc = check_copied_timestamps(r, err);
    if (rc == BASE_OK && r->recovered_count > 0)
        rc = complete_copy(r, err);
    return rc == BASE_OK ? backup_restore_publish(r->files, err) : rc;
}

/* Loading. */

static int check_target(struct restore *r, struct base_err *err)
{
    const int rc =
        r->session ? BASE_OK : cli_store_open(&r->target, r->request.options, &r->session, err);
    return rc == BASE_OK ? cli_restore_check_schema(r->session, &r->selection, err) : rc;
}

static int write_roles(struct restore *r, struct base_err *err)
{
    if (!r->selection.roles)
        return BASE_OK;
    r->is_changed = true;
    const int rc = cli_restore_write_roles(r->session, r->files, &r->selection, &r->role_count,
                                           &r->notes, report_warning, r, err);
    return rc == BASE_OK ? flush_target(r, err) : rc;
}

static int load_tables(struct restore *r, struct base_err *err)
{
    struct cli_restore_selection *s = &r->selection;
    int rc = BASE_OK;
    for (struct cli_restore_table *t = s->tables; rc == BASE_OK && t < s->tables + s->table_count;
         t++)
        if (t->state != CLI_RESTORE_LOADED && (rc = load_table(r, t, err)) == BASE_OK &&
            (rc = flush_target(r, err)) == BASE_OK)
            rc = cli_restore_mark_loaded(r->session, s, t, err);
    return rc;
}

/* Cleans up after a staged restore has failed with `rc`, and says what the target has. If the
 * failure was that of the replacement, the change may have been made nonetheless. Dropping the
 * staged tables settles that, so the function can return OK. */
static int abandon_staging(struct restore *r, int rc, bool was_replacing, struct base_err *err)
{
    const struct cli_restore_table *first = r->selection.tables;
    const bool is_disturbed = rc == BASE_E_CONFLICT || rc == BASE_E_NOTFOUND || rc == BASE_E_STALE;
    const bool is_clean = cli_restore_drop_staged(r->session, &r->selection, NULL) == BASE_OK;
    struct model_schema *schema = node_schema(node_session_node(r->session));
    const struct model_table *table = model_schema_table(schema, first->keyspace, first->name);
    const bool is_replaced = table && base_uuid_equal(table->id, first->loaded_id);
    const bool has_remains = cli_restore_has_marks(schema, &r->selection);
    model_schema_release(schema);
    if (is_replaced) {
        base_err_clear(err);
        return BASE_OK;
    }
    return base_err_set(err, rc, "%s%s; %s%s", base_err_message(err, rc),
                        is_disturbed ? "; another restore may be running on the target" : "",
                        was_replacing && !is_clean ? "either all tables were replaced or none"
                                                   : "no table was replaced",
                        has_remains ? "; repeat the command, or drop the tables named restore_*"
                                    : "");
}

/* With --overwrite, nothing is replaced before all rows are loaded. Without it, the roles come
 * first, because their grants depend on which tables the marks show as created. */
static int write_target(struct restore *r, struct base_err *err)
{
    struct cli_restore_selection *s = &r->selection;
    uint64_t total_bytes = s->roles ? backup_restore_get_size(r->files, s->roles) : 0;
    total_bytes += s->grants ? backup_restore_get_size(r->files, s->grants) : 0;
    for (size_t i = 0; i < s->table_count; i++)
        total_bytes += backup_restore_get_size(r->files, s->tables[i].from);
    int rc = cli_restore_create_schema(r->session, s, report_warning, r, err);
    begin_phase(r, "loading", total_bytes, r->request.bytes_per_s);
    if (rc == BASE_OK && !s->may_overwrite)
        rc = write_roles(r, err);
    if (rc == BASE_OK)
        rc = load_tables(r, err);
    const bool is_loaded = rc == BASE_OK;
    if (is_loaded)
        rc = cli_restore_finish_tables(r->session, s, err);
    if (rc != BASE_OK && s->is_staged && (rc = abandon_staging(r, rc, is_loaded, err)) != BASE_OK)
        return rc;
    if (rc == BASE_OK && s->may_overwrite)
        rc = write_roles(r, err);
    struct model_schema *schema = node_schema(node_session_node(r->session));
    r->is_changed |= cli_restore_has_marks(schema, s);
    model_schema_release(schema);
    if (rc == BASE_OK || !r->is_changed)
        return rc;
    return base_err_set(err, rc,
                        "%s; the target is partly restored, so repeat the command with --backup %s "
                        "to finish",
                        base_err_message(err, rc), r->backup->id);
}

static int restore_by_load(struct restore *r, struct base_err *err)
{
    const struct cli_restore_selection *s = &r->selection;
    int rc = cli_restore_follow_renames(&r->selection, report_warning, r, err);
    /* The first check spares the fetching if the target is unsuitable. Opening would create a new
     * directory, so that waits until the backup is verified. */
    if (rc == BASE_OK && (r->target.is_cluster || !backup_restore_can_copy_to(r->target.dir)))
        rc = check_target(r, err);
    if (rc == BASE_OK)
        rc = fetch_files(r, err);
    if (rc == BASE_OK)
        rc = check_target(r, err);
    if (rc == BASE_OK && s->roles && !s->may_overwrite)
        rc = cli_restore_check_roles(r->session, r->files, s, err);
    if (rc == BASE_OK && (rc = write_target(r, err)) == BASE_OK && r->notes.has_missed_replica)
        report_warning(r, BACKUP_LOAD_MISSED_REPLICA_TEXT);
    return rc;
}

/* The command. */

static int run_restore(struct restore *r, struct base_err *err)
{
    const struct request *q = &r->request;
    int rc = cli_store_parse(q->target, &r->target, err);
    if (rc == BASE_OK)
        rc = backup_objects_open(q->dest, false, cli_backup_check_cancelled, &r->dest, err);
    if (rc == BASE_OK)
        rc = cli_backup_lock_for_reading(r->dest, &r->lock, err);
    if (rc == BASE_OK)
        rc = q->backup_id ? backup_load(r->dest, q->backup_id, &r->backup, err)
                          : backup_load_newest(r->dest, &r->backup, err);
    if (rc == BASE_OK)
        rc = backup_check_coverage(r->backup, report_warning, r, err);
    if (rc == BASE_OK)
        rc = cli_restore_select(r->backup, q->names, q->name_count, q->new_name, &r->arena,
                                &r->selection, err);
    if (rc == BASE_OK)
        rc = cli_restore_read_registry(&r->target, &r->arena, &r->selection, err);
    if (rc != BASE_OK)
        return rc;
    for (size_t i = 0; i < r->selection.table_count; i++)
        cli_restore_warn_if_incomplete(r->selection.tables[i].from, report_warning, r);
    r->selection.may_overwrite = q->may_overwrite;
    r->is_copy = r->backup->member_count == 1 && q->name_count == 0 && !r->target.is_cluster &&
                 backup_restore_can_copy_to(r->target.dir) && !r->selection.may_repeat_drop;
    return r->is_copy ? restore_by_copy(r, err) : restore_by_load(r, err);
}

static void put_result(struct restore *r)
{
    struct base_json_writer *json = &r->json;
    char text[2 * MODEL_NAME_LEN_MAX + 2];
    base_json_str(json, "id", r->backup->id);
    base_json_str(json, "taken_at", cli_backup_format_time(r->backup->taken_us, text));
    base_json_str(json, "method", r->is_copy ? "copy" : "load");
    base_json_u64(json, "recovered_mutations", r->recovered_count);
    if (!r->is_copy) {
        base_json_u64(json, "roles", r->role_count);
    }
    base_json_open_array(json, "tables");
    for (size_t i = 0; i < r->selection.table_count; i++) {
        const struct cli_restore_table *t = &r->selection.tables[i];
        snprintf(text, sizeof text, CLI_RESTORE_NAME_FMT, CLI_RESTORE_NAME_ARG(t));
        base_json_open_object(json, NULL);
        base_json_str(json, "name", text);
        if (!r->is_copy && t->state != CLI_RESTORE_LOADED) {
            base_json_u64(json, "rows", t->row_count);
        }
        base_json_close_object(json);
    }
    base_json_close_array(json);
}

static void print_result(const struct restore *r)
{
    const size_t count = r->selection.table_count;
    char time[32];
    printf("restored %zu table%s", count, count == 1 ? "" : "s");
    if (r->role_count > 0)
        printf(" and %" PRIu64 " role%s", r->role_count, r->role_count == 1 ? "" : "s");
    printf(" from backup %s, taken at %s\n", r->backup->id,
           cli_backup_format_time(r->backup->taken_us, time));
}

static int parse_arguments(const struct cli_command *command, int argc, char **argv,
                           struct request *out)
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
    const char *temporary = getenv("TMPDIR");
    int rc = CLI_OK;
    out->work_dir = temporary && temporary[0] ? temporary : "/var/tmp";
    optind = 0;
    for (int code;
         rc == CLI_OK && (code = getopt_long(argc, argv, "", long_options, NULL)) != -1;) {
        if (code == 'b')
            out->backup_id = optarg;
        else if (code == 'a')
            out->new_name = optarg;
        else if (code == 'o')
            out->may_overwrite = true;
        else if (code == 'k')
            out->keeps_timestamps = true;
        else if (code == 'w')
            out->work_dir = optarg;
        else if (code == 't')
            rc = cli_backup_parse_throttle(command, optarg, &out->bytes_per_s);
        else
            rc = cli_reject_option(command, argv);
    }
    if (rc != CLI_OK)
        return rc;
    if (argc - optind < 2)
        return cli_usage(command, "missing argument");
    out->dest = argv[optind++];
    out->target = argv[optind++];
    out->names = argv + optind;
    out->name_count = (size_t)(argc - optind);
    if (out->new_name && out->name_count != 1)
        return cli_usage(command, "--as requires the name of exactly one table or keyspace");
    return CLI_OK;
}

int cli_restore(const struct cli_options *options, const struct cli_command *command, int argc,
                char **argv)
{
    struct restore r = {.request.options = options};
    struct base_err err = {0};
    struct base_buf text;
    int rc = parse_arguments(command, argc + 1, argv - 1, &r.request);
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
    close_target(&r);
    backup_restore_close(r.files);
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
    backup_free(r.backup);
    backup_lock_release(r.lock);
    backup_objects_close(r.dest);
    return rc == BASE_OK ? CLI_OK : cli_fail(&err);
}
