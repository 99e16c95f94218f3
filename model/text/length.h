/* The length of valid UTF-8 text, as CQL and SQL define it. */
#ifndef MODEL_TEXT_LENGTH_H
#define MODEL_TEXT_LENGTH_H

#include "base/bytes.h"

/* Returns the number of UTF-16 code units, like Cassandra's length(). */
static inline size_t model_text_count_utf16_units(struct base_slice utf8)
{
    size_t count = 0;
    for (size_t i = 0; i < utf8.len; i++)
        if ((utf8.data[i] & 0xC0) != 0x80)
            count += utf8.data[i] >= 0xF0 ? 2 : 1;
    return count;
}

/* Returns the number of characters before the first NUL, like SQLite's length(). */
static inline size_t model_text_count_characters(struct base_slice utf8)
{
    size_t count = 0;
    for (size_t i = 0; i < utf8.len && utf8.data[i]; i++)
        count += (utf8.data[i] & 0xC0) != 0x80;
    return count;
}

#endif
