# tests/upgrade: rolling upgrades from older versions to this one
slow_script_tests += tests/upgrade/run
EXTRA_DIST += tests/upgrade/old_migrations
EXTRA_DIST += tests/upgrade/releases
