/* The nodetool commands that change membership (decommission, removenode and assassinate), and the
 * exclusion of a member from repair. They only change the target topology; replication/streaming/
 * then moves the data. */
#include <unistd.h>

#include "features/admin/admin.h"
#include "features/admin/admin_private.h"
#include "features/admin/render/render.h"
#include "model/schema/change.h"
#include "node/backend/backend.h"
#include "node/cluster/service.h"
#include "replication/replication.h"
#include "ring/members.h"

#define DRY_RUN_OPTION "--dry-run" /* decommission shares the parser, but not this option */
enum { TRIES_MAX = 50, POLL_US = 20 * 1000 };
/* A decommission outlasts the restart of a member that it needs, if that takes up to 10 seconds. */
enum { BLOCKED_POLLS_MAX = 500 };

int admini_read_ring(struct admini_call *call)
{
    BASE_TRY(admini_read_cluster(call));
    if (!call->cluster.ring)
        return base_err_set(call->err, BASE_E_INVALID,
                            "this node is standalone and does not belong to a cluster");
    return BASE_OK;
}

/* Returns the keyspace's replication factor in `dc`, or in the whole cluster for SimpleStrategy.
 * Returns 0 for LocalStrategy and EverywhereStrategy, and on failure. */
static unsigned get_replication_factor(const struct admini_snapshot *snapshot,
                                       const struct model_keyspace *keyspace, struct base_slice dc)
{
    struct ring_placement *placement;
    unsigned rf = 0;
    if (ring_placement_new(snapshot->ring, keyspace->name, &keyspace->replication,
                           snapshot->members[0].host_id, &placement, NULL) != BASE_OK)
        return 0;
    if (!base_slice_equal(model_options_get(&keyspace->replication, "class"),
                          BASE_SLICE_LIT("LocalStrategy")) &&
        !base_slice_equal(model_options_get(&keyspace->replication, "class"),
                          BASE_SLICE_LIT("EverywhereStrategy")))
        rf = ring_placement_rf(placement, dc);
    ring_placement_release(placement);
    return rf;
}

/* Returns true if the keyspace holds no rows of a user, so that their loss prevents no removal. */
static bool is_loss_tolerated(const struct model_keyspace *keyspace)
{
    return model_keyspace_is_diagnostic(keyspace->name) ||
           (keyspace->grows && base_slice_equal(keyspace->name, BASE_SLICE_LIT("system_auth")));
}

/* Returns the number of members that can still hold the keyspace's replicas for `dc` without the
 * `lost` ones. */
static unsigned count_remaining(const struct ring_state *ring,
                                const struct model_keyspace *keyspace, struct base_slice dc,
                                const struct base_uuid *lost, size_t lost_count)
{
    const bool is_simple = base_slice_equal(model_options_get(&keyspace->replication, "class"),
                                            BASE_SLICE_LIT("SimpleStrategy"));
    unsigned count = 0;
    for (const struct ring_member *m = ring->members; m < ring->members + ring->member_count; m++)
        count += m->token_count && !base_uuids_contain(lost, lost_count, m->host_id) &&
                 (is_simple || base_slice_equal(m->dc, dc));
    return count;
}

void admini_put_lowered_factors(struct admini_call *call, const struct base_uuid *lost,
                                size_t lost_count, struct base_buf *text)
{
    const struct ring_state *ring = call->cluster.ring;
    for (size_t k = 0; k < call->schema->keyspace_count; k++) {
        const struct model_keyspace *keyspace = &call->schema->keyspaces[k];
        if (!keyspace->grows || (is_loss_tolerated(keyspace) && !node_auth_is_required(call->node)))
            continue;

        for (size_t i = 0; i < lost_count; i++) {
            const int member = ring_member_find(ring, lost[i]);
            if (member < 0 || ring->members[member].state == RING_MEMBER_JOINING)
                continue;

            const struct base_slice dc = ring->members[member].dc;
            const unsigned rf = get_replication_factor(&call->cluster, keyspace, dc),
                           remaining = count_remaining(ring, keyspace, dc, lost, lost_count);
            if (remaining < rf) {
                base_buf_addf(text, "\nthe replication factor of keyspace %.*s falls from %u to %u",
                              BASE_SLICE_ARG(keyspace->name), rf, remaining);
                break;
            }
        }
    }
}

/* What the removal of a member may do to the keyspaces without an error. */
enum consent { KEEP_REPLICAS, KEEP_FACTORS, ACCEPT_ALL };

/* Returns BASE_E_INVALID if removing the member would lower a replication factor that follows the
 * size of the cluster, or leave a keyspace with fewer members than its fixed factor. */
static int check_enough_replicas(struct admini_call *call, struct base_uuid host_id,
                                 enum consent consent)
{
    const int member = ring_member_find(call->cluster.ring, host_id);
    if (member < 0 || consent == ACCEPT_ALL)
        return BASE_OK;

    const struct base_slice dc = call->cluster.ring->members[member].dc;
    for (size_t k = 0; consent == KEEP_REPLICAS && k < call->schema->keyspace_count; k++) {
        const struct model_keyspace *keyspace = &call->schema->keyspaces[k];
        const unsigned rf = get_replication_factor(&call->cluster, keyspace, dc),
                       remaining = count_remaining(call->cluster.ring, keyspace, dc, &host_id, 1);
        if (remaining < rf && !is_loss_tolerated(keyspace) && !keyspace->grows)
            return base_err_set(
                call->err, BASE_E_INVALID,
                "keyspace %.*s requires %u replicas, but only %u members would remain to hold "
                "them; add a node, run ALTER KEYSPACE, or use --force",
                BASE_SLICE_ARG(keyspace->name), rf, remaining);
    }

    struct base_buf text;
    base_buf_init_in_arena(&text, &call->arena, 1 << 20);
    admini_put_lowered_factors(call, &host_id, 1, &text);
    BASE_TRY(base_err_explain(call->err, base_buf_end(&text), "count the replicas"));
    return text.len ? base_err_set(call->err, BASE_E_INVALID,
                                   "too few members would remain; add a node first, or use --force "
                                   "to accept that:%.*s",
                                   BASE_SLICE_ARG(base_buf_view(&text)))
                    : BASE_OK;
}

/* Proposes a topology change at the current epoch. Retries if another change is committed first,
 * for at most TRIES_MAX attempts. Each attempt checks the replicas again, because the other change
 * may have removed a member. Replaces call->cluster. */
static int propose_topology_change(struct admini_call *call, enum ring_change_kind kind,
                                   struct base_uuid host_id, enum consent consent)
{
    const struct ring_change what = {.kind = kind, .host_id = host_id};
    struct base_buf bytes;
    base_buf_init_in_arena(&bytes, &call->arena, 4096);
    if (ring_change_encode(&what, &bytes) != BASE_OK)
        return base_err_no_memory(call->err, "membership change");
    for (int tries = 0; tries < TRIES_MAX; tries++) {
        BASE_TRY(admini_read_ring(call));
        BASE_TRY(check_enough_replicas(call, host_id, consent));
        struct model_change change = {.kind = MODEL_CHANGE_TOPOLOGY,
                                      .expected_epoch = call->cluster.epoch,
                                      .topology = base_buf_view(&bytes)};
        int rc = call->node->backend->change(call->node, &change, call->err);
        if (rc != BASE_E_STALE)
            return rc;
        usleep(POLL_US);
    }
    return BASE_E_STALE;
}

/* Sets the error `ctx` if the decommission waits for a member that is down. Runs on the loop. */
static void describe_blocker(void *ctx, struct repl *repl)
{
    const int member = repl_find_decommission_blocker(repl);
    if (member >= 0)
        base_err_set(ctx, BASE_E_UNAVAILABLE,
                     "the decommission waits for %.*s, which is down; keep this node running, and "
                     "it leaves once you start that member or remove it with `ringlet removenode`",
                     BASE_SLICE_ARG(repl_ring(repl)->members[member].address));
}

/* Blocks until the member has left the ring, which happens once its data has reached the new
 * replicas. Returns BASE_E_CLOSED if this node is drained first, because a shutdown waits for
 * running commands, and UNAVAILABLE if a member that it needs stays down. */
static int wait_until_removed(struct admini_call *call, struct base_uuid host_id)
{
    for (unsigned blocked_polls = 0;;) {
        BASE_TRY(admini_read_ring(call));
        if (ring_member_find(call->cluster.ring, host_id) < 0)
            return BASE_OK;
        if (call->cluster.stage == REPL_DRAINED)
            return base_err_set(call->err, BASE_E_CLOSED,
                                "this node was drained or stopped before it had left the cluster; "
                                "it continues to leave when it is started again");

        struct base_err blocker = {0};
        BASE_TRY(node_run_on_loop(call->node, describe_blocker, &blocker, call->err));
        blocked_polls = base_err_code(&blocker) ? blocked_polls + 1 : 0;
        if (blocked_polls > BLOCKED_POLLS_MAX)
            return base_err_set(call->err, BASE_E_UNAVAILABLE, "%s", blocker.text);
        usleep(POLL_US);
    }
}

/* Parses [--force], and also ADDRESS and [--dry-run] if `name` is not NULL. Rejects any other
 * argument, because removing a member is irreversible. */
static int parse_arguments(struct admini_call *call, const char **name, bool *force,
                           bool *is_dry_run)
{
    *force = false;
    for (size_t i = 0; i < call->arg_count; i++) {
        const char *word = call->args[i];
        if (name && strcmp(word, DRY_RUN_OPTION) == 0) {
            *is_dry_run = true;
            continue;
        }

        bool is_force = admini_is_option(word, "-f", "--force");
        if (!is_force && (!name || *name || *word == '-' || !*word))
            return base_err_set(
                call->err, BASE_E_SYNTAX,
                name ? "unexpected argument \"%s\": expected one address or host id"
                     : "unexpected argument \"%s\": decommission applies to this node; for another "
                       "node, run `ringlet --host HOST decommission`",
                word);
        *force |= is_force;
        if (!is_force)
            *name = word;
    }
    return name && !*name
               ? base_err_set(
                     call->err, BASE_E_SYNTAX,
                     "no member specified; see `ringlet status` for addresses and host ids")
               : BASE_OK;
}

int admini_decommission(struct admini_call *call)
{
    struct base_uuid self = call->node->identity.host_id;
    bool force;
    BASE_TRY(parse_arguments(call, NULL, &force, NULL));
    BASE_TRY(admini_read_ring(call));
    int member = ring_member_find(call->cluster.ring, self);
    if (member < 0)
        return base_err_set(call->err, BASE_E_INVALID, "this node is not a member of the cluster");

    struct base_buf text;
    base_buf_init_in_arena(&text, &call->arena, 1 << 20);
    base_buf_add_str(&text, "this node has left the cluster and is shutting down");
    admini_put_lowered_factors(call, &self, 1, &text);
    BASE_TRY(base_err_explain(call->err, base_buf_end(&text), "count the replicas"));
    admini_put_slice(call, "result", base_buf_view(&text));

    if (call->cluster.ring->members[member].state != RING_MEMBER_LEAVING)
        BASE_TRY(propose_topology_change(call, RING_CHANGE_LEAVE, self,
                                         force ? ACCEPT_ALL : KEEP_REPLICAS));
    return wait_until_removed(call, self);
}

/* Initializes `text` with a line for each kind of data that is lost if the member `m` is removed,
 * or else excluded from repair. An excluded member keeps the rows that have no other replica.
 * Without `has_consent`, returns INVALID if a user's rows lose their last replica, or writes that a
 * quorum has acknowledged. */
static int check_loss(struct admini_call *call, const struct admini_member *m, const char *name,
                      bool is_removal, bool has_consent, struct base_buf *text)
{
    bool needs_consent = false;
    base_buf_init_in_arena(text, &call->arena, 1 << 20);
    for (size_t k = 0; k < call->schema->keyspace_count; k++) {
        const struct model_keyspace *keyspace = &call->schema->keyspaces[k];
        const struct admini_loss loss =
            admini_estimate_loss(&call->cluster, keyspace, &m->host_id, 1);
        char levels[64];
        if (is_loss_tolerated(keyspace))
            continue;

        if (is_removal && loss.share > 0)
            base_buf_addf(text, "\n%.1f%% of the rows of keyspace %.*s have no other replica",
                          100 * loss.share, BASE_SLICE_ARG(keyspace->name));
        if (loss.one)
            base_buf_addf(text,
                          "\nwrites to keyspace %.*s that only this node has acknowledged, at %s%s",
                          BASE_SLICE_ARG(keyspace->name), admini_format_levels(loss, levels),
                          loss.needs_repair ? ADMINI_REPAIR_ADVICE : "");
        needs_consent |=
            (is_removal && loss.share > 0) || loss.quorum || loss.local_quorum || loss.needs_repair;
    }

    BASE_TRY(base_err_explain(call->err, base_buf_end(text), "estimate the loss"));
    if (!needs_consent || has_consent)
        return BASE_OK;
    return base_err_set(call->err, BASE_E_INVALID,
                        "this data would be lost with %s; restart or decommission that node, "
                        "or use --force:%.*s",
                        name, BASE_SLICE_ARG(base_buf_view(text)));
}

int admini_exclude_from_repair(struct admini_call *call, const char *name, bool force)
{
    BASE_TRY(admini_read_ring(call));
    int member = ring_member_find_by_name(call->cluster.ring, name);
    if (member < 0)
        return base_err_set(call->err, BASE_E_NOTFOUND,
                            "--without: %s is not a member of the cluster", name);
    const struct admini_member *m = &call->cluster.members[call->cluster.ring_to_sorted[member]];
    if (m->info.alive)
        return base_err_set(call->err, BASE_E_INVALID,
                            "--without: %s is up and cannot be excluded from repair", name);
    if (m->excluded)
        return BASE_OK;

    struct base_buf loss;
    BASE_TRY(check_loss(call, m, name, false, force, &loss));
    return propose_topology_change(call, RING_CHANGE_EXCLUDE, m->host_id, ACCEPT_ALL);
}

/* Removes the member that the arguments name. `is_assassinate` selects assassinate, which skips the
 * checks for liveness and for fixed replication factors. */
static int remove_member(struct admini_call *call, bool is_assassinate)
{
    const char *name = NULL;
    bool force;
    bool is_dry_run = false;
    BASE_TRY(parse_arguments(call, &name, &force, &is_dry_run));
    if (!is_assassinate && strcmp(name, "status") == 0)
        return base_err_set(call->err, BASE_E_SYNTAX,
                            "status does not accept --force or --dry-run");
    BASE_TRY(admini_read_ring(call));
    int member = ring_member_find_by_name(call->cluster.ring, name);
    if (member < 0)
        return base_err_set(call->err, BASE_E_NOTFOUND,
                            "%s is not a member of the cluster; see `ringlet status`", name);
    const struct admini_member *m = &call->cluster.members[call->cluster.ring_to_sorted[member]];
    if (!is_assassinate && m->info.alive)
        return base_err_set(call->err, BASE_E_INVALID,
                            "cannot remove %s: it is up; run `ringlet decommission` on it to "
                            "stream its rows to other members",
                            name);

    struct base_buf loss, text;
    BASE_TRY(check_loss(call, m, name, true, force || is_dry_run, &loss));

    base_buf_init_in_arena(&text, &call->arena, 2 << 20);
    if (is_dry_run)
        base_buf_addf(&text, "removing %s loses %s", name, loss.len ? "this data:" : "no data");
    else
        base_buf_addf(&text,
                      "the node has been removed from the cluster; other members take over its "
                      "ranges (see netstats)%s",
                      loss.len ? ". This data is lost:" : "");
    base_buf_add_slice(&text, base_buf_view(&loss));
    admini_put_lowered_factors(call, &m->host_id, 1, &text);
    BASE_TRY(base_err_explain(call->err, base_buf_end(&text), "remove a member"));
    admini_put_slice(call, "result", base_buf_view(&text));

    if (is_dry_run)
        return BASE_OK;
    return propose_topology_change(call, RING_CHANGE_REMOVE, m->host_id,
                                   force            ? ACCEPT_ALL
                                   : is_assassinate ? KEEP_FACTORS
                                                    : KEEP_REPLICAS);
}

/* Returns true if the member with this ring index has yet to stream a range that is short of
 * replicas. A member that is excluded from repair only fetches its own ranges again. */
static bool is_restoring_replicas(const struct ring_state *ring, size_t member)
{
    for (size_t g = 0; !ring->members[member].excluded && g < ring->moves_count; g++)
        for (size_t i = 0; i < ring->moves[g].count; i++) {
            const struct ring_move *move = &ring->moves[g].moves[i];
            if ((move->to.count > move->from.count || move->from.lost) &&
                ring_set_has(&move->lacking, (int)member))
                return true;
        }
    return false;
}

/* Writes the members that have yet to take over ranges. The ring drops a removed member at once, so
 * the missing replicas are the only trace of a removal. */
static int put_removal_status(struct admini_call *call)
{
    BASE_TRY(admini_read_ring(call));
    base_json_open_array(&call->json, "waiting_for");
    for (size_t i = 0; i < call->cluster.ring->member_count; i++)
        if (is_restoring_replicas(call->cluster.ring, i))
            base_json_string(&call->json, NULL, call->cluster.ring->members[i].address);
    base_json_close_array(&call->json);
    return BASE_OK;
}

int admini_removenode(struct admini_call *call)
{
    return admin_changes_state("removenode", call->args, call->arg_count)
               ? remove_member(call, false)
               : put_removal_status(call);
}

void admini_show_removenode(struct admini_renderer *l, struct base_slice json)
{
    const struct base_slice members = base_json_member(json, "waiting_for");
    if (!members.len) {
        admini_show_result(l, json);
    } else if (base_slice_equal(members, BASE_SLICE_LIT("[]"))) {
        admini_put(l, "RemovalStatus: No token removals in process.\n");
    } else {
        admini_put(
            l, "RemovalStatus: Restoring replicas. Waiting for replication confirmation from [");
        size_t count = 0;
        ADMINI_FOREACH (l, address, members) {
            admini_put(l, "%s/", count++ ? "," : "");
            admini_put_scalar(l, address.value);
        }
        admini_put(l, "].\n");
    }
}

int admini_assassinate(struct admini_call *call)
{
    return remove_member(call, true);
}
