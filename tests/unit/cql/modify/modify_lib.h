/* Fixture for INSERT, UPDATE and DELETE: ports over an in-memory row store, which complete
 * immediately or later as configured, and a printer for mutations.
 *
 * The store is much simpler than a replica. It holds merged rows, applies partition, range and row
 * deletions to the existing rows, and evaluates conditions with model_conditions_evaluate(). Tests
 * can inspect the last write as bytes and as text. */
#ifndef TESTS_UNIT_CQL_MODIFY_MODIFY_LIB_H
#define TESTS_UNIT_CQL_MODIFY_MODIFY_LIB_H

#include "cql/exec.h"
#include "model/row/condition.h"
#include "model/row/mutation.h"

#define WORLD_TS 1000 /* the client's timestamp, omitted when printing */
#define WORLD_NOW_US INT64_C(1800000000000000)
#define WORLD_ROWS_MAX 512

struct world_row {
    struct base_uuid table;
    struct base_slice pkey, ckey, row; /* malloc'ed */
};
struct world {
    struct cql_ports ports;
    const struct model_schema *schema;
    bool pending; /* reads and writes return CQL_PENDING */
    /* Set while allocation faults are injected. Writes are discarded and all conditions fail. */
    bool injecting;
    struct world_row rows[WORLD_ROWS_MAX];
    size_t row_count;
    int64_t timestamp; /* the last timestamp issued */
    uint8_t random;
    /* operations in progress */
    struct cql_read *reading;
    struct cql_write *writing;
    size_t read_at;
    struct base_buf scratch;
    /* a copy of the last write */
    struct base_buf written, condition;
    size_t write_count, mutation_count, read_count;
    int consistency;
    bool logged;
    int fail_write;       /* result code of the next write */
    int read_consistency; /* level of the last read */
};

void modify_world_init(struct world *world, const struct model_schema *schema);
void modify_world_fini(struct world *world);
/* Completes the pending read or write. Returns false if none is pending. */
bool world_step(struct world *world);
/* Appends the encoded `mutations` to `out` as NUL-terminated text, one per line. */
void world_print(const struct model_schema *schema, struct base_slice mutations,
                 struct base_buf *out);

#endif
