/* The lookups of a cursor that SQLite runs repeatedly on a remote table, as in a join or a
 * correlated subquery (docs/design/reads.md#grouped-lookups). lookups.c remembers and prefetches
 * their results, and forecast.c predicts their arguments. */
#ifndef VTAB_READ_LOOKUPS_H
#define VTAB_READ_LOOKUPS_H

#include "node/session/reuse.h"
#include "vtab/connection/forecaster.h"
#include "vtab/read/cursor.h"

/* Returns true if `outer` is another cursor of the statement, and is positioned on a row. */
static inline bool vtabi_cursor_may_drive(const struct cursor *outer, const struct cursor *c)
{
    return outer != c && !outer->run.eof &&
           outer->plan.statement_number == c->plan.statement_number;
}

/* lookups.c */

/* Sets c->run.uses_lookups if the scan that vtabi_cursor_prepare() has prepared for these arguments
 * may use remembered results. It may fetch the scan together with others, and then prepares it
 * again. Returns NOMEM or an error of that function, but leaves the error of a read to its
 * reader. */
BASE_MUST int vtabi_lookups_begin(struct cursor *c, int argc, sqlite3_value **argv,
                                  struct base_err *err);
/* Works like vtabi_cursor_open_read() in such a scan. Sets part->result if the rows must be taken
 * with vtabi_lookups_next(), in which case part->read may be NULL. */
BASE_MUST int vtabi_lookups_open(struct cursor *c, struct part_read *part, struct base_err *err);
/* Works like node_read_next_or_batch(). It clears part->result when it stops copying the rows. */
BASE_MUST int vtabi_lookups_next(struct cursor *c, struct part_read *part,
                                 struct model_live_row *live, struct base_err *err);
/* Frees c->lookups, which must be set. The cursor has no open part, but still has its binding. */
void vtabi_lookups_free(struct cursor *c);

/* Returns the time (node_get_read_clock()) by which the cursor's current row had arrived. */
uint64_t vtabi_lookups_get_arrival(const struct cursor *c);
/* Passes the rows that will probably follow the current row of any cursor to `visit`, unfiltered,
 * until it returns false. It sends no request for them. */
void vtabi_lookups_peek(struct cursor *c, node_peek_fn *visit, void *ctx);
/* Returns the mask of the arguments that have differed between the cursor's lookups. */
uint32_t vtabi_lookups_get_varying(const struct cursor *c);

/* forecast.c: a forecast is only a hint, so its functions give up silently after any failure.
 *
 * A tuple is a sequence of encoded arguments, and a list a sequence of tuples. Each tuple is
 * preceded by its length. Bit i of a mask stands for argument i of xFilter. */

struct vtabi_forecast {
    uint64_t plan_id;
    int argc;
    struct base_buf current, previous; /* the tuples of the latest two lookups */
    uint32_t varying;                  /* the arguments that have ever differed between them */
    /* The difference in the first argument that has changed, if that is an integer, or else 0. */
    int64_t step, previous_step;
    int step_argument;
    struct base_buf log; /* the list of this execution's lookups */

    struct base_buf coming; /* the list of predicted lookups, with the arguments in `mask` */
    size_t position;        /* the offset in it of the tuple after the current lookup */
    uint32_t mask;
    uint64_t source_plan_id; /* of the cursor that seems to supply the arguments, or 0 */
    bool is_from_source;     /* `coming` was taken from that cursor's rows */
    bool prefers_history;    /* the caller sets this if too many of those were filtered out */
    size_t work;             /* counts the rows and tuples examined; the caller resets it */
};

void vtabi_forecast_init(struct vtabi_forecast *f);
/* Frees the forecast, and leaves its log with the connection for the plan's next execution. */
void vtabi_forecast_fini(struct vtabi_forecast *f, struct vtabi_host *host);
/* Makes a lookup the current one. Lookups whose results were remembered are not reported. */
void vtabi_forecast_observe(struct vtabi_forecast *f, uint64_t plan_id, int argc,
                            sqlite3_value **argv);
/* Advances past the current lookup. Returns false if it has not been predicted. */
bool vtabi_forecast_seek(struct vtabi_forecast *f);
/* Predicts the lookups after the current one, from at most `rows_max` outer rows. */
void vtabi_forecast_renew(struct vtabi_forecast *f, struct cursor *c, size_t rows_max);
/* Replaces the predicted arguments in `argv` with those of the tuple at offset *at, and advances
 * *at. The connection owns the values until the next call. Returns false at the end. */
bool vtabi_forecast_next(struct vtabi_forecast *f, struct vtabi_host *host, size_t *at,
                         sqlite3_value **argv);

#endif
