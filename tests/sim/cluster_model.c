/* Reference model of a cluster's tables (cluster_model.h).
 *
 * Each atom has a lower bound: the greatest write that was acknowledged before the read began and
 * whose replicas the read must intersect. The read may return that write, or any greater one that
 * was not refused. It may return nothing if the lower bound is a deletion or has expired, or if a
 * greater write of that kind may have been applied. Expiry by any node's clock counts, because an
 * earlier read may have turned the cell into a tombstone.
 *
 * TRUNCATE is ordered by epochs, not by timestamps. A write whose coordinator did not know of a
 * TRUNCATE may be gone. A write that ended before the TRUNCATE was in any log must be gone. */
#include "tests/sim/cluster_model.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/consistency.h"

/* Consistency levels. */

static unsigned quorum(unsigned n)
{
    return n / 2 + 1;
}

static unsigned sum(const unsigned *n)
{
    unsigned all = 0;
    for (unsigned i = 0; i < CM_DCS_MAX; i++)
        all += n[i];
    return all;
}

struct cm_strength cm_strength_of(const struct cm_replication *r, int consistency,
                                  unsigned local_dc)
{
    struct cm_strength s = {0};
    unsigned local = r->per_dc ? local_dc : 0;
    switch (consistency) {
    case BASE_CL_ONE:
        s.total = 1;
        break;
    case BASE_CL_TWO:
        s.total = 2;
        break;
    case BASE_CL_THREE:
        s.total = 3;
        break;
    case BASE_CL_QUORUM:
        s.total = quorum(sum(r->rf));
        s.majority = true;
        break;
    case BASE_CL_ALL:
        s.total = sum(r->owners);
        memcpy(s.by_dc, r->owners, sizeof s.by_dc);
        s.majority = s.majority_by_dc[0] = s.majority_by_dc[1] = s.majority_by_dc[2] = true;
        break;
    case BASE_CL_LOCAL_ONE:
        s.total = s.by_dc[local] = 1;
        break;
    case BASE_CL_LOCAL_QUORUM:
        s.total = s.by_dc[local] = quorum(r->rf[local]);
        s.majority = !r->per_dc;
        s.majority_by_dc[local] = true;
        break;
    case BASE_CL_EACH_QUORUM:
        for (unsigned i = 0; i < r->dc_count; i++)
            s.by_dc[i] = r->rf[i] ? quorum(r->rf[i]) : 0;
        s.total = sum(s.by_dc);
        s.majority = s.majority_by_dc[0] = s.majority_by_dc[1] = s.majority_by_dc[2] = true;
        break;
    default:
        break; /* ANY guarantees no replica */
    }
    return s;
}

bool cm_meet(const struct cm_replication *r, const struct cm_strength *a,
             const struct cm_strength *b)
{
    if ((a->majority || (r->handed_over && a->total)) && b->majority)
        return true;
    for (unsigned i = 0; r->per_dc && i < CM_DCS_MAX; i++)
        if (a->majority_by_dc[i] && b->majority_by_dc[i])
            return true;
    if (r->altered)
        return false;
    if (a->total + b->total > sum(r->owners))
        return true;
    for (unsigned i = 0; r->per_dc && i < CM_DCS_MAX; i++)
        if (a->by_dc[i] + b->by_dc[i] > r->owners[i])
            return true;
    return false;
}

/* Write history. */

void cm_init(struct cm_model *m)
{
    *m = (struct cm_model){0};
}

void cm_see_clocks(struct cm_model *m, const struct cluster_world *w)
{
    for (size_t i = 0; i < w->node_count; i++) {
        cluster_node_sync_clock(&w->nodes[i]);
        int64_t now_s = base_clock_wall_s(&w->nodes[i].clock.base);
        m->latest_s = now_s > m->latest_s ? now_s : m->latest_s;
    }
}

static void partition_free(struct cm_partition *p)
{
    for (struct cm_write *w = p->writes, *next; w; w = next) {
        next = w->next;
        free(w);
    }
    for (unsigned a = 0; a < CM_ATOMS_MAX; a++)
        for (struct cm_seen *s = p->seen[a], *next; s; s = next) {
            next = s->next;
            free(s);
        }
}

void cm_fini(struct cm_model *m)
{
    for (struct cm_table *t = m->tables, *next; t; t = next) {
        next = t->next;
        for (unsigned p = 0; p < CM_PARTITIONS_MAX; p++)
            partition_free(&t->partitions[p]);
        free(t);
    }
    for (struct cm_op *op = m->ops, *next; op; op = next) {
        next = op->next;
        free(op);
    }
    *m = (struct cm_model){0};
}

struct cm_table *cm_table_add(struct cm_model *m, struct base_uuid id)
{
    struct cm_table *t = cluster_must(calloc(1, sizeof *t));
    t->id = id;
    t->next = m->tables;
    m->tables = t;
    return t;
}

struct cm_table *cm_table_find(const struct cm_model *m, struct base_uuid id)
{
    struct cm_table *t = m->tables;
    while (t && !base_uuid_equal(t->id, id))
        t = t->next;
    return t;
}

struct cm_op *cm_begin(struct cm_model *m, const char *spec)
{
    struct cm_op *op = cluster_must(calloc(1, sizeof *op));
    op->number = ++m->op_count;
    op->begin = ++m->tick;
    op->spec = spec;
    op->next = m->ops;
    m->ops = op;
    return op;
}

void cm_end(struct cm_model *m, struct cm_op *op, enum cm_outcome outcome, int rc)
{
    BASE_ASSERT(op->outcome == CM_PENDING && outcome != CM_PENDING);
    op->outcome = outcome;
    op->rc = rc;
    op->end = ++m->tick;
    op->end_epoch = m->epoch;
    op->end_s = m->latest_s;
    m->acked += outcome == CM_ACKED;
    m->unknown += outcome == CM_UNKNOWN;
    m->refused += outcome == CM_REFUSED;
}

struct cm_write *cm_add(struct cm_table *t, unsigned partition, struct cm_op *op, enum cm_kind kind,
                        int64_t ts)
{
    struct cm_write *w = cluster_must(calloc(1, sizeof *w));
    w->op = op;
    w->kind = kind;
    w->ts = ts;
    w->next = t->partitions[partition].writes;
    t->partitions[partition].writes = w;
    return w;
}

/* What a write does to an atom. */

struct effect {
    bool any, deletion;
    int64_t ts;
    uint64_t value;
    int32_t ttl;
    int64_t expires_s;
};

static struct effect effect_of(const struct cm_write *w, unsigned atom)
{
    struct effect e = {.ts = w->ts};
    unsigned row = atom ? (atom - 1) / 3 : 0, which = atom ? (atom - 1) % 3 : 0;
    bool in_rows = atom != CM_STATIC && row >= w->row_lo && row <= w->row_hi;
    switch (w->kind) {
    case CM_DELETE_PARTITION:
        e.any = e.deletion = true;
        break;
    case CM_DELETE_ROWS:
        e.any = e.deletion = in_rows;
        break;
    case CM_DELETE_CELL:
        e.any = e.deletion = in_rows && which > 0 && w->value[which - 1];
        break;
    case CM_STATIC_ROW:
        e.any = atom == CM_STATIC;
        e.value = w->value[0];
        break;
    case CM_ROW:
        e.any = in_rows && (which == 0 ? w->liveness : w->value[which - 1] != 0);
        e.value = e.any && which > 0 ? w->value[which - 1] : 0;
        if (e.any && which > 0 && w->cell_ts[which - 1])
            e.ts = w->cell_ts[which - 1];
        break;
    }
    e.ttl = e.deletion ? 0 : w->ttl;
    e.expires_s = e.ttl ? w->expires_s : 0;
    return e;
}

static int compare_u64(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

/* Compares two versions by the reconciliation rules. Returns a positive value if `a` wins. */
static int compare(const struct effect *a, const struct effect *b)
{
    if (a->ts != b->ts)
        return a->ts > b->ts ? 1 : -1;
    if (a->deletion != b->deletion)
        return a->deletion ? 1 : -1;
    if (!a->ttl != !b->ttl)
        return a->ttl ? 1 : -1;
    if (a->expires_s != b->expires_s)
        return a->expires_s > b->expires_s ? 1 : -1;
    if (a->ttl != b->ttl)
        return a->ttl < b->ttl ? 1 : -1;
    return compare_u64(a->value, b->value);
}

static bool is_gone(const struct effect *e, int64_t now_s)
{
    return e->deletion || (e->ttl && e->expires_s <= now_s);
}

/* Returns whether `w` is a conditional write of the atom whose actual timestamp is not yet known
 * and may be greater than w->ts. */
static bool is_open(const struct cm_write *w, unsigned atom)
{
    const unsigned which = atom ? (atom - 1) % 3 : 0;
    return w->ts_open && w->op->outcome != CM_REFUSED && effect_of(w, atom).any &&
           (which == 0 || !w->cell_ts[which - 1]);
}

static bool may_be_truncated(const struct cm_table *t, const struct cm_op *op)
{
    for (size_t i = 0; i < t->truncation_count; i++)
        if (t->truncations[i]->outcome != CM_REFUSED && op->epoch <= t->truncations[i]->epoch)
            return true;
    return false;
}

/* A conditional write that timed out may be evaluated at any later time. */
static bool must_be_truncated(const struct cm_op *op, const struct cm_read *read)
{
    return op->end && op->end_epoch < read->truncated_epoch &&
           (!op->if_absent || op->outcome == CM_ACKED);
}

static bool may_be_visible(const struct cm_op *op, const struct cm_read *read)
{
    return op->outcome != CM_REFUSED && !must_be_truncated(op, read);
}

/* Records the timestamps of conditional writes from a read's result. Each value is written only
 * once, so it identifies its write. */
static void learn_timestamps(struct cm_table *t, unsigned partition, const struct cm_view *view)
{
    for (struct cm_write *w = t->partitions[partition].writes; w; w = w->next)
        for (unsigned which = 1; w->ts_open && which < 3; which++) {
            const struct cm_observed *o = &view->atoms[cm_atom(w->row_lo, which)];
            if (!o->present || !w->value[which - 1] || o->value != w->value[which - 1] ||
                o->ts < w->ts || w->cell_ts[which - 1])
                continue;
            w->cell_ts[which - 1] = o->ts;
        }
}

/* Checking one atom. */

struct atom_checker {
    const struct cm_model *model;
    const struct cm_table *table;
    unsigned partition, atom;
    const struct cm_read *read;
    struct effect least; /* lower bound of what the read may return */
    const struct cm_write *least_by;
    const char *least_why;
};

static void raise_least(struct atom_checker *j, const struct effect *e, const struct cm_write *by,
                        const char *why)
{
    if (e->any && !may_be_truncated(j->table, by->op) &&
        (!j->least.any || compare(e, &j->least) > 0)) {
        j->least = *e;
        j->least_by = by;
        j->least_why = why;
    }
}

/* Returns whether a write from before a quorum recovery must be visible to the read. If a
 * survivor has it, every replica has it after a repair, and every quorum at once if a quorum has
 * acknowledged it (docs/design/membership.md#new-quorums). */
static bool is_kept(const struct atom_checker *j, const struct cm_op *op)
{
    const bool quorums_meet = j->model->counts_losses && op->strength.majority &&
                              j->read->strength.majority && !j->read->look &&
                              op->end < j->read->begin;
    return (j->model->compared || quorums_meet) &&
           op->strength.total > j->table->lost[j->partition];
}

static bool is_of_before(const struct cm_model *m, const struct cm_op *op)
{
    return op->begin < m->group_tick || op->given_up;
}

static void find_least(struct atom_checker *j)
{
    const struct cm_partition *p = &j->table->partitions[j->partition];
    if (j->read->given_up)
        return;
    for (const struct cm_write *w = p->writes; w; w = w->next) {
        struct effect e = effect_of(w, j->atom);
        if (w->op->is_at_risk)
            continue;
        const bool is_owed = w->op->logged || (w->op->is_in_custody && j->read->is_remote);
        if (j->read->look && w->op->abandoned && !is_owed && !j->model->compared)
            continue;
        if (w->op->outcome == CM_ACKED && is_of_before(j->model, w->op)) {
            if (is_kept(j, w->op))
                raise_least(j, &e, w, "acknowledged, and not lost");
            continue;
        }
        if (w->op->outcome == CM_ACKED && w->op->end < j->read->begin &&
            cm_meet(&j->table->replication, &w->op->strength, &j->read->strength))
            raise_least(j, &e, w, "acknowledged");
    }
    for (const struct cm_seen *s = j->read->look ? NULL : p->seen[j->atom]; s; s = s->next) {
        struct effect e = effect_of(s->write, j->atom);
        if (s->tick >= j->model->group_tick && s->tick >= j->model->cut_tick &&
            s->tick < j->read->begin &&
            cm_meet(&j->table->replication, &s->strength, &j->read->strength))
            raise_least(j, &e, s->write, "seen before");
    }
}

static bool complain(const struct atom_checker *j, char complaint[512], const char *spec,
                     const struct cm_observed *o)
{
    const struct cm_write *by = j->least_by;
    unsigned row = j->atom ? (j->atom - 1) / 3 : 0;
    static const char *const names[] = {"liveness", "a", "b"};
    char seen[128] = "nothing", least[256] = "nothing";
    if (o->present)
        snprintf(seen, sizeof seen, "value %" PRIu64 " at %" PRId64 " ttl %d", o->value, o->ts,
                 o->ttl);
    if (j->least.any)
        snprintf(least, sizeof least,
                 "%s %" PRIu64 " at %" PRId64 " (%s) by operation %" PRIu64 " (%s: %" PRIu64
                 ", %" PRIu64 ")",
                 j->least.deletion ? "deletion" : "value", j->least.value, j->least.ts,
                 j->least_why, by->op->number, by->op->spec, by->value[0], by->value[1]);
    snprintf(complaint, 512, "%s.%s partition %u %s %u %s: %s: seen %s, at least %s",
             j->table->keyspace, j->table->name, j->partition, j->atom ? "row" : "static", row,
             j->atom ? names[(j->atom - 1) % 3] : "", spec, seen, least);
    return false;
}

/* Returns whether the atom may be absent: there is no live lower bound, or a greater deletion or
 * expired write may have been applied. */
static bool may_be_gone(const struct atom_checker *j)
{
    if (!j->least.any || is_gone(&j->least, j->model->latest_s))
        return true;
    for (const struct cm_write *w = j->table->partitions[j->partition].writes; w; w = w->next) {
        struct effect e = effect_of(w, j->atom);
        if (e.any && w->op->outcome != CM_REFUSED && is_gone(&e, j->model->latest_s) &&
            (compare(&e, &j->least) > 0 || is_open(w, j->atom)) &&
            !must_be_truncated(w->op, j->read))
            return true;
    }
    return false;
}

/* Returns true if a tombstone or an expired value at or above the least version may have been
 * purged before `late` was stored. It then cannot shadow `late`, whatever their timestamps are. */
static bool may_be_purged_before(const struct atom_checker *j, const struct cm_op *late)
{
    const struct cm_model *m = j->model;
    if (!m->gc_grace_s)
        return false;
    for (const struct cm_write *w = j->table->partitions[j->partition].writes; w; w = w->next) {
        struct effect e = effect_of(w, j->atom);
        /* A hint or a batchlog entry may be replayed for a grace period after its write. If that
         * write began after `w` had ended, the period outlasts that of `w`. */
        const bool may_outlast = !late->end || (w->op->end && w->op->end < late->begin);
        const int64_t stored_s = may_outlast ? m->latest_s : late->end_s;
        if (e.any && w->op->outcome != CM_REFUSED && compare(&e, &j->least) >= 0 &&
            (!late->end || w->op->begin < late->end) && is_gone(&e, stored_s) &&
            w->op->begin_s < stored_s - m->gc_grace_s)
            return true;
    }
    return false;
}

static void note_seen(struct cm_model *m, struct atom_checker *j, const struct cm_write *w)
{
    struct cm_partition *p = (struct cm_partition *)&j->table->partitions[j->partition];
    if (p->seen[j->atom] && p->seen[j->atom]->write == w &&
        memcmp(&p->seen[j->atom]->strength, &j->read->strength, sizeof j->read->strength) == 0)
        return;
    struct cm_seen *s = cluster_must(calloc(1, sizeof *s));
    *s = (struct cm_seen){p->seen[j->atom], w, m->tick, j->read->strength};
    p->seen[j->atom] = s;
}

static bool check_atom(struct cm_model *m, struct atom_checker *j, const struct cm_observed *o,
                       char complaint[512])
{
    m->atoms_checked++;
    find_least(j);
    if (!o->present)
        return may_be_gone(j) ? true : complain(j, complaint, "it is missing", o);
    m->seen_values++;

    /* Several writes may match the same liveness, and the read may have seen any of them. It
     * therefore proves nothing once a TRUNCATE can have removed the one with the oldest epoch. */
    const struct cm_write *found = NULL, *oldest = NULL;
    struct effect e = {0};
    bool open = false;
    for (const struct cm_write *w = j->table->partitions[j->partition].writes; w; w = w->next) {
        struct effect one = effect_of(w, j->atom);
        open |= is_open(w, j->atom) && o->value == 0 && o->ts > one.ts;
        if (!one.any || one.deletion || one.ts != o->ts || one.value != o->value ||
            one.ttl != o->ttl)
            continue;
        if (may_be_visible(w->op, j->read) && (!oldest || w->op->epoch < oldest->op->epoch))
            oldest = w;
        if (found && may_be_visible(found->op, j->read))
            continue;
        found = w;
        e = one;
    }
    if (!found && open)
        return true;
    if (!found)
        return complain(j, complaint, "nobody wrote this", o);
    if (found->op->outcome == CM_REFUSED) {
        char spec[64];
        snprintf(spec, sizeof spec, "operation %" PRIu64 " was refused (%s)", found->op->number,
                 base_err_describe(found->op->rc));
        return complain(j, complaint, spec, o);
    }
    if (must_be_truncated(found->op, j->read))
        return complain(j, complaint, "it survived a TRUNCATE", o);
    if (is_gone(&e, j->read->now_s))
        return complain(j, complaint, "it has expired", o);
    if (j->least.any && compare(&e, &j->least) < 0 && !may_be_purged_before(j, found->op))
        return complain(j, complaint, "it is old", o);
    if (!j->read->look && !j->read->given_up && j->read->begin >= m->cut_tick)
        note_seen(m, j, oldest);
    return true;
}

/* Atomicity of logged batches. */

/* Returns 1 if the atom shows that write `own` was applied, and -1 if it shows that it was not.
 * Returns 0 if it is inconclusive, for example because another write may supersede it. */
static int get_write_evidence(const struct cm_table *t, unsigned partition, unsigned atom,
                              const struct cm_write *own, const struct cm_observed *o,
                              int64_t now_s)
{
    struct effect e = effect_of(own, atom);
    if (!e.any || !o->covered || is_gone(&e, now_s) || may_be_truncated(t, own->op))
        return 0;
    for (const struct cm_write *w = t->partitions[partition].writes; w; w = w->next) {
        struct effect other = effect_of(w, atom);
        if (w != own && other.any && w->op->outcome != CM_REFUSED &&
            (is_open(w, atom) || compare(&other, &e) >= 0))
            return 0;
    }
    return o->present && o->ts == e.ts && o->value == e.value && o->ttl == e.ttl ? 1 : -1;
}

struct tally {
    int there, not_there;
    const struct cm_table *table; /* location of the last missing value */
    const struct cm_write *write;
    unsigned partition, atom;
};

static void tally_op(const struct cm_table *t, unsigned partition, const struct cm_op *op,
                     const struct cm_view *view, int64_t now_s, struct tally *tally)
{
    for (const struct cm_write *w = t->partitions[partition].writes; w; w = w->next) {
        for (unsigned a = 0; w->op == op && a < 1 + 3 * t->row_count; a++) {
            int verdict = get_write_evidence(t, partition, a, w, &view->atoms[a], now_s);
            tally->there += verdict > 0;
            tally->not_there += verdict < 0;
            if (verdict >= 0)
                continue;
            tally->table = t;
            tally->write = w;
            tally->partition = partition;
            tally->atom = a;
        }
    }
}

bool cm_check_whole(const struct cm_model *m, const struct cm_final *finals, size_t count,
                    bool by_replica, char complaint[512])
{
    for (const struct cm_op *op = m->ops; op; op = op->next) {
        struct tally tally = {0};
        if (!op->logged || is_of_before(m, op) || (by_replica && op->is_at_risk))
            continue;
        for (size_t i = 0; i < count; i++)
            for (unsigned p = 0; p < finals[i].table->partition_count; p++)
                tally_op(finals[i].table, p, op, &finals[i].views[p], m->latest_s, &tally);
        bool lost = op->outcome == CM_ACKED && !op->is_at_risk && tally.not_there;
        if (lost || (tally.there && tally.not_there)) {
            snprintf(complaint, 512,
                     "logged batch %" PRIu64 " (%s): %d of its values are there, %d are not: %s.%s "
                     "partition %u atom %u, value %" PRIu64 " and %" PRIu64 " at %" PRId64,
                     op->number, op->outcome == CM_ACKED ? "acknowledged" : "unknown", tally.there,
                     tally.not_there, tally.table->keyspace, tally.table->name, tally.partition,
                     tally.atom, tally.write->value[0], tally.write->value[1], tally.write->ts);
            return false;
        }
    }
    return true;
}

bool cm_check(struct cm_model *m, struct cm_table *t, unsigned partition,
              const struct cm_read *read, const struct cm_view *view, char complaint[512])
{
    m->tick++;
    m->reads_checked++;
    learn_timestamps(t, partition, view);
    for (unsigned a = 0; a < 1 + 3 * t->row_count; a++) {
        struct atom_checker j = {
            .model = m, .table = t, .partition = partition, .atom = a, .read = read};
        if (view->atoms[a].covered && !check_atom(m, &j, &view->atoms[a], complaint))
            return false;
    }
    return true;
}

bool cm_must_show(const struct cm_model *m, const struct cm_table *t, unsigned partition,
                  unsigned atom, const struct cm_read *read, uint64_t value)
{
    struct atom_checker j = {
        .model = m, .table = t, .partition = partition, .atom = atom, .read = read};
    find_least(&j);
    if (!j.least.any || is_gone(&j.least, m->latest_s) || j.least.value != value)
        return false;
    for (const struct cm_write *w = t->partitions[partition].writes; w; w = w->next) {
        struct effect e = effect_of(w, atom);
        if (e.any && w->op->outcome != CM_REFUSED &&
            (is_open(w, atom) || compare(&e, &j.least) > 0))
            return false;
    }
    return true;
}
