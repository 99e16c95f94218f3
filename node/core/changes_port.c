/* Maps the requests for change logs, and schema changes, to the functions of lsm/cdc/changes.h. */
#include "node/core/changes_port.h"

#include "cql/cql.h"
#include "lsm/cdc/changes.h"
#include "lsm/lsm.h"
#include "model/type/type.h"
#include "replication/cdc/messages.h"

static int put_standalone_members(struct base_buf *out)
{
    static const uint8_t replica_set[] = {1, 0};
    BASE_TRY(repl_log_cluster_put(out, &(struct repl_log_cluster){.member_count = 1}));
    BASE_TRY(repl_log_member_put(out, &(struct repl_log_member){.state = REPL_LOG_MEMBER_ACTIVE}));
    return base_buf_put(out, replica_set, sizeof replica_set);
}

static int put_log(void *out, const struct lsm_change_log *log)
{
    const struct repl_log_info info = {.id = log->id,
                                       .floor = log->floor,
                                       .end = log->end,
                                       .truncated_epoch = log->truncated_epoch,
                                       .raised_epoch = log->raised_epoch,
                                       .is_adopted = log->is_adopted,
                                       .is_incomplete = log->is_incomplete};
    return repl_log_info_put(out, &info);
}

static int put_id(void *out, uint64_t position, struct base_uuid id)
{
    return repl_log_recent_id_put(out, &(struct repl_log_recent_id){position, id});
}

struct page {
    const struct repl_log_request *request;
    struct base_buf *out;
    bool is_empty;
};

static int put_change(void *ctx, const struct lsm_change *change)
{
    static const enum repl_log_change_kind kinds[] = {[LSM_CHANGE_MUTATION] = REPL_LOG_MUTATION,
                                                      [LSM_CHANGE_TRUNCATE] = REPL_LOG_TRUNCATE,
                                                      [LSM_CHANGE_SCHEMA] = REPL_LOG_SCHEMA};
    struct page *page = ctx;
    const bool may_be_large = page->is_empty && page->request->flags & REPL_LOG_READ_LARGE;
    const struct repl_log_change encoded = {
        .kind = kinds[change->kind],
        .id = lsm_change_get_id(change),
        .position = change->position,
        .truncated_epoch = change->truncated_epoch,
        .epoch = change->epoch,
        .is_omitted = change->bytes.len > page->request->size_max && !may_be_large,
        .bytes = change->bytes,
    };
    page->is_empty = false;
    return repl_log_change_put(page->out, &encoded);
}

static int note_first_position(void *ctx, const struct lsm_change *change)
{
    uint64_t *position = ctx;
    if (!*position)
        *position = change->position;
    return BASE_OK;
}

/* Implements REPL_LOG_READ_VERIFY. */
static int verify_position(struct lsm_store *store, const struct lsm_changes_at *at,
                           struct base_err *err)
{
    struct lsm_changes_at before = *at;
    uint64_t found = 0;
    before.position--;
    /* A failure means that the position is not above the floor, or is reported by the read. */
    if (!at->position ||
        lsm_changes_read(store, &before, 1, note_first_position, &found, NULL) != BASE_OK ||
        found == at->position)
        return BASE_OK;
    return base_err_set(err, BASE_E_STALE, "the change log was restored from an older copy");
}

static int export_piece(struct lsm_store *store, const struct lsm_changes_at *at, size_t size_max,
                        struct base_buf *out, struct base_err *err)
{
    const size_t start = out->len;
    uint64_t next = 0;
    BASE_TRY(base_buf_put_le64(out, next));
    BASE_TRY(lsm_changes_export(store, at, size_max, out, &next, err));
    base_put_le64(out->data + start, next);
    return BASE_OK;
}

static int execute(struct lsm_store *store, const struct repl_log_request *request,
                   struct base_buf *out, struct base_err *err)
{
    const struct lsm_changes_at at = {request->table_id, request->log_id, request->position};
    struct page page = {.request = request, .out = out, .is_empty = true};

    switch (request->verb) {
    case REPL_LOG_MEMBERS:
        return put_standalone_members(out);

    case REPL_LOG_LIST:
        /* A consumer stores its results and its cursor, perhaps on other members, and then trims.
         * A trim lists the logs of all members first, so this makes those writes durable. */
        (void)!lsm_sync(store, NULL);
        return lsm_changes_list_logs(store, request->table_id, put_log, out, err);

    case REPL_LOG_READ:
        if (request->flags & REPL_LOG_READ_VERIFY)
            BASE_TRY(verify_position(store, &at, err));
        return lsm_changes_read(store, &at, (size_t)request->size_max, put_change, &page, err);

    case REPL_LOG_RECENT_IDS:
        return lsm_changes_read_recent_ids(store, &at, request->window_ns, put_id, out, err);

    case REPL_LOG_TRIM:
        BASE_TRY(lsm_sync(store, err));
        return lsm_changes_trim(store, &at, request->window_ns, err);

    case REPL_LOG_EXPORT:
        return export_piece(store, &at, (size_t)request->size_max, out, err);

    case REPL_LOG_ADOPT:
        return lsm_changes_adopt(store, request->piece, err);
    }
    return BASE_OK;
}

int nodei_changes_execute(struct lsm_store *store, struct base_slice request, struct base_buf *out,
                          struct base_err *err)
{
    struct repl_log_request decoded;
    struct base_err cause = {0};
    if (!repl_log_request_get(request, &decoded))
        return base_err_set(err, BASE_E_CORRUPT, "the change log request is malformed");
    const int rc = execute(store, &decoded, out, &cause);
    return rc == BASE_OK ? rc : base_err_set(err, rc, "%s", base_err_message(&cause, rc));
}

/* Schema changes. */

static bool contains_type(const struct model_type *type, struct base_slice name)
{
    bool found = type->kind == MODEL_TYPE_UDT && base_slice_equal(type->name, name);
    for (uint32_t i = 0; !found && i < type->param_count; i++)
        found = contains_type(type->params[i], name);
    return found;
}

static bool uses_type(const struct model_table *table, const struct model_user_type *type)
{
    for (size_t i = 0; i < table->column_count; i++)
        if (contains_type(table->columns[i].type, type->name))
            return true;
    return false;
}

/* Appends the statements that create the table's types, the table and its indexes. */
static int describe_table(const struct model_keyspace *keyspace, const struct model_table *table,
                          struct base_buf *out)
{
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < keyspace->type_count; i++)
        if (uses_type(table, &keyspace->types[i]) &&
            (rc = cql_describe_type(&keyspace->types[i], out)) == BASE_OK)
            rc = base_buf_put_str(out, "\n\n");
    if (rc == BASE_OK)
        rc = cql_describe_table(table, out);
    for (size_t i = 0; rc == BASE_OK && i < table->index_count; i++)
        if ((rc = base_buf_put_str(out, "\n\n")) == BASE_OK)
            rc = cql_describe_index(table, &table->indexes[i], out);
    return rc;
}

/* Returns a majority of the sum of the keyspace's replication factors, which CQL has validated. */
static uint64_t compute_quorum(const struct model_keyspace *keyspace)
{
    uint64_t total = 0;
    for (size_t i = 0; i < keyspace->replication.count; i++) {
        const struct base_slice text = keyspace->replication.items[i].value;
        uint64_t factor = 0;
        for (size_t k = 0; k < text.len && text.data[k] >= '0' && text.data[k] <= '9'; k++)
            factor = factor * 10 + (uint64_t)(text.data[k] - '0');
        total += factor;
    }
    return total / 2 + 1;
}

int nodei_changes_note_schema(struct lsm_store *store, const struct model_schema *schema,
                              struct base_err *err)
{
    struct base_buf text;
    int rc = BASE_OK;
    base_buf_init(&text, SIZE_MAX / 2);

    for (size_t i = 0; rc == BASE_OK && i < schema->table_count; i++) {
        const struct model_table *table = schema->tables_by_id[i];
        struct lsm_table *stored = table->options.cdc ? lsm_table_find(store, table->id) : NULL;
        if (!stored)
            continue;

        base_buf_reset(&text);
        const struct model_keyspace *keyspace = model_schema_keyspace(schema, table->keyspace);
        rc = describe_table(keyspace, table, &text);
        const struct lsm_changes_schema state = {schema->epoch, table->truncated_epoch,
                                                 base_buf_view(&text), compute_quorum(keyspace)};
        rc = rc == BASE_OK ? lsm_changes_note_schema(stored, &state, err)
                           : base_err_no_memory(err, "capture a schema change");
    }

    base_buf_fini(&text);
    return rc;
}
