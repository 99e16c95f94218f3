/* The cluster's table of services and their state pointers (service.h). */
#include "node/cluster/service.h"

#include "node/cluster/cluster.h"

/* Returns the index of `service`, or that of the first unused entry if it is not in the table. */
static size_t find_service(const struct node_cluster *cluster, const struct node_service *service)
{
    size_t i = 0;
    while (cluster->services[i] && cluster->services[i] != service)
        i++;
    return i;
}

void nodei_services_add(struct node_cluster *cluster, const struct node_service *const *services)
{
    for (; services && *services; services++) {
        size_t i = find_service(cluster, *services);
        BASE_ASSERT(i < NODEI_SERVICES_MAX && !cluster->services[i]);
        cluster->services[i] = *services;
        if ((*services)->authorizer)
            cluster->authorizer = (*services)->authorizer;
    }
}

int nodei_services_init(struct node_cluster *cluster, struct base_err *err)
{
    for (size_t i = 0; cluster->services[i]; i++) {
        const struct node_service *service = cluster->services[i];
        if (service->state_size && !(cluster->service_states[i] = calloc(1, service->state_size)))
            return base_err_no_memory(err, "cluster");
        if (service->init)
            BASE_TRY(service->init(cluster, err));
    }
    return BASE_OK;
}

void *node_service_get_state(const struct node_cluster *cluster, const struct node_service *service)
{
    size_t i = find_service(cluster, service);
    return cluster->services[i] ? cluster->service_states[i] : NULL;
}

void node_service_set_state(struct node_cluster *cluster, const struct node_service *service,
                            void *state)
{
    size_t i = find_service(cluster, service);
    BASE_ASSERT(cluster->services[i] && !service->state_size);
    cluster->service_states[i] = state;
}
