/* SSTable block streaming: maps the steps of struct repl_blocks to the export and import functions
 * of lsm/lsm.h. */
#include "node/cluster/blocks_port.h"

#include "lsm/lsm.h"
#include "replication/core/ports.h"

static int open_export(struct lsm_store *store, struct repl_blocks *blocks,
                       const struct lsm_token_range *tokens, struct base_err *err)
{
    struct lsm_export_info info;
    int rc = lsm_export_open(store, blocks->table_id, tokens, blocks->span_count, NULL, &info, err);
    blocks->number = info.number;
    blocks->files = info.files;
    blocks->size_bytes = info.size_bytes;
    return rc;
}

int nodei_blocks_execute(struct lsm_store *store, struct repl_blocks *blocks, struct base_err *err)
{
    struct lsm_token_range tokens[REPL_BLOCKS_SPANS_MAX];
    BASE_ASSERT(blocks->span_count <= BASE_COUNT(tokens));
    for (size_t i = 0; i < blocks->span_count; i++)
        tokens[i] = (struct lsm_token_range){blocks->spans[i].after, blocks->spans[i].upto};

    switch (blocks->step) {
    case REPL_BLOCKS_EXPORT:
        return open_export(store, blocks, tokens, err);
    case REPL_BLOCKS_READ:
        return lsm_export_read(store, blocks->number, blocks->place, blocks->size_max,
                               blocks->piece, blocks->next, err);
    case REPL_BLOCKS_EXPORT_CLOSE:
        lsm_export_close(store, blocks->number);
        break;
    case REPL_BLOCKS_IMPORT:
        return lsm_import_open(store, blocks->table_id, tokens, blocks->span_count, &blocks->number,
                               err);
    case REPL_BLOCKS_APPEND:
        if (blocks->is_page)
            return lsm_import_add_page(store, blocks->number, base_buf_view(blocks->piece),
                                       blocks->upto, err);
        return lsm_import_add_piece(store, blocks->number, base_buf_view(blocks->piece), err);
    case REPL_BLOCKS_COMMIT:
        return lsm_import_commit(store, blocks->number, blocks->epoch, err);
    case REPL_BLOCKS_IMPORT_CLOSE:
        lsm_import_close(store, blocks->number);
        break;
    }
    return BASE_OK;
}
