/* Disk space that a member sets aside for the work that frees a full disk
 * (docs/design/ordinary-tables.md#a-full-disk).
 *
 * The space is allocated to the file DIR/reserve, which has no contents. An operation of the
 * owner's file system that finds the disk full shrinks that file a little and is repeated, so
 * another program has almost no chance to take the space. A file system that cannot allocate space
 * in advance leaves the reserve empty. All functions but the first three are thread-safe. */
#ifndef NODE_OS_RESERVE_H
#define NODE_OS_RESERVE_H

#include "node/os/host.h"

/* Initializes a reserve that is closed, and therefore empty. */
void nodei_reserve_init(struct node_reserve *reserve);
/* Opens the file with the space that an earlier run has left in it, or creates it. After a failure
 * the reserve stays closed. */
void nodei_reserve_open(struct node_reserve *reserve, const char *dir);
void nodei_reserve_close(struct node_reserve *reserve);

/* Brings the reserve towards `target` bytes, as far as the disk has space, and returns its size. */
uint64_t nodei_reserve_resize(struct node_reserve *reserve, uint64_t target);
/* Returns some space to the file system. Returns false if there is none. `reserve` may be NULL. */
bool nodei_reserve_draw(struct node_reserve *reserve);
/* Draws once if the disk is full, for a small write that bypasses the owner's file system. */
void nodei_reserve_make_room(struct node_reserve *reserve);

/* Makes the writes to a file of node_posix_fs() draw on the reserve, which must outlive it. */
void nodei_file_use_reserve(struct base_file *file, struct node_reserve *reserve);

#endif
