/* Formatting of the commands' JSON results as human-readable text. The helpers are in render.c.
 * Each formatter is in render.c, in render_cluster.c or next to its command. */
#ifndef ADMIN_RENDER_RENDER_H
#define ADMIN_RENDER_RENDER_H

#include "base/bytes.h"

struct base_json_walk;

/* Formatter state. `rc` keeps the first error, after which the helpers append nothing. */
struct nodei_renderer {
    struct base_buf *out;
    struct base_err *err;
    int rc;
    bool uses_units; /* see node_admin_render() */
};
/* Appends formatted text, truncated to 1023 bytes. */
void nodei_put(struct nodei_renderer *l, const char *fmt, ...) BASE_PRINTF(2, 3);
/* Appends a JSON scalar. Strings are unquoted, and a null or missing value is shown as "?". */
void nodei_put_scalar(struct nodei_renderer *l, struct base_slice value);
/* Appends a JSON scalar, left-aligned in a column of `width` characters. */
void nodei_put_column(struct nodei_renderer *l, size_t width, struct base_slice value);
/* Advances to the next object member or array element. Returns false at the end or after an
 * error. */
bool nodei_next_member(struct nodei_renderer *l, struct base_json_walk *walk);
/* Returns true if the current member of the walk has the key `name`. */
bool nodei_is_key(const struct base_json_walk *walk, const char *name);
/* Copies an address from a JSON string to `text`, omitting the default port: "127.0.0.1:7000"
 * becomes 127.0.0.1. */
void nodei_format_address(struct base_slice json_string, char *text, size_t size);
/* Returns the numeric member `key` of a JSON object, or 0 if it is missing or not a number. */
double nodei_get_number(struct base_slice object, const char *key);
/* Returns true if the member `key` of a JSON object is the literal true. */
bool nodei_is_true(struct base_slice object, const char *key);
/* Expands to the arguments for a format such as "%.0f table%s": the numeric member `key`, and the
 * plural suffix for that number. */
#define NODEI_COUNT_ARG(object, key)                                                               \
    nodei_get_number(object, key), nodei_get_number(object, key) == 1 ? "" : "s"
/* Formats a size in `text`, for example as "1.50 MiB", and returns `text`. */
const char *nodei_format_size(double bytes, char *text, size_t size);

/* Appends a line with a label and a scalar, as in the output of info. */
void nodei_put_line(struct nodei_renderer *l, const char *label, struct base_slice value);

/* Formatters for the commands' results. The table of commands refers to them. */
void nodei_show_auditlog(struct nodei_renderer *l, struct base_slice json);
void nodei_show_autocompaction(struct nodei_renderer *l, struct base_slice json);
void nodei_show_compactionthroughput(struct nodei_renderer *l, struct base_slice json);
void nodei_show_rewrite(struct nodei_renderer *l, struct base_slice json);
void nodei_show_cleanup(struct nodei_renderer *l, struct base_slice json);
void nodei_show_clearsnapshot(struct nodei_renderer *l, struct base_slice json);
void nodei_show_compact(struct nodei_renderer *l, struct base_slice json);
void nodei_show_compactionstats(struct nodei_renderer *l, struct base_slice json);
void nodei_show_describecluster(struct nodei_renderer *l, struct base_slice json);
void nodei_show_drain(struct nodei_renderer *l, struct base_slice json);
void nodei_show_flush(struct nodei_renderer *l, struct base_slice json);
void nodei_show_getendpoints(struct nodei_renderer *l, struct base_slice json);
void nodei_show_gossipinfo(struct nodei_renderer *l, struct base_slice json);
void nodei_show_handoff(struct nodei_renderer *l, struct base_slice json);
void nodei_show_import(struct nodei_renderer *l, struct base_slice json);
void nodei_show_info(struct nodei_renderer *l, struct base_slice json);
void nodei_show_listpendinghints(struct nodei_renderer *l, struct base_slice json);
void nodei_show_listsnapshots(struct nodei_renderer *l, struct base_slice json);
void nodei_show_logginglevels(struct nodei_renderer *l, struct base_slice json);
void nodei_show_netstats(struct nodei_renderer *l, struct base_slice json);
void nodei_show_nothing(struct nodei_renderer *l, struct base_slice json);
void nodei_show_proxyhistograms(struct nodei_renderer *l, struct base_slice json);
void nodei_show_rebuild(struct nodei_renderer *l, struct base_slice json);
void nodei_show_rebuild_index(struct nodei_renderer *l, struct base_slice json);
void nodei_show_recover(struct nodei_renderer *l, struct base_slice json);
void nodei_show_removenode(struct nodei_renderer *l, struct base_slice json);
void nodei_show_repair(struct nodei_renderer *l, struct base_slice json);
void nodei_show_repair_admin(struct nodei_renderer *l, struct base_slice json);
void nodei_show_result(struct nodei_renderer *l, struct base_slice json);
void nodei_show_ring(struct nodei_renderer *l, struct base_slice json);
void nodei_show_running(struct nodei_renderer *l, struct base_slice json);
void nodei_show_scrub(struct nodei_renderer *l, struct base_slice json);
void nodei_show_snapshot(struct nodei_renderer *l, struct base_slice json);
void nodei_show_status(struct nodei_renderer *l, struct base_slice json);
void nodei_show_streamthroughput(struct nodei_renderer *l, struct base_slice json);
void nodei_show_tablehistograms(struct nodei_renderer *l, struct base_slice json);
void nodei_show_tablestats(struct nodei_renderer *l, struct base_slice json);
void nodei_show_toppartitions(struct nodei_renderer *l, struct base_slice json);
void nodei_show_tpstats(struct nodei_renderer *l, struct base_slice json);
void nodei_show_traceprobability(struct nodei_renderer *l, struct base_slice json);
void nodei_show_truncatehints(struct nodei_renderer *l, struct base_slice json);
void nodei_show_verify(struct nodei_renderer *l, struct base_slice json);
void nodei_show_version(struct nodei_renderer *l, struct base_slice json);
void nodei_show_viewbuildstatus(struct nodei_renderer *l, struct base_slice json);

#endif
