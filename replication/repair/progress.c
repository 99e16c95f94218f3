/* The durable progress of an unfinished repair (docs/design/repair.md), in the format of
 * docs/formats/data_directory.md. Full repairs have a record of their own, so that auto repair does
 * not displace it.
 *
 * Invariant: a listed range is still compared incrementally. A record that is lost or outdated thus
 * costs time, but hides no write. */
#include "replication/repair/repair_private.h"

#define LIFETIME_S (3 * 86400) /* from the first attempt */

static void on_saved(struct repl_meta_op *op)
{
    struct repl *repl = op->ctx;
    repli_event_begin(repl);
    repl->repairs->is_saving = false;
    repl->meta_ops--;
    if (!repl->closing) /* a job that was cancelled meanwhile does not try again */
        (void)repli_progress_save(repl);
    repli_event_end(repl);
}

bool repli_progress_save(struct repl *repl)
{
    struct repli_repairs *s = repl->repairs;
    if (s->is_saving || memcmp(s->saved, s->progress, sizeof s->saved) == 0)
        return !s->is_saving;

    memcpy(s->saved, s->progress, sizeof s->saved);
    s->put = (struct repl_meta_op){.kind = REPL_META_PUT,
                                   .done = on_saved,
                                   .key = REPL_REPAIRS_KEY,
                                   .value = base_slice(s->saved, sizeof s->saved),
                                   .ctx = repl};
    s->is_saving = true;
    repl->meta_ops++;
    if (repl->ports.meta->ops->submit(repl->ports.meta, &s->put) == REPL_DONE)
        on_saved(&s->put);
    return !s->is_saving;
}

struct repl_repair_progress *repli_progress_find(struct repl *repl, bool is_full, uint64_t plan)
{
    struct repl_repair_progress *p = &repl->repairs->progress[is_full];
    const uint64_t age_s = (uint64_t)repli_now_s(repl) - base_get_le64(p->began_s);
    return base_get_le64(p->plan) == plan && age_s < LIFETIME_S ? p : NULL;
}

void repli_progress_add(struct repl *repl, bool is_full, uint64_t plan, size_t range)
{
    struct repl_repair_progress *p = &repl->repairs->progress[is_full];
    if (!repli_progress_find(repl, is_full, plan)) {
        *p = (struct repl_repair_progress){0};
        base_put_le64(p->plan, plan);
        base_put_le64(p->began_s, (uint64_t)repli_now_s(repl));
    }
    if (range / 8 < sizeof p->ranges)
        p->ranges[range / 8] |= (uint8_t)(1u << range % 8);
}

bool repli_progress_has(const struct repl_repair_progress *p, size_t range)
{
    return p && range / 8 < sizeof p->ranges && p->ranges[range / 8] >> range % 8 & 1;
}
