# push/: sending a device's changes to a cluster
noinst_LTLIBRARIES += libpush.la
libpush_la_SOURCES = \
	push/batch.c \
	push/batch.h \
	push/contact.c \
	push/contact.h \
	push/dating.c \
	push/dating.h \
	push/device.c \
	push/device.h \
	push/keep.c \
	push/pass.c \
	push/push.h \
	push/receipt.h \
	push/request.c \
	push/request.h \
	push/sent.c \
	push/target.c \
	push/target.h \
	push/target_private.h \
	push/target_schema.c
EXTRA_DIST += \
	push/README.md
