/* Owned tables: tables of the default keyspace that belong to a definition in an SQLite database
 * (docs/design/schema.md). This file has the operations on the store. vtab/schema/owned.c decides
 * when to call them.
 *
 * A table's owning database is recorded in its `extensions` option, after the table's ID. A table
 * that is created from the output of DESCRIBE has another ID, and so has no owning database. Every
 * change here tests the owning database against the snapshot on which the change is based, so it
 * cannot affect any other table.
 */
#include "node/query/owned_tables.h"

#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>

#include "base/checksum.h"
#include "base/consistency.h"
#include "base/hex.h"
#include "model/row/read.h"
#include "model/schema/change.h"
#include "model/schema/sql_definition.h"
#include "model/schema/table_changes.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/core/parts.h"
#include "node/query/keyspace.h"

#define OWNING_DB_KEY "sqlite_owner"
#define RESTORED_KEY "sqlite_restored_as" /* its value is the name that the restore chose */
#define UNCOMMITTED_KEY "sqlite_uncommitted"
#define ORIGINAL_KEY "sqlite_original_id"
#define PREFIX_LEN 37 /* of the owning database's entry: the table's ID and a space */
#define ID_SUFFIX_BYTES 6
#define STEM_LEN_MAX (MODEL_SHORT_NAME_LEN_MAX - 1 - 2 * ID_SUFFIX_BYTES)

/* Returns at most `len_max` bytes of the name in lower case, with '_' for each byte that a CQL name
 * cannot contain. */
static struct node_cql_name fold_name(const char *sql_name, size_t len_max)
{
    struct node_cql_name name = {{0}};
    for (size_t i = 0; i < len_max && sql_name[i]; i++) {
        const uint8_t c = base_to_lower((uint8_t)sql_name[i]);
        name.text[i] = model_short_name_valid(base_slice(&c, 1)) ? (char)c : '_';
    }
    return name;
}

struct node_cql_name node_make_provisional_name(const char *sql_name, struct base_uuid id)
{
    struct node_cql_name name = fold_name(sql_name, STEM_LEN_MAX);
    size_t len = strlen(name.text);
    name.text[len++] = '_';
    base_hex_print(base_slice(id.bytes, ID_SUFFIX_BYTES), name.text + len);
    return name;
}

struct node_cql_name node_make_preferred_name(const char *sql_name, struct base_uuid id)
{
    return model_short_name_valid(base_slice_str(sql_name))
               ? fold_name(sql_name, MODEL_SHORT_NAME_LEN_MAX)
               : node_make_provisional_name(sql_name, id);
}

struct node_cql_name node_make_shared_name(const char *sql_name)
{
    uint64_t hash = 0;
    for (const uint8_t *c = (const uint8_t *)sql_name; *c; c++)
        hash = base_checksum_seeded(&(uint8_t){base_to_lower(*c)}, 1, hash);
    struct base_uuid suffix = {{0}};
    base_put_le64(suffix.bytes, hash);
    return node_make_preferred_name(sql_name, suffix);
}

bool node_may_be_named_after(struct base_slice name, const char *sql_name)
{
    const struct node_cql_name preferred =
        node_make_preferred_name(sql_name, (struct base_uuid){0});
    const size_t len = strlen(preferred.text),
                 stem_len =
                     len -
                     (model_short_name_valid(base_slice_str(sql_name)) ? 0 : 2 * ID_SUFFIX_BYTES);
    bool matches = name.len == len && memcmp(name.data, preferred.text, stem_len) == 0;
    for (size_t i = stem_len; matches && i < len; i++)
        matches = isxdigit(name.data[i]);
    return matches;
}

struct base_slice node_get_name_stem(const struct model_table *table)
{
    const struct base_slice name = table->name;
    size_t len = name.len;
    while (len > 0 && isxdigit(name.data[len - 1]))
        len--;
    const bool has_id =
        name.len - len == 2 * ID_SUFFIX_BYTES && len > 0 && name.data[len - 1] == '_';
    return base_slice(name.data, has_id && node_is_owned_table(table) ? len : 0);
}

struct base_uuid node_make_adopted_id(const struct model_table *table, const char *sql_name)
{
    struct base_uuid id = table->id;
    for (size_t i = 0; i < ID_SUFFIX_BYTES && !model_short_name_valid(base_slice_str(sql_name));
         i++) {
        const char *digits =
            (const char *)table->name.data + table->name.len - 2 * (ID_SUFFIX_BYTES - i);
        id.bytes[i] = (uint8_t)strtoul((char[]){digits[0], digits[1], 0}, NULL, 16);
    }
    return id;
}

static void format_prefix(struct base_uuid id, char *text)
{
    base_uuid_print(id, text);
    text[PREFIX_LEN - 1] = ' ';
}

/* Returns the table's owning database, which is untrusted, or an empty slice. */
static struct base_slice get_owning_db(const struct model_table *table)
{
    const struct base_slice recorded = model_options_get(&table->options.extensions, OWNING_DB_KEY);
    char prefix[PREFIX_LEN];
    format_prefix(table->id, prefix);
    return recorded.len > PREFIX_LEN && memcmp(recorded.data, prefix, PREFIX_LEN) == 0
               ? base_slice(recorded.data + PREFIX_LEN, recorded.len - PREFIX_LEN)
               : BASE_SLICE_LIT("");
}

bool node_is_owned_table(const struct model_table *table)
{
    return get_owning_db(table).len > 0;
}

bool node_is_owned_by(const struct model_table *table, const char *owning_db)
{
    return owning_db[0] && base_slice_equal(get_owning_db(table), base_slice_str(owning_db));
}

struct base_uuid node_get_original_id(const struct model_table *table)
{
    const struct base_slice text = model_options_get(&table->options.extensions, ORIGINAL_KEY);
    struct base_uuid id;
    return text.len > 0 && node_is_owned_table(table) && base_uuid_parse(text, &id) ? id
                                                                                    : table->id;
}

const struct model_table *node_find_by_original_id(const struct model_schema *schema,
                                                   struct base_uuid id)
{
    const struct model_table *table = model_schema_table_by_id(schema, id);
    for (size_t i = 0; !table && i < schema->table_count; i++)
        if (base_uuid_equal(node_get_original_id(schema->tables_by_id[i]), id))
            table = schema->tables_by_id[i];
    return table;
}

bool node_is_restored_table(const struct model_table *table)
{
    return base_slice_equal(model_options_get(&table->options.extensions, RESTORED_KEY),
                            table->name);
}

bool node_is_uncommitted_table(const struct model_table *table)
{
    return model_options_get(&table->options.extensions, UNCOMMITTED_KEY).len > 0;
}

/* The arguments of a schema change. Each change uses only some of them. */
struct request {
    struct base_uuid id;
    const char *owning_db;
    struct base_slice name;
    struct base_uuid original_id;
    const char *key; /* of an entry of `extensions` */
    struct base_slice value;
};

bool node_is_abandoned_table(const struct model_table *table, const char *dir)
{
    const struct base_slice owning_db = get_owning_db(table);
    const char *suffix = strrchr(dir, '-');
    char path[PATH_MAX];
    if (base_slice_equal(owning_db, BASE_SLICE_LIT("."))) {
        if (!suffix || strcmp(suffix, "-ringlet") != 0)
            return true;
        snprintf(path, sizeof path, "%.*s", (int)(suffix - dir), dir);
    } else {
        snprintf(path, sizeof path, "%s/%.*s", dir, BASE_SLICE_ARG(owning_db));
    }
    return !owning_db.len || (access(path, F_OK) != 0 && errno == ENOENT);
}

/* The entries of `extensions`. */

static int set_entry(struct base_arena *arena, struct model_table *table, const char *key,
                     struct base_slice value)
{
    return model_options_set(arena, &table->options.extensions, base_slice_str(key), value);
}

static int set_owning_db(struct base_arena *arena, struct model_table *table,
                         struct base_slice owning_db)
{
    char *value = base_arena_alloc(arena, PREFIX_LEN + owning_db.len);
    if (!value)
        return BASE_E_NOMEM;
    format_prefix(table->id, value);
    memcpy(value + PREFIX_LEN, owning_db.data, owning_db.len);
    return set_entry(arena, table, OWNING_DB_KEY, base_slice(value, PREFIX_LEN + owning_db.len));
}

static int set_uncommitted(struct base_arena *arena, struct model_table *table, bool is_uncommitted)
{
    return set_entry(arena, table, UNCOMMITTED_KEY, base_slice_str(is_uncommitted ? "true" : ""));
}

int node_set_owning_db(struct base_arena *arena, struct model_table *table, const char *owning_db,
                       bool is_uncommitted)
{
    BASE_TRY(node_remove_owning_db(arena, table));
    BASE_TRY(set_owning_db(arena, table, base_slice_str(owning_db)));
    return set_uncommitted(arena, table, is_uncommitted);
}

int node_set_original_id(struct base_arena *arena, struct model_table *table,
                         const struct base_uuid *id)
{
    struct base_slice value = {0};
    if (id) {
        if (base_arena_copy(arena, base_slice_str(base_uuid_text(*id).text), &value) != BASE_OK)
            return BASE_E_NOMEM;
    }
    return set_entry(arena, table, ORIGINAL_KEY, value);
}

int node_assign_restored_id(struct base_arena *arena, struct model_table *table,
                            struct base_uuid id)
{
    const struct base_slice owning_db = get_owning_db(table);
    table->id = id;
    if (!owning_db.len || !base_slice_equal(table->keyspace, BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE)))
        return BASE_OK;
    BASE_TRY(set_owning_db(arena, table, owning_db));
    return set_entry(arena, table, RESTORED_KEY, table->name);
}

int node_remove_owning_db(struct base_arena *arena, struct model_table *table)
{
    const struct base_slice none = {0};
    BASE_TRY(set_entry(arena, table, OWNING_DB_KEY, none));
    BASE_TRY(node_set_original_id(arena, table, NULL));
    BASE_TRY(set_uncommitted(arena, table, false));
    BASE_TRY(set_entry(arena, table, MODEL_SQL_DROPPING_KEY, none));
    return set_entry(arena, table, RESTORED_KEY, none);
}

/* Schema changes. */

/* Returns the table that the request may change, or NULL. */
static const struct model_table *find_table(const struct node_session *session,
                                            const struct model_schema *schema,
                                            const struct request *request)
{
    const struct model_table *table = model_schema_table_by_id(schema, request->id);
    return table && node_is_owned_by(table, request->owning_db) && node_is_standalone(session->node)
               ? table
               : NULL;
}

/* Drops one view of the table, or the table if it has none. */
static int analyze_drop(struct node_session *session, struct base_arena *arena,
                        const struct model_schema *schema, void *ctx, struct model_change *change,
                        bool *nothing, struct base_err *err)
{
    const struct model_table *table = find_table(session, schema, ctx);
    (void)arena, (void)err;
    *nothing = !table;
    if (table && table->view_count)
        table = table->views[0];
    if (table)
        *change = (struct model_change){.kind = MODEL_CHANGE_TABLE_DROP,
                                        .expected_epoch = schema->epoch,
                                        .keyspace = table->keyspace,
                                        .name = table->name,
                                        .table_id = table->id};
    return BASE_OK;
}

struct model_table *node_begin_alter(struct base_arena *arena, const struct model_schema *schema,
                                     const struct model_table *table, struct model_change *change)
{
    struct model_table *copy = base_arena_alloc(arena, sizeof *copy);
    if (copy)
        *copy = *table;
    *change = (struct model_change){.kind = MODEL_CHANGE_TABLE_ALTER,
                                    .expected_epoch = schema->epoch,
                                    .keyspace = table->keyspace,
                                    .name = table->name,
                                    .table_new = copy};
    return copy;
}

static int analyze_rename(struct node_session *session, struct base_arena *arena,
                          const struct model_schema *schema, void *ctx, struct model_change *change,
                          bool *nothing, struct base_err *err)
{
    const struct request *request = ctx;
    const struct model_table *table = find_table(session, schema, request);
    const bool renames = table && !model_schema_table(schema, table->keyspace, request->name);
    *nothing = !renames && !(table && node_is_uncommitted_table(table));
    if (*nothing)
        return BASE_OK;
    struct model_table *copy = node_begin_alter(arena, schema, table, change);
    if (!copy || set_uncommitted(arena, copy, false) != BASE_OK ||
        (renames &&
         set_entry(arena, copy, MODEL_SQL_RENAMED_KEY, BASE_SLICE_LIT("true")) != BASE_OK))
        return base_err_no_memory(err, NULL);
    if (renames)
        change->name = copy->name = request->name;
    return BASE_OK;
}

bool node_has_sql_name(const struct model_table *table, const char *sql_name)
{
    return base_slice_equal(model_options_get(&table->options.extensions, NODE_SQL_NAME_KEY),
                            node_make_sql_name_entry(sql_name));
}

/* Sets one entry of `extensions`, unless it has that value already. */
static int analyze_entry(struct node_session *session, struct base_arena *arena,
                         const struct model_schema *schema, void *ctx, struct model_change *change,
                         bool *nothing, struct base_err *err)
{
    const struct request *request = ctx;
    const struct model_table *table = find_table(session, schema, request);
    *nothing =
        !table || base_slice_equal(model_options_get(&table->options.extensions, request->key),
                                   request->value);
    if (*nothing)
        return BASE_OK;

    struct model_table *copy = node_begin_alter(arena, schema, table, change);
    if (!copy || set_entry(arena, copy, request->key, request->value) != BASE_OK)
        return base_err_no_memory(err, NULL);
    return BASE_OK;
}

static int analyze_adopt(struct node_session *session, struct base_arena *arena,
                         const struct model_schema *schema, void *ctx, struct model_change *change,
                         bool *nothing, struct base_err *err)
{
    const struct request *request = ctx;
    const struct model_table *table = model_schema_table_by_id(schema, request->id);
    *nothing = false;
    if (!table || !node_is_standalone(session->node))
        return base_err_set(err, BASE_E_CONFLICT, "the table was dropped meanwhile; try again");
    struct model_table *copy = node_begin_alter(arena, schema, table, change);
    return copy && node_set_owning_db(arena, copy, request->owning_db, false) == BASE_OK &&
                   node_set_original_id(arena, copy, &request->original_id) == BASE_OK
               ? BASE_OK
               : base_err_no_memory(err, NULL);
}

/* Runs a change in a session of its own, which calls none of the application's callbacks. */
static int run_change(struct node *node, node_ddl_fn *analyze, struct request *request,
                      struct base_err *err)
{
    struct node_session *session;
    int rc = node_session_new(node, &session, err);
    if (rc == BASE_OK)
        rc = node_run_ddl(session, analyze, request, err);
    node_session_free(session);
    return rc;
}

int node_drop_owned_table(struct node *node, struct base_uuid id, const char *owning_db,
                          struct base_err *err)
{
    struct request request = {.id = id, .owning_db = owning_db};
    struct model_schema *schema = node_schema(node);
    const struct model_table *table = model_schema_table_by_id(schema, id);
    const size_t change_count = table ? table->view_count + 1 : 0;
    model_schema_release(schema);
    for (size_t i = 0; i < change_count; i++)
        BASE_TRY(run_change(node, analyze_drop, &request, err));
    return BASE_OK;
}

int node_rename_owned_table(struct node *node, struct base_uuid id, const char *owning_db,
                            struct base_slice name, struct base_err *err)
{
    struct request request = {.id = id, .owning_db = owning_db, .name = name};
    return run_change(node, analyze_rename, &request, err);
}

int node_record_sql_name(struct node *node, struct base_uuid id, const char *owning_db,
                         const char *sql_name, struct base_err *err)
{
    struct request request = {id, owning_db, .key = NODE_SQL_NAME_KEY,
                              .value = node_make_sql_name_entry(sql_name)};
    return run_change(node, analyze_entry, &request, err);
}

int node_set_dropping(struct node *node, struct base_uuid id, const char *owning_db,
                      bool is_dropping, struct base_err *err)
{
    char mark[37];
    base_uuid_print(id, mark);
    struct request request = {id, owning_db, .key = MODEL_SQL_DROPPING_KEY,
                              .value = base_slice_str(is_dropping ? mark : "")};
    return run_change(node, analyze_entry, &request, err);
}

int node_adopt_table(struct node *node, struct base_uuid id, const char *owning_db,
                     struct base_uuid original_id, struct base_err *err)
{
    struct request request = {.id = id, .owning_db = owning_db, .original_id = original_id};
    return run_change(node, analyze_adopt, &request, err);
}

int node_test_table_empty(struct node *node, const struct model_table *table, bool *is_empty,
                          struct base_err *err)
{
    struct node_session *session;
    struct node_read *read = NULL;
    struct model_live_row row;
    struct model_read command = MODEL_READ_INIT;
    command.table_id = table->id;
    command.slices = model_slices_all;
    command.row_limit = 1;
    int rc = node_session_new(node, &session, err);
    if (rc == BASE_OK)
        rc = node_read_open(session, table, &command, BASE_CL_ONE, &read, err);
    if (rc == BASE_OK)
        rc = node_read_next(read, &row, err);
    *is_empty = rc == BASE_OK && row.pkey.len == 0;
    node_read_free(read);
    node_session_free(session);
    return rc;
}
