/* The names in a directory (listing.h). */
#include "base/container/listing.h"

#include "base/err.h"

#define NAMES_BYTES_MAX ((size_t)1 << 30)

static int add_name(void *ctx, const char *name)
{
    struct base_listing *listing = ctx;
    listing->count++;
    base_buf_add(&listing->names, name, strlen(name) + 1);
    return listing->names.failure;
}

int base_listing_read(struct base_fs *fs, const char *path, struct base_listing *out,
                      struct base_err *err)
{
    *out = (struct base_listing){0};
    base_buf_init(&out->names, NAMES_BYTES_MAX);
    int rc = base_fs_list(fs, path, add_name, out, err);
    const int failure = base_buf_end(&out->names);
    if (failure != BASE_OK)
        rc = base_err_set(err, failure, "list %s: %s", path, base_err_describe(failure));
    if (rc != BASE_OK)
        base_listing_fini(out);
    return rc;
}

const char *base_listing_next(struct base_listing *listing)
{
    if (listing->next_offset == listing->names.len)
        return NULL;
    const char *name = (const char *)listing->names.data + listing->next_offset;
    listing->next_offset += strlen(name) + 1;
    return name;
}

void base_listing_fini(struct base_listing *listing)
{
    base_buf_fini(&listing->names);
    *listing = (struct base_listing){0};
}
