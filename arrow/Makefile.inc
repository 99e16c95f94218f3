# arrow/: the C API, which exchanges tables as Apache Arrow streams. It is part of ringlet.so.
noinst_LTLIBRARIES += libarrow.la
include_HEADERS = arrow/ringlet.h
libarrow_la_SOURCES = \
	arrow/export/builder.c \
	arrow/export/builder.h \
	arrow/export/plan.c \
	arrow/export/plan.h \
	arrow/export/records.c \
	arrow/export/records.h \
	arrow/export/scan.c \
	arrow/feed.c \
	arrow/names.c \
	arrow/store.c \
	arrow/store.h
EXTRA_DIST += arrow/README.md arrow/export/README.md
