# features/cdc/: change feeds
noinst_LTLIBRARIES += libcdc.la
libcdc_la_SOURCES = \
	features/cdc/cdc.h \
	features/cdc/cursor.c \
	features/cdc/cursor.h \
	features/cdc/events.c \
	features/cdc/gaps.c \
	features/cdc/gaps.h \
	features/cdc/id_window.c \
	features/cdc/id_window.h \
	features/cdc/merge.c \
	features/cdc/merge.h \
	features/cdc/survey.c \
	features/cdc/survey.h \
	features/cdc/trim.c
EXTRA_DIST += \
	features/cdc/README.md
