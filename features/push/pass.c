/* One pass over a table (push.h).
 *
 * A pass works in *rounds*. A round fixes a reading of the clocks and the end of its entries, and
 * syncs them before it sends anything, so the dates of its rows never change. It proceeds in
 * *steps*: a step fills a batch and advances a copy of the state, sends the batch, and then saves
 * that state. A crash or an error therefore only repeats steps. */
#include "features/push/push.h"

#include "features/push/batch.h"
#include "features/push/contact.h"
#include "model/type/key.h"
#include "node/core/parts.h"
#include "node/outbox/outbox.h"
#include "node/session/sync.h"

/* Each pass starts with a small step, so that it advances over a link that keeps dropping. A step
 * grows after one that was quick. */
#define STEP_BYTES_MIN 4096
#define STEP_BYTES_MAX (1 << 20)
#define STEP_GROWTH 4
#define QUICK_STEP_US PUSHI_SECOND_US
#define COMPACTION_BYTES (4 << 20) /* of removed entries, after which the outbox is compacted */
#define DATE_BYTES 32              /* of a recorded date, approximately */
/* The outbox stores this value, which marks a withheld row. It is part of the format. */
#define WITHHELD_REASON                                                                            \
    "a filled column could revive this old row; fill it in the cluster, and use "                  \
    "--discard-rejected "                                                                          \
    "once no other reason remains"

struct pass {
    struct pushi_device device;
    struct push_target *target;
    const struct push_options *options;
    struct push_report *report;
    struct base_err *err;
    struct pushi_reading reading; /* of this pass, which an unfinished round may precede */
    struct push_contact contact;
    bool was_in_doubt; /* before this pass */
    /* The step: */
    size_t step_bytes;
    struct pushi_state next;
    struct pushi_dating dating;
    struct pushi_dates dates;
    struct base_buf batch, row, copy_position;
    size_t batch_count;
    bool retains;             /* its deletions, for a resend */
    bool has_new_rows;        /* that the target must check */
    bool is_backfill;         /* all of the step's entries have backfills, and otherwise none has */
    struct base_buf withheld; /* rows of the batch that are set aside unsent, as a list of faults */
    int64_t retry_position;   /* of the next row that is set aside and is to be sent again */
    int64_t copy_bound_us;    /* the entries have all data that is newer */
    uint64_t expired_rows, rejected_rows;
};

static int64_t read_monotonic_us(const struct pass *p)
{
    return (int64_t)(base_clock_mono(p->device.node->clock).ns / 1000);
}

static void warn(struct pass *p, const char *text)
{
    if (p->report->warning_count < BASE_COUNT(p->report->warnings))
        p->report->warnings[p->report->warning_count++] = text;
}

/* Filling a batch. */

static int continue_step(const struct pass *p)
{
    return p->batch.len < p->step_bytes ? BASE_OK : PUSHI_STOP;
}

static int put_change(const struct pass *p, const struct pushi_change *c, struct base_buf *out)
{
    return node_put_row_change(out, c->is_new ? NODE_OUTBOX_NEW_ROW_ID : p->device.table->id,
                               c->pkey, c->ckey, c->row);
}

static int add_dated(struct pass *p, struct pushi_change change)
{
    /* A row that is already old enough for --keep makes a scan due. */
    struct model_row_stats stats = MODEL_ROW_STATS_INIT;
    if (p->options->keep_us && model_row_stats(change.row, &stats) &&
        stats.ts_max <= p->next.freed_upto_us)
        p->next.freed_upto_us = 0;

    change.is_new &= p->contact.rejects_duplicates;
    p->has_new_rows |= change.is_new;
    p->batch_count++;
    return base_err_explain(p->err, put_change(p, &change, &p->batch), "push");
}

static int add_undated(struct pass *p, struct pushi_change change)
{
    int64_t expires_s;
    base_buf_reset(&p->row);
    p->dates.key_hash = pushi_hash_keys(change.pkey, change.ckey);
    BASE_TRY(base_err_explain(p->err, pushi_date_row(&p->dating, change.row, &p->row, &expires_s),
                              "date a row"));

    p->expired_rows += expires_s <= p->reading.cluster_us / PUSHI_SECOND_US;
    change.row = base_buf_view(&p->row);
    return change.row.len ? add_dated(p, change) : BASE_OK;
}

/* Adds a row, which may be empty, unless the entries have all of it. */
static int add_unrecorded(struct pass *p, struct pushi_change change)
{
    struct model_row_stats stats = MODEL_ROW_STATS_INIT;
    const bool is_recorded =
        !change.row.len || (model_row_stats(change.row, &stats) && stats.ts_min > p->copy_bound_us);
    return is_recorded ? BASE_OK : add_undated(p, change);
}

static int add_existing(void *pass, const struct model_live_row *row)
{
    struct pass *p = pass;
    BASE_TRY(add_unrecorded(p, (struct pushi_change){.pkey = row->pkey, .row = row->static_row}));
    BASE_TRY(
        add_unrecorded(p, (struct pushi_change){row->pkey, row->ckey, row->row,
                                                .is_new = p->dating.origin == PUSHI_FIRST_COPY}));
    return continue_step(p);
}

static bool has_backfill(struct base_reader in)
{
    for (struct pushi_change change; base_reader_left(&in) && pushi_get_change(&in, &change);)
        if (change.is_backfill)
            return true;
    return false;
}

static int find_refusal(void *is_refused, int64_t position, struct base_slice data)
{
    struct pushi_change change;
    struct base_slice reason;
    (void)position;
    if (!pushi_decode_reject(data, &reason, &change))
        return BASE_E_CORRUPT;

    *(bool *)is_refused = !base_slice_equal(reason, BASE_SLICE_LIT(WITHHELD_REASON));
    return BASE_OK;
}

/* Sets the backfill in p->row aside if the cluster may have deleted its row and then lost the
 * tombstone. A row that has changed since the previous round would be revived in any case. */
static int withhold_if_old(struct pass *p, struct pushi_change change)
{
    struct model_row_stats stats = MODEL_ROW_STATS_INIT;
    if (!p->row.len || !model_row_stats(base_buf_view(&p->row), &stats))
        return BASE_OK;
    if (stats.ts_max > p->next.adopted_us &&
        (stats.ts_max > p->reading.cluster_us - p->contact.gc_grace_s * PUSHI_SECOND_US ||
         stats.ts_max > p->next.calendar.previous.since_us))
        return BASE_OK;

    /* A row that the cluster has refused keeps that reason, because it must not be discarded. */
    bool is_refused = false;
    BASE_TRY(pushi_read_outbox(&p->device, NODE_OUTBOX_REJECTS, p->dates.key_hash,
                               p->dates.key_hash + 1, find_refusal, &is_refused, p->err));
    if (is_refused)
        return BASE_OK;

    base_buf_reset(&p->row);
    BASE_TRY(model_pkey_decode(change.pkey, &p->row, p->err));
    return cql_rows_put_fault(&p->withheld, base_buf_view(&p->row), change.ckey,
                              BASE_SLICE_LIT(WITHHELD_REASON));
}

static int add_entry(void *pass, int64_t position, struct base_slice data)
{
    struct pass *p = pass;
    struct base_reader in = base_reader(data);
    if (position != p->next.acked ||
        !node_outbox_get_numbers(&in, &p->dating.clocks, sizeof p->dating.clocks))
        return BASE_E_CORRUPT;

    /* Backfills get steps of their own. They can find only the dates that have been saved, and must
     * not take other changes along if they are set aside. */
    const bool is_backfill = has_backfill(in);
    if (position != p->device.state.acked && is_backfill != p->is_backfill)
        return PUSHI_STOP;
    p->is_backfill = is_backfill;

    const enum pushi_origin origin = position < p->next.arrival_end ? PUSHI_ARRIVAL : PUSHI_ENTRY;
    for (struct pushi_change change; base_reader_left(&in); p->next.acked_rows++) {
        if (!pushi_get_change(&in, &change))
            return BASE_E_CORRUPT;
        p->dating.origin = change.is_backfill ? PUSHI_BACKFILL : origin;
        BASE_TRY(add_undated(p, change));
        if (change.is_backfill)
            BASE_TRY(withhold_if_old(p, change));
    }

    p->next.acked += (int64_t)data.len;
    return continue_step(p);
}

static int add_deletions(void *pass, int64_t position, struct base_slice data)
{
    struct pass *p = pass;
    for (struct base_reader in = base_reader(data); base_reader_left(&in);) {
        struct pushi_change change;
        if (!pushi_get_change(&in, &change))
            return BASE_E_CORRUPT;
        BASE_TRY(add_dated(p, change));
    }

    p->next.deletions_resent = position + 1;
    return continue_step(p);
}

static int add_reject(void *pass, int64_t position, struct base_slice data)
{
    struct pass *p = pass;
    struct pushi_change change;
    struct base_slice reason;
    if (!pushi_decode_reject(data, &reason, &change))
        return BASE_E_CORRUPT;

    p->retry_position = position + 1;
    BASE_TRY(add_dated(p, change));
    return continue_step(p);
}

/* Merging a batch. A row that is set aside is a single mutation, and takes in the row's later
 * changes. A correction thus arrives together with the values that were refused along with it. */

struct merger {
    struct pass *pass;
    struct pushi_change first; /* the earliest change of the row that is being merged */
    struct base_buf versions;  /* an array of slices */
    struct base_buf faults;    /* of the latest push_target_send() */
    struct base_arena arena;
};

static int compare_changes(const void *a, const void *b)
{
    const struct pushi_change *x = a, *y = b;
    const int order = base_slice_compare(x->pkey, y->pkey);
    return order ? order : base_slice_compare(x->ckey, y->ckey);
}

/* Keeps the changes of one row in the order of the batch. */
static int compare_versions(const void *a, const void *b)
{
    const struct pushi_change *x = a, *y = b;
    const int order = compare_changes(x, y);
    return order ? order : (x->row.data > y->row.data) - (x->row.data < y->row.data);
}

/* Moves the row that is set aside under the keys of m->first to its versions. */
static int take_reject(void *merger, int64_t position, struct base_slice data)
{
    struct merger *m = merger;
    struct pushi_change stored;
    struct base_slice reason;
    if (!pushi_decode_reject(data, &reason, &stored) || compare_changes(&stored, &m->first) != 0)
        return BASE_E_CORRUPT;

    m->pass->next.rejected_rows--;
    m->pass->next.rejected_bytes -= (int64_t)data.len;
    pushi_add_deletion(&m->pass->device, NODE_OUTBOX_REJECTS, position, position + 1);
    BASE_TRY(base_arena_copy(&m->arena, stored.row, &stored.row));
    m->first.row = stored.row;
    m->first.is_new = stored.is_new;
    return base_buf_put(&m->versions, &stored.row, sizeof stored.row);
}

/* Adds one row for each key of `changes`, which are sorted. If a new row has been deleted again,
 * its insertion precedes that, because only the target knows whose row the deletion would hit. */
static int add_merged(struct merger *m, const struct pushi_change *changes, size_t count)
{
    struct pass *p = m->pass;
    for (size_t i = 0; i < count;) {
        m->first = changes[i];
        base_buf_reset(&m->versions);
        for (; i < count && compare_changes(&m->first, &changes[i]) == 0; i++)
            BASE_TRY(base_buf_put(&m->versions, &changes[i].row, sizeof changes[i].row));

        const int64_t position = pushi_hash_keys(m->first.pkey, m->first.ckey);
        if (p->device.state.rejected_rows)
            BASE_TRY(pushi_read_outbox(&p->device, NODE_OUTBOX_REJECTS, position, position + 1,
                                       take_reject, m, p->err));

        base_buf_reset(&p->row);
        BASE_TRY(model_row_merge((void *)m->versions.data,
                                 m->versions.len / sizeof(struct base_slice), MODEL_DELETION_NONE,
                                 &p->row));
        struct pushi_change merged = m->first;
        merged.row = base_buf_view(&p->row);
        if (merged.is_new && p->contact.rejects_duplicates && m->versions.len > sizeof merged.row &&
            !(merged.row.data[0] & MODEL_ROW_LIVENESS) && merged.row.data[0] & MODEL_ROW_DELETION) {
            BASE_TRY(add_dated(p, m->first));
            merged.is_new = false;
        }
        BASE_TRY(add_dated(p, merged));
    }
    return BASE_OK;
}

/* Sets *out to a copy of the batch's changes in m->arena. */
static int copy_changes(struct merger *m, struct pushi_change **out)
{
    struct base_slice copy;
    BASE_TRY(base_arena_copy(&m->arena, base_buf_view(&m->pass->batch), &copy));
    if (!(*out = base_arena_alloc(&m->arena, m->pass->batch_count * sizeof **out)))
        return BASE_E_NOMEM;

    struct base_reader in = base_reader(copy);
    for (size_t i = 0; i < m->pass->batch_count; i++)
        if (!pushi_get_change(&in, &(*out)[i]))
            return BASE_E_CORRUPT;
    return BASE_OK;
}

/* Gives the batch one mutation for each row, which includes what is set aside of that row, and sets
 * *changes to these in ascending order. */
static int merge_batch(struct merger *m, struct pushi_change **changes)
{
    const size_t count = m->pass->batch_count;
    BASE_TRY(copy_changes(m, changes));
    qsort(*changes, count, sizeof **changes, compare_versions);

    m->pass->batch_count = 0;
    base_buf_reset(&m->pass->batch);
    BASE_TRY(add_merged(m, *changes, count));
    return copy_changes(m, changes);
}

/* Sending a batch. */

/* Retains the deletions of the batch, which the target has acknowledged. Those of a refused row
 * could hit another's row in a resend. */
static int retain_deletions(struct pass *p)
{
    return p->retains
               ? base_err_explain(
                     p->err, pushi_retain_deletions(&p->device, &p->next, base_buf_view(&p->batch)),
                     "retain the deletions")
               : BASE_OK;
}

/* Keeps a row that the target has refused, unless it is deleted again, and empties change->row. */
static int set_aside(struct pass *p, struct pushi_change *change, struct base_slice reason)
{
    if (change->deletion) {
        change->row.len = change->deletion->row.len = 0;
        p->batch_count -= 2;
        return BASE_OK;
    }

    base_buf_reset(&p->row);
    base_buf_add_bytes(&p->row, reason);
    BASE_TRY(base_buf_end(&p->row));
    BASE_TRY(put_change(p, change, &p->row));

    pushi_add_row(&p->device, NODE_OUTBOX_REJECTS, pushi_hash_keys(change->pkey, change->ckey),
                  base_buf_view(&p->row));
    p->next.rejected_bytes += (int64_t)p->row.len;
    p->next.rejected_rows++;
    p->rejected_rows++;
    change->row.len = 0;
    return BASE_OK;
}

/* Sets the rows aside that the target's list names, and removes them from the sorted `changes`. */
static int set_listed_aside(struct pass *p, struct base_slice faults, struct pushi_change *changes,
                            size_t *count)
{
    for (struct base_reader in = base_reader(faults); base_reader_left(&in);) {
        struct base_slice pk, ckey, reason;
        if (!base_get_bytes(&in, &pk) || !base_get_bytes(&in, &ckey) ||
            !base_get_bytes(&in, &reason))
            return BASE_E_CORRUPT;

        base_buf_reset(&p->row);
        BASE_TRY(model_pkey_put(pk, &p->row));
        const struct pushi_change key = {.pkey = base_buf_view(&p->row), .ckey = ckey};
        struct pushi_change *found = bsearch(&key, changes, *count, sizeof key, compare_changes);
        if (!found)
            return BASE_E_CORRUPT;
        if (found->row.len)
            BASE_TRY(set_aside(p, found, reason));
    }

    size_t kept = 0;
    for (size_t i = 0; i < *count; i++)
        if (changes[i].row.len)
            changes[kept++] = changes[i];
    *count = kept;
    return BASE_OK;
}

/* Sends merged changes, of which all or none are new, and repeats that without the rows that the
 * target has listed as faulty. */
static int deliver(struct merger *m, struct pushi_change *changes, size_t count)
{
    struct pass *p = m->pass;
    do {
        base_err_clear(p->err);
        base_buf_reset(&p->batch);
        for (const struct pushi_change *c = changes; c < changes + count; c++)
            BASE_TRY(put_change(p, c, &p->batch));

        bool is_row_fault;
        const int rc = (changes->is_new ? push_target_send_new : push_target_send)(
            p->target, base_buf_view(&p->batch), &is_row_fault, &m->faults, p->err);
        if (rc == BASE_OK)
            BASE_TRY(retain_deletions(p));
        if (!is_row_fault)
            return rc;

        BASE_TRY(set_listed_aside(p, base_buf_view(&m->faults), changes, &count));
        if (rc == BASE_OK || !count)
            return BASE_OK;
    } while (m->faults.len);

    /* There is no list if the request was too large. */
    if (count == 1)
        return set_aside(p, changes, base_slice_str(base_err_text(p->err)));
    BASE_TRY(deliver(m, changes, count / 2));
    return deliver(m, changes + count / 2, count - count / 2);
}

/* Sends the new rows among the merged changes, and then the others. */
static int deliver_in_order(struct merger *m, struct pushi_change *changes, size_t count)
{
    struct pushi_change *part = base_arena_alloc(&m->arena, count * sizeof *part);
    if (!part)
        return BASE_E_NOMEM;

    for (size_t i = 1; i < count; i++)
        if (compare_changes(&changes[i - 1], &changes[i]) == 0)
            changes[i - 1].deletion = &changes[i];

    for (int is_new = 1; is_new >= 0; is_new--) {
        size_t n = 0;
        for (size_t i = 0; i < count; i++)
            if (changes[i].is_new == is_new && changes[i].row.len)
                part[n++] = changes[i];
        if (n)
            BASE_TRY(deliver(m, part, n));
    }
    return BASE_OK;
}

/* Merging is necessary only where a row is at fault, or is new and must be checked. */
static int send_batch(struct pass *p)
{
    if (!p->device.state.rejected_rows && !p->withheld.len && !p->has_new_rows) {
        bool is_row_fault = false;
        const int rc =
            push_target_send(p->target, base_buf_view(&p->batch), &is_row_fault, NULL, p->err);
        if (rc == BASE_OK)
            return retain_deletions(p);
        if (!is_row_fault)
            return rc;
        base_err_clear(p->err);
    }

    struct merger m = {.pass = p};
    base_buf_init(&m.versions, SIZE_MAX / 2);
    base_buf_init(&m.faults, SIZE_MAX / 2);
    base_arena_init(&m.arena);

    struct pushi_change *changes;
    int rc = merge_batch(&m, &changes);
    size_t count = p->batch_count;
    if (rc == BASE_OK)
        rc = set_listed_aside(p, base_buf_view(&p->withheld), changes, &count);
    if (rc == BASE_OK && count)
        rc = deliver_in_order(&m, changes, count);
    if (rc == BASE_OK)
        base_err_clear(p->err);
    else if (rc != base_err_code(p->err))
        base_err_explain(p->err, rc, "set rows aside");

    base_arena_fini(&m.arena);
    base_buf_fini(&m.versions);
    base_buf_fini(&m.faults);
    return rc;
}

static int report_progress(struct pass *p)
{
    if (p->options->on_progress)
        p->options->on_progress(p->options->ctx, p->report);
    return node_interrupted(p->device.session)
               ? base_err_set(p->err, BASE_E_INTERRUPTED, "interrupted")
               : BASE_OK;
}

static void begin_step(struct pass *p, enum pushi_origin origin)
{
    p->next = p->device.state;
    p->dating = (struct pushi_dating){.calendar = &p->next.calendar,
                                      .table = p->device.table,
                                      .clocks = origin == PUSHI_RESEND ? p->reading.clocks
                                                                       : p->next.copy_clocks,
                                      .origin = origin,
                                      .record = pushi_record_date,
                                      .find = pushi_find_date,
                                      .ctx = &p->dates};
    p->dates = (struct pushi_dates){&p->device, &p->next, .err = p->err};
    base_buf_reset(&p->withheld);
    base_buf_reset(&p->batch);
    p->batch_count = p->expired_rows = p->rejected_rows = 0;
    p->has_new_rows = p->retains = false;
}

/* Returns STALE if the table's columns are no longer those that were matched with the target's. */
static int check_columns(const struct pass *p)
{
    const struct model_table *old = p->device.table;
    struct model_schema *schema = node_schema(p->device.node);
    const struct model_table *now = model_schema_table_by_id(schema, old->id);

    bool is_same = now && now->column_count == old->column_count;
    for (size_t i = 0; is_same && i < old->column_count; i++)
        is_same = now->columns[i].id == old->columns[i].id &&
                  base_slice_equal(now->columns[i].name, old->columns[i].name);

    model_schema_release(schema);
    return is_same ? BASE_OK
                   : base_err_set(p->err, BASE_E_STALE, "the table was altered during the pass");
}

/* Sends the batch, and saves the state that follows it. */
static int end_step(struct pass *p)
{
    BASE_TRY(check_columns(p));

    const int64_t start_us = read_monotonic_us(p);
    if (p->batch_count) {
        BASE_TRY(send_batch(p));
        p->next.last_sent_us = p->reading.cluster_us + node_read_clocks(p->device.node).uptime_us -
                               p->reading.clocks.uptime_us;
    }

    /* A step that sets rows aside takes up to three requests. */
    const int64_t quick_us = p->rejected_rows ? 3 * QUICK_STEP_US : QUICK_STEP_US;
    if (read_monotonic_us(p) - start_us < quick_us && p->step_bytes < STEP_BYTES_MAX)
        p->step_bytes *= STEP_GROWTH;

    const uint64_t unsent_rows = p->rejected_rows + p->expired_rows;
    const uint64_t sent_rows = p->batch_count > unsent_rows ? p->batch_count - unsent_rows : 0;
    p->next.sent_rows += (int64_t)sent_rows;
    p->next.receipt = push_target_get_receipt(p->target);
    p->next.expired_rows += (int64_t)p->expired_rows;
    BASE_TRY(pushi_save(&p->device, &p->next, p->err));

    p->report->sent_rows += sent_rows;
    p->report->expired_rows += p->expired_rows;
    p->report->rejected_rows += p->rejected_rows;
    return report_progress(p);
}

/* The kinds of steps. */

static int send_existing(struct pass *p, enum pushi_origin origin)
{
    struct pushi_device *d = &p->device;
    struct node_outbox_tail tail;
    begin_step(p, origin);
    BASE_TRY(pushi_read_header(d, PUSHI_ROW_COPY_POSITION, &p->copy_position, p->err));
    BASE_TRY(pushi_read_tail(d, &tail, p->err));
    p->copy_bound_us = origin == PUSHI_RESEND ? INT64_MAX : tail.bound_us;

    /* Rows that have expired since the copy was requested are read too, and counted. A resend
     * reads all that the store still has, because they hide older values. */
    const int64_t requested_s =
        origin == PUSHI_RESEND ? 1 : p->dating.clocks.wall_us / PUSHI_SECOND_US;
    const int64_t now_s = requested_s < node_now_s(d->node) ? requested_s : 0;
    BASE_TRY(pushi_scan_table(d, &p->copy_position, now_s, add_existing, p, p->err));

    /* A repeated step may no longer find these rows, but later changes must follow their dates. */
    if (memcmp(&p->next.calendar, &d->state.calendar, sizeof p->next.calendar) != 0) {
        d->state.calendar = p->next.calendar;
        BASE_TRY(pushi_save(d, &d->state, p->err));
        BASE_TRY(node_sync(d->session, p->err));
    }

    p->next.is_in_doubt |=
        p->dates.is_inexact || (origin == PUSHI_RESEND && p->next.replacing_column);
    if (origin != PUSHI_RESEND)
        p->next.needs_copy = p->copy_position.len > 0;
    else
        p->next.needs_resend = p->copy_position.len > 0;
    pushi_add_row(d, NODE_OUTBOX_HEADER, PUSHI_ROW_COPY_POSITION, base_buf_view(&p->copy_position));
    return end_step(p);
}

static int send_entries(struct pass *p)
{
    struct pushi_device *d = &p->device;
    begin_step(p, PUSHI_ENTRY);
    p->retains = true;
    int rc = pushi_read_outbox(d, NODE_OUTBOX_ENTRIES, d->state.acked, d->state.round_end,
                               add_entry, p, p->err);
    if (rc == BASE_OK && p->next.acked == d->state.acked)
        rc = node_outbox_report_corrupt(d->outbox, p->err);

    /* The entries may be missing because another pass has removed them, which a save reveals. */
    if (rc == BASE_E_CORRUPT)
        BASE_TRY(pushi_save(d, &d->state, p->err));
    BASE_TRY(rc);

    pushi_add_deletion(d, NODE_OUTBOX_ENTRIES, 0, p->next.acked);
    return end_step(p);
}

/* Sends the retained deletions again, and then the existing rows. */
static int resend(struct pass *p)
{
    const struct pushi_state *state = &p->device.state;
    for (;;) {
        const int64_t from = state->deletions_resent > state->deletions_start
                                 ? state->deletions_resent
                                 : state->deletions_start;
        begin_step(p, PUSHI_ENTRY);
        BASE_TRY(pushi_read_outbox(&p->device, NODE_OUTBOX_DELETIONS, from, state->deletions_end,
                                   add_deletions, p, p->err));
        if (!p->batch_count)
            break;
        BASE_TRY(end_step(p));
    }

    while (state->needs_resend)
        BASE_TRY(send_existing(p, PUSHI_RESEND));

    if (state->deletions_start)
        warn(p,
             "the device has not retained all its past deletions; check the cluster for rows that "
             "have returned, and delete them there");
    if (state->adopted_us)
        warn(
            p,
            "the resent rows include those that the cluster had erased before --adopt; delete them "
            "again");
    if (state->has_freed || p->device.table->truncated_us > 0)
        warn(p, "the rows that TRUNCATE or --keep has freed were not resent; check that the backup "
                "is newer than they are");
    return BASE_OK;
}

static int retry_rejects(struct pass *p)
{
    for (;;) {
        begin_step(p, PUSHI_ENTRY);
        p->retains = true;
        BASE_TRY(pushi_read_outbox(&p->device, NODE_OUTBOX_REJECTS, p->retry_position, INT64_MAX,
                                   add_reject, p, p->err));
        if (!p->batch_count)
            return BASE_OK;
        BASE_TRY(end_step(p));
    }
}

/* Rounds. */

static int finish_round(struct pass *p)
{
    const struct pushi_state *state = &p->device.state;
    if (!state->calendar.current.cluster_us ||
        (!state->needs_copy && state->acked >= state->round_end))
        return BASE_OK;

    if (state->needs_copy)
        BASE_TRY(node_sync(p->device.session, p->err));
    while (state->needs_copy)
        BASE_TRY(
            send_existing(p, state->is_copy_backdated ? PUSHI_BACKDATED_COPY : PUSHI_FIRST_COPY));

    BASE_TRY(node_sync(p->device.session, p->err));
    while (state->acked < state->round_end)
        BASE_TRY(send_entries(p));
    return BASE_OK;
}

/* Starts a round that ends at the position `end`. No timestamp of the table exceeded `ts_us` when
 * that was read. */
static int begin_round(struct pass *p, int64_t end, int64_t ts_us)
{
    struct pushi_state next = p->device.state;
    next.calendar.previous = next.calendar.current;
    next.calendar.current = p->reading;
    next.round_end = end;

    if (p->options->keep_us)
        pushi_add_mark(&next, ts_us, p->options->keep_us);
    return pushi_save(&p->device, &next, p->err);
}

/* Contacts the target when the backlog ends at the position `end`, and sets p->reading. */
static int contact_target(struct pass *p, struct base_slice name, int64_t end)
{
    struct pushi_device *d = &p->device;
    const struct push_options *options = p->options;
    struct pushi_state next = d->state;
    if (next.needs_copy && !next.is_copy_backdated && !options->resends && !options->adopts &&
        pushi_is_replacement(d))
        return base_err_set(
            p->err, BASE_E_INVALID,
            "this store has pushed another table under that name, and copies of its rows would "
            "undo the cluster's changes; pass --resend if the rows are new; if they are copies, "
            "repeat any update or deletion made between the copy and this error, and pass --adopt");

    next.replacing_column = push_table_find_replacing_column(d->table);
    if (next.replacing_column > d->state.replacing_column && next.target_hash &&
        !options->is_confirmed)
        return base_err_set(p->err, BASE_E_INVALID,
                            "a column has replaced another of the same name, and its values would "
                            "compete with that one's in the cluster; give it a new name on both "
                            "sides, or pass --yes if the cluster has replaced it too");

    /* A table that was forgotten has taken its retained deletions along. */
    const struct push_receipt former = pushi_get_former_receipt(d);
    if (!next.target_hash && (former.generation || pushi_is_replacement(d)))
        next.deletions_start = next.deletions_end = 1;
    if (!next.target_hash && options->adopts)
        next.receipt = former;
    if (options->resends && options->is_confirmed) /* The replicas of receipts may be down. */
        next.receipt.issuer = 0;

    const int64_t start_us = read_monotonic_us(p);
    BASE_TRY(push_target_begin(p->target, d->table, name, !next.target_hash || options->resends,
                               next.receipt, options->resends || options->adopts, &p->contact,
                               p->err));
    p->reading = (struct pushi_reading){p->contact.now_us, node_read_clocks(d->node),
                                        p->contact.now_us - (read_monotonic_us(p) - start_us)};

    BASE_TRY(pushi_accept_contact(&next, &p->contact, &p->reading, end, options, p->err));
    if (memcmp(&next, &d->state, sizeof next) != 0)
        BASE_TRY(pushi_save(d, &next, p->err));

    p->report->has_made_contact = true;
    if (next.needs_copy && next.is_copy_backdated) {
        warn(p, "the copied rows fill all gaps, also of rows that the cluster erased before its "
                "gc_grace_seconds or a rebuild; delete those again");
        return BASE_OK;
    }
    return pushi_record_name(d, d->table->id, (struct push_receipt){0}, p->err);
}

/* The pass. */

/* Applies the options that need no target. */
static int apply_options(struct pass *p)
{
    struct pushi_device *d = &p->device;
    const struct push_options *options = p->options;
    struct pushi_state next = d->state;
    if (options->backlog_limit_bytes)
        next.limit_bytes = options->backlog_limit_bytes >> 56
                               ? INT64_C(1) << 56
                               : (int64_t)options->backlog_limit_bytes;

    if (options->discards_rejected && next.rejected_rows) {
        pushi_add_deletion(d, NODE_OUTBOX_REJECTS, 0, INT64_MAX);
        next.rejected_rows = next.rejected_bytes = 0;
    }

    /* An unfinished first copy continues, and leaves the position empty for the resend. */
    next.needs_resend |= options->resends && next.target_hash;
    if (options->resends)
        next.deletions_resent = 0;
    if (options->resends && !next.needs_copy)
        pushi_add_row(d, NODE_OUTBOX_HEADER, PUSHI_ROW_COPY_POSITION, (struct base_slice){0});
    return !next.serial || d->write_count || memcmp(&next, &d->state, sizeof next)
               ? pushi_save(d, &next, p->err)
               : BASE_OK;
}

static int count_freed(void *pass, uint64_t rows)
{
    struct pass *p = pass;
    p->report->freed_rows += rows;
    return report_progress(p);
}

/* Returns INVALID if the pass has found that the cluster may lack acknowledged changes, or if rows
 * are to be freed although a loss could go unnoticed. */
static int check_confidence(const struct pass *p)
{
    const struct pushi_state *state = &p->device.state;
    const bool frees = p->options->keep_us != 0;
    if ((frees && state->is_adopted) ||
        (state->is_in_doubt && (frees || p->options->resends || !p->was_in_doubt)))
        return base_err_set(
            p->err, BASE_E_INVALID,
            "the changes were sent, but after a rebuild, a replaced column or a wrong clock the "
            "cluster may lack earlier ones; compare both sides, --resend missing rows, write "
            "outdated ones again, and pass --yes to let --keep continue");
    if (frees && state->receipt.issuer && !p->contact.has_receipts)
        return base_err_set(
            p->err, BASE_E_INVALID,
            "no rows were freed, because the server is no longer a Ringlet node; pass --resend "
            "if it has replaced the cluster");
    if (frees && p->contact.response.is_unreplicated)
        return base_err_set(p->err, BASE_E_INVALID,
                            "no rows were freed, because a restore of one node would lose them "
                            "unnoticed; raise the keyspace's replication factor above 1");
    return BASE_OK;
}

static int send_everything(struct pass *p, struct base_slice target_name)
{
    struct pushi_device *d = &p->device;
    struct node_outbox_tail tail;
    p->was_in_doubt = d->state.is_in_doubt;
    BASE_TRY(apply_options(p));
    BASE_TRY(pushi_read_tail(d, &tail, p->err));
    const int64_t ts_us = node_table_timestamp(d->node, d->table->id);

    BASE_TRY(contact_target(p, target_name, tail.end));
    BASE_TRY(finish_round(p));
    BASE_TRY(begin_round(p, tail.end, ts_us));
    BASE_TRY(finish_round(p));
    if (d->state.needs_resend)
        BASE_TRY(resend(p));
    if (p->options->retries_rejected)
        BASE_TRY(retry_rejects(p));

    BASE_TRY(pushi_device_end_copy(d, p->err));
    BASE_TRY(pushi_collect_dates(d, p->err));

    /* A compaction of the outbox frees at least as much as it copies. */
    const int64_t lasting_bytes = d->state.deletions_end - d->state.deletions_start;
    const int64_t removed_bytes = d->state.acked - d->state.compacted_at;
    if (removed_bytes >= COMPACTION_BYTES + lasting_bytes &&
        removed_bytes / DATE_BYTES >= d->state.date_count && pushi_compact(d, d->outbox))
        d->state.compacted_at = d->state.acked;

    BASE_TRY(check_confidence(p));
    d->state.last_success_us = p->reading.cluster_us;
    return p->options->keep_us ? pushi_free_old_rows(d, p->options->keep_us, count_freed, p, p->err)
                               : BASE_OK;
}

/* Saves the outcome of the pass, whose result is `rc`, and returns the first error. */
static int record_outcome(struct pass *p, int rc)
{
    struct pushi_device *d = &p->device;
    pushi_abandon(d);
    if (rc == BASE_E_INTERRUPTED)
        return rc;

    const char *warning = p->report->warning_count ? p->report->warnings[0] : "";
    pushi_add_row(d, NODE_OUTBOX_HEADER, PUSHI_ROW_TARGET,
                  base_slice_str(push_target_describe(p->target)));
    pushi_add_row(d, NODE_OUTBOX_HEADER, PUSHI_ROW_ERROR,
                  base_slice_str(rc == BASE_OK ? warning : base_err_message(p->err, rc)));
    const int saved = pushi_save(d, &d->state, rc == BASE_OK ? p->err : NULL);
    return rc == BASE_OK ? saved : rc;
}

static int run_pass(struct pass *p, struct node_session *session, struct base_uuid table_id,
                    struct base_slice target_name)
{
    struct pushi_device *d = &p->device;
    BASE_TRY(pushi_device_open(d, session, table_id, p->err));

    const char *refusal =
        model_table_is_outbox(d->table) ? "it is an outbox" : push_table_get_refusal(d->table);
    int rc = refusal ? base_err_set(p->err, BASE_E_INVALID, "%.*s.%.*s cannot be pushed: %s",
                                    BASE_SLICE_ARG(d->table->keyspace),
                                    BASE_SLICE_ARG(d->table->name), refusal)
                     : BASE_OK;

    /* The rows that are about to be copied into a replacement must not be recorded as changes. */
    bool awaits_rows = false;
    if (rc == BASE_OK && !d->outbox && !p->options->resends && pushi_is_replacement(d))
        BASE_TRY(node_test_table_empty(d->node, d->table, &awaits_rows, p->err));
    if (awaits_rows)
        return base_err_set(p->err, BASE_E_INVALID,
                            "this store has pushed another table under that name; copy its rows "
                            "first and pass --adopt, or pass --resend if all rows will be new");

    if (rc == BASE_OK && !d->outbox)
        BASE_TRY(pushi_device_add_outbox(d, p->err));

    if (rc == BASE_OK)
        rc = send_everything(p, target_name);
    return d->outbox ? record_outcome(p, rc) : rc;
}

int push_run(struct node_session *session, const struct model_table *table,
             struct push_target *target, struct base_slice target_name,
             const struct push_options *options, struct push_report *report, struct base_err *err)
{
    *report = (struct push_report){0};
    BASE_TRY(node_prepare_write(session, err));

    /* An ALTER TABLE costs one more attempt, which starts where the last has stopped. */
    for (;;) {
        const uint64_t epoch = node_schema_epoch(node_session_node(session));
        struct pass p = {.target = target,
                         .options = options,
                         .report = report,
                         .err = err,
                         .step_bytes = STEP_BYTES_MIN};
        base_buf_init(&p.batch, SIZE_MAX / 2);
        base_buf_init(&p.withheld, SIZE_MAX / 2);
        base_buf_init(&p.row, SIZE_MAX / 2);
        base_buf_init(&p.copy_position, SIZE_MAX / 2);

        const int rc = run_pass(&p, session, table->id, target_name);
        pushi_device_close(&p.device);
        base_buf_fini(&p.batch);
        base_buf_fini(&p.withheld);
        base_buf_fini(&p.row);
        base_buf_fini(&p.copy_position);

        if (rc != BASE_E_STALE || node_schema_epoch(node_session_node(session)) == epoch)
            return rc;
        base_err_clear(err);
    }
}
