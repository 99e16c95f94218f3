/* The record of what a transaction has read from a cluster, which its commit checks
 * (docs/design/transactions.md, Rule 2). README.md defines its terms. All
 * functions run on the session's thread, except that nodei_digest_row() is pure. */
#ifndef NODE_CHECKED_READ_RECORD_H
#define NODE_CHECKED_READ_RECORD_H

#include "model/row/mutation.h"
#include "model/row/read.h"

struct node_session;
struct node_trail;
struct node_write_request;
struct nodei_columns;
struct nodei_recorder;
struct nodei_scan;

/* Unlogged mode commits at most this many partitions at once. */
#define NODEI_CHUNK_PARTITIONS 1024u

/* What a read has found in some ranges of one partition. */
struct nodei_observation {
    struct nodei_observation *next;
    struct model_slices slices;
    bool has_static_row; /* the static row counts too */
    bool is_assumed;     /* the rows were not read; see nodei_assume_absent() */
    /* The read found each row close to an earlier one that is written too, so the commit can read
     * them and the rows between them as one range. */
    bool has_neighbours;
    const struct nodei_columns *columns; /* NULL for all */
    uint64_t digest; /* the sum of nodei_digest_row() over the rows, with the lowest bit set */
    uint64_t found;  /* the same sum over the present rows, which the commit computes */
    /* If this is set, only the rows count that nodei_test_scans() finds, and there must be none. */
    const struct nodei_scan *scans;
    uint64_t scans_end;
};

/* Returns the digest of the existence, the expiry and the `columns` of an encoded row at `now_s`,
 * or 0 if the row is empty or not live. It is even, and is the same for a projection of the row to
 * those columns, with or without tombstones. `ckey` is empty for a static row. */
uint64_t nodei_digest_row(const struct nodei_columns *columns, int64_t now_s,
                          struct base_slice ckey, struct base_slice row);

/* Decides whether a write may depend on the read `cmd`, and if so sets *out to a recorder for the
 * read's stream and adapts `cmd` to it. Otherwise *out is NULL. `flags` and `trail` are as for
 * nodei_read_open(). The caller frees *out after it has closed the stream. Returns NOMEM
 * on failure. */
BASE_MUST int nodei_begin_recording(struct node_session *session, const struct model_table *table,
                                    struct model_read *cmd, int consistency, unsigned flags,
                                    struct node_trail **trail, struct nodei_recorder **out,
                                    struct base_err *err);
/* Returns true if the commit will check the range that the read passes. `recorder` may be NULL. */
bool nodei_recorder_keeps_range(const struct nodei_recorder *recorder);
void nodei_recorder_free(struct nodei_recorder *recorder); /* accepts NULL */
/* Returns a source that owns `stored`, the committed rows of the read, and records those that are
 * taken from it. A recorder serves one such source at a time. */
struct model_source *nodei_recorder_wrap(struct nodei_recorder *recorder,
                                         struct model_source *stored);
/* Must be called with each row that the reader receives, and at the end. Returns NOMEM on
 * failure. */
BASE_MUST int nodei_recorder_advance(struct nodei_recorder *recorder,
                                     const struct model_live_row *row, struct base_err *err);
/* Implements node_read_reject_row(). */
void nodei_recorder_reject(struct nodei_recorder *recorder, struct base_slice ckey);
/* Copies a page to the recorder's trail if that keeps pages, and must be called with each page of
 * the source. A page above 4 MiB is skipped, unless the reader takes batches or `is_long` is set,
 * as for the page of a segment (node/backend/segments.h), which may be large although its rows are
 * not. Returns NOMEM on failure. */
BASE_MUST int nodei_recorder_add_page(struct nodei_recorder *recorder, struct base_slice page,
                                      bool is_long, struct base_err *err);

/* Records that the row is absent, without reading it. If it exists, the commit that writes it
 * returns CONDITION. `ckey` must not be empty. Returns CONDITION if the transaction has already
 * assumed this, NOMEM, or an I/O error of a temporary file. */
BASE_MUST int nodei_assume_absent(struct node_session *session, struct base_uuid table_id,
                                  struct base_slice pkey, struct base_slice ckey,
                                  struct base_err *err);
/* Does the same for a row that an unrecorded read has not found. The commit returns CONFLICT. */
BASE_MUST int nodei_require_absent(struct node_session *session, struct base_uuid table_id,
                                   struct base_slice pkey, struct base_slice ckey,
                                   struct base_err *err);

/* Makes the trails of the table digest the pages that they have kept, and all further rows. Call it
 * before each write to the table. Returns NOMEM, or an I/O error of a temporary file. */
BASE_MUST int nodei_follow_trails(struct node_session *session, struct base_uuid table_id,
                                  struct base_err *err);
/* Moves the digests of the rows that `helper` has scanned with `records_all_reads` set to the
 * session's record, if that still has a read of the table. `helper` must have no open reads. */
void nodei_adopt_reads(struct node_session *session, struct node_session *helper,
                       struct base_uuid table_id);
/* Records the rows and ranges that the open reads have passed so far. The session must have a
 * record. */
void nodei_complete_record(struct node_session *session);
/* Prepends to *list the observations of the rows that `m` writes and, if `is_first` is set, all
 * others that apply to its partition. They are allocated in `arena` and borrow from `m` and the
 * record. Returns NOMEM or an I/O error, also if that has prevented the recording of a read, and
 * LIMIT if a read of the partition did not fit into the record. */
BASE_MUST int nodei_list_observations(struct node_session *session, const struct model_mutation *m,
                                      bool is_first, struct base_arena *arena,
                                      struct nodei_observation **list, struct base_err *err);
/* Prepends to *list the observations that the transaction's scans have not missed a row that `m`
 * writes to `table` (scans.h). The memory and the errors are as above. */
BASE_MUST int nodei_list_misses(struct node_session *session, const struct model_table *table,
                                const struct model_mutation *m, struct base_arena *arena,
                                struct nodei_observation **list, struct base_err *err);
/* Sets *out to an array in `arena` with an empty mutation for each of the ranges that the
 * transaction has read by key, so a partition may be repeated. Returns NOMEM on failure. */
BASE_MUST int nodei_list_read_partitions(const struct node_session *session,
                                         struct base_arena *arena, struct model_mutation **out,
                                         size_t *count);
/* Makes `cmd`, a read of `table`, omit the values that no observation of `list` covers. The list of
 * columns is allocated in `arena`. Returns NOMEM on failure. */
BASE_MUST int nodei_project_observed(const struct nodei_observation *list,
                                     const struct model_table *table, struct base_arena *arena,
                                     struct model_read *cmd);
/* Removes from the record what `mutations` have outdated. Call it after their commit. */
void nodei_forget_written(struct node_session *session, struct base_slice mutations);
/* Ends the record of the transaction. The trails of statements that are still running remain. */
void nodei_discard_record(struct node_session *session);

/* Returns true if the transaction has recorded a read of the partition by its key or, if `pkey` is
 * empty, any read of the table. */
bool nodei_has_recorded(const struct node_session *session, struct base_uuid table_id,
                        struct base_slice pkey);
/* Returns true if a write to the table depends on more than the reads of its own partition: on
 * another that was read by key, or on a scan of the table. That is never so in unlogged mode. */
bool nodei_has_other_reads(const struct node_session *session, struct base_uuid table_id);
/* Returns the length in bytes of the longest recorded row, without the values that were omitted. */
size_t nodei_get_longest_row_read(const struct node_session *session);
/* Returns true if a recorded read was at ONE or LOCAL_ONE. The session must have a record. */
bool nodei_has_weak_read(const struct node_session *session);

/* Commits `write`, if the reads on which it depends still hold (checked_commit.c). If there are no
 * such reads, it is a blind write. Returns
 * CONFLICT, CONDITION, LIMIT or INVALID without writing anything, except that unlogged mode commits
 * in chunks. */
BASE_MUST int nodei_commit_checked(struct node_session *session,
                                   const struct node_write_request *write, struct base_err *err);
/* Sends `write` without a check, and forgets the reads that it outdates. */
BASE_MUST int nodei_commit_unchecked(struct node_session *session,
                                     const struct node_write_request *write, struct base_err *err);
/* These implement `prepare_write` and `commit` of struct nodei_protocol. They also serve a
 * transaction whose standalone store a node has taken over. (checked.c) */
BASE_MUST int nodei_prepare_checked_write(struct node_session *session,
                                          const struct node_write_request *write,
                                          bool *is_validated, struct base_err *err);
BASE_MUST int nodei_check_and_write(struct node_session *session,
                                    const struct node_write_request *write, struct base_err *err);
/* Returns LIMIT with the message for a checked commit of too many partitions. `is_transactional`
 * says whether it is known to write a transactional table. */
int nodei_report_too_many_partitions(const struct node_session *session, bool is_transactional,
                                     struct base_err *err);

#endif
