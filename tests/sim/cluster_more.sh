#!/bin/sh
# Runs more seeds than `make check` has time for.
exec tests/sim/cluster_sim --seed 506 --runs 200 --quiet
