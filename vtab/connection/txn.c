/* SQL transactions. All tables of a site share one transaction of its session.
 *
 * A site is a data directory or cluster as one SQLite connection uses it. A table "joins" when it
 * becomes a participant of the transaction. The session buffers the transaction's writes as one
 * batch. Its protocol also keeps the reads, to validate them at COMMIT (node/session/README.md).
 *
 * The code relies on these facts about SQLite, which tests/sql/cases/transactions.sql and
 * late_busy.sql demonstrate:
 * 1. xSync may fail but xCommit may not, so the batch is applied at the last xSync. SQLite waits
 *    for the readers of its own files only afterwards, so xSync does that first.
 * 2. If a COMMIT fails with SQLITE_BUSY, the next COMMIT calls xSync again for every table. A new
 *    round of counting therefore starts when a table that was already counted is synced again.
 *    Applying the batch a second time does nothing.
 * 3. A newly created table takes part without xBegin, and receives no xRollbackTo until it has
 *    received an xSavepoint.
 * 4. A savepoint is announced to each table separately, when it is opened or when the table joins,
 *    and a joining table is notified only of the innermost one. A level at or below a known one
 *    must not be set again. xRollbackTo may name a level that was never announced; the session then
 *    undoes everything since the next lower savepoint.
 * 5. No table is notified of a read-only transaction, but its recorded reads must be discarded when
 *    it ends. A sentinel detects that: a lock on a private database, which SQLite releases at the
 *    end (vtab/sqlite/boundary.h).
 * 6. SQLite commits its files after the last xSync. If it has changed one, an embedded store only
 *    prepares the batch (decision.h). Rows that were stored earlier may have their only other copy
 *    in that file, so a write barrier syncs the stores first (vtab/sqlite/write_barrier.h). */
#include "vtab/connection/txn.h"

#include <stdio.h>

#include "base/consistency.h"
#include "model/schema/legacy.h"
#include "node/conditional/dependencies.h"
#include "node/session/outcome.h"
#include "node/session/sync.h"
#include "vtab/connection/decision.h"
#include "vtab/connection/mixed.h"
#include "vtab/connection/pragmas.h"
#include "vtab/schema/aliases.h"
#include "vtab/schema/drops.h"
#include "vtab/schema/lifetime.h"
#include "vtab/schema/owned.h"
#include "vtab/schema/partitioned.h"
#include "vtab/schema/steps.h"
#include "vtab/sqlite/peek.h"
#include "vtab/sqlite/statement.h"

static void forget_counter_reads(const struct vtabi_site *site)
{
    for (struct vtabi_table *table = site->host->tables; table; table = table->next)
        if (table->site == site)
            table->counter_reads = 0;
}

/* Discards the reads that the session has recorded for validation. */
static void discard_reads(struct vtabi_site *site)
{
    if (site->session && !node_is_forked(site->node))
        node_txn_discard_reads(site->session);
    site->recorded_scope = NODE_READS_SEPARATE;
    forget_counter_reads(site);
}

void vtabi_txn_end_statement(struct vtabi_site *site)
{
    if (site->recorded_scope == NODE_READS_STATEMENT && !site->joined_count)
        discard_reads(site);
}

/* Discards the reads of the transaction in which the sentinel of the struct vtabi_host at `arg` was
 * set, which has ended. */
static void end_watched_transaction(void *arg)
{
    struct vtabi_host *host = arg;
    if (!host->sentinel.is_set)
        return;

    host->sentinel.is_set = false;
    for (struct vtabi_site *site = host->sites; site; site = site->next)
        if (!site->joined_count)
            discard_reads(site);
}

void vtabi_txn_discard_ended_reads(struct vtabi_host *host)
{
    if (host->sentinel.is_set &&
        ((sqlite3_get_autocommit(host->db) && !host->is_sentinel_for_statement) ||
         vtabi_txn_sentinel_has_ended(&host->sentinel, host->db)))
        end_watched_transaction(host);
}

static void set_sentinel(struct vtabi_host *host)
{
    host->sentinel.on_end = end_watched_transaction;
    host->sentinel.arg = host;
    vtabi_txn_sentinel_set(&host->sentinel, host->db);
    host->is_sentinel_for_statement = host->sentinel.is_exact && sqlite3_get_autocommit(host->db);
}

int vtabi_txn_hold_snapshot(struct vtabi_site *site, const struct model_table *schema,
                            struct node_snapshot_hold *out, struct base_err *err)
{
    vtabi_txn_discard_ended_reads(site->host); /* the hold must not keep their snapshot */
    return node_session_hold_snapshot(site->session, schema, out, err);
}

int vtabi_txn_advance_snapshot(struct vtabi_site *site, struct base_err *err)
{
    vtabi_txn_discard_ended_reads(site->host);
    const int rc = node_session_advance_snapshot(site->session, err);
    if (rc == BASE_E_CONFLICT)
        return base_err_wrap(err, rc, "a change feed should be read before any table");
    return rc;
}

static bool records_transaction_reads(const struct vtabi_site *site)
{
    return site->recorded_scope == NODE_READS_TRANSACTION ||
           site->recorded_scope == NODE_READS_UNKNOWN_START;
}

bool vtabi_txn_has_reads(struct vtabi_site *site)
{
    vtabi_txn_discard_ended_reads(site->host);
    return records_transaction_reads(site);
}

int vtabi_txn_check_unread(const struct vtabi_table *table, struct base_err *err)
{
    vtabi_txn_discard_ended_reads(table->host);
    if (!node_txn_has_read(table->site->session, table->binding->table->id))
        return BASE_OK;
    return base_err_set(err, BASE_E_CONFLICT,
                        "%s was restored or created again after it had been read: run the "
                        "statement again, or ROLLBACK and run the transaction again",
                        table->name);
}

/* Returns INVALID if the transaction would span two stores while it uses transactional tables,
 * because one commit cannot atomically validate reads in one store and write to another. The
 * transaction is about to use a transactional table of `site` if `is_transactional` is set, and
 * otherwise to write to `site`. */
static int check_single_store(const struct vtabi_site *site, bool is_transactional,
                              struct base_err *err)
{
    for (const struct vtabi_site *other = site->host->sites; other; other = other->next) {
        const bool is_used = other->joined_count || records_transaction_reads(other);
        if (other != site &&
            (is_transactional ? is_used : other->recorded_scope == NODE_READS_TRANSACTION))
            return base_err_set(err, BASE_E_INVALID,
                                "a transaction that uses transactional tables cannot span both %s "
                                "and %s: split it, or if they are the same cluster, spell its "
                                "address the same way",
                                other->dir, site->dir);
    }
    return BASE_OK;
}

/* Returns INVALID if the open transaction has written the same CQL table through another URL of the
 * cluster. Each URL has its own site, which buffers its own writes, so this table would not see
 * them. */
int vtabi_txn_check_cluster_alias(const struct vtabi_table *table, struct base_err *err)
{
    if (!table->site->location || sqlite3_get_autocommit(table->host->db))
        return BASE_OK;
    for (const struct vtabi_table *other = table->host->tables; other; other = other->next)
        if (other->wrote && other->site != table->site && other->site->location && other->binding &&
            base_uuid_equal(other->binding->table->id, table->binding->table->id))
            return base_err_set(err, BASE_E_INVALID,
                                "%s: the transaction has written this table through %s: commit "
                                "first, or spell the cluster's address the same way",
                                table->name, other->site->dir);
    return BASE_OK;
}

int vtabi_txn_join(struct vtabi_table *table, struct base_err *err)
{
    struct vtabi_site *site = table->site;
    if (table->joined)
        return BASE_OK;

    vtabi_txn_end_statement(site);
    BASE_TRY(check_single_store(site, vtabi_txn_has_reads(site), err));
    BASE_TRY(node_txn_begin(site->session, err));

    if (site->joined_count++ == 0) {
        site->synced_count = 0;
        site->sync_round = 1;
        site->savepoint_count = 0;
        site->changes_at_join = sqlite3_total_changes64(site->host->db);
        site->isolation = NODE_ISOLATION_NONE;
        site->has_updated = site->has_cql_write = site->has_conditional_insert = false;
        site->defers_inserts = site->has_nested_write = false;
        node_txn_set_read_scope(site->session, sqlite3_get_autocommit(site->host->db)
                                                   ? NODE_READS_SEPARATE
                                                   : NODE_READS_TRANSACTION);
    }

    table->joined = true;
    table->wrote = table->has_statement_write = false;
    table->sync_round = 0;
    return BASE_OK;
}

/* Completes or undoes the schema changes in a cluster. SQLite allows no SQL here. */
static void end_schema_changes(struct vtabi_site *site, bool is_committed)
{
    const bool was_in_vfs = site->host->is_in_vfs;
    site->host->is_in_vfs = true;
    vtabi_drops_end(site, is_committed);
    vtabi_steps_end(site, is_committed);
    site->host->is_in_vfs = was_in_vfs;
}

static void leave(struct vtabi_table *table, bool is_committed)
{
    struct vtabi_site *site = table->site;
    if (!table->joined)
        return;

    BASE_ASSERT(site && site->joined_count > 0); /* README.md, invariant 3 */
    vtabi_write_barrier_clear(&table->host->barrier);
    table->joined = false;
    table->wrote = false;
    if (table->sync_round == site->sync_round && site->synced_count)
        site->synced_count--;

    if (--site->joined_count == 0 && site->session && !node_is_forked(site->node)) {
        vtabi_decision_finish(site, false); /* if SQLite has not reported the end */
        vtabi_pragmas_end_transaction(site);
        node_txn_end(site->session);
        if (site->drops || site->steps)
            end_schema_changes(site, is_committed);
        forget_counter_reads(site);
        base_buf_reset(&site->vacated_names);
        site->has_dropped = site->has_refused_rebuild = site->has_dropped_copy = false;
        site->has_failed_copy = site->must_roll_back = site->has_stored = false;
        site->recorded_scope = NODE_READS_SEPARATE;
    }
}

void vtabi_txn_leave(struct vtabi_table *table)
{
    leave(table, false);
}

static bool is_enlisted(const struct vtabi_site *site)
{
    return site->participant && site->participant->joined;
}

static int join_participant(struct vtabi_site *site, struct base_err *err)
{
    if (!site->participant) {
        site->participant = sqlite3_malloc64(sizeof *site->participant);
        if (!site->participant)
            return base_err_no_memory(err, NULL);
        *site->participant = (struct vtabi_table){.host = site->host, .site = site};
    }
    return vtabi_txn_join(site->participant, err);
}

/* An INSERT of no rows brings the internal table ringlet_enlist into SQLite's transaction. That
 * table passes SQLite's calls on to the participant of every enlisted site. */
int vtabi_txn_enlist(struct vtabi_site *site, struct base_err *err)
{
    for (const struct vtabi_site *other = site->host->sites; other; other = other->next)
        if (is_enlisted(other))
            return join_participant(site, err);

    /* xBegin takes no argument, and the site must join there to learn of the open savepoints. */
    site->host->enlisting_site = site;
    int rc = vtabi_exec(site->host->db, err, "INSERT INTO %s.ringlet_enlist SELECT 0 WHERE 0",
                        vtabi_partitioned_choose_enlist_schema(site->host));
    site->host->enlisting_site = NULL;
    if (rc == BASE_OK && !is_enlisted(site))
        rc = base_err_set(
            err, BASE_E_EXISTS,
            "a table named ringlet_enlist hides Ringlet's internal table of that name; rename it");
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "join the SQL transaction");
}

void vtabi_txn_note_failed_copy(const struct vtabi_table *table)
{
    struct vtabi_site *site = table->site;
    table->host->has_failed_rebuild = true;
    if (!site || !site->node || node_is_forked(site->node) ||
        sqlite3_get_autocommit(table->host->db))
        return;

    (void)!vtabi_txn_enlist(site, NULL); /* so that it learns of the end of the transaction */
    site->has_failed_copy = site->joined_count > 0;
}

/* Returns true if the running statement may be the copy of a rebuild. */
static bool is_filling_new_table(const struct vtabi_host *host)
{
    struct vtabi_table *target = host->tables;
    while (target && !vtabi_table_classify_write(target).is_direct)
        target = target->next;
    return (!target || target->is_new) && vtabi_is_copying(host->db);
}

int vtabi_txn_note_result(const struct vtabi_table *table, int sqlite_rc)
{
    if (sqlite_rc != SQLITE_OK && sqlite_rc != SQLITE_SCHEMA &&
        ((sqlite_rc & 0xff) != SQLITE_CONSTRAINT || sqlite_rc == SQLITE_CONSTRAINT_DATATYPE) &&
        is_filling_new_table(table->host))
        vtabi_txn_note_failed_copy(table);
    return sqlite_rc;
}

void vtabi_txn_note_drop(struct vtabi_host *host)
{
    for (struct vtabi_site *site = host->sites; site; site = site->next) {
        site->must_roll_back |= site->has_failed_copy;
        site->has_dropped = site->joined_count > 0;
    }
}

/* Refuses to commit the DROP of a rebuild of which another step has failed, or will fail. */
static int check_rebuilds(const struct vtabi_host *host, struct base_err *err)
{
    for (struct vtabi_site *site = host->sites; site; site = site->next) {
        if (site->has_refused_rebuild)
            return base_err_set(err, BASE_E_INVALID, "nothing was committed: " VTABI_NO_REBUILD);
        if (site->drops)
            BASE_TRY(vtabi_drops_prepare_commit(site, err));
        BASE_TRY(vtabi_lifetime_check_commit(site, err));
        if (site->must_roll_back)
            return base_err_set(err, BASE_E_CONFLICT,
                                "the transaction has dropped a table after a CREATE or "
                                "a copy had failed, which could lose rows; nothing was committed: "
                                "run the transaction again");
    }
    return BASE_OK;
}

/* Over cassandra://, conditional inserts are committed one by one, before the other writes. If the
 * transaction then lost a conflict, they would remain, so it would not be serializable. */
static int refuse_conditions_with_transactional(struct base_err *err)
{
    return base_err_set(
        err, BASE_E_INVALID,
        "a transaction that uses a transactional table cannot also insert into a "
        "non-transactional table with ON CONFLICT ABORT, or in a cluster with OR IGNORE; give that "
        "table transactional_mode='full', or commit in between");
}

/* Takes the exclusive locks that SQLite is about to need for the files that the transaction has
 * reserved in rollback-journal mode. Otherwise a reader could make the commit fail with SQLITE_BUSY
 * after our writes have been applied. SQLite releases the locks when the transaction ends. */
static int lock_database_files(void *db, struct base_err *err)
{
    /* Database 1 is temp, which has no other readers. */
    const char *schema = "main";
    for (int next = 2; schema; schema = vtabi_get_schema_name(db, next++)) {
        sqlite3_file *file = NULL;
        int lock = SQLITE_LOCK_NONE;
        /* NULL names main without a search. */
        if (sqlite3_file_control(db, next > 2 ? schema : NULL, SQLITE_FCNTL_LOCKSTATE, &lock) !=
                SQLITE_OK ||
            lock < SQLITE_LOCK_RESERVED || sqlite3_txn_state(db, schema) != SQLITE_TXN_WRITE ||
            sqlite3_file_control(db, schema, SQLITE_FCNTL_FILE_POINTER, &file) != SQLITE_OK)
            continue;

        const int code = file->pMethods->xLock(file, SQLITE_LOCK_EXCLUSIVE);
        if (code != SQLITE_OK)
            return base_err_set(err, code == SQLITE_BUSY ? BASE_E_BUSY : BASE_E_IO, "%s",
                                sqlite3_errstr(code));
    }
    return BASE_OK;
}

int vtabi_txn_lock_files(struct vtabi_host *host, struct base_err *err)
{
    return vtabi_host_retry_while_busy(host, lock_database_files, host->db, err);
}

/* Returns true if the running statement may insert into a namesake of the table in another
 * database, whose trigger is running. */
static bool may_write_namesake(const struct vtabi_table *table)
{
    sqlite3 *db = table->host->db;
    const char *other;

    for (int i = 0; (other = vtabi_get_schema_name(db, i)); i++)
        if (sqlite3_stricmp(other, table->schema) != 0 &&
            sqlite3_txn_state(db, other) == SQLITE_TXN_WRITE)
            return true;
    return false;
}

bool vtabi_txn_is_one_write(const struct vtabi_site *site)
{
    const struct vtabi_table *table = site->host->tables;
    while (table && !(table->joined && table->site == site))
        table = table->next;
    return table && site->changes_at_join == sqlite3_total_changes64(site->host->db) &&
           vtabi_table_classify_write(table).is_direct && !may_write_namesake(table);
}

int vtabi_txn_prepare_conditional_insert(const struct vtabi_table *table, int conflict,
                                         unsigned *flags, struct base_err *err)
{
    struct vtabi_site *site = table->site;
    sqlite3 *db = table->host->db;
    const bool is_blind = vtabi_table_is_blind(table) && !table->rejects_duplicates;
    *flags = is_blind ? NODE_INSERT_BLIND : 0;

    if (!sqlite3_get_autocommit(db)) {
        *flags |= NODE_INSERT_AFTER_BEGIN;
        if (is_blind || table->binding->table->options.transactional ||
            node_txn_get_protection(site->session, NULL) != NODE_PROTECT_VALUES)
            return BASE_OK;
        if (vtabi_txn_has_reads(site))
            return refuse_conditions_with_transactional(err);
        site->has_conditional_insert = true;
        return BASE_OK;
    }

    if (!site->has_updated && !may_write_namesake(table)) {
        const struct vtabi_write_facts facts = vtabi_table_classify_write(table);

        /* The only row is written at once, after which the statement must not fail. */
        if (facts.is_single_row_insert) {
            *flags = NODE_INSERT_ONLY_ROW;
            return vtabi_txn_lock_files(table->host, err);
        }
        site->defers_inserts = facts.is_insert && !facts.has_results && conflict == SQLITE_ABORT &&
                               node_txn_get_protection(site->session, NULL) == NODE_PROTECT_RECORD;
    }

    if (site->defers_inserts && !site->has_nested_write && !site->has_cql_write)
        *flags |= NODE_INSERT_DEFERRABLE;
    return BASE_OK;
}

/* Ensures that the end of the explicit transaction, which the site has not joined, is noticed. */
static void watch_for_end(struct vtabi_site *site)
{
    struct vtabi_host *host = site->host;
    /* After BEGIN IMMEDIATE, SQLite locks every database, so a sentinel cannot tell this
     * transaction from the next. Join instead. If that fails, an inexact sentinel is used. */
    if (vtabi_txn_sentinel_is_ambiguous(host->db))
        (void)!vtabi_txn_enlist(site, NULL);
    if (!site->joined_count)
        set_sentinel(host);
}

/* Implements node_tracker.prepare_access. It chooses which reads of transactional tables the
 * session records for validation. An autocommit SELECT records only its lookups by whole primary
 * key. An explicit transaction records all reads, so its end must be detected: by xCommit or
 * xRollback if the site has joined, and otherwise by a sentinel (fact 5). */
static int prepare_access(void *arg, const struct model_read *cmd, struct base_err *err)
{
    struct vtabi_site *site = arg;
    struct vtabi_host *host = site->host;
    const bool autocommit = sqlite3_get_autocommit(host->db);

    vtabi_txn_discard_ended_reads(host);
    if (autocommit && !site->joined_count) {
        const bool is_lookup = cmd && cmd->is_transactional_lookup;
        if (is_lookup)
            site->recorded_scope = NODE_READS_STATEMENT;
        node_txn_set_read_scope(site->session,
                                is_lookup ? NODE_READS_STATEMENT : NODE_READS_SEPARATE);
        return BASE_OK;
    }

    if (site->joined_count && site->has_conditional_insert)
        return refuse_conditions_with_transactional(err);
    vtabi_txn_end_statement(site);
    BASE_TRY(check_single_store(site, true, err));

    if (!site->joined_count && !cmd)
        BASE_TRY(vtabi_txn_enlist(site, err)); /* a write by ringlet_cql must wait for COMMIT */
    if (!site->joined_count)
        watch_for_end(site);

    site->recorded_scope = site->joined_count || host->sentinel.is_exact ? NODE_READS_TRANSACTION
                                                                         : NODE_READS_UNKNOWN_START;
    node_txn_set_read_scope(site->session, autocommit ? NODE_READS_SEPARATE : site->recorded_scope);
    return BASE_OK;
}

/* Returns true if a table that takes part in the transaction stands for `schema`, or for the base
 * table of that view. */
static bool is_written(const struct vtabi_site *site, const struct model_table *schema)
{
    const struct base_uuid id = schema->view ? schema->view->table_id : schema->id;
    for (const struct vtabi_table *table = site->host->tables; table; table = table->next)
        if (table->joined && table->site == site && table->binding &&
            base_uuid_equal(table->binding->table->id, id))
            return true;
    return false;
}

/* Implements node_tracker.choose_tracking.
 *
 * SQLite calls xBegin for all tables that a statement and its triggers write before it reads any.
 * An autocommit statement cannot be run again from here, so it locks what it reads from them. In an
 * explicit transaction any read may be followed by a write. */
static enum node_tracking choose_tracking(void *arg, const struct model_table *schema)
{
    struct vtabi_site *site = arg;
    struct vtabi_host *host = site->host;
    if (sqlite3_get_autocommit(host->db))
        return site->joined_count && is_written(site, schema) ? NODE_TRACK_LOCKED : NODE_TRACK_NONE;
    vtabi_txn_discard_ended_reads(host);
    vtabi_txn_end_statement(site); /* it would later discard this read too */
    if (!site->joined_count && !host->sentinel.is_set)
        watch_for_end(site);
    return NODE_TRACK_RECORDED;
}

void vtabi_txn_note_counter_read(struct vtabi_table *table)
{
    if (node_txn_get_protection(table->site->session, NULL) != NODE_PROTECT_SNAPSHOT &&
        choose_tracking(table->site, table->binding->table) != NODE_TRACK_NONE)
        table->counter_reads++;
}

/* Implements node_tracker.is_protected. */
static bool is_protected(void *arg, const struct model_table *schema)
{
    const struct vtabi_site *site = arg;
    const struct base_uuid id = schema->view ? schema->view->table_id : schema->id;
    if (model_table_has_counters(schema))
        return false;
    if (schema->options.transactional)
        return true;

    for (const struct vtabi_table *table = site->host->tables; table; table = table->next)
        if (table->last_write_wins && table->site == site && table->binding &&
            base_uuid_equal(table->binding->table->id, id))
            return false;
    return !site->host->last_write_wins;
}

static uint64_t get_busy_timeout_ns(void *arg)
{
    const struct vtabi_site *site = arg;
    return (uint64_t)vtabi_get_busy_timeout_ms(site->host->db) * 1000000;
}

/* Returns true if the running statement writes only `table`, and reads it with one cursor at
 * most. */
static bool is_simple_write(const struct vtabi_table *table)
{
    return table->joined && table->site->joined_count == 1 &&
           vtabi_table_classify_write(table).is_simple;
}

void vtabi_txn_choose_locks(const struct vtabi_table *table, bool is_by_key,
                            enum node_isolation *of_plan)
{
    struct vtabi_site *site = table->site;
    if (site->isolation != NODE_ISOLATION_NONE || !sqlite3_get_autocommit(table->host->db))
        return;

    /* A statement that locked its partitions one by one could deadlock with another. */
    if (is_by_key && *of_plan == NODE_ISOLATION_NONE)
        *of_plan =
            is_simple_write(table) ? NODE_ISOLATION_LOCK_PARTITION : NODE_ISOLATION_LOCK_TABLES;
    site->isolation = is_by_key ? *of_plan : NODE_ISOLATION_LOCK_TABLES;
}

/* Chooses the isolation of a site that takes part in SQLite's transaction. A statement cannot be
 * run again from here, so outside BEGIN it locks before it reads. */
static enum node_isolation choose_joined_isolation(const struct vtabi_site *site)
{
    const struct vtabi_host *host = site->host;
    if (!sqlite3_get_autocommit(host->db))
        return !host->sentinel.is_set && vtabi_is_immediate_transaction(host->db)
                   ? NODE_ISOLATION_LOCK_TABLES
                   : NODE_ISOLATION_TRANSACTION;

    const struct vtabi_table *table = host->tables;
    while (table && !(table->joined && table->site == site))
        table = table->next;
    return table && is_simple_write(table) ? NODE_ISOLATION_LOCK_PARTITION
                                           : NODE_ISOLATION_LOCK_TABLES;
}

/* Implements node_tracker.choose_isolation. */
static enum node_isolation choose_isolation(void *arg)
{
    struct vtabi_site *site = arg;
    struct vtabi_host *host = site->host;
    vtabi_txn_discard_ended_reads(host);

    if (site->joined_count) {
        if (site->isolation == NODE_ISOLATION_NONE)
            site->isolation = choose_joined_isolation(site);
        return site->isolation;
    }

    /* The cursors of a trigger close before the statement that has fired it ends. */
    if (sqlite3_get_autocommit(host->db)) {
        if (!host->sentinel.is_set && sqlite3_txn_state(host->db, NULL) == SQLITE_TXN_WRITE)
            set_sentinel(host);
        return host->sentinel.is_set && host->is_sentinel_for_statement ? NODE_ISOLATION_TRANSACTION
                                                                        : NODE_ISOLATION_STATEMENT;
    }

    /* Locks must be released at once, so a transaction that takes them joins. */
    if (!host->sentinel.is_set && vtabi_is_immediate_transaction(host->db) &&
        vtabi_txn_enlist(site, NULL) == BASE_OK)
        return site->isolation = NODE_ISOLATION_LOCK_TABLES;

    if (!host->sentinel.is_set)
        set_sentinel(host);
    return host->sentinel.is_exact ? NODE_ISOLATION_TRANSACTION : NODE_ISOLATION_UNSURE;
}

static bool is_local_serial(void *arg)
{
    const struct vtabi_site *site = arg;
    return site->host->serial_consistency == BASE_CL_LOCAL_SERIAL;
}

const struct node_tracker vtabi_txn_tracker = {.choose_isolation = choose_isolation,
                                               .choose_tracking = choose_tracking,
                                               .get_busy_timeout_ns = get_busy_timeout_ns,
                                               .is_protected = is_protected,
                                               .is_local_serial = is_local_serial,
                                               .prepare_access = prepare_access};

int vtabi_txn_prepare_cql_write(struct vtabi_site *site, struct base_err *err)
{
    BASE_TRY(vtabi_mixed_check_write(site, false, err));
    sqlite3 *db = site->host->db;
    const bool may_be_decided = !site->temporary && vtabi_site_can(site, VTABI_OWN_TABLES) &&
                                sqlite3_txn_state(db, NULL) == SQLITE_TXN_WRITE;
    const bool must_join = !site->joined_count && (!sqlite3_get_autocommit(db) || may_be_decided ||
                                                   vtabi_writes_database(site->host));
    if (must_join)
        BASE_TRY(vtabi_txn_enlist(site, err));
    site->has_cql_write = true;
    return BASE_OK;
}

int vtabi_txn_finish_cql_write(struct vtabi_site *site, struct base_err *err)
{
    const bool may_change_file = sqlite3_txn_state(site->host->db, NULL) == SQLITE_TXN_WRITE;
    if (site->joined_count)
        return BASE_OK;
    return may_change_file ? node_sync(site->session, err) : vtabi_sync_if_full(site, false, err);
}

/* Keeps the site in the transaction if `table`, which is about to be dropped, is its only
 * participant and the session holds reads or ringlet_cql writes. SQLite sends no xSync to a dropped
 * table, so they would otherwise never be committed. */
int vtabi_txn_prepare_drop(const struct vtabi_table *table, struct base_err *err)
{
    struct vtabi_site *site = table->site;
    if (!table->joined || site->joined_count > 1 ||
        !(site->has_cql_write || vtabi_txn_has_reads(site)))
        return BASE_OK;
    return vtabi_txn_enlist(site, err);
}

int vtabi_txn_begin(sqlite3_vtab *vtab)
{
    struct vtabi_table *table = (struct vtabi_table *)vtab;
    struct base_err err;
    base_err_clear(&err);
    int rc = vtabi_table_bind(table, &err);
    if (rc == BASE_OK)
        rc = vtabi_owned_cancel_drop(table, &err);
    if (rc == BASE_OK)
        rc = vtabi_txn_join(table, &err);
    return vtabi_report_status(vtab, rc, &err);
}

int vtabi_txn_begin_created(sqlite3_vtab *vtab)
{
    struct vtabi_table *table = (struct vtabi_table *)vtab;
    struct base_err err = {0};
    if (sqlite3_get_autocommit(table->host->db))
        return SQLITE_OK;
    /* SQLite sends a table that this transaction has created no xRollbackTo until it has had an
     * xSavepoint (fact 3). An INSERT ... SELECT of no rows opens a statement savepoint, and so
     * causes that call. */
    return vtabi_report_status(
        vtab,
        vtabi_exec(table->host->db, &err, "INSERT INTO \"%w\".\"%w\"(\"%.*w\") SELECT NULL WHERE 0",
                   table->schema, table->name, BASE_SLICE_ARG(table->declared[0].name)),
        &err);
}

/* Syncs the stores that take part in the transaction of the struct vtabi_host at `arg`. Returns
 * false after logging a failure, because SQLite reports it only as an I/O error. */
static bool sync_stores(void *arg)
{
    const struct vtabi_host *host = arg;
    struct base_err err = {0};

    for (const struct vtabi_site *site = host->sites; site; site = site->next)
        if (site->joined_count && node_sync(site->session, &err) != BASE_OK) {
            sqlite3_log(SQLITE_IOERR_FSYNC, "ringlet: %s", err.text);
            return false;
        }
    return true;
}

/* Ensures that the site's store is synced before SQLite commits a change to a file (fact 6). */
static int order_commits(struct vtabi_site *site, struct base_err *err)
{
    struct vtabi_host *host = site->host;
    if (site->location || site->temporary)
        return BASE_OK;

    /* The barrier spares the sync if SQLite writes nothing. Without one, the store syncs now. */
    host->barrier.before_write = sync_stores;
    host->barrier.arg = host;
    if (vtabi_write_barrier_set(&host->barrier, host->db))
        return BASE_OK;
    return node_sync(site->session, err);
}

/* Returns true if another table has taken the place of `bound` in a cluster, or if it has been
 * frozen since (model/schema/legacy.h). */
static bool is_replaced(const struct vtabi_site *site, const struct model_table *bound)
{
    struct model_schema *schema = node_schema(site->node);
    const struct model_table *now = model_schema_table_by_id(schema, bound->id);
    bool result;
    if (now)
        result =
            !base_slice_equal(model_options_get(&now->options.extensions, MODEL_LEGACY_MARK_KEY),
                              model_options_get(&bound->options.extensions, MODEL_LEGACY_MARK_KEY));
    else
        result = !vtabi_site_can(site, VTABI_OWN_TABLES) &&
                 model_schema_table(schema, bound->keyspace, bound->name);

    model_schema_release(schema);
    return result;
}

/* Returns CONFLICT if a table that was written has been replaced. */
static int check_not_replaced(const struct vtabi_site *site, struct base_err *err)
{
    for (const struct vtabi_table *t = site->host->tables; t; t = t->next) {
        if (!t->wrote || t->site != site ||
            t->binding->schema->epoch == node_schema_epoch(site->node))
            continue;

        /* ROLLBACK TO has undone the writes to a table whose CREATE it has undone. */
        if (is_replaced(site, t->binding->table) && !vtabi_steps_hide(site, t->binding->table))
            return base_err_set(err, BASE_E_CONFLICT,
                                "table %s has been replaced; nothing was written: run the "
                                "statement or the transaction again",
                                t->name);
    }
    return BASE_OK;
}

static int apply_writes(struct vtabi_site *site, struct base_err *err)
{
    /* The replicas would also refuse a write to a replaced table, but its outcome would
     * then be unknown. */
    if (site->has_updated && vtabi_site_can(site, VTABI_TRACK_SCHEMA)) {
        BASE_TRY(node_refresh_schema(site->session, false, err));
        BASE_TRY(check_not_replaced(site, err));
    }

    const bool has_writes = node_txn_has_writes(site->session);
    BASE_TRY(site->deciding_schema ? vtabi_decision_prepare(site, err)
                                   : node_txn_apply(site->session, err));
    site->has_stored |= has_writes && !node_txn_has_writes(site->session);

    if (site->steps && !site->has_drafts)
        BASE_TRY(vtabi_steps_reveal(site, true, err));

    /* The writes come first, because they may hold the rows of a table that is dropped. */
    if (site->drops)
        return vtabi_drops_commit(site, err);
    return BASE_OK;
}

/* Returns the code for a COMMIT that has failed with `rc`. It must not invite a retry if an earlier
 * step, or another site, has stored writes. */
static int explain_failed_commit(const struct vtabi_host *host, int rc, struct base_err *err)
{
    for (const struct vtabi_site *site = host->sites; site; site = site->next)
        if (site->has_stored && node_code_after_partial_write(rc) != rc)
            return base_err_wrap(err, BASE_E_UNKNOWN,
                                 "partial write: the writes to %s are stored; for the rest",
                                 site->dir);
    return rc;
}

int vtabi_report_duplicate_key(const struct vtabi_table *table, struct base_err *err)
{
    const struct model_table *schema = table->binding->table;
    char names[512] = "";
    size_t at = 0;
    for (size_t i = 0; i < schema->partition_key_count + schema->clustering_count; i++) {
        const struct base_slice name =
            sql_get_column_name(vtabi_get_declaration(table, &schema->columns[i]));
        int n = snprintf(names + at, sizeof names - at, "%s%s.%.*s", i ? ", " : "", table->name,
                         BASE_SLICE_ARG(name));
        at += n > 0 && (size_t)n < sizeof names - at ? (size_t)n : 0;
    }
    return base_err_set(err, BASE_E_CONDITION, "UNIQUE constraint failed: %s", names);
}

/* Commits the site's writes. It runs when the last joined table gets its xSync. */
static int commit_site(struct vtabi_site *site, struct base_err *err)
{
    BASE_ASSERT(site->synced_count == site->joined_count); /* README.md, invariant 4 */

    /* Applied writes cannot be undone, so whatever may refuse the commit comes first. */
    BASE_TRY(vtabi_decision_cancel(site, err)); /* COMMIT may be retried (fact 2) */
    BASE_TRY(check_rebuilds(site->host, err));
    BASE_TRY(vtabi_owned_prepare_commit(site, err));
    BASE_TRY(vtabi_txn_lock_files(site->host, err));

    if (site->steps)
        BASE_TRY(vtabi_steps_reveal(site, false, err));
    if (site->has_drafts) /* a prepared transaction keeps other schema changes away */
        BASE_TRY(vtabi_owned_mark_drops(site, err));

    vtabi_decision_choose(site);
    BASE_TRY(vtabi_mixed_commit(site, apply_writes, err));
    if (!site->preparation.id && (site->has_updated || site->has_cql_write))
        BASE_TRY(vtabi_sync_if_full(site, true, err));

    if (!site->has_drafts)
        BASE_TRY(vtabi_owned_mark_drops(site, err));
    return order_commits(site, err);
}

/* Returns true if a statement outside BEGIN is to run again, because plain CQL could not keep a
 * rival from its rows. SQLite has rolled it back by then, and it has neither returned nor stored a
 * row. */
static bool await_rerun(struct vtabi_table *table, int rc)
{
    struct vtabi_site *site = table->site;
    if (BASE_LIKELY(rc != BASE_E_CONFLICT) || !node_is_cql_only(site->node) || site->has_cql_write)
        return false;

    const struct vtabi_write_facts facts = vtabi_table_classify_write(table);
    return facts.is_direct && !facts.has_results &&
           node_txn_await_rerun(site->session, table->rerun_count);
}

/* Withdraws what all sites have prepared for a COMMIT that has failed with `rc`. After BUSY, the
 * transaction would otherwise go on with their locks. */
static int cancel_commit(const struct vtabi_host *host, int rc)
{
    for (struct vtabi_site *site = host->sites; site; site = site->next)
        if (vtabi_decision_cancel(site, NULL) != BASE_OK && rc == BASE_E_BUSY)
            rc = BASE_E_IO;
    return rc;
}

int vtabi_txn_sync(sqlite3_vtab *vtab)
{
    struct vtabi_table *table = (struct vtabi_table *)vtab;
    struct vtabi_site *site = table->site;
    struct base_err err;
    base_err_clear(&err);

    vtabi_partitioned_finish_move(table->host);
    if (!table->joined)
        return SQLITE_OK;

    if (table->sync_round == site->sync_round) { /* already counted, so COMMIT is being retried */
        site->sync_round++;
        site->synced_count = 0;
    }
    table->sync_round = site->sync_round;
    if (++site->synced_count < site->joined_count)
        return SQLITE_OK;

    if (node_is_forked(site->node))
        return vtabi_report_status(
            vtab, base_err_set(&err, BASE_E_CLOSED, "this connection was opened before fork()"),
            &err);
    int rc = commit_site(site, &err);
    if (rc != BASE_OK)
        rc = cancel_commit(site->host, rc);
    table->rerun_count = await_rerun(table, rc) ? table->rerun_count + 1 : 0;
    if (table->rerun_count)
        return SQLITE_SCHEMA;
    if (rc == BASE_E_CONDITION && site->defers_inserts && table->wrote) {
        (void)vtabi_report_status(vtab, vtabi_report_duplicate_key(table, &err), &err);
        return SQLITE_CONSTRAINT_PRIMARYKEY;
    }
    return vtabi_report_status(vtab, explain_failed_commit(site->host, rc, &err), &err);
}

/* Removes the table from a transaction that has ended. The last table completes its DDL,
 * while the transaction still has its locks. */
static void leave_ended_transaction(struct vtabi_table *table, bool is_committed)
{
    if (table->joined && !node_is_forked(table->site->node))
        vtabi_decision_finish(table->site, is_committed);
    if (table->joined && table->site->joined_count == 1)
        vtabi_owned_end_transaction(table->site, is_committed);
    table->is_new &= !(is_committed && table->wrote);
    leave(table, is_committed);
}

int vtabi_txn_commit(sqlite3_vtab *vtab)
{
    leave_ended_transaction((struct vtabi_table *)vtab, true);
    return SQLITE_OK;
}

/* Implements xRollback. SQLite calls it for every table of the transaction. The first call undoes
 * the writes of all of them, because a statement may read another table before that table's
 * call. */
int vtabi_txn_rollback(sqlite3_vtab *vtab)
{
    struct vtabi_table *table = (struct vtabi_table *)vtab;
    struct vtabi_site *site = table->site;
    if (table->joined && site->session && !node_is_forked(site->node))
        node_txn_end(site->session);
    leave_ended_transaction(table, false);
    return SQLITE_OK;
}

int vtabi_txn_savepoint(sqlite3_vtab *vtab, int level)
{
    struct vtabi_table *table = (struct vtabi_table *)vtab;
    struct vtabi_site *site = table->site;
    struct base_err err = {0};
    table->has_statement_write = false;
    if (!table->joined || level < site->savepoint_count)
        return SQLITE_OK;
    int rc = node_txn_savepoint(site->session, level, &err);
    if (rc == BASE_OK)
        site->savepoint_count = level + 1;
    return vtabi_report_status(vtab, rc, &err);
}

int vtabi_txn_release(sqlite3_vtab *vtab, int level)
{
    struct vtabi_table *table = (struct vtabi_table *)vtab;
    struct vtabi_site *site = table->site;
    if (!table->joined)
        return SQLITE_OK;
    if (site->savepoint_count > level)
        site->savepoint_count = level;
    node_txn_savepoint_release(site->session, level);
    vtabi_steps_release(site, level);
    return SQLITE_OK;
}

int vtabi_txn_rollback_to(sqlite3_vtab *vtab, int level)
{
    struct vtabi_table *table = (struct vtabi_table *)vtab;
    struct vtabi_site *site = table->site;
    if (!table->joined)
        return SQLITE_OK;
    if (site->savepoint_count > level + 1)
        site->savepoint_count = level + 1;
    node_txn_rollback_to(site->session, level);
    vtabi_steps_roll_back_to(site, level);
    return SQLITE_OK;
}

/* ringlet_enlist: an empty eponymous table. A write to it joins host->enlisting_site to the
 * transaction. A site's participant uses only the transaction fields of struct vtabi_table. */

struct enlist_table {
    sqlite3_vtab base; /* must be first */
    struct vtabi_host *host;
    /* It is in the transaction. SQLite may disconnect an obsolete instance during another's. */
    bool has_begun;
};

static int enlist_connect(sqlite3 *db, void *host, int argc, const char *const *argv,
                          sqlite3_vtab **out, char **message)
{
    (void)argc, (void)argv, (void)message;
    BASE_TRY(sqlite3_declare_vtab(db, "CREATE TABLE x(unused)"));
    BASE_TRY(sqlite3_vtab_config(db, SQLITE_VTAB_DIRECTONLY));
    struct enlist_table *table = sqlite3_malloc64(sizeof *table);
    if (!table)
        return SQLITE_NOMEM;
    *table = (struct enlist_table){.host = host};
    vtabi_host_acquire(host);
    table->host->sentinel.holder_count++;
    *out = &table->base;
    return SQLITE_OK;
}

/* Calls `end`, or `mark` with `level`, for each enlisted site, until one call fails. */
static int call_participants(sqlite3_vtab *vtab, int (*end)(sqlite3_vtab *),
                             int (*mark)(sqlite3_vtab *, int), int level)
{
    const struct vtabi_host *host = ((struct enlist_table *)vtab)->host;
    for (struct vtabi_site *site = host->sites; site; site = site->next) {
        if (!is_enlisted(site))
            continue;
        sqlite3_vtab *participant = &site->participant->base;
        int rc;
        if (end)
            rc = end(participant);
        else
            rc = mark(participant, level);
        if (rc != SQLITE_OK) {
            sqlite3_free(vtab->zErrMsg);
            vtab->zErrMsg = participant->zErrMsg;
            participant->zErrMsg = NULL;
            return rc;
        }
    }
    return SQLITE_OK;
}

static int enlist_sync(sqlite3_vtab *vtab)
{
    return call_participants(vtab, vtabi_txn_sync, NULL, 0);
}

static int enlist_commit(sqlite3_vtab *vtab)
{
    struct enlist_table *table = (struct enlist_table *)vtab;
    table->has_begun = false;
    const int rc = call_participants(vtab, vtabi_txn_commit, NULL, 0);

    vtabi_aliases_finish_drops(table->host);
    return rc;
}

static int enlist_rollback(sqlite3_vtab *vtab)
{
    ((struct enlist_table *)vtab)->has_begun = false;
    return call_participants(vtab, vtabi_txn_rollback, NULL, 0);
}

static int enlist_savepoint(sqlite3_vtab *vtab, int level)
{
    return call_participants(vtab, NULL, vtabi_txn_savepoint, level);
}

static int enlist_release(sqlite3_vtab *vtab, int level)
{
    vtabi_partitioned_finish_move(((struct enlist_table *)vtab)->host);
    return call_participants(vtab, NULL, vtabi_txn_release, level);
}

static int enlist_rollback_to(sqlite3_vtab *vtab, int level)
{
    return call_participants(vtab, NULL, vtabi_txn_rollback_to, level);
}

static int enlist_disconnect(sqlite3_vtab *vtab)
{
    struct vtabi_host *host = ((struct enlist_table *)vtab)->host;
    if (((struct enlist_table *)vtab)->has_begun)
        (void)enlist_rollback(vtab);

    vtabi_txn_sentinel_remove_holder(&host->sentinel, host->db);
    vtabi_host_release(host);
    sqlite3_free(vtab);
    return SQLITE_OK;
}

static int enlist_destroy(sqlite3_vtab *vtab)
{
    (void)vtab;
    return SQLITE_LOCKED;
}

static int enlist_begin(sqlite3_vtab *vtab)
{
    struct vtabi_site *site = ((struct enlist_table *)vtab)->host->enlisting_site;
    struct base_err err = {0};
    if (!site)
        return vtabi_report_status(
            vtab, base_err_set(&err, BASE_E_INVALID, "ringlet_enlist is for internal use only"),
            &err);

    const int rc = join_participant(site, &err);
    ((struct enlist_table *)vtab)->has_begun = rc == BASE_OK;
    return vtabi_report_status(vtab, rc, &err);
}

static int enlist_best_index(sqlite3_vtab *vtab, sqlite3_index_info *info)
{
    (void)vtab, (void)info;
    return SQLITE_OK;
}

/* The statement in vtabi_txn_enlist() reads and changes no row, and no other is supported. */
static int enlist_open(sqlite3_vtab *vtab, sqlite3_vtab_cursor **out)
{
    (void)vtab, (void)out;
    return SQLITE_MISUSE;
}

static int enlist_update(sqlite3_vtab *vtab, int argc, sqlite3_value **argv, sqlite3_int64 *rowid)
{
    (void)vtab, (void)argc, (void)argv, (void)rowid;
    return SQLITE_MISUSE;
}

int vtabi_txn_register_enlist_table(struct vtabi_host *host)
{
    static const sqlite3_module module = {
        .iVersion = 2,
        .xConnect = enlist_connect,
        .xBestIndex = enlist_best_index,
        .xDisconnect = enlist_disconnect,
        .xDestroy = enlist_destroy,
        .xOpen = enlist_open,
        .xUpdate = enlist_update,
        .xBegin = enlist_begin,
        .xSync = enlist_sync,
        .xCommit = enlist_commit,
        .xRollback = enlist_rollback,
        .xSavepoint = enlist_savepoint,
        .xRelease = enlist_release,
        .xRollbackTo = enlist_rollback_to,
    };

    vtabi_host_acquire(host);
    return sqlite3_create_module_v2(host->db, "ringlet_enlist", &module, host, vtabi_host_release);
}
