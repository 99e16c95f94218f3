# features/driver/: the CQL client and the session backend for cassandra://
noinst_LTLIBRARIES += libdriver.la
libdriver_la_SOURCES = \
	features/driver/assignments.c \
	features/driver/backend.c \
	features/driver/ddl.c \
	features/driver/definitions.c \
	features/driver/driver.h \
	features/driver/driver_private.h \
	features/driver/change_logs.c \
	features/driver/clock.c \
	features/driver/commands.c \
	features/driver/connections.c \
	features/driver/data_size.c \
	features/driver/execute.c \
	features/driver/guardrails.c \
	features/driver/masks.c \
	features/driver/members.c \
	features/driver/nearest.c \
	features/driver/pipeline.c \
	features/driver/pipeline.h \
	features/driver/query.c \
	features/driver/read.c \
	features/driver/relay.c \
	features/driver/rows.c \
	features/driver/schema.c \
	features/driver/select.c \
	features/driver/sizes.c \
	features/driver/statement.c \
	features/driver/topology.c \
	features/driver/where.c \
	features/driver/write.c \
	features/driver/write_checks.c \
	features/driver/client/client.c \
	features/driver/client/client.h \
	features/driver/client/cluster.c \
	features/driver/client/cluster.h \
	features/driver/client/control.c \
	features/driver/client/control.h \
	features/driver/client/probes.c \
	features/driver/client/probes.h \
	features/driver/client/server_error.c \
	features/driver/client/server_error.h \
	features/driver/client/token_map.c \
	features/driver/client/token_map.h \
	features/driver/client/token_map_load.c
EXTRA_DIST += \
	features/driver/README.md \
	features/driver/client/README.md
