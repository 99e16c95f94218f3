/* Answers laid out for people: render.c, render_cluster.c, repair.c. */
#ifndef NODE_ADMIN_RENDER_H
#define NODE_ADMIN_RENDER_H

#include "base/bytes.h"

struct base_json_walk;

/* The walk stops at the first error and keeps it. */
struct nodei_layout {
    struct base_buf *out;
    struct base_err *err;
    int rc;
};
void nodei_put(struct nodei_layout *l, const char *fmt, ...) BASE_PRINTF(2, 3);
/* A scalar for the eye: strings without quotes; null as "?". */
void nodei_put_scalar(struct nodei_layout *l, struct base_slice value);
/* The same in a column of so many characters, to the left. */
void nodei_put_column(struct nodei_layout *l, size_t width, struct base_slice value);
/* Next member or element: false at the end or after an error. */
bool nodei_next(struct nodei_layout *l, struct base_json_walk *walk);
bool nodei_is_key(const struct base_json_walk *walk, const char *name);
/* "127.0.0.1:7000" is 127.0.0.1 to people: the usual port is left away. */
void nodei_address_text(struct base_slice json_string, char *text, size_t size);
double nodei_number(struct base_slice object, const char *key);
bool nodei_is_true(struct base_slice object, const char *key);
const char *nodei_size_text(double bytes, char *text, size_t size); /* 1.50 MiB */

/* The layouts, by command; the table in admin.c says which. */
void nodei_show_cleanup(struct nodei_layout *l, struct base_slice json);
void nodei_show_compact(struct nodei_layout *l, struct base_slice json);
void nodei_show_compactionstats(struct nodei_layout *l, struct base_slice json);
void nodei_show_describecluster(struct nodei_layout *l, struct base_slice json);
void nodei_show_drain(struct nodei_layout *l, struct base_slice json);
void nodei_show_flush(struct nodei_layout *l, struct base_slice json);
void nodei_show_getendpoints(struct nodei_layout *l, struct base_slice json);
void nodei_show_gossipinfo(struct nodei_layout *l, struct base_slice json);
void nodei_show_handoff(struct nodei_layout *l, struct base_slice json);
void nodei_show_info(struct nodei_layout *l, struct base_slice json);
void nodei_show_listpendinghints(struct nodei_layout *l, struct base_slice json);
void nodei_show_logginglevels(struct nodei_layout *l, struct base_slice json);
void nodei_show_netstats(struct nodei_layout *l, struct base_slice json);
void nodei_show_nothing(struct nodei_layout *l, struct base_slice json);
void nodei_show_proxyhistograms(struct nodei_layout *l, struct base_slice json);
void nodei_show_recover(struct nodei_layout *l, struct base_slice json);
void nodei_show_repair(struct nodei_layout *l, struct base_slice json);
void nodei_show_repair_admin(struct nodei_layout *l, struct base_slice json);
void nodei_show_result(struct nodei_layout *l, struct base_slice json);
void nodei_show_ring(struct nodei_layout *l, struct base_slice json);
void nodei_show_scrub(struct nodei_layout *l, struct base_slice json);
void nodei_show_status(struct nodei_layout *l, struct base_slice json);
void nodei_show_streamthroughput(struct nodei_layout *l, struct base_slice json);
void nodei_show_tablestats(struct nodei_layout *l, struct base_slice json);
void nodei_show_tpstats(struct nodei_layout *l, struct base_slice json);
void nodei_show_truncatehints(struct nodei_layout *l, struct base_slice json);
void nodei_show_verify(struct nodei_layout *l, struct base_slice json);
void nodei_show_version(struct nodei_layout *l, struct base_slice json);
void nodei_show_viewbuildstatus(struct nodei_layout *l, struct base_slice json);

#endif
