/* Facts about the running statement that SQLite does not pass to a virtual table.
 *
 * SQLite does not report which statement is calling, so these functions read the text of the
 * statements that are running on the connection. Their results may select an optimization or a
 * refusal, but never rows or stored values (docs/design/sql.md, which lists the exceptions). Call
 * them from a virtual table method. */
#ifndef VTAB_SQLITE_STATEMENT_H
#define VTAB_SQLITE_STATEMENT_H

#include <sqlite3ext.h>
#include <stdbool.h>

#include "base/bytes.h"

/* Returns the number of statements that have been stepped and not yet finished or reset. */
unsigned vtabi_running_statement_count(sqlite3 *db);

/* Returns the text of the running statement that is most likely to be using `table`, or an empty
 * slice. The statement owns the text. This function runs no SQL. */
struct base_slice vtabi_find_caller(sqlite3 *db, const char *table);

/* Returns true if statements are running, and each is a SELECT that reads no table. */
bool vtabi_is_select_without_table(sqlite3 *db);

/* Returns true if exactly one statement is running, it only reads, and it has never been stepped
 * before. It has then returned no row. */
bool vtabi_is_first_step_of_query(sqlite3 *db);

/* Returns true if a running statement begins with these words, in any case. It runs no SQL. */
bool vtabi_is_running(sqlite3 *db, const char *words);

/* Returns true if a running statement has `name` without a preceding dot, or if an explicit
 * transaction, whose later statements may have it, is open or beginning. It runs no SQL. */
bool vtabi_may_use_unqualified(sqlite3 *db, const char *name);

/* Returns true if a running statement contains the word MAX or LIMIT. Sets *may_filter if one has
 * LIMIT, or WHERE after MAX. */
bool vtabi_may_stop_early(sqlite3 *db, bool *may_filter);

/* An estimate, from the caller's text, of how many rows the first SELECT on a table takes. */
struct vtabi_limit_guess {
    uint64_t rows; /* LIMIT plus OFFSET, 1 for max(), or else 0 */
    bool has_limit;
    unsigned condition_count; /* in WHERE and ON, other than the equalities of two columns */
};
/* Returns that estimate, with the current values of parameters. It runs no SQL. */
struct vtabi_limit_guess vtabi_guess_limit(sqlite3 *db, const char *table);

/* A view, or a trigger with the name of its table. */
struct vtabi_stored_sql {
    struct vtabi_stored_sql *next;
    bool is_trigger, is_searched;
    struct base_slice name, sql; /* in `bytes` */
    char bytes[];
};
/* Prepends to *list the views and triggers that a running statement can use. It costs a query on
 * each database in use. One that the authorizer protects is skipped, which sets *is_skipped.
 * Returns NOMEM on failure. The caller frees the list in any case. */
BASE_MUST int vtabi_list_stored_sql(sqlite3 *db, struct vtabi_stored_sql **list, bool *is_skipped);
void vtabi_free_stored_sql(struct vtabi_stored_sql *list);

struct vtabi_text_query {
    const char *table;
    bool includes_waiting; /* also visit the statements that seem to wait for the application */
    bool skips_stored;     /* the caller is known to use no view or trigger */
    /* Receives a text that is valid during the call. `statement` is NULL for a view or trigger. */
    void (*visit)(void *ctx, struct base_slice text, sqlite3_stmt *statement);
    void *ctx;
    bool has_stored;     /* is set if a view or trigger was visited */
    bool has_unreadable; /* is set if those of some database could not be listed */
    const struct vtabi_stored_sql *stored; /* private */
};
/* Visits the text of the statement that is reading the table, and those of the views and triggers
 * that it uses. Unless these are skipped, it costs a query on each database in use. Returns NOMEM
 * on failure. */
BASE_MUST int vtabi_visit_texts(sqlite3 *db, struct vtabi_text_query *query);
/* Returns the CREATE VIEW of the view that the token names. Returns an empty slice unless exactly
 * one is known. Only query->visit may call this function and use its result. */
struct base_slice vtabi_get_view_text(const struct vtabi_text_query *query,
                                      struct base_slice token);

enum vtabi_match {
    VTABI_MATCH_NONE,
    VTABI_MATCH_SOME,   /* several statements are running, and only some uses match */
    VTABI_MATCH_CALLER, /* all uses match, and therefore the caller's */
};
/* Compares each use of `table` by the running statements, their views and their triggers with the
 * query or subquery SELECT function(column) FROM table [WHERE ...], which may have aliases. The
 * clause must be a conjunction of `term_count` comparisons of names, literals and parameters, in
 * which BETWEEN counts twice. */
enum vtabi_match vtabi_match_aggregate(sqlite3 *db, const char *function, struct base_slice column,
                                       const char *table, int term_count);
/* Returns true if the application has not replaced the aggregate min(), or else max(). It prepares
 * a statement, and returns false if that fails. */
bool vtabi_is_builtin_extreme(sqlite3 *db, bool is_minimum);

/* Returns true if a running write contains a SELECT. */
bool vtabi_is_copying(sqlite3 *db);

enum vtabi_event { VTABI_EVENT_NONE, VTABI_EVENT_INSERT, VTABI_EVENT_UPDATE, VTABI_EVENT_DELETE };
/* Returns the kind of write that begins with this word. */
enum vtabi_event vtabi_parse_event(struct base_slice token);

enum vtabi_source {
    VTABI_SOURCE_NONE,     /* DEFAULT VALUES, or no INSERT */
    VTABI_SOURCE_POSITION, /* the INSERT lists no columns, and so supplies all visible ones */
    VTABI_SOURCE_VALUES,   /* INSERT INTO table(...) VALUES ... */
    VTABI_SOURCE_SELECT,   /* INSERT INTO table(...) SELECT ... */
};
/* The beginning of a write. The slices point into its text, and are empty for what it lacks. */
struct vtabi_write_head {
    enum vtabi_event event;
    bool has_with;
    struct base_slice policy; /* the word after OR */
    struct base_slice schema, target;
    enum vtabi_source source;
    struct base_slice columns; /* an INSERT's list of columns after the "(" */
};
/* Advances *text to the end of the target of a write and of an INSERT's list of columns. */
struct vtabi_write_head vtabi_parse_write_head(struct base_slice *text);
bool vtabi_lists_column(const struct vtabi_write_head *insert, struct base_slice column);

/* What the running write does to one table. All members are zero unless that table is its target.
 * The slices point into the statement's text, and are valid until the calling method returns. */
struct vtabi_write_facts {
    bool
        may_be_target; /* is also true for any table in an UPDATE or DELETE that begins with WITH */

    /* These four are false while several writes are running, because any may be the caller. */
    bool is_insert;
    bool is_direct; /* it is an INSERT, UPDATE or DELETE without WITH */
    /* It also has no subquery, join, second row or OR, and so opens at most one cursor. */
    bool is_simple;
    bool is_single_row_insert; /* of one VALUES tuple, or of a SELECT without FROM and UNION */

    /* These describe an INSERT that is writing its rows. */
    bool has_results;            /* it returns rows before it commits */
    struct base_slice returning; /* the text after RETURNING, or empty */
};

/* The writes that a connection has parsed. Zero-initialize it. Its members are private. */
struct vtabi_write_cache {
    struct vtabi_parsed_write {
        const char *sql; /* may have been freed */
        size_t len;      /* of the part that was read */
        uint64_t hash;
        bool has_results;
        struct base_slice target;
        struct vtabi_write_facts facts;
    } entries[31];
};

/* Classifies the write that is calling a method of `table`. The text is parsed once, but each call
 * visits all prepared statements of the connection to find it. This function runs no SQL. */
struct vtabi_write_facts vtabi_classify_write(sqlite3 *db, struct vtabi_write_cache *cache,
                                              const char *table);
/* Returns true if a RETURNING clause names the column, or if it is visible and has the item `*`. */
bool vtabi_may_return_column(struct base_slice clause, struct base_slice column, bool is_visible);

/* Returns the INSERT that sqlite3changeset_apply() has prepared for a table of the main database,
 * or NULL. It has one parameter for each column of the changeset, and need not be running. */
sqlite3_stmt *vtabi_find_changeset_insert(sqlite3 *db, const char *table);

/* Constructs whose collation sqlite3_vtab_collation() does not report. A bit mask. */
enum {
    VTABI_COLLATED_SUBQUERY = 1,  /* a IN (SELECT x COLLATE NOCASE ...) */
    VTABI_COLLATED_ROW_VALUE = 2, /* (a, b) IN (...) with COLLATE on either side */
    /* an explicit COLLATE BINARY, which SQLite reports just like a column's default collation */
    VTABI_COLLATED_BINARY = 4,
    VTABI_ROW_VALUE_IN = 8, /* (a, b) IN (...), which reports the collation of a for b too */
};
/* Sets *found to the constructs in the texts that vtabi_visit_texts() visits, and fails like it. */
BASE_MUST int vtabi_find_constructs(sqlite3 *db, const char *table, unsigned *found);

#endif
