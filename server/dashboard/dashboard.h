/* The dashboard, a web page about the cluster that every node serves at GET /. */
#ifndef SERVER_DASHBOARD_DASHBOARD_H
#define SERVER_DASHBOARD_DASHBOARD_H

#include "net/net.h"
#include "node/cluster/service.h"

/* The page's files, which the build generates from server/dashboard/page/. An entry with a NULL
 * path ends the array. */
extern const struct net_http_file serveri_dashboard_files[];

extern const struct nodei_service serveri_dashboard_service;

#endif
