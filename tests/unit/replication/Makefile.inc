# tests/unit/replication
check_PROGRAMS += tests/unit/replication/read/reads_projection_test
TESTS += tests/unit/replication/read/reads_projection_test
tests_unit_replication_read_reads_projection_test_SOURCES = tests/unit/replication/read/reads_projection_test.c tests/unit/model/page/read_lib.c \
	tests/unit/model/page/read_lib.h tests/unit/replication/read/read_world.c tests/unit/replication/read/read_world.h \
	tests/unit/model/row/row_lib.c
tests_unit_replication_read_reads_projection_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_read_reads_projection_test_LDADD = tests/lib/libsim.la tests/lib/libfixture.la libreplication.la libring.la liblsm.la \
	libmodel.la libbase.la $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/read/reads_random_test
TESTS += tests/unit/replication/read/reads_random_test
tests_unit_replication_read_reads_random_test_SOURCES = tests/unit/replication/read/reads_random_test.c tests/unit/model/page/read_lib.c \
	tests/unit/model/page/read_lib.h tests/unit/replication/read/read_world.c tests/unit/replication/read/read_world.h \
	tests/unit/model/row/row_lib.c
tests_unit_replication_read_reads_random_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_read_reads_random_test_LDADD = tests/lib/libsim.la tests/lib/libfixture.la libreplication.la libring.la liblsm.la \
	libmodel.la libbase.la $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/read/reads_test
TESTS += tests/unit/replication/read/reads_test
tests_unit_replication_read_reads_test_SOURCES = tests/unit/replication/read/reads_test.c tests/unit/model/page/read_lib.c \
	tests/unit/model/page/read_lib.h tests/unit/replication/read/read_world.c tests/unit/replication/read/read_world.h \
	tests/unit/model/row/row_lib.c
tests_unit_replication_read_reads_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_read_reads_test_LDADD = tests/lib/libsim.la tests/lib/libfixture.la libreplication.la libring.la liblsm.la libmodel.la libbase.la \
	$(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/read/reads_by_index_test
TESTS += tests/unit/replication/read/reads_by_index_test
tests_unit_replication_read_reads_by_index_test_SOURCES = tests/unit/replication/read/reads_by_index_test.c tests/unit/model/page/read_lib.c \
	tests/unit/model/page/read_lib.h tests/unit/replication/read/read_world.c tests/unit/replication/read/read_world.h \
	tests/unit/model/row/row_lib.c
tests_unit_replication_read_reads_by_index_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_read_reads_by_index_test_LDADD = tests/lib/libsim.la tests/lib/libfixture.la libreplication.la libring.la liblsm.la libmodel.la libbase.la \
	$(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/read/reads_memory_test
TESTS += tests/unit/replication/read/reads_memory_test
tests_unit_replication_read_reads_memory_test_SOURCES = tests/unit/replication/read/reads_memory_test.c tests/unit/model/page/read_lib.c \
	tests/unit/model/page/read_lib.h tests/unit/replication/read/read_world.c tests/unit/replication/read/read_world.h \
	tests/unit/model/row/row_lib.c
tests_unit_replication_read_reads_memory_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_read_reads_memory_test_LDFLAGS = $(AM_LDFLAGS) $(WRAP_ALLOC)
tests_unit_replication_read_reads_memory_test_LDADD = tests/lib/libsim.la tests/lib/libfixture.la libreplication.la libring.la liblsm.la \
	tests/lib/liballoc_fault.la libmodel.la libbase.la $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/gossip/failure_detector_test
TESTS += tests/unit/replication/gossip/failure_detector_test
tests_unit_replication_gossip_failure_detector_test_SOURCES = tests/unit/replication/gossip/failure_detector_test.c
tests_unit_replication_gossip_failure_detector_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_gossip_failure_detector_test_LDADD = libreplication.la libring.la libmodel.la libbase.la $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/gossip/gossip_test
TESTS += tests/unit/replication/gossip/gossip_test
tests_unit_replication_gossip_gossip_test_SOURCES = tests/unit/replication/gossip/gossip_test.c
tests_unit_replication_gossip_gossip_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_gossip_gossip_test_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/core/consistency_test tests/unit/replication/gossip/snitch_test
TESTS += tests/unit/replication/core/consistency_test tests/unit/replication/gossip/snitch_test
tests_unit_replication_core_consistency_test_SOURCES = tests/unit/replication/by_hand.h tests/unit/replication/core/consistency_test.c
tests_unit_replication_core_consistency_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_core_consistency_test_LDADD = libreplication.la libring.la libmodel.la libbase.la $(CHECK_LIBS)
tests_unit_replication_gossip_snitch_test_SOURCES = tests/unit/replication/by_hand.h tests/unit/replication/gossip/snitch_test.c
tests_unit_replication_gossip_snitch_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_gossip_snitch_test_LDADD = libreplication.la libring.la libmodel.la libbase.la $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/gossip/gossip_body_test
TESTS += tests/unit/replication/gossip/gossip_body_test
tests_unit_replication_gossip_gossip_body_test_SOURCES = tests/unit/replication/by_hand.h tests/unit/replication/gossip/gossip_body_test.c
tests_unit_replication_gossip_gossip_body_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_gossip_gossip_body_test_LDFLAGS = $(AM_LDFLAGS) $(WRAP_ALLOC)
tests_unit_replication_gossip_gossip_body_test_LDADD = libreplication.la libring.la tests/lib/libsim.la tests/lib/liballoc_fault.la \
	libmodel.la libbase.la $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/metadata/metadata_test
TESTS += tests/unit/replication/metadata/metadata_test
tests_unit_replication_metadata_metadata_test_SOURCES = tests/unit/replication/metadata/metadata_test.c tests/unit/replication/metadata/log_lib.c \
	tests/unit/replication/metadata/log_lib.h
tests_unit_replication_metadata_metadata_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_metadata_metadata_test_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/metadata/versions_test tests/unit/replication/gossip/clock_skew_test
TESTS += tests/unit/replication/metadata/versions_test tests/unit/replication/gossip/clock_skew_test
tests_unit_replication_metadata_versions_test_SOURCES = tests/unit/replication/metadata/versions_test.c tests/unit/replication/metadata/log_lib.c \
	tests/unit/replication/metadata/log_lib.h
tests_unit_replication_metadata_versions_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_metadata_versions_test_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)
tests_unit_replication_gossip_clock_skew_test_SOURCES = tests/unit/replication/gossip/clock_skew_test.c tests/unit/replication/metadata/log_lib.c \
	tests/unit/replication/metadata/log_lib.h
tests_unit_replication_gossip_clock_skew_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_gossip_clock_skew_test_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/metadata/identity_test
TESTS += tests/unit/replication/metadata/identity_test
tests_unit_replication_metadata_identity_test_SOURCES = tests/unit/replication/metadata/identity_test.c \
	tests/unit/replication/metadata/log_lib.c tests/unit/replication/metadata/log_lib.h
tests_unit_replication_metadata_identity_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_metadata_identity_test_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/metadata/join_test
TESTS += tests/unit/replication/metadata/join_test
tests_unit_replication_metadata_join_test_SOURCES = tests/unit/replication/metadata/join_test.c tests/unit/replication/metadata/log_lib.c \
	tests/unit/replication/metadata/log_lib.h
tests_unit_replication_metadata_join_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_metadata_join_test_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/offline_test
TESTS += tests/unit/replication/offline_test
tests_unit_replication_offline_test_SOURCES = tests/unit/replication/offline_test.c
tests_unit_replication_offline_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_offline_test_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/write/writes_test
TESTS += tests/unit/replication/write/writes_test
tests_unit_replication_write_writes_test_SOURCES = tests/unit/replication/write/write_lib.c tests/unit/replication/write/write_lib.h \
	tests/unit/replication/write/writes_test.c
tests_unit_replication_write_writes_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_write_writes_test_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/metadata/quorum_recovery_sim
TESTS += tests/unit/replication/metadata/quorum_recovery_sim
tests_unit_replication_metadata_quorum_recovery_sim_SOURCES = tests/unit/replication/metadata/quorum_recovery_sim.c tests/unit/replication/metadata/log_lib.c \
	tests/unit/replication/metadata/log_lib.h
tests_unit_replication_metadata_quorum_recovery_sim_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_metadata_quorum_recovery_sim_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/metadata/metadata_sim
TESTS += tests/unit/replication/metadata/metadata_canary.sh
extended_tests += tests/unit/replication/metadata/metadata_sim
sanitized_tests_more += tests/unit/replication/metadata/metadata_sim
EXTRA_DIST += tests/unit/replication/metadata/metadata_canary.sh
tests_unit_replication_metadata_metadata_sim_SOURCES = tests/unit/replication/metadata/metadata_sim.c tests/unit/replication/metadata/log_lib.c \
	tests/unit/replication/metadata/log_lib.h
tests_unit_replication_metadata_metadata_sim_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_metadata_metadata_sim_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/write/hints_test
TESTS += tests/unit/replication/write/hints_test
tests_unit_replication_write_hints_test_SOURCES = tests/unit/replication/write/write_lib.c tests/unit/replication/write/write_lib.h \
	tests/unit/replication/write/hints_test.c
tests_unit_replication_write_hints_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_write_hints_test_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/metadata/metadata_bodies_test
TESTS += tests/unit/replication/metadata/metadata_bodies_test
tests_unit_replication_metadata_metadata_bodies_test_SOURCES = tests/unit/replication/metadata/metadata_bodies_test.c
tests_unit_replication_metadata_metadata_bodies_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_metadata_metadata_bodies_test_LDADD = tests/lib/libsim.la libreplication.la libring.la libmodel.la libbase.la $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/write/batchlog_test
TESTS += tests/unit/replication/write/batchlog_test
tests_unit_replication_write_batchlog_test_SOURCES = tests/unit/replication/write/write_lib.c tests/unit/replication/write/write_lib.h \
	tests/unit/replication/write/batchlog_test.c
tests_unit_replication_write_batchlog_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_write_batchlog_test_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/repair/heal_test
TESTS += tests/unit/replication/repair/heal_test
tests_unit_replication_repair_heal_test_SOURCES = tests/unit/replication/write/write_lib.c tests/unit/replication/write/write_lib.h \
	tests/unit/replication/repair/heal_test.c
tests_unit_replication_repair_heal_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_repair_heal_test_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/repair/repair_test
TESTS += tests/unit/replication/repair/repair_test
tests_unit_replication_repair_repair_test_SOURCES = tests/unit/replication/write/write_lib.c tests/unit/replication/write/write_lib.h \
	tests/unit/replication/repair/repair_test.c
tests_unit_replication_repair_repair_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_repair_repair_test_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/repair/large_rows_test
TESTS += tests/unit/replication/repair/large_rows_test
tests_unit_replication_repair_large_rows_test_SOURCES = tests/unit/replication/write/write_lib.c tests/unit/replication/write/write_lib.h \
	tests/unit/replication/repair/large_rows_test.c
tests_unit_replication_repair_large_rows_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_repair_large_rows_test_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/streaming/joins_test
TESTS += tests/unit/replication/streaming/joins_test
tests_unit_replication_streaming_joins_test_SOURCES = tests/unit/replication/write/write_lib.c tests/unit/replication/write/write_lib.h \
	tests/unit/replication/streaming/joins_test.c
tests_unit_replication_streaming_joins_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_streaming_joins_test_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/streaming/handover_test
TESTS += tests/unit/replication/streaming/handover_test
tests_unit_replication_streaming_handover_test_SOURCES = tests/unit/replication/write/write_lib.c tests/unit/replication/write/write_lib.h \
	tests/unit/replication/streaming/handover_test.c
tests_unit_replication_streaming_handover_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_streaming_handover_test_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/paxos/paxos_test
TESTS += tests/unit/replication/paxos/paxos_test
tests_unit_replication_paxos_paxos_test_SOURCES = tests/unit/replication/paxos/paxos_test.c tests/unit/replication/write/write_lib.c \
	tests/unit/replication/write/write_lib.h \
	tests/unit/replication/write/storm.c tests/unit/replication/write/storm.h
tests_unit_replication_paxos_paxos_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_paxos_paxos_test_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/view/views_test
TESTS += tests/unit/replication/view/views_test
tests_unit_replication_view_views_test_SOURCES = tests/unit/replication/view/views_test.c
tests_unit_replication_view_views_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_view_views_test_LDADD = libcql.la $(CLUSTER_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/paxos/transaction_test
TESTS += tests/unit/replication/paxos/transaction_test
tests_unit_replication_paxos_transaction_test_SOURCES = tests/unit/replication/paxos/transaction_test.c tests/unit/replication/write/write_lib.c \
	tests/unit/replication/write/write_lib.h \
	tests/unit/replication/write/storm.c tests/unit/replication/write/storm.h
tests_unit_replication_paxos_transaction_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_paxos_transaction_test_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/counter/counters_test
TESTS += tests/unit/replication/counter/counters_test
tests_unit_replication_counter_counters_test_SOURCES = tests/unit/replication/write/write_lib.c tests/unit/replication/write/write_lib.h \
	tests/unit/replication/counter/counters_test.c \
	tests/unit/replication/write/storm.c tests/unit/replication/write/storm.h
tests_unit_replication_counter_counters_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_counter_counters_test_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/replication/lwt/single_replica_test
TESTS += tests/unit/replication/lwt/single_replica_test
tests_unit_replication_lwt_single_replica_test_SOURCES = tests/unit/replication/lwt/single_replica_test.c \
	tests/unit/replication/write/write_lib.c tests/unit/replication/write/write_lib.h
tests_unit_replication_lwt_single_replica_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_replication_lwt_single_replica_test_LDADD = $(CLUSTER_LIBS) $(CHECK_LIBS)
