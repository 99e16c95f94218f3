/* Abstract syntax tree of CQL. It records a statement as written, before any name is resolved. All
 * nodes live in the arena passed to cql_parse(), and slices point into that arena or into the
 * statement's text. Lists are singly linked in source order. */
#ifndef CQL_CORE_AST_H
#define CQL_CORE_AST_H

#include "base/bytes.h"

struct cql_statement;

#define CQL_TEXT_LEN_MAX (256u << 20) /* bytes; the size of the largest protocol frame */

/* The two predicates below depend on this order, so a new kind goes among those of its class. */
enum cql_statement_kind {
    CQL_CREATE_KEYSPACE,
    CQL_ALTER_KEYSPACE,
    CQL_DROP_KEYSPACE,
    CQL_CREATE_TABLE,
    CQL_ALTER_TABLE,
    CQL_DROP_TABLE,
    CQL_CREATE_TYPE,
    CQL_ALTER_TYPE,
    CQL_DROP_TYPE,
    CQL_TRUNCATE,
    CQL_USE,
    CQL_CREATE_INDEX,
    CQL_DROP_INDEX,
    CQL_CREATE_VIEW,
    CQL_ALTER_VIEW,
    CQL_DROP_VIEW,
    CQL_COMMENT,
    CQL_SECURITY_LABEL,
    CQL_SELECT,
    CQL_INSERT,
    CQL_UPDATE,
    CQL_DELETE,
    CQL_BATCH,
    CQL_TRANSACTION,
    CQL_CREATE_ROLE,
    CQL_ALTER_ROLE,
    CQL_DROP_ROLE,
    CQL_LIST_ROLES,
    CQL_GRANT_ROLE,
    CQL_REVOKE_ROLE,
    CQL_GRANT,
    CQL_REVOKE,
    CQL_LIST_PERMISSIONS,
    CQL_DESCRIBE,
    /* parsed but unsupported (functions, triggers, …); rejected with its name and a reason */
    CQL_UNSUPPORTED,
};
#define CQL_STATEMENT_KIND_COUNT (CQL_UNSUPPORTED + 1)

/* Returns true for the statements that change the schema, and for TRUNCATE and USE. */
static inline bool cql_is_ddl_statement(enum cql_statement_kind kind)
{
    return kind <= CQL_SECURITY_LABEL;
}
/* Returns true for the statements that change or list roles and permissions. */
static inline bool cql_is_role_statement(enum cql_statement_kind kind)
{
    return kind >= CQL_CREATE_ROLE && kind <= CQL_LIST_PERMISSIONS;
}

/* A name with an optional keyspace. keyspace.data is NULL if the name is unqualified. */
struct cql_name {
    struct base_slice keyspace, name;
};

/* Terms. */

/* A term is any expression that denotes a value: the right side of an operator, an item of VALUES,
 * the value in SET, a selector or a property value. Selectors and values use the same tree so that
 * they share analysis and evaluation (cql/expr/expr.h). Analysis decides which kinds are allowed in
 * which position. */
enum cql_term_kind {
    CQL_TERM_STRING,
    CQL_TERM_INTEGER,
    CQL_TERM_FLOAT, /* includes NaN, Infinity and -Infinity */
    CQL_TERM_BOOLEAN,
    CQL_TERM_DURATION,
    CQL_TERM_UUID,
    CQL_TERM_BLOB,
    CQL_TERM_WORD, /* an unquoted word as a property value (ALWAYS, ttl); never occurs in DML */
    CQL_TERM_NULL,
    CQL_TERM_BIND,  /* ? or :name; `number` is its position from 0, `text` its name or empty */
    CQL_TERM_MAP,   /* {k: v, …} or {}; `items` alternates keys and values */
    CQL_TERM_SET,   /* {v, …}, never empty */
    CQL_TERM_LIST,  /* [v, …], a list or a vector */
    CQL_TERM_TUPLE, /* (v, …); with one item, a parenthesized expression */
    /* {field: v, …}, never empty. `items` holds the values, each with its name in `field`. In a
     * selector this may instead be a map whose keys are columns. */
    CQL_TERM_UDT,
    /* f(args). `name` is the function (including token, writetime, ttl and count) and `items` holds
     * the arguments. */
    CQL_TERM_CALL,
    CQL_TERM_STAR,      /* the argument of count(*) */
    CQL_TERM_CAST,      /* CAST(item AS type); `text` is the type */
    CQL_TERM_TYPE_HINT, /* (type) item; `text` is the type */
    CQL_TERM_BINARY,    /* `items` holds the left and right operands of `op` */
    CQL_TERM_NEGATE,    /* -item */
    CQL_TERM_COLUMN,    /* a column reference; `text` is its name */
    CQL_TERM_FIELD,     /* item.field of a UDT; `text` is the field name. ks.f(…) is a CALL. */
    CQL_TERM_ELEMENT,   /* first_item[second_item] */
    CQL_TERM_SLICE, /* item[from .. to]; an omitted bound is a CQL_TERM_NULL with empty `text` */
};

/* Maximum nesting depth of a term. The parser rejects deeper terms, so code may recurse over
 * them. */
#define CQL_TERM_DEPTH_MAX 128

struct cql_term {
    enum cql_term_kind kind;
    /* a STRING without its quotes, NULL as written; other kinds as described above */
    struct base_slice text;
    struct cql_name name;    /* CALL: the function */
    char op;                 /* BINARY: + - * / % */
    uint32_t number;         /* BIND: the bind marker's position */
    uint32_t depth;          /* number of term levels below this one */
    struct base_slice field; /* in an item of a UDT literal: the field name */
    uint32_t item_count;
    struct cql_term *items; /* child terms, linked by `next` */
    struct cql_term *next;
    /* The term as written ("count(*)", "a + 1"), for result column names and error messages. May be
     * empty for literals. */
    struct base_slice source;
};

/* A "name = value" option of a WITH clause. */
struct cql_property {
    struct base_slice name; /* lower case */
    const struct cql_term *value;
    struct cql_property *next;
};

/* The definition of a table column or of a UDT field. */
struct cql_column_def {
    struct base_slice name;
    struct base_slice type; /* source text, in the syntax of model_type_parse() */
    bool is_static, is_primary_key;
    /* The CALL after MASKED WITH, without the column argument, or NULL. DEFAULT is parsed as
     * mask_default(). */
    const struct cql_term *mask;
    struct cql_constraint *constraints; /* NOT NULL and the terms of CHECK, or NULL */
    struct cql_column_def *next;
};

/* An element of a name list, as in PRIMARY KEY (name, …), name DESC, RENAME name TO other, or DROP
 * name. */
struct cql_name_item {
    struct base_slice name, other;
    bool descending;
    struct cql_name_item *next;
};

enum cql_alter {
    CQL_ALTER_NONE,
    CQL_ALTER_ADD,
    CQL_ALTER_DROP,
    CQL_ALTER_RENAME,
    CQL_ALTER_WITH,
    CQL_ALTER_COLUMN_TYPE,
    /* For these two, statement.columns holds the column's name and its new constraints or mask,
     * which are NULL for DROP CHECK and DROP MASKED. */
    CQL_ALTER_CHECK,
    CQL_ALTER_MASK,
};

enum cql_object_kind {
    CQL_OBJECT_KEYSPACE,
    CQL_OBJECT_TABLE,
    CQL_OBJECT_COLUMN,
    CQL_OBJECT_TYPE,
    CQL_OBJECT_FIELD
};
/* COMMENT ON or SECURITY LABEL ON. statement.target is the keyspace, table or type. */
struct cql_annotation_def {
    enum cql_object_kind object;
    struct base_slice member;    /* the column or field */
    struct base_slice provider;  /* the name after FOR, or empty */
    const struct cql_term *text; /* a STRING, or NULL for IS NULL */
};

/* Queries and data manipulation. */

enum cql_operator {
    CQL_OP_EQ,
    CQL_OP_NE,
    CQL_OP_LT,
    CQL_OP_LE,
    CQL_OP_GT,
    CQL_OP_GE,
    CQL_OP_IN,
    CQL_OP_CONTAINS,
    CQL_OP_CONTAINS_KEY,
    CQL_OP_LIKE,
    CQL_OP_IS_NOT_NULL,
    CQL_OP_NOT_IN,
    CQL_OP_NOT_CONTAINS,
    CQL_OP_NOT_CONTAINS_KEY,
};
/* The form of a relation's left side. */
enum cql_relation_left {
    CQL_LEFT_COLUMN,  /* a single column */
    CQL_LEFT_TUPLE,   /* (a, b, …) */
    CQL_LEFT_TOKEN,   /* token(a, b, …) */
    CQL_LEFT_ELEMENT, /* column[element] */
    CQL_LEFT_FIELD,   /* column.field; only in IF conditions */
};
/* One relation of a WHERE or IF clause. */
struct cql_relation {
    enum cql_relation_left left;
    struct cql_name_item *columns;
    const struct cql_term *element; /* for CQL_LEFT_ELEMENT */
    struct base_slice field;        /* for CQL_LEFT_FIELD */
    enum cql_operator op;
    bool is_between; /* this is the >= or the <= into which the parser splits a BETWEEN */
    /* The right side. For IN (…) it is a TUPLE whose items, possibly none, are the alternatives.
     * For IN ? it is the BIND term. For IS NOT NULL it is NULL. */
    const struct cql_term *value;
    struct cql_relation *next;
};

/* One term of a column's CHECK clause: NOT NULL, or name [(arguments)] [op value]. */
struct cql_constraint {
    /* A COLUMN for a bare name, which includes JSON, or a CALL. It is NULL for NOT NULL. */
    const struct cql_term *subject;
    enum cql_operator op;         /* CQL_OP_EQ to CQL_OP_GE if there is a value */
    const struct cql_term *value; /* NULL if there is no comparison */
    struct cql_constraint *next;
};

/* An item of a SELECT list. */
struct cql_selector {
    const struct cql_term *term;
    struct base_slice alias; /* empty if there is no AS */
    struct cql_selector *next;
};

/* An assignment in the SET clause of an UPDATE. */
struct cql_assignment {
    struct base_slice column;
    const struct cql_term *element; /* set for column[element] = value, otherwise NULL */
    struct base_slice field;        /* set for column.field = value, otherwise empty */
    /* The assigned value, which may contain a CQL_TERM_COLUMN (c = c + v, c = v + c, c = c - v).
     * The parser represents c += v and c -= v by the same BINARY terms. */
    const struct cql_term *value;
    struct cql_assignment *next;
};

/* An item of the column list of a DELETE. */
struct cql_deletion {
    struct base_slice column;
    const struct cql_term *element; /* set for column[element], otherwise NULL */
    struct base_slice field;        /* set for column.field, otherwise empty */
    struct cql_deletion *next;
};

struct cql_select {
    bool star, distinct, json;
    struct cql_selector *selectors; /* NULL for SELECT * */
    struct cql_term *group_by;      /* list of COLUMN or CALL (floor) terms */
    struct cql_name_item *order_by;
    const struct cql_term *ann_of; /* the query vector of ORDER BY column ANN OF, or NULL */
    const struct cql_term *per_partition_limit, *limit; /* NULL if absent */
    bool allow_filtering;
};

/* A condition "left op right" in the IF clause of a transaction. At least one side refers to a row
 * read by LET. */
struct cql_txn_condition {
    const struct cql_term *left, *right; /* `right` is NULL for IS [NOT] NULL */
    enum cql_operator op;
    bool negated; /* turns IS NOT NULL into IS NULL */
    struct cql_txn_condition *next;
};

/* The values are the native protocol's batch type codes. */
enum cql_batch_kind { CQL_BATCH_LOGGED, CQL_BATCH_UNLOGGED, CQL_BATCH_COUNTER };

/* The clauses of INSERT, UPDATE, DELETE, BATCH and TRANSACTION. */
struct cql_modify {
    /* INSERT */
    struct cql_name_item *columns;
    struct cql_term *values;
    /* INSERT JSON: a STRING or BIND term, which replaces `columns` and `values` */
    const struct cql_term *json;
    bool json_default_unset; /* DEFAULT UNSET: omitted columns keep their values */
    /* UPDATE, DELETE */
    struct cql_assignment *assignments;
    struct cql_deletion *deletions;
    /* The USING clause; NULL if absent. A BATCH stores its own timestamp here. */
    const struct cql_term *timestamp, *ttl;
    bool if_not_exists, if_exists;
    struct cql_relation *conditions; /* IF a = 1 AND … */
    /* BATCH */
    enum cql_batch_kind batch;
    /* The child statements of a BATCH or TRANSACTION, linked by `next`. A TRANSACTION lists its LET
     * SELECTs first, then the SELECT that produces its result. The latter has no target if it has
     * the form SELECT row.column, …. */
    struct cql_statement *statements;
    struct cql_txn_condition *tests; /* TRANSACTION */
};

/* Indexes, roles and DESCRIBE. */

enum cql_index_target {
    CQL_INDEX_PLAIN,
    CQL_INDEX_VALUES,
    CQL_INDEX_KEYS,
    CQL_INDEX_ENTRIES,
    CQL_INDEX_FULL
};
struct cql_index_def {      /* CREATE INDEX; statement.target is the table */
    struct base_slice name; /* empty if not given */
    bool custom;
    struct base_slice column;
    enum cql_index_target target;
    struct base_slice using_class; /* empty if there is no USING */
};

/* CREATE, ALTER, DROP or LIST of a ROLE or USER. statement.target.name is the role, and is empty
 * for LIST. Options are stored as the properties password, "hashed password", superuser, login,
 * options, access (the WORD ALL or a SET of datacenters) and "access from" (the WORD ALL or a SET
 * of CIDRs).
 *
 * In GRANT and REVOKE of a role, target.name is the granted role. In the statements about
 * permissions, `target` holds the keyspace and the name of the resource. */
struct cql_role_def {
    bool user;           /* the statement uses USER instead of ROLE */
    bool list_recursive; /* false if NORECURSIVE is given */
    /* The role after OF, TO or FROM. Its data is NULL if there is none. */
    struct base_slice of;
    unsigned permissions;   /* a set of enum cql_permission (cql/auth/permission.h) */
    bool has_resource;      /* false if LIST PERMISSIONS has no ON clause */
    unsigned resource_kind; /* an enum cql_resource_kind */
};

enum cql_describe_target {
    CQL_DESCRIBE_CLUSTER,
    CQL_DESCRIBE_SCHEMA,
    CQL_DESCRIBE_FULL_SCHEMA,
    CQL_DESCRIBE_KEYSPACES,
    CQL_DESCRIBE_KEYSPACE,
    CQL_DESCRIBE_TABLES,
    CQL_DESCRIBE_TABLE,
    CQL_DESCRIBE_TYPES,
    CQL_DESCRIBE_TYPE,
    CQL_DESCRIBE_INDEX,
    CQL_DESCRIBE_VIEW,
    CQL_DESCRIBE_FUNCTIONS,
    CQL_DESCRIBE_FUNCTION,
    CQL_DESCRIBE_AGGREGATES,
    CQL_DESCRIBE_AGGREGATE,
    CQL_DESCRIBE_ANY, /* DESCRIBE name */
};
struct cql_describe {
    enum cql_describe_target what;
    bool only, with_internals; /* DESCRIBE ONLY KEYSPACE; WITH INTERNALS */
};

struct cql_statement {
    enum cql_statement_kind kind;
    bool conditional; /* IF [NOT] EXISTS on the target of a schema or role statement */
    /* The object that the statement names, which is the table for SELECT, INSERT and so on. USE and
     * keyspace statements set only target.name. */
    struct cql_name target;
    struct cql_name from; /* the base table of a view, or the source of CREATE TABLE … LIKE */
    struct cql_property *properties;
    /* CREATE TABLE, CREATE TYPE, ALTER … ADD */
    struct cql_column_def *columns;
    /* CREATE TABLE, CREATE MATERIALIZED VIEW (which also uses `select` and `where`) */
    unsigned primary_key_count; /* number of PRIMARY KEY (…) clauses */
    struct cql_name_item *partition_key, *clustering;
    /* The items of CLUSTERING ORDER BY, and the last of them. */
    struct cql_name_item *clustering_order, *clustering_order_end;
    bool compact_storage;
    bool copies_indexes, copies_comments, copies_labels; /* CREATE TABLE … LIKE … WITH */
    /* ALTER TABLE, ALTER TYPE */
    enum cql_alter alter;
    bool alter_conditional;      /* ADD IF NOT EXISTS, DROP IF EXISTS, RENAME IF EXISTS */
    struct cql_name_item *names; /* DROP, RENAME, COLUMN_TYPE */
    struct base_slice timestamp; /* the digits of DROP … USING TIMESTAMP, or empty */
    /* SELECT, UPDATE, DELETE */
    struct cql_relation *where;
    struct cql_select select;
    struct cql_modify modify;
    struct cql_index_def index;
    struct cql_role_def role;
    struct cql_describe describe;
    struct cql_annotation_def annotation;
    /* For CQL_UNSUPPORTED: the name of the unsupported statement, such as "CREATE FUNCTION", and
     * the reason to show to the user. */
    const char *refused, *unsupported_reason;
    /* For DROP of an unsupported kind of object, which therefore cannot exist: the name of that
     * kind for the error message, such as "Function". */
    const char *absent;
    uint32_t bind_count; /* number of bind markers in the whole text */
    uint32_t term_depth; /* the greatest depth of any term; set only in the top-level statement */
    struct cql_statement *next; /* next child of a BATCH or TRANSACTION */
    struct base_slice let;      /* the name that LET gives to the row of this SELECT */
    /* For a child of a TRANSACTION: the whole text, and the child's starting position in it. */
    struct base_slice text;
    const uint8_t *start;
};

#endif
