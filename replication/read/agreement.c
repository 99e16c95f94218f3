/* Agreed dead ranges, which let a read at a quorum skip removed rows
 * (docs/design/reads.md#agreed-ranges).
 *
 * When a fetch has put a long gap on a quorum, its coordinator proposes the gap to the replicas.
 * Each reads it again, and agrees if it finds the same hash (model/page/gaps.h). It then omits that
 * range from its pages until a write may have brought one of its rows to life.
 *
 * Invariants:
 *  1. A gap is proposed only if its tombstones are on a quorum of the request's scope.
 *  2. Pages are compared together with their omissions, and are merged only if those are equal up
 *     to the smallest end. Otherwise one replica could omit the tombstone of another one's row.
 *  3. A lost or refused proposal only makes a later read slower. */
#include "base/consistency.h"
#include "model/page/gaps.h"
#include "model/type/key.h"
#include "replication/read/read_private.h"
#include "replication/replication.h"
#include "ring/members.h"

enum {
    /* A gap is proposed if it has caused this fraction of a page's work. A replica remembers no
     * more than so many ranges of a partition. */
    SHARE_DIVISOR = 32,
    TRAILER_LEN = 8, /* the length of the omissions, and the number of dropped items */
};

/* The coordinator. */

/* A reader that merges the pages with its own writes needs all tombstones, and so does one whose
 * count of them can fail it. */
static bool needs_only_live_rows(const struct model_read *cmd)
{
    return cmd->live_only || (cmd->tombstones && cmd->tombstones->max == UINT64_MAX);
}

/* Returns the scope of the quorums that `read` uses, or 0 if its level is not a quorum. The
 * majorities of one data centre do not overlap with those of a larger cluster. */
static uint64_t get_scope(struct repl *repl, const struct repl_read *read)
{
    const int level = read->consistency;
    if (level != BASE_CL_QUORUM && level != BASE_CL_SERIAL && level != BASE_CL_LOCAL_QUORUM &&
        level != BASE_CL_LOCAL_SERIAL)
        return 0;

    const struct ring_placement *placement = repl_placement(repl, read->table->keyspace);
    const bool is_local = (level == BASE_CL_LOCAL_QUORUM || level == BASE_CL_LOCAL_SERIAL) &&
                          ring_placement_rf(placement, repl->config.dc) != placement->rf_total;
    return 2 * repl->ring->placement_epoch + is_local + 1;
}

void repli_agreement_prepare_fetch(struct repli_fetch *f, const struct repl_read *read)
{
    const struct model_read *cmd = &f->request.cmd;
    if (cmd->slices.count != 1 || !f->table->clustering_count || model_command_names_rows(cmd) ||
        !needs_only_live_rows(read->cmd) || cmd->live_only || cmd->row_keys.len || cmd->rank ||
        f->move || read->is_catch_up || repli_uses_index(f) ||
        !repl_has_feature(f->repl, REPL_FEATURE_AGREED_GAPS))
        return;

    f->request.agreement = (struct model_agreement){.scope = get_scope(f->repl, read),
                                                    .upto = cmd->reversed ? model_position_first
                                                                          : model_position_last};
    base_buf_reset(&f->agreed_upto);
}

int repli_agreement_take_omissions(struct repli_contact *c)
{
    if (c->page.len < TRAILER_LEN)
        return BASE_E_CORRUPT;
    c->page.len -= TRAILER_LEN;
    const uint8_t *trailer = c->page.data + c->page.len;
    const uint32_t len = base_get_le32(trailer), dropped_count = base_get_le32(trailer + 4);
    if (len > c->page.len || !model_omissions_are_valid(base_slice(trailer - len, len)))
        return BASE_E_CORRUPT;

    if (dropped_count > c->fetch->dropped_count)
        c->fetch->dropped_count = dropped_count;
    c->page.len -= len;
    return base_buf_set(&c->omissions, base_slice(trailer - len, len));
}

/* The first attempt keeps the omissions on which all pages agree. The second one, which only a
 * concurrent write makes necessary, allows none. */
bool repli_agreement_restrict(struct repli_fetch *f)
{
    const bool reversed = f->request.cmd.reversed;
    size_t page_count;
    const struct model_page_end end = repli_find_smallest_page_end(f, &page_count);
    struct base_slice previous = {0}, upto = {0};
    page_count = 0;

    for (const struct repli_contact *c = f->contacts; c; c = c->next) {
        if (!repli_contact_has_page(c))
            continue;
        const struct base_slice omissions =
            model_omissions_take(base_buf_view(&c->omissions), &end, reversed);
        const struct base_slice at = model_omissions_find_difference(previous, omissions, reversed);
        if (page_count++ && at.len && (!upto.len || (base_slice_compare(at, upto) < 0) != reversed))
            upto = at;
        previous = omissions;
    }
    if (!upto.len)
        return false;

    f->request.agreement.upto =
        !f->agreed_upto.len && base_buf_set(&f->agreed_upto, upto) == BASE_OK
            ? base_buf_view(&f->agreed_upto)
        : reversed ? model_position_last
                   : model_position_first;
    return true;
}

/* Sends the proposal to every candidate, so that all of them omit the same ranges. */
static void send_proposal(struct repli_fetch *f, const struct model_gap *gap)
{
    struct repl *repl = f->repl;
    const struct base_slice near = base_buf_view(&gap->near), far = base_buf_view(&gap->far);
    const struct model_range slice =
        f->request.cmd.reversed ? (struct model_range){far, near} : (struct model_range){near, far};
    struct model_command proposal = {.cmd = f->request.cmd,
                                     .limits = {1, UINT64_MAX, 2 * f->page.len, false},
                                     .truncated_us = f->request.truncated_us,
                                     .gc_before_s = f->request.gc_before_s,
                                     .skip_paxos_wait = true,
                                     .agreement = f->request.agreement};
    proposal.cmd.slices = (struct model_slices){&slice, 1};
    proposal.agreement.gap_hash = gap->hash;

    base_buf_reset(&f->body);
    if (model_command_encode(&proposal, &f->body) != BASE_OK)
        return;
    for (size_t i = 0; i < f->member_count; i++) {
        const struct ring_member *m = &f->ring->members[f->members[i]];
        struct repli_replica_read *r;
        if (!repli_is_self(repl, m->host_id))
            repli_send_one_way(repl, (struct repli_peer){m->host_id, m->address}, f->lane,
                               REPL_VERB_READ, base_buf_view(&f->body));
        else if (repli_replica_read_start(repl, base_buf_view(&f->body), REPL_VERB_READ,
                                          repli_replica_read_release, NULL, &r) == REPL_DONE &&
                 r)
            repli_replica_read_release(repl, r);
    }
}

/* The rows that a deletion covers, and purgeable tombstones, are work that the page does not show.
 * Their gap is then probably the one with the most items, such as the deletion's markers. */
void repli_agreement_propose(struct repli_fetch *f)
{
    const uint64_t item_count = f->end.item_count + f->end.block_rows,
                   items_min = f->repl->config.gap_items_min;
    const bool has_hidden_work =
        f->dropped_count >= items_min && f->dropped_count / SHARE_DIVISOR >= item_count;
    if ((!has_hidden_work && item_count < f->end.rows + items_min) ||
        (f->differed && !repli_has_read_repair(f->table)))
        return;

    const struct repli_contact *c = f->contacts;
    while (c && !repli_contact_has_page(c))
        c = c->next;

    struct model_gap gap;
    model_gap_init(&gap);
    if (c &&
        model_gap_find_largest(base_buf_view(&f->page), &f->end, &f->request.cmd,
                               f->request.after_ckey, base_buf_view(&c->omissions),
                               &gap) == BASE_OK &&
        (has_hidden_work ||
         (gap.item_count >= items_min && gap.item_count >= item_count / SHARE_DIVISOR)))
        send_proposal(f, &gap);
    model_gap_fini(&gap);
}

/* A replica. */

void repli_agreement_check_gap(struct repli_replica_read *r)
{
    const struct model_agreement *agreement = &r->request.agreement;
    if (!agreement->agree || r->writer.ended || r->writer.rows)
        return;

    struct model_gap gap;
    model_gap_init(&gap);
    if (model_gap_find_largest(base_buf_view(&r->page), &(struct model_page_end){0},
                               &r->request.cmd, (struct base_slice){0}, (struct base_slice){0},
                               &gap) == BASE_OK &&
        gap.hash == agreement->gap_hash)
        agreement->agree(agreement->ctx);
    model_gap_fini(&gap);
}

int repli_agreement_put_omissions(struct repli_replica_read *r)
{
    const uint64_t dropped_count = r->request.agreement.dropped.count;
    if (r->request.digest) {
        model_omissions_add_to_digest(base_buf_view(&r->omissions), r->digest);
        return BASE_OK;
    }

    base_buf_add(&r->page, r->omissions.data, r->omissions.len);
    base_buf_add_le32(&r->page, (uint32_t)r->omissions.len);
    base_buf_add_le32(&r->page, dropped_count < UINT32_MAX ? (uint32_t)dropped_count : UINT32_MAX);
    return base_buf_end(&r->page);
}
