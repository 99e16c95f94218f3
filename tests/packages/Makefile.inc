# tests/packages/: installs and uses the packages that packaging/ builds. runtests has a step for each.
EXTRA_DIST += \
	tests/packages/arm64 \
	tests/packages/boot \
	tests/packages/backup_alerts.yml \
	tests/packages/cassandra_metrics \
	tests/packages/clean_root.sh \
	tests/packages/common.sh \
	tests/packages/container \
	tests/packages/debian \
	tests/packages/debian13 \
	tests/packages/monitoring \
	tests/packages/npm \
	tests/packages/npm_test.js \
	tests/packages/pip_install \
	tests/packages/python \
	tests/packages/python_tests/test_cluster.py \
	tests/packages/python_tests/test_hosts.py \
	tests/packages/readme \
	tests/packages/request_alerts.yml \
	tests/packages/trouble_alerts.yml \
	tests/packages/requirements.txt
