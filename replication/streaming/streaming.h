/* The streaming subsystem, which transfers the rows of pending ranges to their new replicas. */
#ifndef REPLICATION_STREAMING_STREAMING_H
#define REPLICATION_STREAMING_STREAMING_H

#include "replication/core/subsystem.h"

extern const struct repli_subsystem repli_streaming_subsystem;

#endif
