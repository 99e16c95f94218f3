/* The execution of a client's transaction (transaction.c): it is admitted, obtains promises and
 * rows, calls `decide`, and proposes the mutations.
 *
 * A transaction that writes nothing may pause instead of ending. It keeps its promises while their
 * precedence lasts, and the client's next transaction takes them over. If that one has the same
 * partitions and reads, and writes only rows that were read, it proposes at once. Otherwise it
 * first renews the promises, which returns the rows again. Safety never depends on precedence: an
 * acceptor that has promised a competitor rejects the proposal, and the transaction starts over. */
#include <stdlib.h>

#include "base/clock.h"
#include "base/consistency.h"
#include "model/page/command.h"
#include "model/row/merge.h"
#include "model/row/mutation.h"
#include "model/row/overwrite/overwrite.h"
#include "replication/core/request_counts.h"
#include "replication/paxos/transaction_private.h"
#include "replication/write/write.h"

#define PART_OVERHEAD_BYTES 4096u
#define BYTES_PER_UNIT 512u /* so many bytes of writes get as much time as a partition */
/* A footprint of at least this size may be sent in brief (put_footprints()). For a smaller one, the
 * summaries cost less than the risk of another round trip. */
#define BRIEF_FROM_BYTES 16384u
#define UNITS_MAX (2 * MODEL_TRANSACTION_PARTITIONS_MAX)
#define SMALL_REQUESTS_MAX 32u /* partitions plus reads; more make a transaction large */
#define ORDINARY_ATTEMPTS 2u   /* after these, it has precedence longer and retries in place */
#define CONTENDED_US 50000u /* a partition is contended if ballots follow each other so closely */
#define WAIT_MAX_NS (UINT64_C(86400) * 1000000000u)

/* Reads and footprints. A footprint is the write set that the client declares in advance. */

static struct repli_part *find_part(const struct repli_txn *t, struct base_uuid table_id,
                                    struct base_slice pkey)
{
    const struct model_transaction_partition wanted = {table_id, pkey},
                                             *found = bsearch(&wanted, t->partitions, t->part_count,
                                                              sizeof wanted,
                                                              model_transaction_compare_partitions);
    return found ? &t->parts[found - t->partitions] : NULL;
}

/* Decodes the next mutation, and returns the part of its partition or NULL. */
static struct repli_part *next_mutation(const struct repli_txn *t, struct base_reader *in,
                                        struct model_mutation *m)
{
    return model_mutation_decode(in, m) ? find_part(t, m->table_id, m->pkey) : NULL;
}

/* Appends each read to the `read_spec` of its part. Returns INVALID for an undeclared partition. */
static int put_reads(struct repli_txn *t, const struct model_transaction *spec)
{
    struct base_buf bytes;
    int rc = BASE_OK;
    base_buf_init(&bytes, SIZE_MAX / 2);
    for (size_t i = 0; i < t->part_count; i++)
        base_buf_init_in_arena(&t->parts[i].read_spec, &t->arena, SIZE_MAX / 2);

    for (size_t i = 0; i < spec->read_count && rc == BASE_OK; i++) {
        const struct model_transaction_read *read = &spec->reads[i];
        struct repli_part *part = find_part(t, read->table->id, read->cmd->pkey);
        struct model_command command = {.cmd = *read->cmd,
                                        .limits = MODEL_PAGE_LIMITS_NONE,
                                        .is_projected = read->cmd->omits_values};
        command.cmd.reversed = false; /* Acceptors only read forward. See open_read_rows(). */
        command.cmd.now_s = 0;        /* They use their own clocks. */

        base_buf_reset(&bytes);
        rc = part ? model_command_encode(&command, &bytes) : BASE_E_INVALID;
        if (rc == BASE_OK)
            rc = base_buf_put_bytes(&part->read_spec, base_buf_view(&bytes));
    }

    base_buf_fini(&bytes);
    return rc;
}

/* Returns whether `cmd` selects all the data that `m` overwrites. */
static bool selects_mutation(const struct model_table *table, const struct model_read *cmd,
                             struct model_mutation m)
{
    const struct model_slices *slices = &cmd->slices;
    struct base_slice ckey, row;
    if (cmd->row_keys.len)
        return false;
    if (slices->count == 1 &&
        (table->clustering_count == 0 || !(slices->ranges->lo.len || slices->ranges->hi.len)))
        return true;

    bool selects = model_deletion_is_none(m.deletion) && m.range_count == 0;
    while (selects && m.row_count-- > 0)
        selects =
            model_mutation_next_row(&m.rows, &ckey, &row) && model_slices_contain(slices, ckey);
    return selects;
}

/* Returns whether the transaction reads all the data that it overwrites, and extends no list. Its
 * summaries are then empty, unless has_recent_rows(). */
static bool reads_footprint(struct repli_txn *t, const struct model_transaction *spec)
{
    struct base_reader in = base_reader(spec->footprint);
    if (spec->footprint_lacks_cells)
        return false;

    for (size_t i = 0; i < spec->read_count; i++)
        find_part(t, spec->reads[i].table->id, spec->reads[i].cmd->pkey)->last_read = i + 1;

    while (base_reader_left(&in)) {
        struct model_mutation m;
        const struct repli_part *part = next_mutation(t, &in, &m);
        const struct model_transaction_read *read =
            part && part->last_read ? &spec->reads[part->last_read - 1] : NULL;
        if (!read || model_overwrite_extends_list(read->table, &m) ||
            !selects_mutation(read->table, read->cmd, m))
            return false;
    }
    return true;
}

/* Returns whether a promise for a written partition has data that is not older than the present. */
static bool has_recent_rows(const struct repli_txn *t)
{
    struct repl *repl = t->repl;
    const int64_t now_us = repli_date_write(repl, NULL, repl->ports.timestamp(repl->ports.ctx));
    for (const struct repli_part *part = t->parts; part < t->parts + t->part_count; part++)
        for (size_t i = 0; part->footprint.len && i < part->round.vote_count; i++)
            if (repli_vote_has_rows(&part->round.votes[i]) &&
                part->round.votes[i].promise.newest_us >= now_us)
                return true;
    return false;
}

/* Sets each part's `footprint` from the writes that the client has declared. A brief one has only
 * the first row, which suffices for an acceptor to admit the write. It requires reads_footprint(),
 * and is completed if the promises have recent rows. Returns INVALID for an undeclared
 * partition. */
static int put_footprints(struct repli_txn *t, const struct model_transaction *spec, bool is_brief)
{
    struct base_reader in = base_reader(spec->footprint);
    t->has_brief_footprints = is_brief;
    while (!spec->keeps_timestamps && base_reader_left(&in)) {
        struct model_mutation m;
        struct repli_part *part = next_mutation(t, &in, &m);
        if (!part)
            return BASE_E_INVALID;
        if (is_brief && m.row_count > 1)
            m.row_count = 1;
        BASE_TRY(model_overwrite_make_footprint(
            model_schema_table_by_id(t->repl->schema, m.table_id), &m, spec->footprint_lacks_cells,
            &t->arena, &part->footprint));
    }
    return BASE_OK;
}

/* Opens the merged rows of each of the transaction's reads. */
static int open_read_rows(struct repli_txn *t, struct model_transaction *spec, struct base_err *err)
{
    const int64_t now_s = repli_now_s(t->repl);
    const struct model_merge_options options = {
        .keep_tombstones = spec->keeps_tombstones,
        .purge = {.now_s = now_s,
                  .gc_before_s = spec->keeps_tombstones ? INT64_MIN : now_s,
                  .purgeable_ts = INT64_MAX}};
    for (size_t i = 0; i < t->part_count; i++)
        t->parts[i].opened_reads = 0;

    for (size_t i = 0; i < spec->read_count; i++) {
        struct model_transaction_read *read = &spec->reads[i];
        struct repli_part *part = find_part(t, read->table->id, read->cmd->pkey);
        BASE_TRY(repli_round_merge_rows(&part->round, &t->arena, part->opened_reads++, &options,
                                        &read->rows, err));
        if (read->cmd->reversed)
            BASE_TRY(repli_reverse_rows(&t->arena, &read->rows, err));
    }
    return BASE_OK;
}

/* Obtaining promises. */

/* Returns the longest remaining wait in the partitions' contention queues, in nanoseconds. */
static uint64_t get_queue_wait_ns(const struct repli_txn *t)
{
    uint64_t longest = 0;
    for (size_t i = 0; i < t->part_count; i++) {
        const uint64_t wait_ns = repli_contention_queue_wait_ns(t->repl, &t->parts[i].round);
        longest = wait_ns > longest ? wait_ns : longest;
    }
    return longest;
}

/* Reserves memory for the rows of all partitions. Returns false if the transaction has to wait. */
static bool reserve_rows(struct repli_txn *t)
{
    size_t bytes = 0;
    for (size_t i = 0; i < t->part_count; i++)
        if (t->parts[i].read_spec.len)
            bytes += repli_round_estimate_rows(t->repl, &t->parts[i].round);
    if (repli_reserve(t->repl, &t->memory, bytes))
        return true;

    for (size_t i = 0; i < t->part_count; i++) {
        repli_round_suspend(t->repl, &t->parts[i].round);
        t->parts[i].is_held = false;
    }
    repli_txn_set_phase(t, PHASE_WAITING);
    repli_timer_disarm(t->repl, &t->retry_timer);
    return false;
}

/* Sets the priority and the length of the precedence that the next attempt asks for. */
static void choose_precedence(struct repli_txn *t, const struct model_transaction *spec)
{
    const size_t count = t->part_count + spec->read_count;
    const size_t requests =
        (count < MODEL_TRANSACTION_PARTITIONS_MAX ? count : MODEL_TRANSACTION_PARTITIONS_MAX) +
        t->size_units;
    const bool is_large = requests > SMALL_REQUESTS_MAX, is_late = t->attempts > ORDINARY_ATTEMPTS;
    t->priority = REPLI_PRIORITY_ORDINARY;
    t->precedence_ns = REPLI_PRECEDENCE_NS;

    /* A transaction that has renewed promises retries in place too, or it would lose them. */
    t->retries_in_place = is_large || is_late || t->is_renewed;
    if (is_large || (t->part_count > 1 && is_late))
        t->priority = is_large ? REPLI_PRIORITY_LARGE : REPLI_PRIORITY_RETRIED;

    if (is_large || is_late)
        t->precedence_ns =
            REPLI_PAXOS_RECOVER_NS +
            repli_paxos_get_allowance_ns(requests < UNITS_MAX ? requests : UNITS_MAX);
    if (spec->pauses && t->precedence_ns < REPLI_PAXOS_PAUSE_NS)
        t->precedence_ns = REPLI_PAXOS_PAUSE_NS;
}

static void generate_id(struct repli_txn *t)
{
    base_put_le64(t->id.bytes, base_random_u64(t->repl->ports.random));
    base_put_le64(t->id.bytes + 8, base_random_u64(t->repl->ports.random));
}

void repli_txn_begin_attempt(struct repli_txn *t)
{
    BASE_ASSERT(t->client && t->effect == REPLI_EFFECT_NONE);

    const uint64_t wait_ns = t->is_renewed ? 0 : get_queue_wait_ns(t);
    if (wait_ns) {
        repli_timer_arm_after(t->repl, &t->retry_timer, wait_ns);
        return;
    }

    generate_id(t);
    if (!repli_txn_plan(t) || !reserve_rows(t))
        return;

    t->attempts++;
    choose_precedence(t, t->client->spec);
    repli_txn_enter(t, PHASE_PREPARE);
}

static void on_memory_granted(struct repl *repl, struct repl_reservation *memory)
{
    (void)repl;
    repli_txn_begin_attempt(BASE_CONTAINER(memory, struct repli_txn, memory));
}

/* Asks for the same promises again, which renews their precedence and returns the present rows. */
static void renew_promises(struct repli_txn *t)
{
    for (size_t i = 0; i < t->part_count; i++)
        t->parts[i].is_held = true;
    t->is_renewed = true;
    repli_txn_set_phase(t, PHASE_WAITING);
    repli_txn_begin_attempt(t);
}

/* Returns whether half of the precedence has passed in some partition. A proposal that finds a
 * promise broken costs a resolution, which in turn breaks the promises of the competitor. */
static bool is_precedence_half_over(const struct repli_txn *t)
{
    for (size_t i = 0; i < t->part_count; i++)
        if (repli_now(t->repl) - t->parts[i].agreed_ns >
            repli_paxos_scale(t->repl, t->precedence_ns / 2))
            return true;
    return false;
}

/* Returns whether the partition has another proposer's unfinished value or its rows may lack one,
 * and if so starts a recovery round for it. A contended partition also ends a series of commits.
 *
 * Safeguard NO_COMMON_BARRIER: A part counts as unfinished until its DONE, even if a majority has
 * written it.
 *
 * Safeguard NO_CURRENT_ROWS: A transaction does not use rows that may lack a value that is done. */
static bool recover_if_unfinished(struct repli_txn *t, struct repli_round *r)
{
    struct repli_value value;
    const struct repli_vote *last = repli_round_find_accepted(r);
    t->is_in_series &= !last && r->ballot >= r->found_done + CONTENDED_US;
    const bool is_open =
        last && repli_value_get(last->promise.value, &value) &&
        (value.transaction.len || !repli_round_is_met(t->repl, r, &r->serial, repli_vote_written));
    if (!is_open && repli_round_has_current_rows(t->repl, r))
        return false;

    (void)repli_paxos_recover_partition(t->repl, &r->table_id, r->pkey, t->is_local);
    return true;
}

/* Proposing. */

/* Assigns timestamps to the partition's mutation (invariant 4 of transaction.c). The acceptors
 * normally return summaries of the timestamps that it overwrites. If they did not, the transaction
 * may overwrite data that it has not read, and the ballot serves as a lower bound for the
 * timestamps, which orders the write after that data. */
static int assign_timestamps(struct repli_txn *t, struct repli_part *part, int64_t commit_us,
                             struct base_err *err)
{
    const struct model_overwrite rule = {.time = part->round.table->options.transactional
                                                     ? MODEL_OVERWRITE_COMMIT_TIME
                                                     : MODEL_OVERWRITE_LATER_OF_BOTH,
                                         .commit_us = commit_us,
                                         .floor_us = (int64_t)part->round.ballot - 1};
    return repli_round_raise_timestamps(&part->round, part->value, rule, &t->arena, &part->value,
                                        err);
}

/* Sets the value of each part: its mutation and the description of the transaction. */
static int build_part_values(struct repli_txn *t, const struct model_transaction *spec,
                             struct base_err *err)
{
    struct base_reader in = base_reader(spec->mutations);
    const struct repl_ports *ports = &t->repl->ports;

    /* Tombstones get commit_us - 1 and all other data gets commit_us, so two timestamps are
     * drawn. */
    (void)ports->timestamp(ports->ctx);
    const int64_t commit_us = ports->timestamp(ports->ctx);

    for (struct repli_part *part = t->parts; part < t->parts + t->part_count; part++) {
        part->value = part->empty_mutation;
        part->proposed_ballot = part->round.ballot;
        part->holds_own_value = true;
    }

    for (size_t i = 0; i < spec->mutation_count; i++) {
        const uint8_t *start = in.next;
        struct model_mutation m;
        struct repli_part *part = next_mutation(t, &in, &m);
        if (!part)
            return base_err_set(err, BASE_E_INVALID,
                                "the transaction writes to a partition that it did not declare");
        part->value = base_slice(start, (size_t)(in.next - start));
        if (!spec->keeps_timestamps && i + spec->kept_count < spec->mutation_count)
            BASE_TRY(
                assign_timestamps(t, part, repli_date_write(t->repl, &m.table_id, commit_us), err));
    }

    for (size_t i = 0; i < t->part_count; i++)
        BASE_TRY(repli_txn_describe(t, &t->parts[i], false));
    return BASE_OK;
}

void repli_txn_on_promised(struct repli_txn *t)
{
    struct model_transaction *spec = t->client->spec;
    struct base_err err = {0};
    bool is_unfinished = false;
    BASE_ASSERT(t->phase == PHASE_PREPARE && t->open_bytes == 0);

    for (size_t i = 0; i < t->part_count; i++)
        is_unfinished |= recover_if_unfinished(t, &t->parts[i].round);
    if (is_unfinished) {
        repli_txn_release(t, false);
        repli_txn_retry(t, REPLI_TXN_RETRY_NS);
        return;
    }

    const bool needs_summaries = t->has_brief_footprints && has_recent_rows(t);
    if (needs_summaries && put_footprints(t, spec, false) != BASE_OK) {
        repli_txn_fail(t, BASE_E_NOMEM, "out of memory");
        return;
    }
    if (needs_summaries || (!t->is_renewed && is_precedence_half_over(t))) {
        renew_promises(t);
        return;
    }

    spec->mutations = (struct base_slice){0};
    spec->mutation_count = 0;
    int rc = open_read_rows(t, spec, &err);
    if (rc == BASE_OK)
        rc = spec->decide(spec, &err);
    model_transaction_close_rows(spec);
    if (rc == BASE_OK && spec->mutation_count)
        rc = build_part_values(t, spec, &err);

    if (rc != BASE_OK) {
        repli_txn_fail(t, rc, base_err_message(&err, rc));
    } else if (spec->mutation_count) {
        repli_txn_pause_point(t, "transaction-decided");
        t->proposed_epoch = t->parts[0].round.epoch;
        repli_txn_enter(t, PHASE_ACCEPT);
    } else if (t->part_count == 1 ? !repli_round_has_equal_rows(&t->parts[0].round)
                                  : !spec->pauses || repli_txn_is_transactional(t)) {
        /* Safeguard NO_CONFIRMATION: A transaction that only reads confirms its promises, unless it
         * has read equal rows of one partition. One that pauses in several partitions of
         * non-transactional tables needs no confirmation, because its client wants no rows. */
        repli_txn_enter(t, PHASE_CONFIRM);
    } else {
        repli_txn_finish_reading(t);
    }
}

/* Pausing and resuming. */

void repli_txn_finish_reading(struct repli_txn *t)
{
    struct model_transaction *spec = t->client->spec;
    if (!spec->pauses) {
        repli_txn_release(t, false);
        repli_txn_end(t, BASE_OK);
        return;
    }

    repli_txn_set_phase(t, PHASE_PAUSED);
    spec->hold = t->hold = base_random_u64(t->repl->ports.random) | 1;
    repli_timer_arm_after(t->repl, &t->deadline, repli_paxos_scale(t->repl, t->precedence_ns));
    repli_txn_respond(t, BASE_OK);
}

static struct repli_txn *find_paused(const struct repl *repl, uint64_t hold)
{
    struct repli_txn *t = hold ? LIST_FIRST(&repl->paxos->transactions) : NULL;
    while (t && !(t->phase == PHASE_PAUSED && t->hold == hold))
        t = LIST_NEXT(t, link);
    return t;
}

/* Returns whether the promises and rows of `paused` are all that `t` would obtain. */
static bool has_same_requests(const struct repli_txn *t, const struct repli_txn *paused)
{
    bool is_same = t->part_count == paused->part_count && t->is_local == paused->is_local;
    for (size_t i = 0; is_same && i < t->part_count; i++) {
        const struct repli_part *part = &paused->parts[i];
        is_same =
            model_transaction_compare_partitions(&t->partitions[i], &paused->partitions[i]) == 0 &&
            (t->level == paused->level || part->round.table->options.transactional) &&
            part->round.has_rows && part->round.epoch == repl_epoch(t->repl) &&
            base_slice_equal(base_buf_view(&t->parts[i].read_spec),
                             base_buf_view(&part->read_spec));
    }
    return is_same;
}

/* Makes `paused` execute the client's transaction with the promises and rows that it has. */
static int resume(struct repli_txn *paused, const struct model_transaction *spec)
{
    for (size_t i = 0; i < paused->part_count; i++)
        paused->parts[i].footprint = (struct base_slice){0};
    BASE_TRY(put_footprints(paused, spec, true));

    for (struct repli_part *part = paused->parts; part < paused->parts + paused->part_count; part++)
        part->round.has_summaries = part->footprint.len > 0;
    repli_txn_set_phase(paused, PHASE_PREPARE);
    paused->is_renewed = false;
    return BASE_OK;
}

/* Ends `paused`. Its promises pass to `t`, if that is not NULL and has their partitions. */
static void transfer_promises(struct repli_txn *paused, struct repli_txn *t)
{
    for (size_t i = 0; t && t->is_local == paused->is_local && i < paused->part_count; i++) {
        struct repli_round *r = &paused->parts[i].round;
        struct repli_part *part = find_part(t, r->table_id, r->pkey);
        if (!part)
            continue;

        part->round.ballot = r->ballot;
        part->is_held = t->is_renewed = true;
        r->ballot = 0;
    }

    repli_txn_release(paused, false);
    repli_txn_end(paused, BASE_OK);
}

/* Starting a transaction. */

/* Adds the client's partitions in sorted order, with their reads and footprints. */
static int add_parts(struct repli_txn *t, const struct model_transaction *spec)
{
    memcpy(t->partitions, spec->partitions, spec->partition_count * sizeof *t->partitions);
    t->total = model_transaction_sort_partitions(t->partitions, spec->partition_count);
    for (size_t i = 0; i < t->total; i++)
        BASE_TRY(repli_txn_add_part(t, t->partitions[i]));

    BASE_TRY(put_reads(t, spec));
    return put_footprints(t, spec,
                          spec->footprint.len >= BRIEF_FROM_BYTES && reads_footprint(t, spec));
}

/* Validates and admits a client's transaction, and creates its state in *out. */
static int admit(struct repl *repl, const struct model_transaction *spec, struct repli_txn **out,
                 struct base_err *err)
{
    BASE_TRY(repli_write_check_allowed(repl, true, err));
    if (spec->partition_count == 0 || spec->partition_count > MODEL_TRANSACTION_PARTITIONS_MAX)
        return base_err_set(
            err, BASE_E_LIMIT,
            "a transaction must involve 1 to %d partitions, but this one involves %zu",
            MODEL_TRANSACTION_PARTITIONS_MAX, spec->partition_count);

    /* The transaction must leave room for its own requests to the local acceptor. */
    size_t cost = PART_OVERHEAD_BYTES * (1 + spec->partition_count);
    if (cost > repl->config.requests_max_bytes / 4)
        cost = repl->config.requests_max_bytes / 4 + 1;
    const bool is_admitted = repli_admit(repl, cost);
    struct repli_txn *t = is_admitted ? repli_txn_new(repl, spec->partition_count) : NULL;
    if (is_admitted && !t)
        repli_release_admission(repl, cost);
    if (!t)
        return base_err_set(err, BASE_E_OVERLOADED,
                            "transaction: too many requests are in flight on this "
                            "node; nothing was written; retry later");

    t->admitted = cost;
    const int rc = add_parts(t, spec);
    if (rc != BASE_OK) {
        repli_txn_end(t, rc);
        return base_err_explain(err, rc, "transaction");
    }

    t->has_all = true;
    t->level = spec->consistency == BASE_CL_ANY ? BASE_CL_ONE : spec->consistency;
    t->is_local = spec->local_serial && !repli_txn_is_transactional(t);
    t->memory.granted = on_memory_granted;
    *out = t;
    return BASE_OK;
}

/* Runs the client's transaction as `t`, or in its place as `paused`, which may be NULL. */
static void run(struct repli_txn *t, struct repli_txn *paused, struct repl_transaction *client)
{
    struct repl *repl = t->repl;
    const struct model_transaction *spec = client->spec;
    const bool resumes = paused && has_same_requests(t, paused) && reads_footprint(t, spec) &&
                         resume(paused, spec) == BASE_OK;
    if (resumes) {
        repli_txn_end(t, BASE_OK);
        t = paused;
    } else if (paused) {
        t->uncounted_ns = paused->uncounted_ns;
        paused->uncounted_ns = 0;
        transfer_promises(paused, t);
    }

    t->client = client;
    t->size_bytes = spec->footprint.len + spec->coming_len;
    const size_t units = t->size_bytes / BYTES_PER_UNIT;
    t->size_units = units < UNITS_MAX ? units : UNITS_MAX;
    repl->client_requests++;
    repli_txn_set_timeout(t, client->timeout_ns,
                          spec->wait_ns < WAIT_MAX_NS ? spec->wait_ns : WAIT_MAX_NS);
    for (size_t i = 0; i < t->part_count; i++)
        repli_contention_queue_enter(repl, &t->parts[i].round, &t->retry_timer);

    (resumes ? repli_txn_on_promised : repli_txn_begin_attempt)(t);
}

void repl_transaction_start(struct repl *repl, struct repl_transaction *client)
{
    struct model_transaction *spec = client->spec;
    const bool only_releases = spec->hold && spec->partition_count == 0;
    struct repli_txn *t = NULL;
    BASE_ASSERT(client->done && (spec->decide || only_releases));
    repli_event_begin(repl);

    struct repli_txn *paused = repl->closing ? NULL : find_paused(repl, spec->hold);
    spec->hold = 0;
    client->is_in_series = false;
    client->outcome = (struct repl_outcome){.write_type = REPL_WRITE_CAS};
    if (!only_releases)
        client->outcome.rc = admit(repl, spec, &t, &client->outcome.err);

    if (t) {
        run(t, paused, client);
    } else {
        if (paused)
            transfer_promises(paused, NULL);
        if (client->outcome.rc == BASE_E_UNAVAILABLE && !repl_is_optional_hold(spec))
            repl_count_write(repl, BASE_E_UNAVAILABLE, true, 0);
        client->done(client);
    }
    repli_event_end(repl);
}

void repl_transaction_cancel(struct repl *repl, const struct repl_transaction *client)
{
    struct repli_txn *t = repl->closing ? NULL : LIST_FIRST(&repl->paxos->transactions);
    while (t && t->client != client)
        t = LIST_NEXT(t, link);

    repli_event_begin(repl);
    if (t && t->effect == REPLI_EFFECT_NONE)
        repli_txn_fail(t, BASE_E_INTERRUPTED, "interrupted");
    repli_event_end(repl);
}
