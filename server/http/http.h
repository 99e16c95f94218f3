/* The HTTP API for operators and tools. */
#ifndef SERVER_HTTP_HTTP_H
#define SERVER_HTTP_HTTP_H

#include "features/auth/auth.h"
#include "node/cluster/service.h"

/* Handles every request that reaches it, so it must be last in the table of services. */
extern const struct node_service serveri_api_service;

/* A nodetool command that has arrived over the native protocol. The caller keeps the struct, and
 * all that it points to, alive until `done`. The slices are untrusted. */
struct serveri_submission {
    struct auth_audit_client client;
    struct auth_principal *principal; /* with current rights, or NULL if the client is anonymous */
    /* These mean the same as the path, ?args= and ?node= of an HTTP request. */
    struct base_slice name, arguments, member;
    /* Receives the command's result, or else a `failure` that is not NULL. */
    void (*done)(struct serveri_submission *submission, struct base_slice json,
                 const struct base_err *failure);
};
/* Audits, runs or forwards the command like one that has arrived over HTTP, except that every
 * command requires a superuser. Call it on the event loop's thread, on which it calls `done`
 * once: possibly before it returns, and at the latest before the services close. */
void serveri_api_submit(struct node_cluster *cluster, struct serveri_submission *submission);

#endif
