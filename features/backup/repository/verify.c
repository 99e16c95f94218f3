/* Verifying backups (repository.h). */
#include "features/backup/repository/backup_private.h"
#include "model/schema/schema.h"

/* A keyspace, and the newest backup or point that lacks it. */
struct lack {
    struct lack *next;
    const char *keyspace;
    struct backup_set backup; /* has only its source ID and time */
    struct base_err cause;
};

struct verifier {
    struct backup_objects *store;
    struct backup_verify *verify;
    struct backupi_listing files;
    struct {
        bool is_known;
        uint64_t checksum;
    } * read;           /* for each entry of `files`, what reading it has shown */
    struct lack *lacks; /* in the arena of `files` */
    int64_t newest_us;  /* the time of the newest backup or point so far */
};

/* Reads and checks a file, unless an earlier call has found it intact. `was_read` means that the
 * file has been tried with its base, so that any other file is CORRUPT without another attempt. */
static int verify_file(struct verifier *v, const struct backup_set *backup,
                       const struct backup_node *node, const struct backup_file *file,
                       bool was_read, struct base_err *err)
{
    char key[BACKUPI_KEY_SIZE];
    backupi_get_file_key(backup, node, file, key);
    const struct backup_object_info *object = backupi_listing_find(&v->files, key);
    const size_t index = object ? (size_t)(object - v->files.objects) : 0;
    if (object && v->read[index].is_known && v->read[index].checksum == file->checksum)
        return BASE_OK;
    if (was_read)
        return BASE_E_CORRUPT;

    const int rc = backup_fetch(v->store, backup, node, file, NULL, v->verify->meter, err);
    if (rc == BASE_OK && object) {
        v->read[index].is_known = true;
        v->read[index].checksum = file->checksum;
    }
    v->verify->read_bytes += rc == BASE_OK ? file->size_bytes : 0;
    return rc;
}

/* Returns whether an error concerns one object, so that the others are worth reading. */
static bool is_problem(int rc)
{
    return rc == BASE_E_CORRUPT || rc == BASE_E_VERSION || rc == BASE_E_IO;
}

static bool has_been_pruned(struct backup_objects *store, const char *id)
{
    struct backup_set *backup;
    const int rc = backup_load(store, id, &backup, NULL);
    backup_free(backup);
    return rc == BASE_E_NOTFOUND;
}

static int note_lack(struct verifier *v, const struct backup_set *backup,
                     const struct model_keyspace *k, struct base_err *err)
{
    struct base_err cause = {0};
    if (k->table_count == 0 || model_keyspace_is_diagnostic(k->name) ||
        backup_check_keyspace(backup, k, NULL, NULL, &cause) == BASE_OK)
        return BASE_OK;

    struct lack **l = &v->lacks;
    while (*l && ((*l)->backup.source_id != backup->source_id ||
                  !base_slice_equal(base_slice_str((*l)->keyspace), k->name)))
        l = &(*l)->next;
    if (!*l && (!(*l = base_arena_zalloc(&v->files.arena, sizeof **l)) ||
                !((*l)->keyspace = base_arena_strdup(&v->files.arena, k->name))))
        return base_err_no_memory(err, "verify the backups");

    if (backup->taken_us >= (*l)->backup.taken_us) {
        (*l)->backup =
            (struct backup_set){.source_id = backup->source_id, .taken_us = backup->taken_us};
        base_err_set(&(*l)->cause, cause.code, "%s: %s", backup->id, cause.text);
    }
    return BASE_OK;
}

/* Release 0.6.0 could make a partial backup without marking it as such. */
static int count_if_partial(struct verifier *v, const struct backup_set *backup,
                            struct base_err *err)
{
    const bool is_partial = (backup->complete_id || !backup->is_followed) &&
                            backup_check_coverage(backup, NULL, NULL, NULL) == BASE_E_UNAVAILABLE;
    if (backup->taken_us >= v->newest_us) {
        v->newest_us = backup->taken_us;
        v->verify->is_newest_partial = is_partial;
    }

    v->verify->partial_count += is_partial;
    for (size_t i = 0; is_partial && i < backup->schema->keyspace_count; i++)
        BASE_TRY(note_lack(v, backup, &backup->schema->keyspaces[i], err));
    return BASE_OK;
}

/* Counts a damaged backup if it is unrestorable. `backup` is NULL if its manifest is unusable. */
static int assess_damage(struct verifier *v, const char *id, const struct backup_set *backup,
                         struct base_err *err)
{
    struct backup_verify *verify = v->verify;
    const int rc = backup && verify->assess ? verify->assess(v->store, backup, verify->meter, err)
                                            : BASE_E_CORRUPT;
    if (!is_problem(rc))
        return rc;

    verify->unrestorable_count++;
    base_err_set(&verify->unrestorable, rc, "%s: %s", id, base_err_text(err));
    return BASE_OK;
}

/* Verifies one backup or point, and reports its problems. Returns NOTFOUND if it does not exist, or
 * is pruned meanwhile.
 *
 * `is_chosen` is set for the backup that the user has named, or else for the newest. A follower
 * makes many backups, so only a chosen one has its databases checked. Of a point that is not
 * chosen, only the logs are read, because its base is verified separately. */
static int verify_backup(struct verifier *v, const char *id, bool is_chosen, struct base_err *err)
{
    struct backup_verify *verify = v->verify;
    struct backup_set *backup;
    struct base_err cause = {0};
    int rc = backup_load(v->store, id, &backup, &cause);
    bool is_bad = is_problem(rc) || rc == BASE_E_CONDITION;
    if (is_bad) {
        verify->report(verify->ctx, id, cause.text);
        rc = BASE_OK;
    }

    for (size_t i = 0; backup && i < backup->node_count; i++) {
        const struct backup_node *node = &backup->nodes[i];
        const size_t first = backup->base && !is_chosen ? node->file_count - node->log_count : 0;
        for (size_t k = 0; rc == BASE_OK && k < node->file_count; k++) {
            if (!is_problem(rc = verify_file(v, backup, node, &node->files[k], k < first, &cause)))
                continue;
            if (!is_bad && has_been_pruned(v->store, id)) {
                rc = base_err_set(&cause, BASE_E_NOTFOUND, "backup %s has been pruned", id);
            } else {
                if (k >= first)
                    verify->report(verify->ctx, id, cause.text);
                is_bad = node->files[k].is_damaged = true;
                rc = BASE_OK;
            }
        }
    }

    if (rc == BASE_OK && !is_bad && !backup->incomplete && verify->check &&
        (is_chosen || !backup->is_followed))
        rc = verify->check(v->store, backup, verify->meter, &cause);
    if (rc == BASE_OK && !is_bad && backup->incomplete && backup->incomplete[0]) {
        base_err_set(&cause, BASE_E_CORRUPT, BACKUP_INCOMPLETE_FORMAT, id, backup->incomplete);
        verify->report(verify->ctx, id, cause.text);
        verify->incomplete_count++;
    }
    if (rc == BASE_OK && backup)
        rc = count_if_partial(v, backup, &cause);
    if (rc == BASE_OK && is_bad)
        rc = assess_damage(v, id, backup, &cause);

    backup_free(backup);
    if (rc != BASE_OK)
        base_err_copy(err, &cause);
    verify->backup_count += rc == BASE_OK;
    verify->bad_count += rc == BASE_OK && is_bad;
    return rc;
}

/* Returns an estimate of the bytes to read. */
static uint64_t estimate_size(const struct verifier *v, const struct backup_summary *all,
                              size_t count, const char *id)
{
    uint64_t listed = 0, stored = 0;
    for (size_t i = 0; i < count; i++)
        listed += !id || strcmp(id, all[i].id) == 0 ? all[i].size_bytes : 0;
    for (size_t i = 0; i < v->files.count; i++)
        stored += v->files.objects[i].size_bytes;
    return listed < stored ? listed : stored;
}

/* Verifies the backup `id`, or all backups if it is NULL. The caller frees v->read. */
static int verify_backups(struct verifier *v, const char *id, struct base_err *err)
{
    struct backup_summary *all;
    size_t count;
    BASE_TRY(backup_list(v->store, &v->files.arena, &all, &count, err));
    if (!(v->read = calloc(v->files.count + 1, sizeof *v->read)))
        return base_err_no_memory(err, "verify the backups");

    v->verify->meter->expect(v->verify->meter, estimate_size(v, all, count, id));
    if (id)
        return verify_backup(v, id, true, err);

    for (size_t i = 0; i < count; i++) {
        const int rc = verify_backup(v, all[i].id, i == count - 1, err);
        BASE_TRY(rc == BASE_E_NOTFOUND ? BASE_OK : rc); /* it was pruned after the listing */
    }

    char point_id[BACKUP_ID_SIZE], base_id[BACKUP_ID_SIZE];
    for (size_t i = 0; i < v->files.count; i++) {
        if (!backupi_parse_point_key(v->files.objects[i].key, point_id, base_id))
            continue;
        const int rc = verify_backup(v, point_id, false, err);
        BASE_TRY(rc == BASE_E_NOTFOUND ? BASE_OK : rc);
    }

    if (v->verify->backup_count == 0)
        return base_err_set(err, BASE_E_NOTFOUND, "the destination has no complete backup");
    return BASE_OK;
}

int backup_verify(struct backup_objects *store, const char *id, struct backup_verify *verify,
                  struct base_err *err)
{
    struct verifier v = {.store = store, .verify = verify};
    int rc = backupi_listing_read_contents(&v.files, store, err);
    if (rc == BASE_OK)
        rc = verify_backups(&v, id, err);

    char last[BACKUP_ID_SIZE];
    for (const struct lack *l = v.lacks; rc == BASE_OK && l; l = l->next) {
        rc = backup_find_keyspace(store, &l->backup, base_slice_str(l->keyspace), last, err);
        if (rc == BASE_OK)
            verify->warn("warning: partial backup %s; %s%s", l->cause.text,
                         last[0] ? "the last earlier one with that keyspace is "
                                 : "no earlier one has that keyspace",
                         last);
    }

    free(v.read);
    backupi_listing_fini(&v.files);
    return rc;
}
