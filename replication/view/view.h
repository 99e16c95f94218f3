/* Materialized views: maintenance on writes, and the initial build (README.md). */
#ifndef REPLICATION_VIEW_VIEW_H
#define REPLICATION_VIEW_VIEW_H

#include "replication/core/subsystem.h"

/* Intercepts the store's writes through repl->views_submit. It has no verbs of its own. */
extern const struct repli_subsystem repli_view_updates_subsystem;
extern const struct repli_subsystem repli_view_build_subsystem;

#endif
