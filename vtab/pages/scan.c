/* Prefetching for scans of a B-tree, whose leaves may lie anywhere in the file. The layout of a
 * page is from "Database File Format", section 1.6. Any page may only look like an interior one. */
#include "vtab/pages/pages_private.h"

enum { INTERIOR_INDEX = 2, INTERIOR_TABLE = 5 };
enum { CELL_COUNT_AT = 3, LAST_CHILD_AT = 8, CELL_POINTERS_AT = 12 };
enum { VISITS_MIN = 2, GROWTH = 8 }; /* a scan is assumed to continue for GROWTH times as long */

static void list_children(struct vtabi_scan *scan, struct base_slice page)
{
    const size_t cell_count = base_get_be16(page.data + CELL_COUNT_AT);
    scan->count = scan->visited = 0;
    scan->announced = VISITS_MIN;
    if (CELL_POINTERS_AT + 2 * cell_count > page.len)
        return;

    for (size_t i = 0; i <= cell_count && i < BASE_COUNT(scan->pages); i++) {
        const size_t at =
            i < cell_count ? base_get_be16(page.data + CELL_POINTERS_AT + 2 * i) : LAST_CHILD_AT;
        if (at + sizeof(uint32_t) <= page.len)
            scan->pages[scan->count++] = base_get_be32(page.data + at);
    }
}

static void announce_children(struct vtabi_scan *scan, struct pages_connection *connection,
                              uint64_t page_size)
{
    uint32_t blocks[PAGES_PREFETCH_MAX];
    size_t count = 0;

    while (scan->announced < scan->count && scan->announced < GROWTH * scan->visited &&
           count < PAGES_PREFETCH_MAX) {
        const uint64_t start = (scan->pages[scan->announced++] - 1) * page_size;
        for (uint64_t at = 0; at < page_size && count < PAGES_PREFETCH_MAX; at += PAGES_BLOCK_SIZE)
            blocks[count++] = (uint32_t)((start + at) / PAGES_BLOCK_SIZE);
    }
    pages_announce_reads(connection, blocks, count);
}

void vtabi_scan_note_page(struct vtabi_scan *scan, struct pages_connection *connection,
                          uint64_t offset, struct base_slice page)
{
    if (page.data[0] == INTERIOR_INDEX || page.data[0] == INTERIOR_TABLE) {
        list_children(scan, page);
        return;
    }

    if (scan->visited < scan->count && (scan->pages[scan->visited] - 1) * page.len == offset &&
        ++scan->visited == scan->announced)
        announce_children(scan, connection, page.len);
}
