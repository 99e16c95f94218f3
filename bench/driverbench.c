/* driverbench measures reads through the native protocol client (cassandra/driver/). Like other
 * drivers, it decodes every value of every row. It reads pages of 5,000 rows and prints the best
 * round.
 *
 *   driverbench HOST PORT STATEMENT [ROUNDS] */
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "base/arena.h"
#include "cassandra/cassandra.h"
#include "model/type/type.h"

enum { PAGE_ROWS = 5000 };

_Noreturn static void fail(const char *what, const char *why)
{
    fprintf(stderr, "driverbench: %s: %s\n", what, why);
    exit(1);
}

static double cpu_s(void)
{
    struct rusage used;
    getrusage(RUSAGE_SELF, &used);
    return (double)(used.ru_utime.tv_sec + used.ru_stime.tv_sec) +
           (double)(used.ru_utime.tv_usec + used.ru_stime.tv_usec) / 1e6;
}

/* Decodes a page and returns its number of rows. Updating *sum prevents the compiler from removing
 * the work. */
static size_t decode_page(const struct cql_result_info *page, struct base_buf *scratch,
                          uint64_t *sum)
{
    struct cql_value cells[64];
    struct base_reader rows = base_reader(page->rows);
    struct base_err err;
    size_t count = 0;
    if (page->column_count > BASE_COUNT(cells))
        fail("rows", "too many columns");
    for (; cql_next_row(&rows, cells, page->column_count); count++)
        for (size_t i = 0; i < page->column_count; i++) {
            const struct model_type *type = page->columns[i].type;
            struct model_sql_value value;
            if (cells[i].state != CQL_VALUE_SET)
                continue;
            base_buf_reset(scratch);
            if (!model_value_to_sql_quick(type, cells[i].bytes, &value) &&
                model_value_to_sql(type, cells[i].bytes, &value, scratch, &err) != BASE_OK)
                fail("a value", err.text);
            *sum += value.kind == MODEL_SQL_INTEGER ? (uint64_t)value.integer : value.bytes.len;
        }
    return count;
}

static size_t read_all(struct cass_connection *c, const char *statement, uint64_t *sum)
{
    struct cql_query query = {.text = base_slice_str(statement),
                              .options = {.consistency = 1,
                                          .has_page_size = true,
                                          .page_size = PAGE_ROWS,
                                          .serial_consistency = CQL_SERIAL_DEFAULT}};
    struct base_arena arena;
    struct base_buf place, scratch;
    struct base_err err;
    size_t count = 0;
    base_arena_init(&arena);
    base_buf_init(&place, 1u << 20);
    base_buf_init(&scratch, 1u << 20);
    for (bool more = true; more;) {
        struct cass_reply reply;
        base_arena_reset(&arena);
        if (cass_query(c, &arena, &query, false, &reply, &err) != BASE_OK)
            fail("read", err.text);
        if (reply.is_error)
            fail("read", cass_error_description(reply.error.code));
        count += decode_page(&reply.result, &scratch, sum);
        more = reply.result.has_more;
        base_buf_reset(&place);
        if (base_buf_put_slice(&place, reply.result.paging_state) != BASE_OK)
            fail("read", "out of memory");
        query.options.paging_state = more ? base_buf_view(&place) : (struct base_slice){0};
    }
    base_buf_fini(&place);
    base_buf_fini(&scratch);
    base_arena_fini(&arena);
    return count;
}

int main(int argc, char **argv)
{
    struct cass_connection c;
    struct base_err err;
    double best = 0;
    uint64_t sum = 0;
    if (argc < 4)
        fail("usage", "driverbench HOST PORT STATEMENT [ROUNDS]");
    const struct cass_config config = {.host = argv[1],
                                       .port = (uint16_t)atoi(argv[2]),
                                       .connect_timeout_ms = 10000,
                                       .request_timeout_ms = 60000};
    if (cass_open(&c, &config, &err) != BASE_OK)
        fail("connect", err.text);
    for (int i = 0; i < (argc > 4 ? atoi(argv[4]) : 20); i++) {
        double from = cpu_s();
        size_t count = read_all(&c, argv[3], &sum);
        double rate = (double)count / (cpu_s() - from);
        best = rate > best ? rate : best;
    }
    printf("%.0f rows per CPU second (%llu)\n", best, (unsigned long long)sum);
    cass_close(&c);
    return 0;
}
