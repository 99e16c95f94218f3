# The unit tests of admin/.
c_tests += \
	tests/unit/admin/admin_cluster_test \
	tests/unit/admin/admin_test \
	tests/unit/admin/tools_test
threaded_tests += \
	tests/unit/admin/admin_cluster_test \
	tests/unit/admin/admin_test \
	tests/unit/admin/tools_test
