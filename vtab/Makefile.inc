# vtab/: the SQLite extension, build/ringlet.so. It exports only sqlite3_ringlet_init and the C API, so that the
# symbols of its libraries cannot clash with other copies in the host process.
noinst_LTLIBRARIES += libvtab.la
libvtab_la_CPPFLAGS = $(AM_CPPFLAGS) $(SQLITE_CFLAGS)
libvtab_la_SOURCES = \
	vtab/extension.c \
	vtab/extension.h \
	vtab/module.c \
	vtab/module.h \
	vtab/move.c \
	vtab/move.h \
	vtab/backup/backup.c \
	vtab/backup/backup.h \
	vtab/backup/copies.c \
	vtab/backup/copies.h \
	vtab/backup/dump.c \
	vtab/backup/dump.h \
	vtab/backup/instant.c \
	vtab/backup/instant.h \
	vtab/connection/access.c \
	vtab/connection/decision.c \
	vtab/connection/decision.h \
	vtab/connection/forecaster.h \
	vtab/connection/host.c \
	vtab/connection/host.h \
	vtab/connection/memory.c \
	vtab/connection/memory.h \
	vtab/connection/mixed.c \
	vtab/connection/mixed.h \
	vtab/connection/open.c \
	vtab/connection/open.h \
	vtab/connection/pragmas.c \
	vtab/connection/pragmas.h \
	vtab/connection/slow_log.c \
	vtab/connection/slow_log.h \
	vtab/connection/txn.c \
	vtab/connection/txn.h \
	vtab/pages/pages_private.h \
	vtab/pages/dispatch.c \
	vtab/pages/dispatch.h \
	vtab/pages/file.c \
	vtab/pages/journal.c \
	vtab/pages/link.c \
	vtab/pages/link.h \
	vtab/pages/names.c \
	vtab/pages/overlay.c \
	vtab/pages/pragmas.c \
	vtab/pages/scan.c \
	vtab/pages/timing.c \
	vtab/pages/vfs.c \
	vtab/pages/vfs.h \
	vtab/pages/wrapper.c \
	vtab/pages/wrapper.h \
	vtab/functions/changes.c \
	vtab/functions/cql_names.c \
	vtab/functions/eponymous.c \
	vtab/functions/functions.c \
	vtab/functions/functions.h \
	vtab/functions/import.c \
	vtab/functions/push.c \
	vtab/functions/query.c \
	vtab/functions/reflection.c \
	vtab/functions/scan.c \
	vtab/functions/script.c \
	vtab/functions/table_function.c \
	vtab/plan/comparisons.c \
	vtab/plan/constraints.c \
	vtab/plan/cost.c \
	vtab/plan/cost.h \
	vtab/plan/order.c \
	vtab/plan/partners.c \
	vtab/plan/partners.h \
	vtab/plan/plan.c \
	vtab/plan/plan.h \
	vtab/plan/plan_private.h \
	vtab/plan/retested.c \
	vtab/plan/search_plan.c \
	vtab/plan/terms.c \
	vtab/plan/terms.h \
	vtab/read/column.c \
	vtab/read/command.c \
	vtab/read/cursor.c \
	vtab/read/cursor.h \
	vtab/read/filter.c \
	vtab/read/forecast.c \
	vtab/read/list.c \
	vtab/read/lookups.c \
	vtab/read/lookups.h \
	vtab/read/noted.c \
	vtab/read/part.c \
	vtab/read/partition.c \
	vtab/read/read.h \
	vtab/read/request.c \
	vtab/read/row.c \
	vtab/read/scan.c \
	vtab/schema/aliases.c \
	vtab/schema/aliases.h \
	vtab/schema/alter.c \
	vtab/schema/alter.h \
	vtab/schema/binding.c \
	vtab/schema/define.c \
	vtab/schema/drops.c \
	vtab/schema/drops.h \
	vtab/schema/indexes.c \
	vtab/schema/inline_indexes.c \
	vtab/schema/inline_indexes.h \
	vtab/schema/lifetime.c \
	vtab/schema/lifetime.h \
	vtab/schema/mirror.c \
	vtab/schema/mirror.h \
	vtab/schema/owned.c \
	vtab/schema/owned.h \
	vtab/schema/ownership.c \
	vtab/schema/ownership.h \
	vtab/schema/partitioned.c \
	vtab/schema/partitioned.h \
	vtab/schema/reconcile.c \
	vtab/schema/reconcile.h \
	vtab/schema/registry.c \
	vtab/schema/registry.h \
	vtab/schema/steps.c \
	vtab/schema/steps.h \
	vtab/schema/table.h \
	vtab/search/ranked.c \
	vtab/search/search.c \
	vtab/search/search.h \
	vtab/search/search_text.c \
	vtab/search/search_text.h \
	vtab/sqlite/boundary.c \
	vtab/sqlite/boundary.h \
	vtab/sqlite/changed_files.c \
	vtab/sqlite/changed_files.h \
	vtab/sqlite/collation.c \
	vtab/sqlite/collation.h \
	vtab/sqlite/grouping.c \
	vtab/sqlite/grouping.h \
	vtab/sqlite/header.h \
	vtab/sqlite/inserts.c \
	vtab/sqlite/inserts.h \
	vtab/sqlite/methods.c \
	vtab/sqlite/methods.h \
	vtab/sqlite/names.c \
	vtab/sqlite/names.h \
	vtab/sqlite/peek.c \
	vtab/sqlite/peek.h \
	vtab/sqlite/row_counts.h \
	vtab/sqlite/slow_line.c \
	vtab/sqlite/slow_line.h \
	vtab/sqlite/statement.c \
	vtab/sqlite/statement.h \
	vtab/sqlite/time.c \
	vtab/sqlite/time.h \
	vtab/sqlite/update_from.c \
	vtab/sqlite/update_from.h \
	vtab/sqlite/value.c \
	vtab/sqlite/value.h \
	vtab/sqlite/vector.c \
	vtab/sqlite/vector.h \
	vtab/sqlite/versions.c \
	vtab/sqlite/versions.h \
	vtab/sqlite/write_barrier.c \
	vtab/sqlite/write_barrier.h \
	vtab/write/cells.c \
	vtab/write/constraints.c \
	vtab/write/column_lists.c \
	vtab/write/defaults.c \
	vtab/write/insert_checks.c \
	vtab/write/keys.c \
	vtab/write/update.c \
	vtab/write/write.h \
	vtab/write/write_times.c
EXTRA_DIST += \
	vtab/README.md \
	vtab/connection/README.md \
	vtab/pages/README.md \
	vtab/plan/README.md \
	vtab/read/README.md \
	vtab/schema/README.md \
	vtab/search/README.md \
	vtab/sqlite/README.md \
	vtab/write/README.md

pkglib_LTLIBRARIES = ringlet.la
ringlet_la_SOURCES =
ringlet_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version -shared -rpath $(pkglibdir) \
	-export-symbols-regex '^(sqlite3_)?ringlet_' \
	-Wl,-Bsymbolic -Wl,-z,defs -Wl,-z,nodelete
ringlet_la_LIBADD = libvtab.la libcapi.la $(NODE_LIBS)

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
