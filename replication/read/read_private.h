/* Declarations shared by the files of the read path.
 *
 * - coordinator.c: client requests, with their rounds, epochs, admission and outcomes
 * - range.c: range reads, split at placement boundaries and fetched concurrently in token order
 * - fetch.c: one page from one replica set, with digests, speculative retry and mismatches
 * - fetch_pool.c: free lists of fetches and contacts
 * - moving_range.c: the future replicas that a read of a moving range must include
 * - projection.c: choosing the columns whose values the replicas send, and columnar blocks
 * - read_repair.c: merging pages that differ, and computing what each replica lacks
 * - refetch.c: restoring a fenced range of this replica from the other replicas
 * - replica.c: the replica side of a read
 * - agreement.c: the dead ranges that the replicas of a quorum omit from their pages
 * - by_index.c: choosing the filters that replicas evaluate, and collecting the matching keys
 * - by_rank.c: sending rank limits, and checking that stale replicas have not hidden rows
 * - survey.c, survey_rank.c: reading many ranges with one request to each node (survey.h)
 * - vector_search.c: vector searches that ask each node once, however many ranges it has
 *
 * A fence is a key range in which a replica may have lost data. Ordinary reads fail there, and a
 * SALVAGE read returns what is left. COPY is a read for streaming.
 *
 * Fetches, contacts and replica reads come from free lists and keep their buffers. In the steady
 * state a point read therefore allocates memory only in the transport. */
#ifndef REPLICATION_READ_READ_PRIVATE_H
#define REPLICATION_READ_READ_PRIVATE_H

#include "model/page/command.h"
#include "model/page/delta.h"
#include "model/page/page.h"
#include "model/row/read.h"
#include "replication/core/core.h"
#include "replication/read/read.h"

struct repli_fetch;
struct ring_move;
struct ring_placement;
struct ring_range;
struct ring_state;

#define REPLI_FRAME_SIZE_MAX ((size_t)16 << 20)
#define REPLI_READ_BYTES_MAX ((uint64_t)8 << 20) /* largest page of a scan for a peer */

#define REPLI_FILTERED_PAGE_ROWS 1000 /* minimum row limit of a page that the consumer filters */

/* A copy of the keys at which a page has ended. The owner initializes and frees `keys`. */
struct repli_position {
    struct base_buf keys;         /* the pkey followed by the ckey; empty if there is no position */
    struct base_slice pkey, ckey; /* point into `keys` */
};
/* Replaces the position. Returns NOMEM or LIMIT, after which `pkey` and `ckey` are empty. */
BASE_MUST int repli_position_set(struct repli_position *position, struct base_slice pkey,
                                 struct base_slice ckey);

/* The replica side of a read (replica.c). */

struct repli_replica_read {
    struct repl *repl;
    struct repl_store_op op;
    struct base_arena arena; /* holds the request body and the decoded command */
    struct model_command request;
    /* The store reads: the rest of the partition in which the previous page ended, and what
     * follows. */
    struct model_read partition, range;
    bool has_partition, has_range;
    uint8_t verb;                /* READ, READ_OUTDATED, COPY or SALVAGE */
    uint64_t placement_epoch;    /* the last epoch that changed range ownership, as of admission */
    uint64_t epoch;              /* the coordinator's epoch */
    struct model_schema *schema; /* index reads: keeps the table alive for another thread */
    struct model_page_writer writer;
    bool writing; /* `writer` has an unfinished page */
    struct base_buf page;
    struct base_buf omissions;             /* storage for request.agreement */
    uint8_t digest[MODEL_PAGE_DIGEST_LEN]; /* the page's digest, if requested */
    uint64_t *counts;                      /* index match counts, if requested instead of a page */
    int rc;
    struct base_err err;
    struct repl_inbound *in; /* the peer's request, or NULL for a local coordinator */
    /* The local coordinator's callback. NULL if the read was cancelled. */
    void (*done)(struct repl *repl, struct repli_replica_read *r);
    void *ctx;
    struct repli_paxos_waiter wait; /* waits for undecided Paxos rounds on the data */
    uint64_t undecided_repairs;     /* repl->undecided_repairs at the end of that wait */
    struct repli_replica_read *next;
};
/* Starts a read of the local replica for the local coordinator. If it returns REPL_DONE, the read
 * has its `rc` and `page`, or *out is NULL because memory is exhausted. Otherwise `done` is called
 * from a later event. The caller releases the read with repli_replica_read_release(), or cancels it
 * with repli_replica_read_cancel(). */
enum repl_progress repli_replica_read_start(struct repl *repl, struct base_slice body, uint8_t verb,
                                            void (*done)(struct repl *repl,
                                                         struct repli_replica_read *r),
                                            void *ctx, struct repli_replica_read **out);
/* Returns a finished read to the free list. */
void repli_replica_read_release(struct repl *repl, struct repli_replica_read *r);
/* Cancels a pending read. `done` is not called, and the read releases itself when it finishes. */
void repli_replica_read_cancel(struct repli_replica_read *r);
/* Handles a READ, READ_OUTDATED, COPY or SALVAGE request from a peer. */
void repli_replica_read_handle(struct repl *repl, struct repl_inbound *in);
/* Drops the deferred COPY requests. */
void repli_replica_reads_close(struct repl *repl);

/* A fetch reads one page from one set of replicas (fetch.c). A contact is its state for one
 * replica. */

enum repli_contact_state { REPLI_CONTACT_PENDING, REPLI_CONTACT_RESPONDED, REPLI_CONTACT_FAILED };

struct repli_contact {
    struct repli_fetch *fetch;
    struct repli_peer peer;  /* points into fetch->ring */
    bool self;               /* the replica is this node */
    uint8_t verb;            /* the verb of its reads */
    bool is_pending_replica; /* it is only a future replica, and does not count as a response */
    struct repli_call call;
    struct repli_replica_read *local; /* the pending read of the local replica */
    uint64_t sent_ns;
    bool digest_requested;
    enum repli_contact_state state;
    int rc;
    bool has_page, has_digest;
    struct base_buf page;
    struct model_page_end end;
    struct base_buf omissions; /* of `page` (model/page/gaps.h) */
    uint8_t digest[MODEL_PAGE_DIGEST_LEN];
    struct base_buf repair; /* encoded mutations that the replica lacks */
    size_t repair_count;    /* mutations in `repair` that are not acknowledged yet */
    bool is_repair_target;  /* its page was merged, or it takes a repair for another replica */
    bool repair_failed;     /* its repair failed, and no substitute has been chosen yet */
    struct repli_local_write *local_write; /* the pending repair of the local replica */
    struct repli_contact *next;
};

static inline bool repli_contact_has_page(const struct repli_contact *c)
{
    return c->state == REPLI_CONTACT_RESPONDED && c->has_page;
}

enum repli_fetch_phase {
    REPLI_FETCH_IDLE,         /* not started, or in the free list */
    REPLI_FETCH_CHOOSE_INDEX, /* one replica counts the matches of each index */
    REPLI_FETCH_FIRST,        /* one replica sends the page, the others its digest */
    REPLI_FETCH_ROW_KEYS,     /* after a mismatch of filtered pages, their keys are collected */
    REPLI_FETCH_FULL,         /* after a mismatch, every contact sends its page */
    REPLI_FETCH_REPAIR,       /* read repair is in flight */
    REPLI_FETCH_FINISHED
};

struct repli_fetch {
    struct repl *repl;
    /* Parameters. They are set before the fetch starts and must stay valid until `done` is
     * called. */
    const struct model_table *table;
    struct model_command request;
    unsigned required;     /* responses that the consistency level needs */
    bool skips_paxos_wait; /* for `request`; set by repli_fetch_select_candidates() */
    /* If not 0, so many candidates in other data centres come first, and the local ones are asked
     * only after those have responded or are overdue. */
    size_t distant_count;
    /* Each rolled-back replica raises `required`, up to this number. It is 0 if the read need not
     * see all acknowledged writes. If `omits_replicas` is set, there are replicas beyond that
     * number, and rolled-back ones do not suffice by themselves. */
    unsigned required_max;
    bool omits_replicas;
    uint64_t deadline_ns;
    enum repl_lane lane;
    bool is_repeat; /* `page` holds the result of an earlier round of the same request */
    bool copies, is_repair, expects_mismatch; /* as in struct repl_read */
    /* The position among the command's filters of the one whose index is used, when several have an
     * index and replicas are compared. SIZE_MAX if not chosen yet. The caller passes it on to the
     * next fetch of the same read. */
    size_t index_choice;
    /* The reservation to which pages are charged, or NULL. If one does not fit, the fetch fails
     * with OVERLOADED. */
    struct repl_reservation *memory;
    /* May be called before repli_fetch_start() returns, and may release the fetch. */
    void (*done)(struct repli_fetch *fetch);
    void *ctx;
    /* The candidate replicas, best first (repli_fetch_select_candidates()). */
    /* The placement's `repaired_s`, which limits the tombstones that the read may purge. */
    int64_t repaired_s;
    bool each_dc;      /* the level needs a quorum in every data centre */
    uint16_t *members; /* indexes in the ring; those before `next_member` have been contacted */
    size_t member_count, member_cap, next_member;
    /* The request combines several ranges, which have further replicas than the candidates. If a
     * candidate is slow and none is spare, the fetch fails with BUSY and the caller splits it. */
    bool is_splittable;
    bool is_compared; /* the caller compares the page with those of other replicas */
    /* Used by a refetch, and zero in a new fetch. The first `salvage_count` members are sent
     * SALVAGE. `compare` replaces read repair. It is called once differing pages have been merged
     * into `merged` and `end`, and an error from it fails the fetch. */
    size_t salvage_count;
    int (*compare)(struct repli_fetch *fetch);
    /* The result. */
    int rc;
    struct base_err err;
    unsigned received, failures;
    uint64_t repaired, repaired_bytes, mismatched_bytes; /* as in repl_outcome */
    struct repl_replica_failure failed[REPL_FAILED_MAX]; /* as in repl_outcome */
    bool data_present;       /* some replica has returned a page, not only a digest */
    bool has_local_response; /* this node is among the replicas that have responded */
    bool overlaps_repair;    /* a response was marked so (struct base_message) */
    bool differed;           /* the page was merged from pages that differed */
    struct base_buf page;
    struct model_page_end end; /* points into `page` */
    /* Private state. */
    enum repli_fetch_phase phase;
    uint64_t partition_rows_max; /* the original limit, which phase FULL removes from the request */
    struct ring_state *ring;
    struct repli_contact *contacts;
    struct base_buf body;         /* the encoded request */
    struct model_filter *filters; /* storage for request.index */
    size_t filter_cap;
    uint32_t *columns; /* storage for request.cmd.columns */
    size_t column_cap;
    struct base_buf row_keys; /* the union of the keys found in phase ROW_KEYS, read in FULL */
    struct repli_position row_keys_end; /* the position up to which they were collected */
    /* `by_row_keys` is set while phase FULL reads the keys in `row_keys`. `row_keys_more` is set if
     * more data follows `row_keys_end`. */
    bool by_row_keys, row_keys_more;
    struct base_buf horizon;       /* the rank from which `row_keys` may lack rows, or empty */
    struct base_buf merged;        /* the merge of pages that differ */
    struct model_page_basis basis; /* a contact's page, while `request` has its signature */
    bool is_basis_previous; /* the basis is `page` instead, which lasts until the fetch ends */
    /* The timers for the deadline and for the speculative retry. */
    struct repli_timer timer, speculation;
    /* `is_stepping` is set while the state machine is running, and `needs_step` if it must make
     * another iteration. `is_speculation_due` is set when a speculative retry is to be sent. */
    bool is_stepping, needs_step, is_speculation_due;
    bool lacks_memory;            /* a page did not fit into `memory` */
    int failure_rank, failure_rc; /* the most informative failure; its text is in `err` */
    struct repli_fetch *next;
    /* The live rows of a projected or columnar page that differed, less those that this fetch has
     * since returned in complete pages. The count is kept from one page to the next. */
    uint64_t suspect_rows;
    /* The pages that are still to be requested without blocks, because one had none. */
    unsigned row_page_count;
    /* The move whose future replicas the result must reach, or NULL. It points into `ring`. With
     * `covers_by_dc` each data centre counts separately, or only this node's if `is_local`. */
    const struct ring_move *move;
    bool covers_by_dc, is_local;
    uint64_t skipped_tombstones; /* that the replica left out of a `live_only` page */
    /* The most rows and markers that a replica has passed for a page without returning them. */
    uint64_t dropped_count;
    struct base_buf agreed_upto; /* storage for request.agreement.upto */
};
/* Returns whether the result may have to be compared with, or merged from, several responses. */
static inline bool repli_fetch_compares(const struct repli_fetch *fetch)
{
    return fetch->required > 1 || fetch->move || fetch->is_compared;
}
/* Sets fetch->move if `read` must be monotonic across `move`, which may be NULL, and then prefers
 * the candidates that keep the range (moving_range.c). The next three functions require it. */
void repli_fetch_plan_move(struct repli_fetch *fetch, const struct repl_read *read,
                           const struct repli_requirement *need,
                           const struct ring_placement *placement, const struct ring_move *move);
/* What a read has obtained from one replica. REPLI_REPLICA_HAS_RESULT means that the replica's data
 * is part of the result, or has been repaired to match it. */
enum repli_replica_state {
    REPLI_REPLICA_UNASKED,
    REPLI_REPLICA_ASKED,
    REPLI_REPLICA_FAILED,
    REPLI_REPLICA_HAS_RESULT
};
typedef enum repli_replica_state repli_get_replica_state_fn(const void *ctx, uint16_t member);
/* Returns whether `member`, a future replica of plan->move, would help to cover the future set. The
 * move is covered if none would. `ring` is the snapshot of the move, and `get_state` is called with
 * `ctx` for the future replicas. */
bool repli_move_wants_replica(const struct repli_fetch *plan, const struct ring_state *ring,
                              uint16_t member, repli_get_replica_state_fn *get_state,
                              const void *ctx);
/* Returns whether enough previous and future replicas have responded, or have been repaired. */
bool repli_fetch_covers_move(const struct repli_fetch *fetch);
/* Makes a live future replica the next candidate. Returns false if none of those that would help
 * to cover the move is left. */
bool repli_fetch_select_future_replica(struct repli_fetch *fetch);
struct repli_fetch *
repli_fetch_acquire(struct repl *repl); /* returns NULL if memory is exhausted */
/* Returns a contact from the free list or a new one, or NULL if memory is exhausted. */
struct repli_contact *repli_contact_acquire(struct repl *repl);
/* Cancels the contact's pending operations. The time already waited is reported to the snitch, so
 * that a slow replica is recorded as slow although its response is not awaited. */
void repli_contact_cancel(struct repl *repl, struct repli_contact *c);
/* Cancels all contacts of the fetch and returns them to the free list. */
void repli_fetch_release_contacts(struct repli_fetch *fetch);
void repli_fetch_stop(struct repli_fetch *fetch); /* ends the fetch; cancels calls and timers */
/* Copies the replica failures of a completed fetch to `outcome`. */
void repli_outcome_set_failures(struct repl_outcome *outcome, const struct repli_fetch *f);
/* Returns the fetch to the free list. If it is in progress, it is cancelled and `done` is not
 * called. */
void repli_fetch_release(struct repli_fetch *fetch);
/* Starts a fetch whose parameters and candidates are set. Unless it is cancelled, `done` is called
 * once with the result. */
void repli_fetch_start(struct repli_fetch *fetch);
/* Frees the idle fetches, contacts and replica reads. The second function does so within a minute,
 * and must be called whenever one becomes idle. */
void repli_read_pools_free(struct repl *repl);
void repli_read_pools_free_later(struct repl *repl);
/* Returns whether the range's replicas answer the read without waiting for the outcome of Paxos
 * values that they have accepted. That holds at ONE and LOCAL_ONE, and at LOCAL_QUORUM if the
 * outcome may depend on another data centre (docs/design/regions.md). */
bool repli_read_skips_paxos_wait(const struct repl_read *read,
                                 const struct ring_placement *placement,
                                 const struct ring_range *range);
/* Fills `members` and `member_count` with the range's live replicas that count towards the
 * consistency level, nearest and fastest first. At EACH_QUORUM a quorum of each data centre
 * precedes all other replicas. The caller must check that there are enough. Returns NOMEM on
 * failure. */
BASE_MUST int repli_fetch_select_candidates(struct repli_fetch *fetch, const struct repl_read *read,
                                            const struct repli_requirement *need,
                                            const struct ring_placement *placement,
                                            const struct ring_range *range);
/* Removes the candidates that have not been contacted and are not in the data centre of
 * `host_id`. */
void repli_fetch_restrict_to_dc(struct repli_fetch *fetch, struct base_uuid host_id);
/* Checks whether a moving range may be streamed from those of its old replicas that are alive.
 * Returns UNAVAILABLE in two cases:
 *  - A departing replica, which loses the range, was marked down only moments ago.
 *  - A replica is down, and the live ones are no quorum, overall or in its data centre. */
BASE_MUST int repli_check_sources(const struct repl *repl, const struct ring_move *move,
                                  struct base_err *err);
/* Grows `members` to hold `count` entries. Returns false if memory is exhausted. */
bool repli_fetch_reserve_members(struct repli_fetch *fetch, size_t count);
/* Returns the delay in nanoseconds before a speculative retry, given the table's speculative_retry
 * option. 0 means immediately and UINT64_MAX means never. */
uint64_t repli_get_speculation_delay_ns(const struct repl *repl, struct base_slice option,
                                        uint64_t timeout_ns);

/* Restricts the request of a fetch that is about to start to the columns that its command lists or
 * filters, if that omits any and the cluster supports it (projection.c). Also allows columnar
 * blocks if the reader takes batches. If memory is exhausted, all columns are requested. */
void repli_choose_page_form(struct repli_fetch *fetch);
/* Records the result of a successful fetch for the choice of its next page's form. */
void repli_record_page_form(struct repli_fetch *fetch);

/* Agreed dead ranges (agreement.c). */

/* Lets the replicas of a planned fetch of one partition omit agreed ranges, if that cannot change
 * what the reader of `read` sees. */
void repli_agreement_prepare_fetch(struct repli_fetch *f, const struct repl_read *read);
/* Moves the omissions at the end of a response from c->page to c->omissions. Fails with CORRUPT or
 * NOMEM. */
BASE_MUST int repli_agreement_take_omissions(struct repli_contact *c);
/* Returns false if the contacts' pages can be merged, because they omit the same ranges. Otherwise
 * it changes the request so that they will, and all pages must be requested again. */
bool repli_agreement_restrict(struct repli_fetch *f);
/* Tells the replicas of the largest gap in the result of a fetch, if skipping it would pay. The
 * fetch has its `page` and `end`, and still has its contacts. Nothing waits for the replicas. */
void repli_agreement_propose(struct repli_fetch *f);
/* Agrees on the gap that a request proposes, if the replica's finished page is that gap. The
 * store's source must still be open. */
void repli_agreement_check_gap(struct repli_replica_read *r);
/* Adds the replica's omissions to its response. Fails with NOMEM or LIMIT. */
BASE_MUST int repli_agreement_put_omissions(struct repli_replica_read *r);

/* Selects the filters that the replicas evaluate (by_index.c). Sets `request.by_index` and
 * `request.index`, and raises the page's row limit if filters remain for the consumer. Returns
 * NOMEM on failure. */
BASE_MUST int repli_select_replica_filters(struct repli_fetch *fetch);
/* Returns whether the replicas will answer the fetch's command from an index. */
bool repli_uses_index(const struct repli_fetch *fetch);
/* Returns whether several indexes could serve the read and the best one is yet to be chosen. */
bool repli_needs_index_choice(const struct repli_fetch *fetch);
/* Encodes into `body` a request for the match count of each filter that has an index. */
BASE_MUST int repli_index_choice_encode_request(struct repli_fetch *fetch);
/* Sets fetch->index_choice to the filter with the fewest matches in `response`. If `response` is
 * NULL, the default filter is chosen. */
void repli_index_choice_apply_counts(struct repli_fetch *fetch, const struct base_slice *response);
/* Returns whether the replicas evaluate all of the command's filters. The result is an estimate,
 * used to decide how many rows to request. */
bool repli_can_push_all_filters(const struct model_table *table, const struct model_read *cmd,
                                unsigned required);

/* Collects the union of the keys in the contacts' pages, up to the smallest page end, into
 * fetch->row_keys, and stores that end in `row_keys_end` (by_index.c). Returns LIMIT if there are
 * too many keys, or NOMEM. */
BASE_MUST int repli_collect_row_keys(struct repli_fetch *fetch);
/* Returns the smallest end among the contacts' pages and, if `by_row_keys` is set, `row_keys_end`.
 * Stores the number of pages in *n (read_repair.c). */
struct model_page_end repli_find_smallest_page_end(const struct repli_fetch *fetch, size_t *n);

/* Digest mismatches and read repair (read_repair.c). */

/* Returns whether every replica that has responded has the same digest as `page`. */
bool repli_pages_equal(struct repli_fetch *fetch, struct repli_contact *page);
/* Selects all contacts, the local one or the remote ones. */
enum repli_pages { REPLI_PAGES_ALL, REPLI_PAGES_LOCAL, REPLI_PAGES_REMOTE };
/* Opens the selected contacts' pages, up to `end`, as one source that keeps tombstones. */
BASE_MUST int repli_merge_pages(const struct repli_fetch *fetch, enum repli_pages which,
                                const struct model_page_end *end, struct model_source **out,
                                struct base_err *err);
/* Returns the smallest row limit for the fetches of a read that follow the completed `fetch`, given
 * the previous one, `rows_min`, which is 1 at first.
 *
 * If the pages differed, an outdated replica may have used up the limit on rows that are deleted or
 * no longer match, and any number of such rows may follow. The result therefore doubles with each
 * mismatch, up to the size of an ordinary page. */
uint64_t repli_grow_row_limit(const struct repli_fetch *fetch, uint64_t rows_min);
/* Merges the contacts' pages into fetch->merged, up to the smallest page end. If `repair` is set,
 * also stores in each contact's `repair` buffer the mutations that its replica lacks. */
BASE_MUST int repli_repair_merge(struct repli_fetch *fetch, bool repair, struct base_err *err);
/* Works like repli_repair_compute_difference(), but takes the merged data from `page`, up to `end`
 * unless that is NULL. `replica_version` is NULL for a replica that has no rows. */
BASE_MUST int repli_diff_page(struct base_uuid table_id, bool reversed, struct base_slice page,
                              const struct model_page_end *end,
                              struct model_source *replica_version, struct base_buf *out,
                              size_t *count, struct base_err *err);
/* Appends to `out` the mutations for REPL_STORE_ERASE that remove the live cells of fetch->merged
 * which are older than the purge horizon, and of which no other replica has returned any version.
 * The read must not be reversed. Errors are described in fetch->err. */
BASE_MUST int repli_compute_erasure(struct repli_fetch *fetch, struct base_buf *out);
/* A read repair of the local replica. It frees itself when the store has completed it. */
struct repli_local_write {
    struct repl_store_op op;
    struct base_buf group;
    struct repli_contact *contact; /* NULL if the callback was cancelled */
};

/* Handles a FENCES request (refetch.c). */
void repli_fences_handle(struct repl *repl, struct repl_inbound *in);

/* Rank limits (by_rank.c). */

/* Replicas return some spare rows, so that a few stale ones cost no new fetch. If those do not
 * suffice, the count is multiplied. */
static inline uint32_t repli_rank_add_spare_rows(uint32_t count)
{
    return count + count / 4 + 1;
}
enum { REPLI_RANK_GROWTH = 8 };
/* Returns whether replicas may apply the command's rank limit, and with it all of its filters.
 * `compares` says whether the result is merged from several of them. */
bool repli_rank_can_send(const struct model_read *cmd, bool compares);
/* Appends the row's pkey and ckey to its rank in `out`. The resulting sort key orders ties as an
 * index does. Fails with NOMEM or LIMIT. */
BASE_MUST int repli_rank_add_keys(const struct model_order *order, const struct model_live_row *row,
                                  struct base_buf *out);
/* Offers to `top` the rank of each row of a valid page that counts towards cmd->rank, followed by
 * its pkey and ckey if `adds_keys` is set. Fails like model_rank_put(). */
BASE_MUST int repli_rank_collect(const struct model_read *cmd, struct base_slice page,
                                 bool adds_keys, struct model_top *top);
/* Returns whether the horizon is empty, or the page has cmd->rank->count such rows up to it. */
bool repli_rank_has_enough(const struct model_read *cmd, struct base_slice page,
                           struct base_slice horizon);
/* Adds the command's rank limit, with at least `count` rows, to the request of a planned fetch,
 * unless `count` is 0 or the replicas cannot apply it. */
void repli_rank_prepare_fetch(struct repli_fetch *f, uint32_t count);
/* Sets f->horizon from the contacts' pages. After any failure all rows must be read. */
BASE_MUST int repli_rank_find_horizon(struct repli_fetch *f);
/* Returns whether the page of a successful fetch has all rows that its reader needs. Otherwise the
 * fetch must be repeated. Updates *count for the next fetch. */
bool repli_rank_accept_page(const struct repli_fetch *f, uint32_t *count);

/* Range reads (range.c). */

struct repli_range;
/* The result of one page of a range read. */
struct repli_range_page {
    int rc;
    struct base_err err;
    struct repl_outcome outcome; /* only required, received, alive, failures and data_present */
    uint64_t rows, block_rows;
    bool more;
    /* The page and its end, which are borrowed from the range until the next page. */
    struct base_buf *buffer;
    struct base_slice end_pkey, end_ckey;
};
/* Creates a range read, or returns NULL if memory is exhausted. `read` must stay valid until
 * repli_range_free(). repli_range_page() requests the next page, once the previous request has
 * completed. `done` is called with the encoded page or its failure, possibly before
 * repli_range_page() returns. `memory` is as in struct repli_fetch. */
struct repli_range *repli_range_new(struct repl *repl, const struct repl_read *read,
                                    struct repl_reservation *memory,
                                    void (*done)(void *, const struct repli_range_page *),
                                    void *ctx);
/* Lets a new read of about `key_count` listed rows begin with a survey. Otherwise it fetches each
 * range that has such a row. */
void repli_range_allow_survey(struct repli_range *range, uint32_t key_count);
void repli_range_free(struct repli_range *range);
void repli_range_page(struct repli_range *range, uint64_t rows_wanted, uint64_t partition_row_limit,
                      uint64_t deadline_ns);

/* Vector searches (vector_search.c). */

struct repli_search;
/* Creates a search for a range read, which must outlive it. Returns NULL if the read is no vector
 * search, or memory is exhausted. During or after repli_search_start(), `done` is called once, with
 * the read's only page, or with NULL if an ordinary range read is needed. It may free the
 * search. */
struct repli_search *repli_search_new(struct repl *repl, const struct repl_read *read,
                                      void (*done)(void *, const struct repli_range_page *),
                                      void *ctx);
void repli_search_start(struct repli_search *search, uint64_t deadline_ns);
void repli_search_free(struct repli_search *search); /* cancels it; accepts NULL */

/* The state of the read subsystem (coordinator.c). */

struct repli_reads {
    LIST_HEAD(, read_state) states; /* open reads */
    struct repli_fetch *fetches;    /* free lists */
    struct repli_contact *contacts;
    struct repli_replica_read *replica_reads;
    struct repli_timer pools_timer; /* empties the free lists */
    /* COPY requests waiting for older writes or for the throttle. */
    struct repl_inbound *deferred_copies;
    uint64_t throttle_until_ns; /* throttle: no COPY is served before this time */
    struct repli_timer copies_timer;
    uint64_t peer_epoch; /* the greatest epoch that any peer has reported */
};
/* Looks up the table's placement and the requirements of the consistency level in the current
 * metadata snapshot. Returns STALE, INVALID, UNAVAILABLE (if the keyspace has no placement) or
 * NOMEM on failure. */
BASE_MUST int repli_read_plan(struct repl *repl, const struct model_table *table, int consistency,
                              const struct ring_placement **placement,
                              struct repli_requirement *need, struct base_err *err);
/* If `read` belongs to a repair, lowers `need` to the number of replicas that the range has. That
 * is below the replication factor if the cluster has too few members. */
void repli_limit_repair_need(const struct repl *repl, const struct repl_read *read,
                             const struct ring_placement *placement, const struct ring_range *range,
                             struct repli_requirement *need);

#endif
