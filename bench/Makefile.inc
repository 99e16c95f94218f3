# bench/: side-by-side benchmarks. Not part of make or make check: `make bench`.
EXTRA_DIST += bench/README.md bench/ForeignBench.java bench/app_workloads bench/authorization bench/backupbench bench/bulk bench/caches bench/cassandra.sh bench/cdcbench bench/cluster_workloads bench/concurrent_writers bench/compare_transactions bench/conditions bench/cql_scans bench/dataframes bench/django_page bench/expiry bench/firstrow bench/foreignbench bench/healing bench/idle_connections bench/indexbench bench/joinbench bench/local_cluster.py bench/memory bench/neighbourbench bench/push bench/readybench bench/repair bench/replicated_sql bench/replicated_sql.go bench/report bench/requirements.txt bench/results bench/restbench bench/rowpath bench/rowpath_hook.c bench/slowdisk bench/slowdisk_hook.c bench/vectors bench/workloads
BENCHES = bench/clusterbench bench/driverbench bench/kvbench bench/movebench bench/netbench bench/ringbench bench/rowbench bench/sharebench bench/sst_bench bench/startbench bench/storebench bench/strategybench bench/typebench bench/vtabbench bench/widebench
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
bench_movebench_SOURCES = bench/movebench.c
bench_movebench_LDADD = libring.la libmodel.la libbase.la
bench_driverbench_SOURCES = bench/driverbench.c
bench_driverbench_LDADD = $(NODE_LIBS)
bench_ringbench_SOURCES = bench/ringbench.c
bench_ringbench_LDADD = libring.la libmodel.la libbase.la
bench_netbench_SOURCES = bench/netbench.c
bench_netbench_LDADD = libnet.la libmodel.la libbase.la
bench_rowbench_SOURCES = bench/rowbench.c
bench_rowbench_LDADD = libmodel.la libbase.la
bench_sharebench_SOURCES = bench/bench_sql.h bench/sharebench.c
bench_sharebench_LDADD = $(SQLITE_LIBS)
bench_startbench_SOURCES = bench/bench_sql.h bench/startbench.c
bench_startbench_LDADD = $(SQLITE_LIBS)
bench_typebench_SOURCES = bench/typebench.c
bench_typebench_LDADD = libmodel.la libbase.la
bench_vtabbench_SOURCES = bench/bench_sql.h bench/vtabbench.c
bench_vtabbench_LDADD = $(SQLITE_LIBS)
bench_widebench_SOURCES = bench/bench_sql.h bench/widebench.c
bench_widebench_LDADD = $(SQLITE_LIBS)
bench_sst_bench_SOURCES = bench/sst_bench.c
bench_sst_bench_LDADD = $(NODE_LIBS)
bench_storebench_SOURCES = bench/storebench.c
bench_storebench_LDADD = $(NODE_LIBS)
bench_strategybench_SOURCES = bench/strategybench.c
bench_strategybench_LDADD = $(NODE_LIBS)
