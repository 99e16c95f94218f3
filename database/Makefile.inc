# database/: the replicated database, which holds a keyspace's ordinary tables
noinst_LTLIBRARIES += libdatabase.la libdbprotocol.la
libdatabase_la_SOURCES = \
	database/store.h

libdbprotocol_la_SOURCES = \
	database/protocol/ports.h \
	database/protocol/protocol.h
