/* The set of row digests (row_digests.h), as hash tables with linear probing. The newest table is
 * in memory. The others, called runs, have SLOTS_MAX slots each and follow each other in the file.
 *
 * Invariants:
 *  1. At most half of the slots of a table are used. A free slot has the key 0.
 *  2. A table has at most one slot for a key and a set of columns. A removed entry keeps its slot,
 *     with the digest 0. */
#include "node/checked/row_digests.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { SLOTS_MIN = 16, SLOTS_MAX = 1 << 18 }; /* the latter take 6 MiB */

static int report_file_error(struct base_err *err)
{
    return base_err_errno(err, "keep the digests of the rows read in a temporary file in",
                          "TMPDIR");
}

/* Returns the slot in memory that has the key and the columns of `entry`, or a free one. */
static struct nodei_row_digest *find_slot(const struct nodei_row_digests *set,
                                          struct nodei_row_digest entry)
{
    for (uint64_t i = entry.key >> 1;; i++) {
        struct nodei_row_digest *slot = &set->slots[i & (set->cap - 1)];
        if (!slot->key || (slot->key == entry.key && slot->columns == entry.columns))
            return slot;
    }
}

/* Appends the table in memory to the file, and empties it. */
static int write_run(struct nodei_row_digests *set, struct base_err *err)
{
    const size_t size = SLOTS_MAX * sizeof *set->slots;

    if (!set->has_file) {
        const char *dir = getenv("TMPDIR");
        char path[4096];
        snprintf(path, sizeof path, "%s/ringlet-XXXXXX", dir && *dir ? dir : "/var/tmp");
        set->has_file = (set->fd = mkostemp(path, O_CLOEXEC)) >= 0;
        if (!set->has_file || unlink(path) != 0)
            return report_file_error(err);
    }

    for (size_t done = 0; done < size;) {
        const ssize_t n = pwrite(set->fd, (char *)set->slots + done, size - done,
                                 (off_t)(set->run_count * size + done));
        if (n <= 0)
            return report_file_error(err);
        done += (size_t)n;
    }

    memset(set->slots, 0, size);
    set->count = 0;
    set->run_count++;
    return BASE_OK;
}

static int grow(struct nodei_row_digests *set, struct base_err *err)
{
    struct nodei_row_digests larger = *set;
    larger.cap = set->cap ? 2 * set->cap : SLOTS_MIN;
    if (!(larger.slots = calloc(larger.cap, sizeof *larger.slots)))
        return base_err_no_memory(err, "read");

    for (size_t i = 0; i < set->cap; i++)
        if (set->slots[i].key)
            *find_slot(&larger, set->slots[i]) = set->slots[i];

    free(set->slots);
    *set = larger;
    return BASE_OK;
}

int nodei_digests_add(struct nodei_row_digests *set, struct nodei_row_digest entry,
                      struct base_err *err)
{
    BASE_ASSERT(entry.key != 0 && entry.digest % 2 == 1);
    if (2 * set->count == set->cap)
        BASE_TRY(set->cap < SLOTS_MAX ? grow(set, err) : write_run(set, err));

    struct nodei_row_digest *slot = find_slot(set, entry);
    set->count += !slot->key;
    if (slot->digest && slot->digest != entry.digest)
        entry.digest = 2;
    *slot = entry;
    return BASE_OK;
}

/* Returns the index of the slot that a search examines at `step`. The tables in the file come
 * first, and there the index counts from the start of the file. */
static size_t locate(const struct nodei_row_digests *set, const struct nodei_digest_search *search,
                     size_t step)
{
    const size_t index = (size_t)((search->key >> 1) + step) & (set->cap - 1);
    return search->run < set->run_count ? search->run * SLOTS_MAX + index : index;
}

int nodei_digests_find(const struct nodei_row_digests *set, struct nodei_digest_search *search,
                       struct nodei_row_digest *out, struct base_err *err)
{
    while (set->cap && search->run <= set->run_count) {
        const size_t index = locate(set, search, search->step++);
        if (search->run == set->run_count)
            *out = set->slots[index];
        else if (pread(set->fd, out, sizeof *out, (off_t)(index * sizeof *out)) != sizeof *out)
            return report_file_error(err);

        if (out->key == search->key && out->digest)
            return BASE_OK;
        if (!out->key)
            *search = (struct nodei_digest_search){search->key, search->run + 1, 0};
    }

    out->key = 0;
    return BASE_OK;
}

void nodei_digests_remove(struct nodei_row_digests *set, uint64_t key)
{
    struct nodei_digest_search search = {.key = key};
    struct nodei_row_digest entry;

    while (nodei_digests_find(set, &search, &entry, NULL) == BASE_OK && entry.key) {
        const size_t index = locate(set, &search, search.step - 1);
        entry.digest = 0;
        if (search.run == set->run_count)
            set->slots[index] = entry;
        else
            (void)!pwrite(set->fd, &entry, sizeof entry, (off_t)(index * sizeof entry));
    }
}

void nodei_digests_fini(struct nodei_row_digests *set)
{
    if (set->has_file)
        close(set->fd);
    free(set->slots);
    *set = (struct nodei_row_digests){0};
}
