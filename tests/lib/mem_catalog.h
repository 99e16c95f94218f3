/* In-memory implementation of the catalog port, which the simulator and unit tests use instead of
 * LMDB.
 *
 * The store outlives its handles, as a directory outlives a process, so data survives a close and
 * reopen. Writes are atomic and immediately durable, and can be made to fail. Thread-safe. */
#ifndef TESTS_LIB_MEM_CATALOG_H
#define TESTS_LIB_MEM_CATALOG_H

#include "lsm/catalog/catalog.h"

struct mem_catalog;

enum mem_catalog_fault {
    /* The write fails with no effect (ENOSPC, EIO, or power loss before the commit). */
    MEM_CATALOG_REFUSE,
    /* The write takes effect but returns an error (power loss just after the commit). */
    MEM_CATALOG_LOSE,
};

struct mem_catalog *mem_catalog_new(void); /* Aborts when out of memory. */
/* Returns a copy of the contents, with no fault set. */
struct mem_catalog *mem_catalog_clone(const struct mem_catalog *store);
void mem_catalog_free(struct mem_catalog *store);
/* Returns a handle, which the caller closes with cat_close(). Any number may be open. */
struct cat_catalog *mem_catalog_open(struct mem_catalog *store);
/* Makes the k-th write from now (0 is the next) fail once with `code`. A negative `k` disables the
 * fault. */
void mem_catalog_fail_at(struct mem_catalog *store, long k, enum mem_catalog_fault fault, int code);
/* Returns true once the injected fault has fired. A loop over k ends when this stays false. */
bool mem_catalog_was_hit(const struct mem_catalog *store);
/* Marks the value of `key` as corrupt, so that reading it returns BASE_E_CORRUPT. Returns false if
 * the key does not exist. */
bool mem_catalog_damage(struct mem_catalog *store, struct base_slice key);
unsigned long mem_catalog_write_count(const struct mem_catalog *store);

#endif
