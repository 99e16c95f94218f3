# The unit tests of features/auth/.
c_tests += \
	tests/unit/features/auth/audit_test \
	tests/unit/features/auth/grants_test \
	tests/unit/features/auth/roles_test
threaded_tests += \
	tests/unit/features/auth/audit_test \
	tests/unit/features/auth/grants_test \
	tests/unit/features/auth/roles_test
