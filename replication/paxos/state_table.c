/* The acceptor's durable state, comparable to Cassandra's system.paxos table: accepted values
 * (repl_paxos_table_id), each partition's last done ballot (repl_paxos_done_table_id), and the
 * limit up to which ballots may be promised.
 *
 * Rows are keyed by the user's partition key and then the table id, so the rows of a token range
 * are contiguous. A row's timestamp is its ballot, so a later ballot wins and the deletion of a
 * ballot also covers all earlier ones. Few values are accepted but not done; they are read once, at
 * startup. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/log.h"
#include "model/row/merge.h"
#include "model/row/mutation.h"
#include "model/type/key.h"
#include "replication/core/fences.h"
#include "replication/paxos/paxos_private.h"
#include "replication/replication.h"

#define CKEY_LEN 18u
#define LOAD_RETRY_NS (UINT64_C(1) * 1000000000u)
/* The time to live of a partition's last done ballot, that is, the last ballot whose value a
 * majority has written. The record tells a replica that returns after an outage that its accepted
 * value is obsolete. It is retained longer than hints are. A node that was down for longer has its
 * ranges repaired before any earlier data is purged. */
#define DONE_TTL_S (10 * 86400)

static void put_ckey(uint8_t ckey[CKEY_LEN], const struct base_uuid *table_id)
{
    ckey[0] = MODEL_KEY_NEXT;
    memcpy(ckey + 1, table_id->bytes, 16);
    ckey[CKEY_LEN - 1] = MODEL_KEY_AT;
}

int repli_paxos_put_accepted(struct base_buf *out, const struct base_uuid *table_id,
                             struct base_slice pkey, uint64_t ballot, struct base_slice mutation)
{
    uint8_t ckey[CKEY_LEN];
    struct base_buf value;
    put_ckey(ckey, table_id);
    base_buf_init(&value, SIZE_MAX);
    BASE_TRY(base_buf_reserve(&value, 8 + mutation.len));
    base_buf_add_le64(&value, ballot);
    base_buf_add_slice(&value, mutation);
    int rc = base_buf_end(&value);
    if (rc == BASE_OK)
        rc = repli_internal_row_put(out, repl_paxos_table_id, pkey, base_slice(ckey, sizeof ckey),
                                    (int64_t)ballot, 0, base_buf_view(&value));
    base_buf_fini(&value);
    return rc;
}

int repli_paxos_put_dropped(struct base_buf *out, const struct base_uuid *table_id,
                            struct base_slice pkey, uint64_t ballot, int64_t now_s)
{
    struct model_row_builder builder;
    struct base_buf row;
    uint8_t ckey[CKEY_LEN];
    put_ckey(ckey, table_id);
    base_buf_init(&row, 64);
    int rc = model_row_begin(&builder, &row, (int64_t)ballot);
    if (rc == BASE_OK)
        rc = model_row_put_deletion(&builder, (struct model_deletion){(int64_t)ballot, now_s});
    if (rc == BASE_OK) {
        model_row_end(&builder);
        rc = model_mutation_put_row(out, repl_paxos_table_id, pkey, base_slice(ckey, sizeof ckey),
                                    base_buf_view(&row));
    }
    base_buf_fini(&row);
    return rc;
}

int repli_paxos_put_done_record(struct base_buf *out, const struct base_uuid *table_id,
                                struct base_slice pkey, uint64_t ballot)
{
    uint8_t ckey[CKEY_LEN], value[8];
    put_ckey(ckey, table_id);
    base_put_le64(value, ballot);
    return repli_internal_row_put(out, repl_paxos_done_table_id, pkey,
                                  base_slice(ckey, sizeof ckey), (int64_t)ballot, DONE_TTL_S,
                                  base_slice(value, sizeof value));
}

/* Table id of the reservation row, which belongs to no user table or partition. */
static const struct base_uuid reservation_table_id;

int repli_paxos_put_reserved(struct base_buf *out, uint64_t reserved, bool allows_long_leases)
{
    uint8_t storage[REPLI_INTERNAL_PKEY_MAX];
    const struct base_slice pkey = repli_internal_pkey(storage, "reserved", strlen("reserved"));
    return repli_paxos_put_accepted(out, &reservation_table_id, pkey, reserved,
                                    base_slice("\1", allows_long_leases));
}

/* Reading a partition's last done ballot. */

int repli_paxos_build_done_read(struct base_arena *arena, const struct base_uuid *table_id,
                                struct base_slice pkey, int64_t now_s, struct model_read *cmd)
{
    struct {
        struct model_range range;
        uint8_t ckey[CKEY_LEN];
    } *memory = base_arena_alloc(arena, sizeof *memory);
    if (!memory)
        return BASE_E_NOMEM;
    put_ckey(memory->ckey, table_id);
    memory->range.lo = memory->range.hi = base_slice(memory->ckey, CKEY_LEN);
    *cmd = MODEL_READ_INIT;
    cmd->table_id = repl_paxos_done_table_id;
    cmd->pkey = pkey;
    cmd->slices = (struct model_slices){&memory->range, 1};
    cmd->now_s = now_s;
    return BASE_OK;
}

int repli_paxos_get_done_ballot(struct model_source *source, int64_t now_s, uint64_t *ballot,
                                struct base_err *err)
{
    struct repli_rows rows = {source, now_s, .err = err};
    *ballot = 0;
    if (repli_rows_next_partition(&rows) && repli_rows_next(&rows) && rows.value.len == 8)
        *ballot = base_get_le64(rows.value.data);
    return rows.rc;
}

/* Loading at startup. */

struct load {
    struct repl_store_op store_op;
    struct model_read cmd;
    struct base_buf found;  /* rows in the format of repli_paxos_collect_rows() */
    struct repl_fence loss; /* the fence that is being raised */
};

void repli_paxos_collect_rows(struct repli_rows *rows, struct base_buf *out)
{
    while (repli_rows_next(rows)) {
        if (rows->ckey.len != CKEY_LEN || rows->value.len < REPLI_BALLOT_LEN)
            continue;
        base_buf_add(out, rows->ckey.data + 1, 16);
        base_buf_add_bytes(out, rows->pkey);
        base_buf_add_bytes(out, rows->value);
        rows->rc = base_buf_end(out);
    }
}

bool repli_paxos_row_get(struct base_reader *in, struct repli_paxos_row *out)
{
    struct base_slice value;
    if (!base_get_uuid(in, &out->table_id) || !base_get_bytes(in, &out->pkey) ||
        !base_get_bytes(in, &value) || value.len < REPLI_BALLOT_LEN)
        return false;
    out->ballot = base_get_le64(value.data);
    out->value = base_slice(value.data + REPLI_BALLOT_LEN, value.len - REPLI_BALLOT_LEN);
    return true;
}

/* Collects all rows into load->found. The store may call it on a worker thread, so it uses only the
 * operation's memory. */
static int collect_all_rows(struct repl_store_op *store_op, struct model_source *source,
                            struct base_err *err)
{
    struct load *load = BASE_CONTAINER(store_op, struct load, store_op);
    struct repli_rows rows = {source, load->cmd.now_s, .err = err};
    while (repli_rows_next_partition(&rows))
        repli_paxos_collect_rows(&rows, &load->found);
    return rows.rc;
}

/* Restores the instances and the reservation from the collected rows. This node wrote them, so a
 * row that cannot be decoded is reported as CORRUPT. */
static int restore_state(struct repl *repl, struct base_slice found)
{
    struct repli_paxos *subsystem = repl->paxos;
    struct base_reader in = base_reader(found);
    struct repli_value accepted;

    while (base_reader_left(&in) > 0) {
        struct repli_paxos_row row;
        if (!repli_paxos_row_get(&in, &row))
            return BASE_E_CORRUPT;
        if (base_uuid_equal(row.table_id, reservation_table_id)) {
            /* Safeguard NO_RESERVATION: After a restart, every ballot up to the stored reservation
             * counts as promised. */
            subsystem->floor = subsystem->reserved = row.ballot;
            subsystem->allows_long_leases = row.value.len > 0;
            continue;
        }

        struct repli_instance *instance =
            repli_instance_find_or_create(repl, &row.table_id, row.pkey);
        if (!instance)
            return BASE_E_NOMEM;
        if (!repli_value_get(row.value, &accepted))
            return BASE_E_CORRUPT;
        if (!repli_instance_accept(repl, instance, row.ballot, NULL, row.value, &accepted))
            return BASE_E_NOMEM;
        instance->first_accepted_ns = 0;
    }
    return BASE_OK;
}

static void finish_load(struct repl_store_op *store_op);

/* Fences the range load->loss, that is, marks it in the store as possibly lost. Returns true if
 * that completed at once; otherwise finish_load() is called later. */
static bool raise_fence(struct repl *repl, struct load *load)
{
    const struct model_table *table = model_schema_table_by_id(repl->schema, load->loss.table_id);
    base_logf(repl->ports.log, BASE_LOG_ERROR,
              "table %.*s.%.*s: fencing tokens [%" PRId64 ", %" PRId64 "]: lost Paxos state may "
              "have held a committed transaction, and there is no other replica; restore a backup, "
              "or run `scrub` to accept the loss",
              BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name), load->loss.first,
              load->loss.last);
    load->store_op = (struct repl_store_op){
        .kind = REPL_STORE_RAISE_FENCE, .done = finish_load, .fence = &load->loss};
    return repli_store_submit(repl, &load->store_op) == REPL_DONE;
}

/* Continues after the read or after a fence was stored. Fences the user's ranges whose only
 * accepted value may be lost, restores the acceptor's state and resumes the waiting reads. On
 * failure it schedules another load. */
static void finish_load(struct repl_store_op *store_op)
{
    struct load *load = BASE_CONTAINER(store_op, struct load, store_op);
    struct repl *repl = store_op->repl;
    struct repli_paxos *subsystem = repl->paxos;

    repli_fences_refresh(repl); /* The acceptor must not vote before it knows of a loss. */
    while (load->store_op.rc == BASE_OK && repli_paxos_find_unfenced_loss(repl, &load->loss)) {
        if (repl->closing)
            load->store_op.rc = BASE_E_CLOSED;
        else if (!raise_fence(repl, load))
            return;
        repli_fences_refresh(repl);
    }

    int rc = load->store_op.rc;
    if (rc == BASE_OK)
        rc = restore_state(repl, base_buf_view(&load->found));
    if (rc == BASE_OK) {
        subsystem->loaded = true;

        /* Safeguard NO_LONG_WAIT: If the stored flag shows that the previous run may have granted a
         * long lease, the acceptor waits for the length of one. */
        if (subsystem->allows_long_leases)
            repli_paxos_await_forgotten_leases(repl, true);
        repl->undecided--;
        repli_paxos_resume_reads(repl, &subsystem->reads_awaiting_load);
    } else if (!repl->closing) {
        base_logf(repl->ports.log, BASE_LOG_WARN, "Paxos: cannot read the accepted proposals: %s",
                  rc == load->store_op.rc ? load->store_op.err.text : base_err_describe(rc));
        repli_timer_arm_after(repl, &subsystem->load_retry_timer, LOAD_RETRY_NS);
    }

    base_buf_fini(&load->found);
    free(load);
}

void repli_paxos_load(struct repl *repl)
{
    struct load *load = calloc(1, sizeof *load);
    if (!load) {
        repli_timer_arm_after(repl, &repl->paxos->load_retry_timer, LOAD_RETRY_NS);
        return;
    }
    base_buf_init(&load->found, SIZE_MAX);
    load->cmd = repli_internal_read(repl, repl_paxos_table_id);
    load->store_op.salvage = repl->is_abstaining;
    repli_store_read(repl, &load->store_op, &load->cmd, collect_all_rows, finish_load);
}
