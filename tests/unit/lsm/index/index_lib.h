/* Test fixture for secondary indexes: a table with every kind of index on a simulated disk, and
 * generators of random rows and queries. A scan is the oracle: `model_rows` must return the same
 * rows for a read command with and without the index. */
#ifndef TESTS_UNIT_LSM_INDEX_INDEX_LIB_H
#define TESTS_UNIT_LSM_INDEX_INDEX_LIB_H

#include "lsm/lsm.h"
#include "lsm/read/snapshot.h"
#include "model/row/read.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/lib/make_table.h"
#include "tests/lib/rng.h"
#include "tests/unit/lsm/store_lib.h"

struct model_indexer;
struct lsm_table;
struct rng;
struct store_world;

enum ix_column { K = 1, K2, C, ST, A, B, M, SET, L, F, V };
enum { IX_INDEXES = 12 };
/* Bits of `index_mask`. */
enum { IX_K2 = 1, IX_C = 1 << 1, IX_ST = 1 << 2, IX_A = 1 << 3, IX_B = 1 << 4, IX_V = 1 << 11 };

struct ix_world {
    struct store_world s;
    struct base_arena arena;
    struct rng rng;
    struct lsm_table *place;
    struct lsm_read_snapshot *snapshot; /* on which queries run; NULL for the present */
    struct model_table *table;
    struct model_index indexes[IX_INDEXES];
    uint32_t index_mask;             /* the indexes that the table currently has */
    uint32_t generation[IX_INDEXES]; /* gives a recreated index a new id */
    uint8_t metric;                  /* of the index on V */
    int64_t shard_count;             /* if not 0, flushes and compactions split their output */
    int64_t ts;
    uint64_t raw_indexed, raw_scanned, queries; /* rows returned by the store; queries run */
};

uint32_t ix_below(struct ix_world *w, uint32_t n);
void ix_world_init(struct ix_world *w, uint64_t seed);
void ix_world_fini(struct ix_world *w);
int64_t ix_now_s(struct ix_world *w);

/* The store. */

struct lsm_table_desc ix_desc_of(struct ix_world *w, struct model_indexer **indexer);
void ix_store_open(struct ix_world *w);
void ix_alter(struct ix_world *w, uint32_t mask);
void ix_store_close(struct ix_world *w);
void ix_store_die(struct ix_world *w, bool power);

/* Writes. */

struct base_slice ix_int_slice(struct ix_world *w, int32_t v); /* allocated in `w->arena` */
void ix_pkey_of(struct ix_world *w, int32_t k, int32_t k2, struct base_buf *out);
void ix_ckey_of(struct ix_world *w, int32_t c, enum model_key_byte position, struct base_buf *out);
void ix_apply(struct ix_world *w, struct base_slice pkey, struct model_deletion deletion,
              struct base_slice static_row, const struct model_range_deletion *range,
              struct base_slice ckey, struct base_slice row);
/* These write one column of row `c` of partition (k, 1). */
void ix_write_value(struct ix_world *w, int32_t k, int32_t c, enum ix_column column,
                    struct base_slice value);
void ix_write_a(struct ix_world *w, int32_t k, int32_t c, int32_t a);
void ix_write_random(struct ix_world *w);
/* Performs `rows` random writes and flushes the table. */
void ix_fill(struct ix_world *w, int rows);

/* Queries. */

struct model_filter ix_random_filter(struct ix_world *w);
/* Returns a read of the whole table restricted to A = `v`, and initializes `filter` for it. */
struct model_read ix_read_a(struct ix_world *w, struct model_filter *filter, int32_t v);
/* Appends the encoded result rows of `cmd` to `out`. The store itself executes `store_cmd`, and the
 * number of rows that it returns is added to `raw`. */
int ix_collect(struct ix_world *w, const struct model_read *cmd, const struct model_read *store_cmd,
               uint64_t *raw, struct base_buf *out);
/* Asserts that `cmd` returns the same rows with indexes as with a scan. */
void ix_check_query(struct ix_world *w, const struct model_read *cmd);
void ix_query_random(struct ix_world *w);

struct lsm_index_stats ix_stats_of(struct ix_world *w, size_t at);

#endif
