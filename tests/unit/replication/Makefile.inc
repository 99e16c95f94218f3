# The unit tests of replication/.
c_tests += \
	tests/unit/replication/core/consistency_test \
	tests/unit/replication/core/overload_test \
	tests/unit/replication/core/sync_test \
	tests/unit/replication/counter/counters_test \
	tests/unit/replication/gossip/clock_skew_test \
	tests/unit/replication/gossip/failure_detector_test \
	tests/unit/replication/gossip/gossip_body_test \
	tests/unit/replication/gossip/gossip_test \
	tests/unit/replication/gossip/snitch_test \
	tests/unit/replication/leader/leader_test \
	tests/unit/replication/lwt/single_replica_test \
	tests/unit/replication/metadata/identity_test \
	tests/unit/replication/metadata/join_test \
	tests/unit/replication/metadata/metadata_bodies_test \
	tests/unit/replication/metadata/metadata_test \
	tests/unit/replication/metadata/quorum_recovery_sim \
	tests/unit/replication/metadata/schema_lease_test \
	tests/unit/replication/metadata/versions_test \
	tests/unit/replication/offline_test \
	tests/unit/replication/paxos/checked_test \
	tests/unit/replication/paxos/paxos_test \
	tests/unit/replication/paxos/schedules_test \
	tests/unit/replication/paxos/slow_links_test \
	tests/unit/replication/paxos/transaction_test \
	tests/unit/replication/read/reads_by_index_test \
	tests/unit/replication/read/reads_by_survey_test \
	tests/unit/replication/read/reads_memory_test \
	tests/unit/replication/read/reads_projection_test \
	tests/unit/replication/read/reads_random_test \
	tests/unit/replication/read/reads_test \
	tests/unit/replication/removal_test \
	tests/unit/replication/repair/heal_test \
	tests/unit/replication/repair/large_rows_test \
	tests/unit/replication/repair/repair_test \
	tests/unit/replication/repair/short_grace_test \
	tests/unit/replication/streaming/handover_test \
	tests/unit/replication/streaming/joins_test \
	tests/unit/replication/view/limits_test \
	tests/unit/replication/view/views_test \
	tests/unit/replication/write/batchlog_test \
	tests/unit/replication/write/hints_test \
	tests/unit/replication/write/refusals_test \
	tests/unit/replication/write/regions_test \
	tests/unit/replication/write/writes_test
script_tests += tests/unit/replication/metadata/metadata_canary.sh
test_helpers += \
	tests/unit/replication/by_hand.h \
	tests/unit/replication/metadata/log_lib.c \
	tests/unit/replication/metadata/log_lib.h \
	tests/unit/replication/read/read_world.c \
	tests/unit/replication/read/read_world.h \
	tests/unit/replication/write/storm.c \
	tests/unit/replication/write/storm.h \
	tests/unit/replication/write/write_lib.c \
	tests/unit/replication/write/write_lib.h
sanitized_tests_more += tests/unit/replication/metadata/metadata_sim

script_programs += tests/unit/replication/metadata/metadata_sim
extended_tests += tests/unit/replication/metadata/metadata_sim
