/* JSON parser and writer, used throughout the project. Numbers are returned as text, so no
 * precision is lost.
 *
 * The reader is a pull parser for untrusted input. It neither recurses nor allocates, and limits
 * nesting to BASE_JSON_DEPTH_MAX. It accepts exactly RFC 8259, and strings must be valid UTF-8.
 *
 * A library that builds a tree, such as Jansson, cannot replace it. CQL's varint and decimal need
 * numbers of any precision, and the checksum and signature of a backup cover the original bytes of
 * one member of its manifest. */
#ifndef BASE_JSON_H
#define BASE_JSON_H

#include "base/bytes.h"

#define BASE_JSON_DEPTH_MAX 64

enum base_json_kind {
    BASE_JSON_END, /* end of the document */
    BASE_JSON_OBJECT,
    BASE_JSON_OBJECT_END,
    BASE_JSON_ARRAY,
    BASE_JSON_ARRAY_END,
    BASE_JSON_KEY, /* a member's name; its value follows */
    BASE_JSON_STRING,
    BASE_JSON_NUMBER,
    BASE_JSON_TRUE,
    BASE_JSON_FALSE,
    BASE_JSON_NULL,
};

struct base_json_token {
    enum base_json_kind kind;
    /* The token as written. For KEY and STRING, the text between the quotes, still escaped. */
    struct base_slice text;
    bool escaped; /* a KEY or STRING contains a backslash; see base_json_unescape() */
};

struct base_json_reader {
    const uint8_t *start, *next, *end;
    uint64_t in_object; /* one bit per nesting level, set for an object */
    int depth;
    int expect; /* private: what may come next */
};
void base_json_begin(struct base_json_reader *r, struct base_slice json);
/* Reads the next token. Fails with SYNTAX, naming the byte offset and what was expected, or with
 * LIMIT if nesting is too deep. The reader must not be used after an error. */
BASE_MUST int base_json_next(struct base_json_reader *r, struct base_json_token *token,
                             struct base_err *err);
/* Skips the rest of the value that starts with `token`, which must be the last token read, and
 * sets `*value` to the text of the whole value. */
BASE_MUST int base_json_value(struct base_json_reader *r, const struct base_json_token *token,
                              struct base_slice *value, struct base_err *err);
/* Appends the unescaped text of a KEY or STRING token to `out`. */
BASE_MUST int base_json_unescape(const struct base_json_token *token, struct base_buf *out);
/* Appends the unescaped string member `key` of the object `json` to `out`. Returns NOTFOUND if
 * there is no such string member. */
BASE_MUST int base_json_get_string(struct base_slice json, const char *key, struct base_buf *out);

/* Iterator over the members of an object or the elements of an array. */
struct base_json_walk {
    struct base_json_reader reader;
    struct base_json_token key;   /* the member's name, in an object */
    struct base_json_token first; /* the value's first token, which is all of a scalar */
    struct base_slice value;      /* text of the whole value */
    bool inside;                  /* the opening bracket has been read */
};
void base_json_walk_begin(struct base_json_walk *walk, struct base_slice json);
/* Advances to the next member or element, or sets `*more` to false at the end. Returns INVALID if
 * the input is neither an object nor an array. */
BASE_MUST int base_json_walk_next(struct base_json_walk *walk, bool *more, struct base_err *err);

/* Returns the JSON text of the member `key`, or an empty slice if it is absent or `json` is not a
 * valid object. */
struct base_slice base_json_member(struct base_slice json, const char *key);
/* Returns the member `key` of the object `json` if it is an integer from 0 to UINT64_MAX, written
 * without a sign, a fraction or an exponent. Otherwise it returns `fallback`. */
uint64_t base_json_get_u64(struct base_slice json, const char *key, uint64_t fallback);

/* Appends `text` as a quoted, escaped string. Invalid UTF-8 bytes become U+FFFD. */
BASE_MUST int base_json_put_string(struct base_buf *out, struct base_slice text);

/* A writer that inserts commas and checks nesting. The first error is retained and returned by
 * base_json_finish().
 *
 * A function that writes or opens a value takes the `key` of that member. Pass NULL for an array
 * element, for the outermost value, and after base_json_key(), which writes only a key. */
struct base_json_writer {
    struct base_buf *out;
    uint64_t has_member; /* one bit per nesting level, set if the next item needs a comma */
    int depth;
    bool after_key; /* a key has been written and its value comes next */
    int rc;         /* the first error, or BASE_OK */
};
void base_json_writer_init(struct base_json_writer *w, struct base_buf *out);
void base_json_open_object(struct base_json_writer *w, const char *key);
void base_json_close_object(struct base_json_writer *w);
void base_json_open_array(struct base_json_writer *w, const char *key);
void base_json_close_array(struct base_json_writer *w);
void base_json_key(struct base_json_writer *w, const char *key);
void base_json_key_slice(struct base_json_writer *w, struct base_slice key);
void base_json_string(struct base_json_writer *w, const char *key, struct base_slice text);
void base_json_str(struct base_json_writer *w, const char *key, const char *text);
/* Writes `bytes` as a string of lowercase hexadecimal digits. */
void base_json_hex(struct base_json_writer *w, const char *key, struct base_slice bytes);
void base_json_i64(struct base_json_writer *w, const char *key, int64_t value);
void base_json_u64(struct base_json_writer *w, const char *key, uint64_t value);
/* Writes the shortest text that parses back to `value`, or null for NaN and infinities. */
void base_json_double(struct base_json_writer *w, const char *key, double value);
void base_json_bool(struct base_json_writer *w, const char *key, bool value);
void base_json_null(struct base_json_writer *w, const char *key);
/* Writes `json`, which must be one complete value, verbatim. */
void base_json_raw(struct base_json_writer *w, const char *key, struct base_slice json);
/* Returns the first error, or BASE_OK. All objects and arrays must have been closed. */
BASE_MUST int base_json_finish(struct base_json_writer *w);

/* Returns whether `text` is valid UTF-8. Overlong forms and surrogates are invalid. */
bool base_utf8_valid(struct base_slice text);

#endif
