/* The files that commands read: per-user state, databases and passwords (cli/core/command.h). */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "cli/core/command.h"
#include "vtab/pages/link.h"

int cli_prepare_state_file(const char *name, char path[CLI_STATE_PATH_MAX], struct base_err *err)
{
    const char *state = getenv("XDG_STATE_HOME"), *home = getenv("HOME");
    bool has_state_home = state && *state;
    if (!has_state_home && !(home && *home))
        return base_err_set(err, BASE_E_NOTFOUND, "neither XDG_STATE_HOME nor HOME is set");

    int n = snprintf(path, CLI_STATE_PATH_MAX, "%s%s/ringlet/%s", has_state_home ? state : home,
                     has_state_home ? "" : "/.local/state", name);
    if (n < 0 || n >= CLI_STATE_PATH_MAX)
        return base_err_set(err, BASE_E_LIMIT, "the path is too long");

    for (char *slash = path + 1; (slash = strchr(slash, '/')) != NULL; slash++) {
        *slash = 0;
        mkdir(path, 0700);
        *slash = '/';
    }

    struct stat st;
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0600);
    bool is_private = fd >= 0 && fstat(fd, &st) == 0 && S_ISREG(st.st_mode) &&
                      st.st_uid == geteuid() && st.st_nlink == 1 && fchmod(fd, 0600) == 0;
    int rc = is_private ? BASE_OK
                        : base_err_set(err, BASE_E_IO, "%s %s", path,
                                       fd < 0 ? strerror(errno)
                                              : "is not a regular file that belongs only to you");
    if (fd >= 0)
        close(fd);
    return rc;
}

bool cli_is_database_file(const char *path)
{
    static const char magic[] = "SQLite format 3";
    struct stat st;
    if (stat(path, &st) != 0) {
        const char *dot = strrchr(path, '.');
        return dot && (strcmp(dot, ".db") == 0 || strcmp(dot, ".sqlite") == 0 ||
                       strcmp(dot, ".sqlite3") == 0);
    }

    if (!S_ISREG(st.st_mode) ||
        st.st_size == 0) /* SQLite writes the header with the first table. */
        return S_ISREG(st.st_mode);

    char header[sizeof magic] = "";
    FILE *file = fopen(path, "re");
    const bool has_magic = file && fread(header, sizeof header, 1, file) == 1 &&
                           memcmp(header, magic, sizeof magic) == 0;
    if (file)
        fclose(file);
    return has_magic;
}

int cli_refuse_database(const char *path, struct base_err *err)
{
    struct stat st;
    if (stat(path, &st) != 0 || st.st_size == 0 || !cli_is_database_file(path))
        return BASE_OK;
    return base_err_set(err, BASE_E_INVALID,
                        "%s is a SQLite database; name its data directory, by default %s-ringlet",
                        path, path);
}

int cli_check_data_directory(const char *dir, struct base_err *err)
{
    char store[PATH_MAX];
    BASE_TRY(cli_refuse_database(dir, err));

    snprintf(store, sizeof store, "%s/store", dir);
    return access(store, F_OK) == 0 ? BASE_OK : base_err_errno(err, "open data directory", store);
}

int cli_check_not_file(const char *path, struct base_err *err)
{
    static const char *const extensions[] = {
        "csv", "tsv",  "txt",     "json", "jsonl", "ndjson", "xml",     "xls",     "xlsx",   "sql",
        "cql", "dump", "parquet", "pq",   "arrow", "arrows", "feather", "ipc",     "avro",   "orc",
        "npy", "npz",  "pkl",     "h5",   "db",    "db3",    "sqlite",  "sqlite3", "duckdb", "tar",
        "tgz", "gz",   "bz2",     "xz",   "zst",   "lz4",    "zip",     "7z"};
    const char *dot = strrchr(path, '.');
    struct stat st;

    BASE_TRY(vtab_link_refuse(path, err));
    bool is_file = strcmp(path, "-") == 0;
    for (size_t i = 0; dot && i < BASE_COUNT(extensions); i++)
        is_file |= strcasecmp(dot + 1, extensions[i]) == 0;
    if (stat(path, &st) == 0 ? S_ISDIR(st.st_mode) : !is_file)
        return BASE_OK;

    return base_err_set(
        err, BASE_E_INVALID,
        "%s names a file, but this command requires a directory (end the name with "
        "/ to create one); to export a table, use `python -m ringlet export DATABASE "
        "TABLE FILE`, `ringlet sql --csv` or COPY in `ringlet shell`; to load a file, "
        "use `python -m ringlet import` or COPY",
        path);
}

int cli_read_password_file(const char *path, char password[CLI_PASSWORD_SIZE], struct base_err *err)
{
    FILE *file = fopen(path, "re");
    password[0] = 0;
    if (!file)
        return base_err_errno(err, "open password file", path);
    int rc = BASE_OK;
    if (!fgets(password, CLI_PASSWORD_SIZE, file) && ferror(file))
        rc = base_err_errno(err, "read password file", path);
    fclose(file);
    const size_t len = rc == BASE_OK ? strcspn(password, "\r\n") : 0;
    if (rc == BASE_OK && (len == 0 || len == CLI_PASSWORD_SIZE - 1))
        rc = base_err_set(err, BASE_E_INVALID,
                          "read password file %s: the first line must be 1 to %d bytes long", path,
                          CLI_PASSWORD_SIZE - 2);
    password[rc == BASE_OK ? len : 0] = 0;
    return rc;
}
