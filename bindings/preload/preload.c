/* The library that `ringlet run` preloads. It wraps the VFS "unix" of each copy of SQLite in the
 * process (vtab/pages/wrapper.h). README.md explains the design.
 *
 * 1. No routine of SQLite is interposed, so a call never reaches the wrong copy.
 * 2. Until the program opens a link, no routine of SQLite is called, no VFS is registered, the
 *    extension is not loaded, and nothing is printed.
 * 3. The library needs only symbols that musl has too, because a child may be a musl program. */
#include <dlfcn.h>
#include <errno.h>
#include <link.h>
#include <stdlib.h>

#include "vtab/pages/link.h"
#include "vtab/pages/wrapper.h"

#pragma weak dlvsym

typedef void *dlsym_fn(void *handle, const char *name);
static dlsym_fn *get_real_dlsym(void);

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

/* Even a copy with symbols is searched for its VFS. No build exports the array, and the exported
 * sqlite3_vfs_find() initializes SQLite, after which the program's sqlite3_config() would fail.
 * The VFSes of the array have the same methods, which lie in the object until they are wrapped. */
static bool is_unix_vfs(const struct dl_phdr_info *object, const void *candidate)
{
    const sqlite3_vfs *vfs = candidate, *last = vfs + VTABI_UNIX_VFS_COUNT - 1;
    return vfs->iVersion == 3 && last->iVersion == 3 && vfs->xOpen == last->xOpen &&
           IS_CODE(object, vfs->xOpen) &&
           contains(object, (uintptr_t)vfs->zName, sizeof "unix", 0) &&
           strncmp(vfs->zName, "unix", sizeof "unix") == 0;
}

/* Recognizes sqlite3_libversion_number() in a copy without symbols, by the instruction that loads
 * its result. It would be unsafe to call a function that has not been identified. */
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
    return false;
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

/* The first link that a copy of SQLite opens. */

/* The flags of our own connections. The caller may hold the mutex of the shared cache. */
enum { SCRATCH_FLAGS = SQLITE_OPEN_READWRITE | SQLITE_OPEN_PRIVATECACHE };

/* Implements vtabi_load_fn with the ringlet.so that lies beside this library. */
static void load_extension(const sqlite3_api_routines *api)
{
    char path[PATH_MAX];
    Dl_info self, host;
    dladdr((void *)load_extension, &self);
    const int directory_len = (int)(basename(self.dli_fname) - self.dli_fname);
    snprintf(path, sizeof path, "%.*sringlet.so", directory_len, self.dli_fname);

    void *library = dlopen(path, RTLD_NOW);
    const sqlite3_loadext_entry init =
        library ? get_real_dlsym()(library, "sqlite3_ringlet_init") : NULL;
    if (!init) {
        fprintf(stderr, "ringlet: cannot open a link: %s\n", dlerror());
        return;
    }

    /* The extension keeps `api`, but Node.js unloads an addon when its last worker thread ends. */
    if (dladdr(api, &host))
        (void)dlopen(host.dli_fname, RTLD_LAZY | RTLD_NOLOAD | RTLD_NODELETE);

    sqlite3 *db = NULL;
    char *message = NULL;
    int code = api->open_v2(":memory:", &db, SCRATCH_FLAGS, NULL);
    if (code == SQLITE_OK)
        code = init(db, &message, api);
    if (code != SQLITE_OK_LOAD_PERMANENTLY)
        fprintf(stderr, "ringlet: cannot open a link: %s\n", message ? message : api->errstr(code));

    api->free(message);
    api->close(db);
}

/* The table of routines that the thread's latest new connection has reported. The default model
 * would make this library depend on glibc's loader. */
static _Thread_local const sqlite3_api_routines *reported_routines
    __attribute__((tls_model("initial-exec")));

/* This is an automatic extension. It stays registered, because another thread may still need it. */
static int report_routines(sqlite3 *db, char **message, const sqlite3_api_routines *api)
{
    (void)db, (void)message;
    reported_routines = api;
    return SQLITE_OK;
}

/* Returns the table of routines of a copy that exports its functions, or else NULL. SQLite does not
 * export the table, but passes it to the automatic extensions of a new connection. A name may also
 * resolve to another copy, so only results within `object` count. */
static const sqlite3_api_routines *request_routines(const struct dl_phdr_info *object)
{
    void *library =
        dlopen(object->dlpi_name[0] ? object->dlpi_name : NULL, RTLD_LAZY | RTLD_NOLOAD);
    if (!library)
        return NULL;

    int (*add)(sqlite3_loadext_entry) = get_real_dlsym()(library, "sqlite3_auto_extension");
    int (*open_db)(const char *, sqlite3 **, int, const char *) =
        get_real_dlsym()(library, "sqlite3_open_v2");
    int (*close_db)(sqlite3 *) = get_real_dlsym()(library, "sqlite3_close");
    dlclose(library);
    if (!IS_CODE(object, add) || !IS_CODE(object, open_db) || !IS_CODE(object, close_db) ||
        add(report_routines) != SQLITE_OK)
        return NULL;

    sqlite3 *db = NULL;
    open_db(":memory:", &db, SCRATCH_FLAGS, NULL);
    close_db(db);
    return contains(object, (uintptr_t)reported_routines, 1, 0) ? reported_routines : NULL;
}

struct object_search {
    const void *address;
    struct dl_phdr_info object;
};

/* This is a callback of dl_iterate_phdr(), which stops at a result of 1. */
static int find_object(struct dl_phdr_info *object, size_t size, void *arg)
{
    struct object_search *wanted = arg;
    (void)size;
    wanted->object = *object;
    return contains(object, (uintptr_t)wanted->address, 1, 0);
}

/* Implements vtabi_connect_fn. */
static struct vtabi_dispatch *connect_copy(const sqlite3_vfs *vfs, const char *name)
{
    struct object_search copy = {.address = vfs};
    dl_iterate_phdr(find_object, &copy);

    const sqlite3_api_routines *api = request_routines(&copy.object);
    if (!api)
        api = search(&copy.object, 0, ENTRY_COUNT * sizeof(uintptr_t), is_table_of_routines);

    struct vtabi_dispatch *dispatch = NULL;
    if (!api || api->libversion_number() < 3038000)
        fprintf(stderr,
                "ringlet: cannot open the link %s: the SQLite in %s must be version 3.38 or later, "
                "and be built without SQLITE_OMIT_LOAD_EXTENSION\n",
                name, copy.object.dlpi_name[0] ? copy.object.dlpi_name : "this program");
    else if (vtabi_dispatch_register(api, load_extension, &dispatch) == SQLITE_OK)
        dispatch->load = load_extension; /* the program may have registered the VFS itself */
    return dispatch;
}

/* The discovery of copies. The loader appends each object to its list, and counts the additions. */

/* The objects that have been examined were among this many additions. */
static _Atomic unsigned long long examined_additions;

struct census {
    unsigned long long additions, new_count;
    size_t count; /* of the objects in the list */
};

static int count_object(struct dl_phdr_info *object, size_t size, void *arg)
{
    struct census *census = arg;
    (void)size;
    census->additions = object->dlpi_adds;
    census->new_count = object->dlpi_adds - examined_additions;
    census->count++;
    return census->new_count == 0;
}

/* The loader's lock serializes the calls of this function. */
static int wrap_object(struct dl_phdr_info *object, size_t size, void *arg)
{
    struct census *census = arg;
    (void)size;
    sqlite3_vfs *vfs = census->count <= census->new_count
                           ? search(object, PF_W, VTABI_UNIX_VFS_COUNT * sizeof *vfs, is_unix_vfs)
                           : NULL;
    if (vfs)
        vtabi_wrap_vfs(vfs, VTABI_UNIX_VFS_COUNT, NULL, connect_copy);
    return --census->count == 0;
}

/* Wraps the copies of SQLite that have been loaded since the previous call. It is not inlined,
 * because its variables would prevent the jump at the end of preload_dlsym(). */
__attribute__((constructor, noinline)) static void wrap_new_copies(void)
{
    struct census census = {0};
    if (dl_iterate_phdr(count_object, &census))
        return;

    /* Another thread may still be relocating an object that has been counted. dladdr() waits for
     * that. */
    const int saved_errno = errno;
    dladdr((void *)wrap_new_copies, &(Dl_info){0});
    dl_iterate_phdr(wrap_object, &census);
    examined_additions = census.additions;
    errno = saved_errno;
}

/* The startup code of most shared libraries calls this hook of the profiler, if it is defined,
 * after relocation and before the library's constructors. */
__attribute__((visibility("default"))) void __gmon_start__(void)
{
    wrap_new_copies();
}

#if defined(__x86_64__)
#define FIRST_GLIBC "GLIBC_2.2.5"
#elif defined(__aarch64__)
#define FIRST_GLIBC "GLIBC_2.17"
#endif

#ifdef FIRST_GLIBC
static dlsym_fn *get_real_dlsym(void)
{
    static dlsym_fn *_Atomic real;
    if (!real)
        real = dlvsym(RTLD_NEXT, "dlsym", FIRST_GLIBC);
    return real;
}

/* A program reaches a library without that startup code through dlsym(), which this function
 * interposes. glibc resolves RTLD_NEXT relative to the return address, so the last call must be a
 * jump (Makefile.inc). musl ignores symbols whose version is not the default. */
__attribute__((visibility("default"))) dlsym_fn preload_dlsym;
__asm__(".symver preload_dlsym, dlsym@" FIRST_GLIBC "; .symver preload_dlsym, dlsym@GLIBC_2.34");
void *preload_dlsym(void *handle, const char *name)
{
    /* A sanitizer or an allocator may call this while it starts, before other calls are safe. */
    if (handle != RTLD_NEXT && examined_additions)
        wrap_new_copies();
    return get_real_dlsym()(handle, name);
}
#else
static dlsym_fn *get_real_dlsym(void)
{
    return dlsym;
}
#endif
