/* Runs the fuzz target fuzz_NAME without a fuzzer, on every file in tests/fuzz/corpus/NAME and on
 * deterministic mutations of each. It is part of `make check`, which keeps the targets and corpora
 * working. */
#include <dirent.h>
#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/rng.h"
#include "tests/lib/scale.h"

#define CHANGED_ROUNDS 2000
#define INPUT_MAX 65536

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Runs the target on an exact-size heap copy, so that AddressSanitizer detects a one-byte
 * overrun. */
static void run(const uint8_t *data, size_t size)
{
    uint8_t *copy = malloc(size ? size : 1);
    if (!copy)
        abort();
    memcpy(copy, data, size);
    LLVMFuzzerTestOneInput(copy, size);
    free(copy);
}

static void replay(const char *path)
{
    static uint8_t original[INPUT_MAX], changed[INPUT_MAX];
    FILE *file = fopen(path, "rb");
    if (!file) {
        perror(path);
        exit(1);
    }
    size_t size = fread(original, 1, sizeof original, file);
    fclose(file);
    run(original, size);
    struct rng rng = rng_seeded(size);
    for (int i = 0; i < (int)scale_rounds(CHANGED_ROUNDS) && size > 0; i++) {
        memcpy(changed, original, size);
        for (uint64_t n = 1 + rng_below(&rng, 4); n > 0; n--)
            changed[rng_below(&rng, size)] = (uint8_t)rng_u64(&rng);
        run(changed, rng_one_in(&rng, 4) ? (size_t)rng_below(&rng, size) : size);
    }
}

int main(void)
{
    char corpus[2048];
    const char *separator = strchr(program_invocation_short_name, '_');
    if (!separator) {
        fputs("the program must be named fuzz_NAME\n", stderr);
        return 1;
    }
    snprintf(corpus, sizeof corpus, "%s/tests/fuzz/corpus/%s", SRCDIR, separator + 1);
    DIR *dir = opendir(corpus);
    int files = 0;
    if (!dir) {
        perror(corpus);
        return 1;
    }
    for (struct dirent *entry; (entry = readdir(dir));) {
        char path[4096];
        if (entry->d_name[0] == '.')
            continue;
        snprintf(path, sizeof path, "%s/%s", corpus, entry->d_name);
        replay(path);
        files++;
    }
    closedir(dir);
    printf("%s: %d files\n", corpus, files);
    return files > 0 ? 0 : 1;
}
