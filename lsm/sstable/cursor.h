/* Block cursor over an SSTable. It seeks to a key through the index and moves to the next or
 * previous data block, using the block cache and read-ahead. The partition iterator in source.c is
 * built on it. */
#ifndef LSM_SSTABLE_CURSOR_H
#define LSM_SSTABLE_CURSOR_H

#include "lsm/sstable/block.h"
#include "lsm/sstable/block_layout.h"
#include "model/type/key_range.h"

struct model_read;
struct lsm_sstable;

/* The cursor's position at one level of the block index. */
struct lsmi_sst_path_entry {
    struct lsmi_block *block; /* pinned, except the root, which the SSTable owns */
    uint32_t at;              /* index of the current child */
};

/* The iterator is before its first partition, inside a partition, or past its last one. */
enum lsmi_sst_state { LSMI_SST_START, LSMI_SST_PARTITION, LSMI_SST_END };
/* The iterator's next step in a clustering slice. ENTER seeks to its start, ROWS returns its rows,
 * and LEAVE closes a range tombstone that is open at its end. NONE means that no slices remain. */
enum lsmi_slice_phase { LSMI_SLICE_ENTER, LSMI_SLICE_ROWS, LSMI_SLICE_LEAVE, LSMI_SLICE_NONE };

struct lsmi_sst_cursor {
    struct lsm_sstable *sst;
    bool scan;         /* bypass the cache for data blocks; read ahead from the start */
    bool spares_cache; /* stop caching data blocks once many consecutive ones have been read */
    uint32_t run;      /* consecutive data blocks read since the last seek */
    bool is_mapped;    /* `data` is from the block map, so the cursor has no path and cannot move */
    bool has_read_index; /* an index block was read from the file since the last seek began */

    /* The set of columns whose large values are needed (outline.h); initially all. Where an outline
     * has their values, the cursor returns it in place of its data block. */
    uint64_t needed_columns;

    /* Block state, managed by cursor.c: */
    struct lsmi_sst_path_entry path[LSMI_LEVELS_MAX]; /* [0] is the leaf, [levels - 1] the root */
    struct lsmi_block *data;                          /* pinned, or NULL */
    struct lsmi_block *spare;                         /* unused block kept for reuse, or NULL */
    uint8_t *window;                                  /* raw bytes read from the file */
    size_t window_cap, window_len;
    size_t read_ahead_max;  /* bytes */
    uint64_t window_at;     /* file offset of `window` */
    struct base_buf target; /* see lsmi_cursor_set_target() */

    /* Iterator state, managed by source.c: */
    const struct model_read *cmd; /* the read command; borrowed */
    int failed;                   /* the error that ended the source */
    /* The SSTables that are still to be read (lsmi_sst_source_set_followers()), or NULL. */
    struct lsm_sstable *const *followers;
    const struct lsmi_hidden *hidden; /* the ranges to skip (hidden.h) */
    int64_t after;                    /* in LSMI_SST_START, a scan seeks past this token */
    enum lsmi_sst_state state;
    uint32_t part;                    /* index of the current partition in `data` */
    struct lsmi_block_partition head; /* its record in `data` */
    struct base_slice pkey;           /* token and key of the current partition */
    struct base_buf pkey_copy;        /* holds `pkey`, unless the command does */
    struct lsmi_block *static_block;  /* holds the partition's static row; pinned */
    size_t slice;                     /* index into the command's slices */
    enum lsmi_slice_phase phase;
    struct base_slice skipped_to; /* replaces the near bound when the slice is entered; or empty */
    bool
        /* `data` is the block that the index gives for the slice's start bound */
        is_at_start_block;
    /* In a forward read, the next row and one past the slice's last row in this block. In a
     * reversed read, one past the next row, and the last row to return. */
    uint32_t row, stop;
    struct model_deletion open; /* range tombstone in effect at `row` */
    /* The buffer of lsmi_block_get_item(), which begins with the current row's clustering key. It
     * is large enough for every block visited. */
    uint8_t *ckey;
    size_t ckey_cap;
    struct base_buf bound; /* ckey of a marker generated at a slice bound */
};

BASE_MUST int lsmi_cursor_new(struct lsmi_sst_cursor **out);
void lsmi_cursor_free(struct lsmi_sst_cursor *c); /* detaches it first; accepts NULL */
/* Takes a reference to `sst` and leaves the cursor unpositioned. */
void lsmi_cursor_attach(struct lsmi_sst_cursor *c, struct lsm_sstable *sst, bool scan);
/* Releases the cursor's pins and its SSTable reference. Keeps its buffers for reuse, but frees
 * `window` if it has grown large. */
void lsmi_cursor_detach(struct lsmi_sst_cursor *c);

/* Sets c->target to pkey + ckey. If `past`, appends 0xff so that the target sorts after every key
 * with that prefix. */
BASE_MUST int lsmi_cursor_set_target(struct lsmi_sst_cursor *c, struct base_slice pkey,
                                     struct base_slice ckey, bool past);
/* Moves to the last data block that begins at or before `target`. The SSTable must not be
 * empty. */
BASE_MUST int lsmi_cursor_seek(struct lsmi_sst_cursor *c, struct base_slice target,
                               struct base_err *err);
/* Offers the current data block to the SSTable's map (block_map.h), once while it is cached. */
void lsmi_cursor_offer_to_map(struct lsmi_sst_cursor *c);
/* Moves to the next (+1) or previous (-1) data block. If there is none, sets *moved to false and
 * leaves the cursor in place. */
BASE_MUST int lsmi_cursor_move(struct lsmi_sst_cursor *c, int direction, bool *moved,
                               struct base_err *err);
/* Returns false if the next block (+1) certainly has no keys <= c->target, or the previous block
 * (-1) certainly has no keys >= c->target. */
bool lsmi_cursor_neighbour_may_hold(const struct lsmi_sst_cursor *c, int direction);
/* Returns the key range that the current child of path[level - 1] can hold. */
struct model_key_range lsmi_cursor_get_key_range(const struct lsmi_sst_cursor *c, uint32_t level);
/* If `rc` is CORRUPT, reports the tokens of the current child of path[level - 1] as unreadable to
 * the store that owns the SSTable, through lsmi_sst_report_corruption(). Returns `rc`. */
int lsmi_cursor_report_corruption(const struct lsmi_sst_cursor *c, uint32_t level, int rc,
                                  struct base_err *err);
/* Returns the data block to which `key` belongs, pinned, without moving the cursor. */
BASE_MUST int lsmi_cursor_fetch_by_key(struct lsmi_sst_cursor *c, struct base_slice key,
                                       struct lsmi_block **out, struct base_err *err);
/* Returns the block at `offset`, pinned, without moving the cursor. Level 0 is a data block. */
BASE_MUST int lsmi_cursor_fetch_by_offset(struct lsmi_sst_cursor *c, uint32_t level,
                                          uint64_t offset, uint32_t len, struct lsmi_block **out,
                                          struct base_err *err);

#endif
