/* Keys of secondary index entries (lsm/core/index_key.h). */
#include "lsm/core/index_key.h"
#include "base/row/index_terms.h"
#include "base/type/key.h"

int lsmi_index_put_term(struct base_slice term, struct base_buf *out)
{
    size_t start = out->len;
    BASE_ASSERT(term.len <= BASE_INDEX_TERM_LEN_MAX);
    int rc = base_pkey_put(term, out);
    if (rc == BASE_OK) { /* replace the token so that keys sort by term */
        memset(out->data + start, 0, 8);
        if (term.len)
            memcpy(out->data + start, term.data, term.len < 8 ? term.len : 8);
    }
    return rc;
}

/* Every row key ends with BASE_KEY_AT, like the clustering key of any SSTable row. */
int lsmi_index_put_row_key(struct base_slice pkey, struct base_slice ckey, struct base_buf *out)
{
    /* 00 00 occurs in no escaped key and sorts before all keys of the token. */
    static const uint8_t of_token[] = {0, 0, BASE_KEY_AT}, at = BASE_KEY_AT;
    if (ckey.len && pkey.len + ckey.len > BASE_CKEY_LEN_MAX)
        ckey.len = 0;
    if (pkey.len >= BASE_CKEY_LEN_MAX) {
        int rc = base_buf_put(out, pkey.data, 8);
        return rc == BASE_OK ? base_buf_put(out, of_token, sizeof of_token) : rc;
    }
    int rc = base_buf_put_slice(out, pkey);
    return rc != BASE_OK ? rc : ckey.len ? base_buf_put_slice(out, ckey) : base_buf_put_u8(out, at);
}

bool lsm_index_get_row_key(struct base_slice bytes, struct lsm_row_key *out)
{
    *out = (struct lsm_row_key){0};
    if (bytes.len < 11 || bytes.data[bytes.len - 1] != BASE_KEY_AT)
        return false;
    out->token = base_token_get(bytes.data);
    if (out->token == INT64_MIN) /* no key has this token (base/type/key.h) */
        return false;
    if (bytes.len == 11 && bytes.data[8] == 0 && bytes.data[9] == 0)
        return true;
    size_t len = base_pkey_len(bytes);
    if (len == 0 || len >= bytes.len)
        return false;
    out->pkey = base_slice(bytes.data, len);
    if (bytes.len > len + 1)
        out->ckey = base_slice(bytes.data + len, bytes.len - len);
    return true;
}
