/* The temporary store of a connection. Connections whose main databases are one database in memory
 * share it, and it lasts until the last of them closes. */
#ifndef VTAB_CONNECTION_MEMORY_H
#define VTAB_CONNECTION_MEMORY_H

#include <sys/queue.h>

#include "vtab/schema/table.h"

/* vtabi_globals_lock() protects the members that change. */
struct vtabi_memory {
    LIST_ENTRY(vtabi_memory) link;
    uint64_t key;       /* the vtabi_identify_memory() of the main databases */
    uint64_t random_id; /* identifies that database in the tables that it owns */
    unsigned refs;
    pid_t creator;     /* the process that has created `dir`, and removes it */
    char *dir;         /* NULL until it is needed */
    struct node *node; /* a reference, or NULL until a connection has opened it */
};

/* Sets host->memory to the one that has this key, or to a new one. Returns false if memory is
 * exhausted. */
bool vtabi_memory_join(struct vtabi_host *host, uint64_t key);
void vtabi_memory_leave(struct vtabi_host *host);
/* Creates memory->dir, unless it exists. */
BASE_MUST int vtabi_memory_make_dir(struct vtabi_memory *memory, struct base_err *err);
/* Keeps the store's node open for the other connections. */
void vtabi_memory_keep_node(struct vtabi_memory *memory, struct node *node);

#endif
