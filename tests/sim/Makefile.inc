# tests/sim: the simulator's own tests, and the store's torture tests. README.md states the fault model.
c_tests += \
	tests/sim/alloc_test \
	tests/sim/database_sim \
	tests/sim/database_test \
	tests/sim/flip_test \
	tests/sim/gossip_scale \
	tests/sim/lib_test \
	tests/sim/merge_model \
	tests/sim/power_test \
	tests/sim/store_model \
	tests/sim/swarm_sim \
	tests/sim/threads_test
script_tests += tests/sim/canary.sh tests/sim/database_canary.sh
test_helpers += \
	tests/sim/canonical.c \
	tests/sim/checked_source.c \
	tests/sim/cluster_addresses.c \
	tests/sim/cluster_addresses.h \
	tests/sim/cluster_away.c \
	tests/sim/cluster_away.h \
	tests/sim/cluster_batch.c \
	tests/sim/cluster_batch.h \
	tests/sim/cluster_change.c \
	tests/sim/cluster_corrupt.c \
	tests/sim/cluster_corrupt.h \
	tests/sim/cluster_draw.c \
	tests/sim/cluster_draw.h \
	tests/sim/cluster_end.c \
	tests/sim/cluster_end.h \
	tests/sim/cluster_fault.c \
	tests/sim/cluster_fault.h \
	tests/sim/cluster_hold.c \
	tests/sim/cluster_hold.h \
	tests/sim/cluster_leader.c \
	tests/sim/cluster_load.c \
	tests/sim/cluster_load.h \
	tests/sim/cluster_members.c \
	tests/sim/cluster_members.h \
	tests/sim/cluster_model.c \
	tests/sim/cluster_model.h \
	tests/sim/cluster_net.c \
	tests/sim/cluster_ports.c \
	tests/sim/cluster_quorum_recovery.c \
	tests/sim/cluster_quorum_recovery.h \
	tests/sim/cluster_read.c \
	tests/sim/cluster_replicas.c \
	tests/sim/cluster_seeds.h \
	tests/sim/cluster_threads.c \
	tests/sim/cluster_threads.h \
	tests/sim/cluster_time.c \
	tests/sim/cluster_wire.c \
	tests/sim/cluster_wire.h \
	tests/sim/cluster_world.c \
	tests/sim/cluster_world.h \
	tests/sim/database/clients.c \
	tests/sim/database/clients.h \
	tests/sim/database/coroutine.c \
	tests/sim/database/coroutine.h \
	tests/sim/database/history.c \
	tests/sim/database/history.h \
	tests/sim/database/image.c \
	tests/sim/database/image.h \
	tests/sim/database/process.c \
	tests/sim/database/process.h \
	tests/sim/database/store.c \
	tests/sim/database/store.h \
	tests/sim/gen.c \
	tests/sim/gen.h \
	tests/sim/model.c \
	tests/sim/model.h \
	tests/sim/stall/checks.c \
	tests/sim/stall/draw.c \
	tests/sim/stall/flood.c \
	tests/sim/stall/requests.c \
	tests/sim/stall/scenes.c \
	tests/sim/stall/stall.h \
	tests/sim/swarm/canaries.c \
	tests/sim/swarm/canaries.h \
	tests/sim/swarm/clients.c \
	tests/sim/swarm/clients.h \
	tests/sim/swarm/history.c \
	tests/sim/swarm/history.h \
	tests/sim/workload/counters.c \
	tests/sim/workload/database.c \
	tests/sim/workload/feed.c \
	tests/sim/workload/indexes.c \
	tests/sim/workload/ordering.c \
	tests/sim/workload/queue.c \
	tests/sim/workload/registers.c \
	tests/sim/workload/sick_node.c \
	tests/sim/workload/sick_node.h \
	tests/sim/workload/schema.c \
	tests/sim/workload/transact.c \
	tests/sim/workload/transactions.c \
	tests/sim/workload/views.c \
	tests/sim/workload/workload.c \
	tests/sim/workload/workload.h \
	tests/sim/world.c \
	tests/sim/world.h
threaded_tests += tests/sim/threads_test
sanitized_tests_more += \
	tests/sim/alloc_test \
	tests/sim/cluster_sim \
	tests/sim/database_sim \
	tests/sim/flip_test \
	tests/sim/merge_model \
	tests/sim/power_test \
	tests/sim/store_model
EXTRA_DIST += tests/sim/README.md

# Makefile.am puts the cluster simulator first in TESTS.
script_programs += tests/sim/cluster_sim
extended_script_tests += \
	tests/sim/cluster_more.sh \
	tests/sim/swarm_canary.sh \
	tests/sim/cluster_canary.sh
