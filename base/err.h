/* Error codes, and the error message that gains context as it is returned to the caller.
 *
 * A fallible function returns 0 or a positive BASE_E_*. Its last parameter is a `struct base_err *`
 * that receives the message. On failure the outputs are zero and there is nothing to free. Mapping
 * to SQLite, HTTP and native-protocol codes is one switch each, at that edge.
 *
 * Every `struct base_err *` may be NULL, and every function here accepts NULL. tests/lint/errors
 * enforces the first two of these rules:
 *
 * 1. Only this file and err.c dereference a `struct base_err *`. Other code calls the functions
 *    below. The members of a struct that is held by value can be read directly.
 * 2. A local `struct base_err` is initialized with {0} or, on a hot path, by base_err_clear().
 * 3. Passing NULL loses the message and changes nothing else. A function that acts on a message
 *    receives it in a struct of its own, and passes it on with base_err_copy(). */
#ifndef BASE_ERR_H
#define BASE_ERR_H

#include <stdarg.h>
#include <stddef.h>

#include "base/assert.h"

/* What the caller may conclude from an error (docs/architecture.md, Outcomes). */
enum base_outcome {
    BASE_OUTCOME_REFUSED,   /* nothing was done; safe to retry once the cause is fixed */
    BASE_OUTCOME_MAYBE,     /* the operation may or may not have taken effect */
    BASE_OUTCOME_CONDITION, /* a condition was false; nothing was written */
    BASE_OUTCOME_OVERLOAD,  /* nothing was done; retry later */
};

/* Columns: name, value, outcome, description. */
#define BASE_ERRORS(X)                                                                             \
    X(NOMEM, 1, OVERLOAD, "out of memory")                                                         \
    X(INVALID, 2, REFUSED, "invalid request")                                                      \
    X(SYNTAX, 3, REFUSED, "syntax error")                                                          \
    X(CONFIG, 4, REFUSED, "configuration error")                                                   \
    X(EXISTS, 5, REFUSED, "already exists")                                                        \
    X(NOTFOUND, 6, REFUSED, "not found")                                                           \
    X(UNAUTHORIZED, 7, REFUSED, "not authorized")                                                  \
    X(IO, 8, MAYBE, "input/output error")                                                          \
    X(CORRUPT, 9, REFUSED, "corrupt data")                                                         \
    X(NOSPACE, 10, REFUSED, "no space left")                                                       \
    X(STOPPED, 11, REFUSED, "stopped after a failed write")                                        \
    X(LIMIT, 12, REFUSED, "limit exceeded")                                                        \
    X(OVERLOADED, 13, OVERLOAD, "overloaded")                                                      \
    X(UNAVAILABLE, 14, REFUSED, "unavailable")                                                     \
    X(TIMEOUT, 15, MAYBE, "timed out")                                                             \
    X(CONDITION, 16, CONDITION, "condition not met")                                               \
    X(UNKNOWN, 17, MAYBE, "outcome unknown")                                                       \
    X(INTERRUPTED, 18, REFUSED, "interrupted")                                                     \
    X(BUSY, 19, REFUSED, "in use")                                                                 \
    X(VERSION, 20, REFUSED, "unsupported version")                                                 \
    X(CLOSED, 21, REFUSED, "closed")                                                               \
    X(STALE, 22, REFUSED, "stale")                                                                 \
    X(INTERNAL, 23, MAYBE, "internal error")                                                       \
    X(FUNCTION, 24, REFUSED, "function execution failed")                                          \
    X(CONFLICT, 25, REFUSED, "conflict with another transaction")                                  \
    X(READONLY, 26, REFUSED, "read-only")

enum base_error {
    BASE_OK = 0,
#define X(name, value, outcome, words) BASE_E_##name = value,
    BASE_ERRORS(X)
#undef X
};

/* Evaluates a call once and, if it fails, returns its code from the calling function. A function
 * must not use it while it holds something that it has to release. It also serves for SQLite's
 * and LMDB's codes, because they use zero for success too. */
#define BASE_TRY(...)                                                                              \
    do {                                                                                           \
        const int try_rc = (__VA_ARGS__);                                                          \
        if (try_rc != BASE_OK)                                                                     \
            return try_rc;                                                                         \
    } while (0)

enum { BASE_ERR_TEXT_SIZE = 1024 };

struct base_err {
    int code;
    char text[BASE_ERR_TEXT_SIZE]; /* NUL-terminated; truncated to fit */
    /* For BASE_E_FUNCTION, the function's name and argument types, separated by spaces, or "". */
    char function[64];
};

/* Returns the description of `code`. Never returns NULL, even for an unknown code. */
const char *base_err_describe(int code);
enum base_outcome base_err_outcome(int code);

/* Sets `err` and returns `code`, which must not be BASE_OK, so that a caller can write
 * `return base_err_set(…)`. The arguments may point into the current text of `err`. */
int base_err_set(struct base_err *err, int code, const char *fmt, ...) BASE_PRINTF(3, 4);
/* Returns `code`. Unless it is BASE_OK, also sets `err` to "<what>: <description of the code>".
 * This is for the result of a function that has no `err` parameter. */
static inline int base_err_explain(struct base_err *err, int code, const char *what)
{
    if (BASE_UNLIKELY(code != BASE_OK))
        base_err_set(err, code, "%s: %s", what, base_err_describe(code));
    return code;
}
/* Sets `err` to "<what>: out of memory" and returns NOMEM. If `what` is NULL, omits the prefix. */
int base_err_no_memory(struct base_err *err, const char *what);
/* Prepends "<context>: " to the message and returns `code`. For example: `return base_err_wrap(err,
 * rc, "open %s", path)`. */
int base_err_wrap(struct base_err *err, int code, const char *fmt, ...) BASE_PRINTF(3, 4);
/* Returns the code for an errno value: NOMEM for ENOMEM; NOSPACE for ENOSPC, EDQUOT and EFBIG;
 * NOTFOUND for ENOENT; EXISTS for EEXIST; UNAUTHORIZED for EACCES, EPERM and EROFS; otherwise
 * IO. */
int base_err_from_errno(int errnum);
/* Sets `err` to "<operation> <path>: <reason>" from the current errno and returns its code. */
int base_err_errno(struct base_err *err, const char *operation, const char *path);
/* Records which CQL function failed, after base_err_set(): `words` are its name and the types of
 * its arguments. */
void base_err_set_function(struct base_err *err, const char *const *words, size_t count);
/* Copies `from` to `to`. If `from` is NULL, `to` is cleared. */
void base_err_copy(struct base_err *to, const struct base_err *from);

/* The strings that these functions return are never NULL, and are valid until `err` changes. */

/* Returns the code, or BASE_OK if `err` is NULL or clear. */
int base_err_code(const struct base_err *err);
/* Returns the text, or "" if `err` is NULL or clear. */
const char *base_err_text(const struct base_err *err);
/* Returns the text or, if there is none, base_err_describe(code). */
const char *base_err_message(const struct base_err *err, int code);
/* Returns the words of base_err_set_function(), separated by spaces, or "". */
const char *base_err_function(const struct base_err *err);

static inline void base_err_clear(struct base_err *err)
{
    if (err) {
        err->code = BASE_OK;
        err->text[0] = err->function[0] = 0;
    }
}

#endif
