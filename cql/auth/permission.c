/* Permissions and resources; see permission.h. */
#include "cql/auth/permission.h"

#include <stdio.h>

#include "model/schema/schema.h"
#include "model/type/key.h"

#define LIT(text) BASE_SLICE_LIT(text)

/* Permissions. */

#define LIMITED(n) "MODIFY WHERE KEY " #n " = CURRENT_ROLE"
static const char *const permission_names[CQL_PERMISSION_COUNT + CQL_LIMITED_KEY_COLUMNS_MAX] = {
    "CREATE",   "ALTER",    "DROP",          "SELECT",   "MODIFY",   "AUTHORIZE", "DESCRIBE",
    "EXECUTE",  "UNMASK",   "SELECT_MASKED", "BACKUP",   LIMITED(1), LIMITED(2),  LIMITED(3),
    LIMITED(4), LIMITED(5), LIMITED(6),      LIMITED(7), LIMITED(8)};

const char *cql_permission_get_name(enum cql_permission permission)
{
    unsigned bit = 0;
    while (bit < BASE_COUNT(permission_names) && permission != 1u << bit)
        bit++;
    BASE_ASSERT(bit < BASE_COUNT(permission_names));
    return permission_names[bit];
}

unsigned cql_permission_find(struct base_slice name)
{
    for (unsigned bit = 0; bit < BASE_COUNT(permission_names); bit++)
        if (base_slice_equal_nocase(name, base_slice_str(permission_names[bit])))
            return 1u << bit;
    return 0;
}

/* Limited permissions. */

unsigned cql_permission_of_column(const struct model_table *table,
                                  const struct model_column *column)
{
    const enum model_type_kind kind = column->type->kind;
    const bool can_be_name = kind == MODEL_TYPE_TEXT || kind == MODEL_TYPE_ASCII ||
                             kind == MODEL_TYPE_UUID || kind == MODEL_TYPE_TIMEUUID ||
                             kind == MODEL_TYPE_TINYINT || kind == MODEL_TYPE_SMALLINT ||
                             kind == MODEL_TYPE_INT || kind == MODEL_TYPE_BIGINT;
    return can_be_name && column->kind == MODEL_COLUMN_PARTITION_KEY && !table->view &&
                   table->partition_key_count <= CQL_LIMITED_KEY_COLUMNS_MAX
               ? 1u << (CQL_PERMISSION_COUNT + column->position)
               : 0;
}

int cql_check_partition_owner(const struct model_table *table, const struct model_column *column,
                              struct base_slice pkey, struct base_slice role)
{
    BASE_ASSERT(cql_permission_of_column(table, column));
    struct base_slice value;
    BASE_AUTO_BUF(key, MODEL_PKEY_LEN_MAX);
    BASE_AUTO_BUF(text, MODEL_PKEY_LEN_MAX);

    int rc = model_pkey_get_value(pkey, table->partition_key_count, column->position, &key, &value,
                                  NULL);
    if (rc == BASE_OK)
        rc = model_value_validate(column->type, value, NULL);
    if (rc == BASE_OK)
        rc = model_value_to_text(column->type, value, &text, NULL);

    /* An empty value has no name, although its text is not empty for some types. */
    const bool is_owner =
        rc == BASE_OK && value.len && base_slice_equal(base_buf_view(&text), role);
    return is_owner ? BASE_OK : rc == BASE_E_NOMEM ? rc : BASE_E_UNAUTHORIZED;
}

/* Resources. */

enum {
    ON_ANY = CQL_PERMISSION_ALTER | CQL_PERMISSION_DROP | CQL_PERMISSION_AUTHORIZE,
    ON_TABLE = ON_ANY | CQL_PERMISSION_SELECT | CQL_PERMISSION_MODIFY | CQL_PERMISSION_UNMASK |
               CQL_PERMISSION_SELECT_MASKED,
    ON_ROLE = ON_ANY | CQL_PERMISSION_DESCRIBE,
};

/* Each text form consists of a prefix, the keyspace, a separator and the name. */
static const struct {
    const char *shown_prefix, *shown_separator, *stored_prefix, *stored_separator;
    unsigned applicable;
} kinds[] = {
    [CQL_RESOURCE_ALL_KEYSPACES] = {"all keyspaces", "", "data", "",
                                    ON_TABLE | CQL_PERMISSION_CREATE | CQL_PERMISSION_BACKUP},
    [CQL_RESOURCE_KEYSPACE] = {"keyspace ", "", "data/", "", ON_TABLE | CQL_PERMISSION_CREATE},
    [CQL_RESOURCE_ALL_TABLES] = {"all tables in ", "", "data/", "/*",
                                 ON_TABLE | CQL_PERMISSION_CREATE},
    [CQL_RESOURCE_TABLE] = {"table ", ".", "data/", "/", ON_TABLE},
    [CQL_RESOURCE_ALL_ROLES] = {"all roles", "", "roles", "", ON_ROLE | CQL_PERMISSION_CREATE},
    [CQL_RESOURCE_ROLE] = {"role ", "", "roles/", "", ON_ROLE},
};

struct cql_resource cql_resource_of_keyspace(const struct model_keyspace *keyspace)
{
    return (struct cql_resource){
        .kind = CQL_RESOURCE_KEYSPACE, .keyspace = keyspace->name, .id = keyspace->id};
}

struct cql_resource cql_resource_of_table(const struct model_table *table)
{
    return (struct cql_resource){.kind = CQL_RESOURCE_TABLE,
                                 .keyspace = table->keyspace,
                                 .name = table->name,
                                 .id = table->id,
                                 .keyspace_id = table->keyspace_id};
}

struct cql_resource cql_resource_for_reading(const struct model_schema *schema,
                                             const struct model_table *table)
{
    if (table->view)
        table = model_schema_table_by_id(schema, table->view->table_id);
    BASE_ASSERT(table);
    return cql_resource_of_table(table);
}

bool cql_resource_identify(struct cql_resource *resource, const struct model_schema *schema,
                           const struct model_schema *system)
{
    if (resource->kind == CQL_RESOURCE_ALL_KEYSPACES || cql_resource_is_role(resource))
        return true;

    if (system && model_schema_keyspace(system, resource->keyspace))
        schema = system;
    const struct model_keyspace *keyspace = model_schema_keyspace(schema, resource->keyspace);
    resource->id = resource->keyspace_id = (struct base_uuid){{0}};
    if (!keyspace)
        return false;

    if (resource->kind != CQL_RESOURCE_TABLE) {
        resource->id = keyspace->id;
        return true;
    }

    const struct model_table *table = model_schema_table(schema, keyspace->name, resource->name);
    resource->keyspace_id = keyspace->id;
    if (table)
        resource->id = table->id;
    return table != NULL;
}

bool cql_resource_move_to_parent(struct cql_resource *resource)
{
    switch (resource->kind) {
    case CQL_RESOURCE_TABLE:
        *resource = (struct cql_resource){.kind = CQL_RESOURCE_ALL_TABLES,
                                          .keyspace = resource->keyspace,
                                          .id = resource->keyspace_id};
        return true;
    case CQL_RESOURCE_ALL_TABLES:
        resource->kind = CQL_RESOURCE_KEYSPACE;
        return true;
    case CQL_RESOURCE_KEYSPACE:
        if (cql_keyspace_is_system(resource->keyspace))
            break;
        *resource = (struct cql_resource){.kind = CQL_RESOURCE_ALL_KEYSPACES};
        return true;
    case CQL_RESOURCE_ROLE:
        *resource = (struct cql_resource){.kind = CQL_RESOURCE_ALL_ROLES};
        return true;
    case CQL_RESOURCE_ALL_KEYSPACES:
    case CQL_RESOURCE_ALL_ROLES:
        break;
    }
    return false;
}

unsigned cql_resource_get_applicable(enum cql_resource_kind kind)
{
    return kinds[kind].applicable;
}

const char *cql_resource_format(const struct cql_resource *resource,
                                char text[CQL_RESOURCE_TEXT_SIZE])
{
    snprintf(text, CQL_RESOURCE_TEXT_SIZE, "<%s%.*s%s%.*s>", kinds[resource->kind].shown_prefix,
             BASE_SLICE_ARG(resource->keyspace), kinds[resource->kind].shown_separator,
             BASE_SLICE_ARG(resource->name));
    return text;
}

const char *cql_resource_encode(const struct cql_resource *resource,
                                char text[CQL_RESOURCE_TEXT_SIZE])
{
    snprintf(text, CQL_RESOURCE_TEXT_SIZE, "%s%.*s%s%.*s", kinds[resource->kind].stored_prefix,
             BASE_SLICE_ARG(resource->keyspace), kinds[resource->kind].stored_separator,
             BASE_SLICE_ARG(resource->name));
    return text;
}

bool cql_resource_decode(struct base_slice text, struct cql_resource *out)
{
    const struct base_slice root = base_slice_cut(&text, '/');
    if (base_slice_equal(root, LIT("roles"))) {
        *out = (struct cql_resource){.kind = text.data ? CQL_RESOURCE_ROLE : CQL_RESOURCE_ALL_ROLES,
                                     .name = text};
        return !text.data || text.len;
    }

    /* A data resource is "data", optionally followed by a keyspace, and then by a table or "*". */
    *out = (struct cql_resource){.kind = CQL_RESOURCE_ALL_KEYSPACES};
    if (!base_slice_equal(root, LIT("data")))
        return false;
    if (!text.data)
        return true;

    out->keyspace = base_slice_cut(&text, '/');
    out->kind = !text.data                         ? CQL_RESOURCE_KEYSPACE
                : base_slice_equal(text, LIT("*")) ? CQL_RESOURCE_ALL_TABLES
                                                   : CQL_RESOURCE_TABLE;
    if (out->kind == CQL_RESOURCE_TABLE)
        out->name = text;
    return model_short_name_valid(out->keyspace) &&
           (out->kind != CQL_RESOURCE_TABLE || model_name_valid(out->name));
}

bool cql_keyspace_is_replicated_system(struct base_slice keyspace)
{
    return base_slice_equal(keyspace, LIT("system_auth")) || model_keyspace_is_diagnostic(keyspace);
}

bool cql_keyspace_is_virtual(struct base_slice keyspace)
{
    return base_slice_equal(keyspace, LIT("system_views")) ||
           base_slice_equal(keyspace, LIT("system_virtual_schema"));
}

bool cql_keyspace_is_system(struct base_slice keyspace)
{
    return base_slice_equal(keyspace, LIT("system")) ||
           base_slice_equal(keyspace, LIT("system_schema")) || cql_keyspace_is_virtual(keyspace) ||
           cql_keyspace_is_replicated_system(keyspace);
}

bool cql_resource_is_public(const struct cql_resource *resource)
{
    /* A NULL table stands for all tables of the keyspace. */
    static const struct {
        const char *keyspace, *table;
    } tables[] = {
        {"system", "local"},
        {"system", "peers"},
        {"system", "peers_v2"},
        {"system", "size_estimates"},
        {"system", "table_estimates"},
        {"system", "top_partitions"}, /* its rows are authorized one by one */
        {"system_schema", NULL},
        {"system_virtual_schema", NULL},
    };

    for (size_t i = 0; resource->kind == CQL_RESOURCE_TABLE && i < BASE_COUNT(tables); i++)
        if (base_slice_equal(resource->keyspace, base_slice_str(tables[i].keyspace)) &&
            (!tables[i].table || base_slice_equal(resource->name, base_slice_str(tables[i].table))))
            return true;
    return false;
}

bool cql_resource_is_in_auth_keyspace(const struct cql_resource *resource)
{
    return base_slice_equal(resource->keyspace, LIT("system_auth"));
}
