/* nodetool viewbuildstatus, which shows the build status that each member has recorded for a
 * materialized view in system_distributed.view_build_status. */
#include "features/admin/admin_private.h"
#include "features/admin/render/render.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "node/core/parts.h"

enum { TEXT_MAX = 512, RESULT_MAX = 1 << 22 };

/* Returns the view that the arguments name, as KEYSPACE VIEW or KEYSPACE.VIEW. If there is none,
 * sets BASE_E_NOTFOUND and returns NULL. */
static const struct model_table *find_view(struct admini_call *call)
{
    struct base_slice keyspace = base_slice_str(call->args[0]),
                      name = base_slice_str(call->args[call->arg_count - 1]);
    if (call->arg_count == 1 && strchr(call->args[0], '.'))
        keyspace = base_slice_cut(&name, '.');
    const struct model_table *view = model_schema_table(call->schema, keyspace, name);
    if (view && view->view)
        return view;
    (void)base_err_set(call->err, BASE_E_NOTFOUND, "materialized view %.*s.%.*s does not exist",
                       BASE_SLICE_ARG(keyspace), BASE_SLICE_ARG(name));
    return NULL;
}

/* The JSON key "alone" is true on a standalone node, for which "hosts" is empty. */
int admini_viewbuildstatus(struct admini_call *call)
{
    const struct model_table *view = find_view(call);
    struct base_buf rows;
    char text[TEXT_MAX];
    if (!view)
        return BASE_E_NOTFOUND;

    base_buf_init_in_arena(&rows, &call->arena, RESULT_MAX);
    snprintf(
        text, sizeof text,
        "SELECT host_id, status FROM system_distributed.view_build_status WHERE keyspace_name = "
        "'%.*s' AND view_name = '%.*s'",
        BASE_SLICE_ARG(view->keyspace), BASE_SLICE_ARG(view->name));
    if (call->node->cluster) /* on a standalone node, a view that exists is already built */
        BASE_TRY(node_cql(call->session, base_slice_str(text), &rows, call->err));

    admini_put_slice(call, "keyspace", view->keyspace);
    admini_put_slice(call, "view", view->name);
    base_json_raw(&call->json, "hosts", rows.len ? base_buf_view(&rows) : BASE_SLICE_LIT("[]"));
    admini_put_bool(call, "alone", !call->node->cluster);
    return BASE_OK;
}

void admini_show_viewbuildstatus(struct admini_renderer *l, struct base_slice json)
{
    struct base_json_walk host;
    struct base_slice hosts = base_json_member(json, "hosts");
    bool any = admini_is_true(json, "alone"), done = true;
    base_json_walk_begin(&host, hosts);
    for (; admini_next_member(l, &host); any = true)
        done &=
            base_slice_equal(base_json_member(host.value, "status"), BASE_SLICE_LIT("\"SUCCESS\""));
    admini_put_members(l, json, "{keyspace}.{view}");
    admini_put(l, any && done ? " has finished building\n"
                              : " has not finished building; node status is below.\n\n");
    base_json_walk_begin(&host, hosts);
    for (bool first = true; !(any && done) && admini_next_member(l, &host); first = false) {
        if (first)
            admini_put(l, "%-38s Info\n", "Host");
        admini_put_members(l, host.value, "{host_id:38} {status}\n");
    }
}
