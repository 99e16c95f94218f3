/* The subcommands of `ringlet db` for the history and the lock (docs/history.md).
 *
 * They open the database with SQLite, but then use its connection of the protocol directly. Each
 * builds its JSON object and prints its text as it goes, and --json selects which is shown. */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <time.h>
#include <unistd.h>

#include "cli/backup/database.h"
#include "cli/backup/progress.h"
#include "cli/core/wait.h"
#include "cli/pages/pages_private.h"
#include "features/pages/client.h"
#include "features/pages/point.h"
#include "model/schema/database.h"
#include "node/os/link_fallback.h"
#include "vtab/sqlite/header.h"

enum { LISTED_DEFAULT = 20, PATH_SIZE = PATH_MAX + 32 };
#define OPEN_IF_CORRUPT "_salvage=1" /* an option of the URI */

struct job {
    struct cli_backup_job output;
    const char *target, *path; /* the operands; `path` may be NULL */
    const char *commit, *at;   /* NULL unless the option was given */
    unsigned limit;
    bool is_confirmed;
    bool is_salvage; /* `past` has the result of pages_find_complete(), and `db` has no snapshot */

    sqlite3 *sql, *past_sql;
    struct pages_connection *db, *past; /* these belong to the two above */
    uint64_t chosen;                    /* the commit that the options select, or else the latest */
    bool has_partitioned;               /* an export includes such tables */
    FILE *file;                         /* of an export */
};

/* Output. */

/* Prints text for a person. With --json, it appears only before a question, and on stderr. */
BASE_PRINTF(2, 3) static void print(const struct job *job, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (!job->output.options->json || !job->is_confirmed)
        vfprintf(job->output.options->json ? stderr : stdout, format, arguments);
    va_end(arguments);
}

/* Reports a commit as the member `key` or, if that is NULL, as a row of a list. */
static int show_commit(struct job *job, const char *key, uint64_t sequence, struct base_err *err)
{
    struct pages_commit_info info;
    BASE_TRY(pages_describe_commit(job->is_salvage ? job->past : job->db, sequence, &info, err));

    char zone[8], when[64], client[MODEL_DB_NAME_SIZE], written[16], size[16];
    const time_t seconds = (time_t)(info.stamp.time_us / 1000000);
    strftime(zone, sizeof zone, "%z", localtime(&seconds));
    const size_t len = strftime(when, sizeof when, "%F %T", localtime(&seconds));
    snprintf(when + len, sizeof when - len, ".%06" PRIu64 "%.3s:%.2s", info.stamp.time_us % 1000000,
             zone, zone + 3);

    struct base_json_writer *json = &job->output.json;
    base_json_open_object(json, key);
    base_json_u64(json, "commit", sequence);
    base_json_str(json, "time", when);
    base_json_str(json, "client", pages_sanitize_name(info.stamp.client, client));
    base_json_u64(json, "written_bytes", info.stamp.written);
    base_json_u64(json, "size_bytes", info.size);
    base_json_close_object(json);

    cli_backup_format_size(info.size, size);
    cli_backup_format_size(info.stamp.written, written);
    if (key)
        print(job, "The %s commit is %" PRIu64 ", at %s by %s.\n", key, sequence, when, client);
    else
        print(job, "%8" PRIu64 "  %s  %10s  %10s  %s\n", sequence, when, written, size, client);
    return BASE_OK;
}

/* Lists the retained commits from `last` down to the one after `end`, up to the limit. */
static int list_commits(struct job *job, uint64_t last, uint64_t end, struct base_err *err)
{
    int rc = BASE_OK;
    print(job, "%8s  %-32s  %10s  %10s  Client\n", "Commit", "Time", "Written", "Size");
    base_json_open_array(&job->output.json, "commits");
    for (unsigned i = 0; rc == BASE_OK && i < job->limit && last > end; i++)
        rc = show_commit(job, NULL, last--, err);
    base_json_close_array(&job->output.json);

    if (rc == BASE_OK && last > end)
        print(job, "Earlier commits that are not shown (see --limit): %" PRIu64 "\n", last - end);
    return rc == BASE_E_STALE ? BASE_OK : rc;
}

/* Names the partitioned tables. A restore must not bring back an ordinary one of the same name. */
static int list_partitioned(struct job *job, struct base_err *err)
{
    static const char query[] = "SELECT name FROM partitioned.sqlite_schema WHERE sql LIKE 'CREATE "
                                "VIRTUAL TABLE_\"%' ORDER BY name";
    sqlite3_stmt *rows = NULL;
    int rc = BASE_OK;
    bool has_tables = false;
    sqlite3_prepare_v2(job->sql, query, -1, &rows, NULL);

    base_json_open_array(&job->output.json, "omitted_tables");
    while (rows && sqlite3_step(rows) == SQLITE_ROW) {
        const char *name = (const char *)sqlite3_column_text(rows, 0);
        if ((job->has_partitioned = job->path && !job->commit && !job->at))
            break;
        base_json_str(&job->output.json, NULL, name);
        print(job, "The partitioned table %s has no history, and is omitted.\n", name);
        has_tables = true;

        char probe[512];
        sqlite3_snprintf(sizeof probe, probe, "SELECT 1 FROM main.\"%w\" WHERE 0", name);
        if (!job->path && sqlite3_exec(job->past_sql, probe, NULL, NULL, NULL) == SQLITE_OK)
            rc = base_err_set(
                err, BASE_E_EXISTS,
                "that commit has an ordinary table %s; first copy and drop the partitioned one",
                name);
    }
    base_json_close_array(&job->output.json);
    if (has_tables && !job->path)
        print(job, "If the restore undoes the record of a migration of these tables, do not run "
                   "that again; mark it as applied.\n");

    /* The present may be malformed, which must not prevent a restore. */
    if (!rows || sqlite3_finalize(rows) != SQLITE_OK)
        cli_backup_print_notice("cannot list the omitted tables: %s", sqlite3_errmsg(job->sql));
    return rc;
}

/* Steps that several commands share. */

static int report_file_error(const struct job *job, struct base_err *err)
{
    return base_err_set(err, BASE_E_IO, "cannot create %s: %s", job->path, strerror(errno));
}

/* Asks for confirmation, and then begins a wait that a signal can end. */
static int confirm(struct job *job, const char *outcome, struct base_err *err)
{
    if (!job->is_confirmed)
        BASE_TRY(cli_confirm("", err));

    fflush(stdout);
    cli_wait_begin(job->output.options, "the database", outcome);
    return BASE_OK;
}

/* Tells the audit log what the command is about to do. */
static void send_claim(const struct job *job, enum node_claim_kind kind)
{
    char text[64];
    snprintf(text, sizeof text, "%scommit %" PRIu64, job->is_salvage ? "salvaged " : "",
             job->chosen);
    sqlite3_file_control(job->sql, "main", VTAB_FCNTL_SEND_CLAIM,
                         &(struct node_claim){kind, .text = base_slice_str(text)});
}

/* Names the holder of the lock after about two seconds. */
static bool wait_for_lock(void *db)
{
    static unsigned count;
    char name[MODEL_DB_NAME_SIZE];
    if (++count == 20 && pages_get_holder_name(db))
        cli_backup_print_notice("%s holds the lock; `ringlet db unlock` can end its turn",
                                pages_sanitize_name(pages_get_holder_name(db), name));
    pages_wait(db, 100000000);
    return true;
}

static int take_turn(struct pages_connection *db, struct base_err *err)
{
    int rc;
    BASE_TRY(pages_begin(db, err));
    while ((rc = pages_lock(db, wait_for_lock, db, err)) == BASE_E_CONFLICT)
        BASE_TRY(pages_begin_again(db, err));
    return rc;
}

/* Opens the chosen commit as job->past, and reports it. */
static int open_past(struct job *job, struct base_err *err)
{
    char query[64];
    snprintf(query, sizeof query, OPEN_IF_CORRUPT "&commit=%" PRIu64, job->chosen);
    BASE_TRY(cli_open_database(job->output.options, job->target, query, &job->past_sql, err));
    sqlite3_file_control(job->past_sql, "main", VTAB_FCNTL_GET_CONNECTION, &job->past);

    BASE_TRY(show_commit(job, "chosen", job->chosen, err));
    BASE_TRY(list_partitioned(job, err));
    return pages_begin_at(job->past, (struct pages_point){.sequence = job->chosen}, err);
}

/* Copies the past to the exported file, or the blocks in which it differs to the present. Without
 * the turn, it only brings those into the cache. */
static int copy_blocks(struct job *job, const char *verb, struct base_err *err)
{
    const uint64_t size = pages_get_size(job->past);
    cli_progress_begin(verb, size);

    for (uint64_t next = 0; next * PAGES_BLOCK_SIZE < size;) {
        uint32_t blocks[PAGES_PREFETCH_MAX];
        uint64_t first = next, count = 0;
        for (; count < PAGES_PREFETCH_MAX && next * PAGES_BLOCK_SIZE < size; next++) {
            blocks[count] = (uint32_t)next;
            /* The checksum of a last, partial block also covers bytes beyond the file. */
            bool is_equal = false;
            if (!job->file && next < pages_get_size(job->db) / PAGES_BLOCK_SIZE)
                BASE_TRY(pages_compare_block(job->db, job->past, blocks[count], &is_equal, err));
            count += !is_equal;
        }

        pages_announce_reads(job->past, blocks, count);
        for (size_t i = 0; i < count; i++) {
            uint8_t data[PAGES_BLOCK_SIZE];
            const uint64_t offset = (uint64_t)blocks[i] * PAGES_BLOCK_SIZE;
            const size_t len = size - offset < sizeof data ? size - offset : sizeof data;
            BASE_TRY(pages_read(job->past, offset, data, len, err));
            if (job->file && fwrite(data, len, 1, job->file) != 1)
                return report_file_error(job, err);
            if (pages_is_locked(job->db))
                BASE_TRY(pages_write(job->db, offset, data, len, err));
        }
        BASE_TRY(cli_progress_meter.advance(&cli_progress_meter, (next - first) * PAGES_BLOCK_SIZE,
                                            err));
    }
    return BASE_OK;
}

/* history and status. */

static int run_history(struct job *job, struct base_err *err)
{
    return list_commits(job, job->chosen, pages_get_oldest(job->db) - 1, err);
}

/* Reads the queue of writers, and reports it. */
static int show_writers(struct job *job, struct base_err *err)
{
    char name[MODEL_DB_NAME_SIZE], leader[MODEL_DB_NAME_SIZE];
    BASE_AUTO_BUF(names, SIZE_MAX / 2);
    const int rc = pages_list_writers(job->db, &names, leader, err);
    if (leader[0]) {
        base_json_str(&job->output.json, "leader", pages_sanitize_name(leader, name));
        print(job, "The leader is %s.\n", name);
    }
    if (rc == BASE_OK && !names.len)
        print(job, "No writer holds the lock.\n");

    base_json_open_array(&job->output.json, "writers");
    for (size_t at = 0; at < names.len; at += MODEL_DB_NAME_SIZE) {
        base_json_str(&job->output.json, NULL, pages_sanitize_name((char *)names.data + at, name));
        print(job, "%s %s the lock.\n", name, at ? "waits for" : "holds");
    }
    base_json_close_array(&job->output.json);
    return rc;
}

static int run_status(struct job *job, struct base_err *err)
{
    uint32_t retention_s;
    uint64_t history_bytes;
    BASE_TRY(pages_measure_history(job->db, &history_bytes, err));
    BASE_TRY(pages_get_retention(job->db, &retention_s, err));
    job->chosen = pages_get_sequence(job->db);
    base_json_u64(&job->output.json, "size_bytes", pages_get_size(job->db));
    base_json_u64(&job->output.json, "retention_seconds", retention_s);
    print(job, "The database has %s, and keeps its history for at least %u s.\n",
          cli_backup_format_size(pages_get_size(job->db), (char[16]){0}), retention_s);
    base_json_u64(&job->output.json, "history_bytes", history_bytes);
    print(job, "The history takes about %s on each replica, before compression.\n",
          cli_backup_format_size(history_bytes, (char[16]){0}));

    /* The oldest commit can expire meanwhile. */
    int rc = job->chosen ? show_commit(job, "latest", job->chosen, err) : BASE_OK;
    for (uint64_t tried = 0; job->chosen && tried != pages_get_oldest(job->db) && (!tried || rc);)
        rc = show_commit(job, "oldest", tried = pages_get_oldest(job->db), err);
    if (rc == BASE_E_CORRUPT)
        cli_backup_print_notice("a part of the history is lost, so the oldest commits cannot be "
                                "opened; they expire as usual, or with `ringlet db purge`");
    else
        BASE_TRY(rc);
    return show_writers(job, err);
}

/* export. */

static int write_file(struct job *job, const char *temporary, struct base_err *err)
{
    send_claim(job, NODE_CLAIM_EXPORT);
    BASE_TRY(copy_blocks(job, "exporting", err));
    if (fflush(job->file) != 0 || fsync(fileno(job->file)) != 0)
        return report_file_error(job, err);

    /* No call replaces a file. One without a name cannot be renamed. */
    if (linkat(AT_FDCWD, temporary, AT_FDCWD, job->path, AT_SYMLINK_FOLLOW) != 0 &&
        (!node_lacks_hard_links(errno) ||
         (node_rename_new(AT_FDCWD, temporary, AT_FDCWD, job->path) != 0 &&
          (errno != EXDEV || node_copy_new(fileno(job->file), AT_FDCWD, job->path) != 0))))
        return report_file_error(job, err);
    return BASE_OK;
}

/* Writes a file together with a store that has the partitioned tables. */
static int write_database(struct job *job, const struct cli_new_database *new, struct base_err *err)
{
    const int fd = open(new->file, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0 || !(job->file = fdopen(fd, "w")))
        return report_file_error(job, err);

    send_claim(job, NODE_CLAIM_EXPORT);
    int rc = job->chosen ? copy_blocks(job, "exporting", err) : BASE_OK;
    if (fclose(job->file) != 0 && rc == BASE_OK)
        rc = report_file_error(job, err);
    job->file = NULL;
    cli_progress_end();
    BASE_TRY(rc);

    BASE_TRY(cli_new_database_export(new, job->sql, err));
    BASE_TRY(cli_new_database_publish(new, err));
    print(job, "Wrote %s and %s" BACKUP_STORE_SUFFIX ".\n", job->path, job->path);
    return BASE_OK;
}

static int run_export(struct job *job, struct base_err *err)
{
    /* SQLite would apply a former file's journal to the new one. */
    static const char *const suffixes[] = {"-journal", "-wal", ""};
    char path[PATH_SIZE], temporary[PATH_SIZE];
    for (size_t i = 0; i < BASE_COUNT(suffixes); i++) {
        snprintf(path, sizeof path, "%s%s", job->path, suffixes[i]);
        if (access(path, F_OK) == 0)
            return base_err_set(err, BASE_E_EXISTS, "%s exists; choose another name", path);
    }
    if (!job->is_salvage && job->chosen)
        BASE_TRY(open_past(job, err));
    if (job->has_partitioned) {
        struct cli_new_database new;
        int rc = cli_new_database_begin(&new, job->path, true, err);
        if (rc == BASE_OK)
            rc = write_database(job, &new, err);
        cli_new_database_end(&new);
        return rc;
    }

    /* A file without a name disappears even if the process is killed. */
    const char *directory = dirname(path);
    int fd = open(directory, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    snprintf(temporary, sizeof temporary, "/proc/self/fd/%d", fd);
    if (fd < 0) {
        snprintf(temporary, sizeof temporary, "%s.partial-XXXXXX", job->path);
        fd = mkstemp(temporary);
    }
    if (fd < 0 || !(job->file = fdopen(fd, "w")))
        return report_file_error(job, err);

    int rc = write_file(job, temporary, err);
    unlink(temporary);
    fclose(job->file);
    job->file = NULL;
    BASE_TRY(rc);

    if ((fd = open(directory, O_RDONLY | O_CLOEXEC)) < 0 || fsync(fd) != 0)
        rc = base_err_set(err, BASE_E_IO, "cannot sync %s: %s", directory, strerror(errno));
    close(fd);

    cli_progress_end();
    if (rc == BASE_OK)
        print(job, "Wrote %s.\n", job->path);
    return rc;
}

/* restore. */

/* Commits the past. Running clients validate their caches with two counters of the header, so these
 * get values that they have never had. */
static int commit_past(struct job *job, struct base_err *err)
{
    uint8_t present[VTAB_HEADER_SIZE], header[VTAB_HEADER_SIZE];
    if (pages_get_size(job->db) < VTAB_HEADER_SIZE || pages_get_size(job->past) < VTAB_HEADER_SIZE)
        return base_err_set(err, BASE_E_CORRUPT, "the database has no header; restore a backup");
    BASE_TRY(pages_read(job->db, 0, present, VTAB_HEADER_SIZE, err));
    BASE_TRY(pages_read(job->past, 0, header, VTAB_HEADER_SIZE, err));
    base_put_be32(header + VTAB_HEADER_COOKIE_AT,
                  base_get_be32(present + VTAB_HEADER_COOKIE_AT) + 1);
    base_put_be32(header + VTAB_HEADER_COUNTER_AT,
                  base_get_be32(present + VTAB_HEADER_COUNTER_AT) + 1);
    memcpy(header + VTAB_HEADER_VALID_FOR_AT, header + VTAB_HEADER_COUNTER_AT, 4);

    BASE_TRY(copy_blocks(job, "restoring", err));
    BASE_TRY(pages_truncate(job->db, pages_get_size(job->past), err));
    BASE_TRY(pages_write(job->db, 0, header, VTAB_HEADER_SIZE, err));
    return pages_commit(job->db, err);
}

static int run_restore(struct job *job, struct base_err *err)
{
    BASE_TRY(open_past(job, err));
    BASE_TRY(pages_begin(job->db, err));
    const uint64_t listed = pages_get_sequence(job->db);
    if (listed == job->chosen)
        return base_err_set(err, BASE_E_INVALID, "there is no later commit to undo");

    print(job, "The restore will undo these commits, and any that arrive before it:\n");
    BASE_TRY(list_commits(job, listed, job->chosen, err));
    BASE_TRY(confirm(job, "`ringlet db history` shows whether the restore has committed", err));
    send_claim(job, NODE_CLAIM_RESTORE);

    /* The commit may have been purged while the user decided. */
    BASE_TRY(pages_begin_at(job->past, (struct pages_point){.sequence = job->chosen}, err));
    BASE_TRY(pages_begin(job->db, err));
    BASE_TRY(copy_blocks(job, "comparing", err));
    BASE_TRY(take_turn(job->db, err));
    const uint64_t last = pages_get_sequence(job->db);
    BASE_TRY(commit_past(job, err));
    cli_progress_end();

    base_json_u64(&job->output.json, "undone", last - job->chosen);
    base_json_u64(&job->output.json, "arrived_meanwhile", last - listed);
    BASE_TRY(show_commit(job, "new", last + 1, err));
    print(job,
          "Commits undone: %" PRIu64 ", of which %" PRIu64 " arrived after the list above.\n"
          "To undo the restore, run it with --commit %" PRIu64 ".\n"
          "Restart the programs that cache rows. Their writes could fail or bring undone rows "
          "back.\n",
          last - job->chosen, last - listed, last);
    return BASE_OK;
}

/* salvage. */

/* Finds the newest complete commit, or the one that --commit names, and reports what is lost. */
static int find_complete(struct job *job, uint64_t sequence, struct pages_loss *loss,
                         struct base_err *err)
{
    sqlite3_close(job->past_sql);
    BASE_TRY(
        cli_open_database(job->output.options, job->target, OPEN_IF_CORRUPT, &job->past_sql, err));
    sqlite3_file_control(job->past_sql, "main", VTAB_FCNTL_GET_CONNECTION, &job->past);
    BASE_TRY(pages_find_complete(job->past, sequence ? sequence : PAGES_NEWEST, loss, err));
    job->is_salvage = true;
    job->chosen = pages_get_sequence(job->past);

    BASE_TRY(show_commit(job, "salvaged", job->chosen, err));
    base_json_u64(&job->output.json, "lost_commits", loss->latest - job->chosen);
    base_json_bool(&job->output.json, "confirmed", loss->is_confirmed);
    if (loss->latest > job->chosen)
        print(job,
              "Commits %" PRIu64 " to %" PRIu64
              " are %s, and with them all changes after that time.\n",
              job->chosen + 1, loss->latest, sequence ? "left out" : "lost");
    else
        print(job, "The cluster has no trace of a later commit.\n");
    if (!loss->is_confirmed)
        print(job, "It is a whole transaction, but the proof that its COMMIT succeeded is lost.\n");
    return BASE_OK;
}

/* Ends the warning of `ringlet status`. */
static void mark_checked(const struct job *job)
{
    if (sqlite3_exec(job->sql,
                     "SELECT ringlet_cql('ALTER TABLE " MODEL_DATABASE_HEAD
                     " WITH comment = ''''')",
                     NULL, NULL, NULL) != SQLITE_OK)
        cli_backup_print_notice("any warning of `ringlet status` remains: %s",
                                sqlite3_errmsg(job->sql));
}

/* Exports a commit of a corrupt database, or makes it the present. `sequence` may be 0. */
static int salvage(struct job *job, uint64_t sequence, struct base_err *err)
{
    struct pages_loss loss;
    cli_progress_end();
    pages_unlock(job->db);
    print(job, "The cluster has lost a part of the database; searching all that remains.\n");
    base_err_clear(err);
    BASE_TRY(find_complete(job, sequence, &loss, err));
    if (job->path)
        return run_export(job, err);

    print(job, "That commit will become the present. The history and the remains of later commits "
               "will be deleted permanently.\n");
    BASE_TRY(confirm(job, "repeat the command to finish the salvage", err));
    send_claim(job, NODE_CLAIM_RESTORE);
    send_claim(job, NODE_CLAIM_PURGE);
    BASE_TRY(pages_begin_salvage(job->db, job->past, &loss, err));
    BASE_TRY(copy_blocks(job, "salvaging", err));
    const int rc = pages_purge(job->db, err);
    if (rc == BASE_E_NOSPACE)
        return base_err_set(err, rc,
                            "the nodes need room for a copy of the database; free or add some "
                            "space and repeat the command, or name a file to export the commit to");
    BASE_TRY(rc);
    cli_progress_end();

    job->is_salvage = false;
    BASE_TRY(show_commit(job, "new", loss.latest + 1, err));
    print(job, "Restart the programs that have the database open.\n");
    mark_checked(job);
    return BASE_OK;
}

/* Returns CORRUPT if the present is incomplete. A restore must not delete one that is complete. */
static int require_corrupt_present(struct job *job, struct base_err *err)
{
    pages_unlock(job->db);
    BASE_TRY(pages_check(job->db, false, err));
    return base_err_set(err, BASE_E_INVALID,
                        "the present is complete, but a part of the history is lost; try `ringlet "
                        "db export` with that commit, or `ringlet db salvage`");
}

static int run_salvage(struct job *job, struct base_err *err)
{
    BASE_TRY(pages_check(job->db, true, err));
    BASE_TRY(show_commit(job, "latest", pages_get_sequence(job->db), err));
    print(job, "The database is complete, and needs no salvage.\n");
    if (job->path || job->commit)
        return base_err_set(
            err, BASE_E_INVALID,
            "use `ringlet db export` or `ringlet db restore` for a complete database");
    mark_checked(job);
    return BASE_OK;
}

/* purge and unlock. */

static int run_purge(struct job *job, struct base_err *err)
{
    print(job, "The purge will permanently delete every state of the database but the present.\n"
               "Free pages can still hold deleted rows; to erase those too, run VACUUM first.\n");
    BASE_TRY(confirm(job, "repeat the command to finish the purge", err));
    send_claim(job, NODE_CLAIM_PURGE);
    BASE_TRY(take_turn(job->db, err));
    BASE_TRY(pages_purge(job->db, err));
    return show_commit(job, "oldest", pages_get_sequence(job->db), err);
}

static int run_unlock(struct job *job, struct base_err *err)
{
    BASE_TRY(show_writers(job, err));
    if (!pages_get_holder_name(job->db))
        return BASE_OK;

    print(job, "The holder will lose its turn and its uncommitted changes.\n");
    BASE_TRY(confirm(job, "`ringlet db status` shows the holder of the lock", err));
    return pages_end_turn(job->db, err);
}

/* The command line. */

static const struct subcommand {
    const char *name;
    const char *options; /* the first letters of those that it accepts */
    int (*run)(struct job *job, struct base_err *err);
} subcommands[] = {
    {"export", "ac", run_export},     {"history", "acl", run_history}, {"purge", "y", run_purge},
    {"restore", "acly", run_restore}, {"salvage", "cy", run_salvage},  {"status", "", run_status},
    {"unlock", "y", run_unlock},
};

/* Opens the database at `point`, or at the present if no option has set that. */
static int run_job(struct job *job, const struct subcommand *subcommand, struct pages_point point,
                   struct base_err *err)
{
    BASE_TRY(cli_open_database(job->output.options, job->target, OPEN_IF_CORRUPT, &job->sql, err));
    if (sqlite3_db_readonly(job->sql, "main"))
        return base_err_set(err, BASE_E_INVALID,
                            "the URL must not have mode=ro, at= or commit=; use --at or --commit");

    sqlite3_file_control(job->sql, "main", VTAB_FCNTL_GET_CONNECTION, &job->db);
    BASE_TRY(pages_get_retention(job->db, &(uint32_t){0}, err));
    BASE_TRY((job->commit || job->at) && subcommand->run != run_salvage
                 ? pages_begin_at(job->db, point, err)
                 : pages_begin(job->db, err));
    job->chosen = pages_get_sequence(job->db);

    /* A keyspace that has only partitioned tables is exported as an empty file with a store. */
    if (!job->chosen && subcommand->run == run_export)
        BASE_TRY(list_partitioned(job, err));
    if (!job->chosen && !job->has_partitioned && subcommand->run != run_status &&
        subcommand->run != run_unlock)
        return base_err_set(err, BASE_E_NOTFOUND, "the database has no commits; check its name");
    return subcommand->run(job, err);
}

int cli_pages_history(const struct cli_options *options, const struct cli_command *command,
                      int argc, char **argv)
{
    static const struct option flags[] = {{"at", required_argument, NULL, 'a'},
                                          {"commit", required_argument, NULL, 'c'},
                                          {"limit", required_argument, NULL, 'l'},
                                          {"yes", no_argument, NULL, 'y'},
                                          {0}};
    const struct subcommand *subcommand = subcommands;
    while (strcmp(subcommand->name, argv[0]) != 0)
        subcommand++;

    struct job job = {.limit = LISTED_DEFAULT, .is_confirmed = !strchr(subcommand->options, 'y')};
    optind = opterr = 0;
    for (int flag, index; (flag = getopt_long(argc, argv, "", flags, &index)) != -1;) {
        if (flag == '?')
            return cli_reject_option(command, argv);
        if (!strchr(subcommand->options, flag))
            return cli_usage(command, "unknown option --%s", flags[index].name);
        if (flag == 'l')
            BASE_TRY(cli_parse_number(command, "--limit", optarg, 1, 1000000, &job.limit));
        job.at = flag == 'a' ? optarg : job.at;
        job.commit = flag == 'c' ? optarg : job.commit;
        job.is_confirmed |= flag == 'y';
    }

    struct base_err err = {0};
    struct pages_point point = {0};
    const bool has_path =
        subcommand->run == run_export || (subcommand->run == run_salvage && argc - optind == 2);
    if (argc - optind != 1 + has_path)
        return cli_usage(command, "wrong number of arguments");
    if ((job.commit || job.at || subcommand->run == run_restore) &&
        pages_parse_point(job.commit, job.at, &point, &err) != BASE_OK)
        return cli_usage(command, "%s", base_err_text(&err));
    job.target = argv[optind];
    job.path = argv[optind + 1];
    job.is_confirmed |= has_path;

    /* Only an export has something to clean up. A signal ends the other commands at once. */
    cli_backup_begin(&job.output, options);
    if (!job.path) {
        signal(SIGINT, SIG_DFL);
        signal(SIGTERM, SIG_DFL);
    }

    /* A commit may be complete although the path to it from the present is lost. */
    int rc = run_job(&job, subcommand, point, &err);
    if (rc == BASE_E_CORRUPT && job.commit && subcommand->run == run_restore)
        rc = require_corrupt_present(&job, &err);
    if (rc == BASE_E_CORRUPT && (subcommand->run == run_salvage ||
                                 (job.commit && (has_path || subcommand->run == run_restore))))
        rc = salvage(&job, point.sequence, &err);
    cli_progress_end();
    sqlite3_close(job.past_sql);
    sqlite3_close(job.sql);
    return cli_backup_end(&job.output, rc, &err);
}
