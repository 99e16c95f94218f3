/* Checksummed record framing, shared by the commit log and the manifest
 * (docs/formats/commitlog.md).
 *
 *   0  length u32      payload length
 *   4  head check u32  hash of length and offset; a cheap test for the start of a record
 *   8  checksum u64    XXH3 of bytes 16 … 32 + length
 *  16  synced u64      all bytes before this log position (manifest: offset) are durable
 *  24  count u32       number of items in the payload
 *  28  kind u32        enum lsm_record_kind
 *  32  payload, zero-padded to a multiple of 8
 *
 * Both checks are seeded with the file's seed and the record's offset, so they reject bytes from
 * another file, from an earlier use of the same file, or from another offset. */
#ifndef LSM_CORE_RECORD_H
#define LSM_CORE_RECORD_H

#include "base/checksum.h"

enum { LSMI_RECORD_HEADER = 32, LSMI_RECORD_ALIGN = 8 };

enum lsm_record_kind {
    LSM_RECORD_GROUP = 1,    /* mutations */
    LSM_RECORD_MARK = 2,     /* carries only `synced` */
    LSM_RECORD_END = 3,      /* last record of the file */
    LSM_RECORD_CANCEL = 4,   /* cancels the rejected group whose position is in the payload */
    LSM_RECORD_EDIT = 5,     /* manifest edit */
    LSM_RECORD_TRUNCATE = 6, /* for log shipping: the table whose ID is the payload is empty */
    /* Readers skip unknown kinds below this value. From this value on, the payload begins with the
     * name (`bytes`) of a feature that the reader must support, and lsmi_record_check_supported()
     * rejects the record with that name. */
    LSM_RECORD_REQUIRES_FEATURE = 128,
};

/* In the count of a GROUP record: the group is not captured (lsm_write_copy_at). */
#define LSM_GROUP_IS_COPY UINT32_C(0x80000000)

struct lsm_record {
    uint32_t kind, count;
    uint64_t synced;
    struct base_slice payload;
};

/* Returns the size of a record, including its header and padding. */
static inline uint64_t lsmi_record_size(uint64_t payload_len)
{
    return LSMI_RECORD_HEADER +
           ((payload_len + LSMI_RECORD_ALIGN - 1) & ~(uint64_t)(LSMI_RECORD_ALIGN - 1));
}
/* Returns the head check for the 4 length bytes at `length`. */
static inline uint32_t lsmi_record_head_check(const uint8_t *length, uint64_t seed)
{
    return (uint32_t)(base_checksum_seeded(length, 4, seed) >> 32);
}
/* Writes the header and padding of a record whose payload is already at out +
 * LSMI_RECORD_HEADER. */
void lsmi_record_seal(uint8_t *out, uint32_t payload_len, uint32_t kind, uint32_t count,
                      uint64_t synced, uint64_t file_seed, uint64_t offset);
/* Verifies and decodes the record in `bytes`, which were read at file offset `offset`. Returns its
 * total size, or 0 if there is no valid record. The payload borrows from `bytes`. */
uint64_t lsmi_record_decode(struct base_slice bytes, uint64_t file_seed, uint64_t offset,
                            struct lsm_record *out);
/* Returns BASE_OK if the record may be read or skipped, and otherwise the VERSION error of
 * lsmi_fail_unsupported_feature(). */
BASE_MUST int lsmi_record_check_supported(const struct lsm_record *record, struct base_err *err);
/* Returns VERSION with the message "written by a later version of Ringlet: it needs <names>;
 * upgrade this node". `names` comes from disk and is sanitized. */
int lsmi_fail_unsupported_feature(struct base_slice names, struct base_err *err);
/* Returns the size of the record that begins with these 8 bytes, or 0 if the head check fails. */
uint64_t lsmi_record_probe(const uint8_t bytes[8], uint64_t file_seed, uint64_t offset);

#endif
