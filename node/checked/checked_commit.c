/* Checked commits (docs/design/transactions.md, Rule 2). If a transaction has read anything by
 * key, or has scanned a table that it writes, all its writes become one model_transaction. That
 * reads each partition with observations once, over the union of their ranges, and writes only if
 * every observation still holds.
 *
 * A commit passes through these steps, in the order of the file:
 *  - Planning sorts the mutations by partition, adds the partitions that were only read, and lists
 *    the observations of each. A commit without any is sent as a plain write, unless it has reads
 *    of transactional tables or invariant 4 applies. So is a *load*, which writes only what it has
 *    not read, if it exceeds the limits of a transaction.
 *  - For each chunk, run_transaction() plans the reads and starts a Paxos transaction. There is one
 *    chunk, except in unlogged mode.
 *  - Checking is that transaction's `decide`, which yields the mutations, CONFLICT or CONDITION.
 *  - If the reads were too large, commit_chunk() tries again with narrower ones. After a conflict
 *    it may repair the replicas, and after success it removes the outdated reads from the record.
 *
 * The session's thread does all of this but `decide`, which the backend may call on another thread,
 * and more than once. The session's thread waits meanwhile, so struct commit needs no lock.
 *
 * Invariants:
 *  1. The transaction has at most one mutation for each partition. Those that keep their timestamps
 *     come last.
 *  2. A mutation with a given timestamp causes no check.
 *  3. In unlogged mode each chunk is a transaction of its own. A chunk that has been committed must
 *     not be sent again, because nothing would check it, so any failure aborts the transaction.
 *  4. A write that finds the buffer full sends it as a chunk first. A checked chunk gets the
 *     timestamp of its commit, which is later than the one that this write already has. The write
 *     therefore follows in a transaction too (nodei_txn.was_raised), or the chunk would hide it. */
#include "base/consistency.h"
#include "model/page/command.h"
#include "model/row/transaction.h"
#include "model/schema/schema.h"
#include "model/schema/system_keyspaces.h"
#include "node/backend/backends.h"
#include "node/buffer/buffer.h"
#include "node/checked/chunks.h"
#include "node/checked/held_reads.h"
#include "node/checked/read_record.h"
#include "node/checked/read_validation.h"
#include "node/checked/scans.h"
#include "node/session/outcome.h"
#include "node/session/protocol.h"
#include "node/session/sql_writes.h"
#include "node/session/upsert.h"

/* One range of an observation. */
struct span {
    struct model_range range; /* must be first, for model_compare_ranges() */
    struct nodei_observation *of;
    struct span *next_active; /* in the list of the spans that contain the current row */
};

/* A partition that the commit writes, or else one that it only checks. That has an empty mutation,
 * which `mutation_count` does not include. */
struct written {
    const struct model_table *table;
    const struct model_mutation *mutations;
    size_t mutation_count;
    bool has_given_timestamp;
    struct nodei_observation *observations; /* NULL if the partition is not checked */
    struct span *spans;                     /* of all observations, in ascending order */
    size_t span_count;
    struct model_read cmd; /* reads the union of the spans */
};

struct commit {
    struct node_session *session;
    const struct node_write_request *write;
    struct model_schema *schema;
    struct base_arena arena;
    struct written *all; /* sorted */
    size_t count;
    size_t read_count; /* of the partitions that are only read, which follow those `count` */
    bool only_checks;  /* nothing is to be written */
    /* The first LIMIT moves the commit to the second state, where it stays for all its chunks. */
    enum {
        READS_JOINED, /* neighbouring rows are read as one range, with what lies between them */
        READS_EXACT,  /* only the observed ranges are read */
    } reads;
    /* The chunk that is being committed: */
    struct written *begin, *end;
    struct base_buf mutations;
    size_t mutation_count;
    struct written *changed; /* the partition whose check has failed, or NULL */
};

static int report_conflict(struct base_err *err)
{
    return base_err_set(
        err, BASE_E_CONFLICT,
        "another connection inserted or changed one of the rows first, or it has "
        "expired or was read from a view that lagged; nothing was written: finish the "
        "connection's open queries, and run the statement or the transaction again");
}

int nodei_report_too_many_partitions(const struct node_session *session, bool is_transactional,
                                     struct base_err *err)
{
    return base_err_set(
        err, BASE_E_LIMIT,
        "a transaction that %s is limited to %d partitions: "
        "commit more often, or SELECT "
        "ringlet_batch('unlogged'), which commits checked chunks without atomicity until you "
        "select 'logged'%s",
        is_transactional || session->checked.validated ? "uses a transactional table"
                                                       : "writes what it has read",
        MODEL_TRANSACTION_PARTITIONS_MAX,
        session->checked.validated ? " unless a transactional table is read by key" : "");
}

/* Planning. */

struct item {
    struct model_mutation mutation; /* must be first, for nodei_compare_partitions() */
    bool has_given_timestamp;
};

/* Adds the next mutation in sorted order to c->all. *is_first is set while the observations of the
 * whole partition have not been listed. */
static int add_mutation(struct commit *c, const struct model_mutation *m, bool has_given_timestamp,
                        bool *is_first, struct base_err *err)
{
    if (!c->count || nodei_compare_partitions(m - 1, m) != 0) {
        c->all[c->count++] = (struct written){
            .table = model_schema_table_by_id(c->schema, m->table_id), .mutations = m};
        *is_first = true;
    }
    struct written *w = &c->all[c->count - 1];
    w->mutation_count++;
    if (!w->table)
        return BASE_OK; /* the write will report that it was dropped */

    w->has_given_timestamp |= has_given_timestamp && !w->table->options.transactional;
    if (c->session->checked.record && !has_given_timestamp) {
        BASE_TRY(
            nodei_list_observations(c->session, m, *is_first, &c->arena, &w->observations, err));
        *is_first = false;
    }

    return w->has_given_timestamp && w->observations
               ? base_err_set(err, BASE_E_INVALID,
                              "in a cluster, a transaction cannot keep a given writetime in a "
                              "partition that it also reads and writes without one; nothing was "
                              "written: commit the statements that set one separately")
               : BASE_OK;
}

/* Fills c->all with the written partitions and their observations. */
static int list_partitions(struct commit *c, struct base_err *err)
{
    const struct base_slice given = c->write->order.given;
    const size_t count = c->write->spec->mutation_count;
    struct item *items = base_arena_alloc(&c->arena, count * sizeof *items);
    struct model_mutation *sorted = base_arena_alloc(&c->arena, count * sizeof *sorted);
    c->all = base_arena_alloc(&c->arena, count * sizeof *c->all);
    if (!items || !sorted || !c->all)
        return base_err_no_memory(err, NULL);

    struct base_reader in = base_reader(c->write->spec->mutations);
    for (size_t i = 0; i < count; i++) {
        model_mutation_decode_valid(&in, &items[i].mutation); /* this process encoded it */
        items[i].has_given_timestamp =
            c->write->is_timestamp_given || (i < given.len && given.data[i]);
    }
    qsort(items, count, sizeof *items, nodei_compare_partitions);

    bool is_first = true;
    for (size_t i = 0; i < count; i++) {
        sorted[i] = items[i].mutation;
        BASE_TRY(add_mutation(c, &sorted[i], items[i].has_given_timestamp, &is_first, err));
    }
    return BASE_OK;
}

static int compare_with_written(const void *mutation, const void *written)
{
    return nodei_compare_partitions(mutation, ((const struct written *)written)->mutations);
}

/* Appends the partitions that were read by key and are not written to c->all.
 *
 * Safeguard NO_READ_PARTITIONS: They take part in the commit's transaction. */
static int add_read_partitions(struct commit *c, struct base_err *err)
{
    struct model_mutation *read;
    struct written *all = NULL;
    size_t count;
    if (nodei_list_read_partitions(c->session, &c->arena, &read, &count) != BASE_OK ||
        !(all = base_arena_alloc(&c->arena, (c->count + count) * sizeof *all)))
        return base_err_no_memory(err, NULL);
    c->all = memcpy(all, c->all, c->count * sizeof *all);
    qsort(read, count, sizeof *read, nodei_compare_partitions);

    for (const struct model_mutation *m = read; m < read + count; m++) {
        const struct model_table *table = model_schema_table_by_id(c->schema, m->table_id);
        if (!table || model_is_system_keyspace(table->keyspace) ||
            (m > read && nodei_compare_partitions(m - 1, m) == 0) ||
            bsearch(m, all, c->count, sizeof *all, compare_with_written))
            continue;

        struct written *w = &all[c->count + c->read_count++];
        *w = (struct written){table, .mutations = m};
        BASE_TRY(nodei_list_observations(c->session, m, true, &c->arena, &w->observations, err));
    }
    return BASE_OK;
}

/* Safeguard NO_MISSED_ROWS: No scan may have missed a written row. This adds the observations for
 * that, in unlogged mode only to the partitions that have others. */
static int add_misses(struct commit *c, struct base_err *err)
{
    const bool is_unlogged = node_session_is_batch_unlogged(c->session);
    for (struct written *w = c->all; w < c->all + c->count; w++) {
        if (!w->table || w->has_given_timestamp || (is_unlogged && !w->observations))
            continue;
        for (size_t i = 0; i < w->mutation_count; i++)
            BASE_TRY(nodei_list_misses(c->session, w->table, &w->mutations[i], &c->arena,
                                       &w->observations, err));
    }
    return BASE_OK;
}

/* Returns true if a range that starts at `lo` overlaps or touches one that ends at `hi`. The last
 * byte of a bound only says on which side of its key it lies. */
static bool reaches(struct base_slice hi, struct base_slice lo)
{
    return !hi.len || base_slice_compare(lo, hi) <= 0 ||
           (lo.len == hi.len && memcmp(lo.data, hi.data, lo.len - 1) == 0);
}

/* Sets the spans and the command of a partition from its observations. */
static int plan_read(struct commit *c, struct written *w, struct base_err *err)
{
    size_t count = 0, n = 0;
    for (const struct nodei_observation *o = w->observations; o; o = o->next)
        count += o->slices.count;
    struct model_range *ranges = base_arena_alloc(&c->arena, (count + 1) * sizeof *ranges);
    w->spans = base_arena_alloc(&c->arena, (count + 1) * sizeof *w->spans);
    if (!ranges || !w->spans)
        return base_err_no_memory(err, NULL);

    /* The list begins with the latest observation, so a scan's rows need no sorting. */
    struct span *span = w->spans + (w->span_count = count);
    bool is_sorted = true;
    for (struct nodei_observation *o = w->observations; o; o = o->next)
        for (size_t i = o->slices.count; i-- > 0;) {
            *--span = (struct span){o->slices.ranges[i], o, NULL};
            is_sorted &= span + 1 == w->spans + count || model_compare_ranges(span, span + 1) <= 0;
        }
    if (!is_sorted)
        qsort(w->spans, count, sizeof *w->spans, model_compare_ranges);

    for (size_t i = 0; i < count; i++) {
        const struct model_range range = w->spans[i].range;
        const bool is_joined = w->spans[i].of->has_neighbours && c->reads == READS_JOINED;
        if (!n || !(is_joined || reaches(ranges[n - 1].hi, range.lo)))
            ranges[n++] = range;
        else if (ranges[n - 1].hi.len &&
                 (!range.hi.len || base_slice_compare(range.hi, ranges[n - 1].hi) > 0))
            ranges[n - 1].hi = range.hi;
    }

    w->cmd = MODEL_READ_INIT;
    w->cmd.table_id = w->table->id;
    w->cmd.epoch = c->schema->epoch;
    w->cmd.pkey = w->mutations->pkey;
    w->cmd.slices = (struct model_slices){ranges, n};
    w->cmd.now_s = node_now_s(c->session->node);
    return BASE_OK;
}

/* Checking. */

/* Sets `found` in each observation from `rows`, the result of w->cmd. */
static int digest_rows(const struct written *w, struct model_source *rows, struct base_err *err)
{
    struct model_partition partition = {0};
    struct span *next = w->spans, *active = NULL;
    const int64_t now_s = w->cmd.now_s;

    BASE_TRY(rows->ops->partition(rows, &partition, err));
    for (struct nodei_observation *o = w->observations; o; o = o->next)
        o->found =
            o->has_static_row && partition.pkey.len
                ? nodei_digest_row(o->columns, now_s, (struct base_slice){0}, partition.static_row)
                : 0;

    for (struct model_item item; partition.pkey.len;) {
        BASE_TRY(rows->ops->next(rows, &item, err));
        if (item.kind == MODEL_ITEM_END)
            break;
        if (item.kind != MODEL_ITEM_ROW)
            continue;

        /* The spans that begin at or before the row become active, and those that end before it are
         * dropped. The row counts for the observations of all that remain. */
        while (next < w->spans + w->span_count &&
               base_slice_compare(next->range.lo, item.ckey) <= 0) {
            next->next_active = active;
            active = next++;
        }
        for (struct span **link = &active, *span; (span = *link) != NULL;) {
            if (span->range.hi.len && base_slice_compare(span->range.hi, item.ckey) < 0) {
                *link = span->next_active;
                continue;
            }

            struct nodei_observation *o = span->of;
            const struct model_live_row row = {partition.pkey, partition.static_row, item.ckey,
                                               .row = item.row};
            bool counts = true;
            if (o->scans)
                BASE_TRY(nodei_test_scans(o->scans, o->scans_end, w->table, &row, &counts, err));
            if (counts)
                o->found += nodei_digest_row(o->columns, now_s, item.ckey, item.row);
            link = &span->next_active;
        }
    }
    return BASE_OK;
}

/* Returns the first observation of `list` that digest_rows() has not confirmed, or NULL. */
static const struct nodei_observation *find_changed(const struct nodei_observation *list)
{
    while (list && (list->found | 1) == list->digest)
        list = list->next;
    return list;
}

/* Implements model_transaction.decide. */
static int decide(struct model_transaction *t, struct base_err *err)
{
    struct commit *c = t->ctx;
    const struct model_transaction_read *read = t->reads;

    for (struct written *w = c->begin; w < c->end; w++) {
        if (w->observations)
            BASE_TRY(digest_rows(w, read++->rows, err));

        const struct nodei_observation *changed = find_changed(w->observations);
        c->changed = changed ? w : NULL;
        if (changed)
            return changed->is_assumed ? nodei_report_existing_row(err) : report_conflict(err);
    }

    t->mutations = base_buf_view(&c->mutations);
    t->mutation_count = c->only_checks ? 0 : c->mutation_count;
    return BASE_OK;
}

/* Reads what is checked in c->changed with a plain read. A read repair needs all columns. */
static int read_changed(struct commit *c, int consistency, bool repairs, struct base_err *err)
{
    struct node_session *session = c->session;
    struct node_stream stream = {0};
    struct model_read cmd = c->changed->cmd;
    cmd.columns = NULL;
    cmd.omits_values = false;
    if (!repairs)
        BASE_TRY(base_err_explain(
            err,
            nodei_project_observed(c->changed->observations, c->changed->table, &c->arena, &cmd),
            "commit"));

    int rc =
        session->node->backend->read(session, c->changed->table, &cmd, consistency, &stream, err);
    if (rc == BASE_OK)
        rc = digest_rows(c->changed, stream.source, err);
    nodei_stream_fini(&stream);
    return rc;
}

static int get_quorum(const struct commit *c)
{
    return c->write->spec->local_serial ? BASE_CL_LOCAL_QUORUM : BASE_CL_QUORUM;
}

/* Repairs the replicas of the partition that has caused a conflict, if the transaction has read at
 * a weak level or the node's previous conflict had the same digest. A replica that has missed a
 * write could otherwise make every retry fail in the same way. */
static void repair_if_stale(struct commit *c)
{
    const uint64_t digest = find_changed(c->changed->observations)->digest;
    const bool is_repeated = atomic_exchange(&c->session->node->conflict_digest, digest) == digest;

    if ((is_repeated || nodei_has_weak_read(c->session)) &&
        read_changed(c, BASE_CL_ALL, true, NULL) == BASE_E_UNAVAILABLE)
        (void)read_changed(c, get_quorum(c), true, NULL);
}

/* Checks the partitions that are only read one by one, if they cannot be part of the commit. */
static int check_beforehand(struct commit *c, struct base_err *err)
{
    for (; c->read_count; c->read_count--) {
        c->changed = &c->all[c->count + c->read_count - 1];
        BASE_TRY(plan_read(c, c->changed, err));
        BASE_TRY(read_changed(c, get_quorum(c), false, err));
        if (find_changed(c->changed->observations)) {
            repair_if_stale(c);
            return report_conflict(err);
        }
    }
    c->changed = NULL;
    return BASE_OK;
}

/* Removes the observations of the chunk that cover more than named rows. Returns true if there were
 * any. */
static bool remove_ranges(struct commit *c)
{
    bool has_removed = false;
    for (struct written *w = c->begin; w < c->end; w++)
        for (struct nodei_observation **link = &w->observations; *link;) {
            w->cmd.slices = (*link)->slices;
            const bool is_range = !model_command_names_rows(&w->cmd);
            if (is_range)
                *link = (*link)->next;
            else
                link = &(*link)->next;
            has_removed |= is_range;
        }
    return has_removed;
}

/* Committing. */

/* Sets the mutations of the chunk (invariant 1). */
static int merge_mutations(struct commit *c, struct model_transaction *t, struct base_err *err)
{
    struct base_arena scratch;
    int rc = BASE_OK;
    base_arena_init(&scratch);
    base_buf_reset(&c->mutations);
    c->mutation_count = 0;

    for (int keeps = 0; keeps <= 1; keeps++)
        for (const struct written *w = c->begin; rc == BASE_OK && w < c->end; w++) {
            if (w->has_given_timestamp != keeps || !w->mutation_count)
                continue;
            base_arena_reset(&scratch);
            rc =
                model_mutation_put_merged(&c->mutations, w->mutations, w->mutation_count, &scratch);
            t->kept_count += w->has_given_timestamp;
            c->mutation_count++;
        }

    t->footprint = base_buf_view(&c->mutations);
    base_arena_fini(&scratch);
    return base_err_explain(err, rc, "merge the writes");
}

/* Checks the partitions of the chunk, and writes them unless c->only_checks is set. */
static int run_transaction(struct commit *c, struct base_err *err)
{
    const size_t count = (size_t)(c->end - c->begin);
    struct model_transaction_partition *partitions =
        base_arena_alloc(&c->arena, count * sizeof *partitions);
    struct model_transaction t = {.reads = base_arena_alloc(&c->arena, count * sizeof *t.reads),
                                  .partitions = partitions,
                                  .consistency = c->write->spec->consistency,
                                  .local_serial = c->write->spec->local_serial,
                                  .decide = decide,
                                  .ctx = c};
    if (!partitions || !t.reads)
        return base_err_no_memory(err, NULL);

    for (struct written *w = c->begin; w < c->end; w++) {
        partitions[w - c->begin] =
            (struct model_transaction_partition){w->mutations->table_id, w->mutations->pkey};
        if (!w->observations)
            continue;
        BASE_ASSERT(!w->has_given_timestamp); /* invariant 2 */
        BASE_TRY(plan_read(c, w, err));
        if (!nodei_widen_to_held(c->session, &w->cmd) &&
            nodei_project_observed(w->observations, w->table, &c->arena, &w->cmd) != BASE_OK)
            return base_err_no_memory(err, NULL);
        t.reads[t.read_count++] = (struct model_transaction_read){w->table, .cmd = &w->cmd};
    }
    t.partition_count = model_transaction_sort_partitions(partitions, count);

    BASE_ASSERT(t.partition_count == count); /* invariant 1 */
    BASE_TRY(merge_mutations(c, &t, err));
    return nodei_transact_validated(c->session, &t, err);
}

/* Commits the partitions from c->begin to c->end, with the retries that are safe. */
static int commit_chunk(struct commit *c, struct base_err *err)
{
    struct node_backoff retries = {0};
    int rc;

    /* After BUSY nothing has been proposed. A load waits longer than the busy timeout. */
    while ((rc = run_transaction(c, err)) == BASE_E_BUSY &&
           node_session_is_batch_unlogged(c->session) && node_await_retry(c->session, &retries))
        base_err_clear(err);

    /* A joined range may be too large because of tombstones or new rows between two neighbours. */
    if (rc == BASE_E_LIMIT && c->reads == READS_JOINED) {
        c->reads = READS_EXACT;
        base_err_clear(err);
        rc = run_transaction(c, err);
    }

    /* A range may be too large for a Paxos promise. Unlogged mode then checks only single rows. */
    if (rc == BASE_E_LIMIT && !c->session->checked.validated && remove_ranges(c)) {
        if (!node_session_is_batch_unlogged(c->session))
            return base_err_set(
                err, rc,
                "the transaction has read too much of a partition; "
                "nothing was written: read a narrower range, or SELECT "
                "ringlet_batch('unlogged'), which then checks only the written rows");
        base_err_clear(err);
        rc = run_transaction(c, err);
    }

    if (rc == BASE_E_CONFLICT && c->changed) {
        repair_if_stale(c);
        return report_conflict(err); /* without the executor's additions */
    }
    if (rc == BASE_OK)
        nodei_forget_written(c->session, base_buf_view(&c->mutations));
    return rc;
}

int nodei_commit_unchecked(struct node_session *session, const struct node_write_request *write,
                           struct base_err *err)
{
    BASE_TRY(nodei_send_blind(session, write, err));
    nodei_forget_written(session, write->spec->mutations);
    return BASE_OK;
}

/* Commits c->all as one transaction, or in chunks. */
static int commit_in_chunks(struct commit *c, struct base_err *err)
{
    struct node_session *session = c->session;
    const size_t count = c->count + c->read_count;
    const size_t chunk = node_session_is_batch_unlogged(session) && !c->write->spec->logged
                             ? NODEI_CHUNK_PARTITIONS
                             : count;

    for (size_t at = 0; at < count; at += chunk) {
        c->begin = c->all + at;
        c->end = c->all + (at + chunk < count ? at + chunk : count);
        session->txn.has_stored_chunk |= at > 0;
        BASE_TRY(commit_chunk(c, err));
    }
    return BASE_OK;
}

static bool has_observations(const struct commit *c)
{
    bool has_any = c->read_count > 0;
    for (size_t i = 0; i < c->count; i++)
        has_any |= c->all[i].observations != NULL;
    return has_any;
}

static bool has_other_reads(const struct commit *c)
{
    bool has_any = false;
    for (size_t i = 0; i < c->count; i++)
        has_any |= nodei_has_other_reads(c->session, c->all[i].mutations->table_id);
    return has_any;
}

/* Completes the plan of a commit that is not blind. */
static int add_dependencies(struct commit *c, struct base_err *err)
{
    struct node_session *session = c->session;
    if (session->checked.defaulted.len) {
        BASE_TRY(nodei_check_defaulted_rows(session, err));
        c->count = 0;
        BASE_TRY(list_partitions(c, err));
    }
    if (session->checked.record)
        BASE_TRY(add_misses(c, err));
    if (has_other_reads(c))
        BASE_TRY(add_read_partitions(c, err));
    if (has_observations(c))
        BASE_TRY(nodei_check_node_present(session, err));

    /* The Paxos state of a partition that is only read may belong to another data centre. */
    return c->write->spec->local_serial ? check_beforehand(c, err) : BASE_OK;
}

static int commit_load(struct commit *c, struct base_err *err)
{
    BASE_TRY(check_beforehand(c, err));
    return nodei_commit_unchecked(c->session, c->write, err);
}

/* Commits c->all as a plain write, or with its checks. */
static int commit_partitions(struct commit *c, struct base_err *err)
{
    struct node_session *session = c->session;
    if (!c->write->table && session->txn.counts) { /* a round may apply its mutations twice */
        if (has_other_reads(c))
            BASE_TRY(add_read_partitions(c, err));
        return commit_load(c, err);
    }

    const bool is_load = !(session->txn.was_raised && !session->txn.count) && /* invariant 4 */
                         !has_observations(c) && !nodei_has_validated_partitions(session);
    if (is_load && !has_other_reads(c))
        return nodei_commit_unchecked(session, c->write, err);

    BASE_TRY(add_dependencies(c, err));
    const bool is_too_large = c->count + c->read_count > MODEL_TRANSACTION_PARTITIONS_MAX &&
                              (!node_session_is_batch_unlogged(session) || c->write->spec->logged);
    if (is_load && (is_too_large || !has_observations(c)))
        return commit_load(c, err);
    if (is_too_large && c->count > MODEL_TRANSACTION_PARTITIONS_MAX)
        return nodei_report_too_many_partitions(session, false, err);
    if (is_too_large)
        BASE_TRY(check_beforehand(c, err));

    int rc = commit_in_chunks(c, err);
    if (!is_load && rc == BASE_E_LIMIT && c->read_count &&
        !node_session_is_batch_unlogged(session)) {
        base_err_clear(err);
        c->count = c->read_count = 0; /* the attempt has removed their ranges */
        BASE_TRY(list_partitions(c, err));
        BASE_TRY(add_dependencies(c, err));
        BASE_TRY(check_beforehand(c, err));
        rc = commit_in_chunks(c, err);
    }
    if (is_load && rc == BASE_E_LIMIT) {
        base_err_clear(err);
        c->read_count = 0; /* the attempt has removed their ranges */
        BASE_TRY(add_read_partitions(c, err));
        return commit_load(c, err);
    }
    session->txn.was_raised = rc == BASE_OK && session->txn.open;
    if (rc != BASE_OK)
        node_forbid_resending(session, rc, err); /* invariant 3 */
    return rc;
}

static int run_commit(struct node_session *session, const struct node_write_request *write,
                      bool only_checks, struct base_err *err)
{
    struct commit c = {session, write, node_schema(session->node), .only_checks = only_checks};
    base_arena_init(&c.arena);
    base_buf_init(&c.mutations, SIZE_MAX / 2);

    if (session->checked.record)
        nodei_complete_record(session);
    int rc = list_partitions(&c, err);
    c.begin = c.all;
    c.end = c.all + c.count;
    if (rc == BASE_OK)
        rc = only_checks ? run_transaction(&c, err) : commit_partitions(&c, err);

    base_buf_fini(&c.mutations);
    base_arena_fini(&c.arena);
    model_schema_release(c.schema);
    return rc;
}

int nodei_commit_checked(struct node_session *session, const struct node_write_request *write,
                         struct base_err *err)
{
    return run_commit(session, write, false, err);
}

bool node_txn_has_duplicate(struct node_session *session)
{
    const struct nodei_txn *txn = &session->txn;
    const struct model_write spec = {.mutations = nodei_txn_get_buffer(txn),
                                     .mutation_count = txn->count,
                                     .consistency = txn->consistency,
                                     .local_serial = txn->is_local_serial};
    const struct node_write_request write = {.spec = &spec};
    struct base_err err = {0};

    return session->checked.record && txn->count && !txn->spill &&
           run_commit(session, &write, true, &err) == BASE_E_CONDITION;
}
