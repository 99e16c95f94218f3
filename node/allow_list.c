/* The user's allow-list, ${XDG_CONFIG_HOME:-~/.config}/ringlet/allowed_hosts. It names the
 * directories and clusters that table definitions may use without ringlet_open() or
 * ringlet_connect(). docs/security.md gives the format. The file is read on every call. */
#include "node/allow_list.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "node/client.h"
#include "node/os/os.h"
#include "node/query/keyspace.h"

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

/* Returns true if `matches` returns true for any entry. A missing or unreadable list has no
 * entries. */
static bool has_matching_entry(bool (*matches)(const char *entry, const void *wanted),
                               const void *wanted)
{
    char path[NODE_PATH_LEN_MAX];
    FILE *list = get_path(path) ? fopen(path, "re") : NULL;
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

static bool matches_directory(const char *entry, const void *wanted)
{
    const struct stat *directory = wanted;
    struct stat st;
    return entry[0] == '/' && stat(entry, &st) == 0 && st.st_dev == directory->st_dev &&
           st.st_ino == directory->st_ino;
}

static bool matches_host(const char *entry, const void *host)
{
    return strcasecmp(entry, host) == 0;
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

bool node_allow_list_find_link(const struct node_location *location, const char *keyspace,
                               struct node_link_grant *out)
{
    bool is_found = false;
    *out = (struct node_link_grant){0};
    has_matching_entry(note_link, &(struct link_search){location, keyspace, out, &is_found});
    return is_found;
}

static void put_quoted(FILE *list, const char *text, size_t len)
{
    for (size_t i = 0; i < len; i++)
        fprintf(list, strchr(" \t\\#", text[i]) ? "\\%c" : "%c", text[i]);
}

int node_allow_list_add_link(const struct node_location *location, const char *keyspace,
                             const struct node_link_grant *grant, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    if (!get_path(path))
        return base_err_set(err, BASE_E_CONFIG,
                            "there is no place for the allow-list; set HOME or XDG_CONFIG_HOME");
    for (char *slash = path + 1; (slash = strchr(slash, '/')); *slash++ = '/') {
        *slash = '\0';
        mkdir(path, 0700);
    }

    const int fd = open(path, O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
    FILE *list = fd < 0 ? NULL : fdopen(fd, "a");
    if (!list)
        return base_err_wrap(err, base_err_errno(err, "open", path),
                             "set XDG_CONFIG_HOME to a directory that this user can write");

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
