/* Delta encoding of pages (delta.h).
 *
 * Invariants:
 *  1. Whether a chunk ends after a record depends on that record alone. The chunks of two pages
 *     therefore agree again soon after each difference.
 *  2. A delta has the digest of its page, so a collision of chunk hashes cannot hide a row. */
#include "model/page/delta.h"

#include <stdlib.h>

#include "base/checksum.h"
#include "base/container/compare.h"
#include "model/page/page.h"

#define CHUNK_BYTES 512u                  /* on average, unless the records are longer */
#define DELTA_BYTES_MAX ((size_t)8 << 20) /* of a delta, and of the page that it stands for */

enum {
    DELTA_TAG = 0, /* the first byte of a delta, which begins no page */
    LITERAL = 0,   /* in place of a chunk's number, which counts from 1 */
};

struct model_page_chunk {
    uint64_t hash; /* first, for base_compare_u64() */
    struct base_slice bytes;
};

static struct model_page_chunk take_chunk(struct base_reader *in)
{
    struct model_page_chunk chunk = {.bytes.data = in->next};
    struct base_slice record;
    do {
        record = model_page_take_record(in);
        chunk.bytes.len += record.len;
    } while (base_reader_left(in) &&
             base_checksum(record.data, record.len) % CHUNK_BYTES >= record.len);

    chunk.hash = base_checksum(chunk.bytes.data, chunk.bytes.len);
    return chunk;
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
    for (struct base_reader in = base_reader(page); base_reader_left(&in);) {
        BASE_TRY(base_array_reserve((void **)&basis->chunks, &basis->cap, basis->count + 1,
                                    sizeof *basis->chunks));
        basis->chunks[basis->count++] = take_chunk(&in);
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
    if (page->len > DELTA_BYTES_MAX)
        return;

    model_page_digest(base_buf_view(page), head + 1);
    base_buf_init(&delta, page->len);
    base_buf_add(&delta, head, sizeof head);

    for (struct base_reader in = base_reader(base_buf_view(page)); base_reader_left(&in);) {
        const struct model_page_chunk chunk = take_chunk(&in);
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
    base_buf_init(&page, DELTA_BYTES_MAX);
    while (base_get_varint(&in, &number) && number <= basis->count &&
           (number != LITERAL || base_get_bytes(&in, &literal)))
        base_buf_add_slice(&page, number == LITERAL ? literal : basis->chunks[number - 1].bytes);

    model_page_digest(base_buf_view(&page), digest);
    if (base_reader_left(&in) || memcmp(digest, head.data + 1, sizeof digest) != 0)
        base_buf_record(&page, BASE_E_CORRUPT);
    return replace_buffer(response, &page);
}
