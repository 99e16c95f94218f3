# The unit tests of ring/.
c_tests += \
	tests/unit/ring/allocate_test \
	tests/unit/ring/memory_test \
	tests/unit/ring/moves_test \
	tests/unit/ring/placement_test \
	tests/unit/ring/ring_test \
	tests/unit/ring/state_test
test_helpers += tests/unit/ring/cluster_lib.h
