/* The bases of the recently used databases, and the encoding of deltas (delta.h). */
#include "replication/core/delta.h"

#include <stdlib.h>

#include "base/checksum.h"
#include "base/compress.h"

enum { HEADS_MAX = 64, BALLOT_LEN = 8 };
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

int repli_delta_encode(const struct repli_bases *bases, struct base_uuid relay,
                       struct base_slice body, struct base_buf *out)
{
    const bool uses_commit =
        bases->bytes[REPLI_BASE_COMMIT].len && base_uuid_equal(relay, bases->relay);
    struct base_buf joined;

    base_buf_add(out, bases->table_id.bytes, sizeof bases->table_id.bytes);
    base_buf_add_u8(out, uses_commit);
    base_buf_add_varint(out, body.len);
    base_buf_add_le64(out, base_checksum(body.data, body.len));

    base_buf_record(out, base_compress_delta(join_bases(bases, uses_commit, &joined), body, out));
    base_buf_fini(&joined);
    return base_buf_end(out);
}

bool repli_delta_decode(struct repl *repl, struct base_slice delta, struct base_buf *out)
{
    struct base_reader in = base_reader(delta);
    struct base_uuid table_id;
    uint64_t len, checksum;
    uint8_t uses_commit;
    if (!base_get_uuid(&in, &table_id) || !base_get_u8(&in, &uses_commit) ||
        !base_get_varint(&in, &len) || !base_get_u64le(&in, &checksum) || len == 0 ||
        len > BODY_LEN_MAX || base_buf_reserve(out, len) != BASE_OK)
        return false;

    struct base_buf joined;
    const struct base_slice bases = join_bases(find_bases(repl, table_id), uses_commit, &joined);
    const int rc =
        base_decompress_delta(bases, base_slice(in.next, base_reader_left(&in)), out->data, len);
    base_buf_fini(&joined);

    out->len = rc == BASE_OK ? len : 0;
    return rc == BASE_OK && base_checksum(out->data, len) == checksum;
}

void repli_delta_close(struct repl *repl)
{
    for (size_t i = 0; repl->bases && i < HEADS_MAX; i++)
        for (size_t kind = 0; kind < REPLI_BASE_COUNT; kind++)
            base_buf_fini(&repl->bases[i].bytes[kind]);
    free(repl->bases);
    repl->bases = NULL;
}
