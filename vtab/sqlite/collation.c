/* Collations for CQL types whose values are TEXT in SQL but do not compare as text. For example,
 * the timestamp '2026-11-23' means midnight, and the varint 10 sorts after 9. Columns are declared
 * with these collations, so that the comparisons that SQLite makes itself (terms of an OR, retested
 * terms, sorting, min() and max()) agree with the order of the keys.
 *
 * Text that is not a value of the type is ordered in the same way as an operand of a key lookup:
 * '1.5' sorts between the varints 1 and 2, and 'abc' after all of them. Ties are broken by the
 * bytes, which makes the order total. SQLite orders operands that are not text, such as
 * milliseconds for a timestamp, by storage class, without calling a collation. */
#include "vtab/sqlite/collation.h"

SQLITE_EXTENSION_INIT3

/* The first days of the years 0 and 10000, counted from 1970. Years between them have four
 * digits. */
#define YEAR_0_DAY INT64_C(-719528)
#define YEAR_10000_DAY INT64_C(2932897)
#define DAY_MS INT64_C(86400000)
#define DATE_OF_1970 (INT64_C(1) << 31) /* the stored form of the date 1970-01-01 */

/* The state of one collation on one connection. SQLite calls it under the connection's mutex. */
struct collation {
    const struct base_type *type;
    bool for_datetime;
    struct base_buf a, b; /* scratch buffers for the two serialized operands */
};

/* Collation names by type, such as "ringlet_date". */
#define X(name, row, id) [BASE_TYPE_##name] = "ringlet_" #row,
static const char *const collation_names[BASE_TYPE_LIST] = {BASE_TYPE_SCALARS(X)};
#undef X

/* Durations are excluded because they have no meaningful order. */
bool vtabi_has_collation(const struct base_type *type)
{
    return type->kind < BASE_TYPE_LIST && base_type_traits[type->kind]->sql == BASE_SQL_TEXT &&
           !base_type_is_textual(type) && type->kind != BASE_TYPE_DURATION;
}

const char *vtabi_collation_name(const struct base_type *type)
{
    return vtabi_has_collation(type) ? collation_names[type->kind] : "BINARY";
}

size_t vtabi_rewrite_as_datetime(uint8_t *text, size_t len)
{
    text[len - strlen("THH:MM:SS.SSSZ")] = ' ';
    return len - strlen("Z");
}

/* The values of a type whose texts sort in the same order as they do, in the integer form that SQL
 * accepts for the type. */
struct text_ordered_range {
    int64_t first, last;
};

/* Returns the range of a type for dates or times, or NULL for any other type. */
static const struct text_ordered_range *get_text_ordered_range(const struct base_type *type)
{
    static const struct text_ordered_range timestamps = {YEAR_0_DAY * DAY_MS,
                                                         YEAR_10000_DAY * DAY_MS - 1};
    static const struct text_ordered_range dates = {DATE_OF_1970 + YEAR_0_DAY,
                                                    DATE_OF_1970 + YEAR_10000_DAY - 1};
    static const struct text_ordered_range times = {0, DAY_MS * 1000000 - 1};
    return type->kind == BASE_TYPE_TIMESTAMP ? &timestamps
           : type->kind == BASE_TYPE_DATE    ? &dates
           : type->kind == BASE_TYPE_TIME    ? &times
                                             : NULL;
}

static int put_integer_form(const struct base_type *type, int64_t integer, struct base_buf *out,
                            struct base_err *err)
{
    const struct base_sql_value sql = {.kind = BASE_SQL_INTEGER, .integer = integer};
    return base_value_from_sql(type, &sql, out, err);
}

/* Sets *found to the last value in `range` whose text sorts before `text`, by binary search, or to
 * range->first - 1 if there is none. */
static int find_last_value_before(const struct base_type *type, bool is_datetime,
                                  const struct text_ordered_range *range, struct base_slice text,
                                  int64_t *found, struct base_err *err)
{
    struct base_buf value, scratch;
    int64_t before = range->first - 1, after = range->last + 1;
    int rc = BASE_OK;
    base_buf_init(&value, SIZE_MAX / 2);
    base_buf_init(&scratch, SIZE_MAX / 2);
    while (after - before > 1) {
        const int64_t middle = before + (after - before) / 2;
        struct base_sql_value shown;
        base_buf_reset(&value);
        base_buf_reset(&scratch);
        rc = put_integer_form(type, middle, &value, err);
        if (rc == BASE_OK)
            rc = base_value_to_sql(type, base_buf_view(&value), &shown, &scratch, err);
        if (rc != BASE_OK)
            break;
        if (is_datetime)
            shown.bytes.len = vtabi_rewrite_as_datetime(scratch.data, shown.bytes.len);
        if (base_slice_compare(shown.bytes, text) < 0)
            before = middle;
        else
            after = middle;
    }
    base_buf_fini(&value);
    base_buf_fini(&scratch);
    *found = before;
    return rc;
}

int vtabi_convert_text_operand(const struct base_type *type, bool is_datetime,
                               struct base_slice text, enum base_operand *operand,
                               struct base_buf *out, struct base_err *err)
{
    const struct base_sql_value sql = {.kind = BASE_SQL_TEXT, .bytes = text};
    const struct text_ordered_range *range = get_text_ordered_range(type);
    int64_t found;
    int rc = base_operand_from_sql(type, &sql, operand, out, err);
    if (rc == BASE_OK && is_datetime && *operand == BASE_OPERAND_ROUNDED_DOWN)
        *operand = BASE_OPERAND_EXACT;
    if (rc != BASE_OK || !range || *operand != BASE_OPERAND_ABOVE_ALL)
        return rc;
    rc = find_last_value_before(type, is_datetime, range, text, &found, err);
    if (rc != BASE_OK || found == range->last)
        return rc;
    *operand = found < range->first ? BASE_OPERAND_BELOW_ALL : BASE_OPERAND_ROUNDED_DOWN;
    return found < range->first ? BASE_OK : put_integer_form(type, found, out, err);
}

/* Converts the text to a serialized value in `out`. Returns BASE_OPERAND_EXACT if the text is a
 * value of the type, BASE_OPERAND_ROUNDED_DOWN if `out` holds the greatest value below it, and
 * BASE_OPERAND_BELOW_ALL or BASE_OPERAND_ABOVE_ALL if it sorts before or after all values. */
static enum base_operand convert_text_operand(const struct collation *collation,
                                              struct base_slice text, struct base_buf *out)
{
    enum base_operand operand;
    base_buf_reset(out);
    const int rc = vtabi_convert_text_operand(collation->type, collation->for_datetime, text,
                                              &operand, out, NULL);
    return rc == BASE_OK ? operand : BASE_OPERAND_ABOVE_ALL;
}

/* Returns -1 below all values of the type, 1 above all of them, and 0 among them. */
static int compare_with_type_range(enum base_operand operand)
{
    return operand == BASE_OPERAND_BELOW_ALL ? -1 : operand == BASE_OPERAND_ABOVE_ALL;
}

static int collate(void *arg, int a_len, const void *a_data, int b_len, const void *b_data)
{
    struct collation *collation = arg;
    struct base_slice a = base_slice(a_data, (size_t)a_len), b = base_slice(b_data, (size_t)b_len);
    if (base_slice_equal(a, b))
        return 0;
    const enum base_operand x = convert_text_operand(collation, a, &collation->a);
    const enum base_operand y = convert_text_operand(collation, b, &collation->b);
    int c = compare_with_type_range(x) - compare_with_type_range(y);
    if (c == 0 && compare_with_type_range(x) == 0)
        c = base_value_compare(collation->type, base_buf_view(&collation->a),
                               base_buf_view(&collation->b));
    if (c == 0)
        c = (x == BASE_OPERAND_ROUNDED_DOWN) - (y == BASE_OPERAND_ROUNDED_DOWN);
    return c || x == BASE_OPERAND_EXACT ? c : base_slice_compare(a, b);
}

static void collation_free(void *arg)
{
    struct collation *collation = arg;
    base_buf_fini(&collation->a);
    base_buf_fini(&collation->b);
    sqlite3_free(collation);
}

static int register_collation(sqlite3 *db, const char *name, const struct base_type *type,
                              bool for_datetime)
{
    struct collation *collation = sqlite3_malloc64(sizeof *collation);
    if (!collation)
        return SQLITE_NOMEM;
    *collation = (struct collation){.type = type, .for_datetime = for_datetime};
    base_buf_init(&collation->a, SIZE_MAX / 2);
    base_buf_init(&collation->b, SIZE_MAX / 2);
    const int rc =
        sqlite3_create_collation_v2(db, name, SQLITE_UTF8, collation, collate, collation_free);
    if (rc != SQLITE_OK)
        collation_free(
            collation); /* this SQLite function does not call the destructor on failure */
    return rc;
}

int vtabi_collations_register(sqlite3 *db)
{
    int rc = register_collation(db, VTABI_DATETIME_COLLATION, base_type_scalar(BASE_TYPE_TIMESTAMP),
                                true);
    for (enum base_type_kind kind = 0; rc == SQLITE_OK && kind < BASE_TYPE_LIST; kind++) {
        const struct base_type *type = base_type_scalar(kind);
        if (type && vtabi_has_collation(type))
            rc = register_collation(db, collation_names[kind], type, false);
    }
    return rc;
}
