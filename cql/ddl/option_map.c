/* Option maps of keyspaces and tables, and parsing of literals into C values.
 *
 * A map holds at most 32 options. It is read from a map literal, each option is removed as it is
 * validated, and any option that remains is an error. Values are stored as text. */
#include "cql/core/ast.h"
#include "cql/ddl/ddl_private.h"

int cqli_no_memory(struct cqli_analysis *a)
{
    return base_err_no_memory(a->err, NULL);
}

bool cqli_slice_to_i64(struct base_slice text, int64_t *out)
{
    const bool is_negative = base_slice_take_prefix(&text, "-");
    uint64_t value;
    if (!base_parse_u64(text, INT64_MAX, &value))
        return false;
    *out = is_negative ? -(int64_t)value : (int64_t)value;
    return true;
}

/* strtod() is avoided because it depends on the host process's locale. The result is exact for up
 * to 15 digits and exponents up to 22, which is enough for a probability or a ratio. */
bool cqli_slice_to_double(struct base_slice text, double *out)
{
    size_t i = text.len && (text.data[0] == '-' || text.data[0] == '+'), digits = 0;
    double mantissa = 0, scale = 1;
    int64_t exponent = 0, fraction_digits = 0;

    for (bool point = false; i < text.len && (text.data[i] | 0x20) != 'e'; i++) {
        unsigned digit = text.data[i] - (unsigned)'0';
        if (text.data[i] == '.' && !point) {
            point = true;
            continue;
        }
        if (digit > 9 || ++digits > 64)
            return false;
        mantissa = mantissa * 10 + digit;
        fraction_digits += point;
    }
    if (digits == 0)
        return false;

    if (i < text.len) {
        struct base_slice rest = base_slice(text.data + i + 1, text.len - i - 1);
        if (rest.len > 1 && rest.data[0] == '+' && rest.data[1] != '-')
            rest = base_slice(rest.data + 1, rest.len - 1);
        if (!cqli_slice_to_i64(rest, &exponent) || exponent < -300 || exponent > 300)
            return false;
    }

    exponent -= fraction_digits;
    for (int64_t k = exponent < 0 ? -exponent : exponent; k > 0; k--)
        scale *= 10;
    mantissa = exponent < 0 ? mantissa / scale : mantissa * scale;
    *out = text.data[0] == '-' ? -mantissa : mantissa;
    return true;
}

bool cqli_slice_to_bool(struct base_slice text, bool *out)
{
    static const char *const words[2][3] = {{"false", "no", "0"}, {"true", "yes", "1"}};
    for (size_t i = 0; i < 6; i++)
        if (base_slice_equal_nocase(text, base_slice_str(words[i / 3][i % 3]))) {
            *out = i / 3;
            return true;
        }
    return false;
}

size_t cqli_map_find(const struct cqli_map *map, struct base_slice key)
{
    size_t i = 0;
    while (i < map->count && !base_slice_equal(map->items[i].key, key))
        i++;
    return i;
}

int cqli_map_from_term(struct cqli_analysis *a, const char *what, const struct cql_term *term,
                       struct cqli_map *map)
{
    *map = (struct cqli_map){.what = what};
    if (term->kind != CQL_TERM_MAP)
        return base_err_set(a->err, BASE_E_SYNTAX,
                            "Invalid value for property '%s'. It should be a map.", what);

    for (const struct cql_term *key = term->items; key; key = key->next->next) {
        const struct cql_term *value = key->next;
        BASE_ASSERT(value);
        if (key->kind == CQL_TERM_MAP || value->kind == CQL_TERM_MAP)
            return base_err_set(a->err, BASE_E_SYNTAX,
                                "Invalid map value for property %s: nested maps are not allowed",
                                what);
        if (map->count == BASE_COUNT(map->items))
            return base_err_set(a->err, BASE_E_LIMIT, "property %s: too many options (limit %zu)",
                                what, map->count);
        if (cqli_map_find(map, key->text) < map->count)
            return base_err_set(a->err, BASE_E_SYNTAX, "property %s: duplicate option '%.*s'", what,
                                BASE_SLICE_ARG(key->text));

        map->items[map->count++] = (struct model_option){key->text, value->text};
    }
    return BASE_OK;
}

struct base_slice cqli_map_take(struct cqli_map *map, const char *key)
{
    const size_t i = cqli_map_find(map, base_slice_str(key));
    if (i == map->count)
        return (struct base_slice){0};
    struct base_slice value = map->items[i].value;
    map->items[i] = map->items[--map->count];
    return value.data ? value : BASE_SLICE_LIT("");
}

int cqli_map_put(struct cqli_analysis *a, struct cqli_map *map, const char *key,
                 struct base_slice value)
{
    if (map->count == BASE_COUNT(map->items))
        return base_err_set(a->err, BASE_E_LIMIT, "property %s: too many options (limit %zu)",
                            map->what, map->count);
    map->items[map->count++] = (struct model_option){base_slice_str(key), value};
    return BASE_OK;
}

static int compare_options(const void *a, const void *b)
{
    const struct model_option *x = a, *y = b;
    return base_slice_compare(x->key, y->key);
}

int cqli_map_to_options(struct cqli_analysis *a, struct cqli_map *map, struct model_options *out)
{
    struct model_option *items = base_arena_alloc(a->arena, (map->count + 1) * sizeof *items);
    if (!items)
        return cqli_no_memory(a);
    memcpy(items, map->items, map->count * sizeof *items);
    qsort(items, map->count, sizeof *items, compare_options);
    *out = (struct model_options){items, map->count};
    return BASE_OK;
}

struct base_slice cqli_strip_java_package(struct base_slice name)
{
    for (size_t i = name.len; i > 0; i--)
        if (name.data[i - 1] == '.')
            return base_slice(name.data + i, name.len - i);
    return name;
}
