/* The check that precedes a logged batch (docs/design/writes.md).
 *
 * A batch that its batchlog endpoints have stored must be completed, but the endpoints do not know
 * whether the replicas have reached a soft limit (replication/core/space.h). The coordinator
 * therefore asks the replicas first. It sends an empty mutation for each one whose table has such a
 * limit, and needs as many responses as the batch's consistency level does. */
#include <stdlib.h>

#include "model/schema/schema.h"
#include "replication/core/space.h"
#include "replication/write/write_private.h"

struct check {
    struct repl_write write;
    struct repl *repl;
    struct repl_write *batch;
    struct base_buf mutations;
};

static void check_free(struct check *check)
{
    base_buf_fini(&check->mutations);
    free(check);
}

static void on_checked(struct repl_write *write)
{
    struct check *check = BASE_CONTAINER(write, struct check, write);
    struct repl *repl = check->repl;
    struct repl_write *batch = check->batch;
    struct repl_outcome *outcome = &batch->outcome;

    if (write->outcome.rc == BASE_OK) {
        check_free(check);
        repli_write_start_checked(repl, batch);
        return;
    }

    /* The outcome is not unknown, because nothing was written. */
    *outcome = write->outcome;
    outcome->write_type = REPL_WRITE_BATCH_LOG;
    if (outcome->rc == BASE_E_UNKNOWN)
        outcome->rc = outcome->failed->rc == BASE_E_NOSPACE ? BASE_E_NOSPACE : BASE_E_OVERLOADED;
    outcome->err.code = outcome->rc;
    check_free(check);
    batch->done(batch);
}

int repli_batch_check(struct repl *repl, struct repl_write *batch)
{
    struct check *check = calloc(1, sizeof *check);
    if (!check)
        return BASE_E_NOMEM;
    *check =
        (struct check){{.timeout_ns = batch->timeout_ns, .done = on_checked}, repl, batch, {0}};
    base_buf_init(&check->mutations, SIZE_MAX);

    for (struct base_reader in = base_reader(batch->spec.mutations); base_reader_left(&in) > 0;) {
        struct model_mutation m;
        model_mutation_decode_valid(&in, &m); /* validated by repli_write_plan() */
        if (!repli_has_soft_limits(model_schema_table_by_id(repl->schema, m.table_id)))
            continue;

        check->write.spec.mutation_count++;
        if (model_mutation_put(&check->mutations, m.table_id, m.pkey, MODEL_DELETION_NONE,
                               (struct base_slice){0}, NULL, 0, NULL, 0) != BASE_OK) {
            check_free(check);
            return BASE_E_NOMEM;
        }
    }

    check->write.spec.mutations = base_buf_view(&check->mutations);
    check->write.spec.consistency = batch->spec.consistency;
    check->write.spec.keeps_timestamps = batch->spec.keeps_timestamps;
    repli_write_start_check(repl, &check->write);
    return BASE_OK;
}
