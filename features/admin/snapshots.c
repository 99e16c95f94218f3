/* The commands snapshot, listsnapshots, clearsnapshot, import and refresh, and their text output
 * (features/backup/local/snapshots.h). DROP waits for them only during a flush. */
#include <stdio.h>

#include "features/admin/admin_private.h"
#include "features/admin/render/render.h"
#include "features/backup/backup.h"
#include "lsm/lsm.h"
#include "model/schema/database.h"
#include "model/schema/schema.h"
#include "node/cluster/service.h"

#define TTL_MIN_NS UINT64_C(60000000000) /* as in Cassandra */

/* Arguments. */

struct option {
    const char *names[4];
    bool takes_value;
    const char **value; /* set to the value, or else to the name; NULL ignores the option */
};

static bool has_name(const struct option *option, struct base_slice name)
{
    for (size_t i = 0; i < BASE_COUNT(option->names) && option->names[i]; i++)
        if (base_slice_equal(base_slice_str(option->names[i]), name))
            return true;
    return false;
}

/* Applies the option call->args[*at], and advances *at if its value is the next argument. */
static int parse_option(struct admini_call *call, const struct option *options, size_t *at)
{
    const char *word = call->args[*at], *value = word;
    const struct base_slice name = base_slice(word, strcspn(word, "="));
    while (options->names[0] && !has_name(options, name))
        options++;
    if (!options->names[0] || (word[name.len] && !options->takes_value))
        return base_err_set(call->err, BASE_E_SYNTAX, "unknown option %s", word);
    if (word[name.len])
        value = word + name.len + 1;
    else if (options->takes_value && ++*at == call->arg_count)
        return base_err_set(call->err, BASE_E_SYNTAX, "option %s requires a value", word);
    else if (options->takes_value)
        value = call->args[*at];
    if (options->value)
        *options->value = value;
    return BASE_OK;
}

/* The arguments that are not options. */
struct operands {
    const char **words; /* in the call's arena */
    size_t count;
};

/* Parses the arguments. `options` ends with one without names. */
static int parse_arguments(struct admini_call *call, const struct option *options,
                           struct operands *out)
{
    bool has_separator = false;
    *out = (struct operands){0};
    out->words = base_arena_zalloc(&call->arena, (call->arg_count + 1) * sizeof *out->words);
    if (!out->words)
        return base_err_no_memory(call->err, NULL);
    for (size_t i = 0; i < call->arg_count; i++) {
        if (has_separator || call->args[i][0] != '-')
            out->words[out->count++] = call->args[i];
        else if (strcmp(call->args[i], "--") == 0)
            has_separator = true;
        else
            BASE_TRY(parse_option(call, options, &i));
    }
    return BASE_OK;
}

static int parse_duration(struct admini_call *call, const char *option, const char *text,
                          uint64_t *ns)
{
    if (node_parse_duration(text, ns))
        return BASE_OK;
    return base_err_set(call->err, BASE_E_SYNTAX,
                        "%s: \"%s\" is not a whole number with s, m, h or d, like 12h", option,
                        text);
}

static void put_words(struct admini_call *call, const char *key, const struct operands *operands)
{
    base_json_open_array(&call->json, key);
    for (size_t i = 0; i < operands->count; i++)
        base_json_str(&call->json, NULL, operands->words[i]);
    base_json_close_array(&call->json);
}

/* Writes the member unless `value` is NULL. */
static void put_optional(struct admini_call *call, const char *key, const char *value)
{
    if (value)
        admini_put_str(call, key, value);
}

/* The snapshot command. */

/* The tables of a snapshot. `ids` has space for all tables of the schema. */
struct selection {
    struct base_uuid *ids;
    size_t count;
};

static void select_table(struct selection *selection, const struct model_table *table)
{
    if (!base_uuids_contain(selection->ids, selection->count, table->id))
        selection->ids[selection->count++] = table->id;
}

/* Selects the tables of a list such as ks.a,ks.b. */
static int select_listed_tables(struct admini_call *call, const char *list,
                                struct selection *selection)
{
    for (const char *at = list, *end = NULL; !end || *end; at = end + 1) {
        const size_t keyspace_len = strcspn(at, ".,");
        end = at + strcspn(at, ",");
        if (at[keyspace_len] != '.')
            return base_err_set(call->err, BASE_E_SYNTAX,
                                "\"%s\" is not a list of the form KEYSPACE.TABLE,…", list);
        const char *name = at + keyspace_len + 1;
        const struct model_table *table = admini_find_table(call, base_slice(at, keyspace_len),
                                                            base_slice(name, (size_t)(end - name)));
        if (!table)
            return BASE_E_NOTFOUND;
        select_table(selection, table);
    }
    return BASE_OK;
}

static int select_tables(struct admini_call *call, const struct operands *keyspaces,
                         const char *table_name, const char *list, struct selection *selection)
{
    if (list && (table_name || keyspaces->count))
        return base_err_set(call->err, BASE_E_SYNTAX,
                            "--kt-list cannot be combined with keyspaces or --table");
    if (table_name && keyspaces->count != 1)
        return base_err_set(call->err, BASE_E_SYNTAX, "--table requires exactly one keyspace");

    if (list)
        return select_listed_tables(call, list, selection);
    if (table_name) {
        const struct model_table *table = admini_find_table(
            call, base_slice_str(keyspaces->words[0]), base_slice_str(table_name));
        if (table)
            select_table(selection, table);
        return table ? BASE_OK : BASE_E_NOTFOUND;
    }

    for (size_t i = 0; keyspaces->count == 0 && i < call->schema->table_count; i++)
        selection->ids[selection->count++] = call->schema->tables_by_id[i]->id;
    for (size_t i = 0; i < keyspaces->count; i++) {
        const struct model_keyspace *keyspace =
            admini_find_keyspace(call, base_slice_str(keyspaces->words[i]));
        if (!keyspace)
            return BASE_E_NOTFOUND;
        for (size_t k = 0; k < keyspace->table_count; k++)
            select_table(selection, keyspace->tables[k]);
    }
    return BASE_OK;
}

/* Flushes the tables, so that the snapshot shares their recent rows with the store. */
static int flush_tables(struct admini_call *call, const struct selection *selection)
{
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < selection->count; i++) {
        struct node_table_ref ref;
        node_enter_store(call->session);
        rc = node_table_find(call->session,
                             model_schema_table_by_id(call->schema, selection->ids[i]), &ref,
                             call->err);
        if (rc == BASE_OK)
            rc = lsm_flush(call->node->store, ref.table, NULL, call->err);
        node_leave_store(call->session);
    }
    return rc;
}

/* Returns a warning if `import` will refuse one of the tables, or else NULL. */
static const char *get_database_warning(const struct admini_call *call,
                                        const struct selection *selection)
{
    for (size_t i = 0; i < selection->count; i++)
        if (model_is_database_table(
                model_schema_table_by_id(call->schema, selection->ids[i])->name))
            return "a snapshot cannot restore ordinary tables; use `ringlet backup create`";
    return NULL;
}

int admini_snapshot(struct admini_call *call)
{
    char default_tag[24];
    const char *table = NULL, *list = NULL, *skip_flush = NULL, *ttl = NULL;
    struct backup_snapshot_request request = {.tag = default_tag};
    const struct option options[] = {{{"-t", "--tag"}, true, &request.tag},
                                     {{"-cf", "--column-family", "--table"}, true, &table},
                                     {{"-kt", "--kt-list", "-kc", "--kc.list"}, true, &list},
                                     {{"-sf", "--skip-flush"}, false, &skip_flush},
                                     {{"--ttl"}, true, &ttl},
                                     {.value = NULL}};
    struct selection selection = {
        base_arena_zalloc(&call->arena, (call->schema->table_count + 1) * sizeof *selection.ids),
        0};
    struct operands keyspaces;
    struct base_err warning = {0};
    if (!selection.ids)
        return base_err_no_memory(call->err, NULL);

    snprintf(default_tag, sizeof default_tag, "%lld",
             (long long)(base_clock_wall(call->node->clock).us / 1000));
    BASE_TRY(parse_arguments(call, options, &keyspaces));
    if (ttl)
        BASE_TRY(parse_duration(call, "--ttl", ttl, &request.ttl_ns));
    if (ttl && request.ttl_ns < TTL_MIN_NS)
        return base_err_set(call->err, BASE_E_SYNTAX,
                            "ttl for snapshot must be at least 60 seconds");

    BASE_TRY(select_tables(call, &keyspaces, table, list, &selection));
    if (!skip_flush)
        BASE_TRY(flush_tables(call, &selection));
    request.table_ids = selection.ids;
    request.table_count = selection.count;
    request.skips_memtables = skip_flush != NULL;
    BASE_TRY(backup_snapshots_create(call->node, &request, &warning, call->err));

    admini_put_str(call, "tag", request.tag);
    put_words(call, "requested", list ? &(struct operands){&list, 1} : &keyspaces);
    admini_put_u64(call, "tables", selection.count);
    admini_put_bool(call, "skip_flush", request.skips_memtables);
    put_optional(call, "ttl", ttl);
    put_optional(call, "warning", warning.code ? warning.text : NULL);
    put_optional(call, "database_warning", get_database_warning(call, &selection));
    return BASE_OK;
}

/* Appends `before`, the member `key` and `after`, if the member exists. */
static void show_member(struct admini_renderer *l, struct base_slice json, const char *before,
                        const char *key, const char *after)
{
    const struct base_slice value = base_json_member(json, key);
    if (!value.len)
        return;
    admini_put(l, "%s", before);
    admini_put_scalar(l, value);
    admini_put(l, "%s", after);
}

static void show_request(struct admini_renderer *l, struct base_slice json, const char *verb)
{
    size_t count = 0;
    admini_put(l, "Requested %s snapshot(s) for [", verb);
    ADMINI_FOREACH (l, walk, base_json_member(json, "requested")) {
        admini_put(l, "%s", count++ ? ", " : "");
        admini_put_scalar(l, walk.value);
    }
    admini_put(l, "%s]", count ? "" : "all keyspaces");
    show_member(l, json, " with snapshot name [", "tag", "]");
}

void admini_show_snapshot(struct admini_renderer *l, struct base_slice json)
{
    show_request(l, json, "creating");
    show_member(l, json, " and options {skipFlush=", "skip_flush", "");
    show_member(l, json, ", ttl=", "ttl", "");
    show_member(l, json, "}\nSnapshot directory: ", "tag", "\n");
    show_member(l, json, "Warning: the snapshot may lack rows: ", "warning", "\n");
    show_member(l, json, "Warning: ", "database_warning", "\n");
}

/* The listsnapshots command. */

static void put_snapshot(struct admini_call *call, const struct node_table_snapshot *s)
{
    char path[NODE_PATH_LEN_MAX];
    base_json_open_object(&call->json, NULL);
    admini_put_str(call, "tag", s->tag);
    admini_put_str(call, "keyspace", s->keyspace);
    admini_put_str(call, "table", s->table);
    admini_put_u64(call, "true_size", s->true_size_bytes);
    admini_put_u64(call, "size_on_disk", s->size_bytes);
    backup_put_json_time(&call->json, "created_at", s->created_ms);
    backup_put_json_time(&call->json, "expires_at", s->expires_ms);
    admini_put_str(call, "directory", backup_snapshot_get_path(call->node, s, path));
    base_json_close_object(&call->json);
}

int admini_listsnapshots(struct admini_call *call)
{
    const char *no_ttl = NULL;
    const struct option options[] = {{{"-nt", "--no-ttl"}, false, &no_ttl},
                                     {{"-e", "--ephemeral"}, false, NULL},
                                     {.value = NULL}};
    struct node_snapshot_list list = {0};
    struct operands operands;
    uint64_t true_size_bytes = 0;

    BASE_TRY(parse_arguments(call, options, &operands));
    if (operands.count)
        return base_err_set(call->err, BASE_E_SYNTAX, "unexpected argument %s", operands.words[0]);

    const int rc = backup_snapshots_list(call->node, &list, &true_size_bytes, call->err);

    base_json_open_array(&call->json, "snapshots");
    for (size_t i = 0; rc == BASE_OK && i < list.count; i++)
        if (!no_ttl || !list.items[i].expires_ms)
            put_snapshot(call, &list.items[i]);
    base_json_close_array(&call->json);
    admini_put_u64(call, "true_size", true_size_bytes);
    free(list.items);
    return rc;
}

static const struct {
    const char *key, *heading;
    bool is_size;
} columns[] = {{"tag", "Snapshot name", false},         {"keyspace", "Keyspace name", false},
               {"table", "Column family name", false},  {"true_size", "True size", true},
               {"size_on_disk", "Size on disk", true},  {"created_at", "Creation time", false},
               {"expires_at", "Expiration time", false}};

/* Appends one cell of a snapshot's line, or the heading if `snapshot` is empty. Returns its length
 * in bytes. */
static size_t show_cell(struct admini_renderer *l, struct base_slice snapshot, size_t column)
{
    const size_t start = l->out->len;
    const struct base_slice value = base_json_member(snapshot, columns[column].key);
    if (!snapshot.len)
        admini_put(l, "%s", columns[column].heading);
    else if (columns[column].is_size)
        admini_put(l, "%s", admini_get_size(snapshot, columns[column].key).text);
    else if (!base_slice_equal(value, BASE_SLICE_LIT("null")))
        admini_put_scalar(l, value);
    return l->out->len - start;
}

/* Appends a line, and raises `widths` to the lengths of its cells. */
static void show_line(struct admini_renderer *l, struct base_slice snapshot, size_t *widths)
{
    for (size_t i = 0; i < BASE_COUNT(columns); i++) {
        const size_t len = show_cell(l, snapshot, i);
        widths[i] = len > widths[i] ? len : widths[i];
        admini_put(l, "%*s", (int)(widths[i] - len + 1), "");
    }
    while (l->rc == BASE_OK && l->out->data[l->out->len - 1] == ' ')
        l->out->len--;
    admini_put(l, "\n");
}

void admini_show_listsnapshots(struct admini_renderer *l, struct base_slice json)
{
    size_t widths[BASE_COUNT(columns)] = {0}, count = 0;
    admini_put(l, "Snapshot Details: \n");
    const size_t start = l->out->len;

    for (int pass = 0; pass < 2; pass++) { /* the first only finds the widths */
        struct base_json_walk walk;
        l->out->len = start;
        show_line(l, (struct base_slice){0}, widths);
        base_json_walk_begin(&walk, base_json_member(json, "snapshots"));
        for (count = 0; admini_next_member(l, &walk); count++)
            show_line(l, walk.value, widths);
    }

    if (count == 0) {
        l->out->len = start;
        admini_put(l, "There are no snapshots\n");
        return;
    }
    admini_put(l, "\nTotal TrueDiskSpaceUsed: %s\n", admini_get_size(json, "true_size").text);
}

/* The clearsnapshot command. */

struct clearing {
    const char *tag, *all, *age, *time; /* the options; NULL if absent */
    struct operands keyspaces;
    int64_t before_ms;
};

static bool is_to_be_cleared(void *ctx, const struct node_table_snapshot *s)
{
    const struct clearing *c = ctx;
    bool has_keyspace = c->keyspaces.count == 0;
    for (size_t i = 0; i < c->keyspaces.count; i++)
        has_keyspace |= strcmp(c->keyspaces.words[i], s->keyspace) == 0;
    if (c->age || c->time) /* a snapshot of unknown age is kept */
        return has_keyspace && s->created_ms && s->created_ms < c->before_ms;
    return has_keyspace && (c->all || strcmp(c->tag, s->tag) == 0);
}

/* Checks the combination of the options, and sets c->before_ms. */
static int check_clearing(struct admini_call *call, struct clearing *c)
{
    uint64_t age_ns = 0;
    const char *problem =
        !c->tag && !c->all && !c->age && !c->time ? "Specify snapshot name or --all"
        : c->tag && c->all                        ? "Specify only one of snapshot name or --all"
        : c->age && c->time ? "Specify only one of --older-than or --older-than-timestamp"
        : c->tag && (c->age || c->time) ? "Specify only one of snapshot name or an age"
        : c->time && !backup_parse_time(base_slice_str(c->time), &c->before_ms)
            ? "--older-than-timestamp requires a time like 2026-12-03T10:15:30Z"
            : NULL;
    if (problem)
        return base_err_set(call->err, BASE_E_SYNTAX, "%s", problem);
    if (!c->age)
        return BASE_OK;
    const int rc = parse_duration(call, "--older-than", c->age, &age_ns);
    c->before_ms = base_clock_wall(call->node->clock).us / 1000 - (int64_t)(age_ns / 1000000);
    return rc;
}

int admini_clearsnapshot(struct admini_call *call)
{
    struct clearing c = {0};
    const struct option options[] = {{{"-t", "--tag"}, true, &c.tag},
                                     {{"--all"}, false, &c.all},
                                     {{"--older-than"}, true, &c.age},
                                     {{"--older-than-timestamp"}, true, &c.time},
                                     {.value = NULL}};
    size_t count = 0;

    BASE_TRY(parse_arguments(call, options, &c.keyspaces));
    BASE_TRY(check_clearing(call, &c));
    BASE_TRY(backup_snapshots_clear(call->node, is_to_be_cleared, &c, &count, call->err));

    put_words(call, "requested", &c.keyspaces);
    put_optional(call, "tag", c.tag);
    put_optional(call, "older_than", c.age);
    put_optional(call, "older_than_timestamp", c.time);
    admini_put_u64(call, "removed", count);
    return BASE_OK;
}

void admini_show_clearsnapshot(struct admini_renderer *l, struct base_slice json)
{
    show_request(l, json, "clearing");
    admini_put(l, "%s", base_json_member(json, "tag").len ? "" : " with [all snapshots]");
    show_member(l, json, " older than ", "older_than", "");
    show_member(l, json, " older than timestamp ", "older_than_timestamp", "");
    admini_put(l, "\n");
}

/* The import and refresh commands. */

static bool is_import_wanted(void *ctx)
{
    const struct admini_call *call = ctx;
    return !atomic_load(&call->node->is_stopping) &&
           !(call->caller && node_interrupted(call->caller));
}

static int begin_import(struct admini_call *call, const char *const *names,
                        struct backup_import *import)
{
    if (call->node->cluster) /* a member may be starting or stopping */
        BASE_TRY(node_cluster_check_ready(call->node, call->err));
    *import = (struct backup_import){
        .table = admini_find_table(call, base_slice_str(names[0]), base_slice_str(names[1])),
        .keep_going = is_import_wanted,
        .ctx = call};
    return import->table ? BASE_OK : BASE_E_NOTFOUND;
}

/* `dir` is the directory in which refresh has looked, or NULL. */
static void put_import(struct admini_call *call, const struct backup_import *import,
                       const char *dir)
{
    admini_put_slice(call, "keyspace", import->table->keyspace);
    admini_put_slice(call, "table", import->table->name);
    admini_put_u64(call, "sstables", import->sstable_count);
    admini_put_u64(call, "rows", import->row_count);
    put_optional(call, "directory", dir);
    put_optional(call, "warning",
                 import->notes.has_missed_replica ? BACKUP_LOAD_MISSED_REPLICA_TEXT : NULL);
}

int admini_import(struct admini_call *call)
{
    const char *no_verify = NULL, *keep_timestamps = NULL, *yes = NULL;
    const struct option options[] = {{{"-v", "--no-verify", "-q", "--quick"}, false, &no_verify},
                                     {{"--keep-timestamps"}, false, &keep_timestamps},
                                     {{"--yes"}, false, &yes},
                                     {{"-c", "--no-invalidate-caches"}, false, NULL},
                                     {{"-cd", "--copy-data"}, false, NULL},
                                     {{"-e", "--extended-verify"}, false, NULL},
                                     {{"-l", "--keep-level"}, false, NULL},
                                     {{"-niv", "--no-index-validation"}, false, NULL},
                                     {{"-r", "--keep-repaired"}, false, NULL},
                                     {{"-ri", "--require-index-components"}, false, NULL},
                                     {{"-t", "--no-tokens"}, false, NULL},
                                     {.value = NULL}};
    struct backup_import import = {0};
    struct operands operands;

    BASE_TRY(parse_arguments(call, options, &operands));
    if (operands.count < 3)
        return base_err_set(call->err, BASE_E_SYNTAX, "name a keyspace, a table and a directory");
    /* The command may run in another process than the caller's, with another working directory. */
    for (size_t i = 2; i < operands.count; i++)
        if (operands.words[i][0] != '/')
            return base_err_set(call->err, BASE_E_SYNTAX,
                                "the directory %s is not an absolute path", operands.words[i]);

    BASE_TRY(begin_import(call, operands.words, &import));
    import.skips_verification = no_verify != NULL;
    import.accepts_future = keep_timestamps != NULL;
    import.accepts_losses = yes != NULL;

    BASE_TRY(backup_import_snapshots(call->session, &import, operands.words + 2, operands.count - 2,
                                     call->err));
    put_import(call, &import, NULL);
    return BASE_OK;
}

int admini_refresh(struct admini_call *call)
{
    char path[NODE_PATH_LEN_MAX];
    struct backup_import import;
    const bool has_consent = strcmp(call->args[0], "--yes") == 0;
    if (call->arg_count != 2u + has_consent)
        return base_err_set(call->err, BASE_E_SYNTAX, "name a keyspace and a table");

    BASE_TRY(begin_import(call, call->args + has_consent, &import));
    import.accepts_losses = has_consent;
    BASE_TRY(backup_refresh_table(call->session, &import, call->err));
    put_import(call, &import, backup_table_get_path(call->node, import.table, path));
    return BASE_OK;
}

void admini_show_import(struct admini_renderer *l, struct base_slice json)
{
    if (admini_get_number(json, "sstables") == 0 && base_json_member(json, "directory").len) {
        show_member(l, json, "No new SSTables were found in ", "directory", "\n");
        return;
    }
    admini_put(l, "Imported %.0f row%s from %.0f SSTable%s", ADMINI_COUNT_ARG(json, "rows"),
               ADMINI_COUNT_ARG(json, "sstables"));
    show_member(l, json, " into ", "keyspace", "");
    show_member(l, json, ".", "table", "\n");
    show_member(l, json, "Warning: ", "warning", "\n");
}
