# The unit tests of push/.
c_tests += tests/unit/push/batch_test
c_tests += tests/unit/push/dating_test
