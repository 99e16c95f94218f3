#!/bin/sh
# Checks that swarm_sim finds each injected bug (swarm/canaries.c) by itself. A search stops at the first seed that fails.
# Its limit is far above the usual need, because any change of the protocol gives each seed another schedule.
status=0
caught()
{
    canary=$1 scene=$2
    if tests/sim/swarm_sim --quiet --canary "$canary" --scene "$scene" --runs 500 2>&1 |
        grep 'FAILED at.*not strictly serializable'; then
        echo "caught: $canary"
    else
        echo "not caught: $canary"
        status=1
    fi
}
caught replaced holds
caught pruned holds
caught old_votes rollbacks
caught old_rows rollbacks
caught unchecked rollbacks
exit $status
