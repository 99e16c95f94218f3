/* Converts Arrow values to serialized CQL values. A conversion keeps the value exactly, or
 * fails. The exception is an element of a vector of floats, which is rounded as it is in SQL. */
#include "bindings/c/import/field.h"
#include "bindings/c/types.h"
#include "model/sql/column.h"
#include "model/type/arith.h"

#include <math.h>

#define DAY_NS (MODEL_DAY_MS * 1000000)

/* One value that is not null, and its destination. */
struct conversion {
    const struct capi_source *field;
    int64_t slot;
    const struct model_type *type;
    struct base_buf *out;
    struct base_err *err;
    bool may_round; /* a number becomes the nearest float */
    bool is_strict; /* the table is strict */
};

static int refuse(const struct conversion *c, const char *reason)
{
    return base_err_set(
        c->err, BASE_E_INVALID, "cannot convert %s to %s: %s", c->field->format.name,
        c->type->kind == MODEL_TYPE_UDT ? "a user type" : model_type_traits[c->type->kind]->name,
        reason);
}

static int refuse_type(const struct conversion *c)
{
    return refuse(c, "cast the column first");
}

static int refuse_loss(const struct conversion *c)
{
    return refuse(c, "the value would change; round or cast it first, or use a wider type");
}

/* Appends the low `size` bytes of a number, in big-endian order. */
static int put_number(struct base_buf *out, uint64_t bits, size_t size)
{
    BASE_TRY(base_buf_reserve(out, sizeof bits));
    base_put_be64(out->data + out->len, bits << (64 - 8 * size));
    out->len += size;
    return BASE_OK;
}

static struct base_slice get_tail(const struct base_buf *buf, size_t start)
{
    return base_slice(buf->data + start, buf->len - start);
}

/* Numbers. */

/* Appends an SQL value if the type has a value that equals it. */
static int put_exact(const struct conversion *c, struct model_sql_value value)
{
    enum model_operand operand;
    BASE_TRY(model_sql_locate(c->type, &value, &operand, c->out, c->err));
    return operand == MODEL_OPERAND_EXACT ? BASE_OK : refuse_loss(c);
}

static int convert_real(const struct conversion *c, double value)
{
    if (c->type->kind == MODEL_TYPE_DOUBLE)
        return model_double_put(value, c->out);
    if (c->type->kind == MODEL_TYPE_FLOAT)
        return (float)value == value || isnan(value) || (c->may_round && isfinite((float)value))
                   ? model_float_put((float)value, c->out)
                   : refuse_loss(c);
    if (!model_type_is_number(c->type))
        return refuse_type(c);
    return isfinite(value)
               ? put_exact(c, (struct model_sql_value){.kind = MODEL_SQL_REAL, .real = value})
               : refuse_loss(c);
}

static double get_real(const struct conversion *c)
{
    const int32_t width = c->field->format.width;
    const uint64_t bits = (uint64_t)capi_get_integer(c->field, c->slot);
    const union {
        uint64_t bits;
        double wide;
        float narrow;
    } as = {bits};
    if (width > 2)
        return width == 8 ? as.wide : as.narrow;
    const int exponent = bits >> 10 & 31, fraction = bits & 1023;
    const double magnitude = exponent == 31 ? (fraction ? NAN : INFINITY)
                             : exponent     ? ldexp(1024 + fraction, exponent - 25)
                                            : ldexp(fraction, -24);
    return bits >> 15 ? -magnitude : magnitude;
}

/* Returns true if the float or double that is nearest to the number in `text` prints as that
 * number. A CSV file has 123456790 for the float 123456792. */
static bool is_shortest_form(const struct model_type *type, const struct model_sql_value *text)
{
    const struct model_type *decimal = model_type_scalar(MODEL_TYPE_DECIMAL);
    uint8_t space[4][512];
    struct base_buf nearest = base_buf_fixed(space[0], sizeof space[0]),
                    printed = base_buf_fixed(space[1], sizeof space[1]),
                    before = base_buf_fixed(space[2], sizeof space[2]),
                    after = base_buf_fixed(space[3], sizeof space[3]);

    return model_value_from_sql(type, text, &nearest, NULL) == BASE_OK &&
           model_value_to_text(type, base_buf_view(&nearest), &printed, NULL) == BASE_OK &&
           model_scalar_from_text(decimal, text->bytes, &before) == BASE_OK &&
           model_scalar_from_text(decimal, base_buf_view(&printed), &after) == BASE_OK &&
           model_value_compare(decimal, base_buf_view(&before), base_buf_view(&after)) == 0;
}

/* Converts a decimal or a uint64. A float takes a decimal if it prints as the same number. */
static int convert_decimal(const struct conversion *c)
{
    const struct model_type *decimal = model_type_scalar(MODEL_TYPE_DECIMAL);
    uint8_t little[32] = {0}, bytes[4 + sizeof little], space[512];
    size_t len = (size_t)c->field->format.width;

    /* CQL stores the scale and then the shortest big-endian form of the unscaled value. */
    memcpy(little, c->field->values + (size_t)c->slot * len, len);
    int32_t scale = c->field->format.scale;
    if (len == sizeof(__int128) && scale == CAPI_DEFAULT_SCALE) {
        /* These zeros are the padding of an export. */
        __int128 n;
        for (memcpy(&n, little, len); scale && n % 10 == 0; scale--)
            n /= 10;
        memcpy(little, &n, len);
    }
    len += c->field->format.family == CAPI_UNSIGNED;
    while (len > 1 && little[len - 1] == (little[len - 2] & 0x80 ? 0xFF : 0))
        len--;
    base_put_be32(bytes, (uint32_t)scale);
    for (size_t i = 0; i < len; i++)
        bytes[4 + i] = little[len - 1 - i];
    const struct base_slice value = base_slice(bytes, 4 + len);

    if (c->type->kind == MODEL_TYPE_DECIMAL)
        return base_buf_put_slice(c->out, value);
    if (!model_type_is_number(c->type))
        return refuse_type(c);

    struct base_buf text = base_buf_fixed(space, sizeof space);
    struct model_sql_value sql;
    BASE_TRY(model_value_to_sql(decimal, value, &sql, &text, c->err));
    if (!model_type_traits[c->type->kind]->floating)
        return put_exact(c, sql);

    BASE_TRY(model_value_from_sql(c->type, &sql, c->out, c->err));
    return c->may_round || is_shortest_form(c->type, &sql) ? BASE_OK : refuse_loss(c);
}

static int convert_integer(const struct conversion *c, int64_t value)
{
    if (value < 0 && c->field->format.family == CAPI_UNSIGNED)
        return convert_decimal(c);
    if (c->type->kind == MODEL_TYPE_BOOLEAN)
        return value == 0 || value == 1 ? put_number(c->out, (uint64_t)value, 1) : refuse_loss(c);
    if (c->type->kind == MODEL_TYPE_DOUBLE || c->type->kind == MODEL_TYPE_FLOAT)
        return (__int128)(double)value == value || c->may_round ? convert_real(c, (double)value)
                                                                : refuse_loss(c);
    return model_type_is_number(c->type)
               ? put_exact(c, (struct model_sql_value){.kind = MODEL_SQL_INTEGER, .integer = value})
               : refuse_type(c);
}

/* Times. */

static int put_duration(const struct conversion *c, struct model_duration duration)
{
    const size_t start = c->out->len;
    if (c->type->kind != MODEL_TYPE_DURATION)
        return refuse_type(c);
    BASE_TRY(model_duration_encode(&duration, c->out));
    return model_value_validate(c->type, get_tail(c->out, start), c->err);
}

static int convert_interval(const struct conversion *c)
{
    const uint8_t *p = c->field->values + c->slot * c->field->format.width;
    return put_duration(c, (struct model_duration){(int32_t)base_get_le32(p),
                                                   (int32_t)base_get_le32(p + 4),
                                                   (int64_t)base_get_le64(p + 8)});
}

/* Converts a time of day or a duration. */
static int convert_elapsed(const struct conversion *c)
{
    int64_t ns;
    if (__builtin_mul_overflow(capi_get_integer(c->field, c->slot), c->field->format.unit_ns, &ns))
        return refuse(c, "the value is out of range");
    if (c->type->kind != MODEL_TYPE_TIME)
        return put_duration(c, (struct model_duration){.ns = ns});
    return ns >= 0 && ns < DAY_NS ? put_number(c->out, (uint64_t)ns, 8)
                                  : refuse(c, "the value is out of range");
}

/* Converts a date or a timestamp. One without a time zone is in UTC, as it is in SQL. */
static int convert_instant(const struct conversion *c)
{
    const bool is_date = c->type->kind == MODEL_TYPE_DATE;
    if (!is_date && c->type->kind != MODEL_TYPE_TIMESTAMP)
        return refuse_type(c);

    const int64_t unit_ns = is_date ? DAY_NS : capi_get_timestamp_unit_ns(c->type);
    const int64_t value = (int64_t)capi_get_integer(c->field, c->slot);
    const __int128 ns = (__int128)value * c->field->format.unit_ns, count = ns / unit_ns;

    /* DuckDB writes infinity as the greatest magnitude. In milliseconds, that is a valid value. */
    if ((value == INT64_MAX || value == -INT64_MAX) && (count != value || unit_ns == 1000))
        return refuse(c, "the value is infinite; replace it by a null or a finite time");
    if (count * unit_ns != ns && unit_ns == 1000)
        return refuse(c, "the value has a fraction of a microsecond; round it first, as with "
                         "dt.floor('us'), or cast it to int64");
    if (count * unit_ns != ns)
        return refuse(c, is_date ? "the time is not midnight in UTC"
                                 : "the value has a fraction of a millisecond; round it first, as "
                                   "with dt.floor('ms'), or cast it to int64");
    if (count != (is_date ? (int32_t)count : (int64_t)count))
        return refuse(c, "the value is out of range");

    return is_date ? put_number(c->out, (uint64_t)(count + MODEL_DATE_OF_1970), 4)
                   : put_number(c->out, (uint64_t)count, 8);
}

/* Converts text or bytes by the rules of an SQL column, except that NaN is a value and that times
 * and integers must be exact. */
static int convert_string(const struct conversion *c)
{
    const enum model_type_kind kind = c->type->kind;
    const size_t start = c->out->len;
    struct model_sql_value sql = {.kind = c->field->format.family == CAPI_TEXT ? MODEL_SQL_TEXT
                                                                               : MODEL_SQL_BLOB};
    double number;

    BASE_TRY(capi_get_bytes(c->field, c->slot, &sql.bytes, c->err));
    if (sql.bytes.len == 0 && kind != MODEL_TYPE_BLOB)
        return refuse(c, "the value is empty; replace it by a null");

    if ((kind == MODEL_TYPE_FLOAT || kind == MODEL_TYPE_DOUBLE) &&
        model_sql_get_number(&sql, &number)) {
        uint8_t bytes[16];
        struct base_buf integer = base_buf_fixed(bytes, sizeof bytes);
        if (isnan(number))
            return convert_real(c, number);

        /* Both types hold every smaller integer. */
        if (fabs(number) > 0x1p24 &&
            model_scalar_from_text(model_type_scalar(MODEL_TYPE_BIGINT), sql.bytes, &integer) ==
                BASE_OK &&
            !is_shortest_form(c->type, &sql))
            return convert_integer(c, (int64_t)base_get_be64(bytes));
    }

    if (c->is_strict && !c->type->param_count)
        BASE_TRY(model_sql_check_strictly(c->type, &sql, c->err));
    BASE_TRY(model_sql_to_column(c->type, &sql, c->out, c->err));
    if (kind != MODEL_TYPE_TIMESTAMP && kind != MODEL_TYPE_DATE)
        return BASE_OK;
    c->out->len = start;
    return put_exact(c, sql);
}

/* Nested values. `scratch` holds one element at a time. */

static int convert(struct conversion c, bool *is_null);

/* Appends element number `position` from `field`, which is NULL for an absent one. */
static int put_element(const struct conversion *c, uint32_t position,
                       const struct capi_source *field, int64_t index, struct base_buf *scratch)
{
    const struct model_type *type = model_type_element(c->type, position);
    const bool is_bare = c->type->kind == MODEL_TYPE_VECTOR && type->kind == MODEL_TYPE_FLOAT;
    bool is_null = true;
    base_buf_reset(scratch);
    if (field)
        BASE_TRY(convert((struct conversion){field, index, type, is_bare ? c->out : scratch, c->err,
                                             is_bare, c->is_strict},
                         &is_null));
    if (is_null && !model_type_has_fields(c->type))
        return refuse(c, "an element is null, which CQL does not allow");
    return is_bare ? BASE_OK
                   : model_element_put(c->type, type, base_buf_view(scratch), is_null, c->out);
}

/* Appends an entry of a map from a struct of two fields. */
static int put_entry(const struct conversion *c, int64_t at, struct base_buf *scratch)
{
    const struct capi_source *pair = c->field->children;
    BASE_TRY(capi_locate(&pair, &at, c->err));
    if (!pair || pair->child_count != 2)
        return refuse(c, "an entry is not a pair of a key and a value");
    BASE_TRY(put_element(c, 0, &pair->children[0], at, scratch));
    return put_element(c, 1, &pair->children[1], at, scratch);
}

static int convert_list(const struct conversion *c, struct base_buf *scratch)
{
    const enum model_type_kind kind = c->type->kind;
    const size_t start = c->out->len;
    int64_t from, upto;

    BASE_TRY(capi_get_range(c->field, c->slot, &from, &upto, c->err));
    if (model_type_is_collection(c->type))
        BASE_TRY(put_number(c->out, (uint64_t)(upto - from), 4));
    else if (kind != MODEL_TYPE_VECTOR)
        return refuse_type(c);
    else if (upto - from != c->type->dimension)
        return refuse(c, "the length differs from the vector's dimension");

    for (int64_t i = from; i < upto; i++)
        BASE_TRY(kind == MODEL_TYPE_MAP ? put_entry(c, i, scratch)
                                        : put_element(c, 0, c->field->children, i, scratch));

    if (kind != MODEL_TYPE_SET && kind != MODEL_TYPE_MAP)
        return BASE_OK;

    /* Sorting also removes duplicates, which the count then reveals. */
    base_buf_reset(scratch);
    BASE_TRY(model_value_normalize(c->type, get_tail(c->out, start), scratch, c->err));
    if (base_get_be32(scratch->data) != upto - from)
        return refuse(c, "it has duplicate elements or keys");
    c->out->len = start;
    return base_buf_put_slice(c->out, base_buf_view(scratch));
}

/* Returns the child with this name, or NULL. The search starts at `likely`. */
static const struct capi_source *find_child(const struct capi_source *field, struct base_slice name,
                                            uint32_t likely)
{
    for (uint32_t i = 0; i < field->child_count; i++) {
        const struct capi_source *child = &field->children[(likely + i) % field->child_count];
        if (base_slice_equal(child->name, name))
            return child;
    }
    return NULL;
}

static int convert_duration_parts(const struct conversion *c, struct base_buf *scratch)
{
    static const char *const names[] = {"months", "days", "nanoseconds"};
    for (uint32_t i = 0; i < BASE_COUNT(names); i++) {
        const struct capi_source *part = find_child(c->field, base_slice_str(names[i]), i);
        bool is_null = true;
        if (part && c->field->child_count == BASE_COUNT(names))
            BASE_TRY(capi_convert(part, c->slot,
                                  model_type_scalar(i < 2 ? MODEL_TYPE_INT : MODEL_TYPE_BIGINT),
                                  false, scratch, &is_null, c->err));
        if (is_null)
            return refuse(c, "it must consist of months, days and nanoseconds");
    }
    const uint8_t *p = scratch->data;
    return put_duration(c, (struct model_duration){(int32_t)base_get_be32(p),
                                                   (int32_t)base_get_be32(p + 4),
                                                   (int64_t)base_get_be64(p + 8)});
}

/* Matches the fields of a user type by name, and those of a tuple by position. */
static int convert_struct(const struct conversion *c, struct base_buf *scratch)
{
    uint32_t used = 0;
    if (c->type->kind == MODEL_TYPE_DURATION)
        return convert_duration_parts(c, scratch);
    if (!model_type_has_fields(c->type))
        return refuse_type(c);
    for (uint32_t i = 0; i < c->type->param_count; i++) {
        const struct capi_source *child = c->type->kind == MODEL_TYPE_UDT
                                              ? find_child(c->field, c->type->field_names[i], i)
                                          : i < c->field->child_count ? &c->field->children[i]
                                                                      : NULL;
        used += child != NULL;
        BASE_TRY(put_element(c, i, child, c->slot, scratch));
    }
    return used == c->field->child_count ? BASE_OK
                                         : refuse(c, "it has a field that the type lacks");
}

/* This is not inlined, so that the common case in its caller needs no large stack frame. */
__attribute__((noinline)) static int convert_value(const struct conversion *c)
{
    switch (c->field->format.family) {
    case CAPI_BOOL:
        return convert_integer(c, capi_get_bit(c->field->values, c->slot));
    case CAPI_SIGNED:
    case CAPI_UNSIGNED:
        return convert_integer(c, capi_get_integer(c->field, c->slot));
    case CAPI_FLOAT:
        return convert_real(c, get_real(c));
    case CAPI_DECIMAL:
        return convert_decimal(c);
    case CAPI_TEXT:
    case CAPI_BINARY:
        return convert_string(c);
    case CAPI_INSTANT:
        return convert_instant(c);
    case CAPI_TIME:
    case CAPI_DURATION:
        return convert_elapsed(c);
    case CAPI_INTERVAL:
        return convert_interval(c);
    default:
        break;
    }

    BASE_AUTO_BUF(scratch, c->out->len_max);
    return c->field->format.family == CAPI_STRUCT ? convert_struct(c, &scratch)
                                                  : convert_list(c, &scratch);
}

/* Sets *is_null for a value that SQL's INSERT takes as NULL: a NaN that the type cannot hold, or
 * the empty text of a CSV file. The type must not be textual if the field is. */
static int test_placeholder(const struct conversion *c, bool *is_null)
{
    const struct capi_format *format = &c->field->format;
    struct base_slice text;
    if (format->family == CAPI_TEXT) {
        BASE_TRY(capi_get_bytes(c->field, c->slot, &text, c->err));
        *is_null = text.len == 0;
    } else if (format->family == CAPI_FLOAT && c->type->kind != MODEL_TYPE_FLOAT &&
               c->type->kind != MODEL_TYPE_DOUBLE) {
        *is_null = isnan(get_real(c));
    }
    return BASE_OK;
}

/* Implements capi_convert(). At first, c.slot is the index of the value. */
static inline int convert(struct conversion c, bool *is_null)
{
    if (c.field->validity || c.field->dictionary || c.field->format.family == CAPI_NULL)
        BASE_TRY(capi_locate(&c.field, &c.slot, c.err));
    else
        c.slot += c.field->offset;
    if ((*is_null = !c.field))
        return BASE_OK;

    const struct capi_format *format = &c.field->format;
    if (format->inferred == c.type->kind &&
        (format->family == CAPI_SIGNED || (format->family == CAPI_FLOAT && format->width > 2)))
        return put_number(c.out, (uint64_t)capi_get_integer(c.field, c.slot),
                          (size_t)format->width);
    if ((format->family != CAPI_TEXT && format->family != CAPI_BINARY) ||
        !model_type_is_textual(c.type)) {
        BASE_TRY(test_placeholder(&c, is_null));
        return *is_null ? BASE_OK : convert_value(&c);
    }

    struct base_slice text;
    BASE_TRY(capi_get_bytes(c.field, c.slot, &text, c.err));
    BASE_TRY(base_buf_put_slice(c.out, text));
    return base_ascii_valid(text) ? BASE_OK : model_value_validate(c.type, text, c.err);
}

int capi_convert(const struct capi_source *field, int64_t index, const struct model_type *type,
                 bool is_strict, struct base_buf *out, bool *is_null, struct base_err *err)
{
    return convert((struct conversion){field, index, type, out, err, false, is_strict}, is_null);
}
