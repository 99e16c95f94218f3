/* The choice between a local file and a replicated database (dispatch.h). */
#include "vtab/pages/dispatch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "vtab/pages/link.h"
#include "vtab/sqlite/versions.h"

static struct vtabi_dispatch *get_dispatch(sqlite3_vfs *vfs)
{
    return (struct vtabi_dispatch *)vfs;
}

static bool is_url(const char *name)
{
    const size_t len = strcspn(name, ":/");
    return len > 0 && strncmp(name + len, "://", 3) == 0;
}

static bool is_in_memory(const char *name)
{
    return strncmp(name, VTABI_MEMORY_PREFIX, strlen(VTABI_MEMORY_PREFIX)) == 0;
}

/* The empty name is that of a super-journal (vfs.c). */
bool vtabi_dispatch_is_remote(const struct vtabi_dispatch *d, const char *name)
{
    const struct vtabi_replicated_ops *replicated = d->replicated;
    return !name[0] || is_url(name) || is_in_memory(name) ||
           (replicated && replicated->is_journal_of_link(name));
}

/* The file is read through SQLite, because close() would drop the process's locks on it. */
bool vtabi_is_link(sqlite3_file *file)
{
    char text[sizeof VTAB_LINK_MAGIC] = "";
    (void)file->pMethods->xRead(file, text, sizeof text - 1, 0);
    return vtab_link_has_magic(text);
}

static int open_replicated(struct vtabi_dispatch *d, const char *name, const char *link,
                           sqlite3_file *handle, int flags, int *out_flags)
{
    handle->pMethods = NULL;
    if (!d->replicated && d->load)
        d->load(d->api);

    const struct vtabi_replicated_ops *replicated = d->replicated;
    return replicated ? replicated->open(name, link, handle, flags, out_flags) : SQLITE_CANTOPEN;
}

static int vfs_open(sqlite3_vfs *vfs, const char *name, sqlite3_file *handle, int flags,
                    int *out_flags)
{
    struct vtabi_dispatch *d = get_dispatch(vfs);
    sqlite3_vfs *memory = name && is_in_memory(name) ? d->api->vfs_find("memdb") : NULL;
    if (memory)
        return memory->xOpen(memory, "", handle, SQLITE_OPEN_READWRITE, out_flags);
    if (name && vtabi_dispatch_is_remote(d, name))
        return open_replicated(d, name, NULL, handle, flags, out_flags);
    if (!name || !(flags & SQLITE_OPEN_MAIN_DB))
        return d->local->xOpen(d->local, name, handle, flags, out_flags);

    /* Neither the former path of a link nor a URI such as file:shop?vfs=ringlet may quietly create
     * or use a local database. */
    const bool needs_link = vtab_link_is_marked(name) ||
                            d->api->stricmp(d->api->uri_parameter(name, "vfs"), vfs->zName) == 0;
    const int code = d->local->xOpen(d->local, name, handle,
                                     needs_link ? flags & ~SQLITE_OPEN_CREATE : flags, out_flags);
    const bool is_link = code == SQLITE_OK && vtabi_is_link(handle);
    if (!is_link && !needs_link)
        return code;

    char text[VTAB_LINK_TEXT_SIZE] = "";
    if (is_link)
        (void)handle->pMethods->xRead(handle, text, sizeof text - 1, 0);
    if (code == SQLITE_OK)
        handle->pMethods->xClose(handle);
    return open_replicated(d, name, is_link ? text : NULL, handle, flags, out_flags);
}

static int vfs_delete(sqlite3_vfs *vfs, const char *name, int syncs_directory)
{
    const struct vtabi_dispatch *d = get_dispatch(vfs);
    if (vtabi_dispatch_is_remote(d, name))
        return SQLITE_OK;
    return d->local->xDelete(d->local, name, syncs_directory);
}

/* No journal of a replicated database outlives its transaction. One that lies beside a link belongs
 * to an earlier file, and SQLite must not apply it. */
static int vfs_access(sqlite3_vfs *vfs, const char *name, int flags, int *result)
{
    const struct vtabi_dispatch *d = get_dispatch(vfs);
    *result = 0;
    if (vtabi_dispatch_is_remote(d, name))
        return SQLITE_OK;
    return d->local->xAccess(d->local, name, flags, result);
}

static int vfs_get_full_name(sqlite3_vfs *vfs, const char *name, int size, char *out)
{
    sqlite3_vfs *local = get_dispatch(vfs)->local;
    if (!is_url(name))
        return local->xFullPathname(local, name,
                                    size <= local->mxPathname ? size : local->mxPathname + 1, out);
    return snprintf(out, (size_t)size, "%s", name) < size ? SQLITE_OK : SQLITE_CANTOPEN;
}

static int vfs_sleep(sqlite3_vfs *vfs, int microseconds)
{
    const struct vtabi_dispatch *d = get_dispatch(vfs);
    const struct vtabi_replicated_ops *replicated = d->replicated;
    if (replicated && replicated->sleep(microseconds))
        return microseconds;
    return d->local->xSleep(d->local, microseconds);
}

/* Returns the new VFS, or NULL if there is no memory. */
static struct vtabi_dispatch *add_vfs(const sqlite3_api_routines *api, vtabi_load_fn *load)
{
    /* An application may free a VFS of its own, so only a sandbox's is wrapped. */
    const sqlite3_vfs *local = api->vfs_find(api->vfs_find("unix") ? "unix" : NULL);

    struct vtabi_dispatch *d = malloc(sizeof *d);
    if (!d)
        return NULL;
    *d = (struct vtabi_dispatch){
        .base = *local, .local = &d->original, .original = *local, .api = api, .load = load};

    d->base.zName = "ringlet";
    d->base.mxPathname += VTAB_LINK_URL_SIZE;
    d->base.xOpen = vfs_open;
    d->base.xDelete = vfs_delete;
    d->base.xAccess = vfs_access;
    d->base.xFullPathname = vfs_get_full_name;
    d->base.xSleep = vfs_sleep;
    api->vfs_register(&d->base, 0);
    return d;
}

int vtabi_dispatch_register(const sqlite3_api_routines *api, vtabi_load_fn *load,
                            struct vtabi_dispatch **out)
{
    vtabi_globals_lock(api);
    struct vtabi_dispatch *d = get_dispatch(api->vfs_find("ringlet"));
    if (!d)
        d = add_vfs(api, load);
    vtabi_globals_unlock(api);

    *out = d;
    return d ? SQLITE_OK : SQLITE_NOMEM;
}
