/* Error descriptions, outcomes and messages (base/err.h). */
#include "base/err.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/c_locale.h"

void base_assert_fail(const char *expr, const char *file, int line)
{
    fprintf(stderr, "ringlet: assertion failed: %s (%s:%d); please report this\n", expr, file,
            line);
    abort();
}

const char *base_err_describe(int code)
{
    switch (code) {
    case BASE_OK:
        return "ok";
#define X(name, value, outcome, words)                                                             \
    case BASE_E_##name:                                                                            \
        return words;
        BASE_ERRORS(X)
#undef X
    default:
        return "unknown error";
    }
}

enum base_outcome base_err_outcome(int code)
{
    switch (code) {
#define X(name, value, outcome, words)                                                             \
    case BASE_E_##name:                                                                            \
        return BASE_OUTCOME_##outcome;
        BASE_ERRORS(X)
#undef X
    default:
        return BASE_OUTCOME_MAYBE;
    }
}

/* Overwrites what follows each bcrypt prefix, such as $2a$10$, with asterisks. Many errors quote a
 * value, and any of them may be given a role's salted_hash. */
static void mask_password_hashes(char *text)
{
    while ((text = strstr(text, "$2"))) {
        int prefix_len = 0, len = 0;
        sscanf(text, "$2%*1[a-z]$%*2[0-9]$%n%*[./0-9A-Za-z]%n", &prefix_len, &len);
        if (len)
            memset(text + prefix_len, '*', (size_t)(len - prefix_len));
        text += 2;
    }
}

int base_err_set(struct base_err *err, int code, const char *fmt, ...)
{
    BASE_ASSERT(code != BASE_OK);
    if (err) {
        char text[sizeof err->text]; /* an argument may point into err->text */
        va_list ap;
        va_start(ap, fmt);
        base_vformat(text, sizeof text, fmt, ap);
        va_end(ap);
        mask_password_hashes(text);
        err->code = code;
        memcpy(err->text, text, strlen(text) + 1);
        err->function[0] = 0;
    }
    return code;
}

int base_err_wrap(struct base_err *err, int code, const char *fmt, ...)
{
    BASE_ASSERT(code != BASE_OK);
    if (err) {
        char text[sizeof err->text];
        va_list ap;
        va_start(ap, fmt);
        base_vformat(text, sizeof text, fmt, ap);
        va_end(ap);
        const size_t at = strlen(text);
        base_format(text + at, sizeof text - at, ": %s", base_err_message(err, code));
        mask_password_hashes(text);
        err->code = code;
        memcpy(err->text, text, strlen(text) + 1);
    }
    return code;
}

void base_err_set_function(struct base_err *err, const char *const *words, size_t count)
{
    for (size_t i = 0, used = 0; err && i < count && used < sizeof err->function; i++)
        used += (size_t)snprintf(err->function + used, sizeof err->function - used, "%s%s",
                                 i ? " " : "", words[i]);
}

void base_err_copy(struct base_err *to, const struct base_err *from)
{
    if (to && from)
        *to = *from;
    else
        base_err_clear(to);
}

int base_err_code(const struct base_err *err)
{
    return err ? err->code : BASE_OK;
}

const char *base_err_text(const struct base_err *err)
{
    return err ? err->text : "";
}

const char *base_err_message(const struct base_err *err, int code)
{
    return err && err->text[0] ? err->text : base_err_describe(code);
}

const char *base_err_function(const struct base_err *err)
{
    return err ? err->function : "";
}

int base_err_from_errno(int errnum)
{
    switch (errnum) {
    case ENOMEM:
        return BASE_E_NOMEM;
    case EFBIG: /* to a writer, the file size limit is equivalent to a full disk */
    case ENOSPC:
    case EDQUOT:
        return BASE_E_NOSPACE;
    case ENOENT:
        return BASE_E_NOTFOUND;
    case EEXIST:
        return BASE_E_EXISTS;
    case EACCES:
    case EPERM:
    case EROFS:
        return BASE_E_UNAUTHORIZED;
    default:
        return BASE_E_IO;
    }
}

int base_err_errno(struct base_err *err, const char *operation, const char *path)
{
    int errnum = errno;
    return base_err_set(err, base_err_from_errno(errnum), "%s %s: %s", operation, path,
                        base_strerror(errnum));
}

int base_err_no_memory(struct base_err *err, const char *what)
{
    return base_err_set(err, BASE_E_NOMEM, "%s%sout of memory", what ? what : "", what ? ": " : "");
}
