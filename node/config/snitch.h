/* Snitches: where a node gets its data centre and rack (Cassandra: IEndpointSnitch). */
#ifndef NODE_CONFIG_SNITCH_H
#define NODE_CONFIG_SNITCH_H

#include "node/config/values.h"

struct base_log;

enum nodei_snitch {
    NODEI_SNITCH_GOSSIPING,        /* the options dc and rack */
    NODEI_SNITCH_SIMPLE,           /* datacenter1 and rack1 */
    NODEI_SNITCH_EC2,              /* the instance's region and availability zone */
    NODEI_SNITCH_EC2_MULTI_REGION, /* likewise, and the node broadcasts its public address */
    NODEI_SNITCH_COUNT
};
enum { NODEI_EC2_IMDS_V1, NODEI_EC2_IMDS_V2 }; /* ec2_metadata_type */
enum { NODEI_EC2_STANDARD, NODEI_EC2_LEGACY }; /* ec2_naming_scheme */

/* Sets the options of the EC2 snitches from the cassandra-rackdc.properties in the directory of
 * `config_file`, if there is one. Returns CONFIG, with the file and line, for an invalid value. */
BASE_MUST int nodei_snitch_load_properties(struct node_settings *settings, const char *config_file,
                                           struct base_err *err);

/* With an EC2 snitch, queries the instance metadata service and sets dc, rack and, for
 * Ec2MultiRegionSnitch, the broadcast addresses. Does nothing with other snitches or on a node that
 * does not listen. Blocks for up to three requests of ec2_metadata_request_timeout each. Returns
 * CONFIG if the service fails or its response is invalid; the node must not start then. */
BASE_MUST int nodei_snitch_locate(struct node_settings *settings, struct base_log *log,
                                  struct base_err *err);

#endif
