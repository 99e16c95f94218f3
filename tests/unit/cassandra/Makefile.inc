# The unit tests of cassandra/.
c_tests += \
	tests/unit/cassandra/cluster_test \
	tests/unit/cassandra/server_error_test \
	tests/unit/cassandra/token_map_test
