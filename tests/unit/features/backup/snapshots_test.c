/* Injects failures and crashes into the file operations of snapshots, one after another.
 * Without these tests, a crash could leave a snapshot of only some tables or files, and DROP could
 * remove rows that no snapshot has. */
#include <glob.h>
#include <sys/wait.h>

#include "base/checksum.h"
#include "base/fs.h"
#include "features/admin/admin.h"
#include "features/backup/local/snapshots.h"
#include "node/client.h"
#include "node/core/backups.h"
#include "node/os/os.h"
#include "tests/lib/ck.h"
#include "tests/unit/node/node_fixture.h"

/* The file system of the node, but not of its store. */
static struct base_fs_ops faulty_ops;
static struct base_fs faulty_fs = {&faulty_ops};
static int operations_left; /* before the fault; negative once it has happened */
static bool is_crash;
enum { CRASH_STATUS = 42 };

static int inject_fault(struct base_err *err)
{
    if (operations_left-- != 0)
        return BASE_OK;
    if (is_crash)
        _exit(CRASH_STATUS);
    return base_err_set(err, BASE_E_IO, "injected fault");
}

static int open_file(struct base_fs *fs, const char *path, int flags, struct base_file **out,
                     struct base_err *err)
{
    (void)fs;
    const int rc = flags & BASE_OPEN_CREATE ? inject_fault(err) : BASE_OK;
    return rc == BASE_OK ? base_fs_open(node_posix_fs(), path, flags, out, err) : rc;
}

static int rename_file(struct base_fs *fs, const char *from, const char *to, struct base_err *err)
{
    (void)fs;
    const int rc = inject_fault(err);
    return rc == BASE_OK ? base_fs_rename(node_posix_fs(), from, to, err) : rc;
}

static int sync_directory(struct base_fs *fs, const char *path, struct base_err *err)
{
    (void)fs, (void)path;
    return inject_fault(err);
}

static void set_fault(int operation, bool crashes)
{
    faulty_ops = *node_posix_fs()->ops;
    faulty_ops.open = open_file;
    faulty_ops.rename = rename_file;
    faulty_ops.sync_dir = sync_directory;
    operations_left = operation;
    is_crash = crashes;
    fixture.node->fs = &faulty_fs;
}

static int run_command(const char *command, const char *const *args, size_t count)
{
    struct base_buf json;
    base_buf_init(&json, SIZE_MAX);
    base_err_clear(&fixture.err);
    const int rc = admin_run(fixture.node, NULL, command, args, count, &json, &fixture.err);
    base_buf_fini(&json);
    return rc;
}
#define RUN(command, ...)                                                                          \
    run_command(command, (const char *[]){__VA_ARGS__}, BASE_COUNT(((const char *[]){__VA_ARGS__})))

/* Checks that every snapshot can be imported, and returns their number. */
static size_t count_complete_snapshots(void)
{
    char path[NODE_PATH_LEN_MAX];
    struct node_snapshot_list list;
    uint64_t size;
    OK(backup_snapshots_list(fixture.node, &list, &size, &fixture.err));
    for (size_t i = 0; i < list.count; i++)
        OK(RUN("import", "lab", list.items[i].table,
               backup_snapshot_get_path(fixture.node, &list.items[i], path)));
    free(list.items);
    return list.count;
}

static void setup(void)
{
    fixture_setup();
    fixture_cql("CREATE TABLE lab.other (k int PRIMARY KEY)");
    fixture_cql("INSERT INTO lab.other (k) VALUES (1)");
    OK(fixture_write(fixture.session, "a", 1, 20));
}

/* Runs a command in a process that ends at the given operation, and returns whether it did. */
static bool crash_during(const char *command, int operation)
{
    int status;
    fixture_close();
    const pid_t child = fork();
    if (child == 0) {
        fixture_open();
        set_fault(operation, true);
        _exit(RUN(command, "-t", "x"));
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert(WIFEXITED(status));
    ck_assert(WEXITSTATUS(status) == CRASH_STATUS || WEXITSTATUS(status) == 0);
    fixture_open();
    return WEXITSTATUS(status) == CRASH_STATUS;
}

TEST_GROUP(.setup = setup, .teardown = fixture_teardown, .timeout_s = 240);

TEST(crash_leaves_all_tables_or_none)
{
    char scratch[128];
    size_t outcomes[3] = {0};
    snprintf(scratch, sizeof scratch, "%s/data/.scratch", fixture.node->dir);
    for (int k = 0; crash_during("snapshot", k); k += 2) {
        ck_assert_int_ne(access(scratch, F_OK), 0);
        outcomes[count_complete_snapshots()]++;
        OK(RUN("clearsnapshot", "--all"));
    }
    ck_assert(outcomes[0] > 0 && outcomes[1] == 0 && outcomes[2] > 0);
    for (int k = 0; crash_during("clearsnapshot", k); k++) {
        ck_assert_int_ne(access(scratch, F_OK), 0);
        count_complete_snapshots();
    }
    ck_assert_uint_eq(count_complete_snapshots(), 0);
}

TEST_LOOP(failed_snapshot_removes_no_rows, 0, 2)
{
    const char *const statements[] = {"TRUNCATE lab.readings", "DROP KEYSPACE lab"};
    fixture.node->settings.auto_snapshot = true;
    int row_count = 1;
    for (int k = 0;; k++) {
        set_fault(k, false);
        const int rc = fixture_try_cql(statements[_i]);
        fixture.node->fs = node_posix_fs();
        if (rc == BASE_OK)
            break;
        ck_assert_int_eq(rc, BASE_E_IO);
        SAYS("nothing was removed");
        OK(fixture_write(fixture.session, "b", k, 20));
        ck_assert_int_eq(fixture_count(fixture.session), ++row_count);
    }
    ck_assert_int_gt(row_count, 10);
    if (_i == 0) {
        ck_assert_int_eq(fixture_count(fixture.session), 0);
        count_complete_snapshots();
        ck_assert_int_eq(fixture_count(fixture.session), row_count);
    }
}

static FILE *open_schema_file(const char *dir)
{
    char pattern[NODE_PATH_LEN_MAX + 16];
    glob_t found;
    snprintf(pattern, sizeof pattern, "%s/schema-*.bin", dir);
    ck_assert_int_eq(glob(pattern, 0, NULL, &found), 0);
    FILE *file = fopen(found.gl_pathv[0], "r+");
    globfree(&found);
    return file;
}

/* Every changed byte of the schema is detected, since it could put values in the wrong column. */
TEST(corrupt_schema_is_refused)
{
    char dir[NODE_PATH_LEN_MAX];
    OK(RUN("snapshot", "-kt", "lab.readings"));
    backup_snapshot_get_path(fixture.node, &fixture.node->backups->snapshots.items[0], dir);
    FILE *file = open_schema_file(dir);
    for (int byte; (byte = fgetc(file)) != EOF;) {
        for (int is_corrupt = 1; is_corrupt >= 0; is_corrupt--) {
            fseek(file, -1, SEEK_CUR);
            fputc(byte ^ is_corrupt, file);
            fflush(file);
            if (is_corrupt)
                FAILS(BASE_E_CORRUPT, RUN("import", "lab", "readings", dir));
        }
    }
    fclose(file);
    SAYS("/schema-");
    ck_assert_uint_eq(count_complete_snapshots(), 1);
}

/* Runs the sweep's step directly, because its period is too long for a test. */
TEST(sweep_removes_only_what_has_expired)
{
    struct node_backups *b = fixture.node->backups;
    OK(RUN("snapshot", "-t", "kept", "-kt", "lab.other"));
    ck_assert(!backupi_snapshots_sweep(fixture.node));
    fixture.node->settings.auto_snapshot = true;
    fixture.node->settings.auto_snapshot_ttl_ns = 1000000;
    fixture_cql("TRUNCATE lab.readings");
    pthread_mutex_lock(&b->mutex);
    ck_assert(b->is_sweep_posted);
    pthread_mutex_unlock(&b->mutex);
    UNTIL(!backupi_snapshots_sweep(fixture.node), "the snapshot does not expire");
    OK(RUN("snapshot", "--ttl", "1h", "-kt", "lab.other"));
    ck_assert(backupi_snapshots_sweep(fixture.node));
    ck_assert_uint_eq(count_complete_snapshots(), 2);
    ck_assert_int_eq(fixture_count(fixture.session), 0);
}

/* Makes the saved range of a standalone store end at token 0. */
TEST(rows_outside_the_owned_ranges_are_left_out)
{
    enum { UPTO_OFFSET = 1 + 16 + 1 + 8 };
    char dir[NODE_PATH_LEN_MAX];
    uint8_t bytes[4096];
    for (char name[] = "b"; name[0] <= 'z'; name[0]++)
        OK(fixture_write(fixture.session, name, 1, 20));
    OK(RUN("snapshot", "-kt", "lab.readings"));
    backup_snapshot_get_path(fixture.node, &fixture.node->backups->snapshots.items[0], dir);
    FILE *file = open_schema_file(dir);
    const size_t len = fread(bytes, 1, sizeof bytes, file);
    base_put_le64(bytes + UPTO_OFFSET, 0);
    base_put_le64(bytes + len - 8, base_checksum(bytes, len - 8));
    rewind(file);
    ck_assert_uint_eq(fwrite(bytes, 1, len, file), len);
    fclose(file);
    char *expected = strdup(fixture_cql("SELECT * FROM lab.readings WHERE token(sensor) <= 0"));
    fixture_cql("TRUNCATE lab.readings");
    OK(RUN("import", "lab", "readings", dir));
    ck_assert_str_eq(fixture_cql("SELECT * FROM lab.readings"), expected);
    ck_assert_int_gt(fixture_count(fixture.session), 0);
    ck_assert_int_lt(fixture_count(fixture.session), 26);
    free(expected);
}
