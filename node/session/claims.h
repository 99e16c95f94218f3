/* A client's claims about what it does, for the audit log. Nodes see only the pages of a replicated
 * database, so they cannot tell an export from a query. A claim travels in place of a line of the
 * slow-query log (docs/formats/messages.md). This header is part of node/client.h. */
#ifndef NODE_SESSION_CLAIMS_H
#define NODE_SESSION_CLAIMS_H

#include "base/bytes.h"

struct node;

/* These numbers are sent. They stay below 32, with which no line of the slow-query log begins. */
enum node_claim_kind {
    NODE_CLAIM_READ,
    NODE_CLAIM_WRITE,
    NODE_CLAIM_EXPORT,
    NODE_CLAIM_RESTORE,
    NODE_CLAIM_PURGE,
    NODE_CLAIM_RESTORE_BACKUP,
    NODE_CLAIM_KINDS
};

/* The slices are borrowed, and may be empty. Together they have at most 800 bytes when sent. */
struct node_claim {
    enum node_claim_kind kind;
    struct base_slice keyspace, text;
};

/* Sends a claim to one node, and over cassandra:// waits for the response. Failures are ignored.
 * Nothing is sent unless `node` is a client of a cluster whose members all understand claims.
 * Thread-safe. */
void node_send_claim(struct node *node, const struct node_claim *claim);

/* Returns true if the untrusted `line` is a claim. *out then borrows from it. */
bool node_decode_claim(struct base_slice line, struct node_claim *out);

#endif
