/* The store port of the replicated database (database/protocol/ports.h) on a real cluster, over
 * http:// or cassandra://. */
#ifndef DATABASE_STORE_H
#define DATABASE_STORE_H

#include "database/protocol/ports.h"

struct node;

struct db_store_config {
    struct node *node; /* a client of a cluster, which was opened with a URL */
    char keyspace[64];
    /* The user accepts servers whose commit log is not known to be synced
     * (durability=unchecked). */
    bool skips_durability_check;
};

/* Creates a store with a session of its own, which holds a reference to the node. Sends no request.
 * Returns NOMEM, or INVALID if the keyspace's name is not valid. */
BASE_MUST int db_store_open(const struct db_store_config *config, struct db_store **out,
                            struct base_err *err);
/* `store` may be NULL. */
void db_store_close(struct db_store *store);

#endif
