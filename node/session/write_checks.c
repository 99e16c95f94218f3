/* Early checks of buffered writes: replica availability and the limits of one COMMIT.
 *
 * Invariants:
 *  1. txn.tally describes the first tally.len bytes of txn.buf. A savepoint saves and restores it.
 *  2. The first tally.partition_count entries of checks.partitions are distinct. A hash collision
 *     can only make the count too low, and COMMIT then reports the limit.
 *  3. Only successful availability checks are cached, so a write is never rejected on the basis of
 *     a cached result. */
#include "node/session/write_checks.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/checksum.h"
#include "base/consistency.h"
#include "model/row/mutation.h"
#include "model/schema/sql_definition.h"
#include "node/checked/read_record.h"
#include "node/checked/read_validation.h"
#include "node/client.h"
#include "node/conditional/range_deletions.h"
#include "node/core/core.h"
#include "node/session/session.h"

#define SIZE_REMEDY                                                                                \
    "commit more often, or SELECT ringlet_batch('unlogged'), which streams writes without "        \
    "atomicity until you select 'logged'"

/* Aborted transactions. */

static void abort_transaction(struct node_session *session, int code, const char *cause)
{
    (void)base_err_set(&session->checks.abort_cause, code, "%s", cause);
    session->txn.aborted = true;
}

void node_txn_abort(struct node_session *session, int rc, const struct base_err *err)
{
    if (!session->txn.aborted)
        abort_transaction(session, rc, base_err_message(err, rc));
}

void node_forbid_resending(struct node_session *session, int rc, const struct base_err *err)
{
    if (session->txn.open && session->txn.count && node_session_is_batch_unlogged(session))
        abort_transaction(session, BASE_E_UNKNOWN, base_err_message(err, rc));
}

int nodei_reject_write(struct node_session *session, int rc, struct base_err *err)
{
    const bool aborts = rc == BASE_E_LIMIT || rc == BASE_E_NOMEM || rc == BASE_E_UNAVAILABLE;
    if (aborts && session->txn.open && !node_session_is_batch_unlogged(session))
        abort_transaction(session, rc, base_err_message(err, rc));
    return rc;
}

int nodei_check_not_aborted(const struct node_session *session, struct base_err *err)
{
    if (BASE_LIKELY(!session->txn.aborted))
        return BASE_OK;
    const struct base_err *cause = &session->checks.abort_cause;
    if (base_err_code(cause) == BASE_E_UNKNOWN)
        return base_err_set(err, BASE_E_UNKNOWN,
                            "the transaction is aborted, because sending its checked, counter or "
                            "list updates again could apply some twice; ROLLBACK and read what was "
                            "stored. An earlier write failed: %s",
                            base_err_text(cause));
    return base_err_set(err, base_err_code(cause),
                        "the transaction is aborted and will store nothing; ROLLBACK and run it "
                        "again. An earlier write failed: %s",
                        base_err_text(cause));
}

/* Tables that are being dropped (docs/design/schema.md). */

static int check_table_not_dropping(const struct model_table *table, struct base_err *err)
{
    if (!table || !model_table_is_dropping(table))
        return BASE_OK;
    return base_err_set(err, BASE_E_INVALID,
                        "cannot write to table %.*s, because its database file has begun to drop "
                        "it; if that was interrupted, finish it with store.drop in Python or DROP "
                        "TABLE in CQL, or, if the file still has the table, keep it by writing to "
                        "it in SQL there",
                        BASE_SLICE_ARG(table->name));
}

int node_check_not_dropping(struct node *node, const struct model_table *table,
                            struct base_slice mutations, struct base_err *err)
{
    if (!node_is_standalone(node))
        return BASE_OK;
    if (table)
        return check_table_not_dropping(table, err);

    struct model_schema *schema = node_schema(node);
    struct base_reader in = base_reader(mutations);
    struct model_mutation m;
    int rc = BASE_OK;
    while (rc == BASE_OK && base_reader_left(&in) && model_mutation_decode(&in, &m))
        rc = check_table_not_dropping(model_schema_table_by_id(schema, m.table_id), err);
    model_schema_release(schema);
    return rc;
}

/* Size. */

int nodei_report_cluster_size_exceeded(uint64_t size_max, struct base_err *err)
{
    return base_err_set(err, BASE_E_LIMIT,
                        "the transaction is larger than the limit for a cluster (%llu KiB): %s",
                        (unsigned long long)(size_max >> 10), SIZE_REMEDY);
}

int nodei_report_size_exceeded(const struct node *node, struct base_err *err, const char *format,
                               ...)
{
    char cause[256];
    va_list args;
    va_start(args, format);
    vsnprintf(cause, sizeof cause, format, args);
    va_end(args);
    return base_err_set(err, BASE_E_LIMIT,
                        "the transaction is larger than transaction_size_max (%llu KiB) and cannot "
                        "use temporary files, because %s: %s",
                        (unsigned long long)(node->settings.transaction_size_max >> 10), cause,
                        SIZE_REMEDY);
}

int nodei_describe_full_buffer(const struct node_session *session, int rc, struct base_err *err)
{
    const struct node *node = session->node;
    if (rc == BASE_E_NOMEM)
        return base_err_set(err, BASE_E_LIMIT, "the transaction does not fit in memory: %s",
                            node_session_is_batch_unlogged(session) ? "commit more often"
                                                                    : SIZE_REMEDY);
    /* These nodes are opened by ringlet_connect, which has no transaction_size_max option, so the
     * message must not name it. */
    if (node->coordinator_only || node->foreign)
        return nodei_report_cluster_size_exceeded(session->txn.buf.len_max, err);
    if (!node_is_standalone(node))
        return nodei_report_size_exceeded(node, err, "the store belongs to a cluster");
    return base_err_set(err, BASE_E_LIMIT,
                        "a single write is larger than transaction_size_max (%zu KiB): write "
                        "smaller values, or raise that option or memory_limit",
                        session->txn.buf.len_max >> 10);
}

/* Partitions. */

uint64_t nodei_hash_partition(struct base_uuid table_id, struct base_slice pkey)
{
    return base_checksum_seeded(pkey.data, pkey.len,
                                base_checksum(table_id.bytes, sizeof table_id.bytes));
}

/* Counts the mutation's partition if it is new. The count stops at one above the limit. */
static void count_partition(struct nodei_write_checks *checks, struct node_write_totals *tally,
                            const struct model_mutation *m)
{
    if (tally->partition_count == BASE_COUNT(checks->partitions))
        return;
    const uint64_t hash = nodei_hash_partition(m->table_id, m->pkey);
    for (size_t i = tally->partition_count; i-- > 0;)
        if (checks->partitions[i] == hash)
            return;
    checks->partitions[tally->partition_count++] = hash;
}

/* Returns LIMIT if COMMIT would run as one model_transaction, and writes more partitions than that
 * may have. COMMIT itself adds those of transactional tables that were only read. */
static int check_partition_count(const struct node_session *session,
                                 const struct node_write_totals *tally, struct base_err *err)
{
    const bool is_one_transaction =
        nodei_has_validated_partitions(session) ||
        ((tally->checked_count || (tally->transactional && session->checks.cluster_size_max)) &&
         !node_session_is_batch_unlogged(session));
    return is_one_transaction && tally->partition_count > MODEL_TRANSACTION_PARTITIONS_MAX
               ? nodei_report_too_many_partitions(session, tally->transactional, err)
               : BASE_OK;
}

/* Availability. */

/* Returns the entry for the keyspace and level. If there is none, reuses the one that expires
 * first. */
static struct nodei_available_keyspace *find_cached(struct nodei_write_checks *checks, uint64_t key)
{
    struct nodei_available_keyspace *oldest = checks->available;
    for (size_t i = 0; i < BASE_COUNT(checks->available); i++) {
        struct nodei_available_keyspace *entry = &checks->available[i];
        if (entry->key == key)
            return entry;
        if (entry->expires_ns < oldest->expires_ns)
            oldest = entry;
    }
    *oldest = (struct nodei_available_keyspace){.key = key};
    return oldest;
}

/* Asks the backend whether the partition can be written, unless a cached result covers the whole
 * keyspace. */
static int check_available(struct node_session *session, const struct node_backend *backend,
                           const struct model_table *table, struct base_slice pkey, int consistency,
                           struct base_err *err)
{
    struct base_clock *clock = session->node->clock;
    struct nodei_available_keyspace *cached = find_cached(
        &session->checks,
        base_checksum_seeded(table->keyspace.data, table->keyspace.len, (uint64_t)consistency));
    const bool is_current = base_clock_mono(clock).ns < cached->expires_ns;
    if (is_current && cached->all_partitions)
        return BASE_OK;
    struct node_availability found = {.all_partitions = !is_current};
    BASE_TRY(backend->check_available(session, table, pkey, consistency, &found, err));
    session->checks.cluster_size_max = found.cluster_size_max;
    if (!is_current) {
        cached->all_partitions = found.all_partitions;
        cached->expires_ns = base_clock_mono(clock).ns + backend->availability_ttl_ns;
    }
    return BASE_OK;
}

/* Walking the buffer. */

struct walk {
    struct node_session *session;
    struct base_reader in;
    struct model_mutation mutation;
    const struct model_table *table; /* of `mutation` */
    struct model_schema *schema;     /* acquired when a mutation belongs to another table */
};

static void seek(struct walk *walk, size_t offset)
{
    const struct base_buf *buf = &walk->session->txn.buf;
    walk->in = base_reader(base_slice(buf->data + offset, buf->len - offset));
}

/* Decodes the next mutation and finds its table. Skips those of dropped tables, which are left to
 * COMMIT. Returns false at the end of the buffer. */
static bool next_mutation(struct walk *walk)
{
    while (base_reader_left(&walk->in) && model_mutation_decode(&walk->in, &walk->mutation)) {
        if (walk->table && base_uuid_equal(walk->table->id, walk->mutation.table_id))
            return true;
        if (!walk->schema)
            walk->schema = node_schema(walk->session->node);
        walk->table = model_schema_table_by_id(walk->schema, walk->mutation.table_id);
        if (walk->table)
            return true;
    }
    return false;
}

/* Checks the availability of the partitions of the new mutations. COMMIT uses one level for all
 * mutations, so the earlier ones are checked again if it changes. */
static int check_replicas(struct walk *walk, const struct node_backend *backend,
                          struct node_write_totals *tally, int consistency, struct base_err *err)
{
    const int level = tally->transactional ? BASE_CL_SERIAL : consistency;
    int rc = BASE_OK;
    seek(walk, level == tally->consistency ? tally->len : 0);
    while (rc == BASE_OK && next_mutation(walk))
        rc = check_available(walk->session, backend, walk->table, walk->mutation.pkey, level, err);
    tally->consistency = level;
    return rc;
}

int nodei_check_buffered_writes(struct node_session *session, const struct model_table *table,
                                int consistency, struct base_err *err)
{
    const struct node_backend *backend = session->node->backend;
    const bool counts_partitions =
        session->txn.tally.checked_count ||
        atomic_load_explicit(&session->node->transactional, memory_order_relaxed);
    if (BASE_LIKELY(!backend->check_available && !counts_partitions))
        return BASE_OK;

    struct nodei_write_checks *checks = &session->checks;
    struct node_write_totals tally = session->txn.tally;
    struct walk walk = {.session = session, .table = table};
    const size_t len = session->txn.buf.len;
    int rc = BASE_OK;
    for (seek(&walk, tally.len); counts_partitions && next_mutation(&walk);) {
        tally.transactional = tally.transactional || walk.table->options.transactional;
        count_partition(checks, &tally, &walk.mutation);
    }

    /* A chunk waits for a stalled cluster, so an unlogged load does not fail for that here. */
    if (backend->check_available && !session->txn.has_stored_chunk)
        rc = check_replicas(&walk, backend, &tally, consistency, err);
    else if (!backend->check_available)
        /* The backend is a standalone store, so no cluster limit applies. An earlier backend may
         * have set one, before this process became the owner of the data directory. */
        checks->cluster_size_max = 0;
    model_schema_release(walk.schema);

    BASE_TRY(rc);
    BASE_TRY(check_partition_count(session, &tally, err));
    if (checks->cluster_size_max && len > checks->cluster_size_max)
        return nodei_report_cluster_size_exceeded(checks->cluster_size_max, err);
    /* Unlogged writes, conditional ones and large deletions (node/conditional/) are not sent as
     * they are in one batch. */
    if (backend->check_batch && !node_session_is_batch_unlogged(session) &&
        !tally.precondition_count && !nodei_may_delete_ranges(session))
        BASE_TRY(backend->check_batch(session, &tally, err));
    tally.len = len;
    session->txn.tally = tally;
    return BASE_OK;
}
