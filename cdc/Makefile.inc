# cdc/: change feeds
noinst_LTLIBRARIES += libcdc.la
libcdc_la_SOURCES = \
	cdc/cdc.h \
	cdc/cursor.c \
	cdc/cursor.h \
	cdc/events.c \
	cdc/gaps.c \
	cdc/gaps.h \
	cdc/id_window.c \
	cdc/id_window.h \
	cdc/merge.c \
	cdc/merge.h \
	cdc/survey.c \
	cdc/survey.h \
	cdc/trim.c
EXTRA_DIST += \
	cdc/README.md
