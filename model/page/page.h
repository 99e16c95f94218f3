/* Pages, the serialized form of read results. A page is a section of a merged source (a partition
 * iterator, model/row/merge.h), including its tombstones. A replica responds to READ with a page.
 * The coordinator merges pages, computes read repairs from them and returns them. The format is in
 * docs/formats/messages.md.
 *
 * The same command over the same data at the same `now` yields byte-identical pages that end at the
 * same position. The digest of a page is therefore a digest of the data that was read. The
 * exception is a page with columnar blocks (model_page_allow_blocks()), which is compared by its
 * content digest (model_page_hash_content()).
 *
 * A partition that continues in the next page starts again there, with its deletion and its static
 * row. If earlier pages had live rows of it and nothing else is left of it, it does not appear
 * again. Each page closes the range tombstones that are open at its end, and the next page reopens
 * them. */
#ifndef MODEL_PAGE_PAGE_H
#define MODEL_PAGE_PAGE_H

#include "model/row/row.h"

struct base_arena;
struct model_read;
struct model_slices;
struct model_source;
struct model_table;

#define MODEL_PAGE_DIGEST_LEN 16 /* XXH3-128 */

/* The limits of a page. It ends at the first limit reached, but has at least one row or range
 * tombstone marker. */
struct model_page_limits {
    uint64_t rows_max; /* live rows, as of now_s */
    /* Live rows per partition. The rest of the partition is skipped, and the page continues. */
    uint64_t partition_rows_max;
    uint64_t bytes_max;
    /* A partition with a live static row and no live row counts as one row. This matches model_rows
     * when the command has no slices or selects whole partitions
     * (model_page_counts_static_only()). */
    bool count_static_only;
};
#define MODEL_PAGE_LIMITS_NONE                                                                     \
    ((struct model_page_limits){UINT64_MAX, UINT64_MAX, UINT64_MAX, true})
/* Returns the value of `count_static_only` in the page limits for `cmd`. */
bool model_page_counts_static_only(const struct model_read *cmd);
/* The columnar blocks that a page may contain in place of rows. */
enum model_page_blocks {
    MODEL_PAGE_BLOCKS_NONE,
    /* The dead cells of a block are not purged, so a reader that counts them gets such rows one by
     * one. */
    MODEL_PAGE_BLOCKS_WITHOUT_TOMBSTONES,
    MODEL_PAGE_BLOCKS_ANY,
    /* Every row and cell of a block is live, even outside the batch. Only a writer that
     * copies a page supports this, and no command can ask for it. */
    MODEL_PAGE_BLOCKS_WHOLE,
};
/* Where a page ends, and how many rows it has. */
struct model_page_end {
    bool more; /* a limit ended the page */
    /* The last position in the page, borrowed from it. An empty `ckey` means the end of the
     * partition. Both are empty unless `more` is set. */
    struct base_slice pkey, ckey;
    uint64_t rows; /* live rows in the page, as counted by its writer */
    /* If `ckey` is set, the live rows of that partition, including those of earlier pages. */
    uint64_t partition_rows;
    /* The last partition in the page, or empty. Set by model_page_check(). */
    struct base_slice last_pkey;
    /* The length of the page without its end record. The bodies of consecutive pages can be
     * concatenated into the body of one page. */
    size_t body_len;
    uint64_t block_rows; /* rows in columnar blocks; set by model_page_validate() */
    /* In the page of one partition, its other rows and its markers. Set like `block_rows`. */
    uint64_t item_count;
};

/* Whether a writer computes a content digest, and what it then writes. */
enum model_page_hashing {
    MODEL_PAGE_HASHING_NONE,
    MODEL_PAGE_HASHING_APPEND, /* the page, followed by its content digest */
    MODEL_PAGE_HASHING_ONLY,   /* only the content digest */
};

/* Writes a page from one or more consecutive sources. The caller allocates it. */
struct model_page_writer {
    struct base_buf *out;
    struct base_buf scratch; /* holds a row in canonical form */
    /* Set by model_page_project(). `columns` is NULL if the page has the values of all columns. */
    const uint32_t *columns;
    size_t column_count;
    struct base_buf projected; /* holds a row after projection */
    uint64_t omitted_bytes;    /* bytes of the source's rows that projection has removed */
    enum model_page_blocks blocks;
    bool takes_spans; /* set by model_page_allow_spans() */
    /* A batch is requested when `batch_wait` more items have been read. `batch_backoff` is the wait
     * after the next refusal. */
    uint32_t batch_wait, batch_backoff;
    struct model_page_limits limits;
    struct model_purge purge;
    bool reversed;
    size_t start;        /* offset of the page in `out` */
    size_t free_bytes;   /* bytes that do not count towards the limit (page_write.c) */
    bool is_only_page;   /* set by model_page_write() */
    bool ended;          /* a limit was reached; nothing more is accepted */
    bool has_content;    /* the page is not empty */
    bool static_counted; /* the last partition was counted for its static row only */
    /* live rows in the page, and in the current partition including earlier pages */
    uint64_t rows, partition_rows;
    /* The partition that the previous page ended in, as passed to model_page_add(). It is borrowed
     * until the page is finished. */
    struct base_slice continued;
    uint64_t rows_before; /* live rows of `continued` in earlier pages */
    /* The last position, as offsets into `out`. A `ckey_len` of 0 means the end of the
     * partition. */
    size_t pkey_at, pkey_len, ckey_at, ckey_len;
    size_t marker_at; /* offset in `out` of the last item if it is a marker, else 0 */
    struct model_deletion marker_closes; /* the range tombstone that this marker closes */
    struct model_deletion open; /* the range tombstone open at the last position, as written */
    enum model_page_hashing hashing;
    /* With hashing: the sums of the items' hashes and nominal sizes, and the hash of the last
     * partition record. */
    uint64_t hash, nominal_size, partition_hash;
};
/* Starts a page at the end of `out`. It must be ended with model_page_finish() or
 * model_page_abandon(). */
void model_page_begin(struct model_page_writer *w, bool reversed, int64_t now_s,
                      int64_t gc_before_s, const struct model_page_limits *limits,
                      struct base_buf *out);
/* Restricts the page to the values of `count` columns, whose ascending ids the writer borrows. Call
 * this directly after model_page_begin(). The cells of other columns lose their values, and are
 * left out if they cannot affect whether their row is live. Such a page has the same live rows and
 * tombstones as a complete one, but it must not be merged with other data or stored.
 *
 * The page also ends when MODEL_PAGE_OMITTED_BYTES_MAX bytes have been removed, which bounds the
 * work for it. Only in that case does its end depend on whether the source has already omitted
 * values (model_read.omits_values). */
void model_page_project(struct model_page_writer *w, const uint32_t *columns, size_t count);
#define MODEL_PAGE_OMITTED_BYTES_MAX ((uint64_t)16 << 20)
/* Lets the page contain the source's batches as columnar blocks, which its reader receives as
 * batches again. Call this directly after model_page_begin(). The source must be a merge at the
 * page's `now_s`, so that its batches have nothing expired. Such a page has the same live rows and
 * values as any other, but its bytes and its end depend on the layout of files. It must not be
 * merged with other data or stored. */
void model_page_allow_blocks(struct model_page_writer *w, enum model_page_blocks blocks);
/* Lets the writer read narrow partitions in spans (model/row/span.h), if that suits `cmd`, which
 * reads `table`. Call this directly after model_page_begin(). The page has the same rows and
 * digest either way, but its sources may be read somewhat beyond its end. */
void model_page_allow_spans(struct model_page_writer *w, const struct model_read *cmd,
                            const struct model_table *table);
/* Makes model_page_finish() write a content digest of MODEL_PAGE_DIGEST_LEN bytes
 * (docs/formats/digest.md). Call this directly after model_page_begin(). The byte limit then
 * applies to the nominal sizes of the items, so neither the digest nor the page's end depends on
 * which rows the source has in columnar blocks. */
void model_page_hash_content(struct model_page_writer *w, enum model_page_hashing hashing);
/* Appends the contents of `source` until it is exhausted or a limit is reached. The source must be
 * merged but not filtered, keep tombstones and run in the page's direction. It is not closed.
 * Expired cells become tombstones, and tombstones older than `gc_before_s` are dropped.
 *
 * If the source's first partition is `continued` (which may be empty), earlier pages had
 * `rows_before` live rows of it. Returns LIMIT if a single row fits no page, NOMEM, CORRUPT or an
 * error of the source. */
BASE_MUST int model_page_add(struct model_page_writer *w, struct model_source *source,
                             struct base_slice continued, uint64_t rows_before,
                             struct base_err *err);
/* Appends the end record and frees the writer's resources. If `end` is not NULL, it replaces the
 * writer's own end position and must not precede the last position written. */
BASE_MUST int model_page_finish(struct model_page_writer *w, const struct model_page_end *end,
                                struct base_err *err);
/* Returns the clustering key at which a limit has ended the unfinished page, or an empty slice. It
 * is valid until the page is finished. */
static inline struct base_slice model_page_get_limited_end(const struct model_page_writer *writer)
{
    return writer->ended ? base_slice(writer->out->data + writer->ckey_at, writer->ckey_len)
                         : (struct base_slice){0};
}
/* Frees the writer's resources and removes the unfinished page from the output buffer. */
void model_page_abandon(struct model_page_writer *w);
/* Writes a complete page from one source, for a reader that cannot ask for another page. Rows of 4
 * MiB or more therefore do not count towards limits->bytes_max. Appends nothing on failure. */
BASE_MUST int model_page_write(struct model_source *source, bool reversed, int64_t now_s,
                               int64_t gc_before_s, const struct model_page_limits *limits,
                               struct base_buf *out, struct base_err *err);
/* Like model_page_write(), with the direction and the time of `cmd`, which has no filters. If that
 * has `omits_values`, the cells of other columns lose their values but are all kept. The page may
 * then be merged with others for the same reader, but must not be stored. */
BASE_MUST int model_page_write_needed(struct model_source *source, const struct model_read *cmd,
                                      int64_t gc_before_s, const struct model_page_limits *limits,
                                      struct base_buf *out, struct base_err *err);
/* These functions build a page of live rows without a writer. Append each partition (its static row
 * may be empty) followed by its rows, and finally the end record. They validate nothing, so pass
 * the result to model_page_check(). */
BASE_MUST int model_page_put_partition(struct base_buf *out, struct base_slice pkey,
                                       struct base_slice static_row);
BASE_MUST int model_page_put_row(struct base_buf *out, struct base_slice ckey,
                                 struct base_slice row);
/* Appends the end record to a page body, such as one concatenated from other pages. */
BASE_MUST int model_page_put_end(struct base_buf *out, const struct model_page_end *end);

/* Validates a whole page, including key order, rows and markers, and stores its end in `end`.
 * Returns false if the page is malformed or contains a columnar block. */
BASE_MUST bool model_page_check(struct base_slice page, bool reversed, struct model_page_end *end);
/* Like model_page_check(), but accepts columnar blocks if `allows_blocks` is set. The structure and
 * the keys of a block are validated here, and each of its rows when a source returns it. Fails with
 * CORRUPT, or with NOMEM if the page has blocks. */
BASE_MUST int model_page_validate(struct base_slice page, bool reversed, bool allows_blocks,
                                  struct model_page_end *end);
/* Consumes and returns the records of the next partitions whose tokens are at most `upto`. `in`
 * reads a valid page or its body, and must not be within a partition. */
struct base_slice model_page_take_partitions(struct base_reader *in, int64_t upto);
/* Consumes and returns the next record, or all that is left if it is malformed. */
struct base_slice model_page_take_record(struct base_reader *in);
/* The number of subranges for which model_page_subrange_digests() computes digests. */
#define MODEL_PAGE_SUBRANGES 64u
/* Splits the tokens (after, upto] into subranges of equal width and computes a digest of the page's
 * partitions in each. The page must have no partitions outside that range, and must have passed
 * model_page_check() or have been written locally. Only coordinators up to 0.7.0 ask for these. */
void model_page_subrange_digests(struct base_slice page, int64_t after, int64_t upto,
                                 uint64_t digests[MODEL_PAGE_SUBRANGES]);
void model_page_digest(struct base_slice page, uint8_t digest[MODEL_PAGE_DIGEST_LEN]);
/* Opens a page as a source, which offers the page's columnar blocks as batches. `page` must have
 * been validated and stay valid until the source is closed. If `upto` is not NULL, the source stops
 * after that position; the coordinator uses this to merge only the part that all replicas have
 * returned. Returns NOMEM on failure. */
BASE_MUST int model_page_open_source(struct base_slice page, bool reversed,
                                     const struct model_page_end *upto, struct model_source **out,
                                     struct base_err *err);
/* Compares two page ends in the direction of the read. Returns a negative value, zero or a positive
 * value if `a` is before, at or after `b`. An end without `more` sorts after every position. */
int model_page_end_compare(const struct model_page_end *a, const struct model_page_end *b,
                           bool reversed);

/* Computes the commands that resume `cmd` after the position (`pkey`, `ckey`), exclusive.
 * *partition reads the rest of that partition, and *range reads the partitions after it.
 * *has_partition and *has_range are false if there is nothing to read; *has_range is always false
 * for a single-partition command. New slices and keys are allocated in `arena`. Returns NOMEM on
 * failure. */
BASE_MUST int model_page_continue(const struct model_read *cmd, struct base_slice pkey,
                                  struct base_slice ckey, struct base_arena *arena,
                                  struct model_read *partition, bool *has_partition,
                                  struct model_read *range, bool *has_range);
/* Sets *out to the parts of `all` that follow `ckey` in read order. `ckey` must not be empty. The
 * result is allocated in `arena` and borrows bounds from `all`. Fails with NOMEM. */
BASE_MUST int model_slices_continue(const struct model_slices *all, struct base_slice ckey,
                                    bool reversed, struct base_arena *arena,
                                    struct model_slices *out);

/* The low four bits give the record type. The flags indicate what follows the key. */
enum model_page_tag {
    MODEL_PAGE_PARTITION = 1,
    MODEL_PAGE_ROW = 2,
    MODEL_PAGE_MARKER = 3,
    MODEL_PAGE_END = 4,   /* end record: the read is complete */
    MODEL_PAGE_MORE = 5,  /* end record with the position to resume after */
    MODEL_PAGE_BLOCK = 6, /* rows of a columnar block (block.h) */
    MODEL_PAGE_DELETION = 0x10,
    MODEL_PAGE_STATIC = 0x20, /* flags of PARTITION */
    MODEL_PAGE_BEFORE = 0x10,
    MODEL_PAGE_AFTER = 0x20, /* flags of MARKER */
};

#endif
