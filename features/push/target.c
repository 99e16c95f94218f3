/* The cluster to which a device pushes (target.h). The rows get the column IDs of the cluster's
 * table, and then travel as a batch (batch.h) or, if the server does not understand that, as
 * CQL. */
#include <stdio.h>
#include <stdlib.h>

#include "base/checksum.h"
#include "features/backup/backup.h"
#include "features/push/batch.h"
#include "features/push/target_private.h"
#include "model/row/mutation.h"
#include "model/type/type.h"
#include "node/outbox/outbox.h"
#include "node/query/keyspace.h"

#define BUFFER_LEN_MAX (SIZE_MAX / 2)
#define LARGE_BATCH_BYTES (64 << 10)

/* Replaces *text with a copy that belongs to the target. Returns false if memory is exhausted. */
static bool keep_string(struct push_target *t, const char **text)
{
    return !*text || (*text = base_arena_strdup(&t->strings, base_slice_str(*text))) != NULL;
}

static int init_target(struct push_target *t, const struct push_target_config *config,
                       struct base_err *err)
{
    BASE_TRY(node_location_parse_with_keyspace(base_slice_str(config->url), &t->location,
                                               t->keyspace, err));
    if (t->location.protocol != NODE_PROTOCOL_NATIVE)
        return base_err_set(err, BASE_E_INVALID,
                            "the target must be the CQL port of a cluster: "
                            "cassandra://[USER@]HOST[:PORT],…[/KEYSPACE]");

    t->consistency = config->consistency;
    t->compare_tables = config->compare_tables;
    t->location.tls |= config->requires_tls || config->ca || config->certificate || config->key;
    t->pipeline = (struct driver_pipeline){
        .location = &t->location,
        .credentials = {config->password_file, config->ca, config->certificate, config->key, true},
        .is_interrupted = config->is_interrupted,
        .ctx = config->ctx};

    char description[sizeof t->location.url + sizeof t->keyspace];
    snprintf(description, sizeof description, "%.*s%s%s", (int)strcspn(t->location.url, "?"),
             t->location.url, t->keyspace[0] ? "/" : "", t->keyspace);
    t->description = description;

    struct node_credentials *c = &t->pipeline.credentials;
    return keep_string(t, &t->description) && keep_string(t, &c->secret_file) &&
                   keep_string(t, &c->ca) && keep_string(t, &c->certificate) &&
                   keep_string(t, &c->key)
               ? BASE_OK
               : base_err_no_memory(err, NULL);
}

int push_target_new(const struct push_target_config *config, struct push_target **out,
                    struct base_err *err)
{
    struct push_target *t = *out = calloc(1, sizeof *t);
    if (!t)
        return base_err_no_memory(err, NULL);
    base_arena_init(&t->strings);
    base_arena_init(&t->arena);

    const int rc = init_target(t, config, err);
    if (rc != BASE_OK) {
        push_target_free(t);
        *out = NULL;
    }
    return rc;
}

void push_target_free(struct push_target *t)
{
    if (!t)
        return;
    driver_pipeline_close(&t->pipeline);
    model_schema_release(t->schema);
    base_arena_fini(&t->strings);
    base_arena_fini(&t->arena);
    free(t->column_ids);
    free(t->cells);
    free(t);
}

const char *push_target_describe(const struct push_target *t)
{
    return t->description;
}

/* Translating rows. */

/* Gives a value the default TTL of the target's table, if that is shorter and the value has the
 * device's default, which may be none. Returns true if it does. */
static bool apply_default_ttl(const struct push_target *t, int32_t *ttl, int64_t *expires_s)
{
    const int32_t wanted = t->to->options.default_time_to_live_s;
    if (!wanted || *ttl != t->from->options.default_time_to_live_s || (*ttl && *ttl <= wanted))
        return false;

    const int64_t end_s = driver_pipeline_get_time_us(&t->pipeline) / 1000000 + wanted;
    if (!*ttl || *expires_s > end_s)
        *expires_s = end_s < MODEL_EXPIRES_MAX ? end_s : MODEL_EXPIRES_MAX;
    *ttl = wanted;
    return true;
}

/* Appends the row with the target's column IDs, or nothing if it has only omitted cells. Cells that
 * expire by `dead_s` become tombstones. */
static int map_row(struct push_target *t, struct base_slice encoded, int64_t dead_s,
                   struct base_buf *out)
{
    struct model_row row;
    struct model_cell cell;
    if (!model_row_decode(encoded, &row))
        return BASE_E_CORRUPT;

    if (row.flags & MODEL_ROW_LIVENESS && apply_default_ttl(t, &row.ttl, &row.expires_s))
        row.flags |= MODEL_ROW_LIVENESS_TTL;

    size_t count = 0;
    int more;
    for (struct model_cells it = model_cells_begin(&row);
         (more = model_cells_next(&it, &cell)) > 0;) {
        const struct model_column *column = model_table_column_by_id(t->from, cell.column);
        if (!column || !(cell.column = t->column_ids[column - t->from->columns]))
            continue;
        if (model_cell_is_live(&cell) && apply_default_ttl(t, &cell.ttl, &cell.local_s))
            cell.flags |= MODEL_CELL_EXPIRING;
        if ((cell.flags & MODEL_CELL_EXPIRING) && cell.local_s <= dead_s) {
            cell.flags = MODEL_CELL_DEAD;
            cell.ttl = 0;
            cell.value.len = 0;
        }
        BASE_TRY(base_array_reserve((void **)&t->cells, &t->cell_capacity, count + 1, sizeof cell));
        t->cells[count++] = cell;
    }
    if (more < 0)
        return BASE_E_CORRUPT;
    return backup_load_encode_row(row, t->cells, count, out);
}

/* Appends a mutation of the target's table for each row, and counts them in *count. */
static int map_mutations(struct push_target *t, struct base_slice mutations, struct base_buf *out,
                         size_t *count)
{
    /* CQL has no way to write a value that has expired. */
    const int64_t dead_s =
        t->takes_batches ? -1 : driver_pipeline_get_time_us(&t->pipeline) / 1000000;
    struct base_buf row;
    base_buf_init_in_arena(&row, &t->arena, BUFFER_LEN_MAX);

    for (struct base_reader in = base_reader(mutations); base_reader_left(&in);) {
        struct model_mutation m;
        if (!model_mutation_decode(&in, &m))
            return BASE_E_CORRUPT;

        for (uint64_t i = m.static_row.len ? 0 : 1; i <= m.row_count; i++) {
            struct base_slice ckey = {0}, original = m.static_row;
            if (i > 0 && !model_mutation_next_row(&m.rows, &ckey, &original))
                return BASE_E_CORRUPT;
            BASE_TRY(map_row(t, original, dead_s, &row));
            if (!row.len)
                continue;
            BASE_TRY(node_put_row_change(out, t->to->id, m.pkey, ckey, base_buf_view(&row)));
            ++*count;
        }
    }
    return BASE_OK;
}

/* Sending. */

/* A cluster cannot go back in time without ending the connection or changing its schema version,
 * so a receipt stays valid while this hash of all three does. */
static uint64_t hash_receipt(const struct push_target *t)
{
    const uint64_t seed = base_checksum_seeded(&t->schema_version, sizeof t->schema_version,
                                               t->pipeline.connection_count);
    return base_checksum_seeded(&t->receipt, sizeof t->receipt, seed);
}

static uint64_t *get_honored(struct push_target *t)
{
    return &t->honored[(uint64_t)t->receipt.generation % BASE_COUNT(t->honored)];
}

/* Decodes the next row into t->response. Returns false if it is malformed. */
static bool read_response(struct push_target *t, struct base_reader *rows)
{
    struct cql_value value;
    if (!cql_next_row(rows, &value, 1))
        return false;

    struct base_reader in = base_reader(value.bytes);
    if (!node_outbox_get_numbers(&in, &t->response, sizeof t->response) ||
        t->response.write_us / 1000000 > MODEL_EXPIRES_MAX)
        return false;
    if (t->response.is_lost)
        return true;

    /* Each pass must learn that a table is unreplicated, or is dated ahead. */
    t->receipt = t->response.receipt;
    if (!t->response.is_unreplicated &&
        t->response.write_us / 1000000 <=
            driver_pipeline_get_time_us(&t->pipeline) / 1000000 + CQL_ROWS_AHEAD_MAX_S)
        *get_honored(t) = hash_receipt(t);
    return true;
}

/* Sends mutations of the target's table as one batch. Returns SYNTAX if the server takes only
 * CQL. */
static int send_batch(struct push_target *t, struct base_slice mutations, size_t count,
                      bool *is_row_fault, struct base_err *err)
{
    struct base_buf blob;
    base_buf_init_in_arena(&blob, &t->arena, BUFFER_LEN_MAX);
    int rc = push_batch_encode(t->to, mutations, count, &blob, err);
    if (rc == BASE_OK && blob.len > DRIVER_PIPELINE_REQUEST_BYTES_MAX)
        rc = base_err_set(err, BASE_E_LIMIT, DRIVER_PIPELINE_SIZE_MESSAGE);
    *is_row_fault = rc == BASE_E_LIMIT;
    BASE_TRY(rc);

    uint8_t bytes[2 * sizeof t->receipt];
    struct base_buf receipt = base_buf_fixed(bytes, sizeof bytes);
    node_outbox_put_numbers(&receipt, &t->receipt, sizeof t->receipt);
    base_buf_add(&receipt, "\0",
                 t->has_new_rows && count ? PUSH_REQUEST_NEW_ROWS
                 : t->wants_sample        ? PUSH_REQUEST_SAMPLE
                                          : PUSH_REQUEST_PLAIN);
    struct cql_value values[] = {{CQL_VALUE_SET, base_buf_view(&blob)},
                                 {CQL_VALUE_SET, base_buf_view(&receipt)}};
    const struct cql_query query = {.text = BASE_SLICE_LIT(PUSH_BATCH_REQUEST),
                                    .options = {.consistency = (uint16_t)t->consistency,
                                                .values = values,
                                                .value_count = BASE_COUNT(values),
                                                .serial_consistency = CQL_SERIAL_DEFAULT}};
    struct driver_reply reply;
    rc = driver_pipeline_query(&t->pipeline, &t->arena, &query, &reply, err);

    /* A node refuses a message above its own limit without reading it. If there is another cause,
     * a smaller part of the rows meets it too. */
    *is_row_fault = rc == BASE_E_INVALID && blob.len >= LARGE_BATCH_BYTES;
    BASE_TRY(rc);

    struct base_reader rows = base_reader(reply.result.rows);
    struct cql_value value;
    if (reply.result.column_count != 1 || !cql_next_row(&rows, &value, 1) ||
        (!value.bytes.len && !read_response(t, &rows)))
        return base_err_set(err, BASE_E_CORRUPT, "the server's response to a batch is malformed");

    struct cql_value list;
    if (value.bytes.len && t->faults && cql_next_row(&rows, &list, 1))
        BASE_TRY(base_err_explain(err, base_buf_put_slice(t->faults, list.bytes), "push"));
    *is_row_fault = value.bytes.len > 0;
    return *is_row_fault ? base_err_set(err, BASE_E_INVALID, "%.*s", BASE_SLICE_ARG(value.bytes))
                         : BASE_OK;
}

/* Finds the table. An empty batch then shows how a new connection can write to it, and presents the
 * receipt. */
static int prepare_target(struct push_target *t, bool may_create, struct base_err *err)
{
    BASE_TRY(pushi_target_find_table(t, may_create, err));
    t->takes_batches |= t->probed_connection != t->pipeline.connection_count;
    if (t->takes_batches && *get_honored(t) != hash_receipt(t)) {
        bool is_row_fault;
        const int rc = send_batch(t, (struct base_slice){0}, 0, &is_row_fault, err);
        if (rc != BASE_OK && rc != BASE_E_SYNTAX)
            return rc;
        t->takes_batches = rc == BASE_OK;
        t->probed_connection = t->pipeline.connection_count;
    }

    for (size_t i = 0; !t->takes_batches && i < t->from->column_count; i++) {
        const struct model_column *column = &t->from->columns[i];
        if (column->type->kind == MODEL_TYPE_LIST && model_type_is_multicell(column->type))
            return base_err_set(err, BASE_E_INVALID,
                                "cannot push the unfrozen list %.*s to Apache Cassandra, because a "
                                "repeated write would duplicate its elements; use a frozen list, "
                                "a set or a map",
                                BASE_SLICE_ARG(column->name));
    }
    base_err_clear(err);
    return t->takes_batches ? BASE_OK : pushi_target_check_truncation(t, err);
}

int push_target_begin(struct push_target *t, const struct model_table *table,
                      struct base_slice name, bool may_create, struct push_receipt receipt,
                      bool wants_sample, struct push_contact *out, struct base_err *err)
{
    base_arena_reset(&t->arena);
    t->from = table;
    t->receipt = receipt;
    t->wants_sample = wants_sample;
    t->response = (struct push_response){.receipt = receipt};
    snprintf(t->name, sizeof t->name, "%.*s", BASE_SLICE_ARG(name));

    const size_t first_host = t->pipeline.host;
    int rc = prepare_target(t, may_create, err);
    while (driver_pipeline_fail_over(&t->pipeline, rc, first_host))
        rc = prepare_target(t, may_create, err);
    if (rc != BASE_OK) {
        t->to = NULL;
        return rc;
    }

    t->table_id = t->to->id;
    *out = (struct push_contact){driver_pipeline_get_time_us(&t->pipeline),
                                 t->table_id,
                                 t->response,
                                 t->takes_batches,
                                 t->rejects_duplicates,
                                 t->to->options.gc_grace_s};
    if (out->response.write_us < out->now_us)
        out->response.write_us = out->now_us;

    /* The caller continues only if it has accepted a loss. */
    t->receipt = t->response.receipt;
    t->response.is_lost = false;
    return BASE_OK;
}

/* Checks during a pass that the cluster still has the same table, and that it still matches. */
static int check_target(struct push_target *t, struct base_err *err)
{
    int rc = prepare_target(t, false, err);
    if (rc == BASE_OK && !base_uuid_equal(t->to->id, t->table_id))
        rc = base_err_set(err, BASE_E_STALE, "the cluster's table was replaced during the pass");
    if (rc != BASE_OK)
        t->to = NULL;
    return rc;
}

/* Makes one attempt to send the device's mutations. */
static int send_once(struct push_target *t, struct base_slice mutations, bool *is_refused,
                     struct base_err *err)
{
    BASE_AUTO_BUF(mapped, BUFFER_LEN_MAX);
    size_t count = 0;
    *is_refused = false;
    if (t->faults)
        base_buf_reset(t->faults);

    BASE_TRY(base_err_explain(err, map_mutations(t, mutations, &mapped, &count), "translate rows"));
    return t->takes_batches ? send_batch(t, base_buf_view(&mapped), count, is_refused, err)
                            : driver_pipeline_write(&t->pipeline, t->schema, base_buf_view(&mapped),
                                                    t->consistency, is_refused, t->faults, err);
}

/* Implements push_target_send() for one host. */
static int send_to_host(struct push_target *t, struct base_slice mutations, bool *is_row_fault,
                        struct base_err *err)
{
    *is_row_fault = false;
    base_arena_reset(&t->arena);
    if (!t->to || !driver_pipeline_is_open(&t->pipeline))
        BASE_TRY(check_target(t, err));

    for (bool is_first = true;; is_first = false) {
        struct base_err cause = {0};
        bool is_refused;
        const struct base_uuid version = t->schema_version;
        const int rc = send_once(t, mutations, &is_refused, &cause);
        is_refused |= rc == BASE_OK && t->faults && t->faults->len;

        /* In CQL, the error code of a faulty row also covers changed schemas and causes that all
         * rows have in common. */
        if (!t->takes_batches && (is_refused || rc == BASE_E_STALE)) {
            BASE_TRY(check_target(t, err));
            if (is_first && (!is_refused || !base_uuid_equal(version, t->schema_version)))
                continue;
            BASE_TRY(pushi_target_test_write(t, err));
        }
        *is_row_fault = is_refused;
        if (rc != BASE_OK)
            base_err_copy(err, &cause);
        return rc;
    }
}

int push_target_send(struct push_target *t, struct base_slice mutations, bool *is_row_fault,
                     struct base_buf *faults, struct base_err *err)
{
    const size_t first_host = t->pipeline.host;
    t->faults = faults;
    int rc = send_to_host(t, mutations, is_row_fault, err);
    while (!*is_row_fault && driver_pipeline_fail_over(&t->pipeline, rc, first_host))
        rc = send_to_host(t, mutations, is_row_fault, err);
    t->faults = NULL;

    if (rc == BASE_OK && t->response.is_lost)
        return base_err_set(err, BASE_E_INVALID, PUSH_OTHER_TABLE_MESSAGE);
    return rc;
}

int push_target_send_new(struct push_target *t, struct base_slice mutations, bool *is_row_fault,
                         struct base_buf *faults, struct base_err *err)
{
    t->has_new_rows = true;
    const int rc = push_target_send(t, mutations, is_row_fault, faults, err);
    t->has_new_rows = false;
    return rc;
}

struct push_receipt push_target_get_receipt(const struct push_target *t)
{
    return t->receipt;
}
