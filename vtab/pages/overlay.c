/* Pages that a connection sees in place of those of its snapshot
 * (docs/design/ordinary-tables.md#what-the-database-stores).
 *
 * The file's check writes them under the SHARED lock, so they need neither the turn nor the right
 * to write. SQLite caches them like any others. A transaction that stores a page must therefore
 * store them too. */
#include "vtab/pages/pages_private.h"

struct vtabi_overlay_page {
    struct vtabi_overlay_page *next;
    uint64_t offset;
    size_t len;
    uint8_t data[];
};

int vtabi_overlay_write(struct vtabi_overlay *overlay, uint64_t offset, struct base_slice data,
                        struct base_err *err)
{
    struct vtabi_overlay_page **link = &overlay->pages;
    while (*link && ((*link)->offset != offset || (*link)->len != data.len))
        link = &(*link)->next;

    if (!*link) {
        if (!(*link = sqlite3_malloc64(sizeof **link + data.len)))
            return base_err_no_memory(err, NULL);
        **link = (struct vtabi_overlay_page){.offset = offset, .len = data.len};
    }

    memcpy((*link)->data, data.data, data.len);
    overlay->size = offset + data.len > overlay->size ? offset + data.len : overlay->size;
    return BASE_OK;
}

bool vtabi_overlay_read(const struct vtabi_overlay *overlay, uint64_t offset, void *out, size_t len)
{
    for (const struct vtabi_overlay_page *page = overlay->pages; page; page = page->next)
        if (offset >= page->offset && offset + len <= page->offset + page->len) {
            memcpy(out, page->data + (offset - page->offset), len);
            return true;
        }
    return false;
}

int vtabi_overlay_store(const struct vtabi_overlay *overlay, struct pages_connection *connection,
                        struct base_err *err)
{
    for (const struct vtabi_overlay_page *page = overlay->pages; page; page = page->next)
        BASE_TRY(pages_write(connection, page->offset, page->data, page->len, err));
    return pages_truncate(connection, overlay->size, err);
}

void vtabi_overlay_clear(struct vtabi_overlay *overlay)
{
    for (struct vtabi_overlay_page *page; (page = overlay->pages);) {
        overlay->pages = page->next;
        sqlite3_free(page);
    }
    *overlay = (struct vtabi_overlay){0};
}
