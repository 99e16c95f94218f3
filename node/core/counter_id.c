/* The counter id: the host id under which this node updates counters (docs/design/writes.md).
 *
 * The node's increments to a counter form a shard under that id, and each increment continues from
 * the shard's value in the local store. If the store may be behind the other replicas, because a
 * power failure lost the end of the commit log or a backup was restored, that would undo
 * increments. The node then uses a new id. The id is saved only on a clean shutdown, together with
 * the generation and a fingerprint of the store's files, and is reused only if both still match. */
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/checksum.h"
#include "base/log.h"
#include "node/core/core.h"

#define COUNTER_HOST "counter_host"
#define VALUE_LEN (16 + 4 + 8)

/* Returns an order-independent hash of the name, inode, size and ctime of each file in `dir`.
 * Restoring a file changes its ctime even if the contents are the same. */
static uint64_t fingerprint_directory(const char *dir)
{
    uint64_t fingerprint = 0;
    int fd;
    DIR *d = node_open_directory(dir, O_RDONLY, &fd, NULL) == BASE_OK ? fdopendir(fd) : NULL;
    const struct dirent *entry;

    while (d && (entry = readdir(d)) != NULL) {
        struct stat st;
        if (fstatat(dirfd(d), entry->d_name, &st, AT_SYMLINK_NOFOLLOW) != 0 || !S_ISREG(st.st_mode))
            continue;
        const uint64_t attributes[] = {st.st_ino, (uint64_t)st.st_size, (uint64_t)st.st_ctim.tv_sec,
                                       (uint64_t)st.st_ctim.tv_nsec};
        fingerprint ^= base_checksum_seeded(entry->d_name, strlen(entry->d_name),
                                            base_checksum(attributes, sizeof attributes));
    }

    if (d)
        closedir(d);
    else if (fd >= 0)
        close(fd);
    return fingerprint;
}

static uint64_t fingerprint_store(const struct node *node)
{
    static const char *const dirs[] = {"", "/commitlog", "/sst"};
    char path[NODE_PATH_LEN_MAX];
    uint64_t fingerprint = 0;
    for (size_t i = 0; i < BASE_COUNT(dirs); i++) {
        snprintf(path, sizeof path, "%s/store%s", node->dir, dirs[i]);
        fingerprint ^= fingerprint_directory(path);
    }
    return fingerprint;
}

/* Encodes the saved record: the id, the node's generation and the store's
 * fingerprint. */
static void encode_saved_id(const struct node *node, uint8_t out[VALUE_LEN])
{
    memcpy(out, node->counter_id.host.bytes, 16);
    base_put_le32(out + 16, node->identity.generation);
    base_put_le64(out + 20, fingerprint_store(node));
}

int nodei_counter_id_open(struct node *node, struct base_err *err)
{
    uint8_t expected[VALUE_LEN];
    struct base_buf value;
    struct nodei_counter_id *c = &node->counter_id;

    base_buf_init(&value, VALUE_LEN);
    int rc = cat_local_get(node->catalog, COUNTER_HOST, &value, err);
    c->is_reused = c->closed_cleanly = false;
    if (rc == BASE_OK && value.len == VALUE_LEN) {
        memcpy(c->host.bytes, value.data, 16);
        encode_saved_id(node, expected);
        c->is_reused = memcmp(expected, value.data, VALUE_LEN) == 0;
        if (!c->is_reused)
            base_logf(node->log, BASE_LOG_INFO,
                      "counters will use a new id because the node did not shut down cleanly");
    }
    base_buf_fini(&value);

    if (!c->is_reused)
        c->host = node_uuid_v4(node->random);
    atomic_store(&c->counts, c->is_reused);

    if (rc != BASE_E_NOTFOUND && rc != BASE_E_LIMIT)
        return rc;
    base_err_clear(err);
    return BASE_OK;
}

void nodei_counter_id_close(struct node *node)
{
    uint8_t value[VALUE_LEN], saved_bytes[VALUE_LEN];
    struct base_buf saved = base_buf_fixed(saved_bytes, sizeof saved_bytes);
    struct base_err err = {0};
    if (!node->counter_id.closed_cleanly || node->temporary ||
        !atomic_load(&node->counter_id.counts))
        return;
    encode_saved_id(node, value);
    if (cat_local_get(node->catalog, COUNTER_HOST, &saved, NULL) == BASE_OK &&
        base_slice_equal(base_buf_view(&saved), base_slice(value, sizeof value)))
        return;
    if (cat_local_put(node->catalog, COUNTER_HOST, base_slice(value, sizeof value), &err) !=
        BASE_OK)
        base_logf(node->log, BASE_LOG_WARN,
                  "cannot save the counter id, so the next start will use a new one: %s", err.text);
}
