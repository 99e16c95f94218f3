/* The features that a node calls. They lie above node/, so the program passes this table in
 * node_config.features. server/features.c defines it, and each function is documented in the header
 * of its feature. */
#ifndef NODE_CORE_FEATURES_H
#define NODE_CORE_FEATURES_H

#include "node/core/core.h"

struct nodei_service;

struct node_features {
    /* NULL-terminated lists of the services (node/cluster/service.h) of every node in a cluster,
     * and of those that only members add. If the second is NULL, a member serves only its peers. */
    const struct nodei_service *const *services, *const *member_services;

    int (*run_admin)(struct node *node, struct node_session *caller, const char *command,
                     const char *const *args, size_t arg_count, struct base_buf *json,
                     struct base_err *err);

    /* The owner of a data directory calls these in order. Only a daemon calls the first. */
    struct {
        int (*check_directory)(const struct node *node, struct base_err *err);
        int (*open)(struct node *node, struct base_err *err);
        void (*release_store)(struct node *node);
        void (*close)(struct node *node);
    } backup;

    const struct nodei_foreign_ops {
        int (*open)(struct node *node, struct base_err *err);
        void (*fork)(struct node *node, enum nodei_fork_phase phase);
        void (*close)(struct node *node);
    } * cassandra;
};

#endif
