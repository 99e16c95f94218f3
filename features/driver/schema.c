/* Builds a schema snapshot for a foreign cluster by parsing the output of DESCRIBE SCHEMA.
 * Unsupported objects are skipped, and node/query/verdicts.h names them.
 *
 * Ids are assigned locally: a table's id is derived from its name, and its columns are numbered.
 * Both are stable across snapshots, because a transaction's buffered writes refer to them.
 *
 * The server cannot tell that a statement was built from an outdated snapshot. Such a statement
 * could encode values with the wrong type, or move a row without one of its columns. The snapshot
 * is therefore used only for a short time after the server has confirmed its schema_version, which
 * acts as a lease. The lease is longer while the server's events (topology.c) can end it early. */
#include <stdio.h>
#include <unistd.h>

#include "base/assert_locked.h"
#include "base/checksum.h"
#include "base/consistency.h"
#include "base/log.h"
#include "cql/cql.h"
#include "cql/ddl/annotation.h"
#include "cql/ddl/foreign.h"
#include "features/driver/driver_private.h"
#include "model/schema/sql_definition.h"
#include "model/type/type.h"

#define LEASE_NS UINT64_C(1000000)
#define LEASE_WITH_EVENTS_NS UINT64_C(1000000000)
#define LOCK_SLEEP_US 200
#define DESCRIBE_TRIES 5
#define DESCRIBE_PAGES_MAX 1000 /* of 500 statements each */
#define DESCRIBE_SIZE_MAX_MIB 256u
#define AGREE_SLEEP_US 50000
#define AGREE_TRIES 200 /* 10 s, as in the Cassandra drivers */

_Static_assert(sizeof(struct base_uuid) == BASE_DIGEST_LEN, "a digest serves as a table id");

/* Derives a table id from the digest of "keyspace.name". */
static struct base_uuid derive_table_id(struct base_slice keyspace, struct base_slice name)
{
    char text[1024];
    struct base_uuid id;
    snprintf(text, sizeof text, "%.*s.%.*s", BASE_SLICE_ARG(keyspace), BASE_SLICE_ARG(name));
    base_digest(text, strlen(text), id.bytes);
    return id;
}

/* Returns true if `after` is `before`, or results from adding and renaming fields of user-defined
 * types in it. Values of `before` then keep their meaning. A field that has moved is no rename. */
static bool is_evolved_type(const struct model_type *before, const struct model_type *after)
{
    const bool is_udt = before->kind == MODEL_TYPE_UDT;
    if (before->kind != after->kind || before->frozen != after->frozen ||
        before->dimension != after->dimension || !base_slice_equal(before->name, after->name) ||
        (is_udt ? before->param_count > after->param_count
                : before->param_count != after->param_count))
        return false;
    for (uint32_t i = 0; i < before->param_count; i++) {
        if (!is_evolved_type(before->params[i], after->params[i]))
            return false;
        if (!is_udt || base_slice_equal(before->field_names[i], after->field_names[i]))
            continue;
        for (uint32_t k = 0; k < after->param_count; k++)
            if (base_slice_equal(before->field_names[i], after->field_names[k]))
                return false;
    }
    return true;
}

/* Returns true if `column` can keep the id of `old`. Only a non-key column's type may evolve. */
static bool is_same_column(const struct model_column *old, const struct model_column *column)
{
    if (old->kind != column->kind || old->position != column->position ||
        old->descending != column->descending)
        return false;
    return !model_column_is_key(column) ? is_evolved_type(old->type, column->type)
                                        : model_type_equal(old->type, column->type);
}

/* Gives a table and its unchanged columns the ids that they had in the snapshot `before`. The
 * columns of a view keep the ids of its base table. A table whose primary key has changed gets a
 * new id. In a table with an SQL definition, the ids follow the order of the statement. */
static int reuse_previous_ids(const struct model_schema *before, struct base_arena *arena,
                              struct model_change *change)
{
    const struct model_table *old = before && change->kind == MODEL_CHANGE_TABLE_CREATE
                                        ? model_schema_table(before, change->keyspace, change->name)
                                        : NULL;
    if (!old)
        return BASE_OK;

    const struct model_table *parsed_table = change->table_new;
    struct model_table *table = base_arena_alloc(arena, sizeof *table);
    struct model_column *columns =
        base_arena_alloc(arena, parsed_table->column_count * sizeof *columns);
    if (!table || !columns)
        return BASE_E_NOMEM;

    bool same_key = parsed_table->partition_key_count == old->partition_key_count &&
                    parsed_table->clustering_count == old->clustering_count;
    *table = *parsed_table;
    table->columns = columns;
    table->id = old->id;
    if (!parsed_table->view)
        table->next_column_id = old->next_column_id;

    const bool keeps_order = !parsed_table->view && model_table_has_column_order(parsed_table);
    uint32_t last_id = 0;
    for (size_t n = 0; n < parsed_table->column_count; n++) {
        size_t i = keeps_order ? 0 : n;
        while (keeps_order && parsed_table->columns[i].id != n + 1)
            i++;
        const struct model_column *old_column =
            model_table_column(old, parsed_table->columns[i].name);
        columns[i] = parsed_table->columns[i];
        const bool same = old_column && is_same_column(old_column, &columns[i]);
        if (!parsed_table->view)
            last_id = columns[i].id = same && (!keeps_order || old_column->id > last_id)
                                          ? old_column->id
                                          : table->next_column_id++;
        same_key = same_key && (same || !model_column_is_key(&columns[i]));
    }

    if (!same_key)
        base_digest(old->id.bytes, sizeof old->id.bytes, table->id.bytes);
    change->table_new = table;
    return BASE_OK;
}

/* Moves the comments and labels at the start of *script into the change that creates their
 * object. */
static void take_annotations(struct base_arena *arena, struct base_slice *script,
                             struct model_change *change)
{
    struct cql_statement *statement;
    struct base_err ignored = {0}; /* The caller parses a faulty statement again. */
    size_t len;
    while ((len = cql_split(*script)) > 0 &&
           cql_parse(arena, base_slice(script->data, len), &statement, &ignored) == BASE_OK &&
           cql_annotate_new_object(statement, change))
        *script = base_slice(script->data + len, script->len - len);
}

/* What a snapshot is built from, besides its statements. Both may be NULL. */
struct history {
    const struct model_schema *before;
    const struct driveri_dropped_column *dropped;
};

/* Applies one statement to *schema, replacing it with the new snapshot. Consumes the object's
 * annotations from *rest, which holds the statements after `text`. */
static int apply_create_statement(struct history history, struct model_schema **schema,
                                  struct base_arena *arena, struct base_slice keyspace,
                                  struct base_uuid id, struct base_slice text,
                                  struct base_slice *rest, struct base_err *err)
{
    struct cql_statement *statement;
    struct cql_ddl ddl;
    struct cql_removed_options removed;
    struct model_schema *after;
    const struct cql_context context = {.schema = *schema, .new_id = id, .keyspace = keyspace};
    BASE_TRY(cql_parse(arena, text, &statement, err));
    BASE_TRY(cql_analyze_foreign_ddl(arena, statement, &context, &ddl, &removed, err));
    if (ddl.nothing)
        return BASE_OK;
    take_annotations(arena, rest, &ddl.change);

    struct base_buf checks;
    base_buf_init_in_arena(&checks, arena, NODE_CHANGE_SIZE_MAX);
    if ((ddl.change.kind == MODEL_CHANGE_TABLE_CREATE &&
         driveri_unpack_definition(arena, history.dropped, &ddl.change.table_new, &checks)) ||
        reuse_previous_ids(history.before, arena, &ddl.change) != BASE_OK)
        return base_err_no_memory(err, "load the schema");
    BASE_TRY(model_schema_apply(*schema, &ddl.change, &after, err));
    model_schema_release(*schema);
    *schema = after;

    /* A constraint that no longer fits its column is omitted, as one of a dropped column is. */
    for (struct base_slice left = base_buf_view(&checks); left.len;) {
        const struct base_slice one = base_slice(left.data, cql_split(left));
        left = base_slice(left.data + one.len, left.len - one.len);
        if (apply_create_statement(history, schema, arena, keyspace, id, one,
                                   &(struct base_slice){0}, &(struct base_err){0}) == BASE_E_NOMEM)
            return base_err_no_memory(err, "load the schema");
    }
    return BASE_OK;
}

int driver_schema_add_object(struct model_schema **schema, struct base_slice keyspace,
                             struct base_uuid id, struct base_slice text, struct base_err *err)
{
    BASE_AUTO_ARENA(arena);
    struct base_slice rest = {0};
    return apply_create_statement((struct history){0}, schema, &arena, keyspace, id,
                                  base_slice(text.data, cql_split(text)), &rest, err);
}

/* Applies one row of DESCRIBE, which may hold several statements: a table and then its indexes.
 * Statements that fail are logged and skipped; only NOMEM is returned. */
static int apply_describe_row(struct node *node, struct history history,
                              struct model_schema **schema, const struct cql_value *cells)
{
    struct base_slice rest = cql_unwrap_compact_table(cells[3].bytes);
    int rc = BASE_OK;
    for (size_t n; rc != BASE_E_NOMEM && rest.len && (n = cql_split(rest)) > 0;) {
        const struct base_slice text = base_slice(rest.data, n);
        rest = base_slice(rest.data + n, rest.len - n);

        struct base_arena arena;
        struct base_err err = {0};
        base_arena_init(&arena);
        rc = apply_create_statement(history, schema, &arena, cells[0].bytes,
                                    derive_table_id(cells[0].bytes, cells[2].bytes), text, &rest,
                                    &err);

        if (rc != BASE_OK)
            base_logf(node->log, BASE_LOG_INFO,
                      "%s: skipped %.*s %.*s.%.*s while loading the schema: %s", node->dir,
                      BASE_SLICE_ARG(cells[1].bytes), BASE_SLICE_ARG(cells[0].bytes),
                      BASE_SLICE_ARG(cells[2].bytes), err.text);
        base_arena_fini(&arena);
    }
    return rc == BASE_E_NOMEM ? rc : BASE_OK;
}

/* Returns the number of live hosts with the address `name`, or of all live hosts if it is NULL. */
static size_t count_live_hosts(struct driveri_client *f, const char *name)
{
    size_t count = 0;
    pthread_mutex_lock(&f->pool.mutex);
    for (size_t i = 0; i < f->cluster.host_count; i++)
        count +=
            f->cluster.hosts[i].is_up && (!name || strcmp(f->cluster.hosts[i].name, name) == 0);
    pthread_mutex_unlock(&f->pool.mutex);
    return count;
}

/* Implements driveri_run_on_schema_host(). The node that responds becomes the schema host, so
 * that the next query does not go to one that is further behind. While other nodes are up, a node
 * is given up after `failover_ms`, or after the request timeout if that is 0. */
static int run_with_failover(struct driveri_client *f, const struct cql_query *query,
                             int failover_ms, const struct node_session *session,
                             struct base_arena *arena, struct driver_reply *reply,
                             struct base_err *err)
{
    int rc = BASE_E_CLOSED;
    for (int tries = 0; tries < DRIVER_TRIES_MAX; tries++) {
        size_t host = atomic_load(&f->schema_host);
        const bool has_other_host = count_live_hosts(f, NULL) > 1;
        struct driveri_connection_spec wanted = {
            .route = {.has_first = host != DRIVER_NO_HOST, .first = (uint16_t)host},
            .session = session,
            .timeout_ms = has_other_host ? failover_ms : 0};
        rc = driveri_run_on_any_host(f, &wanted, query, "", true, arena, reply, err);
        if (rc == BASE_OK)
            atomic_compare_exchange_strong(&f->schema_host, &host,
                                           wanted.route.tried[wanted.route.tried_count - 1]);
        if (rc != BASE_E_CLOSED && !(rc == BASE_E_TIMEOUT && has_other_host))
            return rc;
    }
    return base_err_wrap(err, BASE_E_UNAVAILABLE, "connection lost");
}

int driveri_run_on_schema_host(struct driveri_client *f, const struct cql_query *query,
                               const struct node_session *session, struct base_arena *arena,
                               struct driver_reply *reply, struct base_err *err)
{
    return run_with_failover(f, query, 0, session, arena, reply, err);
}

/* Other threads may be waiting for this check, among them a writer that must renew its turn. */
int driveri_run_schema_check(struct driveri_client *f, const struct cql_query *query,
                             const struct node_session *session, struct base_arena *arena,
                             struct driver_reply *reply, struct base_err *err)
{
    const int failover_ms = (int)(f->location->speculative_ms + 1) / 2;
    return run_with_failover(f, query, failover_ms, session, arena, reply, err);
}

/* Returns a query for the first page of `text`. */
static struct cql_query make_query(const char *text)
{
    return (struct cql_query){.text = base_slice_str(text),
                              .options = {.consistency = BASE_CL_ONE,
                                          .has_page_size = true,
                                          .page_size = 500,
                                          .serial_consistency = CQL_SERIAL_DEFAULT}};
}

/* Builds a new snapshot from all pages of DESCRIBE SCHEMA, which are allocated in `arena`. The
 * caller releases *out, even after a failure. */
static int read_schema(struct node *node, const struct node_session *session,
                       const struct driveri_dropped_column *dropped, struct base_arena *arena,
                       struct model_schema **out, struct base_err *err)
{
    struct cql_query query = make_query("DESCRIBE SCHEMA");
    struct driver_reply reply;
    int page_count = 0;
    *out = model_schema_new();
    if (!*out)
        return base_err_no_memory(err, "load the schema");

    do {
        if (page_count++ == DESCRIBE_PAGES_MAX || arena->size_bytes > DESCRIBE_SIZE_MAX_MIB << 20)
            return base_err_set(err, BASE_E_LIMIT,
                                "read the schema: the server's DESCRIBE SCHEMA has more than %d "
                                "pages or %u MiB",
                                DESCRIBE_PAGES_MAX, DESCRIBE_SIZE_MAX_MIB);

        const int rc =
            driveri_run_on_schema_host(node->foreign, &query, session, arena, &reply, err);
        if (rc != BASE_OK)
            return base_err_wrap(err, rc,
                                 "read the schema (requires Apache Cassandra 4.0 or later)");

        struct base_reader rows = base_reader(reply.result.rows);
        struct cql_value cells[4];
        while (reply.result.column_count == BASE_COUNT(cells) &&
               cql_next_row(&rows, cells, BASE_COUNT(cells)))
            BASE_TRY(apply_describe_row(node, (struct history){node->schema, dropped}, out, cells));
        query.options.paging_state = reply.result.paging_state;
    } while (reply.result.has_more);
    return BASE_OK;
}

/* Returns the UUID in `cell`, or the zero UUID if it holds none. */
static struct base_uuid uuid_of(const struct cql_value *cell)
{
    struct base_uuid id = {0};
    if (cell->state == CQL_VALUE_SET && cell->bytes.len == sizeof id.bytes)
        memcpy(id.bytes, cell->bytes.data, sizeof id.bytes);
    return id;
}

/* Reads the server's schema version, its time or 0, and its serialized map from table IDs to their
 * last TRUNCATE, which is allocated in `arena`. Returns INVALID if the server has another
 * partitioner, whose rows our token ranges would not cover. */
static int read_version(struct driveri_client *f, const struct node_session *session,
                        struct base_arena *arena, struct base_uuid *version,
                        struct base_slice *truncations, int64_t *time_ms, struct base_err *err)
{
    struct driver_reply reply;
    struct cql_value cells[4] = {0};
    const struct cql_query query =
        make_query("SELECT schema_version, truncated_at, partitioner, toUnixTimestamp(now()) "
                   "FROM system.local");
    int rc = driveri_run_schema_check(f, &query, session, arena, &reply, err);
    struct base_reader rows = base_reader(reply.result.rows);
    const size_t count = reply.result.column_count;
    if (rc == BASE_OK && !(count >= 2 && count <= 4 && cql_next_row(&rows, cells, count)))
        rc = base_err_set(err, BASE_E_CORRUPT, "the server did not report its schema version");

    const struct base_slice partitioner = cells[2].bytes;
    if (partitioner.len && !memmem(partitioner.data, partitioner.len, "Murmur3", strlen("Murmur3")))
        rc = base_err_set(err, BASE_E_INVALID,
                          "the cluster does not use Murmur3Partitioner, which SQL and copies need; "
                          "transfer its tables with COPY in `ringlet shell`");

    *version = uuid_of(&cells[0]);
    *truncations = cells[1].bytes;
    *time_ms = cells[3].bytes.len == 8 ? (int64_t)base_get_be64(cells[3].bytes.data) : 0;
    return rc;
}

/* Returns the entry for a table in the `truncations` of read_version(), or an empty slice. */
static struct base_slice find_truncation(struct base_slice truncations, struct base_slice id)
{
    static const struct model_type map_type = {.kind = MODEL_TYPE_MAP};
    struct model_elements it;
    struct base_slice key, value;
    bool is_null;
    if (truncations.len && model_elements_begin(&it, &map_type, truncations))
        while (it.left > 0 && model_elements_next(&it, &key, &is_null) &&
               model_elements_next(&it, &value, &is_null))
            if (base_slice_equal(key, id))
                return value;
    return (struct base_slice){0};
}

/* Adds a hash of `event` to the `truncated_us` of a table and its views, which are not published
 * yet. The order of the calls does not matter. */
static void add_to_history(const struct model_table *table, struct base_slice event)
{
    for (size_t i = 0; i <= table->view_count; i++) {
        struct model_table *each = (void *)(uintptr_t)(i ? table->views[i - 1] : table);
        each->truncated_us =
            (int64_t)((uint64_t)each->truncated_us + base_checksum(event.data, event.len));
    }
}

/* Sets *rows to all rows of a query of `width` columns, which are allocated in `arena`. */
static int read_rows(struct driveri_client *f, const struct node_session *session,
                     struct base_arena *arena, const char *text, size_t width,
                     struct base_reader *rows, struct base_err *err)
{
    struct cql_query query = make_query(text);
    struct driver_reply reply;
    query.options.has_page_size = false;
    BASE_TRY(driveri_run_on_schema_host(f, &query, session, arena, &reply, err));

    *rows = base_reader(reply.result.column_count == width ? reply.result.rows
                                                           : (struct base_slice){0});
    return BASE_OK;
}

static int read_dropped_columns(struct driveri_client *f, const struct node_session *session,
                                struct base_arena *arena,
                                const struct driveri_dropped_column **list, struct base_err *err)
{
    struct base_reader rows;
    struct cql_value cells[4];
    BASE_TRY(read_rows(f, session, arena,
                       "SELECT keyspace_name, table_name, column_name, dropped_time FROM "
                       "system_schema.dropped_columns",
                       BASE_COUNT(cells), &rows, err));

    while (cql_next_row(&rows, cells, BASE_COUNT(cells))) {
        struct driveri_dropped_column *added = base_arena_alloc(arena, sizeof *added);
        if (!added)
            return base_err_no_memory(err, "load the schema");
        *added = (struct driveri_dropped_column){
            *list, cells[0].bytes, cells[1].bytes, cells[2].bytes,
            cells[3].bytes.len == 8 ? (int64_t)base_get_be64(cells[3].bytes.data) : 0};
        *list = added;
    }
    return BASE_OK;
}

/* DESCRIBE does not show that a table was truncated or created again, or that a column was dropped
 * and added again. This makes each of those events change the table's `truncated_us`, which then
 * has no other meaning, so that node_check_table_intact() notices them. */
static int read_histories(struct driveri_client *f, const struct node_session *session,
                          struct base_arena *arena, const struct model_schema *schema,
                          struct base_slice truncations,
                          const struct driveri_dropped_column *dropped, struct base_err *err)
{
    const struct model_table *table;
    struct base_reader rows;
    struct cql_value cells[3];
    BASE_TRY(read_rows(f, session, arena,
                       "SELECT keyspace_name, table_name, id FROM system_schema.tables",
                       BASE_COUNT(cells), &rows, err));

    while (cql_next_row(&rows, cells, BASE_COUNT(cells))) {
        if (!(table = model_schema_table(schema, cells[0].bytes, cells[1].bytes)))
            continue;
        add_to_history(table, cells[2].bytes);
        add_to_history(table, find_truncation(truncations, cells[2].bytes));
    }

    for (; dropped; dropped = dropped->next)
        if ((table = model_schema_table(schema, dropped->keyspace, dropped->table)))
            add_to_history(table, base_slice(&dropped->dropped_ms, sizeof dropped->dropped_ms));
    return BASE_OK;
}

/* Reads the schema, and starts over if the server rejects a page of DESCRIBE because the schema
 * changed between pages. *out must be NULL, and the caller releases it in any case. */
static int read_schema_with_retries(struct node *node, const struct node_session *session,
                                    const struct driveri_dropped_column *dropped,
                                    struct model_schema **out, struct base_err *err)
{
    int rc = BASE_E_INVALID;
    for (int tries = 0; rc == BASE_E_INVALID && tries < DESCRIBE_TRIES; tries++) {
        struct base_arena arena;
        base_arena_init(&arena);
        model_schema_release(*out);
        rc = read_schema(node, session, dropped, &arena, out, err);
        base_arena_fini(&arena);
    }
    return rc;
}

/* Returns true if the snapshot may be used by a statement that began at `begun_ns`. */
static bool has_lease(struct driveri_client *f, uint64_t begun_ns)
{
    const bool has_events = atomic_load(&f->schema_asked_ms) >= atomic_load(&f->events_reliable_ms);
    return begun_ns <
           atomic_load(&f->schema_polled_ns) + (has_events ? LEASE_WITH_EVENTS_NS : LEASE_NS);
}

/* Reads the server's version, and sets *out to a new snapshot if that differs. The caller releases
 * it in any case. */
static int describe_changed_schema(struct driveri_client *f, const struct node_session *session,
                                   struct base_arena *arena, uint64_t *verified_ns,
                                   struct model_schema **out, struct base_err *err)
{
    struct base_uuid version;
    struct base_slice truncations;
    int64_t time_ms;
    const uint64_t sent_ns = base_clock_mono(f->node->clock).ns;
    BASE_TRY(read_version(f, session, arena, &version, &truncations, &time_ms, err));
    driveri_clock_observe(f, sent_ns, time_ms);
    *verified_ns = base_clock_mono(f->node->clock).ns;

    /* Apache Cassandra keeps its schema version at a TRUNCATE. */
    base_put_be64(version.bytes,
                  base_get_be64(version.bytes) ^ base_checksum(truncations.data, truncations.len));
    if (base_uuid_equal(version, f->version))
        return BASE_OK;

    const struct driveri_dropped_column *dropped = NULL;
    BASE_TRY(read_dropped_columns(f, session, arena, &dropped, err));
    BASE_TRY(read_schema_with_retries(f->node, session, dropped, out, err));
    BASE_TRY(read_histories(f, session, arena, *out, truncations, dropped, err));
    (*out)->epoch = atomic_load(&f->node->schema_epoch) + 1; /* private until it is published */
    f->version = version;
    return BASE_OK;
}

/* Publishes a new snapshot if the server's schema has changed, and renews the lease. */
static int check_schema(struct node *node, const struct node_session *session, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&node->ddl_mutex);

    struct driveri_client *f = node->foreign;
    struct model_schema *schema = NULL;
    BASE_AUTO_ARENA(arena);
    uint64_t verified_ns = 0;

    const uint64_t asked_ms = driveri_now_ms(f);
    const int rc = f->relays
                       ? driveri_fetch_schema(f, session, &arena, &schema, err)
                       : describe_changed_schema(f, session, &arena, &verified_ns, &schema, err);
    if (rc != BASE_OK)
        model_schema_release(schema);

    if (rc == BASE_E_TIMEOUT) /* TIMEOUT would suggest that the statement has been sent */
        return base_err_wrap(err, BASE_E_UNAVAILABLE, "check the schema");
    BASE_TRY(rc);

    if (schema)
        node_schema_publish(node, schema);
    atomic_store(&f->schema_asked_ms, asked_ms);
    atomic_store(&f->schema_polled_ns, verified_ns ? verified_ns : base_clock_mono(node->clock).ns);
    return BASE_OK;
}

/* Calls check_schema(), unless a check has just failed. One statement asks several times, and other
 * threads may be waiting for ddl_mutex. They share the error instead of each waiting for a
 * timeout. */
static int check_schema_once(struct node *node, const struct node_session *session,
                             uint64_t begun_ns, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&node->ddl_mutex);

    struct driveri_client *f = node->foreign;
    if (begun_ns >= f->schema_failed_ns + LEASE_NS) {
        base_err_clear(&f->schema_error);
        const int rc = check_schema(node, session, &f->schema_error);
        if (rc == BASE_OK)
            return rc;
        f->schema_error.code = rc;
        f->schema_failed_ns = rc == BASE_E_INTERRUPTED ? 0 : base_clock_mono(node->clock).ns;
    }
    base_err_copy(err, &f->schema_error);
    return base_err_code(&f->schema_error);
}

int driveri_refresh_schema(struct node *node, const struct node_session *session, bool force,
                           struct base_err *err)
{
    struct driveri_client *f = node->foreign;
    const uint64_t begun_ns = base_clock_mono(node->clock).ns;
    driveri_poll_events(f);

    for (;;) {
        if (BASE_LIKELY(!force && has_lease(f, begun_ns)))
            return BASE_OK;
        if (pthread_mutex_trylock(&node->ddl_mutex) == 0)
            break;
        if (session && node_interrupted(session))
            return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");

        /* Another thread is checking. This one polls, because nothing signals an interrupt. */
        usleep(LOCK_SLEEP_US);
    }

    const int rc = check_schema_once(node, session, begun_ns, err);
    pthread_mutex_unlock(&node->ddl_mutex);
    if (rc == BASE_OK && session)
        driveri_note_response(f);
    return rc;
}

/* Schema agreement. */

/* Sets *out if all live nodes have the same schema version as the node that is queried. */
static int check_agreement(struct driveri_client *f, const struct node_session *session, bool *out,
                           struct base_err *err)
{
    struct base_uuid version;
    BASE_AUTO_ARENA(arena);
    struct driver_reply reply;
    struct cql_value cells[2];
    char name[64];

    struct base_slice truncations;
    int rc = read_version(f, session, &arena, &version, &truncations, &(int64_t){0}, err);
    const struct cql_query query =
        make_query("SELECT rpc_address, schema_version FROM system.peers");
    if (rc == BASE_OK)
        rc = driveri_run_on_schema_host(f, &query, session, &arena, &reply, err);

    *out = rc == BASE_OK;
    struct base_reader rows =
        base_reader(rc == BASE_OK ? reply.result.rows : (struct base_slice){0});
    while (*out && reply.result.column_count == 2 && cql_next_row(&rows, cells, 2))
        *out = base_uuid_equal(uuid_of(&cells[1]), version) ||
               !driver_address_print(cells[0].bytes, name) || !count_live_hosts(f, name);

    return rc;
}

int driveri_refresh_after_ddl(struct node *node, const struct node_session *session,
                              struct base_err *err)
{
    struct driveri_client *f = node->foreign;
    bool done = count_live_hosts(f, NULL) <= 1;
    for (int tries = 0; !done && tries < AGREE_TRIES; tries++) {
        if (tries)
            usleep(AGREE_SLEEP_US);
        BASE_TRY(check_agreement(f, session, &done, err));
    }
    return driveri_refresh_schema(node, session, true, err);
}
