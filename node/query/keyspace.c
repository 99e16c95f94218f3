/* Support for SQL connections whose main database is a keyspace (keyspace.h). */
#include "node/query/keyspace.h"

#include <stdio.h>

#include "base/json.h"
#include "model/schema/table_changes.h"
#include "node/config/location.h"
#include "node/core/core.h"

/* Returns the text after the slash that follows the URL's last host, up to the query. */
static struct base_slice find_path(struct base_slice url)
{
    size_t end = 0;
    while (end < url.len && url.data[end] != '?')
        end++;
    while (end > 0 && url.data[end - 1] == '/')
        end--;

    size_t start = end;
    while (start > 0 && !strchr("/, @", url.data[start - 1]))
        start--;
    const bool is_path = start > 1 && url.data[start - 1] == '/' && url.data[start - 2] != '/';
    return base_slice(url.data + start, is_path ? end - start : 0);
}

int node_location_parse_with_keyspace(struct base_slice text, struct node_location *out,
                                      char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1],
                                      struct base_err *err)
{
    const struct base_slice path = text.len ? find_path(text) : text;
    keyspace[0] = 0;
    if (!path.len)
        return node_location_parse(text, out, err);
    if (!model_short_name_valid(path))
        return base_err_set(err, BASE_E_INVALID,
                            "invalid cluster URL: its keyspace must consist of at most %d "
                            "letters, digits and underscores",
                            MODEL_SHORT_NAME_LEN_MAX);
    snprintf(keyspace, MODEL_SHORT_NAME_LEN_MAX + 1, "%.*s", BASE_SLICE_ARG(path));

    const size_t start = (size_t)(path.data - text.data);
    struct base_buf rest;
    base_buf_init(&rest, SIZE_MAX / 2);
    base_buf_add(&rest, text.data, start);
    base_buf_add(&rest, path.data + path.len, text.len - start - path.len);
    const int rc = base_buf_end(&rest) == BASE_OK
                       ? node_location_parse(base_buf_view(&rest), out, err)
                       : base_err_no_memory(err, NULL);
    base_buf_fini(&rest);
    return rc;
}

void node_session_use_keyspace(struct node_session *session, const char *keyspace)
{
    snprintf(session->keyspace, sizeof session->keyspace, "%s", keyspace);
}

struct base_slice node_make_sql_name_entry(const char *sql_name)
{
    const struct base_slice name = base_slice_str(sql_name);
    bool is_same_in_cql = model_short_name_valid(name);
    for (size_t i = 0; i < name.len; i++)
        is_same_in_cql &= !base_is_upper(name.data[i]);

    /* DESCRIBE could not return an entry that is not UTF-8. */
    return is_same_in_cql || !base_utf8_valid(name) ? BASE_SLICE_LIT("") : name;
}

int node_set_sql_name(struct base_arena *arena, struct model_table *table, const char *sql_name)
{
    return model_options_set(arena, &table->options.extensions, BASE_SLICE_LIT(NODE_SQL_NAME_KEY),
                             node_make_sql_name_entry(sql_name));
}
