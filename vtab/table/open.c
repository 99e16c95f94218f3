/* The opening of replicated databases (open.h). */
#include "vtab/table/open.h"

#include <stdatomic.h>

#include "node/query/keyspace.h"
#include "vtab/table/partitioned.h"

enum { BUSY_TIMEOUT_MS = 5000, PAGE_CACHE_KIB = 8192, KEPT_CLIENTS_MAX = 4 };

/* The first parameters are in the order of VTABI_CONNECT_*, and those after `durability` are
 * SQLite's. All that are not listed belong to the cluster's URL. */
static const char *const parameters[] = {"secret_file", "cacert", "cert",      "key",
                                         "durability",  "vfs",    "mode",      "cache",
                                         "psow",        "nolock", "immutable", "modeof"};

/* The clients of the clusters that were opened last. A web application may close its only
 * connection after each request, and a new client would have to fetch the metadata again. */
static struct node *_Atomic kept_clients[KEPT_CLIENTS_MAX];
static atomic_uint kept_count;

static void keep_client(struct node *node)
{
    for (size_t i = 0; i < KEPT_CLIENTS_MAX; i++)
        if (kept_clients[i] == node)
            return;

    struct node *oldest =
        atomic_exchange(&kept_clients[kept_count++ % KEPT_CLIENTS_MAX], node_acquire(node));
    if (oldest)
        node_release(oldest);
}

bool vtabi_may_have_databases(void)
{
    return kept_count > 0;
}

/* Parses the name of a file. `options` then borrow from it, and config->node is not set. */
static int parse_uri(const char *name, struct node_location *location,
                     const char *options[VTABI_CONNECT_OPTIONS], struct db_store_config *config,
                     struct base_err *err)
{
    const char *key, *durability = sqlite3_uri_parameter(name, "durability");
    if (durability && strcmp(durability, "unchecked") != 0)
        return base_err_set(err, BASE_E_INVALID, "the option durability can only be 'unchecked'");
    config->skips_durability_check = durability != NULL;
    for (int i = 0; i < VTABI_CONNECT_OPTIONS; i++)
        options[i] = sqlite3_uri_parameter(name, parameters[i]);

    char *url = sqlite3_mprintf("%s", name);
    for (int i = 0; url && (key = sqlite3_uri_key(name, i)); i++) {
        bool is_known = key[0] == '_'; /* the options of drivers, as in Go */
        for (size_t p = 0; p < BASE_COUNT(parameters); p++)
            is_known |= strcmp(key, parameters[p]) == 0;
        if (!is_known)
            url = sqlite3_mprintf("%z%c%s=%s", url, strchr(url, '?') ? '&' : '?', key,
                                  sqlite3_uri_parameter(name, key));
    }
    if (!url)
        return base_err_no_memory(err, NULL);

    const int rc =
        node_location_parse_with_keyspace(base_slice_str(url), location, config->keyspace, err);
    sqlite3_free(url);
    if (rc == BASE_OK && !config->keyspace[0])
        return base_err_set(err, BASE_E_INVALID,
                            "the cluster's URL must name a keyspace, as in http://HOST:PORT/shop");
    return rc;
}

static int resolve_main(sqlite3 *db, const char *name, struct db_store_config *out,
                        struct base_err *err)
{
    struct vtabi_host *host = vtabi_host_find(db);
    struct node_location location;
    const char *options[VTABI_CONNECT_OPTIONS];
    BASE_TRY(parse_uri(name, &location, options, out, err));

    host->is_in_vfs = true; /* any statement could try to read the file */
    const int rc = vtabi_host_connect(host, &location, options, err);
    host->is_in_vfs = false;
    BASE_TRY(rc);

    memcpy(host->keyspace, out->keyspace, sizeof host->keyspace);
    node_session_use_keyspace(host->default_link->session, host->keyspace);
    out->node = node_acquire(host->default_link->node);
    keep_client(out->node);
    return BASE_OK;
}

int vtabi_open_main(struct vtabi_host *host, struct base_err *err)
{
    sqlite3_busy_timeout(host->db, BUSY_TIMEOUT_MS);
    BASE_TRY(vtabi_file_connect(vtabi_file_find(host->db, "main"), resolve_main, err));
    BASE_TRY(vtabi_partitioned_attach(host, err));

    /* SQLite's default of 2 MB holds hardly any index. This fails if the database is malformed. */
    (void)!vtabi_exec(host->db, NULL, "PRAGMA main.cache_size = -%d", PAGE_CACHE_KIB);
    return vtabi_exec(host->db, err, ""); /* clears the connection's error */
}

int vtabi_resolve_attached(sqlite3 *db, const char *name, struct db_store_config *out,
                           struct base_err *err)
{
    const struct vtabi_host *host = vtabi_host_find(db);
    struct node_location location;
    const char *options[VTABI_CONNECT_OPTIONS];
    if (host && host->confined)
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "a confined connection cannot attach a replicated database");

    BASE_TRY(parse_uri(name, &location, options, out, err));
    for (int i = 0; i < VTABI_CONNECT_OPTIONS; i++)
        if (options[i])
            return base_err_set(err, BASE_E_UNAUTHORIZED,
                                "the URI of an attached database cannot have %s=; pass it to "
                                "ringlet_connect() first",
                                parameters[i]);

    /* The link exists only for the rules of access.c. Its host has the connection's grants. */
    struct vtabi_host grants = {.db = db, .links = host ? host->links : NULL, .is_in_vfs = true};
    struct vtabi_link link = {.host = &grants, .dir = location.url, .location = &location};
    if (vtabi_get_access(&link, "main") == VTABI_ACCESS_NONE)
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "ATTACH and VACUUM INTO are not allowed to connect to %s; call "
                            "ringlet_connect() with that URL first, or add it to " VTABI_ALLOW_LIST,
                            location.url);

    BASE_TRY(vtabi_link_open(&link, NULL, 0, false, err));
    node_session_free(link.session);
    out->node = link.node;
    keep_client(out->node);
    return BASE_OK;
}
