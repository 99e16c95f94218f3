/* Subrange digests, which locate a digest mismatch during anti-entropy repair. The page's token
 * range is split into MODEL_PAGE_SUBRANGES subranges, and every replica returns a digest of each.
 * The first subrange that differs is split again, until little data is left. One differing row
 * among many thus costs a few small messages and one page of its neighbours. This serves the
 * purpose of Cassandra's Merkle trees, but the hashes are computed on demand.
 *
 * The digests are computed from page bytes (model/page/page.h), so equal pages have equal
 * digests. */
#include "model/type/key.h"
#include "replication/read/read_private.h"

/* Turns the request into one for the subrange digests of (after, upto]. Returns false if the range
 * is too small to split. */
static bool request_subranges(struct repli_fetch *f, int64_t after, int64_t upto)
{
    struct model_read *cmd = &f->request.cmd;
    if (upto <= after || (uint64_t)upto - (uint64_t)after == 1)
        return false;
    cmd->token_after = after;
    cmd->token_upto = upto;
    f->request.subrange_digests = true;
    f->request.after_pkey = f->request.after_ckey = (struct base_slice){0};
    f->request.rows_before = 0;
    f->request.limits.bytes_max = UINT64_MAX;
    return true;
}

bool repli_compare_begin(struct repli_fetch *f, const struct repli_contact *page)
{
    const struct model_command *r = &f->request;
    int64_t after = r->cmd.token_after, upto = r->cmd.token_upto;
    if (r->after_ckey.len)
        return false; /* the page starts inside a partition; restarting it would move backwards */
    if (r->after_pkey.len)
        after = model_token_get(r->after_pkey.data);
    if (page->end.more)
        upto = model_token_get(page->end.pkey.data);
    f->original_request = *r;
    f->compared_bytes = page->page.len;
    return f->compared_bytes > f->repair_bytes && request_subranges(f, after, upto);
}

/* Returns the first subrange whose digests differ, or MODEL_PAGE_SUBRANGES if there is none. */
static uint64_t find_first_difference(const struct repli_fetch *f)
{
    enum { DIGEST_LEN = sizeof(uint64_t) };
    const struct repli_contact *first = f->contacts;
    uint64_t i = 0;
    while (first->state != REPLI_CONTACT_RESPONDED)
        first = first->next;
    for (; i < MODEL_PAGE_SUBRANGES; i++)
        for (const struct repli_contact *c = first->next; c; c = c->next)
            if (c->state == REPLI_CONTACT_RESPONDED &&
                memcmp(c->digests + i * DIGEST_LEN, first->digests + i * DIGEST_LEN, DIGEST_LEN) !=
                    0)
                return i;
    return i;
}

bool repli_compare_next(struct repli_fetch *f)
{
    struct model_read *cmd = &f->request.cmd;
    uint64_t after = (uint64_t)cmd->token_after, span = (uint64_t)cmd->token_upto - after,
             i = find_first_difference(f);

    f->request.subrange_digests = false;
    /* No subrange differs, so the mismatch cannot be narrowed down: the replicas have converged
     * since the first digests, or two partitions share a token. Restore the original request. */
    if (i == MODEL_PAGE_SUBRANGES) {
        f->request = f->original_request;
        f->equal_bytes = 0;
        f->narrowed = false;
        return false;
    }

    f->narrowed = true;
    f->equal_bytes += f->compared_bytes * i / MODEL_PAGE_SUBRANGES;
    f->compared_bytes /= MODEL_PAGE_SUBRANGES;
    cmd->token_after = (int64_t)(after + model_page_subrange_offset(span, i));

    if (f->compared_bytes > f->repair_bytes &&
        request_subranges(f, cmd->token_after,
                          (int64_t)(after + model_page_subrange_offset(span, i + 1))))
        return true;

    f->request.limits.bytes_max = f->repair_bytes; /* the page may extend into later subranges */
    return false;
}

/* If the request was narrowed and its page is complete, marks the page as ending at the narrowed
 * range's last token, so that the caller continues from there. */
void repli_compare_end(struct repli_fetch *f)
{
    int64_t upto = f->request.cmd.token_upto;
    if (!f->narrowed || f->end.more || upto == f->original_request.cmd.token_upto)
        return;
    memset(f->narrowed_end_pkey, 0,
           sizeof f->narrowed_end_pkey); /* the smallest key of the last token */
    model_token_put(f->narrowed_end_pkey, upto);
    f->narrowed_end_pkey[sizeof f->narrowed_end_pkey - 1] = 0x01;
    f->end.more = true;
    f->end.pkey = base_slice(f->narrowed_end_pkey, sizeof f->narrowed_end_pkey);
    f->end.ckey = (struct base_slice){0};
}
