/* Fingerprints of data directories, which show whether a file has changed since a node was opened.
 * A fingerprint covers the catalog, the store, ringlet.yaml, snapshots, checkpoints and change
 * logs, but neither LOCK nor the socket. It relies on the status change times, which a program
 * cannot set. These functions only read, and are not thread-safe. */
#ifndef NODE_CORE_FINGERPRINT_H
#define NODE_CORE_FINGERPRINT_H

#include "base/bytes.h"

struct nodei_fingerprint {
    struct base_buf paths; /* each is followed by a NUL */
    uint64_t digest;       /* of their status */
};

/* Takes the fingerprint of `dir`. Returns false if the directory cannot be read, has more than a
 * few hundred files, or has changed so recently that another change could get the same time. In
 * either case the caller frees out->paths. */
bool nodei_fingerprint_take(const char *dir, struct nodei_fingerprint *out);
/* Returns true if no file has been added, removed, replaced or changed. It costs one system call
 * for each file. */
bool nodei_fingerprint_matches(const struct nodei_fingerprint *fingerprint);

#endif
