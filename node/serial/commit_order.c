/* Detection and redating of late commits (commit_order.h).
 *
 * Only the stored data proves that a commit is late, but reading it for every row would be slow.
 * Two filters come first. Most commits find that there has been no other since their first
 * statement. The rest look up their rows in a hash table of the times of recent commits.
 *
 * Invariants:
 *  1. node->commit_times.any_us is at least every timestamp that the clock has given to a committed
 *     mutation. So is either `unlisted_us`, or each slot that the mutation marks.
 *  2. A commit is redated as a whole. Its mutations are merged first, which settles their order
 *     among each other, so all that remains can take the same time.
 *  3. Redating never lowers a timestamp, and never takes one from the stored data. A value with a
 *     timestamp in the future therefore stays, and affects no other row. */
#include "node/serial/commit_order.h"

#include "base/checksum.h"
#include "base/timestamp/timestamp.h"
#include "lsm/lsm.h"
#include "lsm/spill/spill.h"
#include "model/row/overwrite/overwrite.h"
#include "model/row/read.h"
#include "model/schema/schema.h"
#include "node/backend/backends.h"
#include "node/client.h"
#include "node/core/core.h"

static int describe_failure(int rc, struct base_err *err)
{
    return base_err_explain(err, rc, "order the commit");
}

/* The times of recent commits. */

void nodei_order_start(struct node *node)
{
    const int64_t now_us = atomic_load(&node->shared_state->last_us);
    base_timestamp_raise(&node->commit_times.unlisted_us, now_us);
    base_timestamp_raise(&node->commit_times.any_us, now_us);
}

/* Returns the time in the slot of a hash, after raising it to `now_us` unless that is 0. */
static int64_t visit_slot(struct node *node, uint64_t hash, int64_t now_us)
{
    _Atomic int64_t *slot = &node->commit_times.slots_us[hash % NODEI_COMMIT_SLOTS];
    if (now_us)
        base_timestamp_raise(slot, now_us);
    return atomic_load(slot);
}

/* Returns a time that is at least that of every listed commit that overlaps `m`. Unless `now_us` is
 * 0, it also lists `m` at that time. Each row has a slot. A partition has one for all its writes,
 * and one for those that concern more than a row. */
static int64_t visit_slots(struct node *node, struct model_mutation m, int64_t now_us)
{
    const uint64_t partition = base_get_le64(m.table_id.bytes) ^ base_get_le64(m.pkey.data);
    const bool is_wide = !model_deletion_is_none(m.deletion) || m.range_count || m.static_row.len;
    const int64_t any_us = visit_slot(node, partition, now_us);
    int64_t newest_us = visit_slot(node, partition + 1, is_wide ? now_us : 0);

    struct base_slice ckey, row;
    while (m.row_count-- && model_mutation_next_row(&m.rows, &ckey, &row)) {
        const int64_t row_us =
            visit_slot(node, partition ^ base_checksum(ckey.data, ckey.len), now_us);
        newest_us = row_us > newest_us ? row_us : newest_us;
    }
    return is_wide ? any_us : newest_us;
}

/* Records a commit. Its rows are listed only while commits overlap in time, so that a writer that
 * has the store to itself does not pay for that. */
static void record_group(struct node *node, struct base_slice mutations)
{
    enum { CONTENTION_US = 1000000 };
    struct nodei_commit_times *times = &node->commit_times;
    const int64_t now_us = atomic_load(&node->shared_state->last_us);
    struct base_reader in = base_reader(mutations);
    struct model_mutation m;

    if (atomic_load(&times->contended_us) < now_us - CONTENTION_US)
        base_timestamp_raise(&times->unlisted_us, now_us);
    else
        while (base_reader_left(&in) && model_mutation_decode(&in, &m))
            visit_slots(node, m, now_us);
    base_timestamp_raise(&times->any_us, now_us);
}

/* Returns false if no commit has happened since the timestamp `since_us` was issued. Timestamps
 * that come from the floors of tables cannot be compared with the times of commits. */
static bool may_have_commits(const struct node *node, int64_t since_us)
{
    return atomic_load(&node->commit_times.any_us) >= since_us || nodei_uses_floors(node);
}

/* Reading the present state. These reads bypass the session's snapshot and its own writes. */

static int64_t get_timestamp_bound(struct node_session *session, struct base_uuid table_id)
{
    if (nodei_store_enter(session, NULL) != BASE_OK)
        return INT64_MIN; /* the commit will fail */

    struct lsm_table *table = lsm_table_find(session->node->store, table_id);
    const int64_t bound_us = table ? lsm_table_get_timestamp_bound(table) : INT64_MIN;
    node_leave_store(session);
    return bound_us;
}

int nodei_read_stored(struct node_session *session, const struct model_read *cmd,
                      bool keeps_tombstones, struct model_source **out, struct base_err *err)
{
    BASE_TRY(nodei_store_enter(session, err));

    struct lsm_table *table = lsm_table_find(session->node->store, cmd->table_id);
    const int rc = table ? lsm_read(table, cmd, keeps_tombstones, NULL, 0, NULL, out, err)
                         : base_err_set(err, BASE_E_NOTFOUND, "the target table was dropped");
    node_leave_store(session);
    return rc;
}

/* Sets *out as model_overwrite_summarize() does. `table` may be NULL, to ignore lists. */
static int read_summary(struct node_session *session, const struct model_table *table,
                        const struct model_mutation *m, int64_t since_us, struct base_arena *arena,
                        struct base_slice *out, struct base_err *err)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct model_source *stored;
    cmd.table_id = m->table_id;
    cmd.pkey = m->pkey;
    BASE_TRY(describe_failure(model_overwrite_find_slices(m, 1, arena, &cmd.slices), err));
    BASE_TRY(nodei_read_stored(session, &cmd, true, &stored, err));

    const int rc = model_overwrite_summarize(table, m, stored, since_us, arena, out, err);
    stored->ops->close(stored);
    return rc;
}

/* Returns CONFLICT if the table has a live row. */
static int check_empty(struct node_session *session, struct base_uuid table_id,
                       struct base_err *err)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct model_source *live;
    cmd.table_id = table_id;
    cmd.slices = model_slices_all;
    cmd.now_s = node_now_s(session->node);
    BASE_TRY(nodei_read_stored(session, &cmd, false, &live, err));

    struct model_partition partition;
    struct model_item item;
    int rc;
    while ((rc = live->ops->partition(live, &partition, err)) == BASE_OK && partition.pkey.len &&
           (rc = live->ops->next(live, &item, err)) == BASE_OK)
        if (partition.static_row.len || item.kind != MODEL_ITEM_END) {
            rc = base_err_set(err, BASE_E_CONFLICT, "the table is no longer empty");
            break;
        }

    live->ops->close(live);
    return rc;
}

/* Deciding. */

/* What the store has under the mutations of a commit. */
struct findings {
    bool has_newer; /* data that is at least as new */
    bool has_own;   /* data with the same timestamp, which an earlier owner must have written */
};

static void compare_times(struct findings *found, int64_t stored_us, int64_t oldest_us,
                          int64_t newest_us)
{
    found->has_newer |= stored_us >= oldest_us;
    found->has_own |= stored_us == newest_us;
}

/* Sets *is_late for the running commit, whose first table is `table_id`.
 *
 * A resent commit may have been written by an owner that died before it could respond. Writing the
 * same timestamps again is harmless, but redating could make the commit take effect twice. */
static int decide(struct node_session *session, uint8_t order_flags, struct findings found,
                  struct base_uuid table_id, bool *is_late, struct base_err *err)
{
    const bool is_resent = order_flags & NODEI_ORDER_RESENT;
    *is_late = found.has_newer && !is_resent;
    if (is_resent && found.has_own)
        return BASE_OK;

    const int rc = order_flags & NODEI_ORDER_NEEDS_EMPTY ? check_empty(session, table_id, err) : 0;
    if (is_resent && (found.has_newer || rc == BASE_E_CONFLICT))
        return base_err_set(err, BASE_E_UNKNOWN,
                            "the process that owned %s ended during the commit, and its rows have "
                            "changed; the commit may or may not have taken effect",
                            session->node->dir);
    return rc;
}

/* Redating. */

/* Returns the time for redated mutations of a table. model_overwrite_apply() also uses the
 * microsecond before it for tombstones, and up to two after it for what nested tombstones cover. */
static int64_t issue_commit_time(struct node *node, struct base_uuid table_id)
{
    int64_t times_us[4];
    for (size_t i = 0; i < BASE_COUNT(times_us); i++)
        times_us[i] = node_table_timestamp(node, table_id);
    return times_us[1];
}

/* Replaces *encoded, one mutation in which nothing shadows anything else, with a copy in `arena`
 * that follows the stored data: in its timestamps, and in the positions of new list elements. */
static int redate_mutation(struct node_session *session, const struct model_table *table,
                           int64_t commit_us, struct base_arena *arena, struct base_slice *encoded,
                           struct base_err *err)
{
    struct base_reader in = base_reader(*encoded);
    struct base_slice positions;
    struct model_mutation m;
    BASE_TRY(describe_failure(model_mutation_decode(&in, &m) ? BASE_OK : BASE_E_CORRUPT, err));

    if (model_overwrite_extends_list(table, &m)) {
        const struct model_overwrite move = {
            .table = table, .summaries = &positions, .summary_count = 1};
        BASE_TRY(read_summary(session, table, &m, INT64_MAX, arena, &positions, err));
        BASE_TRY(model_overwrite_apply(*encoded, &move, arena, encoded, err));
    }

    const struct model_overwrite raise = {
        .table = table, .time = MODEL_OVERWRITE_LATER_OF_BOTH, .commit_us = commit_us};
    return model_overwrite_apply(*encoded, &raise, arena, encoded, err);
}

/* Groups of mutations. */

static bool is_given(const struct nodei_order *order, size_t index)
{
    return index < order->given.len && order->given.data[index];
}

static bool was_truncated_since(struct node *node, struct base_uuid table_id, int64_t since_us)
{
    struct model_schema *schema = node_schema(node);
    const struct model_table *table = model_schema_table_by_id(schema, table_id);
    const bool is_truncated = table && table->truncated_us >= since_us;
    model_schema_release(schema);
    return is_truncated;
}

/* Compares the mutations that have the clock's timestamps with the stored data. */
static int find_newer_data(struct node_session *session, const struct nodei_order *order,
                           const struct model_write *spec, struct findings *found,
                           struct base_err *err)
{
    struct node *node = session->node;
    const bool is_resent = order->flags & NODEI_ORDER_RESENT;
    const int64_t unlisted_us =
        nodei_uses_floors(node) ? INT64_MAX : atomic_load(&node->commit_times.unlisted_us);
    struct base_reader in = base_reader(spec->mutations);
    struct model_mutation m, stored;
    struct base_arena arena;
    int rc = BASE_OK;

    base_arena_init(&arena);
    for (size_t i = 0; rc == BASE_OK && (is_resent || !found->has_newer) && base_reader_left(&in) &&
                       model_mutation_decode(&in, &m);
         i++) {
        int64_t oldest_us, newest_us, unused_us, stored_us;
        if (is_given(order, i) || !model_mutation_get_timestamp_range(&m, &oldest_us, &newest_us))
            continue;

        /* A TRUNCATE may have removed what the first attempt wrote. */
        found->has_newer |= is_resent && was_truncated_since(node, m.table_id, oldest_us);
        if ((unlisted_us < oldest_us && visit_slots(node, m, 0) < oldest_us) ||
            get_timestamp_bound(session, m.table_id) < oldest_us)
            continue;

        struct base_slice summary = {0};
        base_arena_reset(&arena);
        rc = read_summary(session, NULL, &m, oldest_us, &arena, &summary, err);
        struct base_reader reader = base_reader(summary);
        if (summary.len && model_mutation_decode(&reader, &stored) &&
            model_mutation_get_timestamp_range(&stored, &unused_us, &stored_us))
            compare_times(found, stored_us, oldest_us, newest_us);
    }

    base_arena_fini(&arena);
    return rc;
}

bool nodei_was_written(struct node_session *session, const struct nodei_order *order,
                       const struct model_write *spec)
{
    struct findings found = {0};
    return order->flags & NODEI_ORDER_RESENT && !spec->keeps_timestamps &&
           find_newer_data(session, order, spec, &found, NULL) == BASE_OK && found.has_own;
}

/* Appends the mutations with given timestamps to `out`, and then the others, merged by partition
 * and redated. Makes *spec refer to them. */
static int redate_group(struct node_session *session, const struct nodei_order *order,
                        struct model_write *spec, struct base_buf *out, struct base_err *err)
{
    struct model_mutation *all = malloc(spec->mutation_count * sizeof *all);
    struct base_reader in = base_reader(spec->mutations);
    size_t count = 0;
    int rc = all ? BASE_OK : BASE_E_NOMEM;

    for (size_t i = 0; rc == BASE_OK && i < spec->mutation_count; i++) {
        const uint8_t *start = in.next;
        rc = model_mutation_decode(&in, &all[count]) ? BASE_OK : BASE_E_CORRUPT;
        if (rc == BASE_OK && is_given(order, i))
            rc = base_buf_put(out, start, (size_t)(in.next - start));
        else
            count++;
    }
    if ((rc = describe_failure(rc, err)) == BASE_OK)
        qsort(all, count, sizeof *all, nodei_compare_partitions);

    struct model_schema *schema = node_schema(session->node);
    struct base_arena arena;
    int64_t commit_us = 0;
    base_arena_init(&arena);
    spec->mutation_count -= count;
    for (size_t i = 0; rc == BASE_OK && i < count; spec->mutation_count++) {
        const struct base_uuid table_id = all[i].table_id;
        if (i == 0 || !base_uuid_equal(table_id, all[i - 1].table_id))
            commit_us = issue_commit_time(session->node, table_id);

        struct base_buf merged;
        base_arena_reset(&arena);
        base_buf_init_in_arena(&merged, &arena, SIZE_MAX / 2);
        rc = describe_failure(node_merge_partition(all, count, &i, &merged, &arena), err);

        struct base_slice mutation = base_buf_view(&merged);
        if (rc == BASE_OK)
            rc = redate_mutation(session, model_schema_table_by_id(schema, table_id), commit_us,
                                 &arena, &mutation, err);
        if (rc == BASE_OK)
            rc = describe_failure(base_buf_put_slice(out, mutation), err);
    }

    spec->mutations = base_buf_view(out);
    base_arena_fini(&arena);
    model_schema_release(schema);
    free(all);
    return rc;
}

int nodei_order_group(struct node_session *session, const struct nodei_order *order,
                      struct model_write *spec, struct base_buf *storage, struct base_err *err)
{
    struct node *node = session->node;
    struct base_reader in = base_reader(spec->mutations);
    struct model_mutation m;
    int64_t oldest_us, newest_us;
    if (!model_mutation_decode(&in, &m) || m.pkey.len < sizeof(uint64_t) ||
        !model_mutation_get_timestamp_range(&m, &oldest_us, &newest_us))
        return describe_failure(BASE_E_CORRUPT, err);

    /* The first mutation is the oldest, except that a frame dates its static rows last. */
    const bool has_rivals =
        may_have_commits(node, is_given(order, 0) || !m.row_count ? INT64_MIN : oldest_us);
    struct findings found = {0};
    bool is_late;
    if (has_rivals && order->flags & NODEI_ORDER_BY_CLOCK && !spec->keeps_timestamps)
        BASE_TRY(find_newer_data(session, order, spec, &found, err));
    BASE_TRY(decide(session, order->flags, found, m.table_id, &is_late, err));
    if (is_late)
        BASE_TRY(redate_group(session, order, spec, storage, err));

    if (!is_given(order, 0) && order->flags & NODEI_ORDER_BY_CLOCK &&
        may_have_commits(node, oldest_us))
        base_timestamp_raise(&node->commit_times.contended_us,
                             atomic_load(&node->commit_times.any_us));
    record_group(node, spec->mutations);
    return BASE_OK;
}

/* Loads. */

/* A source that redates the merged rows of one table of a spill. */
struct redated_source {
    struct model_source source;
    struct model_source *inner;
    struct node_session *session;
    struct model_schema *schema;
    struct base_uuid table_id;
    const struct model_table *table; /* NULL if it was dropped, which the commit reports */
    int64_t commit_us;
    struct base_slice pkey;                        /* of the current partition */
    struct base_arena partition_arena, item_arena; /* hold what was returned last */
};

/* Redates the header of the current partition, or else one of its rows, and sets *out to the
 * result. */
static int redate_part(struct redated_source *s, struct model_partition header,
                       const struct model_mutation_row_part *row, struct model_mutation *out,
                       struct base_err *err)
{
    struct base_arena *arena = row ? &s->item_arena : &s->partition_arena;
    struct base_buf buf;
    base_arena_reset(arena);
    base_buf_init_in_arena(&buf, arena, SIZE_MAX / 2);
    BASE_TRY(describe_failure(model_mutation_put(&buf, s->table_id, s->pkey, header.deletion,
                                                 header.static_row, NULL, 0, row, row != NULL),
                              err));

    struct base_slice encoded = base_buf_view(&buf);
    BASE_TRY(redate_mutation(s->session, s->table, s->commit_us, arena, &encoded, err));

    struct base_reader in = base_reader(encoded);
    return describe_failure(model_mutation_decode(&in, out) ? BASE_OK : BASE_E_CORRUPT, err);
}

static int next_partition(struct model_source *source, struct model_partition *out,
                          struct base_err *err)
{
    struct redated_source *s = BASE_CONTAINER(source, struct redated_source, source);
    BASE_TRY(s->inner->ops->partition(s->inner, out, err));
    s->pkey = out->pkey;
    if (!out->pkey.len || (!out->static_row.len && model_deletion_is_none(out->deletion)))
        return BASE_OK;

    struct model_mutation m;
    BASE_TRY(redate_part(s, *out, NULL, &m, err));
    out->deletion = m.deletion;
    out->static_row = m.static_row;
    return BASE_OK;
}

/* Skips the items that become empty: a row that had only cells of dropped columns, and a boundary
 * between two range tombstones that are now equal. */
static int next_item(struct model_source *source, struct model_item *out, struct base_err *err)
{
    struct redated_source *s = BASE_CONTAINER(source, struct redated_source, source);
    for (;;) {
        BASE_TRY(s->inner->ops->next(s->inner, out, err));
        if (out->kind == MODEL_ITEM_END)
            return BASE_OK;

        if (out->kind == MODEL_ITEM_MARKER) {
            out->before.ts = model_deletion_is_none(out->before) ? MODEL_TS_NONE : s->commit_us - 1;
            out->after.ts = model_deletion_is_none(out->after) ? MODEL_TS_NONE : s->commit_us - 1;
            if (!model_deletion_equal(out->before, out->after))
                return BASE_OK;
            continue;
        }

        const struct model_partition none = {.deletion = MODEL_DELETION_NONE};
        const struct model_mutation_row_part row = {out->ckey, out->row};
        struct model_mutation m;
        BASE_TRY(redate_part(s, none, &row, &m, err));
        if (m.row_count && model_mutation_next_row(&m.rows, &out->ckey, &out->row))
            return BASE_OK;
    }
}

static void close_source(struct model_source *source)
{
    struct redated_source *s = BASE_CONTAINER(source, struct redated_source, source);
    s->inner->ops->close(s->inner);
    base_arena_fini(&s->partition_arena);
    base_arena_fini(&s->item_arena);
    model_schema_release(s->schema);
    free(s);
}

/* Implements lsm_spill_redate_fn. */
static struct model_source *open_redated_source(void *session, struct base_uuid table_id,
                                                struct model_source *inner)
{
    static const struct model_source_ops ops = {
        .partition = next_partition, .next = next_item, .close = close_source};
    struct redated_source *s = malloc(sizeof *s);
    if (!s)
        return NULL;

    *s = (struct redated_source){
        .source.ops = &ops, .inner = inner, .session = session, .table_id = table_id};
    s->schema = node_schema(s->session->node);
    s->table = model_schema_table_by_id(s->schema, table_id);
    s->commit_us = issue_commit_time(s->session->node, table_id);
    base_arena_init(&s->partition_arena);
    base_arena_init(&s->item_arena);
    return &s->source;
}

/* Compares the runs of a load with whole tables, because it has too many rows to look them up. */
static struct findings compare_runs(struct node_session *session, const struct lsm_spill *spill,
                                    uint8_t order_flags)
{
    struct findings found = {0};
    size_t count;
    const struct lsm_spill_run *runs = lsm_spill_get_runs(spill, &count);

    for (const struct lsm_spill_run *run = runs; run < runs + count; run++)
        if (order_flags & NODEI_ORDER_BY_CLOCK && !run->keeps_timestamps &&
            may_have_commits(session->node, run->oldest_us))
            compare_times(&found, get_timestamp_bound(session, run->table_id), run->oldest_us,
                          run->newest_us);
    return found;
}

bool nodei_is_load_late(struct node_session *session, const struct lsm_spill *spill,
                        uint8_t order_flags)
{
    return compare_runs(session, spill, order_flags).has_newer;
}

int nodei_order_load(struct node_session *session, struct lsm_spill *spill, uint8_t order_flags,
                     bool *is_late, struct base_err *err)
{
    size_t count;
    const struct lsm_spill_run *runs = lsm_spill_get_runs(spill, &count);
    *is_late = false;
    if (count)
        BASE_TRY(decide(session, order_flags, compare_runs(session, spill, order_flags),
                        runs[0].table_id, is_late, err));

    lsm_spill_set_redating(spill, *is_late ? open_redated_source : NULL, session);
    return BASE_OK;
}

void nodei_order_end_load(struct node *node, struct lsm_spill *spill)
{
    lsm_spill_set_redating(spill, NULL, NULL);
    nodei_order_start(node);
}
