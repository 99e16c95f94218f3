# database/: the replicated database, which holds a keyspace's ordinary tables
noinst_LTLIBRARIES += libdatabase.la libdbprotocol.la
libdatabase_la_SOURCES = \
	database/store.c \
	database/store.h \
	database/tables.c \
	database/tables.h

libdbprotocol_la_SOURCES = \
	database/protocol/ports.h \
	database/protocol/protocol.h
