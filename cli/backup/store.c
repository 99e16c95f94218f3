/* The repository, the source of a backup and the target of a restore (backup_private.h). */
#include <stdio.h>
#include <sys/stat.h>

#include "cli/backup/backup_private.h"
#include "net/api_client.h"
#include "node/query/keyspace.h"
#include "vtab/pages/link.h"

#define LOCK_RETRY_NS UINT64_C(500000000)

static int load_signing_key(struct backup_keys *keys, const struct cli_key_files *files,
                            struct base_err *err)
{
    char path[4096];
    if (files->signing_key)
        return backup_keys_load(keys, BACKUP_KEY_SIGNING, files->signing_key, err);

    const char *dot = strrchr(files->recipient, '.');
    const size_t len = dot && strcmp(dot, ".pub") == 0 ? (size_t)(dot - files->recipient)
                                                       : strlen(files->recipient);
    snprintf(path, sizeof path, "%.*s.sign", (int)len, files->recipient);
    const int rc = backup_keys_load(keys, BACKUP_KEY_SIGNING, path, err);
    return rc == BASE_OK ? rc
                         : base_err_set(err, rc, "%s; name the job's key with --signing-key",
                                        base_err_text(err));
}

int cli_backup_open(struct cli_backup_job *job, const char *dest, const struct cli_key_files *keys,
                    bool writes, struct base_err *err)
{
    if (keys->recipient)
        BASE_TRY(backup_keys_load(&job->keys, BACKUP_KEY_RECIPIENT, keys->recipient, err));
    if (keys->identity)
        BASE_TRY(backup_keys_load(&job->keys, BACKUP_KEY_IDENTITY, keys->identity, err));
    if (writes && keys->recipient)
        BASE_TRY(load_signing_key(&job->keys, keys, err));

    BASE_TRY(backup_objects_open(dest, writes, cli_backup_check_cancelled, &job->dest, err));
    job->dest->keys = job->keys.id[0] ? &job->keys : NULL;
    return BASE_OK;
}

int cli_backup_lock(struct cli_backup_job *job, enum backup_lock_kind kind, struct base_err *err)
{
    struct base_err cause = {0};
    for (bool is_first = true;; is_first = false) {
        int rc = backup_lock_acquire(job->dest, kind, &job->lock, &cause);
        if (rc == BASE_E_BUSY && is_first)
            cli_backup_print_notice("waiting, because %s", cause.text);
        if (rc != BASE_E_BUSY ||
            (rc = backup_sleep(LOCK_RETRY_NS, cli_backup_check_cancelled, &cause)) != BASE_OK) {
            base_err_copy(err, &cause);
            return rc;
        }
    }
}

int cli_backup_lock_for_reading(struct cli_backup_job *job, struct base_err *err)
{
    struct base_err cause = {0};
    int rc = backup_check_repository(job->dest, err);
    if (rc == BASE_E_NOTFOUND) { /* the caller reports which backup is missing */
        base_err_clear(err);
        return BASE_OK;
    }
    BASE_TRY(rc);
    rc = cli_backup_lock(job, BACKUP_LOCK_READ, &cause);
    if (rc != BASE_OK && (rc = cli_backup_check_cancelled(err)) == BASE_OK)
        cli_backup_print_notice("reading without a lock, so do not run prune meanwhile: %s",
                                cause.text);
    return rc;
}

/* Replaces the refusal of a link in `err` with one that names a URL that backups accept. The link's
 * own has a keyspace, and may be that of the CQL port. */
static int refuse_link(const char *name, struct base_err *err)
{
    struct vtab_link_file link;
    struct vtab_link_options split;
    struct node_location at;
    char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1], origin[NET_API_ORIGIN_SIZE];
    if (vtab_link_read(name, &link, NULL) != BASE_OK)
        return base_err_code(err);
    vtab_link_split(&link, &split);
    BASE_TRY(node_location_parse_with_keyspace(base_slice_str(split.url), &at, keyspace, err));

    const bool is_native = at.protocol == NODE_PROTOCOL_NATIVE;
    net_api_format_origin(at.tls, at.endpoints[0].host, is_native ? 7000 : at.endpoints[0].port,
                          origin);
    return base_err_set(
        err, BASE_E_INVALID, "%s is a link to %s; name its cluster instead, as %s%s", name,
        split.url, origin,
        is_native ? " if that is its storage_port, because backups do not work over "
                    "cassandra://; for Apache Cassandra, use `ringlet copy`"
                  : "");
}

int cli_store_parse(const char *name, struct cli_store *out, struct base_err *err)
{
    struct stat st;
    *out = (struct cli_store){.is_cluster = node_is_url(base_slice_str(name))};

    if (out->is_cluster) {
        BASE_TRY(node_location_parse(base_slice_str(name), &out->location, err));
        if (out->location.protocol == NODE_PROTOCOL_NATIVE)
            return base_err_set(err, BASE_E_INVALID,
                                "backups do not work over cassandra://; use the cluster's http:// "
                                "or https:// URL, or `ringlet copy` for Apache Cassandra");
        return BASE_OK;
    }

    if (vtab_link_refuse(name, err) != BASE_OK)
        return refuse_link(name, err);
    out->is_database = cli_is_database_file(name);
    if (!out->is_database && stat(name, &st) == 0 && !S_ISDIR(st.st_mode))
        return base_err_set(err, BASE_E_INVALID,
                            "%s is neither a data directory nor a SQLite database file", name);
    if (!out->is_database)
        BASE_TRY(cli_check_not_file(name, err));

    /* SQLite follows a symbolic link, so the store is beside the file itself. */
    char resolved[PATH_MAX];
    if (out->is_database && lstat(name, &st) == 0 && S_ISLNK(st.st_mode) &&
        realpath(name, resolved))
        name = resolved;

    if (!name[0] || snprintf(out->dir, sizeof out->dir, "%s%s", name,
                             out->is_database ? BACKUP_STORE_SUFFIX : "") >= (int)sizeof out->dir)
        return base_err_set(err, BASE_E_INVALID,
                            "the path of the data directory is empty or too long");
    return backup_check_directory_name(name, out->dir, err);
}

static bool is_cancelled(void *ctx)
{
    (void)ctx;
    return cli_backup_check_cancelled(NULL) != BASE_OK;
}

int cli_store_open(const struct cli_store *store, const struct cli_options *options,
                   struct node_session **out, struct base_err *err)
{
    struct node_config config = {.dir = store->dir};
    if (store->is_cluster) {
        config.dir = store->location.url;
        config.location = &store->location;
        config.credentials.secret_file = options->secret_file;
    }
    return cli_open_session(options, &config, is_cancelled, out, err);
}
