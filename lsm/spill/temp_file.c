/* Temporary files without a name (lsm/spill/temp_file.h). Only the operations that the SSTable
 * writer and reader use are implemented. */
#include "lsm/spill/temp_file.h"

#include "base/clock.h"

enum { PATH_LEN_MAX = 4096 };

static struct lsmi_temp_file *get_temp(struct base_file *handle)
{
    return BASE_CONTAINER(handle, struct lsmi_temp_file, handle);
}

static int read_bytes(struct base_file *handle, uint64_t offset, void *buf, size_t len, size_t *got,
                      struct base_err *err)
{
    const struct lsmi_temp_file *temp = get_temp(handle);
    const uint64_t left = offset < temp->size ? temp->size - offset : 0;
    return base_file_read(temp->file, temp->offset + offset, buf, len < left ? len : (size_t)left,
                          got, err);
}

static int write_bytes(struct base_file *handle, uint64_t offset, const void *buf, size_t len,
                       struct base_err *err)
{
    struct lsmi_temp_file *temp = get_temp(handle);
    temp->size = offset + len > temp->size ? offset + len : temp->size;
    return base_file_write(temp->file, temp->offset + offset, buf, len, err);
}

static int skip_sync(struct base_file *handle, struct base_err *err)
{
    (void)handle, (void)err;
    return BASE_OK;
}

static int get_size(struct base_file *handle, uint64_t *size, struct base_err *err)
{
    (void)err;
    *size = get_temp(handle)->size;
    return BASE_OK;
}

static void close_handle(struct base_file *handle)
{
    lsmi_temp_file_release(get_temp(handle));
}

static int open_handle(struct base_fs *fs, const char *path, int flags, struct base_file **out,
                       struct base_err *err)
{
    struct lsmi_temp_file *temp = BASE_CONTAINER(fs, struct lsmi_temp_file, fs);
    (void)path, (void)flags, (void)err;
    temp->refs++;
    *out = &temp->handle;
    return BASE_OK;
}

static int skip_remove(struct base_fs *fs, const char *path, struct base_err *err)
{
    (void)fs, (void)path, (void)err;
    return BASE_OK;
}

struct lsmi_temp_file *lsmi_temp_file_wrap(struct base_file *file)
{
    static const struct base_fs_ops fs_ops = {.open = open_handle, .remove = skip_remove};
    static const struct base_file_ops file_ops = {.read = read_bytes,
                                                  .write = write_bytes,
                                                  .sync = skip_sync,
                                                  .size = get_size,
                                                  .close = close_handle};
    struct lsmi_temp_file *temp = malloc(sizeof *temp);
    if (temp)
        *temp = (struct lsmi_temp_file){{&fs_ops}, {&file_ops}, .file = file, .refs = 1};
    else
        base_file_close(file);
    return temp;
}

struct lsmi_temp_file *lsmi_temp_file_append(struct lsmi_temp_file *previous)
{
    struct lsmi_temp_file *temp = lsmi_temp_file_wrap(NULL);
    if (!temp)
        return NULL;
    temp->file = previous->file;
    temp->parent = previous->parent ? previous->parent : previous;
    temp->parent->refs++;
    temp->offset = previous->offset + previous->size;
    return temp;
}

int lsmi_temp_file_create(struct base_fs *fs, struct base_random *random, const char *dir,
                          struct lsmi_temp_file **out, struct base_err *err)
{
    const int flags = BASE_OPEN_READ | BASE_OPEN_WRITE | BASE_OPEN_CREATE | BASE_OPEN_EXCLUSIVE;
    char path[PATH_LEN_MAX];
    struct base_file *file;
    *out = NULL;
    if (snprintf(path, sizeof path, "%s/spill-%016llx.tmp", dir,
                 (unsigned long long)base_random_u64(random)) >= (int)sizeof path)
        return base_err_set(err, BASE_E_INVALID, "create a temporary file: the path is too long");
    BASE_TRY(base_fs_open(fs, path, flags, &file, err));
    /* If this fails, the file is removed when the store is next opened. */
    (void)!base_fs_remove(fs, path, NULL);
    *out = lsmi_temp_file_wrap(file);
    return *out ? BASE_OK : base_err_no_memory(err, "create a temporary file");
}

void lsmi_temp_file_release(struct lsmi_temp_file *temp)
{
    if (!temp || --temp->refs > 0)
        return;
    if (temp->parent)
        lsmi_temp_file_release(temp->parent);
    else
        base_file_close(temp->file);
    free(temp);
}
