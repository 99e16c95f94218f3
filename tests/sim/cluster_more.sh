#!/bin/sh
# More seeds than `make check` has time for.
exec tests/sim/cluster_sim --seed 106 --runs 1400 --quiet
