/* The object store in an S3 bucket (objects.h). backup/s3/ implements the protocol. */
#include "backup/s3/s3.h"

#include "backup/objects/objects.h"

struct s3_store {
    struct backup_objects base;
    struct backup_s3 *client;
};

static struct backup_s3 *get_client(struct backup_objects *store)
{
    return BASE_CONTAINER(store, struct s3_store, base)->client;
}

static int put_object(struct backup_objects *store, const char *key,
                      const struct backup_object_input *input, struct base_err *err)
{
    BASE_TRY(backupi_objects_check_key(key, err));
    return backup_s3_put(get_client(store), key, input->size_bytes, input->read, input->ctx, err);
}

static int get_object(struct backup_objects *store, const char *key, backup_s3_write_fn *write,
                      void *ctx, struct base_err *err)
{
    BASE_TRY(backupi_objects_check_key(key, err));
    return backup_s3_get(get_client(store), key, write, ctx, err);
}

struct visitor {
    int (*visit)(void *ctx, const struct backup_object_info *info);
    void *ctx;
};

static int visit_object(void *ctx, const char *key, uint64_t size_bytes, int64_t modified_s)
{
    const struct visitor *v = ctx;
    if (!backup_objects_is_valid_key(key)) /* such as a folder that a web console has created */
        return BASE_OK;
    return v->visit(v->ctx, &(struct backup_object_info){key, size_bytes, modified_s});
}

static int list_objects(struct backup_objects *store, const char *prefix,
                        int (*visit)(void *ctx, const struct backup_object_info *info), void *ctx,
                        struct base_err *err)
{
    return backup_s3_list(get_client(store), prefix, visit_object, &(struct visitor){visit, ctx},
                          err);
}

static int remove_object(struct backup_objects *store, const char *key, struct base_err *err)
{
    BASE_TRY(backupi_objects_check_key(key, err));
    return backup_s3_delete(get_client(store), key, err);
}

static int remove_partial(struct backup_objects *store, const char *prefix, struct base_err *err)
{
    return backup_s3_abort_uploads(get_client(store), prefix, err);
}

static void close_store(struct backup_objects *store)
{
    backup_s3_close(get_client(store));
    free(BASE_CONTAINER(store, struct s3_store, base));
}

int backup_objects_open_s3(const char *url, int (*check_cancelled)(struct base_err *err),
                           struct backup_objects **out, struct base_err *err)
{
    static const struct backup_objects_ops ops = {.put = put_object,
                                                  .get = get_object,
                                                  .list = list_objects,
                                                  .remove = remove_object,
                                                  .remove_partial = remove_partial,
                                                  .close = close_store};
    struct s3_store *store = malloc(sizeof *store);
    *out = NULL;
    if (!store)
        return base_err_no_memory(err, "open the bucket");
    store->base = (struct backup_objects){.ops = &ops, .is_remote = true};
    const int rc = backup_s3_open(url, check_cancelled, &store->client, err);
    if (rc == BASE_OK)
        *out = &store->base;
    else
        free(store);
    return rc;
}
