# admin/: administrative commands
noinst_LTLIBRARIES += libadmin.la
libadmin_la_SOURCES = \
	admin/admin.c \
	admin/admin.h \
	admin/admin_private.h \
	admin/checkpoint.c \
	admin/cluster.c \
	admin/commands.c \
	admin/commands.h \
	admin/data_loss.c \
	admin/info.c \
	admin/listings.c \
	admin/members.c \
	admin/metric_help.c \
	admin/metrics.c \
	admin/metrics_cluster.c \
	admin/metrics_monitor.c \
	admin/monitor.c \
	admin/monitor.h \
	admin/monitor_backup.c \
	admin/monitor_database.c \
	admin/recover.c \
	admin/remote.c \
	admin/repair.c \
	admin/replicas.c \
	admin/scrub.c \
	admin/services.c \
	admin/snapshots.c \
	admin/table_activity.c \
	admin/tables.c \
	admin/topology.c \
	admin/unsupported.c \
	admin/views.c \
	admin/work.c \
	admin/render/render.c \
	admin/render/render.h \
	admin/render/render_cluster.c
# Only the program has the offline tools.
noinst_LTLIBRARIES += liboffline.la
liboffline_la_SOURCES = \
	admin/offline/inspect.c \
	admin/offline/inspect_catalog.c \
	admin/offline/inspect_records.c \
	admin/offline/inspect_sstable.c \
	admin/offline/line.c \
	admin/offline/line.h \
	admin/offline/offline.h \
	admin/offline/offline_private.h \
	admin/offline/rows.c \
	admin/offline/rows.h \
	admin/offline/schema.c \
	admin/offline/sstable_tool.c
EXTRA_DIST += \
	admin/README.md \
	admin/offline/README.md
