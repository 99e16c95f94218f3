/* Grammar rules for terms, conditions, SELECT, INSERT, UPDATE, DELETE, BATCH and TRANSACTION. This
 * file is appended to grammar.y before lemon runs. */

/* Terms. */

%type term {struct cql_term *}
%type operand {struct cql_term *}
term(A) ::= operand(T). { A = T; }
term(A) ::= term(L) PLUS term(R). { A = cqli_new_binary_term(p, '+', L, R); }
term(A) ::= term(L) MINUS term(R). { A = cqli_new_binary_term(p, '-', L, R); }
term(A) ::= term(L) STAR term(R). { A = cqli_new_binary_term(p, '*', L, R); }
term(A) ::= term(L) SLASH term(R). { A = cqli_new_binary_term(p, '/', L, R); }
term(A) ::= term(L) PERCENT term(R). { A = cqli_new_binary_term(p, '%', L, R); }
term(A) ::= MINUS(T) term(X). [HINT] {
    struct cqli_terms items = {0};
    cqli_terms_add(&items, X);
    A = cqli_new_compound_term(p, CQL_TERM_NEGATE, items, T.start, X ? X->source.data + X->source.len : T.start);
}

operand(A) ::= literal(T). { A = T; }
operand(A) ::= NULL(T). { A = cqli_new_leaf_term(p, CQL_TERM_NULL, T); }
operand(A) ::= bind(T). { A = T; }
operand(A) ::= path(T). { A = T; }
operand(A) ::= call(T). { A = T; }
operand(A) ::= access(T). { A = T; }
operand(A) ::= LP(S) terms(L) RP(E). { A = cqli_new_compound_term(p, CQL_TERM_TUPLE, L, S.start, E.start + E.len); }
operand(A) ::= LS(S) RS(E). { A = cqli_new_compound_term(p, CQL_TERM_LIST, (struct cqli_terms){0}, S.start, E.start + E.len); }
operand(A) ::= LS(S) terms(L) RS(E). { A = cqli_new_compound_term(p, CQL_TERM_LIST, L, S.start, E.start + E.len); }
operand(A) ::= LB(S) RB(E). { A = cqli_new_compound_term(p, CQL_TERM_MAP, (struct cqli_terms){0}, S.start, E.start + E.len); }
operand(A) ::= LB(S) entries(L) RB(E). { A = cqli_new_map_or_udt_term(p, L, S.start, E.start + E.len); }
operand(A) ::= LB(S) terms(L) RB(E). { A = cqli_new_compound_term(p, CQL_TERM_SET, L, S.start, E.start + E.len); }
operand(A) ::= HINT(H) operand(T). { A = cqli_new_type_hint(p, H, T); }

%type terms {struct cqli_terms}
terms(A) ::= term(T). {
    A = (struct cqli_terms){0};
    cqli_terms_add(&A, T);
}
terms(A) ::= terms(L) COMMA term(T). {
    A = L;
    cqli_terms_add(&A, T);
}
%type entries {struct cqli_terms}
entries(A) ::= term(K) COLON term(V). {
    A = (struct cqli_terms){0};
    cqli_terms_add(&A, K);
    cqli_terms_add(&A, V);
}
entries(A) ::= entries(L) COMMA term(K) COLON term(V). {
    A = L;
    cqli_terms_add(&A, K);
    cqli_terms_add(&A, V);
}

%type bind {struct cql_term *}
bind(A) ::= QMARK(T). { A = cqli_new_bind_marker(p, T.start, (struct base_slice){0}, T.start + T.len); }
bind(A) ::= COLON(T) name(N). { A = cqli_new_bind_marker(p, T.start, cqli_identifier(p, N), N.start + N.len); }

/* A path (a, a.b, a.b.c) is a column with its fields, or a function name if '(' follows. */
%type path {struct cql_term *}
path(A) ::= name(N). { A = cqli_new_column_term(p, N); }
path(A) ::= path(P) DOT name(N). { A = cqli_new_field_term(p, P, N); }

%type plain_call {struct cql_term *}
plain_call(A) ::= path(P) LP RP(E). { A = cqli_new_call_term(p, P, (struct cqli_terms){0}, E.start + E.len); }
plain_call(A) ::= path(P) LP terms(L) RP(E). { A = cqli_new_call_term(p, P, L, E.start + E.len); }
%type call {struct cql_term *}
call(A) ::= plain_call(C). { A = C; }
call(A) ::= path(P) LP STAR(S) RP(E). {
    struct cqli_terms args = {0};
    if (P && (P->kind != CQL_TERM_COLUMN || !base_slice_equal(P->text, BASE_SLICE_LIT("count"))))
        cqli_fail_at(p, S.start, BASE_E_SYNTAX, "* is only allowed as an argument in count(*)");
    cqli_terms_add(&args, cqli_new_leaf_term(p, CQL_TERM_STAR, S));
    A = cqli_new_call_term(p, P, args, E.start + E.len);
}
call(A) ::= TOKEN(T) LP terms(L) RP(E). { A = cqli_new_call_term(p, cqli_new_column_term(p, T), L, E.start + E.len); }
call(A) ::= path(P) LP term(X) AS comparator(C) RP(E). {
    struct cqli_terms items = {0};
    cqli_terms_add(&items, X);
    A = NULL;
    if (P && (P->kind != CQL_TERM_COLUMN || !base_slice_equal(P->text, BASE_SLICE_LIT("cast"))))
        cqli_fail_at(p, P->source.data, BASE_E_SYNTAX, "AS in a function call is only allowed in CAST(… AS type)");
    else if (P)
        A = cqli_new_compound_term(p, CQL_TERM_CAST, items, P->source.data, E.start + E.len);
    if (A)
        A->text = cqli_type_text(p, C.start, C.end);
}

%type access {struct cql_term *}
access(A) ::= path(P) LS place(S) RS(E). { A = cqli_new_element_term(p, P, S.at, S.slice, E.start + E.len); }
access(A) ::= call(P) LS place(S) RS(E). { A = cqli_new_element_term(p, P, S.at, S.slice, E.start + E.len); }
access(A) ::= access(P) LS place(S) RS(E). { A = cqli_new_element_term(p, P, S.at, S.slice, E.start + E.len); }
access(A) ::= call(P) DOT name(N). { A = cqli_new_field_term(p, P, N); }
access(A) ::= access(P) DOT name(N). { A = cqli_new_field_term(p, P, N); }
%type place {struct place}
place(A) ::= term(T). {
    A = (struct place){0};
    cqli_terms_add(&A.at, T);
}
place(A) ::= from(F) RANGE to(T). {
    A = (struct place){.slice = true};
    if (F && T && F->source.len + T->source.len == 0)
        cqli_fail_at(p, F->source.data, BASE_E_SYNTAX, "a slice requires at least one bound: [from ..], [.. to] or [from .. to]");
    cqli_terms_add(&A.at, F);
    cqli_terms_add(&A.at, T);
}
%type from {struct cql_term *}
%type to {struct cql_term *}
from(A) ::= . { A = cqli_new_leaf_term(p, CQL_TERM_NULL, (struct cqli_token){.start = p->token.start}); }
from(A) ::= term(T). { A = T; }
to(A) ::= . { A = cqli_new_leaf_term(p, CQL_TERM_NULL, (struct cqli_token){.start = p->token.start}); }
to(A) ::= term(T). { A = T; }

%type int_value {struct cql_term *}
int_value(A) ::= INTEGER(T). { A = cqli_new_leaf_term(p, CQL_TERM_INTEGER, T); }
int_value(A) ::= bind(T). { A = T; }

/* WHERE, IF. */

%type relop {enum cql_operator}
relop(A) ::= EQ. { A = CQL_OP_EQ; }
relop(A) ::= NE. { A = CQL_OP_NE; }
relop(A) ::= LT. { A = CQL_OP_LT; }
relop(A) ::= LE. { A = CQL_OP_LE; }
relop(A) ::= GT. { A = CQL_OP_GT; }
relop(A) ::= GE. { A = CQL_OP_GE; }
%type contains {enum cql_operator}
contains(A) ::= CONTAINS. { A = CQL_OP_CONTAINS; }
contains(A) ::= CONTAINS KEY. { A = CQL_OP_CONTAINS_KEY; }

%type in_values {struct cql_term *}
in_values(A) ::= LP(S) RP(E). { A = cqli_new_compound_term(p, CQL_TERM_TUPLE, (struct cqli_terms){0}, S.start, E.start + E.len); }
in_values(A) ::= LP(S) terms(L) RP(E). { A = cqli_new_compound_term(p, CQL_TERM_TUPLE, L, S.start, E.start + E.len); }
in_values(A) ::= bind(T). { A = T; }

where ::= .
where ::= where_some.
where_some ::= WHERE relations(R). { p->statement->where = R.head; }
%type relations {struct relations}
/* A BETWEEN is a list of two relations. */
relations(A) ::= relation(R). { A = (struct relations){R, R && R->next ? R->next : R}; }
relations(A) ::= relations(L) AND relation(R). {
    A = L;
    APPEND(A, R);
    if (R && R->next)
        A.tail = R->next;
}

/* Relations that are valid in both WHERE and IF. */
%type compared {struct cql_relation *}
compared(A) ::= ident(C) relop(O) term(V). {
    A = cqli_new_relation(p, CQL_LEFT_COLUMN, cqli_new_name_item(p, C), O, V);
}
compared(A) ::= ident(C) contains(O) term(V). {
    A = cqli_new_relation(p, CQL_LEFT_COLUMN, cqli_new_name_item(p, C), O, V);
}
compared(A) ::= ident(C) IN in_values(V). {
    A = cqli_new_relation(p, CQL_LEFT_COLUMN, cqli_new_name_item(p, C), CQL_OP_IN, V);
}
compared(A) ::= ident(C) LS term(K) RS relop(O) term(V). {
    A = cqli_new_relation(p, CQL_LEFT_ELEMENT, cqli_new_name_item(p, C), O, V);
    if (A)
        A->element = K;
}

%type relation {struct cql_relation *}
relation(A) ::= compared(R). { A = R; }
relation(A) ::= ident(C) LIKE term(V). {
    A = cqli_new_relation(p, CQL_LEFT_COLUMN, cqli_new_name_item(p, C), CQL_OP_LIKE, V);
}
relation(A) ::= ident(C) IS NOT NULL. {
    A = cqli_new_relation(p, CQL_LEFT_COLUMN, cqli_new_name_item(p, C), CQL_OP_IS_NOT_NULL, NULL);
}
relation(A) ::= TOKEN LP names(C) RP relop(O) term(V). { A = cqli_new_relation(p, CQL_LEFT_TOKEN, C.head, O, V); }
relation(A) ::= LP names(C) RP relop(O) term(V). { A = cqli_new_relation(p, CQL_LEFT_TUPLE, C.head, O, V); }
relation(A) ::= LP names(C) RP IN in_values(V). { A = cqli_new_relation(p, CQL_LEFT_TUPLE, C.head, CQL_OP_IN, V); }
relation(A) ::= LP names(C) RP NOT IN in_values(V). { A = cqli_new_relation(p, CQL_LEFT_TUPLE, C.head, CQL_OP_NOT_IN, V); }
relation(A) ::= ident(C) NOT IN in_values(V). {
    A = cqli_new_relation(p, CQL_LEFT_COLUMN, cqli_new_name_item(p, C), CQL_OP_NOT_IN, V);
}
relation(A) ::= ident(C) NOT contains(O) term(V). {
    A = cqli_new_relation(p, CQL_LEFT_COLUMN, cqli_new_name_item(p, C),
                          O == CQL_OP_CONTAINS ? CQL_OP_NOT_CONTAINS : CQL_OP_NOT_CONTAINS_KEY, V);
}
relation(A) ::= ident(C) BETWEEN term(L) AND term(H). { A = cqli_new_between(p, CQL_LEFT_COLUMN, cqli_new_name_item(p, C), L, H); }
relation(A) ::= TOKEN LP names(C) RP BETWEEN term(L) AND term(H). { A = cqli_new_between(p, CQL_LEFT_TOKEN, C.head, L, H); }
relation(A) ::= LP names(C) RP BETWEEN term(L) AND term(H). { A = cqli_new_between(p, CQL_LEFT_TUPLE, C.head, L, H); }
relation(A) ::= LP relation(R) RP. { A = R; }
relation(A) ::= name(F) LP ident COMMA term RP. {
    A = NULL;
    if (base_slice_equal(cqli_identifier(p, F), BASE_SLICE_LIT("expr")))
        cqli_fail_at(p, F.start, BASE_E_INVALID, "expr(index, value) requires a custom index, which Ringlet does not support; restrict the column instead");
    else
        cqli_fail_at(p, F.start, BASE_E_SYNTAX, "no viable alternative at input '%.*s'", F.len > 40 ? 40 : (int)F.len,
                     (const char *)F.start);
}

%type condition {struct cql_relation *}
condition(A) ::= compared(R). { A = R; }
condition(A) ::= ident(C) LS term(K) RS IN in_values(V). {
    A = cqli_new_relation(p, CQL_LEFT_ELEMENT, cqli_new_name_item(p, C), CQL_OP_IN, V);
    if (A)
        A->element = K;
}
condition(A) ::= ident(C) DOT ident(F) relop(O) term(V). {
    A = cqli_new_relation(p, CQL_LEFT_FIELD, cqli_new_name_item(p, C), O, V);
    if (A)
        A->field = F;
}
condition(A) ::= ident(C) DOT ident(F) IN in_values(V). {
    A = cqli_new_relation(p, CQL_LEFT_FIELD, cqli_new_name_item(p, C), CQL_OP_IN, V);
    if (A)
        A->field = F;
}
%type conditions {struct relations}
conditions(A) ::= condition(R). { A = (struct relations){R, R}; }
conditions(A) ::= conditions(L) AND condition(R). {
    A = L;
    APPEND(A, R);
}

/* SELECT. */

statement ::= selection.
selection ::= SELECT select_json select_distinct select_list FROM target where group_by order_by per_partition_limit limit
              allow_filtering. {
    p->statement->kind = CQL_SELECT;
}
select_json ::= .
select_json ::= JSON. { p->statement->select.json = true; }
select_distinct ::= .
select_distinct ::= DISTINCT. { p->statement->select.distinct = true; }
select_list ::= STAR. { p->statement->select.star = true; }
select_list ::= selectors(L). { p->statement->select.selectors = L.head; }
%type selectors {struct selectors}
%type selector {struct cql_selector *}
selectors(A) ::= selector(S). { A = (struct selectors){S, S}; }
selectors(A) ::= selectors(L) COMMA selector(S). {
    A = L;
    APPEND(A, S);
}
selector(A) ::= term(T). {
    A = cqli_zalloc(p, sizeof *A);
    if (A)
        A->term = T;
}
selector(A) ::= term(T) AS ident(N). {
    A = cqli_zalloc(p, sizeof *A);
    if (A) {
        A->term = T;
        A->alias = N;
    }
}

group_by ::= .
group_by ::= GROUP BY terms(L). { p->statement->select.group_by = L.head; }
order_by ::= .
order_by ::= ORDER BY select_orders(L). { p->statement->select.order_by = L.head; }
%type select_orders {struct names}
%type select_order {struct cql_name_item *}
select_orders(A) ::= select_order(O). { A = (struct names){O, O}; }
select_orders(A) ::= select_orders(L) COMMA select_order(O). {
    A = L;
    APPEND(A, O);
}
select_order(A) ::= order(O). { A = O; }
select_order(A) ::= ident(N) ANN OF term(T). {
    A = cqli_new_name_item(p, N);
    p->statement->select.ann_of = T;
}
select_order(A) ::= ident(N) ANN OF term(T) ASC. {
    A = cqli_new_name_item(p, N);
    p->statement->select.ann_of = T;
}
select_order(A) ::= ident(N) ANN OF term(T) DESC. {
    A = cqli_new_name_item(p, N);
    if (A)
        A->descending = true;
    p->statement->select.ann_of = T;
}
per_partition_limit ::= .
per_partition_limit ::= PER PARTITION LIMIT int_value(V). { p->statement->select.per_partition_limit = V; }
limit ::= .
limit ::= LIMIT int_value(V). { p->statement->select.limit = V; }
allow_filtering ::= .
allow_filtering ::= ALLOW FILTERING. { p->statement->select.allow_filtering = true; }

/* INSERT, UPDATE, DELETE, BATCH. */

statement ::= modification.
modification ::= INSERT INTO target LP names(C) RP VALUES LP terms(V) RP insert_rest. {
    p->statement->kind = CQL_INSERT;
    p->statement->modify.columns = C.head;
    p->statement->modify.values = V.head;
}
modification ::= INSERT INTO target JSON json_value json_default insert_rest. { p->statement->kind = CQL_INSERT; }
json_value ::= STRING(T). { p->statement->modify.json = cqli_new_leaf_term(p, CQL_TERM_STRING, T); }
json_value ::= bind(T). { p->statement->modify.json = T; }
json_default ::= .
json_default ::= DEFAULT NULL.
json_default ::= DEFAULT UNSET. { p->statement->modify.json_default_unset = true; }
insert_rest ::= .
insert_rest ::= if_absent.
insert_rest ::= using.
insert_rest ::= if_absent using.
insert_rest ::= using if_absent.
if_absent ::= IF NOT EXISTS. { p->statement->modify.if_not_exists = true; }

using_or_not ::= .
using_or_not ::= using.
using ::= USING using_item.
using ::= using AND using_item.
using_item ::= TTL int_value(V). { p->statement->modify.ttl = V; }
using_item ::= TIMESTAMP int_value(V). { p->statement->modify.timestamp = V; }

modification ::= UPDATE target using_or_not SET assignments(L) where_some if_clause. {
    p->statement->kind = CQL_UPDATE;
    p->statement->modify.assignments = L.head;
    cqli_check_assignments(p, L.head);
}
%type assignments {struct assignments}
%type assignment {struct cql_assignment *}
assignments(A) ::= assignment(S). { A = (struct assignments){S, S}; }
assignments(A) ::= assignments(L) COMMA assignment(S). {
    A = L;
    APPEND(A, S);
}
assignment(A) ::= ident(C) EQ term(V). { A = assignment(p, C, V); }
assignment(A) ::= name(C) PLUS_EQ term(V). { A = assignment(p, cqli_identifier(p, C), cqli_new_binary_term(p, '+', cqli_new_column_term(p, C), V)); }
assignment(A) ::= name(C) MINUS_EQ term(V). { A = assignment(p, cqli_identifier(p, C), cqli_new_binary_term(p, '-', cqli_new_column_term(p, C), V)); }
assignment(A) ::= ident(C) LS term(K) RS EQ term(V). {
    A = assignment(p, C, V);
    if (A)
        A->element = K;
}
assignment(A) ::= ident(C) DOT ident(F) EQ term(V). {
    A = assignment(p, C, V);
    if (A)
        A->field = F;
}

modification ::= DELETE deletions_or_not FROM target delete_using where_some if_clause. { p->statement->kind = CQL_DELETE; }
delete_using ::= .
delete_using ::= USING TIMESTAMP int_value(V). { p->statement->modify.timestamp = V; }
deletions_or_not ::= .
deletions_or_not ::= deletions(L). { p->statement->modify.deletions = L.head; }
%type deletions {struct deletions}
%type deletion {struct cql_deletion *}
deletions(A) ::= deletion(D). { A = (struct deletions){D, D}; }
deletions(A) ::= deletions(L) COMMA deletion(D). {
    A = L;
    APPEND(A, D);
}
deletion(A) ::= ident(C). {
    A = cqli_zalloc(p, sizeof *A);
    if (A)
        A->column = C;
}
deletion(A) ::= ident(C) LS term(K) RS. {
    A = cqli_zalloc(p, sizeof *A);
    if (A) {
        A->column = C;
        A->element = K;
    }
}
deletion(A) ::= ident(C) DOT ident(F). {
    A = cqli_zalloc(p, sizeof *A);
    if (A) {
        A->column = C;
        A->field = F;
    }
}

if_clause ::= .
if_clause ::= IF EXISTS. { p->statement->modify.if_exists = true; }
if_clause ::= IF conditions(L). { p->statement->modify.conditions = L.head; }

statement ::= BEGIN batch_kind BATCH using_or_not batch_items APPLY BATCH. {
    p->statement = p->top_level;
    p->statement->kind = CQL_BATCH;
}
batch_kind ::= .
batch_kind ::= UNLOGGED. { p->statement->modify.batch = CQL_BATCH_UNLOGGED; }
batch_kind ::= IDENT(T). {
    if (base_slice_equal_nocase(base_slice(T.start, T.len), BASE_SLICE_LIT("counter")))
        p->statement->modify.batch = CQL_BATCH_COUNTER;
    else if (!base_slice_equal_nocase(base_slice(T.start, T.len), BASE_SLICE_LIT("logged")))
        cqli_fail_at(p, T.start, BASE_E_SYNTAX, "no viable alternative at input '%.*s': expected BATCH, UNLOGGED, COUNTER",
                     T.len > 40 ? 40 : (int)T.len, (const char *)T.start);
}
batch_items ::= .
batch_items ::= batch_items batch_item_start modification.
batch_items ::= batch_items SEMI.
/* Appends a child statement to the BATCH and makes it the target of the following actions. */
batch_item_start ::= . {
    struct cql_statement *item = cqli_zalloc(p, sizeof *item);
    if (item) {
        if (p->statement == p->top_level)
            p->top_level->modify.statements = item;
        else
            p->statement->next = item;
        p->statement = item;
        item->text = p->text;
        item->start = p->token.start;
    }
}

/* TRANSACTION. Its child statements are collected in the same way as those of a BATCH. */

statement ::= BEGIN TRANSACTION lets result tests_or_not(T) batch_items tests_end(E) COMMIT TRANSACTION. {
    p->statement = p->top_level;
    p->statement->kind = CQL_TRANSACTION;
    p->statement->modify.tests = T.head;
    if (T.head && !E.start)
        cqli_fail_at(p, p->token.start, BASE_E_SYNTAX, "END IF is missing before COMMIT TRANSACTION");
    else if (!T.head && E.start)
        cqli_fail_at(p, E.start, BASE_E_SYNTAX, "END IF without IF … THEN");
}
lets ::= .
lets ::= lets LET ident(N) EQ LP batch_item_start selection RP SEMI. { p->statement->let = N; }
result ::= .
result ::= batch_item_start selection SEMI.
result ::= batch_item_start SELECT(S) select_json select_distinct select_list SEMI. {
    p->statement->kind = CQL_SELECT;
    if (p->statement->select.json || p->statement->select.distinct || p->statement->select.star)
        cqli_fail_at(p, S.start, BASE_E_SYNTAX, "SELECT without FROM gives columns of rows that LET has read: row.column, …");
}
tests_end(A) ::= . { A = (struct cqli_token){0}; }
tests_end(A) ::= END(T) IF. { A = T; }
%type tests_or_not {struct tests}
tests_or_not(A) ::= . { A = (struct tests){0}; }
tests_or_not(A) ::= IF tests(L) THEN. { A = L; }
%type tests {struct tests}
%type test {struct cql_txn_condition *}
tests(A) ::= test(T). { A = (struct tests){T, T}; }
tests(A) ::= tests(L) AND test(T). {
    A = L;
    APPEND(A, T);
}
test(A) ::= term(L) relop(O) term(R). { A = test_of(p, L, O, R); }
test(A) ::= term(L) IS NOT NULL. { A = test_of(p, L, CQL_OP_IS_NOT_NULL, NULL); }
test(A) ::= term(L) IS NULL. {
    A = test_of(p, L, CQL_OP_IS_NOT_NULL, NULL);
    if (A)
        A->negated = true;
}
