/* Continuous backups by log shipping: `ringlet backup follow`
 * (docs/design/backups.md#continuous-backups).
 *
 * The caller's thread runs the rounds. Each round marks the commit logs of all members at one
 * instant, ships them, and stores a point. A second thread, the saver, makes the base backups as
 * `ringlet backup create` does, and prunes, so neither delays a point. The follower has no files of
 * its own: after a restart it continues from the newest point in the destination. README.md defines
 * the terms.
 *
 * A base is adopted only between rounds, so every point is later than its base. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#include "base/checksum.h"
#include "base/clock.h"
#include "features/backup/source/source_private.h"
#include "model/schema/schema.h"
#include "node/core/gains.h"
#include "ring/members.h"

#define SECOND_NS UINT64_C(1000000000)
#define RETRY_NS (2 * SECOND_NS)
#define MINUTE_NS (60 * SECOND_NS)
enum { STACK_SIZE = 2 << 20, URGENT_DOUBLINGS_MAX = 4, DOUBLINGS_MAX = 10 };

/* How far the follower has come toward storing points. It only ever moves down this list. */
enum phase {
    PHASE_RESUMING,      /* it has yet to look for an earlier follower's point */
    PHASE_NO_BASE,       /* it has found none, and has not begun a base */
    PHASE_FIRST_BASE,    /* it has begun its first base */
    PHASE_REPEATED_BASE, /* that has failed, and it has begun another */
    PHASE_FOLLOWING,     /* it has a base */
};

/* The main thread sets RUNNING, and NONE if it then cannot start the thread. The saver sets
 * FINISHED as its last action. */
enum saver_state {
    SAVER_NONE,     /* there is no thread to join */
    SAVER_RUNNING,  /* the thread is storing a base, or pruning */
    SAVER_FINISHED, /* the thread has ended, and has not been joined */
};

/* There is no lock. Each group of members says which thread may use it. */
struct follower {
    /* Both threads use these, which are constant. */
    struct backup_objects *dest;
    const struct backup_follow *options;

    /* Only the main thread uses these. */
    enum phase phase;
    struct backup_source *source;
    struct backupi_streams streams;
    struct backup_set *base;        /* of the points; NULL until there is one */
    int64_t last_us;                /* the time of the last point */
    struct backup_time complete;    /* the last point or base with all keyspaces */
    bool has_gains, is_moving;      /* ranges have been gained since the base; more are pending */
    uint64_t checked_ns;            /* when the base was last found in the destination */
    uint64_t reported, reported_ns; /* a hash of the last state that was reported, and when */
    pthread_t thread;               /* the saver */
    uint64_t began_ns;              /* when the latest base was begun */
    /* The bases that were begun since the last one that has all nodes with a stream. It is the
     * exponent of the backoff, and stops at DOUBLINGS_MAX. */
    unsigned attempt_count;

    /* The saver owns these in SAVER_RUNNING, and the main thread otherwise. */
    struct backup_source saver;
    uint64_t pruned_ns;

    /* Both threads change these. The saver puts a new base in `saved`, and a round takes it. */
    _Atomic(enum saver_state) saver_state;
    _Atomic(struct backup_set *) saved;
};

static uint64_t get_now_ns(void)
{
    return base_clock_mono(node_real_clock()).ns;
}

static void enter_phase(struct follower *f, enum phase phase)
{
    BASE_ASSERT(phase >= f->phase);
    BASE_ASSERT((phase == PHASE_FOLLOWING) == (f->base != NULL));
    f->phase = phase;
}

/* Records the last state with all keyspaces: `point` itself, or the one that it names. */
static void note_complete(struct follower *f, const struct backup_set *point)
{
    snprintf(f->complete.id, sizeof f->complete.id, "%s",
             point->complete_id ? point->complete_id : point->id);
    f->complete.taken_us = point->taken_us;
}

/* Base backups. */

static void report_removal(void *follower, const struct backup_summary *backup)
{
    ((struct follower *)follower)->options->notify("removed backup %s", backup->id);
}

/* Applies the retention, at most twice in a base interval. Runs on the saver. */
static void prune_backups(struct follower *f, const struct backup_set *newest)
{
    struct base_err err = {0};
    struct backup_prune prune = {.retention = &f->options->retention,
                                 .newest = newest,
                                 .report = report_removal,
                                 .ctx = f,
                                 .meter = f->saver.meter};
    if (f->pruned_ns && get_now_ns() - f->pruned_ns < f->options->base_interval_ns / 2)
        return;

    f->pruned_ns = get_now_ns();
    f->saver.begin_phase("removing", 0);
    const int rc = backup_prune(f->dest, &prune, &err);
    if (rc != BASE_OK && rc != BASE_E_INTERRUPTED)
        f->options->notify("warning: cannot remove old backups now: %s", err.text);
}

/* The main function of the saver. */
static void *save_base(void *follower)
{
    struct follower *f = follower;
    struct backup_lock *lock;
    struct base_err err = {0};
    BASE_ASSERT(f->saver_state == SAVER_RUNNING);

    int rc = backup_lock_acquire(f->dest, BACKUP_LOCK_CREATE, &lock, &err);
    if (rc == BASE_OK)
        rc = backup_source_save(&f->saver, f->dest, lock, false, &err);
    backup_lock_release(lock);

    /* The base is handed over before pruning, so that the points need not wait. `newest` may borrow
     * from it, because the main thread keeps it until this thread has ended. */
    if (rc == BASE_OK) {
        const struct backup_set newest = *f->saver.backup;
        f->options->report_base(&f->saver);
        f->saved = f->saver.backup;
        f->saver.backup = NULL;
        prune_backups(f, &newest);
    } else if (rc != BASE_E_INTERRUPTED) {
        f->options->notify("warning: cannot store a base backup: %s", err.text);
    }

    /* Only a full destination is pruned after a failure. Otherwise the next attempt can reuse the
     * files that this one has sent, which pruning would remove. */
    if (rc == BASE_E_NOSPACE && f->saver.backup)
        prune_backups(f, f->saver.backup);

    backup_source_close(&f->saver);
    f->saver_state = SAVER_FINISHED;
    return NULL;
}

/* Starts the saver. An urgent base runs at normal priority, because the points wait for it. */
static void begin_base(struct follower *f, bool is_urgent)
{
    struct base_err err = {0};
    BASE_ASSERT(f->phase != PHASE_RESUMING);
    BASE_ASSERT(f->saver_state != SAVER_RUNNING && !f->saved);
    if (f->saver_state == SAVER_FINISHED)
        pthread_join(f->thread, NULL);

    if (f->phase != PHASE_FOLLOWING)
        enter_phase(f, f->phase == PHASE_NO_BASE ? PHASE_FIRST_BASE : PHASE_REPEATED_BASE);
    f->began_ns = get_now_ns();
    f->attempt_count += f->attempt_count < DOUBLINGS_MAX;
    for (size_t i = 0; i < f->streams.count; i++)
        f->streams.items[i].before_base = f->streams.items[i].mark;

    const int rc = backupi_source_clone(f->source, &f->saver, &err);
    memcpy(f->saver.complete_id, f->complete.id, BACKUP_ID_SIZE);
    f->saver.is_urgent = is_urgent;
    f->saver_state = SAVER_RUNNING;
    if (rc != BASE_OK || node_thread_start(&f->thread, "ringlet-backup", STACK_SIZE, save_base, f,
                                           &err) != BASE_OK) {
        f->options->notify("warning: cannot begin a base backup: %s", err.text);
        backup_source_close(&f->saver);
        f->saver_state = SAVER_NONE;
    }
}

/* Returns whether the last round has left out a node because it needs a new base. */
static bool is_base_awaited(const struct follower *f)
{
    for (size_t i = 0; i < f->source->member_count; i++)
        if (f->source->members[i].rc == BASE_E_STALE)
            return true;
    return false;
}

/* A base is due regularly, soon if a node needs one, and at once if the points stop without it. */
static bool is_base_due(const struct follower *f, bool has_point)
{
    const uint64_t age_ns = get_now_ns() - f->began_ns;
    if (f->saver_state == SAVER_RUNNING || f->saved || f->phase == PHASE_RESUMING)
        return false;
    if (age_ns >= f->options->base_interval_ns)
        return true;

    /* Bases that fail, or keep lacking a node, are repeated less and less often. */
    const unsigned urgent_count =
        f->attempt_count < URGENT_DOUBLINGS_MAX ? f->attempt_count : URGENT_DOUBLINGS_MAX;
    const uint64_t backoff_ns =
        has_point ? 4 * f->options->interval_ns << f->attempt_count : SECOND_NS << urgent_count;

    /* While the points continue, one base after the last move covers all gained ranges. */
    return (is_base_awaited(f) || (f->has_gains && !(f->source->has_point && f->is_moving))) &&
           (f->saver_state == SAVER_NONE || age_ns >= backoff_ns);
}

/* Adopts a new base, and gives up one that has been removed from the destination. */
static void update_base(struct follower *f)
{
    struct backup_set *saved = atomic_exchange(&f->saved, NULL);
    if (saved) {
        backup_free(f->base);
        f->base = saved;
        f->has_gains = false;
        enter_phase(f, PHASE_FOLLOWING);
        if (saved->complete_id ? !f->complete.id[0] : saved->taken_us >= f->complete.taken_us)
            note_complete(f, saved);

        /* A clock that was far ahead must not go on dating the points once it is correct. */
        if (f->last_us > saved->taken_us + BACKUP_SKEW_MAX_S * INT64_C(1000000))
            f->last_us = 0;
        if (backupi_streams_adopt(&f->streams, saved))
            f->attempt_count = 0;
    }

    if (!f->base || get_now_ns() - f->checked_ns < 2 * f->options->interval_ns)
        return;

    f->checked_ns = get_now_ns();
    const int rc = backup_load(f->dest, f->base->id, &saved, NULL);
    backup_free(saved);
    for (size_t i = 0; (rc == BASE_E_NOTFOUND || rc == BASE_E_CORRUPT) && i < f->streams.count; i++)
        f->streams.items[i].continues_base = false;
}

/* Points. */

/* Continues from the newest point of the source, if it has a usable one. A new base follows soon,
 * so that a restart ends the dependence on a corrupt log. */
static int resume(struct follower *f, struct base_err *err)
{
    const struct backup_set *marks = f->source->backup;
    struct backup_set *point;
    BASE_TRY(backup_check_keys(f->dest, err));
    int rc = backup_load_at(f->dest, BACKUP_NEWEST, marks, &point, err);

    if (rc == BASE_OK) {
        backup_free(f->base);
        f->base = point->base;
        f->last_us = point->taken_us;
        point->base = NULL;

        /* The next base is due after a sixteenth of the base interval at most. */
        const uint64_t age_ns = (uint64_t)(marks->taken_us - f->base->taken_us) * 1000,
                       least_ns = f->options->base_interval_ns / 16 * 15;
        f->began_ns = get_now_ns() - (age_ns > least_ns ? age_ns : least_ns);

        note_complete(f, point);
        rc = backupi_streams_resume(&f->streams, point, err);
    }

    backup_free(point);
    if (rc != BASE_OK && rc != BASE_E_NOTFOUND && rc != BASE_E_CORRUPT && rc != BASE_E_CONDITION)
        return rc;
    enter_phase(f, f->base ? PHASE_FOLLOWING : PHASE_NO_BASE);
    return BASE_OK;
}

/* Stores the manifest of a point whose logs have been shipped.
 *
 * A keyspace that lacks its nodes, as one with a single replica easily does, must not stop the
 * backup of the others. Once no point has been complete for one and a half intervals, the function
 * therefore stores a partial point, and returns CONDITION. */
static int write_point(struct follower *f, struct backup_set *point, struct base_err *err)
{
    struct base_err lack = {0};
    const bool is_lasting = llabs(point->taken_us - f->complete.taken_us) >
                            (int64_t)(f->options->interval_ns / 1000 * 3 / 2);
    if (backup_check_coverage(point, NULL, NULL, &lack) != BASE_OK) {
        if (!is_lasting || !backup_covers_any_keyspace(point))
            return base_err_set(err, lack.code, "%s", lack.text);
        point->complete_id = f->complete.id;
    }

    /* The points keep their order if the clocks are set back. */
    if (point->taken_us <= f->last_us)
        point->taken_us = f->last_us + 1;
    BASE_TRY(backup_write_point(f->dest, f->base, point, err));
    f->last_us = point->taken_us;

    if (point->complete_id)
        return base_err_set(err, BASE_E_CONDITION,
                            "%s; the keyspaces that have their nodes are still saved", lack.text);
    note_complete(f, point);
    return BASE_OK;
}

/* Performs the work of one round. Returns CONDITION if it has stored only a partial point. */
static int store_point(struct follower *f, struct base_err *err)
{
    struct backup_source *s = f->source;
    BASE_TRY(backupi_source_refresh(s, err));
    BASE_TRY(backupi_source_mark(s, err));
    if (f->phase == PHASE_RESUMING)
        BASE_TRY(resume(f, err));

    f->is_moving = s->backup->ring && !ring_is_stable(s->backup->ring);
    for (size_t i = 0; f->base && i < s->backup->node_count; i++) {
        struct base_slice *gains = &s->backup->nodes[i].gains;
        *gains = node_gains_since(*gains, f->base->schema->epoch);
        f->has_gains |= gains->len > 0;
    }

    BASE_TRY(backupi_streams_ship(&f->streams, s, f->dest, f->options->interval_ns / 4 * 3, err));
    return write_point(f, s->backup, err);
}

/* Reports the outcome of a round if it differs from the last, and a lasting problem every minute.
 * `state` is 0 if the round has succeeded with all members. */
static void report_round(struct follower *f, int rc, const struct base_err *err)
{
    const struct backup_source *s = f->source;
    uint64_t state = (uint64_t)rc;
    char time[32];
    for (const struct backup_member *m = s->members; m < s->members + s->member_count; m++)
        if (m->is_left_out)
            state += base_checksum_seeded(m->name, strlen(m->name), (uint64_t)m->rc);
    if (f->reported_ns && state == f->reported &&
        (!state || get_now_ns() - f->reported_ns < MINUTE_NS))
        return;
    f->reported = state;
    f->reported_ns = get_now_ns();

    if (!f->base && is_base_awaited(f)) {
        f->options->notify("the first point follows when the first base backup is complete");
        return;
    }
    for (const struct backup_member *m = s->members; m < s->members + s->member_count; m++)
        if (m->is_left_out)
            f->options->notify("warning: %s is left out: %s", m->name, m->err.text);

    if (rc == BASE_OK)
        f->options->notify("following %zu of %zu nodes from %s on", s->backup->node_count,
                           s->backup->member_count,
                           backup_format_instant(s->backup->taken_us, time));
    else
        f->options->notify("warning: cannot store a complete point, and will retry: %s",
                           base_err_message(err, rc));
}

/* Returns only at a cancellation, or at a mistake of the user that prevents the start. */
static int run_rounds(struct follower *f, struct base_err *err)
{
    const uint64_t interval_ns = f->options->interval_ns;
    for (;;) {
        const uint64_t began_ns = get_now_ns();
        update_base(f);
        const int64_t previous_us = f->last_us;
        const int rc = store_point(f, err);
        BASE_TRY(f->source->check_cancelled(err));
        if (f->phase == PHASE_RESUMING && (rc == BASE_E_CONFIG || rc == BASE_E_UNAUTHORIZED))
            return rc;

        f->source->has_point = rc == BASE_OK;
        report_round(f, rc, err);

        /* If several bases have not made the points complete, more are no longer urgent. */
        const bool is_partial = rc == BASE_E_CONDITION;
        if (is_base_due(f,
                        rc == BASE_OK || (is_partial && f->attempt_count > URGENT_DOUBLINGS_MAX)))
            begin_base(f, rc != BASE_OK);

        /* A node that expects points warns when they are overdue. It learns to expect them with the
         * first one, or once the start has met a failure. A first base may take any time. */
        const bool has_failed_to_start = !f->base && f->phase != PHASE_FIRST_BASE;
        if (rc == BASE_OK || is_partial || (has_failed_to_start && f->source->members))
            backupi_source_record(f->source, rc == BASE_OK ? f->last_us : 0,
                                  (unsigned)((interval_ns + SECOND_NS - 1) / SECOND_NS));

        /* A round that has stored nothing is repeated sooner. */
        const bool retries = f->last_us == previous_us && interval_ns > RETRY_NS;
        const uint64_t due_ns = began_ns + (retries ? RETRY_NS : interval_ns),
                       now_ns = get_now_ns();
        BASE_TRY(
            backup_sleep(due_ns > now_ns ? due_ns - now_ns : 0, f->source->check_cancelled, err));
    }
}

int backup_source_follow(struct backup_source *source, struct backup_objects *dest,
                         const struct backup_follow *options, struct base_err *err)
{
    struct follower f = {
        .source = source, .dest = dest, .options = options, .began_ns = get_now_ns()};
    source->is_followed = true;
    const int rc = run_rounds(&f, err);

    if (f.saver_state != SAVER_NONE)
        pthread_join(f.thread, NULL);
    backup_free(f.saved);
    backup_free(f.base);
    backupi_streams_clear(&f.streams);
    return rc;
}
