/* Stored roles, memberships and grants; see directory.h. */
#include "features/auth/directory.h"

#include <stdlib.h>

#include "base/consistency.h"
#include "features/auth/auth_private.h"
#include "node/client.h"
#include "node/core/parts.h"

#define AUTH_KEYSPACE BASE_SLICE_LIT("system_auth")
#define ARRAY_BYTES_MAX ((size_t)64 << 20)

/* Serialized sets and lists. */

struct base_reader authi_set_open(struct base_slice set)
{
    return base_reader(set.len < 4 ? BASE_SLICE_LIT("") : base_slice(set.data + 4, set.len - 4));
}

bool authi_set_next(struct base_reader *in, struct base_slice *element)
{
    struct base_slice len;
    return base_get_raw(in, 4, &len) && base_get_raw(in, base_get_be32(len.data), element);
}

int authi_set_add(struct base_buf *set, struct base_slice element)
{
    uint8_t number[4] = {0};
    if (!set->len)
        BASE_TRY(base_buf_put(set, number, sizeof number));
    base_put_be32(number, (uint32_t)element.len);
    BASE_TRY(base_buf_put(set, number, sizeof number));
    BASE_TRY(base_buf_put_slice(set, element));
    base_put_be32(set->data, base_get_be32(set->data) + 1);
    return BASE_OK;
}

struct cql_value authi_value_or_null(struct base_slice bytes)
{
    return bytes.len ? node_value(bytes.data, bytes.len)
                     : (struct cql_value){.state = CQL_VALUE_NULL};
}

static bool is_id(struct base_slice bytes, struct base_uuid id)
{
    return !model_uuid_is_zero(id) &&
           base_slice_equal(bytes, base_slice(id.bytes, sizeof id.bytes));
}

/* Roles. */

void authi_directory_fini(struct authi_directory *directory)
{
    base_arena_fini(&directory->arena);
    base_buf_fini(&directory->role_buf);
    base_buf_fini(&directory->grant_buf);
    *directory = (struct authi_directory){0};
}

static int compare_roles(const void *a, const void *b)
{
    return base_slice_compare(((const struct authi_stored_role *)a)->name,
                              ((const struct authi_stored_role *)b)->name);
}

struct authi_stored_role *authi_directory_find(const struct authi_directory *directory,
                                               struct base_slice name)
{
    const struct authi_stored_role key = {.name = name};
    return directory->role_count
               ? bsearch(&key, directory->roles, directory->role_count, sizeof key, compare_roles)
               : NULL;
}

/* Returns the role `name` if `member` lists its ID. */
static struct authi_stored_role *find_with_listed_id(const struct authi_directory *directory,
                                                     const struct authi_stored_role *member,
                                                     struct base_slice name)
{
    struct authi_stored_role *role = authi_directory_find(directory, name);
    struct base_slice id;
    for (struct base_reader in = authi_set_open(member->member_of_ids);
         role && authi_set_next(&in, &id);)
        if (is_id(id, role->id))
            return role;
    return NULL;
}

struct authi_stored_role *authi_directory_find_granted(const struct authi_directory *directory,
                                                       const struct authi_stored_role *member,
                                                       struct base_slice name)
{
    struct base_slice listed;
    for (struct base_reader in = authi_set_open(member->member_of); authi_set_next(&in, &listed);)
        if (base_slice_equal(listed, name))
            return find_with_listed_id(directory, member, name);
    return NULL;
}

bool authi_directory_mark(struct authi_directory *directory, struct base_slice name)
{
    struct authi_stored_role *roles = directory->roles, *granted;
    const struct authi_stored_role *first = authi_directory_find(directory, name);
    bool is_superuser = false, has_more = first != NULL;
    for (size_t i = 0; i < directory->role_count; i++)
        roles[i].level = &roles[i] == first;

    /* Search breadth first, so that a role's level is its shortest distance plus one. */
    for (unsigned level = 1; has_more; level++) {
        has_more = false;
        for (size_t i = 0; i < directory->role_count; i++) {
            if (roles[i].level != level)
                continue;
            is_superuser |= roles[i].is_superuser;
            for (struct base_reader in = authi_set_open(roles[i].member_of);
                 authi_set_next(&in, &name);) {
                if ((granted = find_with_listed_id(directory, &roles[i], name)) &&
                    !granted->level) {
                    granted->level = level + 1;
                    has_more = true;
                }
            }
        }
    }
    return is_superuser;
}

unsigned authi_directory_get_level(const struct authi_directory *directory, struct base_slice name)
{
    const struct authi_stored_role *role = authi_directory_find(directory, name);
    return role ? role->level : 0;
}

/* Grants. */

bool authi_resource_needs_id(const struct cql_resource *resource)
{
    return resource->kind != CQL_RESOURCE_ALL_KEYSPACES &&
           resource->kind != CQL_RESOURCE_ALL_ROLES && !cql_keyspace_is_system(resource->keyspace);
}

const struct authi_stored_role *authi_grant_find_holder(const struct authi_directory *directory,
                                                        const struct authi_stored_grant *grant)
{
    const struct authi_stored_role *role = authi_directory_find(directory, grant->role);
    return grant->is_bound && role && is_id(grant->role_id, role->id) ? role : NULL;
}

bool authi_grant_covers(const struct authi_stored_grant *grant, struct cql_resource resource,
                        bool includes_parents)
{
    while (resource.kind != grant->resource.kind)
        if (!includes_parents || !cql_resource_move_to_parent(&resource))
            return false;
    return base_slice_equal(grant->resource.keyspace, resource.keyspace) &&
           base_slice_equal(grant->resource.name, resource.name);
}

enum authi_grant_state authi_grant_get_state(const struct authi_directory *directory,
                                             const struct authi_stored_grant *grant,
                                             const struct model_schema *schema)
{
    struct cql_resource current = grant->resource;
    if (!authi_grant_find_holder(directory, grant))
        return AUTHI_GRANT_STALE;
    if (!authi_resource_needs_id(&current))
        return AUTHI_GRANT_LIVE;
    if (current.kind == CQL_RESOURCE_ROLE) {
        const struct authi_stored_role *role = authi_directory_find(directory, current.name);
        return role && is_id(grant->resource_id, role->id) ? AUTHI_GRANT_LIVE : AUTHI_GRANT_STALE;
    }
    if (cql_resource_identify(&current, schema, NULL) && is_id(grant->resource_id, current.id))
        return AUTHI_GRANT_LIVE;
    return grant->schema_epoch > schema->epoch ? AUTHI_GRANT_AHEAD : AUTHI_GRANT_STALE;
}

enum cql_progress authi_grant_start_delete(struct node_async *query, struct node *node,
                                           const struct authi_stored_grant *grant)
{
    const struct cql_value values[] = {
        node_value(grant->role.data, grant->role.len),
        node_value(grant->resource_name.data, grant->resource_name.len),
        authi_value_or_null(grant->role_id), authi_value_or_null(grant->resource_id),
        authi_value_or_null(grant->permission_set)};
    return node_async_start(
        query, node,
        "DELETE FROM system_auth.role_permissions WHERE role = ? AND resource = ? "
        "IF role_id = ? AND resource_id = ? AND permissions = ?",
        values, BASE_COUNT(values), BASE_CL_QUORUM);
}

/* The columns for IDs. */

static bool has_column(const struct model_schema *schema, const char *table_name,
                       const char *column)
{
    const struct model_table *table =
        model_schema_table(schema, AUTH_KEYSPACE, base_slice_str(table_name));
    return table && model_table_column(table, base_slice_str(column));
}

const char *authi_directory_get_upgrade(const struct model_schema *schema)
{
    if (!has_column(schema, "role_permissions", "role_id"))
        return "ALTER TABLE system_auth.role_permissions ADD IF NOT EXISTS (role_id uuid, "
               "resource_id uuid, schema_epoch bigint)";
    if (!has_column(schema, "roles", "id"))
        return "ALTER TABLE system_auth.roles ADD IF NOT EXISTS (id uuid, member_of_ids set<uuid>)";
    return NULL;
}

bool authi_directory_has_ids(const struct model_schema *schema)
{
    return !authi_directory_get_upgrade(schema);
}

bool authi_directory_uses_ids(struct node *node)
{
    struct model_schema *schema = node_schema(node);
    const bool uses_ids = !node_ignores_permissions(node) && authi_directory_has_ids(schema);
    model_schema_release(schema);
    return uses_ids;
}

struct model_change authi_make_keyspace_id_change(struct node *node,
                                                  const struct model_schema *schema,
                                                  const struct model_keyspace *keyspace,
                                                  struct model_keyspace *storage)
{
    *storage = *keyspace;
    storage->id = node_uuid_v4(node_get_random(node));
    return (struct model_change){.kind = MODEL_CHANGE_KEYSPACE_ALTER,
                                 .expected_epoch = schema->epoch,
                                 .keyspace = keyspace->name,
                                 .keyspace_new = storage};
}

/* Reading. */

enum { GRANT_COLUMN_COUNT = 6 };

/* Replaces each value that is not null by a copy in the directory's arena. */
static int copy_values(struct authi_directory *directory, struct base_slice *values, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (values[i].data)
            BASE_TRY(base_arena_copy(&directory->arena, values[i], &values[i]));
    return BASE_OK;
}

static size_t count_wanted(const struct authi_directory_read *read)
{
    return read->wanted.len / sizeof(struct base_slice);
}

static const struct base_slice *get_wanted(const struct authi_directory_read *read)
{
    return (const struct base_slice *)(const void *)read->wanted.data;
}

bool authi_directory_read_includes(const struct authi_directory_read *read, struct base_slice name)
{
    return base_slices_contain(get_wanted(read), count_wanted(read), name);
}

/* Schedules a role to be read. `name` must stay valid until the read ends. */
static int want_role(struct authi_directory_read *read, struct base_slice name)
{
    if (!authi_role_name_is_valid(name) || authi_directory_read_includes(read, name))
        return BASE_OK;
    if (count_wanted(read) == AUTHI_INHERITED_ROLES_MAX ||
        read->depth > AUTHI_INHERITANCE_DEPTH_MAX)
        return base_err_set(&read->err, BASE_E_LIMIT,
                            "role %.*s inherits more than %d roles or through more than %d levels; "
                            "revoke some of them",
                            BASE_SLICE_ARG(read->names[0]), AUTHI_INHERITED_ROLES_MAX,
                            AUTHI_INHERITANCE_DEPTH_MAX);
    return base_buf_put(&read->wanted, &name, sizeof name);
}

/* Adds the role in `values`, or without `has_row` the implicit default superuser. */
static int add_role(struct authi_directory_read *read, struct base_slice *values, bool has_row)
{
    struct authi_directory *directory = &read->directory;
    char text[AUTH_ROLE_LEN_MAX + 1] = {0};
    struct authi_role role;

    /* Only a direct write to the table can store an invalid name, and it cannot log in. */
    if (!authi_role_name_is_valid(values[0]))
        return BASE_OK;
    memcpy(text, values[0].data, values[0].len);
    authi_role_decode(text, has_row ? values + 1 : NULL, &role);
    if (!role.exists)
        return BASE_OK;

    BASE_TRY(copy_values(directory, values, 1));
    BASE_TRY(copy_values(directory, values + AUTHI_ID_AT + 1, 2));
    struct authi_stored_role stored = {.name = values[0],
                                       .can_login = role.can_login,
                                       .is_superuser = role.is_superuser,
                                       .login_since_us = role.login_since_us};
    /* A role without can_login has expired, although the cell of its ID had no TTL. */
    if (values[AUTHI_ID_AT].len == sizeof stored.id.bytes && values[1].len) {
        memcpy(stored.id.bytes, values[AUTHI_ID_AT].data, sizeof stored.id.bytes);
        stored.member_of = values[AUTHI_ID_AT + 1];
        stored.member_of_ids = values[AUTHI_ID_AT + 2];
    }

    struct base_slice name;
    for (struct base_reader in = authi_set_open(stored.member_of);
         read->follows_memberships && authi_set_next(&in, &name);)
        BASE_TRY(want_role(read, name));
    return base_buf_put(&directory->role_buf, &stored, sizeof stored);
}

static int add_roles(struct authi_directory_read *read)
{
    struct base_slice values[AUTHI_ROW_COLUMN_COUNT] = {{0}};
    const struct base_slice default_name = BASE_SLICE_LIT(AUTHI_DEFAULT_ROLE);
    bool lacks_default = read->depth == 0 &&
                         (!read->name_count || authi_directory_read_includes(read, default_name));
    read->wanted_read = count_wanted(read);
    read->depth++;
    while (node_async_next_row(&read->roles_query, values,
                               read->has_ids ? AUTHI_ROW_COLUMN_COUNT : AUTHI_ID_AT)) {
        lacks_default &= !base_slice_equal(values[0], default_name);
        BASE_TRY(add_role(read, values, true));
    }
    read->lacks_roles = read->wanted_read < count_wanted(read);
    read->lacks_grants |= read->lacks_roles && read->reads_grants;
    struct base_slice no_row[AUTHI_ROW_COLUMN_COUNT] = {default_name};
    return lacks_default ? add_role(read, no_row, false) : BASE_OK;
}

static struct authi_stored_grant decode_grant(const struct base_slice *values)
{
    /* The columns of AUTHI_SELECT_GRANTS. */
    enum { ROLE, RESOURCE, PERMISSIONS, ROLE_ID, RESOURCE_ID, SCHEMA_EPOCH };
    struct authi_stored_grant grant = {.role = values[ROLE],
                                       .resource_name = values[RESOURCE],
                                       .permission_set = values[PERMISSIONS],
                                       .role_id = values[ROLE_ID],
                                       .resource_id = values[RESOURCE_ID]};
    struct base_slice name;
    if (grant.resource_id.len != sizeof grant.resource.id.bytes ||
        values[SCHEMA_EPOCH].len != sizeof(uint64_t) ||
        !cql_resource_decode(grant.resource_name, &grant.resource))
        return grant;
    memcpy(grant.resource.id.bytes, grant.resource_id.data, sizeof grant.resource.id.bytes);
    grant.schema_epoch = base_get_be64(values[SCHEMA_EPOCH].data);
    for (struct base_reader in = authi_set_open(grant.permission_set); authi_set_next(&in, &name);)
        grant.permissions |= cql_permission_find(name);
    grant.is_bound =
        model_uuid_is_zero(grant.resource.id) != authi_resource_needs_id(&grant.resource);
    return grant;
}

static int add_grants(struct authi_directory_read *read, struct node_async *query)
{
    struct base_slice values[GRANT_COLUMN_COUNT];
    read->lacks_grants = false;
    read->grants_read = count_wanted(read);
    while (node_async_next_row(query, values, BASE_COUNT(values))) {
        BASE_TRY(copy_values(&read->directory, values, BASE_COUNT(values)));
        const struct authi_stored_grant grant = decode_grant(values);
        BASE_TRY(base_buf_put(&read->directory.grant_buf, &grant, sizeof grant));
    }
    return BASE_OK;
}

static int find_fallback_level(const struct authi_directory_read *read)
{
    return authi_find_fallback_level(read->node, read->consistency, read->login_consistency != 0,
                                     read->has_old_copy);
}

/* Takes the rows of the finished queries, or arranges for all of them to be repeated. */
static void handle_results(struct authi_directory_read *read)
{
    struct node_async *roles = read->is_reading_roles ? &read->roles_query : &read->grants_query,
                      *grants = read->is_reading_grants ? &read->grants_query : roles;
    const struct node_async *worst = roles->rc != BASE_OK ? roles : grants;
    read->has_old_copy =
        roles->outcome.has_rolled_back_replica || grants->outcome.has_rolled_back_replica;

    const int rc = worst->rc;
    const int fallback =
        rc == BASE_E_UNAVAILABLE || rc == BASE_E_TIMEOUT ? find_fallback_level(read) : 0;
    if (fallback) {
        read->consistency = fallback;
    } else if (rc == BASE_OK || (rc == BASE_E_NOTFOUND && !read->has_ids)) {
        /* A new cluster does not have the table yet. The roles come last, because they may add to
         * the wanted names. */
        if (read->is_reading_grants)
            read->rc = add_grants(read, grants);
        if (read->is_reading_roles && read->rc == BASE_OK)
            read->rc = add_roles(read);
    } else if (rc != BASE_E_STALE || ++read->stale_count > AUTHI_STALE_RETRIES_MAX) {
        read->rc = base_err_set(&read->err, rc, "%s", worst->err.text);
        read->outcome = worst->outcome;
    }
}

static const char *choose_text(const struct authi_directory_read *read, bool is_for_grants)
{
    if (is_for_grants)
        return read->resource     ? AUTHI_SELECT_GRANTS " WHERE role IN ? AND resource = ?"
               : read->name_count ? AUTHI_SELECT_GRANTS " WHERE role IN ?"
                                  : AUTHI_SELECT_GRANTS;
    if (read->has_ids)
        return read->name_count ? AUTHI_SELECT_NEW_ROLES " WHERE role IN ?"
                                : AUTHI_SELECT_NEW_ROLES;
    return read->name_count ? AUTHI_SELECT_OLD_ROLES " WHERE role IN ?" : AUTHI_SELECT_OLD_ROLES;
}

/* Starts one of the two queries, for the wanted names from index `first` on. */
static void start_query(struct authi_directory_read *read, struct node_async *query, size_t first)
{
    const bool is_for_grants = query == &read->grants_query;
    const bool has_resource = is_for_grants && read->resource;
    const size_t end = has_resource ? 1 : count_wanted(read);

    BASE_AUTO_BUF(names, ARRAY_BYTES_MAX);
    for (size_t i = first; read->rc == BASE_OK && i < end; i++)
        read->rc = authi_set_add(&names, get_wanted(read)[i]);
    const struct cql_value values[] = {node_value(names.data, names.len),
                                       node_value_text(has_resource ? read->resource : "")};

    /* A login may be waiting, so give up early if there is a lower level to fall back on. */
    query->read_timeout_ns =
        read->follows_memberships && find_fallback_level(read) ? AUTHI_FALLBACK_TIMEOUT_NS : 0;
    if (read->rc == BASE_OK)
        read->pending_count +=
            node_async_start(query, read->node, choose_text(read, is_for_grants), values,
                             (size_t)(read->name_count > 0) + has_resource,
                             read->consistency) == CQL_PENDING;
}

static void end_queries(struct authi_directory_read *read)
{
    if (read->rc == BASE_OK)
        handle_results(read);
    node_async_end(&read->roles_query);
    node_async_end(&read->grants_query);
}

/* Starts the next one or two queries. If it returns DONE, it has handled the results. */
static enum cql_progress start_queries(struct authi_directory_read *read)
{
    read->is_reading_grants = read->lacks_grants;
    read->is_reading_roles =
        read->lacks_roles && (read->follows_memberships || !read->lacks_grants);
    if (read->is_reading_grants)
        start_query(read, &read->grants_query, read->grants_read);
    if (read->is_reading_roles)
        start_query(read, &read->roles_query, read->wanted_read);

    if (read->pending_count > 0)
        return CQL_PENDING;
    end_queries(read);
    return CQL_DONE;
}

static enum cql_progress run_queries(struct authi_directory_read *read)
{
    struct authi_directory *directory = &read->directory;
    while (read->rc == BASE_OK && (read->lacks_roles || read->lacks_grants))
        if ((read->rc = authi_check_running(read->node, &read->err)) == BASE_OK &&
            start_queries(read) == CQL_PENDING)
            return CQL_PENDING;
    if (read->rc != BASE_OK && !read->err.text[0])
        (void)base_err_set(&read->err, read->rc, "cannot read system_auth: %s",
                           base_err_describe(read->rc));
    base_buf_fini(&read->wanted);
    directory->roles = (struct authi_stored_role *)(void *)directory->role_buf.data;
    directory->role_count = directory->role_buf.len / sizeof *directory->roles;
    directory->grants = (struct authi_stored_grant *)(void *)directory->grant_buf.data;
    directory->grant_count = directory->grant_buf.len / sizeof *directory->grants;
    if (directory->role_count)
        qsort(directory->roles, directory->role_count, sizeof *directory->roles, compare_roles);
    return CQL_DONE;
}

static void on_query_done(struct node_async *query)
{
    struct authi_directory_read *read = query->ctx;
    if (--read->pending_count > 0)
        return;

    end_queries(read);
    if (run_queries(read) == CQL_DONE)
        read->done(read);
}

enum cql_progress authi_directory_read_start(struct authi_directory_read *read, struct node *node)
{
    read->has_ids = authi_directory_uses_ids(node);

    authi_directory_fini(&read->directory);
    base_arena_init(&read->directory.arena);
    base_buf_init(&read->directory.role_buf, ARRAY_BYTES_MAX);
    base_buf_init(&read->directory.grant_buf, ARRAY_BYTES_MAX);
    base_buf_init(&read->wanted, ARRAY_BYTES_MAX);

    read->node = node;
    read->rc = BASE_OK;
    read->err = (struct base_err){0};
    read->outcome = (struct cql_outcome){0};
    read->wanted_read = read->grants_read = 0;
    read->depth = read->stale_count = 0;
    read->consistency = read->login_consistency ? read->login_consistency : BASE_CL_QUORUM;
    read->roles_query.done = read->grants_query.done = on_query_done;
    read->roles_query.ctx = read->grants_query.ctx = read;

    for (size_t i = 0; read->rc == BASE_OK && i < read->name_count; i++)
        read->rc = want_role(read, read->names[i]);
    read->lacks_roles = !read->name_count || count_wanted(read);
    read->lacks_grants = read->lacks_roles && read->reads_grants && read->has_ids;

    if (read->rc == BASE_OK && read->first_grants)
        read->rc = add_grants(read, read->first_grants);
    if (read->rc == BASE_OK && read->first_row) {
        read->wanted_read = read->depth = 1;
        read->rc = add_role(read, read->first_row, true);
        read->lacks_roles = count_wanted(read) > 1;
        read->lacks_grants |= read->lacks_roles && read->reads_grants;
    }
    return run_queries(read);
}
