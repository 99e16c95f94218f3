# lsm/catalog/: a node's metadata, in LMDB
noinst_LTLIBRARIES += libcatalog.la
libcatalog_la_LIBADD = $(LMDB_LIBS)
libcatalog_la_CFLAGS = $(AM_CFLAGS) $(LMDB_CFLAGS)
libcatalog_la_SOURCES = \
	lsm/catalog/catalog.c \
	lsm/catalog/catalog.h \
	lsm/catalog/lmdb_catalog.c \
	lsm/catalog/lmdb_catalog.h \
	lsm/catalog/lmdb_file.c \
	lsm/catalog/lmdb_file.h
EXTRA_DIST += lsm/catalog/README.md
