/* Registers that are read, and changed by conditional writes alone: is what clients saw of them
 * linearizable? Each value is written once, so a register's history is a chain, and the check is
 * exact.
 *
 * A register is a row's column. Values are short texts; "" is a row that is not there. */
#ifndef TESTS_LIB_REGISTERS_H
#define TESTS_LIB_REGISTERS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/row/merge.h"

#define REGISTER_VALUE_SIZE 16

struct register_event {
    unsigned which;
    char from[REGISTER_VALUE_SIZE], to[REGISTER_VALUE_SIZE]; /* to empty: a read of `from` */
    uint64_t begin, end; /* ticks; end UINT64_MAX: its outcome is not known */
    int position;
};
struct registers {
    struct register_event *events;
    size_t count, cap;
    uint64_t tick;
    unsigned next_value;
};

void registers_fini(struct registers *r);
/* A request begins: its tick. */
uint64_t registers_begin(struct registers *r);
/* A value that nobody has written. */
void registers_next_value(struct registers *r, char out[REGISTER_VALUE_SIZE]);
/* The write that began at `begin` was done, or may have been (known: false). */
void registers_wrote(struct registers *r, unsigned which, uint64_t begin, const char *from,
                     const char *to, bool known);
void registers_read(struct registers *r, unsigned which, uint64_t begin, const char *value);
/* Returns the newest value that a completed request read or wrote, or "". */
const char *registers_find_latest(const struct registers *r, unsigned which);
/* `last`: what it holds when nobody writes any more. False: `complaint` says what is wrong. */
bool registers_check(struct registers *r, unsigned which, const char *last, char complaint[256]);

/* On the wire. */

/* "The column holds `expected`", or that the row is not there (""). */
BASE_MUST int registers_put_condition(struct base_buf *out, struct base_slice ckey, uint32_t column,
                                      const char *expected);
/* What a condition that did not hold has found (struct repl_write's current). False: damaged. */
bool registers_found(struct base_slice current, uint32_t column, char out[REGISTER_VALUE_SIZE]);
/* Of the first row of a partition's stream. */
BASE_MUST int registers_value(struct base_source *source, uint32_t column,
                              char out[REGISTER_VALUE_SIZE], struct base_err *err);

#endif
