/* Column types: translates SQLite's type names to CQL, and chooses the type to declare to SQLite.
 *
 * SQLite derives a column's affinity from its declared type, and converts the operands of
 * comparisons accordingly. A type is therefore declared as written only if that gives the affinity
 * of its values. Otherwise it follows the storage class in parentheses, as in TEXT(UUID). The
 * storage class comes first because hosts choose their conversion by the first word: Python's
 * converter for TIMESTAMP and SQLAlchemy's for DECIMAL fail on the texts of these CQL types.
 *
 * DATETIME, NUMERIC and a short DECIMAL(p,s) are declared as written, and have NUMERIC affinity.
 * Their values have the format that hosts expect of these names (enum sql_format). */
#include "model/schema/index_options.h"
#include "model/schema/schema.h"
#include "model/sql/text/parser.h"
#include "model/sql/text/times.h"
#include "model/sql/time.h"

#include <ctype.h>
#include <float.h>

/* The type names of SQLite and its tools that CQL lacks, and FLOAT, which has only 32 bits there. A
 * name precedes those that are a prefix of it. */
static const struct alias {
    const char *phrase, *cql_name;
} aliases[] = {
    {"integer unsigned", "bigint"},
    {"bigint unsigned", "bigint"},
    {"smallint unsigned", "bigint"},
    {"unsigned big int", "bigint"},
    {"integer", "bigint"},
    {"mediumint", "bigint"},
    {"int2", "bigint"},
    {"int4", "bigint"},
    {"int8", "bigint"},
    {"double precision", "double"},
    {"real", "double"},
    {"float", "double"},
    {"float8", "double"},
    {"float4", "float"},
    {"numeric", "double"},
    {"character varying", "text"},
    {"varying character", "text"},
    {"native character", "text"},
    {"character", "text"},
    {"char", "text"},
    {"nchar", "text"},
    {"nvarchar", "text"},
    {"clob", "text"},
    {"json", "text"},
    {"bool", "boolean"},
    {"datetime", "timestamp"},
};

const char *sql_storage_class(const struct model_type *type)
{
    const enum model_sql_kind sql = model_type_traits[type->kind]->sql;
    return sql == MODEL_SQL_INTEGER ? "INTEGER"
           : sql == MODEL_SQL_REAL  ? "REAL"
           : sql == MODEL_SQL_BLOB  ? "BLOB"
                                    : "TEXT";
}

bool sql_can_identify_row(const struct model_type *type)
{
    switch (type->kind) {
    case MODEL_TYPE_TINYINT:
    case MODEL_TYPE_SMALLINT:
    case MODEL_TYPE_INT:
    case MODEL_TYPE_BIGINT:
    case MODEL_TYPE_ASCII:
    case MODEL_TYPE_TEXT:
    case MODEL_TYPE_BLOB:
    case MODEL_TYPE_UUID:
    case MODEL_TYPE_TIMEUUID:
    case MODEL_TYPE_TIMESTAMP:
    case MODEL_TYPE_DATE:
    case MODEL_TYPE_TIME:
        return true;
    default:
        return false;
    }
}

static bool contains_word(struct base_slice text, const char *word)
{
    const size_t len = strlen(word);
    for (size_t i = 0; i + len <= text.len; i++)
        if (sql_token_is(base_slice(text.data + i, len), word))
            return true;
    return false;
}

/* Returns the affinity that SQLite derives from a declared type. NUMERIC compares like INTEGER, and
 * is reported as such. */
static enum model_sql_kind derive_affinity(struct base_slice type)
{
    if (contains_word(type, "int"))
        return MODEL_SQL_INTEGER;
    if (contains_word(type, "char") || contains_word(type, "clob") || contains_word(type, "text"))
        return MODEL_SQL_TEXT;
    if (contains_word(type, "blob"))
        return MODEL_SQL_BLOB;
    if (contains_word(type, "real") || contains_word(type, "floa") || contains_word(type, "doub"))
        return MODEL_SQL_REAL;
    return MODEL_SQL_INTEGER;
}

static bool has_affinity_of(struct base_slice declared, const struct model_type *type)
{
    return derive_affinity(declared) == model_type_traits[type->kind]->sql;
}

/* Returns the SQLite type name at the current token, or NULL if there is none or the token names a
 * keyspace or a user-defined type. */
static const struct alias *find_alias(const struct sqli_parser *p)
{
    if (sql_token_is(sqli_parser_peek(p, 1), "."))
        return NULL;
    for (size_t i = 0; i < BASE_COUNT(aliases); i++)
        if (p->token.len && (p->token.data[0] | 0x20) == aliases[i].phrase[0] &&
            sqli_parser_is_at(p, aliases[i].phrase))
            return p->schema && model_schema_type(p->schema, p->keyspace,
                                                  base_slice_str(aliases[i].phrase))
                       ? NULL
                       : &aliases[i];
    return NULL;
}

/* Copies the current token to `out` and advances. */
static void copy_token(struct sqli_parser *p, struct base_buf *out)
{
    sqli_parser_check(p, base_buf_put_slice(out, sqli_parser_take(p)));
}

/* Translates the name of a type, without parameters. Appends it as written to `written`. */
static void parse_type_name(struct sqli_parser *p, struct base_buf *written)
{
    /* The FLOAT of a vector has 32 bits, as it does in every vector database. */
    const size_t len = strlen("vector<");
    const bool is_in_vector =
        written->len >= len &&
        sql_token_is(base_slice(written->data + written->len - len, len), "vector<");

    const struct alias *alias = find_alias(p);
    if (alias && !(is_in_vector && sqli_parser_is_at(p, "float"))) {
        SQLI_PARSER_PRINT(p, &p->columns, "%s", alias->cql_name);
        struct base_slice words = base_slice_str(alias->phrase);
        while (sql_next_token(&words).len) {
            copy_token(p, written);
            SQLI_PARSER_PRINT(p, written, "%s", words.len ? " " : "");
        }
        return;
    }
    sqli_parser_check(p, base_buf_put_slice(written, p->token));
    copy_token(p, &p->columns);
    if (sqli_parser_is_at(p, ".")) {
        copy_token(p, &p->columns);
        copy_token(p, &p->columns);
    }
}

/* Translates the parameters of a collection, from "<" to the matching ">". */
static void parse_parameters(struct sqli_parser *p, struct base_buf *written)
{
    int depth = 0;
    do {
        depth += sqli_parser_is_at(p, "<") - sqli_parser_is_at(p, ">");
        if (!p->token.len)
            sqli_parser_fail_syntax(p, ">");
        else if (sqli_parser_is_at(p, "datetime") && find_alias(p))
            copy_token(p, &p->columns); /* elements have only the format of TIMESTAMP */
        else
            parse_type_name(p, written);
        if (sql_is_name(p->token))
            SQLI_PARSER_PRINT(p, &p->columns, " ");
    } while (depth > 0 && p->rc == BASE_OK);
}

/* Returns the number of digits that the token specifies. The result is exact up to DBL_DIG, the
 * number that a REAL always preserves. */
static int parse_precision(struct base_slice token)
{
    int digits = 0;
    for (size_t i = 0; i < token.len && digits <= DBL_DIG; i++)
        digits = isdigit(token.data[i]) ? digits * 10 + (token.data[i] - '0') : DBL_DIG + 1;
    return digits;
}

/* Copies a size such as (20) or (10,2) to `written`. As in SQLite, it does not limit values,
 * except that it selects the unit of a time. */
static void parse_size(struct sqli_parser *p, struct base_buf *written)
{
    for (int i = 0; i < 2 && sqli_parser_is_at(p, i ? "," : "("); i++) {
        copy_token(p, written);
        if (!p->token.len || !isdigit(p->token.data[0]))
            sqli_parser_fail_syntax(p, "the size of the type");
        copy_token(p, written);
    }
    sqli_parser_expect(p, ")");
    SQLI_PARSER_PRINT(p, written, ")");
}

/* Returns the type to declare for a scalar whose name would give the wrong affinity, such as
 * TEXT(UUID). Returns an empty slice if even that would, as for VARINT, which contains "INT". */
static struct base_slice qualify_type_name(struct sqli_parser *p, const struct model_type *type,
                                           struct base_slice name)
{
    /* ActiveRecord would take any type that contains "time" for a time. */
    if (type->kind == MODEL_TYPE_TIMEUUID)
        name = BASE_SLICE_LIT("UUID");
    struct base_buf out = sqli_make_buffer(p->arena);

    /* Python's sqlite3 chooses a converter by the first word. ActiveRecord cannot reflect a type
     * that has "timestamp" in parentheses. */
    if (type->kind == MODEL_TYPE_DATE || type->kind == MODEL_TYPE_TIME)
        SQLI_PARSER_PRINT(p, &out, "%.*s TEXT", BASE_SLICE_ARG(name));
    else
        SQLI_PARSER_PRINT(p, &out, type->kind == MODEL_TYPE_TIMESTAMP ? "%s %.*s" : "%s(%.*s)",
                          sql_storage_class(type), BASE_SLICE_ARG(name));
    return has_affinity_of(base_buf_view(&out), type) ? base_buf_view(&out) : BASE_SLICE_LIT("");
}

/* Translates sqlite-vec's FLOAT[n]. Returns false, having consumed nothing, for any other type. */
static bool parse_float_array(struct sqli_parser *p)
{
    const struct base_slice size = sqli_parser_peek(p, 1);
    if (!size.len || size.data[0] != '[' || !sqli_parser_accept(p, "float"))
        return false;
    const struct base_slice digits = sql_strip_quotes(size);
    for (size_t i = 0; i < digits.len; i++)
        if (!isdigit(digits.data[i]))
            sqli_parser_fail_syntax(p, "the number of dimensions");
    sqli_parser_take(p);
    SQLI_PARSER_PRINT(p, &p->columns, "vector<float, %.*s>", BASE_SLICE_ARG(digits));
    return true;
}

/* Returns the type for a time whose precision asks for microseconds, and any other type unchanged.
 * The CQL text of the type starts at the offset `from`, and is replaced if necessary. */
static const struct model_type *
apply_precision(struct sqli_parser *p, const struct model_type *type, int precision, size_t from)
{
    if (type->kind == MODEL_TYPE_TIME && precision > 3 && precision <= 6)
        return &model_sql_time_us;
    if (type->kind != MODEL_TYPE_TIMESTAMP || precision <= 3 ||
        (p->existing && sql_has_only_milliseconds(p->existing, &p->unfitted[p->out->column_count])))
        return type;

    p->columns.len = from;
    SQLI_PARSER_PRINT(p, &p->columns, "bigint");
    return &model_sql_datetime_us;
}

const struct model_type *sqli_parse_type(struct sqli_parser *p, struct sql_declared_column *column)
{
    const struct model_type *type;
    const size_t from = p->columns.len;
    struct base_buf written = sqli_make_buffer(p->arena);

    const bool is_datetime = sqli_parser_is_at(p, "datetime") && find_alias(p);
    const bool is_numeric = sqli_parser_is_at(p, "numeric") && find_alias(p);
    const bool is_float_array = parse_float_array(p);
    if (!is_float_array)
        parse_type_name(p, &written);

    const size_t name_len = written.len;
    const bool has_size = sqli_parser_is_at(p, "(");
    column->precision = has_size ? parse_precision(sqli_parser_peek(p, 1)) : 0;
    const bool fits_real = has_size && column->precision <= DBL_DIG;
    if (sqli_parser_is_at(p, "<"))
        parse_parameters(p, &written);
    else if (has_size)
        parse_size(p, &written);

    column->sql_type = "TEXT";
    column->collation = "BINARY";
    if (p->rc != BASE_OK)
        return NULL;

    const struct base_slice cql = base_slice(p->columns.data + from, p->columns.len - from);
    const int rc = model_type_parse(p->arena, cql, NULL, &type, NULL);
    if (rc != BASE_OK) {
        sqli_parser_check(p, rc == BASE_E_NOMEM ? rc : BASE_OK);
        return NULL;
    }

    type = apply_precision(p, type, column->precision, from);
    column->sql_type = sql_storage_class(type);
    column->collation = is_datetime && !model_sql_is_datetime_us(type) ? SQL_DATETIME_COLLATION
                                                                       : sql_collation_name(type);
    column->is_vector = model_type_get_float_dimensions(type) > 0;

    if (is_float_array) {
        column->format = SQL_FORMAT_BLOB;
        column->written_type = BASE_SLICE_LIT("BLOB");
    } else if (is_datetime) {
        column->format = SQL_FORMAT_DATETIME;
        column->written_type = BASE_SLICE_LIT("DATETIME");
    } else if (is_numeric || (type->kind == MODEL_TYPE_DECIMAL && fits_real)) {
        column->format = SQL_FORMAT_NUMBER;
        column->written_type = base_buf_view(&written);
    } else if (model_type_is_scalar(type) && !memchr(written.data, '"', written.len)) {
        column->written_type = has_affinity_of(base_buf_view(&written), type)
                                   ? base_buf_view(&written)
                                   : qualify_type_name(p, type, base_slice(written.data, name_len));
    }
    return type;
}

/* Collation names by type, such as "ringlet_date". */
#define X(name, row, id) [MODEL_TYPE_##name] = "ringlet_" #row,
static const char *const collation_names[MODEL_TYPE_LIST] = {MODEL_TYPE_SCALARS(X)};
#undef X

/* Durations are excluded because the store does not order them. Only SQLite uses theirs. */
bool sql_has_collation(const struct model_type *type)
{
    return model_type_is_scalar(type) && model_type_traits[type->kind]->sql == MODEL_SQL_TEXT &&
           !model_type_is_textual(type) && type->kind != MODEL_TYPE_DURATION;
}

const char *sql_collation_name(const struct model_type *type)
{
    if (model_sql_is_datetime_us(type))
        return "ringlet_microseconds";
    return sql_has_collation(type) || type->kind == MODEL_TYPE_DURATION
               ? collation_names[type->kind]
               : "BINARY";
}
