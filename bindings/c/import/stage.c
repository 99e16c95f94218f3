/* The first pass of a load, which converts and checks the rows and keeps them in the spool. */
#include "bindings/c/import/load.h"

#include <math.h>

#include "base/checksum.h"
#include "bindings/c/import/spool.h"
#include "model/row/nearest.h"
#include "model/row/row.h"
#include "model/schema/constraint.h"
#include "model/schema/sql_definition.h"
#include "model/type/arith.h"
#include "model/type/key.h"

/* A cluster receives each block as one write, so its size bounds the rows that are in doubt after a
 * failure. */
enum { BLOCK_SIZE = 2 << 20, CLUSTER_BLOCK_SIZE = 256 << 10 };
enum { STATIC_TIMES_SIZE_MAX = 256 << 20 };
#define PRESENT_S (5 * 365 * 86400.0) /* a time that is this close counts as the present */

struct stager {
    struct capi_load *load;
    int64_t index;            /* of the row in its batch */
    struct base_slice column; /* the name of the column that has failed, if any */
    struct base_slice *parts; /* the values of the partition key */
    struct base_buf block, value, pk, key, originals;
    size_t pkey_len; /* in `key`, where the ckey follows */
    /* The first clustering column that is NULL, and whether the row has other values. */
    const struct capi_target *null_key;
    bool has_row_value, has_static_value;
    uint64_t static_hash;
    int64_t ttl, ts;
    bool is_strict; /* the table exists, and is strict */
};

static int fail(struct stager *s, struct base_slice column, const char *text)
{
    s->column = column;
    return base_err_set(s->load->err, BASE_E_INVALID, "%s", text);
}

static int fail_null_key(struct stager *s, const struct capi_target *target)
{
    return fail(s, target->field->name,
                "a primary key column cannot be NULL: fill or drop such rows");
}

static bool is_nan(const struct model_type *type, struct base_slice value)
{
    return value.len && ((type->kind == MODEL_TYPE_DOUBLE && isnan(model_double_get(value))) ||
                         (type->kind == MODEL_TYPE_FLOAT && isnan(model_float_get(value))));
}

/* Applies the constraints of a column to a value, and widens its Arrow type. */
static int check_value(struct capi_load *load, const struct capi_target *target,
                       struct base_slice value)
{
    const struct model_column *column = &target->column;
    if (target->constrained)
        BASE_TRY(model_check_value(load->table, target->constrained, value, NULL, load->err));
    if (target->is_finite)
        BASE_TRY(
            model_nearest_check(MODEL_METRIC_EUCLIDEAN, column->type->dimension, value, load->err));
    if (target->refuses_nan && is_nan(column->type, value))
        return base_err_set(
            load->err, BASE_E_INVALID,
            "SQL reads NaN as NULL, which this column cannot be: fill or drop such rows");
    if (!target->arrow_type)
        return BASE_OK;

    const int rc = capi_widen(target->arrow_type, &load->arena, value, &load->has_changed_types);
    if (rc == BASE_E_CONDITION && column->type->kind == MODEL_TYPE_TIME)
        return base_err_set(load->err, BASE_E_INVALID,
                            "the value does not fit TIME(6): round it, or use a wider type");
    return rc != BASE_E_CONDITION
               ? rc
               : base_err_set(
                     load->err, BASE_E_INVALID,
                     "the value does not fit DECIMAL(%d,%d): round it, or use a wider type",
                     target->arrow_type->format.precision, target->arrow_type->format.scale);
}

static inline int put_value(struct stager *s, const struct capi_target *target,
                            struct base_buf *out, bool *is_null)
{
    *is_null = false;
    if (!target->field)
        return base_buf_put_slice(out, target->default_value);
    const size_t start = out->len;
    const struct model_type *type =
        target->arrow_type ? target->arrow_type->cql : target->column.type;
    int rc = capi_convert(target->field, s->index, type, s->is_strict, out, is_null, s->load->err);
    if (rc == BASE_OK && !*is_null &&
        (target->constrained || target->is_finite || target->refuses_nan || target->arrow_type))
        rc = check_value(s->load, target, base_slice(out->data + start, out->len - start));
    if (rc != BASE_OK)
        s->column = target->field->name;
    return *is_null && target->is_not_null
               ? fail(s, target->field->name, "NOT NULL constraint failed")
               : rc;
}

static int build_pkey(struct stager *s)
{
    const struct capi_load *load = s->load;
    bool is_null;

    s->value.len = s->pk.len = s->key.len = 0;
    for (size_t i = 0; i < load->partition_key_count; i++) {
        const size_t start = s->value.len;
        BASE_TRY(put_value(s, &load->targets[i], &s->value, &is_null));
        if (is_null)
            return fail_null_key(s, &load->targets[i]);
        s->parts[i].len = s->value.len - start;
    }

    for (size_t i = 0, at = 0; i < load->partition_key_count; at += s->parts[i++].len)
        s->parts[i].data = s->value.data + at;

    if (load->partition_key_count == 1 && s->value.len == 0)
        return fail(s, load->targets[0].column.name,
                    "a partition key cannot be empty: fill or drop such rows");
    const bool is_plain = load->partition_key_count == 1 && s->value.len <= MODEL_KEY_LEN_MAX;
    if (!is_plain)
        BASE_TRY(model_pk_compose(s->parts, load->partition_key_count, &s->pk, load->err));

    BASE_TRY(model_pkey_put(base_buf_view(is_plain ? &s->value : &s->pk), &s->key));
    s->pkey_len = s->key.len;
    return BASE_OK;
}

static int build_ckey(struct stager *s)
{
    const struct capi_load *load = s->load;
    bool is_exact = true, is_null;
    size_t len = 0;
    s->originals.len = 0;
    s->null_key = NULL;

    for (size_t i = load->partition_key_count; i < load->key_count; i++) {
        const struct capi_target *target = &load->targets[i];
        s->value.len = 0;
        BASE_TRY(put_value(s, target, &s->value, &is_null));
        if (is_null) {
            s->null_key = s->null_key ? s->null_key : target;
            continue;
        }

        const struct base_slice value = base_buf_view(&s->value);
        BASE_TRY(model_key_check_length(len += value.len, load->err));
        BASE_TRY(model_ckey_put(target->column.type, target->column.descending, value, &s->key,
                                &is_exact, load->err));
        BASE_TRY(base_buf_put_bytes(&s->originals, value));
    }

    if (is_exact)
        s->originals.len = 0;
    if (!s->null_key)
        return model_ckey_end(MODEL_KEY_AT, &s->key);
    return s->key.len == s->pkey_len ? BASE_OK : fail_null_key(s, s->null_key);
}

/* Reads a TTL or a write time into *out, which stays unchanged for a NULL. */
static int get_time(struct stager *s, const struct capi_source *field, int64_t min, int64_t max,
                    const char *rule, int64_t *out)
{
    const struct capi_target target = {.column.type = model_type_scalar(MODEL_TYPE_BIGINT),
                                       .field = field};
    bool is_null;
    s->value.len = 0;
    BASE_TRY(put_value(s, &target, &s->value, &is_null));
    if (is_null)
        return BASE_OK;
    *out = (int64_t)base_get_be64(s->value.data);
    const double n = (double)*out, now_s = (double)node_now_s(s->load->op.node);
    const bool has_wrong_unit = fabs(n - now_s) < PRESENT_S || fabs(n / 1000 - now_s) < PRESENT_S;
    return *out < min || *out > max || has_wrong_unit ? fail(s, field->name, rule) : BASE_OK;
}

static int put_times(struct stager *s)
{
    const struct capi_load *load = s->load;
    s->ttl = 0;
    s->ts = MODEL_TS_NONE;

    if (load->ttl) {
        BASE_TRY(get_time(s, load->ttl, 0, MODEL_TTL_MAX,
                          "a TTL must be a number of seconds, up to 20 years", &s->ttl));
        BASE_TRY(base_buf_put_varint(&s->block, (uint64_t)s->ttl));
    }

    if (!load->writetime)
        return BASE_OK;
    BASE_TRY(get_time(s, load->writetime, MODEL_TS_UNKNOWN + 1, INT64_MAX,
                      "a write time must be microseconds since 1970", &s->ts));

    const struct model_table planned = {.keyspace = load->keyspace, .name = load->name};
    if (s->ts != MODEL_TS_NONE)
        BASE_TRY(node_timestamp_check(load->op.node, load->table ? load->table : &planned, s->ts,
                                      load->err));
    return base_buf_put_varint(&s->block, base_zigzag(s->ts));
}

/* Appends a value outside the key. It is converted in place, and moved if its length is long. */
static int put_cell(struct stager *s, const struct capi_target *target)
{
    struct base_buf *out = &s->block;
    const size_t start = out->len;
    uint8_t head[BASE_VARINT_LEN_MAX];
    bool is_null;

    BASE_TRY(base_buf_put_u8(out, 0));
    BASE_TRY(put_value(s, target, out, &is_null));
    const size_t len = out->len - start - 1;

    if (target->is_not_null && model_type_is_multicell(target->column.type) &&
        model_type_is_collection(target->column.type) && len == 4)
        return fail(s, target->column.name,
                    "NOT NULL constraint failed: an empty collection is NULL unless it is frozen");

    out->data[start] = (uint8_t)(len + !is_null);
    if (len + 1 >= 0x80) {
        const size_t head_len = (size_t)(base_put_varint(head, len + 1) - head);
        BASE_TRY(base_buf_reserve(out, head_len));
        memmove(out->data + start + head_len, out->data + start + 1, len);
        memcpy(out->data + start, head, head_len);
        out->len += head_len - 1;
    }

    if (target->column.kind == MODEL_COLUMN_STATIC) {
        s->static_hash = base_checksum_seeded(out->data + start, out->len - start, s->static_hash);
        s->has_static_value |= !is_null;
    } else {
        s->has_row_value |= !is_null;
    }
    return BASE_OK;
}

struct capi_static_times *capi_find_static_times(struct capi_load *load, struct base_slice pkey)
{
    BASE_HASH_FOREACH_MATCH (struct capi_static_times, times, &load->static_times,
                             base_get_le64(pkey.data), entry)
        if (base_slice_equal(times->pkey, pkey))
            return times;
    return NULL;
}

/* Makes the static values of the partition last as long as this row. */
static int extend_static_times(struct stager *s, struct base_slice pkey)
{
    struct capi_load *load = s->load;
    if (load->arena.size_bytes > STATIC_TIMES_SIZE_MAX)
        return base_err_set(load->err, BASE_E_LIMIT,
                            "too many partitions have static values with their own times: write "
                            "the frame in parts");

    struct capi_static_times *times = capi_find_static_times(load, pkey);
    if (!times) {
        if (!(times = base_arena_alloc(&load->arena, sizeof *times)))
            return BASE_E_NOMEM;
        *times = (struct capi_static_times){.ts = s->ts, .ttl = (int32_t)s->ttl};
        base_hash_insert(&load->static_times, &times->entry, base_get_le64(pkey.data));
        return base_arena_copy(&load->arena, pkey, &times->pkey);
    }

    if (times->ttl && (!s->ttl || s->ttl > times->ttl))
        times->ttl = (int32_t)s->ttl;
    if (times->ts != MODEL_TS_NONE && (s->ts == MODEL_TS_NONE || s->ts > times->ts))
        times->ts = s->ts;
    return BASE_OK;
}

static int stage_row(struct stager *s)
{
    struct capi_load *load = s->load;
    const size_t start = s->block.len;

    BASE_TRY(build_pkey(s));
    BASE_TRY(build_ckey(s));
    const struct base_slice pkey = base_slice(s->key.data, s->pkey_len);

    BASE_TRY(
        base_buf_reserve(&s->block, 4 + 3 * BASE_VARINT_LEN_MAX + s->key.len + s->originals.len));
    uint8_t *p = base_put_bytes(s->block.data + start + 4, pkey);
    p = base_put_bytes(p, base_slice(s->key.data + pkey.len, s->key.len - pkey.len));
    s->block.len = (size_t)(base_put_bytes(p, base_buf_view(&s->originals)) - s->block.data);
    BASE_TRY(put_times(s));

    s->has_row_value = s->has_static_value = false;
    s->static_hash = 0;
    for (size_t i = load->key_count; i < load->target_count; i++)
        BASE_TRY(put_cell(s, &load->targets[i]));
    base_put_le32(s->block.data + start, (uint32_t)(s->block.len - start - 4));

    if (s->null_key && (s->has_row_value || !s->has_static_value))
        return fail_null_key(s, s->null_key);
    if (!s->has_row_value && !s->null_key && !load->first_bare_row)
        load->first_bare_row = load->row_count + 1;

    BASE_TRY(
        capi_spool_add_key(load->spool, base_buf_view(&s->key), 0, load->row_count, load->err));
    if (!load->has_statics)
        return BASE_OK;

    if (load->ttl || load->writetime)
        BASE_TRY(extend_static_times(s, pkey));
    s->key.len = pkey.len;
    BASE_TRY(model_ckey_end(MODEL_KEY_STATIC, &s->key));
    return capi_spool_add_key(load->spool, base_buf_view(&s->key), s->static_hash | 1,
                              load->row_count, load->err);
}

static int end_block(struct stager *s)
{
    if (s->block.len)
        BASE_TRY(capi_spool_add_block(s->load->spool, base_buf_view(&s->block), s->load->err));
    base_buf_reset(&s->block);
    return capi_report_progress(s->load, 0);
}

/* Adds the values of a batch's dictionary to the column's, in their order and even if no row has
 * them. An invalid one is an error only in a row. */
static int add_categories(struct stager *s, const struct capi_target *target)
{
    const struct capi_source *values = target->field->dictionary;
    for (int64_t i = 0; target->arrow_type->dictionary && i < values->array->length; i++) {
        bool is_null;
        s->value.len = 0;
        if (capi_convert(values, i, target->column.type, s->is_strict, &s->value, &is_null, NULL) ==
                BASE_OK &&
            !is_null)
            BASE_TRY(capi_widen(target->arrow_type, &s->load->arena, base_buf_view(&s->value),
                                &s->load->has_changed_types));
    }
    return BASE_OK;
}

static int stage_batch(struct stager *s, const struct ArrowArray *batch)
{
    struct capi_load *load = s->load;
    BASE_TRY(capi_bind_batch(&load->frame, batch, load->err));
    for (const struct capi_target *t = load->targets; t < load->targets + load->target_count; t++)
        if (t->arrow_type && t->field->dictionary)
            BASE_TRY(add_categories(s, t));

    for (s->index = batch->offset; s->index < batch->offset + batch->length; s->index++) {
        const int rc = stage_row(s);
        if (rc != BASE_OK)
            return base_err_set(load->err, rc, "row %llu%s%.*s: %s",
                                (unsigned long long)load->row_count,
                                s->column.len ? ", column " : "", BASE_SLICE_ARG(s->column),
                                base_err_message(load->err, rc));
        load->row_count++;
        if (s->block.len >= (load->is_atomic ? BLOCK_SIZE : CLUSTER_BLOCK_SIZE))
            BASE_TRY(end_block(s));
    }
    return capi_report_progress(load, 0);
}

static int check_conflicts(struct capi_load *load)
{
    struct capi_conflict first = {0};
    for (size_t i = 0; i < CAPI_SPOOL_BUCKETS; i++) {
        BASE_TRY(capi_spool_find_conflict(load->spool, i, &first, load->err));
        BASE_TRY(capi_report_progress(load, 0));
    }
    if (!first.row)
        return BASE_OK;
    return base_err_set(
        load->err, BASE_E_INVALID,
        first.has_content
            ? "row %llu has other static values than row %llu, which is in the same partition"
            : "row %llu duplicates the primary key of row %llu: drop the duplicates, or add a "
              "column to the key",
        (unsigned long long)first.row, (unsigned long long)first.earlier_row);
}

int capi_stage_rows(struct capi_load *load, struct ArrowArrayStream *stream)
{
    struct stager s = {.load = load,
                       .is_strict = load->table && model_table_is_strict(load->table),
                       .column = BASE_SLICE_LIT("")};
    struct base_buf *const buffers[] = {&s.block, &s.value, &s.pk, &s.key, &s.originals};
    for (size_t i = 0; i < BASE_COUNT(buffers); i++)
        base_buf_init(buffers[i], CAPI_ROW_SIZE_MAX);

    s.parts = base_arena_alloc(&load->arena, load->partition_key_count * sizeof *s.parts);
    int rc = s.parts ? base_buf_reserve(&s.value, 1) : BASE_E_NOMEM;

    while (rc == BASE_OK) {
        struct ArrowArray batch = {0};
        rc = capi_check_stream(stream, stream->get_next(stream, &batch), load->err);
        if (rc != BASE_OK || !batch.release)
            break;
        rc = stage_batch(&s, &batch);
        batch.release(&batch);
    }
    if (rc == BASE_OK)
        rc = end_block(&s);

    for (size_t i = 0; i < BASE_COUNT(buffers); i++)
        base_buf_fini(buffers[i]);
    return rc == BASE_OK ? check_conflicts(load) : rc;
}
