# The unit tests of features/driver/.
c_tests += \
	tests/unit/features/driver/cluster_test \
	tests/unit/features/driver/server_error_test \
	tests/unit/features/driver/token_map_test
