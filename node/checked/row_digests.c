/* The set of row digests (row_digests.h).
 *
 * A table is an array of pages. The high bits of a key choose its page, in which it is found by
 * linear probing. The newest table is in memory, and is appended to a file as a run when it is
 * full. The next search merges all runs into one table, so a transaction that only reads never pays
 * for that.
 *
 * Invariants:
 *  1. At most half of the slots of a table are used. A free slot has the key 0. A stored key is a
 *     hash of the caller's key and its set of columns, so the entries of a row do not share a page,
 *     and the chance that a page fills up is below 1e-12.
 *  2. A table has at most one slot for a key and a set of columns. A removed entry keeps its slot,
 *     with the digest 0.
 *  3. A table with n times as many pages as another has the keys of that one's page i in its pages
 *     from n * i on. Tables can therefore be merged a few pages at a time. */
#include "node/checked/row_digests.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/checksum.h"

enum { PAGE_SLOTS = 128, PAGE_ENTRIES = PAGE_SLOTS / 2, RUN_PAGES = 8192 }; /* a run has 32 MiB */
enum { WINDOW_SLOTS = 16 }; /* a search reads so many slots of a file at once */

struct nodei_digest_page {
    struct nodei_row_digest slots[PAGE_SLOTS];
};

/* Tables. */

static size_t get_page_number(uint64_t key, size_t page_count)
{
    return (size_t)(((key >> 32) * page_count) >> 32);
}

static size_t get_slot_number(uint64_t key, size_t step)
{
    return ((key >> 1) + step) % PAGE_SLOTS;
}

/* Stores `entry` in its page, and increments *count if it takes a free slot. */
static int put_entry(struct nodei_digest_page *page, struct nodei_row_digest entry, size_t *count,
                     struct base_err *err)
{
    for (size_t step = 0; step < PAGE_SLOTS; step++) {
        struct nodei_row_digest *slot = &page->slots[get_slot_number(entry.key, step)];
        if (slot->key && (slot->key != entry.key || slot->columns != entry.columns))
            continue;

        if (slot->digest && slot->digest != entry.digest)
            entry.digest = NODEI_DIGEST_AMBIGUOUS;
        if (slot->digest && slot->position < entry.position)
            entry.position = slot->position;
        *count += !slot->key;
        *slot = entry;
        return BASE_OK;
    }
    return base_err_set(err, BASE_E_LIMIT, "too many of the rows read have similar hashes");
}

/* Copies the entries of `from` to the table of `page_count` pages, of which `to` is page number
 * `first` (invariant 3). */
static int copy_entries(const struct nodei_digest_page *from, struct nodei_digest_page *to,
                        size_t first, size_t page_count, size_t *count, struct base_err *err)
{
    for (const struct nodei_row_digest *e = from->slots; e < from->slots + PAGE_SLOTS; e++)
        if (e->digest)
            BASE_TRY(put_entry(to + (get_page_number(e->key, page_count) - first), *e, count, err));
    return BASE_OK;
}

static int grow(struct nodei_row_digests *set, struct base_err *err)
{
    const size_t page_count = set->page_count < 2 ? set->page_count + 1 : 4 * set->page_count;
    struct nodei_digest_page *pages = calloc(page_count, sizeof *pages);
    size_t count = 0;
    if (!pages)
        return base_err_no_memory(err, "read");

    /* Each row touches a random page, so a large table would mostly wait for the TLB. */
    if (page_count > RUN_PAGES / 8)
        (void)madvise((void *)((uintptr_t)pages & -sizeof *pages), page_count * sizeof *pages,
                      MADV_HUGEPAGE);

    for (size_t i = 0; i < set->page_count; i++) {
        const int rc = copy_entries(&set->pages[i], pages, 0, page_count, &count, err);
        BASE_ASSERT(rc == BASE_OK); /* a new page gets entries of only one old page */
    }

    free(set->pages);
    set->pages = pages;
    set->page_count = page_count;
    set->count = count;
    return BASE_OK;
}

/* Files. */

static int report_file_error(struct base_err *err)
{
    return base_err_errno(err, "keep the digests of the rows read in a temporary file in",
                          "TMPDIR");
}

/* Reads `count` slots of the file from slot number `first` on. Removed entries get the digest 0. */
static int read_slots(const struct nodei_row_digests *set, const struct nodei_digest_file *file,
                      size_t first, size_t count, struct nodei_row_digest *out,
                      struct base_err *err)
{
    const size_t len = count * sizeof *out;
    if (pread(file->fd, out, len, (off_t)(first * sizeof *out)) != (ssize_t)len)
        return report_file_error(err);

    for (size_t i = first; file == &set->merged && i < first + count; i++)
        if (set->removed[i / 8] >> i % 8 & 1)
            out[i - first].digest = 0;
    return BASE_OK;
}

/* Appends `count` pages to the file, and creates it if it has none. A failure appends nothing. */
static int append_pages(struct nodei_digest_file *file, const struct nodei_digest_page *pages,
                        size_t count, struct base_err *err)
{
    int rc = BASE_OK;
    if (!file->page_count) {
        const char *dir = getenv("TMPDIR");
        char path[4096];
        snprintf(path, sizeof path, "%s/ringlet-XXXXXX", dir && *dir ? dir : "/var/tmp");
        if ((file->fd = mkostemp(path, O_CLOEXEC)) < 0)
            return report_file_error(err);
        rc = unlink(path) == 0 ? BASE_OK : report_file_error(err);
    }

    const size_t len = count * sizeof *pages;
    for (size_t done = 0; rc == BASE_OK && done < len;) {
        const ssize_t n = pwrite(file->fd, (const char *)pages + done, len - done,
                                 (off_t)(file->page_count * sizeof *pages + done));
        rc = n > 0 ? BASE_OK : report_file_error(err);
        done += (size_t)n;
    }

    if (rc == BASE_OK)
        file->page_count += count;
    else if (!file->page_count)
        close(file->fd);
    return rc;
}

static void close_file(struct nodei_digest_file *file)
{
    if (file->page_count)
        close(file->fd);
    file->page_count = 0;
}

/* Fills the `width` pages at `out` with the entries of the files that belong to page `number` of a
 * run. */
static int gather_pages(const struct nodei_row_digests *set, size_t number,
                        struct nodei_digest_page *out, size_t width, size_t *count,
                        struct base_err *err)
{
    const size_t old_width = set->merged.page_count / RUN_PAGES;
    struct nodei_digest_page page;
    memset(out, 0, width * sizeof *out);

    for (size_t i = 0; i < old_width + set->runs.page_count / RUN_PAGES; i++) {
        const size_t at =
            i < old_width ? number * old_width + i : (i - old_width) * RUN_PAGES + number;
        BASE_TRY(read_slots(set, i < old_width ? &set->merged : &set->runs, at * PAGE_SLOTS,
                            PAGE_SLOTS, page.slots, err));
        BASE_TRY(copy_entries(&page, out, number * width, width * RUN_PAGES, count, err));
    }
    return BASE_OK;
}

/* Replaces the runs and the merged table by one table. A failure changes nothing. */
static int merge_runs(struct nodei_row_digests *set, struct base_err *err)
{
    const size_t run_entries = (size_t)RUN_PAGES * PAGE_ENTRIES;
    const size_t width =
        (set->merged_count + run_entries - 1) / run_entries + set->runs.page_count / RUN_PAGES;
    struct nodei_digest_page *pages = malloc(width * sizeof *pages);
    uint8_t *removed = calloc(width, RUN_PAGES * PAGE_SLOTS / 8);
    struct nodei_digest_file merged = {0};
    size_t count = 0;

    int rc = pages && removed ? BASE_OK : base_err_no_memory(err, "commit");
    for (size_t number = 0; rc == BASE_OK && number < RUN_PAGES; number++) {
        rc = gather_pages(set, number, pages, width, &count, err);
        if (rc == BASE_OK)
            rc = append_pages(&merged, pages, width, err);
    }
    free(pages);
    free(rc == BASE_OK ? set->removed : removed);
    if (rc != BASE_OK) {
        close_file(&merged);
        return rc;
    }

    close_file(&set->runs);
    close_file(&set->merged);
    set->merged = merged;
    set->removed = removed;
    set->merged_count = count;
    return BASE_OK;
}

/* The set. */

/* Returns the stored form of `key` for element `number` of set->column_sets (invariant 1). */
static uint64_t salt_key(uint64_t key, size_t number)
{
    return number ? base_checksum_seeded(&key, sizeof key, number) | 1 : key;
}

int nodei_digests_add(struct nodei_row_digests *set, struct nodei_row_digest entry,
                      struct base_err *err)
{
    BASE_ASSERT(entry.key != 0 && entry.digest % 2 == 1);
    size_t number = 0;
    while (number < set->column_set_count && set->column_sets[number] != entry.columns)
        number++;
    if (number == set->column_set_count) {
        const struct nodei_columns **sets = realloc(set->column_sets, (number + 1) * sizeof *sets);
        if (!sets)
            return base_err_no_memory(err, "read");
        set->column_sets = sets;
        sets[set->column_set_count++] = entry.columns;
    }
    entry.key = salt_key(entry.key, number);

    if (set->count == (size_t)RUN_PAGES * PAGE_ENTRIES) {
        BASE_TRY(append_pages(&set->runs, set->pages, RUN_PAGES, err));
        memset(set->pages, 0, RUN_PAGES * sizeof *set->pages);
        set->count = 0;
    } else if (set->count == set->page_count * PAGE_ENTRIES) {
        BASE_TRY(grow(set, err));
    }

    return put_entry(&set->pages[get_page_number(entry.key, set->page_count)], entry, &set->count,
                     err);
}

/* Calls `visit` for the entries with a stored key, in memory and in the merged table. */
static int visit_key(struct nodei_row_digests *set, uint64_t key,
                     int (*visit)(void *ctx, struct nodei_row_digest *entry), void *ctx,
                     struct base_err *err)
{
    for (size_t step = 0; set->page_count && step < PAGE_SLOTS; step++) {
        struct nodei_row_digest *slot =
            &set->pages[get_page_number(key, set->page_count)].slots[get_slot_number(key, step)];
        if (!slot->key)
            break;
        if (slot->key == key && slot->digest)
            BASE_TRY(visit(ctx, slot));
    }

    struct nodei_row_digest window[WINDOW_SLOTS];
    for (size_t step = 0; set->merged.page_count && step < PAGE_SLOTS; step++) {
        const size_t at =
            get_page_number(key, set->merged.page_count) * PAGE_SLOTS + get_slot_number(key, step);
        struct nodei_row_digest *slot = &window[at % WINDOW_SLOTS];
        if (step == 0 || slot == window)
            BASE_TRY(
                read_slots(set, &set->merged, at - at % WINDOW_SLOTS, WINDOW_SLOTS, window, err));
        if (!slot->key)
            break;
        if (slot->key != key || !slot->digest)
            continue;

        BASE_TRY(visit(ctx, slot));
        set->removed[at / 8] |= (uint8_t)(!slot->digest << at % 8);
    }
    return BASE_OK;
}

int nodei_digests_visit(struct nodei_row_digests *set, uint64_t key,
                        int (*visit)(void *ctx, struct nodei_row_digest *entry), void *ctx,
                        struct base_err *err)
{
    if (set->runs.page_count)
        BASE_TRY(merge_runs(set, err));

    for (size_t number = 0; number < set->column_set_count; number++)
        BASE_TRY(visit_key(set, salt_key(key, number), visit, ctx, err));
    return BASE_OK;
}

void nodei_digests_fini(struct nodei_row_digests *set)
{
    close_file(&set->runs);
    close_file(&set->merged);
    free(set->removed);
    free(set->pages);
    free(set->column_sets);
    *set = (struct nodei_row_digests){0};
}
