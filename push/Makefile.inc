# push/: sending a device's changes to a cluster
noinst_LTLIBRARIES += libpush.la
libpush_la_SOURCES = \
	push/batch.c \
	push/batch.h \
	push/push.h \
	push/target.h
