/* The JSON of manifests and of the descriptions of checkpoints (docs/formats/backup.md). */
#include <inttypes.h>
#include <stdio.h>

#include "base/checksum.h"
#include "base/hex.h"
#include "base/json.h"
#include "features/backup/repository/backup_private.h"
#include "model/schema/schema.h"
#include "node/core/gains.h"
#include "ring/members.h"

#define FORMAT_PLAIN 1
#define FORMAT_ENCRYPTED 2
/* This is added to the format of a point with gains, which release 0.7.0 would ignore. */
#define FORMAT_WITH_GAINS 2
#define TIME_MAX_US (INT64_MAX / 2)
/* With the limit on a manifest's size, this keeps the sum of all sizes from overflowing. */
#define FILE_SIZE_MAX (UINT64_C(1) << 42)
enum { PATH_LEN_MAX = 200, TEXT_LEN_MAX = 4096 };

/* Decoding. After the first error, the functions return zero values and change nothing. */

struct decoder {
    struct backup_set *backup;
    int rc;
    struct base_err *err;
};

static void check_member(struct decoder *d, bool is_valid, const char *key)
{
    if (d->rc == BASE_OK && !is_valid)
        d->rc = base_err_set(d->err, BASE_E_CORRUPT, "\"%s\" is missing or invalid", key);
}

static bool has_member(struct base_slice object, const char *key)
{
    return base_json_member(object, key).len > 0;
}

static void *allocate(struct decoder *d, size_t size)
{
    void *p = d->rc == BASE_OK ? base_arena_zalloc(&d->backup->arena, size + 1) : NULL;
    if (!p && d->rc == BASE_OK)
        d->rc = base_err_no_memory(d->err, NULL);
    return p;
}

/* Returns a string member, which has no control characters. */
static const char *get_text(struct decoder *d, struct base_slice object, const char *key)
{
    BASE_AUTO_BUF(text, TEXT_LEN_MAX);
    check_member(d, base_json_get_string(object, key, &text) == BASE_OK, key);
    char *copy = allocate(d, text.len);
    for (size_t i = 0; copy && i < text.len; i++)
        copy[i] = text.data[i] < ' ' || text.data[i] == 0x7f ? '?' : (char)text.data[i];
    return copy ? copy : "";
}

/* Returns an integer member from 0 to `max`. */
static uint64_t get_number(struct decoder *d, struct base_slice object, const char *key,
                           uint64_t max)
{
    BASE_ASSERT(max < UINT64_MAX);
    const uint64_t value = base_json_get_u64(object, key, UINT64_MAX);
    check_member(d, value <= max, key);
    return d->rc == BASE_OK ? value : 0;
}

static struct base_slice get_bytes(struct decoder *d, struct base_slice object, const char *key)
{
    const struct base_slice quoted = base_json_member(object, key);
    check_member(d, quoted.len >= 2 && quoted.len % 2 == 0 && quoted.data[0] == '"', key);
    const size_t len = d->rc == BASE_OK ? quoted.len / 2 - 1 : 0;
    uint8_t *bytes = allocate(d, len);
    if (d->rc == BASE_OK)
        check_member(d, base_hex_parse(quoted.data + 1, bytes, len), key);
    return base_slice(bytes, d->rc == BASE_OK ? len : 0);
}

static uint64_t get_hash(struct decoder *d, struct base_slice object, const char *key)
{
    const struct base_slice bytes = get_bytes(d, object, key);
    check_member(d, bytes.len == 8, key);
    return d->rc == BASE_OK ? base_get_be64(bytes.data) : 0;
}

/* Advances to the next element of the array member `key`, which must be an object. */
static bool get_next_object(struct decoder *d, struct base_json_walk *walk, const char *key)
{
    bool has_more = false;
    check_member(d,
                 base_json_walk_next(walk, &has_more, NULL) == BASE_OK &&
                     (!has_more || walk->first.kind == BASE_JSON_OBJECT),
                 key);
    return d->rc == BASE_OK && has_more;
}

/* Begins a walk over the array member `key`, and returns its length, which is 1 to `max`. */
static size_t begin_array(struct decoder *d, struct base_slice object, const char *key, size_t max,
                          struct base_json_walk *walk)
{
    const struct base_slice array = base_json_member(object, key);
    size_t count = 0;
    check_member(d, array.len > 0, key);
    if (d->rc != BASE_OK)
        return 0;
    for (base_json_walk_begin(walk, array); get_next_object(d, walk, key);)
        count++;
    check_member(d, count > 0 && count <= max, key);
    base_json_walk_begin(walk, array);
    return d->rc == BASE_OK ? count : 0;
}

/* A manifest must not be able to put options or a token into a restored data directory. */
static bool is_valid_path(const char *path, bool is_log)
{
    if (is_log)
        return strlen(path) < sizeof((struct backup_log *)NULL)->path &&
               backup_objects_is_valid_key(path) &&
               strncmp(path, BACKUP_LOGS_PREFIX, strlen(BACKUP_LOGS_PREFIX)) == 0;
    return strlen(path) <= PATH_LEN_MAX && backup_objects_is_valid_key(path) &&
           (strncmp(path, "store/", strlen("store/")) == 0 ||
            strcmp(path, "catalog/data.mdb") == 0 || strcmp(path, "LOCK") == 0 ||
            strcmp(path, BACKUP_DATABASE_PATH) == 0);
}

static void decode_node(struct decoder *d, struct base_slice object, bool has_checksums,
                        struct backup_node *node)
{
    struct base_json_walk walk;
    check_member(d, base_uuid_parse(base_slice_str(get_text(d, object, "host_id")), &node->host_id),
                 "host_id");
    if (has_member(object, "log_position")) {
        node->log_position = get_number(d, object, "log_position", INT64_MAX);
        node->log_check = get_hash(d, object, "log_check");
    }
    if (has_member(object, "gains"))
        node->gains = get_bytes(d, object, "gains");
    check_member(d,
                 node->gains.len % NODE_GAIN_SIZE == 0 &&
                     node->gains.len <= NODE_GAINS_MAX * NODE_GAIN_SIZE,
                 "gains");

    if (node->log_check && !has_member(object, "files")) /* a mark, or a point without changes */
        return;

    node->file_count = begin_array(d, object, "files", BACKUPI_MANIFEST_SIZE_MAX / 64, &walk);
    node->files = allocate(d, node->file_count * sizeof *node->files);
    for (size_t i = 0; i < node->file_count && get_next_object(d, &walk, "files"); i++) {
        struct backup_file *file = &node->files[i];
        file->path = get_text(d, walk.value, "path");
        check_member(d, is_valid_path(file->path, d->backup->base != NULL), "path");
        file->size_bytes = get_number(d, walk.value, "size", FILE_SIZE_MAX);
        if (has_member(walk.value, "tag")) {
            file->tag = get_text(d, walk.value, "tag");
            check_member(d, backupi_is_valid_id(file->tag), "tag");
        }
        if (has_member(walk.value, "mode"))
            file->mode = (unsigned)get_number(d, walk.value, "mode", 0777);
        if (has_checksums)
            file->checksum = get_hash(d, walk.value, "checksum");
    }
}

/* Decodes the members that a manifest takes from its first checkpoint. */
static void decode_metadata(struct decoder *d, struct base_slice object)
{
    struct backup_set *b = d->backup;
    b->cluster_name = get_text(d, object, "cluster_name");
    if (b->base && !has_member(object, "schema")) {
        b->schema = model_schema_acquire(b->base->schema);
        b->ring = b->base->ring ? ring_state_acquire(b->base->ring) : NULL;
        b->member_count = b->base->member_count;
        return;
    }

    const struct base_slice schema = get_bytes(d, object, "schema");
    if (d->rc == BASE_OK)
        d->rc = model_schema_decode(schema, &b->schema, d->err);
    if (has_member(object, "ring")) {
        const struct base_slice ring = get_bytes(d, object, "ring");
        if (d->rc == BASE_OK)
            d->rc = ring_state_decode(ring, &b->ring, d->err);
    }
    b->member_count = b->ring && b->ring->member_count > 0 ? b->ring->member_count : 1;
}

int backupi_checkpoint_decode(struct base_slice text, struct backup_set *backup,
                              struct backup_node *node, struct base_err *err)
{
    struct decoder d = {backup, BASE_OK, err};
    const uint64_t epoch = get_number(&d, text, "epoch", INT64_MAX);
    node->taken_us = (int64_t)get_number(&d, text, "taken_us", TIME_MAX_US);
    decode_node(&d, text, false, node);
    if (!backup->schema)
        decode_metadata(&d, text);
    if (d.rc == BASE_OK && epoch != backup->schema->epoch)
        return base_err_set(err, BASE_E_STALE, "the nodes have different metadata epochs");
    return d.rc;
}

/* Puts the files that a point's node has in the base before its logs. */
static void add_base_files(struct decoder *d, struct backup_node *node)
{
    const struct backup_set *base = d->backup->base;
    const struct backup_node *saved = backup_find_node(base, node->host_id);
    check_member(d, saved != NULL, "host_id");
    struct backup_file *files =
        saved ? allocate(d, (saved->file_count + node->file_count) * sizeof *files) : NULL;
    if (!files)
        return;

    for (size_t i = 0; i < saved->file_count; i++)
        files[i] = saved->files[i];
    for (size_t i = 0; i < node->file_count; i++) {
        files[saved->file_count + i] = node->files[i];
        if (node < d->backup->nodes + d->backup->node_count)
            d->backup->log_bytes += node->files[i].size_bytes;
    }
    node->files = files;
    node->log_count = node->file_count;
    node->file_count += saved->file_count;
}

static void decode_backup(struct decoder *d, struct base_slice object)
{
    struct backup_set *b = d->backup;
    struct base_json_walk walk;
    const char *id = get_text(d, object, "id");
    check_member(d, backupi_is_valid_id(id), "id");
    if (d->rc == BASE_OK && strcmp(id, b->id) != 0)
        d->rc = base_err_set(d->err, BASE_E_CORRUPT, "it belongs to backup %s", id);

    b->source = get_text(d, object, "source");
    b->source_id = get_hash(d, object, "source_id");
    b->taken_us = (int64_t)get_number(d, object, "taken_us", TIME_MAX_US);
    b->is_followed = has_member(object, "followed");
    decode_metadata(d, object);
    if (has_member(object, "incomplete"))
        b->incomplete = get_text(d, object, "incomplete");
    if (has_member(object, "complete_id"))
        b->complete_id = get_text(d, object, "complete_id");
    if (b->base && has_member(object, "absent"))
        b->absent_count = get_number(d, object, "absent", RING_MEMBERS_MAX);

    const size_t count = begin_array(d, object, "nodes", b->member_count + b->absent_count, &walk);
    check_member(d, count > b->absent_count, "absent");
    b->node_count = count - b->absent_count;
    b->nodes = allocate(d, count * sizeof *b->nodes);
    for (size_t i = 0; i < count && get_next_object(d, &walk, "nodes"); i++) {
        b->nodes[i].name = get_text(d, walk.value, "name");
        decode_node(d, walk.value, !b->key_id, &b->nodes[i]);
        if (b->base)
            add_base_files(d, &b->nodes[i]);
        for (size_t k = 0; k < i; k++)
            check_member(d, !base_uuid_equal(b->nodes[k].host_id, b->nodes[i].host_id), "host_id");
    }
}

static int check_signature(struct decoder *d, const struct backup_keys *keys,
                           struct base_slice text, struct base_slice body)
{
    const struct backup_set *b = d->backup;
    if (!b->key_id)
        return base_err_set(
            d->err, BASE_E_CONDITION,
            "it is not signed; give no key only if you made this backup without one");
    if (strcmp(b->key_id, keys->id) != 0)
        return base_err_set(d->err, BASE_E_CONDITION,
                            "it was made with the keys %s, and not with the given keys %s",
                            b->key_id, keys->id);

    check_member(d, backupi_is_signed(keys, b->id, body, get_bytes(d, text, "signature")),
                 "signature");
    return d->rc;
}

int backupi_manifest_decode(struct base_slice text, const struct backup_keys *keys,
                            struct backup_set *backup, struct base_err *err)
{
    struct decoder d = {backup, BASE_OK, err};
    const uint64_t version = get_number(&d, text, "format", UINT32_MAX);
    if (version > FORMAT_ENCRYPTED + FORMAT_WITH_GAINS)
        return base_err_set(err, BASE_E_VERSION,
                            "it has format %" PRIu64 ", which requires a newer release", version);
    check_member(&d, version >= FORMAT_PLAIN, "format");
    const uint64_t checksum = get_hash(&d, text, "checksum");
    const struct base_slice body = base_json_member(text, "backup");
    check_member(&d, body.len > 0, "backup");
    if (d.rc == BASE_OK && base_checksum(body.data, body.len) != checksum)
        return base_err_set(err, BASE_E_CORRUPT, "checksum mismatch");

    if (version == FORMAT_ENCRYPTED || version == FORMAT_ENCRYPTED + FORMAT_WITH_GAINS) {
        backup->key_id = get_text(&d, text, "key_id");
        check_member(&d, backupi_is_valid_id(backup->key_id), "key_id");
    }
    if (d.rc == BASE_OK && keys)
        BASE_TRY(check_signature(&d, keys, text, body));
    if (d.rc == BASE_OK)
        decode_backup(&d, body);
    return d.rc;
}

/* Encoding. */

static void put_hash(struct base_json_writer *w, const char *key, uint64_t hash)
{
    char text[17];
    snprintf(text, sizeof text, "%016" PRIx64, hash);
    base_json_str(w, key, text);
}

static void put_files(struct base_json_writer *w, const struct backup_node *node,
                      bool has_checksums)
{
    base_json_open_array(w, "files");
    for (size_t i = 0; i < node->file_count; i++) {
        const struct backup_file *file = &node->files[i];
        base_json_open_object(w, NULL);
        base_json_str(w, "path", file->path);
        base_json_u64(w, "size", file->size_bytes);
        if (file->tag)
            base_json_str(w, "tag", file->tag);
        if (file->mode)
            base_json_u64(w, "mode", file->mode);
        if (has_checksums)
            put_hash(w, "checksum", file->checksum);
        base_json_close_object(w);
    }
    base_json_close_array(w);
}

static void put_node(struct base_json_writer *w, const struct backup_node *node, bool has_checksums)
{
    char host_id[37];
    base_uuid_print(node->host_id, host_id);

    base_json_open_object(w, NULL);
    base_json_str(w, "host_id", host_id);
    base_json_str(w, "name", node->name);
    base_json_u64(w, "log_position", node->log_position);
    put_hash(w, "log_check", node->log_check);
    if (node->gains.len > 0)
        base_json_hex(w, "gains", node->gains);
    if (node->file_count > 0)
        put_files(w, node, has_checksums);
    base_json_close_object(w);
}

static int encode_backup(const struct backup_set *base, const struct backup_set *b,
                         bool has_checksums, struct base_buf *out)
{
    struct base_json_writer w;
    BASE_AUTO_BUF(bytes, BACKUPI_MANIFEST_SIZE_MAX);

    base_json_writer_init(&w, out);
    base_json_open_object(&w, NULL);
    base_json_str(&w, "id", b->id);
    base_json_str(&w, "source", b->source);
    put_hash(&w, "source_id", b->source_id);
    base_json_str(&w, "cluster_name", b->cluster_name);
    base_json_i64(&w, "taken_us", b->taken_us);
    if (b->is_followed)
        base_json_bool(&w, "followed", true);
    if (b->complete_id)
        base_json_str(&w, "complete_id", b->complete_id);
    if (b->absent_count > 0)
        base_json_u64(&w, "absent", b->absent_count);
    if (b->incomplete)
        base_json_str(&w, "incomplete", b->incomplete);

    const bool has_metadata = !base || base->schema->epoch != b->schema->epoch;
    int rc = BASE_OK;
    if (has_metadata && (rc = model_schema_encode(b->schema, &bytes)) == BASE_OK)
        base_json_hex(&w, "schema", base_buf_view(&bytes));
    base_buf_reset(&bytes);
    if (rc == BASE_OK && has_metadata && b->ring &&
        (rc = ring_state_encode(b->ring, &bytes)) == BASE_OK)
        base_json_hex(&w, "ring", base_buf_view(&bytes));

    base_json_open_array(&w, "nodes");
    for (size_t i = 0; i < b->node_count + b->absent_count; i++)
        put_node(&w, &b->nodes[i], has_checksums);
    base_json_close_array(&w);
    base_json_close_object(&w);
    return rc == BASE_OK ? base_json_finish(&w) : rc;
}

static int wrap_body(const struct backup_keys *keys, const struct backup_set *b,
                     struct base_slice body, struct base_buf *out)
{
    struct base_json_writer w;
    uint8_t signature[BACKUP_SIGNATURE_SIZE];
    unsigned extension = 0;
    for (size_t i = 0; i < b->node_count; i++)
        extension |= b->nodes[i].gains.len > 0 ? FORMAT_WITH_GAINS : 0;

    base_json_writer_init(&w, out);
    base_json_open_object(&w, NULL);
    base_json_u64(&w, "format", extension + (keys ? FORMAT_ENCRYPTED : FORMAT_PLAIN));
    put_hash(&w, "checksum", base_checksum(body.data, body.len));

    if (keys) {
        backupi_sign(keys, b->id, body, signature);
        base_json_str(&w, "key_id", keys->id);
        base_json_hex(&w, "signature", base_slice(signature, sizeof signature));
    }

    base_json_raw(&w, "backup", body);
    base_json_close_object(&w);
    BASE_TRY(base_json_finish(&w));
    return base_buf_put_u8(out, '\n');
}

int backupi_manifest_encode(const struct backup_keys *keys, const struct backup_set *base,
                            const struct backup_set *backup, struct base_buf *out)
{
    BASE_AUTO_BUF(body, BACKUPI_MANIFEST_SIZE_MAX);
    BASE_TRY(encode_backup(base, backup, !keys, &body));
    return wrap_body(keys, backup, base_buf_view(&body), out);
}

int backupi_put_manifest(struct backup_objects *store, const struct backup_set *base,
                         const struct backup_set *backup, struct base_err *err)
{
    char key[BACKUPI_KEY_SIZE];
    BASE_AUTO_BUF(text, BACKUPI_MANIFEST_SIZE_MAX);
    backupi_get_manifest_key(backup->id, key);

    int rc = base_err_explain(err, backupi_manifest_encode(store->keys, base, backup, &text),
                              "encode the manifest");
    if (rc == BASE_OK)
        rc = backup_objects_put_bytes(store, key, base_buf_view(&text), err);
    return rc;
}
