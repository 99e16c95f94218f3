/* A program with VFSes of its own: vfs_host VFS FILE SQL [EXTENSION]. It prints the rows and the
 * errors of the SQL, and what else it can see of SQLite.
 *
 *   borrower  copies the methods of "unix" and keeps its own pAppData, as PROJ's does.
 *   lockless  copies them too, with the pAppData that turns their locks off.
 *   shim      wraps the files of "unix" in its own, as SQLite's checksum VFS does. */
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>

static sqlite3_vfs *unix_vfs;

static int open_borrowed(sqlite3_vfs *vfs, const char *name, sqlite3_file *file, int flags,
                         int *out)
{
    (void)vfs;
    return unix_vfs->xOpen(unix_vfs, name, file, flags, out);
}

#define FORWARD(method, parameters, ...)                                                           \
    static int method parameters                                                                   \
    {                                                                                              \
        return f[1].pMethods->method(f + 1, ##__VA_ARGS__);                                        \
    }
FORWARD(xClose, (sqlite3_file * f))
FORWARD(xRead, (sqlite3_file * f, void *data, int len, sqlite3_int64 at), data, len, at)
FORWARD(xWrite, (sqlite3_file * f, const void *data, int len, sqlite3_int64 at), data, len, at)
FORWARD(xTruncate, (sqlite3_file * f, sqlite3_int64 size), size)
FORWARD(xSync, (sqlite3_file * f, int flags), flags)
FORWARD(xFileSize, (sqlite3_file * f, sqlite3_int64 *size), size)
FORWARD(xLock, (sqlite3_file * f, int level), level)
FORWARD(xUnlock, (sqlite3_file * f, int level), level)
FORWARD(xCheckReservedLock, (sqlite3_file * f, int *is_reserved), is_reserved)
FORWARD(xFileControl, (sqlite3_file * f, int op, void *arg), op, arg)
FORWARD(xSectorSize, (sqlite3_file * f))
FORWARD(xDeviceCharacteristics, (sqlite3_file * f))

static int open_shim(sqlite3_vfs *vfs, const char *name, sqlite3_file *file, int flags, int *out)
{
    static const sqlite3_io_methods methods = {1,
                                               xClose,
                                               xRead,
                                               xWrite,
                                               xTruncate,
                                               xSync,
                                               xFileSize,
                                               xLock,
                                               xUnlock,
                                               xCheckReservedLock,
                                               xFileControl,
                                               xSectorSize,
                                               xDeviceCharacteristics};
    const int code = open_borrowed(vfs, name, file + 1, flags, out);
    file->pMethods = file[1].pMethods ? &methods : NULL;
    return code;
}

static int print_row(void *arg, int count, char **values, char **names)
{
    (void)arg, (void)count, (void)names;
    return printf("row %s\n", values[0]) < 0;
}

int main(int argc, char **argv)
{
    static char own_data[4096];
    sqlite3 *db, *second;
    if (argc > 4 && (sqlite3_open(":memory:", &db) || sqlite3_enable_load_extension(db, 1) ||
                     sqlite3_load_extension(db, argv[4], NULL, NULL)))
        return 2;

    unix_vfs = sqlite3_vfs_find("unix");
    sqlite3_vfs own = *unix_vfs;
    own.zName = "own";
    if (strcmp(argv[1], "lockless") == 0) {
        own.pAppData = sqlite3_vfs_find("unix-none")->pAppData;
    } else {
        own.pAppData = own_data;
        own.xOpen = strcmp(argv[1], "shim") == 0 ? open_shim : open_borrowed;
        own.szOsFile += (int)sizeof(sqlite3_file);
    }
    sqlite3_vfs_register(&own, 1);
    sqlite3_sleep(1);

    if (sqlite3_open(argv[2], &db) || sqlite3_exec(db, argv[3], print_row, NULL, NULL))
        return printf("error: %s\n", sqlite3_errmsg(db)) > 0;

    sqlite3_open(argv[2], &second);
    sqlite3_exec(db, "BEGIN IMMEDIATE", NULL, NULL, NULL);
    sqlite3_busy_timeout(second, 1);
    printf("a second writer gets %d\n", sqlite3_exec(second, "BEGIN IMMEDIATE", NULL, NULL, NULL));
    for (const sqlite3_vfs *vfs = &own; argc == 4 && vfs; vfs = vfs->pNext)
        printf("VFS %s\n", vfs->zName);
    return sqlite3_close(second) || sqlite3_close(db);
}
