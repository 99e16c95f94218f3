# The unit tests of lsm/catalog/.
c_tests += \
	tests/unit/lsm/catalog/catalog_test \
	tests/unit/lsm/catalog/lmdb_file_test
threaded_tests += tests/unit/lsm/catalog/catalog_test
