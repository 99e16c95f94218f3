# The unit tests of features/backup/.
c_tests += \
	tests/unit/features/backup/backup_test \
	tests/unit/features/backup/gains_test \
	tests/unit/features/backup/load_test \
	tests/unit/features/backup/snapshots_test
threaded_tests += tests/unit/features/backup/backup_test
