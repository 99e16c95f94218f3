# server/: the native protocol server, the HTTP API and the dashboard
noinst_LTLIBRARIES += libserver.la
libserver_la_SOURCES = \
	server/dashboard/dashboard.c \
	server/dashboard/dashboard.h \
	server/http/api.c \
	server/http/audit.c \
	server/http/cql.c \
	server/http/database.c \
	server/http/forward.c \
	server/http/history.c \
	server/http/history.h \
	server/http/http.h \
	server/http/http_private.h \
	server/http/login.c \
	server/http/metrics.c \
	server/http/routes.c \
	server/http/sql.c \
	server/native/audit.c \
	server/native/change_logs.c \
	server/native/commands.c \
	server/native/connection.c \
	server/native/events.c \
	server/native/limits.c \
	server/native/listener.c \
	server/native/native.h \
	server/native/native_private.h \
	server/native/prepare.c \
	server/native/prepared.c \
	server/native/push.c \
	server/native/receipts.c \
	server/native/queue.c \
	server/native/receive.c \
	server/native/relay.c \
	server/native/request.c \
	server/native/response.c \
	server/native/startup.c \
	server/server.h \
	server/features.c
# The dashboard's files, embedded as data. A module is listed after the modules that it imports.
dashboard_modules = \
	server/dashboard/page/dom.js \
	server/dashboard/page/format.js \
	server/dashboard/page/api.js \
	server/dashboard/page/latencies.js \
	server/dashboard/page/history.js \
	server/dashboard/page/watch.js \
	server/dashboard/page/dialog.js \
	server/dashboard/page/login.js \
	server/dashboard/page/grid.js \
	server/dashboard/page/chart.js \
	server/dashboard/page/live.js \
	server/dashboard/page/ring.js \
	server/dashboard/page/cluster.js \
	server/dashboard/page/members.js \
	server/dashboard/page/node.js \
	server/dashboard/page/statements.js \
	server/dashboard/page/tables.js \
	server/dashboard/page/databases.js \
	server/dashboard/page/drawing.js \
	server/dashboard/page/results.js \
	server/dashboard/page/trace.js \
	server/dashboard/page/console.js \
	server/dashboard/page/cql.js \
	server/dashboard/page/sql.js \
	server/dashboard/page/operations.js \
	server/dashboard/page/main.js
dashboard_styles = \
	server/dashboard/page/ground.css \
	server/dashboard/page/views.css
dashboard_files = \
	server/dashboard/page/icon.svg \
	server/dashboard/page/index.html \
	server/dashboard/uplot/uPlot.iife.min.js \
	server/dashboard/uplot/uPlot.min.css
nodist_libserver_la_SOURCES = server/dashboard/files.c
server/dashboard/page.js: $(dashboard_modules) server/dashboard/join
	$(AM_V_GEN)$(MKDIR_P) server/dashboard && $(srcdir)/server/dashboard/join $(dashboard_modules:%=$(srcdir)/%) >$@.part && mv $@.part $@
server/dashboard/page.css: $(dashboard_styles)
	$(AM_V_GEN)$(MKDIR_P) server/dashboard && cat $(dashboard_styles:%=$(srcdir)/%) >$@.part && mv $@.part $@
server/dashboard/files.c: server/dashboard/page.js server/dashboard/page.css $(dashboard_files) server/dashboard/embed
	$(AM_V_GEN)$(srcdir)/server/dashboard/embed server/dashboard/page.js server/dashboard/page.css $(dashboard_files:%=$(srcdir)/%) >$@.part && mv $@.part $@
CLEANFILES += server/dashboard/files.c server/dashboard/page.js server/dashboard/page.css server/dashboard/*.part
EXTRA_DIST += $(dashboard_modules) $(dashboard_styles) $(dashboard_files) server/dashboard/embed server/dashboard/join server/dashboard/uplot/LICENSE
EXTRA_DIST += \
	server/README.md \
	server/dashboard/README.md \
	server/http/README.md \
	server/native/README.md
