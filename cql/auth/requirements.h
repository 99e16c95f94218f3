/* What each kind of statement, and each direct access to a table, requires of a client. */
#ifndef CQL_AUTH_REQUIREMENTS_H
#define CQL_AUTH_REQUIREMENTS_H

#include "cql/auth/permission.h"
#include "cql/core/execution.h"

enum cql_requirement_kind {
    CQL_REQUIRES_LOGIN,
    CQL_REQUIRES_PERMISSION,
    CQL_REQUIRES_SUPERUSER,
};

#define CQL_WRITE_AHEAD_MAX_S 10

struct cql_requirement {
    enum cql_requirement_kind kind;
    enum cql_permission permission; /* for CQL_REQUIRES_PERMISSION */
    /* The resource of the permission. A role has no ID here, because the schema does not know
     * it. */
    struct cql_resource resource;
    bool exempts_own_role; /* the requirement is met if `resource` is the client's own role */
    /* Cassandra words the denial as a lack of "sufficient privileges". */
    bool is_about_roles;
    const char *denial; /* the message of a denial, or NULL for the usual one */
    /* If not NULL, a limited permission (permission.h) on this table also meets the requirement. It
     * must cover the encoded partition key `pkey`, unless that is empty, and the write must not be
     * `is_ahead`: dated more than CQL_WRITE_AHEAD_MAX_S after the node's clock. */
    const struct model_table *written;
    struct base_slice pkey;
    bool is_ahead;
};

/* An access to a table that is not described by a statement's text. It has the requirements of the
 * simplest statement with the same effect. */
struct cql_access {
    enum cql_permission permission; /* SELECT, MODIFY, ALTER or DROP */
    const struct model_table *table;
    /* For MODIFY, the encoded partition key, or empty for some partition that is not known yet.
     * `is_ahead` is as in cql_requirement. */
    struct base_slice pkey;
    bool is_ahead;
    bool deletes; /* a MODIFY deletes rows; only the audit log distinguishes this */
    /* For SELECT and ALTER, a masked column whose values it could reveal, or NULL. */
    const struct model_column *masked;
    const struct cql_access *next; /* in cql_prepared.accesses */
};

/* Returns OK if the client meets `requirement`, and otherwise UNAUTHORIZED. */
typedef int cql_requirement_fn(void *ctx, const struct cql_requirement *requirement,
                               struct base_err *err);

/* Calls `check` for each requirement of `action`, of which there is at least one, and returns the
 * first error, or that of cql_get_statement_resource(). Names are resolved in the `schema` and
 * `system` of action->prepared. A statement whose kind declares no requirements is UNAUTHORIZED.
 * The function allocates nothing. */
BASE_MUST int cql_check_requirements(const struct cql_action *action, cql_requirement_fn *check,
                                     void *ctx, struct base_err *err);

/* Returns UNAUTHORIZED unless the client of `exec` may make `access`, which must not read or drop a
 * view. `err` may be NULL. */
BASE_MUST int cqli_authorize(const struct cql_exec *exec, const struct cql_access *access,
                             struct base_err *err);
/* Calls cqli_authorize() with exec->err for a write to the partition `pkey`. The keys of a
 * statement are unknown when its execution is authorized, so the executor must call this for each
 * of them, before it reads or writes the partition. `is_ahead` is as in cql_requirement. */
BASE_MUST int cqli_authorize_partition(struct cql_exec *exec, const struct model_table *table,
                                       struct base_slice pkey, bool is_ahead);

/* Returns true, and sets *session_id, if the execution is a SELECT of system_traces whose only
 * restriction is `session_id =` a literal or a bound value. Drivers read a trace in this way. */
bool cqli_get_selected_trace(const struct cql_exec *exec, struct base_uuid *session_id);

/* Sets *out to the resource after ON in a GRANT, REVOKE or LIST PERMISSIONS, without its IDs.
 * Returns INVALID if it is a table and neither the statement nor `keyspace` gives its keyspace. */
BASE_MUST int cql_get_statement_resource(const struct cql_statement *statement,
                                         struct base_slice keyspace, struct cql_resource *out,
                                         struct base_err *err);

/* Returns UNAUTHORIZED if a schema statement of the given kind on the object `name` would change a
 * system keyspace in a way that not even a superuser may. Clients can only change the replication
 * of the replicated ones and truncate their tables. */
BASE_MUST int cqli_check_system_schema(enum cql_statement_kind kind, struct base_slice keyspace,
                                       struct base_slice name, struct base_err *err);

/* Returns INVALID if this option of CREATE or ALTER ROLE asks for an unsupported feature. */
BASE_MUST int cql_check_role_option(const struct cql_property *option, struct base_err *err);

/* Returns true if the statement creates or alters a role or user with the superuser status. */
bool cql_statement_makes_superuser(const struct cql_statement *statement);

#endif
