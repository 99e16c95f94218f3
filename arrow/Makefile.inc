# arrow/: the C API, which exchanges tables as Apache Arrow streams. It is part of ringlet.so.
noinst_LTLIBRARIES += libarrow.la
include_HEADERS = arrow/ringlet.h
libarrow_la_SOURCES = \
	arrow/feed.c \
	arrow/names.c \
	arrow/store.c \
	arrow/store.h
EXTRA_DIST += arrow/README.md
