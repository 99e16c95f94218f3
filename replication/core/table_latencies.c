/* The latencies of the requests that this node has coordinated, by table, like the coordinator
 * timers of Cassandra's TableMetrics. A table's entry is created by its first request, and freed
 * when the table leaves the schema. A request is not recorded if memory runs out. */
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/schema/schema.h"
#include "replication/core/core.h"
#include "replication/core/subsystem.h"
#include "replication/replication.h"

struct table_entry {
    struct base_hash_entry entry;
    struct base_uuid id;
    uint64_t last_write; /* repl->recorded_writes at its last write, so that a batch counts once */
    struct base_meter latencies_ns[REPL_REQUEST_KINDS];
};

static struct table_entry *find_entry(const struct repl *repl, struct base_uuid id)
{
    BASE_HASH_FOREACH_MATCH (struct table_entry, table, &repl->table_latencies, base_uuid_hash(id),
                             entry)
        if (base_uuid_equal(table->id, id))
            return table;
    return NULL;
}

static struct table_entry *find_or_add_entry(struct repl *repl, struct base_uuid id)
{
    struct table_entry *table = find_entry(repl, id);
    if (!table && (table = calloc(1, sizeof *table))) {
        table->id = id;
        base_hash_insert(&repl->table_latencies, &table->entry, base_uuid_hash(id));
    }
    return table;
}

/* Records a request that ends now. repli_now() is constant during an iteration of the event loop,
 * within which a request that needs no peer may begin and end. */
static void record_latency(struct repl *repl, struct base_meter *meter, uint64_t started_ns)
{
    const uint64_t now_ns = repli_precise_now(repl);
    base_meter_add(meter, now_ns, now_ns > started_ns ? now_ns - started_ns : 0, 1);
}

void repli_record_read_latency(struct repl *repl, const struct model_read *cmd, uint64_t started_ns)
{
    struct table_entry *table = find_or_add_entry(repl, cmd->table_id);
    const enum repl_request_kind kind = cmd->pkey.len ? REPL_REQUEST_READ : REPL_REQUEST_SCAN;
    if (table)
        record_latency(repl, &table->latencies_ns[kind], started_ns);
}

void repli_record_write_latency(struct repl *repl, const struct model_write *write,
                                uint64_t started_ns)
{
    struct base_reader in = base_reader(write->mutations);
    struct model_mutation mutation;
    if (write->condition.len)
        return;

    repl->recorded_writes++;
    for (size_t i = 0; i < write->mutation_count && model_mutation_decode(&in, &mutation); i++) {
        struct table_entry *table = find_or_add_entry(repl, mutation.table_id);
        if (!table || table->last_write == repl->recorded_writes)
            continue;
        table->last_write = repl->recorded_writes;
        record_latency(repl, &table->latencies_ns[REPL_REQUEST_WRITE], started_ns);
    }
}

const struct base_meter *repl_get_table_latency(const struct repl *repl, struct base_uuid table_id,
                                                enum repl_request_kind kind)
{
    static const struct base_meter empty;
    const struct table_entry *table = find_entry(repl, table_id);
    return table ? &table->latencies_ns[kind] : &empty;
}

static void free_dropped_tables(struct repl *repl)
{
    BASE_HASH_FOREACH (struct table_entry, table, &repl->table_latencies, entry) {
        if (repl->closing || !model_schema_table_by_id(repl->schema, table->id)) {
            base_hash_remove(&repl->table_latencies, &table->entry);
            free(table);
        }
    }
    if (repl->closing)
        base_hash_fini(&repl->table_latencies);
}

const struct repli_subsystem repli_table_latencies_subsystem = {.close = free_dropped_tables,
                                                                .on_epoch = free_dropped_tables};
