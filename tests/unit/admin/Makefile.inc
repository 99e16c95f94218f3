# tests/unit/admin: the offline tools
check_PROGRAMS += tests/unit/admin/tools_test
TESTS += tests/unit/admin/tools_test
tests_unit_admin_tools_test_SOURCES = tests/unit/admin/tools_test.c tests/unit/node/node_fixture.c tests/unit/node/node_fixture.h
tests_unit_admin_tools_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_admin_tools_test_LDADD = liboffline.la librepository.la $(NODE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/backup/backup_test
TESTS += tests/unit/backup/backup_test
tests_unit_backup_backup_test_SOURCES = tests/unit/backup/backup_test.c
tests_unit_backup_backup_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_backup_backup_test_LDADD = liboffline.la librepository.la $(NODE_LIBS) $(CHECK_LIBS)

threaded_tests_more += \
	tests/unit/backup/backup_test \
	tests/unit/admin/tools_test
