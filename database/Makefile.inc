# database/: the replicated database, which holds a keyspace's ordinary tables
noinst_LTLIBRARIES += libdatabase.la libdbprotocol.la
libdatabase_la_SOURCES = \
	database/client.c \
	database/client.h \
	database/point.c \
	database/point.h \
	database/store.c \
	database/store.h \
	database/tables.c \
	database/tables.h

libdbprotocol_la_SOURCES = \
	database/protocol/begin.c \
	database/protocol/cache.c \
	database/protocol/cache.h \
	database/protocol/checkpoint.c \
	database/protocol/commit.c \
	database/protocol/connection.c \
	database/protocol/format.c \
	database/protocol/format.h \
	database/protocol/head.c \
	database/protocol/history.c \
	database/protocol/keeper.c \
	database/protocol/lost.c \
	database/protocol/objects.c \
	database/protocol/past.c \
	database/protocol/poll.c \
	database/protocol/ports.h \
	database/protocol/protocol.h \
	database/protocol/protocol_private.h \
	database/protocol/read.c \
	database/protocol/salvage.c \
	database/protocol/scratch.c \
	database/protocol/scratch.h \
	database/protocol/snapshot.c \
	database/protocol/turn.c \
	database/protocol/wait.c
EXTRA_DIST += \
	database/README.md \
	database/protocol/README.md
