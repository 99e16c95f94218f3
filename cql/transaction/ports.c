/* Ports (storage and clock interfaces) for the statements inside a transaction. Every call returns
 * CQL_DONE. The first pass records the reads, and later passes serve them from the rows that the
 * transaction read. The write is captured instead of being applied. */
#include "base/consistency.h"
#include "cql/transaction/transaction_private.h"
#include "model/row/transaction.h"

static struct cqli_inner_ports *inner_of(struct cql_ports *ports)
{
    return BASE_CONTAINER(ports, struct cqli_inner_ports, ports);
}

/* Reads. */

static int record_read(struct cqli_inner_ports *inner, const struct cql_read *read,
                       struct base_err *err)
{
    size_t columns_size = read->cmd->column_count * sizeof *read->cmd->columns;
    struct model_read *cmd = base_arena_alloc(inner->arena, sizeof *cmd);
    uint32_t *columns = base_arena_alloc(inner->arena, columns_size + 1);
    if (!cmd || !columns)
        return base_err_no_memory(err, NULL);

    if (inner->read_count == CQLI_TRANSACTION_READS_MAX)
        return base_err_set(err, BASE_E_INVALID, "too many reads in a transaction (limit %d)",
                            CQLI_TRANSACTION_READS_MAX);
    if (!inner->reads && !(inner->reads = base_arena_alloc(
                               inner->arena, CQLI_TRANSACTION_READS_MAX * sizeof *inner->reads)))
        return base_err_no_memory(err, NULL);

    *cmd = *read->cmd;
    /* Paxos may merge the rows and write them to other replicas. */
    cmd->omits_values = cmd->takes_batches = false;
    cmd->rank = NULL;
    if (columns_size)
        /* Copy the column ids, because the next read reuses the array. */
        cmd->columns = memcpy(columns, cmd->columns, columns_size);

    inner->reads[inner->read_count++] =
        (struct model_transaction_read){.table = read->table, .cmd = cmd};
    return BASE_OK;
}

/* Attaches the next recorded read's rows to `read`. A statement issues its reads in the same order
 * in every pass, but may stop early. */
static int attach_rows(struct cqli_inner_ports *inner, struct cql_read *read)
{
    struct model_rows *rows = base_arena_zalloc(inner->arena, sizeof *rows);
    if (!rows)
        return base_err_no_memory(&read->err, NULL);
    BASE_ASSERT(inner->next_read < inner->read_count);
    struct model_transaction_read *from = &inner->reads[inner->next_read++];
    BASE_ASSERT(from->table == read->table);
    if (!from->rows)
        return BASE_OK;
    model_rows_open(rows, from->cmd, from->table, from->rows);
    from->rows = NULL;
    read->state = rows;
    return BASE_OK;
}

static enum cql_progress read_next(struct cql_ports *ports, struct cql_read *read)
{
    struct cqli_inner_ports *inner = inner_of(ports);
    read->row = (struct model_live_row){0};
    read->rc = BASE_OK;
    if (inner->is_first_pass)
        read->rc = record_read(inner, read, &read->err);
    else if (!read->state)
        read->rc = attach_rows(inner, read);
    if (read->rc == BASE_OK && read->state)
        read->rc = model_rows_next(read->state, &read->row, &read->err);
    return CQL_DONE;
}

static void read_close(struct cql_ports *ports, struct cql_read *read)
{
    (void)ports;
    if (read->state)
        model_rows_close(read->state);
    read->state = NULL;
}

/* The write. */

static enum cql_progress capture_write(struct cql_ports *ports, struct cql_write *write)
{
    struct cqli_inner_ports *inner = inner_of(ports);
    write->rc = base_arena_copy(inner->arena, write->spec.mutations, &inner->mutations);
    if (write->rc != BASE_OK)
        write->rc = base_err_no_memory(&write->err, NULL);
    else
        inner->mutation_count = write->spec.mutation_count;
    return CQL_DONE;
}

/* Calls forwarded to the enclosing transaction's ports. */

static int64_t timestamp(struct cql_ports *ports)
{
    struct cql_ports *outer = inner_of(ports)->exec->ports;
    return outer->ops->timestamp(outer);
}

static int64_t date_write(struct cql_ports *ports, const struct base_uuid *table_id,
                          int64_t issued_us)
{
    return cql_date_write(inner_of(ports)->exec->ports, table_id, issued_us);
}

static int64_t now_us(struct cql_ports *ports)
{
    struct cql_ports *outer = inner_of(ports)->exec->ports;
    return outer->ops->now_us(outer);
}

static void random_bytes(struct cql_ports *ports, void *out, size_t len)
{
    struct cql_ports *outer = inner_of(ports)->exec->ports;
    outer->ops->random(outer, out, len);
}

static const struct cql_port_ops inner_ops = {.timestamp = timestamp,
                                              .date_write = date_write,
                                              .now_us = now_us,
                                              .random = random_bytes,
                                              .read_next = read_next,
                                              .read_close = read_close,
                                              .write = capture_write};

void cqli_inner_init(struct cqli_inner_ports *inner, struct cql_exec *exec)
{
    *inner = (struct cqli_inner_ports){.ports = {&inner_ops, exec->ports->limits}, .exec = exec};
}

struct cql_exec cqli_inner_exec(struct cqli_inner_ports *inner, const struct cql_prepared *prepared,
                                const struct cql_value *values, size_t value_count)
{
    const struct cql_exec *outer = inner->exec;
    return (struct cql_exec){.arena = inner->arena,
                             .prepared = prepared,
                             .ports = &inner->ports,
                             .values = values,
                             .value_count = value_count,
                             /* irrelevant: the rows are already read */
                             .consistency = BASE_CL_QUORUM,
                             .now_s = outer->now_s,
                             .keyspace = outer->keyspace,
                             .enclosing = inner->exec};
}
