/* LIST ROLES and LIST USERS. A superuser sees all roles, and any other role sees only itself. */
#include <string.h>

#include "base/consistency.h"
#include "base/type/type.h"
#include "node/auth/auth_private.h"
#include "node/cluster/cluster.h"
#include "node/core/core.h"

/* The state of one LIST statement. */
struct list {
    struct nodei_client *client;
    struct node *node;
    struct cql_admin *admin;
    struct nodei_query query;
    bool pending; /* CQL_PENDING was returned, so admin->ready must be called */
};
/* One role, which may become a row of the result. */
struct role_entry {
    struct base_slice name;
    struct nodei_role role;
};

static const char *const role_columns[] = {"role", "super", "login", "options", "datacenters"};
static const char *const user_columns[] = {"name", "super", "datacenters"};

static int put_cell(struct cql_result *result, struct base_slice value)
{
    uint8_t len[4];
    base_put_be32(len, (uint32_t)value.len);
    int rc = base_buf_put(&result->rows, len, sizeof len);
    return rc == BASE_OK ? base_buf_put_slice(&result->rows, value) : rc;
}

/* Appends one result row, with the columns of LIST USERS if `users` is set and those of LIST ROLES
 * otherwise. */
static int put_row(struct cql_result *result, const struct role_entry *role_entry, bool users)
{
    static const uint8_t no_options[4] = {0};
    int rc = put_cell(result, role_entry->name);
    if (rc == BASE_OK)
        rc = put_cell(result, base_slice(role_entry->role.is_superuser ? "\1" : "\0", 1));
    if (rc == BASE_OK && !users)
        rc = put_cell(result, base_slice(role_entry->role.can_login ? "\1" : "\0", 1));
    if (rc == BASE_OK && !users)
        rc = put_cell(result, base_slice(no_options, sizeof no_options));
    if (rc == BASE_OK)
        rc = put_cell(result, BASE_SLICE_LIT("ALL"));
    result->row_count += rc == BASE_OK;
    return rc;
}

static int put_columns(struct cql_admin *admin, bool users)
{
    size_t count = users ? BASE_COUNT(user_columns) : BASE_COUNT(role_columns);
    struct cql_column_spec *specs = base_arena_zalloc(admin->arena, count * sizeof *specs);
    const struct base_type *options = NULL;
    int rc = specs ? base_type_parse(admin->arena, BASE_SLICE_LIT("map<text, text>"), NULL,
                                     &options, NULL)
                   : BASE_E_NOMEM;
    for (size_t i = 0; rc == BASE_OK && i < count; i++) {
        const char *name = users ? user_columns[i] : role_columns[i];
        enum base_type_kind kind = strcmp(name, "super") == 0 || strcmp(name, "login") == 0
                                       ? BASE_TYPE_BOOLEAN
                                       : BASE_TYPE_TEXT;
        specs[i] = (struct cql_column_spec){
            .keyspace = BASE_SLICE_LIT("system_auth"),
            .table = BASE_SLICE_LIT("roles"),
            .name = base_slice_str(name),
            .type = strcmp(name, "options") == 0 ? options : base_type_scalar(kind)};
    }
    admin->result->kind = CQL_RESULT_ROWS;
    admin->result->columns = specs;
    admin->result->column_count = count;
    return rc;
}

static int compare_entries(const void *a, const void *b)
{
    return base_slice_compare(((const struct role_entry *)a)->name,
                              ((const struct role_entry *)b)->name);
}

/* Appends a zeroed entry to `entries` and returns it, or returns NULL if out of memory. */
static struct role_entry *append_entry(struct base_buf *entries)
{
    static const struct role_entry none;
    if (base_buf_put(entries, &none, sizeof none) != BASE_OK)
        return NULL;
    return (struct role_entry *)(void *)(entries->data + entries->len - sizeof none);
}

/* Collects the stored roles and the default superuser in `entries`, sorted by name. */
static int collect_roles(struct list *list, struct base_buf *entries)
{
    struct base_slice values[1 + NODEI_ROLE_COLUMN_COUNT];
    struct role_entry *role_entry;
    bool has_default = false;
    while (nodei_query_next_row(&list->query, values, BASE_COUNT(values))) {
        char name[NODEI_ROLE_LEN_MAX + 1] = {0};
        /* Only a direct write to the table can store such a name, and it cannot log in. */
        if (values[0].len > NODEI_ROLE_LEN_MAX)
            continue;
        memcpy(name, values[0].data, values[0].len);
        if (!(role_entry = append_entry(entries)))
            return BASE_E_NOMEM;
        role_entry->name = values[0];
        nodei_role_decode(name, values + 1, &role_entry->role);
        has_default = has_default || strcmp(name, NODEI_DEFAULT_ROLE) == 0;
    }
    if (!has_default) {
        if (!(role_entry = append_entry(entries)))
            return BASE_E_NOMEM;
        role_entry->name = BASE_SLICE_LIT(NODEI_DEFAULT_ROLE);
        nodei_role_decode(NODEI_DEFAULT_ROLE, NULL, &role_entry->role);
    }
    if (entries->len)
        qsort(entries->data, entries->len / sizeof *role_entry, sizeof *role_entry,
              compare_entries);
    return BASE_OK;
}

/* A superuser may see every role, and any other role only itself. */
static bool may_see(const struct list *list, struct base_slice name)
{
    const struct nodei_principal *principal = list->client->principal;
    return nodei_principal_get_rights(principal) == NODEI_RIGHTS_SUPERUSER ||
           base_slice_equal(name, base_slice_str(principal->role));
}

/* Returns true if the role belongs in the result. LIST USERS omits roles that cannot log in, and an
 * OF clause selects a single role. */
static bool is_listed(const struct list *list, const struct role_entry *role_entry)
{
    const struct cql_role_def *def = &list->admin->statement->role;
    if (!role_entry->role.exists || (def->user && !role_entry->role.can_login))
        return false;
    if (def->of.len)
        return base_slice_equal(role_entry->name, def->of);
    return may_see(list, role_entry->name);
}

/* Builds the result from the rows that were read. Fails if the OF clause names a role that the
 * client may not see or that does not exist. */
static int build_result(struct list *list)
{
    struct cql_admin *admin = list->admin;
    bool users = admin->statement->role.user;
    struct base_buf entries;
    base_buf_init(&entries, 64u << 20);
    int rc = put_columns(admin, users);
    if (rc == BASE_OK)
        rc = collect_roles(list, &entries);
    const struct role_entry *all = (const struct role_entry *)(const void *)entries.data;
    for (size_t i = 0; rc == BASE_OK && i < entries.len / sizeof *all; i++)
        if (is_listed(list, &all[i]))
            rc = put_row(admin->result, &all[i], users);
    base_buf_fini(&entries);
    if (rc != BASE_OK)
        return base_err_set(&admin->err, rc, "%s", base_err_describe(rc));
    struct base_slice of = admin->statement->role.of;
    if (of.len && !may_see(list, of))
        return base_err_set(&admin->err, BASE_E_UNAUTHORIZED,
                            "You are not authorized to view roles granted to %.*s",
                            BASE_SLICE_ARG(of));
    if (of.len && admin->result->row_count == 0)
        return base_err_set(&admin->err, BASE_E_INVALID, "%.*s doesn't exist", BASE_SLICE_ARG(of));
    return BASE_OK;
}

/* Completes the statement after the read, and frees `list`. */
static enum cql_progress finish_list(struct list *list)
{
    struct cql_admin *admin = list->admin;
    bool pending = list->pending;
    /* A new cluster does not have the table yet. */
    admin->rc = list->query.rc == BASE_E_NOTFOUND ? BASE_OK : list->query.rc;
    admin->outcome = list->query.outcome;
    if (admin->rc == BASE_OK)
        admin->rc =
            nodei_principal_check(list->client->principal, NODEI_RIGHTS_ORDINARY, &admin->err);
    else
        base_err_set(&admin->err, admin->rc, "%s", list->query.err.text);
    if (admin->rc == BASE_OK)
        admin->rc = build_result(list);
    nodei_query_end(&list->query);
    nodei_auth_get_state(list->node->cluster)->users--;
    free(list);
    if (pending)
        admin->ready(admin);
    return CQL_DONE;
}

static void on_query_done(struct nodei_query *query)
{
    (void)finish_list(BASE_CONTAINER(query, struct list, query));
}

enum cql_progress nodei_roles_list(struct nodei_client *client, struct cql_admin *admin)
{
    struct nodei_auth *auth = nodei_auth(client->node);
    struct list *list = auth ? calloc(1, sizeof *list) : NULL;
    if (!list) {
        admin->rc = base_err_no_memory(&admin->err, NULL);
        return CQL_DONE;
    }
    auth->users++;
    list->client = client;
    list->node = client->node;
    list->admin = admin;
    list->query.done = on_query_done;
    if (nodei_query_start(&list->query, list->node,
                          "SELECT role, " NODEI_ROLE_COLUMNS " FROM system_auth.roles", NULL, 0,
                          BASE_CL_QUORUM) == CQL_PENDING) {
        list->pending = true;
        return CQL_PENDING;
    }
    return finish_list(list);
}
