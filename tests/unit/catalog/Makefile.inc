# The unit tests of catalog/.
c_tests += \
	tests/unit/catalog/catalog_test \
	tests/unit/catalog/lmdb_file_test
threaded_tests += tests/unit/catalog/catalog_test
