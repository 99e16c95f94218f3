#!/bin/sh
# Runs more seeds than `make check` has time for.
tests/sim/cluster_sim --scene recover --seed 4 --runs 9 --quiet || exit
tests/sim/cluster_sim --scene database --seed 21 --runs 1 --quiet || exit # an unreachable leader
exec tests/sim/cluster_sim --seed 506 --runs 200 --quiet
