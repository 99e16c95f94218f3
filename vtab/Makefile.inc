# vtab/: the SQLite extension, build/ringlet.so. It exports only sqlite3_ringlet_init, so that the symbols of its
# libraries cannot clash with other copies in the host process.
noinst_LTLIBRARIES += libvtab.la
libvtab_la_CPPFLAGS = $(AM_CPPFLAGS) $(SQLITE_CFLAGS)
libvtab_la_SOURCES = \
	vtab/access.c \
	vtab/backup/backup.c \
	vtab/backup/backup.h \
	vtab/cells.c \
	vtab/changes/changes.c \
	vtab/changes/changes.h \
	vtab/column.c \
	vtab/cursor.c \
	vtab/cursor.h \
	vtab/define.c \
	vtab/definition/columns.c \
	vtab/definition/defaults.c \
	vtab/definition/definition.c \
	vtab/definition/definition.h \
	vtab/definition/options.c \
	vtab/definition/parser.c \
	vtab/definition/parser.h \
	vtab/definition/stored.c \
	vtab/definition/types.c \
	vtab/eponymous.c \
	vtab/extension.c \
	vtab/extension.h \
	vtab/filter.c \
	vtab/functions.c \
	vtab/host.c \
	vtab/noted.c \
	vtab/owned.c \
	vtab/owned/ownership.c \
	vtab/owned/ownership.h \
	vtab/owned/reconcile.c \
	vtab/owned/reconcile.h \
	vtab/owned/registry.c \
	vtab/owned/registry.h \
	vtab/plan.c \
	vtab/plan.h \
	vtab/query.c \
	vtab/request.c \
	vtab/row.c \
	vtab/scan.c \
	vtab/sqlite/boundary.c \
	vtab/sqlite/boundary.h \
	vtab/sqlite/collation.c \
	vtab/sqlite/collation.h \
	vtab/sqlite/grouping.c \
	vtab/sqlite/grouping.h \
	vtab/sqlite/statement.c \
	vtab/sqlite/statement.h \
	vtab/sqlite/time.c \
	vtab/sqlite/time.h \
	vtab/sqlite/token.c \
	vtab/sqlite/token.h \
	vtab/sqlite/update_from.c \
	vtab/sqlite/update_from.h \
	vtab/table.c \
	vtab/txn.c \
	vtab/update.c \
	vtab/write_times.c \
	vtab/sqlite/value.c \
	vtab/sqlite/value.h \
	vtab/vtab_private.h
EXTRA_DIST += vtab/README.md vtab/definition/README.md vtab/owned/README.md vtab/sqlite/README.md

pkglib_LTLIBRARIES = ringlet.la
ringlet_la_SOURCES =
ringlet_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version -shared -rpath $(pkglibdir) \
	-export-symbols-regex '^sqlite3_ringlet_init$$' \
	-Wl,-Bsymbolic -Wl,-z,defs
ringlet_la_LIBADD = libvtab.la $(SERVER_LIBS)

# Users and tests load the extension from this path.
ringlet.so: ringlet.la
	$(AM_V_GEN)cp -f .libs/ringlet.so $@
CLEANFILES += ringlet.so

# The gdb pretty-printers go next to both binaries, and into gdb's auto-load path for the installed library.
ringlet.so-gdb.py ringlet-gdb.py: base/gdb.py
	$(AM_V_GEN)cp -f $< $@
CLEANFILES += ringlet.so-gdb.py ringlet-gdb.py
gdbautoloaddir = $(datadir)/gdb/auto-load$(pkglibdir)
gdbautoload_DATA = ringlet.so-gdb.py

all-local: ringlet.so ringlet.so-gdb.py ringlet-gdb.py
