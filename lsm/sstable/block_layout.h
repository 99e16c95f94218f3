/* Block format definitions shared by the readers and the builder: constants, columns and derived
 * keys. The format is specified in docs/formats/sstable.md. */
#ifndef LSM_SSTABLE_BLOCK_LAYOUT_H
#define LSM_SSTABLE_BLOCK_LAYOUT_H

#include "base/bytes.h"

struct model_deletion;
struct lsmi_block_partition;

enum {
    LSMI_HEAD_LEN = 4, /* a key's head is its first bytes after the common prefix */
    LSMI_INDEX_HEADER_LEN = 20,
    LSMI_OUTLINE_HEADER_LEN = 8,    /* the set of omitted columns with which an outline begins */
    LSMI_LEVELS_MAX = 8,            /* index levels */
    LSMI_PKEY_LEN_MIN = 10,         /* token and terminator */
    LSMI_ROW_HEADER_LEN = 9,        /* row header (flags and timestamp), stored in columns */
    LSMI_SHARED_ROW_PREFIX_MAX = 8, /* longest shared row prefix after the header */
    /* Padding that allows fast fixed-length copies. Up to LSMI_READ_SLACK bytes may be read past a
     * packed block, and up to LSMI_WRITE_SLACK bytes written past a block in memory. */
    LSMI_READ_SLACK = 8,
    LSMI_WRITE_SLACK = 64,
};
enum {                              /* block flags */
       LSMI_BLOCK_WIDE = 0x01,      /* index: offsets are u32 */
       LSMI_BLOCK_CONTINUES = 0x02, /* the last partition continues in the next block */
       /* Every row's clustering key (ckey) ends with the position byte MODEL_KEY_AT, which is not
        * stored. */
       LSMI_BLOCK_OMITS_KEY_AT = 0x04,
       LSMI_BLOCK_KEY_FORMAT_MASK = 0x18, /* mask of the bits that hold an enum lsmi_key_format */
       LSMI_BLOCK_DATA_FLAGS = 0x1e,
};
/* Flags of a partition record. They show that the partition:
 *  - DELETION: has a partition tombstone;
 *  - OPEN: has a range tombstone that is open before its first row;
 *  - STATIC, STATIC_ELSEWHERE: has a static row in this or in an earlier block;
 *  - CONTINUED: began in an earlier block;
 *  - MARKERS: has range tombstone markers in this block. */
enum {
    LSMI_PARTITION_DELETION = 0x01,
    LSMI_PARTITION_OPEN = 0x02,
    LSMI_PARTITION_STATIC = 0x04,
    LSMI_PARTITION_STATIC_ELSEWHERE = 0x08,
    LSMI_PARTITION_CONTINUED = 0x10,
    LSMI_PARTITION_MARKERS = 0x20,
    LSMI_PARTITION_FLAGS = 0x3f, /* all of the above */
};
enum { LSMI_MARKER_BEFORE = 0x01, LSMI_MARKER_AFTER = 0x02 };

/* Columns of a packed block. A column stores each number as its difference from the minimum, in as
 * many bytes as the largest difference needs. */
enum lsmi_column_name {
    LSMI_COLUMN_KEY_LEN,    /* per partition: length of the stored key */
    LSMI_COLUMN_ROWS,       /* per partition: number of rows and markers */
    LSMI_COLUMN_PREFIX_LEN, /* per partition: length of the common ckey prefix */
    LSMI_COLUMN_EXTRA_LEN,  /* per partition: length of the flags and optional fields */
    LSMI_COLUMN_SUFFIX_LEN, /* per row: ckey suffix length × 2, plus 1 for a marker */
    LSMI_COLUMN_BODY_LEN,   /* per row: length of the row's or marker's body */
    LSMI_COLUMN_FLAGS,      /* per row: the flags byte of its header */
    LSMI_COLUMN_TS,         /* per row: timestamp minus the block's minimum */
    LSMI_COLUMN_COUNT
};
/* A reader of one column. Each entry has `width` bytes, which `mask` selects from an 8-byte load,
 * and is added to the column's minimum. */
struct lsmi_column {
    const uint8_t *at; /* 8 bytes are readable at every entry */
    uint64_t least, mask;
    uint32_t width;
};
static inline uint64_t lsmi_column_get(const struct lsmi_column *c, size_t i)
{
    return c->least + (base_get_le64(c->at + i * c->width) & c->mask);
}

/* How partition keys are stored: in full, or without their terminator and their first 8 bytes if
 * those can be derived from the rest. The derived bytes are the token or, in a secondary index
 * file, the beginning of the term. */
enum lsmi_key_format { LSMI_KEYS_WHOLE, LSMI_KEYS_TOKEN, LSMI_KEYS_TERM, LSMI_KEYS_FORMAT_COUNT };
/* longest escaped key whose first 8 bytes may be derived instead of stored */
enum { LSMI_KEY_DERIVED_MAX = 256 };
/* Derives the first 8 bytes of a pkey from `escaped`, the key bytes between those 8 bytes and the
 * terminator, in which 00 is written as 00 ff. Returns false if the key cannot be stored in this
 * format. */
BASE_MUST bool lsmi_key_derive(enum lsmi_key_format form, struct base_slice escaped,
                               uint8_t out[8]);

/* Copies `len` bytes, which may be 0, and returns the position after them. */
static inline uint8_t *lsmi_put_raw(uint8_t *at, const uint8_t *data, size_t len)
{
    if (len)
        memcpy(at, data, len);
    return at + len;
}

/* Returns the length of the common prefix of `a` and `b`, at most `n`. */
size_t lsmi_common_prefix(const uint8_t *a, const uint8_t *b, size_t n);

/* Decode the body of a partition record and of a marker. `extra` specifies that the partition
 * record has a flags byte and optional fields. Both functions check everything and return false on
 * malformed input, so they serve for validation as well as access. out->row_end is not set. */
BASE_MUST bool lsmi_partition_decode(struct base_slice body, bool extra,
                                     struct lsmi_block_partition *out);
BASE_MUST bool lsmi_marker_decode(struct base_slice body, struct model_deletion *before,
                                  struct model_deletion *after);

/* Like lsmi_partition_decode(), for the flags and optional fields alone, which may be empty. */
BASE_MUST bool lsmi_extras_decode(struct base_slice extras, struct lsmi_block_partition *out);

/* Returns the first four bytes of a suffix, zero-padded, as a number that sorts like those
 * bytes. */
static inline uint32_t lsmi_key_head(struct base_slice suffix)
{
    if (BASE_LIKELY(suffix.len >= LSMI_HEAD_LEN))
        return base_get_be32(suffix.data);
    uint8_t padded[LSMI_HEAD_LEN] = {0};
    if (suffix.len)
        memcpy(padded, suffix.data, suffix.len);
    return base_get_be32(padded);
}

#endif
