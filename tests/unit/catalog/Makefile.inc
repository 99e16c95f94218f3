# tests/unit/catalog: one Check program (or a few)
check_PROGRAMS += tests/unit/catalog/catalog_test
TESTS += tests/unit/catalog/catalog_test
tests_unit_catalog_catalog_test_SOURCES = tests/unit/catalog/catalog_test.c
tests_unit_catalog_catalog_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_catalog_catalog_test_LDADD = tests/lib/libfixture.la libcatalog.la libmodel.la libbase.la $(CHECK_LIBS)
threaded_tests_more += tests/unit/catalog/catalog_test

check_PROGRAMS += tests/unit/catalog/lmdb_file_test
TESTS += tests/unit/catalog/lmdb_file_test
tests_unit_catalog_lmdb_file_test_SOURCES = tests/unit/catalog/lmdb_file_test.c
tests_unit_catalog_lmdb_file_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_catalog_lmdb_file_test_LDADD = tests/lib/libsim.la libcatalog.la libmodel.la libbase.la $(CHECK_LIBS)
