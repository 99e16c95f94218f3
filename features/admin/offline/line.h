/* Structured output lines. The caller describes a line once, and it is printed as text or as JSON:
 *
 *   row partition(key=['s1'] token=-42) clustering=[3] cells=[celsius=43, note='x']
 *   {"type": "row", "partition": {"key": ["s1"], "token": -42}, …}
 *
 * Errors are sticky, as in base_json_writer, and admini_line_end() returns them. Pass NULL as
 * `name` to add an element to a list. */
#ifndef FEATURES_ADMIN_OFFLINE_LINE_H
#define FEATURES_ADMIN_OFFLINE_LINE_H

#include "base/json.h"

struct model_type;

/* The destination of the output. `print` returns BASE_OK or an error. */
struct admini_printer {
    int (*print)(void *ctx, struct base_slice text);
    void *ctx;
};

struct admini_line {
    const struct admini_printer *printer;
    bool is_json;
    struct base_json_writer json;  /* its rc also holds errors in text mode */
    struct base_buf text, scratch; /* the line so far, and space for formatting a value */
    /* State of text mode. */
    /* Bit sets indexed by nesting level: the level has a member already; it is a list; it is a cell
     * path that follows a label. */
    uint64_t has_member, is_list, is_path;
    int depth;
    bool is_after_label;  /* a label was just written */
    bool omits_next_name; /* omit the next member's name and the separator before it */
};

void admini_line_init(struct admini_line *line, const struct admini_printer *printer, bool is_json);
void admini_line_fini(struct admini_line *line);

/* Starts a line of the given type, which may be NULL, discarding any unfinished one. */
void admini_line_begin(struct admini_line *line, const char *type);
/* Prints the line. Returns LIMIT, NOMEM or the printer's error on failure, and sets `err`. */
BASE_MUST int admini_line_end(struct admini_line *line, struct base_err *err);

void admini_line_open_object(struct admini_line *line,
                             const char *name); /* opens a nested object */
void admini_line_close_object(struct admini_line *line);
void admini_line_open_list(struct admini_line *line, const char *name);
void admini_line_close_list(struct admini_line *line);

/* Appends free text to a line in text mode. */
void admini_line_printf(struct admini_line *line, const char *fmt, ...) BASE_PRINTF(2, 3);
/* Adds a scalar that is spelled the same in text and in JSON. */
void admini_line_scalar(struct admini_line *line, const char *name, const char *text);
void admini_line_u64(struct admini_line *line, const char *name, uint64_t value);
void admini_line_i64(struct admini_line *line, const char *name, int64_t value);
void admini_line_flag(struct admini_line *line, const char *name); /* adds the value true */
void admini_line_text(struct admini_line *line, const char *name, struct base_slice text);
void admini_line_str(struct admini_line *line, const char *name, const char *text);
void admini_line_uuid(struct admini_line *line, const char *name, struct base_uuid id);
void admini_line_time_us(struct admini_line *line, const char *name, int64_t us);
void admini_line_time_s(struct admini_line *line, const char *name, int64_t s);
void admini_line_hex(struct admini_line *line, const char *name, struct base_slice bytes);
/* Adds a serialized value, as a CQL literal in text mode and in the format of toJson() in JSON
 * mode. Falls back to hex ("0x…") if `type` is NULL or the value does not decode. */
void admini_line_value(struct admini_line *line, const char *name, const struct model_type *type,
                       struct base_slice value);
/* Adds the first member of an object as its label, such as a cell's "name". Text mode prints only
 * `text` and attaches the path and value that follow to it, as in tags['a']=1. */
void admini_line_label(struct admini_line *line, const char *name, struct base_slice text);

#endif
