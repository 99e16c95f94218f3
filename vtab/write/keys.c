/* Builds the key of a new row, splits the key of an old one, and reads the row that has a key.
 *
 * A key consists of `pkey`, which is the token and the partition key, and of the clustering key
 * `ckey`. An empty `ckey` stands for the partition's static row. The hidden column ringlet_key
 * holds both. Building a key reads from the table only if one of its NUMERIC values is zero. */
#include "vtab/write/write.h"

#include "base/consistency.h"
#include "model/type/key.h"

#define NEGATIVE_ZEROS_MAX 4 /* of one key; each doubles the keys that are looked for */

/* Reading the existing row. */

/* Completes `cmd` and opens a read of the row in `range`, or of the partition's first row if the
 * bounds are empty. `cmd` and `range` must outlive the read. */
static int open_row_read(struct vtabi_write *w, struct base_slice pkey,
                         const struct model_range *range, struct model_read *cmd,
                         struct node_read **read)
{
    const int consistency = w->consistency == BASE_CL_ANY ? BASE_CL_ONE : w->consistency;
    cmd->table_id = w->schema->id;
    cmd->epoch = w->binding->schema->epoch;
    cmd->pkey = pkey;
    cmd->slices = range->lo.len ? (struct model_slices){range, 1} : model_slices_all;
    cmd->row_limit = 1;
    return node_read_open(w->table->site->session, w->schema, cmd, consistency, read, w->err);
}

int vtabi_probe(struct vtabi_write *w, struct base_slice pkey, struct base_slice ckey,
                int64_t now_s, struct model_live_row *live, bool *found)
{
    struct vtabi_site *site = w->table->site;
    struct model_read *cmd = &site->probe_cmd; /* the command and range must outlive this call */

    site->probe_range = (struct model_range){ckey, ckey};
    *cmd = MODEL_READ_INIT;
    cmd->times = true; /* if the row moves, its cells keep their expiry times */
    const enum node_protection protection = node_txn_get_protection(site->session, w->schema);
    cmd->prefers_own_writes = !w->has_writetime && (protection == NODE_PROTECT_RECORD ||
                                                    protection == NODE_PROTECT_VALUES);
    cmd->now_s = now_s;

    int rc = open_row_read(w, pkey, &site->probe_range, cmd, &site->probe);
    site->is_probe_open = rc == BASE_OK;

    if (rc == BASE_OK)
        rc = node_read_next(site->probe, live, w->err);
    *found = rc == BASE_OK && live->pkey.len && (ckey.len || live->static_row.len);
    return rc; /* the read stays open until vtabi_close_probe() */
}

void vtabi_close_probe(struct vtabi_write *w)
{
    if (w->table->site->is_probe_open)
        node_read_close(w->table->site->probe);
    w->table->site->is_probe_open = false;
}

/* The new key. */

/* Appends the value of a key column of the new row to the writer's `value` buffer. If the statement
 * does not assign the column, the value comes from the old row. */
static int put_key_value(struct vtabi_write *w, int column)
{
    const struct model_column *c = vtabi_write_get_column(w, column);
    struct model_sql_value sql;
    struct base_slice value;
    uint8_t scratch[sizeof(uint64_t)];

    if (w->old && !vtabi_is_assigned(w, column)) {
        bool present;
        BASE_TRY(vtabi_row_get_value(w->old, c, &value, &present, w->err));
        return base_buf_put_slice(&w->writer->value, value);
    }

    /* NUMERIC has only one zero. */
    const bool is_numeric =
        w->table->declared[column - w->table->first_user_column].format == SQL_FORMAT_NUMBER;
    if (!is_numeric && vtabi_value_serialize_quick(
                           w->argv[column], vtabi_get_sql_type(w->binding, c), scratch, &value))
        return base_buf_put_slice(&w->writer->value, value);

    vtabi_get_new_value(w, column, &sql);
    if (sql.kind == MODEL_SQL_NULL) {
        base_err_set(w->err, BASE_E_INVALID, "%s",
                     c->kind == MODEL_COLUMN_PARTITION_KEY
                         ? "a partition key column cannot be NULL; supply a value. For generated "
                           "keys, " SQL_KEY_ADVICE
                         : "a clustering column cannot be NULL; supply a value");
        return vtabi_refuse_missing_key(w, vtabi_wrap_write_error(w, column, BASE_E_INVALID));
    }

    struct base_buf *out = &w->writer->value;
    const size_t start = out->len;
    const int rc = vtabi_serialize_new_value(w, column, &sql);
    if (rc != BASE_OK)
        return vtabi_wrap_write_error(w, column, rc);

    if (is_numeric && c->type->kind == MODEL_TYPE_DOUBLE && out->len == start + sizeof(double) &&
        !base_get_be64(out->data + start) && w->zero_count < NEGATIVE_ZEROS_MAX)
        out->data[start] = (uint8_t)((w->negative_zeros >> w->zero_count++ & 1) << 7);
    return BASE_OK;
}

/* Builds the new row's partition key in the writer: serialized in `pk`, and with its token in
 * `pkey`. */
static int build_pkey(struct vtabi_write *w)
{
    struct vtabi_writer *b = w->writer;
    size_t n = w->schema->partition_key_count;
    struct base_slice inline_values[8], *values = inline_values;
    int rc = BASE_OK;

    if (n > BASE_COUNT(inline_values) && !(values = sqlite3_malloc64(n * sizeof values[0])))
        return BASE_E_NOMEM;

    /* The buffer may move as it grows, so the slices get their addresses when it is complete. */
    base_buf_reset(&b->value);
    for (size_t i = 0, from = 0; rc == BASE_OK && i < n; i++, from = b->value.len) {
        rc = put_key_value(w, w->binding->partition[i]);
        values[i].len = b->value.len - from;
    }
    for (size_t i = 0, from = 0; rc == BASE_OK && i < n; from += values[i++].len)
        values[i].data = b->value.data + from;

    base_buf_reset(&b->pk);
    base_buf_reset(&b->pkey);
    if (rc == BASE_OK) {
        rc = model_pk_compose(values, n, &b->pk, w->err);
        if (rc == BASE_OK)
            rc = model_pkey_put(base_buf_view(&b->pk), &b->pkey);
        else
            rc = base_err_wrap(w->err, rc, "%s", w->table->name);
    }

    if (values != inline_values)
        sqlite3_free(values);
    return rc;
}

/* Builds the new row's clustering key. If its encoding is lossy, as for the decimal 1.50, also
 * keeps the values as written in `originals`. */
static int build_ckey(struct vtabi_write *w)
{
    struct vtabi_writer *b = w->writer;
    bool exact = true;
    size_t len = 0;

    base_buf_reset(&b->ckey);
    base_buf_reset(&b->originals);
    for (size_t i = 0; i < w->schema->clustering_count; i++) {
        int column = w->binding->clustering[i];
        const struct model_column *c = vtabi_write_get_column(w, column);
        base_buf_reset(&b->value);
        BASE_TRY(put_key_value(w, column));
        len += b->value.len;
        BASE_TRY(model_key_check_length(len, w->err));

        const int rc = model_ckey_put(c->type, c->descending, base_buf_view(&b->value), &b->ckey,
                                      &exact, w->err);
        if (rc != BASE_OK)
            return vtabi_wrap_write_error(w, column, rc);
        BASE_TRY(base_buf_put_bytes(&b->originals, base_buf_view(&b->value)));
    }

    if (exact)
        base_buf_reset(&b->originals);
    return model_ckey_end(MODEL_KEY_AT, &b->ckey);
}

/* Builds the key with -0.0 for each zero whose bit is set in `negative_zeros`. The partition key's
 * zeros have the lowest bits. */
static int build_signed_key(struct vtabi_write *w, bool is_static, unsigned negative_zeros)
{
    w->zero_count = 0;
    w->negative_zeros = negative_zeros;
    base_buf_reset(&w->writer->ckey);
    BASE_TRY(build_pkey(w));
    return is_static ? BASE_OK : build_ckey(w);
}

/* Builds a key as build_signed_key() does, and sets *found if that row exists, or anything in that
 * partition if `is_static` is set. A role that may not read the table finds nothing. Unlike
 * vtabi_probe(), it leaves w->old valid. */
static int find_signed_key(struct vtabi_write *w, bool is_static, unsigned negative_zeros,
                           bool *found)
{
    BASE_TRY(build_signed_key(w, is_static, negative_zeros));

    const struct base_slice ckey = base_buf_view(&w->writer->ckey);
    const struct model_range range = {ckey, ckey};
    struct model_read cmd = MODEL_READ_INIT;
    struct node_read *read = NULL;
    struct model_live_row live;
    int rc = open_row_read(w, base_buf_view(&w->writer->pkey), &range, &cmd, &read);
    if (rc == BASE_OK)
        rc = node_read_next(read, &live, w->err);

    *found = rc == BASE_OK && live.pkey.len;
    node_read_free(read);
    return rc == BASE_E_UNAUTHORIZED ? BASE_OK : rc;
}

/* Looks for a row or partition whose key has -0.0 for some of the zeros in the key that has been
 * built. Sets *signs to its `negative_zeros`, or to 0 if there is none. */
static int find_negative_zeros(struct vtabi_write *w, bool is_static, unsigned *signs)
{
    bool found = false;
    for (*signs = 1u << w->zero_count; !found && --*signs;)
        BASE_TRY(find_signed_key(w, is_static, *signs, &found));
    return BASE_OK;
}

int vtabi_build_key(struct vtabi_write *w, bool is_static)
{
    BASE_TRY(build_signed_key(w, is_static, 0));
    if (BASE_LIKELY(!w->zero_count) ||
        (w->old && base_slice_equal(base_buf_view(&w->writer->pkey), w->old->live.pkey) &&
         base_slice_equal(base_buf_view(&w->writer->ckey), w->old->live.ckey)))
        return BASE_OK;

    unsigned signs;
    bool has_positive = false;
    BASE_TRY(find_negative_zeros(w, is_static, &signs));

    /* The row must share the static values of an old partition. But if the partition with 0.0
     * exists too, it may already have this row. */
    if (!signs && !is_static && w->schema->clustering_count) {
        BASE_TRY(build_signed_key(w, true, 0));
        BASE_TRY(find_negative_zeros(w, true, &signs));
        if (signs)
            BASE_TRY(find_signed_key(w, true, 0, &has_positive));
    }
    return build_signed_key(w, is_static, has_positive ? 0 : signs);
}

/* The old key. */

/* Builds ringlet_key in the writer's `old_key` from the value of the table's only key column. */
static int encode_sql_key(struct vtabi_write *w, sqlite3_value *key_argument)
{
    struct vtabi_writer *b = w->writer;
    struct model_sql_value sql;
    vtabi_value_get(key_argument, &sql);
    base_buf_reset(&b->value);
    BASE_TRY(vtabi_serialize_key(vtabi_get_sql_type(w->binding, w->schema->columns), &sql,
                                 &b->value, w->err));
    BASE_TRY(model_pkey_put(base_buf_view(&b->value), &b->old_key));
    return model_ckey_end(MODEL_KEY_AT, &b->old_key);
}

int vtabi_split_key(struct vtabi_write *w, sqlite3_value *key_argument, struct base_slice *pkey,
                    struct base_slice *ckey)
{
    base_buf_reset(&w->writer->old_key);
    int rc;
    if (w->table->sql_key_column >= 0)
        rc = encode_sql_key(w, key_argument);
    else
        rc = vtabi_value_decode_hex(key_argument, &w->writer->old_key);
    if (rc != BASE_OK && rc != BASE_E_INVALID)
        return rc;

    const struct base_slice key = base_buf_view(&w->writer->old_key);
    const size_t len = rc == BASE_OK && key.len ? model_pkey_len(key) : 0;
    if (len == 0)
        return base_err_set(w->err, BASE_E_INVALID, "%s: invalid row key", w->table->name);
    *pkey = base_slice(key.data, len);
    *ckey = base_slice(key.data + len, key.len - len);
    return BASE_OK;
}
