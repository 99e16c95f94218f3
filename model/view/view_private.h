/* The interface between writes.c, which finds the base rows that a write affects and their state
 * before and after it, and rows.c, which derives the view mutations. */
#ifndef MODEL_VIEW_VIEW_PRIVATE_H
#define MODEL_VIEW_VIEW_PRIVATE_H

#include "model/view/view.h"

struct model_view;

/* The time at which base tables are read for their views: nothing has expired yet. */
#define MODELI_VIEW_READ_TIME_S 0

/* Returns whether a row of `table` satisfies the WHERE clause of `view`. `keys` holds the row's
 * partition key and clustering values in the order of the table's columns. */
bool modeli_view_selects_row(const struct model_view *view, const struct model_table *table,
                             const struct base_slice *keys);

/* A change to one base row. modeli_view_change() appends the view mutations that result from it. */
struct modeli_view_change {
    struct base_slice pkey, ckey;
    struct base_slice before, after;  /* merged, with deletions applied; empty if absent */
    const struct base_slice *written; /* the versions of the row in the mutations */
    size_t written_count;
    struct model_deletion deletion; /* the latest deletion that covers the row */
    bool deletes;                   /* the mutations include a deletion of the row */
    bool full_row;                  /* emit the entire row although it is unchanged */
};
BASE_MUST int modeli_view_change(struct model_view_writer *w,
                                 const struct modeli_view_change *change, struct base_err *err);

/* Where a base row belongs in a view. */
struct modeli_view_location {
    struct base_slice pkey, ckey; /* empty if the view has no row for it */
    /* If the view has a moving column (a key column that is not in the base table's primary key),
     * `ts` and `order` are the timestamp and path of the view liveness cell, which is a tombstone
     * if there is no row. Otherwise `ts` is the greatest timestamp in the base row and its
     * deletion. */
    int64_t ts;
    struct base_slice order;
};
/* Locates `change->after`, which may be empty, in the view `w->only`. The result is allocated in
 * the arena. Returns CORRUPT or NOMEM on failure. */
BASE_MUST int modeli_view_locate_row(struct model_view_writer *w,
                                     const struct modeli_view_change *change,
                                     struct base_arena *arena, struct modeli_view_location *out,
                                     struct base_err *err);

#endif
