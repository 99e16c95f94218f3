/* Helpers for materialized view tests. They generate random writes to the table "k int, c int, a
 * int, b int, d int, PRIMARY KEY (k, c)", and format the rows of a view and of its base table as
 * text for comparison. */
#ifndef TESTS_LIB_VIEW_LIB_H
#define TESTS_LIB_VIEW_LIB_H

#include "model/row/read.h"
#include "model/schema/table.h"
#include "tests/lib/rng.h"

/* The table, and three views of it: a regular column as the partition key, a regular column as a
 * descending clustering column, and the table's key columns in another order. */
#define VL_CREATE_TABLE(name)                                                                      \
    "CREATE TABLE " name " (k int, c int, a int, b int, d int, PRIMARY KEY (k, c))"
#define VL_CREATE_VIEW_BY_A(table)                                                                 \
    "CREATE MATERIALIZED VIEW by_a AS SELECT * FROM " table                                        \
    " WHERE a IS NOT NULL AND k IS NOT NULL AND c IS NOT NULL PRIMARY KEY (a, k, c)"
#define VL_CREATE_VIEW_BY_B(table)                                                                 \
    "CREATE MATERIALIZED VIEW by_b AS SELECT k, c, b, d FROM " table                               \
    " WHERE k IS NOT NULL AND c IS NOT NULL AND b IS NOT NULL PRIMARY KEY (k, b, c) WITH "         \
    "CLUSTERING ORDER BY (b DESC, c ASC)"
#define VL_CREATE_VIEW_BY_C(table)                                                                 \
    "CREATE MATERIALIZED VIEW by_c AS SELECT k, c, b FROM " table                                  \
    " WHERE k IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, k)"

struct view_lib {
    struct rng rng;
    const struct model_table *table;
    int64_t now_s;
    unsigned partitions;
    int64_t ts_base, ts_max; /* timestamps are ts_base + 1 to ts_base + ts_max */
    bool no_ttl;
    bool ties; /* concentrates writes on one row per partition, mostly with TTLs */
};
extern struct view_lib vl;

void vl_put_pkey(int k, struct base_buf *out);
/* Appends a random mutation of one partition to `out`. Occasionally appends nothing. */
void vl_draw_write(struct base_buf *out);

enum { VL_LINES_MAX = 256, VL_LINE = 160 };
struct vl_lines {
    char text[VL_LINES_MAX][VL_LINE];
    size_t count;
};
/* Formats the live rows of `live` as sorted lines with the view's columns, their timestamps and
 * their TTLs. `of` is the table being read, either the view or its base table. Skips rows that do
 * not belong in the view. Takes ownership of `live`. */
void vl_read_lines(struct model_source *live, const struct model_read *cmd,
                   const struct model_table *of, const struct model_table *view,
                   struct vl_lines *out);
/* Returns true if the lines are equal. Otherwise prints the first difference and returns false. */
bool vl_equal(const char *what, const struct model_table *view, const struct vl_lines *expected,
              const struct vl_lines *found);

#endif
