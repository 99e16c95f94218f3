/* Receipts, by which a device notices that a Ringlet cluster has lost acknowledged rows, as after a
 * restore (docs/design/push.md).
 *
 * The second value of a request (batch.h) is the device's latest receipt. A further byte there
 * requests a sample. If the batch was written, the result's second row is a struct push_response.
 * The structs are encoded with node_outbox_put_numbers(). */
#ifndef FEATURES_PUSH_RECEIPT_H
#define FEATURES_PUSH_RECEIPT_H

#include <stdint.h>

/* The proof of an acknowledged batch, and thereby of the device's earlier ones. */
struct push_receipt {
    int64_t generation; /* a hash of the table's ID, truncation and replaced columns, or 0 */
    int64_t issuer;     /* a random number that a node draws once in each run; 0 if unknown */
    int64_t sequence;   /* counts the issuer's receipts; see pushi_target_check_truncation() */
};

struct push_response {
    struct push_receipt receipt; /* replaces the one that was presented */
    int64_t is_lost;             /* 1 if the cluster cannot honor the presented receipt */
    int64_t has_gone_back;       /* 1 if that is because it lacks the sequence number */
    /* 1 if each row is on only one of several nodes. A restore of that node's disk would then lose
     * rows, but no receipt. */
    int64_t is_unreplicated;
    /* The node dates its own writes to the table after this time. It is ahead of the node's clock
     * if that was once fast. */
    int64_t write_us;
    /* The earliest and the median write time in a sample of the table's rows, or 0. The node takes
     * the sample only if it was requested with a receipt of another generation. */
    int64_t oldest_us, median_us;
};

/* What a request asks for, by the number of bytes that follow its receipt. */
enum push_request_kind { PUSH_REQUEST_PLAIN, PUSH_REQUEST_SAMPLE, PUSH_REQUEST_NEW_ROWS };

#endif
