/* nodetool's verify, scrub and stop (lsm/fence.h).
 *
 * verify looks for corrupt files and places a fence on each unreadable token range, which blocks
 * reads of that range. scrub keeps the readable rows, accepts the loss of the others and removes
 * the fences. Without --yes, it only reports what it would lose.
 *
 * Both name tables by their ids, so they run outside a session and DROP TABLE does not wait for
 * them. */
#include <inttypes.h>

#include "features/admin/admin_private.h"
#include "features/admin/render/render.h"
#include "lsm/fence.h"
#include "node/cluster/service.h"
#include "replication/replication.h"

#define CONSENT_OPTION "--yes"
#define LOSS_WARNING                                                                               \
    "Rows in the lost ranges may be missing or out of date, and deleted rows may return. "         \
    "If other replicas have this data, run `ringlet repair -full` on this node."

enum { LIST_SIZE_MAX = 600 }; /* bytes of an error message */

struct progress {
    struct admini_call *call;
    struct base_slice keyspace, table; /* the names of the current table */
    struct lsm_verify_report report;
    uint64_t ranges;       /* number of fenced or lost ranges written */
    bool has_consent;      /* --yes */
    struct base_buf text;  /* a line for each of those ranges, as far as a message has room */
    uint64_t listed_count; /* the number of lines */
};

static void put_range(struct progress *progress, int64_t first, int64_t last)
{
    struct admini_call *call = progress->call;
    progress->ranges++;
    base_json_open_object(&call->json, NULL);
    admini_put_slice(call, "keyspace", progress->keyspace);
    admini_put_slice(call, "table", progress->table);
    base_json_i64(&call->json, "first_token", first);
    base_json_i64(&call->json, "last_token", last);
    base_json_close_object(&call->json);

    progress->listed_count +=
        base_buf_printf(&progress->text, "\n%.*s.%.*s, tokens %" PRId64 " to %" PRId64,
                        BASE_SLICE_ARG(progress->keyspace), BASE_SLICE_ARG(progress->table), first,
                        last) == BASE_OK;
}

static void put_lost_range(void *ctx, const struct lsm_fence *fence)
{
    put_range(ctx, fence->first, fence->last);
}

static bool is_caller_waiting(void *ctx, double fraction)
{
    const struct admini_call *call = ctx;
    (void)fraction;
    return !call->caller || !node_interrupted(call->caller);
}

/* Verifies one table and writes all of its fenced ranges. */
static int verify_table(struct progress *progress, struct base_uuid table_id)
{
    struct admini_call *call = progress->call;
    struct repl_fence *fences = NULL;
    size_t count = 0;
    int rc = lsm_verify(call->node->store, table_id, &(struct lsm_wait){is_caller_waiting, call},
                        &progress->report, call->err);
    if (rc == BASE_OK && node_list_fences(call->node->store, &fences, &count) != BASE_OK)
        rc = base_err_no_memory(call->err, "list fences");
    for (size_t i = 0; i < count; i++)
        if (base_uuid_equal(fences[i].table_id, table_id))
            put_range(progress, fences[i].first, fences[i].last);
    free(fences);
    return rc;
}

static int salvage_table(void *ctx, struct base_uuid table_id)
{
    struct progress *progress = ctx;
    return lsm_scrub(progress->call->node->store, table_id, NULL, &progress->report, put_lost_range,
                     progress, progress->call->err);
}

/* Without consent, a table that has a fence is only reported, and another is salvaged if one of its
 * files has a fault that affects no row. */
static int scrub_table(struct progress *progress, struct base_uuid table_id)
{
    const struct progress before = *progress;
    if (!progress->has_consent) {
        BASE_TRY(verify_table(progress, table_id));
        if (progress->ranges > before.ranges ||
            progress->report.corrupt_sstables == before.report.corrupt_sstables)
            return BASE_OK;
        progress->report = before.report;
    }
    return node_change_table(progress->call->node, table_id, salvage_table, progress,
                             progress->call->err);
}

/* Scrubs the node-local tables of a standalone store. A running member must recover them by itself
 * (docs/design/storage.md#lost-paxos-state): lifting a fence on its Paxos state would let it vote
 * too early. */
static int scrub_local_tables(struct progress *progress)
{
    static const struct {
        const struct base_uuid *id;
        const char *name;
    } tables[] = {
        {&repl_paxos_table_id, "paxos"},       {&repl_paxos_done_table_id, "paxos_done"},
        {&repl_hints_table_id, "hints"},       {&repl_batches_table_id, "batches"},
        {&repl_views_table_id, "view_builds"},
    };
    progress->keyspace = BASE_SLICE_LIT("system");
    for (size_t i = 0; i < BASE_COUNT(tables); i++) {
        progress->table = base_slice_str(tables[i].name);
        BASE_TRY(scrub_table(progress, *tables[i].id));
    }
    return BASE_OK;
}

/* Removes the leading options from the arguments. All of `accepted` but --yes are
 * nodetool's, and ask for what the command always does. */
static int skip_options(struct admini_call *call, const char *const *accepted, bool *has_consent)
{
    for (; call->arg_count && call->args[0][0] == '-'; call->args++, call->arg_count--) {
        size_t i = 0;
        while (accepted[i] && strcmp(accepted[i], call->args[0]) != 0)
            i++;
        if (!accepted[i])
            return base_err_set(call->err, BASE_E_SYNTAX,
                                "option %s is not supported; run the command without it",
                                call->args[0]);
        *has_consent |= strcmp(accepted[i], CONSENT_OPTION) == 0;
    }
    return BASE_OK;
}

/* Runs `fn` on the named tables, and writes the ranges that it reports, under `ranges_key`, and the
 * totals. `options` lists the accepted options. */
static int process_tables(struct admini_call *call, const char *const *options,
                          int (*fn)(struct progress *progress, struct base_uuid table_id),
                          const char *ranges_key, struct progress *progress)
{
    struct admini_tables tables;
    BASE_TRY(skip_options(call, options, &progress->has_consent));
    /* a misspelt name must fail before any loss is accepted */
    BASE_TRY(admini_select_tables(call, call->args, call->arg_count, &tables));

    base_json_open_array(&call->json, ranges_key);
    for (size_t i = 0; i < tables.count; i++) {
        progress->keyspace = tables.items[i].table->keyspace;
        progress->table = tables.items[i].table->name;
        int rc = fn(progress, tables.items[i].table->id);
        if (rc != BASE_OK && rc != BASE_E_NOTFOUND) /* the table may be dropped concurrently */
            return rc;
    }
    if (fn == scrub_table && call->arg_count == 0 && !node_is_clustered(call->node))
        BASE_TRY(scrub_local_tables(progress));
    base_json_close_array(&call->json);

    admini_put_u64(call, "tables", tables.count);
    admini_put_u64(call, "sstables", progress->report.sstables);
    admini_put_u64(call, "index_files", progress->report.index_files);
    admini_put_u64(call, "bytes", progress->report.bytes);
    admini_put_u64(call, "corrupt_sstables", progress->report.corrupt_sstables);
    admini_put_u64(call, "corrupt_index_files", progress->report.corrupt_index_files);
    return BASE_OK;
}

int admini_verify(struct admini_call *call)
{
    static const char *const options[] = {"-e", "--extended-verify", "-f", "--force", NULL};
    struct progress progress = {.call = call};
    BASE_TRY(process_tables(call, options, verify_table, "fenced_ranges", &progress));
    admini_put_bool(call, "ok",
                    !progress.ranges && !progress.report.corrupt_sstables &&
                        !progress.report.corrupt_index_files);
    return BASE_OK;
}

int admini_scrub(struct admini_call *call)
{
    static const char *const options[] = {"-s", "--skip-corrupted", "-ns", "--no-snapshot", "--yes",
                                          NULL};
    struct progress progress = {.call = call};
    base_buf_init_in_arena(&progress.text, &call->arena, LIST_SIZE_MAX);
    int rc = process_tables(call, options, scrub_table, "lost_ranges", &progress);

    if (!progress.has_consent && progress.ranges)
        return rc != BASE_OK ? rc
                             : base_err_set(call->err, BASE_E_INVALID,
                                            "scrub would give up the unreadable rows in %" PRIu64
                                            " range%s, where deleted "
                                            "rows may then return; let other replicas heal them, "
                                            "restore a backup, or accept "
                                            "the loss with --yes:%.*s%s",
                                            progress.ranges, progress.ranges == 1 ? "" : "s",
                                            BASE_SLICE_ARG(base_buf_view(&progress.text)),
                                            progress.listed_count < progress.ranges
                                                ? "\n`ringlet verify` lists the others"
                                                : "");

    if (rc != BASE_OK && progress.ranges)
        base_err_wrap(call->err, rc, "stopped after some ranges were lost (the log lists them)");
    else if (progress.ranges)
        admini_put_str(call, "warning", LOSS_WARNING);
    return rc;
}

/* Text output. */

/* Prints the totals after `verb`, and then one line, starting with `label`, for each range under
 * `ranges_key`. */
static void show_findings(struct admini_renderer *l, struct base_slice json, const char *verb,
                          const char *ranges_key, const char *label)
{
    admini_put(l, "%s %.0f table%s: %.0f SSTable%s, %.0f index file%s, %s\n", verb,
               ADMINI_COUNT_ARG(json, "tables"), ADMINI_COUNT_ARG(json, "sstables"),
               ADMINI_COUNT_ARG(json, "index_files"), admini_get_size(json, "bytes").text);

    double sstables = admini_get_number(json, "corrupt_sstables");
    double index_files = admini_get_number(json, "corrupt_index_files");
    if (sstables > 0)
        admini_put(l, "Corrupt or missing SSTables: %.0f\n", sstables);
    if (index_files > 0)
        admini_put(l, "Corrupt or missing index files: %.0f (they are being rebuilt)\n",
                   index_files);

    ADMINI_FOREACH (l, range, base_json_member(json, ranges_key)) {
        admini_put(l, "%s: ", label);
        admini_put_members(l, range.value, "{keyspace}.{table}");
        admini_put(l, ", tokens %.*s to %.*s\n",
                   BASE_SLICE_ARG(base_json_member(range.value, "first_token")),
                   BASE_SLICE_ARG(base_json_member(range.value, "last_token")));
    }
}

void admini_show_verify(struct admini_renderer *l, struct base_slice json)
{
    show_findings(l, json, "Verified", "fenced_ranges", "Fenced");
    if (base_json_member(json, "fenced_ranges").len > strlen("[]"))
        admini_put(l, "Fenced ranges are fetched from other replicas. If there are none, restore a "
                      "backup, or run `ringlet scrub` to accept the loss.\n");
}

void admini_show_scrub(struct admini_renderer *l, struct base_slice json)
{
    show_findings(l, json, "Scrubbed", "lost_ranges", "Lost");
    if (base_json_member(json, "warning").len)
        admini_put(l, "Warning: %s\n", LOSS_WARNING);
}
