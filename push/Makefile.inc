# push/: sending a device's changes to a cluster
noinst_LTLIBRARIES += libpush.la
libpush_la_SOURCES = \
	push/batch.c \
	push/batch.h \
	push/dating.c \
	push/dating.h \
	push/device.c \
	push/device.h \
	push/keep.c \
	push/pass.c \
	push/push.h \
	push/request.c \
	push/request.h \
	push/target.c \
	push/target.h \
	push/target_private.h \
	push/target_schema.c
EXTRA_DIST += \
	push/README.md
