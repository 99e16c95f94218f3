# tests/unit/lsm: one Check program (or a few)
check_PROGRAMS += tests/unit/lsm/sstable/sst_test
TESTS += tests/unit/lsm/sstable/sst_test
tests_unit_lsm_sstable_sst_test_SOURCES = tests/unit/lsm/sstable/sst_test.c tests/unit/lsm/sstable/sst_lib.c tests/unit/lsm/sstable/sst_lib.h
tests_unit_lsm_sstable_sst_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_sstable_sst_test_LDADD = liblsm.la tests/lib/libsim.la libbase.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/lsm/compaction/size_tiered_test
TESTS += tests/unit/lsm/compaction/size_tiered_test
tests_unit_lsm_compaction_size_tiered_test_SOURCES = tests/unit/lsm/compaction/size_tiered_test.c
tests_unit_lsm_compaction_size_tiered_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_compaction_size_tiered_test_LDADD = liblsm.la libbase.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/lsm/overwrite_test
TESTS += tests/unit/lsm/overwrite_test
tests_unit_lsm_overwrite_test_SOURCES = tests/unit/lsm/overwrite_test.c
tests_unit_lsm_overwrite_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_overwrite_test_LDADD = liblsm.la tests/lib/libsim.la libbase.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/lsm/sstable/bloom_test
slow_tests += tests/unit/lsm/sstable/bloom_test
sanitized_tests_more += tests/unit/lsm/sstable/bloom_test
tests_unit_lsm_sstable_bloom_test_SOURCES = tests/unit/lsm/sstable/bloom_test.c
tests_unit_lsm_sstable_bloom_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_sstable_bloom_test_LDADD = liblsm.la libbase.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/lsm/sstable/block_cache_test
TESTS += tests/unit/lsm/sstable/block_cache_test
tests_unit_lsm_sstable_block_cache_test_SOURCES = tests/unit/lsm/sstable/block_cache_test.c
tests_unit_lsm_sstable_block_cache_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_sstable_block_cache_test_LDADD = liblsm.la libbase.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/lsm/compaction/compaction_test
TESTS += tests/unit/lsm/compaction/compaction_test
tests_unit_lsm_compaction_compaction_test_SOURCES = tests/unit/lsm/compaction/compaction_test.c tests/unit/lsm/sstable/sst_lib.c tests/unit/lsm/sstable/sst_lib.h
tests_unit_lsm_compaction_compaction_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_compaction_compaction_test_LDADD = liblsm.la tests/lib/libsim.la libbase.la $(CHECK_LIBS)

check_PROGRAMS += tests/unit/lsm/memtable/memtable_test
slow_tests += tests/unit/lsm/memtable/memtable_test
sanitized_tests_more += tests/unit/lsm/memtable/memtable_test
tests_unit_lsm_memtable_memtable_test_SOURCES = tests/unit/lsm/memtable/memtable_test.c tests/unit/lsm/sstable/sst_lib.c
tests_unit_lsm_memtable_memtable_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_memtable_memtable_test_LDADD = liblsm.la tests/lib/libsim.la libbase.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/lsm/store_test
TESTS += tests/unit/lsm/store_test
tests_unit_lsm_store_test_SOURCES = tests/unit/lsm/store_test.c tests/unit/lsm/store_tables.c tests/unit/lsm/store_tables.h $(LSM_STORE_LIB)
tests_unit_lsm_store_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_store_test_LDADD = liblsm.la tests/lib/libsim.la libbase.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/lsm/repaired_test
TESTS += tests/unit/lsm/repaired_test
tests_unit_lsm_repaired_test_SOURCES = tests/unit/lsm/repaired_test.c tests/unit/lsm/store_tables.c tests/unit/lsm/store_tables.h $(LSM_STORE_LIB)
tests_unit_lsm_repaired_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_repaired_test_LDADD = liblsm.la tests/lib/libsim.la libbase.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/lsm/fence_test
TESTS += tests/unit/lsm/fence_test
tests_unit_lsm_fence_test_SOURCES = tests/unit/lsm/fence_test.c tests/unit/lsm/store_tables.c tests/unit/lsm/store_tables.h $(LSM_STORE_LIB)
tests_unit_lsm_fence_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_fence_test_LDADD = liblsm.la tests/lib/libsim.la libbase.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/lsm/store_faults_test
TESTS += tests/unit/lsm/store_faults_test
tests_unit_lsm_store_faults_test_SOURCES = tests/unit/lsm/store_faults_test.c tests/unit/lsm/store_tables.c tests/unit/lsm/store_tables.h $(LSM_STORE_LIB)
tests_unit_lsm_store_faults_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_store_faults_test_LDFLAGS = $(AM_LDFLAGS) $(WRAP_ALLOC)
tests_unit_lsm_store_faults_test_LDADD = liblsm.la tests/lib/libsim.la libbase.la tests/lib/liballoc_fault.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/lsm/sstable/sst_block_test
TESTS += tests/unit/lsm/sstable/sst_block_test
tests_unit_lsm_sstable_sst_block_test_SOURCES = tests/unit/lsm/sstable/sst_block_test.c tests/unit/lsm/sstable/sst_lib.c tests/unit/lsm/sstable/sst_lib.h
tests_unit_lsm_sstable_sst_block_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_sstable_sst_block_test_LDADD = liblsm.la tests/lib/libsim.la libbase.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/lsm/sstable/runs_test
slow_tests += tests/unit/lsm/sstable/runs_test
sanitized_tests_more += tests/unit/lsm/sstable/runs_test
tests_unit_lsm_sstable_runs_test_SOURCES = tests/unit/lsm/sstable/runs_test.c tests/unit/lsm/sstable/sst_lib.c tests/unit/lsm/sstable/sst_lib.h
tests_unit_lsm_sstable_runs_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_sstable_runs_test_LDADD = liblsm.la tests/lib/libsim.la libbase.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/lsm/transfer_test
TESTS += tests/unit/lsm/transfer_test
tests_unit_lsm_transfer_test_SOURCES = tests/unit/lsm/transfer_test.c tests/unit/lsm/store_tables.c tests/unit/lsm/store_tables.h $(LSM_STORE_LIB)
tests_unit_lsm_transfer_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_transfer_test_LDADD = liblsm.la tests/lib/libsim.la libbase.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/lsm/store_threads_test
TESTS += tests/unit/lsm/store_threads_test
tests_unit_lsm_store_threads_test_SOURCES = tests/unit/lsm/store_threads_test.c
tests_unit_lsm_store_threads_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_store_threads_test_LDADD = $(NODE_LIBS) $(CHECK_LIBS)
check_PROGRAMS += tests/unit/lsm/commitlog/commitlog_test
TESTS += tests/unit/lsm/commitlog/commitlog_test
tests_unit_lsm_commitlog_commitlog_test_SOURCES = tests/unit/lsm/commitlog/commitlog_test.c
tests_unit_lsm_commitlog_commitlog_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_commitlog_commitlog_test_LDADD = liblsm.la tests/lib/libsim.la libbase.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/lsm/manifest_test
TESTS += tests/unit/lsm/manifest_test
tests_unit_lsm_manifest_test_SOURCES = tests/unit/lsm/manifest_test.c
tests_unit_lsm_manifest_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_manifest_test_LDADD = liblsm.la tests/lib/libsim.la libbase.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/lsm/sstable/sst_alloc_test
TESTS += tests/unit/lsm/sstable/sst_alloc_test
tests_unit_lsm_sstable_sst_alloc_test_SOURCES = tests/unit/lsm/sstable/sst_alloc_test.c tests/unit/lsm/sstable/sst_lib.c tests/unit/lsm/sstable/sst_lib.h
tests_unit_lsm_sstable_sst_alloc_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_sstable_sst_alloc_test_LDFLAGS = $(AM_LDFLAGS) $(WRAP_ALLOC)
tests_unit_lsm_sstable_sst_alloc_test_LDADD = $(NODE_LIBS) tests/lib/liballoc_fault.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/lsm/index/index_threads_test
TESTS += tests/unit/lsm/index/index_threads_test
tests_unit_lsm_index_index_threads_test_SOURCES = tests/unit/lsm/index/index_threads_test.c
tests_unit_lsm_index_index_threads_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_index_index_threads_test_LDADD = tests/lib/libfixture.la $(NODE_LIBS) $(CHECK_LIBS)
threaded_tests_more += \
	tests/unit/lsm/sstable/block_cache_test \
	tests/unit/lsm/commitlog/commitlog_test \
	tests/unit/lsm/index/index_build_test \
	tests/unit/lsm/index/index_test \
	tests/unit/lsm/index/index_threads_test \
	tests/unit/lsm/memtable/memtable_test \
	tests/unit/lsm/sstable/sst_test \
	tests/unit/lsm/store_faults_test \
	tests/unit/lsm/store_test \
	tests/unit/lsm/store_threads_test
LSM_STORE_LIB = tests/unit/lsm/store_lib.c tests/unit/lsm/store_lib.h
LSM_INDEX_LIB = tests/unit/lsm/index/index_lib.c tests/unit/lsm/index/index_lib.h $(LSM_STORE_LIB)
check_PROGRAMS += tests/unit/lsm/index/index_build_test
TESTS += tests/unit/lsm/index/index_build_test
tests_unit_lsm_index_index_build_test_SOURCES = tests/unit/lsm/index/index_build_test.c $(LSM_INDEX_LIB)
tests_unit_lsm_index_index_build_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_index_index_build_test_LDADD = liblsm.la tests/lib/libsim.la tests/lib/libfixture.la libbase.la $(CHECK_LIBS)
check_PROGRAMS += tests/unit/lsm/index/index_test
TESTS += tests/unit/lsm/index/index_test
tests_unit_lsm_index_index_test_SOURCES = tests/unit/lsm/index/index_test.c $(LSM_INDEX_LIB)
tests_unit_lsm_index_index_test_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_lsm_index_index_test_LDADD = liblsm.la tests/lib/libsim.la tests/lib/libfixture.la libbase.la $(CHECK_LIBS)
