/* Formatting of terms for error messages and result column names.
 *
 * Column names follow Cassandra: a function is qualified by its keyspace ("system.max(v)"),
 * count(*) is "count", a cast is "cast(v as int)", and writetime and ttl are unqualified. An error
 * message shows a function name as it was written.
 *
 * Throughout this file, the parameter `column` is the preparation context when a result column name
 * is being formatted, and NULL for an error message. */
#include "cql/cql.h"
#include "cql/expr/expr.h"
#include "cql/expr/tree.h"

#include <stdio.h>

static int put_term(const struct cql_term *term, struct cqli_prepare *column, struct base_buf *out);

static bool is_named(const struct cql_term *call, const char *name)
{
    return base_slice_equal(call->name.name, base_slice_str(name));
}

static int put_items(const struct cql_term *term, const char *open, const char *close,
                     struct cqli_prepare *column, struct base_buf *out)
{
    uint32_t i = 0;
    base_buf_add_str(out, open);
    for (const struct cql_term *item = term->items; item; item = item->next, i++) {
        const bool is_value = term->kind == CQL_TERM_MAP && i % 2;
        if (i)
            base_buf_add_str(out, is_value ? ": " : ", ");
        if (term->kind == CQL_TERM_UDT) {
            base_buf_record(out, cql_put_identifier(item->field, out));
            base_buf_add_str(out, ": ");
        }
        base_buf_record(out, put_term(item, column, out));
    }
    base_buf_add_str(out, close);
    return base_buf_end(out);
}

/* Returns true for the cell metadata selectors, whose names take no "system." prefix. */
static bool is_cell_metadata_call(const struct cql_term *call)
{
    return is_named(call, "writetime") || is_named(call, "maxwritetime") || is_named(call, "ttl");
}

static int put_call(const struct cql_term *call, struct cqli_prepare *column, struct base_buf *out)
{
    const bool star = call->items && call->items->kind == CQL_TERM_STAR;
    const bool constant = call->item_count == 1 && call->items && cqli_term_is_literal(call->items);
    if (column && is_named(call, "count") && (star || constant))
        return base_buf_put_str(out, "count");
    if (call->name.keyspace.len)
        BASE_TRY(base_buf_printf(out, "%.*s.", BASE_SLICE_ARG(call->name.keyspace)));
    else if (column && !is_cell_metadata_call(call))
        BASE_TRY(base_buf_put_str(out, "system."));
    BASE_TRY(base_buf_put_slice(out, call->name.name));
    return put_items(call, "(", ")", column, out);
}

/* Appends `first` and, if not NULL, `second` with the given text around them, as in "m['a']". */
static int put_around(const char *before, const struct cql_term *first, const char *between,
                      const struct cql_term *second, const char *after, struct cqli_prepare *column,
                      struct base_buf *out)
{
    base_buf_add_str(out, before);
    base_buf_record(out, put_term(first, column, out));
    base_buf_add_str(out, between);
    if (second)
        base_buf_record(out, put_term(second, column, out));
    base_buf_add_str(out, after);
    return base_buf_end(out);
}

static int put_slice(const struct cql_term *term, struct cqli_prepare *column, struct base_buf *out)
{
    const struct cql_term *from = term->items->next, *upto = from ? from->next : NULL;
    const bool open_from = !from || (from->kind == CQL_TERM_NULL && !from->text.len);
    const bool open_upto = !upto || (upto->kind == CQL_TERM_NULL && !upto->text.len);
    BASE_TRY(put_around("", term->items, "[", open_from ? NULL : from, "..", column, out));
    if (!open_upto)
        BASE_TRY(put_term(upto, column, out));
    return base_buf_put_str(out, "]");
}

/* Appends a type name in Cassandra's case and spacing, such as "map<text, int>". */
static int put_type(const char *before, struct base_slice type, const char *after,
                    struct base_buf *out)
{
    bool quoted = false;
    base_buf_add_str(out, before);
    for (size_t i = 0; i < type.len; i++) {
        const uint8_t c = type.data[i];
        quoted = quoted != (c == '"');
        if (!quoted && c <= ' ')
            continue;
        base_buf_add_u8(out, quoted ? c : base_to_lower(c));
        if (!quoted && c == ',')
            base_buf_add_u8(out, ' ');
    }
    base_buf_add_str(out, after);
    return base_buf_end(out);
}

/* Returns true if a cast's operand already has the target type. Such a cast is omitted from the
 * column name. */
static bool is_noop_cast(struct cqli_prepare *p, const struct cql_term *term)
{
    struct cqli_scope scope = {.prepare = p, .selection = true};
    const struct model_type *from, *to;
    return cqli_term_type(&scope, term->items, &from) == BASE_OK && from &&
           cqli_parse_type_name(&scope, term->text, &to) == BASE_OK && cqli_type_same(from, to);
}

static int put_cast(const struct cql_term *term, struct cqli_prepare *column, struct base_buf *out)
{
    if (term->kind == CQL_TERM_CAST && column && is_noop_cast(column, term))
        return put_term(term->items, column, out);
    if (term->kind == CQL_TERM_TYPE_HINT) {
        BASE_TRY(put_type("(", term->text, ")", out));
        return put_term(term->items, column, out);
    }
    BASE_TRY(put_around("cast(", term->items, " as ", NULL, "", column, out));
    return put_type("", term->text, ")", out);
}

static int put_term(const struct cql_term *term, struct cqli_prepare *column, struct base_buf *out)
{
    char op[4];
    switch (term->kind) {
    case CQL_TERM_STRING:
        return base_buf_printf(out, "'%.*s'", BASE_SLICE_ARG(term->text));
    case CQL_TERM_NULL:
        return base_buf_put_str(out, "NULL");
    case CQL_TERM_BIND:
        return term->text.len ? base_buf_printf(out, ":%.*s", BASE_SLICE_ARG(term->text))
                              : base_buf_put_str(out, "?");
    case CQL_TERM_MAP:
    case CQL_TERM_SET:
    case CQL_TERM_UDT:
        return put_items(term, "{", "}", column, out);
    case CQL_TERM_LIST:
        return put_items(term, "[", "]", column, out);
    case CQL_TERM_TUPLE:
        return put_items(term, "(", ")", column, out);
    case CQL_TERM_CALL:
        return put_call(term, column, out);
    case CQL_TERM_STAR:
        return base_buf_put_str(out, "*");
    case CQL_TERM_CAST:
    case CQL_TERM_TYPE_HINT:
        return put_cast(term, column, out);
    case CQL_TERM_BINARY:
        snprintf(op, sizeof op, " %c ", term->op);
        return put_around("", term->items, op, term->items->next, "", column, out);
    case CQL_TERM_NEGATE:
        return put_around("-", term->items, "", NULL, "", column, out);
    case CQL_TERM_FIELD:
        BASE_TRY(put_around("", term->items, ".", NULL, "", column, out));
        return base_buf_put_slice(out, term->text);
    case CQL_TERM_ELEMENT:
        return put_around("", term->items, "[", term->items->next, "]", column, out);
    case CQL_TERM_SLICE:
        return put_slice(term, column, out);
    default:
        return base_buf_put_slice(out, term->text);
    }
}

const char *cqli_format_term(const struct cql_term *term, char text[CQLI_TERM_TEXT_SIZE])
{
    BASE_AUTO_BUF(buf, CQL_TEXT_LEN_MAX * 4u);
    text[0] = 0;
    if (put_term(term, NULL, &buf) == BASE_OK)
        snprintf(text, CQLI_TERM_TEXT_SIZE, "%.*s", (int)buf.len, (const char *)buf.data);
    return text;
}

int cqli_term_name(struct cqli_prepare *p, const struct cql_term *term, bool as_column,
                   struct base_slice *out)
{
    BASE_AUTO_BUF(buf, CQL_TEXT_LEN_MAX * 4u);
    int rc = put_term(term, as_column ? p : NULL, &buf);
    if (rc == BASE_OK)
        rc = base_arena_copy(p->arena, base_buf_view(&buf), out);
    return rc == BASE_OK ? rc : cqli_prepare_no_memory(p);
}

int cqli_selector_column_name(struct cqli_prepare *p, const struct cql_term *term,
                              struct base_slice *out)
{
    return cqli_term_name(p, term, true, out);
}
