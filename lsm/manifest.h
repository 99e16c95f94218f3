/* The manifest inside lsm/: which SSTables make up the store, and what of the commit log is in
 * them. Format: docs/formats/manifest.md. Not thread-safe: the store commits one edit at a time. */
#ifndef LSM_MANIFEST_H
#define LSM_MANIFEST_H

#include <stdatomic.h>

#include "base/bytes.h"
#include "lsm/core/table_desc.h"

struct base_file;
struct base_fs;
struct base_random;
struct lsm_fence;
struct lsm_records_head;
struct lsm_sstable_info;

/* What of an SSTable a repair found on all replicas, at the earliest when. Immutable, shared by
 * reference (repaired.c). */
struct lsmi_repaired {
    atomic_int refs;
    int64_t at_s; /* seconds since 1970 */
    size_t count;
    struct lsm_tokens tokens[]; /* ascending, apart */
};
struct lsmi_manifest_sstable {
    uint64_t id, file_size;
    struct base_uuid table_id;
    bool has_bounds; /* older versions did not record them */
    int64_t token_min, token_max;
    struct lsmi_repaired *repaired; /* NULL: nothing */
    /* not in the file: counts what was added since it was opened; of a compaction's result: the
     * last of its inputs. So it says whether what is in it was there at some moment */
    uint64_t added;
};
struct lsmi_manifest_table {
    struct base_uuid id;
    uint64_t flushed_upto; /* records before this position are in its SSTables (or truncated) */
};
struct lsmi_manifest {
    struct base_fs *fs;
    struct base_random *random;
    char *dir;
    /* What it says: */
    struct lsmi_manifest_sstable *sstables; /* ascending by id */
    size_t sstable_count, sstable_cap;
    struct lsmi_manifest_table *tables;
    size_t table_count, table_cap;
    struct lsm_fence *fences; /* their ids are not recorded */
    size_t fence_count, fence_cap;
    uint64_t next_id; /* greater than every SSTable's id ever committed */
    uint64_t log_low; /* the commit log is needed from here on */
    uint64_t adds;    /* the last one's `added` */
    /* The file: */
    struct base_file *file;
    uint64_t number, seed, offset, synced;
    uint64_t loaded_size; /* of the file when it was read, including a torn tail */
    uint64_t live_size;   /* after the last rewrite */
    bool unconfirmed;     /* when loaded: nothing says that the last edit was synced */
    /* rewrites that failed late: each has a file of its own, for CURRENT may name it */
    uint64_t attempts;
    /* a write failed: the file's end is unknown; the next commit makes a new one */
    bool rewrite;
    bool has_cleared_fences; /* the file mentions fences, although the last one has been cleared */
};

/* Read it; make an empty one when there is no CURRENT. CORRUPT names file and offset; VERSION. */
BASE_MUST int lsmi_manifest_open(struct base_fs *fs, struct base_random *random, const char *dir,
                                 struct lsmi_manifest *m, struct base_err *err);
/* Reads it without changing any file; it cannot be committed to. NOTFOUND if there is none. */
BASE_MUST int lsmi_manifest_open_read_only(struct base_fs *fs, const char *dir,
                                           struct lsmi_manifest *m, struct base_err *err);
/* Returns STALE if another process has written the manifest since it was read. */
BASE_MUST int lsmi_manifest_check_unchanged(struct lsmi_manifest *m, struct base_err *err);
/* Rewrites the file if it mentions cleared fences, which would keep older versions from reading it.
 * The next commit does this too. After an error the old file is still valid. */
BASE_MUST int lsmi_manifest_remove_cleared_fences(struct lsmi_manifest *m, struct base_err *err);
void lsmi_manifest_close(struct lsmi_manifest *m);

/* An edit: any number of changes that become durable together. The buffer is the caller's. */
BASE_MUST int lsmi_edit_add(struct base_buf *edit, const struct lsmi_manifest_sstable *sstable);
/* Like lsmi_edit_add, for the SSTable with this metadata. */
BASE_MUST int lsmi_edit_add_file(struct base_buf *edit, const struct lsm_sstable_info *info);
BASE_MUST int lsmi_edit_fence(struct base_buf *edit, const struct lsm_fence *fence);
/* Removes all fences of the table. Appends nothing if `m` has none, so that older versions can read
 * the manifest of a store that was never corrupt. */
BASE_MUST int lsmi_edit_unfence(struct base_buf *edit, const struct lsmi_manifest *m,
                                struct base_uuid table);
BASE_MUST int lsmi_edit_remove(struct base_buf *edit, uint64_t id);
BASE_MUST int lsmi_edit_flushed(struct base_buf *edit, struct base_uuid table, uint64_t upto);
BASE_MUST int lsmi_edit_drop(struct base_buf *edit, struct base_uuid table); /* its SSTables too */
BASE_MUST int lsmi_edit_log_low(struct base_buf *edit, uint64_t low);
/* In the place of what was said before; no tokens: nothing is repaired. */
BASE_MUST int lsmi_edit_repaired(struct base_buf *edit, uint64_t id, int64_t at_s,
                                 const struct lsm_tokens *tokens, size_t count);
/* Durable on return; then `m` says so too. On failure `m` is as it was, but the disk may have the
 * edit: the caller keeps the files that it names and commits it again, or something that
 * contradicts it. */
BASE_MUST int lsmi_manifest_commit(struct lsmi_manifest *m, struct base_slice edit,
                                   struct base_err *err);

/* What its first 32 bytes say (lsm/inspect.h). `number`: by its name, 0 without one. */
void lsmi_manifest_head(struct base_slice bytes, uint64_t number, struct lsm_records_head *out);

const struct lsmi_manifest_sstable *lsmi_manifest_find(const struct lsmi_manifest *m, uint64_t id);
/* repaired.c. NULL: no tokens, or no memory: then it is compared once more. */
struct lsmi_repaired *lsmi_repaired_new(int64_t at_s, const struct lsm_tokens *tokens,
                                        size_t count);
struct lsmi_repaired *lsmi_repaired_acquire(struct lsmi_repaired *repaired);
void lsmi_repaired_release(struct lsmi_repaired *repaired); /* NULL is fine */
/* False: damaged. */
bool lsmi_repaired_decode(struct base_slice bytes, struct lsmi_repaired **out);

uint64_t lsmi_manifest_flushed_upto(const struct lsmi_manifest *m, struct base_uuid table);

#endif
