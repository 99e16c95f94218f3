# The unit tests of arrow/.
c_tests += tests/unit/arrow/export_test
