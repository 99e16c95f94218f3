/* The bases of the recently used databases, and the encoding of deltas (delta.h). */
#include "replication/core/delta.h"

#include <stdlib.h>

#include "base/checksum.h"
#include "base/compress.h"
#include "model/row/mutation.h"
#include "model/type/key.h"

enum { HEADS_MAX = 64, BALLOT_LEN = 8 };
enum form { FORM_CHAIN, FORM_CHAIN_AND_COMMIT, FORM_ACCEPTED };
#define BODY_LEN_MIN 1024u
#define BODY_LEN_MAX ((size_t)256 << 10) /* also of a base */

static struct repli_bases *find_bases(const struct repl *repl, struct base_uuid table_id)
{
    for (size_t i = 0; repl->bases && i < HEADS_MAX; i++)
        if (base_uuid_equal(repl->bases[i].table_id, table_id))
            return &repl->bases[i];
    return NULL;
}

/* Returns the least recently used entry after emptying it, or NULL if memory is exhausted. */
static struct repli_bases *evict_bases(struct repl *repl)
{
    if (!repl->bases && !(repl->bases = calloc(HEADS_MAX, sizeof *repl->bases)))
        return NULL;

    struct repli_bases *oldest = repl->bases;
    for (struct repli_bases *b = repl->bases; b < repl->bases + HEADS_MAX; b++)
        oldest = b->used_ns < oldest->used_ns ? b : oldest;
    for (size_t kind = 0; kind < REPLI_BASE_COUNT; kind++)
        base_buf_fini(&oldest->bytes[kind]);
    return oldest;
}

void repli_delta_set_base(struct repl *repl, struct base_uuid table_id, enum repli_base_kind kind,
                          struct base_slice bytes, const struct base_uuid *sender)
{
    struct repli_bases *bases = find_bases(repl, table_id);
    if (!repl->has_several_dcs || (!bases && !(bases = evict_bases(repl))))
        return;

    bases->table_id = table_id;
    bases->used_ns = repli_now(repl);
    bases->relay = sender ? *sender : bases->relay;

    /* A base that is too long stays empty. */
    base_buf_fini(&bases->bytes[kind]);
    base_buf_init(&bases->bytes[kind], BODY_LEN_MAX);
    base_buf_add_slice(&bases->bytes[kind], bytes);
}

const struct repli_bases *repli_delta_find(struct repl *repl, unsigned verb, struct base_slice body)
{
    const size_t at = verb == REPL_VERB_PAXOS_CHAIN ? BALLOT_LEN : 0;
    struct base_uuid table_id;
    if ((verb != REPL_VERB_PAXOS_CHAIN && verb != REPL_VERB_WRITE) || body.len < BODY_LEN_MIN ||
        body.len > BODY_LEN_MAX || repli_now(repl) < repl->plain_until_ns)
        return NULL;

    memcpy(table_id.bytes, body.data + at, sizeof table_id.bytes);
    return find_bases(repl, table_id);
}

/* Initializes `out` with the bases, which may be NULL. */
static struct base_slice join_bases(const struct repli_bases *bases, bool uses_commit,
                                    struct base_buf *out)
{
    base_buf_init(out, SIZE_MAX / 2);
    for (size_t kind = 0; bases && kind < REPLI_BASE_COMMIT + (size_t)uses_commit; kind++)
        base_buf_add_slice(out, base_buf_view(&bases->bytes[kind]));
    return base_buf_view(out);
}

static void put_header(struct base_buf *out, struct base_uuid table_id, enum form form,
                       struct base_slice body)
{
    base_buf_add(out, table_id.bytes, sizeof table_id.bytes);
    base_buf_add_u8(out, (uint8_t)form);
    base_buf_add_varint(out, body.len);
    base_buf_add_le64(out, base_checksum(body.data, body.len));
}

int repli_delta_encode_accepted(struct base_slice body, struct base_buf *out)
{
    struct base_reader in = base_reader(body);
    if (body.len > BODY_LEN_MAX)
        return BASE_E_LIMIT;

    put_header(out, (struct base_uuid){0}, FORM_ACCEPTED, body);
    for (struct model_mutation m; base_reader_left(&in) && model_mutation_decode(&in, &m);) {
        base_buf_add(out, m.table_id.bytes, sizeof m.table_id.bytes);
        base_buf_add_bytes(out, m.pkey);
    }
    return base_buf_end(out);
}

/* Appends the accepted mutations of the partitions that `in` lists, up to `len` bytes in all. */
static void join_accepted(struct repl *repl, struct base_reader in, size_t len,
                          struct base_buf *out)
{
    struct base_uuid table_id;
    struct base_slice pkey;
    while (base_get_uuid(&in, &table_id) && base_get_bytes(&in, &pkey) && pkey.len &&
           model_pkey_len(pkey) == pkey.len) {
        const struct base_slice mutation = repl->paxos_hooks->get_accepted(repl, table_id, pkey);
        if (mutation.len <= len - out->len)
            base_buf_add_slice(out, mutation);
    }
}

int repli_delta_encode(const struct repli_bases *bases, struct base_uuid relay,
                       struct base_slice body, struct base_buf *out)
{
    const bool uses_commit =
        bases->bytes[REPLI_BASE_COMMIT].len && base_uuid_equal(relay, bases->relay);
    struct base_buf joined;

    put_header(out, bases->table_id, uses_commit ? FORM_CHAIN_AND_COMMIT : FORM_CHAIN, body);
    base_buf_record(out, base_compress_delta(join_bases(bases, uses_commit, &joined), body, out));
    base_buf_fini(&joined);
    return base_buf_end(out);
}

bool repli_delta_decode(struct repl *repl, struct base_slice delta, struct base_buf *out)
{
    struct base_reader in = base_reader(delta);
    struct base_uuid table_id;
    uint64_t len, checksum;
    uint8_t form;
    if (!base_get_uuid(&in, &table_id) || !base_get_u8(&in, &form) || !base_get_varint(&in, &len) ||
        !base_get_u64le(&in, &checksum) || len == 0 || len > BODY_LEN_MAX ||
        base_buf_reserve(out, len) != BASE_OK)
        return false;

    if (form == FORM_ACCEPTED) {
        join_accepted(repl, in, len, out);
    } else {
        struct base_buf joined;
        const struct base_slice bases =
            join_bases(find_bases(repl, table_id), form != FORM_CHAIN, &joined);
        const struct base_slice frame = base_slice(in.next, base_reader_left(&in));
        out->len = base_decompress_delta(bases, frame, out->data, len) == BASE_OK ? len : 0;
        base_buf_fini(&joined);
    }
    return out->len == len && base_checksum(out->data, len) == checksum;
}

void repli_delta_close(struct repl *repl)
{
    for (size_t i = 0; repl->bases && i < HEADS_MAX; i++)
        for (size_t kind = 0; kind < REPLI_BASE_COUNT; kind++)
            base_buf_fini(&repl->bases[i].bytes[kind]);
    free(repl->bases);
    repl->bases = NULL;
}
