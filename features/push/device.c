/* The rows of a pushed table and of its outbox (device.h), and the functions of push.h that need no
 * target. */
#include "features/push/device.h"

#include <inttypes.h>

#include "base/checksum.h"
#include "base/consistency.h"
#include "base/hex.h"
#include "features/push/request.h"
#include "model/schema/table_changes.h"
#include "model/type/key.h"
#include "node/core/parts.h"
#include "node/outbox/outbox.h"
#include "node/query/owned_tables.h"

#define STATE_VERSION 1
#define NAMES_TABLE MODEL_OUTBOX_PREFIX "names"
#define ID_LEN 36 /* of a UUID as text */
#define LOCK_TIMEOUT_NS UINT64_C(10000000000)

/* Reading. */

/* Opens a read, and takes it from the device so that its visitor can read too. */
static int open_read(struct pushi_device *d, const struct model_table *table,
                     struct model_read *cmd, struct node_read **out, struct base_err *err)
{
    cmd->table_id = table->id;
    cmd->epoch = d->schema->epoch;
    cmd->times = true;
    BASE_TRY(node_read_open(d->session, table, cmd, BASE_CL_ONE, &d->read, err));

    *out = d->read;
    d->read = NULL;
    return BASE_OK;
}

static void close_read(struct pushi_device *d, struct node_read *read)
{
    node_read_close(read);
    node_read_free(d->read);
    d->read = read;
}

int pushi_read_outbox(struct pushi_device *d, enum node_outbox_part part, int64_t from, int64_t to,
                      int (*visit)(void *ctx, int64_t position, struct base_slice data), void *ctx,
                      struct base_err *err)
{
    struct node_outbox_span span;
    node_outbox_span_init(&span, d->outbox, part, from, to);
    struct node_read *read;
    BASE_TRY(open_read(d, d->outbox, &span.cmd, &read, err));

    struct model_live_row row;
    int rc;
    while ((rc = node_read_next(read, &row, err)) == BASE_OK && row.pkey.len) {
        struct base_slice data;
        int64_t position;
        rc = node_outbox_decode_row(d->outbox, row.ckey, row.row, &position, &data)
                 ? visit(ctx, position, data)
                 : BASE_E_CORRUPT;
        if (rc == BASE_E_CORRUPT)
            node_outbox_report_corrupt(d->outbox, err);
        if (rc != BASE_OK)
            break;
    }

    close_read(d, read);
    return rc == PUSHI_STOP ? BASE_OK : rc;
}

static int copy_data(void *out, int64_t position, struct base_slice data)
{
    (void)position;
    return base_buf_put_slice(out, data);
}

int pushi_read_header(struct pushi_device *d, int64_t row, struct base_buf *out,
                      struct base_err *err)
{
    base_buf_reset(out);
    return pushi_read_outbox(d, NODE_OUTBOX_HEADER, row, row + 1, copy_data, out, err);
}

static int decode_tail(void *tail, int64_t position, struct base_slice data)
{
    struct base_reader in = base_reader(data);
    (void)position;
    return node_outbox_get_numbers(&in, tail, sizeof(struct node_outbox_tail)) ? BASE_OK
                                                                               : BASE_E_CORRUPT;
}

int pushi_read_tail(struct pushi_device *d, struct node_outbox_tail *out, struct base_err *err)
{
    *out = (struct node_outbox_tail){.bound_us = INT64_MAX};
    return pushi_read_outbox(d, NODE_OUTBOX_HEADER, NODE_OUTBOX_TAIL, NODE_OUTBOX_TAIL + 1,
                             decode_tail, out, err);
}

static int decode_state(void *out, int64_t position, struct base_slice data)
{
    struct pushi_state *state = out;
    struct base_reader in = base_reader(data);
    (void)position;
    if (!node_outbox_get_numbers(&in, state, offsetof(struct pushi_state, receipt)) ||
        state->version != STATE_VERSION)
        return BASE_E_CORRUPT;

    if (!base_reader_left(&in)) { /* Release 0.5.0 has saved it. */
        const int64_t raised_us = state->calendar.raised.ts_max_us;
        const int64_t lowered_us = state->calendar.lowered.ts_max_us;
        state->has_freed = state->freed_upto_us != 0;
        state->last_sent_us = state->last_success_us;
        state->deletions_start = state->deletions_end = state->acked > 0; /* it has retained none */
        state->unrecorded_upto_us = raised_us > lowered_us ? raised_us : lowered_us;
        return BASE_OK;
    }

    in = base_reader(data);
    return node_outbox_get_numbers(&in, state, sizeof *state) ? BASE_OK : BASE_E_CORRUPT;
}

static int read_state(struct pushi_device *d, struct pushi_state *out, struct base_err *err)
{
    *out = (struct pushi_state){.version = STATE_VERSION,
                                .limit_bytes = NODE_OUTBOX_LIMIT_DEFAULT,
                                .needs_copy = true,
                                .copy_clocks = node_read_clocks(d->node)};
    return pushi_read_outbox(d, NODE_OUTBOX_HEADER, PUSHI_ROW_STATE, PUSHI_ROW_STATE + 1,
                             decode_state, out, err);
}

bool pushi_get_change(struct base_reader *in, struct pushi_change *out)
{
    struct model_mutation m;
    if (!model_mutation_decode(in, &m) || !model_mutation_check(&m))
        return false;

    *out = (struct pushi_change){.pkey = m.pkey,
                                 .row = m.static_row,
                                 .is_backfill = model_uuid_is_zero(m.table_id),
                                 .is_new = base_uuid_equal(m.table_id, NODE_OUTBOX_NEW_ROW_ID)};
    return out->row.len || (m.row_count && model_mutation_next_row(&m.rows, &out->ckey, &out->row));
}

int64_t pushi_hash_keys(struct base_slice pkey, struct base_slice ckey)
{
    const uint64_t hash = base_checksum(pkey.data, pkey.len);
    return (int64_t)((ckey.len ? base_checksum_seeded(ckey.data, ckey.len, hash) : hash) >> 5);
}

bool pushi_decode_reject(struct base_slice data, struct base_slice *reason,
                         struct pushi_change *change)
{
    struct base_reader in = base_reader(data);
    return base_get_bytes(&in, reason) && pushi_get_change(&in, change);
}

/* The visitor of pushi_scan_table(), and the partition that it has seen last. */
struct scan {
    int (*visit)(void *ctx, const struct model_live_row *row);
    void *ctx;
    struct base_buf *position;
};

/* Visits the rows of `cmd`. Returns PUSHI_STOP if the visitor does. */
static int visit_rows(struct pushi_device *d, struct model_read *cmd, const struct scan *scan,
                      struct base_err *err)
{
    struct base_buf *position = scan->position;
    struct node_read *read;
    BASE_TRY(open_read(d, d->table, cmd, &read, err));

    struct model_live_row row;
    int rc;
    while ((rc = node_read_next(read, &row, err)) == BASE_OK && row.pkey.len) {
        if (base_slice_equal(row.pkey, base_buf_view(position)))
            row.static_row.len = 0;
        rc = scan->visit(scan->ctx, &row);

        base_buf_reset(position);
        base_buf_add_slice(position, row.pkey);
        if (rc == PUSHI_STOP)
            base_buf_add_slice(position, row.ckey);
        if (base_buf_end(position) != BASE_OK)
            rc = base_err_no_memory(err, "scan");
        if (rc != BASE_OK)
            break;
    }

    close_read(d, read);
    return rc;
}

/* Visits the rest of the partition in which the last scan stopped, and then the later ones. */
static int scan_from(struct pushi_device *d, struct base_buf *start, int64_t now_s,
                     const struct scan *scan, struct base_err *err)
{
    const struct base_slice pkey = base_slice(start->data, model_pkey_len(base_buf_view(start)));
    struct model_read cmd = MODEL_READ_INIT;
    cmd.now_s = now_s;
    scan->position->len = pkey.len;

    if (start->len > pkey.len) {
        const struct model_range rest = {.lo = {start->data + pkey.len, start->len - pkey.len}};
        if (!pkey.len || !model_ckey_is_valid(rest.lo, true))
            return node_outbox_report_corrupt(d->outbox, err);

        start->data[start->len - 1] = MODEL_KEY_AFTER;
        cmd.pkey = pkey;
        cmd.slices = (struct model_slices){&rest, 1};
        BASE_TRY(visit_rows(d, &cmd, scan, err));
    }

    base_buf_reset(start);
    if (scan->position->len &&
        model_pkey_put_after(base_buf_view(scan->position), start) != BASE_OK)
        return base_err_no_memory(err, "scan");
    cmd.pkey = (struct base_slice){0};
    cmd.start_pkey = base_buf_view(start);
    cmd.slices = model_slices_all;
    return visit_rows(d, &cmd, scan, err);
}

int pushi_scan_table(struct pushi_device *d, struct base_buf *position, int64_t now_s,
                     int (*visit)(void *ctx, const struct model_live_row *row), void *ctx,
                     struct base_err *err)
{
    BASE_AUTO_BUF(start, SIZE_MAX / 2);
    int rc = base_err_explain(err, base_buf_put_slice(&start, base_buf_view(position)), "scan");
    if (rc == BASE_OK)
        rc = scan_from(d, &start, now_s, &(struct scan){visit, ctx, position}, err);

    if (rc == BASE_OK)
        base_buf_reset(position);
    return rc == PUSHI_STOP ? BASE_OK : rc;
}

/* Writing. */

void pushi_add_row(struct pushi_device *d, enum node_outbox_part part, int64_t position,
                   struct base_slice data)
{
    base_buf_record(&d->writes, node_outbox_put_row(&d->writes, d->outbox, part, position, data,
                                                    node_table_timestamp(d->node, d->outbox->id)));
    d->write_count++;
}

void pushi_add_deletion(struct pushi_device *d, enum node_outbox_part part, int64_t from,
                        int64_t to)
{
    struct node_outbox_span span;
    node_outbox_span_init(&span, d->outbox, part, from, to);
    const struct model_range_deletion range = {
        span.range.lo,
        span.range.hi,
        {node_table_timestamp(d->node, d->outbox->id), NODE_OUTBOX_FREED_S}};

    base_buf_record(&d->writes, model_mutation_put(&d->writes, d->outbox->id, span.cmd.pkey,
                                                   MODEL_DELETION_NONE, (struct base_slice){0},
                                                   &range, 1, NULL, 0));
    d->write_count++;
}

void pushi_add_numbers(struct pushi_device *d, enum node_outbox_part part, int64_t position,
                       const void *numbers, size_t size)
{
    uint8_t bytes[sizeof(struct pushi_state) / sizeof(int64_t) * BASE_VARINT_LEN_MAX];
    struct base_buf data = base_buf_fixed(bytes, sizeof bytes);
    node_outbox_put_numbers(&data, numbers, size);
    pushi_add_row(d, part, position, base_buf_view(&data));
}

static int report_rival(struct base_err *err)
{
    return base_err_set(err, BASE_E_BUSY, "another process is pushing the table; try again later");
}

/* Returns the value for node_outbox_gate.settled. */
static int64_t get_settled_end(const struct pushi_state *state)
{
    return state->rejected_rows || state->needs_copy || state->needs_resend ? -1 : state->acked;
}

static int commit_state(struct pushi_device *d, const struct pushi_state *next,
                        struct base_err *err)
{
    struct pushi_state stored;
    if (d->isolation == NODE_ISOLATION_NONE)
        d->isolation = NODE_ISOLATION_TRANSACTION;
    BASE_TRY(node_txn_begin(d->session, err));
    BASE_TRY(read_state(d, &stored, err));
    if (stored.serial != d->state.serial)
        return report_rival(err);

    const struct node_outbox_gate gate = {
        next->acked, next->acked + next->limit_bytes - next->rejected_bytes, get_settled_end(next)};
    pushi_add_numbers(d, NODE_OUTBOX_HEADER, NODE_OUTBOX_GATE, &gate, sizeof gate);
    pushi_add_numbers(d, NODE_OUTBOX_HEADER, PUSHI_ROW_STATE, next, sizeof *next);
    BASE_TRY(base_err_explain(err, base_buf_end(&d->writes), "save the progress"));

    const struct model_write spec = {.mutations = base_buf_view(&d->writes),
                                     .mutation_count = d->write_count,
                                     .keeps_timestamps = true};
    BASE_TRY(node_write_rows(d->session, d->outbox, &spec, NODE_WRITE_GIVEN_TIMESTAMP, err));
    const int rc = node_txn_apply(d->session, err);
    return rc == BASE_E_CONFLICT ? report_rival(err) : rc;
}

int pushi_save(struct pushi_device *d, const struct pushi_state *next, struct base_err *err)
{
    struct pushi_state saved = *next;
    saved.serial = d->state.serial + 1;

    const int rc = commit_state(d, &saved, err);
    if (rc == BASE_OK)
        d->state = saved;
    pushi_abandon(d);
    return rc;
}

void pushi_abandon(struct pushi_device *d)
{
    node_txn_end(d->session);
    d->isolation = NODE_ISOLATION_NONE;
    base_buf_reset(&d->writes);
    d->write_count = 0;
}

bool pushi_compact(struct pushi_device *d, const struct model_table *table)
{
    char name[2 * MODEL_NAME_LEN_MAX + 2];
    const char *args[] = {name};
    snprintf(name, sizeof name, "%.*s.%.*s", BASE_SLICE_ARG(table->keyspace),
             BASE_SLICE_ARG(table->name));

    struct base_err err = {0};
    BASE_AUTO_BUF(output, SIZE_MAX / 2);
    int rc = d->node->features->run_admin(d->node, d->session, "flush", args, 1, &output, &err);
    if (rc == BASE_OK)
        rc = d->node->features->run_admin(d->node, d->session, "compact", args, 1, &output, &err);
    return rc == BASE_OK;
}

/* Opening. */

static enum node_isolation choose_isolation(void *device)
{
    return ((struct pushi_device *)device)->isolation;
}

static uint64_t get_busy_timeout_ns(void *device)
{
    (void)device;
    return LOCK_TIMEOUT_NS;
}

static bool is_interrupted(void *caller)
{
    return node_interrupted(caller);
}

/* Finds the table and its outbox in the current schema, and loads the state. */
static int bind_table(struct pushi_device *d, struct base_uuid id, struct base_err *err)
{
    model_schema_release(d->schema);
    d->schema = node_schema(d->node);
    d->table = model_schema_table_by_id(d->schema, id);
    d->outbox = model_table_get_outbox(d->schema, d->table);

    if (!d->table)
        return base_err_set(err, BASE_E_NOTFOUND, "the table was dropped");
    return d->outbox ? read_state(d, &d->state, err) : BASE_OK;
}

int pushi_device_open(struct pushi_device *d, struct node_session *caller, struct base_uuid id,
                      struct base_err *err)
{
    /* The other callbacks serve only clusters. */
    static const struct node_tracker tracker = {.choose_isolation = choose_isolation,
                                                .get_busy_timeout_ns = get_busy_timeout_ns};
    *d = (struct pushi_device){.node = node_session_node(caller)};
    base_buf_init(&d->writes, SIZE_MAX / 2);
    if (!node_is_standalone(d->node))
        return base_err_set(err, BASE_E_INVALID,
                            "only an embedded store can push, and this table is in a cluster; use "
                            "`ringlet copy`");

    BASE_TRY(node_session_new(d->node, &d->session, err));
    node_session_set_tracker(d->session, &tracker, d);
    node_session_on_interrupt(d->session, is_interrupted, caller);
    return bind_table(d, id, err);
}

void pushi_device_close(struct pushi_device *d)
{
    node_read_free(d->read);
    node_session_free(d->session);
    model_schema_release(d->schema);
    base_buf_fini(&d->writes);
}

/* Adding and removing an outbox. */

struct link {
    struct base_uuid table_id;
    struct base_slice outbox_name; /* empty to remove the link */
    bool awaits_copy;
};

/* Implements node_ddl_fn. */
static int build_link(struct node_session *session, struct base_arena *arena,
                      const struct model_schema *schema, void *ctx, struct model_change *change,
                      bool *nothing, struct base_err *err)
{
    const struct link *link = ctx;
    const struct model_table *table = model_schema_table_by_id(schema, link->table_id);
    (void)session;
    if ((*nothing = !table))
        return BASE_OK;

    struct model_table *copy = node_begin_alter(arena, schema, table, change);
    return copy && model_link_outbox(arena, table->id, link->outbox_name, link->awaits_copy,
                                     &copy->options.extensions) == BASE_OK
               ? BASE_OK
               : base_err_no_memory(err, NULL);
}

/* Runs `command` on a table of the device's keyspace. Names of tables need no escaping. */
static int run_ddl(struct pushi_device *d, const char *command, struct base_slice name,
                   const char *rest, struct base_err *err)
{
    char text[1024], output[1024];
    struct base_buf result = base_buf_fixed(output, sizeof output);
    snprintf(text, sizeof text, "%s \"%.*s\".\"%.*s\" %s", command,
             BASE_SLICE_ARG(d->table->keyspace), BASE_SLICE_ARG(name), rest);
    return node_cql(d->session, base_slice_str(text), &result, err);
}

int pushi_device_add_outbox(struct pushi_device *d, struct base_err *err)
{
    const struct base_uuid id = d->table->id;
    char text[sizeof MODEL_OUTBOX_PREFIX + 2 * sizeof id.bytes] = MODEL_OUTBOX_PREFIX;
    base_hex_print(base_slice(id.bytes, sizeof id.bytes), text + strlen(MODEL_OUTBOX_PREFIX));
    struct link link = {id, base_slice(text, sizeof text - 1), true};

    /* A crash in push_forget() may have left an outbox. */
    if (model_schema_table(d->schema, d->table->keyspace, link.outbox_name))
        BASE_TRY(run_ddl(d, "DROP TABLE IF EXISTS", link.outbox_name, "", err));
    BASE_TRY(run_ddl(
        d, "CREATE TABLE IF NOT EXISTS", link.outbox_name,
        MODEL_OUTBOX_COLUMNS " WITH gc_grace_seconds = 0 AND allow_auto_snapshot = false", err));
    BASE_TRY(node_run_ddl(d->session, build_link, &link, err));

    BASE_TRY(bind_table(d, id, err));
    return d->outbox ? BASE_OK : report_rival(err);
}

int pushi_device_end_copy(struct pushi_device *d, struct base_err *err)
{
    struct link link = {d->table->id, d->outbox->name, false};
    return model_table_awaits_copy(d->table) ? node_run_ddl(d->session, build_link, &link, err)
                                             : BASE_OK;
}

/* The names are the extensions of an empty table, which has the shape of an outbox so that copies
 * omit it. Each maps to the ID of its table, and to a receipt in hexadecimal. */
struct name_record {
    const struct model_table *table;
    struct node_cql_name name;
    char text[128];
};

/* Returns the text that is recorded for the name of `table`, or an empty slice. */
static struct base_slice get_name_record(const struct model_schema *schema,
                                         const struct model_table *table)
{
    const struct model_table *names =
        model_schema_table(schema, table->keyspace, BASE_SLICE_LIT(NAMES_TABLE));
    const struct node_cql_name name = push_get_target_name(table);
    return names ? model_options_get(&names->options.extensions, name.text)
                 : (struct base_slice){0};
}

bool pushi_is_replacement(const struct pushi_device *d)
{
    const struct base_slice text = get_name_record(d->schema, d->table);
    struct base_uuid id;
    return text.len >= ID_LEN && base_uuid_parse(base_slice(text.data, ID_LEN), &id) &&
           !base_uuid_equal(id, d->table->id);
}

struct push_receipt pushi_get_former_receipt(const struct pushi_device *d)
{
    const struct base_slice record = get_name_record(d->schema, d->table);
    char text[128];
    snprintf(text, sizeof text, "%.*s", BASE_SLICE_ARG(record));

    /* Fifteen digits cannot exceed NODE_OUTBOX_NUMBER_MAX. */
    uint64_t numbers[3] = {0};
    (void)sscanf(text, "%*s %15" SCNx64 " %15" SCNx64 " %15" SCNx64, &numbers[0], &numbers[1],
                 &numbers[2]);
    return (struct push_receipt){(int64_t)numbers[0], (int64_t)numbers[1], (int64_t)numbers[2]};
}

/* Implements node_ddl_fn. */
static int build_name(struct node_session *session, struct base_arena *arena,
                      const struct model_schema *schema, void *ctx, struct model_change *change,
                      bool *nothing, struct base_err *err)
{
    const struct name_record *record = ctx;
    const struct model_table *names =
        model_schema_table(schema, record->table->keyspace, BASE_SLICE_LIT(NAMES_TABLE));
    (void)session;
    if ((*nothing = !names))
        return BASE_OK;

    struct model_table *copy = node_begin_alter(arena, schema, names, change);
    if (!copy ||
        model_options_set(arena, &copy->options.extensions, base_slice_str(record->name.text),
                          base_slice_str(record->text)) != BASE_OK)
        return base_err_no_memory(err, NULL);
    return BASE_OK;
}

int pushi_record_name(struct pushi_device *d, struct base_uuid id, struct push_receipt receipt,
                      struct base_err *err)
{
    struct name_record record = {d->table, push_get_target_name(d->table), ""};
    base_uuid_print(id, record.text);
    snprintf(record.text + ID_LEN, sizeof record.text - ID_LEN, " %" PRIx64 " %" PRIx64 " %" PRIx64,
             (uint64_t)receipt.generation, (uint64_t)receipt.issuer, (uint64_t)receipt.sequence);
    if (base_slice_equal(get_name_record(d->schema, d->table), base_slice_str(record.text)))
        return BASE_OK;

    BASE_TRY(run_ddl(d, "CREATE TABLE IF NOT EXISTS", BASE_SLICE_LIT(NAMES_TABLE),
                     MODEL_OUTBOX_COLUMNS, err));
    return node_run_ddl(d->session, build_name, &record, err);
}

/* Records the name of a table whose outbox is about to be removed. Without the outbox's dates, its
 * rows would be sent with new ones, like those of a replacement. After an adoption, they may be
 * rows that the cluster has erased. */
static int record_forgotten_name(struct pushi_device *d, struct base_err *err)
{
    if (d->state.date_count || d->state.unrecorded_upto_us || d->state.adopted_us)
        return pushi_record_name(d, (struct base_uuid){{0}}, d->state.receipt, err);
    if (!d->state.needs_copy)
        return pushi_record_name(d, d->table->id, d->state.receipt, err);
    return BASE_OK;
}

int push_forget(struct node_session *session, const struct model_table *table, struct base_err *err)
{
    struct pushi_device d;
    BASE_TRY(node_prepare_write(session, err));
    int rc = pushi_device_open(&d, session, table->id, err);

    if (d.outbox) { /* even if it is corrupt */
        base_err_clear(err);
        rc = record_forgotten_name(&d, err);
        if (rc == BASE_OK)
            rc = node_run_ddl(d.session, build_link, &(struct link){.table_id = table->id}, err);
        if (rc == BASE_OK)
            rc = run_ddl(&d, "DROP TABLE IF EXISTS", d.outbox->name, "", err);
    } else if (rc == BASE_OK) {
        rc = base_err_set(err, BASE_E_NOTFOUND, "%.*s.%.*s is not being pushed",
                          BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
    }

    pushi_device_close(&d);
    return rc;
}

/* Status. */

int push_check_sent(struct node_session *session, const struct model_table *table,
                    struct base_err *err)
{
    struct pushi_device d;
    struct node_outbox_tail tail;
    int rc = pushi_device_open(&d, session, table->id, err);
    if (rc == BASE_OK && d.outbox && (rc = pushi_read_tail(&d, &tail, err)) == BASE_OK &&
        (tail.end != get_settled_end(&d.state) || node_txn_writes_table(session, table->id)))
        rc = node_outbox_report_unsent(table, err);

    pushi_device_close(&d);
    return rc;
}

/* The arguments of push_list_tables() or push_list_rejects(), and the table that is being
 * listed. */
struct listing {
    int (*visit_status)(void *ctx, const struct push_status *status);
    int (*visit_reject)(void *ctx, const struct push_reject *reject);
    void *ctx;
    struct pushi_device device;
};

static int report_status(struct listing *l, struct base_err *err)
{
    struct pushi_device *d = &l->device;
    const struct pushi_state *state = &d->state;
    struct node_outbox_tail tail;
    BASE_AUTO_BUF(target, SIZE_MAX / 2);
    BASE_AUTO_BUF(error, SIZE_MAX / 2);

    int rc = pushi_read_tail(d, &tail, err);
    if (rc == BASE_OK)
        rc = pushi_read_header(d, PUSHI_ROW_TARGET, &target, err);
    if (rc == BASE_OK)
        rc = pushi_read_header(d, PUSHI_ROW_ERROR, &error, err);

    const struct push_status status = {
        .table = d->table,
        .target = base_buf_view(&target),
        .is_copying = state->needs_copy || state->needs_resend,
        .backlog_rows = (uint64_t)(tail.row_count - state->acked_rows),
        .backlog_bytes = (uint64_t)(tail.end - state->acked + state->rejected_bytes),
        .backlog_limit_bytes = (uint64_t)state->limit_bytes,
        .rejected_rows = (uint64_t)state->rejected_rows,
        .sent_rows = (uint64_t)state->sent_rows,
        .expired_rows = (uint64_t)state->expired_rows,
        .last_success_us = state->last_success_us,
        .last_error = base_buf_view(&error)};
    if (rc == BASE_OK)
        rc = l->visit_status(l->ctx, &status);

    return rc;
}

static int report_reject(void *listing, int64_t position, struct base_slice data)
{
    const struct listing *l = listing;
    struct pushi_change change;
    struct base_slice reason;
    (void)position;
    if (!pushi_decode_reject(data, &reason, &change))
        return BASE_E_CORRUPT;

    return l->visit_reject(
        l->ctx, &(struct push_reject){l->device.table, change.pkey, change.ckey, reason});
}

static int list_pushed_tables(struct node_session *session, struct listing *l, struct base_err *err)
{
    struct pushi_device *d = &l->device;
    struct model_schema *schema = node_schema(node_session_node(session));
    int rc = BASE_OK;

    for (size_t i = 0; rc == BASE_OK && i < schema->table_count; i++) {
        if (!model_table_get_outbox(schema, schema->tables_by_id[i]))
            continue;

        rc = pushi_device_open(d, session, schema->tables_by_id[i]->id, err);
        if (rc == BASE_OK && d->outbox)
            rc = l->visit_status ? report_status(l, err)
                                 : pushi_read_outbox(d, NODE_OUTBOX_REJECTS, 0, INT64_MAX,
                                                     report_reject, l, err);
        pushi_device_close(d);
    }

    model_schema_release(schema);
    return rc;
}

int push_list_tables(struct node_session *session,
                     int (*visit)(void *ctx, const struct push_status *status), void *ctx,
                     struct base_err *err)
{
    return list_pushed_tables(session, &(struct listing){.visit_status = visit, .ctx = ctx}, err);
}

int push_list_rejects(struct node_session *session,
                      int (*visit)(void *ctx, const struct push_reject *reject), void *ctx,
                      struct base_err *err)
{
    return list_pushed_tables(session, &(struct listing){.visit_reject = visit, .ctx = ctx}, err);
}
