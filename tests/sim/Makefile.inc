# tests/sim: the simulator's own tests, and the store's torture tests. README.md states the fault model.
EXTRA_DIST += tests/sim/README.md

check_PROGRAMS += tests/sim/lib_test
TESTS += tests/sim/lib_test
tests_sim_lib_test_SOURCES = tests/sim/lib_test.c
tests_sim_lib_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_sim_lib_test_LDADD = tests/lib/libsim.la libmodel.la libbase.la $(CHECK_LIBS)

# The simulated world: a store, its reference model, and the simulated machine that the store runs on.
check_LTLIBRARIES += tests/sim/libworld.la
tests_sim_libworld_la_SOURCES = \
	tests/sim/canonical.c \
	tests/sim/checked_source.c \
	tests/sim/gen.c \
	tests/sim/gen.h \
	tests/sim/model.c \
	tests/sim/model.h \
	tests/sim/world.c \
	tests/sim/world.h
WORLD_LIBS = tests/sim/libworld.la tests/lib/libsim.la liblsm.la libmodel.la libbase.la

check_PROGRAMS += tests/sim/merge_model
TESTS += tests/sim/merge_model
tests_sim_merge_model_SOURCES = tests/sim/merge_model.c
tests_sim_merge_model_LDADD = $(WORLD_LIBS)

check_PROGRAMS += tests/sim/store_model
TESTS += tests/sim/store_model
tests_sim_store_model_SOURCES = tests/sim/store_model.c
tests_sim_store_model_LDFLAGS = $(AM_LDFLAGS) $(WRAP_COLUMNAR)
tests_sim_store_model_LDADD = $(WORLD_LIBS)

check_PROGRAMS += tests/sim/power_test
TESTS += tests/sim/power_test
tests_sim_power_test_SOURCES = tests/sim/power_test.c
tests_sim_power_test_LDFLAGS = $(AM_LDFLAGS) $(WRAP_COLUMNAR)
tests_sim_power_test_LDADD = $(WORLD_LIBS)

check_PROGRAMS += tests/sim/flip_test
TESTS += tests/sim/flip_test
tests_sim_flip_test_SOURCES = tests/sim/flip_test.c
tests_sim_flip_test_LDFLAGS = $(AM_LDFLAGS) $(WRAP_COLUMNAR)
tests_sim_flip_test_LDADD = $(WORLD_LIBS)

check_PROGRAMS += tests/sim/alloc_test
TESTS += tests/sim/alloc_test
tests_sim_alloc_test_SOURCES = tests/sim/alloc_test.c
tests_sim_alloc_test_LDFLAGS = $(AM_LDFLAGS) $(WRAP_ALLOC)
tests_sim_alloc_test_LDADD = $(WORLD_LIBS) $(NODE_LIBS) tests/lib/liballoc_fault.la

# Each injected bug must be detected.
TESTS += tests/sim/canary.sh
EXTRA_DIST += tests/sim/canary.sh

check_PROGRAMS += tests/sim/threads_test
TESTS += tests/sim/threads_test
tests_sim_threads_test_SOURCES = tests/sim/threads_test.c
tests_sim_threads_test_LDADD = $(WORLD_LIBS) $(NODE_LIBS)
sanitized_tests_more += \
	tests/sim/alloc_test \
	tests/sim/flip_test \
	tests/sim/merge_model \
	tests/sim/power_test \
	tests/sim/store_model
threaded_tests_more += tests/sim/threads_test

# Whole clusters: the simulated world, and the program that injects faults into it.
check_LTLIBRARIES += tests/sim/libcluster.la
tests_sim_libcluster_la_SOURCES = \
	cdc/cursor.c \
	cdc/gaps.c \
	cdc/id_window.c \
	cdc/merge.c \
	cdc/survey.c \
	node/cluster/blocks_port.c \
	node/core/changes_port.c \
	node/cluster/fence_port.c \
	node/cluster/owned_ranges.c \
	node/core/stale_data.c \
	tests/sim/cluster_addresses.c \
	tests/sim/cluster_addresses.h \
	tests/sim/cluster_away.c \
	tests/sim/cluster_away.h \
	tests/sim/cluster_batch.c \
	tests/sim/cluster_batch.h \
	tests/sim/cluster_change.c \
	tests/sim/cluster_corrupt.c \
	tests/sim/cluster_corrupt.h \
	tests/sim/cluster_end.c \
	tests/sim/cluster_end.h \
	tests/sim/cluster_fault.c \
	tests/sim/cluster_fault.h \
	tests/sim/cluster_load.c \
	tests/sim/cluster_load.h \
	tests/sim/cluster_members.c \
	tests/sim/cluster_members.h \
	tests/sim/cluster_model.c \
	tests/sim/cluster_model.h \
	tests/sim/cluster_net.c \
	tests/sim/cluster_ports.c \
	tests/sim/cluster_read.c \
	tests/sim/cluster_quorum_recovery.c \
	tests/sim/cluster_quorum_recovery.h \
	tests/sim/cluster_replicas.c \
	tests/sim/cluster_time.c \
	tests/sim/cluster_world.c \
	tests/sim/cluster_world.h \
	tests/sim/workload/counters.c \
	tests/sim/workload/feed.c \
	tests/sim/workload/indexes.c \
	tests/sim/workload/ordering.c \
	tests/sim/workload/registers.c \
	tests/sim/workload/schema.c \
	tests/sim/workload/transactions.c \
	tests/sim/workload/views.c \
	tests/sim/workload/workload.c \
	tests/sim/workload/workload.h
CLUSTER_LIBS = tests/sim/libcluster.la tests/lib/libsim.la tests/lib/libfixture.la libreplication.la libring.la liblsm.la \
	libcql.la libcatalog.la libmodel.la libbase.la

# Gossip at scale. This is a small run; the run with a thousand nodes is manual (docs/performance.md).
check_PROGRAMS += tests/sim/gossip_scale
TESTS += tests/sim/gossip_scale
tests_sim_gossip_scale_SOURCES = tests/sim/gossip_scale.c
tests_sim_gossip_scale_LDADD = $(CLUSTER_LIBS) -lm

check_PROGRAMS += tests/sim/cluster_sim
TESTS += tests/sim/cluster_canary.sh
EXTRA_DIST += tests/sim/cluster_canary.sh
extended_tests += tests/sim/cluster_more.sh
dist_check_SCRIPTS += tests/sim/cluster_more.sh
sanitized_tests_more += tests/sim/cluster_sim
tests_sim_cluster_sim_SOURCES = tests/sim/cluster_sim.c tests/sim/cluster_draw.c tests/sim/cluster_draw.h \
	tests/sim/cluster_seeds.h
tests_sim_cluster_sim_LDFLAGS = $(AM_LDFLAGS) $(WRAP_COLUMNAR)
tests_sim_cluster_sim_LDADD = $(CLUSTER_LIBS)
