# The unit tests of auth/.
c_tests += \
	tests/unit/auth/audit_test \
	tests/unit/auth/grants_test \
	tests/unit/auth/roles_test
threaded_tests += \
	tests/unit/auth/audit_test \
	tests/unit/auth/grants_test \
	tests/unit/auth/roles_test
