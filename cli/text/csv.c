/* CSV reader and writer (csv.h). Implements the dialect of Python's csv module that cqlsh uses, and
 * the doubled quotes of RFC 4180. */
#include "cli/text/csv.h"

#include <errno.h>

void cli_csv_record_init(struct cli_csv_record *record)
{
    memset(record, 0, sizeof *record);
    base_buf_init(&record->text, CLI_CSV_RECORD_SIZE_MAX);
}

void cli_csv_record_fini(struct cli_csv_record *record)
{
    base_buf_fini(&record->text);
    free(record->fields);
    record->fields = NULL;
    record->count = record->cap = 0;
}

struct base_slice cli_csv_field(const struct cli_csv_record *record, size_t i)
{
    BASE_ASSERT(i < record->count);
    size_t begin = i ? record->fields[i - 1].end : 0;
    return base_slice(record->text.data + begin, record->fields[i].end - begin);
}

/* Ends the current field at the end of `record->text`. */
static int end_field(struct cli_csv_record *record, bool is_quoted, struct base_err *err)
{
    if (record->count == CLI_CSV_FIELDS_MAX)
        return base_err_set(err, BASE_E_LIMIT, "line %llu: more than %d fields",
                            (unsigned long long)record->lines, CLI_CSV_FIELDS_MAX);
    if (base_array_reserve((void **)&record->fields, &record->cap, record->count + 1,
                           sizeof *record->fields) != BASE_OK)
        return base_err_set(err, BASE_E_NOMEM, "a record");
    record->fields[record->count++] = (struct cli_csv_field){record->text.len, is_quoted};
    return BASE_OK;
}

static int put_char(struct cli_csv_record *record, int c, struct base_err *err)
{
    int rc = base_buf_put_u8(&record->text, (uint8_t)c);
    return rc == BASE_OK ? rc
                         : base_err_set(err, rc, "line %llu: the record is too long",
                                        (unsigned long long)record->lines);
}

/* Reads a quoted field through its closing quote. The opening quote has already been consumed. */
static int read_quoted(const struct cli_csv_dialect *d, FILE *file, struct cli_csv_record *record,
                       struct base_err *err)
{
    uint64_t start_line = record->lines + 1;
    for (;;) {
        int c = getc_unlocked(file);
        if (c == EOF)
            return base_err_set(err, BASE_E_SYNTAX, "line %llu: unterminated quoted field",
                                (unsigned long long)start_line);

        if (c == d->escape && d->escape != d->quote) {
            c = getc_unlocked(file);
            if (c == EOF)
                continue;
        } else if (c == d->quote) {
            c = getc_unlocked(file);
            if (c != d->quote) {
                if (c != EOF)
                    ungetc(c, file);
                return BASE_OK;
            }
        }

        record->lines += c == '\n';
        BASE_TRY(put_char(record, c, err));
    }
}

int cli_csv_read(const struct cli_csv_dialect *d, FILE *file, struct cli_csv_record *record,
                 bool *more, struct base_err *err)
{
    bool at_start = true; /* at the start of a field */
    bool is_quoted = false;

    base_buf_reset(&record->text);
    record->count = 0;
    *more = true;

    for (;;) {
        int c = getc_unlocked(file);
        if (c == EOF && ferror(file))
            return base_err_set(err, BASE_E_IO, "line %llu: %s",
                                (unsigned long long)record->lines + 1, strerror(errno));

        if (c == '\r') { /* CR and CRLF also end a line */
            c = getc_unlocked(file);
            if (c != '\n' && c != EOF)
                ungetc(c, file);
            c = '\n';
        }

        if (c == '\n' || c == EOF) {
            record->lines += c == '\n';
            if (record->count == 0 && record->text.len == 0 && at_start) { /* a blank line */
                *more = c != EOF;
                if (!*more)
                    return BASE_OK;
                continue;
            }
            return end_field(record, is_quoted, err);
        }

        if (c == d->delimiter) {
            BASE_TRY(end_field(record, is_quoted, err));
            is_quoted = false;
            at_start = true;
        } else if (c == d->quote && at_start) {
            BASE_TRY(read_quoted(d, file, record, err));
            is_quoted = true;
            at_start = false;
        } else {
            if (c == d->escape && d->escape != d->quote && (c = getc_unlocked(file)) == EOF)
                continue;
            BASE_TRY(put_char(record, c, err));
            at_start = false;
        }
    }
}

int cli_csv_put(const struct cli_csv_dialect *d, struct base_slice field, bool first, bool quoted,
                struct base_buf *out)
{
    /* As in Python's csv, an escaped quote needs no quoting. */
    for (size_t i = 0; i < field.len && !quoted; i++)
        quoted = field.data[i] == d->delimiter || field.data[i] == '\n' || field.data[i] == '\r' ||
                 (field.data[i] == d->quote && d->escape == d->quote);
    if (!first)
        BASE_TRY(base_buf_put_u8(out, d->delimiter));
    if (quoted)
        BASE_TRY(base_buf_put_u8(out, d->quote));
    for (size_t i = 0; i < field.len; i++) {
        if (field.data[i] == d->quote || field.data[i] == d->escape)
            BASE_TRY(base_buf_put_u8(out, d->escape));
        BASE_TRY(base_buf_put_u8(out, field.data[i]));
    }
    return quoted ? base_buf_put_u8(out, d->quote) : BASE_OK;
}
