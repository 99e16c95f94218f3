/* The encoding of requests to a leader (messages.h). */
#include "model/database/messages.h"

#define WORDS_LEN offsetof(struct model_db_request, expected)

int model_db_request_encode(const struct model_db_request *request, struct base_buf *out)
{
    base_buf_add(out, request, WORDS_LEN);
    base_buf_add_bytes(out, request->expected);
    base_buf_add_bytes(out, request->data);
    base_buf_add_bytes(out, request->commit);
    return base_buf_end(out);
}

bool model_db_request_decode(struct base_slice bytes, struct model_db_request *out)
{
    struct base_reader in = base_reader(bytes);
    struct base_slice words;
    if (!base_get_raw(&in, WORDS_LEN, &words) || !base_get_bytes(&in, &out->expected) ||
        !base_get_bytes(&in, &out->data) || !base_get_bytes(&in, &out->commit))
        return false;

    memcpy(out, words.data, WORDS_LEN);
    return !base_reader_left(&in) && out->kind <= MODEL_DB_SWAP && out->slot < MODEL_DB_SLOT_LOG &&
           out->wait_ns <= MODEL_DB_WAIT_NS_MAX * (out->kind == MODEL_DB_SWAP ? 5 : 1) &&
           out->expected.len <= MODEL_DB_REGISTER_BYTES_MAX &&
           out->data.len <= MODEL_DB_REGISTER_BYTES_MAX &&
           out->commit.len <= MODEL_DB_COMMIT_BYTES_MAX;
}
