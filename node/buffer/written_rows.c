/* The rows that a transaction has written, by their keys (written_rows.h). */
#include "node/buffer/written_rows.h"

#include "model/type/key.h"
#include "node/buffer/buffer.h"

int nodei_add_written_rows(struct node_session *session, const struct model_read *cmd,
                           struct model_top *written, struct base_err *err)
{
    struct model_source *writes;
    BASE_TRY(nodei_txn_open_source(session, cmd, &writes, err));
    if (!writes)
        return BASE_OK;

    struct model_partition partition;
    struct base_buf key;
    int rc;
    base_buf_init(&key, MODEL_PKEY_LEN_MAX + MODEL_CKEY_LEN_MAX);
    while ((rc = writes->ops->partition(writes, &partition, err)) == BASE_OK &&
           partition.pkey.len) {
        struct model_item item = {.kind = MODEL_ITEM_MARKER};
        const bool affects_all =
            partition.static_row.len || !model_deletion_is_none(partition.deletion);
        while (!affects_all && rc == BASE_OK &&
               (rc = writes->ops->next(writes, &item, err)) == BASE_OK &&
               item.kind == MODEL_ITEM_ROW) {
            base_buf_reset(&key);
            base_buf_add_slice(&key, partition.pkey);
            base_buf_add_slice(&key, item.ckey);
            if ((rc = base_buf_end(&key)) == BASE_OK)
                rc = model_top_add(written, base_buf_view(&key), NULL);
        }

        if (rc == BASE_OK && item.kind == MODEL_ITEM_MARKER)
            rc = model_top_add(written, partition.pkey, NULL);
        if (rc != BASE_OK)
            break;
    }

    base_buf_fini(&key);
    writes->ops->close(writes);
    return rc;
}

int nodei_list_written_rows(struct node_session *session, const struct model_read *cmd,
                            struct base_buf *out, struct base_err *err)
{
    struct model_top written = {.count_max = UINT64_MAX, .bytes_max = NODEI_ROW_KEYS_BYTES_MAX};
    int rc = nodei_add_written_rows(session, cmd, &written, err);
    if (rc == BASE_OK)
        rc = model_top_put_row_keys(&written, out);
    model_top_clear(&written);
    return rc;
}

/* Returns the command that reads the writes in `slices` of one partition. */
static struct model_read select_partition(const struct model_read *cmd, struct base_slice pkey,
                                          struct model_slices slices)
{
    struct model_read one = MODEL_READ_INIT;
    one.table_id = cmd->table_id;
    one.now_s = cmd->now_s;
    one.pkey = pkey;
    one.slices = slices;
    return one;
}

int nodei_test_written(struct node_session *session, const struct model_read *read,
                       struct base_slice pkey, struct base_slice ckey, bool *is_written,
                       struct base_err *err)
{
    const struct model_range row = {ckey, ckey};
    const struct model_read cmd = select_partition(read, pkey, (struct model_slices){&row, 1});
    struct model_partition partition;
    struct model_item item = {.kind = MODEL_ITEM_END};
    struct model_source *writes;
    *is_written = false;
    BASE_TRY(nodei_txn_open_source(session, &cmd, &writes, err));
    if (!writes)
        return BASE_OK;

    int rc = writes->ops->partition(writes, &partition, err);
    if (rc == BASE_OK && partition.pkey.len) {
        *is_written = partition.static_row.len || !model_deletion_is_none(partition.deletion);
        rc = writes->ops->next(writes, &item, err);
    }
    *is_written |= item.kind != MODEL_ITEM_END;
    writes->ops->close(writes);
    return rc;
}

struct writes_by_key {
    struct model_source source;
    struct node_session *session;
    const struct model_read *cmd;
    struct base_reader keys; /* those of the following partitions */
    /* The current partition. */
    struct model_source *writes;
    struct model_read one;
    struct base_buf ranges; /* an array of struct model_range */
};

static void close_partition(struct writes_by_key *w)
{
    model_source_close(w->writes);
    w->writes = NULL;
}

/* Sets w->one to the read of the next partition in w->keys. Its pkey is empty if there is none. */
static int take_partition(struct writes_by_key *w)
{
    struct base_slice pkey = {0}, next, ckey;
    bool is_whole = false;
    base_buf_reset(&w->ranges);
    for (struct base_reader in = w->keys;
         base_get_bytes(&in, &next) && base_get_bytes(&in, &ckey) &&
         (!pkey.len || base_slice_equal(pkey, next));
         w->keys = in) {
        pkey = next;
        is_whole |= !ckey.len;
        BASE_TRY(base_buf_put(&w->ranges, &(struct model_range){ckey, ckey},
                              sizeof(struct model_range)));
    }

    const struct model_slices rows = {(const void *)w->ranges.data,
                                      w->ranges.len / sizeof(struct model_range)};
    w->one = select_partition(w->cmd, pkey, is_whole ? w->cmd->slices : rows);
    return BASE_OK;
}

static int next_written_partition(struct model_source *source, struct model_partition *out,
                                  struct base_err *err)
{
    struct writes_by_key *w = BASE_CONTAINER(source, struct writes_by_key, source);
    *out = (struct model_partition){.deletion = MODEL_DELETION_NONE};
    while (!out->pkey.len) {
        close_partition(w);
        BASE_TRY(take_partition(w));
        if (!w->one.pkey.len)
            break;

        BASE_TRY(nodei_txn_open_source(w->session, &w->one, &w->writes, err));
        BASE_TRY(w->writes ? w->writes->ops->partition(w->writes, out, err) : BASE_OK);
    }
    return BASE_OK;
}

static int next_written_item(struct model_source *source, struct model_item *out,
                             struct base_err *err)
{
    struct writes_by_key *w = BASE_CONTAINER(source, struct writes_by_key, source);
    return w->writes->ops->next(w->writes, out, err);
}

static void close_writes(struct model_source *source)
{
    struct writes_by_key *w = BASE_CONTAINER(source, struct writes_by_key, source);
    close_partition(w);
    base_buf_fini(&w->ranges);
    free(w);
}

int nodei_open_writes_by_key(struct node_session *session, const struct model_read *cmd,
                             struct model_source **out, struct base_err *err)
{
    static const struct model_source_ops ops = {
        .partition = next_written_partition, .next = next_written_item, .close = close_writes};
    struct writes_by_key *w = malloc(sizeof *w);
    if (!w)
        return base_err_no_memory(err, "read the transaction's writes");

    *w = (struct writes_by_key){
        .source.ops = &ops, .session = session, .cmd = cmd, .keys = base_reader(cmd->row_keys)};
    base_buf_init(&w->ranges, SIZE_MAX / 2);
    *out = &w->source;
    return BASE_OK;
}
