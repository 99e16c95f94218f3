/* `ringlet db link`, which writes a link and allows its destination. */
#include <fcntl.h>
#include <getopt.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/quote.h"
#include "cli/core/wait.h"
#include "cli/pages/pages_private.h"
#include "node/allow_list.h"
#include "node/os/link_fallback.h"
#include "vtab/extension.h"

int cli_pages_parse_destination(const char *url, struct cli_pages_destination *out,
                                struct base_err *err)
{
    struct vtab_link_options split;
    *out = (struct cli_pages_destination){0};
    if (!node_is_url(base_slice_str(url)) || strlen(url) >= sizeof out->link.url)
        return base_err_set(err, BASE_E_INVALID,
                            "the destination must be a URL, such as http://HOST:PORT/KEYSPACE or "
                            "cassandra://ROLE@HOST/KEYSPACE");
    if (strstr(url, "secret_file=") || strstr(url, "password=") || strstr(url, "cert="))
        return base_err_set(err, BASE_E_INVALID,
                            "a link holds no credentials; remove them from the URL, and use "
                            "--secret-file, --cacert, --cert and --key");

    strcpy(out->link.url, url);
    vtab_link_split(&out->link, &split);
    BASE_TRY(node_location_parse_with_keyspace(base_slice_str(split.url), &out->location,
                                               out->keyspace, err));
    if (!out->keyspace[0])
        return base_err_set(err, BASE_E_INVALID,
                            "the URL must name a keyspace, as in http://HOST:PORT/shop");
    return BASE_OK;
}

/* Symbolic links stay in the path, because tools renew a secret by changing one. */
static int make_absolute(const char *path, char out[NODE_GRANT_PATH_SIZE], struct base_err *err)
{
    char directory[PATH_MAX] = "";
    if (path[0] != '/' && !getcwd(directory, sizeof directory))
        return base_err_errno(err, "resolve", path);

    if (strchr(path, '\n') || snprintf(out, NODE_GRANT_PATH_SIZE, "%s%s%s", directory,
                                       directory[0] ? "/" : "", path) >= NODE_GRANT_PATH_SIZE)
        return base_err_set(err, BASE_E_INVALID, "the allow-list cannot hold the path %s", path);
    return BASE_OK;
}

int cli_pages_allow(const struct cli_options *options, const struct cli_pages_destination *to,
                    bool is_admin, bool is_system, struct base_err *err)
{
    const enum node_allow_list list = is_system ? NODE_ALLOW_SYSTEM : NODE_ALLOW_USER;
    const char *const files[NODE_GRANT_FILES] = {
        options->has_secret_file_argument ? options->secret_file : NULL, options->cacert,
        options->cert, options->key};
    struct node_link_grant listed;
    const bool is_listed = node_allow_list_find_link(list, &to->location, to->keyspace, &listed);

    struct node_link_grant grant = listed;
    grant.is_admin = is_admin;
    for (size_t i = 0; i < NODE_GRANT_FILES; i++)
        if (files[i])
            BASE_TRY(make_absolute(files[i], grant.files[i], err));
    if (!is_listed || memcmp(&grant, &listed, sizeof grant) != 0)
        BASE_TRY(node_allow_list_add_link(list, &to->location, to->keyspace, &grant, err));
    if (options->json)
        return BASE_OK;

    printf("%s allow-list permits links to %s%s.\n", is_system ? "The system's" : "Your",
           to->link.url, is_admin ? ", with the administrative functions" : "");
    if (grant.files[0][0])
        printf("Applications read the password or secret from %s%s.\n", grant.files[0],
               is_system ? ", which must belong to their user" : "");
    else if (to->location.user[0])
        printf("Give applications the password of %s in RINGLET_PASSWORD, or run `ringlet db link "
               "FILE --secret-file PATH`.\n",
               to->location.user);
    else if (to->location.protocol == NODE_PROTOCOL_INTERNODE)
        puts("If the cluster has a secret, name its file in RINGLET_SECRET_FILE, or run `ringlet "
             "db link FILE --secret-file PATH`.");
    return BASE_OK;
}

void cli_pages_explain_backups(const char *path)
{
    printf("Copying a link backs up nothing. Back up with `ringlet db export %s COPY` or `ringlet "
           "backup create`.\n",
           base_quote_for_shell(path).text);
}

/* Returns EXISTS if a link at `path` would hide data. A move leaves a file in place of a store. */
static int check_unused(const char *path, struct base_err *err)
{
    static const char *const suffixes[] = {"", "-wal", "-journal", "-ringlet"};
    for (size_t i = 0; i < BASE_COUNT(suffixes); i++) {
        char name[PATH_MAX];
        struct stat st;
        snprintf(name, sizeof name, "%s%s", path, suffixes[i]);
        if (lstat(name, &st) == 0 && !(S_ISREG(st.st_mode) && strcmp(suffixes[i], "-ringlet") == 0))
            return base_err_set(
                err, BASE_E_EXISTS, "%s exists; %s", name,
                vtab_link_is_marked(path)
                    ? "it has taken the place of a link, so move it elsewhere first"
                    : "to put its data into the cluster, use `ringlet db move`, or else remove it");
    }
    return BASE_OK;
}

/* The file appears complete or not at all, because SQLite would use an empty one as a database. */
static int write_link(const char *path, const struct vtab_link_file *contents, struct base_err *err)
{
    char text[VTAB_LINK_TEXT_SIZE], temporary[PATH_MAX];
    const size_t len = vtab_link_format(contents, text);
    snprintf(temporary, sizeof temporary, "%s.%d.tmp", path, (int)getpid());
    const int fd = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    if (fd < 0)
        return base_err_errno(err, "create", path);

    int rc = BASE_OK;
    if (write(fd, text, len) != (ssize_t)len || fsync(fd) != 0 ||
        node_rename_new(AT_FDCWD, temporary, AT_FDCWD, path) != 0)
        rc = base_err_errno(err, "write", path);
    close(fd);
    unlink(temporary);

    const int directory = open(dirname(temporary), O_RDONLY | O_CLOEXEC);
    if (rc == BASE_OK && fsync(directory) != 0)
        rc = base_err_errno(err, "sync the directory of", path);
    close(directory);
    return rc;
}

/* Says whether the database has tables, which reveals a misspelt keyspace. A failure is only a
 * warning, because an image may be built without the cluster or the password. */
static void describe_database(const struct cli_options *options, const char *path)
{
    static const char query[] =
        "SELECT count(*) FROM sqlite_schema WHERE type = 'table' AND name NOT GLOB 'sqlite_*'";
    struct base_err err = {0};
    sqlite3_stmt *row = NULL;
    sqlite3 *db;

    cli_wait_begin(options, "the cluster", "the link has been written");
    const int rc = cli_open_database(options, path, "mode=ro", &db, &err);
    const bool has_count = rc == BASE_OK && !sqlite3_prepare_v2(db, query, -1, &row, NULL) &&
                           sqlite3_step(row) == SQLITE_ROW;
    cli_wait_end();

    const int count = has_count ? sqlite3_column_int(row, 0) : 0;
    if (!has_count)
        fprintf(stderr, "ringlet: warning: %s is a link, but does not work yet: %s\n", path,
                rc == BASE_OK ? vtab_describe_error(db) : base_err_text(&err));
    if (options->json)
        printf("{\"tables\":%s}\n", has_count ? (const char *)sqlite3_column_text(row, 0) : "null");
    else if (has_count)
        printf("%s is a link to a database with %d ordinary table%s. Start its programs with "
               "`ringlet run COMMAND`.\n",
               path, count, count == 1 ? "" : "s");

    sqlite3_finalize(row);
    sqlite3_close(db);
}

/* `url` is NULL if the link must exist. */
static int create_link(const struct cli_options *options, const char *path, const char *url,
                       bool is_admin, bool is_system, struct base_err *err)
{
    struct vtab_link_file existing;
    struct cli_pages_destination to;
    const int rc = vtab_link_read(path, &existing, err);
    const bool exists = rc == BASE_OK;
    if (rc == BASE_E_NOTFOUND && !url)
        return base_err_set(err, rc, "%s; to create a link, add the URL", base_err_text(err));
    if (!exists && rc != BASE_E_NOTFOUND)
        return rc;

    base_err_clear(err);
    BASE_TRY(cli_pages_parse_destination(url ? url : existing.url, &to, err));
    if (exists && strcmp(existing.url, to.link.url) != 0)
        return base_err_set(err, BASE_E_EXISTS,
                            "%s is a link to %s; to change that, create another link and rename it",
                            path, existing.url);
    if (!exists)
        BASE_TRY(check_unused(path, err));

    BASE_TRY(cli_pages_allow(options, &to, is_admin, is_system, err));
    if (!exists) {
        BASE_TRY(write_link(path, &to.link, err));
        BASE_TRY(vtab_link_mark(path, err));
    }

    describe_database(options, path);
    if (!options->json)
        cli_pages_explain_backups(path);
    return BASE_OK;
}

int cli_pages_link(const struct cli_options *options, const struct cli_command *command, int argc,
                   char **argv)
{
    int is_admin = false, is_system = false;
    const struct option flags[] = {
        {"admin", no_argument, &is_admin, true}, {"system", no_argument, &is_system, true}, {0}};
    struct base_err err = {0};

    optind = 0;
    for (int flag; (flag = getopt_long(argc, argv, "", flags, NULL)) != -1;)
        if (flag != 0)
            return cli_reject_option(command, argv);
    if (argc - optind < 1 || argc - optind > 2)
        return cli_usage(command, "db link requires a file and, unless that is a link, a URL");

    const int rc = create_link(options, argv[optind], argv[optind + 1], is_admin, is_system, &err);
    return rc == BASE_OK ? CLI_OK : cli_fail(&err);
}

/* Removes the file `path` + `suffix`, unless it is missing or is not a regular file. */
static int remove_file(const char *path, const char *suffix, struct base_err *err)
{
    char name[PATH_MAX + sizeof VTAB_LINK_MARK_SUFFIX];
    struct stat st;
    snprintf(name, sizeof name, "%s%s", path, suffix);
    if (stat(name, &st) != 0 || !S_ISREG(st.st_mode) || unlink(name) == 0)
        return BASE_OK;
    return base_err_errno(err, "remove", name);
}

/* The mark goes last, so that the command can be repeated. A local database at `path` stays. */
static int remove_link(const char *name, struct base_err *err)
{
    char resolved[PATH_MAX];
    const char *path = realpath(name, resolved) ? resolved : name;
    struct vtab_link_file link = {0};
    const int rc = vtab_link_read(path, &link, NULL);
    if (link.is_moving)
        return base_err_set(err, BASE_E_INVALID,
                            "%s is in an unfinished move; use `ringlet db move --undo`", name);

    const bool is_link = rc == BASE_OK || rc == BASE_E_CORRUPT;
    if (!is_link && !vtab_link_is_marked(path))
        return base_err_set(err, BASE_E_NOTFOUND, "%s is not the path of a link", name);

    if (is_link)
        BASE_TRY(remove_file(path, "", err));
    BASE_TRY(remove_file(path, "-ringlet", err));
    return remove_file(path, VTAB_LINK_MARK_SUFFIX, err);
}

int cli_pages_unlink(const struct cli_options *options, const struct cli_command *command, int argc,
                     char **argv)
{
    struct base_err err = {0};
    optind = 0;
    if (getopt_long(argc, argv, "", &(struct option){0}, NULL) != -1)
        return cli_reject_option(command, argv);
    if (argc - optind != 1)
        return cli_usage(command, "db unlink requires a file");

    if (remove_link(argv[optind], &err) != BASE_OK)
        return cli_fail(&err);

    if (options->json)
        puts("{\"link\":false}");
    else
        printf("%s can now be a local database. The cluster keeps its data.\n", argv[optind]);
    return CLI_OK;
}
