# The unit tests of bindings/c/.
c_tests += tests/unit/bindings/c/export_test
c_tests += tests/unit/bindings/c/import_test
