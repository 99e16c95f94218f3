/* A temporary file without a name, presented as a file system so that the SSTable writer and reader
 * can use it. Opening any path in that file system returns the file. Syncing and removing do
 * nothing, because the file never outlives its descriptors. It may be a part of a real file, which
 * it then shares with others. Not thread-safe. */
#ifndef LSM_SPILL_TEMP_FILE_H
#define LSM_SPILL_TEMP_FILE_H

#include "base/bytes.h"
#include "base/fs.h"

struct base_random;

struct lsmi_temp_file {
    struct base_fs fs;
    struct base_file handle;       /* what `fs` opens; each open adds a reference */
    struct base_file *file;        /* the real file */
    struct lsmi_temp_file *parent; /* holds `file` if that is shared, and is otherwise NULL */
    uint64_t offset, size;         /* the bytes of `file` that belong to this one */
    unsigned refs;
};

/* Creates an empty file, with one reference, on the device of the directory `dir`. */
BASE_MUST int lsmi_temp_file_create(struct base_fs *fs, struct base_random *random, const char *dir,
                                    struct lsmi_temp_file **out, struct base_err *err);
/* Takes ownership of `file` and returns it with one reference and a size of 0. If memory runs out,
 * closes it and returns NULL. */
struct lsmi_temp_file *lsmi_temp_file_wrap(struct base_file *file);
/* Returns an empty file, with one reference, that begins where `previous` ends in the same real
 * file, or NULL if memory runs out. `previous` must not grow afterwards. */
struct lsmi_temp_file *lsmi_temp_file_append(struct lsmi_temp_file *previous);
/* Drops a reference, and closes the file with the last one. Accepts NULL. */
void lsmi_temp_file_release(struct lsmi_temp_file *temp);

#endif
