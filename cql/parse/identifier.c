/* Formatting and quoting of CQL identifiers. */

#include "cql/cql.h"
#include "cql/parse/parse.h"
#include "model/type/type.h"

/* A name is left unquoted only if it matches [a-z][a-z0-9_]* and is not a reserved word. */
int cql_put_identifier(struct base_slice name, struct base_buf *out)
{
    const struct cqli_keyword *keyword = cqli_keyword_find(name);
    bool plain =
        name.len && name.data[0] >= 'a' && name.data[0] <= 'z' && !(keyword && keyword->reserved);
    for (size_t i = 0; plain && i < name.len; i++) {
        uint8_t c = name.data[i];
        plain = (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_';
    }
    /* true and false are not keywords, but unquoted they would be read as literals. */
    if (plain && (base_slice_equal(name, BASE_SLICE_LIT("true")) ||
                  base_slice_equal(name, BASE_SLICE_LIT("false"))))
        plain = false;
    return plain ? base_buf_put_slice(out, name) : model_put_quoted(out, name);
}

int cqli_undefined_column_error(struct base_err *err, const struct model_table *table,
                                struct base_slice name)
{
    BASE_AUTO_BUF(text, 4096);
    bool is_complete = cql_put_identifier(name, &text) == BASE_OK &&
                       base_buf_put_slice(&text, BASE_SLICE_LIT(" in table ")) == BASE_OK &&
                       cql_put_identifier(table->keyspace, &text) == BASE_OK &&
                       base_buf_put_u8(&text, '.') == BASE_OK &&
                       cql_put_identifier(table->name, &text) == BASE_OK;
    (void)is_complete; /* If the buffer cannot grow, the message is truncated. */
    return base_err_set(err, BASE_E_INVALID, "Undefined column name %.*s", (int)text.len,
                        (const char *)text.data);
}
