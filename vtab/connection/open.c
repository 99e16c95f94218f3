/* The opening of replicated databases (open.h). */
#include "vtab/connection/open.h"

#include <stdatomic.h>

#include "base/scoped.h"
#include "node/allow_list.h"
#include "node/query/keyspace.h"
#include "vtab/schema/partitioned.h"

enum { BUSY_TIMEOUT_MS = 5000, PAGE_CACHE_KIB = 8192, KEPT_CLIENTS_MAX = 4 };

/* The first parameters are in the order of VTABI_CONNECT_*, and those after `leases` are
 * SQLite's. All that are not listed belong to the cluster's URL. */
static const char *const parameters[] = {
    "secret_file", "cacert", "cert",       "key",       "password", "admin",
    "at",          "commit", "durability", "leases",    "vfs",      "mode",
    "cache",       "psow",   "nolock",     "immutable", "modeof"};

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

/* Where a file is, and how to connect to it. */
struct destination {
    struct node_location location;
    const char *options[VTABI_CONNECT_OPTIONS]; /* these borrow from the URI or from `grant` */
    struct node_link_grant grant;
};

int vtabi_refuse_url(const char *cause, struct base_slice url, struct base_err *err)
{
    const uint8_t *query = memchr(url.data, '?', url.len);
    const struct base_slice address =
        query ? base_slice(url.data, (size_t)(query - url.data)) : url;
    char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1];
    BASE_SCOPED(struct node_location, location, 1, err);
    BASE_TRY(node_location_parse_with_keyspace(address, location, keyspace, err));

    return base_err_set(err, BASE_E_INVALID,
                        "%s; open the URI file:%.*s%s?vfs=ringlet (with .open in the sqlite3 "
                        "shell), and add any options after &",
                        cause, BASE_SLICE_ARG(address), keyspace[0] ? "" : "/KEYSPACE");
}

/* Parses the name of a file. It sets neither config->node nor to->grant. */
static int parse_uri(const struct vtabi_file_request *request, struct destination *to,
                     struct pages_store_config *config, struct base_err *err)
{
    const char *name = request->name;
    const char *key, *durability = sqlite3_uri_parameter(name, "durability");
    if (durability && strcmp(durability, "unchecked") != 0)
        return base_err_set(err, BASE_E_INVALID, "the option durability can only be 'unchecked'");
    config->skips_durability_check = durability != NULL;

    const char *leases = sqlite3_uri_parameter(name, "leases");
    if (leases && strcmp(leases, "on") != 0 && strcmp(leases, "off") != 0)
        return base_err_set(err, BASE_E_INVALID, "the option leases must be 'on' or 'off'");
    config->declines_leases = leases && strcmp(leases, "off") == 0;

    for (int i = 0; i < VTABI_CONNECT_OPTIONS; i++)
        to->options[i] = sqlite3_uri_parameter(name, parameters[i]);

    /* A driver may pass options of its own with the path of a link, as with any local file. */
    const bool ignores_unknown = request->link == sqlite3_db_filename(request->db, "main");
    char *url = sqlite3_mprintf("%s", name);
    for (int i = 0; url && !ignores_unknown && (key = sqlite3_uri_key(name, i)); i++) {
        bool is_known = key[0] == '_'; /* the options of drivers, as in Go */
        for (size_t p = 0; p < BASE_COUNT(parameters); p++)
            is_known |= strcmp(key, parameters[p]) == 0;
        if (!is_known)
            url = sqlite3_mprintf("%z%c%s=%s", url, strchr(url, '?') ? '&' : '?', key,
                                  sqlite3_uri_parameter(name, key));
    }
    if (!url)
        return base_err_no_memory(err, NULL);

    const int rc = node_location_parse_with_keyspace(base_slice_str(url), &to->location,
                                                     config->keyspace, err);
    sqlite3_free(url);
    if (rc == BASE_OK && !config->keyspace[0])
        return base_err_set(err, BASE_E_INVALID,
                            "the cluster's URL must name a keyspace, as in http://HOST:PORT/shop");
    return rc;
}

/* Checks that the user has allowed the destination of a link, and adds the credentials for it. */
static int authorize_link(const char *path, const char *keyspace, struct destination *to,
                          struct base_err *err)
{
    if (!node_allow_list_find_link(NODE_ALLOW_USER, &to->location, keyspace, &to->grant))
        return node_allow_list_refuse_link(path, &to->location, keyspace, err);

    if (to->options[VTABI_CONNECT_PASSWORD])
        to->grant.files[VTABI_CONNECT_SECRET][0] = '\0';
    for (int i = 0; i < NODE_GRANT_FILES; i++)
        if (!to->options[i] && to->grant.files[i][0])
            to->options[i] = to->grant.files[i];

    if (!to->options[VTABI_CONNECT_SECRET] && to->location.protocol == NODE_PROTOCOL_INTERNODE)
        to->options[VTABI_CONNECT_SECRET] = getenv("RINGLET_SECRET_FILE");
    return BASE_OK;
}

static int resolve_main(const struct vtabi_file_request *request, struct pages_store_config *out,
                        struct base_err *err)
{
    struct vtabi_host *host = vtabi_host_find(request->db);
    BASE_SCOPED(struct destination, to, 1, err);
    to->grant.is_admin = true;

    /* A program that expects only paths may have been given a URL, which could make it send its
     * password to any host. */
    if (!request->link && !sqlite3_uri_parameter(request->name, "vfs"))
        return vtabi_refuse_url("a URL is not a path", base_slice_str(request->name), err);

    BASE_TRY(parse_uri(request, to, out, err));
    if (request->link)
        BASE_TRY(authorize_link(request->link, out->keyspace, to, err));

    const bool has_choice = sqlite3_uri_parameter(request->name, "admin") != NULL;
    if (!sqlite3_uri_boolean(request->name, "admin", !has_choice && to->grant.is_admin))
        vtabi_restrict(host);

    host->is_in_vfs = true; /* any statement could try to read the file */
    const int rc = vtabi_host_connect(host, &to->location, to->options, err);
    host->is_in_vfs = false;
    BASE_TRY(rc);

    memcpy(host->keyspace, out->keyspace, sizeof host->keyspace);
    host->implied_keyspace = host->keyspace;
    node_session_use_keyspace(host->default_site->session, host->keyspace);
    out->node = node_acquire(host->default_site->node);
    keep_client(out->node);
    return BASE_OK;
}

int vtabi_open_main(struct vtabi_host *host, struct base_err *err)
{
    sqlite3_busy_timeout(host->db, BUSY_TIMEOUT_MS);
    BASE_TRY(vtabi_file_connect(vtabi_file_find(host->db, "main"), resolve_main, err));
    BASE_TRY(vtabi_partitioned_attach(host, err));
    vtabi_profile_statements(host->db);

    /* SQLite's default of 2 MB holds hardly any index. This fails if the database is malformed. */
    (void)!vtabi_exec(host->db, NULL, "PRAGMA main.cache_size = -%d", PAGE_CACHE_KIB);
    return vtabi_exec(host->db, err, ""); /* clears the connection's error */
}

/* Returns UNAUTHORIZED if attaching the file would give a restricted connection new rights. It
 * may attach its own database, as in an earlier state, and the allowed links of its own role. */
static int check_same_rights(const struct vtabi_host *host, const struct node_location *location,
                             const char *keyspace, bool is_link, struct base_err *err)
{
    const struct node_location *own = host->default_site ? host->default_site->location : NULL;
    if (own && own->protocol == location->protocol && strcmp(own->user, location->user) == 0 &&
        (is_link || (strcmp(host->keyspace, keyspace) == 0 && node_location_covers(own, location))))
        return BASE_OK;
    return vtabi_check_admin(host, "another role's link or another database's URL", err);
}

int vtabi_resolve_attached(const struct vtabi_file_request *request, struct pages_store_config *out,
                           struct base_err *err)
{
    const struct vtabi_host *host = vtabi_host_find(request->db);
    BASE_SCOPED(struct destination, to, 1, err);
    if (host && host->confined)
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "a confined connection cannot attach a replicated database");

    BASE_TRY(parse_uri(request, to, out, err));
    for (int i = 0; i < VTABI_CONNECT_OPTIONS; i++)
        if (to->options[i])
            return base_err_set(err, BASE_E_UNAUTHORIZED,
                                "the URI of an attached database cannot have %s=; pass it to "
                                "ringlet_connect() first",
                                parameters[i]);

    if (request->link)
        BASE_TRY(authorize_link(request->link, out->keyspace, to, err));
    if (host)
        BASE_TRY(check_same_rights(host, &to->location, out->keyspace, request->link != NULL, err));
    else if (!request->link && vtabi_vfs_serves_links())
        return base_err_set(
            err, BASE_E_UNAUTHORIZED,
            "this connection can attach only links; load the extension on it first");
    if (!host || host->is_restricted)
        vtabi_file_restrict(request->file);

    /* These exist only for the rules of access.c. The host has the connection's grants, whose
     * credentials take precedence over those of the allow-list. */
    struct vtabi_host grants = {
        .db = request->db, .sites = host ? host->sites : NULL, .is_in_vfs = true};
    struct vtabi_site site = {.host = &grants, .dir = to->location.url, .location = &to->location};
    const struct node_credentials given = vtabi_get_credentials(&site);
    if (request->link && !given.password && !given.secret_file) {
        site.origin = VTABI_ORIGIN_FUNCTION;
        memcpy(site.options, to->options, sizeof site.options);
    }
    if (vtabi_get_access(&site, "main") == VTABI_ACCESS_NONE)
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "ATTACH and VACUUM INTO are not allowed to connect to %s; call "
                            "ringlet_connect() with that URL first, or add it to " VTABI_ALLOW_LIST,
                            to->location.url);

    BASE_TRY(vtabi_site_open(&site, NULL, 0, false, err));
    node_session_free(site.session);
    out->node = site.node;
    keep_client(out->node);
    return BASE_OK;
}
