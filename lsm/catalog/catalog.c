/* Catalog records: the node's identity, the metadata log, the current schema and small local
 * values. This file uses only the port, so it behaves the same on LMDB and in memory. Keys and
 * values are described in docs/formats/catalog.md.
 *
 * Invariants:
 *  1. A log entry and the key "epoch" are written in one transaction. So is "schema", except that a
 *     large one may lag behind. The log then has the later entries, and loading applies them.
 *  2. Log entries are immutable: an entry's key must not exist when it is written.
 *  3. The log has no gaps: it holds every entry from the first epoch in "log_kept" to the last. The
 *     oldest entries are deleted by the transaction that appends, and all entries by the one that
 *     installs a snapshot. */
#include "lsm/catalog/catalog.h"
#include "model/schema/change.h"

#include <stdio.h>
#include <stdlib.h>

enum { KEY_LEN_MAX = 128, SCHEMA_LEN_MAX = 1 << 30, IDENTITY_VERSION = 1, LOG_KEY_LEN = 12 };
/* A schema is stored once for as many entries as it has tables and keyspaces, divided by this, so
 * that an entry's share of the cost is constant. Small schemas are stored with every entry. */
enum { OBJECTS_PER_ENTRY = 16, LAGGING_OBJECTS_MIN = 64, PERIOD_MAX = 512 };
#define DELETIONS_MAX 1024 /* maximum number of entries that one append deletes */

static const struct base_slice key_identity = {(const uint8_t *)"identity", 8};
static const struct base_slice key_epoch = {(const uint8_t *)"epoch", 5};
static const struct base_slice key_schema = {(const uint8_t *)"schema", 6};
static const struct base_slice key_retained = {(const uint8_t *)"log_kept", 8};
static const struct base_slice key_ring = {(const uint8_t *)"ring", 4};

void cat_close(struct cat_catalog *cat)
{
    if (cat)
        cat->ops->close(cat);
}

static int report_corrupt(struct base_slice key, struct base_err *err)
{
    return base_err_set(err, BASE_E_CORRUPT, "catalog: key %.*s: the value cannot be decoded",
                        BASE_SLICE_ARG(key));
}

/* Reads a value that consists of `count` little-endian numbers. Leaves `numbers` unchanged on
 * failure. */
static int read_numbers(struct cat_catalog *cat, struct base_slice key, uint64_t *numbers,
                        size_t count, struct base_err *err)
{
    uint8_t bytes[64];
    struct base_buf value = base_buf_fixed(bytes, sizeof bytes);
    BASE_TRY(cat->ops->get(cat, key, &value, err));
    if (value.len != 8 * count)
        return report_corrupt(key, err);
    for (size_t i = 0; i < count; i++)
        numbers[i] = base_get_le64(bytes + 8 * i);
    return BASE_OK;
}

/* Returns `rc`, but turns the error `expected` into success and clears its message. */
static int ignore_error(int rc, int expected, struct base_err *err)
{
    if (rc != expected)
        return rc;
    base_err_clear(err);
    return BASE_OK;
}

/* Builds the key "local/NAME" in `out` and returns it. */
static struct base_slice local_key(char out[KEY_LEN_MAX], const char *name)
{
    int len = snprintf(out, KEY_LEN_MAX, "local/%s", name);
    BASE_ASSERT(len > 6 && len < KEY_LEN_MAX);
    return base_slice(out, (size_t)len);
}

/* Identity. */

int cat_identity_get(struct cat_catalog *cat, struct cat_identity *out, struct base_err *err)
{
    uint8_t bytes[4096];
    struct base_buf value = base_buf_fixed(bytes, sizeof bytes);
    *out = (struct cat_identity){0};
    BASE_TRY(cat->ops->get(cat, key_identity, &value, err));

    struct base_reader in = base_reader(base_buf_view(&value));
    struct base_slice name;
    uint8_t version;
    struct cat_identity id = {0};
    if (base_get_u8(&in, &version) && version > IDENTITY_VERSION)
        return base_err_set(err, BASE_E_VERSION,
                            "catalog: key identity: unsupported format version %u (supported: %d)",
                            (unsigned)version, IDENTITY_VERSION);

    if (!base_get_uuid(&in, &id.host_id) || !base_get_u32le(&in, &id.generation) ||
        !base_get_u32le(&in, &id.format_version) || !base_get_bytes(&in, &name) ||
        name.len >= sizeof id.cluster_name || base_reader_left(&in))
        return report_corrupt(key_identity, err);

    memcpy(id.cluster_name, name.data, name.len);
    *out = id;
    return BASE_OK;
}

int cat_identity_put(struct cat_catalog *cat, const struct cat_identity *identity,
                     struct base_err *err)
{
    uint8_t bytes[4096];
    struct base_buf value = base_buf_fixed(bytes, sizeof bytes);
    size_t name_len = strnlen(identity->cluster_name, sizeof identity->cluster_name);
    BASE_ASSERT(name_len < sizeof identity->cluster_name);
    base_buf_add_u8(&value, IDENTITY_VERSION);
    base_buf_add(&value, identity->host_id.bytes, sizeof identity->host_id.bytes);
    base_buf_add_le32(&value, identity->generation);
    base_buf_add_le32(&value, identity->format_version);
    base_buf_add_bytes(&value, base_slice(identity->cluster_name, name_len));
    BASE_TRY(base_err_explain(err, base_buf_end(&value), "catalog: identity"));
    const struct cat_pair pair = {.key = key_identity, .value = base_buf_view(&value)};
    return cat->ops->write(cat, &pair, 1, err);
}

/* The metadata log and the resulting schema. */

/* Returns an entry's key: "log/" followed by the epoch, big-endian so that keys sort by epoch. */
static struct base_slice log_key(uint8_t out[LOG_KEY_LEN], uint64_t epoch)
{
    memcpy(out, "log/", 4);
    base_put_be64(out + 4, epoch);
    return base_slice(out, LOG_KEY_LEN);
}

/* Reads the epoch of the last log entry, which is 0 in a new catalog. */
static int read_last_epoch(struct cat_catalog *cat, uint64_t *epoch, struct base_err *err)
{
    *epoch = 0;
    return ignore_error(read_numbers(cat, key_epoch, epoch, 1, err), BASE_E_NOTFOUND, err);
}

static int report_stale(uint64_t epoch, uint64_t last, struct base_err *err)
{
    return base_err_set(err, BASE_E_STALE,
                        "metadata log: entry %llu does not follow the last entry, %llu",
                        (unsigned long long)epoch, (unsigned long long)last);
}

/* The retained part of the log: the epoch of its oldest entry and its total size in bytes. */
struct retained {
    uint64_t first, bytes;
};

static int sum_value_size(void *ctx, struct base_slice key, struct base_slice value)
{
    (void)key;
    *(uint64_t *)ctx += value.len;
    return BASE_OK;
}

/* Reads "log_kept". A directory written by a version that never truncated the log lacks this key,
 * so the size is computed by a scan. The scan ignores corruption, which is reported when the entry
 * itself is read. */
static int read_retained_range(struct cat_catalog *cat, uint64_t last, struct retained *out,
                               struct base_err *err)
{
    uint64_t numbers[2] = {0};
    int rc = read_numbers(cat, key_retained, numbers, 2, err);
    *out = (struct retained){numbers[0], numbers[1]};
    if (rc == BASE_E_NOTFOUND) {
        base_err_clear(err);
        out->first = 1;
        rc = cat->ops->scan(cat, base_slice("log/", 4), sum_value_size, &out->bytes, err);
        rc = ignore_error(rc, BASE_E_CORRUPT, err);
    }
    if (rc == BASE_OK && (out->first == 0 || out->first > last + 1))
        rc = report_corrupt(key_retained, err);
    return rc;
}

static struct base_slice encode_retained_range(uint8_t out[16], const struct retained *retained)
{
    base_put_le64(out, retained->first);
    base_put_le64(out + 8, retained->bytes);
    return base_slice(out, 16);
}

int cat_log_first(struct cat_catalog *cat, uint64_t *first, struct base_err *err)
{
    uint64_t last;
    struct retained retained = {0};
    int rc = read_last_epoch(cat, &last, err);
    if (rc == BASE_OK)
        rc = read_retained_range(cat, last, &retained, err);
    *first = retained.first;
    return rc;
}

/* A write transaction under construction. */
struct log_write {
    struct cat_pair *pairs;
    uint8_t (*keys)[LOG_KEY_LEN];   /* keys of the entries to delete */
    size_t count, cut;              /* The numbers of used entries in `pairs` and in `keys`. */
    uint8_t retained[16], epoch[8]; /* Storage for the encoded values of "log_kept" and "epoch". */
    struct base_buf schema;
};

static void log_write_fini(struct log_write *w)
{
    free(w->pairs);
    free(w->keys);
    base_buf_fini(&w->schema);
}

/* Returns the power of two at whose multiples of the epoch the schema is stored. */
static uint64_t get_period(const struct model_schema *schema)
{
    const size_t objects = schema->table_count + schema->keyspace_count;
    uint64_t period = 1;
    while (objects >= LAGGING_OBJECTS_MIN && period < PERIOD_MAX &&
           2 * period <= objects / OBJECTS_PER_ENTRY)
        period *= 2;
    return period;
}

/* Returns true if `after` need not be stored, because applying `entry` yields it again. In a
 * cluster, the effect of a TRUNCATE or of a change of topology also depends on the members. */
static bool may_lag(const struct model_schema *after, struct base_slice entry, bool is_member,
                    const struct cat_log_retention *retention)
{
    BASE_AUTO_ARENA(arena);
    struct model_change change;
    return after->epoch % get_period(after) != 0 &&
           (retention->entries == 0 || retention->entries >= PERIOD_MAX) &&
           model_change_decode(&arena, entry, &change, NULL) == BASE_OK &&
           change.kind != MODEL_CHANGE_TOPOLOGY &&
           !(is_member && change.kind == MODEL_CHANGE_TABLE_TRUNCATE);
}

/* Starts a transaction with the epoch, the ring and, unless `lags` is set, the schema. It reserves
 * space for `deletions` deletions. */
static int log_write_init(struct log_write *w, const struct model_schema *schema, bool lags,
                          struct base_slice ring, size_t deletions, struct base_err *err)
{
    *w = (struct log_write){0};
    base_buf_init(&w->schema, SCHEMA_LEN_MAX);
    w->pairs = calloc(deletions + 8, sizeof *w->pairs);
    w->keys = calloc(deletions + 1, sizeof *w->keys);
    int rc = w->pairs && w->keys ? BASE_OK : BASE_E_NOMEM;
    if (rc == BASE_OK && !lags)
        rc = model_schema_encode(schema, &w->schema);
    BASE_TRY(base_err_explain(err, rc, "catalog: schema"));
    base_put_le64(w->epoch, schema->epoch);
    w->pairs[w->count++] = (struct cat_pair){.key = key_epoch, .value = base_slice(w->epoch, 8)};
    if (!lags)
        w->pairs[w->count++] =
            (struct cat_pair){.key = key_schema, .value = base_buf_view(&w->schema)};
    if (ring.len)
        w->pairs[w->count++] = (struct cat_pair){.key = key_ring, .value = ring};
    return BASE_OK;
}

static void log_write_delete(struct log_write *w, uint64_t epoch)
{
    w->pairs[w->count++] = (struct cat_pair){.key = log_key(w->keys[w->cut++], epoch)};
}

/* Adds deletions for the entries beyond the retention limits, at most DELETIONS_MAX of them.
 * Unreadable entries are deleted too. */
static void truncate_log(struct cat_catalog *cat, struct log_write *w,
                         const struct cat_log_retention *retention, size_t state_bytes,
                         uint64_t last, struct retained *retained)
{
    struct base_buf entry;
    if (retention->entries == 0 || state_bytes > retention->state_bytes_max)
        return;
    base_buf_init(&entry, SCHEMA_LEN_MAX);
    while (retained->first < last && w->cut < DELETIONS_MAX &&
           (last - retained->first >= retention->entries || retained->bytes > retention->bytes)) {
        uint8_t key[LOG_KEY_LEN];
        base_buf_reset(&entry);
        if (cat->ops->get(cat, log_key(key, retained->first), &entry, NULL) != BASE_OK)
            base_buf_reset(&entry);
        retained->bytes -= entry.len < retained->bytes ? entry.len : retained->bytes;
        log_write_delete(w, retained->first++);
    }
    base_buf_fini(&entry);
}

int cat_log_append(struct cat_catalog *cat, uint64_t epoch, struct base_slice change,
                   const struct model_schema *after, struct base_slice ring,
                   const struct cat_log_retention *retention, struct base_err *err)
{
    BASE_ASSERT(after->epoch == epoch && epoch > 0);
    uint64_t last;
    struct retained retained;
    struct log_write w = {0};

    BASE_TRY(read_last_epoch(cat, &last, err));
    if (epoch != last + 1)
        return report_stale(epoch, last, err);
    BASE_TRY(read_retained_range(cat, last, &retained, err));

    const bool lags = may_lag(after, change, ring.len > 0, retention);
    int rc = log_write_init(&w, after, lags, ring, DELETIONS_MAX, err);
    if (rc == BASE_OK) {
        uint8_t key[LOG_KEY_LEN];
        retained.bytes += change.len;
        if (!lags)
            truncate_log(cat, &w, retention, w.schema.len + ring.len, epoch, &retained);

        w.pairs[w.count++] =
            (struct cat_pair){.key = log_key(key, epoch), .value = change, .must_be_new = true};
        w.pairs[w.count++] = (struct cat_pair){
            .key = key_retained, .value = encode_retained_range(w.retained, &retained)};
        rc = cat->ops->write(cat, w.pairs, w.count, err);
        if (rc == BASE_E_EXISTS) /* another thread appended this epoch first */
            rc = report_stale(epoch, epoch, err);
    }

    log_write_fini(&w);
    return rc;
}

/* Replaces the log, which ends at `last`, with a snapshot. Also writes `extra`, unless it is
 * NULL. */
static int replace_log(struct cat_catalog *cat, uint64_t last, const struct model_schema *schema,
                       struct base_slice ring, const struct cat_pair *extra, struct base_err *err)
{
    struct retained retained, none = {schema->epoch + 1, 0};
    struct log_write w = {0};
    BASE_TRY(read_retained_range(cat, last, &retained, err));

    int rc = log_write_init(&w, schema, false, ring, (size_t)(last + 1 - retained.first), err);
    if (rc == BASE_OK) {
        for (uint64_t epoch = retained.first; epoch <= last; epoch++)
            log_write_delete(&w, epoch);

        w.pairs[w.count++] = (struct cat_pair){.key = key_retained,
                                               .value = encode_retained_range(w.retained, &none)};
        if (extra)
            w.pairs[w.count++] = *extra;
        rc = cat->ops->write(cat, w.pairs, w.count, err);
    }

    log_write_fini(&w);
    return rc;
}

int cat_log_install(struct cat_catalog *cat, const struct model_schema *schema,
                    struct base_slice ring, const char *name, struct base_slice value,
                    struct base_err *err)
{
    char text[KEY_LEN_MAX];
    uint64_t last;
    BASE_TRY(read_last_epoch(cat, &last, err));
    if (schema->epoch <= last)
        return report_stale(schema->epoch, last, err);

    const struct cat_pair local = {.key = local_key(text, name), .value = value};
    return replace_log(cat, last, schema, ring, &local, err);
}

int cat_log_clear(struct cat_catalog *cat, struct base_slice ring, struct base_err *err)
{
    struct model_schema *schema;
    BASE_TRY(cat_schema_load(cat, &schema, err));
    const int rc = replace_log(cat, schema->epoch, schema, ring, NULL, err);
    model_schema_release(schema);
    return rc;
}

int cat_log_get(struct cat_catalog *cat, uint64_t epoch, struct base_buf *out, struct base_err *err)
{
    uint8_t key[LOG_KEY_LEN];
    int rc = cat->ops->get(cat, log_key(key, epoch), out, err);
    return rc == BASE_OK
               ? rc
               : base_err_wrap(err, rc, "metadata log entry %llu", (unsigned long long)epoch);
}

int cat_ring_load(struct cat_catalog *cat, struct base_buf *out, struct base_err *err)
{
    return cat->ops->get(cat, key_ring, out, err);
}

/* Replaces *schema by the result of the next log entry. */
static int apply_next_entry(struct cat_catalog *cat, struct model_schema **schema,
                            struct base_err *err)
{
    BASE_AUTO_BUF(entry, SCHEMA_LEN_MAX);
    BASE_AUTO_ARENA(arena);
    struct model_change change;
    struct model_schema *next;
    BASE_TRY(cat_log_get(cat, (*schema)->epoch + 1, &entry, err));
    BASE_TRY(model_change_decode(&arena, base_buf_view(&entry), &change, err));
    BASE_TRY(model_schema_apply(*schema, &change, &next, err));

    model_schema_release(*schema);
    *schema = next;
    return BASE_OK;
}

int cat_schema_load(struct cat_catalog *cat, struct model_schema **out, struct base_err *err)
{
    struct base_buf value;
    uint64_t last;
    *out = NULL;

    BASE_TRY(read_last_epoch(cat, &last, err));
    if (last == 0) {
        *out = model_schema_new();
        return *out ? BASE_OK : base_err_no_memory(err, "schema");
    }

    base_buf_init(&value, SCHEMA_LEN_MAX);
    int rc = cat->ops->get(cat, key_schema, &value, err);
    if (rc == BASE_E_NOTFOUND)
        rc = base_err_set(err, BASE_E_CORRUPT,
                          "catalog: key schema is missing, but the metadata log is at epoch %llu",
                          (unsigned long long)last);
    if (rc == BASE_OK) {
        rc = model_schema_decode(base_buf_view(&value), out, err);
        if (rc != BASE_OK)
            rc = base_err_wrap(err, rc, "catalog: key schema");
    }

    base_buf_fini(&value);
    BASE_TRY(rc);

    while (rc == BASE_OK && (*out)->epoch < last)
        rc = apply_next_entry(cat, out, err);
    if ((*out)->epoch == last)
        return BASE_OK;

    if (rc != BASE_E_NOMEM && rc != BASE_E_IO && rc != BASE_E_VERSION)
        rc = base_err_set(
            err, BASE_E_CORRUPT,
            "catalog: key schema is at epoch %llu, but the metadata log is at epoch %llu",
            (unsigned long long)(*out)->epoch, (unsigned long long)last);
    model_schema_release(*out);
    *out = NULL;
    return rc;
}

int cat_schema_store(struct cat_catalog *cat, const struct model_schema *schema,
                     struct base_err *err)
{
    BASE_AUTO_BUF(stored, SCHEMA_LEN_MAX);
    BASE_AUTO_BUF(encoded, SCHEMA_LEN_MAX);
    uint64_t last;
    if (schema->epoch % get_period(schema) == 0)
        return BASE_OK;

    BASE_TRY(read_last_epoch(cat, &last, err));
    BASE_TRY(cat->ops->get(cat, key_schema, &stored, err));
    BASE_TRY(base_err_explain(err, model_schema_encode(schema, &encoded), "catalog: schema"));
    const struct cat_pair pair = {.key = key_schema, .value = base_buf_view(&encoded)};
    return last != schema->epoch || base_slice_equal(pair.value, base_buf_view(&stored))
               ? BASE_OK
               : cat->ops->write(cat, &pair, 1, err);
}

/* Local state. */

int cat_local_get(struct cat_catalog *cat, const char *name, struct base_buf *out,
                  struct base_err *err)
{
    char text[KEY_LEN_MAX];
    return cat->ops->get(cat, local_key(text, name), out, err);
}

int cat_local_put(struct cat_catalog *cat, const char *name, struct base_slice value,
                  struct base_err *err)
{
    char text[KEY_LEN_MAX];
    struct cat_pair pair = {.key = local_key(text, name), .value = value};
    return cat->ops->write(cat, &pair, 1, err);
}

int cat_local_get_i64(struct cat_catalog *cat, const char *name, int64_t *out, struct base_err *err)
{
    char text[KEY_LEN_MAX];
    *out = 0;
    return read_numbers(cat, local_key(text, name), (uint64_t *)out, 1, err);
}

int cat_local_put_i64(struct cat_catalog *cat, const char *name, int64_t value,
                      struct base_err *err)
{
    uint8_t number[8];
    base_put_le64(number, (uint64_t)value);
    return cat_local_put(cat, name, base_slice(number, 8), err);
}

/* Copying. An export is a sequence of keys and values, each with its length. */

static int export_pair(void *out, struct base_slice key, struct base_slice value)
{
    BASE_TRY(base_buf_put_bytes(out, key));
    return base_buf_put_bytes(out, value);
}

static int export_schema(struct cat_catalog *cat, struct base_buf *out, struct base_err *err)
{
    BASE_AUTO_BUF(encoded, SCHEMA_LEN_MAX);
    struct model_schema *schema;
    BASE_TRY(cat_schema_load(cat, &schema, err));
    const int rc = model_schema_encode(schema, &encoded);
    model_schema_release(schema);
    return rc == BASE_OK ? export_pair(out, key_schema, base_buf_view(&encoded)) : rc;
}

int cat_export(struct cat_catalog *cat, struct base_buf *out, struct base_err *err)
{
    const struct base_slice prefixes[] = {key_identity, key_epoch, key_ring,
                                          BASE_SLICE_LIT("local/")};
    uint8_t retained[16];
    uint64_t last;
    int rc = read_last_epoch(cat, &last, err);
    for (size_t i = 0; rc == BASE_OK && i < BASE_COUNT(prefixes); i++)
        rc = cat->ops->scan(cat, prefixes[i], export_pair, out, err);
    if (rc == BASE_OK && last)
        rc = export_schema(cat, out, err);
    if (rc == BASE_OK && last)
        rc = export_pair(out, key_retained,
                         encode_retained_range(retained, &(struct retained){last + 1, 0}));
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "copy the catalog");
}

int cat_import(struct cat_catalog *cat, struct base_slice exported, struct base_err *err)
{
    struct base_reader in = base_reader(exported);
    struct cat_pair *pairs = NULL, pair = {0};
    size_t count = 0, cap = 0;
    while (base_get_bytes(&in, &pair.key) && base_get_bytes(&in, &pair.value)) {
        if (base_array_reserve((void **)&pairs, &cap, count + 1, sizeof *pairs) != BASE_OK) {
            free(pairs);
            return base_err_no_memory(err, "copy the catalog");
        }
        pairs[count++] = pair;
    }
    const int rc = cat->ops->write(cat, pairs, count, err);
    free(pairs);
    return rc;
}
