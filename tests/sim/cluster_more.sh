#!/bin/sh
# Runs more seeds than `make check` has time for.
tests/sim/cluster_sim --scene recover --seed 4 --runs 9 --quiet || exit
for seed in 21 726 774 1713; do # an unreachable leader, and writers without a leader beside a sick node
    tests/sim/cluster_sim --scene database --seed $seed --runs 1 --quiet || exit
done
tests/sim/cluster_sim --scene database --seed 1362 --runs 1 --quiet || exit # a join within a timeout
for seed in 180 339; do # a coordinator leaves the cluster while a replica of its write is silent
    tests/sim/cluster_sim --scene database --seed $seed --runs 1 --quiet || exit
done
# 87, 96 and 417: a sick replica while the ring changes. 229: garbage collection across an ocean.
# 241: distant proposers overtake each other. 375: a wait for a long lease beside a sick node.
for seed in 87 96 229 241 375 417; do
    tests/sim/cluster_sim --scene database --seed $seed --runs 1 --quiet || exit
done
tests/sim/cluster_sim --seed 442 --runs 1 --quiet || exit # a resumed copy of a table with views
for seed in 417 2713; do # the entry that ends an upgrade is its proposer's new address, or its departure
    tests/sim/cluster_sim --seed $seed --runs 1 --quiet || exit
done
for seed in 967 2085; do # auto repair just before the last write, and on a node whose clock is far ahead
    tests/sim/cluster_sim --seed $seed --runs 1 --quiet || exit
done
tests/sim/cluster_sim --seed 354 --runs 1 --quiet || exit # a read with a short timeout loses a piece of its reply
tests/sim/cluster_sim --seed 2252 --runs 1 --quiet || exit # a committed transaction waits for a lost sync
tests/sim/cluster_sim --seed 5657 --runs 1 --quiet || exit # a stop fails to sync its END record
# In seed 64, a node that restarts during its decommission could leave before it has read its batchlog.
tests/sim/cluster_sim --scene queue --seed 50 --runs 30 --quiet || exit
exec tests/sim/cluster_sim --seed 506 --runs 200 --quiet # in 529, several nodes resolve one transaction
