/* Encoding of responses: results, warnings and errors. Requests are started and ended in
 * request.c. */
#include "base/hex.h"
#include "cql/exec.h"
#include "server/native/native_private.h"

#include <stdio.h>

/* Adds the keyspace and table name to an ALREADY_EXISTS error. The protocol defines this code only
 * for keyspaces and tables, so other objects get INVALID. */
static void fill_already_exists_error(const struct serveri_native_request *r,
                                      struct cql_error *error)
{
    const struct cql_statement *s = r->prepared ? cql_prepared_statement(r->prepared) : NULL;
    if (error->code != CQL_ERROR_ALREADY_EXISTS)
        return;
    if (s && s->kind == CQL_CREATE_KEYSPACE) {
        error->keyspace = s->target.name;
    } else if (s && (s->kind == CQL_CREATE_TABLE || s->kind == CQL_CREATE_VIEW)) {
        error->keyspace = s->target.keyspace.data ? s->target.keyspace : r->keyspace;
        error->name = s->target.name;
    } else {
        error->code = CQL_ERROR_INVALID;
    }
}

void serveri_request_respond_error(struct serveri_native_request *r, int rc,
                                   const struct base_err *err, const struct cql_outcome *outcome)
{
    struct cql_error error;
    struct base_slice types[CQL_FAILED_TYPES_MAX];
    serveri_audit_request(r, rc, err);
    cql_error_make(rc, err, outcome, &error);
    fill_already_exists_error(r, &error);
    cql_error_set_function(err, types, &error);
    serveri_conn_respond_error(r->conn, r->stream, &error);
}

void serveri_request_respond_unprepared(struct serveri_native_request *r, struct base_slice id)
{
    char hex[2 * BASE_DIGEST_LEN + 1] = "", text[128];
    base_hex_print(base_slice(id.data, id.len < BASE_DIGEST_LEN ? id.len : BASE_DIGEST_LEN), hex);
    snprintf(text, sizeof text, "Prepared query with ID %s not found", hex);
    serveri_audit_request(r, BASE_E_NOTFOUND, NULL);
    const struct cql_error error = {
        .code = CQL_ERROR_UNPREPARED, .message = base_slice_str(text), .id = id};
    serveri_conn_respond_error(r->conn, r->stream, &error);
}

/* Decides whether the result metadata is skipped, sent, or sent with a new metadata id. */
static struct cql_rows_options choose_rows_options(const struct serveri_native_request *r)
{
    struct cql_rows_options options = {.skip_metadata = r->options.skip_metadata};
    const struct cql_column_spec *columns;
    if (!r->entry)
        return options;
    if (cql_prepared_columns(r->entry->prepared, &columns) ==
        0) { /* the columns vary by execution (LWT, DESCRIBE) */
        options.skip_metadata = false;
    } else if (r->conn->version >= 5 &&
               !base_slice_equal(r->metadata_id,
                                 base_slice(r->entry->metadata_id, BASE_DIGEST_LEN))) {
        options.new_metadata_id = base_slice(r->entry->metadata_id, BASE_DIGEST_LEN);
    }
    return options;
}

/* Appends the RESULT message to the connection's output. A partly encoded message is discarded on
 * failure. */
static int put_response(struct serveri_native_request *r)
{
    struct cql_wire_out *out = &r->conn->out;
    const struct cql_rows_options options = choose_rows_options(r);
    struct base_slice warnings[CQL_WARNINGS_MAX];

    /* The tracing id and the warnings precede the result. */
    const struct cql_prefix prefix = {.has_tracing_id = r->has_tracing_id,
                                      .tracing_id = r->tracing_id,
                                      .warnings = warnings,
                                      .warning_count =
                                          r->conn->version >= 4 ? r->exec.warning_count : 0};
    for (size_t i = 0; i < prefix.warning_count; i++)
        warnings[i] = base_slice_str(r->exec.warnings[i]);

    BASE_TRY(cql_wire_begin(out, CQL_OPCODE_RESULT, r->stream, cql_prefix_flags(&prefix)));
    int rc = cql_put_prefix(&out->bytes, &prefix);
    if (rc == BASE_OK)
        rc = cql_put_result(&out->bytes, out->version, &r->exec.result, &options);

    return cql_wire_finish(out, rc);
}

void serveri_request_respond(struct serveri_native_request *r)
{
    const struct cql_exec *exec = &r->exec;
    serveri_audit_request(r, exec->rc, &exec->err);
    if (r->conn->is_closed)
        return;
    if (exec->rc != BASE_OK) {
        serveri_request_respond_error(r, exec->rc, &exec->err, &exec->outcome);
        return;
    }
    serveri_conn_ensure_output_buffer(r->conn);
    int rc = put_response(r);
    if (rc != BASE_OK)
        serveri_request_respond_error(r, rc, NULL, NULL);
    serveri_conn_schedule_flush(r->conn);
}
