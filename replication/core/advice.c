/* Advice on local consistency levels (advice.h). */
#include "replication/core/advice.h"

#include "base/consistency.h"
#include "model/row/mutation.h"
#include "model/schema/database.h"
#include "model/schema/schema.h"
#include "replication/replication.h"
#include "ring/members.h"

int repli_advise_local_level(struct repl *repl, struct base_slice keyspace,
                             const struct model_table *table, int consistency, int rc,
                             struct base_err *err)
{
    if ((rc != BASE_E_UNAVAILABLE && rc != BASE_E_TIMEOUT) ||
        base_slice_equal(keyspace, BASE_SLICE_LIT("system_auth")) ||
        (table && (table->options.transactional || model_is_database_table(table->name))))
        return rc;

    struct repli_requirement need;
    const struct ring_placement *placement = repl_placement(repl, keyspace);
    if (!placement || repli_get_requirement(repl, placement, consistency, false, &need, NULL))
        return rc;

    const unsigned local = ring_placement_rf(placement, repl->config.dc);
    if (local == 0 || local == placement->rf_total || (need.required <= local && !need.each_dc))
        return rc;

    const char *text = base_err_message(err, rc),
               *level = consistency == BASE_CL_SERIAL ? "LOCAL_SERIAL" : "LOCAL_QUORUM";
    const size_t len = strlen(text);
    return base_err_set(err, rc,
                        "%.*s. %s needs another data centre; to work in this one alone, use %s (in "
                        "SQL, ringlet_consistency('%s'))",
                        (int)(len - (text[len - 1] == '.')), text,
                        base_consistency_name(consistency), level, level);
}

void repli_advise_write(struct repl *repl, struct repl_write *write, int rc)
{
    struct base_reader in = base_reader(write->spec.mutations);
    struct model_mutation m;
    const struct model_table *table =
        model_mutation_decode(&in, &m) ? model_schema_table_by_id(repl->schema, m.table_id) : NULL;
    if (table)
        (void)repli_advise_local_level(repl, table->keyspace, table, write->spec.consistency, rc,
                                       &write->outcome.err);
}
