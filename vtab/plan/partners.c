/* Examines the columns of other tables (partners.h). */
#include "vtab/plan/partners.h"

#include "model/sql/column.h"
#include "model/sql/time.h"
#include "vtab/sqlite/time.h"

#define PARTITIONED_ROWS_MAX 5000 /* a LIMIT up to this needs no permission to scan */

static enum vtabi_presence find_partitioned(const struct vtabi_table *table,
                                            struct vtabi_partner *partner)
{
    for (int i = 0; i < table->column_count; i++) {
        const struct sql_declared_column *column = &table->declared[i];
        if (!base_slice_equal_nocase(partner->column, sql_get_column_name(column)))
            continue;

        partner->is_partitioned = true;
        partner->is_untyped =
            strcmp(column->sql_type, "TEXT") == 0 && strcmp(column->collation, "BINARY") == 0;
        partner->collation = VTABI_PARTNER_BINARY;
        return VTABI_PRESENT;
    }
    return VTABI_ABSENT;
}

enum vtabi_presence vtabi_find_partner(const struct vtabi_host *host, struct vtabi_partner *partner)
{
    for (const struct vtabi_table *t = host->tables; t; t = t->next)
        if (base_slice_equal_nocase(partner->table, base_slice_str(t->name)) &&
            (!partner->schema.len ||
             base_slice_equal_nocase(partner->schema, base_slice_str(t->schema))))
            return find_partitioned(t, partner);

    char *schema = partner->schema.len ? vtabi_strdup(partner->schema) : NULL;
    char *table = vtabi_strdup(partner->table), *column = vtabi_strdup(partner->column);
    enum vtabi_presence presence = VTABI_PRESENCE_UNKNOWN;
    const char *collation = NULL;
    if (table && column && (schema || !partner->schema.len)) {
        if (sqlite3_table_column_metadata(host->db, schema, table, column, NULL, &collation, NULL,
                                          NULL, NULL) == SQLITE_OK)
            presence = VTABI_PRESENT;
        else if (sqlite3_table_column_metadata(host->db, schema, table, NULL, NULL, NULL, NULL,
                                               NULL, NULL) == SQLITE_OK)
            presence = VTABI_ABSENT;
    }
    sqlite3_free(schema);
    sqlite3_free(table);
    sqlite3_free(column);

    partner->is_untyped = presence == VTABI_PRESENT;
    if (partner->is_untyped && sqlite3_strlike("ringlet!_%", collation, '!') != 0)
        partner->collation =
            sqlite3_stricmp(collation, "NOCASE") ? VTABI_PARTNER_BINARY : VTABI_PARTNER_NOCASE;
    return presence;
}

/* Returns true if a column of the type would take `given`, but return it as something else, which
 * is then in *shown. A timestamp drops the digits that it cannot keep. */
static bool is_other_form(const struct vtabi_partner *partner, const struct model_type *type,
                          enum sql_format format, const struct model_sql_value *given,
                          struct base_buf *scratch, struct model_sql_value *shown)
{
    uint8_t space[256];
    struct base_buf value = base_buf_fixed(space, sizeof space);
    enum model_operand position;
    base_buf_reset(scratch);
    if (model_sql_locate(type, given, &position, &value, NULL) != BASE_OK ||
        !(position == MODEL_OPERAND_EXACT ||
          (position == MODEL_OPERAND_ROUNDED_DOWN && type->kind == MODEL_TYPE_TIMESTAMP)) ||
        model_sql_from_column(type, base_buf_view(&value), shown, scratch, NULL) != BASE_OK ||
        shown->kind != MODEL_SQL_TEXT)
        return false;
    if (format == SQL_FORMAT_DATETIME && type == model_type_scalar(MODEL_TYPE_TIMESTAMP))
        shown->bytes.len = vtabi_rewrite_as_datetime(scratch->data, shown->bytes.len);

    if (partner->may_be_prefix && given->kind == MODEL_SQL_TEXT &&
        (type->kind == MODEL_TYPE_TIMESTAMP || type->kind == MODEL_TYPE_TIME) &&
        given->bytes.len < shown->bytes.len &&
        !memcmp(given->bytes.data, shown->bytes.data, given->bytes.len))
        return false;
    return given->kind == MODEL_SQL_BLOB ||
           !(partner->collation == VTABI_PARTNER_NOCASE
                 ? base_slice_equal_nocase(given->bytes, shown->bytes)
                 : base_slice_equal(given->bytes, shown->bytes));
}

int vtabi_check_partner(sqlite3 *db, const struct vtabi_partner *partner,
                        const struct model_type *type, enum sql_format format, int row_count,
                        struct base_err *err)
{
    const bool tests_text = partner->collation != VTABI_PARTNER_TYPED;
    const bool tests_blobs = !partner->is_partitioned &&
                             (type->kind == MODEL_TYPE_UUID || type->kind == MODEL_TYPE_TIMEUUID);
    sqlite3_stmt *row = NULL;
    if (!tests_text && !tests_blobs)
        return BASE_OK;

    const bool is_cut = partner->is_partitioned && row_count < 0;
    if (is_cut)
        row_count = PARTITIONED_ROWS_MAX;
    if (vtabi_prepare(db, &row, NULL, "SELECT \"%.*w\" FROM %s%.*w%s\"%.*w\" LIMIT %d",
                      BASE_SLICE_ARG(partner->column), partner->schema.len ? "\"" : "",
                      (int)partner->schema.len,
                      partner->schema.len ? (const char *)partner->schema.data : "",
                      partner->schema.len ? "\"." : "", BASE_SLICE_ARG(partner->table),
                      row_count) == BASE_E_NOMEM)
        return base_err_no_memory(err, NULL);

    uint8_t space[256];
    struct base_buf scratch = base_buf_fixed(space, sizeof space);
    struct model_sql_value given = {0}, shown = {0};
    bool differs = false;
    while (row && !differs && sqlite3_step(row) == SQLITE_ROW) {
        row_count--;
        vtabi_value_get(sqlite3_column_value(row, 0), &given);
        differs = (given.kind == MODEL_SQL_TEXT ? tests_text
                                                : given.kind == MODEL_SQL_BLOB && tests_blobs) &&
                  is_other_form(partner, type, format, &given, &scratch, &shown);
    }

    if (sqlite3_finalize(row) == SQLITE_NOMEM)
        return base_err_no_memory(err, NULL);
    if (!differs && is_cut && row_count == 0)
        return base_err_set(err, BASE_E_INVALID,
                            "SQLite would compare %.*s.%.*s as plain text here: give that operand "
                            "COLLATE %s",
                            BASE_SLICE_ARG(partner->table), BASE_SLICE_ARG(partner->column),
                            sql_collation_name(type));
    if (!differs)
        return BASE_OK;
    return base_err_set(err, BASE_E_INVALID,
                        "%.*s.%.*s has '%.*s' in another form, which SQLite would not match here: "
                        "store it in this form, or %s%s",
                        BASE_SLICE_ARG(partner->table), BASE_SLICE_ARG(partner->column),
                        BASE_SLICE_ARG(shown.bytes),
                        given.kind == MODEL_SQL_BLOB ? "compare its hex() with COLLATE "
                                                     : "give that operand COLLATE ",
                        sql_collation_name(type));
}

uint64_t vtabi_get_rows_version(sqlite3 *db)
{
    /* A rollback changes neither counter. */
    uint64_t sum = (uint64_t)sqlite3_total_changes64(db) + 1;
    const char *schema;
    for (int i = 0; (schema = vtabi_get_schema_name(db, i)); i++) {
        unsigned version = 0;
        (void)sqlite3_file_control(db, schema, SQLITE_FCNTL_DATA_VERSION, &version);
        sum += version;
    }
    return sum << 1 | (sqlite3_get_autocommit(db) != 0);
}
