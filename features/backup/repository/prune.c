/* Pruning backups (repository.h). All decisions are made first. Points are then removed before
 * their bases, and manifests before any file, so that no backup is ever incomplete. */
#include <stdio.h>

#include "base/clock.h"
#include "features/backup/repository/backup_private.h"
#include "node/os/host.h"

struct pruner {
    struct backup_objects *store;
    struct backup_prune *prune;
    struct backup_lock *lock; /* NULL in a dry run */
    struct backup_summary *backups;
    size_t backup_count;
    bool *is_removed; /* for each backup */
    /* For each backup: its points have expired, but stay as the last state of some keyspace. */
    bool *is_last_state;
    struct backupi_listing files; /* with the logs and points */
    bool *is_used;                /* for each entry of `files` */
};

/* Returns true if `other` has the same source, and keyspaces and databases that are no less
 * complete. A backup whose databases are unchecked counts as complete, because check_newest() stops
 * only at a newer one that is. */
static bool can_replace(const struct backup_summary *other, const struct backup_summary *backup)
{
    if (other->error || other->source_id != backup->source_id ||
        (other->lacking && other->lacking != backup->lacking))
        return false;
    return !other->incomplete || !other->incomplete[0] ||
           (backup->incomplete && strcmp(other->incomplete, backup->incomplete) == 0);
}

/* Counts the backups from index `first` on that stay and can replace `backup`. */
static size_t count_kept(const struct pruner *p, const struct backup_summary *backup, size_t first)
{
    size_t count = 0;
    for (size_t i = first; i < p->backup_count; i++)
        count += !p->is_removed[i] && can_replace(&p->backups[i], backup);
    return count;
}

/* Returns true if the backup is named for removal, or precedes a complete one that is not. */
static bool needs_no_check(const struct pruner *p, const struct backup_summary *backup)
{
    for (const struct backup_summary *b = backup; b < p->backups + p->backup_count; b++) {
        bool is_named = false;
        for (size_t i = 0; i < p->prune->id_count; i++)
            is_named |= strcmp(b->id, p->prune->ids[i]) == 0;
        if (b == backup ? is_named
                        : !is_named && b->incomplete && !b->incomplete[0] && can_replace(b, backup))
            return true;
    }
    return false;
}

/* Checks the unchecked backups of each source from the newest on, until one is complete. */
static int check_newest(struct pruner *p, struct base_err *err)
{
    for (size_t i = p->backup_count; p->prune->check && i-- > 0;) {
        struct backup_summary *summary = &p->backups[i];
        struct backup_set *backup;
        if (summary->error || summary->incomplete || summary->is_encrypted ||
            needs_no_check(p, summary))
            continue;

        BASE_TRY(backup_load(p->store, summary->id, &backup, err));
        const int rc = p->prune->check(p->store, backup, p->prune->meter, err);
        if (rc == BASE_OK)
            summary->incomplete =
                base_arena_strdup(&p->files.arena, base_slice_str(backup->incomplete));
        backup_free(backup);
        if (rc != BASE_OK)
            return base_err_wrap(err, rc,
                                 "nothing was removed; if backup %s is corrupt, prune it by its ID",
                                 summary->id);
        if (!summary->incomplete)
            return base_err_no_memory(err, NULL);
    }
    return BASE_OK;
}

/* Returns whether a follower may be adding points to the backup. It uses its last one, or the last
 * one with points until it has adopted a newer one. */
static bool is_in_use(const struct pruner *p, const struct backup_summary *backup)
{
    for (const struct backup_summary *b = backup + 1; b < p->backups + p->backup_count; b++)
        if (b->is_followed && b->source_id == backup->source_id &&
            (b->point_count > 0 || backup->point_count == 0))
            return false;
    return backup->is_followed;
}

/* Selects the backups that the user has named. */
static int select_by_id(struct pruner *p, struct base_err *err)
{
    for (size_t i = 0; i < p->prune->id_count; i++) {
        size_t at = 0;
        while (at < p->backup_count && strcmp(p->backups[at].id, p->prune->ids[i]) != 0)
            at++;
        if (at == p->backup_count)
            return backupi_report_missing(p->prune->ids[i], err);
        const struct backup_summary *b = &p->backups[at];
        p->is_removed[at] = true;
        if (!p->prune->is_forced && !b->error && count_kept(p, b, 0) == 0)
            return base_err_set(err, BASE_E_INVALID,
                                "removing %s would leave no backup of %s%s; use --force to do so",
                                b->id, b->source,
                                p->backup_count > p->prune->id_count ? " that is as complete" : "");
        if (!p->prune->is_forced && is_in_use(p, b))
            return base_err_set(
                err, BASE_E_INVALID,
                "the newest points of %s need backup %s; use --force to remove them too", b->source,
                b->id);
    }
    return BASE_OK;
}

/* Returns whether `backup` was stored after all others of its source. Release 0.3.0 took IDs from
 * the clock alone, so such a backup need not have the greatest ID. */
static bool is_last_stored(const struct pruner *p, const struct backup_summary *backup)
{
    for (const struct backup_summary *b = p->backups; b < p->backups + p->backup_count; b++)
        if (!b->error && b->source_id == backup->source_id &&
            (b > backup ? b->stored_s >= backup->stored_s : b->stored_s > backup->stored_s))
            return false;
    return true;
}

/* Returns the time of the backup's last point, or its own. */
static int64_t get_last_time_s(const struct backup_summary *b)
{
    return (b->point_count > 0 ? b->last_point.taken_us : b->taken_us) / 1000000;
}

/* Selects the backups that `keep` and `older_than_s` do not cover. */
static void select_by_policy(struct pruner *p)
{
    const struct backup_prune *prune = p->prune;
    const int64_t now_s = base_clock_wall_s(node_real_clock());
    if (prune->keep == 0 && prune->older_than_s == 0)
        return;
    for (size_t i = p->backup_count; i-- > 0;) {
        const struct backup_summary *b = &p->backups[i];
        if (!b->error && count_kept(p, b, i + 1) >= (prune->keep ? prune->keep : 1) &&
            !is_last_stored(p, b) && !is_in_use(p, b) &&
            (prune->older_than_s == 0 || now_s - get_last_time_s(b) > prune->older_than_s))
            p->is_removed[i] = true;
    }
}

/* Selects the follower's backups and points that its retention no longer covers. A backup that
 * stays without its points gets a point_count of 0. Ages count from the earlier of the newest
 * backup's time and the store's clock, so that one wrong clock removes nothing.
 *
 * A partial backup never displaces one that has other keyspaces. The last state of an unavailable
 * keyspace therefore stays for as long as the outage lasts. */
static void select_by_retention(struct pruner *p)
{
    enum { HOUR_S = 3600, DAY_S = 24 * HOUR_S };
    const struct backup_retention *keep = p->prune->retention;
    const int64_t taken_s = p->prune->newest->taken_us / 1000000,
                  stored_s = backupi_lock_get_time_s(p->lock),
                  now_s = taken_s < stored_s ? taken_s : stored_s;
    const char *complete_id = p->prune->newest->complete_id;
    int64_t last_s = 0, last_complete_s = 0;

    for (size_t i = 0; i < p->backup_count; i++) {
        struct backup_summary *b = &p->backups[i];
        const int64_t time_s = b->taken_us / 1000000,
                      previous_s = b->lacking ? last_s : last_complete_s;
        if (!b->is_followed || b->source_id != p->prune->newest->source_id)
            continue;

        const bool is_due = !is_in_use(p, b) && now_s - get_last_time_s(b) > keep->points_s;
        p->is_last_state[i] =
            is_due && (count_kept(p, b, i + 1) == 0 ||
                       (complete_id && strncmp(complete_id, b->id, strlen(b->id)) == 0));
        if (is_due && !p->is_last_state[i]) {
            const bool is_hourly = time_s / HOUR_S != previous_s / HOUR_S &&
                                   now_s - time_s <= keep->hourly_s,
                       is_daily =
                           time_s / DAY_S != previous_s / DAY_S && now_s - time_s <= keep->daily_s;
            b->point_count = 0;
            p->is_removed[i] = !is_hourly && !is_daily;
        }

        last_s = time_s;
        last_complete_s = b->lacking ? last_complete_s : time_s;
    }
}

/* Returns whether the points of a base with a lost manifest may go without being named. Until then,
 * the user can bring the manifest back, for example from the bucket's versions.
 *
 * The key of a file without a tag names its host and its backup. If neither such a file nor
 * a manifest exists, a follower added the points after a forced prune. Otherwise only the host's
 * follower removes them, once a complete successor is older than its retention of points. */
static bool is_abandoned(const struct pruner *p, const struct backup_summary *lost)
{
    const struct backup_set *newest = p->prune->newest;
    bool has_file = false, is_own = false;
    struct base_uuid host_id;
    for (size_t i = 0; i < p->files.count; i++) {
        const char *key = p->files.objects[i].key, *host = strchr(key, '/') + 1;
        if (strstr(key, lost->id) &&
            base_uuid_parse(base_slice(host, strcspn(host, "/")), &host_id)) {
            has_file = true;
            is_own |= p->prune->retention && p->lock && backup_find_node(newest, host_id);
        }
    }

    for (const struct backup_summary *b = lost; is_own && b < p->backups + p->backup_count; b++)
        if (can_replace(b, &(struct backup_summary){.source_id = newest->source_id}) &&
            b->is_followed &&
            backupi_lock_get_time_s(p->lock) - b->stored_s > p->prune->retention->points_s)
            return true;
    return !has_file && lost->stored_s == 0;
}

static void mark_object(struct pruner *p, const struct backup_object_info *object)
{
    if (object)
        p->is_used[object - p->files.objects] = true;
}

/* Marks the objects below `prefix`, except for the logs that end outside (after, upto]. */
static void mark_below(struct pruner *p, const char *prefix, uint64_t after, uint64_t upto)
{
    for (const struct backup_object_info *o = backupi_listing_find_prefix(&p->files, prefix);
         o && o < p->files.objects + p->files.count && strncmp(o->key, prefix, strlen(prefix)) == 0;
         o++)
        if ((after == 0 || backup_get_log_end(o->key) > after) &&
            backup_get_log_end(o->key) <= upto)
            mark_object(p, o);
}

/* Marks as used the points of a backup, and the later logs of its nodes. A backup that stays only
 * as a last state needs no log beyond its last point, and would otherwise keep all logs of an
 * outage. */
static void mark_points(struct pruner *p, const struct backup_set *base,
                        const struct backup_summary *summary)
{
    char prefix[BACKUPI_KEY_SIZE];
    snprintf(prefix, sizeof prefix, BACKUPI_POINTS_PREFIX "%s/", base->id);
    mark_below(p, prefix, 0, UINT64_MAX);

    struct backup_set *last = NULL;
    if (p->is_last_state[summary - p->backups])
        (void)!backup_load(p->store, summary->last_point.id, &last, NULL);

    for (size_t i = 0; i < base->node_count; i++) {
        backupi_get_log_key(base->nodes[i].host_id, BACKUP_LOGS_PREFIX, prefix);
        const struct backup_node *end =
            last ? backup_find_node(last, base->nodes[i].host_id) : NULL;
        mark_below(p, prefix, base->nodes[i].log_position, end ? end->log_position : UINT64_MAX);
    }
    backup_free(last);
}

static bool is_point(const struct backup_object_info *object)
{
    char id[BACKUP_ID_SIZE], base_id[BACKUP_ID_SIZE];
    return backupi_parse_point_key(object->key, id, base_id);
}

static int mark_files(struct pruner *p, const struct backup_summary *summary, struct base_err *err)
{
    char key[BACKUPI_KEY_SIZE];
    struct backup_set *b;
    uint64_t checksum;
    if (summary->error)
        return base_err_set(
            err, BASE_E_CORRUPT,
            "cannot determine which files backup %s uses: %s; to remove that backup, "
            "give its ID",
            summary->id, summary->error);

    const int rc = backup_load(p->store, summary->id, &b, err);
    for (size_t i = 0; rc == BASE_OK && i < b->node_count; i++) {
        for (size_t k = 0; k < b->nodes[i].file_count; k++) {
            backupi_get_file_key(b, &b->nodes[i], &b->nodes[i].files[k], key);
            mark_object(p, backupi_listing_find(&p->files, key));
            mark_object(p, backupi_listing_find_sidecar(&p->files, key, &checksum));
        }
    }
    if (rc == BASE_OK && (summary->point_count > 0 || is_in_use(p, summary)))
        mark_points(p, b, summary);

    backup_free(b);
    return rc;
}

/* Returns whether a follower keeps an unused file for its next base. A node that failed during the
 * last one is in no manifest, and would otherwise have to send everything again. */
static bool is_resumable(const struct pruner *p, const struct backup_object_info *file)
{
    const struct backup_set *newest = p->prune->newest;
    const char *host = strchr(file->key, '/') + 1;
    struct base_uuid host_id;
    return p->prune->retention && p->lock && newest->node_count < newest->member_count &&
           strncmp(file->key, BACKUPI_FILES_PREFIX, strlen(BACKUPI_FILES_PREFIX)) == 0 &&
           base_uuid_parse(base_slice(host, strcspn(host, "/")), &host_id) &&
           !backup_find_node(newest, host_id) &&
           backupi_lock_get_time_s(p->lock) - file->modified_s <= p->prune->retention->points_s;
}

/* Selects the backups to remove, and marks the objects that the others use, as a mark-and-sweep
 * garbage collector does. It changes nothing in the store. */
static int plan_removals(struct pruner *p, struct base_err *err)
{
    BASE_TRY(backupi_listing_read_contents(&p->files, p->store, err));
    BASE_TRY(backupi_list_with_points(p->store, &p->files, &p->backups, &p->backup_count, err));
    p->is_removed = base_arena_zalloc(&p->files.arena, p->backup_count + 1);
    p->is_used = base_arena_zalloc(&p->files.arena, p->files.count + 1);
    p->is_last_state = base_arena_zalloc(&p->files.arena, p->backup_count + 1);
    if (!p->is_removed || !p->is_last_state || !p->is_used)
        return base_err_no_memory(err, "prune the backups");

    BASE_TRY(check_newest(p, err));
    BASE_TRY(select_by_id(p, err));
    select_by_policy(p);
    if (p->prune->retention && p->lock)
        select_by_retention(p);

    for (size_t i = 0; i < p->backup_count; i++) {
        if (p->backups[i].is_lost && p->backups[i].point_count > 0)
            p->is_removed[i] |= is_abandoned(p, &p->backups[i]);
        if (!p->is_removed[i]) {
            BASE_TRY(mark_files(p, &p->backups[i], err));
            p->prune->kept_count++;
        }
    }

    /* The destination may be a directory that other programs use too. */
    for (size_t i = 0; i < p->files.count; i++)
        if (backupi_is_file_key(p->files.objects[i].key) ? is_resumable(p, &p->files.objects[i])
                                                         : !is_point(&p->files.objects[i]))
            p->is_used[i] = true;
    return BASE_OK;
}

/* A follower's meter has the rate limit of its uploads, which must not apply here. */
static int remove_object(struct pruner *p, const char *key, uint64_t size_bytes,
                         struct base_err *err)
{
    int rc = p->prune->meter->advance(p->prune->meter, p->prune->retention ? 0 : size_bytes, err);
    if (rc == BASE_OK && p->lock && (rc = backupi_lock_check(p->lock, err)) == BASE_OK)
        rc = p->store->ops->remove(p->store, key, err);
    p->prune->freed_bytes += rc == BASE_OK ? size_bytes : 0;
    return rc;
}

/* Removes either the unused points, or the unused files and logs. */
static int remove_unused(struct pruner *p, bool takes_points, struct base_err *err)
{
    for (size_t i = 0; i < p->files.count; i++) {
        const struct backup_object_info *object = &p->files.objects[i];
        if (!p->is_used[i] && is_point(object) == takes_points)
            BASE_TRY(remove_object(p, object->key, object->size_bytes, err));
    }
    return BASE_OK;
}

static int remove_selected(struct pruner *p, struct base_err *err)
{
    char key[BACKUPI_KEY_SIZE];
    uint64_t bytes = 0;
    BASE_ASSERT(!p->lock == p->prune->is_dry_run);

    for (size_t i = 0; i < p->files.count; i++)
        bytes += p->is_used[i] ? 0 : p->files.objects[i].size_bytes;
    p->prune->meter->expect(p->prune->meter, bytes);

    /* The manifests are removed first, so that no remaining backup lacks a file. */
    int rc = remove_unused(p, true, err);
    for (size_t i = 0; rc == BASE_OK && i < p->backup_count; i++) {
        backupi_get_manifest_key(p->backups[i].id, key);
        if (p->is_removed[i] && (rc = remove_object(p, key, 0, err)) == BASE_OK)
            p->prune->report(p->prune->ctx, &p->backups[i]);
    }

    if (rc == BASE_OK)
        rc = remove_unused(p, false, err);
    if (rc == BASE_OK && p->lock && (rc = backupi_lock_check(p->lock, err)) == BASE_OK)
        rc = p->store->ops->remove_partial(p->store, BACKUPI_FILES_PREFIX, err);
    if (rc == BASE_OK && p->lock && p->store->is_remote)
        rc = p->store->ops->remove_partial(p->store, BACKUP_LOGS_PREFIX, err);
    return rc;
}

int backup_prune(struct backup_objects *store, struct backup_prune *prune, struct base_err *err)
{
    struct pruner p = {.store = store, .prune = prune};
    BASE_TRY(backup_check_repository(store, err));
    if (!prune->is_dry_run)
        BASE_TRY(backup_lock_acquire(store, BACKUP_LOCK_PRUNE, &p.lock, err));
    int rc = plan_removals(&p, err);
    if (rc == BASE_OK)
        rc = remove_selected(&p, err);
    backupi_listing_fini(&p.files);
    backup_lock_release(p.lock);
    return rc;
}
