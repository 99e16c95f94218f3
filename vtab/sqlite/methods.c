/* Layers on the methods of SQLite's files (methods.h). */
#include "vtab/sqlite/methods.h"

#include <stddef.h>
#include <string.h>

#include "base/bytes.h"

SQLITE_EXTENSION_INIT3

/* Every layer has this method, which distinguishes it from the methods of a VFS. */
static int get_sector_size(sqlite3_file *file)
{
    const sqlite3_io_methods *methods = file->pMethods;
    while (methods->xSectorSize == get_sector_size)
        methods = ((const struct vtabi_layer *)methods)->inner;
    return methods->xSectorSize ? methods->xSectorSize(file) : 0;
}

bool vtabi_layer_add(struct vtabi_layer *layer, sqlite3_file *file, const char *kind)
{
    static const size_t size_by_version[] = {
        offsetof(sqlite3_io_methods, xShmMap), offsetof(sqlite3_io_methods, xFetch),
        offsetof(sqlite3_io_methods, xUnfetch) + sizeof file->pMethods->xUnfetch};
    const size_t version = (size_t)file->pMethods->iVersion;
    if (version - 1 >= BASE_COUNT(size_by_version))
        return false;

    *layer = (struct vtabi_layer){.inner = file->pMethods, .file = file, .kind = kind};
    memcpy(&layer->methods, layer->inner, size_by_version[version - 1]);
    layer->methods.xSectorSize = get_sector_size;
    file->pMethods = &layer->methods;
    return true;
}

void vtabi_layer_remove(struct vtabi_layer *layer)
{
    if (layer->file && layer->file->pMethods == &layer->methods)
        layer->file->pMethods = layer->inner;
    layer->file = NULL;
}

struct vtabi_layer *vtabi_layer_find(const sqlite3_file *file, const char *kind)
{
    const sqlite3_io_methods *methods = file ? file->pMethods : NULL;
    while (methods && methods->xSectorSize == get_sector_size) {
        struct vtabi_layer *layer = (struct vtabi_layer *)methods;
        if (layer->kind == kind)
            return layer;
        methods = layer->inner;
    }
    return NULL;
}

sqlite3_file *vtabi_get_file(sqlite3 *db, const char *schema)
{
    sqlite3_file *file = NULL;
    (void)sqlite3_file_control(db, schema, SQLITE_FCNTL_FILE_POINTER, &file);
    return file;
}
