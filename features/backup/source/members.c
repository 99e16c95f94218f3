/* The members of a source (source.h): finding them, running a command on all of them at once, and
 * reading their files and logs, from the data directory or over HTTP. */
#include "features/backup/source/source_private.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "base/c_locale.h"
#include "base/json.h"
#include "base/scoped.h"
#include "net/api_client.h"
#include "node/core/parts.h"
#include "ring/members.h"

enum {
    RESPONSE_SIZE_MAX = 64 << 20,
    MEMBERS_MAX = 4096,
    STATUS_TIMEOUT_MS = 10 * 1000,
    PIECE_SIZE = 2 << 20,
    PIECE_TIMEOUT_MS = 30 * 1000,
    PIECE_TRIES = 3,
    PIECE_RETRY_NS = 200 * 1000 * 1000,
    POLL_NS = 50 * 1000 * 1000,
};

/* An HTTP client on an event loop of its own. Both are created on demand. */
struct http {
    struct net_loop *loop;
    struct net_http_client *client;
    struct net_timer poll;
    int (*check_cancelled)(struct base_err *err);
    size_t pending_count;
};

struct request {
    struct net_http_call call;
    struct http *http;
    char url[NET_API_ORIGIN_SIZE + 544];
};

/* How to reach a member of a cluster. */
struct endpoint {
    char name[NET_ADDRESS_SIZE], url[NET_API_ORIGIN_SIZE], token[NET_SECRET_LEN_MAX + 1];
    struct node_endpoint address;
    struct request request;
};

/* The state of one worker of backup_write(). */
struct reader {
    const struct backup_file *file; /* to which `fd` or the piece belongs; may be NULL */
    int fd;                         /* for a directory: the file that is being read, or -1 */
    struct http http;
    struct request request; /* for a cluster: its response is the current piece of the file */
    uint64_t piece_offset;
};

/* The source's thread uses `http` and the endpoints. Each worker uses its own reader, and reads the
 * names, URLs and tokens of the endpoints, which do not change while workers run. */
struct backupi_connections {
    struct http http;
    struct endpoint *endpoints; /* of the source's `members` */
    struct reader readers[BACKUP_WORKERS];
    bool borrows_logins; /* another source logs out of the endpoints' sessions */
};

/* HTTP. */

static void close_http(struct http *http)
{
    net_http_client_free(http->client);
    net_loop_free(http->loop);
    *http = (struct http){0};
}

static void on_done(struct net_http_call *call)
{
    struct http *http = BASE_CONTAINER(call, struct request, call)->http;
    BASE_ASSERT(http->pending_count > 0);
    if (--http->pending_count == 0)
        net_loop_stop(http->loop);
}

/* Checks for a cancellation, which a signal handler cannot announce to the loop. */
static void on_poll(struct net_timer *timer)
{
    struct http *http = BASE_CONTAINER(timer, struct http, poll);
    if (http->check_cancelled(NULL) != BASE_OK)
        net_loop_stop(http->loop);
    else
        net_loop_arm(http->loop, timer, POLL_NS);
}

/* Starts a request for r->url, which is a POST if there is a token. */
static int start_request(const struct backup_source *s, struct http *http, struct request *r,
                         const char *token, uint32_t timeout_ms, struct base_err *err)
{
    if (!http->loop)
        BASE_TRY(net_loop_new(&http->loop, err));
    if (!http->client)
        BASE_TRY(net_http_client_new(http->loop, &http->client, err));
    if (r->call.response_body.len_max == 0)
        base_buf_init(&r->call.response_body, RESPONSE_SIZE_MAX);

    http->check_cancelled = s->check_cancelled;
    r->http = http;
    r->call = (struct net_http_call){.method = token ? "POST" : "GET",
                                     .url = r->url,
                                     .token = token,
                                     .tls = *s->tls,
                                     .timeout_ms = timeout_ms,
                                     .body_size_max = RESPONSE_SIZE_MAX,
                                     .done = on_done,
                                     .response_body = r->call.response_body};

    int rc = net_http_client_start(http->client, &r->call, err);
    http->pending_count += rc == BASE_OK;
    return rc;
}

/* Waits for the started requests. After a failure they are cancelled. */
static int wait_for_requests(struct http *http, bool ignores_cancellation, struct base_err *err)
{
    if (http->pending_count == 0)
        return BASE_OK;
    http->poll.fired = on_poll;
    if (!ignores_cancellation)
        net_loop_arm(http->loop, &http->poll, POLL_NS);
    int rc = net_loop_run(http->loop, err);
    net_loop_disarm(http->loop, &http->poll);
    if (rc == BASE_OK && http->pending_count > 0)
        rc = http->check_cancelled(err);
    if (rc != BASE_OK)
        close_http(http);
    return rc;
}

static int perform_request(const struct backup_source *s, struct http *http, struct request *r,
                           const char *token, uint32_t timeout_ms, struct base_err *err)
{
    BASE_TRY(start_request(s, http, r, token, timeout_ms, err));
    BASE_TRY(wait_for_requests(http, false, err));
    return net_api_get_outcome(&r->call, err);
}

/* Opening. */

static uint32_t get_status_timeout_ms(const struct backup_source *s)
{
    return s->is_followed ? BACKUPI_MARK_TIMEOUT_MS : STATUS_TIMEOUT_MS;
}

static int allocate_members(struct backup_source *s, size_t count, struct base_err *err)
{
    s->members = calloc(count, sizeof *s->members);
    s->connections->endpoints = calloc(count, sizeof *s->connections->endpoints);
    if (!s->members || !s->connections->endpoints)
        return base_err_no_memory(err, "open the source");
    s->member_count = count;
    for (size_t i = 0; i < count; i++)
        base_buf_init(&s->members[i].response, RESPONSE_SIZE_MAX);
    return BASE_OK;
}

static int find_token(const struct backup_source *s, const struct node_endpoint *at, char *token,
                      struct base_err *err)
{
    struct net_secrets secrets;
    BASE_AUTO_WIPE(secrets);
    if (!s->secret_file)
        return net_token_find(at->host, at->port, token, err);
    BASE_TRY(net_secrets_read(s->secret_file, &secrets, err));
    snprintf(token, NET_SECRET_LEN_MAX + 1, "%.*s", (int)secrets.len[0],
             (const char *)secrets.text[0]);
    return BASE_OK;
}

/* Returns whether the member's entry in the result of `status` shows it as down. */
static bool is_down(struct base_slice entry)
{
    return base_slice_equal(base_json_member(entry, "status"), BASE_SLICE_LIT("\"Down\""));
}

/* A node's token disappears when the node stops, which the other members may not have noticed yet.
 * Replaces the member's error about its token if the member is down or does not respond. */
static void explain_missing_token(struct backup_source *s, struct backup_member *m,
                                  struct endpoint *e, struct base_slice entry)
{
    struct base_err cause = {0};
    if (is_down(entry)) {
        m->rc = base_err_set(&m->err, BASE_E_UNAVAILABLE, "it is down");
        return;
    }
    snprintf(e->request.url, sizeof e->request.url, "%s/api/v1/status", e->url);
    if (perform_request(s, &s->connections->http, &e->request, NULL, get_status_timeout_ms(s),
                        &cause) != BASE_OK &&
        e->request.call.rc != BASE_OK)
        m->rc = base_err_set(&m->err, BASE_E_UNAVAILABLE, "it cannot be reached: %s", cause.text);
}

/* Sets up a member from its entry in the result of `status`. The contact point is reached as the
 * user named it, because its own address may be behind a port mapping. */
static void set_up_member(struct backup_source *s, size_t index, struct base_slice entry,
                          const struct node_endpoint *contact)
{
    struct backup_member *m = &s->members[index];
    struct endpoint *e = &s->connections->endpoints[index];
    struct node_endpoint at = *contact;

    BASE_AUTO_BUF(address, sizeof e->name - 1);
    if (base_json_get_string(entry, "address", &address) == BASE_OK && address.len > 0)
        memcpy(e->name, address.data, address.len);
    m->name = e->name;

    if (!base_slice_equal(base_json_member(entry, "self"), BASE_SLICE_LIT("true")))
        m->rc = net_address_parse(e->name, at.host, &at.port, &m->err);
    net_api_format_origin(s->location->tls, at.host, at.port, e->url);
    e->address = at;

    if (m->rc == BASE_OK && s->log_in && !is_down(entry))
        m->rc = s->log_in(s->ctx, e->url, s->is_followed, e->token, &m->err);
    else if (m->rc == BASE_OK &&
             (s->log_in || (m->rc = find_token(s, &at, e->token, &m->err)) != BASE_OK))
        explain_missing_token(s, m, e, entry);
    m->is_left_out = m->rc != BASE_OK;
}

static int read_members(struct backup_source *s, struct base_slice status,
                        const struct node_endpoint *contact, struct base_err *err)
{
    const struct base_slice nodes = base_json_member(status, "nodes");
    struct base_json_walk walk;
    bool has_more = nodes.len > 0;
    size_t count = 0;
    for (base_json_walk_begin(&walk, nodes);
         has_more && base_json_walk_next(&walk, &has_more, NULL) == BASE_OK;)
        count += has_more;
    if (count == 0 || count > MEMBERS_MAX)
        return base_err_set(err, BASE_E_UNAVAILABLE, "the node reports no members");
    int rc = allocate_members(s, count, err);
    base_json_walk_begin(&walk, nodes);
    for (size_t i = 0; rc == BASE_OK && i < count; i++)
        if ((rc = base_json_walk_next(&walk, &has_more, err)) == BASE_OK)
            set_up_member(s, i, walk.value, contact);
    return rc;
}

static int open_cluster(struct backup_source *s, struct base_err *err)
{
    const struct node_location *location = s->location;
    struct request r = {0};
    char url[NET_API_ORIGIN_SIZE];
    int rc = BASE_E_UNAVAILABLE;

    for (size_t i = 0; i < location->endpoint_count && !s->members; i++) {
        net_api_format_origin(location->tls, location->endpoints[i].host,
                              location->endpoints[i].port, url);
        snprintf(r.url, sizeof r.url, "%s/api/v1/status", url);
        rc = perform_request(s, &s->connections->http, &r, NULL, get_status_timeout_ms(s), err);
        if (rc == BASE_OK)
            rc =
                read_members(s, base_buf_view(&r.call.response_body), &location->endpoints[i], err);
        if (rc == BASE_OK || rc == BASE_E_INTERRUPTED)
            break;
        base_err_wrap(err, rc, "ask %s for the members of its cluster", url);
    }

    base_buf_fini(&r.call.response_body);
    return rc;
}

static int allocate_connections(struct backup_source *s, struct base_err *err)
{
    if (!(s->connections = calloc(1, sizeof *s->connections)))
        return base_err_no_memory(err, "open the source");
    for (size_t i = 0; i < BACKUP_WORKERS; i++)
        s->connections->readers[i].fd = -1;
    return BASE_OK;
}

int backup_source_open(struct backup_source *s, struct base_err *err)
{
    BASE_TRY(allocate_connections(s, err));
    if (!s->session)
        return open_cluster(s, err);
    BASE_TRY(allocate_members(s, 1, err));
    s->members[0].name = node_dir(node_session_node(s->session));
    return BASE_OK;
}

void backup_source_close(struct backup_source *source)
{
    if (!source->connections)
        return;

    for (size_t i = 0; i < BACKUP_WORKERS; i++) {
        struct reader *reader = &source->connections->readers[i];
        if (reader->fd >= 0)
            close(reader->fd);
        close_http(&reader->http);
        base_buf_fini(&reader->request.call.response_body);
    }
    close_http(&source->connections->http);

    for (size_t i = 0; i < source->member_count; i++) {
        struct endpoint *e = &source->connections->endpoints[i];
        if (source->log_out && e->token[0] && !source->connections->borrows_logins)
            source->log_out(source->ctx, e->url, e->token);
        explicit_bzero(e->token, sizeof e->token);
        base_buf_fini(&source->members[i].response);
        base_buf_fini(&e->request.call.response_body);
    }

    backup_free(source->backup);
    free(source->members);
    free(source->connections->endpoints);
    free(source->connections);
}

/* Changes of the members. */

struct backup_member *backupi_source_find(const struct backup_source *s, const char *name)
{
    for (size_t i = 0; i < s->member_count; i++)
        if (strcmp(s->members[i].name, name) == 0)
            return &s->members[i];
    return NULL;
}

static struct endpoint *find_endpoint(const struct backup_source *s, const char *name)
{
    const struct backup_member *m = backupi_source_find(s, name);
    return m ? &s->connections->endpoints[m - s->members] : NULL;
}

bool backupi_source_authenticate(struct backup_source *s)
{
    bool has_credential = false;
    for (size_t i = 0; i < s->member_count; i++) {
        struct backup_member *m = &s->members[i];
        struct endpoint *e = &s->connections->endpoints[i];
        if (m->is_left_out || m->rc != BASE_E_UNAUTHORIZED)
            continue;

        /* This member has just responded, so a follower without points waits for a slow login. */
        const int rc = s->log_in ? s->log_in(s->ctx, e->url, s->has_point, e->token, &m->err)
                                 : find_token(s, &e->address, e->token, &m->err);
        if (rc == BASE_E_TIMEOUT || rc == BASE_E_UNAVAILABLE)
            m->rc = rc;
        m->is_left_out = rc != BASE_OK;
        has_credential |= rc == BASE_OK;
    }
    return has_credential;
}

static void copy_settings(const struct backup_source *from, struct backup_source *to)
{
    *to = (struct backup_source){0};
    memcpy(to, from, offsetof(struct backup_source, members));
}

int backupi_source_clone(const struct backup_source *from, struct backup_source *to,
                         struct base_err *err)
{
    const struct ring_state *ring = from->backup ? from->backup->ring : NULL;
    copy_settings(from, to);
    if (!ring)
        return backup_source_open(to, err);

    BASE_TRY(allocate_connections(to, err));
    BASE_TRY(allocate_members(to, ring->member_count, err));
    to->connections->borrows_logins = true;
    to->member_count = 0;

    /* A replacement may have the address of the member that it replaces. */
    for (size_t i = 0; i < ring->member_count; i++) {
        struct endpoint *e = &to->connections->endpoints[to->member_count];
        snprintf(e->name, sizeof e->name, "%.*s", BASE_SLICE_ARG(ring->members[i].address));
        const struct endpoint *known = find_endpoint(from, e->name);
        if (find_endpoint(to, e->name))
            continue;

        if (known)
            memcpy(e, known, offsetof(struct endpoint, request));
        else
            BASE_TRY(net_address_parse(e->name, e->address.host, &e->address.port, err));
        net_api_format_origin(to->location->tls, e->address.host, e->address.port, e->url);
        to->members[to->member_count++].name = e->name;
    }
    return BASE_OK;
}

/* The source is opened again unless the last round had all members, because a change of the members
 * always shows in their number, or in one that is left out. The new list comes from the last
 * round's ring or, if no member has responded, from the URL. If that fails too, the old list stays,
 * because those members may come back. */
int backupi_source_refresh(struct backup_source *s, struct base_err *err)
{
    struct backup_source next;
    const struct backup_set *last = s->backup;
    if (!last || last->node_count != s->member_count || last->member_count != s->member_count) {
        const int rc = backupi_source_clone(s, &next, err);
        if (rc != BASE_OK) {
            backup_source_close(&next);
            BASE_TRY(s->members ? BASE_OK : rc);
        } else { /* `next` takes over the logins */
            if (s->connections)
                s->connections->borrows_logins = true;
            backup_source_close(s);
            *s = next;
            s->connections->borrows_logins = false;
        }
    }

    for (struct backup_member *m = s->members; m < s->members + s->member_count; m++)
        *m = (struct backup_member){.name = m->name, .response = m->response};
    return BASE_OK;
}

/* Commands. */

static bool is_recipient(const struct backup_member *m, const struct backupi_command *command)
{
    return command->is_for_left_out ? m->is_left_out && m->has_begun : !m->is_left_out;
}

static void run_on_directory(struct backup_source *s, const struct backupi_command *command)
{
    struct backup_member *m = &s->members[0];
    size_t count = 0;
    while (count < BASE_COUNT(command->args) && command->args[count])
        count++;
    base_buf_reset(&m->response);
    struct node *node = node_session_node(s->session);
    m->rc = node->features->run_admin(node, command->ignores_cancellation ? NULL : s->session,
                                      command->name, command->args, count, &m->response, &m->err);
}

static int run_on_cluster(struct backup_source *s, const struct backupi_command *command,
                          struct base_err *err)
{
    char query[256] = "";
    int rc = BASE_OK;
    for (size_t i = 0; i < BASE_COUNT(command->args) && command->args[i]; i++) {
        const size_t len = strlen(query);
        snprintf(query + len, sizeof query - len, "%s%s", i ? "," : "?args=", command->args[i]);
    }

    for (size_t i = 0; rc == BASE_OK && i < s->member_count; i++) {
        struct endpoint *e = &s->connections->endpoints[i];
        snprintf(e->request.url, sizeof e->request.url, "%.270s/api/v1/%s%s", e->url, command->name,
                 query);
        if (is_recipient(&s->members[i], command))
            rc = start_request(s, &s->connections->http, &e->request, e->token, command->timeout_ms,
                               err);
    }

    if (rc == BASE_OK)
        rc = wait_for_requests(&s->connections->http, command->ignores_cancellation, err);
    else
        close_http(&s->connections->http);

    /* Each response is moved to its member by exchanging the buffers. */
    for (size_t i = 0; rc == BASE_OK && i < s->member_count; i++) {
        struct backup_member *m = &s->members[i];
        struct request *r = &s->connections->endpoints[i].request;
        if (!is_recipient(m, command))
            continue;
        m->rc = net_api_get_outcome(&r->call, &m->err);
        const struct base_buf previous = m->response;
        m->response = r->call.response_body;
        r->call.response_body = previous;
    }
    return rc;
}

int backupi_source_run(struct backup_source *source, const struct backupi_command *command,
                       struct base_err *err)
{
    if (!source->session)
        BASE_TRY(run_on_cluster(source, command, err));
    else if (is_recipient(&source->members[0], command))
        run_on_directory(source, command);
    return !command->ignores_cancellation ? source->check_cancelled(err) : BASE_OK;
}

/* Files. */

static int read_from_directory(struct backup_source *s, struct reader *reader,
                               const struct backup_file *file, uint64_t offset, uint8_t *buf,
                               size_t len, struct base_err *err)
{
    if (reader->file != file) {
        char path[2 * PATH_MAX];
        snprintf(path, sizeof path, "%s/checkpoints/%s/%s", s->members[0].name, s->backup->id,
                 file->path);
        if (reader->fd >= 0)
            close(reader->fd);
        reader->fd = -1;
        reader->file = NULL;
        BASE_TRY(node_open_file(path, O_RDONLY, &reader->fd, err));
        reader->file = file;
        (void)posix_fadvise(reader->fd, 0, 0, POSIX_FADV_SEQUENTIAL);
    }

    for (size_t done = 0; done < len;) {
        const ssize_t n = pread(reader->fd, buf + done, len - done, (off_t)(offset + done));
        if (n <= 0)
            return base_err_set(err, BASE_E_IO, "%s", n ? base_strerror(errno) : "it is truncated");
        done += (size_t)n;
    }
    return BASE_OK;
}

/* Fetches the piece that begins at `offset`. A timeout is not retried, because the node hangs. */
static int fetch_piece(struct backup_source *s, struct reader *reader, const char *member_name,
                       const struct backup_file *file, uint64_t offset, struct base_err *err)
{
    struct request *r = &reader->request;
    const struct endpoint *e = find_endpoint(s, member_name);
    const uint64_t left = file->size_bytes - offset, len = left < PIECE_SIZE ? left : PIECE_SIZE;
    snprintf(r->url, sizeof r->url, "%.270s/api/v1/checkpoint-file?args=%s,%s,%" PRIu64 ",%" PRIu64,
             e->url, s->backup->id, file->path, offset, len);
    reader->piece_offset = offset;
    for (unsigned tries = 1;; tries++) {
        int rc = perform_request(s, &reader->http, r, e->token, PIECE_TIMEOUT_MS, err);
        if (rc == BASE_OK && r->call.response_body.len != len)
            return base_err_set(err, BASE_E_IO, "it is truncated");
        if ((rc != BASE_E_IO && rc != BASE_E_UNAVAILABLE) || tries == PIECE_TRIES)
            return rc;
        BASE_TRY(backup_sleep((uint64_t)PIECE_RETRY_NS * tries, s->check_cancelled, err));
    }
}

int backupi_source_read(void *ctx, size_t worker, const struct backup_node *node,
                        const struct backup_file *file, uint64_t offset, void *buf, size_t len,
                        struct base_err *err)
{
    struct backup_source *source = ctx;
    BASE_ASSERT(worker < BACKUP_WORKERS);
    struct reader *reader = &source->connections->readers[worker];
    const struct base_buf *piece = &reader->request.call.response_body;
    if (source->session)
        return read_from_directory(source, reader, file, offset, buf, len, err);

    for (size_t done = 0; done < len;) {
        const uint64_t at = offset + done;
        if (reader->file != file || at < reader->piece_offset ||
            at >= reader->piece_offset + piece->len) {
            reader->file = NULL;
            /* One request suffices for a small file, in whatever order it is read. */
            BASE_TRY(fetch_piece(source, reader, node->name, file,
                                 file->size_bytes <= PIECE_SIZE ? 0 : at, err));
            reader->file = file;
        }

        const size_t skip = (size_t)(at - reader->piece_offset);
        const size_t n = piece->len - skip < len - done ? piece->len - skip : len - done;
        memcpy((uint8_t *)buf + done, piece->data + skip, n);
        done += n;
    }
    return BASE_OK;
}

int backupi_source_read_log(struct backup_source *source, size_t worker,
                            const struct backup_node *node, const uint64_t args[4],
                            uint32_t timeout_ms, struct base_slice *out, struct base_err *err)
{
    struct reader *reader = &source->connections->readers[worker];
    struct request *r = &reader->request;
    const struct endpoint *e = find_endpoint(source, node->name);
    BASE_ASSERT(worker < BACKUP_WORKERS && e);

    /* A node of release 0.7.0 has no gains in its mark, and refuses the fifth argument. */
    snprintf(r->url, sizeof r->url,
             "%.270s/api/v1/checkpoint-log?args=%" PRIu64 ",%" PRIu64 ",%" PRIu64 ",%" PRIu64 "%s",
             e->url, args[0], args[1], args[2], args[3], node->gains.data ? ",gains" : "");

    BASE_TRY(perform_request(source, &reader->http, r, e->token, timeout_ms, err));
    *out = base_buf_view(&r->call.response_body);
    return BASE_OK;
}
