/* Outlines of data blocks. An outline is a copy of a data block in which every large value is
 * empty. It is stored in the block's index entry, so a read that needs only the small columns does
 * not read the block at all. See "Outline" in docs/formats/sstable.md and
 * docs/design/storage.md#large-values.
 *
 * A set of columns is a 64-bit mask in which column id n is bit n mod 64. Columns that share a bit
 * only make a reader fetch a block that it did not need. */
#ifndef LSM_SSTABLE_OUTLINE_H
#define LSM_SSTABLE_OUTLINE_H

#include "base/bytes.h"

struct model_read;
struct lsmi_block;

enum { LSMI_LARGE_VALUE_MIN = 4096 }; /* bytes; part of the file format */

/* Makes the outlines of one SSTable. A writer uses it only if outlines are allowed. */
struct lsmi_outliner {
    struct base_buf outline;
    struct lsmi_block *spare; /* the block that was unpacked last, or NULL */
    size_t total_len;         /* of the outlines so far */
};
void lsmi_outliner_init(struct lsmi_outliner *o);
void lsmi_outliner_fini(struct lsmi_outliner *o);
/* Frees the block that lsmi_outliner_make_from_packed() keeps for reuse. */
void lsmi_outliner_free_spare(struct lsmi_outliner *o);
/* Sets *out to the outline of the row block `b`, valid until the next call. It is empty if the
 * block has no large value, or if the outline would enlarge the index too much. Fails with NOMEM,
 * or with CORRUPT if a row is malformed. */
BASE_MUST int lsmi_outliner_make(struct lsmi_outliner *o, const struct lsmi_block *b,
                                 struct base_slice *out);
/* Likewise for a packed row block, which is read as by lsmi_block_unpack(). */
BASE_MUST int lsmi_outliner_make_from_packed(struct lsmi_outliner *o, struct base_slice packed,
                                             struct base_slice *out);

/* Returns the set of columns whose values `cmd` needs: those that it requests or filters on, or all
 * columns unless it allows values to be omitted. */
uint64_t lsmi_outline_get_needed_columns(const struct model_read *cmd);
/* Returns true if `outline`, which comes from lsmi_index_outline(), is not empty and has all values
 * of the set of columns `needed`. */
bool lsmi_outline_suffices(struct base_slice outline, uint64_t needed);
/* Unpacks an outline from lsmi_index_outline() like lsmi_block_unpack(). The result must never be
 * offered to the block cache. */
BASE_MUST int lsmi_outline_unpack(struct base_slice outline, struct lsmi_block **spare,
                                  struct lsmi_block **out);
/* Checks that an outline from lsmi_index_outline() matches the data block `b`. Fails with CORRUPT
 * or NOMEM. */
BASE_MUST int lsmi_outline_check(struct base_slice outline, const struct lsmi_block *b);

#endif
