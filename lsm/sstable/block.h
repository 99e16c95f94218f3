/* SSTable data and index blocks, the unit of reading and caching. The format is specified in
 * docs/formats/sstable.md.
 *
 * A data block has two representations. On disk it is packed: bytes that its rows share are stored
 * once, and derivable bytes are omitted. When it is read, it is unpacked once into a layout for
 * searching, in which rows are complete and are read in place. All keys share a prefix. The first
 * four bytes of each key's suffix (its "head") are stored as a big-endian number in a dense array,
 * so a binary search touches a few adjacent cache lines and one record instead of one record per
 * probe. Index blocks use the search layout on disk as well.
 *
 * That describes a row block. The other kind of data block is a columnar block, which holds rows of
 * one partition and no markers. It stays packed in memory, and a row is rebuilt when it is read.
 * The accessors below serve both kinds. */
#ifndef LSM_SSTABLE_BLOCK_H
#define LSM_SSTABLE_BLOCK_H

#include <stdatomic.h>

#include "lsm/sstable/block_layout.h"
#include "model/columnar/columnar.h"
#include "model/row/row.h"
#include "model/type/key.h"

struct lsmi_map_slot;
struct model_entries;

/* A sorted array of key suffixes that follow a common prefix. */
struct lsmi_keys {
    const uint8_t *heads; /* first four bytes of each suffix, zero-padded (be32) */
    /* count + 1 record offsets from the start of the block, u16 or u32 each */
    const uint8_t *offsets;
    uint32_t count;
};

enum lsmi_block_kind { LSMI_BLOCK_DATA = 1, LSMI_BLOCK_INDEX = 2, LSMI_BLOCK_COLUMNAR = 3 };

/* Properties of a whole row block, which are found while it is unpacked. */
enum lsmi_block_shape {
    /* Each partition consists of one row, whose ckey is the partition's ckey prefix. */
    LSMI_SHAPE_SINGLE_ROWS = 0x01,
    LSMI_SHAPE_PERMANENT = 0x02, /* in addition, all rows are permanent (struct model_entry) */
};

/* A block in memory. It is immutable once parsed and is freed with its last reference. */
struct lsmi_block {
    _Atomic uint32_t refs;
    uint32_t size;         /* bytes of `bytes` in use */
    uint64_t file, offset; /* cache key; `offset` is the frame's position in the file */
    bool cached;           /* in the block cache; guarded by the shard's lock */
    /* The block has been offered to its SSTable's map (block_map.h), and that map has returned it
     * since the cache's clock last looked at it. */
    atomic_bool was_offered, was_found;
    struct lsmi_map_slot *slot; /* where the map has it, or NULL; guarded like `cached` */
    /* Set by lsmi_block_unpack and lsmi_block_parse_index: */
    bool wide;             /* offsets are u32 */
    uint8_t flags;         /* block flags, as defined in block_layout.h */
    uint8_t shape;         /* row blocks: enum lsmi_block_shape */
    uint32_t level;        /* index blocks: 1 points to data blocks */
    struct lsmi_keys keys; /* partition keys (data block) or separators (index block) */
    /* Data blocks: the clustering keys (ckeys) of the rows and range tombstone markers of all
     * partitions. Each partition has its own key prefix. */
    struct lsmi_keys rows;
    struct base_slice prefix; /* common prefix of all entries of `keys` */
    /* The rows of a columnar block, with the same numbers, or NULL for any other block. It is owned
     * by the block. Of `keys` and `rows` only the counts are then set, and `prefix` is the pkey. */
    struct model_columnar *columnar;
    struct base_slice
        extras;             /* columnar blocks: the partition's flags, tombstones and static row */
    uint32_t expanded_size; /* data blocks: `size`, or the bytes of a columnar block's rows */
    const uint8_t *child_ends; /* index blocks: end of each child relative to child_base (le32) */
    uint64_t child_base;       /* index blocks: file offset of the first child */
    uint32_t frame_len;        /* length on disk, including the checksum trailer */
    uint32_t capacity;         /* allocated length of `bytes`; at least `size` */
    uint8_t bytes[];
};

/* Allocates a block with one reference and uninitialized bytes. Returns NULL if out of memory. */
struct lsmi_block *lsmi_block_new(uint32_t size);
/* Like lsmi_block_new(), but takes *spare, which it reuses if it is large enough and releases
 * otherwise. Both `spare` and *spare may be NULL. */
struct lsmi_block *lsmi_block_reuse(struct lsmi_block **spare, uint32_t size);
/* Returns true if the caller holds the only reference, so the block may be reused as a spare. */
static inline bool lsmi_block_is_unshared(struct lsmi_block *b)
{
    return atomic_load_explicit(&b->refs, memory_order_acquire) == 1;
}
static inline void lsmi_block_pin(struct lsmi_block *b)
{
    atomic_fetch_add_explicit(&b->refs, 1, memory_order_relaxed);
}
void lsmi_block_free(struct lsmi_block *b); /* for lsmi_block_unpin() */
/* Drops a reference, and frees the block with the last one. Accepts NULL. */
static inline void lsmi_block_unpin(struct lsmi_block *b)
{
    if (!b)
        return;

    const uint32_t refs = atomic_fetch_sub_explicit(&b->refs, 1, memory_order_acq_rel);
    BASE_ASSERT(refs > 0);
    if (refs == 1)
        lsmi_block_free(b);
}
/* Returns the number of bytes that the block is charged in the cache. */
static inline size_t lsmi_block_cost(const struct lsmi_block *b)
{
    const size_t overhead = 112; /* slack, malloc and the cache's entry */
    return sizeof *b + b->capacity + (b->columnar ? b->columnar->size : 0) + overhead;
}

/* Decoding. Every offset, length and record is bounds-checked here, so the accessors below need no
 * checks. Key order is not checked: readers rely on the checksum, and lsm_sstable_verify() verifies
 * the order. */

/* Unpacks a data block and returns it with one reference. LSMI_READ_SLACK bytes after `packed` must
 * be readable. Once the header is found valid, takes ownership of *spare and reuses its memory if
 * it is large enough; `spare` may be NULL. Fails with CORRUPT or NOMEM. */
BASE_MUST int lsmi_block_unpack(struct base_slice packed, struct lsmi_block **spare,
                                struct lsmi_block **out);
/* Does the same for a data block of format version 1. */
BASE_MUST int lsmi_block_unpack_version1(struct base_slice block, struct lsmi_block **spare,
                                         struct lsmi_block **out);
/* Validates the index block in b->bytes and sets the fields that point into it. Returns false if it
 * is malformed. */
BASE_MUST bool lsmi_block_parse_index(struct lsmi_block *b);
/* Returns true if the heads of an index block's short suffixes are padded with zeros. Searches
 * depend on this but memory safety does not, so only verification checks it. */
bool lsmi_block_has_padded_heads(const struct lsmi_block *b);

/* The part of a partition that is stored in one block. */
struct lsmi_block_partition {
    /* token and partition key; builder only, readers call lsmi_block_copy_pkey() */
    struct base_slice pkey;
    uint32_t row_begin, row_end;    /* readers only: its rows in this block */
    struct base_slice ckey_prefix;  /* readers only: common prefix of those rows */
    bool continued;                 /* the partition began in an earlier block */
    bool has_markers;               /* readers only: some of those rows are markers */
    bool static_elsewhere;          /* continued, and its first block has a static row */
    struct base_slice static_row;   /* only if not continued */
    struct model_deletion deletion; /* partition tombstone */
    struct model_deletion open;     /* if continued: range tombstone open before the first row */
};

/* Returns true if the last partition continues in the next block. */
static inline bool lsmi_block_continues(const struct lsmi_block *b)
{
    return b->flags & LSMI_BLOCK_CONTINUES;
}
/* Returns the index of the first partition >= pkey, or the number of partitions if there is none.
 * *equal is set on an exact match. */
uint32_t lsmi_block_find_partition(const struct lsmi_block *b, struct base_slice pkey, bool *equal);
void lsmi_block_get_partition(const struct lsmi_block *b, uint32_t i,
                              struct lsmi_block_partition *out);
/* Sets *out and returns true if partition i consists of one row and nothing else, and its key is
 * stored in one piece. The result borrows from the block. */
bool lsmi_block_get_only_row(const struct lsmi_block *b, uint32_t i, struct model_keyed_row *out);
/* Replaces the contents of `buf` with the full key of partition i. */
BASE_MUST int lsmi_block_copy_pkey(const struct lsmi_block *b, uint32_t i, struct base_buf *buf);
/* Returns the index of the partition's first row >= ckey (> ckey if `past`), or p->row_end if there
 * is none. */
uint32_t lsmi_block_find_row(const struct lsmi_block *b, const struct lsmi_block_partition *p,
                             struct base_slice ckey, bool past);
bool lsmi_block_is_marker(const struct lsmi_block *b, uint32_t row);
/* Returns the deletion in effect after the range tombstone marker at `row`. */
struct model_deletion lsmi_block_get_deletion_after(const struct lsmi_block *b, uint32_t row);
/* Returns the size of the buffer that lsmi_block_get_item() needs. */
static inline size_t lsmi_block_item_capacity(const struct lsmi_block *b)
{
    if (b->columnar)
        return model_columnar_get_ckey_capacity(b->columnar) + b->columnar->row_len_max;
    /* keys fit in the block */
    return (b->size < MODEL_CKEY_LEN_MAX ? b->size : MODEL_CKEY_LEN_MAX) + 8;
}
/* Returns a row or marker as an item that borrows from the block and from `ckey`. `ckey` must have
 * lsmi_block_item_capacity() bytes and already begin with the partition's ckey_prefix of
 * `prefix_len` bytes, because only the suffix is copied. The row of a columnar block is
 * rebuilt in the same buffer, so the next call overwrites it. */
void lsmi_block_get_item(const struct lsmi_block *b, uint32_t row, uint8_t *ckey, size_t prefix_len,
                         struct model_item *out);

/* Prepares `buf` as the `ckey` of lsmi_block_get_item() for the items of the partition `p`. */
BASE_MUST int lsmi_block_begin_items(const struct lsmi_block *b,
                                     const struct lsmi_block_partition *p, struct base_buf *buf);
/* Replaces the contents of `key` with a data block's first pkey and, if that partition began in an
 * earlier block, its first ckey. A seek to that key leads to the block. The limit of `key` must
 * allow for the pkey and lsmi_block_item_capacity() more bytes. */
BASE_MUST int lsmi_block_copy_first_key(const struct lsmi_block *b, struct base_buf *key);

/* Appends the partitions from *part on to `list`, and advances *part past them. It may stop at any
 * partition, and does at one that is incomplete, has a static row or markers, does not fit, or has
 * a token above `token_upto`. The entries borrow from the block. `prefetches` specifies that their
 * cells will be read. Fails with NOMEM. */
BASE_MUST int lsmi_block_gather(const struct lsmi_block *b, uint32_t *part, int64_t token_upto,
                                bool prefetches, struct model_entries *list);

/* Returns the last child whose separator is <= key, or 0 if all separators are greater. */
uint32_t lsmi_index_find(const struct lsmi_block *b, struct base_slice key);
/* Returns the file offset and frame length of child i of an index block. */
static inline void lsmi_index_child(const struct lsmi_block *b, uint32_t i, uint64_t *offset,
                                    uint32_t *frame_len)
{
    BASE_ASSERT(i < b->keys.count);
    const uint32_t begin = i ? base_get_le32(b->child_ends + (size_t)(i - 1) * 4) : 0;
    *offset = b->child_base + begin;
    *frame_len = base_get_le32(b->child_ends + (size_t)i * 4) - begin;
}
/* Returns the outline (outline.h) of child i of an index block, or an empty slice. */
struct base_slice lsmi_index_outline(const struct lsmi_block *b, uint32_t i);
/* Fills the `size` bytes at `out` with separator i, truncated or padded with zeros. Returns the
 * separator's full length. */
size_t lsmi_index_copy_separator(const struct lsmi_block *b, uint32_t i, uint8_t *out, size_t size);
/* Returns the token with which separator i begins, padded with zeros if it is shorter. */
int64_t lsmi_index_token(const struct lsmi_block *b, uint32_t i);
/* Compares separator i with `key`. Returns a negative, zero or positive value, as memcmp() does. */
int lsmi_index_compare(const struct lsmi_block *b, uint32_t i, struct base_slice key);

/* Block builders. */

/* A buffered row or marker. `key_at` and `payload_at` are offsets into the builder's `bytes`. */
struct lsmi_builder_row {
    uint32_t key_at, key_len, payload_at, payload_len;
    bool marker;
};
/* A buffered partition. `key_at` and `static_at` (the static row) are offsets into the builder's
 * `bytes`. */
struct lsmi_builder_partition {
    uint32_t key_at, key_len, static_at, static_len;
    uint32_t row_begin, prefix_len;   /* length of the common prefix of its clustering keys */
    struct lsmi_block_partition head; /* flags and tombstones; the slices in it are not used */
};
struct lsmi_block_builder {
    struct base_buf bytes; /* full keys and payloads, in the order added */
    struct lsmi_builder_row *rows;
    struct lsmi_builder_partition *partitions;
    size_t row_count, row_cap, partition_count, partition_cap;
    size_t payload_bytes; /* size of everything except row keys */
    size_t key_bytes;     /* size of row keys after prefix compression */
    size_t unpacked_len;  /* in-memory size of the last finished block */
    uint64_t *numbers;    /* scratch for lsmi_builder_finish(): values of the packed columns */
    size_t number_cap;
    /* scratch for lsmi_builder_finish(): the partitions' flags, tombstones and static rows */
    struct base_buf extras;
};
void lsmi_builder_init(struct lsmi_block_builder *b);
void lsmi_builder_fini(struct lsmi_block_builder *b);
/* Returns the approximate size that the block will have in memory. */
size_t lsmi_builder_size(const struct lsmi_block_builder *b);
static inline bool lsmi_builder_is_empty(const struct lsmi_block_builder *b)
{
    return b->partition_count == 0;
}
BASE_MUST int lsmi_builder_add_partition(struct lsmi_block_builder *b,
                                         const struct lsmi_block_partition *p);
/* Appends a row or marker to the last partition added. Returns CORRUPT if a row is shorter than its
 * header. */
BASE_MUST int lsmi_builder_add(struct lsmi_block_builder *b, const struct model_item *item);
/* Appends the packed block to `out` and resets the builder. `continues` specifies that the last
 * partition continues in the next block. */
BASE_MUST int lsmi_builder_finish(struct lsmi_block_builder *b, bool continues,
                                  struct base_buf *out);

/* Appends a columnar data block to `out`. `columnar` is the encoding of rows of the partition `p`,
 * whose ckeys and encodings have `expanded_size` bytes. Fails with NOMEM or LIMIT. */
BASE_MUST int lsmi_put_columnar_block(struct base_buf *out, const struct lsmi_block_partition *p,
                                      bool continues, size_t expanded_size,
                                      struct base_slice columnar);

/* A buffered index entry. `key_at` is the separator's offset in the builder's `keys`, where
 * the child's outline follows it. `child_end` is the end of the child block relative to
 * `child_base`. */
struct lsmi_index_entry {
    uint32_t key_at, key_len, outline_len, child_end;
};
struct lsmi_index_builder {
    struct base_buf keys;
    struct lsmi_index_entry *entries;
    size_t count, cap;
    /* file offsets of the first child's start and the last child's end */
    uint64_t child_base, child_end;
};
void lsmi_index_builder_init(struct lsmi_index_builder *b);
void lsmi_index_builder_fini(struct lsmi_index_builder *b);
/* Returns the approximate size of the finished index block. */
size_t lsmi_index_builder_size(const struct lsmi_index_builder *b);
/* Returns false if another child of `child_len` bytes would take the block's children past 4 GiB;
 * the block must then be finished first. The children of a block are contiguous in the file. */
bool lsmi_index_builder_fits(const struct lsmi_index_builder *b, uint32_t child_len);
/* Adds an entry. `outline` may be empty, and must be unless the child is a data block. */
BASE_MUST int lsmi_index_builder_add(struct lsmi_index_builder *b, struct base_slice separator,
                                     struct base_slice outline, uint64_t child_offset,
                                     uint32_t child_len);
/* Appends the index block to `out` and resets the builder. */
BASE_MUST int lsmi_index_builder_finish(struct lsmi_index_builder *b, uint32_t level,
                                        struct base_buf *out);

#endif
