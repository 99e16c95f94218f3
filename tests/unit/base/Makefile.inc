# The unit tests of base/.
c_tests += \
	tests/unit/base/assert_locked_test \
	tests/unit/base/budget_test \
	tests/unit/base/bytes_test \
	tests/unit/base/compress_test \
	tests/unit/base/container/container_test \
	tests/unit/base/err_test \
	tests/unit/base/json_test \
	tests/unit/base/log_test \
	tests/unit/base/redact_test
script_tests += tests/unit/base/gdb/gdb_test

# The test of the pretty-printers in base/gdb.py inspects this program.
script_programs += tests/unit/base/gdb/gdb_program
tests/%/gdb_program.o: CFLAGS += -O0 -g
