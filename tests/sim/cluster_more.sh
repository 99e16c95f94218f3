#!/bin/sh
# Runs more seeds than `make check` has time for.
tests/sim/cluster_sim --scene recover --seed 4 --runs 9 --quiet || exit
exec tests/sim/cluster_sim --seed 506 --runs 200 --quiet
