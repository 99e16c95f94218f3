# The unit tests of cdc/.
c_tests += tests/unit/cdc/merge_test
