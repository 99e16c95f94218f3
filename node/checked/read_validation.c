/* Read validation (optimistic concurrency control) for SQL transactions on transactional tables.
 * The session records a digest of each read. Every further read, and the commit, repeats all
 * recorded reads in one round, which is a single atomic backend transaction
 * (model/row/transaction.h), and fails with CONFLICT if a digest has changed. A standalone store
 * needs none of this (node/serial/isolation.h).
 *
 * Invariants:
 *  1. Everything that a transaction has read by partition key was true at one moment: that of its
 *     last read, or of its commit if it writes.
 *  2. After a conflict nothing more is read or written until the transaction ends. SQLite does not
 *     always report the end of a transaction that has only read (NODE_READS_UNKNOWN_START). The
 *     session would then fail forever, so in that case the record is discarded instead.
 *  3. A read is recorded as it would be sent to a replica, without column selection. Only a scan
 *     keeps its filters. Rows that the statement did not return may therefore cause a conflict.
 *  4. A scan cannot be part of an atomic round. The commit records the partitions that it writes
 *     and the first that scans have found, repeats the scans, and then validates the record. */
#include <unistd.h>

#include "base/checksum.h"
#include "base/consistency.h"
#include "model/page/command.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/row/transaction.h"
#include "model/schema/schema.h"
#include "node/backend/backends.h"
#include "node/backend/relay.h"
#include "node/buffer/written_rows.h"
#include "node/checked/held_reads.h"
#include "node/checked/read_record.h"
#include "node/checked/read_validation.h"
#include "node/session/read.h"
#include "node/session/session.h"

#define READS_MAX (2u * MODEL_TRANSACTION_PARTITIONS_MAX)
#define FOUND_MAX                                                                                  \
    64u /* partitions of scans that a commit validates although it does not write them */
#define SCAN_PAGE_MAX ((size_t)64 << 20)
#define PARTITION_PAGE_MAX ((size_t)2047 << 20) /* has room for the largest row */

struct validated_read { /* a recorded read and the digest of its result */
    struct base_uuid table_id;
    struct base_slice command; /* in the arena */
    uint64_t digest;
    bool has_digest; /* false until the next round computes the digest */
};
struct read_list {
    struct validated_read *all;
    size_t count, cap;
};
/* The record of a transaction's reads: those of single partitions, and scans. It belongs to the
 * session's thread, which waits while the backend calls decide(), perhaps on another thread. */
struct nodei_validated_reads {
    struct base_arena arena;
    struct read_list partitions, scans;
    struct model_transaction_partition found[FOUND_MAX]; /* by scans; the keys are in the arena */
    size_t found_count;
    bool conflict;  /* a conflict was detected (invariant 2) */
    bool is_masked; /* as in model_transaction_read, for the last read of the latest round */
};

static int conflict(struct base_err *err)
{
    return base_err_set(err, BASE_E_CONFLICT,
                        "another transaction changed data that this transaction has read; ROLLBACK "
                        "and run the whole transaction again");
}

/* Returns true if the reads belong, or may belong, to a transaction that was started with BEGIN. */
static bool is_explicit_transaction(enum node_read_scope scope)
{
    return scope == NODE_READS_TRANSACTION || scope == NODE_READS_UNKNOWN_START;
}

int nodei_prepare_transactional_access(struct node_session *session,
                                       const struct model_table *table,
                                       const struct model_read *cmd, bool *needs_validation,
                                       struct base_err *err)
{
    *needs_validation = false;
    if (!table->options.transactional ||
        node_txn_get_protection(session, NULL) == NODE_PROTECT_SNAPSHOT)
        return BASE_OK;
    int rc = nodei_announce_access(session, cmd, err);
    const size_t count =
        session->checked.validated ? session->checked.validated->partitions.count : 0;
    *needs_validation = session->txn.open || is_explicit_transaction(session->read_scope) ||
                        (session->read_scope == NODE_READS_STATEMENT &&
                         session->node->backend->transact && count < NODE_STATEMENT_READS_MAX);
    return rc;
}

/* Returns true for a transactional table and for a materialized view of one. */
static bool shows_transactional_rows(struct node_session *session, const struct model_table *table)
{
    if (!table->view)
        return table->options.transactional;
    struct model_schema *schema = node_schema(session->node);
    const struct model_table *base = model_schema_table_by_id(schema, table->view->table_id);
    const bool is_transactional = base && base->options.transactional;
    model_schema_release(schema);
    return is_transactional;
}

int nodei_reject_unvalidated_read(struct node_session *session, const struct model_table *table,
                                  const char *operation, struct base_err *err)
{
    if (table && (node_txn_get_protection(session, NULL) == NODE_PROTECT_SNAPSHOT ||
                  !shows_transactional_rows(session, table)))
        return BASE_OK;
    BASE_TRY(nodei_announce_access(session, &MODEL_READ_INIT, err));
    if (!(is_explicit_transaction(session->read_scope) || session->txn.open))
        return BASE_OK;
    return base_err_set(err, BASE_E_INVALID,
                        "%s cannot use a transactional table inside an SQL transaction, because "
                        "its reads cannot be validated: run it as a SELECT outside BEGIN",
                        operation);
}

void nodei_discard_validated_reads(struct node_session *session)
{
    struct nodei_validated_reads *reads = session->checked.validated;
    session->checked.validated = NULL;
    if (!reads)
        return;
    base_arena_fini(&reads->arena);
    free(reads->partitions.all);
    free(reads->scans.all);
    free(reads);
}

void node_txn_set_read_scope(struct node_session *session, enum node_read_scope scope)
{
    session->read_scope = scope;
}

/* Validation rounds. */

struct round {
    struct model_transaction spec;
    struct node_session *session;
    struct base_arena arena;
    struct model_transaction_partition *partitions; /* those of `spec` */
    struct model_transaction *commit;               /* NULL if the round only reads */
    struct base_buf *page;                          /* receives the rows of each read in turn */
    bool conflict;                                  /* a digest has changed */
    int64_t now_s; /* the time at which the reads evaluate expiry */
};

/* Serializes the rows of `read` into `page`. */
static int serialize_rows(struct model_transaction_read *read, struct base_buf *page,
                          struct base_err *err)
{
    static const struct model_page_limits all = MODEL_PAGE_LIMITS_NONE;
    base_buf_reset(page);
    return model_page_write(read->rows, read->cmd->reversed, read->cmd->now_s, INT64_MIN, &all,
                            page, err);
}

/* The round's `decide` callback. Compares the digest of each recorded read. They are followed by a
 * new read, whose rows remain in round->page, or by those of the commit, which then decides. */
static int decide(struct model_transaction *spec, struct base_err *err)
{
    struct round *round = BASE_CONTAINER(spec, struct round, spec);
    const struct read_list *reads = &round->session->checked.validated->partitions;
    int rc = BASE_OK;
    struct model_transaction *commit = round->commit;
    for (size_t i = 0; i < (commit ? reads->count : spec->read_count) && rc == BASE_OK; i++) {
        round->session->checked.validated->is_masked = spec->reads[i].is_masked;
        rc = serialize_rows(&spec->reads[i], round->page, err);
        if (rc != BASE_OK || i >= reads->count)
            break;
        const uint64_t digest = base_checksum(round->page->data, round->page->len);
        if (!reads->all[i].has_digest) {
            reads->all[i].digest = digest;
        } else if (digest != reads->all[i].digest) {
            round->conflict = true;
            return conflict(err);
        }
    }
    if (rc != BASE_OK || !commit)
        return rc;

    commit->reads = spec->reads + reads->count;
    rc = commit->decide(commit, err);
    spec->mutations = commit->mutations;
    spec->mutation_count = commit->mutation_count;
    return rc;
}

/* Decodes `command`, and adds the read and its partition to the round. */
static int add_read(struct round *round, const struct model_schema *schema,
                    const struct base_uuid *table_id, struct base_slice command,
                    struct base_err *err)
{
    struct model_command *decoded = base_arena_alloc(&round->arena, sizeof *decoded);
    if (!decoded)
        return BASE_E_NOMEM;
    const struct model_table *table = model_schema_table_by_id(schema, *table_id);
    if (!table)
        return base_err_set(err, BASE_E_NOTFOUND, "a table that was read has been dropped");
    BASE_TRY(model_command_decode(command, &round->arena, decoded, err));
    decoded->cmd.now_s = round->now_s;
    round->spec.reads[round->spec.read_count++] =
        (struct model_transaction_read){.table = table, .cmd = &decoded->cmd};
    round->partitions[round->spec.partition_count++] =
        (struct model_transaction_partition){*table_id, decoded->cmd.pkey};
    return BASE_OK;
}

/* Runs one atomic round. It validates all recorded partition reads, reads `command` into `page`
 * unless it is empty, and executes `commit` unless it is NULL. */
static int run_round(struct node_session *session, const struct model_table *table,
                     struct base_slice command, struct model_transaction *commit,
                     struct base_buf *page, struct base_err *err)
{
    const struct read_list *reads = &session->checked.validated->partitions;
    struct round round = {.spec = commit ? *commit : (struct model_transaction){0},
                          .session = session,
                          .commit = commit,
                          .page = page,
                          .now_s = node_now_s(session->node)};
    struct model_transaction *spec = &round.spec;
    const size_t count = reads->count + 1 + spec->partition_count;
    struct model_schema *schema = node_schema(session->node);
    base_arena_init(&round.arena);
    spec->reads = base_arena_alloc(&round.arena, count * sizeof *spec->reads);
    spec->partitions = round.partitions =
        base_arena_alloc(&round.arena, count * sizeof *round.partitions);
    spec->read_count = spec->partition_count = 0;
    spec->decide = decide;
    spec->pauses = !commit && (session->checked.held || (table && nodei_must_hold(session, table)));

    int rc = spec->reads && spec->partitions ? BASE_OK : BASE_E_NOMEM;
    for (size_t i = 0; i < reads->count && rc == BASE_OK; i++)
        rc = add_read(&round, schema, &reads->all[i].table_id, reads->all[i].command, err);
    if (rc == BASE_OK && command.len)
        rc = add_read(&round, schema, &table->id, command, err);
    for (size_t i = 0; commit && i < commit->partition_count && rc == BASE_OK; i++) {
        round.partitions[spec->partition_count++] = commit->partitions[i];
        if (i < commit->read_count)
            spec->reads[spec->read_count++] = commit->reads[i];
    }

    if (rc == BASE_OK)
        spec->partition_count =
            model_transaction_sort_partitions(round.partitions, spec->partition_count);
    if (rc != BASE_OK)
        (void)base_err_set(err, rc, "%s", base_err_message(err, rc));
    else if (spec->partition_count > MODEL_TRANSACTION_PARTITIONS_MAX)
        rc = nodei_report_too_many_partitions(session, true, err);
    else
        rc = nodei_transact_held(session, spec, err);

    if (round.conflict)
        rc = conflict(err);
    for (size_t i = 0; i < reads->count && rc == BASE_OK; i++)
        reads->all[i].has_digest = true;
    base_arena_fini(&round.arena);
    model_schema_release(schema);
    return rc;
}

/* Reading. */

/* Creates the session's record of reads if it has none. Returns CONFLICT after an earlier
 * conflict. */
static int ensure_read_record(struct node_session *session, struct base_err *err)
{
    if (session->checked.validated)
        return session->checked.validated->conflict ? conflict(err) : BASE_OK;
    struct nodei_validated_reads *reads = calloc(1, sizeof *reads);
    if (!reads)
        return base_err_no_memory(err, "read");
    base_arena_init(&reads->arena);
    session->checked.validated = reads;
    nodei_confirm_protocol(session, &nodei_protocol_checked);
    return BASE_OK;
}

/* Records a read, unless the list has it already. Returns CONFLICT if the recorded digest
 * differs. */
static int record_read(struct nodei_validated_reads *reads, struct read_list *list,
                       struct validated_read read, struct base_err *err)
{
    for (size_t i = 0; i < list->count; i++) {
        const struct validated_read *known = &list->all[i];
        if (base_uuid_equal(known->table_id, read.table_id) &&
            base_slice_equal(known->command, read.command))
            return read.has_digest && read.digest != known->digest ? conflict(err) : BASE_OK;
    }

    if (list->count == READS_MAX)
        return base_err_set(err, BASE_E_LIMIT,
                            "a transaction can make at most %u different reads of transactional "
                            "tables: split it into smaller ones",
                            READS_MAX);

    if (base_array_reserve((void **)&list->all, &list->cap, list->count + 1, sizeof read) !=
            BASE_OK ||
        base_arena_copy(&reads->arena, read.command, &read.command) != BASE_OK)
        return base_err_no_memory(err, "read");
    list->all[list->count++] = read;
    return BASE_OK;
}

/* Appends the command in a form that does not depend on the time or the schema's epoch. */
static int encode_command(const struct model_read *cmd, struct base_buf *out, struct base_err *err)
{
    struct model_command command = {.cmd = *cmd, .limits = MODEL_PAGE_LIMITS_NONE};
    command.cmd.now_s = 0;
    if (!cmd->pkey.len && cmd->filter_count && !cmd->no_index) {
        command.by_index = true;
        command.index = cmd->filters;
        command.index_count = cmd->filter_count;
    }
    return model_command_encode(&command, out) == BASE_OK ? BASE_OK
                                                          : base_err_no_memory(err, "read");
}

/* Reads the committed rows of a scan into `page`. */
static int read_scan(struct node_session *session, const struct model_table *table,
                     struct base_slice command, struct base_buf *page, struct base_err *err)
{
    const struct node_backend *backend = session->node->backend;
    struct node_stream stream = {0};
    struct model_command decoded;
    struct base_arena arena;

    base_arena_init(&arena);
    int rc = model_command_decode(command, &arena, &decoded, err);
    if (rc == BASE_OK) {
        decoded.cmd.now_s = node_now_s(session->node);
        decoded.cmd.filters = decoded.index;
        decoded.cmd.filter_count = decoded.index_count;
        rc = backend->read(session, table, &decoded.cmd, BASE_CL_QUORUM, &stream, err);
    }

    /* Replicas may return further rows, which depend on the index that they have chosen. */
    struct model_filtered matching;
    struct model_transaction_read read = {.cmd = &decoded.cmd, .rows = &matching.source};
    if (rc == BASE_OK) {
        rc = model_filtered_init(&matching, &decoded.cmd, table, stream.source, UINT64_MAX, err);
        if (rc == BASE_OK)
            rc = serialize_rows(&read, page, err);
        model_filtered_fini(&matching);
    }

    nodei_stream_fini(&stream);
    base_arena_fini(&arena);
    return rc != BASE_E_LIMIT
               ? rc
               : base_err_set(err, rc,
                              "a transaction can scan at most %zu MiB of a transactional table: "
                              "SELECT the keys before it and write by key, or SELECT "
                              "ringlet_batch('unlogged'), which commits checked chunks",
                              SCAN_PAGE_MAX >> 20);
}

/* Adds the partitions in the `page` of a scan to reads->found, as far as there is room. */
static int remember_found(struct nodei_validated_reads *reads, const struct model_read *cmd,
                          struct base_slice page, struct base_err *err)
{
    struct model_source *source;
    struct model_partition partition;
    int rc = BASE_OK;
    BASE_TRY(model_page_open_source(page, cmd->reversed, NULL, &source, err));

    while (rc == BASE_OK && reads->found_count < FOUND_MAX &&
           (rc = source->ops->partition(source, &partition, err)) == BASE_OK &&
           partition.pkey.len) {
        struct model_transaction_partition *found = &reads->found[reads->found_count];
        found->table_id = cmd->table_id;
        rc = base_arena_copy(&reads->arena, partition.pkey, &found->pkey);
        reads->found_count += rc == BASE_OK;
    }

    source->ops->close(source);
    return rc;
}

/* Reads the committed rows into `page` and records the read. */
static int read_and_record(struct node_session *session, const struct model_table *table,
                           const struct model_read *cmd, struct base_buf *page,
                           struct base_err *err)
{
    struct nodei_validated_reads *reads = session->checked.validated;
    struct base_buf command;
    base_buf_init(&command, SIZE_MAX / 2);
    int rc = encode_command(cmd, &command, err);
    if (rc == BASE_OK && cmd->pkey.len)
        rc = run_round(session, table, base_buf_view(&command), NULL, page, err);
    else if (rc == BASE_OK)
        rc = read_scan(session, table, base_buf_view(&command), page, err);
    if (rc == BASE_OK && cmd->pkey.len && reads->is_masked)
        rc = nodei_check_unmasked(session->node, table, cmd, err);
    if (rc == BASE_OK)
        rc = record_read(reads, cmd->pkey.len ? &reads->partitions : &reads->scans,
                         (struct validated_read){table->id, base_buf_view(&command),
                                                 base_checksum(page->data, page->len), true},
                         err);
    if (rc == BASE_OK && !cmd->pkey.len && is_explicit_transaction(session->read_scope))
        rc = remember_found(reads, cmd, base_buf_view(page), err);
    base_buf_fini(&command);
    return rc;
}

/* Works like read_and_record() for a scan with filters. The transaction's writes can make a stored
 * row match them, so the rows that it has written are read too, by their keys. */
static int read_filtered(struct node_session *session, const struct model_table *table,
                         struct model_read cmd, struct base_buf *page, struct base_err *err)
{
    struct base_buf keys, parts[2];
    struct model_source *sources[2] = {0};
    base_buf_init(&keys, SCAN_PAGE_MAX);
    int rc = nodei_list_written_rows(session, &cmd, &keys, err);

    /* A filter on a static column also depends on rows that are not written. */
    cmd.no_index |= rc == BASE_E_LIMIT || (keys.len && (table->static_count || cmd.reversed));
    if (cmd.no_index || !keys.len) {
        base_buf_fini(&keys);
        if (rc != BASE_OK && !cmd.no_index)
            return rc;
        return read_and_record(session, table, &cmd, page, err);
    }

    for (size_t i = 0; i < BASE_COUNT(parts); i++) {
        base_buf_init(&parts[i], SCAN_PAGE_MAX);
        if (rc == BASE_OK)
            rc = read_and_record(session, table, &cmd, &parts[i], err);
        if (rc == BASE_OK)
            rc = model_page_open_source(base_buf_view(&parts[i]), false, NULL, &sources[i], err);
        cmd.filter_count = 0;
        cmd.row_keys = base_buf_view(&keys);
    }

    const struct model_merge_options options = {
        .purge = {.now_s = cmd.now_s, .gc_before_s = INT64_MIN, .purgeable_ts = INT64_MIN}};
    struct model_transaction_read both = {.cmd = &cmd};
    if (rc == BASE_OK &&
        (rc = model_merge_open(sources, 2, &options, &both.rows, err)) == BASE_OK) {
        rc = serialize_rows(&both, page, err);
        both.rows->ops->close(both.rows);
    } else if (sources[0] && !sources[1]) {
        sources[0]->ops->close(sources[0]);
    }

    base_buf_fini(&keys);
    base_buf_fini(&parts[0]);
    base_buf_fini(&parts[1]);
    return rc;
}

/* Processes `rc`, the result of a read, and returns the code to report. A conflict is remembered so
 * that the rest of the transaction fails (invariant 2).
 *
 * That requires the session to learn when the transaction ends. If it might not, the record may
 * hold reads of an earlier transaction, and is discarded after a conflict so that a retry starts
 * afresh. For the same reason, with NODE_READS_UNKNOWN_START an exceeded limit is reported as a
 * conflict: the leftover reads may have caused it, and a retry can succeed. */
static int handle_read_result(struct node_session *session, int rc, struct base_err *err)
{
    const bool may_have_earlier_reads =
        !session->txn.open && session->read_scope != NODE_READS_TRANSACTION;
    if (may_have_earlier_reads && rc == BASE_E_LIMIT &&
        session->checked.validated->partitions.count &&
        session->read_scope == NODE_READS_UNKNOWN_START)
        rc = base_err_set(err, BASE_E_CONFLICT,
                          "the end of the previous transaction could not be detected, and its "
                          "reads count towards the limit: ROLLBACK, and run this one again");

    session->checked.validated->conflict |= rc == BASE_E_CONFLICT;
    if (!may_have_earlier_reads || rc != BASE_E_CONFLICT)
        return rc;

    /* Announce a write to the callback. That makes the SQL layer join SQLite's transaction, which
     * opens session->txn and guarantees that its end is reported. If that fails, discard the
     * record. */
    if (session->read_scope == NODE_READS_UNKNOWN_START)
        (void)nodei_announce_access(session, NULL, NULL);
    if (!session->txn.open)
        node_txn_discard_reads(session);
    return rc;
}

int nodei_open_validated_read(struct node_session *session, const struct model_table *table,
                              const struct model_read *cmd, struct base_buf *page,
                              struct model_source **out, struct base_err *err)
{
    struct model_source *sources[2];
    /* In unlogged mode, writes are normally sent early and without atomicity. A transaction with a
     * validated read is atomic from that read on, so first send the writes that were buffered
     * before it. */
    if (node_session_is_batch_unlogged(session))
        BASE_TRY(node_txn_apply(session, err));
    BASE_TRY(ensure_read_record(session, err));

    base_buf_init(page, cmd->pkey.len ? PARTITION_PAGE_MAX : SCAN_PAGE_MAX);
    int rc;
    if (!cmd->pkey.len && cmd->filter_count)
        rc = read_filtered(session, table, *cmd, page, err);
    else
        rc = read_and_record(session, table, cmd, page, err);
    rc = handle_read_result(session, rc, err);

    if (rc == BASE_OK)
        rc = nodei_txn_open_source_above(session, cmd, base_buf_view(page), &sources[1], err);
    if (rc == BASE_OK) {
        rc = model_page_open_source(base_buf_view(page), cmd->reversed, NULL, &sources[0], err);
        if (rc != BASE_OK && sources[1])
            sources[1]->ops->close(sources[1]);
    }

    const struct model_merge_options options = {
        .reversed = cmd->reversed,
        .purge = {.now_s = cmd->now_s, .gc_before_s = INT64_MIN, .purgeable_ts = INT64_MIN}};
    if (rc == BASE_OK && sources[1])
        rc = model_merge_open(sources, 2, &options, out, err);
    else if (rc == BASE_OK)
        *out = sources[0]; /* the page is already the result of a merge */

    if (rc != BASE_OK)
        base_buf_fini(page);
    return rc == BASE_OK ? rc : base_err_set(err, rc, "%s", base_err_message(err, rc));
}

int nodei_read_validated(struct node_read *read, struct base_err *err)
{
    struct model_source *rows;
    struct base_buf page;
    read->cmd.rank = NULL;
    BASE_TRY(nodei_open_validated_read(read->session, read->table, &read->cmd, &page, &rows, err));

    nodei_read_from_page(read, page, rows);
    return BASE_OK;
}

/* COMMIT. */

bool nodei_has_validated_reads(const struct node_session *session)
{
    return BASE_UNLIKELY(session->checked.validated != NULL);
}

bool nodei_has_validated_partitions(const struct node_session *session)
{
    return nodei_has_validated_reads(session) && session->checked.validated->partitions.count;
}

/* Adds a whole partition to the record if its table is transactional. The next round computes its
 * digest. */
static int record_partition(struct nodei_validated_reads *reads, const struct model_schema *schema,
                            struct model_transaction_partition partition, struct base_err *err)
{
    const struct model_table *table = model_schema_table_by_id(schema, partition.table_id);
    if (!table || !table->options.transactional ||
        reads->partitions.count > MODEL_TRANSACTION_PARTITIONS_MAX)
        return BASE_OK; /* in the last case the round will report the limit */

    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = table->id;
    cmd.epoch = schema->epoch;
    cmd.pkey = partition.pkey;
    cmd.slices = model_slices_all;

    struct base_buf command;
    base_buf_init(&command, SIZE_MAX / 2);
    int rc = encode_command(&cmd, &command, err);
    if (rc == BASE_OK)
        rc =
            record_read(reads, &reads->partitions,
                        (struct validated_read){table->id, base_buf_view(&command), 0, false}, err);
    base_buf_fini(&command);
    return rc;
}

/* Repeats the recorded scans, and returns CONFLICT if one gives other rows (invariant 4). It first
 * records the current digests of the partitions that `write` changes or scans have found. The
 * commit's round validates those, which detects a change to them between the repeated scan and the
 * commit. */
static int validate_scans(struct node_session *session, const struct model_write *write,
                          struct base_buf *page, struct base_err *err)
{
    struct nodei_validated_reads *reads = session->checked.validated;
    struct model_schema *schema = node_schema(session->node);
    struct base_reader in = base_reader(write->mutations);
    struct model_mutation m;
    int rc = BASE_OK;

    while (rc == BASE_OK && base_reader_left(&in) && model_mutation_decode(&in, &m))
        rc = record_partition(reads, schema,
                              (struct model_transaction_partition){m.table_id, m.pkey}, err);
    /* Without such a partition the commit may be a blind write of any size. */
    for (size_t i = 0; rc == BASE_OK && i < reads->found_count && reads->partitions.count; i++)
        rc = record_partition(reads, schema, reads->found[i], err);

    if (rc == BASE_OK && reads->partitions.count)
        rc = run_round(session, NULL, (struct base_slice){0}, NULL, page, err);
    for (size_t i = 0; rc == BASE_OK && i < reads->scans.count; i++) {
        const struct validated_read *scan = &reads->scans.all[i];
        const struct model_table *table = model_schema_table_by_id(schema, scan->table_id);
        rc = table ? read_scan(session, table, scan->command, page, err) : conflict(err);
        if (rc == BASE_OK && base_checksum(page->data, page->len) != scan->digest)
            rc = conflict(err);
    }
    model_schema_release(schema);
    return rc;
}

int nodei_validate_reads(struct node_session *session, const struct model_write *write,
                         bool applies, struct base_err *err)
{
    struct base_buf page;
    if (session->checked.validated->conflict)
        return conflict(err);
    base_buf_init(&page, PARTITION_PAGE_MAX);
    int rc = BASE_OK;
    if (session->checked.validated->scans.count)
        rc = validate_scans(session, write, &page, err);
    if (rc == BASE_OK && session->checked.validated->partitions.count && !applies)
        rc = run_round(session, NULL, (struct base_slice){0}, NULL, &page, err);
    session->checked.validated->conflict |= rc == BASE_E_CONFLICT;
    base_buf_fini(&page);
    return rc;
}

int nodei_transact_validated(struct node_session *session, struct model_transaction *commit,
                             struct base_err *err)
{
    struct base_buf page;
    if (!nodei_has_validated_partitions(session))
        return nodei_transact_held(session, commit, err);

    base_buf_init(&page, PARTITION_PAGE_MAX);
    const int rc = run_round(session, NULL, (struct base_slice){0}, commit, &page, err);
    session->checked.validated->conflict |= rc == BASE_E_CONFLICT;
    base_buf_fini(&page);
    return rc;
}
