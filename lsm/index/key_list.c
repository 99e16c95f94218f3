/* Iterator over the row keys that a read command lists explicitly (lsm/index/index.h). The list
 * comes from another node, so it is untrusted. It is decoded and validated on demand. */
#include "lsm/core/index_key.h"
#include "lsm/index/index.h"
#include "model/row/read.h"
#include "model/type/key.h"

struct key_list {
    struct lsmi_row_keys row_keys;
    const struct model_read *cmd;
    struct base_reader list;
};

static int next(struct lsmi_row_keys *row_keys, struct lsm_row_key *out, bool *end,
                struct base_err *err)
{
    struct key_list *n = BASE_CONTAINER(row_keys, struct key_list, row_keys);
    const struct model_read *cmd = n->cmd;
    *end = false;
    while (base_reader_left(&n->list)) {
        if (!base_get_bytes(&n->list, &out->pkey) || !base_get_bytes(&n->list, &out->ckey) ||
            out->pkey.len < 10)
            return base_err_set(err, BASE_E_CORRUPT, "read by row keys: malformed key list");
        out->token = model_token_get(out->pkey.data);
        if (cmd->pkey.len || (out->token > cmd->token_after && out->token <= cmd->token_upto))
            return BASE_OK;
    }
    *out = (struct lsm_row_key){0};
    *end = true;
    return BASE_OK;
}

static void close_row_keys(struct lsmi_row_keys *row_keys)
{
    free(BASE_CONTAINER(row_keys, struct key_list, row_keys));
}

int lsmi_row_keys_from_list(const struct model_read *cmd, struct base_slice list,
                            struct lsmi_row_keys **out, struct base_err *err)
{
    struct key_list *n = malloc(sizeof *n);
    *out = NULL;
    if (!n)
        return base_err_no_memory(err, "read by row keys");
    *n = (struct key_list){{next, close_row_keys}, cmd, base_reader(list)};
    *out = &n->row_keys;
    return BASE_OK;
}
