/* Join prefetching. In a nested-loop join, SQLite looks up one key of the inner table at a time and
 * waits for each, which is slow over a network. This module predicts the next keys and fetches
 * their rows in batches.
 *
 * SQLite does not reveal the keys, so they are found by runahead execution (runahead.c): the same
 * SQL text runs a second time on the same connection, while the inner table returns no rows and
 * records its lookups. Each prediction is compared with the real lookup, so a wrong prediction
 * costs time but never changes a result.
 *
 * All state belongs to one SQLite connection. */
#ifndef VTAB_PREFETCH_H
#define VTAB_PREFETCH_H

#include "vtab/vtab_private.h"

/* The rows that one xFilter call requests: a partition and a clustering range. */
struct vtabi_lookup {
    struct base_slice pkey; /* empty if the request has no rows, or several partitions or ranges */
    struct base_range range;
};
/* A list of lookups in the order in which they are made. `bytes` holds the partition key, lower
 * bound and upper bound of each, one after the other. `spans` has one entry per lookup, with its
 * offset in `bytes` and the three lengths. */
struct vtabi_lookups {
    struct base_buf bytes;
    struct vtabi_lookup_span {
        size_t at, pkey_len, lo_len, hi_len;
    } * spans;
    size_t count, cap;
};
/* Sets *out to the lookup that the request makes. Its slices point into the request. */
void vtabi_lookup_from_request(const struct vtabi_request *request, struct vtabi_lookup *out);
/* Returns lookup `i`. Its slices point into the list. */
struct vtabi_lookup vtabi_lookup_at(const struct vtabi_lookups *lookups, size_t i);
/* Orders lookups by partition key, lower bound and upper bound. Returns <0, 0 or >0. */
int vtabi_lookup_compare(const struct vtabi_lookup *a, const struct vtabi_lookup *b);
void vtabi_lookups_fini(struct vtabi_lookups *lookups);

/* runahead.c */

/* The state of one runahead execution, which identifies the cursor whose lookups are recorded.
 * host->runahead points to it while the statement runs. */
struct vtabi_runahead {
    struct vtabi_runahead *outer; /* the enclosing runahead, or NULL */
    unsigned depth;               /* 1 for the outermost runahead */
    sqlite3_stmt *statement;      /* the second copy of the statement, which is being executed */
    /* The table, idxNum and idxStr of the cursor whose lookups are recorded. */
    const struct vtabi_table *table;
    int idx_num;
    const char *idx_str;
    /* `seen` counts the cursors with this plan so far; `ordinal` selects the one to record. */
    unsigned seen, ordinal;
    uint64_t other_lookups_left;   /* remaining budget of lookups that other cursors may execute */
    uint64_t skip;                 /* lookups to skip before recording starts */
    size_t wanted;                 /* the runahead stops after recording this many lookups */
    struct vtabi_lookups *lookups; /* receives the recorded lookups; not owned */
};
/* Returns true if this xFilter call must be recorded instead of executed. Several cursors of a
 * statement may have the same table and plan, so they are numbered in the order of their first
 * calls. If `first` is set, this function assigns the cursor's number to *ordinal, which the caller
 * keeps for later calls. */
bool vtabi_runahead_is_target(struct vtabi_runahead *runahead, const struct vtabi_table *table,
                              int idx_num, const char *idx_str, bool first, unsigned *ordinal);
/* Records the request's lookup. Returns SQLITE_OK, or SQLITE_INTERRUPT to end the runahead when
 * enough lookups are recorded or no more can be stored. */
int vtabi_runahead_record(struct vtabi_runahead *runahead, const struct vtabi_request *request);
/* Counts a lookup by a cursor that is not being recorded. Returns SQLITE_OK, or SQLITE_INTERRUPT
 * when the budget for such lookups is used up. */
int vtabi_runahead_count_other(struct vtabi_runahead *runahead);
/* Predicts up to `wanted` lookups that the running statement will make on the table with this plan,
 * and stores them in *out. The first `skip` lookups are left out, and the next must equal
 * `current_lookup`, the lookup that the real cursor is making. Sets *ended if no further lookups
 * will follow.
 *
 * Returns false if there is no prediction. *too_early is then set if a later attempt may succeed:
 * the statement has already scanned more than `steps_max` rows, and runahead would repeat that
 * work. */
bool vtabi_run_ahead(const struct vtabi_table *table, int idx_num, const char *idx_str,
                     uint64_t skip, const struct vtabi_lookup *current_lookup, size_t wanted,
                     uint64_t steps_max, struct vtabi_lookups *out, bool *ended, bool *too_early);

/* prefetch.c */

enum { VTABI_PREFETCH_FIRST_CALL = 3 }; /* prefetching starts with this xFilter call of a cursor */
/* A cursor's predicted lookups and prefetched rows. */
struct vtabi_prefetch;
/* Describes the current xFilter call to the prefetcher. */
struct vtabi_filter_call {
    const struct vtabi_table *table;
    struct node_session *session;
    const struct base_table *schema;
    int idx_num;
    const char *idx_str;
    uint64_t number;             /* xFilter calls on this cursor before this one */
    const struct base_read *cmd; /* the read command, without a partition key */
    int consistency;
    const struct vtabi_request *request;
};
/* Tries to serve an xFilter call from prefetched rows, allocating the prefetch state on first use.
 * If it sets *prefetched, vtabi_prefetch_next() returns the rows; otherwise the cursor must read
 * them itself. Returns NOMEM or the error of a read. */
BASE_MUST int vtabi_prefetch_lookup(struct vtabi_prefetch **prefetch,
                                    const struct vtabi_filter_call *filter_call, bool *prefetched,
                                    struct base_err *err);
/* Returns the next prefetched row of the current lookup. out->pkey is empty at the end. The row is
 * valid until the next call of vtabi_prefetch_lookup(). */
void vtabi_prefetch_next(struct vtabi_prefetch *prefetch, struct base_live_row *out);
void vtabi_prefetch_free(struct vtabi_prefetch *prefetch); /* accepts NULL */

#endif
