/* The registry of the nodes that are open in this process, which is the only global state. It
 * exists because LMDB forbids opening an environment twice in a process, and because a host's
 * connections to the same directory must share one node. A node is identified by its directory's
 * device and inode, so different spellings of a path cannot open it twice.
 *
 * Invariants:
 *  1. The mutex is held only briefly, and during I/O only at exit.
 *     Opening and closing run without it, with
 *     the entry in state OPENING or CLOSING, while other threads that open the same directory wait
 *     on the condition variable.
 *  2. The mutex is held across fork(), as are the locks of the data that the child must find
 *     consistent (node/fork.c). The child keeps the same nodes, except for temporary ones, which
 *     end with their process.
 *  3. A SUSPENDED node has no references and no lock on its directory, and changes no file. The
 *     thread that moves it to OPENING or CLOSING has it to itself
 *     (docs/design/reads.md#suspending-a-store). */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert_locked.h"
#include "base/checksum.h"
#include "base/fs.h"
#include "base/quote.h"
#include "base/scoped.h"
#include "net/fork.h"
#include "node/client.h"
#include "node/config/snitch.h"
#include "node/core/core.h"
#include "node/os/file_cache.h"
#include "node/os/os.h"

static struct {
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    LIST_HEAD(, node) nodes;
    bool has_fork_handler;
} registry = {.mutex = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};

/* Each suspended node keeps its descriptors and its cache, so a host that goes through many stores
 * must not accumulate them. */
enum { SUSPENDED_NODES_MAX = 4 };

static void close_node(struct node *node);

static void set_state(struct node *node, enum nodei_state state)
{
    pthread_mutex_lock(&registry.mutex);
    node->state = state;
    pthread_cond_broadcast(&registry.changed);
    pthread_mutex_unlock(&registry.mutex);
}

/* Fork handlers. */

static void run_fork_handlers(enum node_fork_phase phase)
{
    for (struct node *node = LIST_FIRST(&registry.nodes); node; node = LIST_NEXT(node, in_registry))
        if (node->state == NODEI_OPEN)
            node->lifecycle->fork(node, phase);
}

/* Closes the suspended nodes, whose memory and descriptors a child could never free. An open node
 * will share memory with the child, which must learn when its owner has gone. */
static void before_fork(void)
{
    pthread_mutex_lock(&registry.mutex);
    for (struct node *node = LIST_FIRST(&registry.nodes); node;) {
        node_forbid_suspension(node);
        if (node->state != NODEI_SUSPENDED) {
            node = LIST_NEXT(node, in_registry);
            continue;
        }

        node->state = NODEI_CLOSING;
        pthread_mutex_unlock(&registry.mutex);
        close_node(node);
        pthread_mutex_lock(&registry.mutex);
        node = LIST_FIRST(&registry.nodes);
    }

    run_fork_handlers(NODE_FORK_BEFORE);
    net_block_forks();
    nodei_file_cache_before_fork();
}

static void after_fork_in_parent(void)
{
    BASE_ASSERT_LOCKED(&registry.mutex);

    nodei_file_cache_after_fork(false);
    net_unblock_forks();
    run_fork_handlers(NODE_FORK_PARENT);
    pthread_mutex_unlock(&registry.mutex);
}

static void after_fork_in_child(void)
{
    BASE_ASSERT_LOCKED(&registry.mutex);

    nodei_file_cache_after_fork(true);
    net_close_inherited();
    net_unblock_forks();
    run_fork_handlers(NODE_FORK_CHILD);
    /* Drop temporary nodes and those being opened or closed. The threads that were opening or
     * closing them, or waiting for that, do not exist in the child. */
    for (struct node *node = LIST_FIRST(&registry.nodes), *next; node; node = next) {
        next = LIST_NEXT(node, in_registry);
        if (node->state == NODEI_OPEN && !node->temporary)
            continue;
        atomic_store(&node->forked, true);
        LIST_REMOVE(node, in_registry);
    }
    pthread_cond_init(&registry.changed, NULL);
    pthread_mutex_unlock(&registry.mutex);
}

/* Hosts often exit without closing their connections. The mutex keeps other threads from closing a
 * node meanwhile. It is only tried, because a signal handler may have called exit(). */
static void before_exit(void)
{
    if (pthread_mutex_trylock(&registry.mutex) != 0)
        return;
    for (struct node *node = LIST_FIRST(&registry.nodes); node; node = LIST_NEXT(node, in_registry))
        if (node->state == NODEI_OPEN && node->coordinator_only)
            node->lifecycle->prepare_exit(node);
    pthread_mutex_unlock(&registry.mutex);
}

/* Exit handlers run in reverse order, so this one must be installed after a client has connected.
 * OpenSSL installs one at its first use, and must not be used after that has run. */
static void install_exit_handler(void)
{
    (void)atexit(before_exit); /* Without it, the replicas complete the last commit themselves. */
}

static void install_fork_handlers(void)
{
    registry.has_fork_handler =
        pthread_atfork(before_fork, after_fork_in_parent, after_fork_in_child) == 0;
}

/* Opening. */

enum { CLIENT_KEY_SIZE_MAX = 32768 };

/* What distinguishes a node from the others. The fields that do not apply are zero. */
struct identity {
    char dir[NODE_PATH_LEN_MAX]; /* of a data directory: its canonical path */
    struct stat st;              /* and its device and inode */
    struct base_buf client_key;  /* of a client of a cluster */
};

/* Adds a digest of the current password or secret. A pipe is skipped, because it can be read only
 * once. */
static int put_secret_digest(struct base_buf *key, const char *path, const char *password)
{
    char secret[1024] = "";
    struct stat st;
    FILE *file = path && stat(path, &st) == 0 && S_ISREG(st.st_mode) ? fopen(path, "re") : NULL;
    struct base_slice text = base_slice_str(password ? password : "");
    if (file) {
        text = base_slice(secret, fread(secret, 1, sizeof secret, file));
        fclose(file);
    }

    uint8_t digest[BASE_DIGEST_NAMED_LEN_MAX];
    const size_t len = base_digest_named(BASE_SLICE_LIT("SHA-256"), text, digest);
    explicit_bzero(secret, sizeof secret);
    return base_buf_put(key, digest, len);
}

/* Builds the key of a client from its URL and its credentials, so that a caller never gets a
 * client that logged in with another caller's credentials, or with former ones. */
static int identify_client(const struct node_config *config, struct base_buf *key,
                           struct base_err *err)
{
    const struct node_credentials *c = &config->credentials;
    const char *const parts[] = {config->location->url, c->secret_file, c->ca, c->certificate,
                                 c->key};
    const bool uses_environment = c->uses_environment && config->location->user[0];
    const char *variable = uses_environment ? getenv("RINGLET_PASSWORD") : NULL;
    int rc = base_buf_put_u8(key, uses_environment);
    for (size_t i = 0; rc == BASE_OK && i < BASE_COUNT(parts); i++)
        rc = parts[i] ? base_buf_put(key, parts[i], strlen(parts[i]) + 1) : base_buf_put_u8(key, 0);
    if (rc == BASE_OK)
        rc = put_secret_digest(key, c->secret_file, c->password ? c->password : variable);
    return rc == BASE_OK ? rc
                         : base_err_set(err, rc, "credentials for %s: %s", config->location->url,
                                        base_err_describe(rc));
}

/* Creates the data directory if necessary. `dir` receives its canonical path and `st` its device
 * and inode, which identify the node. */
static int identify_directory(const struct node_config *config, char dir[NODE_PATH_LEN_MAX],
                              struct stat *st, struct base_err *err)
{
    if (!config->dir || !config->dir[0])
        return base_err_set(err, BASE_E_CONFIG,
                            "cannot open a node: no data directory was specified");
    if (config->read_only && lstat(config->dir, st) != 0 && errno == ENOENT)
        return base_err_set(err, BASE_E_READONLY,
                            "data directory %s does not exist, and a read-only connection cannot "
                            "create it",
                            config->dir);

    int rc = node_resolve_path(config->dir, !config->untrusted, dir, err);
    const bool exists = rc == BASE_OK && lstat(dir, st) == 0;
    if (exists && S_ISDIR(st->st_mode))
        return BASE_OK;

    if (exists && S_ISLNK(st->st_mode))
        return config->untrusted
                   ? base_err_set(err, BASE_E_CONFIG,
                                  "data directory %s is a symbolic link; if you trust it, run "
                                  "SELECT ringlet_open(%s) before the first query",
                                  dir, base_quote(base_slice_str(dir)).text)
                   : base_err_set(err, BASE_E_NOTFOUND,
                                  "data directory %s is a symbolic link that cannot be resolved; "
                                  "create its target, or remove it",
                                  dir);

    /* If root creates the directory, it belongs to the user who owns `uid_gid_file`. */
    if (rc == BASE_OK && geteuid() == 0 && config->uid_gid_file &&
        stat(config->uid_gid_file, st) == 0 && st->st_uid != 0)
        rc = node_create_directory(dir, st, 0700, err);
    if (rc == BASE_OK)
        rc = base_fs_mkdir(node_posix_fs(), dir, err);

    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "data directory");
    if (lstat(dir, st) != 0)
        return base_err_errno(err, "data directory", dir);
    return BASE_OK;
}

/* Checks that every option in `config` has the value that the open node uses. Options that are not
 * given are not compared. */
static int check_options(const struct node *node, const struct node_config *config,
                         struct base_err *err)
{
    BASE_SCOPED(struct node_settings, wanted, 1, err);
    *wanted = node->settings;
    int rc = BASE_OK;
    for (size_t i = 0; i < config->option_count && rc == BASE_OK; i++)
        rc = node_settings_set(wanted, config->options[i].name, config->options[i].value, err);
    if (rc == BASE_OK)
        rc = nodei_settings_check_equal(&node->settings, wanted, err);
    return rc == BASE_OK ? BASE_OK : base_err_wrap(err, rc, "open %s", node->dir);
}

/* Returns a digest of all that decides how a directory is opened, apart from its files. */
static uint64_t digest_config(const struct node_config *config, const struct identity *id)
{
    const uint64_t facts[] = {config->may_suspend, config->read_only, config->untrusted,
                              geteuid(),           id->st.st_mode,    id->st.st_uid};
    uint64_t digest =
        base_checksum_seeded(id->dir, strlen(id->dir), base_checksum(facts, sizeof facts));

    for (size_t i = 0; i < config->option_count; i++) {
        const struct node_option *o = &config->options[i];
        digest = base_checksum_seeded(o->name, strlen(o->name), digest);
        digest = base_checksum_seeded(o->value, strlen(o->value), digest);
    }
    return digest;
}

static void free_node(struct node *node)
{
    base_buf_fini(&node->fingerprint.paths);
    free(node->prepared);
    free(node->dir);
    free(node->location);
    base_free_secret(node->password);
    base_buf_fini(&node->client_key);
    base_buf_fini(&node->sizes);
    base_buf_fini(&node->options_given);
    free(node);
}

static struct node *new_node(const struct node_config *config, const struct identity *id)
{
    const struct node_location *location = config->location;
    struct node *node = calloc(1, sizeof *node);
    if (!node)
        return NULL;

    base_buf_init(&node->options_given, 16384);
    base_buf_init(&node->client_key, CLIENT_KEY_SIZE_MAX);
    node->dir = strdup(location ? location->url : id->dir);
    node->location = location ? malloc(sizeof *location) : NULL;
    const char *password = config->credentials.password;
    node->password = password ? strdup(password) : NULL;
    if (!node->dir || (password && !node->password) || (location && !node->location) ||
        base_buf_put_slice(&node->client_key, base_buf_view(&id->client_key)) != BASE_OK) {
        free_node(node);
        return NULL;
    }

    if (location)
        *node->location = *location;
    node->uses_environment = config->credentials.uses_environment;
    node->refs = 1;
    node->state = NODEI_OPENING;
    node->dir_dev = id->st.st_dev;
    node->dir_ino = id->st.st_ino;
    node->shared_state_fd = -1;

    node->coordinator_only = location != NULL;
    node->temporary = config->temporary;
    node->config_digest = digest_config(config, id);
    atomic_init(&node->may_suspend,
                config->may_suspend && !location && !config->temporary && !config->read_only);
    node->log = config->log;
    node->report_wait = config->report_wait;
    BASE_ASSERT(config->features);
    node->features = config->features;
    atomic_init(&node->is_reader, config->read_only && !node->coordinator_only && !node->temporary);
    return node;
}

/* Unregisters and frees a node that is not running, and wakes the threads that wait for it. */
static void discard_node(struct node *node)
{
    pthread_mutex_lock(&registry.mutex);
    BASE_ASSERT(node->state != NODEI_OPEN);
    LIST_REMOVE(node, in_registry);
    pthread_cond_broadcast(&registry.changed);
    pthread_mutex_unlock(&registry.mutex);
    free_node(node);
}

/* Closes a node that this thread has moved to OPENING or CLOSING, without the registry's mutex. */
static void close_node(struct node *node)
{
    node->lifecycle->stop(node);
    discard_node(node);
}

bool nodei_close_if_suspended(struct node *node)
{
    pthread_mutex_lock(&registry.mutex);
    const bool is_suspended = node->state == NODEI_SUSPENDED;
    if (is_suspended)
        node->state = NODEI_CLOSING;
    pthread_mutex_unlock(&registry.mutex);

    if (is_suspended)
        close_node(node);
    return is_suspended;
}

static bool has_identity(const struct node *node, const struct identity *id)
{
    return node->dir_dev == id->st.st_dev && node->dir_ino == id->st.st_ino &&
           base_slice_equal(base_buf_view(&node->client_key), base_buf_view(&id->client_key)) &&
           !node_is_cluster_replaced(node);
}

/* Returns the open or suspended node with this identity, or NULL if there is none. Waits while a
 * matching node is opening or closing. */
static struct node *find_open_node(const struct identity *id)
{
    BASE_ASSERT_LOCKED(&registry.mutex);

    for (;;) {
        struct node *node = LIST_FIRST(&registry.nodes);
        while (node && !has_identity(node, id))
            node = LIST_NEXT(node, in_registry);
        if (!node || node->state == NODEI_OPEN || node->state == NODEI_SUSPENDED)
            return node;
        pthread_cond_wait(&registry.changed, &registry.mutex);
    }
}

/* Resolves the settings and starts a node that is registered as OPENING. On failure, unregisters
 * and frees it. The caller does not hold the registry's mutex. */
static int start_node(struct node *node, const struct node_config *config,
                      const struct nodei_daemon *daemon, struct base_err *err)
{
    /* The fingerprint must be older than everything that the node reads. */
    if (atomic_load(&node->may_suspend) && !nodei_fingerprint_take(node->dir, &node->fingerprint))
        node_forbid_suspension(node);

    int rc =
        nodei_settings_resolve(config, daemon, &node->settings, &node->options_given, NULL, err);
    if (rc == BASE_OK && daemon)
        nodei_configure_allocator(node->settings.memory_limit);
    if (rc == BASE_OK) {
        nodei_log_unimplemented_options(config->log, &node->settings);
        rc = nodei_snitch_locate(&node->settings, config->log, err);
    }

    if (rc == BASE_OK && (rc = node->lifecycle->start(node, daemon, err)) != BASE_OK)
        node->lifecycle->stop(node);
    if (rc != BASE_OK) {
        base_err_wrap(err, rc, "open %s", node->dir);
        discard_node(node);
        return rc;
    }

    static pthread_once_t once = PTHREAD_ONCE_INIT;
    if (node->coordinator_only && node->cluster)
        pthread_once(&once, install_exit_handler);

    set_state(node, NODEI_OPEN);
    return BASE_OK;
}

/* Resumes a suspended node with one reference, or closes it and returns false if a new node would
 * differ. It releases the registry's mutex. */
static bool resume_or_close(struct node *node, uint64_t config_digest)
{
    BASE_ASSERT_LOCKED(&registry.mutex);

    node->state = NODEI_OPENING;
    pthread_mutex_unlock(&registry.mutex);
    if (node->config_digest == config_digest && node->lifecycle->resume(node)) {
        node->refs = 1;
        set_state(node, NODEI_OPEN);
        return true;
    }

    close_node(node);
    return false;
}

/* Returns in *out a new reference to the open node with the identity `id`, provided that its
 * options agree with `config`. If there is none, registers and starts a new node. */
static int find_or_start(const struct nodei_lifecycle *lifecycle, const struct node_config *config,
                         const struct nodei_daemon *daemon, const struct identity *id,
                         struct node **out, struct base_err *err)
{
    /* Without the handlers, a child could inherit the mutex locked, so they come first. */
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, install_fork_handlers);
    if (!registry.has_fork_handler)
        return base_err_no_memory(err, "open a node");

    int rc = BASE_OK;
    pthread_mutex_lock(&registry.mutex);
    struct node *node;
    while ((node = find_open_node(id)) && node->state == NODEI_SUSPENDED) {
        if (resume_or_close(node, digest_config(config, id))) {
            *out = node;
            return BASE_OK;
        }
        pthread_mutex_lock(&registry.mutex);
    }

    const bool is_new = !node;
    if (node) {
        if (!config->may_suspend)
            node_forbid_suspension(node);
        rc = check_options(node, config, err);
        if (rc == BASE_OK)
            node->refs++;
    } else if ((node = new_node(config, id))) {
        node->lifecycle = lifecycle;
        LIST_INSERT_HEAD(&registry.nodes, node, in_registry);
    } else {
        rc = base_err_no_memory(err, "open a node");
    }
    pthread_mutex_unlock(&registry.mutex);

    if (rc == BASE_OK && is_new)
        rc = start_node(node, config, daemon, err);
    if (rc == BASE_OK)
        *out = node;
    return rc;
}

int nodei_registry_open(const struct nodei_lifecycle *lifecycle, const struct node_config *config,
                        const struct nodei_daemon *daemon, struct node **out, struct base_err *err)
{
    *out = NULL;
    BASE_SCOPED(struct identity, id, 1, err);
    memset(id, 0, sizeof *id);
    base_buf_init(&id->client_key, CLIENT_KEY_SIZE_MAX);
    int rc = config->location ? identify_client(config, &id->client_key, err)
                              : identify_directory(config, id->dir, &id->st, err);
    if (rc == BASE_OK)
        rc = find_or_start(lifecycle, config, daemon, id, out, err);
    base_buf_fini(&id->client_key);
    return rc;
}

struct node *node_acquire(struct node *node)
{
    if (node_is_forked(node))
        return node;
    pthread_mutex_lock(&registry.mutex);
    BASE_ASSERT(node->refs > 0 && node->state == NODEI_OPEN);
    node->refs++;
    pthread_mutex_unlock(&registry.mutex);
    return node;
}

void node_release(struct node *node)
{
    if (!node || node_is_forked(node)) /* only the parent closes such a node */
        return;
    pthread_mutex_lock(&registry.mutex);
    BASE_ASSERT(node->refs > 0 && node->state == NODEI_OPEN);

    /* The remaining reference may only keep the client for later connections, and the process may
     * end without its exit handlers, as a worker of Python's multiprocessing does. */
    if (node->refs == 2 && node->coordinator_only) {
        pthread_mutex_unlock(&registry.mutex);
        node->lifecycle->prepare_exit(node);
        pthread_mutex_lock(&registry.mutex);
    }

    if (--node->refs > 0) {
        pthread_mutex_unlock(&registry.mutex);
        return;
    }

    unsigned unused_count = 0;
    for (struct node *each = LIST_FIRST(&registry.nodes); each; each = LIST_NEXT(each, in_registry))
        unused_count += each->refs == 0;
    node->state = NODEI_CLOSING;
    pthread_mutex_unlock(&registry.mutex);

    if (unused_count <= SUSPENDED_NODES_MAX && node->lifecycle->suspend(node))
        set_state(node, NODEI_SUSPENDED);
    else
        close_node(node);
}

void node_forbid_suspension(struct node *node)
{
    atomic_store(&node->may_suspend, false);
}

bool node_is_forked(const struct node *node)
{
    return atomic_load_explicit(&node->forked, memory_order_relaxed);
}

bool node_is_cluster_replaced(const struct node *node)
{
    return atomic_load(&node->is_cluster_replaced);
}
