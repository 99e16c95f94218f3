# bench/: side-by-side benchmarks. Not part of make or make check: `make bench`.
EXTRA_DIST += \
	bench/README.md \
	bench/aged_data.py \
	bench/app_workloads \
	bench/caches \
	bench/cassandra.sh \
	bench/cluster_workloads \
	bench/deletion_workloads \
	bench/cold_reads \
	bench/concurrent_writers \
	bench/compare_transactions \
	bench/conditions \
	bench/dataframes \
	bench/follow \
	bench/growth \
	bench/instructions \
	bench/joinbench \
	bench/joins \
	bench/live_migration \
	bench/local_cluster.py \
	bench/lossy_link \
	bench/memory \
	bench/neighbourbench \
	bench/bulk_workloads \
	bench/delayed_servers.py \
	bench/network_workloads \
	bench/overload_workloads \
	bench/new_process \
	bench/ordinary_tables \
	bench/push \
	bench/replicated_sql \
	bench/replicated_sql.go \
	bench/report \
	bench/requirements.txt \
	bench/results \
	bench/restbench \
	bench/size_drill \
	bench/vectors \
	bench/workloads
BENCHES = \
	bench/clusterbench \
	bench/kvbench \
	bench/netbench \
	bench/ringbench \
	bench/sharebench \
	bench/short_reads \
	bench/startbench
EXTRA_PROGRAMS += $(BENCHES)
bench: $(BENCHES)
.PHONY: bench
CLEANFILES += $(BENCHES)
bench_kvbench_CPPFLAGS = $(AM_CPPFLAGS)
bench_kvbench_SOURCES = \
	bench/engine.h \
	bench/engine_ringlet.c \
	bench/kvbench.c
bench_kvbench_LDADD = $(NODE_LIBS)
if ROCKSDB
bench_kvbench_SOURCES += bench/engine_rocksdb.c
bench_kvbench_CPPFLAGS += -DBENCH_ROCKSDB -isystem $(ROCKSDB_DIR)/include
bench_kvbench_LDFLAGS = $(AM_LDFLAGS) -L$(ROCKSDB_DIR)/lib -Wl,-rpath,$(ROCKSDB_DIR)/lib
bench_kvbench_LDADD += -lrocksdb
endif
bench_clusterbench_SOURCES = bench/clusterbench.c
bench_clusterbench_LDADD = $(NODE_LIBS)
bench_ringbench_SOURCES = bench/ringbench.c
bench_ringbench_LDADD = libring.la libmodel.la libbase.la
bench_netbench_SOURCES = bench/netbench.c
bench_netbench_LDADD = libnet.la libmodel.la libbase.la
bench_sharebench_SOURCES = bench/bench_sql.h bench/sharebench.c
bench_sharebench_LDADD = $(SQLITE_LIBS)
bench_short_reads_SOURCES = bench/short_reads.c
bench_short_reads_LDADD = $(SQLITE_LIBS) -lm
bench_startbench_SOURCES = bench/bench_sql.h bench/startbench.c
bench_startbench_LDADD = $(SQLITE_LIBS)
