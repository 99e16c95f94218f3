/* The INSERT statements that may be calling xUpdate.
 *
 * SQLite passes an omitted column as NULL, and reports OR ABORT like a plain INSERT, so only the
 * text tells what an INSERT names. It does not report which trigger is running either, so all
 * INSERTs that the running statement can reach are candidates. */
#ifndef VTAB_SQLITE_INSERTS_H
#define VTAB_SQLITE_INSERTS_H

#include "vtab/sqlite/statement.h"

struct vtabi_insert_search {
    const char *schema, *table;
    /* Receives each INSERT into the table. Its slices are valid during the call. */
    void (*visit)(void *ctx, const struct vtabi_write_head *insert);
    void *ctx;
    bool is_direct;  /* is set if the statement itself is such an INSERT */
    size_t text_len; /* is set to the length of the prefix of its text that decided the result */
    bool has_unreadable; /* is set if the triggers of some database could not be listed */
};
/* Visits a running write if it inserts into the table, and otherwise the INSERTs of the triggers
 * that it can fire. The latter costs a query on each database. Returns NOMEM on failure. */
BASE_MUST int vtabi_find_inserts(sqlite3_stmt *statement, struct vtabi_insert_search *search);

#endif
