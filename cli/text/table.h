/* Result tables for the terminal, in cqlsh's layout. */
#ifndef CLI_TEXT_TABLE_H
#define CLI_TEXT_TABLE_H

#include <stdio.h>

#include "base/arena.h"

struct model_type;
struct cli_format;
struct cql_value;

/* Formatted cells and their display widths in row-major order. The first row is the header. */
struct cli_table {
    struct base_arena arena;
    size_t column_count;
    struct cli_cell {
        struct base_slice text;
        size_t width;
    } * cells;
    size_t cell_count, cell_cap;
    struct base_buf scratch;
    bool colours;
    int rc; /* the first failure to add a cell, NOMEM or LIMIT; check it before printing */
};
void cli_table_init(struct cli_table *table, size_t column_count, bool colours);
void cli_table_fini(struct cli_table *table);
/* Appends a cell formatted by cli_format_value(). */
void cli_table_add_value(struct cli_table *table, const struct cli_format *format,
                         const struct model_type *type, const struct cql_value *value);
/* Appends a cell formatted by cli_format_name(). */
void cli_table_add_name(struct cli_table *table, struct base_slice name, const char *colour);
/* Prints the table. A blank line follows if there are no data rows or `blank_line` is true. */
void cli_table_print(const struct cli_table *table, FILE *out, bool with_header, bool blank_line);
/* Prints each row vertically, as for EXPAND ON. Rows are numbered from `first_row` + 1. */
void cli_table_print_expanded(const struct cli_table *table, FILE *out, size_t first_row);
/* Prints `names` in as many columns as fit in 80 characters, ordered down and then across. */
void cli_columnize(FILE *out, const struct base_slice *names, size_t count);

#endif
