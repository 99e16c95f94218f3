# node/
noinst_LTLIBRARIES += libnode.la
libnode_la_CPPFLAGS = $(AM_CPPFLAGS) $(YAML_CFLAGS)
libnode_la_LIBADD = $(YAML_LIBS) -lcrypt
libnode_la_SOURCES = \
	node/admin/admin.c \
	node/admin/admin.h \
	node/admin/admin_private.h \
	node/admin/cluster.c \
	node/admin/logging.c \
	node/admin/loss.c \
	node/admin/members.c \
	node/admin/repair.c \
	node/admin/metric_help.c \
	node/admin/metrics.c \
	node/admin/metrics.h \
	node/admin/metrics_cluster.c \
	node/admin/recover.c \
	node/admin/render.c \
	node/admin/render.h \
	node/admin/render_cluster.c \
	node/admin/replicas.c \
	node/admin/tables.c \
	node/admin/views.c \
	node/admin/work.c \
	node/auth/auth.h \
	node/auth/auth_private.h \
	node/auth/list.c \
	node/auth/login.c \
	node/auth/password.c \
	node/auth/roles.c \
	node/client.h \
	node/cluster/blocks_port.c \
	node/cluster/blocks_port.h \
	node/cluster/client_addresses.c \
	node/cluster/cluster.c \
	node/cluster/cluster.h \
	node/cluster/long_work.c \
	node/cluster/long_work.h \
	node/cluster/owned.c \
	node/cluster/owned.h \
	node/cluster/read_room.c \
	node/cluster/read_room.h \
	node/cluster/replica_ports.c \
	node/cluster/secrets.c \
	node/cluster/service.h \
	node/cluster/state.c \
	node/contacts.c \
	node/core/cassandra_yaml.c \
	node/core/core.h \
	node/core/counting.c \
	node/core/node.c \
	node/core/option.h \
	node/core/option_table.c \
	node/core/options.c \
	node/core/pool.c \
	node/core/pool.h \
	node/core/registry.c \
	node/core/resolve.c \
	node/core/schema.c \
	node/core/timestamp.c \
	node/core/types.h \
	node/core/versions.c \
	node/core/void.c \
	node/core/visit.c \
	node/core/yaml.c \
	node/daemon.c \
	node/dashboard/dashboard.c \
	node/dashboard/dashboard.h \
	node/http/api.c \
	node/http/cql.c \
	node/http/forward.c \
	node/http/http.h \
	node/http/http_private.h \
	node/http/login.c \
	node/http/metrics.c \
	node/http/sql.c \
	node/native/answer.c \
	node/native/connection.c \
	node/native/events.c \
	node/native/limits.c \
	node/native/listener.c \
	node/native/native.h \
	node/native/native_private.h \
	node/native/prepare.c \
	node/native/prepared.c \
	node/native/receive.c \
	node/native/request.c \
	node/native/startup.c \
	node/foreign/address.c \
	node/foreign/ask.c \
	node/foreign/assignments.c \
	node/foreign/backend.c \
	node/foreign/connections.c \
	node/foreign/data_size.c \
	node/foreign/follow.c \
	node/foreign/foreign.h \
	node/foreign/foreign_private.h \
	node/foreign/query.c \
	node/foreign/read.c \
	node/foreign/rows.c \
	node/foreign/schema.c \
	node/foreign/select.c \
	node/foreign/statement.c \
	node/foreign/where.c \
	node/foreign/write.c \
	node/foreign/write_checks.c \
	node/fork.c \
	node/node_private.h \
	node/open.c \
	node/own.c \
	node/os/dirlock.c \
	node/os/executor.c \
	node/os/os.h \
	node/os/permissions.c \
	node/os/posix_fs.c \
	node/os/real_clock.c \
	node/os/real_random.c \
	node/os/supervisor.c \
	node/os/thread.c \
	node/query/administer.c \
	node/query/administer.h \
	node/query/create_table.c \
	node/query/guard.h \
	node/query/internal.c \
	node/query/internal.h \
	node/query/on_loop.c \
	node/query/on_loop.h \
	node/query/on_loop_read.c \
	node/query/on_thread.c \
	node/query/own_keyspaces.c \
	node/query/query.h \
	node/query/scan.c \
	node/query/repair_history.c \
	node/query/spans.c \
	node/query/spans.h \
	node/query/tracing.c \
	node/query/view_status.c \
	node/services.c \
	node/session/availability.c \
	node/session/backend.h \
	node/session/checked_reads.c \
	node/session/ddl.c \
	node/session/ddl.h \
	node/session/insert_if_absent.c \
	node/session/on_cluster.c \
	node/session/on_store.c \
	node/session/pages.c \
	node/session/pages.h \
	node/session/read.c \
	node/session/session.c \
	node/session/session.h \
	node/session/store_views.c \
	node/session/transact.c \
	node/session/txn.c \
	node/session/write_checks.c \
	node/session/write_checks.h \
	node/share/answer.c \
	node/share/attached.c \
	node/share/availability.c \
	node/share/channel.c \
	node/share/channel.h \
	node/share/owner.c \
	node/share/secondary.c \
	node/share/share.h \
	node/share/share_private.h \
	node/share/transact.c \
	node/system/empty_tables.c \
	node/system/fill.c \
	node/system/local_rows.c \
	node/system/schema_rows.c \
	node/system/system.c \
	node/system/system.h \
	node/system/view_builds.c \
	node/system/views.c \
	node/tools/inspect.c \
	node/tools/inspect_catalog.c \
	node/tools/inspect_records.c \
	node/tools/inspect_sstable.c \
	node/tools/line.c \
	node/tools/line.h \
	node/tools/rows.c \
	node/tools/rows.h \
	node/tools/schema.c \
	node/tools/sstable_tool.c \
	node/tools/tools_private.h
# What a program with a node in it links.
NODE_LIBS = libnode.la libdriver.la libreplication.la libnet.la libcql.la libcatalog.la liblsm.la libring.la libbase.la
# The dashboard's page, as data. A module stands behind those that it imports.
dashboard_modules = \
	node/dashboard/page/dom.js \
	node/dashboard/page/format.js \
	node/dashboard/page/api.js \
	node/dashboard/page/latencies.js \
	node/dashboard/page/watch.js \
	node/dashboard/page/dialog.js \
	node/dashboard/page/login.js \
	node/dashboard/page/grid.js \
	node/dashboard/page/chart.js \
	node/dashboard/page/live.js \
	node/dashboard/page/ring.js \
	node/dashboard/page/cluster.js \
	node/dashboard/page/members.js \
	node/dashboard/page/node.js \
	node/dashboard/page/statements.js \
	node/dashboard/page/tables.js \
	node/dashboard/page/drawing.js \
	node/dashboard/page/results.js \
	node/dashboard/page/trace.js \
	node/dashboard/page/console.js \
	node/dashboard/page/cql.js \
	node/dashboard/page/sql.js \
	node/dashboard/page/operations.js \
	node/dashboard/page/main.js
dashboard_styles = \
	node/dashboard/page/ground.css \
	node/dashboard/page/views.css
dashboard_files = \
	node/dashboard/page/icon.svg \
	node/dashboard/page/index.html \
	node/dashboard/uplot/uPlot.iife.min.js \
	node/dashboard/uplot/uPlot.min.css
nodist_libnode_la_SOURCES = node/dashboard/files.c
node/dashboard/page.js: $(dashboard_modules) node/dashboard/join
	$(AM_V_GEN)$(MKDIR_P) node/dashboard && $(srcdir)/node/dashboard/join $(dashboard_modules:%=$(srcdir)/%) >$@.part && mv $@.part $@
node/dashboard/page.css: $(dashboard_styles)
	$(AM_V_GEN)$(MKDIR_P) node/dashboard && cat $(dashboard_styles:%=$(srcdir)/%) >$@.part && mv $@.part $@
node/dashboard/files.c: node/dashboard/page.js node/dashboard/page.css $(dashboard_files) node/dashboard/embed
	$(AM_V_GEN)$(srcdir)/node/dashboard/embed node/dashboard/page.js node/dashboard/page.css $(dashboard_files:%=$(srcdir)/%) >$@.part && mv $@.part $@
CLEANFILES += node/dashboard/files.c node/dashboard/page.js node/dashboard/page.css node/dashboard/*.part
EXTRA_DIST += $(dashboard_modules) $(dashboard_styles) $(dashboard_files) node/dashboard/embed node/dashboard/join node/dashboard/uplot/LICENSE
EXTRA_DIST += \
	node/README.md \
	node/admin/README.md \
	node/auth/README.md \
	node/cluster/README.md \
	node/core/README.md \
	node/dashboard/README.md \
	node/foreign/README.md \
	node/http/README.md \
	node/native/README.md \
	node/os/README.md \
	node/query/README.md \
	node/session/README.md \
	node/share/README.md \
	node/system/README.md \
	node/tools/README.md
