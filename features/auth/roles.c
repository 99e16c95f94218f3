/* CREATE, ALTER and DROP of roles and users, which are rows of system_auth.roles.
 *
 * A statement hashes its password, reads the client's own role again, checks the client's rights,
 * reads the role that it names, and writes. The hash comes first because it can wait for seconds,
 * during which the result of a check would become stale. cql/auth/requirements.c has the rules that
 * do not depend on stored roles.
 *
 * Invariants:
 *  1. `ready` is called only after CQL_PENDING was returned (op->pending).
 *  2. ALTER writes only the columns that it changes, so it cannot undo a concurrent change.
 *  3. Every write is a lightweight transaction, whose timestamps are raised above the stored ones.
 *     A statement that succeeds has therefore taken effect (docs/design/access.md). */
#include <stdio.h>
#include <string.h>

#include "base/consistency.h"
#include "cql/auth/requirements.h"
#include "cql/cql.h"
#include "features/auth/auth_private.h"
#include "node/client.h"
#include "node/query/statements.h"

/* The maximum number of attempts if other clients concurrently create or drop the role. */
enum { ATTEMPTS_MAX = 3 };

/* The state of one CREATE, ALTER or DROP statement. `name` is the role that it names. */
struct role_op {
    struct node_client *client;
    struct node *node;
    struct cql_admin *admin;
    struct base_err *err; /* that of `admin` */
    enum cql_statement_kind kind;
    char name[AUTH_ROLE_LEN_MAX + 1];
    /* The options of the statement. */
    bool has_password, has_hash, has_superuser, has_login, superuser, login;
    char hash_text[AUTHI_HASH_LEN_MAX + 1]; /* the value of HASHED PASSWORD */
    bool pending;                           /* CQL_PENDING was returned */
    int attempts;                           /* conditional writes that were not applied */
    struct auth_role_wait own_role_wait;    /* waits for the read of the client's own role */
    /* Reads what the client's role inherits if the client is a superuser, and otherwise what the
     * named role inherits. */
    struct authi_directory_read inherited;
    bool has_read_named_role;
    /* The ID of the named role for which the client was authorized, or that a new role gets. It is
     * zero if there is none. */
    struct base_uuid id;
    char text[320];             /* the statement of `query` */
    struct authi_lookup lookup; /* reads the named role */
    struct authi_hash hash;
    struct node_async query; /* writes the named role */
};

/* Frees `op`, and calls `ready` if the statement was pending and `progress` of its last step is
 * CQL_DONE. Otherwise that step will call it. */
static enum cql_progress end_op(struct role_op *op, enum cql_progress progress)
{
    struct cql_admin *admin = op->admin;
    const bool pending = op->pending;
    authi_directory_fini(&op->inherited.directory);
    authi_get_state(op->node->cluster)->users--;
    explicit_bzero(op, sizeof *op);
    free(op);
    if (pending && progress == CQL_DONE)
        admin->ready(admin);
    return progress;
}

static enum cql_progress finish_op(struct role_op *op, int rc)
{
    op->admin->rc = rc;
    return end_op(op, CQL_DONE);
}

/* Finishes a statement whose write has been applied. */
static enum cql_progress finish_written(struct role_op *op)
{
    const struct cql_resource role = {
        .kind = CQL_RESOURCE_ROLE, .name = base_slice_str(op->name), .id = op->id};
    op->admin->rc = BASE_OK;
    if (op->kind != CQL_CREATE_ROLE)
        authi_warn_of_isolated_dc(op->node, op->admin);
    return end_op(op, op->kind == CQL_CREATE_ROLE
                          ? authi_grant_to_creator(op->client, op->admin, &role)
                      : op->kind == CQL_DROP_ROLE ? authi_sweep_start(op->node, op->admin)
                                                  : CQL_DONE);
}

static enum cql_progress mark_pending(struct role_op *op)
{
    op->pending = true;
    return CQL_PENDING;
}

/* Writing. */

static enum cql_progress start_attempt(struct role_op *op);

/* Starts again with the authorization, because the role has changed since it was read. */
static enum cql_progress retry(struct role_op *op)
{
    if (++op->attempts < ATTEMPTS_MAX)
        return start_attempt(op);
    return finish_op(
        op,
        base_err_set(op->err, BASE_E_INVALID,
                     "cannot change role %s: another client is creating or dropping it; try again",
                     op->name));
}

static enum cql_progress handle_write_result(struct role_op *op)
{
    struct base_err *err = op->err;
    const int rc = op->query.rc;
    const bool was_applied = node_async_was_applied(&op->query);
    if (rc == BASE_E_INVALID)
        base_err_set(err, rc, "cannot change role %s in system_auth.roles: %s", op->name,
                     op->query.err.text);
    else if (rc != BASE_OK && rc != BASE_E_STALE)
        base_err_set(err, rc, "%s", op->query.err.text);
    op->admin->outcome = op->query.outcome;
    node_async_end(&op->query);
    authi_role_invalidate(op->node, base_slice_str(op->name));
    if (rc != BASE_OK && rc != BASE_E_STALE)
        return finish_op(op, rc);
    return was_applied ? finish_written(op) : retry(op);
}

static void on_write_done(struct node_async *query)
{
    (void)handle_write_result(BASE_CONTAINER(query, struct role_op, query));
}

/* Runs op->text. */
static enum cql_progress write_values(struct role_op *op, const struct cql_value *values,
                                      size_t count)
{
    op->query.done = on_write_done;
    return node_async_start(&op->query, op->node, op->text, values, count, BASE_CL_QUORUM) ==
                   CQL_PENDING
               ? mark_pending(op)
               : handle_write_result(op);
}

enum { ID_TEXT_SIZE = 37, CONDITION_SIZE = ID_TEXT_SIZE + 8 };

/* Writes and returns the condition that the row is that of the role that was authorized. */
static const char *format_condition(const struct role_op *op, char text[CONDITION_SIZE])
{
    if (op->kind == CQL_CREATE_ROLE || model_uuid_is_zero(op->id))
        return "EXISTS";
    base_uuid_print(op->id, stpcpy(text, "id = "));
    return text;
}

/* Writes the three columns of the role with a lightweight transaction: an UPDATE if the lookup
 * found a row, and otherwise an INSERT. The write is not applied if another client has created or
 * dropped the row since. If the table has IDs, CREATE and DROP also end the grants and memberships
 * that the row had, by replacing its ID. */
static enum cql_progress write_columns(struct role_op *op, struct cql_value login,
                                       struct cql_value superuser, struct cql_value hash)
{
    const struct cql_value values[] = {login, superuser, hash, node_value_text(op->name)};
    struct model_schema *schema = node_schema(op->node);
    const bool replaces_id = op->kind != CQL_ALTER_ROLE && authi_directory_has_ids(schema);
    char id[ID_TEXT_SIZE] = "null", condition[CONDITION_SIZE];
    model_schema_release(schema);

    if (replaces_id && op->kind == CQL_CREATE_ROLE) {
        op->id = node_uuid_v4(node_get_random(op->node));
        base_uuid_print(op->id, id);
    }

    if (op->lookup.role.has_row)
        snprintf(
            op->text, sizeof op->text,
            "UPDATE system_auth.roles SET can_login = ?, is_superuser = ?, salted_hash = ?%s%s "
            "WHERE role = ? IF %s",
            replaces_id ? ", member_of = null, member_of_ids = null, id = " : "",
            replaces_id ? id : "", format_condition(op, condition));
    else
        snprintf(
            op->text, sizeof op->text,
            "INSERT INTO system_auth.roles (can_login, is_superuser, salted_hash, role%s) VALUES "
            "(?, ?, ?, ?%s%s) IF NOT EXISTS",
            replaces_id ? ", id" : "", replaces_id ? ", " : "", replaces_id ? id : "");
    return write_values(op, values, BASE_COUNT(values));
}

/* ALTER leaves the columns that the statement does not change. CREATE writes all of them, and so
 * does the first ALTER of the default superuser, which has no row yet. */
static enum cql_progress write_role(struct role_op *op)
{
    const struct authi_role *role = &op->lookup.role;
    const struct cql_value unset = {.state = CQL_VALUE_UNSET};
    struct cql_value login = unset, superuser = unset, hash = unset;
    if (op->kind == CQL_CREATE_ROLE) {
        login = node_value_bool(op->admin->statement->role.user);
        superuser = node_value_bool(false);
        hash = (struct cql_value){.state = CQL_VALUE_NULL};
    } else if (role->login_since_us == AUTHI_LOGIN_SINCE_NO_ROW) {
        login = superuser = node_value_bool(true);
        hash = node_value_text(AUTHI_DEFAULT_HASH);
    }

    /* Logins compare the write time of can_login to detect that their role was disabled in between,
     * so any write of that column ends them. LOGIN = true is therefore not written if the role is
     * known to have it already, without a TTL. */
    const bool keeps_login = role->can_login && !role->login_expires && op->lookup.is_conclusive;
    if (op->has_login && !(op->login && keeps_login))
        login = node_value_bool(op->login);

    if (op->has_superuser)
        superuser = node_value_bool(op->superuser);
    if (op->has_hash || op->has_password)
        hash = node_value_text(op->has_hash ? op->hash_text : op->hash.new_hash);
    return write_columns(op, login, superuser, hash);
}

static bool drops_default_role(const struct role_op *op)
{
    return op->kind == CQL_DROP_ROLE && strcmp(op->name, AUTHI_DEFAULT_ROLE) == 0;
}

/* Deletes the role's row. The default superuser gets a placeholder row instead, because it exists
 * implicitly when it has no row. */
static enum cql_progress write_drop(struct role_op *op)
{
    const struct cql_value name = node_value_text(op->name);
    char condition[CONDITION_SIZE];
    if (drops_default_role(op))
        return write_columns(op, node_value_bool(false), node_value_bool(false),
                             node_value_text(AUTHI_DROPPED_HASH));
    snprintf(op->text, sizeof op->text, "DELETE FROM system_auth.roles WHERE role = ? IF %s",
             format_condition(op, condition));
    return write_values(op, &name, 1);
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
    const struct authi_role *role = &op->lookup.role;
    bool conditional = op->admin->statement->conditional;
    bool create = op->kind == CQL_CREATE_ROLE;
    *must_write = role->exists != create;

    if (!*must_write && conditional) {
        /* DROP ROLE IF EXISTS normally has nothing to write here. But a dropped default superuser
         * is represented by a placeholder row, and if that row was given a TTL, the role and its
         * default password would return when it expires. The placeholder is therefore written
         * again. */
        *must_write = drops_default_role(op);
        return BASE_OK;
    }

    if (!*must_write && create)
        return base_err_set(op->err, BASE_E_INVALID, "%s already exists", op->name);
    if (!*must_write)
        return base_err_set(
            op->err, BASE_E_INVALID,
            op->kind == CQL_ALTER_ROLE ? "Role %s doesn't exist" : "%s doesn't exist", op->name);
    if (op->kind == CQL_DROP_ROLE && is_own_role(op))
        return base_err_set(op->err, BASE_E_INVALID, "Cannot DROP primary role for current login");
    return BASE_OK;
}

static bool is_superuser(const struct role_op *op)
{
    return auth_principal_get_rights(op->client->principal) == AUTH_RIGHTS_SUPERUSER;
}

/* Checks what a client that is no superuser does to an existing role other than its own. A role
 * that can set a superuser's password is a superuser, so the permissions on such a role do not
 * count. */
static int check_other_role(struct role_op *op)
{
    const struct auth_principal *principal = op->client->principal;
    if (!op->has_read_named_role) /* The client has been demoted during the statement. */
        return authi_deny_role_statement(principal, op->err);
    if (!authi_directory_mark(&op->inherited.directory, base_slice_str(op->name)))
        return BASE_OK;
    return authi_require_superuser(principal,
                                   op->kind == CQL_DROP_ROLE
                                       ? "Only superusers can drop a role with superuser status"
                                       : "Only superusers can alter a role with superuser status",
                                   op->err);
}

/* Returns BASE_E_UNAUTHORIZED unless the client may run the statement. The messages match
 * Cassandra's where it has one. */
static int authorize_statement(struct role_op *op)
{
    const struct auth_principal *principal = op->client->principal;
    struct authi_directory *inherited = &op->inherited.directory;
    struct base_err *err = op->err;
    const struct cql_context no_schema = {0};
    const bool alter = op->kind == CQL_ALTER_ROLE;
    if (!principal)
        return BASE_OK;

    (void)authi_directory_mark(inherited, base_slice_str(principal->role));
    if (alter && op->has_superuser &&
        (is_own_role(op) || authi_directory_get_level(inherited, base_slice_str(op->name))))
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "You aren't allowed to alter your own superuser status or that of a "
                            "role granted to you");

    BASE_TRY(authi_authorize_again(principal, op->admin->statement, &no_schema, inherited, err));
    if (is_superuser(op))
        return BASE_OK;

    /* Every login attempt computes bcrypt at the cost of the role's stored hash, even with a wrong
     * password. An ordinary role that stored an expensive hash could therefore delay all logins, so
     * only a superuser may exceed the default cost. */
    if (op->has_hash &&
        authi_hash_get_cost(base_slice_str(op->hash_text)) > AUTHI_HASH_COST_DEFAULT)
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "cannot set the password of role %s: only a superuser may set a hash "
                            "with a cost above %d; use a lower cost, or PASSWORD",
                            op->name, AUTHI_HASH_COST_DEFAULT);

    if (alter && is_own_role(op) && op->has_login)
        return authi_require_superuser(principal, "You aren't allowed to alter LOGIN", err);
    return op->kind == CQL_CREATE_ROLE || is_own_role(op) ? BASE_OK : check_other_role(op);
}

/* The steps of a statement, from the last to the first. */

/* Checks the role that was read against the statement, and starts the write if one is needed. */
static enum cql_progress handle_lookup_result(struct role_op *op)
{
    bool must_write = false;
    int rc = op->lookup.rc;
    if (rc != BASE_OK)
        base_err_set(op->err, rc, "%s", op->lookup.err.text);
    else
        rc = authi_check_running(op->node, op->err);
    if (rc == BASE_OK)
        rc = check_exists(op, &must_write);
    if (rc != BASE_OK || !must_write)
        return finish_op(op, rc);

    if (op->has_read_named_role && op->lookup.role.exists) {
        const struct authi_stored_role *authorized =
            authi_directory_find(&op->inherited.directory, base_slice_str(op->name));
        if (!authorized || authorized->login_since_us != op->lookup.role.login_since_us)
            return retry(op);
        op->id = authorized->id;
    }

    return op->kind == CQL_DROP_ROLE ? write_drop(op) : write_role(op);
}

static void on_lookup_done(struct authi_lookup *lookup)
{
    (void)handle_lookup_result(BASE_CONTAINER(lookup, struct role_op, lookup));
}

static enum cql_progress authorize_and_look_up(struct role_op *op)
{
    int rc = authi_check_running(op->node, op->err);
    if (rc == BASE_OK && op->inherited.rc != BASE_OK) {
        rc = base_err_set(op->err, op->inherited.rc, "%s", op->inherited.err.text);
        op->admin->outcome = op->inherited.outcome;
    }
    if (rc == BASE_OK)
        rc = authorize_statement(op);
    if (rc != BASE_OK)
        return finish_op(op, rc);
    op->lookup.done = on_lookup_done;
    return authi_lookup_start(&op->lookup, op->node, op->name) == CQL_PENDING
               ? mark_pending(op)
               : handle_lookup_result(op);
}

static void on_inherited_read(struct authi_directory_read *read)
{
    (void)authorize_and_look_up(BASE_CONTAINER(read, struct role_op, inherited));
}

/* Reads the memberships that authorize_statement() needs, if any. */
static enum cql_progress start_attempt(struct role_op *op)
{
    const struct auth_principal *principal = op->client->principal;
    op->has_read_named_role = false;
    op->id = (struct base_uuid){{0}};
    if (!principal || !node_auth_has_permissions(op->node) || op->kind == CQL_CREATE_ROLE ||
        is_own_role(op) || (is_superuser(op) && !op->has_superuser))
        return authorize_and_look_up(op);
    op->has_read_named_role = !is_superuser(op);
    op->inherited.names[0] = base_slice_str(is_superuser(op) ? principal->role : op->name);
    op->inherited.name_count = 1;
    op->inherited.follows_memberships = true;
    op->inherited.done = on_inherited_read;
    return authi_directory_read_start(&op->inherited, op->node) == CQL_PENDING
               ? mark_pending(op)
               : authorize_and_look_up(op);
}

static void on_own_role_read(struct auth_role_wait *own_role_wait)
{
    (void)start_attempt(BASE_CONTAINER(own_role_wait, struct role_op, own_role_wait));
}

static enum cql_progress read_own_role(struct role_op *op)
{
    op->own_role_wait.done = on_own_role_read;
    return authi_principal_refresh(op->client->principal, &op->own_role_wait) == CQL_PENDING
               ? mark_pending(op)
               : start_attempt(op);
}

static void on_password_hashed(struct authi_hash *hash)
{
    struct role_op *op = BASE_CONTAINER(hash, struct role_op, hash);
    BASE_ASSERT(op->pending);
    if (hash->rc != BASE_OK)
        (void)finish_op(op, base_err_set(op->err, hash->rc, "cannot hash the password: %s",
                                         base_err_describe(hash->rc)));
    else
        (void)read_own_role(op);
}

/* Parsing. */

/* Validates the value of PASSWORD, or of HASHED PASSWORD if `hashed` is set, and stores it in
 * `op`. */
static int parse_password(struct role_op *op, struct base_slice text, bool hashed)
{
    if (hashed && !authi_hash_is_valid(text))
        return base_err_set(op->err, BASE_E_INVALID,
                            "Invalid hashed password value. Please use jBcrypt.");
    if (text.len == 0)
        return base_err_set(op->err, BASE_E_INVALID,
                            "cannot set the password of role %s: it is empty, and a login needs a "
                            "password; choose one, or set LOGIN = false to disable the role",
                            op->name);
    if (text.len > AUTHI_PASSWORD_LEN_MAX)
        return base_err_set(
            op->err, BASE_E_INVALID,
            "cannot set the password of role %s: it is longer than %d bytes, and bcrypt "
            "would ignore the rest; choose a shorter password",
            op->name, AUTHI_PASSWORD_LEN_MAX);
    if (memchr(text.data, 0, text.len))
        return base_err_set(
            op->err, BASE_E_INVALID,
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
    const struct base_slice text = p->value->text;
    const bool is_true = text.len && (text.data[0] == 't' || text.data[0] == 'T');
    if (base_slice_equal(p->name, BASE_SLICE_LIT("password")))
        return parse_password(op, text, false);
    if (base_slice_equal(p->name, BASE_SLICE_LIT("hashed password")))
        return parse_password(op, text, true);

    if (base_slice_equal(p->name, BASE_SLICE_LIT("superuser"))) {
        op->has_superuser = true;
        op->superuser = is_true;
    } else if (base_slice_equal(p->name, BASE_SLICE_LIT("login"))) {
        op->has_login = true;
        op->login = is_true;
    } else {
        return cql_check_role_option(p, op->err);
    }
    return BASE_OK;
}

static int parse_statement(struct role_op *op)
{
    const struct cql_statement *s = op->admin->statement;
    struct base_slice name = s->target.name;

    if (name.len == 0)
        return base_err_set(op->err, BASE_E_INVALID, "Role name can't be an empty string");
    if (!authi_role_name_is_valid(name))
        return base_err_set(
            op->err, BASE_E_INVALID,
            "a role name must be at most %d bytes long and must not contain a NUL byte",
            AUTH_ROLE_LEN_MAX);

    memcpy(op->name, name.data, name.len);

    /* The grammar allows each option once, and only one form of password. */
    for (const struct cql_property *p = s->properties; p; p = p->next)
        BASE_TRY(parse_option(op, p));

    if (op->kind == CQL_ALTER_ROLE && !s->properties && !s->role.user)
        return base_err_set(op->err, BASE_E_INVALID, "ALTER [ROLE|USER] can't be empty");
    return BASE_OK;
}

enum cql_progress authi_roles_change(struct node_client *client, struct cql_admin *admin)
{
    struct role_op *op = calloc(1, sizeof *op);
    if (!op) {
        admin->rc = base_err_no_memory(&admin->err, NULL);
        return CQL_DONE;
    }

    authi_get_state(client->node->cluster)->users++;
    op->client = client;
    op->node = client->node;
    op->admin = admin;
    op->err = &admin->err;
    op->kind = cql_statement_kind(admin->statement);

    int rc = authi_check_running(op->node, op->err);
    if (rc == BASE_OK)
        rc = parse_statement(op);
    if (rc != BASE_OK)
        return finish_op(op, rc);

    if (!op->has_password)
        return read_own_role(op);
    op->hash.creates_hash = true;
    op->hash.client = client->principal ? client->principal->role : "";
    op->hash.done = on_password_hashed;
    authi_hash_start(op->node, &op->hash);
    return mark_pending(op);
}
