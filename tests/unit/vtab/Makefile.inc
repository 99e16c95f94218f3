# The unit tests of vtab/.
c_tests += tests/unit/vtab/define_test
