/* The conversions of `ringlet upgrade` (upgrade.h).
 *
 * The store and the database commit separately, so a table becomes an ordinary one in four steps:
 * it is frozen, its copy is committed under a name that contains its ID, it is dropped, and the
 * copy takes its name.
 *
 * Invariants:
 *  1. A committed copy has all rows of its table for as long as that is frozen.
 *  2. A table is dropped only if it is frozen and has a committed copy. */
#include "vtab/upgrade.h"

#include "base/consistency.h"
#include "model/row/read.h"
#include "model/schema/index_options.h"
#include "model/schema/legacy.h"
#include "model/schema/outbox.h"
#include "node/os/testing.h"
#include "node/query/alter_table.h"
#include "node/query/owned_tables.h"
#include "sql/alter.h"
#include "sql/convert.h"
#include "vtab/schema/table.h"

/* The name of a copy consists of this prefix, the table's ID and its name in SQL. */
#define COPY_PREFIX "ringlet_upgrade_"
enum { ID_AT = sizeof COPY_PREFIX - 1, ID_LEN = 36, NAME_AT = ID_AT + ID_LEN };

/* Sets *out to the first value of the query in `text`, which it frees, or to NULL if there is none.
 * The value is allocated in the arena. */
static int select_text(struct vtab_upgrade *u, char *text, const char **out)
{
    sqlite3_stmt *row = NULL;
    int rc = text ? vtabi_prepare(u->db, &row, u->err, "%s", text) : BASE_E_NOMEM;
    sqlite3_free(text);

    *out = NULL;
    if (rc == BASE_OK && sqlite3_step(row) == SQLITE_ROW &&
        sqlite3_column_type(row, 0) != SQLITE_NULL) {
        const char *value = (const char *)sqlite3_column_text(row, 0);
        if (!value || !(*out = base_arena_strdup(&u->arena, base_slice_str(value))))
            rc = base_err_no_memory(u->err, NULL);
    }
    return vtabi_finalize(u->db, row, rc, u->err);
}
#define SELECT(u, out, ...) select_text(u, sqlite3_mprintf(__VA_ARGS__), out)

/* What an ordinary table cannot have. */

static int check_loss(const struct vtab_upgrade *u, bool is_lost, const char *what)
{
    if (!is_lost || u->accepts_losses)
        return BASE_OK;
    return base_err_set(u->err, BASE_E_INVALID,
                        "an ordinary table would lose %s; accept that with --yes, or keep the "
                        "table partitioned with --drop-constraints",
                        what);
}

static int check_definition(struct vtab_upgrade *u, const struct model_table *table)
{
    if (table->view || table->view_count || table->static_count ||
        model_table_has_counters(table) || model_table_get_outbox(u->schema, table))
        return base_err_set(u->err, BASE_E_INVALID,
                            "an ordinary table cannot have materialized views, static columns, "
                            "counters or a push; remove them, or use --drop-constraints");
    BASE_TRY(check_loss(u, table->options.default_time_to_live_s, "the default TTL"));
    BASE_TRY(check_loss(u, table->options.cdc, "the change feed"));
    BASE_TRY(check_loss(u, table->has_masks, "the masks"));
    BASE_TRY(check_loss(u, model_table_has_vector_index(table), "the vector index"));

    struct sql_definition stored;
    BASE_TRY(sql_definition_parse_stored(&u->arena, table, &stored, u->err));
    for (const struct model_column *c = table->columns; c < table->columns + table->column_count;
         c++) {
        const struct sql_declared_column *listed =
            sql_definition_find_column(&stored, c->name, sql_get_key_position(table, c));
        struct model_check_term term;
        for (struct base_reader in = base_reader(c->check); model_check_get_term(&in, &term);)
            BASE_TRY(check_loss(u, !listed || !sql_find_check(listed, &term), "a CHECK of CQL"));
        BASE_TRY(check_loss(u, model_sql_has_prefix(c->name, MODEL_SQL_ORPHAN_PREFIX),
                            "the column of an interrupted migration"));
    }
    return BASE_OK;
}

/* The test of the texts is coarse, because the user can overrule it. */
static int check_dependents(struct vtab_upgrade *u, const char *name)
{
    const char *what;
    BASE_TRY(SELECT(u, &what,
                    "SELECT printf('the hidden column %%s, which the %%s %%s seems to use', "
                    "column1, type, name) "
                    "FROM main.sqlite_schema, (VALUES ('allow_filtering'), ('consistency'), "
                    "('ttl'), ('writetime'), ('token'), ('ringlet_key')) "
                    "WHERE type IN ('view', 'trigger') AND instr(lower(sql), lower(%Q)) AND "
                    "lower(sql) || ' ' GLOB '*[^a-z]' || column1 || '[^a-z_]*' AND "
                    "column1 NOT IN (SELECT lower(c.name) FROM ringlet_columns(%Q) AS c)",
                    name, name));
    return check_loss(u, what, what);
}

/* SQLite computes the generated columns of the copy anew, but does not convert the results to their
 * declared types as release 0.5.0 did. */
static int check_generated(struct vtab_upgrade *u, const char *name, const char *copy)
{
    const char *values, *differing = NULL;
    BASE_TRY(SELECT(u, &values,
                    "SELECT group_concat(printf('quote(t.\"%%w\")', name)) FROM "
                    "pragma_table_xinfo(%Q) WHERE hidden",
                    copy));
    if (values)
        BASE_TRY(SELECT(u, &differing,
                        "SELECT %s FROM main.\"%w\" AS t EXCEPT SELECT %s FROM \"%w\" AS t WHERE "
                        "ringlet_allow_filtering = 1",
                        values, copy, values, name));
    return check_loss(u, differing, "the spelling or rounding of some generated values");
}

static bool has_expiry(struct base_slice encoded)
{
    struct model_row row;
    struct model_cell cell;
    if (!model_row_decode(encoded, &row))
        return false; /* the copy reports the corruption */

    for (struct model_cells cells = model_cells_begin(&row); model_cells_next(&cells, &cell) > 0;)
        if (cell.flags & MODEL_CELL_EXPIRING)
            return true;
    return row.flags & MODEL_ROW_LIVENESS_TTL;
}

/* Reads all rows from all replicas. SQL's column `ttl` would not show the TTL of a single value. */
static int check_rows(struct vtab_upgrade *u, const struct model_table *table)
{
    struct node_read *read = NULL;
    struct model_live_row row;
    struct model_read command = MODEL_READ_INIT;
    command.table_id = table->id;
    command.epoch = node_schema_epoch(node_session_node(u->session));
    command.slices = model_slices_all;

    int rc = node_read_open(u->session, table, &command, BASE_CL_ALL, &read, u->err);
    while (rc == BASE_OK && (rc = node_read_next(read, &row, u->err)) == BASE_OK && row.pkey.len)
        rc = check_loss(u, has_expiry(row.row), "the TTLs of its rows");
    node_read_free(read);
    return rc;
}

/* Ordinary tables. */

static int set_frozen(struct vtab_upgrade *u, const struct model_table *table, bool is_frozen,
                      struct base_err *err)
{
    const struct model_frozen_mark mark = model_make_frozen_mark(table);
    const struct node_alteration change = {
        .table = table,
        .entries = {{BASE_SLICE_LIT(MODEL_LEGACY_FROZEN_KEY),
                     base_slice_str(is_frozen ? mark.text : "")}},
        .entry_count = 1};
    return node_alter_table(u->session, &change, err);
}

/* Sets *name to the table's name in the database. A table that it lacks, as after a restore, is
 * attached, unless that would take the rows from another database. */
static int find_sql_name(struct vtab_upgrade *u, const struct model_table *table, const char **name)
{
    const struct vtabi_table *found = NULL;
    BASE_TRY(vtabi_exec(u->db, u->err, "PRAGMA table_list")); /* connects the virtual tables */
    for (struct vtabi_table *t = vtabi_host_find(u->db)->tables; t; t = t->next)
        if ((!found || found->attached) && vtabi_table_bind(t, NULL) == BASE_OK &&
            base_uuid_equal(t->binding->table->id, table->id))
            found = t;

    const char *dir = node_dir(node_session_node(u->session)), *is_beside;
    BASE_TRY(SELECT(u, &is_beside, "SELECT 1 WHERE %Q || '-ringlet' = %Q",
                    vtabi_get_path(u->db, "main"), dir));
    const bool is_ours =
        node_is_owned_by(table, ".") ? is_beside != NULL : found && found->is_owned;
    if (!is_ours && !node_is_abandoned_table(table, dir))
        return base_err_set(u->err, BASE_E_INVALID,
                            "it belongs to another database file; name each table with its file");
    if (!(*name = base_arena_strdup(&u->arena, found ? base_slice_str(found->name) : table->name)))
        return base_err_no_memory(u->err, NULL);
    if (found)
        return BASE_OK;
    return vtabi_exec(u->db, u->err, "CREATE VIRTUAL TABLE %Q USING ringlet(\"%.*w\".\"%w\")",
                      *name, BASE_SLICE_ARG(table->keyspace), *name);
}

/* An index of CQL has no text. Each statement is prepared alone, because its text is untrusted. */
static int copy_indexes(struct vtab_upgrade *u, const struct model_table *table, const char *copy)
{
    struct sql_index *index;
    const char *none;
    BASE_TRY(sql_indexes_read(&u->arena, table, &index, u->err));
    for (; index; index = index->next)
        BASE_TRY(SELECT(u, &none, "CREATE %s INDEX main.\"%.*w\" ON \"%w\" %.*s",
                        index->is_unique ? "UNIQUE" : "", BASE_SLICE_ARG(index->name), copy,
                        BASE_SLICE_ARG(index->body)));

    for (const struct model_index *i = table->indexes; i < table->indexes + table->index_count; i++)
        if (!model_sql_is_own_index(i) && !i->metric)
            BASE_TRY(SELECT(u, &none, "CREATE INDEX main.\"%.*w\" ON \"%w\" (\"%.*w\")",
                            BASE_SLICE_ARG(i->name), copy,
                            BASE_SLICE_ARG(model_table_column_by_id(table, i->column)->name)));
    return BASE_OK;
}

static int copy_table(struct vtab_upgrade *u, const struct model_table *table)
{
    /* The first scan also repairs the replicas, which a frozen table would not allow. */
    BASE_TRY(check_definition(u, table));
    BASE_TRY(check_rows(u, table));
    BASE_TRY(set_frozen(u, table, true, u->err));
    node_pause_point("upgrade-frozen");
    BASE_TRY(check_rows(u, table));

    char id[ID_LEN + 1];
    const char *name = NULL, *copy, *columns, *last_key, *none;
    base_uuid_print(table->id, id);
    BASE_TRY(find_sql_name(u, table, &name));
    BASE_TRY(check_dependents(u, name));
    BASE_TRY(SELECT(u, &copy, "SELECT '" COPY_PREFIX "%s%q'", id, name));
    BASE_TRY(SELECT(u, &columns, "SELECT sql FROM ringlet_as_ordinary(%Q)", name));
    BASE_TRY(SELECT(u, &last_key, "SELECT last_key FROM ringlet_as_ordinary(%Q)", name));

    BASE_TRY(SELECT(u, &none, "CREATE TABLE main.\"%w\" (%s)", copy, columns));
    if (last_key)
        BASE_TRY(SELECT(u, &none, "INSERT INTO main.sqlite_sequence VALUES (%Q, CAST(%Q AS INT))",
                        copy, last_key));

    /* The pragma omits generated columns. OR ABORT overrides a constraint's ON CONFLICT REPLACE. */
    BASE_TRY(SELECT(u, &columns,
                    "SELECT group_concat(printf('t.\"%%w\"', name)) FROM pragma_table_info(%Q)",
                    copy));
    BASE_TRY(SELECT(u, &none,
                    "INSERT OR ABORT INTO main.\"%w\" SELECT %s FROM \"%w\" AS t WHERE "
                    "ringlet_allow_filtering = 1 AND ringlet_consistency = 'ALL'",
                    copy, columns, name));
    BASE_TRY(check_generated(u, name, copy));
    return copy_indexes(u, table, copy);
}

/* Sets *name to that of any copy, or to NULL. */
static int find_copy(struct vtab_upgrade *u, const char **name)
{
    return SELECT(u, name,
                  "SELECT name FROM main.sqlite_schema WHERE name GLOB '" COPY_PREFIX
                  "*' AND length(name) >= %d",
                  NAME_AT);
}

int vtab_upgrade_copy(struct vtab_upgrade *u)
{
    const char *other;
    BASE_TRY(vtabi_exec(u->db, u->err, "BEGIN IMMEDIATE"));
    BASE_TRY(find_copy(u, &other));
    if (other)
        return base_err_set(u->err, BASE_E_BUSY, "another `ringlet upgrade` is running; try again");

    for (size_t i = 0; i < u->table_count; i++) {
        const int rc = copy_table(u, u->tables[i]);
        if (rc == BASE_OK)
            continue;

        for (size_t k = 0; k < u->table_count; k++)
            (void)!set_frozen(u, u->tables[k], false, NULL);
        return base_err_wrap(u->err, rc, "no table was converted, because of %.*s.%.*s",
                             BASE_SLICE_ARG(u->tables[i]->keyspace),
                             BASE_SLICE_ARG(u->tables[i]->name));
    }

    /* A COMMIT that fails may have taken effect, so the tables then stay frozen (invariant 1). */
    return vtabi_exec(u->db, u->err, "COMMIT");
}

/* `table` is NULL if it has been dropped already. */
static int replace_table(struct vtab_upgrade *u, const struct model_table *table, const char *copy)
{
    /* --drop-constraints has given up this conversion, so the table may have newer rows. */
    if (table && !model_table_is_frozen(table))
        return vtabi_exec(u->db, u->err, "DROP TABLE main.\"%w\"", copy);

    node_pause_point("upgrade-copied");
    if (table)
        BASE_TRY(node_drop_tables(u->session, &table->id, 1, u->err));
    node_pause_point("upgrade-dropped");

    /* Only a file has a definition to drop. A table that has taken the name since must stay. */
    const char *name = copy + NAME_AT;
    BASE_TRY(vtabi_exec(u->db, u->err, "BEGIN IMMEDIATE; PRAGMA main.table_list"));
    struct vtabi_table *definition = vtabi_table_find(vtabi_host_find(u->db), "main", name);
    if (definition && vtabi_table_bind(definition, NULL) != BASE_OK)
        BASE_TRY(vtabi_exec(u->db, u->err, "DROP TABLE main.\"%w\"", name));

    u->finished_count++;
    return vtabi_exec(u->db, u->err, "ALTER TABLE main.\"%w\" RENAME TO \"%w\"; COMMIT", copy,
                      name);
}

int vtab_upgrade_finish(struct vtab_upgrade *u)
{
    /* Without legacy_alter_table, RENAME would fail on the views of the dropped table. */
    struct node *node = node_session_node(u->session);
    BASE_TRY(vtabi_exec(u->db, u->err,
                        "PRAGMA busy_timeout = 30000; PRAGMA legacy_alter_table = 1; PRAGMA "
                        "main.synchronous = EXTRA"));
    if (!vtabi_host_find(u->db)->partitioned)
        BASE_TRY(vtabi_exec(u->db, u->err, "SELECT ringlet_open(%Q)", node_dir(node)));

    for (;;) {
        const char *copy;
        struct base_uuid id;
        BASE_TRY(find_copy(u, &copy));
        if (!copy)
            return BASE_OK;
        if (!base_uuid_parse(base_slice(copy + ID_AT, ID_LEN), &id))
            return base_err_set(u->err, BASE_E_INVALID, "the name %s is reserved; change it", copy);

        struct model_schema *schema = node_schema(node);
        const int rc = replace_table(u, model_schema_table_by_id(schema, id), copy);
        model_schema_release(schema);
        BASE_TRY(rc);
    }
}

/* Plain partitioned tables. */

int vtab_upgrade_drop_constraints(struct vtab_upgrade *u, const struct model_table *table)
{
    if (model_legacy_check_table(table, NULL) == BASE_OK)
        return set_frozen(u, table, false, u->err);

    struct base_buf text;
    base_buf_init_in_arena(&text, &u->arena, VTABI_BUF_MAX);
    struct base_buf history = text, indexes = text;

    /* With the old definition in its history, the table's files follow the new one. */
    struct sql_definition definition;
    BASE_TRY(sql_definition_parse_stored(&u->arena, table, &definition, u->err));
    base_buf_add_slice(&history,
                       model_options_get(&table->options.extensions, MODEL_SQL_HISTORY_KEY));
    model_sql_put_item(base_slice_str(sql_definition_hash(&definition).text), &history);

    BASE_TRY(sql_definition_complete(&u->arena, u->schema, table, &definition, u->err));
    BASE_TRY(sql_definition_spell_floats(&u->arena, table, &definition, u->err));
    BASE_TRY(sql_definition_update_options(&u->arena, table, &definition, u->err));
    sql_definition_convert(&definition, u->schema, table, false, &text);

    struct sql_index *index;
    BASE_TRY(sql_indexes_read(&u->arena, table, &index, u->err));
    for (; index; index = index->next)
        if (!index->is_unique)
            sql_index_put(index, &indexes);

    if (base_buf_end(&text) || base_buf_end(&history) || base_buf_end(&indexes))
        return base_err_no_memory(u->err, NULL);
    BASE_TRY(sql_definition_parse_columns(&u->arena, base_buf_view(&text), &definition, u->err));

    const struct node_alteration change = {
        .table = table,
        .entries = {{.key = BASE_SLICE_LIT(MODEL_LEGACY_FROZEN_KEY)},
                    {.key = BASE_SLICE_LIT(MODEL_SQL_UNIQUE_KEY)},
                    {BASE_SLICE_LIT(MODEL_SQL_DEFINITION_KEY), definition.stored_text},
                    {BASE_SLICE_LIT(MODEL_SQL_HISTORY_KEY), base_buf_view(&history)},
                    {BASE_SLICE_LIT(MODEL_SQL_INDEXES_KEY), base_buf_view(&indexes)}},
        .entry_count = 5};
    BASE_TRY(node_alter_table(u->session, &change, u->err));

    /* These columns have the expressions of UNIQUE indexes. SQL does not show one that remains. */
    for (size_t i = 0; i < table->column_count; i++) {
        if (!model_sql_has_prefix(table->columns[i].name, MODEL_SQL_UNIQUE_PREFIX))
            continue;

        const char *drop;
        BASE_TRY(SELECT(u, &drop,
                        "SELECT printf('ALTER TABLE \"%.*s\".\"%.*s\" DROP \"%%w\"', %.*Q)",
                        BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name),
                        BASE_SLICE_ARG(table->columns[i].name)));
        (void)!node_cql(u->session, base_slice_str(drop), &text, NULL);
    }
    return BASE_OK;
}
