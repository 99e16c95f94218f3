/* LIST ROLES, LIST USERS and LIST PERMISSIONS. A role sees itself and the roles that it inherits.
 * The DESCRIBE permission shows it others. */
#include <stdlib.h>
#include <string.h>

#include "cql/auth/requirements.h"
#include "cql/cql.h"
#include "cql/wire/wire.h"
#include "features/auth/auth_private.h"
#include "model/type/type.h"
#include "node/client.h"
#include "node/query/statements.h"

/* The state of one LIST statement. */
struct list {
    const struct auth_principal *principal;
    struct node *node;
    struct cql_admin *admin;
    struct authi_directory_read read;
    bool pending; /* CQL_PENDING was returned, so admin->ready must be called */
};

/* Results. */

static const char *const role_columns[] = {"role", "super", "login", "options", "datacenters"};
static const char *const user_columns[] = {"name", "super", "datacenters"};
static const char *const permission_columns[] = {"role", "username", "resource", "permission"};

static int put_row(struct cql_result *result, const struct base_slice *cells)
{
    for (size_t i = 0; i < result->column_count; i++)
        BASE_TRY(cql_wire_put_bytes(&result->rows, &cells[i]));
    result->row_count++;
    return BASE_OK;
}

static int put_columns(struct cql_admin *admin, const char *table, const char *const *names,
                       size_t count)
{
    struct cql_column_spec *specs = base_arena_zalloc(admin->arena, count * sizeof *specs);
    const struct model_type *options = NULL;
    int rc = specs ? model_type_parse(admin->arena, BASE_SLICE_LIT("map<text, text>"), NULL,
                                      &options, NULL)
                   : BASE_E_NOMEM;

    for (size_t i = 0; rc == BASE_OK && i < count; i++) {
        enum model_type_kind kind = strcmp(names[i], "super") == 0 || strcmp(names[i], "login") == 0
                                        ? MODEL_TYPE_BOOLEAN
                                        : MODEL_TYPE_TEXT;
        specs[i] = (struct cql_column_spec){
            .keyspace = BASE_SLICE_LIT("system_auth"),
            .table = base_slice_str(table),
            .name = base_slice_str(names[i]),
            .type = strcmp(names[i], "options") == 0 ? options : model_type_scalar(kind)};
    }

    admin->result->kind = CQL_RESULT_ROWS;
    admin->result->columns = specs;
    admin->result->column_count = count;
    return rc;
}

static int describe_error(struct list *list, int rc)
{
    return rc == BASE_OK ? rc : base_err_set(&list->admin->err, rc, "%s", base_err_describe(rc));
}

/* Visibility. */

static bool may_describe(const struct list *list, const struct authi_stored_role *role)
{
    const struct cql_resource resource =
        role ? (struct cql_resource){.kind = CQL_RESOURCE_ROLE, .name = role->name, .id = role->id}
             : (struct cql_resource){.kind = CQL_RESOURCE_ALL_ROLES};
    return auth_authorize(list->principal, CQL_PERMISSION_DESCRIBE, &resource, NULL) == BASE_OK;
}

/* Returns true if `name` is the client's role or one that it inherits. */
static bool is_own_role(struct list *list, struct base_slice name)
{
    (void)authi_directory_mark(&list->read.directory, base_slice_str(list->principal->role));
    return authi_directory_get_level(&list->read.directory, name) > 0;
}

/* Roles. */

static struct base_slice boolean(bool value)
{
    return base_slice(value ? "\1" : "\0", 1);
}

/* Appends the roles with a level from 1 to `level_max`, or all roles if that is 0. */
static int put_roles(struct list *list, unsigned level_max)
{
    const struct authi_directory *directory = &list->read.directory;
    const struct base_slice all = BASE_SLICE_LIT("ALL"), no_options = base_slice("\0\0\0\0", 4);
    BASE_TRY(put_columns(list->admin, "roles", role_columns, BASE_COUNT(role_columns)));
    for (size_t i = 0; i < directory->role_count; i++) {
        const struct authi_stored_role *role = &directory->roles[i];
        const struct base_slice cells[] = {role->name, boolean(role->is_superuser),
                                           boolean(role->can_login), no_options, all};
        if (!level_max || (role->level && role->level <= level_max))
            BASE_TRY(put_row(list->admin->result, cells));
    }
    return BASE_OK;
}

/* Appends the roles that can log in: all of them, or those of the client. Unlike LIST ROLES, LIST
 * USERS shows inherited superuser status. */
static int put_users(struct list *list, bool shows_all)
{
    struct authi_directory *directory = &list->read.directory;
    BASE_TRY(put_columns(list->admin, "users", user_columns, BASE_COUNT(user_columns)));
    for (size_t i = 0; i < directory->role_count; i++) {
        const struct authi_stored_role *role = &directory->roles[i];
        if (!role->can_login || (!shows_all && !role->level))
            continue;
        const bool inherits = role->member_of.len && authi_directory_mark(directory, role->name);
        const struct base_slice cells[] = {role->name, boolean(role->is_superuser || inherits),
                                           BASE_SLICE_LIT("ALL")};
        BASE_TRY(put_row(list->admin->result, cells));
        if (role->member_of.len && !shows_all) /* Restore the levels. */
            (void)authi_directory_mark(directory, base_slice_str(list->principal->role));
    }
    return BASE_OK;
}

static int list_roles(struct list *list)
{
    const struct cql_role_def *def = &list->admin->statement->role;
    struct authi_directory *directory = &list->read.directory;
    const bool sees_all = may_describe(list, NULL), shows_all = sees_all && !def->of.data;

    if (def->of.data && !authi_directory_find(directory, def->of))
        return base_err_set(&list->admin->err, BASE_E_INVALID, "<role %.*s> doesn't exist",
                            BASE_SLICE_ARG(def->of));
    if (def->of.data && !sees_all && !is_own_role(list, def->of))
        return base_err_set(&list->admin->err, BASE_E_UNAUTHORIZED,
                            "You are not authorized to view roles granted to %.*s ",
                            BASE_SLICE_ARG(def->of));

    if (!shows_all)
        (void)authi_directory_mark(directory,
                                   def->of.data ? def->of : base_slice_str(list->principal->role));
    return describe_error(list, def->user ? put_users(list, shows_all)
                                          : put_roles(list, shows_all             ? 0
                                                            : def->list_recursive ? UINT32_MAX
                                                                                  : 2));
}

/* Permissions. */

static int compare_grants(const void *a, const void *b)
{
    const struct authi_stored_grant *x = a, *y = b;
    const int order = base_slice_compare(x->role, y->role);
    return order ? order : base_slice_compare(x->resource_name, y->resource_name);
}

/* Appends one row for each limited permission of `grant`. `cells` has the first three values. */
static int put_limited_permissions(struct cql_admin *admin, const struct model_schema *schema,
                                   const struct authi_stored_grant *grant, struct base_slice *cells)
{
    const struct model_table *table = model_schema_table_by_id(schema, grant->resource.id);
    for (size_t i = 0; table && i < table->partition_key_count; i++) {
        if (!(grant->permissions & cql_permission_of_column(table, &table->columns[i])))
            continue;

        struct base_buf text;
        base_buf_init_in_arena(&text, admin->arena, SIZE_MAX);
        BASE_TRY(base_buf_printf(&text, "MODIFY WHERE "));
        BASE_TRY(cql_put_identifier(table->columns[i].name, &text));
        BASE_TRY(base_buf_printf(&text, " = CURRENT_ROLE"));
        cells[3] = base_buf_view(&text);
        BASE_TRY(put_row(admin->result, cells));
    }
    return BASE_OK;
}

/* Appends the permissions that the statement selects. `resource` is NULL without an ON clause. */
static int put_permissions(struct list *list, const struct model_schema *schema,
                           const struct cql_resource *resource)
{
    const struct cql_role_def *def = &list->admin->statement->role;
    struct authi_directory *directory = &list->read.directory;
    struct cql_result *result = list->admin->result;
    char text[CQL_RESOURCE_TEXT_SIZE];

    int rc =
        put_columns(list->admin, "permissions", permission_columns, BASE_COUNT(permission_columns));
    if (directory->grant_count)
        qsort(directory->grants, directory->grant_count, sizeof *directory->grants, compare_grants);
    (void)authi_directory_mark(directory, def->of);

    for (size_t i = 0; i < directory->grant_count; i++) {
        const struct authi_stored_grant *grant = &directory->grants[i];
        if (authi_grant_get_state(directory, grant, schema) != AUTHI_GRANT_LIVE ||
            (def->of.data && !authi_directory_get_level(directory, grant->role)) ||
            (resource && !authi_grant_covers(grant, *resource, def->list_recursive)))
            continue;

        struct base_slice cells[] = {grant->role,
                                     grant->role,
                                     base_slice_str(cql_resource_format(&grant->resource, text)),
                                     {0}};
        for (unsigned bit = 1; rc == BASE_OK && bit <= CQL_PERMISSIONS_ALL; bit <<= 1) {
            cells[3] = base_slice_str(cql_permission_get_name((enum cql_permission)bit));
            if (grant->permissions & def->permissions & bit)
                rc = put_row(result, cells);
        }
        if (rc == BASE_OK && def->permissions & CQL_PERMISSION_MODIFY)
            rc = put_limited_permissions(list->admin, schema, grant, cells);
    }

    if (!result->row_count) { /* As in Cassandra, no match gives no result set. */
        result->kind = CQL_RESULT_VOID;
        result->column_count = 0;
    }
    return describe_error(list, rc);
}

static int list_permissions(struct list *list, const struct model_schema *schema)
{
    const struct cql_role_def *def = &list->admin->statement->role;
    const struct authi_directory *directory = &list->read.directory;
    struct base_err *err = &list->admin->err;
    struct cql_resource resource = {0};
    char text[CQL_RESOURCE_TEXT_SIZE];

    BASE_TRY(
        cql_get_statement_resource(list->admin->statement, list->admin->keyspace, &resource, err));
    if (!cql_resource_identify(&resource, schema,
                               node_cql_context(list->node, "", schema).system) ||
        (resource.kind == CQL_RESOURCE_ROLE && !authi_directory_find(directory, resource.name)))
        return base_err_set(err, BASE_E_INVALID, "%s doesn't exist",
                            cql_resource_format(&resource, text));

    const struct authi_stored_role *of = authi_directory_find(directory, def->of);
    if (def->of.data && !of)
        return base_err_set(err, BASE_E_INVALID, "<role %.*s> doesn't exist",
                            BASE_SLICE_ARG(def->of));
    if (!may_describe(list, of) && !is_own_role(list, def->of))
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "You are not authorized to view %.*s's permissions",
                            BASE_SLICE_ARG(of ? of->name : BASE_SLICE_LIT("everyone")));

    return put_permissions(list, schema, def->has_resource ? &resource : NULL);
}

/* Statements. */

/* Completes the statement after the read, and frees `list`. */
static enum cql_progress finish_list(struct list *list)
{
    struct cql_admin *admin = list->admin;
    struct model_schema *schema = node_schema(list->node);
    const bool pending = list->pending;
    admin->outcome = list->read.outcome;
    admin->rc = list->read.rc == BASE_OK
                    ? auth_principal_check(list->principal, AUTH_RIGHTS_ORDINARY, &admin->err)
                    : base_err_set(&admin->err, list->read.rc, "%s", list->read.err.text);
    if (admin->rc == BASE_OK)
        admin->rc = list->read.reads_grants ? list_permissions(list, schema) : list_roles(list);
    model_schema_release(schema);
    authi_directory_fini(&list->read.directory);
    authi_get_state(list->node->cluster)->users--;
    free(list);
    if (pending)
        admin->ready(admin);
    return CQL_DONE;
}

static void on_read_done(struct authi_directory_read *read)
{
    (void)finish_list(BASE_CONTAINER(read, struct list, read));
}

enum cql_progress authi_roles_list(struct node_client *client, struct cql_admin *admin)
{
    struct list *list = calloc(1, sizeof *list);
    if (!list) {
        admin->rc = base_err_no_memory(&admin->err, NULL);
        return CQL_DONE;
    }
    authi_get_state(client->node->cluster)->users++;
    list->principal = client->principal;
    list->node = client->node;
    list->admin = admin;
    list->read.reads_grants = admin->statement->kind == CQL_LIST_PERMISSIONS;
    list->read.done = on_read_done;
    if (authi_directory_read_start(&list->read, list->node) == CQL_DONE)
        return finish_list(list);
    list->pending = true;
    return CQL_PENDING;
}
