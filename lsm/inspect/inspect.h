/* Offline inspection of individual store files, for `ringlet inspect` and `ringlet sstable dump`.
 *
 * These functions only read, use bounded memory, and may run alongside a live node. They do not
 * trust the contents of a file. Corruption does not end a scan: it is reported to the visitor, and
 * the scan continues with whatever is readable after it. */
#ifndef LSM_INSPECT_INSPECT_H
#define LSM_INSPECT_INSPECT_H

#include "lsm/core/index_key.h"
#include "lsm/core/record.h"
#include "lsm/core/visitors.h"
#include "lsm/sstable/sstable.h"

/* Identifies a file by its magic numbers. `head` is its first 8 bytes and `tail` its last 8. */
enum lsm_file_kind lsm_file_kind(struct base_slice head, struct base_slice tail);

/* Commit log segments and manifests (docs/formats/commitlog.md, docs/formats/manifest.md). */

/* Passes the header and the records of a commit log segment or a manifest to `visitor`. Returns
 * CORRUPT if the file is neither. */
BASE_MUST int lsm_records_visit(struct base_fs *fs, const char *path,
                                const struct lsm_records_visitor *visitor, struct base_err *err);

/* Decodes the next change of an edit. Returns false if it is corrupt or belongs to another format
 * version. */
BASE_MUST bool lsm_edit_next(struct base_reader *edit, struct lsm_edit *out);

/* SSTables and their index files (docs/formats/sstable.md, docs/formats/index.md). */

/* Passes the contents of an SSTable or index file to `visitor` in file order. Returns CORRUPT or
 * VERSION if the footer is unreadable, because nothing can be located without it. */
BASE_MUST int lsm_sstable_visit(struct base_fs *fs, const char *path,
                                const struct lsm_sstable_visitor *visitor, struct base_err *err);

/* Opens a source (model/row/merge.h) that merges SSTables from lsm_sstable_open_file() in the token
 * range (token_after, token_upto]. It returns tombstones and expired data unchanged, and fails at
 * the first corruption. The SSTables must stay open until the source is closed. */
BASE_MUST int lsm_sstables_read(struct lsm_sstable *const *sstables, size_t count,
                                int64_t token_after, int64_t token_upto, struct model_source **out,
                                struct base_err *err);

/* In an index file, the partition keys are index terms (model/row/index_terms.h; decode them with
 * model_pkey_decode) and the rows are row keys (decode them with lsm_index_get_row_key). */

#endif
