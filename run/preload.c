/* The library that `ringlet run` preloads. It wraps the VFS "unix" of each copy of SQLite in the
 * process, so that files pass through vtab/database/dispatch.c. README.md explains the design.
 *
 * 1. No routine of SQLite is interposed, so a call never reaches the wrong copy.
 * 2. No routine of SQLite is called until the program uses a file, so sqlite3_config() still works.
 * 3. The extension is not loaded, and nothing is printed, until the program opens a link. */
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <link.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>

#include "vtab/database/dispatch.h"
#include "vtab/database/link.h"

/* The search for SQLite's structures. Compiled extensions depend on their layouts, so SQLite only
 * ever appends to them. A search runs no code of the object, and follows no pointer out of it. */

/* Only these first entries of the table of routines, and bytes of a function, are examined. */
enum { ENTRY_COUNT = 187, PROLOGUE_SIZE = 24 };

/* Returns true if the `size` bytes at `address` lie in one readable segment of `object` that also
 * has the permissions `flags`, which are PF_W, PF_X or 0. */
static bool contains(const struct dl_phdr_info *object, uintptr_t address, size_t size,
                     unsigned flags)
{
    for (int i = 0; address && i < object->dlpi_phnum; i++) {
        const ElfW(Phdr) *segment = &object->dlpi_phdr[i];
        const uintptr_t offset = address - object->dlpi_addr - segment->p_vaddr;
        if (segment->p_type == PT_LOAD && offset < segment->p_memsz)
            return !(~segment->p_flags & (flags | PF_R)) && segment->p_memsz - offset >= size;
    }
    return false;
}

/* Returns a structure of `size` bytes that satisfies `matches`, or NULL. It reads the initialized
 * parts of the segments with the permissions `flags`, beginning with the data, which comes last. */
static void *search(const struct dl_phdr_info *object, unsigned flags, size_t size,
                    bool (*matches)(const struct dl_phdr_info *, const void *))
{
    for (int i = object->dlpi_phnum - 1; i >= 0; i--) {
        const ElfW(Phdr) *segment = &object->dlpi_phdr[i];
        if (segment->p_type != PT_LOAD || (~segment->p_flags & (flags | PF_R)))
            continue;

        const uintptr_t start = object->dlpi_addr + segment->p_vaddr;
        const uintptr_t end = start + segment->p_filesz;
        for (uintptr_t at = start - start % sizeof at; at + size <= end; at += sizeof at)
            if (matches(object, (void *)at))
                return (void *)at;
    }
    return NULL;
}

#define IS_CODE(object, function) contains(object, (uintptr_t)(function), PROLOGUE_SIZE, PF_X)

/* SQLite defines an array of VFSes, whose first is "unix". They all have the same methods until
 * the first has been wrapped. */
static bool is_unix_vfs(const struct dl_phdr_info *object, const void *candidate)
{
    const sqlite3_vfs *vfs = candidate;
    return vfs->iVersion == 3 && vfs[1].iVersion == 3 && vfs->xOpen == vfs[1].xOpen &&
           IS_CODE(object, vfs->xOpen) &&
           contains(object, (uintptr_t)vfs->zName, sizeof "unix", 0) &&
           strncmp(vfs->zName, "unix", sizeof "unix") == 0;
}

/* Recognizes sqlite3_libversion_number() by the instruction that loads its result, or else by its
 * name. It would be unsafe to call a function that has not been identified. */
static bool returns_version(const unsigned char *function)
{
    for (size_t i = 1; i + sizeof(uint32_t) <= PROLOGUE_SIZE; i++) {
        uint32_t word;
        memcpy(&word, function + i, sizeof word);
#if defined(__x86_64__)
        if (function[i - 1] == 0xb8 && word / 1000000 == 3) /* mov eax, 3XXXYYY */
            return true;
#elif defined(__aarch64__)
        if (i % 4 == 0 && (word & 0xfffffc1f) == 0x72a00400) /* movk w0, 32 to 63, lsl 16 */
            return true;
#endif
    }

    Dl_info symbol;
    return dladdr(function, &symbol) && symbol.dli_sname &&
           strcmp(symbol.dli_sname, "sqlite3_libversion_number") == 0;
}

/* The entry of the obsolete sqlite3_global_recover() is always NULL, and lies between entries that
 * every build has. Some of the others may be omitted or interposed. */
static bool is_table_of_routines(const struct dl_phdr_info *object, const void *candidate)
{
    const sqlite3_api_routines *api = candidate;
    if (api->global_recover || !IS_CODE(object, api->libversion_number) ||
        !IS_CODE(object, api->get_auxdata) || !IS_CODE(object, api->interruptx))
        return false;

    int count = 0;
    for (int i = 0; i < ENTRY_COUNT; i++)
        count += IS_CODE(object, ((const uintptr_t *)candidate)[i]);
    return count >= ENTRY_COUNT * 2 / 3 && returns_version((void *)api->libversion_number);
}

/* The wrapper of the VFS. */

/* One copy of SQLite. The pAppData of its wrapped VFS points here. It is never freed. */
struct copy {
    struct dl_phdr_info object; /* the program or library that contains it */
    sqlite3_vfs original;
    /* This is NULL until the first use. It is then the dispatcher or, if the copy cannot load the
     * extension, `original`. */
    sqlite3_vfs *_Atomic target;
};

/* Implements vtabi_load_fn with the ringlet.so that lies beside this library. */
static void load_extension(const sqlite3_api_routines *api)
{
    char path[PATH_MAX];
    Dl_info self, host;
    dladdr((void *)load_extension, &self);
    const int directory_len = (int)(basename(self.dli_fname) - self.dli_fname);
    snprintf(path, sizeof path, "%.*sringlet.so", directory_len, self.dli_fname);

    void *library = dlopen(path, RTLD_NOW);
    const sqlite3_loadext_entry init = library ? dlsym(library, "sqlite3_ringlet_init") : NULL;
    if (!init) {
        fprintf(stderr, "ringlet: cannot open a link: %s\n", dlerror());
        return;
    }

    /* The extension keeps `api`, but Node.js unloads an addon when its last worker thread ends. */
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
    const sqlite3_api_routines *api =
        search(&copy->object, 0, ENTRY_COUNT * sizeof(uintptr_t), is_table_of_routines);
    if (!api || api->libversion_number() < 3038000 ||
        vtabi_dispatch_register(api, load_extension, &dispatch) != SQLITE_OK) {
        copy->target = &copy->original;
    } else {
        /* The dispatcher must not pass local files back to this wrapper. It lacks `load` if the
         * program has loaded the extension itself. */
        dispatch->local = &copy->original;
        dispatch->load = load_extension;
        copy->target = &dispatch->base;
    }
    return copy->target;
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

    /* Ringlet's own program contains the extension, and must be able to read a link as a file. */
    if (strcmp(program_invocation_short_name, "ringlet") == 0 ||
        !contains(object, (uintptr_t)code, 1, PF_X))
        return 0;

    sqlite3_vfs *vfs = search(object, PF_W, 2 * sizeof *vfs, is_unix_vfs);
    struct copy *copy = vfs ? malloc(sizeof *copy) : NULL;
    if (!copy)
        return 1;
    *copy = (struct copy){.object = *object, .original = *vfs};

    vfs->pAppData = copy;
    vfs->xOpen = vfs_open;
    vfs->xDelete = vfs_delete;
    vfs->xAccess = vfs_access;
    vfs->xFullPathname = vfs_get_full_name;
    vfs->xSleep = vfs_sleep;
    return 1;
}

/* The startup code of each shared library calls this hook of the profiler, if it is defined, after
 * relocation and before the library's constructors. */
__attribute__((visibility("default"))) void __gmon_start__(void)
{
    dl_iterate_phdr(wrap_vfs, __builtin_return_address(0));
}

/* The linker may have removed that call from the program itself. */
__attribute__((constructor)) static void wrap_program(void)
{
    dl_iterate_phdr(wrap_vfs, (void *)getauxval(AT_ENTRY));
}
