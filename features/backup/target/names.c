/* The names and original IDs of the owned tables that a restore loads (target_private.h).
 *
 * An owned table belongs to the virtual table that has created it without naming a keyspace. That
 * is its definition. The SQLite database file lists its definitions in a registry
 * (docs/design/schema.md).
 *
 * The registry identifies a definition's table by its original ID, which a loaded table inherits.
 * A table gets the name that the registry has for that ID. Neither a restore nor a rename changes
 * the ID, so a repeated or resumed restore chooses the same definition. */
#include <limits.h>
#include <sqlite3.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/checksum.h"
#include "features/backup/target/target_private.h"
#include "node/query/owned_tables.h"

enum { BUSY_TIMEOUT_MS = 5000, RECORDS_SIZE_MAX = 16 << 20 };

struct backupi_registry_record {
    struct base_uuid id;
    struct node_cql_name name;
};

/* Reading the registry. */

/* Sets `path` to the database file that `dir` is named after, and returns whether that exists. */
static bool find_database(const char *dir, char path[PATH_MAX])
{
    const size_t suffix_len = strlen(BACKUP_STORE_SUFFIX);
    struct stat st;
    size_t len = strlen(dir);
    while (len > 0 && dir[len - 1] == '/')
        len--;
    if (len <= suffix_len || memcmp(dir + len - suffix_len, BACKUP_STORE_SUFFIX, suffix_len) != 0)
        return false;
    snprintf(path, PATH_MAX, "%.*s", (int)(len - suffix_len), dir);
    return stat(path, &st) == 0 && S_ISREG(st.st_mode);
}

/* Returns the last record that has the original ID of `table`, or NULL. */
static const struct backupi_registry_record *find_record(const struct backupi_selection *s,
                                                         const struct model_table *table)
{
    const struct base_uuid id = node_get_original_id(table);
    for (size_t i = s->record_count; node_is_owned_table(table) && i-- > 0;)
        if (base_uuid_equal(s->records[i].id, id))
            return &s->records[i];
    return NULL;
}

/* Appends the rows of `query` to `records`. Returns a result code of SQLite. */
static int read_records(sqlite3_stmt *query, struct base_buf *records)
{
    while (sqlite3_step(query) == SQLITE_ROW) {
        const char *id = (const char *)sqlite3_column_text(query, 0);
        const char *name = (const char *)sqlite3_column_text(query, 1);
        struct backupi_registry_record record;
        if (!id || !name || !base_uuid_parse(base_slice_str(id), &record.id))
            return SQLITE_CORRUPT;
        record.name = node_make_preferred_name(name, record.id);
        if (base_buf_put(records, &record, sizeof record) != BASE_OK)
            return SQLITE_NOMEM;
    }
    return sqlite3_reset(query);
}

/* Appends the file's live records to `records`, and makes `s` refer to that array. */
static int read_database(const char *path, struct base_buf *records, struct backupi_selection *s,
                         struct base_err *err)
{
    const struct model_schema *schema = s->backup->schema;
    const size_t first = s->record_count;
    sqlite3 *db = NULL;
    sqlite3_stmt *query = NULL;

    int code = sqlite3_open_v2(path, &db, SQLITE_OPEN_READONLY, NULL);
    if (code == SQLITE_OK) {
        sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_VIEW, 0, NULL); /* the file is untrusted */
        sqlite3_busy_timeout(db, BUSY_TIMEOUT_MS);
        code = sqlite3_exec(db, "BEGIN", NULL, NULL, NULL);
    }

    if (code == SQLITE_OK) {
        code = sqlite3_prepare_v2(
            db, "SELECT id, name FROM ringlet_owned_tables WHERE state = 'live'", -1, &query, NULL);
        code = code == SQLITE_ERROR ? SQLITE_OK : code; /* there is no registry */
    }
    if (query)
        code = read_records(query, records);

    s->records = (const struct backupi_registry_record *)records->data;
    s->record_count = records->len / sizeof *s->records;
    for (size_t i = 0; query && i < schema->table_count; i++) {
        const struct backupi_registry_record *record = find_record(s, schema->tables_by_id[i]);
        /* The record of a DROP is no guide, because later DDL removes it. */
        s->may_repeat_drop |= node_is_owned_table(schema->tables_by_id[i]) &&
                              (!record || record < s->records + first);
    }

    sqlite3_finalize(query);
    sqlite3_close(db);
    s->has_database |= code == SQLITE_OK;

    if (code == SQLITE_OK || s->has_new_name)
        return BASE_OK;
    return base_err_set(err, code == SQLITE_BUSY ? BASE_E_BUSY : BASE_E_IO,
                        "cannot read the present names of the tables from %s: %s; end its "
                        "transactions, open it once if its program crashed, or move it aside if it "
                        "is damaged; a restore with --as does not need it",
                        path, sqlite3_errstr(code));
}

/* Returns true if the selection includes a keyspace in which the backup has an owned table. */
static bool may_involve_definitions(const struct backupi_selection *s)
{
    for (const struct backupi_target_keyspace *k = s->keyspaces;
         k < s->keyspaces + s->keyspace_count; k++)
        for (size_t i = 0; i < k->from->table_count; i++)
            if (node_is_owned_table(k->from->tables[i]))
                return true;
    return false;
}

static int read_registry(const char *dir, struct base_arena *arena, struct backupi_selection *s,
                         struct base_err *err)
{
    char resolved[PATH_MAX], path[PATH_MAX];
    struct base_buf records;
    base_buf_init_in_arena(&records, arena, RECORDS_SIZE_MAX);
    /* The path as it was given is read last, so that its records prevail. */
    if (realpath(dir, resolved) && find_database(resolved, path))
        BASE_TRY(read_database(path, &records, s, err));
    return find_database(dir, path) ? read_database(path, &records, s, err) : BASE_OK;
}

int backupi_read_registry(struct base_arena *arena, struct backupi_selection *s,
                          struct base_err *err)
{
    return !s->target->is_cluster && may_involve_definitions(s)
               ? read_registry(s->target->name, arena, s, err)
               : BASE_OK;
}

void backup_warn_of_uncommitted(const char *dir, const struct backup_set *backup,
                                void (*warn)(void *ctx, const char *text), void *ctx)
{
    struct backupi_selection s = {.backup = backup};
    BASE_AUTO_ARENA(arena);
    const bool is_read = read_registry(dir, &arena, &s, NULL) == BASE_OK && s.has_database;

    for (size_t i = 0; is_read && i < backup->schema->table_count; i++) {
        const struct model_table *table = backup->schema->tables_by_id[i];
        char text[256 + 2 * MODEL_NAME_LEN_MAX];
        /* A restored table lacks a record if its definition was dropped before the restore. */
        if (!node_is_owned_table(table) || node_is_restored_table(table) || find_record(&s, table))
            continue;

        snprintf(text, sizeof text,
                 "the database file has no committed record of " BACKUP_NAME_FMT "; if a "
                 "migration is in progress, the backup may lack that table's rows, so make a new "
                 "backup after it has committed",
                 BACKUP_NAME_ARG(table));
        warn(ctx, text);
    }
}

/* Choosing the names. */

/* Returns the record of the definition that has the name which `t` is to get, or NULL. */
static const struct backupi_registry_record *find_definition(const struct backupi_selection *s,
                                                             const struct backup_target_table *t)
{
    if (!base_slice_equal(t->keyspace, BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE)))
        return NULL;
    for (size_t i = s->record_count; i-- > 0;)
        if (base_slice_equal(base_slice_str(s->records[i].name.text), t->name))
            return &s->records[i];
    return NULL;
}

/* Warns if an owned table gets a name that no definition in the database file has. */
static void warn_if_unused(const struct backupi_selection *s, const struct backup_target_table *t)
{
    if (!s->has_database || !node_is_owned_table(t->from) || find_definition(s, t))
        return;
    backupi_warn(s,
                 "no definition uses " BACKUP_NAME_FMT ", unless it attaches that table; to give "
                 "the rows to the virtual table NAME, restore with `" BACKUP_NAME_FMT
                 " --as NAME --overwrite`",
                 BACKUP_NAME_ARG(t), BACKUP_NAME_ARG(t->from));
}

/* Returns EXISTS if `id`, the original ID of the table that has the name of `t`, is that of another
 * owned table of the backup. */
static int check_taker(const struct backupi_selection *s, const struct backup_target_table *t,
                       struct base_uuid id, struct base_err *err)
{
    const struct model_table *taker = node_find_by_original_id(s->backup->schema, id);
    if (!taker || taker == t->from || !node_is_owned_table(taker))
        return BASE_OK;
    return base_err_set(err, BASE_E_EXISTS,
                        "after the backup, its name was given to " BACKUP_NAME_FMT "; if that "
                        "table had its rows at the time of the backup, restore `" BACKUP_NAME_FMT
                        " --overwrite`, and keep the dropped table with `" BACKUP_NAME_FMT
                        " --as NAME`; if a migration was still filling it, the backup lacks its "
                        "rows, so restore `" BACKUP_NAME_FMT " --as %.*s --overwrite` instead; "
                        "in both cases, restore the other tables by naming them",
                        BACKUP_NAME_ARG(taker), BACKUP_NAME_ARG(taker), BACKUP_NAME_ARG(t->from),
                        BACKUP_NAME_ARG(t->from), BASE_SLICE_ARG(t->name));
}

int backupi_follow_renames(struct backupi_selection *s, struct base_err *err)
{
    int rc = BASE_OK;
    for (size_t i = 0; !s->has_new_name && rc == BASE_OK && i < s->table_count; i++) {
        struct backup_target_table *t = &s->tables[i];
        const struct backupi_registry_record *record = find_record(s, t->from);
        const struct base_slice name = record ? base_slice_str(record->name.text) : t->name;
        t->was_renamed = !base_slice_equal(name, t->name);
        if (t->was_renamed) {
            t->name = name;
            s->hash = base_checksum_seeded(&t->from->id, sizeof t->from->id, s->hash);
            s->hash = base_checksum_seeded(name.data, name.len, s->hash);
            backupi_warn(s,
                         BACKUP_NAME_FMT " was renamed after the backup, so its rows go "
                                         "to " BACKUP_NAME_FMT,
                         BACKUP_NAME_ARG(t->from), BACKUP_NAME_ARG(t));
        }

        record = find_definition(s, t);
        if (record && (rc = check_taker(s, t, record->id, err)) != BASE_OK)
            base_err_wrap(err, rc, "restore table " BACKUP_NAME_FMT, BACKUP_NAME_ARG(t));
    }
    return rc;
}

/* Comparing the names with the target. */

/* Returns CONFLICT if the target has the table with the original ID `id` under another name than
 * `t` is to get. `is_recorded` tells whether the registry gives it the name of `t`. */
static int check_same_name(const struct backup_target_table *t, const struct model_schema *target,
                           struct base_uuid id, bool is_recorded, struct base_err *err)
{
    const struct model_table *table = node_find_by_original_id(target, id);
    if (!table || base_slice_equal(table->name, t->name))
        return BASE_OK;
    if (is_recorded)
        return base_err_set(err, BASE_E_CONFLICT,
                            "the store still calls it " BACKUP_NAME_FMT "; read one of the "
                            "Ringlet tables in a connection that may write to the database file, "
                            "which completes the rename, and repeat the command",
                            BACKUP_NAME_ARG(table));
    return base_err_set(err, BASE_E_CONFLICT,
                        "it has been renamed to " BACKUP_NAME_FMT "; restore it by itself "
                        "with `" BACKUP_NAME_FMT " --as %.*s`, and the other tables by naming "
                        "them",
                        BACKUP_NAME_ARG(table), BACKUP_NAME_ARG(t->from),
                        BASE_SLICE_ARG(table->name));
}

int backupi_identify_table(const struct backupi_selection *s, struct backup_target_table *t,
                           const struct model_schema *target, struct base_err *err)
{
    const struct backupi_registry_record *record = find_definition(s, t);
    const struct model_table *holder = model_schema_table(target, t->keyspace, t->name);
    const bool is_owned = node_is_owned_table(t->from);
    const bool replaces_owned = holder && node_is_owned_table(holder);
    /* The table belongs to the definition that gets its rows, even if that is not the one that it
     * had. A further copy that --as makes must not be mistaken for the original. */
    t->original_id = record ? record->id : node_get_original_id(replaces_owned ? holder : t->from);
    t->has_original_id = is_owned && (record || replaces_owned || !s->has_new_name);
    if (record)
        BASE_TRY(check_same_name(t, target, record->id, true, err));
    if (!s->has_new_name && is_owned)
        BASE_TRY(check_same_name(t, target, node_get_original_id(t->from), false, err));
    if (!s->has_new_name && holder)
        BASE_TRY(check_taker(s, t, node_get_original_id(holder), err));
    return BASE_OK;
}

/* Warns if the definition that owned the table may have been created again, so that it uses a table
 * of another name. Different names in SQL can have the same stem, so the user has to decide. */
static void warn_of_successors(const struct backupi_selection *s,
                               const struct backup_target_table *t,
                               const struct model_schema *target)
{
    const struct base_slice stem = node_get_name_stem(t->from);
    if (!stem.len || !base_slice_equal(t->name, t->from->name))
        return;
    for (size_t i = 0; i < target->table_count; i++) {
        const struct model_table *other = target->tables_by_id[i];
        if (!base_slice_equal(other->keyspace, t->keyspace) ||
            !base_slice_equal(node_get_name_stem(other), stem) ||
            model_schema_table(s->backup->schema, other->keyspace, other->name))
            continue;
        backupi_warn(s,
                     "the rows go to " BACKUP_NAME_FMT ", but a virtual table that was created "
                     "after the backup uses " BACKUP_NAME_FMT "; to give it the rows, restore "
                     "again with `" BACKUP_NAME_FMT " --as %.*s --overwrite`",
                     BACKUP_NAME_ARG(t), BACKUP_NAME_ARG(other), BACKUP_NAME_ARG(t->from),
                     BASE_SLICE_ARG(other->name));
    }
}

void backupi_warn_of_definitions(const struct backupi_selection *s,
                                 const struct backup_target_table *t,
                                 const struct model_schema *target)
{
    warn_if_unused(s, t);
    warn_of_successors(s, t, target);
}
