/* Grammar rules for indexes, roles, permissions, DESCRIBE, materialized views, masks, constraints, comments and
 * unsupported statements. This file is appended to grammar.y before lemon runs. */

/* Indexes. */

statement ::= CREATE custom INDEX if_not_exists index_name ON target LP index_targets RP index_class with_properties. {
    p->statement->kind = CQL_CREATE_INDEX;
}
statement ::= DROP INDEX if_exists target. { p->statement->kind = CQL_DROP_INDEX; }
custom ::= .
custom ::= CUSTOM. { p->statement->index.custom = true; }
index_name ::= .
index_name ::= ident(N). { p->statement->index.name = N; }
index_class ::= .
index_class ::= USING STRING(T). {
    const struct cql_term *text = cqli_new_leaf_term(p, CQL_TERM_STRING, T);
    if (text)
        p->statement->index.using_class = text->text;
}
with_properties ::= .
with_properties ::= WITH properties.

index_targets ::= index_target.
index_targets ::= index_targets COMMA(T) index_target. {
    cqli_fail_at(p, T.start, BASE_E_INVALID, "multi-column indexes are not supported; create one index for each column");
}
index_target ::= ident(C). { index_target(p, C, CQL_INDEX_PLAIN); }
index_target ::= name(F) LP ident(C) RP. {
    struct base_slice what = cqli_identifier(p, F);
    if (base_slice_equal(what, BASE_SLICE_LIT("values")))
        index_target(p, C, CQL_INDEX_VALUES);
    else if (base_slice_equal(what, BASE_SLICE_LIT("keys")))
        index_target(p, C, CQL_INDEX_KEYS);
    else
        cqli_fail_at(p, F.start, BASE_E_SYNTAX, "no viable alternative at input '%.*s': expected a column, KEYS, VALUES, ENTRIES, FULL",
                     F.len > 40 ? 40 : (int)F.len, (const char *)F.start);
}
index_target ::= ENTRIES LP ident(C) RP. { index_target(p, C, CQL_INDEX_ENTRIES); }
index_target ::= FULL LP ident(C) RP. { index_target(p, C, CQL_INDEX_FULL); }

/* Roles. */

%type role {struct base_slice}
role(A) ::= ident(N). { A = N; }
role(A) ::= STRING(T). {
    const struct cql_term *text = cqli_new_leaf_term(p, CQL_TERM_STRING, T);
    A = text ? text->text : (struct base_slice){0};
}
role_target ::= role(N). { p->statement->target.name = N; }
/* Unlike a role name, an unquoted user name keeps its case. */
user_target ::= IDENT(T). { p->statement->target.name = base_slice(T.start, T.len); }
user_target ::= STRING(T). {
    const struct cql_term *text = cqli_new_leaf_term(p, CQL_TERM_STRING, T);
    if (text)
        p->statement->target.name = text->text;
}
user_target ::= QUOTED_NAME(T). {
    cqli_fail_at(p, T.start, BASE_E_SYNTAX, "Quoted strings are are not supported for user names and USER is deprecated, please use ROLE");
}

statement ::= CREATE ROLE if_not_exists role_target with_role_options. { role_statement(p, CQL_CREATE_ROLE, false); }
statement ::= ALTER ROLE if_exists role_target with_role_options. { role_statement(p, CQL_ALTER_ROLE, false); }
statement ::= DROP ROLE if_exists role_target. { role_statement(p, CQL_DROP_ROLE, false); }
statement ::= CREATE USER if_not_exists user_target user_password user_superuser. { role_statement(p, CQL_CREATE_ROLE, true); }
statement ::= ALTER USER if_exists user_target user_password user_superuser. { role_statement(p, CQL_ALTER_ROLE, true); }
statement ::= DROP USER if_exists user_target. { role_statement(p, CQL_DROP_ROLE, true); }
statement ::= LIST ROLES of_role norecursive. { role_statement(p, CQL_LIST_ROLES, false); }
statement ::= LIST USERS. {
    p->statement->role.list_recursive = true;
    role_statement(p, CQL_LIST_ROLES, true);
}
of_role ::= .
of_role ::= OF role(N). { p->statement->role.of = N; }
norecursive ::= . { p->statement->role.list_recursive = true; }
norecursive ::= NORECURSIVE.

with_role_options ::= .
with_role_options ::= WITH role_options.
role_options ::= role_option.
role_options ::= role_options AND role_option.
role_option ::= PASSWORD EQ STRING(T). { role_option(p, "password", cqli_new_leaf_term(p, CQL_TERM_STRING, T)); }
role_option ::= HASHED PASSWORD EQ STRING(T). { role_option(p, "hashed password", cqli_new_leaf_term(p, CQL_TERM_STRING, T)); }
role_option ::= OPTIONS EQ map(M). { role_option(p, "options", M); }
role_option ::= SUPERUSER EQ BOOLEAN(T). { role_option(p, "superuser", cqli_new_leaf_term(p, CQL_TERM_BOOLEAN, T)); }
role_option ::= LOGIN EQ BOOLEAN(T). { role_option(p, "login", cqli_new_leaf_term(p, CQL_TERM_BOOLEAN, T)); }
role_option ::= ACCESS TO ALL(T) DATACENTERS. { role_option(p, "access", cqli_new_leaf_term(p, CQL_TERM_WORD, T)); }
role_option ::= ACCESS TO DATACENTERS strings(S). { role_option(p, "access", S); }
role_option ::= ACCESS FROM ALL(T) CIDRS. { role_option(p, "access from", cqli_new_leaf_term(p, CQL_TERM_WORD, T)); }
role_option ::= ACCESS FROM CIDRS strings(S). { role_option(p, "access from", S); }
%type strings {struct cql_term *}
strings(A) ::= LB(S) string_list(L) RB(E). { A = cqli_new_compound_term(p, CQL_TERM_SET, L, S.start, E.start + E.len); }
%type string_list {struct cqli_terms}
string_list(A) ::= STRING(T). {
    A = (struct cqli_terms){0};
    cqli_terms_add(&A, cqli_new_leaf_term(p, CQL_TERM_STRING, T));
}
string_list(A) ::= string_list(L) COMMA STRING(T). {
    A = L;
    cqli_terms_add(&A, cqli_new_leaf_term(p, CQL_TERM_STRING, T));
}

user_password ::= .
user_password ::= WITH PASSWORD STRING(T). { role_option(p, "password", cqli_new_leaf_term(p, CQL_TERM_STRING, T)); }
user_password ::= WITH HASHED PASSWORD STRING(T). { role_option(p, "hashed password", cqli_new_leaf_term(p, CQL_TERM_STRING, T)); }
user_superuser ::= .
user_superuser ::= SUPERUSER(T). { role_option(p, "superuser", boolean(p, T, true)); }
user_superuser ::= NOSUPERUSER(T). { role_option(p, "superuser", boolean(p, T, false)); }

/* Permissions. */

statement ::= GRANT permissions ON resource TO role(R) own_partitions. { grant_statement(p, CQL_GRANT, R); }
statement ::= REVOKE permissions ON resource FROM role(R) own_partitions. { grant_statement(p, CQL_REVOKE, R); }
statement ::= LIST permissions on_resource of_role norecursive. { p->statement->kind = CQL_LIST_PERMISSIONS; }
statement ::= GRANT granted_role TO role(R). {
    p->statement->kind = CQL_GRANT_ROLE;
    p->statement->role.of = R;
}
statement ::= REVOKE granted_role FROM role(R). {
    p->statement->kind = CQL_REVOKE_ROLE;
    p->statement->role.of = R;
}
/* BACKUP is no keyword in Cassandra, so a role of that name needs no quotes. */
granted_role ::= role_target.
granted_role ::= BACKUP. { p->statement->target.name = BASE_SLICE_LIT("backup"); }
own_partitions ::= .
own_partitions ::= WHERE(W) ident(C) EQ ident(V). {
    const struct cql_role_def *def = &p->statement->role;
    p->statement->names = cqli_new_name_item(p, C);
    if (def->permissions != CQL_PERMISSION_MODIFY || def->resource_kind != CQL_RESOURCE_TABLE ||
        !base_slice_equal(V, BASE_SLICE_LIT("current_role")))
        cqli_fail_at(p, W.start, BASE_E_SYNTAX,
                     "only MODIFY on a table can be limited, and only by WHERE column = CURRENT_ROLE");
}
permissions ::= all_permissions. { p->statement->role.permissions = CQL_PERMISSIONS_ALL; }
permissions ::= permission_list.
all_permissions ::= ALL.
all_permissions ::= ALL PERMISSIONS.
permission_list ::= permission.
permission_list ::= permission_list COMMA permission.
permission ::= permission_word.
permission ::= permission_word PERMISSION.
permission_word ::= CREATE|ALTER|DROP|SELECT|MODIFY|AUTHORIZE|DESCRIBE|EXECUTE|UNMASK|SELECT_MASKED(T). {
    p->statement->role.permissions |= cql_permission_find(base_slice(T.start, T.len));
}
permission_word ::= BACKUP. { p->statement->role.permissions |= CQL_PERMISSION_BACKUP; }
on_resource ::= .
on_resource ::= ON resource.
resource ::= ALL KEYSPACES. { set_resource(p, CQL_RESOURCE_ALL_KEYSPACES); }
resource ::= resource_keyspace. { set_resource(p, CQL_RESOURCE_KEYSPACE); }
resource ::= ALL TABLES IN resource_keyspace. { set_resource(p, CQL_RESOURCE_ALL_TABLES); }
resource ::= target. { set_resource(p, CQL_RESOURCE_TABLE); }
resource ::= TABLE target. { set_resource(p, CQL_RESOURCE_TABLE); }
resource ::= ALL ROLES. { set_resource(p, CQL_RESOURCE_ALL_ROLES); }
resource ::= ROLE role_target. { set_resource(p, CQL_RESOURCE_ROLE); }
resource ::= functions. { refuse(p, "A permission on functions", why_function); }
resource ::= mbeans. { refuse(p, "A permission on MBeans", why_mbean); }
resource_keyspace ::= keyspace_word ident(K). { p->statement->target.keyspace = K; }
functions ::= ALL FUNCTIONS.
functions ::= ALL FUNCTIONS IN keyspace_word ident.
functions ::= FUNCTION target LP type_list RP.
mbeans ::= ALL MBEANS.
mbeans ::= MBEAN STRING.
mbeans ::= MBEANS STRING.

/* DESCRIBE. */

statement ::= describe_word described describe_internals. { p->statement->kind = CQL_DESCRIBE; }
describe_word ::= DESCRIBE.
describe_word ::= DESC.
describe_internals ::= .
describe_internals ::= WITH INTERNALS. { p->statement->describe.with_internals = true; }

described ::= CLUSTER. { p->statement->describe.what = CQL_DESCRIBE_CLUSTER; }
described ::= SCHEMA. { p->statement->describe.what = CQL_DESCRIBE_SCHEMA; }
described ::= FULL SCHEMA. { p->statement->describe.what = CQL_DESCRIBE_FULL_SCHEMA; }
described ::= KEYSPACES. { p->statement->describe.what = CQL_DESCRIBE_KEYSPACES; }
described ::= describe_only KEYSPACE. { p->statement->describe.what = CQL_DESCRIBE_KEYSPACE; }
described ::= describe_only KEYSPACE keyspace_target. { p->statement->describe.what = CQL_DESCRIBE_KEYSPACE; }
described ::= TABLES. { p->statement->describe.what = CQL_DESCRIBE_TABLES; }
described ::= TABLE target. { p->statement->describe.what = CQL_DESCRIBE_TABLE; }
described ::= INDEX target. { p->statement->describe.what = CQL_DESCRIBE_INDEX; }
described ::= MATERIALIZED VIEW target. { p->statement->describe.what = CQL_DESCRIBE_VIEW; }
described ::= TYPES. { p->statement->describe.what = CQL_DESCRIBE_TYPES; }
described ::= TYPE target. { p->statement->describe.what = CQL_DESCRIBE_TYPE; }
described ::= FUNCTIONS. { p->statement->describe.what = CQL_DESCRIBE_FUNCTIONS; }
described ::= FUNCTION target. { p->statement->describe.what = CQL_DESCRIBE_FUNCTION; }
described ::= AGGREGATES. { p->statement->describe.what = CQL_DESCRIBE_AGGREGATES; }
described ::= AGGREGATE target. { p->statement->describe.what = CQL_DESCRIBE_AGGREGATE; }
described ::= target. { p->statement->describe.what = CQL_DESCRIBE_ANY; }
describe_only ::= .
describe_only ::= ONLY. { p->statement->describe.only = true; }

/* Materialized views. */

statement ::= CREATE MATERIALIZED VIEW if_not_exists view_target AS SELECT select_list FROM target where primary_key
              with_table_options. {
    struct cql_statement *s = p->statement;
    struct cql_name from = s->target;
    s->kind = CQL_CREATE_VIEW;
    s->target = s->from;
    s->from = from;
}
view_target ::= target. {
    p->statement->from = p->statement->target;
    p->statement->target = (struct cql_name){0};
}
statement ::= ALTER MATERIALIZED VIEW if_exists target WITH properties. { p->statement->kind = CQL_ALTER_VIEW; }
statement ::= DROP MATERIALIZED VIEW if_exists target. { p->statement->kind = CQL_DROP_VIEW; }

/* Masks and constraints. */

%type mask_or_not {struct cql_term *}
mask_or_not(A) ::= . { A = NULL; }
mask_or_not(A) ::= mask(M). { A = M; }
%type mask {struct cql_term *}
mask(A) ::= MASKED WITH plain_call(C). { A = C; }
mask(A) ::= MASKED WITH DEFAULT(T). {
    A = cqli_new_compound_term(p, CQL_TERM_CALL, (struct cqli_terms){0}, T.start, T.start + T.len);
    if (A)
        A->name.name = BASE_SLICE_LIT("mask_default");
}

%type constraints_or_not {struct cql_constraint *}
constraints_or_not(A) ::= . { A = NULL; }
constraints_or_not(A) ::= constraints(C). { A = C; }
%type constraints {struct cql_constraint *}
constraints(A) ::= not_null(N). { A = N; }
constraints(A) ::= CHECK checks(L). { A = L.head; }
constraints(A) ::= not_null(N) CHECK checks(L). {
    APPEND(L, N);
    A = L.head;
}
%type checks {struct constraints}
checks(A) ::= check(C). { A = (struct constraints){C, C}; }
checks(A) ::= checks(L) AND check(C). {
    A = L;
    APPEND(A, C);
}
%type check {struct cql_constraint *}
check(A) ::= not_null(N). { A = N; }
check(A) ::= check_subject(S). { A = constraint(p, S, CQL_OP_EQ, NULL); }
check(A) ::= check_subject(S) relop(O) term(V). { A = constraint(p, S, O, V); }
%type not_null {struct cql_constraint *}
not_null(A) ::= NOT NULL. { A = constraint(p, NULL, CQL_OP_IS_NOT_NULL, NULL); }
%type check_subject {struct cql_term *}
check_subject(A) ::= name(N). { A = cqli_new_column_term(p, N); }
check_subject(A) ::= plain_call(C). { A = C; }

alteration ::= ALTER alter_if_exists ident(N) mask(M). {
    alter_column(p, CQL_ALTER_MASK, (struct cql_column_def){.name = N, .mask = M});
}
alteration ::= ALTER alter_if_exists ident(N) DROP MASKED. { alter_column(p, CQL_ALTER_MASK, (struct cql_column_def){.name = N}); }
alteration ::= ALTER alter_if_exists ident(N) constraints(C). {
    alter_column(p, CQL_ALTER_CHECK, (struct cql_column_def){.name = N, .constraints = C});
}
alteration ::= ALTER alter_if_exists ident(N) DROP CHECK. { alter_column(p, CQL_ALTER_CHECK, (struct cql_column_def){.name = N}); }

/* Comments and security labels. */

statement ::= COMMENT ON annotated IS annotation. { p->statement->kind = CQL_COMMENT; }
statement ::= SECURITY LABEL provider ON annotated IS annotation. { p->statement->kind = CQL_SECURITY_LABEL; }
provider ::= .
provider ::= FOR ident(N). { p->statement->annotation.provider = N; }
annotation ::= NULL.
annotation ::= STRING(T). { p->statement->annotation.text = cqli_new_leaf_term(p, CQL_TERM_STRING, T); }
annotated ::= keyspace_word keyspace_target. { p->statement->annotation.object = CQL_OBJECT_KEYSPACE; }
annotated ::= TABLE target. { p->statement->annotation.object = CQL_OBJECT_TABLE; }
annotated ::= COLUMN member. { p->statement->annotation.object = CQL_OBJECT_COLUMN; }
annotated ::= TYPE target. { p->statement->annotation.object = CQL_OBJECT_TYPE; }
annotated ::= FIELD member. { p->statement->annotation.object = CQL_OBJECT_FIELD; }
member ::= ident(N) DOT ident(M). {
    p->statement->target.name = N;
    p->statement->annotation.member = M;
}
member ::= ident(K) DOT ident(N) DOT ident(M). {
    p->statement->target = (struct cql_name){K, N};
    p->statement->annotation.member = M;
}

/* Statements that are parsed and then rejected as unsupported. */

statement ::= CREATE or_replace FUNCTION if_not_exists target LP function_arguments RP null_input RETURNS comparator LANGUAGE ident AS
              STRING. {
    refuse(p, "CREATE FUNCTION", why_function);
}
statement ::= DROP FUNCTION if_exists target argument_types. {
    refuse(p, "DROP FUNCTION", why_function);
    p->statement->absent = "Function";
}
statement ::= CREATE or_replace AGGREGATE if_not_exists target LP type_list RP SFUNC ident STYPE comparator final_function
              initial_condition. {
    refuse(p, "CREATE AGGREGATE", why_function);
}
statement ::= DROP AGGREGATE if_exists target argument_types. {
    refuse(p, "DROP AGGREGATE", why_function);
    p->statement->absent = "Aggregate";
}
or_replace ::= .
or_replace ::= OR REPLACE.
function_arguments ::= .
function_arguments ::= function_argument.
function_arguments ::= function_argument_list COMMA function_argument.
function_argument_list ::= function_argument.
function_argument_list ::= function_argument_list COMMA function_argument.
function_argument ::= ident comparator.
null_input ::= RETURNS NULL ON NULL INPUT.
null_input ::= CALLED ON NULL INPUT.
type_list ::= .
type_list ::= types.
types ::= comparator.
types ::= types COMMA comparator.
argument_types ::= .
argument_types ::= LP type_list RP.
final_function ::= .
final_function ::= FINALFUNC ident.
initial_condition ::= .
initial_condition ::= INITCOND term.

statement ::= CREATE TRIGGER if_not_exists ident ON target USING STRING. { refuse(p, "CREATE TRIGGER", why_trigger); }
statement ::= DROP TRIGGER if_exists ident ON target. {
    refuse(p, "DROP TRIGGER", why_trigger);
    p->statement->absent = "Trigger on";
}

statement ::= ADD IDENTITY if_not_exists STRING TO ROLE role. { refuse(p, "ADD IDENTITY", why_identity); }
statement ::= DROP IDENTITY if_exists STRING. { refuse(p, "DROP IDENTITY", why_identity); }

alteration ::= DROP COMPACT STORAGE. {
    refuse(p, "DROP COMPACT STORAGE",
           "it is disabled, as it is by default in Cassandra; copy the rows to a new table");
}
