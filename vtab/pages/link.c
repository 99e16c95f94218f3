/* The format of links (link.h). */
#include "vtab/pages/link.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "node/session/sync.h"

#define LINK_ADVICE                                                                                \
    "This file is not a database, and copying it backs up nothing. The database is in\n"           \
    "the Ringlet cluster at the URL above.\n\n"                                                    \
    "  ringlet run COMMAND...            runs a program that opens this file\n"                    \
    "  ringlet db link THIS_FILE         allows that for this user on this machine\n"              \
    "  ringlet db export THIS_FILE COPY  writes a plain SQLite file\n"
#define MOVING_ADVICE                                                                              \
    "`ringlet db move` has not finished moving this database to the URL above.\n"                  \
    "Run the same command again.\n"
#define MARK_TEXT                                                                                  \
    "This file keeps a local database from taking the place of a link to a Ringlet\n"              \
    "cluster. `ringlet db unlink` removes it.\n"

int vtab_link_mark(const char *path, struct base_err *err)
{
    char mark[PATH_MAX];
    errno = ENAMETOOLONG;
    FILE *file = vtab_link_get_mark(path, mark) ? fopen(mark, "wxe") : NULL;
    if (!file)
        return errno == EEXIST ? BASE_OK : base_err_errno(err, "create", mark);

    /* Only the name matters. */
    fputs(MARK_TEXT, file);
    fclose(file);
    return node_sync_path(dirname(mark), err);
}

int vtab_link_refuse_marked(const char *path, struct base_err *err)
{
    if (!vtab_link_is_marked(path))
        return BASE_OK;

    return base_err_set(
        err, BASE_E_INVALID,
        "%s was a link to a cluster, which still has the data, but the link is "
        "gone or unreadable; put it back, or run `ringlet db link FILE URL`. To use "
        "a local database there instead, run `ringlet db unlink FILE`",
        path);
}

int vtab_link_parse(const char *text, struct vtab_link_file *out, struct base_err *err)
{
    if (!vtab_link_has_magic(text))
        return base_err_set(err, BASE_E_NOTFOUND, "the file is not a link");

    /* Git may have given the lines carriage returns. */
    const char *version = text + strlen(VTAB_LINK_MAGIC), *url = version + strcspn(version, "\r\n");
    if (url != version + 1 || *version != '1')
        return base_err_set(err, BASE_E_CORRUPT, "the link has an unknown format; upgrade Ringlet");
    url += strspn(url, "\r\n");

    /* A URL without the end of its line may be truncated, and so name another keyspace. */
    size_t len = 0;
    while ((unsigned char)url[len] >= ' ')
        len++;
    if (len >= sizeof out->url || (url[len] != '\r' && url[len] != '\n'))
        return base_err_set(err, BASE_E_CORRUPT,
                            "the link is corrupt; delete it, and run `ringlet db link FILE URL`");

    out->is_moving = strncmp(text, VTAB_LINK_MAGIC, strlen(VTAB_LINK_MAGIC)) != 0;
    snprintf(out->url, sizeof out->url, "%.*s", (int)len, url);
    return BASE_OK;
}

int vtab_link_read(const char *path, struct vtab_link_file *out, struct base_err *err)
{
    char text[VTAB_LINK_TEXT_SIZE];
    const int fd = open(path, O_RDONLY | O_CLOEXEC | VTAB_LINK_READS_ALL);
    if (fd < 0)
        return base_err_errno(err, "open", path);

    const ssize_t len = read(fd, text, sizeof text - 1);
    text[len > 0 ? len : 0] = '\0';
    close(fd);

    const int rc = vtab_link_parse(text, out, err);
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "%s", path);
}

int vtab_link_refuse(const char *path, struct base_err *err)
{
    struct vtab_link_file link;
    struct stat st;
    if (stat(path, &st) != 0 || st.st_size % 512 == 0 ||
        vtab_link_read(path, &link, NULL) != BASE_OK)
        return vtab_link_refuse_marked(path, err);

    struct vtab_link_options split;
    vtab_link_split(&link, &split);
    return base_err_set(err, BASE_E_INVALID,
                        "%s is a link to %s, and has no data directory; use that URL instead", path,
                        split.url);
}

void vtab_link_split(const struct vtab_link_file *link, struct vtab_link_options *out)
{
    const char *at = link->url + strcspn(link->url, "?");
    *out = (struct vtab_link_options){0};
    memcpy(out->url, link->url, (size_t)(at - link->url));

    for (size_t len; *at++; at += len) {
        len = strcspn(at, "&");
        if (base_slice_equal(base_slice(at, len), BASE_SLICE_LIT("durability=unchecked")))
            out->skips_durability_check = true;
        else if (base_slice_equal(base_slice(at, len), BASE_SLICE_LIT("leases=off")))
            out->declines_leases = true;
        else if (len > 7 && len < sizeof out->commit && memcmp(at, "commit=", 7) == 0)
            snprintf(out->commit, sizeof out->commit, "%.*s", (int)len - 7, at + 7);
        else
            strncat(strcat(out->url, strchr(out->url, '?') ? "&" : "?"), at, len);
    }
}

size_t vtab_link_format(const struct vtab_link_file *link, char text[VTAB_LINK_TEXT_SIZE])
{
    size_t len = (size_t)snprintf(text, VTAB_LINK_TEXT_SIZE, "%s1\n%s\n\n%s\n",
                                  link->is_moving ? VTAB_LINK_MOVING_MAGIC : VTAB_LINK_MAGIC,
                                  link->url, link->is_moving ? MOVING_ADVICE : LINK_ADVICE);
    if (len % 2 == 0)
        text[--len] = '\0';
    return len;
}
