/* See clients.h. The first bytes of the file hold the ID of its version. */
#include "tests/sim/database/clients.h"

#include <inttypes.h>

enum { ID_SIZE = 8, READ_MAX = 3 * PAGES_BLOCK_SIZE, FINAL_ATTEMPTS_MAX = 5 };
#define DEAD_WRITER_DELAY_MAX_NS (3 * CLUSTER_S)

static const struct {
    const char *name;
    unsigned errors;
} faults[DBS_FAULT_COUNT] = {
    [DBS_KILL] = {"kill", 0},
    [DBS_WALL_CLOCK] = {"wall_clock", 0},
    [DBS_MONOTONIC_CLOCK] = {"monotonic_clock", DBS_OUTAGE_ERRORS},
    [DBS_PAUSE] = {"pause", DBS_OUTAGE_ERRORS},
    [DBS_PARTITION] = {"partition", DBS_OUTAGE_ERRORS},
    [DBS_CANCEL] = {"cancel", DBS_ERROR(INTERRUPTED)},
    [DBS_EXHAUSTION] = {"exhaustion", DBS_ERROR(NOSPACE) | DBS_ERROR(NOMEM)},
};

static struct rng *get_rng(const struct dbs_client *c)
{
    return &c->all->w->rng;
}

static uint64_t get_now_ns(const struct dbs_client *c)
{
    return c->all->w->now_ns;
}

/* Returns a number up to `max`. Each order of magnitude is about as likely as the next. */
static uint64_t draw_magnitude(struct rng *rng, uint64_t max)
{
    const unsigned bits = 64 - (unsigned)__builtin_clzll(max | 1);
    return rng_below(rng, (max >> rng_below(rng, bits)) + 1);
}

/* Checks of errors and turns. */

static bool has_expired(const struct dbs_client *c, uint64_t sequence)
{
    const struct dbs_clients *all = c->all;
    const uint64_t age_ns = get_now_ns(c) - dbs_history_get_replaced_ns(&all->history, sequence);

    /* The servers' clock counts whole milliseconds. */
    return sequence < all->purge_started || all->options.has_clock_jumps ||
           age_ns + CLUSTER_MS >= all->options.retention_s * CLUSTER_S;
}

static bool was_another_writer_at_work(const struct dbs_client *c)
{
    for (const struct dbs_client *o = c->all->clients; o < c->all->clients + DBS_CLIENTS_MAX; o++)
        if (o != c && o->work_end_ns >= c->start_ns)
            return true;
    return c->start_ns < c->all->dead_writer_until_ns;
}

static bool has_cause(const struct dbs_client *c, int rc)
{
    const unsigned allowed = c->all->options.allowed_errors;
    if (rc == BASE_E_BUSY)
        return get_now_ns(c) >= c->busy_until_ns && (allowed || was_another_writer_at_work(c));
    if (rc == BASE_E_STALE && has_expired(c, pages_get_sequence(c->connection->db)))
        return true;
    return allowed & (1u << rc);
}

/* Returns true if a call has succeeded in a live process. Fails the run if its error has no cause.
 */
static bool check_result(struct dbs_client *c, const char *call, int rc)
{
    struct cluster_world *w = c->all->w;
    if (c->process->is_dead)
        return false;
    trace_add(&w->trace, call, c->name, w->now_ns, (uint64_t)rc, (struct base_slice){0});
    if (rc == BASE_OK)
        return true;

    if (!has_cause(c, rc))
        cluster_fail(w, "%s: %s fails without a cause: %s: %s", c->name, call,
                     base_err_describe(rc), c->err.text);
    if (c->err.code != rc)
        cluster_fail(w, "%s: %s has no message for \"%s\"", c->name, call, base_err_describe(rc));
    c->all->errors[rc]++;
    c->must_reconnect |= rc == BASE_E_CLOSED;
    return false;
}

/* Checks that a writer has got its turn in time, and not ahead of one that arrived earlier. */
static void check_turn(const struct dbs_client *c)
{
    struct dbs_clients *all = c->all;
    if (all->options.allowed_errors)
        return;

    const uint64_t since_ns = c->start_ns > all->progress_ns ? c->start_ns : all->progress_ns;
    if (!all->holders && get_now_ns(c) - since_ns > DEAD_WRITER_DELAY_MAX_NS)
        cluster_fail(all->w, "%s has waited %" PRIu64 " ms while no live writer had the turn",
                     c->name, (get_now_ns(c) - since_ns) / CLUSTER_MS);

    /* After the eviction of a dead writer, the others arrive again. */
    if (all->options.faults[DBS_KILL])
        return;
    for (struct dbs_client *o = all->clients; o < all->clients + DBS_CLIENTS_MAX; o++) {
        if (!o->is_waiting || o->busy_until_ns != PAGES_NEVER ||
            o->connection->arrival_start_ns < o->start_ns)
            continue;
        if (o->connection->arrival_end_ns < c->connection->arrival_start_ns ||
            ++o->overtaken > all->options.writers)
            cluster_fail(all->w, "%s has overtaken %s", c->name, o->name);
    }
}

/* Reading. */

/* Identifies the connection's new snapshot, and checks its place in the history. */
static bool identify_snapshot(struct dbs_client *c)
{
    struct pages_connection *db = c->connection->db;
    uint8_t id[ID_SIZE] = {0};
    if (pages_get_size(db) >= ID_SIZE &&
        !check_result(c, "pages_read", pages_read(db, 0, id, ID_SIZE, &c->err)))
        return false;

    struct dbs_version *found = dbs_history_observe(&c->all->history, &c->start, base_get_le64(id));
    if (found->sequence != pages_get_sequence(db))
        cluster_fail(c->all->w, "%s: snapshot %" PRIu64 " has the wrong bytes of commit %" PRIu64,
                     c->name, pages_get_sequence(db), found->sequence);
    if (c->snapshot && !dbs_version_includes(found, c->snapshot))
        cluster_fail(c->all->w, "%s has moved from version %" PRIu64 " to the unrelated %" PRIu64,
                     c->name, c->snapshot->id, found->id);
    c->snapshot = found;
    return true;
}

static void note_start(struct dbs_client *c)
{
    c->all->transactions++;
    c->start = dbs_history_start(&c->all->history);
    c->start_ns = get_now_ns(c);
}

static bool begin(struct dbs_client *c)
{
    const struct dbs_counts before = c->connection->port.counts,
                            *after = &c->connection->port.counts;
    note_start(c);
    if (!check_result(c, "pages_begin", pages_begin(c->connection->db, &c->err)))
        return false;

    c->all->cluster->leased_reads +=
        after->head_reads == before.head_reads && after->leader_calls == before.leader_calls;
    return identify_snapshot(c);
}

/* Compares the size, and up to `len` bytes at `offset`, with the model. */
static bool compare(struct dbs_client *c, const struct dbs_image *image, uint64_t offset,
                    uint64_t len)
{
    struct pages_connection *db = c->connection->db;
    if (pages_get_size(db) != image->size)
        cluster_fail(c->all->w, "%s: the size is %" PRIu64 " instead of %" PRIu64, c->name,
                     pages_get_size(db), image->size);

    const uint64_t end = offset + len < image->size ? offset + len : image->size;
    for (; offset < end; offset += READ_MAX) {
        uint8_t actual[READ_MAX], expected[READ_MAX];
        const size_t span = end - offset < READ_MAX ? end - offset : READ_MAX;
        if (!check_result(c, "pages_read", pages_read(db, offset, actual, span, &c->err)))
            return false;

        dbs_image_read(image, offset, expected, span);
        if (memcmp(actual, expected, span) != 0)
            cluster_fail(c->all->w, "%s: a read of %zu at %" PRIu64 " returns wrong bytes", c->name,
                         span, offset);
        c->all->bytes_checked += span;
    }
    return true;
}

static bool read_randomly(struct dbs_client *c, const struct dbs_image *image)
{
    struct rng *rng = get_rng(c);
    const uint64_t offset = rng_below(rng, image->size + 1);
    if (rng_one_in(rng, 4)) {
        uint32_t blocks[PAGES_PREFETCH_MAX] = {(uint32_t)(offset / PAGES_BLOCK_SIZE)};
        const size_t count = draw_magnitude(rng, PAGES_PREFETCH_MAX);
        for (size_t i = 1; i < count; i++)
            blocks[i] = (uint32_t)rng_below(rng, image->size / PAGES_BLOCK_SIZE + 3);
        pages_announce_reads(c->connection->db, blocks, count);
    }

    if (rng_one_in(rng, 4))
        return compare(c, image, 0, 4 * PAGES_BLOCK_SIZE);
    const uint64_t len_max = rng_one_in(rng, 10) ? image->size : 16 * PAGES_BLOCK_SIZE;
    return compare(c, image, offset, PAGES_BLOCK_SIZE + draw_magnitude(rng, len_max));
}

static void sometimes_linger(struct dbs_client *c)
{
    if (rng_chance(get_rng(c), c->all->options.long_percent))
        dbs_process_sleep(c->process, rng_below(get_rng(c), 8 * CLUSTER_S));
}

static void run_reader(struct dbs_client *c)
{
    bool is_ok = begin(c);
    for (uint64_t n = 1 + rng_below(get_rng(c), 5); is_ok && n > 0; n--) {
        sometimes_linger(c);
        is_ok = read_randomly(c, &c->snapshot->image);
    }
}

/* Takes snapshots in quick succession, as a reader does that profits from a lease. */
static void run_burst(struct dbs_client *c)
{
    const uint64_t pause_max_ns = (2 + draw_magnitude(get_rng(c), 60)) * CLUSTER_MS;
    const uint64_t count = rng_below(get_rng(c), c->is_writer ? 20 : 200);
    for (uint64_t n = count; n > 0 && !c->all->is_stopping && begin(c); n--)
        dbs_process_sleep(c->process, rng_below(get_rng(c), pause_max_ns));
}

/* The past. */

/* Works like check_result() for a call that looks for the commit `sequence`. */
static bool check_past_result(struct dbs_client *c, uint64_t sequence, int rc)
{
    if (rc != BASE_E_STALE || c->process->is_dead || c->all->history.restores)
        return check_result(c, "pages_begin_at", rc);
    if (!has_expired(c, sequence))
        cluster_fail(c->all->w, "%s: pages_begin_at fails without a cause: %s", c->name,
                     c->err.text);
    return false;
}

static void check_stamp(const struct dbs_client *c, const struct dbs_version *version,
                        const struct pages_commit_info *info)
{
    /* After a fault that delays a reading of the clock, a stamp can be early. */
    const uint64_t error_us = 300000, origin_us = DBS_TIME_ORIGIN_MS * 1000;
    const uint64_t end_ns = version->replaced_ns ? version->replaced_ns : get_now_ns(c);
    const bool is_early = info->stamp.time_us + error_us < origin_us + version->sent_ns / 1000;
    const uint64_t jump_us = 1000 * DBS_CLOCK_JUMP_MS;
    const bool has_jumped =
        c->all->options.has_clock_jumps && info->stamp.time_us >= origin_us + jump_us;
    if (info->stamp.time_us - has_jumped * jump_us > origin_us + end_ns / 1000 + error_us ||
        (is_early && !c->all->options.allowed_errors) || info->size != version->image.size ||
        strcmp(info->stamp.client, version->client) != 0)
        cluster_fail(c->all->w, "commit %" PRIu64 " has a wrong stamp", version->sequence);
}

/* Opens an ancestor of the present by its number, by its time, or by the last instant before its
 * child. */
static void run_past_reader(struct dbs_client *c)
{
    struct pages_connection *db = c->connection->db;
    struct rng *rng = get_rng(c);
    const uint64_t purged = c->all->purge_finished;
    if (!begin(c) || c->snapshot->sequence == 0)
        return;

    const struct dbs_version *version = c->snapshot;
    for (uint64_t n = draw_magnitude(rng, version->sequence - 1); n > 0; n--)
        version = version->parent;

    struct pages_commit_info info;
    if (!check_past_result(c, version->sequence,
                           pages_describe_commit(db, version->sequence, &info, &c->err)))
        return;
    check_stamp(c, version, &info);

    struct pages_point point = {.sequence = version->sequence};
    if (rng_one_in(rng, 2) &&
        info.stamp.time_us / 1000 < DBS_TIME_ORIGIN_MS + get_now_ns(c) / CLUSTER_MS) {
        point = (struct pages_point){.time_us = info.stamp.time_us};
        if (version->sequence > 1 && rng_one_in(rng, 2)) {
            point.time_us--;
            version = version->parent;
        }
    }
    if (!check_past_result(c, version->sequence, pages_begin_at(db, point, &c->err)))
        return;

    if (pages_get_sequence(db) != version->sequence)
        cluster_fail(c->all->w, "%s has opened commit %" PRIu64 " instead of %" PRIu64, c->name,
                     pages_get_sequence(db), version->sequence);
    if (version->sequence < purged && !c->all->history.restores)
        cluster_fail(c->all->w, "%s has opened a purged commit", c->name);
    if (compare(c, &version->image, 0, ID_SIZE))
        read_randomly(c, &version->image);
}

/* Ends the current turn. No transaction that had a turn before, and has not begun to commit by the
 * end of the call, may commit afterwards. */
static void run_operator(struct dbs_client *c)
{
    struct pages_connection *db = c->connection->db;
    const struct dbs_start start = dbs_history_start(&c->all->history);
    if (!check_result(c, "pages_get_retention", pages_get_retention(db, &(uint32_t){0}, &c->err)) ||
        !pages_get_holder_name(db) ||
        !check_result(c, "pages_end_turn", pages_end_turn(db, &c->err)))
        return;

    for (struct dbs_version *v = c->all->history.newest; v; v = v->older)
        v->has_lost_turn |= v->id <= start.newest_id && !v->may_commit && !c->all->history.restores;
}

/* Writing. */

static bool on_busy(void *ctx)
{
    struct dbs_client *c = ctx;
    if (c->process->is_dead || get_now_ns(c) >= c->busy_until_ns)
        return false;

    const uint64_t pause_ns = (1 + draw_magnitude(get_rng(c), 99)) * CLUSTER_MS;
    if (rng_one_in(get_rng(c), 10))
        dbs_process_sleep(c->process, pause_ns);
    else
        pages_wait(c->connection->db, pause_ns);
    return true;
}

static bool begin_in_turn(struct dbs_client *c)
{
    note_start(c);
    return check_result(c, "pages_begin_in_turn",
                        pages_begin_in_turn(c->connection->db, on_busy, c, &c->err)) &&
           identify_snapshot(c);
}

/* Waits for the turn as SQLite would. Returns the new version, or NULL. */
static struct dbs_version *lock(struct dbs_client *c, uint64_t busy_until_ns)
{
    struct pages_connection *db = c->connection->db;
    c->busy_until_ns = busy_until_ns;
    c->overtaken = 0;
    for (;;) {
        c->is_waiting = true;
        const int rc = pages_lock(db, busy_until_ns ? on_busy : NULL, c, &c->err);
        c->is_waiting = false;
        if (rc != BASE_E_CONFLICT) {
            if (!check_result(c, "pages_lock", rc))
                return NULL;
            check_turn(c);
            return dbs_history_add_turn(&c->all->history, &c->start, c->snapshot);
        }

        if (!c->snapshot->replaced_ns && !c->process->is_dead && !c->all->history.restores)
            cluster_fail(c->all->w, "%s: pages_lock reports a commit, but there was none", c->name);
        if (get_now_ns(c) >= busy_until_ns ||
            !check_result(c, "pages_begin_again", pages_begin_again(db, &c->err)) ||
            !identify_snapshot(c))
            return NULL;
    }
}

/* A write that has failed is repeated once, as SQLite does when it rolls a statement back. */
static bool write_bytes(struct dbs_client *c, struct dbs_image *image, uint64_t offset,
                        const void *data, size_t len)
{
    dbs_image_write(image, offset, data, len);
    for (int attempt = 0; attempt < 2; attempt++) {
        if (check_result(c, "pages_write",
                         pages_write(c->connection->db, offset, data, len, &c->err)))
            return true;
        dbs_process_sleep(c->process, cluster_draw_ns(c->all->w, CLUSTER_S));
    }
    return false;
}

/* Returns a position up to `max`, often at the boundary of a block or of a node of the map. */
static uint64_t draw_position(struct rng *rng, uint64_t max)
{
    static const uint64_t units[] = {
        1, 1, 1, PAGES_BLOCK_SIZE, PAGES_BLOCK_SIZE, 256 * PAGES_BLOCK_SIZE};
    const uint64_t position = rng_below(rng, max + 1);
    const uint64_t unit = units[rng_below(rng, BASE_COUNT(units))];
    return position < unit && !rng_one_in(rng, 8) ? position : position / unit * unit;
}

/* Writes random bytes, a constant that makes blocks equal, or the snapshot's own bytes. */
static bool write_randomly(struct dbs_client *c, struct dbs_image *image)
{
    const struct dbs_options *o = &c->all->options;
    struct rng *rng = get_rng(c);
    const uint64_t limits[] = {o->size_max, image->size, image->size, 4 * PAGES_BLOCK_SIZE};
    const uint64_t offset =
        draw_position(rng, limits[rng_below(rng, BASE_COUNT(limits))]) % o->size_max;
    size_t len = rng_one_in(rng, 5) ? PAGES_BLOCK_SIZE : 1 + draw_magnitude(rng, o->write_max);
    if (len > o->size_max - offset)
        len = o->size_max - offset;

    uint8_t *data = dbs_allocate(len);
    if (rng_one_in(rng, 4)) {
        memset(data, (int)rng_below(rng, 3), len);
    } else if (rng_one_in(rng, 4) && offset + len <= c->snapshot->image.size) {
        dbs_image_read(&c->snapshot->image, offset, data, len);
        for (uint64_t n = draw_magnitude(rng, 50); n > 0; n--)
            data[rng_below(rng, len)]++;
    } else {
        rng_fill(rng, data, len);
    }

    const bool is_ok = write_bytes(c, image, offset, data, len);
    free(data);
    return is_ok;
}

static bool change_randomly(struct dbs_client *c, struct dbs_image *image)
{
    struct rng *rng = get_rng(c);
    if (rng_one_in(rng, 4))
        return read_randomly(c, image);
    if (!rng_one_in(rng, 12))
        return write_randomly(c, image);

    if (rng_one_in(rng, 2))
        dbs_image_resize(image, image->size - draw_magnitude(rng, image->size));
    else
        dbs_image_resize(image, draw_position(rng, c->all->options.size_max));
    return check_result(c, "pages_truncate",
                        pages_truncate(c->connection->db, image->size, &c->err));
}

static void roll_back(struct dbs_client *c, struct dbs_version *version)
{
    dbs_history_abort(&c->all->history, &c->start, version);
    pages_unlock(c->connection->db);
}

static bool commit(struct dbs_client *c, struct dbs_version *version)
{
    struct dbs_history *history = &c->all->history;
    uint8_t id[ID_SIZE];
    base_put_le64(id, version->id);
    if (!write_bytes(c, &version->image, 0, id, ID_SIZE)) {
        roll_back(c, version);
        return false;
    }

    const bool purges =
        c->all->options.purges && !c->all->is_stopping && rng_one_in(get_rng(c), 20);
    if (purges && version->sequence > c->all->purge_started)
        c->all->purge_started = version->sequence;

    version->client = c->name;
    dbs_history_start_commit(history, version);
    const int rc = (purges ? pages_purge : pages_commit)(c->connection->db, &c->err);
    if (purges && rc == BASE_OK && version->sequence > c->all->purge_finished)
        c->all->purge_finished = version->sequence;

    BASE_ASSERT(!pages_is_locked(c->connection->db));
    if (check_result(c, "pages_commit", rc)) {
        c->all->commits++;
        c->snapshot = dbs_history_observe(history, &c->start, version->id);
    } else if (purges) {
        c->must_reconnect = true; /* it may have failed before or after its commit */
    } else if (rc != BASE_E_UNKNOWN && !c->process->is_dead) {
        dbs_history_abort(history, &c->start, version);
    }
    return c->snapshot == version;
}

static void use_turn(struct dbs_client *c, struct dbs_version *version)
{
    struct rng *rng = get_rng(c);
    if (rng_one_in(rng, 30)) {
        dbs_history_abort(&c->all->history, &c->start, version);
        check_result(c, "an empty pages_commit", pages_commit(c->connection->db, &c->err));
        return;
    }

    bool is_ok = true;
    for (uint64_t n = 1 + draw_magnitude(rng, 12); is_ok && n > 0; n--)
        is_ok = change_randomly(c, &version->image);
    sometimes_linger(c);

    if (is_ok && (c->all->options.is_steady || !rng_one_in(rng, 10)))
        commit(c, version);
    else
        roll_back(c, version);
}

/* Records that the client neither waits nor writes. */
static void end_work(struct dbs_client *c)
{
    c->work_end_ns = get_now_ns(c);
    if (c->has_turn) {
        c->has_turn = false;
        c->all->holders--;
        c->all->progress_ns = get_now_ns(c);
    }
}

static void run_writer(struct dbs_client *c)
{
    struct rng *rng = get_rng(c);

    /* A writer has no busy handler, a short timeout, or none. */
    uint64_t busy_until_ns = PAGES_NEVER;
    if (rng_one_in(rng, 8))
        busy_until_ns = 0;
    else if (rng_one_in(rng, 8))
        busy_until_ns = get_now_ns(c) + draw_magnitude(rng, CLUSTER_S);

    c->busy_until_ns = busy_until_ns;
    if (!(rng_one_in(rng, 3) ? begin_in_turn(c) : begin(c)))
        return;

    c->work_end_ns = PAGES_NEVER;
    struct dbs_version *version = lock(c, busy_until_ns);
    if (version) {
        c->all->holders++;
        c->has_turn = true;
        use_turn(c, version);
    }
    if (c->process->is_dead)
        return;
    end_work(c);

    /* The snapshot is now that of the commit, or still the old one. */
    if (version && !c->must_reconnect && rng_one_in(rng, 4))
        read_randomly(c, &c->snapshot->image);
}

/* The life of a client. */

static size_t draw_cache_bytes(struct rng *rng)
{
    return rng_one_in(rng, 2) ? 64 << 20 : draw_magnitude(rng, 1 << 20);
}

static struct pages_limits draw_limits(struct rng *rng)
{
    struct pages_limits limits = pages_default_limits;
    if (!rng_one_in(rng, 4))
        limits.log_commits = 1 + (unsigned)draw_magnitude(rng, 60);
    if (rng_one_in(rng, 2))
        limits.memory_blocks = 1 + (unsigned)draw_magnitude(rng, 30);
    if (rng_one_in(rng, 2))
        limits.batch_objects = 1 + (unsigned)draw_magnitude(rng, 60);
    if (rng_one_in(rng, 2))
        limits.retry_ns = CLUSTER_S + rng_below(rng, limits.retry_ns - CLUSTER_S);
    return limits;
}

static bool set_retention(struct dbs_client *c)
{
    const uint32_t seconds = c->all->options.retention_s + rng_one_in(get_rng(c), 4);
    return check_result(c, "pages_set_retention",
                        pages_set_retention(c->connection->db, seconds, &c->err));
}

static void run_connection(struct dbs_client *c)
{
    struct rng *rng = get_rng(c);
    const struct pages_limits limits =
        c->all->options.is_steady ? pages_default_limits : draw_limits(rng);
    if (c->all->options.has_plain_readers)
        c->all->cluster->plain_percent = c->is_writer ? 0 : 100;
    c->connection = dbs_connect(c->process, c->name, &limits);
    c->snapshot = NULL;
    c->must_reconnect = false;

    if (c->is_writer)
        set_retention(c);
    while (!c->all->is_stopping && !c->process->is_dead && !c->must_reconnect) {
        if (c->is_writer && (c->all->options.is_steady || !rng_one_in(rng, 8)))
            run_writer(c);
        else if (c->all->options.reads_past && rng_one_in(rng, 3))
            run_past_reader(c);
        else if (c->all->options.ends_turns && rng_one_in(rng, 5))
            run_operator(c);
        else if (c->all->options.burst_percent && rng_chance(rng, c->all->options.burst_percent))
            run_burst(c);
        else
            run_reader(c);

        /* Transactions without a pause between them form a series. */
        const bool pauses = !c->is_writer || c->all->options.is_steady || rng_one_in(rng, 3);
        const uint64_t pause_max_ns = pauses ? c->all->options.think_max_ns : 100000;
        dbs_process_sleep(c->process, rng_below(rng, pause_max_ns));
        c->must_reconnect |= !c->all->options.is_steady && rng_one_in(rng, 60);
    }

    dbs_disconnect(c->connection);
    c->connection = NULL;
}

/* A dead process restarts when its last connection has gone. */
static void run_client(void *ctx)
{
    struct dbs_client *c = ctx;
    while (!c->all->is_stopping) {
        if (c->process->is_dead && c->process->connection_count == 0) {
            dbs_process_fini(c->process);
            dbs_process_init(c->process, c->all->w, c->all->cluster, draw_cache_bytes(get_rng(c)));
        }
        if (!c->process->is_dead)
            run_connection(c);
        dbs_sleep(c->all->w, cluster_draw_ns(c->all->w, CLUSTER_S));
    }
}

/* Faults. */

static void kill_process(struct dbs_clients *all, struct dbs_process *process)
{
    process->is_dead = true;
    all->progress_ns = all->w->now_ns;
    for (struct dbs_client *c = all->clients; c < all->clients + DBS_CLIENTS_MAX; c++) {
        if (c->process == process && c->work_end_ns == PAGES_NEVER) {
            all->dead_writer_until_ns = all->w->now_ns + DEAD_WRITER_DELAY_MAX_NS;
            end_work(c);
        }
    }
}

static void inject_fault(struct dbs_clients *all, enum dbs_fault fault)
{
    struct cluster_world *w = all->w;
    const size_t index = rng_below(&w->rng, all->options.processes);
    struct dbs_process *process = &all->processes[index];
    const uint64_t duration_ns = cluster_draw_ns(w, all->options.fault_max_ns);
    trace_add(&w->trace, "fault", faults[fault].name, w->now_ns, index, (struct base_slice){0});

    switch (fault) {
    case DBS_KILL:
        kill_process(all, process);
        break;
    case DBS_WALL_CLOCK:
        process->wall_offset_us = rng_between(&w->rng, -1000000, 1000000) * 1000000;
        break;
    case DBS_MONOTONIC_CLOCK:
        process->mono_offset_ns += duration_ns * (rng_one_in(&w->rng, 4) ? 10000 : 1);
        break;
    case DBS_PAUSE:
        if (all->options.tests_leases && rng_one_in(&w->rng, 2))
            dbs_process_suspend(process, duration_ns);
        else
            process->paused_until_ns = w->now_ns + duration_ns;
        break;
    case DBS_PARTITION:
        process->partitioned_until_ns = w->now_ns + duration_ns;
        break;
    case DBS_CANCEL:
        process->cancelled_until_ns = w->now_ns + duration_ns / 50;
        break;
    case DBS_EXHAUSTION:
        process->exhausted_until_ns = w->now_ns + duration_ns / 50;
        break;
    case DBS_FAULT_COUNT:
        break;
    }
}

/* Without leases, faults can do harm only while a writer is at work. */
static void draw_fault(struct cluster_world *w, struct cluster_event *event)
{
    struct dbs_clients *all = BASE_CONTAINER(event, struct dbs_clients, next_fault);
    if (!all->holders && !all->options.tests_leases) {
        cluster_post(w, event, NULL, rng_below(&w->rng, 10 * CLUSTER_MS), draw_fault);
        return;
    }

    const enum dbs_fault fault = (enum dbs_fault)rng_below(&w->rng, DBS_FAULT_COUNT);
    if (all->options.faults[fault])
        inject_fault(all, fault);
    cluster_post(w, event, NULL, cluster_draw_ns(w, all->options.fault_interval_ns), draw_fault);
}

/* All clients. */

struct dbs_options dbs_draw_options(struct rng *rng, unsigned fault_percent)
{
    static const uint64_t sizes[] = {100, 10000, 100000, 400000, 1200000, 3300000};
    static const uint32_t retentions_s[] = {0, 1, 1, 3, 10, PAGES_RETENTION_DEFAULT_S};
    struct dbs_options o = {0};
    o.clients = 2 + (unsigned)rng_below(rng, DBS_CLIENTS_MAX - 1);
    o.writers = 1 + (unsigned)rng_below(rng, o.clients);
    o.processes = 1 + (unsigned)rng_below(rng, DBS_PROCESSES_MAX);
    o.size_max = sizes[rng_below(rng, BASE_COUNT(sizes))];
    o.write_max = rng_one_in(rng, 2) ? o.size_max : 5000;
    o.think_max_ns = (20 + draw_magnitude(rng, 100) * 30) * CLUSTER_MS;
    o.long_percent = (unsigned)draw_magnitude(rng, 15);
    o.retention_s = retentions_s[rng_below(rng, BASE_COUNT(retentions_s))];

    o.fault_interval_ns = (200 + rng_below(rng, 3000)) * CLUSTER_MS;
    o.fault_max_ns = 40 * CLUSTER_S;
    for (size_t i = 0; i < DBS_FAULT_COUNT; i++)
        o.faults[i] = rng_chance(rng, fault_percent);
    return o;
}

void dbs_print_options(const struct dbs_options *o)
{
    printf("  database: %u clients, %u writers, %u processes, size %" PRIu64 ", writes %" PRIu64
           ", think %" PRIu64 " ms, long %u%%, retention %" PRIu32 " s; faults:",
           o->clients, o->writers, o->processes, o->size_max, o->write_max,
           o->think_max_ns / CLUSTER_MS, o->long_percent, o->retention_s);
    for (size_t i = 0; i < DBS_FAULT_COUNT; i++)
        if (o->faults[i])
            printf(" %s", faults[i].name);
    printf("\n");
}

struct dbs_clients *dbs_clients_start(struct cluster_world *w, struct dbs_cluster *cluster,
                                      const struct dbs_options *options)
{
    struct dbs_clients *all = dbs_allocate(sizeof *all);
    *all = (struct dbs_clients){.w = w, .cluster = cluster, .options = *options};
    dbs_history_init(&all->history, w);
    for (size_t i = 0; i < DBS_FAULT_COUNT; i++)
        if (options->faults[i])
            all->options.allowed_errors |= faults[i].errors;

    for (unsigned i = 0; i < options->processes; i++)
        dbs_process_init(&all->processes[i], w, cluster, draw_cache_bytes(&w->rng));
    for (unsigned i = 0; i < options->clients; i++) {
        struct dbs_client *c = &all->clients[i];
        *c = (struct dbs_client){.all = all,
                                 .is_writer = i < options->writers,
                                 .process = &all->processes[i % options->processes]};
        snprintf(c->name, sizeof c->name, "client%c", '0' + (int)i);
        c->thread = dbs_spawn(w, run_client, c);
    }

    cluster_post(w, &all->next_fault, NULL, 0, draw_fault);
    return all;
}

void dbs_clients_join(struct dbs_clients *all)
{
    all->is_stopping = true;
    cluster_cancel(all->w, &all->next_fault);

    for (unsigned i = 0; i < all->options.clients; i++)
        dbs_join(all->clients[i].thread);
    for (unsigned i = 0; i < all->options.processes; i++)
        dbs_process_fini(&all->processes[i]);
}

void dbs_clients_print_outcomes(const struct dbs_clients *all)
{
    printf("  database: %" PRIu64 " transactions, %" PRIu64 " commits, %" PRIu64 " bytes checked",
           all->transactions, all->commits, all->bytes_checked);
    for (int rc = 0; rc < (int)BASE_COUNT(all->errors); rc++)
        if (all->errors[rc])
            printf(", %" PRIu64 " %s", all->errors[rc], base_err_describe(rc));
    printf("\n");
}

void dbs_clients_free(struct dbs_clients *all)
{
    dbs_history_fini(&all->history);
    free(all);
}

/* Final checks. */

static void run_final_client(struct dbs_clients *all, bool (*step)(struct dbs_client *c),
                             unsigned count, uint64_t pause_ns)
{
    struct pages_limits limits = pages_default_limits;
    limits.log_commits = 1;
    struct dbs_process process;
    dbs_process_init(&process, all->w, all->cluster, 64 << 20);
    struct dbs_client c = {.all = all, .name = "final", .process = &process};
    c.connection = dbs_connect(&process, c.name, &limits);

    for (unsigned i = 0; i < count; i++) {
        for (unsigned attempt = 1; !step(&c); attempt++)
            if (attempt == FINAL_ATTEMPTS_MAX)
                cluster_fail(all->w, "the database fails after healing: %s", c.err.text);
        dbs_sleep(all->w, pause_ns);
    }

    dbs_disconnect(c.connection);
    dbs_process_fini(&process);
}

static bool read_everything(struct dbs_client *c)
{
    return begin(c) && compare(c, &c->snapshot->image, 0, c->snapshot->image.size);
}

void dbs_check_contents(struct dbs_clients *all)
{
    run_final_client(all, read_everything, 1, 0);
}

static bool commit_once(struct dbs_client *c)
{
    if (!set_retention(c) || !begin(c))
        return false;

    struct dbs_version *version = lock(c, get_now_ns(c) + 60 * CLUSTER_S);
    if (!version || !commit(c, version))
        return false;
    if (!c->all->options.reads_past)
        return true;

    /* Whatever the clocks have done before, the present time selects this commit. */
    dbs_process_sleep(c->process, CLUSTER_S);
    const struct pages_point now = {.time_us = DBS_TIME_ORIGIN_MS * 1000 + get_now_ns(c) / 1000};
    return check_result(c, "pages_begin_at", pages_begin_at(c->connection->db, now, &c->err)) &&
           pages_get_sequence(c->connection->db) == version->sequence;
}

void dbs_check_commits(struct dbs_clients *all, unsigned count, uint64_t pause_ns)
{
    run_final_client(all, commit_once, count, pause_ns);
}
