# tests/models/: the models of consensus, which Spin checks.
extended_script_tests += tests/models/run
EXTRA_DIST += \
	tests/models/README.md \
	tests/models/checked.pml \
	tests/models/leader.pml \
	tests/models/partition.pml \
	tests/models/replicas.pml \
	tests/models/transaction.pml
