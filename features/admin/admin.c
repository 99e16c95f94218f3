/* The nodetool commands. Each command returns one JSON document, which render/ formats as text.
 * This file has the dispatcher and shared helpers. The table is in commands.c, and the commands
 * are in tables.c, cluster.c, work.c and the other files of this directory.
 *
 * A command with the flag `USES_TABLES` runs between node_enter_store() and node_leave_store(),
 * so that no table can be dropped while it is in use: DROP waits for the command. One that waits
 * for compactions first retains its tables and lets schema changes pass (tables.c). Commands that
 * query or wait for the cluster run outside that section and therefore block nothing. */
#include "features/admin/admin.h"
#include "base/scoped.h"
#include "features/admin/admin_private.h"
#include "features/admin/commands.h"
#include "features/admin/render/render.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "node/query/statements.h"

/* Shared helpers. */

void admini_put_u64(struct admini_call *call, const char *key, uint64_t value)
{
    base_json_u64(&call->json, key, value);
}

void admini_put_str(struct admini_call *call, const char *key, const char *value)
{
    base_json_str(&call->json, key, value);
}

void admini_put_slice(struct admini_call *call, const char *key, struct base_slice value)
{
    base_json_string(&call->json, key, value);
}

void admini_put_bool(struct admini_call *call, const char *key, bool value)
{
    base_json_bool(&call->json, key, value);
}

void admini_put_double(struct admini_call *call, const char *key, double value)
{
    base_json_double(&call->json, key, value);
}

void admini_put_uuid(struct admini_call *call, const char *key, struct base_uuid value)
{
    char text[37];
    base_uuid_print(value, text);
    admini_put_str(call, key, text);
}

void admini_put_ratio(struct admini_call *call, const char *key, uint64_t part, uint64_t whole)
{
    admini_put_double(call, key, whole ? (double)part / (double)whole : 0.0);
}

const struct model_keyspace *admini_find_keyspace(struct admini_call *call, struct base_slice name)
{
    const struct model_keyspace *keyspace = model_schema_keyspace(call->schema, name);
    if (!keyspace)
        base_err_set(call->err, BASE_E_NOTFOUND,
                     "keyspace %.*s does not exist; `ringlet describecluster` lists the keyspaces",
                     BASE_SLICE_ARG(name));
    return keyspace;
}

const struct model_table *admini_find_table(struct admini_call *call, struct base_slice keyspace,
                                            struct base_slice name)
{
    const struct model_table *table = model_schema_table(call->schema, keyspace, name);
    if (!table)
        base_err_set(call->err, BASE_E_NOTFOUND,
                     "table %.*s.%.*s does not exist; `ringlet tablestats` lists the tables",
                     BASE_SLICE_ARG(keyspace), BASE_SLICE_ARG(name));
    return table;
}

/* Dispatch. */

const struct node_command_help *admin_command(size_t i)
{
    return i < admini_command_count ? &admini_commands[i].about : NULL;
}

const struct admini_command *admini_find_command(const char *name)
{
    for (size_t i = 0; i < admini_command_count; i++)
        if (strcmp(name, admini_commands[i].about.name) == 0)
            return &admini_commands[i];
    return NULL;
}

bool admin_changes_state(const char *command, const char *const *args, size_t arg_count)
{
    const struct admini_command *entry = admini_find_command(command);
    if (!entry || ((entry->flags & READ_ONLY_WITHOUT_ARGS) && arg_count == 0))
        return false;
    if ((entry->flags & READ_ONLY_WITH_STATUS) && arg_count == 1 && strcmp(args[0], "status") == 0)
        return false;
    return entry->flags & CHANGES_STATE;
}

bool admin_has_command(const char *command)
{
    return admini_find_command(command) != NULL;
}

enum admin_access admin_get_access(const char *command, const char *const *args, size_t arg_count)
{
    const struct admini_command *entry = admini_find_command(command);
    switch (entry ? entry->flags & (FOR_ANYONE | FOR_BACKUP | FOR_SUPERUSER | CHANGES_STATE) : 0) {
    case FOR_ANYONE:
        return ADMIN_ACCESS_PUBLIC;
    case FOR_BACKUP | CHANGES_STATE:
        return ADMIN_ACCESS_BACKUP;
    case FOR_SUPERUSER | CHANGES_STATE:
        return admin_changes_state(command, args, arg_count) ? ADMIN_ACCESS_SUPERUSER
                                                             : ADMIN_ACCESS_PUBLIC;
    default:
        return ADMIN_ACCESS_UNDECLARED;
    }
}

bool admin_shows_keys(const char *command)
{
    const struct admini_command *entry = admini_find_command(command);
    return entry && (entry->flags & SHOWS_KEYS);
}

bool admin_is_long_running(const char *command)
{
    const struct admini_command *entry = admini_find_command(command);
    return entry && (entry->flags & LONG_RUNNING);
}

const char *admin_describe_abandonment(const char *command, bool changes_state)
{
#define CONTINUES "the operation continues on the node"
    static const struct {
        const char *name, *outcome;
    } outcomes[] = {
        {"cleanup", CONTINUES " (see compactionstats)"},
        {"compact", CONTINUES " (see compactionstats)"},
        {"decommission", CONTINUES " (see netstats)"},
        {"garbagecollect", CONTINUES " (`stop GARBAGE_COLLECT` cancels it)"},
        {"import", CONTINUES " (repeating it is harmless)"},
        {"rebuild", CONTINUES " (repair_admin shows or cancels it)"},
        {"rebuild_index", CONTINUES " (`stop INDEX_BUILD` cancels it)"},
        {"repair", CONTINUES " (repair_admin shows or cancels it)"},
        {"scrub", CONTINUES " (`stop SCRUB` cancels it)"},
        {"toppartitions", CONTINUES " (`toppartitions --stop` cancels it)"},
        {"upgradesstables", CONTINUES " (`stop UPGRADE_SSTABLES` cancels it)"},
        {"verify", CONTINUES " (`stop VERIFY` cancels it)"},
    };

    for (size_t i = 0; i < BASE_COUNT(outcomes); i++)
        if (strcmp(outcomes[i].name, command) == 0)
            return outcomes[i].outcome;
    return changes_state ? CONTINUES : "nothing was changed";
}

/* Writes the description of a command and one line for each of its flags as one JSON string. */
static int put_help(struct base_json_writer *w, const struct node_command_help *help)
{
    BASE_AUTO_BUF(text, 1 << 16);
    int rc = base_buf_printf(&text, "%s\n", help->description);
    for (const struct node_command_flag *f = help->flags; rc == BASE_OK && f && f->syntax; f++)
        rc = base_buf_printf(&text, "  %s: %s\n", f->syntax, f->text);
    base_json_string(w, "help", base_buf_view(&text));
    return rc;
}

/* The JSON key "final" stands for IRREVERSIBLE. */
int admin_list_commands(struct base_buf *json, struct base_err *err)
{
    struct base_json_writer w;
    base_json_writer_init(&w, json);
    base_json_open_array(&w, NULL);

    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < admini_command_count; i++) {
        const struct admini_command *command = &admini_commands[i];
        base_json_open_object(&w, NULL);
        base_json_str(&w, "name", command->about.name);
        base_json_str(&w, "arguments", command->about.arguments);
        base_json_str(&w, "summary", command->about.summary);
        rc = put_help(&w, &command->about);
        base_json_bool(&w, "changes", command->flags & CHANGES_STATE);
        base_json_bool(&w, "local", command->flags & NEEDS_STORE);
        base_json_bool(&w, "long", command->flags & LONG_RUNNING);
        base_json_bool(&w, "final", command->flags & IRREVERSIBLE);
        base_json_close_object(&w);
    }
    base_json_close_array(&w);

    if (rc == BASE_OK)
        rc = base_json_finish(&w);
    return rc == BASE_OK ? BASE_OK : base_err_set(err, rc, "%s", base_err_describe(rc));
}

static int report_unknown_command(const char *command, struct base_err *err)
{
    BASE_TRY(admin_refuse_cassandra_command(command, err));
    struct base_nearest nearest = base_nearest_begin(base_slice_str(command));
    for (size_t i = 0; i < admini_command_count; i++)
        base_nearest_offer(&nearest, base_slice_str(admini_commands[i].about.name));
    if (nearest.found.len)
        return base_err_set(err, BASE_E_NOTFOUND, "unknown command \"%s\"; did you mean %.*s?",
                            command, BASE_SLICE_ARG(nearest.found));
    return base_err_set(err, BASE_E_NOTFOUND,
                        "unknown command \"%s\"; `ringlet help` lists the commands", command);
}

int admin_check_usage(const char *command, size_t arg_count, struct base_err *err)
{
    const struct admini_command *entry = admini_find_command(command);
    if (!entry)
        return report_unknown_command(command, err);
    if (arg_count > 0 && entry->arg_count_max == 0)
        return base_err_set(err, BASE_E_SYNTAX, "%s takes no arguments", command);
    if (arg_count < entry->arg_count_min || arg_count > entry->arg_count_max)
        return base_err_set(err, BASE_E_SYNTAX, "usage: %s %s", command, entry->about.arguments);
    return BASE_OK;
}

/* Runs the command and appends its result to `json`, which is left unchanged on failure. */
static int run_command(struct admini_call *call, const struct admini_command *command,
                       struct base_buf *json)
{
    size_t start = json->len;
    base_arena_init(&call->arena);
    base_json_writer_init(&call->json, json);
    if (!(command->flags & WRITES_ROOT))
        base_json_open_object(&call->json, NULL);

    if (command->flags & USES_TABLES)
        node_enter_store(call->session);
    call->schema = node_schema(call->node);
    int rc = command->run(call);
    if (command->flags & USES_TABLES)
        node_leave_store(call->session);
    model_schema_release(call->schema);
    admini_snapshot_close(&call->cluster);

    base_arena_fini(&call->arena);
    if (rc == BASE_OK) {
        if (!(command->flags & WRITES_ROOT))
            base_json_close_object(&call->json);
        rc = base_err_explain(call->err, base_json_finish(&call->json),
                              "cannot encode the response");
    }
    if (rc != BASE_OK)
        json->len = start;
    return rc;
}

/* Makes the message begin with the command's name. Lower layers may already have named it. */
static int prefix_error(const char *command, int rc, struct base_err *err)
{
    const char *text = base_err_message(err, rc);
    const size_t len = strlen(command);
    if (strncmp(text, command, len) == 0 && (text[len] == ':' || text[len] == ' '))
        return rc;
    return base_err_wrap(err, rc, "%s", command);
}

/* Validates the command and runs it in this process. Two kinds of handle cannot run every command:
 *  - A secondary instance (`is_secondary`) has opened the store read-only, so it rejects commands
 *    that change state.
 *  - A coordinator-only node stores no data, so it rejects commands with the flag `NEEDS_STORE`. If
 *    it is merely a client of a cluster over the native protocol (`foreign`), it rejects all
 *    commands. */
static int run_locally(struct node *node, const struct node_session *caller,
                       struct node_client *limited_client, const char *command,
                       const char *const *args, size_t arg_count, struct base_buf *json,
                       struct base_err *err)
{
    for (size_t i = 0; i < arg_count; i++)
        BASE_TRY(admin_refuse_cassandra_option(command, args[i], err));
    BASE_TRY(admin_check_usage(command, arg_count, err));
    const struct admini_command *entry = admini_find_command(command);

    if (node->is_secondary && (entry->flags & (CHANGES_STATE | RUNS_READ_ONLY)) == CHANGES_STATE)
        return base_err_set(err, BASE_E_READONLY, "cannot run %s: the store is open read-only",
                            command);
    if (node->coordinator_only && (node->foreign || (entry->flags & NEEDS_STORE)))
        return base_err_set(err, BASE_E_INVALID, "cannot run %s: this connection stores no data",
                            command);

    BASE_SCOPED(struct admini_call, call, 1, err);
    memset(call, 0, sizeof *call);
    call->node = node;
    call->caller = caller;
    call->limited_client = limited_client;
    call->args = args;
    call->arg_count = arg_count;
    call->err = err;

    /* The session holds no reference to the node. The HTTP API also runs commands while the node is
     * starting or closing, and it stops before the node does. */
    BASE_TRY(node_session_internal_new(node, &call->session, err));
    int rc = node_begin_request(call->session, err);
    if (rc == BASE_OK)
        rc = run_command(call, entry, json);

    node_session_free(call->session);
    return rc == BASE_OK ? BASE_OK : prefix_error(command, rc, err);
}

/* A member owns its directory for as long as it serves requests, so this needs no `owner_lock`. */
int admin_run_limited(struct node *node, struct auth_principal *principal, const char *command,
                      const char *const *args, size_t arg_count, struct base_buf *json,
                      struct base_err *err)
{
    struct node_client client;
    node_client_init_on_loop(&client, node);
    client.principal = principal;
    return run_locally(node, NULL, &client, command, args, arg_count, json, err);
}

/* If another process owns the data directory, `remote_owner` is set and the command is forwarded to
 * that process. */
int admin_run(struct node *node, struct node_session *caller, const char *command,
              const char *const *args, size_t arg_count, struct base_buf *json,
              struct base_err *err)
{
    node_forbid_suspension(node); /* what a command sets lasts until the node is closed */
    pthread_rwlock_rdlock(&node->owner_lock); /* keeps the store open during the command */
    const struct node_remote_owner_ops *remote_owner = atomic_load(&node->remote_owner);
    int rc = remote_owner ? BASE_OK
                          : run_locally(node, caller, NULL, command, args, arg_count, json, err);
    pthread_rwlock_unlock(&node->owner_lock);
    return remote_owner ? remote_owner->admin(node, caller, command, args, arg_count, json, err)
                        : rc;
}

int admin_render(const char *command, struct base_slice json, bool uses_units,
                 struct base_buf *text, struct base_err *err)
{
    struct admini_renderer l = {.out = text, .err = err, .uses_units = uses_units};
    const struct admini_command *entry = admini_find_command(command);
    size_t start = text->len;
    base_err_clear(err);
    if (entry && entry->show)
        entry->show(&l, json);
    else
        l.rc = base_buf_put_slice(text, json);
    if (l.rc == BASE_OK)
        return BASE_OK;
    text->len = start;
    return base_err_wrap(err, l.rc, "format the response of %s", command);
}
