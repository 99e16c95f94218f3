# The unit tests of lsm/.
c_tests += \
	tests/unit/lsm/caches_test \
	tests/unit/lsm/cdc/changes_model_test \
	tests/unit/lsm/cdc/changes_test \
	tests/unit/lsm/commitlog/commitlog_test \
	tests/unit/lsm/compaction/compaction_test \
	tests/unit/lsm/compaction/planner_test \
	tests/unit/lsm/compaction/size_tiered_test \
	tests/unit/lsm/discard_test \
	tests/unit/lsm/expiry_test \
	tests/unit/lsm/fence_test \
	tests/unit/lsm/index/index_build_test \
	tests/unit/lsm/index/index_test \
	tests/unit/lsm/index/index_threads_test \
	tests/unit/lsm/index/nearest_test \
	tests/unit/lsm/index/range_test \
	tests/unit/lsm/index/shards_test \
	tests/unit/lsm/index/vector_file_test \
	tests/unit/lsm/load_test \
	tests/unit/lsm/manifest_test \
	tests/unit/lsm/overwrite_test \
	tests/unit/lsm/read_snapshot_test \
	tests/unit/lsm/repaired_test \
	tests/unit/lsm/shipping_test \
	tests/unit/lsm/skipping_test \
	tests/unit/lsm/snapshot_test \
	tests/unit/lsm/sstable/block_cache_test \
	tests/unit/lsm/sstable/outline_test \
	tests/unit/lsm/sstable/sst_alloc_test \
	tests/unit/lsm/sstable/sst_block_test \
	tests/unit/lsm/sstable/sst_columnar_test \
	tests/unit/lsm/sstable/sst_test \
	tests/unit/lsm/sstable/version1_test \
	tests/unit/lsm/sstable/sst_threads_test \
	tests/unit/lsm/store_faults_test \
	tests/unit/lsm/store_test \
	tests/unit/lsm/store_threads_test \
	tests/unit/lsm/incremental_test \
	tests/unit/lsm/strategies_test \
	tests/unit/lsm/transfer_test
slow_c_tests += \
	tests/unit/lsm/core/bloom_test \
	tests/unit/lsm/memtable/memtable_test \
	tests/unit/lsm/sstable/runs_test
test_helpers += \
	tests/unit/lsm/cdc/changes_lib.c \
	tests/unit/lsm/cdc/changes_lib.h \
	tests/unit/lsm/index/index_lib.c \
	tests/unit/lsm/index/index_lib.h \
	tests/unit/lsm/sstable/sst_lib.c \
	tests/unit/lsm/sstable/sst_lib.h \
	tests/unit/lsm/store_lib.c \
	tests/unit/lsm/store_lib.h \
	tests/unit/lsm/store_tables.c \
	tests/unit/lsm/store_tables.h
threaded_tests += \
	tests/unit/lsm/commitlog/commitlog_test \
	tests/unit/lsm/index/index_threads_test \
	tests/unit/lsm/memtable/memtable_test \
	tests/unit/lsm/sstable/block_cache_test \
	tests/unit/lsm/sstable/sst_threads_test \
	tests/unit/lsm/store_threads_test
