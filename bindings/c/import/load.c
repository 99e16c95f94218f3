/* ringlet_import(), which runs the steps of a load and describes its outcome (README.md). */
#include "bindings/c/import/load.h"

#include <errno.h>

#include "bindings/c/import/spool.h"

int capi_report_progress(struct capi_load *load, uint64_t written)
{
    const struct ringlet_import_options *options = load->options;
    const uint64_t previous = load->progress;
    load->progress = (load->row_count + written) / 2; /* each pass counts for half of a row */
    if (options->progress && load->progress > previous &&
        options->progress(options->context, load->progress) != 0)
        return base_err_set(load->err, BASE_E_INTERRUPTED, "interrupted");
    return capi_check(&load->op, load->err);
}

int capi_check_stream(struct ArrowArrayStream *stream, int errnum, struct base_err *err)
{
    if (errnum == 0)
        return BASE_OK;
    const char *text = stream->get_last_error ? stream->get_last_error(stream) : NULL;
    const int rc = errnum == EINTR    ? BASE_E_INTERRUPTED
                   : errnum == EINVAL ? BASE_E_INVALID
                                      : base_err_from_errno(errnum);
    return base_err_set(err, rc, "the source failed: %.700s", text ? text : base_err_describe(rc));
}

/* The caller keeps *schema and *name until the load ends, because that borrows from them. */
static int run(struct capi_load *load, const char *table, struct ArrowArrayStream *stream,
               struct ArrowSchema *schema, struct model_table_name *name)
{
    if (!stream || !stream->release || !stream->get_schema || !stream->get_next)
        return base_err_set(load->err, BASE_E_INVALID, "the stream is missing or was released");

    BASE_TRY(node_prepare_write(load->op.session, load->err));
    load->is_atomic = node_is_standalone(load->op.node);
    load->schema = node_schema(load->op.node);

    const int rc = capi_find_table(&load->op, load->schema, table, &load->table, name, load->err);
    if (rc != BASE_OK && rc != BASE_E_NOTFOUND)
        return rc;
    base_err_clear(load->err);

    load->keyspace = base_slice_str(name->keyspace);
    load->name = base_slice_str(name->table);
    BASE_TRY(capi_check_stream(stream, stream->get_schema(stream, schema), load->err));
    BASE_TRY(capi_parse_frame(&load->arena, schema, &load->frame, load->err));
    BASE_TRY(capi_plan_load(load));

    if (!(load->spool = capi_spool_new(node_dir(load->op.node))))
        return BASE_E_NOMEM;
    BASE_TRY(capi_stage_rows(load, stream));
    BASE_TRY(capi_bind_table(load));
    return capi_apply_rows(load);
}

static int describe_failure(const struct capi_load *load, const char *table, int rc)
{
    const unsigned long long written = load->result.written, uncertain = load->result.uncertain;
    const char *cause = base_err_message(load->err, rc);
    if (written || uncertain)
        return base_err_set(load->err, rc,
                            "%s: the first %llu rows were written, the next %llu may have been, "
                            "and the last %llu were not: %s",
                            table, written, uncertain, load->row_count - written - uncertain,
                            cause);
    return base_err_set(load->err, rc, "%s: %s (%s)", table, cause,
                        load->has_created ? "the table was created, but no row was written"
                                          : "nothing was written");
}

static int import(struct ringlet_store *store, const char *table, struct ArrowArrayStream *stream,
                  const struct ringlet_import_options *options, bool must_create,
                  struct ringlet_import_result *result, struct ringlet_error *error)
{
    static const struct ringlet_import_options defaults;
    struct base_err err = {0};
    struct capi_load load = {
        .options = options ? options : &defaults, .must_create = must_create, .err = &err};
    struct ArrowSchema schema = {0};
    struct model_table_name name = {0};
    table = table ? table : "";
    base_arena_init(&load.arena);

    int rc = capi_begin(store, &load.op, &err);
    if (rc == BASE_OK)
        rc = run(&load, table, stream, &schema, &name);
    if (rc != BASE_OK)
        rc = describe_failure(&load, table, rc);
    if (result)
        *result = load.result;

    if (schema.release)
        schema.release(&schema);
    if (stream && stream->release)
        stream->release(stream);
    capi_spool_free(load.spool);
    base_hash_fini(&load.static_times);
    model_schema_release(load.schema);
    model_schema_release(load.planned_schema);
    base_arena_fini(&load.arena);
    capi_end(&load.op);
    return capi_report(rc, &err, error);
}

int ringlet_import(struct ringlet_store *store, const char *table, struct ArrowArrayStream *stream,
                   const struct ringlet_import_options *options,
                   struct ringlet_import_result *result, struct ringlet_error *error)
{
    return import(store, table, stream, options, false, result, error);
}

int ringlet_import_new(struct ringlet_store *store, const char *table,
                       struct ArrowArrayStream *stream,
                       const struct ringlet_import_options *options,
                       struct ringlet_import_result *result, struct ringlet_error *error)
{
    return import(store, table, stream, options, true, result, error);
}
