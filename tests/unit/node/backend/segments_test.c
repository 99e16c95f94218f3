/* Tests segmented scans over a backend whose table has evenly distributed bytes. Without these
 * tests, a scan could skip tokens after a failure, fetch one segment at a time, or hold too much
 * memory. */
#include "node/backend/segments.h"

#include "model/row/read.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"

static struct {
    double bytes;       /* of the whole table */
    size_t row_bytes;   /* of one row in the third page */
    int open, open_max; /* reads */
    int takes, failing_take, failures, failure;
    int64_t returned_upto;
} backend;

struct read {
    struct node_pages pages;
    const struct model_read *cmd;
};

static int take(struct node_pages *pages, struct base_slice *page, bool *more, struct base_err *err)
{
    const struct model_read *cmd = BASE_CONTAINER(pages, struct read, pages)->cmd;
    if (++backend.takes >= backend.failing_take && backend.failures-- > 0)
        return base_err_set(err, backend.failure, "injected");

    ck_assert_int_eq(cmd->token_after, backend.returned_upto);
    backend.returned_upto = cmd->token_upto;

    const double tokens = (double)((uint64_t)cmd->token_upto - (uint64_t)cmd->token_after);
    *page = (struct base_slice){.len = (backend.takes == 3 ? backend.row_bytes : 0) +
                                       (size_t)(tokens * 0x1p-64 * backend.bytes)};
    *more = false;
    return BASE_OK;
}

static void close_read(struct node_pages *pages)
{
    (void)pages;
}

static void free_read(struct node_pages *pages)
{
    backend.open--;
    free(BASE_CONTAINER(pages, struct read, pages));
}

static const struct node_pages_ops ops = {.take = take, .close = close_read, .free = free_read};

static struct node_pages *open_segment(struct node_pages *whole, const struct model_read *cmd)
{
    struct read *read = calloc(1, sizeof *read);
    ck_assert_ptr_nonnull(read);
    (void)whole;

    read->cmd = cmd;
    read->pages.ops = &ops;
    node_pages_begin(&read->pages, false);
    if (++backend.open > backend.open_max)
        backend.open_max = backend.open;
    return &read->pages;
}

/* Scans a table of 64 MiB whose first page has had 256 KiB. Repeats an interrupted call. Afterwards
 * backend.open_max covers only the time from the sixteenth page on. */
static int scan(size_t row_bytes, int failure, int failures)
{
    const int64_t token = INT64_MIN + (INT64_C(1) << 56);
    uint8_t pkey[11] = {[8] = 'k', [10] = 1};
    model_token_put(pkey, token);
    memset(&backend, 0, sizeof backend);
    backend.bytes = 64 << 20;
    backend.row_bytes = row_bytes;
    backend.failing_take = 3;
    backend.failure = failure;
    backend.failures = failures;
    backend.returned_upto = token - 1;

    const struct model_read cmd = MODEL_READ_INIT;
    struct node_pages whole = {.ops = &ops,
                               .cmd = &cmd,
                               .bytes.len = 256 << 10,
                               .end_pkey = {pkey, sizeof pkey},
                               .open_segment = open_segment,
                               .segments_max = NODEI_SEGMENTS_MAX};
    struct nodei_segments *s = nodei_segments_new(&whole);
    ck_assert_ptr_nonnull(s);

    int rc = BASE_OK;
    for (bool more = true; more && (rc == BASE_OK || rc == BASE_E_INTERRUPTED);) {
        if (backend.takes < 16)
            backend.open_max = 0;
        rc = nodei_segments_take(s, &(struct base_slice){0}, &more, NULL);
    }

    nodei_segments_free(s);
    ck_assert_int_eq(backend.open, 0);
    ck_assert(rc != BASE_OK || backend.returned_upto == INT64_MAX);
    return rc;
}

TEST(segments_are_large_and_concurrent)
{
    ck_assert_int_eq(scan(0, BASE_E_INTERRUPTED, 2), BASE_OK);
    ck_assert_int_lt(backend.takes, 80);
    ck_assert_int_eq(backend.open_max, NODEI_SEGMENTS_MAX);
}

TEST(a_failed_segment_is_repeated_alone)
{
    ck_assert_int_eq(scan(0, BASE_E_OVERLOADED, 1), BASE_OK);
    ck_assert_int_eq(backend.open_max, 1);
    ck_assert_int_eq(scan(0, BASE_E_TIMEOUT, 2), BASE_E_TIMEOUT);
}

TEST(large_pages_shrink_the_window)
{
    ck_assert_int_eq(scan(8 << 20, BASE_OK, 0), BASE_OK);
    ck_assert_int_eq(backend.open_max, 1);
}
