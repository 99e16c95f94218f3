/* POST /api/v1/sql: executes SQL statements over all tables, for the dashboard.
 *
 * Request:
 *   {"query": "SELECT …; SELECT …", "keyspace": "lab", "consistency": "QUORUM"}
 * Response:
 *   {"results": [{"statement": "…", "columns": [{"name": …}], "rows": [{…}], "more": true},
 *                {"statement": "…", "changes": 1}, {"error": "…"}]}
 *
 * A node does not contain SQLite, so the statements run in a child process, `ringlet sql --safe`.
 * The node keeps running however much memory and CPU time a statement uses, and can kill the child
 * at any time. If the request names a keyspace, the child opens its URL with the node's own
 * credentials, and so has both kinds of table. Otherwise it reaches the partitioned tables through
 * the data directory, like any other process (node/ipc/). It inherits none of the node's file
 * descriptors, and only the environment variables that it needs. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/arena.h"
#include "base/c_locale.h"
#include "base/clock.h"
#include "base/json.h"
#include "model/schema/table.h"
#include "node/client.h"
#include "server/http/http_private.h"

enum { POLL_MS = 100, TIMEOUT_MS = 60 * 1000, READ_SIZE = 64 << 10 };
#define ROWS_MAX "10000"

/* One request and the child process that runs it. */
struct sql_job {
    struct base_arena arena;
    const char *query, *keyspace, *consistency; /* NULL if absent from the body */
    int input, output; /* our descriptors for the child's stdin and stdout, or -1 */
    pid_t pid;         /* the child, or 0 if it was not started or has been reaped */
    const struct auth_principal *principal;
};

static int parse_body(struct sql_job *s, struct base_slice body, struct base_err *err)
{
    struct base_json_walk walk;
    struct base_buf text;
    bool more;
    int rc;

    base_buf_init_in_arena(&text, &s->arena, body.len + 1);
    base_json_walk_begin(&walk, body);

    while ((rc = base_json_walk_next(&walk, &more, err)) == BASE_OK && more) {
        struct base_slice key = walk.key.text;
        const char **value = base_slice_equal(key, BASE_SLICE_LIT("query"))      ? &s->query
                             : base_slice_equal(key, BASE_SLICE_LIT("keyspace")) ? &s->keyspace
                             : base_slice_equal(key, BASE_SLICE_LIT("consistency"))
                                 ? &s->consistency
                                 : NULL;

        base_buf_reset(&text);
        if (!value || walk.first.kind != BASE_JSON_STRING)
            return base_err_set(err, BASE_E_INVALID,
                                "invalid field \"%.*s\": expected query, keyspace or consistency, "
                                "each with a string value",
                                BASE_SLICE_ARG(key));

        if (base_json_unescape(&walk.first, &text) != BASE_OK ||
            !(*value = base_arena_strdup(&s->arena, base_buf_view(&text))))
            return base_err_no_memory(err, "request body");
        if (strlen(*value) < text.len)
            return base_err_set(err, BASE_E_INVALID, "field \"%.*s\" contains a NUL character",
                                BASE_SLICE_ARG(key));
    }

    if (rc == BASE_OK && !s->query)
        return base_err_set(err, BASE_E_INVALID, "the request body has no \"query\" field");
    if (rc == BASE_OK && s->keyspace && !model_short_name_valid(base_slice_str(s->keyspace)))
        return base_err_set(err, BASE_E_INVALID,
                            "the keyspace must consist of 1 to %d letters, digits and underscores",
                            MODEL_SHORT_NAME_LEN_MAX);
    return rc;
}

/* Writes the statements to an anonymous file, which becomes the child's stdin. Unlike a pipe, this
 * does not require writing the input while reading the output. */
static int create_input_file(struct sql_job *s, struct base_err *err)
{
    size_t len = strlen(s->query);
    s->input = memfd_create("sql", MFD_CLOEXEC);
    if (s->input < 0 || pwrite(s->input, s->query, len, 0) != (ssize_t)len)
        return base_err_set(err, base_err_from_errno(errno), "cannot buffer the statements: %s",
                            base_strerror(errno));
    return BASE_OK;
}

/* The environment variables that the process inherits. Others may hold passwords. The first two
 * lead to the tokens of a local cluster that has no secret. */
static const char *const inherited_variables[] = {
    "HOME=",         "XDG_STATE_HOME=", "LD_LIBRARY_PATH=", "TZ=",
    "ASAN_OPTIONS=", "LSAN_OPTIONS=",   "TSAN_OPTIONS=",    "UBSAN_OPTIONS=",
};

/* Fills `out`, which must be large enough for all inherited variables and a terminating NULL. */
static void select_environment(char **out)
{
    for (size_t i = 0; i < BASE_COUNT(inherited_variables); i++) {
        const char *prefix = inherited_variables[i];
        char **entry = environ;
        while (*entry && strncmp(*entry, prefix, strlen(prefix)) != 0)
            entry++;
        if (*entry)
            *out++ = *entry;
    }
    *out = NULL;
}

/* Adds an action to close each descriptor that would survive exec: LMDB's data file, and any that
 * the node itself inherited. Returns 0 or an errno value. (glibc has an action that closes all
 * descriptors only since 2.34.) */
static int add_close_actions(posix_spawn_file_actions_t *files)
{
    DIR *dir = opendir("/proc/self/fd");
    if (!dir)
        return errno;
    int errnum = 0;
    for (const struct dirent *entry; errnum == 0 && (entry = readdir(dir));) {
        const int fd = (int)strtol(entry->d_name, NULL, 10);
        if (fd > STDERR_FILENO && fcntl(fd, F_GETFD) == 0)
            errnum = posix_spawn_file_actions_addclose(files, fd);
    }
    closedir(dir);
    return errnum;
}

enum { ARGUMENTS_MAX = 24, LOCATION_SIZE = PATH_MAX + 16 };

/* Appends two words to a command line, unless the second is NULL or empty. */
static void add_words(const char ***end, const char *name, const char *value)
{
    if (value && value[0]) {
        *(*end)++ = name;
        *(*end)++ = value;
    }
}

/* Fills `argv`, which is zeroed, with the child's command line. Returns NOMEM on failure. */
static int build_arguments(struct sql_job *s, const struct node_cluster *cluster,
                           const char *argv[ARGUMENTS_MAX], struct base_err *err)
{
    const struct node_settings *settings = &cluster->node->settings;
    const char *dir = node_dir(cluster->node), **end = argv;
    char *url = base_arena_alloc(&s->arena, LOCATION_SIZE);
    char *token = base_arena_alloc(&s->arena, LOCATION_SIZE);
    if (!url || !token)
        return base_err_no_memory(err, NULL);

    add_words(&end, "ringlet", "--json");
    if (s->keyspace) {
        const struct net_tls_config tls = node_cluster_get_tls_config(settings);
        const char *secret = settings->cluster_secret_file;
        snprintf(url, LOCATION_SIZE, "http%s://%s/%s", tls.certificate ? "s" : "", cluster->address,
                 s->keyspace);
        snprintf(token, LOCATION_SIZE, "%s/token", dir);

        /* A node without a home directory has not recorded where its token is. */
        const char *host =
            settings->broadcast_address[0] ? settings->broadcast_address : settings->listen_address;
        char found[NET_TOKEN_LEN + 1];
        const bool needs_token = !secret[0] && !tls.require_client_auth &&
                                 net_token_find(host, cluster->port, found, NULL) != BASE_OK;
        add_words(&end, "--secret-file", needs_token ? token : secret);
        add_words(&end, "--cacert", tls.ca);
        add_words(&end, "--cert", tls.certificate);
        add_words(&end, "--key", tls.key);
    }

    add_words(&end, "sql", "--safe");
    add_words(&end, "--console", "--rows=" ROWS_MAX);
    add_words(&end, "--consistency", s->consistency);
    add_words(&end, "--", s->keyspace ? url : dir);
    return BASE_OK;
}

/* Spawns `ringlet sql --safe`, with s->input as its stdin and a pipe to s->output as its stdout. */
static int spawn_child(struct sql_job *s, const struct node_cluster *cluster, struct base_err *err)
{
    const char *program = cluster->program, *argv[ARGUMENTS_MAX] = {NULL};
    int pipe_ends[2];

    BASE_TRY(build_arguments(s, cluster, argv, err));
    if (pipe2(pipe_ends, O_CLOEXEC) != 0)
        return base_err_set(err, base_err_from_errno(errno), "cannot create a pipe: %s",
                            base_strerror(errno));
    s->output = pipe_ends[0];

    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t none, all;
    sigemptyset(&none);
    sigfillset(&all);

    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_adddup2(&files, s->input, STDIN_FILENO);
    posix_spawn_file_actions_adddup2(&files, pipe_ends[1], STDOUT_FILENO);
    posix_spawn_file_actions_addopen(&files, STDERR_FILENO, "/dev/null", O_WRONLY, 0);

    posix_spawnattr_init(&attributes);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
    posix_spawnattr_setsigmask(&attributes, &none); /* worker threads block all signals */
    posix_spawnattr_setsigdefault(&attributes, &all);

    char *environment[BASE_COUNT(inherited_variables) + 1];
    select_environment(environment);
    int errnum = add_close_actions(&files);
    if (errnum == 0)
        errnum = posix_spawn(&s->pid, program, &files, &attributes, (char **)(uintptr_t)argv,
                             environment);

    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&files);
    close(pipe_ends[1]);

    if (errnum != 0)
        s->pid = 0;
    return errnum == 0 ? BASE_OK
                       : base_err_set(err, base_err_from_errno(errnum), "start %s: %s", program,
                                      base_strerror(errnum));
}

/* Reads the child's output until end of file. Fails after TIMEOUT_MS, if `out` is full, if the
 * node is stopping, or if the principal is no longer a superuser. */
static int read_output(struct sql_job *s, struct base_clock *clock, const atomic_bool *stopping,
                       struct base_buf *out, struct base_err *err)
{
    uint64_t end_ns = base_clock_mono(clock).ns + TIMEOUT_MS * UINT64_C(1000000);
    while (base_clock_mono(clock).ns < end_ns) {
        struct pollfd ready = {.fd = s->output, .events = POLLIN};
        int count = poll(&ready, 1, POLL_MS);

        if (atomic_load(stopping))
            return base_err_set(err, BASE_E_CLOSED, "the node is stopping");
        int rc = auth_principal_check(s->principal, AUTH_RIGHTS_SUPERUSER, err);
        if (rc != BASE_OK)
            return base_err_wrap(err, rc,
                                 "the statements were stopped, and some may have taken effect");

        if (count <= 0)
            continue;
        rc = base_buf_reserve(out, READ_SIZE);
        if (rc != BASE_OK)
            return base_err_set(err, rc, "the results exceed %zu MiB; select less data",
                                out->len_max >> 20);
        ssize_t n = read(s->output, out->data + out->len, READ_SIZE);
        if (n <= 0)
            return BASE_OK;
        out->len += (size_t)n;
    }

    return base_err_set(
        err, BASE_E_TIMEOUT,
        "the statements timed out after %d s; use `ringlet sql` in a terminal for longer ones",
        TIMEOUT_MS / 1000);
}

/* Reaps the child after its output has ended, and checks its exit status. A normal exit has status
 * 0, or status 1 after a line that reports the error. Any other exit is an error, because the
 * output may be truncated and yet appear complete. */
static int check_exit_status(struct sql_job *s, struct base_err *err)
{
    int status = 0;
    while (waitpid(s->pid, &status, 0) < 0 && errno == EINTR)
        ;
    s->pid = 0;
    if (WIFEXITED(status) && WEXITSTATUS(status) <= 1)
        return BASE_OK;
    if (WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL)
        return base_err_set(err, BASE_E_NOMEM,
                            "the process running the statements was killed, possibly because "
                            "memory ran out; some may have taken effect");
    return base_err_set(err, BASE_E_INTERNAL,
                        "the process running the statements terminated abnormally (%s %d); some "
                        "may have taken effect",
                        WIFSIGNALED(status) ? "signal" : "status",
                        WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
}

/* Closes the descriptors, kills and reaps the child if that has not happened yet, and frees the
 * request's memory. */
static void sql_job_fini(struct sql_job *s)
{
    if (s->output >= 0)
        close(s->output);
    if (s->input >= 0)
        close(s->input);
    if (s->pid > 0) {
        kill(s->pid, SIGKILL);
        while (waitpid(s->pid, NULL, 0) < 0 && errno == EINTR)
            ;
    }
    base_arena_fini(&s->arena);
}

/* Wraps the child's output, one JSON object per line, in {"results": […]}. An unterminated last
 * line means that the child ran out of memory and could not report it. */
static int put_results(struct base_slice lines, struct base_buf *json, struct base_err *err)
{
    const uint8_t *end = lines.data + lines.len;
    if (lines.len && end[-1] != '\n')
        return base_err_set(err, BASE_E_NOMEM, "the statements ran out of memory");

    base_buf_add_slice(json, BASE_SLICE_LIT("{\"results\": ["));
    for (const uint8_t *at = lines.data, *line_end; at < end; at = line_end + 1) {
        line_end = memchr(at, '\n', (size_t)(end - at));
        if (at > lines.data)
            base_buf_add_u8(json, ',');
        base_buf_add(json, at, (size_t)(line_end - at));
    }
    base_buf_add_slice(json, BASE_SLICE_LIT("]}"));

    return base_err_explain(err, base_buf_end(json), "cannot encode the response");
}

int serveri_http_sql(struct serveri_call *call)
{
    const struct node_cluster *cluster = call->node->cluster;
    struct base_buf *json = &call->response;
    struct base_err *err = &call->err;
    struct sql_job s = {.input = -1, .output = -1, .principal = call->sender.principal};

    if (!cluster->program)
        return base_err_set(err, BASE_E_NOTFOUND,
                            "the SQL console requires a node started with `ringlet node`; this "
                            "node is embedded in an application, which runs SQL itself");

    base_arena_init(&s.arena);
    BASE_AUTO_BUF(lines, json->len_max / 2);

    int rc = parse_body(&s, call->body, err);
    const struct base_slice text = base_slice_str(s.query ? s.query : "");
    if (rc == BASE_OK)
        serveri_audit_sql_start(call, text);
    if (rc == BASE_OK)
        rc = create_input_file(&s, err);
    if (rc == BASE_OK)
        rc = spawn_child(&s, cluster, err);
    if (rc == BASE_OK)
        rc = read_output(&s, cluster->node->clock, call->stopping, &lines, err);
    if (rc == BASE_OK)
        rc = check_exit_status(&s, err);

    serveri_audit_sql_end(call, text, rc);
    sql_job_fini(&s);

    if (rc == BASE_OK)
        rc = put_results(base_buf_view(&lines), json, err);
    return rc;
}
