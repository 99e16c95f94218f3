# features/pages/: the replicated database, which holds a keyspace's ordinary tables
noinst_LTLIBRARIES += libpages.la libpagesprotocol.la
libpages_la_SOURCES = \
	features/pages/client.c \
	features/pages/client.h \
	features/pages/point.c \
	features/pages/point.h \
	features/pages/store.c \
	features/pages/store.h \
	features/pages/tables.c \
	features/pages/tables.h

libpagesprotocol_la_SOURCES = \
	features/pages/protocol/begin.c \
	features/pages/protocol/cache.c \
	features/pages/protocol/cache.h \
	features/pages/protocol/checkpoint.c \
	features/pages/protocol/commit.c \
	features/pages/protocol/connection.c \
	features/pages/protocol/format.c \
	features/pages/protocol/format.h \
	features/pages/protocol/head.c \
	features/pages/protocol/history.c \
	features/pages/protocol/leader.c \
	features/pages/protocol/lost.c \
	features/pages/protocol/objects.c \
	features/pages/protocol/past.c \
	features/pages/protocol/poll.c \
	features/pages/protocol/ports.h \
	features/pages/protocol/protocol.h \
	features/pages/protocol/protocol_private.h \
	features/pages/protocol/read.c \
	features/pages/protocol/salvage.c \
	features/pages/protocol/scratch.c \
	features/pages/protocol/scratch.h \
	features/pages/protocol/snapshot.c \
	features/pages/protocol/turn.c \
	features/pages/protocol/wait.c
EXTRA_DIST += \
	features/pages/README.md \
	features/pages/protocol/README.md
