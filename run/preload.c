/* The library that `ringlet run` preloads. It wraps the VFS "unix" of each copy of SQLite in the
 * process, so that files pass through vtab/database/dispatch.c. README.md explains the design.
 *
 * 1. No routine of SQLite is interposed, so a call never reaches the wrong copy.
 * 2. No routine of SQLite is called until the program uses a file, so sqlite3_config() still works.
 * 3. The extension is not loaded, and nothing is printed, until the program opens a link. */
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>

#include "run/search.h"
#include "vtab/database/dispatch.h"
#include "vtab/database/link.h"

/* One copy of SQLite. The pAppData of its wrapped VFS points here. It is never freed. */
struct copy {
    struct dl_phdr_info object; /* the program or library that contains it */
    sqlite3_vfs original;
    /* This is NULL until the first use. It is then the dispatcher or, if the copy cannot load the
     * extension, `original`. */
    sqlite3_vfs *_Atomic target;
};

/* Loads the ringlet.so that lies beside this library, and returns its entry point. Returns NULL on
 * failure, which dlerror() then describes. */
static sqlite3_loadext_entry open_extension(void)
{
    char path[PATH_MAX];
    Dl_info self;
    dladdr((void *)(uintptr_t)open_extension, &self);
    snprintf(path, sizeof path, "%.*sringlet.so", (int)(basename(self.dli_fname) - self.dli_fname),
             self.dli_fname);

    void *library = dlopen(path, RTLD_NOW);
    if (!library)
        return NULL;
    return (sqlite3_loadext_entry)(uintptr_t)dlsym(library, "sqlite3_ringlet_init");
}

/* Implements vtabi_load_fn. */
static void load_extension(const sqlite3_api_routines *api)
{
    const sqlite3_loadext_entry init = open_extension();
    if (!init) {
        fprintf(stderr, "ringlet: cannot open a link: %s\n", dlerror());
        return;
    }

    /* The extension keeps `api`, but Node.js unloads an addon when its last worker thread ends. */
    Dl_info host;
    if (dladdr(api, &host))
        (void)dlopen(host.dli_fname, RTLD_LAZY | RTLD_NOLOAD | RTLD_NODELETE);

    /* The caller may hold the mutex of the shared cache. */
    sqlite3 *db = NULL;
    char *message = NULL;
    int code =
        api->open_v2(":memory:", &db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_PRIVATECACHE, NULL);
    if (code == SQLITE_OK)
        code = init(db, &message, api);
    if (code != SQLITE_OK_LOAD_PERMANENTLY)
        fprintf(stderr, "ringlet: cannot open a link: %s\n", message ? message : api->errstr(code));

    api->free(message);
    api->close(db);
}

/* Returns the VFS that serves the calls of the wrapped `vfs`. Threads that race here store the
 * same values. */
static sqlite3_vfs *get_target(sqlite3_vfs *vfs)
{
    struct copy *copy = vfs->pAppData;
    if (copy->target)
        return copy->target;

    struct vtabi_dispatch *dispatch;
    const sqlite3_api_routines *api = run_find_routines(&copy->object);
    if (!api || api->libversion_number() < 3038000 ||
        vtabi_dispatch_register(api, load_extension, &dispatch) != SQLITE_OK)
        return copy->target = &copy->original;

    /* The dispatcher must not pass local files back to this wrapper. It lacks `load` if the program
     * has loaded the extension itself. */
    dispatch->local = &copy->original;
    dispatch->load = load_extension;
    return copy->target = &dispatch->base;
}

static int vfs_open(sqlite3_vfs *vfs, const char *name, sqlite3_file *file, int flags,
                    int *out_flags)
{
    const struct copy *copy = vfs->pAppData;
    sqlite3_vfs *target = get_target(vfs);
    const int code = target->xOpen(target, name, file, flags, out_flags);
    if (code != SQLITE_OK || target != &copy->original || !(flags & SQLITE_OPEN_MAIN_DB))
        return code;

    /* This copy has no dispatcher, and would only say that a link is not a database. */
    char text[sizeof VTAB_LINK_MAGIC] = "";
    (void)file->pMethods->xRead(file, text, sizeof text, 0);
    if (vtab_link_has_magic(text))
        fprintf(stderr,
                "ringlet: cannot open the link %s: the SQLite in %s must be version 3.38 or later, "
                "and be built without SQLITE_OMIT_LOAD_EXTENSION\n",
                name, copy->object.dlpi_name[0] ? copy->object.dlpi_name : "this program");
    return code;
}

static int vfs_delete(sqlite3_vfs *vfs, const char *name, int syncs_directory)
{
    return get_target(vfs)->xDelete(get_target(vfs), name, syncs_directory);
}

static int vfs_access(sqlite3_vfs *vfs, const char *name, int flags, int *result)
{
    return get_target(vfs)->xAccess(get_target(vfs), name, flags, result);
}

static int vfs_get_full_name(sqlite3_vfs *vfs, const char *name, int size, char *out)
{
    return get_target(vfs)->xFullPathname(get_target(vfs), name, size, out);
}

static int vfs_sleep(sqlite3_vfs *vfs, int microseconds)
{
    return get_target(vfs)->xSleep(get_target(vfs), microseconds);
}

/* Wraps the VFS of the object that contains the instruction at `code`, if it has one. This is a
 * callback of dl_iterate_phdr(), which stops at a result of 1. */
static int wrap_vfs(struct dl_phdr_info *object, size_t size, void *code)
{
    (void)size;
    if (!run_object_contains(object, (uintptr_t)code, 1, PF_X))
        return 0;

    /* Ringlet's own program contains the extension, and must be able to read a link as a file. */
    if (strcmp(program_invocation_short_name, "ringlet") == 0)
        return 1;

    sqlite3_vfs *vfs = run_find_vfs(object);
    struct copy *copy = vfs ? malloc(sizeof *copy) : NULL;
    if (!copy)
        return 1;
    *copy = (struct copy){.object = *object, .original = *vfs};

    vfs->pAppData = copy;
    vfs->szOsFile += VTABI_DISPATCH_FILE_SIZE;
    vfs->xOpen = vfs_open;
    vfs->xDelete = vfs_delete;
    vfs->xAccess = vfs_access;
    vfs->xFullPathname = vfs_get_full_name;
    vfs->xSleep = vfs_sleep;
    return 1;
}

/* The startup code of each shared library calls this hook of the profiler, if it is defined, after
 * relocation and before the library's constructors. */
__attribute__((visibility("default"))) void __gmon_start__(void);
void __gmon_start__(void)
{
    dl_iterate_phdr(wrap_vfs, __builtin_return_address(0));
}

/* The linker may have removed that call from the program itself. */
__attribute__((constructor)) static void wrap_program(void)
{
    dl_iterate_phdr(wrap_vfs, (void *)getauxval(AT_ENTRY));
}
