/* Delta encoding of pages (delta.h).
 *
 * Invariants:
 *  1. Whether a chunk ends after a record depends on that record alone. The chunks of two pages
 *     therefore agree again soon after each difference. A large record is cut
 *     further, at places that depend only on the bytes before them.
 *  2. A delta has the digest of its page, so a collision of chunk hashes cannot hide a row. */
#include "model/page/delta.h"

#include <stdlib.h>

#include "base/checksum.h"
#include "base/container/compare.h"
#include "model/page/page.h"

#define CHUNK_BYTES 512u /* on average, unless the records are longer */
#define CHUNK_BYTES_MAX ((size_t)64 << 10)
#define CUT_BYTES_MIN ((size_t)2 << 10) /* of the chunks within a large record, except its last */
#define CUT_BITS 14u                    /* so many zero bits of the rolling hash end such a chunk */

enum {
    DELTA_TAG = 0, /* the first byte of a delta, which begins no page */
    LITERAL = 0,   /* in place of a chunk's number, which counts from 1 */
};

struct model_page_chunk {
    uint64_t hash; /* first, for base_compare_u64() */
    struct base_slice bytes;
};

/* Divides a page into chunks. */
struct chunker {
    struct base_reader in;
    struct base_slice run; /* the rest of the records that were last taken from `in` */
    bool is_cutting;       /* those records exceed CHUNK_BYTES_MAX */
};

static struct base_slice take_records(struct base_reader *in)
{
    struct base_slice run = {.data = in->next}, record;
    do {
        record = model_page_take_record(in);
        run.len += record.len;
    } while (base_reader_left(in) &&
             base_checksum(record.data, record.len) % CHUNK_BYTES >= record.len);
    return run;
}

/* Returns the length of the first chunk of `bytes`. The rolling hash is that of FastCDC (Xia and
 * others, 2016) with a computed table, and depends on the last 64 bytes. */
static size_t find_cut(struct base_slice bytes)
{
    const size_t end = bytes.len < CHUNK_BYTES_MAX ? bytes.len : CHUNK_BYTES_MAX;
    uint64_t hash = 0;
    for (size_t i = CUT_BYTES_MIN; i < end; i++) {
        hash = (hash << 1) + (bytes.data[i] + 1u) * UINT64_C(0x9e3779b97f4a7c15);
        if (hash >> (64 - CUT_BITS) == 0)
            return i;
    }
    return end;
}

/* Sets *out to the next chunk. Returns false at the end of the page. */
static bool take_chunk(struct chunker *c, struct model_page_chunk *out)
{
    if (!c->run.len && !base_reader_left(&c->in))
        return false;
    if (!c->run.len) {
        c->run = take_records(&c->in);
        c->is_cutting = c->run.len > CHUNK_BYTES_MAX;
    }

    const size_t len = c->is_cutting ? find_cut(c->run) : c->run.len;
    *out = (struct model_page_chunk){base_checksum(c->run.data, len), base_slice(c->run.data, len)};
    c->run = base_slice(c->run.data + len, c->run.len - len);
    return true;
}

void model_page_basis_fini(struct model_page_basis *basis)
{
    free(basis->chunks);
    base_buf_fini(&basis->signature);
    *basis = (struct model_page_basis){0};
}

int model_page_basis_set(struct model_page_basis *basis, struct base_slice page)
{
    BASE_ASSERT(page.len > 0);
    model_page_basis_fini(basis);

    struct chunker chunker = {.in = base_reader(page)};
    for (struct model_page_chunk chunk; take_chunk(&chunker, &chunk);) {
        BASE_TRY(base_array_reserve((void **)&basis->chunks, &basis->cap, basis->count + 1,
                                    sizeof *basis->chunks));
        basis->chunks[basis->count++] = chunk;
    }
    qsort(basis->chunks, basis->count, sizeof *basis->chunks, base_compare_u64);

    base_buf_init(&basis->signature, SIZE_MAX);
    for (size_t i = 0; i < basis->count; i++)
        base_buf_add_le64(&basis->signature, basis->chunks[i].hash);
    return base_buf_end(&basis->signature);
}

static int compare_with_le64(const void *hash, const void *encoded)
{
    return base_compare_u64(hash, &(uint64_t){base_get_le64(encoded)});
}

/* Moves `result` into `target` unless it has recorded an error, which is then returned. */
static int replace_buffer(struct base_buf *target, struct base_buf *result)
{
    const int rc = base_buf_end(result);
    result->len_max = target->len_max;
    base_buf_fini(rc == BASE_OK ? target : result);
    if (rc == BASE_OK)
        *target = *result;
    return rc;
}

void model_page_encode_delta(struct base_buf *page, struct base_slice signature)
{
    uint8_t head[1 + MODEL_PAGE_DIGEST_LEN] = {DELTA_TAG};
    struct base_buf delta;
    if (page->len > MODEL_PAGE_DELTA_BYTES_MAX)
        return;

    model_page_digest(base_buf_view(page), head + 1);
    base_buf_init(&delta, page->len);
    base_buf_add(&delta, head, sizeof head);

    struct chunker chunker = {.in = base_reader(base_buf_view(page))};
    for (struct model_page_chunk chunk; take_chunk(&chunker, &chunk);) {
        const uint8_t *known =
            bsearch(&chunk.hash, signature.data, signature.len / 8, 8, compare_with_le64);
        base_buf_add_varint(&delta, known ? 1 + (size_t)(known - signature.data) / 8 : LITERAL);
        if (!known)
            base_buf_add_bytes(&delta, chunk.bytes);
    }
    (void)replace_buffer(page, &delta);
}

int model_page_apply_delta(const struct model_page_basis *basis, struct base_buf *response)
{
    struct base_reader in = base_reader(base_buf_view(response));
    struct base_slice head, literal = {0};
    uint8_t digest[MODEL_PAGE_DIGEST_LEN];
    if (!base_get_raw(&in, 1 + sizeof digest, &head) || head.data[0] != DELTA_TAG)
        return BASE_OK;

    struct base_buf page;
    uint64_t number;
    base_buf_init(&page, MODEL_PAGE_DELTA_BYTES_MAX);
    while (base_get_varint(&in, &number) && number <= basis->count &&
           (number != LITERAL || base_get_bytes(&in, &literal)))
        base_buf_add_slice(&page, number == LITERAL ? literal : basis->chunks[number - 1].bytes);

    model_page_digest(base_buf_view(&page), digest);
    if (base_reader_left(&in) || memcmp(digest, head.data + 1, sizeof digest) != 0)
        base_buf_record(&page, BASE_E_CORRUPT);
    return replace_buffer(response, &page);
}
