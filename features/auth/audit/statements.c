/* The audit records of CQL requests.
 *
 * A batch or a transaction has one record for each of its statements, and each is filtered by its
 * own keyspace and category. A heading with the same batch ID precedes the first one that passes.
 *
 * The work for one request is bounded, because it is done on the event loop. After TEXT_BUDGET
 * bytes, further statements are recorded without their texts. */
#include <stdio.h>

#include "base/arena.h"
#include "base/err.h"
#include "cql/auth/permission.h"
#include "cql/auth/requirements.h"
#include "cql/core/ast.h"
#include "cql/cql.h"
#include "features/auth/audit/audit_private.h"
#include "model/schema/database.h"

enum { TEXT_BUDGET = 1 << 20 };

/* The state while one request is recorded. */
struct recorder {
    struct auth_audit *audit;
    const struct auth_audit_request *request;
    int rc;
    const struct base_err *err;
    size_t text_left, parse_left; /* bytes that may still be recorded, and parsed */
    /* In a batch or a transaction, its record and text. Otherwise heading.type is NULL. */
    struct authi_audit_record heading;
    struct base_slice heading_text;
    char batch_id[37]; /* empty until the heading has been recorded */
};

/* What the target of a statement names. */
enum scope { NOTHING, ALL_KEYSPACES, KEYSPACE, OBJECT_IN_KEYSPACE, TABLE };
struct kind {
    enum node_audit_category category;
    const char *type; /* Cassandra's name */
    enum scope scope;
};

/* Returns the scope of the resource of a GRANT or REVOKE. */
static enum scope get_resource_scope(const struct cql_statement *s)
{
    if (!s->role.has_resource)
        return NOTHING;
    switch ((enum cql_resource_kind)s->role.resource_kind) {
    case CQL_RESOURCE_ALL_KEYSPACES:
        return ALL_KEYSPACES;
    case CQL_RESOURCE_KEYSPACE:
    case CQL_RESOURCE_ALL_TABLES:
        return OBJECT_IN_KEYSPACE; /* the parser stores the name in target.keyspace */
    case CQL_RESOURCE_TABLE:
        return TABLE;
    case CQL_RESOURCE_ALL_ROLES:
    case CQL_RESOURCE_ROLE:
        break;
    }
    return NOTHING;
}

static struct kind classify_annotation(const struct cql_statement *s)
{
    static const struct {
        const char *comment, *label;
        enum scope scope;
    } kinds[] = {
        [CQL_OBJECT_KEYSPACE] = {"COMMENT_KEYSPACE", "SECURITY_LABEL_KEYSPACE", KEYSPACE},
        [CQL_OBJECT_TABLE] = {"COMMENT_TABLE", "SECURITY_LABEL_TABLE", TABLE},
        [CQL_OBJECT_COLUMN] = {"COMMENT_COLUMN", "SECURITY_LABEL_COLUMN", TABLE},
        [CQL_OBJECT_TYPE] = {"COMMENT_TYPE", "SECURITY_LABEL_TYPE", OBJECT_IN_KEYSPACE},
        [CQL_OBJECT_FIELD] = {"COMMENT_FIELD", "SECURITY_LABEL_FIELD", OBJECT_IN_KEYSPACE},
    };
    const enum cql_object_kind object = s->annotation.object;
    const char *type = s->kind == CQL_COMMENT ? kinds[object].comment : kinds[object].label;
    return (struct kind){NODE_AUDIT_DDL, type, kinds[object].scope};
}

/* The switch has no default, so that a new kind of statement does not compile without a type. */
static struct kind classify(const struct cql_statement *s)
{
    switch (s->kind) {
    case CQL_CREATE_KEYSPACE:
        return (struct kind){NODE_AUDIT_DDL, "CREATE_KEYSPACE", KEYSPACE};
    case CQL_ALTER_KEYSPACE:
        return (struct kind){NODE_AUDIT_DDL, "ALTER_KEYSPACE", KEYSPACE};
    case CQL_DROP_KEYSPACE:
        return (struct kind){NODE_AUDIT_DDL, "DROP_KEYSPACE", KEYSPACE};
    case CQL_CREATE_TABLE:
        return (struct kind){NODE_AUDIT_DDL, "CREATE_TABLE", TABLE};
    case CQL_ALTER_TABLE:
        return (struct kind){NODE_AUDIT_DDL, "ALTER_TABLE", TABLE};
    case CQL_DROP_TABLE:
        return (struct kind){NODE_AUDIT_DDL, "DROP_TABLE", TABLE};
    case CQL_CREATE_TYPE:
        return (struct kind){NODE_AUDIT_DDL, "CREATE_TYPE", OBJECT_IN_KEYSPACE};
    case CQL_ALTER_TYPE:
        return (struct kind){NODE_AUDIT_DDL, "ALTER_TYPE", OBJECT_IN_KEYSPACE};
    case CQL_DROP_TYPE:
        return (struct kind){NODE_AUDIT_DDL, "DROP_TYPE", OBJECT_IN_KEYSPACE};
    case CQL_TRUNCATE:
        return (struct kind){NODE_AUDIT_DDL, "TRUNCATE", TABLE};
    case CQL_CREATE_INDEX:
        return (struct kind){NODE_AUDIT_DDL, "CREATE_INDEX", TABLE};
    case CQL_DROP_INDEX:
        return (struct kind){NODE_AUDIT_DDL, "DROP_INDEX", OBJECT_IN_KEYSPACE};
    case CQL_CREATE_VIEW:
        return (struct kind){NODE_AUDIT_DDL, "CREATE_VIEW", TABLE};
    case CQL_ALTER_VIEW:
        return (struct kind){NODE_AUDIT_DDL, "ALTER_VIEW", TABLE};
    case CQL_DROP_VIEW:
        return (struct kind){NODE_AUDIT_DDL, "DROP_VIEW", TABLE};
    case CQL_COMMENT:
    case CQL_SECURITY_LABEL:
        return classify_annotation(s);

    case CQL_SELECT:
        return (struct kind){NODE_AUDIT_QUERY, "SELECT", TABLE};
    case CQL_INSERT:
    case CQL_UPDATE:
        return (struct kind){NODE_AUDIT_DML, "UPDATE", TABLE};
    case CQL_DELETE:
        return (struct kind){NODE_AUDIT_DML, "DELETE", TABLE};
    case CQL_BATCH:
        return (struct kind){NODE_AUDIT_DML, "BATCH", NOTHING};
    case CQL_TRANSACTION:
        return (struct kind){NODE_AUDIT_DML, "TRANSACTION", NOTHING};

    case CQL_CREATE_ROLE:
        return (struct kind){NODE_AUDIT_DCL, "CREATE_ROLE", NOTHING};
    case CQL_ALTER_ROLE:
        return (struct kind){NODE_AUDIT_DCL, "ALTER_ROLE", NOTHING};
    case CQL_DROP_ROLE:
        return (struct kind){NODE_AUDIT_DCL, "DROP_ROLE", NOTHING};
    case CQL_LIST_ROLES:
        return (struct kind){NODE_AUDIT_DCL, s->role.user ? "LIST_USERS" : "LIST_ROLES", NOTHING};
    case CQL_GRANT:
    case CQL_GRANT_ROLE:
        return (struct kind){NODE_AUDIT_DCL, "GRANT", get_resource_scope(s)};
    case CQL_REVOKE:
    case CQL_REVOKE_ROLE:
        return (struct kind){NODE_AUDIT_DCL, "REVOKE", get_resource_scope(s)};
    case CQL_LIST_PERMISSIONS:
        return (struct kind){NODE_AUDIT_DCL, "LIST_PERMISSIONS", NOTHING};

    case CQL_USE:
        return (struct kind){NODE_AUDIT_OTHER, "USE_KEYSPACE", KEYSPACE};
    case CQL_DESCRIBE:
        return (struct kind){NODE_AUDIT_OTHER, "DESCRIBE",
                             s->describe.what == CQL_DESCRIBE_KEYSPACE ? KEYSPACE
                             : s->target.name.len                      ? OBJECT_IN_KEYSPACE
                                                                       : NOTHING};
    case CQL_UNSUPPORTED:
        break;
    }
    return (struct kind){NODE_AUDIT_OTHER, "UNSUPPORTED", NOTHING};
}

static struct kind classify_access(const struct cql_access *a)
{
    if (a->permission == CQL_PERMISSION_SELECT)
        return (struct kind){NODE_AUDIT_QUERY, "SELECT", TABLE};
    if (a->permission == CQL_PERMISSION_MODIFY)
        return (struct kind){NODE_AUDIT_DML, a->deletes ? "DELETE" : "UPDATE", TABLE};
    if (a->permission == CQL_PERMISSION_DROP)
        return (struct kind){NODE_AUDIT_DDL, a->table->view ? "DROP_VIEW" : "DROP_TABLE", TABLE};
    return (struct kind){NODE_AUDIT_DDL, "ALTER_TABLE", TABLE};
}

/* Returns the record of `s` without its text and outcome. `tree` is NULL if it is unknown. */
static struct authi_audit_record describe(const struct recorder *r,
                                          const struct auth_audit_statement *s)
{
    struct authi_audit_record record = {.client = &r->request->client};
    const struct kind kind = s->access ? classify_access(s->access)
                             : s->tree ? classify(s->tree)
                                       : (struct kind){.scope = NOTHING};
    const bool is_prepare = r->request->is_prepare;
    record.category = is_prepare ? NODE_AUDIT_PREPARE : kind.category;
    record.type = is_prepare ? "PREPARE_STATEMENT" : kind.type;

    if (s->access) {
        record.keyspace = s->access->table->keyspace;
        record.table = s->access->table->name;
        return record;
    }
    if (!s->tree) {
        record.has_unknown_keyspace = true;
        if (r->rc == BASE_OK || r->rc == AUTH_AUDIT_CANCELLED) {
            record.category = is_prepare ? record.category : NODE_AUDIT_OTHER;
            record.type = is_prepare ? record.type : "UNKNOWN";
        }
        return record;
    }

    record.makes_superuser = cql_statement_makes_superuser(s->tree);
    const struct cql_name *target = &s->tree->target;
    if (kind.scope == ALL_KEYSPACES)
        record.has_unknown_keyspace = true;
    else if (kind.scope == KEYSPACE)
        record.keyspace = target->name.len ? target->name : s->keyspace;
    else if (kind.scope != NOTHING)
        record.keyspace = target->keyspace.len         ? target->keyspace
                          : s->tree->from.keyspace.len ? s->tree->from.keyspace
                                                       : s->keyspace;
    if (kind.scope == TABLE)
        record.table = target->name;
    return record;
}

static void set_text(struct recorder *r, struct authi_audit_record *record, struct base_slice text,
                     bool is_malformed)
{
    const size_t len_max =
        r->text_left < AUTHI_AUDIT_TEXT_MAX ? r->text_left : AUTHI_AUDIT_TEXT_MAX;
    authi_audit_record_set_text(record, text, len_max, is_malformed);
    r->text_left -= text.len < len_max ? text.len : len_max;
}

static void append_heading(struct recorder *r)
{
    authi_audit_make_batch_id(r->audit, r->batch_id);
    r->heading.batch_id = r->batch_id;
    set_text(r, &r->heading, r->heading_text, false);
    authi_audit_record_set_outcome(&r->heading, r->rc, r->err, false);
    authi_audit_append(r->audit, &r->heading);
}

static void record_statement(struct recorder *r, const struct auth_audit_statement *s)
{
    struct authi_audit_record record = describe(r, s), probe = record;
    authi_audit_record_set_outcome(&probe, r->rc, NULL, false);

    /* A failure has another category by now. The summary replaces the records of relayed reads,
     * which say no more, and of which a lease causes several each second. */
    const bool reads = probe.category == NODE_AUDIT_QUERY;
    if ((reads || probe.category == NODE_AUDIT_DML) && model_is_database_table(record.table)) {
        authi_audit_record_database(r->audit, record.client, record.keyspace, !reads);
        if (reads && s->access && r->rc == BASE_OK)
            return;
    }

    if (!authi_audit_wants(r->audit, &probe))
        return;
    const bool is_child = r->heading.type != NULL;
    if (is_child && !r->batch_id[0])
        append_heading(r);
    record.batch_id = is_child ? r->batch_id : NULL;
    set_text(r, &record, s->text, !s->tree && !s->access);
    /* An error may quote a bound value, the data of an access, or another statement of the
     * batch. */
    const bool may_quote =
        !is_child && !s->access && (!s->tree || s->tree->bind_count == 0 || r->request->is_prepare);
    authi_audit_record_set_outcome(&record, r->rc, is_child ? NULL : r->err, may_quote);
    authi_audit_append(r->audit, &record);
}

/* Returns the text of a statement in a batch or transaction. It extends to the next semicolon or
 * statement. */
static struct base_slice get_child_text(const struct recorder *r, const struct cql_statement *child)
{
    const uint8_t *end = child->next ? child->next->start : child->text.data + child->text.len;
    const struct base_slice text = base_slice(child->start, (size_t)(end - child->start));
    return text.len <= AUTHI_AUDIT_TEXT_MAX && r->text_left ? base_slice(text.data, cql_split(text))
                                                            : text;
}

/* Records a statement, or the statements of which it consists. */
static void record_tree(struct recorder *r, const struct auth_audit_statement *s)
{
    const bool is_compound = s->tree &&
                             (s->tree->kind == CQL_BATCH || s->tree->kind == CQL_TRANSACTION) &&
                             s->tree->modify.statements;
    if (!is_compound) {
        record_statement(r, s);
        return;
    }
    if (!r->heading.type) {
        r->heading = describe(r, s);
        r->heading_text = s->text;
    }
    for (const struct cql_statement *child = s->tree->modify.statements; child; child = child->next)
        if (child->target.name.len) /* the result of a transaction need not name a table */
            record_statement(r, &(struct auth_audit_statement){get_child_text(r, child),
                                                               s->keyspace, child, NULL});
}

/* A statement that failed before it was prepared comes without its syntax tree. */
static void parse_and_record(struct recorder *r, struct auth_audit_statement s)
{
    BASE_AUTO_ARENA(arena);
    struct cql_statement *parsed;
    if (!s.tree && !s.access && s.text.len && s.text.len <= AUTHI_AUDIT_TEXT_MAX &&
        s.text.len <= r->parse_left) {
        r->parse_left -= s.text.len;
        if (cql_parse(&arena, s.text, &parsed, NULL) == BASE_OK)
            s.tree = parsed;
    }
    record_tree(r, &s);
}

void auth_audit_record_request(struct auth_audit *audit, const struct auth_audit_request *request,
                               int rc, const struct base_err *err)
{
    char summary[48];
    if (!auth_audit_is_enabled(audit))
        return;

    struct recorder r = {.audit = audit,
                         .request = request,
                         .rc = rc,
                         .err = err,
                         .text_left = TEXT_BUDGET,
                         .parse_left = AUTHI_AUDIT_TEXT_MAX};
    if (!request->get_statement) {
        parse_and_record(&r, request->statement);
        return;
    }

    snprintf(summary, sizeof summary, "BATCH of %zu statements", request->statement_count);
    r.heading_text = base_slice_str(summary);
    r.heading = (struct authi_audit_record){
        .client = &request->client, .category = NODE_AUDIT_DML, .type = "BATCH"};
    if (request->statement_count == 0 && authi_audit_wants(audit, &r.heading))
        append_heading(&r);

    for (size_t i = 0; i < request->statement_count; i++)
        parse_and_record(&r, request->get_statement(request->ctx, i));
}
