/* The text of migrations: the statements that ringlet_alter takes, the changes that they make to a
 * definition, and the list of a table's SQL indexes (docs/design/schema.md). Results are allocated
 * in `arena`, and may borrow from the arguments. */
#ifndef MODEL_SQL_TEXT_ALTER_H
#define MODEL_SQL_TEXT_ALTER_H

#include "model/sql/text/definition.h"

/* An index as CREATE INDEX has declared it. */
struct sql_index {
    struct base_slice name;
    struct base_slice body; /* what follows the table's name, such as "(a, b DESC) WHERE a > 0" */
    bool is_unique;
    /* The remaining members follow from `body`. */
    const struct base_slice *columns; /* the name in each term; empty for an expression */
    size_t column_count;
    bool is_plain; /* it names one column, and says nothing else but ASC */
    struct sql_index *next;
};

enum sql_statement_kind {
    SQL_ADD_COLUMN,
    SQL_DROP_COLUMN,
    SQL_RENAME_COLUMN,
    SQL_RENAME_TABLE,
    SQL_SET_TTL, /* ALTER TABLE name SET ttl = value */
    SQL_CREATE_INDEX,
    SQL_DROP_INDEX,
};

/* A statement of ringlet_alter. Its names have no quotes, and end in NUL. */
struct sql_statement {
    enum sql_statement_kind kind;
    const char *schema, *table;         /* each is NULL if the statement does not name one */
    struct base_slice column, new_name; /* of the column to add, drop or rename */
    /* the definition of the column to add, or the token of a column's new name or of the ttl */
    struct base_slice text;
    struct sql_index index; /* DROP INDEX sets only the name */
    bool has_type;          /* the column to add has more than its name */
    bool is_conditional;    /* IF EXISTS or IF NOT EXISTS */
};

/* statement.c. */

/* Parses one statement. Returns SYNTAX, with SQLite's message, for any other text. */
BASE_MUST int sql_statement_parse(struct base_arena *arena, struct base_slice text,
                                  struct sql_statement *out, struct base_err *err);

/* Sets *out to the SQL indexes that `table` stores, oldest first. It omits those that are
 * malformed, or have lost a column through CQL. Returns NOMEM on failure. */
BASE_MUST int sql_indexes_read(struct base_arena *arena, const struct model_table *table,
                               struct sql_index **out, struct base_err *err);
/* Returns false if the stored form of such a list has no index of this name. */
bool sql_indexes_may_list(struct base_slice list, struct base_slice name);
/* Adds an index to the stored form of such a list. */
void sql_index_put(const struct sql_index *index, struct base_buf *out);
/* Returns the column that has this name in SQL, where case does not matter, or NULL. */
const struct model_column *sql_find_column(const struct model_table *table, struct base_slice name);
/* Returns INVALID if the name of a new column has a prefix that would hide it from SQL. */
BASE_MUST int sql_check_visible(const struct sql_declared_column *column, struct base_err *err);

/* rewrite.c. The functions that change a definition replace it with the result of parsing the new
 * text, and return the errors of sql_definition_parse(). */

/* Returns true if the body of an index refers to the column. */
bool sql_index_uses_column(const struct sql_index *index, struct base_slice name);
/* Adds the body of an index to `out`, with the token `new_name` for each such reference. */
void sql_index_put_renamed(const struct sql_index *index, struct base_slice name,
                           struct base_slice new_name, struct base_buf *out);

/* Makes a definition list exactly the columns that SQL sees in `table`, which CQL may have altered,
 * and their CHECKs. A CHECK that CQL has changed is written in CQL's syntax.
 * A definition without columns gets them all, and the primary key. */
BASE_MUST int sql_definition_complete(struct base_arena *arena, const struct model_schema *schema,
                                      const struct model_table *table,
                                      struct sql_definition *definition, struct base_err *err);
/* Replaces FLOAT by FLOAT4 where the column of `table` has 32 bits, as it does if CQL, a frame or
 * a release up to 0.5.0 has created it. The definition then yields the table's CQL types. */
BASE_MUST int sql_definition_spell_floats(struct base_arena *arena, const struct model_table *table,
                                          struct sql_definition *definition, struct base_err *err);
/* Makes a complete definition state the clustering order and the options that `table` has now, and
 * its own flags, in a normal form. It omits defaults, and the options that locate the table. */
BASE_MUST int sql_definition_update_options(struct base_arena *arena,
                                            const struct model_table *table,
                                            struct sql_definition *definition,
                                            struct base_err *err);
/* Replaces the definition's option ttl by one whose value is the token `value`. */
BASE_MUST int sql_definition_set_ttl(struct base_arena *arena, struct sql_definition *definition,
                                     struct base_slice value, struct base_err *err);
/* Adds the column that `text` defines after the last one. */
BASE_MUST int sql_definition_add(struct base_arena *arena, struct sql_definition *definition,
                                 struct base_slice text, struct base_err *err);
/* Gives a column the name in the token `new_name`, also in the constraints and in CLUSTERING ORDER.
 * If that is empty, removes the column and the table constraints that refer to it. */
BASE_MUST int sql_definition_rename(struct base_arena *arena, struct sql_definition *definition,
                                    struct base_slice name, struct base_slice new_name,
                                    struct base_err *err);
/* Returns true if a constraint outside the column's own definition refers to it. */
bool sql_definition_uses_column(const struct sql_definition *definition, struct base_slice name);

/* Adds the arguments for a CREATE VIRTUAL TABLE that had the arguments `own`, and now has the
 * columns and constraints of `stored`. */
void sql_definition_put_arguments(const struct sql_definition *stored,
                                  const struct sql_definition *own, struct base_buf *out);

struct sql_hash {
    char text[17]; /* in hexadecimal */
};
/* Returns a hash of the stored arguments. It ignores their order, case, quotes and spaces.
 * Tables store these values, so the function must not change. */
struct sql_hash sql_definition_hash(const struct sql_definition *definition);

#endif
