/* A ranking turns ordinary reads into rows in the order of their ranks (model/row/rank.h). It does
 * no I/O, so it serves blocking and non-blocking readers alike:
 *
 *     while (!model_ranking_next(&ranking, &row)) {
 *         model_ranking_begin_round(&ranking, &cmd.rank);
 *         read `cmd` to its end, and pass each row to model_ranking_add();
 *         model_ranking_end_round(&ranking);
 *     }
 *
 * Each round starts from the first rank. A round that finds too few rows is discarded, and the next
 * has a wider limit or none. The first `wanted` rows therefore come from a single read and have its
 * guarantees. Further rows come from later reads. They continue the order and repeat no row. Such
 * a read fails with CONFLICT if a write has put another row into the part already returned.
 *
 * In an approximate order, such a row may also be one that an earlier round has missed. It is
 * skipped, so distances never decrease. Once the reader has taken many more rows than it wanted,
 * the rounds become exact and miss no further rows. A vector search always omits nulls. */
#ifndef MODEL_ROW_RANKING_H
#define MODEL_ROW_RANKING_H

#include "model/row/rank.h"

struct model_ranking_config {
    const struct model_table *table;
    const struct model_order *orders; /* an index may serve the first, and the others break ties */
    size_t order_count;               /* at least 1 */
    bool omits_nulls;                 /* omit the rows whose value in the first order is null */
    bool orders_ties; /* the primary key breaks the remaining ties, whatever `wanted` is */
    /* A row that a write has put into the part already returned is skipped without CONFLICT. */
    bool skips_inserted;
    uint64_t wanted;  /* rows that the reader expects to take, from 1; UINT64_MAX for all */
    size_t bytes_max; /* for the rows of a round */
};
struct model_ranking {
    struct model_ranking_config config;
    struct model_rank_limit limit; /* of this round; its count is 0 if there is none */
    struct model_top top;          /* the first rows of this round; rejected ones have only a key */
    size_t next;                   /* position in `top` */
    uint64_t seen;                 /* rows that this round has read */
    bool is_complete;              /* no rows follow those in `top` */
    bool has_skipped;              /* a round has found a row that an earlier one had missed */
    struct model_top returned;     /* the primary keys of the rows that earlier rounds returned */
    struct base_buf last;          /* the sort key of the last of these rows */
    struct base_buf key, scratch;
    struct model_nearest exact; /* replaces an approximate search in `limit` */
};

/* Initializes a ranking. The table and the orders must outlive it. */
void model_ranking_init(struct model_ranking *r, const struct model_ranking_config *config);
void model_ranking_fini(struct model_ranking *r);
/* Sets *row to the next row, whose pkey is empty at the end. It is valid until the next round
 * begins. Returns false if a round is needed first. */
bool model_ranking_next(struct model_ranking *r, struct model_live_row *row);
/* Begins a round and sets *limit to the `rank` of its command, which may be NULL. The command must
 * have no row limits, and must request the columns of all orders. Fails with NOMEM. */
BASE_MUST int model_ranking_begin_round(struct model_ranking *r,
                                        const struct model_rank_limit **limit);
/* Discards the rows of the current round and restarts it with a limit of `count` rows, up to
 * MODEL_RANK_COUNT_MAX, or with none for 0. Returns the new `rank` of its command. */
const struct model_rank_limit *model_ranking_set_limit(struct model_ranking *r, uint32_t count);
/* Returns the number of rows that the current round could return so far. */
uint64_t model_ranking_count_accepted(const struct model_ranking *r);
/* Adds an encoded row of the round's read. `is_accepted` is false if the row fails a condition that
 * is not a filter of the command. Fails like model_ranking_get_key(), or with LIMIT if the round's
 * rows exceed `bytes_max`. The reader may then sort the remaining rows itself, with the function
 * below. */
BASE_MUST int model_ranking_add(struct model_ranking *r, const struct model_live_row *row,
                                bool is_accepted);
void model_ranking_end_round(struct model_ranking *r);
/* Sets *key to the row's sort key, which is valid until the next call, and *is_due to whether the
 * row has yet to be returned. *key is empty for an omitted null. Fails like model_rank_put(), or
 * with CONFLICT, after setting both, if the row is due but sorts before one that was returned. */
BASE_MUST int model_ranking_get_key(struct model_ranking *r, const struct model_live_row *row,
                                    struct base_slice *key, bool *is_due);

#endif
