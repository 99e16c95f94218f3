/* Stores Arrow types with their table, converts values to them, and widens them (types.h). */
#include "bindings/c/types.h"

#include <math.h>
#include <stdio.h>

#include "base/checksum.h"
#include "base/json.h"
#include "model/schema/sql_definition.h"
#include "model/sql/column.h"
#include "model/sql/text/times.h"
#include "model/type/arith.h"

/* The limits of a dictionary in the schema and in a scan, which repeats it in every batch. */
enum { STORED_DICTIONARY_SIZE_MAX = 16 << 10, DICTIONARY_SIZE_MAX = 4 << 20 };
enum { DIGITS_128 = 38, SCALE_MAX = 1000 };

enum fit { FITS, TOO_FINE, TOO_LARGE };

/* Types. */

int capi_type_init(struct capi_type *type, struct base_arena *arena, const struct model_type *cql)
{
    *type = (struct capi_type){.cql = cql};
    if (cql->param_count &&
        !(type->children = base_arena_alloc(arena, cql->param_count * sizeof *type)))
        return BASE_E_NOMEM;

    for (uint32_t i = 0; i < cql->param_count; i++)
        BASE_TRY(capi_type_init(&type->children[i], arena, cql->params[i]));
    return BASE_OK;
}

/* Returns true if the values of a format differ from those that are stored for the type. */
static bool needs_encoding(const struct capi_format *f, const struct model_type *type)
{
    switch (f->family) {
    case CAPI_DECIMAL:
        return f->precision > 0 && f->precision <= f->width * 12 / 5 && f->scale >= -SCALE_MAX &&
               f->scale <= SCALE_MAX;
    case CAPI_FLOAT:
        return f->width == 2;
    case CAPI_BINARY:
        return f->layout == CAPI_FIXED && f->width > 0;
    case CAPI_INSTANT:
        return f->inferred == MODEL_TYPE_DATE ? f->width == 8
                                              : f->unit_ns != capi_get_timestamp_unit_ns(type);
    case CAPI_TIME:
        return f->unit_ns != 1;
    default:
        return f->family == CAPI_UNSIGNED || f->inferred == MODEL_TYPE_DURATION;
    }
}

void capi_type_set_format(struct capi_type *type, const char *code)
{
    const enum model_type_kind kind = type->cql->kind == MODEL_TYPE_SET      ? MODEL_TYPE_LIST
                                      : type->cql->kind == MODEL_TYPE_VARINT ? MODEL_TYPE_DECIMAL
                                                                             : type->cql->kind;
    struct capi_format f;
    /* Only polars reads its own format for 128-bit integers. */
    const bool is_suitable =
        capi_parse_format(strcmp(code, "_pli128") ? code : "d:38,0", &f) && f.inferred == kind;

    type->is_encoded = is_suitable && needs_encoding(&f, type->cql);
    const bool differs =
        type->is_encoded ||
        (is_suitable && ((f.layout == CAPI_OFFSETS && f.width == 8) ||
                         (kind == MODEL_TYPE_TIMESTAMP && strcmp(code, "tsm:UTC"))));
    type->format = differs ? f : (struct capi_format){0};
}

static int set_decimal(struct capi_type *type, struct base_arena *arena, int precision, int scale,
                       int bits)
{
    char text[48];
    snprintf(text, sizeof text, bits == 128 ? "d:%d,%d" : "d:%d,%d,%d", precision, scale, bits);
    const char *code = base_arena_strdup(arena, base_slice_str(text));
    if (code)
        capi_type_set_format(type, code);
    return code ? BASE_OK : BASE_E_NOMEM;
}

int capi_choose_numbers(struct capi_type *type, struct base_arena *arena)
{
    for (uint32_t i = 0; i < type->cql->param_count; i++)
        BASE_TRY(capi_choose_numbers(&type->children[i], arena));

    const bool is_decimal = type->cql->kind == MODEL_TYPE_DECIMAL;
    if (type->format.code || !(is_decimal || type->cql->kind == MODEL_TYPE_VARINT))
        return BASE_OK;
    return set_decimal(type, arena, DIGITS_128, is_decimal ? CAPI_DEFAULT_SCALE : 0, 128);
}

int capi_type_add_dictionary(struct capi_type *type, struct base_arena *arena, const char *index,
                             bool is_ordered)
{
    struct capi_dictionary d = {.is_ordered = is_ordered, .table.arena = arena};
    if (type->cql->kind != MODEL_TYPE_TEXT || !capi_parse_format(index, &d.index) ||
        (d.index.family != CAPI_SIGNED && d.index.family != CAPI_UNSIGNED))
        return BASE_OK;
    if (!(type->dictionary = base_arena_alloc(arena, sizeof d)))
        return BASE_E_NOMEM;

    *type->dictionary = d;
    base_buf_init_in_arena(&type->dictionary->values, arena, INT32_MAX);
    type->is_encoded = true;
    return BASE_OK;
}

bool capi_type_is_default(const struct capi_type *type)
{
    bool is_default = !type->format.code && !type->dictionary;
    for (uint32_t i = 0; is_default && i < type->cql->param_count; i++)
        is_default = capi_type_is_default(&type->children[i]);
    return is_default;
}

/* Values. */

struct category {
    struct base_hash_entry entry;
    struct base_slice text;
    uint64_t index;
};

/* Sets *index to the position of `text` in the dictionary, and appends it if it is new. */
static int find_category(struct capi_dictionary *d, struct base_slice text, uint64_t *index)
{
    const uint64_t hash = base_checksum(text.data, text.len);
    BASE_HASH_FOREACH_MATCH (struct category, known, &d->table, hash, entry) {
        *index = known->index;
        if (base_slice_equal(known->text, text))
            return BASE_OK;
    }

    struct category *added = base_arena_alloc(d->table.arena, sizeof *added);
    if (!added)
        return BASE_E_NOMEM;
    added->text = BASE_SLICE_LIT("");
    if (text.len)
        BASE_TRY(base_arena_copy(d->table.arena, text, &added->text));
    BASE_TRY(base_buf_put(&d->values, &added->text, sizeof text));

    *index = added->index = d->table.count;
    d->size_bytes += text.len + sizeof(int32_t);
    base_hash_insert(&d->table, &added->entry, hash);
    return BASE_OK;
}

/* Writes an integer in a format, unless `out` is NULL. */
static enum fit encode_integer(const struct capi_format *format, __int128 n, uint8_t *out)
{
    const bool is_signed = format->family != CAPI_UNSIGNED && format->family != CAPI_FLOAT;
    const __int128 end = (__int128)1 << (8 * format->width - is_signed);
    if (out)
        memcpy(out, &n, (size_t)format->width);
    return n < end && n >= (is_signed ? -end : 0) ? FITS : TOO_LARGE;
}

static enum fit encode_decimal(const struct capi_type *type, struct base_slice value, uint8_t *out)
{
    const size_t start = type->cql->kind == MODEL_TYPE_DECIMAL ? sizeof(int32_t) : 0;
    const int64_t scale = start ? (int32_t)base_get_be32(value.data) : 0;
    if (value.len <= start)
        return TOO_LARGE;

    const int rc = model_varint_to_fixed(base_slice(value.data + start, value.len - start),
                                         type->format.scale - scale, type->format.precision, out,
                                         (size_t)type->format.width);
    return rc == BASE_OK ? FITS : rc == BASE_E_CONDITION ? TOO_FINE : TOO_LARGE;
}

static enum fit encode_half(const struct capi_format *format, float value, uint8_t *out)
{
    const int sign = signbit(value) ? 0x8000 : 0;
    if (!isfinite(value))
        return encode_integer(format, sign | (isnan(value) ? 0x7e00 : 0x7c00), out);

    const int exponent = fabsf(value) < 0x1p-14f ? -14 : ilogbf(value);
    const float significand = ldexpf(fabsf(value), 10 - exponent);
    return exponent > 15 || significand != floorf(significand)
               ? TOO_LARGE
               : encode_integer(format, sign | ((exponent + 14) * 1024 + (int)significand), out);
}

/* Implements capi_encode() for a type without a dictionary. `out` may be NULL. */
static enum fit encode_value(const struct capi_type *type, struct base_slice value, uint8_t *out)
{
    const struct capi_format *format = &type->format;
    struct model_duration duration = {0};
    __int128 ns;

    switch (type->cql->kind) {
    case MODEL_TYPE_DECIMAL:
    case MODEL_TYPE_VARINT:
        return encode_decimal(type, value, out);
    case MODEL_TYPE_FLOAT:
        return encode_half(format, model_float_get(value), out);
    case MODEL_TYPE_BLOB:
        if (out && value.len == (size_t)format->width)
            memcpy(out, value.data, value.len);
        return value.len == (size_t)format->width ? FITS : TOO_LARGE;

    case MODEL_TYPE_TIMESTAMP:
        ns = (__int128)(int64_t)base_get_be64(value.data) * capi_get_timestamp_unit_ns(type->cql);
        break;
    case MODEL_TYPE_DATE:
        ns = (__int128)(base_get_be32(value.data) - MODEL_DATE_OF_1970) * MODEL_DAY_MS * 1000000;
        break;
    case MODEL_TYPE_TIME:
        ns = (int64_t)base_get_be64(value.data);
        break;

    case MODEL_TYPE_DURATION:
        if (!model_duration_decode(value, &duration))
            return TOO_LARGE;
        if (format->family == CAPI_INTERVAL) {
            if (out)
                memcpy(out, &duration, sizeof duration); /* it has Arrow's layout */
            return FITS;
        }
        if (duration.months || duration.days)
            return TOO_LARGE;
        ns = duration.ns;
        break;

    default:
        return encode_integer(format, model_varint_to_i64(value), out);
    }

    return ns % format->unit_ns ? TOO_FINE : encode_integer(format, ns / format->unit_ns, out);
}
_Static_assert(sizeof(struct model_duration) == 16, "a duration is an interval of Arrow");

int capi_encode(struct capi_type *type, struct base_slice value, uint8_t *out)
{
    const size_t size = model_type_traits[type->cql->kind]->size;
    if (!value.len && !model_type_is_string(type->cql))
        return BASE_E_INVALID;
    if ((size && value.len != size) || (type->cql->kind == MODEL_TYPE_DECIMAL && value.len <= 4))
        return BASE_E_CORRUPT;
    if (!type->dictionary)
        return encode_value(type, value, out) == FITS ? BASE_OK : BASE_E_CONDITION;

    uint64_t index;
    BASE_TRY(find_category(type->dictionary, value, &index));
    return type->dictionary->size_bytes <= DICTIONARY_SIZE_MAX &&
                   encode_integer(&type->dictionary->index, index, out) == FITS
               ? BASE_OK
               : BASE_E_CONDITION;
}

/* Widening. */

static int widen_dictionary(struct capi_type *type, struct base_slice value, bool *has_changed)
{
    struct capi_dictionary *d = type->dictionary;
    const size_t count = d->table.count;
    uint64_t index;
    BASE_TRY(find_category(d, value, &index));
    *has_changed |= index == count;

    if (d->size_bytes > STORED_DICTIONARY_SIZE_MAX) {
        type->dictionary = NULL;
        type->is_encoded = false;
    } else if (encode_integer(&d->index, index, NULL) != FITS) {
        (void)!capi_parse_format("i", &d->index);
    }
    return BASE_OK;
}

/* Replaces a scalar format by the next wider one. A timestamp keeps its zone, or the lack of
 * one. */
static int widen_once(struct capi_type *type, struct base_arena *arena, enum fit fit)
{
    const struct capi_format f = type->format;
    if (f.family == CAPI_DECIMAL)
        return set_decimal(type, arena, f.precision + 1, f.scale + (fit == TOO_FINE),
                           f.precision < DIGITS_128 && f.width <= 16 ? 128 : 256);
    if (f.inferred != MODEL_TYPE_TIMESTAMP) {
        capi_type_set_format(type, f.family == CAPI_DURATION && fit == TOO_FINE ? "tDn" : "");
        return BASE_OK;
    }

    char *code = base_arena_strdup(arena, base_slice_str(f.code));
    if (!code)
        return BASE_E_NOMEM;
    code[2] = model_sql_is_datetime_us(type->cql) ? 'u' : 'm';
    capi_type_set_format(type, code);
    return BASE_OK;
}

int capi_widen(struct capi_type *type, struct base_arena *arena, struct base_slice value,
               bool *has_changed)
{
    if (type->dictionary)
        return widen_dictionary(type, value, has_changed);
    if (!value.len && !model_type_is_string(type->cql))
        return BASE_OK;

    for (enum fit fit; type->is_encoded && (fit = encode_value(type, value, NULL)) != FITS;) {
        BASE_TRY(type->is_declared ? BASE_E_CONDITION : widen_once(type, arena, fit));
        *has_changed = true;
    }

    struct model_elements it;
    struct base_slice element;
    bool is_null;
    if (!type->children || !model_elements_begin(&it, type->cql, value))
        return BASE_OK;
    for (uint32_t i = 0; it.left && model_elements_next(&it, &element, &is_null); i++)
        if (!is_null)
            BASE_TRY(capi_widen(&type->children[i % type->cql->param_count], arena, element,
                                has_changed));
    return BASE_OK;
}

/* The stored form. A type is an array of its format, which is empty for the default, and of either
 * its children or its dictionary: the format of an index, whether it is ordered, and the values. */

static void write_node(struct base_json_writer *w, const struct capi_type *type)
{
    const struct capi_dictionary *d = type->dictionary;
    base_json_open_array(w, NULL);
    base_json_str(w, NULL, type->format.code ? type->format.code : "");
    for (uint32_t i = 0; i < type->cql->param_count; i++)
        write_node(w, &type->children[i]);

    if (d) {
        base_json_str(w, NULL, d->index.code);
        base_json_bool(w, NULL, d->is_ordered);
    }
    for (size_t i = 0; d && i < d->table.count; i++)
        base_json_string(w, NULL, ((const struct base_slice *)(const void *)d->values.data)[i]);
    base_json_close_array(w);
}

void capi_write_type(struct base_json_writer *w, struct base_arena *arena, struct base_slice name,
                     size_t key_position, const struct capi_type *type)
{
    if (type->is_declared || capi_type_is_default(type))
        return;

    /* CQL can rename a key column, so that is identified by its position. */
    struct base_buf key;
    base_buf_init_in_arena(&key, arena, INT32_MAX);
    const int rc = key_position ? base_buf_printf(&key, "%zu", key_position)
                                : base_buf_printf(&key, ".%.*s", BASE_SLICE_ARG(name));
    w->rc = w->rc == BASE_OK ? rc : w->rc;
    base_json_key_slice(w, base_buf_view(&key));
    write_node(w, type);
}

/* Sets *out to the text of a string or a key, which is followed by a NUL. */
static int unescape(struct base_arena *arena, const struct base_json_token *token,
                    struct base_slice *out)
{
    struct base_buf text;
    base_buf_init_in_arena(&text, arena, INT32_MAX);
    BASE_TRY(base_json_unescape(token, &text));
    BASE_TRY(base_buf_put_u8(&text, 0));
    *out = base_slice(text.data, text.len - 1);
    return BASE_OK;
}

static bool has_next(struct base_json_walk *walk)
{
    bool more;
    return base_json_walk_next(walk, &more, NULL) == BASE_OK && more;
}

static int read_node(struct base_arena *arena, struct base_slice json, struct capi_type *type)
{
    struct base_json_walk walk;
    struct base_slice text = BASE_SLICE_LIT("");
    uint64_t index;
    base_json_walk_begin(&walk, json);
    for (uint32_t i = 0; has_next(&walk); i++) {
        if (walk.first.kind == BASE_JSON_STRING)
            BASE_TRY(unescape(arena, &walk.first, &text));

        if (i == 0)
            capi_type_set_format(type, (const char *)text.data);
        else if (i <= type->cql->param_count)
            BASE_TRY(read_node(arena, walk.value, &type->children[i - 1]));
        else if (type->dictionary)
            BASE_TRY(find_category(type->dictionary, text, &index));
        else if (i == 2)
            BASE_TRY(capi_type_add_dictionary(type, arena, (const char *)text.data,
                                              walk.first.kind == BASE_JSON_TRUE));
    }
    return BASE_OK;
}

/* Returns the column of a stored key, or NULL. One that was dropped and added again is new. */
static const struct model_column *find_column(const struct model_table *table,
                                              struct base_slice key)
{
    if (key.data[0] != '.') {
        const size_t i = strtoul((const char *)key.data, NULL, 10) - 1;
        return i < table->partition_key_count + table->clustering_count ? &table->columns[i] : NULL;
    }

    const struct base_slice name = base_slice(key.data + 1, key.len - 1);
    for (size_t i = 0; i < table->dropped_count; i++)
        if (base_slice_equal(table->dropped[i].name, name))
            return NULL;
    return model_table_column(table, name);
}

/* Applies DECIMAL(p,s) and DECIMAL(p), as far as DuckDB and polars can read them. */
static int read_declared_sizes(struct base_arena *arena, const struct model_table *table,
                               struct capi_type *types)
{
    struct sql_definition definition;
    if (sql_definition_parse_stored(arena, table, &definition, NULL) == BASE_E_NOMEM)
        return BASE_E_NOMEM;

    for (size_t i = 0; i < table->column_count; i++) {
        const struct model_column *column = &table->columns[i];
        if (column->type->kind != MODEL_TYPE_DECIMAL || types[i].format.code)
            continue;
        const struct sql_declared_column *declared = sql_definition_find_column(
            &definition, column->name, sql_get_key_position(table, column));
        char text[64];
        int precision, scale = 0;
        snprintf(text, sizeof text, "%.*s",
                 BASE_SLICE_ARG(declared ? declared->source_type : BASE_SLICE_LIT("")));
        if (sscanf(text, "%*[^(](%3d ,%3d", &precision, &scale) < 1 || precision > DIGITS_128 ||
            scale > precision)
            continue;

        BASE_TRY(set_decimal(&types[i], arena, precision, scale, 128));
        types[i].is_declared = true;
    }
    return BASE_OK;
}

int capi_read_types(struct base_arena *arena, const struct model_schema *schema,
                    const struct model_table *table, struct capi_type **types)
{
    const struct model_table *base =
        table->view ? model_schema_table_by_id(schema, table->view->table_id) : NULL;
    struct capi_type *inherited = NULL;
    const struct model_type **sql_types;
    BASE_TRY(sql_list_types(arena, schema, table, &sql_types));
    if (base)
        BASE_TRY(capi_read_types(arena, schema, base, &inherited));
    if (!(*types = base_arena_alloc(arena, table->column_count * sizeof **types)))
        return BASE_E_NOMEM;

    for (size_t i = 0; i < table->column_count; i++) {
        const struct model_column *origin =
            base ? model_table_column(base, table->columns[i].name) : NULL;
        if (origin)
            (*types)[i] = inherited[origin - base->columns];
        else
            BASE_TRY(capi_type_init(&(*types)[i], arena, sql_types[table->columns[i].id]));
    }

    struct base_json_walk walk;
    const struct base_slice json = model_table_get_arrow_types(table);
    for (base_json_walk_begin(&walk, json); json.len && json.data[0] == '{' && has_next(&walk);) {
        struct base_slice key;
        BASE_TRY(unescape(arena, &walk.key, &key));
        const struct model_column *column = find_column(table, key);
        if (column && capi_type_is_default(&(*types)[column - table->columns]))
            BASE_TRY(read_node(arena, walk.value, &(*types)[column - table->columns]));
    }

    /* A frame may have widened its own time to the default. */
    for (struct capi_type *type = *types; type < *types + table->column_count; type++)
        if (!type->format.code && (model_sql_is_datetime_us(type->cql) ||
                                   (model_sql_is_time_us(type->cql) && !json.len && !base))) {
            capi_type_set_format(type, model_sql_is_time_us(type->cql) ? "ttu" : "tsu:UTC");
            type->is_declared = true;
        }
    return read_declared_sizes(arena, table, *types);
}

/* Time zones. */

const char *capi_get_zone(const struct capi_format *format)
{
    return format->inferred == MODEL_TYPE_TIMESTAMP ? format->code + strlen("tsm:")
           : format->family == CAPI_INSTANT         ? ""
                                                    : "UTC";
}

int capi_check_zone(const struct capi_type *type, struct base_slice column, const char *given,
                    struct base_err *err)
{
    const char *stored = type->cql->kind == MODEL_TYPE_DATE ? "" : capi_get_zone(&type->format);
    if (!given[0] == !stored[0] || strcmp(given[0] ? given : stored, "UTC") == 0)
        return BASE_OK;
    return base_err_set(err, BASE_E_INVALID,
                        "column %.*s has the time zone %s in the %s, and none in the %s: add or "
                        "remove the zone of the values",
                        BASE_SLICE_ARG(column), given[0] ? given : stored,
                        given[0] ? "values" : "table", given[0] ? "table" : "values");
}
