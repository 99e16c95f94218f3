/* The searches for SQLite's structures (search.h). Compiled extensions depend on their layouts, so
 * SQLite only ever appends to them. No pointer is followed unless it points into the object. */
#include "run/search.h"

#include <dlfcn.h>
#include <stddef.h>
#include <string.h>

enum {
    /* Only the first entries of the table of routines and the first bytes of a function are read. */
    ENTRY_COUNT = offsetof(sqlite3_api_routines, uri_parameter) / sizeof(uintptr_t),
    PROLOGUE_SIZE = 24
};

bool run_object_contains(const struct dl_phdr_info *object, uintptr_t address, size_t size,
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

        const uintptr_t start = object->dlpi_addr + segment->p_vaddr,
                        end = start + segment->p_filesz;
        for (uintptr_t at = start - start % sizeof at; at + size <= end; at += sizeof at)
            if (matches(object, (void *)at))
                return (void *)at;
    }
    return NULL;
}

#define IS_CODE(object, function)                                                                  \
    run_object_contains(object, (uintptr_t)(function), PROLOGUE_SIZE, PF_X)

/* SQLite defines an array of VFSes, whose first is "unix". They all have the same methods. */
static bool is_unix_vfs(const struct dl_phdr_info *object, const void *candidate)
{
    const sqlite3_vfs *vfs = candidate;
    return vfs->iVersion == 3 && vfs[1].iVersion == 3 && vfs->xOpen == vfs[1].xOpen &&
           IS_CODE(object, vfs->xOpen) &&
           run_object_contains(object, (uintptr_t)vfs->zName, sizeof "unix", 0) &&
           strncmp(vfs->zName, "unix", sizeof "unix") == 0;
}

sqlite3_vfs *run_find_vfs(const struct dl_phdr_info *object)
{
    return search(object, PF_W, 2 * sizeof(sqlite3_vfs), is_unix_vfs);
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
    return count >= ENTRY_COUNT * 2 / 3 &&
           returns_version((void *)(uintptr_t)api->libversion_number);
}

const sqlite3_api_routines *run_find_routines(const struct dl_phdr_info *object)
{
    return search(object, 0, ENTRY_COUNT * sizeof(uintptr_t), is_table_of_routines);
}
