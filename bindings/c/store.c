/* Opens stores, and begins, interrupts and ends their operations (docs/design/python.md). */
#include "bindings/c/store.h"

#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/c_locale.h"
#include "base/consistency.h"
#include "base/scoped.h"
#include "features/admin/admin.h"
#include "node/query/keyspace.h"
#include "server/server.h"
#include "vtab/pages/link.h"

#define STORE_SUFFIX "-ringlet"

struct ringlet_store {
    atomic_uint refs; /* the handle and its operations */
    atomic_uint interrupt_count;
    struct node *node;
    int consistency;
    bool is_read_only, stops_on_sigint;
    char keyspace[MODEL_NAME_LEN_MAX + 3]; /* as the caller wrote it, perhaps in quotes, or "" */
};

int capi_report(int rc, const struct base_err *err, struct ringlet_error *error)
{
    static const int codes[] = {
        [BASE_E_NOMEM] = ENOMEM,        [BASE_E_INVALID] = EINVAL,     [BASE_E_SYNTAX] = EINVAL,
        [BASE_E_CONFIG] = EINVAL,       [BASE_E_LIMIT] = EINVAL,       [BASE_E_FUNCTION] = EINVAL,
        [BASE_E_EXISTS] = EEXIST,       [BASE_E_CONDITION] = EEXIST,   [BASE_E_NOTFOUND] = ENOENT,
        [BASE_E_UNAUTHORIZED] = EACCES, [BASE_E_READONLY] = EACCES,    [BASE_E_NOSPACE] = ENOSPC,
        [BASE_E_OVERLOADED] = EAGAIN,   [BASE_E_UNAVAILABLE] = EAGAIN, [BASE_E_BUSY] = EAGAIN,
        [BASE_E_STALE] = EAGAIN,        [BASE_E_CONFLICT] = EAGAIN,    [BASE_E_TIMEOUT] = ETIMEDOUT,
        [BASE_E_UNKNOWN] = ETIMEDOUT,   [BASE_E_INTERRUPTED] = EINTR,  [BASE_E_CLOSED] = EBADF,
    };
    if (rc == BASE_OK)
        return 0;
    if (error)
        base_format(error->message, sizeof error->message, "%s", base_err_message(err, rc));
    return (size_t)rc < BASE_COUNT(codes) && codes[rc] ? codes[rc] : EIO;
}

/* SIGINT.
 *
 * A handler counts the signal and calls the one that it displaced. It must be installed again
 * whenever the host has replaced it. The replacement may in turn call what it displaced, as that of
 * polars does. A nested call therefore goes to the first handler that was displaced, which cannot
 * know this one. */

static struct {
    atomic_uint count;
    atomic_bool is_handling, is_installing;
    struct sigaction first, latest;
} sigint;

static void handle_sigint(int number, siginfo_t *info, void *context)
{
    const bool is_nested = atomic_exchange(&sigint.is_handling, true);
    const struct sigaction *next = is_nested ? &sigint.first : &sigint.latest;
    if (next->sa_flags & SA_SIGINFO)
        next->sa_sigaction(number, info, context);
    else
        next->sa_handler(number);
    sigint.count++; /* last, so that the host knows of the signal when an operation fails */
    if (!is_nested)
        sigint.is_handling = false;
}

static void watch_sigint(void)
{
    struct sigaction action;
    if (atomic_exchange(&sigint.is_installing, true))
        return;
    if (sigaction(SIGINT, NULL, &action) == 0 && action.sa_handler != SIG_DFL &&
        action.sa_handler != SIG_IGN && action.sa_sigaction != handle_sigint) {
        if (!sigint.first.sa_handler)
            sigint.first = action;
        sigint.latest = action;
        action.sa_sigaction = handle_sigint;
        action.sa_flags |= SA_SIGINFO;
        sigaction(SIGINT, &action, NULL);
    }
    sigint.is_installing = false;
}

/* Operations. */

void ringlet_interrupt(struct ringlet_store *store)
{
    store->interrupt_count++;
}

static unsigned count_interrupts(const struct ringlet_store *store)
{
    return store->interrupt_count + (store->stops_on_sigint ? sigint.count : 0);
}

static bool is_interrupted(void *ctx)
{
    const struct capi_operation *op = ctx;
    return count_interrupts(op->store) != op->interrupt_count;
}

static int refuse_write(void *node, struct base_err *err)
{
    return base_err_set(err, BASE_E_READONLY,
                        "cannot write to %s: it was opened as read-only; open it for writing",
                        node_dir(node));
}

int capi_begin(struct ringlet_store *store, struct capi_operation *op, struct base_err *err)
{
    struct node_session *session;
    *op = (struct capi_operation){0};

    if (store->stops_on_sigint)
        watch_sigint();
    BASE_TRY(node_session_new(store->node, &session, err));
    store->refs++;

    *op = (struct capi_operation){.store = store,
                                  .node = store->node,
                                  .session = session,
                                  .consistency = store->consistency,
                                  .keyspace = store->keyspace,
                                  .interrupt_count = count_interrupts(store),
                                  .pid = getpid()};

    node_session_on_interrupt(session, is_interrupted, op);
    if (store->is_read_only)
        node_session_on_write(session, refuse_write, store->node);
    node_session_use_default_keyspace(session);
    admin_suggest_default_keyspace(session);

    int rc = node_wait_ready(session, err);
    if (rc == BASE_OK)
        rc = node_refresh_schema(session, false, err);
    if (rc != BASE_OK)
        capi_end(op);
    return rc;
}

bool capi_is_inherited(const struct capi_operation *op)
{
    return op->store && op->pid != getpid();
}

int capi_check(const struct capi_operation *op, struct base_err *err)
{
    if (capi_is_inherited(op))
        return base_err_set(err, BASE_E_CLOSED,
                            "the operation began before fork(); start it again in the child");
    if (op->store->stops_on_sigint)
        watch_sigint();
    if (count_interrupts(op->store) != op->interrupt_count)
        return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
    return BASE_OK;
}

void capi_end(struct capi_operation *op)
{
    /* Another thread of the parent may have been changing an inherited session. */
    if (op->session && !capi_is_inherited(op))
        node_session_free(op->session);
    ringlet_close(op->store);
    *op = (struct capi_operation){0};
}

/* Opening. */

static bool ends_with(const char *text, const char *suffix)
{
    const size_t len = strlen(text), suffix_len = strlen(suffix);
    return len >= suffix_len && strcmp(text + len - suffix_len, suffix) == 0;
}

/* Opens a data directory, or that of a database file under the rules of vtab/connection/access.c.
 * It must not open the file, because closing it would release the locks of the process's SQLite. */
static int open_path(const char *path, bool is_read_only, struct node **out, struct base_err *err)
{
    char dir[PATH_MAX + sizeof STORE_SUFFIX];
    BASE_SCOPED(char, file, PATH_MAX, err);
    BASE_SCOPED(char, target, PATH_MAX, err);
    struct node_config config = {
        .dir = path, .read_only = is_read_only, .features = &server_features};
    struct stat st;

    const bool exists = stat(path, &st) == 0;
    if (!path[0] || strcmp(path, ":memory:") == 0 || (!exists && strncmp(path, "file:", 5) == 0))
        return base_err_set(err, BASE_E_INVALID,
                            "cannot open an in-memory database or a file: URI; give the path of a "
                            "database file or of a data directory");

    if (exists ? !S_ISDIR(st.st_mode) : !ends_with(path, "/") && !ends_with(path, STORE_SUFFIX)) {
        const bool is_resolved = realpath(path, file) != NULL; /* as SQLite resolves it */
        if (!is_resolved && (errno != ENOENT || lstat(path, &st) == 0))
            return base_err_errno(err, "resolve", path);
        config.uid_gid_file = is_resolved ? file : path;
        snprintf(dir, sizeof dir, "%s" STORE_SUFFIX, config.uid_gid_file);
        config.dir = node_allow_list_has_directory(dir) && realpath(dir, target) ? target : dir;
        config.untrusted = true;
    }

    if (!exists)
        BASE_TRY(backup_check_directory_name(path, config.dir, err));
    if (is_read_only && stat(config.dir, &st) != 0)
        return base_err_errno(err, "open data directory", config.dir);
    return node_open(&config, out, err);
}

/* Sets store->node. A keyspace in the URL becomes that of the store. */
static int open_url(struct ringlet_store *store, const char *url,
                    const struct ringlet_open_options *options, struct base_err *err)
{
    char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1];
    BASE_SCOPED(struct node_location, location, 1, err);
    BASE_TRY(node_location_parse_with_keyspace(base_slice_str(url), location, keyspace, err));
    if (keyspace[0] && options->keyspace)
        return base_err_set(err, BASE_E_INVALID,
                            "the URL names a keyspace, so omit the option keyspace");
    if (keyspace[0]) /* its case is significant, as in SQL */
        snprintf(store->keyspace, sizeof store->keyspace, "\"%s\"", keyspace);

    const struct node_config config = {.dir = location->url,
                                       .location = location,
                                       .credentials = {.secret_file = options->secret_file,
                                                       .ca = options->ca,
                                                       .certificate = options->certificate,
                                                       .key = options->key,
                                                       .uses_environment = true},
                                       .features = &server_features};
    return node_open(&config, &store->node, err);
}

/* Sets store->node, and waits until it can serve requests. */
static int open_node(struct ringlet_store *store, const char *location,
                     const struct ringlet_open_options *options, struct base_err *err)
{
    struct capi_operation op;
    struct stat st;
    if (node_is_url(base_slice_str(location))) {
        BASE_TRY(open_url(store, location, options, err));
    } else {
        BASE_TRY(vtab_link_refuse(location, err));
        store->is_read_only |=
            stat(location, &st) == 0 && S_ISREG(st.st_mode) && eaccess(location, W_OK) != 0;
        BASE_TRY(open_path(location, store->is_read_only, &store->node, err));
    }
    BASE_TRY(capi_begin(store, &op, err));
    capi_end(&op);
    return BASE_OK;
}

static int init_store(struct ringlet_store *store, const char *location,
                      const struct ringlet_open_options *options, struct base_err *err)
{
    const char *level = options->consistency ? options->consistency : "LOCAL_QUORUM";
    const char *keyspace = options->keyspace ? options->keyspace : "";

    *store = (struct ringlet_store){.refs = 1,
                                    .consistency = base_consistency_parse(base_slice_str(level)),
                                    .is_read_only = options->read_only,
                                    .stops_on_sigint = options->stop_on_sigint};

    if (store->consistency < 0)
        return base_err_set(err, BASE_E_INVALID,
                            "%s is not a consistency level, such as ONE, QUORUM or ALL", level);
    if (strlen(keyspace) >= sizeof store->keyspace)
        return base_err_set(err, BASE_E_INVALID, "the keyspace name %s is too long", keyspace);
    strcpy(store->keyspace, keyspace);

    const int rc = open_node(store, location, options, err);
    if (rc == BASE_OK || !store->node || !node_is_cluster_replaced(store->node))
        return rc;
    /* The process still had a client of an earlier cluster at this address. */
    node_release(store->node);
    store->node = NULL;
    return open_node(store, location, options, err);
}

int ringlet_open(const char *location, const struct ringlet_open_options *options,
                 struct ringlet_store **out, struct ringlet_error *error)
{
    static const struct ringlet_open_options defaults;
    struct base_err err = {0};
    struct ringlet_store *store = malloc(sizeof *store);
    const int rc = store ? init_store(store, location, options ? options : &defaults, &err)
                         : base_err_no_memory(&err, NULL);
    *out = rc == BASE_OK ? store : NULL;
    if (rc != BASE_OK)
        ringlet_close(store);
    return capi_report(rc, &err, error);
}

const char *ringlet_get_location(const struct ringlet_store *store)
{
    return node_dir(store->node);
}

void ringlet_close(struct ringlet_store *store)
{
    if (!store || --store->refs > 0)
        return;
    if (store->node)
        node_release(store->node);
    free(store);
}

/* Capsules. Their destructor cannot be a callback of ctypes, which would discard the exception that
 * is being raised when a consumer fails or is interrupted. */

#define CAPSULE_NAME "arrow_array_stream"

static void *(*_Atomic get_capsule_pointer)(void *, const char *);

static void destroy_capsule(void *capsule)
{
    struct ArrowArrayStream *stream = get_capsule_pointer(capsule, CAPSULE_NAME);
    if (stream && stream->release)
        stream->release(stream);
    free(stream);
}

void *ringlet_new_capsule(void *(*create)(void *, const char *, void (*)(void *)),
                          void *(*get_pointer)(void *, const char *))
{
    struct ArrowArrayStream *stream = calloc(1, sizeof *stream);
    get_capsule_pointer = get_pointer;
    void *capsule = create(stream, CAPSULE_NAME, destroy_capsule); /* refuses NULL */
    if (!capsule)
        free(stream);
    return capsule;
}
