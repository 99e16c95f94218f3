/* Table definitions: the arguments of CREATE VIRTUAL TABLE, translated to CQL text and to the
 * properties that exist only in SQL.
 *
 * A definition with columns is in the definition form, and one that only names an existing CQL
 * table is in the attach form. */
#ifndef MODEL_SQL_TEXT_DEFINITION_H
#define MODEL_SQL_TEXT_DEFINITION_H

#include "base/arena.h"
#include "base/container/hash_table.h"
#include "model/schema/constraint.h"
#include "model/type/type.h"

enum sql_default_kind {
    SQL_DEFAULT_NONE,
    SQL_DEFAULT_CONSTANT,
    SQL_DEFAULT_CURRENT_TIMESTAMP,
    SQL_DEFAULT_CURRENT_DATE,
    SQL_DEFAULT_CURRENT_TIME,
    SQL_DEFAULT_UUID,       /* (ringlet_uuid()) */
    SQL_DEFAULT_TIMEUUID,   /* (ringlet_timeuuid()) */
    SQL_DEFAULT_EXPRESSION, /* any other expression, which only release 0.5.0 evaluates */
};

/* Returns true if the rows of one statement or frame cannot share the value of such a default. */
static inline bool sql_default_varies_by_row(enum sql_default_kind kind)
{
    return kind >= SQL_DEFAULT_UUID;
}

/* A column's DEFAULT clause. */
struct sql_default {
    enum sql_default_kind kind;
    struct model_sql_value constant; /* for SQL_DEFAULT_CONSTANT; never NULL */
    char uuid[37]; /* for the two kinds of UUID: the text that the writer has chosen for its row */
};

/* One term of a CHECK in SQLite's syntax. The schema enforces it; this record only names it. */
struct sql_check {
    struct model_check_term term;
    struct base_slice label; /* the name of the constraint, or else its expression */
    struct sql_check *next;
};

/* How the values of a column appear in SQL. */
enum sql_format {
    SQL_FORMAT_STANDARD, /* as model_value_to_sql() returns them */
    SQL_FORMAT_DATETIME, /* a timestamp that has SQLite's format and NUMERIC affinity */
    SQL_FORMAT_NUMBER,   /* a decimal or double that is INTEGER or REAL, by NUMERIC affinity */
    SQL_FORMAT_BLOB,     /* a vector of floats that is a BLOB (vtab/sqlite/vector.h) */
};

/* A user column as it is declared to SQLite. */
struct sql_declared_column {
    struct base_slice name; /* in CQL */
    const char *sql_type;   /* sql_storage_class() of its CQL type */
    const char *collation;
    /* `name` in the case in which a definition wrote it, or the alias that distinguishes it from
     * another column in SQL, or empty */
    struct base_slice written_name;
    bool is_vector;  /* its type is vector<float, n> */
    int blob_column; /* declared index of the hidden column NAME_blob, or 0 */
    /* The remaining members come from a definition. They are zero for other columns. */
    struct base_slice source_type;  /* the type in the text of the definition */
    struct base_slice written_type; /* the type to declare instead of `sql_type`, or empty */
    enum sql_format format;
    size_t key_position; /* its place in the primary key, counted from 1; 0 outside the key */
    bool is_sql_key;     /* SQLite knows this column, instead of a hidden one, as the primary key */
    bool is_not_null;
    bool is_hidden;   /* SELECT *, and an INSERT without a list of columns, omit it */
    bool is_integer;  /* its type is spelled INTEGER, so as the key it sets last_insert_rowid() */
    bool is_replaced; /* CQL has dropped it, and the table's column of that name is a new one */
    uint8_t metric;   /* the enum model_metric of distance_metric=, which declares an index */
    struct sql_default default_value;
    bool has_check; /* in the syntax of either language */
    struct sql_check *checks;
    struct base_slice cql_check;   /* the text of its CHECK in CQL's syntax, or empty */
    const struct model_type *type; /* the result of sqli_parse_type() */
    int precision;                 /* the first number in the size of the type, or 0 */
    size_t cql_end;                /* for the parser: where the column's CQL text ends */
};

/* Returns the first of column->checks that has this term, or NULL. */
const struct sql_check *sql_find_check(const struct sql_declared_column *column,
                                       const struct model_check_term *term);

/* Returns the name by which SQL knows the column. */
static inline struct base_slice sql_get_column_name(const struct sql_declared_column *column)
{
    return column->written_name.len ? column->written_name : column->name;
}

/* One argument of CREATE VIRTUAL TABLE. */
struct sql_element {
    enum { SQL_ELEMENT_OPTION, SQL_ELEMENT_COLUMN, SQL_ELEMENT_CONSTRAINT } kind;
    struct base_slice text; /* without comments */
    bool is_stored;         /* it is a part of sql_definition.stored_text */
    struct sql_element *next;
};

/* The parsed arguments of CREATE VIRTUAL TABLE. */
struct sql_definition {
    struct base_slice arguments;       /* the text that was parsed */
    struct base_slice keyspace, table; /* the CQL names */
    struct base_slice node_spec;       /* the option node=; empty if absent */
    /* The column definitions and the table options in CQL. */
    struct base_slice columns, with;
    /* The parser skips the clauses that only release 0.5.0 supported, so that its tables still
     * connect. `removed_constraint` names a UNIQUE, a generated column or a CHECK that CQL cannot
     * express; the definition can then neither create nor write a table. `generator_error` is the
     * message for AUTOINCREMENT or a DEFAULT expression, which only prevent the creation of a new
     * table. Each is NULL if there is no such clause. */
    const char *removed_constraint, *generator_error;
    /* The text to store with the CQL table: the arguments without comments, and without the options
     * that concern only the virtual table. It is empty if that is not valid UTF-8. */
    struct base_slice stored_text;
    /* An error message about the first text that has no effect, or NULL. Earlier releases accepted
     * such text, so only a new definition is refused because of it. */
    const char *ignored_text_error;
    struct sql_declared_column *declared; /* the columns in the order of the definition */
    int column_count;
    struct base_hash_table by_name; /* of struct sqli_column_place, with the names as parsed */
    struct sql_element *elements;   /* all arguments, in order */
    bool attach;                    /* attach form, as in ringlet(lab.readings) */
    bool names_table;        /* `table` was specified, not taken from the virtual table's name */
    bool omits_keyspace;     /* `keyspace` is an attached database's name, or empty */
    bool long_names_only;    /* hidden columns have only their long names */
    bool allows_filtering;   /* allow_filtering=1 */
    bool last_write_wins;    /* last_write_wins=1 */
    bool rejects_duplicates; /* the primary key has ON CONFLICT ABORT */
};

/* The format of the error for a constraint such as sql_definition.removed_constraint. */
#define SQL_CONSTRAINT_REFUSAL                                                                     \
    "a partitioned table cannot have %s; remove it, or use an ordinary table (CREATE TABLE)"
/* The alternatives to a generated INTEGER PRIMARY KEY. */
#define SQL_KEY_ADVICE                                                                             \
    "use a time UUID (TIMEUUID DEFAULT (ringlet_timeuuid())), or an ordinary table"

/* Parses the arguments of xCreate or xConnect. Everything in *out is allocated in `arena`. Returns
 * SYNTAX for malformed text, and INVALID for an option or constraint that is not supported. */
BASE_MUST int sql_definition_parse(struct base_arena *arena, int argc, const char *const *argv,
                                   struct sql_definition *out, struct base_err *err);
/* Works like sql_definition_parse() for untrusted text that must list columns. */
BASE_MUST int sql_definition_parse_columns(struct base_arena *arena, struct base_slice text,
                                           struct sql_definition *out, struct base_err *err);
/* Parses the definition that `table` stores. *out has no columns if there is none, or after an
 * error. Returns INVALID, with the remedy, if the text is not a valid definition. */
BASE_MUST int sql_definition_parse_stored(struct base_arena *arena, const struct model_table *table,
                                          struct sql_definition *out, struct base_err *err);
/* Returns true if the definition that `table` stores takes the place of every other, because SQL
 * has altered it, or CQL has dropped a column and added it again. */
bool sql_is_altered(const struct model_table *table);
/* Returns true if `wanted` is the definition of such a table, or once was. */
bool sql_definition_is_known(const struct sql_definition *wanted,
                             const struct sql_definition *stored, const struct model_table *table);
/* Returns the options allow_filtering and short_names as a static string, if they are not the
 * defaults. The stored definition omits them. */
const char *sql_definition_get_own_options(const struct sql_definition *definition);
/* Returns the column of `table` that a definition's column describes, or NULL. */
const struct model_column *sql_find_listed_column(const struct model_table *table,
                                                  const struct sql_declared_column *listed);
/* Returns EXISTS unless `wanted` agrees with `stored`, the definition of `table`, in its column
 * names and constraints. It may describe the table before or after any ALTER TABLE. CQL
 * types and options are not compared, except that `wanted` must not omit a stored ttl. */
BASE_MUST int sql_definition_compare(const struct sql_definition *wanted,
                                     const struct sql_definition *stored,
                                     const struct model_table *table, struct base_err *err);
/* Returns the column's place in the primary key, counted from 1, or 0 if it is outside the key. */
size_t sql_get_key_position(const struct model_table *table, const struct model_column *column);
/* Returns a column of the definition, or NULL. A key column is identified by its position, because
 * CQL can rename it, and any other by its name. */
const struct sql_declared_column *
sql_definition_find_column(const struct sql_definition *definition, struct base_slice name,
                           size_t key_position);
/* Sets *columns to the definition's columns in CQL, allocated in `arena`. Unlike in
 * definition->columns, the user-defined types of its keyspace take precedence over SQLite's type
 * names. Use this text to create the CQL table. */
BASE_MUST int sql_definition_resolve_types(struct base_arena *arena,
                                           const struct sql_definition *definition,
                                           const struct model_schema *schema,
                                           struct base_slice *columns, struct base_err *err);
/* Appends a "did you mean" suggestion to an error about a misspelled type, option, column, keyspace
 * or table. It considers the words of the message that follow a quote or a dot. `schema` may be
 * NULL. */
void sql_definition_suggest_spelling(const struct sql_definition *definition,
                                     const struct model_schema *schema, struct base_err *err);

/* Returns the SQL type for a CQL type: "INTEGER", "REAL", "BLOB" or "TEXT". */
const char *sql_storage_class(const struct model_type *type);
/* Returns true if every value of the type can be restored byte for byte from its SQL value. Only
 * such a column can be the primary key that SQLite passes to xUpdate to identify a row. */
bool sql_can_identify_row(const struct model_type *type);

/* The time in UTC as "YYYY-MM-DD HH:MM:SS", shared by the defaults of one row. Zero-initialize
 * it. */
struct sql_current_time {
    char text[20];
};
/* Sets *out to the value of a default, which is NULL for SQL_DEFAULT_NONE and for an expression.
 * If the default needs the time and `now` is not set yet, sets it from `now_s`, in seconds since
 * 1970. *out borrows from `clause` or `now`. */
void sql_default_evaluate(const struct sql_default *clause, int64_t now_s,
                          struct sql_current_time *now, struct model_sql_value *out);

/* The collation of DATETIME columns. It orders like that of timestamps. */
#define SQL_DATETIME_COLLATION "ringlet_datetime"
/* Returns true if the type's values are TEXT in SQL and have a collation other than BINARY. */
bool sql_has_collation(const struct model_type *type);
/* Returns the name of the collation for columns of this type, as a static string: "ringlet_date",
 * for example, or "BINARY" if the type has none. */
const char *sql_collation_name(const struct model_type *type);

#endif
