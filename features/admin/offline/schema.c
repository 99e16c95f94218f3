/* Finds the schema and the members for the offline tools in the catalog of the enclosing data
 * directory. The catalog is read without LMDB (lsm/catalog/lmdb_file.h), so a running node is not
 * disturbed. */
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "features/admin/offline/offline.h"
#include "features/admin/offline/offline_private.h"
#include "lsm/catalog/catalog.h"
#include "lsm/catalog/lmdb_file.h"
#include "node/os/host.h"
#include "ring/members.h"

bool admini_is_directory(const char *path)
{
    struct stat st;
    return lstat(path, &st) == 0 && S_ISDIR(st.st_mode);
}

bool admini_is_socket(const char *path)
{
    struct stat st;
    return lstat(path, &st) == 0 && S_ISSOCK(st.st_mode);
}

int admini_resolve_argument(const char *path, char out[NODE_PATH_LEN_MAX], struct base_err *err)
{
    struct stat st;
    const char *name;
    int parent;
    const bool is_directory = stat(path, &st) == 0 && S_ISDIR(st.st_mode);
    if (strlen(path) >= NODE_PATH_LEN_MAX || (is_directory && !admini_is_directory(path)) ||
        node_open_parent(path, &parent, &name, NULL) != BASE_OK)
        return node_resolve_path(path, is_directory, out, err);
    close(parent);
    strcpy(out, path);
    return BASE_OK;
}

size_t admin_count_members(const char *dir)
{
    char resolved[NODE_PATH_LEN_MAX], file[NODE_PATH_LEN_MAX + 32];
    struct cat_catalog *catalog;
    struct ring_state *ring;
    BASE_AUTO_BUF(bytes, SIZE_MAX);
    size_t count = 0;

    if (node_resolve_path(dir, true, resolved, NULL) != BASE_OK)
        return 0;
    snprintf(file, sizeof file, "%s/catalog/data.mdb", resolved);
    if (cat_open_file(node_posix_fs(), file, &catalog, NULL) != BASE_OK)
        return 0;

    if (cat_ring_load(catalog, &bytes, NULL) == BASE_OK &&
        ring_state_decode(base_buf_view(&bytes), &ring, NULL) == BASE_OK) {
        count = ring->member_count;
        ring_state_release(ring);
    }

    cat_close(catalog);
    return count;
}

/* Returns the schema in the catalog file, or NULL if it cannot be read. */
static struct model_schema *load_schema(const char *file)
{
    enum { TRIES = 3 }; /* the schema may change between reading the epoch and the schema */
    struct model_schema *schema = NULL;
    struct cat_catalog *catalog;
    if (cat_open_file(node_posix_fs(), file, &catalog, NULL) != BASE_OK)
        return NULL;
    for (int i = 0; i < TRIES && !schema; i++)
        if (cat_schema_load(catalog, &schema, NULL) != BASE_OK)
            schema = NULL;
    cat_close(catalog);
    return schema;
}

struct model_schema *admini_load_enclosing_schema(const char *path)
{
    /* `path` may be in the data directory itself, in its store/ or lsm/catalog/, or in
     * store/sst/. */
    static const char *const parent_suffixes[] = {"", "/..", "/../.."};
    const char *slash = strrchr(path, '/');
    int len = admini_is_directory(path) ? (int)strlen(path) : slash ? (int)(slash - path) : 0;
    for (size_t i = 0; i < BASE_COUNT(parent_suffixes); i++) {
        char file[NODE_PATH_LEN_MAX];
        struct stat st;
        int n = snprintf(file, sizeof file, "%.*s%s/catalog/data.mdb", len ? len : 1,
                         len ? path : ".", parent_suffixes[i]);
        if (n > 0 && n < (int)sizeof file && stat(file, &st) == 0)
            return load_schema(file);
    }
    return NULL;
}
