/* The recover command. When a majority of the metadata log's voters is permanently lost, quorum
 * recovery lets the surviving members continue without them
 * (replication/metadata/quorum_recovery.c). This file starts the recovery and reports the data that
 * is lost. */
#include <stdlib.h>

#include "features/admin/admin_private.h"
#include "features/admin/render/render.h"
#include "model/schema/database.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "node/cluster/service.h"
#include "node/os/latch.h"
#include "replication/replication.h"

enum { NAMED_HOSTS_MAX = 256 };

struct recover_call {
    struct repl_quorum_recovery quorum_recovery;
    /* the host ids from the command line: the members expected to be lost */
    struct base_uuid named_hosts[NAMED_HOSTS_MAX];
    struct node_latch done; /* the event loop counts it down when the recovery has ended */
};

/* The data loss report. */

/* Writes the share of the keyspace's rows that are lost, and the consistency levels at which
 * acknowledged writes may be lost. */
static void put_keyspace_loss(struct admini_call *call, const struct model_keyspace *keyspace,
                              const struct repl_quorum_recovery *quorum_recovery)
{
    char levels[64];
    struct admini_loss loss = admini_estimate_loss(&call->cluster, keyspace, quorum_recovery->lost,
                                                   quorum_recovery->lost_count);
    base_json_open_object(&call->json, NULL);
    admini_put_slice(call, "name", keyspace->name);
    admini_put_double(call, "rows_lost", loss.share);
    admini_put_str(call, "writes_at_risk", admini_format_levels(loss, levels));
    admini_put_bool(call, "needs_repair", loss.needs_repair);
    base_json_close_object(&call->json);
}

/* Writes the result. call->cluster is the membership before the recovery. "done" is false after a
 * dry run. */
static int put_result(struct admini_call *call, const struct repl_quorum_recovery *quorum_recovery)
{
    admini_put_bool(call, "done", !quorum_recovery->dry);
    admini_put_u64(call, "epoch", call->cluster.epoch);

    for (int lost = 0; lost < 2; lost++) {
        base_json_open_array(&call->json, lost ? "lost" : "living");
        for (size_t i = 0; i < call->cluster.member_count; i++) {
            const struct admini_member *m = &call->cluster.members[i];
            if (base_uuids_contain(quorum_recovery->lost, quorum_recovery->lost_count,
                                   m->host_id) != lost)
                continue;
            base_json_open_object(&call->json, NULL);
            admini_put_slice(call, "address", m->address);
            admini_put_slice(call, "dc", m->dc);
            admini_put_uuid(call, "host_id", m->host_id);
            base_json_close_object(&call->json);
        }
        base_json_close_array(&call->json);
    }

    base_json_open_array(&call->json, "keyspaces");
    for (size_t i = 0; i < call->schema->keyspace_count; i++)
        put_keyspace_loss(call, &call->schema->keyspaces[i], quorum_recovery);
    base_json_close_array(&call->json);

    struct base_buf text;
    base_buf_init_in_arena(&text, &call->arena, 1 << 20);
    admini_put_lowered_factors(call, quorum_recovery->lost, quorum_recovery->lost_count, &text);
    admini_put_slice(call, "lowered_factors", base_buf_view(&text));
    return base_err_explain(call->err, base_buf_end(&text), "count the replicas");
}

/* The command. */

static int parse_arguments(struct admini_call *call, struct recover_call *r)
{
    r->quorum_recovery.dry = true;
    r->quorum_recovery.expected = r->named_hosts;
    for (size_t i = 0; i < call->arg_count; i++) {
        if (strcmp(call->args[i], "--yes") == 0)
            r->quorum_recovery.dry = false;
        else if (r->quorum_recovery.expected_count == NAMED_HOSTS_MAX)
            return base_err_set(call->err, BASE_E_LIMIT, "too many host ids (limit %d)",
                                NAMED_HOSTS_MAX);
        else if (!base_uuid_parse(base_slice_str(call->args[i]),
                                  &r->named_hosts[r->quorum_recovery.expected_count++]))
            return base_err_set(call->err, BASE_E_SYNTAX, "%s is not a valid host id",
                                call->args[i]);
    }
    return BASE_OK;
}

static void on_recovery_done(struct repl_quorum_recovery *quorum_recovery)
{
    node_latch_count_down(&((struct recover_call *)quorum_recovery->ctx)->done, 1);
}

static void start_recovery(void *ctx, struct repl *repl)
{
    repl_quorum_recovery_start(repl, &((struct recover_call *)ctx)->quorum_recovery);
}

/* Marks the replicated databases, so that `status` warns of each until it has been checked. */
static int mark_databases(struct admini_call *call)
{
    for (size_t i = 0; i < call->schema->keyspace_count; i++) {
        const struct base_slice name = call->schema->keyspaces[i].name;
        char text[256], summary[1024];
        struct base_buf result = base_buf_fixed(summary, sizeof summary);
        snprintf(text, sizeof text,
                 "ALTER TABLE IF EXISTS \"%.*s\"." MODEL_DATABASE_HEAD
                 " WITH comment = '" MODEL_DATABASE_UNCHECKED "'",
                 BASE_SLICE_ARG(name));

        const int rc = model_schema_table(call->schema, name, BASE_SLICE_LIT(MODEL_DATABASE_HEAD))
                           ? node_cql(call->session, base_slice_str(text), &result, call->err)
                           : BASE_OK;
        if (rc != BASE_OK)
            return base_err_wrap(call->err, rc,
                                 "the recovery is complete, but check each database with `ringlet "
                                 "db salvage`; mark that of %.*s",
                                 BASE_SLICE_ARG(name));
    }
    return BASE_OK;
}

int admini_recover(struct admini_call *call)
{
    struct recover_call r = {.quorum_recovery = {.done = on_recovery_done, .ctx = &r}};
    BASE_TRY(admini_read_ring(call));
    BASE_TRY(parse_arguments(call, &r));

    node_latch_init(&r.done, 1);
    const int start_rc = node_run_on_loop(call->node, start_recovery, &r, call->err);
    if (start_rc == BASE_OK) /* Stopping the node also ends the recovery. */
        node_latch_wait(&r.done, NODE_LATCH_FOREVER);
    node_latch_fini(&r.done);
    BASE_TRY(start_rc);

    int rc = r.quorum_recovery.outcome.rc;
    if (rc != BASE_OK)
        base_err_set(call->err, rc, "%s", r.quorum_recovery.outcome.err.text);
    else
        rc = put_result(call, &r.quorum_recovery);
    free(r.quorum_recovery.lost);
    return rc == BASE_OK && !r.quorum_recovery.dry ? mark_databases(call) : rc;
}

/* Text output. */

static void show_members(struct admini_renderer *l, struct base_slice members)
{
    ADMINI_FOREACH (l, m, members) {
        const struct admini_text address = admini_get_address(m.value, "address");
        admini_put(l, "  %-22s ", address.text);
        admini_put_members(l, m.value, "{dc:16}{host_id}\n");
    }
}

void admini_show_recover(struct admini_renderer *l, struct base_slice json)
{
    bool done = admini_is_true(json, "done");
    admini_put(l, "These members are up and %s the new metadata group:\n",
               done ? "are" : "would be");
    show_members(l, base_json_member(json, "living"));

    admini_put(
        l,
        "These nodes do not respond. They %s removed permanently; one that returns exits and "
        "can only join as a new node:\n",
        done ? "are" : "would be");
    show_members(l, base_json_member(json, "lost"));

    admini_put_members(l, json,
                       "Data lost with these nodes:\n  schema and membership changes after epoch "
                       "{epoch:#} that only they had received\n");
    ADMINI_FOREACH (l, k, base_json_member(json, "keyspaces")) {
        double share = admini_get_number(k.value, "rows_lost");
        struct base_slice levels = base_json_member(k.value, "writes_at_risk");
        if (share <= 0 && levels.len <= 2)
            continue;

        admini_put_members(l, k.value, "  keyspace {name}");
        if (share > 0)
            admini_put(l, ": %.1f%% of its rows have no live replica", 100 * share);
        if (levels.len > 2) {
            admini_put(l, "%s writes that only these nodes had acknowledged, at ",
                       share > 0 ? ";" : ":");
            admini_put_scalar(l, levels);
        }
        admini_put(l, "%s\n", admini_is_true(k.value, "needs_repair") ? ADMINI_REPAIR_ADVICE : "");
    }

    if (base_json_member(json, "lowered_factors").len > 2)
        admini_put_members(l, json, "Too few members remain, so:{lowered_factors}\n");
    if (done)
        admini_put(l, "Run `ringlet status`, whose warnings name the next steps.\n");
}
