# tests/upgrade: rolling upgrades from older versions to this one
slow_script_tests += tests/upgrade/run
EXTRA_DIST += \
	tests/upgrade/fixtures \
	tests/upgrade/releases
