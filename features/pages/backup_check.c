/* Checks that the replicated databases in a backup are complete (backup_check.h). It stages their
 * tables as a restore does, and runs the database's protocol on a read-only store of those rows. */
#include "features/pages/backup_check.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "features/pages/client.h"
#include "features/pages/tables.h"
#include "model/row/read.h"
#include "model/schema/database.h"
#include "model/schema/schema.h"
#include "node/os/host.h"

struct saved_store {
    struct pages_store port;
    struct pages_host host;
    struct backup_meter *meter;
    struct backup_restore *files;
    struct pages_tables tables;
    struct base_arena arena; /* reset after each read */
};

/* Passes rows of one partition to sink->on_object. `count` is as for pages_build_read(). */
static int read_rows(struct saved_store *s, const struct model_table *table,
                     const struct model_db_ref *refs, size_t count, const struct pages_fetch *sink,
                     struct base_err *err)
{
    struct model_source *source;
    struct model_partition partition;
    struct model_item item;
    base_arena_reset(&s->arena);
    const struct model_read *cmd = pages_build_read(table, refs, count, false, &s->arena);
    if (!cmd)
        return base_err_no_memory(err, NULL);
    BASE_TRY(backup_restore_read(s->files, table, BACKUP_RESTORE_LIVE, cmd, &source, err));

    int rc = source->ops->partition(source, &partition, err);
    while (rc == BASE_OK && partition.pkey.len &&
           (rc = source->ops->next(source, &item, err)) == BASE_OK && item.kind == MODEL_ITEM_ROW)
        rc = pages_deliver_row(table, refs->chunk, item.ckey, item.row, sink, err);
    source->ops->close(source);
    return rc;
}

static int read_head(struct pages_store *port, const struct pages_head_read *read,
                     struct base_err *err)
{
    struct saved_store *s = BASE_CONTAINER(port, struct saved_store, port);
    struct pages_head_read copy = *read;
    const struct pages_fetch sink = {.on_object = pages_deliver_slot, .ctx = &copy};
    return read_rows(s, s->tables.head, &(struct model_db_ref){0}, 0, &sink, err);
}

static int fetch_objects(struct pages_store *port, const struct pages_fetch *fetch,
                         struct base_err *err)
{
    struct saved_store *s = BASE_CONTAINER(port, struct saved_store, port);
    for (size_t from = 0, to = 0; from < fetch->count; from = to) {
        while (to < fetch->count && fetch->refs[to].chunk == fetch->refs[from].chunk)
            to++;
        BASE_TRY(read_rows(s, s->tables.objects, fetch->refs + from, to - from, fetch, err));
    }
    return BASE_OK;
}

static unsigned count_replicas(struct pages_store *port)
{
    (void)port;
    return 1;
}

/* Files have no transient failures, so the protocol has nothing to wait for. */
static bool may_continue(struct pages_host *host, uint64_t ns)
{
    struct backup_meter *meter = BASE_CONTAINER(host, struct saved_store, host)->meter;
    return ns == 0 && meter->advance(meter, 0, NULL) == BASE_OK;
}

static int write_pages(struct pages_connection *db, int fd, struct base_err *err)
{
    uint8_t block[PAGES_BLOCK_SIZE];
    const uint64_t size = pages_get_size(db);
    for (uint64_t at = 0; at < size; at += sizeof block) {
        const size_t len = size - at < sizeof block ? size - at : sizeof block;
        BASE_TRY(pages_read(db, at, block, len, err));
        errno = ENOSPC; /* the cause of a short write */
        if (write(fd, block, len) != (ssize_t)len)
            return base_err_errno(err, "write", "the database file");
    }
    return BASE_OK;
}

/* Returns CORRUPT if the latest commit of the database is incomplete. Otherwise it writes that to
 * `fd`, unless that is -1. */
static int check_database(struct backup_restore *files, const struct model_table *head,
                          const struct model_table *objects, struct backup_meter *meter, int fd,
                          struct base_err *err)
{
    static const struct pages_store_ops store_ops = {
        .read_head = read_head, .count_replicas = count_replicas, .fetch = fetch_objects};
    static const struct pages_host_ops host_ops = {.sleep = may_continue};
    struct saved_store store = {
        .port = {&store_ops, .is_unchecked = model_is_database_unchecked(head->options.comment)},
        .host = {&host_ops, node_real_clock(), node_real_random(), ""},
        .meter = meter,
        .files = files,
        .tables = {.head = head, .objects = objects}};
    base_arena_init(&store.arena);

    /* A shared cache would supply the pages of another backup. */
    const struct pages_config config = {
        &store.port, &store.host,           pages_cache_new(PAGES_CACHE_BYTES_DEFAULT),
        0,           &pages_default_limits, NULL};
    struct pages_connection *db = config.cache ? pages_connection_new(&config) : NULL;
    int rc = db ? pages_check(db, false, err) : base_err_no_memory(err, NULL);
    if (rc == BASE_OK && fd >= 0)
        rc = write_pages(db, fd, err);

    if (db)
        pages_connection_free(db);
    if (config.cache)
        pages_cache_free(config.cache);
    base_arena_fini(&store.arena);
    return rc;
}

int pages_export_backup(struct backup_objects *store, const struct backup_set *backup,
                        struct base_slice keyspace, const char *path, const char *work_dir,
                        struct backup_meter *meter, struct base_err *err)
{
    struct pages_tables found;
    BASE_TRY(pages_tables_look_up(backup->schema, keyspace, &found, err));
    const struct model_table *const tables[] = {found.head, found.objects};
    const struct backup_restore_input input = {
        store, backup, tables, 2, meter, path, .work_dir = work_dir};
    const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return base_err_errno(err, "create", path);

    struct backup_restore *files = NULL;
    int rc = found.head ? backup_restore_open(&input, &files, err) : BASE_OK;
    if (files && (rc = backup_restore_fetch(files, err)) == BASE_OK &&
        (rc = backup_restore_recover(files, &(uint64_t){0}, err)) == BASE_OK)
        rc = check_database(files, found.head, found.objects, meter, fd, err);

    backup_restore_close(files);
    close(fd);
    return rc;
}

int pages_check_backup(struct backup_objects *store, struct backup_set *backup,
                       struct backup_meter *meter, struct base_err *err)
{
    const struct model_schema *schema = backup->schema;
    const struct model_table **tables =
        base_arena_alloc(&backup->arena, (schema->keyspace_count + 1) * 2 * sizeof *tables);
    char purpose[BACKUP_ID_SIZE + 32];
    snprintf(purpose, sizeof purpose, "%s-%ld", backup->id, (long)getpid());
    struct backup_restore_input input = {.store = store,
                                         .backup = backup,
                                         .tables = tables,
                                         .meter = meter,
                                         .target = purpose,
                                         .work_dir = backup_get_default_work_dir()};
    if (!tables)
        return base_err_no_memory(err, NULL);

    for (size_t i = 0; i < schema->keyspace_count; i++) {
        struct pages_tables found;
        if (pages_tables_look_up(schema, schema->keyspaces[i].name, &found, NULL) == BASE_OK &&
            found.head && !backup_lacks_keyspace(backup, &schema->keyspaces[i])) {
            tables[input.table_count++] = found.head;
            tables[input.table_count++] = found.objects;
        }
    }

    struct backup_restore *files = NULL;
    int rc = input.table_count ? backup_restore_open(&input, &files, err) : BASE_OK;
    if (files && (rc = backup_restore_fetch(files, err)) == BASE_OK)
        rc = backup_restore_recover(files, &(uint64_t){0}, err);

    char names[BASE_ERR_TEXT_SIZE] = "";
    for (size_t i = 0, len; rc == BASE_OK && i < input.table_count; i += 2) {
        if ((rc = check_database(files, tables[i], tables[i + 1], meter, -1, err)) !=
            BASE_E_CORRUPT)
            continue;
        len = strlen(names);
        snprintf(names + len, sizeof names - len, "%s%.*s", len ? ", " : "",
                 BASE_SLICE_ARG(tables[i]->keyspace));
        rc = BASE_OK;
        base_err_clear(err);
    }
    backup_restore_close(files);

    if (rc == BASE_OK &&
        !(backup->incomplete = base_arena_strdup(&backup->arena, base_slice_str(names))))
        rc = base_err_no_memory(err, NULL);
    return rc == BASE_OK ? rc
                         : base_err_wrap(err, rc, "check the databases of backup %s in %s",
                                         backup->id, input.work_dir);
}
