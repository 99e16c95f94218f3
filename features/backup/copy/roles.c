/* Copies roles with their password hashes, memberships and grants (README.md, Roles). It uses
 * statements rather than the rows of system_auth, whose layout differs between servers, and which
 * on Ringlet may hold grants that no longer apply. */
#include "cql/auth/permission.h"
#include "cql/cql.h"
#include "features/backup/copy/copy_private.h"
#include "node/query/verdicts.h"

#define SELECT_ROLES "SELECT role, can_login, is_superuser, salted_hash FROM system_auth.roles"
enum { NAME, LOGIN, SUPERUSER, HASH, ROLE_WIDTH };

struct role_copy {
    const struct backup_copy_job *job;
    struct base_arena arena;
    struct base_buf text; /* the statement that is being built */
    /* The roles of both sides. The name of a role that is not copied is erased from `source`. */
    struct node_rows source, target;
    struct base_err *err;
};

void backupi_copy_name_roles(const struct backup_copy_job *job, struct base_arena *arena)
{
    struct node_rows roles;
    struct base_err why = {0};
    const int rc =
        node_fetch_rows(job->from.session, "LIST ROLES", job->consistency, 1, arena, &roles, &why);

    /* A directory and a server without logins refuse the statement. Every cluster has the default
     * superuser. */
    if (rc != BASE_OK && rc != BASE_E_INVALID && rc != BASE_E_UNAUTHORIZED)
        job->notify("warning: roles are not copied, and cannot be listed: %s\n", why.text);
    if (!roles.count ||
        (roles.count == 1 && base_slice_equal(*roles.cells, BASE_SLICE_LIT("cassandra"))))
        return;

    job->notify("warning: roles are not copied without --roles; this login can see");
    for (size_t i = 0; i < roles.count; i++)
        job->notify(" %.*s%s", BASE_SLICE_ARG(roles.cells[i]), i + 1 < roles.count ? "," : "\n");
}

/* Ends the statement in c->text with `tail`, runs it, and empties the buffer. */
static int run(struct role_copy *c, const struct backup_copy_side *side, const char *tail,
               size_t width, struct node_rows *out)
{
    base_buf_add_slice(&c->text, base_slice(tail, strlen(tail) + 1));
    BASE_TRY(base_err_explain(c->err, base_buf_end(&c->text), "build a statement"));
    c->text.len = 0;
    return node_fetch_rows(side->session, (const char *)c->text.data, c->job->consistency, width,
                           &c->arena, out, c->err);
}

static void put_name(struct role_copy *c, const char *before, struct base_slice name)
{
    base_buf_add_str(&c->text, before);
    base_buf_record(&c->text, cql_put_identifier(name, &c->text));
}

static struct base_slice *find_role(const struct node_rows *roles, struct base_slice name)
{
    for (size_t i = 0; name.len && i < roles->count; i++)
        if (base_slice_equal(roles->cells[i * ROLE_WIDTH], name))
            return &roles->cells[i * ROLE_WIDTH];
    return NULL;
}

static bool is_true(struct base_slice value)
{
    return value.len && value.data[0];
}

/* Removes the variant from a bcrypt hash, and returns false for any other hash. The variants are
 * equivalent for passwords in UTF-8, and Cassandra accepts only the first. */
static bool take_variant(struct base_slice *hash)
{
    return base_slice_take_prefix(hash, "$2a$") || base_slice_take_prefix(hash, "$2b$") ||
           base_slice_take_prefix(hash, "$2y$");
}

static int omit_role(struct role_copy *c, struct base_slice *role, const char *reason)
{
    c->job->notify("warning: role %.*s and its grants are not copied: %s\n",
                   BASE_SLICE_ARG(role[NAME]), reason);
    role[NAME].len = 0;
    return BASE_OK;
}

/* Omits the roles for which `query` returns a set that is not empty. A server without such
 * restrictions lacks the table. */
static int omit_restricted(struct role_copy *c, const char *query)
{
    struct node_rows rows = {0};
    const int rc = run(c, &c->job->from, query, 2, &rows);
    for (size_t i = 0; i < rows.count; i++) {
        struct base_slice *role = find_role(&c->source, rows.cells[2 * i]);
        if (role && rows.cells[2 * i + 1].len > sizeof(int32_t))
            omit_role(c, role, "it would lose its restriction to data centres or addresses");
    }
    return rc == BASE_E_INVALID ? BASE_OK : rc;
}

static int create_role(struct role_copy *c, struct base_slice *role)
{
    struct base_slice *found = find_role(&c->target, role[NAME]), hash = role[HASH];
    if (hash.len && (!take_variant(&hash) || !hash.len || memchr(hash.data, '\'', hash.len)))
        return omit_role(c, role, "its password is the default one, or is not hashed with bcrypt");

    if (found) {
        (void)take_variant(&found[HASH]);
        if (is_true(found[LOGIN]) == is_true(role[LOGIN]) && base_slice_equal(found[HASH], hash) &&
            is_true(found[SUPERUSER]) == is_true(role[SUPERUSER]))
            return BASE_OK;
        return omit_role(c, role, "the target has it with another password hash or other options");
    }

    if (base_slice_equal(role[NAME], BASE_SLICE_LIT("cassandra"))) /* It exists without a row. */
        return omit_role(c, role, "the target has its own default superuser");

    put_name(c, "CREATE ROLE ", role[NAME]);
    base_buf_addf(&c->text, " WITH LOGIN = %s AND SUPERUSER = %s",
                  is_true(role[LOGIN]) ? "true" : "false",
                  is_true(role[SUPERUSER]) ? "true" : "false");
    if (hash.len)
        base_buf_addf(&c->text, " AND HASHED PASSWORD = '$2a$%.*s'", BASE_SLICE_ARG(hash));
    const int rc = run(c, &c->job->to, "", 0, &(struct node_rows){0});
    return rc == BASE_OK ? rc : base_err_wrap(c->err, rc, "%.*s", BASE_SLICE_ARG(role[NAME]));
}

/* Grants `member` the copied roles that it has at the source and lacks at the target. */
static int copy_memberships(struct role_copy *c, struct base_slice member)
{
    struct node_rows wanted, held;
    put_name(c, "LIST ROLES OF ", member);
    BASE_TRY(run(c, &c->job->from, " NORECURSIVE", 1, &wanted));

    for (const struct base_slice *role = wanted.cells; wanted.count--; role++) {
        if (base_slice_equal(*role, member) || !find_role(&c->source, *role))
            continue;

        /* A server refuses to grant a role that is already inherited. */
        put_name(c, "LIST ROLES OF ", member);
        BASE_TRY(run(c, &c->job->to, "", ROLE_WIDTH, &held));
        if (find_role(&held, *role))
            continue;
        put_name(c, "GRANT ", *role);
        put_name(c, " TO ", member);
        BASE_TRY(run(c, &c->job->to, "", 0, &held));
    }
    return BASE_OK;
}

/* Appends a resource that LIST PERMISSIONS shows as `text`, such as "<table shop.items>". Returns
 * false for functions, MBeans, and the roles, keyspaces and tables that are not copied. */
static bool put_resource(struct role_copy *c, struct base_slice text)
{
    struct base_slice table = {0};
    const uint8_t *dot;
    text.len -= text.len > 0;

    if (base_slice_equal(text, BASE_SLICE_LIT("<all keyspaces")) ||
        base_slice_equal(text, BASE_SLICE_LIT("<all roles"))) {
        base_buf_add_slice(&c->text, base_slice(text.data + 1, text.len - 1));
        return true;
    } else if (base_slice_take_prefix(&text, "<role ")) {
        put_name(c, "ROLE ", text);
        return find_role(&c->source, text);
    } else if (base_slice_take_prefix(&text, "<keyspace ")) {
        put_name(c, "KEYSPACE ", text);
    } else if (base_slice_take_prefix(&text, "<all tables in ")) {
        put_name(c, "ALL TABLES IN KEYSPACE ", text);
    } else if (base_slice_take_prefix(&text, "<table ") &&
               (dot = memchr(text.data, '.', text.len))) {
        table = base_slice(dot + 1, text.len - (size_t)(dot + 1 - text.data));
        text.len -= table.len + 1;
        put_name(c, "TABLE ", text);
        put_name(c, ".", table);
    } else {
        return false;
    }
    return cql_keyspace_is_system(text) || (backupi_copy_is_named(&c->job->names, text, table) &&
                                            !backupi_copy_is_skipped(c->job, text, table));
}

/* Copies a row of LIST PERMISSIONS, or reports why the target cannot have it. */
static int copy_grant(struct role_copy *c, const struct base_slice *row)
{
    struct base_slice limit = row[3];
    const bool is_limited = base_slice_take_prefix(&limit, "MODIFY WHERE ");
    const unsigned permission = is_limited ? CQL_PERMISSION_MODIFY : cql_permission_find(row[3]);

    base_buf_addf(&c->text, "GRANT %s ON ", permission ? cql_permission_get_name(permission) : "");
    const bool is_copied = permission && put_resource(c, row[2]);
    put_name(c, " TO ", row[0]);
    if (is_limited)
        base_buf_addf(&c->text, " WHERE %.*s", BASE_SLICE_ARG(limit));

    const int rc = is_copied ? run(c, &c->job->to, "", 0, &(struct node_rows){0}) : BASE_E_INVALID;
    base_buf_reset(&c->text);
    if (rc != BASE_E_INVALID && rc != BASE_E_SYNTAX)
        return rc;
    c->job->notify("warning: the grant of %.*s on %.*s to %.*s is not copied: %s\n",
                   BASE_SLICE_ARG(row[3]), BASE_SLICE_ARG(row[2]), BASE_SLICE_ARG(row[0]),
                   is_copied ? base_err_text(c->err) : "the copy does not include it");
    return BASE_OK;
}

static int copy_roles(struct role_copy *c)
{
    const struct backup_copy_side *from = &c->job->from;
    struct node_rows grants;
    size_t count = 0;
    BASE_TRY(run(c, from, SELECT_ROLES, ROLE_WIDTH, &c->source));
    BASE_TRY(run(c, &c->job->to, SELECT_ROLES, ROLE_WIDTH, &c->target));
    BASE_TRY(omit_restricted(c, "SELECT role, dcs FROM system_auth.network_permissions"));
    BASE_TRY(omit_restricted(c, "SELECT role, cidr_groups FROM system_auth.cidr_permissions"));

    /* LIST fails on a server without an authorizer. */
    BASE_TRY(run(c, from, "SELECT role FROM system_auth.role_permissions LIMIT 1", 1, &grants));
    if (grants.count)
        BASE_TRY(run(c, from, "LIST ALL PERMISSIONS", 4, &grants));

    struct base_slice *roles = c->source.cells, *end = roles + c->source.count * ROLE_WIDTH;
    for (struct base_slice *role = roles; role < end; role += ROLE_WIDTH) {
        if (role[NAME].len)
            BASE_TRY(create_role(c, role));
        count += role[NAME].len > 0;
    }
    for (const struct base_slice *role = roles; role < end; role += ROLE_WIDTH)
        if (role[NAME].len)
            BASE_TRY(copy_memberships(c, role[NAME]));
    for (const struct base_slice *row = grants.cells; grants.count--; row += 4)
        if (find_role(&c->source, row[0]))
            BASE_TRY(copy_grant(c, row));

    c->job->notify("copied %zu of %zu roles\n", count, c->source.count);
    base_err_clear(c->err);
    return BASE_OK;
}

int backupi_copy_roles(const struct backup_copy_job *job, struct base_err *err)
{
    struct role_copy c = {.job = job, .err = err};
    base_arena_init(&c.arena);
    base_buf_init_in_arena(&c.text, &c.arena, 1u << 20);
    const int rc = copy_roles(&c);
    base_arena_fini(&c.arena);
    return rc == BASE_OK
               ? rc
               : base_err_wrap(err, rc, "copy roles, which needs a superuser of both clusters");
}
