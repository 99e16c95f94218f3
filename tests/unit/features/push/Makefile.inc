# The unit tests of features/push/.
c_tests += tests/unit/features/push/batch_test
c_tests += tests/unit/features/push/dating_test
