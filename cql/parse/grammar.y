/* CQL grammar for the lemon parser generator. Each input holds one statement.
 *
 * To add a statement, add its keywords to cql/parse/keyword.c, a rule under `statement`, its fields
 * to cql/core/ast.h, and its semantics to an analyze file in cql/ddl/. Actions only record what was
 * written. Validating values, and anything that needs the schema, belongs to analysis.
 *
 * As in Cassandra, unreserved keywords fall back to IDENT wherever the grammar cannot use the
 * keyword. Lists are left-recursive so that long lists do not grow the parser stack. Only nested
 * types and maps grow it. The stack has a fixed size, and input that overflows it is rejected. */

%name cqli_lemon
%token_prefix CQLI_TK_
%token_type {struct cqli_token}
%default_type {struct cqli_token}
%extra_context {struct cqli_parse *p}
%stack_size 256

%include {
#include <stdio.h>

#include "cql/auth/permission.h"
#include "cql/parse/parse.h"

/* The grammar reports errors only through p->rc, which the caller checks after every token. */
#define YYNOERRORRECOVERY 1
#define YYPARSEFREENEVERNULL 1

/* Lists under construction. Nonterminals pass them by value. */
struct names {
    struct cql_name_item *head, *tail;
};
struct columns {
    struct cql_column_def *head, *tail;
};
struct constraints {
    struct cql_constraint *head, *tail;
};
struct relations {
    struct cql_relation *head, *tail;
};
struct selectors {
    struct cql_selector *head, *tail;
};
struct tests {
    struct cql_txn_condition *head, *tail;
};
struct assignments {
    struct cql_assignment *head, *tail;
};
struct deletions {
    struct cql_deletion *head, *tail;
};
struct place { /* an element index or slice bounds between square brackets */
    struct cqli_terms at;
    bool slice;
};
enum { PROPERTIES_MAX = 64 };

static const char why_function[] =
    "user-defined functions require Java code; use a built-in function, or compute the value in SQL or in the client";
static const char why_trigger[] = "triggers require Java code; follow the table's change feed instead";
static const char why_identity[] = "a certificate cannot identify a role; give the role a password instead";
static const char why_mbean[] = "there is no JMX; administrative commands require a superuser";

static void refuse(struct cqli_parse *p, const char *name, const char *why)
{
    p->statement->refused = name;
    p->statement->unsupported_reason = why;
}

/* A range of the statement text. */
struct span {
    const uint8_t *start, *end;
};

static struct span span_of(struct cqli_token from, struct cqli_token to)
{
    return (struct span){from.start, to.start + to.len};
}

#define APPEND(list, item)                                                                         \
    do {                                                                                           \
        if ((list).tail)                                                                           \
            (list).tail->next = (item);                                                            \
        else                                                                                       \
            (list).head = (item);                                                                  \
        if (item)                                                                                  \
            (list).tail = (item);                                                                  \
    } while (0)

static struct cql_column_def *column_def(struct cqli_parse *p, struct base_slice name, struct span type)
{
    struct cql_column_def *def = cqli_zalloc(p, sizeof *def);
    if (def) {
        def->name = name;
        def->type = cqli_type_text(p, type.start, type.end);
    }
    return def;
}

static struct cql_constraint *constraint(struct cqli_parse *p, const struct cql_term *subject, enum cql_operator op,
                                         const struct cql_term *value)
{
    struct cql_constraint *made = cqli_zalloc(p, sizeof *made);
    if (made)
        *made = (struct cql_constraint){.subject = subject, .op = op, .value = value};
    return made;
}

static void alter_column(struct cqli_parse *p, enum cql_alter alter, struct cql_column_def def)
{
    p->statement->alter = alter;
    p->statement->columns = cqli_zalloc(p, sizeof def);
    if (p->statement->columns)
        *p->statement->columns = def;
}

static struct cql_assignment *assignment(struct cqli_parse *p, struct base_slice column, const struct cql_term *value)
{
    struct cql_assignment *made = cqli_zalloc(p, sizeof *made);
    if (made) {
        made->column = column;
        made->value = value;
    }
    return made;
}

static struct cql_txn_condition *test_of(struct cqli_parse *p, const struct cql_term *left, enum cql_operator op,
                                const struct cql_term *right)
{
    struct cql_txn_condition *made = cqli_zalloc(p, sizeof *made);
    if (made)
        *made = (struct cql_txn_condition){.left = left, .right = right, .op = op};
    return made;
}

static void index_target(struct cqli_parse *p, struct base_slice column, enum cql_index_target target)
{
    p->statement->index.column = column;
    p->statement->index.target = target;
}

static void add_property(struct cqli_parse *p, struct base_slice name, const struct cql_term *value)
{
    struct cql_property *property = cqli_zalloc(p, sizeof *property), **at = &p->statement->properties;
    if (!property)
        return;
    property->name = name;
    property->value = value;
    for (int count = 0; *at; at = &(*at)->next) {
        if (++count >= PROPERTIES_MAX) { /* The limit also bounds the duplicate search below. */
            cqli_fail_at(p, p->token.start, BASE_E_LIMIT, "too many properties (limit %d)", PROPERTIES_MAX);
            return;
        }
        if (base_slice_equal((*at)->name, name)) {
            cqli_fail_at(p, p->token.start, BASE_E_SYNTAX, "Multiple definitions for property '%.*s'",
                         BASE_SLICE_ARG(name));
            return;
        }
    }
    *at = property;
}

static void role_option(struct cqli_parse *p, const char *name, const struct cql_term *value)
{
    add_property(p, base_slice_str(name), value);
}

static const struct cql_term *boolean(struct cqli_parse *p, struct cqli_token word, bool value)
{
    struct cql_term *term = cqli_new_leaf_term(p, CQL_TERM_BOOLEAN, word);
    if (term)
        term->text = base_slice_str(value ? "true" : "false");
    return term;
}

static void role_statement(struct cqli_parse *p, enum cql_statement_kind kind, bool user)
{
    unsigned passwords = 0;
    for (const struct cql_property *property = p->statement->properties; property; property = property->next)
        passwords += base_slice_equal(property->name, BASE_SLICE_LIT("password")) ||
                     base_slice_equal(property->name, BASE_SLICE_LIT("hashed password"));
    if (passwords > 1)
        cqli_fail_at(p, p->token.start, BASE_E_SYNTAX, "Options 'password' and 'hashed password' are mutually exclusive");
    p->statement->kind = kind;
    p->statement->role.user = user;
}

static void set_resource(struct cqli_parse *p, enum cql_resource_kind kind)
{
    p->statement->role.has_resource = true;
    p->statement->role.resource_kind = kind;
}

/* Ends a GRANT or REVOKE. As in Cassandra, permissions that do not apply to the resource are left out. */
static void grant_statement(struct cqli_parse *p, enum cql_statement_kind kind, struct base_slice grantee)
{
    struct cql_role_def *def = &p->statement->role;
    p->statement->kind = kind;
    def->of = grantee;
    if (kind == CQL_GRANT && def->permissions == CQL_PERMISSIONS_ALL)
        def->permissions &= ~(unsigned)CQL_PERMISSION_BACKUP;
    def->permissions &= cql_resource_get_applicable((enum cql_resource_kind)def->resource_kind);
    if (!def->permissions && !p->statement->refused)
        cqli_fail_at(p, p->token.start, BASE_E_SYNTAX, "Resource type %s does not support any of the requested permissions",
                     def->resource_kind >= CQL_RESOURCE_ALL_ROLES ? "RoleResource" : "DataResource");
}
}

%left PLUS MINUS.
%left STAR SLASH PERCENT.
%right HINT.

%fallback IDENT ACCESS AGGREGATE AGGREGATES ALL ANN AS BACKUP BETWEEN CALLED CIDRS CLUSTER CLUSTERING COMMIT COMPACT CONTAINS CUSTOM
    DATACENTERS DEFAULT DISTINCT END EXISTS FILTERING FINALFUNC FUNCTION FUNCTIONS GROUP HASHED IDENTITY INITCOND
    INPUT INTERNALS JSON KEY KEYSPACES LANGUAGE LET LIKE LIST LOGIN MASKED MBEAN MBEANS NOSUPERUSER ONLY OPTIONS
    PARTITION PASSWORD PER PERMISSION PERMISSIONS REPLACE RETURNS ROLE ROLES SELECT_MASKED SFUNC STATIC STORAGE STYPE
    SUPERUSER TABLES THEN TIMESTAMP TRANSACTION TRIGGER TTL TYPE TYPES UNMASK UNSET USER USERS VALUES INDEXES
    CHECK COLUMN COMMENT COMMENTS FIELD FOR LABEL LABELS SECURITY.

%syntax_error {
    (void)yymajor;
    (void)TOKEN;
    cqli_note_unexpected_token(p);
}

%stack_overflow {
    cqli_fail_at(p, p->token.start, BASE_E_LIMIT, "types or terms are nested too deeply");
}

input ::= statement semicolons.
/* A synthetic first token selects the start rule when the input is not a statement. */
input ::= ENTRY_COLUMNS table_elements.
input ::= ENTRY_OPTIONS.
input ::= ENTRY_OPTIONS table_options.
semicolons ::= .
semicolons ::= semicolons SEMI.

/* Names. */

name(A) ::= IDENT(T). { A = T; }
name(A) ::= QUOTED_NAME(T). { A = T; }
%type ident {struct base_slice}
ident(A) ::= name(T). { A = cqli_identifier(p, T); }

target ::= ident(N). { p->statement->target.name = N; }
target ::= ident(K) DOT ident(N). {
    p->statement->target.keyspace = K;
    p->statement->target.name = N;
}
keyspace_target ::= ident(N). { p->statement->target.name = N; }

if_exists ::= .
if_exists ::= IF EXISTS. { p->statement->conditional = true; }
if_not_exists ::= .
if_not_exists ::= IF NOT EXISTS. { p->statement->conditional = true; }
alter_if_exists ::= .
alter_if_exists ::= IF EXISTS. { p->statement->alter_conditional = true; }
alter_if_not_exists ::= .
alter_if_not_exists ::= IF NOT EXISTS. { p->statement->alter_conditional = true; }

keyspace_word ::= KEYSPACE.
keyspace_word ::= SCHEMA.

/* Keyspaces. */

statement ::= CREATE keyspace_word if_not_exists keyspace_target WITH properties. {
    p->statement->kind = CQL_CREATE_KEYSPACE;
}
statement ::= ALTER keyspace_word if_exists keyspace_target WITH properties. {
    p->statement->kind = CQL_ALTER_KEYSPACE;
}
statement ::= DROP keyspace_word if_exists keyspace_target. { p->statement->kind = CQL_DROP_KEYSPACE; }
statement ::= USE keyspace_target. { p->statement->kind = CQL_USE; }

/* Tables. */

statement ::= CREATE TABLE if_not_exists target LP table_elements RP with_table_options. {
    p->statement->kind = CQL_CREATE_TABLE;
}
statement ::= CREATE TABLE if_not_exists target LIKE like_source with_like_options. {
    p->statement->kind = CQL_CREATE_TABLE;
}
statement ::= DROP TABLE if_exists target. { p->statement->kind = CQL_DROP_TABLE; }
statement ::= TRUNCATE target. { p->statement->kind = CQL_TRUNCATE; }
statement ::= TRUNCATE TABLE target. { p->statement->kind = CQL_TRUNCATE; }

%type columns {struct columns}
table_elements ::= columns(C). { p->statement->columns = C.head; }
columns(A) ::= column_def(C). {
    A = (struct columns){0};
    if (C)
        APPEND(A, C);
}
columns(A) ::= primary_key. { A = (struct columns){0}; }
columns(A) ::= columns(L) COMMA column_def(C). {
    A = L;
    APPEND(A, C);
}
columns(A) ::= columns(L) COMMA primary_key. { A = L; }
columns(A) ::= columns(L) COMMA. { A = L; } /* Cassandra accepts a trailing comma. */

%type column_def {struct cql_column_def *}
column_def(A) ::= added_column(C) primary_or_not(P). {
    A = C;
    if (A)
        A->is_primary_key = P;
}
%type static_or_not {bool}
static_or_not(A) ::= . { A = false; }
static_or_not(A) ::= STATIC. { A = true; }
%type primary_or_not {bool}
primary_or_not(A) ::= . { A = false; }
primary_or_not(A) ::= PRIMARY KEY. { A = true; }

primary_key ::= PRIMARY KEY LP partition_key(K) RP. {
    p->statement->primary_key_count++;
    p->statement->partition_key = K.head;
}
primary_key ::= PRIMARY KEY LP partition_key(K) COMMA names(C) RP. {
    p->statement->primary_key_count++;
    p->statement->partition_key = K.head;
    p->statement->clustering = C.head;
}
%type partition_key {struct names}
partition_key(A) ::= ident(N). {
    struct cql_name_item *item = cqli_new_name_item(p, N);
    A = (struct names){item, item};
}
partition_key(A) ::= LP names(L) RP. { A = L; }

%type names {struct names}
names(A) ::= ident(N). {
    struct cql_name_item *item = cqli_new_name_item(p, N);
    A = (struct names){item, item};
}
names(A) ::= names(L) COMMA ident(N). {
    struct cql_name_item *item = cqli_new_name_item(p, N);
    A = L;
    APPEND(A, item);
}

with_table_options ::= .
with_table_options ::= WITH table_options.
table_options ::= table_option.
table_options ::= table_options AND table_option.
table_option ::= property.
table_option ::= COMPACT STORAGE. { p->statement->compact_storage = true; }
table_option ::= CLUSTERING ORDER BY LP orders(L) RP. {
    struct cql_statement *s = p->statement;
    if (s->clustering_order_end)
        s->clustering_order_end->next = L.head;
    else
        s->clustering_order = L.head;
    s->clustering_order_end = L.tail;
}

like_source ::= ident(N). { p->statement->from.name = N; }
like_source ::= ident(K) DOT ident(N). { p->statement->from = (struct cql_name){K, N}; }
with_like_options ::= .
with_like_options ::= WITH like_options.
like_options ::= like_option.
like_options ::= like_options AND like_option.
like_option ::= property.
like_option ::= CLUSTERING(T) ORDER BY LP orders RP. {
    cqli_fail_at(p, T.start, BASE_E_SYNTAX, "CREATE TABLE LIKE cannot change the clustering order; omit it, or list the columns");
}
like_option ::= INDEXES. { p->statement->copies_indexes = true; }
like_option ::= COMMENTS. { p->statement->copies_comments = true; }
like_option ::= SECURITY LABELS. { p->statement->copies_labels = true; }

%type orders {struct names}
%type order {struct cql_name_item *}
%type said_order {struct cql_name_item *}
orders(A) ::= said_order(O). { A = (struct names){O, O}; }
orders(A) ::= orders(L) COMMA said_order(O). {
    A = L;
    APPEND(A, O);
}
order(A) ::= ident(N). { A = cqli_new_name_item(p, N); }
order(A) ::= said_order(O). { A = O; }
said_order(A) ::= ident(N) ASC. { A = cqli_new_name_item(p, N); }
said_order(A) ::= ident(N) DESC. {
    A = cqli_new_name_item(p, N);
    if (A)
        A->descending = true;
}

/* ALTER TABLE and ALTER TYPE. */

statement ::= ALTER TABLE if_exists target alteration. { p->statement->kind = CQL_ALTER_TABLE; }
statement ::= ALTER TYPE if_exists target alteration. { p->statement->kind = CQL_ALTER_TYPE; }

alteration ::= ADD alter_if_not_exists added_columns(L). {
    p->statement->alter = CQL_ALTER_ADD;
    p->statement->columns = L.head;
}
alteration ::= ADD alter_if_not_exists LP added_columns(L) RP. {
    p->statement->alter = CQL_ALTER_ADD;
    p->statement->columns = L.head;
}
alteration ::= DROP alter_if_exists names(L) using_timestamp. {
    p->statement->alter = CQL_ALTER_DROP;
    p->statement->names = L.head;
}
alteration ::= DROP alter_if_exists LP names(L) RP using_timestamp. {
    p->statement->alter = CQL_ALTER_DROP;
    p->statement->names = L.head;
}
alteration ::= RENAME alter_if_exists renames(L). {
    p->statement->alter = CQL_ALTER_RENAME;
    p->statement->names = L.head;
}
alteration ::= WITH properties. { p->statement->alter = CQL_ALTER_WITH; }
alteration ::= ALTER alter_if_exists ident(N) TYPE comparator. {
    p->statement->alter = CQL_ALTER_COLUMN_TYPE;
    p->statement->names = cqli_new_name_item(p, N);
}

%type added_columns {struct columns}
added_columns(A) ::= added_column(C). { A = (struct columns){C, C}; }
added_columns(A) ::= added_columns(L) COMMA added_column(C). {
    A = L;
    APPEND(A, C);
}
%type added_column {struct cql_column_def *}
added_column(A) ::= ident(N) comparator(T) static_or_not(S) mask_or_not(M) constraints_or_not(C). {
    A = column_def(p, N, T);
    if (A) {
        A->is_static = S;
        A->mask = M;
        A->constraints = C;
    }
}

using_timestamp ::= .
using_timestamp ::= USING TIMESTAMP INTEGER(T). { p->statement->timestamp = base_slice(T.start, T.len); }

%type renames {struct names}
%type rename {struct cql_name_item *}
renames(A) ::= rename(R). { A = (struct names){R, R}; }
renames(A) ::= renames(L) AND rename(R). {
    A = L;
    APPEND(A, R);
}
rename(A) ::= ident(N) TO ident(O). {
    A = cqli_new_name_item(p, N);
    if (A)
        A->other = O;
}

/* Types. */

statement ::= CREATE TYPE if_not_exists target LP fields(L) RP. {
    p->statement->kind = CQL_CREATE_TYPE;
    p->statement->columns = L.head;
}
statement ::= DROP TYPE if_exists target. { p->statement->kind = CQL_DROP_TYPE; }

%type fields {struct columns}
fields(A) ::= ident(N) comparator(T). {
    struct cql_column_def *def = column_def(p, N, T);
    A = (struct columns){def, def};
}
fields(A) ::= fields(L) COMMA ident(N) comparator(T). {
    struct cql_column_def *def = column_def(p, N, T);
    A = L;
    APPEND(A, def);
}
fields(A) ::= fields(L) COMMA. { A = L; } /* Cassandra accepts a trailing comma. */

/* These rules only find the extent of a type. model_type_parse() parses it later. */
%type comparator {struct span}
%type type_word {struct span}
comparator(A) ::= type_word(W). { A = W; }
comparator(A) ::= type_word(W) LT type_params GT(E). { A = (struct span){W.start, E.start + E.len}; }
comparator(A) ::= IDENT(K) DOT type_word(W). { A = (struct span){K.start, W.end}; }
comparator(A) ::= QUOTED_NAME(K) DOT type_word(W). { A = (struct span){K.start, W.end}; }
comparator(A) ::= STRING(S). { A = span_of(S, S); }
comparator(A) ::= IDENT(W) LP INTEGER RP(E). {
    A = span_of(W, E);
    cqli_fail_at(p, W.start, BASE_E_SYNTAX, "CQL types do not accept a length: use %.*s", (int)W.len, (const char *)W.start);
}
type_word(A) ::= IDENT(W). { A = span_of(W, W); }
type_word(A) ::= QUOTED_NAME(W). { A = span_of(W, W); }
type_word(A) ::= SET(W). { A = span_of(W, W); }
type_params ::= type_param.
type_params ::= type_params COMMA type_param.
type_param ::= comparator.
type_param ::= INTEGER.

/* Properties, literals. */

properties ::= property.
properties ::= properties AND property.
property ::= ident(N) EQ value(V). { add_property(p, N, V); }

%type literal {struct cql_term *}
literal(A) ::= STRING(T). { A = cqli_new_leaf_term(p, CQL_TERM_STRING, T); }
literal(A) ::= INTEGER(T). { A = cqli_new_leaf_term(p, CQL_TERM_INTEGER, T); }
literal(A) ::= FLOAT(T). { A = cqli_new_leaf_term(p, CQL_TERM_FLOAT, T); }
literal(A) ::= NAN(T). { A = cqli_new_special_float(p, "-NaN", T); }
literal(A) ::= INFINITY(T). { A = cqli_new_special_float(p, "-Infinity", T); }
literal(A) ::= BOOLEAN(T). { A = cqli_new_leaf_term(p, CQL_TERM_BOOLEAN, T); }
literal(A) ::= DURATION(T). { A = cqli_new_leaf_term(p, CQL_TERM_DURATION, T); }
literal(A) ::= UUID(T). { A = cqli_new_leaf_term(p, CQL_TERM_UUID, T); }
literal(A) ::= BLOB(T). { A = cqli_new_leaf_term(p, CQL_TERM_BLOB, T); }

/* A property's value. */
%type value {struct cql_term *}
value(A) ::= literal(T). { A = T; }
value(A) ::= IDENT(T). { A = cqli_new_leaf_term(p, CQL_TERM_WORD, T); }
value(A) ::= map(M). { A = M; }
value(A) ::= QMARK(T). {
    A = NULL;
    cqli_fail_at(p, T.start, BASE_E_SYNTAX, "bind variables are not supported in DDL queries");
}

%type map {struct cql_term *}
map(A) ::= LB(T) RB(E). { A = cqli_new_compound_term(p, CQL_TERM_MAP, (struct cqli_terms){0}, T.start, E.start + E.len); }
map(A) ::= LB(T) value_entries(L) RB(E). { A = cqli_new_compound_term(p, CQL_TERM_MAP, L, T.start, E.start + E.len); }
%type value_entries {struct cqli_terms}
value_entries(A) ::= value(K) COLON value(V). {
    A = (struct cqli_terms){0};
    cqli_terms_add(&A, K);
    cqli_terms_add(&A, V);
}
value_entries(A) ::= value_entries(L) COMMA value(K) COLON value(V). {
    A = L;
    cqli_terms_add(&A, K);
    cqli_terms_add(&A, V);
}

%code {
struct cqli_grammar {
    struct yyParser parser;
};

struct cqli_grammar *cqli_grammar_new(struct cqli_parse *p)
{
    /* The arena is not used because the parser stack is larger than most syntax trees, and a batch
     * may parse thousands of statements. */
    struct cqli_grammar *grammar = malloc(sizeof *grammar);
    if (grammar)
        cqli_lemonInit(&grammar->parser, p);
    return grammar;
}

void cqli_grammar_free(struct cqli_grammar *grammar)
{
    free(grammar);
}

/* Returns the parser action for a token in `state`. It ignores %fallback, so a keyword that is
 * valid only as an identifier is not accepted. */
static unsigned action_of(unsigned state, int kind)
{
    if (state > YY_MAX_SHIFT) /* The state is a pending reduce action. */
        return state;
    int at = (int)yy_shift_ofst[state] + kind;
    return at >= 0 && at < (int)YY_NLOOKAHEAD && yy_lookahead[at] == kind ? yy_action[at] : yy_default[state];
}

bool cqli_grammar_accepts(const struct cqli_grammar *grammar, int kind)
{
    YYACTIONTYPE states[YYSTACKDEPTH + 1];
    size_t depth = (size_t)(grammar->parser.yytos - grammar->parser.yystack) + 1;
    for (size_t i = 0; i < depth; i++)
        states[i] = grammar->parser.yystack[i].stateno;
    for (;;) {
        unsigned action = action_of(states[depth - 1], kind);
        if (action < YY_MIN_REDUCE)
            return action <= YY_MAX_SHIFTREDUCE || action == YY_ACCEPT_ACTION;
        unsigned rule = action - YY_MIN_REDUCE;
        BASE_ASSERT((size_t)-yyRuleInfoNRhs[rule] < depth);
        depth -= (size_t)-yyRuleInfoNRhs[rule];
        if (depth == BASE_COUNT(states))
            return false;
        states[depth] = yy_find_reduce_action(states[depth - 1], (YYCODETYPE)yyRuleInfoLhs[rule]);
        depth++;
    }
}

bool cqli_token_is_name(int kind)
{
    return kind == CQLI_TK_IDENT || kind == CQLI_TK_QUOTED_NAME ||
           (kind > 0 && (size_t)kind < BASE_COUNT(yyFallback) && yyFallback[kind] == CQLI_TK_IDENT);
}

void cqli_grammar_feed(struct cqli_grammar *grammar, int kind, struct cqli_token token)
{
    cqli_lemon(&grammar->parser, kind, token);
}
}
