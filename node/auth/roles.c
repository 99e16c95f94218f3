/* The role-based authorizer, and CREATE, ALTER and DROP of roles and users, which are rows of
 * system_auth.roles. LIST is passed on to list.c.
 *
 * A statement hashes its password, reads the client's own role again, checks the client's rights,
 * reads the role that it names, and writes. The hash comes first because it can wait for seconds,
 * during which the result of a check would become stale. Superusers may change roles, and every
 * role may change its own password.
 *
 * Invariants:
 *  1. `ready` is called only after CQL_PENDING was returned (op->pending).
 *  2. ALTER writes only the columns that it changes, so it cannot undo a concurrent change.
 *  3. Every write is a lightweight transaction, whose timestamps are raised above the stored ones.
 *     A statement that succeeds has therefore taken effect (docs/decisions/0055). */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/consistency.h"
#include "base/row/mutation.h"
#include "cql/cql.h"
#include "node/auth/auth.h"
#include "node/auth/auth_private.h"
#include "node/client.h"
#include "node/cluster/cluster.h"
#include "node/core/core.h"

/* Table permissions. */

static bool is_auth_keyspace(struct base_slice keyspace)
{
    return base_slice_equal(keyspace, BASE_SLICE_LIT("system_auth"));
}

/* Checks one `permission` (SELECT, MODIFY, ALTER) on a table, or on the keyspace if `table` is
 * empty. All three checks of the authorizer end here. */
static int check_permission(const struct nodei_client *client, const char *permission,
                            struct base_slice keyspace, struct base_slice table,
                            struct base_err *err)
{
    const struct nodei_principal *principal = client->principal;
    if (!is_auth_keyspace(keyspace))
        return nodei_principal_check(principal, NODEI_RIGHTS_ORDINARY, err);
    if (nodei_principal_get_rights(principal) != NODEI_RIGHTS_ORDINARY)
        return nodei_principal_check(principal, NODEI_RIGHTS_SUPERUSER, err);
    return base_err_set(err, BASE_E_UNAUTHORIZED,
                        "User %s has no %s permission on <%s system_auth%s%.*s> or any of its "
                        "parents",
                        principal->role, permission, table.len ? "table" : "keyspace",
                        table.len ? "." : "", BASE_SLICE_ARG(table));
}

/* Checks one permission on `table`, which is NULL if the table has been dropped. */
static int check_table(const struct nodei_client *client, const struct base_table *table,
                       const char *permission, struct base_err *err)
{
    return table ? check_permission(client, permission, table->keyspace, table->name, err)
                 : nodei_principal_check(client->principal, NODEI_RIGHTS_ORDINARY, err);
}

static int authorize_read(const struct nodei_client *client, const struct base_table *table,
                          struct base_err *err)
{
    return check_table(client, table, "SELECT", err);
}

/* Checks the MODIFY permission on the table of each of the `count` encoded mutations. */
static int authorize_write(const struct nodei_client *client, struct base_slice mutations,
                           size_t count, struct base_err *err)
{
    if (nodei_principal_get_rights(client->principal) == NODEI_RIGHTS_SUPERUSER)
        return BASE_OK;
    struct base_schema *schema = node_schema(client->node);
    struct base_reader in = base_reader(mutations);
    struct base_mutation m;
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < count && base_mutation_decode(&in, &m); i++)
        rc = check_table(client, base_schema_table_by_id(schema, m.table_id), "MODIFY", err);
    base_schema_release(schema);
    return rc;
}

/* Checks the ALTER permission on the keyspace that the statement affects. `keyspace` is used if the
 * statement names none. */
static int authorize_ddl(const struct nodei_client *client, const struct cql_statement *statement,
                         struct base_slice keyspace, struct base_err *err)
{
    if (statement->target.keyspace.data)
        keyspace = statement->target.keyspace;
    switch (cql_statement_kind(statement)) {
    case CQL_CREATE_KEYSPACE:
    case CQL_ALTER_KEYSPACE:
    case CQL_DROP_KEYSPACE:
        keyspace = statement->target.name;
        break;
    default:
        break;
    }
    return check_permission(client, "ALTER", keyspace, BASE_SLICE_LIT(""), err);
}

/* Role statements. */

/* The maximum number of attempts if other clients concurrently create or drop the role. */
enum { ATTEMPTS_MAX = 3 };

/* The state of one CREATE, ALTER or DROP statement. `name` is the role that it names. */
struct role_op {
    struct nodei_client *client;
    struct node *node;
    struct cql_admin *admin;
    char name[NODEI_ROLE_LEN_MAX + 1];
    /* The options of the statement. */
    bool has_password, has_hash, has_superuser, has_login, superuser, login;
    char hash_text[NODEI_HASH_LEN_MAX + 1]; /* the value of HASHED PASSWORD */
    bool pending;                           /* CQL_PENDING was returned */
    int attempts;                           /* conditional writes that were not applied */
    struct nodei_role_wait own_role_wait;   /* waits for the read of the client's own role */
    struct nodei_lookup lookup;             /* reads the named role */
    struct nodei_hash hash;
    struct nodei_query query; /* writes the named role */
};

static enum cql_statement_kind kind_of(const struct role_op *op)
{
    return cql_statement_kind(op->admin->statement);
}

static int set_invalid_error(struct role_op *op, const char *fmt, ...) BASE_PRINTF(2, 3);
static int set_invalid_error(struct role_op *op, const char *fmt, ...)
{
    char text[400];
    va_list args;
    va_start(args, fmt);
    vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    return base_err_set(&op->admin->err, BASE_E_INVALID, "%s", text);
}

/* Finishes the statement with `rc`, frees `op`, and calls `ready` if the statement was pending. */
static enum cql_progress finish_op(struct role_op *op, int rc)
{
    struct cql_admin *admin = op->admin;
    bool pending = op->pending;
    admin->rc = rc;
    if (rc == BASE_OK && kind_of(op) != CQL_LIST_ROLES)
        admin->result->kind = CQL_RESULT_VOID;
    nodei_auth_get_state(op->node->cluster)->users--;
    explicit_bzero(op, sizeof *op);
    free(op);
    if (pending)
        admin->ready(admin);
    return CQL_DONE;
}

static enum cql_progress mark_pending(struct role_op *op)
{
    op->pending = true;
    return CQL_PENDING;
}

/* Writing. */

static enum cql_progress authorize_and_look_up(struct role_op *op);

/* Processes the result of the conditional write. If it was not applied, starts again with the
 * authorization, up to ATTEMPTS_MAX attempts. */
static enum cql_progress handle_write_result(struct role_op *op)
{
    struct base_err *err = &op->admin->err;
    struct base_slice applied = {0};
    int rc = op->query.rc;
    const bool lost_race = rc == BASE_OK && !(nodei_query_next_row(&op->query, &applied, 1) &&
                                              applied.len == 1 && applied.data[0]);
    if (rc == BASE_E_INVALID)
        base_err_set(err, rc, "cannot change role %s in system_auth.roles: %s", op->name,
                     op->query.err.text);
    else if (rc != BASE_OK)
        base_err_set(err, rc, "%s", op->query.err.text);
    op->admin->outcome = op->query.outcome;
    nodei_query_end(&op->query);
    nodei_role_invalidate(op->node, op->name);
    if (lost_race && ++op->attempts < ATTEMPTS_MAX)
        return authorize_and_look_up(op);
    if (lost_race)
        rc = set_invalid_error(
            op, "cannot change role %s: another client is creating or dropping it; try again",
            op->name);
    return finish_op(op, rc);
}

static void on_write_done(struct nodei_query *query)
{
    (void)handle_write_result(BASE_CONTAINER(query, struct role_op, query));
}

static enum cql_progress write_values(struct role_op *op, const char *text,
                                      const struct cql_value *values, size_t count)
{
    op->query.done = on_write_done;
    return nodei_query_start(&op->query, op->node, text, values, count, BASE_CL_QUORUM) ==
                   CQL_PENDING
               ? mark_pending(op)
               : handle_write_result(op);
}

/* Writes the three columns of the role with a lightweight transaction: an UPDATE if the lookup
 * found a row, and otherwise an INSERT. The write is not applied if another client has created or
 * dropped the row since. */
static enum cql_progress write_columns(struct role_op *op, struct cql_value login,
                                       struct cql_value superuser, struct cql_value hash)
{
    static const char update[] = "UPDATE system_auth.roles SET can_login = ?, is_superuser = ?, "
                                 "salted_hash = ? WHERE role = ? IF EXISTS";
    static const char insert[] = "INSERT INTO system_auth.roles (can_login, is_superuser, "
                                 "salted_hash, role) VALUES (?, ?, ?, ?) IF NOT EXISTS";
    const struct cql_value values[] = {login, superuser, hash, nodei_value_text(op->name)};
    return write_values(op, op->lookup.role.has_row ? update : insert, values, BASE_COUNT(values));
}

/* ALTER leaves the columns that the statement does not change. CREATE writes all of them, and so
 * does the first ALTER of the default superuser, which has no row yet. */
static enum cql_progress write_role(struct role_op *op)
{
    const struct nodei_role *role = &op->lookup.role;
    const struct cql_value unset = {.state = CQL_VALUE_UNSET};
    struct cql_value login = unset, superuser = unset, hash = unset;
    if (kind_of(op) == CQL_CREATE_ROLE) {
        login = nodei_value_bool(op->admin->statement->role.user);
        superuser = nodei_value_bool(false);
        hash = (struct cql_value){.state = CQL_VALUE_NULL};
    } else if (role->login_since_us == NODEI_LOGIN_SINCE_NO_ROW) {
        login = superuser = nodei_value_bool(true);
        hash = nodei_value_text(NODEI_DEFAULT_HASH);
    }
    /* Logins compare the write time of can_login to detect that their role was disabled in between,
     * so any write of that column ends them. LOGIN = true is therefore not written if the role is
     * known to have it already, without a TTL. */
    const bool keeps_login = role->can_login && !role->login_expires && op->lookup.is_conclusive;
    if (op->has_login && !(op->login && keeps_login))
        login = nodei_value_bool(op->login);
    if (op->has_superuser)
        superuser = nodei_value_bool(op->superuser);
    if (op->has_hash || op->has_password)
        hash = nodei_value_text(op->has_hash ? op->hash_text : op->hash.new_hash);
    return write_columns(op, login, superuser, hash);
}

static bool drops_default_role(const struct role_op *op)
{
    return kind_of(op) == CQL_DROP_ROLE && strcmp(op->name, NODEI_DEFAULT_ROLE) == 0;
}

/* Deletes the role's row. The default superuser gets a marker row instead, because it exists
 * implicitly when it has no row. */
static enum cql_progress write_drop(struct role_op *op)
{
    const struct cql_value name = nodei_value_text(op->name);
    if (drops_default_role(op))
        return write_columns(op, nodei_value_bool(false), nodei_value_bool(false),
                             nodei_value_text(NODEI_DROPPED_HASH));
    return write_values(op, "DELETE FROM system_auth.roles WHERE role = ? IF EXISTS", &name, 1);
}

/* Validation and authorization. */

static bool is_own_role(const struct role_op *op)
{
    return op->client->principal && strcmp(op->name, op->client->principal->role) == 0;
}

/* Checks the role's existence against the statement. On success, `must_write` is set to false if IF
 * EXISTS or IF NOT EXISTS leaves nothing to write. */
static int check_exists(struct role_op *op, bool *must_write)
{
    const struct nodei_role *role = &op->lookup.role;
    bool conditional = op->admin->statement->conditional;
    bool create = kind_of(op) == CQL_CREATE_ROLE;
    *must_write = role->exists != create;
    if (!*must_write && conditional) {
        /* DROP ROLE IF EXISTS normally has nothing to write here. But a dropped default superuser
         * is represented by a marker row, and if that row was given a TTL, the role and its default
         * password would return when it expires. The marker is therefore written again. */
        *must_write = drops_default_role(op);
        return BASE_OK;
    }
    if (!*must_write && create)
        return set_invalid_error(op, "%s already exists", op->name);
    if (!*must_write)
        return set_invalid_error(
            op, kind_of(op) == CQL_ALTER_ROLE ? "Role %s doesn't exist" : "%s doesn't exist",
            op->name);
    if (kind_of(op) == CQL_DROP_ROLE && is_own_role(op))
        return set_invalid_error(op, "Cannot DROP primary role for current login");
    return BASE_OK;
}

/* Returns BASE_E_UNAUTHORIZED unless the client may run the statement. The messages match
 * Cassandra's where it has one. */
static int authorize_statement(struct role_op *op)
{
    const struct nodei_principal *principal = op->client->principal;
    const enum nodei_rights rights = nodei_principal_get_rights(principal);
    struct base_err *err = &op->admin->err;
    const bool alter = kind_of(op) == CQL_ALTER_ROLE;
    if (alter && is_own_role(op) && op->has_superuser)
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "You aren't allowed to alter your own superuser status or that of a "
                            "role granted to you");
    /* Every login attempt computes bcrypt at the cost of the role's stored hash, even with a wrong
     * password. An ordinary role that stored an expensive hash could therefore delay all logins, so
     * only a superuser may exceed the default cost. */
    const bool is_costly = op->has_hash && nodei_hash_get_cost(base_slice_str(op->hash_text)) >
                                               NODEI_HASH_COST_DEFAULT;
    if (alter && is_own_role(op) && is_costly && rights == NODEI_RIGHTS_ORDINARY)
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "cannot set the password of role %s: only a superuser may set a hash "
                            "with a cost above %d; use a lower cost, or PASSWORD",
                            op->name, NODEI_HASH_COST_DEFAULT);
    if (alter && is_own_role(op) && !op->has_login && !is_costly)
        return nodei_principal_check(principal, NODEI_RIGHTS_ORDINARY, err);
    if (rights != NODEI_RIGHTS_ORDINARY)
        return nodei_principal_check(principal, NODEI_RIGHTS_SUPERUSER, err);
    if (alter && op->has_superuser)
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "Only superusers are allowed to alter superuser status");
    if (kind_of(op) == CQL_CREATE_ROLE && op->has_superuser && op->superuser)
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "Only superusers can create a role with superuser status");
    return base_err_set(
        err, BASE_E_UNAUTHORIZED,
        "User %s does not have sufficient privileges to perform the requested operation",
        principal->role);
}

static int check_not_closing(struct role_op *op)
{
    return nodei_auth_get_state(op->node->cluster)->closing
               ? base_err_set(&op->admin->err, BASE_E_CLOSED, "%s",
                              base_err_describe(BASE_E_CLOSED))
               : BASE_OK;
}

/* The steps of a statement, from the last to the first. */

/* Checks the role that was read against the statement, and starts the write if one is needed. */
static enum cql_progress handle_lookup_result(struct role_op *op)
{
    bool must_write = false;
    int rc = op->lookup.rc;
    if (rc != BASE_OK)
        base_err_set(&op->admin->err, rc, "%s", op->lookup.err.text);
    else
        rc = check_not_closing(op);
    if (rc == BASE_OK)
        rc = check_exists(op, &must_write);
    if (rc != BASE_OK || !must_write)
        return finish_op(op, rc);
    return kind_of(op) == CQL_DROP_ROLE ? write_drop(op) : write_role(op);
}

static void on_lookup_done(struct nodei_lookup *lookup)
{
    (void)handle_lookup_result(BASE_CONTAINER(lookup, struct role_op, lookup));
}

static enum cql_progress authorize_and_look_up(struct role_op *op)
{
    int rc = check_not_closing(op);
    if (rc == BASE_OK)
        rc = authorize_statement(op);
    if (rc != BASE_OK)
        return finish_op(op, rc);
    op->lookup.done = on_lookup_done;
    return nodei_lookup_start(&op->lookup, op->node, op->name) == CQL_PENDING
               ? mark_pending(op)
               : handle_lookup_result(op);
}

static void on_own_role_read(struct nodei_role_wait *own_role_wait)
{
    (void)authorize_and_look_up(BASE_CONTAINER(own_role_wait, struct role_op, own_role_wait));
}

static enum cql_progress read_own_role(struct role_op *op)
{
    op->own_role_wait.done = on_own_role_read;
    return nodei_principal_refresh(op->client->principal, &op->own_role_wait) == CQL_PENDING
               ? mark_pending(op)
               : authorize_and_look_up(op);
}

static void on_password_hashed(struct nodei_hash *hash)
{
    struct role_op *op = BASE_CONTAINER(hash, struct role_op, hash);
    BASE_ASSERT(op->pending);
    if (hash->rc != BASE_OK)
        (void)finish_op(op, base_err_set(&op->admin->err, hash->rc, "cannot hash the password: %s",
                                         base_err_describe(hash->rc)));
    else
        (void)read_own_role(op);
}

static enum cql_progress hash_password(struct role_op *op)
{
    op->hash.creates_hash = true;
    op->hash.client = op->client->principal ? op->client->principal->role : "";
    op->hash.done = on_password_hashed;
    enum cql_progress progress = mark_pending(op);
    nodei_hash_start(op->node, &op->hash);
    return progress;
}

/* Parsing. */

/* Validates the value of PASSWORD, or of HASHED PASSWORD if `hashed` is set, and stores it in
 * `op`. */
static int parse_password(struct role_op *op, struct base_slice text, bool hashed)
{
    if (hashed && !nodei_hash_is_valid(text))
        return set_invalid_error(op, "Invalid hashed password value. Please use jBcrypt.");
    if (text.len == 0)
        return set_invalid_error(
            op,
            "cannot set the password of role %s: it is empty, and a login needs a "
            "password; choose one, or set LOGIN = false to disable the role",
            op->name);
    if (text.len > NODEI_PASSWORD_LEN_MAX)
        return set_invalid_error(
            op,
            "cannot set the password of role %s: it is longer than %d bytes, and bcrypt "
            "would ignore the rest; choose a shorter password",
            op->name, NODEI_PASSWORD_LEN_MAX);
    if (memchr(text.data, 0, text.len))
        return set_invalid_error(
            op,
            "cannot set the password of role %s: it contains a NUL byte, and bcrypt "
            "would ignore the rest; choose another password",
            op->name);
    memcpy(hashed ? op->hash_text : op->hash.password, text.data, text.len);
    op->has_hash = op->has_hash || hashed;
    op->has_password = op->has_password || !hashed;
    return BASE_OK;
}

static int parse_option(struct role_op *op, const struct cql_property *p)
{
    bool is_true =
        p->value->text.len && (p->value->text.data[0] == 't' || p->value->text.data[0] == 'T');
    if (base_slice_equal(p->name, BASE_SLICE_LIT("password")))
        return parse_password(op, p->value->text, false);
    if (base_slice_equal(p->name, BASE_SLICE_LIT("hashed password")))
        return parse_password(op, p->value->text, true);
    if (base_slice_equal(p->name, BASE_SLICE_LIT("superuser"))) {
        op->has_superuser = true;
        op->superuser = is_true;
        return BASE_OK;
    }
    if (base_slice_equal(p->name, BASE_SLICE_LIT("login"))) {
        op->has_login = true;
        op->login = is_true;
        return BASE_OK;
    }
    if (p->value->kind == CQL_TERM_WORD) /* ACCESS TO ALL DATACENTERS is always the case */
        return BASE_OK;
    return base_slice_equal(p->name, BASE_SLICE_LIT("options"))
               ? set_invalid_error(op, "CassandraRoleManager doesn't support OPTIONS")
               : set_invalid_error(
                     op,
                     "ACCESS %s is not supported: every role can access all data centres from "
                     "any address",
                     base_slice_equal(p->name, BASE_SLICE_LIT("access")) ? "TO DATACENTERS"
                                                                         : "FROM CIDRS");
}

static int parse_statement(struct role_op *op)
{
    const struct cql_statement *s = op->admin->statement;
    struct base_slice name = s->target.name;
    if (name.len == 0)
        return set_invalid_error(op, "Role name can't be an empty string");
    if (name.len > NODEI_ROLE_LEN_MAX || memchr(name.data, 0, name.len))
        return set_invalid_error(
            op, "a role name must be at most %d bytes long and must not contain a NUL byte",
            NODEI_ROLE_LEN_MAX);
    memcpy(op->name, name.data, name.len);
    for (const struct cql_property *p = s->properties; p;
         p = p->next) { /* The grammar allows each option once, and only one form of password. */
        int rc = parse_option(op, p);
        if (rc != BASE_OK)
            return rc;
    }
    if (kind_of(op) == CQL_ALTER_ROLE && !s->properties && !s->role.user)
        return set_invalid_error(op, "ALTER [ROLE|USER] can't be empty");
    return BASE_OK;
}

/* Executes a role or user statement. Returns CQL_DONE, or CQL_PENDING if admin->ready will be
 * called. */
static enum cql_progress execute_role_statement(struct nodei_client *client,
                                                struct cql_admin *admin)
{
    struct nodei_auth *auth = nodei_auth(client->node);
    if (cql_statement_kind(admin->statement) == CQL_LIST_ROLES)
        return nodei_roles_list(client, admin);
    struct role_op *op = auth ? calloc(1, sizeof *op) : NULL;
    if (!op) {
        admin->rc = base_err_no_memory(&admin->err, NULL);
        return CQL_DONE;
    }
    auth->users++;
    op->client = client;
    op->node = client->node;
    op->admin = admin;
    int rc = check_not_closing(op);
    if (rc == BASE_OK)
        rc = parse_statement(op);
    if (rc != BASE_OK)
        return finish_op(op, rc);
    return op->has_password ? hash_password(op) : read_own_role(op);
}

const struct nodei_authorizer nodei_roles_authorizer = {authorize_read, authorize_write,
                                                        authorize_ddl, execute_role_statement};
