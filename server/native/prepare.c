/* The PREPARE message. A short statement is prepared on the event loop. A long one is prepared on
 * the offload thread (node/cluster/offload.h), so that it does not delay other clients. */
#include "cql/exec.h"
#include "node/cluster/service.h"
#include "server/native/native_private.h"

/* Caches the statement `statement` and sends the PREPARED result, or sends the error if `rc` is not
 * BASE_OK. Consumes the reference to `statement`. */
static void respond_prepared(struct serveri_native_conn *conn, int16_t stream, int rc,
                             struct serveri_prepared *statement, const struct base_err *err)
{
    BASE_AUTO_BUF(body, 64u << 20);
    if (rc == BASE_OK) {
        statement =
            serveri_prepared_intern(&conn->native->prepared, conn->client.principal, statement);
        struct cql_prepared_info info = {.id = base_slice(statement->id, BASE_DIGEST_LEN),
                                         .result_metadata_id =
                                             base_slice(statement->metadata_id, BASE_DIGEST_LEN)};
        info.bind_count = cql_prepared_binds(statement->prepared, &info.binds);
        info.pk_count = cql_prepared_pk_binds(statement->prepared, &info.pk_indexes);
        info.column_count = cql_prepared_columns(statement->prepared, &info.columns);
        rc = cql_put_prepared(&body, conn->version, &info);
        serveri_prepared_mark_known(&conn->known_prepared, statement);
    }

    if (rc == BASE_OK) {
        serveri_conn_respond(conn, CQL_OPCODE_RESULT, stream, base_buf_view(&body));
    } else {
        struct cql_error error;
        cql_error_make(rc, err, NULL, &error);
        serveri_conn_respond_error(conn, stream, &error);
    }

    serveri_prepared_release(statement);
}

/* An offloaded PREPARE. It is allocated in the arena of its request. */
struct preparation {
    struct node_offload_job job;
    struct serveri_native_request *request;
    struct serveri_prepared *statement;
    int rc;
    struct base_err err;
};

static void run_offloaded_prepare(struct node_offload_job *job)
{
    struct preparation *p = BASE_CONTAINER(job, struct preparation, job);
    p->rc = serveri_prepared_make(p->request->conn->native->node, p->request->text,
                                  p->request->keyspace, &p->statement, &p->err);
}

static void finish_offloaded_prepare(struct node_offload_job *job)
{
    struct preparation *p = BASE_CONTAINER(job, struct preparation, job);
    struct serveri_native_request *r = p->request;
    serveri_audit_prepare(r->conn, r->text, r->keyspace, p->statement, p->rc, &p->err);
    r->is_audited = true;
    if (r->conn->is_closed)
        serveri_prepared_release(p->statement);
    else
        respond_prepared(r->conn, r->stream, p->rc, p->statement, &p->err);
    serveri_request_end(r);
}

/* Decodes a long PREPARE and submits it to the offload thread. The request is ended once it has
 * been responded to. */
static void offload_prepare(struct serveri_native_request *r)
{
    struct cql_prepare_request request;
    struct base_err err = {0};
    struct preparation *p = base_arena_zalloc(&r->arena, sizeof *p);

    int rc = p ? cql_get_prepare(r->conn->version, base_buf_view(&r->body), &request, &err)
               : base_err_no_memory(&err, NULL);
    if (rc == BASE_OK) {
        r->text = request.text;
        r->options.keyspace = request.keyspace;
        rc = serveri_request_set_keyspace(r, r->conn->client.keyspace, &err);
    }

    if (rc != BASE_OK) {
        serveri_request_respond_error(r, rc, &err, NULL);
        serveri_request_end(r);
        return;
    }

    p->request = r;
    p->job.run = run_offloaded_prepare;
    p->job.done = finish_offloaded_prepare;
    if (!node_offload_submit(&r->conn->native->node->cluster->offload, &p->job,
                             &r->conn->offload_turn)) {
        /* Without the thread, prepare on the loop and delay other clients. */
        run_offloaded_prepare(&p->job);
        finish_offloaded_prepare(&p->job);
    }
}

void serveri_prepare_handle(struct serveri_native_conn *conn, const struct cql_message *m)
{
    struct serveri_native *native = conn->native;
    struct cql_prepare_request request;
    struct serveri_prepared *statement = NULL;
    struct base_err err = {0};

    int rc = cql_get_prepare(conn->version, m->body, &request, &err);
    if (rc != BASE_OK) {
        serveri_conn_respond_errorf(conn, m->stream, CQL_ERROR_PROTOCOL, "%s", err.text);
        return;
    }

    if (m->body.len >= SERVERI_LONG_REQUEST) {
        struct serveri_native_request *r = serveri_request_begin(conn, m);
        if (r)
            offload_prepare(r);
        return;
    }

    native->stats.requests++;
    const struct base_slice keyspace =
        request.keyspace.data ? request.keyspace : base_slice_str(conn->client.keyspace);
    rc = serveri_prepared_make(native->node, request.text, keyspace, &statement, &err);
    serveri_audit_prepare(conn, request.text, keyspace, statement, rc, &err);
    respond_prepared(conn, m->stream, rc, statement, &err);
}
