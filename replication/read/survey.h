/* Surveys, which read many token ranges with one request to each node, and then compare the rows
 * that the replicas of each range have returned (docs/design/reads.md#surveys).
 * Everything here runs on the event loop. */
#ifndef REPLICATION_READ_SURVEY_H
#define REPLICATION_READ_SURVEY_H

#include "replication/read/read_private.h"

/* Nodes that include, for each of some ranges, the replicas that a consistency level requires. A
 * zeroed struct is the empty set. */
struct repli_node_set {
    /* By member index: a fetch whose only candidate is that member, or NULL if it is not chosen. */
    struct repli_fetch **fetches;
    size_t member_count;
    size_t count;  /* the chosen nodes */
    bool compares; /* some range requires several replicas */
    /* A parameter. The set also includes the future replicas that a read of a moving range must
     * compare (moving_range.c), as far as they are alive. */
    bool covers_moves;
};
/* Fills an empty set for the read's tokens after `after`. The caller completes and starts the
 * fetches. Returns false if a range has too few live replicas, if memory is exhausted, or if one
 * ordinary fetch could read all ranges. The set must be cleared in either case. */
bool repli_node_set_choose(struct repli_node_set *set, struct repl *repl,
                           const struct repl_read *read, int64_t after);
/* Cancels and releases the fetches. */
void repli_node_set_clear(struct repli_node_set *set);

/* The result for adjacent ranges whose replicas agree. */
struct repli_survey_run {
    int64_t after, upto; /* the tokens (after, upto] */
    size_t range_count;
    struct base_slice page; /* complete and valid, except that its count of rows is 0 */
};

/* The owner zeroes this struct and sets the parameters. It ends or cancels a survey by clearing
 * `nodes`, and may then start another. */
struct repli_survey {
    struct repl *repl;
    const struct repl_read *read;
    int64_t after;                   /* the read's tokens after this one are surveyed */
    struct model_page_limits limits; /* of each node's page, unless `is_ranked` is set */
    bool is_ranked;                  /* requires repli_survey_supports_rank() */
    size_t index_choice;             /* this and the next are as in struct repli_fetch */
    struct repl_reservation *memory;
    /* Receives the runs in token order, directly before `done`. The page is borrowed for the call.
     * Ranges that are in no run need an ordinary fetch. */
    int (*add_run)(struct repli_survey *survey, const struct repli_survey_run *run);
    /* Unless `is_valid` is set, all runs must be discarded. The callback may free the survey. */
    void (*done)(struct repli_survey *survey, bool is_valid);

    struct repli_node_set nodes;
    size_t pending;
    bool is_shed;   /* it is invalid because of load, to which fetches of its ranges would add */
    uint64_t epoch; /* of the snapshot from which `nodes` was chosen */
};
/* Starts a survey, which takes at most a small part of the time until `deadline_ns`. `done` is
 * called once, possibly before this function returns. */
void repli_survey_start(struct repli_survey *survey, uint64_t deadline_ns);

/* Returns whether `cmd` has a rank limit that a survey can apply (survey_rank.c). */
bool repli_survey_supports_rank(const struct model_read *cmd);
/* Sets the empty buffer `cut` to a sort key (repli_rank_add_keys()) up to which no node has omitted
 * a row, and removes the later rows from the pages of the successful fetches. If no node has
 * omitted any row, nothing changes. Fails with NOMEM or CORRUPT, or with LIMIT if the pages cannot
 * be cut. */
BASE_MUST int repli_survey_cut_pages(struct repli_node_set *nodes, struct base_buf *cut);

#endif
