#!/bin/sh
# Checks that database_sim can fail. Each injected bug (enum dbs_canary in database/store.h) must be reported, and by the
# checker that is responsible for it.
status=0
caught()
{
    canary=$1 expected=$2
    for seed in $(seq 100); do
        if tests/sim/database_sim --quiet --canary "$canary" --seed "$seed" 2>&1 | grep -E "FAILED at.*($expected)"; then
            echo "caught: $canary"
            return
        fi
    done
    echo "not caught: $canary"
    status=1
}
# Transactions are strictly serializable.
caught stale_head 'lacks the earlier commit'
# A commit is atomic, and its reported outcome is true. cluster_canary.sh covers durability.
caught unconditional 'had lost its turn'
caught false_refusal 'reported as not committed'
# Damage is never returned, and another replica is read instead.
caught unverified 'returns wrong bytes'
caught one_replica 'without a cause: corrupt'
# History is kept for the retention time, and then reclaimed.
caught fast_clock 'without a cause: stale'
caught no_sweep 'never reclaimed'
exit $status
