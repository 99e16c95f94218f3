# features/push/: sending a device's changes to a cluster
noinst_LTLIBRARIES += libpush.la
libpush_la_SOURCES = \
	features/push/batch.c \
	features/push/batch.h \
	features/push/contact.c \
	features/push/contact.h \
	features/push/dating.c \
	features/push/dating.h \
	features/push/device.c \
	features/push/device.h \
	features/push/keep.c \
	features/push/pass.c \
	features/push/push.h \
	features/push/receipt.h \
	features/push/request.c \
	features/push/request.h \
	features/push/sent.c \
	features/push/target.c \
	features/push/target.h \
	features/push/target_private.h \
	features/push/target_schema.c
EXTRA_DIST += \
	features/push/README.md
