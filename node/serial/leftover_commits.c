/* Completes the commits that a node without peers had in progress when it left its directory
 * (node/backend/backend.h). A standalone store does not run Paxos. Without this step, it would show
 * such a commit in part, and the next node would apply the rest on top of later writes.
 *
 * The writes keep their timestamps, and the accepted values are discarded after them, so an
 * interrupted attempt can be repeated. */
#include "lsm/lsm.h"
#include "model/row/mutation.h"
#include "node/backend/backends.h"
#include "node/client.h"
#include "node/core/core.h"
#include "replication/core/offline.h"

static int read_internal(void *ctx, size_t node, const struct model_read *cmd,
                         struct model_source **out, struct base_err *err)
{
    const struct node_session *session = ctx;
    (void)node;
    return lsm_read(lsm_table_find(session->node->store, cmd->table_id), cmd, false, NULL, 0, NULL,
                    out, err);
}

static bool is_replica(void *ctx, size_t node, const struct model_table *table, int64_t token)
{
    (void)ctx, (void)node, (void)table, (void)token;
    return true;
}

static int apply(void *session, const struct model_table *table, struct base_slice mutation,
                 struct base_err *err)
{
    const struct model_write spec = {
        .mutations = mutation, .mutation_count = 1, .keeps_timestamps = true};
    const struct node_write_request write = {table, &spec, .durable = true};
    return nodei_backend_local.write(session, &write, err);
}

static int discard(void *session, struct base_slice mutations, size_t count, struct base_err *err)
{
    return nodei_store_write(session, mutations, count, true, err);
}

int nodei_complete_leftover_commits(struct node *node, struct base_err *err)
{
    struct node_session *session;
    BASE_TRY(node_session_internal_new(node, &session, err));
    session->opens_store = true;

    const struct repl_offline self = {.schema = node->schema,
                                      .now_s = node_now_s(node),
                                      .dcs = &BASE_SLICE_LIT(""),
                                      .node_count = 1,
                                      .read = read_internal,
                                      .is_replica = is_replica,
                                      .apply = apply,
                                      .discard = discard,
                                      .ctx = session};
    const int rc = repl_offline_complete_paxos(&self, err);

    node_session_internal_free(session);

    /* Only an open store can be scrubbed. A later start completes what the scrub has kept. */
    if (rc == BASE_E_CORRUPT && node->settings.commitlog_salvage) {
        base_err_clear(err);
        return BASE_OK;
    }

    const char *remedy =
        rc == BASE_E_CORRUPT ? " (`ringlet scrub --yes --data DIR` gives them up)" : "";
    return rc == BASE_OK ? rc
                         : base_err_wrap(err, rc, "complete the last commits of a node%s", remedy);
}
