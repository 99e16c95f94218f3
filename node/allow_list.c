/* The user's allow-list, ${XDG_CONFIG_HOME:-~/.config}/ringlet/allowed_hosts. It names the
 * directories and clusters that table definitions may use without ringlet_open() or
 * ringlet_connect(). docs/security.md gives the format. The file is read on every call. */
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/stat.h>

#include "node/client.h"
#include "node/os/os.h"

static FILE *open_list(void)
{
    const char *config = getenv("XDG_CONFIG_HOME"), *home = getenv("HOME");
    char path[NODE_PATH_LEN_MAX];
    int len = -1;
    if (config && config[0] == '/')
        len = snprintf(path, sizeof path, "%s/ringlet/allowed_hosts", config);
    else if (home && home[0] == '/')
        len = snprintf(path, sizeof path, "%s/.config/ringlet/allowed_hosts", home);
    return len > 0 && len < (int)sizeof path ? fopen(path, "re") : NULL;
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
    FILE *list = open_list();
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
