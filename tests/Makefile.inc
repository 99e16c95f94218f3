# Tests: each directory has its own fragment.
include tests/lib/Makefile.inc
include tests/unit/base/Makefile.inc
include tests/unit/lsm/Makefile.inc
include tests/unit/catalog/Makefile.inc
include tests/unit/cql/Makefile.inc
include tests/unit/net/Makefile.inc
include tests/unit/replication/Makefile.inc
include tests/unit/ring/Makefile.inc
include tests/unit/node/Makefile.inc
include tests/unit/server/Makefile.inc
include tests/unit/admin/Makefile.inc
include tests/unit/vtab/Makefile.inc
include tests/unit/cli/Makefile.inc
include tests/sim/Makefile.inc
include tests/sql/Makefile.inc
include tests/proc/Makefile.inc
include tests/authorization/Makefile.inc
include tests/upgrade/Makefile.inc
include tests/drivers/Makefile.inc
include tests/dashboard/Makefile.inc
include tests/linearizability/Makefile.inc
include tests/soak/Makefile.inc
include tests/packages/Makefile.inc
include tests/examples/Makefile.inc
include tests/fuzz/Makefile.inc
include tests/lint/Makefile.inc
EXTRA_DIST += tests/slow
# Test cases compile three times faster without optimization. The code that they test is optimized as usual.
tests/unit/%_test.o: CFLAGS += -O0
