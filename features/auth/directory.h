/* A directory is a copy in memory of some or all of the roles, memberships and grants that
 * system_auth stores. Private to auth.
 *
 * Grants and memberships refer to IDs as well as names, so that they never apply to a later object
 * of the same name. The IDs are in columns that Cassandra's tables do not have, which the first
 * grant adds:
 *
 *   roles             id, and member_of_ids with the IDs of the roles in member_of
 *   role_permissions  role_id, resource_id, and schema_epoch, at which the resource existed */
#ifndef FEATURES_AUTH_DIRECTORY_H
#define FEATURES_AUTH_DIRECTORY_H

#include "cql/auth/permission.h"
#include "model/schema/change.h"
#include "node/query/statements.h"

/* A read that follows memberships fails with LIMIT beyond this many roles or levels. */
#define AUTHI_INHERITED_ROLES_MAX 1000
#define AUTHI_INHERITANCE_DEPTH_MAX 32

struct authi_stored_role {
    struct base_slice name;
    bool can_login, is_superuser;
    int64_t login_since_us; /* as in struct authi_role */
    struct base_uuid id;    /* zero until a grant refers to the role */
    /* Serialized sets, whose data is NULL if they are empty. */
    struct base_slice member_of, member_of_ids;
    /* Set by authi_directory_mark(): 1 for the role it started at, 2 for the roles granted to that
     * one, and so on. 0 for all other roles. */
    unsigned level;
};

/* One row of role_permissions. */
struct authi_stored_grant {
    /* The columns as they are stored. The data of a null is NULL. */
    struct base_slice role, resource_name, permission_set, role_id, resource_id;
    /* False for a row that GRANT did not write. It has no effect, and the rest is not valid. */
    bool is_bound;
    /* Its `id` is zero if and only if authi_resource_needs_id() is false. */
    struct cql_resource resource;
    unsigned permissions;
    uint64_t schema_epoch;
};

struct authi_directory {
    struct authi_stored_role *roles; /* those that exist, sorted by name */
    struct authi_stored_grant *grants;
    size_t role_count, grant_count;
    struct base_arena arena;
    struct base_buf role_buf, grant_buf;
};
/* Frees the contents and zeroes the struct. A zeroed struct is an empty directory. */
void authi_directory_fini(struct authi_directory *directory);

/* Returns the role, or NULL if the directory does not have it. */
struct authi_stored_role *authi_directory_find(const struct authi_directory *directory,
                                               struct base_slice name);
/* Returns the role `name` if it has been granted directly to `member`, and otherwise NULL. */
struct authi_stored_role *authi_directory_find_granted(const struct authi_directory *directory,
                                                       const struct authi_stored_role *member,
                                                       struct base_slice name);
/* Sets the `level` of all roles, starting at the role `name`. Cycles are tolerated. Returns true if
 * that role or one that it inherits is a superuser. */
bool authi_directory_mark(struct authi_directory *directory, struct base_slice name);
/* Returns the `level` of a role, or 0 if the directory does not have it. */
unsigned authi_directory_get_level(const struct authi_directory *directory, struct base_slice name);

/* Returns false for the resources that cannot be dropped, whose grants refer to names alone. */
bool authi_resource_needs_id(const struct cql_resource *resource);
/* Returns the role that holds `grant`, or NULL if the directory does not have that very role. */
const struct authi_stored_role *authi_grant_find_holder(const struct authi_directory *directory,
                                                        const struct authi_stored_grant *grant);
/* Returns true if `grant` is on `resource` or, with `includes_parents`, on one of its parents. Only
 * names are compared. */
bool authi_grant_covers(const struct authi_stored_grant *grant, struct cql_resource resource,
                        bool includes_parents);
enum authi_grant_state {
    AUTHI_GRANT_LIVE,
    AUTHI_GRANT_STALE, /* its role or resource has been dropped, or it is not bound */
    AUTHI_GRANT_AHEAD, /* `schema` is too old to tell */
};
/* The directory must have been asked for the roles that the grant names. STALE is certain if the
 * grant was read before the roles. */
enum authi_grant_state authi_grant_get_state(const struct authi_directory *directory,
                                             const struct authi_stored_grant *grant,
                                             const struct model_schema *schema);
/* Starts a lightweight transaction that deletes the row unless it has changed since it was read. */
enum cql_progress authi_grant_start_delete(struct node_async *query, struct node *node,
                                           const struct authi_stored_grant *grant);

/* Returns true if the tables of system_auth have the columns for IDs. */
bool authi_directory_has_ids(const struct model_schema *schema);
/* Returns true if they do so in the node's schema, and the node does not ignore grants. */
bool authi_directory_uses_ids(struct node *node);
/* Returns the next statement that adds those columns, or NULL if they exist. */
const char *authi_directory_get_upgrade(const struct model_schema *schema);
/* Returns the change that gives `keyspace` of `schema` an ID. It refers to `storage`. */
struct model_change authi_make_keyspace_id_change(struct node *node,
                                                  const struct model_schema *schema,
                                                  const struct model_keyspace *keyspace,
                                                  struct model_keyspace *storage);

/* Serialized sets and lists. */

/* Returns a reader for authi_set_next(). A null is an empty set. */
struct base_reader authi_set_open(struct base_slice set);
bool authi_set_next(struct base_reader *in, struct base_slice *element);
/* Appends an element to the set in `set`, which may be empty at first. */
BASE_MUST int authi_set_add(struct base_buf *set, struct base_slice element);
/* Returns `bytes` as a bound value, which is null if it is empty. */
struct cql_value authi_value_or_null(struct base_slice bytes);

/* Reading. */

/* A conclusive read of a directory. The caller zeroes it, sets the inputs, and keeps it until it
 * has finished. It may be used again. On a node that ignores grants it finds no IDs, memberships or
 * grants. */
struct authi_directory_read {
    /* Inputs: */
    struct base_slice names[2]; /* the roles to read; with none, all roles are read */
    size_t name_count;
    /* If not NULL, the row of the only name, and a successful query of its grants. They come from a
     * lookup, and are copied at the start. */
    struct base_slice *first_row;
    struct node_async *first_grants;
    bool follows_memberships; /* also read the roles that these inherit */
    /* Read the grants of the roles too. That comes first, unless memberships are followed. Each
     * level of roles is then read together with its grants. */
    bool reads_grants;
    const char *resource; /* if not NULL, read only the grant of names[0] on this stored name */
    /* If not 0, the consistency level to start at instead of QUORUM. The read may then fall back to
     * LOCAL_QUORUM, which can miss changes that other data centres have made. */
    int login_consistency;
    void (*done)(struct authi_directory_read *read); /* called only after CQL_PENDING */
    /* Outputs. The caller frees `directory`, whatever the result, or the next start does. */
    int rc;
    struct base_err err;
    struct cql_outcome outcome;
    struct authi_directory directory;
    int consistency; /* the lowest level that was used */
    /* The rest is private. */
    struct node *node;
    struct node_async roles_query, grants_query;
    struct base_buf wanted; /* the names of the roles that have been or will be read */
    size_t wanted_read;     /* how many of them have been read */
    size_t grants_read;     /* for how many of them the grants have been read */
    unsigned depth, stale_count, pending_count;
    bool has_ids, lacks_grants, lacks_roles, is_reading_roles, is_reading_grants;
    bool has_old_copy; /* the latest queries have met a replica that was rolled back */
};
enum cql_progress authi_directory_read_start(struct authi_directory_read *read, struct node *node);
/* Returns true if the read is in progress and has come across the role `name`. */
bool authi_directory_read_includes(const struct authi_directory_read *read, struct base_slice name);

#endif
