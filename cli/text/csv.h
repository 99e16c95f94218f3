/* CSV reading and writing for COPY, and conversion of fields to CQL values. */
#ifndef CLI_TEXT_CSV_H
#define CLI_TEXT_CSV_H

#include <stdio.h>

#include "base/bytes.h"

struct cli_format;
struct model_type;

enum { CLI_CSV_FIELDS_MAX = 10000, CLI_CSV_RECORD_SIZE_MAX = 256 << 20 };

struct cli_csv_dialect {
    uint8_t delimiter, quote, escape; /* if escape equals quote, quotes are doubled */
};

struct cli_csv_record {
    struct base_buf text;
    struct cli_csv_field {
        size_t end; /* the offset in `text` after the field */
        bool is_quoted;
    } * fields;
    size_t count, cap;
    uint64_t lines; /* lines read from the file so far */
};
void cli_csv_record_init(struct cli_csv_record *record);
void cli_csv_record_fini(struct cli_csv_record *record);
/* Returns field `i`, which must exist. The slice is valid until the next read into `record`. */
struct base_slice cli_csv_field(const struct cli_csv_record *record, size_t i);
/* Reads the next record, skipping blank lines. Within a quoted field a quote may be doubled or
 * escaped, and a record may span lines. Sets `*more` to false at the end of the file. Returns
 * BASE_E_SYNTAX for an unterminated quote; the other errors are BASE_E_LIMIT, BASE_E_IO and
 * BASE_E_NOMEM. */
BASE_MUST int cli_csv_read(const struct cli_csv_dialect *dialect, FILE *file,
                           struct cli_csv_record *record, bool *more, struct base_err *err);
/* Appends a field to `out`, quoting it if necessary or if `quoted` is set. A delimiter precedes it
 * unless it is the `first` field of its line. */
BASE_MUST int cli_csv_put(const struct cli_csv_dialect *dialect, struct base_slice field,
                          bool first, bool quoted, struct base_buf *out);

/* Parses `field` as a value of `type` and appends the serialized value to `out`. Accepts what COPY
 * TO writes with `format`, whose words for true and false match in any case, and whose
 * `date_time_format` is passed to strptime(). Returns BASE_E_INVALID, with the reason in `err`, for
 * a malformed field. */
BASE_MUST int cli_csv_parse_value(const struct cli_format *format, const struct model_type *type,
                                  struct base_slice field, struct base_buf *out,
                                  struct base_err *err);

#endif
