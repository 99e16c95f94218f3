/* Local variables that are freed or wiped at the end of their block.
 *
 * A host may call the library on a thread whose whole stack has 64 KiB, so a large local variable
 * must not be on the stack. tests/lint/stack enforces the limits. */
#ifndef BASE_SCOPED_H
#define BASE_SCOPED_H

#include <stdlib.h>
#include <string.h>

#include "base/err.h"

static inline void base_scoped_free(void *variable)
{
    free(*(void **)variable);
}

/* Marks a local pointer whose target is freed when the pointer goes out of scope. */
#define BASE_AUTO_FREE __attribute__((cleanup(base_scoped_free)))

/* Declares `name` as a pointer to `count` uninitialized elements, which live until the end of the
 * block. `count` must be positive, and small enough that the size does not overflow. If there is
 * no memory, the enclosing function sets `err` and returns NOMEM. */
#define BASE_SCOPED(type, name, count, err)                                                        \
    BASE_AUTO_FREE type *name = malloc((count) * sizeof *name);                                    \
    if (!name)                                                                                     \
    return base_err_no_memory(err, NULL)

struct base_secret {
    void *data;
    size_t size;
};
static inline void base_secret_wipe(const struct base_secret *secret)
{
    explicit_bzero(secret->data, secret->size);
}

/* Overwrites the local array or struct `name` with zeros on every path out of the block. Use it
 * directly after the declaration of a variable that holds a key, a password or a token. */
#define BASE_AUTO_WIPE(name)                                                                       \
    __attribute__((cleanup(base_secret_wipe), unused))                                             \
    const struct base_secret name##_secret = {&(name), sizeof(name)}

/* Wipes and frees a string, which may be NULL. */
static inline void base_free_secret(char *text)
{
    if (text)
        explicit_bzero(text, strlen(text));
    free(text);
}

#endif
