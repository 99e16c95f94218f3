/* Removes the grants and memberships that refer to dropped objects. They have no effect, so this
 * only keeps system_auth tidy and small. A sweep follows every DROP of a keyspace, table, view or
 * role on the loop. It examines all rows, so it also removes what a failed sweep, a crash or a DROP
 * by other means has left behind.
 *
 * Invariants:
 *  1. An entry is compared with roles that were read after it, and with a schema that is at least
 *     as new as the entry. An object that is missing there has been dropped.
 *  2. An entry is removed only if it has not changed since it was read. */
#include "base/consistency.h"
#include "base/log.h"
#include "features/auth/auth_private.h"
#include "node/client.h"

/* The statement waits for this many removals. The others are made in the background. */
enum { AWAITED_REMOVALS_MAX = 100 };

struct sweep {
    struct node *node;
    struct cql_admin *admin; /* NULL once the statement has been answered */
    bool pending;            /* CQL_PENDING was returned */
    struct authi_directory_read entries, later_roles;
    unsigned reads_started;
    size_t next; /* counts through the grants and then the roles of `entries` */
    size_t removal_count;
    struct node_async query;
    int rc;
    struct base_err err;
};

static void answer_statement(struct sweep *s)
{
    struct cql_admin *admin = s->admin;
    s->admin = NULL;
    if (admin && s->pending)
        admin->ready(admin);
}

static void end_removal(struct sweep *s)
{
    if (s->query.rc != BASE_OK)
        s->rc = base_err_set(&s->err, s->query.rc, "%s", s->query.err.text);
    node_async_end(&s->query);
    if (++s->removal_count >= AWAITED_REMOVALS_MAX && s->pending)
        answer_statement(s);
}

static enum cql_progress sweep_grant(struct sweep *s, const struct authi_stored_grant *grant)
{
    struct model_schema *schema = node_schema(s->node);
    const enum authi_grant_state state =
        authi_grant_get_state(&s->entries.directory, grant, schema);
    model_schema_release(schema);
    if (state != AUTHI_GRANT_STALE)
        return CQL_DONE;
    if (authi_grant_start_delete(&s->query, s->node, grant) == CQL_PENDING)
        return CQL_PENDING;
    end_removal(s);
    return CQL_DONE;
}

static enum cql_progress sweep_memberships(struct sweep *s, const struct authi_stored_role *member)
{
    enum cql_progress progress = CQL_DONE;
    BASE_AUTO_BUF(names, SIZE_MAX);
    BASE_AUTO_BUF(ids, SIZE_MAX);
    struct base_slice name;

    for (struct base_reader in = authi_set_open(member->member_of);
         s->rc == BASE_OK && authi_set_next(&in, &name);) {
        const struct authi_stored_role *role =
            authi_directory_find_granted(&s->later_roles.directory, member, name);
        if (role &&
            (authi_set_add(&names, name) != BASE_OK ||
             authi_set_add(&ids, base_slice(role->id.bytes, sizeof role->id.bytes)) != BASE_OK))
            s->rc = base_err_no_memory(&s->err, NULL);
    }

    if (s->rc == BASE_OK &&
        (names.len < member->member_of.len || ids.len < member->member_of_ids.len)) {
        const struct cql_value values[] = {authi_value_or_null(base_buf_view(&names)),
                                           authi_value_or_null(base_buf_view(&ids)),
                                           authi_value_or_null(member->name),
                                           node_value(member->id.bytes, sizeof member->id.bytes),
                                           authi_value_or_null(member->member_of_ids)};
        progress = node_async_start(&s->query, s->node,
                                    "UPDATE system_auth.roles SET member_of = ?, member_of_ids = ? "
                                    "WHERE role = ? IF id = ? AND member_of_ids = ?",
                                    values, BASE_COUNT(values), BASE_CL_QUORUM);
        if (progress == CQL_DONE)
            end_removal(s);
    }

    return progress;
}

/* Returns true if the sweep has work left and nothing has failed. */
static bool can_continue(struct sweep *s)
{
    const struct authi_directory *entries = &s->entries.directory;
    const struct authi_directory_read *failed =
        s->entries.rc != BASE_OK ? &s->entries : &s->later_roles;
    if (s->rc == BASE_OK && failed->rc != BASE_OK)
        s->rc = base_err_set(&s->err, failed->rc, "%s", failed->err.text);
    if (s->rc == BASE_OK)
        s->rc = authi_check_running(s->node, &s->err);
    return s->rc == BASE_OK &&
           (s->reads_started < 2 || s->next < entries->grant_count + entries->role_count);
}

static enum cql_progress take_step(struct sweep *s)
{
    const struct authi_directory *entries = &s->entries.directory;
    if (s->reads_started < 2)
        return authi_directory_read_start(s->reads_started++ ? &s->later_roles : &s->entries,
                                          s->node);
    const size_t at = s->next++;
    return at < entries->grant_count
               ? sweep_grant(s, &entries->grants[at])
               : sweep_memberships(s, &entries->roles[at - entries->grant_count]);
}

static enum cql_progress run(struct sweep *s)
{
    while (can_continue(s)) {
        if (take_step(s) == CQL_PENDING) {
            s->pending = true;
            return CQL_PENDING;
        }
    }

    if (s->rc != BASE_OK)
        base_log_of(
            BASE_LOG_OF_node, s->node->log, BASE_LOG_WARN,
            "cannot remove the grants on dropped objects, which have no effect; the next DROP "
            "will try again: %s",
            s->err.text);

    authi_directory_fini(&s->entries.directory);
    authi_directory_fini(&s->later_roles.directory);
    authi_get_state(s->node->cluster)->users--;
    answer_statement(s);
    free(s);
    return CQL_DONE;
}

static void on_entries_read(struct authi_directory_read *read)
{
    (void)run(BASE_CONTAINER(read, struct sweep, entries));
}

static void on_later_roles_read(struct authi_directory_read *read)
{
    (void)run(BASE_CONTAINER(read, struct sweep, later_roles));
}

static void on_removal_done(struct node_async *query)
{
    struct sweep *s = BASE_CONTAINER(query, struct sweep, query);
    end_removal(s);
    (void)run(s);
}

enum cql_progress authi_sweep_start(struct node *node, struct cql_admin *admin)
{
    struct model_schema *schema = node_schema(node);
    const bool has_grants = !node_ignores_permissions(node) && authi_directory_has_ids(schema);
    model_schema_release(schema);
    struct authi_state *auth = has_grants ? authi_open_state(node) : NULL;
    struct sweep *s = auth ? calloc(1, sizeof *s) : NULL;
    if (!s)
        return CQL_DONE;
    auth->users++;
    s->node = node;
    s->admin = admin;
    s->entries.reads_grants = true;
    s->entries.done = on_entries_read;
    s->later_roles.done = on_later_roles_read;
    s->query.done = on_removal_done;
    return run(s);
}
