/* Files of a store, each by itself: for ringlet inspect and ringlet sstable dump.
 *
 * They are read, never written, also beside a running node, and in bounded memory; nothing in them
 * is trusted. Damage ends nothing: it is told, and what can be read behind it is read. */
#ifndef LSM_INSPECT_H
#define LSM_INSPECT_H

#include "base/type/key_range.h"
#include "lsm/core/index_key.h"
#include "lsm/core/record.h"
#include "lsm/core/visitors.h"
#include "lsm/sstable/sstable.h"

struct base_fs;

/* By its magic numbers. `head`: its first 8 bytes; `tail`: its last 8. */
enum lsm_file_kind lsm_file_kind(struct base_slice head, struct base_slice tail);

/* A commit log segment or a manifest: docs/formats/commitlog.md, docs/formats/manifest.md. */

/* CORRUPT: it is neither. */
BASE_MUST int lsm_records_visit(struct base_fs *fs, const char *path,
                                const struct lsm_records_visitor *visitor, struct base_err *err);

/* A manifest's edit is a sequence of these. */
enum lsm_edit_kind {
    LSM_EDIT_ADD = 1,      /* number: SSTable, table, file_size */
    LSM_EDIT_REMOVE = 2,   /* number: SSTable */
    LSM_EDIT_FLUSHED = 3,  /* number: position, table */
    LSM_EDIT_DROP = 4,     /* table */
    LSM_EDIT_LOG_LOW = 5,  /* number: position */
    LSM_EDIT_NEXT_ID = 6,  /* number */
    LSM_EDIT_FENCE = 16,   /* number: SSTable if pending, else 0; table, first, last, keys */
    LSM_EDIT_UNFENCE = 17, /* table: all of its fences are removed */
    /* From here on `more` follows, and who does not know the kind may pass it over. */
    LSM_EDIT_LATER = 64,    /* of a later version */
    LSM_EDIT_REPAIRED = 65, /* number: SSTable; more: when, which tokens */
    LSM_EDIT_BOUNDS = 80,   /* number: SSTable; first, last */
};
struct lsm_edit {
    enum lsm_edit_kind kind;
    uint64_t number, file_size;
    struct base_uuid table;
    int64_t first, last; /* tokens, inclusive */
    struct base_key_range keys;
    struct base_slice more;
};
/* False: damaged, or of another version. */
BASE_MUST bool lsm_edit_next(struct base_reader *edit, struct lsm_edit *out);

/* An SSTable, or an index's file beside it: docs/formats/sstable.md, docs/formats/index.md. */

/* In the file's order. CORRUPT, VERSION: without its footer nothing can be found in it. */
BASE_MUST int lsm_sstable_visit(struct base_fs *fs, const char *path,
                                const struct lsm_sstable_visitor *visitor, struct base_err *err);

/* An index's file has for partition keys terms (base/row/index_terms.h; base_pkey_decode gives them
 * back), for rows row keys: lsm_index_get_row_key. */

#endif
