/* Preload library that bench/rowpath uses with a build whose functions are instrumented. Every copy
 * of bytes that contain the pattern logs a line with the call stack, outermost frame first. A frame
 * has the form CALL:FILE:OFFSET, where CALL is the sequence number of the call. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define QUIET __attribute__((no_instrument_function))
#define DEPTH_MAX 4096

static const char pattern[] = "ROWPATHrowpathROWPATHrow";
static _Thread_local void *functions[DEPTH_MAX];
static _Thread_local unsigned long calls[DEPTH_MAX];
static _Thread_local int depth;
static _Thread_local int writing; /* set while logging, to ignore this file's own copies */
static _Atomic unsigned long call_count;

QUIET void __cyg_profile_func_enter(void *function, void *from)
{
    (void)from;
    if (depth < DEPTH_MAX) {
        functions[depth] = function;
        calls[depth] = ++call_count;
    }
    depth++;
}

QUIET void __cyg_profile_func_exit(void *function, void *from)
{
    (void)function, (void)from;
    if (depth)
        depth--;
}

QUIET static void note_copy(size_t len)
{
    char path[4096];
    const char *prefix = getenv("ROWPATH");
    if (!prefix || writing)
        return;
    writing = 1;
    snprintf(path, sizeof path, "%s.%d", prefix, (int)getpid());
    FILE *out = fopen(path, "a");
    if (out) {
        fprintf(out, "%zu", len);
        for (int i = 0; i < depth && i < DEPTH_MAX; i++) {
            Dl_info at;
            if (dladdr(functions[i], &at))
                fprintf(out, " %lu:%s:0x%tx", calls[i], at.dli_fname,
                        (char *)functions[i] - (char *)at.dli_fbase);
        }
        fputc('\n', out);
        fclose(out);
    }
    writing = 0;
}

QUIET void *memmove(void *to, const void *from, size_t len)
{
    char *t = to;
    const char *f = from;
    if (t < f || t >= f + len)
        for (size_t i = 0; i < len; i++)
            t[i] = f[i];
    else
        for (size_t i = len; i--;)
            t[i] = f[i];
    for (size_t i = 0; !writing && i + sizeof pattern - 1 <= len; i++)
        if (t[i] == pattern[0] && memcmp(t + i, pattern, sizeof pattern - 1) == 0) {
            note_copy(len);
            break;
        }
    return to;
}

QUIET void *memcpy(void *to, const void *from, size_t len)
{
    return memmove(to, from, len);
}
