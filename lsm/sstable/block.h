/* Blocks: the unit an SSTable is read in. Format: docs/formats/sstable.md.
 *
 * A data block has two forms. On disk it is packed: what its rows have in common is there once, and
 * what follows from something else is not there at all. In memory it is laid out for searching,
 * once, when it is read: all keys share a prefix; of what follows, the first four bytes stand apart
 * from the rest, as big-endian numbers in one dense array (the heads), so that a binary search
 * reads a few neighbouring cache lines and one record, instead of a record a probe; rows are whole
 * and lie where they are read. Index blocks have the latter form in the file too. */
#ifndef LSM_SSTABLE_BLOCK_H
#define LSM_SSTABLE_BLOCK_H

#include <stdatomic.h>

#include "base/row/row.h"
#include "base/type/key.h"

struct base_item;

/* Sorted keys after a common prefix. */
struct lsmi_keys {
    const uint8_t *heads; /* be32 each: the first four bytes after the prefix, zero-padded */
    /* of their records from the block's start, u16 or u32; count + 1 of them */
    const uint8_t *offsets;
    uint32_t count;
};

enum lsmi_block_kind { LSMI_BLOCK_DATA = 1, LSMI_BLOCK_INDEX = 2 };

/* A block in memory: immutable once parsed, freed with its last reference. */
struct lsmi_block {
    _Atomic uint32_t refs;
    uint32_t size;
    uint64_t file, offset; /* identity; offset is also where the frame lies in the file */
    bool cached;           /* the cache's, under its shard's lock */
    /* Set by lsmi_block_unpack and lsmi_block_parse: */
    bool wide; /* offsets are u32 */
    uint8_t flags;
    uint32_t level;        /* index blocks: 1 is the level above the data */
    struct lsmi_keys keys; /* data: partitions (their pkeys); index: separators */
    /* data: rows and markers of all partitions; prefixes are the partitions' own */
    struct lsmi_keys rows;
    struct base_slice prefix;
    const uint8_t *child_ends; /* index: le32 each, from child_base */
    uint64_t child_base;
    uint32_t frame_len;
    uint32_t capacity; /* of bytes: size or more */
    uint8_t bytes[];
};

/* one reference, bytes unset; NULL when out of memory */
struct lsmi_block *lsmi_block_new(uint32_t size);
/* The same in the memory of `spare` if that is large enough; else spare (may be NULL) is freed. */
struct lsmi_block *lsmi_block_renew(struct lsmi_block *spare, uint32_t size);
/* Does the caller hold the only reference? Then it may be renewed. */
static inline bool lsmi_block_is_sole(struct lsmi_block *b)
{
    return atomic_load_explicit(&b->refs, memory_order_acquire) == 1;
}
static inline void lsmi_block_pin(struct lsmi_block *b)
{
    atomic_fetch_add_explicit(&b->refs, 1, memory_order_relaxed);
}
void lsmi_block_unpin(struct lsmi_block *b); /* NULL is fine */
static inline size_t lsmi_block_cost(const struct lsmi_block *b)
{
    return sizeof *b + b->capacity + 112; /* slack, malloc's, the cache's own */
}

/* From bytes to a block. Every offset, length and record is checked to be in bounds: after success
 * the functions below need no checks. Order is not looked at: the checksum speaks for it, and
 * lsm_sstable_verify proves it. */

/* A data block of its packed bytes, behind which LSMI_READ_SLACK more can be read. Made in the
 * memory of *spare if that is large enough, which is taken over in any case (spare may be NULL).
 * One reference. CORRUPT, NOMEM. */
BASE_MUST int lsmi_block_unpack(struct base_slice packed, struct lsmi_block **spare,
                                struct lsmi_block **out);
/* An index block, whose bytes are those of the file: set the view of them. */
BASE_MUST bool lsmi_block_parse(struct lsmi_block *b);
/* An index block: are the heads of short suffixes padded with zeros? Searches rely on it, memory
 * safety does not: verification asks. */
bool lsmi_block_heads_padded(const struct lsmi_block *b);

/* A partition's part in one block. */
struct lsmi_block_partition {
    struct base_slice pkey;        /* building only; reading: lsmi_block_pkey */
    uint32_t row_begin, row_end;   /* reading: its rows in this block */
    struct base_slice ckey_prefix; /* reading: of those rows */
    bool continued;                /* it began in an earlier block */
    bool has_markers;              /* reading: some of those rows are markers */
    bool static_elsewhere;         /* continued, and its first block has a static row */
    struct base_slice static_row;  /* not continued */
    struct base_deletion deletion; /* of the partition */
    struct base_deletion open;     /* continued: range deletion open before the first row here */
};

/* Does the last partition go on in the next block? */
bool lsmi_block_continues(const struct lsmi_block *b);
/* The first partition >= pkey; count when none. */
uint32_t lsmi_block_find_partition(const struct lsmi_block *b, struct base_slice pkey, bool *equal);
void lsmi_block_get_partition(const struct lsmi_block *b, uint32_t i,
                              struct lsmi_block_partition *out);
/* Put the whole pkey into buf (replacing what was there). */
BASE_MUST int lsmi_block_pkey(const struct lsmi_block *b, uint32_t i, struct base_buf *buf);
/* Among the partition's rows, the first >= ckey (past: the first > ckey); row_end when none. */
uint32_t lsmi_block_find_row(const struct lsmi_block *b, const struct lsmi_block_partition *p,
                             struct base_slice ckey, bool past);
bool lsmi_block_is_marker(const struct lsmi_block *b, uint32_t row);
void lsmi_block_marker(const struct lsmi_block *b, uint32_t row, struct base_deletion *before,
                       struct base_deletion *after);
/* Row i as an item. The ckey is made in `ckey`, which begins with the partition's ckey_prefix
 * already and has lsmi_block_key_room bytes: only the suffix is copied. */
static inline size_t lsmi_block_key_room(const struct lsmi_block *b)
{
    return (b->size < BASE_CKEY_LEN_MAX ? b->size : BASE_CKEY_LEN_MAX) + 8; /* all of it is there */
}
void lsmi_block_item(const struct lsmi_block *b, uint32_t row, uint8_t *ckey, size_t prefix_len,
                     struct base_item *out);

/* Index: the last child whose separator is <= key (0 when all are greater). */
uint32_t lsmi_index_find(const struct lsmi_block *b, struct base_slice key);
void lsmi_index_child(const struct lsmi_block *b, uint32_t i, uint64_t *offset,
                      uint32_t *frame_len);
/* Fills the `size` bytes at `out` with separator i, truncated or padded with zeros. Returns the
 * separator's full length. */
size_t lsmi_index_copy_separator(const struct lsmi_block *b, uint32_t i, uint8_t *out, size_t size);
/* Returns the token with which separator i begins, padded with zeros if it is shorter. */
int64_t lsmi_index_token(const struct lsmi_block *b, uint32_t i);
/* separator i compared with key: <0, 0, >0 */
int lsmi_index_compare(const struct lsmi_block *b, uint32_t i, struct base_slice key);

/* Building. */

struct lsmi_builder_row {
    uint32_t key_at, key_len, payload_at, payload_len;
    bool marker;
};
struct lsmi_builder_partition {
    uint32_t key_at, key_len, static_at, static_len;
    uint32_t row_begin, prefix_len;
    struct lsmi_block_partition head; /* slices unset */
};
struct lsmi_block_builder {
    struct base_buf bytes; /* whole keys and payloads, as they came */
    struct lsmi_builder_row *rows;
    struct lsmi_builder_partition *partitions;
    size_t row_count, row_cap, partition_count, partition_cap;
    size_t payload_bytes; /* everything but rows' keys */
    size_t key_bytes;     /* rows' keys, prefixes taken off: what the finished block will hold */
    size_t unpacked_len;  /* of the last finished block: its size in memory */
    uint64_t *numbers;    /* scratch of finish: the columns */
    size_t number_cap;
    struct base_buf extras; /* scratch of finish */
};
void lsmi_builder_init(struct lsmi_block_builder *b);
void lsmi_builder_fini(struct lsmi_block_builder *b);
void lsmi_builder_reset(struct lsmi_block_builder *b);
/* What the block will take in memory, nearly. */
size_t lsmi_builder_size(const struct lsmi_block_builder *b);
static inline bool lsmi_builder_empty(const struct lsmi_block_builder *b)
{
    return b->partition_count == 0;
}
BASE_MUST int lsmi_builder_add_partition(struct lsmi_block_builder *b,
                                         const struct lsmi_block_partition *p);
BASE_MUST int lsmi_builder_add(struct lsmi_block_builder *b, const struct base_item *item);
/* Append the packed block to out; the builder is empty again. */
BASE_MUST int lsmi_builder_finish(struct lsmi_block_builder *b, bool continues,
                                  struct base_buf *out);

struct lsmi_index_entry {
    uint32_t key_at, key_len, child_end;
};
struct lsmi_index_builder {
    struct base_buf keys;
    struct lsmi_index_entry *entries;
    size_t count, cap;
    uint64_t child_base, child_end; /* file offsets */
};
void lsmi_index_builder_init(struct lsmi_index_builder *b);
void lsmi_index_builder_fini(struct lsmi_index_builder *b);
size_t lsmi_index_builder_size(const struct lsmi_index_builder *b);
/* Children of one block lie one after another in the file. False: no room (4 GiB of children),
 * finish first. */
bool lsmi_index_builder_fits(const struct lsmi_index_builder *b, uint32_t child_len);
BASE_MUST int lsmi_index_builder_add(struct lsmi_index_builder *b, struct base_slice separator,
                                     uint64_t child_offset, uint32_t child_len);
BASE_MUST int lsmi_index_builder_finish(struct lsmi_index_builder *b, uint32_t level,
                                        struct base_buf *out);

#endif
