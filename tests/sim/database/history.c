/* See history.h. */
#include "tests/sim/database/history.h"

#include <inttypes.h>

void dbs_history_init(struct dbs_history *history, struct cluster_world *w)
{
    struct dbs_version *empty = dbs_allocate(sizeof *empty);
    empty->may_commit = true;
    *history = (struct dbs_history){.w = w, .newest = empty, .latest = empty};
}

void dbs_history_fini(struct dbs_history *history)
{
    while (history->newest) {
        struct dbs_version *version = history->newest;
        history->newest = version->older;
        dbs_image_fini(&version->image);
        free(version);
    }
}

bool dbs_version_includes(const struct dbs_version *version, const struct dbs_version *ancestor)
{
    while (version->sequence > ancestor->sequence)
        version = version->parent;
    return version == ancestor;
}

struct dbs_start dbs_history_start(const struct dbs_history *history)
{
    return (struct dbs_start){history->latest, history->newest->id, history->restores};
}

struct dbs_version *dbs_history_observe(struct dbs_history *history, const struct dbs_start *start,
                                        uint64_t id)
{
    struct cluster_world *w = history->w;
    struct dbs_version *version = history->newest;
    while (version && version->id != id)
        version = version->older;
    if (!version)
        cluster_fail(w, "a read returns wrong bytes: there is no version %" PRIu64, id);
    if (!version->may_commit)
        cluster_fail(w, "version %" PRIu64 " is visible, but was reported as not committed", id);
    if (start->restores != history->restores)
        return version;

    if (version->has_lost_turn)
        cluster_fail(w, "version %" PRIu64 " was committed after its writer had lost its turn", id);
    if (dbs_version_includes(version, history->latest))
        history->latest = version;
    else if (!dbs_version_includes(history->latest, version))
        cluster_fail(w, "the history has forked into versions %" PRIu64 " and %" PRIu64, id,
                     history->latest->id);
    if (!dbs_version_includes(version, start->latest))
        cluster_fail(w, "a snapshot of version %" PRIu64 " lacks the earlier commit %" PRIu64, id,
                     start->latest->id);
    return version;
}

struct dbs_version *dbs_history_add_turn(struct dbs_history *history, const struct dbs_start *start,
                                         struct dbs_version *snapshot)
{
    /* The turns that began before this transaction are over. Later ones need not be, because this
     * writer may have been paused just before it learned of its own turn. */
    for (struct dbs_version *other = history->newest; other != snapshot; other = other->older)
        other->has_lost_turn |=
            other->id <= start->newest_id && start->restores == history->restores;

    struct dbs_version *version = dbs_allocate(sizeof *version);
    *version = (struct dbs_version){.id = history->newest->id + 1,
                                    .sequence = snapshot->sequence + 1,
                                    .parent = snapshot,
                                    .older = history->newest,
                                    .image = dbs_image_copy(&snapshot->image)};
    history->newest = version;
    return version;
}

void dbs_history_start_commit(struct dbs_history *history, struct dbs_version *version)
{
    version->may_commit = true;
    version->sent_ns = history->w->now_ns;
    if (!version->parent->replaced_ns)
        version->parent->replaced_ns = history->w->now_ns;
}

void dbs_history_abort(struct dbs_history *history, const struct dbs_start *start,
                       struct dbs_version *version)
{
    if (dbs_version_includes(history->latest, version))
        cluster_fail(history->w,
                     "version %" PRIu64 " is visible, but was reported as not committed",
                     version->id);

    /* A restore may have undone a commit that some snapshots still have. */
    if (start->restores == history->restores)
        version->may_commit = false;
    if (!version->may_commit)
        dbs_image_fini(&version->image);
}

void dbs_history_restore(struct dbs_history *history, struct dbs_version *latest)
{
    history->latest = latest;
    history->restores++;

    /* The backup also has the turn of its time. */
    for (struct dbs_version *version = history->newest; version; version = version->older)
        version->has_lost_turn = false;
}

uint64_t dbs_history_get_replaced_ns(const struct dbs_history *history, uint64_t sequence)
{
    uint64_t earliest_ns = history->w->now_ns;
    for (const struct dbs_version *v = history->newest; v; v = v->older)
        if (v->sequence == sequence && v->replaced_ns && v->replaced_ns < earliest_ns)
            earliest_ns = v->replaced_ns;
    return earliest_ns;
}
