/* Restoring roles with their memberships and grants (target_private.h).
 *
 * Rows are written one by one with new timestamps, and the target's other roles stay. Truncating
 * the tables instead would give the default superuser its default password for a while.
 *
 * Grants refer to IDs (docs/design/access.md). A role keeps the ID that it has in the backup. A
 * grant is written only for the object that it named, or for one that the restore creates or
 * replaces. The grants are written first and take effect with their role, so a run that is repeated
 * after a failure makes the same decisions. */
#include <stdio.h>
#include <stdlib.h>

#include "base/consistency.h"
#include "cql/auth/permission.h"
#include "cql/core/execution.h"
#include "cql/cql.h"
#include "features/auth/auth.h"
#include "features/backup/local/load.h"
#include "features/backup/target/target_private.h"
#include "model/row/multicell.h"
#include "model/row/read.h"
#include "model/type/key.h"

#define ATTRIBUTES "can_login, is_superuser, salted_hash"
#define SELECT_ROLE(more) "SELECT role, " ATTRIBUTES more " FROM system_auth.roles WHERE role = ?"
#define INSERT_ROLE(more, markers)                                                                 \
    "INSERT INTO system_auth.roles (role, " ATTRIBUTES more ") VALUES (?, ?, ?, ?" markers         \
    ") USING TTL ?"
#define GRANT_COLUMNS "role, resource, permissions, role_id, resource_id, schema_epoch"
#define SELECT_ALL_GRANTS "SELECT " GRANT_COLUMNS " FROM system_auth.role_permissions"
#define SELECT_GRANTS SELECT_ALL_GRANTS " WHERE role = ?"
#define INSERT_GRANT                                                                               \
    "INSERT INTO system_auth.role_permissions (" GRANT_COLUMNS ") VALUES (?, ?, ?, ?, ?, ?)"
#define DELETE_GRANT "DELETE FROM system_auth.role_permissions WHERE role = ? AND resource = ?"

/* The columns of a role, in the order of INSERT_ROLE, and those of a grant. */
enum {
    NAME_AT,
    ATTRIBUTES_AT,
    ID_AT = ATTRIBUTES_AT + 3,
    MEMBER_OF_AT,
    MEMBER_OF_IDS_AT,
    ROLE_COLUMN_COUNT
};
static const char *const role_columns[ROLE_COLUMN_COUNT] = {
    "role", "can_login", "is_superuser", "salted_hash", "id", "member_of", "member_of_ids"};
enum { RESOURCE_AT = 1, PERMISSIONS_AT, ROLE_ID_AT, RESOURCE_ID_AT, EPOCH_AT, GRANT_COLUMN_COUNT };
static const char *const grant_columns[GRANT_COLUMN_COUNT] = {
    "role", "resource", "permissions", "role_id", "resource_id", "schema_epoch"};

/* How the target's role of the same name compares. */
enum match {
    MATCH_ABSENT,
    MATCH_EQUAL,
    MATCH_OTHER_ID, /* equal attributes, but it lacks the ID that the backup's role has */
    MATCH_DIFFERENT
};

/* A role or a grant. */
struct row {
    struct cql_value values[ROLE_COLUMN_COUNT];
    int64_t ttl_s;             /* until the first of its cells expires, or 0 */
    enum match match;          /* of a role of the backup */
    const struct row *present; /* the target's role of the same name, or NULL */
    bool keeps_id; /* the target's role has the ID that it will have after the restore */
};

struct auth_restore {
    struct node_session *session;
    struct backup_restore *files;
    const struct backupi_selection *selection;
    struct base_arena arena; /* holds the values */
    struct base_buf roles;   /* an array of struct row, sorted by name */
    /* Arrays of struct row: the grants that this run has written, and the target's rows that
     * were read last. */
    struct base_buf written_grants, found;
    struct backup_load_notes *notes;
    struct base_err *err;
};

static struct row *get_rows(const struct base_buf *rows, size_t *count)
{
    *count = rows->len / sizeof(struct row);
    return (struct row *)(void *)rows->data;
}

/* Reads a value of a result or an element of a set. At the end of `in`, it returns null. */
static struct cql_value take_value(struct base_reader *in)
{
    struct base_slice len, bytes;
    return base_get_raw(in, 4, &len) && base_get_be32(len.data) <= INT32_MAX &&
                   base_get_raw(in, base_get_be32(len.data), &bytes)
               ? (struct cql_value){CQL_VALUE_SET, bytes}
               : (struct cql_value){.state = CQL_VALUE_NULL};
}

/* Returns a reader of the elements of a set, which may be null. */
static struct base_reader open_set(const struct cql_value *set)
{
    return base_reader(set->bytes.len < 4 ? BASE_SLICE_LIT("")
                                          : base_slice(set->bytes.data + 4, set->bytes.len - 4));
}

static bool is_equal(const struct cql_value *a, const struct cql_value *b)
{
    return a->state == b->state && base_slice_equal(a->bytes, b->bytes);
}

static bool set_contains(const struct cql_value *set, const struct cql_value *wanted)
{
    struct base_reader in = open_set(set);
    for (struct cql_value element; (element = take_value(&in)).state == CQL_VALUE_SET;)
        if (is_equal(&element, wanted))
            return true;
    return false;
}

/* Reading the backup. */

static int decode_value(const struct model_live_row *row, const struct model_column *column,
                        struct base_buf *scratch, struct cql_value *out, struct base_err *err)
{
    bool is_null = false;
    int rc;
    base_buf_reset(scratch);

    if (column->kind == MODEL_COLUMN_PARTITION_KEY) {
        rc = model_pkey_decode(row->pkey, scratch, err);
    } else if (column->kind == MODEL_COLUMN_CLUSTERING) {
        struct base_reader in = base_reader(row->ckey);
        uint8_t position;
        rc = model_ckey_get(column->type, column->descending, &in, scratch, &is_null, &position,
                            err);
    } else {
        rc = model_row_get_column(row->row, column->id, column->type, scratch, &out->bytes,
                                  &is_null, err);
    }

    if (model_column_is_key(column))
        out->bytes = base_buf_view(scratch);
    out->state = is_null ? CQL_VALUE_NULL : CQL_VALUE_SET;
    return rc;
}

/* Decodes the columns `names` of a live row. One that the table does not have is null. */
static int decode_row(struct auth_restore *r, const struct model_table *table,
                      const struct model_live_row *row, const char *const *names, size_t count,
                      struct row *out)
{
    struct model_row head;
    struct model_cell cell;
    BASE_AUTO_BUF(scratch, SIZE_MAX);
    const int64_t now_s = node_now_s(node_session_node(r->session));
    int rc = BASE_OK;
    *out = (struct row){0};
    if (!model_row_check(row->row) || !model_row_decode(row->row, &head))
        return base_err_set(r->err, BASE_E_CORRUPT, "a role or grant in the backup is malformed");

    /* The row gets the shortest remaining TTL of its cells. */
    for (struct model_cells it = model_cells_begin(&head); model_cells_next(&it, &cell) > 0;)
        if (cell.flags & MODEL_CELL_EXPIRING && (!out->ttl_s || cell.local_s - now_s < out->ttl_s))
            out->ttl_s = cell.local_s > now_s ? cell.local_s - now_s : 1;

    for (size_t i = 0; rc == BASE_OK && i < count; i++) {
        const struct model_column *column = model_table_column(table, base_slice_str(names[i]));
        struct cql_value *value = &out->values[i];
        value->state = CQL_VALUE_NULL;
        if (column)
            rc = decode_value(row, column, &scratch, value, r->err);
        if (rc == BASE_OK && value->state == CQL_VALUE_NULL)
            value->bytes = (struct base_slice){0};
        else if (rc == BASE_OK &&
                 base_arena_copy(&r->arena, value->bytes, &value->bytes) != BASE_OK)
            rc = base_err_no_memory(r->err, "restore roles");
    }

    return rc;
}

/* Appends a struct row to `out` for each row of `table`. */
static int read_rows(struct auth_restore *r, const struct model_table *table,
                     const char *const *names, size_t count, struct base_buf *out)
{
    struct model_source *source;
    struct model_rows rows = {0};
    struct model_live_row live;
    struct row row;
    struct model_read cmd = MODEL_READ_INIT;
    cmd.slices = model_slices_all;
    cmd.now_s = node_now_s(node_session_node(r->session));

    BASE_TRY(backup_restore_read(r->files, table, BACKUP_RESTORE_LIVE, NULL, &source, r->err));
    model_rows_open(&rows, &cmd, table, source);

    int rc = BASE_OK;
    while (rc == BASE_OK && (rc = model_rows_next(&rows, &live, r->err)) == BASE_OK &&
           live.pkey.len)
        if ((rc = decode_row(r, table, &live, names, count, &row)) == BASE_OK &&
            base_buf_put(out, &row, sizeof row) != BASE_OK)
            rc = base_err_no_memory(r->err, "restore roles");

    model_rows_close(&rows);
    return rc;
}

/* The target. */

/* Returns true if the target's system_auth.roles exists and has this column. */
static bool target_has_column(const struct auth_restore *r, const char *name)
{
    struct model_schema *schema = node_schema(node_session_node(r->session));
    const struct model_table *roles =
        model_schema_table(schema, BACKUPI_AUTH_KEYSPACE, BASE_SLICE_LIT("roles"));
    const bool has_column = roles && model_table_column(roles, base_slice_str(name));
    model_schema_release(schema);
    return has_column;
}

/* Replaces r->found by the rows of `result`, which has `width` columns. */
static int keep_result(struct auth_restore *r, const struct cql_result *result, size_t width)
{
    struct base_slice rows = base_buf_view(&result->rows);
    int rc = base_arena_copy(&r->arena, rows, &rows);
    struct base_reader in = base_reader(rows);
    base_buf_reset(&r->found);
    for (size_t n = 0; rc == BASE_OK && n < result->row_count; n++) {
        struct row row = {0};
        for (size_t i = 0; i < ROLE_COLUMN_COUNT; i++)
            row.values[i] =
                i < width ? take_value(&in) : (struct cql_value){.state = CQL_VALUE_NULL};
        rc = base_buf_put(&r->found, &row, sizeof row);
    }
    return rc == BASE_OK ? rc : base_err_no_memory(r->err, NULL);
}

/* Runs a statement whose first value, if any, is a role's name. A SELECT of `width` columns leaves
 * its rows in r->found. For other statements, `width` is 0. */
static int run_query(struct auth_restore *r, const char *text, const struct cql_value *values,
                     size_t count, size_t width)
{
    const bool waits_for_all = width == 0 && !r->notes->has_missed_replica &&
                               !node_is_standalone(node_session_node(r->session));
    const struct node_query_options options = {waits_for_all ? BASE_CL_ALL : BASE_CL_QUORUM,
                                               BASE_CL_SERIAL, .page_size = 0};
    const struct cql_result *result;
    struct node_query *query;

    int rc = node_query_prepare(r->session, base_slice_str(text), &query, r->err);
    if (rc == BASE_OK)
        rc = node_query_run(query, values, count, &options, &result, r->err);
    if (rc == BASE_OK && width)
        rc = keep_result(r, result, width);
    node_query_free(query);

    /* A write that has not reached all replicas is repeated at QUORUM. */
    if (waits_for_all &&
        (rc == BASE_E_UNAVAILABLE || rc == BASE_E_TIMEOUT || rc == BASE_E_UNKNOWN)) {
        r->notes->has_missed_replica = true;
        base_err_clear(r->err);
        return run_query(r, text, values, count, width);
    }

    return rc == BASE_OK || count == 0
               ? rc
               : base_err_wrap(r->err, rc, "restore role %.*s", BASE_SLICE_ARG(values[0].bytes));
}

/* Roles. */

/* Compares `role` with the target's role of the same name. */
static int compare_role(struct auth_restore *r, struct row *role)
{
    size_t count;
    const int rc =
        target_has_column(r, "id")
            ? run_query(r, SELECT_ROLE(", id, member_of"), role->values, 1, MEMBER_OF_AT + 1)
            : run_query(r, SELECT_ROLE(""), role->values, 1, ID_AT);
    const struct row *found = get_rows(&r->found, &count);
    if (rc != BASE_OK || count == 0)
        return rc;

    struct row *present = base_arena_alloc(&r->arena, sizeof *present);
    if (!present)
        return base_err_no_memory(r->err, "restore roles");
    *present = *found;
    role->present = present;

    const bool has_same_id = is_equal(&found->values[ID_AT], &role->values[ID_AT]);
    role->match =
        has_same_id || role->values[ID_AT].state == CQL_VALUE_NULL ? MATCH_EQUAL : MATCH_OTHER_ID;
    for (size_t i = ATTRIBUTES_AT; i < ID_AT; i++)
        if (!is_equal(&found->values[i], &role->values[i]))
            role->match = MATCH_DIFFERENT;
    role->keeps_id = has_same_id || role->match == MATCH_EQUAL;
    return BASE_OK;
}

static int compare_names(const void *a, const void *b)
{
    return base_slice_compare(((const struct row *)a)->values[NAME_AT].bytes,
                              ((const struct row *)b)->values[NAME_AT].bytes);
}

/* Returns the backup's role `name`, or NULL. */
static const struct row *find_role(const struct auth_restore *r, struct base_slice name)
{
    size_t count;
    const struct row key = {.values[NAME_AT].bytes = name}, *roles = get_rows(&r->roles, &count);
    return count ? bsearch(&key, roles, count, sizeof key, compare_names) : NULL;
}

/* Reads the roles of the backup, if they are selected, and compares each with the target's. The
 * caller calls free_rows(), whatever the result. */
static int load_roles(struct auth_restore *r)
{
    size_t count;
    base_arena_init(&r->arena);
    base_buf_init(&r->roles, SIZE_MAX);
    base_buf_init(&r->written_grants, SIZE_MAX);
    base_buf_init(&r->found, SIZE_MAX);
    if (!r->selection->roles)
        return BASE_OK;

    int rc = read_rows(r, r->selection->roles, role_columns, ROLE_COLUMN_COUNT, &r->roles);
    struct row *roles = get_rows(&r->roles, &count);
    if (count)
        qsort(roles, count, sizeof *roles, compare_names);
    for (size_t i = 0; rc == BASE_OK && i < count && target_has_column(r, "role"); i++)
        rc = compare_role(r, &roles[i]);
    return rc;
}

static void free_rows(struct auth_restore *r)
{
    base_buf_fini(&r->roles);
    base_buf_fini(&r->written_grants);
    base_buf_fini(&r->found);
    base_arena_fini(&r->arena);
}

/* Returns true if the role's memberships and grants become those of the backup. */
static bool is_written(const struct auth_restore *r, const struct row *role)
{
    return role->match == MATCH_ABSENT || r->selection->may_overwrite;
}

/* Returns true if another role has the name of `role` in the target, and keeps it. */
static bool is_displaced(const struct auth_restore *r, const struct row *role)
{
    return role->match != MATCH_EQUAL && !is_written(r, role);
}

/* A role that replaces another also replaces its ID, even by null, which ends the other's
 * grants. */
static int write_role(struct auth_restore *r, const struct row *role)
{
    struct cql_value values[ROLE_COLUMN_COUNT + 1];
    const size_t count = target_has_column(r, "id") ? ROLE_COLUMN_COUNT : ID_AT;
    uint8_t ttl[4];
    memcpy(values, role->values, sizeof role->values);
    base_put_be32(ttl, (uint32_t)role->ttl_s);
    values[count] = (struct cql_value){CQL_VALUE_SET, {ttl, sizeof ttl}};
    /* Writing can_login would end the role's logins. */
    for (size_t i = ATTRIBUTES_AT; i < ID_AT; i++)
        if (role->match == MATCH_EQUAL || role->match == MATCH_OTHER_ID)
            values[i].state = CQL_VALUE_UNSET;
    if (role->keeps_id)
        values[ID_AT].state = CQL_VALUE_UNSET;
    return run_query(r,
                     count == ID_AT ? INSERT_ROLE("", "")
                                    : INSERT_ROLE(", id, member_of, member_of_ids", ", ?, ?, ?"),
                     values, count + 1, 0);
}

/* Warnings. */

/* Appends the words of a GRANT of permissions that precede TO. */
static int put_permissions(const char *permissions, const struct cql_resource *resource,
                           struct base_buf *out)
{
    static const char *const kinds[] = {[CQL_RESOURCE_ALL_KEYSPACES] = "ALL KEYSPACES",
                                        [CQL_RESOURCE_KEYSPACE] = "KEYSPACE ",
                                        [CQL_RESOURCE_ALL_TABLES] = "ALL TABLES IN KEYSPACE ",
                                        [CQL_RESOURCE_TABLE] = "TABLE ",
                                        [CQL_RESOURCE_ALL_ROLES] = "ALL ROLES",
                                        [CQL_RESOURCE_ROLE] = "ROLE "};
    base_buf_addf(out, "%s ON %s", permissions, kinds[resource->kind]);
    if (resource->keyspace.len)
        base_buf_record(out, cql_put_identifier(resource->keyspace, out));
    if (resource->kind == CQL_RESOURCE_TABLE)
        base_buf_addf(out, ".");
    if (resource->name.len)
        base_buf_record(out, cql_put_identifier(resource->name, out));
    return base_buf_end(out);
}

/* Warns that `holder` does not get `permissions` on `resource`, or if they are NULL, the membership
 * in that role. `limit` is the column of a limited permission, or NULL. `exists` is false if the
 * reason is that the target lacks the resource. */
static int warn_of_omission(struct auth_restore *r, const struct row *holder,
                            const char *permissions, const struct model_column *limit,
                            const struct cql_resource *resource, bool exists)
{
    const struct cql_resource role = {.kind = CQL_RESOURCE_ROLE,
                                      .name = holder->values[NAME_AT].bytes};
    struct cql_resource cause = is_displaced(r, holder) ? role : *resource;
    char name[CQL_RESOURCE_TEXT_SIZE];
    BASE_AUTO_BUF(text, SIZE_MAX);
    if (cause.kind == CQL_RESOURCE_ALL_TABLES)
        cause.kind = CQL_RESOURCE_KEYSPACE;

    int rc = base_buf_printf(
        &text, "a grant was not restored, because %s %s; if it should apply, run: GRANT ",
        cql_resource_format(&cause, name),
        exists ? "is not the one in the backup" : "does not exist");

    if (rc == BASE_OK)
        rc = permissions ? put_permissions(permissions, resource, &text)
                         : cql_put_identifier(resource->name, &text);
    if (rc == BASE_OK && (rc = base_buf_printf(&text, " TO ")) == BASE_OK)
        rc = cql_put_identifier(role.name, &text);
    if (rc == BASE_OK && limit && (rc = base_buf_printf(&text, " WHERE ")) == BASE_OK &&
        (rc = cql_put_identifier(limit->name, &text)) == BASE_OK)
        rc = base_buf_printf(&text, " = CURRENT_ROLE");

    if (rc == BASE_OK && (rc = base_buf_put(&text, "", 1)) == BASE_OK)
        r->selection->target->warn(r->selection->target->ctx, (const char *)text.data);
    return rc == BASE_OK ? rc : base_err_no_memory(r->err, "restore roles");
}

/* Warns that the backup's `grant` is not restored. Each limited permission needs its own GRANT. */
static int warn_of_grant(struct auth_restore *r, const struct row *holder, const struct row *grant,
                         const struct cql_resource *resource, bool exists)
{
    struct base_uuid id = {{0}};
    if (grant->values[RESOURCE_ID_AT].bytes.len == sizeof id.bytes)
        memcpy(id.bytes, grant->values[RESOURCE_ID_AT].bytes.data, sizeof id.bytes);
    const struct model_table *table = model_schema_table_by_id(r->selection->backup->schema, id);

    char names[128] = "";
    size_t len = 0;
    unsigned all = 0;
    struct base_reader in = open_set(&grant->values[PERMISSIONS_AT]);
    for (struct cql_value name; (name = take_value(&in)).state == CQL_VALUE_SET;) {
        const unsigned permission = cql_permission_find(name.bytes);
        if (permission & CQL_PERMISSIONS_ALL & ~all)
            len += (size_t)snprintf(names + len, sizeof names - len, "%s%s", len ? ", " : "",
                                    cql_permission_get_name(permission));
        all |= permission;
    }

    for (size_t i = 0; table && i < table->partition_key_count; i++)
        if (all & cql_permission_of_column(table, &table->columns[i]))
            BASE_TRY(warn_of_omission(r, holder, "MODIFY", &table->columns[i], resource, exists));
    return len ? warn_of_omission(r, holder, names, NULL, resource, exists) : BASE_OK;
}

/* Warns of the memberships of `member` that have no effect, because a role is displaced. */
static int warn_of_memberships(struct auth_restore *r, const struct row *member)
{
    struct base_reader in = open_set(&member->values[MEMBER_OF_AT]);
    for (struct cql_value name; (name = take_value(&in)).state == CQL_VALUE_SET;) {
        const struct row *role = find_role(r, name.bytes);
        const struct cql_resource resource = {.kind = CQL_RESOURCE_ROLE, .name = name.bytes};
        if (role && set_contains(&member->values[MEMBER_OF_IDS_AT], &role->values[ID_AT]) &&
            (is_displaced(r, member) || (is_written(r, member) && is_displaced(r, role))))
            BASE_TRY(warn_of_omission(r, member, NULL, NULL, &resource, true));
    }
    return BASE_OK;
}

/* Resources. */

/* What the restore does to a keyspace or table of the backup. */
enum fate {
    FATE_UNSELECTED,
    FATE_FILLED, /* it is restored into an object that the target had, which may be another one */
    FATE_CREATED /* the restore creates it, or replaces the target's */
};

static bool has_id(const struct cql_value *value, struct base_uuid id)
{
    return base_slice_equal(value->bytes, base_slice(id.bytes, sizeof id.bytes));
}

static bool is_in_schema(const struct cql_resource *resource)
{
    return resource->keyspace.len && !cql_keyspace_is_system(resource->keyspace);
}

/* Returns true if each table of the target's `keyspace` is being restored. */
static bool has_only_restored_tables(const struct backupi_selection *s,
                                     const struct model_keyspace *keyspace)
{
    size_t count = 0, restored_count = 0;
    for (size_t i = 0; i < keyspace->table_count; i++)
        count += !keyspace->tables[i]->view;
    for (size_t i = 0; i < s->table_count; i++)
        restored_count += base_slice_equal(s->tables[i].keyspace, keyspace->name);
    return count == restored_count;
}

static enum fate get_keyspace_fate(const struct auth_restore *r, struct base_slice name)
{
    const struct backupi_selection *s = r->selection;
    const struct backupi_target_keyspace *k = s->keyspaces, *end = k + s->keyspace_count;
    while (k < end && !(k->is_whole && base_slice_equal(k->name, name)))
        k++;
    if (k == end)
        return FATE_UNSELECTED;
    struct model_schema *schema = node_schema(node_session_node(r->session));
    const struct model_keyspace *keyspace = model_schema_keyspace(schema, name);
    const bool is_created =
        keyspace && (backupi_is_successor(keyspace->id, k->from) ||
                     (s->may_overwrite && has_only_restored_tables(s, keyspace)));
    model_schema_release(schema);
    return is_created ? FATE_CREATED : FATE_FILLED;
}

/* Returns the fate of the backup's keyspace, table or view `resource`, and gives it its name in the
 * target. */
static enum fate follow_restore(const struct auth_restore *r, struct cql_resource *resource)
{
    const struct backupi_selection *s = r->selection;
    if (resource->kind != CQL_RESOURCE_TABLE)
        return get_keyspace_fate(r, resource->keyspace);
    const struct model_table *from = model_schema_table_by_id(s->backup->schema, resource->id);
    const struct base_uuid base_id = from->view ? from->view->table_id : from->id;
    for (size_t i = 0; i < s->table_count; i++) {
        if (base_uuid_equal(s->tables[i].from->id, base_id)) {
            resource->name = from->view ? from->name : s->tables[i].name;
            return s->tables[i].is_created ? FATE_CREATED : FATE_FILLED;
        }
    }
    return FATE_UNSELECTED;
}

/* Returns true if the target's `grant` is on a keyspace or table that the backup does not have. A
 * keyspace that had no ID in the backup is recognized by its name. */
static bool is_beyond_backup(const struct auth_restore *r, const struct row *grant)
{
    const struct model_schema *schema = r->selection->backup->schema;
    const struct cql_value *id = &grant->values[RESOURCE_ID_AT];
    struct cql_resource resource;
    if (!cql_resource_decode(grant->values[RESOURCE_AT].bytes, &resource) ||
        !is_in_schema(&resource) || id->bytes.len != sizeof resource.id.bytes)
        return false;
    memcpy(resource.id.bytes, id->bytes.data, sizeof resource.id.bytes);
    if (resource.kind == CQL_RESOURCE_TABLE)
        return !model_schema_table_by_id(schema, resource.id);
    const struct model_keyspace *from = model_schema_keyspace(schema, resource.keyspace);
    return !from || !(model_uuid_is_zero(from->id) || has_id(id, from->id) ||
                      get_keyspace_fate(r, from->name) == FATE_CREATED);
}

/* Grants. */

static int compare_grants(const void *a, const void *b)
{
    const int order = compare_names(a, b);
    return order ? order
                 : base_slice_compare(((const struct row *)a)->values[RESOURCE_AT].bytes,
                                      ((const struct row *)b)->values[RESOURCE_AT].bytes);
}

static void sort_grants(struct base_buf *grants)
{
    size_t count;
    struct row *rows = get_rows(grants, &count);
    if (count)
        qsort(rows, count, sizeof *rows, compare_grants);
}

/* Returns the row of the sorted `grants` with the role and the resource of `key`, or NULL. */
static const struct row *find_grant(const struct base_buf *grants, const struct row *key)
{
    size_t count;
    const struct row *rows = get_rows(grants, &count);
    return count ? bsearch(key, rows, count, sizeof *rows, compare_grants) : NULL;
}

/* Returns the role that holds the backup's `grant` and sets *resource, or returns NULL if the grant
 * had no effect in the backup. */
static const struct row *find_holder(const struct auth_restore *r, const struct row *grant,
                                     struct cql_resource *resource)
{
    const struct cql_value *values = grant->values;
    const struct row *holder = find_role(r, values[NAME_AT].bytes);
    if (!holder || values[ROLE_ID_AT].state == CQL_VALUE_NULL ||
        values[PERMISSIONS_AT].state == CQL_VALUE_NULL ||
        !is_equal(&values[ROLE_ID_AT], &holder->values[ID_AT]) ||
        !cql_resource_decode(values[RESOURCE_AT].bytes, resource))
        return NULL;
    if (resource->kind == CQL_RESOURCE_ROLE) {
        const struct row *role = find_role(r, resource->name);
        return role && is_equal(&values[RESOURCE_ID_AT], &role->values[ID_AT]) ? holder : NULL;
    }
    return !is_in_schema(resource) ||
                   (cql_resource_identify(resource, r->selection->backup->schema, NULL) &&
                    has_id(&values[RESOURCE_ID_AT], resource->id))
               ? holder
               : NULL;
}

/* Warns that `grant` is not bound to the target's `resource`, unless an interrupted run or a GRANT
 * has already bound it. */
static int warn_unless_held(struct auth_restore *r, const struct row *holder,
                            const struct row *grant, const struct cql_resource *resource)
{
    size_t count;
    BASE_TRY(run_query(r, SELECT_GRANTS, grant->values, 1, GRANT_COLUMN_COUNT));
    const struct row *found = get_rows(&r->found, &count);
    for (size_t i = 0; i < count; i++)
        if (compare_grants(&found[i], grant) == 0 &&
            has_id(&found[i].values[RESOURCE_ID_AT], resource->id) &&
            is_equal(&found[i].values[ROLE_ID_AT], &grant->values[ROLE_ID_AT]) &&
            is_equal(&found[i].values[PERMISSIONS_AT], &grant->values[PERMISSIONS_AT]))
            return BASE_OK;
    return warn_of_grant(r, holder, grant, resource, true);
}

/* Writes `grant` and adds it to r->written_grants, of which only the keys remain valid. */
static int write_grant(struct auth_restore *r, struct row *grant, uint64_t epoch)
{
    uint8_t bytes[8];
    base_put_be64(bytes, epoch);
    grant->values[EPOCH_AT] = (struct cql_value){CQL_VALUE_SET, {bytes, sizeof bytes}};
    return base_buf_put(&r->written_grants, grant, sizeof *grant) == BASE_OK
               ? run_query(r, INSERT_GRANT, grant->values, GRANT_COLUMN_COUNT, 0)
               : base_err_no_memory(r->err, "restore roles");
}

/* Writes one grant unless it had no effect in the backup, could undo a revocation, or would apply
 * to another object. */
static int restore_grant(struct auth_restore *r, struct row grant)
{
    struct cql_value *values = grant.values;
    struct cql_resource resource;
    char name[CQL_RESOURCE_TEXT_SIZE];
    uint64_t epoch;
    const struct row *holder = find_holder(r, &grant, &resource);
    if (!holder)
        return BASE_OK;

    const enum fate fate = is_in_schema(&resource) ? follow_restore(r, &resource) : FATE_UNSELECTED;
    if (fate == FATE_UNSELECTED && !is_written(r, holder) && !is_displaced(r, holder))
        return BASE_OK;
    if (is_displaced(r, holder) ||
        (resource.kind == CQL_RESOURCE_ROLE && is_displaced(r, find_role(r, resource.name))))
        return warn_of_grant(r, holder, &grant, &resource, true);

    if (!is_in_schema(&resource))
        return write_grant(r, &grant, 0);
    const int rc =
        auth_identify_resource(r->session, &resource, fate == FATE_CREATED, &epoch, r->err);
    if (rc == BASE_E_NOTFOUND)
        return warn_of_grant(r, holder, &grant, &resource, false);
    BASE_TRY(rc);

    if (base_arena_copy(&r->arena, base_slice_str(cql_resource_encode(&resource, name)),
                        &values[RESOURCE_AT].bytes) != BASE_OK)
        return base_err_no_memory(r->err, "restore roles");
    if (fate != FATE_CREATED && !has_id(&values[RESOURCE_ID_AT], resource.id))
        return warn_unless_held(r, holder, &grant, &resource);

    values[RESOURCE_ID_AT].bytes = base_slice(resource.id.bytes, sizeof resource.id.bytes);
    return write_grant(r, &grant, epoch);
}

/* Writes the grants, and sorts r->written_grants. */
static int restore_grants(struct auth_restore *r)
{
    BASE_AUTO_BUF(rows, SIZE_MAX);
    size_t count;
    int rc = read_rows(r, r->selection->grants, grant_columns, GRANT_COLUMN_COUNT, &rows);
    struct row *grants = get_rows(&rows, &count);
    if (rc == BASE_OK)
        rc = auth_create_grant_columns(r->session, r->err);
    for (size_t i = 0; rc == BASE_OK && i < count; i++)
        rc = restore_grant(r, grants[i]);
    sort_grants(&r->written_grants);
    return rc;
}

/* Deletes the target's grants of `role` that this run has not written. A role that keeps its ID
 * also keeps its grants on the keyspaces and tables that the backup does not have. */
static int delete_other_grants(struct auth_restore *r, const struct row *role)
{
    size_t count;
    int rc = run_query(r, SELECT_GRANTS, role->values, 1, GRANT_COLUMN_COUNT);
    const struct row *found = get_rows(&r->found, &count);
    for (size_t i = 0; rc == BASE_OK && i < count; i++) {
        const bool is_restored = find_grant(&r->written_grants, &found[i]) != NULL;
        if (!is_restored && !(role->keeps_id && is_beyond_backup(r, &found[i])))
            rc = run_query(r, DELETE_GRANT, found[i].values, RESOURCE_AT + 1, 0);
    }
    return rc;
}

static int restore_role(struct auth_restore *r, const struct row *role)
{
    BASE_TRY(warn_of_memberships(r, role));
    if (!is_written(r, role))
        return BASE_OK;
    if (target_has_column(r, "id"))
        BASE_TRY(delete_other_grants(r, role));
    return write_role(r, role);
}

/* Reporting the changes in advance. */

/* Returns true if the target has a table or a role of the backup, so that its other differences are
 * later decisions. Every new cluster has the default superuser. */
static bool is_related(const struct auth_restore *r, const struct model_schema *schema)
{
    const struct model_schema *saved = r->selection->backup->schema;
    for (size_t i = 0; i < saved->table_count; i++)
        if (!cql_keyspace_is_system(saved->tables_by_id[i]->keyspace) &&
            model_schema_table_by_id(schema, saved->tables_by_id[i]->id))
            return true;

    size_t count;
    const struct row *roles = get_rows(&r->roles, &count);
    for (size_t i = 0; i < count; i++)
        if (roles[i].present &&
            !base_slice_equal(roles[i].values[NAME_AT].bytes, BASE_SLICE_LIT("cassandra")))
            return true;
    return false;
}

/* Adds "role ROLE VERB ELEMENT OBJECT" for each element that is in `set` but not in `other`. */
static void add_elements(const struct row *role, const char *verb, const struct cql_value *set,
                         const struct cql_value *other, const char *object, struct base_buf *out)
{
    struct base_reader in = open_set(set);
    for (struct cql_value element; (element = take_value(&in)).state == CQL_VALUE_SET;)
        if (!other || !set_contains(other, &element))
            base_buf_addf(out, "role %.*s %s %.*s%s\n", BASE_SLICE_ARG(role->values[NAME_AT].bytes),
                          verb, BASE_SLICE_ARG(element.bytes), object);
}

/* Adds the changes to a role that the target has. */
static void add_role_changes(const struct row *role, struct base_buf *out)
{
    static const char *const attributes[] = {"LOGIN option", "SUPERUSER option", "password"};
    const struct cql_value *saved = role->values, *present = role->present->values;

    for (size_t i = ATTRIBUTES_AT; i < ID_AT; i++)
        if (!is_equal(&saved[i], &present[i]))
            base_buf_addf(out, "role %.*s gets the %s that it has in the backup\n",
                          BASE_SLICE_ARG(saved[NAME_AT].bytes), attributes[i - ATTRIBUTES_AT]);

    add_elements(role, "gains the role", &saved[MEMBER_OF_AT], &present[MEMBER_OF_AT], "", out);
    add_elements(role, "loses the role", &present[MEMBER_OF_AT], &saved[MEMBER_OF_AT], "", out);
}

/* Adds the permissions of `grant` on `resource` that none of the sorted `others` has. */
static void add_permissions(const struct row *grant, const char *verb,
                            const struct cql_resource *resource, const struct base_buf *others,
                            struct base_buf *out)
{
    char name[CQL_RESOURCE_TEXT_SIZE], object[CQL_RESOURCE_TEXT_SIZE + 4];
    const struct row *other = find_grant(others, grant);

    /* A grant on an earlier object of the same name has no effect. */
    if (other && !is_equal(&other->values[RESOURCE_ID_AT], &grant->values[RESOURCE_ID_AT]))
        other = NULL;

    snprintf(object, sizeof object, " on %s", cql_resource_format(resource, name));
    add_elements(grant, verb, &grant->values[PERMISSIONS_AT],
                 other ? &other->values[PERMISSIONS_AT] : NULL, object, out);
}

/* Adds the permissions that the target's roles regain on objects that the target has. It collects
 * the grants that restore_grant() will write for them in r->written_grants. r->found holds the
 * target's grants, sorted. */
static int add_gained_grants(struct auth_restore *r, const struct model_schema *schema,
                             struct base_buf *out)
{
    char name[CQL_RESOURCE_TEXT_SIZE];
    BASE_AUTO_BUF(rows, SIZE_MAX);
    size_t count;
    int rc = read_rows(r, r->selection->grants, grant_columns, GRANT_COLUMN_COUNT, &rows);

    struct row *grants = get_rows(&rows, &count);
    for (size_t i = 0; rc == BASE_OK && i < count; i++) {
        struct cql_value *values = grants[i].values;
        struct cql_resource resource;
        const struct row *holder = find_holder(r, &grants[i], &resource);
        if (!holder || !holder->present || is_displaced(r, holder))
            continue;

        const bool is_named = is_in_schema(&resource);
        const enum fate fate = is_named ? follow_restore(r, &resource) : FATE_UNSELECTED;
        if ((fate == FATE_UNSELECTED && !is_written(r, holder)) ||
            (is_named && !(cql_resource_identify(&resource, schema, NULL) &&
                           (fate == FATE_CREATED || has_id(&values[RESOURCE_ID_AT], resource.id)))))
            continue;

        if (base_arena_copy(&r->arena, base_slice_str(cql_resource_encode(&resource, name)),
                            &values[RESOURCE_AT].bytes) != BASE_OK ||
            (is_named &&
             base_arena_copy(&r->arena, base_slice(resource.id.bytes, sizeof resource.id.bytes),
                             &values[RESOURCE_ID_AT].bytes) != BASE_OK) ||
            base_buf_put(&r->written_grants, &grants[i], sizeof *grants) != BASE_OK)
            rc = base_err_no_memory(r->err, "restore roles");
        else
            add_permissions(&grants[i], "gains", &resource, &r->found, out);
    }

    sort_grants(&r->written_grants);
    return rc;
}

/* Returns true if the restore replaces the target's table or view `resource`. */
static bool is_replaced(const struct backupi_selection *s, const struct model_schema *schema,
                        const struct cql_resource *resource)
{
    const struct model_table *table = model_schema_table_by_id(schema, resource->id);
    if (table && table->view)
        table = model_schema_table_by_id(schema, table->view->table_id);

    for (size_t i = 0; table && i < s->table_count; i++)
        if (s->tables[i].state == BACKUP_TARGET_REPLACED &&
            table == model_schema_table(schema, s->tables[i].keyspace, s->tables[i].name))
            return true;
    return false;
}

/* Adds the permissions in r->found that end with a replaced table or role, or with a grant that is
 * written over them. */
static void add_lost_grants(const struct auth_restore *r, const struct model_schema *schema,
                            struct base_buf *out)
{
    size_t count;
    const struct row *grants = get_rows(&r->found, &count);

    for (const struct row *grant = grants; grant < grants + count; grant++) {
        struct cql_resource resource;
        if (!cql_resource_decode(grant->values[RESOURCE_AT].bytes, &resource) ||
            (is_in_schema(&resource) && !(cql_resource_identify(&resource, schema, NULL) &&
                                          has_id(&grant->values[RESOURCE_ID_AT], resource.id))))
            continue;

        const struct row *role = find_role(r, grant->values[NAME_AT].bytes);
        if (is_replaced(r->selection, schema, &resource) ||
            (role && role->present && is_written(r, role) &&
             !(role->keeps_id && is_beyond_backup(r, grant))) ||
            find_grant(&r->written_grants, grant))
            add_permissions(grant, "loses", &resource, &r->written_grants, out);
    }
}

/* Entry points. */

int backupi_add_access_changes(struct node_session *session, struct backup_restore *restore,
                               const struct backupi_selection *selection,
                               const struct model_schema *schema, struct base_buf *out,
                               struct base_err *err)
{
    struct auth_restore r = {
        .session = session, .files = restore, .selection = selection, .err = err};
    /* The run that has left these marks had consent, and may have written only some roles. */
    if (!selection->may_overwrite && backupi_has_marks(schema, selection))
        return BASE_OK;

    size_t count;
    int rc = load_roles(&r);
    const struct row *roles = get_rows(&r.roles, &count);
    const bool has_history = is_related(&r, schema);
    for (size_t i = 0; rc == BASE_OK && i < count; i++) {
        if (!has_history && roles[i].match == MATCH_DIFFERENT)
            selection->target->notify("--overwrite replaces the password and options of role %.*s",
                                      BASE_SLICE_ARG(roles[i].values[NAME_AT].bytes));
        else if (has_history && !roles[i].present)
            base_buf_addf(out, "role %.*s does not exist, and returns with its rights\n",
                          BASE_SLICE_ARG(roles[i].values[NAME_AT].bytes));
        else if (has_history && selection->may_overwrite)
            add_role_changes(&roles[i], out);
    }

    base_buf_reset(&r.found);
    if (rc == BASE_OK && (selection->roles || selection->is_staged) && target_has_column(&r, "id"))
        rc = run_query(&r, SELECT_ALL_GRANTS, NULL, 0, GRANT_COLUMN_COUNT);
    sort_grants(&r.found);
    if (rc == BASE_OK && selection->grants)
        rc = add_gained_grants(&r, schema, out);
    if (rc == BASE_OK)
        add_lost_grants(&r, schema, out);

    free_rows(&r);
    return rc;
}

int backupi_check_roles(struct node_session *session, struct backup_restore *restore,
                        const struct backupi_selection *selection, struct base_err *err)
{
    struct auth_restore r = {
        .session = session, .files = restore, .selection = selection, .err = err};
    size_t count;
    int rc = load_roles(&r);
    const struct row *roles = get_rows(&r.roles, &count);
    for (size_t i = 0; rc == BASE_OK && i < count; i++)
        if (roles[i].match == MATCH_DIFFERENT)
            rc = base_err_set(
                err, BASE_E_EXISTS,
                "role %.*s exists with another password or other options; use --overwrite to "
                "replace it and its grants, or name the keyspaces to restore no roles",
                BASE_SLICE_ARG(roles[i].values[NAME_AT].bytes));
    free_rows(&r);
    return rc;
}

int backupi_write_roles(struct node_session *session, struct backup_restore *restore,
                        const struct backupi_selection *selection, uint64_t *role_count,
                        struct backup_load_notes *notes, struct base_err *err)
{
    struct auth_restore r = {
        .session = session, .files = restore, .selection = selection, .notes = notes, .err = err};
    size_t count;
    int rc = load_roles(&r);
    const struct row *roles = get_rows(&r.roles, &count);
    *role_count = count;
    if (rc == BASE_OK && count)
        rc = node_create_auth_tables(session, err);
    if (rc == BASE_OK && count && selection->grants)
        rc = restore_grants(&r);
    for (size_t i = 0; rc == BASE_OK && i < count; i++)
        rc = restore_role(&r, &roles[i]);
    free_rows(&r);
    return rc;
}
