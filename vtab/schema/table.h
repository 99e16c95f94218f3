/* Virtual tables, and their correspondence to CQL tables.
 *  - table: a connected virtual table.
 *  - binding: the mapping from a table's declared columns to one schema snapshot. A cursor holds a
 *    reference to the binding it started with, so a schema change never frees memory that it uses.
 *
 * Both belong to one connection, whose mutex serializes access to them.
 *
 * A declared index is a column's position in the table as it is declared to SQLite. User columns
 * are those of the CQL table; the others are hidden. The hidden column ringlet_key holds a row's
 * encoded partition key and clustering key, and is the primary key that SQLite sees, unless the
 * definition has a key of one column that can take its place. A table in the definition form lists
 * its columns in CREATE VIRTUAL TABLE, whereas one in the attach form only names an existing CQL
 * table. */
#ifndef VTAB_SCHEMA_TABLE_H
#define VTAB_SCHEMA_TABLE_H

#include "base/arena.h"
#include "model/row/read.h"
#include "model/schema/sql_definition.h"
#include "model/sql/column.h"
#include "model/sql/text/definition.h"
#include "model/type/key.h"
#include "model/type/type.h"
#include "vtab/connection/host.h"
#include "vtab/connection/slow_log.h"
#include "vtab/sqlite/collation.h"
#include "vtab/sqlite/update_from.h"

struct vtabi_binding {
    unsigned refs;
    struct model_schema *schema;     /* the snapshot; the binding holds a reference */
    const struct model_table *table; /* the CQL table in `schema` */
    /* by declared index, up to the last user column; NULL if it is hidden or was dropped */
    const struct model_column **columns;
    const struct model_type **sql_types; /* column id → SQL type (model/sql/time.h) */
    int *partition;                      /* declared index of each partition key column */
    int *clustering;                     /* declared index of each clustering column */
    int *declared_by_id;                 /* column id → declared index, or -1 */
    uint32_t id_count;                   /* length of `declared_by_id` */
    int *cells; /* declared indices of static and regular columns, ascending by column id */
    int cell_count;
    bool is_strict;                /* see sql_is_strict() */
    bool has_static;               /* one of the declared columns is static */
    bool has_unusable_constraints; /* vtabi_load_constraints() fails, and so do writes */
    bool has_undeclared;           /* the CQL table has a regular column that is not declared */
    /* Identifies the primary key's columns, types and order; never 0. Plans depend on these. */
    uint64_t key_layout;
    struct admin_replicas
        *replicas;           /* for EXPLAIN QUERY PLAN; NULL if not fetched or unavailable */
    bool replicas_requested; /* fetching `replicas` has been tried */
};

/* Returns the check for the new values and the operands of a column that has this format. SQLite
 * compares a column of numbers correctly, so that needs no strict one. */
static inline model_sql_check *vtabi_get_value_check(const struct vtabi_binding *binding,
                                                     enum sql_format format)
{
    return binding->is_strict && format != SQL_FORMAT_NUMBER ? model_sql_check_strictly
                                                             : model_sql_check_value;
}

/* The hidden columns, which let SQL access query options and row metadata. Each has a unique long
 * name (ringlet_ttl). It also has a short name (ttl), unless a column of the table has that name or
 * the definition specifies short_names='no'. */
enum vtabi_hidden_column {
    VTABI_ALLOW_FILTERING,
    VTABI_CONSISTENCY,
    VTABI_TTL,
    VTABI_WRITETIME,
    /* Only a table with a vector of floats has the following kinds. */
    VTABI_K,
    VTABI_EFFORT,
    VTABI_DISTANCE,
    VTABI_HIDDEN_KINDS
};
enum { VTABI_HIDDEN_NAMES = 2 };

struct vtabi_table {
    sqlite3_vtab base; /* must be first */
    struct vtabi_host *host;
    struct vtabi_table *next;
    struct vtabi_site *site; /* resolved at first use */
    bool may_use_site;       /* vtabi_check_access has passed */
    bool is_direct_only;     /* declared SQLITE_VTAB_DIRECTONLY; `site` is then never NULL */
    /* The site for which the table was declared SQLITE_VTAB_INNOCUOUS, which lets an untrusted
     * schema's views and triggers use it, or NULL. */
    const struct vtabi_site *innocuous_site;
    struct vtabi_binding *binding;
    char *schema, *name;                /* the SQLite database and table names */
    struct base_arena arena;            /* holds the parsed definition */
    struct base_arena constraint_arena; /* in the attach form, holds the stored definition */
    /* The definition, until vtabi_store_definition() has tried to store it; otherwise empty. */
    struct base_slice definition_to_store;
    struct base_slice definition_declared; /* the stored text that declared an attached table */
    struct base_slice keyspace, cql_name;
    /* the option node='…', which is a directory or a cluster's URL; empty if absent */
    struct base_slice node_spec;
    /* An owned table belongs to its definition (owned.c), and is found by `id`. */
    bool is_owned;
    bool has_other_key; /* it found a table by name whose primary key is not the definition's */
    struct base_uuid id;
    bool is_anonymous; /* it lists columns, and names neither a keyspace nor a table */
    bool is_mirrored;  /* it is in a database that mirrors a keyspace (mirror.h) */
    /* The module through which views and triggers use this instance, or NULL (aliases.h). */
    struct vtabi_alias *alias;
    bool is_temporary; /* in temp, and kept in the temporary store by default */
    bool is_renamable; /* the definition names the CQL table, so RENAME is allowed */
    bool attached;     /* attach form; a shadow table records the columns */
    /* It takes its constraints from the stored definition, as the attach form always does. */
    bool follows_stored;
    bool is_new;           /* this connection has run its CREATE, and committed no write to it */
    bool was_copied;       /* a transaction that writes has scanned it */
    bool was_altered;      /* SQLite was given the columns of an altered table */
    bool is_outdated;      /* the table has been altered since SQLite was given its columns */
    bool long_names_only;  /* short_names='no' */
    bool allows_filtering; /* allow_filtering=1 */
    /* last_write_wins=1 is in the arguments; or in them or the stored definition */
    bool declares_last_write_wins, last_write_wins;
    bool rejects_duplicates;              /* the primary key has ON CONFLICT ABORT */
    struct vtabi_usage write_usage;       /* of the current transaction (vtab/module.c) */
    const char *removed_constraint;       /* that of the arguments (struct sql_definition) */
    bool has_not_null;                    /* some column is NOT NULL */
    struct sql_declared_column *declared; /* the user columns with their types and collations */
    int column_count;                     /* number of user columns */
    int first_user_column;                /* declared index of the first user column */
    /* declared index of the hidden column that tells an UPDATE what the scan read: the row's state
     * (vtabi_row_put_state()), followed in UPDATE ... FROM by its image
     * (vtab/sqlite/update_from.h) */
    int row_image_column;
    /* declared index of the user column that SQLite knows as the primary key, or -1 */
    int sql_key_column;
    /* declared index of ringlet_key_hex, which is the primary key in all other tables, or -1 */
    int hex_key_column;
    int row_key_column;                                 /* declared index of ringlet_key */
    int hidden[VTABI_HIDDEN_KINDS][VTABI_HIDDEN_NAMES]; /* declared indexes; -1 if absent */
    struct base_slice allow_filtering_name;             /* "allow_filtering" or its long name */
    /* The table takes part in its site's transaction, and has been written in it. */
    bool joined, wrote;
    unsigned rerun_count;     /* of the running statement, after conflicts */
    bool has_statement_write; /* xUpdate has been called since xBegin or xSavepoint */
    bool has_warned;          /* that its writes are dated ahead of the clock */
    bool may_write;           /* the read-only check passed for the current transaction */
    unsigned sync_round;      /* the site's `sync_round` at this table's last xSync, or 0 */
    /* the host's `plan_count` when no changeset was being applied to the table */
    uint64_t plan_count_without_changeset;
    /* The rows that the connection has written in all, their number when it last had the sizes
     * refreshed, and whether a join was planned since then (vtab/plan/cost.h). */
    uint64_t written_rows, sized_rows;
    bool is_in_join;
    uint64_t first_plan_id;  /* the latest vtabi_plan.first_id */
    bool has_rowid_plan;     /* xFilter is failing for a VTABI_PLAN_REFUSED */
    bool has_filtering_plan; /* the cost of some plan has depended on ringlet_allow_filtering() */
    int scan_consistency;    /* level of the latest scan, which the writes that follow it inherit */
    /* The name of a dropped column that the latest statement has read as NULL, or else NULL. */
    const struct base_slice *dropped_column_read;
    /* Whether an UPDATE ... FROM has started writing since the latest scan, and the rows it has
     * updated. */
    bool in_update_from;
    struct vtabi_key_set updated_keys;
    /* keys to which UPDATE OR REPLACE has moved rows since that scan */
    struct vtabi_key_set replaced_keys;
    /* The transaction's reads of counters, other than the one from which an UPDATE computes an
     * increment (vtabi_txn_note_counter_read()). */
    int64_t counter_reads;
    /* What UPDATE has added to each static counter since the latest scan, by partition. */
    struct vtabi_key_set static_increments;
    struct vtabi_writer *writer; /* in the same allocation (vtab/write/write.h) */
    /* Whether the ordered queries of a shape (vtabi_plan.shape) have had a hidden LIMIT. Entries
     * are never evicted, so that each makes SQLite prepare its statements again at most twice. */
    struct vtabi_limit_note {
        uint32_t shape; /* 0 if the entry is free */
        bool has_limit;
    } limit_notes[32];
    struct vtabi_handle *spare_cursor;  /* a closed cursor, reused to avoid allocation */
    struct vtabi_handle *newest_cursor; /* the most recently opened cursor, while it is open */
};

/* define.c: declarations. */

/* Returns true if the column, which may be NULL, is the table's whole primary key and can identify
 * its rows in xUpdate. */
bool vtabi_can_be_sql_key(const struct model_table *schema, const struct model_column *column);
/* Returns true if SQLite compares and returns values of `type` correctly under this declaration. */
bool vtabi_is_declared_as(const struct sql_declared_column *declared,
                          const struct model_type *type);
/* Returns EXISTS, with the difference, unless a new definition may use `found`, an existing table
 * in `schema`. The definition's columns must have been translated for that snapshot. */
BASE_MUST int vtabi_check_definition(const struct vtabi_table *table,
                                     const struct sql_definition *definition,
                                     const struct model_schema *schema,
                                     const struct model_table *found, struct base_err *err);
/* Returns CONFLICT, and sets table->is_outdated, if `found` has other columns than the table has
 * declared, because it has been altered, or restored from a backup that precedes an alteration. */
BASE_MUST int vtabi_check_declared_columns(struct vtabi_table *table,
                                           const struct model_table *found, struct base_err *err);
/* Gives the table the constraints that the CQL table of `binding` stores, if it is in the attach
 * form or that table has been altered. After an error, which is INVALID or NOMEM, it has none.
 * Otherwise only verifies that no declared CHECK has been lost. It also returns INVALID if either
 * definition has a removed constraint. */
BASE_MUST int vtabi_load_constraints(struct vtabi_table *table, const struct vtabi_binding *binding,
                                     struct base_err *err);
/* Stores table->definition_to_store if the CQL table has no definition and the connection may
 * write, and returns true if it has done so. The site must be open. The function does nothing while
 * the site has a transaction or a scan, and only logs failures. */
bool vtabi_store_definition(struct vtabi_table *table);
/* Does the same for all tables of the database `schema` that use the site. */
void vtabi_store_definitions(const struct vtabi_site *site, const char *schema);
/* Creates the vector indexes that a new definition declares, unless its CQL table has them. Returns
 * EXISTS if one of them has another metric, or the error of CREATE INDEX. */
BASE_MUST int vtabi_create_declared_indexes(const struct vtabi_table *table, struct base_err *err);
/* Returns the CQL statement that creates such an index for a column of `found`, or NULL if memory
 * is exhausted. The caller frees it with sqlite3_free(). */
char *vtabi_format_vector_index(const struct model_table *found,
                                const struct sql_declared_column *declared);
/* Returns the kind of the column with this declared index, or VTABI_HIDDEN_KINDS if it has none. */
enum vtabi_hidden_column vtabi_get_hidden_kind(const struct vtabi_table *table, int column);
/* Returns true for a hidden column that says how to read, and restricts no rows. */
bool vtabi_is_option_column(const struct vtabi_table *table, int column);
/* Returns the declared index of the column with this name in SQL, or -1. Both names of a hidden
 * column yield the first. Whatever may name ringlet_key or a NAME_blob yields the former. */
int vtabi_find_column(const struct vtabi_table *table, struct base_slice name);
/* Declares table->declared and the hidden columns to SQLite, and sets the table's column
 * indexes. Sets the `written_name` of columns that need an alias in SQL. */
BASE_MUST int vtabi_declare_table(struct vtabi_table *table, struct base_err *err);

/* define.c: the shadow table NAME_columns, which records the declared columns of a table in the
 * attach form. For a table that has none, these functions do nothing. They return EXISTS if another
 * object has the name that the shadow table needs. */

struct vtabi_shadow {
    struct sql_declared_column *columns; /* in the table's arena */
    int count;                           /* 0 if there is no shadow table */
    bool lacks_collations;               /* written by release 0.2.0; BINARY is assumed */
    bool has_definition;                 /* some column was declared by a stored definition */
};
/* Returns the declarations of the columns of `found`, in the table's arena, and sets its
 * `column_count`. Returns NULL if memory is exhausted. The `recorded` columns of the definition or
 * the shadow table come first. If the table `may_be_replaced` since its definition was checked, the
 * listed types take precedence, so that binding reports any difference. */
struct sql_declared_column *
vtabi_list_columns(struct vtabi_table *table, const struct model_schema *schema,
                   const struct model_table *found, struct sql_definition definition,
                   const struct vtabi_shadow *recorded, bool may_be_replaced);
BASE_MUST int vtabi_shadow_create(const struct vtabi_table *table, struct base_err *err);
BASE_MUST int vtabi_shadow_read(struct vtabi_table *table, struct vtabi_shadow *out,
                                struct base_err *err);
/* Renames the shadow table to match `name`, the new name of the virtual table. */
BASE_MUST int vtabi_shadow_rename(const struct vtabi_table *table, const char *name,
                                  struct base_err *err);
BASE_MUST int vtabi_shadow_drop(const struct vtabi_table *table, struct base_err *err);

/* binding.c. */

/* Returns true if the virtual table finds `found` by its ID rather than by its name. */
bool vtabi_table_is_found_by_id(const struct vtabi_table *table, const struct model_table *found);
/* Looks the table up in the node's current schema, and refreshes the schema from the cluster before
 * it returns NOTFOUND. The caller releases *schema in any case. */
BASE_MUST int vtabi_table_look_up(const struct vtabi_table *table, struct model_schema **schema,
                                  const struct model_table **found, struct base_err *err);
/* Opens the table's site and binds the table to the current schema. Returns CLOSED after a fork,
 * NOTFOUND if the CQL table does not exist, STALE if it no longer matches the declaration, or the
 * error from opening the site. */
BASE_MUST int vtabi_table_bind(struct vtabi_table *table, struct base_err *err);
/* Binds the table for xBestIndex, as vtabi_table_bind() does. If the cluster cannot be opened, the
 * rest of the statement gets the same error without waiting again. */
BASE_MUST int vtabi_table_bind_for_plan(struct vtabi_table *table, struct base_err *err);
/* Returns what the running statement writes to the table. */
static inline struct vtabi_write_facts vtabi_table_classify_write(const struct vtabi_table *table)
{
    return vtabi_classify_write(table->host->db, &table->host->writes, table->name);
}
/* Returns the connected table of this name that is no alias, or NULL. */
struct vtabi_table *vtabi_table_find(struct vtabi_host *host, const char *schema, const char *name);
struct vtabi_binding *vtabi_binding_acquire(struct vtabi_binding *binding);
void vtabi_binding_release(struct vtabi_binding *binding);
/* Returns the type by which the values of a column of the binding are converted to and from SQL. */
static inline const struct model_type *vtabi_get_sql_type(const struct vtabi_binding *binding,
                                                          const struct model_column *column)
{
    return binding->sql_types[column->id];
}
/* Returns the declaration of a column of the table's current binding, which must be declared. */
const struct sql_declared_column *vtabi_get_declaration(const struct vtabi_table *table,
                                                        const struct model_column *column);
/* Returns the SQL name of the user column with this declared index, without the table's name. */
struct base_slice vtabi_column_name(const struct vtabi_table *table, int column);

#endif
