# The unit tests of server/.
c_tests += \
	tests/unit/server/http/cql_test \
	tests/unit/server/http/history_test \
	tests/unit/server/http/routes_test \
	tests/unit/server/native/native_end_test \
	tests/unit/server/native/native_events_test \
	tests/unit/server/native/native_limits_test \
	tests/unit/server/native/native_test
test_helpers += \
	tests/unit/server/native/native_client.c \
	tests/unit/server/native/native_client.h
threaded_tests += \
	tests/unit/server/native/native_end_test \
	tests/unit/server/native/native_events_test \
	tests/unit/server/native/native_limits_test \
	tests/unit/server/native/native_test
