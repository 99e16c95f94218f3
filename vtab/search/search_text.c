/* Reads the SELECT that a vector search stands in (search_text.h, docs/design/vectors.md).
 *
 * SQLite does not say which use of the table a cursor serves, so every answer must hold for all the
 * uses that it could be. The text is well formed, because SQLite has parsed it. Whatever this file
 * does not understand leads to a scan, or to the refusal of k. */
#include "vtab/search/search_text.h"

#include "model/sql/text/token.h"
#include "vtab/sqlite/statement.h"

#include <ctype.h>

SQLITE_EXTENSION_INIT3

#define CLAUSE_WORDS "group having order limit"
#define JOIN_WORDS "natural left right full inner cross"
#define OPERATORS                                                                                  \
    "= == < <= > >= <> != in between is isnull notnull like glob match not or collate escape "     \
    "regexp"
#define UNKNOWN_ROWS UINT32_MAX

enum { SOURCES_MAX = 64, CONJUNCTS_MAX = 32, NOT_A_BOUND = 100 };

/* A table, view or subquery in a FROM clause. */
struct source {
    struct base_slice head, on; /* its name and alias, and its join condition */
    bool is_outer;              /* it is the right operand of an outer join */
};

/* A SELECT, UPDATE or DELETE, with one of its uses of the searched table. */
struct select {
    const struct vtabi_table *table;
    struct base_slice results, from, where, tail; /* `tail` begins with one of CLAUSE_WORDS */
    struct source sources[SOURCES_MAX];
    int source_count;
    bool is_nested; /* it is part of a larger statement, whose conditions SQLite may add to it */
    bool is_in_trigger; /* NEW and OLD are then constants */
    bool is_later_arm;  /* of a compound, to which `tail` then belongs */
    const struct source *own;
    struct base_slice alias; /* of `own`; empty if that is a join in parentheses */
};

struct reader {
    const struct vtabi_table *table;
    const struct vtabi_binding *binding;
    const struct vtabi_plan_search *plan;
    void (*visit)(struct reader *r, const struct select *s);
    bool is_in_trigger;
    int count;        /* of the uses that could be the cursor's */
    bool is_in_doubt; /* one of them defeats the answer */
    struct vtabi_search_limit limit;
};

/* Items. An item is a token, an operator, a parameter, a qualified name, or a parenthesis with its
 * contents. */

static bool is_name(struct base_slice item)
{
    const bool is_blob = item.len > 1 && item.data[1] == '\'' && base_to_lower(item.data[0]) == 'x';
    return item.len && !isdigit(item.data[0]) && !is_blob &&
           (sql_is_word_byte(item.data[0]) || strchr("\"`[", item.data[0]));
}

static bool is_group(struct base_slice item)
{
    return item.len > 1 && item.data[0] == '(';
}

static struct base_slice get_contents(struct base_slice group)
{
    return base_slice(group.data + 1, group.len - 2);
}

static struct base_slice next_item(struct base_slice *text)
{
    const struct base_slice first = sql_next_token(text);
    if (!first.len || !text->len)
        return first;

    const char c = (char)first.data[0];
    if (c == '(') {
        (void)sql_skip_parenthesized(text);
    } else if (strchr("=<>!-", c)) {
        while (text->len && strchr("=<>", text->data[0]))
            (void)sql_next_token(text);
    } else if (strchr("?:@$", c) ? sql_is_word_byte(text->data[0])
                                 : sql_token_is(first, "x") && text->data[0] == '\'') {
        (void)sql_next_token(text);
    } else if (is_name(first)) {
        for (struct base_slice rest = *text;
             sql_token_is(sql_next_token(&rest), ".") && is_name(sql_next_token(&rest));)
            *text = rest;
    }
    return base_slice(first.data, (size_t)(text->data - first.data));
}

static struct base_slice peek_item(struct base_slice text)
{
    return next_item(&text);
}

static bool is_one_item(struct base_slice text)
{
    return next_item(&text).len && !peek_item(text).len;
}

/* Consumes the next item if it is one of `words`. */
static bool take_if(struct base_slice *text, const char *words)
{
    return sql_is_one_of(peek_item(*text), words) && next_item(text).len;
}

/* Consumes and returns the items before the first of `words`. */
static struct base_slice take_until(struct base_slice *text, const char *words)
{
    const struct base_slice all = *text;
    for (struct base_slice rest = all, item; (item = next_item(&rest)).len; *text = rest) {
        if (sql_token_is(item, "distinct"))
            (void)take_if(&rest, "from"); /* of IS DISTINCT FROM */
        else if (sql_is_one_of(item, words))
            break;
    }
    return base_slice(all.data, all.len - text->len);
}

static bool is_subquery(struct base_slice item)
{
    return is_group(item) && sql_is_one_of(peek_item(get_contents(item)), "select with values");
}

/* Returns true if one of `words` occurs in the text, at any depth. */
static bool contains(struct base_slice text, const char *words)
{
    for (struct base_slice item; (item = next_item(&text)).len;)
        if (is_group(item) ? contains(get_contents(item), words) : sql_is_one_of(item, words))
            return true;
    return false;
}

/* Returns the last part of a name and sets *qualifier to the part before it, without quotes. */
static struct base_slice split_name(struct base_slice item, struct base_slice *qualifier)
{
    struct base_slice name = sql_next_token(&item);
    for (*qualifier = (struct base_slice){0}; sql_next_token(&item).len;) {
        *qualifier = sql_strip_quotes(name);
        name = sql_next_token(&item);
    }
    return sql_strip_quotes(name);
}

/* Names in expressions. */

/* Returns the expression of the result column whose alias is `name`, or an empty slice. */
static struct base_slice find_alias(const struct select *s, struct base_slice name)
{
    struct base_slice results = s->results;
    do {
        const struct base_slice column = take_until(&results, ",");
        struct base_slice rest = column, last = next_item(&rest);
        while (peek_item(rest).len)
            last = next_item(&rest);

        rest = base_slice(column.data, last.len ? (size_t)(last.data - column.data) : 0);
        if (peek_item(rest).len && base_slice_equal_nocase(sql_strip_quotes(last), name))
            return take_until(&rest, "as");
    } while (take_if(&results, ","));
    return (struct base_slice){0};
}

/* Returns the declared index of the searched table's column if the text is only its name or its
 * alias, and otherwise -1. Sets *expansion to the expression of any other alias. If that is NULL,
 * aliases are not in scope. */
static int find_column(const struct select *s, struct base_slice text, struct base_slice *expansion)
{
    struct base_slice qualifier;
    const struct base_slice item = peek_item(text);
    if (!is_name(item) || !is_one_item(text))
        return -1;

    const struct base_slice name = split_name(item, &qualifier);
    if (qualifier.len && s->alias.len && !base_slice_equal_nocase(qualifier, s->alias))
        return -1;
    const int column = vtabi_find_column(s->table, name);
    if (column >= 0 || qualifier.len || !expansion)
        return column;

    *expansion = find_alias(s, name);
    return find_column(s, *expansion, NULL);
}

/* What an expression refers to. */
struct mentions {
    bool enters_subqueries;
    bool has_column, has_match;  /* a column of the searched table, and one before MATCH */
    unsigned kinds;              /* bit i stands for the hidden column of kind i */
    int bound_count;             /* comparisons of distance, plus NOT_A_BOUND for any other use */
    bool is_correlated;          /* it names a column of another table */
    struct base_slice qualifier; /* of the last such column */
};

static void find_mentions(const struct select *s, struct base_slice text, bool has_aliases,
                          struct mentions *m)
{
    for (struct base_slice previous = {0}, item; (item = next_item(&text)).len; previous = item) {
        const struct base_slice next = peek_item(text);
        if (is_group(item) && (m->enters_subqueries || !is_subquery(item)))
            find_mentions(s, get_contents(item), has_aliases, m);
        if (!is_name(item) || is_group(next) || sql_token_is(previous, "as"))
            continue;

        struct base_slice expansion = {0};
        const int column = find_column(s, item, has_aliases ? &expansion : NULL);
        const enum vtabi_hidden_column kind = vtabi_get_hidden_kind(s->table, column);
        m->kinds |= 1u << kind;
        if (column >= 0) {
            m->has_column |= !vtabi_is_option_column(s->table, column);
            m->has_match |= sql_token_is(next, "match");
        } else if (expansion.len) {
            find_mentions(s, expansion, false, m);
        } else if (!sql_is_one_of(item,
                                  "null true false and as case when then else end current_date "
                                  "current_time current_timestamp")) {
            (void)split_name(item, &m->qualifier);
            m->is_correlated |= !s->is_in_trigger || !sql_is_one_of(m->qualifier, "new old");
        }

        if (kind == VTABI_DISTANCE)
            m->bound_count +=
                sql_token_is(next, "between") ? 2
                : sql_is_one_of(previous, "< <= > >=") || sql_is_one_of(next, "< <= > >=")
                    ? 1
                    : NOT_A_BOUND;
    }
}

/* Returns what the SELECT mentions outside its subqueries. */
static struct mentions find_all_mentions(const struct select *s)
{
    struct mentions m = {0};
    const struct base_slice parts[] = {s->results, s->from, s->where, s->tail};
    for (size_t i = 0; i < BASE_COUNT(parts); i++)
        find_mentions(s, parts[i], false, &m);
    return m;
}

/* Finding the uses of the table. */

static void read_sources(struct select *s)
{
    bool is_outer = false;
    for (struct base_slice text = s->from; text.len && s->source_count < SOURCES_MAX;) {
        struct base_slice piece = take_until(&text, ", join");
        struct source *source = &s->sources[s->source_count++];
        *source = (struct source){take_until(&piece, "on using " JOIN_WORDS), .is_outer = is_outer};
        if (take_if(&piece, "on"))
            source->on = take_until(&piece, JOIN_WORDS);

        is_outer = contains(piece, "left right full");
        if (!take_if(&text, ", join"))
            break;
    }
}

/* Returns true if the source is the searched table or a join that has it, and sets s->alias. */
static bool is_own_source(struct select *s, struct base_slice head)
{
    const struct base_slice table = base_slice_str(s->table->name), item = next_item(&head);
    struct base_slice schema, rest = item;
    s->alias = (struct base_slice){0};
    if (is_group(item)) {
        while (!is_subquery(item) && rest.len)
            if (sql_may_be_name(sql_next_token(&rest), table))
                return true;
        return false;
    }

    s->alias = split_name(item, &schema);
    if (!base_slice_equal_nocase(s->alias, table) && !sql_may_be_name(item, table))
        return false;
    (void)take_if(&head, "as");
    if (peek_item(head).len && !sql_is_one_of(peek_item(head), "not indexed"))
        s->alias = sql_strip_quotes(next_item(&head));
    return true;
}

/* Visits each use of the table in the SELECT, UPDATE or DELETE that continues with `text`. It is
 * not inlined, because its caller recurses and its frame is large. */
__attribute__((noinline)) static void read_select(struct reader *r, bool is_nested,
                                                  bool is_later_arm, struct base_slice keyword,
                                                  struct base_slice text)
{
    struct select *s =
        &(struct select){r->table, .is_nested = is_nested, .is_in_trigger = r->is_in_trigger,
                         .is_later_arm = is_later_arm};
    text = take_until(&text, "union except intersect ; select");
    if (sql_token_is(keyword, "update")) {
        if (take_if(&text, "or"))
            (void)next_item(&text);
        s->sources[s->source_count++].head = take_until(&text, "set");
    }

    s->results = take_until(&text, "from where " CLAUSE_WORDS);
    if (take_if(&text, "from"))
        s->from = take_until(&text, "where returning " CLAUSE_WORDS);
    if (take_if(&text, "where"))
        s->where = take_until(&text, "on returning " CLAUSE_WORDS);
    s->tail = take_until(&text, "on");
    read_sources(s);

    for (s->own = s->sources; s->own < s->sources + s->source_count; s->own++)
        if (is_own_source(s, s->own->head))
            r->visit(r, s);
}

static void read_text(struct reader *r, struct base_slice text, bool is_nested)
{
    for (struct base_slice previous = {0}, item; (item = next_item(&text)).len; previous = item) {
        if (is_group(item))
            read_text(r, get_contents(item), true);
        else if (sql_is_one_of(item, "select update delete"))
            read_select(r, is_nested, sql_is_one_of(previous, "union all except intersect"), item,
                        text);
    }
}

/* LIMIT. */

/* Returns the value of a sum of products of whole numbers, in which OFFSET and a comma add too.
 * Returns UNKNOWN_ROWS for anything else. */
static uint64_t evaluate_limit(struct base_slice text)
{
    uint64_t sum = 0;
    do {
        uint64_t product = 1;
        do {
            const struct base_slice digits = next_item(&text);
            uint64_t number = digits.len ? 0 : UNKNOWN_ROWS;
            for (size_t i = 0; i < digits.len && number < UNKNOWN_ROWS; i++)
                number = isdigit(digits.data[i]) ? number * 10 + (uint64_t)(digits.data[i] - '0')
                                                 : UNKNOWN_ROWS;
            if (number >= UNKNOWN_ROWS || (product *= number) >= UNKNOWN_ROWS ||
                (take_if(&text, ".") && !take_if(&text, "0")))
                return UNKNOWN_ROWS;
        } while (take_if(&text, "*"));
        sum += product;
    } while (take_if(&text, "+ , offset"));
    return peek_item(text).len || sum > UNKNOWN_ROWS ? UNKNOWN_ROWS : sum;
}

/* Returns true if SQLite sorts the rows by their distance, and fetches that only for the rows that
 * are part of the result. Without the planner's word, a function might be an aggregate. */
static bool sorts_by_distance(const struct reader *r, const struct select *s)
{
    struct base_slice tail = s->tail;
    if (!take_if(&tail, "order") || !take_if(&tail, "by") || contains(tail, "over") ||
        contains(s->results, "distinct over filter") || contains(s->from, "right full"))
        return false;

    /* Unlike in WHERE, an alias takes precedence over a column here. */
    const struct base_slice term = take_until(&tail, ", asc limit");
    const struct base_slice aliased = find_alias(s, sql_strip_quotes(peek_item(term)));
    const int first = find_column(s, aliased.len && is_one_item(term) ? aliased : term, NULL);
    const bool has_function =
        memchr(s->results.data, '(', s->results.len) || memchr(s->tail.data, '(', s->tail.len);
    if (!r->plan->is_ordered &&
        (vtabi_get_hidden_kind(s->table, first) != VTABI_DISTANCE || has_function))
        return false;

    struct mentions m = {.enters_subqueries = true};
    find_mentions(s, s->from, true, &m);
    find_mentions(s, s->where, true, &m);
    return m.bound_count == r->plan->omitted_bound_count;
}

static void visit_for_limit(struct reader *r, const struct select *s)
{
    const struct mentions m = find_all_mentions(s);
    if (m.kinds >> VTABI_K & 1 || !(m.has_match || m.kinds >> VTABI_DISTANCE & 1))
        return;

    struct base_slice tail = s->tail;
    const bool is_sorted = peek_item(take_until(&tail, "limit")).len || r->plan->is_ordered;
    r->is_in_doubt |= !take_if(&tail, "limit") || s->is_later_arm || !m.has_match ||
                      !s->alias.len || (is_sorted && !sorts_by_distance(r, s)) ||
                      (r->count && is_sorted != r->limit.is_sorted);

    const uint64_t rows = evaluate_limit(tail);
    r->limit.rows = rows > r->limit.rows ? rows : r->limit.rows;
    r->limit.is_sorted = is_sorted && (!r->count || r->limit.is_sorted);
    r->count++;
}

/* Reads a text, and again with the values of its parameters if a LIMIT is not a number. */
static void read_limits(void *reader, struct base_slice text, sqlite3_stmt *statement)
{
    struct reader *r = reader, before = *r;
    read_text(r, text, !statement);
    if (r->limit.rows < UNKNOWN_ROWS || r->is_in_doubt || !statement)
        return;

    /* SQLite turns the text of a nested statement into a comment instead. */
    char *expanded = sqlite3_expanded_sql(statement);
    read_text(&before, base_slice_str(expanded ? expanded : ""), false);
    if (before.count == r->count)
        *r = before;
    sqlite3_free(expanded);
}

int vtabi_find_search_limit(struct vtabi_table *table, const struct vtabi_plan *plan,
                            struct vtabi_search_limit *out)
{
    struct reader r = {.table = table, .plan = &plan->search, .visit = visit_for_limit};
    struct vtabi_text_query query = {
        .table = table->name,
        .includes_waiting = true,
        .skips_stored = vtabi_plan_get_history(table->host, plan)->has_no_stored_sql,
        .visit = read_limits,
        .ctx = &r};
    BASE_TRY(vtabi_visit_texts(table->host->db, &query));

    vtabi_plan_get_history(table->host, plan)->has_no_stored_sql = !query.has_stored;
    *out = r.limit;
    if (r.is_in_doubt || r.limit.rows >= UNKNOWN_ROWS)
        out->rows = 0;
    return BASE_OK;
}

/* The conditions of a search with k. */

struct conjuncts {
    struct conjunct {
        struct vtabi_search_condition condition;
        bool is_input; /* it is the MATCH or gives k */
        struct mentions operand;
    } all[CONJUNCTS_MAX];
    int count;
};

static bool has_other_rows(const struct select *s)
{
    return s->is_nested || s->source_count > 1;
}

/* Consumes a comparison operator. Returns its kind, or 0 if SQLite derives no constraint. */
static char take_operator(struct base_slice *text)
{
    if (take_if(text, "= =="))
        return VTABI_CONDITION_EQUAL;
    if (take_if(text, "< <= > >= between"))
        return VTABI_CONDITION_BOUND;

    if (take_if(text, "in")) { /* SQLite turns a list of one value into an equality */
        const struct base_slice list = peek_item(*text);
        struct base_slice rest = is_group(list) ? get_contents(list) : list;
        (void)take_until(&rest, ", select");
        return peek_item(rest).len || !is_group(list) ? VTABI_CONDITION_LIST
                                                      : VTABI_CONDITION_EQUAL;
    }

    if (take_if(text, "is")) {
        (void)take_if(text, "not");
        return VTABI_CONDITION_OTHER;
    }
    if (take_if(text, "not"))
        return take_if(text, "null") ? VTABI_CONDITION_OTHER : 0;
    return take_if(text, "<> != isnull notnull like glob match") ? VTABI_CONDITION_OTHER : 0;
}

/* Returns true if an operand depends on no row. It may name columns in a subquery or in unusual
 * ways, so SQLite is asked to compile it by itself. */
static bool is_constant(const struct select *s, struct base_slice op, struct base_slice operand)
{
    sqlite3_stmt *alone = NULL;
    char *sql = sqlite3_mprintf("SELECT %s %.*s", sql_token_is(op, "in") ? "0 IN" : "",
                                BASE_SLICE_ARG(operand));
    const bool compiles =
        sql && sqlite3_prepare_v2(s->table->host->db, sql, -1, &alone, NULL) == SQLITE_OK;

    sqlite3_finalize(alone);
    sqlite3_free(sql);
    return compiles;
}

/* Adds a conjunct that compares a column of the table with a value. Returns false if it uses the
 * table in any other way, because SQLite would then apply it to the k rows. */
static bool add_conjunct(const struct select *s, struct base_slice text, struct conjuncts *list)
{
    struct base_slice rest = text, expansion;
    const struct base_slice left = take_until(&rest, OPERATORS), op = peek_item(rest);
    const char kind = take_operator(&rest);
    const struct base_slice right = take_until(&rest, OPERATORS);

    int column = find_column(s, left, &expansion);
    const struct base_slice operand = column >= 0 ? right : left;
    column = column >= 0 ? column : find_column(s, right, &expansion);
    if (column < 0 || !kind || peek_item(rest).len || vtabi_is_option_column(s->table, column)) {
        struct mentions m = {.enters_subqueries = true};
        find_mentions(s, text, true, &m);
        return !m.has_column;
    }

    struct conjunct added = {.condition = {(int16_t)column, kind},
                             .is_input = sql_token_is(op, "match") ||
                                         vtabi_get_hidden_kind(s->table, column) == VTABI_K};
    find_mentions(s, operand, true, &added.operand);
    added.operand.is_correlated &= has_other_rows(s);

    const bool seems_constant =
        peek_item(operand).len && !added.operand.is_correlated && !added.operand.qualifier.len;
    if (added.operand.has_column || list->count + 2 > CONJUNCTS_MAX ||
        (added.is_input ? kind == VTABI_CONDITION_LIST
                        : has_other_rows(s) && seems_constant && !is_constant(s, op, operand)))
        return false;

    list->all[list->count++] = added;
    if (sql_token_is(op, "between"))
        list->all[list->count++] = added;
    return true;
}

static bool add_conjuncts(const struct select *s, struct base_slice text, struct conjuncts *list)
{
    do {
        struct base_slice conjunct = text;
        (void)take_until(&text, "and between");
        if (take_if(&text, "between")) {
            (void)take_until(&text, "and");
            (void)take_if(&text, "and");
            (void)take_until(&text, "and");
        }
        conjunct.len -= text.len;

        const struct base_slice first = peek_item(conjunct);
        if (is_group(first) && !is_subquery(first) && is_one_item(conjunct)
                ? !add_conjuncts(s, get_contents(first), list)
                : !add_conjunct(s, conjunct, list))
            return false;
    } while (take_if(&text, "and"));
    return true;
}

/* Returns true if both operands come from the same row of another table. Only one table is in
 * question for an unqualified name if the SELECT has no third. */
static bool have_same_row(const struct select *s, const struct conjunct *a,
                          const struct conjunct *b)
{
    const struct base_slice x = a->operand.qualifier, y = b->operand.qualifier;
    return a->operand.is_correlated && b->operand.is_correlated &&
           (x.len && y.len ? base_slice_equal_nocase(x, y) : s->source_count <= 2);
}

/* Returns true if all `columns` are equated with constants or the row of `c`, and some with
 * that. */
static bool supplies_key(const struct select *s, const struct conjuncts *list,
                         const struct conjunct *c, const int *columns, size_t count)
{
    bool is_supplied = false;
    for (size_t i = 0; i < count; i++) {
        bool is_equated = false;
        for (const struct conjunct *o = list->all; o < list->all + list->count; o++) {
            if (o->condition.column != columns[i] || o->condition.kind != VTABI_CONDITION_EQUAL)
                continue;
            is_supplied |= have_same_row(s, o, c);
            is_equated |= have_same_row(s, o, c) || !o->operand.is_correlated;
        }
        if (!is_equated)
            return false;
    }
    return is_supplied;
}

/* A join condition applies before k only if its other row supplies an input of the search or the
 * partition. A row that supplies the whole primary key is an ordinary join. */
static bool applies_before_k(const struct reader *r, const struct select *s,
                             const struct conjuncts *list, const struct conjunct *c)
{
    if (!c->operand.is_correlated || c->is_input)
        return true;
    for (int i = 0; i < list->count; i++)
        if (list->all[i].is_input && have_same_row(s, &list->all[i], c))
            return true;

    const struct model_table *table = r->binding->table;
    return supplies_key(s, list, c, r->binding->partition, table->partition_key_count) &&
           table->clustering_count &&
           !supplies_key(s, list, c, r->binding->clustering, table->clustering_count);
}

/* Pairs the plan's conditions with those that must apply before k. Returns the number that remain,
 * or -1 if the plan lacks one. Once a column has a paired equality, its other conditions hold for
 * all rows or none, and SQLite may drop or add some. */
static int count_added_conditions(const struct reader *r, const struct select *s,
                                  const struct conjuncts *list)
{
    const struct vtabi_search_condition *planned = r->plan->conditions;
    const int count = r->plan->condition_count;
    bool is_paired[VTABI_PLAN_FILTERS_MAX] = {0}, is_fixed[VTABI_PLAN_FILTERS_MAX] = {0};

    for (const struct conjunct *c = list->all; c < list->all + list->count; c++) {
        if (!applies_before_k(r, s, list, c))
            continue;

        bool is_found = false, is_implied = false;
        for (int i = 0; i < count; i++) {
            if (planned[i].column != c->condition.column)
                continue;
            is_implied |= planned[i].kind == VTABI_CONDITION_EQUAL;
            is_fixed[i] |= c->condition.kind == VTABI_CONDITION_EQUAL;
            if (!is_found && !is_paired[i] && planned[i].kind == c->condition.kind)
                is_found = is_paired[i] = true;
        }
        if (!is_found && !is_implied)
            return -1;
    }

    int added = 0;
    for (int i = 0; i < count; i++)
        added += !is_paired[i] && !is_fixed[i];
    return added;
}

static void visit_for_k(struct reader *r, const struct select *s)
{
    if (!(find_all_mentions(s).kinds >> VTABI_K & 1))
        return;

    /* The ON clause of an outer join restricts its right operand, and nothing else does. */
    struct conjuncts list = {0};
    bool is_simple = s->alias.len && (s->own->is_outer || add_conjuncts(s, s->where, &list));
    for (const struct source *o = s->sources; is_simple && o < s->sources + s->source_count; o++)
        if (s->own->is_outer ? o == s->own : !o->is_outer)
            is_simple = add_conjuncts(s, o->on, &list);

    const int added = is_simple ? count_added_conditions(r, s, &list) : 0;
    r->count += added == 0;
    r->is_in_doubt |= !is_simple || (added > 0 && has_other_rows(s));
}

static void read_conditions(void *reader, struct base_slice text, sqlite3_stmt *statement)
{
    struct reader *r = reader;
    r->is_in_trigger = !statement && take_if(&text, "create") && take_if(&text, "trigger");
    read_text(r, text, !statement);
}

int vtabi_check_k(struct vtabi_table *table, const struct vtabi_binding *binding,
                  const struct vtabi_plan *plan, bool *is_as_written)
{
    *is_as_written = vtabi_plan_get_history(table->host, plan)->is_k_as_written;
    if (*is_as_written || plan->search.has_untested_condition)
        return BASE_OK;

    struct reader r = {table, binding, &plan->search, .visit = visit_for_k};
    struct vtabi_text_query query = {.table = table->name, .visit = read_conditions, .ctx = &r};
    BASE_TRY(vtabi_visit_texts(table->host->db, &query));

    *is_as_written = r.count > 0 && !r.is_in_doubt;
    vtabi_plan_get_history(table->host, plan)->is_k_as_written = *is_as_written;
    return BASE_OK;
}
