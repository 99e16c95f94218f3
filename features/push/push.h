/* Pushing the changes of a standalone store, the *device*, to a cluster (README.md).
 *
 * The functions use only a session of the device, so any process that may write the store can call
 * them. The session must have no open transaction. Concurrent passes over one table are safe: all
 * but one return BUSY. */
#ifndef FEATURES_PUSH_PUSH_H
#define FEATURES_PUSH_PUSH_H

#include "features/push/target.h"

struct push_report {
    uint64_t sent_rows, rejected_rows, expired_rows, freed_rows;
    bool has_made_contact; /* `resends`, `adopts` and `is_confirmed` have taken effect */
    /* Static texts about rows that may now differ. The first is also recorded as the last error. */
    const char *warnings[4];
    size_t warning_count;
};

struct push_options {
    /* Acknowledged rows that were written at least this long ago are removed from the device, but
     * not from the cluster. 0 keeps all rows. */
    int64_t keep_us;
    uint64_t backlog_limit_bytes; /* is stored with the table; 0 leaves it as it is */
    bool retries_rejected;        /* sends the rows that were set aside again */
    bool discards_rejected;       /* deletes the copies of the rows that were set aside */
    bool resends;                 /* sends all existing rows again, as a first pass does */
    /* Accepts that the table has been rebuilt on either side. The cluster's rows then prevail over
     * those that the device merely holds, and the unsent changes over both. */
    bool adopts;
    /* The operator vouches for the cluster's table. Rows are resent even if it looks like a copy,
     * and are freed although it was adopted, or an earlier pass has doubted it. */
    bool is_confirmed;
    /* If not NULL, it is called on the caller's thread after each step of the pass. */
    void (*on_progress)(void *ctx, const struct push_report *report);
    void *ctx;
};

/* Makes one pass: sends everything that was committed to `table` before the call to the table
 * `target_name` of the target. The first call for a table starts recording its changes, even if the
 * target cannot be reached. *report counts the work of this pass, also after a failure.
 *
 * Rows that the target refuses are set aside, and are no error. Any error leaves the unsent changes
 * in place, and is recorded as the table's last error. The errors are those of target.h and of the
 * device's reads and writes, BUSY, INTERRUPTED, and INVALID if the table cannot be pushed. */
BASE_MUST int push_run(struct node_session *device, const struct model_table *table,
                       struct push_target *target, struct base_slice target_name,
                       const struct push_options *options, struct push_report *report,
                       struct base_err *err);

/* Stops recording the table's changes, and discards those that are unsent or set aside. Returns
 * NOTFOUND if the table is not being pushed. */
BASE_MUST int push_forget(struct node_session *device, const struct model_table *table,
                          struct base_err *err);

/* Returns INVALID if the table has changes that are unsent or set aside, including those of the
 * session's transaction, which may be open. */
BASE_MUST int push_check_sent(struct node_session *device, const struct model_table *table,
                              struct base_err *err);

struct push_status {
    const struct model_table *table;
    struct base_slice target; /* of the latest pass, without a password */
    bool is_copying;          /* the existing rows have not all been sent */
    /* The recorded changes that are unsent. `backlog_bytes` includes the rows that are set aside,
     * and writes fail once it has reached `backlog_limit_bytes`. */
    uint64_t backlog_rows, backlog_bytes, backlog_limit_bytes;
    uint64_t rejected_rows;           /* set aside at present */
    uint64_t sent_rows, expired_rows; /* since the first pass; the latter expired unsent */
    int64_t last_success_us;          /* by the cluster's clock; 0 if no pass has succeeded */
    struct base_slice last_error;     /* of the latest pass; empty if that succeeded */
};
/* Calls `visit` for each table of the store that is being pushed. It only reads, and the session
 * may be in a transaction. `status` is valid during the call. A result other than OK ends it. */
BASE_MUST int push_list_tables(struct node_session *device,
                               int (*visit)(void *ctx, const struct push_status *status), void *ctx,
                               struct base_err *err);

/* A row that has been set aside. */
struct push_reject {
    const struct model_table *table;
    struct base_slice pkey, ckey; /* encoded (model/type/key.h); no ckey means the static row */
    struct base_slice reason;
};
/* Works like push_list_tables(), for the rows that are set aside in all tables. */
BASE_MUST int push_list_rejects(struct node_session *device,
                                int (*visit)(void *ctx, const struct push_reject *reject),
                                void *ctx, struct base_err *err);

#endif
