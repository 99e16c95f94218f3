# vtab/: the SQLite extension, build/ringlet.so. It exports only sqlite3_ringlet_init and the C API, so that the
# symbols of its libraries cannot clash with other copies in the host process.
noinst_LTLIBRARIES += libvtab.la
libvtab_la_CPPFLAGS = $(AM_CPPFLAGS) $(SQLITE_CFLAGS)
libvtab_la_SOURCES = \
	vtab/extension.c \
	vtab/extension.h \
	vtab/module.c \
	vtab/upgrade.c \
	vtab/upgrade.h \
	vtab/move.c \
	vtab/move.h \
	vtab/module.h \
	vtab/backup/backup.c \
	vtab/backup/backup.h \
	vtab/database/database_private.h \
	vtab/database/dispatch.c \
	vtab/database/dispatch.h \
	vtab/database/file.c \
	vtab/database/link.c \
	vtab/database/link.h \
	vtab/database/journal.c \
	vtab/database/pragmas.c \
	vtab/database/scan.c \
	vtab/database/vfs.c \
	vtab/database/vfs.h \
	vtab/definition/alter.h \
	vtab/definition/checks.c \
	vtab/definition/columns.c \
	vtab/definition/convert.c \
	vtab/definition/convert.h \
	vtab/definition/defaults.c \
	vtab/definition/definition.c \
	vtab/definition/definition.h \
	vtab/definition/options.c \
	vtab/definition/parser.c \
	vtab/definition/parser.h \
	vtab/definition/pushed.c \
	vtab/definition/pushed.h \
	vtab/definition/rewrite.c \
	vtab/definition/statement.c \
	vtab/definition/stored.c \
	vtab/definition/times.c \
	vtab/definition/times.h \
	vtab/definition/types.c \
	vtab/functions/alter.c \
	vtab/functions/alter.h \
	vtab/functions/changes.c \
	vtab/functions/eponymous.c \
	vtab/functions/functions.c \
	vtab/functions/functions.h \
	vtab/functions/indexes.c \
	vtab/functions/push.c \
	vtab/functions/query.c \
	vtab/functions/reflection.c \
	vtab/functions/scan.c \
	vtab/functions/table_function.c \
	vtab/owned/ownership.c \
	vtab/owned/ownership.h \
	vtab/owned/reconcile.c \
	vtab/owned/reconcile.h \
	vtab/owned/registry.c \
	vtab/owned/registry.h \
	vtab/read/column.c \
	vtab/read/comparisons.c \
	vtab/read/cursor.c \
	vtab/read/cursor.h \
	vtab/read/filter.c \
	vtab/read/noted.c \
	vtab/read/plan.c \
	vtab/read/plan.h \
	vtab/read/ranked.c \
	vtab/read/read.h \
	vtab/read/request.c \
	vtab/read/retested.c \
	vtab/read/row.c \
	vtab/read/search.c \
	vtab/read/search_plan.c \
	vtab/read/search_text.c \
	vtab/read/search_text.h \
	vtab/sqlite/boundary.c \
	vtab/sqlite/boundary.h \
	vtab/sqlite/collation.c \
	vtab/sqlite/collation.h \
	vtab/sqlite/commit_order.c \
	vtab/sqlite/commit_order.h \
	vtab/sqlite/grouping.c \
	vtab/sqlite/grouping.h \
	vtab/sqlite/peek.c \
	vtab/sqlite/peek.h \
	vtab/sqlite/statement.c \
	vtab/sqlite/statement.h \
	vtab/sqlite/time.c \
	vtab/sqlite/time.h \
	vtab/sqlite/token.c \
	vtab/sqlite/token.h \
	vtab/sqlite/update_from.c \
	vtab/sqlite/update_from.h \
	vtab/sqlite/value.c \
	vtab/sqlite/value.h \
	vtab/sqlite/vector.c \
	vtab/sqlite/vector.h \
	vtab/table/access.c \
	vtab/table/binding.c \
	vtab/table/define.c \
	vtab/table/drops.c \
	vtab/table/drops.h \
	vtab/table/host.c \
	vtab/table/mirror.c \
	vtab/table/mirror.h \
	vtab/table/mixed.c \
	vtab/table/mixed.h \
	vtab/table/open.c \
	vtab/table/open.h \
	vtab/table/partitioned.c \
	vtab/table/partitioned.h \
	vtab/table/owned.c \
	vtab/table/slow_log.h \
	vtab/table/table.h \
	vtab/table/slow_log.c \
	vtab/table/txn.c \
	vtab/write/cells.c \
	vtab/write/insert_checks.c \
	vtab/write/update.c \
	vtab/write/write.h \
	vtab/write/write_times.c
EXTRA_DIST += vtab/README.md vtab/database/README.md vtab/definition/README.md vtab/owned/README.md vtab/sqlite/README.md

pkglib_LTLIBRARIES = ringlet.la
ringlet_la_SOURCES =
ringlet_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version -shared -rpath $(pkglibdir) \
	-export-symbols-regex '^(sqlite3_)?ringlet_' \
	-Wl,-Bsymbolic -Wl,-z,defs -Wl,-z,nodelete
ringlet_la_LIBADD = libvtab.la libarrow.la $(NODE_LIBS)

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
