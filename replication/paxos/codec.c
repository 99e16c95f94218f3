/* Encoding of the acceptor's responses to PREPARE and ACCEPT (docs/formats/messages.md). The first
 * byte holds the flags below, which mirror the members of struct repli_promise. */
#include "model/page/page.h"
#include "replication/paxos/paxos_private.h"

enum {
    AGREED = 0x01,
    ACCEPTED = 0x02,
    WRITTEN = 0x04,
    ROWS_ONLY = 0x08,
    PAGES = 0x10,
    SUMMARY = 0x20,
    PARTIAL = 0x40,
    LEASED = 0x80, /* in a response without a page */
    DIGEST = 0x80  /* in a response with one */
};

int repli_promise_put(struct base_buf *out, const struct repli_promise *p)
{
    base_buf_add_u8(out, (uint8_t)((p->agreed ? AGREED : 0) | (p->accepted ? ACCEPTED : 0) |
                                   (p->written ? WRITTEN : 0) | (p->rows_only ? ROWS_ONLY : 0) |
                                   (p->has_pages ? PAGES : 0) | (p->summary.len ? SUMMARY : 0) |
                                   (p->is_partial ? PARTIAL : 0) | (p->is_leased ? LEASED : 0) |
                                   (p->is_digest ? DIGEST : 0)));
    base_buf_add_le64(out, p->agreed ? p->done : p->ballot);
    if (!p->agreed && !p->rows_only)
        return base_buf_end(out);
    base_buf_add_le64(out, (uint64_t)p->newest_us);
    if (p->agreed && p->accepted) {
        base_buf_add_le64(out, p->accepted);
        base_buf_add_bytes(out, p->value);
    }
    if (p->agreed && p->summary.len)
        base_buf_add_bytes(out, p->summary);
    base_buf_add_slice(out, p->page);
    return base_buf_end(out);
}

static bool has_valid_pages(const struct repli_promise *p)
{
    struct base_reader in = base_reader(p->page);
    struct model_page_end end;
    struct base_slice page;
    if (p->is_digest)
        return p->page.len == MODEL_PAGE_DIGEST_LEN;
    if (!p->has_pages)
        return model_page_check(p->page, false, &end);
    while (base_reader_left(&in) > 0)
        if (!base_get_bytes(&in, &page) || !model_page_check(page, false, &end))
            return false;
    return true;
}

bool repli_promise_get(struct base_slice response, struct repli_promise *out)
{
    struct base_reader in = base_reader(response);
    struct repli_value value;
    uint64_t newest = 0;
    uint8_t flags;

    *out = (struct repli_promise){0};
    if (!base_get_u8(&in, &flags))
        return false;

    out->agreed = flags & AGREED;
    out->rows_only = !out->agreed && (flags & ROWS_ONLY);
    out->has_pages = flags & PAGES;
    out->is_partial = flags & PARTIAL;

    if (!out->agreed) {
        bool is_decoded =
            base_get_u64le(&in, &out->ballot) && (!out->rows_only || base_get_u64le(&in, &newest));
        out->newest_us = (int64_t)newest;
        out->page = base_slice(in.next, base_reader_left(&in));
        out->is_digest = (flags & DIGEST) && out->page.len;
        return is_decoded && (out->rows_only ? has_valid_pages(out) : !out->page.len);
    }

    if (!base_get_u64le(&in, &out->done) || !base_get_u64le(&in, &newest))
        return false;
    out->newest_us = (int64_t)newest;

    if (flags & ACCEPTED) {
        if (!base_get_u64le(&in, &out->accepted) || !out->accepted ||
            !base_get_bytes(&in, &out->value) || !repli_value_get(out->value, &value))
            return false;
    }
    if (flags & SUMMARY &&
        !(base_get_bytes(&in, &out->summary) && repli_value_get(out->summary, &value)))
        return false;

    out->written = flags & WRITTEN;
    out->page = base_slice(in.next, base_reader_left(&in));
    out->is_leased = (flags & LEASED) && !out->page.len;
    out->is_digest = (flags & DIGEST) && out->page.len;
    return out->page.len == 0 || has_valid_pages(out);
}
