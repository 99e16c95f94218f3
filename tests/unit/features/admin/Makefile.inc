# The unit tests of features/admin/.
c_tests += \
	tests/unit/features/admin/admin_cluster_test \
	tests/unit/features/admin/admin_test \
	tests/unit/features/admin/tools_test
threaded_tests += \
	tests/unit/features/admin/admin_cluster_test \
	tests/unit/features/admin/admin_test \
	tests/unit/features/admin/tools_test
