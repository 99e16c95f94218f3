/* Permissions and the resources on which they are granted, as in Cassandra 5. All functions are
 * pure. */
#ifndef CQL_AUTH_PERMISSION_H
#define CQL_AUTH_PERMISSION_H

#include "model/schema/table.h"

/* A set of permissions is an `unsigned` with these bits. LIST PERMISSIONS uses this order. */
enum cql_permission {
    CQL_PERMISSION_CREATE = 1 << 0,
    CQL_PERMISSION_ALTER = 1 << 1,
    CQL_PERMISSION_DROP = 1 << 2,
    CQL_PERMISSION_SELECT = 1 << 3,
    CQL_PERMISSION_MODIFY = 1 << 4,
    CQL_PERMISSION_AUTHORIZE = 1 << 5,
    CQL_PERMISSION_DESCRIBE = 1 << 6,
    CQL_PERMISSION_EXECUTE = 1 << 7,
    CQL_PERMISSION_UNMASK = 1 << 8,
    CQL_PERMISSION_SELECT_MASKED = 1 << 9,
    /* Allows the HTTP requests of a backup. Cassandra lacks it, and release 0.6.0 ignores it. A
     * backup has the password hashes, so only a superuser grants it, and GRANT ALL omits it. */
    CQL_PERMISSION_BACKUP = 1 << 10,
};
#define CQL_PERMISSION_COUNT 11
#define CQL_PERMISSIONS_ALL ((1u << CQL_PERMISSION_COUNT) - 1)

/* A limited permission, granted as `MODIFY ON table … WHERE column = CURRENT_ROLE`, allows writes
 * to the partitions in which that partition key column equals the name of the role that has logged
 * in. There is one bit for each position in the partition key, because a column can be renamed but
 * never moves. GRANT ALL includes none of them. Their stored names are unknown to release 0.4.0,
 * which therefore ignores them. */
#define CQL_LIMITED_KEY_COLUMNS_MAX 8 /* in the partition key of a table with such a grant */
#define CQL_PERMISSIONS_LIMITED (((1u << CQL_LIMITED_KEY_COLUMNS_MAX) - 1) << CQL_PERMISSION_COUNT)

/* Returns the limited permission for `column` of `table`, or 0 if there can be none. The column
 * must be in the partition key, and be a string, a UUID or an integer of fixed size. */
unsigned cql_permission_of_column(const struct model_table *table,
                                  const struct model_column *column);
/* Returns OK if `column`, which has a limited permission, equals `role` in the encoded partition
 * key `pkey`. Otherwise returns UNAUTHORIZED, also for a malformed key, or NOMEM. A UUID is
 * compared in lower case, and an integer in its shortest decimal form, so one value matches only
 * one name. */
BASE_MUST int cql_check_partition_owner(const struct model_table *table,
                                        const struct model_column *column, struct base_slice pkey,
                                        struct base_slice role);

/* Returns the name of one permission, such as "SELECT". */
const char *cql_permission_get_name(enum cql_permission permission);
/* Returns the permission with this name in any letter case, or 0 if there is none. */
unsigned cql_permission_find(struct base_slice name);

/* The two hierarchies of resources. A permission on a resource also applies to those below it. */
enum cql_resource_kind {
    CQL_RESOURCE_ALL_KEYSPACES,
    CQL_RESOURCE_KEYSPACE,
    CQL_RESOURCE_ALL_TABLES, /* all tables in one keyspace */
    CQL_RESOURCE_TABLE,      /* a table or a materialized view */
    CQL_RESOURCE_ALL_ROLES,
    CQL_RESOURCE_ROLE,
};

/* A resource borrows its names. The IDs distinguish an object from earlier and later ones of the
 * same name, so describe an existing keyspace or table with the functions
 * below rather than by its names alone. An ID is zero if the object has none or does not exist. */
struct cql_resource {
    enum cql_resource_kind kind;
    struct base_slice keyspace; /* empty unless the resource is a keyspace or lies in one */
    struct base_slice name;     /* of the table or the role; otherwise empty */
    /* The ID of the table, the role or the keyspace, and the ID of a table's keyspace. */
    struct base_uuid id, keyspace_id;
};

struct cql_resource cql_resource_of_keyspace(const struct model_keyspace *keyspace);
struct cql_resource cql_resource_of_table(const struct model_table *table);
/* Returns the resource on which reading `table` of `schema` requires SELECT. For a materialized
 * view this is its base table. */
struct cql_resource cql_resource_for_reading(const struct model_schema *schema,
                                             const struct model_table *table);

/* Sets the IDs of a keyspace or table that `resource` names, as far as they exist in `schema` or in
 * `system`, which may be NULL. Returns false if it does not exist. Other resources stay as they
 * are. */
bool cql_resource_identify(struct cql_resource *resource, const struct model_schema *schema,
                           const struct model_schema *system);

/* Replaces `resource` by its parent. Returns false, and changes nothing, if it has none. As in
 * Cassandra, the system keyspaces are not below <all keyspaces>. */
bool cql_resource_move_to_parent(struct cql_resource *resource);
/* Returns the set of permissions that can be granted on resources of this kind. */
unsigned cql_resource_get_applicable(enum cql_resource_kind kind);

/* The functions below write into a buffer of this size, and cut a text that does not fit. The names
 * of existing objects always fit. */
#define CQL_RESOURCE_TEXT_SIZE (64 + MODEL_SHORT_NAME_LEN_MAX + MODEL_NAME_LEN_MAX)
/* Writes the form that messages and LIST PERMISSIONS show, such as "<table shop.items>", and
 * returns `text`. */
const char *cql_resource_format(const struct cql_resource *resource,
                                char text[CQL_RESOURCE_TEXT_SIZE]);
/* Writes the form that system_auth stores, such as "data/shop/items", and returns `text`. */
const char *cql_resource_encode(const struct cql_resource *resource,
                                char text[CQL_RESOURCE_TEXT_SIZE]);
/* Parses the stored form. *out borrows from `text` and has zero IDs. Returns false if `text` names
 * no resource of a known kind. */
bool cql_resource_decode(struct base_slice text, struct cql_resource *out);

/* Returns true for the keyspaces that Ringlet itself defines. Clients cannot create or drop them or
 * their tables. */
bool cql_keyspace_is_system(struct base_slice keyspace);
/* Returns true for the system keyspaces that are stored and replicated like user keyspaces. */
bool cql_keyspace_is_replicated_system(struct base_slice keyspace);
/* Returns true for the system keyspaces that Cassandra calls virtual. */
bool cql_keyspace_is_virtual(struct base_slice keyspace);
/* Returns true for the system tables that every role may read, because drivers need them. */
bool cql_resource_is_public(const struct cql_resource *resource);
/* Returns true for a role and for <all roles>. All other resources are data. */
static inline bool cql_resource_is_role(const struct cql_resource *resource)
{
    return resource->kind == CQL_RESOURCE_ALL_ROLES || resource->kind == CQL_RESOURCE_ROLE;
}
/* Returns true for the keyspace system_auth and the resources in it. */
bool cql_resource_is_in_auth_keyspace(const struct cql_resource *resource);

#endif
