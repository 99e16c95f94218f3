# tests/unit/node: the real ports, the lock, options, the node as a whole
check_PROGRAMS += tests/unit/node/os/dirlock_test
TESTS += tests/unit/node/os/dirlock_test
tests_unit_node_os_dirlock_test_SOURCES = tests/unit/node/os/dirlock_test.c
tests_unit_node_os_dirlock_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_os_dirlock_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/node/os/executor_test
TESTS += tests/unit/node/os/executor_test
tests_unit_node_os_executor_test_SOURCES = tests/unit/node/os/executor_test.c
tests_unit_node_os_executor_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_os_executor_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/node/config/options_test
TESTS += tests/unit/node/config/options_test
EXTRA_DIST += tests/unit/node/config/cassandra.yaml
tests_unit_node_config_options_test_SOURCES = tests/unit/node/config/options_test.c
tests_unit_node_config_options_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_config_options_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/node/os/posix_test
TESTS += tests/unit/node/os/posix_test
tests_unit_node_os_posix_test_SOURCES = tests/unit/node/os/posix_test.c
tests_unit_node_os_posix_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_os_posix_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/node/os/supervisor_test
TESTS += tests/unit/node/os/supervisor_test
tests_unit_node_os_supervisor_test_SOURCES = tests/unit/node/os/supervisor_test.c
tests_unit_node_os_supervisor_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_os_supervisor_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/node/ipc/channel_test
TESTS += tests/unit/node/ipc/channel_test
tests_unit_node_ipc_channel_test_SOURCES = tests/unit/node/ipc/channel_test.c
tests_unit_node_ipc_channel_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_ipc_channel_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/cdc/merge_test
TESTS += tests/unit/cdc/merge_test
tests_unit_cdc_merge_test_SOURCES = tests/unit/cdc/merge_test.c
tests_unit_cdc_merge_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_cdc_merge_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

# The whole node.
check_PROGRAMS += tests/unit/node/ipc/ipc_test
TESTS += tests/unit/node/ipc/ipc_test
tests_unit_node_ipc_ipc_test_SOURCES = tests/unit/node/ipc/ipc_test.c tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_node_ipc_ipc_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_ipc_ipc_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/admin/admin_test
TESTS += tests/unit/admin/admin_test
tests_unit_admin_admin_test_SOURCES = tests/unit/admin/admin_test.c tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_admin_admin_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_admin_admin_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/node/session/index_test
TESTS += tests/unit/node/session/index_test
tests_unit_node_session_index_test_SOURCES = tests/unit/node/session/index_test.c tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_node_session_index_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_session_index_test_LDADD = liboffline.la librepository.la $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/admin/admin_cluster_test
TESTS += tests/unit/admin/admin_cluster_test
tests_unit_admin_admin_cluster_test_SOURCES = tests/unit/admin/admin_cluster_test.c tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_admin_admin_cluster_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_admin_admin_cluster_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/node/cluster/cluster_test
TESTS += tests/unit/node/cluster/cluster_test
tests_unit_node_cluster_cluster_test_SOURCES = tests/unit/node/cluster/cluster_test.c tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_node_cluster_cluster_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_cluster_cluster_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/node/open_test
TESTS += tests/unit/node/open_test
tests_unit_node_open_test_SOURCES = tests/unit/node/open_test.c tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_node_open_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_open_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)


check_PROGRAMS += tests/unit/node/session/session_test
TESTS += tests/unit/node/session/session_test
tests_unit_node_session_session_test_SOURCES = tests/unit/node/session/session_test.c tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_node_session_session_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_session_session_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/node/session/transaction_test
TESTS += tests/unit/node/session/transaction_test
tests_unit_node_session_transaction_test_SOURCES = tests/unit/node/session/transaction_test.c tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_node_session_transaction_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_session_transaction_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/node/system/system_test
TESTS += tests/unit/node/system/system_test
tests_unit_node_system_system_test_SOURCES = tests/unit/node/system/system_test.c tests/unit/node/system/system_rows.c tests/unit/node/system/system_rows.h tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_node_system_system_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_system_system_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/node/system/system_cluster_test
TESTS += tests/unit/node/system/system_cluster_test
tests_unit_node_system_system_cluster_test_SOURCES = tests/unit/node/system/system_cluster_test.c tests/unit/node/system/system_cluster.c tests/unit/node/system/system_cluster.h \
	tests/unit/node/system/system_rows.c tests/unit/node/system/system_rows.h tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_node_system_system_cluster_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_system_system_cluster_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/auth/audit_test
TESTS += tests/unit/auth/audit_test
tests_unit_auth_audit_test_SOURCES = tests/unit/auth/audit_test.c
tests_unit_auth_audit_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_auth_audit_test_LDADD = tests/lib/libsim.la $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/auth/grants_test
TESTS += tests/unit/auth/grants_test
tests_unit_auth_grants_test_SOURCES = tests/unit/auth/grants_test.c tests/unit/node/cluster/loop_client.c tests/unit/node/cluster/loop_client.h \
	tests/unit/node/system/system_cluster.c tests/unit/node/system/system_cluster.h tests/unit/node/system/system_rows.c tests/unit/node/system/system_rows.h \
	tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_auth_grants_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_auth_grants_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)
check_PROGRAMS += tests/unit/auth/roles_test
TESTS += tests/unit/auth/roles_test
tests_unit_auth_roles_test_SOURCES = tests/unit/auth/roles_test.c tests/unit/node/cluster/loop_client.c tests/unit/node/cluster/loop_client.h \
	tests/unit/node/system/system_cluster.c tests/unit/node/system/system_cluster.h tests/unit/node/system/system_rows.c tests/unit/node/system/system_rows.h \
	tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_auth_roles_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_auth_roles_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/node/query/paging_test
TESTS += tests/unit/node/query/paging_test
tests_unit_node_query_paging_test_SOURCES = tests/unit/node/query/paging_test.c tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_node_query_paging_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_query_paging_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)
check_PROGRAMS += tests/unit/node/query/tracing_test
TESTS += tests/unit/node/query/tracing_test
tests_unit_node_query_tracing_test_SOURCES = tests/unit/node/query/tracing_test.c tests/unit/node/cluster/loop_client.c tests/unit/node/cluster/loop_client.h \
	tests/unit/node/system/system_cluster.c tests/unit/node/system/system_cluster.h tests/unit/node/system/system_rows.c tests/unit/node/system/system_rows.h \
	tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_node_query_tracing_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_query_tracing_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)
check_PROGRAMS += tests/unit/node/cluster/pools_test
TESTS += tests/unit/node/cluster/pools_test
tests_unit_node_cluster_pools_test_SOURCES = tests/unit/node/cluster/pools_test.c \
	tests/unit/node/system/system_cluster.c tests/unit/node/system/system_cluster.h tests/unit/node/system/system_rows.c tests/unit/node/system/system_rows.h \
	tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_node_cluster_pools_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_cluster_pools_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)
check_PROGRAMS += tests/unit/node/session/counters_test
TESTS += tests/unit/node/session/counters_test
tests_unit_node_session_counters_test_SOURCES = tests/unit/node/session/counters_test.c tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_node_session_counters_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_session_counters_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/node/session/conditional_test
TESTS += tests/unit/node/session/conditional_test
tests_unit_node_session_conditional_test_SOURCES = tests/unit/node/session/conditional_test.c tests/unit/node/cluster/loop_client.c tests/unit/node/cluster/loop_client.h \
	tests/unit/node/system/system_cluster.c tests/unit/node/system/system_cluster.h tests/unit/node/system/system_rows.c tests/unit/node/system/system_rows.h \
	tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_node_session_conditional_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_session_conditional_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/node/system/system_alloc_test
TESTS += tests/unit/node/system/system_alloc_test
tests_unit_node_system_system_alloc_test_SOURCES = tests/unit/node/system/system_alloc_test.c tests/unit/node/system/system_rows.h \
	tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_node_system_system_alloc_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_system_system_alloc_test_LDFLAGS = $(AM_LDFLAGS) $(WRAP_ALLOC)
tests_unit_node_system_system_alloc_test_LDADD = $(NODE_LIBS) tests/lib/liballoc_fault.la $(CHECK_LIBS)
threaded_tests_more += \
	tests/unit/admin/admin_cluster_test \
	tests/unit/admin/admin_test \
	tests/unit/auth/audit_test \
	tests/unit/auth/grants_test \
	tests/unit/auth/roles_test \
	tests/unit/node/cluster/cluster_test \
	tests/unit/node/cluster/pools_test \
	tests/unit/node/open_test \
	tests/unit/node/os/dirlock_test \
	tests/unit/node/os/executor_test \
	tests/unit/node/os/posix_test \
	tests/unit/node/query/paging_test \
	tests/unit/node/query/tracing_test \
	tests/unit/node/session/conditional_test \
	tests/unit/node/session/counters_test \
	tests/unit/node/session/session_test \
	tests/unit/node/session/transaction_test \
	tests/unit/node/system/system_cluster_test \
	tests/unit/node/system/system_test

check_PROGRAMS += tests/unit/node/cluster/read_admission_test
TESTS += tests/unit/node/cluster/read_admission_test
tests_unit_node_cluster_read_admission_test_SOURCES = tests/unit/node/cluster/read_admission_test.c
tests_unit_node_cluster_read_admission_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_node_cluster_read_admission_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/backup/snapshots_test
TESTS += tests/unit/backup/snapshots_test
tests_unit_backup_snapshots_test_SOURCES = tests/unit/backup/snapshots_test.c tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_backup_snapshots_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_backup_snapshots_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/backup/load_test
TESTS += tests/unit/backup/load_test
tests_unit_backup_load_test_SOURCES = tests/unit/backup/load_test.c tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_backup_load_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_backup_load_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)
