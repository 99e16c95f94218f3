/* The reference model of a file: an array of bytes. Copies share the pieces that they have in
 * common, so that a run can keep every version. A zeroed struct is an empty file. */
#ifndef TESTS_SIM_DATABASE_IMAGE_H
#define TESTS_SIM_DATABASE_IMAGE_H

#include <stddef.h>
#include <stdint.h>

struct dbs_image {
    uint64_t size;
    struct dbs_piece **pieces; /* NULL stands for a piece of zeros */
    size_t capacity;
};

struct dbs_image dbs_image_copy(const struct dbs_image *image);
/* Frees the contents and leaves an empty file. */
void dbs_image_fini(struct dbs_image *image);
/* The range must lie within the size. */
void dbs_image_read(const struct dbs_image *image, uint64_t offset, void *out, size_t len);
/* These fill a gap with zeros. */
void dbs_image_write(struct dbs_image *image, uint64_t offset, const void *data, size_t len);
void dbs_image_resize(struct dbs_image *image, uint64_t size);

#endif
