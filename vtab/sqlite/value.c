/* Conversions of values, result codes and messages between SQLite and Ringlet (value.h). */
#include "vtab/sqlite/value.h"

#include "model/schema/table.h"
#include "model/sql/column.h"
#include "model/sql/text/times.h"
#include "model/sql/time.h"
#include "model/type/key.h"

SQLITE_EXTENSION_INIT3

#define SUBTYPE_JSON 74 /* 'J', as SQLite's JSON functions mark their results */

void vtabi_value_get(sqlite3_value *in, struct model_sql_value *out)
{
    *out = (struct model_sql_value){.kind = MODEL_SQL_NULL};
    switch (sqlite3_value_type(in)) {
    case SQLITE_INTEGER:
        out->kind = MODEL_SQL_INTEGER;
        out->integer = sqlite3_value_int64(in);
        break;
    case SQLITE_FLOAT:
        out->kind = MODEL_SQL_REAL;
        out->real = sqlite3_value_double(in);
        break;
    case SQLITE_TEXT:
        out->kind = sqlite3_value_subtype(in) == SUBTYPE_JSON ? MODEL_SQL_JSON : MODEL_SQL_TEXT;
        /* Fetch the text before its length, which the conversion may change. */
        out->bytes.data = sqlite3_value_text(in);
        out->bytes.len = (size_t)sqlite3_value_bytes(in);
        break;
    case SQLITE_BLOB:
        out->kind = MODEL_SQL_BLOB;
        out->bytes.data = sqlite3_value_blob(in);
        out->bytes.len = (size_t)sqlite3_value_bytes(in);
        break;
    default:
        break;
    }
}

bool vtabi_value_serialize_quick(sqlite3_value *in, const struct model_type *type,
                                 uint8_t scratch[sizeof(uint64_t)], struct base_slice *out)
{
    const int sql_type = sqlite3_value_type(in);
    if (sql_type == SQLITE_TEXT) {
        const struct model_sql_value text = {.kind = MODEL_SQL_TEXT,
                                             .bytes = vtabi_value_get_text(in)};
        return text.bytes.data && model_value_borrow_from_sql(type, &text, out);
    }

    if (sql_type == SQLITE_FLOAT && type->kind == MODEL_TYPE_DOUBLE) {
        const union {
            double value;
            uint64_t bits;
        } real = {sqlite3_value_double(in)};
        base_put_be64(scratch, real.bits);
        *out = base_slice(scratch, sizeof real);
        return real.value == real.value; /* a NaN must be normalized */
    }

    if (sql_type != SQLITE_INTEGER ||
        (type->kind != MODEL_TYPE_BIGINT && type->kind != MODEL_TYPE_INT))
        return false;

    const int64_t integer = sqlite3_value_int64(in);
    const size_t len = type->kind == MODEL_TYPE_INT ? sizeof(int32_t) : sizeof integer;
    base_put_be64(scratch, (uint64_t)integer);
    *out = base_slice(scratch + sizeof integer - len, len);
    return len == sizeof integer || (integer >= INT32_MIN && integer <= INT32_MAX);
}

struct base_slice vtabi_value_get_text(sqlite3_value *in)
{
    /* Fetch the text before its length, which the conversion may change. */
    const unsigned char *text = sqlite3_value_text(in);
    return base_slice(text, text ? (size_t)sqlite3_value_bytes(in) : 0);
}

void vtabi_value_get_numeric(sqlite3_value *in, struct model_sql_value *out)
{
    (void)sqlite3_value_numeric_type(in);
    vtabi_value_get(in, out);
    if (out->kind == MODEL_SQL_REAL && out->real > -0x1p63 && out->real < 0x1p63 &&
        out->real == (double)(int64_t)out->real)
        *out = (struct model_sql_value){.kind = MODEL_SQL_INTEGER, .integer = (int64_t)out->real};
}

int vtabi_bind_value(sqlite3_stmt *statement, int position, const struct model_sql_value *value)
{
    if (value->kind == MODEL_SQL_NULL)
        return sqlite3_bind_null(statement, position);
    if (value->kind == MODEL_SQL_INTEGER)
        return sqlite3_bind_int64(statement, position, value->integer);
    if (value->kind == MODEL_SQL_REAL)
        return sqlite3_bind_double(statement, position, value->real);
    const char *bytes = value->bytes.len ? (const char *)value->bytes.data : "";
    if (value->kind == MODEL_SQL_BLOB)
        return sqlite3_bind_blob64(statement, position, bytes, value->bytes.len, SQLITE_TRANSIENT);
    return sqlite3_bind_text64(statement, position, bytes, value->bytes.len, SQLITE_TRANSIENT,
                               SQLITE_UTF8);
}

/* Results are always SQLITE_TRANSIENT, because min(), max() and GROUP BY keep a SQLITE_STATIC
 * pointer past xNext. SQLite copies the value into memory that its register already owns. */
void vtabi_set_result(sqlite3_context *context, const struct model_sql_value *value)
{
    switch (value->kind) {
    case MODEL_SQL_NULL:
        sqlite3_result_null(context);
        return;
    case MODEL_SQL_INTEGER:
        sqlite3_result_int64(context, value->integer);
        return;
    case MODEL_SQL_REAL:
        sqlite3_result_double(context, value->real);
        return;
    case MODEL_SQL_TEXT:
    case MODEL_SQL_JSON:
        sqlite3_result_text64(context, value->bytes.data ? (const char *)value->bytes.data : "",
                              value->bytes.len, SQLITE_TRANSIENT, SQLITE_UTF8);
        if (value->kind == MODEL_SQL_JSON)
            sqlite3_result_subtype(context, SUBTYPE_JSON);
        return;
    case MODEL_SQL_BLOB:
        if (value->bytes.len)
            sqlite3_result_blob64(context, value->bytes.data, value->bytes.len, SQLITE_TRANSIENT);
        else
            sqlite3_result_zeroblob(context, 0);
        return;
    }
}

/* A DELETE converts the key of every row to hexadecimal text. The conversion works on blocks of
 * this many bytes, so that the compiler can vectorize it. */
enum { HEX_BLOCK = 16 };

static inline void encode_hex(const uint8_t *restrict bytes, size_t len, char *restrict text)
{
    for (size_t i = 0; i < len; i++) {
        const uint8_t high = bytes[i] >> 4, low = bytes[i] & 15;
        text[2 * i] = (char)(high + (high > 9 ? 'A' - 10 : '0'));
        text[2 * i + 1] = (char)(low + (low > 9 ? 'A' - 10 : '0'));
    }
}

void vtabi_set_hex_result(sqlite3_context *context, struct base_slice bytes)
{
    char small[256];
    const bool is_small = 2 * bytes.len < sizeof small;
    char *text = is_small ? small : sqlite3_malloc64(2 * bytes.len + 1);
    if (!text) {
        sqlite3_result_error_nomem(context);
        return;
    }
    size_t i = 0;
    for (; i + HEX_BLOCK <= bytes.len; i += HEX_BLOCK)
        encode_hex(bytes.data + i, HEX_BLOCK, text + 2 * i);
    if (i) /* the last block overlaps the one before it */
        encode_hex(bytes.data + bytes.len - HEX_BLOCK, HEX_BLOCK,
                   text + 2 * (bytes.len - HEX_BLOCK));
    else
        encode_hex(bytes.data, bytes.len, text);

    /* With a terminator, SQLite need not copy the text to add one. */
    text[2 * bytes.len] = 0;
    sqlite3_result_text(context, text, -1, is_small ? SQLITE_TRANSIENT : sqlite3_free);
}

/* Decodes HEX_BLOCK digits. Returns false unless SQLite's hex() could have written them all. */
static inline bool decode_hex(const uint8_t *text, uint8_t *bytes)
{
    typedef uint8_t digits __attribute__((vector_size(HEX_BLOCK)));
    typedef uint16_t pairs __attribute__((vector_size(HEX_BLOCK)));
    typedef uint64_t words __attribute__((vector_size(HEX_BLOCK)));
    typedef uint8_t decoded __attribute__((vector_size(HEX_BLOCK / 2)));
    digits in;
    memcpy(&in, text, sizeof in);

    /* A comparison of vectors sets all bits of the elements for which it holds. */
    const digits is_letter = (digits)(in - 'A' <= 5), is_digit = (digits)(in - '0' <= 9);
    const pairs values = (pairs)((in & 15) + (is_letter & 9));
    const decoded out = __builtin_convertvector(values << 4 | values >> 8, decoded);
    memcpy(bytes, &out, sizeof out);

    const words is_valid = (words)(is_letter | is_digit);
    return (is_valid[0] & is_valid[1]) == UINT64_MAX;
}

int vtabi_value_decode_hex(sqlite3_value *in, struct base_buf *out)
{
    if (sqlite3_value_type(in) != SQLITE_TEXT)
        return BASE_E_INVALID;
    const uint8_t *text = sqlite3_value_text(in);
    const size_t len = (size_t)sqlite3_value_bytes(in);
    if (!text)
        return BASE_E_NOMEM;
    if (len % 2 || len < HEX_BLOCK)
        return BASE_E_INVALID;
    BASE_TRY(base_buf_reserve(out, len / 2));

    for (size_t i = 0; i < len; i += HEX_BLOCK) {
        const size_t at = i < len - HEX_BLOCK ? i : len - HEX_BLOCK; /* the last blocks overlap */
        if (!decode_hex(text + at, out->data + out->len + at / 2))
            return BASE_E_INVALID;
    }
    out->len += len / 2;
    return BASE_OK;
}

int vtabi_sqlite_code(int code)
{
    switch ((enum base_error)code) {
    case BASE_OK:
        return SQLITE_OK;
    case BASE_E_NOMEM:
        return SQLITE_NOMEM;
    case BASE_E_IO:
    case BASE_E_STOPPED:
        return SQLITE_IOERR;
    case BASE_E_CORRUPT:
        return SQLITE_CORRUPT_VTAB;
    case BASE_E_NOSPACE:
        return SQLITE_FULL;
    case BASE_E_BUSY:
    case BASE_E_OVERLOADED:
        return SQLITE_BUSY;
    /* A transaction that lost a conflict must be run again from its start. SQLITE_BUSY would invite
     * the application to retry only the COMMIT. */
    case BASE_E_CONFLICT:
        return SQLITE_BUSY_SNAPSHOT;
    case BASE_E_INTERRUPTED:
        return SQLITE_INTERRUPT;
    case BASE_E_CONDITION:
        return SQLITE_CONSTRAINT;
    case BASE_E_UNAUTHORIZED:
        return SQLITE_AUTH;
    case BASE_E_READONLY:
        return SQLITE_READONLY;
    case BASE_E_UNAVAILABLE:
        return VTABI_ERROR_UNAVAILABLE;
    case BASE_E_TIMEOUT:
    case BASE_E_UNKNOWN:
    case BASE_E_INTERNAL:
        return VTABI_ERROR_UNKNOWN_OUTCOME;
    /* After SQLITE_TOOBIG, SQLite 3.55 rolls the transaction back, and the application's remaining
     * statements would commit one by one. */
    case BASE_E_LIMIT:
    case BASE_E_INVALID:
    case BASE_E_SYNTAX:
    case BASE_E_CONFIG:
    case BASE_E_EXISTS:
    case BASE_E_NOTFOUND:
    case BASE_E_VERSION:
    case BASE_E_CLOSED:
    case BASE_E_STALE:
    case BASE_E_FUNCTION:
        return SQLITE_ERROR;
    }
    return SQLITE_ERROR;
}

/* The extended result code of this thread's latest error, for hosts that do not report it. */
static _Thread_local int noted_code;

int vtabi_note_code(int sqlite_code)
{
    return noted_code = sqlite_code;
}

int vtabi_take_noted_code(void)
{
    const int code = noted_code;
    noted_code = 0;
    return code;
}

/* Returns the message that SQL's user sees, to be freed with sqlite3_free, or NULL without memory.
 * A node words a refusal for any client, so the remedy in SQL is added here. */
static char *format_message(int code, const struct base_err *err)
{
    return sqlite3_mprintf("%s%s", base_err_message(err, code),
                           code == BASE_E_OVERLOADED ? "; to wait longer, raise PRAGMA busy_timeout"
                                                     : "");
}

int vtabi_report_status(sqlite3_vtab *vtab, int code, const struct base_err *err)
{
    if (code == BASE_OK)
        return SQLITE_OK;

    sqlite3_free(vtab->zErrMsg);
    vtab->zErrMsg = format_message(code, err);
    return vtabi_note_code(vtabi_sqlite_code(code));
}

void vtabi_fail_function(sqlite3_context *context, int code, const struct base_err *err)
{
    char *message = format_message(code, err);
    sqlite3_result_error(context, message ? message : base_err_message(err, code), -1);
    sqlite3_free(message);

    int sqlite_rc = vtabi_note_code(vtabi_sqlite_code(code));
    if (sqlite_rc != SQLITE_ERROR)
        sqlite3_result_error_code(context, sqlite_rc);
}

char *vtabi_strdup(struct base_slice text)
{
    char *copy = sqlite3_malloc64(text.len + 1);
    if (copy) {
        if (text.len)
            memcpy(copy, text.data, text.len);
        copy[text.len] = 0;
    }
    return copy;
}

int vtabi_serialize_key(const struct model_type *type, const struct model_sql_value *in,
                        struct base_buf *out, struct base_err *err)
{
    return model_sql_is_datetime_us(type) ? model_sql_to_column(type, in, out, err)
                                          : model_value_from_sql(type, in, out, err);
}

int vtabi_compute_token(const struct model_schema *schema, const struct model_table *table,
                        const struct model_type *const *types, int argc, sqlite3_value **argv,
                        int64_t *token, struct base_err *err)
{
    BASE_AUTO_BUF(values, VTABI_BUF_MAX);
    BASE_AUTO_BUF(pk, MODEL_PKEY_LEN_MAX);
    size_t n = table->partition_key_count;
    if ((size_t)argc != n)
        return base_err_set(err, BASE_E_INVALID, "%.*s has %zu partition key columns, not %d",
                            BASE_SLICE_ARG(table->name), n, argc);

    BASE_AUTO_ARENA(arena);
    struct base_slice *parts = base_arena_alloc(&arena, n * sizeof *parts);
    if (!parts)
        return base_err_no_memory(err, NULL);

    for (size_t i = 0; i < n; i++) {
        const size_t start = values.len;
        struct model_sql_value sql;
        vtabi_value_get(argv[i], &sql);

        /* A write stores SQLite's own text for a REAL (vtabi_get_new_value()). */
        if (sql.kind == MODEL_SQL_REAL && model_type_is_textual(table->columns[i].type))
            sql = (struct model_sql_value){MODEL_SQL_TEXT, .bytes = vtabi_value_get_text(argv[i])};

        const int rc = sql.kind == MODEL_SQL_NULL
                           ? base_err_set(err, BASE_E_INVALID, "must not be NULL")
                           : vtabi_serialize_key(types[table->columns[i].id], &sql, &values, err);
        if (rc != BASE_OK)
            return base_err_wrap(err, rc, "%.*s.%.*s", BASE_SLICE_ARG(table->name),
                                 BASE_SLICE_ARG(table->columns[i].name));
        parts[i].len = values.len - start;

        /* A NUMERIC key has only one zero. */
        if (parts[i].len == 8 && base_get_be64(values.data + start) == UINT64_C(1) << 63 &&
            sql_is_numeric(schema, table, table->columns[i].name))
            values.data[start] = 0;
    }

    for (size_t i = 0, from = 0; i < n; from += parts[i++].len)
        parts[i].data = values.data + from;
    BASE_TRY(model_pk_compose(parts, n, &pk, err));
    *token = model_token(base_buf_view(&pk));
    return BASE_OK;
}

/* SQL statements that the extension runs on its host connection. */

int vtabi_convert_error(sqlite3 *db, struct base_err *err)
{
    const int extended = sqlite3_extended_errcode(db), code = extended & 0xff;
    const int rc = extended == SQLITE_BUSY_SNAPSHOT          ? BASE_E_CONFLICT
                   : extended == VTABI_ERROR_UNAVAILABLE     ? BASE_E_UNAVAILABLE
                   : extended == VTABI_ERROR_UNKNOWN_OUTCOME ? BASE_E_UNKNOWN
                   : code == SQLITE_READONLY                 ? BASE_E_READONLY
                   : code == SQLITE_BUSY                     ? BASE_E_BUSY
                   : code == SQLITE_SCHEMA                   ? BASE_E_STALE
                   : code == SQLITE_NOMEM                    ? BASE_E_NOMEM
                   : code == SQLITE_INTERRUPT                ? BASE_E_INTERRUPTED
                                                             : BASE_E_INVALID;
    return base_err_set(err, rc, "%s", sqlite3_errmsg(db));
}

int vtabi_exec(sqlite3 *db, struct base_err *err, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    char *sql = sqlite3_vmprintf(format, arguments);
    va_end(arguments);
    if (!sql)
        return base_err_no_memory(err, NULL);
    const int code = sqlite3_exec(db, sql, NULL, NULL, NULL);
    sqlite3_free(sql);
    return code == SQLITE_OK ? BASE_OK : vtabi_convert_error(db, err);
}

int vtabi_prepare(sqlite3 *db, sqlite3_stmt **out, struct base_err *err, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    char *sql = sqlite3_vmprintf(format, arguments);
    va_end(arguments);
    *out = NULL;
    if (!sql)
        return base_err_no_memory(err, NULL);
    const int code = sqlite3_prepare_v2(db, sql, -1, out, NULL);
    sqlite3_free(sql);
    return code == SQLITE_OK ? BASE_OK : vtabi_convert_error(db, err);
}

int vtabi_finalize(sqlite3 *db, sqlite3_stmt *statement, int rc, struct base_err *err)
{
    return sqlite3_finalize(statement) == SQLITE_OK || rc != BASE_OK ? rc
                                                                     : vtabi_convert_error(db, err);
}

const char *vtabi_get_path(sqlite3 *db, const char *schema)
{
    const char *path = sqlite3_db_filename(db, schema);
    sqlite3_vfs *vfs = NULL;
    if (!path || !path[0])
        return NULL;

    /* Older versions of SQLite report a path for a deserialized database. */
    (void)sqlite3_file_control(db, schema, SQLITE_FCNTL_VFS_POINTER, &vfs);
    if ((vfs && strcmp(vfs->zName, "memdb") == 0) || strstr(path, VTABI_MEMORY_PREFIX) == path ||
        sqlite3_file_control(db, schema, VTABI_FCNTL_IS_REPLICATED, NULL) == SQLITE_OK)
        return NULL;
    return path;
}

int vtabi_get_schema_cookie(sqlite3 *db, const char *schema, int *out, struct base_err *err)
{
    sqlite3_stmt *row;
    BASE_TRY(vtabi_prepare(db, &row, err, "PRAGMA \"%w\".schema_version", schema));
    *out = sqlite3_step(row) == SQLITE_ROW ? sqlite3_column_int(row, 0) : -1;
    return vtabi_finalize(db, row, BASE_OK, err);
}

struct vtabi_protection vtabi_unprotect_schema(sqlite3 *db)
{
    struct vtabi_protection before = {0};
    sqlite3_db_config(db, SQLITE_DBCONFIG_DEFENSIVE, -1, &before.is_defensive);
    sqlite3_db_config(db, SQLITE_DBCONFIG_WRITABLE_SCHEMA, -1, &before.is_writable);
    vtabi_protect_schema(db, (struct vtabi_protection){.is_writable = 1});
    return before;
}

void vtabi_protect_schema(sqlite3 *db, struct vtabi_protection protection)
{
    sqlite3_db_config(db, SQLITE_DBCONFIG_DEFENSIVE, protection.is_defensive, NULL);
    sqlite3_db_config(db, SQLITE_DBCONFIG_WRITABLE_SCHEMA, protection.is_writable, NULL);
}
