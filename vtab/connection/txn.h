/* The transaction that all tables of a site share. */
#ifndef VTAB_CONNECTION_TXN_H
#define VTAB_CONNECTION_TXN_H

#include "vtab/schema/table.h"

/* Adds the table to its site's transaction, starting one if necessary. Does nothing if the table
 * has already joined. */
BASE_MUST int vtabi_txn_join(struct vtabi_table *table, struct base_err *err);
/* Adds the open site to SQLite's transaction independently of its tables, so that it receives xSync
 * and xCommit. This locks the main database, unless that is replicated, and resets changes(). */
BASE_MUST int vtabi_txn_enlist(struct vtabi_site *site, struct base_err *err);
/* Removes the table from its site's transaction. When the last table leaves, the transaction ends,
 * and any writes that were not applied are discarded. */
void vtabi_txn_leave(struct vtabi_table *table);
/* The callbacks for node_session_set_tracker(), whose context is a struct vtabi_site. */
extern const struct node_tracker vtabi_txn_tracker;
/* Returns true if a cluster does not check the writes to the table, because the last one wins. */
static inline bool vtabi_table_is_blind(const struct vtabi_table *table)
{
    return (table->last_write_wins || table->host->last_write_wins) &&
           !table->binding->table->options.transactional;
}
/* Counts a read of one of the table's counters, if a write to a cluster may depend on it. */
void vtabi_txn_note_counter_read(struct vtabi_table *table);
/* Takes the exclusive locks that SQLite needs to commit its files, so that no reader can make it
 * fail later. Returns BUSY after the busy timeout. */
BASE_MUST int vtabi_txn_lock_files(struct vtabi_host *host, struct base_err *err);
/* Returns true if the transaction that is committing is known to consist of one statement, which
 * writes a table of the site and nothing else. */
bool vtabi_txn_is_one_write(const struct vtabi_site *site);
/* Notes that a CREATE of the table, or a statement that copies rows from or to it, has failed.
 * SQLite's own tables would not have failed, so a script may go on to drop the original. */
void vtabi_txn_note_failed_copy(const struct vtabi_table *table);
/* Returns `sqlite_rc`, the result of a read or write of the table, and notes a failed copy. */
int vtabi_txn_note_result(const struct vtabi_table *table, int sqlite_rc);
/* Notes a DROP. If a copy has failed in the transaction, COMMIT will fail. */
void vtabi_txn_note_drop(struct vtabi_host *host);
/* Discards the reads that an autocommit SELECT has recorded. Call it when the statement ends. */
void vtabi_txn_end_statement(struct vtabi_site *site);
/* Returns true if the current SQL transaction has read a transactional table of the site. */
bool vtabi_txn_has_reads(struct vtabi_site *site);
/* Discards the reads of a read-only transaction if it has ended since they were made. */
void vtabi_txn_discard_ended_reads(struct vtabi_host *host);
/* Calls node_session_hold_snapshot() for a cursor of the site. */
BASE_MUST int vtabi_txn_hold_snapshot(struct vtabi_site *site, const struct model_table *schema,
                                      struct node_snapshot_hold *out, struct base_err *err);
/* Calls node_session_advance_snapshot() after a read of a change feed. */
BASE_MUST int vtabi_txn_advance_snapshot(struct vtabi_site *site, struct base_err *err);
/* Decides what a write statement outside BEGIN locks, if a cursor of `table` is about to make its
 * first read. `is_by_key` says whether that reads one partition. *of_plan starts as NONE, and keeps
 * the decision for later executions of the cursor's plan. */
void vtabi_txn_choose_locks(const struct vtabi_table *table, bool is_by_key,
                            enum node_isolation *of_plan);
/* Returns CONFLICT if the transaction has read the CQL table of table->binding, which another has
 * replaced. Its writes to the new one could not be validated. */
BASE_MUST int vtabi_txn_check_unread(const struct vtabi_table *table, struct base_err *err);
/* Returns INVALID if the open transaction has written the same CQL table through another URL of the
 * same cluster. Each URL has its own site, which buffers its own writes, so this table would not
 * see them. The table must be bound. */
BASE_MUST int vtabi_txn_check_cluster_alias(const struct vtabi_table *table, struct base_err *err);
/* Call it before dropping the table. SQLite sends no xSync or xCommit to a dropped table. If this
 * is the site's only table in the transaction, the reads and ringlet_cql writes that the session
 * holds would never be committed, so the site joins the transaction through ringlet_enlist. */
BASE_MUST int vtabi_txn_prepare_drop(const struct vtabi_table *table, struct base_err *err);
/* Prepares for a write by ringlet_cql. Inside BEGIN, and in a statement that writes a replicated
 * database or a file beside an embedded store, the write is deferred until the commit. */
BASE_MUST int vtabi_txn_prepare_cql_write(struct vtabi_site *site, struct base_err *err);
/* Call this after a CQL statement that may have written. If the site will get no xSync, but the
 * surrounding statement or transaction may change a database file, it syncs the store. It also
 * applies PRAGMA synchronous. */
BASE_MUST int vtabi_txn_finish_cql_write(struct vtabi_site *site, struct base_err *err);
/* Chooses how a conditional INSERT into the bound table is protected from concurrent ones. Returns
 * INVALID if the transaction cannot have the protection that the definition requires. Under
 * last-write-wins, only ON CONFLICT ABORT is protected. `conflict` is the result of
 * sqlite3_vtab_on_conflict(), and *flags receives a set of enum node_insert_flag. */
BASE_MUST int vtabi_txn_prepare_conditional_insert(const struct vtabi_table *table, int conflict,
                                                   unsigned *flags, struct base_err *err);
/* Returns CONDITION, with SQLite's message for a primary key of the bound table that exists. */
int vtabi_report_duplicate_key(const struct vtabi_table *table, struct base_err *err);
/* Call it before the first write to a table that the current transaction has created. SQLite sends
 * such a table no xBegin, and no xRollbackTo until it has seen a savepoint, which this
 * function brings about. Returns an SQLite result code. */
int vtabi_txn_begin_created(sqlite3_vtab *vtab);
/* Registers ringlet_enlist, an internal table through which a site joins the SQL transaction when
 * none of its tables is written. Returns an SQLite result code. */
int vtabi_txn_register_enlist_table(struct vtabi_host *host);
/* The transaction methods of the module, from xBegin to xRollbackTo. They return SQLite result
 * codes. */
int vtabi_txn_begin(sqlite3_vtab *vtab);
int vtabi_txn_sync(sqlite3_vtab *vtab);
int vtabi_txn_commit(sqlite3_vtab *vtab);
int vtabi_txn_rollback(sqlite3_vtab *vtab);
int vtabi_txn_savepoint(sqlite3_vtab *vtab, int level);
int vtabi_txn_release(sqlite3_vtab *vtab, int level);
int vtabi_txn_rollback_to(sqlite3_vtab *vtab, int level);

#endif
