/* The device's side of a push: the rows of a table and of its outbox (docs/formats/outbox.md).
 * Private to features/push/. The functions return the errors of the device's reads and writes, and
 * CORRUPT if the outbox is malformed. */
#ifndef FEATURES_PUSH_DEVICE_H
#define FEATURES_PUSH_DEVICE_H

#include "features/push/dating.h"
#include "features/push/receipt.h"
#include "model/row/mutation.h"
#include "node/client.h"

/* The rows of the outbox's header that follow those of node/outbox/outbox.h. */
enum pushi_header_row {
    PUSHI_ROW_STATE = NODE_OUTBOX_FIRST_FREE_ROW,
    PUSHI_ROW_COPY_POSITION, /* the pkey and the ckey of the last existing row that was sent */
    PUSHI_ROW_TARGET,
    PUSHI_ROW_ERROR,
};

enum { PUSHI_MARKS_PER_KEEP = 16, PUSHI_MARKS_MAX = PUSHI_MARKS_PER_KEEP + 2 };

/* The durable state of a table's push. It is stored with node_outbox_put_numbers(). */
struct pushi_state {
    int64_t version;
    int64_t serial;      /* grows with each save */
    int64_t target_hash; /* of the ID of the target's table, or 0 before the first contact */
    int64_t limit_bytes;
    /* The entries before `acked` are done, and `calendar` dates the next. The round ends with the
     * entry before `round_end`. */
    int64_t acked, acked_rows, round_end;
    struct pushi_calendar calendar;
    /* Each is 1 while it is due. A resend follows the first copy and the entries of its round. */
    int64_t needs_copy, needs_resend;
    struct node_clocks copy_clocks; /* when the recording began */
    int64_t rejected_rows, rejected_bytes;
    int64_t sent_rows, expired_rows, last_success_us;
    /* For keep.c. What the device has dated up to a mark's `ts_us` was written before its
     * `cluster_us`. The marks are in ascending order, and an unused one is zero. */
    struct pushi_mark {
        int64_t ts_us, cluster_us;
    } marks[PUSHI_MARKS_MAX];
    int64_t aged_ts_us;       /* that of the last mark that was old enough to be removed */
    int64_t freed_upto_us;    /* by the cluster's clock, the cutoff of the last complete scan */
    int64_t uncompacted_rows; /* freed since the table was last compacted */
    int64_t compacted_at;     /* the value of `acked` when the outbox was last compacted */

    /* Release 0.5.0 neither reads nor writes the remaining members. */
    struct push_receipt receipt;
    int64_t arrival_end;       /* the entries before this position are dated as PUSHI_ARRIVAL */
    int64_t is_copy_backdated; /* 1 if the first copy is dated as PUSHI_BACKDATED_COPY */
    int64_t cluster_steps_s;   /* the sum of the corrections of the cluster's clock */
    /* By the cluster's clock, the last acknowledgment, and the last adoption of its table. */
    int64_t last_sent_us, adopted_us;
    /* Nothing is freed while either is 1, until the operator confirms it. An adopted table has not
     * acknowledged the earlier rows itself. If it is in doubt, there is also a sign that it lacks
     * some, or has older values that a resend cannot replace. */
    int64_t is_adopted, is_in_doubt;
    int64_t has_freed;        /* 1 once rows have been freed */
    int64_t replacing_column; /* the accepted result of push_table_find_replacing_column() */
    /* For sent.c. `dates_part` is 0 or 1. `date_count` bounds the number of records, of which the
     * last collection has kept `kept_date_count`. That is -1 to make the next one due. */
    int64_t dates_part, date_count, kept_date_count;
    int64_t unrecorded_upto_us; /* release 0.5.0 has replaced no later timestamp */
    /* The positions of the retained deletions, and of the first that the resend has not sent. */
    int64_t deletions_start, deletions_end, deletions_resent;
};

/* A table that is being pushed, with a session of its own. */
struct pushi_device {
    struct node *node;
    struct node_session *session;
    struct model_schema *schema;
    const struct model_table *table, *outbox; /* `outbox` is NULL if the table has none */
    struct pushi_state state;
    enum node_isolation isolation; /* of the next read */
    struct node_read *read;        /* is reused; NULL while a visitor runs */
    struct base_buf writes;        /* mutations of the outbox that go with the next save */
    size_t write_count;
};
/* Opens the table `id` in the current schema, and loads its state if it has an outbox. `caller`
 * supplies interrupts. Call pushi_device_close() whatever the result. Returns NOTFOUND if the table
 * does not exist. */
BASE_MUST int pushi_device_open(struct pushi_device *device, struct node_session *caller,
                                struct base_uuid id, struct base_err *err);
void pushi_device_close(struct pushi_device *device);
/* Gives a table that has no outbox one, so that its commits are recorded from now on. */
BASE_MUST int pushi_device_add_outbox(struct pushi_device *device, struct base_err *err);
/* Lets the store remove the table's expired rows again, once the existing rows have been sent. */
BASE_MUST int pushi_device_end_copy(struct pushi_device *device, struct base_err *err);

/* A store remembers which table it has pushed under each name, also after that has been forgotten
 * or dropped. The first function returns true if that was not device->table when the device was
 * opened. The second durably records `id` and `receipt` for the name of device->table. */
bool pushi_is_replacement(const struct pushi_device *device);
BASE_MUST int pushi_record_name(struct pushi_device *device, struct base_uuid id,
                                struct push_receipt receipt, struct base_err *err);
/* Returns the last receipt of the table that was forgotten under that name, or zero. */
struct push_receipt pushi_get_former_receipt(const struct pushi_device *device);

/* Reading. A visitor's arguments are valid during the call. It
 * returns PUSHI_STOP to end the reading after its row, which is then no error. */
#define PUSHI_STOP (-1)

/* Calls `visit` for the outbox's rows at the positions [from, to) of a partition. */
BASE_MUST int pushi_read_outbox(struct pushi_device *device, enum node_outbox_part part,
                                int64_t from, int64_t to,
                                int (*visit)(void *ctx, int64_t position, struct base_slice data),
                                void *ctx, struct base_err *err);
/* Replaces the contents of `out` with a row of the header, or with nothing if that is absent. */
BASE_MUST int pushi_read_header(struct pushi_device *device, int64_t row, struct base_buf *out,
                                struct base_err *err);
BASE_MUST int pushi_read_tail(struct pushi_device *device, struct node_outbox_tail *out,
                              struct base_err *err);

/* One change in an entry or among the rejects. `ckey` is empty for the static row. */
struct pushi_change {
    struct base_slice pkey, ckey, row;
    bool is_backfill, is_new; /* see node/outbox/row_effect.h */
    /* While a pass sends a new row: the change that deletes it again, or NULL. */
    struct pushi_change *deletion;
};
/* Consumes and validates an encoded mutation of one row. Returns false if it is malformed. */
BASE_MUST bool pushi_get_change(struct base_reader *in, struct pushi_change *out);
/* Returns the position of the row among the rejects, which is a hash of its keys. */
int64_t pushi_hash_keys(struct base_slice pkey, struct base_slice ckey);
/* Decodes and validates a row that is set aside. */
BASE_MUST bool pushi_decode_reject(struct base_slice data, struct base_slice *reason,
                                   struct pushi_change *change);

/* Calls `visit` for the table's rows that follow `position` and are live at `now_s`, or now if that
 * is 0. `position` is empty at first. If `visit` stops, the function sets it to that row, and
 * otherwise empties it. A static row comes only with the first row of its partition. */
BASE_MUST int pushi_scan_table(struct pushi_device *device, struct base_buf *position,
                               int64_t now_s,
                               int (*visit)(void *ctx, const struct model_live_row *row), void *ctx,
                               struct base_err *err);

/* Writing. The next three functions add to device->writes, which records a failure. */

void pushi_add_row(struct pushi_device *device, enum node_outbox_part part, int64_t position,
                   struct base_slice data);
/* Works like pushi_add_row() for a struct of numbers, which is no larger than the state. */
void pushi_add_numbers(struct pushi_device *device, enum node_outbox_part part, int64_t position,
                       const void *numbers, size_t size);
/* Removes the rows of a partition at the positions [from, to). */
void pushi_add_deletion(struct pushi_device *device, enum node_outbox_part part, int64_t from,
                        int64_t to);
/* Commits `next` as the state, together with device->writes and the session's open transaction, if
 * any. On success device->state equals it. Returns BUSY if another pass has saved a state since
 * this one has read its own. The commit is as durable as the store's sync mode specifies. */
BASE_MUST int pushi_save(struct pushi_device *device, const struct pushi_state *next,
                         struct base_err *err);
/* Ends the session's transaction without writing, and empties device->writes. */
void pushi_abandon(struct pushi_device *device);

/* Returns the space of deleted rows to the file system, which a size-tiered compaction might not
 * do for a long time. Returns false if that has failed. */
bool pushi_compact(struct pushi_device *device, const struct model_table *table);

/* What a resend needs besides the table's rows (sent.c). The functions add to device->writes and
 * update *next, which the caller saves together. */

/* The context of the next two functions, which implement those of struct pushi_dating. */
struct pushi_dates {
    struct pushi_device *device;
    struct pushi_state *next;
    struct base_err *err;
    int64_t key_hash; /* of the row that is being dated */
    bool is_inexact;  /* a date that was looked for is unknown, or was backdated */
};
void pushi_record_date(void *dates, int64_t ts_us, struct pushi_date date);
BASE_MUST int pushi_find_date(void *dates, int64_t ts_us, struct pushi_date *date);
/* Retains the tombstones of a dated batch, and discards the oldest ones beyond a limit. Returns
 * CORRUPT or NOMEM. */
BASE_MUST int pushi_retain_deletions(struct pushi_device *device, struct pushi_state *next,
                                     struct base_slice batch);
/* Removes the records of the timestamps that the table no longer has, if they may be the majority.
 * It saves the state itself. */
BASE_MUST int pushi_collect_dates(struct pushi_device *device, struct base_err *err);

/* Freeing old rows (keep.c). */

/* Records in `state` that the device had assigned no timestamp above `ts_us` at the time of its
 * current reading, and notes which of the earlier marks are now older than `keep_us`. */
void pushi_add_mark(struct pushi_state *state, int64_t ts_us, int64_t keep_us);
/* Removes the rows from the device that are older than `keep_us` and have no unsent change, if a
 * scan is due. Calls `count` with the number of rows after each step; an error from it ends the
 * scan. All existing rows must have been sent. */
BASE_MUST int pushi_free_old_rows(struct pushi_device *device, int64_t keep_us,
                                  int (*count)(void *ctx, uint64_t rows), void *ctx,
                                  struct base_err *err);

#endif
