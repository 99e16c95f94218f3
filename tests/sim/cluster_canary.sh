#!/bin/sh
# Checks that cluster_sim can fail. With each injected bug (enum cluster_canary in cluster_world.h), it must report a
# failure within the seeds given here. This script fails if a bug goes undetected.
status=0
simulate() { tests/sim/cluster_sim --quiet --canary "$canary" --scene "$scene" --seed "$1" --runs "$2" 2>&1; }

# caught CANARY SEED RUNS [SCENE [LIKELY]]: LIKELY is a seed of the range that has caught the bug before. It is tried first.
caught()
{
    canary=$1 seed=$2 runs=$3 scene=${4:-drawn} likely=${5:-}
    out=$({ [ -z "$likely" ] || simulate "$likely" 1; } && simulate "$seed" "$runs") &&
        { echo "not caught: $canary"; status=1; return; }
    case $out in
    *FAILED\ at*) echo "caught: $canary: $(printf '%s\n' "$out" | grep 'FAILED at' | cut -c1-160)" ;;
    *) echo "failed otherwise: $canary: $out"; status=1 ;;
    esac
}
caught early_ack 1 20
caught no_repair 1 20
caught tombstone 1 40
caught hints_dropped 1 400
caught batchlog 1 600
caught no_promise 100 600
caught index 1 20
caught index 1 10 indexes
caught uncovered 1 400 surveys 15
caught unchecked_gap 1 40 queue
caught unlisted_gap 1 40 queue
caught silence 3640 3000 drawn 4249
caught one_partition 1 40
caught repaired_early 1 20
caught no_promise 490 600 recover 577
caught not_accepted 100 400 registers 235
caught purge 1 5 away
caught void 10 20 left_out
caught reserved_time 1 10
caught local_serial 40 300
caught counted_twice 1 10
caught view_update 1 20
caught half_commit 1 10
caught truncate 1 20
caught no_refetch 1 40
caught old_copy 1 10 old_copy
caught unsynced 1 100 power 63
caught unsynced_pages 1 100 database
for canary in unrecalled unkept lease_forgotten slow_clock client_sleep slow_leader trusted_clock outbid; do
    caught $canary 1 40 database
done
caught shortened 1 200 database 28
caught unrepeated 1 200 database
caught slow_discard 1 4 stall_join
caught one_writer 1 4 stall_backlog
caught whole 1 4 stall_link
caught no_locate 1 20
caught old_epoch 1 200
caught pending 1 40
caught read_early 1 20
caught one_piece 1 4 stall_view
caught one_queue 1 4 stall_feed
caught resent 1 4 stall_hints
caught unlimited 1 4 stall_overload
exit $status
