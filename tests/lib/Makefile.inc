# tests/lib: simulated implementations of the ports, and helpers. Link with tests/lib/libsim.la.
check_LTLIBRARIES += tests/lib/libsim.la
tests_lib_libsim_la_SOURCES = \
	tests/lib/bank.c \
	tests/lib/bank.h \
	tests/lib/ck.h \
	tests/lib/columnar_census.c \
	tests/lib/columnar_census.h \
	tests/lib/draw_caches.h \
	tests/lib/draw_strategy.h \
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
	tests/lib/view_lib.h
tests_lib_libsim_la_LIBADD = libmodel.la libbase.la
WRAP_COLUMNAR = -Wl,--wrap=model_columnar_parse
# A program that fails its k-th allocation adds tests/lib/liballoc_fault.la and these flags.
check_LTLIBRARIES += tests/lib/liballoc_fault.la
tests_lib_liballoc_fault_la_SOURCES = \
	tests/lib/alloc_fault.c \
	tests/lib/alloc_fault.h
WRAP_ALLOC = -Wl,--wrap=malloc -Wl,--wrap=calloc -Wl,--wrap=realloc \
	-Wl,--wrap=aligned_alloc -Wl,--wrap=posix_memalign -Wl,--wrap=strdup
# Test fixtures: tables and schemas built from one line of text, and an in-memory catalog.
check_LTLIBRARIES += tests/lib/libfixture.la
tests_lib_libfixture_la_SOURCES = \
	tests/lib/make_table.c \
	tests/lib/make_table.h \
	tests/lib/mem_catalog.c \
	tests/lib/mem_catalog.h
tests_lib_libfixture_la_LIBADD = libcatalog.la libmodel.la libbase.la
EXTRA_DIST += tests/lib/console.py
