/* Translates encoded keys (model/type/key.h) into the conditions of a WHERE clause.
 *
 * A range bound is a prefix of the clustering values and a position before or after the rows with
 * that prefix. Values that both bounds share become equalities. One further value becomes a
 * comparison on its column. Several further values become a tuple comparison, which CQL evaluates
 * by value regardless of clustering order, so it cannot express a range over both ascending and
 * descending columns. */
#include "features/driver/driver_private.h"
#include "model/type/key.h"

static const struct model_column *clustering_column(const struct model_table *table, size_t i)
{
    return &table->columns[table->partition_key_count + i];
}

static int report_key_mismatch(const struct model_table *table, struct base_err *err)
{
    return base_err_set(err, BASE_E_CORRUPT, "%.*s.%.*s: a key does not match the table definition",
                        BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
}

int driveri_put_partition(struct driveri_statement *s, const struct model_table *table,
                          struct base_slice pkey, struct base_err *err)
{
    BASE_AUTO_ARENA(arena);
    struct base_buf key;
    size_t n = table->partition_key_count;
    base_buf_init_in_arena(&key, &arena, MODEL_PKEY_LEN_MAX);

    struct base_slice *values = base_arena_alloc(&arena, n * sizeof *values);
    int rc = values ? model_pkey_decode(pkey, &key, err) : base_err_no_memory(err, "key");
    s->has_token = rc == BASE_OK;
    s->token = s->has_token ? model_token_get(pkey.data) : 0;
    if (rc == BASE_OK)
        rc = model_pk_split(base_buf_view(&key), values, n, err);

    for (size_t i = 0; rc == BASE_OK && i < n; i++) {
        driveri_put_where(s);
        driveri_put_name(s, table->columns[i].name);
        driveri_put_text(s, " = ");
        driveri_put_value(s, values[i], false);
    }
    return rc;
}

/* A decoded range bound. Its values are stored in the statement's `bytes`. */
struct bound {
    struct driveri_value_ref *values;
    size_t count;
    uint8_t
        position; /* MODEL_KEY_BEFORE, MODEL_KEY_AT or MODEL_KEY_AFTER; 0 if the bound is open. */
};

/* Decodes a clustering key or a range bound, and appends its values to s->bytes. */
static int decode_bound(struct driveri_statement *s, struct base_arena *arena,
                        const struct model_table *table, struct base_slice ckey, struct bound *out,
                        struct base_err *err)
{
    size_t max = table->clustering_count;
    struct base_reader in = base_reader(ckey);
    *out = (struct bound){.values = base_arena_alloc(arena, (max + 1) * sizeof *out->values)};
    if (!out->values)
        return base_err_no_memory(err, "range");

    while (base_reader_left(&in)) {
        /* Only a position byte may follow the last value, and any column will do to read that. */
        const struct model_column *column =
            out->count < max ? clustering_column(table, out->count) : table->columns;
        size_t at = s->bytes.len;
        bool empty;
        BASE_TRY(model_ckey_get(column->type, column->descending, &in, &s->bytes, &empty,
                                &out->position, err));

        if (out->position)
            return BASE_OK;
        if (out->count == max)
            return report_key_mismatch(table, err);
        out->values[out->count++] =
            (struct driveri_value_ref){at, s->bytes.len - at, CQL_VALUE_SET};
    }
    return BASE_OK;
}

static bool is_same_value(const struct driveri_statement *s, struct driveri_value_ref a,
                          struct driveri_value_ref b)
{
    return base_slice_equal(base_slice(s->bytes.data + a.at, a.len),
                            base_slice(s->bytes.data + b.at, b.len));
}

/* Appends the names of the clustering columns [from, upto), in parentheses if `tuple` is set. */
static void put_names(struct driveri_statement *s, const struct model_table *table, size_t from,
                      size_t upto, bool tuple)
{
    for (size_t i = from; i < upto; i++) {
        driveri_put_text(s, i > from ? ", " : tuple ? "(" : "");
        driveri_put_name(s, clustering_column(table, i)->name);
    }
    driveri_put_text(s, tuple ? ")" : "");
}

static void put_values(struct driveri_statement *s, const struct bound *bound, size_t from,
                       bool tuple)
{
    for (size_t i = from; i < bound->count; i++) {
        driveri_put_text(s, i > from ? ", " : tuple ? "(" : "");
        driveri_put_value_ref(s, bound->values[i]);
    }
    driveri_put_text(s, tuple ? ")" : "");
}

/* Appends the comparison for a lower or upper bound, starting at clustering column `from`. Appends
 * nothing if the bound has no value there. */
static void put_bound(struct driveri_statement *s, const struct model_table *table,
                      const struct bound *bound, size_t from, bool lower, bool tuple)
{
    if (bound->count <= from)
        return;
    bool greater = lower != clustering_column(table, from)->descending;
    bool strict = bound->position == (lower ? MODEL_KEY_AFTER : MODEL_KEY_BEFORE);
    driveri_put_where(s);
    put_names(s, table, from, bound->count, tuple);
    driveri_put_text(s, greater ? strict ? " > " : " >= " : strict ? " < " : " <= ");
    put_values(s, bound, from, tuple);
}

/* Truncates a bound to one value after the shared prefix, and makes it inclusive. */
static void widen_bound(struct bound *bound, size_t shared, bool lower)
{
    if (bound->count > shared + 1) {
        bound->count = shared + 1;
        bound->position = lower ? MODEL_KEY_BEFORE : MODEL_KEY_AFTER;
    }
}

static size_t count_shared_values(const struct driveri_statement *s, const struct bound *lo,
                                  const struct bound *hi)
{
    size_t n = 0;
    while (n < lo->count && n < hi->count && is_same_value(s, lo->values[n], hi->values[n]))
        n++;
    return n;
}

/* Returns true if the bounds need tuples of both ascending and descending columns. */
static bool needs_widening(const struct model_table *table, const struct bound *lo,
                           const struct bound *hi, size_t shared)
{
    const size_t deepest = lo->count > hi->count ? lo->count : hi->count;
    for (size_t i = 1; deepest > shared + 1 && i < deepest; i++)
        if (clustering_column(table, i)->descending != clustering_column(table, 0)->descending)
            return true;
    return false;
}

/* Appends the conditions for both bounds. `exact` is as for driveri_put_range(). */
static int put_bounds(struct driveri_statement *s, const struct model_table *table,
                      struct bound *lo, struct bound *hi, bool exact, struct base_err *err)
{
    const size_t shared = count_shared_values(s, lo, hi),
                 deepest = lo->count > hi->count ? lo->count : hi->count;
    if (exact && deepest == 0 && table->clustering_count && table->static_count)
        return base_err_set(err, BASE_E_INVALID,
                            "%.*s.%.*s: cannot delete all rows but keep the static columns in CQL; "
                            "add a bound on a clustering column",
                            BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));

    bool tuple = deepest > shared + 1;
    const bool mixed = needs_widening(table, lo, hi, shared);
    if (mixed && exact)
        return base_err_set(err, BASE_E_INVALID,
                            "%.*s.%.*s: cannot express this range in CQL because it spans both "
                            "ascending and descending clustering columns",
                            BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
    if (mixed) {
        widen_bound(lo, shared, true);
        widen_bound(hi, shared, false);
        tuple = false;
    }

    /* The values that both bounds share become equality conditions. */
    size_t from = tuple ? 0 : shared; /* tuples begin at the first column */
    for (size_t i = 0; i < from; i++) {
        driveri_put_where(s);
        driveri_put_name(s, clustering_column(table, i)->name);
        driveri_put_text(s, " = ");
        driveri_put_value_ref(s, lo->values[i]);
    }

    put_bound(s, table, lo, from, true, tuple);
    put_bound(s, table, hi, from, false, tuple);
    return BASE_OK;
}

int driveri_put_range(struct driveri_statement *s, const struct model_table *table,
                      const struct model_range *range, bool exact, struct base_err *err)
{
    BASE_AUTO_ARENA(arena);
    struct bound lo, hi;
    BASE_TRY(decode_bound(s, &arena, table, range->lo, &lo, err));
    BASE_TRY(decode_bound(s, &arena, table, range->hi, &hi, err));
    return put_bounds(s, table, &lo, &hi, exact, err);
}

int driveri_find_widened_slice(struct driveri_statement *s, const struct model_table *table,
                               const struct model_slices *slices, bool *found, struct base_err *err)
{
    const size_t len = s->bytes.len;
    BASE_AUTO_ARENA(arena);
    struct bound lo, hi;
    int rc = BASE_OK;
    *found = false;
    for (size_t i = 0; rc == BASE_OK && !*found && i < slices->count; i++) {
        rc = decode_bound(s, &arena, table, slices->ranges[i].lo, &lo, err);
        if (rc == BASE_OK)
            rc = decode_bound(s, &arena, table, slices->ranges[i].hi, &hi, err);
        *found = rc == BASE_OK && needs_widening(table, &lo, &hi, count_shared_values(s, &lo, &hi));
        s->bytes.len = len;
    }
    return rc;
}

int driveri_put_rows(struct driveri_statement *s, const struct model_table *table,
                     const struct model_range *ranges, size_t count, struct base_err *err)
{
    size_t n = table->clustering_count, rounded = 1;
    BASE_AUTO_ARENA(arena);
    struct bound row;
    int rc = BASE_OK;
    /* Pad to a power of two with the last key, to limit the number of distinct texts. */
    while (rounded < count)
        rounded *= 2;

    driveri_put_where(s);
    put_names(s, table, 0, n, n > 1);
    driveri_put_text(s, " IN ");

    for (size_t i = 0; rc == BASE_OK && i < rounded; i++) {
        if (i < count)
            rc = decode_bound(s, &arena, table, ranges[i].lo, &row, err);
        driveri_put_text(s, i ? ", " : "(");
        if (rc == BASE_OK && row.count != n)
            rc = report_key_mismatch(table, err);
        if (rc == BASE_OK)
            put_values(s, &row, 0, n > 1);
    }

    driveri_put_text(s, ")");
    return rc;
}

int driveri_put_partitions(struct driveri_statement *s, const struct model_table *table,
                           struct base_reader *keys, size_t max, size_t *count,
                           struct base_err *err)
{
    struct base_slice pkey, ckey;
    BASE_AUTO_BUF(key, MODEL_PKEY_LEN_MAX);
    size_t n = 0, rounded = 1;
    int rc = BASE_OK;
    BASE_ASSERT(table->partition_key_count == 1);

    driveri_put_where(s);
    driveri_put_name(s, table->columns[0].name);
    driveri_put_text(s, " IN ");

    for (; rc == BASE_OK && n < max && base_reader_left(keys); n++) {
        if (!base_get_bytes(keys, &pkey) || !base_get_bytes(keys, &ckey))
            rc = report_key_mismatch(table, err);
        base_buf_reset(&key);
        if (rc == BASE_OK)
            rc = model_pkey_decode(pkey, &key, err);
        driveri_put_text(s, n ? ", " : "(");
        driveri_put_value(s, base_buf_view(&key), false);
    }
    *count = n;

    /* Pad to a power of two with the last key, to limit the number of distinct texts. */
    while (rounded < n)
        rounded *= 2;
    for (; rc == BASE_OK && s->rc == BASE_OK && n < rounded; n++) {
        driveri_put_text(s, ", ");
        driveri_put_value_ref(s, s->value_refs[s->count - 1]);
    }

    driveri_put_text(s, ")");
    return rc;
}
