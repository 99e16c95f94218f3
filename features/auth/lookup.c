/* Reads one role from system_auth.roles, with fewer replicas if no quorum responds.
 *
 * Roles are written at QUORUM. A read is called conclusive if it must have seen every such write.
 * The default superuser (cassandra) exists with its default password for as long as it has no row,
 * so wrongly concluding that it has no row would enable that password. */
#include <stdio.h>
#include <string.h>

#include "base/consistency.h"
#include "features/auth/auth_private.h"
#include "replication/replication.h"
#include "ring/members.h"

static bool is_true(struct base_slice value)
{
    return value.len == 1 && value.data[0];
}

bool authi_role_name_is_valid(struct base_slice name)
{
    return name.len && name.len <= AUTH_ROLE_LEN_MAX && !memchr(name.data, 0, name.len);
}

void authi_role_decode(const char *name, const struct base_slice *values, struct authi_role *role)
{
    enum { CAN_LOGIN, IS_SUPERUSER, HASH, LOGIN_WRITETIME, LOGIN_TTL }; /* AUTHI_ROLE_COLUMNS */
    bool is_default_name = strcmp(name, AUTHI_DEFAULT_ROLE) == 0;
    *role = (struct authi_role){.exists = values != NULL};
    if (values) {
        role->can_login = is_true(values[CAN_LOGIN]);
        role->is_superuser = is_true(values[IS_SUPERUSER]);
        if (values[HASH].len && values[HASH].len <= AUTHI_HASH_LEN_MAX)
            memcpy(role->hash, values[HASH].data, values[HASH].len);
        if (values[LOGIN_WRITETIME].len == sizeof(int64_t))
            role->login_since_us = (int64_t)base_get_be64(values[LOGIN_WRITETIME].data);
        role->login_expires = values[LOGIN_TTL].len > 0;
        if (strcmp(role->hash, AUTHI_DROPPED_HASH) == 0)
            *role = (struct authi_role){0};
    } else if (is_default_name) {
        *role = (struct authi_role){.exists = true,
                                    .can_login = true,
                                    .is_superuser = true,
                                    .hash = AUTHI_DEFAULT_HASH,
                                    .login_since_us = AUTHI_LOGIN_SINCE_NO_ROW};
    }

    role->has_row = values != NULL;
    role->is_default = is_default_name && strcmp(role->hash, AUTHI_DEFAULT_HASH) == 0;
}

static enum cql_progress start_read(struct authi_lookup *lookup, int consistency);

static const struct ring_placement *get_auth_placement(struct repl *repl)
{
    return repl_placement(repl, BASE_SLICE_LIT("system_auth"));
}

static bool has_other_dcs(struct node *node)
{
    const struct ring_placement *placement = get_auth_placement(node->cluster->repl);
    return placement && placement->per_dc && placement->dc_count > 1;
}

/* Returns the consistency level that reads exactly half of the replicas, such as one of two equal
 * data centres. Half is no quorum, but it overlaps every quorum, so the read is conclusive. With a
 * single replica the level is ONE. Returns 0 if there is no such level, or if ranges of system_auth
 * are moving between nodes. */
static int find_half_replicas_level(struct node *node)
{
    static const int levels[] = {
        [1] = BASE_CL_ONE, [2] = BASE_CL_ONE, [4] = BASE_CL_TWO, [6] = BASE_CL_THREE};
    struct repl *repl = node->cluster->repl;
    const struct ring_placement *placement = get_auth_placement(repl);
    return placement && placement->rf_total < BASE_COUNT(levels) &&
                   !ring_find_keyspace_moves(repl_ring(repl), BASE_SLICE_LIT("system_auth"))
               ? levels[placement->rf_total]
               : 0;
}

/* A read at ONE from a rolled-back replica could revive dropped roles, passwords and grants. */
static bool may_read_at_one(struct node *node, bool has_old_copy)
{
    return !has_old_copy && !repl_is_rolled_back(node->cluster->repl);
}

int authi_find_fallback_level(struct node *node, int failed, bool may_be_local, bool has_old_copy)
{
    const int half = failed == BASE_CL_QUORUM ? find_half_replicas_level(node) : 0;
    if (half && (half != BASE_CL_ONE || may_read_at_one(node, has_old_copy)))
        return half;

    return may_be_local && has_other_dcs(node) && failed != BASE_CL_LOCAL_QUORUM &&
                   failed != BASE_CL_ONE
               ? BASE_CL_LOCAL_QUORUM
               : 0;
}

/* Returns the consistency level of the next read, given the result of the last one, or 0 if the
 * lookup is complete. The first read is at QUORUM.
 * - If a quorum has no row of the default superuser, ALL follows. A change of its password may have
 *   failed after reaching only a minority of the replicas. Reading all of them finds that row, so
 *   that the default password does not come back. If the read at ALL is unavailable or times out,
 *   the quorum's result stands.
 * - If another level is unavailable or times out, a lower one follows: that of
 *   authi_find_fallback_level() if there is one, and otherwise ONE. A replica that was
 *   rolled back rules out ONE, which could revive dropped roles and old passwords. */
static int choose_next_level(const struct authi_lookup *lookup, int rc, bool found)
{
    if (rc == BASE_OK)
        return lookup->read_consistency == BASE_CL_QUORUM && !found &&
                       strcmp(lookup->name, AUTHI_DEFAULT_ROLE) == 0
                   ? BASE_CL_ALL
                   : 0;
    if ((rc != BASE_E_UNAVAILABLE && rc != BASE_E_TIMEOUT) ||
        lookup->read_consistency == BASE_CL_ALL || lookup->read_consistency == BASE_CL_ONE)
        return 0;

    const bool has_old_copy = lookup->query.outcome.has_rolled_back_replica;
    const int fallback =
        authi_find_fallback_level(lookup->node, lookup->read_consistency, true, has_old_copy);
    return fallback || !may_read_at_one(lookup->node, has_old_copy) ? fallback : BASE_CL_ONE;
}

/* Processes the result of a read, and starts the next read if choose_next_level() asks for one. A
 * read is conclusive if it must have seen every write that reached a quorum. An inconclusive read
 * that finds the default superuser with its default password fails, because it may have missed a
 * change of that password. */
static enum cql_progress handle_read_result(struct authi_lookup *lookup)
{
    memset(lookup->row, 0, sizeof lookup->row);
    const size_t count = lookup->has_ids ? AUTHI_ROW_COLUMN_COUNT : AUTHI_ID_AT;
    int rc = lookup->query.rc;
    bool found = rc == BASE_OK && node_async_next_row(&lookup->query, lookup->row, count);
    int next_consistency = rc == BASE_E_STALE && ++lookup->stale_count <= AUTHI_STALE_RETRIES_MAX
                               ? lookup->read_consistency
                               : choose_next_level(lookup, rc, found);

    lookup->err = lookup->query.err;
    lookup->is_conclusive =
        lookup->read_consistency == BASE_CL_ONE
            ? rc == BASE_OK && find_half_replicas_level(lookup->node) == BASE_CL_ONE
            : lookup->read_consistency != BASE_CL_LOCAL_QUORUM;

    authi_role_decode(lookup->name, found ? lookup->row + 1 : NULL, &lookup->role);
    if (rc == BASE_OK && lookup->role.is_default && !lookup->is_conclusive)
        rc = base_err_set(&lookup->err, BASE_E_UNAVAILABLE,
                          "cannot look up the role: too few replicas of system_auth are up");
    else if ((rc == BASE_E_NOTFOUND && !lookup->has_ids) || /* a new cluster has no table yet */
             (lookup->read_consistency == BASE_CL_ALL &&
              (rc == BASE_E_UNAVAILABLE || rc == BASE_E_TIMEOUT)))
        rc = BASE_OK;

    lookup->rc = rc;
    lookup->has_grants = lookup->has_grants && lookup->grants_query.rc == BASE_OK;
    if (next_consistency || !lookup->keeps_row)
        authi_lookup_end(lookup);
    return next_consistency ? start_read(lookup, next_consistency) : CQL_DONE;
}

static void on_query_done(struct node_async *query)
{
    struct authi_lookup *lookup = query->ctx;
    if (--lookup->pending_count == 0 && handle_read_result(lookup) == CQL_DONE)
        lookup->done(lookup);
}

static enum cql_progress start_read(struct authi_lookup *lookup, int consistency)
{
    const struct cql_value values[] = {node_value_text(lookup->name)};
    lookup->read_consistency = consistency;
    if (consistency != BASE_CL_ALL) /* the quorum's result may stand */
        lookup->read_ns = net_loop_now(lookup->node->cluster->loop).ns;

    /* A read at ONE yields no grants, so it is no reason to give up early on a slow quorum. */
    const bool is_last_resort =
        consistency == BASE_CL_ONE ||
        (consistency != BASE_CL_ALL && node_auth_has_permissions(lookup->node) &&
         !authi_find_fallback_level(lookup->node, consistency, true, false));
    lookup->query.read_timeout_ns = is_last_resort ? 0 : AUTHI_FALLBACK_TIMEOUT_NS;
    lookup->grants_query.read_timeout_ns = lookup->query.read_timeout_ns;

    lookup->has_ids = lookup->keeps_row && authi_directory_uses_ids(lookup->node);
    const char *text = lookup->has_ids ? AUTHI_SELECT_NEW_ROLES " WHERE role = ?"
                                       : AUTHI_SELECT_OLD_ROLES " WHERE role = ?";
    lookup->pending_count =
        node_async_start(&lookup->query, lookup->node, text, values, 1, consistency) == CQL_PENDING;

    /* The role may turn out to need no grants, but a second trip across the world costs more. */
    lookup->has_grants =
        lookup->has_ids && consistency != BASE_CL_ALL && has_other_dcs(lookup->node);
    if (lookup->has_grants)
        lookup->pending_count += node_async_start(&lookup->grants_query, lookup->node,
                                                  AUTHI_SELECT_GRANTS " WHERE role = ?", values, 1,
                                                  consistency) == CQL_PENDING;
    return lookup->pending_count ? CQL_PENDING : handle_read_result(lookup);
}

void authi_lookup_end(struct authi_lookup *lookup)
{
    node_async_end(&lookup->query);
    node_async_end(&lookup->grants_query);
}

enum cql_progress authi_lookup_start(struct authi_lookup *lookup, struct node *node,
                                     const char *name)
{
    snprintf(lookup->name, sizeof lookup->name, "%s", name);
    if (!name[0]) { /* An empty partition key cannot be read, and no role has it. */
        lookup->rc = BASE_OK;
        lookup->is_conclusive = true;
        lookup->read_ns = net_loop_now(node->cluster->loop).ns;
        authi_role_decode(name, NULL, &lookup->role);
        return CQL_DONE;
    }
    lookup->node = node;
    lookup->stale_count = 0;
    lookup->query.done = lookup->grants_query.done = on_query_done;
    lookup->query.ctx = lookup->grants_query.ctx = lookup;
    return start_read(lookup, BASE_CL_QUORUM);
}
