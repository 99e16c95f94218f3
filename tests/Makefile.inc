# Each directory has a fragment that adds to these lists. docs/testing.md describes them.
c_tests =
slow_c_tests =
script_tests =
slow_script_tests =
extended_script_tests =
script_programs =
test_helpers =
threaded_tests =
sanitized_tests_more =
extended_tests =

include tests/lib/Makefile.inc
include tests/unit/base/Makefile.inc
include tests/unit/model/Makefile.inc
include tests/unit/ring/Makefile.inc
include tests/unit/lsm/Makefile.inc
include tests/unit/lsm/catalog/Makefile.inc
include tests/unit/cql/Makefile.inc
include tests/unit/net/Makefile.inc
include tests/unit/replication/Makefile.inc
include tests/unit/node/Makefile.inc
include tests/unit/features/driver/Makefile.inc
include tests/unit/features/auth/Makefile.inc
include tests/unit/features/cdc/Makefile.inc
include tests/unit/features/push/Makefile.inc
include tests/unit/bindings/c/Makefile.inc
include tests/unit/features/backup/Makefile.inc
include tests/unit/features/admin/Makefile.inc
include tests/unit/server/Makefile.inc
include tests/unit/vtab/Makefile.inc
include tests/unit/cli/Makefile.inc
include tests/models/Makefile.inc
include tests/sim/Makefile.inc
include tests/sql/Makefile.inc
include tests/proc/Makefile.inc
include tests/preload/Makefile.inc
include tests/authorization/Makefile.inc
include tests/upgrade/Makefile.inc
include tests/drivers/Makefile.inc
include tests/dashboard/Makefile.inc
include tests/dataframes/Makefile.inc
include tests/sqlalchemy/Makefile.inc
include tests/applications/Makefile.inc
include tests/django/Makefile.inc
include tests/linearizability/Makefile.inc
include tests/transactions/Makefile.inc
include tests/soak/Makefile.inc
include tests/packages/Makefile.inc
include tests/examples/Makefile.inc
include tests/fuzz/Makefile.inc
include tests/lint/Makefile.inc
script_tests += tests/lib/find_skips_test
EXTRA_DIST += tests/lib/find_skips tests/lib/timed tests/may_skip.list tests/not_default.list tests/not_quick.list tests/slow

check_PROGRAMS += $(c_tests) $(slow_c_tests) $(script_programs)
dist_check_SCRIPTS += $(script_tests) $(slow_script_tests) $(extended_script_tests)
TESTS += $(c_tests) $(script_tests)
slow_tests += $(slow_c_tests) $(slow_script_tests)
extended_tests += $(extended_script_tests)

# Every test program links the same archives, from which the linker takes only what it needs.
test_libraries = tests/lib/libtest.a tests/lib/libcli.a libcapi.la libvtab.la liboffline.la librepository.la \
	$(NODE_LIBS)
LDADD = $(test_libraries) $(EDIT_LIBS) $(SQLITE_LIBS) $(CHECK_LIBS) -ldl
check_LIBRARIES = tests/lib/libtest.a tests/lib/libcli.a
tests_lib_libtest_a_SOURCES = $(test_helpers)
tests_lib_libcli_a_SOURCES =
tests_lib_libcli_a_LIBADD = $(cli_objects)
tests_lib_libcli_a_DEPENDENCIES = $(cli_objects)
cli_objects = $(filter-out cli/ringlet-main.o,$(ringlet_OBJECTS))
ARFLAGS = cr

TEST_LINK = NM='$(NM)' $(srcdir)/tests/lib/link $(CCLD) $(AM_CFLAGS) $(CFLAGS) $(AM_LDFLAGS) \
	$(LDFLAGS) -Wl,--as-needed,--build-id=none -o $@ $(test_main)
test_programs = $(c_tests) $(slow_c_tests) $(script_programs) tests/fuzz/seeds
$(test_programs): private LINK = $(TEST_LINK)

tests/%.o: AM_CPPFLAGS += $(CHECK_CFLAGS) $(SQLITE_CFLAGS)
tests/%/replay.o tests/%/sql_test.o: AM_CPPFLAGS += -DSRCDIR='"$(abs_top_srcdir)"'
# Test cases compile three times faster without optimization. The code that they test is optimized as usual.
tests/unit/%_test.o: CFLAGS += -O0
