# features/admin/: administrative commands
noinst_LTLIBRARIES += libadmin.la
libadmin_la_SOURCES = \
	features/admin/admin.c \
	features/admin/admin.h \
	features/admin/admin_private.h \
	features/admin/checkpoint.c \
	features/admin/cluster.c \
	features/admin/commands.c \
	features/admin/commands.h \
	features/admin/data_loss.c \
	features/admin/info.c \
	features/admin/listings.c \
	features/admin/members.c \
	features/admin/metric_help.c \
	features/admin/metrics.c \
	features/admin/metrics_cluster.c \
	features/admin/metrics_monitor.c \
	features/admin/monitor.c \
	features/admin/monitor.h \
	features/admin/monitor_backup.c \
	features/admin/monitor_database.c \
	features/admin/recover.c \
	features/admin/remote.c \
	features/admin/repair.c \
	features/admin/replicas.c \
	features/admin/scrub.c \
	features/admin/services.c \
	features/admin/snapshots.c \
	features/admin/table_activity.c \
	features/admin/tables.c \
	features/admin/topology.c \
	features/admin/unsupported.c \
	features/admin/views.c \
	features/admin/work.c \
	features/admin/render/render.c \
	features/admin/render/render.h \
	features/admin/render/render_cluster.c
# Only the program has the offline tools.
noinst_LTLIBRARIES += liboffline.la
liboffline_la_SOURCES = \
	features/admin/offline/inspect.c \
	features/admin/offline/inspect_catalog.c \
	features/admin/offline/inspect_records.c \
	features/admin/offline/inspect_sstable.c \
	features/admin/offline/line.c \
	features/admin/offline/line.h \
	features/admin/offline/offline.h \
	features/admin/offline/offline_private.h \
	features/admin/offline/rows.c \
	features/admin/offline/rows.h \
	features/admin/offline/schema.c \
	features/admin/offline/sstable_tool.c
EXTRA_DIST += \
	features/admin/README.md \
	features/admin/offline/README.md
