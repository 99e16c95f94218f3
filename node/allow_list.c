/* The allow-lists, which are the files allowed_hosts in /etc/ringlet and in the user's
 * ${XDG_CONFIG_HOME:-~/.config}/ringlet. They name the directories and clusters that table
 * definitions may use without ringlet_open() or ringlet_connect(). docs/security.md gives the
 * format. The files are read on every call. */
#include "node/allow_list.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/c_locale.h"
#include "node/client.h"
#include "node/os/os.h"
#include "node/query/keyspace.h"

#define SYSTEM_DIRECTORY "/etc/ringlet"
#define SYSTEM_LIST SYSTEM_DIRECTORY "/allowed_hosts"
#define IGNORED                                                                                    \
    SYSTEM_LIST " is ignored; it and its directory must be readable, belong to root, and be "      \
                "writable only by root"

static const char *const file_fields[NODE_GRANT_FILES] = {
    "secret_file=", "cacert=", "cert=", "key="};

static bool get_path(char path[NODE_PATH_LEN_MAX])
{
    const char *config = getenv("XDG_CONFIG_HOME"), *home = getenv("HOME");
    int len = -1;
    if (config && config[0] == '/')
        len = snprintf(path, NODE_PATH_LEN_MAX, "%s/ringlet/allowed_hosts", config);
    else if (home && home[0] == '/')
        len = snprintf(path, NODE_PATH_LEN_MAX, "%s/.config/ringlet/allowed_hosts", home);
    return len > 0 && len < NODE_PATH_LEN_MAX;
}

/* Returns true if the system's list exists, but is unreadable or could have been written by a user
 * other than root. */
static bool is_system_list_ignored(void)
{
    struct stat directory, file;
    if (stat(SYSTEM_DIRECTORY, &directory) != 0 || stat(SYSTEM_LIST, &file) != 0)
        return errno != ENOENT;
    return directory.st_uid != 0 || file.st_uid != 0 ||
           ((directory.st_mode | file.st_mode) & 022) ||
           faccessat(AT_FDCWD, SYSTEM_LIST, R_OK, AT_EACCESS) != 0;
}

/* Removes the surrounding blanks of a line, and a comment that starts it or follows a blank. */
static const char *trim_entry(char *line)
{
    static const char blanks[] = " \t\r\n";
    char *start = line + strspn(line, blanks), *end = start;
    while (*end && !(*end == '#' && (end == start || strchr(blanks, end[-1]))))
        end++;
    while (end > start && strchr(blanks, end[-1]))
        end--;
    *end = 0;
    return start;
}

typedef bool match_fn(const char *entry, const void *wanted);

/* Returns true if `matches` returns true for any entry. A missing or unreadable list has no
 * entries. */
static bool search_list(enum node_allow_list which, match_fn *matches, const void *wanted)
{
    char path[NODE_PATH_LEN_MAX] = SYSTEM_LIST;
    const bool is_usable = which == NODE_ALLOW_SYSTEM ? !is_system_list_ignored() : get_path(path);
    FILE *list = is_usable ? fopen(path, "re") : NULL;
    char *line = NULL;
    size_t size = 0;
    bool found = false;
    if (!list)
        return false;
    while (!found && getline(&line, &size, list) > 0)
        found = matches(trim_entry(line), wanted);
    free(line);
    fclose(list);
    return found;
}

static bool has_matching_entry(match_fn *matches, const void *wanted)
{
    return search_list(NODE_ALLOW_SYSTEM, matches, wanted) ||
           search_list(NODE_ALLOW_USER, matches, wanted);
}

static bool matches_directory(const char *entry, const void *wanted)
{
    const struct stat *directory = wanted;
    struct stat st;
    return entry[0] == '/' && stat(entry, &st) == 0 && st.st_dev == directory->st_dev &&
           st.st_ino == directory->st_ino;
}

static bool matches_host(const char *entry, const void *host)
{
    return base_strcasecmp(entry, host) == 0;
}

/* Parses `entry` into `listed`. Returns true if it is a URL that covers `wanted`. */
static bool is_covering_url(const char *entry, const struct node_location *wanted,
                            struct node_location *listed)
{
    const struct base_slice text = base_slice_str(entry);
    return node_is_url(text) && node_location_parse(text, listed, NULL) == BASE_OK &&
           node_location_covers(listed, wanted);
}

static bool matches_location(const char *entry, const void *wanted)
{
    struct node_location listed;
    return is_covering_url(entry, wanted, &listed);
}

static bool matches_login(const char *entry, const void *arg)
{
    const struct node_location *wanted = arg;
    struct node_location listed;
    return is_covering_url(entry, wanted, &listed) && strcmp(listed.user, wanted->user) == 0;
}

bool node_allow_list_has_directory(const char *path)
{
    struct stat st;
    return stat(path, &st) == 0 && has_matching_entry(matches_directory, &st);
}

bool node_allow_list_has_location(const struct node_location *location)
{
    size_t i = 0;
    while (i < location->endpoint_count &&
           has_matching_entry(matches_host, location->endpoints[i].host))
        i++;
    return i == location->endpoint_count || has_matching_entry(matches_location, location);
}

bool node_allow_list_has_login(const struct node_location *location)
{
    return has_matching_entry(matches_login, location);
}

/* Entries for links. Blanks separate their fields, and a backslash quotes the next character. */

struct link_search {
    const struct node_location *location;
    const char *keyspace;
    struct node_link_grant *grant;
    bool *is_found;
};

/* Moves the next field of *entry to `out`. Returns false at the end. */
static bool take_field(const char **entry, char out[NODE_LOCATION_URL_SIZE])
{
    const char *at = *entry + strspn(*entry, " \t");
    size_t len = 0;
    for (; *at && !strchr(" \t", *at) && len < NODE_LOCATION_URL_SIZE - 1; at++) {
        at += at[0] == '\\' && at[1];
        out[len++] = *at;
    }
    out[len] = '\0';
    *entry = at;
    return len > 0;
}

/* Always returns false, because a later entry replaces this one. */
static bool note_link(const char *entry, const void *arg)
{
    const struct link_search *search = arg;
    char field[NODE_LOCATION_URL_SIZE], keyspace[MODEL_SHORT_NAME_LEN_MAX + 1];
    struct node_location listed;
    if (!take_field(&entry, field) || !node_is_url(base_slice_str(field)) ||
        node_location_parse_with_keyspace(base_slice_str(field), &listed, keyspace, NULL) ||
        !node_location_covers(&listed, search->location) ||
        strcmp(listed.user, search->location->user) != 0 ||
        (keyspace[0] && strcmp(keyspace, search->keyspace) != 0))
        return false;

    *search->is_found = true;
    *search->grant = (struct node_link_grant){0};
    while (take_field(&entry, field)) {
        search->grant->is_admin |= strcmp(field, "admin=1") == 0;
        for (size_t i = 0; i < NODE_GRANT_FILES; i++)
            if (strncmp(field, file_fields[i], strlen(file_fields[i])) == 0)
                snprintf(search->grant->files[i], NODE_GRANT_PATH_SIZE, "%.*s",
                         NODE_GRANT_PATH_SIZE - 1, field + strlen(file_fields[i]));
    }
    return false;
}

bool node_allow_list_find_link(enum node_allow_list last, const struct node_location *location,
                               const char *keyspace, struct node_link_grant *out)
{
    bool is_found = false;
    *out = (struct node_link_grant){0};
    for (enum node_allow_list which = NODE_ALLOW_SYSTEM; which <= last; which++)
        search_list(which, note_link, &(struct link_search){location, keyspace, out, &is_found});
    return is_found;
}

int node_allow_list_refuse_link(const char *link, const struct node_location *location,
                                const char *keyspace, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    const bool has_home = get_path(path);
    if (is_system_list_ignored())
        return base_err_set(
            err, BASE_E_UNAUTHORIZED,
            "the link's destination is not in this user's allow-list, and " IGNORED);

    return base_err_set(
        err, BASE_E_UNAUTHORIZED,
        "the link's destination is not in %s; run `ringlet db link %s'%s'`%s if you "
        "trust the keyspace %s at %s%s",
        has_home ? "this user's allow-list" : SYSTEM_LIST ", and HOME is not set",
        has_home ? "" : "--system ", strchr(link, '\'') ? "FILE" : link, has_home ? "" : " as root",
        keyspace, location->url, has_home ? " (for a service, add --system as root)" : "");
}

static void put_quoted(FILE *list, const char *text, size_t len)
{
    for (size_t i = 0; i < len; i++)
        fprintf(list, strchr(" \t\\#", text[i]) ? "\\%c" : "%c", text[i]);
}

static int open_user_list(char path[NODE_PATH_LEN_MAX], int *fd, struct base_err *err)
{
    if (!get_path(path))
        return base_err_set(err, BASE_E_CONFIG,
                            "there is no place for the allow-list; set HOME or XDG_CONFIG_HOME, "
                            "or add --system as root");
    for (char *slash = path + 1; (slash = strchr(slash, '/')); *slash++ = '/') {
        *slash = '\0';
        mkdir(path, 0700);
    }

    if ((*fd = open(path, O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC, 0600)) >= 0)
        return BASE_OK;
    return base_err_wrap(err, base_err_errno(err, "open", path),
                         "set XDG_CONFIG_HOME to a directory that this user can write, or add "
                         "--system as root");
}

/* Services must be able to read a new list, whatever root's umask is. */
static int open_system_list(int *fd, struct base_err *err)
{
    if (geteuid() != 0)
        return base_err_set(err, BASE_E_UNAUTHORIZED, "only root can change " SYSTEM_LIST);
    if (mkdir(SYSTEM_DIRECTORY, 0755) == 0)
        chmod(SYSTEM_DIRECTORY, 0755);
    if ((*fd = open(SYSTEM_LIST, O_RDWR | O_APPEND | O_CREAT | O_EXCL | O_CLOEXEC, 0644)) >= 0)
        fchmod(*fd, 0644);
    else if (errno != EEXIST || (*fd = open(SYSTEM_LIST, O_RDWR | O_APPEND | O_CLOEXEC)) < 0)
        return base_err_errno(err, "open", SYSTEM_LIST);

    if (!is_system_list_ignored())
        return BASE_OK;
    close(*fd);
    return base_err_set(err, BASE_E_UNAUTHORIZED, IGNORED);
}

int node_allow_list_add_link(enum node_allow_list which, const struct node_location *location,
                             const char *keyspace, const struct node_link_grant *grant,
                             struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX] = SYSTEM_LIST;
    int fd = -1;
    BASE_TRY(which == NODE_ALLOW_SYSTEM ? open_system_list(&fd, err)
                                        : open_user_list(path, &fd, err));
    FILE *list = fdopen(fd, "a");
    if (!list) {
        close(fd);
        return base_err_no_memory(err, NULL);
    }

    char last;
    if (pread(fd, &last, 1, lseek(fd, 0, SEEK_END) - 1) == 1 && last != '\n')
        fputc('\n', list);
    put_quoted(list, location->url, strcspn(location->url, "?"));
    fprintf(list, "/%s%s", keyspace,
            location->tls && location->protocol == NODE_PROTOCOL_NATIVE ? "?tls=1" : "");
    for (size_t i = 0; i < NODE_GRANT_FILES; i++) {
        if (grant->files[i][0])
            fprintf(list, " %s", file_fields[i]);
        put_quoted(list, grant->files[i], strlen(grant->files[i]));
    }
    fputs(grant->is_admin ? " admin=1\n" : "\n", list);

    const int rc = fflush(list) || fsync(fd) ? base_err_errno(err, "write", path) : BASE_OK;
    fclose(list);
    return rc;
}
