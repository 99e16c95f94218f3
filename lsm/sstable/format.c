/* Encoding and decoding of SSTable frames, footer and metadata, and collection of statistics. See
 * docs/formats/sstable.md.
 *
 * Invariants:
 *  1. Every byte of a file is covered by the 64-bit checksum of a frame or of the footer. Each
 *     checksum is seeded with its position in the file.
 *  2. The footer's last 16 bytes and the position of its checksum are the same in all versions, so
 *     a file of a later version can be distinguished from a corrupt one.
 *  3. The metadata_fields table defines the contents of the metadata section. It drives encoding,
 *     decoding and comparison. */
#include <stdio.h>

#include "base/checksum.h"
#include "base/compress.h"
#include "lsm/core/large_rows.h"
#include "lsm/sstable/block_layout.h"
#include "lsm/sstable/format.h"
#include "model/type/key.h"

#include <stddef.h>

/* Frames. */

int lsmi_frame_append_trailer(struct base_buf *buf, size_t start, int compressor, uint32_t size,
                              uint64_t salt, uint64_t offset)
{
    BASE_TRY(base_buf_reserve(buf, LSMI_FRAME_TRAILER));
    uint8_t *at = buf->data + buf->len;
    at[0] = (uint8_t)compressor;
    base_put_le32(at + 1, size);
    base_put_le64(at + 5,
                  base_checksum_seeded(buf->data + start, buf->len + 5 - start, salt + offset));
    buf->len += LSMI_FRAME_TRAILER;
    return BASE_OK;
}

const char *lsmi_frame_open(struct base_slice bytes, uint64_t salt, uint64_t offset,
                            struct lsmi_frame *out)
{
    *out = (struct lsmi_frame){0};
    if (bytes.len <= LSMI_FRAME_TRAILER)
        return "truncated frame";
    const uint8_t *trailer = bytes.data + bytes.len - LSMI_FRAME_TRAILER;
    if (base_checksum_seeded(bytes.data, bytes.len - 8, salt + offset) !=
        base_get_le64(trailer + 5))
        return "checksum mismatch";
    *out = (struct lsmi_frame){.payload = {bytes.data, bytes.len - LSMI_FRAME_TRAILER},
                               .compressor = trailer[0],
                               .size = base_get_le32(trailer + 1)};
    if (out->compressor == BASE_COMPRESS_NONE && out->size != out->payload.len)
        return "length mismatch";
    return NULL;
}

const char *lsmi_frame_decompress(const struct lsmi_frame *frame, uint8_t *out)
{
    if (frame->compressor == BASE_COMPRESS_NONE) {
        memcpy(out, frame->payload.data, frame->payload.len);
        return NULL;
    }
    int rc =
        base_decompress((enum base_compressor)frame->compressor, frame->payload, out, frame->size);
    return rc == BASE_OK ? NULL : "decompression failed";
}

/* Footer. */

static const uint8_t magic[8] = {'R', 'i', 'n', 'g', 'S', 'S', 'T', '\n'};
enum { FOOTER_CHECKSUM_FROM_END = LSMI_FOOTER_TAIL + 8 };

/* Returns the checksum of a footer whose checksum field is treated as zero. */
static uint64_t footer_checksum(const uint8_t *footer, size_t len, uint64_t offset)
{
    uint8_t copy[LSMI_FOOTER_LEN_MAX];
    BASE_ASSERT(len >= FOOTER_CHECKSUM_FROM_END && len <= sizeof copy);
    memcpy(copy, footer, len);
    memset(copy + len - FOOTER_CHECKSUM_FROM_END, 0, 8);
    return base_checksum_seeded(copy, len, offset);
}

void lsmi_footer_encode(const struct lsmi_footer *footer, uint64_t offset,
                        uint8_t out[LSMI_FOOTER_LEN])
{
    const uint64_t words[] = {
        footer->salt,          footer->index_offset, footer->root_offset,     footer->root_len,
        footer->filter_offset, footer->filter_len,   footer->metadata_offset, footer->metadata_len};
    memset(out, 0, LSMI_FOOTER_LEN);
    for (size_t i = 0; i < BASE_COUNT(words); i++)
        base_put_le64(out + i * 8, words[i]);
    base_put_le32(out + 64, footer->levels);
    base_put_le32(out + 80, LSMI_SST_VERSION);
    base_put_le32(out + 84, LSMI_FOOTER_LEN);
    memcpy(out + 88, magic, sizeof magic);
    base_put_le64(out + 72, footer_checksum(out, LSMI_FOOTER_LEN, offset));
}

/* Returns true if the sections are contiguous, so that every byte belongs to one of them. */
static bool has_contiguous_sections(const struct lsmi_footer *f, uint64_t footer_offset)
{
    return f->levels >= 1 && f->levels <= LSMI_LEVELS_MAX && f->index_offset <= f->root_offset &&
           f->root_len <= footer_offset && f->filter_len <= footer_offset &&
           f->metadata_len <= footer_offset && f->root_offset <= footer_offset &&
           f->root_offset + f->root_len == f->filter_offset &&
           f->filter_offset + f->filter_len == f->metadata_offset &&
           f->metadata_offset + f->metadata_len == footer_offset;
}

int lsmi_footer_decode(struct base_slice tail, uint64_t file_size, struct lsmi_footer *out,
                       struct base_err *err)
{
    *out = (struct lsmi_footer){0};
    const uint8_t *end = tail.data + tail.len;
    if (tail.len < LSMI_FOOTER_LEN || memcmp(end - sizeof magic, magic, sizeof magic) != 0)
        return base_err_set(
            err, BASE_E_CORRUPT, "footer at offset %llu: not an SSTable, or truncated",
            (unsigned long long)(file_size < LSMI_FOOTER_LEN ? 0 : file_size - LSMI_FOOTER_LEN));

    uint32_t version = base_get_le32(end - 16), len = base_get_le32(end - 12);
    if (len < FOOTER_CHECKSUM_FROM_END || len > LSMI_FOOTER_LEN_MAX || len > tail.len)
        return base_err_set(err, BASE_E_CORRUPT, "footer at offset %llu: invalid length %u",
                            (unsigned long long)(file_size - LSMI_FOOTER_TAIL), len);

    const uint8_t *p = end - len;
    uint64_t offset = file_size - len;
    if (footer_checksum(p, len, offset) != base_get_le64(end - FOOTER_CHECKSUM_FROM_END))
        return base_err_set(err, BASE_E_CORRUPT, "footer at offset %llu: checksum mismatch",
                            (unsigned long long)offset);

    if (version == 0)
        return base_err_set(err, BASE_E_CORRUPT, "footer at offset %llu: invalid version",
                            (unsigned long long)offset);
    if (version > LSMI_SST_VERSION)
        return base_err_set(err, BASE_E_VERSION,
                            "format version %u was written by a later version of Ringlet "
                            "(supported: %d); upgrade this node",
                            version, LSMI_SST_VERSION);

    if (len != LSMI_FOOTER_LEN)
        return base_err_set(err, BASE_E_CORRUPT, "footer at offset %llu: invalid length %u",
                            (unsigned long long)offset, len);

    struct lsmi_footer f = {
        .salt = base_get_le64(p),
        .index_offset = base_get_le64(p + 8),
        .root_offset = base_get_le64(p + 16),
        .root_len = base_get_le64(p + 24),
        .filter_offset = base_get_le64(p + 32),
        .filter_len = base_get_le64(p + 40),
        .metadata_offset = base_get_le64(p + 48),
        .metadata_len = base_get_le64(p + 56),
        .levels = base_get_le32(p + 64),
        .version = version,
    };
    if (base_get_le32(p + 68) != 0 || !has_contiguous_sections(&f, offset))
        return base_err_set(err, BASE_E_CORRUPT, "footer at offset %llu: invalid section directory",
                            (unsigned long long)offset);
    *out = f;
    return BASE_OK;
}

/* Expiry statistics. The quantiles come from a reservoir sample whose choices depend only on the
 * input, so equal data gives equal files. */

/* Returns a well-mixed function of `n` (the finalizer of SplitMix64). */
static uint64_t mix(uint64_t n)
{
    n = (n ^ n >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    n = (n ^ n >> 27) * UINT64_C(0x94d049bb133111eb);
    return n ^ n >> 31;
}

void lsmi_expiry_sample_add(struct lsmi_expiry_sample *sample, int64_t local_s)
{
    const uint64_t n = sample->offered++;
    const uint64_t slot = n < LSMI_EXPIRY_SAMPLE_MAX ? n : mix(n) % (n + 1);
    if (slot < LSMI_EXPIRY_SAMPLE_MAX)
        sample->times_s[slot] = (uint32_t)local_s; /* at most MODEL_EXPIRES_MAX */
}

static int compare_times(const void *a, const void *b)
{
    const uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;
    return (x > y) - (x < y);
}

void lsmi_expiry_sample_finish(struct lsmi_expiry_sample *sample, struct lsm_expiry_stats *stats)
{
    const size_t n =
        sample->offered < LSMI_EXPIRY_SAMPLE_MAX ? (size_t)sample->offered : LSMI_EXPIRY_SAMPLE_MAX;
    qsort(sample->times_s, n, sizeof *sample->times_s, compare_times);
    for (size_t i = 0; n && i < LSM_EXPIRY_QUANTILES; i++)
        stats->quantiles_s[i] = sample->times_s[((i + 1) * n - 1) / LSM_EXPIRY_QUANTILES];
}

struct base_slice lsmi_expiry_stats_encode(const struct lsm_expiry_stats *stats,
                                           uint8_t scratch[LSMI_EXPIRY_STATS_LEN_MAX])
{
    uint8_t *p = base_put_varint(scratch, stats->permanent_count);
    p = base_put_varint(p, stats->temporary_count);
    if (stats->temporary_count) {
        p = base_put_varint(p, base_zigzag(stats->written_s));
        p = base_put_varint(p, base_zigzag(stats->purged_before_s));
        for (size_t i = 0; i < LSM_EXPIRY_QUANTILES; i++)
            p = base_put_varint(p, stats->quantiles_s[i] - (i ? stats->quantiles_s[i - 1] : 0));
    }
    return base_slice(scratch, (size_t)(p - scratch));
}

bool lsmi_expiry_stats_decode(struct base_slice bytes, struct lsm_expiry_stats *out)
{
    struct base_reader in = base_reader(bytes);
    uint64_t time_s = 0;
    *out = (struct lsm_expiry_stats){.is_known = true};
    if (!base_get_varint(&in, &out->permanent_count) ||
        !base_get_varint(&in, &out->temporary_count))
        return false;

    if (!out->temporary_count)
        return true;
    if (!base_get_zigzag(&in, &out->written_s) || !base_get_zigzag(&in, &out->purged_before_s))
        return false;

    for (size_t i = 0; i < LSM_EXPIRY_QUANTILES; i++) {
        uint64_t step_s;
        if (!base_get_varint(&in, &step_s) || step_s > UINT32_MAX - time_s)
            return false;
        time_s += step_s;
        out->quantiles_s[i] = (uint32_t)time_s;
    }
    return true;
}

/* Metadata. */

enum field_type { FIELD_U64, FIELD_I64, FIELD_I32, FIELD_U32, FIELD_UUID, FIELD_TEXT };
struct field {
    uint8_t tag; /* stored in the file; never reuse a tag */
    uint8_t type;
    bool is_computed; /* computed from the data; verification recomputes it */
    uint16_t at;      /* offset of the member in struct lsm_sstable_info */
    const char *name;
};
#define FIELD(tag, type, is_computed, member)                                                      \
    {                                                                                              \
        tag, FIELD_##type, is_computed, offsetof(struct lsm_sstable_info, member), #member         \
    }
static const struct field metadata_fields[] = {
    FIELD(1, UUID, false, table_id),
    FIELD(2, UUID, false, host_id),
    FIELD(3, TEXT, false, table_name),
    FIELD(4, U64, false, id),
    FIELD(5, U64, true, data_bytes_uncompressed),
    FIELD(6, U64, true, partition_count),
    FIELD(7, U64, true, row_count),
    FIELD(8, U64, true, cell_count),
    FIELD(9, U64, true, tombstone_count),
    FIELD(10, U64, true, marker_count),
    FIELD(11, U64, true, block_count),
    FIELD(12, I64, true, token_min),
    FIELD(13, I64, true, token_max),
    FIELD(14, I64, true, ts_min),
    FIELD(15, I64, true, ts_max),
    FIELD(16, I64, true, local_s_min),
    FIELD(17, I64, true, local_s_max),
    FIELD(18, I32, true, ttl_max),
    FIELD(19, U64, false, commitlog_from),
    FIELD(20, U64, false, commitlog_upto),
    FIELD(21, I64, false, repaired_at_ms),
    FIELD(22, UUID, false, pending_repair),
    FIELD(23, U64, true, partition_size_max),
    FIELD(24, I32, false, compressor),
    FIELD(25, U32, false, level),
    FIELD(90, I64, false, window_length),
    FIELD(91, U64, true, columnar_block_count),
    FIELD(92, U32, false, is_columnar_validated),
    FIELD(93, U64, false, large_row_size_max),
    FIELD(94, U64, false, large_row_tokens),
    FIELD(95, U32, false, filter_has_keys),
    FIELD(96, U64, false, major_id),
};
enum { TAG_OPTIONAL_MIN = 90 }; /* fields from this tag on are numbers, and are omitted if 0 */
enum { TAG_PARTITION_SIZES = 50, TAG_CELL_COUNTS = 51, TAG_TOP_PARTITIONS = 52 }; /* optional */
enum { TAG_EXPIRY = 40 }; /* absent in files of older releases */
enum { TAG_NEEDS = 99, TAG_PKEY_MIN = 100, TAG_PKEY_MAX = 101, TAG_BOUNDS = 102, TAG_LIMIT };

/* Returns the encoded value of a field. Numbers are encoded in `scratch` as varints of at most 10
 * bytes. */
static struct base_slice encode_field(const struct field *f, const struct lsm_sstable_info *info,
                                      uint8_t scratch[16])
{
    const uint8_t *p = (const uint8_t *)info + f->at;
    uint64_t v = 0;
    switch ((enum field_type)f->type) {
    case FIELD_UUID:
        return base_slice(p, 16);
    case FIELD_TEXT:
        return base_slice(p, strnlen((const char *)p, sizeof info->table_name));
    case FIELD_U64:
        v = *(const uint64_t *)(const void *)p;
        break;
    case FIELD_I64:
        v = base_zigzag(*(const int64_t *)(const void *)p);
        break;
    case FIELD_I32:
        v = base_zigzag(*(const int32_t *)(const void *)p);
        break;
    case FIELD_U32:
        v = *(const uint32_t *)(const void *)p;
        break;
    }

    return base_slice(scratch, (size_t)(base_put_varint(scratch, v) - scratch));
}

/* Decodes `value` into the field's member of `info`. Returns false if it is malformed. */
static bool decode_field(const struct field *f, struct lsm_sstable_info *info,
                         struct base_slice value)
{
    uint8_t *p = (uint8_t *)info + f->at;

    if (f->type == FIELD_UUID) {
        if (value.len == 16)
            memcpy(p, value.data, 16);
        return value.len == 16;
    }
    if (f->type == FIELD_TEXT) {
        if (value.len >= sizeof info->table_name || memchr(value.data, 0, value.len))
            return false;
        memcpy(p, value.data, value.len);
        return true;
    }

    struct base_reader in = base_reader(value);
    uint64_t v;
    if (!base_get_varint(&in, &v) || base_reader_left(&in))
        return false;

    if (f->type == FIELD_U64)
        *(uint64_t *)(void *)p = v;
    else if (f->type == FIELD_I64)
        *(int64_t *)(void *)p = base_unzigzag(v);
    else if (f->type == FIELD_U32 && v <= UINT32_MAX)
        *(uint32_t *)(void *)p = (uint32_t)v;
    else if (f->type == FIELD_I32 && base_unzigzag(v) >= INT32_MIN && base_unzigzag(v) <= INT32_MAX)
        *(int32_t *)(void *)p = (int32_t)base_unzigzag(v);
    else
        return false;
    return true;
}

static void put_tagged(struct base_buf *out, uint64_t tag, struct base_slice value)
{
    base_buf_add_varint(out, tag);
    base_buf_add_bytes(out, value);
}

int lsmi_metadata_encode(const struct lsmi_metadata *m, struct base_buf *out)
{
    for (size_t i = 0; i < BASE_COUNT(metadata_fields); i++) {
        uint8_t scratch[16];
        const struct base_slice value = encode_field(&metadata_fields[i], &m->info, scratch);
        if (metadata_fields[i].tag < TAG_OPTIONAL_MIN || value.data[0] != 0)
            put_tagged(out, metadata_fields[i].tag, value);
    }

    if (m->partition_sizes.len)
        put_tagged(out, TAG_PARTITION_SIZES, m->partition_sizes);
    if (m->cell_counts.len)
        put_tagged(out, TAG_CELL_COUNTS, m->cell_counts);
    if (m->top_partitions.len)
        put_tagged(out, TAG_TOP_PARTITIONS, m->top_partitions);
    uint8_t expiry[LSMI_EXPIRY_STATS_LEN_MAX];
    if (m->info.expiry.is_known)
        put_tagged(out, TAG_EXPIRY, lsmi_expiry_stats_encode(&m->info.expiry, expiry));

    put_tagged(out, TAG_PKEY_MIN, m->pkey_min);
    uint8_t bounds[LSMI_BOUNDS_ENCODED_MAX];
    if (m->bounds.below.len)
        put_tagged(out, TAG_BOUNDS, lsmi_bounds_encode(&m->bounds, bounds));
    if (m->needs.len)
        put_tagged(out, TAG_NEEDS, m->needs);
    put_tagged(out, TAG_PKEY_MAX, m->pkey_max);

    return base_buf_end(out);
}

static const struct field *field_by_tag(uint64_t tag)
{
    for (size_t i = 0; i < BASE_COUNT(metadata_fields); i++)
        if (metadata_fields[i].tag == tag)
            return &metadata_fields[i];
    return NULL;
}

bool lsmi_metadata_decode(struct base_slice bytes, struct lsmi_metadata *out)
{
    struct base_reader in = base_reader(bytes);
    bool seen[TAG_LIMIT] = {false};
    *out = (struct lsmi_metadata){0};

    while (base_reader_left(&in)) {
        uint64_t tag;
        struct base_slice value;
        if (!base_get_varint(&in, &tag) || !base_get_bytes(&in, &value) ||
            (tag < TAG_LIMIT && seen[tag]))
            return false;
        if (tag < TAG_LIMIT)
            seen[tag] = true;

        const struct field *f = field_by_tag(tag);
        if (f && !decode_field(f, &out->info, value))
            return false;
        if (tag == TAG_EXPIRY && !lsmi_expiry_stats_decode(value, &out->info.expiry))
            return false;
        if (tag == TAG_NEEDS)
            out->needs = value;
        if (tag == TAG_PARTITION_SIZES)
            out->partition_sizes = value;
        if (tag == TAG_CELL_COUNTS)
            out->cell_counts = value;
        if (tag == TAG_TOP_PARTITIONS)
            out->top_partitions = value;
        if (tag == TAG_PKEY_MIN)
            out->pkey_min = value;
        if (tag == TAG_PKEY_MAX)
            out->pkey_max = value;
        if (tag == TAG_BOUNDS && !lsmi_bounds_decode(value, &out->bounds))
            return false;
    }

    for (size_t i = 0; i < BASE_COUNT(metadata_fields); i++)
        if (!seen[metadata_fields[i].tag] && metadata_fields[i].tag < TAG_OPTIONAL_MIN)
            return false;
    bool empty = out->info.partition_count == 0;
    return empty == (out->pkey_min.len == 0) && empty == (out->pkey_max.len == 0) &&
           base_slice_compare(out->pkey_min, out->pkey_max) <= 0;
}

/* Name i is that of bit i of enum lsm_sstable_feature. */
static const char *const feature_names[] = {"columnar", "outlines"};

struct base_slice lsmi_features_encode(uint32_t features, char scratch[LSMI_FEATURES_LEN_MAX])
{
    size_t len = 0;
    for (size_t i = 0; i < BASE_COUNT(feature_names); i++)
        if (features >> i & 1)
            len += (size_t)snprintf(scratch + len, LSMI_FEATURES_LEN_MAX - len, "%s%s",
                                    len ? " " : "", feature_names[i]);
    return base_slice(scratch, len);
}

struct base_slice lsmi_features_decode(struct base_slice needs, uint32_t *features)
{
    *features = 0;
    for (size_t begin = 0, end; begin < needs.len; begin = end + 1) {
        for (end = begin; end < needs.len && needs.data[end] != ' ';)
            end++;
        const struct base_slice name = {needs.data + begin, end - begin};
        size_t i = 0;
        while (i < BASE_COUNT(feature_names) &&
               !base_slice_equal(name, base_slice_str(feature_names[i])))
            i++;
        if (i < BASE_COUNT(feature_names))
            *features |= 1u << i;
        else if (name.len > 0)
            return name;
    }
    return (struct base_slice){0};
}

const char *lsmi_metadata_difference(const struct lsm_sstable_info *a,
                                     const struct lsm_sstable_info *b)
{
    for (size_t i = 0; i < BASE_COUNT(metadata_fields); i++) {
        const struct field *f = &metadata_fields[i];
        uint8_t one[16], two[16];
        if (f->is_computed && !base_slice_equal(encode_field(f, a, one), encode_field(f, b, two)))
            return f->name;
    }
    if (a->expiry.is_known && b->expiry.is_known &&
        (a->expiry.permanent_count != b->expiry.permanent_count ||
         a->expiry.temporary_count != b->expiry.temporary_count))
        return "expiry";
    return NULL;
}

/* Statistics. */

void lsmi_collector_begin(struct lsmi_stats_collector *c, struct lsm_sstable_info *info)
{
    *c = (struct lsmi_stats_collector){.info = info, .rows = MODEL_ROW_STATS_INIT};
    info->token_min = info->ts_min = info->local_s_min = INT64_MAX;
    info->token_max = info->ts_max = info->local_s_max = INT64_MIN;
    info->expiry.is_known = true;
}

/* Adds the accumulated row statistics to c->info and resets them. */
static void fold_row_stats(struct lsmi_stats_collector *c)
{
    struct lsm_sstable_info *info = c->info;
    info->ts_min = c->rows.ts_min < info->ts_min ? c->rows.ts_min : info->ts_min;
    info->ts_max = c->rows.ts_max > info->ts_max ? c->rows.ts_max : info->ts_max;
    info->local_s_min =
        c->rows.local_s_min < info->local_s_min ? c->rows.local_s_min : info->local_s_min;
    info->local_s_max =
        c->rows.local_s_max > info->local_s_max ? c->rows.local_s_max : info->local_s_max;
    info->ttl_max = c->rows.ttl_max > info->ttl_max ? c->rows.ttl_max : info->ttl_max;
    info->cell_count += c->rows.cell_count;
    info->tombstone_count += c->rows.tombstone_count;
    c->rows = MODEL_ROW_STATS_INIT;
}

static void count_deletion(struct lsmi_stats_collector *c, struct model_deletion d)
{
    if (model_deletion_is_none(d))
        return;
    c->rows.ts_min = d.ts < c->rows.ts_min ? d.ts : c->rows.ts_min;
    c->rows.ts_max = d.ts > c->rows.ts_max ? d.ts : c->rows.ts_max;
    c->rows.local_s_min = d.local_s < c->rows.local_s_min ? d.local_s : c->rows.local_s_min;
    c->rows.local_s_max = d.local_s > c->rows.local_s_max ? d.local_s : c->rows.local_s_max;
    c->info->expiry.temporary_count++;
    lsmi_expiry_sample_add(&c->expiry_sample, d.local_s);
}

/* Adds a row to the statistics, and samples the time at which its last temporary element expires.
 * Returns false if the row is malformed. */
static bool count_row(struct lsmi_stats_collector *c, struct base_slice row)
{
    struct model_row_stats *rows = &c->rows;
    const int64_t local_s_max = rows->local_s_max;
    const uint32_t tombstones_before = rows->tombstone_count;

    if (BASE_UNLIKELY(row.len > LSMI_LARGE_ROW_SIZE)) {
        c->info->large_row_tokens |= c->token_bit;
        if (row.len > c->info->large_row_size_max)
            c->info->large_row_size_max = row.len;
    }

    rows->local_s_max = INT64_MIN;
    rows->expiring_count = rows->permanent_count = 0;
    const bool ok = model_row_stats(row, rows);
    c->info->expiry.permanent_count += rows->permanent_count;
    if (rows->local_s_max != INT64_MIN) {
        c->info->expiry.temporary_count +=
            rows->expiring_count + (rows->tombstone_count - tombstones_before);
        lsmi_expiry_sample_add(&c->expiry_sample, rows->local_s_max);
        c->partition_expiring_count += rows->expiring_count;
        if (rows->local_s_max > c->partition_expires_s)
            c->partition_expires_s = rows->local_s_max;
    }
    if (rows->local_s_max < local_s_max)
        rows->local_s_max = local_s_max;
    return ok;
}

bool lsmi_collector_add_partition(struct lsmi_stats_collector *c, const struct model_partition *p)
{
    int64_t token = model_token_get(p->pkey.data);
    c->info->token_min = token < c->info->token_min ? token : c->info->token_min;
    c->info->token_max = token > c->info->token_max ? token : c->info->token_max;
    c->info->partition_count++;
    c->token_bit = lsmi_get_token_bit(p->pkey);
    lsmi_bounds_add_partition(&c->bounds, p);
    c->partition_bytes = p->pkey.len + p->static_row.len;
    c->tombstones_before = c->info->tombstone_count;
    c->partition_expiring_count = 0;
    c->partition_expires_s = 0;
    count_deletion(c, p->deletion);
    c->info->tombstone_count += !model_deletion_is_none(p->deletion);
    return p->static_row.len == 0 || count_row(c, p->static_row);
}

bool lsmi_collector_add_item(struct lsmi_stats_collector *c, const struct model_item *item)
{
    c->partition_bytes += item->ckey.len + item->row.len;
    if (!c->bounds.is_unbounded)
        lsmi_bounds_add_key(&c->bounds, item->ckey);
    if (item->kind == MODEL_ITEM_MARKER) {
        count_deletion(c, item->before);
        count_deletion(c, item->after);
        c->info->marker_count++;
        c->info->tombstone_count++;
        return true;
    }
    c->info->row_count++;
    if (BASE_UNLIKELY(c->rows.cell_count > UINT32_MAX / 2))
        fold_row_stats(c);
    return count_row(c, item->row);
}

void lsmi_collector_add_block(struct lsmi_stats_collector *c, size_t expanded_size,
                              bool is_columnar)
{
    c->info->block_count++;
    c->info->data_bytes_uncompressed += expanded_size;
    c->info->columnar_block_count += is_columnar;
    c->info->features |= is_columnar ? LSM_SSTABLE_COLUMNAR : 0;
}

void lsmi_collector_end_partition(struct lsmi_stats_collector *c)
{
    if (c->partition_bytes > c->info->partition_size_max)
        c->info->partition_size_max = c->partition_bytes;
    fold_row_stats(c);
    base_histogram_add(&c->partition_sizes, c->partition_bytes);
    base_histogram_add(&c->cell_counts, 1 + c->info->cell_count - c->cells_before);
    c->cells_before = c->info->cell_count;
}

void lsmi_collector_finish(struct lsmi_stats_collector *c)
{
    fold_row_stats(c);
    lsmi_expiry_sample_finish(&c->expiry_sample, &c->info->expiry);
}
