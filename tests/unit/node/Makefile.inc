# The unit tests of node/.
c_tests += \
	tests/unit/node/checked/row_digests_test \
	tests/unit/node/cluster/cluster_test \
	tests/unit/node/cluster/pools_test \
	tests/unit/node/cluster/read_admission_test \
	tests/unit/node/config/options_test \
	tests/unit/node/ipc/channel_test \
	tests/unit/node/ipc/ipc_test \
	tests/unit/node/open_test \
	tests/unit/node/os/backoff_test \
	tests/unit/node/os/dirlock_test \
	tests/unit/node/os/executor_test \
	tests/unit/node/os/posix_test \
	tests/unit/node/os/supervisor_test \
	tests/unit/node/os/writeback_test \
	tests/unit/node/query/paging_test \
	tests/unit/node/query/tracing_test \
	tests/unit/node/backend/conditional_test \
	tests/unit/node/backend/counters_test \
	tests/unit/node/backend/segments_test \
	tests/unit/node/session/index_test \
	tests/unit/node/session/session_test \
	tests/unit/node/serial/transaction_test \
	tests/unit/node/system/system_alloc_test \
	tests/unit/node/system/system_cluster_test \
	tests/unit/node/system/system_test
test_helpers += \
	tests/unit/node/cluster/loop_client.c \
	tests/unit/node/cluster/loop_client.h \
	tests/unit/node/node_fixture.c \
	tests/unit/node/node_fixture.h \
	tests/unit/node/system/system_cluster.c \
	tests/unit/node/system/system_cluster.h \
	tests/unit/node/system/system_rows.c \
	tests/unit/node/system/system_rows.h
threaded_tests += \
	tests/unit/node/cluster/cluster_test \
	tests/unit/node/cluster/pools_test \
	tests/unit/node/open_test \
	tests/unit/node/os/dirlock_test \
	tests/unit/node/os/executor_test \
	tests/unit/node/os/posix_test \
	tests/unit/node/query/paging_test \
	tests/unit/node/query/tracing_test \
	tests/unit/node/backend/conditional_test \
	tests/unit/node/backend/counters_test \
	tests/unit/node/session/session_test \
	tests/unit/node/serial/transaction_test \
	tests/unit/node/system/system_cluster_test \
	tests/unit/node/system/system_test
EXTRA_DIST += tests/unit/node/config/cassandra.yaml
