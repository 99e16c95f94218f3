/* `ringlet db move`. docs/design/ordinary-tables.md#moving-a-file has the steps, and the state
 * after a crash in each.
 *
 * Invariants:
 *  1. FILE is the complete database, or else a link. It keeps its inode, so that the connections
 *     that have it open fail from then on.
 *  2. The target gets data only while FILE is an unfinished link, and this process has the turn of
 *     an empty database. The pages come last, in one commit. A move that omits_pages() has neither.
 *  3. close() would drop SQLite's locks, so `fd` stays open, and pages are read through SQLite. */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "base/consistency.h"
#include "cli/backup/copy.h"
#include "cli/pages/pages_private.h"
#include "features/pages/client.h"
#include "node/client.h"
#include "node/os/testing.h"
#include "node/session/sync.h"
#include "vtab/extension.h"
#include "vtab/move.h"
#include "vtab/sqlite/header.h"

enum { CHUNK_SIZE = 65536, BUSY_TIMEOUT_MS = 5000 };
enum { TURN_WAIT_NS = 50000000, TURN_WAITS_MAX = 200 };

/* DRAFT becomes KEPT once FILE is a link. IMAGE is KEPT without the partitioned definitions. */
enum path { MAIN, STORE, STORE_LOCK, WAL, SHM, JOURNAL, DRAFT, KEPT, KEPT_STORE, IMAGE, PATHS };
static const char *const suffixes[PATHS] = {"",
                                            "-ringlet",
                                            "-ringlet/LOCK",
                                            "-wal",
                                            "-shm",
                                            "-journal",
                                            ".move-draft",
                                            ".before-move",
                                            ".before-move-ringlet",
                                            ".move-image"};

struct move {
    const struct cli_options *options;
    int has_consent, keeps_timestamps, undoes, is_system; /* the flags */
    char paths[PATHS][PATH_MAX + 32];
    int fd, directory_fd, store_lock_fd; /* the end of the process closes these */
    struct cli_pages_destination to;     /* link.is_moving is set while FILE is unfinished */
    sqlite3 *source, *image, *target;
    struct pages_connection *db; /* that of `target` */
    int waits;                   /* the calls of wait_for_turn() */
    struct vtab_move_plan plan;
    bool is_plain_cql;   /* the target gets only CQL */
    bool has_other_rows; /* a table of the target has rows that the store lacks */
    bool was_open;       /* another process had FILE open for writing when the command began */
    struct base_err err;
};

/* Local files. */

static int check_call(struct move *m, bool is_ok, const char *operation, enum path path)
{
    return is_ok ? BASE_OK : base_err_errno(&m->err, operation, m->paths[path]);
}

static int refuse(struct move *m, enum path path, const char *reason)
{
    return base_err_set(&m->err, BASE_E_INVALID, "%s: %s", m->paths[path], reason);
}

static int check_code(struct move *m, int code)
{
    if (code == SQLITE_BUSY)
        return refuse(m, MAIN, "the database is in use; stop the programs that have it open");
    return code == SQLITE_OK ? BASE_OK : refuse(m, MAIN, sqlite3_errstr(code));
}

/* Returns the S_IF* type of the file, or 0 if it does not exist. */
static mode_t get_type(const struct move *m, enum path path)
{
    struct stat st;
    return lstat(m->paths[path], &st) == 0 ? st.st_mode & S_IFMT : 0;
}

static bool is_store(const struct move *m, enum path path)
{
    return get_type(m, path) && get_type(m, path) != S_IFREG;
}

static int rename_durably(struct move *m, enum path from, enum path to)
{
    return check_call(m, !rename(m->paths[from], m->paths[to]) && !fsync(m->directory_fd), "rename",
                      from);
}

/* The kernel refuses a lease on a file that is open for writing. Returns false if it is unknown. */
static bool is_open_for_writing(const char *path)
{
    signal(SIGIO, SIG_IGN);
    const int fd = open(path, O_RDONLY);
    const bool is_open = fcntl(fd, F_SETLEASE, F_RDLCK) != 0 && errno == EAGAIN;
    close(fd);
    return is_open;
}

/* Replaces *db with a connection that has the extension. */
static int open_file(struct move *m, enum path path, sqlite3 **db)
{
    sqlite3_close(*db);
    sqlite3_auto_extension((void (*)(void))sqlite3_ringlet_init);
    const int code = sqlite3_open_v2(m->paths[path], db, SQLITE_OPEN_READWRITE, "unix");
    sqlite3_cancel_auto_extension((void (*)(void))sqlite3_ringlet_init);
    return check_code(m, code ? code : sqlite3_busy_timeout(*db, BUSY_TIMEOUT_MS));
}

/* Locks the source until it is closed, and empties its WAL into it. Waiting in the exclusive mode
 * would block a writer's COMMIT, but only a transaction that begins in it excludes WAL readers. */
static int lock_source(struct move *m)
{
    return check_code(m,
                      sqlite3_exec(m->source,
                                   "BEGIN EXCLUSIVE; PRAGMA main.locking_mode = EXCLUSIVE; COMMIT; "
                                   "BEGIN EXCLUSIVE; COMMIT; PRAGMA main.wal_checkpoint(TRUNCATE)",
                                   NULL, NULL, NULL));
}

/* Takes the lock of the store's owner (docs/formats/data_directory.md). */
static int lock_store(struct move *m)
{
    if (m->store_lock_fd >= 0 || !is_store(m, STORE))
        return BASE_OK;

    m->store_lock_fd = open(m->paths[STORE_LOCK], O_RDWR | O_CREAT | O_NOFOLLOW, 0600);
    BASE_TRY(check_call(m, m->store_lock_fd >= 0, "open", STORE_LOCK));
    const struct flock lock = {.l_type = F_WRLCK};
    return check_code(m, fcntl(m->store_lock_fd, F_OFD_SETLK, &lock) ? SQLITE_BUSY : SQLITE_OK);
}

/* The file is truncated only when the text that makes the rest meaningless is durable. */
static int write_link(struct move *m, bool is_moving)
{
    char text[VTAB_LINK_TEXT_SIZE];
    m->to.link.is_moving = is_moving;
    const size_t len = vtab_link_format(&m->to.link, text);
    return check_call(m,
                      pwrite(m->fd, text, len, 0) == (ssize_t)len && !fsync(m->fd) &&
                          !ftruncate(m->fd, (off_t)len) && !fsync(m->fd),
                      "write", MAIN);
}

/* Pages. */

static bool has_row(sqlite3 *db, const char *query)
{
    sqlite3_stmt *row = NULL;
    sqlite3_prepare_v2(db, query, -1, &row, NULL);
    const bool is_found = sqlite3_step(row) == SQLITE_ROW;
    sqlite3_finalize(row);
    return is_found;
}

/* Replaces the connection to the target, and takes a snapshot. Emptying the process's cache makes
 * every page come from the cluster. */
static int connect_to_target(struct move *m)
{
    sqlite3_close(m->target);
    if (m->db) {
        pages_cache_set_limit(pages_get_process_cache(), 0);
        pages_cache_set_limit(pages_get_process_cache(), PAGES_CACHE_BYTES_DEFAULT);
    }

    BASE_TRY(cli_open_database(m->options, m->to.link.url, NULL, &m->target, &m->err));
    sqlite3_file_control(m->target, "main", VTAB_FCNTL_GET_CONNECTION, &m->db);
    m->is_plain_cql = has_row(m->target, "SELECT 1 WHERE ringlet_plain_cql()");
    return pages_begin(m->db, &m->err);
}

/* A move that was killed keeps its turn for a few seconds. */
static bool wait_for_turn(void *ctx)
{
    struct move *m = ctx;
    pages_wait(m->db, TURN_WAIT_NS);
    return ++m->waits < TURN_WAITS_MAX;
}

static void show_progress(uint64_t done, uint64_t total)
{
    if (isatty(STDERR_FILENO))
        fprintf(stderr, "%3d %%\r", (int)(done * 100 / total));
}

static int refuse_target(struct move *m)
{
    return base_err_set(&m->err, BASE_E_EXISTS,
                        "%s already has a database with other contents; choose an unused keyspace",
                        m->to.link.url);
}

enum action { SAVE, STAGE, VERIFY };

/* Writes the pages of `from` to the file `fd` or to the target, or compares them with the
 * target. */
static int transfer(struct move *m, enum action action, sqlite3 *from, int fd)
{
    static const char *const steps[] = {"Copying the file", "Preparing the commit", "Verifying"};
    static uint8_t chunk[CHUNK_SIZE], found[CHUNK_SIZE];
    sqlite3_file *in;
    sqlite3_int64 file_size;
    sqlite3_file_control(from, "main", SQLITE_FCNTL_FILE_POINTER, &in);
    BASE_TRY(check_code(m, in->pMethods->xFileSize(in, &file_size)));

    const uint64_t size = (uint64_t)file_size;
    bool is_equal = action != VERIFY || pages_get_size(m->db) == size;
    fprintf(stderr, "%s: %lld KiB\n", steps[action], file_size / 1024);

    for (uint64_t at = 0; is_equal && at < size; at += CHUNK_SIZE) {
        const size_t len = size - at < CHUNK_SIZE ? size - at : CHUNK_SIZE;
        BASE_TRY(check_code(m, in->pMethods->xRead(in, chunk, (int)len, (sqlite3_int64)at)));
        show_progress(at, size);

        /* A replicated database never has the mark of WAL mode. */
        if (at == 0 && action != SAVE)
            memset(chunk + VTAB_HEADER_VERSIONS_AT, 1, 2);

        errno = ENOSPC; /* the cause of a short write */
        if (action == SAVE)
            BASE_TRY(check_call(m, write(fd, chunk, len) == (ssize_t)len, "copy", MAIN));
        else if (action == STAGE)
            BASE_TRY(pages_write(m->db, at, chunk, len, &m->err));
        else
            BASE_TRY(pages_read(m->db, at, found, len, &m->err));
        is_equal = action != VERIFY || memcmp(chunk, found, len) == 0;
    }
    return is_equal ? BASE_OK : refuse_target(m);
}

/* Copies the source to a new file with the permissions of FILE, and syncs it. */
static int copy_source(struct move *m, enum path path)
{
    struct stat st;
    unlink(m->paths[path]);
    const int fd = open(m->paths[path], O_WRONLY | O_CREAT | O_EXCL, 0600);
    BASE_TRY(check_call(m, fd >= 0 && !fstat(m->fd, &st), "create", path));
    (void)!fchown(fd, geteuid() ? (uid_t)-1 : st.st_uid, st.st_gid);

    int rc = transfer(m, SAVE, m->source, fd);
    if (rc == BASE_OK)
        rc = check_call(m, !fchmod(fd, st.st_mode & 0777) && !fsync(fd), "sync", path);
    if (rc != BASE_OK)
        unlink(m->paths[path]);
    close(fd);
    return rc;
}

/* Partitioned tables. */

static int confirm(void *ctx, struct base_err *err)
{
    struct move *m = ctx;
    if (!m->has_consent)
        BASE_TRY(cli_confirm("", err));
    m->has_consent = true;
    return BASE_OK;
}

static void report_table(const struct backup_copy_job *job, const struct backup_table_copy *copy,
                         const struct backup_copy_pass *pass)
{
    ((struct move *)job->ctx)->has_other_rows |= copy->caveats[BACKUP_CAVEAT_TARGET_ROW] > 0;
    if (pass)
        fprintf(stderr, "Copied %s: %llu rows\n", copy->name, (unsigned long long)copy->rows);
}

/* Copies and compares the tables. Sets *is_equal unless the target still differs. */
static int copy_tables(struct move *m, bool is_dry_run, bool *is_equal)
{
    *is_equal = !m->plan.schema || !m->plan.schema->keyspace_count;
    if (*is_equal)
        return BASE_OK;

    struct backup_copy_job job = cli_make_copy_job(m);
    job.from =
        (struct backup_copy_side){"the store", node_session_node(m->plan.from), m->plan.from};
    job.to = (struct backup_copy_side){m->to.link.url, node_session_node(m->plan.to), m->plan.to};
    job.names = (struct backup_copy_names){(char *[]){m->to.keyspace}, 1};
    job.schema = m->plan.schema;
    job.is_dry_run = is_dry_run;
    job.is_synced = node_is_foreign(job.to.node);
    job.accepts_future = m->keeps_timestamps;
    job.confirm = confirm;
    job.on_table_done = report_table;

    /* A paused node applies the writes that it holds when it wakes, so verify only after that. */
    if (m->plan.needs_all_replicas)
        job.consistency = BASE_CL_ALL;

    BASE_TRY(backup_copy_run(&job, &m->err));
    *is_equal = !job.different;
    if (job.lacks_objects) /* The copy has reported which. */
        BASE_TRY(confirm(m, &m->err));
    return node_sync_cluster(m->plan.to, &m->err);
}

/* Opens FILE or KEPT as the source, and reports everything that cannot move. */
static int make_plan(struct move *m, enum path path, enum path store, bool is_resumed)
{
    BASE_TRY(open_file(m, path, &m->source));
    BASE_TRY(
        vtab_plan_move(m->source, m->target, is_store(m, store), is_resumed, &m->plan, &m->err));

    fprintf(stderr, "%.*s", BASE_SLICE_ARG(m->plan.obstacles));
    if (m->plan.obstacles.len)
        return refuse(m, MAIN, "the objects that are listed above cannot move");
    fprintf(stderr, "%.*s", BASE_SLICE_ARG(m->plan.losses));
    return m->plan.losses.len ? confirm(m, &m->err) : BASE_OK;
}

/* The steps. */

static int is_corrupt(void *ctx, int count, char **values, char **names)
{
    (void)ctx, (void)count, (void)names;
    return sqlite3_stricmp(values[0], "ok") != 0;
}

static int check_source(struct move *m)
{
    if (get_type(m, KEPT) || get_type(m, KEPT_STORE))
        return refuse(m, KEPT, "this file or its store exists; rename or remove them");

    uint8_t header[VTAB_HEADER_SIZE];
    if (pread(m->fd, header, sizeof header, 0) == sizeof header &&
        memcmp(header, VTAB_HEADER_MAGIC, sizeof VTAB_HEADER_MAGIC) == 0 &&
        vtab_header_has_checksums(header))
        return refuse(m, MAIN, VTAB_CHECKSUMS_REFUSAL);
    BASE_TRY(make_plan(m, MAIN, STORE, false));

    if (m->was_open) {
        fputs("The file is in use; stop its programs. Their connections would fail, and one that "
              "bypasses SQLite's usual locks could lose a commit.\n",
              stderr);
        BASE_TRY(confirm(m, &m->err));
    }

    /* ERROR means that the check needs a function or a collation of the application. */
    fputs("Checking the file\n", stderr);
    const int code =
        sqlite3_exec(m->source, "PRAGMA ignore_check_constraints = 1; PRAGMA main.quick_check(1)",
                     is_corrupt, NULL, NULL);
    if (code == SQLITE_ABORT || code == SQLITE_CORRUPT)
        return refuse(m, MAIN,
                      "the file is corrupt; see PRAGMA quick_check and sqlite3's .recover");
    return code == SQLITE_ERROR ? BASE_OK : check_code(m, code);
}

/* Returns true if the source has no pages that are worth the rules and the tables that they need on
 * Apache Cassandra (docs/design/ordinary-tables.md#what-the-database-stores). */
static bool omits_pages(const struct move *m)
{
    return m->is_plain_cql && vtab_has_only_definitions(m->source);
}

/* Takes the turn of the empty target, unless it is held or needless. This tests the rights and the
 * durability, and fails if there has been a commit since the snapshot. */
static int lock_target(struct move *m)
{
    if (pages_get_size(m->db) != 0 || pages_is_locked(m->db) || omits_pages(m))
        return BASE_OK;

    const int rc = pages_lock(m->db, wait_for_turn, m, &m->err);
    if (rc == BASE_E_CONFLICT || rc == BASE_E_BUSY)
        return refuse(m, MAIN,
                      "another client is writing to the target; choose an unused keyspace");
    return rc;
}

/* Saves the database in DRAFT, and makes FILE an unfinished link. */
static int freeze(struct move *m)
{
    BASE_TRY(open_file(m, MAIN, &m->source)); /* releases the store */
    BASE_TRY(lock_store(m));
    BASE_TRY(lock_source(m));
    BASE_TRY(copy_source(m, DRAFT));

    /* A journal that reappeared after a power failure would be applied to the link. */
    BASE_TRY(check_call(m, !fsync(m->fd), "sync", MAIN));
    for (enum path path = WAL; path <= JOURNAL; path++)
        BASE_TRY(check_call(m, !unlink(m->paths[path]) || errno == ENOENT, "remove", path));
    BASE_TRY(check_call(m, !fsync(m->directory_fd), "sync the directory of", MAIN));
    return write_link(m, true);
}

/* Renames the store, and puts a file in its place, so that no program can create another. */
static int set_store_aside(struct move *m)
{
    BASE_TRY(lock_store(m));
    if (is_store(m, STORE))
        BASE_TRY(rename_durably(m, STORE, KEPT_STORE));
    close(m->store_lock_fd);

    const int fd = open(m->paths[STORE], O_WRONLY | O_CREAT | O_NOFOLLOW, 0644);
    dprintf(fd, "The database has moved to a cluster. This file prevents a new local store.\n");
    return check_call(m, fd >= 0 && !close(fd) && !fsync(m->directory_fd), "create", STORE);
}

/* Makes the target equal to KEPT and its store. If it has a database, this only compares them. */
static int upload(struct move *m, bool is_resumed)
{
    BASE_TRY(make_plan(m, KEPT, KEPT_STORE, is_resumed));
    BASE_TRY(lock_source(m));
    BASE_TRY(lock_target(m));
    if (m->plan.has_definitions) {
        BASE_TRY(copy_source(m, IMAGE));
        BASE_TRY(open_file(m, IMAGE, &m->image));
        BASE_TRY(vtab_remove_definitions(m->image, &m->err));
    }

    sqlite3 *pages = m->plan.has_definitions ? m->image : m->source;
    const bool is_committed = pages_get_size(m->db) != 0;
    bool is_equal = false;
    if (is_resumed)
        BASE_TRY(copy_tables(m, true, &is_equal));
    if (!is_committed && !m->has_other_rows)
        BASE_TRY(copy_tables(m, false, &is_equal));
    if (!is_equal)
        return refuse(m, KEPT_STORE,
                      "the target's partitioned tables differ from this store's; if only this move "
                      "has written them, drop them there");

    node_pause_point("move-commit");
    if (!is_committed && !pages_is_locked(m->db) && omits_pages(m))
        return BASE_OK;
    if (!is_committed) {
        BASE_TRY(transfer(m, STAGE, pages, -1));
        fputs("Uploading the ordinary tables\n", stderr);
        pages_watch_uploads(m->db, show_progress);
        BASE_TRY(pages_commit(m->db, &m->err));
    }

    node_pause_point("move-verify");
    BASE_TRY(connect_to_target(m));
    return transfer(m, VERIFY, pages, -1);
}

/* Puts the kept files back. FILE comes last, so that either command can be repeated. */
static int undo(struct move *m)
{
    BASE_TRY(open_file(m, KEPT, &m->source));
    BASE_TRY(lock_source(m));
    unlink(m->paths[IMAGE]);
    if (!is_store(m, STORE))
        unlink(m->paths[STORE]);
    if (is_store(m, KEPT_STORE))
        BASE_TRY(rename_durably(m, KEPT_STORE, STORE));

    BASE_TRY(open_file(m, KEPT, &m->source)); /* removes the WAL */
    return rename_durably(m, KEPT, MAIN);
}

/* Checks everything, takes the target's turn, and freezes FILE unless that has been done. */
static int begin(struct move *m, bool is_resumed)
{
    BASE_TRY(connect_to_target(m));
    if (pages_get_size(m->db) != 0)
        return is_resumed ? BASE_OK : refuse_target(m);

    /* A resumed move takes the turn when it has opened KEPT. */
    if (!is_resumed) {
        BASE_TRY(check_source(m));
        BASE_TRY(lock_target(m));
    }

    BASE_TRY(cli_pages_allow(m->options, &m->to, false, m->is_system, &m->err));
    return is_resumed ? BASE_OK : freeze(m);
}

/* A repeated command must not report success if the keyspace has been dropped since. */
static int check_finished(struct move *m)
{
    struct stat kept;
    fputs("The file is a link already, so nothing is moved.\n", stderr);
    BASE_TRY(connect_to_target(m));
    if (pages_get_size(m->db) != 0 || stat(m->paths[KEPT], &kept) != 0 || kept.st_size == 0)
        return BASE_OK;

    /* A move that has omitted the pages has left only partitioned tables. */
    BASE_TRY(open_file(m, KEPT, &m->source));
    if (omits_pages(m) && has_row(m->target, "SELECT 1 FROM partitioned.sqlite_schema"))
        return BASE_OK;
    return refuse(m, KEPT, "the target has no database, so keep this file, and move it again");
}

static int run(struct move *m, const char *file, const char *url)
{
    char path[PATH_MAX];
    BASE_TRY(cli_pages_parse_destination(url, &m->to, &m->err));
    if (strstr(url, "commit="))
        return base_err_set(&m->err, BASE_E_INVALID, "the target cannot be a past commit");

    m->was_open = is_open_for_writing(file);
    if (!realpath(file, path) || (m->fd = open(path, O_RDWR)) < 0)
        return base_err_errno(&m->err, "open", file);
    for (int i = 0; i < PATHS; i++)
        snprintf(m->paths[i], sizeof m->paths[i], "%s%s", path, suffixes[i]);
    m->directory_fd = open(dirname(path), O_RDONLY);
    if (flock(m->fd, LOCK_EX | LOCK_NB) != 0)
        return refuse(m, MAIN, "another `ringlet db move` is running");

    struct vtab_link_file link;
    const bool is_link = vtab_link_read(m->paths[MAIN], &link, NULL) == BASE_OK;
    if (is_link && strcmp(link.url, url) != 0)
        return base_err_set(&m->err, BASE_E_EXISTS, "%s is already %s to %s", file,
                            link.is_moving ? "in an unfinished move" : "a link", link.url);
    m->to.link.is_moving = is_link && link.is_moving;
    if (m->undoes && is_link && !link.is_moving)
        return refuse(m, MAIN, "the move has finished; use `ringlet db export` to get a file");
    if (m->undoes && !is_link)
        return check_call(m, !unlink(m->paths[DRAFT]) || errno == ENOENT, "remove", DRAFT);
    if (is_link && !link.is_moving)
        return check_finished(m);
    if (!is_link)
        BASE_TRY(vtab_link_refuse_marked(m->paths[MAIN], &m->err));

    if (!m->undoes)
        BASE_TRY(begin(m, is_link));
    if (!get_type(m, KEPT))
        BASE_TRY(rename_durably(m, DRAFT, KEPT));
    if (m->undoes)
        return undo(m);

    BASE_TRY(set_store_aside(m));
    const int rc = upload(m, is_link);
    unlink(m->paths[IMAGE]);
    BASE_TRY(rc);
    BASE_TRY(write_link(m, false));
    return vtab_link_mark(m->paths[MAIN], &m->err);
}

int cli_pages_move(const struct cli_options *options, const struct cli_command *command, int argc,
                   char **argv)
{
    struct move m = {.options = options, .store_lock_fd = -1};
    const struct option flags[] = {{"yes", no_argument, &m.has_consent, true},
                                   {"keep-timestamps", no_argument, &m.keeps_timestamps, true},
                                   {"undo", no_argument, &m.undoes, true},
                                   {"system", no_argument, &m.is_system, true},
                                   {0}};
    optind = 0;
    for (int flag; (flag = getopt_long(argc, argv, "", flags, NULL)) != -1;)
        if (flag != 0)
            return cli_reject_option(command, argv);
    if (argc - optind != 2)
        return cli_usage(command, "db move requires a file and a URL");

    base_arena_init(&m.plan.arena);
    const int rc = run(&m, argv[optind], argv[optind + 1]);
    model_schema_release(m.plan.schema);
    base_arena_fini(&m.plan.arena);
    sqlite3_close(m.source);
    sqlite3_close(m.image);
    sqlite3_close(m.target);

    if (rc != BASE_OK && m.to.link.is_moving)
        base_err_wrap(&m.err, rc, "the move is unfinished; repeat the command, or add --undo");
    if (rc != BASE_OK)
        return cli_fail(&m.err);

    if (options->json)
        printf("{\"link\":%s}\n", m.undoes ? "false" : "true");
    else if (m.undoes)
        printf("%s is a local database. The target keeps what it has received.\n", m.paths[MAIN]);
    else
        printf("%s is a link. Start its programs with `ringlet run COMMAND`.\n", m.paths[MAIN]);
    if (!options->json && !m.undoes && get_type(&m, KEPT))
        printf("The old database is kept as %s.\n", m.paths[KEPT]);
    if (!options->json && !m.undoes)
        cli_pages_explain_backups(m.paths[MAIN]);
    return CLI_OK;
}
