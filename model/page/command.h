/* The read command for one page, and its encoding. It is sent between nodes
 * (docs/formats/messages.md, READ) and between processes that share a data directory. */
#ifndef MODEL_PAGE_COMMAND_H
#define MODEL_PAGE_COMMAND_H

#include "model/page/page.h"
#include "model/row/rank.h"

struct model_command {
    /* A partition or a token range. Its filters are not encoded, because the consumer of the
     * page applies them. Only the filters in `index` are sent. Its columns are encoded only with
     * `is_projected`. */
    struct model_read cmd;
    struct model_page_limits limits;
    /* The read resumes after this position. Empty to start from the beginning. */
    struct base_slice after_pkey, after_ckey;
    /* The number of live rows that earlier pages returned from the partition `after_pkey`. */
    uint64_t rows_before;
    /* The time of the table's last TRUNCATE as the coordinator knows it. A replica with a different
     * value refuses the read, since its rows predate or postdate a truncation. */
    int64_t truncated_us;
    /* Older tombstones are omitted from the page. The same value is sent to all replicas. */
    int64_t gc_before_s;
    bool digest; /* return the page's digest instead of the page */
    /* Return only the live rows that match all filters in `index` on the replica. If the replicas'
     * pages are equal, no matching row is missing. */
    bool by_index;
    /* Do not wait for writes that Paxos may have chosen. Set for consistency levels that do not
     * guarantee the latest data, and never for a repair. */
    bool skip_paxos_wait;
    /* Return subrange digests (model_page_subrange_digests()) instead of the page. Token ranges
     * only. */
    bool subrange_digests;
    /* Return the number of index matches for each filter in `index` instead of the page. */
    bool count;
    /* Return only the values of cmd.columns (model_page_project()). Decoding such a command also
     * sets cmd.omits_values. Not allowed with cmd.unrepaired_s. */
    bool is_projected;
    /* The digest is a content digest (model_page_hash_content()), and also follows a page. This
     * requires `blocks`, and is not allowed with `by_index` or `subrange_digests`. */
    bool has_content_digest;
    /* The node reads whatever it stores of the token range, even where it is no replica. Before
     * message version 7, this requires the rank limit of a vector search. */
    bool is_survey;
    /* The columnar blocks that the page may contain (model_page_allow_blocks()). None are allowed
     * with cmd.unrepaired_s. */
    enum model_page_blocks blocks;
    /* The filters that the replica answers from its secondary indexes, if `by_index` is set. */
    const struct model_filter *index;
    size_t index_count;
    /* The rank limit that is sent in place of cmd.rank, unless its count is 0. It is allowed only
     * without a position. */
    struct model_rank_limit rank;
    /* If this is not empty, the page may be returned as a delta against the page with this
     * signature (delta.h). It requires message version 9. */
    struct base_slice signature;
    /* Its scope, position and hash are sent unless the scope is 0. That requires message version
     * 10, one partition and one slice. A page is then followed by its omissions. */
    struct model_agreement agreement;
};
/* Returns the blocks that suit the reader of request->cmd, which reads `table`, and pages within
 * request->limits. The caller must not use the result if it merges pages or compares their
 * bytes. */
enum model_page_blocks model_command_choose_blocks(const struct model_command *request,
                                                   const struct model_table *table);
/* Makes the request carry its cmd.rank with the given count, and sizes the page for the result. If
 * a limit ends that page nevertheless, it lacks the rows that justify its omissions. The sender
 * must then discard it and ask again without a rank limit. */
void model_command_set_rank(struct model_command *request, uint32_t count);
#define MODEL_SEARCH_PAGE_BYTES ((uint64_t)32 << 20) /* that page size for a vector search */
/* Points cmd.rank of a decoded request for `table` to its rank limit, if it has one. */
void model_command_bind_rank(struct model_command *request, const struct model_table *table);
/* Returns whether `cmd` selects only rows of one partition by their whole keys, or only its static
 * row, so that the number of rows does not depend on the data. */
bool model_command_names_rows(const struct model_read *cmd);
/* Append the slices as a command encodes them, and decode and validate them into `arena`. The first
 * leaves its failure to base_buf_end(). The second returns CORRUPT or NOMEM. */
void model_slices_put(const struct model_slices *slices, struct base_buf *out);
BASE_MUST int model_slices_get(struct base_reader *in, struct base_arena *arena,
                               struct model_slices *out);
/* A flag in the first byte of the encoding. A sender may set or clear it in place. */
#define MODEL_COMMAND_DIGEST 0x01
/* Appends the encoding of `request` to `out`. */
BASE_MUST int model_command_encode(const struct model_command *request, struct base_buf *out);
/* Returns a hash of the table and the kind of an untrusted command: a partition, a token range or
 * an index. Sets *table_id too. Returns 0 if the command is too short. */
uint64_t model_command_classify(struct base_slice body, struct base_uuid *table_id);
/* Returns whether an untrusted command reads a token range without an index. */
bool model_command_is_scan(struct base_slice body);
/* Decodes and validates a command. The result points into `body` and `arena`. Returns CORRUPT or
 * NOMEM on failure. */
BASE_MUST int model_command_decode(struct base_slice body, struct base_arena *arena,
                                   struct model_command *out, struct base_err *err);

#endif
