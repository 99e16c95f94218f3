# The unit tests of cli/.
c_tests += \
	tests/unit/cli/log_test \
	tests/unit/cli/stress/stress_test \
	tests/unit/cli/text/format_test \
	tests/unit/cli/text/statement_test
