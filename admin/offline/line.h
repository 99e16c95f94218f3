/* Structured output lines. The caller describes a line once, and it is printed as text or as JSON:
 *
 *   row partition(key=['s1'] token=-42) clustering=[3] cells=[celsius=43, note='x']
 *   {"type": "row", "partition": {"key": ["s1"], "token": -42}, …}
 *
 * Errors are sticky, as in base_json_writer, and toolsi_line_end() returns them. Pass NULL as
 * `name` to add an element to a list. */
#ifndef ADMIN_OFFLINE_LINE_H
#define ADMIN_OFFLINE_LINE_H

#include "base/json.h"

struct base_type;

/* The destination of the output. `print` returns BASE_OK or an error. */
struct toolsi_printer {
    int (*print)(void *ctx, struct base_slice text);
    void *ctx;
};

struct toolsi_line {
    const struct toolsi_printer *printer;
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

void toolsi_line_init(struct toolsi_line *line, const struct toolsi_printer *printer, bool is_json);
void toolsi_line_fini(struct toolsi_line *line);

/* Starts a line of the given type, discarding any unfinished one. */
void toolsi_line_begin(struct toolsi_line *line, const char *type);
/* Prints the line. Returns LIMIT, NOMEM or the printer's error on failure, and sets `err`. */
BASE_MUST int toolsi_line_end(struct toolsi_line *line, struct base_err *err);

void toolsi_line_open_object(struct toolsi_line *line,
                             const char *name); /* opens a nested object */
void toolsi_line_close_object(struct toolsi_line *line);
void toolsi_line_open_list(struct toolsi_line *line, const char *name);
void toolsi_line_close_list(struct toolsi_line *line);

void toolsi_line_u64(struct toolsi_line *line, const char *name, uint64_t value);
void toolsi_line_i64(struct toolsi_line *line, const char *name, int64_t value);
void toolsi_line_flag(struct toolsi_line *line, const char *name); /* adds the value true */
void toolsi_line_text(struct toolsi_line *line, const char *name, struct base_slice text);
void toolsi_line_str(struct toolsi_line *line, const char *name, const char *text);
void toolsi_line_uuid(struct toolsi_line *line, const char *name, struct base_uuid id);
void toolsi_line_time_us(struct toolsi_line *line, const char *name, int64_t us);
void toolsi_line_time_s(struct toolsi_line *line, const char *name, int64_t s);
void toolsi_line_hex(struct toolsi_line *line, const char *name, struct base_slice bytes);
/* Adds a serialized value, as a CQL literal in text mode and in the format of toJson() in JSON
 * mode. Falls back to hex ("0x…") if `type` is NULL or the value does not decode. */
void toolsi_line_value(struct toolsi_line *line, const char *name, const struct base_type *type,
                       struct base_slice value);
/* Adds the first member of an object as its label, such as a cell's "name". Text mode prints only
 * `text` and attaches the path and value that follow to it, as in tags['a']=1. */
void toolsi_line_label(struct toolsi_line *line, const char *name, struct base_slice text);

#endif
