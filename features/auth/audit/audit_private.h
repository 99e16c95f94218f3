/* A record of the audit log, and the steps through which it passes: events.c and statements.c
 * describe it, record.c filters and formats it, and queue.c writes it. */
#ifndef FEATURES_AUTH_AUDIT_AUDIT_PRIVATE_H
#define FEATURES_AUTH_AUDIT_AUDIT_PRIVATE_H

#include "features/auth/audit/audit.h"

enum { AUTHI_AUDIT_TEXT_MAX = 16 << 10 }; /* the bytes of a statement that are recorded */

/* Records that were lost, and requests that were refused, since `since_us`. */
struct authi_audit_gap {
    int64_t since_us; /* 0 if there is no gap */
    uint64_t dropped, refused;
    bool has_failed_sync; /* an unknown number of the preceding records may be missing too */
};

/* Strings that are NULL and slices that are empty are left out of the line. */
struct authi_audit_record {
    const struct auth_audit_client *client; /* NULL in a record about the log itself */
    bool hides_role;
    enum node_audit_category category;
    const char *type;
    const char *attempted; /* the type that a failed statement would have had */
    struct base_slice keyspace, table;
    struct base_slice text;         /* without secrets, and at most AUTHI_AUDIT_TEXT_MAX bytes */
    bool is_redacted, is_truncated; /* why `text` ends before the statement does */
    bool makes_superuser;           /* the option may be in the part of the text that was cut */
    bool is_claimed;                /* the node has only the client's word for it */
    const char *batch_id;
    const char *outcome, *error, *message;
    const struct authi_audit_gap *gap;
    const struct node_audit_options *options;

    /* The following fields do not appear in the line. */
    bool has_unknown_keyspace; /* it may concern any keyspace, so it passes the keyspace filters */
    uint64_t other_categories; /* further categories in which it may belong, one bit for each */
    bool is_unfiltered;
    /* It stands for all requests in this minute of the clock that have its type, keyspace, role and
     * address. Their records are normally omitted. */
    bool is_summary;
    /* Nothing was executed, and auth_audit_admit() did not limit the number of such records. They
     * are dropped when the queue is full, even if `block` is set. */
    bool is_expendable;
};

/* record.c. These functions are pure. */

/* Sets the record's text to the part of `text` that precedes its first secret, within `len_max`
 * bytes. With `is_malformed`, which is for CQL that does not parse, any literal is a secret. */
void authi_audit_record_set_text(struct authi_audit_record *record, struct base_slice text,
                                 size_t len_max, bool is_malformed);
/* Sets the outcome from `rc`. A failure also changes the category and the type, unless the
 * operation may have taken effect or was cancelled. Call it after setting those and the text. The
 * message is recorded only for a denial, or if `may_quote` says that it can quote nothing but the
 * text and all of the text is recorded. */
void authi_audit_record_set_outcome(struct authi_audit_record *record, int rc,
                                    const struct base_err *err, bool may_quote);
bool authi_audit_record_passes(const struct authi_audit_record *record,
                               const struct node_audit_options *options);
/* Appends the record to `line` as JSON with a final newline. Returns NOMEM on failure. */
BASE_MUST int authi_audit_record_format(const struct authi_audit_record *record, int64_t now_us,
                                        const char *node, struct base_buf *line);

/* events.c */

/* Records that the client reads or writes the replicated database of `keyspace`, as a summary. */
void authi_audit_record_database(struct auth_audit *audit, const struct auth_audit_client *client,
                                 struct base_slice keyspace, bool writes);

/* queue.c */

/* Returns true if the log is enabled and the record passes its filters. The text plays no part in
 * this, so a caller can avoid the cost of redacting it. */
bool authi_audit_wants(struct auth_audit *audit, const struct authi_audit_record *record);
/* Queues the record without consulting the filters, or counts it as dropped. */
void authi_audit_append(struct auth_audit *audit, const struct authi_audit_record *record);
/* Writes a random UUID, as text, to `out`. */
void authi_audit_make_batch_id(struct auth_audit *audit, char out[37]);

#endif
