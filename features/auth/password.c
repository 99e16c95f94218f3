/* Password hashing with libcrypt's bcrypt, one hash at a time on a pool thread.
 *
 * Invariants:
 *  1. At most one job is posted to the pool. The others wait in a queue that belongs to the loop. A
 *     flood of logins therefore occupies one CPU, and shutdown waits for at most one hash.
 *  2. A check without a stored hash uses DUMMY, so it takes as long as one with a stored hash of
 *     the default cost, 10. A stored hash may have any cost from 4 to COST_MAX, and the response
 *     time can reveal that a role with another cost exists.
 *  3. The queue is sorted by round, and a client has at most one hash in each round. A client's
 *     first hash therefore waits for at most one hash of every other client.
 *  4. No hash begins for a client that has gone. While the queue is longer than STANDING_NS, each
 *     round serves the newest logins first, whose clients will still be waiting for the result. */
#include <crypt.h>
#include <stdio.h>
#include <string.h>

#include "features/auth/auth_private.h"
#include "node/cluster/service.h"

#define QUEUE_MAX 256
#define STANDING_NS UINT64_C(2000000000) /* drivers wait five seconds for a login */
#define BCRYPT_PREFIX "$2a$"             /* as Cassandra's jBCrypt writes it */
/* This cost takes about 4 s. A slower hash would delay all other logins and the node's shutdown. */
#define COST_MAX 16
/* A hash with no known password, which is used when there is no valid stored hash. */
#define DUMMY "$2a$10$abcdefghijklmnopqrstuuO1qZ2Yx3Wv4Ut5Sr6Qp7On8Ml9Kj0I."

int authi_hash_get_cost(struct base_slice text)
{
    return (text.data[4] - '0') * 10 + text.data[5] - '0';
}

bool authi_hash_is_valid(struct base_slice text)
{
    static const char alphabet[] =
        "./ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
    if (text.len != 60 || text.data[0] != '$' || text.data[1] != '2' ||
        !strchr("aby", text.data[2]) || text.data[3] != '$' || text.data[4] < '0' ||
        text.data[4] > '3' || text.data[5] < '0' || text.data[5] > '9' || text.data[6] != '$')
        return false;
    int cost = authi_hash_get_cost(text);
    if (cost < 4 || cost > COST_MAX)
        return false;
    for (size_t i = 7; i < text.len; i++)
        if (!text.data[i] || !strchr(alphabet, text.data[i]))
            return false;
    return true;
}

/* Runs bcrypt on the calling thread, to create a new hash or to verify the password, and stores the
 * result in `hash`. `data` must be zeroed. */
static int compute_hash(struct authi_hash *hash, struct crypt_data *data)
{
    char setting[CRYPT_GENSALT_OUTPUT_SIZE];
    if (!hash->creates_hash) {
        /* The stored value is untrusted. */
        const bool is_stored = authi_hash_is_valid(base_slice_str(hash->stored));
        const char *out = crypt_r(hash->password, is_stored ? hash->stored : DUMMY, data);
        /* DUMMY is a valid hash, so the full computation has run. */
        BASE_ASSERT(is_stored || (out && out[0] != '*'));
        hash->matches =
            out && out[0] != '*' && is_stored &&
            base_slice_equal_in_constant_time(base_slice_str(out), base_slice_str(hash->stored));
        return BASE_OK;
    }

    if (!crypt_gensalt_rn(BCRYPT_PREFIX, AUTHI_HASH_COST_DEFAULT, (const char *)hash->salt,
                          sizeof hash->salt, setting, sizeof setting))
        return BASE_E_INTERNAL;

    const char *out = crypt_r(hash->password, setting, data);
    if (!out || out[0] == '*')
        return BASE_E_INTERNAL;
    snprintf(hash->new_hash, sizeof hash->new_hash, "%s", out);
    return BASE_OK;
}

/* Posts the first queued hash to the pool, unless one is running. */
static void post_next_hash(struct authi_state *auth);

/* Completes a hash on the loop's thread. */
static void complete_hash(struct net_task *task)
{
    struct authi_hash *hash = BASE_CONTAINER(task, struct authi_hash, task);
    struct authi_state *auth = authi_get_state(hash->cluster);
    BASE_ASSERT(auth->hashing == hash);
    auth->hashing = NULL;
    post_next_hash(auth);
    hash->done(hash);
}

/* Runs the job on the pool thread and posts its completion to the event loop. */
static enum base_step step(struct base_job *job)
{
    struct authi_hash *hash = BASE_CONTAINER(job, struct authi_hash, job);
    struct crypt_data *data = calloc(1, sizeof *data);
    hash->rc = data ? compute_hash(hash, data) : BASE_E_NOMEM;
    if (data)
        explicit_bzero(data, sizeof *data);
    free(data);
    explicit_bzero(hash->password, sizeof hash->password);
    hash->task.run = complete_hash;
    node_cluster_post(hash->cluster, &hash->task);
    return BASE_STEP_DONE;
}

/* The pool cancels jobs only when it shuts down. The cluster closes before that and waits for the
 * running hash, so this is never called. */
static void cancelled(struct base_job *job)
{
    (void)job;
    BASE_ASSERT(false);
}

static void notify_rejected(struct net_task *task)
{
    struct authi_hash *hash = BASE_CONTAINER(task, struct authi_hash, task);
    hash->done(hash);
}

/* Fails a hash with `rc`. Its `done` callback is called later, from the event loop. */
static void reject_hash(struct authi_hash *hash, int rc)
{
    hash->rc = rc;
    explicit_bzero(hash->password, sizeof hash->password);
    hash->task.run = notify_rejected;
    node_cluster_post(hash->cluster, &hash->task);
}

/* Rejects the queued hashes whose clients have gone, and returns when the oldest of the others was
 * queued. */
static uint64_t reject_abandoned(struct authi_state *auth)
{
    uint64_t oldest_ns = UINT64_MAX;

    for (struct authi_hash **link = &auth->queue, *hash; (hash = *link);) {
        if (hash->is_abandoned && *hash->is_abandoned) {
            *link = hash->next;
            auth->queued--;
            reject_hash(hash, BASE_E_CLOSED);
        } else {
            oldest_ns = hash->queued_ns < oldest_ns ? hash->queued_ns : oldest_ns;
            link = &hash->next;
        }
    }
    return oldest_ns;
}

/* Takes the newest hash of the last client in the first round (invariant 4). That client's hash of
 * the first round takes its position in the queue. */
static struct authi_hash *take_newest(struct authi_state *auth)
{
    struct authi_hash **link = &auth->queue;
    while ((*link)->next && (*link)->next->round == auth->queue->round)
        link = &(*link)->next;
    struct authi_hash *due = *link, **newest = NULL;
    *link = due->next;

    for (; *link; link = &(*link)->next)
        if (strcmp((*link)->client, due->client) == 0 &&
            (*link)->queued_ns >= (newest ? *newest : due)->queued_ns)
            newest = link;
    if (!newest)
        return due;

    struct authi_hash *hash = *newest;
    const uint64_t round = due->round;
    *newest = due;
    due->next = hash->next;
    due->round = hash->round;
    hash->round = round;
    return hash;
}

static void post_next_hash(struct authi_state *auth)
{
    const uint64_t oldest_ns = reject_abandoned(auth);
    struct authi_hash *hash = auth->queue;
    if (!hash || auth->hashing)
        return;

    if (base_clock_mono(auth->node->clock).ns - oldest_ns > STANDING_NS)
        hash = take_newest(auth);
    else
        auth->queue = hash->next;

    auth->queued--;
    auth->hashing = hash;
    hash->job = (struct base_job){
        .step = step, .cancelled = cancelled, .name = "password", .lane = BASE_LANE_AUTH};
    base_executor_post(hash->cluster->node->executor, &hash->job);
}

void authi_hash_cancel_queued(struct authi_state *auth)
{
    while (auth->queue) {
        struct authi_hash *hash = auth->queue;
        auth->queue = hash->next;
        auth->queued--;
        hash->rc = BASE_E_CLOSED;
        explicit_bzero(hash->password, sizeof hash->password);
        hash->done(hash);
    }
    BASE_ASSERT(auth->queued == 0);
}

/* Inserts `hash` at the end of the first round in which its client has no hash. */
static void enqueue_hash(struct authi_state *auth, struct authi_hash *hash)
{
    const struct authi_hash *running = auth->hashing;
    hash->round = running ? running->round + (strcmp(running->client, hash->client) == 0) : 0;
    for (const struct authi_hash *other = auth->queue; other; other = other->next)
        if (strcmp(other->client, hash->client) == 0)
            hash->round = other->round + 1;
    struct authi_hash **link = &auth->queue;
    while (*link && (*link)->round <= hash->round)
        link = &(*link)->next;
    hash->next = *link;
    *link = hash;
    auth->queued++;
}

/* Rejects the last queued hash, which belongs to a client with the longest backlog. */
static void reject_last_hash(struct authi_state *auth)
{
    struct authi_hash **link = &auth->queue;
    while ((*link)->next)
        link = &(*link)->next;
    struct authi_hash *last = *link;
    *link = NULL;
    auth->queued--;
    reject_hash(last, BASE_E_OVERLOADED);
}

void authi_hash_start(struct node *node, struct authi_hash *hash)
{
    struct authi_state *auth = authi_open_state(node);
    hash->cluster = node->cluster;
    hash->matches = false;
    hash->new_hash[0] = 0;
    if (!auth || auth->closing) {
        reject_hash(hash, auth ? BASE_E_CLOSED : BASE_E_NOMEM);
        return;
    }
    if (hash->creates_hash) {
        struct base_random *random = node_get_random(node);
        random->ops->fill(random, hash->salt, sizeof hash->salt);
    }

    hash->queued_ns = base_clock_mono(node->clock).ns;
    enqueue_hash(auth, hash);
    post_next_hash(auth);
    if (auth->queued > QUEUE_MAX)
        reject_last_hash(auth);
}
