# The unit tests of arrow/.
c_tests += tests/unit/arrow/export_test
c_tests += tests/unit/arrow/import_test
