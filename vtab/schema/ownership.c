/* Determines which tables of a store belong to which definitions of a database (ownership.h). */
#include "vtab/schema/ownership.h"

#include "model/sql/text/token.h"
#include "node/client.h"
#include "node/query/owned_tables.h"
#include "vtab/schema/steps.h"
#include "vtab/sqlite/value.h"

SQLITE_EXTENSION_INIT3

const char *vtabi_make_relative_path(const char *directory, const char *file,
                                     struct base_arena *arena)
{
    size_t common = 0; /* the position of the slash after the last common component */
    for (size_t i = 0; file[i]; i++) {
        if (file[i] == '/' && (directory[i] == '/' || !directory[i]))
            common = i;
        if (file[i] != directory[i])
            break;
    }
    struct base_buf path;
    base_buf_init_in_arena(&path, arena, VTABI_BUF_MAX);
    for (const char *p = directory + common; *p; p++)
        if (*p == '/')
            base_buf_add_str(&path, "../");
    base_buf_add_str(&path, file + common + 1);
    return base_buf_end(&path) == BASE_OK ? base_arena_strdup(arena, base_buf_view(&path)) : NULL;
}

const struct vtabi_record *vtabi_find_record(const struct vtabi_records *records,
                                             const struct model_table *table)
{
    const struct vtabi_record *record = vtabi_records_find_id(records, table->id);
    if (record)
        return record;
    record = vtabi_records_find_id(records, node_get_original_id(table));
    return record && record->name ? record : NULL;
}

const struct model_table *vtabi_find_recorded_table(const struct model_schema *store,
                                                    const struct vtabi_record *record)
{
    return record->name ? node_find_by_original_id(store, record->id)
                        : model_schema_table_by_id(store, record->id);
}

bool vtabi_lacks_record(const struct model_table *table, const struct vtabi_records *records,
                        const char *owning_db)
{
    return !vtabi_find_record(records, table) && node_is_owned_by(table, owning_db);
}

bool vtabi_is_orphan(const struct model_table *table, const struct vtabi_records *records,
                     const char *owning_db)
{
    return node_is_uncommitted_table(table) && vtabi_lacks_record(table, records, owning_db) &&
           !node_is_restored_table(table);
}

/* Returns true if a record refers to `table`, or to the table of which it is a copy. */
static bool is_in_use(const struct model_table *table, const struct vtabi_records *records)
{
    for (const struct vtabi_record *r = records->items; r && r < records->items + records->count;
         r++) {
        const struct node_cql_name name = node_make_preferred_name(r->name ? r->name : "", r->id);
        if (r->name && base_slice_equal(table->name, base_slice_str(name.text)))
            return true;
    }
    return vtabi_find_record(records, table) != NULL;
}

int vtabi_find_namesake(const struct model_schema *store, const struct vtabi_records *records,
                        const char *sql_name, const struct model_table **out, struct base_err *err)
{
    const struct model_keyspace *keyspace =
        model_schema_keyspace(store, BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE));
    const bool has_id = !model_short_name_valid(base_slice_str(sql_name));
    const struct node_cql_name name = node_make_preferred_name(sql_name, (struct base_uuid){0});
    *out = keyspace && !has_id
               ? model_schema_table(store, keyspace->name, base_slice_str(name.text))
               : NULL;

    for (size_t i = 0; keyspace && has_id && i < keyspace->table_count; i++) {
        const struct model_table *table = keyspace->tables[i];
        if (!node_may_be_named_after(table->name, sql_name) || is_in_use(table, records) ||
            node_is_uncommitted_table(table))
            continue;
        if (*out)
            return base_err_set(err, BASE_E_EXISTS,
                                "both %.*s and %.*s may hold the rows of %s; attach one with USING "
                                "ringlet(" NODE_DEFAULT_KEYSPACE ".NAME), or drop the other",
                                BASE_SLICE_ARG((*out)->name), BASE_SLICE_ARG(table->name),
                                sql_name);
        *out = table;
    }
    return BASE_OK;
}

/* Prepares a query for the name and the text of each definition that may use this module. */
static int list_definitions(sqlite3 *db, const char *schema, sqlite3_stmt **out,
                            struct base_err *err)
{
    return vtabi_prepare(db, out, err,
                         "SELECT name, sql FROM \"%w\".sqlite_schema WHERE type = 'table' AND "
                         "rootpage = 0 AND instr(lower(sql), 'ringlet')",
                         schema);
}

/* Returns true if `name`, with or without quotes, follows "table =" or a dot in the definition. */
static bool refers_to(struct base_slice definition, struct base_slice name)
{
    struct base_slice before[2] = {0};
    for (struct base_slice token; (token = sql_next_token(&definition)).len;) {
        if ((sql_token_is(before[1], ".") ||
             (sql_token_is(before[0], "table") && sql_token_is(before[1], "="))) &&
            base_slice_equal_nocase(sql_strip_quotes(token), name))
            return true;
        before[0] = before[1];
        before[1] = token;
    }
    return false;
}

bool vtabi_may_be_attached(sqlite3 *db, const char *schema, const struct model_table *table)
{
    sqlite3_stmt *definitions;
    int rc;
    if (list_definitions(db, schema, &definitions, NULL) != BASE_OK)
        return true;
    while ((rc = sqlite3_step(definitions)) == SQLITE_ROW) {
        const char *text = (const char *)sqlite3_column_text(definitions, 1);
        if (!text || refers_to(base_slice_str(text), table->name))
            break;
    }
    sqlite3_finalize(definitions);
    return rc != SQLITE_DONE;
}

static bool has_table(const struct model_schema *store, const struct vtabi_record *record)
{
    const struct node_cql_name name = node_make_preferred_name(record->name, record->id);
    return vtabi_find_recorded_table(store, record) ||
           model_schema_table(store, BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE),
                              base_slice_str(name.text));
}

int vtabi_check_tables_present(sqlite3 *db, const char *schema, const struct model_schema *store,
                               const char *dir, struct base_err *err)
{
    BASE_AUTO_ARENA(arena);
    struct vtabi_records records;
    sqlite3_stmt *definitions = NULL;

    int rc = vtabi_registry_read(db, schema, &arena, &records, err);
    if (rc == BASE_OK)
        rc = list_definitions(db, schema, &definitions, err);

    while (rc == BASE_OK && sqlite3_step(definitions) == SQLITE_ROW) {
        const char *name = (const char *)sqlite3_column_text(definitions, 0);
        const struct vtabi_record *record = name ? vtabi_records_find_name(&records, name) : NULL;
        if (record && !has_table(store, record))
            rc = base_err_set(err, BASE_E_NOTFOUND,
                              "the data of table %s are not in %s; put back the data directory "
                              "that belongs to this database file, restore the table, or drop it",
                              name, dir);
    }

    return vtabi_finalize(db, definitions, rc, err);
}

static bool is_named_after(const struct model_table *table, const char *sql_name)
{
    const struct base_uuid id = node_get_original_id(table);
    const struct node_cql_name preferred = node_make_preferred_name(sql_name, id),
                               provisional = node_make_provisional_name(sql_name, id);
    return base_slice_equal(table->name, base_slice_str(preferred.text)) ||
           base_slice_equal(table->name, base_slice_str(provisional.text));
}

/* Appends a record for the definition `name` if a table without one is named after it. `records`
 * has room for all such tables. */
static int add_lost_record(const char *name, const struct model_schema *store,
                           const char *owning_db, struct base_arena *arena,
                           struct vtabi_records *records, struct base_err *err)
{
    for (size_t i = 0; i < store->table_count; i++) {
        const struct model_table *table = store->tables_by_id[i];
        if (!vtabi_lacks_record(table, records, owning_db) || !is_named_after(table, name))
            continue;
        const char *copy = base_arena_strdup(arena, base_slice_str(name));
        if (!copy)
            return base_err_no_memory(err, NULL);
        records->items[records->count++] =
            (struct vtabi_record){.id = node_get_original_id(table), .name = copy};
        break;
    }
    return BASE_OK;
}

/* Appends the missing records of the DROPs in `steps`, or of the others. A table's last counts. */
static int add_remembered(const struct vtabi_step *steps, const char *schema, bool is_dropped,
                          struct base_arena *arena, struct vtabi_records *records,
                          struct base_err *err)
{
    for (const struct vtabi_step *s = steps, *later; s; s = s->earlier) {
        if (s->kind != VTABI_STEP_RECORD || s->is_dropped != is_dropped ||
            sqlite3_stricmp(s->schema, schema) != 0 || vtabi_records_find_id(records, s->id))
            continue;
        for (later = s->later; later; later = later->later)
            if (later->kind == VTABI_STEP_RECORD && base_uuid_equal(later->id, s->id))
                break;
        if (later || (!is_dropped && vtabi_records_find_name(records, s->name)))
            continue;

        const char *name = is_dropped ? NULL : base_arena_strdup(arena, base_slice_str(s->name));
        if (!is_dropped && !name)
            return base_err_no_memory(err, NULL);
        records->items[records->count++] = (struct vtabi_record){.id = s->id, .name = name};
    }
    return BASE_OK;
}

int vtabi_read_ownership(sqlite3 *db, const char *schema, const struct model_schema *store,
                         const char *owning_db, const struct vtabi_step *steps,
                         struct base_arena *arena, struct vtabi_records *out, struct base_err *err)
{
    size_t unrecorded_count = 0;
    BASE_TRY(vtabi_registry_read(db, schema, arena, out, err));
    for (size_t i = 0; i < store->table_count; i++)
        unrecorded_count += vtabi_lacks_record(store->tables_by_id[i], out, owning_db);
    if (!unrecorded_count)
        return BASE_OK;

    for (const struct vtabi_step *step = steps; step; step = step->earlier)
        unrecorded_count++;
    struct vtabi_record *items =
        base_arena_alloc(arena, (out->count + unrecorded_count) * sizeof *items);
    if (!items)
        return base_err_no_memory(err, NULL);
    for (size_t i = 0; i < out->count; i++)
        items[i] = out->items[i];
    out->items = items;
    BASE_TRY(add_remembered(steps, schema, false, arena, out, err));

    sqlite3_stmt *definitions;
    int rc = list_definitions(db, schema, &definitions, err);
    while (rc == BASE_OK && sqlite3_step(definitions) == SQLITE_ROW) {
        const char *name = (const char *)sqlite3_column_text(definitions, 0);
        if (name && !vtabi_records_find_name(out, name))
            rc = add_lost_record(name, store, owning_db, arena, out, err);
    }
    BASE_TRY(vtabi_finalize(db, definitions, rc, err));

    /* A DROP that SQLite has undone without notice must not take the table of a definition. */
    return add_remembered(steps, schema, true, arena, out, err);
}
