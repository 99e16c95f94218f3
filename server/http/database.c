/* POST /api/v1/database?args=KEYSPACE: describes a replicated database for the dashboard. It reads
 * through the same protocol as every client (features/pages/), so nothing here knows the stored
 * format. Runs on an API worker thread and may block.
 *
 * Response:
 *   {"retention_seconds": 86400, "writers": ["app[17]@host", …], "commits": [COMMIT, …],
 *    "oldest": COMMIT}
 * where a COMMIT is
 *   {"commit": 5, "time_us": …, "client": "app[17]@host", "written_bytes": …, "size_bytes": …}
 *
 * The first writer holds the lock. The commits are the latest ones, in descending order. The
 * member "oldest" is absent if there is no commit, or if the oldest has just expired or is lost. */
#include "model/schema/database.h"
#include "base/json.h"
#include "features/pages/client.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "server/http/http_private.h"

enum { COMMITS_MAX = 20 };

/* Returns OK if the sender has SELECT on both tables of the database, as any reader of it must. */
static int authorize(struct serveri_call *call, const char *keyspace)
{
    static const char *const names[] = {MODEL_DATABASE_HEAD, MODEL_DATABASE_OBJECTS};
    struct model_schema *schema = node_schema(call->node);
    int rc = BASE_OK;

    for (size_t i = 0; rc == BASE_OK && i < BASE_COUNT(names); i++) {
        struct cql_resource table = {.kind = CQL_RESOURCE_TABLE,
                                     .keyspace = base_slice_str(keyspace),
                                     .name = base_slice_str(names[i])};
        rc = cql_resource_identify(&table, schema, NULL)
                 ? auth_authorize(call->sender.principal, CQL_PERMISSION_SELECT, &table, &call->err)
                 : base_err_set(&call->err, BASE_E_NOTFOUND, "keyspace %s has no ordinary tables",
                                keyspace);
    }

    model_schema_release(schema);
    return rc;
}

static int put_commit(struct pages_connection *db, uint64_t sequence, struct base_json_writer *w,
                      const char *key, struct base_err *err)
{
    struct pages_commit_info info;
    char client[MODEL_DB_NAME_SIZE];
    BASE_TRY(pages_describe_commit(db, sequence, &info, err));

    base_json_open_object(w, key);
    base_json_u64(w, "commit", sequence);
    base_json_u64(w, "time_us", info.stamp.time_us);
    base_json_str(w, "client", pages_sanitize_name(info.stamp.client, client));
    base_json_u64(w, "written_bytes", info.stamp.written);
    base_json_u64(w, "size_bytes", info.size);
    base_json_close_object(w);
    return BASE_OK;
}

static int put_writers(struct pages_connection *db, struct base_json_writer *w,
                       struct base_err *err)
{
    char name[MODEL_DB_NAME_SIZE], leader[MODEL_DB_NAME_SIZE];
    BASE_AUTO_BUF(names, SIZE_MAX / 2);
    const int rc = pages_list_writers(db, &names, leader, err);

    base_json_open_array(w, "writers");
    for (size_t at = 0; at < names.len; at += MODEL_DB_NAME_SIZE)
        base_json_str(w, NULL, pages_sanitize_name((char *)names.data + at, name));
    base_json_close_array(w);
    return rc;
}

static int put_database(struct pages_connection *db, void *response, struct base_err *err)
{
    uint32_t retention_s;
    BASE_TRY(pages_begin(db, err));
    BASE_TRY(pages_get_retention(db, &retention_s, err));
    const uint64_t latest = pages_get_sequence(db);

    struct base_json_writer w;
    base_json_writer_init(&w, response);
    base_json_open_object(&w, NULL);
    base_json_u64(&w, "retention_seconds", retention_s);
    BASE_TRY(put_writers(db, &w, err));

    int rc = BASE_OK;
    base_json_open_array(&w, "commits");
    for (uint64_t i = 0; rc == BASE_OK && i < COMMITS_MAX && latest - i >= pages_get_oldest(db);
         i++)
        rc = put_commit(db, latest - i, &w, NULL, err);
    base_json_close_array(&w);
    if (rc == BASE_OK && latest >= pages_get_oldest(db))
        rc = put_commit(db, pages_get_oldest(db), &w, "oldest", err);

    /* The rest of the response is still useful if earlier commits have expired or are lost. */
    if (rc != BASE_OK && rc != BASE_E_STALE && rc != BASE_E_CORRUPT)
        return rc;
    base_err_clear(err);
    base_json_close_object(&w);
    return base_err_explain(err, base_json_finish(&w), "cannot encode the response");
}

int serveri_http_database(struct serveri_call *call)
{
    if (call->arg_count != 1)
        return base_err_set(&call->err, BASE_E_SYNTAX, "expected args=KEYSPACE");
    BASE_TRY(node_check_usable(call->node, &call->err));
    BASE_TRY(authorize(call, call->args[0]));
    return pages_read_on_member(call->node, call->args[0], call->stopping, put_database,
                                &call->response, &call->err);
}
