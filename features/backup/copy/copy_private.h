/* Private declarations of `ringlet copy`.
 *
 * Copied cells keep their write times. A cell's "floor" is the latest write time at which it still
 * yields to the source: the microsecond before this run started, or the timestamp with which this
 * run last wrote that cell or deleted its row, if that is later. Target data above the floor was
 * written by another client. README.md explains the timestamp rules. */
#ifndef FEATURES_BACKUP_COPY_COPY_PRIVATE_H
#define FEATURES_BACKUP_COPY_COPY_PRIVATE_H

#include "features/backup/copy/copy.h"
#include "model/row/read.h"
#include "model/row/row.h"

struct node_read;

/* Schema (schema.c).
 *
 * Returns true if the job selects the table. Materialized views are never selected, because the
 * target rebuilds their rows from the base table. */
bool backupi_copy_is_table_selected(const struct backup_copy_job *job,
                                    const struct model_table *table);
/* Returns true if `names` selects the table or, if `table` is empty, any part of the keyspace. */
bool backupi_copy_is_named(const struct backup_copy_names *names, struct base_slice keyspace,
                           struct base_slice table);
/* Returns true if --skip names the keyspace, or the table or view `table`, which may be empty. */
bool backupi_copy_is_skipped(const struct backup_copy_job *job, struct base_slice keyspace,
                             struct base_slice table);
/* Returns the source's schema. The caller releases it. */
struct model_schema *backupi_copy_get_source_schema(const struct backup_copy_job *job);
/* Returns NOTFOUND unless every name of the job is a keyspace or table of the source's `schema`. */
BASE_MUST int backupi_copy_check_names(const struct backup_copy_job *job,
                                       const struct model_schema *schema, struct base_err *err);
/* Creates the selected keyspaces, types and tables that the target lacks. Returns NOTFOUND if a
 * name does not exist at the source. */
BASE_MUST int backupi_copy_schema(const struct backup_copy_job *job, struct base_err *err);
/* Adds the deferred constraints to the tables that a copy has created, and reports any that it
 * cannot. This follows the last pass, because a cassandra:// target would refuse rows that are
 * older than a constraint, and the parts of rows whose cells have different write times. */
void backupi_copy_constraints(struct backup_copy_job *job);
/* Creates the indexes and materialized views of `table` that the target lacks. One that cannot be
 * created is reported and skipped. */
void backupi_copy_indexes(struct backup_copy_job *job, const struct model_table *table);
/* Finds the table in `schema` that has the same name as `table`. Returns EXISTS if it is missing or
 * has different columns. */
BASE_MUST int backupi_copy_find_target_table(const struct model_schema *schema,
                                             const struct model_table *table,
                                             const struct model_table **out, struct base_err *err);
/* Copies the SQL definition of `source` to `target`, a table of `schema`, and warns of differences
 * between the two that applications would notice. */
void backupi_copy_definition(const struct backup_copy_job *job, const struct model_schema *schema,
                             const struct model_table *source, const struct model_table *target);

/* Roles (roles.c). */

/* Warns that the source's roles are not copied, and names them. `arena` is scratch space. */
void backupi_copy_name_roles(const struct backup_copy_job *job, struct base_arena *arena);
/* Creates the roles, memberships and grants that the target lacks, and reports those that it must
 * not or cannot have. The tables must exist. Another call completes one that has failed. */
BASE_MUST int backupi_copy_roles(const struct backup_copy_job *job, struct base_err *err);

/* Other runs (history.c). */

/* Sets copy->source_id and copy->target_id, which the functions below need. Returns the errors of
 * reading the schema tables. */
BASE_MUST int backupi_copy_identify(struct backup_table_copy *copy, struct base_err *err);
/* Excludes other runs on this machine that copy between the same two tables, until the caller
 * closes *fd. Returns BUSY if there is one, and IO if the lock cannot be made. */
BASE_MUST int backupi_copy_lock(const struct backup_table_copy *copy, int *fd,
                                struct base_err *err);
/* What this user's runs on this machine know of a target table. The values are stored. */
enum backupi_history { BACKUPI_UNKNOWN, BACKUPI_FIRST_COPY_BEGUN = 'b', BACKUPI_IN_USE = 'u' };
/* Without a usable state file, the history is BACKUPI_UNKNOWN and setting it has no effect. */
enum backupi_history backupi_copy_get_history(const struct backup_table_copy *copy);
BASE_MUST int backupi_copy_set_history(const struct backup_table_copy *copy,
                                       enum backupi_history history, struct base_err *err);
/* Returns true if the target table gets the constraints of `source` after its rows. That is so over
 * cassandra:// if this run creates the table, or if an earlier run did and has not added them. */
bool backupi_copy_defers_constraints(const struct backup_copy_job *job,
                                     const struct model_table *source);
/* Records for later runs whether the target table of `source` still awaits its constraints. */
BASE_MUST int backupi_copy_set_deferral(const struct backup_copy_job *job,
                                        const struct model_table *source, bool is_deferred,
                                        struct base_err *err);

/* CQL conveys an expiry as the remaining TTL in whole seconds, so a copy can expire later than its
 * original by the rounding and the latency. Expiries within this many seconds count as equal. */
#define BACKUPI_EXPIRY_SLACK_S 10

/* How far the clock of a writer may be ahead of the target's. */
#define BACKUPI_CLOCK_SKEW_US 1000000

/* Row conversion (row.c). */
struct backupi_column_pair { /* a non-key column and its ids at the source and the target */
    const struct model_type *type;
    uint32_t from, to;
    bool is_multicell;
    bool is_list; /* a multi-cell list */
};
struct backupi_cell_span { /* the cells of one column in the current row, starting at `at` */
    struct model_cells at;
    uint32_t count;
    uint32_t column;        /* the column's id at the target */
    int64_t oldest, newest; /* write times; MODEL_TS_UNKNOWN if not reported */
};
/* The state of converting rows of the source table to mutations of the target table `to`. */
struct backupi_row_copy {
    const struct model_table *to;
    int64_t now_us;
    struct backupi_column_pair *pairs; /* sorted by `to` */
    size_t pair_count;
    /* The cells of each column in the source's and the target's row, indexed by that side's column
     * id. */
    struct backupi_cell_span *spans, *target_spans;
    uint32_t span_count, target_span_count;
    bool has_counters;
    bool is_conditional; /* the target ignores write times, so each write needs a condition */
    /* Counters and list elements get identities that derive from `source_id` and the data, so that
     * writing them again has no effect. */
    bool is_idempotent;
    struct base_uuid source_id;
    struct base_buf row, scratch; /* `row` holds the row being built. */
    int64_t written_us;           /* the latest write time in the last row appended */
    int64_t default_us;           /* the write time for cells of the current row that have none */
    int64_t list_ticks;   /* the position of the last list element written (model_list_position) */
    uint8_t list_node[8]; /* random node bytes for the timeuuid paths of new list elements */
    uint64_t caveats[BACKUP_CAVEAT_COUNT]; /* numbers of affected rows */
};
/* Prepares the conversion of the rows of `table`, whose sides must have the same column names. Call
 * backupi_row_copy_fini() afterwards, even if this returns NOMEM. */
BASE_MUST int backupi_row_copy_init(struct backupi_row_copy *copy,
                                    const struct backup_table_copy *table, struct base_err *err);
void backupi_row_copy_fini(struct backupi_row_copy *copy);
/* The existing row at the target and the rules for overwriting it (see README.md). */
struct backupi_row_overwrite {
    struct base_slice row; /* the target's row; may be empty */
    const struct backup_table_copy *table;
    uint64_t key;           /* see backupi_written_get_key() */
    int64_t floor;          /* the floor of the cells that this run has not written */
    bool raises_timestamps; /* write source cells that are not above the floor at floor + 1 */
    bool deletes;           /* make the row equal; otherwise merge, and ignore the floor */
    int64_t now_s;          /* a time after both rows were read */
    bool kept;              /* out: the target has newer or additional data, which stays */
    bool has_later_time;    /* out: an equal cell has a later write time at the target, and stays */
    int64_t later_us;  /* out: the row's latest write time if it is later at the target, or 0 */
    unsigned refusals; /* out: a bit for each enum backup_copy_caveat that prevents a merge */
};
/* Appends a mutation to `out` that writes the source's `row`, or the static row if `ckey` is empty.
 * The mutation contains only the differences. Sets *put to false if
 * there is nothing to write. Returns CORRUPT if a row cannot be decoded. */
BASE_MUST int backupi_row_copy_put(struct backupi_row_copy *copy, struct base_slice pkey,
                                   struct base_slice ckey, struct base_slice row,
                                   struct backupi_row_overwrite *overwrite, struct base_buf *out,
                                   bool *put, struct base_err *err);
/* Appends the deletion of a row that only the target has, sparing the cells above their floors, and
 * sets copy->written_us to its latest timestamp. Appends nothing and sets *put to false if the row
 * is about to expire or has only such cells. */
BASE_MUST int backupi_row_copy_delete(struct backupi_row_copy *copy, struct base_slice pkey,
                                      struct base_slice ckey,
                                      struct backupi_row_overwrite *overwrite, struct base_buf *out,
                                      bool *put, struct base_err *err);
/* Returns true if the encoded `row`, which may be empty, or one of its elements may have a TTL that
 * the source has not reported. */
bool backupi_row_hides_expiry(struct base_slice row);
#define BACKUPI_UNKNOWN_TTL                                                                        \
    "the source does not report the TTL of a row that has only a key or, before Cassandra 5.0, "   \
    "of collection elements; to copy such data without a TTL, use --accept-ttl-loss"
/* Sets *sum to a checksum of the row's key and values. Write times are ignored, so rows with equal
 * values have equal checksums on both sides. An empty `ckey` denotes the static row. */
BASE_MUST int backupi_row_checksum(const struct model_table *table, struct base_slice pkey,
                                   struct base_slice ckey, struct base_slice row,
                                   struct base_buf *scratch, uint64_t *sum, struct base_err *err);

/* Cells of one column (column.c). */
/* Returns true if `source` must be written. `target` is the cell with the same path, or NULL.
 * Sets an output member of `overwrite` if a difference remains. */
bool backupi_cell_needs_write(const struct model_cell *source, const struct model_cell *target,
                              struct backupi_row_overwrite *overwrite);
/* Returns true if `target`, which the source lacks, must be deleted. May set over->kept. */
bool backupi_cell_needs_delete(const struct model_cell *target,
                               struct backupi_row_overwrite *overwrite);
/* Returns the timestamp for the copy of `cell`, which has the column id of the target. */
int64_t backupi_row_write_time(const struct backupi_row_copy *copy,
                               const struct backupi_row_overwrite *overwrite,
                               const struct model_cell *cell);
/* Appends the cells and tombstones that merge the source's column into the target's, or make the
 * two equal, as copy->spans and copy->target_spans describe them. The column must not be a counter.
 * Can fail with CORRUPT, NOMEM or LIMIT. */
BASE_MUST int backupi_column_copy(struct backupi_row_copy *copy,
                                  const struct backupi_column_pair *pair,
                                  struct backupi_row_overwrite *overwrite,
                                  struct model_row_builder *out);

/* The set of cells that this run wrote to the target with a timestamp at or after its start, and
 * the latest such timestamp of each. It is thread-safe (written.c). */
struct backupi_written;
/* Creates an empty set for a run that started at `began_us`. Free it with
 * backupi_written_free(). */
BASE_MUST int backupi_written_new(int64_t began_us, struct backupi_written **out,
                                  struct base_err *err);
void backupi_written_free(struct backupi_written *written);
/* Returns the key of a row in such a set. An empty `ckey` denotes the static row. */
uint64_t backupi_written_get_key(const struct model_table *table, struct base_slice pkey,
                                 struct base_slice ckey);
/* Returns the floor of a cell of the row that `overwrite` describes. The cell has the column id of
 * the target, or 0 if it stands for the row marker. If `cell` is NULL, the result is the floor of
 * the cells that this run has not written. */
int64_t backupi_written_floor(const struct backupi_row_overwrite *overwrite,
                              const struct model_cell *cell);
/* Records the parts of the encoded `row` whose timestamps do not precede the run. Call this before
 * sending the write. Can fail with LIMIT or NOMEM. */
BASE_MUST int backupi_written_record(const struct backupi_row_overwrite *overwrite,
                                     struct base_slice row, struct base_err *err);
/* Records that the row was found different, and returns in *repeated whether it had been recorded
 * before. `attempts` must be a separate set that is used only for this function. Can fail with
 * LIMIT or NOMEM. */
BASE_MUST int backupi_written_add_attempt(struct backupi_written *attempts, uint64_t key,
                                          bool *repeated, struct base_err *err);

/* Scans (scan.c). */

/* Returns true, after a short wait and with `err` cleared, if a request to the source that ended
 * with `rc` should be repeated. *since_us must be 0 before the first attempt. */
bool backupi_copy_should_retry(const struct backup_copy_job *job, int rc, int64_t *since_us,
                               struct base_err *err);

/* A scan may need several reads. Each begins at a token, and so may repeat rows of that token. */
enum backupi_scan_state {
    BACKUPI_SCAN_CLOSED,   /* the next row needs a new read */
    BACKUPI_SCAN_SKIPPING, /* the read has not passed the last row that was returned */
    BACKUPI_SCAN_READING,  /* the rows of the read are new */
};

/* One thread's scans of one side of a table. The owner sets the members up to `is_source`, zeroes
 * the others, and finally frees `read`. */
struct backupi_scan {
    struct backup_table_copy *copy;
    struct node_session *session;
    struct backupi_scan *other; /* the scan of the other side */
    bool is_source;

    struct node_read *read;
    struct model_read cmd;
    int consistency;
    int64_t token_after, token_upto; /* the remaining range */
    struct base_buf pkey, ckey;      /* the key of the last row returned */
    enum backupi_scan_state state;

    /* The size of the requests adapts to the server. The level rises when a request is too large,
     * and falls after enough pages have succeeded. A setback is a rise that directly follows a
     * fall, and doubles the number of pages before the next fall. */
    unsigned level, page_rows; /* Each level divides the size of a request by four. */
    uint64_t served_rows;      /* since the level changed; the end of a read counts as a page */
    bool has_grown;            /* that change lowered the level */
    unsigned setbacks;         /* the recent ones; two falls in a row take one off */
};
/* Starts to scan the tokens in (after, upto], which must lie within one part. */
void backupi_scan_begin(struct backupi_scan *s, int64_t after, int64_t upto, int consistency);
/* Works like node_read_next(). It returns each key once and in order, even if it repeats a read. */
BASE_MUST int backupi_scan_next(struct backupi_scan *s, struct model_live_row *row,
                                struct base_err *err);
void backupi_scan_end(struct backupi_scan *s);

/* Parallel copy of one table, split into token ranges called parts (parts.c). */
/* Copies or checks every part, using the job's threads, and waits
 * for them. Returns the first error of any thread, or INTERRUPTED if the job is interrupted. */
BASE_MUST int backupi_copy_parts(struct backup_table_copy *copy, struct base_err *err);

/* The state of one worker thread. */
struct backupi_copy_worker {
    struct backup_table_copy *copy;
    struct node_session *from, *to;
    struct backupi_scan source, target;
    struct backupi_row_copy row;
    struct base_buf mutations, scratch;
    struct base_buf condition; /* of the only buffered mutation, or empty */
    size_t count;              /* number of buffered mutations */
    uint64_t different;        /* rows that differed, over all parts */
    int64_t accepted_us;       /* write times up to this one need no comparison with the clock */
};
/* Counts a mutation that the caller appended to w->mutations, and writes the buffer to the target
 * if it is full or has a condition. Returns INVALID if w->row is so far ahead of the target's clock
 * that later writes would have no effect. */
BASE_MUST int backupi_copy_count_mutation(struct backupi_copy_worker *w, struct base_err *err);

/* Compares the tokens in (after, upto], and queues mutations for the differences. A check only
 * counts them (difference.c). */
BASE_MUST int backupi_copy_differences(struct backupi_copy_worker *w, int64_t after, int64_t upto,
                                       struct base_err *err);

#endif
