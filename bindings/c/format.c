/* Parses format strings (format.h). */
#include "bindings/c/format.h"

#include <stdlib.h>

#define SECOND_NS INT64_C(1000000000)

/* A code that ends in a colon is followed by parameters. _pli128 is a format of polars. */
static const struct capi_format formats[] = {
    {"n", "null", CAPI_NULL, CAPI_FIXED, 0, 0, 0, 0, 0},
    {"b", "bool", CAPI_BOOL, CAPI_FIXED, 1, MODEL_TYPE_BOOLEAN, 0, 0, 0},
    {"c", "int8", CAPI_SIGNED, CAPI_FIXED, 1, MODEL_TYPE_TINYINT, 0, 0, 0},
    {"s", "int16", CAPI_SIGNED, CAPI_FIXED, 2, MODEL_TYPE_SMALLINT, 0, 0, 0},
    {"i", "int32", CAPI_SIGNED, CAPI_FIXED, 4, MODEL_TYPE_INT, 0, 0, 0},
    {"l", "int64", CAPI_SIGNED, CAPI_FIXED, 8, MODEL_TYPE_BIGINT, 0, 0, 0},
    {"C", "uint8", CAPI_UNSIGNED, CAPI_FIXED, 1, MODEL_TYPE_SMALLINT, 0, 0, 0},
    {"S", "uint16", CAPI_UNSIGNED, CAPI_FIXED, 2, MODEL_TYPE_INT, 0, 0, 0},
    {"I", "uint32", CAPI_UNSIGNED, CAPI_FIXED, 4, MODEL_TYPE_BIGINT, 0, 0, 0},
    {"L", "uint64", CAPI_UNSIGNED, CAPI_FIXED, 8, MODEL_TYPE_BIGINT, 0, 0, 0},
    {"f", "float32", CAPI_FLOAT, CAPI_FIXED, 4, MODEL_TYPE_FLOAT, 0, 0, 0},
    {"g", "float64", CAPI_FLOAT, CAPI_FIXED, 8, MODEL_TYPE_DOUBLE, 0, 0, 0},
    {"e", "float16", CAPI_FLOAT, CAPI_FIXED, 2, MODEL_TYPE_FLOAT, 0, 0, 0},
    {"d:", "decimal", CAPI_DECIMAL, CAPI_FIXED, 16, MODEL_TYPE_DECIMAL, 0, 0, 0},
    {"_pli128", "int128", CAPI_DECIMAL, CAPI_FIXED, 16, MODEL_TYPE_VARINT, 0, 0, 0},
    {"u", "string", CAPI_TEXT, CAPI_OFFSETS, 4, MODEL_TYPE_TEXT, 0, 0, 0},
    {"U", "string", CAPI_TEXT, CAPI_OFFSETS, 8, MODEL_TYPE_TEXT, 0, 0, 0},
    {"vu", "string", CAPI_TEXT, CAPI_VIEWS, 16, MODEL_TYPE_TEXT, 0, 0, 0},
    {"z", "binary", CAPI_BINARY, CAPI_OFFSETS, 4, MODEL_TYPE_BLOB, 0, 0, 0},
    {"Z", "binary", CAPI_BINARY, CAPI_OFFSETS, 8, MODEL_TYPE_BLOB, 0, 0, 0},
    {"vz", "binary", CAPI_BINARY, CAPI_VIEWS, 16, MODEL_TYPE_BLOB, 0, 0, 0},
    {"w:", "binary", CAPI_BINARY, CAPI_FIXED, 0, MODEL_TYPE_BLOB, 0, 0, 0},
    {"tdD", "date", CAPI_INSTANT, CAPI_FIXED, 4, MODEL_TYPE_DATE, 86400 * SECOND_NS, 0, 0},
    {"tdm", "date", CAPI_INSTANT, CAPI_FIXED, 8, MODEL_TYPE_DATE, 1000000, 0, 0},
    {"tss:", "timestamp", CAPI_INSTANT, CAPI_FIXED, 8, MODEL_TYPE_TIMESTAMP, SECOND_NS, 0, 0},
    {"tsm:", "timestamp", CAPI_INSTANT, CAPI_FIXED, 8, MODEL_TYPE_TIMESTAMP, 1000000, 0, 0},
    {"tsu:", "timestamp", CAPI_INSTANT, CAPI_FIXED, 8, MODEL_TYPE_TIMESTAMP, 1000, 0, 0},
    {"tsn:", "timestamp", CAPI_INSTANT, CAPI_FIXED, 8, MODEL_TYPE_TIMESTAMP, 1, 0, 0},
    {"tts", "time", CAPI_TIME, CAPI_FIXED, 4, MODEL_TYPE_TIME, SECOND_NS, 0, 0},
    {"ttm", "time", CAPI_TIME, CAPI_FIXED, 4, MODEL_TYPE_TIME, 1000000, 0, 0},
    {"ttu", "time", CAPI_TIME, CAPI_FIXED, 8, MODEL_TYPE_TIME, 1000, 0, 0},
    {"ttn", "time", CAPI_TIME, CAPI_FIXED, 8, MODEL_TYPE_TIME, 1, 0, 0},
    {"tDs", "duration", CAPI_DURATION, CAPI_FIXED, 8, MODEL_TYPE_DURATION, SECOND_NS, 0, 0},
    {"tDm", "duration", CAPI_DURATION, CAPI_FIXED, 8, MODEL_TYPE_DURATION, 1000000, 0, 0},
    {"tDu", "duration", CAPI_DURATION, CAPI_FIXED, 8, MODEL_TYPE_DURATION, 1000, 0, 0},
    {"tDn", "duration", CAPI_DURATION, CAPI_FIXED, 8, MODEL_TYPE_DURATION, 1, 0, 0},
    {"tin", "interval", CAPI_INTERVAL, CAPI_FIXED, 16, MODEL_TYPE_DURATION, 0, 0, 0},
    {"+l", "list", CAPI_LIST, CAPI_OFFSETS, 4, MODEL_TYPE_LIST, 0, 0, 0},
    {"+L", "list", CAPI_LIST, CAPI_OFFSETS, 8, MODEL_TYPE_LIST, 0, 0, 0},
    {"+vl", "list", CAPI_LIST, CAPI_VIEWS, 4, MODEL_TYPE_LIST, 0, 0, 0},
    {"+vL", "list", CAPI_LIST, CAPI_VIEWS, 8, MODEL_TYPE_LIST, 0, 0, 0},
    {"+w:", "list", CAPI_LIST, CAPI_FIXED, 0, MODEL_TYPE_VECTOR, 0, 0, 0},
    {"+m", "map", CAPI_MAP, CAPI_OFFSETS, 4, MODEL_TYPE_MAP, 0, 0, 0},
    {"+s", "struct", CAPI_STRUCT, CAPI_FIXED, 1, MODEL_TYPE_UDT, 0, 0, 0},
};

/* Parses the numbers that follow the colon at `text`. */
static bool parse_parameters(const char *text, struct capi_format *format)
{
    long long numbers[3] = {0, 0, 128};
    size_t count = 0;
    for (char *end; count < BASE_COUNT(numbers) && *text == (count ? ',' : ':'); text = end) {
        const long long n = numbers[count++] = strtoll(text + 1, &end, 10);
        if (end == text + 1 || n != (int32_t)n)
            return false;
    }

    const bool is_decimal = format->family == CAPI_DECIMAL;
    const long long bits = numbers[2];
    format->precision = (int32_t)numbers[0];
    format->scale = (int32_t)numbers[1];
    format->width = (int32_t)(is_decimal ? bits / 8 : numbers[0]);
    return !*text && numbers[0] >= 0 && is_decimal == (count > 1) &&
           (bits == 32 || bits == 64 || bits == 128 || bits == 256);
}

bool capi_parse_format(const char *text, struct capi_format *out)
{
    for (const struct capi_format *f = formats; f < formats + BASE_COUNT(formats); f++) {
        const size_t len = strlen(f->code);
        if (strncmp(text, f->code, len) != 0)
            continue;

        *out = *f;
        out->code = text;
        if (f->code[len - 1] != ':')
            return !text[len];
        return f->family == CAPI_INSTANT || parse_parameters(text + len - 1, out);
    }
    return false;
}
