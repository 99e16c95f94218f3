# cli/: the program, build/ringlet
bin_PROGRAMS += ringlet
ringlet_CPPFLAGS = $(AM_CPPFLAGS) $(EDIT_CFLAGS) $(SQLITE_CFLAGS)
ringlet_LDADD = libvtab.la liboffline.la librepository.la $(NODE_LIBS) $(EDIT_LIBS) $(SQLITE_LIBS) -lm
ringlet_SOURCES = \
	cli/backup/backup.c \
	cli/backup/backup_private.h \
	cli/backup/copy.c \
	cli/backup/progress.c \
	cli/backup/restore.c \
	cli/backup/store.c \
	cli/cdc/cdc.c \
	cli/check.c \
	cli/cluster/status.c \
	cli/cluster/cluster.c \
	cli/cluster/cluster_private.h \
	cli/cluster/files.c \
	cli/cluster/process.c \
	cli/command_table.h \
	cli/commands.c \
	cli/core/command.h \
	cli/core/http.c \
	cli/core/http.h \
	cli/core/session.c \
	cli/core/diagnostics.c \
	cli/core/files.c \
	cli/core/wait.c \
	cli/core/wait.h \
	cli/core/database.c \
	cli/core/database.h \
	cli/db/db.c \
	cli/db/db_private.h \
	cli/db/link.c \
	cli/help.c \
	cli/log.c \
	cli/log.h \
	cli/main.c \
	cli/node.c \
	cli/aliases.c \
	cli/nodetool.c \
	cli/nodetool_arguments.c \
	cli/push/push.c \
	cli/recover.c \
	cli/shell/command.c \
	cli/shell/complete.c \
	cli/shell/copy.c \
	cli/shell/copy_from.c \
	cli/shell/copy_private.h \
	cli/shell/copy_to.c \
	cli/shell/describe.c \
	cli/shell/edit.c \
	cli/shell/help.c \
	cli/shell/query.c \
	cli/shell/shell.c \
	cli/shell/shell_private.h \
	cli/shell/trace.c \
	cli/sql/output.c \
	cli/sql/progress.c \
	cli/sql/safe.c \
	cli/sql/sql.c \
	cli/sql/sql_private.h \
	cli/sstable.c \
	cli/stress/connection.c \
	cli/stress/histogram.c \
	cli/stress/histogram.h \
	cli/stress/options.c \
	cli/stress/statement.c \
	cli/stress/stress.c \
	cli/stress/stress_private.h \
	cli/stress/targets.c \
	cli/stress/value.c \
	cli/stress/worker.c \
	cli/stress/worker.h \
	cli/text/csv.c \
	cli/text/csv.h \
	cli/text/csv_value.c \
	cli/text/format.c \
	cli/text/format.h \
	cli/text/statement.c \
	cli/text/statement.h \
	cli/text/table.c \
	cli/text/table.h
EXTRA_DIST += \
	cli/README.md \
	cli/backup/README.md \
	cli/cluster/README.md \
	cli/shell/README.md \
	cli/stress/README.md
