/* The cluster to which a device pushes: the CQL port of Ringlet or of Apache Cassandra.
 *
 * A target connects when it is first used, stays connected between passes, and connects again after
 * a failure. It uses only the hosts of its URL, and a call fails only after it has tried each. One
 * thread may use it at a time. Its functions block for at most the timeout of each request
 * (features/driver/pipeline.h). */
#ifndef FEATURES_PUSH_TARGET_H
#define FEATURES_PUSH_TARGET_H

#include "base/bytes.h"
#include "base/err.h"
#include "features/push/receipt.h"

#define PUSH_OTHER_TABLE_MESSAGE                                                                   \
    "the cluster's table has been restored, truncated or replaced since the last pass, or the "    \
    "URL "                                                                                         \
    "is wrong; pass --resend if it lacks rows, or --adopt if it was rebuilt or emptied on purpose"

struct model_table;
struct node_session;
struct push_target;

struct push_target_config {
    const char *url; /* cassandra://[USER@]HOST[:PORT],…[/KEYSPACE][?OPTIONS] */
    /* The file with the password, which each new connection reads. If it is NULL, the password is
     * $RINGLET_PASSWORD. */
    const char *password_file;
    /* PEM files, each of which may be NULL. Any of them selects TLS, as do `requires_tls` and the
     * URL's tls=1. */
    const char *ca, *certificate, *key;
    bool requires_tls;
    int consistency; /* enum base_consistency */
    /* If not NULL, it is polled during waits, which fail with INTERRUPTED once it returns true. */
    bool (*is_interrupted)(void *ctx);
    void *ctx;
    /* If not NULL, it is called once the columns of the device's table and the cluster's match in
     * CQL. An error pauses the table. It compares the SQL definitions, which features/push/ cannot
     * parse, and reports whether the cluster's has ON CONFLICT ABORT. */
    int (*compare_tables)(const struct model_table *from, const struct model_table *to,
                          bool *rejects_duplicates, struct base_err *err);
};
/* Creates a target without connecting, and copies the strings of `config`. Returns INVALID if the
 * URL is malformed or has another scheme, or NOMEM. */
BASE_MUST int push_target_new(const struct push_target_config *config, struct push_target **out,
                              struct base_err *err);
/* Closes the connection and frees the target, which may be NULL. */
void push_target_free(struct push_target *target);

/* Returns the target's address and user for messages, without a password. */
const char *push_target_describe(const struct push_target *target);

/* What a target has reported at the start of a pass. */
struct push_contact {
    /* The cluster's clock, in microseconds since 1970. It was read before push_target_begin()
     * returned, and at most one round trip earlier. */
    int64_t now_us;
    /* The ID that the cluster has assigned to its table. It differs after DROP and CREATE, and in
     * another cluster. */
    struct base_uuid table_id;
    /* Its `write_us` is at least `now_us`. Without receipts, only a TRUNCATE sets `is_lost`. */
    struct push_response response;
    bool has_receipts;
    bool rejects_duplicates; /* new rows must be sent with push_target_send_new() */
    int64_t gc_grace_s;      /* of the table */
};

/* Prepares to send the rows of the device's `table` to the target's table `name`, which it creates
 * if that is missing and `may_create` is set. `table` must stay valid until the next call. With an
 * open connection and an unchanged schema, it transfers a few hundred bytes. `receipt` is the
 * latest one of earlier passes, or zero.
 *
 * Returns the errors of connecting and logging in, NOTFOUND, UNAUTHORIZED, and INVALID if the
 * tables do not match or the target's table cannot receive pushed rows. */
BASE_MUST int push_target_begin(struct push_target *target, const struct model_table *table,
                                struct base_slice name, bool may_create,
                                struct push_receipt receipt, bool wants_sample,
                                struct push_contact *out, struct base_err *err);

/* Writes encoded mutations of the table of push_target_begin(). They have the device's
 * column IDs, rows and static rows, but no partition or range deletions. They are in any order, and
 * may repeat a row. Cells of columns that `table` no longer has are omitted. Their timestamps are
 * final, and their expiry times are those of the cluster's clock. Data that has expired by the time
 * it is sent still hides older data. A shorter default TTL of the target's table replaces that of
 * the device's, and counts from now. Repeating a call has no other effect than to renew that.
 *
 * OK means that all were acknowledged at the target's consistency level. After an error, any of
 * them may have been applied. *is_row_fault is set if the cause is in the rows: a constraint, a
 * guardrail, a limit on their size, or a partition that the role may not write. A part of the
 * mutations may then succeed. It is not set for errors of login, permission, schema, availability
 * or the clock, which all rows would meet.
 *
 * If `faults` is not NULL, each mutation must have one row, and no row may be repeated. After OK or
 * a row fault, the buffer then lists rows that the target has refused (cql_rows_put_fault()). OK
 * means that all the others were acknowledged. After a row fault, the list may be incomplete. */
BASE_MUST int push_target_send(struct push_target *target, struct base_slice mutations,
                               bool *is_row_fault, struct base_buf *faults, struct base_err *err);
/* Works like push_target_send() for rows that the device has created. A row is also at fault if the
 * cluster has one with its key and another row marker. */
BASE_MUST int push_target_send_new(struct push_target *target, struct base_slice mutations,
                                   bool *is_row_fault, struct base_buf *faults,
                                   struct base_err *err);
/* Returns the receipt for all that has been sent. Store it together with the progress. If the
 * cluster stops honoring it during the pass, push_target_send() returns INVALID. */
struct push_receipt push_target_get_receipt(const struct push_target *target);

#endif
