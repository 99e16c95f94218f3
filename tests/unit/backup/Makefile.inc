# The unit tests of backup/.
c_tests += \
	tests/unit/backup/backup_test \
	tests/unit/backup/load_test \
	tests/unit/backup/snapshots_test
threaded_tests += tests/unit/backup/backup_test
