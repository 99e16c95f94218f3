/* A link is a text file that stands for a replicated database (docs/formats/link.md). Its first
 * line names its state and version, its second is the URL, and the rest is for people. It is
 * untrusted input. Any thread may call these functions. */
#ifndef VTAB_PAGES_LINK_H
#define VTAB_PAGES_LINK_H

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"

/* These have the same length. The second marks a link whose `ringlet db move` has not finished. */
#define VTAB_LINK_MAGIC "Ringlet link "
#define VTAB_LINK_MOVING_MAGIC "Ringlet move "

enum { VTAB_LINK_URL_SIZE = 4096, VTAB_LINK_TEXT_SIZE = VTAB_LINK_URL_SIZE + 1024 };

struct vtab_link_file {
    bool is_moving;               /* the database must not be opened yet */
    char url[VTAB_LINK_URL_SIZE]; /* has no control characters, but may be malformed */
};

/* The URL of a link, without the options that concern the database instead of the cluster. */
struct vtab_link_options {
    char url[VTAB_LINK_URL_SIZE];
    bool skips_durability_check; /* durability=unchecked */
    bool declines_leases;        /* leases=off */
    char commit[24];             /* the value of commit=, or empty */
};

/* Returns true if `text` begins as a link of any version does. */
static inline bool vtab_link_has_magic(const char *text)
{
    return strstr(text, VTAB_LINK_MAGIC) == text || strstr(text, VTAB_LINK_MOVING_MAGIC) == text;
}

/* A file with this suffix marks a path as that of a link, and outlasts the link. A marked path is
 * never opened as a local database. */
#define VTAB_LINK_MARK_SUFFIX "-ringlet-link"

/* Under `ringlet run`, only an open() with this flag, which means nothing to a reader, can read
 * more than the header of a link (bindings/preload/guard.c). */
#define VTAB_LINK_READS_ALL O_SYNC

/* Stores the path of the mark. Returns false if that is too long. */
static inline bool vtab_link_get_mark(const char *path, char mark[PATH_MAX])
{
    return snprintf(mark, PATH_MAX, "%s" VTAB_LINK_MARK_SUFFIX, path) < PATH_MAX;
}

static inline bool vtab_link_is_marked(const char *path)
{
    char mark[PATH_MAX];
    return vtab_link_get_mark(path, mark) && access(mark, F_OK) == 0;
}

/* Creates the mark of `path` durably, unless it exists. Returns the error of the file system. */
BASE_MUST int vtab_link_mark(const char *path, struct base_err *err);
/* Returns INVALID, with the remedies, if `path` is marked. The caller has found no link there. */
BASE_MUST int vtab_link_refuse_marked(const char *path, struct base_err *err);

/* Parses the start of a file. Returns NOTFOUND if it is not a link, and CORRUPT if it is one that
 * this release cannot read. */
BASE_MUST int vtab_link_parse(const char *text, struct vtab_link_file *out, struct base_err *err);
/* Reads and parses a file. A missing one is NOTFOUND too. This closes a descriptor, so the process
 * loses any lock that SQLite holds on the file. */
BASE_MUST int vtab_link_read(const char *path, struct vtab_link_file *out, struct base_err *err);
/* Returns INVALID, with the URL to use instead, if `path` is a link or is marked as one. It opens
 * no database, so the process keeps its locks. */
BASE_MUST int vtab_link_refuse(const char *path, struct base_err *err);
/* Separates those options. All others stay in the URL, whose parser refuses the unknown ones, so a
 * link can set neither credentials nor rights. */
void vtab_link_split(const struct vtab_link_file *link, struct vtab_link_options *out);
/* Writes the contents of the file as a string, and returns its length, which is odd. The size of a
 * database is never odd. */
size_t vtab_link_format(const struct vtab_link_file *link, char text[VTAB_LINK_TEXT_SIZE]);

/* The file control that sets a `struct pages_connection *` to that of a replicated database, or to
 * NULL if the file is not connected. The caller may use it while SQLite has no transaction. */
#define VTAB_FCNTL_GET_CONNECTION 0x524c4743
/* The file control that sets the keyspace of a `struct node_claim` and sends it, if the file is
 * connected. */
#define VTAB_FCNTL_SEND_CLAIM 0x524c4744

#endif
