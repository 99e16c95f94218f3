# bindings/preload/: build/ringlet-run.so, which `ringlet run` preloads. It enters programs that have no sanitizer, so it never has one.
preload_sources = \
	bindings/preload/guard.c \
	bindings/preload/preload.c \
	vtab/pages/dispatch.c \
	vtab/pages/wrapper.c
EXTRA_DIST += $(preload_sources) bindings/preload/README.md bindings/preload/versions.map

# These follow the user's flags. preload_dlsym() needs its tail call, and musl lacks the fortified functions.
preload_flags = -O2 -foptimize-sibling-calls -fno-lto -ftls-model=initial-exec -U_FILE_OFFSET_BITS -U_FORTIFY_SOURCE -Wl,--version-script=$(srcdir)/bindings/preload/versions.map \
	-std=c11 -D_GNU_SOURCE -I$(srcdir) -fvisibility=hidden -fno-strict-aliasing -fPIC -shared -Wl,-z,defs \
	-Wl,-soname,ringlet-run.so $(preload_sources:%=$(srcdir)/%) -ldl
ringlet-run.so: $(preload_sources) bindings/preload/versions.map vtab/pages/dispatch.h vtab/pages/link.h vtab/pages/wrapper.h \
	vtab/sqlite/versions.h
	$(AM_V_CCLD)$(CC) $(WARN) $(SQLITE_CFLAGS) $(CPPFLAGS) $(CFLAGS) $(LDFLAGS) -o $@ $(preload_flags)

runexecdir = $(pkglibdir)
runexec_DATA = ringlet-run.so
CLEANFILES += ringlet-run.so
EXTRA_ringlet_DEPENDENCIES = ringlet-run.so
cli/ringlet-run.$(OBJEXT): AM_CPPFLAGS += -DCLI_LIBRARY_DIRECTORY='"$(pkglibdir)"'
