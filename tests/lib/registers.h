/* Linearizability checker for registers that are changed only by lightweight transactions
 * (compare-and-set). Each value is written once, so the history of a register is a chain and the
 * check is exact.
 *
 * A register is one column of a row. Values are short strings, and "" means that the row does not
 * exist. */
#ifndef TESTS_LIB_REGISTERS_H
#define TESTS_LIB_REGISTERS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/bytes.h"
#include "model/row/merge.h"

#define REGISTER_VALUE_SIZE 16

struct register_event {
    unsigned which;
    /* The expected and the new value. If `to` is empty, the event is a read that returned
     * `from`. */
    char from[REGISTER_VALUE_SIZE], to[REGISTER_VALUE_SIZE];
    uint64_t begin, end; /* in ticks; `end` is UINT64_MAX if the outcome is unknown */
    int position;
};
struct registers {
    struct register_event *events;
    size_t count, cap;
    uint64_t tick;
    unsigned next_value;
};

void registers_fini(struct registers *r);
/* Returns the start tick for a new request. */
uint64_t registers_begin(struct registers *r);
/* Generates a value that has not been used before. */
void registers_next_value(struct registers *r, char out[REGISTER_VALUE_SIZE]);
/* Records a write that started at tick `begin`. `known` is true if it was applied, and false if its
 * outcome is unknown. */
void registers_wrote(struct registers *r, unsigned which, uint64_t begin, const char *from,
                     const char *to, bool known);
void registers_read(struct registers *r, unsigned which, uint64_t begin, const char *value);
/* Returns the newest value that a completed request read or wrote, or "". */
const char *registers_find_latest(const struct registers *r, unsigned which);
/* Checks the history of register `which`, whose final value after all writes is `last`. Returns
 * false and describes the violation in `complaint` if the history is not linearizable. */
bool registers_check(struct registers *r, unsigned which, const char *last, char complaint[256]);

/* Encoding of conditions and decoding of results. */

/* Appends the condition that the column equals `expected`, or IF NOT EXISTS if `expected` is "". */
BASE_MUST int registers_put_condition(struct base_buf *out, struct base_slice ckey, uint32_t column,
                                      const char *expected);
/* Extracts the register's value from the rows that a failed condition returned (`current` in struct
 * repl_write). Returns false if they are malformed. */
bool registers_found(struct base_slice current, uint32_t column, char out[REGISTER_VALUE_SIZE]);
/* Reads the register's value from the first row of the source's next partition. */
BASE_MUST int registers_value(struct model_source *source, uint32_t column,
                              char out[REGISTER_VALUE_SIZE], struct base_err *err);

#endif
