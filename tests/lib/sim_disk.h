/* Disk model for tests/lib/sim_fs.c, and private to it. It tracks what is in the page cache, what
 * is durable, and what may survive a power loss.
 *
 * A file has its visible contents (`now`), its durable contents (`kept`) and the set of dirty
 * sectors in which they may differ. A directory has its visible entries, its durable entries and
 * the ordered list of changes between them. A power loss preserves any subset of the dirty sectors,
 * any size between the durable and the visible one, and any subset of a directory's changes. Fault
 * injection and locking are left to the caller. */
#ifndef TESTS_SIM_DISK_H
#define TESTS_SIM_DISK_H

#include "base/bytes.h"
#include "tests/lib/rng.h"

#define SIM_SECTOR 512u

struct disk_bytes {
    uint8_t *data;
    size_t size, cap; /* bytes from `size` up to `cap` are zero */
};

struct disk_node;

struct disk_name {
    char *name;
    size_t len; /* strlen(name) */
    struct disk_node *node;
};
struct disk_names {
    struct disk_name *items;
    size_t count, cap;
};
/* An unsynced directory change. It removes the entry `unset` and points the entry `set` at `node`.
 * Either name may be NULL; a rename has both. */
struct disk_change {
    char *unset, *set;
    struct disk_node *node;
};

struct disk_node {
    int refs;   /* references from visible and durable entries, changes and handles */
    int in_use; /* visible entries and handles; the node uses space while this is positive */
    bool is_dir;
    /* For a file: */
    struct disk_bytes now, kept;
    uint8_t *dirty; /* one flag per sector */
    size_t dirty_cap, dirty_from, dirty_upto;
    int unreported_error; /* of a failed writeback, or 0 */
    /* For a directory: */
    struct disk_names names, names_kept;
    struct disk_change *changes;
    size_t change_count, change_cap;
};

struct disk_node *disk_node_new(bool is_dir);
void disk_node_acquire(struct disk_node *node);
void disk_node_release(struct disk_node *node);

void disk_write(struct disk_node *file, uint64_t offset, const void *buf, size_t len);
void disk_resize(struct disk_node *file, uint64_t size);
void disk_sync(struct disk_node *file);
/* Simulates kernel writeback by making a random subset of the dirty sectors durable. */
void disk_writeback(struct disk_node *file, struct rng *rng);
/* Simulates a failed sync. Each dirty sector is written, stays dirty, or is marked clean without
 * being written. */
void disk_sync_failed(struct disk_node *file, struct rng *rng);

struct disk_node *disk_find(const struct disk_node *dir, const char *name, size_t len);
/* Applies a struct disk_change to the visible entries and updates `in_use` of the nodes
 * affected. */
void disk_change(struct disk_node *dir, const char *unset, const char *set, struct disk_node *node);
void disk_sync_dir(struct disk_node *dir);

/* Simulates a power loss in the tree under `dir`. What survives becomes the visible state. */
void disk_lose_power(struct disk_node *dir, struct rng *rng);
/* Returns a deep copy of the visible tree, in which everything is durable. */
struct disk_node *disk_clone(const struct disk_node *dir);

#endif
