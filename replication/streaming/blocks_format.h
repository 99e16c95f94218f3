/* Encoding of BLOCKS requests, with which a node fetches whole SSTable blocks from a peer
 * (docs/formats/messages.md). OPEN creates an export of a table's token ranges at the peer, each
 * READ returns the next piece of it, and CLOSE releases it. */
#ifndef REPLICATION_STREAMING_BLOCKS_FORMAT_H
#define REPLICATION_STREAMING_BLOCKS_FORMAT_H

#include "replication/core/ports.h"

enum repli_blocks_kind { REPLI_BLOCKS_OPEN, REPLI_BLOCKS_READ, REPLI_BLOCKS_CLOSE };

struct repli_blocks_request {
    enum repli_blocks_kind kind;
    /* OPEN */
    struct base_uuid table_id;
    int64_t truncated_us; /* the table's last TRUNCATE; the peer's must match */
    struct repl_span spans[REPL_BLOCKS_SPANS_MAX];
    size_t span_count;
    /* READ, CLOSE */
    uint64_t number; /* the export's ID, from the response to OPEN */
    /* READ */
    uint64_t size_max;       /* maximum bytes in the piece */
    struct base_slice place; /* position from the previous response; empty at first */
};
/* Appends the encoded request to `out`. */
BASE_MUST int repli_blocks_request_put(const struct repli_blocks_request *request,
                                       struct base_buf *out);
/* Decodes a request. `out->place` points into `body`. Returns false if the body is malformed. */
BASE_MUST bool repli_blocks_request_get(struct base_slice body, struct repli_blocks_request *out);

#endif
