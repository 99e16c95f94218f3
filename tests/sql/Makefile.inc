# tests/sql: tests that load the real extension into the system's SQLite.
check_PROGRAMS += tests/sql/api_test tests/sql/differential tests/sql/sql_test
TESTS += tests/sql/api_test tests/sql/differential tests/sql/sql_test
tests_sql_api_test_SOURCES = tests/sql/api_test.c
tests_sql_api_test_CPPFLAGS = $(AM_CPPFLAGS) $(SQLITE_CFLAGS)
tests_sql_api_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_sql_api_test_LDADD = libmodel.la libbase.la $(SQLITE_LIBS) $(CHECK_LIBS) -ldl
tests_sql_api_test_DEPENDENCIES = libmodel.la libbase.la ringlet.so
tests_sql_differential_SOURCES = tests/sql/differential.c tests/sql/differential.h tests/sql/differential_query.c \
	tests/sql/differential_run.c tests/sql/differential_values.c
tests_sql_differential_CPPFLAGS = $(AM_CPPFLAGS) $(SQLITE_CFLAGS)
tests_sql_differential_LDADD = libmodel.la libbase.la $(SQLITE_LIBS)
tests_sql_differential_DEPENDENCIES = libmodel.la libbase.la ringlet.so
tests_sql_sql_test_SOURCES = tests/sql/sql_test.c
tests_sql_sql_test_CPPFLAGS = $(AM_CPPFLAGS) $(SQLITE_CFLAGS) -DSRCDIR='"$(abs_top_srcdir)"'
tests_sql_sql_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_sql_sql_test_LDADD = libmodel.la libbase.la $(SQLITE_LIBS) $(CHECK_LIBS)
tests_sql_sql_test_DEPENDENCIES = libmodel.la libbase.la ringlet.so
EXTRA_DIST += \
	tests/sql/cases \
	tests/sql/conformance \
	tests/sql/documentation \
	tests/sql/documentation.cql \
	tests/sql/fuzz \
	tests/sql/host \
	tests/sql/hosts \
	tests/sql/live
sanitized_tests_more += tests/sql/api_test tests/sql/differential tests/sql/sql_test
threaded_tests_more += tests/sql/api_test
