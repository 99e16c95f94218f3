# run/: build/ringlet-run.so, which `ringlet run` preloads. It enters programs that have no sanitizer, so it never has one.
run_sources = \
	run/preload.c \
	vtab/database/dispatch.c
EXTRA_DIST += $(run_sources) run/README.md

run_flags = -std=c11 -D_GNU_SOURCE -I$(srcdir) -fvisibility=hidden -fno-strict-aliasing -fPIC -shared -Wl,-z,defs \
	-Wl,-soname,ringlet-run.so $(run_sources:%=$(srcdir)/%) -ldl
ringlet-run.so: $(run_sources) vtab/database/dispatch.h vtab/database/link.h
	$(AM_V_CCLD)$(CC) $(WARN) $(SQLITE_CFLAGS) $(CPPFLAGS) $(CFLAGS) $(LDFLAGS) -o $@ $(run_flags)

runexecdir = $(pkglibdir)
runexec_DATA = ringlet-run.so
CLEANFILES += ringlet-run.so
EXTRA_ringlet_DEPENDENCIES = ringlet-run.so
cli/ringlet-run.$(OBJEXT): AM_CPPFLAGS += -DCLI_LIBRARY_DIRECTORY='"$(pkglibdir)"'
