/* Replaces methods of a file that SQLite has opened. This is how the extension learns of events for
 * which SQLite has no callback, or only one that belongs to the application.
 *
 * A layer is a copy of the file's methods in which its owner changes some. The rules are:
 *  1. A changed method passes the call on to `inner`, unless it fails it. Any VFS thus works.
 *  2. A method finds its layer with vtabi_layer_find(), because others may lie above it.
 *  3. Layers are removed in the reverse order of their addition. One that stays until the file is
 *     closed is therefore never added during a commit.
 *  4. A layer neither moves nor is freed while the file has it.
 *  5. A method fails only the operation that its layer exists for, and never another statement. */
#ifndef VTAB_SQLITE_METHODS_H
#define VTAB_SQLITE_METHODS_H

#include <sqlite3ext.h>
#include <stdbool.h>

struct vtabi_layer {
    sqlite3_io_methods methods; /* must be first; file->pMethods points to it */
    const sqlite3_io_methods *inner;
    sqlite3_file *file; /* NULL once the layer has been removed */
    const char *kind;   /* a static string, whose address identifies the owner */
};

/* Puts the layer on an open file. The caller, which holds the connection's mutex, then changes
 * layer->methods. Returns false, and does nothing, if the methods have an unknown version. */
bool vtabi_layer_add(struct vtabi_layer *layer, sqlite3_file *file, const char *kind);
/* Removes the layer, unless that has been done or SQLite has closed the file. */
void vtabi_layer_remove(struct vtabi_layer *layer);
/* Returns the layer of this kind, or NULL. The file may be NULL or closed. */
struct vtabi_layer *vtabi_layer_find(const sqlite3_file *file, const char *kind);

/* Returns the file of the database `schema`, or NULL if there is no such database. */
sqlite3_file *vtabi_get_file(sqlite3 *db, const char *schema);

#endif
