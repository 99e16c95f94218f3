# One non-recursive makefile. Each directory adds a fragment, with one file name per line.
ACLOCAL_AMFLAGS = -I m4
# BASE_LOG_MODULE is the directory of the source file, for per-directory log levels (base/log.h).
AM_CPPFLAGS = -D_GNU_SOURCE -DBASE_LOG_MODULE=$(subst /,_,$(@D:features/%=%)) -I$(top_srcdir) -I$(top_builddir)
AM_CFLAGS = -std=c11 $(WARN) $(SAN) -fvisibility=hidden -fno-strict-aliasing -fno-tree-slp-vectorize -pthread
AM_LDFLAGS = $(SAN) -pthread

noinst_LTLIBRARIES =
lib_LTLIBRARIES =
bin_PROGRAMS =
noinst_PROGRAMS =
check_PROGRAMS =
dist_check_SCRIPTS =
# The longest tests come first, so that no CPU is idle at the end.
TESTS = tests/sim/cluster_sim
XFAIL_TESTS =
EXTRA_PROGRAMS =
EXTRA_DIST =
BUILT_SOURCES =
CLEANFILES =
MOSTLYCLEANFILES =
DISTCLEANFILES =
dist_man1_MANS =
# `./runtests` runs slow_tests in addition to those of `make check`, and `./runtests extended` runs extended_tests.
slow_tests =
SUFFIXES =
noinst_HEADERS =

EXTRA_DIST += bootstrap quickstart runtests .ci/run m4/quick-libtool CHANGELOG.md HACKING.md LICENSE README.md
EXTRA_DIST += bindings/README.md features/README.md

# The timeout of a test case is meant for hangs, not for slow machines. It is ten minutes, or more if the test's own
# timeout (for manual runs) is longer.
AM_TESTS_ENVIRONMENT = CK_DEFAULT_TIMEOUT=60; CK_TIMEOUT_MULTIPLIER=10; export CK_DEFAULT_TIMEOUT CK_TIMEOUT_MULTIPLIER;

# Convenience libraries, lowest layer first.
include base/Makefile.inc
include model/Makefile.inc
include ring/Makefile.inc
include lsm/Makefile.inc
include lsm/catalog/Makefile.inc
include cql/Makefile.inc
include model/sql/text/Makefile.inc
include net/Makefile.inc
include replication/Makefile.inc
include node/Makefile.inc
include features/driver/Makefile.inc
include features/auth/Makefile.inc
include features/cdc/Makefile.inc
include features/push/Makefile.inc
include features/pages/Makefile.inc
include features/backup/Makefile.inc
include features/admin/Makefile.inc
include server/Makefile.inc
include bindings/c/Makefile.inc
include vtab/Makefile.inc
include bindings/preload/Makefile.inc
include cli/Makefile.inc

include tests/Makefile.inc
include bench/Makefile.inc
include docs/Makefile.inc
include examples/Makefile.inc
include packaging/Makefile.inc
include bindings/python/Makefile.inc

if SLOW_TESTS
TESTS += $(slow_tests) $(extended_tests)
endif

# `./runtests` runs the scripts that start real processes beside the other tests.
process_tests = $(filter tests/authorization/% tests/proc/% tests/preload/% tests/transactions/% tests/upgrade/%,$(filter $(TESTS) $(slow_tests),$(dist_check_SCRIPTS)))
unit_tests = $(filter-out $(process_tests),$(TESTS) $(filter-out $(TESTS),$(slow_tests)))
# Only `./runtests soak` runs overload_test, which takes six minutes of CPU time.
long_process_tests = $(filter-out %/overload_test,$(filter tests/proc/%,$(extended_tests)))
simulation_tests = $(filter-out tests/proc/%,$(extended_tests))
# `./runtests extended` repeats the unit tests under ASan and UBSan, and the threaded ones under TSan. It leaves
# slow_sanitized_tests to `./runtests soak`, because they take about a minute each and other tests reach the same code.
sanitized_tests = $(filter-out $(slow_sanitized_tests), \
	$(filter tests/unit/% tests/fuzz/%,$(c_tests) $(slow_c_tests)) $(sanitized_tests_more))
slow_sanitized_tests = \
	tests/proc/foreign_test \
	tests/proc/shell_test \
	tests/sim/cluster_sim \
	tests/unit/lsm/index/index_build_test \
	tests/unit/lsm/index/nearest_test \
	tests/unit/replication/counter/counters_test \
	tests/unit/replication/metadata/metadata_test \
	tests/unit/ring/allocate_test \
	tests/unit/ring/moves_test
all_tests = $(sort $(TESTS) $(slow_tests) $(extended_tests))
print-%:
	@echo $($*)
