/* The registry of owned tables (registry.h). A table counts as the registry only if its CREATE
 * statement is the one that this file writes. Any other object of that name is left alone. */
#include "vtab/schema/registry.h"

#include "base/checksum.h"
#include "node/client.h"
#include "node/prepared/prepare.h"
#include "vtab/sqlite/value.h"

SQLITE_EXTENSION_INIT3

#define REGISTRY "ringlet_owned_tables"
/* The name is quoted because the sqlite3 shell then adds IF NOT EXISTS in .schema and .dump. When
 * that output is replayed, an earlier CREATE VIRTUAL TABLE has already created the registry. */
#define REGISTRY_DEFINITION                                                                        \
    "\"" REGISTRY "\"(id TEXT PRIMARY KEY, name TEXT NOT NULL COLLATE NOCASE, "                    \
    "state TEXT NOT NULL, node TEXT NOT NULL) WITHOUT ROWID"
#define RECORDS_MAX 65536
#define DETACHED_MAX 1000
/* The `node` of a detached table's record. Its state is 'dropped', which release 0.3.0 accepts. */
#define DETACHED "(detached)"

static int compare_ids(const void *a, const void *b)
{
    _Static_assert(offsetof(struct vtabi_record, id) == 0, "records compare as IDs");
    return memcmp(a, b, sizeof(struct base_uuid));
}

const struct vtabi_record *vtabi_records_find_id(const struct vtabi_records *records,
                                                 struct base_uuid id)
{
    const struct vtabi_record *found =
        records->sorted_count
            ? bsearch(&id, records->items, records->sorted_count, sizeof *found, compare_ids)
            : NULL;
    for (size_t i = records->sorted_count; !found && i < records->count; i++)
        if (base_uuid_equal(records->items[i].id, id))
            found = &records->items[i];
    return found;
}

const struct vtabi_record *vtabi_records_find_name(const struct vtabi_records *records,
                                                   const char *name)
{
    for (size_t i = 0; i < records->count; i++)
        if (records->items[i].name && sqlite3_stricmp(records->items[i].name, name) == 0)
            return &records->items[i];
    return NULL;
}

static const char *get_text(sqlite3_stmt *statement, int column)
{
    const char *text = (const char *)sqlite3_column_text(statement, column);
    return text ? text : "";
}

static int fail_corrupt(const char *schema, struct base_err *err)
{
    return base_err_set(err, BASE_E_CORRUPT,
                        "cannot read %s." REGISTRY ": a row is malformed, or an authorizer hides "
                        "it; restore the database file, or allow the read",
                        schema);
}

/* Sets *pin to a running statement if the database has the registry, and otherwise to NULL. The
 * statement keeps the read lock for the caller's next query, and the caller finalizes it. */
static int pin_registry(sqlite3 *db, const char *schema, sqlite3_stmt **pin, struct base_err *err)
{
    sqlite3_stmt *statement;
    *pin = NULL;
    BASE_TRY(vtabi_prepare(db, &statement, err,
                           "SELECT 1 FROM \"%w\".sqlite_schema WHERE name = '" REGISTRY
                           "' AND sql = 'CREATE TABLE " REGISTRY_DEFINITION "'",
                           schema));
    if (sqlite3_step(statement) != SQLITE_ROW)
        return vtabi_finalize(db, statement, BASE_OK, err);
    *pin = statement;
    return BASE_OK;
}

static int test_registry_exists(sqlite3 *db, const char *schema, bool *exists, struct base_err *err)
{
    sqlite3_stmt *pin;
    const int rc = pin_registry(db, schema, &pin, err);
    *exists = pin != NULL;
    return vtabi_finalize(db, pin, rc, err);
}

/* Appends the statement's current row (id, name, state, number of rows) to `out`. */
static int read_record(sqlite3_stmt *statement, const char *schema, struct base_arena *arena,
                       struct vtabi_records *out, struct base_err *err)
{
    const sqlite3_int64 total = sqlite3_column_int64(statement, 3);
    if (total > RECORDS_MAX)
        return base_err_set(err, BASE_E_LIMIT,
                            "cannot read %s." REGISTRY ": it has more than %d rows; restore the "
                            "database file",
                            schema, RECORDS_MAX);
    if ((sqlite3_int64)out->count >= total)
        return fail_corrupt(schema, err);

    if (!out->items && !(out->items = base_arena_alloc(arena, (size_t)total * sizeof *out->items)))
        return base_err_no_memory(err, NULL);

    struct vtabi_record *record = &out->items[out->count++];
    const bool is_live = strcmp(get_text(statement, 2), "live") == 0;
    if (!base_uuid_parse(base_slice_str(get_text(statement, 0)), &record->id) ||
        (!is_live && strcmp(get_text(statement, 2), "dropped") != 0))
        return fail_corrupt(schema, err);

    if (out->sorted_count + 1 == out->count &&
        (out->count == 1 || compare_ids(record - 1, record) < 0))
        out->sorted_count++;
    record->name =
        is_live ? base_arena_strdup(arena, base_slice_str(get_text(statement, 1))) : NULL;
    return is_live && !record->name ? base_err_no_memory(err, NULL) : BASE_OK;
}

int vtabi_registry_read(sqlite3 *db, const char *schema, struct base_arena *arena,
                        struct vtabi_records *out, struct base_err *err)
{
    sqlite3_stmt *pin, *statement;
    *out = (struct vtabi_records){0};
    BASE_TRY(pin_registry(db, schema, &pin, err));
    if (!pin)
        return BASE_OK;

    int rc = vtabi_prepare(db, &statement, err,
                           "SELECT id, name, state, (SELECT count(*) FROM \"%w\"." REGISTRY
                           ") FROM \"%w\"." REGISTRY,
                           schema, schema);
    while (rc == BASE_OK && sqlite3_step(statement) == SQLITE_ROW)
        rc = read_record(statement, schema, arena, out, err);
    return vtabi_finalize(db, pin, vtabi_finalize(db, statement, rc, err), err);
}

int vtabi_registry_find(sqlite3 *db, const char *schema, const char *name, bool *found,
                        struct base_uuid *id, struct base_err *err)
{
    sqlite3_stmt *pin, *statement;
    *found = false;
    BASE_TRY(pin_registry(db, schema, &pin, err));
    if (!pin)
        return BASE_OK;

    int rc = vtabi_prepare(db, &statement, err,
                           "SELECT id FROM \"%w\"." REGISTRY " WHERE name = %Q AND state = 'live'",
                           schema, name);
    *found = rc == BASE_OK && sqlite3_step(statement) == SQLITE_ROW;
    const bool is_valid = !*found || base_uuid_parse(base_slice_str(get_text(statement, 0)), id);
    rc = vtabi_finalize(db, pin, vtabi_finalize(db, statement, rc, err), err);
    return is_valid ? rc : fail_corrupt(schema, err);
}

int vtabi_registry_put(sqlite3 *db, const char *schema, struct base_uuid id, const char *name,
                       bool is_dropped, struct base_slice node_spec, struct base_err *err)
{
    bool exists;
    int rc = test_registry_exists(db, schema, &exists, err);
    if (rc == BASE_OK && !exists)
        rc = vtabi_exec(db, err, "CREATE TABLE \"%w\"." REGISTRY_DEFINITION, schema);
    if (rc == BASE_OK)
        rc = vtabi_exec(db, err, "REPLACE INTO \"%w\"." REGISTRY " VALUES(%Q, %Q, %Q, '%.*q')",
                        schema, base_uuid_text(id).text, name, is_dropped ? "dropped" : "live",
                        (int)node_spec.len, node_spec.len ? (const char *)node_spec.data : "");
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "record table %s in " REGISTRY, name);
}

int vtabi_registry_forget(sqlite3 *db, const char *schema, const char *name, struct base_err *err)
{
    bool exists;
    BASE_TRY(test_registry_exists(db, schema, &exists, err));
    if (!exists)
        return BASE_OK;
    return vtabi_exec(db, err, "DELETE FROM \"%w\"." REGISTRY " WHERE name = %Q AND state = 'live'",
                      schema, name);
}

int vtabi_registry_purge(sqlite3 *db, const char *schema, struct base_uuid id,
                         struct base_slice node_spec, struct base_err *err)
{
    return vtabi_exec(db, err, "DELETE FROM \"%w\"." REGISTRY " WHERE id = %Q AND node = '%.*q'",
                      schema, base_uuid_text(id).text, (int)node_spec.len,
                      node_spec.len ? (const char *)node_spec.data : "");
}

static struct base_uuid make_detached_id(struct base_slice name, struct base_slice node_spec)
{
    struct base_uuid id;
    base_put_be64(id.bytes, base_checksum(name.data, name.len));
    base_put_be64(id.bytes + 8, node_spec.len ? base_checksum(node_spec.data, node_spec.len) : 0);
    return id;
}

int vtabi_registry_put_detached(sqlite3 *db, const char *schema, struct base_slice name,
                                struct base_slice node_spec, struct base_err *err)
{
    const struct base_uuid id = make_detached_id(name, node_spec);
    BASE_TRY(vtabi_registry_put(db, schema, id, "", true, BASE_SLICE_LIT(DETACHED), err));
    return vtabi_exec(db, err,
                      "DELETE FROM \"%w\"." REGISTRY " WHERE id IN (SELECT id FROM \"%w\"." REGISTRY
                      " WHERE node = '" DETACHED "' AND id <> %Q LIMIT -1 OFFSET %d)",
                      schema, schema, base_uuid_text(id).text, DETACHED_MAX);
}

int vtabi_registry_put_notice(sqlite3 *db, const char *schema, struct base_err *err)
{
    const struct base_slice text = BASE_SLICE_LIT(
        "The rows of partitioned tables are missing from copies that are made without Ringlet's "
        "extension. Save them with ringlet_backup(), or for a cluster with: ringlet "
        "backup create");
    return vtabi_registry_put(db, schema,
                              make_detached_id(BASE_SLICE_LIT("(notice)"), (struct base_slice){0}),
                              "", true, text, err);
}

int vtabi_registry_put_decision(sqlite3 *db, const char *schema, const char *path, uint64_t id,
                                struct base_err *err)
{
    char text[64];
    sqlite3_snprintf(sizeof text, text, NODE_DECISION_FORMAT, (unsigned long long)id);
    return vtabi_registry_put(db, schema,
                              make_detached_id(BASE_SLICE_LIT("(commit)"), base_slice_str(path)),
                              "", true, base_slice_str(text), err);
}

int vtabi_registry_find_decision(sqlite3 *db, const char *schema, uint64_t id, bool *found,
                                 struct base_err *err)
{
    sqlite3_stmt *pin, *row;
    *found = false;
    BASE_TRY(pin_registry(db, schema, &pin, err));
    if (!pin)
        return BASE_OK;

    const int rc = vtabi_prepare(
        db, &row, err, "SELECT 1 FROM \"%w\"." REGISTRY " WHERE node = '" NODE_DECISION_FORMAT "'",
        schema, (unsigned long long)id);
    *found = rc == BASE_OK && sqlite3_step(row) == SQLITE_ROW;
    return vtabi_finalize(db, pin, vtabi_finalize(db, row, rc, err), err);
}

int vtabi_registry_check_detached(sqlite3 *db, const char *schema,
                                  const struct vtabi_records *records, struct base_slice name,
                                  struct base_slice node_spec, bool exists, struct base_err *err)
{
    const struct base_uuid id = make_detached_id(name, node_spec);
    if (!vtabi_records_find_id(records, id))
        return BASE_OK;
    if (!exists)
        return vtabi_registry_purge(db, schema, id, BASE_SLICE_LIT(DETACHED), err);
    return base_err_set(
        err, BASE_E_EXISTS,
        "DROP TABLE has only detached " NODE_DEFAULT_KEYSPACE ".%.*s, which keeps "
        "its rows; delete it with SELECT ringlet_cql('DROP TABLE " NODE_DEFAULT_KEYSPACE
        ".%.*s'), or use it again by adding keyspace='" NODE_DEFAULT_KEYSPACE "' to the definition",
        BASE_SLICE_ARG(name), BASE_SLICE_ARG(name));
}
