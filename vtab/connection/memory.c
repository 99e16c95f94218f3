/* The temporary store of the connections that share a database in memory (memory.h). */
#include "vtab/connection/memory.h"

#include "vtab/pages/dispatch.h"

static LIST_HEAD(, vtabi_memory) memories; /* protected by vtabi_globals_lock() */

bool vtabi_memory_join(struct vtabi_host *host, uint64_t key)
{
    vtabi_globals_lock(sqlite3_api);
    struct vtabi_memory *memory = LIST_FIRST(&memories);
    while (memory && memory->key != key)
        memory = LIST_NEXT(memory, link);

    if (!memory && (memory = sqlite3_malloc64(sizeof *memory))) {
        *memory = (struct vtabi_memory){.key = key, .random_id = host->random_id};
        LIST_INSERT_HEAD(&memories, memory, link);
    }
    if (memory)
        memory->refs++;
    vtabi_globals_unlock(sqlite3_api);

    host->memory = memory;
    return memory != NULL;
}

void vtabi_memory_leave(struct vtabi_host *host)
{
    struct vtabi_memory *memory = host->memory;
    vtabi_globals_lock(sqlite3_api);
    const bool is_last = --memory->refs == 0;
    if (is_last)
        LIST_REMOVE(memory, link);
    vtabi_globals_unlock(sqlite3_api);
    if (!is_last)
        return;

    if (memory->node && !node_is_forked(memory->node))
        node_release(memory->node);
    if (memory->dir && memory->creator == getpid())
        (void)rmdir(memory->dir); /* the node has removed it, unless it was never opened */
    sqlite3_free(memory->dir);
    sqlite3_free(memory);
}

static int make_dir(struct vtabi_memory *memory, struct base_err *err)
{
    const char *root = getenv("TMPDIR");
    char *dir = sqlite3_mprintf("%s/ringlet-XXXXXX", root && root[0] ? root : "/tmp");
    if (!dir)
        return base_err_no_memory(err, NULL);
    if (!mkdtemp(dir)) {
        const int rc = base_err_errno(err, "temporary directory", dir);
        sqlite3_free(dir);
        return rc;
    }

    memory->dir = dir;
    memory->creator = getpid();
    return BASE_OK;
}

int vtabi_memory_make_dir(struct vtabi_memory *memory, struct base_err *err)
{
    vtabi_globals_lock(sqlite3_api);
    const int rc = memory->dir ? BASE_OK : make_dir(memory, err);
    vtabi_globals_unlock(sqlite3_api);
    return rc;
}

void vtabi_memory_keep_node(struct vtabi_memory *memory, struct node *node)
{
    vtabi_globals_lock(sqlite3_api);
    if (!memory->node)
        memory->node = node_acquire(node);
    vtabi_globals_unlock(sqlite3_api);
}
