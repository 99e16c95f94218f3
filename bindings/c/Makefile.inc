# bindings/c/: the C API, which exchanges tables as Apache Arrow streams. It is part of ringlet.so.
noinst_LTLIBRARIES += libcapi.la
include_HEADERS = bindings/c/ringlet.h
libcapi_la_SOURCES = \
	bindings/c/export/builder.c \
	bindings/c/export/builder.h \
	bindings/c/export/plan.c \
	bindings/c/export/plan.h \
	bindings/c/export/records.c \
	bindings/c/export/records.h \
	bindings/c/export/scan.c \
	bindings/c/feed.c \
	bindings/c/format.c \
	bindings/c/format.h \
	bindings/c/import/apply.c \
	bindings/c/import/convert.c \
	bindings/c/import/field.c \
	bindings/c/import/field.h \
	bindings/c/import/load.c \
	bindings/c/import/load.h \
	bindings/c/import/lookup.c \
	bindings/c/import/spool.c \
	bindings/c/import/spool.h \
	bindings/c/import/stage.c \
	bindings/c/import/table.c \
	bindings/c/names.c \
	bindings/c/store.c \
	bindings/c/store.h \
	bindings/c/tables.c \
	bindings/c/types.c \
	bindings/c/types.h
EXTRA_DIST += bindings/c/README.md bindings/c/export/README.md
EXTRA_DIST += bindings/c/import/README.md
