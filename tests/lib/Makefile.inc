# tests/lib: simulated implementations of the ports, and other helpers.
test_helpers += \
	tests/lib/alloc_fault.c \
	tests/lib/alloc_fault.h \
	tests/lib/bank.c \
	tests/lib/bank.h \
	tests/lib/ck.c \
	tests/lib/ck.h \
	tests/lib/ck_main.c \
	tests/lib/columnar_census.c \
	tests/lib/columnar_census.h \
	tests/lib/draw_caches.h \
	tests/lib/draw_strategy.h \
	tests/lib/make_table.c \
	tests/lib/make_table.h \
	tests/lib/mem_catalog.c \
	tests/lib/mem_catalog.h \
	tests/lib/registers.c \
	tests/lib/registers.h \
	tests/lib/rng.h \
	tests/lib/scale.h \
	tests/lib/sim_clock.c \
	tests/lib/sim_clock.h \
	tests/lib/sim_disk.c \
	tests/lib/sim_disk.h \
	tests/lib/sim_executor.c \
	tests/lib/sim_executor.h \
	tests/lib/sim_fs.c \
	tests/lib/sim_fs.h \
	tests/lib/sim_random.c \
	tests/lib/sim_random.h \
	tests/lib/trace.c \
	tests/lib/trace.h \
	tests/lib/typed_values.h \
	tests/lib/view_lib.c \
	tests/lib/view_lib.h \
	tests/lib/wrap.h
script_tests += tests/lib/symbols_test
EXTRA_DIST += tests/lib/console.py tests/lib/link
