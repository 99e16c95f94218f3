/* Keys of secondary index entries (lsm/core/index_key.h). */
#include "lsm/core/index_key.h"
#include "model/row/index_terms.h"
#include "model/type/key.h"

int lsmi_index_put_term(struct base_slice term, struct base_buf *out)
{
    size_t start = out->len;
    BASE_ASSERT(term.len <= MODEL_INDEX_TERM_LEN_MAX);
    BASE_TRY(model_pkey_put(term, out));
    /* The term is encoded like a partition key, which begins with an 8-byte token. Overwrite the
     * token with the term's first bytes, so that keys sort by term instead of by hash. */
    memset(out->data + start, 0, 8);
    if (term.len)
        memcpy(out->data + start, term.data, term.len < 8 ? term.len : 8);
    return BASE_OK;
}

/* An index file stores a row key as a clustering key. It must therefore end with the terminator
 * MODEL_KEY_AT (model/type/key.h) and fit in MODEL_CKEY_LEN_MAX bytes. If the row's key is too
 * long, the clustering key is omitted and the entry refers to the whole partition. If the partition
 * key alone is too long, only its 8-byte token is kept and the entry refers to all partitions with
 * that token. */
int lsmi_index_put_row_key(struct base_slice pkey, struct base_slice ckey, struct base_buf *out)
{
    /* A token-only key is the token followed by 00 00 and the terminator. 00 00 occurs in no
     * escaped partition key, and sorts before all keys of the token. */
    static const uint8_t token_only_suffix[] = {0, 0, MODEL_KEY_AT}, terminator = MODEL_KEY_AT;
    if (ckey.len && pkey.len + ckey.len > MODEL_CKEY_LEN_MAX)
        ckey.len = 0;
    if (pkey.len >= MODEL_CKEY_LEN_MAX) {
        int rc = base_buf_put(out, pkey.data, 8);
        return rc == BASE_OK ? base_buf_put(out, token_only_suffix, sizeof token_only_suffix) : rc;
    }
    BASE_TRY(base_buf_put_slice(out, pkey));
    return ckey.len ? base_buf_put_slice(out, ckey) : base_buf_put_u8(out, terminator);
}

/* The shortest row key is the token-only form of 11 bytes: the 8-byte token, 00 00 and the
 * terminator. */
bool lsm_index_get_row_key(struct base_slice bytes, struct lsm_row_key *out)
{
    *out = (struct lsm_row_key){0};
    if (bytes.len < 11 || bytes.data[bytes.len - 1] != MODEL_KEY_AT)
        return false;
    out->token = model_token_get(bytes.data);
    if (out->token == INT64_MIN) /* no key has this token (model/type/key.h) */
        return false;
    if (bytes.len == 11 && bytes.data[8] == 0 && bytes.data[9] == 0)
        return true;
    size_t len = model_pkey_len(bytes);
    if (len == 0 || len >= bytes.len)
        return false;
    out->pkey = base_slice(bytes.data, len);
    if (bytes.len > len + 1)
        out->ckey = base_slice(bytes.data + len, bytes.len - len);
    return true;
}

int lsmi_row_key_copy(const struct lsm_row_key *key, struct base_buf *bytes,
                      struct lsm_row_key *out)
{
    base_buf_reset(bytes);
    BASE_TRY(base_buf_reserve(bytes, key->pkey.len + key->ckey.len + 1));
    BASE_TRY(base_buf_put_slice(bytes, key->pkey));
    BASE_TRY(base_buf_put_slice(bytes, key->ckey));
    *out = (struct lsm_row_key){key->token, base_slice(bytes->data, key->pkey.len),
                                base_slice(bytes->data + key->pkey.len, key->ckey.len)};
    return BASE_OK;
}
