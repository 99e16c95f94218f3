/* Writes and reads the files of one table's snapshot (snapshot_files.h). */
#include "features/backup/local/snapshot_files.h"

#include "base/checksum.h"
#include "base/fs.h"
#include "base/json.h"
#include "base/scoped.h"
#include "cql/ddl/describe.h"
#include "features/backup/local/snapshots.h"
#include "lsm/core/snapshot.h"
#include "model/type/type.h"
#include "node/query/owned_tables.h"
#include "ring/members.h"

#define SCHEMA_CQL "schema.cql"
#define FILE_SIZE_MAX ((size_t)64 << 20)
#define DIGEST_FORMAT "-%016llx"
enum { FORMAT_WITHOUT_FILES = 1, SCHEMA_FORMAT = 2, CHECKSUM_SIZE = 8, DIGEST_DIGITS = 16 };

/* Names and whole files. */

/* Returns true if `rest` is `extension`, with or without a digest before it. The names of release
 * 0.3.0 have none. */
static bool has_extension(const char *rest, const char *extension)
{
    if (rest[0] == '-' && strspn(rest + 1, "0123456789abcdef") == DIGEST_DIGITS)
        rest += 1 + DIGEST_DIGITS;
    return strcmp(rest, extension) == 0;
}

static bool is_named(const char *name, const char *stem, const char *extension)
{
    return strncmp(name, stem, strlen(stem)) == 0 && has_extension(name + strlen(stem), extension);
}

bool backupi_is_sstable_name(const char *name)
{
    const size_t digits = strspn(name, "0123456789");
    return digits > 0 && has_extension(name + digits, ".sst");
}

bool backupi_is_snapshot_file_name(const char *name)
{
    return strcmp(name, BACKUPI_SNAPSHOT_MANIFEST) == 0 || strcmp(name, SCHEMA_CQL) == 0 ||
           is_named(name, "keyspace", ".cql") || is_named(name, "schema", ".bin") ||
           backupi_is_sstable_name(name);
}

/* Writes the name of a file that has the contents `bytes` to `name`, and returns it. */
static const char *name_by_contents(char name[BACKUPI_SNAPSHOT_NAME_SIZE], const char *stem,
                                    const struct base_buf *bytes, const char *extension)
{
    snprintf(name, BACKUPI_SNAPSHOT_NAME_SIZE, "%s" DIGEST_FORMAT "%s", stem,
             (unsigned long long)base_checksum(bytes->data, bytes->len), extension);
    return name;
}

/* Creates and syncs a file with the contents of `bytes`, and empties that. `encode_rc` is the
 * result of filling it. */
static int write_file(struct base_fs *fs, const char *dir, const char *name, int encode_rc,
                      struct base_buf *bytes, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    struct base_file *file;
    if (encode_rc != BASE_OK)
        return base_err_set(err, encode_rc, "cannot encode %s: %s", name,
                            base_err_describe(encode_rc));
    BASE_TRY(base_fs_open(fs, backupi_join_path(path, dir, name),
                          BASE_OPEN_WRITE | BASE_OPEN_CREATE | BASE_OPEN_EXCLUSIVE, &file, err));
    int rc = base_file_write(file, 0, bytes->data, bytes->len, err);
    if (rc == BASE_OK)
        rc = base_file_sync(file, err);
    base_file_close(file);
    base_buf_reset(bytes);
    return rc;
}

/* Initializes `bytes` and reads the file into it. */
static int read_file(struct base_fs *fs, const char *path, struct base_buf *bytes,
                     struct base_err *err)
{
    struct base_file *file;
    uint64_t size = 0;
    base_buf_init(bytes, FILE_SIZE_MAX);
    BASE_TRY(base_fs_open(fs, path, BASE_OPEN_READ, &file, err));
    int rc = base_file_size(file, &size, err);
    if (rc == BASE_OK && (size == 0 || size > FILE_SIZE_MAX))
        rc = base_err_set(err, BASE_E_CORRUPT, "%s is empty or too large", path);
    if (rc == BASE_OK && base_buf_reserve(bytes, (size_t)size) != BASE_OK)
        rc = base_err_no_memory(err, path);
    if (rc == BASE_OK)
        rc = base_file_read(file, 0, bytes->data, (size_t)size, &bytes->len, err);
    base_file_close(file);
    return rc;
}

/* The schema file. */

/* Appends the token ranges for which the node serves reads in the keyspace. */
static void add_owned_ranges(const struct backupi_snapshot_origin *origin,
                             const struct model_keyspace *keyspace, struct base_buf *out)
{
    const struct base_uuid host_id = origin->node->identity.host_id;
    struct ring_placement *placement = NULL;
    int64_t all[] = {INT64_MIN, INT64_MAX}, *bounds = all;
    size_t count = 1;

    int rc = origin->ring ? ring_placement_new(origin->ring, keyspace->name, &keyspace->replication,
                                               host_id, &placement, NULL)
                          : BASE_OK;
    if (rc == BASE_E_INVALID) /* the keyspace has no replicas, so no range has ever moved */
        rc = BASE_OK;
    if (placement && !(bounds = calloc(placement->range_count + 1, sizeof all)))
        rc = BASE_E_NOMEM;
    if (placement && bounds)
        count = ring_placement_get_read_ranges(placement, host_id, bounds);

    base_buf_add_varint(out, count);
    for (size_t i = 0; rc == BASE_OK && i < 2 * count; i++)
        base_buf_add_le64(out, (uint64_t)bounds[i]);

    if (bounds != all)
        free(bounds);
    ring_placement_release(placement);
    base_buf_record(out, rc);
}

/* Appends a schema that has only the table, the base table of a view, and the keyspace's types. */
static int encode_definition(const struct model_schema *schema,
                             const struct model_keyspace *keyspace, const struct model_table *table,
                             struct base_buf *out)
{
    const struct model_table *tables[2];
    struct model_keyspace reduced = *keyspace;
    reduced.tables = tables;
    reduced.table_count = 0;
    for (size_t i = 0; i < keyspace->table_count; i++)
        if (keyspace->tables[i] == table ||
            (table->view && base_uuid_equal(keyspace->tables[i]->id, table->view->table_id)))
            tables[reduced.table_count++] = keyspace->tables[i];
    return model_schema_encode(&(struct model_schema){.epoch = schema->epoch,
                                                      .keyspaces = &reduced,
                                                      .keyspace_count = 1,
                                                      .tables_by_id = tables,
                                                      .table_count = reduced.table_count},
                               out);
}

static int encode_schema(const struct backupi_snapshot_origin *origin,
                         const struct model_keyspace *keyspace, const struct model_table *table,
                         struct base_slice files, struct base_buf *out)
{
    base_buf_add_u8(out, SCHEMA_FORMAT);
    base_buf_add(out, table->id.bytes, sizeof table->id.bytes);
    add_owned_ranges(origin, keyspace, out);
    base_buf_add_bytes(out, files);
    base_buf_record(out, encode_definition(origin->schema, keyspace, table, out));
    BASE_TRY(base_buf_end(out));
    return base_buf_put_le64(out, base_checksum(out->data, out->len));
}

static int decode_owned_ranges(struct base_reader *in, struct backupi_snapshot_schema *out)
{
    uint64_t count, bound;
    if (!base_get_varint(in, &count) || count > base_reader_left(in) / (2 * sizeof bound))
        return BASE_E_CORRUPT;
    out->range_count = (size_t)count;
    out->bounds = calloc(2 * out->range_count + 1, sizeof *out->bounds);
    if (!out->bounds)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < 2 * out->range_count; i++) {
        if (!base_get_u64le(in, &bound) || (i > 0 && (int64_t)bound < out->bounds[i - 1]))
            return BASE_E_CORRUPT;
        out->bounds[i] = (int64_t)bound;
    }
    return BASE_OK;
}

static bool is_json_array(struct base_slice value)
{
    return value.len > 0 && value.data[0] == '[';
}

static int decode_schema(struct base_slice bytes, struct backupi_snapshot_schema *out)
{
    struct base_uuid id;
    uint8_t format;
    if (bytes.len < CHECKSUM_SIZE)
        return BASE_E_CORRUPT;

    bytes.len -= CHECKSUM_SIZE;
    struct base_reader in = base_reader(bytes);
    if (base_get_le64(bytes.data + bytes.len) != base_checksum(bytes.data, bytes.len) ||
        !base_get_u8(&in, &format))
        return BASE_E_CORRUPT;
    if (format != SCHEMA_FORMAT && format != FORMAT_WITHOUT_FILES)
        return BASE_E_VERSION;

    if (!base_get_uuid(&in, &id))
        return BASE_E_CORRUPT;
    BASE_TRY(decode_owned_ranges(&in, out));
    if (format != FORMAT_WITHOUT_FILES &&
        (!base_get_bytes(&in, &out->files) || !is_json_array(out->files)))
        return BASE_E_CORRUPT;

    BASE_TRY(model_schema_decode(base_slice(in.next, base_reader_left(&in)), &out->schema, NULL));
    if (!(out->table = model_schema_table_by_id(out->schema, id)))
        return BASE_E_CORRUPT;
    return BASE_OK;
}

struct schema_search {
    char name[BACKUPI_SNAPSHOT_NAME_SIZE];
    size_t count;
};

static int note_schema_file(void *ctx, const char *name)
{
    struct schema_search *search = ctx;
    if (is_named(name, "schema", ".bin") && search->count++ == 0)
        snprintf(search->name, sizeof search->name, "%s", name);
    return 0;
}

int backupi_snapshot_read_schema(struct base_fs *fs, const char *dir,
                                 struct backupi_snapshot_schema *out, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    struct schema_search search = {0};
    *out = (struct backupi_snapshot_schema){0};

    BASE_TRY(base_fs_list(fs, dir, note_schema_file, &search, err));
    if (search.count == 0)
        return base_err_set(err, BASE_E_NOTFOUND, "%s has no schema-*.bin", dir);
    if (search.count > 1)
        return base_err_set(
            err, BASE_E_INVALID,
            "%s has the files of %zu snapshots; keep each snapshot in a directory of "
            "its own",
            dir, search.count);

    BASE_TRY(read_file(fs, backupi_join_path(path, dir, search.name), &out->bytes, err));
    const int rc = decode_schema(base_buf_view(&out->bytes), out);
    if (rc != BASE_OK)
        return base_err_set(err, rc, "cannot decode %s: %s", path,
                            rc == BASE_E_VERSION ? "a newer release has written it"
                                                 : base_err_describe(rc));
    if (out->files.len)
        return BASE_OK;

    BASE_TRY(backupi_snapshot_read_manifest(fs, dir, &out->manifest, err));
    out->files = out->manifest.files;
    return BASE_OK;
}

void backupi_snapshot_schema_fini(struct backupi_snapshot_schema *schema)
{
    model_schema_release(schema->schema);
    free(schema->bounds);
    base_buf_fini(&schema->bytes);
    base_buf_fini(&schema->manifest.text);
}

/* manifest.json. */

void backup_put_json_time(struct base_json_writer *json, const char *key, int64_t ms)
{
    uint8_t value[8];
    BASE_AUTO_BUF(text, 64);
    base_put_be64(value, (uint64_t)ms);
    base_json_key(json, key);
    const int rc = model_value_to_text(model_type_scalar(MODEL_TYPE_TIMESTAMP),
                                       base_slice(value, sizeof value), &text, NULL);
    if (json->rc == BASE_OK)
        json->rc = rc;
    if (ms)
        base_json_string(json, NULL, base_buf_view(&text));
    else
        base_json_null(json, NULL);
}

bool backup_parse_time(struct base_slice text, int64_t *ms)
{
    BASE_AUTO_BUF(value, 64);
    const bool is_valid =
        model_scalar_from_text(model_type_scalar(MODEL_TYPE_TIMESTAMP), text, &value) == BASE_OK &&
        value.len == sizeof *ms;
    *ms = is_valid ? (int64_t)base_get_be64(value.data) : 0;
    return is_valid;
}

static bool get_json_time(struct base_slice object, const char *key, int64_t *ms)
{
    const struct base_slice value = base_json_member(object, key);
    *ms = 0;
    return base_slice_equal(value, BASE_SLICE_LIT("null")) ||
           (value.len > 2 && value.data[0] == '"' &&
            backup_parse_time(base_slice(value.data + 1, value.len - 2), ms));
}

int backupi_snapshot_read_manifest(struct base_fs *fs, const char *dir,
                                   struct backupi_snapshot_manifest *out, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    *out = (struct backupi_snapshot_manifest){0};
    BASE_TRY(
        read_file(fs, backupi_join_path(path, dir, BACKUPI_SNAPSHOT_MANIFEST), &out->text, err));
    const struct base_slice text = base_buf_view(&out->text);
    out->files = base_json_member(text, "files");
    if (!is_json_array(out->files) || !get_json_time(text, "created_at", &out->created_ms) ||
        !get_json_time(text, "expires_at", &out->expires_ms))
        return base_err_set(err, BASE_E_CORRUPT, "%s is malformed", path);
    return BASE_OK;
}

struct sstable_list {
    const struct node *node;
    const char *dir;
    struct base_json_writer *json;
    struct base_err *err;
};

/* Gives a saved SSTable its final name, and lists it. Its number alone is used again by a store
 * that was wiped or restored. Reading the contents would take too long, so the digest covers what
 * identifies the file, which never changes. */
static int add_sstable(void *ctx, const char *store_name)
{
    const struct sstable_list *list = ctx;
    char name[BACKUPI_SNAPSHOT_NAME_SIZE];
    BASE_SCOPED(char, from, NODE_PATH_LEN_MAX, list->err);
    BASE_SCOPED(char, to, NODE_PATH_LEN_MAX, list->err);
    struct stat st;
    if (lstat(backupi_join_path(from, list->dir, store_name), &st) != 0)
        return base_err_errno(list->err, "examine", from);
    const struct base_uuid *host_id = &list->node->identity.host_id;
    const uint64_t identity[] = {base_checksum(host_id->bytes, sizeof host_id->bytes), st.st_ino,
                                 (uint64_t)st.st_size, (uint64_t)st.st_mtim.tv_sec,
                                 (uint64_t)st.st_mtim.tv_nsec};
    snprintf(name, sizeof name, "%.*s" DIGEST_FORMAT ".sst", (int)strcspn(store_name, "."),
             store_name, (unsigned long long)base_checksum(identity, sizeof identity));
    base_json_str(list->json, NULL, name);
    return base_fs_rename(list->node->fs, from, backupi_join_path(to, list->dir, name), list->err);
}

/* Lists a hidden range of the preceding SSTable. Older releases refuse a list with such an element,
 * and so cannot import the stale rows. */
static void add_hidden_range(void *ctx, int64_t after, int64_t upto)
{
    struct base_json_writer *json = ((const struct sstable_list *)ctx)->json;
    base_json_open_object(json, NULL);
    base_json_u64(json, "hidden_after", (uint64_t)after);
    base_json_u64(json, "hidden_upto", (uint64_t)upto);
    base_json_close_object(json);
}

/* Links the SSTables into `dir`, and fills `text` with the manifest that names them. The rows of a
 * view cannot be imported, so they are not saved. */
static int save_rows(const struct backupi_snapshot_origin *origin, const struct model_table *table,
                     const char *dir, struct base_buf *text, struct base_err *err)
{
    struct base_json_writer json;
    struct sstable_list list = {origin->node, dir, &json, err};
    const struct lsm_snapshot_target target = {dir, origin->skips_memtables, add_sstable, &list,
                                               add_hidden_range};

    base_json_writer_init(&json, text);
    base_json_open_object(&json, NULL);
    base_json_open_array(&json, "files");
    if (!table->view)
        BASE_TRY(lsm_snapshot_save_table(origin->pinned, table->id, &target, err));
    base_json_close_array(&json);

    backup_put_json_time(&json, "created_at", origin->created_ms);
    backup_put_json_time(&json, "expires_at", origin->expires_ms);
    base_json_bool(&json, "ephemeral", false);
    base_json_close_object(&json);

    return base_err_explain(err, base_json_finish(&json),
                            "cannot encode " BACKUPI_SNAPSHOT_MANIFEST);
}

/* The script keeps the table's ID, so it must not name an owning database: a database file that has
 * dropped that ID would drop the recreated table too. */
static int describe_table(const struct model_schema *schema, const struct model_table *table,
                          struct base_buf *out)
{
    struct model_table unowned = *table;
    BASE_AUTO_ARENA(arena);
    BASE_TRY(node_remove_owning_db(&arena, &unowned));
    return cql_describe_table_script(schema, &unowned, out);
}

int backupi_snapshot_write_files(const struct backupi_snapshot_origin *origin,
                                 const struct model_table *table, const char *dir,
                                 struct base_err *err)
{
    const struct model_keyspace *keyspace = model_schema_keyspace(origin->schema, table->keyspace);
    struct base_fs *fs = origin->node->fs;
    BASE_AUTO_BUF(manifest, FILE_SIZE_MAX);
    BASE_AUTO_BUF(bytes, FILE_SIZE_MAX);
    char name[BACKUPI_SNAPSHOT_NAME_SIZE];

    BASE_TRY(save_rows(origin, table, dir, &manifest, err));

    const struct base_slice files = base_json_member(base_buf_view(&manifest), "files");
    int rc = encode_schema(origin, keyspace, table, files, &bytes);
    BASE_TRY(
        write_file(fs, dir, name_by_contents(name, "schema", &bytes, ".bin"), rc, &bytes, err));

    rc = cql_describe_keyspace_script(keyspace, &bytes);
    BASE_TRY(
        write_file(fs, dir, name_by_contents(name, "keyspace", &bytes, ".cql"), rc, &bytes, err));

    rc = describe_table(origin->schema, table, &bytes);
    BASE_TRY(write_file(fs, dir, SCHEMA_CQL, rc, &bytes, err));

    BASE_TRY(write_file(fs, dir, BACKUPI_SNAPSHOT_MANIFEST, BASE_OK, &manifest, err));
    return base_fs_sync_dir(fs, dir, err);
}
