/* Declares a table's columns to SQLite, applies and stores the definition that its CQL table keeps
 * (docs/design/schema.md), and keeps the shadow table of the attach form. model/sql/text/ parses
 * definitions.
 *
 * NOT NULL and DEFAULT are not declared. SQLite enforces neither for a virtual table, but it would
 * take `x IS NULL` to be false, although CQL and expiry can leave such a column NULL. */
#include "model/schema/index_options.h"
#include "model/schema/legacy.h"
#include "model/schema/sql_definition.h"
#include "model/sql/text/alter.h"
#include "model/sql/text/times.h"
#include "node/query/create_table.h"
#include "vtab/schema/table.h"
#include "vtab/sqlite/peek.h"

/* Reconciling the definition with the schema. */

bool vtabi_can_be_sql_key(const struct model_table *schema, const struct model_column *column)
{
    return column && column->kind == MODEL_COLUMN_PARTITION_KEY &&
           schema->partition_key_count + schema->clustering_count == 1 &&
           !model_table_has_counters(schema) && sql_can_identify_row(column->type);
}

bool vtabi_is_declared_as(const struct sql_declared_column *declared, const struct model_type *type)
{
    if (model_sql_is_datetime_us(declared->type))
        return type->kind == MODEL_TYPE_BIGINT;
    if (declared->format == SQL_FORMAT_DATETIME)
        return type->kind == MODEL_TYPE_TIMESTAMP;
    if (declared->format == SQL_FORMAT_BLOB)
        return model_type_get_float_dimensions(type) > 0;
    /* A shadow table may list a duration without a collation. */
    return strcmp(declared->sql_type, sql_storage_class(type)) == 0 &&
           (strcmp(declared->collation, sql_collation_name(type)) == 0 ||
            (type->kind == MODEL_TYPE_DURATION && strcmp(declared->collation, "BINARY") == 0));
}

/* Returns the declaration for a column of the schema. If `definition` lists the column, it supplies
 * the properties that fit the schema. If `keeps_type` is set, a listed type is kept although the
 * column has another scalar type. `sql_type` is that of the stored definition. The result borrows
 * from `column` and `definition`. */
static struct sql_declared_column describe_column(const struct model_table *schema,
                                                  const struct model_column *column,
                                                  const struct sql_definition *definition,
                                                  const struct model_type *sql_type,
                                                  bool keeps_type)
{
    const size_t key_position = sql_get_key_position(schema, column);
    const struct sql_declared_column *listed =
        sql_definition_find_column(definition, column->name, key_position);
    struct sql_declared_column declared = listed ? *listed : (struct sql_declared_column){0};

    if (!base_slice_equal(declared.name, column->name))
        declared.written_name.len = 0;
    declared.name = column->name;
    declared.key_position = key_position;

    /* A definition is parsed without the user types, so only its scalar types are certain. */
    if (!listed || !(vtabi_is_declared_as(listed, column->type) ||
                     (keeps_type && model_type_is_scalar(column->type)))) {
        declared.sql_type = sql_storage_class(column->type);
        declared.collation = sql_collation_name(column->type);
        declared.written_type.len = declared.source_type.len = 0;
        declared.format = SQL_FORMAT_STANDARD;
        declared.type = sql_type;
        if (model_sql_is_datetime_us(sql_type)) {
            declared.sql_type = sql_storage_class(sql_type);
            declared.collation = sql_collation_name(sql_type);
            declared.written_type = BASE_SLICE_LIT("DATETIME");
            declared.source_type = BASE_SLICE_LIT("DATETIME(6)");
            declared.format = SQL_FORMAT_DATETIME;
        } else if (model_sql_is_time_us(sql_type)) {
            declared.written_type = BASE_SLICE_LIT("TIME TEXT");
            declared.source_type = BASE_SLICE_LIT("TIME(6)");
        } else {
            declared.type = NULL;
        }
    }

    declared.is_vector = model_type_get_float_dimensions(column->type) > 0;
    declared.is_sql_key &= vtabi_can_be_sql_key(schema, column);
    return declared;
}

/* The stored definition. */

/* A mirror's table obeys its own arguments only if the cluster stores no definition. */
static bool follows_mirror(const struct vtabi_table *table, const struct model_table *found)
{
    return table->is_mirrored && (table->attached || model_table_get_sql_definition(found).len);
}

int vtabi_check_definition(const struct vtabi_table *table, const struct sql_definition *definition,
                           const struct model_schema *schema, const struct model_table *found,
                           struct base_err *err)
{
    struct sql_definition wanted = *definition, stored;
    BASE_AUTO_ARENA(arena);
    BASE_TRY(sql_definition_parse_stored(&arena, found, &stored, err));
    if (sql_definition_is_known(definition, &stored, found))
        return BASE_OK;
    BASE_TRY(sql_definition_spell_floats(&arena, found, &wanted, err));
    BASE_TRY(sql_definition_fit_times(&arena, &wanted, schema, found, err));

    const struct node_definition cql = {.columns = wanted.columns, .with = wanted.with};
    unsigned ignored = 0;
    if (stored.column_count)
        ignored = NODE_IGNORE_COLUMN_NAMES | NODE_IGNORE_OMITTED_CHECKS |
                  (base_slice_equal(stored.with, definition->with) ? NODE_IGNORE_OPTIONS : 0);
    BASE_TRY(node_compare_table(table->site->session, schema, found, &cql, ignored, err));
    return stored.column_count ? sql_definition_compare(&wanted, &stored, found, err) : BASE_OK;
}

/* Returns true if the table has declared the columns of `found` as `stored` lists them. */
static bool is_declared_by(const struct vtabi_table *table, const struct model_table *found,
                           const struct sql_definition *stored)
{
    int count = 0;
    for (size_t i = 0; i < found->column_count; i++)
        count += !model_sql_is_hidden_column(&found->columns[i]);
    if (count != table->column_count)
        return false;

    const struct sql_declared_column *declared = table->declared;
    for (int i = 0; i < stored->column_count; i++) {
        const struct sql_declared_column *listed = &stored->declared[i];
        const struct model_column *column = sql_find_listed_column(found, listed);
        if (!column || model_sql_is_hidden_column(column))
            continue;
        const bool is_renamed = !base_slice_equal(listed->name, column->name); /* by CQL */
        if (declared == table->declared + count ||
            !base_slice_equal(declared->name, column->name) ||
            !base_slice_equal(sql_get_column_name(declared),
                              is_renamed ? column->name : listed->written_name) ||
            (vtabi_is_declared_as(listed, column->type) &&
             !base_slice_equal(declared->source_type, listed->source_type)))
            return false;
        declared++;
    }

    /* CQL has added the others, so they must not have the type of an earlier column. */
    for (; declared < table->declared + count; declared++)
        if (!model_table_column(found, declared->name) ||
            (declared->written_name.len && declared->source_type.len))
            return false;
    return true;
}

int vtabi_check_declared_columns(struct vtabi_table *table, const struct model_table *found,
                                 struct base_err *err)
{
    struct sql_definition stored;
    bool may_differ = table->was_altered || sql_is_altered(found);

    /* A declaration that was made without the store must not show NULL in a NOT NULL column. */
    for (int i = 0; i < table->column_count; i++)
        may_differ |=
            table->declared[i].is_not_null && !model_table_column(found, table->declared[i].name);

    BASE_AUTO_ARENA(arena);
    table->is_outdated = may_differ &&
                         sql_definition_parse_stored(&arena, found, &stored, NULL) == BASE_OK &&
                         !is_declared_by(table, found, &stored);

    return table->is_outdated
               ? base_err_set(err, BASE_E_CONFLICT,
                              "table %s has been altered: finish the connection's other "
                              "statements, and run the statement or its transaction again",
                              table->name)
               : BASE_OK;
}

/* Returns INVALID if a declared CHECK was never part of the table, which must then have replaced
 * the one that the definition created. */
static int require_checks(struct vtabi_table *table, const struct vtabi_binding *binding,
                          struct base_err *err)
{
    struct sql_definition stored = {0};

    for (int i = 0; i < table->column_count; i++) {
        const struct model_column *column = binding->columns[table->first_user_column + i];
        if (!table->declared[i].has_check || !column || column->check.len)
            continue;

        if (!stored.column_count)
            BASE_TRY(sql_definition_parse_stored(&table->constraint_arena, binding->table, &stored,
                                                 err));
        const struct sql_declared_column *listed =
            sql_definition_find_column(&stored, column->name, table->declared[i].key_position);
        if (!listed || !listed->has_check)
            return base_err_set(err, BASE_E_INVALID,
                                "%s.%.*s: the CQL table lacks the declared CHECK; add it with "
                                "ALTER TABLE in CQL, or remove it from the definition",
                                table->name, BASE_SLICE_ARG(column->name));
    }
    return BASE_OK;
}

/* Returns INVALID unless `constraint`, a sql_definition.removed_constraint, is NULL. */
static int refuse_removed(const struct vtabi_table *table, const char *constraint,
                          struct base_err *err)
{
    if (!constraint)
        return BASE_OK;
    return base_err_set(
        err, BASE_E_INVALID,
        "%s is read-only, because a partitioned table can no longer have %s; " MODEL_LEGACY_REMEDY,
        table->name, constraint);
}

int vtabi_load_constraints(struct vtabi_table *table, const struct vtabi_binding *binding,
                           struct base_err *err)
{
    struct sql_definition stored;

    base_arena_reset(&table->constraint_arena);
    table->follows_stored |=
        table->attached || follows_mirror(table, binding->table) || sql_is_altered(binding->table);

    if (!table->follows_stored)
        BASE_TRY(refuse_removed(table, table->removed_constraint, err));
    if (!table->follows_stored)
        return require_checks(table, binding, err);

    const int rc =
        sql_definition_parse_stored(&table->constraint_arena, binding->table, &stored, err);
    table->rejects_duplicates =
        stored.rejects_duplicates && !model_table_has_counters(binding->table);
    table->last_write_wins = table->declares_last_write_wins || stored.last_write_wins;
    table->has_not_null = false;

    for (int i = 0; i < table->column_count; i++) {
        const struct model_column *column = binding->columns[table->first_user_column + i];
        const struct sql_declared_column *listed =
            column ? sql_definition_find_column(&stored, column->name,
                                                sql_get_key_position(binding->table, column))
                   : NULL;
        table->declared[i].is_not_null = listed && listed->is_not_null;
        table->declared[i].checks = listed ? listed->checks : NULL;
        table->declared[i].default_value = listed ? listed->default_value : (struct sql_default){0};
        table->has_not_null |= table->declared[i].is_not_null;
    }

    BASE_TRY(rc);
    return refuse_removed(table, stored.removed_constraint, err);
}

bool vtabi_store_definition(struct vtabi_table *table)
{
    const struct base_slice text = table->definition_to_store;
    struct base_err err = {0};

    /* A schema change could disturb the transaction or a running scan. */
    if (table->site->joined_count || table->site->cursor_count)
        return false;

    table->definition_to_store.len = 0;
    if (vtabi_table_bind_for_plan(table, &err) != BASE_OK ||
        table->binding->has_unusable_constraints ||
        model_table_get_sql_definition(table->binding->table).len ||
        vtabi_check_writable(table->site, NULL) != BASE_OK)
        return false;

    const int rc = node_store_definition(table->site->session, table->binding->table, text, &err);
    if (rc != BASE_OK)
        sqlite3_log(SQLITE_WARNING,
                    "ringlet: the constraints and declared types of %s apply only to this "
                    "database, because its definition was not stored: %s",
                    table->name, base_err_message(&err, rc));
    return rc == BASE_OK;
}

void vtabi_store_definitions(const struct vtabi_site *site, const char *schema)
{
    /* This statement makes SQLite connect the tables that the application does not use. */
    (void)!vtabi_exec(site->host->db, NULL,
                      "SELECT count(*) FROM \"%w\".sqlite_schema s, pragma_table_info(s.name, %Q) "
                      "WHERE s.rootpage = 0 AND instr(lower(s.sql), 'ringlet(')",
                      schema, schema);
    for (struct vtabi_table *table = site->host->tables; table; table = table->next)
        if (table->definition_to_store.len && table->site == site && table->may_use_site)
            vtabi_store_definition(table);
}

/* Vector indexes. */

char *vtabi_format_vector_index(const struct model_table *found,
                                const struct sql_declared_column *declared)
{
    return sqlite3_mprintf(
        "CREATE CUSTOM INDEX IF NOT EXISTS ON \"%.*w\".\"%.*w\" (\"%.*w\") USING "
        "'StorageAttachedIndex' WITH OPTIONS = {'similarity_function': '%s'}",
        BASE_SLICE_ARG(found->keyspace), BASE_SLICE_ARG(found->name),
        BASE_SLICE_ARG(declared->name), model_metric_get_name(declared->metric));
}

static int create_vector_index(const struct vtabi_table *table, const struct model_table *found,
                               const struct sql_declared_column *declared, struct base_err *err)
{
    const struct model_column *column = model_table_column(found, declared->name);
    const struct model_index *index = column ? model_index_find_vector(found, column->id) : NULL;
    if (index && index->metric != declared->metric)
        return base_err_set(err, BASE_E_EXISTS,
                            "column %.*s has the index %.*s with distance_metric=%s; declare that "
                            "metric, or drop the index with ringlet_cql",
                            BASE_SLICE_ARG(column->name), BASE_SLICE_ARG(index->name),
                            model_metric_get_name(index->metric));
    if (index)
        return BASE_OK;

    char *cql = vtabi_format_vector_index(found, declared);
    BASE_AUTO_BUF(result, VTABI_BUF_MAX);
    const int rc = cql ? node_cql(table->site->session, base_slice_str(cql), &result, err)
                       : base_err_no_memory(err, NULL);
    sqlite3_free(cql);
    return rc;
}

int vtabi_create_declared_indexes(const struct vtabi_table *table, struct base_err *err)
{
    struct model_schema *schema;
    const struct model_table *found;
    int rc = vtabi_table_look_up(table, &schema, &found, err);
    for (int i = 0; rc == BASE_OK && i < table->column_count; i++)
        if (table->declared[i].metric)
            rc = create_vector_index(table, found, &table->declared[i], err);
    model_schema_release(schema);
    return rc;
}

/* The declaration. */

/* The long name and the short name of each hidden column. */
static const char *const hidden_names[VTABI_HIDDEN_KINDS][VTABI_HIDDEN_NAMES] = {
    [VTABI_ALLOW_FILTERING] = {"ringlet_allow_filtering", "allow_filtering"},
    [VTABI_CONSISTENCY] = {"ringlet_consistency", "consistency"},
    [VTABI_TTL] = {"ringlet_ttl", "ttl"},
    [VTABI_WRITETIME] = {"ringlet_writetime", "writetime"},
    [VTABI_K] = {"ringlet_k", "k"},
    [VTABI_EFFORT] = {"ringlet_search_effort", "search_effort"},
    [VTABI_DISTANCE] = {"ringlet_distance", "distance"},
};

enum vtabi_hidden_column vtabi_get_hidden_kind(const struct vtabi_table *table, int column)
{
    enum vtabi_hidden_column kind = column < 0 ? VTABI_HIDDEN_KINDS : 0;
    while (kind < VTABI_HIDDEN_KINDS && table->hidden[kind][0] != column &&
           table->hidden[kind][1] != column)
        kind++;
    return kind;
}

bool vtabi_is_option_column(const struct vtabi_table *table, int column)
{
    const enum vtabi_hidden_column kind = vtabi_get_hidden_kind(table, column);
    return kind == VTABI_ALLOW_FILTERING || kind == VTABI_CONSISTENCY || kind == VTABI_EFFORT;
}

/* Returns the position of the user column with this name in SQL, ignoring case, or -1. */
static int find_user_column(const struct vtabi_table *table, struct base_slice name)
{
    int i = table->column_count - 1;
    while (i >= 0 && !base_slice_equal_nocase(sql_get_column_name(&table->declared[i]), name))
        i--;
    return i;
}

static bool has_column_named(const struct vtabi_table *table, struct base_slice name)
{
    return find_user_column(table, name) >= 0;
}

int vtabi_find_column(const struct vtabi_table *table, struct base_slice name)
{
    const struct base_slice prefix = BASE_SLICE_LIT("ringlet_"), suffix = BASE_SLICE_LIT("_blob");
    const int position = find_user_column(table, name);
    if (position >= 0)
        return table->first_user_column + position;

    bool is_long = false;
    while (name.len > prefix.len &&
           base_slice_equal_nocase(base_slice(name.data, prefix.len), prefix)) {
        name = base_slice(name.data + prefix.len, name.len - prefix.len);
        is_long = true;
    }
    for (int kind = 0; kind < VTABI_HIDDEN_KINDS; kind++)
        if (base_slice_equal_nocase(name, base_slice_str(hidden_names[kind][1])))
            return is_long || table->hidden[kind][1] >= 0 ? table->hidden[kind][0] : -1;

    const size_t stem_len = name.len > suffix.len ? name.len - suffix.len : 0;
    const bool is_blob =
        stem_len && has_column_named(table, base_slice(name.data, stem_len)) &&
        base_slice_equal_nocase(base_slice(name.data + stem_len, suffix.len), suffix);
    return is_long || is_blob ? table->row_key_column : -1;
}

/* Appends `name`, prefixed with "ringlet_" as often as needed to differ from every user column. */
static void put_unique_name(const struct vtabi_table *table, const char *name, struct base_buf *out)
{
    const size_t start = out->len;
    base_buf_add_str(out, name);
    while (!out->failure &&
           has_column_named(table, base_slice(out->data + start, out->len - start))) {
        out->len -= strlen(name);
        base_buf_addf(out, "ringlet_%s", name);
    }
}

/* Returns true if the column must yield its name, because SQL ignores case and CQL does not. A name
 * that the definition lists takes precedence, and otherwise the earlier column does. */
static bool needs_alias(const struct vtabi_table *table, int index)
{
    const struct sql_declared_column *columns = table->declared;
    for (int i = 0; i < table->column_count && !columns[index].written_name.len; i++)
        if ((i < index || columns[i].written_name.len) &&
            base_slice_equal_nocase(sql_get_column_name(&columns[i]), columns[index].name))
            return true;
    return false;
}

/* Gives a column the first unused SQL name from NAME_2 to NAME_9. */
static int assign_alias(struct vtabi_table *table, int index, struct base_err *err)
{
    const struct base_slice name = table->declared[index].name;
    uint8_t *text = base_arena_zalloc(&table->arena, name.len + sizeof "_2");
    if (!text)
        return base_err_no_memory(err, NULL);

    const struct base_slice alias = base_slice(text, name.len + 2);
    memcpy(text, name.data, name.len);
    text[name.len] = '_';

    for (uint8_t digit = '2'; digit <= '9'; digit++) {
        text[name.len + 1] = digit;
        if (!has_column_named(table, alias)) {
            table->declared[index].written_name = alias;
            return BASE_OK;
        }
    }

    return base_err_set(err, BASE_E_INVALID,
                        "cannot declare table %s: too many columns differ from %.*s only in case, "
                        "which SQL ignores; drop or rename some with ringlet_cql('ALTER TABLE …')",
                        table->name, BASE_SLICE_ARG(name));
}

/* Appends the hidden columns of the first `kind_count` kinds to the declaration,
 * numbering them from *next and advancing it. */
static void declare_hidden_columns(struct vtabi_table *table, int kind_count, int *next,
                                   struct base_buf *sql)
{
    for (int i = 0; i < kind_count; i++) {
        const char *long_name = hidden_names[i][0], *short_name = hidden_names[i][1];
        const char *type = i == VTABI_DISTANCE ? "REAL HIDDEN" : "HIDDEN";
        put_unique_name(table, long_name, sql);
        base_buf_addf(sql, " %s, ", type);
        table->hidden[i][0] = (*next)++;
        if (table->long_names_only || has_column_named(table, base_slice_str(short_name)))
            continue;
        base_buf_addf(sql, "%s %s, ", short_name, type);
        table->hidden[i][1] = (*next)++;
    }
}

/* Appends the hidden column NAME_blob for each vector. */
static void declare_blob_columns(struct vtabi_table *table, int *next, struct base_buf *sql)
{
    for (int i = 0; i < table->column_count; i++) {
        struct sql_declared_column *column = &table->declared[i];
        if (!column->is_vector)
            continue;
        char *name = sqlite3_mprintf("%.*s_blob", BASE_SLICE_ARG(sql_get_column_name(column)));
        if (!name) {
            base_buf_record(sql, BASE_E_NOMEM);
        } else if (!has_column_named(table, base_slice_str(name))) {
            base_buf_record(sql, model_put_quoted(sql, base_slice_str(name)));
            base_buf_addf(sql, " BLOB HIDDEN, ");
            column->blob_column = (*next)++;
        }
        sqlite3_free(name);
    }
}

/* Sets table->allow_filtering_name, the name of the allow_filtering column that error messages
 * use. */
static int set_allow_filtering_name(struct vtabi_table *table, struct base_err *err)
{
    struct base_buf name;
    base_buf_init_in_arena(&name, &table->arena, VTABI_BUF_MAX);
    const bool has_short_name = table->hidden[VTABI_ALLOW_FILTERING][1] >= 0;
    put_unique_name(table, hidden_names[VTABI_ALLOW_FILTERING][has_short_name], &name);
    table->allow_filtering_name = base_buf_view(&name);
    return base_buf_end(&name) == BASE_OK ? BASE_OK : base_err_no_memory(err, NULL);
}

static void declare_user_column(const struct sql_declared_column *column, struct base_buf *sql)
{
    const struct base_slice type =
        column->written_type.len ? column->written_type : base_slice_str(column->sql_type);
    base_buf_record(sql, model_put_quoted(sql, sql_get_column_name(column)));
    /* The type is quoted, because SQLite's grammar allows only numbers in its parentheses. */
    base_buf_addf(sql, " \"%.*s%s\" COLLATE %s%s, ", BASE_SLICE_ARG(type),
                  column->is_hidden ? " HIDDEN" : "", column->collation,
                  column->is_sql_key ? " PRIMARY KEY" : "");
}

/* With more user columns than this, the hidden columns are declared first. The planner detects a
 * use of one in SQLite's colUsed mask, which has separate bits only for the first 63
 * columns. */
#define WIDE_COLUMNS(kind_count) (60 - VTABI_HIDDEN_NAMES * (kind_count))

static int count_hidden_kinds(const struct vtabi_table *table)
{
    for (int i = 0; i < table->column_count; i++)
        if (table->declared[i].is_vector)
            return VTABI_HIDDEN_KINDS;
    return VTABI_K;
}

int vtabi_declare_table(struct vtabi_table *table, struct base_err *err)
{
    const struct sql_declared_column *columns = table->declared;
    const int count = table->column_count;

    for (int i = 0; i < count; i++)
        if (needs_alias(table, i))
            BASE_TRY(assign_alias(table, i, err));

    BASE_AUTO_BUF(sql, VTABI_BUF_MAX);
    const int kind_count = count_hidden_kinds(table);
    bool wide = count > WIDE_COLUMNS(kind_count);
    int next = 0;
    base_buf_addf(&sql, "CREATE TABLE x(");
    memset(table->hidden, -1, sizeof table->hidden);

    if (wide)
        declare_hidden_columns(table, kind_count, &next, &sql);
    table->first_user_column = next;
    next += count;
    table->sql_key_column = -1;

    for (int i = 0; i < count; i++) {
        declare_user_column(&columns[i], &sql);
        table->has_not_null |= columns[i].is_not_null;
        if (columns[i].is_sql_key)
            table->sql_key_column = table->first_user_column + i;
    }

    if (!wide)
        declare_hidden_columns(table, kind_count, &next, &sql);
    declare_blob_columns(table, &next, &sql);
    table->row_image_column = next++;
    put_unique_name(table, "ringlet_row_image", &sql);
    base_buf_addf(&sql, " BLOB HIDDEN, ");

    /* A table without a key of one column gets a primary key that is text, because hosts such as
     * Datasette put it in their sites and cannot convert it back to a blob. */
    table->hex_key_column = table->sql_key_column < 0 ? next++ : -1;
    if (table->hex_key_column >= 0) {
        put_unique_name(table, "ringlet_key_hex", &sql);
        base_buf_addf(&sql, " TEXT HIDDEN PRIMARY KEY, ");
    }
    table->row_key_column = next;
    put_unique_name(table, "ringlet_key", &sql);
    base_buf_addf(&sql, " BLOB HIDDEN) WITHOUT ROWID%c", 0);

    int rc = base_buf_end(&sql);
    if (rc == BASE_OK && sqlite3_declare_vtab(table->host->db, (const char *)sql.data) != SQLITE_OK)
        rc = base_err_set(err, BASE_E_INVALID, "%s", sqlite3_errmsg(table->host->db));
    else if (rc != BASE_OK)
        rc = base_err_explain(err, rc, "cannot build the table declaration");
    return rc == BASE_OK ? set_allow_filtering_name(table, err) : rc;
}

/* The shadow table NAME_columns, which records the declared columns of a table that was created in
 * the attach form, ringlet(keyspace.table), in a database file. It lets xConnect declare the table
 * when the store or the cluster is not available.
 *
 * Invariants:
 *  1. A table counts as the shadow table only if its CREATE statement is the one that
 *     vtabi_shadow_create writes. Any other object of that name is the user's and is never read,
 *     changed or dropped.
 *  2. The module has no xShadowName. That method sees only the suffix, so SQLite would also treat a
 *     user's NAME_columns beside a table in the definition form as ours and, in defensive mode,
 *     refuse to create or write it. The rows are therefore untrusted: they are validated here, and
 *     vtabi_table_bind compares the declaration with the real schema before any row is read.
 *  3. The `type` of a TEXT column includes its collation ("TEXT COLLATE ringlet_decimal"). Release
 *     0.2.0 wrote a bare "TEXT", and reads every type that it does not know as TEXT.
 *  4. If the stored definition lists the column, its `type` is a definition of that column alone,
 *     which starts with its quoted name. Constraints are not recorded, because a write needs the
 *     store anyway. */

#define SHADOW_DEFINITION "(position INTEGER PRIMARY KEY, name TEXT NOT NULL, type TEXT NOT NULL)"
#define TEXT_COLLATE "TEXT COLLATE "
#define VECTOR_TYPE "VECTOR" /* a vector of floats, which is TEXT and adds hidden columns */
#define COLUMNS_MAX 32767    /* the hard limit of SQLite */

/* What has the name NAME_columns: nothing, our shadow table, or an object of the user. */
enum occupant { OCCUPANT_NONE, OCCUPANT_SHADOW, OCCUPANT_USER };

/* Returns true if the table should have a shadow table. */
static bool needs_shadow_table(const struct vtabi_table *table)
{
    return table->attached && vtabi_get_path(table->host->db, table->schema);
}

/* Determines what kind of object is named NAME_columns. Tables, views and indexes share one
 * case-insensitive namespace; triggers have their own. */
static int find_occupant(sqlite3 *db, const struct vtabi_table *table, const char *name,
                         enum occupant *out, struct base_err *err)
{
    sqlite3_stmt *statement;
    *out = OCCUPANT_NONE;
    BASE_TRY(vtabi_prepare(db, &statement, err,
                           "SELECT type = 'table' AND sql = 'CREATE TABLE \"' || replace(name, "
                           "'\"', '\"\"') || '\"" SHADOW_DEFINITION
                           "' FROM \"%w\".sqlite_schema WHERE type <> 'trigger' AND name = "
                           "'%q_columns' COLLATE NOCASE",
                           table->schema, name));
    if (sqlite3_step(statement) == SQLITE_ROW)
        *out = sqlite3_column_int(statement, 0) ? OCCUPANT_SHADOW : OCCUPANT_USER;
    return vtabi_finalize(db, statement, BASE_OK, err);
}

static int fail_collision(const char *operation, const struct vtabi_table *table, const char *name,
                          struct base_err *err)
{
    return base_err_set(err, BASE_E_EXISTS,
                        "cannot %s table %s: the name %s_columns is needed for its shadow table, "
                        "but another object in database %s has it; rename or drop that object",
                        operation, table->name, name, table->schema);
}

/* Returns the `type` of a column, which the caller frees, or NULL if memory is exhausted. */
static char *format_type(const struct sql_declared_column *column)
{
    const struct base_slice name = sql_get_column_name(column);
    if (column->source_type.len)
        return sqlite3_mprintf(
            "\"%.*w\" %.*s%s%s", BASE_SLICE_ARG(name), BASE_SLICE_ARG(column->source_type),
            column->is_hidden ? " HIDDEN" : "", column->is_sql_key ? " PRIMARY KEY" : "");
    if (column->is_vector)
        return sqlite3_mprintf(VECTOR_TYPE);
    return strcmp(column->sql_type, "TEXT") == 0
               ? sqlite3_mprintf(TEXT_COLLATE "%s", column->collation)
               : sqlite3_mprintf("%s", column->sql_type);
}

int vtabi_shadow_create(const struct vtabi_table *table, struct base_err *err)
{
    sqlite3 *db = table->host->db;
    enum occupant occupant;

    if (!needs_shadow_table(table))
        return BASE_OK;
    BASE_TRY(find_occupant(table->host->db, table, table->name, &occupant, err));
    if (occupant != OCCUPANT_NONE)
        return fail_collision("create", table, table->name, err);

    int rc = vtabi_exec(db, err, "CREATE TABLE \"%w\".\"%w_columns\"" SHADOW_DEFINITION,
                        table->schema, table->name);

    const sqlite3_int64 last_rowid = sqlite3_last_insert_rowid(db);
    for (int i = 0; rc == BASE_OK && i < table->column_count; i++) {
        const struct sql_declared_column *column = &table->declared[i];
        char *type = format_type(column);
        rc = type ? vtabi_exec(db, err, "INSERT INTO \"%w\".\"%w_columns\" VALUES(%d, '%.*q', %Q)",
                               table->schema, table->name, i, BASE_SLICE_ARG(column->name), type)
                  : base_err_no_memory(err, NULL);
        sqlite3_free(type);
    }
    sqlite3_set_last_insert_rowid(db, last_rowid);
    return rc;
}

/* Sets the declaration of a column from its `type`, whatever that holds. Returns false if the text
 * does not determine the collation. */
static bool parse_type(struct base_arena *arena, const char *text,
                       struct sql_declared_column *column)
{
    static const char *const types[] = {"INTEGER", "REAL", "BLOB"};
    struct sql_definition definition;

    if (text[0] == '"' &&
        sql_definition_parse_columns(arena, base_slice_str(text), &definition, NULL) == BASE_OK) {
        definition.declared->name = column->name;
        definition.declared->key_position = 0;
        *column = *definition.declared;
        return true;
    }

    column->collation = "BINARY";
    for (size_t i = 0; i < BASE_COUNT(types); i++) {
        column->sql_type = types[i];
        if (strcmp(text, types[i]) == 0)
            return true;
    }

    column->sql_type = "TEXT";
    column->is_vector = strcmp(text, VECTOR_TYPE) == 0;
    if (strncmp(text, TEXT_COLLATE, strlen(TEXT_COLLATE)) != 0)
        return column->is_vector;
    for (enum model_type_kind kind = 0; kind < MODEL_TYPE_LIST; kind++) {
        const struct model_type *type = model_type_scalar(kind);
        if (type && strcmp(text + strlen(TEXT_COLLATE), sql_collation_name(type)) == 0) {
            column->collation = sql_collation_name(type);
            return true;
        }
    }
    return false;
}

/* Reads and validates the rows of the shadow table. */
static int read_shadow_columns(sqlite3 *db, struct vtabi_table *table, struct vtabi_shadow *out,
                               struct base_err *err)
{
    sqlite3_stmt *statement;
    BASE_TRY(vtabi_prepare(db, &statement, err,
                           "SELECT name, type, (SELECT count(*) FROM \"%w\".\"%w_columns\") FROM "
                           "\"%w\".\"%w_columns\" ORDER BY position",
                           table->schema, table->name, table->schema, table->name));

    sqlite3_int64 total = 0;
    int rc = BASE_OK;
    while (rc == BASE_OK && sqlite3_step(statement) == SQLITE_ROW) {
        const char *name = (const char *)sqlite3_column_text(statement, 0);
        const char *type = (const char *)sqlite3_column_text(statement, 1);

        if (!out->columns) {
            total = sqlite3_column_int64(statement, 2);
            if (total > 0 && total <= COLUMNS_MAX)
                out->columns =
                    base_arena_zalloc(&table->arena, (size_t)total * sizeof *out->columns);
        }

        if (!name || !type || total > COLUMNS_MAX || out->count >= total) {
            rc = base_err_set(err, BASE_E_CORRUPT, "shadow table %s_columns is corrupt",
                              table->name);
        } else if (!out->columns || base_arena_copy(&table->arena, base_slice_str(name),
                                                    &out->columns[out->count].name) != BASE_OK) {
            rc = base_err_no_memory(err, NULL);
        } else {
            out->lacks_collations |= !parse_type(&table->arena, type, &out->columns[out->count]);
            out->has_definition |= out->columns[out->count++].source_type.len > 0;
        }
    }
    return vtabi_finalize(db, statement, rc, err);
}

int vtabi_shadow_read(struct vtabi_table *table, struct vtabi_shadow *out, struct base_err *err)
{
    enum occupant occupant = OCCUPANT_NONE;
    *out = (struct vtabi_shadow){0};
    if (!needs_shadow_table(table))
        return BASE_OK;

    sqlite3 *reader = vtabi_peek_begin(table->host->db, table->schema);
    int rc = find_occupant(reader, table, table->name, &occupant, err);
    if (rc == BASE_OK && occupant == OCCUPANT_SHADOW)
        rc = read_shadow_columns(reader, table, out, err);
    vtabi_peek_end(table->host->db, reader);
    return rc;
}

int vtabi_shadow_rename(const struct vtabi_table *table, const char *name, struct base_err *err)
{
    enum occupant before, after;
    if (!needs_shadow_table(table))
        return BASE_OK;
    BASE_TRY(find_occupant(table->host->db, table, table->name, &before, err));
    BASE_TRY(find_occupant(table->host->db, table, name, &after, err));
    if (before == OCCUPANT_USER || after != OCCUPANT_NONE)
        return fail_collision("rename", table, before == OCCUPANT_USER ? table->name : name, err);
    if (before == OCCUPANT_NONE)
        return BASE_OK;
    return vtabi_exec(table->host->db, err,
                      "ALTER TABLE \"%w\".\"%w_columns\" RENAME TO \"%w_columns\"", table->schema,
                      table->name, name);
}

int vtabi_shadow_drop(const struct vtabi_table *table, struct base_err *err)
{
    enum occupant occupant = OCCUPANT_NONE;
    if (needs_shadow_table(table))
        BASE_TRY(find_occupant(table->host->db, table, table->name, &occupant, err));
    if (occupant == OCCUPANT_NONE)
        return BASE_OK;
    if (occupant == OCCUPANT_USER)
        return fail_collision("drop", table, table->name, err);
    return vtabi_exec(table->host->db, err, "DROP TABLE \"%w\".\"%w_columns\"", table->schema,
                      table->name);
}

/* The columns and their order. */

/* Orders columns of one table as DESCRIBE does: by kind, with multi-cell columns last in each.
 * Their addresses give the remaining order, because model_table.columns is sorted. */
static int compare_as_described(const void *a, const void *b)
{
    const struct model_column *x = *(const struct model_column *const *)a;
    const struct model_column *y = *(const struct model_column *const *)b;
    if (x->kind == y->kind && model_type_is_multicell(x->type) != model_type_is_multicell(y->type))
        return model_type_is_multicell(x->type) ? 1 : -1;
    return (x > y) - (x < y);
}

/* Moves the columns of the stored definition to the front of `sorted`, in their order there. */
static int order_as_defined(struct base_arena *arena, const struct model_table *found,
                            const struct model_column **sorted)
{
    struct sql_definition stored;
    const int rc = sql_definition_parse_stored(arena, found, &stored, NULL);
    const struct sql_declared_column **places =
        base_arena_alloc(arena, found->column_count * sizeof(void *));
    if (rc != BASE_OK || !places)
        return places ? rc : BASE_E_NOMEM;

    for (size_t i = 0, at; i < found->column_count; i++) {
        const struct model_column *column = sorted[i];
        const struct sql_declared_column *place =
            sql_definition_find_column(&stored, column->name, sql_get_key_position(found, column));
        for (at = i; at > 0 && place && (!places[at - 1] || places[at - 1] > place); at--) {
            places[at] = places[at - 1];
            sorted[at] = sorted[at - 1];
        }
        places[at] = place;
        sorted[at] = column;
    }
    return BASE_OK;
}

/* Returns the columns in their default order, or NULL if memory is exhausted. The order is that of
 * their ids, except over plain CQL. There the ids of a table that was created without a definition
 * depend on the schemas that a process has seen. */
static const struct model_column **sort_columns(struct vtabi_table *table,
                                                const struct model_table *found)
{
    const struct model_column **sorted =
        base_arena_alloc(&table->arena, found->column_count * sizeof *sorted);
    if (!sorted)
        return NULL;
    for (size_t i = 0; i < found->column_count; i++)
        sorted[i] = &found->columns[found->columns_by_id[i]];
    if (vtabi_site_can(table->site, VTABI_ORDER_COLUMNS))
        return sorted;

    if (!model_table_has_column_order(found))
        qsort(sorted, found->column_count, sizeof *sorted, compare_as_described);
    return order_as_defined(&table->arena, found, sorted) == BASE_E_NOMEM ? NULL : sorted;
}

/* Returns the place of the column among the recorded ones, or -1. It tries `likely` first. */
static int find_recorded(const struct vtabi_shadow *recorded,
                         const struct sql_declared_column *column, int likely)
{
    int by_name = -1;
    for (int n = 0; n < recorded->count && (by_name < 0 || column->key_position); n++) {
        const int i = (likely + n) % recorded->count;
        if (column->key_position && column->key_position == recorded->columns[i].key_position)
            return i;
        if (!recorded->columns[i].key_position && !recorded->columns[i].is_replaced &&
            base_slice_equal(column->name, recorded->columns[i].name))
            by_name = i;
    }
    return by_name;
}

/* Sorts the columns into their recorded order, followed by those that were added. The default order
 * is not enough, because Apache Cassandra lists columns by name. A shadow table does not identify a
 * key column that has been renamed, so that column stays behind its predecessor. */
static int order_as_recorded(struct vtabi_table *table, const struct vtabi_shadow *recorded,
                             struct sql_declared_column *columns, int count)
{
    int *places = base_arena_alloc(&table->arena, (size_t)count * sizeof *places);
    if (!places)
        return BASE_E_NOMEM;
    for (int i = 0, previous = -1; i < count; i++) {
        const struct sql_declared_column column = columns[i];
        int place = find_recorded(recorded, &column, previous + 1), at = i;
        if (place < 0)
            place = column.key_position ? previous : recorded->count;
        for (; at > 0 && places[at - 1] > place; at--) {
            places[at] = places[at - 1];
            columns[at] = columns[at - 1];
        }
        places[at] = previous = place;
        columns[at] = column;
    }
    return BASE_OK;
}

/* Returns true if the recorded primary key has other columns than that of `found`. A key column
 * that `found` lacks may have been renamed. */
static bool is_other_key(const struct vtabi_shadow *recorded, const struct model_table *found)
{
    size_t key_count = 0;
    bool has_moved_column = false;
    for (int i = 0; i < recorded->count; i++) {
        const struct model_column *column = model_table_column(found, recorded->columns[i].name);
        const bool was_key = recorded->columns[i].key_position > 0;
        key_count += was_key;
        has_moved_column |= column && was_key != model_column_is_key(column);
    }
    return key_count > 0 &&
           (has_moved_column || key_count != found->partition_key_count + found->clustering_count);
}

struct sql_declared_column *
vtabi_list_columns(struct vtabi_table *table, const struct model_schema *schema,
                   const struct model_table *found, struct sql_definition definition,
                   const struct vtabi_shadow *recorded, bool may_be_replaced)
{
    const struct model_column **sorted = sort_columns(table, found);
    struct sql_declared_column *columns =
        base_arena_alloc(&table->arena, found->column_count * sizeof *columns);
    const struct model_type **types;
    if (!sorted || !columns || sql_list_types(&table->arena, schema, found, &types) != BASE_OK ||
        sql_definition_fit_times(&table->arena, &definition, NULL, found, NULL) != BASE_OK)
        return NULL;

    /* The attach form uses the stored definition, unless its shadow table was made without one. Its
     * declaration must not depend on whether the store is available. */
    const bool is_altered = table->was_altered =
        follows_mirror(table, found) || sql_is_altered(found);
    if ((is_altered || (table->attached && (!recorded->count || recorded->has_definition))) &&
        sql_definition_parse_stored(&table->arena, found, &definition, NULL) == BASE_E_NOMEM)
        return NULL;

    /* An altered table has the same columns everywhere, whatever this file has recorded. So have
     * its views, whose columns it may have renamed. */
    const bool has_altered_base =
        found->view && sql_is_altered(model_schema_table_by_id(schema, found->view->table_id));
    const struct vtabi_shadow listed = {.columns = definition.declared,
                                        .count = definition.column_count};
    recorded = is_altered || has_altered_base ? &listed : recorded;

    if (definition.column_count)
        table->definition_declared = definition.arguments;
    table->has_other_key = may_be_replaced && is_other_key(recorded, found);

    table->column_count = 0;
    for (size_t i = 0; i < found->column_count; i++) {
        if (model_sql_is_hidden_column(sorted[i]))
            continue;
        struct sql_declared_column *column = &columns[table->column_count++];
        *column =
            describe_column(found, sorted[i], &definition, types[sorted[i]->id], may_be_replaced);
        if (base_arena_copy(&table->arena, sorted[i]->name, &column->name) != BASE_OK)
            return NULL;
    }

    return order_as_recorded(table, recorded, columns, table->column_count) == BASE_OK ? columns
                                                                                       : NULL;
}
