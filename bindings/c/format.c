/* Parses format strings (format.h). */
#include "bindings/c/format.h"

#include <stdlib.h>

#define SECOND_NS INT64_C(1000000000)

/* A code that ends in a colon is followed by parameters. _pli128 is a format of polars. */
static const struct arrowi_format formats[] = {
    {"n", "null", ARROWI_NULL, ARROWI_FIXED, 0, 0, 0, 0, 0},
    {"b", "bool", ARROWI_BOOL, ARROWI_FIXED, 1, MODEL_TYPE_BOOLEAN, 0, 0, 0},
    {"c", "int8", ARROWI_SIGNED, ARROWI_FIXED, 1, MODEL_TYPE_TINYINT, 0, 0, 0},
    {"s", "int16", ARROWI_SIGNED, ARROWI_FIXED, 2, MODEL_TYPE_SMALLINT, 0, 0, 0},
    {"i", "int32", ARROWI_SIGNED, ARROWI_FIXED, 4, MODEL_TYPE_INT, 0, 0, 0},
    {"l", "int64", ARROWI_SIGNED, ARROWI_FIXED, 8, MODEL_TYPE_BIGINT, 0, 0, 0},
    {"C", "uint8", ARROWI_UNSIGNED, ARROWI_FIXED, 1, MODEL_TYPE_SMALLINT, 0, 0, 0},
    {"S", "uint16", ARROWI_UNSIGNED, ARROWI_FIXED, 2, MODEL_TYPE_INT, 0, 0, 0},
    {"I", "uint32", ARROWI_UNSIGNED, ARROWI_FIXED, 4, MODEL_TYPE_BIGINT, 0, 0, 0},
    {"L", "uint64", ARROWI_UNSIGNED, ARROWI_FIXED, 8, MODEL_TYPE_BIGINT, 0, 0, 0},
    {"f", "float32", ARROWI_FLOAT, ARROWI_FIXED, 4, MODEL_TYPE_FLOAT, 0, 0, 0},
    {"g", "float64", ARROWI_FLOAT, ARROWI_FIXED, 8, MODEL_TYPE_DOUBLE, 0, 0, 0},
    {"e", "float16", ARROWI_FLOAT, ARROWI_FIXED, 2, MODEL_TYPE_FLOAT, 0, 0, 0},
    {"d:", "decimal", ARROWI_DECIMAL, ARROWI_FIXED, 16, MODEL_TYPE_DECIMAL, 0, 0, 0},
    {"_pli128", "int128", ARROWI_DECIMAL, ARROWI_FIXED, 16, MODEL_TYPE_VARINT, 0, 0, 0},
    {"u", "string", ARROWI_TEXT, ARROWI_OFFSETS, 4, MODEL_TYPE_TEXT, 0, 0, 0},
    {"U", "string", ARROWI_TEXT, ARROWI_OFFSETS, 8, MODEL_TYPE_TEXT, 0, 0, 0},
    {"vu", "string", ARROWI_TEXT, ARROWI_VIEWS, 16, MODEL_TYPE_TEXT, 0, 0, 0},
    {"z", "binary", ARROWI_BINARY, ARROWI_OFFSETS, 4, MODEL_TYPE_BLOB, 0, 0, 0},
    {"Z", "binary", ARROWI_BINARY, ARROWI_OFFSETS, 8, MODEL_TYPE_BLOB, 0, 0, 0},
    {"vz", "binary", ARROWI_BINARY, ARROWI_VIEWS, 16, MODEL_TYPE_BLOB, 0, 0, 0},
    {"w:", "binary", ARROWI_BINARY, ARROWI_FIXED, 0, MODEL_TYPE_BLOB, 0, 0, 0},
    {"tdD", "date", ARROWI_INSTANT, ARROWI_FIXED, 4, MODEL_TYPE_DATE, 86400 * SECOND_NS, 0, 0},
    {"tdm", "date", ARROWI_INSTANT, ARROWI_FIXED, 8, MODEL_TYPE_DATE, 1000000, 0, 0},
    {"tss:", "timestamp", ARROWI_INSTANT, ARROWI_FIXED, 8, MODEL_TYPE_TIMESTAMP, SECOND_NS, 0, 0},
    {"tsm:", "timestamp", ARROWI_INSTANT, ARROWI_FIXED, 8, MODEL_TYPE_TIMESTAMP, 1000000, 0, 0},
    {"tsu:", "timestamp", ARROWI_INSTANT, ARROWI_FIXED, 8, MODEL_TYPE_TIMESTAMP, 1000, 0, 0},
    {"tsn:", "timestamp", ARROWI_INSTANT, ARROWI_FIXED, 8, MODEL_TYPE_TIMESTAMP, 1, 0, 0},
    {"tts", "time", ARROWI_TIME, ARROWI_FIXED, 4, MODEL_TYPE_TIME, SECOND_NS, 0, 0},
    {"ttm", "time", ARROWI_TIME, ARROWI_FIXED, 4, MODEL_TYPE_TIME, 1000000, 0, 0},
    {"ttu", "time", ARROWI_TIME, ARROWI_FIXED, 8, MODEL_TYPE_TIME, 1000, 0, 0},
    {"ttn", "time", ARROWI_TIME, ARROWI_FIXED, 8, MODEL_TYPE_TIME, 1, 0, 0},
    {"tDs", "duration", ARROWI_DURATION, ARROWI_FIXED, 8, MODEL_TYPE_DURATION, SECOND_NS, 0, 0},
    {"tDm", "duration", ARROWI_DURATION, ARROWI_FIXED, 8, MODEL_TYPE_DURATION, 1000000, 0, 0},
    {"tDu", "duration", ARROWI_DURATION, ARROWI_FIXED, 8, MODEL_TYPE_DURATION, 1000, 0, 0},
    {"tDn", "duration", ARROWI_DURATION, ARROWI_FIXED, 8, MODEL_TYPE_DURATION, 1, 0, 0},
    {"tin", "interval", ARROWI_INTERVAL, ARROWI_FIXED, 16, MODEL_TYPE_DURATION, 0, 0, 0},
    {"+l", "list", ARROWI_LIST, ARROWI_OFFSETS, 4, MODEL_TYPE_LIST, 0, 0, 0},
    {"+L", "list", ARROWI_LIST, ARROWI_OFFSETS, 8, MODEL_TYPE_LIST, 0, 0, 0},
    {"+vl", "list", ARROWI_LIST, ARROWI_VIEWS, 4, MODEL_TYPE_LIST, 0, 0, 0},
    {"+vL", "list", ARROWI_LIST, ARROWI_VIEWS, 8, MODEL_TYPE_LIST, 0, 0, 0},
    {"+w:", "list", ARROWI_LIST, ARROWI_FIXED, 0, MODEL_TYPE_VECTOR, 0, 0, 0},
    {"+m", "map", ARROWI_MAP, ARROWI_OFFSETS, 4, MODEL_TYPE_MAP, 0, 0, 0},
    {"+s", "struct", ARROWI_STRUCT, ARROWI_FIXED, 1, MODEL_TYPE_UDT, 0, 0, 0},
};

/* Parses the numbers that follow the colon at `text`. */
static bool parse_parameters(const char *text, struct arrowi_format *format)
{
    long long numbers[3] = {0, 0, 128};
    size_t count = 0;
    for (char *end; count < BASE_COUNT(numbers) && *text == (count ? ',' : ':'); text = end) {
        const long long n = numbers[count++] = strtoll(text + 1, &end, 10);
        if (end == text + 1 || n != (int32_t)n)
            return false;
    }

    const bool is_decimal = format->family == ARROWI_DECIMAL;
    const long long bits = numbers[2];
    format->precision = (int32_t)numbers[0];
    format->scale = (int32_t)numbers[1];
    format->width = (int32_t)(is_decimal ? bits / 8 : numbers[0]);
    return !*text && numbers[0] >= 0 && is_decimal == (count > 1) &&
           (bits == 32 || bits == 64 || bits == 128 || bits == 256);
}

bool arrowi_parse_format(const char *text, struct arrowi_format *out)
{
    for (const struct arrowi_format *f = formats; f < formats + BASE_COUNT(formats); f++) {
        const size_t len = strlen(f->code);
        if (strncmp(text, f->code, len) != 0)
            continue;

        *out = *f;
        out->code = text;
        if (f->code[len - 1] != ':')
            return !text[len];
        return f->family == ARROWI_INSTANT || parse_parameters(text + len - 1, out);
    }
    return false;
}
