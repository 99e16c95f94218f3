# The unit tests of features/cdc/.
c_tests += tests/unit/features/cdc/merge_test
