/* Formatting of the commands' JSON results as human-readable text. The helpers are in render.c.
 * Each formatter is in render.c, in render_cluster.c or next to its command. */
#ifndef FEATURES_ADMIN_RENDER_RENDER_H
#define FEATURES_ADMIN_RENDER_RENDER_H

#include "base/bytes.h"

struct base_json_walk;

/* Formatter state. `rc` keeps the first error, after which the helpers append nothing. */
struct admini_renderer {
    struct base_buf *out;
    struct base_err *err;
    int rc;
    bool uses_units; /* see admin_render() */
};
/* Appends formatted text, truncated to 1023 bytes. */
void admini_put(struct admini_renderer *l, const char *fmt, ...) BASE_PRINTF(2, 3);
/* Appends a JSON scalar. Strings are unquoted, and a null or missing value is shown as "?". */
void admini_put_scalar(struct admini_renderer *l, struct base_slice value);
/* Appends a JSON scalar, left-aligned in a column of `width` characters. */
void admini_put_column(struct admini_renderer *l, size_t width, struct base_slice value);
/* Appends `pattern`, a literal in which a placeholder stands for a member of `object`:
 *   {key}, {key:20}             the scalar; the same, left-aligned in a column of 20 characters
 *   {key:#}, {key:#10}          the whole number, or 0 if it is missing; the same, right-aligned
 *   {key:s}                     the plural suffix for that number
 *   {key:size}, {key:address}   the text of admini_get_size() or admini_get_address() */
void admini_put_members(struct admini_renderer *l, struct base_slice object, const char *pattern);
/* Appends `prefix` and the unescaped key of the walk's current member. */
void admini_put_key(struct admini_renderer *l, const char *prefix,
                    const struct base_json_walk *walk);
/* Declares `walk` and loops over the members or elements of `json`, until an error occurs. */
#define ADMINI_FOREACH(l, walk, json)                                                              \
    for (struct base_json_walk walk = admini_begin_walk(json); admini_next_member(l, &walk);)
/* Returns a walk that is positioned before the first member or element of `json`. */
struct base_json_walk admini_begin_walk(struct base_slice json);
/* Advances to the next object member or array element. Returns false at the end or after an
 * error. */
bool admini_next_member(struct admini_renderer *l, struct base_json_walk *walk);
/* Returns true if the current member of the walk has the key `name`. */
bool admini_is_key(const struct base_json_walk *walk, const char *name);
/* Returns the numeric member `key` of a JSON object, or 0 if it is missing or not a number. */
double admini_get_number(struct base_slice object, const char *key);
/* Returns true if the member `key` of a JSON object is the literal true. */
bool admini_is_true(struct base_slice object, const char *key);
/* Expands to the arguments for a format such as "%.0f table%s": the numeric member `key`, and the
 * plural suffix for that number. */
#define ADMINI_COUNT_ARG(object, key)                                                              \
    admini_get_number(object, key), admini_get_number(object, key) == 1 ? "" : "s"

/* A formatted value. The `text` of a function's result is valid until the end of the full
 * expression, so it can be an argument of admini_put(). */
struct admini_text {
    char text[288]; /* holds the longest HOST:PORT */
};
/* Formats a size, for example as "1.50 MiB". */
struct admini_text admini_format_size(double bytes);
/* Unquotes an address and omits the default port: "127.0.0.1:7000" becomes 127.0.0.1. */
struct admini_text admini_format_address(struct base_slice json_string);
/* These functions do the same for the member `key` of a JSON object. */
struct admini_text admini_get_size(struct base_slice object, const char *key);
struct admini_text admini_get_address(struct base_slice object, const char *key);

/* Formatters for the commands' results. The table of commands refers to them. */
void admini_show_auditlog(struct admini_renderer *l, struct base_slice json);
void admini_show_autocompaction(struct admini_renderer *l, struct base_slice json);
void admini_show_compactionthroughput(struct admini_renderer *l, struct base_slice json);
void admini_show_rewrite(struct admini_renderer *l, struct base_slice json);
void admini_show_cleanup(struct admini_renderer *l, struct base_slice json);
void admini_show_clearsnapshot(struct admini_renderer *l, struct base_slice json);
void admini_show_clientstats(struct admini_renderer *l, struct base_slice json);
void admini_show_compact(struct admini_renderer *l, struct base_slice json);
void admini_show_compactionhistory(struct admini_renderer *l, struct base_slice json);
void admini_show_compactionstats(struct admini_renderer *l, struct base_slice json);
void admini_show_describecluster(struct admini_renderer *l, struct base_slice json);
void admini_show_describering(struct admini_renderer *l, struct base_slice json);
void admini_show_drain(struct admini_renderer *l, struct base_slice json);
void admini_show_flush(struct admini_renderer *l, struct base_slice json);
void admini_show_getendpoints(struct admini_renderer *l, struct base_slice json);
void admini_show_gossipinfo(struct admini_renderer *l, struct base_slice json);
void admini_show_handoff(struct admini_renderer *l, struct base_slice json);
void admini_show_import(struct admini_renderer *l, struct base_slice json);
void admini_show_info(struct admini_renderer *l, struct base_slice json);
void admini_show_listpendinghints(struct admini_renderer *l, struct base_slice json);
void admini_show_listsnapshots(struct admini_renderer *l, struct base_slice json);
void admini_show_logginglevels(struct admini_renderer *l, struct base_slice json);
void admini_show_netstats(struct admini_renderer *l, struct base_slice json);
void admini_show_nothing(struct admini_renderer *l, struct base_slice json);
void admini_show_proxyhistograms(struct admini_renderer *l, struct base_slice json);
void admini_show_rebuild(struct admini_renderer *l, struct base_slice json);
void admini_show_rebuild_index(struct admini_renderer *l, struct base_slice json);
void admini_show_recover(struct admini_renderer *l, struct base_slice json);
void admini_show_removenode(struct admini_renderer *l, struct base_slice json);
void admini_show_repair(struct admini_renderer *l, struct base_slice json);
void admini_show_repair_admin(struct admini_renderer *l, struct base_slice json);
void admini_show_result(struct admini_renderer *l, struct base_slice json);
void admini_show_ring(struct admini_renderer *l, struct base_slice json);
void admini_show_running(struct admini_renderer *l, struct base_slice json);
void admini_show_scrub(struct admini_renderer *l, struct base_slice json);
void admini_show_snapshot(struct admini_renderer *l, struct base_slice json);
void admini_show_status(struct admini_renderer *l, struct base_slice json);
void admini_show_streamthroughput(struct admini_renderer *l, struct base_slice json);
void admini_show_tablehistograms(struct admini_renderer *l, struct base_slice json);
void admini_show_tablestats(struct admini_renderer *l, struct base_slice json);
void admini_show_toppartitions(struct admini_renderer *l, struct base_slice json);
void admini_show_tpstats(struct admini_renderer *l, struct base_slice json);
void admini_show_traceprobability(struct admini_renderer *l, struct base_slice json);
void admini_show_truncatehints(struct admini_renderer *l, struct base_slice json);
void admini_show_verify(struct admini_renderer *l, struct base_slice json);
void admini_show_version(struct admini_renderer *l, struct base_slice json);
void admini_show_viewbuildstatus(struct admini_renderer *l, struct base_slice json);

#endif
