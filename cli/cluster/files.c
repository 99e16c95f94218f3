/* The files of a development cluster.
 *
 * Invariants:
 *  1. cluster.json is written first and removed last. DIR is therefore recognized as a cluster
 *     after any interrupted command, and repeating the command finishes its work.
 *  2. Removal deletes only what create made, by name, and follows no symbolic links. DIR itself is
 *     removed only if nothing else is in it. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/json.h"
#include "cli/cluster/cluster_private.h"
#include "net/net.h"
#include "node/client.h"

enum { FILE_SIZE_MAX = 1 << 20, SEEDS_MAX = 3 };

/* Sets `path` to DIR/NAME, and returns it. */
static const char *make_cluster_path(const struct cli_cluster *cluster, const char *name,
                                     char path[CLI_CLUSTER_PATH_MAX])
{
    if (snprintf(path, CLI_CLUSTER_PATH_MAX, "%s/%s", cluster->dir, name) >= CLI_CLUSTER_PATH_MAX)
        path[0] = 0; /* the empty path names no file */
    return path;
}

const char *cli_cluster_node_path(const struct cli_cluster *cluster,
                                  const struct cli_cluster_node *node, const char *name,
                                  char path[CLI_CLUSTER_PATH_MAX])
{
    char relative_path[64];
    snprintf(relative_path, sizeof relative_path, "%s%s%s", node->name, name[0] ? "/" : "", name);
    return make_cluster_path(cluster, relative_path, path);
}

static bool exists(const char *path)
{
    struct stat st;
    return lstat(path, &st) == 0;
}

/* Ends the series of adds to `text`, and replaces the file atomically by renaming a temporary
 * file. */
static int write_file(const char *path, struct base_buf *text, struct base_err *err)
{
    char temporary[CLI_CLUSTER_PATH_MAX];
    int rc = base_buf_end(text);
    if (rc != BASE_OK)
        return base_err_set(err, rc, "write %s: %s", path, base_err_describe(rc));
    if (snprintf(temporary, sizeof temporary, "%s.new", path) >= (int)sizeof temporary)
        return base_err_set(err, BASE_E_LIMIT, "%s: the path is too long", path);
    int fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0)
        return base_err_errno(err, "write", path);
    bool ok = write(fd, text->data, text->len) == (ssize_t)text->len;
    ok = close(fd) == 0 && ok;
    if (ok && rename(temporary, path) == 0)
        return BASE_OK;
    rc = base_err_errno(err, "write", path);
    unlink(temporary);
    return rc;
}

/* cluster.json. */

int cli_cluster_save(const struct cli_cluster *cluster, struct base_err *err)
{
    char path[CLI_CLUSTER_PATH_MAX];
    struct base_json_writer json;
    BASE_AUTO_BUF(text, FILE_SIZE_MAX);

    base_json_writer_init(&json, &text);

    base_json_open_object(&json, NULL);
    base_json_u64(&json, "ringlet_cluster", 1);
    base_json_str(&json, "name", cluster->name);
    base_json_u64(&json, "port", cluster->port);
    base_json_u64(&json, "rf", cluster->rf);
    base_json_str(&json, "settings", cluster->settings);

    base_json_open_array(&json, "nodes");
    for (size_t i = 0; i < cluster->node_count; i++) {
        base_json_open_object(&json, NULL);
        base_json_str(&json, "name", cluster->nodes[i].name);
        base_json_str(&json, "address", cluster->nodes[i].address);
        base_json_str(&json, "dc", cluster->nodes[i].dc);
        base_json_str(&json, "rack", cluster->nodes[i].rack);
        base_json_close_object(&json);
    }
    base_json_close_array(&json);
    base_json_close_object(&json);

    base_buf_record(&text, base_json_finish(&json));
    base_buf_add_u8(&text, '\n');
    return write_file(make_cluster_path(cluster, "cluster.json", path), &text, err);
}

/* Copies the string member `key` of a JSON object to `out`. Returns false if it is missing, empty
 * or too long, or contains a NUL. */
static bool get_str(struct base_slice json, const char *key, char *out, size_t size)
{
    BASE_AUTO_BUF(text, size - 1);
    bool ok = base_json_get_string(json, key, &text) == BASE_OK && text.len > 0 &&
              !memchr(text.data, 0, text.len);
    snprintf(out, size, "%.*s", ok ? (int)text.len : 0, (const char *)text.data);
    return ok;
}

/* Returns true if the node's name and address are ones that create generates. Others are rejected
 * because they are used as paths and network addresses. */
static bool node_is_valid(const struct cli_cluster_node *node)
{
    char name[sizeof node->name], address[sizeof node->address];
    unsigned long n = strncmp(node->name, "node", 4) == 0 ? strtoul(node->name + 4, NULL, 10) : 0;
    if (n == 0 || n > CLI_CLUSTER_NODES_MAX)
        return false;
    snprintf(name, sizeof name, "node%lu", n);
    snprintf(address, sizeof address, "127.0.0.%lu", n);
    return strcmp(name, node->name) == 0 && strcmp(address, node->address) == 0;
}

static int parse_cluster(struct cli_cluster *cluster, struct base_slice json, const char *path,
                         struct base_err *err)
{
    struct base_json_walk walk;
    bool more = false;

    uint64_t port = base_json_get_u64(json, "port", 0);
    if (base_json_get_u64(json, "ringlet_cluster", 0) != 1 || port == 0 || port > 65535 ||
        !get_str(json, "name", cluster->name, sizeof cluster->name))
        return base_err_set(err, BASE_E_INVALID,
                            "%s is not a valid cluster file (as written by ringlet cluster create)",
                            path);

    cluster->port = (unsigned short)port;
    cluster->rf = (unsigned)base_json_get_u64(json, "rf", 0);
    get_str(json, "settings", cluster->settings, sizeof cluster->settings); /* "" if absent */

    cluster->node_count = 0;
    base_json_walk_begin(&walk, base_json_member(json, "nodes"));
    int rc = base_json_walk_next(&walk, &more, err);
    for (; rc == BASE_OK && more; rc = base_json_walk_next(&walk, &more, err)) {
        struct cli_cluster_node *node = &cluster->nodes[cluster->node_count];
        *node = (struct cli_cluster_node){.child = 0};
        if (cluster->node_count == CLI_CLUSTER_NODES_MAX - 1 ||
            !get_str(walk.value, "name", node->name, sizeof node->name) ||
            !get_str(walk.value, "address", node->address, sizeof node->address) ||
            !get_str(walk.value, "dc", node->dc, sizeof node->dc) ||
            !get_str(walk.value, "rack", node->rack, sizeof node->rack) || !node_is_valid(node))
            return base_err_set(err, BASE_E_INVALID, "%s: invalid entry for node %zu", path,
                                cluster->node_count + 1);
        cluster->node_count++;
    }
    return rc == BASE_OK ? BASE_OK : base_err_wrap(err, rc, "%s", path);
}

static int read_file(const char *path, struct base_buf *text, struct base_err *err)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return base_err_errno(err, "read", path);
    int rc = BASE_OK;
    for (;;) {
        rc = base_buf_reserve(text, 4096);
        ssize_t n = rc == BASE_OK ? read(fd, text->data + text->len, 4096) : 0;
        if (n < 0)
            rc = base_err_errno(err, "read", path);
        if (n <= 0)
            break;
        text->len += (size_t)n;
    }
    close(fd);
    return rc;
}

int cli_cluster_load(struct cli_cluster *cluster, struct base_err *err)
{
    char path[CLI_CLUSTER_PATH_MAX], real[CLI_CLUSTER_PATH_MAX];
    BASE_AUTO_BUF(text, FILE_SIZE_MAX);
    if (realpath(cluster->dir, real))
        snprintf(cluster->dir, sizeof cluster->dir, "%s", real);
    make_cluster_path(cluster, "cluster.json", path);
    int rc = read_file(path, &text, err);
    if (rc == BASE_E_NOTFOUND)
        rc = base_err_set(err, rc,
                          "no cluster found in %s; create one with ringlet cluster create, or "
                          "specify its directory with --dir",
                          cluster->dir);
    else if (rc == BASE_OK)
        rc = parse_cluster(cluster, base_buf_view(&text), path, err);
    return rc;
}

/* Directories. */

bool cli_cluster_exists(const struct cli_cluster *cluster)
{
    char path[CLI_CLUSTER_PATH_MAX];
    return exists(make_cluster_path(cluster, "cluster.json", path));
}

/* Returns true if the directory contains nothing except `ignored`. Sets `other` to the name of
 * another entry, or to "". */
static bool is_dir_empty(const char *path, const char *ignored, char other[256])
{
    DIR *dir = opendir(path);
    other[0] = 0;
    if (!dir)
        return false;
    for (const struct dirent *entry; !other[0] && (entry = readdir(dir));)
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
            strcmp(entry->d_name, ignored) != 0)
            snprintf(other, 256, "%s", entry->d_name);
    closedir(dir);
    return !other[0];
}

int cli_cluster_make_dir(struct cli_cluster *cluster, struct base_err *err)
{
    char real[CLI_CLUSTER_PATH_MAX];

    if (mkdir(cluster->dir, 0700) != 0 && errno != EEXIST)
        return base_err_errno(err, "create", cluster->dir);
    if (!realpath(cluster->dir, real))
        return base_err_errno(err, "resolve path", cluster->dir);
    if (strlen(real) > CLI_CLUSTER_PATH_MAX - 256)
        return base_err_set(err, BASE_E_LIMIT, "the path of %s is too long", cluster->dir);

    snprintf(cluster->dir, sizeof cluster->dir, "%s", real);
    if (cli_cluster_exists(cluster))
        return BASE_OK;

    if (!is_dir_empty(cluster->dir, "lock", (char[256]){0}))
        return base_err_set(err, BASE_E_EXISTS,
                            "%s is not empty and does not contain a cluster; specify a new or "
                            "empty directory with --dir",
                            cluster->dir);
    return chmod(cluster->dir, 0700) == 0
               ? BASE_OK
               : base_err_errno(err, "restrict permissions of", cluster->dir);
}

int cli_cluster_lock(struct cli_cluster *cluster, struct base_err *err)
{
    char path[CLI_CLUSTER_PATH_MAX];
    struct stat locked_file, current_file;
    make_cluster_path(cluster, "lock", path);
    for (;;) {
        int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
        if (fd < 0)
            return base_err_errno(err, "open", path);

        if (flock(fd, LOCK_EX | LOCK_NB) != 0) {
            fprintf(stderr, "waiting for another ringlet cluster command on %s\n", cluster->dir);
            if (flock(fd, LOCK_EX) != 0) {
                int rc = base_err_errno(err, "lock", path);
                close(fd);
                return rc;
            }
        }

        if (fstat(fd, &locked_file) == 0 && stat(path, &current_file) == 0 &&
            locked_file.st_ino == current_file.st_ino &&
            locked_file.st_dev == current_file.st_dev) {
            cluster->lock_fd = fd;
            return BASE_OK;
        }
        close(fd); /* the cluster was destroyed during the wait */
    }
}

void cli_cluster_unlock(struct cli_cluster *cluster)
{
    if (cluster->lock_fd >= 0)
        close(cluster->lock_fd);
    cluster->lock_fd = -1;
}

/* Appends the seeds option. Initially the only seed is the first node, which forms the cluster
 * because it finds its own address there. A node that is added later gets up to SEEDS_MAX other
 * nodes, so that it can join while one of them is down. */
static void put_seeds(const struct cli_cluster *cluster, const struct cli_cluster_node *node,
                      struct base_buf *text)
{
    bool joins_existing_cluster = cluster->nodes[0].address[0] && node != &cluster->nodes[0] &&
                                  cli_cluster_has_data(cluster, &cluster->nodes[0]);
    base_buf_addf(text, "seeds: \"");
    size_t count = 0;
    for (size_t i = 0; i < cluster->node_count && count < (joins_existing_cluster ? SEEDS_MAX : 1u);
         i++) {
        if (joins_existing_cluster && node == &cluster->nodes[i])
            continue;
        base_buf_addf(text, "%s%s:%u", count ? "," : "", cluster->nodes[i].address, cluster->port);
        count++;
    }
    base_buf_addf(text, "\"\n");
}

/* Writes the node's ringlet.yaml. */
static int make_configuration(const struct cli_cluster *cluster,
                              const struct cli_cluster_node *node, const char *path,
                              struct base_err *err)
{
    BASE_AUTO_BUF(text, FILE_SIZE_MAX);

    base_buf_addf(
        &text, "# %s, made by ringlet cluster. See docs/operations.md\ncluster_name: ", node->name);
    /* A JSON string is a YAML string. */
    base_buf_record(&text, base_json_put_string(&text, base_slice_str(cluster->name)));
    base_buf_addf(&text,
                  "\nlisten_address: %s\nstorage_port: %u\nrpc_address: "
                  "%s\nnative_transport_port: %u\ndc: '%s'\nrack: %s\n"
                  "num_tokens: 16\n",
                  node->address, cluster->port, node->address, cli_cluster_cql_port(cluster),
                  node->dc, node->rack);

    put_seeds(cluster, node, &text);
    base_buf_addf(&text, "cluster_secret_file: ");
    char secret[CLI_CLUSTER_PATH_MAX];
    make_cluster_path(cluster, "secret", secret);
    base_buf_record(&text, base_json_put_string(&text, base_slice_str(secret)));

    if (!strstr(cluster->settings, "auto_snapshot:"))
        base_buf_addf(&text, "\nauto_snapshot: false");
    base_buf_addf(&text, "\n%s", cluster->settings);

    return write_file(path, &text, err);
}

int cli_cluster_make_node(const struct cli_cluster *cluster, const struct cli_cluster_node *node,
                          struct base_err *err)
{
    char path[CLI_CLUSTER_PATH_MAX];
    if (!exists(make_cluster_path(cluster, "secret", path))) {
        uint8_t bytes[NET_TOKEN_BYTES];
        node_random(bytes, sizeof bytes);
        BASE_TRY(net_token_write(path, bytes, err));
    }
    if (mkdir(cli_cluster_node_path(cluster, node, "", path), 0700) != 0 && errno != EEXIST)
        return base_err_errno(err, "create", path);
    cli_cluster_node_path(cluster, node, "ringlet.yaml", path);
    return exists(path) ? BASE_OK : make_configuration(cluster, node, path, err);
}

bool cli_cluster_has_data(const struct cli_cluster *cluster, const struct cli_cluster_node *node)
{
    char path[CLI_CLUSTER_PATH_MAX];
    cli_cluster_node_path(cluster, node, "data/LOCK",
                          path); /* the first file that a node creates */
    return exists(path);
}

/* Removing. */

/* Recursively removes `name`, relative to the directory `at`. Symbolic links are not followed. */
static void remove_tree(int at, const char *name)
{
    if (unlinkat(at, name, 0) == 0 || errno == ENOENT)
        return;
    int fd = openat(at, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    DIR *dir = fd >= 0 ? fdopendir(fd) : NULL;
    const struct dirent *entry;
    while (dir && (entry = readdir(dir)))
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            remove_tree(dirfd(dir), entry->d_name);
    if (dir)
        closedir(dir);
    else if (fd >= 0)
        close(fd);
    unlinkat(at, name, AT_REMOVEDIR);
}

int cli_cluster_remove_node(struct cli_cluster *cluster, size_t index, struct base_err *err)
{
    BASE_ASSERT(index < cluster->node_count && cluster->lock_fd >= 0);
    char path[CLI_CLUSTER_PATH_MAX];
    remove_tree(AT_FDCWD, cli_cluster_node_path(cluster, &cluster->nodes[index], "", path));
    if (exists(path))
        return base_err_errno(err, "remove", path);
    memmove(&cluster->nodes[index], &cluster->nodes[index + 1],
            (cluster->node_count - index - 1) * sizeof cluster->nodes[0]);
    cluster->node_count--;
    return cli_cluster_save(cluster, err);
}

int cli_cluster_remove(struct cli_cluster *cluster, char leftover[256], struct base_err *err)
{
    static const char *const files[] = {"secret", "cluster.json.new", "cluster.json", "lock"};
    char path[CLI_CLUSTER_PATH_MAX];
    BASE_ASSERT(cluster->lock_fd >= 0);
    leftover[0] = 0;

    for (size_t i = 0; i < cluster->node_count; i++) {
        remove_tree(AT_FDCWD, cli_cluster_node_path(cluster, &cluster->nodes[i], "", path));
        if (exists(path))
            return base_err_errno(err, "remove", path);
    }

    for (size_t i = 0; i < BASE_COUNT(files); i++)
        if (unlink(make_cluster_path(cluster, files[i], path)) != 0 && errno != ENOENT)
            return base_err_errno(err, "remove", path);

    if (rmdir(cluster->dir) == 0)
        return BASE_OK;
    int saved = errno;
    (void)is_dir_empty(cluster->dir, "", leftover);
    errno = saved;
    return leftover[0] ? BASE_OK : base_err_errno(err, "remove", cluster->dir);
}
