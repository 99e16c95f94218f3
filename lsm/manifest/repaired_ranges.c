/* The repaired token ranges of one SSTable, as the manifest records them (manifest.h). */
#include <stdlib.h>

#include "lsm/manifest/manifest.h"

struct lsmi_repaired *lsmi_repaired_new(int64_t at_s, const struct lsm_token_range *tokens,
                                        size_t count)
{
    struct lsmi_repaired *r = count ? malloc(sizeof *r + count * sizeof *tokens) : NULL;
    if (!r)
        return NULL;
    atomic_init(&r->refs, 1);
    r->at_s = at_s;
    r->count = count;
    memcpy(r->tokens, tokens, count * sizeof *tokens);
    return r;
}

struct lsmi_repaired *lsmi_repaired_acquire(struct lsmi_repaired *repaired)
{
    if (repaired)
        atomic_fetch_add(&repaired->refs, 1);
    return repaired;
}

void lsmi_repaired_release(struct lsmi_repaired *repaired)
{
    if (repaired && atomic_fetch_sub(&repaired->refs, 1) == 1)
        free(repaired);
}

bool lsmi_repaired_decode(struct base_slice bytes, struct lsmi_repaired **out)
{
    struct base_reader in = base_reader(bytes);
    int64_t at_s;
    *out = NULL;
    if (!base_get_zigzag(&in, &at_s) || base_reader_left(&in) % 16)
        return false;

    size_t count = base_reader_left(&in) / 16;
    struct lsm_token_range *tokens = malloc((count + 1) * sizeof *tokens);
    bool ok = true;
    for (size_t i = 0; tokens && ok && i < count; i++) {
        ok = base_get_i64le(&in, &tokens[i].after) && base_get_i64le(&in, &tokens[i].upto);
        ok = ok && tokens[i].after < tokens[i].upto && (!i || tokens[i - 1].upto < tokens[i].after);
    }

    if (tokens && ok)
        *out = lsmi_repaired_new(at_s, tokens, count);
    free(tokens);
    return ok;
}
