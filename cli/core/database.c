/* The opening of replicated databases (database.h). */
#include "cli/core/database.h"

#include <strings.h>

#include "node/client.h"
#include "vtab/extension.h"
#include "vtab/pages/link.h"

static void add_escaped(sqlite3_str *uri, const char *prefix, const char *text)
{
    if (text)
        sqlite3_str_appendall(uri, prefix);
    for (; text && *text; text++)
        sqlite3_str_appendf(uri, "%%%02x", (unsigned char)*text);
}

/* Returns the URI, to be freed with sqlite3_free(), or NULL. */
static char *build_uri(const struct cli_options *options, const char *target, const char *query)
{
    const bool is_url = node_is_url(base_slice_str(target));
    sqlite3_str *uri = sqlite3_str_new(NULL);
    if (is_url)
        sqlite3_str_appendf(uri, "file:%s", target);
    else
        add_escaped(uri, "file:", target);
    sqlite3_str_appendf(uri, "%cvfs=ringlet&admin=1&%s", is_url && strchr(target, '?') ? '&' : '?',
                        query ? query : "");

    /* $RINGLET_SECRET_FILE holds a cluster secret, which must not be sent as a password. */
    if (options->has_secret_file_argument || (is_url && strncasecmp(target, "http", 4) == 0))
        add_escaped(uri, "&secret_file=", options->secret_file);
    add_escaped(uri, "&cacert=", options->cacert);
    add_escaped(uri, "&cert=", options->cert);
    add_escaped(uri, "&key=", options->key);
    return sqlite3_str_finish(uri);
}

static void register_vfs(void)
{
    sqlite3 *db = NULL;
    sqlite3_auto_extension((void (*)(void))sqlite3_ringlet_init);
    sqlite3_open(":memory:", &db);
    sqlite3_cancel_auto_extension((void (*)(void))sqlite3_ringlet_init);
    sqlite3_close(db);
}

int cli_open_database(const struct cli_options *options, const char *target, const char *query,
                      sqlite3 **out, struct base_err *err)
{
    struct vtab_link_file link;
    *out = NULL;
    if (!node_is_url(base_slice_str(target)) &&
        vtab_link_read(target, &link, err) == BASE_E_NOTFOUND) {
        BASE_TRY(vtab_link_refuse_marked(target, err));
        return base_err_set(err, BASE_E_INVALID,
                            "%s; name a link, or a keyspace as in http://HOST:PORT/shop",
                            base_err_text(err));
    }

    register_vfs();
    char *uri = build_uri(options, target, query);
    if (!uri)
        return base_err_no_memory(err, NULL);

    const int code = sqlite3_open_v2(
        uri, out, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_URI, NULL);
    sqlite3_free(uri);
    if (code == SQLITE_OK)
        return BASE_OK;

    const char *cause = strstr(sqlite3_errmsg(*out), "cannot open");
    return base_err_set(err, BASE_E_INVALID, "%s", cause ? cause : vtab_describe_error(*out));
}

bool cli_may_have_ordinary_tables(const char *path)
{
    static const char query[] = "SELECT 1 FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*' AND "
                                "name <> 'ringlet_owned_tables' AND sql NOT LIKE '%USING ringlet%'";
    sqlite3 *db = NULL;
    sqlite3_stmt *row = NULL;
    const bool has_none = sqlite3_open_v2(path, &db, SQLITE_OPEN_READONLY, NULL) == SQLITE_OK &&
                          sqlite3_prepare_v2(db, query, -1, &row, NULL) == SQLITE_OK &&
                          sqlite3_step(row) == SQLITE_DONE;
    sqlite3_finalize(row);
    sqlite3_close(db);
    return !has_none;
}
