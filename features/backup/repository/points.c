/* Points (repository.h): storing them, and finding the backup or point to restore.
 *
 * A point's ID is that of its base and the milliseconds since then. A listing therefore gives the
 * times of the points, and a restore reads the manifest of only the one that it has chosen. */
#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "base/checksum.h"
#include "base/clock.h"
#include "features/backup/repository/backup_private.h"
#include "model/schema/schema.h"
#include "node/os/host.h"

#define OFFSET_MAX_MS INT64_C(9999999999)

/* Storing. */

struct metered {
    struct base_slice rest;
    struct backup_meter *meter;
};

static int read_metered(void *ctx, void *buf, size_t len, struct base_err *err)
{
    struct metered *m = ctx;
    BASE_TRY(m->meter->advance(m->meter, len, err));
    return backupi_read_from_slice(&m->rest, buf, len, err);
}

int backup_write_log(struct backup_objects *store, struct base_uuid host_id, uint64_t end,
                     struct base_slice frames, struct backup_meter *meter, struct backup_log *out,
                     struct base_err *err)
{
    char key[BACKUPI_KEY_SIZE];
    *out =
        (struct backup_log){.end = end,
                            .size_bytes = frames.len,
                            .checksum = store->keys ? 0 : base_checksum(frames.data, frames.len)};
    snprintf(out->path, sizeof out->path, BACKUP_LOGS_PREFIX "%016" PRIx64 "-%016" PRIx64, end,
             base_random_u64(node_real_random()));

    backupi_get_log_key(host_id, out->path, key);
    const struct backup_object_input input = {frames.len, read_metered,
                                              &(struct metered){frames, meter}};
    return backupi_put_sealed(store, key, &input, err);
}

uint64_t backup_get_log_end(const char *path)
{
    return strtoull(strrchr(path, '/') + 1, NULL, 16);
}

int backup_write_point(struct backup_objects *store, const struct backup_set *base,
                       struct backup_set *point, struct base_err *err)
{
    /* Rounding up ensures that the point has no write from after its time. */
    const int64_t offset_ms =
        point->taken_us > base->taken_us ? (point->taken_us - base->taken_us + 999) / 1000 : 1;
    if (offset_ms > OFFSET_MAX_MS)
        return base_err_set(err, BASE_E_UNAVAILABLE, "backup %s is too old to continue", base->id);

    /* A follower that is behind still ships pieces that the base covers. Prune removes those. */
    for (struct backup_node *node = point->nodes; node < point->nodes + point->node_count; node++) {
        const uint64_t covered = backup_find_node(base, node->host_id)->log_position;
        for (; node->file_count && backup_get_log_end(node->files->path) <= covered; node->files++)
            node->file_count--;
    }

    point->taken_us = base->taken_us + 1000 * offset_ms;
    snprintf(point->id, sizeof point->id, "%.24s" BACKUPI_POINT_INFIX "%010" PRId64, base->id,
             offset_ms);
    return backupi_put_manifest(store, base, point, err);
}

/* Listing. */

/* Returns whether `key` is that of a point of `base`, and if so describes the point. */
static bool parse_point(const char *key, const struct backup_summary *base, struct backup_time *out)
{
    char base_id[BACKUP_ID_SIZE];
    if (!backupi_parse_point_key(key, out->id, base_id) || strcmp(base_id, base->id) != 0)
        return false;

    const char *digits = out->id + strlen(base_id) + strlen(BACKUPI_POINT_INFIX);
    out->taken_us = base->taken_us + 1000 * strtoll(digits, NULL, 10);
    return true;
}

static void count_points(const struct backupi_listing *points, struct backup_summary *all,
                         size_t count)
{
    char prefix[BACKUPI_KEY_SIZE];
    struct backup_time point;
    for (struct backup_summary *b = all; b < all + count; b++) {
        const size_t len =
            (size_t)snprintf(prefix, sizeof prefix, BACKUPI_POINTS_PREFIX "%s/", b->id);
        for (const struct backup_object_info *o = backupi_listing_find_prefix(points, prefix);
             o && o < points->objects + points->count && strncmp(o->key, prefix, len) == 0; o++) {
            if (parse_point(o->key, b, &point)) {
                b->point_count++;
                b->last_point = point;
            }
        }
    }
}

int backupi_list_with_points(struct backup_objects *store, struct backupi_listing *points,
                             struct backup_summary **out, size_t *count, struct base_err *err)
{
    struct backup_summary lost = {.is_lost = true,
                                  .error = "read the manifest of a base: it is missing"};
    char id[BACKUP_ID_SIZE];
    BASE_TRY(backup_list(store, &points->arena, out, count, err));

    for (size_t i = 0; i < points->count; i++) {
        size_t at = *count;
        if (!backupi_parse_point_key(points->objects[i].key, id, lost.id))
            continue;
        while (at > 0 && strcmp((*out)[at - 1].id, lost.id) > 0)
            at--;
        if (at > 0 && strcmp((*out)[at - 1].id, lost.id) == 0)
            continue;

        struct backup_summary *all = base_arena_alloc(&points->arena, (*count + 1) * sizeof *all);
        if (!all)
            return base_err_no_memory(err, "list the backups");
        for (size_t k = 0; k <= *count; k++)
            all[k] = k == at ? lost : (*out)[k - (k > at)];
        *out = all;
        ++*count;
    }

    count_points(points, *out, *count);
    return BASE_OK;
}

int backup_count_points(struct backup_objects *store, struct backup_summary *all, size_t count,
                        struct base_err *err)
{
    struct backupi_listing points;
    const int rc = backupi_listing_read(&points, store, BACKUPI_POINTS_PREFIX, err);
    if (rc == BASE_OK)
        count_points(&points, all, count);
    backupi_listing_fini(&points);

    for (struct backup_summary *b = all; b < all + count; b++) {
        struct backup_set *point = NULL;
        if (b->point_count > 0 && backup_load(store, b->last_point.id, &point, NULL) == BASE_OK)
            b->is_last_point_partial = point->complete_id != NULL;
        backup_free(point);
    }
    return rc;
}

/* Searching. */

struct search {
    int64_t at_us;
    struct backupi_listing points;
    const struct backup_summary *unusable; /* a backup that may hide a better result, or NULL */
    const struct backup_summary *last;     /* in a search for the newest, the last backup */
    struct backup_summary *base;           /* whose points are being listed */
    struct backup_time before, after;      /* the nearest ones so far; their IDs may be empty */
};

/* Keeps `t` if it is the nearest time so far, either up to s->at_us or after it. */
static void offer(struct search *s, const struct backup_time *t)
{
    if (t->taken_us <= s->at_us && t->taken_us >= s->before.taken_us)
        s->before = *t;
    else if (t->taken_us > s->at_us && (!s->after.id[0] || t->taken_us < s->after.taken_us))
        s->after = *t;
}

static void offer_backup(struct search *s, const struct backup_summary *b)
{
    struct backup_time t = {.taken_us = b->taken_us};
    memcpy(t.id, b->id, sizeof t.id);
    offer(s, &t);
}

/* Returns whether a time is too far ahead of the store's clock to be right. */
static bool is_ahead(int64_t taken_us, int64_t stored_s)
{
    return taken_us / 1000000 > stored_s + BACKUP_SKEW_MAX_S;
}

/* Returns whether the object is a point of s->base that takes part in the search. */
static bool offer_point(struct search *s, const struct backup_object_info *info)
{
    struct backup_time point;
    if (!parse_point(info->key, s->base, &point))
        return false;

    /* A point that a wrong clock has dated ahead must not displace a backup that was made after the
     * clock was corrected. */
    if (s->last && s->last != s->base && is_ahead(point.taken_us, info->modified_s) &&
        !is_ahead(s->last->taken_us, s->last->stored_s) &&
        info->modified_s <= s->last->stored_s + BACKUP_SKEW_MAX_S)
        return false;
    offer(s, &point);
    return true;
}

/* Offers the points of a source around s->at_us. The points of a base continue until the next base
 * is complete, so those of the last two bases that have any suffice. Of a base with an unusable
 * manifest, only the ID tells when it began. */
static void search_points(struct backup_summary *all, size_t count, uint64_t source_id,
                          struct search *s)
{
    for (size_t found = 0; found < 2 && count-- > 0;) {
        const struct backup_summary *b = s->base = &all[count];
        if (b->error && b->point_count > 0 && found == 0 &&
            backupi_get_id_time_ms(b->id) <= s->at_us / 1000)
            s->unusable = b;
        if (b->error || b->point_count == 0 || b->source_id != source_id || b->taken_us > s->at_us)
            continue;

        bool has_point = false;
        for (size_t i = 0; i < s->points.count; i++)
            has_point |= offer_point(s, &s->points.objects[i]);
        found += has_point;
    }
}

/* Returns whether `last` sorts after `other` only because the clock that named it was ahead.
 * Release 0.3.0 did not make the IDs of later backups follow such an ID. */
static bool is_misdated(const struct backup_summary *last, const struct backup_summary *other)
{
    return is_ahead(last->taken_us, last->stored_s) && other->stored_s > last->stored_s;
}

static int fail_ambiguous(const struct backup_summary *a, const struct backup_summary *b,
                          struct base_err *err)
{
    return base_err_set(
        err, BASE_E_INVALID,
        "the destination has backups of several sources (%s of %s, and %s of %s); choose "
        "one of `ringlet backup list` with --backup ID",
        a->id, a->source, b->id, b->source);
}

/* The last backup is not chosen if it is uncertain which one the user wants. */
static int find_newest(struct backup_summary *all, size_t count, struct search *s,
                       struct base_err *err)
{
    const struct backup_summary *last = &all[count - 1];
    s->unusable = last->error ? last : NULL;
    while (last > all && last->error)
        last--;
    if (last->error)
        return BASE_OK;
    offer_backup(s, s->last = last);

    for (const struct backup_summary *b = all; b < last; b++) {
        if (!b->error && b->source_id != last->source_id)
            return fail_ambiguous(b, last, err);
        if (is_misdated(last, b))
            return base_err_set(err, BASE_E_INVALID,
                                "backup %s is dated by a clock that was ahead, and %s was stored "
                                "later; choose one of `ringlet backup list` with --backup ID",
                                last->id, b->id);
    }
    search_points(all, count, last->source_id, s);
    return BASE_OK;
}

/* The times are rounded up, so that --at selects the backups that they stand for. */
static int fail_imprecise(const struct search *s, const char *unusable, struct base_err *err)
{
    char wanted[32], before[32] = "none", after[32] = "none";
    if (s->before.id[0])
        backup_format_instant(s->before.taken_us, before);
    if (s->after.id[0])
        backup_format_instant(s->after.taken_us, after);

    return base_err_set(
        err, BASE_E_NOTFOUND,
        "no state from the %d seconds up to %s is kept; give --at one of the nearest "
        "times (earlier: %s, later: %s)%s%s",
        BACKUP_PRECISION_S, backup_format_instant(s->at_us, wanted), before, after,
        unusable ? "; cannot " : "", unusable ? unusable : "");
}

static int find_at(struct backup_summary *all, size_t count, const struct backup_set *of,
                   struct search *s, struct base_err *err)
{
    const struct backup_summary *source = NULL;
    const char *unusable = NULL;
    for (const struct backup_summary *b = all; b < all + count; b++) {
        unusable = b->error ? b->error : unusable;
        if (b->error || (of && b->source_id != of->source_id))
            continue;
        if (source && source->source_id != b->source_id)
            return fail_ambiguous(source, b, err);
        source = b;
        offer_backup(s, b);
    }
    if (!source && unusable)
        return base_err_set(err, BASE_E_CORRUPT, "%s", unusable);

    if (source)
        search_points(all, count, source->source_id, s);
    return s->unusable || (s->before.id[0] &&
                           s->at_us - s->before.taken_us <= BACKUP_PRECISION_S * 1000000)
               ? BASE_OK
               : fail_imprecise(s, unusable, err);
}

/* Finds the newest point of the last backup that a follower of the source has made. */
static int find_followed(struct backup_summary *all, size_t count, uint64_t source_id,
                         struct search *s, struct base_err *err)
{
    while (!s->before.id[0] && count-- > 0)
        if (!all[count].error)
            search_points(&all[count], 1, source_id, s);
    return s->before.id[0] ? BASE_OK
                           : base_err_set(err, BASE_E_NOTFOUND, "the source has no point");
}

int backup_load_at(struct backup_objects *store, int64_t at_us, const struct backup_set *of,
                   struct backup_set **out, struct base_err *err)
{
    struct search s = {.at_us = at_us};
    struct backup_summary *all;
    size_t count;
    *out = NULL;

    int rc = backupi_listing_read(&s.points, store, BACKUPI_POINTS_PREFIX, err);
    if (rc == BASE_OK)
        rc = backupi_list_with_points(store, &s.points, &all, &count, err);
    if (rc == BASE_OK)
        rc = count == 0
                 ? base_err_set(err, BASE_E_NOTFOUND, "the destination has no complete backup")
             : at_us != BACKUP_NEWEST ? find_at(all, count, of, &s, err)
             : of                     ? find_followed(all, count, of->source_id, &s, err)
                                      : find_newest(all, count, &s, err);
    if (rc == BASE_OK && s.unusable)
        rc = base_err_set(
            err, BASE_E_CORRUPT, "backup %s is unusable: %s%s%s", s.unusable->id, s.unusable->error,
            s.before.id[0] ? "; for a state that may be older, give --backup " : "", s.before.id);
    backupi_listing_fini(&s.points);

    return rc == BASE_OK ? backup_load(store, s.before.id, out, err) : rc;
}

/* Offers the backup or point if it can restore the keyspace. Returns UNAVAILABLE if it lacks the
 * nodes for that, or has no usable manifest. */
static int offer_keyspace(struct backup_objects *store, const char *id, struct base_slice name,
                          struct search *s, struct base_err *err)
{
    struct backup_set *b;
    int rc = backup_load(store, id, &b, err);
    if (rc != BASE_OK)
        return rc == BASE_E_CORRUPT || rc == BASE_E_NOTFOUND ? BASE_E_UNAVAILABLE : rc;

    const struct model_keyspace *keyspace = model_schema_keyspace(b->schema, name);
    const struct backup_summary summary = backup_summarize(b);
    if (keyspace && (rc = backup_check_keyspace(b, keyspace, NULL, NULL, err)) == BASE_OK)
        offer_backup(s, &summary);
    backup_free(b);
    return rc;
}

/* A point has no more nodes than its base, so the search skips most points of a long outage. */
int backup_find_keyspace(struct backup_objects *store, const struct backup_set *partial,
                         struct base_slice keyspace, char id[BACKUP_ID_SIZE], struct base_err *err)
{
    struct search s = {.at_us = partial->taken_us};
    struct backup_summary *all;
    struct backup_time point;
    size_t count;
    int rc = backupi_listing_read(&s.points, store, BACKUPI_POINTS_PREFIX, err);
    if (rc == BASE_OK)
        rc = backupi_list_with_points(store, &s.points, &all, &count, err);

    while (rc == BASE_OK && count-- > 0) {
        const struct backup_summary *b = &all[count];
        if (b->error || b->source_id != partial->source_id || b->taken_us > s.at_us ||
            (b->point_count > 0 ? b->last_point.taken_us : b->taken_us) <= s.before.taken_us)
            continue;

        rc = offer_keyspace(store, b->id, keyspace, &s, err);
        for (size_t i = s.points.count; rc == BASE_OK && i-- > 0;)
            if (parse_point(s.points.objects[i].key, b, &point) && point.taken_us <= s.at_us &&
                point.taken_us > s.before.taken_us &&
                (rc = offer_keyspace(store, point.id, keyspace, &s, err)) == BASE_E_UNAVAILABLE)
                rc = BASE_OK;
        rc = rc == BASE_E_UNAVAILABLE ? BASE_OK : rc;
    }

    memcpy(id, s.before.id, BACKUP_ID_SIZE);
    backupi_listing_fini(&s.points);
    return rc;
}

const char *backup_format_instant(int64_t time_us, char text[32])
{
    const int64_t ms = (time_us + 999) / 1000;
    struct tm tm;
    const size_t len = gmtime_r(&(time_t){ms / 1000}, &tm) ? strftime(text, 26, "%FT%T", &tm) : 0;
    snprintf(text + len, 32 - len, ".%03dZ", (int)(ms % 1000));
    return text;
}
