/* Regular expressions in Java's syntax, matched by PCRE2 at a limited cost (docs/design/schema.md).
 * A compiled pattern is immutable, so threads may share it. */
#ifndef MODEL_TEXT_REGEXP_H
#define MODEL_TEXT_REGEXP_H

#include "base/arena.h"

/* The limit on the cost of matching. One unit is about the cost of scanning one byte. */
#define MODEL_REGEXP_WORK_MAX 100000000

struct model_regexp;

/* Compiles `pattern` into `arena`. If `is_search` is set, it follows SQLite's REGEXP: it may match
 * any part of a text, and newlines are ordinary characters. Otherwise it must match the whole text.
 * A pattern that is not stored yet (`is_new`) has a lower limit on nesting. Returns INVALID or
 * NOMEM on failure. */
BASE_MUST int model_regexp_compile(struct base_arena *arena, struct base_slice pattern,
                                   bool is_search, bool is_new, const struct model_regexp **out,
                                   struct base_err *err);
/* Sets *matches and adds the cost to *work. Returns LIMIT if *work exceeds MODEL_REGEXP_WORK_MAX or
 * backtracking needs more than 32 MiB, INVALID if `text` is not UTF-8, or NOMEM. */
BASE_MUST int model_regexp_match(const struct model_regexp *regexp, struct base_slice text,
                                 uint64_t *work, bool *matches);

#endif
