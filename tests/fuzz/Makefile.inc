# tests/fuzz

# Rows and mutations (base/). `make check` replays the corpus; --enable-fuzzers builds the libFuzzer targets.
check_PROGRAMS += tests/fuzz/fuzz_row_replay
TESTS += tests/fuzz/fuzz_row_replay
tests_fuzz_fuzz_row_replay_SOURCES = tests/fuzz/fuzz_row.c tests/fuzz/replay.c
tests_fuzz_fuzz_row_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/row"'
tests_fuzz_fuzz_row_replay_LDADD = libmodel.la libbase.la
if FUZZERS
noinst_PROGRAMS += tests/fuzz/fuzz_row
tests_fuzz_fuzz_row_SOURCES = tests/fuzz/fuzz_row.c
tests_fuzz_fuzz_row_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
tests_fuzz_fuzz_row_LDADD = libmodel.la libbase.la
endif
EXTRA_DIST += tests/fuzz/corpus/row

# Columnar blocks (base/).
check_PROGRAMS += tests/fuzz/fuzz_columnar_replay
TESTS += tests/fuzz/fuzz_columnar_replay
tests_fuzz_fuzz_columnar_replay_SOURCES = tests/fuzz/fuzz_columnar.c tests/fuzz/replay.c
tests_fuzz_fuzz_columnar_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/columnar"'
tests_fuzz_fuzz_columnar_replay_LDADD = libmodel.la libbase.la
if FUZZERS
noinst_PROGRAMS += tests/fuzz/fuzz_columnar
tests_fuzz_fuzz_columnar_SOURCES = tests/fuzz/fuzz_columnar.c
tests_fuzz_fuzz_columnar_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
tests_fuzz_fuzz_columnar_LDADD = libmodel.la libbase.la
endif
EXTRA_DIST += tests/fuzz/corpus/columnar

# Types, values, keys, JSON (base/).
check_PROGRAMS += tests/fuzz/fuzz_type_replay
TESTS += tests/fuzz/fuzz_type_replay
tests_fuzz_fuzz_type_replay_SOURCES = tests/fuzz/fuzz_type.c tests/fuzz/replay.c
tests_fuzz_fuzz_type_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/type"'
tests_fuzz_fuzz_type_replay_LDADD = libmodel.la libbase.la
if FUZZERS
noinst_PROGRAMS += tests/fuzz/fuzz_type
tests_fuzz_fuzz_type_SOURCES = tests/fuzz/fuzz_type.c
tests_fuzz_fuzz_type_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
tests_fuzz_fuzz_type_LDADD = libmodel.la libbase.la
endif
EXTRA_DIST += tests/fuzz/corpus/type

# CQL: text to schema and back.
check_PROGRAMS += tests/fuzz/fuzz_cql_replay
TESTS += tests/fuzz/fuzz_cql_replay
tests_fuzz_fuzz_cql_replay_SOURCES = tests/fuzz/fuzz_cql.c tests/fuzz/replay.c
tests_fuzz_fuzz_cql_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/cql"'
tests_fuzz_fuzz_cql_replay_LDADD = libcql.la libmodel.la libbase.la
if FUZZERS
noinst_PROGRAMS += tests/fuzz/fuzz_cql
tests_fuzz_fuzz_cql_SOURCES = tests/fuzz/fuzz_cql.c
tests_fuzz_fuzz_cql_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
tests_fuzz_fuzz_cql_LDADD = libcql.la libmodel.la libbase.la
endif
EXTRA_DIST += tests/fuzz/corpus/cql

# CQL: parsing and semantic analysis of statements.
check_PROGRAMS += tests/fuzz/fuzz_statement_replay
TESTS += tests/fuzz/fuzz_statement_replay
tests_fuzz_fuzz_statement_replay_SOURCES = tests/fuzz/fuzz_statement.c tests/fuzz/replay.c
tests_fuzz_fuzz_statement_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/statement"'
tests_fuzz_fuzz_statement_replay_LDADD = libcql.la libmodel.la libbase.la
if FUZZERS
noinst_PROGRAMS += tests/fuzz/fuzz_statement
tests_fuzz_fuzz_statement_SOURCES = tests/fuzz/fuzz_statement.c
tests_fuzz_fuzz_statement_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
tests_fuzz_fuzz_statement_LDADD = libcql.la libmodel.la libbase.la
endif
EXTRA_DIST += tests/fuzz/corpus/statement

# The native protocol's codec (cql/).
check_PROGRAMS += tests/fuzz/fuzz_wire_replay
TESTS += tests/fuzz/fuzz_wire_replay
tests_fuzz_fuzz_wire_replay_SOURCES = tests/fuzz/fuzz_wire.c tests/fuzz/replay.c
tests_fuzz_fuzz_wire_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/wire"'
tests_fuzz_fuzz_wire_replay_LDADD = libcql.la libmodel.la libbase.la
if FUZZERS
noinst_PROGRAMS += tests/fuzz/fuzz_wire
tests_fuzz_fuzz_wire_SOURCES = tests/fuzz/fuzz_wire.c
tests_fuzz_fuzz_wire_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
tests_fuzz_fuzz_wire_LDADD = libcql.la libmodel.la libbase.la
endif
EXTRA_DIST += tests/fuzz/corpus/wire

# Cluster metadata that a server returns (cassandra/driver/).
check_PROGRAMS += tests/fuzz/fuzz_answers_replay
TESTS += tests/fuzz/fuzz_answers_replay
tests_fuzz_fuzz_answers_replay_SOURCES = tests/fuzz/fuzz_answers.c tests/fuzz/replay.c
tests_fuzz_fuzz_answers_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/answers"'
tests_fuzz_fuzz_answers_replay_LDADD = libcassandra.la libcql.la libnet.la libmodel.la libbase.la
if FUZZERS
noinst_PROGRAMS += tests/fuzz/fuzz_answers
tests_fuzz_fuzz_answers_SOURCES = tests/fuzz/fuzz_answers.c
tests_fuzz_fuzz_answers_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
tests_fuzz_fuzz_answers_LDADD = libcassandra.la libcql.la libnet.la libmodel.la libbase.la
endif
EXTRA_DIST += tests/fuzz/corpus/answers

# Each type's literals and bound values, and selectors (cql/). The row is the target's own.
check_PROGRAMS += tests/fuzz/fuzz_literal_replay
TESTS += tests/fuzz/fuzz_literal_replay
tests_fuzz_fuzz_literal_replay_SOURCES = tests/fuzz/fuzz_literal.c tests/fuzz/replay.c tests/unit/cql/function/literal_lib.h
tests_fuzz_fuzz_literal_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/literal"'
tests_fuzz_fuzz_literal_replay_LDFLAGS = $(AM_LDFLAGS) $(EXPR_ROW)
tests_fuzz_fuzz_literal_replay_LDADD = libcql.la libmodel.la libbase.la
if FUZZERS
noinst_PROGRAMS += tests/fuzz/fuzz_literal
tests_fuzz_fuzz_literal_SOURCES = tests/fuzz/fuzz_literal.c
tests_fuzz_fuzz_literal_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer $(EXPR_ROW)
tests_fuzz_fuzz_literal_LDADD = libcql.la libmodel.la libbase.la
endif
EXTRA_DIST += tests/fuzz/corpus/literal

# Snapshots of the ring and topology changes (ring/).
check_PROGRAMS += tests/fuzz/fuzz_ring_replay
TESTS += tests/fuzz/fuzz_ring_replay
tests_fuzz_fuzz_ring_replay_SOURCES = tests/fuzz/fuzz_ring.c tests/fuzz/replay.c
tests_fuzz_fuzz_ring_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/ring"'
tests_fuzz_fuzz_ring_replay_LDADD = libring.la libmodel.la libbase.la
if FUZZERS
noinst_PROGRAMS += tests/fuzz/fuzz_ring
tests_fuzz_fuzz_ring_SOURCES = tests/fuzz/fuzz_ring.c
tests_fuzz_fuzz_ring_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
tests_fuzz_fuzz_ring_LDADD = libring.la libmodel.la libbase.la
endif
EXTRA_DIST += tests/fuzz/corpus/ring

# Pages and read commands of peers (replication/).
check_PROGRAMS += tests/fuzz/fuzz_page_replay
TESTS += tests/fuzz/fuzz_page_replay
tests_fuzz_fuzz_page_replay_SOURCES = tests/fuzz/fuzz_page.c tests/fuzz/replay.c
tests_fuzz_fuzz_page_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/page"'
tests_fuzz_fuzz_page_replay_LDADD = libmodel.la libbase.la
if FUZZERS
noinst_PROGRAMS += tests/fuzz/fuzz_page
tests_fuzz_fuzz_page_SOURCES = tests/fuzz/fuzz_page.c
tests_fuzz_fuzz_page_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
tests_fuzz_fuzz_page_LDADD = libmodel.la libbase.la
endif
EXTRA_DIST += tests/fuzz/corpus/page

# Internode messages (replication/).
check_PROGRAMS += tests/fuzz/fuzz_messages_replay
TESTS += tests/fuzz/fuzz_messages_replay
tests_fuzz_fuzz_messages_replay_SOURCES = tests/fuzz/fuzz_messages.c tests/fuzz/replay.c
tests_fuzz_fuzz_messages_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/messages"'
tests_fuzz_fuzz_messages_replay_LDADD = $(CLUSTER_LIBS)
if FUZZERS
noinst_PROGRAMS += tests/fuzz/fuzz_messages
tests_fuzz_fuzz_messages_SOURCES = tests/fuzz/fuzz_messages.c
tests_fuzz_fuzz_messages_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
tests_fuzz_fuzz_messages_LDADD = $(CLUSTER_LIBS)
endif
EXTRA_DIST += tests/fuzz/corpus/messages

# The store's file formats (lsm/). Checksums are off, so that mutated input reaches the parsers.
CHECKSUM_OFF = -Wl,--wrap=base_checksum -Wl,--wrap=base_checksum_seeded
check_LTLIBRARIES += tests/fuzz/libchecksum_off.la
tests_fuzz_libchecksum_off_la_SOURCES = tests/fuzz/checksum_off.c tests/fuzz/fuzz_lib.h
FUZZ_STORE_LIBS = tests/lib/libsim.la liblsm.la tests/fuzz/libchecksum_off.la libmodel.la libbase.la
check_PROGRAMS += tests/fuzz/fuzz_commitlog_replay tests/fuzz/fuzz_manifest_replay tests/fuzz/fuzz_sstable_replay
TESTS += tests/fuzz/fuzz_commitlog_replay tests/fuzz/fuzz_manifest_replay tests/fuzz/fuzz_sstable_replay
tests_fuzz_fuzz_commitlog_replay_SOURCES = tests/fuzz/fuzz_commitlog.c tests/fuzz/replay.c
tests_fuzz_fuzz_commitlog_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/commitlog"'
tests_fuzz_fuzz_commitlog_replay_LDFLAGS = $(AM_LDFLAGS) $(CHECKSUM_OFF)
tests_fuzz_fuzz_commitlog_replay_LDADD = $(FUZZ_STORE_LIBS)
tests_fuzz_fuzz_manifest_replay_SOURCES = tests/fuzz/fuzz_manifest.c tests/fuzz/replay.c
tests_fuzz_fuzz_manifest_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/manifest"'
tests_fuzz_fuzz_manifest_replay_LDFLAGS = $(AM_LDFLAGS) $(CHECKSUM_OFF)
tests_fuzz_fuzz_manifest_replay_LDADD = $(FUZZ_STORE_LIBS)
tests_fuzz_fuzz_sstable_replay_SOURCES = tests/fuzz/fuzz_sstable.c tests/fuzz/replay.c
tests_fuzz_fuzz_sstable_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/sstable"'
tests_fuzz_fuzz_sstable_replay_LDFLAGS = $(AM_LDFLAGS) $(CHECKSUM_OFF)
tests_fuzz_fuzz_sstable_replay_LDADD = $(FUZZ_STORE_LIBS)
if FUZZERS
check_PROGRAMS += tests/fuzz/fuzz_commitlog tests/fuzz/fuzz_manifest tests/fuzz/fuzz_sstable
tests_fuzz_fuzz_commitlog_SOURCES = tests/fuzz/fuzz_commitlog.c
tests_fuzz_fuzz_commitlog_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer $(CHECKSUM_OFF)
tests_fuzz_fuzz_commitlog_LDADD = $(FUZZ_STORE_LIBS)
tests_fuzz_fuzz_manifest_SOURCES = tests/fuzz/fuzz_manifest.c
tests_fuzz_fuzz_manifest_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer $(CHECKSUM_OFF)
tests_fuzz_fuzz_manifest_LDADD = $(FUZZ_STORE_LIBS)
tests_fuzz_fuzz_sstable_SOURCES = tests/fuzz/fuzz_sstable.c
tests_fuzz_fuzz_sstable_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer $(CHECKSUM_OFF)
tests_fuzz_fuzz_sstable_LDADD = $(FUZZ_STORE_LIBS)
endif
check_PROGRAMS += tests/fuzz/fuzz_change_log_replay
TESTS += tests/fuzz/fuzz_change_log_replay
tests_fuzz_fuzz_change_log_replay_SOURCES = tests/fuzz/fuzz_change_log.c tests/fuzz/replay.c
tests_fuzz_fuzz_change_log_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/change_log"'
tests_fuzz_fuzz_change_log_replay_LDFLAGS = $(AM_LDFLAGS) $(CHECKSUM_OFF)
tests_fuzz_fuzz_change_log_replay_LDADD = $(FUZZ_STORE_LIBS)
if FUZZERS
check_PROGRAMS += tests/fuzz/fuzz_change_log
tests_fuzz_fuzz_change_log_SOURCES = tests/fuzz/fuzz_change_log.c
tests_fuzz_fuzz_change_log_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer $(CHECKSUM_OFF)
tests_fuzz_fuzz_change_log_LDADD = $(FUZZ_STORE_LIBS)
endif
EXTRA_DIST += tests/fuzz/corpus/change_log
# Regenerates their corpora after a format change. Not part of make or make check.
EXTRA_PROGRAMS += tests/fuzz/seeds
CLEANFILES += tests/fuzz/seeds
tests_fuzz_seeds_SOURCES = tests/fuzz/seeds.c tests/unit/lsm/sstable/sst_lib.c tests/unit/model/page/read_lib.c tests/unit/model/row/row_lib.c
tests_fuzz_seeds_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_fuzz_seeds_LDFLAGS = $(AM_LDFLAGS) $(CHECKSUM_OFF)
tests_fuzz_seeds_LDADD = libcql.la libnet.la libring.la $(FUZZ_STORE_LIBS) $(CHECK_LIBS)
EXTRA_DIST += tests/fuzz/fuzz_inspect.h tests/fuzz/corpus/commitlog tests/fuzz/corpus/manifest tests/fuzz/corpus/sstable tests/fuzz/run

# The manifests of backups (admin/offline/). Checksums are off.
FUZZ_BACKUP_LIBS = liboffline.la librepository.la tests/fuzz/libchecksum_off.la $(NODE_LIBS)
check_PROGRAMS += tests/fuzz/fuzz_backup_replay
TESTS += tests/fuzz/fuzz_backup_replay
tests_fuzz_fuzz_backup_replay_SOURCES = tests/fuzz/fuzz_backup.c tests/fuzz/replay.c
tests_fuzz_fuzz_backup_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/backup"'
tests_fuzz_fuzz_backup_replay_LDFLAGS = $(AM_LDFLAGS) $(CHECKSUM_OFF)
tests_fuzz_fuzz_backup_replay_LDADD = $(FUZZ_BACKUP_LIBS)
if FUZZERS
check_PROGRAMS += tests/fuzz/fuzz_backup
tests_fuzz_fuzz_backup_SOURCES = tests/fuzz/fuzz_backup.c
tests_fuzz_fuzz_backup_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer $(CHECKSUM_OFF)
tests_fuzz_fuzz_backup_LDADD = $(FUZZ_BACKUP_LIBS)
endif
EXTRA_DIST += tests/fuzz/corpus/backup

# The schema file and the manifest of a snapshot (node/). Checksums are off.
FUZZ_SNAPSHOT_LIBS = tests/lib/libsim.la tests/fuzz/libchecksum_off.la $(NODE_LIBS)
check_PROGRAMS += tests/fuzz/fuzz_snapshot_replay
TESTS += tests/fuzz/fuzz_snapshot_replay
tests_fuzz_fuzz_snapshot_replay_SOURCES = tests/fuzz/fuzz_snapshot.c tests/fuzz/replay.c
tests_fuzz_fuzz_snapshot_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/snapshot"'
tests_fuzz_fuzz_snapshot_replay_LDFLAGS = $(AM_LDFLAGS) $(CHECKSUM_OFF)
tests_fuzz_fuzz_snapshot_replay_LDADD = $(FUZZ_SNAPSHOT_LIBS)
if FUZZERS
check_PROGRAMS += tests/fuzz/fuzz_snapshot
tests_fuzz_fuzz_snapshot_SOURCES = tests/fuzz/fuzz_snapshot.c
tests_fuzz_fuzz_snapshot_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer $(CHECKSUM_OFF)
tests_fuzz_fuzz_snapshot_LDADD = $(FUZZ_SNAPSHOT_LIBS)
endif
EXTRA_DIST += tests/fuzz/corpus/snapshot

# Internode frames (net/). Checksums and MACs are off.
MAC_OFF = -Wl,--wrap=gnutls_memcmp
FUZZ_NET_LIBS = libnet.la tests/fuzz/libchecksum_off.la libmodel.la libbase.la
check_PROGRAMS += tests/fuzz/fuzz_frame_replay tests/fuzz/fuzz_http_replay
TESTS += tests/fuzz/fuzz_frame_replay tests/fuzz/fuzz_http_replay
tests_fuzz_fuzz_frame_replay_SOURCES = tests/fuzz/fuzz_frame.c tests/fuzz/fuzz_internode.h tests/fuzz/mac_off.c tests/fuzz/replay.c
tests_fuzz_fuzz_frame_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/frame"'
tests_fuzz_fuzz_frame_replay_LDFLAGS = $(AM_LDFLAGS) $(CHECKSUM_OFF) $(MAC_OFF)
tests_fuzz_fuzz_frame_replay_LDADD = $(FUZZ_NET_LIBS)
tests_fuzz_fuzz_http_replay_SOURCES = tests/fuzz/fuzz_http.c tests/fuzz/fuzz_internode.h tests/fuzz/mac_off.c tests/fuzz/replay.c
tests_fuzz_fuzz_http_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/http"'
tests_fuzz_fuzz_http_replay_LDFLAGS = $(AM_LDFLAGS) $(CHECKSUM_OFF) $(MAC_OFF)
tests_fuzz_fuzz_http_replay_LDADD = $(FUZZ_NET_LIBS)
if FUZZERS
check_PROGRAMS += tests/fuzz/fuzz_frame tests/fuzz/fuzz_http
tests_fuzz_fuzz_frame_SOURCES = tests/fuzz/fuzz_frame.c tests/fuzz/fuzz_internode.h tests/fuzz/mac_off.c
tests_fuzz_fuzz_frame_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer $(CHECKSUM_OFF) $(MAC_OFF)
tests_fuzz_fuzz_frame_LDADD = $(FUZZ_NET_LIBS)
tests_fuzz_fuzz_http_SOURCES = tests/fuzz/fuzz_http.c tests/fuzz/fuzz_internode.h tests/fuzz/mac_off.c
tests_fuzz_fuzz_http_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer $(CHECKSUM_OFF) $(MAC_OFF)
tests_fuzz_fuzz_http_LDADD = $(FUZZ_NET_LIBS)
endif
EXTRA_DIST += tests/fuzz/corpus/frame tests/fuzz/corpus/http

# The chunked body of a duplex exchange (net/).
check_PROGRAMS += tests/fuzz/fuzz_duplex_replay
TESTS += tests/fuzz/fuzz_duplex_replay
tests_fuzz_fuzz_duplex_replay_SOURCES = tests/fuzz/fuzz_duplex.c tests/fuzz/replay.c
tests_fuzz_fuzz_duplex_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/duplex"'
tests_fuzz_fuzz_duplex_replay_LDADD = libnet.la libmodel.la libbase.la
if FUZZERS
noinst_PROGRAMS += tests/fuzz/fuzz_duplex
tests_fuzz_fuzz_duplex_SOURCES = tests/fuzz/fuzz_duplex.c
tests_fuzz_fuzz_duplex_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
tests_fuzz_fuzz_duplex_LDADD = libnet.la libmodel.la libbase.la
endif
EXTRA_DIST += tests/fuzz/corpus/duplex

# The paging state (cql/), checksums off.
FUZZ_PAGING_LIBS = libcql.la tests/fuzz/libchecksum_off.la libmodel.la libbase.la
check_PROGRAMS += tests/fuzz/fuzz_paging_replay
TESTS += tests/fuzz/fuzz_paging_replay
tests_fuzz_fuzz_paging_replay_SOURCES = tests/fuzz/fuzz_paging.c tests/fuzz/replay.c
tests_fuzz_fuzz_paging_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/paging"'
tests_fuzz_fuzz_paging_replay_LDFLAGS = $(AM_LDFLAGS) $(CHECKSUM_OFF)
tests_fuzz_fuzz_paging_replay_LDADD = $(FUZZ_PAGING_LIBS)
if FUZZERS
noinst_PROGRAMS += tests/fuzz/fuzz_paging
tests_fuzz_fuzz_paging_SOURCES = tests/fuzz/fuzz_paging.c
tests_fuzz_fuzz_paging_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer $(CHECKSUM_OFF)
tests_fuzz_fuzz_paging_LDADD = $(FUZZ_PAGING_LIBS)
endif
EXTRA_DIST += tests/fuzz/corpus/paging

# The contents of an untrusted database file: cluster URLs and table definitions.
FUZZ_VTAB_LIBS = libvtab.la $(ringlet_la_LIBADD)
check_PROGRAMS += tests/fuzz/fuzz_location_replay tests/fuzz/fuzz_definition_replay
TESTS += tests/fuzz/fuzz_location_replay tests/fuzz/fuzz_definition_replay
tests_fuzz_fuzz_location_replay_SOURCES = tests/fuzz/fuzz_location.c tests/fuzz/replay.c
tests_fuzz_fuzz_location_replay_CPPFLAGS = $(AM_CPPFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/location"'
tests_fuzz_fuzz_location_replay_LDADD = $(FUZZ_VTAB_LIBS)
tests_fuzz_fuzz_definition_replay_SOURCES = tests/fuzz/fuzz_definition.c tests/fuzz/replay.c
tests_fuzz_fuzz_definition_replay_CPPFLAGS = $(AM_CPPFLAGS) $(SQLITE_CFLAGS) -DCORPUS_DIR='"$(abs_top_srcdir)/tests/fuzz/corpus/definition"'
tests_fuzz_fuzz_definition_replay_LDADD = $(FUZZ_VTAB_LIBS)
if FUZZERS
noinst_PROGRAMS += tests/fuzz/fuzz_location tests/fuzz/fuzz_definition
tests_fuzz_fuzz_location_SOURCES = tests/fuzz/fuzz_location.c
tests_fuzz_fuzz_location_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
tests_fuzz_fuzz_location_LDADD = $(FUZZ_VTAB_LIBS)
tests_fuzz_fuzz_definition_SOURCES = tests/fuzz/fuzz_definition.c
tests_fuzz_fuzz_definition_CPPFLAGS = $(AM_CPPFLAGS) $(SQLITE_CFLAGS)
tests_fuzz_fuzz_definition_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
tests_fuzz_fuzz_definition_LDADD = $(FUZZ_VTAB_LIBS)
endif
EXTRA_DIST += tests/fuzz/corpus/location tests/fuzz/corpus/definition
