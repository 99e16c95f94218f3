# tests/unit/server: the native protocol server and the HTTP API
check_PROGRAMS += tests/unit/server/http/cql_test
TESTS += tests/unit/server/http/cql_test
tests_unit_server_http_cql_test_SOURCES = tests/unit/server/http/cql_test.c tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_server_http_cql_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_server_http_cql_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/server/http/routes_test
TESTS += tests/unit/server/http/routes_test
tests_unit_server_http_routes_test_SOURCES = tests/unit/server/http/routes_test.c
tests_unit_server_http_routes_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_server_http_routes_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/server/native/native_events_test
TESTS += tests/unit/server/native/native_events_test
tests_unit_server_native_native_events_test_SOURCES = tests/unit/server/native/native_events_test.c tests/unit/server/native/native_client.c \
	tests/unit/server/native/native_client.h tests/unit/node/system/system_cluster.c tests/unit/node/system/system_cluster.h tests/unit/node/system/system_rows.c \
	tests/unit/node/system/system_rows.h tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_server_native_native_events_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_server_native_native_events_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/server/native/native_limits_test
TESTS += tests/unit/server/native/native_limits_test
tests_unit_server_native_native_limits_test_SOURCES = tests/unit/server/native/native_limits_test.c tests/unit/server/native/native_client.c \
	tests/unit/server/native/native_client.h tests/unit/node/system/system_cluster.c tests/unit/node/system/system_cluster.h tests/unit/node/system/system_rows.c \
	tests/unit/node/system/system_rows.h tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_server_native_native_limits_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_server_native_native_limits_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/server/native/native_end_test
TESTS += tests/unit/server/native/native_end_test
tests_unit_server_native_native_end_test_SOURCES = tests/unit/server/native/native_end_test.c tests/unit/server/native/native_client.c tests/unit/server/native/native_client.h \
	tests/unit/node/system/system_cluster.c tests/unit/node/system/system_cluster.h tests/unit/node/system/system_rows.c tests/unit/node/system/system_rows.h \
	tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_server_native_native_end_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_server_native_native_end_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/server/native/native_test
TESTS += tests/unit/server/native/native_test
tests_unit_server_native_native_test_SOURCES = tests/unit/server/native/native_test.c tests/unit/server/native/native_client.c tests/unit/server/native/native_client.h \
	tests/unit/node/system/system_cluster.c tests/unit/node/system/system_cluster.h tests/unit/node/system/system_rows.c tests/unit/node/system/system_rows.h \
	tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_server_native_native_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_server_native_native_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)

threaded_tests_more += \
	tests/unit/server/native/native_end_test \
	tests/unit/server/native/native_events_test \
	tests/unit/server/native/native_limits_test \
	tests/unit/server/native/native_test
