/* Encoding of the READ message body (docs/formats/messages.md), which holds the command, the
 * position to resume from and the page limits.
 *
 * The body comes from a peer and is untrusted. The decoder checks that keys are properly
 * terminated, slices ascend and limits are valid. It does not check the values inside a key. That
 * would need the schema, and is unnecessary because an invalid key matches no row. */
#include "model/page/command.h"

#include "base/arena.h"
#include "base/checksum.h"
#include "model/columnar/vectors.h"
#include "model/text/analyzer.h"
#include "model/type/key.h"

enum {
    READ_RANGE = 0x02, /* a token range instead of one partition */
    READ_REVERSED = 0x04,
    READ_POSITION = 0x08,
    READ_COUNT_STATIC_ONLY = 0x10,
    READ_BY_INDEX = 0x20,
    READ_ROW_KEYS = 0x40,
    READ_COUNT = 0x80,
    READ_SUBRANGE_DIGESTS = READ_COUNT | MODEL_COMMAND_DIGEST, /* only without READ_BY_INDEX */
};
/* The flags of the optional `options` byte. */
enum {
    OPTION_LIVE_ONLY = 0x01, /* for a partition */
    OPTION_SURVEY = 0x01,    /* for a token range; a vector search has RANK_SURVEY instead */
    OPTION_SKIP_PAXOS_WAIT = 0x02,
    OPTION_COLUMNS = 0x04,
    OPTION_BLOCKS_SHIFT = 3, /* two bits hold an enum model_page_blocks */
    OPTION_CONTENT_DIGEST = 0x20,
    OPTION_SIGNATURE = 0x40,
    OPTION_RANK = 0x80,
};
enum {
    RANK_DESCENDING = 0x01,
    RANK_KEEPS_TIES = 0x02,
    RANK_OMITS_NULLS = 0x04,
    RANK_NEAREST = 0x08,
    RANK_SURVEY = 0x10,
};
#define RANKED_PAGE_BYTES ((uint64_t)4 << 20)
#define NOW_MAX ((int64_t)1 << 40) /* seconds */
#define SHORT_READ_ROWS 100 /* so few rows do not repay the cost of copying and parsing a block */

enum model_page_blocks model_command_choose_blocks(const struct model_command *r,
                                                   const struct model_table *table)
{
    if (!r->cmd.takes_batches || r->rank.count || r->limits.rows_max <= SHORT_READ_ROWS ||
        r->limits.partition_rows_max <= SHORT_READ_ROWS ||
        !model_vectors_supports_filters(table, &r->cmd))
        return MODEL_PAGE_BLOCKS_NONE;
    return r->cmd.tombstones ? MODEL_PAGE_BLOCKS_WITHOUT_TOMBSTONES : MODEL_PAGE_BLOCKS_ANY;
}

void model_command_set_rank(struct model_command *r, uint32_t count)
{
    r->rank = *r->cmd.rank;
    r->rank.count = count;
    r->limits.rows_max = count + MODEL_RANK_EXTRA_ROWS_MAX + 1;
    r->limits.bytes_max = r->rank.order.nearest ? MODEL_SEARCH_PAGE_BYTES : RANKED_PAGE_BYTES;
}

void model_command_bind_rank(struct model_command *r, const struct model_table *table)
{
    r->rank.table = table;
    r->cmd.rank = r->rank.count ? &r->rank : NULL;
}

bool model_command_names_rows(const struct model_read *cmd)
{
    const struct model_range *range = cmd->slices.ranges;
    for (size_t i = 0; i < cmd->slices.count; i++)
        if (!range[i].lo.len || !base_slice_equal(range[i].lo, range[i].hi))
            return false;
    return cmd->pkey.len > 0;
}

static void put_key_range(const struct model_command *r, struct base_buf *out)
{
    if (r->cmd.pkey.len) {
        base_buf_add_bytes(out, r->cmd.pkey);
        return;
    }
    base_buf_add_le64(out, (uint64_t)r->cmd.token_after);
    base_buf_add_le64(out, (uint64_t)r->cmd.token_upto);
    base_buf_add_bytes(out, r->cmd.start_pkey);
}

void model_slices_put(const struct model_slices *slices, struct base_buf *out)
{
    base_buf_add_varint(out, slices->count);
    for (size_t i = 0; i < slices->count; i++) {
        base_buf_add_bytes(out, slices->ranges[i].lo);
        base_buf_add_bytes(out, slices->ranges[i].hi);
    }
}

/* A filter's operator is in the low bits of a byte, and its analysis in the others. */
enum { FILTER_OP_BITS = 4 };

static bool has_element(enum model_filter_op op)
{
    return model_filter_strip_not(op) == MODEL_FILTER_ENTRY || op == MODEL_FILTER_LIKE;
}

static void put_filter(const struct model_filter *filter, struct base_buf *out)
{
    base_buf_add_varint(out, filter->column);
    base_buf_add_u8(out, (uint8_t)(filter->op | filter->analysis << FILTER_OP_BITS));
    base_buf_add_bytes(out, filter->operand);
    if (has_element(filter->op))
        base_buf_add_bytes(out, filter->element);
}

static void put_rank(const struct model_rank_limit *rank, bool is_survey, struct base_buf *out)
{
    const struct model_nearest *nearest = rank->order.nearest;
    base_buf_add_u8(out, (uint8_t)((nearest ? RANK_NEAREST : 0) |
                                   (nearest && is_survey ? RANK_SURVEY : 0) |
                                   (rank->order.descending ? RANK_DESCENDING : 0) |
                                   (rank->keeps_ties ? RANK_KEEPS_TIES : 0) |
                                   (rank->omits_nulls ? RANK_OMITS_NULLS : 0)));
    base_buf_add_varint(out, rank->order.column);
    base_buf_add_varint(out, rank->count);
    if (!nearest)
        return;
    base_buf_add_u8(out, (uint8_t)nearest->metric);
    base_buf_add_varint(out, nearest->effort);
    base_buf_add_varint(out, nearest->dimensions * sizeof(float));
    model_nearest_add_query(nearest, out);
}

/* Appends the optional fields, unless all have their defaults. */
static void put_options(const struct model_command *r, struct base_buf *out)
{
    const int options = (r->cmd.live_only ? OPTION_LIVE_ONLY : 0) |
                        (r->is_survey && !r->rank.order.nearest ? OPTION_SURVEY : 0) |
                        (r->is_projected ? OPTION_COLUMNS : 0) |
                        (r->signature.len ? OPTION_SIGNATURE : 0) |
                        (r->has_content_digest ? OPTION_CONTENT_DIGEST : 0) |
                        (r->rank.count ? OPTION_RANK : 0) | (int)r->blocks << OPTION_BLOCKS_SHIFT;
    const bool has_options = options || r->agreement.scope;

    if (!r->cmd.unrepaired_s && !r->skip_paxos_wait && !has_options)
        return;
    base_buf_add_varint(out, base_zigzag(r->cmd.unrepaired_s));
    if (!has_options)
        return;

    base_buf_add_u8(out, (uint8_t)(options | (r->skip_paxos_wait ? OPTION_SKIP_PAXOS_WAIT : 0)));
    if (r->signature.len)
        base_buf_add_bytes(out, r->signature);
    if (r->is_projected) {
        base_buf_add_varint(out, r->cmd.column_count);
        for (size_t i = 0; i < r->cmd.column_count; i++)
            base_buf_add_varint(out, r->cmd.columns[i]);
    }
    if (r->rank.count)
        put_rank(&r->rank, r->is_survey, out);
    if (r->agreement.scope) {
        base_buf_add_varint(out, r->agreement.scope);
        base_buf_add_bytes(out, r->agreement.upto);
        base_buf_add_varint(out, r->agreement.gap_hash);
    }
}

int model_command_encode(const struct model_command *r, struct base_buf *out)
{
    uint8_t flags =
        (uint8_t)((r->digest ? MODEL_COMMAND_DIGEST : 0) | (r->cmd.pkey.len ? 0 : READ_RANGE) |
                  (r->cmd.reversed ? READ_REVERSED : 0) | (r->after_pkey.len ? READ_POSITION : 0) |
                  (r->limits.count_static_only ? READ_COUNT_STATIC_ONLY : 0) |
                  (r->by_index ? READ_BY_INDEX : 0) | (r->cmd.row_keys.len ? READ_ROW_KEYS : 0) |
                  (r->count ? READ_COUNT : 0) | (r->subrange_digests ? READ_SUBRANGE_DIGESTS : 0));

    /* A limit is encoded as its value plus one, so that "no limit" becomes 0 and takes one byte. */
    const uint64_t numbers[] = {
        base_zigzag(r->truncated_us),     base_zigzag(r->cmd.now_s), r->limits.rows_max + 1,
        r->limits.partition_rows_max + 1, r->limits.bytes_max + 1,   base_zigzag(r->gc_before_s),
    };

    base_buf_add_u8(out, flags);
    base_buf_add(out, r->cmd.table_id.bytes, sizeof r->cmd.table_id.bytes);
    put_key_range(r, out);
    model_slices_put(&r->cmd.slices, out);
    for (size_t i = 0; i < BASE_COUNT(numbers); i++)
        base_buf_add_varint(out, numbers[i]);

    if (r->by_index) {
        base_buf_add_varint(out, r->index_count);
        for (size_t i = 0; i < r->index_count; i++)
            put_filter(&r->index[i], out);
    }
    if (r->cmd.row_keys.len)
        base_buf_add_bytes(out, r->cmd.row_keys);
    if (r->after_pkey.len) {
        base_buf_add_bytes(out, r->after_pkey);
        base_buf_add_bytes(out, r->after_ckey);
        base_buf_add_varint(out, r->rows_before);
    }

    put_options(r, out);
    return base_buf_end(out);
}

/* Decoding of untrusted input. */

uint64_t model_command_classify(struct base_slice body, struct base_uuid *table_id)
{
    struct base_reader in = base_reader(body);
    uint8_t flags;

    if (!base_get_u8(&in, &flags) || !base_get_uuid(&in, table_id))
        return 0;
    return base_checksum(table_id, sizeof *table_id) + (flags & (READ_RANGE | READ_BY_INDEX));
}

bool model_command_is_scan(struct base_slice body)
{
    return body.len && (body.data[0] & (READ_RANGE | READ_BY_INDEX)) == READ_RANGE;
}

/* Returns whether `ckey` has a valid length and ends with a position byte. */
static bool is_valid_ckey(struct base_slice ckey)
{
    return model_ckey_is_valid(ckey, true) || model_ckey_is_valid(ckey, false);
}

/* Decodes the token range and start key if `range` is set, and otherwise the partition key. */
static bool get_key_range(struct base_reader *in, bool range, struct model_read *cmd)
{
    if (!range)
        return base_get_bytes(in, &cmd->pkey) && model_pkey_is_valid(cmd->pkey);
    if (!base_get_i64le(in, &cmd->token_after) || !base_get_i64le(in, &cmd->token_upto) ||
        !base_get_bytes(in, &cmd->start_pkey))
        return false;
    return cmd->token_after < cmd->token_upto && cmd->start_pkey.len <= MODEL_PKEY_LEN_MAX + 1;
}

/* Returns whether slice `i` is valid. Slices must ascend without overlapping, and only the
 * outermost bounds may be empty. */
static bool is_valid_slice(const struct model_range *ranges, size_t i, size_t count)
{
    struct base_slice lo = ranges[i].lo, hi = ranges[i].hi;
    if ((lo.len ? !is_valid_ckey(lo) : i > 0) || (hi.len ? !is_valid_ckey(hi) : i + 1 < count))
        return false;
    if (lo.len && hi.len && base_slice_compare(lo, hi) > 0)
        return false;
    if (i == 0)
        return true;
    int c = base_slice_compare(ranges[i - 1].hi, lo);
    return c < 0 || (c == 0 && lo.data[lo.len - 1] != MODEL_KEY_AT);
}

int model_slices_get(struct base_reader *in, struct base_arena *arena, struct model_slices *out)
{
    uint64_t count;
    if (!base_get_varint(in, &count) || count > base_reader_left(in) / 2)
        return BASE_E_CORRUPT;
    struct model_range *ranges = base_arena_alloc(arena, (size_t)(count + 1) * sizeof *ranges);
    if (!ranges)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < count; i++) {
        if (!base_get_bytes(in, &ranges[i].lo) || !base_get_bytes(in, &ranges[i].hi) ||
            !is_valid_slice(ranges, i, (size_t)count))
            return BASE_E_CORRUPT;
    }
    *out = (struct model_slices){ranges, (size_t)count};
    return BASE_OK;
}

/* Decodes the truncation time, the read time, the page limits and the tombstone purge time. */
static bool get_limits(struct base_reader *in, struct model_command *out)
{
    uint64_t rows, partition_rows, bytes;
    if (!base_get_zigzag(in, &out->truncated_us) || !base_get_zigzag(in, &out->cmd.now_s) ||
        !base_get_varint(in, &rows) || !base_get_varint(in, &partition_rows) ||
        !base_get_varint(in, &bytes) || !base_get_zigzag(in, &out->gc_before_s))
        return false;
    out->limits.rows_max = rows - 1; /* 0 wraps around to "no limit" */
    out->limits.partition_rows_max = partition_rows - 1;
    out->limits.bytes_max = bytes - 1;
    return out->cmd.now_s < NOW_MAX && out->cmd.now_s > -NOW_MAX && out->limits.rows_max > 0 &&
           out->limits.partition_rows_max > 0 && out->limits.bytes_max > 0;
}

static bool get_filter(struct base_reader *in, struct model_filter *filter)
{
    uint64_t column;
    uint8_t op;
    if (!base_get_varint(in, &column) || !base_get_u8(in, &op) ||
        !base_get_bytes(in, &filter->operand) || column > UINT32_MAX)
        return false;
    filter->column = (uint32_t)column;
    filter->op = (enum model_filter_op)(op & ((1u << FILTER_OP_BITS) - 1));
    filter->analysis = op >> FILTER_OP_BITS;
    return filter->op <= MODEL_FILTER_LIKE && filter->analysis <= MODEL_ANALYSIS_ALL &&
           (!has_element(filter->op) || base_get_bytes(in, &filter->element));
}

/* Decodes the filters. They are validated against the schema later, by model_filter_check(). */
static int get_filters(struct base_reader *in, struct base_arena *arena, struct model_command *out)
{
    uint64_t count;
    if (!base_get_varint(in, &count) || count == 0 || count > base_reader_left(in) / 3)
        return BASE_E_CORRUPT;
    struct model_filter *filters = base_arena_zalloc(arena, (size_t)count * sizeof *filters);
    if (!filters)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < count; i++)
        if (!get_filter(in, &filters[i]))
            return BASE_E_CORRUPT;
    out->index = filters;
    out->index_count = (size_t)count;
    return BASE_OK;
}

/* Decodes the list of row keys, which must be strictly ascending. */
static bool get_row_keys(struct base_reader *in, struct base_slice *out)
{
    struct base_slice pkey, ckey, pkey_before = {0}, ckey_before = {0};
    if (!base_get_bytes(in, out) || !out->len)
        return false;
    struct base_reader list = base_reader(*out);
    while (base_reader_left(&list)) {
        if (!base_get_bytes(&list, &pkey) || !base_get_bytes(&list, &ckey) ||
            !model_pkey_is_valid(pkey) || (ckey.len && !is_valid_ckey(ckey)))
            return false;
        int c = base_slice_compare(pkey_before, pkey);
        if (c > 0 || (c == 0 && base_slice_compare(ckey_before, ckey) >= 0))
            return false;
        pkey_before = pkey;
        ckey_before = ckey;
    }
    return true;
}

/* Decodes the position to resume after, which must lie within the command's partition or token
 * range. */
static bool get_position(struct base_reader *in, struct model_command *out)
{
    if (!base_get_bytes(in, &out->after_pkey) || !base_get_bytes(in, &out->after_ckey) ||
        !base_get_varint(in, &out->rows_before) || !model_pkey_is_valid(out->after_pkey) ||
        (out->after_ckey.len && !is_valid_ckey(out->after_ckey)))
        return false;
    if (out->cmd.pkey.len)
        return base_slice_equal(out->cmd.pkey, out->after_pkey);
    int64_t token = model_token_get(out->after_pkey.data);
    return token > out->cmd.token_after && token <= out->cmd.token_upto;
}

/* Decodes the ids of the requested columns, which must be strictly ascending. */
static int get_columns(struct base_reader *in, struct base_arena *arena, struct model_read *cmd)
{
    uint64_t count, id;
    if (!base_get_varint(in, &count) || count > base_reader_left(in))
        return BASE_E_CORRUPT;
    uint32_t *ids = base_arena_alloc(arena, (size_t)(count + 1) * sizeof *ids);
    if (!ids)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < count; i++) {
        if (!base_get_varint(in, &id) || id > UINT32_MAX || (i && id <= ids[i - 1]))
            return BASE_E_CORRUPT;
        ids[i] = (uint32_t)id;
    }
    cmd->columns = ids;
    cmd->column_count = (size_t)count;
    cmd->omits_values = true;
    return BASE_OK;
}

static int get_nearest(struct base_reader *in, struct base_arena *arena, struct model_order *order)
{
    uint8_t metric;
    uint64_t effort;
    struct base_slice query;
    if (!base_get_u8(in, &metric) || !base_get_varint(in, &effort) || !base_get_bytes(in, &query) ||
        !metric || metric > MODEL_METRIC_EUCLIDEAN || effort > MODEL_EFFORT_MAX)
        return BASE_E_CORRUPT;
    struct model_nearest *nearest = base_arena_alloc(arena, sizeof *nearest);
    if (!nearest)
        return BASE_E_NOMEM;
    const int rc = model_nearest_init(nearest, metric, (uint32_t)(query.len / sizeof(float)), query,
                                      arena, NULL);
    nearest->effort = (uint32_t)effort;
    order->nearest = nearest;
    return rc == BASE_E_INVALID ? BASE_E_CORRUPT : rc;
}

static int get_rank(struct base_reader *in, struct base_arena *arena, struct model_command *out)
{
    uint8_t flags;
    uint64_t column, count;
    if (!base_get_u8(in, &flags) || !base_get_varint(in, &column) || !base_get_varint(in, &count) ||
        column > UINT32_MAX || !count || count > MODEL_RANK_COUNT_MAX || out->after_pkey.len)
        return BASE_E_CORRUPT;
    out->rank = (struct model_rank_limit){
        .order = {.column = (uint32_t)column, .descending = flags & RANK_DESCENDING},
        .count = (uint32_t)count,
        .keeps_ties = flags & RANK_KEEPS_TIES,
        .omits_nulls = flags & RANK_OMITS_NULLS};
    out->is_survey |= (flags & RANK_SURVEY) != 0;
    if ((flags & ~(RANK_KEEPS_TIES | RANK_SURVEY)) == (RANK_NEAREST | RANK_OMITS_NULLS))
        return get_nearest(in, arena, &out->rank.order);
    return flags < RANK_NEAREST ? BASE_OK : BASE_E_CORRUPT;
}

static bool get_agreement(struct base_reader *in, struct model_command *out)
{
    struct model_agreement *a = &out->agreement;
    return base_get_varint(in, &a->scope) && base_get_bytes(in, &a->upto) &&
           base_get_varint(in, &a->gap_hash) && a->scope && model_position_is_valid(a->upto) &&
           out->cmd.pkey.len && out->cmd.slices.count == 1 && !out->cmd.unrepaired_s &&
           !(a->gap_hash && (out->blocks || out->after_pkey.len));
}

/* Decodes the optional fields at the end of the command. */
static int get_options(struct base_reader *in, struct base_arena *arena, struct model_command *out)
{
    uint64_t unrepaired;
    uint8_t options;
    if (!base_reader_left(in))
        return BASE_OK;

    if (!base_get_varint(in, &unrepaired))
        return BASE_E_CORRUPT;
    out->cmd.unrepaired_s = base_unzigzag(unrepaired);
    out->skip_paxos_wait = !unrepaired;

    if (!base_get_u8(in, &options))
        return BASE_OK;
    out->cmd.live_only = out->cmd.pkey.len && options & OPTION_LIVE_ONLY;
    out->is_survey = !out->cmd.pkey.len && options & OPTION_SURVEY;
    out->skip_paxos_wait = options & OPTION_SKIP_PAXOS_WAIT;
    out->is_projected = options & OPTION_COLUMNS;
    out->has_content_digest = options & OPTION_CONTENT_DIGEST;
    options &= (uint8_t)~OPTION_CONTENT_DIGEST;

    const int blocks = (options & ~(OPTION_RANK | OPTION_SIGNATURE)) >> OPTION_BLOCKS_SHIFT;
    if ((unrepaired && options != OPTION_SIGNATURE) || blocks > MODEL_PAGE_BLOCKS_ANY ||
        (!(options & ~OPTION_SKIP_PAXOS_WAIT) && !base_reader_left(in)))
        return BASE_E_CORRUPT;
    out->blocks = (enum model_page_blocks)blocks;
    if (out->has_content_digest && (!out->blocks || out->by_index || out->subrange_digests))
        return BASE_E_CORRUPT;

    if (options & OPTION_SIGNATURE && (!base_get_bytes(in, &out->signature) || !out->signature.len))
        return BASE_E_CORRUPT;
    if (out->is_projected)
        BASE_TRY(get_columns(in, arena, &out->cmd));
    if (options & OPTION_RANK)
        BASE_TRY(get_rank(in, arena, out));
    if (base_reader_left(in) && !get_agreement(in, out))
        return BASE_E_CORRUPT;
    return base_reader_left(in) ? BASE_E_CORRUPT : BASE_OK;
}

/* Decodes a command into `out`, which may be partly filled after a failure. */
static int get_command(struct base_reader *in, struct base_arena *arena, struct model_command *out)
{
    uint8_t flags;
    if (!base_get_u8(in, &flags) || !base_get_uuid(in, &out->cmd.table_id))
        return BASE_E_CORRUPT;

    /* READ_COUNT needs either READ_BY_INDEX or the digest flag. Together with the latter, it asks
     * for subrange digests. */
    out->by_index = flags & READ_BY_INDEX;
    out->subrange_digests = (flags & READ_SUBRANGE_DIGESTS) == READ_SUBRANGE_DIGESTS;
    out->count = (flags & READ_COUNT) && !out->subrange_digests;
    out->digest = (flags & MODEL_COMMAND_DIGEST) && !out->subrange_digests;
    if (((flags & READ_COUNT) && out->by_index == ((flags & MODEL_COMMAND_DIGEST) != 0)) ||
        (out->subrange_digests && !(flags & READ_RANGE)))
        return BASE_E_CORRUPT;

    if (!get_key_range(in, flags & READ_RANGE, &out->cmd))
        return BASE_E_CORRUPT;
    BASE_TRY(model_slices_get(in, arena, &out->cmd.slices));
    if (!get_limits(in, out))
        return BASE_E_CORRUPT;

    if (out->by_index)
        BASE_TRY(get_filters(in, arena, out));
    if (((flags & READ_ROW_KEYS) && !get_row_keys(in, &out->cmd.row_keys)) ||
        ((flags & READ_POSITION) && !get_position(in, out)))
        return BASE_E_CORRUPT;

    out->cmd.reversed = flags & READ_REVERSED;
    out->limits.count_static_only = flags & READ_COUNT_STATIC_ONLY;
    return get_options(in, arena, out);
}

int model_command_decode(struct base_slice body, struct base_arena *arena,
                         struct model_command *out, struct base_err *err)
{
    struct base_reader in = base_reader(body);
    *out = (struct model_command){.cmd = MODEL_READ_INIT};
    const int rc = get_command(&in, arena, out);
    if (rc != BASE_OK)
        *out = (struct model_command){0};
    return base_err_explain(err, rc, "decode read command");
}
