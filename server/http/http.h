/* The HTTP API for operators and tools. */
#ifndef SERVER_HTTP_HTTP_H
#define SERVER_HTTP_HTTP_H

#include "node/cluster/service.h"

/* Handles every request that reaches it, so it must be last in the table of services. */
extern const struct node_service serveri_api_service;

#endif
