# tests/sql: tests that load the real extension into the system's SQLite.
c_tests += \
	tests/sql/api_test \
	tests/sql/differential \
	tests/sql/sql_test
threaded_tests += tests/sql/api_test
sanitized_tests_more += \
	tests/sql/api_test \
	tests/sql/differential \
	tests/sql/sql_test
EXTRA_DIST += \
	tests/sql/cases \
	tests/sql/conformance \
	tests/sql/documentation.cql \
	tests/sql/fuzz \
	tests/sql/host \
	tests/sql/hosts \
	tests/sql/live

tests_sql_differential_SOURCES = \
	tests/sql/differential.c \
	tests/sql/differential.h \
	tests/sql/differential_query.c \
	tests/sql/differential_run.c \
	tests/sql/differential_values.c
sql_programs = $(filter tests/sql/%,$(c_tests))
$(sql_programs): | ringlet.so
CLEANFILES += tests/sql/go-host tests/sql/jdbc-host/*.class
